//! The node as one script sees it: the buckets of its user or token, and its share of time and memory.
//!
//! Each call finds its bucket and checks the current rights under one lock. The reader knows only the names of the
//! database and the policy, so whatever it returns is passed on only if those names still mean the same bucket.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use auth::{Identity, may_write};
use flux::{
    Access, Aggregate, AlertOutcome, BucketRef, Budget, MemoryLimit, Points, Post, Read,
    RequestTally, RunningTask, SeriesStream, Storage,
};
use flux_reader::BucketReader;
use parking_lot::Mutex;
use query::context::QueryContext;
use query::error::QueryError;
use query::memory_budget::Reservation;
use query::read::Snapshot;
use storage::{Action, Bucket, DatabasePin, PolicyName, ResourceId, Schema, TimeSpan};
use subscriber::ScheduledResult;
use tokio::runtime::Handle;

use super::batch::to_batch;
use super::error::{FluxError, to_flux};
use super::secrets::RevealedSecrets;
use super::task::TaskRun;
use crate::statements::service::QueryService;
use crate::write::{WriteDestination, WriteError};

/// A point that expires sooner than this may be rejected by the time it is written.
const EXPIRY_MARGIN_NS: i64 = 60_000_000_000;

pub struct NodeStorage<'a> {
    service: &'a QueryService,
    identity: &'a Identity,
    context: &'a QueryContext,
    /// False if the request was admitted as one that only reads.
    may_write: bool,
    task: Option<&'a TaskRun>,
    pub(super) secrets: RevealedSecrets,
    /// By bucket, the measurements that the script has read since it last wrote there.
    snapshots: Mutex<BTreeMap<ResourceId, Snapshot>>,
    /// The times that the script's results read. They are unknown while the script is evaluated.
    reach: OnceLock<TimeSpan>,
}

/// A bucket, and the names that it had when the rights were checked.
struct GrantedBucket {
    id: ResourceId,
    database: DatabasePin,
    policy: String,
    /// 0 means forever.
    duration_ns: i64,
}

impl GrantedBucket {
    fn policy_name(&self) -> PolicyName<'_> {
        PolicyName {
            database: &self.database.name,
            policy: &self.policy,
        }
    }
}

impl<'a> NodeStorage<'a> {
    pub fn new(
        service: &'a QueryService,
        identity: &'a Identity,
        context: &'a QueryContext,
        may_write: bool,
    ) -> Self {
        Self {
            service,
            identity,
            context,
            may_write,
            task: None,
            secrets: RevealedSecrets::default(),
            snapshots: Mutex::default(),
            reach: OnceLock::new(),
        }
    }

    /// Also checks the rights of the run's requester, and records its footprint.
    pub fn for_task(self, task: Option<&'a TaskRun>) -> Self {
        Self { task, ..self }
    }

    fn requester(&self) -> Option<&Identity> {
        self.task?.requester.as_ref()
    }

    /// The database of a bucket that may be read.
    pub fn database_of(&self, bucket: &BucketRef) -> Option<String> {
        let granted = self.grant(bucket, Access::Read).ok()?;
        Some(granted.database.name)
    }

    fn grant(&self, name: &BucketRef, access: Access) -> flux::Result<GrantedBucket> {
        if access == Access::Write && !self.may_write {
            let message = "to: this request may only read".to_owned();
            return Err(to_flux(FluxError::Script(message)));
        }
        let lookup = |schema: &Schema| {
            let bucket = authorize(&self.identity.refreshed(schema), name, access, schema)?;
            if let Some(requester) = self.requester() {
                authorize(&requester.refreshed(schema), name, access, schema)?;
            }
            Ok::<_, FluxError>(GrantedBucket {
                id: bucket.id(),
                database: schema.pin(&bucket.database.name),
                policy: bucket.policy.name.clone(),
                duration_ns: bucket.policy.duration_ns,
            })
        };
        let mut granted = self.service.engine.with_schema(lookup);
        if let Err(refusal) = &granted {
            // Another node may have just created it. The script cannot start again, since it may have written.
            match (self.service.changes.catch_up(), refusal) {
                (Ok(()), _) => granted = self.service.engine.with_schema(lookup),
                (Err(error), FluxError::BucketNotFound(_)) => {
                    granted = Err(FluxError::Query(error.into()));
                }
                (Err(_), _) => {}
            }
        }
        granted.map_err(to_flux)
    }

