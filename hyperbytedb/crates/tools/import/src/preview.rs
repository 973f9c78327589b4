//! `import --dry-run`: prints the first points of a file, and reports what an import would reject.

use client::output::{CommandError, format_count, print, warn};
use points::{DecodeOptions, Precision};

use super::clock::PrecisionCheck;
use super::lines::{Record, parse_point};
use super::summary::dry_run_warnings;
use super::{DetectedInput, ImportCommand, PREVIEW_POINTS};

/// The number of invalid lines whose reasons are printed.
const PRINTED_REASONS: u64 = 10;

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
                precision_check.observe(line, &text);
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
    warn("dry run: nothing was written");
    Ok(())
}
