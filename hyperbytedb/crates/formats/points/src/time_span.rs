//! The time range type that describes files, queries and deletes.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A range of time in nanoseconds since 1970, both ends included. It is empty if `first > last`.
///
/// Spans sort by `first`, then by `last`. They are stored, sent and printed as the pair `(first, last)`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "(i64, i64)", into = "(i64, i64)")]
pub struct TimeSpan {
    pub first: i64,
    pub last: i64,
}

impl TimeSpan {
    pub const ALL: Self = Self::new(i64::MIN, i64::MAX);

    #[inline]
    #[must_use]
    pub const fn new(first: i64, last: i64) -> Self {
        Self { first, last }
    }

    #[inline]
    #[must_use]
    pub fn is_empty(self) -> bool {
        self.first > self.last
    }

    #[inline]
    #[must_use]
    pub fn contains(self, time: i64) -> bool {
        self.first <= time && time <= self.last
    }

    /// Returns true if `other` lies entirely within this span.
    #[inline]
    #[must_use]
    pub fn covers(self, other: Self) -> bool {
        self.first <= other.first && other.last <= self.last
    }

    /// Returns true if some time is in both spans, so never for an empty span.
    #[inline]
    #[must_use]
    pub fn overlaps(self, other: Self) -> bool {
        !self.intersect(other).is_empty()
    }

    /// The times that are in both spans; may be empty.
    #[inline]
    #[must_use]
    pub fn intersect(self, other: Self) -> Self {
        Self::new(self.first.max(other.first), self.last.min(other.last))
    }

    /// The parts of this span outside `holes`, which must be sorted and disjoint.
    #[must_use]
    pub fn subtract(self, holes: &[Self]) -> Vec<Self> {
        let mut rest = Vec::new();
        let mut from = Some(self.first);
        for hole in holes.iter().filter(|hole| hole.overlaps(self)) {
            let Some(start) = from else {
                break;
            };
            if start < hole.first {
                rest.push(Self::new(start, hole.first - 1));
            }
            from = hole.last.checked_add(1);
        }
        rest.extend(
            from.filter(|from| *from <= self.last)
                .map(|from| Self::new(from, self.last)),
        );
        rest
    }

    /// The span from the earlier start to the later end.
    #[inline]
    #[must_use]
    pub fn hull(self, other: Self) -> Self {
        Self::new(self.first.min(other.first), self.last.max(other.last))
    }
}

impl From<(i64, i64)> for TimeSpan {
    fn from((first, last): (i64, i64)) -> Self {
        Self { first, last }
    }
}

impl From<TimeSpan> for (i64, i64) {
    fn from(span: TimeSpan) -> Self {
        (span.first, span.last)
    }
}

impl fmt::Debug for TimeSpan {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        (self.first, self.last).fmt(formatter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A few times around zero and at both extremes.
    const TIMES: [i64; 7] = [i64::MIN, i64::MIN + 1, -1, 0, 1, i64::MAX - 1, i64::MAX];

    /// All spans between these times, including the empty ones.
    fn spans() -> impl Iterator<Item = TimeSpan> {
        TIMES
            .into_iter()
            .flat_map(|first| TIMES.map(|last| TimeSpan::new(first, last)))
    }

    #[test]
    fn spans_overlap_if_they_share_a_time() {
        for a in spans() {
            for b in spans() {
                let is_shared = |time| a.contains(time) && b.contains(time);
                assert_eq!(
                    a.overlaps(b),
                    TIMES.into_iter().any(is_shared),
                    "{a:?} {b:?}"
                );
            }
        }
    }

    #[test]
    fn subtraction_keeps_the_times_outside_a_hole() {
        for span in spans() {
            for hole in spans() {
                let rest = span.subtract(&[hole]);
                assert!(
                    rest.iter().all(|part| !part.is_empty()),
                    "{span:?} {hole:?}"
                );
                for time in TIMES {
                    let count = rest.iter().filter(|part| part.contains(time)).count();
                    let is_kept = span.contains(time) && !hole.contains(time);
                    assert_eq!(count, usize::from(is_kept), "{span:?} {hole:?} {time}");
                }
            }
        }
    }

    #[test]
    fn span_is_serialized_as_pair() {
        let span = TimeSpan::new(-1, 2);
        assert_eq!(serde_json::to_string(&span).unwrap(), "[-1,2]");
        assert_eq!(serde_json::from_str::<TimeSpan>("[-1,2]").unwrap(), span);
    }
}
