//! Tombstones: how deletes are represented and applied.
//!
//! Data files are immutable, and a delete must take effect at once. So a delete removes nothing. It records a tombstone
//! with a version and a scope: retention policy, measurements, series, time range, and optionally fields. The tombstone
//! hides every value in its scope that has a lower version, and leaves later writes visible. The outcome depends on
//! versions alone, so replicas agree even if a write and a delete reach them in different orders.
//!
//! A tombstone belongs to a database (`DatabaseTombstone`) and describes its series by a predicate. It must also hide
//! late points from other nodes, whose series or table may not exist here yet. Each table resolves the predicate into a
//! set of series ids (`ResolvedTombstone`) when the tombstone arrives or the table is created or loaded, and extends
//! the set as series are added. `search` then finds the hidden rows of a source without comparing any tags.
//!
//! The tombstone of a correction has a **part**, which narrows it to some times of one series, and to the versions that
//! the correction has compared (`catalog::part`). Its life is the same.
//!
//! # Life cycle
//!
//! 1. `ddl::delete` commits the tombstone to the catalog and adds it to the tables, between two group commits. From
//!    then on reads, flushes and compactions leave out what it hides.
//! 2. A background thread removes the series that have no points left from the index (the index cleanup). The
//!    statement waits only briefly for it. Statements that list series wait for it, up to a minute.
//! 3. The space is reclaimed. The retention worker removes files that are hidden completely, and
//!    `compaction::purge_deleted` rewrites the others. Each file records the sequence number of the last tombstone
//!    applied to it (`clean_seq`), so it is not checked against that tombstone again.
//! 4. A flush discards the tombstone once the index is clean and nothing it hides is left in the WAL, in memory or in a
//!    file (`flush::commit`). Flushed entries of the WAL do not count, but a single node keeps a record of the tombstone
//!    until they are gone too (`catalog::purged_tombstones`).
//!
//! Discarding a tombstone too early would bring deleted points back. In a cluster it therefore also waits until the
//! Raft leader has announced that no older write can arrive (`purged_below`). An open migration keeps tombstones too,
//! because it writes points with versions below those of all clients.

mod runs;
pub mod search;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use points::TimeSpan;
use regex::Regex;

use self::search::Match;
use crate::catalog::file::FileEntry;
use crate::catalog::names::MeasurementNames;
use crate::catalog::record::{ColumnDef, MeasurementScope, TableName, Tombstone, TombstoneKind};
use crate::clock::Version;
use crate::error::{Result, StorageError};
use crate::files::FileHandle;
use crate::memtable::run::SortedRun;
use crate::rows::hidden::{Hidden, TombstoneFilter};
use crate::rows::{ColumnId, Rows};
use crate::series::filter::SeriesFilter;
use crate::series::filter_index::FilterIndex;
use crate::series::select::SeriesSource;
use crate::series::tag_index::SeriesSet;
use crate::series::{SeriesId, SeriesIndex};

/// A tombstone of a database, with compiled conditions on tables and series.
#[derive(Debug)]
pub struct DatabaseTombstone {
    pub tombstone: Tombstone,
    /// The regular expression for names of measurements, if the scope is one.
    pattern: Option<Regex>,
    filter: SeriesFilter,
    /// Set once the series without points are removed from the index and the catalog.
    index_cleaned: AtomicBool,
    /// Set if an unreadable file prevents the removal of empty series from the index.
    cleanup_blocked: AtomicBool,
}

impl DatabaseTombstone {
    /// # Errors
    /// When a regular expression is invalid.
    pub fn new(tombstone: Tombstone) -> Result<Self> {
        let pattern = match &tombstone.measurements {
            MeasurementScope::Match(pattern) => {
                let regex = Regex::new(pattern).map_err(|error| StorageError::Regex {
                    pattern: pattern.clone(),
                    message: error.to_string(),
                })?;
                Some(regex)
            }
            MeasurementScope::All | MeasurementScope::One(_) | MeasurementScope::Fields(..) => None,
        };
        Ok(Self {
            filter: tombstone.series.filter()?,
            pattern,
            tombstone,
            index_cleaned: AtomicBool::new(false),
            cleanup_blocked: AtomicBool::new(false),
        })
    }

