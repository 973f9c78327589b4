//! Finds the stretches of rows that only one source of a merge has, so that they can be copied in one piece. One
//! repeated point then costs a merge little more than a copy. This module never chooses between versions.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

use crate::error::Result;
use crate::rows::concat::{MIN_AVERAGE_PIECE_ROWS, concat_pieces};
use crate::rows::hidden::Hidden;
use crate::rows::merge::{MergeOptions, collapse_versions};
use crate::rows::picks::SourceRows;
use crate::rows::{Rows, Versions};

/// The visible rows of a merge, divided by how they are treated.
pub(super) struct Stretches<'a> {
    sources: &'a [&'a Rows],
    /// In the order of the result. No other row of a series lies between the first and the last time of a stretch.
    copied: Vec<SourceRows>,
    /// The rows that must be merged one by one.
    pub contested: Vec<SourceRows>,
}

/// The rank of a row's series and its time, by which the result is sorted.
type RowKey = (u32, i64);

fn row_key(rows: &Rows, row: usize, options: &MergeOptions<'_>) -> RowKey {
    (options.rank(rows.series[row]), rows.times[row])
}

impl<'a> Stretches<'a> {
    /// Returns `None` if single values are deleted, or if the sources have no long, sorted series.
    pub fn find(
        sources: &'a [&'a Rows],
        hidden: &[Hidden],
        options: &MergeOptions<'_>,
    ) -> Option<Self> {
        if !hidden.iter().all(Hidden::affects_only_whole_rows) {
            return None;
        }
        let mut queue = Queue::new(sources, sorted_parts(sources, hidden, options)?, options);

        let mut copied = Vec::new();
        let mut contested = Vec::new();
        while let Some(part) = queue.pop() {
            let own_count = queue.count_rows_before_next(&part);
            if own_count >= part.rows.len().min(MIN_AVERAGE_PIECE_ROWS) {
                copied.push(queue.split_off(part, own_count));
                continue;
            }

            // Several rows go at once, or sources that interleave would take a step for each row.
            let count = part.rows.len().min(MIN_AVERAGE_PIECE_ROWS);
            let last = queue.key(&part, count - 1);
            contested.push(queue.split_off(part, count));
            while let Some(other) = queue.pop_up_to(last) {
                let count = queue.times(&other).partition_point(|time| *time <= last.1);
                contested.push(queue.split_off(other, count));
            }
        }

        if !contested.is_empty() {
            let changes = |part: &mut SourceRows| !is_kept_as_is(sources, part, options);
            contested.extend(copied.extract_if(.., changes));
        }
        Some(Self {
            sources,
            copied,
            contested,
        })
    }

    /// The result of the whole merge, given that of the contested rows.
    pub fn join(&self, resolved: Option<Rows>, options: &MergeOptions<'_>) -> Result<Rows> {
        let resolved = match resolved {
            Some(rows) if self.copied.is_empty() => return Ok(rows),
            resolved => resolved,
        };

        let mut pieces = Vec::new();
        let mut next_resolved = 0;
        let mut push_resolved = |pieces: &mut Vec<_>, end: Option<RowKey>| {
            let Some(source) = &resolved else {
                return;
            };
            let is_before =
                |row: &usize| end.is_none_or(|end| row_key(source, *row, options) < end);
            let count = (next_resolved..source.len()).take_while(is_before).count();
            if count > 0 {
                let rows = next_resolved..next_resolved + count;
                pieces.push(SourceRows {
                    source: self.sources.len(),
                    rows,
                });
                next_resolved += count;
            }
        };
        for part in &self.copied {
            let source = self.sources[part.source];
            push_resolved(&mut pieces, Some(row_key(source, part.rows.start, options)));
            pieces.push(part.clone());
        }
        push_resolved(&mut pieces, None);

        let sources: Vec<&Rows> = self.sources.iter().copied().chain(&resolved).collect();
        let mut rows = concat_pieces(&sources, &pieces, options.columns)?;
        if let Versions::PerRow(versions) = rows.versions {
            rows.versions = collapse_versions(versions);
        }
        Ok(rows)
    }
}

