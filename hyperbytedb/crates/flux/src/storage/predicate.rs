//! The conditions that storage can test. They have two values: a missing tag counts as the empty string.

use std::cmp::Ordering;
use std::sync::Arc;

use super::{FIELD, MEASUREMENT};
use crate::pattern::Pattern;

/// A condition on a point.
#[derive(Debug, Clone, PartialEq)]
pub enum Predicate {
    Constant(bool),
    /// At least two operands, none of them constant.
    And(Vec<Predicate>),
    /// At least two operands, none of them constant.
    Or(Vec<Predicate>),
    /// A test of a tag, or of `_measurement` or `_field`.
    Tag {
        key: Arc<str>,
        test: TextTest,
    },
    /// A test of the value of a string field.
    Text(TextTest),
    /// `_value`, the comparison, and a number, or a boolean with `Equal` or `NotEqual`.
    Value(Comparison, FieldValue),
}

#[derive(Debug, Clone, PartialEq)]
pub enum TextTest {
    Equal(Arc<str>),
    NotEqual(Arc<str>),
    Matches(Arc<Pattern>),
    NotMatches(Arc<Pattern>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

/// A literal that values are compared with. A float is finite.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum FieldValue {
    Float(f64),
    Int(i64),
    UInt(u64),
    Bool(bool),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldType {
    Float,
    Int,
    UInt,
    Bool,
    String,
}

impl TextTest {
    #[must_use]
    pub fn accepts(&self, text: &str) -> bool {
        match self {
            Self::Equal(other) => text == &**other,
            Self::NotEqual(other) => text != &**other,
            Self::Matches(pattern) => pattern.regex().is_match(text),
            Self::NotMatches(pattern) => !pattern.regex().is_match(text),
        }
    }
}

impl Comparison {
    /// `None` is the order of NaN, which differs from everything.
    #[must_use]
    #[inline]
    pub fn accepts(self, order: Option<Ordering>) -> bool {
        match self {
            Self::Equal => order == Some(Ordering::Equal),
            Self::NotEqual => order != Some(Ordering::Equal),
            Self::Less => order == Some(Ordering::Less),
            Self::LessOrEqual => order.is_some_and(Ordering::is_le),
            Self::Greater => order == Some(Ordering::Greater),
            Self::GreaterOrEqual => order.is_some_and(Ordering::is_ge),
        }
    }

    /// The comparison with its sides exchanged.
    pub(crate) fn flipped(self) -> Self {
        match self {
            Self::Less => Self::Greater,
            Self::LessOrEqual => Self::GreaterOrEqual,
            Self::Greater => Self::Less,
            Self::GreaterOrEqual => Self::LessOrEqual,
            symmetric => symmetric,
        }
    }
}

impl Predicate {
    /// The conjunction, simplified.
    pub fn all(operands: impl IntoIterator<Item = Self>) -> Self {
        Self::chain(operands, true)
    }

    /// The disjunction, simplified.
    pub fn any(operands: impl IntoIterator<Item = Self>) -> Self {
        Self::chain(operands, false)
    }

    fn chain(operands: impl IntoIterator<Item = Self>, is_and: bool) -> Self {
        let mut kept = Vec::new();
        for operand in operands {
            match operand {
                Self::Constant(value) if value == is_and => {}
                Self::Constant(value) => return Self::Constant(value),
                Self::And(inner) if is_and => kept.extend(inner),
                Self::Or(inner) if !is_and => kept.extend(inner),
                other => kept.push(other),
            }
        }
        match kept.len() {
            0 | 1 => kept.pop().unwrap_or(Self::Constant(is_and)),
            _ if is_and => Self::And(kept),
            _ => Self::Or(kept),
        }
    }

    /// Replaces the tests for which `decide` returns something, and simplifies the rest.
    fn replace(&self, decide: &impl Fn(&Self) -> Option<Self>) -> Self {
        match self {
            Self::And(operands) => {
                Self::all(operands.iter().map(|operand| operand.replace(decide)))
            }
            Self::Or(operands) => Self::any(operands.iter().map(|operand| operand.replace(decide))),
            test => decide(test).unwrap_or_else(|| test.clone()),
        }
    }

    /// What is left to test once some tags are known. `value_of` returns `None` for the others.
    #[must_use]
    pub fn with_tags<'a>(&self, value_of: impl Fn(&str) -> Option<&'a str>) -> Self {
        self.replace(&|predicate| match predicate {
            Self::Tag { key, test } => {
                value_of(key).map(|value| Self::Constant(test.accepts(value)))
            }
            _ => None,
        })
    }

    /// What is left to test in one measurement.
    #[must_use]
    pub fn for_measurement(&self, measurement: &str) -> Self {
        self.with_tags(|key| (key == MEASUREMENT).then_some(measurement))
    }

    /// What is left to test for one field.
    ///
    /// A test that does not fit the type is false. Each remaining literal has the field's type, or is a float while the
    /// field is an integer; the field's values are then compared as floats.
    #[must_use]
    pub fn for_field(&self, field: &str, field_type: FieldType) -> Self {
        self.replace(&|predicate| match predicate {
            Self::Tag { key, test } if &**key == FIELD => Some(Self::Constant(test.accepts(field))),
            Self::Text(_) if field_type != FieldType::String => Some(Self::Constant(false)),
            Self::Value(comparison, literal) => {
                Some(Self::typed(*comparison, *literal, field_type))
            }
            _ => None,
        })
    }

    fn typed(comparison: Comparison, literal: FieldValue, field_type: FieldType) -> Self {
        let outside = |order| Self::Constant(comparison.accepts(Some(order)));
        let test = |literal| Self::Value(comparison, literal);
        match (field_type, literal) {
            (FieldType::Bool, FieldValue::Bool(_)) => test(literal),
            (FieldType::Bool | FieldType::String, _) | (_, FieldValue::Bool(_)) => {
                Self::Constant(false)
            }
            (FieldType::Float, FieldValue::Int(number)) => test(FieldValue::Float(number as f64)),
            (FieldType::Float, FieldValue::UInt(number)) => test(FieldValue::Float(number as f64)),
            (FieldType::Int, FieldValue::UInt(number)) => i64::try_from(number)
                .map_or(outside(Ordering::Less), |number| {
                    test(FieldValue::Int(number))
                }),
            (FieldType::UInt, FieldValue::Int(number)) => u64::try_from(number)
                .map_or(outside(Ordering::Greater), |number| {
                    test(FieldValue::UInt(number))
                }),
            _ => test(literal),
        }
    }

    /// Returns true if the predicate looks at values, and so cannot be decided by the index.
    #[must_use]
    pub fn tests_values(&self) -> bool {
        match self {
            Self::And(operands) | Self::Or(operands) => operands.iter().any(Self::tests_values),
            Self::Text(_) | Self::Value(..) => true,
            Self::Constant(_) | Self::Tag { .. } => false,
        }
    }
}
