//! The worker that keeps the bucket in sync with the node.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use daemon::worker::Worker;
use metrics::{counter, gauge};
use parking_lot::Mutex;
use s3::{Bucket, MAX_SINGLE_PUT_BYTES};
use storage::backup::{Backup, Manifest};
use storage::{Engine, FileEntry, StorageError};
use storage_settings::MirrorSettings;
use tokio::task::JoinSet;

use super::contents::BucketContents;
use super::uploads::UploadJournal;
use super::{
    CONCURRENT_UPLOADS, FILES_PREFIX, MANIFEST_KEY, MirrorError, encode_manifest, object_key,
    owner, read_manifest, unreadable,
};

/// The delay between two sync passes: `POLL_INTERVAL_FACTOR` times the duration of the last pass, clamped to
/// `POLL_INTERVAL_MIN` and `POLL_INTERVAL_MAX`.
const POLL_INTERVAL_MIN: Duration = Duration::from_secs(1);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL_FACTOR: u32 = 50;
/// The delay after an error.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// How long startup waits for the bucket.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(10);

/// Bytes uploaded to the bucket.
pub const BYTES_SENT: &str = "hyperbytedb_bucket_sent_bytes_total";
/// Failed attempts to bring the bucket up to date.
pub const FAILURES: &str = "hyperbytedb_bucket_failures_total";
/// Files waiting to be uploaded.
pub const FILES_WAITING: &str = "hyperbytedb_bucket_waiting_files";
/// Bytes waiting to be uploaded.
pub const BYTES_WAITING: &str = "hyperbytedb_bucket_waiting_bytes";

/// The reason why the bucket is out of date, if it is. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct MirrorStatus(Arc<Mutex<Option<String>>>);

impl MirrorStatus {
    /// The last error, unless an upload has succeeded since.
    #[must_use]
    pub fn last_error(&self) -> Option<String> {
        self.0.lock().clone()
    }

    fn set(&self, new_error: Option<String>) {
        let mut last_error = self.0.lock();
        if *last_error != new_error {
            match &new_error {
                Some(error) => tracing::warn!(
                    error,
                    "cannot upload files to the bucket; they stay on the local disk until it succeeds"
                ),
                None => tracing::info!("the bucket is up to date again"),
            }
        }
        *last_error = new_error;
    }
}

/// Uploads the files of a node to its bucket.
pub struct MirrorWorker {
    engine: Arc<Engine>,
    bucket: Bucket,
    meta_dir: PathBuf,
    delete_after: Duration,
    /// A file is uploaded once its last point is this many nanoseconds old.
    upload_after: i64,
    cache_bytes_max: u64,
    status: MirrorStatus,
    /// `None` until the bucket has been listed.
    contents: Option<BucketContents>,
    uploads: UploadJournal,
    /// The manifest in the bucket.
    manifest: Option<Manifest>,
    /// The hash of the manifest that this worker has uploaded.
    manifest_hash: Option<u64>,
    /// The time that the last sync pass needed to list the node's files.
    scan_duration: Duration,
}

/// Returns the delay after a sync pass that took `scan_duration`. The delay is shorter when the disk is full, because
/// a pass can free space by evicting the local copies of mirrored files.
fn poll_interval(scan_duration: Duration, has_failed: bool, is_disk_full: bool) -> Duration {
    match (has_failed, is_disk_full) {
        (true, _) => RETRY_DELAY,
        (false, true) => scan_duration.clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX),
        (false, false) => {
            (scan_duration * POLL_INTERVAL_FACTOR).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX)
        }
    }
}

impl MirrorWorker {
    /// Checks that the bucket can be used. An unreachable bucket is retried later.
    ///
    /// # Errors
    /// When the bucket belongs to another database, or the service refuses for a reason that a retry cannot change.
    pub async fn open(
        engine: Arc<Engine>,
        settings: &MirrorSettings,
    ) -> Result<(Self, MirrorStatus), MirrorError> {
        let status = MirrorStatus::default();
        let mirror = Self {
            engine,
            bucket: Bucket::open(&settings.bucket).await?,
            meta_dir: settings.meta_dir.clone(),
            delete_after: settings.delete_after,
            upload_after: i64::try_from(settings.upload_after.as_nanos()).unwrap_or(i64::MAX),
            cache_bytes_max: settings.cache_bytes_max,
            status: status.clone(),
            contents: None,
            uploads: UploadJournal::open(&settings.meta_dir),
            manifest: None,
            manifest_hash: None,
            scan_duration: Duration::ZERO,
        };
        // The bucket is listed later, because listing a million objects takes minutes.
        match tokio::time::timeout(STARTUP_TIMEOUT, mirror.claim()).await {
            Ok(Err(error)) if error.is_permanent() => return Err(error),
            Ok(Err(error)) => status.set(Some(error.to_string())),
            Err(_) => status.set(Some(format!(
                "timed out waiting for {}",
                mirror.bucket.location("")
            ))),
            Ok(Ok(())) => {}
        }
        Ok((mirror, status))
    }

