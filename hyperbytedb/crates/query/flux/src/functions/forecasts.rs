//! `holtWinters`. The model is shared with InfluxQL's `holt_winters`; this module converts tables and applies the
//! limits.

use holt_winters::{Forecast, Language, MAX_VALUES, Request};

use super::Function;
use super::arguments::{Count, PositiveDuration};
use super::declare::declare;
use super::sequences::points;
use crate::error::{Error, Result};
use crate::memory::check_memory;
use crate::stream::{RunContext, Stream, each_table};
use crate::table::{Column, TIME, VALUE};
use crate::value::{Name, Value};
use crate::vector::{Type, Vector};
use crate::windows::WindowCounter;

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Predicts `n` values that are `interval` apart. A season has `seasonality` values. `withFit` also returns the fitted past.
    tables: Stream |> "holtWinters"(
        n: Count, interval: PositiveDuration, withFit: bool = false, column: Name = "_value", timeColumn: Name = "_time",
        seasonality: Count = 0, withMinSSE: bool = false
    ) => {
        let request = Request { language: Language::Flux, horizon: n, season: seasonality, with_fit: withFit, every: interval };
        call.then(tables, each_table(move |table, run| {
            let forecast = forecast(&points(&table, &timeColumn, &column)?, request, run)?;
            let (times, values): (Vec<_>, Vec<_>) = forecast.points.into_iter().unzip();
            let rows = times.len();
            let mut columns = vec![
                Column::new(TIME, Vector::new(Type::Time, times, None)?),
                Column::new(VALUE, Vector::new(Type::Float, values, None)?),
            ];
            columns.extend(withMinSSE.then(|| Column::new("minSSE", Vector::Constant(Value::Float(forecast.squared_error)))));
            Ok(table.into_aggregate(columns, rows))
        }))
    };
};

fn forecast(points: &[(i64, f64)], request: Request, run: RunContext<'_>) -> Result<Forecast> {
    let span = points
        .first()
        .zip(points.last())
        .map_or(0, |(first, last)| first.0.abs_diff(last.0));
    if span / request.every.unsigned_abs() >= MAX_VALUES.unsigned_abs() {
        return Err(Error::limit(format!(
            "a table spans more than {MAX_VALUES} intervals; use a longer interval"
        )));
    }
    WindowCounter::new(run).check_additional(request.horizon as i128)?;
    check_memory(request.search_bytes(points.len()))?;
    holt_winters::forecast(points, request, &|| run.check())
}