/// The visible rows in parts that each have one series and rising times. `None` if the parts would be short.
fn sorted_parts(
    sources: &[&Rows],
    hidden: &[Hidden],
    options: &MergeOptions<'_>,
) -> Option<Vec<SourceRows>> {
    let row_count: usize = sources.iter().map(|rows| rows.len()).sum();
    let mut parts = Vec::new();
    for (source, rows) in sources.iter().enumerate() {
        for range in rows.sorted_ranges() {
            let range = rows.clip_to_time(range, options.time);
            hidden[source].visit_visible(range, |rows| parts.push(SourceRows { source, rows }));
            if parts.len() > row_count / MIN_AVERAGE_PIECE_ROWS {
                return None;
            }
        }
    }
    Some(parts)
}

/// Returns true if choosing between duplicates would leave these rows as they are. That drops rows without a value in
/// the merged columns, and gives each row the highest version among those values.
fn is_kept_as_is(sources: &[&Rows], part: &SourceRows, options: &MergeOptions<'_>) -> bool {
    let columns = || sources[part.source].select_columns(options.columns);

    columns().all(|column| column.value_versions.is_none())
        && columns().any(|column| column.values.count_values(part.rows.clone()) == part.rows.len())
}

/// The sorted parts that remain, in the order of their first rows.
struct Queue<'a> {
    sources: &'a [&'a Rows],
    options: &'a MergeOptions<'a>,
    /// The key of the first row, the source, and the bounds of the rows.
    parts: BinaryHeap<Reverse<(RowKey, usize, usize, usize)>>,
}

impl<'a> Queue<'a> {
    fn new(sources: &'a [&'a Rows], parts: Vec<SourceRows>, options: &'a MergeOptions<'a>) -> Self {
        let mut queue = Self {
            sources,
            options,
            parts: BinaryHeap::with_capacity(parts.len()),
        };
        for part in parts {
            queue.push(&part);
        }
        queue
    }

    fn key(&self, part: &SourceRows, offset: usize) -> RowKey {
        let row = part.rows.start + offset;
        row_key(self.sources[part.source], row, self.options)
    }

    fn times(&self, part: &SourceRows) -> &'a [i64] {
        &self.sources[part.source].times[part.rows.clone()]
    }

    fn push(&mut self, part: &SourceRows) {
        if !part.rows.is_empty() {
            let Range { start, end } = part.rows;
            (self.parts).push(Reverse((self.key(part, 0), part.source, start, end)));
        }
    }

    fn next_key(&self) -> Option<RowKey> {
        self.parts.peek().map(|Reverse((key, ..))| *key)
    }

    fn pop(&mut self) -> Option<SourceRows> {
        let Reverse((_, source, start, end)) = self.parts.pop()?;
        let rows = start..end;
        Some(SourceRows { source, rows })
    }

    fn pop_up_to(&mut self, last: RowKey) -> Option<SourceRows> {
        if self.next_key()? > last {
            return None;
        }
        self.pop()
    }

    /// How many rows of a part that was just removed come before all remaining ones.
    fn count_rows_before_next(&self, part: &SourceRows) -> usize {
        let (rank, _) = self.key(part, 0);
        match self.next_key() {
            Some((next_rank, next_time)) if next_rank == rank => {
                self.times(part).partition_point(|time| *time < next_time)
            }
            _ => part.rows.len(),
        }
    }

    /// Returns the first `count` rows of a part, and puts the others back.
    fn split_off(&mut self, part: SourceRows, count: usize) -> SourceRows {
        let SourceRows { source, rows } = part;
        let middle = rows.start + count;
        self.push(&SourceRows {
            source,
            rows: middle..rows.end,
        });

        let rows = rows.start..middle;
        SourceRows { source, rows }
    }
}
