//! Converts schema changes to and from protobuf messages.

use proto::v1::{self, change::Kind};
use storage::migration::MigrationStep;
use storage::{
    Change, ContinuousQuery, MeasurementScope, PolicyChange, Privilege, SeriesPredicate,
    Subscription, Version,
};

use super::error::FeedError;
use super::{alter_message, backfill};

/// Converts a change to its message.
pub(super) fn to_message(change: &Change) -> Result<v1::Change, FeedError> {
    let kind = match change.clone() {
        Change::CreateDatabase { name, policy } => database_message(name, policy),
        Change::DropDatabase { name } => Kind::DropDatabase(v1::DropDatabase { name }),
        Change::CreatePolicy {
            database,
            name,
            policy,
        } => create_policy_message(database, name, policy),
        Change::AlterPolicy {
            database,
            name,
            policy,
        } => alter_policy_message(database, name, policy),
        Change::DropPolicy { database, name } => {
            Kind::DropPolicy(v1::DropPolicy { database, name })
        }
        Change::Delete {
            database,
            policy,
            measurements,
            series,
            min_time,
            max_time,
        } => Kind::Delete(v1::Delete {
            database,
            policy,
            measurements: scope_message(measurements)?,
            series: predicate_bytes(&series)?.into(),
            min_time,
            max_time,
        }),
        Change::DropMeasurement { database, name } => Kind::DropMeasurement(v1::DropMeasurement {
            database,
            measurement: name,
        }),
        Change::DropFields {
            database,
            measurement,
            fields,
        } => drop_fields_message(database, measurement, fields),
        Change::AlterField(change) => alter_message::of_field_change(change),
        Change::RenameDatabase(name) => alter_message::of_database_rename(name),
        Change::RenameMeasurement(rename) => alter_message::of_measurement_rename(rename),
        Change::CreateUser { name, hash, admin } => {
            Kind::CreateUser(v1::CreateUser { name, hash, admin })
        }
        Change::DropUser { name } => Kind::DropUser(v1::DropUser { name }),
        Change::SetPassword {
            name,
            hash,
            instead_of,
        } => password_message(name, hash, instead_of),
        Change::Grant {
            user,
            database,
            privilege,
        } => grant_message(user, database, privilege),
        Change::Revoke {
            user,
            database,
            privilege,
        } => revoke_message(user, database, privilege),
        Change::CreateContinuousQuery { database, query } => query_message(database, query),
        Change::DropContinuousQuery { database, name } => {
            Kind::DropContinuousQuery(v1::DropContinuousQuery { database, name })
        }
        Change::Backfill {
            database,
            query,
            step,
        } => backfill::message(database, query, step),
        Change::CreateSubscription {
            database,
            subscription,
        } => subscription_message(database, subscription),
        Change::DropSubscription {
            database,
            policy,
            name,
        } => Kind::DropSubscription(v1::DropSubscription {
            database,
            policy,
            name,
        }),
        Change::Migration(step) => migration_message(&step)?,
    };
    Ok(v1::Change {
        pins: Vec::new(),
        kind: Some(kind),
    })
}

fn migration_message(step: &MigrationStep) -> Result<Kind, FeedError> {
    let json = serde_json::to_vec(step);
    let json =
        json.map_err(|error| FeedError::Refused(format!("the change cannot be sent: {error}")))?;
    Ok(Kind::Migration(json.into()))
}

fn migration_from_json(json: &[u8]) -> Result<Change, String> {
    let step =
        serde_json::from_slice(json).map_err(|error| format!("invalid migration step: {error}"))?;
    Ok(Change::Migration(step))
}

fn database_message(name: String, policy: Option<(String, PolicyChange)>) -> Kind {
    let policy = policy.map(|(name, change)| v1::NamedPolicy {
        name,
        change: Some(policy_message(change)),
    });
    Kind::CreateDatabase(v1::CreateDatabase { name, policy })
}

