//! A task as a job. Times are in nanoseconds since 1970; a run is due `offset_ns` after the time it is scheduled for.

use std::sync::Arc;
use std::time::Duration;

use flux::BucketRef;
use influxql::ast::{Measurement, MeasurementName};
use services::monitor::Statistics;
use services::statements::Footprint;
use storage::{
    Engine, FinishedRun, RequestedRun, ResourceId, Schema, Task, TaskChange, TaskDefinition,
};
use task_script::{RunTimes, ScriptBuckets};

use super::runner::{self, PlannedRun, RunCause, RunResult};
use super::service::{CANCELED, apply};
use crate::job::{Attempts, Job, JobContext, Pending, Round, Verdict};
use crate::late_points::{self, Arrivals};
use crate::order::TableUsage;
use crate::table::JobTable;

const MAX_ERROR_BYTES: usize = 1024;
/// A task that has fallen further behind with so many runs in a row is not catching up, so nothing waits for it.
const MAX_LOSING_RUNS: u32 = 3;

#[derive(Default)]
pub struct TaskJob {
    id: u64,
    /// With its revision; `None` until the task has been read.
    definition: Option<(u64, Arc<TaskDefinition>)>,
    /// `None` if the task is inactive, or its schedule is invalid.
    times: Option<RunTimes>,
    offset_ns: i64,
    /// The buckets that the script reads and writes.
    buckets: [Vec<Measurement>; 2],
    /// The stored `latest_completed_ns`, and the scheduled time that follows it.
    progress: Option<(i64, Option<i64>)>,
    requested: Option<RequestedRun>,
    is_failing: bool,
    /// True if the last run could not be stored. Requested runs then wait for the retry too.
    is_unsaved: bool,
    /// Requested runs alternate with the others.
    was_last_run_requested: bool,
    /// How late the last run began, and how many in a row were later than the one before.
    lag: (i64, u32),
    /// The runs up to this scheduled time had another script, or were not made.
    repeatable_after_ns: i64,
    /// The latest scheduled time whose run has begun.
    begun_ns: i64,
    /// What the last run read, if it succeeded.
    footprint: Option<Footprint>,
    /// The points that runs may have missed, until no run is in progress. They then move to `repeating`.
    missed: Option<LateRuns>,
    repeating: Option<LateRuns>,
}

/// The runs that were due after `after_ns` may have missed these points; any points for `None`.
struct LateRuns {
    after_ns: i64,
    arrivals: Option<Arrivals>,
}

impl LateRuns {
    fn add_to(self, runs: &mut Option<Self>) {
        let Some(runs) = runs else {
            *runs = Some(self);
            return;
        };
        runs.after_ns = runs.after_ns.min(self.after_ns);
        match (&mut runs.arrivals, &self.arrivals) {
            (Some(all), Some(arrivals)) => late_points::merge(all, arrivals),
            (all, _) => *all = None,
        }
    }
}

/// Only a run tells the measurements of a script, so each bucket counts as one.
fn as_measurement(bucket: BucketRef) -> Measurement {
    Measurement {
        database: Some(bucket.to_string()),
        retention_policy: None,
        name: MeasurementName::Name(String::new()),
    }
}

impl TaskJob {
    /// Compiles the script to find its buckets. If that fails, so will its runs.
    fn revise(&mut self, task: &Task, now_ns: i64) {
        let new = &task.definition;
        let has_same_runs = (self.definition.as_ref())
            .is_some_and(|(_, old)| old.flux == new.flux && old.is_active);
        if !has_same_runs {
            self.repeatable_after_ns = task.updated_ns.unwrap_or(task.created_ns);
            let buckets = ScriptBuckets::find(&new.flux, now_ns).unwrap_or_default();
            self.buckets = [buckets.reads, buckets.writes]
                .map(|list| list.into_iter().map(as_measurement).collect());
            (self.footprint, self.lag) = Default::default();
        }
        self.definition = Some((task.revision, Arc::new(new.clone())));
        self.times = task_script::run_times(task).ok().flatten();
        (self.offset_ns, self.progress) = (new.offset_ns, None);
    }

