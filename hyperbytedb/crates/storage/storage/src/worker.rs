//! The engine's worker threads. They run until stopped, and their panics are recorded for `/health`.
//!
//! - `wal-writer`: group commit; the only thread that appends entries to the WAL.
//! - `memtable-merge`: merges small sorted runs in memory, on a temporary thread.
//! - `flush`: writes memtables to files, on temporary threads that return their memory.
//! - `compaction`: a configurable number of threads. Each runs one job at a time on a temporary `merge` thread. A
//!   table never has two concurrent jobs.
//! - `deletes`: after a delete, removes empty series from the index.
//! - `retention`: removes files that are expired or completely deleted.
//! - `scrub`: verifies the checksums of every file once a week, and those of a corrupt file after it has changed. In a
//!   cluster it quarantines corrupt files, and takes back lost ones.
//! - `orphan-sweep`: renames orphans after the start, if there are many files.
//! - `summaries`: summarizes settled files, on a temporary `summarize` thread.
//! - `ballast`: reserves disk space, and ends once it has.
//! - `file-purger`: removes replaced files after their last reader is done.

mod gate;

#[cfg(feature = "test-hooks")]
pub use gate::PausedWorkers;
pub(crate) use gate::WorkerGate;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use crossbeam_channel::{Receiver, Select};
use parking_lot::{Condvar, Mutex};

use crate::error::{Result, StorageError};
use crate::long_work;

/// The names of workers that have panicked.
#[derive(Debug, Clone, Default)]
pub(crate) struct PanickedWorkers(Arc<Mutex<Vec<&'static str>>>);

impl PanickedWorkers {
    /// The names, in the order of the panics.
    pub fn names(&self) -> Vec<&'static str> {
        self.0.lock().clone()
    }
}

/// Records the panic of its worker.
struct PanicGuard {
    name: &'static str,
    panicked: PanickedWorkers,
}

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.panicked.0.lock().push(self.name);
        }
    }
}

/// A running thread.
pub(crate) struct Worker {
    #[cfg(feature = "test-hooks")]
    name: &'static str,
    thread: JoinHandle<()>,
}

impl Worker {
    /// Starts a thread.
    ///
    /// # Errors
    /// When the operating system cannot start a thread.
    pub fn start(
        name: &'static str,
        panicked: &PanickedWorkers,
        run: impl FnOnce() + Send + 'static,
    ) -> Result<Self> {
        let panicked = panicked.clone();
        let thread = std::thread::Builder::new()
            .name(name.to_string())
            .spawn(move || {
                let _on_panic = PanicGuard { name, panicked };
                run();
            })
            .map_err(|error| {
                StorageError::Stopped(format!("cannot start thread {name}: {error}"))
            })?;
        Ok(Self {
            #[cfg(feature = "test-hooks")]
            name,
            thread,
        })
    }

    #[cfg(feature = "test-hooks")]
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Returns `None` once the worker has ended.
    #[cfg(feature = "test-hooks")]
    pub fn running_thread(&self) -> Option<std::thread::ThreadId> {
        (!self.thread.is_finished()).then(|| self.thread.thread().id())
    }

    /// Waits for the thread to end, after it was told to stop.
    pub fn join(self) {
        // The panic was recorded and printed when it happened.
        let _panicked = self.thread.join();
    }
}

/// The niceness of background work, which gives requests priority on the CPU.
const NICENESS: i32 = 10;

/// Runs work on its own thread and waits for it, so that a panic affects nothing else. Background work runs at a lower
/// CPU priority.
///
/// # Errors
/// When the operating system cannot start a thread.
pub(crate) fn run_isolated<T: Send>(
    name: &'static str,
    in_background: bool,
    run: impl FnOnce() -> T + Send,
) -> std::io::Result<std::thread::Result<T>> {
    let run = || {
        if in_background {
            long_work::lower_priority(NICENESS);
            long_work::begin_background_work();
        }
        run()
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name(name.to_string());
        thread.spawn_scoped(scope, run).map(|thread| thread.join())
    })
}

/// Returns a selector that waits for a message without taking it. The message thus stays in its queue until its job has
/// begun, and a test that waits for the workers finds it in one of the two places.
pub(crate) fn watch_queue<T>(queue: &Receiver<T>) -> Select<'_> {
    let mut messages = Select::new();
    messages.recv(queue);
    messages
}

/// Wakes threads that poll for work at intervals, and stops them.
#[derive(Default)]
pub(crate) struct WorkerSignal {
    generation: Mutex<u64>,
    notified: Condvar,
    stopped: AtomicBool,
    /// The generation at which each worker has last begun to poll.
    #[cfg(feature = "test-hooks")]
    polled: Mutex<foldhash::HashMap<std::thread::ThreadId, u64>>,
}

impl WorkerSignal {
    /// Wakes all waiting threads.
    pub fn notify(&self) {
        *self.generation.lock() += 1;
        self.notified.notify_all();
    }

    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Release);
        self.notify();
    }

    pub fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Acquire)
    }

    /// The number of notifications so far.
    pub fn generation(&self) -> u64 {
        *self.generation.lock()
    }

    /// Returns the generation. To avoid missing a notification, a worker calls this within its job, before it polls for
    /// work, and passes the result to `wait`.
    pub fn begin_poll(&self) -> u64 {
        let generation = self.generation();
        #[cfg(feature = "test-hooks")]
        self.polled
            .lock()
            .insert(std::thread::current().id(), generation);
        generation
    }

    /// Returns true if a worker has not begun to poll since its start, or since the last notification.
    #[cfg(feature = "test-hooks")]
    pub fn has_news_for(&self, worker: std::thread::ThreadId) -> bool {
        let generation = self.generation();
        self.polled.lock().get(&worker) != Some(&generation)
    }

    /// Waits until the notification count exceeds `generation`, or for `timeout`.
    pub fn wait(&self, generation: u64, timeout: Duration) {
        let mut current = self.generation.lock();
        if *current == generation && !self.is_stopped() {
            self.notified.wait_for(&mut current, timeout);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn worker_panic_is_recorded() {
        let panicked = PanickedWorkers::default();
        let healthy = Worker::start("healthy", &panicked, || {}).unwrap();
        let failing = Worker::start("failing", &panicked, || panic!("test panic")).unwrap();
        healthy.join();
        failing.join();
        assert_eq!(panicked.names(), ["failing"]);
    }
}
