//! Decides whether the wall clock may be used to expire points. Points that were removed because the clock jumped ahead
//! do not come back when it is corrected, so a clock that is far ahead of the expected time is suspect.
//!
//! The expected time is the last trusted reading plus the time that the monotonic clock has measured since. A suspect
//! clock is trusted again when it is corrected, when an operator confirms it, or after the node has watched it run
//! steadily for a day. The last case keeps the disk of a node that was merely off for a month from filling up. It
//! does not prove the clock right, so the points from before the jump still get their full time: see [`UnconfirmedJumps`].
//!
//! The state is stored in the catalog as a [`ClockRecord`]. It cannot be derived from the data, because writes under a
//! wrong clock get versions from that clock.

use std::time::{Duration, Instant};

use points::calendar::{DAY_NS, HOUR_NS, MINUTE_NS};
use serde::{Deserialize, Serialize};

use super::jumps::UnconfirmedJumps;

/// 2020: a clock that shows an earlier time has not been set yet.
const MIN_VALID_TIME_NS: i64 = 18_262 * DAY_NS;
/// How far the wall clock may drift from the monotonic clock between two checks.
const MAX_DRIFT_NS: i64 = HOUR_NS;
/// How far the clock may advance during downtime, which the monotonic clock cannot measure.
const MAX_DOWNTIME_NS: i64 = 7 * DAY_NS;
/// The running time after which a steady suspect clock is trusted.
const PROBATION: Duration = Duration::from_secs(24 * 3600);

/// Both clocks at one moment.
#[derive(Debug, Clone, Copy)]
pub struct ClockReading {
    /// Nanoseconds since 1970.
    pub wall_ns: i64,
    pub monotonic: Instant,
}

/// The part of [`ClockTrust`] that survives restarts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockRecord {
    /// The expected time when the record was made, in nanoseconds since 1970.
    pub trusted_ns: i64,
    pub suspect: Option<SuspectRecord>,
    #[serde(default, skip_serializing_if = "UnconfirmedJumps::is_empty")]
    pub jumps: UnconfirmedJumps,
}

/// The last reading of a suspect clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspectRecord {
    pub wall_ns: i64,
    /// How long the node has seen this clock run steadily.
    pub steady_secs: u64,
}

impl ClockRecord {
    /// Returns true if the record differs enough from the stored one to be worth a catalog write.
    pub fn supersedes(&self, stored: &Self) -> bool {
        match (self.suspect, stored.suspect) {
            _ if self.jumps != stored.jumps => true,
            (None, None) => self.trusted_ns.abs_diff(stored.trusted_ns) >= HOUR_NS.unsigned_abs(),
            (Some(new), Some(old)) => new.wall_ns.abs_diff(old.wall_ns) >= MINUTE_NS.unsigned_abs(),
            _ => true,
        }
    }
}

/// An earlier reading, from which the current time is predicted.
#[derive(Debug, Clone, Copy)]
struct ClockReference {
    reading: ClockReading,
    /// How far the clock may be ahead of the prediction.
    tolerance_ns: i64,
}

impl ClockReference {
    fn measured(reading: ClockReading) -> Self {
        Self {
            reading,
            tolerance_ns: MAX_DRIFT_NS,
        }
    }

    fn before_start(wall_ns: i64, start: Instant) -> Self {
        Self {
            reading: ClockReading {
                wall_ns,
                monotonic: start,
            },
            tolerance_ns: MAX_DOWNTIME_NS,
        }
    }

    fn age(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.reading.monotonic)
    }

    fn expected_ns(&self, now: Instant) -> i64 {
        let age_ns = i64::try_from(self.age(now).as_nanos()).unwrap_or(i64::MAX);
        self.reading.wall_ns.saturating_add(age_ns)
    }

    fn lead_ns(&self, now: ClockReading) -> i64 {
        now.wall_ns.saturating_sub(self.expected_ns(now.monotonic))
    }

    fn has_jumped_ahead(&self, now: ClockReading) -> bool {
        self.lead_ns(now) > self.tolerance_ns
    }
}

#[derive(Debug, Clone, Copy)]
struct SuspectClock {
    reference: ClockReference,
    steady_time: Duration,
}

