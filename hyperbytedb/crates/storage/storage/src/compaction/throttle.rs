//! Throttles compactions.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::compaction::rewrite::CompactionError;
use crate::files::FileHandle;
use crate::flush_plan::lacks_inodes;
use crate::state::EngineState;

/// The time that a compaction waits before it checks again whether it may continue.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A compaction with at most this much input takes little memory.
const SMALL_INPUT_BYTES: u64 = 16 << 20;

/// Pauses a compaction in favour of flushes, because only flushes free memory. Also enforces the bandwidth limit.
pub(crate) struct Throttle<'a> {
    state: &'a EngineState,
    /// The approximate bytes read and written per row.
    bytes_per_row: u64,
    is_urgent: bool,
    /// Whether it is small, and began while inodes were short.
    frees_inodes: bool,
    /// The start of the last chunk.
    chunk_started_at: Instant,
}

impl<'a> Throttle<'a> {
    pub fn new(state: &'a EngineState, inputs: &[Arc<FileHandle>], is_urgent: bool) -> Self {
        let bytes: u64 = inputs.iter().map(|file| file.bytes).sum();
        let rows: u64 = inputs.iter().map(|file| file.rows).sum();
        Self {
            state,
            bytes_per_row: 2 * bytes / rows.max(1),
            is_urgent,
            frees_inodes: bytes <= SMALL_INPUT_BYTES && lacks_inodes(state),
            chunk_started_at: state.monotonic.now(),
        }
    }

    /// Waits after a chunk of `rows` rows.
    pub fn wait(&mut self, rows: usize) -> std::result::Result<(), CompactionError> {
        let state = self.state;
        let chunk_ended_at = state.monotonic.now();
        let bytes = self.bytes_per_row * rows as u64;
        let rate = state.config.compaction.bytes_per_second_max;
        let resume_at = state
            .compaction
            .reserve_bandwidth(bytes, rate, chunk_ended_at);
        let work_time = chunk_ended_at.saturating_duration_since(self.chunk_started_at);
        loop {
            let signal = &state.compaction.signal;
            if signal.is_stopped() {
                return Err(CompactionError::Cancelled);
            }
            let now = state.monotonic.now();
            let has_yielded_enough =
                self.is_urgent && now.saturating_duration_since(chunk_ended_at) >= work_time;
            if now >= resume_at && (has_yielded_enough || !self.must_yield()?) {
                self.chunk_started_at = now;
                return Ok(());
            }
            signal.wait(signal.generation(), POLL_INTERVAL);
        }
    }

    /// Returns true if a flush is running, or memory is nearly full.
    fn must_yield(&self) -> std::result::Result<bool, CompactionError> {
        let state = self.state;
        let bytes = state.flush.unflushed_bytes.load(Ordering::Relaxed);
        let is_full = bytes > state.config.cache_bytes_max / 4 * 3;
        // On a single node, a reservation holds the lock of the flushes too.
        let is_flushing =
            state.flush.running.is_locked() && state.reservation.version.lock().is_none();
        if !is_full && !is_flushing {
            return Ok(false);
        }
        if !state.flush.has_failed.load(Ordering::Relaxed) {
            return Ok(true);
        }

        // A flush that lacks inodes waits for compactions to free them.
        if self.frees_inodes {
            Ok(false)
        } else {
            Err(CompactionError::Cancelled)
        }
    }
}
