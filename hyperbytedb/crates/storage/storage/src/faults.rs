//! Fault injection hooks, which let tests observe or fail every write and sync.
//!
//! The engine consults the injector before every operation that modifies the disk, and reports every sync to it. Tests
//! can thus simulate a crash at each of these points.

use std::io;
use std::path::Path;

/// A hook that runs before each operation that modifies the disk: a RocksDB write, or the write, rename or removal of a
/// file. In production every operation is allowed; a test may stop the engine at the N-th one.
pub trait FaultInjector: Send + Sync {
    /// # Errors
    /// An error prevents the operation, which simulates a crash just before it.
    fn before(&self, effect: &'static str) -> io::Result<()>;

    /// Called after each successful write to a RocksDB database.
    ///
    /// # Errors
    /// An error makes the write fail although it has taken effect, as when the disk reports an error too late.
    fn after(&self, _effect: &'static str) -> io::Result<()> {
        Ok(())
    }

    /// Called after each sync with the data that now survives a power loss.
    fn synced(&self, _target: SyncTarget<'_>) {}

    /// Returns true if the engine should violate an invariant on purpose. Tests use it to prove that they detect bugs.
    fn violates(&self, _invariant: Invariant) -> bool {
        false
    }
}

/// The invariants that keep compaction from changing the visible points.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Invariant {
    /// No other file is ordered between the input files of a compaction.
    NoInterleavedFile,
    /// Compaction removes only points that were deleted before it began, not later.
    PurgeOnlyEarlierDeletes,
    /// A tombstone is kept as long as WAL replay could restore points that it hides.
    TombstonesOutliveWal,
    /// Files replaced by compaction stay on disk as long as they have readers.
    ReadersKeepFiles,
    /// The same transaction removes the old files and adds the new ones.
    OneTransaction,
}

impl Invariant {
    /// Returns true if a test enables the violation. Without the feature `test-hooks` this is a constant, so the
    /// compiler removes the faulty branches.
    #[inline(always)]
    pub(crate) fn is_broken_by(self, faults: &dyn FaultInjector) -> bool {
        cfg!(feature = "test-hooks") && faults.violates(self)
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

/// Injects no faults.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoFaults;

impl FaultInjector for NoFaults {
    fn before(&self, _effect: &'static str) -> io::Result<()> {
        Ok(())
    }
}
