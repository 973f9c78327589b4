//! The operators on single values, and the typing rules that `vectors` shares.
//!
//! Arithmetic needs two operands of the same type, but a comparison accepts any two numbers. A binary operator with a
//! null operand gives null. Integer arithmetic fails if its result does not fit its type.

use std::cmp::Ordering;

use flux_syntax::{BinaryOperator, UnaryOperator};

use super::{Machine, expected};
use crate::error::{Error, Result};
use crate::storage::Comparison;
use crate::text;
use crate::value::Value;
use crate::vector::{Cell, Type};

/// The comparison that an operator stands for; `None` for arithmetic and regular expressions.
pub(crate) fn comparison(operator: BinaryOperator) -> Option<Comparison> {
    Some(match operator {
        BinaryOperator::Equal => Comparison::Equal,
        BinaryOperator::NotEqual => Comparison::NotEqual,
        BinaryOperator::Less => Comparison::Less,
        BinaryOperator::LessOrEqual => Comparison::LessOrEqual,
        BinaryOperator::Greater => Comparison::Greater,
        BinaryOperator::GreaterOrEqual => Comparison::GreaterOrEqual,
        _ => return None,
    })
}

fn unsupported(operator: BinaryOperator, left: &Value, right: &Value) -> Error {
    let name = |value: &Value| value.column_type().map_or(value.type_name(), Type::name);
    let are_numbers = [left, right]
        .iter()
        .all(|value| value.column_type().is_some_and(Type::is_number));
    let advice = if are_numbers {
        "; convert one side, such as with float(v: …)"
    } else {
        ""
    };
    Error::script(format!(
        "{} {} {} is not possible{advice}",
        name(left),
        operator.symbol(),
        name(right)
    ))
}

/// The type of an operator's result, or `None` if both operands are missing columns.
pub(super) fn result_type(
    operator: BinaryOperator,
    left: &Value,
    right: &Value,
) -> Result<Option<Type>> {
    let refuse = || Err(unsupported(operator, left, right));
    if matches!(
        operator,
        BinaryOperator::Matches | BinaryOperator::NotMatches
    ) {
        let is_text = left.column_type() == Some(Type::String) || matches!(left, Value::Null);
        return if is_text && matches!(right, Value::Regex(_)) {
            Ok(Some(Type::Bool))
        } else {
            refuse()
        };
    }

    let comparison = comparison(operator);
    let (one, other) = match (left.column_type(), right.column_type()) {
        (Some(one), Some(other)) => (one, other),
        (Some(kind), None) if right.is_null() => (kind, kind),
        (None, Some(kind)) if left.is_null() => (kind, kind),
        (None, None) if left.is_null() && right.is_null() => {
            return Ok(comparison.map(|_| Type::Bool));
        }
        _ => return refuse(),
    };

    match comparison {
        Some(Comparison::Equal | Comparison::NotEqual) if one == other => Ok(Some(Type::Bool)),
        Some(_)
            if (one == other && one != Type::Bool) || (one.is_number() && other.is_number()) =>
        {
            Ok(Some(Type::Bool))
        }
        None if one == other && one.is_number() => Ok(Some(if operator == BinaryOperator::Power {
            Type::Float
        } else {
            one
        })),
        None if one == other && one == Type::String && operator == BinaryOperator::Add => {
            Ok(Some(one))
        }
        _ => refuse(),
    }
}

fn float(cell: Cell<'_>) -> f64 {
    match cell {
        Cell::Float(number) => number,
        Cell::Int(number) => number as f64,
        Cell::UInt(number) => number as f64,
        _ => f64::NAN,
    }
}

/// Orders two values of the same type, or two numbers.
#[inline]
pub(crate) fn order(left: Cell<'_>, right: Cell<'_>) -> Option<Ordering> {
    match (left, right) {
        (Cell::Float(_), _) | (_, Cell::Float(_)) => float(left).partial_cmp(&float(right)),
        (Cell::Int(left), Cell::UInt(right)) => Some(i128::from(left).cmp(&right.into())),
        (Cell::UInt(left), Cell::Int(right)) => Some(i128::from(left).cmp(&right.into())),
        _ => Some(left.cmp(&right)),
    }
}

#[inline]
pub(super) fn float_arithmetic(operator: BinaryOperator, left: f64, right: f64) -> f64 {
    match operator {
        BinaryOperator::Add => left + right,
        BinaryOperator::Subtract => left - right,
        BinaryOperator::Multiply => left * right,
        BinaryOperator::Divide => left / right,
        BinaryOperator::Modulo => left % right,
        _ => left.powf(right),
    }
}

