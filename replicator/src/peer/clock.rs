//! Cluster time: the time on which most clocks agree.

use std::collections::VecDeque;

use parking_lot::Mutex;

/// The number of measurements to keep per peer.
const SAMPLES: usize = 8;

/// The four timestamps of a heartbeat in nanoseconds: the inner ones from the peer's wall clock, the outer ones from
/// this node's monotonic clock.
#[derive(Debug, Clone, Copy)]
pub struct Exchange {
    pub sent: i64,
    pub received: i64,
    pub answered: i64,
    pub returned: i64,
}

impl Exchange {
    /// The offset of the peer's clock and the round-trip time (NTP, RFC 5905 §8).
    #[must_use]
    pub fn measure(&self) -> (i64, i64) {
        let there = self.received.saturating_sub(self.sent);
        let back = self.answered.saturating_sub(self.returned);
        let spent = self.answered.saturating_sub(self.received);
        let way = self
            .returned
            .saturating_sub(self.sent)
            .saturating_sub(spent);
        (there / 2 + back / 2, way.max(0))
    }
}

/// The last measurements of a peer.
#[derive(Debug, Clone, Default)]
pub struct Samples(VecDeque<(i64, i64)>);

impl Samples {
    pub fn add(&mut self, exchange: &Exchange) {
        if self.0.len() == SAMPLES {
            self.0.pop_front();
        }
        self.0.push_back(exchange.measure());
    }

    /// Nanoseconds that the peer's clock is ahead, according to the fastest exchange.
    #[must_use]
    pub fn offset_ns(&self) -> Option<i64> {
        self.0
            .iter()
            .min_by_key(|(_, way)| *way)
            .map(|(offset, _)| *offset)
    }
}

/// Time after which a clock that has jumped is trusted without a majority.
const DOUBTED_NS: i64 = 60_000_000_000;
/// Clocks that differ by no more than this have not jumped.
const JUMP_NS: i64 = 1_000_000_000;

/// Cluster time, kept by the monotonic clock, so that a jump of this node's wall clock does not affect it.
#[derive(Debug, Default)]
pub struct ClusterTime(Mutex<Option<Held>>);

/// Times of the monotonic clock, in nanoseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Held {
    /// The offset of cluster time from the monotonic clock.
    ahead_ns: i64,
    /// The time at which all clocks began to disagree with cluster time.
    doubted_since: Option<i64>,
}

impl ClusterTime {
    /// Cluster time in nanoseconds since 1970. `offsets` are the offsets of this node's wall clock and those of its
    /// peers from the monotonic clock. The result is remembered once all peers have been contacted.
    pub fn now_ns(&self, clocks: Vec<i64>, steady_ns: i64, are_all: bool) -> i64 {
        let mut held = self.0.lock();
        let agreed = agree(*held, clocks, steady_ns);
        if are_all {
            *held = Some(agreed);
        }
        steady_ns.saturating_add(agreed.ahead_ns)
    }
}

/// Takes the lower median of three or more clocks. With only one or two, no majority can tell which clock is wrong.
/// Then a clock that has not jumped wins, and after a while the nearest one.
fn agree(held: Option<Held>, mut clocks: Vec<i64>, steady_ns: i64) -> Held {
    clocks.sort_unstable();
    let median = clocks.get(clocks.len().saturating_sub(1) / 2);
    let believe = |ahead_ns| Held {
        ahead_ns,
        doubted_since: None,
    };
    let median = median.copied().unwrap_or(0);
    let Some(held) = held.filter(|_| clocks.len() < 3) else {
        return believe(median);
    };
    let distance = |clock: &i64| clock.saturating_sub(held.ahead_ns).saturating_abs();
    let nearest = clocks.iter().copied().min_by_key(distance);
    let nearest = nearest.unwrap_or(held.ahead_ns);
    let since = held.doubted_since.unwrap_or(steady_ns);
    match distance(&nearest) > JUMP_NS && steady_ns.saturating_sub(since) < DOUBTED_NS {
        true => Held {
            doubted_since: Some(since),
            ..held
        },
        false => believe(nearest),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_quickest_exchange_counts() {
        let mut samples = Samples::default();
        assert_eq!(samples.offset_ns(), None);
        // The peer is 1,000 ahead, and the way back takes 300 longer.
        samples.add(&Exchange {
            sent: 0,
            received: 1100,
            answered: 1150,
            returned: 550,
        });
        samples.add(&Exchange {
            sent: 0,
            received: 1010,
            answered: 1020,
            returned: 30,
        });
        assert_eq!(samples.offset_ns(), Some(1000));
        for _ in 0..SAMPLES {
            samples.add(&Exchange {
                sent: 0,
                received: 60,
                answered: 60,
                returned: 100,
            });
        }
        assert_eq!(samples.offset_ns(), Some(10), "old ones are forgotten");
    }

    const S: i64 = 1_000_000_000;

    /// The offset of cluster time from the monotonic clock in seconds, after some readings one second apart.
    fn ahead_s(looks: &[&[i64]]) -> i64 {
        let time = ClusterTime::default();
        let mut ahead = 0;
        for (at, clocks) in (0..).zip(looks) {
            let clocks = clocks.iter().map(|clock| clock * S).collect();
            ahead = time.now_ns(clocks, at * S, true) / S - at;
        }
        ahead
    }

    #[test]
    fn one_wrong_clock_moves_nobody() {
        assert_eq!(ahead_s(&[&[7]]), 7);
        // One of three clocks is an hour ahead or behind, from any node's point of view.
        assert_eq!(ahead_s(&[&[3600, 0, 0]]), 0);
        assert_eq!(ahead_s(&[&[0, -3600, 0]]), 0);
        // Nothing is known yet, so the earlier one of two clocks is trusted.
        assert_eq!(ahead_s(&[&[0, 300]]), 0);
        assert_eq!(ahead_s(&[&[0, -300]]), -300);
    }

    #[test]
    fn of_two_clocks_the_one_counts_that_has_not_jumped() {
        assert_eq!(ahead_s(&[&[0, 0], &[3600, 0]]), 0);
        assert_eq!(ahead_s(&[&[0, 0], &[-3600, 0]]), 0);
        assert_eq!(ahead_s(&[&[0, 0], &[0, -3600]]), 0);
    }

    #[test]
    fn a_wrong_clock_is_not_held_on_to_before_others_were_asked() {
        let time = ClusterTime::default();
        assert_eq!(time.now_ns(vec![3600 * S], 0, false), 3600 * S);
        assert_eq!(time.now_ns(vec![3600 * S, 0], 0, true), 0);
    }

    #[test]
    fn a_clock_alone_is_believed_when_it_goes_on_as_before_or_for_a_minute() {
        assert_eq!(ahead_s(&[&[0], &[1]]), 1, "small steps are followed");
        let jumped = |looks: usize| {
            let mut all: Vec<&[i64]> = vec![&[0]];
            all.extend(std::iter::repeat_n(&[3600_i64][..], looks));
            ahead_s(&all)
        };
        assert_eq!(jumped(1), 0);
        assert_eq!(jumped(60), 0);
        assert_eq!(jumped(61), 3600);
    }

    #[test]
    fn times_of_wrong_clocks_do_not_overflow() {
        let far = Exchange {
            sent: i64::MIN,
            received: i64::MAX,
            answered: i64::MAX,
            returned: 0,
        };
        let _no_overflow = far.measure();
        let _no_overflow = ClusterTime::default().now_ns(vec![i64::MAX], i64::MAX, true);
    }
}
