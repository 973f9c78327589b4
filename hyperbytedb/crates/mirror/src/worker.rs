//! The worker that keeps the bucket in sync with the node.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hasher};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use config::MirrorSettings;
use daemon::worker::Worker;
use metrics::{counter, gauge};
use parking_lot::Mutex;
use s3::Bucket;
use storage::backup::{Backup, Manifest};
use storage::{Engine, FileEntry};
use tokio::task::JoinSet;

use super::contents::Contents;
use super::{FILES, MANIFEST, MirrorError, TRANSFERS, key_of, owner, pack, read_manifest};

/// The delay between two sync passes: `POLL_INTERVAL_FACTOR` times the duration of the last pass, clamped to
/// `POLL_INTERVAL_MIN` and `POLL_INTERVAL_MAX`.
const REST: Duration = Duration::from_secs(1);
const REST_MAX: Duration = Duration::from_secs(60);
const REST_FACTOR: u32 = 50;
/// The delay after an error.
const PAUSE: Duration = Duration::from_secs(5);

/// The time that startup waits for the bucket.
const START: Duration = Duration::from_secs(10);

/// Bytes uploaded to the bucket.
pub const BYTES_SENT: &str = "hyperbytedb_bucket_sent_bytes_total";
/// Failed attempts to bring the bucket up to date.
pub const FAILURES: &str = "hyperbytedb_bucket_failures_total";
/// Files that wait for their upload.
pub const FILES_WAITING: &str = "hyperbytedb_bucket_waiting_files";
/// Bytes that wait for their upload.
pub const BYTES_WAITING: &str = "hyperbytedb_bucket_waiting_bytes";

/// The reason why the bucket is out of date, if it is. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct MirrorStatus(Arc<Mutex<Option<String>>>);

impl MirrorStatus {
    /// The last error, unless an upload has succeeded since.
    #[must_use]
    pub fn trouble(&self) -> Option<String> {
        self.0.lock().clone()
    }

    fn set(&self, trouble: Option<String>) {
        let mut held = self.0.lock();
        if *held != trouble {
            match &trouble {
                Some(error) => tracing::warn!(
                    error,
                    "cannot upload files to the bucket; they stay on the local disk until it succeeds"
                ),
                None => tracing::info!("the bucket is up to date again"),
            }
        }
        *held = trouble;
    }
}

/// Uploads the files of a node to its bucket.
pub struct Mirror {
    engine: Arc<Engine>,
    bucket: Bucket,
    meta_dir: PathBuf,
    delete_after: Duration,
    /// The minimum age of a file's last point, in nanoseconds.
    upload_after: i64,
    cache_bytes_max: u64,
    status: MirrorStatus,
    /// `None` until the bucket was listed.
    contents: Option<Contents>,
    /// The hash of the manifest in the bucket.
    told: Option<u64>,
    /// The time that the last sync pass needed to list the node's files.
    looked: Duration,
}

/// The delay after a sync pass that took `looked`. A full disk shortens it, because local copies of mirrored
/// files can be evicted.
fn rest_after(looked: Duration, has_failed: bool, is_disk_full: bool) -> Duration {
    match (has_failed, is_disk_full) {
        (true, _) => PAUSE,
        (false, true) => looked.clamp(REST, REST_MAX),
        (false, false) => (looked * REST_FACTOR).clamp(REST, REST_MAX),
    }
}

