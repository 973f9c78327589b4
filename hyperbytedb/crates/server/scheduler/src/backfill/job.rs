//! A running backfill as a job. Each step is one run.
//!
//! The progress is stored in the schema after each step, so that a restarted node or a new leader continues from there.
//! The step size is not stored. It starts at one interval, adapts to the duration of the steps, and is halved after a
//! failure that a smaller step may avoid.

use std::sync::Arc;
use std::time::{Duration, Instant};

use change_log::Actor;
use services::statements::backfills;
use storage::{
    Backfill, BackfillState, BackfillStep, Backfilled, JobId, Schema, TimeSpan, Version,
};

use super::coverage;
use super::prepare::{PreparedStep, prepare};
use super::step::next_step_size;
use crate::job::{Job, JobContext, PendingWork, PlanningRound, RunAttempts, RunVerdict};
use crate::late_writes::{JobKey, LateWrites};
use crate::order::TableUsage;
use crate::queries::ContinuousQueryId;
use crate::queries::definition::QueryDefinition;
use crate::queries::runner::{self, FailureCause, RunFailure, RunOutput, classify_error};
use crate::queries::sources::result_times;
use crate::stale::ledger::{self, Finding};

/// The time that a healthy cluster may need to learn that a write has reached all members.
const REPLICATION_ALLOWANCE: Duration = Duration::from_secs(5);
/// A backfill gives up after a one-interval step has failed this many times, which takes about an hour. It cannot retry
/// forever, because renames and dependent backfills wait for it.
const MAX_FAILURES: u32 = 12;

/// Identifies a backfill. Another backfill of the same query is another job.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct BackfillId {
    query_id: ContinuousQueryId,
    created: Version,
}

/// How a step has ended.
pub struct StepOutcome {
    /// The record as it was before the step, but with the time range that the first step sets.
    backfill: Backfill,
    result: Result<(PreparedStep, RunOutput), RunFailure>,
    elapsed: Duration,
}

/// A backfill in the state `Running`.
pub struct BackfillJob {
    id: ContinuousQueryId,
    /// The version at which the backfill was created.
    created: Version,
    definition: QueryDefinition,
    /// The number of intervals in the next step.
    intervals: i64,
    /// What this node has computed since its start; `None` before its first step.
    covered: Option<Backfilled>,
}

impl BackfillJob {
    /// The record of the backfill, unless that has ended or its query has changed.
    fn current_record(&self, schema: &Schema) -> Option<Backfill> {
        let database = schema.databases.get(&self.id.database)?;
        if !self.id.is_current(schema) {
            return None;
        }
        let mut backfills = database.backfills.iter();
        let backfill = backfills.find(|backfill| backfill.query == self.id.query.name)?;
        (backfill.created == self.created && backfill.progress.state == BackfillState::Running)
            .then(|| backfill.clone())
    }

    /// Tells the query's ledger and its readers of a step that has ended. `backfill` has the progress after the step.
    fn report_step(
        &mut self,
        backfill: &Backfill,
        step: &PreparedStep,
        output: &RunOutput,
        context: &JobContext,
    ) {
        let engine = &context.engine;
        let job = JobId::from(&self.id.query);
        if let Some(times) = step.times.clone().filter(|_| output.points > 0) {
            let results = LateWrites::certain(
                result_times(&self.definition, &[times], engine),
                engine.now_ns(),
            );
            context.write_inboxes.report(
                &results.passed_on(JobKey::new(&job), results.times.clone()),
                None,
            );
        }

        let progress = &backfill.progress;
        let Some(covered) = self
            .covered
            .as_mut()
            .filter(|_| output.failure.is_none() && step.skip_reason.is_none())
        else {
            // The next step begins a new record, so that this one stays a gap.
            self.covered = None;
            return;
        };
        covered.times.last = progress.done_ns.saturating_sub(1);

        // Intervals without points have nothing to compute, so their reports end too.
        let mut requested = TimeSpan::new(covered.times.first, covered.times.last);
        if progress.rejection.is_none() {
            requested.first = backfill.range.from_ns.map_or(i64::MIN, |from| {
                self.definition.schedule.interval_start(from)
            });
        }
        ledger::update(&job, context, |ledger| {
            if !covered.times.is_empty() {
                ledger::add_backfilled(ledger, covered);
            }
            if !requested.is_empty() {
                ledger::record(&mut ledger.outdated, &Finding::Requested(requested));
            }
        });
    }

