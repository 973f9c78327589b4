//! Keeps the Iceberg tables current.
//!
//! The worker runs one job at a time, on a low-priority thread, and never touches the location itself. A location that
//! hangs therefore delays neither the start nor the shutdown of the node, nor the metrics.
//!
//! The time of the last complete export is stored at the location, because that is the only place that survives both a
//! restart and a change of leader. Every node reads it, so every node reports the lag, even if none exports. Until a
//! node has read it, the lag is unknown, which counts as infinite.

mod job;
pub(crate) mod schedule;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use config::Config;
use daemon::worker::Worker;
use replication::Cluster;
use services::statements::spawn_query;
use storage::Engine;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use self::job::{ExportJobs, ExportOutcome, Trigger};
use crate::status::{ExportRequestError, ExportState, ExportStatus, RunSummary};

/// How often the worker checks its schedule and its leadership.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A node that does not export reads the time of the last successful export from the location, in order to report it.
/// This is the longest interval between two such reads.
const MAX_REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// The worker that exports the tables when they are due.
pub struct ExportWorker {
    status: ExportStatus,
    jobs: Arc<ExportJobs>,
    /// Cancels the export in progress.
    cancelled: Arc<AtomicBool>,
    consecutive_failures: u32,
    retry_at: Option<Instant>,
    next_refresh: Instant,
}

impl ExportWorker {
    /// Creates the worker, unless `iceberg.location` is empty. Does not access the location.
    #[must_use]
    pub fn new(
        config: &Config,
        engine: Arc<Engine>,
        cluster: Option<Arc<Cluster>>,
    ) -> Option<Self> {
        job::remove_scratch_dir(config);
        if config.iceberg.location.is_empty() {
            return None;
        }
        let status = ExportStatus {
            engine,
            cluster,
            settings: Arc::new(config.iceberg.clone()),
            node_id: config.cluster.node_id.into(),
            state: watch::Sender::new(ExportState::default()),
        };
        Some(Self {
            jobs: Arc::new(ExportJobs::new(config.clone(), status.clone())),
            status,
            cancelled: Arc::default(),
            consecutive_failures: 0,
            retry_at: None,
            next_refresh: Instant::now(),
        })
    }

    #[must_use]
    pub fn status(&self) -> ExportStatus {
        self.status.clone()
    }

    /// Reads the last success from the location.
    async fn refresh(&mut self) {
        let jobs = self.jobs.clone();
        let result = tokio::task::spawn_blocking(move || jobs.read_last_success()).await;
        match result.unwrap_or_else(|error| Err(error.into())) {
            Ok(stored) => self
                .status
                .state
                .send_modify(|state| state.record_success(stored)),
            Err(error) => tracing::warn!(%error, "cannot read the time of the last Iceberg export"),
        }
        let interval = self.status.settings.export_interval();
        let delay = interval.map_or(MAX_REFRESH_INTERVAL, |interval| {
            interval.min(MAX_REFRESH_INTERVAL)
        });
        self.next_refresh = Instant::now() + delay;
    }

    /// Runs an export, and cancels it if this node stops being the leader.
    async fn export(&mut self, trigger: Trigger) -> Result<(), ExportRequestError> {
        let started_ns = self.status.engine.now_ns();
        let start = Instant::now();
        let state = self.status.state.clone();
        state.send_modify(|state| state.running_since_ns = Some(started_ns));
        self.cancelled.store(false, Ordering::Relaxed);
        let jobs = self.jobs.clone();
        let cancelled = self.cancelled.clone();
        let mut thread = spawn_query(move || jobs.export(started_ns, trigger, cancelled));
        let result = loop {
            match timeout(POLL_INTERVAL, &mut thread).await {
                Ok(result) => break result,
                Err(_) if self.status.is_exporter() => {}
                Err(_) if self.cancelled.swap(true, Ordering::Relaxed) => {}
                Err(_) => tracing::info!("no longer the leader; cancelling the Iceberg export"),
            }
        };
        let (stored, outcome) =
            result.unwrap_or_else(|error| (None, ExportOutcome::failed(&error.into())));
        let mut finished = None;
        let result = match outcome {
            ExportOutcome::NotDue => Ok(()),
            ExportOutcome::Cancelled => Err(ExportRequestError::NotLeader),
            ExportOutcome::Finished(summary) => self.conclude(finished.insert(RunSummary {
                started_ns,
                duration_seconds: start.elapsed().as_secs_f64(),
                ..summary
            })),
        };
        state.send_modify(|state| {
            state.running_since_ns = None;
            state.record_success(stored);
            state.record_run(finished);
        });
        result
    }

