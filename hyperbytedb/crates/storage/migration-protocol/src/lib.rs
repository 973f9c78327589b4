//! The JSON bodies of `/api/v1/migration/`, which the node and its commands share.

mod removal;

use std::collections::{BTreeMap, BTreeSet};

use influxql::format_duration;
use points::digest::ValueDigest;
use serde::{Deserialize, Serialize};
use storage::migration::{OriginDigests, RunRecord, VerifyScope};
use storage::{
    BucketLabel, Mapping, OrganizationProfile, Permission, PolicyChange, Privilege, ResourceId,
    Subscription, TaskDefinition, Token, Version,
};

pub use removal::{Removal, RemovalCause, RemovedLine};

/// The user that InfluxDB logs in as to forward writes. InfluxDB exposes the password in `/debug/vars`, so the user
/// has no privileges, not even `WRITE`, which would allow deletes. The next run replaces the points that it writes.
pub const COPY_USER: &str = "hyperbytedb_migration";

/// Returns true if a source from `as_of_ns` is older than one from `applied_ns`.
#[must_use]
pub fn is_older(as_of_ns: i64, applied_ns: i64) -> bool {
    // The time of a backup is only known to the second.
    const PRECISION_NS: i64 = 1_000_000_000;
    as_of_ns.saturating_add(PRECISION_NS) < applied_ns
}

/// Compares the durations of two policies, of which 0 means forever.
#[must_use]
pub fn is_shorter(duration_ns: i64, other_ns: i64) -> bool {
    duration_ns != 0 && (other_ns == 0 || duration_ns < other_ns)
}

/// The id in one of [`SyncRequest::source_marks`] of the form `shard:DATABASE/ID/START`.
#[must_use]
pub fn shard_id(mark: &str) -> Option<u64> {
    let id = mark.strip_prefix("shard:")?.rsplit('/').nth(1)?;
    id.parse().ok()
}

/// Formats a retention duration for display; 0 is `INF`.
#[must_use]
pub fn describe_duration(duration_ns: i64) -> String {
    match duration_ns {
        0 => "INF".to_string(),
        _ => format_duration(duration_ns),
    }
}

/// The selected part of the source's schema.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SyncRequest {
    /// Markers that identify the source server, each as `kind:value`.
    pub source_marks: BTreeSet<String>,
    /// The time of the source snapshot, in nanoseconds since 1970; `None` for a running server.
    pub as_of_ns: Option<i64>,
    /// Whether points will be copied. Otherwise the databases of the request lose no policy.
    pub is_run: bool,
    /// Whether this is the run of `migrate finish`.
    #[serde(default)]
    pub is_final: bool,
    /// Whether only some policies or times are selected.
    pub is_partial: bool,
    /// Whether the source is a data directory.
    pub is_from_directory: bool,
    /// Skips the checks that the source is current and comes from the same server.
    pub is_forced: bool,
    pub databases: Vec<SourceDatabase>,
    /// Databases on the node whose source database has been dropped, and whose copy is to be removed.
    pub removed_databases: Vec<String>,
    /// Those whose copy stays. A source that lacks them because it predates them is outdated.
    #[serde(default)]
    pub kept_databases: Vec<String>,
    /// Those whose source database seems to have been created again, and whose copy the owner has not given up. The
    /// node refuses the request for them, unless the source is outdated or another server, which explains more.
    #[serde(default)]
    pub recreated_databases: Vec<String>,
    /// True if the source has shards that earlier runs have copied, and none of them agrees with its copy.
    #[serde(default)]
    pub has_other_values: bool,
    /// The points that the command has saved. The node holds back a change that would remove others, and lists them in
    /// [`SyncResponse::pending_removals`]. `None` if the command saves nothing.
    #[serde(default)]
    pub saved_removals: Option<Vec<Removal>>,
    /// If set, only this policy is migrated.
    pub policy: Option<String>,
    pub includes_subscriptions: bool,
    /// `None` leaves the users as they are.
    pub users: Option<Vec<SourceUser>>,
    /// Set if the source is an InfluxDB 2.x.
    #[serde(default)]
    pub organization: Option<SourceOrganization>,
}

/// The organizations of an InfluxDB 2.x, merged into one.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SourceOrganization {
    pub profile: OrganizationProfile,
    /// The selected buckets.
    pub buckets: Vec<SourceBucket>,
    /// Also those of buckets that are not selected.
    pub mappings: Vec<Mapping>,
    /// They are synced together with the users.
    pub tokens: Vec<Token>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SourceBucket {
    /// The name on the target node.
    pub database: String,
    pub policy: String,
    pub label: BucketLabel,
}

