//! The compaction picker decides which files of a table to compact next. It is a pure function of file metadata and the
//! current time, so its policy can be tested without a disk.
//!
//! A query pays for every file that it opens, and for merging files that overlap in time. Compaction pays by rewriting
//! rows. The picker aims at few files without overlaps, while rewriting each row only a few times.
//!
//! # Slots
//!
//! Time is divided into aligned slots. The narrowest slot is a partition, and each wider one spans eight slots of the
//! level below. A file belongs to the narrowest slot that contains all its timestamps. Compacting by slot keeps old and
//! new points apart, so that queries can skip, and retention can remove, whole files.
//!
//! # Rules
//!
//! `plan` returns the job of the first rule that applies:
//!
//! 1. `pick_straddling` splits a file that fits into no slot.
//! 2. `pick_tiny` combines the newest files of a slot once there are many tiny ones. Until then, the rules 3 and 7 leave
//!    them alone.
//! 3. `pick_tiered` does size-tiered compaction in a slot that still receives writes, or has too many files for one
//!    job. It combines files of one size class, where the classes are powers of four in rows. A row is thus rewritten
//!    about once each time its file grows fourfold, not after every flush.
//! 4. `pick_final` does the final compaction of a slot that has been idle for `idle_ms`. It leaves files that do not
//!    overlap: one, or several consecutive ones if they would not fit into the target size. A partition of only tiny
//!    files does not count as idle before it has ended (`waits_for_its_end`).
//! 5. `pick_late_rows` merges late rows into the files of a wide slot. The fewer late rows there are, the longer they
//!    wait, so that one late row a day does not rewrite a large file every day.
//! 6. `pick_widening` combines small, idle slots into a wider one, at least a day after that slot has ended. Without
//!    it, a sparse measurement would keep a tiny file for every partition. The retention policy limits the width.
//! 7. `pick_crowded` combines small files of one size class in a slot that has many, wherever they are in the order of
//!    versions. It bounds the number of files while the rules above are blocked, as by a steady stream of backlogs.
//!
//! No rule rewrites large files for a few late rows more than once a day.
//!
//! # Version order
//!
//! Unless a file stores a version for each row (`keep_versions`, as in a cluster), all its rows count as having the
//! file's highest version. Compaction then raises the version of the older rows. Suppose that files A, B and C were
//! written in this order, and B overwrites a point of A. Compacting only A and C would give A's old value the version
//! of C, and it would win over B's. The picker therefore rejects a job if another file overlaps its inputs both in time
//! and in version (`find_interleaved`). `pick_crowded` goes ahead and has the result store each row's version, and so
//! does a job that its bounds have cut short. Splitting a file changes no version and is always safe.
//!
//! # Bounds
//!
//! To bound its memory, a job is limited in its number of input files and series. If a slot exceeds these limits, its
//! oldest files are compacted first. A job may exceed them for two reasons: it needs at least one pair of overlapping
//! files to make progress, and files that were written together must stay together. A corrupt file is never an input.

mod crowded;
mod files;
mod job;
mod tiny;
mod widening;

pub(crate) use files::FileInfo;
use files::{SlotFiles, time_span, total_bytes, total_rows};
pub(crate) use job::{CompactionJob, CompactionKind, OutputLayout};

use points::TimeSpan;

use crate::compaction::CompactionLimits;
use crate::files::TimeSlot;

/// The maximum number of files that one compaction reads.
const MAX_INPUT_FILES: usize = 64;
/// The maximum number of files of similar size that are compacted at once.
const MAX_TIER_FILES: usize = 16;
/// The maximum number of files that one compaction writes.
const MAX_OUTPUT_FILES: u64 = 8;
/// Late rows are merged into a wide file without delay if the file has at most this many rows per late row.
const LATE_ROW_RATIO: u64 = 16;
/// With fewer late rows, the wait is this many milliseconds multiplied by (required rows / actual rows).
const LATE_ROW_DELAY_MS: u64 = 24 * 3_600_000;
/// A file is rewritten for a few late rows at most once in so many idle times, which is a day by default.
const IDLE_TIMES_BETWEEN_REWRITES: u64 = 24;
/// The maximum wait of late rows, in milliseconds.
const MAX_LATE_ROW_DELAY_MS: u64 = 30 * 24 * 3_600_000;

