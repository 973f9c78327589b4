//! One pass of the mirror: uploads files and the manifest, deletes what is obsolete, and evicts local copies.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;
use std::time::{Duration, Instant};

use metrics::gauge;
use s3::{Bucket, MAX_SINGLE_PUT_BYTES};
use storage::backup::{Backup, Manifest};
use storage::{Engine, FileEntry};
use storage_settings::MirrorSettings;
use tokio::task::JoinSet;

use super::claim::BucketClaim;
use super::contents::BucketContents;
use super::price::DailyUploads;
use super::saved_files::describe_saved_files;
use super::transfer::transfer;
use super::uploads::UploadJournal;
use super::{
    CONCURRENT_UPLOADS, MANIFEST_KEY, MirrorError, MirrorStatus, encode_manifest, eviction,
    list_data_files, object_key, read_manifest, run_blocking, unreadable,
};

/// Files waiting to be uploaded.
pub const FILES_WAITING: &str = "hyperbytedb_bucket_waiting_files";
/// Bytes waiting to be uploaded.
pub const BYTES_WAITING: &str = "hyperbytedb_bucket_waiting_bytes";

/// How often the bucket is listed to find objects that it has lost.
const LISTING_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// How often the saved files of a replaced member are listed, as long as there are any.
const SAVED_FILES_INTERVAL: Duration = Duration::from_secs(60);

/// A pass starts no delete after this time, because new points exist only on this node until the next pass.
const DELETE_TIME: Duration = Duration::from_secs(5);

/// The errors of the files that could not be uploaded, by path.
type LeftOut = BTreeMap<String, String>;

/// When the bucket was listed.
#[derive(Debug, Clone, Copy)]
struct Listing {
    /// See [`BucketClaim::tenure`].
    tenure: u64,
    /// When to list again, even in the same tenure.
    due: Instant,
}

impl Listing {
    fn is_due(self, tenure: u64, now: Instant) -> bool {
        self.tenure != tenure || now >= self.due
    }
}

/// The files that a pass has yet to upload, as the gauges show them.
struct WaitingFiles {
    files: usize,
    bytes: u64,
}

impl WaitingFiles {
    fn report(missing: &[FileEntry]) -> Self {
        let waiting = Self {
            files: missing.len(),
            bytes: missing.iter().map(|file| file.bytes).sum(),
        };
        waiting.set_gauges();
        waiting
    }

    fn remove(&mut self, uploaded: &FileEntry) {
        self.files -= 1;
        self.bytes -= uploaded.bytes;
        self.set_gauges();
    }

    fn set_gauges(&self) {
        gauge!(FILES_WAITING).set(self.files as f64);
        gauge!(BYTES_WAITING).set(self.bytes as f64);
    }
}

/// Makes passes, and remembers the bucket's state between them. A pass may be cancelled at any point.
pub(super) struct Uploader {
    engine: Arc<Engine>,
    bucket: Bucket,
    claim: Arc<BucketClaim>,
    status: MirrorStatus,
    delete_after: Duration,
    /// A file is uploaded once its last point is this many nanoseconds old.
    upload_after: i64,
    cache_bytes_max: u64,
    /// The next three members are valid only during its tenure.
    listing: Option<Listing>,
    contents: BucketContents,
    /// The manifest in the bucket.
    manifest: Option<Manifest>,
    /// The hash of the manifest that this process has uploaded.
    manifest_hash: Option<u64>,
    /// When to look whether the saved files are still there; `None` if there are none.
    saved_files_due: Option<Instant>,
    uploads: UploadJournal,
    daily_uploads: DailyUploads,
    /// The time that the last pass needed to list the node's files.
    pub scan_duration: Duration,
    /// Whether the last pass ran out of time for its deletes.
    pub has_deletes_left: bool,
}

impl Uploader {
    pub fn new(
        engine: Arc<Engine>,
        bucket: Bucket,
        claim: Arc<BucketClaim>,
        status: MirrorStatus,
        settings: &MirrorSettings,
    ) -> Self {
        Self {
            engine,
            bucket,
            claim,
            status,
            delete_after: settings.delete_after,
            upload_after: i64::try_from(settings.upload_after.as_nanos()).unwrap_or(i64::MAX),
            cache_bytes_max: settings.cache_bytes_max,
            listing: None,
            contents: BucketContents::default(),
            manifest: None,
            manifest_hash: None,
            saved_files_due: None,
            uploads: UploadJournal::open(&settings.meta_dir),
            daily_uploads: DailyUploads::new(Instant::now()),
            scan_duration: Duration::ZERO,
            has_deletes_left: false,
        }
    }

