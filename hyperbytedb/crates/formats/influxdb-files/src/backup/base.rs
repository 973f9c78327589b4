//! Finds shards whose oldest archive may be incomplete.
//!
//! A shard's first TSM file has generation 1, and it is only removed by a compaction or by deleting all its points. So
//! an archive has a gap if it is empty, or if it begins with a later file that is not the output of a compaction.
//! Either the missing points were deleted, or `-since`, `-start` or `-end` left them out. The archive looks the same in
//! both cases.
//!
//! The other shards of the backup help to tell the cases apart: `-since` omits the oldest files, and `-start` and
//! `-end` omit the earliest and latest shards. A backup counts as full only if none of its gaps could be due to these
//! options. Otherwise all its gaps are reported, because treating a partial shard as complete would delete points at
//! the destination.

use std::collections::{HashMap, HashSet};

use super::archive::{ArchiveHead, ShardArchive};
use crate::schema::ShardMeta;
use crate::tsm::TsmId;

/// The IDs of the shards that are affected by gaps.
#[derive(Debug, Default)]
pub(super) struct GapAssessment {
    /// Shards whose oldest archive has a gap that deletes do not explain.
    pub lacks_base: HashSet<u64>,
    /// All shards of a backup with such a gap.
    pub partial: HashSet<u64>,
    /// Whether such an archive has tombstones without their file, which no delete can explain.
    is_incremental: bool,
}

impl GapAssessment {
    /// Takes the gaps for deletes if they can be, and returns a warning then. That is safe for a restore, whose
    /// destination has no points to lose.
    pub fn accept_gaps(&mut self) -> Option<String> {
        if self.is_incremental || self.lacks_base.is_empty() {
            return None;
        }
        let mut ids = Vec::from_iter(std::mem::take(self).lacks_base);
        ids.sort_unstable();
        Some(format!(
            "the archives of the shards {ids:?} are empty or lack their first file: either those points had been deleted, or the backup was made with -since, -start or -end and leaves them out"
        ))
    }
}

pub(super) fn assess(
    shards: &[&ShardMeta],
    archives: &HashMap<u64, Vec<ShardArchive>>,
) -> GapAssessment {
    let mut backups: HashMap<&str, Vec<(&ShardMeta, ArchiveHead)>> = HashMap::new();
    for shard in shards {
        let Some(archives) = archives.get(&shard.id) else {
            continue;
        };
        let full_archive = archives
            .iter()
            .rfind(|archive| has_first_file(archive.head));
        if let Some(base) = full_archive.or(archives.first()) {
            backups
                .entry(&base.backup_key)
                .or_default()
                .push((shard, base.head));
        }
    }
    let mut assessment = GapAssessment::default();
    for backup in backups.values() {
        let gaps = backup.iter().filter(|(_, head)| has_gap(*head));
        if !gaps
            .clone()
            .all(|(shard, head)| is_deletion(shard, *head, backup))
        {
            assessment.is_incremental |= gaps
                .clone()
                .any(|(_, head)| *head == ArchiveHead::Tombstones);
            assessment
                .lacks_base
                .extend(gaps.map(|(shard, _)| shard.id));
            assessment
                .partial
                .extend(backup.iter().map(|(shard, _)| shard.id));
        }
    }
    assessment
}

/// Whether an archive has the first file that its shard ever had. If so, `-since` omitted nothing.
pub(super) fn has_first_file(head: ArchiveHead) -> bool {
    head.identity()
        .is_some_and(|identity| identity.id == TsmId::FIRST)
}

fn has_gap(head: ArchiveHead) -> bool {
    match head {
        ArchiveHead::Empty | ArchiveHead::Tombstones => true,
        ArchiveHead::Tsm(identity) => !identity.id.is_compacted() && identity.id.generation > 1,
        ArchiveHead::Unreadable => false,
    }
}

/// Whether the other shards of a backup show that a delete, not a backup option, caused the gap in a shard.
fn is_deletion(shard: &ShardMeta, head: ArchiveHead, backup: &[(&ShardMeta, ArchiveHead)]) -> bool {
    let others = || {
        backup
            .iter()
            .filter_map(|(other, head)| Some((other, head.identity()?)))
    };
    let has_older_files = others().any(|(other, identity)| {
        let is_older = i128::from(identity.modified) * 1_000_000_000 < i128::from(shard.start);
        other.id < shard.id && (identity.id == TsmId::FIRST || is_older)
    });
    let is_surrounded = || {
        others().any(|(other, _)| other.start < shard.start)
            && others().any(|(other, _)| other.start > shard.start)
    };
    match head {
        ArchiveHead::Tombstones => false,
        ArchiveHead::Empty => has_older_files && is_surrounded(),
        _ => has_older_files,
    }
}
