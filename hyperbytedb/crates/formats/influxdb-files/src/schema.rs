//! The contents of `meta.db`: databases, retention policies, users, and shard metadata.

pub(crate) mod protobuf;

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use prost::{DecodeError, Message};
use thiserror::Error;

use crate::{UnreadPath, UnreadReason};

/// The year 2001, in nanoseconds since 1970. An earlier deletion time indicates corruption.
const EARLIEST_DELETION: i64 = 1_000_000_000_000_000_000;

/// Everything except the points.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Schema {
    pub databases: Vec<Database>,
    pub users: Vec<User>,
    /// Grows with each change of `meta.db`.
    pub index: u64,
    /// A random number that InfluxDB chose when it created `meta.db`.
    pub cluster_id: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Database {
    pub name: String,
    /// The name of the policy that is used when none is specified. Empty when there is none.
    pub default_policy: String,
    pub policies: Vec<RetentionPolicy>,
    pub continuous_queries: Vec<ContinuousQuery>,
}

/// Durations are in nanoseconds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RetentionPolicy {
    pub name: String,
    /// How long points are kept; 0 means forever.
    pub duration: i64,
    pub shard_duration: i64,
    pub replication: u32,
    /// How far from the current time points may be written, if limited. Added in InfluxDB 1.12.
    pub future_write_limit: Option<i64>,
    pub past_write_limit: Option<i64>,
    pub subscriptions: Vec<Subscription>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subscription {
    pub name: String,
    /// `ALL` or `ANY`.
    pub mode: String,
    pub destinations: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContinuousQuery {
    pub name: String,
    /// The whole `CREATE CONTINUOUS QUERY` statement.
    pub query: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    pub name: String,
    /// The bcrypt hash of the password.
    pub hash: String,
    pub is_admin: bool,
    /// The user's privileges, by the name of the database.
    pub privileges: Vec<(String, Privilege)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Privilege {
    None,
    Read,
    Write,
    All,
}

/// A shard that `meta.db` lists. Times are in nanoseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ShardMeta {
    pub database: String,
    pub policy: String,
    pub id: u64,
    pub start: i64,
    pub end: i64,
    /// Whether it has expired and its files are about to be removed.
    pub is_deleted: bool,
    /// Whether it starts where an older shard of its policy ends.
    pub continues_previous: bool,
}

impl ShardMeta {
    /// The database and the retention policy.
    pub fn policy_key(&self) -> (&str, &str) {
        (&self.database, &self.policy)
    }

    /// The relative path of the shard in the data directory, in the WAL directory, and in an archive.
    pub fn directory(&self) -> PathBuf {
        let policy = Path::new(&self.database).join(&self.policy);
        policy.join(self.id.to_string())
    }
}

/// The content of `meta.db`.
#[derive(Debug)]
pub(crate) struct MetaDb {
    pub schema: Schema,
    /// Sorted by database, policy and time.
    pub shards: Vec<ShardMeta>,
    /// The ID of the shard that was created last, which may have been dropped.
    pub max_shard_id: u64,
    has_unknown_fields: bool,
}

impl MetaDb {
    /// Reports unknown protobuf fields, because a flipped bit can turn a user or a shard into an unknown field. They
    /// are not treated as an error, since a later version of InfluxDB may add fields.
    pub fn report_unknown_fields(&self, path: &Path) -> Option<UnreadPath> {
        self.has_unknown_fields.then(|| UnreadPath {
            path: path.to_path_buf(),
            reason: UnreadReason::UnknownFields,
        })
    }
}

#[derive(Debug, Error)]
pub(crate) enum MetaError {
    #[error(transparent)]
    Decode(#[from] DecodeError),
    #[error("it is empty")]
    Empty,
    #[error("it lists shard {0} twice")]
    DuplicateShard(u64),
    #[error("shard {0} has an invalid deletion time, before the year 2001")]
    InvalidDeletionTime(u64),
}

/// Parses `meta.db`, which backups also contain. It has no checksum, so it is checked for values that InfluxDB would
/// never write.
pub(crate) fn read(bytes: &[u8]) -> Result<MetaDb, MetaError> {
    if bytes.is_empty() {
        return Err(MetaError::Empty);
    }
    let data = protobuf::Data::decode(bytes)?;
    let mut shards = Vec::new();
    for database in &data.databases {
        for policy in &database.policies {
            shards.extend(policy_shards(&database.name, policy)?);
        }
    }
    let mut ids = HashSet::new();
    if let Some(shard) = shards.iter().find(|shard| !ids.insert(shard.id)) {
        return Err(MetaError::DuplicateShard(shard.id));
    }
    Ok(MetaDb {
        shards,
        max_shard_id: data.max_shard_id,
        has_unknown_fields: data.encode_to_vec() != bytes,
        schema: Schema {
            databases: data.databases.into_iter().map(Database::from).collect(),
            users: data.users.into_iter().map(User::from).collect(),
            index: data.index,
            cluster_id: data.cluster_id,
        },
    })
}

fn policy_shards(
    database: &str,
    policy: &protobuf::RetentionPolicyInfo,
) -> Result<Vec<ShardMeta>, MetaError> {
    let mut shards: Vec<ShardMeta> = Vec::new();
    for group in &policy.shard_groups {
        for shard in &group.shards {
            if group.deleted_at != 0 && group.deleted_at < EARLIEST_DELETION {
                return Err(MetaError::InvalidDeletionTime(shard.id));
            }
            let is_predecessor =
                |previous: &ShardMeta| previous.end == group.start_time && previous.id < shard.id;
            shards.push(ShardMeta {
                database: database.to_string(),
                policy: policy.name.clone(),
                id: shard.id,
                // The earliest possible shard starts before `i64::MIN`, and InfluxDB stores the wrapped value.
                start: if group.start_time > group.end_time {
                    i64::MIN
                } else {
                    group.start_time
                },
                end: group.end_time,
                is_deleted: group.deleted_at != 0,
                continues_previous: shards.last().is_some_and(is_predecessor),
            });
        }
    }
    Ok(shards)
}

impl From<protobuf::DatabaseInfo> for Database {
    fn from(database: protobuf::DatabaseInfo) -> Self {
        let queries = database.continuous_queries.into_iter();
        Self {
            name: database.name,
            default_policy: database.default_policy,
            policies: database.policies.into_iter().map(Into::into).collect(),
            continuous_queries: queries
                .map(|query| ContinuousQuery {
                    name: query.name,
                    query: query.query,
                })
                .collect(),
        }
    }
}

impl From<protobuf::RetentionPolicyInfo> for RetentionPolicy {
    fn from(policy: protobuf::RetentionPolicyInfo) -> Self {
        let subscriptions = policy.subscriptions.into_iter();
        Self {
            name: policy.name,
            duration: policy.duration,
            shard_duration: policy.shard_group_duration,
            replication: policy.replica_n,
            future_write_limit: policy.future_write_limit.filter(|limit| *limit != 0),
            past_write_limit: policy.past_write_limit.filter(|limit| *limit != 0),
            subscriptions: subscriptions
                .map(|subscription| Subscription {
                    name: subscription.name,
                    mode: subscription.mode,
                    destinations: subscription.destinations,
                })
                .collect(),
        }
    }
}

impl From<protobuf::UserInfo> for User {
    fn from(user: protobuf::UserInfo) -> Self {
        let privilege = |number| match number {
            1 => Privilege::Read,
            2 => Privilege::Write,
            3 => Privilege::All,
            _ => Privilege::None,
        };
        let privileges = user.privileges.into_iter();
        Self {
            name: user.name,
            hash: user.hash,
            is_admin: user.admin,
            privileges: privileges
                .map(|grant| (grant.database, privilege(grant.privilege)))
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::protobuf::{DatabaseInfo, RetentionPolicyInfo, ShardGroupInfo, ShardInfo, UserInfo};
    use super::*;

    fn group(id: u64, start_time: i64, end_time: i64, deleted_at: i64) -> ShardGroupInfo {
        ShardGroupInfo {
            start_time,
            end_time,
            deleted_at,
            shards: vec![ShardInfo {
                id,
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    #[test]
    fn shards_inherit_time_range_of_group() {
        let policy = RetentionPolicyInfo {
            name: "autogen".to_string(),
            future_write_limit: Some(0),
            past_write_limit: Some(5),
            // The start of the second group is below `i64::MIN` and has wrapped around.
            shard_groups: vec![
                group(1, 0, 10, 0),
                group(2, i64::MAX - 7, i64::MIN + 9, i64::MAX),
            ],
            ..Default::default()
        };
        let database = DatabaseInfo {
            name: "db".to_string(),
            policies: vec![policy],
            ..Default::default()
        };
        let user = UserInfo {
            name: "reader".to_string(),
            privileges: vec![protobuf::UserPrivilege {
                database: "db".to_string(),
                privilege: 1,
            }],
            ..Default::default()
        };
        let data = protobuf::Data {
            databases: vec![database],
            users: vec![user],
            ..Default::default()
        };
        let MetaDb { schema, shards, .. } = read(&data.encode_to_vec()).expect("a schema");
        let policy = &schema.databases[0].policies[0];
        assert_eq!(
            (policy.future_write_limit, policy.past_write_limit),
            (None, Some(5))
        );
        let privileges = [("db".to_string(), Privilege::Read)];
        assert_eq!(schema.users[0].privileges, privileges);
        let times = |shard: &ShardMeta| (shard.id, shard.start, shard.end, shard.is_deleted);
        let shards: Vec<_> = shards.iter().map(times).collect();
        assert_eq!(
            shards,
            [(1, 0, 10, false), (2, i64::MIN, i64::MIN + 9, true)]
        );
    }
}
