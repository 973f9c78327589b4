//! Sets of rows, as unions of time ranges with conditions on tags. Every operation may widen its result, and then
//! says so.
//!
//! A set also notes the comparisons of fields that its rows must pass. A field can be null, and the node may ignore
//! such a comparison, so a set that has one always counts as widened.

use std::collections::{BTreeMap, BTreeSet};

use sql_protocol::{FieldAlternatives, ScanRange, TagCondition};

use super::fields::{FieldFilter, FieldTest};

/// A set with more ranges than this becomes one range that covers them all.
const RANGES_MAX: usize = 64;
/// A range forgets its further tests of tags.
const TESTS_MAX: usize = 16;
/// The complement of a set can have exponentially more ranges.
const NEGATED_RANGES_MAX: usize = 8;

/// A condition on a tag that infinitely many values can satisfy.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TagTest {
    NotIn(BTreeSet<String>),
    /// A regular expression in RE2's syntax.
    Matches(String),
    DoesNotMatch(String),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct RowRange {
    /// The allowed values, by column.
    tags: BTreeMap<u32, BTreeSet<String>>,
    /// The tests that all rows pass, with their columns.
    tests: BTreeSet<(u32, TagTest)>,
    min_time: i64,
    max_time: i64,
}

impl RowRange {
    const ALL: Self = Self {
        tags: BTreeMap::new(),
        tests: BTreeSet::new(),
        min_time: i64::MIN,
        max_time: i64::MAX,
    };

    fn complement(&self) -> RowSet {
        let min = i128::from(self.min_time);
        let max = i128::from(self.max_time);
        let times = [
            RowSet::between(i64::MIN.into(), min - 1),
            RowSet::between(max + 1, i64::MAX.into()),
        ];
        let tags = (self.tags.iter())
            .map(|(column, values)| RowSet::with_test(*column, TagTest::NotIn(values.clone())));
        let tests = self.tests.iter().cloned().map(|(column, test)| match test {
            TagTest::NotIn(values) => RowSet::with_tag(column, values),
            TagTest::Matches(pattern) => RowSet::with_test(column, TagTest::DoesNotMatch(pattern)),
            TagTest::DoesNotMatch(pattern) => RowSet::with_test(column, TagTest::Matches(pattern)),
        });
        let parts = times.into_iter().chain(tags).chain(tests);
        parts.fold(RowSet::default(), |all, part| all.union(&part))
    }

    fn intersection(&self, other: &Self) -> Option<Self> {
        // Copying the values of the tags takes far longer than this.
        if self.max_time < other.min_time || other.max_time < self.min_time {
            return None;
        }

        let mut both = self.clone();
        both.min_time = self.min_time.max(other.min_time);
        both.max_time = self.max_time.min(other.max_time);
        for (column, values) in &other.tags {
            let allowed = both.tags.entry(*column).or_insert_with(|| values.clone());
            allowed.retain(|value| values.contains(value));
        }
        both.tests.extend(other.tests.iter().cloned());
        let is_empty = both.tags.values().any(BTreeSet::is_empty);
        (!is_empty).then_some(both)
    }

    fn hull(mut self, other: &Self) -> Self {
        self.min_time = self.min_time.min(other.min_time);
        self.max_time = self.max_time.max(other.max_time);
        self.tags.retain(|column, values| {
            let others = other.tags.get(column);
            values.extend(others.into_iter().flatten().cloned());
            others.is_some()
        });
        self.tests.retain(|test| other.tests.contains(test));
        self
    }

    /// Returns true if the hull of the two holds no other rows.
    fn joins_exactly(&self, other: &Self) -> bool {
        if self.tests != other.tests {
            return self.contains(other) || other.contains(self);
        }
        if self.tags == other.tags {
            return self.min_time <= other.max_time.saturating_add(1)
                && other.min_time <= self.max_time.saturating_add(1);
        }
        let differences = self
            .tags
            .values()
            .zip(other.tags.values())
            .filter(|(a, b)| a != b);
        let differs_in_one_tag = (self.min_time, self.max_time) == (other.min_time, other.max_time)
            && self.tags.keys().eq(other.tags.keys())
            && differences.count() == 1;
        differs_in_one_tag || self.contains(other) || other.contains(self)
    }

