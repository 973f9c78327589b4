//! Joins the parts of a condition, and decides whether an `OR` offers different time ranges.
//!
//! InfluxDB intersects all ranges, so that `time = 1 OR time = 2` selects nothing. Clients rely on that rule where they
//! leave out parentheses, as Grafana does in `a OR b AND time > …`. It therefore stays, unless each side of the `OR` has a
//! range of its own.

use super::{ConditionError, TimeRange};
use crate::ast::{BinaryOp, DataType, Expr};
use crate::reduce::{FoldContext, FoldedValue, fold, fold_binary, parenthesise};

/// A part of a condition. It is true for the points in `range` for which `residual` is true.
#[derive(Default)]
pub(super) struct ConditionPart {
    pub residual: Option<FoldedValue>,
    pub range: TimeRange,
    times: ResidualTimes,
    /// True if a side of an `OR` has no range, and has taken that of the other side.
    has_borrowed_range: bool,
}

/// What the residual of a part says about time.
#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum ResidualTimes {
    #[default]
    Nothing,
    /// It selects some times, and the range narrows them further.
    Some,
    /// It is an `OR` of ranges, so the part's range adds nothing.
    All,
}

impl From<TimeRange> for ConditionPart {
    fn from(range: TimeRange) -> Self {
        Self {
            range,
            ..Self::default()
        }
    }
}

impl From<FoldedValue> for ConditionPart {
    fn from(residual: FoldedValue) -> Self {
        Self {
            residual: Some(residual),
            ..Self::default()
        }
    }
}

impl ConditionPart {
    pub(super) fn has_several_ranges(&self) -> bool {
        self.times != ResidualTimes::Nothing
    }

    fn has_range(&self) -> bool {
        self.range.has_min || self.range.has_max || self.has_several_ranges()
    }

    /// The whole part as a condition on a point.
    fn into_test(self, context: FoldContext) -> FoldedValue {
        let bounds = [
            (self.range.has_min, BinaryOp::GtEq, self.range.min),
            (self.range.has_max, BinaryOp::LtEq, self.range.max),
        ];
        let needs_bounds = self.times != ResidualTimes::All;

        bounds
            .into_iter()
            .filter(|(is_set, ..)| *is_set && needs_bounds)
            .map(|(_, op, time)| fold(&compare_time(op, time), context))
            .chain(self.residual.map(parenthesise))
            .reduce(|left, right| fold_binary(BinaryOp::And, left, right, None))
            .unwrap_or(FoldedValue::Boolean(true))
    }
}

/// `op` is `AND` or `OR`.
pub(super) fn join(
    op: BinaryOp,
    left: ConditionPart,
    right: ConditionPart,
    context: FoldContext,
) -> Result<ConditionPart, ConditionError> {
    let has_several_ranges = left.has_several_ranges() || right.has_several_ranges();
    if op == BinaryOp::Or {
        let both_have_ranges = left.has_range() && right.has_range();
        if both_have_ranges && (has_several_ranges || !is_one_range(left.range, right.range)) {
            if left.has_borrowed_range || right.has_borrowed_range {
                return Err(ConditionError::AlternativeWithoutRange);
            }
            return Ok(unite(left, right, context));
        }
        if has_several_ranges {
            return Err(ConditionError::AlternativeWithoutRange);
        }
    }

    Ok(intersect(op, left, right))
}

/// Joins two parts as InfluxDB does.
pub(super) fn intersect(op: BinaryOp, left: ConditionPart, right: ConditionPart) -> ConditionPart {
    let has_several_ranges = left.has_several_ranges() || right.has_several_ranges();
    let borrows_range = op == BinaryOp::Or && left.has_range() != right.has_range();

    ConditionPart {
        has_borrowed_range: borrows_range || left.has_borrowed_range || right.has_borrowed_range,
        range: left.range.intersect(right.range),
        residual: match (left.residual, right.residual) {
            (Some(lhs), Some(rhs)) => Some(fold_binary(op, lhs, rhs, None)),
            (lhs, rhs) => lhs.or(rhs),
        },
        times: if has_several_ranges {
            ResidualTimes::Some
        } else {
            ResidualTimes::Nothing
        },
    }
}

/// Returns true for equal ranges, and for the two halves of `time > start AND a OR b AND time < end`.
fn is_one_range(left: TimeRange, right: TimeRange) -> bool {
    let are_halves = left.has_min != right.has_min && left.has_max != right.has_max;
    left == right || are_halves && !left.intersect(right).is_empty()
}

fn unite(left: ConditionPart, right: ConditionPart, context: FoldContext) -> ConditionPart {
    let range = TimeRange {
        min: left.range.min.min(right.range.min),
        max: left.range.max.max(right.range.max),
        has_min: left.range.has_min && right.range.has_min,
        has_max: left.range.has_max && right.range.has_max,
    };

    let [left, right] = [left, right].map(|side| side.into_test(context));
    ConditionPart {
        residual: Some(fold_binary(BinaryOp::Or, left, right, None)),
        range,
        times: ResidualTimes::All,
        has_borrowed_range: false,
    }
}

fn compare_time(op: BinaryOp, time: i64) -> Expr {
    Expr::Binary {
        op,
        lhs: Box::new(Expr::VarRef {
            name: "time".to_string(),
            cast: Some(DataType::Integer),
        }),
        rhs: Box::new(Expr::Integer(time)),
    }
}
