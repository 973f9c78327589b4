//! Lets tests delay the workers, and hold them between two jobs. Without the feature `test-hooks`, the gate is always
//! open.

use std::sync::LazyLock;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

/// The milliseconds that each worker sleeps before each job. A test that asserts before a worker is done then fails
/// every time, and not only on a busy machine.
const DELAY_VARIABLE: &str = "HYPERBYTEDB_TEST_WORKER_DELAY_MS";

static DELAY: LazyLock<Option<Duration>> = LazyLock::new(|| {
    let text = std::env::var(DELAY_VARIABLE).ok()?;
    let milliseconds = text
        .parse()
        .unwrap_or_else(|error| panic!("{DELAY_VARIABLE}={text}: {error}"));
    Some(Duration::from_millis(milliseconds))
});

/// Every worker passes this gate before a job. The only exception is the WAL's writer, for which each write waits.
#[derive(Default)]
pub(crate) struct WorkerGate {
    counts: Mutex<Counts>,
    changed: Condvar,
}

/// At least one of them is 0.
#[derive(Default)]
struct Counts {
    jobs: usize,
    pauses: usize,
}

/// A job runs until this is dropped. It must cover all that the job does, including the wake-up of other workers.
#[must_use]
pub(crate) struct RunningJob<'a>(&'a WorkerGate);

/// No job runs until this is dropped.
#[cfg(feature = "test-hooks")]
#[must_use]
pub struct PausedWorkers<'a>(&'a WorkerGate);

impl WorkerGate {
    /// Waits until a job may begin.
    pub fn begin_job(&self) -> RunningJob<'_> {
        if cfg!(feature = "test-hooks") {
            if let Some(delay) = *DELAY {
                std::thread::sleep(delay);
            }

            let mut counts = self.counts.lock();
            self.changed
                .wait_while(&mut counts, |counts| counts.pauses > 0);
            counts.jobs += 1;
        }
        RunningJob(self)
    }

    /// Waits for a moment at which no job runs, and lets none begin from then on. Until that moment jobs may still begin,
    /// because a running job may wait for them, as a compaction does for a flush. Returns `None` if there is no such moment
    /// before the deadline.
    #[cfg(feature = "test-hooks")]
    pub fn pause(&self, deadline: std::time::Instant) -> Option<PausedWorkers<'_>> {
        let mut counts = self.counts.lock();
        self.changed
            .wait_while_until(&mut counts, |counts| counts.jobs > 0, deadline);
        if counts.jobs > 0 {
            return None;
        }

        counts.pauses += 1;
        Some(PausedWorkers(self))
    }
}

impl Drop for RunningJob<'_> {
    fn drop(&mut self) {
        if cfg!(feature = "test-hooks") {
            self.0.counts.lock().jobs -= 1;
            self.0.changed.notify_all();
        }
    }
}

#[cfg(feature = "test-hooks")]
impl Drop for PausedWorkers<'_> {
    fn drop(&mut self) {
        self.0.counts.lock().pauses -= 1;
        self.0.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use test_support::wait;

    use super::*;

    #[test]
    fn pause_lets_a_job_begin_for_which_a_running_one_waits() {
        let gate = WorkerGate::default();
        let compaction = gate.begin_job();

        std::thread::scope(|scope| {
            let pause = scope.spawn(|| gate.pause(Instant::now() + wait::DEADLINE).is_some());
            wait::until_true("the pause waits", || gate.changed.notify_one());

            let flush = scope.spawn(|| drop(gate.begin_job()));
            flush.join().unwrap();
            assert!(!pause.is_finished());

            drop(compaction);
            assert!(pause.join().unwrap());
        });
    }
}