    fn contains(&self, other: &Self) -> bool {
        self.min_time <= other.min_time
            && other.max_time <= self.max_time
            && self.tests.is_subset(&other.tests)
            && self.tags.iter().all(|(column, values)| {
                other
                    .tags
                    .get(column)
                    .is_some_and(|others| others.is_subset(values))
            })
    }
}

/// The rows that may satisfy a condition, as a union of ranges. `RowSet::default()` has no rows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct RowSet {
    ranges: Vec<RowRange>,
    /// Whether the set may hold rows that do not satisfy the condition that it stands for.
    pub is_widened: bool,
    /// If not empty, the only rows too many are those in which one of these fields is null.
    required_fields: BTreeSet<u32>,
    /// The condition is true for no row that fails this.
    field_filter: FieldFilter,
}

impl RowSet {
    pub fn all() -> Self {
        Self::from_ranges([RowRange::ALL])
    }

    /// Stands for a condition that is not understood.
    pub fn unknown() -> Self {
        Self::all().widened_if(true)
    }

    pub fn widened_if(mut self, is_widened: bool) -> Self {
        if is_widened {
            self.is_widened = true;
            self.required_fields.clear();
        }
        self
    }

    /// Stands for `field IS NOT NULL`.
    pub fn with_value(field: u32) -> Self {
        Self {
            required_fields: BTreeSet::from([field]),
            ..Self::unknown()
        }
    }

    pub fn with_field_test(test: FieldTest) -> Self {
        Self {
            field_filter: FieldFilter::any_of(BTreeSet::from([test])),
            ..Self::unknown()
        }
    }

    pub fn field_conditions(&self) -> Vec<FieldAlternatives> {
        self.field_filter.to_conditions()
    }

    /// The fields such that exactly the rows of the set that have them all satisfy the condition; `None` if the set is
    /// wider than that.
    pub fn required_fields(&self) -> Option<&BTreeSet<u32>> {
        (!self.is_widened || !self.required_fields.is_empty()).then_some(&self.required_fields)
    }

    /// The rows from `min` to `max` nanoseconds, inclusive.
    pub fn between(min: i128, max: i128) -> Self {
        let min = min.max(i64::MIN.into());
        let max = max.min(i64::MAX.into());
        Self::from_ranges((min <= max).then_some(RowRange {
            min_time: min as i64,
            max_time: max as i64,
            ..RowRange::ALL
        }))
    }

    pub fn with_tag(column: u32, values: BTreeSet<String>) -> Self {
        Self::from_ranges((!values.is_empty()).then(|| RowRange {
            tags: BTreeMap::from([(column, values)]),
            ..RowRange::ALL
        }))
    }

    pub fn with_test(column: u32, test: TagTest) -> Self {
        Self::from_ranges([RowRange {
            tests: BTreeSet::from([(column, test)]),
            ..RowRange::ALL
        }])
    }

    pub fn union(&self, other: &Self) -> Self {
        let field_filter = match (self.ranges.is_empty(), other.ranges.is_empty()) {
            (true, _) => other.field_filter.clone(),
            (_, true) => self.field_filter.clone(),
            _ => self.field_filter.or(&other.field_filter),
        };
        let either = Self {
            field_filter,
            ..Self::from_ranges(self.ranges.iter().chain(&other.ranges).cloned())
        };
        either.widened_if(self.is_widened || other.is_widened)
    }

    /// The union of sets, without their comparisons of fields.
    pub fn union_of_ranges(sets: impl Iterator<Item = Self>) -> Self {
        Self::from_ranges(sets.flat_map(|set| set.ranges)).widened_if(true)
    }

    pub fn range_count(&self) -> usize {
        self.ranges.len()
    }

