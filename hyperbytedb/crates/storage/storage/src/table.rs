//! One measurement in one retention policy: its schema, series, memtable and files.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Instant;

use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use points::TimeSpan;

use crate::catalog::database::Database;
use crate::catalog::record::{DeclaredType, TableName};
use crate::catalog::written_times::TimeSet;
use crate::clock::Version;
use crate::files::FileHandle;
use crate::memtable::Memtable;
use crate::memtable::run::SortedRun;
use crate::rows::ColumnId;
use crate::series::tag_index::SeriesSet;
use crate::series::{SeriesId, SeriesIndex};
use crate::table::column_list::ColumnList;
use crate::table::overlaps::OverlapCache;
use crate::table::removals::Removals;
use crate::table::tombstone::{DatabaseTombstone, MatchedSeries, Tombstones};
use crate::table::watch::WriteWatch;

mod accessors;
pub mod column_list;
pub mod columns;
pub(crate) mod early_purge;
mod nearest_type;
pub mod overlaps;
pub mod read_types;
pub mod removals;
pub mod schema;
pub mod series_bounds;
pub mod sources;
pub mod tombstone;
pub mod watch;

/// A measurement.
pub struct Table {
    /// The name in the WAL, in the catalog, in paths, and between nodes. Renames do not change it.
    pub(crate) stored_name: TableName,
    name: RwLock<Arc<TableName>>,
    /// Set when the measurement is dropped. Holders of this table must then look it up again.
    dropped: AtomicBool,
    /// Set when expired rows were removed, which may leave series without points.
    rows_expired: AtomicBool,
    pub(crate) overlaps: OverlapCache,
    /// The times that clients have written since the scheduler last asked.
    pub(crate) written: Mutex<TimeSet>,
    inner: RwLock<TableInner>,
}

/// The data behind the lock of a table.
#[derive(Default)]
pub(crate) struct TableInner {
    pub columns: ColumnList,
    columns_by_field: HashMap<String, Vec<ColumnId>>,
    /// Columns of dropped fields that have not been written since. They are not in `columns_by_field`.
    pub dropped_columns: BTreeSet<ColumnId>,
    /// Keyed by field name.
    pub declared_types: BTreeMap<String, DeclaredType>,
    pub series: SeriesIndex,
    pub memtable: Memtable,
    /// Runs that are being flushed.
    pub frozen: Vec<SortedRun>,
    /// The series that were already dropped at the last freeze. Once the frozen runs are flushed, these series have no
    /// rows left in memory.
    dropped_before_freeze: SeriesSet,
    pub files: Vec<Arc<FileHandle>>,
    pub tombstones: Tombstones,
    pub removals: Removals,
    pub early_purges: early_purge::EarlyPurges,
    /// The columns have changed since the catalog recorded them.
    pub schema_changed: bool,
    /// Watches that record which series are written to while a search for empty series is running.
    watches: Vec<Weak<WriteWatch>>,
    /// For each stream that reads the table, the lowest version that has arrived since it last did.
    pub marks: Vec<Weak<AtomicU64>>,
}

/// The series of a write.
#[derive(Debug, Default)]
pub struct RegisteredSeries {
    /// In the order of the write's keys.
    pub ids: Vec<SeriesId>,
    /// Series that did not exist before.
    pub new_ids: Vec<SeriesId>,
}

impl Table {
    #[must_use]
    pub(crate) fn new(stored_name: TableName) -> Self {
        Self {
            name: RwLock::new(Arc::new(stored_name.clone())),
            stored_name,
            dropped: AtomicBool::new(false),
            rows_expired: AtomicBool::new(false),
            overlaps: OverlapCache::default(),
            written: Mutex::default(),
            inner: RwLock::new(TableInner::default()),
        }
    }

    /// A table that is no longer in any schema.
    #[must_use]
    pub(crate) fn dropped(name: TableName) -> Self {
        let table = Self::new(name);
        table.mark_dropped();
        table
    }

    /// The name by which users know the table.
    #[must_use]
    pub fn name(&self) -> Arc<TableName> {
        self.name.read().clone()
    }

    /// The name of its retention policy.
    #[must_use]
    pub fn policy(&self) -> &str {
        &self.stored_name.policy
    }

