//! The output of `influxd backup`: an archive for each shard, and all of `meta.db`.
//!
//! A directory may hold several backups. None of them records its options, so what `-database`, `-retention`, `-shard`,
//! `-since`, `-start`, `-end` and `-skip-errors` have left out must be inferred:
//!
//! - A backup has an archive for each shard that the server has open, even an empty one. A retention policy that no
//!   backup reaches ([`Scope`]) is left out, with a warning.
//! - In any other policy, a shard without an archive was never written to ([`crate::precreation`]) or is missing.
//! - [`base`] finds the shards whose oldest archive may be only a part of them.
//! - [`chain`] applies the later archives of a shard to the oldest.

mod archive;
mod base;
mod chain;
mod legacy;
mod overlap;
mod portable;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs;
use std::path::Path;

pub(crate) use chain::Chain;

use crate::precreation::{Evidence, was_never_written};
use crate::schema::{KnownShard, MetaDb};
use crate::shard::Place;
use crate::{Error, History, Shard, Unread, Why};
use archive::{Archive, Head};

const SEVERAL_BACKUPS: &str = "the directory contains several backups, which are applied in order; they do not record removed files, so points deleted in between may reappear, and a gap in the sequence may go unnoticed: use one full backup or the data directory for the final run";

/// What a directory of backups holds, in either format.
#[derive(Debug)]
struct Contents {
    /// From the newest backup.
    meta: MetaDb,
    meta_taken_at: i64,
    /// By shard ID, which no two databases share. The newest one comes last.
    archives: HashMap<u64, Vec<Archive>>,
    unread: Vec<Unread>,
    warnings: Vec<String>,
}

/// Whether a directory holds a backup.
pub(crate) fn is_backup(path: &Path) -> Result<bool, Error> {
    let names = file_names(path)?;
    Ok(portable::has_manifest(&names) || !legacy::meta_files(&names).is_empty())
}

/// Reads the schema and finds the shards of a backup.
pub(crate) fn open(path: &Path, scratch: &Path) -> Result<History, Error> {
    let names = file_names(path)?;
    let mut contents = if portable::has_manifest(&names) {
        portable::open(path, &names)?
    } else {
        legacy::open(path, &names)?
    };
    contents.discard_dropped_shards();
    let archives = contents.archives.values();
    if archives.clone().any(|archives| archives.len() > 1) {
        contents.warnings.push(SEVERAL_BACKUPS.to_string());
    }
    let newest = archives.filter_map(|archives| Some(archives.last()?.taken_at));
    let taken_at = newest.fold(contents.meta_taken_at, i64::min);
    let (shards, incomplete) = contents.list_shards(path, scratch);
    contents.unread.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(History {
        schema: contents.meta.schema,
        shards,
        unread: contents.unread,
        taken_at: Some(taken_at),
        warnings: contents.warnings,
        incomplete,
    })
}

impl Contents {
    /// Moves the archives of shards that are not live to `unread`.
    fn discard_dropped_shards(&mut self) {
        let shards = self.meta.shards.iter();
        let deleted: HashMap<u64, bool> =
            shards.map(|shard| (shard.id, shard.is_deleted)).collect();
        self.archives.retain(|id, archives| {
            // A backup takes `meta.db` first, and then the shards that are in it by then.
            let is_newer = *id > self.meta.max_shard_id
                || archives.iter().any(|archive| archive.is_with_newest_meta);
            let why = match deleted.get(id) {
                Some(false) => return true,
                Some(true) => Why::Expired,
                None if is_newer => Why::NewerThanMeta,
                None => Why::Unknown,
            };
            let paths = archives.drain(..).map(|archive| archive.path);
            self.unread.extend(paths.map(|path| Unread { path, why }));
            false
        });
    }