fn policy_message(change: PolicyChange) -> v1::PolicyChange {
    v1::PolicyChange {
        new_name: change.new_name,
        duration_ns: change.duration_ns,
        shard_duration_ns: change.shard_duration_ns,
        future_limit_ns: change.future_limit_ns,
        past_limit_ns: change.past_limit_ns,
        replication: change.replication,
        default: change.default,
    }
}

fn create_policy_message(database: String, name: String, policy: PolicyChange) -> Kind {
    Kind::CreatePolicy(v1::CreatePolicy {
        database,
        name,
        change: Some(policy_message(policy)),
    })
}

fn drop_fields_message(database: String, measurement: String, fields: Vec<String>) -> Kind {
    Kind::DropFields(v1::DropFields {
        database,
        measurement,
        fields,
    })
}

fn grant_message(user: String, database: Option<String>, privilege: Privilege) -> Kind {
    Kind::Grant(v1::Grant {
        user,
        database,
        privilege: privilege_number(privilege),
    })
}

fn password_message(name: String, hash: String, instead_of: Option<String>) -> Kind {
    Kind::SetPassword(v1::SetPassword {
        name,
        hash,
        instead_of,
    })
}

fn revoke_message(user: String, database: Option<String>, privilege: Privilege) -> Kind {
    Kind::Revoke(v1::Revoke {
        user,
        database,
        privilege: privilege_number(privilege),
    })
}

fn alter_policy_message(database: String, name: String, policy: PolicyChange) -> Kind {
    Kind::AlterPolicy(v1::AlterPolicy {
        database,
        name,
        change: Some(policy_message(policy)),
    })
}

fn policy_of(change: Option<v1::PolicyChange>) -> PolicyChange {
    let change = change.unwrap_or_default();
    PolicyChange {
        new_name: change.new_name,
        duration_ns: change.duration_ns,
        shard_duration_ns: change.shard_duration_ns,
        future_limit_ns: change.future_limit_ns,
        past_limit_ns: change.past_limit_ns,
        replication: change.replication,
        default: change.default,
    }
}

fn scope_message(scope: MeasurementScope) -> Result<Option<v1::delete::Measurements>, FeedError> {
    Ok(match scope {
        MeasurementScope::All => None,
        MeasurementScope::One(name) => Some(v1::delete::Measurements::Measurement(name)),
        MeasurementScope::Match(pattern) => {
            Some(v1::delete::Measurements::MeasurementMatch(pattern))
        }
        MeasurementScope::Fields(..) => {
            let message = "fields cannot be removed by a Delete change; use DropFields";
            return Err(FeedError::Refused(message.to_string()));
        }
    })
}

fn query_message(database: String, query: ContinuousQuery) -> Kind {
    Kind::CreateContinuousQuery(v1::CreateContinuousQuery {
        database,
        name: query.name,
        text: query.text,
        owner: query.owner,
    })
}

fn subscription_message(database: String, subscription: Subscription) -> Kind {
    Kind::CreateSubscription(v1::CreateSubscription {
        database,
        policy: subscription.policy,
        name: subscription.name,
        mode: subscription.mode,
        destinations: subscription.destinations,
    })
}

fn predicate_bytes(series: &SeriesPredicate) -> Result<Vec<u8>, FeedError> {
    match series {
        SeriesPredicate::All => Ok(Vec::new()),
        other => serde_json::to_vec(other)
            .map_err(|error| FeedError::Refused(format!("the condition cannot be sent: {error}"))),
    }
}

fn privilege_number(privilege: Privilege) -> i32 {
    let number = match privilege {
        Privilege::None => v1::Privilege::Unspecified,
        Privilege::Read => v1::Privilege::Read,
        Privilege::Write => v1::Privilege::Write,
        Privilege::All => v1::Privilege::All,
    };
    number.into()
}

fn privilege_of(number: i32) -> Result<Privilege, String> {
    match v1::Privilege::try_from(number) {
        Ok(v1::Privilege::Unspecified) => Ok(Privilege::None),
        Ok(v1::Privilege::Read) => Ok(Privilege::Read),
        Ok(v1::Privilege::Write) => Ok(Privilege::Write),
        Ok(v1::Privilege::All) => Ok(Privilege::All),
        Err(_) => Err(format!("privilege {number} is not known to this version")),
    }
}

