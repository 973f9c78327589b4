//! `influxd backup` without `-portable`: `meta.NN`, and `DATABASE.POLICY.SHARD.NN` for each shard, where NN counts the
//! backups of that file in the directory. Nothing tells which files were made together, or when, except for their
//! modification times.

use std::collections::HashMap;
use std::fs;
use std::path::Path;

use super::archive::{Archive, Head};
use super::{Contents, check_same_server};
use crate::history::{damaged, modified_at, read};
use crate::schema::{self, MetaDb};
use crate::{Error, Reason, Unread, Why};

const MAGIC: u64 = 0x5959_0101;

const NO_CHECKSUM: &str = "a backup made without -portable has no checksum over the names of series and fields, so corruption in them may go unnoticed";

/// The names of the copies of `meta.db`. The newest one comes last.
pub(super) fn meta_files(names: &[String]) -> Vec<&String> {
    let number = |name: &&String| name.strip_prefix("meta.")?.parse::<u32>().ok();
    let mut files: Vec<&String> = names.iter().filter(|name| number(name).is_some()).collect();
    files.sort_by_key(number);
    files
}

pub(super) fn open(directory: &Path, names: &[String]) -> Result<Contents, Error> {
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

    let found = names.iter().filter_map(|name| Some((numbers(name)?, name)));
    let mut found: Vec<((u64, u32), &String)> = found.collect();
    found.sort_unstable();
    let mut archives: HashMap<u64, Vec<Archive>> = HashMap::new();
    let mut unread = Vec::from_iter(meta.unknown_parts(&meta_path));
    let mut previous = None;
    for ((shard, number), name) in found {
        let path = directory.join(name);
        let archives = archives.entry(shard).or_default();
        let file = metadata(&path)?;
        archives.push(Archive {
            bytes: file.len(),
            // Each backup is of one database.
            backup: databases
                .get(&shard)
                .map(|name| (*name).clone())
                .unwrap_or_default(),
            taken_at: modified_at(&file),
            is_with_newest_meta: older.is_empty(),
            follows_gap: number > 0 && previous != Some((shard, number - 1)),
            head: Head::read(&path),
            oldest_in_backup: None,
            path,
        });
        previous = Some((shard, number));
    }
    let pending = names.iter().filter(|name| name.ends_with(".pending"));
    unread.extend(pending.map(|name| Unread {
        path: directory.join(name),
        why: Why::Unfinished,
    }));
    Ok(Contents {
        meta_taken_at: modified_at(&metadata(&meta_path)?),
        meta,
        archives,
        unread,
        warnings: vec![NO_CHECKSUM.to_string()],
    })
}

fn read_meta(path: &Path) -> Result<MetaDb, Error> {
    let bytes = read(path)?;
    schema::read(content(&bytes).map_err(damaged(path))?).map_err(damaged(path))
}

/// The content of `meta.db` in a file that starts with a magic number and a length.
fn content(bytes: &[u8]) -> Result<&[u8], Reason> {
    let (head, rest) = bytes.split_first_chunk::<16>().ok_or(Reason::Short)?;
    let head = u128::from_be_bytes(*head);
    if (head >> 64) as u64 != MAGIC {
        return Err(Reason::Encoding);
    }
    let (content, rest) = rest
        .split_at_checked(head as u64 as usize)
        .ok_or(Reason::Short)?;
    // The length of a description of the node follows, and then that. It shows whether the first length was right.
    let (length, node) = rest.split_first_chunk().ok_or(Reason::Short)?;
    if u64::from_be_bytes(*length) != node.len() as u64 {
        return Err(Reason::Encoding);
    }
    Ok(content)
}

/// The numbers of the shard and of the backup. Names of databases and policies may have dots.
fn numbers(name: &str) -> Option<(u64, u32)> {
    let mut parts = name.rsplitn(3, '.');
    let backup = parts.next()?.parse().ok()?;
    let shard = parts.next()?.parse().ok()?;
    parts.next()?.contains('.').then_some((shard, backup))
}
