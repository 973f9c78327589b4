//! Converts schema changes to and from protobuf messages.

use proto::v1::{self, change::Kind};
use storage::{
    ContinuousQuery, MeasurementScope, PolicyChange, Privilege, SchemaChange, SeriesPredicate,
    Subscription, Version,
};

use super::error::{ChangeDecodeError, ReplicationError};
use super::{alter_message, backfill};

/// Converts a change to its message.
pub(super) fn encode_change(change: &SchemaChange) -> Result<v1::Change, ReplicationError> {
    Ok(v1::Change {
        pins: Vec::new(),
        kind: Some(encode_kind(change)?),
    })
}

fn encode_kind(change: &SchemaChange) -> Result<Kind, ReplicationError> {
    Ok(match change.clone() {
        SchemaChange::Migration(_)
        | SchemaChange::Organization(_)
        | SchemaChange::Task { .. }
        | SchemaChange::Stream(_)
        | SchemaChange::Secret(_)
        | SchemaChange::RollUp(_)
        | SchemaChange::Correction(_) => encode_json(change)?,
        SchemaChange::Secure => Kind::Secure(v1::Secure {}),
        SchemaChange::CreateDatabase { name, policy } => encode_create_database(name, policy),
        SchemaChange::DropDatabase { name } => Kind::DropDatabase(v1::DropDatabase { name }),
        SchemaChange::CreatePolicy {
            database,
            name,
            policy,
        } => encode_create_policy(database, name, policy),
        SchemaChange::AlterPolicy {
            database,
            name,
            policy,
        } => encode_alter_policy(database, name, policy),
        SchemaChange::DropPolicy { database, name } => encode_drop_policy(database, name),
        SchemaChange::Delete {
            database,
            policy,
            measurements,
            series,
            min_time,
            max_time,
        } => Kind::Delete(v1::Delete {
            database,
            policy,
            measurements: encode_scope(measurements)?,
            series: encode_predicate(&series)?.into(),
            min_time,
            max_time,
        }),
        SchemaChange::DropMeasurement { database, name } => encode_drop_measurement(database, name),
        SchemaChange::DropFields {
            database,
            measurement,
            fields,
        } => encode_drop_fields(database, measurement, fields),
        SchemaChange::AlterField(change) => alter_message::encode_field_change(change),
        SchemaChange::RenameDatabase(rename) => alter_message::encode_database_rename(rename),
        SchemaChange::RenameMeasurement(rename) => alter_message::encode_measurement_rename(rename),
        SchemaChange::CreateUser { name, hash, admin } => {
            Kind::CreateUser(v1::CreateUser { name, hash, admin })
        }
        SchemaChange::DropUser { name, keeps_admin } => {
            Kind::DropUser(v1::DropUser { name, keeps_admin })
        }
        SchemaChange::SetPassword {
            name,
            hash,
            expected_hash,
        } => encode_set_password(name, hash, expected_hash),
        SchemaChange::Grant {
            user,
            database,
            privilege,
        } => encode_grant(user, database, privilege),
        SchemaChange::Revoke {
            user,
            database,
            privilege,
            keeps_admin,
        } => encode_revoke(user, database, privilege, keeps_admin),
        SchemaChange::CreateContinuousQuery { database, query } => {
            encode_continuous_query(database, query)
        }
        SchemaChange::DropContinuousQuery { database, name } => {
            Kind::DropContinuousQuery(v1::DropContinuousQuery { database, name })
        }
        SchemaChange::Backfill {
            database,
            query,
            step,
        } => backfill::encode(database, query, step),
        SchemaChange::CreateSubscription {
            database,
            subscription,
        } => encode_subscription(database, subscription),
        SchemaChange::DropSubscription {
            database,
            policy,
            name,
        } => encode_drop_subscription(database, policy, name),
    })
}

fn encode_drop_subscription(database: String, policy: String, name: String) -> Kind {
    Kind::DropSubscription(v1::DropSubscription {
        database,
        policy,
        name,
    })
}

fn encode_drop_policy(database: String, name: String) -> Kind {
    Kind::DropPolicy(v1::DropPolicy { database, name })
}

fn encode_drop_measurement(database: String, measurement: String) -> Kind {
    Kind::DropMeasurement(v1::DropMeasurement {
        database,
        measurement,
    })
}

