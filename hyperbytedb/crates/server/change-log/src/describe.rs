//! The text of a change. It is the InfluxQL statement where there is one, and otherwise resembles a statement.

mod delete;
mod organization;

use influxql::ast::Statement;
use influxql::{normalise, quote_ident};
use observability::secrets::redact_url;
use points::calendar::rfc3339;
use points::duration::format_go_duration;
use storage::migration::MigrationStep;
use storage::{BackfillStep, PolicyChange, Privilege, Schema, SchemaChange, Subscription};

use self::delete::describe_delete;
use self::organization::{describe_organization, describe_secrets, describe_stream, describe_task};
use crate::Actor;

/// The text of a statement that has not run. Formatting hides the passwords of users, but not the URLs of a subscription.
#[must_use]
pub fn describe_refused(statement: &Statement) -> String {
    match statement {
        Statement::CreateSubscription(_) => normalise(statement),
        _ => statement.to_string(),
    }
}

/// Returns `None` for the node's own records. `schema` is that before the change.
pub(crate) fn describe(change: &SchemaChange, actor: &Actor, schema: &Schema) -> Option<String> {
    use SchemaChange::*;

    let is_by_node = matches!(actor, Actor::Node);
    match change {
        CreateDatabase { .. }
        | DropDatabase { .. }
        | RenameDatabase(_)
        | CreatePolicy { .. }
        | AlterPolicy { .. }
        | DropPolicy { .. } => describe_database(change),
        DropMeasurement { .. } | DropFields { .. } | AlterField(_) | RenameMeasurement(_) => {
            describe_measurement(change)
        }
        Delete {
            database,
            policy,
            measurements,
            series,
            min_time,
            max_time,
        } => Some(describe_delete(
            database,
            policy.as_deref(),
            measurements,
            series,
            *min_time..=*max_time,
        )),
        // The node replaces a weak hash with a stronger one of the same password.
        SetPassword { .. } if is_by_node => None,
        CreateUser { .. } | DropUser { .. } | SetPassword { .. } | Grant { .. } | Revoke { .. } => {
            describe_user(change)
        }
        CreateContinuousQuery { .. }
        | DropContinuousQuery { .. }
        | Backfill { .. }
        | CreateSubscription { .. }
        | DropSubscription { .. } => describe_job(change),
        Migration(step) => describe_migration(step, actor, schema),
        Organization(change) => Some(describe_organization(change, schema)),
        Task { .. } if is_by_node => None,
        Task { id, change } => Some(describe_task(*id, change, schema)),
        Stream(change) => describe_stream(change),
        Secret(change) => Some(describe_secrets(change)),
        // A step may also write values, so the route logs it as a whole.
        Correction(_) | RollUp(_) => None,
        Secure => Some("REQUIRE CREDENTIALS".to_string()),
    }
}

/// Names an object of a database.
fn on(name: &str, database: &str) -> String {
    format!("{} ON {}", quote_ident(name), quote_ident(database))
}

fn list<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    let names: Vec<String> = names
        .into_iter()
        .map(|name| quote_ident(name).to_string())
        .collect();
    names.join(", ")
}

fn describe_database(change: &SchemaChange) -> Option<String> {
    Some(match change {
        SchemaChange::CreateDatabase { name, policy: None } => {
            format!("CREATE DATABASE {}", quote_ident(name))
        }
        SchemaChange::CreateDatabase {
            name,
            policy: Some((policy, options)),
        } => format!(
            "CREATE DATABASE {} WITH{} NAME {}",
            quote_ident(name),
            durations(options),
            quote_ident(policy)
        ),
        SchemaChange::DropDatabase { name } => format!("DROP DATABASE {}", quote_ident(name)),
        SchemaChange::RenameDatabase(name) => format!(
            "ALTER DATABASE {} RENAME TO {}",
            quote_ident(&name.from),
            quote_ident(&name.to)
        ),
        SchemaChange::CreatePolicy {
            database,
            name,
            policy,
        } => describe_policy("CREATE", name, database, policy),
        SchemaChange::AlterPolicy {
            database,
            name,
            policy,
        } => describe_policy("ALTER", name, database, policy),
        SchemaChange::DropPolicy { database, name } => {
            format!("DROP RETENTION POLICY {}", on(name, database))
        }
        _ => return None,
    })
}

fn describe_policy(verb: &str, name: &str, database: &str, options: &PolicyChange) -> String {
    let default = if options.default { " DEFAULT" } else { "" };
    format!(
        "{verb} RETENTION POLICY {}{}{default}",
        on(name, database),
        durations(options)
    )
}

/// The durations that are set, each after a space.
fn durations(options: &PolicyChange) -> String {
    let mut text = String::new();
    for (keyword, duration_ns) in [
        (" DURATION ", options.duration_ns),
        (" SHARD DURATION ", options.shard_duration_ns),
        (" FUTURE LIMIT ", options.future_limit_ns),
        (" PAST LIMIT ", options.past_limit_ns),
    ] {
        if let Some(duration_ns) = duration_ns {
            text.push_str(keyword);
            text.push_str(&format_go_duration(duration_ns));
        }
    }
    text
}