/// Tracks whether the wall clock is trusted or suspect.
#[derive(Debug, Default)]
pub struct ClockTrust {
    /// `None` on a node without data, until its clock first shows a valid time.
    trusted: Option<ClockReference>,
    suspect: Option<SuspectClock>,
    jumps: UnconfirmedJumps,
}

impl ClockTrust {
    /// Restores the state when a node starts.
    pub fn resume(record: ClockRecord, start: Instant) -> Self {
        let mut trusted = ClockReference::before_start(record.trusted_ns, start);
        if record.suspect.is_some() {
            // Allow no downtime for a clock that was already suspect, since it may merely be less wrong now.
            trusted.tolerance_ns = MAX_DRIFT_NS;
        }
        Self {
            trusted: (record.trusted_ns >= MIN_VALID_TIME_NS).then_some(trusted),
            suspect: record.suspect.map(|suspect| SuspectClock {
                reference: ClockReference::before_start(suspect.wall_ns, start),
                steady_time: Duration::from_secs(suspect.steady_secs),
            }),
            jumps: record.jumps,
        }
    }

    /// Updates the state from a reading. Returns true if the reading may be used to expire points.
    pub fn check(&mut self, now: ClockReading) -> bool {
        if now.wall_ns < MIN_VALID_TIME_NS {
            // The clock has not been set yet. Such an early time expires nothing, and setting it later is not a jump.
            return true;
        }
        match self.steady_time_if_suspect(now) {
            Some(steady_time) if steady_time < PROBATION => {
                let reference = ClockReference::measured(now);
                self.suspect = Some(SuspectClock {
                    reference,
                    steady_time,
                });
                false
            }
            steady_time => {
                self.track_jumps(now, steady_time);
                self.trust(now);
                true
            }
        }
    }

    /// Call it before a reading is trusted. `steady_time` is set if the reading ends a probation.
    fn track_jumps(&mut self, now: ClockReading, steady_time: Option<Duration>) {
        let lead_ns = self.lead_ns(now);
        if lead_ns < -MAX_DRIFT_NS {
            self.jumps.take_back(lead_ns.saturating_neg());
        } else if let Some(steady_time) = steady_time.filter(|_| lead_ns > MAX_DRIFT_NS) {
            let steady_ns = i64::try_from(steady_time.as_nanos()).unwrap_or(i64::MAX);
            self.jumps
                .add(now.wall_ns.saturating_sub(steady_ns), lead_ns);
        }
    }

    /// The time by which something expires that lasts for `duration_ns`, when a trusted clock shows `wall_ns`.
    pub fn expiry_time_ns(&self, wall_ns: i64, duration_ns: i64) -> i64 {
        self.jumps.expiry_time_ns(wall_ns, duration_ns)
    }

    /// How long a suspect clock has run steadily; `None` if the clock is plausible.
    fn steady_time_if_suspect(&self, now: ClockReading) -> Option<Duration> {
        match self.suspect {
            Some(suspect) if suspect.reference.has_jumped_ahead(now) => Some(Duration::ZERO),
            Some(suspect) if suspect.reference.lead_ns(now) >= -MAX_DRIFT_NS => {
                Some(suspect.steady_time + suspect.reference.age(now.monotonic))
            }
            _ => self
                .trusted?
                .has_jumped_ahead(now)
                .then_some(Duration::ZERO),
        }
    }

    /// Accepts a reading as correct, and with it all earlier jumps.
    pub fn confirm(&mut self, now: ClockReading) {
        self.trust(now);
        self.jumps = UnconfirmedJumps::default();
    }

    fn trust(&mut self, now: ClockReading) {
        self.trusted = Some(ClockReference::measured(now));
        self.suspect = None;
    }

    /// The whole hours by which a reading is ahead of the expected time.
    pub fn hours_ahead(&self, now: ClockReading) -> i64 {
        self.lead_ns(now) / HOUR_NS
    }

    fn lead_ns(&self, now: ClockReading) -> i64 {
        self.trusted.map_or(0, |trusted| trusted.lead_ns(now))
    }

