//! Saves the files of a replaced member that may hold points which no other node has.
//!
//! A successor gets its points from its peers, and then deletes its predecessor's objects. But the predecessor may have
//! uploaded points that it never delivered. Its last beat says up to which time all members had all writes, so only the
//! files with later versions are in doubt, unless none of those members is left. They are copied to a folder of their own
//! before the takeover.
//!
//! That folder is an ordinary mirror, from which a second node can be recovered. The member neither deletes nor merges
//! it, because a merge could bring deleted points back. It only warns while the folder exists.

use std::collections::{BTreeMap, HashMap, HashSet};

use s3::{Bucket, BucketError, ObjectInfo};
use storage::FileEntry;
use storage::backup::Manifest;
use tokio::task::JoinSet;

use super::owner::Beat;
use super::{
    CONCURRENT_UPLOADS, MANIFEST_KEY, MirrorError, encode_manifest, object_key, read_manifest,
};

/// The key prefix of the saved files. Below it, each replaced writer has a folder that is named after its last mark.
const SAVED_PREFIX: &str = "replaced/";
/// Where a node with the default id looks for its mirror, below its `storage.s3.prefix`.
const READER_FOLDER: &str = "node-1/";
/// The number of folders that the warning names.
const MAX_NAMED_FOLDERS: usize = 3;

/// Copies the files that may hold undelivered points of the writer of `last_beat`, and then a manifest of them. It may be
/// cancelled at any point, and the next call goes on from there.
pub(super) async fn save_doubtful_files(
    bucket: &Bucket,
    last_beat: &Beat,
    peer_ids: &[String],
) -> Result<(), MirrorError> {
    let Some(mut manifest) = read_manifest(bucket).await? else {
        return Ok(());
    };
    retain_files(&mut manifest, |file| {
        last_beat.may_be_undelivered(file, peer_ids)
    });
    if manifest.tables.is_empty() {
        return Ok(());
    }

    let folder = format!("{SAVED_PREFIX}{}/{READER_FOLDER}", last_beat.writer.mark);
    let lost = copy_files(bucket, &folder, &manifest).await?;
    retain_files(&mut manifest, |file| !lost.contains(&file.path));
    if manifest.tables.is_empty() {
        return Ok(());
    }

    let encoded = encode_manifest(&manifest).map_err(MirrorError::UnencodableManifest)?;
    let key = format!("{folder}{MANIFEST_KEY}");
    Ok(bucket.put(&key, encoded).await?)
}

fn retain_files(manifest: &mut Manifest, should_keep: impl Fn(&FileEntry) -> bool) {
    for table in &mut manifest.tables {
        table.files.retain(&should_keep);
    }
    manifest.tables.retain(|table| !table.files.is_empty());
}

/// Copies the files that `folder` lacks. Returns the paths of those whose objects are missing or have another length.
async fn copy_files(
    bucket: &Bucket,
    folder: &str,
    manifest: &Manifest,
) -> Result<HashSet<String>, MirrorError> {
    let copied: HashMap<String, u64> = bucket
        .list(folder)
        .await?
        .into_iter()
        .map(|object| (object.key, object.bytes))
        .collect();
    let remaining: Vec<&FileEntry> = manifest
        .files()
        .filter(|file| copied.get(&saved_key(folder, file)) != Some(&file.bytes))
        .collect();

    let mut lost = HashSet::new();
    for files in remaining.chunks(CONCURRENT_UPLOADS) {
        let mut copies = JoinSet::new();
        for &file in files {
            copies.spawn(copy_file(
                bucket.clone(),
                file.clone(),
                saved_key(folder, file),
            ));
        }

        while let Some(result) = copies.join_next().await {
            let task_failed = |_| MirrorError::TaskFailed("copying a file failed");
            lost.extend(result.map_err(task_failed)??);
        }
    }
    Ok(lost)
}

fn saved_key(folder: &str, file: &FileEntry) -> String {
    format!("{folder}{}", object_key(&file.path))
}

/// Copies the object of a file to the key `to`. If the object is lost, returns the file's path instead.
async fn copy_file(
    bucket: Bucket,
    file: FileEntry,
    to: String,
) -> Result<Option<String>, BucketError> {
    let from = object_key(&file.path);
    if bucket.length(&from).await? != Some(file.bytes) {
        tracing::warn!(
            location = bucket.location(&from),
            "a file of this member's earlier state cannot be saved, because its object is missing or has another length"
        );
        return Ok(Some(file.path));
    }

    bucket.copy(&from, &to, file.bytes).await?;
    Ok(None)
}

/// The warning of the saved files; `None` if the bucket has none.
pub(super) async fn describe_saved_files(bucket: &Bucket) -> Result<Option<String>, MirrorError> {
    let objects = bucket.list(SAVED_PREFIX).await?;
    Ok(warning(&bucket.location(SAVED_PREFIX), &objects))
}

fn warning(location: &str, objects: &[ObjectInfo]) -> Option<String> {
    let mut folder_bytes: BTreeMap<&str, u64> = BTreeMap::new();
    // Some tools leave an empty object in the place of a folder.
    for object in objects.iter().filter(|object| object.bytes > 0) {
        let path = object.key.strip_prefix(SAVED_PREFIX);
        if let Some((folder, _)) = path.and_then(|path| path.split_once('/')) {
            *folder_bytes.entry(folder).or_default() += object.bytes;
        }
    }
    if folder_bytes.is_empty() {
        return None;
    }

    let mut folders: Vec<String> = folder_bytes
        .iter()
        .take(MAX_NAMED_FOLDERS)
        .map(|(folder, bytes)| format!("{location}{folder}/ ({} KiB)", bytes.div_ceil(1024)))
        .collect();
    if folder_bytes.len() > folders.len() {
        folders.push(format!("and {} more", folder_bytes.len() - folders.len()));
    }

    Some(format!(
        "before this member was replaced or reset, it may have uploaded points to S3 that no node has now. Their files \
         are saved in {}. To get the points back or to discard them, see \"Saved files\" in docs/cluster/mirrors.md",
        folders.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warning_for(objects: &[(&str, u64)]) -> Option<String> {
        let objects: Vec<ObjectInfo> = objects
            .iter()
            .map(|(path, bytes)| ObjectInfo {
                key: format!("{SAVED_PREFIX}{path}"),
                bytes: *bytes,
                modified: None,
            })
            .collect();
        warning("s3://b/replaced/", &objects)
    }

    #[test]
    fn warning_names_the_first_folders_with_their_sizes() {
        let objects = [
            ("a/x", 1024),
            ("a/y/z", 1),
            ("b/x", 1),
            ("c/x", 1),
            ("d/x", 1),
        ];

        let warning = warning_for(&objects).unwrap();

        let folders = "s3://b/replaced/a/ (2 KiB), s3://b/replaced/b/ (1 KiB), s3://b/replaced/c/ (1 KiB), and 1 more.";
        assert!(warning.contains(folders), "{warning}");
    }

    #[test]
    fn empty_folders_cause_no_warning() {
        assert_eq!(warning_for(&[]), None);
        assert_eq!(warning_for(&[("", 0), ("a/", 0), ("a/node-1/", 0)]), None);
    }
}
