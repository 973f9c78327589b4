//! Limits for the number and the memory of series, for the number of tag values, and for the length of strings. Points
//! of existing series are always accepted.
//!
//! Prometheus' series get new tag values with every pod, and would reach the limit of tag values within weeks. They may
//! therefore exceed it, so that the memory is their limit.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use points::special::NAME_TAG;
use points::{Batch, Table as PointTable, TagSet, Values};

use crate::series::memory::{
    POSTING_BYTES, POSTING_LIST_BYTES, TABLE_BYTES, series_bytes, tag_key_bytes, tag_value_bytes,
};
use crate::series::{SeriesIndex, push_key};
use crate::state::EngineState;
use crate::table::Table;
use crate::table::schema::Schema;
use crate::table::series_bounds::SeriesBounds;
use crate::write::target::WriteTarget;
use crate::write::validate::{RejectedPoints, RejectionKind, remove_unused_series};

/// A batch is not searched for new series if each of its series could take this many bytes. Larger series may exceed
/// the limit of memory by one batch.
const LARGE_SERIES_BYTES: usize = 4096;

/// The limits; 0 = no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct CardinalityLimits {
    /// The limit for one database, over all its policies.
    pub max_series: usize,
    /// The limit for one tag key of a measurement.
    pub max_tag_values: usize,
    /// See [`EngineConfig::exempts_metrics`](crate::EngineConfig::exempts_metrics).
    pub exempts_metrics: bool,
    /// The limit for the memory of the series of all databases.
    pub max_series_bytes: usize,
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

