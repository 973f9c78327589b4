//! Finds shards whose older archives a later full backup has probably superseded.
//!
//! When all points of a file are deleted, InfluxDB removes the file, and the next full backup lacks it. An incremental
//! backup lacks it too. [`super::chain`] tells the two apart if the later backup has an even older file. Otherwise there
//! is only a hint: a full backup repeats unchanged files of the earlier one, and an incremental backup does so only if
//! its `-since` lies before the end of the earlier one.

use std::collections::{HashMap, HashSet};

use super::archive::{ArchiveHead, ShardArchive};
use crate::tsm::TsmId;

/// The IDs of the shards that have lost their first file in a backup that appears to be full.
pub(super) fn find_shards(archives: &HashMap<u64, Vec<ShardArchive>>) -> HashSet<u64> {
    // Pairs of an earlier and a later backup that have a file in common.
    let mut overlapping = HashSet::new();
    for (newest, older) in archives.values().filter_map(|list| list.split_last()) {
        let repeated = older
            .iter()
            .filter(|archive| archive.head.identity().is_some() && archive.head == newest.head);
        overlapping.extend(repeated.map(|archive| (&archive.backup_key, &newest.backup_key)));
    }
    let superseded = archives.iter().filter_map(|(id, list)| {
        let (newest, older) = list.split_last()?;
        let earlier = find_archive_with_lost_file(newest, older)?;
        overlapping
            .contains(&(&earlier.backup_key, &newest.backup_key))
            .then_some(*id)
    });
    superseded.collect()
}

/// The last archive that begins with a file that `newest` lacks, unless the modification times explain its absence.
fn find_archive_with_lost_file<'a>(
    newest: &ShardArchive,
    older: &'a [ShardArchive],
) -> Option<&'a ShardArchive> {
    let first_id: Option<TsmId> = match newest.head {
        ArchiveHead::Empty => None,
        ArchiveHead::Tsm(identity) if !identity.id.is_compacted() => Some(identity.id),
        _ => return None,
    };
    let (earlier, lost) = older.iter().rev().find_map(|archive| {
        let identity = archive.head.identity()?;
        let is_lost = first_id.is_none_or(|id| identity.id.generation < id.generation);
        is_lost.then_some((archive, identity))
    })?;
    let oldest = newest.oldest_in_backup?;
    let earlier_start = u64::try_from(earlier.taken_at / 1_000_000_000).ok()?;
    let is_known_removed = lost.modified > oldest;
    // The usual value of `-since` is the start of the earlier backup.
    let is_incremental = lost.modified < earlier_start && earlier_start <= oldest;
    (!is_known_removed && !is_incremental).then_some(earlier)
}
