//! A task as a job. Times are in nanoseconds since 1970; a run is due `offset_ns` after the time it is scheduled for.
//!
//! A task has three sources of runs: its schedule, the requests of clients, and the passes through its stale ranges. Only
//! runs of the schedule advance the stored `latest_completed_ns`. Recent repeats precede them, and old ones take the time
//! that is left. Requested runs alternate with the others, so that neither side starves. A task that sends notifications
//! or is an alert has no repeats. An alert looks back instead.
//!
//! Dependencies are known only by bucket, and many tasks read and write the same one, so cycles are normal. A run
//! therefore waits only for the runs of its writers that were due strictly earlier, which cannot deadlock. It does not
//! wait for a writer that is backing off or keeps falling behind. Checks, senders and alerts have further `waits`.

mod clock;
mod ending;
mod late;
mod look_back;
mod next_run;

use std::sync::Arc;
use std::time::Duration;

use services::statements::Footprint;
use storage::{Engine, JobId, RequestedRun, ResourceId, Schema, TableName, Task, TaskDefinition};
use task_script::{RunTimes, ScriptBuckets, TaskFeatures, VaryingColumns};

use self::clock::ClockWait;
use self::look_back::UnseenRuns;
use super::alert::AlertMemory;
use super::buckets::TaskBuckets;
use super::kept_sources::KeptSources;
use super::progress::{ScheduleLag, ScheduleProgress, was_clock_set_back};
use super::runner::{self, PlannedRun, RunCause, RunEnd, TaskToRun};
use super::senders::SenderPermit;
use super::service::CANCELED;
use super::waits;
use crate::job::{Job, JobContext, PendingWork, PlanningRound, RunAttempts, RunVerdict};
use crate::late_points::Arrivals;
use crate::late_writes::LateWrites;
use crate::order::TableUsage;
use crate::stale::report::has_outdated_results;
use crate::stale::{Lane, StaleRanges};
use crate::table::JobTable;

/// The scheduler's copy of a task, and the state of its runs.
pub struct TaskJob {
    id: u64,
    created_ns: i64,
    /// `None` until the task has been read.
    revision: Option<TaskRevision>,
    /// `None` if the task is inactive, or its schedule is invalid.
    times: Option<RunTimes>,
    offset_ns: i64,
    buckets: TaskBuckets,
    features: TaskFeatures,
    varying: Arc<VaryingColumns>,
    kept_sources: KeptSources,
    /// `None` until this node has made a run of the task's alert as the leader.
    alert: Option<AlertMemory>,
    /// A run that has sent requests, and could not be stored. Its retry only stores it.
    unsaved_sender: Option<TaskOutcome>,
    /// For an alert, or a sender that reads the results of other tasks, the due time from which its points are not final.
    sources_settled_ns: Option<i64>,
    /// The warnings of the last scheduled run, so that the node's log gets each only once.
    warnings: Vec<String>,
    /// `None` until it has been computed for the current revision.
    progress: Option<ScheduleProgress>,
    /// What the clock showed in the previous planning round. While an alert waits for the clock after a start, this is
    /// the latest time that the clock is known to have shown.
    shown_ns: i64,
    /// While an alert waits for a clock that is behind, the earliest time that this clock has shown.
    behind_ns: Option<i64>,
    /// True if the clock was set back since the last run began.
    is_rewound: bool,
    /// The oldest run that a client has requested and that has not ended.
    requested: Option<RequestedRun>,
    /// True if the task is active, and its last run failed or its schedule is invalid. Only for the gauge.
    is_failing: bool,
    /// True if the last run could not be stored. Requested runs then wait for the retry too.
    is_unsaved: bool,
    /// Requested runs alternate with the others.
    was_last_run_requested: bool,
    lag: ScheduleLag,
    /// The runs up to this scheduled time had another script, or were not made.
    repeatable_after_ns: i64,
    /// The latest scheduled time whose run has started.
    latest_started_ns: i64,
    /// What the last run read, if it succeeded.
    footprint: Option<Footprint>,
    /// Those of the last run that had results.
    written_tables: Vec<TableName>,
    stale: StaleRanges,
    /// The consecutive trials of passes that have had no results.
    empty_trials: u32,
    /// The outdated results of other jobs, until a run has shown what this task reads.
    outdated_sources: Vec<LateWrites>,
    /// For an alert, the runs that may have lacked points.
    unseen: UnseenRuns,
}

/// The definition of a task after a number of updates.
#[derive(Clone)]
struct TaskRevision {
    number: u64,
    definition: Arc<TaskDefinition>,
}

