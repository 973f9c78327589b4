//! Maintains the hint log: writes entries for peers that lag, and removes those that no peer needs.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use proto::config::HintedHandoff;
use proto::entry::EntryHeader;
use tokio::sync::watch;

use super::{HintError, HintStore};
use crate::clock::NodeClock;
use crate::replication::shared::SharedQueue;

/// Largest write, in bytes.
const MAX_WRITE_BYTES: usize = 1 << 20;
/// Delay between two writes, so that each write gathers more entries.
const BATCH_DELAY: Duration = Duration::from_millis(5);
const TICK_INTERVAL: Duration = Duration::from_millis(200);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Ticks between two checks of the limits.
const TICKS_PER_LIMIT_CHECK: u32 = 25;

/// The state of the hint log.
#[derive(Debug, Default)]
pub struct HintLogState {
    pub bytes: AtomicU64,
    /// Whether the hint log has entries of earlier WALs of this node.
    pub has_earlier_wals: AtomicBool,
    /// Entries dropped because of the limits.
    pub dropped_count: AtomicU64,
    pub written_count: AtomicU64,
    /// A sync failed, so the process must exit.
    pub is_poisoned: AtomicBool,
    /// The error of the last write.
    pub last_error: Mutex<Option<String>>,
}

/// Maintains the hint log of one replication queue.
pub struct HintTask {
    pub queue: Arc<SharedQueue>,
    pub store: Arc<dyn HintStore>,
    pub limits: HintedHandoff,
    pub state: Arc<HintLogState>,
    pub clock: Arc<dyn NodeClock>,
    /// Set when the process must exit.
    pub fatal: watch::Sender<Option<String>>,
}