    fn grant_read(&self, read: &Read) -> flux::Result<GrantedBucket> {
        let bucket = self.grant(&read.bucket, Access::Read)?;
        if let Some(task) = self.task {
            task.footprint.lock().add_read(bucket.policy_name(), read);
        }
        Ok(bucket)
    }

    fn reader(&self, bucket: &GrantedBucket, read: &Read) -> BucketReader<'a> {
        let snapshot = read.snapshot.as_ref().and_then(|any| any.downcast_ref());
        // The name may have come to mean another bucket, whose rights say nothing about the snapshot.
        let snapshot = snapshot.filter(|(id, _): &&(ResourceId, Snapshot)| *id == bucket.id);
        let snapshot = match snapshot {
            Some((_, of_source)) => of_source.clone(),
            None => {
                let reach = self.reach.get().copied().unwrap_or(TimeSpan::ALL);
                let mut snapshots = self.snapshots.lock();
                let shared = snapshots.entry(bucket.id);
                shared.or_insert_with(|| Snapshot::new(reach)).clone()
            }
        };

        BucketReader {
            reader: self.service.reader.at(Some(snapshot)),
            schema: self.service.schema.as_ref(),
            context: self.context,
            database: bucket.database.name.clone(),
            policy: bucket.policy.clone(),
        }
    }

    /// Passes on what was read from a bucket, unless the bucket was renamed or dropped meanwhile.
    fn verified<T>(&self, bucket: &GrantedBucket, read: Result<T, QueryError>) -> flux::Result<T> {
        let check = self.service.engine.with_schema(|schema| {
            schema.check_pin(&bucket.database)?;
            match schema.bucket_by_id(bucket.id) {
                Some(current) if current.policy.name == bucket.policy => Ok(()),
                _ => Err(QueryError::PolicyNotFound(bucket.policy.clone())),
            }
        });
        check.and(read).map_err(to_flux)
    }

    fn verified_stream<'s>(
        &'s self,
        bucket: GrantedBucket,
        stream: flux_reader::SeriesStream<'s>,
    ) -> SeriesStream<'s> {
        let mut stream = stream.fuse();
        // The end is checked too: a renamed bucket would seem to have no more series.
        Box::new(std::iter::from_fn(move || {
            self.verified(&bucket, stream.next().transpose())
                .transpose()
        }))
    }
}

/// The bucket that a script names.
#[must_use]
pub fn find_bucket<'s>(name: &BucketRef, schema: &'s Schema) -> Option<Bucket<'s>> {
    match name {
        BucketRef::Name(name) => schema.bucket_by_name(name),
        BucketRef::Id(id) => ResourceId::parse(id).and_then(|id| schema.bucket_by_id(id)),
    }
}

/// Finds a bucket that may be read or written. Whoever has no right on a bucket cannot tell whether it exists.
pub fn authorize<'s>(
    identity: &Identity,
    name: &BucketRef,
    access: Access,
    schema: &'s Schema,
) -> Result<Bucket<'s>, FluxError> {
    let bucket = find_bucket(name, schema);
    let action = match access {
        Access::Read => Action::Read,
        Access::Write => Action::Write,
    };
    if let Some(bucket) = bucket.filter(|bucket| identity.can_use_bucket(action, bucket)) {
        return Ok(bucket);
    }
    let name = name.to_string();
    if access == Access::Write {
        may_write(
            identity,
            name.split_once('/')
                .map_or(name.as_str(), |(database, _)| database),
        )?;
    }
    Err(FluxError::BucketNotFound(name))
}

/// The number of `points` that a write with this result has stored.
fn count_stored(points: &[Points], result: &Result<(), WriteError>) -> u64 {
    let offered: usize = points.iter().map(|series| series.times.len()).sum();
    let stored = match result {
        Ok(()) => offered,
        Err(WriteError::Partial { rejected, .. }) => offered.saturating_sub(*rejected),
        Err(_) => 0,
    };
    stored as u64
}

