//! The state that all threads of the engine share.
//!
//! # Lock order
//!
//! A thread that holds a lock may only take locks of a later rank. Names are fields of `EngineState` unless a type is
//! given.
//!
//! 0. `ReplicationState::setting_aside`, held while untrusted files are set aside. `version_ceiling`, `checking_suspects`,
//!    `FirstWrite::is_confirmed`, `FlushState::tiny_table_count` and `FileInventory::upload` have the same rank.
//!    `ReservationState::turn` comes even before them.
//! 1. `FlushState::running`, `RetentionState::running`, `SummaryStore::writing`, or a `CompactionClaim` on a table. Each
//!    is held for one whole flush, retention pass, summary or compaction. `FileHandle::reading_spans` has the same rank.
//! 2. `positions`, the WAL positions. It is held for each group commit, schema change, delete and freeze, and for each
//!    catalog transaction that changes a table's files. `FileInventory::orphans`, the list of orphaned files, has the
//!    same rank.
//!    `publishing` (read-write) comes after these two, and before rank 3.
//! 3. `schema` (read-write): databases, users, tombstones and the set of tables. `RetentionState::clock`, which says
//!    whether the wall clock is trusted, has the same rank.
//! 4. `series_bounds`: cached upper bounds on the number of series.
//! 5. `Table::inner` (read-write): one table's columns, series index, memtable and file list.
//! 6. All other locks: `Catalog::commits`, `Wal::segments`, `type_claims`, watermarks, caches and wake-up signals.
//!
//! Locks of rank 6 are never held while taking a lock of ranks 1 to 5. They nest with each other in only three orders:
//!
//! - `SourceChanges::ledger`, then one of `SourceChanges::written_tables`, `Table::written` and `Table::name`.
//! - `Catalog::commits`, then `Catalog::marks`, then `Wal::segments`.
//! - `FileCache::downloads`, then one of `FileCache::evicted`, `FileCache::open_files` and `RemoteFile::blocks`, then the
//!   read-ahead queue `PREFETCHES`. Dropping a remote file takes `PREFETCHES`, and dropping a pin takes `downloads`.
//!
//! Three more rules apply:
//!
//! - **Never take a read lock twice, or two table locks at once.** The read-write locks are fair: a waiting writer
//!   blocks new readers, so a second read on the same thread can deadlock. `Engine::with_schema` runs its closure under
//!   `schema`, and `Table::with_series`, `visit_tag_values` and `witnesses` run theirs under the table lock. These
//!   closures must not call anything that takes the same lock or an earlier one.
//! - **Never read or remove a data file while holding `positions`.** Every write waits for this lock. Do the slow work
//!   first, then take the lock, check that the inputs are unchanged, and commit.
//! - **Never wait for a commit while holding a lock of ranks 2 to 6.** The group commit thread may need it.
//!
//! ARCHITECTURE.md lists the locks that are taken before these.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crossbeam_channel::Sender;
use ownership::{Mark, Writer};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use crate::ballast::Ballast;
use crate::catalog::applied::AppliedState;
use crate::catalog::database::Policy;
use crate::catalog::file::FileEntry;
use crate::catalog::record::TableName;
use crate::catalog::stream::{Stream, StreamProgress};
use crate::catalog::{Catalog, CatalogIdentity, FlushPosition};
use crate::clock::{HybridClock, MonotonicClock, Version};
use crate::config::EngineConfig;
use crate::disk::DiskMonitor;
use crate::error::Result;
use crate::faults::FaultInjector;
use crate::files::FileHandle;
use crate::memtable::run::SortedRun;
use crate::metrics::BackgroundCounters;
use crate::parquet::access::DataFiles;
use crate::secured::Secured;
use crate::series::memory::SeriesBytes;
use crate::summary::SummaryStore;
use crate::table::Table;
use crate::table::schema::SchemaLock;
use crate::table::series_bounds::SeriesBounds;
use crate::wal::Wal;
use crate::worker::{WorkerGate, WorkerSignal};