    async fn claim(&self) -> Result<(), MirrorError> {
        let db_id = self.engine.identity().db_id;
        owner::claim(&self.bucket, db_id, &self.meta_dir).await
    }

    async fn load_contents(&mut self) -> Result<(), MirrorError> {
        self.claim().await?;
        let manifest = read_manifest(&self.bucket).await?;
        let objects = self.bucket.list(FILES_PREFIX).await?;
        let paths = objects.into_iter().filter_map(|object| {
            let path = object.key.strip_prefix(FILES_PREFIX)?.to_string();
            Some((path, object.bytes))
        });
        self.contents = Some(BucketContents::from_listing(
            paths,
            manifest.as_ref(),
            Instant::now(),
        ));
        self.manifest = manifest;
        Ok(())
    }

    /// Aborts the multipart uploads that are no longer needed, and records those that are about to start.
    async fn prepare_uploads(&mut self, missing: &[FileEntry]) -> Result<(), MirrorError> {
        let large = missing
            .iter()
            .filter(|file| file.bytes > MAX_SINGLE_PUT_BYTES);
        let wanted: BTreeSet<String> = large.map(|file| object_key(&file.path)).collect();
        if self.uploads.may_have_abandoned(&wanted) {
            // If another node has taken over the bucket, the uploads are its own.
            self.claim().await?;
            self.uploads.abort_abandoned(&self.bucket, &wanted).await;
        }
        self.uploads.record(wanted);
        Ok(())
    }

    async fn update(&mut self) -> Result<(), MirrorError> {
        if self.contents.is_none() {
            self.load_contents().await?;
        }
        let started = Instant::now();
        let engine = self.engine.clone();
        let scan_task = tokio::task::spawn_blocking(move || engine.backup_without_flush(None));
        let task_failed = |_| MirrorError::TaskFailed("listing the node's files failed");
        let backup = Arc::new(scan_task.await.map_err(task_failed)??);
        self.scan_duration = started.elapsed();
        let Some(contents) = self.contents.as_mut() else {
            return Ok(());
        };
        let cutoff = match self.upload_after {
            0 => i64::MAX,
            min_age => backup.manifest.taken_ns.saturating_sub(min_age),
        };
        let mut manifest = contents.select_for_upload(&backup.manifest, cutoff);
        let missing = contents.missing(&manifest);
        self.prepare_uploads(&missing).await?;
        let left_out = match self.contents.as_mut() {
            Some(contents) => upload_files(&self.bucket, &backup, &missing, contents).await?,
            None => BTreeMap::new(),
        };
        let paths = left_out.keys().map(String::as_str).collect();
        unreadable::leave_out(&mut manifest, &paths, self.manifest.as_ref());
        self.upload_manifest(&manifest).await?;
        let manifest = &*self.manifest.insert(manifest);
        let Some(contents) = self.contents.as_mut() else {
            return Ok(());
        };
        contents.record_manifest(manifest, Instant::now());
        for path in contents.due_for_deletion(Instant::now(), self.delete_after) {
            self.bucket.delete(&object_key(&path)).await?;
            contents.record_deleted(&path);
        }
        // The backup pins its files on disk, so release it before evicting.
        drop(backup);
        let bytes: u64 = manifest.files().map(|file| file.bytes).sum();
        if bytes > self.cache_bytes_max {
            let (engine, max) = (self.engine.clone(), self.cache_bytes_max);
            let mirrored_paths = contents.paths();
            let eviction = tokio::task::spawn_blocking(move || {
                engine.evict_local_files(max, &|file| mirrored_paths.contains(&file.path))
            });
            let task_failed = |_| MirrorError::TaskFailed("evicting local files failed");
            eviction.await.map_err(task_failed)??;
        }
        left_out.values().next().map_or(Ok(()), |error| {
            Err(MirrorError::FilesLeftOut {
                files: left_out.len(),
                first_error: error.to_string(),
            })
        })
    }

    /// Uploads a manifest unless the bucket has it.
    async fn upload_manifest(&mut self, manifest: &Manifest) -> Result<(), MirrorError> {
        let hash = hash_manifest(manifest);
        if self.manifest_hash == Some(hash) {
            return Ok(());
        }
        // Check the owner again: another node may have been restored from this bucket and taken it over.
        self.claim().await?;
        let encoded = encode_manifest(manifest).map_err(|error| MirrorError::Corrupt {
            location: MANIFEST_KEY.to_string(),
            message: error.to_string(),
        })?;
        self.bucket.put(MANIFEST_KEY, encoded).await?;
        self.manifest_hash = Some(hash);
        Ok(())
    }
}

