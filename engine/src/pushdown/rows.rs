//! Sets of rows, as unions of time ranges with tag values. Every operation may widen its result.

use std::collections::{BTreeMap, BTreeSet};

use sql_protocol::{ScanRange, TagCondition};

/// A set with more ranges than this becomes one range that covers them all.
const RANGES_MAX: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct RowRange {
    /// The allowed values, by column.
    tags: BTreeMap<u32, BTreeSet<String>>,
    min_time: i64,
    max_time: i64,
}

impl RowRange {
    fn intersection(&self, other: &Self) -> Option<Self> {
        let mut both = self.clone();
        both.min_time = self.min_time.max(other.min_time);
        both.max_time = self.max_time.min(other.max_time);
        for (column, values) in &other.tags {
            let allowed = both.tags.entry(*column).or_insert_with(|| values.clone());
            allowed.retain(|value| values.contains(value));
        }
        let is_empty = both.min_time > both.max_time || both.tags.values().any(BTreeSet::is_empty);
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
        self
    }

    /// Returns true if the hull of the two holds no other rows.
    fn joins_exactly(&self, other: &Self) -> bool {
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
            && self.tags.iter().all(|(column, values)| {
                other
                    .tags
                    .get(column)
                    .is_some_and(|others| others.is_subset(values))
            })
    }
}

/// The default is the empty set.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct RowSet(Vec<RowRange>);

impl RowSet {
    pub fn all() -> Self {
        Self::between(i128::MIN, i128::MAX)
    }

    /// The rows from `min` to `max` nanoseconds, inclusive.
    pub fn between(min: i128, max: i128) -> Self {
        let clamp = |time: i128| time.clamp(i64::MIN.into(), i64::MAX.into()) as i64;
        Self::from_ranges((min <= max).then(|| RowRange {
            tags: BTreeMap::new(),
            min_time: clamp(min),
            max_time: clamp(max),
        }))
    }

    pub fn with_tag(column: u32, values: BTreeSet<String>) -> Self {
        Self::from_ranges((!values.is_empty()).then(|| RowRange {
            tags: BTreeMap::from([(column, values)]),
            min_time: i64::MIN,
            max_time: i64::MAX,
        }))
    }

    pub fn union(&self, other: &Self) -> Self {
        Self::from_ranges(self.0.iter().chain(&other.0).cloned())
    }

    pub fn intersection(&self, other: &Self) -> Self {
        let pairs = self
            .0
            .iter()
            .flat_map(|a| other.0.iter().filter_map(|b| a.intersection(b)));
        Self::from_ranges(pairs)
    }

    /// Extends each range to the end of time, except one that only holds the times around 1970 and before, which
    /// rounding functions add whatever they are compared with.
    pub fn without_upper_bounds(self) -> Self {
        Self::from_ranges(self.0.into_iter().map(|mut range| {
            if range.min_time > i64::MIN
                || i128::from(range.max_time) > super::time::EARLY_TIMES_END
            {
                range.max_time = i64::MAX;
            }
            range
        }))
    }

    pub fn into_ranges(mut self) -> Vec<ScanRange> {
        self.0.sort();
        let condition = |(column, values): (u32, BTreeSet<String>)| TagCondition {
            column,
            values: values.into_iter().collect(),
        };
        let range = |range: RowRange| ScanRange {
            min_time: range.min_time,
            max_time: range.max_time,
            tags: range.tags.into_iter().map(condition).collect(),
        };
        self.0.into_iter().map(range).collect()
    }

    fn from_ranges(ranges: impl IntoIterator<Item = RowRange>) -> Self {
        let mut set: Vec<RowRange> = Vec::new();
        for mut range in ranges {
            while let Some(index) = set.iter().position(|other| other.joins_exactly(&range)) {
                range = range.hull(&set.swap_remove(index));
            }
            if set.len() == RANGES_MAX {
                range = set.drain(..).fold(range, |hull, other| hull.hull(&other));
            }
            set.push(range);
        }
        Self(set)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn contains(set: &RowSet, time: i64, tags: [u8; 2]) -> bool {
        set.0.iter().any(|range| {
            (range.min_time..=range.max_time).contains(&time)
                && (range.tags.iter())
                    .all(|(&column, values)| values.contains(&tags[column as usize].to_string()))
        })
    }

    fn sets() -> impl Strategy<Value = RowSet> {
        let leaf = prop_oneof![
            (0..20_i128, 0..20_i128).prop_map(|(min, max)| RowSet::between(min, max)),
            (0..2_u32, prop::collection::btree_set("[012]", 0..3))
                .prop_map(|(column, values)| RowSet::with_tag(column, values)),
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
        fn union_and_intersection_of_small_sets_are_exact(a in sets(), b in sets(), time in 0..20_i64, tags in [0..3_u8, 0..3_u8]) {
            let (in_a, in_b) = (contains(&a, time, tags), contains(&b, time, tags));
            prop_assert_eq!(contains(&a.union(&b), time, tags), in_a || in_b);
            prop_assert_eq!(contains(&a.intersection(&b), time, tags), in_a && in_b);
        }
    }

    #[test]
    fn set_with_too_many_ranges_widens() {
        let points = (0..200).map(|index| RowSet::between(index * 10, index * 10));
        let set = points.fold(RowSet::default(), |set, point| set.union(&point));
        assert!(set.0.len() <= RANGES_MAX);
        assert!((0..200).all(|index| contains(&set, index * 10, [0, 0])));
    }
}
