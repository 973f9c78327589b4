//! Work that an operator's command starts and then polls, because it may take hours.

use std::time::Duration;

use parking_lot::Mutex;
use proto::ClusterError;
use tokio::time::Instant;

/// A result that nobody has asked for in this time belongs to an abandoned command, and a new one starts afresh.
const RESULT_LIFETIME: Duration = Duration::from_secs(5);
const STARTING: &str = "checking the other members";

/// The state of one kind of work. A task carries it out.
#[derive(Debug, Default)]
pub struct Job(Mutex<JobState>);

#[derive(Debug, Default)]
enum JobState {
    #[default]
    Idle,
    Requested,
    Running(String),
    Ended(Instant, Result<(), ClusterError>),
}

impl Job {
    /// Requests the work unless it is under way. Returns its progress, or `None` once it has succeeded.
    ///
    /// # Errors
    /// When the work has failed.
    pub fn poll(&self) -> Result<Option<String>, ClusterError> {
        let mut state = self.0.lock();
        match std::mem::take(&mut *state) {
            JobState::Ended(at, result) if at.elapsed() < RESULT_LIFETIME => result.map(|()| None),
            JobState::Running(progress) => {
                *state = JobState::Running(progress.clone());
                Ok(Some(progress))
            }
            JobState::Idle | JobState::Requested | JobState::Ended(..) => {
                *state = JobState::Requested;
                Ok(Some(STARTING.into()))
            }
        }
    }

    /// Takes the request, and returns true if there was one.
    pub fn start(&self) -> bool {
        let mut state = self.0.lock();
        let is_requested = matches!(*state, JobState::Requested);
        if is_requested {
            *state = JobState::Running(STARTING.into());
        }
        is_requested
    }

    pub fn report(&self, progress: String) {
        tracing::info!("{progress}");
        *self.0.lock() = JobState::Running(progress);
    }

    pub fn end(&self, result: Result<(), ClusterError>) {
        *self.0.lock() = JobState::Ended(Instant::now(), result);
    }
}
