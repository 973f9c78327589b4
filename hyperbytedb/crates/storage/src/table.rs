//! One measurement in one retention policy: its schema, series, memtable and files.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Instant;

use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use crate::catalog::database::Database;
use crate::catalog::record::{ColumnDef, DeclaredType, TableName};
use crate::clock::Version;
use crate::files::FileHandle;
use crate::memtable::Memtable;
use crate::memtable::run::SortedRun;
use crate::rows::ColumnId;
use crate::series::tag_index::SeriesSet;
use crate::series::{SeriesId, SeriesIndex};
use crate::table::overlaps::KnownOverlaps;
use crate::table::tombstone::{DatabaseTombstone, Met, Tombstones};
use crate::table::watch::Watch;

mod columns;
pub mod overlaps;
mod questions;
pub mod schema;
pub mod series_bounds;
pub mod tombstone;
pub mod watch;

/// A measurement.
pub struct Table {
    /// The name in the WAL, in the catalog, in paths, and between nodes. Renames do not change it.
    pub(crate) stored: TableName,
    name: RwLock<Arc<TableName>>,
    /// Set when the measurement is dropped. Holders of this table must then look it up anew.
    dropped: AtomicBool,
    /// Set when expired rows were removed, which may leave series without points.
    lost_rows: AtomicBool,
    pub(crate) overlaps: KnownOverlaps,
    inner: RwLock<TableInner>,
}

/// The data behind the lock of a table.
#[derive(Default)]
pub(crate) struct TableInner {
    pub columns: Vec<ColumnDef>,
    by_name: HashMap<String, Vec<ColumnId>>,
    /// Columns of dropped fields, which have no later value. They are not in `by_name`.
    pub dropped_columns: BTreeSet<ColumnId>,
    /// By field.
    pub declared_types: BTreeMap<String, DeclaredType>,
    pub series: SeriesIndex,
    pub memtable: Memtable,
    /// Runs that are being flushed.
    pub frozen: Vec<SortedRun>,
    /// Series that had been dropped when the frozen runs left the memtable.
    dropped_before: SeriesSet,
    pub files: Vec<Arc<FileHandle>>,
    pub tombstones: Tombstones,
    /// The columns have changed since the catalog recorded them.
    pub schema_changed: bool,
    /// The watches of searches for series without points.
    watches: Vec<Weak<Watch>>,
}

/// The series of a write.
#[derive(Debug, Default)]
pub struct Registered {
    /// In the order of the write's keys.
    pub ids: Vec<SeriesId>,
    /// Series that did not exist before.
    pub new: Vec<SeriesId>,
}

impl Table {
    #[must_use]
    pub(crate) fn new(stored: TableName) -> Self {
        Self {
            name: RwLock::new(Arc::new(stored.clone())),
            stored,
            dropped: AtomicBool::new(false),
            lost_rows: AtomicBool::new(false),
            overlaps: KnownOverlaps::default(),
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
        &self.stored.policy
    }

    /// Updates the table's name and declared types from its database record.
    pub(crate) fn follow(&self, database: &Database) {
        *self.name.write() = Arc::new(database.current_name_of(&self.stored));
        let types = database.declared_types.get(&self.stored.measurement);
        self.write().declared_types = types.cloned().unwrap_or_default();
    }

    pub(crate) fn read(&self) -> RwLockReadGuard<'_, TableInner> {
        self.inner.read()
    }

    /// As [`Table::read`], but returns `None` if a writer holds the lock until the deadline.
    pub(crate) fn try_read_until(&self, until: Instant) -> Option<RwLockReadGuard<'_, TableInner>> {
        self.inner.try_read_until(until)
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
    }

    /// Frees the keys of dropped series if they are the majority and no query can have rows of them. To be called after
    /// a flush.
    pub(crate) fn free_keys(self: &Arc<Self>) {
        /// The schema and the flush.
        const HOLDERS: usize = 2;
        let mut inner = self.write();
        // New holders of the table see none of the dropped series.
        if inner.series.has_many_dropped() && Arc::strong_count(self) <= HOLDERS {
            inner.series.free_dropped();
        }
    }

    /// Records that expired rows were removed.
    pub(crate) fn note_lost_rows(&self) {
        self.lost_rows.store(true, Ordering::Release);
    }

    /// Returns true if expired rows were removed since the last call.
    pub(crate) fn take_lost_rows(&self) -> bool {
        self.lost_rows.swap(false, Ordering::AcqRel)
    }
}

