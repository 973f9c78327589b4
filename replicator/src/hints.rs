//! The hint log: entries on this node's disk for unreachable peers (hinted handoff).

mod memory;
#[cfg(feature = "rocks")]
mod rocks;
mod task;

use proto::LogId;
use proto::frame::Frame;

use crate::feed::state::Range;

pub use memory::MemoryHints;
#[cfg(feature = "rocks")]
pub use rocks::RocksHints;
pub use task::{HintTask, Hinting};

/// An error of the hint log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HintError {
    /// Nothing was written. A retry may succeed.
    #[error("cannot access the hint log in {path}: {message}")]
    Io { path: String, message: String },
    /// A sync failed. The state of the disk is unknown, so the process must exit.
    #[error("cannot sync the hint log in {path} to disk ({message}); it must be reopened")]
    Poisoned { path: String, message: String },
}

/// The range of one WAL that the hint log covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeldLog {
    pub log: LogId,
    /// Increases with each new WAL of this node.
    pub epoch: u32,
    pub range: Range,
}

/// Storage for hints. All calls may block.
pub trait HintStore: Send + Sync + 'static {
    /// The WALs that have hints, oldest first.
    ///
    /// # Errors
    /// When the hint log cannot be read.
    fn logs(&self) -> Result<Vec<HeldLog>, HintError>;

    /// Stores frames and the range that they complete, durably.
    ///
    /// # Errors
    /// When nothing was stored.
    fn append(&self, log: LogId, range: Range, frames: &[Frame]) -> Result<(), HintError>;

    /// Reads frames above a position, up to `bytes_max` but at least one.
    ///
    /// # Errors
    /// When the hint log cannot be read.
    fn read(&self, log: LogId, after: u64, bytes_max: usize) -> Result<Vec<Frame>, HintError>;

    /// Removes everything up to a position, or with `whole` everything of the WAL.
    ///
    /// # Errors
    /// When the hint log cannot be written.
    fn truncate(&self, log: LogId, through: u64, whole: bool) -> Result<(), HintError>;

    /// Approximate size on disk, in bytes.
    fn bytes(&self) -> u64;
}
