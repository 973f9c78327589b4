//! Schema changes as values: a single node applies them at once, and a cluster in the order of its Raft log.

use serde::{Deserialize, Serialize};

use crate::catalog::database::PolicyChange;
use crate::catalog::job_ledger::RollUpChange;
use crate::catalog::migration::MigrationStep;
use crate::catalog::organization::OrganizationChange;
use crate::catalog::part::CorrectionChange;
use crate::catalog::record::{
    BackfillProgress, BackfillRange, ContinuousQuery, DeclaredType, MeasurementScope, Privilege,
    SeriesPredicate, Subscription,
};
use crate::catalog::secret::SecretChange;
use crate::catalog::stream::StreamChange;
use crate::catalog::task::TaskChange;
use crate::clock::Version;

/// A schema change, or a delete of points.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SchemaChange {
    /// An existing database stays as it is, unless `policy` describes another default policy.
    CreateDatabase {
        name: String,
        /// The name and options of the default policy.
        policy: Option<(String, PolicyChange)>,
    },
    DropDatabase {
        name: String,
    },
    CreatePolicy {
        database: String,
        name: String,
        policy: PolicyChange,
    },
    AlterPolicy {
        database: String,
        name: String,
        policy: PolicyChange,
    },
    DropPolicy {
        database: String,
        name: String,
    },
    /// `DELETE` and `DROP SERIES`.
    Delete {
        database: String,
        /// `None`: all retention policies.
        policy: Option<String>,
        measurements: MeasurementScope,
        series: SeriesPredicate,
        /// Nanoseconds, inclusive.
        min_time: i64,
        /// Nanoseconds, inclusive.
        max_time: i64,
    },
    DropMeasurement {
        database: String,
        name: String,
    },
    /// Hides all existing values of the given fields in all policies, so that the fields may be reused with any type.
    DropFields {
        database: String,
        measurement: String,
        fields: Vec<String>,
    },
    AlterField(FieldChange),
    RenameDatabase(NameChange),
    RenameMeasurement(MeasurementRename),
    CreateUser {
        name: String,
        /// The hash of the password; the password itself is never stored.
        hash: String,
        admin: bool,
    },
    DropUser {
        name: String,
        /// If set, the change is rejected when no administrator would remain.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        keeps_admin: bool,
    },
    SetPassword {
        name: String,
        hash: String,
        /// If set, the change applies only while the user still has this hash.
        #[serde(rename = "instead_of")]
        expected_hash: Option<String>,
    },
    /// Replaces the user's privilege on a database; without a database, grants all privileges.
    Grant {
        user: String,
        database: Option<String>,
        privilege: Privilege,
    },
    Revoke {
        user: String,
        database: Option<String>,
        privilege: Privilege,
        /// If set, the change is rejected when no administrator would remain.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        keeps_admin: bool,
    },
    CreateContinuousQuery {
        database: String,
        query: ContinuousQuery,
    },
    DropContinuousQuery {
        database: String,
        name: String,
    },
    /// Starts, continues or cancels the backfill of a continuous query.
    Backfill {
        database: String,
        query: String,
        step: BackfillStep,
    },
    CreateSubscription {
        database: String,
        subscription: Subscription,
    },
    DropSubscription {
        database: String,
        policy: String,
        name: String,
    },
    Migration(MigrationStep),
    Organization(OrganizationChange),
    Task {
        id: u64,
        change: TaskChange,
    },
    Stream(StreamChange),
    Secret(SecretChange),
    Correction(CorrectionChange),
    /// Makes every member remember that the cluster has required credentials.
    Secure,
    RollUp(RollUpChange),
}

impl SchemaChange {
    /// Returns true if the change can affect writes, or the comparison of data between nodes.
    #[must_use]
    pub fn affects_points(&self) -> bool {
        !matches!(
            self,
            SchemaChange::Backfill { .. }
                | SchemaChange::Task { .. }
                | SchemaChange::Stream(_)
                | SchemaChange::Secret(_)
                | SchemaChange::Secure
                | SchemaChange::RollUp(_)
                | SchemaChange::Correction(CorrectionChange::Announce | CorrectionChange::Flush)
        )
    }

    /// Returns true for a change of what InfluxDB 2.x adds to the schema. This decides its encoding in the Raft log.
    #[must_use]
    pub fn concerns_organization(&self) -> bool {
        match self {
            SchemaChange::Organization(_)
            | SchemaChange::Task { .. }
            | SchemaChange::Stream(_)
            | SchemaChange::Secret(_) => true,
            SchemaChange::Migration(MigrationStep::Apply { change, .. }) => {
                change.concerns_organization()
            }
            _ => false,
        }
    }
}

/// A new type for a field, in all policies.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FieldChange {
    pub database: String,
    pub measurement: String,
    pub field: String,
    pub declared: DeclaredType,
}

/// A new name for a database or a measurement.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct NameChange {
    pub from: String,
    pub to: String,
    /// How long writes to the old name are forwarded, in nanoseconds.
    pub forward_ns: i64,
    /// The continuous queries that mention the old name.
    pub queries: Vec<QueryEdit>,
}

/// A new name for a measurement, in all policies.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MeasurementRename {
    pub database: String,
    pub name: NameChange,
    /// The number of renames the database had when the names were checked. The change is rejected if a later rename has
    /// affected either name.
    pub renames_seen: u64,
}

/// Replaces the text of a continuous query, identified by its old text.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct QueryEdit {
    pub old: String,
    pub new: String,
}

/// A change of a backfill.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BackfillStep {
    /// Rejected while another backfill of the query is running.
    Start {
        range: BackfillRange,
        /// Nothing happens if the query has had a backfill.
        #[serde(rename = "only_first")]
        if_never_run: bool,
    },
    /// Ignored if this backfill has ended or been replaced.
    Progress {
        /// The backfill's `created`.
        #[serde(rename = "of")]
        created: Version,
        progress: BackfillProgress,
    },
    Cancel,
}
