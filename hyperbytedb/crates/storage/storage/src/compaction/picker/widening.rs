//! Combines small, idle slots into a wider one.

use std::collections::BTreeMap;
use std::iter::successors;

use super::files::SlotFiles;
use super::{CompactionJob, CompactionKind, CompactionPicker, FileInfo, MAX_INPUT_FILES};
use crate::files::TimeSlot;

/// A wide slot is formed no sooner than this many milliseconds after its end.
pub(super) const WIDEN_AFTER_MS: u64 = 24 * 3_600_000;

impl CompactionPicker<'_> {
    /// Finds the narrowest slot that is ready. If one around it is ready too and fits one job, it takes that instead, so
    /// that the rows are not rewritten at each level.
    pub(super) fn pick_widening(&self, slots: &[SlotFiles]) -> Option<CompactionJob> {
        let mut groups_by_slot: BTreeMap<TimeSlot, Vec<&SlotFiles>> = BTreeMap::new();
        for group in slots {
            for slot in successors(Some(group.slot), |slot| slot.wider()) {
                groups_by_slot.entry(slot).or_default().push(group);
            }
        }

        let widen = |slot: TimeSlot| self.widen(slot, &groups_by_slot[&slot]);
        let (narrowest, mut job) = groups_by_slot
            .iter()
            .filter(|(slot, groups)| slot.level > 0 && groups.len() > 1)
            .find_map(|(slot, _)| Some((*slot, widen(*slot)?)))?;

        for slot in successors(narrowest.wider(), |slot| slot.wider()) {
            let file_count: usize = groups_by_slot[&slot]
                .iter()
                .map(|group| group.files.len())
                .sum();
            if file_count == job.inputs.len() {
                continue;
            }
            if file_count > MAX_INPUT_FILES {
                break;
            }
            match widen(slot) {
                Some(wider) if wider.inputs.len() == file_count => job = wider,
                _ => break,
            }
        }
        Some(job)
    }

    /// The job that combines the files within `parent`, if they are ready for it.
    fn widen(&self, parent: TimeSlot, children: &[&SlotFiles]) -> Option<CompactionJob> {
        let partition_ns = self.limits.partition_ns;
        let end_ms = parent.end(partition_ns) / 1_000_000;
        let has_ended = i64::try_from(self.now_ms.saturating_sub(WIDEN_AFTER_MS))
            .is_ok_and(|until| end_ms < until);
        let is_too_long = parent.length(partition_ns) > self.limits.max_span_ns;
        if !has_ended || is_too_long {
            return None;
        }

        let bytes: u64 = children.iter().map(|child| child.bytes()).sum();
        if bytes > self.target_bytes() / 2 {
            return None;
        }

        let (wide, narrow): (Vec<&SlotFiles>, Vec<&SlotFiles>) =
            children.iter().partition(|child| child.slot == parent);
        let wide_rows = wide.iter().map(|child| child.rows()).sum();
        if wide_rows > 0 && !self.is_worth_compacting(&all_files(&narrow), wide_rows) {
            return None;
        }

        let is_ready = |child: &&SlotFiles| self.is_idle(child) && self.is_fully_compacted(child);
        if !children.iter().all(is_ready) {
            return None;
        }
        self.build_job(CompactionKind::Widen, parent, &all_files(children))
    }
}

fn all_files(groups: &[&SlotFiles]) -> Vec<FileInfo> {
    groups
        .iter()
        .flat_map(|group| &group.files)
        .copied()
        .collect()
}
