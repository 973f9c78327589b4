//! The record of a migration from another server.
//!
//! The result of a migration is the source server's final state, with all changes by local clients applied on top.
//! For points, this follows from their versions (`clock/migrated.rs`). For the schema, it relies on this record. While
//! a migration is open, each schema change updates the record in the same transaction. The record thus tracks which
//! objects the migration has created and may update or drop, and how clients have changed them. It is part of the
//! cluster's schema, so it is the same on all nodes and does not depend on any file that the `migrate` command keeps.
//!
//! Users belong to the server, not to a database, so their records outlast a migration. The next migration from the same
//! server goes on to keep them in sync, and clients' changes to them are recorded in between too.

mod changes;

use std::collections::{BTreeMap, BTreeSet};

use points::TimeSpan;
use serde::{Deserialize, Serialize};

use super::change::SchemaChange;
use super::database::PolicyChange;
use super::kind::RecordKind;
use super::permission::ResourceId;
use super::record::Privilege;
use super::{Catalog, CatalogTransaction, decode};
use crate::clock::Version;
use crate::clock::migrated::MigrationVersions;
use crate::error::{MigrationError, Result};

pub(crate) use changes::ChangeAuthor;

/// The open migration, or the last one.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Migration {
    /// 1 for the first migration.
    pub number: u32,
    pub opened: Version,
    pub closed: Option<Version>,
    /// Incremented by each client change, so that a stale plan is not executed.
    pub revision: u64,
    /// The version of the data that the latest run copies.
    pub last_run: Option<Version>,
    /// Fingerprints that identify the source server.
    #[serde(rename = "source_marks")]
    pub source_fingerprints: BTreeSet<String>,
    /// Keyed by the local database name.
    pub databases: BTreeMap<String, MigratedDatabase>,
    pub users: BTreeMap<String, MigratedUser>,
    /// The time of the source snapshot that users were last copied from, in nanoseconds since 1970.
    pub users_as_of_ns: i64,
    /// The databases of all finished migrations. Copying into one again would resurrect points deleted since.
    pub finished_databases: BTreeSet<String>,
    /// The buckets, tokens, mappings, tasks and users' permissions of InfluxDB 2.x that a migration has brought. Here,
    /// `Client` means that a client has changed one since. Like the users, they outlast the migration.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub resources: BTreeMap<ResourceId, Ownership>,
}

/// Who controls a schema object during a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ownership {
    /// The migration may create it. If it exists, it predates the migration and is left unchanged.
    #[default]
    Unclaimed,
    /// The migration has created it, and keeps it in sync with the source server.
    Migration,
    /// A client has created it.
    Client,
    /// A client has dropped it, so nothing more is copied into it, even if it is recreated.
    Dropped,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct MigratedDatabase {
    pub ownership: Ownership,
    /// `None` if the migration does not copy into it.
    pub link: Option<SourceLink>,
    /// Whether the source server decides which policy is the default.
    pub follows_default_policy: bool,
    pub policies: BTreeMap<String, MigratedPolicy>,
}

/// Links a local database to a database on the source server.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SourceLink {
    pub source_name: String,
    /// The time of the source snapshot that the schema was last copied from, in nanoseconds since 1970.
    pub schema_as_of_ns: i64,
    /// The statements that will create the database's continuous queries when the migration is finished.
    pub queries: Vec<String>,
    /// The source server has dropped the database.
    pub is_removed: bool,
    /// True if any step of the migration has selected the whole database: all policies and all times.
    #[serde(rename = "was_selected_whole")]
    pub was_fully_selected: bool,
    pub run: Option<RunRecord>,
}

/// The latest run that has copied into a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RunRecord {
    pub version: Version,
    /// The time of its source snapshot, in nanoseconds since 1970.
    pub as_of_ns: i64,
    /// The run has read its entire source and confirmed that all of that data is stored locally.
    pub is_verified: bool,
    /// The run selected only some policies or times.
    pub is_partial: bool,
    /// The source was a data directory, as it is in a final run.
    pub is_from_directory: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct MigratedPolicy {
    pub ownership: Ownership,
    /// The options that clients have set.
    pub edits: PolicyChange,
    pub subscriptions: BTreeMap<String, Ownership>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct MigratedUser {
    pub ownership: Ownership,
    /// The hash that was last set. A login may upgrade the hash in the user's record, but not this one.
    pub hash: String,
    /// Whether a client has set that hash.
    pub has_client_password: bool,
    /// The admin flag, if a client has set it.
    pub admin: Option<bool>,
    /// By database.
    pub privileges: BTreeMap<String, PrivilegeEdit>,
    /// Set once a migration with this user has been finished: the time of its source snapshot, in nanoseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished_as_of_ns: Option<i64>,
}

impl MigratedUser {
    /// Returns true if the record ends with a cancelled attempt, so that the next one creates a user whom somebody has
    /// dropped to start over.
    pub(crate) fn is_forgotten_on_cancel(&self) -> bool {
        self.ownership != Ownership::Migration && self.finished_as_of_ns.is_none()
    }

    /// Forgets everything but whether a migration with this user has been finished.
    pub(crate) fn reset(&mut self, ownership: Ownership) {
        *self = Self {
            ownership,
            finished_as_of_ns: self.finished_as_of_ns,
            ..Self::default()
        };
    }
}

/// The combined effect of clients' statements on a user's privilege.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PrivilegeEdit {
    Set(Privilege),
    Revoke(Privilege),
}

