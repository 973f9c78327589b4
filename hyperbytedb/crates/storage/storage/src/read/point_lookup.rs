//! Reads the rows around given points, in pieces of bounded size.
//!
//! The index selects the series, so the work does not grow with the other series of the table. The points are halved
//! until their rows fit into memory, which also skips the times between distant points.

use std::collections::HashMap;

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

/// Points of the series with one key.
pub(crate) struct KeyPoints {
    pub key: Vec<u8>,
    /// Ascending and distinct.
    pub times: Vec<i64>,
}

impl KeyPoints {
    /// The span from the first time of any series to the last; `None` if there are no points.
    pub fn hull(points: &[Self]) -> Option<TimeSpan> {
        points
            .iter()
            .filter_map(|it| Some(TimeSpan::new(*it.times.first()?, *it.times.last()?)))
            .reduce(TimeSpan::hull)
    }
}

/// Takes a piece of rows, and for the id of each series its position among the wanted ones.
type VisitPiece<'a> = &'a mut dyn FnMut(Rows, &HashMap<SeriesId, usize>) -> Result<()>;

#[derive(Debug, Clone, Copy)]
struct SeriesPoints<'a> {
    series: SeriesId,
    times: &'a [i64],
}

impl SeriesPoints<'_> {
    fn has_time_within(self, span: TimeSpan) -> bool {
        let index = self.times.partition_point(|time| *time < span.first);
        self.times.get(index).is_some_and(|time| *time <= span.last)
    }
}

impl ReadView {
    /// Passes merged rows to `visit` that include all of `wanted` which exist. Their values are as they were written,
    /// so a field may have several columns, and no cast hides a value. Within one piece, no row of a series is left out
    /// between its first and its last. `columns` must be sorted.
    ///
    /// # Errors
    /// When a file is missing or corrupt, or `visit` fails.
    pub(crate) fn look_up_keys(
        &self,
        wanted: &[KeyPoints],
        columns: &[ColumnId],
        visit: VisitPiece<'_>,
    ) -> Result<()> {
        self.check_indexed(self.time)?;

        let find = |key: &[u8]| self.with_own_series(|series| series.find(key));
        let positions: HashMap<SeriesId, usize> = (wanted.iter().enumerate())
            .filter_map(|(position, it)| Some((find(&it.key)?, position)))
            .collect();

        let mut points: Vec<SeriesPoints<'_>> = positions
            .iter()
            .map(|(id, position)| SeriesPoints {
                series: *id,
                times: &wanted[*position].times,
            })
            .collect();
        // Neighbours in this order share the pages of a file.
        points.sort_unstable_by_key(|it| &wanted[positions[&it.series]].key);

        self.look_up_points(&points, columns, &mut |rows| visit(rows, &positions))
    }

    fn look_up_points(
        &self,
        points: &[SeriesPoints<'_>],
        columns: &[ColumnId],
        visit: &mut dyn FnMut(Rows) -> Result<()>,
    ) -> Result<()> {
        let spans = points
            .iter()
            .filter_map(|it| Some(TimeSpan::new(*it.times.first()?, *it.times.last()?)));
        let Some(time) = spans.reduce(TimeSpan::hull) else {
            return Ok(());
        };

        if let Some(gap) = self.evicted_file_between(points, time) {
            for half in split_at_time(points, gap.first) {
                self.look_up_points(&half, columns, visit)?;
            }
            return Ok(());
        }

        let view = self.for_series(points.iter().map(|it| it.series).collect());
        let bytes = view.estimate_bytes(time)?;
        if bytes == 0 {
            return Ok(());
        }

        let is_one_point = points.len() == 1 && time.first == time.last;
        if bytes <= PIECE_BYTES_MAX || is_one_point {
            return visit(view.merge_stored_columns(time, columns)?);
        }

        for half in halve(points) {
            self.look_up_points(&half, columns, visit)?;
        }
        Ok(())
    }

    /// The times of a file that would have to be downloaded, although none of the points can be in it. Of several, it
    /// takes the middle one, which keeps the recursion shallow.
    fn evicted_file_between(
        &self,
        points: &[SeriesPoints<'_>],
        time: TimeSpan,
    ) -> Option<TimeSpan> {
        let mut gaps: Vec<TimeSpan> = self
            .files_within(time)
            .filter(|file| self.data_files.is_evicted(file))
            .map(|file| file.time_span())
            .filter(|span| !points.iter().any(|it| it.has_time_within(*span)))
            .collect();
        gaps.sort_unstable();
        gaps.get(gaps.len() / 2).copied()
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

/// The points before a time, and the others.
fn split_at_time<'a>(points: &[SeriesPoints<'a>], time: i64) -> [Vec<SeriesPoints<'a>>; 2] {
    let mut halves = [Vec::new(), Vec::new()];
    for &SeriesPoints { series, times } in points {
        let (earlier, later) = times.split_at(times.partition_point(|other| *other < time));
        for (half, times) in halves.iter_mut().zip([earlier, later]) {
            if !times.is_empty() {
                half.push(SeriesPoints { series, times });
            }
        }
    }
    halves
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
