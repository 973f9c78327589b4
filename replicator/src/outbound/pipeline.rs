//! Sends entries to one peer, in order, one request at a time.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use daemon::throttle::FailureThrottle;
use plumbing::backoff::Backoff;
use proto::config::PeerAddress;
use proto::frame::{self, FrameError};
use tokio::sync::watch;
use tokio::task::JoinError;
use tokio::time::Instant;

use crate::hints::{HintError, HintStore};
use crate::peer::client::{PeerClient, PeerRequestError, PeerResponse, RequestOrigin};
use crate::random::Random;
use crate::replication::PipelineState;
use crate::replication::shared::SharedQueue;
use crate::replication::state::{EntryBatch, PipelineStep};

const MIN_BODY_BYTES: usize = 64 << 10;
const MIN_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(5);
/// Delay after a rejection, which may be caused by a configuration mistake.
const REJECTION_BACKOFF: Duration = Duration::from_secs(5);
/// The interval at which an idle pipeline checks whether the peer still has the same disks.
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which it checks whether the peer's port can be reached, which no write would show.
const IDLE_PING_INTERVAL: Duration = Duration::from_secs(5);

/// The reason why a pipeline has no usable response from its peer.
#[derive(Debug, thiserror::Error)]
enum PipelineError {
    /// Nothing may be sent to the peer, for this reason.
    #[error("{0}")]
    Blocked(String),
    #[error(transparent)]
    Hints(#[from] HintError),
    #[error(transparent)]
    HintTask(#[from] JoinError),
    #[error(transparent)]
    Encode(#[from] FrameError),
    #[error(transparent)]
    Request(#[from] PeerRequestError),
    #[error("the peer has WAL entries that this node wrote but has lost")]
    RolledBack,
}

/// The pipeline of one peer.
pub struct PeerPipeline {
    pub queue: Arc<SharedQueue>,
    pub store: Arc<dyn HintStore>,
    pub peer: PeerAddress,
    pub client: PeerClient,
    pub origin: Arc<dyn Fn() -> RequestOrigin + Send + Sync>,
    /// Returns the reason why nothing may be sent now, if there is one.
    pub block_reason: Arc<dyn Fn() -> Option<String> + Send + Sync>,
    /// Returns the ids of the peer's catalog and WAL as it last reported them, and its syncing round, which changes
    /// when it restarts, possibly from an earlier state. All are 0 if unknown.
    pub peer_storage_ids: Arc<dyn Fn() -> (u64, u64, u64) + Send + Sync>,
    /// Set when the peer has entries of this WAL that this node has lost.
    pub is_rolled_back: watch::Sender<bool>,
    pub max_bytes: usize,
    pub state: Arc<PipelineState>,
    pub random: Arc<dyn Random>,
}

/// The size of request bodies and the backoff, adapted to the peer.
#[derive(Debug, Clone, Copy)]
pub struct FlowControl {
    pub body_bytes: usize,
    max_bytes: usize,
    backoff: Backoff,
}

impl FlowControl {
    #[must_use]
    pub fn new(max_bytes: usize) -> Self {
        Self {
            body_bytes: max_bytes,
            max_bytes,
            backoff: Backoff::new(MIN_BACKOFF, MAX_BACKOFF),
        }
    }

    /// Records a success: bodies grow, and the backoff is reset.
    pub fn record_success(&mut self) {
        self.body_bytes = (self.body_bytes + MIN_BODY_BYTES).min(self.max_bytes);
        self.backoff.reset();
    }

    /// Records a failure and returns the backoff. `jitter` is from 0 to 1.
    pub fn record_failure(&mut self, jitter: f64) -> Duration {
        self.body_bytes = (self.body_bytes / 2).max(MIN_BODY_BYTES.min(self.max_bytes));
        self.backoff.next_pause().mul_f64(0.5 + jitter)
    }
}

/// The outcome of a request, according to the peer's response.
#[derive(Debug, PartialEq, Eq)]
pub enum SendOutcome {
    /// The peer has all entries on disk.
    Stored {
        dropped_through: u64,
    },
    /// The peer's watermark differs from the assumed position.
    PositionMismatch(u64),
    RetryLater(Option<Duration>),
    /// The peer will reject requests until an operator changes a configuration.
    Rejected,
}

/// Interprets a response.
#[must_use]
pub fn classify_response(response: &PeerResponse) -> SendOutcome {
    match (response.status, response.watermark) {
        (200..300, _) => SendOutcome::Stored {
            dropped_through: response.dropped_through.unwrap_or(0),
        },
        (409, Some(watermark)) => SendOutcome::PositionMismatch(watermark),
        (400..500, _) => SendOutcome::Rejected,
        _ => SendOutcome::RetryLater(response.retry_after),
    }
}

impl PeerPipeline {
    /// Sends entries as they arrive. Never returns.
    pub async fn run(mut self) {
        let mut changes = self.queue.subscribe();
        let mut flow = FlowControl::new(self.max_bytes);
        let mut warnings = FailureThrottle::default();
        // Ask the peer for its watermark first, because the saved cursors may be stale and the peer's disk may have
        // been replaced. No entry is dropped until the peer has answered.
        let mut probed_ids: Option<(u64, u64, u64)> = None;
        let mut last_request = Instant::now();
        loop {
            let storage_ids = (self.peer_storage_ids)();
            if probed_ids.is_none_or(|ids| storage_ids.0 != 0 && ids != storage_ids) {
                match self.probe_watermark().await {
                    Ok(response) if let Some(watermark) = response.watermark => {
                        self.clear_error(&mut warnings);
                        self.resume_from(watermark).await;
                        probed_ids = Some(storage_ids);
                    }
                    outcome => {
                        self.back_off(outcome, &mut flow, &mut warnings).await;
                        continue;
                    }
                }
            }
            changes.mark_unchanged();
            let batch = match self.next_batch(flow.body_bytes).await {
                Ok(Some(batch)) => batch,
                // No batch would show that the error is out of date.
                Ok(None) if self.state.error.lock().is_some() => {
                    probed_ids = None;
                    continue;
                }
                Ok(None) if last_request.elapsed() >= IDLE_PING_INTERVAL => {
                    if self.is_unreachable().await {
                        // The probe records the error, and later that it is over.
                        probed_ids = None;
                    }
                    last_request = Instant::now();
                    continue;
                }
                Ok(None) => {
                    let changed = tokio::time::timeout(IDLE_POLL_INTERVAL, changes.changed());
                    if let Ok(Err(_)) = changed.await {
                        return;
                    }
                    continue;
                }
                Err(error) => {
                    self.back_off(Err(error), &mut flow, &mut warnings).await;
                    continue;
                }
            };

            let outcome = self.send_batch(&batch).await;
            last_request = Instant::now();
            match outcome.as_ref().map(classify_response) {
                Ok(SendOutcome::Stored { dropped_through }) => {
                    flow.record_success();
                    let state = &self.state;
                    state
                        .entries
                        .fetch_add(batch.frames.len() as u64, Ordering::Relaxed);
                    self.clear_error(&mut warnings);
                    self.queue
                        .update(|queue| queue.confirm(&self.peer.address, &batch, dropped_through));
                }
                Ok(SendOutcome::PositionMismatch(watermark)) => {
                    self.resume_from(watermark).await;
                    if watermark == batch.after {
                        // The peer rejected a batch that starts at its own watermark, so resending at once is futile.
                        self.back_off(outcome, &mut flow, &mut warnings).await;
                    }
                }
                _ => {
                    self.back_off(outcome, &mut flow, &mut warnings).await;
                }
            }
        }
    }

    async fn is_unreachable(&mut self) -> bool {
        if (self.block_reason)().is_some() {
            return false;
        }
        let secret = (self.origin)().secret;
        self.client.ping(&secret).await.is_err()
    }

    /// Requests the peer's watermark by sending an empty batch.
    async fn probe_watermark(&mut self) -> Result<PeerResponse, PipelineError> {
        let empty_batch = EntryBatch {
            after: 0,
            through: 0,
            declares_gap: false,
            frames: Vec::new(),
        };
        self.send_batch(&empty_batch).await
    }

    /// Continues at the position that the peer reports.
    async fn resume_from(&self, watermark: u64) {
        let address = &self.peer.address;
        let is_available = self
            .queue
            .update(|queue| queue.reset_cursor(address, watermark));
        if !is_available {
            self.queue.rewind_to(watermark).await;
        }
    }

    /// The next batch; `None` when there is nothing to send.
    async fn next_batch(&self, max_bytes: usize) -> Result<Option<EntryBatch>, PipelineError> {
        let address = &self.peer.address;
        loop {
            match self
                .queue
                .update_silently(|queue| queue.next_step(address, max_bytes))
            {
                PipelineStep::Wait => return Ok(None),
                PipelineStep::Send(batch) => return Ok(Some(batch)),
                PipelineStep::ReadHints { after, through } => {
                    let store = self.store.clone();
                    let wal_id = self.queue.wal_id;
                    let read_hints = move || store.read(wal_id, after, max_bytes);
                    let result = crate::blocking::run(read_hints).await;
                    let frames = result??;
                    let next = self.queue.update_silently(|queue| {
                        queue.next_step_from_hints(address, after, through, frames)
                    });
                    if let PipelineStep::Send(batch) = next {
                        return Ok(Some(batch));
                    }
                }
            }
        }
    }

    async fn send_batch(&mut self, batch: &EntryBatch) -> Result<PeerResponse, PipelineError> {
        if let Some(reason) = (self.block_reason)() {
            return Err(PipelineError::Blocked(reason));
        }
        let body = frame::encode(&batch.frames)?;
        self.state.requests.fetch_add(1, Ordering::Relaxed);
        let bytes = body.bytes.len() as u64;
        self.state.bytes.fetch_add(bytes, Ordering::Relaxed);
        let origin = (self.origin)();
        let response = self.client.send(&origin, batch, body).await?;
        if let Some(db_id) = response.db_id {
            self.state.db_id.store(db_id, Ordering::Relaxed);
        }
        if let Some(node_id) = response.node_id {
            self.state.node_id.store(node_id.into(), Ordering::Relaxed);
        }
        let is_beyond_wal_end =
            |position| !self.queue.read(|queue| queue.wal_has_reached(position));
        if response.watermark.is_some_and(is_beyond_wal_end) {
            // This node is about to reuse these positions. The peer would acknowledge the new entries without storing
            // them.
            self.is_rolled_back.send_replace(true);
            return Err(PipelineError::RolledBack);
        }
        Ok(response)
    }

    fn clear_error(&self, warnings: &mut FailureThrottle) {
        *self.state.error.lock() = None;
        self.state.is_refused.store(false, Ordering::Relaxed);
        warnings.end();
    }

    /// Logs a failure and backs off.
    async fn back_off(
        &self,
        outcome: Result<PeerResponse, PipelineError>,
        flow: &mut FlowControl,
        warnings: &mut FailureThrottle,
    ) {
        self.state.failures.fetch_add(1, Ordering::Relaxed);
        let is_refused = outcome
            .as_ref()
            .is_ok_and(|response| response.is_database_failure);
        self.state.is_refused.store(is_refused, Ordering::Relaxed);

        let (delay, message) = match outcome {
            Ok(response) => {
                let message = format!("{} {}", response.status, response.body.trim_end());
                match classify_response(&response) {
                    SendOutcome::RetryLater(Some(retry_after)) => {
                        (retry_after.min(MAX_BACKOFF), message)
                    }
                    SendOutcome::Rejected | SendOutcome::PositionMismatch(_) => {
                        self.state.rejections.fetch_add(1, Ordering::Relaxed);
                        (REJECTION_BACKOFF, message)
                    }
                    _ => (flow.record_failure(self.random.next_f64()), message),
                }
            }
            Err(error) => (
                flow.record_failure(self.random.next_f64()),
                error.to_string(),
            ),
        };
        if warnings.is_due(&message) {
            let peer = &self.peer.address;
            tracing::warn!(
                peer,
                "cannot send entries to a peer, keeping them: {message}"
            );
        }
        *self.state.error.lock() = Some(message);
        tokio::time::sleep(delay).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(status: u16, watermark: Option<u64>) -> PeerResponse {
        PeerResponse {
            status,
            is_database_failure: false,
            watermark,
            db_id: None,
            node_id: None,
            dropped_through: None,
            retry_after: None,
            body: String::new(),
        }
    }

    #[test]
    fn only_success_status_counts_as_stored() {
        assert_eq!(
            classify_response(&response(204, Some(7))),
            SendOutcome::Stored { dropped_through: 0 }
        );
        assert_eq!(
            classify_response(&response(409, Some(7))),
            SendOutcome::PositionMismatch(7)
        );
        assert_eq!(
            classify_response(&response(409, None)),
            SendOutcome::Rejected
        );
        assert_eq!(
            classify_response(&response(403, None)),
            SendOutcome::Rejected
        );
        assert_eq!(
            classify_response(&response(503, None)),
            SendOutcome::RetryLater(None)
        );
        assert_eq!(
            classify_response(&response(301, None)),
            SendOutcome::RetryLater(None)
        );
    }

    #[test]
    fn body_size_shrinks_after_failure_and_grows_after_success() {
        let mut flow = FlowControl::new(1 << 20);
        let delays: Vec<_> = (0..8)
            .map(|_| flow.record_failure(0.5).as_millis())
            .collect();
        assert_eq!(delays, [100, 200, 400, 800, 1600, 3200, 5000, 5000]);
        assert_eq!(flow.body_bytes, MIN_BODY_BYTES);
        flow.record_success();
        assert_eq!(flow.body_bytes, 2 * MIN_BODY_BYTES);
        assert_eq!(flow.record_failure(0.0).as_millis(), 50);
    }
}
