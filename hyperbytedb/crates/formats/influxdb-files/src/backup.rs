//! Reads the output of `influxd backup`, which consists of one archive per shard and a full copy of `meta.db`.
//!
//! A directory may hold several backups. A backup does not record its options, so we must infer what was left out by
//! `-database`, `-retention`, `-shard`, `-since`, `-start`, `-end` or `-skip-errors`:
//!
//! - A backup has an archive for each shard that the server has open, even an empty one. A retention policy that no
//!   backup covers ([`BackupScope`]) is skipped with a warning.
//! - In any other policy, a shard without an archive was never written to ([`crate::precreation`]) or is missing.
//! - [`base`] finds the shards whose oldest archive may be incomplete.
//! - [`chain`] applies the later archives of a shard to the oldest.
//! - [`superseded`] finds the shards of which a restore reads only the newest archive.

mod archive;
mod base;
mod chain;
mod legacy;
mod overlap;
mod portable;
mod superseded;
pub(crate) mod v2;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs;
use std::path::Path;

pub(crate) use chain::ArchiveChain;

use crate::precreation::{PolicyActivity, was_never_written};
use crate::schema::{MetaDb, ShardMeta};
use crate::shard::ShardLocation;
use crate::{Dataset, Error, Shard, UnreadPath, UnreadReason};
use archive::{ArchiveHead, ShardArchive};

const MULTIPLE_BACKUPS_WARNING: &str = "the directory contains several backups, which are applied in order; they do not record removed files, so points deleted in between may reappear, and a gap in the sequence may go unnoticed: use one full backup or the data directory for the final run";

/// The contents of a backup directory, in either format.
#[derive(Debug)]
struct BackupContents {
    /// The `meta.db` of the newest backup.
    meta: MetaDb,
    meta_taken_at: i64,
    /// Keyed by shard ID, which is unique across databases. The archives of a shard are sorted oldest first.
    archives: HashMap<u64, Vec<ShardArchive>>,
    unread: Vec<UnreadPath>,
    warnings: Vec<String>,
}

/// Whether a directory holds a backup.
pub(crate) fn is_backup(path: &Path) -> Result<bool, Error> {
    let names = file_names(path)?;
    Ok(portable::has_manifest(&names) || !legacy::meta_files(&names).is_empty())
}

/// Reads the schema and finds the shards of a backup.
pub(crate) fn open(path: &Path, scratch_dir: &Path, is_restore: bool) -> Result<Dataset, Error> {
    let names = file_names(path)?;
    let mut contents = if portable::has_manifest(&names) {
        portable::open(path, &names)?
    } else {
        legacy::open(path, &names)?
    };
    contents.discard_dropped_shards();
    let archives = contents.archives.values();
    if archives.clone().any(|archives| archives.len() > 1) {
        contents.warnings.push(MULTIPLE_BACKUPS_WARNING.to_string());
    }
    let newest_times = archives.filter_map(|archives| Some(archives.last()?.taken_at));
    let taken_at = newest_times.fold(contents.meta_taken_at, i64::min);
    let mut assessment = base::assess(&live_shards(&contents.meta), &contents.archives);
    if is_restore {
        contents.warnings.extend(assessment.accept_gaps());
        contents.discard_superseded_archives();
    }
    let (shards, incomplete_policies) = contents.list_shards(path, scratch_dir, &assessment);
    contents.unread.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(Dataset {
        schema: contents.meta.schema,
        shards,
        unread: contents.unread,
        taken_at: Some(taken_at),
        running_server: None,
        is_locked: false,
        warnings: contents.warnings,
        installation: None,
        incomplete_policies,
    })
}

impl BackupContents {
    /// Moves an archive to `unread` if its shard is deleted or is not listed in `meta.db`.
    fn discard_dropped_shards(&mut self) {
        let shards = self.meta.shards.iter();
        let deleted: HashMap<u64, bool> =
            shards.map(|shard| (shard.id, shard.is_deleted)).collect();
        self.archives.retain(|id, archives| {
            // A backup copies `meta.db` before the shards, so it may include shards that were created in between.
            let is_newer = *id > self.meta.max_shard_id
                || archives.iter().any(|archive| archive.is_from_newest_backup);
            let reason = match deleted.get(id) {
                Some(false) => return true,
                Some(true) => UnreadReason::Expired,
                None if is_newer => UnreadReason::NewerThanMeta,
                None => UnreadReason::NotInMeta,
            };
            let paths = archives.drain(..).map(|archive| archive.path);
            self.unread
                .extend(paths.map(|path| UnreadPath { path, reason }));
            false
        });
    }

    fn discard_superseded_archives(&mut self) {
        let superseded = superseded::find_shards(&self.archives);
        let lists = self.archives.iter_mut();
        for (_, archives) in lists.filter(|(id, _)| superseded.contains(id)) {
            let older = archives.drain(..archives.len() - 1);
            self.unread.extend(older.map(|archive| UnreadPath {
                path: archive.path,
                reason: UnreadReason::Superseded,
            }));
        }
    }

