//! Makes mimalloc return free memory to the system when the node is idle.
//!
//! mimalloc has no thread of its own, and keeps free memory in two places until a caller makes it look there:
//!
//! - **Free pages** are purged after a second, but only when a thread looks for them. The purger looks each second.
//! - **Each thread's own pages** hold a reserve for every size class, and the blocks that other threads have freed. After
//!   a load that is 5 to 25 MiB per thread, and only that thread can release it. When the node is idle, the purger asks
//!   the runtime's threads to do so. Other threads that allocate much end when they run out of work.
//!
//! A busy node keeps its reserves, because every page that it returned would soon cost a page fault.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use daemon::allocator::{PURGE_DELAY, purge_expired_pages, release_thread_memory};
use daemon::worker::Worker;
use rustix::time::{ClockId, clock_gettime};
use tokio::runtime::Handle;

use crate::huge_pages::{pause_huge_pages, resume_huge_pages};

/// A node that uses at least this much CPU time between two checks is busy.
const BUSY_CPU_TIME: Duration = Duration::from_millis(50);
/// After this many checks in a row without being busy, a node is idle.
const CHECKS_UNTIL_IDLE: u64 = 2;
/// Light work also leaves memory behind, so an idle node releases it again after this many checks.
const CHECKS_BETWEEN_RELEASES: u64 = 10;
/// Long enough for the runtime to wake another thread for the next task.
const WAKE_UP_TIME: Duration = Duration::from_millis(1);
/// More threads than periodic work keeps alive in the blocking pool. The others end by themselves.
const MAX_IDLE_BLOCKING_THREADS: usize = 16;

/// How often the runtime's threads have been asked to release their memory.
static RELEASE_REQUESTS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// The value of `RELEASE_REQUESTS` when this thread last checked it.
    static SEEN_REQUESTS: Cell<u64> = Cell::new(RELEASE_REQUESTS.load(Ordering::Relaxed));
}

/// Releases the free memory of this thread if the purger has asked for it. The runtime calls this before a thread parks.
pub fn release_thread_memory_if_requested() {
    let requests = RELEASE_REQUESTS.load(Ordering::Relaxed);
    if SEEN_REQUESTS.replace(requests) != requests {
        release_thread_memory();
    }
}

/// Returns free memory to the system, and pauses huge pages while the node is idle.
#[derive(Default)]
pub struct MemoryPurger {
    /// The CPU time of the process at the last check.
    cpu_time: Option<Duration>,
    activity: ActivityTracker,
}

impl Worker for MemoryPurger {
    const NAME: &'static str = "memory";

    async fn run_once(&mut self) {
        purge_expired_pages();
        let now = Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default();
        let Some(before) = self.cpu_time.replace(now) else {
            return;
        };
        match self.activity.record(now.saturating_sub(before)) {
            PurgerAction::ResumeHugePages => resume_huge_pages(),
            PurgerAction::Wait => {}
            PurgerAction::PauseHugePages => pause_huge_pages(),
            PurgerAction::Release => {
                pause_huge_pages();
                request_release();
            }
        }
    }

    async fn wait_until_due(&mut self) {
        tokio::time::sleep(PURGE_DELAY).await;
    }
}

/// Wakes the runtime's threads, which release their memory when they park again. A thread that is missed does so the
/// next time it runs.
fn request_release() {
    RELEASE_REQUESTS.fetch_add(1, Ordering::Relaxed);
    let runtime = Handle::current();
    for _ in 0..runtime.metrics().num_workers() {
        // Each task blocks its thread, or else one thread would run them all.
        runtime.spawn(async { std::thread::sleep(WAKE_UP_TIME) });
    }
    // Idle threads of the blocking pool never park. They take tasks in turn, so consecutive tasks reach each of them.
    runtime.spawn(async {
        for _ in 0..MAX_IDLE_BLOCKING_THREADS {
            // Fails only when the runtime shuts down.
            let _cancelled = tokio::task::spawn_blocking(release_thread_memory).await;
        }
    });
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PurgerAction {
    ResumeHugePages,
    Wait,
    PauseHugePages,
    /// Pause huge pages and release the memory of the threads.
    Release,
}

/// Decides from the CPU time of the process whether the node is busy or idle.
#[derive(Default)]
struct ActivityTracker {
    /// The number of checks since the node was last busy.
    quiet_checks: u64,
}

impl ActivityTracker {
    /// Takes the CPU time that was used since the last check.
    fn record(&mut self, cpu_time: Duration) -> PurgerAction {
        if cpu_time >= BUSY_CPU_TIME {
            self.quiet_checks = 0;
            return PurgerAction::ResumeHugePages;
        }
        self.quiet_checks += 1;
        match self.quiet_checks.checked_sub(CHECKS_UNTIL_IDLE) {
            None => PurgerAction::Wait,
            Some(idle) if idle.is_multiple_of(CHECKS_BETWEEN_RELEASES) => PurgerAction::Release,
            Some(_) => PurgerAction::PauseHugePages,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The checks, counted from 1, at which memory is released.
    fn releases(cpu_ms: impl IntoIterator<Item = u64>) -> Vec<usize> {
        let mut tracker = ActivityTracker::default();
        let actions = cpu_ms
            .into_iter()
            .map(|ms| tracker.record(Duration::from_millis(ms)));
        let released = (1..)
            .zip(actions)
            .filter(|(_, action)| *action == PurgerAction::Release);
        released.map(|(check, _)| check).collect()
    }

    #[test]
    fn idle_node_releases_memory_soon_after_a_load_and_then_periodically() {
        let load_then_idle = [900, 900].into_iter().chain([1; 25]);
        assert_eq!(releases(load_then_idle), [4, 14, 24]);
    }

    #[test]
    fn node_with_short_pauses_between_loads_keeps_its_memory() {
        assert!(releases([900, 1].repeat(20)).is_empty());
    }
}