    /// Stores the progress, and logs a failure or the end of the backfill. Returns false if it cannot be stored.
    fn save_progress(&self, backfill: Backfill, context: &JobContext) -> bool {
        let database = &self.id.database;
        let query = &self.id.query.name;
        let progress = &backfill.progress;
        let points = progress.points;
        let error = backfills::error(&backfill);
        match progress.state {
            BackfillState::Finished if error.is_some() => {
                tracing::warn!(database, query, points, error, "backfill is incomplete");
            }
            BackfillState::Finished => tracing::info!(database, query, points, "backfill finished"),
            _ if progress.error.is_some() => {
                tracing::warn!(database, query, error, "backfill failed")
            }
            _ => {}
        }
        let step = BackfillStep::Progress {
            created: backfill.created,
            progress: backfill.progress,
        };
        let saved = backfills::apply_step(database, query, step, &context.changes, &Actor::Node);
        saved
            .inspect_err(|error| tracing::warn!(database, query, %error, "cannot save the progress of a backfill"))
            .is_ok()
    }
}

/// Returns false if a backfill should not begin yet, because points that were acknowledged before it have not arrived.
/// It waits only until a silent member counts as disconnected, and is then marked as incomplete.
fn may_begin(backfill: &mut Backfill, context: &JobContext) -> bool {
    let Some(cluster) = &context.cluster else {
        return true;
    };
    let Some(nodes) = cluster.undelivered_from(backfill.created) else {
        return true;
    };
    let age_ns = context.engine.now_ns() - backfill.created.time_ns();
    let age = Duration::from_nanos(u64::try_from(age_ns).unwrap_or(0));
    if age < cluster.config.peer_timeout() + REPLICATION_ALLOWANCE {
        return false;
    }
    backfill.progress.rejection = Some(format!(
        "points that were written to {nodes} may be missing, because they had not arrived when the backfill began: \
         repeat it when `hyperbytedb cluster status --wait-equal` succeeds"
    ));
    true
}

/// Executes a step. An invalid statement fails it, unless a field has several types: the statement may then work in
/// other intervals.
async fn execute_step(
    id: &ContinuousQueryId,
    mut step: PreparedStep,
    context: &JobContext,
) -> Result<(PreparedStep, RunOutput), RunFailure> {
    let batches = std::mem::take(&mut step.batches);
    let earlier = step.repeated_times.clone().into();
    let output = runner::run(id, batches, &earlier, context).await?;
    match output.failure {
        Some(failure) if failure.cause == FailureCause::Invalid && !step.has_mixed_types => {
            Err(failure)
        }
        _ => Ok((step, output)),
    }
}

impl Job for BackfillJob {
    type Id = BackfillId;
    type Run = ();
    type Outcome = StepOutcome;

    const NAME: &'static str = "backfills";
    const HAS_REPEATS: bool = false;
    const MAX_SLOTS: usize = 1;

    fn changed_ids(loaded: &[Self::Id], schema: &Schema) -> Option<Vec<Self::Id>> {
        let mut running = backfills::by_query(schema);
        running.retain(|_, backfill| backfill.progress.state == BackfillState::Running);
        let mut ids = Vec::new();
        for database in schema.databases.values().filter(|_| !running.is_empty()) {
            for query in &database.continuous_queries {
                let backfill = running.get(&(database.name.as_str(), query.name.as_str()));
                ids.extend(backfill.map(|backfill| BackfillId {
                    query_id: ContinuousQueryId::new(&database.name, query),
                    created: backfill.created,
                }));
            }
        }
        ids.sort_by_key(|id| id.query_id.query.created);
        (ids != loaded).then_some(ids)
    }

