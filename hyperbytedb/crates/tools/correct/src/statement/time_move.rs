//! The assignment to `time`. Every move keeps the order of the points, so that a series can be planned in one pass.

use influxql::Assignment;
use influxql::ast::{BinaryOp, Expr};
use points::line_protocol::{MAX_TIME, MIN_TIME};

use crate::error::{PointError, StatementError};

/// The ratios between the units of timestamps.
const FACTORS: [i64; 3] = [1_000, 1_000_000, 1_000_000_000];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeMove {
    /// In nanoseconds.
    Add(i64),
    Multiply(i64),
    /// Rounds down.
    Divide(i64),
}

pub fn assigns_time(assignment: &Assignment) -> bool {
    assignment.name.eq_ignore_ascii_case("time")
}

impl TimeMove {
    /// `None` if no assignment is to `time`.
    pub fn find(assignments: &[Assignment]) -> Result<Option<Self>, StatementError> {
        let mut to_time = assignments.iter().filter(|one| assigns_time(one));
        let Some(assignment) = to_time.next() else {
            return Ok(None);
        };
        if to_time.next().is_some() {
            return Err(StatementError::AssignedTwice("time".to_string()));
        }

        let time_move = match (assignment.cast, &assignment.value) {
            (None, Some(value)) => parse_scaling(value).or_else(|| parse_shift(value)),
            _ => None,
        };
        time_move.map(Some).ok_or(StatementError::AssignedTime)
    }

    /// # Errors
    /// When no point can have the new time.
    pub fn apply(self, time: i64) -> Result<i64, PointError> {
        let moved = match self {
            Self::Add(shift_ns) => time.checked_add(shift_ns),
            Self::Multiply(factor) => time.checked_mul(factor),
            Self::Divide(factor) => time.checked_div_euclid(factor),
        };
        moved
            .filter(|time| (MIN_TIME..=MAX_TIME).contains(time))
            .ok_or(PointError::TimeOutOfRange)
    }
}

fn split_operation(expression: &Expr) -> Option<(&Expr, BinaryOp, &Expr)> {
    match expression.without_parentheses() {
        Expr::Binary { op, lhs, rhs } => {
            Some((lhs.without_parentheses(), *op, rhs.without_parentheses()))
        }
        _ => None,
    }
}

fn parse_scaling(expression: &Expr) -> Option<TimeMove> {
    let factor = |operand: &Expr| {
        FACTORS.into_iter().find(|&factor| match *operand {
            Expr::Integer(number) => number == factor,
            Expr::Number(number) => number == factor as f64,
            _ => false,
        })
    };

    match split_operation(expression)? {
        (time, BinaryOp::Mul, other) | (other, BinaryOp::Mul, time) if time.is_time() => {
            factor(other).map(TimeMove::Multiply)
        }
        (time, BinaryOp::Div, other) if time.is_time() => factor(other).map(TimeMove::Divide),
        _ => None,
    }
}

/// Parses `time`, to which durations are added, or from which they are subtracted.
fn parse_shift(expression: &Expr) -> Option<TimeMove> {
    let mut rest = expression;
    let mut shift_ns = 0_i64;
    while !rest.without_parentheses().is_time() {
        (rest, shift_ns) = match split_operation(rest)? {
            (other, BinaryOp::Add, Expr::Duration(length_ns))
            | (Expr::Duration(length_ns), BinaryOp::Add, other) => {
                (other, shift_ns.checked_add(*length_ns)?)
            }
            (other, BinaryOp::Sub, Expr::Duration(length_ns)) => {
                (other, shift_ns.checked_sub(*length_ns)?)
            }
            _ => return None,
        };
    }
    Some(TimeMove::Add(shift_ns))
}

#[cfg(test)]
mod tests {
    use influxql::parse_correction;

    use super::*;

    fn find(value: &str) -> Option<TimeMove> {
        let statement = parse_correction(&format!("UPDATE m SET time = {value}")).unwrap();
        TimeMove::find(&statement.assignments).ok().flatten()
    }

    #[test]
    fn durations_and_powers_of_a_thousand_move_a_point_and_nothing_else_does() {
        for (value, time_move) in [
            ("time + 2ms", TimeMove::Add(2_000_000)),
            ("2ms + (time)", TimeMove::Add(2_000_000)),
            ("time - 2ms + 1ns", TimeMove::Add(-1_999_999)),
            ("time * 1000000000", TimeMove::Multiply(1_000_000_000)),
            ("1e6 * time", TimeMove::Multiply(1_000_000)),
            ("time / 1000", TimeMove::Divide(1_000)),
        ] {
            assert_eq!(find(value), Some(time_move), "{value}");
        }

        for value in [
            "NULL",
            "now()",
            "time + 7200",
            "2h - time",
            "time * 60",
            "time * -1000",
            "1000 / time",
            "time * 1000 + 1h",
            "time + v",
        ] {
            assert_eq!(find(value), None, "{value}");
        }
    }
}
