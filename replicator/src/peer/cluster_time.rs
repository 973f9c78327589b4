//! Cluster time: the time on which most clocks agree.

use std::collections::VecDeque;

use parking_lot::Mutex;

/// The number of clock samples to keep per peer.
const MAX_SAMPLES: usize = 8;

/// The four timestamps of a heartbeat in nanoseconds. `received_ns` and `responded_ns` come from the peer's wall clock,
/// `sent_ns` and `returned_ns` from this node's monotonic clock.
#[derive(Debug, Clone, Copy)]
pub struct ClockExchange {
    pub sent_ns: i64,
    pub received_ns: i64,
    pub responded_ns: i64,
    pub returned_ns: i64,
}

impl ClockExchange {
    /// The offset of the peer's clock and the round-trip time (NTP, RFC 5905 §8).
    #[must_use]
    pub fn measure(&self) -> (i64, i64) {
        let request_offset = self.received_ns.saturating_sub(self.sent_ns);
        let response_offset = self.responded_ns.saturating_sub(self.returned_ns);
        let processing_time = self.responded_ns.saturating_sub(self.received_ns);
        let round_trip = self
            .returned_ns
            .saturating_sub(self.sent_ns)
            .saturating_sub(processing_time);
        (request_offset / 2 + response_offset / 2, round_trip.max(0))
    }
}

/// The latest clock samples of a peer.
#[derive(Debug, Clone, Default)]
pub struct ClockSamples(VecDeque<(i64, i64)>);

impl ClockSamples {
    pub fn add(&mut self, exchange: &ClockExchange) {
        if self.0.len() == MAX_SAMPLES {
            self.0.pop_front();
        }
        self.0.push_back(exchange.measure());
    }

    /// How far the peer's clock is ahead in nanoseconds, according to the exchange with the shortest round trip.
    #[must_use]
    pub fn offset_ns(&self) -> Option<i64> {
        self.0
            .iter()
            .min_by_key(|(_, round_trip)| *round_trip)
            .map(|(offset, _)| *offset)
    }
}

/// Time after which a clock that has jumped is trusted without a majority.
const SUSPECT_PERIOD_NS: i64 = 60_000_000_000;
/// A clock has jumped if it deviates from the previous estimate of cluster time by more than this.
const JUMP_THRESHOLD_NS: i64 = 1_000_000_000;

/// Cluster time. It is tracked as an offset from the monotonic clock, so that a jump of this node's wall clock does not
/// affect it.
#[derive(Debug)]
pub struct ClusterTime {
    /// The offset that this node's wall clock had at startup.
    initial_offset_ns: i64,
    estimate: Mutex<Option<TimeEstimate>>,
}

/// An estimate of cluster time, relative to the monotonic clock, in nanoseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct TimeEstimate {
    /// The offset of cluster time from the monotonic clock.
    offset_ns: i64,
    /// The time at which all clocks began to disagree with cluster time.
    suspect_since: Option<i64>,
}

impl ClusterTime {
    #[must_use]
    pub fn new(initial_offset_ns: i64) -> Self {
        Self {
            initial_offset_ns,
            estimate: Mutex::default(),
        }
    }

    /// Returns cluster time in nanoseconds since 1970. `offsets` holds the offset of each wall clock (first this node's,
    /// then its peers') from this node's monotonic clock. The estimate is remembered for later calls only with
    /// `has_enough_samples`, that is, once all peers have been contacted.
    pub fn now_ns(
        &self,
        mut offsets: Vec<i64>,
        monotonic_ns: i64,
        has_enough_samples: bool,
    ) -> i64 {
        let mut previous = self.estimate.lock();
        let initial_ns = self.initial_offset_ns;
        let has_jumped =
            |offset: i64| offset.saturating_sub(initial_ns).saturating_abs() > JUMP_THRESHOLD_NS;
        // A jump before the first estimate is as suspect as a later one, unless a peer agrees with the new time.
        match offsets[..] {
            [local] if previous.is_none() && has_jumped(local) => offsets[0] = initial_ns,
            [local, _] if previous.is_none() && has_jumped(local) => offsets.push(initial_ns),
            _ => {}
        }
        let estimate = estimate_time(*previous, offsets, monotonic_ns);
        if has_enough_samples {
            *previous = Some(estimate);
        }
        monotonic_ns.saturating_add(estimate.offset_ns)
    }
}

