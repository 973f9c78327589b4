//! Tracks the rows that a limited read has found, and decides from their times which others it still needs.
//!
//! Once a group has `limit` rows, the priority of the furthest is its cutoff. Rows below the cutoff are not needed. Rows
//! exactly at it are, because only the caller can break ties.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use foldhash::HashMap;
use storage::{ColumnId, Rows, SeriesId, SeriesSet};

use super::LimitScan;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::memory_budget::Reservation;
use crate::read::direct::groups::{NO_GROUP, SeriesGroups};
use crate::scan::SeriesEnd;

/// The approximate memory of a group with few rows.
const GROUP_BYTES: usize = 96;

/// The priorities of the up to `limit` rows of a group that are nearest to the end.
#[derive(Default)]
struct ClosestRows(BinaryHeap<Reverse<i64>>);

impl ClosestRows {
    fn cutoff(&self, limit: usize) -> Option<i64> {
        let Reverse(furthest) = self.0.peek()?;
        (self.0.len() == limit).then_some(*furthest)
    }

    fn insert(&mut self, priority: i64, limit: usize) {
        if self.0.len() < limit {
            self.0.push(Reverse(priority));
        } else if let Some(mut furthest) = self.0.peek_mut()
            && priority > furthest.0
        {
            *furthest = Reverse(priority);
        }
    }
}

/// The rows found so far for each group.
pub struct GroupProgress<'a> {
    end: SeriesEnd,
    limit: usize,
    groups: &'a SeriesGroups,
    /// Only for groups that are not complete.
    priorities: HashMap<u32, ClosestRows>,
    /// True for groups that need nothing from other sources.
    complete: Vec<bool>,
    complete_count: usize,
    _memory: Reservation,
}

impl<'a> GroupProgress<'a> {
    /// # Errors
    /// When the groups exceed the memory limit.
    pub fn new(
        limit_scan: LimitScan,
        groups: &'a SeriesGroups,
        context: &QueryContext,
    ) -> Result<Self, QueryError> {
        let mut memory = Reservation::new(context);
        memory.grow(groups.count() * GROUP_BYTES)?;

        Ok(Self {
            end: limit_scan.end,
            limit: usize::try_from(limit_scan.limit).unwrap_or(usize::MAX),
            groups,
            priorities: HashMap::default(),
            complete: vec![false; groups.count()],
            complete_count: 0,
            _memory: memory,
        })
    }

    pub fn group_count(&self) -> usize {
        self.groups.count()
    }

    pub fn complete_count(&self) -> usize {
        self.complete_count
    }

    /// Records the rows that have one of the `required` columns and may be in the result, and returns their positions,
    /// ascending. Adds a series to `finished` if nothing beyond these rows of it is needed.
    pub fn record(
        &mut self,
        rows: &Rows,
        required: &[ColumnId],
        finished: &mut SeriesSet,
    ) -> Vec<u32> {
        let end = self.end;
        let columns: Vec<_> = required.iter().filter_map(|id| rows.column(*id)).collect();
        let has_value = |row: &usize| columns.iter().any(|column| column.values.is_valid(*row));
        let priority = |row: usize| end.priority(rows.times[row]);

        let mut positions = Vec::new();
        for (series, range) in rows.by_series() {
            let group = self.groups.get(series);
            if group == NO_GROUP {
                finished.insert(series);
                continue;
            }

            let row_at = |distance: usize| match end {
                SeriesEnd::First => range.start + distance,
                SeriesEnd::Last => range.end - 1 - distance,
            };
            let closest = self.priorities.entry(group).or_default();
            let cutoff = closest.cutoff(self.limit);
            let candidates = (0..range.len())
                .map(row_at)
                .take_while(|row| cutoff.is_none_or(|cutoff| priority(*row) >= cutoff))
                .filter(has_value)
                .take(self.limit);

            let start = positions.len();
            positions.extend(candidates.map(|row| row as u32));
            // The heap has the least work if the furthest row comes first.
            for row in positions[start..].iter().rev() {
                closest.insert(priority(*row as usize), self.limit);
            }
            positions[start..].sort_unstable();

            let furthest = priority(row_at(range.len() - 1));
            if closest
                .cutoff(self.limit)
                .is_some_and(|cutoff| furthest <= cutoff)
            {
                finished.insert(series);
            }
        }
        positions
    }

    /// The cutoff of a series' group; `None` while that has too few rows.
    pub fn cutoff(&self, series: SeriesId) -> Option<i64> {
        let closest = self.priorities.get(&self.groups.get(series))?;
        closest.cutoff(self.limit)
    }

    /// Marks a group as complete if its cutoff is above `unread_priority`, the highest of any unread row.
    pub fn mark_complete(&mut self, unread_priority: i64) {
        self.priorities.retain(|group, closest| {
            let is_complete = closest
                .cutoff(self.limit)
                .is_some_and(|cutoff| cutoff > unread_priority);
            if is_complete {
                self.complete[*group as usize] = true;
                self.complete_count += 1;
            }
            !is_complete
        });
    }

    /// The given series that belong to groups that are not complete.
    pub fn open_series(&self, series: &SeriesSet) -> SeriesSet {
        let is_open = |series: &SeriesId| {
            self.complete.get(self.groups.get(*series) as usize) == Some(&false)
        };
        series.iter().filter(is_open).collect()
    }
}
