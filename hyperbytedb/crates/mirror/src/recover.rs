//! Restores a node from its bucket.

use std::collections::HashMap;

use config::MirrorSettings;
use s3::Bucket;
use storage::backup::{Manifest, restore_from};
use storage::{EngineConfig, FileEntry, StorageError};

use super::owner::{Predecessors, read_owner};
use super::{BucketFiles, FILES, MirrorError, key_of, read_manifest};

/// A summary of the restored node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Recovered {
    pub databases: usize,
    pub files: usize,
    pub bytes: u64,
    /// The time of the restored state in nanoseconds since 1970.
    pub taken_ns: i64,
}

/// A node in a bucket.
pub struct Found {
    bucket: Bucket,
    manifest: Manifest,
}

/// Looks for a node in a bucket.
///
/// # Errors
/// When there is no manifest, or the bucket cannot be read.
pub async fn find(settings: &MirrorSettings) -> Result<Found, MirrorError> {
    let bucket = Bucket::open(&settings.bucket).await?;
    let manifest = read_manifest(&bucket).await?;
    let manifest = manifest.ok_or_else(|| MirrorError::Empty {
        place: bucket.place(""),
    })?;
    Ok(Found { bucket, manifest })
}

/// The data files in a bucket with their lengths, whether the manifest lists them or not.
async fn files_in(bucket: &Bucket) -> Result<HashMap<String, u64>, MirrorError> {
    let listed = bucket.list(FILES).await?.into_iter();
    let files = listed.filter_map(|object| {
        let path = object.key.strip_prefix(FILES)?;
        Some((path.to_string(), object.bytes))
    });
    Ok(files.collect())
}

impl Found {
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
        files_in(&self.bucket).await
    }

    /// Creates the catalog of an empty node, whose files stay in the bucket until they are read. The node takes
    /// the bucket over at its next start.
    ///
    /// # Errors
    /// When a file is missing, or a directory cannot be written.
    pub async fn restore(
        self,
        config: &EngineConfig,
        settings: &MirrorSettings,
    ) -> Result<Recovered, MirrorError> {
        let Self { bucket, manifest } = self;
        let there = files_in(&bucket).await?;
        let is_missing = |file: &&FileEntry| there.get(&file.path) != Some(&file.bytes);
        if let Some(file) = manifest.files().find(is_missing) {
            return Err(MirrorError::Damaged {
                place: bucket.place(&key_of(&file.path)),
                message: format!(
                    "the object is missing or does not have the expected {} bytes",
                    file.bytes
                ),
            });
        }
        let recovered = Recovered {
            databases: manifest.databases.len(),
            files: manifest.files().count(),
            bytes: manifest.files().map(|file| file.bytes).sum(),
            taken_ns: manifest.taken_ns,
        };
        let predecessors = Predecessors(read_owner(&bucket).await?.into_iter().collect());
        let remote = BucketFiles::open(settings).await?;
        let config = config.clone();
        let made = tokio::task::spawn_blocking(move || {
            let directory = &config.data_dir;
            std::fs::create_dir_all(directory)
                .map_err(|error| StorageError::io("cannot create directory", directory, error))?;
            restore_from(&config, &manifest, Some(remote))?;
            predecessors.write(&config.meta_dir)
        });
        made.await
            .map_err(|_| MirrorError::Stopped("creating the catalog failed"))??;
        Ok(recovered)
    }
}
