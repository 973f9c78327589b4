//! The public interface of the storage engine.

mod anti_entropy;
mod damaged_log;
mod feed;
mod listing;
mod local_files;
mod migration;
mod recovery;
mod replicate;
mod schema_changes;
mod status;
mod usage;
mod write;

pub use anti_entropy::ComparedTable;
pub use feed::{FeedPosition, OwnEntries};
pub use listing::{Day, FileList};
pub use replicate::{ReplicateRequest, Replicated};
pub use status::{Contents, EngineStatus};
pub use write::{WriteOptions, WriteRequest};

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use crossbeam_channel::{Sender, bounded, unbounded};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use crate::catalog::applied::AppliedState;
use crate::catalog::database::Policy;
use crate::catalog::record::TableName;
use crate::catalog::{Catalog, Identity};
use crate::clock::{HybridClock, MonotonicClock, SystemClock, WallClock};
use crate::compaction::settle_all;
use crate::compaction::worker::{compaction_loop, merge_some};
use crate::config::EngineConfig;
use crate::ddl::delete::settle_loop;
use crate::disk::{DiskFull, Disks};
use crate::engine::replicate::Origins;
use crate::error::Result;
use crate::faults::{FaultInjector, NoFaults};
use crate::files::{LocalStore, Purge, PurgeQueue, Remote};
use crate::flush::flush_all;
use crate::flush::merger::merge_loop;
use crate::flush::worker::flush_loop;
use crate::metrics::Work;
use crate::parquet::access::DataFiles;
use crate::purge::purge_loop;
use crate::read::view::ReadView;
use crate::retention::{Gone, expire, worker::retention_loop};
use crate::scrub::scrub_loop;
use crate::state::{
    Compaction, Deletes, EngineState, Flush, Inventory, Positions, Replication, Retention,
};
use crate::table::Table;
use crate::table::schema::Schema;
use crate::table::series_bounds::SeriesBounds;
use crate::wal::Wal;
use crate::worker::{PanickedWorkers, Signal, Worker};
use crate::write::group_commit::{Commit, write_loop};

/// The number of writes that may wait for the WAL.
pub(crate) const COMMIT_QUEUE: usize = 1024;
/// The number of tables that may wait for a merge of their runs.
const MERGE_QUEUE: usize = 1024;

/// The maximum wait for deletes that leave very many series without points.
const DELETES_WAIT: Duration = Duration::from_secs(60);

/// The storage engine. Dropping it stops its threads; acknowledged writes are in the WAL.
pub struct Engine {
    pub(crate) state: Arc<EngineState>,
    commits: Option<Sender<Commit>>,
    origins: Origins,
    workers: Vec<Worker>,
    panicked: PanickedWorkers,
}

/// The engine's environment. Tests replace most of it.
pub struct Environment {
    pub clock: Arc<dyn WallClock>,
    pub monotonic: Arc<dyn MonotonicClock>,
    pub faults: Arc<dyn FaultInjector>,
    /// The store of files that are no longer on this disk; `None` if the disk keeps all files.
    pub remote: Option<Arc<dyn Remote>>,
}

