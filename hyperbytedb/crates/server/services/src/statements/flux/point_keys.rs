//! Recognizes the values that two runs of a task both write, by their series, field and time.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use arrow_array::Array;
use flux::Points;
use storage::PolicyName;

/// Beyond this, a repeat may briefly replace a later run's values, until that run is repeated too.
const MAX_KEYS: usize = 400_000;

/// Only hashes are kept, so that the set takes less memory than the values.
#[derive(Debug, Default)]
pub struct PointKeys(HashSet<u64>);

/// The key of each row of a field; `None` where it has no value.
fn keys<'a>(
    policy: PolicyName<'_>,
    points: &'a Points,
    field: &str,
    values: &'a dyn Array,
) -> impl Iterator<Item = Option<u64>> + use<'a> {
    let mut series = DefaultHasher::new();
    (
        policy.database,
        policy.policy,
        &points.measurement,
        &points.tags,
        field,
    )
        .hash(&mut series);

    points
        .times
        .values()
        .iter()
        .enumerate()
        .map(move |(row, time)| {
            let mut hasher = series.clone();
            time.hash(&mut hasher);
            values.is_valid(row).then(|| hasher.finish())
        })
}

impl PointKeys {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns false if this set is full, and so may lack values.
    #[must_use]
    pub fn is_subset(&self, other: &Self) -> bool {
        self.0.len() < MAX_KEYS && self.0.is_subset(&other.0)
    }

    pub(super) fn add(&mut self, policy: PolicyName<'_>, written: &[Points]) {
        for points in written {
            for (field, values) in &points.fields {
                let room = MAX_KEYS - self.0.len();
                self.0
                    .extend(keys(policy, points, field, values).flatten().take(room));
            }
        }
    }

    /// The values from `from_ns` on that are not in this set; `None` if that is all of them.
    pub(super) fn others(
        &self,
        policy: PolicyName<'_>,
        written: &[Points],
        from_ns: i64,
    ) -> Option<Vec<Points>> {
        let has_earlier =
            |points: &Points| points.times.values().iter().any(|time| *time < from_ns);
        if self.is_empty() && (from_ns == i64::MIN || !written.iter().any(has_earlier)) {
            return None;
        }

        let mut others = Vec::new();
        let mut has_left_out = false;
        for points in written {
            for (field, values) in &points.fields {
                let mut are_kept = Vec::with_capacity(values.len());
                for (key, time) in keys(policy, points, field, values).zip(points.times.values()) {
                    let is_left_out =
                        key.is_some_and(|key| *time < from_ns || self.0.contains(&key));
                    has_left_out |= is_left_out;
                    are_kept.push(key.is_some() && !is_left_out);
                }

                let mut start = 0;
                for rows in are_kept.chunk_by(bool::eq) {
                    others.extend(rows[0].then(|| Points {
                        measurement: points.measurement.clone(),
                        tags: points.tags.clone(),
                        times: points.times.slice(start, rows.len()),
                        fields: vec![(field.clone(), values.slice(start, rows.len()))],
                    }));
                    start += rows.len();
                }
            }
        }
        has_left_out.then_some(others)
    }
}
