//! Finds the series that have a point in a range of time.

use std::sync::Arc;

use arrow_array::Array;

use crate::catalog::record::ColumnDef;
use crate::error::Result;
use crate::files::FileHandle;
use crate::memtable::run::SortedRun;
use crate::parquet::access::DataFiles;
use crate::parquet::footer::Footer;
use crate::parquet::read::{Reading, select_rows};
use crate::read::file_part::is_complete;
use crate::read::series_walk::{SeriesWalk, Walk};
use crate::rows::Rows;
use crate::rows::merge::Hide;
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;
use crate::table::Table;
use crate::table::tombstone::{DatabaseTombstone, Tombstones};

/// The number of rows, and their approximate bytes in memory, that are read at once where fields were dropped.
const PORTION_ROWS: u64 = 1 << 16;
const PORTION_BYTES: u64 = 16 << 20;

/// The sources of a measurement's points.
pub(crate) struct Sources<'a> {
    pub table: &'a Table,
    pub runs: &'a [SortedRun],
    pub files: &'a [Arc<FileHandle>],
    pub tombstones: &'a Tombstones,
    pub data: &'a DataFiles,
    /// Nanoseconds, both ends included.
    pub time: (i64, i64),
}

impl Sources<'_> {
    /// The series that have a visible point in the time range. Reads points in memory, and for files only the bounds of
    /// a series' times. The times themselves are read only if neither bound is a visible point in the range.
    ///
    /// # Errors
    /// When a file is missing or damaged.
    pub fn present(&self, series: &SeriesSet) -> Result<SeriesSet> {
        let mut found = SeriesSet::new();
        for run in self.runs {
            if self.meets(run.min_time, run.max_time) {
                self.add_run(run, series, &mut found);
            }
        }
        for file in self.files {
            if found.len() == series.len() {
                break;
            }
            if self.meets(file.min_time, file.max_time) {
                self.add_file(file, &(series - &found), &mut found)?;
            }
        }
        Ok(found)
    }

    fn meets(&self, min: i64, max: i64) -> bool {
        min <= self.time.1 && max >= self.time.0
    }

    /// Adds the wanted series that have a row in the time range.
    fn add_run(&self, run: &SortedRun, wanted: &SeriesSet, found: &mut SeriesSet) {
        // A few series are looked up; for many, it is faster to go through the run.
        let few = wanted.len() < run.rows.len() as u64 / 32;
        let mut stones = self.tombstones.iter();
        let drops_field = stones.any(|own| own.stone.fields().is_some() && own.concerns_run(run));
        for of in run.series_rows(few.then_some(wanted)) {
            let (id, part) = (of.series, of.rows());
            let is_visible = match drops_field {
                true => self.has_visible_value(&run.rows, id, part.start, part.end),
                false => self.has_visible(&run.rows, id, part.start, part.end),
            };
            if wanted.contains(id) && is_visible {
                found.insert(id);
            }
        }
    }

    /// Returns true if one of the rows is in the time range and not deleted. The rows belong to one series and are
    /// sorted by time.
    fn has_visible(&self, rows: &Rows, id: SeriesId, from: usize, to: usize) -> bool {
        let first = from + rows.times[from..to].partition_point(|at| *at < self.time.0);
        let mut places = (first..to).take_while(|row| rows.times[*row] <= self.time.1);
        places.any(|row| {
            let at = rows.times[row];
            !self.tombstones.any() || !self.tombstones.hides(id, at, rows.version(row))
        })
    }

    /// As [`Sources::has_visible`], for rows with all their values.
    fn has_visible_value(&self, rows: &Rows, id: SeriesId, from: usize, to: usize) -> bool {
        let mut places = (from..to).filter(|row| self.meets(rows.times[*row], rows.times[*row]));
        places.any(|row| {
            let at = rows.times[row];
            rows.columns.iter().any(|column| {
                let version = rows.value_version(column, row);
                !column.values.is_null(row)
                    && !self.tombstones.hides_value(column.id, id, at, version)
            })
        })
    }

    /// Adds the wanted series of a file with a dropped field that have a value of another one.
    fn add_values(
        &self,
        file: &Arc<FileHandle>,
        wanted: &SeriesSet,
        found: &mut SeriesSet,
    ) -> Result<()> {
        let (columns, tombstones): (Vec<ColumnDef>, Vec<Arc<DatabaseTombstone>>) = {
            let inner = self.table.read();
            let stones = self.tombstones.iter().map(|held| held.stone.clone());
            (inner.columns.clone(), stones.collect())
        };
        let id_of = |key: &[u8]| self.table.read().series.find(key);
        let is_wanted = |key: &[u8]| id_of(key).is_some_and(|id| wanted.contains(id));
        let mut walk = SeriesWalk::new(Walk {
            data: self.data,
            files: std::slice::from_ref(file),
            runs: &[],
            wants: Some(&is_wanted),
            columns: &columns,
            tombstones: &tombstones,
            time: self.time,
            rows_max: PORTION_ROWS,
            bytes_max: PORTION_BYTES,
        })?;
        while let Some(portion) = walk.next_portion()? {
            let present = portion.rows.by_series();
            found.extend(present.filter_map(|(at, _)| id_of(&portion.keys[at as usize])));
        }
        Ok(())
    }

    fn add_file(
        &self,
        file: &Arc<FileHandle>,
        wanted: &SeriesSet,
        found: &mut SeriesSet,
    ) -> Result<()> {
        let footer = self.data.footer(file)?;
        let dropped = self.tombstones.iter().map(|held| &held.stone);
        let dropped = dropped.filter(|own| own.fields().is_some() && own.concerns_file(file));
        let dropped: Vec<&Arc<DatabaseTombstone>> = dropped.collect();
        // If a remaining field has no nulls, every row has a visible value.
        let has_others = file.columns.iter().any(|own| {
            !dropped.iter().any(|stone| stone.has_field(&own.name))
                && is_complete(&footer, &own.physical) == Some(true)
        });
        let unsure = match dropped.is_empty() || has_others {
            true => self.add_ranges(file, &footer, wanted, found),
            false => wanted.clone(),
        };
        if unsure.is_empty() {
            return Ok(());
        }
        if !dropped.is_empty() {
            return self.add_values(file, &unsure, found);
        }
        let chosen = select_rows(&footer, self.time, &self.table.read().series, Some(&unsure));
        let rows = self
            .data
            .read(file, &footer, &[], (&chosen, self.time), Reading::Once)?;
        // In the order of the file, where ids need not be ascending.
        for (id, part) in rows.by_series() {
            if self.has_visible(&rows, id, part.start, part.end) {
                found.insert(id);
            }
        }
        Ok(())
    }

    /// Adds the series of a file whose first or last row decides, and returns those whose rows must be read.
    fn add_ranges(
        &self,
        file: &FileHandle,
        footer: &Footer,
        wanted: &SeriesSet,
        found: &mut SeriesSet,
    ) -> SeriesSet {
        let concerned = self
            .tombstones
            .iter()
            .any(|stone| stone.concerns_file(file));
        // Without versions in the file, all rows have its highest version. With versions, a row that would be visible
        // with the lowest one is visible in any case.
        let version = if file.has_versions {
            file.min_version
        } else {
            file.max_version
        };
        let mut present = Vec::new();
        let mut unsure = SeriesSet::new();
        let inner = self.table.read();
        footer.visit_ranges(&inner.series, Some(wanted), &mut |range, id| {
            if !self.meets(range.min_time, range.max_time) {
                return;
            }
            let decides = |at: i64| {
                self.meets(at, at) && !(concerned && self.tombstones.hides(id, at, version))
            };
            if decides(range.min_time) || decides(range.max_time) {
                present.push(id);
            } else {
                unsure.insert(id);
            }
        });
        present.sort_unstable();
        found.extend(present);
        unsure
    }
}