fn describe_measurement(change: &SchemaChange) -> Option<String> {
    Some(match change {
        SchemaChange::DropMeasurement { database, name } => {
            format!("DROP MEASUREMENT {}", on(name, database))
        }
        SchemaChange::DropFields {
            database,
            measurement,
            fields,
        } => format!(
            "ALTER MEASUREMENT {} DROP FIELD {}",
            on(measurement, database),
            list(fields)
        ),
        SchemaChange::AlterField(change) => format!(
            "ALTER MEASUREMENT {} ALTER FIELD {} TYPE {}",
            on(&change.measurement, &change.database),
            quote_ident(&change.field),
            change.declared.0
        ),
        SchemaChange::RenameMeasurement(rename) => format!(
            "ALTER MEASUREMENT {} RENAME TO {}",
            on(&rename.name.from, &rename.database),
            quote_ident(&rename.name.to)
        ),
        _ => return None,
    })
}

fn describe_user(change: &SchemaChange) -> Option<String> {
    Some(match change {
        SchemaChange::CreateUser { name, admin, .. } => {
            let rights = if *admin { " WITH ALL PRIVILEGES" } else { "" };
            format!("CREATE USER {}{rights}", quote_ident(name))
        }
        SchemaChange::DropUser { name, .. } => format!("DROP USER {}", quote_ident(name)),
        SchemaChange::SetPassword { name, .. } => format!("SET PASSWORD FOR {}", quote_ident(name)),
        SchemaChange::Grant {
            user,
            database,
            privilege,
        } => format!(
            "GRANT {} TO {}",
            describe_privilege(*privilege, database.as_deref()),
            quote_ident(user)
        ),
        SchemaChange::Revoke {
            user,
            database,
            privilege,
            ..
        } => format!(
            "REVOKE {} FROM {}",
            describe_privilege(*privilege, database.as_deref()),
            quote_ident(user)
        ),
        _ => return None,
    })
}

fn describe_privilege(privilege: Privilege, database: Option<&str>) -> String {
    let keyword = match privilege {
        Privilege::None => "NO PRIVILEGES",
        Privilege::Read => "READ",
        Privilege::Write => "WRITE",
        Privilege::All => "ALL PRIVILEGES",
    };
    match database {
        Some(database) => format!("{keyword} ON {}", quote_ident(database)),
        None => keyword.to_string(),
    }
}

/// Describes a change of a continuous query, a backfill or a subscription.
fn describe_job(change: &SchemaChange) -> Option<String> {
    Some(match change {
        SchemaChange::CreateContinuousQuery { query, .. } => query.text.clone(),
        SchemaChange::DropContinuousQuery { database, name } => {
            format!("DROP CONTINUOUS QUERY {}", on(name, database))
        }
        SchemaChange::Backfill {
            database,
            query,
            step,
        } => match step {
            BackfillStep::Start { .. } => {
                format!("BACKFILL CONTINUOUS QUERY {}", on(query, database))
            }
            BackfillStep::Cancel => format!("KILL BACKFILL {}", on(query, database)),
            BackfillStep::Progress { .. } => return None,
        },
        SchemaChange::CreateSubscription {
            database,
            subscription,
        } => format!(
            "CREATE SUBSCRIPTION {}.{} DESTINATIONS {}",
            on(&subscription.name, database),
            quote_ident(&subscription.policy),
            servers(subscription)
        ),
        SchemaChange::DropSubscription {
            database,
            policy,
            name,
        } => format!(
            "DROP SUBSCRIPTION {}.{}",
            on(name, database),
            quote_ident(policy)
        ),
        _ => return None,
    })
}

/// The destinations without their schemes, paths and parameters. Any part after the server may be a secret.
fn servers(subscription: &Subscription) -> String {
    let server = |url: &String| {
        let redacted = redact_url(url);
        let address = redacted.split_once("://").map_or("", |(_, rest)| rest);
        address.split(['/', '?', '#']).take(1).collect::<String>()
    };
    let servers: Vec<String> = subscription.destinations.iter().map(server).collect();
    servers.join(", ")
}

fn describe_migration(step: &MigrationStep, actor: &Actor, schema: &Schema) -> Option<String> {
    match step {
        MigrationStep::Apply { change, .. } => describe(change, actor, schema),
        MigrationStep::Replace {
            database,
            policy,
            time,
            ..
        } => Some(format!(
            "DELETE migrated points FROM {}.{} WHERE time >= '{}' AND time <= '{}'",
            quote_ident(database),
            quote_ident(policy),
            rfc3339(time.first),
            rfc3339(time.last)
        )),
        MigrationStep::Open { .. }
        | MigrationStep::BeginRun { .. }
        | MigrationStep::Link { .. }
        | MigrationStep::SyncUsers { .. }
        | MigrationStep::Verified { .. }
        | MigrationStep::Close { .. } => None,
    }
}