impl HintTask {
    /// Runs until a sync fails.
    pub async fn run(self) {
        let mut changes = self.queue.subscribe();
        let mut rounds = 0_u32;
        loop {
            let now = self.queue.now_ms();
            self.queue.update_silently(|queue| queue.tick(now));
            let outcome = self
                .run_round(rounds.is_multiple_of(TICKS_PER_LIMIT_CHECK))
                .await;
            rounds = rounds.wrapping_add(1);
            match outcome {
                Ok(true) => {
                    *self.state.last_error.lock() = None;
                    tokio::time::sleep(BATCH_DELAY).await;
                }
                Ok(false) => {
                    // While a peer lags, wake up on new entries so that they reach the hint log promptly.
                    let is_hinting = self
                        .queue
                        .read(|queue| queue.peers().values().any(|cursor| cursor.is_hinting));
                    if is_hinting {
                        let _timeout = tokio::time::timeout(TICK_INTERVAL, changes.changed()).await;
                        tokio::time::sleep(BATCH_DELAY).await;
                    } else {
                        tokio::time::sleep(TICK_INTERVAL).await;
                    }
                }
                Err(error) => {
                    tracing::error!(%error, "cannot write hints; the database's WAL keeps the entries");
                    *self.state.last_error.lock() = Some(error.to_string());
                    if matches!(error, HintError::Poisoned { .. }) {
                        self.state.is_poisoned.store(true, Ordering::Release);
                        self.fatal.send_replace(Some(error.to_string()));
                        return;
                    }
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    /// Does one round of work. Returns whether there may be more.
    async fn run_round(&self, check_limits: bool) -> Result<bool, HintError> {
        let wal_id = self.queue.wal_id;
        if let Some((through, remove_all)) = self
            .queue
            .update_silently(|queue| queue.take_unneeded_hints())
        {
            let store = self.store.clone();
            run_blocking(move || store.truncate(wal_id, through, remove_all)).await?;
        }
        if check_limits {
            self.enforce_limits().await?;
            self.update_hint_ages().await?;
        }
        let Some(batch) = self
            .queue
            .read(|queue| queue.next_hint_batch(MAX_WRITE_BYTES, check_limits))
        else {
            return Ok(false);
        };
        let store = self.store.clone();
        let range = batch.range;
        let count = batch.frames.len() as u64;
        let batch = run_blocking(move || {
            store.append(wal_id, range, &batch.frames)?;
            Ok(batch)
        })
        .await?;
        self.queue
            .update(|queue| queue.record_hints_written(&batch));
        self.state.written_count.fetch_add(count, Ordering::Relaxed);
        Ok(true)
    }

    /// Updates the age of the oldest hint for peers whose next entries are only on disk.
    async fn update_hint_ages(&self) -> Result<(), HintError> {
        let lagging_peers = self.queue.read(|queue| queue.peers_behind_ring());
        if lagging_peers.is_empty() {
            return Ok(());
        }
        let store = self.store.clone();
        let wal_id = self.queue.wal_id;
        let oldest_times = run_blocking(move || {
            let read_oldest_time = |(peer, position): (String, u64)| {
                let frames = store.read(wal_id, position, 1)?;
                let first = frames
                    .iter()
                    .find_map(|frame| EntryHeader::decode(&frame.entry).ok());
                Ok((peer, first.map_or(0, |header| header.version_millis())))
            };
            let oldest_times = lagging_peers.into_iter().map(read_oldest_time);
            oldest_times.collect::<Result<Vec<_>, HintError>>()
        })
        .await?;
        self.queue.update_silently(|queue| {
            for (peer, time_ms) in &oldest_times {
                queue.set_oldest_hint_ms(peer, *time_ms);
            }
        });
        Ok(())
    }

    /// Drops the oldest hints when the hint log exceeds its limits on size or age.
    async fn enforce_limits(&self) -> Result<(), HintError> {
        let store = self.store.clone();
        let Some(hint_range) = self.queue.read(|queue| queue.hint_range()) else {
            // Other WALs may still have hints.
            let bytes = run_blocking(move || {
                if store.wals()?.is_empty() {
                    Ok(0)
                } else {
                    Ok(store.size_bytes())
                }
            })
            .await?;
            self.state.bytes.store(bytes, Ordering::Relaxed);
            return Ok(());
        };

        let wal_id = self.queue.wal_id;
        let limits = self.limits.clone();
        let now_ms = self.clock.now_ms();
        let (bytes, drop_through) = run_blocking(move || {
            let bytes = store.size_bytes();
            let is_full = bytes > limits.max_hint_mb << 20;
            let oldest_ms = now_ms.saturating_sub(limits.max_hint_age_secs.saturating_mul(1000));

            let mut drop_through = hint_range.from;
            // Drops a sixteenth of the range at a time.
            let step = (hint_range.through - hint_range.from) / 16 + 1;
            if is_full {
                drop_through = (hint_range.from + step).min(hint_range.through);
            }

            loop {
                let frames = store.read(wal_id, drop_through, MAX_WRITE_BYTES)?;
                let is_old = |entry: &[u8]| {
                    EntryHeader::decode(entry)
                        .is_ok_and(|header| header.version_millis() < oldest_ms)
                };
                let expired = frames.iter().take_while(|frame| is_old(&frame.entry));
                match expired.last() {
                    Some(last) => drop_through = last.position,
                    None => break,
                }
            }
            Ok((bytes, drop_through))
        })
        .await?;
        self.state.bytes.store(bytes, Ordering::Relaxed);

        if drop_through > hint_range.from {
            // Update the queue before deleting the hints, so that a concurrent reader notices the deletion and retries.
            self.queue
                .update(|queue| queue.record_hints_dropped(drop_through));
            let store = self.store.clone();
            run_blocking(move || store.truncate(wal_id, drop_through, false)).await?;
            self.state
                .dropped_count
                .fetch_add(drop_through - hint_range.from, Ordering::Relaxed);
            tracing::error!(
                after = hint_range.from,
                through = drop_through,
                "hints dropped: hinted_handoff.max_hint_mb or max_hint_age_secs is reached; a gap is reported \
                 to peers that lack them"
            );
        }

        Ok(())
    }
}

async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, HintError> + Send + 'static,
) -> Result<T, HintError> {
    let to_hint_error = |error: tokio::task::JoinError| HintError::Io {
        path: "hints".into(),
        message: error.to_string(),
    };
    crate::blocking::run(work).await.map_err(to_hint_error)?
}
