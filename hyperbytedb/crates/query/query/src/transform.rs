//! Transformations: functions that compute new values from a group's ordered values.

mod average;

mod integral;

use influxql::ast::DataType;

pub(crate) use average::{AverageFunction, Warmup};
pub(crate) use integral::Integrator;

use crate::aggregate::unsupported_type_error;
use crate::blocks::GroupSeries;
use crate::error::QueryError;
use crate::exact_sum::{self, float_difference};
use crate::expression::column::{Column, ColumnBuilder};
use crate::expression::value::Value;
use crate::memory_budget::MemoryBudget;
use crate::window::TimeBuckets;

/// A function over the ordered values of a group.
#[derive(Debug, Clone, PartialEq)]
pub enum Transform {
    /// The change per `unit` nanoseconds. The default unit is one bucket, or one second without `GROUP BY time`.
    Derivative {
        unit: Option<i64>,
        non_negative: bool,
    },
    Difference {
        non_negative: bool,
    },
    /// The mean of the last `n` values.
    MovingAverage(usize),
    CumulativeSum,
    /// The time since the previous value in units of `unit` nanoseconds, truncated.
    Elapsed {
        unit: i64,
    },
    /// The area under the curve per `unit` nanoseconds.
    Integral {
        unit: i64,
    },
    Average(AverageFunction),
    /// Forecasts `horizon` values, with a season of `season` values. With `fit`, the fitted values at the observed
    /// times are returned too. `every` is the interval between values.
    HoltWinters {
        horizon: usize,
        season: usize,
        fit: bool,
        every: i64,
    },
}

impl Transform {
    fn name(&self) -> &'static str {
        match self {
            Transform::Derivative { .. } => "derivative",
            Transform::Difference { .. } => "difference",
            Transform::MovingAverage(_) => "moving average",
            Transform::CumulativeSum => "cumulative sum",
            // InfluxDB also reports `elapsed` as the function name in Holt-Winters errors.
            Transform::Elapsed { .. } | Transform::HoltWinters { .. } => "elapsed",
            Transform::Integral { .. } => "integral",
            Transform::Average(average) => average.name(),
        }
    }

    /// Checks that the function accepts values of a type.
    ///
    /// # Errors
    /// [`QueryError::Invalid`] with InfluxDB's message if it does not.
    pub fn check_type(&self, data_type: Option<DataType>) -> Result<(), QueryError> {
        let is_numeric = !matches!(
            data_type,
            Some(DataType::String | DataType::Tag | DataType::Boolean)
        );
        if is_numeric || matches!(self, Transform::Elapsed { .. }) {
            Ok(())
        } else {
            Err(unsupported_type_error(self.name(), data_type))
        }
    }

    /// Returns true if an output row can depend on any later input row.
    #[must_use]
    pub fn depends_on_later_rows(&self) -> bool {
        matches!(self, Transform::HoltWinters { .. })
    }

    /// Returns true if the function also reads the bucket before the range under `GROUP BY time`, so that it has a
    /// result for the first one.
    #[must_use]
    pub fn needs_previous_bucket(&self) -> bool {
        !matches!(
            self,
            Transform::CumulativeSum | Transform::Integral { .. } | Transform::HoltWinters { .. }
        )
    }

    /// Returns true if each result has the time of one of the input rows.
    #[must_use]
    pub fn keeps_times(&self) -> bool {
        !matches!(
            self,
            Transform::Integral { .. } | Transform::HoltWinters { .. }
        )
    }

    /// Transforms the values of one group and skips nulls.
    ///
    /// # Errors
    /// When the query is cancelled or exceeds a limit.
    pub fn apply(
        &self,
        series: &GroupSeries,
        buckets: &TimeBuckets,
        budget: &MemoryBudget,
    ) -> Result<GroupSeries, QueryError> {
        let series = series.without_nulls()?;

        Ok(match self {
            Transform::Derivative { unit, non_negative } => {
                derivative(&series, *unit, *non_negative, buckets)
            }
            Transform::Difference { non_negative } => difference(&series, *non_negative, budget)?,
            Transform::MovingAverage(n) => moving_average(&series, *n),
            Transform::CumulativeSum => cumulative_sum(&series, budget)?,
            Transform::Elapsed { unit } => elapsed(&series, *unit)?,
            Transform::Integral { unit } => {
                let mut integrator = Integrator::new(*unit, *buckets, budget);
                integrator.push(&series.times, &series.values)?;
                integrator.finish()
            }
            Transform::Average(average) => float_series(average.apply(float_points(&series))),
            Transform::HoltWinters {
                horizon,
                season,
                fit,
                every,
            } => {
                let points: Vec<(i64, f64)> = float_points(&series).collect();
                let request = holt_winters::Request {
                    language: holt_winters::Language::InfluxQl,
                    horizon: *horizon,
                    season: *season,
                    with_fit: *fit,
                    every: *every,
                };
                let mut memory = budget.reservation();
                memory.grow(request.memory_bytes(&points))?;
                float_series(holt_winters::forecast(&points, request, &|| budget.check())?.points)
            }
        })
    }
}