    /// Binds the scope to the measurements that it matches now, so that later renames do not change what it hides.
    pub fn bind(&mut self, names: &MeasurementNames) {
        let renamed = names.renamed().filter(|(stored, name)| {
            self.matches_measurement(stored) != self.matches_measurement(name)
        });
        let renamed = renamed.map(|(stored, name)| (stored.clone(), name.clone()));
        self.tombstone.renamed = renamed.collect();
    }

    /// Returns true if it may hide points of a table.
    #[must_use]
    pub fn applies_to_table(&self, stored_name: &TableName) -> bool {
        let policy = self.tombstone.policy.as_ref();
        let name = self.tombstone.renamed.get(&stored_name.measurement);
        policy.is_none_or(|policy| *policy == stored_name.policy)
            && self.matches_measurement(name.unwrap_or(&stored_name.measurement))
    }

    fn matches_measurement(&self, measurement: &str) -> bool {
        match &self.tombstone.measurements {
            MeasurementScope::All => true,
            MeasurementScope::One(name) | MeasurementScope::Fields(name, _) => name == measurement,
            MeasurementScope::Match(_) => {
                let pattern = self.pattern.as_ref();
                pattern.is_some_and(|pattern| pattern.is_match(measurement))
            }
        }
    }

    /// Returns true if it may hide points of a file.
    #[must_use]
    pub fn applies_to_file(&self, file: &FileHandle) -> bool {
        self.applies_to_entry(file, file.clean_seq())
    }

    /// Returns true if it may hide points of a file. Deletes up to `clean_seq` have already been applied to the file.
    #[must_use]
    pub fn applies_to_entry(&self, file: &FileEntry, clean_seq: u64) -> bool {
        let tombstone = &self.tombstone;
        let file_times = TimeSpan::new(file.min_time, file.max_time);
        clean_seq < tombstone.seq
            && file.min_version < tombstone.hides_below()
            && (file.max_version >= tombstone.floor || !file.min_version.is_migrated())
            && !tombstone.time_span_within(file_times).is_empty()
            && (self.hidden_fields().is_none()
                || file
                    .columns
                    .iter()
                    .any(|column| self.applies_to_field(&column.name)))
    }

    /// The fields in which it hides values; `None` if it hides whole points.
    #[must_use]
    pub fn hidden_fields(&self) -> Option<&[String]> {
        match self.tombstone.kind() {
            TombstoneKind::Delete => None,
            TombstoneKind::DropFields(fields) => Some(fields),
            TombstoneKind::Part(part) => part.fields.as_deref(),
        }
    }

    /// The fields whose columns and types it drops. Only `DROP FIELD` has any.
    #[must_use]
    pub fn dropped_fields(&self) -> &[String] {
        match self.tombstone.kind() {
            TombstoneKind::DropFields(fields) => fields,
            TombstoneKind::Delete | TombstoneKind::Part(_) => &[],
        }
    }

    /// Returns true if it may hide values of a field.
    #[must_use]
    pub fn applies_to_field(&self, field: &str) -> bool {
        let fields = self.hidden_fields();
        fields.is_none_or(|fields| fields.iter().any(|name| name == field))
    }

    /// Returns true if it drops `field` and hides every version in the range `versions`. Series and time are ignored.
    #[must_use]
    pub fn drops_field(&self, field: &str, versions: (Version, Version)) -> bool {
        self.dropped_fields().iter().any(|name| name == field) && self.hides_versions(versions)
    }

    /// Returns true if it hides all versions from the oldest to the newest.
    #[must_use]
    pub fn hides_versions(&self, (oldest, newest): (Version, Version)) -> bool {
        self.tombstone.hides_version(oldest) && self.tombstone.hides_version(newest)
    }

    /// The series that it applies to.
    #[must_use]
    pub fn filter(&self) -> &SeriesFilter {
        &self.filter
    }