/// How a run has ended.
pub struct TaskOutcome {
    run: PlannedRun,
    started_ns: i64,
    end: RunEnd,
    alert: Option<AlertMemory>,
    _permit: Option<SenderPermit>,
}

impl TaskJob {
    fn new(id: u64) -> Self {
        Self {
            id,
            created_ns: 0,
            revision: None,
            times: None,
            offset_ns: 0,
            buckets: TaskBuckets::default(),
            features: TaskFeatures::default(),
            varying: Arc::default(),
            kept_sources: KeptSources::default(),
            alert: None,
            unsaved_sender: None,
            sources_settled_ns: None,
            warnings: Vec::new(),
            progress: None,
            shown_ns: 0,
            behind_ns: None,
            is_rewound: false,
            requested: None,
            is_failing: false,
            is_unsaved: false,
            was_last_run_requested: false,
            lag: ScheduleLag::default(),
            repeatable_after_ns: 0,
            latest_started_ns: i64::MIN,
            footprint: None,
            written_tables: Vec::new(),
            stale: StaleRanges::new(JobId::Task(id)),
            empty_trials: 0,
            outdated_sources: Vec::new(),
            unseen: UnseenRuns::default(),
        }
    }

    /// Loads a new revision. A changed or reactivated script is compiled to find its buckets. If that fails, so will
    /// its runs.
    fn load_revision(&mut self, task: &Task, now_ns: i64) {
        let new = &task.definition;
        let has_same_runs = (self.revision.as_ref())
            .is_some_and(|old| old.definition.flux == new.flux && old.definition.is_active);
        if !has_same_runs {
            self.repeatable_after_ns = task.updated_ns.unwrap_or(task.created_ns);
            self.features = TaskFeatures::find(&new.flux);
            self.varying = Arc::new(VaryingColumns::find(&new.flux));
            let buckets = ScriptBuckets::find(&new.flux, now_ns).unwrap_or_default();
            self.buckets = TaskBuckets::new(&buckets, self.features.alerts);
            (self.footprint, self.lag) = Default::default();
        }
        self.revision = Some(TaskRevision {
            number: task.revision,
            definition: Arc::new(new.clone()),
        });
        self.times = task_script::run_times(task).ok().flatten();
        self.created_ns = task.created_ns;
        self.offset_ns = new.offset_ns;
        self.progress = None;
    }

    fn due_ns(&self, scheduled_for_ns: i64) -> i64 {
        scheduled_for_ns.saturating_add(self.offset_ns)
    }

    fn next_due_ns(&self, scheduled_for_ns: i64) -> Option<i64> {
        let next_ns = self.times.as_ref()?.after(scheduled_for_ns)?;
        Some(self.due_ns(next_ns))
    }

    /// Records whether the task is falling further behind its schedule with a run that starts now.
    fn track_lag(&mut self, scheduled_for_ns: i64, has_skipped: bool, now_ns: i64) {
        let due_ns = self.due_ns(scheduled_for_ns);
        let next_due_ns = self.next_due_ns(scheduled_for_ns);
        let interval_ns = next_due_ns.map_or(i64::MAX, |ns| ns - due_ns);
        self.lag
            .track(now_ns.saturating_sub(due_ns), interval_ns, has_skipped);
    }
}

impl Job for TaskJob {
    type Id = u64;
    type Run = PlannedRun;
    type Outcome = TaskOutcome;