/// Returns the next compaction of a table, if one is due. Without `keep_versions`, every row counts as having its
/// file's highest version, so files can only be compacted if no other file overlaps them in both time and version.
pub(crate) fn plan(
    files: &[FileInfo],
    now_ms: u64,
    keep_versions: bool,
    limits: &CompactionLimits,
) -> Option<CompactionJob> {
    let picker = CompactionPicker {
        files,
        now_ms,
        keep_versions,
        limits,
    };
    let slots = picker.slots();
    picker
        .pick_straddling(&slots)
        .or_else(|| picker.pick_tiny(&slots))
        .or_else(|| picker.pick_tiered(&slots))
        .or_else(|| picker.pick_final(&slots))
        .or_else(|| picker.pick_late_rows(&slots))
        .or_else(|| picker.pick_widening(&slots))
        .or_else(|| picker.pick_crowded(&slots))
}

/// Counts how many more files the slots have than their data requires. Files that wait on purpose do not count.
pub(crate) fn excess_files(files: &[FileInfo], now_ms: u64, limits: &CompactionLimits) -> u64 {
    let picker = CompactionPicker {
        files,
        now_ms,
        keep_versions: false,
        limits,
    };
    let needed = |group: &SlotFiles| 1 + 2 * group.bytes() / limits.target_bytes.max(1);
    let excess =
        |group: &SlotFiles| (picker.ready_files(group).len() as u64).saturating_sub(needed(group));
    picker.slots().iter().map(excess).sum()
}

struct CompactionPicker<'a> {
    files: &'a [FileInfo],
    now_ms: u64,
    keep_versions: bool,
    limits: &'a CompactionLimits,
}