    /// Returns true if it hides a value with this time and version, provided that the series matches.
    #[must_use]
    pub fn hides_at(&self, time: i64, version: Version) -> bool {
        let tombstone = &self.tombstone;
        tombstone.time_span().contains(time)
            && tombstone.hides_version(version)
            && (tombstone.part.as_ref()).is_none_or(|part| part.spans.contains(time))
    }

    /// Records that the series that this delete left without points have been removed from the index.
    pub fn mark_index_cleaned(&self) {
        self.index_cleaned.store(true, Ordering::Release);
    }

    #[must_use]
    pub fn is_index_cleaned(&self) -> bool {
        self.index_cleaned.load(Ordering::Acquire)
    }

    /// Records that an unreadable file prevented the removal of empty series from the index.
    pub fn mark_cleanup_blocked(&self) {
        self.cleanup_blocked.store(true, Ordering::Release);
    }

    /// Returns true if a file blocked the cleanup since the last call.
    #[must_use]
    pub fn take_cleanup_blocked(&self) -> bool {
        self.cleanup_blocked.swap(false, Ordering::AcqRel)
    }

    /// The inclusive time range in which it hides every point of a file. `None` unless it covers all series, and all
    /// fields and versions in the file.
    fn fully_hidden_range(&self, file: &FileHandle) -> Option<TimeSpan> {
        let range = self.tombstone.whole_range()?;
        let covers_all = file
            .columns
            .iter()
            .all(|column| self.applies_to_field(&column.name));
        (covers_all && self.hides_versions(file.versions()) && self.applies_to_file(file))
            .then_some(range)
    }
}

/// The series of one table that a tombstone matches, among those checked so far.
#[derive(Debug, Clone, Default)]
pub struct MatchedSeries {
    series: SeriesSet,
    /// The number of series ids checked so far.
    checked_ids: usize,
}

/// Up to this number of new series, each is tested individually instead of through the tag index.
const MAX_SERIES_TO_TEST: usize = 1024;
/// From this number of new series on, it pays to index the tombstones before the test.
const MIN_SERIES_FOR_FILTER_INDEX: usize = 3;

impl MatchedSeries {
    /// Searches a table without holding its lock for long.
    #[must_use]
    pub fn new(filter: &SeriesFilter, table: &impl SeriesSource) -> Self {
        let checked_ids = table.with_index(SeriesIndex::issued_ids);
        let mut series = table.select(filter);
        // Dropped series are no longer in the tag index, but may still have rows in memory.
        table.visit_keys(
            table.with_index(|index| index.dropped().clone()),
            |id, key| {
                series.extend(filter.matches_key(key).then_some(id));
                true
            },
        );
        Self {
            series,
            checked_ids,
        }
    }

    /// Returns true if any of the matched series is live.
    #[must_use]
    pub fn has_live_series(&self, index: &SeriesIndex) -> bool {
        !self.series.is_disjoint(index.live())
    }

    /// Checks the series created since the last call.
    pub fn extend(&mut self, filter: &SeriesFilter, index: &SeriesIndex) {
        let new_ids = self.checked_ids as SeriesId..index.issued_ids() as SeriesId;
        if new_ids.len() > MAX_SERIES_TO_TEST {
            let mut matched = Self::new(filter, index).series;
            matched.remove_range(..new_ids.start);
            self.series |= matched;
        } else {
            self.series
                .extend(new_ids.filter(|id| filter.matches_key(index.key(*id))));
        }
        self.checked_ids = index.issued_ids();
    }
}

/// A tombstone with the matching series of one table.
#[derive(Debug, Clone)]
pub struct ResolvedTombstone {
    pub definition: Arc<DatabaseTombstone>,
    matched: MatchedSeries,
    /// The columns of its fields, unless it hides whole points.
    columns: Vec<ColumnId>,
}

impl ResolvedTombstone {
    /// `matched` contains the series that were already checked.
    #[must_use]
    pub fn new(
        definition: Arc<DatabaseTombstone>,
        matched: Option<MatchedSeries>,
        index: &SeriesIndex,
    ) -> Self {
        let mut resolved = Self {
            definition,
            matched: matched.unwrap_or_default(),
            columns: Vec::new(),
        };
        resolved.extend(index);
        resolved
    }

