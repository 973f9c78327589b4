//! `holtWinters`. The model is shared with InfluxQL's `holt_winters`; this module converts tables and applies the
//! limits.

use holt_winters::{Forecast, Language, MAX_VALUES, Request};

use super::Function;
use super::arguments::{Count, PositiveDuration};
use super::declare::declare;
use super::sequences::timed_values;
use crate::error::{Error, Result};
use crate::memory::check_memory;
use crate::stream::{RunContext, Stream, each_table};
use crate::table::{Column, TIME, VALUE};
use crate::value::{Name, Value};
use crate::vector::{Type, Vector};
use crate::windows::WindowCounter;

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Predicts `n` values that are `interval` apart, after the last row, even if that is null. A season has `seasonality` values. `withFit` also returns the fitted past.
    tables: Stream |> "holtWinters"(
        n: Count, interval: PositiveDuration, withFit: bool = false, column: Name = "_value",
        timeColumn: Name = "_time", seasonality: Count = 0, withMinSSE: bool = false
    ) => {
        let request = Request {
            language: Language::Flux,
            horizon: n,
            season: seasonality,
            with_fit: withFit,
            every: interval
        };
        call.then(tables, each_table(move |table, run| {
            let forecast = forecast(&timed_values(&table, &timeColumn, &column)?, request, run)?;
            let (times, values): (Vec<_>, Vec<_>) = forecast.points.into_iter().unzip();
            let rows = times.len();
            let mut columns = vec![
                Column::new(TIME, Vector::new(Type::Time, times, None)?),
                Column::new(VALUE, Vector::new(Type::Float, values, None)?),
            ];
            columns.extend(
                withMinSSE.then(|| Column::new("minSSE", Vector::Constant(Value::Float(forecast.squared_error))))
            );
            Ok(table.into_aggregate(columns, rows))
        }))
    };
};

/// Forecasts from rows in the order of time. The model begins with the first value.
fn forecast(
    rows: &[(i64, Option<f64>)],
    request: Request,
    run: RunContext<'_>,
) -> Result<Forecast> {
    let Some(first) = rows.iter().position(|(_, value)| value.is_some()) else {
        return Ok(Forecast::default());
    };
    let steps = Steps::new(&rows[first..], request.every)?;
    WindowCounter::new(run).check_additional(request.horizon as i128)?;
    check_memory(request.search_bytes(steps.points.len()))?;

    let by_step = Request {
        every: 1,
        ..request
    };
    let mut forecast = holt_winters::forecast(&steps.points, by_step, &|| run.check())?;

    let (known_step, known_time) = if request.with_fit {
        (0, rows[first].0)
    } else {
        steps.last
    };
    for (step, _) in &mut forecast.points {
        *step = known_time.saturating_add((*step - known_step).saturating_mul(request.every));
    }
    Ok(forecast)
}

/// The input of the model. As in Flux, a row belongs to the nearest multiple of the interval, and the first row of each
/// such step counts, even if it is null.
struct Steps {
    /// The number of each step, from 0, and its value. NaN stands for a null, or a step without a row.
    points: Vec<(i64, f64)>,
    /// The number of the last step, and the time of its row.
    last: (i64, i64),
}

impl Steps {
    fn new(rows: &[(i64, Option<f64>)], interval: i64) -> Result<Self> {
        let interval = i128::from(interval);
        let nearest = |time: i64| (i128::from(time) + interval / 2).div_euclid(interval);
        let first = rows.first().map_or(0, |(time, _)| nearest(*time));
        let span = rows.last().map_or(0, |(time, _)| nearest(*time)) - first;
        if span >= MAX_VALUES.into() {
            return Err(Error::limit(format!(
                "a table spans more than {MAX_VALUES} intervals; use a longer interval"
            )));
        }
        check_memory(span as usize * size_of::<(i64, f64)>())?;

        let mut points: Vec<_> = (0..=span as i64).map(|step| (step, f64::NAN)).collect();
        let mut last = (-1, 0);
        for &(time, value) in rows {
            let step = (nearest(time) - first) as i64;
            if step > last.0 {
                points[step as usize].1 = value.unwrap_or(f64::NAN);
                last = (step, time);
            }
        }
        Ok(Self { points, last })
    }
}
