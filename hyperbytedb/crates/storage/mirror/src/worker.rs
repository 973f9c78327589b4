//! Runs the mirror: regular passes while the node serves, and a last one when it stops.

use std::sync::Arc;
use std::time::{Duration, Instant};

use daemon::worker::{Worker, Workers};
use metrics::counter;
use s3::Bucket;
use storage::Engine;
use storage_settings::MirrorSettings;
use tokio::sync::Mutex;

use super::claim::{BeatWorker, BucketClaim, ClusterProbe};
use super::pass::Uploader;
use super::{MirrorError, MirrorStatus};

/// The delay between two sync passes: `POLL_INTERVAL_FACTOR` times the duration of the last pass, clamped to
/// `POLL_INTERVAL_MIN` and `POLL_INTERVAL_MAX`.
const POLL_INTERVAL_MIN: Duration = Duration::from_secs(1);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL_FACTOR: u32 = 50;
/// The delay after an error.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// How long startup waits for the bucket.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a node that stops waits for its last pass, and then for recording that it has stopped.
const LAST_PASS_TIMEOUT: Duration = Duration::from_secs(20);
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);
/// The number of files that the log names if the last pass leaves some.
const MAX_LOGGED_FILES: usize = 20;

/// Failed attempts to bring the bucket up to date.
pub const FAILURES: &str = "hyperbytedb_bucket_failures_total";

/// The mirror of a node. Cheap to clone.
#[derive(Clone)]
pub struct Mirror {
    engine: Arc<Engine>,
    location: Arc<str>,
    claim: Arc<BucketClaim>,
    uploader: Arc<Mutex<Uploader>>,
    status: MirrorStatus,
}

/// Returns the delay after a sync pass that took `scan_duration`. The next pass is urgent if deletes are left, or if
/// the disk is full, because a pass can free space by evicting the local copies of mirrored files.
fn poll_interval(scan_duration: Duration, has_failed: bool, is_urgent: bool) -> Duration {
    match (has_failed, is_urgent) {
        (true, _) => RETRY_DELAY,
        (false, true) => scan_duration.clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX),
        (false, false) => {
            (scan_duration * POLL_INTERVAL_FACTOR).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX)
        }
    }
}

impl Mirror {
    /// Checks that the bucket can be used, and starts the workers. An unreachable bucket is retried later.
    ///
    /// # Errors
    /// When the bucket of a standalone node belongs to another database, or the service refuses for a reason that a retry
    /// cannot change.
    pub async fn start(
        engine: Arc<Engine>,
        settings: &MirrorSettings,
        cluster: Option<ClusterProbe>,
        workers: &mut Workers,
    ) -> Result<Self, MirrorError> {
        let is_in_cluster = cluster.is_some();
        let status = MirrorStatus::default();
        let bucket = Bucket::open(&settings.bucket).await?;
        let claim = BucketClaim::new(
            engine.clone(),
            bucket.clone(),
            settings,
            cluster,
            status.clone(),
        );
        let claim = Arc::new(claim);
        let mirror = Self {
            engine: engine.clone(),
            location: bucket.location("").into(),
            claim: claim.clone(),
            status: status.clone(),
            uploader: Arc::new(Mutex::new(Uploader::new(
                engine, bucket, claim, status, settings,
            ))),
        };

        // The bucket is listed later, because listing a million objects takes minutes.
        if let Err(error) = mirror.within(STARTUP_TIMEOUT, mirror.claim.renew()).await {
            // A cluster needs its member, even without a mirror.
            let is_tolerated = !settings.must_be_usable || is_in_cluster && error.is_refusal();
            if error.is_permanent() && !is_tolerated {
                return Err(error);
            }
            mirror.status.set(Some(&error));
        }

        workers.start(BeatWorker(mirror.claim.clone()));
        workers.start(mirror.clone());
        Ok(mirror)
    }

    #[must_use]
    pub fn status(&self) -> MirrorStatus {
        self.status.clone()
    }

    /// Uploads the last flush, and logs what is left. Call it after the workers have stopped.
    pub async fn finish(self) {
        tracing::info!("stopping: uploading files to the bucket");
        let mut uploader = self.uploader.lock().await;
        let result = self
            .within(LAST_PASS_TIMEOUT, uploader.run_last_pass())
            .await;
        if let Err(error) = &result {
            tracing::warn!(%error, "the last upload to the bucket has not finished");
        }

        match uploader.unmirrored_files().await {
            Ok(files) if files.is_empty() && result.is_ok() => {
                tracing::info!("the bucket has all data files");
            }
            Ok(files) if files.is_empty() => {
                tracing::warn!(
                    "the bucket has all data files, but may lack recent deletes and schema changes"
                );
            }
            Ok(files) => {
                let paths = files.iter().take(MAX_LOGGED_FILES).map(|file| &file.path);
                tracing::warn!(
                    files = files.len(),
                    bytes = files.iter().map(|file| file.bytes).sum::<u64>(),
                    first = ?paths.collect::<Vec<_>>(),
                    "data files are not known to be in the bucket, so a recovery from it may lack their points"
                );
            }
            Err(error) => tracing::warn!(%error, "cannot tell which data files the bucket lacks"),
        }

        if let Err(error) = self.within(RELEASE_TIMEOUT, self.claim.release()).await {
            tracing::debug!(%error, "cannot record in the bucket that this node has stopped");
        }
    }

    async fn within(
        &self,
        limit: Duration,
        work: impl Future<Output = Result<(), MirrorError>>,
    ) -> Result<(), MirrorError> {
        let result = tokio::time::timeout(limit, work).await;
        result.map_err(|_| MirrorError::TimedOut {
            location: self.location.to_string(),
        })?
    }
}

impl Worker for Mirror {
    const NAME: &'static str = "bucket";

    async fn run_once(&mut self) {
        let result = self.uploader.lock().await.run_pass().await;
        match result {
            Ok(()) => self.status.set(None),
            Err(error) => {
                counter!(FAILURES).increment(1);
                self.status.set(Some(&error));
            }
        }
    }

    async fn wait_until_due(&mut self) {
        let started = Instant::now();
        let has_failed = self.status.has_pass_failed();
        let uploader = self.uploader.lock().await;
        let scan_duration = uploader.scan_duration;
        let has_deletes_left = uploader.has_deletes_left;
        drop(uploader);

        loop {
            // The disk may fill up during the delay.
            let is_urgent = has_deletes_left || self.engine.disk_full().is_some();
            let interval = poll_interval(scan_duration, has_failed, is_urgent);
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
    fn urgent_work_shortens_poll_interval() {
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
