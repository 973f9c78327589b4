//! Finds the series that have a point in a range of time.

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;

use points::TimeSpan;

use crate::error::Result;
use crate::files::FileHandle;
use crate::memtable::run::SortedRun;
use crate::parquet::access::DataFiles;
use crate::parquet::footer::Footer;
use crate::parquet::read::{ReadMode, select_rows};
use crate::read::file_part::has_no_nulls;
use crate::read::series_merge::{SeriesMergeSpec, SeriesMerger};
use crate::read::view::ReadView;
use crate::rows::Rows;
use crate::series::SeriesId;
use crate::series::budget::{IndexBudget, set_steps};
use crate::series::moment::IndexMoment;
use crate::series::tag_index::{SeriesSet, collect_series};
use crate::table::Table;
use crate::table::column_list::ColumnList;
use crate::table::tombstone::{DatabaseTombstone, Tombstones};

/// The number of rows, and their approximate size in bytes, that are read at once from files with dropped fields.
const BATCH_ROWS: u64 = 1 << 16;
const BATCH_BYTES: u64 = 16 << 20;

/// Tombstones are selected for this many rows at once. A correction leaves hundreds in one series, each for a short time.
const CHECKED_ROWS: usize = 4096;

/// Looking up one series in a footer or a run takes as long as going through this many of its series or rows.
const LOOKUP_RATIO: u64 = 32;
/// The steps of an [`IndexBudget`] to open a file, and to parse each series in its footer.
const OPEN_FILE_STEPS: u64 = 1600;
const PARSE_SERIES_STEPS: u64 = 8;
/// The steps to read the timestamps of one series from a file.
const READ_SERIES_STEPS: u64 = 1024;
/// The steps for each series of a file whose values must be read.
const MERGE_SERIES_STEPS: u64 = 128;

impl ReadView {
    /// Returns true if a file holds values of a dropped field. [`ReadView::series_with_points`] may then go through
    /// the whole file, however few series it is asked about.
    #[must_use]
    pub fn has_dropped_values_in_files(&self) -> bool {
        self.tombstones.iter().any(|tombstone| {
            tombstone.definition.hidden_fields().is_some()
                && self
                    .files
                    .iter()
                    .any(|file| tombstone.applies_to_file(file))
        })
    }

    /// Like [`ReadView::series_with_points`], but within a budget. Any limit rules out files that are only in a bucket.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn series_with_points_within(
        &self,
        series: &SeriesSet,
        budget: &IndexBudget,
    ) -> Result<SeriesSet> {
        // Most series are in the latest files.
        let mut files = self.files.clone();
        files.sort_by_key(|file| Reverse(file.max_time));
        let sources = PointSources {
            table: &self.table,
            moment: &self.moment,
            runs: &self.runs,
            files: &files,
            tombstones: &self.tombstones,
            data_files: &self.data_files,
            time: self.time,
        };
        sources.series_with_points_within(series, budget)
    }
}

/// The sources of a measurement's points.
pub(crate) struct PointSources<'a> {
    pub table: &'a Table,
    /// The moment at which the table had these sources.
    pub moment: &'a IndexMoment,
    pub runs: &'a [SortedRun],
    pub files: &'a [Arc<FileHandle>],
    pub tombstones: &'a Tombstones,
    pub data_files: &'a DataFiles,
    /// Nanoseconds, both ends included.
    pub time: TimeSpan,
}

