//! Compaction: rewrites the many small files from flushes into a few that are fast to read.
//!
//! `picker` chooses the files to compact from their metadata alone; `rewrite` writes the new files in bounded memory
//! and replaces the old ones in one transaction; `worker` does so in the background, and `throttle` lets other work go
//! first. `purge_deleted` removes deleted points from files.
//!
//! Compaction yields to flushes, because a flush frees the memory that writes wait for. It pauses while a flush runs or
//! the memtables are nearly full. An urgent compaction limits each pause to the time it has just spent working.
//! Compaction blocks writes only during its catalog transaction, for which it takes the `positions` lock.

mod picker;
mod purge_deleted;
mod rewrite;
pub(crate) mod set_aside;
mod throttle;
pub(crate) mod worker;

pub(crate) use worker::compact_fully;

/// The conditions for compaction, and its memory limit.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CompactionLimits {
    /// The minimum number of files of similar size that are compacted together.
    pub min_files: usize,
    /// If true, tiny files wait for more of their kind than `min_files`, and may wait for the end of their partition.
    pub lets_tiny_files_wait: bool,
    /// The approximate size of the largest file that compaction writes, in bytes.
    pub target_bytes: u64,
    /// Milliseconds without a write, and without unflushed points, after which all files of a slot are compacted.
    pub idle_ms: u64,
    /// The maximum number of series in all files that are open at once. A series counts once for each file.
    pub max_series: u64,
    /// The length of the narrowest slot in nanoseconds.
    pub partition_ns: i64,
    /// The maximum length, in nanoseconds, of a slot that is formed by combining narrower ones.
    pub max_span_ns: i64,
    /// Compacts every slot immediately, ignoring all waiting conditions except that a wide slot must have ended.
    pub is_forced: bool,
}