/// Encodes the changes that only databases read. Their kinds cannot change, because Raft logs contain them.
fn encode_json(change: &SchemaChange) -> Result<Kind, ReplicationError> {
    let kind = match change {
        SchemaChange::Migration(step) if !change.concerns_organization() => {
            serde_json::to_vec(step).map(|json| Kind::Migration(json.into()))
        }
        SchemaChange::Stream(_) => serde_json::to_vec(change).map(|json| Kind::Stream(json.into())),
        SchemaChange::Secret(_) => serde_json::to_vec(change).map(|json| Kind::Secret(json.into())),
        SchemaChange::RollUp(_) => serde_json::to_vec(change).map(|json| Kind::RollUp(json.into())),
        SchemaChange::Correction(_) => {
            serde_json::to_vec(change).map(|json| Kind::Correction(json.into()))
        }
        _ => serde_json::to_vec(change).map(|json| Kind::Organization(json.into())),
    };
    kind.map_err(|error| {
        ReplicationError::Rejected(format!("cannot serialize the change: {error}"))
    })
}

fn decode_organization(json: &[u8]) -> Result<SchemaChange, ChangeDecodeError> {
    serde_json::from_slice(json).map_err(ChangeDecodeError::InvalidOrganizationChange)
}

fn decode_migration(json: &[u8]) -> Result<SchemaChange, ChangeDecodeError> {
    let step = serde_json::from_slice(json).map_err(ChangeDecodeError::InvalidMigrationStep)?;
    Ok(SchemaChange::Migration(step))
}

fn encode_create_database(name: String, policy: Option<(String, PolicyChange)>) -> Kind {
    let policy = policy.map(|(name, change)| v1::NamedPolicy {
        name,
        change: Some(encode_policy(change)),
    });
    Kind::CreateDatabase(v1::CreateDatabase { name, policy })
}