/// Rejects points of new series beyond the limits.
pub(crate) fn reject_excess_series(
    state: &EngineState,
    target: &WriteTarget,
    batch: &mut Batch,
    rejected: &mut RejectedPoints,
) {
    let limits = CardinalityLimits {
        max_series: state.config.series_max,
        max_tag_values: state.config.tag_values_max,
        exempts_metrics: state.config.exempts_metrics,
        max_series_bytes: if target.limits_series_memory {
            state.config.series_bytes_max
        } else {
            0
        },
    };
    if limits.max_series == 0 && limits.max_tag_values == 0 && limits.max_series_bytes == 0 {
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

/// Rejects points of a batch that would exceed a limit. Concurrent writes do not see each other's new series, so together
/// they may exceed the limits.
fn enforce_cardinality_limits<'a>(
    schema: &Schema,
    limits: CardinalityLimits,
    bounds: &SeriesBounds,
    database: &str,
    find_table: impl Fn(&str) -> Option<&'a Arc<Table>>,
    batch: &mut Batch,
    rejected: &mut RejectedPoints,
) {
    let batch_series: usize = batch.tables.iter().map(|part| part.series.len()).sum();
    let needs_series_check = limits.max_series > 0
        && !bounds.has_capacity(schema, database, batch_series, limits.max_series);

    let used_bytes = schema.series_bytes.get();
    let needs_memory_check = limits.max_series_bytes > 0
        && used_bytes + batch_series * LARGE_SERIES_BYTES > limits.max_series_bytes;

    let mut totals = Totals {
        series_count: needs_series_check.then(|| schema.series_count(database)),
        series_bytes: used_bytes,
    };
    let mut additions: HashMap<String, TableAdditions> = HashMap::new();

    for (position, part) in batch.tables.iter_mut().enumerate() {
        let table = find_table(&part.measurement);
        let existing_count = table.map_or(0, |table| table.read().series.len());
        let within_tag_limit =
            limits.max_tag_values == 0 || existing_count + batch_series <= limits.max_tag_values;
        if within_tag_limit && !needs_series_check && !needs_memory_check {
            continue;
        }

        let added = additions.entry(part.measurement.clone()).or_default();
        let mut check = |index: &SeriesIndex| added.check_all(limits, &mut totals, index, part);
        let rejections = match table {
            Some(table) => table.with_series(check),
            None => check(&SeriesIndex::default()),
        };

        if rejections.iter().any(Option::is_some) {
            remove_rejected_series(limits, position, part, &rejections, rejected);
        }
    }

    rejected.retain_tables(batch, |_, _, part| !part.series.is_empty());
}

/// The reason why a new series is rejected.
#[derive(Clone, Copy)]
enum ExceededLimit {
    /// The tag at `position` in the series already has `count` values.
    TagValues {
        position: usize,
        count: usize,
    },
    Series,
    SeriesMemory,
}

impl ExceededLimit {
    fn kind(self) -> RejectionKind {
        match self {
            Self::TagValues { .. } => RejectionKind::TagValueLimit,
            Self::Series => RejectionKind::SeriesLimit,
            Self::SeriesMemory => RejectionKind::SeriesMemoryLimit,
        }
    }

    /// InfluxDB's message, if it has this limit.
    fn reason(self, limits: CardinalityLimits, measurement: &str, tags: &TagSet) -> String {
        match self {
            Self::TagValues { position, count } => {
                let (tag, value) = &tags.0[position];
                format!(
                    "max-values-per-tag limit exceeded ({count}/{}): measurement={measurement:?} tag={tag:?} value={value:?}",
                    limits.max_tag_values
                )
            }
            Self::Series => format!(
                "max-series-per-database limit exceeded: ({})",
                limits.max_series
            ),
            Self::SeriesMemory => format!(
                "series memory limit exceeded ({} MiB): measurement={measurement:?}: the node takes no new series. Drop series \
                 or shorten their retention (/health names the largest measurements), or raise \
                 cardinality.series_memory_max_mb if the machine has memory to spare",
                limits.max_series_bytes >> 20
            ),
        }
    }
}

/// What the limits are compared with, including the series that the batch has added so far.
struct Totals {
    /// The number of series in the database; `None` if all series of the batch are known to fit.
    series_count: Option<usize>,
    series_bytes: usize,
}

/// The series and tag values that a batch adds to one table.
#[derive(Default)]
struct TableAdditions {
    keys: HashSet<Vec<u8>>,
    /// The values that are not stored yet, by tag key.
    values: BTreeMap<String, HashSet<String>>,
    /// The values that get their second series, by tag key.
    shared_values: BTreeMap<String, HashSet<String>>,
}

impl TableAdditions {
    /// Returns the reason for rejecting each series of `part`, or `None` if it is accepted. Counts the new ones that are.
    fn check_all(
        &mut self,
        limits: CardinalityLimits,
        totals: &mut Totals,
        index: &SeriesIndex,
        part: &PointTable,
    ) -> Vec<Option<ExceededLimit>> {
        let mut key = Vec::new();
        let check = |tags: &TagSet| {
            key.clear();
            push_key(&mut key, tags);
            if index.find(&key).is_some() || self.keys.contains(&key) {
                return None;
            }

            let exceeded = self.exceeded_limit(limits, totals, index, tags);
            if exceeded.is_none() {
                totals.series_count = totals.series_count.map(|count| count + 1);
                totals.series_bytes += self.add(index, &key, tags);
            }
            exceeded
        };
        part.series.iter().map(check).collect()
    }

    fn exceeded_limit(
        &self,
        limits: CardinalityLimits,
        totals: &Totals,
        index: &SeriesIndex,
        tags: &TagSet,
    ) -> Option<ExceededLimit> {
        if let Some(exceeded) = self.check_tag_values(limits, index, tags) {
            return Some(exceeded);
        }
        if totals
            .series_count
            .is_some_and(|count| count >= limits.max_series)
        {
            return Some(ExceededLimit::Series);
        }

        let is_full = limits.max_series_bytes > 0 && totals.series_bytes >= limits.max_series_bytes;
        is_full.then_some(ExceededLimit::SeriesMemory)
    }

    fn check_tag_values(
        &self,
        limits: CardinalityLimits,
        index: &SeriesIndex,
        tags: &TagSet,
    ) -> Option<ExceededLimit> {
        if limits.max_tag_values == 0 || limits.exempts_metrics && tags.get(NAME_TAG).is_some() {
            return None;
        }

        tags.0
            .iter()
            .enumerate()
            .find_map(|(position, (tag, value))| {
                let count = self.value_count(index, tag);
                (count >= limits.max_tag_values && !self.has_value(index, tag, value))
                    .then_some(ExceededLimit::TagValues { position, count })
            })
    }

    /// Notes a new series, and returns about the bytes that the index will count for it.
    fn add(&mut self, index: &SeriesIndex, key: &[u8], tags: &TagSet) -> usize {
        let mut bytes = series_bytes(key) + tags.0.len() * POSTING_BYTES;
        if index.is_empty() && self.keys.is_empty() {
            bytes += TABLE_BYTES;
        }
        self.keys.insert(key.to_vec());

        for (tag, value) in &tags.0 {
            if self.has_value(index, tag, value) {
                bytes += self.share_value(index, tag, value);
                continue;
            }
            if self.value_count(index, tag) == 0 {
                bytes += tag_key_bytes(tag);
            }
            bytes += tag_value_bytes(value);
            self.values
                .entry(tag.clone())
                .or_default()
                .insert(value.clone());
        }
        bytes
    }

    /// Notes a further series of a known value, and returns the bytes of the list that its second series needs.
    fn share_value(&mut self, index: &SeriesIndex, tag: &str, value: &str) -> usize {
        let has_list = index
            .tag_index()
            .values(tag)
            .and_then(|values| values.get(value))
            .is_some_and(|postings| postings.list_bytes() > 0);
        let shared = self.shared_values.get(tag);
        if has_list || shared.is_some_and(|values| values.contains(value)) {
            return 0;
        }

        self.shared_values
            .entry(tag.to_string())
            .or_default()
            .insert(value.to_string());
        POSTING_LIST_BYTES
    }

    fn has_value(&self, index: &SeriesIndex, tag: &str, value: &str) -> bool {
        let stored = index.tag_index().values(tag);
        stored.is_some_and(|values| values.get(value).is_some())
            || self
                .values
                .get(tag)
                .is_some_and(|values| values.contains(value))
    }

    fn value_count(&self, index: &SeriesIndex, tag: &str) -> usize {
        index.value_count(tag) + self.values.get(tag).map_or(0, HashSet::len)
    }
}

/// Removes rejected series and their points.
fn remove_rejected_series(
    limits: CardinalityLimits,
    position: usize,
    part: &mut PointTable,
    rejections: &[Option<ExceededLimit>],
    rejected: &mut RejectedPoints,
) {
    let mut keep = Vec::with_capacity(part.series_indexes.len());
    for (row, series) in part.series_indexes.iter().enumerate() {
        let series = *series as usize;
        if let Some(limit) = rejections[series] {
            let reason = || limit.reason(limits, &part.measurement, &part.series[series]);
            rejected.add(limit.kind(), reason, 1);
            rejected
                .numbers
                .reject_row(position, row, limit.kind(), None);
        }
        keep.push(rejections[series].is_none());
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
            ..CardinalityLimits::default()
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