/// Uploads the missing files, several at a time. Returns the errors of those that could not be verified, by path.
async fn upload_files(
    bucket: &Bucket,
    backup: &Arc<Backup>,
    missing: &[FileEntry],
    contents: &mut BucketContents,
) -> Result<BTreeMap<String, StorageError>, MirrorError> {
    let mut left_out = BTreeMap::new();
    let mut waiting = (missing.len(), missing.iter().map(|file| file.bytes).sum());
    let set_gauges = |(files, bytes): (usize, u64)| {
        gauge!(FILES_WAITING).set(files as f64);
        gauge!(BYTES_WAITING).set(bytes as f64);
    };
    set_gauges(waiting);
    for files in missing.chunks(CONCURRENT_UPLOADS) {
        let mut transfers = JoinSet::new();
        for file in files {
            contents.record_upload_started(file);
            transfers.spawn(upload_file(bucket.clone(), backup.clone(), file.clone()));
        }
        while let Some(result) = transfers.join_next().await {
            let task_failed = |_| MirrorError::TaskFailed("uploading a file failed");
            let (file, verified) = result.map_err(task_failed)??;
            if let Err(error) = verified {
                left_out.insert(file.path, error);
                continue;
            }
            contents.record_uploaded(&file);
            waiting = (waiting.0 - 1, waiting.1 - file.bytes);
            set_gauges(waiting);
        }
    }
    Ok(left_out)
}

/// Uploads a file if it is intact. Returns it with the result of its verification.
async fn upload_file(
    bucket: Bucket,
    backup: Arc<Backup>,
    file: FileEntry,
) -> Result<(FileEntry, Result<(), StorageError>), MirrorError> {
    let mut verified = verify(&backup, &file).await?;
    if verified.is_ok() {
        let (key, local_path) = (object_key(&file.path), backup.local_path(&file));
        bucket.put_file(&key, &local_path, file.bytes).await?;
        counter!(BYTES_SENT).increment(file.bytes);
        // The upload reads the file itself, and may take minutes.
        verified = verify(&backup, &file).await?;
    }
    Ok((file, verified))
}

async fn verify(
    backup: &Arc<Backup>,
    file: &FileEntry,
) -> Result<Result<(), StorageError>, MirrorError> {
    let (backup, file) = (backup.clone(), file.clone());
    let verification = tokio::task::spawn_blocking(move || backup.verify(&file));
    let task_failed = |_| MirrorError::TaskFailed("verifying a file failed");
    verification.await.map_err(task_failed)
}

/// Hashes the parts of a manifest that matter for a restore. This excludes the time of the manifest and the last runs
/// of continuous queries and tasks and the progress of streams, which change constantly.
fn hash_manifest(manifest: &Manifest) -> u64 {
    let mut organization = manifest.organization.clone();
    for task in organization.tasks.values_mut() {
        (task.latest_completed_ns, task.finished) = Default::default();
    }
    if let Some(streams) = &mut organization.streams {
        streams.forget_progress();
    }
    let hashed_parts = (
        &manifest.databases,
        &manifest.users,
        &organization,
        &manifest.tombstones,
        &manifest.tables,
    );
    let mut hasher = DefaultHasher::new();
    // These types always serialise.
    hasher.write(&serde_json::to_vec(&hashed_parts).unwrap_or_default());
    hasher.finish()
}

impl Worker for MirrorWorker {
    const NAME: &'static str = "bucket";

    async fn run_once(&mut self) {
        match self.update().await {
            Ok(()) => self.status.set(None),
            Err(error) => {
                counter!(FAILURES).increment(1);
                self.status.set(Some(error.to_string()));
            }
        }
    }

    async fn wait_until_due(&mut self) {
        let (started, has_failed) = (Instant::now(), self.status.last_error().is_some());
        loop {
            // The disk may fill up during the delay.
            let is_disk_full = self.engine.disk_full().is_some();
            let interval = poll_interval(self.scan_duration, has_failed, is_disk_full);
            let remaining = interval.saturating_sub(started.elapsed());
            if remaining.is_zero() {
                return;
            }
            tokio::time::sleep(remaining.min(POLL_INTERVAL_MIN)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_disk_shortens_poll_interval() {
        let scan_duration = Duration::from_secs(2);
        assert_eq!(
            poll_interval(scan_duration, false, false),
            POLL_INTERVAL_MAX
        );
        assert_eq!(poll_interval(scan_duration, false, true), scan_duration);
        assert_eq!(
            poll_interval(Duration::ZERO, false, true),
            POLL_INTERVAL_MIN
        );
        assert_eq!(poll_interval(scan_duration, true, true), RETRY_DELAY);
    }
}
