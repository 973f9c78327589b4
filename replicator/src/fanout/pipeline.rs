//! Sends entries to one peer, in order, one request at a time.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use proto::config::Peer;
use proto::frame;
use tokio::sync::watch;

use crate::feed::PipelineState;
use crate::feed::shared::SharedFeed;
use crate::feed::state::{Batch, Next};
use crate::hints::HintStore;
use crate::peer::client::{Answer, PeerClient, Sender};
use crate::random::Random;

const BYTES_MIN: usize = 64 << 10;
const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// Delay after a rejection, which may be caused by a configuration mistake.
const REFUSED_AGAIN: Duration = Duration::from_secs(5);
/// The interval at which an idle pipeline checks whether the peer still has the same disks.
const IDLE: Duration = Duration::from_secs(1);
/// Interval between two warnings about one peer.
const LOGGED_EACH: Duration = Duration::from_secs(10);

/// The pipeline of one peer.
pub struct Pipeline {
    pub feed: Arc<SharedFeed>,
    pub store: Arc<dyn HintStore>,
    pub peer: Peer,
    pub client: PeerClient,
    pub sender: Arc<dyn Fn() -> Sender + Send + Sync>,
    /// Returns the reason why nothing may be sent now, if there is one.
    pub blocked: Arc<dyn Fn() -> Option<String> + Send + Sync>,
    /// Returns the ids of the peer's catalog and WAL as it last reported them; 0 if unknown.
    pub disks: Arc<dyn Fn() -> (u64, u64) + Send + Sync>,
    /// Set when the peer has entries of this WAL that this node has lost.
    pub is_rolled_back: watch::Sender<bool>,
    pub bytes_max: usize,
    pub state: Arc<PipelineState>,
    pub random: Arc<dyn Random>,
}

/// The size of request bodies and the backoff, adapted to the peer.
#[derive(Debug, Clone, Copy)]
pub struct Adaptation {
    pub bytes: usize,
    bytes_max: usize,
    backoff: Duration,
}

impl Adaptation {
    #[must_use]
    pub fn new(bytes_max: usize) -> Self {
        Self {
            bytes: bytes_max,
            bytes_max,
            backoff: BACKOFF_MIN,
        }
    }

    /// Records a success: bodies grow, and the backoff is reset.
    pub fn succeeded(&mut self) {
        self.bytes = (self.bytes + BYTES_MIN).min(self.bytes_max);
        self.backoff = BACKOFF_MIN;
    }

    /// Records a failure and returns the backoff. `jitter` is from 0 to 1.
    pub fn failed(&mut self, jitter: f64) -> Duration {
        self.bytes = (self.bytes / 2).max(BYTES_MIN.min(self.bytes_max));
        let wait = self.backoff.mul_f64(0.5 + jitter);
        self.backoff = (self.backoff * 2).min(BACKOFF_MAX);
        wait
    }
}

/// The meaning of a response.
#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The peer has all entries on disk.
    Stored {
        dropped_through: u64,
    },
    /// The peer's watermark differs from the assumed position.
    At(u64),
    Later(Option<Duration>),
    /// The peer will reject requests until an operator changes a configuration.
    Refused,
}

/// Interprets a response.
#[must_use]
pub fn verdict(answer: &Answer) -> Verdict {
    match (answer.status, answer.watermark) {
        (200..300, _) => Verdict::Stored {
            dropped_through: answer.dropped_through.unwrap_or(0),
        },
        (409, Some(watermark)) => Verdict::At(watermark),
        (400..500, _) => Verdict::Refused,
        _ => Verdict::Later(answer.retry_after),
    }
}

impl Pipeline {
    /// Sends entries as they arrive. Never returns.
    pub async fn run(mut self) {
        let mut changes = self.feed.changes();
        let mut pace = Adaptation::new(self.bytes_max);
        let mut logged = tokio::time::Instant::now() - LOGGED_EACH;
        // Saved cursors may be stale, and the peer's disk may have been replaced. No entry is dropped before the peer
        // has reported its position.
        let mut asked: Option<(u64, u64)> = None;
        loop {
            let disks = (self.disks)();
            if asked.is_none_or(|asked| disks.0 != 0 && asked != disks) {
                match self.ask().await {
                    Ok(answer) if let Some(watermark) = answer.watermark => {
                        self.at(watermark).await;
                        asked = Some(disks);
                    }
                    outcome => {
                        self.failed(outcome, &mut pace, &mut logged).await;
                        continue;
                    }
                }
            }
            changes.mark_unchanged();
            let batch = match self.next(pace.bytes).await {
                Ok(Some(batch)) => batch,
                Ok(None) => {
                    let changed = tokio::time::timeout(IDLE, changes.changed());
                    if let Ok(Err(_)) = changed.await {
                        return;
                    }
                    continue;
                }
                Err(error) => {
                    self.failed(Err(error), &mut pace, &mut logged).await;
                    continue;
                }
            };
            let outcome = self.attempt(&batch).await;
            match outcome.as_ref().map(verdict) {
                Ok(Verdict::Stored { dropped_through }) => {
                    pace.succeeded();
                    let state = &self.state;
                    state
                        .entries
                        .fetch_add(batch.frames.len() as u64, Ordering::Relaxed);
                    *state.error.lock() = None;
                    self.feed
                        .change(|feed| feed.answered(&self.peer.address, &batch, dropped_through));
                }
                Ok(Verdict::At(watermark)) => {
                    self.at(watermark).await;
                    if watermark == batch.after {
                        // The peer rejects the very position that it reports.
                        self.failed(outcome, &mut pace, &mut logged).await;
                    }
                }
                _ => self.failed(outcome, &mut pace, &mut logged).await,
            }
        }
    }

