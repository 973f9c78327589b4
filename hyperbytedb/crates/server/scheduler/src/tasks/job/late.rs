//! How a task follows late writes: an alert looks back, and most other tasks repeat their runs.

use services::statements::Footprint;
use storage::{Engine, Outdated, OutdatedReason, TableName, TimeSpan, WrittenTimes};

use super::TaskJob;
use crate::job::{JobContext, PlanningRound};
use crate::late_points::{self, Arrivals};
use crate::late_writes::{JobKey, LateWrites};
use crate::stale::ledger::Finding;
use crate::stale::{Lane, Pass, StepEnd};
use crate::tasks::repeats::{StepVerdict, TaskStep};
use crate::tasks::runner::{Execution, PlannedRun, RunCause};

/// A pass tries this many runs in a row that have points but no results, before it leaps to the newest run.
const MAX_EMPTY_TRIALS: u32 = 1000;
/// A task that never succeeds must not collect them for ever.
const MAX_OUTDATED_SOURCES: usize = 256;

impl TaskJob {
    /// A request cannot be taken back, and an alert's run does nothing once a later one has stored its state.
    pub(super) fn repeats_for_late_points(&self) -> bool {
        !self.features.sends && !self.features.alerts
    }

    /// A check's level is a tag, so its repeat adds a second status. That is worth it only for the points of other members.
    fn is_roll_up(&self) -> bool {
        self.repeats_for_late_points() && !self.features.checks
    }

    /// Keeps the writes that lie before the `now()` of a run which has started.
    pub(super) fn keep_late_part(&mut self, writes: &LateWrites, round: &PlanningRound<'_>) {
        let is_alert = self.features.alerts;
        let follows_writes = self.times.is_some() && (is_alert || self.is_roll_up());
        if !follows_writes || self.stale.has_caused(writes) {
            return;
        }
        if !writes.outdated_by.is_empty() {
            if self.is_roll_up() && self.outdated_sources.len() < MAX_OUTDATED_SOURCES {
                self.outdated_sources.push(writes.clone());
            }
            return;
        }

        let passed = TimeSpan::new(i64::MIN, self.latest_started_ns.saturating_sub(1));
        let mut late = writes.times.select(passed, |table| self.may_read(table));
        if !is_alert {
            return self
                .stale
                .add_writes(&writes.with_times(late), round.now_ns);
        }

        // A sensor whose clock is years behind must not make every run look back.
        let oldest_ns = passed.last.saturating_sub(self.catch_up_ns(round));
        late = late.select(TimeSpan::new(oldest_ns, passed.last), |_| true);
        if let Some(first_ns) = late.spans().map(|span| span.first).min() {
            self.unseen.add(self.due_ns(first_ns));
            self.unseen.add_writes(&late);
        }
    }

    fn report_outdated_source(&mut self, source: &LateWrites, context: &JobContext) {
        let (Some(times), Some(footprint)) = (&self.times, &self.footprint) else {
            return;
        };
        let since_creation = TimeSpan::new(self.created_ns, i64::MAX);
        let read = source
            .times
            .select(since_creation, |table| self.may_read(table));
        let Some(points) = read.spans().reduce(TimeSpan::hull) else {
            return;
        };

        let runs = times.after(points.first).zip(times.after(points.last));
        if let Some((first_ns, last_ns)) = runs {
            let runs = self.runs(first_ns, last_ns);
            let finding = Finding::Outdated(Outdated {
                causes: source.outdated_by.clone(),
                ..outdated(
                    runs,
                    OutdatedReason::SourceOutdated,
                    footprint,
                    &context.engine,
                )
            });
            let mut results = WrittenTimes::default();
            for table in &self.written_tables {
                results.add(table, [points]);
            }
            self.stale
                .add_finding(finding, &source.with_times(results), context);
        }
    }

    /// Before a run has succeeded, the task may read anything.
    pub(super) fn may_read(&self, table: &TableName) -> bool {
        (self.footprint.as_ref())
            .is_none_or(|footprint| footprint.read_times(table).next().is_some())
    }

    /// Makes the runs stale that were due after `written_ns`, and have read the times of `arrivals`.
    pub(super) fn add_arrivals(&mut self, written_ns: i64, arrivals: Option<&Arrivals>) {
        if self.features.alerts {
            self.unseen.add(written_ns);
        } else if self.repeats_for_late_points() {
            let reached_ns = written_ns
                .saturating_sub(self.offset_ns)
                .max(self.repeatable_after_ns);
            self.stale
                .add_arrivals(arrivals.map(late_points::times), written_ns, reached_ns);
        }
    }

