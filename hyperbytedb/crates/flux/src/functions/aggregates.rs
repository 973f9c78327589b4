//! The functions that reduce each table to one row.

use super::columns::{Reach, rewrite};
use super::reducers::{Reduce, Reducer};
use super::{
    COLUMN, Call, Function, Literal, Parameter, TABLES, TIME_COLUMN, UNIT, maybe, optional,
    required,
};
use crate::error::{Error, Result};
use crate::machine::RowFunction;
use crate::stream::each_table;
use crate::table::{Column, START, STOP, TIME, Table, VALUE, is_time_or_value, out_of_order};
use crate::value::{Name, Value};
use crate::vector::{Row, Vector};

const PLAIN: &[Parameter] = &[TABLES, COLUMN];
const METHOD: Parameter = optional("method", Literal::String("estimate_tdigest"));
const COMPRESSION: Parameter = optional("compression", Literal::Float(0.0));

pub(super) const FUNCTIONS: &[Function] = &[
    Function::tables(
        "count",
        PLAIN,
        "Counts the rows, with those that are null.",
        |call| reduce(call, Reducer::Count),
    ),
    Function::tables("sum", PLAIN, "Adds up the values.", |call| {
        reduce(call, Reducer::Sum)
    }),
    Function::tables("mean", PLAIN, "Averages the values.", |call| {
        reduce(call, Reducer::Mean)
    }),
    Function::tables(
        "spread",
        PLAIN,
        "Subtracts the smallest value from the largest.",
        |call| reduce(call, Reducer::Spread),
    ),
    Function::tables(
        "min",
        PLAIN,
        "Selects the row with the smallest value.",
        |call| reduce(call, Reducer::Min),
    ),
    Function::tables(
        "max",
        PLAIN,
        "Selects the row with the largest value.",
        |call| reduce(call, Reducer::Max),
    ),
    Function::tables(
        "first",
        PLAIN,
        "Selects the first row with a value.",
        |call| reduce(call, Reducer::First),
    ),
    Function::tables(
        "last",
        PLAIN,
        "Selects the last row with a value.",
        |call| reduce(call, Reducer::Last),
    ),
    Function::tables(
        "stddev",
        &[TABLES, COLUMN, optional("mode", Literal::String("sample"))],
        "Computes the standard deviation of a `sample` or a `population`.",
        |call| {
            reduce(
                call,
                Reducer::Stddev {
                    of_sample: call.choice("mode", &["sample", "population"])? == 0,
                },
            )
        },
    ),
    Function::tables(
        "quantile",
        &[TABLES, required("q"), COLUMN, METHOD, COMPRESSION],
        "Computes a quantile. No method estimates, so `compression` has no effect.",
        |call| quantile(call, call.float("q")?),
    ),
    Function::tables(
        "median",
        &[TABLES, COLUMN, METHOD, COMPRESSION],
        "Computes the quantile 0.5.",
        |call| quantile(call, 0.5),
    ),
    Function::tables(
        "integral",
        &[TABLES, UNIT, COLUMN, TIME_COLUMN, maybe("interpolate")],
        "Computes the area under the values. With `interpolate: \"linear\"`, it extends them to `_start` and `_stop`.",
        |call| {
            let (column, times, unit) = (
                call.name("column")?,
                call.name("timeColumn")?,
                call.positive_ns("unit")?,
            );
            let extends = call.optional("interpolate", Call::string)? == Some("linear");
            call.then(each_table(move |table, _| {
                let (area, _) = integral(&table, &column, &times, unit as f64, extends)?;
                Ok(with_float(table, column.clone(), area))
            }))
        },
    ),
    Function::tables(
        "timeWeightedAvg",
        &[TABLES, required("unit")],
        "Averages the values over time.",
        |call| {
            let unit = call.positive_ns("unit")? as f64;
            call.then(each_table(move |table, _| {
                let (area, length) = integral(&table, VALUE, TIME, unit, true)?;
                Ok(with_float(table, VALUE.into(), area * unit / length))
            }))
        },
    ),
    Function::tables(
        "reduce",
        &[TABLES, required("fn"), required("identity")],
        "Folds the rows into a record, with `fn: (r, accumulator) => …`.",
        fold,
    ),
];

fn reduce(call: &Call<'_>, reducer: Reducer) -> Result<Value> {
    call.then(Reduce {
        reducer,
        column: call.name("column")?,
    })
}

fn quantile(call: &Call<'_>, share: f64) -> Result<Value> {
    if !(0.0..=1.0).contains(&share) {
        return Err(Error::script("the argument q must be between 0.0 and 1.0"));
    }
    let method = call.choice(
        "method",
        &["estimate_tdigest", "exact_mean", "exact_selector"],
    )?;
    if method > 0 && call.float("compression")? > 0.0 {
        return Err(Error::script(
            "the argument compression is only valid for the method estimate_tdigest",
        ));
    }
    reduce(
        call,
        [
            Reducer::Quantile,
            Reducer::ExactMean,
            Reducer::ExactSelector,
        ][method](share),
    )
}

fn with_float(table: Table, name: Name, value: f64) -> Table {
    table.into_aggregate(
        vec![Column::new(name, Vector::Constant(Value::Float(value)))],
        1,
    )
}

/// The points that `integral` connects. Of rows with the same time, the first one counts. At a seam, time may go back.
fn integral_points(table: &Table, values: &Vector, times: &str) -> Result<Vec<(i64, f64)>> {
    let (column, times) = (times, table.times(times)?);
    let floats = values.floats(table.rows);
    let mut points = Vec::new();
    for (row, &time) in times.iter().enumerate() {
        let continues =
            row == 0 || time > times[row - 1] || table.seams.binary_search(&(row as Row)).is_ok();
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
            let (last, before) = (points[points.len() - 1], points[points.len() - 2]);
            if start < first.0 {
                sum += area(beyond(first, second, start), first);
            }
            sum += area(last, beyond(last, before, stop.max(last.0)));
        }
        _ => {}
    }
    Ok((sum, between(start, stop)))
}

fn fold(call: &Call<'_>) -> Result<Value> {
    let (closure, identity) = (
        call.closure("fn", &["r", "accumulator"])?,
        call.record("identity")?.clone(),
    );
    let touches_only_values = identity.names().iter().all(|name| is_time_or_value(name));
    rewrite(
        call,
        Reach {
            touches_only_values,
            ..Reach::default()
        },
        move |table, run| {
            let result =
                RowFunction::new(&closure, run).fold(&table, Value::Record(identity.clone()))?;
            let mut columns = RowFunction::columns(&result)?;
            let known: foldhash::HashSet<_> = identity.names().iter().collect();
            if let Some(added) = columns.iter().find(|column| !known.contains(&column.name)) {
                return Err(Error::script(format!(
                    "fn returns the member {:?}, which identity lacks",
                    added.name
                )));
            }
            columns.sort_by(|one, other| one.name.cmp(&other.name));
            let mut table = table.into_aggregate(Vec::new(), 1);
            let key = table.places();
            table.put_all(columns.into_iter().map(|column| Column {
                in_key: key.contains_key(&column.name),
                ..column
            }));
            Ok(Some(table))
        },
    )
}