    pub fn intersection(&self, other: &Self) -> Self {
        let pairs = (self.ranges.iter())
            .flat_map(|a| other.ranges.iter().filter_map(|b| a.intersection(b)));
        let both = Self {
            field_filter: self.field_filter.and(&other.field_filter),
            ..Self::from_ranges(pairs)
        };

        match (self.required_fields(), other.required_fields()) {
            (Some(fields), Some(others)) if !both.is_widened => Self {
                is_widened: self.is_widened || other.is_widened,
                required_fields: fields | others,
                ..both
            },
            _ => both.widened_if(true),
        }
    }

    /// The rows for which the condition is false. Times and tags are never null, so an exact condition is true or false
    /// for every row. The complement of a widened set would be too narrow.
    pub fn negation(&self) -> Self {
        if self.is_widened || self.ranges.len() > NEGATED_RANGES_MAX {
            return Self::unknown();
        }
        let complements = self.ranges.iter().map(RowRange::complement);
        complements.fold(Self::all(), |rest, part| rest.intersection(&part))
    }

    /// Extends each range to the end of time, except one that only holds the times around 1970 and before, which
    /// rounding functions add whatever they are compared with.
    pub fn without_upper_bounds(self) -> Self {
        let ranges = self.ranges.into_iter().map(|mut range| {
            if range.min_time > i64::MIN
                || i128::from(range.max_time) > super::time::EARLY_TIMES_END
            {
                range.max_time = i64::MAX;
            }
            range
        });
        Self::from_ranges(ranges).widened_if(true)
    }

    pub fn depends_on_tags(&self) -> bool {
        self.ranges
            .iter()
            .any(|range| !range.tags.is_empty() || !range.tests.is_empty())
    }

    /// The rows of all series at the times of this set.
    pub fn without_tags(&self) -> Self {
        let ranges = self.ranges.iter().map(|range| RowRange {
            min_time: range.min_time,
            max_time: range.max_time,
            ..RowRange::ALL
        });
        Self::from_ranges(ranges).widened_if(true)
    }

    /// The rows of another table, at any time, whose tags can equal those of a row of this set. Each pair has the
    /// column of a tag here, and that of the tag there.
    pub fn matching_tags(&self, pairs: &[(u32, u32)]) -> Self {
        let translate = |range: &RowRange| {
            pairs
                .iter()
                .try_fold(RowRange::ALL, |matching, &(own, other)| {
                    let values = range.tags.get(&own).map(|values| (other, values.clone()));
                    let tests = range
                        .tests
                        .iter()
                        .filter(|(column, _)| *column == own)
                        .map(|(_, test)| (other, test.clone()));
                    matching.intersection(&RowRange {
                        tags: values.into_iter().collect(),
                        tests: tests.collect(),
                        ..RowRange::ALL
                    })
                })
        };
        Self::from_ranges(self.ranges.iter().filter_map(translate)).widened_if(true)
    }

    pub fn into_ranges(mut self) -> Vec<ScanRange> {
        self.ranges.sort();
        let listed = |(column, values): (u32, BTreeSet<String>)| TagCondition {
            column,
            values: values.into_iter().collect(),
            ..TagCondition::default()
        };
        let tested = |(column, test): (u32, TagTest)| {
            let is_negated = !matches!(test, TagTest::Matches(_));
            let (values, pattern) = match test {
                TagTest::NotIn(values) => (values.into_iter().collect(), None),
                TagTest::Matches(pattern) | TagTest::DoesNotMatch(pattern) => {
                    (Vec::new(), Some(pattern))
                }
            };
            TagCondition {
                column,
                values,
                pattern,
                is_negated,
            }
        };
        let range = |range: RowRange| ScanRange {
            min_time: range.min_time,
            max_time: range.max_time,
            tags: (range.tags.into_iter().map(listed))
                .chain(range.tests.into_iter().map(tested))
                .collect(),
        };
        self.ranges.into_iter().map(range).collect()
    }