/// The bucket in which checks and notification rules keep their statuses.
pub const MONITORING_BUCKET: &str = "_monitoring";
/// The id that it has if a migration has created it. Rights can thus precede it, and never reach a bucket of that name
/// which the node had before.
pub const MONITORING_BUCKET_ID: ResourceId = ResourceId(0x5f6d_6f6e_6974_6f72);

/// A task to create. Its owner is a user, whose creation version the node fills in.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SourceTask {
    pub id: ResourceId,
    pub definition: TaskDefinition,
    /// Whether the owner had all rights in InfluxDB.
    pub is_owned_by_admin: bool,
    /// Whether it needs the bucket [`MONITORING_BUCKET`].
    #[serde(default)]
    pub uses_monitoring: bool,
    /// Nanoseconds since 1970.
    pub created_ns: i64,
    pub latest_completed_ns: i64,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SourceDatabase {
    /// The name on the target node.
    pub name: String,
    pub source_name: String,
    pub default_policy: String,
    pub policies: Vec<(String, PolicyChange)>,
    pub subscriptions: Vec<Subscription>,
    /// The statements that create the database's continuous queries. `None` keeps those from the previous request.
    pub queries: Option<Vec<String>>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SourceUser {
    pub name: String,
    /// The password hash; `None` if the source does not reveal it.
    pub hash: Option<String>,
    pub is_admin: bool,
    /// Keyed by the database name on the source server.
    pub privileges: BTreeMap<String, Privilege>,
    /// Set for a user of InfluxDB 2.x, who has `permissions` instead of `privileges`.
    #[serde(default)]
    pub id: Option<ResourceId>,
    #[serde(default)]
    pub permissions: Vec<Permission>,
    /// Set for one of InfluxDB 2.x's logins for 1.x clients.
    #[serde(default)]
    pub login: Option<SourceLogin>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SourceLogin {
    /// The owner's name on the target node.
    pub owner: String,
    pub description: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SyncResponse {
    /// The version of the points that the run copies.
    pub run: Option<Version>,
    /// Intentional differences from the source.
    pub notes: Vec<String>,
    /// Parts of the schema that could not be migrated.
    pub problems: Vec<String>,
    /// Unless this is empty, the sync is incomplete. The command saves these points, and sends `continue-sync`.
    #[serde(default)]
    pub pending_removals: Vec<Removal>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct StatusRequest {
    /// See [`SyncRequest::as_of_ns`].
    pub as_of_ns: Option<i64>,
    /// Makes a node of a cluster wait for the points that other nodes have accepted so far.
    pub waits_for_points: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct MigrationStatus {
    /// When the current or most recent migration was opened, in nanoseconds since 1970.
    pub opened_ns: Option<i64>,
    pub closed_ns: Option<i64>,
    /// Whether a run of the migration has included the users.
    pub includes_users: bool,
    /// Whether `shadow subscribe` has made InfluxDB forward its writes.
    pub is_subscribed: bool,
    /// Always true. Only the command of the previous release reads it, so it goes with the next release.
    #[serde(default)]
    pub knows_organization: bool,
    /// Always true. It is required because a node that does not send it would ignore [`SyncRequest::saved_removals`], and
    /// remove points of which there is no copy.
    pub holds_back_removals: bool,
    /// The [`SyncRequest::source_marks`] of all steps.
    pub source_marks: BTreeSet<String>,
    /// After [`StatusRequest::waits_for_points`]: a warning, if points may still be on their way to this node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery_warning: Option<String>,
    /// Whether the open migration has buckets or tokens of an InfluxDB 2.x.
    #[serde(default)]
    pub has_v2_resources: bool,
    /// Why the node would refuse [`CloseRequest::is_from_v2`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub securing_refusal: Option<String>,
    /// All databases on the node, plus migrated databases that clients have dropped.
    pub databases: BTreeMap<String, DatabaseStatus>,
}

impl MigrationStatus {
    /// Reads a node's response.
    ///
    /// # Errors
    /// When a required member is absent or has another type. The message says what to do.
    pub fn from_json(response: serde_json::Value) -> Result<Self, String> {
        serde_json::from_value(response).map_err(|error| {
            format!(
                "cannot read the status of the migration ({error}): check the node's URL, or upgrade the node if it is \
                 older than this command"
            )
        })
    }

    #[must_use]
    pub fn is_open(&self) -> bool {
        self.opened_ns.is_some() && self.closed_ns.is_none()
    }

    /// The databases that the open migration copies: the name in InfluxDB, the name on the node, and the status.
    pub fn linked_databases(&self) -> impl Iterator<Item = (&str, &str, &DatabaseStatus)> {
        let databases = self.databases.iter().filter(|_| self.is_open());
        databases.filter_map(|(name, database)| {
            Some((database.source_name.as_deref()?, name.as_str(), database))
        })
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct DatabaseStatus {
    /// The creation time in nanoseconds since 1970; `None` if the database does not exist.
    pub created_ns: Option<i64>,
    /// The name on the source server, if this database is a migration target.
    pub source_name: Option<String>,
    /// The version that corresponds to the source snapshot named in the request.
    pub source_version: Option<Version>,
    pub run: Option<RunRecord>,
    /// The time of the newest source that its schema was synced with, in nanoseconds since 1970.
    #[serde(default)]
    pub schema_as_of_ns: i64,
    /// Whether a step of the migration has selected all policies and all times.
    pub was_fully_selected: bool,
    /// The statements that will create InfluxDB's continuous queries.
    pub queries: Vec<String>,
    /// The continuous queries that exist on the node, by name.
    pub existing_queries: BTreeMap<String, QueryStatus>,
    pub is_dropped_by_client: bool,
    /// Whether a step of the migration was told to remove its copy.
    #[serde(default)]
    pub is_removed: bool,
    pub policies_dropped_by_clients: BTreeSet<String>,
    pub policies: BTreeMap<String, PolicyStatus>,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct PolicyStatus {
    /// 0 means infinite.
    pub duration_ns: i64,
    /// True if a client set the duration during the migration.
    pub has_client_duration: bool,
    /// True if the migration has created it.
    #[serde(default)]
    pub is_migrated: bool,
    /// By the node's clock, points before this time may have expired. In nanoseconds since 1970.
    pub intact_since_ns: i64,
    /// Its id as a bucket.
    #[serde(default)]
    pub bucket_id: Option<ResourceId>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct QueryStatus {
    /// The statement that creates the query.
    pub text: String,
    pub backfill: Option<BackfillStatus>,
}

/// The latest backfill of a continuous query.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackfillStatus {
    pub outcome: BackfillOutcome,
    /// The time up to which it has computed, in nanoseconds since 1970.
    pub done_ns: i64,
    pub error: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BackfillOutcome {
    Running,
    Finished,
    /// All results would have expired at once.
    TooOld,
    Cancelled,
    /// Some results were not written.
    Failed,
}

/// A [`ValueDigest`] whose sum is serialised as hexadecimal, because JSON has no 128-bit numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Digest {
    pub values: u64,
    #[serde(with = "hexadecimal")]
    pub sum: u128,
}

impl Digest {
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            values: self.values + other.values,
            sum: self.sum.wrapping_add(other.sum),
        }
    }
}

impl From<ValueDigest> for Digest {
    fn from(ValueDigest { values, sum }: ValueDigest) -> Self {
        Self { values, sum }
    }
}

/// The digests of a measurement; see [`OriginDigests`].
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct MeasurementDigests {
    pub migrated: Digest,
    pub later_copies: Digest,
    pub client: Digest,
}

impl From<OriginDigests> for MeasurementDigests {
    fn from(digests: OriginDigests) -> Self {
        Self {
            migrated: digests.migrated.into(),
            later_copies: digests.later_copies.into(),
            client: digests.client.into(),
        }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SurplusRequest {
    pub scope: VerifyScope,
    pub measurement: String,
    /// Pairs of a field id and the number of its migrated values that match the source.
    pub matched: Vec<(u64, u64)>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CompleteRequest {
    pub run: Version,
    pub databases: Vec<String>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct CopyUserRequest {
    pub password: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct CloseRequest {
    pub is_finished: bool,
    /// The migration has finished, and its source was an InfluxDB 2.x. The node then requires credentials, as that did.
    #[serde(default)]
    pub is_from_v2: bool,
}

mod hexadecimal {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub fn serialize<S: Serializer>(sum: &u128, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{sum:032x}"))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u128, D::Error> {
        u128::from_str_radix(&String::deserialize(deserializer)?, 16).map_err(D::Error::custom)
    }
}