fn float_series(points: Vec<(i64, f64)>) -> GroupSeries {
    let (times, values): (Vec<i64>, Vec<f64>) = points.into_iter().unzip();
    GroupSeries {
        times,
        values: Column::Float(values.into()),
        aux: Vec::new(),
    }
}

/// The values as floats. Those that are no numbers become null.
fn float_values(values: &Column) -> arrow_array::Float64Array {
    match values.cast(DataType::Float) {
        Column::Float(array) => array,
        other => arrow_array::Float64Array::new_null(other.len()),
    }
}

/// The values as floats, with their times.
fn float_points(series: &GroupSeries) -> impl ExactSizeIterator<Item = (i64, f64)> + '_ {
    let values = float_values(&series.values);
    series
        .times
        .iter()
        .copied()
        .enumerate()
        .map(move |(row, time)| (time, values.value(row)))
}

/// The difference between the values of two rows.
fn value_delta(values: &Column, before: usize, after: usize) -> f64 {
    match values {
        Column::Float(a) => a.value(after) - a.value(before),
        Column::Integer(a) => float_difference(a.value(before), a.value(after)),
        Column::Unsigned(a) => float_difference(a.value(before), a.value(after)),
        _ => f64::NAN,
    }
}

/// Pairs of successive rows with different times. Of several rows at the same time, only the first is used.
fn successive_rows(series: &GroupSeries) -> impl Iterator<Item = (usize, usize)> + '_ {
    let mut before: Option<usize> = None;
    (0..series.times.len()).filter_map(move |row| {
        let Some(last) = before else {
            before = Some(row);
            return None;
        };
        if series.times[last] == series.times[row] {
            return None;
        }
        before = Some(row);
        Some((last, row))
    })
}

fn derivative(
    series: &GroupSeries,
    unit: Option<i64>,
    non_negative: bool,
    buckets: &TimeBuckets,
) -> GroupSeries {
    const SECOND: i64 = 1_000_000_000;
    let unit = unit.or((buckets.every == 0).then_some(SECOND));
    let points = successive_rows(series).filter_map(|(before, after)| {
        let change = value_delta(&series.values, before, after);
        if non_negative && change < 0.0 {
            return None;
        }
        let from = series.times[before];
        let to = series.times[after];
        let distance = match unit {
            Some(unit) => float_difference(from, to) / unit as f64,
            None => buckets.distance(from, to),
        };
        let distance = if buckets.ascending {
            distance
        } else {
            -distance
        };
        Some((to, change / distance))
    });
    float_series(points.collect())
}

