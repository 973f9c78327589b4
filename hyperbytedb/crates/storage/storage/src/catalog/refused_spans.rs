//! Where the lines lie that the destination of a stream has refused, in a form of bounded size.

use points::TimeSpan;
use serde::{Deserialize, Serialize};

/// The spans are part of a stream's progress, which passes through Raft every few seconds.
const MAX_SPANS: usize = 16;

/// A range of times in a bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedSpan {
    /// A stored name, or `None` for all measurements.
    pub measurement: Option<String>,
    pub times: TimeSpan,
}

/// Covers all spans that were added. If they are too many, it also covers some of what lies between them.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RefusedSpans(Vec<RefusedSpan>);

/// Orders pairs of spans by how much their merge adds: other measurements, and nanoseconds between them.
type MergeCost = (bool, i64);
const FREE_MERGE: MergeCost = (false, 0);

impl RefusedSpan {
    fn merge_cost(&self, other: &Self) -> MergeCost {
        let widens = match (&self.measurement, &other.measurement) {
            (Some(name), Some(other_name)) => name != other_name,
            (None, None) => false,
            (None, Some(_)) => !self.times.covers(other.times),
            (Some(_), None) => !other.times.covers(self.times),
        };
        let common = self.times.intersect(other.times);
        (widens, common.first.saturating_sub(common.last).max(0))
    }
}

impl RefusedSpans {
    #[must_use]
    pub fn as_slice(&self) -> &[RefusedSpan] {
        &self.0
    }

    pub fn add(&mut self, span: RefusedSpan) {
        self.0.push(span);
        while let Some((cost, earlier, later)) = self.cheapest_merge()
            && (cost == FREE_MERGE || self.0.len() > MAX_SPANS)
        {
            let removed = self.0.remove(later);
            let kept = &mut self.0[earlier];
            kept.times = kept.times.hull(removed.times);
            if kept.measurement != removed.measurement {
                kept.measurement = None;
            }
        }
    }

    pub fn append(&mut self, other: Self) {
        for span in other.0 {
            self.add(span);
        }
    }

    pub fn remove_first(&mut self) {
        if !self.0.is_empty() {
            self.0.remove(0);
        }
    }

    /// Returns the cost and the two indexes, the lower one first.
    fn cheapest_merge(&self) -> Option<(MergeCost, usize, usize)> {
        let pairs =
            (0..self.0.len()).flat_map(|later| (0..later).map(move |earlier| (earlier, later)));
        pairs
            .map(|(earlier, later)| (self.0[earlier].merge_cost(&self.0[later]), earlier, later))
            .min()
    }
}

#[cfg(test)]
mod tests {
    use test_support::random::SeededRng;

    use super::*;

    fn point(measurement: usize, time: i64) -> RefusedSpan {
        RefusedSpan {
            measurement: Some(format!("m{measurement}")),
            times: TimeSpan::new(time, time),
        }
    }

    fn covers(spans: &RefusedSpans, point: &RefusedSpan) -> bool {
        spans.as_slice().iter().any(|span| {
            let has_measurement =
                span.measurement.is_none() || span.measurement == point.measurement;
            has_measurement && span.times.covers(point.times)
        })
    }

    #[test]
    fn spans_cover_every_refused_point_and_stay_bounded() {
        for seed in 0..20 {
            let mut rng = SeededRng::new(seed);
            let measurements = 1 + rng.below(40);
            let points: Vec<_> = (0..200)
                .map(|_| point(rng.below(measurements), rng.below(1000) as i64))
                .collect();

            let mut spans = RefusedSpans::default();
            points.iter().for_each(|point| spans.add(point.clone()));

            assert!(spans.as_slice().len() <= MAX_SPANS, "seed {seed}");
            assert!(
                points.iter().all(|point| covers(&spans, point)),
                "seed {seed}"
            );
        }
    }

    #[test]
    fn two_bursts_of_refusals_cover_neither_the_time_between_nor_other_measurements() {
        let mut spans = RefusedSpans::default();
        for time in (0..100).chain(5000..5100) {
            spans.add(point(0, time));
        }

        assert!(!covers(&spans, &point(0, 2500)));
        assert!(!covers(&spans, &point(1, 50)));
    }
}
