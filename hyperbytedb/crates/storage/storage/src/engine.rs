//! The public interface of the storage engine.

mod anti_entropy;
mod correction;
mod corrupt_wal;
mod field_types;
mod file_check;
mod history;
mod identity;
mod listing;
mod local_files;
mod loss_warnings;
mod membership;
mod merging;
mod migration;
mod missing;
mod missing_wal;
mod moved_node;
mod progress;
mod reads;
mod recovery;
mod repair;
mod replicate;
mod reservation;
mod schema_changes;
mod series_memory;
mod settlement;
mod source_changes;
mod status;
mod store_failure;
mod streams;
mod token_uses;
mod usage;
mod version_ceiling;
mod wal_stream;
#[cfg(feature = "test-hooks")]
mod worker_hooks;
mod write;

pub use anti_entropy::AntiEntropyTable;
pub use listing::{DayFingerprint, FileList};
pub use membership::MemberFacts;
pub use missing_wal::MISSING_WAL_FILE;
pub use progress::{StartupProgress, StartupStep};
pub use repair::{DamageReport, DamagedFile, Obstacle, RepairError, VerifiedFiles};
pub use replicate::{ReplicateRequest, ReplicateResult};
pub use reservation::Reservation;
pub use series_memory::SeriesMemory;
pub use settlement::{Completeness, FinishedFetch, Settlement};
pub use status::{ContentStats, EngineStatus};
pub use streams::{StreamReader, Unsent};
pub use wal_stream::{LocalEntries, ReplicationPosition};
pub use write::{WriteOptions, WriteRequest};

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use crossbeam_channel::{Sender, bounded, unbounded};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use crate::ballast::Ballast;
use crate::catalog::applied::AppliedState;
use crate::catalog::{Catalog, CatalogIdentity};
use crate::clock::{HybridClock, MonotonicClock, SystemClock, WallClock};
use crate::compaction::compact_fully;
use crate::compaction::worker::{compaction_loop, run_due_compactions};
use crate::config::EngineConfig;
use crate::ddl::delete::delete_cleanup_loop;
use crate::ddl::resumed_cleanup::EVICTED_TABLES_WAIT;
use crate::disk::{DiskFull, DiskMonitor};
use crate::engine::replicate::OriginLocks;
use crate::error::{RepairSource, Result};
use crate::faults::{FaultInjector, NoFaults};
use crate::files::{DownloadLimits, LocalStore, PurgeMessage, PurgeQueue, RemoteStore};
use crate::flush::flush_all;
use crate::flush::merger::merge_loop;
use crate::flush::schedule::flush_if_due;
use crate::flush::truncate::truncate_before_stop;
use crate::flush::worker::flush_loop;
use crate::flush_plan::full_disk;
use crate::kv::{check_no_restore_interrupted, check_no_swap_interrupted, check_stores_unmixed};
use crate::metrics::BackgroundCounters;
use crate::parquet::access::DataFiles;
use crate::purge::{PurgeBarrier, purge_loop};
use crate::retention::{RemovalScope, expire, worker::retention_loop};
use crate::scrub::scrub_loop;
use crate::secured::Secured;
use crate::series::memory::SeriesBytes;
use crate::state::{
    CompactionState, DeleteQueue, Directories, EnginePositions, EngineState, ExpiryHolds,
    FileInventory, FlushState, ReplicationState, ReservationState, RetentionState, SourceChanges,
    TypeClaims,
};
use crate::summarize::{summarize_now, summary_loop};
use crate::summary::SummaryStore;
use crate::table::Table;
use crate::table::schema::{Schema, SchemaLock};
use crate::table::series_bounds::SeriesBounds;
use crate::wal::Wal;
use crate::worker::{PanickedWorkers, Worker, WorkerGate, WorkerSignal};
use crate::write::group_commit::{CommitRequest, write_loop};

/// The number of writes that may wait for the WAL.
pub(crate) const COMMIT_QUEUE_CAPACITY: usize = 1024;
/// The number of tables that may wait for a merge of their runs.
const MERGE_QUEUE_CAPACITY: usize = 1024;

