//! Evaluates operators between two literals.

use time_zones::Zone;

use super::FoldedValue;
use crate::ast::BinaryOp;
use crate::time_literal::{looks_like_time, parse_time};

/// The result of an operator on two literals; `None` if it is not defined for them, or does not fit 64 bits. The
/// expression then stays as it is, and whatever evaluates it deals with the overflow.
pub(super) fn evaluate_binary(
    op: BinaryOp,
    lhs: &FoldedValue,
    rhs: &FoldedValue,
    zone: Option<Zone>,
) -> Option<FoldedValue> {
    match (lhs, rhs) {
        (FoldedValue::NonConstant(_), _) | (_, FoldedValue::NonConstant(_)) => None,
        (FoldedValue::Nil, _) | (FoldedValue::String(_), FoldedValue::Nil) => {
            matches!(op, BinaryOp::Eq | BinaryOp::NotEq).then_some(FoldedValue::Boolean(false))
        }
        (_, FoldedValue::Nil) => Some(FoldedValue::Boolean(false)),
        (FoldedValue::Boolean(a), FoldedValue::Boolean(b)) => evaluate_booleans(op, *a, *b),
        (FoldedValue::Duration(a), _) => evaluate_duration_lhs(op, *a, rhs, zone),
        (FoldedValue::Integer(a), _) => evaluate_integer_lhs(op, *a, rhs, zone),
        (FoldedValue::Unsigned(a), _) => evaluate_unsigned_lhs(op, *a, rhs),
        (FoldedValue::Number(a), _) => evaluate_float_lhs(op, *a, rhs),
        (FoldedValue::String(a), _) => evaluate_string_lhs(op, a, rhs, zone),
        (FoldedValue::Time(a), _) => evaluate_time_lhs(op, *a, rhs, zone),
        (FoldedValue::Boolean(_), _) => None,
    }
}

fn compare<T: PartialOrd>(op: BinaryOp, a: T, b: T) -> Option<FoldedValue> {
    Some(FoldedValue::Boolean(match op {
        BinaryOp::Eq => a == b,
        BinaryOp::NotEq => a != b,
        BinaryOp::Gt => a > b,
        BinaryOp::GtEq => a >= b,
        BinaryOp::Lt => a < b,
        BinaryOp::LtEq => a <= b,
        _ => return None,
    }))
}

fn evaluate_booleans(op: BinaryOp, a: bool, b: bool) -> Option<FoldedValue> {
    Some(FoldedValue::Boolean(match op {
        BinaryOp::Eq => a == b,
        BinaryOp::NotEq | BinaryOp::BitXor => a != b,
        BinaryOp::And | BinaryOp::BitAnd => a && b,
        BinaryOp::Or | BinaryOp::BitOr => a || b,
        _ => return None,
    }))
}

fn evaluate_duration_lhs(
    op: BinaryOp,
    a: i64,
    rhs: &FoldedValue,
    zone: Option<Zone>,
) -> Option<FoldedValue> {
    match rhs {
        FoldedValue::Duration(b) => match op {
            BinaryOp::Add => a.checked_add(*b).map(FoldedValue::Duration),
            BinaryOp::Sub => a.checked_sub(*b).map(FoldedValue::Duration),
            _ => compare(op, a, *b),
        },
        FoldedValue::Number(b) => scale_duration(op, a, *b as i64),
        FoldedValue::Integer(b) => scale_duration(op, a, *b),
        FoldedValue::Time(b) => (op == BinaryOp::Add).then(|| FoldedValue::Time(b + i128::from(a))),
        FoldedValue::String(b) => {
            evaluate_duration_lhs(op, a, &FoldedValue::Time(parse_time(b, zone)?), zone)
        }
        _ => None,
    }
}

fn scale_duration(op: BinaryOp, duration: i64, factor: i64) -> Option<FoldedValue> {
    match op {
        BinaryOp::Mul => duration.checked_mul(factor).map(FoldedValue::Duration),
        BinaryOp::Div if factor == 0 => Some(FoldedValue::Duration(0)),
        BinaryOp::Div => duration.checked_div(factor).map(FoldedValue::Duration),
        _ => None,
    }
}

fn evaluate_integer_lhs(
    op: BinaryOp,
    a: i64,
    rhs: &FoldedValue,
    zone: Option<Zone>,
) -> Option<FoldedValue> {
    match rhs {
        FoldedValue::Number(_) => evaluate_float_lhs(op, a as f64, rhs),
        FoldedValue::Integer(b) => evaluate_integers(op, a, *b),
        FoldedValue::Unsigned(b) => evaluate_unsigned(op, a.into(), (*b).into()),
        // When combined with a duration, an integer is a timestamp.
        FoldedValue::Duration(b) => match op {
            BinaryOp::Add => Some(FoldedValue::Time(i128::from(a) + i128::from(*b))),
            BinaryOp::Sub => Some(FoldedValue::Time(i128::from(a) - i128::from(*b))),
            _ => None,
        },
        FoldedValue::Time(_) | FoldedValue::String(_) => evaluate_duration_lhs(op, a, rhs, zone),
        _ => None,
    }
}