/// The positions of the WAL. These always hold: `truncated <= flushed <= visible` and `durable <= visible`. With an
/// fsync for every write, `durable` equals `visible`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct EnginePositions {
    /// The last entry that is appended and visible to queries.
    pub visible: u64,
    /// The last entry that survives a power loss.
    pub durable: u64,
    /// The last entry that a client wrote to this node.
    pub local: u64,
    /// The last entry whose points are all in files.
    pub flushed: u64,
    /// The last entry that was truncated.
    pub truncated: u64,
}

impl EnginePositions {
    /// Returns true if the positions are in the order that always holds.
    pub(crate) fn are_ordered(&self) -> bool {
        [self.truncated, self.flushed, self.visible].is_sorted() && self.durable <= self.visible
    }
}

mod compaction;
mod deletes;
mod directories;
mod expiry_holds;
mod first_write;
mod flush;
mod inventory;
mod replication;
mod reservation;
mod retention;
mod source_changes;
mod type_claims;

pub(crate) use compaction::CompactionState;
pub(crate) use deletes::{Cleanup, DeleteQueue, PendingDelete, ResumedCleanup, WatchedTable};
pub use directories::DataIdentity;
pub(crate) use directories::Directories;
pub(crate) use expiry_holds::ExpiryHolds;
pub(crate) use flush::{FlushState, TinyTableCount};
pub(crate) use inventory::{FileInventory, Orphans, Upload};
pub use replication::Arrival;
pub(crate) use replication::{ReplicationSource, ReplicationState};
pub(crate) use reservation::ReservationState;
pub use retention::MAX_KEPT_FOR_RUNS_NS;
pub(crate) use retention::RetentionState;
pub(crate) use source_changes::SourceChanges;
pub(crate) use type_claims::{ClaimedTypes, TableClaims, TypeClaim, TypeClaims};

/// The grace period by which the removal of expired points is delayed, in nanoseconds. A continuous query that was
/// planned just before a partition expired can therefore still read all of its points.
pub(crate) const PLANNING_GRACE_NS: i64 = 120_000_000_000;

pub(crate) struct EngineState {
    pub config: EngineConfig,
    pub faults: Arc<dyn FaultInjector>,
    pub clock: HybridClock,
    /// Measures durations and waits.
    pub monotonic: Arc<dyn MonotonicClock>,
    pub catalog: Arc<Catalog>,
    pub wal: Arc<Wal>,
    pub identity: RwLock<CatalogIdentity>,
    /// Publishes the positions after each change.
    pub positions_sender: watch::Sender<EnginePositions>,
    pub replication: ReplicationState,
    pub applied: AppliedState,
    pub data_files: Arc<DataFiles>,
    pub summaries: Arc<SummaryStore>,
    pub inventory: FileInventory,
    /// The number of WAL entries that were unreadable at the last startup.
    pub wal_entries_lost: AtomicU64,
    pub schema: SchemaLock,
    /// Held during each group commit, schema change and memtable freeze. Schema changes and freezes therefore never
    /// happen in the middle of a write.
    pub positions: Mutex<EnginePositions>,
    /// Held exclusively while a group commit adds its rows to the memtables. A reader of several tables shares it, and so
    /// finds them at one moment without waiting for an fsync, as it would for `positions`.
    pub publishing: RwLock<()>,
    pub flush: FlushState,
    pub deletes: DeleteQueue,
    pub reservation: ReservationState,
    pub background_counters: BackgroundCounters,
    pub compaction: CompactionState,
    pub retention: RetentionState,
    pub expiry_holds: ExpiryHolds,
    /// Stops the scrubber.
    pub scrub: WorkerSignal,
    pub disks: DiskMonitor,
    pub directories: Directories,
    pub ballast: Ballast,
    pub secured: Secured,
    pub series_bounds: SeriesBounds,
    /// The schema's count, which can be read here without its lock.
    pub series_bytes: SeriesBytes,
    pub type_claims: TypeClaims,
    pub source_changes: SourceChanges,
    /// Tables with runs to merge.
    pub merge_queue: Sender<Option<Arc<Table>>>,
    pub worker_gate: WorkerGate,
}

impl EngineState {
    /// All tables. The schema is unlocked on return, so callers may take other locks and hold them.
    pub fn tables(&self) -> Vec<Arc<Table>> {
        self.schema.read().tables(None)
    }