/// The maximum wait for the index cleanup after deletes, which is slow if they empty very many series.
const DELETE_CLEANUP_TIMEOUT: Duration = Duration::from_secs(60);

/// The storage engine. Dropping it stops its threads; acknowledged writes are in the WAL.
pub struct Engine {
    pub(crate) state: Arc<EngineState>,
    commits: Option<Sender<CommitRequest>>,
    origins: OriginLocks,
    workers: Vec<Worker>,
    panicked: PanickedWorkers,
}

/// The engine's environment. Tests replace most of it.
pub struct Environment {
    pub clock: Arc<dyn WallClock>,
    pub monotonic: Arc<dyn MonotonicClock>,
    pub faults: Arc<dyn FaultInjector>,
    /// The store of files that are no longer on this disk; `None` if the disk keeps all files.
    pub remote: Option<Arc<dyn RemoteStore>>,
    /// Learns how far the engine has come while it opens.
    pub progress: Arc<StartupProgress>,
}

impl Default for Environment {
    fn default() -> Self {
        Self {
            clock: Arc::new(SystemClock),
            monotonic: Arc::new(SystemClock),
            faults: Arc::new(NoFaults),
            remote: None,
            progress: Arc::default(),
        }
    }
}

impl Engine {
    /// Opens the engine: reads the catalog, replays the WAL and starts the threads.
    ///
    /// # Errors
    /// When a directory cannot be used, or the catalog or the WAL is corrupt.
    pub fn open(config: EngineConfig) -> Result<Self> {
        Self::open_with(config, Environment::default())
    }

    /// Like [`Engine::open`], in the given environment.
    ///
    /// # Errors
    /// See [`Engine::open`].
    pub fn open_with(config: EngineConfig, environment: Environment) -> Result<Self> {
        let repair = RepairSource::new(config.replication.is_some(), environment.remote.is_some());
        Self::recover_and_start(config, environment)
            .map_err(|error| error.with_repair_source(repair))
    }

    fn recover_and_start(config: EngineConfig, environment: Environment) -> Result<Self> {
        let (merges, merge_queue) = bounded(MERGE_QUEUE_CAPACITY);
        let (commits, commit_queue) = bounded(COMMIT_QUEUE_CAPACITY);
        let (purge, purge_queue) = unbounded();
        let (deletes, delete_queue) = unbounded();
        let deletes = DeleteQueue::new(deletes);
        let progress = environment.progress.clone();
        let state = Arc::new(build_state(config, environment, merges, purge, deletes)?);
        let sweep = recovery::recover(&state, &progress)?;
        state
            .expiry_holds
            .begin_all(state.schema.read().databases.values());
        progress.set(StartupStep::Opened);

        let panicked = PanickedWorkers::default();
        let mut engine = Self {
            state,
            commits: Some(commits),
            origins: OriginLocks::default(),
            workers: Vec::new(),
            panicked,
        };
        if let Some(sweep) = sweep {
            engine.start_worker("orphan-sweep", move |state| {
                let _job = state.worker_gate.begin_job();
                sweep.run(state);
            })?;
        }
        engine.start_worker("memtable-merge", move |state| {
            merge_loop(state, &merge_queue);
        })?;
        engine.start_worker("wal-writer", move |state| write_loop(state, &commit_queue))?;
        engine.start_worker("flush", flush_loop)?;
        engine.start_worker("deletes", move |state| {
            delete_cleanup_loop(state, &delete_queue);
        })?;
        if engine.state.config.compaction.enabled {
            for _ in 0..engine.state.config.compaction.threads_max {
                engine.start_worker("compaction", compaction_loop)?;
            }
        }
        engine.start_worker("retention", retention_loop)?;
        engine.start_worker("scrub", scrub_loop)?;
        engine.start_worker("summaries", summary_loop)?;
        engine.start_worker("file-purger", move |state| purge_loop(state, &purge_queue))?;
        if engine.state.config.ballast_bytes > 0 {
            engine.start_worker("ballast", |state| {
                state.ballast.create_when_possible(&state.worker_gate);
            })?;
        }

        engine.state.deletes.wait(EVICTED_TABLES_WAIT);
        Ok(engine)
    }