impl Default for Environment {
    fn default() -> Self {
        Self {
            clock: Arc::new(SystemClock),
            monotonic: Arc::new(SystemClock),
            faults: Arc::new(NoFaults),
            remote: None,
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

    /// As [`Engine::open`], in the given environment.
    ///
    /// # Errors
    /// As [`Engine::open`].
    pub fn open_with(config: EngineConfig, environment: Environment) -> Result<Self> {
        let (merges, merge_queue) = bounded(MERGE_QUEUE);
        let (commits, commit_queue) = bounded(COMMIT_QUEUE);
        let (purge, purge_queue) = unbounded();
        let (deletes, delete_queue) = unbounded();
        let deletes = Deletes::new(deletes);
        let state = Arc::new(state_of(config, environment, (merges, purge, deletes))?);
        recovery::recover(&state)?;
        let panicked = PanickedWorkers::default();
        let mut engine = Self {
            state,
            commits: Some(commits),
            origins: Origins::default(),
            workers: Vec::new(),
            panicked,
        };
        engine.start("memtable-merge", move |state| {
            merge_loop(state, &merge_queue)
        })?;
        engine.start("wal-writer", move |state| write_loop(state, &commit_queue))?;
        engine.start("flush", flush_loop)?;
        engine.start("deletes", move |state| settle_loop(state, &delete_queue))?;
        if engine.state.config.compaction.enabled {
            for _ in 0..engine.state.config.compaction.threads_max {
                engine.start("compaction", compaction_loop)?;
            }
        }
        engine.start("retention", retention_loop)?;
        engine.start("scrub", scrub_loop)?;
        engine.start("file-purger", move |state| purge_loop(state, &purge_queue))?;
        Ok(engine)
    }

    fn start(
        &mut self,
        name: &'static str,
        run: impl FnOnce(&EngineState) + Send + 'static,
    ) -> Result<()> {
        let state = self.state.clone();
        let worker = Worker::start(name, &self.panicked, move || run(&state))?;
        self.workers.push(worker);
        Ok(())
    }

    /// A consistent view of a measurement in a range of time (both ends included), or `None` if the measurement does
    /// not exist. Times beyond the retention policy are cut off.
    ///
    /// # Errors
    /// When the policy does not exist.
    pub fn read_view(&self, name: &TableName, time: (i64, i64)) -> Result<Option<ReadView>> {
        let now_ns = self.state.clock.now_ns();
        self.view_from(name, time, |policy| policy.cutoff(now_ns))
    }

    /// The earliest time at which a continuous query planned now finds points of a policy, in nanoseconds since 1970.
    /// Continuous queries see all points that are still on disk, since an interval may begin with points that have just
    /// expired for other readers.
    #[must_use]
    pub fn kept_since(&self, policy: &Policy) -> i64 {
        let now_ns = self.state.clock.now_ns();
        policy.kept_since(now_ns, self.state.config.layout.partition_ns)
    }

    /// As [`Engine::read_view`], but includes expired points that are still on disk.
    ///
    /// # Errors
    /// As [`Engine::read_view`].
    pub fn read_view_of_kept(
        &self,
        name: &TableName,
        time: (i64, i64),
    ) -> Result<Option<ReadView>> {
        let now_ns = self.state.clock.now_ns();
        self.view_from(name, time, |policy| {
            self.state.retained_since(policy, now_ns)
        })
    }

    fn view_from(
        &self,
        name: &TableName,
        time: (i64, i64),
        since: impl FnOnce(&Policy) -> i64,
    ) -> Result<Option<ReadView>> {
        let (table, policy) = {
            let schema = self.state.schema.read();
            let policy = schema
                .database(&name.database)?
                .policy(Some(&name.policy))?
                .clone();
            (schema.table(name).cloned(), policy)
        };
        let Some(table) = table else {
            return Ok(None);
        };
        let from = time.0.max(since(&policy));
        let data = self.state.data.clone();
        Ok(Some(ReadView::new(table, (from, time.1), data)))
    }

    /// Calls `look` with the schema.
    pub fn with_schema<T>(&self, look: impl FnOnce(&Schema) -> T) -> T {
        look(&self.state.schema.read())
    }

    /// Flushes everything in memory and truncates the WAL.
    ///
    /// # Errors
    /// When a file or the catalog cannot be written; nothing is lost then.
    pub fn flush(&self) -> Result<()> {
        // A shutdown flushes, and the next start could not tell a jump since the last check from downtime.
        self.state.check_clock();
        flush_all(&self.state)
    }

    /// Compacts the files of all measurements, or those of one database, until each partition consists of one file, or
    /// of as few as the maximum size allows. Writes continue meanwhile.
    ///
    /// # Errors
    /// When a file is corrupt, or one or the catalog cannot be written; nothing is lost
    /// then.
    pub fn compact(&self, database: Option<&str>) -> Result<()> {
        self.compact_some(|table| database.is_none_or(|name| name == table.name().database))
    }

    /// As [`Engine::compact`], for the measurements that `wanted` selects.
    ///
    /// # Errors
    /// As [`Engine::compact`].
    pub fn compact_some(&self, wanted: impl Fn(&Table) -> bool) -> Result<()> {
        // Removals free space, so they come before compactions, which need some.
        expire(&self.state, Gone::Deleted).1?;
        settle_all(&self.state, wanted)
    }

    /// Runs the compactions that are due, as the engine does by itself while compaction is enabled. Returns false if
    /// none is due.
    pub fn merge_due(&self) -> bool {
        merge_some(&self.state)
    }

    /// Removes files whose points are all expired or deleted, as the engine does by itself, and forgets series that
    /// have no other points.
    ///
    /// # Errors
    /// When a file is corrupt or the catalog cannot be written.
    pub fn expire(&self) -> Result<()> {
        expire(&self.state, Gone::DeletedOrExpired).1
    }

    /// Returns true if the wall clock is so far ahead of the expected time that the engine removes no expired points
    /// from disk.
    #[must_use]
    pub fn doubts_clock(&self) -> bool {
        self.state.retention.is_suspended()
    }

    /// Accepts the current time of the wall clock as right.
    pub fn confirm_clock(&self) {
        self.state.confirm_clock();
        self.state.retention.signal.call();
    }

    /// Waits until the series index reflects all deletes that were made before the call, at most for `DELETES_WAIT`.
    pub fn await_deletes(&self) {
        self.state.deletes.wait(DELETES_WAIT);
    }

    /// The positions of the WAL.
    #[must_use]
    pub fn positions(&self) -> Positions {
        *self.state.positions.lock()
    }

    /// Bytes of points that are in no file yet.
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

    /// The disk that has too little free space for writes, if any.
    #[must_use]
    pub fn disk_full(&self) -> Option<DiskFull> {
        self.state.disks.full()
    }

    /// The maximum number of series in a database, and of values of a tag in a measurement;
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
fn state_of(
    mut config: EngineConfig,
    environment: Environment,
    (merges, purge, deletes): (Sender<Option<Arc<Table>>>, PurgeQueue, Deletes),
) -> Result<EngineState> {
    let faults = environment.faults;
    let store = LocalStore::open(&config.data_dir, faults.clone())?;
    let data = DataFiles::new(store, config.footer_bytes_max, config.page_bytes_max);
    let data = data.with_remote(environment.remote)?;
    let wal = Arc::new(Wal::open(&config.wal_dir, faults.clone())?);
    let catalog = Catalog::open_with(&config.meta_dir, &wal, faults.clone())?;
    let log_position = catalog.position()?.flushed.max(wal.last().unwrap_or(0));
    catalog.upgrade(log_position)?;
    // A node that ran alone for a while gets older points from the others once it is back in its cluster.
    config.layout.keep_versions |= catalog.applied()?.0.cluster_id.is_some();
    let clock = HybridClock::new(
        config.node_id,
        environment.clock,
        environment.monotonic.clone(),
    );
    if let Some(feed) = &config.feed {
        clock.join_cluster(feed.clock_bound_ms);
    }
    Ok(EngineState {
        identity: RwLock::new(Identity::default()),
        watched: watch::Sender::new(Positions::default()),
        replication: Replication::new(config.feed),
        applied: AppliedState::default(),
        clock,
        catalog,
        wal,
        faults,
        data: Arc::new(data),
        inventory: Inventory::new(purge),
        log_entries_lost: AtomicU64::new(0),
        schema: RwLock::new(Schema::default()),
        positions: Mutex::new(Positions::default()),
        flush: Flush::default(),
        deletes,
        work: Work::default(),
        compaction: Compaction::default(),
        retention: Retention::default(),
        scrub: Signal::default(),
        disks: Disks::new(
            vec![config.wal_dir.clone(), config.data_dir.clone()],
            config.disk_free_bytes_min,
            environment.monotonic.clone(),
        ),
        monotonic: environment.monotonic,
        series_bounds: SeriesBounds::default(),
        merges,
        config,
    })
}

impl Drop for Engine {
    fn drop(&mut self) {
        // The writer thread ends with its queue; the other threads need a signal.
        self.commits = None;
        self.state.flush.stop();
        self.state.compaction.signal.stop();
        self.state.retention.signal.stop();
        self.state.scrub.stop();
        self.state.deletes.stop();
        let _ended = self.state.merges.send(None);
        let _ended = self.state.inventory.purge.send(Purge::Stop);
        for worker in self.workers.drain(..) {
            worker.join();
        }
    }
}