/// Computes with two integers of type `kind`. Unsigned ones are given by their bits.
#[inline]
pub(super) fn integer_arithmetic(
    operator: BinaryOperator,
    kind: Type,
    left: i64,
    right: i64,
) -> Result<i64> {
    let unsigned = |compute: fn(u64, u64) -> Option<u64>| {
        compute(left.cast_unsigned(), right.cast_unsigned()).map(u64::cast_signed)
    };
    let result = match (operator, kind) {
        (BinaryOperator::Add, Type::UInt) => unsigned(u64::checked_add),
        (BinaryOperator::Add, _) => left.checked_add(right),
        (BinaryOperator::Subtract, Type::UInt) => unsigned(u64::checked_sub),
        (BinaryOperator::Subtract, _) => left.checked_sub(right),
        (BinaryOperator::Multiply, Type::UInt) => unsigned(u64::checked_mul),
        (BinaryOperator::Multiply, _) => left.checked_mul(right),
        _ if right == 0 => return Err(Error::script("cannot divide by zero")),
        (BinaryOperator::Divide, Type::UInt) => unsigned(u64::checked_div),
        (BinaryOperator::Divide, _) => left.checked_div(right),
        (_, Type::UInt) => unsigned(u64::checked_rem),
        _ => Some(left.wrapping_rem(right)),
    };
    result.ok_or_else(|| Error::integer_overflow(operator.symbol(), kind))
}

/// Applies an operator to two values, neither of which is a vector.
pub(super) fn binary(
    machine: &Machine<'_>,
    operator: BinaryOperator,
    left: &Value,
    right: &Value,
) -> Result<Value> {
    if let (Value::Record(_), Value::Record(_)) | (Value::Array(_), Value::Array(_)) = (left, right)
        && operator == BinaryOperator::Equal
    {
        return equal(machine, left, right).map(Value::Bool);
    }

    let Some(kind) = result_type(operator, left, right)? else {
        return Ok(Value::Null);
    };
    if left.is_null() || right.is_null() {
        return Ok(Value::TypedNull(kind));
    }

    if let Value::String(text) = left {
        machine.charge_steps(match right {
            Value::Regex(pattern) => pattern.match_steps(text.len()),
            _ => text.len() / 256,
        })?;
    }

    let cells = (
        left.cell().unwrap_or(Cell::Null),
        right.cell().unwrap_or(Cell::Null),
    );
    Ok(match (comparison(operator), cells, right) {
        (Some(comparison), (left, right), _) => Value::Bool(comparison.accepts(order(left, right))),
        (_, (Cell::String(text), _), Value::Regex(pattern)) => {
            Value::Bool(pattern.is_match(text) == (operator == BinaryOperator::Matches))
        }
        (_, (Cell::String(left), Cell::String(right)), _) => {
            machine.reserve_string(left.len() + right.len())?;
            Value::String([left, right].concat().into())
        }
        (_, (Cell::Int(left), Cell::Int(right)), _) if kind == Type::Int => {
            Value::Int(integer_arithmetic(operator, kind, left, right)?)
        }
        (_, (Cell::UInt(left), Cell::UInt(right)), _) if kind == Type::UInt => Value::UInt(
            integer_arithmetic(operator, kind, left.cast_signed(), right.cast_signed())?
                .cast_unsigned(),
        ),
        (_, (left, right), _) => {
            Value::Float(float_arithmetic(operator, float(left), float(right)))
        }
    })
}

/// Returns true if two values have the same type and contents. A null equals nothing.
pub(crate) fn equal(machine: &Machine<'_>, left: &Value, right: &Value) -> Result<bool> {
    let all_equal = |pairs: &mut dyn Iterator<Item = (&Value, Option<&Value>)>| {
        for (left, right) in pairs {
            machine.charge_steps(1)?;
            if !crate::with_stack(|| equal(machine, left, right.unwrap_or(&Value::Null)))? {
                return Ok(false);
            }
        }
        Ok(true)
    };
    match (left, right) {
        (Value::Array(left), Value::Array(right)) if left.len() == right.len() => {
            all_equal(&mut left.iter().zip(right.iter().map(Some)))
        }
        (Value::Record(left), Value::Record(right))
            if left.values().len() == right.values().len() =>
        {
            machine.charge_steps(left.values().len().pow(2) / 32)?;
            all_equal(&mut left.iter().map(|(name, value)| (value, right.get(name))))
        }
        (Value::Vector(_), _) | (_, Value::Vector(_)) => Err(super::vectors::needs_row_by_row()),
        (Value::Duration(left), Value::Duration(right)) => Ok(left == right),
        (Value::Regex(left), Value::Regex(right)) => Ok(left == right),
        (Value::Float(left), Value::Float(right)) => Ok(left == right),
        (Value::Dynamic(left), Value::Dynamic(right)) => equal(machine, left, right),
        (Value::Bytes(left), Value::Bytes(right)) => machine
            .charge_steps(left.len() / 256)
            .map(|()| left == right),
        (Value::String(left), Value::String(right)) => {
            machine.charge_steps(left.len().min(right.len()) / 256)?;
            Ok(left == right)
        }
        _ => Ok(!left.is_null() && left.cell().is_some() && left.cell() == right.cell()),
    }
}