    fn due_ns(&self, scheduled_for_ns: i64) -> i64 {
        scheduled_for_ns.saturating_add(self.offset_ns)
    }

    /// The scheduled time of the next run to repeat.
    fn next_repeat_ns(&self, round: &Round<'_>) -> Option<i64> {
        let oldest_due_ns = round.now_ns.saturating_sub(round.catch_up_ns);
        let after_ns = self
            .repeating
            .as_ref()?
            .after_ns
            .max(oldest_due_ns)
            .saturating_sub(self.offset_ns);
        let next_ns = self
            .times
            .as_ref()?
            .after(after_ns.max(self.repeatable_after_ns))?;
        (next_ns
            <= self
                .progress?
                .0
                .min(round.now_ns.saturating_sub(self.offset_ns)))
        .then_some(next_ns)
    }

    /// The next run of the schedule. Repeats come first, so that a later result is written last.
    fn next_run(&self, round: &Round<'_>) -> Option<PlannedRun> {
        let (scheduled_for_ns, cause) = if let Some(repeat_ns) = self.next_repeat_ns(round) {
            (
                repeat_ns,
                RunCause::LatePoints(self.repeating.as_ref()?.arrivals.clone()),
            )
        } else {
            let newest_ns = round.ready_ns.saturating_sub(self.offset_ns);
            let (first_ns, skipped) =
                self.times
                    .as_ref()?
                    .catch_up(self.progress?.1?, newest_ns, round.catch_up_ns)?;
            (first_ns, RunCause::Schedule { skipped })
        };
        Some(PlannedRun {
            scheduled_for_ns,
            cause,
        })
    }

    /// Notes whether the task is gaining on its schedule with a run that begins now.
    fn track_lag(&mut self, scheduled_for_ns: i64, has_skipped: bool, now_ns: i64) {
        let next_ns = self
            .times
            .as_ref()
            .and_then(|times| times.after(scheduled_for_ns));
        let interval_ns = next_ns.map_or(i64::MAX, |ns| ns - scheduled_for_ns);
        let lag_ns = now_ns.saturating_sub(self.due_ns(scheduled_for_ns));
        let is_losing = has_skipped || lag_ns > self.lag.0.max(interval_ns);
        self.lag = (
            lag_ns,
            if is_losing {
                self.lag.1.saturating_add(1)
            } else {
                0
            },
        );
    }

    /// Stores a run. Returns false if that fails.
    fn save(&self, run: FinishedRun, completes: bool, context: &JobContext) -> bool {
        let (statistics, task) = (&context.statistics.tasks, ResourceId(self.id));
        statistics.runs.add(1);
        if let Some(error) = &run.error {
            statistics.failed.add(1);
            tracing::warn!(%task, error, "task failed");
        }
        if run.skipped > 0 {
            statistics.skipped.add(run.skipped);
            tracing::warn!(%task, runs = run.skipped, "task skipped runs that are too old");
        }
        let change = TaskChange::FinishRuns {
            completed_ns: completes.then_some(run.scheduled_for_ns),
            runs: vec![run],
        };
        let saved = apply(self.id, change, &context.engine, &context.changes);
        saved.inspect_err(|error| tracing::warn!(%task, %error, "cannot save the run of a task; it will be repeated")).is_ok()
    }
}

impl Job for TaskJob {
    type Id = u64;
    type Run = PlannedRun;
    /// With the time at which the run began.
    type Outcome = (PlannedRun, i64, Option<RunResult>);