impl CompactionPicker<'_> {
    fn slots(&self) -> Vec<SlotFiles> {
        let mut by_slot: Vec<(TimeSlot, FileInfo)> = self
            .files
            .iter()
            .map(|file| {
                (
                    TimeSlot::containing(file.time_span(), self.limits.partition_ns),
                    *file,
                )
            })
            .collect();
        by_slot.sort_unstable_by_key(|(slot, file)| (*slot, file.sort_key()));
        by_slot
            .chunk_by(|a, b| a.0 == b.0 && !a.1.is_corrupt && !b.1.is_corrupt)
            .map(|entries| SlotFiles {
                slot: entries[0].0,
                files: entries.iter().map(|(_, file)| *file).collect(),
            })
            .collect()
    }

    /// Milliseconds since the most recent row in `files` arrived.
    fn age_ms(&self, files: &[FileInfo]) -> u64 {
        let latest = files.iter().map(|file| file.arrived_ms).max();
        self.now_ms.saturating_sub(latest.unwrap_or(0))
    }

    fn is_idle(&self, group: &SlotFiles) -> bool {
        self.age_ms(&group.files) >= self.limits.idle_ms
            && !self.waits_for_its_end(group.slot, &group.files, self.now_ms)
    }

    fn target_bytes(&self) -> u64 {
        self.limits.target_bytes.max(1)
    }

    /// The number of files into which `bytes` bytes are split. It is a power of two, so that no file is more than twice
    /// the target size, and no two would fit into one.
    fn output_file_count(&self, bytes: u64) -> u64 {
        let file_count = bytes / self.target_bytes();
        file_count.clamp(1, MAX_OUTPUT_FILES).next_power_of_two()
    }

    /// Returns true if a file is much larger than the largest that compaction writes, and can be split.
    fn is_too_large(&self, file: &FileInfo) -> bool {
        file.bytes > 2 * self.target_bytes() && self.can_split(file.time_span())
    }

    /// Returns true if a time range is longer than 1/100,000 of a partition (about a second for a one-day partition).
    fn can_split(&self, time: TimeSpan) -> bool {
        let min_length = i128::from(self.limits.partition_ns / 100_000);
        i128::from(time.last) - i128::from(time.first) > min_length
    }

    /// Returns true if the files of a slot do not overlap, and no two neighbours would fit into one.
    fn is_fully_compacted(&self, group: &SlotFiles) -> bool {
        let overlap_groups = group.overlap_groups();
        let fit_in_one_file = |pair: &[Vec<FileInfo>]| {
            total_bytes(&pair[0]) + total_bytes(&pair[1]) <= self.target_bytes()
        };
        overlap_groups.iter().all(|files| files.len() == 1)
            && !overlap_groups.windows(2).any(fit_in_one_file)
            && !group.files.iter().any(|file| self.is_too_large(file))
    }

    /// Finds a file whose rows would wrongly lose to older ones if only `inputs` were compacted. Such a file overlaps
    /// the inputs in time, and either overlaps them in version or was written together with one of them. Always returns
    /// `None` if rows keep their versions.
    fn find_interleaved(&self, inputs: &[FileInfo]) -> Option<&FileInfo> {
        let min_version = inputs.iter().map(|file| file.min_version).min()?;
        if self.keep_versions || min_version.is_migrated() || inputs.len() < 2 {
            return None;
        }
        let max_version = inputs.iter().map(|file| file.max_version).max()?;
        let span = time_span(inputs);
        let is_interleaved = |file: &&FileInfo| {
            file.overlaps(span)
                && inputs.iter().all(|input| input.id != file.id)
                && (file.max_version > min_version && file.min_version <= max_version
                    || inputs
                        .iter()
                        .any(|input| input.max_version == file.max_version))
        };
        self.files.iter().find(is_interleaved)
    }

    /// Builds a job for `files`. If they exceed the limits of a job, only the oldest are used, but always enough to
    /// include an overlapping pair.
    fn build_job(
        &self,
        kind: CompactionKind,
        slot: TimeSlot,
        files: &[FileInfo],
    ) -> Option<CompactionJob> {
        let mut files = files.to_vec();
        files.sort_unstable_by_key(FileInfo::sort_key);
        let has_overlap = |count: &usize| {
            let last = files[*count - 1].time_span();
            files[..*count - 1].iter().any(|file| file.overlaps(last))
        };
        let min_count = (2..=files.len()).find(has_overlap).unwrap_or(2);
        let mut series = 0;
        let fits = |file: &&FileInfo| {
            series += file.series;
            series <= self.limits.max_series
        };
        let fitting_count = files.iter().take(MAX_INPUT_FILES).take_while(fits).count();
        let mut count = fitting_count.max(min_count).min(files.len());
        // Files that were written together stay together. All files of a migration's run have one version.
        while count < files.len()
            && files[count].max_version == files[count - 1].max_version
            && !files[count].max_version.is_migrated()
        {
            count += 1;
        }
        let inputs = &files[..count];
        let file_count = match kind {
            // The result will be compacted again, so it need not be split.
            CompactionKind::Tier => 1,
            _ => self.output_file_count(total_bytes(inputs)),
        };
        let partition_ns = self.limits.partition_ns;
        let layout = match (file_count, slot.level) {
            (1, _) => OutputLayout::single_file(slot, partition_ns),
            (file_count, 0) => OutputLayout::even(time_span(inputs), file_count),
            _ => OutputLayout::by_child_slots(slot, partition_ns),
        };

        // Files that the limits have left out would block the job forever.
        let is_interleaved = self.find_interleaved(inputs).is_some();
        let is_blocked = is_interleaved && count == files.len();
        let is_possible = count > 1
            && !inputs.iter().any(|file| file.is_corrupt)
            && !is_blocked
            && (kind == CompactionKind::Tier || !self.is_rewritten_too_soon(slot, &files));
        is_possible.then(|| CompactionJob {
            kind,
            inputs: inputs.iter().map(|file| file.id).collect(),
            layout,
            keeps_versions: is_interleaved,
        })
    }

    /// Returns true if large files got their last rows recently, and a few rows have arrived after they had become idle.
    fn is_rewritten_too_soon(&self, slot: TimeSlot, files: &[FileInfo]) -> bool {
        let mut by_rows = files.to_vec();
        by_rows.sort_unstable_by_key(|file| file.rows);
        let max_small_rows = total_rows(files) / LATE_ROW_RATIO;
        let mut small_rows = 0;
        let is_small = |file: &&FileInfo| {
            small_rows += file.rows;
            small_rows < max_small_rows
        };
        let (small, large) = by_rows.split_at(by_rows.iter().take_while(is_small).count());

        let idle_ms = self.limits.idle_ms;
        let large_age_ms = self.age_ms(large);
        let min_large_age_ms = self.age_ms(small).saturating_add(idle_ms);

        // A partition that waited for its end had no final compaction before the last rows came, so they are not late.
        let rest_start_ms = self.now_ms.saturating_sub(min_large_age_ms);
        let has_waited = self.waits_for_its_end(slot, files, rest_start_ms);

        !small.is_empty()
            && !has_waited
            && large_age_ms >= min_large_age_ms
            && large_age_ms < idle_ms.saturating_mul(IDLE_TIMES_BETWEEN_REWRITES)
    }

    /// Splits one file into several, which changes no row's version.
    fn split(file: &FileInfo, layout: OutputLayout) -> Option<CompactionJob> {
        (!file.is_corrupt).then(|| CompactionJob {
            kind: CompactionKind::Split,
            inputs: vec![file.id],
            layout,
            keeps_versions: file.has_versions,
        })
    }

    /// Splits a file that fits into no slot, such as one written when partitions were longer. The split is at the end
    /// of the file's first slot.
    fn pick_straddling(&self, slots: &[SlotFiles]) -> Option<CompactionJob> {
        let partition_ns = self.limits.partition_ns;
        slots.iter().find_map(|group| {
            let end = group.slot.end(partition_ns);
            let mut files = group.files.iter();
            let file = files.find(|file| file.max_time > end && !file.is_corrupt)?;
            let layout = OutputLayout {
                file_count: 2,
                ..OutputLayout::single_file(group.slot, partition_ns)
            };
            Self::split(file, layout)
        })
    }

    /// Finds the smallest size class that has enough consecutive files in a slot, and compacts them together with any
    /// smaller files between them.
    fn pick_tiered(&self, slots: &[SlotFiles]) -> Option<CompactionJob> {
        let min_files = self.limits.min_files.max(2);
        let mut candidates: Vec<&SlotFiles> = slots
            .iter()
            .filter(|group| group.files.len() >= min_files)
            .collect();
        candidates.sort_by_key(|group| std::cmp::Reverse(group.files.len()));

        for group in candidates {
            if self.is_idle(group) && group.files.len() <= MAX_INPUT_FILES {
                // `pick_final` compacts all of them at once.
                continue;
            }

            let files = self.ready_files(group);
            let mut classes: Vec<u32> = files.iter().map(FileInfo::size_class).collect();
            classes.sort_unstable();
            classes.dedup();
            for size_class in classes {
                let is_eligible = |file: &FileInfo| {
                    file.size_class() <= size_class && file.bytes < self.target_bytes()
                };
                for run in files.chunk_by(|a, b| is_eligible(a) == is_eligible(b)) {
                    if !is_eligible(&run[0]) {
                        continue;
                    }

                    let mut bytes = 0;
                    let fits = |file: &&FileInfo| {
                        bytes += file.bytes;
                        bytes <= self.target_bytes()
                    };
                    let fitting_count = run
                        .iter()
                        .take(MAX_TIER_FILES.max(min_files))
                        .take_while(fits)
                        .count();
                    let inputs = &run[..fitting_count];

                    let count_in_class = inputs
                        .iter()
                        .filter(|file| file.size_class() == size_class)
                        .count();
                    if count_in_class < min_files {
                        continue;
                    }

                    let job = self.build_job(CompactionKind::Tier, group.slot, inputs);
                    if job.is_some() {
                        return job;
                    }
                }
            }
        }

        None
    }

    /// Compacts the files of idle slots if they overlap, are too many, or are too large.
    fn pick_final(&self, slots: &[SlotFiles]) -> Option<CompactionJob> {
        let is_due = |group: &&SlotFiles| self.is_idle(group) && !self.is_fully_compacted(group);
        let mut candidates: Vec<&SlotFiles> = slots.iter().filter(is_due).collect();
        candidates.sort_by_key(|group| (std::cmp::Reverse(group.files.len()), -group.slot.index));
        candidates.into_iter().find_map(|group| {
            let overlap_groups = group.overlap_groups();
            let overlapping = overlap_groups.iter().filter(|files| files.len() > 1);
            overlapping
                .filter_map(|files| self.pick_overlapping(group.slot, files))
                .next()
                .or_else(|| self.pick_adjacent(group.slot, &overlap_groups))
                .or_else(|| self.pick_oversized(group))
        })
    }

    /// Compacts files that overlap, directly or transitively. If they are too large for one job, divides their time
    /// span into eighths and splits the files that cross a boundary, which leaves smaller overlap groups. With steady
    /// writes, where each file overlaps the next by a few seconds, few files need splitting.
    fn pick_overlapping(&self, slot: TimeSlot, files: &[FileInfo]) -> Option<CompactionJob> {
        let span = time_span(files);
        if total_bytes(files) > MAX_OUTPUT_FILES * self.target_bytes() && self.can_split(span) {
            let layout = OutputLayout::even(span, MAX_OUTPUT_FILES);
            let crosses_boundary = |file: &&FileInfo| {
                layout.file_index(file.min_time) != layout.file_index(file.max_time)
            };
            return files
                .iter()
                .filter(crosses_boundary)
                .find_map(|file| Self::split(file, layout));
        }
        self.build_job(CompactionKind::Final, slot, files)
    }

    /// Compacts neighbours in time that fit into one file.
    fn pick_adjacent(
        &self,
        slot: TimeSlot,
        overlap_groups: &[Vec<FileInfo>],
    ) -> Option<CompactionJob> {
        (0..overlap_groups.len()).find_map(|first| {
            let mut bytes = 0;
            let fits = |files: &&Vec<FileInfo>| {
                bytes += total_bytes(files);
                bytes <= self.target_bytes()
            };
            let run = overlap_groups[first..]
                .iter()
                .take(MAX_INPUT_FILES)
                .take_while(fits);
            let inputs: Vec<FileInfo> = run.flatten().copied().collect();
            self.build_job(CompactionKind::Final, slot, &inputs)
        })
    }

    /// Splits a file that is too large.
    fn pick_oversized(&self, group: &SlotFiles) -> Option<CompactionJob> {
        let mut files = group.files.iter();
        let file = files.find(|file| self.is_too_large(file))?;
        let layout = match group.slot.level {
            0 => OutputLayout::even(file.time_span(), self.output_file_count(file.bytes)),
            _ => OutputLayout::by_child_slots(group.slot, self.limits.partition_ns),
        };
        Self::split(file, layout)
    }

    /// Merges late files into the files of a wide slot. A late file belongs to a narrower slot and overlaps a wide
    /// file. The merge is due once the late files have enough rows or have waited long enough. Interleaved files are
    /// included, since they would otherwise block it forever. If the late files hold most of the rows, the wide files
    /// are split instead.
    fn pick_late_rows(&self, slots: &[SlotFiles]) -> Option<CompactionJob> {
        let wide = slots.iter().filter(|group| group.slot.level > 0);
        wide.rev().find_map(|group| {
            let partition_ns = self.limits.partition_ns;
            let span = TimeSpan::new(group.slot.start(partition_ns), group.slot.end(partition_ns));

            let is_within = |file: &FileInfo| span.covers(file.time_span());
            let is_wide = |file: &FileInfo| group.files.iter().any(|other| other.id == file.id);
            let is_late = |file: &&FileInfo| {
                let mut wide_files = group.files.iter();
                !is_wide(file)
                    && is_within(file)
                    && wide_files.any(|wide| file.overlaps(wide.time_span()))
            };
            let late_files: Vec<FileInfo> = self.files.iter().filter(is_late).copied().collect();

            let mut inputs = group.files.clone();
            if late_files.is_empty() && self.is_fully_compacted(group) {
                return None;
            }
            if self.is_fully_compacted(group) {
                inputs.retain(|wide| {
                    late_files
                        .iter()
                        .any(|file| file.overlaps(wide.time_span()))
                });
            }
            inputs.extend(late_files);

            while let Some(file) = self.find_interleaved(&inputs) {
                if !is_within(file) {
                    return None;
                }
                inputs.push(*file);
            }

            let (wide_files, late_files): (Vec<FileInfo>, Vec<FileInfo>) =
                inputs.iter().partition(|f| is_wide(f));
            if !self.is_worth_compacting(&late_files, total_rows(&wide_files)) {
                return None;
            }

            if total_rows(&wide_files) < total_rows(&late_files)
                && total_bytes(&inputs) > self.target_bytes() / 2
            {
                let layout = OutputLayout::by_child_slots(group.slot, partition_ns);
                return wide_files.iter().find_map(|file| Self::split(file, layout));
            }

            self.build_job(CompactionKind::LateRows, group.slot, &inputs)
        })
    }

    /// Returns true if `late_files` should now be merged into wide files that hold `wide_rows` rows. The fewer late
    /// rows there are, the longer they wait, so that one late row a day does not rewrite a large file every day.
    fn is_worth_compacting(&self, late_files: &[FileInfo], wide_rows: u64) -> bool {
        let rows = total_rows(late_files);
        let age = self.age_ms(late_files);
        if rows == 0 || age < self.limits.idle_ms {
            return false;
        }
        let threshold = wide_rows / LATE_ROW_RATIO;
        let delay_ms = LATE_ROW_DELAY_MS
            .saturating_mul(threshold / rows)
            .min(MAX_LATE_ROW_DELAY_MS);
        rows >= threshold || age >= delay_ms || self.limits.is_forced
    }
}

#[cfg(test)]
mod tests;
