//! Versions: the hybrid logical clock that decides which of two writes is later.
//!
//! Based on Kulkarni et al., "Logical Physical Clocks" (2014). A version has wall-clock milliseconds in its high bits,
//! followed by a counter. Versions follow real time as long as the nodes' clocks agree. They never go backwards, and
//! are always higher than every version observed from other nodes.
//!
//! A client can get an answer from one node and reach another within one millisecond. If both counters started at zero,
//! the node ids would order the two requests. The counter therefore starts at the elapsed part of the millisecond.

use std::fmt;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

mod jumps;
pub mod migrated;
pub mod trust;

const NODE_BITS: u32 = 10;
const COUNTER_BITS: u32 = 12;
/// The counter's high bits follow the wall clock, in steps of 16 microseconds. That is less than a round trip takes,
/// and more bits would only make the versions in files harder to compress.
const FRACTION_BITS: u32 = 6;

/// The position of a write or delete in the total order that all nodes share: 42 bits of milliseconds since 1970, 12
/// bits of a counter, 10 bits of the node's id.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default, Serialize, Deserialize,
)]
pub struct Version(pub u64);

impl Version {
    /// The time at which the version was issued, in nanoseconds since 1970.
    #[must_use]
    pub fn time_ns(self) -> i64 {
        // 42 bits of milliseconds fit.
        self.millis().cast_signed() * 1_000_000
    }

    /// The lowest version of the millisecond that contains a time in nanoseconds since 1970.
    pub(crate) fn first_at(time_ns: i64) -> Self {
        Self(millis(time_ns) << (NODE_BITS + COUNTER_BITS))
    }

    /// Combines (lowest, highest) pairs into the overall lowest and highest version.
    pub(crate) fn bounds(pairs: impl Iterator<Item = (Version, Version)>) -> (Version, Version) {
        let widest = pairs.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
        widest.unwrap_or_default()
    }

    /// Lower than every version that a clock issues.
    pub const ZERO: Version = Version(0);

    /// The distance between a version and the next one of the same node.
    pub const STEP: u64 = 1 << NODE_BITS;

