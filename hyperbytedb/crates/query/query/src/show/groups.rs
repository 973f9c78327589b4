//! The counts of `SHOW … CARDINALITY`, by measurement and group. There may be a group for each series, so they count
//! towards the memory limit, and become rows only as the client reads them.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::result_chunk;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::expression::column::Column;
use crate::expression::value::Value;
use crate::memory_budget::{MemoryBudget, Reservation};
use crate::output::{SeriesChunk, SeriesKey, StatementOutput};

/// A B-tree's nodes have room for this many entries. They are about half full if entries arrive in order.
const NODE_ENTRIES: usize = 11;
/// The allocator's unit for short texts.
const ALLOCATION_BYTES: usize = 16;

/// The values of the grouping keys, of which most may be empty. Each ends with a zero, and its bytes are raised by one,
/// which UTF-8 leaves room for. Groups thus sort like their lists of values.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Group(Box<[u8]>);

impl Group {
    pub fn new<'v>(values: impl Iterator<Item = &'v str>) -> Group {
        let bytes = values.flat_map(|value| value.bytes().map(|byte| byte + 1).chain([0]));
        Group(bytes.collect())
    }

    fn values(&self) -> impl Iterator<Item = String> {
        self.0.split_inclusive(|byte| *byte == 0).map(|raised| {
            let bytes = raised
                .iter()
                .filter_map(|byte| byte.checked_sub(1))
                .collect();
            String::from_utf8(bytes).expect("the bytes are those of a string")
        })
    }

    /// The memory of the group in a [`GroupCounts`].
    fn entry_bytes(&self) -> usize {
        2 * size_of::<(Group, GroupCount)>() + self.0.len().next_multiple_of(ALLOCATION_BYTES)
    }
}

#[derive(Default)]
struct GroupCount {
    count: usize,
    /// The texts that were counted, if each counts only once.
    items: BTreeSet<Box<str>>,
}

/// The counts of one measurement, or of all together.
pub(super) struct GroupCounts {
    groups: BTreeMap<Group, GroupCount>,
    memory: Reservation,
}

impl GroupCounts {
    pub fn new(context: &QueryContext) -> GroupCounts {
        GroupCounts {
            groups: BTreeMap::new(),
            memory: Reservation::for_result(context),
        }
    }

    pub fn add(&mut self, group: Group, count: usize) -> Result<(), QueryError> {
        find_or_insert(&mut self.groups, group, &mut self.memory)?.count += count;
        Ok(())
    }

    /// Counts those of `items` that the group does not have yet.
    pub fn add_distinct<'t>(
        &mut self,
        group: Group,
        items: impl Iterator<Item = &'t str>,
    ) -> Result<(), QueryError> {
        let counted = find_or_insert(&mut self.groups, group, &mut self.memory)?;
        for item in items {
            if counted.items.contains(item) {
                continue;
            }
            if counted.items.len().is_multiple_of(NODE_ENTRIES / 2 + 1) {
                self.memory.grow(NODE_ENTRIES * size_of::<Box<str>>())?;
            }
            self.memory
                .grow(item.len().next_multiple_of(ALLOCATION_BYTES))?;

            counted.items.insert(item.into());
            counted.count += 1;
        }
        Ok(())
    }

    /// Gives all groups the same count.
    pub fn set_all(&mut self, count: usize) {
        for counted in self.groups.values_mut() {
            counted.count = count;
        }
    }

    /// The groups in order, without those in which nothing was counted.
    pub fn into_counts(self) -> impl Iterator<Item = (Group, usize)> {
        let mut memory = self.memory;
        self.groups.into_iter().filter_map(move |(group, counted)| {
            memory.shrink(group.entry_bytes());
            (counted.count > 0).then_some((group, counted.count))
        })
    }
}

fn find_or_insert<'m>(
    groups: &'m mut BTreeMap<Group, GroupCount>,
    group: Group,
    memory: &mut Reservation,
) -> Result<&'m mut GroupCount, QueryError> {
    match groups.entry(group) {
        Entry::Occupied(entry) => Ok(entry.into_mut()),
        Entry::Vacant(entry) => {
            memory.grow(entry.key().entry_bytes())?;
            Ok(entry.insert(GroupCount::default()))
        }
    }
}

/// A result of one number.
pub(super) fn count_chunk(name: &str, column: &str, count: usize) -> SeriesChunk {
    let count = Value::Integer(i64::try_from(count).unwrap_or(i64::MAX));
    result_chunk(name, &[column], vec![Column::repeated(&count, 1)])
}

/// A series with one row for each group of each measurement. `keys` are the grouping keys.
pub(super) fn list_counts(
    measurements: Vec<(String, GroupCounts)>,
    keys: Vec<String>,
    column: &'static str,
    context: &QueryContext,
) -> StatementOutput<'static> {
    let budget = MemoryBudget::new(context);
    let groups = measurements.into_iter().flat_map(|(name, counts)| {
        counts
            .into_counts()
            .map(move |(group, count)| (name.clone(), group, count))
    });

    StatementOutput::Listing(Box::new(groups.map(move |(name, group, count)| {
        budget.check()?;
        let tags = keys.iter().cloned().zip(group.values()).collect();
        Ok(SeriesChunk {
            key: Arc::new(SeriesKey { name, tags }),
            ..count_chunk("", column, count)
        })
    })))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn groups_keep_their_values_and_sort_like_them(
            a in prop::collection::vec("[\\x00\\x01a\u{10ffff}]{0,3}", 3),
            b in prop::collection::vec("[\\x00\\x01a\u{10ffff}]{0,3}", 3),
        ) {
            let group = |values: &[String]| Group::new(values.iter().map(String::as_str));

            prop_assert_eq!(group(&a).cmp(&group(&b)), a.cmp(&b));
            prop_assert_eq!(group(&a).values().collect::<Vec<_>>(), a);
        }
    }
}
