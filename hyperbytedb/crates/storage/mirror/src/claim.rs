//! Applies the rule of the crate `ownership` to the bucket, and shows that this node is alive.
//!
//! A claim reads the owner and, if this node may change the bucket, writes a beat with a new mark. It precedes every
//! change. A worker of its own repeats it regularly, since one upload can take minutes.
//!
//! The write is not conditional, which many services would refuse. Two twins can therefore both pass one claim, but only
//! one of them passes the next.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use daemon::worker::Worker;
use ownership::{Basis, NodeHistory, Refusal};
use s3::Bucket;
use storage::{Engine, FileEntry};
use storage_settings::MirrorSettings;

use super::judgement::{Judgement, judge};
use super::owner::{Beat, MAX_BEAT_INTERVAL, OWNER_KEY, Owner, Predecessors};
use super::saved_files::save_doubtful_files;
use super::succession::{ClusterFacts, Sighting, Succession};
use super::{MirrorError, MirrorStatus, list_data_files, run_blocking};

/// The shortest time between two beats. A cluster node that waits for its bucket also looks this often.
const MIN_BEAT_INTERVAL: Duration = Duration::from_secs(1);

/// If a claim takes longer than this, it reads the owner again before it writes.
const MAX_READ_AGE: Duration = Duration::from_millis(500);

/// The time limit for reading the owner. The retries of a request would take minutes to report a silent bucket.
const OWNER_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the current facts.
pub type ClusterProbe = Box<dyn Fn() -> ClusterFacts + Send + Sync>;

/// This node's claim to its bucket.
pub(super) struct BucketClaim {
    engine: Arc<Engine>,
    bucket: Bucket,
    meta_dir: PathBuf,
    beat_interval: Duration,
    /// `None` for a standalone node.
    cluster: Option<ClusterProbe>,
    status: MirrorStatus,
    /// Held during each claim, so that beats reach the bucket in order.
    other_writer: tokio::sync::Mutex<Option<Sighting>>,
    /// An evicted file that a bucket without an owner lacked.
    missing_path: tokio::sync::Mutex<Option<String>>,
    /// The beats that the bucket can have unless somebody else has changed it. A write that fails may still arrive.
    expected_beats: parking_lot::Mutex<Vec<Beat>>,
    tenure: AtomicU64,
}

impl BucketClaim {
    pub fn new(
        engine: Arc<Engine>,
        bucket: Bucket,
        settings: &MirrorSettings,
        cluster: Option<ClusterProbe>,
        status: MirrorStatus,
    ) -> Self {
        Self {
            engine,
            bucket,
            meta_dir: settings.meta_dir.clone(),
            // An owner that has lost the bucket must notice before the new one deletes anything.
            beat_interval: (settings.delete_after).clamp(MIN_BEAT_INTERVAL, MAX_BEAT_INTERVAL),
            cluster,
            status,
            other_writer: tokio::sync::Mutex::default(),
            missing_path: tokio::sync::Mutex::default(),
            expected_beats: parking_lot::Mutex::default(),
            tenure: AtomicU64::new(0),
        }
    }

    /// A number that changes whenever somebody else may have changed the bucket.
    pub fn tenure(&self) -> u64 {
        self.tenure.load(Ordering::Relaxed)
    }

    /// Checks that this node may change the bucket, and records that the bucket may have all that it has read so far.
    pub async fn renew(&self) -> Result<(), MirrorError> {
        self.claim(false).await
    }

    /// Records that this node has stopped, so that a recovery need not wait.
    pub async fn release(&self) -> Result<(), MirrorError> {
        self.claim(true).await
    }

