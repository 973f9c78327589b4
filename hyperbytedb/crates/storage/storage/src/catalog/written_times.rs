//! The times of points that were written to each table, and the record of those that the scheduler has yet to deal with.

use std::collections::BTreeMap;

use points::TimeSpan;
use serde::{Deserialize, Serialize};

use super::kind::RecordKind;
use super::record::TableName;
use super::{Catalog, CatalogTransaction, decode};
use crate::error::Result;

const MAX_SPANS: usize = 16;
/// Spans that are this close become one, so that a stream of points extends a single span.
const JOINED_GAP_NS: i64 = 1_000_000_000;
/// The times of a batch that spans more than this are examined one by one, since they may come from several clocks.
const SHORT_BATCH_NS: u64 = 60_000_000_000;
/// Such a batch is divided into this many parts of equal length.
const BATCH_PARTS: usize = 16;

/// A bounded number of disjoint spans in ascending order. They contain every time that was added, and maybe others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeSet(Vec<TimeSpan>);

impl TimeSet {
    #[must_use]
    pub fn spans(&self) -> &[TimeSpan] {
        &self.0
    }

    pub fn add(&mut self, span: TimeSpan) {
        let spans = &mut self.0;
        let start =
            spans.partition_point(|old| old.last.saturating_add(JOINED_GAP_NS) < span.first);
        let end = spans.partition_point(|old| old.first.saturating_sub(JOINED_GAP_NS) <= span.last);
        if start < end {
            spans[start] = span.hull(spans[start]).hull(spans[end - 1]);
            spans.drain(start + 1..end);
            return;
        }

        spans.insert(start, span);
        let gap_before = |index: &usize| spans[*index].first.abs_diff(spans[index - 1].last);
        if spans.len() > MAX_SPANS
            && let Some(closest) = (1..spans.len()).min_by_key(gap_before)
        {
            spans[closest - 1].last = spans.remove(closest).last;
        }
    }

    /// Adds the times of a batch, which all lie within `bounds`.
    pub(crate) fn add_batch(&mut self, times: &[i64], bounds: TimeSpan) {
        let length = bounds.last.abs_diff(bounds.first);
        if length <= SHORT_BATCH_NS {
            return self.add(bounds);
        }

        let shift = length.ilog2() + 1 - BATCH_PARTS.ilog2();
        let mut parts = [TimeSpan::new(i64::MAX, i64::MIN); BATCH_PARTS];
        for time in times {
            let index = (time.wrapping_sub(bounds.first).cast_unsigned() >> shift) as usize;
            let part = &mut parts[index % BATCH_PARTS];
            *part = part.hull(TimeSpan::new(*time, *time));
        }
        for part in parts.into_iter().filter(|part| !part.is_empty()) {
            self.add(part);
        }
    }
}

/// The times of points, by the current name of their table. No table has an empty set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<(TableName, TimeSet)>", into = "Vec<(TableName, TimeSet)>")]
pub struct WrittenTimes(BTreeMap<TableName, TimeSet>);

impl From<Vec<(TableName, TimeSet)>> for WrittenTimes {
    fn from(tables: Vec<(TableName, TimeSet)>) -> Self {
        Self(tables.into_iter().collect())
    }
}

impl From<WrittenTimes> for Vec<(TableName, TimeSet)> {
    fn from(times: WrittenTimes) -> Self {
        times.0.into_iter().collect()
    }
}

impl WrittenTimes {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Empty spans are ignored.
    pub fn add(&mut self, table: &TableName, spans: impl IntoIterator<Item = TimeSpan>) {
        let mut spans = spans.into_iter().filter(|span| !span.is_empty()).peekable();
        if spans.peek().is_some() {
            let set = self.0.entry(table.clone()).or_default();
            spans.for_each(|span| set.add(span));
        }
    }

    pub fn merge(&mut self, other: &Self) {
        for (table, spans) in other.tables() {
            self.add(table, spans.iter().copied());
        }
    }

    pub fn tables(&self) -> impl Iterator<Item = (&TableName, &[TimeSpan])> {
        self.0.iter().map(|(table, set)| (table, set.spans()))
    }

    #[must_use]
    pub fn spans_of(&self, table: &TableName) -> &[TimeSpan] {
        self.0.get(table).map_or(&[], TimeSet::spans)
    }

    /// The spans of all tables, which may overlap.
    pub fn spans(&self) -> impl Iterator<Item = TimeSpan> + '_ {
        self.0.values().flat_map(TimeSet::spans).copied()
    }

    /// The parts that lie within `times`, in the tables that are wanted.
    #[must_use]
    pub fn select(&self, times: TimeSpan, is_wanted: impl Fn(&TableName) -> bool) -> Self {
        let mut selected = Self::default();
        for (table, spans) in self.tables() {
            if spans.iter().any(|span| span.overlaps(times)) && is_wanted(table) {
                selected.add(table, spans.iter().map(|span| span.intersect(times)));
            }
        }
        selected
    }
}

/// The writes for which runs may still have to be repeated: those in `times`, and all after `position` in the WAL.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UnsettledWrites {
    pub position: u64,
    #[serde(rename = "tables")]
    pub times: WrittenTimes,
}

impl Catalog {
    /// Returns `None` if no job has run yet.
    pub(crate) fn unsettled_writes(&self) -> Result<Option<UnsettledWrites>> {
        let value = self.kv.get(&RecordKind::UnsettledWrites.key())?;
        value
            .map(|value| decode("the late writes", &value))
            .transpose()
    }
}

impl CatalogTransaction {
    pub(crate) fn put_unsettled_writes(&mut self, writes: &UnsettledWrites) {
        self.put(RecordKind::UnsettledWrites.key(), writes);
    }
}

#[cfg(test)]
mod tests {
    use points::calendar::HOUR_NS;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn batch_from_two_clocks_does_not_cover_the_time_between_them() {
        let times = [5, 12 * HOUR_NS, 7, 12 * HOUR_NS + 3];
        let mut set = TimeSet::default();

        set.add_batch(&times, TimeSpan::new(times[0], times[3]));

        let expected = [TimeSpan::new(5, 7), TimeSpan::new(times[1], times[3])];
        assert_eq!(set.spans(), expected);
    }

    #[test]
    fn record_of_unsettled_writes_keeps_its_stored_form() {
        let stored = r#"{"position":7,"tables":[[{"database":"d","policy":"p","measurement":"m"},[[1,2]]]]}"#;

        let writes: UnsettledWrites = decode("writes", stored.as_bytes()).unwrap();

        assert!(writes.times.spans().eq([TimeSpan::new(1, 2)]));
        assert_eq!(serde_json::to_string(&writes).unwrap(), stored);
    }

    proptest! {
        #[test]
        fn set_stays_small_and_sorted_and_keeps_every_time(
            batches in vec(vec((any::<i64>(), 0..40_u32).prop_map(|(time, shift)| time >> shift), 1..6), 1..30),
        ) {
            let mut set = TimeSet::default();
            for times in &batches {
                let spans = times.iter().map(|time| TimeSpan::new(*time, *time));
                set.add_batch(times, spans.reduce(TimeSpan::hull).unwrap());
            }

            let spans = set.spans();
            prop_assert!(spans.len() <= MAX_SPANS && spans.is_sorted_by(|a, b| a.last < b.first));
            for time in batches.concat() {
                prop_assert!(spans.iter().any(|span| span.contains(time)));
            }
        }
    }
}
