//! `window` and `aggregateWindow`. The arithmetic of windows is in `crate::windows`.
//!
//! `aggregateWindow` accepts any function, so it is built from `window` and other operations. The planner recognizes
//! that chain and, for a built-in reducer, replaces it by the one operation in `aggregate_window`.

use super::arguments::Any;
use super::columns::Duplicate;
use super::declare::declare;
use super::{Call, Function};
use crate::error::{Error, Result};
use crate::machine::expected;

use crate::stream::{Bounds, Input, KeyShape, Merger, Operation, Stream, Tables};
use crate::table::{Column, START, STOP, TIME, Table, is_time_or_value};
use crate::time::{Duration, Location};
use crate::value::{Name, Value};
use crate::vector::{NO_ROW, Type};
use crate::windows::{WindowCounter, WindowGrid, WindowRules};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Makes a table of each window of time.
    tables: Stream |> "window"(
        every: Duration = 0s, period: Duration = 0s, offset: Duration = 0s, location: Location,
        timeColumn: Name = "_time", startColumn: Name = "_start", stopColumn: Name = "_stop", createEmpty: bool = false
    ) => {
        let grid = WindowGrid::new(every, period, offset, location)?;
        call.then(tables, Windowing {
            grid,
            creates_empty: createEmpty,
            time_column: timeColumn,
            bounds: [startColumn, stopColumn]
        })
    };
    /// Applies `fn` to each window, and stamps the result with the window's end.
    tables: Stream |> "aggregateWindow"(
        every: Duration, r#fn: Any, period: Duration = 0s, offset: Duration = 0s, location: Location,
        column: Name = "_value", timeSrc: Name = "_stop", timeDst: Name = "_time", createEmpty: bool = true
    ) => {
        let windowing = Windowing::new(WindowGrid::new(every, period, offset, location)?, createEmpty, TIME.into());
        let windows = Value::Stream(call.append(tables, windowing)?);
        match call.invoke(r#fn, &mut [("column", Value::String(column))], Some(windows))? {
            Value::Stream(reduced) =>
                join_windows(call, reduced, createEmpty, Duplicate { from: timeSrc, to: timeDst }),
            other => Err(expected("fn to return a stream", &other)),
        }
    };
    /// Gives each empty table a row of nulls.
    tables: Stream |> "experimental/table.fill"() => call.then(tables, FillEmpty);
};

/// Adds `duplicate |> window(every: inf)` to `window |> reduce`. The planner makes one operation of them if it can.
fn join_windows(
    call: &Call<'_>,
    mut reduced: Stream,
    creates_empty: bool,
    stamp: Duplicate,
) -> Result<Value> {
    if creates_empty {
        reduced = call.append(reduced, FillEmpty)?;
    }
    let whole = Windowing::new(WindowGrid::infinite(), false, stamp.to.clone());
    call.then(call.append(reduced, stamp)?, whole)
}

/// The range of a stream, which windows are cut to. Fails if the stream has none.
pub(super) fn require_bounds(bounds: Option<Bounds>) -> Result<Bounds> {
    bounds.ok_or_else(|| Error::script("windows need a range; call range() first"))
}

/// `window`: makes a table of each window, with its start and stop in the group key.
pub(crate) struct Windowing {
    pub grid: WindowGrid,
    pub creates_empty: bool,
    pub time_column: Name,
    /// The columns for the start and the stop.
    bounds: [Name; 2],
}

impl Windowing {
    fn new(grid: WindowGrid, creates_empty: bool, time_column: Name) -> Self {
        Self {
            grid,
            creates_empty,
            time_column,
            bounds: [START.into(), STOP.into()],
        }
    }

    pub fn has_default_bounds(&self) -> bool {
        &*self.bounds[0] == START && &*self.bounds[1] == STOP
    }

    pub fn has_default_columns(&self) -> bool {
        self.has_default_bounds() && &*self.time_column == TIME
    }

    /// Returns true if no two windows can get the same key, so that they need not be collected.
    pub fn streams(&self, input: KeyShape) -> bool {
        input == KeyShape::Series && self.has_default_bounds()
    }

    /// The tables for the windows of one table. Each is built only when it is wanted.
    fn tables<'a>(
        &'a self,
        mut table: Table,
        bounds: Bounds,
        counter: &mut WindowCounter<'_>,
    ) -> Result<Tables<'a>> {
        let rules = WindowRules {
            keeps_empty: self.creates_empty,
            as_tables: true,
        };
        let times = table.typed_column(&self.time_column, Type::Time)?;
        let mut assignment = self
            .grid
            .assign(times, table.rows, bounds, rules, counter)?;
        table.forget_storage_key();
        let mut order = None;
        let mut windows = Vec::new().into_iter();
        let mut next = move || -> Result<Option<Table>> {
            if windows.len() == 0
                && let Some(batch) = assignment.next_batch()?
            {
                order = batch.order;
                windows = batch.windows.into_iter();
            }
            let Some(window) = windows.next() else {
                return Ok(None);
            };
            let mut part = match &order {
                Some(order) => table.take(&order[window.rows])?,
                None => table.slice(window.rows)?,
            };
            for (name, time) in self.bounds.iter().zip([window.start, window.stop]) {
                part.put(Column::key(name.clone(), Value::Time(time)));
            }
            Ok(Some(part))
        };
        Ok(Box::new(std::iter::from_fn(move || next().transpose())))
    }
}

impl Operation for Windowing {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let run = input.run;
        let bounds = require_bounds(input.bounds)?;
        let mut counter = WindowCounter::new(run);
        let parts = input.tables.flat_map(move |table| {
            let parts = table.and_then(|table| self.tables(table, bounds, &mut counter));
            parts.unwrap_or_else(|error| Box::new(std::iter::once(Err(error))))
        });
        if self.streams(input.key) {
            return Ok(Box::new(parts));
        }
        let mut merger = Merger::new(run);
        for part in parts {
            merger.push(part?)?;
        }
        Ok(merger.finish())
    }

    fn key(&self, input: KeyShape) -> KeyShape {
        if self.bounds.iter().any(|name| is_time_or_value(name)) {
            KeyShape::Any
        } else {
            input.max(KeyShape::Tags)
        }
    }
}

/// Gives each empty table a row of nulls.
pub(crate) struct FillEmpty;

impl Operation for FillEmpty {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        Ok(input.map(|table| {
            Ok(Some(if table.rows == 0 {
                table.take(&[NO_ROW])?
            } else {
                table
            }))
        }))
    }
}
