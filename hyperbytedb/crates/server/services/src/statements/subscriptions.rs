//! `CREATE`, `DROP` and `SHOW SUBSCRIPTIONS`.

use change_log::Actor;
use influxql::ast::CreateSubscription;
use observability::secrets::redact_url;
use query::error::QueryError;
use query::expression::value::Value;
use query::output::SeriesChunk;
use query::output::table::{TableBuilder, text_cell};
use replication::SchemaChanger;
use storage::{Database, Engine, SchemaChange, Subscription};
use url::Url;

/// The maximum number of subscriptions per database. Each new one rewrites the database's record.
const MAX_SUBSCRIPTIONS: usize = 2_000;

/// Stores a subscription.
///
/// # Errors
/// When a destination is not an `http`, `https` or `udp` address with a port, the database or policy does not exist,
/// the policy has a subscription of this name, or the database has too many.
pub fn create(
    create: &CreateSubscription,
    changes: &SchemaChanger,
    actor: &Actor,
) -> Result<(), QueryError> {
    for destination in &create.destinations {
        check_destination(destination)?;
    }
    changes.resolve(|schema| check_count(schema.databases.get(&create.database)))?;
    let subscription = Subscription {
        name: create.name.clone(),
        policy: create.retention_policy.clone(),
        mode: create.mode.clone(),
        destinations: create.destinations.clone(),
    };
    Ok(changes.apply(
        &SchemaChange::CreateSubscription {
            database: create.database.clone(),
            subscription,
        },
        actor,
    )?)
}

fn check_count(database: Option<&Database>) -> Result<(), QueryError> {
    match database {
        Some(database) if database.subscriptions.len() >= MAX_SUBSCRIPTIONS => {
            Err(QueryError::Invalid(format!(
                "database {:?} has reached the limit of {MAX_SUBSCRIPTIONS} subscriptions: drop some, or use one \
                 subscription with several destinations",
                database.name
            )))
        }
        _ => Ok(()),
    }
}

/// InfluxDB requires an explicit port, even if it is the default one.
fn check_destination(destination: &str) -> Result<(), QueryError> {
    let invalid = || {
        let redacted = redact_url(destination);
        QueryError::Invalid(format!("invalid subscription URL: {redacted}"))
    };
    let url = Url::parse(destination).map_err(|_| invalid())?;
    let authority = destination
        .split_once("://")
        .map(|(_, rest)| rest.split(['/', '?', '#']).next().unwrap_or_default())
        .ok_or_else(invalid)?;
    let port = authority.rsplit_once(':').map(|(_, port)| port);
    let has_port = port.is_some_and(|port| port.parse::<u16>().is_ok());
    if !matches!(url.scheme(), "http" | "https" | "udp") || !has_port {
        return Err(invalid());
    }
    Ok(())
}

/// One table for each database that has subscriptions.
pub fn show(engine: &Engine) -> Vec<SeriesChunk> {
    const COLUMNS: [&str; 4] = ["retention_policy", "name", "mode", "destinations"];
    engine.with_schema(|schema| {
        let databases = schema.databases.values();
        let tables = databases.filter(|database| !database.subscriptions.is_empty());
        let tables = tables.map(|database| {
            let mut rows = TableBuilder::new(&database.name, &COLUMNS);
            for subscription in &database.subscriptions {
                rows.push(vec![
                    text_cell(&subscription.policy),
                    text_cell(&subscription.name),
                    text_cell(&subscription.mode),
                    Value::StringList(subscription.destinations.clone()),
                ]);
            }
            rows.finish()
        });
        tables.collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subscription_beyond_limit_is_rejected() {
        let check = |count| {
            let subscription = Subscription {
                name: "s".into(),
                policy: "autogen".into(),
                mode: "ALL".into(),
                destinations: Vec::new(),
            };
            check_count(Some(&Database {
                subscriptions: vec![subscription; count],
                ..Database::default()
            }))
        };
        assert!(check(MAX_SUBSCRIPTIONS - 1).is_ok());
        assert!(
            check(MAX_SUBSCRIPTIONS)
                .unwrap_err()
                .to_string()
                .contains("limit of 2000")
        );
    }

    #[test]
    fn errors_redact_credentials() {
        let error = check_destination("http://u:p@ss@host:port").unwrap_err();
        assert!(error.to_string().ends_with(" http://[REDACTED]@host:port"));
    }

    #[test]
    fn destination_requires_known_scheme_and_port() {
        for valid in ["http://x:80", "https://[::1]:443/w", "udp://127.0.0.1:9"] {
            assert!(check_destination(valid).is_ok(), "{valid}");
        }
        for invalid in ["nourl", "http://x", "ftp://x:1", "udp://x:99999", "http://"] {
            let error = check_destination(invalid).unwrap_err().to_string();
            assert_eq!(error, format!("invalid subscription URL: {invalid}"));
        }
    }
}