impl Mirror {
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
            told: None,
            looked: Duration::ZERO,
        };
        // The bucket is listed later, because a list of a million objects takes minutes.
        match tokio::time::timeout(START, mirror.claim()).await {
            Ok(Err(error)) if error.is_final() => return Err(error),
            Ok(Err(error)) => status.set(Some(error.to_string())),
            Err(_) => status.set(Some(format!(
                "timed out waiting for {}",
                mirror.bucket.place("")
            ))),
            Ok(Ok(())) => {}
        }
        Ok((mirror, status))
    }

    async fn claim(&self) -> Result<(), MirrorError> {
        let db_id = self.engine.identity().db_id;
        owner::claim(&self.bucket, db_id, &self.meta_dir).await
    }

    async fn look(&mut self) -> Result<(), MirrorError> {
        self.claim().await?;
        let manifest = read_manifest(&self.bucket).await?;
        let listed = self.bucket.list(FILES).await?;
        let paths = listed.into_iter().filter_map(|object| {
            let path = object.key.strip_prefix(FILES)?.to_string();
            Some((path, object.bytes))
        });
        self.contents = Some(Contents::found(paths, manifest.as_ref(), Instant::now()));
        Ok(())
    }

    async fn update(&mut self) -> Result<(), MirrorError> {
        let is_first = self.contents.is_none();
        if is_first {
            self.look().await?;
        }
        let began = Instant::now();
        let engine = self.engine.clone();
        let looked = tokio::task::spawn_blocking(move || engine.files_now(None));
        let stopped = |_| MirrorError::Stopped("listing the node's files failed");
        let backup = Arc::new(looked.await.map_err(stopped)??);
        self.looked = began.elapsed();
        let Some(contents) = self.contents.as_mut() else {
            return Ok(());
        };
        let before = match self.upload_after {
            0 => i64::MAX,
            after => backup.manifest.taken_ns.saturating_sub(after),
        };
        let manifest = &contents.wanted(&backup.manifest, before);
        let digest = digest(manifest);
        if is_first {
            // Abort uploads that were in progress when this node stopped and whose files were compacted or deleted
            // since.
            let wanted: HashSet<String> = manifest.files().map(|file| key_of(&file.path)).collect();
            let is_wanted = |key: &str| wanted.contains(key);
            self.bucket.give_up_others(FILES, &is_wanted).await?;
        }
        send_files(&self.bucket, &backup, manifest, contents).await?;
        if self.told != Some(digest) {
            // Another node may have been restored from these files in the meantime.
            self.claim().await?;
            let packed = pack(manifest).map_err(|error| MirrorError::Damaged {
                place: MANIFEST.to_string(),
                message: error.to_string(),
            })?;
            self.bucket.put(MANIFEST, packed).await?;
            self.told = Some(digest);
        }
        let Some(contents) = self.contents.as_mut() else {
            return Ok(());
        };
        contents.settle(manifest, Instant::now());
        for path in contents.due(Instant::now(), self.delete_after) {
            self.bucket.delete(&key_of(&path)).await?;
            contents.forget(&path);
        }
        // The backup keeps all its files on disk.
        drop(backup);
        let bytes: u64 = manifest.files().map(|file| file.bytes).sum();
        if bytes > self.cache_bytes_max {
            let (engine, max) = (self.engine.clone(), self.cache_bytes_max);
            let there = contents.paths();
            let kept = tokio::task::spawn_blocking(move || {
                engine.keep_local(max, &|file| there.contains(&file.path))
            });
            let stopped = |_| MirrorError::Stopped("evicting local files failed");
            kept.await.map_err(stopped)??;
        }
        Ok(())
    }
}

/// Uploads the missing files, several at a time.
async fn send_files(
    bucket: &Bucket,
    backup: &Arc<Backup>,
    manifest: &Manifest,
    contents: &mut Contents,
) -> Result<(), MirrorError> {
    let missing = contents.missing(manifest);
    let mut waiting = (missing.len(), missing.iter().map(|file| file.bytes).sum());
    let show = |(files, bytes): (usize, u64)| {
        gauge!(FILES_WAITING).set(files as f64);
        gauge!(BYTES_WAITING).set(bytes as f64);
    };
    show(waiting);
    for files in missing.chunks(TRANSFERS) {
        let mut transfers = JoinSet::new();
        for file in files {
            contents.begin(file);
            transfers.spawn(send_file(bucket.clone(), backup.clone(), file.clone()));
        }
        while let Some(sent) = transfers.join_next().await {
            let stopped = |_| MirrorError::Stopped("uploading a file failed");
            let file = sent.map_err(stopped)??;
            contents.add(&file);
            waiting = (waiting.0 - 1, waiting.1 - file.bytes);
            show(waiting);
        }
    }
    Ok(())
}

async fn send_file(
    bucket: Bucket,
    backup: Arc<Backup>,
    file: FileEntry,
) -> Result<FileEntry, MirrorError> {
    let place = backup.place(&file);
    bucket
        .put_file(&key_of(&file.path), &place, file.bytes)
        .await?;
    counter!(BYTES_SENT).increment(file.bytes);
    Ok(file)
}

/// Hashes the parts of a manifest that matter for a restore. This excludes the time of the manifest and the last runs
/// of continuous queries, which change constantly.
fn digest(manifest: &Manifest) -> u64 {
    let told = (
        &manifest.databases,
        &manifest.users,
        &manifest.tombstones,
        &manifest.tables,
    );
    let mut hasher = DefaultHasher::new();
    // These types always serialise.
    hasher.write(&serde_json::to_vec(&told).unwrap_or_default());
    hasher.finish()
}

impl Worker for Mirror {
    const NAME: &'static str = "bucket";

    async fn work(&mut self) {
        match self.update().await {
            Ok(()) => self.status.set(None),
            Err(error) => {
                counter!(FAILURES).increment(1);
                self.status.set(Some(error.to_string()));
            }
        }
    }

    async fn rest(&mut self) {
        let (began, has_failed) = (Instant::now(), self.status.trouble().is_some());
        loop {
            // The disk may fill up during the delay.
            let is_disk_full = self.engine.disk_full().is_some();
            let rest = rest_after(self.looked, has_failed, is_disk_full);
            let left = rest.saturating_sub(began.elapsed());
            if left.is_zero() {
                return;
            }
            tokio::time::sleep(left.min(REST)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_does_not_wait_for_a_rest_of_a_minute() {
        let looked = Duration::from_secs(2);
        assert_eq!(rest_after(looked, false, false), REST_MAX);
        assert_eq!(rest_after(looked, false, true), looked);
        assert_eq!(rest_after(Duration::ZERO, false, true), REST);
        assert_eq!(rest_after(looked, true, true), PAUSE);
    }
}
