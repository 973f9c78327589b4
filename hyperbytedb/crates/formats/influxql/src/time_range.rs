//! Splits a `WHERE` condition into a time range and the rest.

use time_zones::Zone;

use self::alternatives::{ConditionPart, intersect, join};
use crate::ast::{BinaryOp, Expr};
use crate::depth::ensure_stack;
use crate::reduce::{FoldContext, FoldedValue, fold, parenthesise};
use crate::time_literal::{TIME_MAX, TIME_MIN, format_seconds, looks_like_time, parse_time};

mod alternatives;
#[cfg(test)]
mod tests;

/// The times from `min` to `max`, both included, in nanoseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimeRange {
    /// [`TIME_MIN`] if there is no lower bound.
    pub min: i64,
    /// [`TIME_MAX`] if there is no upper bound.
    pub max: i64,
    /// True if the condition sets `min`.
    pub has_min: bool,
    /// True if the condition sets `max`.
    pub has_max: bool,
}

impl Default for TimeRange {
    fn default() -> Self {
        TimeRange {
            min: TIME_MIN,
            max: TIME_MAX,
            has_min: false,
            has_max: false,
        }
    }
}

impl TimeRange {
    /// The times that are in both ranges.
    pub fn intersect(self, other: TimeRange) -> TimeRange {
        TimeRange {
            min: self.min.max(other.min),
            max: self.max.min(other.max),
            has_min: self.has_min || other.has_min,
            has_max: self.has_max || other.has_max,
        }
    }

    /// Returns true if the range contains no time.
    pub fn is_empty(self) -> bool {
        self.min > self.max
    }

    fn starting_at(min: i64) -> Self {
        TimeRange {
            min: min.max(TIME_MIN),
            has_min: true,
            ..TimeRange::default()
        }
    }

    fn ending_at(max: i64) -> Self {
        TimeRange {
            max: max.min(TIME_MAX),
            has_max: true,
            ..TimeRange::default()
        }
    }
}

/// The reason why a condition is invalid. `Display` prints InfluxDB's message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConditionError {
    #[error("invalid condition expression: {0}")]
    NotACondition(String),
    /// Holds InfluxDB's name for the type of the value.
    #[error("invalid operation: time and {0} are not compatible")]
    NotATime(&'static str),
    #[error("invalid timestamp string")]
    InvalidTime,
    #[error("time {0} overflows time literal")]
    Overflow(String),
    #[error("time {0} underflows time literal")]
    Underflow(String),
    #[error("invalid time comparison operator: {0}")]
    InvalidOperator(&'static str),
    #[error(
        "OR can join different time ranges only in a SELECT of measurements without INTO, GROUP BY time, increase() and \
         fill(hold): use one statement for each range"
    )]
    SeveralRanges,
    #[error(
        "OR joins different time ranges with a condition that has none: give each side of OR its own range, or put \
         the ranges in parentheses and join the other conditions with AND"
    )]
    AlternativeWithoutRange,
}

/// A condition of a `SELECT`, which may have several time ranges.
#[derive(Debug, Clone, PartialEq)]
pub struct SplitCondition {
    /// What must be true within `range`; `None` if everything is. With several ranges, it compares `time::integer`.
    pub residual: Option<Expr>,
    /// The smallest range that contains all selected times.
    pub range: TimeRange,
    pub has_several_ranges: bool,
}

/// Splits a condition into its time range and the remaining condition.
///
/// As in InfluxDB, comparisons with `time` are intersected even under `OR`: `time > 5 OR host = 'a'` means
/// `time > 5 AND host = 'a'`. `now` is the value of `now()` in nanoseconds. Dates without a time zone are in `zone`, or
/// in UTC. The constants in the remaining condition are folded; `None` means that it is always true.
///
/// # Errors
/// When a part is not a condition, `time` is compared with a value that is not a time, or `OR` joins different ranges.
pub fn split_condition(
    condition: Option<&Expr>,
    now: i64,
    zone: Option<Zone>,
) -> Result<(Option<Expr>, TimeRange), ConditionError> {
    let split = split_select_condition(condition, now, zone)?;
    if split.has_several_ranges {
        return Err(ConditionError::SeveralRanges);
    }
    Ok((split.residual, split.range))
}

/// Like [`split_condition`], but lets `OR` join different time ranges.
///
/// # Errors
/// When a part is not a condition, or `time` is compared with a value that is not a time.
pub fn split_select_condition(
    condition: Option<&Expr>,
    now: i64,
    zone: Option<Zone>,
) -> Result<SplitCondition, ConditionError> {
    split_with(condition, now, zone, join)
}

