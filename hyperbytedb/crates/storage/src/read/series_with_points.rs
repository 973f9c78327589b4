//! Finds the series that have a point in a range of time.

use std::sync::Arc;

use arrow_array::Array;

use crate::catalog::record::ColumnDef;
use crate::error::Result;
use crate::files::FileHandle;
use crate::memtable::run::SortedRun;
use crate::parquet::access::DataFiles;
use crate::parquet::footer::Footer;
use crate::parquet::read::{ReadMode, select_rows};
use crate::read::file_part::has_no_nulls;
use crate::read::series_merge::{SeriesMergeSpec, SeriesMerger};
use crate::rows::Rows;
use crate::rows::merge::TombstoneFilter;
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;
use crate::table::Table;
use crate::table::tombstone::{DatabaseTombstone, Tombstones};
use crate::time_span::TimeSpan;

/// The number of rows, and their approximate size in bytes, that are read at once from files with dropped fields.
const BATCH_ROWS: u64 = 1 << 16;
const BATCH_BYTES: u64 = 16 << 20;

/// The sources of a measurement's points.
pub(crate) struct PointSources<'a> {
    pub table: &'a Table,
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
        let mut result = SeriesSet::new();
        for run in self.runs {
            if self.overlaps(run.min_time, run.max_time) {
                self.add_run(run, series, &mut result);
            }
        }
        for file in self.files {
            if result.len() == series.len() {
                break;
            }
            if self.overlaps(file.min_time, file.max_time) {
                self.add_file(file, &(series - &result), &mut result)?;
            }
        }
        Ok(result)
    }

    fn overlaps(&self, min: i64, max: i64) -> bool {
        !self.time.is_empty() && self.time.overlaps(TimeSpan::new(min, max))
    }

    /// Adds the candidate series that have a row in the time range.
    fn add_run(&self, run: &SortedRun, candidates: &SeriesSet, result: &mut SeriesSet) {
        // A few series are looked up; for many, it is faster to go through the run.
        let use_lookup = candidates.len() < run.rows.len() as u64 / 32;
        let mut tombstones = self.tombstones.iter();
        let drops_field = tombstones
            .any(|resolved| resolved.definition.fields().is_some() && resolved.applies_to_run(run));
        for series_rows in run.series_rows(use_lookup.then_some(candidates)) {
            let (id, range) = (series_rows.series, series_rows.rows());
            let is_visible = if drops_field {
                self.has_visible_value(&run.rows, id, range.start, range.end)
            } else {
                self.has_visible_row(&run.rows, id, range.start, range.end)
            };
            if candidates.contains(id) && is_visible {
                result.insert(id);
            }
        }
    }

    /// Returns true if one of the rows is in the time range and not deleted. The rows belong to one series and are
    /// sorted by time.
    fn has_visible_row(&self, rows: &Rows, id: SeriesId, from: usize, to: usize) -> bool {
        let first = from + rows.times[from..to].partition_point(|time| *time < self.time.first);
        let mut candidates = (first..to).take_while(|row| rows.times[*row] <= self.time.last);
        candidates.any(|row| {
            let time = rows.times[row];
            !self.tombstones.may_hide() || !self.tombstones.hides(id, time, rows.version(row))
        })
    }

    /// Like [`PointSources::has_visible_row`], but also requires a value whose field was not dropped. `rows` must hold
    /// all columns.
    fn has_visible_value(&self, rows: &Rows, id: SeriesId, from: usize, to: usize) -> bool {
        let mut candidates =
            (from..to).filter(|row| self.overlaps(rows.times[*row], rows.times[*row]));
        candidates.any(|row| {
            let time = rows.times[row];
            rows.columns.iter().any(|column| {
                let version = rows.value_version(column, row);
                !column.values.is_null(row)
                    && !self.tombstones.hides_value(column.id, id, time, version)
            })
        })
    }

    /// For a file with a dropped field, adds the candidate series that have a value in another field.
    fn add_by_values(
        &self,
        file: &Arc<FileHandle>,
        candidates: &SeriesSet,
        result: &mut SeriesSet,
    ) -> Result<()> {
        let (columns, tombstones): (Vec<ColumnDef>, Vec<Arc<DatabaseTombstone>>) = {
            let inner = self.table.read();
            let tombstones = self
                .tombstones
                .iter()
                .map(|resolved| resolved.definition.clone());
            (inner.columns.clone(), tombstones.collect())
        };
        let find_id = |key: &[u8]| self.table.read().series.find(key);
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
        result: &mut SeriesSet,
    ) -> Result<()> {
        let footer = self.data_files.footer(file)?;
        let dropped = self.tombstones.iter().map(|resolved| &resolved.definition);
        let dropped = dropped
            .filter(|tombstone| tombstone.fields().is_some() && tombstone.applies_to_file(file));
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
        if undecided.is_empty() {
            return Ok(());
        }
        if !dropped.is_empty() {
            return self.add_by_values(file, &undecided, result);
        }
        let ranges = select_rows(
            &footer,
            self.time,
            &self.table.read().series,
            Some(&undecided),
        );
        let rows =
            self.data_files
                .read(file, &footer, &[], (&ranges, self.time), ReadMode::Uncached)?;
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
        let mut present = Vec::new();
        let mut undecided = SeriesSet::new();
        let inner = self.table.read();
        footer.visit_spans(&inner.series, Some(candidates), &mut |span, id| {
            if !self.overlaps(span.min_time, span.max_time) {
                return;
            }
            let is_visible_at = |time: i64| {
                self.overlaps(time, time)
                    && !(has_tombstones && self.tombstones.hides(id, time, version))
            };
            if is_visible_at(span.min_time) || is_visible_at(span.max_time) {
                present.push(id);
            } else {
                undecided.insert(id);
            }
        });
        present.sort_unstable();
        result.extend(present);
        undecided
    }
}
