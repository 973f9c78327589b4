//! Reads the rows around given points, in pieces of bounded size.
//!
//! The index selects the series, so the work does not grow with the other series of the table. The points are halved
//! until their rows fit into memory, which also skips the times between distant points.

use points::TimeSpan;

use crate::error::Result;
use crate::files::FileHandle;
use crate::parquet::read::ReadMode;
use crate::read::view::ReadView;
use crate::rows::{ColumnId, Rows};
use crate::series::SeriesId;

/// The approximate memory limit for the rows that are read at once, in bytes.
const PIECE_BYTES_MAX: u64 = 8 << 20;
/// Up to this many rows of a file are counted exactly, by reading their times.
const COUNTED_ROWS_MAX: u64 = 1 << 16;

/// Points of one series.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SeriesPoints<'a> {
    pub series: SeriesId,
    /// Ascending and distinct.
    pub times: &'a [i64],
}

impl ReadView {
    /// Passes merged rows to `visit` that include all of `points` which exist. Their values are as they were written,
    /// so a field may have several columns, and no cast hides a value. `columns` must be sorted.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub(crate) fn look_up_points(
        &self,
        points: &[SeriesPoints<'_>],
        columns: &[ColumnId],
        visit: &mut dyn FnMut(Rows),
    ) -> Result<()> {
        let spans = points
            .iter()
            .filter_map(|it| Some(TimeSpan::new(*it.times.first()?, *it.times.last()?)));
        let Some(time) = spans.reduce(TimeSpan::hull) else {
            return Ok(());
        };

        let view = self.for_series(points.iter().map(|it| it.series).collect());
        let bytes = view.estimate_bytes(time)?;
        if bytes == 0 {
            return Ok(());
        }

        let is_one_point = points.len() == 1 && time.first == time.last;
        if bytes <= PIECE_BYTES_MAX || is_one_point {
            visit(view.merge_stored_columns(time, columns)?);
            return Ok(());
        }

        for half in halve(points) {
            self.look_up_points(&half, columns, visit)?;
        }
        Ok(())
    }

    /// The approximate memory of the selected series' rows in a time range.
    fn estimate_bytes(&self, time: TimeSpan) -> Result<u64> {
        let mut bytes = 0;
        for file in self.files_within(time) {
            bytes += self.estimate_file_bytes(file, time)?;
        }

        for run in self.runs_within(time) {
            let rows = self
                .run_row_ranges(run, time)
                .map_or(run.rows.len(), |ranges| {
                    ranges.iter().map(ExactSizeIterator::len).sum()
                });
            let row_bytes = run.rows.data_bytes() / run.rows.len().max(1);
            bytes += (rows * row_bytes.max(1)) as u64;
        }
        Ok(bytes)
    }

    fn estimate_file_bytes(&self, file: &FileHandle, time: TimeSpan) -> Result<u64> {
        let (footer, ranges) = self.rows_in_file(file, time)?;
        let row_bytes = footer.sparse_row_bytes().max(1);
        let rows_in_pages: u64 = ranges.iter().map(|range| range.rows).sum();
        if rows_in_pages * row_bytes <= PIECE_BYTES_MAX || rows_in_pages > COUNTED_ROWS_MAX {
            return Ok(rows_in_pages * row_bytes);
        }

        // A page of long texts may exceed the limit by itself, however short the time range is.
        let rows =
            self.data_files
                .read(file, &footer, &[], &ranges, time, ReadMode::UncachedValues)?;
        Ok(rows.len() as u64 * row_bytes)
    }
}

/// Divides several series, or else the times of one.
fn halve<'a>(points: &[SeriesPoints<'a>]) -> [Vec<SeriesPoints<'a>>; 2] {
    if let [SeriesPoints { series, times }] = *points {
        let (earlier, later) = times.split_at(times.len() / 2);
        return [earlier, later].map(|times| vec![SeriesPoints { series, times }]);
    }

    let (first, second) = points.split_at(points.len() / 2);
    [first.to_vec(), second.to_vec()]
}
