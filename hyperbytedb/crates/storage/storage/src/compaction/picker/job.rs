//! What the picker decides: the input files of a compaction, and the time spans of its output files.

use points::TimeSpan;

use crate::files::{FAN_OUT, TimeSlot};
use crate::metrics::COMPACTION_KINDS;

/// The reason for a compaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CompactionKind {
    /// Compacts files of similar size while their slot receives writes, or cannot be compacted as a whole.
    Tier,
    /// Compacts all files of an idle slot.
    Final,
    /// Compacts late rows with the files that they overlap.
    LateRows,
    /// Joins slots into a wider one.
    Widen,
    /// Splits a wide file into narrower ones, for example when many late rows overlap it.
    Split,
    /// Rewrites one file without its deleted points.
    Purge,
}

impl CompactionKind {
    /// The metric label. [`COMPACTION_KINDS`] lists the labels in the order of the variants.
    pub fn name(self) -> &'static str {
        COMPACTION_KINDS[self as usize]
    }
}

/// Files that are to be rewritten, as one file or as several consecutive ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CompactionJob {
    pub kind: CompactionKind,
    /// Ids of files.
    pub inputs: Vec<u64>,
    pub layout: OutputLayout,
    /// Whether the outputs must store the version of each row, because other files are ordered between their rows.
    pub keeps_versions: bool,
}

/// Consecutive time spans, one per output file. The first file also gets all earlier rows, the last all later ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OutputLayout {
    /// Nanoseconds since 1970.
    pub start: i64,
    /// The length of each span in nanoseconds.
    pub length: i64,
    pub file_count: u64,
}

impl OutputLayout {
    /// One file for a slot.
    pub fn single_file(slot: TimeSlot, partition_ns: i64) -> Self {
        Self {
            start: slot.start(partition_ns),
            length: slot.length(partition_ns),
            file_count: 1,
        }
    }

    /// Splits a slot into the narrower ones that it consists of.
    pub(super) fn by_child_slots(slot: TimeSlot, partition_ns: i64) -> Self {
        Self {
            length: slot.length(partition_ns) / FAN_OUT,
            file_count: FAN_OUT as u64,
            ..Self::single_file(slot, partition_ns)
        }
    }

    /// The start time of an output file.
    pub fn start_time(&self, index: u64) -> i64 {
        let index = i64::try_from(index).unwrap_or(i64::MAX);
        self.start.saturating_add(self.length.saturating_mul(index))
    }

    /// The index of the output file that contains a time.
    pub fn file_index(&self, time: i64) -> u64 {
        let offset = i128::from(time) - i128::from(self.start);
        let index = offset.div_euclid(self.length.max(1).into());
        u64::try_from(index).unwrap_or(0).min(self.file_count - 1)
    }

    /// Splits a time range into `file_count` spans of equal length.
    pub(super) fn even(time: TimeSpan, file_count: u64) -> Self {
        let span = i128::from(time.last) - i128::from(time.first) + 1;
        let length = span.div_euclid(i128::from(file_count)) + 1;
        Self {
            start: time.first,
            length: i64::try_from(length).unwrap_or(i64::MAX),
            file_count,
        }
    }
}