    fn start_worker(
        &mut self,
        name: &'static str,
        run: impl FnOnce(&EngineState) + Send + 'static,
    ) -> Result<()> {
        let state = self.state.clone();
        let worker = Worker::start(name, &self.panicked, move || run(&state))?;
        self.workers.push(worker);
        Ok(())
    }

    /// Calls `read` with the schema.
    pub fn with_schema<T>(&self, read: impl FnOnce(&Schema) -> T) -> T {
        read(&self.state.schema.read())
    }

    /// Flushes everything in memory and truncates the WAL.
    ///
    /// # Errors
    /// When a file or the catalog cannot be written; nothing is lost then.
    pub fn flush(&self) -> Result<()> {
        // Check the clock here, because shutdown flushes and the next startup cannot tell a clock jump from downtime.
        self.state.check_clock();
        flush_all(&self.state)
    }

    /// Like [`Engine::flush`], but a single node also removes the flushed entries of the WAL's newest segment.
    ///
    /// # Errors
    /// See [`Engine::flush`].
    pub fn flush_before_stop(&self) -> Result<()> {
        self.flush()?;
        truncate_before_stop(&self.state)
    }

    /// Compacts the files of all measurements, or those of one database, until each partition consists of one file, or
    /// of as few as the maximum size allows. Small, old partitions share a file.
    /// Then writes the missing summaries of local files. Writes continue meanwhile.
    ///
    /// # Errors
    /// When a file is corrupt, or a file, a summary or the catalog cannot be written. No data is lost.
    pub fn compact(&self, database: Option<&str>) -> Result<()> {
        self.compact_tables(|table| database.is_none_or(|name| name == table.name().database))
    }

    /// Like [`Engine::compact`], for the measurements that `is_selected` selects.
    ///
    /// # Errors
    /// See [`Engine::compact`].
    pub fn compact_tables(&self, is_selected: impl Fn(&Table) -> bool) -> Result<()> {
        // Remove deleted files first, since that frees the disk space that compaction needs.
        expire(&self.state, RemovalScope::Deleted).1?;
        let compacted = compact_fully(&self.state, &is_selected);
        let mut tables = self.state.tables();
        tables.retain(|table| is_selected(table));
        compacted.and(summarize_now(&self.state, &tables))
    }

    /// Flushes if the age or the size of the points in memory calls for it, as the background worker does.
    ///
    /// # Errors
    /// See [`Engine::flush`].
    pub fn flush_if_due(&self) -> Result<()> {
        flush_if_due(&self.state)
    }

    /// Runs the compactions that are due, as the background workers do. Returns false if none is due.
    pub fn run_due_compactions(&self) -> bool {
        run_due_compactions(&self.state)
    }

    /// Removes files whose points are all expired or deleted, and series that have no other points. The engine also
    /// does this in the background.
    ///
    /// # Errors
    /// When a file is corrupt or the catalog cannot be written.
    pub fn expire(&self) -> Result<()> {
        expire(&self.state, RemovalScope::DeletedOrExpired).1
    }

    /// Returns true if the wall clock is so far ahead of the expected time that the engine removes no expired points
    /// from disk.
    #[must_use]
    pub fn is_clock_suspect(&self) -> bool {
        self.state.retention.is_suspended()
    }

    /// Compares the wall clock with the expected time now, and returns false if it is suspect. [`Engine::is_clock_suspect`]
    /// tells only what the last removal of expired points has found.
    #[must_use]
    pub fn is_clock_trusted(&self) -> bool {
        self.state.is_clock_trusted()
    }

    /// Accepts the current time of the wall clock as correct.
    pub fn confirm_clock(&self) {
        self.state.confirm_clock();
        self.state.retention.signal.notify();
    }

