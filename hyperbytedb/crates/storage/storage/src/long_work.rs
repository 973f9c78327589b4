//! Lets long-running work yield to short requests.
//!
//! Linux preempts a busy thread only at a clock tick, every 3 to 4 ms, which is a long wait for a query that takes
//! 0.3 ms. Threads with long-running work therefore yield voluntarily, more often than that.
//!
//! A thread that yields may lose the rest of its time slice to low-priority background work. Background work therefore
//! pauses while long queries are waiting for a processor.

use std::cell::Cell;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The time that a long query works before it yields.
const TIME_SLICE: Duration = Duration::from_micros(200);
/// How long background work runs between pauses. It gets at least a sixth of the time, however many queries run.
const BACKGROUND_TIME_SLICE: Duration = Duration::from_millis(4);
const BACKGROUND_PAUSE: Duration = Duration::from_millis(20);

/// Only a build for tests reads this; see [`keeps_normal_priority`].
const NORMAL_PRIORITY_VARIABLE: &str = "HYPERBYTEDB_TEST_NORMAL_PRIORITY";

/// Counts how often a long query had to wait at least one time slice to get its processor back.
static CPU_WAIT_COUNT: AtomicU64 = AtomicU64::new(0);

#[derive(Clone, Copy)]
enum WorkKind {
    /// Short work is never interrupted.
    Short,
    Long {
        started_at: Instant,
    },
    Background {
        started_at: Instant,
        cpu_wait_count: u64,
    },
}

thread_local! {
    static CURRENT_WORK: Cell<WorkKind> = const { Cell::new(WorkKind::Short) };
}

/// Returns true if a test wants no work to have a low priority. Many tests share few processors, where such work could
/// wait for minutes.
#[must_use]
pub fn keeps_normal_priority() -> bool {
    static IS_SET: LazyLock<bool> =
        LazyLock::new(|| std::env::var_os(NORMAL_PRIORITY_VARIABLE).is_some());

    cfg!(feature = "test-hooks") && *IS_SET
}

/// Adds to the nice value of this thread, and of the threads that it starts later. That cannot be taken back.
pub fn lower_priority(niceness: i32) {
    if !keeps_normal_priority() {
        // If the call is refused, the work keeps its normal share of the processors, which is harmless.
        let _refused = rustix::process::nice(niceness);
    }
}

/// Marks the work of this thread as long from now on.
pub fn begin() {
    CURRENT_WORK.set(WorkKind::Long {
        started_at: Instant::now(),
    });
}

/// Marks the work of this thread as background work from now on.
pub(crate) fn begin_background_work() {
    CURRENT_WORK.set(WorkKind::Background {
        started_at: Instant::now(),
        cpu_wait_count: CPU_WAIT_COUNT.load(Ordering::Relaxed),
    });
}

/// Sleeps briefly, because Linux looks for an idle processor when a thread wakes. A new thread may otherwise share the
/// processor of its parent for 10 ms or more, since Linux avoids moving threads that yield often.
pub fn move_to_idle_processor() {
    std::thread::sleep(Duration::from_micros(1));
}

/// Yields if the time slice of this thread is over. Long loops call it periodically, without holding a lock.
pub fn yield_if_due() {
    match CURRENT_WORK.get() {
        WorkKind::Long { started_at } if started_at.elapsed() >= TIME_SLICE => {
            let yielded_at = Instant::now();
            std::thread::yield_now();
            if yielded_at.elapsed() >= TIME_SLICE {
                CPU_WAIT_COUNT.fetch_add(1, Ordering::Relaxed);
                move_to_idle_processor();
            }
            begin();
        }
        WorkKind::Background {
            started_at,
            cpu_wait_count,
        } if started_at.elapsed() >= BACKGROUND_TIME_SLICE => {
            if cpu_wait_count != CPU_WAIT_COUNT.load(Ordering::Relaxed) {
                std::thread::sleep(BACKGROUND_PAUSE);
            }
            begin_background_work();
        }
        _ => {}
    }
}
