//! Comparisons of fields with numbers, by which the node can skip pages and rows.

use sql_protocol::{FieldCondition, FieldNumber, FieldOperator};

use super::constant::Constant;
use super::time::Comparison;

/// A comparison with a field on the left and a number on the right.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FieldTest {
    column: u32,
    operator: FieldOperator,
    number: Number,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Number {
    Integer(i64),
    /// The bits of a finite float.
    Float(u64),
}

impl FieldTest {
    /// Returns `None` unless the constant is a finite number.
    pub fn new(column: u32, comparison: Comparison, constant: &Constant) -> Option<Self> {
        let number = match constant {
            Constant::Integer(value) => Number::Integer(i64::try_from(*value).ok()?),
            Constant::Float(value) if value.is_finite() => Number::Float(value.to_bits()),
            _ => return None,
        };
        let operator = match comparison {
            Comparison::Less => FieldOperator::Less,
            Comparison::LessOrEqual => FieldOperator::LessOrEqual,
            Comparison::Equal => FieldOperator::Equal,
            Comparison::GreaterOrEqual => FieldOperator::GreaterOrEqual,
            Comparison::Greater => FieldOperator::Greater,
        };

        Some(Self {
            column,
            operator,
            number,
        })
    }

    pub fn to_condition(self) -> FieldCondition {
        FieldCondition {
            column: self.column,
            operator: self.operator.into(),
            number: Some(match self.number {
                Number::Integer(value) => FieldNumber::Integer(value),
                Number::Float(bits) => FieldNumber::Float(f64::from_bits(bits)),
            }),
        }
    }
}