    /// Returns the shards, and the retention policies whose shards may be incomplete.
    fn list_shards(
        &mut self,
        path: &Path,
        scratch_dir: &Path,
        assessment: &base::GapAssessment,
    ) -> (Vec<Shard>, HashSet<(String, String)>) {
        let live = live_shards(&self.meta);
        let scope = BackupScope::infer(&live, &self.archives);
        let mut shards = Vec::new();
        let mut incomplete = HashSet::new();
        let mut omitted = BTreeSet::new();

        for policy_shards in live.chunk_by(|a, b| a.policy_key() == b.policy_key()) {
            let ids = policy_shards.iter().map(|shard| shard.id);
            let activity = PolicyActivity {
                meta_changed_at: self.meta_taken_at,
                shards_changed_at: self.meta_taken_at,
                last_written_id: ids.filter(|id| self.archives.contains_key(id)).max(),
            };
            for shard in policy_shards {
                let mut is_complete = !assessment.partial.contains(&shard.id);
                let (bytes, location) = match self.archives.remove(&shard.id) {
                    Some(archives) => {
                        let lacks_base = assessment.lacks_base.contains(&shard.id);
                        locate_archives(archives, lacks_base, scratch_dir)
                    }
                    None if !scope.includes(shard) => {
                        omitted.insert(format!("{:?}.{:?}", shard.database, shard.policy));
                        incomplete.insert((shard.database.clone(), shard.policy.clone()));
                        continue;
                    }
                    None if was_never_written(shard, activity) => (0, ShardLocation::NeverWritten),
                    None => {
                        is_complete = false;
                        (0, ShardLocation::Missing(path.to_path_buf()))
                    }
                };

                if !is_complete {
                    incomplete.insert((shard.database.clone(), shard.policy.clone()));
                }
                shards.push(Shard::new(shard, bytes, location));
            }
        }

        if !omitted.is_empty() {
            let names = Vec::from_iter(omitted).join(", ");
            self.warnings.push(format!(
                "the backup has no shards of {names}: `influxd backup -portable` without -database, -retention and -shard backs up all shards"
            ));
        }
        (shards, incomplete)
    }
}

fn live_shards(meta: &MetaDb) -> Vec<&ShardMeta> {
    let shards = meta.shards.iter();
    shards.filter(|shard| !shard.is_deleted).collect()
}

/// The size and the location of a shard that has archives.
fn locate_archives(
    archives: Vec<ShardArchive>,
    lacks_base: bool,
    scratch_dir: &Path,
) -> (u64, ShardLocation) {
    let is_empty = archives
        .iter()
        .all(|archive| archive.head == ArchiveHead::Empty);
    match archives.first() {
        Some(first) if lacks_base && is_empty => (0, ShardLocation::Missing(first.path.clone())),
        _ => {
            let chain = ArchiveChain::new(archives, lacks_base, scratch_dir);
            (chain.bytes(), ShardLocation::Archives(chain))
        }
    }
}

/// The databases and policies that the backups cover, inferred from their archives. If a backup has archives from
/// several databases, it covers everything. If it has archives from several retention policies of one database, it
/// covers at least that whole database.
#[derive(Debug, Default)]
struct BackupScope<'a> {
    is_unrestricted: bool,
    databases: HashSet<&'a str>,
    policies: HashSet<(&'a str, &'a str)>,
}

impl<'a> BackupScope<'a> {
    fn infer(shards: &[&'a ShardMeta], archives: &HashMap<u64, Vec<ShardArchive>>) -> Self {
        let mut scope = Self::default();
        let mut first_policy_by_backup = HashMap::new();
        for shard in shards {
            for archive in archives.get(&shard.id).into_iter().flatten() {
                let (database, policy) = shard.policy_key();
                let first = *first_policy_by_backup
                    .entry(&archive.backup_key)
                    .or_insert((database, policy));
                scope.policies.insert((database, policy));
                if first.0 != database {
                    scope.is_unrestricted = true;
                } else if first.1 != policy {
                    scope.databases.insert(database);
                }
            }
        }
        scope
    }

    fn includes(&self, shard: &ShardMeta) -> bool {
        self.is_unrestricted
            || self.databases.contains(shard.database.as_str())
            || self.policies.contains(&shard.policy_key())
    }
}

/// Rejects a directory with backups from two servers. Shards are matched by ID, so their shards would be mixed up.
fn check_same_server(
    newest: &MetaDb,
    older: Result<MetaDb, Error>,
    directory: &Path,
) -> Result<(), Error> {
    // An older `meta.db` is needed only for this check, so it may be missing or corrupt.
    if older.is_ok_and(|older| older.schema.cluster_id != newest.schema.cluster_id) {
        let path = directory.to_path_buf();
        return Err(Error::MixedServers { path });
    }
    Ok(())
}

/// The sorted entry names of a directory; empty if the path is not a directory.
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
