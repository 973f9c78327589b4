//! The interface between the scheduler and a kind of job. Times are in nanoseconds since 1970.
//!
//! Each planning round calls the methods of [`Job`] in this order:
//!
//! 1. `changed_ids`, `load` and `refresh` bring the jobs up to date with the schema.
//! 2. `receive` keeps the writes that runs have passed. In a cluster, `missed_since` and `rewind` also mark the runs that
//!    have missed points of other members.
//! 3. `pending` reports what each job has left to do. From all reports, the scheduler derives who must wait for whom.
//!    `coordinate` adds the rules of a kind.
//! 4. `plan` proposes a run for each job that has none in progress.
//!
//! `start` follows when a slot is free, and `finish` when the run has ended. A planned run may be discarded and planned
//! again, and a run that is stopped never reaches `finish`.

use std::hash::Hash;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use auth::Authenticator;
use parking_lot::Mutex;
use replication::{Cluster, SchemaChanger};
use services::monitor::Statistics;
use services::statements::{NotificationSettings, ReadService};
use storage::{Engine, Schema};

use crate::late_points::{Arrivals, LatePoints};
use crate::late_writes::{LateWrites, WriteInboxes};
use crate::order::TableUsage;
use crate::stale::StaleRanges;
use crate::table::JobTable;
use crate::tasks::{NoticeQuota, RunningSenders};

/// The delay after the first failure of a job, which doubles with each further failure.
const MIN_BACKOFF: Duration = Duration::from_secs(10);
const MAX_BACKOFF: Duration = Duration::from_secs(600);

/// The limits and intervals of `[continuous_queries]`.
#[derive(Debug, Clone, Copy)]
pub struct SchedulerSettings {
    /// The interval between two checks for jobs that are due.
    pub run_interval: Duration,
    /// The number of concurrent runs of one kind.
    pub max_concurrent: usize,
    /// The longest duration of a run; `None` for no limit.
    pub timeout: Option<Duration>,
    /// How far back missed runs are caught up, in order. Older ones, and older late points, use the old lane.
    pub catch_up_max: Duration,
}

/// The parts of a node that jobs use.
pub struct JobContext {
    pub engine: Arc<Engine>,
    /// In a cluster, only the leader runs jobs.
    pub cluster: Option<Arc<Cluster>>,
    pub changes: SchemaChanger,
    pub reads: ReadService,
    /// Finds the current rights of a job's owner.
    pub authenticator: Arc<Authenticator>,
    pub statistics: Arc<Statistics>,
    pub settings: SchedulerSettings,
    pub notifications: Arc<NotificationSettings>,
    pub senders: Arc<RunningSenders>,
    pub notices: NoticeQuota,
    pub late_points: Arc<LatePoints>,
    pub write_inboxes: Arc<WriteInboxes>,
    /// Held while a ledger changes, because a query and its backfill have different workers.
    pub ledger_lock: Arc<Mutex<()>>,
}

/// The inputs of one planning round, so that all jobs are planned for the same moment.
pub struct PlanningRound<'a> {
    pub context: &'a JobContext,
    pub now_ns: i64,
    /// The points that other nodes had acknowledged by this time have arrived, or are no longer waited for.
    pub ready_ns: i64,
    /// The points that other nodes had acknowledged by this time have arrived. `now_ns` on a standalone node.
    pub replicated_ns: i64,
    /// When the node started, by what its clock shows now. The clock may have been corrected since.
    pub started_ns: i64,
    /// The monotonic time since the node's first round, which in a cluster follows its election.
    pub since_first_round: Duration,
    /// [`SchedulerSettings::catch_up_max`] in nanoseconds.
    pub catch_up_ns: i64,
}

/// A job's run in progress and its backoff after failures. This is not stored, so a new leader retries at once.
#[derive(Debug, Default)]
pub struct RunAttempts {
    /// The number of consecutive runs that must be retried.
    pub failures: u32,
    retry_at: Option<Instant>,
    /// When the run in progress began.
    pub running_since_ns: Option<i64>,
}

/// How the end of a run affects the job's backoff.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunVerdict {
    /// The job goes on with its next run, and its failures are forgotten. The run may have failed permanently.
    Advance,
    /// The same run is tried again after a delay.
    Retry,
    /// The count of failures and the backoff stay as they are.
    Inconclusive,
}

impl RunAttempts {
    pub fn is_backing_off(&self) -> bool {
        self.retry_at
            .is_some_and(|retry_at| Instant::now() < retry_at)
    }

    pub fn record(&mut self, verdict: RunVerdict) {
        match verdict {
            RunVerdict::Advance => {
                self.failures = 0;
                self.retry_at = None;
            }
            RunVerdict::Retry => {
                let backoff = MIN_BACKOFF.saturating_mul(1 << self.failures.min(16));
                self.retry_at = Some(Instant::now() + backoff.min(MAX_BACKOFF));
                self.failures = self.failures.saturating_add(1);
            }
            RunVerdict::Inconclusive => {}
        }
    }
}

