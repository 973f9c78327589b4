//! A part of an in-memory run: the rows that are processed in one step.

use std::ops::Range;

use crate::error::Result;
use crate::memtable::run::SortedRun;
use crate::rows::{ColumnId, Rows, push_range};
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;

/// A selection of row ranges in one run.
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

    /// Returns only the selected rows, with the given columns.
    ///
    /// # Errors
    /// When a column cannot be built.
    pub fn read(&self, columns: &[ColumnId]) -> Result<Rows> {
        self.run.rows.take_ranges(&self.ranges, Some(columns))
    }

    /// The series in the order of their rows, each with its number of rows.
    #[must_use]
    pub fn series_rows(&self) -> Vec<(SeriesId, u64)> {
        let mut counts: Vec<(SeriesId, u64)> = Vec::new();
        for (series, rows) in self.by_series() {
            match counts.last_mut() {
                // A series may have several ranges if rows in between are not selected.
                Some((previous, count)) if *previous == series => *count += rows.len() as u64,
                _ => counts.push((series, rows.len() as u64)),
            }
        }
        counts
    }

    /// The first or last rows of each series. `rows` tells how many, given the series and the number that it has.
    #[must_use]
    pub fn end_rows(&self, from_end: bool, rows: impl Fn(SeriesId, u64) -> u64) -> RunPart {
        let mut part = Self::new(&self.run);
        let mut by_series = self.by_series();
        for (series, total) in self.series_rows() {
            let rows = rows(series, total);
            let mut to_skip = if from_end {
                total.saturating_sub(rows)
            } else {
                0
            };
            let mut remaining = rows.min(total);
            let mut seen = 0;
            while seen < total
                && let Some((_, range)) = by_series.next()
            {
                seen += range.len() as u64;
                let skip = to_skip.min(range.len() as u64);
                let count = remaining.min(range.len() as u64 - skip);
                to_skip -= skip;
                remaining -= count;
                let start = range.start + skip as usize;
                part.push(start..start + count as usize);
            }
        }
        part
    }

    /// Splits the part into parts of at most `max_rows` rows, which must not be 0.
    #[must_use]
    pub fn split(&self, max_rows: u64) -> Vec<RunPart> {
        let mut parts = Vec::new();
        let step = max_rows as usize;
        for range in &self.ranges {
            for start in range.clone().step_by(step) {
                let end = range.end.min(start.saturating_add(step));
                push(&mut parts, &self.run, start..end, max_rows);
            }
        }
        parts
    }

    /// Restricts the part to the given series.
    #[must_use]
    pub fn for_series(&self, series: &SeriesSet) -> RunPart {
        let mut part = Self::new(&self.run);
        for (id, range) in self.by_series() {
            if series.contains(id) {
                part.push(range);
            }
        }
        part
    }
}

/// Adds a row range of one series to the last part, or starts a new part if the last would exceed `max_rows` rows.
pub(crate) fn push(parts: &mut Vec<RunPart>, run: &SortedRun, range: Range<usize>, max_rows: u64) {
    match parts.last_mut() {
        Some(part) if part.rows + range.len() as u64 <= max_rows => part.push(range),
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
    use arrow_array::{ArrayRef, Int64Array};
    use std::sync::Arc;

    #[test]
    fn part_of_a_run_keeps_its_ranges_and_can_select_first_or_last_rows() {
        let rows = Rows {
            series: vec![1, 1, 1, 2, 2, 3],
            times: vec![1, 2, 3, 1, 2, 9],
            versions: Versions::Uniform(crate::clock::Version(1)),
            columns: vec![Column {
                id: 0,
                values: (Arc::new(Int64Array::from_iter_values(0..6)) as ArrayRef).into(),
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
        assert_eq!(parts[0].read(&[0]).unwrap().times, [1, 3]);
        let edge_times = |part: usize, from_end, rows: u64| {
            parts[part]
                .end_rows(from_end, |_, _| rows)
                .read(&[0])
                .unwrap()
                .times
        };
        assert_eq!(edge_times(0, true, 1), [3]);
        assert_eq!(edge_times(0, false, 1), [1]);
        assert_eq!(edge_times(0, true, 2), [1, 3]);
        assert_eq!(edge_times(1, true, 1), [2, 9]);
        assert_eq!(edge_times(1, false, 5), [1, 2, 9]);
        assert_eq!(
            parts[1].for_series(&[3].into()).read(&[0]).unwrap().times,
            [9]
        );
        assert_eq!(parts[1].series_rows(), [(2, 2), (3, 1)]);
        let actual: Vec<_> = parts[1].by_series().collect();
        assert_eq!(actual, [(2, 3..5), (3, 5..6)]);
    }
}
