//! Restores a node from its bucket.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use s3::Bucket;
use storage::backup::{Manifest, restore_from_bucket};
use storage::{EngineConfig, StorageError};
use storage_settings::MirrorSettings;

use super::owner::{Owner, Predecessors};
use super::{BucketFiles, MirrorError, list_data_files, read_manifest};

/// How often a recovery looks for a beat of the owner.
const WATCH_INTERVAL: Duration = Duration::from_millis(250);

/// What a bucket shows of its owner's end. Times are in nanoseconds since 1970, by the owner's clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OwnerEnd {
    Stopped {
        time_ns: i64,
    },
    /// It has crashed, or cannot reach the bucket.
    Silent {
        since_ns: i64,
    },
    /// There is no owner, or it has written no beat, as in older mirrors.
    Unknown,
}

/// A mirror whose owner is gone.
pub struct Recovery {
    pub manifest: Manifest,
    /// The paths of the manifest's files whose objects are missing or have another length.
    pub missing: HashSet<String>,
    /// The number of data files in the bucket that the manifest does not list. A recovered node deletes them.
    pub unlisted_count: usize,
    /// Where the mirror is.
    pub location: String,
    owner: Option<Owner>,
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
    let manifest = require_manifest(&bucket).await?;
    Ok(MirroredNode { bucket, manifest })
}

async fn require_manifest(bucket: &Bucket) -> Result<Manifest, MirrorError> {
    let manifest = read_manifest(bucket).await?;
    manifest.ok_or_else(|| MirrorError::NoManifest {
        location: bucket.location(""),
    })
}

/// Returns the owner once it has stopped, or has been silent for long enough.
async fn watch_owner(
    bucket: &Bucket,
    on_wait: impl FnOnce(Duration),
) -> Result<Option<Owner>, MirrorError> {
    let required_silence = |owner: &Option<Owner>| {
        let beat = owner.as_ref().and_then(|owner| owner.beat.as_ref());
        beat.map_or(Duration::ZERO, |beat| beat.required_silence())
    };
    let first = Owner::read(bucket).await?;
    let silence = required_silence(&first);
    if silence.is_zero() {
        return Ok(first);
    }

    on_wait(silence);
    let deadline = Instant::now() + silence;
    while Instant::now() < deadline {
        tokio::time::sleep(WATCH_INTERVAL).await;
        let owner = Owner::read(bucket).await?;
        if owner == first {
            continue;
        }
        if owner
            .as_ref()
            .and_then(|owner| owner.beat.as_ref())
            .is_some_and(|beat| beat.stopped)
        {
            return Ok(owner);
        }
        return Err(MirrorError::OwnerIsAlive {
            location: bucket.location(""),
        });
    }
    Ok(first)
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
        list_data_files(&self.bucket, "").await
    }

    /// Checks the owner and lists the objects, and changes nothing. Calls `on_wait` if it has to watch the owner for a while.
    ///
    /// # Errors
    /// When the owner is alive, or the bucket cannot be read.
    pub async fn prepare_recovery(
        self,
        on_wait: impl FnOnce(Duration),
    ) -> Result<Recovery, MirrorError> {
        let bucket = self.bucket;
        let owner = watch_owner(&bucket, on_wait).await?;
        // The owner may have uploaded another one before it stopped.
        let manifest = require_manifest(&bucket).await?;

        let file_sizes = list_data_files(&bucket, "").await?;
        let missing = manifest
            .files()
            .filter(|file| file_sizes.get(&file.path) != Some(&file.bytes))
            .map(|file| file.path.clone())
            .collect();
        let listed: HashSet<&String> = manifest.files().map(|file| &file.path).collect();
        let unlisted_count = file_sizes
            .keys()
            .filter(|path| !listed.contains(path))
            .count();

        Ok(Recovery {
            manifest,
            missing,
            unlisted_count,
            location: bucket.location(""),
            owner,
        })
    }
}

impl Recovery {
    #[must_use]
    pub fn owner_end(&self) -> OwnerEnd {
        match self.owner.as_ref().and_then(|owner| owner.beat.as_ref()) {
            Some(beat) if beat.stopped => OwnerEnd::Stopped {
                time_ns: beat.time_ns,
            },
            Some(beat) => OwnerEnd::Silent {
                since_ns: beat.time_ns,
            },
            None => OwnerEnd::Unknown,
        }
    }

    /// Writes a catalog, as [`restore_from_bucket`] does, and returns the paths of the skipped files. A node with that
    /// catalog takes over the bucket at its next start, unless the owner has returned by then.
    ///
    /// # Errors
    /// When the bucket cannot be read, or a directory cannot be written.
    pub async fn write_catalog(
        &self,
        config: &EngineConfig,
        settings: &MirrorSettings,
    ) -> Result<HashSet<String>, MirrorError> {
        let predecessors = Predecessors::exactly(self.owner.as_ref());
        let remote = BucketFiles::open(settings).await?;
        let config = config.clone();
        let manifest = self.manifest.clone();
        let missing = self.missing.clone();
        let task = tokio::task::spawn_blocking(move || -> Result<_, StorageError> {
            let skipped = restore_from_bucket(&config, &manifest, remote, missing)?;
            predecessors.write(&config.meta_dir)?;
            Ok(skipped)
        });
        let task_failed = |_| MirrorError::TaskFailed("creating the catalog failed");
        Ok(task.await.map_err(task_failed)??)
    }
}