fn evaluate_integers(op: BinaryOp, a: i64, b: i64) -> Option<FoldedValue> {
    Some(match op {
        BinaryOp::Add => FoldedValue::Integer(a.checked_add(b)?),
        BinaryOp::Sub => FoldedValue::Integer(a.checked_sub(b)?),
        BinaryOp::Mul => FoldedValue::Integer(a.checked_mul(b)?),
        BinaryOp::Div if b == 0 => FoldedValue::Number(0.0),
        BinaryOp::Div => FoldedValue::Number(a as f64 / b as f64),
        BinaryOp::Mod => FoldedValue::Integer(a.checked_rem(b).unwrap_or(0)),
        BinaryOp::BitAnd => FoldedValue::Integer(a & b),
        BinaryOp::BitOr => FoldedValue::Integer(a | b),
        BinaryOp::BitXor => FoldedValue::Integer(a ^ b),
        _ => return compare(op, a, b),
    })
}

fn evaluate_unsigned_lhs(op: BinaryOp, a: u64, rhs: &FoldedValue) -> Option<FoldedValue> {
    match rhs {
        FoldedValue::Number(_) => evaluate_float_lhs(op, a as f64, rhs),
        FoldedValue::Integer(b) => evaluate_unsigned(op, a.into(), (*b).into()),
        FoldedValue::Unsigned(b) => evaluate_unsigned(op, a.into(), (*b).into()),
        _ => None,
    }
}

/// Applies an operator of which at least one side is unsigned. As with any literal, the result is unsigned only if it is
/// too large to be signed.
fn evaluate_unsigned(op: BinaryOp, a: i128, b: i128) -> Option<FoldedValue> {
    let result = match op {
        BinaryOp::Add => a + b,
        BinaryOp::Sub => a - b,
        BinaryOp::Mul => a.checked_mul(b)?,
        BinaryOp::Div => a.checked_div(b).unwrap_or(0),
        BinaryOp::Mod => a.checked_rem(b).unwrap_or(0),
        _ => return compare(op, a, b),
    };
    i64::try_from(result)
        .map(FoldedValue::Integer)
        .or_else(|_| u64::try_from(result).map(FoldedValue::Unsigned))
        .ok()
}

fn evaluate_float_lhs(op: BinaryOp, a: f64, rhs: &FoldedValue) -> Option<FoldedValue> {
    let b = match rhs {
        FoldedValue::Number(b) => *b,
        FoldedValue::Integer(b) => *b as f64,
        FoldedValue::Unsigned(b) => *b as f64,
        _ => return None,
    };
    Some(FoldedValue::Number(match op {
        BinaryOp::Add => a + b,
        BinaryOp::Sub => a - b,
        BinaryOp::Mul => a * b,
        BinaryOp::Div if b == 0.0 => 0.0,
        BinaryOp::Div => a / b,
        BinaryOp::Mod => a % b,
        _ => return compare(op, a, b),
    }))
}

fn evaluate_string_lhs(
    op: BinaryOp,
    a: &str,
    rhs: &FoldedValue,
    zone: Option<Zone>,
) -> Option<FoldedValue> {
    let as_time = || evaluate_time_lhs(op, parse_time(a, zone)?, rhs, zone);
    match (rhs, op) {
        (FoldedValue::String(b), BinaryOp::Add) => Some(FoldedValue::String(format!("{a}{b}"))),
        (FoldedValue::String(b), BinaryOp::Eq | BinaryOp::NotEq) => {
            // Two equal dates may be written differently.
            let both_are_times = looks_like_time(a) && looks_like_time(b);
            both_are_times
                .then(as_time)
                .flatten()
                .or_else(|| compare(op, a, b))
        }
        (
            FoldedValue::String(_)
            | FoldedValue::Duration(_)
            | FoldedValue::Time(_)
            | FoldedValue::Integer(_),
            _,
        ) => as_time(),
        _ => None,
    }
}

fn evaluate_time_lhs(
    op: BinaryOp,
    a: i128,
    rhs: &FoldedValue,
    zone: Option<Zone>,
) -> Option<FoldedValue> {
    match rhs {
        FoldedValue::Duration(b) | FoldedValue::Integer(b) => match op {
            BinaryOp::Add => Some(FoldedValue::Time(a + i128::from(*b))),
            BinaryOp::Sub => Some(FoldedValue::Time(a - i128::from(*b))),
            _ => None,
        },
        FoldedValue::Time(b) if op == BinaryOp::Sub => {
            let clamped = (a - b).clamp(i128::from(i64::MIN), i128::from(i64::MAX));
            i64::try_from(clamped).ok().map(FoldedValue::Duration)
        }
        FoldedValue::Time(b) => compare(op, a, *b),
        FoldedValue::String(b) => {
            evaluate_time_lhs(op, a, &FoldedValue::Time(parse_time(b, zone)?), zone)
        }
        _ => None,
    }
}