    pub async fn run_pass(&mut self) -> Result<(), MirrorError> {
        let left_out = self.upload().await?;
        self.delete_obsolete_files().await?;
        self.evict_local_files().await?;
        if self
            .saved_files_due
            .is_some_and(|due| Instant::now() >= due)
        {
            self.list_saved_files().await?;
        }
        check_none_left_out(&left_out)
    }

    /// A pass that only uploads, since the rest can wait for the next start.
    pub async fn run_last_pass(&mut self) -> Result<(), MirrorError> {
        self.contents.refused.clear();
        check_none_left_out(&self.upload().await?)
    }

    /// The node's files that the bucket's manifest is not known to list.
    pub async fn unmirrored_files(&self) -> Result<Vec<FileEntry>, MirrorError> {
        let backup = self.list_local_files().await?;
        let manifest = self.manifest.iter().filter(|_| self.is_listing_current());
        let mirrored = manifest.flat_map(Manifest::files);
        let mirrored: HashSet<&str> = mirrored.map(|file| file.path.as_str()).collect();
        let files = backup.manifest.files();
        let unmirrored = files.filter(|file| !mirrored.contains(file.path.as_str()));
        Ok(unmirrored.cloned().collect())
    }

    fn is_listing_current(&self) -> bool {
        self.listing
            .is_some_and(|listing| listing.tenure == self.claim.tenure())
    }

    /// Call it before each change, and after reading what the change stores.
    async fn renew_claim(&self) -> Result<(), MirrorError> {
        self.claim.renew().await?;
        self.check_claim()
    }

    /// Fails if the regular beats have found another owner, none, or an earlier state of the bucket.
    fn check_claim(&self) -> Result<(), MirrorError> {
        self.status.check_not_refused()?;
        if self.is_listing_current() {
            return Ok(());
        }
        Err(MirrorError::ListingOutdated {
            location: self.bucket.location(""),
        })
    }

    async fn list_local_files(&self) -> Result<Backup, MirrorError> {
        run_blocking(&self.engine, |engine| engine.backup_without_flush(None)).await
    }

    async fn list_bucket(&mut self) -> Result<(), MirrorError> {
        self.claim.renew().await?;
        let tenure = self.claim.tenure();
        let manifest = read_manifest(&self.bucket).await?;
        let listing = list_data_files(&self.bucket, "").await?;
        self.list_saved_files().await?;

        // After a reset or with a new prefix, the manifest lacks files that were complete when they were evicted.
        let backup = self.list_local_files().await?;
        let files = backup.manifest.files();
        let evicted = files.filter(|file| backup.is_evicted(file));
        let now = Instant::now();
        let mut contents =
            BucketContents::from_listing(listing.into_iter(), manifest.as_ref(), evicted, now);
        if self.is_listing_current() {
            contents.continue_delays(&self.contents);
        }

        self.contents = contents;
        self.manifest = manifest;
        self.manifest_hash = None;
        self.listing = Some(Listing {
            tenure,
            due: now + LISTING_INTERVAL,
        });
        Ok(())
    }

    async fn list_saved_files(&mut self) -> Result<(), MirrorError> {
        let warning = describe_saved_files(&self.bucket).await?;
        self.saved_files_due = warning
            .is_some()
            .then(|| Instant::now() + SAVED_FILES_INTERVAL);
        self.status.set_saved_files_warning(warning);
        Ok(())
    }

    async fn list_bucket_if_due(&mut self) -> Result<(), MirrorError> {
        self.status.check_not_refused()?;
        let is_due = |listing: Listing| listing.is_due(self.claim.tenure(), Instant::now());
        if self.listing.is_none_or(is_due) {
            self.list_bucket().await?;
        }
        Ok(())
    }

