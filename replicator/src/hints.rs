//! The hint log, which keeps entries for unreachable peers on this node's disk (hinted handoff).

mod memory;
mod rocks;
mod task;

use proto::WalId;
use proto::frame::Frame;

use crate::replication::state::HintRange;

pub use memory::MemoryHintStore;
pub use rocks::RocksHintStore;
pub use task::{HintLogState, HintTask};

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
pub struct HintedWal {
    pub wal_id: WalId,
    /// Increases with each new WAL of this node.
    pub epoch: u32,
    pub range: HintRange,
}

/// Storage for hints. All calls may block.
pub trait HintStore: Send + Sync + 'static {
    /// The WALs that have hints, oldest first.
    ///
    /// # Errors
    /// When the hint log cannot be read.
    fn wals(&self) -> Result<Vec<HintedWal>, HintError>;

    /// Durably stores frames, and records `range` as the range of the WAL that the hint log now covers.
    ///
    /// # Errors
    /// When nothing was stored.
    fn append(&self, wal_id: WalId, range: HintRange, frames: &[Frame]) -> Result<(), HintError>;

    /// Reads the frames after a position, up to `max_bytes` in total. The first frame is returned even if it is larger.
    ///
    /// # Errors
    /// When the hint log cannot be read.
    fn read(&self, wal_id: WalId, after: u64, max_bytes: usize) -> Result<Vec<Frame>, HintError>;

    /// Removes the hints up to a position, or all hints of the WAL if `remove_all` is set.
    ///
    /// # Errors
    /// When the hint log cannot be written.
    fn truncate(&self, wal_id: WalId, through: u64, remove_all: bool) -> Result<(), HintError>;

    /// Approximate size on disk, in bytes.
    fn size_bytes(&self) -> u64;
}
