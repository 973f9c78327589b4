//! Keeps a column of CSV from becoming a field that has the name of a stored tag.
//!
//! InfluxQL prefers the field, so `WHERE id = '1'` would then miss all points that have the tag. The file alone cannot
//! show the mistake, since a tag such as a sensor number looks like any other number.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use bytes::Bytes;
use client::connection::{ConnectionError, HttpSession, encode_parameter, is_access_denied};
use client::failure::is_missing_or_denied;
use client::output::{CommandError, warn};
use client::retry::Repetition;
use client::rows::ResultRow;
use client::write::write_with_retry;
use file_formats::CsvError;
use influxql::quote_ident;

use super::ImportCommand;

const MEASUREMENTS_PER_REQUEST: usize = 100;
const QUERY_TIMEOUT: Duration = Duration::from_secs(15);

/// For each measurement, the columns that become fields although the user has not declared them.
pub type UndeclaredFields<'a> = BTreeMap<&'a str, Vec<&'a str>>;

/// Fails if such a field would hide a tag. `find_tags` returns the tag keys of a measurement, without those that are
/// already fields in the policy of the import.
pub fn check(
    undeclared: &UndeclaredFields<'_>,
    find_tags: &dyn Fn(&str) -> HashSet<String>,
) -> Result<(), CsvError> {
    for (measurement, fields) in undeclared {
        let tags = find_tags(measurement);
        if let Some(field) = fields.iter().find(|field| tags.contains(**field)) {
            return Err(CsvError::HiddenTag {
                column: (*field).to_string(),
                measurement: (*measurement).to_string(),
            });
        }
    }
    Ok(())
}

/// Like [`check`], with the tags of the node to which a command connects.
pub fn check_with_node(
    undeclared: &UndeclaredFields<'_>,
    command: &ImportCommand,
    file_name: &str,
) -> Result<(), CommandError> {
    let Some(database) = command
        .database
        .as_ref()
        .or(command.default_database.as_ref())
    else {
        return Ok(());
    };

    let measurements: Vec<&str> = undeclared.keys().copied().collect();
    let mut tags = fetch_tags(command, database, &measurements);
    if tags.is_err() && !command.dry_run {
        wait_for_node(command, database)?;
        tags = fetch_tags(command, database, &measurements);
    }

    match tags {
        Ok(tags) => check(undeclared, &|name| {
            tags.get(name).cloned().unwrap_or_default()
        })
        .map_err(|error| format!("{file_name}: {error}"))?,
        // A dry run needs no node, and a node or a proxy that answers no queries may still take writes.
        Err(error) => warn(&format!(
            "cannot check whether a column would hide a tag: {error}"
        )),
    }
    Ok(())
}

/// Waits with an empty write. The points would wait for a node that is starting, so the check must not give up earlier.
fn wait_for_node(command: &ImportCommand, database: &str) -> Result<(), ConnectionError> {
    let policy = command.retention_policy.as_deref().unwrap_or_default();
    let path = format!(
        "/write?db={}&rp={}",
        encode_parameter(database),
        encode_parameter(policy)
    );

    let mut session = command.connection.session()?;
    write_with_retry(&mut session, &path, "text/plain", &Bytes::new())?;
    Ok(())
}

/// What [`check`] needs to know of each measurement.
fn fetch_tags(
    command: &ImportCommand,
    database: &str,
    measurements: &[&str],
) -> Result<HashMap<String, HashSet<String>>, ConnectionError> {
    let mut session = command.connection.session()?;
    let mut tags: HashMap<String, HashSet<String>> = HashMap::new();

    for batch in measurements.chunks(MEASUREMENTS_PER_REQUEST) {
        let statements = key_statements(batch, command.retention_policy.as_deref());
        let form = format!(
            "db={}&q={}",
            encode_parameter(database),
            encode_parameter(&statements)
        );
        let Some(rows) = query_if_allowed(&mut session, form)? else {
            break;
        };

        // All tag keys precede the field keys.
        for row in rows {
            let keys = tags.entry(row.series.clone()).or_default();
            match row.text("tagKey") {
                "" => keys.remove(row.text("fieldKey")),
                key => keys.insert(key.to_string()),
            };
        }
    }
    Ok(tags)
}

/// As in a query, a measurement has the tags of all policies, but only the fields of one.
fn key_statements(measurements: &[&str], policy: Option<&str>) -> String {
    let sources = |prefix: &str| {
        let names: Vec<String> = measurements
            .iter()
            .map(|name| format!("{prefix}{}", quote_ident(name)))
            .collect();
        names.join(", ")
    };
    let policy_prefix = match policy {
        None | Some("") => String::new(),
        Some(policy) => format!("{}.", quote_ident(policy)),
    };

    format!(
        "SHOW TAG KEYS FROM {}; SHOW FIELD KEYS FROM {}",
        sources(""),
        sources(&policy_prefix)
    )
}

/// Returns `None` if there is nothing that the login may read.
pub fn query_if_allowed(
    session: &mut HttpSession,
    form: String,
) -> Result<Option<Vec<ResultRow>>, ConnectionError> {
    let response = session.send_query(form, QUERY_TIMEOUT, Repetition::Never)?;
    if is_access_denied(response.status) {
        return Ok(None);
    }

    match session
        .decode_query_response(response)?
        .rows("listing the keys")
    {
        Err(error) if is_missing_or_denied(&error.to_string()) => Ok(None),
        rows => rows.map(Some),
    }
}