/// The differences of unsigned values are signed, unless they are `non_negative`.
fn difference(
    series: &GroupSeries,
    non_negative: bool,
    budget: &MemoryBudget,
) -> Result<GroupSeries, QueryError> {
    let mut times = Vec::new();
    let mut values = ColumnBuilder::new(match series.values.data_type() {
        Some(DataType::Unsigned) if !non_negative => Some(DataType::Integer),
        other => other,
    });
    for (before, after) in successive_rows(series) {
        if non_negative && value_delta(&series.values, before, after) < 0.0 {
            continue;
        }
        let value = match &series.values {
            Column::Float(a) => Some(Value::Float(a.value(after) - a.value(before))),
            Column::Integer(a) => a
                .value(after)
                .checked_sub(a.value(before))
                .map(Value::Integer),
            Column::Unsigned(a) if non_negative => a
                .value(after)
                .checked_sub(a.value(before))
                .map(Value::Unsigned),
            Column::Unsigned(a) => a
                .value(after)
                .checked_signed_diff(a.value(before))
                .map(Value::Integer),
            _ => Some(Value::Null),
        };
        let Some(value) = value else {
            let error = QueryError::IntegerOverflow("difference()");
            budget.scan_budget().report_overflow(error)?;
            continue;
        };
        times.push(series.times[after]);
        values.push(&value);
    }
    Ok(GroupSeries {
        times,
        values: values.finish(),
        aux: Vec::new(),
    })
}

fn moving_average(series: &GroupSeries, n: usize) -> GroupSeries {
    let mut points = Vec::new();
    match &series.values {
        Column::Integer(array) => {
            let mut sum = 0_i128;
            for (row, value) in array.values().iter().enumerate() {
                sum += i128::from(*value);
                if row >= n {
                    sum -= i128::from(array.value(row - n));
                }
                if row + 1 >= n {
                    points.push((series.times[row], exact_sum::to_float(sum) / n as f64));
                }
            }
        }
        _ => {
            let values: Vec<(i64, f64)> = float_points(series).collect();
            let mut sum = 0.0;
            for (row, (time, value)) in values.iter().enumerate() {
                if row >= n {
                    sum -= values[row - n].1;
                }
                sum += value;
                if row + 1 >= n {
                    points.push((*time, sum / n as f64));
                }
            }
        }
    }
    float_series(points)
}

/// The running sums, with `None` for those that do not fit the type.
fn integer_sums<T: exact_sum::Integer>(values: &[T]) -> impl Iterator<Item = Option<T>> {
    values.iter().scan(0_i128, |sum, value| {
        *sum += Into::<i128>::into(*value);
        Some(T::try_from(*sum).ok())
    })
}

fn cumulative_sum(series: &GroupSeries, budget: &MemoryBudget) -> Result<GroupSeries, QueryError> {
    let values = match &series.values {
        Column::Integer(array) => Column::Integer(integer_sums::<i64>(array.values()).collect()),
        Column::Unsigned(array) => Column::Unsigned(integer_sums::<u64>(array.values()).collect()),
        _ => Column::Float(
            float_points(series)
                .scan(0.0, |sum, (_, value)| {
                    *sum += value;
                    Some(*sum)
                })
                .collect(),
        ),
    };
    let sums = GroupSeries {
        times: series.times.clone(),
        values,
        aux: Vec::new(),
    };
    if sums.values.null_count() == 0 {
        return Ok(sums);
    }

    let error = QueryError::SumOverflow { field: None };
    budget.scan_budget().report_overflow(error)?;
    sums.without_nulls()
}

fn elapsed(series: &GroupSeries, unit: i64) -> Result<GroupSeries, QueryError> {
    let gap = |&[from, to]: &[i64; 2]| {
        let units = to.abs_diff(from) / unit.unsigned_abs();
        let units = i64::try_from(units).map_err(|_| {
            QueryError::Invalid(
                "the result of elapsed() does not fit 64 bits: give it a longer unit, as in elapsed(value, 1s)"
                    .to_owned(),
            )
        })?;
        Ok(if to < from { -units } else { units })
    };
    let gaps: Result<Vec<i64>, QueryError> = series.times.array_windows().map(gap).collect();
    Ok(GroupSeries {
        times: series.times.iter().skip(1).copied().collect(),
        values: Column::Integer(gaps?.into()),
        aux: Vec::new(),
    })
}
