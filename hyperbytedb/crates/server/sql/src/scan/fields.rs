//! Translates the engine's conditions on fields for the reader.
//!
//! The engine compares an integer with a float exactly, but the reader converts the integer to a float. A condition is
//! left out wherever that could make a difference. The engine applies it anyway.

use points::FieldType;
use query::scan::{Comparison, FieldComparison, FieldRef, Number};
use sql_protocol::{FieldCondition, FieldNumber, FieldOperator};

/// Each integer of a smaller magnitude is a float too, and no other integer is rounded to such a float.
const EXACT_FLOATS_END: u64 = 1 << 53;

/// Returns `None` unless the reader would give the same answer as the engine for every value of the field.
pub(super) fn exact_comparison(
    field: &FieldRef,
    condition: &FieldCondition,
) -> Option<FieldComparison> {
    let operator = match FieldOperator::try_from(condition.operator).ok()? {
        FieldOperator::Equal => Comparison::Equal,
        FieldOperator::Less => Comparison::Less,
        FieldOperator::LessOrEqual => Comparison::LessOrEqual,
        FieldOperator::Greater => Comparison::Greater,
        FieldOperator::GreaterOrEqual => Comparison::GreaterOrEqual,
    };

    Some(FieldComparison {
        field: field.clone(),
        operator,
        number: exact_number(field.field_type, condition.number?)?,
    })
}

fn exact_number(field_type: FieldType, number: FieldNumber) -> Option<Number> {
    match (field_type, number) {
        (FieldType::Float, FieldNumber::Float(value)) => Some(Number::Float(value)),
        (FieldType::Float, FieldNumber::Integer(value)) => {
            (value.unsigned_abs() < EXACT_FLOATS_END).then_some(Number::Float(value as f64))
        }
        (FieldType::Integer, FieldNumber::Integer(value)) => Some(Number::Integer(value)),
        (FieldType::Unsigned, FieldNumber::Integer(value)) => {
            u64::try_from(value).ok().map(Number::Unsigned)
        }
        (FieldType::Integer | FieldType::Unsigned, FieldNumber::Float(value)) => {
            (value.abs() < EXACT_FLOATS_END as f64).then_some(Number::Float(value))
        }
        (FieldType::String | FieldType::Boolean, _) => None,
    }
}
