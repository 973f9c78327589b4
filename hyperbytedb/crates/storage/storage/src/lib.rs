//! The storage engine: a WAL that makes writes durable, memtables that make them visible, Parquet files that store
//! them, and a catalog that records what exists.
//!
//! Reading order: `engine` (the public interface), `write` and `wal` (the write path), `memtable` and `flush` (from
//! memory to files), `parquet` and `files` (the files), `read` (the read path), `rows::merge` (the rule that decides
//! between several values of one point), `summary` (long ranges), `engine::recovery` (startup), `ddl` (schema changes
//! and deletes).
//!
//! The engine knows nothing of HTTP, gRPC or InfluxQL.
//!
//! Its clocks, its access to a bucket and the hooks for fault injection come from an [`Environment`], which tests
//! replace.

// Tests may use `Path::exists`.
#![cfg_attr(test, allow(clippy::disallowed_methods))]

mod anti_entropy;
pub mod backup;
mod ballast;
mod catalog;
mod clock;
mod compaction;
mod config;
pub mod correction;
mod damage;
mod ddl;
mod digest;
mod disk;
mod engine;
mod error;
pub mod faults;
mod file_records;
mod files;
mod flush;
mod flush_plan;
mod formats;
mod ids;
pub mod inspect;
mod kv;
mod lock;
pub mod long_work;
mod memtable;
pub mod merging;
pub mod metrics;
pub mod migration;
mod orphans;
mod parquet;
mod permanent_files;
mod purge;
mod quarantine;
mod read;
mod retention;
mod rows;
mod scrub;
mod secured;
mod series;
pub mod simd;
mod state;
mod summarize;
mod summary;
mod table;
mod wal;
mod worker;
mod write;