    /// Uploads the missing files, and then the manifest.
    async fn upload(&mut self) -> Result<LeftOut, MirrorError> {
        let listed = self.list_bucket_if_due().await;

        let started = Instant::now();
        let backup = Arc::new(self.list_local_files().await?);
        self.scan_duration = started.elapsed();
        self.contents.distrust(backup.untrusted_objects());
        let cutoff = match self.upload_after {
            0 => i64::MAX,
            min_age => backup.manifest.taken_ns.saturating_sub(min_age),
        };
        let mut manifest = self.contents.select_for_upload(&backup.manifest, cutoff);

        // The gauges matter most while the bucket is unreachable or refused, so they are set before that ends the pass.
        let missing = self.contents.missing(&manifest);
        let mut waiting = WaitingFiles::report(&missing);
        listed?;

        self.prepare_uploads(&missing).await?;
        let left_out = upload_files(
            &self.bucket,
            &backup,
            &missing,
            &mut self.contents,
            &mut waiting,
        )
        .await?;
        let uploaded_count = missing.len() - left_out.len();
        self.daily_uploads.record(uploaded_count, Instant::now());

        self.contents
            .refused
            .retain(|path| left_out.contains_key(path));
        let paths = left_out.keys().map(String::as_str).collect();
        unreadable::leave_out(&mut manifest, &paths, self.manifest.as_ref());
        self.upload_manifest(&manifest).await?;
        self.contents.record_manifest(&manifest, Instant::now());
        self.manifest = Some(manifest);
        Ok(left_out)
    }

    /// Aborts the multipart uploads that are no longer needed, and records those that are about to start.
    async fn prepare_uploads(&mut self, missing: &[FileEntry]) -> Result<(), MirrorError> {
        let large = missing
            .iter()
            .filter(|file| file.bytes > MAX_SINGLE_PUT_BYTES);
        let wanted: BTreeSet<String> = large.map(|file| object_key(&file.path)).collect();
        let may_have_abandoned = self.uploads.may_have_abandoned(&wanted);
        if may_have_abandoned || !missing.is_empty() {
            self.renew_claim().await?;
        }
        if may_have_abandoned {
            self.uploads.abort_abandoned(&self.bucket, &wanted).await;
        }
        self.uploads.record(wanted);
        Ok(())
    }

    /// Uploads a manifest unless the bucket has it.
    async fn upload_manifest(&mut self, manifest: &Manifest) -> Result<(), MirrorError> {
        let hash = hash_manifest(manifest)
            .map_err(|error| MirrorError::UnencodableManifest(error.into()))?;
        if self.manifest_hash == Some(hash) {
            return Ok(());
        }
        let encoded = encode_manifest(manifest).map_err(MirrorError::UnencodableManifest)?;

        self.renew_claim().await?;
        // A request that fails or is cancelled may still arrive.
        self.manifest_hash = None;
        self.bucket.put(MANIFEST_KEY, encoded).await?;
        self.manifest_hash = Some(hash);
        Ok(())
    }

    async fn delete_obsolete_files(&mut self) -> Result<(), MirrorError> {
        let now = Instant::now();
        self.has_deletes_left = false;
        if may_lack_points(&self.engine) {
            self.contents.postpone_deletions(now);
            return Ok(());
        }

        let mut due = self.contents.due_for_deletion(now, self.delete_after);
        let lost_files = self.engine.lost_file_paths();
        due.retain(|path| !lost_files.contains(path));
        if !due.is_empty() {
            let in_use = run_blocking(&self.engine, Engine::paths_in_use).await?;
            due.retain(|path| !in_use.contains(path));
        }
        if !due.is_empty() {
            self.renew_claim().await?;
        }

        let started = Instant::now();
        for paths in due.chunks(CONCURRENT_UPLOADS) {
            if started.elapsed() >= DELETE_TIME {
                self.has_deletes_left = true;
                break;
            }
            self.check_claim()?;
            delete_files(&self.bucket, paths, &mut self.contents).await?;
        }
        Ok(())
    }

    async fn evict_local_files(&mut self) -> Result<(), MirrorError> {
        let files = self.manifest.iter().flat_map(Manifest::files);
        let max_bytes = self.cache_bytes_max;
        if files.map(|file| file.bytes).sum::<u64>() <= max_bytes && !self.engine.has_downloads() {
            return Ok(());
        }

        self.check_claim()?;
        let mirrored = self.contents.paths();
        let result = eviction::evict(&self.engine, &self.bucket, mirrored, max_bytes).await;
        if let (Err(MirrorError::ObjectLost { .. }), Some(listing)) = (&result, &mut self.listing) {
            // Others may be lost too.
            listing.due = Instant::now();
        }
        result
    }
}

/// Returns true for a cluster node whose obsolete objects may hold points that it has yet to get back.
fn may_lack_points(engine: &Engine) -> bool {
    let member = engine.member_facts();
    member.is_some_and(|member| !member.has_cluster_id || member.is_in_initial_sync)
        || engine.check_nothing_missing().is_err()
}