    /// Updates the table's name and declared types from its database record.
    pub(crate) fn sync_with_database(&self, database: &Database) {
        *self.name.write() = Arc::new(database.current_table_name(&self.stored_name));
        let types = database.declared_types.get(&self.stored_name.measurement);
        let types = types.cloned().unwrap_or_default();

        let mut inner = self.write();
        if inner.declared_types != types && inner.has_fields() {
            inner.removals.record_new_types();
        }
        inner.declared_types = types;
    }

    pub(crate) fn read(&self) -> RwLockReadGuard<'_, TableInner> {
        self.inner.read()
    }

    /// As [`Table::read`], but returns `None` if a writer holds the lock until the deadline.
    pub(crate) fn try_read_until(
        &self,
        deadline: Instant,
    ) -> Option<RwLockReadGuard<'_, TableInner>> {
        self.inner.try_read_until(deadline)
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, TableInner> {
        self.inner.write()
    }

    #[must_use]
    pub fn is_dropped(&self) -> bool {
        self.dropped.load(Ordering::Acquire)
    }

    pub(crate) fn mark_dropped(&self) {
        self.dropped.store(true, Ordering::Release);
        // A reader may hold the table for long, and must not keep the node from taking new series.
        self.write().series.count_in(None);
    }

    /// Frees the keys of the dropped series that have no rows in memory. Returns false if that must wait, because
    /// somebody else holds the table and may still read them.
    pub(crate) fn free_unused_keys(self: &Arc<Self>) -> bool {
        /// The references held by the schema and by the caller.
        const INTERNAL_REFERENCES: usize = 2;
        // Queries that acquire the table from now on cannot see the dropped series, so only current holders matter.
        // Once the table is dropped, a query may hold the reference that is counted for the schema.
        let has_reader = || Arc::strong_count(self) > INTERNAL_REFERENCES || self.is_dropped();

        if !self.read().series.has_unused_keys() {
            return true;
        }
        // A writer that waits for the lock delays all new readers, so do not ask for it in vain.
        if has_reader() {
            return false;
        }

        let mut inner = self.write();
        if has_reader() {
            return false;
        }
        inner.series.free_dropped();
        true
    }

    /// Records that expired rows were removed.
    pub(crate) fn mark_rows_expired(&self) {
        self.rows_expired.store(true, Ordering::Release);
    }

    /// Returns true if expired rows were removed since the last call.
    pub(crate) fn take_rows_expired(&self) -> bool {
        self.rows_expired.swap(false, Ordering::AcqRel)
    }
}

impl TableInner {
    /// Returns true if a delete may hide points of a file.
    #[must_use]
    pub fn has_deletes_in(&self, file: &FileHandle) -> bool {
        let mut tombstones = self.tombstones.iter();
        tombstones.any(|tombstone| tombstone.applies_to_file(file))
    }

    /// The size of the points that are not flushed yet, in bytes.
    #[must_use]
    pub fn unflushed_bytes(&self) -> usize {
        self.memtable.bytes() + self.frozen.iter().map(|run| run.bytes).sum::<usize>()
    }

    /// All runs in memory: those of the memtable, and those that are being flushed.
    pub fn unflushed_runs(&self) -> impl Iterator<Item = &SortedRun> + Clone {
        self.memtable.runs().iter().chain(&self.frozen)
    }

    /// The number of rows that are not flushed yet.
    #[must_use]
    pub fn unflushed_rows(&self) -> usize {
        self.unflushed_runs().map(|run| run.rows.len()).sum()
    }

    /// When the first of the unflushed points arrived that belong to the partitions of a file, in milliseconds since
    /// 1970. `None` if there is no such point.
    #[must_use]
    pub fn first_unflushed_ms(&self, file: &FileHandle, partition_ns: i64) -> Option<u64> {
        let start = |time: i64| time.saturating_sub(time.rem_euclid(partition_ns));
        let end = start(file.max_time).saturating_add(partition_ns - 1);
        let partitions = TimeSpan::new(start(file.min_time), end);

        self.unflushed_runs()
            .filter(|run| run.overlaps(partitions))
            .map(|run| run.min_version.millis())
            .min()
    }

    /// Returns the ids of the series with the given keys, creating any that are missing. New series are matched against
    /// the existing tombstones.
    pub fn register_series(&mut self, keys: &[Vec<u8>]) -> RegisteredSeries {
        let mut registered = RegisteredSeries::default();
        for key in keys {
            let (id, is_new) = self.series.insert(key);
            registered.ids.push(id);
            if is_new {
                registered.new_ids.push(id);
            }
        }
        self.tombstones.extend(&self.series);
        registered
    }

