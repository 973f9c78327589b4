//! Lets long-running work yield to short requests.
//!
//! Linux preempts a busy thread only at a clock tick, every 3 to 4 ms, and a query that takes a third of a millisecond
//! would have to wait for that. Threads with long work yield more often.
//!
//! A thread that yields gives up the rest of its time slice, also to background work of a lower priority. Background
//! work therefore takes pauses while long queries wait for processors.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The time that a long query works before it yields.
const TIME_SLICE: Duration = Duration::from_micros(200);
/// The time that background work has between two pauses. It keeps a sixth of the time, however many queries run.
const BACKGROUND_TIME_SLICE: Duration = Duration::from_millis(4);
const BACKGROUND_PAUSE: Duration = Duration::from_millis(20);

/// The number of times that a long query has waited for its processor for a time slice or longer.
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
        waits: u64,
    },
}

thread_local! {
    static CURRENT: Cell<WorkKind> = const { Cell::new(WorkKind::Short) };
}

/// Marks the work of this thread as long from now on.
pub fn begin() {
    CURRENT.set(WorkKind::Long {
        started_at: Instant::now(),
    });
}

/// Marks the work of this thread as background work from now on.
pub(crate) fn begin_background_work() {
    CURRENT.set(WorkKind::Background {
        started_at: Instant::now(),
        waits: CPU_WAIT_COUNT.load(Ordering::Relaxed),
    });
}

/// Lets Linux move this thread to an idle processor, which it looks for when a thread wakes. A new thread may otherwise
/// share the processor of its parent for 10 ms and more, since threads that yield often count as costly to move.
pub fn seek_idle_processor() {
    std::thread::sleep(Duration::from_micros(1));
}

/// Yields to other threads if its time slice is over. Long loops call it periodically, without holding a lock.
pub fn yield_if_due() {
    match CURRENT.get() {
        WorkKind::Long { started_at } if started_at.elapsed() >= TIME_SLICE => {
            let yielded_at = Instant::now();
            std::thread::yield_now();
            if yielded_at.elapsed() >= TIME_SLICE {
                CPU_WAIT_COUNT.fetch_add(1, Ordering::Relaxed);
                seek_idle_processor();
            }
            begin();
        }
        WorkKind::Background { started_at, waits }
            if started_at.elapsed() >= BACKGROUND_TIME_SLICE =>
        {
            if waits != CPU_WAIT_COUNT.load(Ordering::Relaxed) {
                std::thread::sleep(BACKGROUND_PAUSE);
            }
            begin_background_work();
        }
        _ => {}
    }
}