    /// Logs the result of an export, and schedules a retry if it failed.
    fn conclude(&mut self, run: &RunSummary) -> Result<(), ExportRequestError> {
        let first_failure = run.failures.first().cloned();
        if first_failure.is_some() {
            self.consecutive_failures = self.consecutive_failures.saturating_add(1);
            self.retry_at = self.status.settings.export_interval().map(|interval| {
                Instant::now() + schedule::retry_delay(self.consecutive_failures, interval)
            });
        } else {
            self.reset_retries();
        }
        if run.changed_tables > 0 {
            tracing::info!(
                tables = run.changed_tables,
                files = run.files,
                bytes = run.bytes,
                removed_files = run.removed_files,
                seconds = run.duration_seconds,
                "updated Iceberg tables"
            );
        }
        first_failure.map_or(Ok(()), |failure| Err(ExportRequestError::Failed(failure)))
    }

    fn reset_retries(&mut self) {
        self.consecutive_failures = 0;
        self.retry_at = None;
    }

    /// Answers the requests up to the given number.
    fn answer_requests(&self, requests: u64, result: Result<(), ExportRequestError>) {
        self.status.state.send_modify(|state| {
            state.answered_requests = requests;
            state.request_error = result.err();
        });
    }
}

impl Worker for ExportWorker {
    const NAME: &'static str = "iceberg";

    async fn run_once(&mut self) {
        let now = Instant::now();
        let now_ns = self.status.engine.now_ns();
        let is_exporter = self.status.is_exporter();
        let (new_requests, take_over, last_success) = {
            let state = self.status.state.borrow();
            let requests = Some(state.requests).filter(|count| *count > state.answered_requests);
            let take_over = state.takeover_request > state.answered_requests;
            (requests, take_over, state.last_success.clone())
        };
        if !is_exporter {
            self.reset_retries();
        }
        let is_due = match self.retry_at {
            Some(retry_at) => retry_at <= now,
            None => schedule::is_due(last_success.as_ref(), &self.status.settings, now_ns),
        };
        // The exporter reads the last success with each export, so it needs a refresh only if it never exports.
        let needs_refresh = !is_exporter || (last_success.is_none() && self.retry_at.is_none());
        if let Some(requests) = new_requests {
            let result = if is_exporter {
                self.export(Trigger::Request { take_over }).await
            } else {
                Err(ExportRequestError::NotLeader)
            };
            self.answer_requests(requests, result);
        } else if is_exporter && is_due {
            let trigger = self.retry_at.map_or(Trigger::Schedule, |_| Trigger::Retry);
            // The status and the log have the result.
            let _recorded = self.export(trigger).await;
        } else if needs_refresh && self.next_refresh <= now {
            self.refresh().await;
        }
    }

    async fn wait_until_due(&mut self) {
        let mut state = self.status.state.subscribe();
        tokio::select! {
            _ = state.wait_for(|state| state.requests > state.answered_requests) => {}
            () = sleep(POLL_INTERVAL) => {}
        }
    }
}

impl Drop for ExportWorker {
    /// The node is stopping. It does not wait for the export's thread, since an export may be killed at any step.
    fn drop(&mut self) {
        self.cancelled.store(true, Ordering::Relaxed);
        self.answer_requests(u64::MAX, Err(ExportRequestError::Stopping));
    }
}