    /// Schedules a merge of the runs of each table, once per table.
    pub fn schedule_run_merges(&self, mut tables: Vec<Arc<Table>>) {
        tables.sort_unstable_by_key(Arc::as_ptr);
        tables.dedup_by(|a, b| Arc::ptr_eq(a, b));
        for table in tables {
            // A full queue only delays the merge to the next write.
            let _ignored = self.merge_queue.try_send(Some(table));
        }
    }

    /// Adds a run to its table; returns true if the table has runs to merge.
    pub fn push_run(&self, table: &Arc<Table>, run: SortedRun) -> bool {
        self.flush
            .unflushed_bytes
            .fetch_add(run.bytes, Ordering::Relaxed);
        let has_full_tier = table.write().push_run(run);
        let mut oldest = self.flush.oldest_unflushed.lock();
        if oldest.is_none() {
            *oldest = Some(self.monotonic.now());
        }
        has_full_tier
    }

    /// The time elapsed since `start`.
    pub fn elapsed_since(&self, start: Instant) -> Duration {
        self.monotonic.now().saturating_duration_since(start)
    }

    /// Adjusts the count of unflushed bytes after a change from `before` to `after`.
    pub fn adjust_unflushed_bytes(&self, before: usize, after: usize) {
        if after >= before {
            self.flush
                .unflushed_bytes
                .fetch_add(after - before, Ordering::Relaxed);
        } else {
            let decrease = before - after;
            let subtract = |bytes: usize| Some(bytes.saturating_sub(decrease));
            let _previous = self.flush.unflushed_bytes.try_update(
                Ordering::Relaxed,
                Ordering::Relaxed,
                subtract,
            );
        }
    }

    /// The table with a stored name, created if necessary. If its policy does not exist, the new table is marked as
    /// dropped.
    pub fn get_or_create_table(&self, name: &TableName) -> Arc<Table> {
        if let Some(table) = self.schema.read().stored_table(name) {
            return table.clone();
        }
        let mut schema = self.schema.write();
        let database = schema.stored_database(&name.database);
        if database.is_some_and(|database| database.policy(Some(&name.policy)).is_ok()) {
            schema.get_or_create_table(name)
        } else {
            // The policy was dropped meanwhile, and the table with it.
            Arc::new(Table::dropped(name.clone()))
        }
    }

    /// The policy of a table with a stored name, if it still exists.
    pub fn policy_for(&self, table: &TableName) -> Option<Policy> {
        let schema = self.schema.read();
        let database = schema.stored_database(&table.database)?;
        database.policy(Some(&table.policy)).ok().cloned()
    }

    /// The length of the partitions of a table's files, in nanoseconds.
    pub fn partition_ns(&self, table: &TableName) -> i64 {
        let longest_ns = self.config.layout.partition_ns;
        let policy = self.policy_for(table);
        policy.map_or(longest_ns, |policy| policy.partition_ns(longest_ns))
    }

    /// The time before which points of a table are removed from disk, in nanoseconds since 1970; `None` if its policy
    /// keeps them forever or is held, or while the clock is not trusted. Streams delay it until they have sent or counted
    /// the points.
    pub fn removal_cutoff(&self, table: &TableName, policy: &Policy) -> Option<i64> {
        // This comes first, so that a suspect clock is reported during a hold too.
        let cutoff = self.cutoff_under(table, policy, |stream| {
            self.retention.local_progress(stream)
        });

        let holds = &self.expiry_holds;
        cutoff.filter(|_| holds.are_waived() || !holds.is_held(policy))
    }

    /// Like [`Self::removal_cutoff`], but without what only this node has given up, so that it holds for all members.
    /// The caller checks the policy's hold.
    pub fn shared_removal_cutoff(&self, table: &TableName, policy: &Policy) -> Option<i64> {
        self.cutoff_under(table, policy, |stream| stream.progress.clone())
    }

    fn cutoff_under(
        &self,
        table: &TableName,
        policy: &Policy,
        progress: impl Fn(&Stream) -> StreamProgress,
    ) -> Option<i64> {
        if policy.duration_ns == 0 {
            return None;
        }
        let now_ns = self.expiry_time_ns(policy.duration_ns)?;
        let retained_since = self.retained_since(policy, now_ns);
        let Some(unsent_ns) = self.oldest_unsent_ns(table, policy, progress) else {
            return Some(retained_since);
        };

        let partition_ns = policy.partition_ns(self.config.layout.partition_ns).max(1);
        let partition_start = unsent_ns.saturating_sub(unsent_ns.rem_euclid(partition_ns));
        Some(retained_since.min(partition_start))
    }

