//! The errors of the storage engine. Every message names the affected object.

mod correction;
mod loss;
mod repair;

use std::path::{Path, PathBuf};

use arrow_schema::ArrowError;

use crate::disk::DiskFull;

pub use self::correction::CorrectionError;
pub use self::loss::Loss;
pub(crate) use self::repair::repair_command;
pub use self::repair::{
    RepairSource, advise_config_file, config_flag, damaged_file_advice, merge_command,
    recover_command, set_aside_command,
};

/// An error of the storage engine.
#[derive(Debug, Clone, thiserror::Error)]
pub enum StorageError {
    #[error("database not found: \"{0}\"")]
    DatabaseNotFound(String),
    #[error("retention policy not found: {0}")]
    PolicyNotFound(String),
    #[error("retention policy already exists")]
    PolicyConflict,
    /// An identical policy exists, but the statement asked for it to be the default and it is not.
    #[error("retention policy conflicts with an existing policy")]
    PolicyNotDefault,
    #[error("continuous query already exists")]
    ContinuousQueryExists,
    #[error("continuous query not found: {0}")]
    ContinuousQueryNotFound(String),
    #[error(
        "continuous query {0} is being backfilled already: SHOW BACKFILLS shows its progress, KILL BACKFILL cancels it"
    )]
    BackfillRunning(String),
    #[error("no backfill of continuous query {0} is running")]
    BackfillNotFound(String),
    #[error("subscription already exists")]
    SubscriptionExists,
    #[error("subscription not found")]
    SubscriptionNotFound,
    #[error("user already exists")]
    UserExists,
    #[error("user not found")]
    UserNotFound,
    #[error(
        "user {0:?} is the last administrator, without whom anyone could create one: grant all privileges to another \
         user first"
    )]
    LastAdmin(String),
    #[error("{}", .0.refusal())]
    TableIncomplete(Loss),
    #[error(
        "this node lacks writes that node {node} has accepted, until it has fetched them from a node that has them; \
         use another node"
    )]
    WritesMissing { node: u64 },
    #[error("{0}")]
    InvalidPolicy(String),
    #[error("database {0:?} already exists: drop or rename it first")]
    DatabaseExists(String),
    #[error(
        "measurement {0:?} was renamed concurrently: SHOW MEASUREMENTS lists the current names"
    )]
    ConcurrentRename(String),
    #[error(
        "measurement {0:?} was dropped, altered, corrected or given a shorter retention during the read: run it again"
    )]
    ChangedDuringRead(String),
    #[error("database {0:?} was renamed or dropped during the request: try again")]
    DatabaseReplaced(String),
    #[error(
        "database {database:?} already has {limit} old names whose writes are forwarded: remove some with DROP DATABASE"
    )]
    TooManyOldNames { database: String, limit: usize },
    #[error("a continuous query that uses this name was changed concurrently: try again")]
    QueryChanged,
    #[error(
        "database {database:?} has reached the limit of {limit} measurement renames: copy the points instead, with \
         `SELECT * INTO policy.new FROM policy.old GROUP BY *` for each retention policy. That keeps only one \
         type of each field. If a field has several, export the measurement, change its name in the file, and import that"
    )]
    TooManyRenames { database: String, limit: usize },
    /// The memory for unflushed points is full and the flush has not caught up. Clients match this text and retry.
    #[error(
        "engine: cache-max-memory-size exceeded: ({bytes}/{limit}); the flush to files is behind, try again"
    )]
    WriteBufferFull { bytes: usize, limit: usize },
    #[error("{0}")]
    DiskFull(#[from] DiskFull),
    #[error("{operation} {path}: {message}")]
    Io {
        /// The operation that failed.
        operation: &'static str,
        path: PathBuf,
        message: String,
    },
    /// A write to the WAL or the catalog has failed. It may still have reached the disk, so that store takes no other
    /// until the engine is opened again.
    #[error("cannot write to {path}: {message}")]
    StoreFailed { path: PathBuf, message: String },
    #[error("file {path} is corrupt: {message}; {}", damaged_file_advice())]
    CorruptFile { path: PathBuf, message: String },
    #[error(
        "{files} data file(s) are only in the bucket: set storage.backend = \"s3\" and the previous storage.s3 \
         settings"
    )]
    EvictedFiles { files: usize },
    #[error("WAL entry {sequence} is corrupt: {message}")]
    CorruptWalEntry { sequence: u64, message: String },
    #[error(
        "the WAL in {path} cannot be read: {message}. Nothing was removed. {}",
        .repair.for_corrupt_wal()
    )]
    UnreadableWal {
        path: PathBuf,
        message: String,
        repair: RepairSource,
    },
    #[error(
        "the WAL in {path} is not the one that the catalog names: the node has run with another WAL, for example \
         while this disk was not mounted. The node does not start, because it would lose the points in this WAL. \
         Nothing was changed. Check that storage.wal_dir and storage.meta_dir are right, and that their disks are \
         mounted. If so, run {}, which adds this WAL's points to the node; deleted points may return",
        recover_command("--from files")
    )]
    ForeignWal { path: PathBuf },
    #[error(
        "a rebuild was interrupted while it replaced the files in {path}. Nothing is lost: run {} again",
        recover_command("--from files")
    )]
    InterruptedRebuild { path: PathBuf },
    #[error("the record of {description} is corrupt: {message}")]
    CorruptRecord {
        description: String,
        message: String,
    },
    #[error(
        "a record of the catalog cannot be encoded, so nothing was changed: {0}; report this as a bug"
    )]
    UnencodableRecord(String),
    #[error(
        "cannot build a column in memory: {0}. If a field has over 2 GiB of text, read or write fewer \
         points at once"
    )]
    UnbuildableColumn(String),
    #[error(
        "the catalog has format {format}, but this version only supports formats up to {supported}: it was written \
         by a newer version of HyperbyteDB, use that version instead"
    )]
    NewerFormat { format: u64, supported: u64 },
    #[error(
        "the catalog has format {format}: start the server once with this version of HyperbyteDB to upgrade it"
    )]
    OlderFormat { format: u64 },
    #[error(
        "there are databases in {path}; a backup can only be restored to empty directories (storage.data_dir, \
         storage.wal_dir, storage.meta_dir)"
    )]
    DirectoryNotEmpty { path: PathBuf },
    #[error(
        "a restore was interrupted, so the node has only a part of its data. Repeat that `hyperbytedb restore` command \
         with --force. Only if you have no backup any more, remove {path}, which has the node's users and tokens, and see \
         docs/repair/catalog.md; the node's files may then be in the folders .restoring and .replaced-N of its directories"
    )]
    InterruptedRestore { path: PathBuf },
    #[error(
        "{path} is empty, but the catalog lists files in it: is its disk mounted? If the files are lost for good, {}",
        .repair.for_lost_files()
    )]
    EmptyDataDirectory { path: PathBuf, repair: RepairSource },
    #[error(
        "there is no catalog in {meta_dir}, but {data_path} shows that the node has points, which a start without it \
         would give up: is the disk of storage.meta_dir mounted, and is the path correct? If the catalog is lost, {}",
        .repair.for_lost_catalog()
    )]
    LostCatalog {
        meta_dir: PathBuf,
        data_path: PathBuf,
        repair: RepairSource,
    },
    /// The catalog is new, but there is another one within `storage.data_dir`. The paths are the settings that fit it.
    #[error(
        "storage.meta_dir has no catalog, but there is one in {meta_dir}, so this start would give an empty node \
         without users. storage.data_dir names only the directory of the data files. To start the node that is there, \
         set `data_dir = {data_dir:?}`, `wal_dir = {wal_dir:?}` and `meta_dir = {meta_dir:?}` in the section [storage]. \
         To start an empty node instead, set storage.data_dir to an empty directory"
    )]
    MovedNode {
        data_dir: PathBuf,
        wal_dir: PathBuf,
        meta_dir: PathBuf,
    },
    /// The catalog lacks records that were written to it.
    #[error(
        "the catalog in {path} is corrupt: {message}. Nothing was removed. {}",
        .repair.for_corrupt_catalog()
    )]
    CorruptCatalog {
        path: PathBuf,
        message: String,
        repair: RepairSource,
    },
    /// The list of files of the WAL or the catalog is older than it once was.
    #[error(
        "{path} has files from different times, as after an archive was unpacked over it, and a start would lose \
         points. Nothing was changed. Move storage.data_dir, storage.wal_dir and storage.meta_dir aside, and unpack the \
         archive into new ones. To keep the later points too, run {} instead; deleted points may return",
        recover_command("--from files")
    )]
    MixedStore { path: PathBuf },
    #[error(
        "the catalog in {path} is intact, none of its files is missing and no orphan is kept, so \
         there is nothing to rebuild"
    )]
    IntactCatalog { path: PathBuf },
    #[error(
        "the catalog is intact, and a rebuild would not bring back the points of its {files} corrupt file(s). Nothing \
         was changed. Start the node, and run {}",
        repair_command("")
    )]
    CorruptFilesNeedRepair { files: usize },
    #[error(
        "the catalog is intact, and a cluster node fetches the points of its {files} missing file(s) from its peers: \
         start the node"
    )]
    PeersRecover { files: usize },
    #[error(
        "the catalog is intact, and a node with peers or evicted files cannot take in its {files} orphan(s): start \
         the node, and run {}",
        set_aside_command(data_dir)
    )]
    OrphansNeedMerge { files: usize, data_dir: PathBuf },
    #[error(
        "none of the catalog's {files} file(s) is in {path}. If they are elsewhere, correct storage.data_dir or copy \
         them here. If they are lost for good, {}",
        .repair.for_lost_files()
    )]
    AllFilesMissing {
        path: PathBuf,
        files: usize,
        repair: RepairSource,
    },
    #[error("a node is running in {path}: stop it first")]
    NodeRunning { path: PathBuf },
    #[error("the storage engine has stopped: {0}")]
    Stopped(String),
    #[error("invalid regular expression {pattern}: {message}")]
    Regex { pattern: String, message: String },
    #[error("WAL entry {position} from node {node} is corrupt: {message}")]
    CorruptReplicatedEntry {
        node: u64,
        position: u64,
        message: String,
    },
    /// Another node accepted the write after a schema change that this node has not applied yet.
    #[error(
        "the schema on this node is at index {applied}, but the write needs index {needed}; try again"
    )]
    SchemaBehind { needed: u64, applied: u64 },
    #[error("a point of {bytes} bytes is too large for a cluster: the limit is {limit}")]
    PointTooLarge { bytes: usize, limit: usize },
    #[error("{0}")]
    Migration(#[from] MigrationError),
    #[error("{0}")]
    Organization(#[from] OrganizationError),
    #[error("{0}")]
    Task(TaskRefusal),
    #[error("{0}")]
    Correction(#[from] CorrectionError),
}

/// A change that conflicts with the buckets, tokens or mappings. The messages follow InfluxDB 2.x.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OrganizationError {
    #[error("onboarding has already been completed")]
    AlreadySetUp,
    #[error("bucket with name {0} already exists")]
    BucketExists(String),
    #[error("bucket not found")]
    BucketNotFound,
    #[error("another bucket has the id {0}")]
    IdTaken(String),
    #[error(
        "{0:?} is the old name of a renamed database, which still receives writes to it: free the name with DROP DATABASE"
    )]
    NameForwarded(String),
    #[error("token already exists")]
    TokenExists,
    #[error("authorization not found")]
    TokenNotFound,
    #[error("another DBRP mapping with same orgID, db, and rp exists")]
    MappingExists,
    #[error("unable to find DBRP")]
    MappingNotFound,
    #[error("remote connection not found")]
    RemoteNotFound,
    #[error("the replication {0:?} uses this remote: delete that first")]
    RemoteInUse(String),
    #[error("replication not found")]
    StreamNotFound,
    #[error("a {0} with the name {1:?} already exists")]
    NameTaken(&'static str, String),
    #[error("the limit of {1} {0} is reached: delete some")]
    TooMany(&'static str, usize),
    #[error("the name of a secret must have 1 to {0} bytes, and no control characters")]
    InvalidSecretName(usize),
    #[error("the secret {0:?} has more than {1} bytes")]
    SecretTooLong(String, usize),
}

/// Why a task cannot be changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TaskRefusal {
    #[error("task not found")]
    NotFound,
    #[error("a task with this id already exists")]
    Exists,
    #[error("another request has changed the task meanwhile: read it again")]
    ChangedMeanwhile,
    #[error("the limit of {0} tasks is reached: delete some")]
    TooMany(usize),
    #[error("{0} runs of the task are already waiting: try again when they have ended")]
    TooManyRuns(usize),
}

