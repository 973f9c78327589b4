//! Reads backups made by `influxd backup -portable`. Each file name starts with the time of its backup, and a
//! `*.manifest` file lists the other files.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::path::Path;

use chrono::NaiveDateTime;
use prost::Message;
use serde::Deserialize;

use super::archive::{ArchiveHead, ShardArchive};
use super::{BackupContents, check_same_server};
use crate::dataset::{metadata_corrupt, modified_at, read};
use crate::schema::protobuf::PortableData;
use crate::schema::{self, MetaDb};
use crate::{Error, UnreadPath, UnreadReason};

pub(super) const MANIFEST_SUFFIX: &str = ".manifest";

#[derive(Debug, Deserialize)]
struct Manifest {
    meta: MetaFile,
    /// Go writes `null` for an empty list. `deserialize_with` makes the member required even though it is an `Option`.
    #[serde(deserialize_with = "Option::deserialize")]
    files: Option<Vec<ShardFile>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct MetaFile {
    file_name: String,
    size: usize,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ShardFile {
    #[serde(rename = "shardID")]
    shard_id: u64,
    file_name: String,
    size: u64,
}

pub(super) fn has_manifest(names: &[String]) -> bool {
    names.iter().any(|name| name.ends_with(MANIFEST_SUFFIX))
}

/// Reads the schema of the newest backup, and finds the shard archives of all backups in the directory.
pub(super) fn open(directory: &Path, names: &[String]) -> Result<BackupContents, Error> {
    let manifests = names.iter().filter(|name| name.ends_with(MANIFEST_SUFFIX));
    let manifests = manifests.map(|name| Ok((name, read_manifest(&directory.join(name))?)));
    let manifests: Vec<(&String, Manifest)> = manifests.collect::<Result<_, Error>>()?;
    let Some(((newest_name, newest), older)) = manifests.split_last() else {
        let path = directory.to_path_buf();
        return Err(Error::NotInfluxDb { path });
    };
    let meta = read_meta(directory, &newest.meta)?;
    for (_, manifest) in older {
        check_same_server(&meta, read_meta(directory, &manifest.meta), directory)?;
    }

    let mut archives: HashMap<u64, Vec<ShardArchive>> = HashMap::new();
    let mut listed = HashSet::new();
    for (name, manifest) in &manifests {
        let files = manifest.files.as_deref().unwrap_or_default();
        let heads = files
            .iter()
            .map(|file| ArchiveHead::read(&directory.join(&file.file_name)));
        let heads: Vec<ArchiveHead> = heads.collect();
        let oldest_in_backup = heads
            .iter()
            .filter_map(|head| Some(head.identity()?.modified))
            .min();
        let taken_at = taken_at(directory, name)?;
        for (file, head) in files.iter().zip(heads) {
            listed.insert(&file.file_name);
            archives
                .entry(file.shard_id)
                .or_default()
                .push(ShardArchive {
                    path: directory.join(&file.file_name),
                    bytes: file.size,
                    backup_key: (*name).clone(),
                    taken_at,
                    is_from_newest_backup: name == newest_name,
                    follows_gap: false,
                    head,
                    oldest_in_backup,
                });
        }
    }
    let is_unlisted = |name: &&String| name.ends_with(".tar.gz") && !listed.contains(name);
    let unlisted = names.iter().filter(is_unlisted).map(|name| UnreadPath {
        path: directory.join(name),
        reason: UnreadReason::NotInManifest,
    });
    let mut unread: Vec<UnreadPath> = unlisted.collect();
    unread.extend(meta.report_unknown_fields(&directory.join(&newest.meta.file_name)));
    Ok(BackupContents {
        meta,
        meta_taken_at: taken_at(directory, newest_name)?,
        archives,
        unread,
        warnings: Vec::new(),
    })
}

fn read_manifest(path: &Path) -> Result<Manifest, Error> {
    let manifest: Manifest =
        serde_json::from_slice(&read(path)?).map_err(metadata_corrupt(path))?;
    let mut ids = HashSet::new();
    if let Some(file) = manifest
        .files
        .iter()
        .flatten()
        .find(|file| !ids.insert(file.shard_id))
    {
        return Err(metadata_corrupt(path)(format!(
            "it lists shard {} twice",
            file.shard_id
        )));
    }
    Ok(manifest)
}

fn read_meta(directory: &Path, file: &MetaFile) -> Result<MetaDb, Error> {
    let path = directory.join(&file.file_name);
    let bytes = read(&path)?;
    let data = PortableData::decode(bytes.as_slice())
        .map_err(metadata_corrupt(&path))?
        .data;
    if ![data.len(), bytes.len()].contains(&file.size) {
        let reason = format!(
            "its size is {} bytes, but the manifest lists {}",
            data.len(),
            file.size
        );
        return Err(metadata_corrupt(&path)(reason));
    }
    schema::read(&data).map_err(metadata_corrupt(&path))
}

/// The start time of a backup, from the name of its manifest, or from its modification time if it was renamed.
pub(super) fn taken_at(directory: &Path, manifest: &str) -> Result<i64, Error> {
    let time = NaiveDateTime::parse_from_str(manifest, "%Y%m%dT%H%M%SZ.manifest");
    if let Some(time) = time
        .ok()
        .and_then(|time| time.and_utc().timestamp_nanos_opt())
    {
        return Ok(time);
    }
    let path = directory.join(manifest);
    Ok(modified_at(
        &fs::metadata(&path).map_err(Error::read(&path))?,
    ))
}
