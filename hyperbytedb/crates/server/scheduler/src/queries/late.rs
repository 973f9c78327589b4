//! How a continuous query learns of its stale ranges, and works through them.

use std::ops::Range;
use std::time::Duration;

use storage::{Engine, Outdated, OutdatedReason, TableName, TimeSpan};

use super::QueryJob;
use super::dependence::{dependent_intervals, late_part};
use super::repeats::{RepeatStep, StepPlanner, outdated, to_range, to_span};
use super::runner::RunFailure;
use super::sources::result_times;
use crate::backfill::next_step_size;
use crate::job::{JobContext, PlanningRound};
use crate::late_points::{self, Arrivals};
use crate::late_writes::{JobKey, LateWrites};
use crate::stale::Lane;
use crate::stale::decision::disjoint;
use crate::stale::ledger::{Finding, is_current};

/// The intervals in the first step. Everyday lateness then needs only one.
pub const FIRST_STEP_SIZE: i64 = 64;

impl QueryJob {
    /// From the first interval that the query has computed, up to the first whose final run has not started. Backfills are
    /// only looked up if the caller has a use for earlier times than the query's creation, beginning at `from_ns`.
    pub(super) fn finished(&self, from_ns: i64, engine: &Engine) -> Range<i64> {
        let schedule = &self.definition.schedule;
        let created_ns = self.id.created_ns();
        // The checkpoint lies in the future if the clock was set back.
        let checkpoint = self.recorded_run(engine).max(self.started);
        let newest = checkpoint.map_or(created_ns, |time| time.min(engine.now_ns()));

        if from_ns >= created_ns {
            return schedule.interval_start(created_ns)..schedule.interval_start(newest);
        }

        let ledger = engine.job_ledger(self.stale.job());
        let backfilled = ledger
            .backfilled
            .iter()
            .map(|backfilled| backfilled.times.first);
        let oldest = backfilled
            .chain(self.backfill_start_ns(engine))
            .fold(created_ns, i64::min);
        schedule.interval_start(oldest)..schedule.interval_start(newest)
    }

    /// The ledger lacks a backfill of an earlier release, whose intervals must at least be reported.
    fn backfill_start_ns(&self, engine: &Engine) -> Option<i64> {
        engine.with_schema(|schema| {
            let backfills = &schema.databases.get(&self.id.database)?.backfills;
            let backfill = backfills
                .iter()
                .find(|backfill| backfill.query == self.id.query.name)?;
            Some(backfill.progress.times?.0)
        })
    }

    pub(super) fn keep_late_part(&mut self, writes: &LateWrites, round: &PlanningRound<'_>) {
        if self.stale.has_caused(writes) {
            return;
        }

        let engine = &round.context.engine;
        let first_ns = writes
            .times
            .spans()
            .map(|span| span.first)
            .fold(i64::MAX, i64::min);
        let finished = self.finished(first_ns, engine);
        if !writes.outdated_by.is_empty() {
            return self.report_outdated_source(writes, finished.start, round);
        }
        let late = late_part(&self.definition, &writes.times, &finished, engine);
        self.stale
            .add_writes(&writes.with_times(late), round.now_ns);
    }

    /// The intervals that have not ended yet will read those results too.
    fn report_outdated_source(
        &mut self,
        source: &LateWrites,
        first_ns: i64,
        round: &PlanningRound<'_>,
    ) {
        let (definition, engine) = (&self.definition, &round.context.engine);
        let begun = first_ns..definition.schedule.interval_end(round.now_ns);
        let read = late_part(definition, &source.times, &begun, engine);

        let dependent = read
            .spans()
            .map(|times| dependent_intervals(definition, times).intersect(to_span(&begun)));
        for times in disjoint(dependent) {
            let finding = Outdated {
                causes: source.outdated_by.clone(),
                ..outdated(
                    definition,
                    times,
                    None,
                    OutdatedReason::SourceOutdated,
                    engine,
                )
            };
            let results = result_times(definition, &[to_range(times)], engine);
            self.stale.add_finding(
                Finding::Outdated(finding),
                &source.with_times(results),
                round.context,
            );
        }
    }

    /// Tells the readers of the query's outdated results again, in case a crash or a change of leader came before they had
    /// stored that.
    pub(super) fn remind_readers(&self, context: &JobContext) {
        let (engine, job) = (&context.engine, self.stale.job());
        for entry in &engine.job_ledger(job).outdated {
            if entry.reason == OutdatedReason::ReadsOwnResults || !is_current(entry, engine) {
                continue;
            }

            let results = result_times(&self.definition, &[to_range(entry.times)], engine);
            let is_concerned = |table: &TableName| {
                entry
                    .measurement
                    .as_ref()
                    .is_none_or(|name| *name == table.measurement)
            };
            let mut outdated = LateWrites::default().passed_on(
                JobKey::new(job),
                results.select(TimeSpan::ALL, is_concerned),
            );
            outdated.outdated_by = match &entry.causes[..] {
                [] => vec![(job.clone(), entry.times)],
                causes => causes.to_vec(),
            };
            context.write_inboxes.report(&outdated, None);
        }
    }

    /// Makes the intervals stale whose runs were due after `written_ns`, and have read the times of `arrivals`.
    pub(super) fn add_arrivals(&mut self, written_ns: i64, arrivals: Option<&Arrivals>) {
        let schedule = &self.definition.schedule;
        let due = schedule.next_due(schedule.checkpoint_for(written_ns));
        let first_run = schedule.run_range(due, due);
        let start =
            first_run.map_or_else(|| schedule.interval_start(written_ns), |times| times.start);
        self.stale
            .add_arrivals(arrivals.map(late_points::times), written_ns, start);
    }

    /// The next step of a lane that has something to compute.
    pub(super) fn plan_step(&mut self, lane: Lane, context: &JobContext) -> Option<RepeatStep> {
        let engine = &context.engine;
        let pass = self.stale.pass(lane)?;
        let planner = StepPlanner {
            id: &self.id,
            definition: &self.definition,
            engine,
            finished: self.finished(i64::MIN, engine),
        };

        let step = planner.plan(lane, pass, self.step_size);
        if step.parts.is_empty() {
            self.stale.end_step(lane, step.end(None, engine), context);
            return None;
        }
        Some(step)
    }

    pub(super) fn end_step(
        &mut self,
        step: RepeatStep,
        failure: Option<&RunFailure>,
        elapsed: Duration,
        context: &JobContext,
    ) {
        let is_retried = failure.is_some_and(|failure| !failure.is_permanent());
        if is_retried && step.size > 1 {
            // The step may have been too large.
            self.step_size = step.size / 2;
            return;
        }
        if step.size >= self.step_size {
            self.step_size = next_step_size(step.size, elapsed);
        }

        let reason = if is_retried {
            OutdatedReason::Failing
        } else {
            OutdatedReason::Failed
        };
        let failure = failure.map(|failure| (reason, failure.message.as_str()));
        self.stale
            .end_step(step.lane, step.end(failure, &context.engine), context);
    }

    /// A regular run with `RESAMPLE … FOR` may have computed outdated intervals again.
    pub(super) fn note_computed(&mut self, times: TimeSpan, context: &JobContext) {
        let ledger = context.engine.job_ledger(self.stale.job());
        if ledger
            .outdated
            .iter()
            .any(|outdated| outdated.times.overlaps(times))
        {
            self.stale.add_finding(
                Finding::Computed(times, None),
                &LateWrites::default(),
                context,
            );
        }
    }
}