impl Storage for NodeStorage<'_> {
    fn authorize(&self, bucket: &BucketRef, access: Access) -> flux::Result<()> {
        self.grant(bucket, access).map(drop)
    }

    fn buckets(&self) -> flux::Result<Vec<flux::Bucket>> {
        let mut buckets: Vec<flux::Bucket> = self.service.engine.with_schema(|schema| {
            let organization_id = schema.organization.id().to_string();
            let requester = self.requester().map(|identity| identity.refreshed(schema));
            let visible = self
                .identity
                .readable_buckets(schema)
                .into_iter()
                .filter(|bucket| {
                    (requester.as_ref())
                        .is_none_or(|requester| requester.can_use_bucket(Action::Read, bucket))
                });
            let describe = |bucket: Bucket<'_>| flux::Bucket {
                name: bucket.name(),
                id: bucket.id().to_string(),
                organization_id: organization_id.clone(),
                retention_policy: if bucket.has_plain_name() {
                    String::new()
                } else {
                    bucket.policy.name.clone()
                },
                database: bucket.database.name.clone(),
                policy: bucket.policy.name.clone(),
                is_default: bucket
                    .database
                    .policy(None)
                    .is_ok_and(|default| default.name == bucket.policy.name),
                retention_period_ns: bucket.policy.duration_ns,
            };
            visible.map(describe).collect()
        });
        buckets.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(buckets)
    }

    fn expect_reads(&self, reach: TimeSpan) {
        self.reach.get_or_init(|| reach);
    }

    fn snapshot(&self, read: &Read) -> flux::Result<flux::Snapshot> {
        let bucket = self.grant(&read.bucket, Access::Read)?;
        let snapshot = self.verified(&bucket, self.reader(&bucket, read).snapshot(read))?;
        Ok(Arc::new((bucket.id, snapshot)))
    }

    fn read(&self, read: &Read) -> flux::Result<SeriesStream<'_>> {
        let bucket = self.grant_read(read)?;
        let stream = self.verified(&bucket, self.reader(&bucket, read).read(read))?;
        Ok(self.verified_stream(bucket, stream))
    }

    fn aggregate(
        &self,
        read: &Read,
        aggregate: &Aggregate,
    ) -> flux::Result<Option<SeriesStream<'_>>> {
        let bucket = self.grant_read(read)?;
        let stream = self.verified(
            &bucket,
            self.reader(&bucket, read).aggregate(read, aggregate),
        )?;
        Ok(stream.map(|stream| self.verified_stream(bucket, stream)))
    }

    fn tag_keys(&self, read: &Read) -> flux::Result<Vec<String>> {
        let bucket = self.grant_read(read)?;
        self.verified(&bucket, self.reader(&bucket, read).tag_keys(read))
    }

    fn tag_values(&self, read: &Read, key: &str) -> flux::Result<Vec<String>> {
        let bucket = self.grant_read(read)?;
        self.verified(&bucket, self.reader(&bucket, read).tag_values(read, key))
    }

    fn write(&self, bucket: &BucketRef, points: &[Points]) -> flux::Result<()> {
        let bucket = self.grant(bucket, Access::Write)?;
        if let Some(watch) = self.task.and_then(|task| task.delete_watch.as_ref()) {
            watch.check(&self.service.engine).map_err(to_flux)?;
        }

        let name = bucket.policy_name();
        let kept = self.task.and_then(|task| {
            let from_ns = if task.omits_expired && bucket.duration_ns > 0 {
                self.service
                    .engine
                    .now_ns()
                    .saturating_sub(bucket.duration_ns)
                    .saturating_add(EXPIRY_MARGIN_NS)
            } else {
                i64::MIN
            };
            task.left_out.others(name, points, from_ns)
        });
        let points = kept.as_deref().unwrap_or(points);
        if let Some(task) = self.task {
            let mut footprint = task.footprint.lock();
            footprint.add_write(name, points);
            if task.is_trial {
                footprint.points.add(name, points);
            }
            if task.is_trial || points.is_empty() {
                return Ok(());
            }
        }

        // A later call of `from` sees what the script has written.
        self.snapshots.lock().remove(&bucket.id);

        let batch = to_batch(points).map_err(to_flux)?;
        let mut destination = WriteDestination::pinned(bucket.database, Some(bucket.policy));
        destination.options.is_job_result = self.task.is_some();
        destination.scheduled = self
            .task
            .and_then(|task| task.footprint.lock().read_from_ns())
            .map(|read_from_ns| ScheduledResult::Task { read_from_ns });
        let identity = self.identity.clone();
        let write = self.service.write.store(identity, destination, batch);
        let result = Handle::current().block_on(write);

        if let Some(task) = self.task {
            task.footprint.lock().points_written += count_stored(points, &result);
        }
        result.map_err(to_flux)
    }

    /// A failure would lose the task's other results, and stop its repeats for late points.
    fn allow_overwrite(&self, cause: flux::Error) -> flux::Result<()> {
        let Some(task) = self.task else {
            return Err(cause);
        };
        task.notifier.warn(cause, &self.secrets);
        Ok(())
    }

    fn post(&self, request: &Post<'_>) -> flux::Result<u16> {
        let Some(task) = self.task.filter(|task| !task.is_trial) else {
            return Err(to_flux(FluxError::OnlyInTasks));
        };
        task.notifier
            .post(request, self.context, &self.service.statistics)
            .map_err(to_flux)
    }

    fn check_endpoint(&self, url: &str) {
        if let Some(task) = self.task {
            task.notifier.check_endpoint(url, &self.secrets);
        }
    }

    fn skip_request(&self, cause: flux::Error) -> flux::Result<()> {
        let Some(task) = self.task else {
            return Err(cause);
        };
        task.notifier.skip_request(cause, &self.service.statistics);
        Ok(())
    }

    fn finish(&self) -> flux::Result<()> {
        let failure = self.task.and_then(|task| task.notifier.take_failure());
        failure.map_or(Ok(()), Err)
    }

    fn secret(&self, name: &str) -> flux::Result<String> {
        if self.task.is_none() {
            return Err(to_flux(FluxError::OnlyInTasks));
        }

        let readers = std::iter::once(self.identity).chain(self.requester());
        self.service
            .engine
            .with_schema(|schema| self.secrets.read(name, readers, schema))
            .map_err(to_flux)
    }

    fn task(&self) -> flux::Result<RunningTask> {
        let run = self.task.ok_or_else(|| to_flux(FluxError::OnlyInTasks))?;
        Ok(run.task.clone())
    }

    fn retention_ns(&self, bucket: &BucketRef) -> flux::Result<Option<i64>> {
        let duration_ns = self.grant(bucket, Access::Read)?.duration_ns;
        Ok((duration_ns > 0).then_some(duration_ns))
    }

    fn requests(&self) -> RequestTally {
        let Some(task) = self.task else {
            return RequestTally::default();
        };

        let deliveries = task.notifier.deliveries();
        let counts = deliveries.counts;
        RequestTally {
            attempted: counts.total(),
            sent: counts.sent(),
            delivered: counts.delivered + deliveries.redirected,
        }
    }

    fn keep_alert(&self, outcome: AlertOutcome) {
        if let Some(task) = self.task {
            *task.alert.lock() = Some(outcome);
        }
    }
}

/// Counts the interpreter's tables in the same budget as the reader's scans.
pub struct NodeBudget<'a> {
    context: &'a QueryContext,
}

impl<'a> NodeBudget<'a> {
    pub fn new(context: &'a QueryContext) -> Self {
        Self { context }
    }
}

impl Budget for NodeBudget<'_> {
    fn check(&self) -> flux::Result<()> {
        self.context.check().map_err(to_flux)
    }

    fn memory(&self) -> Arc<dyn MemoryLimit> {
        Arc::new(NodeMemory(Mutex::new(Reservation::new(self.context))))
    }
}

struct NodeMemory(Mutex<Reservation>);

impl MemoryLimit for NodeMemory {
    fn reserve(&self, bytes: usize) -> flux::Result<()> {
        self.0.lock().grow(bytes).map_err(to_flux)
    }

    fn release(&self, bytes: usize) {
        self.0.lock().shrink(bytes);
    }
}
