//! A running backfill as a job. Each step is one run.

use std::sync::Arc;
use std::time::{Duration, Instant};

use services::statements::backfills;
use storage::{Backfill, BackfillState, BackfillStep, Schema, Version};

use super::prepare::{PreparedStep, prepare};
use super::step::next_step_size;
use crate::job::{Attempts, Job, JobContext, Pending, Round, Verdict};
use crate::order::TableUsage;
use crate::queries::ContinuousQueryId;
use crate::queries::definition::QueryDefinition;
use crate::queries::runner::{self, FailureCause, RunFailure, RunOutput, classify_error};

/// The time that a healthy cluster may need to learn that a write has reached all members.
const REPLICATION_ALLOWANCE: Duration = Duration::from_secs(5);
/// A backfill gives up after a one-interval step has failed this many times, which takes about an hour. It cannot retry
/// forever, because renames and dependent backfills wait for it.
const MAX_FAILURES: u32 = 12;

pub struct BackfillJob {
    id: ContinuousQueryId,
    created: Version,
    definition: QueryDefinition,
    /// The number of intervals in the next step.
    intervals: i64,
}

impl BackfillJob {
    /// The record of the backfill, unless that has ended or its query has changed.
    fn stored(&self, schema: &Schema) -> Option<Backfill> {
        let database = schema
            .databases
            .get(&self.id.database)
            .filter(|_| self.id.is_current(schema))?;
        let mut backfills = database.backfills.iter();
        let backfill = backfills.find(|backfill| backfill.query == self.id.query.name)?;
        (backfill.created == self.created && backfill.progress.state == BackfillState::Running)
            .then(|| backfill.clone())
    }

    fn save_progress(&self, backfill: Backfill, context: &JobContext) -> bool {
        let (database, query) = (&self.id.database, &self.id.query.name);
        let progress = &backfill.progress;
        let (points, error) = (progress.points, backfills::error(&backfill));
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
        let saved = backfills::apply_step(database, query, step, &context.changes);
        saved.inspect_err(|error| tracing::warn!(database, query, %error, "cannot save the progress of a backfill")).is_ok()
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

async fn compute(
    id: &ContinuousQueryId,
    mut step: PreparedStep,
    context: &JobContext,
) -> Result<(PreparedStep, RunOutput), RunFailure> {
    let output = runner::run(id, std::mem::take(&mut step.batches), context).await?;
    match output.failure {
        Some(failure) if failure.cause == FailureCause::Invalid && !step.has_mixed_types => {
            Err(failure)
        }
        _ => Ok((step, output)),
    }
}

impl Job for BackfillJob {
    /// The query, and the creation of its backfill.
    type Id = (ContinuousQueryId, Version);
    type Run = ();
    type Outcome = (
        Backfill,
        Result<(PreparedStep, RunOutput), RunFailure>,
        Duration,
    );

    const NAME: &'static str = "backfills";
    const MAX_SLOTS: usize = 1;

    fn changed_ids(known: &[Self::Id], schema: &Schema) -> Option<Vec<Self::Id>> {
        let mut running = backfills::by_query(schema);
        running.retain(|_, backfill| backfill.progress.state == BackfillState::Running);
        let mut ids = Vec::new();
        for database in schema.databases.values().filter(|_| !running.is_empty()) {
            for query in &database.continuous_queries {
                let backfill = running.get(&(database.name.as_str(), query.name.as_str()));
                ids.extend(backfill.map(|backfill| {
                    (
                        ContinuousQueryId::new(&database.name, query),
                        backfill.created,
                    )
                }));
            }
        }
        ids.sort_by_key(|(id, _)| id.query.created);
        (ids != known).then_some(ids)
    }

    fn load((id, created): &Self::Id) -> Result<Self, String> {
        Ok(Self {
            id: id.clone(),
            created: *created,
            definition: id.definition()?,
            intervals: 1,
        })
    }

    fn usage(&self) -> TableUsage<'_> {
        self.definition.usage()
    }

    /// The backfills that read its results wait until it has ended.
    fn pending(&mut self, _attempts: &Attempts, _round: &Round<'_>) -> Pending {
        Pending {
            due_ns: None,
            holds_back: Some(i64::MIN..i64::MAX),
        }
    }

    fn plan(
        &mut self,
        attempts: &Attempts,
        wait_from_ns: Option<i64>,
        _round: &Round<'_>,
    ) -> Option<()> {
        (wait_from_ns.is_none() && !attempts.is_backing_off()).then_some(())
    }

    fn start(
        &mut self,
        (): (),
        context: &Arc<JobContext>,
    ) -> Option<impl Future<Output = Self::Outcome> + Send + 'static> {
        let (id, context, start) = (self.id.clone(), context.clone(), Instant::now());
        let mut backfill = context.engine.with_schema(|schema| self.stored(schema))?;
        if backfill.progress.times.is_none() && !may_begin(&mut backfill, &context) {
            return None;
        }
        let step = prepare(
            &self.definition,
            &mut backfill,
            self.intervals,
            &context.engine,
        );
        Some(async move {
            let result = match step {
                Ok(step) => compute(&id, step, &context).await,
                Err(error) => Err(classify_error(&error)),
            };
            (backfill, result, start.elapsed())
        })
    }

    fn finish(
        &mut self,
        (mut backfill, result, elapsed): Self::Outcome,
        attempts: &Attempts,
        context: &JobContext,
    ) -> Verdict {
        let progress = &mut backfill.progress;
        let verdict = match result {
            Ok((step, output)) => {
                self.intervals = next_step_size(self.intervals, elapsed);
                progress.points += output.points as u64;
                progress.error = None;
                let rejection = output
                    .failure
                    .map(|failure| failure.message)
                    .or(step.skip_reason);
                progress.rejection = progress.rejection.take().or(rejection);
                let end = progress.times.map_or(progress.done_ns, |(_, end)| end);
                progress.done_ns = step.times.map_or(end, |times| times.end);
                if progress.done_ns >= end {
                    progress.state = BackfillState::Finished;
                }
                Verdict::Advance
            }
            // The step may have been too large.
            Err(failure) if failure.cause != FailureCause::Blocked && self.intervals > 1 => {
                self.intervals /= 2;
                return Verdict::Neither;
            }
            Err(RunFailure { message, cause }) => {
                if cause != FailureCause::Transient || attempts.failures + 1 >= MAX_FAILURES {
                    progress.state = BackfillState::Failed;
                }
                progress.error = Some(message);
                Verdict::Retry
            }
        };
        // A step whose progress is lost is repeated, which writes the same points again.
        if self.save_progress(backfill, context) {
            verdict
        } else {
            Verdict::Retry
        }
    }
}