/// Converts a message to a change of the storage engine.
///
/// # Errors
/// When this version does not know the change.
pub(super) fn of_message(kind: Option<Kind>) -> Result<Change, String> {
    Ok(
        match kind.ok_or("schema change is not known to this version")? {
            Kind::CreateDatabase(create) => Change::CreateDatabase {
                name: create.name,
                policy: create
                    .policy
                    .map(|policy| (policy.name, policy_of(policy.change))),
            },
            Kind::Migration(json) => migration_from_json(&json)?,
            Kind::DropDatabase(drop) => Change::DropDatabase { name: drop.name },
            Kind::CreatePolicy(create) => Change::CreatePolicy {
                database: create.database,
                name: create.name,
                policy: policy_of(create.change),
            },
            Kind::AlterPolicy(alter) => Change::AlterPolicy {
                database: alter.database,
                name: alter.name,
                policy: policy_of(alter.change),
            },
            Kind::DropPolicy(drop) => Change::DropPolicy {
                database: drop.database,
                name: drop.name,
            },
            Kind::Delete(delete) => delete_of(delete)?,
            Kind::DropMeasurement(drop) => Change::DropMeasurement {
                database: drop.database,
                name: drop.measurement,
            },
            Kind::DropFields(drop) => Change::DropFields {
                database: drop.database,
                measurement: drop.measurement,
                fields: drop.fields,
            },
            Kind::AlterField(alter) => alter_message::field_change(alter)?,
            Kind::RenameDatabase(name) => alter_message::database_rename(name),
            Kind::RenameMeasurement(rename) => alter_message::measurement_rename(rename)?,
            Kind::CreateUser(create) => Change::CreateUser {
                name: create.name,
                hash: create.hash,
                admin: create.admin,
            },
            Kind::DropUser(drop) => Change::DropUser { name: drop.name },
            Kind::SetPassword(set) => Change::SetPassword {
                name: set.name,
                hash: set.hash,
                instead_of: set.instead_of,
            },
            Kind::Grant(grant) => Change::Grant {
                privilege: privilege_of(grant.privilege)?,
                user: grant.user,
                database: grant.database,
            },
            Kind::Revoke(revoke) => Change::Revoke {
                privilege: privilege_of(revoke.privilege)?,
                user: revoke.user,
                database: revoke.database,
            },
            Kind::CreateContinuousQuery(create) => Change::CreateContinuousQuery {
                database: create.database,
                query: ContinuousQuery {
                    name: create.name,
                    text: create.text,
                    owner: create.owner,
                    created: Version::ZERO,
                },
            },
            Kind::Backfill(message) => backfill::change(message)?,
            Kind::DropContinuousQuery(drop) => Change::DropContinuousQuery {
                database: drop.database,
                name: drop.name,
            },
            Kind::CreateSubscription(create) => subscription_of(create),
            Kind::DropSubscription(drop) => Change::DropSubscription {
                database: drop.database,
                policy: drop.policy,
                name: drop.name,
            },
            Kind::SetMembers(_) | Kind::SetClusterId(_) | Kind::PurgeTombstones(_) => {
                return Err("this version does not support this kind of schema change".to_string());
            }
        },
    )
}

fn delete_of(delete: v1::Delete) -> Result<Change, String> {
    let series = match delete.series.as_ref() {
        [] => SeriesPredicate::All,
        bytes => serde_json::from_slice(bytes)
            .map_err(|error| format!("the condition of a delete is corrupt: {error}"))?,
    };
    Ok(Change::Delete {
        database: delete.database,
        policy: delete.policy,
        measurements: match delete.measurements {
            None => MeasurementScope::All,
            Some(v1::delete::Measurements::Measurement(name)) => MeasurementScope::One(name),
            Some(v1::delete::Measurements::MeasurementMatch(pattern)) => {
                MeasurementScope::Match(pattern)
            }
        },
        series,
        min_time: delete.min_time,
        max_time: delete.max_time,
    })
}