    /// Returns the shards, and the retention policies whose shards may be incomplete.
    fn list_shards(
        &mut self,
        path: &Path,
        scratch: &Path,
    ) -> (Vec<Shard>, HashSet<(String, String)>) {
        let live = self.meta.shards.iter().filter(|shard| !shard.is_deleted);
        let live: Vec<&KnownShard> = live.collect();
        let scope = Scope::infer(&live, &self.archives);
        let doubts = base::assess(&live, &self.archives);
        let (mut shards, mut incomplete) = (Vec::new(), HashSet::new());
        let mut left_out = BTreeSet::new();
        for policy in live.chunk_by(|a, b| a.policy_key() == b.policy_key()) {
            let ids = policy.iter().map(|shard| shard.id);
            let evidence = Evidence {
                meta_changed_at: self.meta_taken_at,
                shards_changed_at: self.meta_taken_at,
                last_written_id: ids.filter(|id| self.archives.contains_key(id)).max(),
            };
            for shard in policy {
                let mut is_complete = !doubts.partial.contains(&shard.id);
                let (bytes, place) = match self.archives.remove(&shard.id) {
                    Some(archives) => {
                        let lacks_base = doubts.lacks_base.contains(&shard.id);
                        archived(archives, lacks_base, scratch)
                    }
                    None if !scope.includes(shard) => {
                        left_out.insert(format!("{:?}.{:?}", shard.database, shard.policy));
                        incomplete.insert((shard.database.clone(), shard.policy.clone()));
                        continue;
                    }
                    None if was_never_written(shard, evidence) => (0, Place::NeverWritten),
                    None => {
                        is_complete = false;
                        (0, Place::Missing(path.to_path_buf()))
                    }
                };
                if !is_complete {
                    incomplete.insert((shard.database.clone(), shard.policy.clone()));
                }
                shards.push(Shard::new(shard, bytes, place));
            }
        }
        if !left_out.is_empty() {
            let names = Vec::from_iter(left_out).join(", ");
            self.warnings.push(format!(
                "the backup has no shards of {names}: `influxd backup -portable` without -database, -retention and -shard backs up all shards"
            ));
        }
        (shards, incomplete)
    }
}

/// The size and the location of a shard that has archives.
fn archived(archives: Vec<Archive>, lacks_base: bool, scratch: &Path) -> (u64, Place) {
    let is_empty = archives.iter().all(|archive| archive.head == Head::Empty);
    match archives.first() {
        Some(first) if lacks_base && is_empty => (0, Place::Missing(first.path.clone())),
        _ => {
            let chain = Chain::new(archives, lacks_base, scratch);
            (chain.bytes(), Place::Archives(chain))
        }
    }
}

/// What the backups cover, as far as their archives show. One that spans databases was not restricted, and one
/// that spans retention policies was at most restricted to their database.
#[derive(Debug, Default)]
struct Scope<'a> {
    is_everything: bool,
    databases: HashSet<&'a str>,
    policies: HashSet<(&'a str, &'a str)>,
}

impl<'a> Scope<'a> {
    fn infer(shards: &[&'a KnownShard], archives: &HashMap<u64, Vec<Archive>>) -> Self {
        let mut scope = Self::default();
        let mut first_of_backup = HashMap::new();
        for shard in shards {
            for archive in archives.get(&shard.id).into_iter().flatten() {
                let (database, policy) = shard.policy_key();
                let first = *first_of_backup
                    .entry(&archive.backup)
                    .or_insert((database, policy));
                scope.policies.insert((database, policy));
                if first.0 != database {
                    scope.is_everything = true;
                } else if first.1 != policy {
                    scope.databases.insert(database);
                }
            }
        }
        scope
    }

    fn includes(&self, shard: &KnownShard) -> bool {
        self.is_everything
            || self.databases.contains(shard.database.as_str())
            || self.policies.contains(&shard.policy_key())
    }
}

/// Rejects a directory with backups of two servers, whose shards would be mixed up by their IDs.
fn check_same_server(
    newest: &MetaDb,
    older: Result<MetaDb, Error>,
    directory: &Path,
) -> Result<(), Error> {
    // Nothing else is needed of an older `meta.db`, so it may be missing or corrupt.
    if older.is_ok_and(|older| older.schema.cluster_id != newest.schema.cluster_id) {
        let path = directory.to_path_buf();
        return Err(Error::MixedServers { path });
    }
    Ok(())
}

/// The sorted names in a directory. A file has none.
pub(crate) fn file_names(path: &Path) -> Result<Vec<String>, Error> {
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

#[cfg(test)]
mod tests;
