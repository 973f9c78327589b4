//! What the scheduler needs to know of a job. Times are in nanoseconds since 1970.

use std::hash::Hash;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use auth::Authenticator;
use replication::{Cluster, SchemaChanger};
use services::monitor::Statistics;
use services::statements::ReadService;
use storage::{Engine, Schema};

use crate::late_points::{Arrivals, LatePoints};
use crate::order::TableUsage;
use crate::table::JobTable;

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
    /// How far back missed runs are caught up. Older ones are skipped.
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
    pub late_points: Arc<LatePoints>,
}

/// One moment of planning.
pub struct Round<'a> {
    pub context: &'a JobContext,
    pub now_ns: i64,
    /// The points that other nodes had acknowledged by this time have arrived, or are no longer waited for.
    pub ready_ns: i64,
    pub catch_up_ns: i64,
}

/// How the runs of a job have been going.
#[derive(Debug, Default)]
pub struct Attempts {
    /// The number of consecutive runs that must be retried.
    pub failures: u32,
    retry_at: Option<Instant>,
    /// When the run in progress began.
    pub running_since_ns: Option<i64>,
}

/// What follows from the end of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The job goes on with its next run.
    Advance,
    /// The same run is tried again after a delay.
    Retry,
    /// The run counts neither as a success nor as a failure.
    Neither,
}

impl Attempts {
    pub fn is_backing_off(&self) -> bool {
        self.retry_at
            .is_some_and(|retry_at| Instant::now() < retry_at)
    }

    pub fn record(&mut self, verdict: Verdict) {
        match verdict {
            Verdict::Advance => (self.failures, self.retry_at) = (0, None),
            Verdict::Retry => {
                let backoff = MIN_BACKOFF.saturating_mul(1 << self.failures.min(16));
                self.retry_at = Some(Instant::now() + backoff.min(MAX_BACKOFF));
                self.failures = self.failures.saturating_add(1);
            }
            Verdict::Neither => {}
        }
    }
}

/// The work that a job has before it.
#[derive(Debug, Clone, Default)]
pub struct Pending {
    /// When its next run is due.
    pub due_ns: Option<i64>,
    /// The runs that read its results must wait if they are due in this range.
    pub holds_back: Option<Range<i64>>,
}

/// Work that the node repeats. The scheduler calls these methods on a thread that may block, and a job has one run at a
/// time.
pub trait Job: Sized + Send + 'static {
    /// A job whose id leaves the schema is forgotten, and its run is stopped.
    type Id: Clone + Eq + Hash + Send;
    type Run: Send;
    type Outcome: Send + 'static;

    /// The name of the kind's worker.
    const NAME: &'static str;
    /// True if a run also waits for the writers that are due at the same time. Cycles must then be broken, and a run is
    /// repeated whenever one of those is.
    const FOLLOWS_WRITERS: bool = true;
    const MAX_SLOTS: usize = usize::MAX;
    const MAX_POLL_INTERVAL: Duration = Duration::MAX;

    /// The ids of all stored jobs in the order of their creation, or `None` if they equal `known`.
    fn changed_ids(known: &[Self::Id], schema: &Schema) -> Option<Vec<Self::Id>>;

    /// Fails with the reason if the job can never run.
    fn load(id: &Self::Id) -> Result<Self, String>;

    /// Follows changes that keep the id. Returns true if they may have changed [`Job::usage`].
    fn follow(&mut self, _attempts: &mut Attempts, _engine: &Engine) -> bool {
        false
    }

    /// What the job reads and writes.
    fn usage(&self) -> TableUsage<'_>;

    fn pending(&mut self, attempts: &Attempts, round: &Round<'_>) -> Pending;

    /// The run that may start now. Its writers have results only for the runs that are due before `wait_from_ns`.
    fn plan(
        &mut self,
        attempts: &Attempts,
        wait_from_ns: Option<i64>,
        round: &Round<'_>,
    ) -> Option<Self::Run>;

    /// Returns `None` if the job has changed since the run was planned. Dropping the future stops the run.
    fn start(
        &mut self,
        run: Self::Run,
        context: &Arc<JobContext>,
    ) -> Option<impl Future<Output = Self::Outcome> + Send + 'static>;

    /// Stores how a run has ended.
    fn finish(
        &mut self,
        outcome: Self::Outcome,
        attempts: &Attempts,
        context: &JobContext,
    ) -> Verdict;

    /// When the first of these points was written that a run may have missed.
    fn missed_since(&self, _arrivals: &Arrivals, _engine: &Engine) -> Option<i64> {
        None
    }

    /// Makes the runs after `written_ns` due again. Without `arrivals`, any point may have been missed.
    fn rewind(&mut self, _written_ns: i64, _arrivals: Option<&Arrivals>) {}

    /// The time from which runs remain to be repeated.
    fn unsettled_ns(&self) -> Option<i64> {
        None
    }

    /// Forgets the runs that remain to be repeated, which the next leader finds again.
    fn step_down(&mut self) {}

    /// Sets the gauges. `lag_ns` is `None` on a node that is not the leader.
    fn report(_jobs: &JobTable<Self>, _lag_ns: Option<u64>, _statistics: &Statistics) {}
}
