//! Checks that a jump of a running node's wall clock does not affect its versions, so that the later write still wins.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use proto::entry::BITS_BELOW_MILLISECONDS;
use replicator::clock::{NodeClock, SystemClock};

/// Maximum difference between a version and the true time, in milliseconds: the allowed clock skew plus the message
/// latency.
const MAX_DRIFT_MS: u64 = 12_000;
/// How long a clock change can still affect cluster time.
const SKEW_EFFECT_DURATION: Duration = Duration::from_secs(20);

/// Tracks clock changes and checks versions against the true time.
#[derive(Default)]
pub struct ClockChecker {
    /// The node whose clock was changed last, and the time of the change.
    last_change: Mutex<Option<(usize, Duration)>>,
    has_wrong_clock: AtomicBool,
    /// Set if two clocks were wrong at once, or a node started with a wrong one. The correct time is then unknowable.
    is_uncertain: AtomicBool,
    violation: Mutex<Option<String>>,
}

impl ClockChecker {
    /// Records that a clock jumps or is corrected.
    pub fn record_change(&self, index: usize, ahead_ms: i64, now: Duration) {
        let mut last_change = self.last_change.lock();
        let recent_change = last_change.filter(|(other, changed_at)| {
            *other != index && now < *changed_at + SKEW_EFFECT_DURATION
        });
        if ahead_ms != 0 && recent_change.is_some() {
            self.is_uncertain.store(true, Ordering::Relaxed);
        }
        *last_change = Some((index, now));
        self.has_wrong_clock.store(ahead_ms != 0, Ordering::Relaxed);
    }

    /// Records that a process starts.
    pub fn record_start(&self) {
        if self.has_wrong_clock.load(Ordering::Relaxed) {
            self.is_uncertain.store(true, Ordering::Relaxed);
        }
    }

    /// Checks a version that a node has assigned.
    pub fn check(&self, node_id: u32, version: u64) {
        let (version_ms, now_ms) = (version >> BITS_BELOW_MILLISECONDS, SystemClock.now_ms());
        let is_certain = !self.is_uncertain.load(Ordering::Relaxed);
        if is_certain && version_ms.abs_diff(now_ms) > MAX_DRIFT_MS {
            let message =
                format!("at {now_ms} ms node {node_id} assigned a version of {version_ms} ms");
            self.violation.lock().get_or_insert(message);
        }
    }

    /// # Panics
    /// When a version was wrong.
    pub fn assert_no_violation(&self) {
        let violation = self.violation.lock();
        assert!(violation.is_none(), "{violation:?}");
    }
}
