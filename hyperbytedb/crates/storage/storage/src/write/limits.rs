//! Limits for the number of series and tag values, and for the length of strings. Points of existing series are always
//! accepted.
//!
//! Prometheus' series get new tag values with every pod, and would reach the limit of tag values within weeks. They may
//! therefore exceed it, but only while the node has the memory for more series.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use points::special::NAME_TAG;
use points::{Batch, Table as PointTable, TagSet, Values};

use crate::series::encode_key;
use crate::state::EngineState;
use crate::table::schema::Schema;
use crate::table::series_bounds::SeriesBounds;
use crate::table::{Table, TableInner};
use crate::write::target::WriteTarget;
use crate::write::validate::{RejectedPoints, RejectionKind, remove_unused_series};

/// The limits; 0 = no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CardinalityLimits {
    /// The limit for one database, over all its policies.
    pub max_series: usize,
    /// The limit for one tag key of a measurement.
    pub max_tag_values: usize,
    /// See [`EngineConfig::exempt_series_max`](crate::EngineConfig::exempt_series_max).
    pub max_exempt_series: usize,
}

impl CardinalityLimits {
    /// Returns true if a series may exceed the limit of tag values, unless the node has too many series.
    fn may_exempt(self, tags: &TagSet) -> bool {
        self.max_exempt_series > 0 && tags.get(NAME_TAG).is_some()
    }
}

/// Rejects points of new measurements beyond the limit of a database.
pub(crate) fn reject_excess_tables(
    state: &EngineState,
    target: &WriteTarget,
    batch: &mut Batch,
    rejected: &mut RejectedPoints,
) {
    let database = &target.database;
    let limit = state.config.measurements_max;
    if limit == 0 {
        return;
    }
    let schema = state.schema.read();
    // Counting visits every table of the database, so it waits for the first new measurement.
    let mut table_count = None;
    rejected.retain_tables(batch, |rejected, position, part| {
        if target.table(&schema, &part.measurement).is_some() {
            return true;
        }
        let count = table_count.get_or_insert_with(|| schema.table_count(database));
        let fits = *count < limit;
        if fits {
            *count += 1;
        } else {
            rejected.add(
                RejectionKind::MeasurementLimit,
                || {
                    format!(
                        "max-measurements-per-database limit exceeded: database \"{database}\" has {count} measurements, measurement \"{}\" was not created",
                        part.measurement
                    )
                },
                part.times.len(),
            );
            rejected
                .numbers
                .reject_rows(position, 0..part.rows(), RejectionKind::MeasurementLimit);
        }
        fits
    });
}

/// Rejects points with a string field of more than `limit` bytes, with InfluxDB's message; 0 = no limit.
pub(crate) fn reject_long_strings(limit: usize, batch: &mut Batch, rejected: &mut RejectedPoints) {
    if limit == 0 {
        return;
    }
    for (position, part) in batch.tables.iter_mut().enumerate() {
        // Empty unless the strings of a field are long enough in total.
        let mut keep = Vec::new();
        for field in &part.fields {
            let Values::String(strings) = &field.values else {
                continue;
            };
            if strings.data.len() <= limit {
                continue;
            }
            keep.resize(part.times.len(), true);
            for (row, ends) in strings.offsets.windows(2).enumerate() {
                let length = (ends[1] - ends[0]) as usize;
                if length > limit && keep[row] {
                    keep[row] = false;
                    rejected
                        .numbers
                        .reject_row(position, row, RejectionKind::StringTooLong, None);
                    rejected.add(
                        RejectionKind::StringTooLong,
                        || {
                            format!(
                                "input field \"{}\" on measurement \"{}\" is too long, {length} > {limit}",
                                field.name, part.measurement
                            )
                        },
                        1,
                    );
                }
            }
        }
        if keep.contains(&false) {
            rejected.numbers.retain_rows(position, part, &keep);
            remove_unused_series(part);
        }
    }
}

/// Rejects points of new series beyond the limit of a database.
pub(crate) fn reject_excess_series(
    state: &EngineState,
    target: &WriteTarget,
    batch: &mut Batch,
    rejected: &mut RejectedPoints,
) {
    let limits = CardinalityLimits {
        max_series: state.config.series_max,
        max_tag_values: state.config.tag_values_max,
        max_exempt_series: state.config.exempt_series_max,
    };
    if limits.max_series == 0 && limits.max_tag_values == 0 {
        return;
    }

    let schema = state.schema.read();
    let find_table = |measurement: &str| target.table(&schema, measurement);
    enforce_cardinality_limits(
        &schema,
        limits,
        &state.series_bounds,
        &target.database,
        find_table,
        batch,
        rejected,
    );
}

