//! The conditions that storage can test.
//!
//! Unlike a condition in a script, a predicate is never null: a missing tag counts as the empty string. A reader
//! specializes a predicate step by step, for a measurement, a field and the tags of a series. Each step replaces the
//! tests that it can decide by constants and simplifies the rest, so that often nothing is left to test for each point.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use points::FieldType;

use super::{FIELD, MEASUREMENT};
use crate::pattern::Pattern;

/// With more operands than this, the `==` tests of a tag in an `or`, or its `!=` tests in an `and`, become one set.
const MAX_SINGLE_COMPARISONS: usize = 4;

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

/// A test of a tag or of a string value.
#[derive(Debug, Clone, PartialEq)]
pub enum TextTest {
    Equal(Arc<str>),
    NotEqual(Arc<str>),
    Matches(Arc<Pattern>),
    NotMatches(Arc<Pattern>),
    /// The strings are sorted, for binary search.
    OneOf(Arc<[Arc<str>]>),
    /// The strings are sorted, for binary search.
    NoneOf(Arc<[Arc<str>]>),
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

impl TextTest {
    #[must_use]
    pub fn accepts(&self, text: &str) -> bool {
        match self {
            Self::Equal(other) => text == &**other,
            Self::NotEqual(other) => text != &**other,
            Self::Matches(pattern) => pattern.is_match(text),
            Self::NotMatches(pattern) => !pattern.is_match(text),
            Self::OneOf(texts) | Self::NoneOf(texts) => {
                texts.binary_search_by(|other| (**other).cmp(text)).is_ok()
                    == matches!(self, Self::OneOf(_))
            }
        }
    }
}

impl Comparison {
    /// Returns true if the comparison holds for two values in this order. `None` is the order of NaN, which differs
    /// from everything.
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

    /// Builds an `and` or an `or`. Flattens nested ones of the same kind, and folds constants.
    fn chain(operands: impl IntoIterator<Item = Self>, is_and: bool) -> Self {
        let mut simplified = Vec::new();
        for operand in operands {
            match operand {
                Self::Constant(value) if value == is_and => {}
                Self::Constant(value) => return Self::Constant(value),
                // Taking over the list keeps a chain linear that grows by one operand at a time.
                Self::And(inner) if is_and && simplified.is_empty() => simplified = inner,
                Self::Or(inner) if !is_and && simplified.is_empty() => simplified = inner,
                Self::And(inner) if is_and => simplified.extend(inner),
                Self::Or(inner) if !is_and => simplified.extend(inner),
                other => simplified.push(other),
            }
        }
        if simplified.len() > MAX_SINGLE_COMPARISONS {
            simplified = Self::gather_sets(simplified, is_and);
        }
        match simplified.len() {
            0 | 1 => simplified.pop().unwrap_or(Self::Constant(is_and)),
            _ if is_and => Self::And(simplified),
            _ => Self::Or(simplified),
        }
    }

    /// Makes one test of the many values that a dashboard's variable compares a tag with.
    fn gather_sets(operands: Vec<Self>, is_and: bool) -> Vec<Self> {
        let mut sets = BTreeMap::<_, Vec<_>>::new();
        let mut others = Vec::new();
        for operand in operands {
            match (operand, is_and) {
                (
                    Self::Tag {
                        key,
                        test: TextTest::Equal(text),
                    },
                    false,
                )
                | (
                    Self::Tag {
                        key,
                        test: TextTest::NotEqual(text),
                    },
                    true,
                ) => {
                    sets.entry(key).or_default().push(text);
                }
                (other, _) => others.push(other),
            }
        }
        others.extend(sets.into_iter().map(|(key, mut texts)| {
            texts.sort_unstable();
            let test = if is_and {
                TextTest::NoneOf
            } else {
                TextTest::OneOf
            };
            Self::Tag {
                key,
                test: test(texts.into()),
            }
        }));
        others
    }

    /// The number of tests.
    #[must_use]
    pub fn size(&self) -> usize {
        match self {
            Self::And(operands) | Self::Or(operands) => operands.iter().map(Self::size).sum(),
            _ => 1,
        }
    }

    /// Returns true if the predicate tests a tag, or `_measurement` or `_field`, whose key passes `is_wanted`.
    pub fn tests_key(&self, is_wanted: &impl Fn(&str) -> bool) -> bool {
        match self {
            Self::And(operands) | Self::Or(operands) => {
                operands.iter().any(|one| one.tests_key(is_wanted))
            }
            Self::Tag { key, .. } => is_wanted(key),
            _ => false,
        }
    }

    /// Splits a conjunction into what is the same for all fields of a series, and the rest.
    #[must_use]
    pub fn split_by_fields(self) -> (Self, Self) {
        let operands = match self {
            Self::And(operands) => operands,
            single => vec![single],
        };
        let is_about_field = |one: &Self| one.tests_values() || one.tests_key(&|key| key == FIELD);
        let (rest, tags): (Vec<_>, Vec<_>) = operands.into_iter().partition(is_about_field);
        (Self::all(tags), Self::all(rest))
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

    /// What is left to test once some tags are known. `tag_value` returns `None` for the others.
    #[must_use]
    pub fn with_tags<'a>(&self, tag_value: impl Fn(&str) -> Option<&'a str>) -> Self {
        self.replace(&|predicate| match predicate {
            Self::Tag { key, test } => {
                tag_value(key).map(|value| Self::Constant(test.accepts(value)))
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

    /// Converts the literal of a comparison for a field's type. An integer outside the type's range decides the test.
    fn typed(comparison: Comparison, literal: FieldValue, field_type: FieldType) -> Self {
        let outside = |order| Self::Constant(comparison.accepts(Some(order)));
        let test = |literal| Self::Value(comparison, literal);
        match (field_type, literal) {
            (FieldType::Boolean, FieldValue::Bool(_)) => test(literal),
            (FieldType::Boolean | FieldType::String, _) | (_, FieldValue::Bool(_)) => {
                Self::Constant(false)
            }
            (FieldType::Float, FieldValue::Int(number)) => test(FieldValue::Float(number as f64)),
            (FieldType::Float, FieldValue::UInt(number)) => test(FieldValue::Float(number as f64)),
            (FieldType::Integer, FieldValue::UInt(number)) => i64::try_from(number)
                .map_or(outside(Ordering::Less), |number| {
                    test(FieldValue::Int(number))
                }),
            (FieldType::Unsigned, FieldValue::Int(number)) => u64::try_from(number)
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
