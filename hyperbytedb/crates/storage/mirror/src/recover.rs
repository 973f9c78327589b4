//! Restores a node from its bucket.

use std::collections::HashMap;

use s3::Bucket;
use storage::backup::{Manifest, restore_from};
use storage::{EngineConfig, FileEntry, StorageError};
use storage_settings::MirrorSettings;

use super::owner::{Predecessors, read_owner};
use super::{BucketFiles, FILES_PREFIX, MirrorError, object_key, read_manifest};

/// A summary of the restored node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecoverySummary {
    pub databases: usize,
    pub files: usize,
    pub bytes: u64,
    /// The time of the restored state in nanoseconds since 1970.
    pub taken_ns: i64,
}

/// A node's mirror in a bucket.
pub struct MirroredNode {
    bucket: Bucket,
    manifest: Manifest,
}

/// Looks for a node in a bucket.
///
/// # Errors
/// When there is no manifest, or the bucket cannot be read.
pub async fn find_mirrored_node(settings: &MirrorSettings) -> Result<MirroredNode, MirrorError> {
    let bucket = Bucket::open(&settings.bucket).await?;
    let manifest = read_manifest(&bucket).await?;
    let manifest = manifest.ok_or_else(|| MirrorError::NoManifest {
        location: bucket.location(""),
    })?;
    Ok(MirroredNode { bucket, manifest })
}

/// The data files in a bucket with their lengths, whether the manifest lists them or not.
async fn list_data_files(bucket: &Bucket) -> Result<HashMap<String, u64>, MirrorError> {
    let objects = bucket.list(FILES_PREFIX).await?.into_iter();
    let files = objects.filter_map(|object| {
        let path = object.key.strip_prefix(FILES_PREFIX)?;
        Some((path.to_string(), object.bytes))
    });
    Ok(files.collect())
}

impl MirroredNode {
    /// Lists the files that the bucket must contain.
    #[must_use]
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// The data files in the bucket with their lengths.
    ///
    /// # Errors
    /// When the bucket cannot be listed.
    pub async fn files(&self) -> Result<HashMap<String, u64>, MirrorError> {
        list_data_files(&self.bucket).await
    }

    /// Restores the catalog on an empty node. The data files stay in the bucket until they are read. The node takes
    /// over the bucket at its next start.
    ///
    /// # Errors
    /// When a file is missing, or a directory cannot be written.
    pub async fn restore(
        self,
        config: &EngineConfig,
        settings: &MirrorSettings,
    ) -> Result<RecoverySummary, MirrorError> {
        let Self { bucket, manifest } = self;
        let file_sizes = list_data_files(&bucket).await?;
        let is_missing = |file: &&FileEntry| file_sizes.get(&file.path) != Some(&file.bytes);
        if let Some(file) = manifest.files().find(is_missing) {
            return Err(MirrorError::Corrupt {
                location: bucket.location(&object_key(&file.path)),
                message: format!(
                    "the object is missing or does not have the expected {} bytes",
                    file.bytes
                ),
            });
        }
        let summary = RecoverySummary {
            databases: manifest.databases.len(),
            files: manifest.files().count(),
            bytes: manifest.files().map(|file| file.bytes).sum(),
            taken_ns: manifest.taken_ns,
        };
        let predecessors = Predecessors(read_owner(&bucket).await?.into_iter().collect());
        let remote = BucketFiles::open(settings).await?;
        let config = config.clone();
        let task = tokio::task::spawn_blocking(move || {
            let directory = &config.data_dir;
            std::fs::create_dir_all(directory)
                .map_err(|error| StorageError::io("cannot create directory", directory, error))?;
            restore_from(&config, &manifest, Some(remote))?;
            predecessors.write(&config.meta_dir)
        });
        task.await
            .map_err(|_| MirrorError::TaskFailed("creating the catalog failed"))??;
        Ok(summary)
    }
}