    /// Cleans up after a failed write: removes the given series from the index, unless they have rows in memory or are
    /// in the catalog.
    pub fn forget_unwritten(&mut self, series: &[SeriesId]) {
        let unpersisted = series.iter().copied();
        let unpersisted: SeriesSet = unpersisted
            .filter(|id| *id as usize >= self.series.first_unpersisted)
            .collect();
        for id in self.without_rows_in_memory(unpersisted) {
            self.series.drop_series(id);
        }
    }

    /// Lets the keys of dropped series be freed, unless they have rows in memory. Those wait for the next flush.
    pub fn forget_dropped_without_rows(&mut self) {
        let unused = self.without_rows_in_memory(self.series.dropped().clone());
        self.series.forget_dropped(&unused);
    }

    fn without_rows_in_memory(&self, series: SeriesSet) -> SeriesSet {
        let written: SeriesSet = self
            .unflushed_runs()
            .flat_map(|run| run.series_rows(Some(&series)))
            .map(|series_rows| series_rows.series)
            .collect();
        series - written
    }

    /// Moves the memtable's runs to `frozen`, which may still hold runs from a failed flush.
    pub fn freeze(&mut self) {
        let runs = self.memtable.take();
        self.frozen.extend(runs);
        self.dropped_before_freeze = self.series.dropped().clone();
        if self.frozen.is_empty() {
            self.forget_frozen();
        }
    }

    /// Drops the frozen runs, which are in files now.
    pub fn forget_frozen(&mut self) {
        self.frozen.clear();
        let dropped = std::mem::take(&mut self.dropped_before_freeze);
        self.series.forget_dropped(&dropped);
    }

    /// Adds a run of rows of one version; returns true if there are runs to merge.
    pub fn push_run(&mut self, run: SortedRun) -> bool {
        self.watches.retain(|watch| match watch.upgrade() {
            Some(watch) => {
                watch.record(&run);
                true
            }
            None => false,
        });
        self.lower_marks(run.min_version);
        self.memtable.push(run)
    }

    /// Tells the streams that values from a version on have arrived.
    pub fn lower_marks(&mut self, version: Version) {
        let lower = |mark: Arc<AtomicU64>| mark.fetch_min(version.0, Ordering::Relaxed);
        self.marks
            .retain(|mark| mark.upgrade().map(lower).is_some());
    }

    /// Adds one of the database's tombstones. `matched` holds the series that it matches, if already computed.
    pub fn push_tombstone(
        &mut self,
        tombstone: Arc<DatabaseTombstone>,
        matched: Option<MatchedSeries>,
    ) {
        let series = &self.series;
        let columns = &self.columns;
        self.tombstones
            .push(tombstone.clone(), matched, series, columns);
        self.drop_columns(&tombstone, &[]);
        self.removals.record_tombstone(tombstone.tombstone.kind());
    }

    /// Starts recording which series receive rows with a version above `after`.
    pub fn watch(&mut self, after: Version) -> Arc<WriteWatch> {
        let watch = Arc::new(WriteWatch::new(after, self.max_version()));
        self.watches.push(Arc::downgrade(&watch));
        watch
    }

    /// Replaces the `removed` files with `added`. The old files are deleted when their last reader is done.
    pub fn replace_files(&mut self, removed: &[u64], added: Vec<Arc<FileHandle>>) {
        self.files.retain(|file| {
            let is_removed = removed.contains(&file.id);
            if is_removed {
                file.mark_obsolete();
            }
            !is_removed
        });
        self.files.extend(added);
    }

    /// The first and last time, and the lowest and highest version, of each file and each run in memory.
    pub fn source_bounds(&self) -> impl Iterator<Item = (TimeSpan, (Version, Version))> {
        let runs = self
            .unflushed_runs()
            .map(|run| (run.time_span(), run.versions()));
        let files = self.files.iter();
        runs.chain(files.map(|file| (file.time_span(), file.versions())))
    }

    /// The highest version of any value.
    #[must_use]
    pub fn max_version(&self) -> Version {
        let runs_max = self.unflushed_runs().map(|run| run.max_version).max();
        let files_max = self.files.iter().map(|file| file.max_version).max();
        runs_max.max(files_max).unwrap_or(Version::ZERO)
    }
}
