//! Evaluates operators between two literals.

use time_zones::Zone;

use super::FoldedValue;
use crate::ast::BinaryOp;
use crate::time_literal::{looks_like_time, parse_time};

/// The result of an operator on two literals; `None` if it is not defined for them.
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
            BinaryOp::Add => Some(FoldedValue::Duration(a.wrapping_add(*b))),
            BinaryOp::Sub => Some(FoldedValue::Duration(a.wrapping_sub(*b))),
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
        BinaryOp::Mul => Some(FoldedValue::Duration(duration.wrapping_mul(factor))),
        BinaryOp::Div if factor == 0 => Some(FoldedValue::Duration(0)),
        BinaryOp::Div => Some(FoldedValue::Duration(duration.wrapping_div(factor))),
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
        FoldedValue::Unsigned(b) => match (u64::try_from(a), op) {
            (Ok(a), _) => evaluate_unsigned_lhs(op, a, rhs),
            (Err(_), BinaryOp::Lt | BinaryOp::LtEq) => Some(FoldedValue::Boolean(true)),
            (Err(_), BinaryOp::Gt | BinaryOp::GtEq) => Some(FoldedValue::Boolean(false)),
            (Err(_), _) => evaluate_unsigned(op, a as u64, *b),
        },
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
        BinaryOp::Add => FoldedValue::Integer(a.wrapping_add(b)),
        BinaryOp::Sub => FoldedValue::Integer(a.wrapping_sub(b)),
        BinaryOp::Mul => FoldedValue::Integer(a.wrapping_mul(b)),
        BinaryOp::Div if b == 0 => FoldedValue::Number(0.0),
        BinaryOp::Div => FoldedValue::Number(a as f64 / b as f64),
        BinaryOp::Mod if b == 0 => FoldedValue::Integer(0),
        BinaryOp::Mod => FoldedValue::Integer(a.wrapping_rem(b)),
        BinaryOp::BitAnd => FoldedValue::Integer(a & b),
        BinaryOp::BitOr => FoldedValue::Integer(a | b),
        BinaryOp::BitXor => FoldedValue::Integer(a ^ b),
        _ => return compare(op, a, b),
    })
}

fn evaluate_unsigned_lhs(op: BinaryOp, a: u64, rhs: &FoldedValue) -> Option<FoldedValue> {
    match rhs {
        FoldedValue::Number(_) => evaluate_float_lhs(op, a as f64, rhs),
        FoldedValue::Integer(b) => match (u64::try_from(*b), op) {
            (Ok(b), _) => evaluate_unsigned(op, a, b),
            (Err(_), BinaryOp::Lt | BinaryOp::LtEq) => Some(FoldedValue::Boolean(false)),
            (Err(_), BinaryOp::Gt | BinaryOp::GtEq) => Some(FoldedValue::Boolean(true)),
            (Err(_), _) => evaluate_unsigned(op, a, *b as u64),
        },
        FoldedValue::Unsigned(b) => evaluate_unsigned(op, a, *b),
        _ => None,
    }
}

fn evaluate_unsigned(op: BinaryOp, a: u64, b: u64) -> Option<FoldedValue> {
    Some(FoldedValue::Unsigned(match op {
        BinaryOp::Add => a.wrapping_add(b),
        BinaryOp::Sub => a.wrapping_sub(b),
        BinaryOp::Mul => a.wrapping_mul(b),
        BinaryOp::Div => a.checked_div(b).unwrap_or(0),
        BinaryOp::Mod => a.checked_rem(b).unwrap_or(0),
        _ => return compare(op, a, b),
    }))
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