    /// Checks the series created since the last call.
    pub fn extend(&mut self, index: &SeriesIndex) {
        self.matched.extend(&self.definition.filter, index);
    }

    /// Returns true if it may hide points of a file.
    #[must_use]
    pub fn applies_to_file(&self, file: &FileHandle) -> bool {
        self.definition.applies_to_file(file)
    }

    /// Returns true if it may hide points of a run.
    #[must_use]
    pub fn applies_to_run(&self, run: &SortedRun) -> bool {
        let tombstone = &self.definition.tombstone;
        let mut columns = run.rows.columns.iter();
        run.min_version < tombstone.hides_below()
            && run.min_time <= tombstone.max_time
            && run.max_time >= tombstone.min_time
            && columns.any(|column| self.applies_to_column(column.id))
    }

    fn applies_to_column(&self, column: ColumnId) -> bool {
        self.definition.hidden_fields().is_none() || self.columns.contains(&column)
    }

    /// Returns true if it names the field of a column, which it does not know yet.
    fn lacks_column(&self, id: ColumnId, column: &ColumnDef) -> bool {
        let fields = self.definition.hidden_fields().unwrap_or_default();
        fields.contains(&column.name) && !self.columns.contains(&id)
    }

    fn as_match(&self) -> Match<'_> {
        Match {
            tombstone: &self.definition,
            series: self.matched_series(),
            columns: &self.columns,
        }
    }

    /// The matching series, regardless of time.
    #[must_use]
    pub fn matched_series(&self) -> &SeriesSet {
        &self.matched.series
    }
}

/// All tombstones of one measurement.
#[derive(Debug, Clone, Default)]
pub struct Tombstones(Vec<Arc<ResolvedTombstone>>);

impl Tombstones {
    /// Adds a tombstone, unless it is already present. `columns` are those of the measurement.
    pub fn push(
        &mut self,
        tombstone: Arc<DatabaseTombstone>,
        matched: Option<MatchedSeries>,
        index: &SeriesIndex,
        columns: &[ColumnDef],
    ) {
        if !self.contains(&tombstone) {
            let mut resolved = ResolvedTombstone::new(tombstone, matched, index);
            for (id, column) in (0..).zip(columns) {
                if resolved.lacks_column(id, column) {
                    resolved.columns.push(id);
                }
            }
            self.0.push(Arc::new(resolved));
        }
    }

    /// Registers a column with the tombstones that name its field.
    pub fn add_column(&mut self, id: ColumnId, column: &ColumnDef) {
        for resolved in &mut self.0 {
            if resolved.lacks_column(id, column) {
                // A view may share the tombstone, and must not see the change.
                Arc::make_mut(resolved).columns.push(id);
            }
        }
    }

    /// Returns true if a tombstone drops `field` and hides every version in the range `versions`.
    #[must_use]
    pub fn is_field_dropped(&self, field: &str, versions: (Version, Version)) -> bool {
        self.iter()
            .any(|resolved| resolved.definition.drops_field(field, versions))
    }

    fn contains(&self, tombstone: &Arc<DatabaseTombstone>) -> bool {
        self.0
            .iter()
            .any(|resolved| Arc::ptr_eq(&resolved.definition, tombstone))
    }

    /// Checks the series created since the last call against all tombstones.
    pub fn extend(&mut self, index: &SeriesIndex) {
        let Some(checked_ids) = self.iter().map(|it| it.matched.checked_ids).min() else {
            return;
        };
        let new_ids = checked_ids as SeriesId..index.issued_ids() as SeriesId;
        if (MIN_SERIES_FOR_FILTER_INDEX..=MAX_SERIES_TO_TEST).contains(&new_ids.len()) {
            return self.extend_together(index, new_ids);
        }

        for resolved in &mut self.0 {
            if resolved.matched.checked_ids < index.issued_ids() {
                // A view may share the tombstone, and must not see the change.
                Arc::make_mut(resolved).extend(index);
            }
        }
    }