    /// Milliseconds since 1970: at least the time that the issuing node's wall clock showed.
    #[must_use]
    pub fn millis(self) -> u64 {
        self.0 >> (NODE_BITS + COUNTER_BITS)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The source of the current time; tests provide their own.
pub trait WallClock: Send + Sync {
    /// Nanoseconds since 1970.
    fn now_ns(&self) -> i64;
}

/// The source of durations, unaffected by changes of the wall clock; tests provide their own.
pub trait MonotonicClock: Send + Sync {
    fn now(&self) -> Instant;
}

impl MonotonicClock for SystemClock {
    /// Includes the time in which the machine sleeps, as the wall clock does.
    fn now(&self) -> Instant {
        static ORIGIN: OnceLock<(Instant, Duration)> = OnceLock::new();
        let boot_time = || {
            let time = clock_gettime(ClockId::Boottime);
            let seconds = u64::try_from(time.tv_sec).unwrap_or(0);
            Duration::new(seconds, u32::try_from(time.tv_nsec).unwrap_or(0))
        };
        let (origin, origin_boot_time) = ORIGIN.get_or_init(|| (Instant::now(), boot_time()));
        *origin + boot_time().saturating_sub(*origin_boot_time)
    }
}

/// The operating system's clocks.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemClock;

impl WallClock for SystemClock {
    // The only place that reads the system clock: all other code uses an injected clock.
    #[expect(clippy::disallowed_methods)]
    fn now_ns(&self) -> i64 {
        match SystemTime::now().duration_since(UNIX_EPOCH) {
            Ok(elapsed) => i64::try_from(elapsed.as_nanos()).unwrap_or(i64::MAX),
            Err(error) => -i64::try_from(error.duration().as_nanos()).unwrap_or(i64::MAX),
        }
    }
}

/// Issues versions that are unique, increasing, and higher than all observed ones.
pub struct HybridClock {
    /// Milliseconds and counter of the last version, without the node.
    last: AtomicU64,
    /// The same for [`HybridClock::next_counted`].
    last_counted: AtomicU64,
    node: u64,
    wall: Arc<dyn WallClock>,
    monotonic: Arc<dyn MonotonicClock>,
    /// The start of the monotonic clock.
    started_at: Instant,
    /// Cluster time minus the monotonic clock, in nanoseconds; [`NO_CLUSTER_TIME`] without a cluster.
    cluster_offset_ns: AtomicI64,
    /// The maximum difference between the wall clock and cluster time, in nanoseconds.
    max_skew_ns: AtomicI64,
}

/// Marks a node without cluster time, which uses its wall clock.
const NO_CLUSTER_TIME: i64 = i64::MIN;
const NS_PER_MS: i64 = 1_000_000;

fn millis(ns: i64) -> u64 {
    u64::try_from(ns / NS_PER_MS).unwrap_or(0)
}

/// The milliseconds and the lowest counter of the versions that are issued at a time.
fn first_count_at(ns: i64) -> u64 {
    let fraction = ((ns.max(0) % NS_PER_MS) << FRACTION_BITS) / NS_PER_MS;
    (millis(ns) << COUNTER_BITS) | (fraction.unsigned_abs() << (COUNTER_BITS - FRACTION_BITS))
}

impl HybridClock {
    /// Creates a node's clock. Only the low 10 bits of `node` are used.
    #[must_use]
    pub fn new(node: u64, wall: Arc<dyn WallClock>, monotonic: Arc<dyn MonotonicClock>) -> Self {
        Self {
            last: AtomicU64::new(0),
            last_counted: AtomicU64::new(0),
            node: node & ((1 << NODE_BITS) - 1),
            wall,
            started_at: monotonic.now(),
            monotonic,
            cluster_offset_ns: AtomicI64::new(NO_CLUSTER_TIME),
            max_skew_ns: AtomicI64::new(0),
        }
    }

    /// Sets cluster time, in nanoseconds since 1970, and the maximum skew of the wall clock from it, in milliseconds.
    /// Cluster time advances with the monotonic clock, so a jump of the wall clock is detected when the next version is
    /// issued, without waiting for the next cluster message.
    pub fn set_cluster_time(&self, now_ns: i64, max_skew_ms: u64) {
        let max_skew_ms = i64::try_from(max_skew_ms).unwrap_or(i64::MAX);
        let max_skew_ns = max_skew_ms.saturating_mul(NS_PER_MS);
        self.max_skew_ns.store(max_skew_ns, Ordering::Relaxed);
        let ahead_ns = now_ns
            .saturating_sub(self.monotonic_ns())
            .max(NO_CLUSTER_TIME + 1);
        self.cluster_offset_ns.store(ahead_ns, Ordering::Relaxed);
    }

    /// Initialises cluster time from the wall clock, until [`HybridClock::set_cluster_time`] supplies the real one.
    pub fn join_cluster(&self, max_skew_ms: u64) {
        self.set_cluster_time(self.wall.now_ns(), max_skew_ms);
    }

    fn monotonic_ns(&self) -> i64 {
        let elapsed = self
            .monotonic
            .now()
            .saturating_duration_since(self.started_at);
        i64::try_from(elapsed.as_nanos()).unwrap_or(i64::MAX)
    }

    /// Cluster time in nanoseconds since 1970.
    fn cluster_now_ns(&self) -> Option<i64> {
        let ahead_ns = self.cluster_offset_ns.load(Ordering::Relaxed);
        (ahead_ns != NO_CLUSTER_TIME).then(|| self.monotonic_ns().saturating_add(ahead_ns))
    }

    /// The next version.
    pub fn next(&self) -> Version {
        self.advance(&self.last, first_count_at(self.now_ns()))
    }

    /// A version in the millisecond of the next one, whose counter starts at zero and counts only these calls. Migrated
    /// versions have no room for a larger counter.
    pub(crate) fn next_counted(&self) -> Version {
        self.advance(&self.last_counted, self.next().millis() << COUNTER_BITS)
    }

    fn advance(&self, last: &AtomicU64, lowest: u64) -> Version {
        let step = |last: u64| lowest.max(last + 1);
        let update = last.try_update(Ordering::AcqRel, Ordering::Acquire, |last| Some(step(last)));
        let (Ok(previous) | Err(previous)) = update;
        Version((step(previous) << NODE_BITS) | self.node)
    }

    /// The last version that was issued or observed. Does not advance the clock.
    #[must_use]
    pub fn newest(&self) -> Version {
        Version((self.last.load(Ordering::Acquire) << NODE_BITS) | self.node)
    }

    /// Returns how many milliseconds the wall clock is ahead of cluster time, or `None` if it is within the maximum
    /// skew.
    #[must_use]
    pub fn excess_skew_ms(&self) -> Option<i64> {
        let ahead_ns = self.wall.now_ns().saturating_sub(self.cluster_now_ns()?);
        self.exceeds_max_skew(ahead_ns)
            .then_some(ahead_ns / NS_PER_MS)
    }

    fn exceeds_max_skew(&self, ahead_ns: i64) -> bool {
        ahead_ns.saturating_abs() > self.max_skew_ns.load(Ordering::Relaxed)
    }

    /// Makes all later versions higher than `version`.
    pub fn observe(&self, version: Version) {
        self.last
            .fetch_max(version.0 >> NODE_BITS, Ordering::AcqRel);
    }

    /// Advances the clock past a version from another node, but no further than cluster time plus the maximum skew, so
    /// that one wrong clock cannot advance all others. Returns false if `version` is beyond that bound.
    pub fn observe_within_bound(&self, version: Version) -> bool {
        let now_ns = self.cluster_now_ns().unwrap_or_else(|| self.wall.now_ns());
        let latest_ms = millis(now_ns.saturating_add(self.max_skew_ns.load(Ordering::Relaxed)));
        if version.millis() <= latest_ms {
            self.observe(version);
            return true;
        }
        self.observe(Version(latest_ms << (NODE_BITS + COUNTER_BITS)));
        false
    }

    /// Like [`HybridClock::now_ns`], in milliseconds.
    #[must_use]
    pub fn now_ms(&self) -> u64 {
        millis(self.now_ns())
    }

    /// Returns the wall clock time in nanoseconds since 1970, or cluster time if the wall clock is too far from it.
    #[must_use]
    pub fn now_ns(&self) -> i64 {
        let wall_ns = self.wall.now_ns();
        match self.cluster_now_ns() {
            Some(cluster_ns) if self.exceeds_max_skew(wall_ns.saturating_sub(cluster_ns)) => {
                cluster_ns
            }
            _ => wall_ns,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A wall clock and a monotonic clock that the test controls.
    struct ManualClock {
        wall_ns: AtomicI64,
        elapsed_ms: AtomicU64,
        started_at: Instant,
    }

    impl ManualClock {
        fn at_ms(wall_ms: i64) -> Arc<Self> {
            Arc::new(Self {
                wall_ns: AtomicI64::new(wall_ms * NS_PER_MS),
                elapsed_ms: AtomicU64::new(0),
                started_at: Instant::now(),
            })
        }

        fn set_ms(&self, wall_ms: i64) {
            self.wall_ns.store(wall_ms * NS_PER_MS, Ordering::Relaxed);
        }

        fn advance_ms(&self, ms: i64) {
            self.wall_ns.fetch_add(ms * NS_PER_MS, Ordering::Relaxed);
            self.elapsed_ms.fetch_add(ms as u64, Ordering::Relaxed);
        }

        fn clock(self: &Arc<Self>, node: u64) -> HybridClock {
            HybridClock::new(node, self.clone(), self.clone())
        }
    }

    impl WallClock for ManualClock {
        fn now_ns(&self) -> i64 {
            self.wall_ns.load(Ordering::Relaxed)
        }
    }

    impl MonotonicClock for ManualClock {
        fn now(&self) -> Instant {
            self.started_at + Duration::from_millis(self.elapsed_ms.load(Ordering::Relaxed))
        }
    }

    fn version_at_ms(ms: u64) -> Version {
        Version(ms << (NODE_BITS + COUNTER_BITS))
    }

    #[test]
    fn versions_increase_when_wall_clock_stalls_or_rewinds() {
        let time_source = ManualClock::at_ms(5_000);
        let clock = time_source.clock(3);
        let first = clock.next();
        let second = clock.next();
        time_source.set_ms(1_000);
        let third = clock.next();
        assert!(first < second && second < third);
        assert_eq!(first.millis(), 5_000);
    }

    /// A client that got an answer from one node can reach another before the millisecond ends.
    #[test]
    fn versions_of_two_nodes_follow_real_time_within_a_millisecond() {
        let time_source = ManualClock::at_ms(5_000);
        let clocks = [3, 2, 1].map(|node| time_source.clock(node));
        let mut versions = Vec::new();
        for clock in clocks.iter().cycle().take(60) {
            versions.extend((0..5).map(|_| clock.next()));
            time_source.wall_ns.fetch_add(16_000, Ordering::Relaxed);
        }
        assert!(versions.is_sorted_by(|a, b| a < b), "{versions:?}");
        assert!(versions.iter().all(|version| version.millis() == 5_000));
    }

    #[test]
    fn copied_writes_late_in_one_millisecond_keep_their_order() {
        let time_source = ManualClock::at_ms(5_000);
        time_source.wall_ns.fetch_add(990_000, Ordering::Relaxed);
        let clock = time_source.clock(1);
        let migration = migrated::MigrationVersions::new(1, clock.next());
        let versions = [(); 15].map(|()| migration.for_copy(clock.next_counted()));
        assert!(versions.is_sorted_by(|a, b| a < b), "{versions:?}");
    }

    #[test]
    fn next_version_exceeds_observed_version() {
        let clock = ManualClock::at_ms(0).clock(1);
        let far_future = Version(u64::MAX >> 8);
        clock.observe(far_future);
        assert!(clock.next() > far_future);
    }

    #[test]
    fn skewed_wall_clock_is_replaced_by_cluster_time() {
        let now_ms = |cluster_ms: i64| {
            let clock = ManualClock::at_ms(1_000_000).clock(1);
            clock.set_cluster_time(cluster_ms * NS_PER_MS, 10_000);
            clock.next().millis()
        };
        assert_eq!(now_ms(1_000_000), 1_000_000);
        assert_eq!(
            now_ms(1_005_000),
            1_000_000,
            "within the bound the wall clock is used"
        );
        assert_eq!(now_ms(995_000), 1_000_000);
        assert_eq!(now_ms(1_300_000), 1_300_000);
        assert_eq!(now_ms(700_000), 700_000);
        let clock = ManualClock::at_ms(1_000_000).clock(1);
        clock.set_cluster_time(1_002_000 * NS_PER_MS, 10_000);
        assert!(clock.observe_within_bound(version_at_ms(1_011_000)));
        assert_eq!(clock.next().millis(), 1_011_000);
        assert!(!clock.observe_within_bound(version_at_ms(9_000_000)));
        assert_eq!(clock.next().millis(), 1_012_000);
    }

    #[test]
    fn wall_clock_jump_in_cluster_does_not_affect_versions() {
        for jump_ms in [3_600_000, -3_600_000] {
            let time_source = ManualClock::at_ms(10_000_000);
            let clock = time_source.clock(1);
            clock.join_cluster(10_000);
            time_source.advance_ms(1_000);
            time_source.set_ms(10_001_000 + jump_ms);
            assert_eq!(clock.next().millis(), 10_001_000, "{jump_ms}");
            assert_eq!(clock.excess_skew_ms(), Some(jump_ms));
            time_source.advance_ms(60_000);
            assert_eq!(clock.next().millis(), 10_061_000, "{jump_ms}");
            // Once corrected, the wall clock is used again.
            time_source.set_ms(10_061_500);
            assert_eq!(clock.next().millis(), 10_061_500);
            assert_eq!(clock.excess_skew_ms(), None);
        }
    }

    #[test]
    fn skew_is_reported_only_beyond_bound() {
        let clock = ManualClock::at_ms(5_000).clock(1);
        assert_eq!(clock.excess_skew_ms(), None, "no cluster time is set");
        clock.set_cluster_time(4_100 * NS_PER_MS, 1_000);
        assert_eq!(clock.excess_skew_ms(), None);
        clock.set_cluster_time(3_999 * NS_PER_MS, 1_000);
        assert_eq!(clock.excess_skew_ms(), Some(1_001));
    }

    #[test]
    fn two_nodes_never_issue_same_version() {
        let time_source = ManualClock::at_ms(7);
        let (a, b) = (time_source.clock(1), time_source.clock(2));
        assert_ne!(a.next(), b.next());
    }
}
