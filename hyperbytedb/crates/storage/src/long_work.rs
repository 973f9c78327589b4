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
const TURN: Duration = Duration::from_micros(200);
/// The time that background work has between two pauses. It keeps a sixth of the time, however many queries run.
const BACKGROUND_TURN: Duration = Duration::from_millis(4);
const BACKGROUND_PAUSE: Duration = Duration::from_millis(20);

/// The number of times that a long query has waited for its processor for a time slice or longer.
static WAITS: AtomicU64 = AtomicU64::new(0);

#[derive(Clone, Copy)]
enum Turn {
    /// Short work is never interrupted.
    Short,
    Long {
        began: Instant,
    },
    Background {
        began: Instant,
        waits: u64,
    },
}

thread_local! {
    static CURRENT: Cell<Turn> = const { Cell::new(Turn::Short) };
}

/// Marks the work of this thread as long from now on.
pub fn begin() {
    CURRENT.set(Turn::Long {
        began: Instant::now(),
    });
}

/// Marks the work of this thread as background work from now on.
pub(crate) fn begin_in_background() {
    CURRENT.set(Turn::Background {
        began: Instant::now(),
        waits: WAITS.load(Ordering::Relaxed),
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
        Turn::Long { began } if began.elapsed() >= TURN => {
            let yielded = Instant::now();
            std::thread::yield_now();
            if yielded.elapsed() >= TURN {
                WAITS.fetch_add(1, Ordering::Relaxed);
                seek_idle_processor();
            }
            begin();
        }
        Turn::Background { began, waits } if began.elapsed() >= BACKGROUND_TURN => {
            if waits != WAITS.load(Ordering::Relaxed) {
                std::thread::sleep(BACKGROUND_PAUSE);
            }
            begin_in_background();
        }
        _ => {}
    }
}
