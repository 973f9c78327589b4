//! Exponential averages, and the indicators of technical analysis.
//!
//! Each indicator is a function from the values of a column to a list that may be shorter, because the first results
//! need `n` values. The results are aligned with the end of the table.

use super::arguments::{ColumnNames, PositiveCount};
use super::declare::declare;
use super::sequences::{MovingSum, numeric_columns};
use super::{Call, Function};
use crate::error::Result;
use crate::stream::{Stream, each_table};
use crate::table::{Column, VALUE};
use crate::value::{Name, Value};
use crate::vector::{Type, Vector};

/// The weights of the newest value in Kaufman's average: those of exponential averages over 2 and 30 values.
const FASTEST_WEIGHT: f64 = 2.0 / 3.0;
const SLOWEST_WEIGHT: f64 = 2.0 / 31.0;

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Begins with the mean of `n` values, and then gives each new value the weight 2 / (n + 1).
    tables: Stream |> "exponentialMovingAverage"(n: PositiveCount) =>
        indicator(call, tables, vec![VALUE.into()], move |values| exponential(values, n));
    /// The change of the third exponential average, in percent. Too few values give NaN.
    tables: Stream |> "tripleExponentialDerivative"(n: PositiveCount) =>
        indicator(call, tables, vec![VALUE.into()], move |values| triple_derivative(values, n));
    /// The share of gains in the smoothed changes, from 0 to 100.
    tables: Stream |> "relativeStrengthIndex"(n: PositiveCount, columns: ColumnNames = ["_value"]) =>
        indicator(call, tables, columns, move |values| relative_strength(values, n));
    /// The gains minus the losses of the last `n` changes, in percent of both.
    tables: Stream |> "chandeMomentumOscillator"(n: PositiveCount, columns: ColumnNames = ["_value"]) =>
        indicator(call, tables, columns, move |values| momentum(values, n).map(Some).collect());
    /// An exponential average that follows faster, the more the last `n` changes have one direction.
    tables: Stream |> "kaufmansAMA"(n: PositiveCount, column: Name = "_value") =>
        indicator(call, tables, vec![column], move |values| adaptive(values, n));
};

type Values = Vec<Option<f64>>;

/// `compute` gives the results for the last rows of a column. The rows before them are dropped.
fn indicator(
    call: &Call<'_>,
    input: Stream,
    names: Vec<Name>,
    compute: impl Fn(&[Option<f64>]) -> Values + Send + Sync + 'static,
) -> Result<Value> {
    call.then(
        input,
        each_table(move |table, run| {
            let mut results = Vec::new();
            let mut rows = table.rows;
            names
                .iter()
                .try_for_each(|name| table.column(name).map(drop))?;
            for Column { name, values, .. } in numeric_columns(&table, &names)? {
                run.check()?;
                let floats = values.floats(table.rows);
                let computed = compute(
                    &(0..table.rows)
                        .map(|row| values.is_valid(row).then(|| floats[row]))
                        .collect::<Values>(),
                );
                rows = computed.len();
                results.push(Column::new(
                    name.clone(),
                    Vector::from_options(Type::Float, computed)?,
                ));
            }
            let mut result = table.slice(table.rows - rows..table.rows)?;
            result.put_all(results);
            Ok(result)
        }),
    )
}

/// The mean of the first `length` values, or of all if there are fewer, and then an average for each further one.
fn smooth(values: &[Option<f64>], length: usize, weight: f64) -> Values {
    let (first, rest) = values.split_at(length.min(values.len()));
    let count = first.iter().flatten().count();
    let mut average = (count > 0).then(|| first.iter().flatten().sum::<f64>() / count as f64);
    let mut averages = Vec::from_iter((!values.is_empty()).then_some(average));
    for value in rest {
        average = match (*value, average) {
            (Some(value), Some(before)) => Some(value * weight + before * (1.0 - weight)),
            (value, before) => value.or(before),
        };
        averages.push(average);
    }
    averages
}

fn exponential(values: &[Option<f64>], length: usize) -> Values {
    smooth(values, length, 2.0 / (length as f64 + 1.0))
}

fn triple_derivative(values: &[Option<f64>], length: usize) -> Values {
    match &exponential(&exponential(&exponential(values, length), length), length)[..] {
        [_] => vec![Some(f64::NAN)],
        averages => averages
            .windows(2)
            .map(|pair| Some((pair[1]? / pair[0]? - 1.0) * 100.0))
            .collect(),
    }
}

/// Each value minus the last value before it, or minus `first` if there is none.
fn changes(values: &[Option<f64>], first: Option<f64>) -> impl Iterator<Item = Option<f64>> {
    let mut previous = first;
    values
        .iter()
        .map(move |value| value.and_then(|value| Some(value - previous.replace(value)?)))
}

fn relative_strength(values: &[Option<f64>], length: usize) -> Values {
    // As in InfluxDB, the first value is a change from 0.
    let average = |sign: f64| {
        let parts: Values = changes(values, Some(0.0))
            .map(|change| Some((sign * change?).max(0.0)))
            .collect();
        smooth(&parts, length, 1.0 / length as f64)
    };
    let index = |(gain, loss): (Option<f64>, Option<f64>)| {
        Some(100.0 - 100.0 / (1.0 + gain? / loss?.abs()))
    };
    average(1.0)
        .into_iter()
        .zip(average(-1.0))
        .map(index)
        .skip(usize::from(values.len() > length))
        .collect()
}

/// Chande's momentum oscillator, from -100 to 100. A null counts as no change.
fn momentum(values: &[Option<f64>], length: usize) -> impl Iterator<Item = f64> {
    let mut net = MovingSum::new(length);
    let mut gross = MovingSum::new(length);
    let changes = changes(values, None).map(Option::unwrap_or_default);
    changes
        .map(move |change| 100.0 * net.push(change) / gross.push(change.abs()))
        .skip(length)
}

/// Kaufman's adaptive moving average. Its efficiency ratio is the magnitude of the momentum.
fn adaptive(values: &[Option<f64>], length: usize) -> Values {
    let mut average = values.iter().take(length).rev().find_map(|value| *value);
    let next = |(momentum, value): (f64, &Option<f64>)| {
        let efficiency = if momentum.is_nan() {
            0.0
        } else {
            momentum.abs() / 100.0
        };
        let weight = (efficiency * (FASTEST_WEIGHT - SLOWEST_WEIGHT) + SLOWEST_WEIGHT).powi(2);
        average = match (*value, average) {
            (Some(value), Some(before)) => Some(before + weight * (value - before)),
            (value, before) => value.or(before),
        };
        average
    };
    momentum(values, length)
        .zip(values.iter().skip(length))
        .map(next)
        .collect()
}
