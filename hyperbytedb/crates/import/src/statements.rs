//! Executes the statements that precede the points of a file.

use client::connection::{ConnectionError, Session, encode_parameter};
use influxql::ast::{CreateDatabase, Statement};
use influxql::{format_duration, parse_statement, quote_ident};
use serde_json::Value;

use super::LIMIT;

const CONFLICT: &str = "retention policy conflicts with an existing policy";
const EXISTS: &str = "already exists";

/// Executes a statement. Objects that already exist are not an error.
///
/// # Errors
/// When the node is unreachable or rejects the statement.
pub fn execute(session: &mut Session, statement: &str) -> Result<(), ConnectionError> {
    let Some(error) = error_of(session, statement)? else {
        return Ok(());
    };
    if error.contains(EXISTS) {
        return Ok(());
    }
    // Exports contain a `CREATE DATABASE` for each policy of a database.
    if error.contains(CONFLICT)
        && let Some(policy) = Policy::of(statement)
    {
        match error_of(session, &policy.statement)? {
            None => return Ok(()),
            Some(error) if error.contains(EXISTS) && !policy.has_options => return Ok(()),
            Some(_) => {}
        }
    }
    Err(ConnectionError::Refused(format!("{statement}: {error}")))
}

/// Executes a statement and returns its error, if there is one.
fn error_of(session: &mut Session, statement: &str) -> Result<Option<String>, ConnectionError> {
    let answer = session.query(format!("q={}", encode_parameter(statement)), LIMIT)?;
    let answer: Value = serde_json::from_slice(&answer).unwrap_or_default();
    let results = answer["results"].as_array().into_iter().flatten();
    let mut errors = results
        .chain([&answer])
        .filter_map(|result| result["error"].as_str());
    Ok(errors.next().map(str::to_string))
}

/// The policy in a `CREATE DATABASE` statement.
struct Policy {
    /// Creates the policy in an existing database.
    statement: String,
    /// True if the statement contains more than the policy's name.
    has_options: bool,
}

impl Policy {
    fn of(statement: &str) -> Option<Self> {
        let Ok(Statement::CreateDatabase(CreateDatabase { name, policy })) =
            parse_statement(statement)
        else {
            return None;
        };
        let options = policy?;
        let length = |time: i64| match time {
            0 => "INF".to_string(),
            time => format_duration(time),
        };
        let shards = options
            .shard_duration
            .map(|time| format!(" SHARD DURATION {}", length(time)));
        Some(Self {
            statement: format!(
                "CREATE RETENTION POLICY {} ON {} DURATION {} REPLICATION {}{}",
                quote_ident(options.name.as_deref().unwrap_or("autogen")),
                quote_ident(&name),
                length(options.duration.unwrap_or(0)),
                options.replication.unwrap_or(1),
                shards.unwrap_or_default()
            ),
            has_options: options.duration.is_some()
                || options.replication.is_some()
                || options.shard_duration.is_some(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_of_a_new_database_can_be_made_for_an_old_one() {
        let of =
            |statement| Policy::of(statement).map(|policy| (policy.statement, policy.has_options));
        let plain = "CREATE RETENTION POLICY year ON \"a b\" DURATION INF REPLICATION 1";
        assert_eq!(
            of("CREATE DATABASE \"a b\" WITH NAME year"),
            Some((plain.into(), false))
        );
        let whole = "CREATE RETENTION POLICY w ON d DURATION 1w REPLICATION 2 SHARD DURATION 1d";
        let given = "CREATE DATABASE d WITH DURATION 7d REPLICATION 2 SHARD DURATION 1d NAME w";
        assert_eq!(of(given), Some((whole.into(), true)));
        assert_eq!(of("CREATE DATABASE d"), None);
        assert_eq!(of("DROP DATABASE d"), None);
    }
}
