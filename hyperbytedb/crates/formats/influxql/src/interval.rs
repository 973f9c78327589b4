//! The `time(…)` term of a `GROUP BY` clause.

use time_zones::Zone;

use crate::ast::{CreateContinuousQuery, Expr, SelectStatement, Source};
use crate::period::Period;
use crate::reduce::reduce_dimension;
use crate::time_literal::{find_zone, parse_time};

/// The seconds from the year 1 to 1970. InfluxDB aligns buckets to the year 1 if their offset is a point in time.
const YEAR_ONE_SECONDS: i128 = 62_135_596_800;

/// The errors in the arguments of `time(…)`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum IntervalError {
    #[error("time dimension expected 1 or 2 arguments")]
    ArgumentCount,
    #[error("time dimension must have duration argument")]
    NoDuration,
}

/// The mean length of a month in nanoseconds.
pub const MEAN_MONTH_NANOS: i64 = 2_629_746_000_000_000;

/// Time buckets: `start = t - (t - offset) mod every`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Interval {
    /// In nanoseconds, positive. For months, their mean length.
    pub every: i64,
    /// In nanoseconds, of any sign, smaller than `every`.
    pub offset: i64,
    /// The length of a bucket in calendar months, each starting on the 1st. 0 if the buckets have a fixed length.
    pub months: u32,
}

impl Interval {
    #[must_use]
    pub fn period(&self) -> Period {
        match self.months {
            0 => Period::Fixed(self.every),
            months => Period::Months(months),
        }
    }
}

impl SelectStatement {
    /// Returns the interval of `GROUP BY time(…)` with its offset evaluated, or `None` without a valid `time(…)`. The
    /// offset may be a duration, `now()` or a point in time, which is interpreted in the statement's time zone.
    pub fn interval_at(&self, now: i64) -> Option<Interval> {
        let mut dimensions = self.dimensions.iter().map(reduce_dimension);
        let call = dimensions.find(Expr::is_time_call)?;
        let (every, offset) = match time_arguments(&call)? {
            [Expr::Months(months)] => {
                return Some(Interval {
                    every: MEAN_MONTH_NANOS * i64::from(*months),
                    offset: 0,
                    months: *months,
                });
            }
            [Expr::Duration(every @ 1..)] => (*every, None),
            [Expr::Duration(every @ 1..), offset] => {
                (*every, evaluate_offset(offset, *every, now, self.zone()))
            }
            _ => return None,
        };
        Some(Interval {
            every,
            offset: offset.unwrap_or(0),
            months: 0,
        })
    }

    /// Replaces a bucket offset of `now()` with a fixed duration, so that every execution has the same buckets. Applies
    /// to subqueries too.
    pub fn pin_offsets(&mut self, now: i64) {
        let interval = self.interval_at(now);
        for dimension in &mut self.dimensions {
            let mut reduced = reduce_dimension(dimension);
            if let Expr::Call { args, .. } = &mut reduced
                && let ([_, offset], Some(interval)) = (args.as_mut_slice(), interval)
                && matches!(offset, Expr::Call { name, args } if name == "now" && args.is_empty())
            {
                *offset = Expr::Duration(interval.offset);
                *dimension = reduced;
            }
        }
        for source in &mut self.sources {
            if let Source::Subquery(inner) = source {
                inner.pin_offsets(now);
            }
        }
    }

    /// The time zone of `tz('…')`.
    pub fn zone(&self) -> Option<Zone> {
        self.timezone.as_deref().and_then(find_zone)
    }

    /// The length of the interval as written; 0 without one. Like InfluxDB, continuous queries reject an interval that
    /// is in parentheses or computed.
    pub(crate) fn group_by_period(&self) -> Result<Period, IntervalError> {
        match self.dimensions.iter().find_map(time_arguments) {
            None => Ok(Period::Fixed(0)),
            Some([Expr::Duration(every)] | [Expr::Duration(every), _]) => Ok(Period::Fixed(*every)),
            Some([Expr::Months(months)]) => Ok(Period::Months(*months)),
            Some([_] | [_, _]) => Err(IntervalError::NoDuration),
            Some(_) => Err(IntervalError::ArgumentCount),
        }
    }
}

/// The arguments of `time(…)`; `None` for any other expression.
fn time_arguments(dimension: &Expr) -> Option<&[Expr]> {
    match dimension {
        Expr::Call { name, args } if name == "time" => Some(args),
        _ => None,
    }
}

impl CreateContinuousQuery {
    /// Returns true if the query aggregates over intervals. InfluxDB never runs other continuous queries.
    #[must_use]
    pub fn aggregates_by_time(&self) -> bool {
        self.select.has_call() && self.select.interval_at(0).is_some()
    }
}

/// The offset of the buckets in nanoseconds; `None` if the expression cannot be evaluated. `every` must be positive.
pub(crate) fn evaluate_offset(
    offset: &Expr,
    every: i64,
    now: i64,
    zone: Option<Zone>,
) -> Option<i64> {
    let timestamp = match offset {
        Expr::Duration(value) => return Some(value % every),
        Expr::Call { name, args } if name == "now" && args.is_empty() => i128::from(now),
        Expr::String(text) => parse_time(text, zone)?,
        _ => return None,
    };
    let since_year_one = timestamp + YEAR_ONE_SECONDS * 1_000_000_000;
    i64::try_from(since_year_one.rem_euclid(i128::from(every))).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ast::Statement;

    const HOUR: i64 = 3_600_000_000_000;

    fn interval(dimension: &str) -> Option<Interval> {
        let text = format!("SELECT max(v) FROM m GROUP BY {dimension}");
        let Ok(Statement::Select(select)) = crate::parse_statement(&text) else {
            panic!("{text}");
        };
        select.interval_at(HOUR / 2)
    }

    #[test]
    fn interval_at_evaluates_offsets() {
        for (dimension, every, offset) in [
            ("time(1h)", HOUR, 0),
            ("host, time(1h * 2)", 2 * HOUR, 0),
            ("(time(1h))", HOUR, 0),
            ("((time((1h), (15m))))", HOUR, HOUR / 4),
            ("time(1h, -15m)", HOUR, -HOUR / 4),
            ("time(1h, 75m)", HOUR, HOUR / 4),
            ("time(1h, now())", HOUR, HOUR / 2),
            ("time(1h, '1970-01-01T00:15:00Z')", HOUR, HOUR / 4),
            // Weeks begin on Monday, which was the first day of the year 1.
            ("time(1w, '1970-01-05')", 168 * HOUR, 0),
        ] {
            assert_eq!(
                interval(dimension),
                Some(Interval {
                    every,
                    offset,
                    months: 0
                }),
                "{dimension}"
            );
        }
        for dimension in ["host", "time()", "time(0s)", "time(5)", "time(1h, 1m, 1s)"] {
            assert_eq!(interval(dimension), None, "{dimension}");
        }
    }
}
