//! A query's snapshot of one measurement: a fixed set of files and runs, and the time ranges in which they must be
//! merged.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use points::{FieldType, TimeSpan};

use crate::catalog::file::FileEntry;
use crate::error::Result;
use crate::files::FileHandle;
use crate::memtable::run::SortedRun;
use crate::parquet::access::DataFiles;
use crate::parquet::footer::Footer;
use crate::parquet::read::{ReadMode, RowRange, select_rows};
use crate::read::overlap::{Overlap, even_slices, source_overlaps};
use crate::read::run_part::{self, RunPart};
use crate::read::series_with_points::PointSources;
use crate::rows::merge::{MergeOptions, merge};
use crate::rows::retyped::MultiTypeFields;
use crate::rows::{ColumnId, Rows, push_range};
use crate::series::moment::IndexMoment;
use crate::series::tag_index::SeriesSet;
use crate::summary::SummaryStore;
use crate::table::column_list::ColumnList;
use crate::table::tombstone::Tombstones;
use crate::table::{Table, TableInner};

/// The approximate number of rows that one merge of a window reads at once.
const MERGE_ROWS: u64 = 500_000;

/// One measurement as it was at one moment, whatever happens to it while the view is held.
///
/// The table's index of series goes on changing. So ask the view which series exist or match a filter, and the table only
/// for their keys.
#[derive(Clone)]
pub struct ReadView {
    pub table: Arc<Table>,
    /// All columns of the measurement, indexed by id.
    pub columns: ColumnList,
    pub(super) dropped_columns: BTreeSet<ColumnId>,
    pub(crate) multi_type_fields: MultiTypeFields,
    /// The inclusive time range of the view. No point outside it may be returned.
    pub time: TimeSpan,
    pub files: Vec<Arc<FileHandle>>,
    pub runs: Vec<SortedRun>,
    /// The merge windows, sorted and disjoint. Rows inside them must come from [`ReadView::merged_rows`]; rows outside
    /// are read directly from files and runs.
    pub windows: Vec<TimeSpan>,
    /// Sorted and disjoint. The windows cover those that concern selected series, and also tombstones and casts.
    pub(crate) overlaps: Vec<Overlap>,
    pub(crate) tombstones: Tombstones,
    /// It only ever shrinks, so what is known about the selected series stays true.
    pub(super) selection: Option<Arc<SeriesSet>>,
    /// The moment of the table's index at which the view was taken.
    pub(super) moment: Arc<IndexMoment>,
    pub(crate) keep_empty_rows: bool,
    pub(crate) data_files: Arc<DataFiles>,
    pub(crate) summaries: Arc<SummaryStore>,
}

impl ReadView {
    pub(crate) fn new(
        table: Arc<Table>,
        time: TimeSpan,
        data_files: Arc<DataFiles>,
        summaries: Arc<SummaryStore>,
    ) -> Self {
        let mut view = Self::merging_all(&table, &table.read(), time, data_files, summaries);

        let overlaps = source_overlaps(&view.files, &view.runs, time).into_iter();
        view.overlaps = overlaps
            .map(|time| Overlap { time, series: None })
            .collect();
        view.windows = view.find_windows();
        view
    }

    /// A view whose whole time is one window, which takes no work to find. `inner` is the locked table.
    pub(super) fn merging_all(
        table: &Arc<Table>,
        inner: &TableInner,
        time: TimeSpan,
        data_files: Arc<DataFiles>,
        summaries: Arc<SummaryStore>,
    ) -> Self {
        let files: Vec<Arc<FileHandle>> = inner
            .files
            .iter()
            .filter(|file| file.time_span().overlaps(time))
            .cloned()
            .collect();
        let runs: Vec<SortedRun> = inner
            .unflushed_runs()
            .filter(|run| run.overlaps(time))
            .cloned()
            .collect();

        let (columns, multi_type_fields) = inner.read_columns();
        Self {
            columns,
            multi_type_fields,
            dropped_columns: inner.dropped_columns.clone(),
            tombstones: inner.tombstones.clone(),
            selection: None,
            moment: Arc::new(inner.series.moment()),
            keep_empty_rows: false,
            time,
            files,
            runs,
            overlaps: vec![Overlap { time, series: None }],
            windows: vec![time],
            data_files,
            summaries,
            table: table.clone(),
        }
    }