fn subscription_of(create: v1::CreateSubscription) -> Change {
    Change::CreateSubscription {
        database: create.database,
        subscription: Subscription {
            name: create.name,
            policy: create.policy,
            mode: create.mode,
            destinations: create.destinations,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &str) -> String {
        text.to_string()
    }

    fn of_databases() -> Vec<Change> {
        let policy = PolicyChange {
            duration_ns: Some(7),
            default: true,
            ..PolicyChange::default()
        };
        let delete = |measurements, series| Change::Delete {
            database: text("db"),
            policy: None,
            measurements,
            series,
            min_time: i64::MIN,
            max_time: 5,
        };
        vec![
            Change::CreateDatabase {
                name: text("db"),
                policy: Some((text("p"), policy.clone())),
            },
            Change::DropDatabase { name: text("db") },
            Change::CreatePolicy {
                database: text("db"),
                name: text("p"),
                policy: policy.clone(),
            },
            Change::AlterPolicy {
                database: text("db"),
                name: text("p"),
                policy,
            },
            Change::DropPolicy {
                database: text("db"),
                name: text("p"),
            },
            delete(MeasurementScope::All, SeriesPredicate::All),
            delete(
                MeasurementScope::Match(text("^m")),
                SeriesPredicate::Or(vec![
                    SeriesPredicate::Equal(text("k"), text("v")),
                    SeriesPredicate::NotMatch(text("k"), text("v")),
                ]),
            ),
            delete(MeasurementScope::One(text("m")), SeriesPredicate::All),
            Change::DropMeasurement {
                database: text("db"),
                name: text("m"),
            },
            Change::DropFields {
                database: text("db"),
                measurement: text("m"),
                fields: vec![text("f"), text("g")],
            },
        ]
    }

    fn of_users_and_queries() -> Vec<Change> {
        let grant = |privilege| Change::Grant {
            user: text("u"),
            database: Some(text("db")),
            privilege,
        };
        vec![
            Change::CreateUser {
                name: text("u"),
                hash: text("h"),
                admin: true,
            },
            Change::DropUser { name: text("u") },
            Change::SetPassword {
                name: text("u"),
                hash: text("h"),
                instead_of: Some(text("g")),
            },
            grant(Privilege::Read),
            grant(Privilege::None),
            Change::Revoke {
                user: text("u"),
                database: None,
                privilege: Privilege::All,
            },
            Change::CreateContinuousQuery {
                database: text("db"),
                query: ContinuousQuery {
                    name: text("q"),
                    text: text("CREATE"),
                    owner: Some(text("u")),
                    created: Version::ZERO,
                },
            },
            Change::DropContinuousQuery {
                database: text("db"),
                name: text("q"),
            },
            Change::CreateSubscription {
                database: text("db"),
                subscription: Subscription {
                    name: text("s"),
                    policy: text("p"),
                    mode: text("ALL"),
                    destinations: vec![text("http://a"), text("http://b")],
                },
            },
            Change::DropSubscription {
                database: text("db"),
                policy: text("p"),
                name: text("s"),
            },
        ]
    }

    fn of_alterations() -> Vec<Change> {
        let name = storage::NameChange {
            from: text("a"),
            to: text("b"),
            forward_ns: 7,
            queries: vec![storage::QueryEdit {
                old: text("FROM a"),
                new: text("FROM b"),
            }],
        };
        vec![
            Change::AlterField(storage::FieldChange {
                database: text("db"),
                measurement: text("m"),
                field: text("f"),
                declared: storage::DeclaredType(points::FieldType::Unsigned),
            }),
            Change::RenameDatabase(name.clone()),
            Change::RenameMeasurement(storage::MeasurementRename {
                database: text("db"),
                name,
                renames_seen: 3,
            }),
        ]
    }

    #[test]
    fn every_change_arrives_as_it_was_sent() {
        for change in [of_databases(), of_users_and_queries(), of_alterations()].concat() {
            let sent = to_message(&change).unwrap();
            assert_eq!(of_message(sent.kind).unwrap(), change);
        }
        assert!(of_message(None).is_err());
    }
}
