//! The worker that computes backfills, one step at a time.
//!
//! Backfills are scheduled round-robin. The worker decides which of them are ready once per round. A step then only
//! searches its database's lists for its own query and backfill.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use auth::Authenticator;
use daemon::worker::Worker;
use parking_lot::Mutex;
use replication::{Cluster, SchemaChanger};
use services::statements::{QueryService, backfills};
use storage::{Backfill, BackfillState, BackfillStep, Engine, Schema, Version};
use tokio::time::sleep;

use super::prepare::{PreparedStep, prepare};
use super::step::StepPacing;
use crate::definition::QueryDefinition;
use crate::queries::{ContinuousQueryId, FailureCause, QueryRegistry, RunFailure};
use crate::runner::{QueryRunner, RunOutput, classify_error};
use crate::worker::ContinuousQuerySettings;

/// How often a running step checks whether its backfill was cancelled.
const CANCEL_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The time that a healthy cluster may need to learn that a write has reached all members.
const REPLICATION_ALLOWANCE: Duration = Duration::from_secs(5);

/// The worker that computes the backfills of continuous queries.
pub struct BackfillWorker {
    engine: Arc<Engine>,
    /// In a cluster, only the node that runs continuous queries computes backfills.
    cluster: Option<Arc<Cluster>>,
    schema_changer: SchemaChanger,
    runner: QueryRunner,
    queries: Arc<Mutex<QueryRegistry>>,
    run_interval: Duration,
    /// The pacing of each backfill, keyed by its creation version.
    pacing: HashMap<Version, StepPacing>,
    /// The queries whose backfills have not had their turn in this round yet.
    round: VecDeque<(ContinuousQueryId, Arc<QueryDefinition>)>,
    is_idle: bool,
}

/// A backfill and the step that it executes in this round.
struct BackfillTurn {
    id: ContinuousQueryId,
    backfill: Backfill,
    step: Result<PreparedStep, RunFailure>,
}

impl BackfillWorker {
    #[must_use]
    pub fn new(
        engine: Arc<Engine>,
        (schema_changer, cluster): (SchemaChanger, Option<Arc<Cluster>>),
        (service, authenticator): (QueryService, Arc<Authenticator>),
        settings: ContinuousQuerySettings,
        queries: Arc<Mutex<QueryRegistry>>,
    ) -> Self {
        Self {
            engine,
            cluster,
            schema_changer,
            runner: QueryRunner {
                service,
                authenticator,
                timeout: settings.timeout,
            },
            queries,
            run_interval: settings.run_interval,
            pacing: HashMap::new(),
            round: VecDeque::new(),
            is_idle: false,
        }
    }

    fn is_leader(&self) -> bool {
        self.cluster
            .as_ref()
            .is_none_or(|cluster| cluster.is_leader())
    }

    /// Returns false if a backfill should not begin yet, because points that were acknowledged before it have not
    /// arrived. It waits only until a silent member counts as disconnected, and is then marked as incomplete.
    fn may_begin(&self, backfill: &mut Backfill) -> bool {
        let Some(cluster) = &self.cluster else {
            return true;
        };
        let Some(nodes) = cluster.undelivered_from(backfill.created) else {
            return true;
        };
        let age_ns = self.engine.now_ns() - backfill.created.time_ns();
        let age = Duration::from_nanos(u64::try_from(age_ns).unwrap_or(0));
        if age < cluster.config.peer_timeout() + REPLICATION_ALLOWANCE {
            return false;
        }
        backfill.progress.rejection = Some(format!(
            "points that were written to {nodes} may be missing, because they had not arrived when the backfill \
             began: repeat it when `hyperbytedb cluster status --wait-equal` succeeds"
        ));
        true
    }

    /// Starts a round with the backfills that are neither backing off nor waiting for another backfill.
    fn start_round(&mut self) {
        let mut queries = self.queries.lock();
        queries.update(&self.engine);
        let running: Vec<Option<Version>> = self.engine.with_schema(|schema| {
            let by_query = backfills::by_query(schema);
            let versions = queries.runnable.iter().map(|tracked| {
                let backfill = by_query
                    .get(&(tracked.id.database.as_str(), tracked.id.query.name.as_str()))?;
                (backfill.progress.state == BackfillState::Running).then_some(backfill.created)
            });
            versions.collect()
        });
        let versions: HashSet<&Version> = running.iter().flatten().collect();
        self.pacing.retain(|version, _| versions.contains(version));
        let blockers = queries.order.min_over_writers(&running);
        let now = Instant::now();
        let ready = queries.runnable.iter().enumerate().filter(|(index, _)| {
            let is_backing_off = |version| {
                self.pacing
                    .get(&version)
                    .is_some_and(|pacing| pacing.is_backing_off(now))
            };
            blockers[*index].is_none()
                && running[*index].is_some_and(|version| !is_backing_off(version))
        });
        self.round = ready
            .map(|(_, tracked)| (tracked.id.clone(), tracked.definition.clone()))
            .collect();
    }