    const NAME: &'static str = "tasks";
    const RUNS_AFTER_WRITERS: bool = false;
    /// Tasks can be due every second, and clients wait for the runs that they request.
    const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);

    fn changed_ids(loaded: &[u64], schema: &Schema) -> Option<Vec<u64>> {
        let ids = || schema.organization.tasks.keys();
        ids().ne(loaded).then(|| ids().copied().collect())
    }

    fn load(id: &u64) -> Result<Self, String> {
        Ok(Self::new(*id))
    }

    fn refresh(
        &mut self,
        attempts: &mut RunAttempts,
        context: &JobContext,
        uptime: Duration,
    ) -> bool {
        let engine = &context.engine;
        let revision = self.revision.as_ref().map(|revision| revision.number);
        let now_ns = engine.now_ns();
        let stored = engine.with_schema(|schema| {
            let task = schema.organization.tasks.get(&self.id)?;
            self.requested = task.requested.first().cloned();
            let last_run = task.finished.last();
            let has_failed = last_run
                .and_then(|run| run.error.as_deref())
                .is_some_and(|error| error != CANCELED);
            let recorded_ns = last_run.map_or(i64::MIN, |run| run.started_ns);
            let changed = (revision != Some(task.revision)).then(|| task.clone());
            Some((
                task.latest_completed_ns,
                recorded_ns,
                task.definition.is_active,
                has_failed,
                changed,
            ))
        });
        let Some((completed_ns, recorded_ns, is_active, has_failed, changed)) = stored else {
            return false;
        };

        if let Some(task) = &changed {
            self.load_revision(task, now_ns);
            // The change may have removed the cause of the failures, so a retry is due at once.
            attempts.record(RunVerdict::Advance);
        }
        let wait_length = waits::clock_wait(context.notifications.start_delay);
        let wait = ClockWait {
            is_open: self.features.alerts && uptime < wait_length,
            length_ns: waits::nanoseconds(wait_length),
        };
        self.refresh_progress(completed_ns, recorded_ns, now_ns, wait);

        self.is_failing = is_active && (has_failed || self.times.is_none());
        changed.is_some()
    }

    fn usage(&self) -> TableUsage<'_> {
        self.buckets.usage()
    }

    fn pending(&mut self, attempts: &RunAttempts, round: &PlanningRound<'_>) -> PendingWork {
        self.limit_look_back(round);
        if attempts.running_since_ns.is_none() {
            self.update_passes(round);
        }
        let next_ns = self
            .next_repeat_ns(Lane::Recent, round)
            .or_else(|| self.progress?.next_ns);
        let due_ns = next_ns.map(|ns| self.due_ns(ns));
        // A reader waits only for the results that it would have seen if both tasks had been on time.
        let is_catching_up = !attempts.is_backing_off() && !self.lag.keeps_growing();
        let until_ns = attempts.running_since_ns.unwrap_or(i64::MAX);
        let blocks_readers = if is_catching_up {
            due_ns.map(|ns| ns.saturating_add(1)..until_ns)
        } else {
            None
        };
        PendingWork {
            due_ns,
            blocks_readers,
        }
    }

    fn coordinate(jobs: &mut JobTable<Self>, round: &PlanningRound<'_>) {
        let entries = || jobs.entries.iter();
        let is_active: Vec<bool> = entries().map(|entry| entry.job.times.is_some()).collect();
        let unsettled = entries().map(|entry| entry.job.unsettled_ns(&entry.attempts));
        let settled = waits::sources_settled_ns(
            &jobs.order,
            &is_active,
            unsettled.collect(),
            round.replicated_ns,
        );

        for (entry, settled_ns) in jobs.entries.iter_mut().zip(settled) {
            let job = &mut entry.job;
            job.sources_settled_ns = if job.features.alerts {
                // The sensors that write to a member that is down would be taken for silent.
                settled_ns.or(Some(round.replicated_ns))
            } else {
                settled_ns.filter(|_| job.features.sends)
            };
        }
    }

    fn plan(
        &mut self,
        attempts: &RunAttempts,
        wait_from_ns: Option<i64>,
        round: &PlanningRound<'_>,
    ) -> Option<PlannedRun> {
        let is_backing_off = attempts.is_backing_off();
        let first_ns = self
            .next_repeat_ns(Lane::Recent, round)
            .or_else(|| self.progress?.next_ns);
        let is_unblocked =
            first_ns.is_some_and(|ns| wait_from_ns.is_none_or(|from_ns| self.due_ns(ns) < from_ns));
        let scheduled = (is_unblocked && !is_backing_off)
            .then(|| self.next_run(round))
            .flatten();
        let scheduled =
            scheduled.or_else(|| self.next_step(Lane::Old, round).filter(|_| !is_backing_off));
        let requested = self.requested.clone().filter(|request| {
            let is_ready = request.requested_ns <= round.ready_ns
                || was_clock_set_back(request.requested_ns, round.now_ns);
            // A run for the wrong time could report a series that still fires as `OK`.
            is_ready && self.behind_ns.is_none() && !(is_backing_off && self.is_unsaved)
        });
        let requested = requested.map(|request| PlannedRun {
            scheduled_for_ns: request.scheduled_for_ns,
            cause: RunCause::Request(request),
        });
        if self.was_last_run_requested {
            scheduled.or(requested)
        } else {
            requested.or(scheduled)
        }
    }

    fn start(
        &mut self,
        run: PlannedRun,
        context: &Arc<JobContext>,
    ) -> Option<impl Future<Output = Self::Outcome> + Send + 'static> {
        let context = context.clone();
        let revision = self.revision.clone()?;
        let mut alert = context.engine.with_schema(|schema| {
            let task = schema.organization.tasks.get(&self.id)?;
            let memory = || AlertMemory::for_run(self.alert.as_ref(), task);
            (task.revision == revision.number).then(|| self.features.alerts.then(memory))
        })?;
        let permit = if self.features.sends {
            Some(context.senders.admit()?)
        } else {
            None
        };

        if matches!(run.cause, RunCause::Schedule { skipped: 1.. })
            && !self.add_missed(run.scheduled_for_ns, &context)
        {
            return None;
        }

        let now_ns = context.engine.now_ns();
        self.was_last_run_requested = matches!(run.cause, RunCause::Request(_));
        if let RunCause::Schedule { skipped } = run.cause {
            self.latest_started_ns = self.latest_started_ns.max(run.scheduled_for_ns);
            self.track_lag(run.scheduled_for_ns, skipped > 0, now_ns);
        }

        let is_rewound = std::mem::take(&mut self.is_rewound);
        if let Some(memory) = &mut alert {
            memory.is_rewound |= is_rewound;
        }

        let lateness = self.lateness(&run, now_ns, context.notifications.max_delay);
        let unsaved = self
            .unsaved_sender
            .take_if(|unsaved| unsaved.run.is_same(&run));
        let mut task = TaskToRun {
            id: ResourceId(self.id),
            definition: revision.definition,
            is_sender: self.features.sends,
            alert,
            look_back_from_ns: self.begin_look_back(&run),
            next_due_ns: self.next_due_ns(run.scheduled_for_ns),
            reads_expired: self.reads_expired(&run, &context.engine),
        };
        Some(async move {
            if let Some(outcome) = unsaved {
                return outcome;
            }
            let end = runner::run(&mut task, &run, lateness, &context).await;
            TaskOutcome {
                run,
                started_ns: now_ns,
                end,
                alert: task.alert,
                _permit: permit,
            }
        })
    }

    fn finish(
        &mut self,
        outcome: TaskOutcome,
        attempts: &RunAttempts,
        context: &JobContext,
    ) -> RunVerdict {
        self.end_run(outcome, attempts, context)
    }

    fn stale_ranges(&mut self) -> Option<&mut StaleRanges> {
        self.times.is_some().then_some(&mut self.stale)
    }

    fn receive(&mut self, writes: &LateWrites, round: &PlanningRound<'_>) {
        self.keep_late_part(writes, round);
    }

    fn add_late_writes(&self, all: &mut LateWrites) {
        self.stale.add_unsettled(all);
        all.times.merge(self.unseen.writes());
    }

    fn keep_sources(jobs: &mut JobTable<Self>, engine: &Engine) {
        let mut needs = Vec::new();
        for job in jobs.entries.iter_mut().map(|entry| &mut entry.job) {
            job.kept_sources.refresh(job.id, engine);
            let missed_ns = job.stale.first_missed_ns(engine);
            needs.extend(engine.with_schema(|schema| job.kept_sources.needs(missed_ns, schema)));
        }
        engine.keep_for_first_runs(Self::NAME, &needs);
    }

    fn missed_since(&self, arrivals: &Arrivals, _engine: &Engine) -> Option<i64> {
        if !self.repeats_for_late_points() && !self.features.alerts {
            return None;
        }

        let missed = arrivals.iter().filter(|(table, arrival)| {
            arrival.written_ns < self.due_ns(self.latest_started_ns) && self.may_read(table)
        });
        missed.map(|(_, arrival)| arrival.written_ns).min()
    }

    fn rewind(&mut self, written_ns: i64, arrivals: Option<&Arrivals>) {
        self.add_arrivals(written_ns, arrivals);
    }

    fn repeat_from_ns(&self) -> Option<i64> {
        self.stale
            .recent_since_ns()
            .into_iter()
            .chain(self.unseen.earliest_ns())
            .min()
    }

    fn step_down(&mut self) {
        (self.footprint, self.lag, self.unseen) = Default::default();
        (self.alert, self.progress) = (None, None);
        self.stale.step_down();
    }

    fn report(jobs: &JobTable<Self>, lag_ns: Option<u64>, context: &JobContext) {
        let statistics = &context.statistics;
        let outdated = jobs
            .entries
            .iter()
            .filter(|entry| has_outdated_results(entry.job.stale.job(), &context.engine));
        statistics.tasks.outdated.set(outdated.count() as u64);

        let failing = jobs
            .entries
            .iter()
            .filter(|entry| lag_ns.is_some() && entry.job.is_failing);
        statistics.tasks.failing.set(failing.count() as u64);
        statistics.tasks.lag_ns.set(lag_ns.unwrap_or(0));
    }
}