    /// Returns true if users have stored points on this node, or in a database that it has yet to fetch from its peers.
    #[must_use]
    pub fn may_have_user_points(&self) -> bool {
        let is_syncing = self.is_syncing();
        self.with_schema(|schema| {
            schema.tables_with_points().next().is_some()
                || (is_syncing && schema.user_databases().next().is_some())
        })
    }

    /// Returns true if this node, its cluster or the node of its backup has ever required credentials.
    #[must_use]
    pub fn is_secured(&self) -> bool {
        self.state.secured.is_set()
    }

    /// Records on this node that it has required credentials. [`SchemaChange::Secure`](crate::SchemaChange::Secure) does
    /// that on all members.
    ///
    /// # Errors
    /// When a directory cannot be written.
    pub fn mark_secured(&self) -> Result<()> {
        self.state.secured.set()
    }

    /// Like [`Engine::mark_secured`], but not before the node has an admin. Until then nobody can log in, so an owner who
    /// turns authentication off again must get an open node back.
    pub fn secure_once_admin_exists(&self) {
        self.state.secured.set_pending(true);
        crate::ddl::apply::secure_if_due(&self.state);
    }

    /// Waits up to `DELETE_CLEANUP_TIMEOUT` until the series index reflects all earlier deletes.
    pub fn await_deletes(&self) {
        self.state.deletes.wait(DELETE_CLEANUP_TIMEOUT);
    }

    /// Like [`Engine::await_deletes`], with a shorter limit. It returns at once unless a delete in this database is still
    /// to be reflected, because the cleanup of another one may have to wait for S3.
    pub fn await_deletes_in(&self, database: &str, timeout: Duration) {
        let has_pending = self.with_schema(|schema| {
            let record = schema.databases.get(database);
            let tombstones =
                record.map_or(&[][..], |record| schema.tombstones(record.stored_name()));
            tombstones
                .iter()
                .any(|tombstone| !tombstone.is_index_cleaned())
        });
        if has_pending {
            self.state.deletes.wait(timeout);
        }
    }

    /// Lets the caller wait until the replaced and deleted files that nobody holds now are gone from the disk. That includes
    /// neither a file that a reader or a backup still holds, nor the removal of a file's object from the S3 mirror.
    pub fn purge_barrier(&self) -> PurgeBarrier {
        PurgeBarrier::new(&self.state)
    }

    /// The positions of the WAL.
    #[must_use]
    pub fn positions(&self) -> EnginePositions {
        *self.state.positions.lock()
    }

    /// The size of unflushed points in bytes.
    #[must_use]
    pub fn unflushed_bytes(&self) -> usize {
        self.state
            .flush
            .unflushed_bytes
            .load(std::sync::atomic::Ordering::Relaxed)
    }

    /// The number of writes that wait for the WAL.
    pub(crate) fn commits_waiting(&self) -> usize {
        self.commits.as_ref().map_or(0, Sender::len)
    }

    /// The error of the last flush, until one succeeds.
    #[must_use]
    pub fn flush_error(&self) -> Option<String> {
        self.state.flush.error.lock().clone()
    }

    /// The disk that has too little free space or too few inodes for writes, if any. Do not call it within
    /// [`Engine::with_schema`].
    #[must_use]
    pub fn disk_full(&self) -> Option<DiskFull> {
        full_disk(&self.state)
    }

    /// Returns the maximum number of series per database, and the maximum number of values per tag in a measurement.
    /// 0 means no limit.
    #[must_use]
    pub fn series_limits(&self) -> (usize, usize) {
        let config = &self.state.config;
        (config.series_max, config.tag_values_max)
    }

    /// Nanoseconds since 1970 by the engine's clock.
    #[must_use]
    pub fn now_ns(&self) -> i64 {
        self.state.clock.now_ns()
    }

    /// The engine's threads that have panicked. If there are any, the engine needs a restart.
    #[must_use]
    pub fn panicked_workers(&self) -> Vec<&'static str> {
        self.panicked.names()
    }
}