    fn from_ranges(ranges: impl IntoIterator<Item = RowRange>) -> Self {
        let mut set = Vec::<RowRange>::new();
        let mut is_widened = false;
        for mut range in ranges {
            while range.tests.len() > TESTS_MAX {
                range.tests.pop_last();
                is_widened = true;
            }
            while let Some(index) = set.iter().position(|other| other.joins_exactly(&range)) {
                range = range.hull(&set.swap_remove(index));
            }
            if set.len() == RANGES_MAX {
                range = set.drain(..).fold(range, |hull, other| hull.hull(&other));
                is_widened = true;
            }
            set.push(range);
        }
        Self {
            ranges: set,
            is_widened,
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn contains(set: &RowSet, time: i64, tags: [u8; 2]) -> bool {
        let tag = |column: u32| tags[column as usize].to_string();
        let passes = |(column, test): &(u32, TagTest)| match test {
            TagTest::NotIn(values) => !values.contains(&tag(*column)),
            TagTest::Matches(pattern) => tag(*column) == *pattern,
            TagTest::DoesNotMatch(pattern) => tag(*column) != *pattern,
        };
        set.ranges.iter().any(|range| {
            (range.min_time..=range.max_time).contains(&time)
                && (range.tags.iter()).all(|(&column, values)| values.contains(&tag(column)))
                && range.tests.iter().all(passes)
        })
    }

    fn sets() -> impl Strategy<Value = RowSet> {
        let values = || prop::collection::btree_set("[012]", 0..3);
        let test = prop_oneof![
            values().prop_map(TagTest::NotIn),
            "[012]".prop_map(TagTest::Matches),
            "[012]".prop_map(TagTest::DoesNotMatch),
        ];
        let leaf = prop_oneof![
            (0..20_i128, 0..20_i128).prop_map(|(min, max)| RowSet::between(min, max)),
            (0..2_u32, values()).prop_map(|(column, values)| RowSet::with_tag(column, values)),
            (0..2_u32, test).prop_map(|(column, test)| RowSet::with_test(column, test)),
        ];
        leaf.prop_recursive(3, 12, 2, |inner| {
            (inner.clone(), inner, any::<bool>()).prop_map(|(a, b, unite)| {
                if unite {
                    a.union(&b)
                } else {
                    a.intersection(&b)
                }
            })
        })
    }

    proptest! {
        #[test]
        fn operations_are_exact_unless_they_say_that_they_widen(a in sets(), b in sets(), time in 0..20_i64, tags in [0..3_u8, 0..3_u8]) {
            let (in_a, in_b) = (contains(&a, time, tags), contains(&b, time, tags));
            prop_assert_eq!(contains(&a.union(&b), time, tags), in_a || in_b);
            prop_assert_eq!(contains(&a.intersection(&b), time, tags), in_a && in_b);
            let negation = a.negation();
            let is_in_negation = contains(&negation, time, tags);
            prop_assert!(is_in_negation != in_a || (is_in_negation && negation.is_widened));
        }

        #[test]
        fn row_with_the_tag_of_a_row_in_the_set_matches_at_any_time(set in sets(), times in [0..20_i64, 0..20_i64], tags in [0..3_u8, 0..3_u8, 0..3_u8]) {
            let is_matched = contains(&set.matching_tags(&[(0, 1)]), times[1], [tags[2], tags[0]]);
            prop_assert!(is_matched || !contains(&set, times[0], [tags[0], tags[1]]));
        }
    }

    #[test]
    fn set_with_too_many_ranges_widens_and_is_not_negated() {
        let points = (0..200).map(|index| RowSet::between(index * 10, index * 10));
        let set = points.fold(RowSet::default(), |set, point| set.union(&point));
        assert!(set.ranges.len() <= RANGES_MAX && set.is_widened);
        assert!((0..200).all(|index| contains(&set, index * 10, [0, 0])));
        assert_eq!(set.negation(), RowSet::unknown());
    }
}
