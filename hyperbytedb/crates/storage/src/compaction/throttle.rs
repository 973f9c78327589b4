//! The speed of a compaction.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::compaction::merge::Stopped;
use crate::files::FileHandle;
use crate::state::EngineState;

/// The time that a compaction waits before it checks again whether it may continue.
const LOOK: Duration = Duration::from_millis(20);

/// Lets other work go first: flushes, which free memory while compactions do not. Also enforces the limit of bytes per
/// second.
pub(crate) struct Throttle<'a> {
    state: &'a EngineState,
    /// The approximate bytes read and written per row.
    bytes_of_row: u64,
    is_urgent: bool,
    /// The start of the last chunk.
    began: Instant,
}

impl<'a> Throttle<'a> {
    pub fn new(state: &'a EngineState, inputs: &[Arc<FileHandle>], is_urgent: bool) -> Self {
        let bytes: u64 = inputs.iter().map(|file| file.bytes).sum();
        let rows: u64 = inputs.iter().map(|file| file.rows).sum();
        Self {
            state,
            bytes_of_row: 2 * bytes / rows.max(1),
            is_urgent,
            began: state.monotonic.now(),
        }
    }

    /// Waits after a chunk of `rows` rows.
    pub fn wait(&mut self, rows: usize) -> std::result::Result<(), Stopped> {
        let (state, ended) = (self.state, self.state.monotonic.now());
        let bytes = self.bytes_of_row * rows as u64;
        let rate = state.config.compaction.bytes_per_second_max;
        let allowed = state.compaction.spend(bytes, rate, ended);
        let worked = ended.saturating_duration_since(self.began);
        loop {
            let signal = &state.compaction.signal;
            if signal.is_stopped() {
                return Err(Stopped::Ended);
            }
            let now = state.monotonic.now();
            let has_waited = self.is_urgent && now.saturating_duration_since(ended) >= worked;
            if now >= allowed && (has_waited || !self.must_yield()?) {
                self.began = now;
                return Ok(());
            }
            signal.wait(signal.calls(), LOOK);
        }
    }

    /// Returns true if a flush is running, or memory is nearly full.
    fn must_yield(&self) -> std::result::Result<bool, Stopped> {
        let state = self.state;
        let bytes = state.flush.unflushed_bytes.load(Ordering::Relaxed);
        let is_full = bytes > state.config.cache_bytes_max / 4 * 3;
        if !is_full && !state.flush.running.is_locked() {
            return Ok(false);
        }
        match state.flush.has_failed.load(Ordering::Relaxed) {
            true => Err(Stopped::Ended),
            false => Ok(true),
        }
    }
}
