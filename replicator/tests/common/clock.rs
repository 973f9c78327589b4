//! The clock of the model database, built on the storage engine's hybrid clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use proto::v1::Clock;
use replicator::clock::NodeClock;
use storage::{HybridClock, MonotonicClock, WallClock};

const MAX_SKEW_MS: u64 = 10_000;

/// Adapts a machine's clocks to the engine's clock traits.
struct ClockAdapter {
    node_clock: Arc<dyn NodeClock>,
    epoch: Instant,
}

impl WallClock for ClockAdapter {
    fn now_ns(&self) -> i64 {
        self.node_clock.now_ns()
    }
}

impl MonotonicClock for ClockAdapter {
    fn now(&self) -> Instant {
        self.epoch + Duration::from_nanos(self.node_clock.monotonic_ns().unsigned_abs())
    }
}

/// The clock of a model database. Clones share one clock.
#[derive(Clone)]
pub struct DatabaseClock {
    node_clock: Arc<dyn NodeClock>,
    hybrid: Arc<Mutex<HybridClock>>,
    is_time_known: Arc<AtomicBool>,
    /// If true, the database uses its own wall clock and ignores cluster time.
    pub ignores_cluster_time: bool,
}

impl DatabaseClock {
    pub fn new(node_clock: Arc<dyn NodeClock>) -> Self {
        Self {
            hybrid: Arc::new(Mutex::new(new_hybrid_clock(&node_clock))),
            node_clock,
            is_time_known: Arc::default(),
            ignores_cluster_time: false,
        }
    }

    /// Resets the clock for a restart of the database process.
    pub fn restart(&self) {
        *self.hybrid.lock() = new_hybrid_clock(&self.node_clock);
        self.is_time_known.store(false, Ordering::Relaxed);
    }

    pub fn set_cluster_time(&self, cluster_clock: Clock) {
        let hybrid = self.hybrid.lock();
        hybrid.set_cluster_time(cluster_clock.now_ns, cluster_clock.bound_ms);
        self.is_time_known.store(true, Ordering::Relaxed);
    }

    /// Whether the replicator has reported cluster time. The database assigns no version before that.
    pub fn is_time_known(&self) -> bool {
        self.is_time_known.load(Ordering::Relaxed)
    }

    /// Milliseconds since 1970.
    pub fn now_ms(&self) -> u64 {
        if self.ignores_cluster_time {
            self.node_clock.now_ms()
        } else {
            u64::try_from(self.hybrid.lock().now_ns() / 1_000_000).unwrap_or(0)
        }
    }
}

fn new_hybrid_clock(node_clock: &Arc<dyn NodeClock>) -> HybridClock {
    let clocks = Arc::new(ClockAdapter {
        node_clock: node_clock.clone(),
        epoch: Instant::now(),
    });
    let clock = HybridClock::new(0, clocks.clone(), clocks);
    clock.join_cluster(MAX_SKEW_MS);
    clock
}
