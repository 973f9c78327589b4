//! Declares the aggregates and selectors, which reduce each table to one row.
//!
//! Most are a [`Reducer`], which the planner can apply to windows and push down. `integral`, `timeWeightedAvg`,
//! `covariance` and `reduce` need several columns, and are implemented here.

use std::sync::Arc;

use super::arguments::{FoldFn, List, PositiveDuration, Text, choice};
use super::columns::{ColumnEffects, rewrite};
use super::declare::declare;
use super::reducers::{Reduce, Reducer};
use super::{Call, Function};
use crate::error::{Error, Result};
use crate::machine::RowFunction;
use crate::stream::Stream;
use crate::stream::each_table;
use crate::table::{Column, START, STOP, TIME, Table, VALUE, is_time_or_value, out_of_order};
use crate::value::{Closure, Name, Record, Value};
use crate::vector::{Row, Type, Vector};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Counts the rows, with those that are null.
    tables: Stream |> "count"(column: Name = "_value") => call.then(tables, Reduce::new(Reducer::Count, column));
    /// Adds up the values.
    tables: Stream |> "sum"(column: Name = "_value") => call.then(tables, Reduce::new(Reducer::Sum, column));
    /// Averages the values.
    tables: Stream |> "mean"(column: Name = "_value") => call.then(tables, Reduce::new(Reducer::Mean, column));
    /// Subtracts the smallest value from the largest.
    tables: Stream |> "spread"(column: Name = "_value") =>
        call.then(tables, Reduce::new(Reducer::Spread, column));
    /// Computes the skewness of the values.
    tables: Stream |> "skew"(column: Name = "_value") => call.then(tables, Reduce::new(Reducer::Skew, column));
    /// Selects the row with the smallest value.
    tables: Stream |> "min"(column: Name = "_value") => call.then(tables, Reduce::new(Reducer::Min, column));
    /// Selects the row with the largest value.
    tables: Stream |> "max"(column: Name = "_value") => call.then(tables, Reduce::new(Reducer::Max, column));
    /// Selects the first row with a value.
    tables: Stream |> "first"(column: Name = "_value") => call.then(tables, Reduce::new(Reducer::First, column));
    /// Selects the last row with a value.
    tables: Stream |> "last"(column: Name = "_value") => call.then(tables, Reduce::new(Reducer::Last, column));
    /// Computes the standard deviation of a `sample` or a `population`.
    tables: Stream |> "stddev"(column: Name = "_value", mode: Text = "sample") => {
        let is_sample = choice("mode", mode, &[("sample", true), ("population", false)])?;
        call.then(tables, Reduce::new(Reducer::Stddev { is_sample }, column))
    };
    /// Computes a quantile. No method estimates, so `compression` has no effect.
    tables: Stream |> "quantile"(
        q: f64, column: Name = "_value", method: Text = "estimate_tdigest", compression: f64 = 0.0
    ) => call.then(tables, Reduce::new(quantile(q, method, compression)?, column));
    /// Computes the quantile 0.5.
    tables: Stream |> "median"(column: Name = "_value", method: Text = "estimate_tdigest", compression: f64 = 0.0) =>
        call.then(tables, Reduce::new(quantile(0.5, method, compression)?, column));
    /// Computes the area under the values. With `interpolate: "linear"`, it extends them to `_start` and `_stop`.
    tables: Stream |> "integral"(
        unit: PositiveDuration = 1s, column: Name = "_value", timeColumn: Name = "_time", interpolate: Option<Text>
    ) => {
        let extends = interpolate == Some("linear");
        call.then(tables, each_table(move |table, _| {
            let (area, _) = integral(&table, &column, &timeColumn, unit as f64, extends)?;
            Ok(with_float(table, column.clone(), area))
        }))
    };
    /// Averages the values over time.
    tables: Stream |> "timeWeightedAvg"(unit: PositiveDuration) => call.then(tables, each_table(move |table, _| {
        let (area, length) = integral(&table, VALUE, TIME, unit as f64, true)?;
        let mut average = with_float(table, VALUE.into(), area * unit as f64 / length);
        // In InfluxDB, this function ends in a `map`.
        average.sort_columns();
        Ok(average)
    }));
    /// Computes the covariance of two float columns or, with `pearsonr`, their correlation.
    tables: Stream |> "covariance"(columns: List<Name>, pearsonr: bool = false, valueDst: Name = "_value") => {
        let columns = <[Name; 2]>::try_from(columns)
            .map_err(|_| Error::script("the argument columns must name two columns"))?;
        call.then(tables, each_table(move |table, _| {
            let value = covariance(&table, &columns, pearsonr)?;
            Ok(with_float(table, valueDst.clone(), value))
        }))
    };
    /// Folds the rows into a record, with `fn: (r, accumulator) => …`.
    tables: Stream |> "reduce"(r#fn: FoldFn, identity: Record) => fold(call, tables, r#fn, identity.clone());
};

fn quantile(share: f64, method: &str, compression: f64) -> Result<Reducer> {
    if !(0.0..=1.0).contains(&share) {
        return Err(Error::script("the argument q must be between 0.0 and 1.0"));
    }
    let methods = [
        ("estimate_tdigest", Reducer::Quantile(share)),
        ("exact_mean", Reducer::ExactMean(share)),
        ("exact_selector", Reducer::ExactSelector(share)),
    ];
    let reducer = choice("method", method, &methods)?;
    if reducer != Reducer::Quantile(share) && compression > 0.0 {
        return Err(Error::script(
            "the argument compression is only valid for the method estimate_tdigest",
        ));
    }
    Ok(reducer)
}

