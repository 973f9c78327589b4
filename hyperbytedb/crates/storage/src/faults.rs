//! Hooks that show tests when something is written or becomes durable.
//!
//! The engine consults the injector before every durable effect and reports every sync to it, so that tests can
//! simulate a crash at each of these points.

use std::io;
use std::path::Path;

/// Is called before each durable effect: a write to RocksDB, or a file that is written, renamed or removed. Production
/// allows every effect; a test may stop the engine at the N-th.
pub trait FaultInjector: Send + Sync {
    /// # Errors
    /// To prevent the effect, as a crash before it would.
    fn before(&self, effect: &'static str) -> io::Result<()>;

    /// Is called after each sync with the data that now survives a power loss.
    fn synced(&self, _target: SyncTarget<'_>) {}

    /// Returns true if the engine is to break a rule. Tests use it to prove that they would notice.
    fn violates(&self, _rule: Invariant) -> bool {
        false
    }
}

/// The rules that keep compacted files equal to the points that were written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Invariant {
    /// No other file lies between the files that are compacted.
    NoInterleavedFile,
    /// Compaction removes only points that were deleted before it began, not later.
    PurgeOnlyEarlierDeletes,
    /// A tombstone is kept as long as the WAL may bring back points that it hides.
    TombstonesOutliveWal,
    /// Files replaced by compaction stay on disk as long as they have readers.
    ReadersKeepFiles,
    /// The same transaction removes the old files and adds the new ones.
    OneTransaction,
}

impl Invariant {
    /// Returns true if a test asks to break the rule. Without the feature `injected-bugs` this is a constant, so the
    /// compiler removes the faulty branches.
    #[inline(always)]
    pub(crate) fn is_broken_by(self, faults: &dyn FaultInjector) -> bool {
        cfg!(feature = "injected-bugs") && faults.violates(self)
    }
}

/// The data that a sync has made durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SyncTarget<'a> {
    /// The content of a file, not its name.
    File(&'a Path),
    /// The names in a directory.
    Directory(&'a Path),
    /// Everything that was written to a RocksDB database.
    Database(&'a Path),
}

/// Allows every effect.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoFaults;

impl FaultInjector for NoFaults {
    fn before(&self, _effect: &'static str) -> io::Result<()> {
        Ok(())
    }
}
