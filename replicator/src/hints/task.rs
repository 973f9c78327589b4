//! Maintains the hint log: writes entries for peers that lag, and removes those that no peer needs.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use proto::config::HintedHandoff;
use proto::entry::Header;
use tokio::sync::watch;

use super::{HintError, HintStore};
use crate::feed::shared::SharedFeed;
use crate::wall::Wall;

/// Largest write, in bytes.
const WRITE_BYTES: usize = 1 << 20;
/// Delay between two writes, so that each write gathers more entries.
const GATHER: Duration = Duration::from_millis(5);
const TICK: Duration = Duration::from_millis(200);
const RETRY: Duration = Duration::from_secs(1);
/// Ticks between two checks of the limits.
const BOUNDS_EACH: u32 = 25;

/// The state of the hint log.
#[derive(Debug, Default)]
pub struct Hinting {
    pub bytes: AtomicU64,
    /// Whether the hint log has entries of earlier WALs of this node.
    pub of_earlier_logs: AtomicBool,
    /// Entries dropped because of the limits.
    pub cut: AtomicU64,
    pub written: AtomicU64,
    /// A sync failed, so the process must exit.
    pub is_poisoned: AtomicBool,
    /// The error of the last write.
    pub failing: Mutex<Option<String>>,
}

/// Maintains the hint log of one replication queue.
pub struct HintTask {
    pub feed: Arc<SharedFeed>,
    pub store: Arc<dyn HintStore>,
    pub bounds: HintedHandoff,
    pub state: Arc<Hinting>,
    pub wall: Arc<dyn Wall>,
    /// Set when the process must exit.
    pub fatal: watch::Sender<Option<String>>,
}

impl HintTask {
    /// Runs until a sync fails.
    pub async fn run(self) {
        let mut changes = self.feed.changes();
        let mut rounds = 0_u32;
        loop {
            let now = self.feed.now_ms();
            self.feed.take(|feed| feed.tick(now));
            let outcome = self.round(rounds.is_multiple_of(BOUNDS_EACH)).await;
            rounds = rounds.wrapping_add(1);
            match outcome {
                Ok(true) => {
                    *self.state.failing.lock() = None;
                    tokio::time::sleep(GATHER).await;
                }
                Ok(false) => {
                    // While a peer lags, new entries are written soon.
                    let is_hinting = self
                        .feed
                        .read(|feed| feed.peers().values().any(|cursor| cursor.is_hinting));
                    if is_hinting {
                        let _over = tokio::time::timeout(TICK, changes.changed()).await;
                        tokio::time::sleep(GATHER).await;
                    } else {
                        tokio::time::sleep(TICK).await;
                    }
                }
                Err(error) => {
                    tracing::error!(%error, "cannot write hints; the database's WAL keeps the entries");
                    *self.state.failing.lock() = Some(error.to_string());
                    if matches!(error, HintError::Poisoned { .. }) {
                        self.state.is_poisoned.store(true, Ordering::Release);
                        self.fatal.send_replace(Some(error.to_string()));
                        return;
                    }
                    tokio::time::sleep(RETRY).await;
                }
            }
        }
    }

    /// Does one round of work. Returns whether there may be more.
    async fn round(&self, with_bounds: bool) -> Result<bool, HintError> {
        let log = self.feed.log;
        if let Some((through, whole)) = self.feed.take(|feed| feed.take_unneeded_hints()) {
            let store = self.store.clone();
            blocking(move || store.truncate(log, through, whole)).await?;
        }
        if with_bounds {
            self.hold_bounds().await?;
            self.note_waiting().await?;
        }
        let Some(work) = self
            .feed
            .read(|feed| feed.hint_work(WRITE_BYTES, with_bounds))
        else {
            return Ok(false);
        };
        let store = self.store.clone();
        let (range, count) = (work.range, work.frames.len() as u64);
        let work = blocking(move || {
            store.append(log, range, &work.frames)?;
            Ok(work)
        })
        .await?;
        self.feed.change(|feed| feed.hinted(&work));
        self.state.written.fetch_add(count, Ordering::Relaxed);
        Ok(true)
    }

    /// Determines the waiting time of peers whose next entries are only on disk.
    async fn note_waiting(&self) -> Result<(), HintError> {
        let below = self.feed.read(|feed| feed.below_memory());
        if below.is_empty() {
            return Ok(());
        }
        let (store, log) = (self.store.clone(), self.feed.log);
        let waiting = blocking(move || {
            let of_peer = |(peer, at): (String, u64)| {
                let frames = store.read(log, at, 1)?;
                let first = frames
                    .iter()
                    .find_map(|frame| Header::read(&frame.entry).ok());
                Ok((peer, first.map_or(0, |header| header.millis())))
            };
            let waiting = below.into_iter().map(of_peer);
            waiting.collect::<Result<Vec<_>, HintError>>()
        })
        .await?;
        self.feed.take(|feed| {
            for (peer, hinted_ms) in &waiting {
                feed.note_hinted(peer, *hinted_ms);
            }
        });
        Ok(())
    }

    /// Drops the oldest hints when the hint log exceeds its limits on size or age.
    async fn hold_bounds(&self) -> Result<(), HintError> {
        let store = self.store.clone();
        let Some(held) = self.feed.read(|feed| feed.hints()) else {
            // Other WALs may still have hints.
            let bytes = blocking(move || match store.logs()?.is_empty() {
                true => Ok(0),
                false => Ok(store.bytes()),
            })
            .await?;
            self.state.bytes.store(bytes, Ordering::Relaxed);
            return Ok(());
        };
        let (log, bounds) = (self.feed.log, self.bounds.clone());
        let now_ms = self.wall.ms();
        let (bytes, cut) = blocking(move || {
            let bytes = store.bytes();
            let is_full = bytes > bounds.max_hint_mb << 20;
            let oldest_ms = now_ms.saturating_sub(bounds.max_hint_age_secs.saturating_mul(1000));
            let mut cut = held.from;
            // Drops a sixteenth of the range at a time.
            let step = (held.through - held.from) / 16 + 1;
            if is_full {
                cut = (held.from + step).min(held.through);
            }
            loop {
                let frames = store.read(log, cut, WRITE_BYTES)?;
                let is_old = |entry: &[u8]| {
                    Header::read(entry).is_ok_and(|header| header.millis() < oldest_ms)
                };
                let old = frames.iter().take_while(|frame| is_old(&frame.entry));
                match old.last() {
                    Some(last) => cut = last.position,
                    None => break,
                }
            }
            Ok((bytes, cut))
        })
        .await?;
        self.state.bytes.store(bytes, Ordering::Relaxed);
        if cut > held.from {
            // The queue is updated before the hints are deleted, so that a concurrent reader checks again.
            self.feed.change(|feed| feed.hints_cut(cut));
            let store = self.store.clone();
            blocking(move || store.truncate(log, cut, false)).await?;
            self.state.cut.fetch_add(cut - held.from, Ordering::Relaxed);
            tracing::error!(
                after = held.from,
                through = cut,
                "hints dropped: hinted_handoff.max_hint_mb or max_hint_age_secs is reached; a gap is reported \
                 to peers that lack them"
            );
        }
        Ok(())
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, HintError> + Send + 'static,
) -> Result<T, HintError> {
    let interrupted = |error: tokio::task::JoinError| HintError::Io {
        path: "hints".into(),
        message: error.to_string(),
    };
    crate::blocking::run(work).await.map_err(interrupted)?
}
