//! Rebuilds the files of a shard from its archives in several backups.
//!
//! `-since` copies the files that were modified after a given time, and nothing records which files were removed.
//! Keeping an obsolete file would resurrect deleted points, because a compaction discards the tombstones along with the
//! points that they delete. So a file that is absent from the next archive is dropped in any of these cases:
//!
//! - The next backup contains an older file, so `-since` would not have left this one out.
//! - A new file has the same generation, or the shard has started over with lower generations.
//! - The file was compacted into a later generation. This can only be detected by comparing points ([`infer_fate`]).
//!
//! If the comparison is inconclusive, the file is kept and reported. The removal of a file whose points were all
//! deleted cannot be detected, so a directory with several backups always causes a warning.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::archive::{ShardArchive, UnpackedArchive, UnpackedTsm};
use super::base::has_first_file;
use super::overlap::{self, Overlap};
use crate::files::ShardFiles;
use crate::tsm::TsmId;
use crate::wal::ShardWal;
use crate::{Corruption, CorruptionKind, Error};

/// The archives of a shard that are needed to read it.
#[derive(Debug, Clone)]
pub(crate) struct ArchiveChain {
    /// Sorted oldest first.
    archives: Vec<ShardArchive>,
    lacks_base: bool,
    scratch_dir: PathBuf,
}

impl ArchiveChain {
    pub(super) fn new(
        mut archives: Vec<ShardArchive>,
        lacks_base: bool,
        scratch_dir: &Path,
    ) -> Self {
        let lacks_predecessor =
            |archive: &ShardArchive| archive.follows_gap && !has_first_file(archive.head);
        let last_full_index = archives
            .iter()
            .rposition(|archive| has_first_file(archive.head));
        archives.drain(..last_full_index.unwrap_or(0));
        let lacks_base = lacks_base || archives.iter().any(lacks_predecessor);
        // Daily full backups all contain the same single file for a cold shard. Only the last copy is needed.
        let is_duplicate =
            |pair: &&[ShardArchive]| pair[0].has_one_file() && pair[0].head == pair[1].head;
        let duplicate_count = archives.windows(2).take_while(is_duplicate).count();
        archives.drain(..duplicate_count);
        Self {
            archives,
            lacks_base,
            scratch_dir: scratch_dir.to_path_buf(),
        }
    }

    pub fn bytes(&self) -> u64 {
        let sizes = self.archives.iter().map(|archive| archive.bytes);
        sizes.fold(0, u64::saturating_add)
    }

    /// The newest archive, for messages.
    pub fn path(&self) -> &Path {
        self.archives
            .last()
            .map_or(&self.scratch_dir, |archive| &archive.path)
    }

    /// Unpacks the shard `DATABASE/POLICY/ID`.
    pub fn unpack(&self, shard: &Path) -> Result<ShardFiles, Error> {
        let mut state = ShardState::default();
        if self.lacks_base
            && let Some(first) = self.archives.first()
        {
            state.report(&first.path, CorruptionKind::BaseMissing);
        }
        for archive in &self.archives {
            state.apply(archive.unpack(shard, &self.scratch_dir)?, archive);
        }
        let mut files = Vec::new();
        for member in state.members.into_values() {
            match member.into_tsm() {
                Ok(file) => files.push(file),
                Err(corruption) => state.corruptions.push(corruption),
            }
        }
        // InfluxDB flushes the WAL before a backup.
        Ok(ShardFiles::new(
            files,
            ShardWal::default(),
            PathBuf::new(),
            state.corruptions,
        ))
    }
}

/// The files that the shard had at the time of a backup.
#[derive(Debug, Default)]
struct ShardState {
    members: BTreeMap<TsmId, UnpackedTsm>,
    corruptions: Vec<Corruption>,
}

impl ShardState {
    fn apply(&mut self, mut next: UnpackedArchive, archive: &ShardArchive) {
        let is_new = |member: &&UnpackedTsm| {
            self.members
                .get(&member.identity.id)
                .is_none_or(|existing| existing.identity != member.identity)
        };
        let new_ids: Vec<TsmId> = next
            .tsm
            .values()
            .filter(is_new)
            .map(|member| member.identity.id)
            .collect();
        // A restart of InfluxDB skips one generation. A larger gap means that a backup is missing.
        if let (Some(last), Some(first)) = (self.members.keys().next_back(), new_ids.first())
            && !first.is_compacted()
            && first.generation > last.generation.saturating_add(2)
        {
            self.report(&archive.path, CorruptionKind::BaseMissing);
        }
        self.drop_replaced(&next, &new_ids, archive.oldest_in_backup);
        let compacted = new_ids.iter().filter(|id| id.is_compacted());
        for generation in compacted.map(|id| id.generation).collect::<BTreeSet<_>>() {
            self.drop_compacted(&next, generation);
        }
        self.members.append(&mut next.tsm);
        self.corruptions.append(&mut next.corruptions);
        for (id, (path, tombstones)) in next.tombstones {
            match self.members.get_mut(&id) {
                // A tombstone file only grows, so the later one contains all earlier entries.
                Some(member) => member.tombstones = tombstones,
                None => self.report(&path.with_extension("tsm"), CorruptionKind::BaseMissing),
            }
        }
    }

