//! For a file that spans several partitions, tracks which partitions have rows, and in which of them each column has
//! values. A query that selects all fields needs this, because it returns only the fields that have values in the shard
//! groups that its time range touches.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use points::TimeSpan;

use crate::catalog::file::FileEntry;
use crate::rows::{ColumnId, Rows};

/// The maximum number of time spans recorded for a file's rows, or for one column. Beyond that, spans are merged.
const MAX_SPANS: usize = 32;

/// Returns true if a file's spans may cover partitions without values: they were merged, or the file has none. A rebuilt
/// catalog has none, and earlier versions recorded none for a file without gaps.
#[must_use]
pub fn has_inexact_spans(file: &FileEntry, partition_ns: i64) -> bool {
    let partition = |time: i64| time.div_euclid(partition_ns.max(1));
    if partition(file.min_time) == partition(file.max_time) {
        return false;
    }

    let has_none = file.row_spans.is_empty() && file.column_spans.is_empty();
    let mut lists = file.column_spans.values().chain([&file.row_spans]);
    has_none || lists.any(|spans| spans.len() == MAX_SPANS)
}

/// Records partitions as rows arrive.
#[derive(Debug)]
pub struct PartitionPresence {
    partition_ns: i64,
    max_spans: usize,
    /// Partitions with rows.
    partitions: BTreeSet<i64>,
    /// For each column, the partitions in which it has values.
    columns: BTreeMap<ColumnId, BTreeSet<i64>>,
}

impl PartitionPresence {
    #[must_use]
    pub fn new(partition_ns: i64) -> Self {
        Self {
            partition_ns: partition_ns.max(1),
            max_spans: MAX_SPANS,
            partitions: BTreeSet::new(),
            columns: BTreeMap::new(),
        }
    }

    /// Like [`PartitionPresence::new`], without a limit on the number of spans.
    #[must_use]
    pub fn exact(partition_ns: i64) -> Self {
        Self {
            max_spans: usize::MAX,
            ..Self::new(partition_ns)
        }
    }

    /// Adds rows.
    pub fn push(&mut self, rows: &Rows) {
        let row_partitions: Vec<i64> = rows
            .times
            .iter()
            .map(|time| time.div_euclid(self.partition_ns))
            .collect();
        let mut partitions = row_partitions.clone();
        partitions.dedup();
        self.partitions.extend(&partitions);
        for column in &rows.columns {
            let column_partitions = self.columns.entry(column.id).or_default();
            if column.values.null_count() == 0 {
                column_partitions.extend(&partitions);
                continue;
            }
            let mut last = None;
            column.values.visit(0..rows.len(), |row, _| {
                let partition = row_partitions[row];
                if last.replace(partition) != Some(partition) {
                    column_partitions.insert(partition);
                }
            });
        }
    }

    /// For each column that has no values in some non-empty partitions, the time spans in which it does have values.
    pub fn column_spans(&self) -> BTreeMap<ColumnId, Vec<TimeSpan>> {
        let has_gaps = |partitions: &&BTreeSet<i64>| partitions.len() < self.partitions.len();
        let sparse_columns = self
            .columns
            .iter()
            .filter(|(_, partitions)| has_gaps(partitions));
        sparse_columns
            .map(|(id, partitions)| (*id, self.spans_for(partitions)))
            .collect()
    }

    /// The time spans of consecutive partitions with rows.
    pub fn row_spans(&self) -> Vec<TimeSpan> {
        let mut runs: Vec<(i64, i64)> = Vec::new();
        for partition in &self.partitions {
            match runs.last_mut() {
                Some(last) if last.1 + 1 == *partition => last.1 = *partition,
                _ => runs.push((*partition, *partition)),
            }
        }
        // If there are too many spans, only the widest gaps are kept.
        let mut gaps: Vec<usize> = (1..runs.len()).collect();
        gaps.sort_by_key(|index| Reverse(runs[*index].0.saturating_sub(runs[*index - 1].1)));
        gaps.truncate(self.max_spans - 1);
        gaps.sort_unstable();
        if runs.is_empty() {
            return Vec::new();
        }
        let starts = std::iter::once(0).chain(gaps.iter().copied());
        let ends = gaps.iter().copied().chain([runs.len()]);
        starts
            .zip(ends)
            .map(|(first, end)| TimeSpan::new(self.start(runs[first].0), self.end(runs[end - 1].1)))
            .collect()
    }

