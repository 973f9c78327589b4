//! Shard groups: the time ranges into which InfluxDB divides a retention policy. A statement sees the schema of the
//! shard groups that its time range overlaps.

use std::collections::{HashMap, HashSet};
use std::hash::Hash;

use storage::shard_group;

use crate::scan::{FieldType, TimeSpan};

/// The shard group duration if the policy's is unknown.
pub use points::calendar::WEEK_NS;

/// The smallest range that covers every shard group of `duration` nanoseconds that `time` overlaps.
#[must_use]
pub fn shard_range(time: TimeSpan, duration: i64) -> TimeSpan {
    TimeSpan::new(
        shard_group(time.first, duration).first,
        shard_group(time.last, duration).last,
    )
}

/// Finds where to cut time so that each field has one type in each part. `periods` are the start and the fields of
/// consecutive periods. Returns the start of each one in which a field's type differs from its type since the last cut.
pub fn type_changes<Field: Eq + Hash>(
    periods: impl IntoIterator<Item = (i64, Vec<(Field, FieldType)>)>,
) -> Vec<i64> {
    let mut changes = Vec::new();
    let mut types: HashMap<Field, FieldType> = HashMap::new();
    for (start, fields) in periods {
        let differs =
            |(field, new): &(Field, FieldType)| types.get(field).is_some_and(|old| old != new);
        if fields.iter().any(differs) {
            changes.push(start);
            types.clear();
        }
        types.extend(fields);
    }
    changes
}

/// The start of a period, and its fields.
type TypedPeriod<Field> = (i64, Vec<(Field, FieldType)>);

/// Like [`type_changes`], for a copy into shard groups of `group_ns` nanoseconds.
///
/// A shard group takes one type of each field. If one would get integers and floats, time is not cut between them, so
/// that all are read as floats. The integers of other groups stay integers.
pub fn type_changes_for_copy<Field: Eq + Hash + Clone>(
    periods: Vec<(TimeSpan, Vec<(Field, FieldType)>)>,
    group_ns: i64,
) -> Vec<i64> {
    let mut parts = Vec::new();
    for (time, fields) in periods {
        // Only the first and the last group of a period can be shared with other periods.
        let mut starts = vec![
            time.first,
            shard_group(time.first, group_ns).last.saturating_add(1),
            shard_group(time.last, group_ns).first,
        ];
        starts.retain(|start| time.contains(*start));
        starts.dedup();
        parts.extend(starts.into_iter().map(|start| (start, fields.clone())));
    }

    let groups = parts.chunk_by(|a, b| shard_group(a.0, group_ns) == shard_group(b.0, group_ns));
    type_changes(groups.flat_map(types_in_target_group))
}

/// Gives the periods of one shard group the types in which it stores them. A further period at its start has all its
/// fields, so that a cut which any of them needs falls there, and not between the integers and floats of another.
fn types_in_target_group<Field: Eq + Hash + Clone>(
    periods: &[TypedPeriod<Field>],
) -> Vec<TypedPeriod<Field>> {
    let all_fields = || periods.iter().flat_map(|(_, fields)| fields);
    let floats: HashSet<&Field> = all_fields()
        .filter(|(_, field_type)| *field_type == FieldType::Float)
        .map(|(field, _)| field)
        .collect();
    let widen = |(field, field_type): &(Field, FieldType)| match field_type {
        FieldType::Integer | FieldType::Unsigned if floats.contains(field) => {
            (field.clone(), FieldType::Float)
        }
        _ => (field.clone(), *field_type),
    };

    let first_types: HashMap<Field, FieldType> = all_fields().rev().map(widen).collect();
    let group_start = periods
        .first()
        .map(|(start, _)| (*start, first_types.into_iter().collect()));
    let widened = periods
        .iter()
        .map(|(start, fields)| (*start, fields.iter().map(widen).collect()));
    group_start.into_iter().chain(widened).collect()
}

#[cfg(test)]
mod tests {
    use points::calendar::DAY_NS;

    use super::*;

    /// Its first day, its length in days and its fields.
    type Period<'a> = (i64, i64, &'a [(&'a str, FieldType)]);

    /// The days after a Monday at which a copy is cut.
    fn copy_cuts(periods: &[Period<'_>], group_days: i64) -> Vec<i64> {
        const MONDAY: i64 = 4;
        let periods = periods.iter().map(|(day, days, fields)| {
            let first = (MONDAY + day) * DAY_NS;
            (
                TimeSpan::new(first, first + days * DAY_NS - 1),
                fields.to_vec(),
            )
        });

        type_changes_for_copy(periods.collect(), group_days * DAY_NS)
            .into_iter()
            .map(|cut| cut / DAY_NS - MONDAY)
            .collect()
    }

    #[test]
    fn copy_is_not_cut_between_integers_and_floats_of_one_target_group() {
        use FieldType::{Float, Integer};
        let periods: [Period<'_>; 4] = [
            (0, 7, &[("a", Integer)]),
            (7, 1, &[("a", Integer)]),
            (8, 1, &[("a", Float)]),
            (16, 1, &[("a", Integer)]),
        ];

        assert_eq!(copy_cuts(&periods, 7), [7, 16]);
        assert_eq!(copy_cuts(&periods, 1), [8, 16]);
    }

    #[test]
    fn copy_is_cut_for_a_late_field_at_the_start_of_the_target_group() {
        use FieldType::{Boolean, Float, Integer, String};
        let periods: [Period<'_>; 4] = [
            (0, 1, &[("b", String)]),
            (7, 1, &[("a", Integer)]),
            (8, 1, &[("b", Boolean)]),
            (9, 1, &[("a", Float)]),
        ];

        assert_eq!(copy_cuts(&periods, 7), [7]);
    }

    #[test]
    fn time_is_cut_where_a_type_differs_since_the_last_cut() {
        use FieldType::{Float, Integer};
        let periods = [
            (0, vec![("a", Float), ("b", Float)]),
            (1, vec![]),
            (2, vec![("a", Integer)]),
            // The part that began at 2 has not seen this field yet.
            (3, vec![("b", Integer)]),
            (4, vec![("a", Integer), ("b", Float)]),
        ];
        assert_eq!(type_changes(periods), [2, 4]);
    }

    #[test]
    fn shard_groups_begin_on_mondays() {
        let range = |min, max, duration| {
            let time = shard_range(TimeSpan::new(min, max), duration);
            (time.first, time.last)
        };
        // 2024-01-03, a Wednesday.
        let wednesday = 19_725 * DAY_NS;
        assert_eq!(
            range(wednesday, wednesday, WEEK_NS),
            (19_723 * DAY_NS, 19_730 * DAY_NS - 1)
        );
        assert_eq!(range(-1, 0, DAY_NS), (-DAY_NS, DAY_NS - 1));
    }
}