    fn next_turn(&mut self) -> Option<BackfillTurn> {
        if !self.is_leader() {
            self.round.clear();
            return None;
        }
        if self.round.is_empty() {
            self.start_round();
        }
        while let Some((id, definition)) = self.round.pop_front() {
            let Some(mut backfill) = self
                .engine
                .with_schema(|schema| running_backfill(schema, &id).cloned())
            else {
                continue;
            };
            if backfill.progress.times.is_none() && !self.may_begin(&mut backfill) {
                continue;
            }
            let interval_count = self.pacing.entry(backfill.created).or_default().intervals;
            let step = prepare(&definition, &mut backfill, interval_count, &self.engine);
            let step = step.map_err(|error| classify_error(&error));
            return Some(BackfillTurn { id, backfill, step });
        }
        None
    }

    /// Executes the statements of a step.
    async fn compute(&self, turn: &BackfillTurn) -> Result<RunOutput, RunFailure> {
        let step = turn.step.as_ref().map_err(Clone::clone)?;
        let output = self.runner.run(&turn.id, &step.batches).await?;
        match output.failure {
            Some(failure) if failure.cause == FailureCause::Invalid && !step.has_mixed_types => {
                Err(failure)
            }
            _ => Ok(output),
        }
    }

    /// Returns when the backfill is no longer running, or this node is no longer the leader.
    async fn wait_until_obsolete(&self, turn: &BackfillTurn) {
        loop {
            sleep(CANCEL_POLL_INTERVAL.min(self.run_interval)).await;
            let is_running = |schema: &Schema| {
                let backfill = running_backfill(schema, &turn.id);
                backfill.is_some_and(|backfill| backfill.created == turn.backfill.created)
            };
            if !self.is_leader() || !self.engine.with_schema(is_running) {
                return;
            }
        }
    }

    /// Records the outcome of a step.
    fn finish_turn(
        &mut self,
        turn: BackfillTurn,
        outcome: Result<RunOutput, RunFailure>,
        elapsed: Duration,
    ) {
        let mut backfill = turn.backfill;
        let pacing = self.pacing.entry(backfill.created).or_default();
        let progress = &mut backfill.progress;
        match turn.step.and_then(|step| Ok((step, outcome?))) {
            Ok((step, output)) => {
                pacing.record_success(elapsed);
                progress.points += output.points as u64;
                progress.error = None;
                let failure_message = output.failure.map(|failure| failure.message);
                progress.rejection = progress
                    .rejection
                    .take()
                    .or(failure_message)
                    .or(step.skip_reason);
                let end = progress.times.map_or(progress.done_ns, |(_, end)| end);
                progress.done_ns = step.times.map_or(end, |times| times.end);
                if progress.done_ns >= end {
                    progress.state = BackfillState::Finished;
                }
            }
            Err(RunFailure { message, cause }) => {
                if cause != FailureCause::Blocked && pacing.record_failure(Instant::now()) {
                    return;
                }
                if cause != FailureCause::Transient || pacing.should_give_up() {
                    progress.state = BackfillState::Failed;
                }
                progress.error = Some(message);
            }
        }
        self.save_progress(&turn.id, backfill);
    }

    fn save_progress(&mut self, id: &ContinuousQueryId, backfill: Backfill) {
        let (database, query) = (&id.database, &id.query.name);
        let progress = &backfill.progress;
        let (points, error) = (progress.points, backfills::error(&backfill));
        match progress.state {
            BackfillState::Finished if error.is_some() => {
                tracing::warn!(database, query, points, error, "backfill is incomplete");
            }
            BackfillState::Finished => tracing::info!(database, query, points, "backfill finished"),
            _ if progress.error.is_some() => {
                tracing::warn!(database, query, error, "backfill failed");
            }
            _ => {}
        }
        let step = BackfillStep::Progress {
            created: backfill.created,
            progress: backfill.progress,
        };
        if let Err(error) = backfills::apply_step(database, query, step, &self.schema_changer) {
            tracing::warn!(database, query, %error, "cannot save the progress of a backfill");
            // The step will be repeated, which writes the same points again.
            let pacing = self.pacing.entry(backfill.created).or_default();
            while pacing.record_failure(Instant::now()) {}
        }
    }
}

impl Worker for BackfillWorker {
    const NAME: &'static str = "backfills";

    async fn run_once(&mut self) {
        let start = Instant::now();
        let turn = tokio::task::block_in_place(|| self.next_turn());
        self.is_idle = turn.is_none();
        let Some(turn) = turn else {
            return;
        };
        let outcome = tokio::select! {
            outcome = self.compute(&turn) => outcome,
            () = self.wait_until_obsolete(&turn) => return,
        };
        // Saving the progress blocks on concurrent writes or on the cluster.
        tokio::task::block_in_place(|| self.finish_turn(turn, outcome, start.elapsed()));
    }

    async fn wait_until_due(&mut self) {
        if self.is_idle {
            sleep(self.run_interval).await;
        }
    }
}

/// The backfill of a query, if it is running.
fn running_backfill<'a>(schema: &'a Schema, id: &ContinuousQueryId) -> Option<&'a Backfill> {
    let database = schema
        .databases
        .get(&id.database)
        .filter(|_| id.is_current(schema))?;
    let mut backfills = database.backfills.iter();
    backfills.find(|backfill| {
        backfill.query == id.query.name && backfill.progress.state == BackfillState::Running
    })
}
