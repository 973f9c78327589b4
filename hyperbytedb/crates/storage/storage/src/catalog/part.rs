//! The part of a series that the tombstone of a correction hides, and the changes that a correction sends through Raft.

use points::{TagSet, TimeSpan};
use serde::{Deserialize, Serialize};

use crate::clock::Version;

/// Narrows a tombstone to single values of one series.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TombstonePart {
    /// Only values with lower versions are hidden. The correction has compared exactly those.
    pub below: Version,
    pub spans: SortedSpans,
    /// `None` hides whole points. Named fields keep their columns and their types.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fields: Option<Vec<String>>,
}

/// Disjoint time spans in ascending order, of which there is at least one.
///
/// They are stored as the distances between their ends, because a mirror uploads them with every manifest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Vec<u64>", into = "Vec<u64>")]
pub struct SortedSpans(Vec<TimeSpan>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the spans of a tombstone are missing, or not in ascending order")]
pub struct UnsortedSpans;

impl SortedSpans {
    /// # Errors
    /// When there is no span, or one is empty or does not end before the next begins.
    pub fn new(spans: Vec<TimeSpan>) -> Result<Self, UnsortedSpans> {
        let is_valid = !spans.is_empty()
            && spans.iter().all(|span| !span.is_empty())
            && spans.is_sorted_by(|earlier, later| earlier.last < later.first);
        if is_valid {
            Ok(Self(spans))
        } else {
            Err(UnsortedSpans)
        }
    }

    #[must_use]
    pub fn as_slice(&self) -> &[TimeSpan] {
        &self.0
    }

    /// The span from the first time to the last.
    #[must_use]
    pub fn hull(&self) -> TimeSpan {
        self.0[0].hull(self.0[self.0.len() - 1])
    }

    #[must_use]
    pub fn overlapping(&self, time: TimeSpan) -> &[TimeSpan] {
        let first = self.0.partition_point(|span| span.last < time.first);
        let count = self.0[first..].partition_point(|span| span.first <= time.last);
        &self.0[first..first + count]
    }

    #[must_use]
    pub fn contains(&self, time: i64) -> bool {
        !self.overlapping(TimeSpan::new(time, time)).is_empty()
    }
}

impl From<SortedSpans> for Vec<u64> {
    fn from(spans: SortedSpans) -> Self {
        let mut previous = i64::MIN;
        spans
            .0
            .iter()
            .flat_map(|span| [span.first, span.last])
            .map(|end| end.abs_diff(std::mem::replace(&mut previous, end)))
            .collect()
    }
}

impl TryFrom<Vec<u64>> for SortedSpans {
    type Error = UnsortedSpans;

    fn try_from(distances: Vec<u64>) -> Result<Self, UnsortedSpans> {
        let (pairs, []) = distances.as_chunks::<2>() else {
            return Err(UnsortedSpans);
        };

        let mut spans = Vec::with_capacity(pairs.len());
        let mut last = i64::MIN;
        for [gap, length] in pairs {
            let first = last.checked_add_unsigned(*gap).ok_or(UnsortedSpans)?;
            last = first.checked_add_unsigned(*length).ok_or(UnsortedSpans)?;
            spans.push(TimeSpan::new(first, last));
        }
        Self::new(spans)
    }
}

/// What a step of a correction changes in the schema.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CorrectionChange {
    /// Begins a step in a cluster. Its version puts all clocks and all later deletes above the step's own.
    Announce,
    /// Has every member flush, before it applies the next change.
    Flush,
    Remove(ValueRemoval),
}

/// The values that one step removes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ValueRemoval {
    pub database: String,
    pub policy: String,
    /// The Raft index that the node had applied when the step began to read. The removal is rejected if another one has
    /// been applied since. A proposal that has timed out could otherwise remove the source of a move just after an undo
    /// has removed its target.
    pub read_at_index: u64,
    pub tables: Vec<TableRemoval>,
    #[serde(default)]
    pub cause: RemovalCause,
}

/// Why values are removed, which decides what becomes of the roll-ups that have read them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RemovalCause {
    /// They are renamed or moved, or the client has not said why. Roll-ups stay as they are, as after a delete.
    #[default]
    Move,
    /// They are wrong, so roll-ups are computed again.
    WrongValues,
    /// They are results that their job has replaced. That job tells its readers itself.
    ReplacedResults,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TableRemoval {
    /// The stored name, which no rename can turn to other points.
    pub measurement: String,
    /// All tag keys of the table, so that the tombstones spare the series that have further tags.
    pub tag_keys: Vec<String>,
    pub series: Vec<SeriesRemoval>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SeriesRemoval {
    /// Sorted by key, like a [`TagSet`].
    pub tags: Vec<(String, String)>,
    /// Each becomes a tombstone.
    pub parts: Vec<TombstonePart>,
}

impl ValueRemoval {
    pub fn parts(&self) -> impl Iterator<Item = &TombstonePart> {
        self.tables
            .iter()
            .flat_map(|table| &table.series)
            .flat_map(|series| &series.parts)
    }
}

impl SeriesRemoval {
    #[must_use]
    pub fn tag_set(&self) -> TagSet {
        TagSet(self.tags.clone())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn sorted_spans() -> impl Strategy<Value = Vec<TimeSpan>> {
        let time = prop_oneof![-20..20_i64, any::<i64>(), Just(i64::MIN), Just(i64::MAX)];
        (prop::collection::btree_set(time, 1..12), 1..3_usize).prop_map(|(times, width)| {
            let times: Vec<i64> = times.into_iter().collect();
            times
                .chunks(width)
                .map(|ends| TimeSpan::new(ends[0], ends[ends.len() - 1]))
                .collect()
        })
    }

    proptest! {
        #[test]
        fn spans_survive_their_stored_form_and_contain_the_times_of_any_of_them(
            list in sorted_spans(),
            time in -22..22_i64,
        ) {
            let spans = SortedSpans::new(list.clone()).unwrap();
            let json = serde_json::to_string(&spans).unwrap();
            prop_assert_eq!(&serde_json::from_str::<SortedSpans>(&json).unwrap(), &spans);
            prop_assert_eq!(spans.contains(time), list.iter().any(|span| span.contains(time)));
        }
    }

    #[test]
    fn stored_spans_that_are_missing_overlap_or_overflow_are_refused() {
        for json in ["[]", "[1]", "[5,1,0,1]", "[18446744073709551615,1]"] {
            assert!(serde_json::from_str::<SortedSpans>(json).is_err(), "{json}");
        }
    }
}