    /// Returns true if a file of a table must store a version for each value. Without them, a stream would send again
    /// what it has delivered.
    pub fn needs_versions(&self, table: &TableName, (oldest, newest): (Version, Version)) -> bool {
        self.config.layout.needs_versions((oldest, newest))
            || oldest != newest
                && self
                    .schema
                    .read()
                    .streams_for_table(table)
                    .any(|stream| stream.progress.cursor <= newest)
    }

    /// The time of the oldest points in a policy that continuous queries can rely on at `now_ns`, in nanoseconds since
    /// 1970.
    pub fn retained_since(&self, policy: &Policy, now_ns: i64) -> i64 {
        self.kept_since(policy, now_ns.saturating_sub(PLANNING_GRACE_NS))
    }

    /// Returns true if a write may still arrive after a newer delete. Other nodes and migrations send such writes,
    /// and so may a reservation. One that has failed in the WAL may reappear at the next start.
    pub fn expects_late_writes(&self) -> bool {
        self.config.layout.keep_versions
            || self.reservation.version.lock().is_some()
            || self.wal.check_writable().is_err()
            || self.schema.read().open_migration().is_ok()
    }

    /// The version of a change: the one assigned by another node, otherwise a new one.
    pub fn assign_version(&self, remote_version: Option<Version>) -> Version {
        match remote_version {
            Some(version) => {
                self.clock.observe(version);
                version
            }
            None => self.clock.next(),
        }
    }

    /// Wraps a file in the handle that tables hold.
    pub fn new_file_handle(&self, file: FileEntry) -> Arc<FileHandle> {
        Arc::new(FileHandle::new(file, self.inventory.purge.clone()))
    }

    /// Advances the clock past the version of a write from another node. In a cluster, the clock never advances beyond
    /// the bound on cluster time. A write whose version exceeds that bound is still accepted.
    pub fn observe_remote_version(&self, version: Version) {
        if self.replication.source.is_none() {
            self.clock.observe(version);
        } else if !self.clock.observe_within_bound(version) {
            crate::metrics::record_future_version();
        }
    }

    /// # Errors
    /// When the WAL or the catalog takes no more writes.
    pub fn check_stores(&self) -> Result<()> {
        self.wal.check_writable()?;
        self.catalog.check_writable()
    }

    /// Makes all appended entries durable.
    pub fn sync_wal(&self) -> Result<()> {
        let visible = self.positions.lock().visible;
        self.wal.sync()?;
        let mut positions = self.positions.lock();
        positions.durable = positions.durable.max(visible);
        debug_assert!(positions.are_ordered(), "{positions:?}");
        self.positions_sender.send_replace(*positions);
        Ok(())
    }

    /// Requests a flush without waiting for it.
    pub fn request_flush(&self) {
        self.flush.request_flush();
    }

    /// Identifies this node to a copy of its data.
    pub fn writer(&self, mark: Mark) -> Writer {
        let catalog_id = self.identity.read().catalog_id.to_string();
        let cluster_id = self.applied.last_applied().cluster_id;
        Writer {
            origin: cluster_id
                .filter(|id| !id.is_empty())
                .unwrap_or(catalog_id.clone()),
            catalog_id,
            mark,
        }
    }

    /// The id of a new file. Ids follow the clock, so that a node that is reset to a snapshot does not give a new file
    /// the name of one in a backup or in S3.
    pub fn next_file_id(&self) -> u64 {
        let last_id = &self.inventory.last_id;
        let now_ms = u64::try_from(self.clock.now_ns() / 1_000_000).unwrap_or(0);
        last_id.fetch_max(now_ms, Ordering::Relaxed);
        last_id.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Builds the record of a flush up to the WAL position `flushed`.
    pub fn flush_position(&self, flushed: u64) -> FlushPosition {
        FlushPosition {
            flushed,
            version: self.clock.next(),
            file_id: self.inventory.last_id.load(Ordering::Relaxed),
        }
    }
}