/// What a job has left to do, as far as other jobs depend on it.
#[derive(Debug, Clone, Default)]
pub struct PendingWork {
    /// When its next run is due.
    pub due_ns: Option<i64>,
    /// A run that reads this job's results must wait if it is due in this range.
    pub blocks_readers: Option<Range<i64>>,
}

/// Work that the node repeats. The scheduler calls these methods on a thread that may block, and a job has one run at a
/// time.
pub trait Job: Sized + Send + 'static {
    /// A job whose id leaves the schema is forgotten, and its run is stopped.
    type Id: Clone + Eq + Hash + Send;
    /// What `plan` passes to `start`.
    type Run: Send;
    /// What a run passes to `finish`.
    type Outcome: Send + 'static;

    /// The name of the kind's worker, and its key in [`LatePoints`].
    const NAME: &'static str;
    /// True if a run also waits for the writers that are due at the same time. Cycles must then be broken.
    const RUNS_AFTER_WRITERS: bool = true;
    /// False if the kind never repeats a run for late writes.
    const HAS_REPEATS: bool = true;
    /// A limit on concurrent runs that applies in addition to [`SchedulerSettings::max_concurrent`].
    const MAX_SLOTS: usize = usize::MAX;
    /// An upper bound for [`SchedulerSettings::run_interval`].
    const MAX_POLL_INTERVAL: Duration = Duration::MAX;

    /// The ids of all stored jobs, or `None` if they equal `loaded`. Their order must be stable, and it decides which
    /// job of a cycle runs first. Called under the schema lock.
    fn changed_ids(loaded: &[Self::Id], schema: &Schema) -> Option<Vec<Self::Id>>;

    /// Builds the job for a new id. Fails with the reason if the job can never run.
    fn load(id: &Self::Id) -> Result<Self, String>;

    /// Applies the changes in the schema that keep the id. Returns true if they may have changed [`Job::usage`].
    /// `uptime` is the monotonic time since the node started.
    fn refresh(
        &mut self,
        _attempts: &mut RunAttempts,
        _context: &JobContext,
        _uptime: Duration,
    ) -> bool {
        false
    }

    /// What the job reads and writes.
    fn usage(&self) -> TableUsage<'_>;

    /// Called for every job in every round, even while it has a run in progress.
    fn pending(&mut self, attempts: &RunAttempts, round: &PlanningRound<'_>) -> PendingWork;

    /// Tells the jobs what they need to know of each other, beyond [`PendingWork`].
    fn coordinate(_jobs: &mut JobTable<Self>, _round: &PlanningRound<'_>) {}

    /// The run that may start now. Its writers have results only for the runs that are due before `wait_from_ns`.
    fn plan(
        &mut self,
        attempts: &RunAttempts,
        wait_from_ns: Option<i64>,
        round: &PlanningRound<'_>,
    ) -> Option<Self::Run>;

    /// Returns `None` if the run may no longer start, as after a change of the job. Dropping the future stops the run.
    fn start(
        &mut self,
        run: Self::Run,
        context: &Arc<JobContext>,
    ) -> Option<impl Future<Output = Self::Outcome> + Send + 'static>;

    /// Stores how a run has ended.
    fn finish(
        &mut self,
        outcome: Self::Outcome,
        attempts: &RunAttempts,
        context: &JobContext,
    ) -> RunVerdict;

    /// `None` if the job has none, or cannot work on them until somebody changes it.
    fn stale_ranges(&mut self) -> Option<&mut StaleRanges> {
        None
    }

    /// Keeps those of the writes that a run has missed. Every run that starts later reads them.
    fn receive(&mut self, _writes: &LateWrites, _round: &PlanningRound<'_>) {}

    /// Adds the writes for which runs remain to be repeated.
    fn add_late_writes(&self, _all: &mut LateWrites) {}

    /// Has this node keep the expired points that runs have yet to read. Called on every member, since any may take over.
    fn keep_sources(_jobs: &mut JobTable<Self>, _engine: &Engine) {}

    /// The earliest write time among the arrivals that a run may have missed.
    fn missed_since(&self, _arrivals: &Arrivals, _engine: &Engine) -> Option<i64> {
        None
    }

    /// Makes the runs after `written_ns` due again. Without `arrivals`, any point may have been missed.
    fn rewind(&mut self, _written_ns: i64, _arrivals: Option<&Arrivals>) {}

    /// The time from which runs remain to be repeated. The settled time cannot advance beyond it.
    fn repeat_from_ns(&self) -> Option<i64> {
        None
    }

    /// Forgets what the next leader finds again or may change, such as the runs that remain to be repeated.
    fn step_down(&mut self) {}

    /// Sets the gauges. `lag_ns` is `None` on a node that is not the leader.
    fn report(_jobs: &JobTable<Self>, _lag_ns: Option<u64>, _context: &JobContext) {}
}
