//! `import --dry-run`: prints the first points of a file, and reports what an import would reject.

use std::time::Duration;

use client::connection::{ConnectionError, encode_parameter};
use client::output::{CommandError, format_count, print, warn};
use client::retry::Repetition;
use client::rows::ResultRow;
use influxql::quote_ident;
use points::{DecodeOptions, Precision};

use super::clock::PrecisionCheck;
use super::lines::{Record, parse_point};
use super::summary::dry_run_warnings;
use super::{DetectedInput, ImportCommand, PREVIEW_POINTS};

/// The number of invalid lines whose reasons are printed.
const PRINTED_REASONS: u64 = 10;
/// A dry run needs no node, so it waits for one only briefly.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

pub fn preview(input: &mut DetectedInput<'_>, command: &ImportCommand) -> Result<(), CommandError> {
    let mut precision_check = PrecisionCheck::new(input, command);
    let options = DecodeOptions {
        precision: Precision::parse(input.precision).unwrap_or_default(),
        ..DecodeOptions::default()
    };
    // A pipe may never end, and the rest of a CSV file is counted below.
    let reads_all = !input.is_stream && input.plan.is_none();

    let mut point_count = 0;
    let mut invalid_count = 0;
    let mut has_statements = false;
    let mut text = Vec::new();
    while reads_all || point_count < PREVIEW_POINTS {
        text.clear();
        let (line, record) = match input.records.next(&mut text)? {
            None => break,
            Some((line, Record::Point)) => (line, parse_point(&text, &options)),
            Some(other) => other,
        };

        match record {
            Record::Point => {
                if let Some(warning) = precision_check.observe(line, &text)? {
                    warn(&warning);
                }
                point_count += 1;
                if point_count <= PREVIEW_POINTS {
                    print(&String::from_utf8_lossy(&text));
                }
            }
            Record::Invalid(reason) => {
                invalid_count += 1;
                if invalid_count <= PRINTED_REASONS {
                    warn(&format!("line {line}: {reason}"));
                }
            }
            Record::Statement(_) => has_statements = true,
            Record::Comment(text) => precision_check.observe_comment(&text),
            _ => {}
        }
    }

    match input.records.finish_csv()? {
        Some(counts) => dry_run_warnings(&counts)
            .iter()
            .for_each(|warning| warn(warning)),
        None if invalid_count > 0 => warn(&format!(
            "{} would be rejected",
            format_count(invalid_count, "line")
        )),
        None => {}
    }

    // The statements of an export create its database.
    if let Some(database) = command.database.as_ref().filter(|_| !has_statements) {
        warn_of_missing_database(command, database);
    }
    warn("dry run: nothing was written");
    Ok(())
}

pub fn warn_of_missing_database(command: &ImportCommand, database: &str) {
    if is_database_missing(command, database) {
        warn(&format!(
            "the database {0} does not exist, so the import would fail; first run the query CREATE DATABASE {0}",
            quote_ident(database)
        ));
    }
}

/// Returns false also if the node cannot be reached, or does not tell this user.
fn is_database_missing(command: &ImportCommand, database: &str) -> bool {
    list_policies(command, database)
        .is_err_and(|error| error.to_string().contains("database not found"))
}

pub fn list_policies(
    command: &ImportCommand,
    database: &str,
) -> Result<Vec<ResultRow>, ConnectionError> {
    let form = format!(
        "db={}&q=SHOW+RETENTION+POLICIES",
        encode_parameter(database)
    );
    let mut session = command.connection.session()?;
    let response = session.send_query(form, QUERY_TIMEOUT, Repetition::Never)?;
    session
        .decode_query_response(response)?
        .rows("listing the retention policies")
}
