//! Rows of a run in memory that are processed at once.

use std::ops::Range;

use crate::memtable::run::SortedRun;
use crate::rows::{ColumnId, Rows, push_range};
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;

/// Some rows of some series of a run.
#[derive(Debug, Clone)]
pub struct RunPart {
    /// The whole run.
    pub run: SortedRun,
    /// The selected rows, in ascending order.
    pub ranges: Vec<Range<usize>>,
    pub rows: u64,
}

impl RunPart {
    fn new(run: &SortedRun) -> Self {
        Self {
            run: run.clone(),
            ranges: Vec::new(),
            rows: 0,
        }
    }

    fn push(&mut self, range: Range<usize>) {
        self.rows += range.len() as u64;
        push_range(&mut self.ranges, range);
    }

    /// The series in the order of the rows, each with its rows.
    pub fn by_series(&self) -> impl Iterator<Item = (SeriesId, Range<usize>)> + '_ {
        let ranges = self.ranges.iter();
        ranges.flat_map(|range| self.run.by_series_in(range.clone()))
    }

    /// The selected rows alone, with the given columns.
    #[must_use]
    pub fn read(&self, columns: &[ColumnId]) -> Rows {
        self.run.rows.ranges(&self.ranges, Some(columns))
    }

    /// The series in the order of their rows, each with its number of rows.
    #[must_use]
    pub fn series_rows(&self) -> Vec<(SeriesId, u64)> {
        let mut all: Vec<(SeriesId, u64)> = Vec::new();
        for (series, rows) in self.by_series() {
            match all.last_mut() {
                // A series may have several ranges if rows in between are not selected.
                Some((before, count)) if *before == series => *count += rows.len() as u64,
                _ => all.push((series, rows.len() as u64)),
            }
        }
        all
    }

    /// The first `rows` rows of each series, or the last.
    #[must_use]
    pub fn ends(&self, last: bool, rows: u64) -> RunPart {
        let mut ends = Self::new(&self.run);
        let mut by_series = self.by_series();
        for (_, all) in self.series_rows() {
            let mut skipped = if last { all.saturating_sub(rows) } else { 0 };
            let mut left = rows.min(all);
            let mut seen = 0;
            while seen < all
                && let Some((_, range)) = by_series.next()
            {
                seen += range.len() as u64;
                let skip = skipped.min(range.len() as u64);
                let taken = left.min(range.len() as u64 - skip);
                (skipped, left) = (skipped - skip, left - taken);
                let start = range.start + skip as usize;
                ends.push(start..start + taken as usize);
            }
        }
        ends
    }

    /// The rows of some of its series.
    #[must_use]
    pub fn of(&self, series: &SeriesSet) -> RunPart {
        let mut part = Self::new(&self.run);
        for (of, range) in self.by_series() {
            if series.contains(of) {
                part.push(range);
            }
        }
        part
    }
}

/// Adds a range of one series of a run to the last of its parts, or starts a new part if that one has `rows_max` rows.
pub(crate) fn push(parts: &mut Vec<RunPart>, run: &SortedRun, range: Range<usize>, rows_max: u64) {
    match parts.last_mut() {
        Some(part) if part.rows + range.len() as u64 <= rows_max => part.push(range),
        _ => {
            let mut part = RunPart::new(run);
            part.push(range);
            parts.push(part);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::{Column, Versions};
    use arrow_array::Int64Array;
    use std::sync::Arc;

    #[test]
    fn parts_hold_whole_ranges_and_know_the_ends() {
        let rows = Rows {
            series: vec![1, 1, 1, 2, 2, 3],
            times: vec![1, 2, 3, 1, 2, 9],
            versions: Versions::One(crate::clock::Version(1)),
            columns: vec![Column {
                id: 0,
                values: Arc::new(Int64Array::from_iter_values(0..6)),
                value_versions: None,
            }],
        };
        let run = SortedRun::new(rows).expect("rows");
        let mut parts = Vec::new();
        for range in [0..1, 2..3, 3..5, 5..6] {
            push(&mut parts, &run, range, 3);
        }
        assert_eq!(parts.len(), 2);
        assert_eq!(parts[0].ranges, [0..1, 2..3]);
        assert_eq!(parts[1].ranges.first(), Some(&(3..6)));
        assert_eq!(parts[0].read(&[0]).times, [1, 3]);
        let ends = |part: usize, last, rows| parts[part].ends(last, rows).read(&[0]).times;
        assert_eq!(ends(0, true, 1), [3]);
        assert_eq!(ends(0, false, 1), [1]);
        assert_eq!(ends(0, true, 2), [1, 3]);
        assert_eq!(ends(1, true, 1), [2, 9]);
        assert_eq!(ends(1, false, 5), [1, 2, 9]);
        assert_eq!(parts[1].of(&[3].into()).read(&[0]).times, [9]);
        assert_eq!(parts[1].series_rows(), [(2, 2), (3, 1)]);
        let found: Vec<_> = parts[1].by_series().collect();
        assert_eq!(found, [(2, 3..5), (3, 5..6)]);
    }
}