/// The sample covariance, or Pearson's correlation, of the rows that have both values. NaN for fewer than two.
fn covariance(table: &Table, [x, y]: &[Name; 2], is_correlation: bool) -> Result<f64> {
    let columns = [
        table.typed_column(x, Type::Float)?,
        table.typed_column(y, Type::Float)?,
    ];
    let [xs, ys] = columns.map(|column| column.floats(table.rows));
    let rows = || (0..table.rows).filter(|&row| columns.iter().all(|column| column.is_valid(row)));
    let count = rows().count() as f64;
    let mean = |values: &[f64]| rows().map(|row| values[row]).sum::<f64>() / count;
    let products = |one: &[f64], other: &[f64]| {
        let means = (mean(one), mean(other));
        rows()
            .map(|row| (one[row] - means.0) * (other[row] - means.1))
            .sum::<f64>()
    };
    let divisor = if is_correlation {
        (products(&xs, &xs) * products(&ys, &ys)).sqrt()
    } else {
        count - 1.0
    };
    Ok(if count < 2.0 {
        f64::NAN
    } else {
        products(&xs, &ys) / divisor
    })
}

/// The result of an aggregate: one row with the table's key and one float.
pub(super) fn with_float(table: Table, name: Name, value: f64) -> Table {
    table.into_aggregate(
        vec![Column::new(name, Vector::Constant(Value::Float(value)))],
        1,
    )
}

/// The points that `integral` connects. Of rows with the same time, the first one counts. Time may go back only at one
/// of the [`Table::buffer_starts`].
fn integral_points(table: &Table, values: &Vector, times: &str) -> Result<Vec<(i64, f64)>> {
    let column = times;
    let times = table.times(column)?;
    let floats = values.floats(table.rows);
    let mut points = Vec::new();
    for (row, &time) in times.iter().enumerate() {
        let continues = row == 0
            || time > times[row - 1]
            || table.buffer_starts.binary_search(&(row as Row)).is_ok();
        if !continues && time < times[row - 1] {
            return Err(out_of_order(column));
        }
        if continues && values.is_valid(row) {
            points.push((time, floats[row]));
        }
    }
    Ok(points)
}

/// The area in value times `unit`, and the length of the table's range. Times are in nanoseconds.
fn integral(
    table: &Table,
    column: &str,
    times: &str,
    unit: f64,
    extends: bool,
) -> Result<(f64, f64)> {
    let column = table.column(column)?;
    if !column.values.kind().is_number() || column.in_key {
        return Err(column.unsupported());
    }
    let (Some(start), Some(stop)) = (table.key_time(START), table.key_time(STOP)) else {
        return Err(Error::script("_start and _stop must be in the group key"));
    };
    let points = integral_points(table, &column.values, times)?;

    let between = |from: i64, to: i64| (i128::from(to) - i128::from(from)) as f64;
    let area =
        |from: (i64, f64), to: (i64, f64)| 0.5 * (from.1 + to.1) * between(from.0, to.0) / unit;
    // The point at `time` on the line through two others.
    let beyond = |near: (i64, f64), far: (i64, f64), time: i64| {
        (
            time,
            near.1 + (far.1 - near.1) / between(near.0, far.0) * between(near.0, time),
        )
    };

    let mut sum = points
        .windows(2)
        .fold(0.0, |sum, pair| sum + area(pair[0], pair[1]));
    match points[..] {
        [(_, only)] if extends => sum = only * between(start, stop) / unit,
        [first, second, ..] if extends => {
            let last = points[points.len() - 1];
            let before = points[points.len() - 2];
            if start < first.0 {
                sum += area(beyond(first, second, start), first);
            }
            sum += area(last, beyond(last, before, stop.max(last.0)));
        }
        _ => {}
    }
    Ok((sum, between(start, stop)))
}

fn fold(call: &Call<'_>, tables: Stream, closure: Arc<Closure>, identity: Record) -> Result<Value> {
    let touches_only_values = identity.names().iter().all(|name| is_time_or_value(name));
    rewrite(
        call,
        tables,
        ColumnEffects {
            touches_only_values,
            ..ColumnEffects::default()
        },
        move |table, run| {
            let result =
                RowFunction::new(&closure, run).fold(&table, Value::Record(identity.clone()))?;
            let mut columns = RowFunction::columns(&result)?;
            let identity_names: foldhash::HashSet<_> = identity.names().iter().collect();
            if let Some(added) = columns
                .iter()
                .find(|column| !identity_names.contains(&column.name))
            {
                return Err(Error::script(format!(
                    "fn returns the member {:?}, which identity lacks",
                    added.name
                )));
            }
            columns.sort_by(|one, other| one.name.cmp(&other.name));
            let mut table = table.into_aggregate(Vec::new(), 1);
            let key = table.column_indexes();
            table.put_all(columns.into_iter().map(|column| Column {
                in_key: key.contains_key(&column.name),
                ..column
            }));
            Ok(Some(table))
        },
    )
}
