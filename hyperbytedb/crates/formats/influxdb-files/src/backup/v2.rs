//! Reads backups made by `influx backup` of InfluxDB 2.x. Each is a full one of the buckets that its manifest lists, so
//! only the newest in a directory is read, and nothing has to be inferred about its options.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::archive::{ArchiveHead, ShardArchive};
use super::portable::{MANIFEST_SUFFIX, taken_at};
use super::{BackupContents, file_names, live_shards, locate_archives};
use crate::dataset::{metadata_corrupt, read};
use crate::shard::ShardLocation;
use crate::v2::{Id, list, read_file};
use crate::{Dataset, Error, Shard};

/// The version of the manifests of InfluxDB 2.1 and later.
const MANIFEST_VERSION: u32 = 2;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Manifest {
    #[serde(default)]
    manifest_version: u32,
    kv: ListedFile,
    #[serde(default, deserialize_with = "list")]
    buckets: Vec<BucketEntry>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListedFile {
    /// The id of the shard, if it is one.
    #[serde(default)]
    id: u64,
    file_name: String,
    size: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct BucketEntry {
    #[serde(rename = "bucketID")]
    id: Id,
    #[serde(deserialize_with = "list")]
    retention_policies: Vec<PolicyEntry>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PolicyEntry {
    #[serde(deserialize_with = "list")]
    shard_groups: Vec<GroupEntry>,
}

#[derive(Deserialize)]
struct GroupEntry {
    #[serde(deserialize_with = "list")]
    shards: Vec<ListedFile>,
}

impl ListedFile {
    fn path(&self, directory: &Path) -> PathBuf {
        directory.join(Path::new(&self.file_name).file_name().unwrap_or_default())
    }
}

/// Returns true if the newest manifest in a directory is that of a 2.x backup, which has a Bolt file of the same time.
pub(crate) fn is_backup(names: &[String]) -> bool {
    let mut stems = names.iter().rev();
    let newest = stems.find_map(|name| name.strip_suffix(MANIFEST_SUFFIX));
    newest.is_some_and(|stem| {
        let mut suffixes = names.iter().filter_map(|name| name.strip_prefix(stem));
        suffixes.any(|suffix| matches!(suffix, ".bolt" | ".bolt.gz" | ".sqlite" | ".sqlite.gz"))
    })
}

pub(crate) fn open(directory: &Path, scratch_dir: &Path) -> Result<Dataset, Error> {
    let mut names = file_names(directory)?;
    names.retain(|name| name.ends_with(MANIFEST_SUFFIX));
    let path = directory.to_path_buf();
    let name = names.last().ok_or(Error::NotInfluxDb { path })?;
    let manifest = read_manifest(&directory.join(name))?;
    let (installation, meta) = read_file(&manifest.kv.path(directory))?;
    let taken_at = taken_at(directory, name)?;

    let buckets = &manifest.buckets;
    let policies = buckets.iter().flat_map(|bucket| &bucket.retention_policies);
    let groups = policies.flat_map(|policy| &policy.shard_groups);
    let archives = groups.flat_map(|group| &group.shards).map(|file| {
        let path = file.path(directory);
        let archive = ShardArchive {
            head: ArchiveHead::read(&path),
            path,
            bytes: file.size,
            backup_key: name.clone(),
            taken_at,
            is_from_newest_backup: true,
            follows_gap: false,
            oldest_in_backup: None,
        };
        (file.id, vec![archive])
    });

    let mut contents = BackupContents {
        unread: Vec::from_iter(meta.report_unknown_fields(&manifest.kv.path(directory))),
        meta,
        meta_taken_at: taken_at,
        archives: archives.collect::<HashMap<_, _>>(),
        warnings: Vec::from_iter((names.len() > 1).then(|| {
            format!("the directory contains several backups, and only the newest is read: {name}")
        })),
    };
    contents.discard_dropped_shards();

    let listed: HashSet<String> = buckets.iter().map(|bucket| bucket.id.to_string()).collect();
    let mut shards = Vec::new();
    let mut incomplete_policies = HashSet::new();
    for shard in live_shards(&contents.meta) {
        let (bytes, location) = match contents.archives.remove(&shard.id) {
            Some(archives) => locate_archives(archives, false, scratch_dir),
            // `influx backup` skips a shard only if the server has no files of it, and fails on any other error.
            None if listed.contains(&shard.database) => (0, ShardLocation::NeverWritten),
            None => {
                incomplete_policies.insert((shard.database.clone(), shard.policy.clone()));
                continue;
            }
        };
        shards.push(Shard::new(shard, bytes, location));
    }

    Ok(Dataset {
        schema: contents.meta.schema,
        shards,
        unread: contents.unread,
        taken_at: Some(taken_at),
        running_server: None,
        is_locked: false,
        warnings: contents.warnings,
        installation: Some(installation),
        incomplete_policies,
    })
}

fn read_manifest(path: &Path) -> Result<Manifest, Error> {
    let manifest: Manifest =
        serde_json::from_slice(&read(path)?).map_err(metadata_corrupt(path))?;
    if manifest.manifest_version != MANIFEST_VERSION {
        let path = path.to_path_buf();
        return Err(Error::UnsupportedManifest { path });
    }
    Ok(manifest)
}
