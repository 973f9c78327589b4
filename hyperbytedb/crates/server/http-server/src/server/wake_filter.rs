//! Avoids needless polls in a connection's task.
//!
//! A task that waits for several futures polls all of them whenever one wakes it. The futures that end a connection,
//! such as its timer and the server's stop signal, would then take their locks several times for each request.
//!
//! The HTTP library also wakes the task while it is being polled, because it passes request bodies through a channel
//! whose two ends belong to that task. Tokio treats such a wake-up as a yield: it queues the task behind all others,
//! by which time its state has left the CPU cache, and wakes another thread to steal it.
//!
//! A [`WakeFilter`] gives a future a waker of its own. The future is polled only after that waker was used, and at
//! once if it was used during a poll.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::task::AtomicWaker;
use pin_project_lite::pin_project;

/// The maximum number of consecutive polls. A future that keeps waking itself means to let other tasks run.
const MAX_CONSECUTIVE_POLLS: usize = 2;

/// The waker was used since the last poll began.
const WOKEN: u8 = 1;
/// A poll is running, and will check for `WOKEN` when it ends.
const POLLING: u8 = 2;

/// Polls a future only when that future has been woken.
pub struct WakeFilter {
    signal: Arc<WakeSignal>,
    /// Wakes `signal`.
    waker: Waker,
}

#[derive(Default)]
struct WakeSignal {
    flags: AtomicU8,
    task: AtomicWaker,
}

impl Wake for WakeSignal {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        // If any flag was set, the task is running or has been woken already.
        if self.flags.fetch_or(WOKEN, Ordering::AcqRel) == 0 {
            self.task.wake();
        }
    }
}

impl WakeFilter {
    pub fn new() -> Self {
        let signal = Arc::<WakeSignal>::default();
        let waker = Waker::from(signal.clone());
        Self { signal, waker }
    }

    /// Waits for `future`. The first poll is always passed on, so a caller that has changed the future's state only
    /// needs to call this again.
    pub fn run<F>(&mut self, future: F) -> FilteredFuture<'_, F> {
        self.signal.flags.fetch_or(WOKEN, Ordering::AcqRel);
        FilteredFuture {
            filter: self,
            future,
        }
    }
}

pin_project! {
    /// See [`WakeFilter::run`].
    pub struct FilteredFuture<'a, F> {
        filter: &'a WakeFilter,
        #[pin]
        future: F,
    }
}

impl<F: Future> Future for FilteredFuture<'_, F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let mut this = self.project();
        let WakeFilter { signal, waker } = *this.filter;
        // Register before reading the flags, so that no wake-up is lost in between.
        signal.task.register(context.waker());
        if signal.flags.load(Ordering::Acquire) & WOKEN == 0 {
            return Poll::Pending;
        }
        for _ in 0..MAX_CONSECUTIVE_POLLS {
            signal.flags.swap(POLLING, Ordering::AcqRel);
            let polled = this.future.as_mut().poll(&mut Context::from_waker(waker));
            let is_woken = signal.flags.fetch_and(!POLLING, Ordering::AcqRel) & WOKEN != 0;
            if polled.is_ready() || !is_woken {
                return polled;
            }
        }
        context.waker().wake_by_ref();
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};
    use std::future::poll_fn;
    use std::pin::pin;
    use std::sync::atomic::AtomicUsize;

    use super::*;

    /// A task that counts its wake-ups.
    #[derive(Default)]
    struct CountingTask(AtomicUsize);

    impl Wake for CountingTask {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn future_is_polled_only_after_its_own_wake_up() {
        let task = Arc::<CountingTask>::default();
        let task_waker = Waker::from(task.clone());
        let mut context = Context::from_waker(&task_waker);
        let wakers = RefCell::new(Vec::new());
        let mut filter = WakeFilter::new();
        let mut filtered = pin!(filter.run(poll_fn(|context| {
            wakers.borrow_mut().push(context.waker().clone());
            Poll::<()>::Pending
        })));
        for round in 1..=3 {
            assert!(filtered.as_mut().poll(&mut context).is_pending());
            assert!(filtered.as_mut().poll(&mut context).is_pending());
            assert_eq!(wakers.borrow().len(), round);
            wakers.borrow()[round - 1].wake_by_ref();
            assert_eq!(task.0.load(Ordering::Relaxed), round);
        }
    }

    #[test]
    fn future_that_wakes_itself_is_polled_again_at_once_and_then_yields() {
        for (self_wakes, task_wakes) in [(1, 0), (usize::MAX, 1)] {
            let task = Arc::<CountingTask>::default();
            let task_waker = Waker::from(task.clone());
            let polls = Cell::new(0);
            let mut filter = WakeFilter::new();
            let filtered = pin!(filter.run(poll_fn(|context| {
                if polls.replace(polls.get() + 1) < self_wakes {
                    context.waker().wake_by_ref();
                }
                Poll::<()>::Pending
            })));
            assert!(
                filtered
                    .poll(&mut Context::from_waker(&task_waker))
                    .is_pending()
            );
            assert_eq!(polls.get(), MAX_CONSECUTIVE_POLLS);
            assert_eq!(task.0.load(Ordering::Relaxed), task_wakes);
        }
    }

    #[tokio::test]
    async fn no_wake_up_from_another_thread_is_lost() {
        const MESSAGES: usize = 10_000;
        let (sender, mut receiver) = tokio::sync::mpsc::channel(1);
        let thread = std::thread::spawn(move || {
            (0..MESSAGES).for_each(|number| sender.blocking_send(number).unwrap());
        });
        let mut filter = WakeFilter::new();
        for number in 0..MESSAGES {
            assert_eq!(filter.run(receiver.recv()).await, Some(number));
        }
        thread.join().unwrap();
    }
}
