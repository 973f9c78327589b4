//! Lets tests wait for the workers, and hold them. It exists only with the feature `test-hooks`.

use std::time::{Duration, Instant};

use super::Engine;
use crate::flush::schedule::is_first_attempt_due;
use crate::worker::PausedWorkers;

/// Only a worker that hangs takes this long, even on a busy machine.
const DEADLINE: Duration = Duration::from_secs(180);
/// The time that the workers get between two looks at their jobs.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

impl Engine {
    /// Waits until no worker runs a job, and holds all of them until the result is dropped. Writes and reads go on, but
    /// whatever waits for a worker must not be called meanwhile.
    ///
    /// # Panics
    /// If jobs run for minutes without a break.
    pub fn pause_workers(&self) -> PausedWorkers<'_> {
        let paused = self.state.worker_gate.pause(Instant::now() + DEADLINE);
        paused.expect("a moment at which no worker runs a job")
    }

    /// Waits until no job is due or running. A job is due if its worker has been told of it, and a flush also if the
    /// age or the size of the points calls for it. A job that waits for its next attempt, or for its worker's next
    /// periodic search, is not due. Neither is the removal of a file that a reader holds.
    ///
    /// # Panics
    /// If the workers are still busy after minutes.
    pub fn wait_until_idle(&self) {
        let deadline = Instant::now() + DEADLINE;
        while let Some(name) = self.worker_with_due_job() {
            assert!(
                Instant::now() < deadline,
                "the worker {name} still has a job after {DEADLINE:?}"
            );
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn worker_with_due_job(&self) -> Option<&'static str> {
        // Without the pause, a worker could hand a job to one that has already been looked at.
        let _paused = self.pause_workers();

        let state = &self.state;
        let has_due_job = |name: &'static str, thread| match name {
            "wal-writer" => false,
            "orphan-sweep" => true,
            "memtable-merge" => !state.merge_queue.is_empty(),
            "file-purger" => !state.inventory.purge.is_empty(),
            "deletes" => state.deletes.has_pending(),
            "flush" => state.flush.is_requested() || is_first_attempt_due(state),
            "compaction" => state.compaction.signal.has_news_for(thread),
            "retention" => state.retention.signal.has_news_for(thread),
            "scrub" => state.scrub.has_news_for(thread),
            "summaries" => state.summaries.signal.has_news_for(thread),
            "ballast" => state.ballast.signal.has_news_for(thread),
            _ => unreachable!("say here when the worker {name} has a job"),
        };

        self.workers
            .iter()
            .filter_map(|worker| Some((worker.name(), worker.running_thread()?)))
            .find(|(name, thread)| has_due_job(name, *thread))
            .map(|(name, _)| name)
    }
}
