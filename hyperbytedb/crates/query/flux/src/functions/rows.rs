//! The functions that choose and order the rows of each table, such as `range`, `filter`, `sort` and `limit`.
//!
//! They differ in whether a table that loses all its rows stays in the stream. That shows in the output, so each
//! follows InfluxDB.

use std::hash::BuildHasher;
use std::sync::Arc;

use super::arguments::{Bound, ColumnNames, Count, PositiveCount, RowFn, Text, choice};
use super::declare::declare;
use super::{Call, Function};
use crate::error::{Error, Result};
use crate::machine::RowFunction;
use crate::storage::FIELD;
use crate::stream::Stream;
use crate::stream::{Bounds, Input, KeyShape, Operation, PointUse, RowWise, Tables, each_table};
use crate::table::{Column, GroupKey, START, STOP, TIME, Table};
use crate::time::{Location, SECOND_NS};
use crate::value::{Closure, Name, Value};
use crate::vector::{Row, RowClasses, Type, Vector, sorted_rows};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Keeps the rows from `start` to before `stop`, which defaults to now.
    tables: Stream |> "range"(start: Bound, stop: Option<Bound>) =>
        call.then(tables, Range(Bounds { start, stop: stop.unwrap_or(call.now()) }));
    /// Keeps the rows for which `fn` is true.
    tables: Stream |> "filter"(r#fn: RowFn, onEmpty: Text = "drop") => {
        let keeps_empty = choice("onEmpty", onEmpty, &[("drop", false), ("keep", true)])?;
        call.then(tables, Filter { condition: r#fn, keeps_empty })
    };
    /// Keeps the rows from the hour `start` to the end of the hour `stop`, which may be on the next day.
    tables: Stream |> "hourSelection"(start: i64, stop: i64, location: Location, timeColumn: Name = "_time") => {
        if ![start, stop].iter().all(|hour| (0..24).contains(hour)) {
            return Err(Error::script("start and stop must be hours from 0 to 23"));
        }
        let is_kept = move |time|
            (location.clock_at(time).div_euclid(3600 * SECOND_NS) - start).rem_euclid(24)
                <= (stop - start).rem_euclid(24);
        call.then(tables, each_table(move |table, _| with_times(table, &timeColumn, is_kept)))
    };
    /// Sorts the rows of each table. Nulls come first, and NaN last.
    tables: Stream |> "sort"(columns: ColumnNames = ["_value"], desc: bool = false) =>
        call.then(tables, Sort { columns, descending: desc });
    /// Keeps the first `n` rows of each table.
    tables: Stream |> "limit"(n: Count, offset: Count = 0) => {
        let drops_empty = offset == 0 && tables.operation::<Sort>().is_some();
        call.then(tables, Limit { count: n, offset, drops_empty })
    };
    /// Keeps the last `n` rows of each table.
    tables: Stream |> "tail"(n: Count, offset: Count = 0) => call.then(tables, Tail { count: n, offset });
    /// Keeps the first rows of the first tables.
    tables: Stream |> "experimental.preview"(nrows: Count = 5, ntables: Count = 5) =>
        call.then(call.append(tables, FirstTables(ntables))?, Limit { count: nrows, offset: 0, drops_empty: false });
    /// Keeps every `n`th row from row `pos` on, or from a random one.
    tables: Stream |> "sample"(n: PositiveCount, pos: Option<i64>, column: Name = "_value") =>
        sample(call, tables, n, pos.and_then(|first| usize::try_from(first).ok()), column);
    /// Keeps the first row with each value of a column.
    tables: Stream |> "unique"(column: Name = "_value") => call.then(tables, Unique(column));
    /// Keeps one table of each series, if the tables are in the order of storage.
    tables: Stream |> "influxdata/influxdb._firstFields"() => call.then(tables, FirstFields);
};

/// Keeps the rows whose time passes a test.
fn with_times(table: Table, column: &str, is_kept: impl Fn(i64) -> bool) -> Result<Table> {
    let column = table.typed_column(column, Type::Time)?;
    let times = column.ints(table.rows);
    let rows = (0..table.rows).filter(|&row| column.is_valid(row) && is_kept(times[row]));
    let rows: Vec<Row> = rows.map(|row| row as Row).collect();
    table.select(&rows)
}

/// `range`. Directly after `from`, the planner makes it a scan; elsewhere it filters rows and narrows `_start` and
/// `_stop`.
pub(crate) struct Range(pub Bounds);

impl Range {
    fn apply(&self, table: Table) -> Result<Table> {
        let Bounds { start, stop } = self.0;
        let mut table = with_times(table, TIME, |time| (start..stop).contains(&time))?;
        let common = (
            table.key_time(START).map_or(start, |old| old.max(start)),
            table.key_time(STOP).map_or(stop, |old| old.min(stop)),
        );
        let (start, stop) = if common.0 < common.1 {
            common
        } else {
            (start, stop)
        };

        for (name, time) in [(STOP, stop), (START, start)] {
            let column = Column::key(name, Value::Time(time));
            match table.position(name) {
                Some(index) => table.columns[index] = column,
                None => table.columns.insert(0, column),
            }
        }
        Ok(table)
    }
}

impl Operation for Range {
    fn is_repeatable(&self) -> bool {
        true
    }

    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let keeps_keys_apart = input.key == KeyShape::Series;
        input.rewrite(keeps_keys_apart, |table| self.apply(table).map(Some))
    }

    fn row_wise(&self, input: KeyShape) -> Option<RowWise> {
        Some(RowWise::rewrite(
            input == KeyShape::Series,
            input,
            PointUse::Any,
        ))
    }

    fn bounds(&self, input: Option<Bounds>) -> Option<Bounds> {
        let Bounds { start, stop } = self.0;
        Some(input.map_or(self.0, |old| Bounds {
            start: old.start.max(start),
            stop: old.stop.min(stop),
        }))
    }
}

