//! The last rule of the picker, which no order of writes can block.
//!
//! Backlogs of different lengths give files of narrow and of wide slots whose versions alternate, so that each is
//! interleaved with the others, and their slots never become idle. This rule keeps a slot at a few files of each size
//! class all the same. It never combines a small file with a much larger one, so late rows do not rewrite old ones.

use std::collections::BTreeMap;

use super::files::{FileInfo, SlotFiles};
use super::{CompactionJob, CompactionKind, CompactionPicker, MAX_TIER_FILES, OutputLayout};

impl CompactionPicker<'_> {
    pub(super) fn pick_crowded(&self, slots: &[SlotFiles]) -> Option<CompactionJob> {
        let min_files = self.limits.min_files.max(2);
        let is_crowded = |group: &&SlotFiles| {
            self.ready_files(group).len() > 2 * min_files && !self.is_fully_compacted(group)
        };
        let mut crowded: Vec<&SlotFiles> = slots.iter().filter(is_crowded).collect();
        crowded.sort_by_key(|group| std::cmp::Reverse(group.files.len()));

        crowded.into_iter().find_map(|group| {
            let inputs = self.pick_similar_files(group, min_files)?;
            Some(CompactionJob {
                kind: CompactionKind::Tier,
                inputs: inputs.iter().map(|file| file.id).collect(),
                layout: OutputLayout::single_file(group.slot, self.limits.partition_ns),
                keeps_versions: self.find_interleaved(&inputs).is_some(),
            })
        })
    }

    /// The oldest small files of the lowest size class that has `min_files`, as many as one job may read.
    fn pick_similar_files(&self, group: &SlotFiles, min_files: usize) -> Option<Vec<FileInfo>> {
        // The number of larger files follows from the amount of data, and the result must not exceed the target size.
        let max_bytes = self.target_bytes() / MAX_TIER_FILES as u64;
        let mut by_class: BTreeMap<u32, Vec<FileInfo>> = BTreeMap::new();
        let ready = self.ready_files(group);
        for file in ready.iter().filter(|file| file.bytes <= max_bytes) {
            by_class.entry(file.size_class()).or_default().push(*file);
        }
        let mut files = by_class
            .into_values()
            .find(|files| files.len() >= min_files)?;

        let mut series = 0;
        let fits = |file: &&FileInfo| {
            series += file.series;
            series <= self.limits.max_series
        };
        let fitting_count = files.iter().take(MAX_TIER_FILES).take_while(fits).count();
        files.truncate(fitting_count.max(2));
        Some(files)
    }
}