/// A request that conflicts with the state of the migration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MigrationError {
    #[error(
        "no migration is open: `hyperbytedb shadow subscribe` or `hyperbytedb migrate run` opens one"
    )]
    NotOpen,
    #[error("database {0:?} is not part of the open migration: `hyperbytedb migrate run` adds it")]
    NotLinked(String),
    #[error("a client has dropped {0} here, so the migration no longer copies into it")]
    DroppedByClient(String),
    #[error(
        "another `hyperbytedb migrate run` has started copying database {0:?}: wait for it to finish"
    )]
    SupersededRun(String),
    #[error("a client changed the schema concurrently: try again")]
    SchemaChanged,
    #[error("database {0:?} is being migrated: rename after `hyperbytedb migrate finish`")]
    RenameDuringMigration(String),
    #[error("this node has reached the limit of {0} migrations: use `hyperbytedb import`")]
    TooManyMigrations(u32),
}

pub type Result<T> = std::result::Result<T, StorageError>;

impl From<ArrowError> for StorageError {
    fn from(error: ArrowError) -> Self {
        StorageError::UnbuildableColumn(error.to_string())
    }
}

impl StorageError {
    /// The error code for an invalid request; `None` if the error is due to the state of the node.
    #[must_use]
    pub fn code(&self) -> Option<&'static str> {
        match self {
            StorageError::DatabaseNotFound(_) => Some("database_not_found"),
            StorageError::PolicyNotFound(_) => Some("policy_not_found"),
            StorageError::PolicyConflict => Some("policy_conflict"),
            StorageError::PolicyNotDefault => Some("policy_not_default"),
            StorageError::ContinuousQueryExists => Some("continuous_query_exists"),
            StorageError::ContinuousQueryNotFound(_) => Some("continuous_query_not_found"),
            StorageError::BackfillRunning(_) => Some("backfill_runs"),
            StorageError::BackfillNotFound(_) => Some("backfill_not_found"),
            StorageError::SubscriptionExists => Some("subscription_exists"),
            StorageError::SubscriptionNotFound => Some("subscription_not_found"),
            StorageError::LastAdmin(_) => Some("last_admin"),
            StorageError::UserExists => Some("user_exists"),
            StorageError::UserNotFound => Some("user_not_found"),
            StorageError::InvalidPolicy(_) => Some("invalid_policy"),
            StorageError::DatabaseExists(_) => Some("database_exists"),
            StorageError::ConcurrentRename(_) => Some("renamed_meanwhile"),
            StorageError::ChangedDuringRead(_) => Some("changed_meanwhile"),
            StorageError::DatabaseReplaced(_) => Some("database_replaced"),
            StorageError::TooManyOldNames { .. } => Some("too_many_old_names"),
            StorageError::QueryChanged => Some("query_changed"),
            StorageError::TooManyRenames { .. } => Some("too_many_renames"),
            StorageError::Regex { .. } => Some("invalid_regex"),
            StorageError::Migration(_) => Some("migration"),
            StorageError::Organization(_) => Some("organization"),
            StorageError::Task(_) => Some("task"),
            StorageError::Correction(_) => Some("correction"),
            StorageError::WriteBufferFull { .. }
            | StorageError::DiskFull(_)
            | StorageError::Io { .. }
            | StorageError::StoreFailed { .. }
            | StorageError::CorruptFile { .. }
            | StorageError::CorruptWalEntry { .. }
            | StorageError::UnreadableWal { .. }
            | StorageError::CorruptRecord { .. }
            | StorageError::UnencodableRecord(_)
            | StorageError::UnbuildableColumn(_)
            | StorageError::NewerFormat { .. }
            | StorageError::OlderFormat { .. }
            | StorageError::DirectoryNotEmpty { .. }
            | StorageError::InterruptedRestore { .. }
            | StorageError::EmptyDataDirectory { .. }
            | StorageError::EvictedFiles { .. }
            | StorageError::LostCatalog { .. }
            | StorageError::MovedNode { .. }
            | StorageError::CorruptCatalog { .. }
            | StorageError::MixedStore { .. }
            | StorageError::IntactCatalog { .. }
            | StorageError::CorruptFilesNeedRepair { .. }
            | StorageError::PeersRecover { .. }
            | StorageError::ForeignWal { .. }
            | StorageError::InterruptedRebuild { .. }
            | StorageError::OrphansNeedMerge { .. }
            | StorageError::AllFilesMissing { .. }
            | StorageError::NodeRunning { .. }
            | StorageError::Stopped(_)
            | StorageError::CorruptReplicatedEntry { .. }
            | StorageError::SchemaBehind { .. }
            | StorageError::TableIncomplete(_)
            | StorageError::WritesMissing { .. }
            | StorageError::PointTooLarge { .. } => None,
        }
    }

    /// Returns true if the operating system has refused an operation, which may succeed later.
    #[must_use]
    pub fn may_pass(&self) -> bool {
        matches!(
            self,
            StorageError::Io { .. } | StorageError::StoreFailed { .. } | StorageError::Stopped(_)
        )
    }

    /// The file or directory that the error concerns.
    #[must_use]
    pub fn path(&self) -> Option<&Path> {
        match self {
            StorageError::Io { path, .. } | StorageError::CorruptFile { path, .. } => Some(path),
            _ => None,
        }
    }

    /// An I/O error. `operation` is the operation that failed.
    pub fn io(
        operation: &'static str,
        path: impl Into<PathBuf>,
        error: impl std::fmt::Display,
    ) -> Self {
        StorageError::Io {
            operation,
            path: path.into(),
            message: error.to_string(),
        }
    }
}