    /// Drops the files that `next` contains again, and the files whose names or modification times show that InfluxDB
    /// has removed them.
    fn drop_replaced(
        &mut self,
        next: &UnpackedArchive,
        new_ids: &[TsmId],
        oldest_in_backup: Option<u64>,
    ) {
        let times = next.tsm.values().map(|member| member.identity.modified);
        let oldest = times.chain(oldest_in_backup).min();
        self.members.retain(|id, member| {
            let replaces = |new_id: &TsmId| {
                new_id.generation == id.generation
                    || !new_id.is_compacted() && new_id.generation < id.generation
            };
            // Modification times are rounded to seconds, so equal times prove nothing.
            let is_removed = oldest.is_some_and(|oldest| member.identity.modified > oldest)
                || new_ids.iter().any(replaces);
            !next.tsm.contains_key(id) && (next.tombstones.contains_key(id) || !is_removed)
        });
    }

    /// Drops the files that were compacted into `generation`. The inputs of a compaction are a run of consecutive
    /// generations that ends with `generation`.
    fn drop_compacted(&mut self, next: &UnpackedArchive, generation: u64) {
        let outputs = next
            .tsm
            .values()
            .filter(|member| member.identity.id.generation == generation);
        let outputs: Vec<&UnpackedTsm> = outputs.collect();
        let Some(output) = outputs.first().map(|member| member.identity.id) else {
            return;
        };
        let live_ids = next.tsm.keys().chain(next.tombstones.keys());
        let floor = live_ids.filter(|id| id.generation < generation).max();
        let candidates = self.members.range(..output).map(|(id, _)| *id);
        let candidates: Vec<TsmId> = candidates.filter(|id| Some(id) > floor).collect();
        let mut previous_fate = CompactionFate::Untouched;
        for id in candidates {
            let member = &self.members[&id];
            if previous_fate != CompactionFate::Compacted {
                let overlap = overlap::measure(member, &outputs);
                previous_fate = infer_fate(overlap, id.level() < output.level(), previous_fate);
            }
            match previous_fate {
                CompactionFate::Untouched => {}
                CompactionFate::Unknown => {
                    self.report(&member.path.clone(), CorruptionKind::MaybeCompacted);
                }
                CompactionFate::Redundant | CompactionFate::Compacted => {
                    drop(self.members.remove(&id));
                }
            }
        }
    }

    fn report(&mut self, path: &Path, reason: CorruptionKind) {
        self.corruptions
            .push(Corruption::for_file(path.to_path_buf(), reason));
    }
}

/// What happened to a file when a compaction produced a later generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CompactionFate {
    /// The file was not an input.
    Untouched,
    /// The output has a value for each of the file's points, so the file is not needed either way.
    Redundant,
    /// The file was an input, and so were all files after it. Any of its points that the output lacks were deleted.
    Compacted,
    /// Inconclusive. Either the file was not an input and some of its points were written again, or it was an input and
    /// the points that the output lacks were deleted.
    Unknown,
}

/// Infers what a compaction did to a file, from how its points overlap with the output. `previous_fate` is the result
/// for the preceding file. InfluxDB compacts lower levels first. A file with a lower level than the output is therefore
/// an input, unless another compaction was running at the time.
fn infer_fate(
    overlap: Option<Overlap>,
    is_lower_level: bool,
    previous_fate: CompactionFate,
) -> CompactionFate {
    let Some(Overlap { equal, absent }) = overlap else {
        return CompactionFate::Unknown;
    };
    if is_lower_level && equal > 0 && equal >= absent {
        CompactionFate::Compacted
    } else if absent == 0 {
        CompactionFate::Redundant
    } else if equal == 0 && !is_lower_level && previous_fate == CompactionFate::Untouched {
        CompactionFate::Untouched
    } else {
        CompactionFate::Unknown
    }
}