/// The condition without its comparisons with `time`, which a continuous query ignores even under `OR`.
///
/// # Errors
/// As [`split_select_condition`].
pub fn condition_without_time(
    condition: Option<&Expr>,
    now: i64,
    zone: Option<Zone>,
) -> Result<Option<Expr>, ConditionError> {
    let join: JoinRule = |op, left, right, _| Ok(intersect(op, left, right));
    Ok(split_with(condition, now, zone, join)?.residual)
}

/// Joins the two sides of an `AND` or an `OR`.
type JoinRule = fn(
    BinaryOp,
    ConditionPart,
    ConditionPart,
    FoldContext,
) -> Result<ConditionPart, ConditionError>;

fn split_with(
    condition: Option<&Expr>,
    now: i64,
    zone: Option<Zone>,
    join: JoinRule,
) -> Result<SplitCondition, ConditionError> {
    let context = FoldContext {
        now: Some(now),
        zone,
        fold_math: false,
    };
    let part = match condition {
        Some(condition) => split(condition, context, join)?,
        None => ConditionPart::default(),
    };

    Ok(SplitCondition {
        has_several_ranges: part.has_several_ranges(),
        range: part.range,
        residual: part
            .residual
            .map(FoldedValue::strip_parens)
            .filter(|residual| *residual != FoldedValue::Boolean(true))
            .map(FoldedValue::into_expr),
    })
}

fn split(
    condition: &Expr,
    context: FoldContext,
    join: JoinRule,
) -> Result<ConditionPart, ConditionError> {
    match condition {
        Expr::Binary {
            op: op @ (BinaryOp::And | BinaryOp::Or),
            lhs,
            rhs,
        } => {
            let left = ensure_stack(|| split(lhs, context, join))?;
            let right = ensure_stack(|| split(rhs, context, join))?;
            join(*op, left, right, context)
        }
        Expr::Binary { op, lhs, rhs } if lhs.without_parentheses().is_time() => {
            Ok(comparison_range(*op, rhs, context)?.into())
        }
        Expr::Binary { op, lhs, rhs } if rhs.without_parentheses().is_time() => {
            Ok(comparison_range(mirror_operator(*op), lhs, context)?.into())
        }
        Expr::Binary { .. } => Ok(fold(condition, context).into()),
        Expr::Paren(inner) => {
            let mut part = ensure_stack(|| split(inner, context, join))?;
            part.residual = part.residual.map(parenthesise);
            Ok(part)
        }
        Expr::Boolean(value) => Ok(FoldedValue::Boolean(*value).into()),
        other => Err(ConditionError::NotACondition(other.to_string())),
    }
}

fn mirror_operator(op: BinaryOp) -> BinaryOp {
    match op {
        BinaryOp::Gt => BinaryOp::Lt,
        BinaryOp::GtEq => BinaryOp::LtEq,
        BinaryOp::Lt => BinaryOp::Gt,
        BinaryOp::LtEq => BinaryOp::GtEq,
        other => other,
    }
}

/// The time range of `time op value`.
fn comparison_range(
    op: BinaryOp,
    value: &Expr,
    context: FoldContext,
) -> Result<TimeRange, ConditionError> {
    let time = evaluate_time(value, context)?;
    Ok(match op {
        BinaryOp::Gt => TimeRange::starting_at(time.saturating_add(1)),
        BinaryOp::GtEq => TimeRange::starting_at(time),
        BinaryOp::Lt => TimeRange::ending_at(time.saturating_sub(1)),
        BinaryOp::LtEq => TimeRange::ending_at(time),
        BinaryOp::Eq => TimeRange::starting_at(time).intersect(TimeRange::ending_at(time)),
        other => return Err(ConditionError::InvalidOperator(other.symbol())),
    })
}

fn evaluate_time(value: &Expr, context: FoldContext) -> Result<i64, ConditionError> {
    let folded = match value.without_parentheses() {
        Expr::String(text) if looks_like_time(text) => {
            FoldedValue::Time(parse_time(text, context.zone).ok_or(ConditionError::InvalidTime)?)
        }
        other => fold(other, context).strip_parens(),
    };
    match folded {
        FoldedValue::Time(time) if time > i128::from(TIME_MAX) => {
            Err(ConditionError::Overflow(format_seconds(time, context.zone)))
        }
        // The lowest time is reserved for InfluxDB's internal use.
        FoldedValue::Time(time) if time <= i128::from(TIME_MIN) => Err(ConditionError::Underflow(
            format_seconds(time, context.zone),
        )),
        FoldedValue::Time(time) => i64::try_from(time).map_err(|_| ConditionError::InvalidTime),
        FoldedValue::Duration(time) | FoldedValue::Integer(time) => Ok(time),
        FoldedValue::Number(time) => Ok(time as i64),
        other => Err(ConditionError::NotATime(other.kind())),
    }
}