    async fn claim(&self, stopped: bool) -> Result<(), MirrorError> {
        let mut other_writer = self.other_writer.lock().await;
        let read_at = Instant::now();
        let owner = self.read_owner().await?;
        let in_bucket = owner.as_ref().and_then(Owner::mark);
        let node = run_blocking(&self.engine, move |engine| engine.peek_history(in_bucket)).await?;

        let verdict = match &owner {
            Some(owner) => self.check_owner(owner, &node, &mut other_writer).await,
            None => self.check_evicted_files(&node).await,
        };
        // A bucket that was put back to a snapshot has a mark that this node knows, but lacks the later files.
        let is_expected = self.record_found_beat(owner.as_ref());
        if !is_expected || !matches!(verdict, Ok(Basis::Continues)) {
            self.tenure.fetch_add(1, Ordering::Relaxed);
        }
        verdict.inspect_err(|error| self.status.record_claim(Some(error)))?;

        let cluster = self.cluster_facts();
        let last_beat = owner
            .as_ref()
            .and_then(|owner| owner.beat_from(&node.writer.origin));
        let (complete_until_ns, delivered_to) = cluster.delivery(last_beat);
        let renew = move |engine: &Engine| engine.renew_mirror_mark(in_bucket, &cluster.peer_runs);
        let beat = Beat {
            writer: run_blocking(&self.engine, renew).await?,
            time_ns: self.engine.now_ns(),
            interval_ms: self.beat_interval.as_millis() as u64,
            stopped,
            complete_until_ns,
            delivered_to,
        };
        // A machine that was paused since the read would overwrite the beat of a node that has taken over meanwhile.
        if read_at.elapsed() > MAX_READ_AGE && self.read_owner().await? != owner {
            let location = self.bucket.location("");
            return Err(MirrorError::ListingOutdated { location });
        }

        // The id comes first: the previous owner would take a beat with another id for none at all.
        if owner.is_none_or(|owner| owner.catalog_id != beat.writer.catalog_id) {
            let catalog_id = beat.writer.catalog_id.clone();
            self.bucket.put(OWNER_KEY, catalog_id.into_bytes()).await?;
        }
        self.expected_beats.lock().push(beat.clone());
        beat.write(&self.bucket).await?;
        *self.expected_beats.lock() = vec![beat];

        *other_writer = None;
        self.status.record_claim(None);
        Ok(Predecessors::remove(&self.meta_dir)?)
    }

    async fn read_owner(&self) -> Result<Option<Owner>, MirrorError> {
        tokio::time::timeout(OWNER_TIMEOUT, Owner::read(&self.bucket))
            .await
            .map_err(|_| MirrorError::TimedOut {
                location: self.bucket.location(""),
            })?
    }

    fn refused(&self, refusal: Refusal) -> MirrorError {
        MirrorError::refused(refusal, self.bucket.location(""), self.cluster.is_some())
    }

    /// Returns true if the owner's beat was expected. From now on, no other is.
    fn record_found_beat(&self, owner: Option<&Owner>) -> bool {
        let found = owner.and_then(|owner| owner.beat.as_ref());
        let mut expected = self.expected_beats.lock();
        let is_expected = found.is_some_and(|beat| expected.contains(beat));
        *expected = Vec::from_iter(found.cloned());
        is_expected
    }

    fn cluster_facts(&self) -> ClusterFacts {
        let facts = self.cluster.as_ref().map(|probe| probe());
        facts.unwrap_or_default()
    }

    async fn check_owner(
        &self,
        owner: &Owner,
        node: &NodeHistory,
        other_writer: &mut Option<Sighting>,
    ) -> Result<Basis, MirrorError> {
        let predecessors = Predecessors::read(&self.meta_dir)?;
        let member = self.engine.member_facts();
        let location = self.bucket.location("");

        match judge(owner, node, &predecessors, member.as_ref()) {
            Judgement::Allowed(basis) => Ok(basis),
            Judgement::OwnerReturned => Err(MirrorError::OwnerReturned { location }),
            Judgement::MaySucceed { beat, has_same_id } => {
                let now_ns = self.engine.now_ns();
                let sighting = Sighting::update(other_writer.take(), beat, Instant::now(), now_ns);
                self.succeed(other_writer.insert(sighting), has_same_id)
                    .await
            }
            Judgement::AwaitingCluster => Err(MirrorError::AwaitingCluster { location }),
            Judgement::Refused(refusal) => Err(self.refused(refusal)),
        }
    }

