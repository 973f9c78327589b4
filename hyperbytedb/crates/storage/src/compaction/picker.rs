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
//! 2. `pick_tiered` does size-tiered compaction in a slot that still receives writes, or has too many files for one
//!    job. It combines files of one size class, where the classes are powers of four in rows. A row is thus rewritten
//!    about once each time its file grows fourfold, not after every flush.
//! 3. `pick_final` does the final compaction of a slot that has been idle for `idle_ms`. It leaves files that do not
//!    overlap: one, or several consecutive ones if they would not fit into the target size.
//! 4. `pick_late_rows` merges late rows into the files of a wide slot. The fewer they are, the longer they wait, so
//!    that one late row a day does not rewrite a large file every day.
//! 5. `pick_widening` combines small, idle slots into a wider one, at least a day after that slot has ended. Without
//!    it, a sparse measurement would keep a tiny file for every partition. The retention policy limits the width.
//!
//! # Version order
//!
//! Unless a file stores a version for each row (`keep_versions`, as in a cluster), all its rows count as having the
//! file's highest version. Compaction then raises the version of the older rows. Suppose that files A, B and C were
//! written in this order, and B overwrites a point of A. Compacting only A and C would give A's old value the version
//! of C, and it would win over B's. The picker therefore rejects a job if another file overlaps its inputs both in time
//! and in version (`find_interleaved`). Splitting a file changes no version and is always safe.
//!
//! # Bounds
//!
//! A job has limits on its input files and on their series, which bound its memory. If a slot has more, the oldest
//! files go first. The limits give way only to include a pair of overlapping files, without which the job would make no
//! progress, and to keep files together that were written together. A corrupt file is never an input.

use std::collections::{BTreeMap, BTreeSet};

use crate::clock::Version;
use crate::compaction::Limits;
use crate::files::{FAN_OUT, FileHandle, Slot};
use crate::metrics::COMPACTION_KINDS;

/// The maximum number of files that one compaction reads.
const INPUTS_MAX: usize = 64;
/// The maximum number of files of similar size that are compacted at once.
const TIER_MAX: usize = 16;
/// The maximum number of files that one compaction writes.
const PIECES_MAX: u64 = 8;
/// Milliseconds after the end of a wide slot's time before the slot is created.
const WIDEN_AFTER_MS: u64 = 24 * 3_600_000;
/// Late rows are compacted into a wide file at once if there is at least one for this many rows of the file.
const LATE_SHARE: u64 = 16;
/// Fewer late rows wait longer: this time, multiplied by the rows needed and divided by the rows there are.
/// Milliseconds.
const LATE_MS: u64 = 24 * 3_600_000;
/// The maximum wait of late rows, in milliseconds.
const LATE_MAX_MS: u64 = 30 * 24 * 3_600_000;

/// The properties of a file that the picker needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FileInfo {
    pub id: u64,
    pub rows: u64,
    pub bytes: u64,
    pub series: u64,
    pub min_time: i64,
    pub max_time: i64,
    pub min_version: Version,
    pub max_version: Version,
    /// When its latest row arrived, in milliseconds since 1970.
    pub arrived_ms: u64,
    /// The file cannot be read, so it stays as it is.
    pub is_damaged: bool,
}

impl FileInfo {
    pub fn of(file: &FileHandle, is_damaged: bool) -> Self {
        Self {
            id: file.id,
            rows: file.rows,
            bytes: file.bytes,
            series: file.series,
            min_time: file.min_time,
            max_time: file.max_time,
            min_version: file.min_version,
            max_version: file.max_version,
            arrived_ms: file.arrived_ms(),
            is_damaged,
        }
    }

    fn order(&self) -> (Version, u64) {
        (self.max_version, self.id)
    }

    fn time(&self) -> (i64, i64) {
        (self.min_time, self.max_time)
    }

    fn overlaps(&self, time: (i64, i64)) -> bool {
        self.min_time <= time.1 && self.max_time >= time.0
    }
}

