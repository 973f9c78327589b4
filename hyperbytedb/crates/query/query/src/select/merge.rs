//! Joins the values of a group's functions by time.

use std::cmp::Ordering;

use arrow_array::UInt64Array;

use crate::blocks::apply_direction;
use crate::error::QueryError;
use crate::expression::column::Column;
use crate::memory_budget::Reservation;

/// Columns that are collected for a join. Most have the same times, which are then stored once.
#[derive(Default)]
pub(super) struct TimeJoin {
    /// Consecutive columns with equal times.
    inputs: Vec<(Vec<i64>, Vec<Column>)>,
}

impl TimeJoin {
    /// Adds a column, and returns the bytes by which its times have enlarged the join.
    pub fn push(&mut self, times: Vec<i64>, values: Column) -> usize {
        if let Some((last_times, columns)) = self.inputs.last_mut()
            && *last_times == times
        {
            columns.push(values);
            return 0;
        }

        let time_bytes = size_of_val(&*times);
        self.inputs.push((times, vec![values]));
        time_bytes
    }

    /// Returns one row for each time at which any column has a value. Columns without a value at that time are null.
    /// `memory` counts the inputs, and afterwards the result.
    pub fn finish(
        mut self,
        ascending: bool,
        memory: &mut Reservation,
    ) -> Result<(Vec<i64>, Vec<Column>), QueryError> {
        if self.inputs.len() <= 1 {
            return Ok(self.inputs.pop().unwrap_or_default());
        }

        let all_times = self.union_of_times(ascending);
        memory.grow(size_of_val(&*all_times))?;

        let mut joined = Vec::new();
        for (times, columns) in self.inputs {
            let rows = rows_at(&times, &all_times);
            memory.shrink(size_of_val(&*times));
            for column in columns {
                let spread = column.take(&rows)?;
                memory.shrink(column.bytes());
                memory.grow(spread.bytes())?;
                joined.push(spread);
            }
        }
        Ok((all_times, joined))
    }

    /// A time occurs as often as in the input that repeats it most.
    fn union_of_times(&self, ascending: bool) -> Vec<i64> {
        let mut remaining: Vec<&[i64]> = self.inputs.iter().map(|(times, _)| &times[..]).collect();
        let earlier = |a: i64, b: i64| {
            if apply_direction(b.cmp(&a), ascending) == Ordering::Less {
                b
            } else {
                a
            }
        };

        let mut union = Vec::new();
        while let Some(time) = remaining
            .iter()
            .filter_map(|times| times.first().copied())
            .reduce(earlier)
        {
            union.push(time);
            for times in &mut remaining {
                if times.first() == Some(&time) {
                    *times = &times[1..];
                }
            }
        }
        union
    }
}

/// For each of `all_times`, its index in `times`, or null.
fn rows_at(times: &[i64], all_times: &[i64]) -> UInt64Array {
    let mut rows = (0_u64..).zip(times).peekable();
    all_times
        .iter()
        .map(|time| rows.next_if(|(_, next)| *next == time).map(|(row, _)| row))
        .collect()
}