    /// Makes the runs from the next one up to `first_ns` stale, which the schedule skips. Returns false if that fails.
    pub(super) fn add_missed(&self, first_ns: i64, context: &JobContext) -> bool {
        // The runs that were made before the clock was set back have their results.
        let next_ns = self.progress.and_then(|progress| progress.next_ns);
        let from_ns = next_ns
            .unwrap_or(first_ns)
            .max(self.latest_started_ns.saturating_add(1));
        from_ns >= first_ns
            || !self.is_roll_up()
            || self
                .stale
                .add_missed(TimeSpan::new(from_ns, first_ns - 1), context)
    }

    /// Only the first run for a scheduled time reads the expired points that were kept for it.
    pub(super) fn reads_expired(&self, run: &PlannedRun, engine: &Engine) -> bool {
        let is_first = match &run.cause {
            RunCause::Schedule { .. } => true,
            RunCause::Repeat(step) => step.progress.is_missed,
            RunCause::Request(_) => false,
        };
        is_first
            && self
                .kept_sources
                .have_expired(Some(run.scheduled_for_ns), engine)
    }

    /// Begins and ends passes, while no run is in progress.
    pub(super) fn update_passes(&mut self, round: &PlanningRound<'_>) {
        if self.footprint.is_some() {
            for source in std::mem::take(&mut self.outdated_sources) {
                self.report_outdated_source(&source, round.context);
            }
        }

        self.stale
            .begin_passes(self.period_ns(), self.newest_ns(round), round);
        for lane in [Lane::Recent, Lane::Old] {
            let waits_for_activation = lane == Lane::Old && self.times.is_none();
            let has_ended =
                self.stale.pass(lane).is_some() && self.next_repeat_ns(lane, round).is_none();
            if has_ended && !waits_for_activation {
                self.stale.end_step(lane, StepEnd::default(), round.context);
            }
        }
    }

    /// The time between the latest run and the next.
    fn period_ns(&self) -> i64 {
        let latest_ns = self.latest_started_ns;
        let next_ns = self.times.as_ref().and_then(|times| times.after(latest_ns));
        next_ns.map_or(i64::MAX, |ns| ns.saturating_sub(latest_ns))
    }

    /// The scheduled time of the newest run that can be repeated.
    fn newest_ns(&self, round: &PlanningRound<'_>) -> i64 {
        let completed_ns = self
            .progress
            .map_or(i64::MIN, |progress| progress.completed_ns);
        completed_ns.min(round.now_ns.saturating_sub(self.offset_ns))
    }

    /// The scheduled time of the first run that a pass has yet to try.
    pub(super) fn first_untried_ns(&self, pass: &Pass) -> Option<i64> {
        let progress = &pass.progress;
        let whole_ns = progress.whole.map(|times| times.first.saturating_sub(1));
        let start_ns = || {
            progress
                .points
                .spans()
                .map(|span| span.first)
                .chain(whole_ns)
                .min()
        };
        let after_ns = progress.reached_ns.or_else(start_ns)?.max(self.created_ns);
        self.times
            .as_ref()
            .filter(|_| self.repeats_for_late_points())?
            .after(after_ns)
    }

    /// The scheduled time of the next run to repeat.
    pub(super) fn next_repeat_ns(&self, lane: Lane, round: &PlanningRound<'_>) -> Option<i64> {
        let next_ns = self.first_untried_ns(self.stale.pass(lane)?)?;
        (next_ns <= self.newest_ns(round)).then_some(next_ns)
    }

    pub(super) fn next_step(&self, lane: Lane, round: &PlanningRound<'_>) -> Option<PlannedRun> {
        let run_ns = self.next_repeat_ns(lane, round)?;
        let pass = self.stale.pass(lane)?;
        let newest_ns = self.newest_ns(round);
        let step = TaskStep {
            job: self.stale.job().clone(),
            lane,
            progress: pass.progress.clone(),
            has_arrivals: pass.has_arrivals,
            written_ns: pass.cause.until_ns,
            run_ns,
            next_ns: self.times.as_ref()?.after(run_ns),
            newest_ns,
            offset_ns: self.offset_ns,
            repeatable_after_ns: self.repeatable_after_ns,
            varying: self.is_roll_up().then(|| self.varying.clone()),
            tries_empty_runs: self.empty_trials < MAX_EMPTY_TRIALS,
        };
        Some(PlannedRun {
            scheduled_for_ns: run_ns,
            cause: RunCause::Repeat(Box::new(step)),
        })
    }

    /// The own times of some runs. They reach up to the next run, so that those of neighbours touch.
    fn runs(&self, first_ns: i64, last_ns: i64) -> TimeSpan {
        let next_ns = self.times.as_ref().and_then(|times| times.after(last_ns));
        TimeSpan::new(first_ns, next_ns.map_or(last_ns, |ns| ns - 1))
    }