/// Rejects points of a batch that would exceed the limit of series or tag values, with InfluxDB's messages. Concurrent
/// writes do not see each other's new series, so together they may exceed the limits.
fn enforce_cardinality_limits<'a>(
    schema: &Schema,
    limits: CardinalityLimits,
    bounds: &SeriesBounds,
    database: &str,
    find_table: impl Fn(&str) -> Option<&'a Arc<Table>>,
    batch: &mut Batch,
    rejected: &mut RejectedPoints,
) {
    let batch_series = batch.tables.iter().map(|part| part.series.len()).sum();
    let needs_series_check = limits.max_series > 0
        && !bounds.has_capacity(schema, database, batch_series, limits.max_series);

    let mut additions = BatchAdditions {
        limits,
        series_count: if needs_series_check {
            Some(schema.series_count(database))
        } else {
            None
        },
        node_series_count: None,
        keys: HashSet::new(),
        values: BTreeMap::new(),
    };

    for (position, part) in batch.tables.iter_mut().enumerate() {
        let table = find_table(&part.measurement);
        let existing_count = table.map_or(0, |table| table.read().series.len());
        let within_tag_limit =
            limits.max_tag_values == 0 || existing_count + batch_series <= limits.max_tag_values;
        if within_tag_limit && !needs_series_check {
            continue;
        }

        let mut rejections = additions.check_table(table, part);
        let may_be_exempt = |(rejection, tags): (&Option<ExceededLimit>, &TagSet)| {
            rejection
                .as_ref()
                .is_some_and(|limit| limit.kind == RejectionKind::TagValueLimit)
                && limits.may_exempt(tags)
        };
        if additions.node_series_count.is_none()
            && rejections.iter().zip(&part.series).any(may_be_exempt)
        {
            // Counting locks every table in turn, so it waits until it matters, and until this table is unlocked.
            let databases = schema.databases.keys();
            additions.node_series_count =
                Some(databases.map(|name| schema.series_count(name)).sum());
            rejections = additions.check_table(table, part);
        }

        if rejections.iter().any(Option::is_some) {
            remove_rejected_series(position, part, &rejections, rejected);
        }
    }

    rejected.retain_tables(batch, |_, _, part| !part.series.is_empty());
}

/// The reason why a new series is rejected.
struct ExceededLimit {
    kind: RejectionKind,
    reason: String,
}

/// The series and tag values that a batch adds.
struct BatchAdditions {
    limits: CardinalityLimits,
    /// The number of series in the database, including those that the batch adds; `None` if all are known to fit.
    series_count: Option<usize>,
    /// The number of series in all databases, without those in `keys`; `None` until an exemption depends on it.
    node_series_count: Option<usize>,
    keys: HashSet<(String, Vec<u8>)>,
    /// The values that are not stored yet, by measurement and tag key.
    values: BTreeMap<(String, String), HashSet<String>>,
}

impl BatchAdditions {
    /// The result of [`Self::check_series`] for each series of `part`. A second call counts no series again.
    fn check_table(
        &mut self,
        table: Option<&Arc<Table>>,
        part: &PointTable,
    ) -> Vec<Option<ExceededLimit>> {
        let mut check = |inner: &TableInner| {
            part.series
                .iter()
                .map(|tags| self.check_series(inner, &part.measurement, tags))
                .collect()
        };
        match table {
            Some(table) => check(&table.read()),
            None => check(&TableInner::default()),
        }
    }

    /// Returns the reason for rejecting a series, or `None` if it is accepted. An accepted new series is counted.
    fn check_series(
        &mut self,
        inner: &TableInner,
        measurement: &str,
        tags: &TagSet,
    ) -> Option<ExceededLimit> {
        let key = encode_key(tags);
        if inner.series.find(&key).is_some() {
            return None;
        }
        let key = (measurement.to_string(), key);
        if self.keys.contains(&key) {
            return None;
        }
        if let Some(reason) = self.check_tag_values(inner, measurement, tags) {
            return Some(ExceededLimit {
                kind: RejectionKind::TagValueLimit,
                reason,
            });
        }
        if let Some(series_count) = &mut self.series_count {
            if *series_count >= self.limits.max_series {
                return Some(ExceededLimit {
                    kind: RejectionKind::SeriesLimit,
                    reason: format!(
                        "max-series-per-database limit exceeded: ({})",
                        self.limits.max_series
                    ),
                });
            }
            *series_count += 1;
        }
        let is_new = |(tag, value): &&(String, String)| {
            let stored = inner.series.tag_index().values(tag);
            stored.is_none_or(|values| values.get(value).is_none())
        };
        for (tag, value) in tags.0.iter().filter(is_new) {
            let values = self.values.entry((measurement.to_string(), tag.clone()));
            values.or_default().insert(value.clone());
        }
        self.keys.insert(key);
        None
    }

