//! A wall clock that jumps while a node runs does not affect the node's versions: the later write wins.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use replicator::wall::{SystemWall, Wall};

/// The number of bits in a version below its milliseconds.
const VERSION_BITS: u32 = 22;
/// Milliseconds by which versions may differ from the time: the bound within which wall clocks count, and the latency
/// of a message.
const BOUND_MS: u64 = 12_000;
/// Time for which wrong clocks are remembered.
const REMEMBERED: Duration = Duration::from_secs(20);

/// The known state of all clocks.
#[derive(Default)]
pub struct Clocks {
    /// The node whose clock was changed last, and the time of the change.
    changed: Mutex<Option<(usize, Duration)>>,
    is_one_wrong: AtomicBool,
    /// Two clocks were wrong at the same time, or a node started with a wrong one. Then nobody can tell the right time.
    is_uncertain: AtomicBool,
    violation: Mutex<Option<String>>,
}

impl Clocks {
    /// Records that a clock jumps or is corrected.
    pub fn note_change(&self, index: usize, ahead_ms: i64, now: Duration) {
        let mut changed = self.changed.lock();
        let lately = changed.filter(|(other, at)| *other != index && now < *at + REMEMBERED);
        if ahead_ms != 0 && lately.is_some() {
            self.is_uncertain.store(true, Ordering::Relaxed);
        }
        *changed = Some((index, now));
        self.is_one_wrong.store(ahead_ms != 0, Ordering::Relaxed);
    }

    /// Records that a process starts.
    pub fn note_start(&self) {
        if self.is_one_wrong.load(Ordering::Relaxed) {
            self.is_uncertain.store(true, Ordering::Relaxed);
        }
    }

    /// Checks a version that a node has assigned.
    pub fn check(&self, node_id: u32, version: u64) {
        let (given_ms, now_ms) = (version >> VERSION_BITS, SystemWall.ms());
        let is_certain = !self.is_uncertain.load(Ordering::Relaxed);
        if is_certain && given_ms.abs_diff(now_ms) > BOUND_MS {
            let text = format!("at {now_ms} ms node {node_id} assigned a version of {given_ms} ms");
            self.violation.lock().get_or_insert(text);
        }
    }

    /// # Panics
    /// When a version was wrong.
    pub fn assert_right(&self) {
        let violation = self.violation.lock();
        assert!(violation.is_none(), "{violation:?}");
    }
}
