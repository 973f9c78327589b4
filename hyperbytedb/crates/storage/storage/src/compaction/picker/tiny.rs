//! The rules for tiny files, whose compaction costs the disk far more than their rows do.
//!
//! Their sizes do not matter, so they have no classes. Only the newest files of a slot wait, since no others can get
//! further neighbours. Tiny files between larger ones are left to the other rules.

use std::time::Duration;

use super::files::{FileInfo, SlotFiles};
use super::{CompactionJob, CompactionKind, CompactionPicker, MAX_TIER_FILES};
use crate::config::DEFAULT_IDLE_TIME;
use crate::files::TimeSlot;

/// Tiny files are compacted once there are this many. A query of their slot has to open them all.
const MIN_TINY_FILES: usize = 12;

impl CompactionPicker<'_> {
    pub(super) fn pick_tiny(&self, slots: &[SlotFiles]) -> Option<CompactionJob> {
        slots.iter().find_map(|group| {
            let (_, tiny) = self.split_off_tiny(group);
            if tiny.len() < MIN_TINY_FILES {
                return None;
            }

            let inputs = &tiny[..tiny.len().min(MAX_TIER_FILES)];
            self.build_job(CompactionKind::Tier, group.slot, inputs)
        })
    }

    /// The files of a slot, without the tiny ones that wait for more.
    pub(super) fn ready_files<'g>(&self, group: &'g SlotFiles) -> &'g [FileInfo] {
        let (older, tiny) = self.split_off_tiny(group);
        if tiny.len() < MIN_TINY_FILES {
            older
        } else {
            &group.files
        }
    }

    /// Returns true if a partition has only tiny files, and has not ended by `time_ms`. A sensor that reports only its
    /// changes is often quiet for hours, and its whole day would be rewritten after each such pause.
    ///
    /// A wider slot does not wait, since its end can be years away. Nor does a partition wait if the operator has asked
    /// for earlier compactions.
    pub(super) fn waits_for_its_end(
        &self,
        slot: TimeSlot,
        files: &[FileInfo],
        time_ms: u64,
    ) -> bool {
        let limits = self.limits;
        let may_wait = limits.lets_tiny_files_wait
            && !limits.is_forced
            && Duration::from_millis(limits.idle_ms) >= DEFAULT_IDLE_TIME;

        let end_ms = slot.end(limits.partition_ns).div_euclid(1_000_000);
        let has_ended = i128::from(end_ms) < i128::from(time_ms);

        may_wait && slot.level == 0 && !has_ended && files.iter().all(FileInfo::is_tiny)
    }

    /// Splits the files of a slot after the newest one that is not tiny. An idle slot expects no more files, so its
    /// second part is empty.
    fn split_off_tiny<'g>(&self, group: &'g SlotFiles) -> (&'g [FileInfo], &'g [FileInfo]) {
        if !self.limits.lets_tiny_files_wait || self.is_idle(group) {
            return (&group.files, &[]);
        }

        let tiny_count = group
            .files
            .iter()
            .rev()
            .take_while(|file| file.is_tiny())
            .count();
        group.files.split_at(group.files.len() - tiny_count)
    }
}