impl PointSources<'_> {
    /// Returns the series that have a visible point in the time range. Rows in memory are checked directly. For a file,
    /// the first and last timestamp of each series are taken from the footer, and the other timestamps are read only if
    /// neither of these is a visible point in the range.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn series_with_points(&self, series: &SeriesSet) -> Result<SeriesSet> {
        self.series_with_points_within(series, &IndexBudget::unlimited())
    }

    fn series_with_points_within(
        &self,
        series: &SeriesSet,
        budget: &IndexBudget,
    ) -> Result<SeriesSet> {
        let mut result = SeriesSet::new();
        // The search ends only when every series is found or every source is read.
        let in_files: u64 = self.files.iter().map(|file| file.series).sum();
        if !budget.require(series.len().min(in_files)) {
            return Ok(result);
        }

        let series_count = self.moment.series_count;
        for run in self.runs {
            if result.len() == series.len() {
                break;
            }
            if self.time.overlaps(run.time_span()) {
                let candidates = series - &result;
                let rows = run.rows.len() as u64;
                let steps = (candidates.len() * LOOKUP_RATIO).min(rows.min(series_count));
                if !budget.spend(set_steps(series) + steps) {
                    break;
                }
                self.add_run(run, &candidates, &mut result);
            }
        }

        for file in self.files {
            if result.len() == series.len() {
                break;
            }
            if self.time.overlaps(file.time_span()) {
                let candidates = series - &result;
                let steps = (candidates.len() * LOOKUP_RATIO).min(file.series);
                if !budget.spend(self.footer_steps(file))
                    || !budget.spend(set_steps(series) + steps)
                {
                    break;
                }
                self.add_file(file, &candidates, budget, &mut result)?;
            }
        }

        Ok(result)
    }

    /// The steps to get the footer of a file.
    fn footer_steps(&self, file: &FileHandle) -> u64 {
        if self.data_files.is_evicted(file) {
            u64::MAX
        } else if self.data_files.has_cached_footer(file) {
            LOOKUP_RATIO
        } else {
            OPEN_FILE_STEPS + file.series * PARSE_SERIES_STEPS
        }
    }

    /// Adds the candidate series that have a row in the time range.
    fn add_run(&self, run: &SortedRun, candidates: &SeriesSet, result: &mut SeriesSet) {
        // A few series are looked up; for many, it is faster to go through the run.
        let use_lookup = candidates.len() < run.rows.len() as u64 / LOOKUP_RATIO;
        let mut tombstones = self.tombstones.iter();
        let drops_field = tombstones.any(|resolved| {
            resolved.definition.hidden_fields().is_some() && resolved.applies_to_run(run)
        });
        for series_rows in run.series_rows(use_lookup.then_some(candidates)) {
            let id = series_rows.series;
            let range = series_rows.rows();
            if !candidates.contains(id) {
                continue;
            }
            let is_visible = if drops_field {
                self.has_visible_value(&run.rows, id, range.start, range.end)
            } else {
                self.has_visible_row(&run.rows, id, range.start, range.end)
            };
            if is_visible {
                result.insert(id);
            }
        }
    }

    /// Returns true if one of the rows is in the time range and not deleted. The rows belong to one series and are
    /// sorted by time.
    fn has_visible_row(&self, rows: &Rows, id: SeriesId, from: usize, to: usize) -> bool {
        self.any_row(rows, id, from..to, |tombstones, row| {
            !tombstones.hides(id, rows.times[row], rows.version(row))
        })
    }

    /// Like [`PointSources::has_visible_row`], but also requires a value whose field was not dropped. `rows` must hold
    /// all columns.
    fn has_visible_value(&self, rows: &Rows, id: SeriesId, from: usize, to: usize) -> bool {
        self.any_row(rows, id, from..to, |tombstones, row| {
            let time = rows.times[row];
            rows.columns.iter().any(|column| {
                let version = rows.value_version(column, row);
                column.values.is_valid(row) && !tombstones.hides_value(column.id, id, time, version)
            })
        })
    }

    /// Tests those rows of a series that are in the time range, each with the tombstones that may hide it.
    fn any_row(
        &self,
        rows: &Rows,
        id: SeriesId,
        range: Range<usize>,
        is_visible: impl Fn(&Tombstones, usize) -> bool,
    ) -> bool {
        let range = rows.clip_to_time(range, self.time);
        let of_series = self.tombstones.for_series(id);

        range.clone().step_by(CHECKED_ROWS).any(|first| {
            let end = range.end.min(first + CHECKED_ROWS);
            let nearby = of_series.within(TimeSpan::new(rows.times[first], rows.times[end - 1]));
            (first..end).any(|row| is_visible(&nearby, row))
        })
    }

    /// For a file with a dropped field, adds the candidate series that have a value in another field.
    fn add_by_values(
        &self,
        file: &Arc<FileHandle>,
        candidates: &SeriesSet,
        result: &mut SeriesSet,
    ) -> Result<()> {
        let (columns, tombstones): (ColumnList, Vec<Arc<DatabaseTombstone>>) = {
            let inner = self.table.read();
            let tombstones = self
                .tombstones
                .iter()
                .map(|resolved| resolved.definition.clone());
            (inner.columns.clone(), tombstones.collect())
        };
        let find_id = |key: &[u8]| self.table.read().series.at(self.moment).find(key);
        let is_candidate = |key: &[u8]| find_id(key).is_some_and(|id| candidates.contains(id));
        let mut merger = SeriesMerger::new(SeriesMergeSpec {
            data_files: self.data_files,
            files: std::slice::from_ref(file),
            runs: &[],
            filter: Some(&is_candidate),
            columns: &columns,
            tombstones: &tombstones,
            time: self.time,
            max_rows: BATCH_ROWS,
            max_bytes: BATCH_BYTES,
        })?;
        while let Some(batch) = merger.next_batch()? {
            let batch_series = batch.rows.by_series();
            result
                .extend(batch_series.filter_map(|(index, _)| find_id(&batch.keys[index as usize])));
        }
        Ok(())
    }

    fn add_file(
        &self,
        file: &Arc<FileHandle>,
        candidates: &SeriesSet,
        budget: &IndexBudget,
        result: &mut SeriesSet,
    ) -> Result<()> {
        let footer = self.data_files.footer(file)?;
        let dropped = self.tombstones.iter().map(|resolved| &resolved.definition);
        let dropped = dropped.filter(|tombstone| {
            tombstone.hidden_fields().is_some() && tombstone.applies_to_file(file)
        });
        let dropped: Vec<&Arc<DatabaseTombstone>> = dropped.collect();

        // If a remaining field has no nulls, every row has a visible value.
        let has_dense_field = file.columns.iter().any(|column| {
            !dropped
                .iter()
                .any(|tombstone| tombstone.applies_to_field(&column.name))
                && has_no_nulls(&footer, &column.physical) == Some(true)
        });
        let undecided = if dropped.is_empty() || has_dense_field {
            self.add_by_bounds(file, &footer, candidates, result)
        } else {
            candidates.clone()
        };

        let read_steps = if dropped.is_empty() {
            (undecided.len() * READ_SERIES_STEPS).min(file.rows)
        } else {
            file.series * MERGE_SERIES_STEPS + file.rows
        };
        if undecided.is_empty() || !budget.spend(read_steps) {
            return Ok(());
        }
        if !dropped.is_empty() {
            return self.add_by_values(file, &undecided, result);
        }

        let ranges = select_rows(
            &footer,
            self.time,
            &self.table.read().series.at(self.moment),
            Some(&undecided),
        );
        let rows =
            self.data_files
                .read(file, &footer, &[], &ranges, self.time, ReadMode::Uncached)?;
        // The rows are in file order, so their series ids may not be ascending.
        for (id, range) in rows.by_series() {
            if self.has_visible_row(&rows, id, range.start, range.end) {
                result.insert(id);
            }
        }
        Ok(())
    }

    /// Adds the series whose first or last row in a file is visible, and returns those whose rows must be read.
    fn add_by_bounds(
        &self,
        file: &FileHandle,
        footer: &Footer,
        candidates: &SeriesSet,
        result: &mut SeriesSet,
    ) -> SeriesSet {
        let has_tombstones = self
            .tombstones
            .iter()
            .any(|tombstone| tombstone.applies_to_file(file));

        // If the file stores no versions, all rows have its highest version. Otherwise, assume the lowest: a row that
        // is visible at that version is also visible at any higher one.
        let version = if file.has_versions {
            file.min_version
        } else {
            file.max_version
        };

        // Where the whole footer is read, the time rules out series faster than the set of candidates does.
        let checks_time_first =
            candidates.len() >= file.series / LOOKUP_RATIO && !self.time.covers(file.time_span());
        let selection = (!checks_time_first).then_some(candidates);

        let mut present = Vec::new();
        let mut undecided = Vec::new();
        let inner = self.table.read();
        footer.visit_spans(&inner.series.at(self.moment), selection, &mut |span, id| {
            if !self
                .time
                .overlaps(TimeSpan::new(span.min_time, span.max_time))
                || checks_time_first && !candidates.contains(id)
            {
                return;
            }

            let is_visible_at = |time: i64| {
                self.time.contains(time)
                    && !(has_tombstones && self.tombstones.hides(id, time, version))
            };
            if is_visible_at(span.min_time) || is_visible_at(span.max_time) {
                present.push(id);
            } else {
                undecided.push(id);
            }
        });
        drop(inner);

        *result |= collect_series(present);
        collect_series(undecided)
    }
}
