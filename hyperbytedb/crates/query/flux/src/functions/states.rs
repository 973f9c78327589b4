//! The functions that measure how long a condition or an event has lasted.

use std::sync::Arc;

use super::Function;
use super::arguments::{PositiveDuration, RowFn, Time};
use super::declare::declare;
use crate::error::{Error, Result};
use crate::machine::RowFunction;
use crate::stream::{Input, Operation, Stream, Tables, each_table};
use crate::table::Table;
use crate::value::{Closure, Name};
use crate::vector::{Type, Vector};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Counts the consecutive rows for which `fn` is true, and measures their time, in the columns that are named. Other rows get -1.
    tables: Stream |> "stateTracking"(
        r#fn: RowFn, countColumn: Option<Name>, durationColumn: Option<Name>, durationUnit: PositiveDuration = 1s,
        timeColumn: Name = "_time"
    ) => call.then(tables, StateTracking {
        condition: r#fn,
        count: countColumn,
        duration: durationColumn,
        unit_ns: durationUnit,
        times: timeColumn
    });
    /// Adds the time until the next row, in whole units. The last row lasts until `stop`, or else until its `stopColumn`.
    tables: Stream |> "contrib/tomhollingworth/events.duration"(
        unit: PositiveDuration = 1s, timeColumn: Name = "_time", columnName: Name = "duration",
        stopColumn: Name = "_stop", stop: Option<Time>
    ) => call.then(tables, each_table(move |mut table, _| {
        let end = match stop {
            Some(stop) => Some(stop),
            None => table.times(&stopColumn)?.last().copied(),
        };
        let times = table.times(&timeColumn)?;
        let ends = times.iter().skip(1).chain(&end);
        let lengths = times.iter().zip(ends).map(|(start, end)| end.saturating_sub(*start) / unit).collect();
        table.set(&columnName, Vector::new(Type::Int, lengths, None)?);
        Ok(table)
    }));
};

/// `stateTracking`. A state is a run of consecutive rows that meet the condition.
struct StateTracking {
    condition: Arc<Closure>,
    /// The columns to add.
    count: Option<Name>,
    duration: Option<Name>,
    unit_ns: i64,
    times: Name,
}

impl StateTracking {
    fn apply(&self, mut table: Table, condition: &RowFunction<'_>) -> Result<Table> {
        let matching = condition.matching_rows(&table)?;
        let lengths = |length: &dyn Fn(usize, usize) -> i64| {
            let mut lengths = vec![-1; table.rows];
            for state in matching.chunk_by(|one, next| one + 1 == *next) {
                state.iter().for_each(|&row| {
                    lengths[row as usize] = length(state[0] as usize, row as usize)
                });
            }
            Vector::new(Type::Int, lengths, None)
        };
        let mut columns = Vec::new();
        if let Some(name) = &self.count {
            columns.push((name, lengths(&|first, row| (row - first + 1) as i64)?));
        }
        if let Some(name) = &self.duration {
            let times = table.ascending_times(&self.times)?;
            columns.push((
                name,
                lengths(&|first, row| times[row].saturating_sub(times[first]) / self.unit_ns)?,
            ));
        }
        for (name, values) in columns {
            if table.find(name).is_some_and(|column| column.in_key) {
                return Err(Error::script(
                    "the result would replace a column of the group key",
                ));
            }
            table.set(name, values);
        }
        Ok(table)
    }
}

impl Operation for StateTracking {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let condition = RowFunction::new(&self.condition, input.run);
        Ok(input.map(move |table| self.apply(table, &condition).map(Some)))
    }
}
