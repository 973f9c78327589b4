//! Rebuilds the files of a shard from its archives in several backups.
//!
//! `-since` takes the files that were modified after a time, and nothing records which files were removed. An old file
//! that is kept wrongly brings deleted points back, since a compaction drops the tombstones with the points. So a file
//! that the next archive lacks is dropped if
//!
//! - that backup has an older file, so that `-since` would not have left it out;
//! - a new file has its generation, or the shard has started over with lower generations;
//! - a compaction has merged it into a later generation, which only the points can show ([`fate`]).
//!
//! If the points leave it open, the file is kept and reported. A file whose points were all deleted leaves no trace, so a
//! directory with several backups always has a warning.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::archive::{Archive, Member, Unpacked};
use super::base::has_first_file;
use super::overlap::{self, Overlap};
use crate::files::Files;
use crate::log::Log;
use crate::tsm::TsmId;
use crate::{Damage, Error, Reason};

/// The archives of a shard that are needed to read it.
#[derive(Debug, Clone)]
pub(crate) struct Chain {
    /// The newest one comes last.
    archives: Vec<Archive>,
    lacks_base: bool,
    scratch: PathBuf,
}

impl Chain {
    pub(super) fn new(mut archives: Vec<Archive>, lacks_base: bool, scratch: &Path) -> Self {
        let is_cut = |archive: &Archive| archive.follows_gap && !has_first_file(archive.head);
        let whole = archives
            .iter()
            .rposition(|archive| has_first_file(archive.head));
        archives.drain(..whole.unwrap_or(0));
        let lacks_base = lacks_base || archives.iter().any(is_cut);
        // Daily full backups repeat the one file of each cold shard.
        let repeats = |pair: &&[Archive]| pair[0].has_one_file() && pair[0].head == pair[1].head;
        let repeated = archives.windows(2).take_while(repeats).count();
        archives.drain(..repeated);
        Self {
            archives,
            lacks_base,
            scratch: scratch.to_path_buf(),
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
            .map_or(&self.scratch, |archive| &archive.path)
    }

    /// Unpacks the shard `DATABASE/POLICY/ID`.
    pub fn unpack(&self, shard: &Path) -> Result<Files, Error> {
        let mut state = ShardState::default();
        if let Some(first) = self.archives.first().filter(|_| self.lacks_base) {
            state.report(&first.path, Reason::BaseMissing);
        }
        for archive in &self.archives {
            state.apply(archive.unpack(shard, &self.scratch)?, archive);
        }
        let mut files = Vec::new();
        for member in state.members.into_values() {
            match member.into_tsm() {
                Ok(file) => files.push(file),
                Err(damage) => state.damages.push(damage),
            }
        }
        // InfluxDB flushes the WAL before a backup.
        Ok(Files::new(
            files,
            Log::default(),
            PathBuf::new(),
            state.damages,
        ))
    }
}

/// The files that the shard had at the time of a backup.
#[derive(Debug, Default)]
struct ShardState {
    members: BTreeMap<TsmId, Member>,
    damages: Vec<Damage>,
}

impl ShardState {
    fn apply(&mut self, mut next: Unpacked, archive: &Archive) {
        let is_new = |member: &&Member| {
            self.members
                .get(&member.stamp.id)
                .is_none_or(|known| known.stamp != member.stamp)
        };
        let new: Vec<TsmId> = next
            .tsm
            .values()
            .filter(is_new)
            .map(|member| member.stamp.id)
            .collect();
        // A restart of InfluxDB skips one generation. More belong to a backup that is not here.
        if let (Some(last), Some(first)) = (self.members.keys().next_back(), new.first())
            && !first.is_compacted()
            && first.generation > last.generation.saturating_add(2)
        {
            self.report(&archive.path, Reason::BaseMissing);
        }
        self.drop_replaced(&next, &new, archive.oldest_in_backup);
        let compacted = new.iter().filter(|id| id.is_compacted());
        for generation in compacted.map(|id| id.generation).collect::<BTreeSet<_>>() {
            self.drop_merged(&next, generation);
        }
        self.members.append(&mut next.tsm);
        self.damages.append(&mut next.damages);
        for (id, (path, tombstones)) in next.tombstones {
            match self.members.get_mut(&id) {
                // A tombstone file only grows, so the later one has all.
                Some(member) => member.tombstones = tombstones,
                None => self.report(&path.with_extension("tsm"), Reason::BaseMissing),
            }
        }
    }

    /// Drops the files that names and modification times show to be gone, and those that `next` has again.
    fn drop_replaced(&mut self, next: &Unpacked, new: &[TsmId], oldest_in_backup: Option<u64>) {
        let times = next.tsm.values().map(|member| member.stamp.modified);
        let oldest = times.chain(oldest_in_backup).min();
        self.members.retain(|id, member| {
            let replaces = |new: &TsmId| {
                new.generation == id.generation
                    || !new.is_compacted() && new.generation < id.generation
            };
            // Times are rounded to seconds, so an equal one proves nothing.
            let is_gone = oldest.is_some_and(|oldest| member.stamp.modified > oldest)
                || new.iter().any(replaces);
            !next.tsm.contains_key(id) && (next.tombstones.contains_key(id) || !is_gone)
        });
    }

    /// Drops the files that a compaction has merged into the files of `generation`. It takes adjacent generations, up
    /// to that one.
    fn drop_merged(&mut self, next: &Unpacked, generation: u64) {
        let outputs = next
            .tsm
            .values()
            .filter(|member| member.stamp.id.generation == generation);
        let outputs: Vec<&Member> = outputs.collect();
        let Some(output) = outputs.first().map(|member| member.stamp.id) else {
            return;
        };
        let alive = next.tsm.keys().chain(next.tombstones.keys());
        let floor = alive.filter(|id| id.generation < generation).max();
        let candidates = self.members.range(..output).map(|(id, _)| *id);
        let candidates: Vec<TsmId> = candidates.filter(|id| Some(id) > floor).collect();
        let mut older = Fate::Separate;
        for id in candidates {
            let member = &self.members[&id];
            if older != Fate::Merged {
                let overlap = overlap::measure(member, &outputs);
                older = fate(overlap, id.level() < output.level(), older);
            }
            match older {
                Fate::Separate => {}
                Fate::Unknown => self.report(&member.path.clone(), Reason::MaybeCompacted),
                Fate::Redundant | Fate::Merged => drop(self.members.remove(&id)),
            }
        }
    }

    fn report(&mut self, path: &Path, reason: Reason) {
        self.damages
            .push(Damage::of_file(path.to_path_buf(), reason));
    }
}

/// What a compaction into a later generation has done with a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    /// Nothing.
    Separate,
    /// It does not matter: the output has a value for each of its points.
    Redundant,
    /// It was an input, and so were all files after it. Points that the output lacks were deleted.
    Merged,
    /// Either some of its points were written again, or the others were deleted.
    Unknown,
}

/// `older` is the fate of the file before this one. InfluxDB compacts lower levels first, so a file of a lower level
/// than the output outlives the compaction only while another one is running.
fn fate(overlap: Option<Overlap>, is_lower_level: bool, older: Fate) -> Fate {
    let Some(Overlap { equal, absent }) = overlap else {
        return Fate::Unknown;
    };
    if is_lower_level && equal > 0 && equal >= absent {
        Fate::Merged
    } else if absent == 0 {
        Fate::Redundant
    } else if equal == 0 && !is_lower_level && older == Fate::Separate {
        Fate::Separate
    } else {
        Fate::Unknown
    }
}