/// The state that all threads share, before recovery.
fn build_state(
    mut config: EngineConfig,
    environment: Environment,
    merge_queue: Sender<Option<Arc<Table>>>,
    purge: PurgeQueue,
    deletes: DeleteQueue,
) -> Result<EngineState> {
    check_no_restore_interrupted(&config)?;
    check_no_swap_interrupted(&config)?;
    check_stores_unmixed(&config)?;
    let ballast = Ballast::new(&config);
    ballast.release_on_full_disks();

    let faults = environment.faults;
    let store = LocalStore::open(&config.data_dir, faults.clone())?;
    let data = DataFiles::new(store, config.footer_cache_bytes, config.page_cache_bytes);
    let limits = DownloadLimits::for_engine(&config);
    let data = Arc::new(data.with_remote(environment.remote, limits));
    let summaries = SummaryStore::new(
        data.clone(),
        config.summary_percent_max,
        config.summary_cache_bytes,
    );
    let wal = Wal::open(&config.wal_dir, faults.clone())?;
    let wal = Arc::new(wal.with_buffer_bytes(config.wal_buffer_bytes));
    let catalog = Catalog::open_with_wal(&config.meta_dir, &wal, faults.clone())?;
    let wal_position = catalog
        .flush_position()?
        .flushed
        .max(wal.last().unwrap_or(0));
    catalog.upgrade(wal_position)?;
    let catalog = Arc::new(catalog);
    data.load_corrupt_files(&catalog)?;
    // Keep versions even if a cluster member runs standalone for a while: it receives older points when it rejoins.
    config.layout.keep_versions |= catalog.applied()?.0.cluster_id.is_some();
    let clock = HybridClock::new(
        config.node_id,
        environment.clock,
        environment.monotonic.clone(),
    );
    if let Some(replication) = &config.replication {
        clock.join_cluster(replication.clock_bound_ms);
    }
    Ok(EngineState {
        identity: RwLock::new(CatalogIdentity::default()),
        positions_sender: watch::Sender::new(EnginePositions::default()),
        replication: ReplicationState::new(config.replication),
        applied: AppliedState::default(),
        clock,
        catalog,
        wal,
        faults,
        data_files: data,
        summaries: Arc::new(summaries),
        inventory: FileInventory::new(purge),
        wal_entries_lost: AtomicU64::new(0),
        schema: SchemaLock::default(),
        series_bytes: SeriesBytes::default(),
        positions: Mutex::new(EnginePositions::default()),
        publishing: RwLock::default(),
        flush: FlushState::default(),
        deletes,
        reservation: ReservationState::default(),
        background_counters: BackgroundCounters::default(),
        compaction: CompactionState::default(),
        retention: RetentionState::default(),
        expiry_holds: ExpiryHolds::new(config.retention.hold, environment.monotonic.clone()),
        scrub: WorkerSignal::default(),
        disks: DiskMonitor::new(
            vec![config.wal_dir.clone(), config.data_dir.clone()],
            config.disk_free_bytes_min,
            environment.monotonic.clone(),
        ),
        directories: Directories::read(&config)?,
        ballast,
        secured: Secured::load(&config)?,
        monotonic: environment.monotonic,
        series_bounds: SeriesBounds::default(),
        type_claims: TypeClaims::default(),
        source_changes: SourceChanges::default(),
        merge_queue,
        worker_gate: WorkerGate::default(),
        config,
    })
}

impl Drop for Engine {
    fn drop(&mut self) {
        // The writer thread exits when its queue is closed; the other threads need a signal.
        self.commits = None;
        self.state.flush.stop();
        self.state.compaction.signal.stop();
        self.state.retention.signal.stop();
        self.state.scrub.stop();
        self.state.ballast.signal.stop();
        self.state.summaries.signal.stop();
        self.state.deletes.stop();
        let _ended = self.state.merge_queue.send(None);
        let _ended = self.state.inventory.purge.send(PurgeMessage::Stop);
        for worker in self.workers.drain(..) {
            worker.join();
        }
    }
}
