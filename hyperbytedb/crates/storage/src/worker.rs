//! Threads of the engine that work until they are told to stop and report their panics.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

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
struct PanicReport {
    name: &'static str,
    panicked: PanickedWorkers,
}

impl Drop for PanicReport {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.panicked.0.lock().push(self.name);
        }
    }
}

/// A running thread.
pub(crate) struct Worker(JoinHandle<()>);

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
                let _on_panic = PanicReport { name, panicked };
                run();
            })
            .map_err(|error| {
                StorageError::Stopped(format!("cannot start thread {name}: {error}"))
            })?;
        Ok(Self(thread))
    }

    /// Waits for the thread to end, after it was told to stop.
    pub fn join(self) {
        // The panic was recorded and printed when it happened.
        let _panicked = self.0.join();
    }
}

/// The niceness of background work, which gives requests priority on the processors.
const NICENESS: i32 = 10;

/// Runs work in a thread of its own and waits for its end, so that a panic affects nothing else. Background work gets a
/// smaller share of the processors.
///
/// # Errors
/// When the operating system cannot start a thread.
pub(crate) fn apart<T: Send>(
    name: &'static str,
    in_background: bool,
    run: impl FnOnce() -> T + Send,
) -> std::io::Result<std::thread::Result<T>> {
    let run = || {
        if in_background {
            // Applies to this thread only. If it fails, the work takes its full share, which does no harm while
            // processors are idle.
            let _as_before = rustix::process::nice(NICENESS);
            long_work::begin_in_background();
        }
        run()
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name(name.to_string());
        thread.spawn_scoped(scope, run).map(|thread| thread.join())
    })
}

/// Wakes threads that poll for work at intervals, and stops them.
#[derive(Default)]
pub(crate) struct Signal {
    calls: Mutex<u64>,
    called: Condvar,
    stopped: AtomicBool,
}

impl Signal {
    /// Wakes them now.
    pub fn call(&self) {
        *self.calls.lock() += 1;
        self.called.notify_all();
    }

    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Release);
        self.call();
    }

    pub fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Acquire)
    }

    /// The number of notifications so far. A thread that reads it, polls for work and then waits misses none.
    pub fn calls(&self) -> u64 {
        *self.calls.lock()
    }

    /// Waits until the notification count exceeds `calls`, or for `time`.
    pub fn wait(&self, calls: u64, time: Duration) {
        let mut now = self.calls.lock();
        if *now == calls && !self.is_stopped() {
            self.called.wait_for(&mut now, time);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_death_of_a_worker_shows() {
        let panicked = PanickedWorkers::default();
        let well = Worker::start("well", &panicked, || {}).unwrap();
        let ill = Worker::start("ill", &panicked, || panic!("a test's")).unwrap();
        well.join();
        ill.join();
        assert_eq!(panicked.names(), ["ill"]);
    }
}