pub(crate) struct Filter {
    pub condition: Arc<Closure>,
    /// Whether a table without matching rows stays; the argument `onEmpty`.
    pub keeps_empty: bool,
}

impl Operation for Filter {
    fn is_repeatable(&self) -> bool {
        self.condition.is_pure()
    }

    fn row_wise(&self, _: KeyShape) -> Option<RowWise> {
        let uses = self.condition.lambda.row_uses();
        let points = if uses.is_whole || self.keeps_empty {
            PointUse::Any
        } else {
            PointUse::for_columns(&uses.members)
        };
        Some(RowWise {
            merges: false,
            points,
        })
    }

    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let condition = RowFunction::new(&self.condition, input.run);
        Ok(input.map(move |table| {
            let rows = condition.matching_rows(&table)?;
            (self.keeps_empty || !rows.is_empty())
                .then(|| table.select(&rows))
                .transpose()
        }))
    }
}

pub(crate) struct Sort {
    /// A table is sorted by those that it has.
    pub columns: Vec<Name>,
    pub descending: bool,
}

impl Operation for Sort {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        Ok(input.map(move |table| {
            let columns: Vec<&Vector> = self
                .columns
                .iter()
                .filter_map(|name| Some(&table.find(name)?.values))
                .collect();
            let order = sorted_rows(&columns, table.rows, self.descending)?;
            Ok(Some(if order.is_sorted() {
                table
            } else {
                table.take(&order)?
            }))
        }))
    }
}

pub(crate) struct Limit {
    pub count: usize,
    pub offset: usize,
    /// InfluxDB makes one operation of `sort |> limit`, which returns no empty tables.
    drops_empty: bool,
}

impl Operation for Limit {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        Ok(input.map(|table| {
            let start = self.offset.min(table.rows);
            let rows = start..start.saturating_add(self.count).min(table.rows);
            let stays_empty = !self.drops_empty && (self.count == 0 || table.rows == 0);
            (stays_empty || !rows.is_empty())
                .then(|| table.slice(rows))
                .transpose()
        }))
    }
}

pub(crate) struct Tail {
    pub count: usize,
    pub offset: usize,
}

impl Operation for Tail {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        Ok(input.map(|table| {
            let end = table.rows.saturating_sub(self.offset);
            table.slice(end.saturating_sub(self.count)..end).map(Some)
        }))
    }
}

/// `unique` of a column.
pub(crate) struct Unique(pub Name);

impl Operation for Unique {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let budget = input.run.budget;
        Ok(input.map(move |table| {
            let classes =
                RowClasses::for_distinct(&table.column(&self.0)?.values, table.rows, budget)?;
            table.select(&classes.first_rows).map(Some)
        }))
    }
}

/// Keeps the table of each series' first field, for `influxdb.cardinality`. Storage returns the fields of a series
/// together, so only one key is held.
struct FirstFields;

impl Operation for FirstFields {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let mut previous_series = None;
        Ok(input.map(move |table| {
            let series = Some(GroupKey::from_table(&table).without(FIELD));
            if series == previous_series {
                return Ok(None);
            }

            previous_series = series;
            Ok(Some(table))
        }))
    }
}

/// Keeps this many tables, for `experimental.preview`.
struct FirstTables(usize);

impl Operation for FirstTables {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        // The others still pass, since an earlier step may write them.
        let mut seen = 0;
        Ok(input.map(move |table| {
            seen += 1;
            Ok((seen <= self.0).then_some(table))
        }))
    }
}

fn sample(
    call: &Call<'_>,
    tables: Stream,
    step: usize,
    first: Option<usize>,
    column: Name,
) -> Result<Value> {
    if first.is_some_and(|first| first >= step) {
        return Err(Error::script("the argument pos must be less than n"));
    }
    call.then(
        tables,
        each_table(move |table, _| {
            table.column(&column)?;
            let first =
                first.unwrap_or_else(|| std::hash::RandomState::new().hash_one(0) as usize % step);
            let rows: Vec<Row> = (first..table.rows)
                .step_by(step)
                .map(|row| row as Row)
                .collect();
            table.select(&rows)
        }),
    )
}