/// The reason for a compaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Compacts files of similar size while their slot receives writes.
    Tier,
    /// Compacts all files of an idle slot.
    Settle,
    /// Compacts late rows with the files that they overlap.
    Absorb,
    /// Joins slots into a wider one.
    Widen,
    /// Splits a wide file into narrower ones, where many other rows are.
    Split,
    /// Rewrites one file without its deleted points.
    Clean,
}

impl Kind {
    /// The name in metrics, in the order of declaration.
    pub fn name(self) -> &'static str {
        COMPACTION_KINDS[self as usize]
    }
}

/// Files that are to be rewritten, as one file or as several consecutive ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Job {
    pub kind: Kind,
    /// Ids of files.
    pub inputs: Vec<u64>,
    pub cut: Cut,
}

/// Consecutive spans of time, each for one file. The first file also takes all earlier rows, and the last one all later
/// rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Cut {
    /// Nanoseconds since 1970.
    pub start: i64,
    /// Nanoseconds of each span.
    pub length: i64,
    pub pieces: u64,
}

impl Cut {
    /// One file for a slot.
    pub fn whole(slot: Slot, partition_ns: i64) -> Self {
        Self {
            start: slot.start(partition_ns),
            length: slot.length(partition_ns),
            pieces: 1,
        }
    }

    /// Splits a slot into the narrower ones that it consists of.
    fn narrower(slot: Slot, partition_ns: i64) -> Self {
        Self {
            length: slot.length(partition_ns) / FAN_OUT,
            pieces: FAN_OUT as u64,
            ..Self::whole(slot, partition_ns)
        }
    }

    /// The start time of an output file.
    pub fn start_of(&self, piece: u64) -> i64 {
        let piece = i64::try_from(piece).unwrap_or(i64::MAX);
        self.start.saturating_add(self.length.saturating_mul(piece))
    }

    /// The index of the output file that contains a time.
    pub fn piece(&self, time: i64) -> u64 {
        let since = i128::from(time) - i128::from(self.start);
        let piece = since.div_euclid(self.length.max(1).into());
        u64::try_from(piece).unwrap_or(0).min(self.pieces - 1)
    }

    /// Splits a time range into `file_count` spans of equal length.
    fn even((from, to): (i64, i64), pieces: u64) -> Self {
        let span = i128::from(to) - i128::from(from) + 1;
        let length = span.div_euclid(i128::from(pieces)) + 1;
        Self {
            start: from,
            length: i64::try_from(length).unwrap_or(i64::MAX),
            pieces,
        }
    }
}

/// The next compaction of a table, if one is due. Without `keep_versions`, all rows of a file count with its latest
/// version, so files can only be compacted if no other file comes between them.
pub(crate) fn plan(
    files: &[FileInfo],
    now_ms: u64,
    keep_versions: bool,
    limits: &Limits,
) -> Option<Job> {
    let picker = Picker {
        files,
        now_ms,
        keep_versions,
        limits,
    };
    let slots = picker.slots();
    picker
        .straddling(&slots)
        .or_else(|| picker.tier(&slots))
        .or_else(|| picker.settle(&slots))
        .or_else(|| picker.absorb(&slots))
        .or_else(|| picker.widen(&slots))
}

/// The number of files in excess of those that each slot needs.
pub(crate) fn debt(files: &[FileInfo], limits: &Limits) -> u64 {
    let picker = Picker {
        files,
        now_ms: 0,
        keep_versions: false,
        limits,
    };
    let needed = |filled: &Filled| 1 + 2 * filled.bytes() / limits.target_bytes.max(1);
    let over = |filled: &Filled| (filled.files.len() as u64).saturating_sub(needed(filled));
    picker.slots().iter().map(over).sum()
}

struct Picker<'a> {
    files: &'a [FileInfo],
    now_ms: u64,
    keep_versions: bool,
    limits: &'a Limits,
}

/// A slot with its files in the order of versions. A corrupt file forms a group of its own, which separates the files
/// before and after it.
struct Filled {
    slot: Slot,
    files: Vec<FileInfo>,
}

fn bytes_of(files: &[FileInfo]) -> u64 {
    files.iter().map(|file| file.bytes).sum()
}

