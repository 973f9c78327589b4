//! Executes the statements that precede the points of a file.

use client::connection::{ConnectionError, HttpSession, encode_parameter};
use client::failure::FailureCode;
use client::retry::Repetition;
use influxql::ast::{CreateDatabase, Statement};
use influxql::{format_duration, parse_statement, quote_ident};

use super::STATEMENT_TIMEOUT;

/// The error of a statement.
struct StatementFailure {
    code: FailureCode,
    message: String,
}

/// Executes a statement. Objects that already exist are not an error.
///
/// # Errors
/// When the node is unreachable or rejects the statement.
pub fn execute(session: &mut HttpSession, statement: &str) -> Result<(), ConnectionError> {
    let Some(StatementFailure { code, message }) = execute_for_error(session, statement)? else {
        return Ok(());
    };
    if code == FailureCode::AlreadyExists {
        return Ok(());
    }
    // Exports contain a `CREATE DATABASE` for each policy of a database.
    if code == FailureCode::PolicyConflict
        && let Some(policy) = InlinePolicy::parse(statement)
    {
        match execute_for_error(session, &policy.statement)? {
            None => return Ok(()),
            Some(error) if error.code == FailureCode::AlreadyExists && !policy.has_options => {
                return Ok(());
            }
            Some(_) => {}
        }
    }
    Err(ConnectionError::Rejected(format!("{statement}: {message}")))
}

/// Executes a statement and returns its error, if there is one.
fn execute_for_error(
    session: &mut HttpSession,
    statement: &str,
) -> Result<Option<StatementFailure>, ConnectionError> {
    session.connection().announce_node_for(statement);

    let form = format!("q={}", encode_parameter(statement));
    let response = session.send_query(form, STATEMENT_TIMEOUT, repetition(statement))?;
    let sent_code = response.code;
    let response = session.decode_query_response(response)?;
    Ok(response.error().map(|message| StatementFailure {
        code: FailureCode::for_statement(sent_code, message),
        message: message.to_string(),
    }))
}

/// A file may contain any statement. Creating something twice is harmless, because it then exists already.
fn repetition(statement: &str) -> Repetition {
    match parse_statement(statement) {
        Ok(
            Statement::CreateContinuousQuery(_)
            | Statement::CreateDatabase(_)
            | Statement::CreateRetentionPolicy(_)
            | Statement::CreateSubscription(_)
            | Statement::CreateUser(_),
        ) => Repetition::Safe,
        _ => Repetition::Unsafe,
    }
}

/// The policy in a `CREATE DATABASE` statement.
struct InlinePolicy {
    /// Creates the policy in an existing database.
    statement: String,
    /// True if the statement contains more than the policy's name.
    has_options: bool,
}

impl InlinePolicy {
    fn parse(statement: &str) -> Option<Self> {
        let Ok(Statement::CreateDatabase(CreateDatabase { name, policy })) =
            parse_statement(statement)
        else {
            return None;
        };
        let options = policy?;
        let duration_literal = |duration: i64| match duration {
            0 => "INF".to_string(),
            duration => format_duration(duration),
        };
        let shard_clause = options
            .shard_duration
            .map(|duration| format!(" SHARD DURATION {}", duration_literal(duration)));
        Some(Self {
            statement: format!(
                "CREATE RETENTION POLICY {} ON {} DURATION {} REPLICATION {}{}",
                quote_ident(options.name.as_deref().unwrap_or("autogen")),
                quote_ident(&name),
                duration_literal(options.duration.unwrap_or(0)),
                options.replication.unwrap_or(1),
                shard_clause.unwrap_or_default()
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
    fn create_database_with_a_policy_is_converted_to_create_retention_policy() {
        let convert = |statement| {
            InlinePolicy::parse(statement).map(|policy| (policy.statement, policy.has_options))
        };
        let plain = "CREATE RETENTION POLICY year ON \"a b\" DURATION INF REPLICATION 1";
        assert_eq!(
            convert("CREATE DATABASE \"a b\" WITH NAME year"),
            Some((plain.into(), false))
        );
        let expected = "CREATE RETENTION POLICY w ON d DURATION 1w REPLICATION 2 SHARD DURATION 1d";
        let with_options =
            "CREATE DATABASE d WITH DURATION 7d REPLICATION 2 SHARD DURATION 1d NAME w";
        assert_eq!(convert(with_options), Some((expected.into(), true)));
        assert_eq!(convert("CREATE DATABASE d"), None);
        assert_eq!(convert("DROP DATABASE d"), None);
    }
}