    fn check_tag_values(
        &self,
        inner: &TableInner,
        measurement: &str,
        tags: &TagSet,
    ) -> Option<String> {
        let limit = self.limits.max_tag_values;
        let max_series = self.limits.max_exempt_series;
        let may_exempt = self.limits.may_exempt(tags);
        let has_room = self
            .node_series_count
            .is_some_and(|count| count + self.keys.len() < max_series);
        if limit == 0 || may_exempt && has_room {
            return None;
        }

        let reason = tags.0.iter().find_map(|(tag, value)| {
            let stored = inner.series.tag_index().values(tag);
            let added = self.values.get(&(measurement.to_string(), tag.clone()));
            let exists = stored.is_some_and(|values| values.get(value).is_some())
                || added.is_some_and(|values| values.contains(value));
            if exists {
                return None;
            }
            let count = stored.map_or(0, |values| values.len()) + added.map_or(0, HashSet::len);
            (count >= limit).then(|| {
                format!(
                    "max-values-per-tag limit exceeded ({count}/{limit}): measurement={measurement:?} tag={tag:?} value={value:?}"
                )
            })
        })?;
        if !may_exempt {
            return Some(reason);
        }
        Some(format!(
            "{reason}; Prometheus's series may exceed this limit only until the node has {max_series} series, which fill its \
             memory: shorten the retention, or give the node more memory"
        ))
    }
}

/// Removes rejected series and their points.
fn remove_rejected_series(
    position: usize,
    part: &mut PointTable,
    rejections: &[Option<ExceededLimit>],
    rejected: &mut RejectedPoints,
) {
    let mut keep = Vec::with_capacity(part.series_indexes.len());
    for (row, series) in part.series_indexes.iter().enumerate() {
        let rejection = &rejections[*series as usize];
        if let Some(limit) = rejection {
            rejected.add(limit.kind, || limit.reason.clone(), 1);
            rejected.numbers.reject_row(position, row, limit.kind, None);
        }
        keep.push(rejection.is_none());
    }

    rejected.numbers.retain_rows(position, part, &keep);
    remove_unused_series(part);
}

#[cfg(test)]
mod tests {
    use super::*;
    use points::line_protocol::{DecodeOptions, decode};

    fn batch(lines: &str) -> Batch {
        decode(lines.as_bytes(), &DecodeOptions::default()).batch
    }

    /// The times that are accepted from a batch written to an empty database, and the rejected points.
    fn apply_limits(
        lines: &str,
        max_series: usize,
        max_tag_values: usize,
    ) -> (Vec<i64>, RejectedPoints) {
        let mut batch = batch(lines);
        let mut rejected = RejectedPoints::default();
        let limits = CardinalityLimits {
            max_series,
            max_tag_values,
            max_exempt_series: 0,
        };
        enforce_cardinality_limits(
            &Schema::default(),
            limits,
            &SeriesBounds::default(),
            "db",
            |_| None,
            &mut batch,
            &mut rejected,
        );
        for part in &batch.tables {
            assert!(
                part.series_indexes
                    .iter()
                    .all(|index| (*index as usize) < part.series.len())
            );
        }
        let mut times: Vec<i64> = batch
            .tables
            .iter()
            .flat_map(|part| part.times.clone())
            .collect();
        times.sort_unstable();
        (times, rejected)
    }

    const LINES: &str = "cpu,host=a v=1 1\ncpu,host=b v=1 2\ncpu,host=a v=1 3\nmem,host=c v=1 4\ncpu,host=c v=1 5\ncpu,host=b v=1 6";

    #[test]
    fn all_points_are_accepted_when_no_limit_is_set() {
        let (times, rejected) = apply_limits(LINES, 0, 0);
        assert_eq!(times, [1, 2, 3, 4, 5, 6]);
        assert_eq!(rejected, RejectedPoints::default());
    }

    #[test]
    fn only_the_point_that_exceeds_the_tag_value_limit_is_rejected() {
        let (times, rejected) = apply_limits(LINES, 0, 2);
        assert_eq!(times, [1, 2, 3, 4, 6]);
        assert_eq!(
            rejected.reason,
            "max-values-per-tag limit exceeded (2/2): measurement=\"cpu\" tag=\"host\" value=\"c\""
        );
        assert_eq!(rejected.points, 1);
    }

    #[test]
    fn series_limit_counts_all_measurements() {
        let (times, rejected) = apply_limits(LINES, 3, 0);
        assert_eq!(times.len(), 5);
        assert_eq!(
            rejected.reason,
            "max-series-per-database limit exceeded: (3)"
        );
        assert_eq!(rejected.points, 1);
    }
}