fn rows_of(files: &[FileInfo]) -> u64 {
    files.iter().map(|file| file.rows).sum()
}

/// The first and the last time of some files.
fn span_of(files: &[FileInfo]) -> (i64, i64) {
    let from = files.iter().map(|file| file.min_time).min();
    let to = files.iter().map(|file| file.max_time).max();
    (from.unwrap_or(i64::MAX), to.unwrap_or(i64::MIN))
}

impl Filled {
    fn bytes(&self) -> u64 {
        bytes_of(&self.files)
    }

    fn rows(&self) -> u64 {
        rows_of(&self.files)
    }

    /// The files in the order of time, grouped by overlap.
    fn clusters(&self) -> Vec<Vec<FileInfo>> {
        let mut by_time = self.files.clone();
        by_time.sort_unstable_by_key(|file| (file.time(), file.id));
        let mut clusters: Vec<Vec<FileInfo>> = Vec::new();
        let mut reach = i64::MIN;
        for file in by_time {
            match clusters.last_mut() {
                Some(last) if file.min_time <= reach => last.push(file),
                _ => clusters.push(vec![file]),
            }
            reach = reach.max(file.max_time);
        }
        clusters
    }
}

impl Picker<'_> {
    fn slots(&self) -> Vec<Filled> {
        let mut placed: Vec<(Slot, FileInfo)> = self
            .files
            .iter()
            .map(|file| (Slot::of(file.time(), self.limits.partition_ns), *file))
            .collect();
        placed.sort_unstable_by_key(|(slot, file)| (*slot, file.order()));
        placed
            .chunk_by(|a, b| a.0 == b.0 && !a.1.is_damaged && !b.1.is_damaged)
            .map(|of_slot| Filled {
                slot: of_slot[0].0,
                files: of_slot.iter().map(|(_, file)| *file).collect(),
            })
            .collect()
    }

    /// Milliseconds since the latest row of some files arrived.
    fn age(&self, files: &[FileInfo]) -> u64 {
        let latest = files.iter().map(|file| file.arrived_ms).max();
        self.now_ms.saturating_sub(latest.unwrap_or(0))
    }

    fn is_at_rest(&self, filled: &Filled) -> bool {
        self.age(&filled.files) >= self.limits.rest_ms
    }

    fn target_bytes(&self) -> u64 {
        self.limits.target_bytes.max(1)
    }

    /// The number of files into which `bytes` bytes are split. It is a power of two, so that no file is more than twice
    /// the target size, and no two would fit into one.
    fn pieces(&self, bytes: u64) -> u64 {
        let pieces = bytes / self.target_bytes();
        pieces.clamp(1, PIECES_MAX).next_power_of_two()
    }

    /// Returns true if a file is much larger than the largest that compaction writes, and can be split.
    fn is_too_large(&self, file: &FileInfo) -> bool {
        file.bytes > 2 * self.target_bytes() && self.can_be_cut(file.time())
    }

    /// Returns true if a range of time is longer than a hundred-thousandth of a partition, about a second of a day.
    fn can_be_cut(&self, (from, to): (i64, i64)) -> bool {
        let least = i128::from(self.limits.partition_ns / 100_000);
        i128::from(to) - i128::from(from) > least
    }

    /// Returns true if the files of a slot do not overlap, and no two neighbours would fit into one.
    fn is_settled(&self, filled: &Filled) -> bool {
        let clusters = filled.clusters();
        let fit =
            |pair: &[Vec<FileInfo>]| bytes_of(&pair[0]) + bytes_of(&pair[1]) <= self.target_bytes();
        clusters.iter().all(|files| files.len() == 1)
            && !clusters.windows(2).any(fit)
            && !filled.files.iter().any(|file| self.is_too_large(file))
    }

    /// A file that comes between the inputs, so that compacting them would make older rows win over its own: one with
    /// rows of their times and versions, or one that was written together with an input. `None` if rows keep their
    /// versions.
    fn between(&self, inputs: &[FileInfo]) -> Option<&FileInfo> {
        let low = inputs.iter().map(|file| file.min_version).min()?;
        if self.keep_versions || low.is_migrated() || inputs.len() < 2 {
            return None;
        }
        let high = inputs.iter().map(|file| file.max_version).max()?;
        let span = span_of(inputs);
        let comes_between = |file: &&FileInfo| {
            file.overlaps(span)
                && inputs.iter().all(|input| input.id != file.id)
                && (file.max_version > low && file.min_version <= high
                    || inputs
                        .iter()
                        .any(|input| input.max_version == file.max_version))
        };
        self.files.iter().find(comes_between)
    }

    /// Compacts files, or only the oldest ones if there are too many to be open at once, but at least as many as it
    /// takes for some to overlap.
    fn job(&self, kind: Kind, slot: Slot, files: &[FileInfo]) -> Option<Job> {
        let mut files = files.to_vec();
        files.sort_unstable_by_key(FileInfo::order);
        let overlap = |count: &usize| {
            let last = files[*count - 1].time();
            files[..*count - 1].iter().any(|file| file.overlaps(last))
        };
        let least = (2..=files.len()).find(overlap).unwrap_or(2);
        let mut series = 0;
        let fits = |file: &&FileInfo| {
            series += file.series;
            series <= self.limits.series_max
        };
        let fitting = files.iter().take(INPUTS_MAX).take_while(fits).count();
        let mut count = fitting.max(least).min(files.len());
        // Files that were written together stay together. All files of a migration's run have one version.
        while count < files.len()
            && files[count].max_version == files[count - 1].max_version
            && !files[count].max_version.is_migrated()
        {
            count += 1;
        }
        let inputs = &files[..count];
        let pieces = match kind {
            // The result will be compacted again, so it need not be split.
            Kind::Tier => 1,
            _ => self.pieces(bytes_of(inputs)),
        };
        let partition_ns = self.limits.partition_ns;
        let cut = match (pieces, slot.level) {
            (1, _) => Cut::whole(slot, partition_ns),
            (pieces, 0) => Cut::even(span_of(inputs), pieces),
            _ => Cut::narrower(slot, partition_ns),
        };
        let is_possible = count > 1
            && !inputs.iter().any(|file| file.is_damaged)
            && self.between(inputs).is_none();
        is_possible.then(|| Job {
            kind,
            inputs: inputs.iter().map(|file| file.id).collect(),
            cut,
        })
    }

    /// Splits one file into several, which changes no row's version.
    fn split(file: &FileInfo, cut: Cut) -> Option<Job> {
        (!file.is_damaged).then(|| Job {
            kind: Kind::Split,
            inputs: vec![file.id],
            cut,
        })
    }

    /// Splits a file that fits into no slot, for instance from times with longer partitions, at the end of its first
    /// slot.
    fn straddling(&self, slots: &[Filled]) -> Option<Job> {
        let partition_ns = self.limits.partition_ns;
        slots.iter().find_map(|filled| {
            let end = filled.slot.end(partition_ns);
            let mut files = filled.files.iter();
            let file = files.find(|file| file.max_time > end && !file.is_damaged)?;
            let cut = Cut {
                pieces: 2,
                ..Cut::whole(filled.slot, partition_ns)
            };
            Self::split(file, cut)
        })
    }

    /// Finds the smallest size class with enough consecutive files in a slot; smaller files among them are included.
    fn tier(&self, slots: &[Filled]) -> Option<Job> {
        let class = |file: &FileInfo| file.rows.max(1).ilog(4);
        let least = self.limits.files_min.max(2);
        let mut crowded: Vec<&Filled> = slots
            .iter()
            .filter(|own| own.files.len() >= least)
            .collect();
        crowded.sort_by_key(|own| std::cmp::Reverse(own.files.len()));
        for filled in crowded {
            if self.is_at_rest(filled) && filled.files.len() <= INPUTS_MAX {
                // `pick_final` compacts all of them at once.
                continue;
            }
            let mut classes: Vec<u32> = filled.files.iter().map(class).collect();
            classes.sort_unstable();
            classes.dedup();
            for wanted in classes {
                let is_in =
                    |file: &FileInfo| class(file) <= wanted && file.bytes < self.target_bytes();
                for run in filled.files.chunk_by(|a, b| is_in(a) == is_in(b)) {
                    if !is_in(&run[0]) {
                        continue;
                    }
                    let mut bytes = 0;
                    let fits = |file: &&FileInfo| {
                        bytes += file.bytes;
                        bytes <= self.target_bytes()
                    };
                    let fitting = run
                        .iter()
                        .take(TIER_MAX.max(least))
                        .take_while(fits)
                        .count();
                    let inputs = &run[..fitting];
                    let of_class = inputs.iter().filter(|file| class(file) == wanted).count();
                    if of_class < least {
                        continue;
                    }
                    let job = self.job(Kind::Tier, filled.slot, inputs);
                    if job.is_some() {
                        return job;
                    }
                }
            }
        }
        None
    }
    /// Compacts files of idle slots if they overlap, are more than necessary, or are too large.
    fn settle(&self, slots: &[Filled]) -> Option<Job> {
        let waiting = |own: &&Filled| self.is_at_rest(own) && !self.is_settled(own);
        let mut waiting: Vec<&Filled> = slots.iter().filter(waiting).collect();
        waiting.sort_by_key(|own| (std::cmp::Reverse(own.files.len()), -own.slot.index));
        waiting.into_iter().find_map(|filled| {
            let clusters = filled.clusters();
            let overlapping = clusters.iter().filter(|files| files.len() > 1);
            overlapping
                .filter_map(|files| self.apart(filled.slot, files))
                .next()
                .or_else(|| self.together(filled.slot, &clusters))
                .or_else(|| self.smaller(filled))
        })
    }

    /// Compacts files that overlap, directly or through others. If they are too large to be compacted at once, splits
    /// the files that reach over several eighths of their common time, which leaves smaller groups of overlapping
    /// files. In a day of steady writes, where each file shares a few seconds with the next, only few are split.
    fn apart(&self, slot: Slot, files: &[FileInfo]) -> Option<Job> {
        let span = span_of(files);
        if bytes_of(files) > PIECES_MAX * self.target_bytes() && self.can_be_cut(span) {
            let cut = Cut::even(span, PIECES_MAX);
            let crosses = |file: &&FileInfo| cut.piece(file.min_time) != cut.piece(file.max_time);
            return files
                .iter()
                .filter(crosses)
                .find_map(|file| Self::split(file, cut));
        }
        self.job(Kind::Settle, slot, files)
    }

    /// Compacts neighbours in time that fit into one file.
    fn together(&self, slot: Slot, clusters: &[Vec<FileInfo>]) -> Option<Job> {
        (0..clusters.len()).find_map(|first| {
            let mut bytes = 0;
            let fits = |files: &&Vec<FileInfo>| {
                bytes += bytes_of(files);
                bytes <= self.target_bytes()
            };
            let run = clusters[first..].iter().take(INPUTS_MAX).take_while(fits);
            let inputs: Vec<FileInfo> = run.flatten().copied().collect();
            self.job(Kind::Settle, slot, &inputs)
        })
    }

    /// Splits a file that is too large.
    fn smaller(&self, filled: &Filled) -> Option<Job> {
        let mut files = filled.files.iter();
        let file = files.find(|file| self.is_too_large(file))?;
        let cut = match filled.slot.level {
            0 => Cut::even(file.time(), self.pieces(file.bytes)),
            _ => Cut::narrower(filled.slot, self.limits.partition_ns),
        };
        Self::split(file, cut)
    }

    /// Compacts the files of a wide slot with overlapping files of narrower slots, as soon as these have many rows or
    /// have waited for long. This includes every file that comes between them, without which they could never be
    /// compacted. If most of the rows are in narrower slots, the wide files are split instead.
    fn absorb(&self, slots: &[Filled]) -> Option<Job> {
        let wide = slots.iter().filter(|own| own.slot.level > 0);
        wide.rev().find_map(|filled| {
            let partition_ns = self.limits.partition_ns;
            let span = (
                filled.slot.start(partition_ns),
                filled.slot.end(partition_ns),
            );
            let is_within = |file: &FileInfo| file.min_time >= span.0 && file.max_time <= span.1;
            let is_own = |file: &FileInfo| filled.files.iter().any(|other| other.id == file.id);
            let is_late = |file: &&FileInfo| {
                let mut own = filled.files.iter();
                !is_own(file) && is_within(file) && own.any(|wide| file.overlaps(wide.time()))
            };
            let late: Vec<FileInfo> = self.files.iter().filter(is_late).copied().collect();
            let mut inputs = filled.files.clone();
            if late.is_empty() && self.is_settled(filled) {
                return None;
            }
            if self.is_settled(filled) {
                inputs.retain(|own| late.iter().any(|file| file.overlaps(own.time())));
            }
            inputs.extend(late);
            while let Some(file) = self.between(&inputs) {
                if !is_within(file) {
                    return None;
                }
                inputs.push(*file);
            }
            let (own, late): (Vec<FileInfo>, Vec<FileInfo>) =
                inputs.iter().partition(|f| is_own(f));
            if !self.is_worth(&late, rows_of(&own)) {
                return None;
            }
            if rows_of(&own) < rows_of(&late) && bytes_of(&inputs) > self.target_bytes() / 2 {
                let cut = Cut::narrower(filled.slot, partition_ns);
                return own.iter().find_map(|file| Self::split(file, cut));
            }
            self.job(Kind::Absorb, filled.slot, &inputs)
        })
    }

    /// Returns true if late files should be compacted with wide ones of `wide_rows` rows. Many late rows are compacted
    /// at once, fewer ones later, so that one late row a day does not cause a large file to be rewritten each day.
    fn is_worth(&self, late: &[FileInfo], wide_rows: u64) -> bool {
        let rows = rows_of(late);
        let age = self.age(late);
        if rows == 0 || age < self.limits.rest_ms {
            return false;
        }
        let share = wide_rows / LATE_SHARE;
        let wait = LATE_MS.saturating_mul(share / rows).min(LATE_MAX_MS);
        rows >= share || age >= wait || self.limits.settle
    }

    fn widen(&self, slots: &[Filled]) -> Option<Job> {
        if self.limits.settle {
            return None;
        }
        let partition_ns = self.limits.partition_ns;
        let mut within: BTreeMap<Slot, Vec<&Filled>> = BTreeMap::new();
        let mut parents = BTreeSet::new();
        for filled in slots {
            parents.extend(filled.slot.wider());
            let mut slot = Some(filled.slot);
            while let Some(own) = slot {
                within.entry(own).or_default().push(filled);
                slot = own.wider();
            }
        }
        parents.into_iter().find_map(|parent| {
            let end_ms = parent.end(partition_ns) / 1_000_000;
            let is_over = i64::try_from(self.now_ms.saturating_sub(WIDEN_AFTER_MS))
                .is_ok_and(|until| end_ms < until);
            let is_long = parent.length(partition_ns) > self.limits.span_max_ns;
            if !is_over || is_long {
                return None;
            }
            let children = within.get(&parent)?;
            let bytes: u64 = children.iter().map(|own| own.bytes()).sum();
            if bytes > self.target_bytes() / 2 {
                return None;
            }
            let ready = |own: &&Filled| self.is_at_rest(own) && self.is_settled(own);
            let (wide, late): (Vec<&Filled>, Vec<&Filled>) =
                children.iter().partition(|own| own.slot == parent);
            let late: Vec<FileInfo> = late.iter().flat_map(|own| own.files.clone()).collect();
            let wide_rows = wide.iter().map(|own| own.rows()).sum();
            if wide_rows > 0 && !self.is_worth(&late, wide_rows) {
                return None;
            }
            if !children.iter().all(ready) {
                return None;
            }
            let files = children.iter().flat_map(|own| own.files.iter().copied());
            let inputs: Vec<FileInfo> = files.collect();
            self.job(Kind::Widen, parent, &inputs)
        })
    }
}

#[cfg(test)]
mod tests;