    fn load(id: &Self::Id) -> Result<Self, String> {
        Ok(Self {
            id: id.query_id.clone(),
            created: id.created,
            definition: id.query_id.definition()?,
            intervals: 1,
            covered: None,
        })
    }

    fn usage(&self) -> TableUsage<'_> {
        self.definition.usage()
    }

    /// The backfills that read its results wait until it has ended.
    fn pending(&mut self, _attempts: &RunAttempts, _round: &PlanningRound<'_>) -> PendingWork {
        PendingWork {
            due_ns: None,
            blocks_readers: Some(i64::MIN..i64::MAX),
        }
    }

    fn plan(
        &mut self,
        attempts: &RunAttempts,
        wait_from_ns: Option<i64>,
        _round: &PlanningRound<'_>,
    ) -> Option<()> {
        if wait_from_ns.is_some() || attempts.is_backing_off() {
            return None;
        }
        Some(())
    }

    fn start(
        &mut self,
        (): (),
        context: &Arc<JobContext>,
    ) -> Option<impl Future<Output = Self::Outcome> + Send + 'static> {
        let id = self.id.clone();
        let context = context.clone();
        let start = Instant::now();
        let mut backfill = context
            .engine
            .with_schema(|schema| self.current_record(schema))?;
        if backfill.progress.times.is_none() && !may_begin(&mut backfill, &context) {
            return None;
        }
        let step = prepare(
            &self.definition,
            &mut backfill,
            self.intervals,
            &context.engine,
        );
        if self.covered.is_none() {
            self.covered = Some(coverage::begin(
                &self.definition,
                backfill.progress.done_ns,
                &context.engine,
            ));
        }
        Some(async move {
            let result = match step {
                Ok(step) => execute_step(&id, step, &context).await,
                Err(error) => Err(classify_error(&error)),
            };
            StepOutcome {
                backfill,
                result,
                elapsed: start.elapsed(),
            }
        })
    }

    fn finish(
        &mut self,
        StepOutcome {
            mut backfill,
            result,
            elapsed,
        }: StepOutcome,
        attempts: &RunAttempts,
        context: &JobContext,
    ) -> RunVerdict {
        let progress = &mut backfill.progress;
        let verdict = match result {
            Ok((step, output)) => {
                self.intervals = next_step_size(self.intervals, elapsed);
                progress.points += output.points as u64;
                progress.error = None;
                let failure = output
                    .failure
                    .as_ref()
                    .map(|failure| failure.message.clone());
                progress.rejection = progress
                    .rejection
                    .take()
                    .or(failure)
                    .or_else(|| step.skip_reason.clone());

                let end = progress.times.map_or(progress.done_ns, |(_, end)| end);
                progress.done_ns = step.times.as_ref().map_or(end, |times| times.end);
                if progress.done_ns >= end {
                    progress.state = BackfillState::Finished;
                }
                self.report_step(&backfill, &step, &output, context);
                RunVerdict::Advance
            }
            // The step may have been too large.
            Err(failure) if failure.cause != FailureCause::Blocked && self.intervals > 1 => {
                self.intervals /= 2;
                return RunVerdict::Inconclusive;
            }
            Err(RunFailure { message, cause }) => {
                if cause != FailureCause::Transient || attempts.failures + 1 >= MAX_FAILURES {
                    progress.state = BackfillState::Failed;
                }
                progress.error = Some(message);
                RunVerdict::Retry
            }
        };

        // A step whose progress is lost is repeated, which writes the same points again.
        if self.save_progress(backfill, context) {
            verdict
        } else {
            RunVerdict::Retry
        }
    }
}
