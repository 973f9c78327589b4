//! The output of `influxd backup`: an archive for each shard, and the schema.

mod legacy;
mod portable;
mod unpack;

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};

pub(crate) use unpack::unpack;

use crate::schema::KnownShard;
use crate::shard::Place;
use crate::{Error, History, Shard, Unread, Why};

/// The archives of shards, by the number of the shard, which no two databases share.
type Archives = HashMap<u64, Archive>;

#[derive(Debug, Default)]
struct Archive {
    /// The newest one comes last.
    paths: Vec<PathBuf>,
    bytes: u64,
}

/// Whether a directory holds a backup.
pub(crate) fn is_backup(path: &Path) -> Result<bool, Error> {
    let names = names(path)?;
    Ok(portable::has_manifest(&names) || legacy::newest_schema(&names).is_some())
}

/// Reads the schema and finds the shards of a backup.
pub(crate) fn open(path: &Path, scratch: &Path) -> Result<History, Error> {
    let names = names(path)?;
    let mut unread = Vec::new();
    let ((schema, known), archives) = if portable::has_manifest(&names) {
        portable::open(path, &names, &mut unread)?
    } else {
        legacy::open(path, &names)?
    };
    let shards = find_shards(known, archives, scratch, &mut unread);
    unread.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(History {
        schema,
        shards,
        unread,
        taken_at: Some(0),
        warnings: Vec::new(),
    })
}

fn find_shards(
    known: Vec<KnownShard>,
    mut archives: Archives,
    scratch: &Path,
    unread: &mut Vec<Unread>,
) -> Vec<Shard> {
    let mut shards = Vec::new();
    for shard in known {
        let Some(archive) = archives.remove(&shard.id) else {
            continue;
        };
        if shard.is_deleted {
            let why = Why::Expired;
            unread.extend(archive.paths.into_iter().map(|path| Unread { path, why }));
            continue;
        }
        let place = Place::Archives {
            archives: archive.paths,
            scratch: scratch.to_path_buf(),
        };
        shards.push(Shard::new(shard, archive.bytes, place));
    }
    let why = Why::Unknown;
    let unknown = archives.into_values().flat_map(|archive| archive.paths);
    unread.extend(unknown.map(|path| Unread { path, why }));
    shards
}

/// The names in a directory, in their order. A file has none.
fn names(path: &Path) -> Result<Vec<String>, Error> {
    if !path.is_dir() {
        return Ok(Vec::new());
    }
    let mut names = Vec::new();
    for entry in fs::read_dir(path).map_err(Error::read(path))? {
        let entry = entry.map_err(Error::read(path))?;
        names.extend(entry.file_name().into_string());
    }
    names.sort_unstable();
    Ok(names)
}