    /// Tests each new series only against the tombstones that may match it.
    fn extend_together(&mut self, index: &SeriesIndex, new_ids: Range<SeriesId>) {
        let filters = FilterIndex::new(self.iter().map(|it| it.definition.filter()));
        let mut additions = vec![SeriesSet::new(); self.0.len()];
        for id in new_ids {
            for position in filters.matching(index.key(id)) {
                additions[position].insert(id);
            }
        }

        for (resolved, series) in self.0.iter_mut().zip(additions) {
            let matched = &mut Arc::make_mut(resolved).matched;
            matched.series |= series;
            matched.checked_ids = index.issued_ids();
        }
    }

    /// Forgets tombstones.
    pub fn forget(&mut self, predicate: impl Fn(&DatabaseTombstone) -> bool) {
        self.0.retain(|resolved| !predicate(&resolved.definition));
    }

    /// Returns true if the tombstones hide all points of a file, as far as that is known without reading it.
    #[must_use]
    pub fn hides_whole_file(&self, file: &FileHandle) -> bool {
        !self.any_visible_part(file, file.time_span(), |_| true)
    }

    /// Divides a time range at the times in which tombstones hide all points of a file. Returns true as soon as one of the
    /// other parts passes `test`.
    pub fn any_visible_part(
        &self,
        file: &FileHandle,
        time: TimeSpan,
        mut test: impl FnMut(TimeSpan) -> bool,
    ) -> bool {
        if !time.overlaps(file.time_span()) {
            return false;
        }

        let mut hidden_ranges: Vec<TimeSpan> = self
            .iter()
            .filter_map(|resolved| resolved.definition.fully_hidden_range(file))
            .filter(|hidden| hidden.overlaps(time))
            .collect();
        hidden_ranges.sort_unstable();

        let mut first = time.first;
        for hidden in hidden_ranges {
            if hidden.first > first && test(TimeSpan::new(first, hidden.first - 1)) {
                return true;
            }
            if hidden.last >= time.last {
                return false;
            }
            first = first.max(hidden.last + 1);
        }
        test(TimeSpan::new(first, time.last))
    }

    /// The highest sequence number of any tombstone.
    #[must_use]
    pub fn newest_seq(&self) -> u64 {
        let seqs = self
            .iter()
            .map(|resolved| resolved.definition.tombstone.seq);
        seqs.max().unwrap_or(0)
    }

    pub fn iter(&self) -> impl Iterator<Item = &ResolvedTombstone> {
        self.0.iter().map(AsRef::as_ref)
    }

    /// Those that match a series.
    #[must_use]
    pub fn for_series(&self, series: SeriesId) -> Self {
        let matching = self
            .0
            .iter()
            .filter(|it| it.matched_series().contains(series));
        Self(matching.cloned().collect())
    }

    /// Those that may apply to a time range.
    #[must_use]
    pub fn within(&self, time: TimeSpan) -> Self {
        let overlapping = self
            .0
            .iter()
            .filter(|it| it.definition.tombstone.time_span().overlaps(time));
        Self(overlapping.cloned().collect())
    }

    /// Returns true if a point with this version was deleted with all its fields. Tests every tombstone.
    #[must_use]
    pub fn hides(&self, series: SeriesId, time: i64, version: Version) -> bool {
        let mut tombstones = self
            .0
            .iter()
            .filter(|resolved| resolved.definition.hidden_fields().is_none());
        tombstones.any(|resolved| {
            resolved.definition.hides_at(time, version)
                && resolved.matched_series().contains(series)
        })
    }

    /// Like [`Tombstones::hides`], for one value, which may also be hidden without its point.
    #[must_use]
    pub fn hides_value(
        &self,
        column: ColumnId,
        series: SeriesId,
        time: i64,
        version: Version,
    ) -> bool {
        self.0.iter().any(|resolved| {
            resolved.definition.hides_at(time, version)
                && resolved.applies_to_column(column)
                && resolved.matched_series().contains(series)
        })
    }
}

impl TombstoneFilter for Tombstones {
    fn find_hidden(&self, rows: &Rows) -> Hidden {
        search::find_hidden(rows, self.iter().map(|resolved| resolved.as_match()))
    }

    fn may_hide(&self) -> bool {
        !self.0.is_empty()
    }
}