    /// Where the runs from `first_ns` to `last_ns` have their results. If the first has found none, because it has failed or
    /// its points are gone, they are taken to lie within its range, in the tables that other runs have written.
    fn results_of(&self, first: &Footprint, first_ns: i64, last_ns: i64) -> WrittenTimes {
        let mut results = WrittenTimes::default();
        for (table, times) in &first.writes {
            let last = times.last.saturating_add(last_ns.saturating_sub(first_ns));
            results.add(table, [TimeSpan::new(times.first, last)]);
        }

        if let Some(start_ns) = first.read_from_ns().filter(|_| results.is_empty()) {
            for table in &self.written_tables {
                results.add(table, [TimeSpan::new(start_ns, last_ns)]);
            }
        }
        results
    }

    /// Goes on after a step that its trial has ended.
    pub(super) fn pass_trial(
        &mut self,
        step: &TaskStep,
        verdict: &StepVerdict,
        trial: Footprint,
        context: &JobContext,
    ) {
        let mut end = StepEnd::default();
        let (reached_ns, finding) = match *verdict {
            StepVerdict::Needless(last_ns) => (last_ns, None),
            StepVerdict::Refused(last_ns, reason) => {
                end.outdated_results = self.results_of(&trial, step.run_ns, last_ns);
                (
                    last_ns,
                    Some(Finding::Outdated(outdated(
                        self.runs(step.run_ns, last_ns),
                        reason,
                        &trial,
                        &context.engine,
                    ))),
                )
            }
            StepVerdict::Repeat => (
                step.run_ns,
                Some(Finding::Computed(self.runs(step.run_ns, step.run_ns), None)),
            ),
        };
        end.reached_ns = Some(reached_ns);
        end.findings.extend(finding);
        self.stale.end_step(step.lane, end, context);

        let is_empty = reached_ns == step.run_ns && trial.writes.is_empty();
        self.empty_trials = if is_empty { self.empty_trials + 1 } else { 0 };
        // After a restart, this spares further trials for the tables that the task does not read.
        self.footprint = self.footprint.take().or(Some(trial));
    }

    /// Tells the pass or the other jobs of a run's results. The state of an alert is no job's source.
    pub(super) fn report_results(
        &mut self,
        run: &PlannedRun,
        execution: &Execution,
        context: &JobContext,
    ) {
        if self.features.alerts {
            return;
        }

        let writes = &execution.footprint.writes;
        let mut results = WrittenTimes::default();
        for (table, times) in writes {
            results.add(table, [*times]);
        }

        if !writes.is_empty() {
            self.written_tables = writes.keys().cloned().collect();
        }

        let run_ns = run.scheduled_for_ns;
        let times = self.runs(run_ns, run_ns);
        let RunCause::Repeat(step) = &run.cause else {
            if matches!(run.cause, RunCause::Request(_)) && execution.result.is_ok() {
                self.stale
                    .add_finding(Finding::Requested(times), &LateWrites::default(), context);
            }
            let cause = LateWrites::certain(WrittenTimes::default(), context.engine.now_ns());
            let results = cause.passed_on(JobKey::new(self.stale.job()), results);
            return context.write_inboxes.report(&results, None);
        };

        if step.has_arrivals {
            let writes = writes.iter().map(|(table, times)| (table.clone(), *times));
            context
                .late_points
                .report_writes(writes, self.due_ns(run_ns));
        }
        // The error may quote a value, so only the record of the run has it.
        let failed = |reason| {
            Finding::Outdated(outdated(
                times,
                reason,
                &execution.footprint,
                &context.engine,
            ))
        };
        let finding = match &execution.result {
            Ok(()) => Finding::Computed(times, None),
            Err(failure) if failure.may_succeed_later => failed(OutdatedReason::Failing),
            Err(_) => failed(OutdatedReason::Failed),
        };
        // A script that fails for good before it has read anything would fail in every other run too.
        let is_hopeless =
            execution.footprint.read_from_ns().is_none() && !execution.may_succeed_later();
        let end = StepEnd {
            reached_ns: Some(if is_hopeless { step.newest_ns } else { run_ns }),
            outdated_results: if finding.is_outdated() {
                self.results_of(&execution.footprint, run_ns, run_ns)
            } else {
                WrittenTimes::default()
            },
            findings: vec![finding],
            results,
        };
        self.stale.end_step(step.lane, end, context);
    }
}

/// An entry of the ledger, which ends when the last point that its runs read has expired.
fn outdated(times: TimeSpan, reason: OutdatedReason, run: &Footprint, engine: &Engine) -> Outdated {
    let duration_ns = engine.with_schema(|schema| run.shortest_duration_ns(schema));
    Outdated {
        times,
        measurement: None,
        reason,
        error: None,
        until_ns: times.last.saturating_add(duration_ns),
        causes: Vec::new(),
    }
}