pub(super) fn unary(operator: UnaryOperator, operand: Value) -> Result<Value> {
    Ok(match (operator, operand) {
        (UnaryOperator::Exists, operand) => Value::Bool(!operand.without_dynamic().is_null()),
        (UnaryOperator::Not, operand) => truth_value(truth(&operand)?.map(|value| !value)),
        (UnaryOperator::Plus, _) => {
            return Err(Error::script("Flux has no plus sign; leave it out"));
        }
        (UnaryOperator::Minus, Value::Int(number)) => Value::Int(integer_arithmetic(
            BinaryOperator::Subtract,
            Type::Int,
            0,
            number,
        )?),
        (UnaryOperator::Minus, Value::Float(number)) => Value::Float(-number),
        (UnaryOperator::Minus, Value::Duration(duration)) => Value::Duration(duration.negated()),
        (_, null @ (Value::Null | Value::TypedNull(Type::Int | Type::Float))) => null,
        (_, other) => {
            return Err(expected(
                "an int, a float or a duration after the sign",
                &other,
            ));
        }
    })
}

/// Reads a value as a condition, in which null is `None`. Fails for any type but bool.
pub(super) fn truth(value: &Value) -> Result<Option<bool>> {
    match value {
        Value::Bool(value) => Ok(Some(*value)),
        Value::Null | Value::TypedNull(Type::Bool) => Ok(None),
        other => Err(expected("a bool", other)),
    }
}

pub(super) fn truth_value(truth: Option<bool>) -> Value {
    truth.map_or(Value::TypedNull(Type::Bool), Value::Bool)
}

/// `left or right` if `decisive` is true, otherwise `left and right`; `decisive` is the value that decides the result
/// alone. Without three-valued logic, a null on the left counts as false.
#[inline]
pub(super) fn apply_logical(
    decisive: bool,
    is_three_valued: bool,
    left: Option<bool>,
    right: Option<bool>,
) -> Option<bool> {
    match if is_three_valued {
        left
    } else {
        left.or(Some(false))
    } {
        Some(left) if left == decisive => Some(decisive),
        Some(_) => right,
        None => right.filter(|&right| right == decisive),
    }
}

pub(super) fn index(array: &Value, index: &Value) -> Result<Value> {
    if let Value::Dynamic(inner) = array {
        return Ok(self::index(inner, index)?.to_dynamic());
    }
    let Value::Array(array) = array else {
        return Err(expected("an array", array));
    };
    let Value::Int(index) = index else {
        return Err(expected("an int as the index", index));
    };
    let element = usize::try_from(*index)
        .ok()
        .and_then(|index| array.get(index));
    element.cloned().ok_or_else(|| {
        Error::script(format!(
            "the array has no element {index}; its length is {}",
            array.len()
        ))
    })
}

/// Joins the parts of a string with `${…}`. A null part is an error.
pub(super) fn interpolate(machine: &Machine<'_>, parts: &[Value]) -> Result<Value> {
    let length = |part: &Value| {
        if let Value::String(text) = part {
            text.len()
        } else {
            32
        }
    };
    machine.reserve_string(parts.iter().map(length).sum())?;
    let mut joined = String::new();
    for part in parts {
        match (part, part.cell()) {
            (Value::String(text), _) => joined.push_str(text),
            (Value::Duration(duration), _) => joined.push_str(&duration.to_string()),
            (_, Some(cell)) if !part.is_null() => joined.push_str(&text::to_string(cell)),
            _ => return Err(expected("a value that can be part of a string", part)),
        }
    }
    Ok(Value::String(joined.into()))
}