    /// The column of a field in one type; `None` if there is none, or if the field was dropped or has another
    /// declared type.
    #[must_use]
    pub fn find_column(&self, field: &str, field_type: FieldType) -> Option<ColumnId> {
        self.columns
            .find_all(field, field_type)
            .iter()
            .find(|id| !self.dropped_columns.contains(id) && !self.multi_type_fields.is_cast(**id))
            .copied()
    }

    /// Returns the merged rows of the windows, one batch per time slice. Only the given columns are read.
    pub fn merged_rows<'a>(
        &'a self,
        columns: &'a [ColumnId],
    ) -> impl Iterator<Item = Result<Rows>> + 'a {
        self.merge_slices()
            .into_iter()
            .map(move |slice| self.merge_slice(slice, columns))
    }

    /// The windows, split so that merging one slice takes bounded memory.
    #[must_use]
    pub fn merge_slices(&self) -> Vec<TimeSpan> {
        self.split_windows(&self.windows)
    }

    /// As [`ReadView::merge_slices`], but for the given windows.
    #[must_use]
    pub fn split_windows(&self, windows: &[TimeSpan]) -> Vec<TimeSpan> {
        let windows = windows.iter();
        windows
            .flat_map(|window| self.split_window(*window))
            .collect()
    }

    /// Returns all rows of the view, merged, in batches. Used by tests and repairs.
    pub fn rows<'a>(&'a self, columns: &'a [ColumnId]) -> impl Iterator<Item = Result<Rows>> + 'a {
        self.split_window(self.time)
            .into_iter()
            .map(move |slice| self.merge_slice(slice, columns))
    }

    /// Splits a window so that no slice has too many rows, as estimated from the sources' bounds.
    fn split_window(&self, window: TimeSpan) -> Vec<TimeSpan> {
        let (bounds, rows) = self.estimate_extent(window);
        bounds.map_or(Vec::new(), |bounds| {
            even_slices(bounds, rows / MERGE_ROWS + 1)
        })
    }

    /// The time range in which a window has rows, and their number, as estimated from the sources' bounds.
    pub(crate) fn estimate_extent(&self, window: TimeSpan) -> (Option<TimeSpan>, u64) {
        let files = self.files.iter().map(|file| (file.time_span(), file.rows));
        let runs = self.runs.iter().flat_map(|run| {
            let spans = run.time_spans();
            spans.map(|span| (span, prorated_rows(run, span)))
        });
        let mut low = i64::MAX;
        let mut high = i64::MIN;
        let mut rows = 0_u64;
        for (source, count) in files.chain(runs) {
            let shared = source.intersect(window);
            if shared.is_empty() {
                continue;
            }
            low = low.min(shared.first);
            high = high.max(shared.last);
            rows += rows_within(count, source, shared) + 1;
        }
        ((low <= high).then_some(TimeSpan::new(low, high)), rows)
    }

    /// The number of rows of all series in the view, as estimated from the sources' bounds.
    #[must_use]
    pub fn estimated_rows(&self) -> u64 {
        self.estimate_extent(self.time).1
    }

    /// Splits the time range in which the view has rows into about `count` slices of equal length.
    #[must_use]
    pub fn split_time_range(&self, count: u64) -> Vec<TimeSpan> {
        let (bounds, _) = self.estimate_extent(self.time);
        bounds.map_or(Vec::new(), |bounds| even_slices(bounds, count))
    }

    /// The merged rows of one slice.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn merge_slice(&self, slice: TimeSpan, columns: &[ColumnId]) -> Result<Rows> {
        let sources = self.multi_type_fields.source_columns(columns);
        let rows = self.merge_stored_columns(slice, &sources)?;
        Ok(self.multi_type_fields.resolve(rows, columns))
    }

    /// The merged rows of one slice, with the values as they were written.
    pub(super) fn merge_stored_columns(
        &self,
        slice: TimeSpan,
        columns: &[ColumnId],
    ) -> Result<Rows> {
        let mut owned = self.read_files(slice, columns, ReadMode::WithVersions)?;
        let mut borrowed: Vec<&Rows> = Vec::new();
        for run in self.runs_within(slice) {
            match self.run_row_ranges(run, slice) {
                Some(ranges) => owned.push(run.rows.take_ranges(&ranges, Some(columns))?),
                None => borrowed.push(&run.rows),
            }
        }
        let sources: Vec<&Rows> = owned.iter().chain(borrowed).collect();
        let options = MergeOptions {
            ranks: None,
            columns: Some(columns),
            time: slice,
            tombstones: &self.tombstones,
            keep_empty_rows: self.keep_empty_rows,
        };
        merge(&sources, &options)
    }

    /// Reads the given stored columns within a time slice, and returns the rows of each file separately.
    pub(crate) fn read_files(
        &self,
        slice: TimeSpan,
        columns: &[ColumnId],
        mode: ReadMode,
    ) -> Result<Vec<Rows>> {
        let results = self.files_within(slice).map(|file| {
            let projection = self.file_projection(file, columns);
            let (footer, ranges) = self.rows_in_file(file, slice)?;
            self.data_files
                .read(file, &footer, &projection, &ranges, slice, mode)
        });
        results.collect()
    }

    pub(crate) fn files_within(&self, time: TimeSpan) -> impl Iterator<Item = &Arc<FileHandle>> {
        self.files
            .iter()
            .filter(move |file| file.time_span().overlaps(time))
    }

    pub(crate) fn runs_within(&self, time: TimeSpan) -> impl Iterator<Item = &SortedRun> {
        self.runs.iter().filter(move |run| run.overlaps(time))
    }

    /// A file's footer, and the positions of the selected series' rows within a time range. The table's lock is held
    /// only while the rows are selected, not while the file is read.
    pub(crate) fn rows_in_file(
        &self,
        file: &FileEntry,
        time: TimeSpan,
    ) -> Result<(Arc<Footer>, Vec<RowRange>)> {
        let footer = self.data_files.footer(file)?;
        let rows =
            self.with_own_series(|series| select_rows(&footer, time, series, self.selection()));
        Ok((footer, rows))
    }

    /// The given columns that a file contains, with their physical names. Skips fields dropped after it was written.
    pub(crate) fn file_projection(
        &self,
        file: &FileEntry,
        columns: &[ColumnId],
    ) -> Vec<(ColumnId, String)> {
        let has_column = file.column_lookup(columns.len());
        columns
            .iter()
            .filter_map(|id| {
                let column = self.columns.get(*id as usize)?;
                (has_column(&column.physical) && !self.is_field_dropped(file, &column.name))
                    .then(|| (*id, column.physical.clone()))
            })
            .collect()
    }

    /// Returns true if a field was dropped after everything in a file was written.
    #[must_use]
    pub fn is_field_dropped(&self, file: &FileEntry, field: &str) -> bool {
        self.tombstones.is_field_dropped(field, file.versions())
    }

    /// The series that have a point in the view.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn series_with_points(&self, series: &SeriesSet) -> Result<SeriesSet> {
        let sources = PointSources {
            table: &self.table,
            moment: &self.moment,
            runs: &self.runs,
            files: &self.files,
            tombstones: &self.tombstones,
            data_files: &self.data_files,
            time: self.time,
        };
        sources.series_with_points(series)
    }

    /// Returns a copy of the view restricted to `series`. The windows are unchanged, so existing read plans stay valid.
    #[must_use]
    pub fn for_series(&self, series: SeriesSet) -> ReadView {
        let mut view = self.clone();
        view.restrict(series);
        view
    }

    /// Returns a copy of the view restricted to `time`.
    #[must_use]
    pub fn within(&self, time: TimeSpan) -> ReadView {
        self.restricted_to_sources(time, self.files.iter(), &self.runs)
    }

    /// Returns a copy of the view restricted to `time` and to some of its sources. Unless these are all sources, `time`
    /// must lie outside the windows.
    pub(super) fn restricted_to_sources<'a>(
        &self,
        time: TimeSpan,
        files: impl IntoIterator<Item = &'a Arc<FileHandle>>,
        runs: &[SortedRun],
    ) -> ReadView {
        let time = self.time.intersect(time);
        let files = files.into_iter();
        let files = files.filter(|file| file.time_span().overlaps(time));
        let runs = runs.iter().filter(|run| run.overlaps(time));
        // Not a clone, which would touch every file for each of many short ranges.
        let mut view = Self {
            table: self.table.clone(),
            columns: self.columns.clone(),
            dropped_columns: self.dropped_columns.clone(),
            multi_type_fields: self.multi_type_fields.clone(),
            time,
            files: files.cloned().collect(),
            runs: runs.cloned().collect(),
            windows: Vec::new(),
            overlaps: Vec::new(),
            tombstones: self.tombstones.clone(),
            selection: self.selection.clone(),
            moment: self.moment.clone(),
            keep_empty_rows: self.keep_empty_rows,
            data_files: self.data_files.clone(),
            summaries: self.summaries.clone(),
        };

        // A shorter range has fewer overlaps, which need less joining.
        for time in source_overlaps(&view.files, &view.runs, time) {
            let known = self.overlaps.iter();
            (view.overlaps).extend(known.filter_map(|overlap| overlap.within(time)));
        }
        view.windows = view.find_windows();
        view
    }

    /// Makes merges return the points that have no value in the requested columns, as reads outside the windows do.
    pub fn keep_points_without_columns(&mut self) {
        self.keep_empty_rows = true;
    }

    /// Returns true if sources may still hold values that were deleted by their field, and so points that have no value left.
    #[must_use]
    pub fn has_dropped_fields(&self) -> bool {
        let mut tombstones = self.tombstones.iter();
        tombstones.any(|tombstone| tombstone.definition.hidden_fields().is_some())
    }

    /// All series that may have rows in the view.
    #[must_use]
    pub fn series(&self) -> SeriesSet {
        match &self.selection {
            Some(selection) => SeriesSet::clone(selection),
            None => self.with_own_series(|series| series.all()),
        }
    }

    /// Restricts the view to those of its series that are in `series`.
    ///
    /// If no series is left, the view drops its sources, so that no reader opens a file in vain. Call
    /// [`ReadView::check_indexed`] first, because the series may be in a file that the index does not know.
    pub fn select(&mut self, series: SeriesSet) {
        self.restrict(series);
        if self.selection().is_some_and(SeriesSet::is_empty) {
            self.files.clear();
            self.runs.clear();
            self.overlaps.clear();
        }

        if !self.windows.is_empty() {
            self.windows = self.find_windows();
        }
    }

    fn restrict(&mut self, mut series: SeriesSet) {
        if let Some(selected) = self.selection() {
            series &= selected;
        }
        self.selection = Some(Arc::new(series));
    }

    /// Returns true if a file stores one of the columns in a type other than the declared one, or in several types.
    pub(crate) fn needs_cast(&self, file: &FileEntry, columns: &[ColumnId]) -> bool {
        if self.multi_type_fields.is_empty() {
            return false;
        }
        let present =
            self.file_projection(file, &self.multi_type_fields.competing_columns(columns));
        let is_present = |column| present.iter().any(|(id, _)| *id == column);
        present
            .iter()
            .any(|(id, _)| self.multi_type_fields.is_cast(*id))
            || self.multi_type_fields.has_competing_columns(is_present)
    }

    /// The selected series, or `None` if all are selected.
    #[must_use]
    pub fn selection(&self) -> Option<&SeriesSet> {
        self.selection.as_deref()
    }

    /// The selected rows of a run within the view's time and outside of its windows, in
    /// parts of about `max_rows` rows.
    #[must_use]
    pub fn run_parts(&self, run: &SortedRun, max_rows: u64) -> Vec<RunPart> {
        let outside = self.unmerged_ranges();
        let mut parts = Vec::new();
        for series_rows in run.series_rows(self.selection()) {
            series_rows.visit_time_ranges(&run.rows, &outside, &mut |range| {
                run_part::push(&mut parts, run, range, max_rows);
            });
        }
        parts
    }

    /// The times of the view that are in none of its windows.
    #[must_use]
    pub fn unmerged_ranges(&self) -> Vec<TimeSpan> {
        debug_assert!(self.windows.is_sorted_by(|a, b| a.last < b.first));
        self.time.subtract(&self.windows)
    }

    /// The approximate number of rows that are merged for a slice.
    #[must_use]
    pub fn estimate_slice_rows(&self, slice: TimeSpan) -> u64 {
        let file_rows = self
            .files_within(slice)
            .map(|file| self.estimate_file_rows(file));
        file_rows.sum::<u64>() + self.estimate_memory_rows(slice)
    }

    /// The number of the selected series' rows within a slice, if each source has its rows spread evenly over its time
    /// and its series. [`ReadView::estimate_slice_rows`] counts whole files instead.
    #[must_use]
    pub fn prorate_slice_rows(&self, slice: TimeSpan) -> u64 {
        let in_files = self.files_within(slice).map(|file| {
            let source = file.time_span();
            rows_within(
                self.estimate_file_rows(file),
                source,
                source.intersect(slice),
            )
        });
        let in_runs = self.runs_within(slice).map(|run| {
            let series = run.max_series_count().max(1);
            let selected = self.selection().map_or(series, SeriesSet::len).min(series);
            prorated_rows(run, slice) * selected / series
        });
        in_files.chain(in_runs).sum()
    }

    /// The approximate number of the selected series' rows in a file, at any time.
    #[must_use]
    pub fn estimate_file_rows(&self, file: &FileEntry) -> u64 {
        match self.selection().map(SeriesSet::len) {
            Some(selected) if selected < file.series => file.rows / file.series * selected,
            _ => file.rows,
        }
    }

    /// The approximate number of rows of a run within a slice of time.
    pub(crate) fn estimate_run_rows(&self, run: &SortedRun, slice: TimeSpan) -> u64 {
        if !run.overlaps(slice) {
            return 0;
        }
        match &self.selection {
            Some(_) => {
                let ranges = self.run_row_ranges(run, slice);
                ranges.map_or(run.rows.len(), |ranges| {
                    ranges.iter().map(ExactSizeIterator::len).sum()
                }) as u64
            }
            // Counting the rows of each series would take longer than many queries.
            None => prorated_rows(run, slice),
        }
    }

    /// The row ranges of the selected series within a time range; `None` if they cover the whole run.
    pub(super) fn run_row_ranges(
        &self,
        run: &SortedRun,
        time: TimeSpan,
    ) -> Option<Vec<Range<usize>>> {
        let is_contained = time.covers(run.time_span());
        if is_contained && self.selection.is_none() {
            return None;
        }
        let mut ranges: Vec<Range<usize>> = Vec::new();
        for series_rows in run.series_rows(self.selection()) {
            series_rows.visit_time_ranges(&run.rows, &[time], &mut |range| {
                push_range(&mut ranges, range);
            });
        }
        Some(ranges)
    }

    /// Returns true if some of the data must first be fetched from a bucket.
    #[must_use]
    pub fn has_evicted_files(&self) -> bool {
        self.files
            .iter()
            .any(|file| self.data_files.is_evicted(file))
    }

    /// Checks that the index has all series of the view's files in a time range, so that a selection misses none.
    ///
    /// # Errors
    /// Names a file that a recovery has skipped.
    pub fn check_indexed(&self, time: TimeSpan) -> Result<()> {
        self.data_files.check_all_indexed(self.files_within(time))
    }

    /// The size of the cache for decoded pages, in bytes.
    #[must_use]
    pub fn page_cache_bytes(&self) -> u64 {
        self.data_files.page_cache().status().bytes_max
    }

    /// The local path of a file.
    #[must_use]
    pub fn local_path(&self, file: &FileEntry) -> std::path::PathBuf {
        self.data_files.local_path(file)
    }
}

/// How many of a source's `rows` lie in `part` of its time range, assuming that they are spread evenly.
fn rows_within(rows: u64, source: TimeSpan, part: TimeSpan) -> u64 {
    // A source whose rows all have the same time has no length.
    if part == source {
        return rows;
    }

    let length = |span: TimeSpan| span.last.abs_diff(span.first) as f64;
    let share = (length(part) / length(source)).clamp(0.0, 1.0);
    // SQL takes an estimate of 0 to mean that there are no rows.
    ((rows as f64 * share) as u64).max(1)
}

/// The approximate number of rows of a run within a slice of time, assuming that they are spread evenly over its spans.
fn prorated_rows(run: &SortedRun, slice: TimeSpan) -> u64 {
    let length = |span: TimeSpan| i128::from(span.last) - i128::from(span.first) + 1;
    let shared = |span| length(slice.intersect(span)).max(0);
    let overlap: i128 = run.time_spans().map(shared).sum();
    let total: i128 = run.time_spans().map(length).sum();

    let rows = run.rows.len() as i128 * overlap / total;
    rows.clamp(1, run.rows.len() as i128) as u64
}