impl TableInner {
    /// Returns true if a delete may hide points of a file.
    #[must_use]
    pub fn has_deletes_in(&self, file: &FileHandle) -> bool {
        let mut stones = self.tombstones.iter();
        stones.any(|stone| stone.concerns_file(file))
    }

    /// Bytes of points that are in no file yet.
    #[must_use]
    pub fn unflushed_bytes(&self) -> usize {
        self.memtable.bytes() + self.frozen.iter().map(|run| run.bytes).sum::<usize>()
    }

    /// The ids of series by their keys, created if necessary. New series are checked against the tombstones from then
    /// on.
    pub fn register_series(&mut self, keys: &[Vec<u8>]) -> Registered {
        let mut registered = Registered::default();
        for key in keys {
            let (id, is_new) = self.series.insert(key);
            registered.ids.push(id);
            if is_new {
                registered.new.push(id);
            }
        }
        self.tombstones.extend(&self.series);
        registered
    }

    /// Removes series from the index that have no row in memory and are not in the catalog: they are left over from a
    /// failed write.
    pub fn forget_unwritten(&mut self, series: &[SeriesId]) {
        let fresh = series.iter().copied();
        let fresh: SeriesSet = fresh
            .filter(|id| *id as usize >= self.series.persisted)
            .collect();
        let runs = self.memtable.runs().iter().chain(&self.frozen);
        let written: SeriesSet = runs
            .flat_map(|run| run.series_rows(Some(&fresh)))
            .map(|of| of.series)
            .collect();
        for id in fresh - written {
            self.series.drop_series(id);
        }
    }

    /// Moves the runs in memory to the frozen ones, where an earlier, failed flush may have left some.
    pub fn freeze(&mut self) {
        let fresh = self.memtable.take();
        self.frozen.extend(fresh);
        self.dropped_before = self.series.dropped().clone();
        if self.frozen.is_empty() {
            self.forget_frozen();
        }
    }

    /// Drops the frozen runs, which are in files now.
    pub fn forget_frozen(&mut self) {
        self.frozen.clear();
        let dropped = std::mem::take(&mut self.dropped_before);
        self.series.forget_dropped(&dropped);
    }

    /// Adds a run of rows of one version; returns true if there are runs to merge.
    pub fn push_run(&mut self, run: SortedRun) -> bool {
        self.watches.retain(|watch| match watch.upgrade() {
            Some(watch) => {
                watch.note(&run);
                true
            }
            None => false,
        });
        self.memtable.push(run)
    }

    /// Adds a tombstone of the database, with the series that it matches, if they are known.
    pub fn push_tombstone(&mut self, stone: Arc<DatabaseTombstone>, met: Option<Met>) {
        let (series, columns) = (&self.series, &self.columns);
        self.tombstones.push(stone.clone(), met, series, columns);
        self.drop_columns(&stone, &[]);
    }

    /// Starts to record which series get rows later than a version.
    pub fn watch(&mut self, after: Version) -> Arc<Watch> {
        let watch = Arc::new(Watch::new(after, self.max_version()));
        self.watches.push(Arc::downgrade(&watch));
        watch
    }

    /// Replaces files by others. The old ones are removed when their last reader is gone.
    pub fn replace_files(&mut self, removed: &[u64], added: Vec<Arc<FileHandle>>) {
        self.files.retain(|file| {
            let goes = removed.contains(&file.id);
            if goes {
                file.mark_obsolete();
            }
            !goes
        });
        self.files.extend(added);
    }

    /// The first and last time, and the lowest and highest version, of each file and each run in memory.
    pub fn source_bounds(&self) -> impl Iterator<Item = ((i64, i64), (Version, Version))> {
        let runs = self.memtable.runs().iter().chain(&self.frozen);
        let runs = runs.map(|run| ((run.min_time, run.max_time), run.versions()));
        let files = self.files.iter();
        runs.chain(files.map(|file| ((file.min_time, file.max_time), file.versions())))
    }

    /// The highest version of any value.
    #[must_use]
    pub fn max_version(&self) -> Version {
        let runs = self.memtable.runs().iter().chain(&self.frozen);
        let of_runs = runs.map(|run| run.max_version).max();
        let of_files = self.files.iter().map(|file| file.max_version).max();
        of_runs.max(of_files).unwrap_or(Version::ZERO)
    }
}