fn check_none_left_out(left_out: &LeftOut) -> Result<(), MirrorError> {
    left_out.values().next().map_or(Ok(()), |error| {
        Err(MirrorError::FilesLeftOut {
            files: left_out.len(),
            first_error: error.clone(),
        })
    })
}

/// Uploads the missing files, several at a time.
async fn upload_files(
    bucket: &Bucket,
    backup: &Arc<Backup>,
    missing: &[FileEntry],
    contents: &mut BucketContents,
    waiting: &mut WaitingFiles,
) -> Result<LeftOut, MirrorError> {
    let mut left_out = BTreeMap::new();
    for files in missing.chunks(CONCURRENT_UPLOADS) {
        let mut transfers = JoinSet::new();
        for file in files {
            if let Some(error) = contents.refused.postponed(&file.path, Instant::now()) {
                left_out.insert(file.path.clone(), error.to_string());
                continue;
            }
            contents.record_upload_started(file);
            transfers.spawn(transfer(bucket.clone(), backup.clone(), file.clone()));
        }
        while let Some(result) = transfers.join_next().await {
            let task_failed = |_| MirrorError::TaskFailed("uploading a file failed");
            let (file, uploaded) = result.map_err(task_failed)?;
            if let Err(error) = uploaded {
                let reason = reason_to_leave_out(&file, error, contents)?;
                left_out.insert(file.path, reason);
                continue;
            }
            contents.record_uploaded(&file);
            waiting.remove(&file);
        }
    }
    Ok(left_out)
}

/// Describes an error that concerns one file alone. Any other, such as an outage, is passed on and ends the pass.
fn reason_to_leave_out(
    file: &FileEntry,
    error: MirrorError,
    contents: &mut BucketContents,
) -> Result<String, MirrorError> {
    match error {
        MirrorError::Storage(error) => Ok(error.to_string()),
        MirrorError::Bucket(error) if error.refuses_this_request() => {
            let reason = error.to_string();
            contents
                .refused
                .record(&file.path, reason.clone(), Instant::now());
            Ok(reason)
        }
        error => Err(error),
    }
}

/// Deletes the objects of files, all at once.
async fn delete_files(
    bucket: &Bucket,
    paths: &[String],
    contents: &mut BucketContents,
) -> Result<(), MirrorError> {
    let mut deletes = JoinSet::new();
    for path in paths {
        let bucket = bucket.clone();
        let path = path.clone();
        deletes.spawn(async move { bucket.delete(&object_key(&path)).await.map(|()| path) });
    }

    while let Some(result) = deletes.join_next().await {
        let task_failed = |_| MirrorError::TaskFailed("deleting a file failed");
        contents.record_deleted(&result.map_err(task_failed)??);
    }
    Ok(())
}

/// Hashes the parts of a manifest that matter for a restore. This excludes the time of the manifest and the last runs
/// of continuous queries and tasks and the progress of streams, which change constantly.
fn hash_manifest(manifest: &Manifest) -> serde_json::Result<u64> {
    let mut organization = manifest.organization.clone();
    for task in organization.tasks.values_mut() {
        (task.latest_completed_ns, task.finished) = Default::default();
        task.lost_requests = None;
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
        manifest.is_in_initial_sync,
        manifest.is_secured,
    );
    let mut hasher = DefaultHasher::new();
    hasher.write(&serde_json::to_vec(&hashed_parts)?);
    Ok(hasher.finish())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn end_of_the_initial_sync_changes_the_hash_of_an_otherwise_equal_manifest() {
        let hash = |is_in_initial_sync: bool| {
            let manifest = serde_json::from_value(serde_json::json!({
                "format": 1, "taken_ns": 0, "version": 1, "databases": [], "users": [], "tombstones": [], "tables": [],
                "is_in_initial_sync": is_in_initial_sync,
            }));
            hash_manifest(&manifest.unwrap()).unwrap()
        };

        assert_ne!(hash(true), hash(false));
    }

    #[test]
    fn listing_is_due_after_a_day_and_in_another_tenure() {
        let hour = Duration::from_secs(3600);
        let now = Instant::now();
        let listing = Listing {
            tenure: 1,
            due: now + LISTING_INTERVAL,
        };
        assert!(!listing.is_due(1, now + hour * 23));
        assert!(listing.is_due(1, now + hour * 24));
        assert!(listing.is_due(2, now));
    }
}