    const NAME: &'static str = "tasks";
    const FOLLOWS_WRITERS: bool = false;
    /// Tasks can be due every second, and clients wait for the runs that they request.
    const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);

    fn changed_ids(known: &[u64], schema: &Schema) -> Option<Vec<u64>> {
        let ids = || schema.organization.tasks.keys();
        ids().ne(known).then(|| ids().copied().collect())
    }

    fn load(id: &u64) -> Result<Self, String> {
        Ok(Self {
            id: *id,
            begun_ns: i64::MIN,
            ..Self::default()
        })
    }

    fn follow(&mut self, attempts: &mut Attempts, engine: &Engine) -> bool {
        let (revision, now_ns) = (
            self.definition.as_ref().map(|(revision, _)| *revision),
            engine.now_ns(),
        );
        let stored = engine.with_schema(|schema| {
            let task = schema.organization.tasks.get(&self.id)?;
            self.requested = task.requested.first().cloned();
            let has_failed = task
                .finished
                .last()
                .and_then(|run| run.error.as_deref())
                .is_some_and(|error| error != CANCELED);
            let changed = (revision != Some(task.revision)).then(|| task.clone());
            Some((
                task.latest_completed_ns,
                task.definition.is_active,
                has_failed,
                changed,
            ))
        });
        let Some((completed_ns, is_active, has_failed, changed)) = stored else {
            return false;
        };
        if let Some(task) = &changed {
            self.revise(task, now_ns);
            // The change may have removed the cause of the failures, so a retry is due at once.
            attempts.record(Verdict::Advance);
        }
        if self
            .progress
            .is_none_or(|(known_ns, _)| known_ns != completed_ns)
        {
            // A run in the future comes from a wrong clock, unless a negative offset explains it.
            let after_ns = completed_ns.min(now_ns.saturating_sub(self.offset_ns.min(0)));
            self.progress = Some((
                completed_ns,
                self.times.as_ref().and_then(|times| times.after(after_ns)),
            ));
            self.begun_ns = self.begun_ns.max(completed_ns);
        }
        self.is_failing = is_active && (has_failed || self.times.is_none());
        changed.is_some()
    }

    fn usage(&self) -> TableUsage<'_> {
        let [reads, writes] = self
            .buckets
            .each_ref()
            .map(|buckets| buckets.iter().collect());
        TableUsage {
            reads,
            writes,
            patterns: &[],
        }
    }

    fn pending(&mut self, attempts: &Attempts, round: &Round<'_>) -> Pending {
        if attempts.running_since_ns.is_none() {
            if let Some(missed) = self.missed.take() {
                missed.add_to(&mut self.repeating);
            }
            if self.next_repeat_ns(round).is_none() {
                self.repeating = None;
            }
        }
        let next_ns = self.next_repeat_ns(round).or_else(|| self.progress?.1);
        let due_ns = next_ns.map(|ns| self.due_ns(ns));
        // A reader waits only for the results that it would have seen if both tasks had been on time.
        let is_catching_up = !attempts.is_backing_off() && self.lag.1 < MAX_LOSING_RUNS;
        let until_ns = attempts.running_since_ns.unwrap_or(i64::MAX);
        Pending {
            due_ns,
            holds_back: due_ns
                .filter(|_| is_catching_up)
                .map(|ns| ns.saturating_add(1)..until_ns),
        }
    }

    fn plan(
        &mut self,
        attempts: &Attempts,
        wait_from_ns: Option<i64>,
        round: &Round<'_>,
    ) -> Option<PlannedRun> {
        let is_backing_off = attempts.is_backing_off();
        let first_ns = self.next_repeat_ns(round).or_else(|| self.progress?.1);
        let is_free =
            first_ns.is_some_and(|ns| wait_from_ns.is_none_or(|from_ns| self.due_ns(ns) < from_ns));
        let scheduled = (is_free && !is_backing_off)
            .then(|| self.next_run(round))
            .flatten();
        let requested = self.requested.clone().filter(|request| {
            request.requested_ns <= round.ready_ns && !(is_backing_off && self.is_unsaved)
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
        let (context, (revision, task)) = (context.clone(), self.definition.clone()?);
        let stored = context
            .engine
            .with_schema(|schema| Some(schema.organization.tasks.get(&self.id)?.revision));
        (stored == Some(revision)).then_some(())?;
        let now_ns = context.engine.now_ns();
        self.was_last_run_requested = matches!(run.cause, RunCause::Request(_));
        if let RunCause::Schedule { skipped } = run.cause {
            self.begun_ns = self.begun_ns.max(run.scheduled_for_ns);
            self.track_lag(run.scheduled_for_ns, skipped > 0, now_ns);
        }
        Some(async move {
            let result = runner::run(&task, &run, &context).await;
            (run, now_ns, result)
        })
    }

    fn finish(
        &mut self,
        (run, started_ns, result): Self::Outcome,
        _attempts: &Attempts,
        context: &JobContext,
    ) -> Verdict {
        let due_ns = self.due_ns(run.scheduled_for_ns);
        let is_retried = matches!(&result, Some((_, Err(failure))) if failure.may_succeed_later);
        if let (RunCause::LatePoints(_), Some(late), false) =
            (&run.cause, &mut self.repeating, is_retried)
        {
            late.after_ns = due_ns;
        }
        let Some((mut footprint, result)) = result else {
            return Verdict::Advance;
        };
        let mut record = FinishedRun {
            id: auth::generate_id().0,
            scheduled_for_ns: run.scheduled_for_ns,
            requested_ns: None,
            started_ns,
            finished_ns: context.engine.now_ns(),
            skipped: 0,
            error: result.err().map(|failure| {
                failure.message[..failure.message.floor_char_boundary(MAX_ERROR_BYTES)].to_string()
            }),
        };
        let writes = std::mem::take(&mut footprint.writes);
        match &run.cause {
            // The retry skips the same runs.
            RunCause::Schedule { skipped } => {
                record.skipped = if is_retried { 0 } else { *skipped }
            }
            RunCause::Request(request) => {
                (record.id, record.requested_ns) = (request.id, Some(request.requested_ns))
            }
            RunCause::LatePoints(_) => context
                .late_points
                .pass_on::<Self>(writes.into_iter(), due_ns),
        }
        self.footprint = record.error.is_none().then_some(footprint);
        let completes = matches!(run.cause, RunCause::Schedule { .. }) && !is_retried;
        self.is_unsaved = !self.save(record, completes, context);
        match run.cause {
            _ if self.is_unsaved => Verdict::Retry,
            RunCause::Request(_) => Verdict::Neither,
            _ if is_retried => Verdict::Retry,
            _ => Verdict::Advance,
        }
    }

    fn missed_since(&self, arrivals: &Arrivals, _engine: &Engine) -> Option<i64> {
        let missed = arrivals.iter().filter(|(table, arrival)| {
            arrival.written_ns < self.due_ns(self.begun_ns)
                && (self.footprint.as_ref())
                    .is_none_or(|footprint| footprint.read_times(table).next().is_some())
        });
        missed.map(|(_, arrival)| arrival.written_ns).min()
    }

    fn rewind(&mut self, after_ns: i64, arrivals: Option<&Arrivals>) {
        let arrivals = arrivals.cloned();
        LateRuns { after_ns, arrivals }.add_to(&mut self.missed);
    }

    fn unsettled_ns(&self) -> Option<i64> {
        self.missed
            .iter()
            .chain(&self.repeating)
            .map(|late| late.after_ns)
            .min()
    }

    fn step_down(&mut self) {
        (self.missed, self.repeating, self.footprint, self.lag) = Default::default();
    }

    fn report(jobs: &JobTable<Self>, lag_ns: Option<u64>, statistics: &Statistics) {
        let failing = jobs
            .entries
            .iter()
            .filter(|entry| lag_ns.is_some() && entry.job.is_failing);
        statistics.tasks.failing.set(failing.count() as u64);
        statistics.tasks.lag_ns.set(lag_ns.unwrap_or(0));
    }
}
