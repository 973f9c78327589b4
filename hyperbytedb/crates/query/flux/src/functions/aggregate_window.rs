//! `aggregateWindow` with a built-in reducer, as one operation.
//!
//! The function `aggregateWindow` builds `window |> fn |> duplicate |> window(every: inf)`, which makes a table for
//! each window. If `fn` is a [`Reduce`], the planner replaces that chain by [`AggregateWindow`], which reduces ranges
//! of rows in place of those tables.

use super::reducers::Reduce;
use super::window::require_bounds;
use crate::error::Result;
use crate::memory::check_memory;
use crate::stream::{
    Bounds, Input, KeyShape, Operation, PointUse, RowWise, RunContext, Tables, concat_with_nulls,
};
use crate::table::{BOUND_COUNT, Column, START, STOP, TIME, Table};
use crate::value::Value;
use crate::vector::{NO_ROW, Row, Type, Vector};
use crate::windows::{WindowBatch, WindowCounter, WindowGrid, WindowRules};

/// Gives all tables the range of their stream. Tables that differ only in their range thus share their windows.
pub(crate) struct WholeRange {
    /// Whether a bound that was not in the key becomes the last column, instead of staying where it was.
    pub appends_bounds: bool,
}

impl Operation for WholeRange {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let bounds = require_bounds(input.bounds)?;
        let keeps_keys_apart = input.key == KeyShape::Series;
        let whole = [(START, bounds.start), (STOP, bounds.stop)]
            .map(|(name, time)| Column::key(name, Value::Time(time)));
        input.rewrite(keeps_keys_apart, move |mut table| {
            for bound in &whole {
                if self.appends_bounds && table.key_time(&bound.name).is_none() {
                    table.move_column_last(&bound.name);
                }
                table.put(bound.clone());
            }
            Ok(Some(table))
        })
    }

    fn row_wise(&self, input: KeyShape) -> Option<RowWise> {
        Some(RowWise::rewrite(
            input == KeyShape::Series,
            input,
            PointUse::Ignores { keeps_time: true },
        ))
    }
}

/// Reduces each window of a table to one row. The input tables must have the range of their stream, which a scan or
/// [`WholeRange`] ensures.
pub(crate) struct AggregateWindow {
    pub grid: WindowGrid,
    pub creates_empty: bool,
    pub reduce: Reduce,
    /// Whether `_time` is the start of each window instead of its stop.
    pub stamps_start: bool,
    /// Whether the reducer is one of several steps, which InfluxDB always applies to a table for each window.
    pub is_part_of_pipeline: bool,
}

impl AggregateWindow {
    /// Returns true if InfluxDB replaces the chain by one operation too, in its storage or behind it. That operation
    /// puts `_time` before the result, whereas the chain appends it.
    pub fn is_one_operation_in_influxdb(&self) -> bool {
        self.reduce.reducer.is_additive() && !self.is_part_of_pipeline && !self.grid.is_infinite()
    }

    fn apply(
        &self,
        mut table: Table,
        bounds: Bounds,
        counter: &mut WindowCounter<'_>,
        run: RunContext<'_>,
    ) -> Result<Option<Table>> {
        // InfluxDB has an operation of its own for the additive ones, which treats the edges of the range differently.
        let as_tables = self.is_part_of_pipeline || !self.reduce.reducer.is_additive();
        let rules = WindowRules {
            keeps_empty: self.creates_empty,
            as_tables,
        };
        let mut assignment = self.grid.assign(
            table.typed_column(TIME, Type::Time)?,
            table.rows,
            bounds,
            rules,
            counter,
        )?;

        let is_selector = self.reduce.reducer.is_selector();
        let mut timestamps = Vec::new();
        let mut rows = Vec::new();
        let mut values = Vec::new();
        while let Some(WindowBatch { order, windows }) = assignment.next_batch()? {
            run.check()?;
            check_memory(16 * timestamps.len() + 48 * windows.len())?;
            timestamps.extend(windows.iter().map(|window| {
                if self.stamps_start {
                    window.start
                } else {
                    window.stop
                }
            }));

            let ranges: Vec<_> = windows.into_iter().map(|window| window.rows).collect();
            let operands = self.reduce.operands(&table, order.as_deref())?;
            if is_selector {
                let original = |row: Row| match &order {
                    Some(order) if row != NO_ROW => order[row as usize],
                    _ => row,
                };
                rows.extend(
                    self.reduce
                        .select(&operands, &ranges, run)?
                        .into_iter()
                        .map(original),
                );
            } else {
                values.push(Table::new(
                    vec![self.reduce.aggregate(&operands, &ranges, run)?],
                    ranges.len(),
                ));
            }
        }

        if as_tables {
            table.forget_storage_key();
            if timestamps.is_empty() {
                return Ok(None);
            }
        }
        if is_selector {
            return self.selected(&table, rows, timestamps);
        }

        // Even without a window, the result needs a column of the right type.
        if values.is_empty() {
            values.push(Table::new(
                vec![self.reduce.aggregate(&table, &[], run)?],
                0,
            ));
        }

        let values = concat_with_nulls(values, run)?;
        self.aggregated(table, values, timestamps).map(Some)
    }

    /// The table of an aggregate: the key of `table`, and the value and the timestamp of each window.
    fn aggregated(&self, table: Table, values: Table, timestamps: Vec<i64>) -> Result<Table> {
        let mut result = self.reduce.result_table(table, values.columns, values.rows);
        result.put(Column::new(
            TIME,
            Vector::new(Type::Time, timestamps, None)?,
        ));

        if self.is_one_operation_in_influxdb() {
            let index = if self.reduce.has_storage_order {
                BOUND_COUNT
            } else {
                0
            };
            result.move_column(TIME, index);
        }
        Ok(result)
    }

    /// The table of a selector: the selected rows, with the timestamps of their windows.
    fn selected(
        &self,
        table: &Table,
        mut rows: Vec<Row>,
        mut timestamps: Vec<i64>,
    ) -> Result<Option<Table>> {
        if !self.creates_empty && !self.reduce.always_has_row() {
            (rows, timestamps) = rows
                .into_iter()
                .zip(timestamps)
                .filter(|&(row, _)| row != NO_ROW)
                .unzip();
        }
        let mut table = table.take(&rows)?;
        table.put(Column::new(
            TIME,
            Vector::new(Type::Time, timestamps, None)?,
        ));
        Ok((table.rows > 0).then_some(table))
    }
}

impl Operation for AggregateWindow {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let run = input.run;
        let bounds = require_bounds(input.bounds)?;
        let mut counter = WindowCounter::new(run);
        input.rewrite(true, move |table| {
            self.apply(table, bounds, &mut counter, run)
        })
    }
}

/// Makes `_time` the last column. The chain appends it to an aggregate after all steps of `fn`, so it must come last also
/// if the planner has moved a `map` that sorts the columns behind the [`AggregateWindow`].
pub(crate) struct TimeLast;

impl Operation for TimeLast {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        Ok(input.map(|mut table| {
            table.move_column_last(TIME);
            Ok(Some(table))
        }))
    }
}