    async fn succeed(&self, sighting: &Sighting, has_same_id: bool) -> Result<Basis, MirrorError> {
        let mut earlier_runs = None;
        if has_same_id {
            earlier_runs = Some(run_blocking(&self.engine, Engine::mirrored_peer_runs).await?);
        }

        let location = self.bucket.location("");
        let cluster = self.cluster_facts();
        match sighting.decide(sighting.silence(), &cluster, earlier_runs.as_deref()) {
            // The next manifest must have the points that the peers have just supplied.
            Succession::Now => run_blocking(&self.engine, Engine::flush).await?,
            // Its disk may be too full for a flush, and only the takeover can make room.
            Succession::WhileSyncing => {}
            Succession::Later => return Err(MirrorError::AwaitingCluster { location }),
            Succession::OwnerIsAlive => return Err(MirrorError::OwnerIsAlive { location }),
            Succession::Never(refusal) => return Err(self.refused(refusal)),
        }

        let saved = save_doubtful_files(&self.bucket, sighting.beat(), &cluster.peer_ids).await;
        if let Err(error) = saved {
            let cause = Box::new(error);
            return Err(MirrorError::NotSaved { location, cause });
        }

        tracing::info!(location, "this member takes its bucket back");
        Ok(Basis::Peer)
    }

    /// A bucket without an owner is free, unless it lacks files that this node has nowhere else. It may then be the
    /// wrong or an unmounted one, or have the points in other files, which a takeover would delete.
    async fn check_evicted_files(&self, node: &NodeHistory) -> Result<Basis, MirrorError> {
        let backup = run_blocking(&self.engine, |engine| engine.backup_without_flush(None)).await?;
        let files = backup.manifest.files();
        let mut missing: Vec<_> = files.filter(|file| backup.is_evicted(file)).collect();
        if let Some(known) = self.still_missing(&missing).await? {
            missing = vec![known];
        } else if !missing.is_empty() {
            let listing = list_data_files(&self.bucket, "").await?;
            missing.retain(|file| listing.get(&file.path) != Some(&file.bytes));
        }

        *self.missing_path.lock().await = missing.first().map(|file| file.path.clone());
        match missing.first() {
            None => Ok(Basis::TakesOver),
            Some(first) => Err(MirrorError::EvictedFilesMissing {
                location: self.bucket.location(""),
                first: first.path.clone(),
                catalog_id: node.writer.catalog_id.clone(),
            }),
        }
    }

    /// Looks only for the file that was missing last time, since listing a whole bucket can take minutes.
    async fn still_missing<'a>(
        &self,
        evicted: &[&'a FileEntry],
    ) -> Result<Option<&'a FileEntry>, MirrorError> {
        let path = self.missing_path.lock().await.clone();
        let Some(file) = evicted
            .iter()
            .find(|file| Some(&file.path) == path.as_ref())
        else {
            return Ok(None);
        };
        let listing = list_data_files(&self.bucket, &file.path).await?;
        Ok((listing.get(&file.path) != Some(&file.bytes)).then_some(file))
    }
}

/// Renews the claim regularly.
pub(super) struct BeatWorker(pub Arc<BucketClaim>);

impl Worker for BeatWorker {
    const NAME: &'static str = "bucket-owner";

    async fn run_once(&mut self) {
        // An idle node makes no other request, and its queries need the bucket too.
        if let Err(error) = self.0.renew().await {
            tracing::debug!(%error, "cannot renew the claim to the bucket");
            self.0.status.record_failed_beat(&error);
        }
    }

    async fn wait_until_due(&mut self) {
        let claim = &self.0;
        if claim.status.is_awaiting_cluster() {
            tokio::time::sleep(MIN_BEAT_INTERVAL).await;
        } else {
            tokio::time::sleep(claim.beat_interval).await;
        }
    }
}