pub use anti_entropy::{DigestCell, DigestQuery};
pub use ballast::BALLAST_FILE;
pub use catalog::CatalogIdentity;
pub use catalog::applied::{AppliedResult, ChangeRejection, LastApplied};
pub use catalog::bucket::{Bucket, BucketLabel, NewBucket};
pub use catalog::change::{
    BackfillStep, FieldChange, MeasurementRename, NameChange, QueryEdit, SchemaChange,
};
pub use catalog::database::{
    DEFAULT_POLICY, Database, Policy, PolicyChange, shard_duration_for, shard_group,
};
pub use catalog::file::{FileEntry, tag_column};
pub use catalog::job_ledger::{
    Backfilled, JobId, JobLedger, Outdated, OutdatedReason, PassProgress, RollUpChange,
};
pub use catalog::missing::LostPoints;
pub use catalog::names::{MeasurementNames, Rename};
pub use catalog::offline::set_password_offline;
pub use catalog::organization::{
    Mapping, Organization, OrganizationChange, OrganizationProfile, Token,
};
pub use catalog::part::RemovalCause;
pub use catalog::part::{CorrectionChange, SortedSpans, TombstonePart, ValueRemoval};
pub use catalog::past_deletes::{DeleteKind, PastDelete};
pub use catalog::permission::{Action, Permission, PermissionScope, ResourceId, ResourceType};
pub use catalog::pin::DatabasePin;
pub use catalog::record::{
    Backfill, BackfillProgress, BackfillRange, BackfillState, ColumnDef, ContinuousQuery,
    DeclaredType, LastRun, MeasurementScope, PolicyName, Privilege, SeriesPredicate, Subscription,
    TableName, Tombstone, User, V1Login,
};
pub use catalog::refused_spans::{RefusedSpan, RefusedSpans};
pub use catalog::run_gaps::RunGaps;
pub use catalog::secret::{SecretChange, Secrets};
pub use catalog::snapshot::SchemaSnapshot;
pub use catalog::stored_json::parse_stored_json;
pub use catalog::stream::{
    Refusals, Remote, RemoteBucket, Secret, SeenRetention, Stream, StreamChange, StreamDefinition,
    StreamPass, StreamPosition, StreamProgress, StreamRepeat, Streams,
};
pub use catalog::task::{
    AlertReport, FinishedRun, MAX_FINISHED_RUNS, MAX_REQUESTED_RUNS, MAX_TASKS, RequestCounts,
    RequestedRun, RunReport, Task, TaskChange, TaskDefinition, TaskOwner, TaskSchedule,
};
pub use catalog::token_uses::TokenUses;
pub use catalog::written_times::WrittenTimes;
pub use clock::{HybridClock, MonotonicClock, SystemClock, Version, WallClock};
pub use config::{
    CompactionConfig, EngineConfig, FileLayout, ReplicationConfig, RetentionConfig, SyncPolicy,
};
pub use ddl::apply::{RaftEntry, RaftEntryContent};
pub use digest::Digest;
pub use disk::DiskFull;
pub use engine::{
    AntiEntropyTable, Completeness, ContentStats, DamageReport, DamagedFile, DayFingerprint,
    Engine, EngineStatus, Environment, FileList, FinishedFetch, LocalEntries, MISSING_WAL_FILE,
    MemberFacts, Obstacle, RepairError, ReplicateRequest, ReplicateResult, ReplicationPosition,
    Reservation, SeriesMemory, Settlement, StartupProgress, StartupStep, StreamReader, Unsent,
    VerifiedFiles, WriteOptions, WriteRequest,
};
pub use error::{
    CorrectionError, Loss, MigrationError, OrganizationError, RepairSource, Result, StorageError,
    TaskRefusal, advise_config_file, config_flag, damaged_file_advice, merge_command,
    recover_command, set_aside_command,
};
pub use files::{
    FileHandle, PendingBytes, RemoteStore, encode_name, is_data_file_name, is_day_name,
};
pub use formats::FormatVersions;
pub use ids::{CatalogId, WalId};
pub use kv::check_no_restore_interrupted;
pub use lock::{DirectoryLock, LOCK_FILE};
pub use memtable::run::SortedRun;
pub use metrics::BackgroundStats;
pub use orphans::name::is_finished_data_file;
pub use parquet::PAGE_ROWS;
pub use parquet::row_group::tag_array;
pub use permanent_files::is_permanent_file;
pub use points::TimeSpan;
pub use points::calendar::HOUR_NS;
pub use purge::PurgeBarrier;
pub use read::cast_report::{CastReport, LossyValue};
pub use read::duplicates::DuplicateCheck;
pub use read::file_part::{ColumnPresence, FilePart};
pub use read::file_slices::split_into_slices;
pub use read::merge_part::{MergePart, ReadPlan};
pub use read::page_bounds::PageBounds;
pub use read::part_stream::FileSection;
pub use read::points::PointOrder;
pub use read::run_part::RunPart;
pub use read::snapshot::TableSnapshot;
pub use read::summary_part::{BlockValues, SummaryBlocks, SummaryPart};
pub use read::summary_plan::{SummaryCall, SummaryPlan, SummaryQuery};
pub use read::view::ReadView;
pub use rows::convert::{coalesce, convert};
pub use rows::values::{ColumnValues, are_sparse};
pub use rows::{Column, ColumnId, Rows, Versions, arrow_type};
pub use series::budget::IndexBudget;
pub use series::filter::{SeriesFilter, ValuePattern};
pub use series::select::SeriesSource;
pub use series::tag_index::SeriesSet;
pub use series::witness::TagListing;
pub use series::{SeriesId, SeriesIndex, encode_key, tag_pairs};
pub use state::{Arrival, DataIdentity, EnginePositions, MAX_KEPT_FOR_RUNS_NS};
pub use summary::Statistic;
pub use table::Table;
pub use table::column_list::ColumnList;
pub use table::columns::FieldSelection;
pub use table::schema::Schema;
pub use wal::{WalGap, WalPosition, WalWatermark, Watermark, WriteOrigin};
#[cfg(feature = "test-hooks")]
pub use worker::PausedWorkers;
pub use write::group_commit::WriteReport;
pub use write::rejected_rows::RejectedRows;
pub use write::target::{FloatFields, MigratedWrite, OldNamePolicy, ReservedWrite};
pub use write::validate::{DropCause, RejectedPoints, RejectionKind, TypeConflict};
