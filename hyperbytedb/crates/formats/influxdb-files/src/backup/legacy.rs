//! Reads backups made by `influxd backup` without `-portable`. They consist of `meta.NN` and one file named
//! `DATABASE.POLICY.SHARD.NN` per shard, where NN numbers the backups of that file in the directory. Modification times
//! are the only record of when the files were made and which of them belong together.

use std::collections::HashMap;
use std::fs;
use std::path::Path;

use super::archive::{ArchiveHead, ShardArchive};
use super::{BackupContents, check_same_server};
use crate::dataset::{metadata_corrupt, modified_at, read};
use crate::schema::{self, MetaDb};
use crate::{CorruptionKind, Error, UnreadPath, UnreadReason};

const MAGIC: u64 = 0x5959_0101;

const NO_CHECKSUM_WARNING: &str = "a backup made without -portable has no checksum over the names of series and fields, so corruption in them may go unnoticed";

/// The names of the copies of `meta.db`, oldest first.
pub(super) fn meta_files(names: &[String]) -> Vec<&String> {
    let number = |name: &&String| name.strip_prefix("meta.")?.parse::<u32>().ok();
    let mut files: Vec<&String> = names.iter().filter(|name| number(name).is_some()).collect();
    files.sort_by_key(number);
    files
}

pub(super) fn open(directory: &Path, names: &[String]) -> Result<BackupContents, Error> {
    let meta_files = meta_files(names);
    let (newest, older) = meta_files.split_last().ok_or_else(|| Error::NotInfluxDb {
        path: directory.to_path_buf(),
    })?;
    let meta_path = directory.join(newest);
    let meta = read_meta(&meta_path)?;
    for name in older {
        check_same_server(&meta, read_meta(&directory.join(name)), directory)?;
    }
    let metadata = |path: &Path| fs::metadata(path).map_err(Error::read(path));
    let databases = meta.shards.iter().map(|shard| (shard.id, &shard.database));
    let databases: HashMap<u64, &String> = databases.collect();

    let archive_files = names
        .iter()
        .filter_map(|name| Some((parse_archive_name(name)?, name)));
    let mut archive_files: Vec<((u64, u32), &String)> = archive_files.collect();
    archive_files.sort_unstable();
    let mut archives: HashMap<u64, Vec<ShardArchive>> = HashMap::new();
    let mut unread = Vec::from_iter(meta.report_unknown_fields(&meta_path));
    let mut previous = None;
    for ((shard, number), name) in archive_files {
        let path = directory.join(name);
        let archives = archives.entry(shard).or_default();
        let file = metadata(&path)?;
        archives.push(ShardArchive {
            bytes: file.len(),
            // Each legacy backup covers one database.
            backup_key: databases
                .get(&shard)
                .map(|name| (*name).clone())
                .unwrap_or_default(),
            taken_at: modified_at(&file),
            is_from_newest_backup: older.is_empty(),
            follows_gap: number > 0 && previous != Some((shard, number - 1)),
            head: ArchiveHead::read(&path),
            oldest_in_backup: None,
            path,
        });
        previous = Some((shard, number));
    }
    let pending = names.iter().filter(|name| name.ends_with(".pending"));
    unread.extend(pending.map(|name| UnreadPath {
        path: directory.join(name),
        reason: UnreadReason::Unfinished,
    }));
    Ok(BackupContents {
        meta_taken_at: modified_at(&metadata(&meta_path)?),
        meta,
        archives,
        unread,
        warnings: vec![NO_CHECKSUM_WARNING.to_string()],
    })
}

fn read_meta(path: &Path) -> Result<MetaDb, Error> {
    let bytes = read(path)?;
    schema::read(extract_meta_db(&bytes).map_err(metadata_corrupt(path))?)
        .map_err(metadata_corrupt(path))
}

/// The content of `meta.db` in a file that starts with a magic number and a length.
fn extract_meta_db(bytes: &[u8]) -> Result<&[u8], CorruptionKind> {
    let (header, rest) = bytes
        .split_first_chunk::<16>()
        .ok_or(CorruptionKind::Truncated)?;
    let header = u128::from_be_bytes(*header);
    if (header >> 64) as u64 != MAGIC {
        return Err(CorruptionKind::InvalidEncoding);
    }
    let (content, rest) = rest
        .split_at_checked(header as u64 as usize)
        .ok_or(CorruptionKind::Truncated)?;
    // A length-prefixed node description follows. Its length confirms that the first length was correct.
    let (length, node) = rest.split_first_chunk().ok_or(CorruptionKind::Truncated)?;
    if u64::from_be_bytes(*length) != node.len() as u64 {
        return Err(CorruptionKind::InvalidEncoding);
    }
    Ok(content)
}

/// Parses the shard ID and the backup number from a file name. Database and policy names may contain dots.
fn parse_archive_name(name: &str) -> Option<(u64, u32)> {
    let mut parts = name.rsplitn(3, '.');
    let backup = parts.next()?.parse().ok()?;
    let shard = parts.next()?.parse().ok()?;
    parts.next()?.contains('.').then_some((shard, backup))
}
