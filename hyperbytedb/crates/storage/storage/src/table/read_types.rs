//! Chooses the one type in which a statement reads a field that has several.
//!
//! As in InfluxDB, the fields and their types come from the whole shard groups that the read touches, and the first type
//! in the order of [`FieldType`] wins. That hides values of other types, so two kinds of values have no say: those that
//! have expired, and, in a group that has several types, those outside the read's own partitions.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use points::{FieldType, TimeSpan};

use crate::catalog::database::shard_group;
use crate::table::TableInner;
use crate::table::columns::FieldSelection;

/// The time ranges whose values decide the fields and types of a read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TypeScope {
    /// All shard groups that the read touches.
    pub groups: TimeSpan,
    /// The unexpired part of the partitions that it touches.
    partitions: TimeSpan,
    /// The unexpired parts of its first and its last shard group. All other groups lie within its partitions.
    outer_groups: [TimeSpan; 2],
}

impl TypeScope {
    /// The read sees no point before `cutoff`.
    pub fn new(time: TimeSpan, shard_duration_ns: i64, partition_ns: i64, cutoff: i64) -> Self {
        let rounded_to = |length_ns| {
            TimeSpan::new(
                shard_group(time.first, length_ns).first,
                shard_group(time.last, length_ns).last,
            )
        };
        let groups = rounded_to(shard_duration_ns);
        let unexpired = groups.intersect(TimeSpan::new(cutoff, i64::MAX));

        Self {
            groups,
            partitions: rounded_to(partition_ns).intersect(unexpired),
            outer_groups: [time.first, time.last]
                .map(|end| shard_group(end, shard_duration_ns).intersect(unexpired)),
        }
    }

    /// The ranges for which it must be known exactly which columns have values.
    pub fn ranges(&self) -> [TimeSpan; 4] {
        [
            self.groups,
            self.partitions,
            self.outer_groups[0],
            self.outer_groups[1],
        ]
    }
}

impl TableInner {
    /// The fields that may have a value in a time range, each with all its types there.
    #[must_use]
    pub fn types_in(
        &self,
        time: TimeSpan,
        selection: FieldSelection<'_>,
    ) -> BTreeMap<&str, BTreeSet<FieldType>> {
        let mut fields: BTreeMap<&str, BTreeSet<FieldType>> = BTreeMap::new();
        for column in self.columns_within(time, selection) {
            fields
                .entry(&column.name)
                .or_default()
                .insert(self.read_type(column));
        }
        fields
    }

    /// Returns true if a field may have values of several types in a time range.
    #[must_use]
    pub fn has_several_types_in(&self, time: TimeSpan) -> bool {
        self.has_changing_types()
            && self
                .types_in(time, FieldSelection::All)
                .values()
                .any(|types| types.len() > 1)
    }

    /// The fields of a read, sorted, each with the type in which it is read.
    #[must_use]
    pub fn fields_for_read(
        &self,
        scope: &TypeScope,
        selection: FieldSelection<'_>,
    ) -> Vec<(String, FieldType)> {
        // Most reads find one type for each field, and need neither of these.
        let own = LazyCell::new(|| self.types_in(scope.partitions, selection));
        let outer = LazyCell::new(|| {
            scope
                .outer_groups
                .map(|group| self.types_in(group, selection))
        });

        let unexpired_type = |name: &str| {
            let in_outer_groups = outer.iter().filter_map(|group| group.get(name));
            in_outer_groups
                .clone()
                .filter(|types| types.len() == 1)
                .chain(own.get(name))
                .flatten()
                .min()
                .or_else(|| in_outer_groups.flatten().min())
                .copied()
        };

        self.types_in(scope.groups, selection)
            .into_iter()
            .filter_map(|(name, types)| {
                let first = *types.first()?;
                let field_type = if types.len() == 1 {
                    first
                } else {
                    unexpired_type(name).unwrap_or(first)
                };
                Some((name.to_string(), field_type))
            })
            .collect()
    }
}