    /// The state to store; `None` as long as nothing is known.
    pub fn record(&self, now: Instant) -> Option<ClockRecord> {
        Some(ClockRecord {
            trusted_ns: self.trusted?.expected_ns(now),
            suspect: self.suspect.map(|suspect| SuspectRecord {
                wall_ns: suspect.reference.reading.wall_ns,
                steady_secs: suspect.steady_time.as_secs(),
            }),
            jumps: self.jumps.clone(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON: i64 = 20_000 * DAY_NS;

    /// A node whose clock was trusted at `NOON`.
    struct TestNode {
        trust: ClockTrust,
        now: ClockReading,
    }

    impl TestNode {
        fn new() -> Self {
            let now = ClockReading {
                wall_ns: NOON,
                monotonic: Instant::now(),
            };
            let mut trust = ClockTrust::default();
            assert!(trust.check(now));
            Self { trust, now }
        }

        fn run(&mut self, hours: u64) -> bool {
            self.now.monotonic += Duration::from_secs(hours * 3600);
            self.jump(hours as i64 * HOUR_NS)
        }

        fn jump(&mut self, ns: i64) -> bool {
            self.now.wall_ns += ns;
            self.trust.check(self.now)
        }

        fn restart(&mut self, downtime_ns: i64) -> bool {
            let record = self.trust.record(self.now.monotonic).unwrap();
            self.trust = ClockTrust::resume(record, self.now.monotonic);
            self.jump(downtime_ns)
        }
    }

    #[test]
    fn clock_that_jumped_is_trusted_after_one_steady_day() {
        let mut node = TestNode::new();
        assert!(node.run(5));
        assert!(!node.jump(400 * DAY_NS));
        assert!(!node.run(23));
        assert!(node.run(1));
        assert!(node.run(1));
    }

    #[test]
    fn expiry_follows_the_expected_time_through_restarts_further_jumps_and_their_correction() {
        let mut node = TestNode::new();
        let expiry_day = |node: &TestNode| {
            (node.trust.expiry_time_ns(node.now.wall_ns, 30 * DAY_NS) - NOON) / DAY_NS
        };

        assert!(!node.jump(400 * DAY_NS));
        assert!(node.run(24));
        assert!(node.restart(2 * DAY_NS));
        assert_eq!(expiry_day(&node), 3);

        assert!(!node.restart(100 * DAY_NS));
        assert!(node.run(24));
        assert_eq!(expiry_day(&node), 4);

        assert!(node.restart(-500 * DAY_NS));
        assert_eq!(expiry_day(&node), 4);
        assert!(node.trust.jumps.is_empty());
    }

    #[test]
    fn corrected_or_confirmed_clock_is_trusted_at_once() {
        let mut node = TestNode::new();
        assert!(!node.jump(400 * DAY_NS));
        assert!(node.jump(-400 * DAY_NS));
        assert!(!node.jump(400 * DAY_NS));
        node.trust.confirm(node.now);
        assert!(node.run(1));
    }

    #[test]
    fn clock_is_still_distrusted_after_a_short_jump_and_a_restart() {
        let mut node = TestNode::new();
        assert!(!node.jump(3 * DAY_NS));
        assert!(!node.restart(0));
        assert!(!node.restart(2 * DAY_NS));
        assert!(node.restart(-5 * DAY_NS));
    }

    #[test]
    fn clock_is_still_distrusted_when_a_restart_only_reduces_its_error() {
        let mut node = TestNode::new();
        assert!(!node.jump(400 * DAY_NS));
        assert!(!node.restart(-395 * DAY_NS));
    }

    #[test]
    fn running_time_before_a_restart_is_counted_toward_probation() {
        let mut node = TestNode::new();
        assert!(!node.restart(30 * DAY_NS));
        assert!(!node.run(12));
        assert!(!node.restart(3 * DAY_NS));
        assert!(!node.run(11));
        assert!(node.run(1));
    }

    #[test]
    fn second_jump_restarts_probation() {
        let mut node = TestNode::new();
        assert!(!node.restart(30 * DAY_NS));
        assert!(!node.run(23));
        assert!(!node.jump(400 * DAY_NS));
        assert!(!node.run(23));
    }

    #[test]
    fn clock_is_distrusted_when_it_jumps_back_and_then_forward() {
        let mut node = TestNode::new();
        assert!(node.jump(-900 * DAY_NS));
        assert!(!node.jump(900 * DAY_NS));
    }

    #[test]
    fn clock_that_is_set_after_startup_is_compared_with_the_time_before_restart() {
        for (days, is_trusted) in [(6, true), (8, false)] {
            let mut node = TestNode::new();
            assert!(node.restart(-NOON));
            assert_eq!(node.jump(NOON + days * DAY_NS), is_trusted);
        }
    }
}
