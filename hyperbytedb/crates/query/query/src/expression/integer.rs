//! Operators on signed and unsigned integers, which never wrap around.
//!
//! Arithmetic is unsigned only if both sides are, and if it is no subtraction. Bit operators are unsigned if either side
//! is. [`super::types`] has the same rule for the planner.

use arrow_array::types::{Int64Type, UInt64Type};
use arrow_array::{ArrowPrimitiveType, PrimitiveArray};
use arrow_buffer::{BooleanBuffer, NullBuffer};
use influxql::ast::{BinaryOp, DataType};

use super::binary::{
    Numbers, arithmetic, combined_nulls, comparison, data_type, integers, is_bitwise, unsigneds,
};
use super::column::Column;
use super::value::Value;
use super::{Evaluation, Operand};

/// Applies `op` to two operands that are signed or unsigned integers.
pub(super) fn evaluate(
    op: BinaryOp,
    lhs: &Operand,
    rhs: &Operand,
    evaluation: &mut Evaluation,
) -> Option<Column> {
    let is_unsigned = |operand| data_type(operand) == Some(DataType::Unsigned);
    if !is_unsigned(lhs) && !is_unsigned(rhs) {
        return signed_op(op, &integers(lhs), &integers(rhs), evaluation);
    }

    let is_signed = |operand| {
        !is_unsigned(operand) && !matches!(operand, &Operand::Scalar(Value::Integer(0..)))
    };
    if is_bitwise(op) || !(is_signed(lhs) || is_signed(rhs)) {
        unsigned_op(op, &unsigneds(lhs), &unsigneds(rhs), evaluation)
    } else if is_signed(lhs) {
        mixed_op(op, &integers(lhs), &unsigneds(rhs), evaluation)
    } else {
        mixed_op(op, &unsigneds(lhs), &integers(rhs), evaluation)
    }
}

/// Computes `abs()` of signed integers.
pub(super) fn abs(values: &PrimitiveArray<Int64Type>, evaluation: &mut Evaluation) -> Column {
    let values = Numbers::Array(values.clone());
    let abs = |value: i64, _| value.overflowing_abs();
    Column::Integer(checked("abs()", &values, &values, evaluation, abs))
}

/// Applies a function that returns its result and whether that has overflowed. Such rows become null, and are reported
/// to `evaluation`.
///
/// The loop has no branch, and only notes that some row has overflowed. It may be a null, beneath which lies any number.
fn checked<L: ArrowPrimitiveType, R: ArrowPrimitiveType, T: ArrowPrimitiveType>(
    operation: &'static str,
    l: &Numbers<L>,
    r: &Numbers<R>,
    evaluation: &mut Evaluation,
    f: impl Fn(L::Native, R::Native) -> (T::Native, bool),
) -> PrimitiveArray<T> {
    let len = evaluation.len;
    let mut values = vec![T::Native::default(); len];
    let mut has_overflow = false;
    let mut store = |slot: &mut T::Native, a, b| {
        let (value, overflows) = f(a, b);
        *slot = value;
        has_overflow |= overflows;
    };
    match (l, r) {
        (Numbers::Array(l), Numbers::Array(r)) => {
            for (slot, (a, b)) in values.iter_mut().zip(l.values().iter().zip(r.values())) {
                store(slot, *a, *b);
            }
        }
        (Numbers::Array(l), Numbers::Scalar(b)) => {
            for (slot, a) in values.iter_mut().zip(l.values()) {
                store(slot, *a, *b);
            }
        }
        (Numbers::Scalar(a), _) => {
            for (row, slot) in values.iter_mut().enumerate() {
                store(slot, *a, r.value(row));
            }
        }
    }

    let mut nulls = combined_nulls(l, r);
    if has_overflow {
        let is_valid = |row| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row));
        let rows = BooleanBuffer::collect_bool(len, |row| {
            is_valid(row) && f(l.value(row), r.value(row)).1
        });
        nulls = NullBuffer::union(nulls.as_ref(), Some(&NullBuffer::new(!&rows)));
        evaluation.add_overflow(operation, rows);
    }
    PrimitiveArray::new(values.into(), nulls)
}