/// Estimates cluster time. With three or more clocks, it is their lower median. With one or two, no majority can
/// identify a wrong clock, so the clock nearest to the previous estimate is used. If even that clock has jumped, the
/// previous estimate stays in force for [`SUSPECT_PERIOD_NS`] first.
fn estimate_time(
    previous: Option<TimeEstimate>,
    mut offsets: Vec<i64>,
    monotonic_ns: i64,
) -> TimeEstimate {
    offsets.sort_unstable();
    let median = offsets.get(offsets.len().saturating_sub(1) / 2);
    let trust = |offset_ns| TimeEstimate {
        offset_ns,
        suspect_since: None,
    };
    let median = median.copied().unwrap_or(0);
    let previous = match previous {
        Some(previous) if offsets.len() < 3 => previous,
        _ => return trust(median),
    };
    let distance = |offset: &i64| offset.saturating_sub(previous.offset_ns).saturating_abs();
    let nearest = offsets.iter().copied().min_by_key(distance);
    let nearest = nearest.unwrap_or(previous.offset_ns);
    let since = previous.suspect_since.unwrap_or(monotonic_ns);
    if distance(&nearest) > JUMP_THRESHOLD_NS
        && monotonic_ns.saturating_sub(since) < SUSPECT_PERIOD_NS
    {
        TimeEstimate {
            suspect_since: Some(since),
            ..previous
        }
    } else {
        trust(nearest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offset_comes_from_fastest_exchange() {
        let mut samples = ClockSamples::default();
        assert_eq!(samples.offset_ns(), None);
        // The peer's clock is 1,000 ns ahead. In the first exchange, the response takes 300 ns longer than the request.
        samples.add(&ClockExchange {
            sent_ns: 0,
            received_ns: 1100,
            responded_ns: 1150,
            returned_ns: 550,
        });
        samples.add(&ClockExchange {
            sent_ns: 0,
            received_ns: 1010,
            responded_ns: 1020,
            returned_ns: 30,
        });
        assert_eq!(samples.offset_ns(), Some(1000));
        for _ in 0..MAX_SAMPLES {
            samples.add(&ClockExchange {
                sent_ns: 0,
                received_ns: 60,
                responded_ns: 60,
                returned_ns: 100,
            });
        }
        assert_eq!(samples.offset_ns(), Some(10), "old ones are forgotten");
    }

    const SECOND: i64 = 1_000_000_000;

    /// Feeds in one set of clock offsets per second, and returns the final offset of cluster time from the monotonic
    /// clock, in seconds.
    fn final_offset_secs(readings: &[&[i64]]) -> i64 {
        let time = ClusterTime::new(readings[0][0] * SECOND);
        let mut offset = 0;
        for (second, clocks) in (0..).zip(readings) {
            let clocks = clocks.iter().map(|clock| clock * SECOND).collect();
            offset = time.now_ns(clocks, second * SECOND, true) / SECOND - second;
        }
        offset
    }

    #[test]
    fn single_wrong_clock_does_not_shift_cluster_time() {
        assert_eq!(final_offset_secs(&[&[7]]), 7);
        // One of three clocks is an hour ahead or behind, from any node's point of view.
        assert_eq!(final_offset_secs(&[&[3600, 0, 0]]), 0);
        assert_eq!(final_offset_secs(&[&[0, -3600, 0]]), 0);
        // Without a previous estimate, the earlier of two clocks is trusted.
        assert_eq!(final_offset_secs(&[&[0, 300]]), 0);
        assert_eq!(final_offset_secs(&[&[0, -300]]), -300);
    }

    #[test]
    fn stable_clock_wins_over_jumped_clock() {
        assert_eq!(final_offset_secs(&[&[0, 0], &[3600, 0]]), 0);
        assert_eq!(final_offset_secs(&[&[0, 0], &[-3600, 0]]), 0);
        assert_eq!(final_offset_secs(&[&[0, 0], &[0, -3600]]), 0);
    }

    #[test]
    fn estimate_is_not_retained_before_peers_are_contacted() {
        let time = ClusterTime::new(3600 * SECOND);
        assert_eq!(time.now_ns(vec![3600 * SECOND], 0, false), 3600 * SECOND);
        assert_eq!(time.now_ns(vec![3600 * SECOND, 0], 0, true), 0);
    }

    #[test]
    fn jump_before_the_first_estimate_is_trusted_only_if_a_peer_agrees() {
        let first_estimate = |clocks: &[i64]| {
            let clocks = clocks.iter().map(|clock| clock * SECOND).collect();
            ClusterTime::new(0).now_ns(clocks, 0, true) / SECOND
        };
        assert_eq!(first_estimate(&[197]), 0);
        assert_eq!(first_estimate(&[-197, 0]), 0);
        assert_eq!(first_estimate(&[197, 197]), 197);
    }

    #[test]
    fn lone_clock_jump_is_trusted_after_one_minute() {
        assert_eq!(
            final_offset_secs(&[&[0], &[1]]),
            1,
            "small steps are followed"
        );
        let offset_after_jump = |reading_count: usize| {
            let mut readings: Vec<&[i64]> = vec![&[0]];
            readings.extend(std::iter::repeat_n(&[3600_i64][..], reading_count));
            final_offset_secs(&readings)
        };
        assert_eq!(offset_after_jump(1), 0);
        assert_eq!(offset_after_jump(60), 0);
        assert_eq!(offset_after_jump(61), 3600);
    }

    #[test]
    fn extreme_timestamps_do_not_overflow() {
        let extreme = ClockExchange {
            sent_ns: i64::MIN,
            received_ns: i64::MAX,
            responded_ns: i64::MAX,
            returned_ns: 0,
        };
        let _no_overflow = extreme.measure();
        let _no_overflow = ClusterTime::new(i64::MIN).now_ns(vec![i64::MAX], i64::MAX, true);
    }
}
