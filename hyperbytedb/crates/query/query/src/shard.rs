//! Shard groups: the time ranges into which InfluxDB divides a retention policy. A statement sees the schema of the
//! shard groups that its time range overlaps.

use std::collections::HashMap;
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

#[cfg(test)]
mod tests {
    use super::*;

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
        const DAY: i64 = 86_400_000_000_000;
        let range = |min, max, duration| {
            let time = shard_range(TimeSpan::new(min, max), duration);
            (time.first, time.last)
        };
        // 2024-01-03, a Wednesday.
        let wednesday = 19_725 * DAY;
        assert_eq!(
            range(wednesday, wednesday, WEEK_NS),
            (19_723 * DAY, 19_730 * DAY - 1)
        );
        assert_eq!(range(-1, 0, DAY), (-DAY, DAY - 1));
    }
}