fn encode_policy(change: PolicyChange) -> v1::PolicyChange {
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

fn encode_create_policy(database: String, name: String, policy: PolicyChange) -> Kind {
    Kind::CreatePolicy(v1::CreatePolicy {
        database,
        name,
        change: Some(encode_policy(policy)),
    })
}

fn encode_drop_fields(database: String, measurement: String, fields: Vec<String>) -> Kind {
    Kind::DropFields(v1::DropFields {
        database,
        measurement,
        fields,
    })
}

fn encode_grant(user: String, database: Option<String>, privilege: Privilege) -> Kind {
    Kind::Grant(v1::Grant {
        user,
        database,
        privilege: encode_privilege(privilege),
    })
}

fn encode_set_password(name: String, hash: String, expected_hash: Option<String>) -> Kind {
    Kind::SetPassword(v1::SetPassword {
        name,
        hash,
        instead_of: expected_hash,
    })
}

fn encode_revoke(
    user: String,
    database: Option<String>,
    privilege: Privilege,
    keeps_admin: bool,
) -> Kind {
    Kind::Revoke(v1::Revoke {
        keeps_admin,
        user,
        database,
        privilege: encode_privilege(privilege),
    })
}

fn encode_alter_policy(database: String, name: String, policy: PolicyChange) -> Kind {
    Kind::AlterPolicy(v1::AlterPolicy {
        database,
        name,
        change: Some(encode_policy(policy)),
    })
}

fn decode_policy(change: Option<v1::PolicyChange>) -> PolicyChange {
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

fn encode_scope(
    scope: MeasurementScope,
) -> Result<Option<v1::delete::Measurements>, ReplicationError> {
    Ok(match scope {
        MeasurementScope::All => None,
        MeasurementScope::One(name) => Some(v1::delete::Measurements::Measurement(name)),
        MeasurementScope::Match(pattern) => {
            Some(v1::delete::Measurements::MeasurementMatch(pattern))
        }
        MeasurementScope::Fields(..) => {
            let message = "fields cannot be removed by a Delete change; use DropFields";
            return Err(ReplicationError::Rejected(message.to_string()));
        }
    })
}

fn encode_continuous_query(database: String, query: ContinuousQuery) -> Kind {
    Kind::CreateContinuousQuery(v1::CreateContinuousQuery {
        database,
        name: query.name,
        text: query.text,
        owner: query.owner,
    })
}

fn encode_subscription(database: String, subscription: Subscription) -> Kind {
    Kind::CreateSubscription(v1::CreateSubscription {
        database,
        policy: subscription.policy,
        name: subscription.name,
        mode: subscription.mode,
        destinations: subscription.destinations,
    })
}

fn encode_predicate(series: &SeriesPredicate) -> Result<Vec<u8>, ReplicationError> {
    match series {
        SeriesPredicate::All => Ok(Vec::new()),
        other => serde_json::to_vec(other).map_err(|error| {
            ReplicationError::Rejected(format!("cannot serialize the delete condition: {error}"))
        }),
    }
}

fn encode_privilege(privilege: Privilege) -> i32 {
    let number = match privilege {
        Privilege::None => v1::Privilege::Unspecified,
        Privilege::Read => v1::Privilege::Read,
        Privilege::Write => v1::Privilege::Write,
        Privilege::All => v1::Privilege::All,
    };
    number.into()
}

fn decode_privilege(number: i32) -> Result<Privilege, ChangeDecodeError> {
    match v1::Privilege::try_from(number) {
        Ok(v1::Privilege::Unspecified) => Ok(Privilege::None),
        Ok(v1::Privilege::Read) => Ok(Privilege::Read),
        Ok(v1::Privilege::Write) => Ok(Privilege::Write),
        Ok(v1::Privilege::All) => Ok(Privilege::All),
        Err(_) => Err(ChangeDecodeError::UnknownPrivilege(number)),
    }
}

/// Converts a message to a change of the storage engine.
///
/// # Errors
/// When this version does not know the change.
pub(super) fn decode_change(kind: Option<Kind>) -> Result<SchemaChange, ChangeDecodeError> {
    Ok(match kind.ok_or(ChangeDecodeError::UnknownChange)? {
        Kind::CreateDatabase(create) => SchemaChange::CreateDatabase {
            name: create.name,
            policy: create
                .policy
                .map(|policy| (policy.name, decode_policy(policy.change))),
        },
        Kind::Migration(json) => decode_migration(&json)?,
        Kind::Organization(json)
        | Kind::Stream(json)
        | Kind::Secret(json)
        | Kind::RollUp(json)
        | Kind::Correction(json) => decode_organization(&json)?,
        Kind::Secure(_) => SchemaChange::Secure,
        Kind::DropDatabase(drop) => SchemaChange::DropDatabase { name: drop.name },
        Kind::CreatePolicy(create) => SchemaChange::CreatePolicy {
            database: create.database,
            name: create.name,
            policy: decode_policy(create.change),
        },
        Kind::AlterPolicy(alter) => SchemaChange::AlterPolicy {
            database: alter.database,
            name: alter.name,
            policy: decode_policy(alter.change),
        },
        Kind::DropPolicy(drop) => SchemaChange::DropPolicy {
            database: drop.database,
            name: drop.name,
        },
        Kind::Delete(delete) => decode_delete(delete)?,
        Kind::DropMeasurement(drop) => SchemaChange::DropMeasurement {
            database: drop.database,
            name: drop.measurement,
        },
        Kind::DropFields(drop) => SchemaChange::DropFields {
            database: drop.database,
            measurement: drop.measurement,
            fields: drop.fields,
        },
        Kind::AlterField(alter) => alter_message::decode_field_change(alter)?,
        Kind::RenameDatabase(rename) => alter_message::decode_database_rename(rename),
        Kind::RenameMeasurement(rename) => alter_message::decode_measurement_rename(rename)?,
        Kind::CreateUser(create) => SchemaChange::CreateUser {
            name: create.name,
            hash: create.hash,
            admin: create.admin,
        },
        Kind::DropUser(drop) => SchemaChange::DropUser {
            name: drop.name,
            keeps_admin: drop.keeps_admin,
        },
        Kind::SetPassword(set) => SchemaChange::SetPassword {
            name: set.name,
            hash: set.hash,
            expected_hash: set.instead_of,
        },
        Kind::Grant(grant) => SchemaChange::Grant {
            privilege: decode_privilege(grant.privilege)?,
            user: grant.user,
            database: grant.database,
        },
        Kind::Revoke(revoke) => SchemaChange::Revoke {
            keeps_admin: revoke.keeps_admin,
            privilege: decode_privilege(revoke.privilege)?,
            user: revoke.user,
            database: revoke.database,
        },
        Kind::CreateContinuousQuery(create) => decode_continuous_query(create),
        Kind::Backfill(message) => backfill::decode(message)?,
        Kind::DropContinuousQuery(drop) => SchemaChange::DropContinuousQuery {
            database: drop.database,
            name: drop.name,
        },
        Kind::CreateSubscription(create) => decode_subscription(create),
        Kind::DropSubscription(drop) => SchemaChange::DropSubscription {
            database: drop.database,
            policy: drop.policy,
            name: drop.name,
        },
        Kind::SetMembers(_) | Kind::SetClusterId(_) | Kind::PurgeTombstones(_) => {
            return Err(ChangeDecodeError::UnsupportedChange);
        }
    })
}

fn decode_delete(delete: v1::Delete) -> Result<SchemaChange, ChangeDecodeError> {
    let series = match delete.series.as_ref() {
        [] => SeriesPredicate::All,
        bytes => {
            serde_json::from_slice(bytes).map_err(ChangeDecodeError::CorruptDeleteCondition)?
        }
    };
    Ok(SchemaChange::Delete {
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

fn decode_continuous_query(create: v1::CreateContinuousQuery) -> SchemaChange {
    SchemaChange::CreateContinuousQuery {
        database: create.database,
        query: ContinuousQuery {
            name: create.name,
            text: create.text,
            owner: create.owner,
            created: Version::ZERO,
        },
    }
}

fn decode_subscription(create: v1::CreateSubscription) -> SchemaChange {
    SchemaChange::CreateSubscription {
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

    fn database_changes() -> Vec<SchemaChange> {
        let policy = PolicyChange {
            duration_ns: Some(7),
            default: true,
            ..PolicyChange::default()
        };
        let delete = |measurements, series| SchemaChange::Delete {
            database: text("db"),
            policy: None,
            measurements,
            series,
            min_time: i64::MIN,
            max_time: 5,
        };
        vec![
            SchemaChange::CreateDatabase {
                name: text("db"),
                policy: Some((text("p"), policy.clone())),
            },
            SchemaChange::DropDatabase { name: text("db") },
            SchemaChange::CreatePolicy {
                database: text("db"),
                name: text("p"),
                policy: policy.clone(),
            },
            SchemaChange::AlterPolicy {
                database: text("db"),
                name: text("p"),
                policy,
            },
            SchemaChange::DropPolicy {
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
            SchemaChange::DropMeasurement {
                database: text("db"),
                name: text("m"),
            },
            SchemaChange::DropFields {
                database: text("db"),
                measurement: text("m"),
                fields: vec![text("f"), text("g")],
            },
        ]
    }

    fn user_and_query_changes() -> Vec<SchemaChange> {
        let grant = |privilege| SchemaChange::Grant {
            user: text("u"),
            database: Some(text("db")),
            privilege,
        };
        vec![
            SchemaChange::CreateUser {
                name: text("u"),
                hash: text("h"),
                admin: true,
            },
            SchemaChange::DropUser {
                name: text("u"),
                keeps_admin: true,
            },
            SchemaChange::SetPassword {
                name: text("u"),
                hash: text("h"),
                expected_hash: Some(text("g")),
            },
            grant(Privilege::Read),
            grant(Privilege::None),
            SchemaChange::Revoke {
                keeps_admin: true,
                user: text("u"),
                database: None,
                privilege: Privilege::All,
            },
            SchemaChange::CreateContinuousQuery {
                database: text("db"),
                query: ContinuousQuery {
                    name: text("q"),
                    text: text("CREATE"),
                    owner: Some(text("u")),
                    created: Version::ZERO,
                },
            },
            SchemaChange::DropContinuousQuery {
                database: text("db"),
                name: text("q"),
            },
            SchemaChange::CreateSubscription {
                database: text("db"),
                subscription: Subscription {
                    name: text("s"),
                    policy: text("p"),
                    mode: text("ALL"),
                    destinations: vec![text("http://a"), text("http://b")],
                },
            },
            SchemaChange::DropSubscription {
                database: text("db"),
                policy: text("p"),
                name: text("s"),
            },
        ]
    }

    fn alter_changes() -> Vec<SchemaChange> {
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
            SchemaChange::AlterField(storage::FieldChange {
                database: text("db"),
                measurement: text("m"),
                field: text("f"),
                declared: storage::DeclaredType(points::FieldType::Unsigned),
            }),
            SchemaChange::RenameDatabase(name.clone()),
            SchemaChange::RenameMeasurement(storage::MeasurementRename {
                database: text("db"),
                name,
                renames_seen: 3,
            }),
        ]
    }

    #[test]
    fn schema_changes_survive_encoding_and_decoding() {
        for change in [
            database_changes(),
            user_and_query_changes(),
            alter_changes(),
        ]
        .concat()
        {
            let encoded = encode_change(&change).unwrap();
            assert_eq!(decode_change(encoded.kind).unwrap(), change);
        }
        assert!(decode_change(None).is_err());
    }
}
