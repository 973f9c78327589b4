//! Comparisons of fields with numbers, by which the node can skip pages and rows.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use sql_protocol::{FieldAlternatives, FieldCondition, FieldNumber, FieldOperator};

use super::constant::Constant;
use super::time::Comparison;

/// The node tests each row against all comparisons of a filter, so a filter forgets the lists that would exceed this number.
const TESTS_MAX: usize = 32;
/// It also forgets a longer list.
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

    /// Prefers short lists, which rule out more rows. A list that follows from another one rules out no further row.
    fn from_lists(lists: impl IntoIterator<Item = BTreeSet<FieldTest>>) -> Self {
        let mut lists: Vec<_> = lists
            .into_iter()
            .map(without_narrower_tests)
            .filter(|list| list.len() <= ALTERNATIVES_MAX)
            .collect();
        lists.sort_by_key(BTreeSet::len);

        let mut kept = BTreeSet::<BTreeSet<FieldTest>>::new();
        for list in lists {
            if kept.iter().any(|other| list_implies(other, &list)) {
                continue;
            }

            let is_needed = |other: &BTreeSet<FieldTest>| !list_implies(&list, other);
            let other_tests: usize = kept
                .iter()
                .filter(|other| is_needed(other))
                .map(BTreeSet::len)
                .sum();
            if other_tests + list.len() <= TESTS_MAX {
                kept.retain(is_needed);
                kept.insert(list);
            }
        }
        Self(kept)
    }
}

/// Shortens `v > 1 OR v > 2` to `v > 1`. Ranges that `OR` joins thus become two bounds, and a list of two for each gap.
fn without_narrower_tests(list: BTreeSet<FieldTest>) -> BTreeSet<FieldTest> {
    let mut kept = BTreeSet::<FieldTest>::new();
    for test in list {
        if !kept.iter().any(|other| test.implies(*other)) {
            kept.retain(|other| !other.implies(test));
            kept.insert(test);
        }
    }
    kept
}

/// Returns true only if each row that passes `list` also passes `other`.
fn list_implies(list: &BTreeSet<FieldTest>, other: &BTreeSet<FieldTest>) -> bool {
    list.iter()
        .all(|test| other.iter().any(|wider| test.implies(*wider)))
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

impl Number {
    /// Orders by value. `None` for a float and an integer that a float might round.
    fn compare(self, other: Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Integer(one), Self::Integer(other)) => Some(one.cmp(&other)),
            _ => self.to_exact_float()?.partial_cmp(&other.to_exact_float()?),
        }
    }

    fn to_exact_float(self) -> Option<f64> {
        match self {
            Self::Integer(value) => {
                (value.unsigned_abs() < 1 << f64::MANTISSA_DIGITS).then_some(value as f64)
            }
            Self::Float(bits) => Some(f64::from_bits(bits)),
        }
    }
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

    /// Returns true only if each value that meets this test also meets `other`.
    fn implies(self, other: Self) -> bool {
        use FieldOperator::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual};

        if self.column != other.column {
            return false;
        }
        let Some(order) = self.number.compare(other.number) else {
            return false;
        };

        match (self.operator, other.operator) {
            (Equal, Equal) => order.is_eq(),
            (Less, Less) | (Less | LessOrEqual | Equal, LessOrEqual) => order.is_le(),
            (LessOrEqual | Equal, Less) => order.is_lt(),
            (Greater, Greater) | (Greater | GreaterOrEqual | Equal, GreaterOrEqual) => {
                order.is_ge()
            }
            (GreaterOrEqual | Equal, Greater) => order.is_gt(),
            _ => false,
        }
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

#[cfg(test)]
mod tests {
    use FieldOperator::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual};

    use super::*;

    fn filter(column: u32, operator: FieldOperator, number: Number) -> FieldFilter {
        FieldFilter::any_of(BTreeSet::from([FieldTest {
            column,
            operator,
            number,
        }]))
    }

    /// Tests a row in which all fields have this value.
    fn passes(filter: &FieldFilter, value: f64) -> bool {
        let meets = |test: &FieldTest| {
            let number = test.number.to_exact_float().unwrap();
            match test.operator {
                Equal => value == number,
                Less => value < number,
                LessOrEqual => value <= number,
                Greater => value > number,
                GreaterOrEqual => value >= number,
            }
        };
        filter.0.iter().all(|list| list.iter().any(meets))
    }

    fn count_tests(filter: &FieldFilter) -> usize {
        filter.0.iter().map(BTreeSet::len).sum()
    }

    /// Joins the ranges from 0 to 3, from 6 to 9 and so on, in an order that `stride` gives.
    fn sixteen_ranges(stride: i64, columns: u32) -> FieldFilter {
        let range = |index: i64| {
            let column = index as u32 % columns;
            let start = index * stride % 16 * 6;
            let low = filter(column, GreaterOrEqual, Number::Integer(start));
            low.and(&filter(column, LessOrEqual, Number::Integer(start + 3)))
        };
        (1..16).fold(range(0), |all, index| all.or(&range(index)))
    }

    #[test]
    fn ranges_of_one_field_that_or_joins_stay_exact_with_two_comparisons_each() {
        for stride in [1, 7, 15] {
            let joined = sixteen_ranges(stride, 1);
            assert_eq!(count_tests(&joined), 32);
            for value in -2..100 {
                let is_in_range = (0..96).contains(&value) && value % 6 <= 3;
                assert_eq!(passes(&joined, f64::from(value)), is_in_range, "{value}");
            }
        }
    }

    #[test]
    fn ranges_of_several_fields_that_or_joins_take_a_bounded_number_of_comparisons() {
        let joined = sixteen_ranges(1, 8);
        assert!(count_tests(&joined) <= 32, "{joined:?}");
        assert!((0..16).all(|index| passes(&joined, f64::from(index * 6))));
    }

    #[test]
    fn any_two_comparisons_of_a_field_keep_their_meaning_when_they_are_joined() {
        let float = |value: f64| Number::Float(value.to_bits());
        let numbers = [
            Number::Integer(0),
            float(-0.0),
            float(-1.0),
            float(0.5),
            Number::Integer(1),
        ];
        let filters: Vec<_> = [Equal, Less, LessOrEqual, Greater, GreaterOrEqual]
            .into_iter()
            .flat_map(|operator| numbers.map(|number| filter(1, operator, number)))
            .collect();

        for one in &filters {
            for other in &filters {
                for value in (-6..6).map(|quarters| f64::from(quarters) / 4.0) {
                    let results = [passes(one, value), passes(other, value)];
                    assert_eq!(passes(&one.or(other), value), results.contains(&true));
                    assert_eq!(passes(&one.and(other), value), !results.contains(&false));
                }
            }
        }
    }
}