/// A step of a migration that all nodes apply.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MigrationStep {
    /// Opens a migration unless one is open.
    Open {
        #[serde(rename = "source_marks")]
        source_fingerprints: BTreeSet<String>,
        /// Allows recreating users that earlier migrations created.
        #[serde(rename = "forgets_users")]
        reset_users: bool,
        /// The last migration came from this server too, so its users are kept in sync.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_same_server: bool,
    },
    /// Assigns a version to a run whose source snapshot was taken at this time.
    BeginRun {
        as_of_ns: i64,
    },
    Link {
        database: String,
        link: SourceLink,
    },
    /// Records the time of the source snapshot that users are copied from.
    SyncUsers {
        as_of_ns: i64,
    },
    /// Changes the schema on behalf of the source server, unless a client has changed it since `revision`.
    Apply {
        revision: u64,
        change: Box<SchemaChange>,
    },
    /// Removes the points that earlier runs copied into a time range. Nanoseconds, both ends included.
    Replace {
        database: String,
        policy: String,
        time: TimeSpan,
        run: Version,
    },
    /// Records that a run has verified these databases.
    Verified {
        run: Version,
        databases: Vec<String>,
    },
    Close {
        is_finished: bool,
    },
}

impl Migration {
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.closed.is_none()
    }

    #[must_use]
    pub fn versions(&self) -> MigrationVersions {
        MigrationVersions::new(self.number, self.opened)
    }

    /// Returns true if migrated data may still arrive, because the migration is open or because a node may still be
    /// missing data from before it was closed.
    pub(crate) fn needs_tombstones(&self, purged_below: Version) -> bool {
        self.closed.is_none_or(|closed| closed >= purged_below)
    }

    /// Who controls a bucket's label, a token, a mapping or a task.
    #[must_use]
    pub fn resource_ownership(&self, id: ResourceId) -> Ownership {
        self.resources.get(&id).copied().unwrap_or_default()
    }

    /// The link of a database, unless a client has dropped the database.
    #[must_use]
    pub fn live_link(&self, database: &str) -> Option<&SourceLink> {
        let record = self.databases.get(database)?;
        if record.ownership == Ownership::Dropped {
            return None;
        }
        record.link.as_ref()
    }

    /// Returns true if a client has dropped a policy or its database.
    #[must_use]
    pub fn is_dropped(&self, database: &str, policy: &str) -> bool {
        self.databases.get(database).is_some_and(|record| {
            let policy = record.policies.get(policy);
            record.ownership == Ownership::Dropped
                || policy.is_some_and(|policy| policy.ownership == Ownership::Dropped)
        })
    }

    /// Returns the link to the source database for copying points into a policy.
    pub(crate) fn source_link(&self, database: &str, policy: &str) -> Result<&SourceLink> {
        if self.is_dropped(database, policy) {
            return Err(MigrationError::DroppedByClient(format!("{database:?}.{policy:?}")).into());
        }
        let link = self.live_link(database);
        link.ok_or_else(|| MigrationError::NotLinked(database.to_string()).into())
    }

    /// Checks that `run` is the latest run that has copied into the database.
    pub(crate) fn check_run(&self, database: &str, run: Version) -> Result<()> {
        let latest = self.live_link(database).and_then(|link| link.run);
        if latest.is_some_and(|latest| latest.version == run) {
            return Ok(());
        }
        Err(MigrationError::SupersededRun(database.to_string()).into())
    }
}

impl CatalogTransaction {
    pub fn put_migration(&mut self, migration: Option<&Migration>) {
        let Some(migration) = migration else {
            return self.batch.delete(RecordKind::Migration.key());
        };
        self.put(RecordKind::Migration.key(), migration);
    }

    /// Removes what earlier builds recorded about the time ranges that they had verified.
    pub fn remove_verified_ranges(&mut self) {
        self.remove_prefix(&RecordKind::Verified.key());
    }
}

impl Catalog {
    /// # Errors
    /// When the record cannot be read.
    pub fn migration(&self) -> Result<Option<Migration>> {
        let record = self.kv.get(&RecordKind::Migration.key())?;
        record
            .map(|value| decode("the migration", &value))
            .transpose()
    }
}
