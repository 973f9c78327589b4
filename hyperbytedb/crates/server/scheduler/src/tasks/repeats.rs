//! Decides about one step of a task's pass, which is one run. A task's own times are the scheduled times of its runs.
//!
//! A script does not state its ranges, so the runs are tried one by one, from the first that can have missed a point.
//! Ranges move forward with `now()`. Once a run has no use for the late points, the search therefore leaps to the next of
//! them.
//!
//! Several runs may write the same point, such as today's total, and the newest of them must have the last word. A repeat
//! therefore leaves out the points that the next run writes too. A later run is repeated if the pass has overwritten its
//! results all the same, and the newest run is always tried.

use std::sync::Arc;

use services::statements::Footprint;
use storage::{Engine, JobId, OutdatedReason, PassProgress, PastDelete, Policy, TimeSpan};
use task_script::VaryingColumns;

use crate::stale::Lane;
use crate::stale::decision::{self, Dependence, History};

/// A run of a pass. Times are scheduled times, in nanoseconds since 1970.
pub struct TaskStep {
    pub job: JobId,
    pub lane: Lane,
    pub progress: PassProgress,
    pub has_arrivals: bool,
    /// A time by which the late points had all been written.
    pub written_ns: i64,
    pub run_ns: i64,
    /// The run after this one, which may lie in the future.
    pub next_ns: Option<i64>,
    pub newest_ns: i64,
    pub offset_ns: i64,
    /// The runs up to this time had another script, or were not made.
    pub repeatable_after_ns: i64,
    /// `None` for a check, which may add a second status.
    pub varying: Option<Arc<VaryingColumns>>,
    /// False once the search for a run that shares a point with the repeats has taken too long.
    pub tries_empty_runs: bool,
}

pub enum StepVerdict {
    /// The runs up to this time need no repeat.
    Needless(i64),
    /// The runs up to this time keep their results.
    Refused(i64, OutdatedReason),
    Repeat,
}

struct RunDependence<'a> {
    step: &'a TaskStep,
    run: &'a Footprint,
}

impl Dependence for RunDependence<'_> {
    /// A delete that only a later run would notice counts too, because that run could not restore a point that both write.
    fn reading(&self, delete: &PastDelete) -> Option<TimeSpan> {
        let read_from_ns = self.run.read_from_ns()?;
        let last_ns = delete
            .times
            .last
            .saturating_add(self.step.run_ns.saturating_sub(read_from_ns));
        self.run
            .is_at_or_before(delete)
            .then(|| TimeSpan::new(i64::MIN, last_ns))
    }

    fn writing(&self, delete: &PastDelete) -> Option<TimeSpan> {
        let is_written = self.run.writes.iter().any(|(table, times)| {
            delete.concerns(&table.database, &table.policy, Some(&table.measurement))
                && times.overlaps(delete.times)
        });
        is_written.then(|| TimeSpan::new(self.step.run_ns, self.step.run_ns))
    }

    fn last_due_before(&self, time_ns: i64) -> i64 {
        time_ns
            .saturating_sub(self.step.offset_ns)
            .saturating_sub(1)
    }
}

impl TaskStep {
    /// Judges the step by the footprint of its trial.
    pub fn judge(
        &self,
        run: &Footprint,
        deletes: &[PastDelete],
        reads_expired: bool,
        engine: &Engine,
    ) -> StepVerdict {
        let Some(stale_until_ns) = self.stale_until_ns(run, engine) else {
            return StepVerdict::Needless(self.leap_ns(run, engine).max(self.run_ns));
        };

        let now_ns = engine.now_ns();
        let readable_ns = |policy: &Policy| {
            if reads_expired {
                engine.kept_since(policy)
            } else {
                policy.cutoff(now_ns)
            }
        };
        let expired_ns = engine.with_schema(|schema| run.expired_length_ns(schema, readable_ns));
        let mut history = History::after_expiry(self.run_ns.saturating_add(expired_ns));
        history.add_log(deletes, engine);
        history.computed_from = self.repeatable_after_ns.saturating_add(1);
        history.backfills = decision::backfills(&engine.job_ledger(&self.job), None);
        history.flaw = self.flaw(run);

        let stale = TimeSpan::new(
            self.run_ns,
            stale_until_ns.min(self.newest_ns).max(self.run_ns),
        );
        match history
            .decide(&[stale], &RunDependence { step: self, run })
            .first()
        {
            Some((times, Some(reason))) => {
                // Runs that were made up for after the late points had come leave nothing to report.
                let informed = history.backfilled_since(self.written_ns);
                match informed.iter().find(|runs| runs.contains(self.run_ns)) {
                    Some(runs) => StepVerdict::Needless(runs.last.min(times.last)),
                    None => StepVerdict::Refused(times.last, *reason),
                }
            }
            _ => StepVerdict::Repeat,
        }
    }

    fn flaw(&self, run: &Footprint) -> Option<OutdatedReason> {
        if run.reads_its_results() {
            return Some(OutdatedReason::ReadsOwnResults);
        }

        let has_results = !self.progress.is_missed;
        let varies = |varying: &Arc<VaryingColumns>| {
            varying.may_move_points(run.tag_keys.iter().map(|key| &**key))
        };
        (has_results && self.varying.as_ref().is_some_and(varies))
            .then_some(OutdatedReason::WouldNotOverwrite)
    }

    /// A time up to which all runs are stale; `None` if this one is not.
    fn stale_until_ns(&self, run: &Footprint, engine: &Engine) -> Option<i64> {
        let progress = &self.progress;
        let has_sources = if progress.is_missed {
            run.has_points(engine)
        } else {
            run.read_from_ns().is_some()
        };
        let whole = progress
            .whole
            .filter(|times| times.contains(self.run_ns) && has_sources);

        let read = progress.points.tables().flat_map(|(table, spans)| {
            spans
                .iter()
                .filter(move |late| run.read_times(table).any(|times| times.overlaps(**late)))
        });
        let is_overwritten = run.writes.iter().any(|(table, times)| {
            progress
                .results
                .spans_of(table)
                .iter()
                .any(|span| span.overlaps(*times))
        });
        let overwritten_ns = is_overwritten.then_some(self.run_ns);
        read.chain(&whole)
            .map(|times| times.last)
            .chain(overwritten_ns)
            .max()
    }

    /// The time after which the search goes on, once it has come to a run that is not stale.
    fn leap_ns(&self, run: &Footprint, engine: &Engine) -> i64 {
        let progress = &self.progress;
        let Some(read_from_ns) = run.read_from_ns() else {
            return self.newest_ns;
        };

        let next_point_ns = run.next_point_ns(engine).unwrap_or(i64::MAX);
        let end_ns = if progress.results.is_empty() {
            self.newest_ns
        } else if run.writes.is_empty() && self.tries_empty_runs {
            // A run without results does not show whether the next one shares a point with the repeats.
            next_point_ns.min(self.newest_ns.saturating_sub(1))
        } else {
            self.newest_ns.saturating_sub(1)
        };

        let late = progress
            .points
            .spans()
            .filter(|times| times.last >= read_from_ns);
        let whole_ns = progress
            .whole
            .filter(|times| times.last > self.run_ns.max(next_point_ns))
            .map(|times| times.first.saturating_sub(1).max(next_point_ns));
        late.map(|times| times.first)
            .chain(whole_ns)
            .fold(end_ns, i64::min)
    }
}