    /// Asks the peer for its position.
    async fn ask(&mut self) -> Result<Answer, String> {
        let nothing = Batch {
            after: 0,
            through: 0,
            declares_gap: false,
            frames: Vec::new(),
        };
        self.attempt(&nothing).await
    }

    /// Continues at the position that the peer reports.
    async fn at(&self, watermark: u64) {
        let name = &self.peer.address;
        let is_here = self.feed.change(|feed| feed.refused(name, watermark));
        if !is_here {
            self.feed.rewind_to(watermark).await;
        }
    }

    /// The next batch; `None` when there is nothing to send.
    async fn next(&self, bytes_max: usize) -> Result<Option<Batch>, String> {
        let name = &self.peer.address;
        loop {
            match self.feed.take(|feed| feed.next(name, bytes_max)) {
                Next::Wait => return Ok(None),
                Next::Send(batch) => return Ok(Some(batch)),
                Next::ReadHints { after, through } => {
                    let (store, log) = (self.store.clone(), self.feed.log);
                    let read = move || store.read(log, after, bytes_max);
                    let read = crate::blocking::run(read).await;
                    let frames = read
                        .map_err(|error| error.to_string())?
                        .map_err(|error| error.to_string())?;
                    let next = self
                        .feed
                        .take(|feed| feed.of_hints(name, after, through, frames));
                    if let Next::Send(batch) = next {
                        return Ok(Some(batch));
                    }
                }
            }
        }
    }

    async fn attempt(&mut self, batch: &Batch) -> Result<Answer, String> {
        if let Some(reason) = (self.blocked)() {
            return Err(reason);
        }
        let body = frame::encode(&batch.frames).map_err(|error| error.to_string())?;
        self.state.requests.fetch_add(1, Ordering::Relaxed);
        let bytes = body.bytes.len() as u64;
        self.state.bytes.fetch_add(bytes, Ordering::Relaxed);
        let sender = (self.sender)();
        let answer = self.client.send(&sender, batch, body).await?;
        if let Some(db_id) = answer.db_id {
            self.state.db_id.store(db_id, Ordering::Relaxed);
        }
        if let Some(node_id) = answer.node_id {
            self.state.node_id.store(node_id.into(), Ordering::Relaxed);
        }
        let has_more = |at| !self.feed.read(|feed| feed.has_had(at));
        if answer.watermark.is_some_and(has_more) {
            // The peer would skip new entries at these positions, but acknowledge them.
            self.is_rolled_back.send_replace(true);
            return Err("the peer has WAL entries that this node wrote but has lost".to_string());
        }
        Ok(answer)
    }

    /// Logs a failure and backs off.
    async fn failed(
        &self,
        outcome: Result<Answer, String>,
        pace: &mut Adaptation,
        logged: &mut tokio::time::Instant,
    ) {
        self.state.failures.fetch_add(1, Ordering::Relaxed);
        let (wait, told) = match outcome {
            Ok(answer) => {
                let told = format!("{} {}", answer.status, answer.text.trim_end());
                match verdict(&answer) {
                    Verdict::Later(Some(after)) => (after.min(BACKOFF_MAX), told),
                    Verdict::Refused | Verdict::At(_) => {
                        self.state.refusals.fetch_add(1, Ordering::Relaxed);
                        (REFUSED_AGAIN, told)
                    }
                    _ => (pace.failed(self.random.unit()), told),
                }
            }
            Err(told) => (pace.failed(self.random.unit()), told),
        };
        let since = logged.elapsed();
        if since >= LOGGED_EACH {
            *logged = tokio::time::Instant::now();
            let peer = &self.peer.address;
            tracing::warn!(peer, "cannot send entries to a peer, keeping them: {told}");
        }
        *self.state.error.lock() = Some(told);
        tokio::time::sleep(wait).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(status: u16, watermark: Option<u64>) -> Answer {
        Answer {
            status,
            watermark,
            db_id: None,
            node_id: None,
            dropped_through: None,
            retry_after: None,
            text: String::new(),
        }
    }

    #[test]
    fn nothing_is_given_up_whatever_a_peer_answers() {
        assert_eq!(
            verdict(&answer(204, Some(7))),
            Verdict::Stored { dropped_through: 0 }
        );
        assert_eq!(verdict(&answer(409, Some(7))), Verdict::At(7));
        assert_eq!(verdict(&answer(409, None)), Verdict::Refused);
        assert_eq!(verdict(&answer(403, None)), Verdict::Refused);
        assert_eq!(verdict(&answer(503, None)), Verdict::Later(None));
        assert_eq!(verdict(&answer(301, None)), Verdict::Later(None));
    }

    #[test]
    fn bodies_shrink_fast_and_grow_slowly() {
        let mut pace = Adaptation::new(1 << 20);
        let waits: Vec<_> = (0..8).map(|_| pace.failed(0.5).as_millis()).collect();
        assert_eq!(waits, [100, 200, 400, 800, 1600, 3200, 5000, 5000]);
        assert_eq!(pace.bytes, BYTES_MIN);
        pace.succeeded();
        assert_eq!(pace.bytes, 2 * BYTES_MIN);
        assert_eq!(pace.failed(0.0).as_millis(), 50);
    }
}
