//! Comparisons of fields with numbers, by which the node can skip pages and rows.

use std::collections::BTreeSet;

use sql_protocol::{FieldAlternatives, FieldCondition, FieldNumber, FieldOperator};

use super::constant::Constant;
use super::time::Comparison;

/// A filter forgets its further lists.
const LISTS_MAX: usize = 16;
/// It also forgets a longer list, since the node tests each row against all of its comparisons.
const ALTERNATIVES_MAX: usize = 16;

/// Lists of comparisons. A row passes if it meets at least one in each list, so all rows pass the default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct FieldFilter(BTreeSet<BTreeSet<FieldTest>>);

impl FieldFilter {
    /// Passes at least the rows that meet one of the tests, of which there must be some.
    pub fn any_of(tests: BTreeSet<FieldTest>) -> Self {
        Self::from_lists([tests])
    }

    /// Passes at least the rows that pass both.
    pub fn and(&self, other: &Self) -> Self {
        Self::from_lists(self.0.union(&other.0).cloned())
    }

    /// Passes at least the rows that pass either.
    pub fn or(&self, other: &Self) -> Self {
        let pairs = self
            .0
            .iter()
            .flat_map(|own| other.0.iter().map(move |others| own | others));
        Self::from_lists(pairs)
    }

    pub fn to_conditions(&self) -> Vec<FieldAlternatives> {
        let alternatives = |tests: &BTreeSet<FieldTest>| FieldAlternatives {
            conditions: tests.iter().map(|test| test.to_condition()).collect(),
        };
        self.0.iter().map(alternatives).collect()
    }

    /// Prefers short lists, which rule out more rows. A list that contains another one rules out no further row.
    fn from_lists(lists: impl IntoIterator<Item = BTreeSet<FieldTest>>) -> Self {
        let mut lists: Vec<_> = lists.into_iter().collect();
        lists.sort_by_key(BTreeSet::len);

        let mut kept = BTreeSet::<BTreeSet<FieldTest>>::new();
        for list in lists {
            let fits = list.len() <= ALTERNATIVES_MAX && kept.len() < LISTS_MAX;
            if fits && !kept.iter().any(|shorter| shorter.is_subset(&list)) {
                kept.insert(list);
            }
        }
        Self(kept)
    }
}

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

    fn to_condition(self) -> FieldCondition {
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