    fn start(&self, partition: i64) -> i64 {
        partition.saturating_mul(self.partition_ns)
    }

    fn end(&self, partition: i64) -> i64 {
        self.start(partition).saturating_add(self.partition_ns - 1)
    }

    fn spans_for(&self, column_partitions: &BTreeSet<i64>) -> Vec<TimeSpan> {
        let mut spans: Vec<TimeSpan> = Vec::new();
        let mut is_contiguous = false;
        for partition in &self.partitions {
            if !column_partitions.contains(partition) {
                is_contiguous = false;
                continue;
            }
            let start = self.start(*partition);
            let end = self.end(*partition);
            let extends_last = is_contiguous || spans.len() == self.max_spans;
            match spans.last_mut() {
                Some(span) if extends_last => span.last = end,
                _ => spans.push(TimeSpan::new(start, end)),
            }
            is_contiguous = true;
        }
        spans
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Version;
    use crate::rows::{Column, Versions};
    use arrow_array::{ArrayRef, Int64Array};
    use std::sync::Arc;

    fn rows(points: &[(i64, Option<i64>)]) -> Rows {
        let values: ArrayRef = Arc::new(points.iter().map(|point| point.1).collect::<Int64Array>());
        let dense: ArrayRef = Arc::new(Int64Array::from(vec![1; points.len()]));
        let column = |(id, values): (u32, &ArrayRef)| Column {
            id,
            values: values.clone().into(),
            value_versions: None,
        };
        Rows {
            series: vec![0; points.len()],
            times: points.iter().map(|point| point.0).collect(),
            versions: Versions::Uniform(Version::ZERO),
            columns: (0..).zip([&values, &dense]).map(column).collect(),
        }
    }

    #[test]
    fn spans_of_a_column_include_only_partitions_with_values() {
        let mut presence = PartitionPresence::new(10);
        presence.push(&rows(&[(1, Some(1)), (11, None), (35, Some(2))]));
        presence.push(&rows(&[(12, None), (41, None), (42, Some(3)), (95, None)]));
        let spans = presence.column_spans();
        assert_eq!(
            spans.into_iter().collect::<Vec<_>>(),
            [(0, vec![TimeSpan::new(0, 9), TimeSpan::new(30, 49)])]
        );
    }

    #[test]
    fn empty_partitions_are_left_out_of_row_spans() {
        let spans = |partitions: &[i64]| {
            let mut presence = PartitionPresence::new(10);
            let points: Vec<_> = partitions
                .iter()
                .map(|partition| (partition * 10, Some(1)))
                .collect();
            presence.push(&rows(&points));
            presence.row_spans()
        };
        assert_eq!(spans(&[3, 4, 5]), [TimeSpan::new(30, 59)]);
        assert_eq!(
            spans(&[0, 1, 7]),
            [TimeSpan::new(0, 19), TimeSpan::new(70, 79)]
        );
        let monthly: Vec<i64> = (0..100).map(|i| i * 30 + i / 50 * 1_000).collect();
        let monthly = spans(&monthly);
        assert_eq!(monthly.len(), MAX_SPANS);
        let covers = |time: i64| monthly.iter().any(|span| span.contains(time));
        assert!(covers(49 * 300) && covers(50 * 300 + 10_000) && !covers(50 * 300));
    }

    #[test]
    fn excess_spans_are_joined_without_losing_coverage() {
        let mut presence = PartitionPresence::new(10);
        let points: Vec<_> = (0..200)
            .map(|i| (i * 10, (i % 2 == 0).then_some(1)))
            .collect();
        presence.push(&rows(&points));
        let spans = &presence.column_spans()[&0];
        assert_eq!((spans.len(), spans[MAX_SPANS - 1].last), (MAX_SPANS, 1989));
    }
}
