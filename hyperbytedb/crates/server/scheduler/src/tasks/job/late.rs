//! How a task follows late writes: an alert looks back, and most other tasks repeat their runs.

use std::collections::HashMap;

use services::statements::Footprint;
use storage::{TableName, TimeSpan, WrittenTimes};

use super::TaskJob;
use crate::job::{JobContext, PlanningRound};
use crate::late_points::Arrivals;
use crate::late_writes::{JobKey, LateWrites};
use crate::tasks::repeats::RunsToRepeat;
use crate::tasks::runner::{PlannedRun, RunCause};

impl TaskJob {
    /// Keeps the writes that lie before the `now()` of a run which has started.
    pub(super) fn keep_late_part(&mut self, writes: &LateWrites, round: &PlanningRound<'_>) {
        let is_alert = self.features.alerts;
        // A check's level is a tag. Its repeat, like one with other times, would write beside the first results.
        let overwrites_results = !self.features.checks && !self.features.has_varying_times;
        let repeats = self.repeats_for_late_points() && overwrites_results;
        let follows_writes = self.times.is_some() && (is_alert || repeats);
        if !follows_writes || writes.via.contains(&JobKey::new(&self.id)) {
            return;
        }

        let passed = TimeSpan::new(i64::MIN, self.latest_started_ns.saturating_sub(1));
        let mut late = writes.times.select(passed, |table| self.may_read(table));
        if !is_alert {
            return self.gathering.add(&writes.with_times(late), round.now_ns);
        }

        // A sensor whose clock is years behind must not make every run look back.
        let oldest_ns = passed.last.saturating_sub(self.catch_up_ns(round));
        late = late.select(TimeSpan::new(oldest_ns, passed.last), |_| true);
        if let Some(first_ns) = late.spans().map(|span| span.first).min() {
            self.unseen.add(self.due_ns(first_ns));
            self.unseen.add_writes(&late);
        }
    }

    /// Before a run has succeeded, the task may read anything.
    pub(super) fn may_read(&self, table: &TableName) -> bool {
        (self.footprint.as_ref())
            .is_none_or(|footprint| footprint.read_times(table).next().is_some())
    }

    /// Begins and ends repeats, while no run is in progress.
    pub(super) fn update_repeats(&mut self, round: &PlanningRound<'_>) {
        if self.repeating.is_none()
            && let Some((writes, _)) = self.gathering.begin_repeat(self.period_ns(), round.now_ns)
            && let Some(first_ns) = writes.times.spans().map(|span| span.first).min()
        {
            RunsToRepeat::new(self.due_ns(first_ns), Some(Arrivals::new()), writes)
                .add_to(&mut self.repeating);
        }
        if let Some(missed) = self.missed.take() {
            missed.add_to(&mut self.repeating);
        }

        if self.next_repeat_ns(round).is_none() {
            self.repeating = None;
            self.gathering.end_repeat();
        }
    }

    /// The time between the latest run and the next.
    fn period_ns(&self) -> i64 {
        let latest_ns = self.latest_started_ns;
        let next_ns = self.times.as_ref().and_then(|times| times.after(latest_ns));
        next_ns.map_or(i64::MAX, |ns| ns.saturating_sub(latest_ns))
    }

    /// Goes on after a repeat. `needless` is what the run would have done, if the late points do not concern it.
    pub(super) fn pass_repeat(&mut self, due_ns: i64, needless: Option<Footprint>) {
        let newest_ns = self.progress.map(|progress| progress.completed_ns);
        let Some(repeating) = &mut self.repeating else {
            return;
        };

        let leap_ns = needless
            .as_ref()
            .zip(newest_ns)
            .map_or(i64::MIN, |(run, newest_ns)| {
                repeating.leap_ns(run, newest_ns)
            });
        repeating.after_ns = due_ns.max(leap_ns.saturating_add(self.offset_ns));

        // After a restart, this spares further trials for the tables that the task does not read.
        self.footprint = self.footprint.take().or(needless);
    }

    /// Tells the other jobs of a run's results, which may be late for them. The state of an alert is no job's source.
    pub(super) fn report_results(
        &mut self,
        run: &PlannedRun,
        writes: HashMap<TableName, TimeSpan>,
        context: &JobContext,
    ) {
        if self.features.alerts {
            return;
        }

        let mut results = WrittenTimes::default();
        for (table, times) in &writes {
            results.add(table, [*times]);
        }

        let mut cause = &LateWrites::default();
        if let RunCause::LatePoints { runs, due_ns } = &run.cause {
            if let Some(repeating) = &mut self.repeating {
                repeating.overwritten.merge(&results);
            }
            if runs.has_arrivals() {
                let late_points = &context.late_points;
                late_points.report_writes::<Self>(writes.into_iter(), *due_ns);
            }
            // Each of the two causes ends a cycle in its own way, so neither may lead to the other.
            if runs.writes.times.is_empty() {
                return;
            }
            cause = &runs.writes;
        }
        let results = cause.passed_on(JobKey::new(&self.id), results);
        context.write_inboxes.report(&results, None);
    }
}