fn signed_op(
    op: BinaryOp,
    l: &Numbers<Int64Type>,
    r: &Numbers<Int64Type>,
    evaluation: &mut Evaluation,
) -> Option<Column> {
    let name = op.symbol();
    let len = evaluation.len;
    // Sums and differences are checked by their signs, because vector instructions have no flag for an overflow.
    Some(Column::Integer(match op {
        BinaryOp::Add => checked(name, l, r, evaluation, |a, b| {
            let sum = a.wrapping_add(b);
            (sum, (a ^ sum) & (b ^ sum) < 0)
        }),
        BinaryOp::Sub => checked(name, l, r, evaluation, |a, b| {
            let difference = a.wrapping_sub(b);
            (difference, (a ^ b) & (a ^ difference) < 0)
        }),
        BinaryOp::Mul => checked(name, l, r, evaluation, i64::overflowing_mul),
        BinaryOp::Div => checked(name, l, r, evaluation, |a, b| {
            if b == 0 {
                (0, false)
            } else {
                a.overflowing_div(b)
            }
        }),
        BinaryOp::Mod => arithmetic(l, r, len, |a, b| a.checked_rem(b).unwrap_or(0)),
        BinaryOp::BitAnd => arithmetic(l, r, len, |a, b| a & b),
        BinaryOp::BitOr => arithmetic(l, r, len, |a, b| a | b),
        BinaryOp::BitXor => arithmetic(l, r, len, |a, b| a ^ b),
        _ => return comparison::<_, _, i64>(op, l, r, len),
    }))
}

fn unsigned_op(
    op: BinaryOp,
    l: &Numbers<UInt64Type>,
    r: &Numbers<UInt64Type>,
    evaluation: &mut Evaluation,
) -> Option<Column> {
    let name = op.symbol();
    let len = evaluation.len;
    Some(Column::Unsigned(match op {
        BinaryOp::Add => checked(name, l, r, evaluation, |a, b| {
            let sum = a.wrapping_add(b);
            (sum, sum < a)
        }),
        BinaryOp::Sub => {
            return Some(Column::Integer(checked(name, l, r, evaluation, |a, b| {
                let difference = a.wrapping_sub(b).cast_signed();
                (difference, (difference < 0) != (a < b))
            })));
        }
        BinaryOp::Mul => checked(name, l, r, evaluation, u64::overflowing_mul),
        BinaryOp::Div => arithmetic(l, r, len, |a, b| a.checked_div(b).unwrap_or(0)),
        BinaryOp::Mod => arithmetic(l, r, len, |a, b| a.checked_rem(b).unwrap_or(0)),
        BinaryOp::BitAnd => arithmetic(l, r, len, |a, b| a & b),
        BinaryOp::BitOr => arithmetic(l, r, len, |a, b| a | b),
        BinaryOp::BitXor => arithmetic(l, r, len, |a, b| a ^ b),
        _ => return comparison::<_, _, u64>(op, l, r, len),
    }))
}

/// Applies `op` to a signed and an unsigned side. Even their product fits 128 bits.
fn mixed_op<
    L: ArrowPrimitiveType<Native: Into<i128>>,
    R: ArrowPrimitiveType<Native: Into<i128>>,
>(
    op: BinaryOp,
    l: &Numbers<L>,
    r: &Numbers<R>,
    evaluation: &mut Evaluation,
) -> Option<Column> {
    let name = op.symbol();
    Some(Column::Integer(match op {
        BinaryOp::Add => checked(name, l, r, evaluation, in_128_bits(|a, b| a + b)),
        BinaryOp::Sub => checked(name, l, r, evaluation, in_128_bits(|a, b| a - b)),
        BinaryOp::Mul => checked(name, l, r, evaluation, in_128_bits(|a, b| a * b)),
        BinaryOp::Div => {
            let divide = in_128_bits(|a, b| a.checked_div(b).unwrap_or(0));
            checked(name, l, r, evaluation, divide)
        }
        BinaryOp::Mod => {
            let remainder = in_128_bits(|a, b| a.checked_rem(b).unwrap_or(0));
            checked(name, l, r, evaluation, remainder)
        }
        _ => return comparison::<_, _, i128>(op, l, r, evaluation.len),
    }))
}

/// Turns a function of wide integers into one for [`checked`].
fn in_128_bits<L: Into<i128>, R: Into<i128>>(
    f: impl Fn(i128, i128) -> i128,
) -> impl Fn(L, R) -> (i64, bool) {
    move |a, b| i64::try_from(f(a.into(), b.into())).map_or((0, true), |value| (value, false))
}
