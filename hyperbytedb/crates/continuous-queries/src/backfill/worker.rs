//! The worker that computes backfills, one step after the other.
//!
//! Backfills take turns in rounds. The worker scans all queries once for each round, so the cost of a step does not
//! depend on the number of backfills.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use auth::Users;
use daemon::worker::Worker;
use parking_lot::Mutex;
use replication::{Changes, Cluster};
use services::statements::{QueryService, backfills};
use storage::{Backfill, BackfillState, BackfillStep, Engine, Schema, Version};
use tokio::time::sleep;

use super::prepare::{Step, prepare};
use super::step::Pace;
use crate::definition::Definition;
use crate::queries::{Cause, Failure, Id, Queries};
use crate::run::Settings;
use crate::runner::{Runner, Written, failure};

/// The longest time after which a running step notices that its backfill was cancelled.
const NOTICE: Duration = Duration::from_secs(1);

/// The worker that computes the backfills of continuous queries.
pub struct Backfills {
    engine: Arc<Engine>,
    /// In a cluster, only the node that runs continuous queries computes backfills.
    cluster: Option<Arc<Cluster>>,
    changes: Changes,
    runner: Runner,
    queries: Arc<Mutex<Queries>>,
    run_interval: Duration,
    /// By the version of the backfill.
    paces: HashMap<Version, Pace>,
    /// The queries whose backfills still have their turn in this round.
    round: VecDeque<(Id, Arc<Definition>)>,
    is_idle: bool,
}

/// A backfill that has its turn.
struct Turn {
    id: Id,
    backfill: Backfill,
    step: Result<Step, Failure>,
}

impl Backfills {
    #[must_use]
    pub fn new(
        engine: Arc<Engine>,
        (changes, cluster): (Changes, Option<Arc<Cluster>>),
        (service, users): (QueryService, Arc<Users>),
        settings: Settings,
        queries: Arc<Mutex<Queries>>,
    ) -> Self {
        Self {
            engine,
            cluster,
            changes,
            runner: Runner {
                service,
                users,
                timeout: settings.timeout,
            },
            queries,
            run_interval: settings.run_interval,
            paces: HashMap::new(),
            round: VecDeque::new(),
            is_idle: false,
        }
    }

    fn leads(&self) -> bool {
        self.cluster.as_ref().is_none_or(|cluster| cluster.leads())
    }

    /// Starts a round of the backfills that are neither backing off nor waiting for another.
    fn start_round(&mut self) {
        let mut queries = self.queries.lock();
        queries.update(&self.engine);
        let running: Vec<Option<Version>> = self.engine.with_schema(|schema| {
            let all = backfills::by_query(schema);
            let known = queries.known.iter().map(|known| {
                let backfill =
                    all.get(&(known.id.database.as_str(), known.id.query.name.as_str()))?;
                (backfill.progress.state == BackfillState::Running).then_some(backfill.created)
            });
            known.collect()
        });
        let versions: HashSet<&Version> = running.iter().flatten().collect();
        self.paces.retain(|version, _| versions.contains(version));
        let awaited = queries.order.least_of_writers(&running);
        let moment = Instant::now();
        let ready = queries.known.iter().enumerate().filter(|(index, _)| {
            let rests = |version| {
                self.paces
                    .get(&version)
                    .is_some_and(|pace| pace.rests(moment))
            };
            awaited[*index].is_none() && running[*index].is_some_and(|version| !rests(version))
        });
        self.round = ready
            .map(|(_, known)| (known.id.clone(), known.definition.clone()))
            .collect();
    }

    fn next_turn(&mut self) -> Option<Turn> {
        if !self.leads() {
            self.round.clear();
            return None;
        }
        if self.round.is_empty() {
            self.start_round();
        }
        while let Some((id, definition)) = self.round.pop_front() {
            let Some(mut backfill) = self
                .engine
                .with_schema(|schema| running(schema, &id).cloned())
            else {
                continue;
            };
            let count = self.paces.entry(backfill.created).or_default().intervals;
            let step = prepare(&definition, &mut backfill, count, &self.engine);
            let step = step.map_err(|error| failure(&error));
            return Some(Turn { id, backfill, step });
        }
        None
    }

    /// Executes the statements of a step.
    async fn compute(&self, turn: &Turn) -> Result<Written, Failure> {
        let step = turn.step.as_ref().map_err(Clone::clone)?;
        let written = self.runner.run(&turn.id, &step.batches).await?;
        match written.missing {
            Some(failure) if failure.cause == Cause::Invalid && !step.has_mixed_types => {
                Err(failure)
            }
            _ => Ok(written),
        }
    }

    /// Returns when the backfill of a turn is no longer to be computed here.
    async fn obsolete(&self, turn: &Turn) {
        loop {
            sleep(NOTICE.min(self.run_interval)).await;
            let runs = |schema: &Schema| {
                let backfill = running(schema, &turn.id);
                backfill.is_some_and(|backfill| backfill.created == turn.backfill.created)
            };
            if !self.leads() || !self.engine.with_schema(runs) {
                return;
            }
        }
    }

    /// Records the outcome of a step.
    fn end(&mut self, turn: Turn, outcome: Result<Written, Failure>, took: Duration) {
        let mut backfill = turn.backfill;
        let pace = self.paces.entry(backfill.created).or_default();
        let progress = &mut backfill.progress;
        match turn.step.and_then(|step| Ok((step, outcome?))) {
            Ok((step, written)) => {
                pace.succeed(took);
                progress.points += written.points as u64;
                progress.error = None;
                let missing = written.missing.map(|failure| failure.message);
                progress.refused = progress.refused.take().or(missing).or(step.omission);
                let end = progress.times.map_or(progress.done_ns, |(_, end)| end);
                progress.done_ns = step.times.map_or(end, |times| times.end);
                if progress.done_ns >= end {
                    progress.state = BackfillState::Finished;
                }
            }
            Err(Failure { message, cause }) => {
                if cause != Cause::Blocked && pace.fail(Instant::now()) {
                    return;
                }
                if cause != Cause::Passing || pace.gives_up() {
                    progress.state = BackfillState::Failed;
                }
                progress.error = Some(message);
            }
        }
        self.note(&turn.id, backfill);
    }

    fn note(&mut self, id: &Id, backfill: Backfill) {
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
            of: backfill.created,
            progress: backfill.progress,
        };
        if let Err(error) = backfills::change(database, query, step, &self.changes) {
            tracing::warn!(database, query, %error, "cannot save the progress of a backfill");
            // The step is repeated, which gives the same points.
            let pace = self.paces.entry(backfill.created).or_default();
            while pace.fail(Instant::now()) {}
        }
    }
}

impl Worker for Backfills {
    const NAME: &'static str = "backfills";

    async fn work(&mut self) {
        let began = Instant::now();
        let turn = tokio::task::block_in_place(|| self.next_turn());
        self.is_idle = turn.is_none();
        let Some(turn) = turn else {
            return;
        };
        let outcome = tokio::select! {
            outcome = self.compute(&turn) => outcome,
            () = self.obsolete(&turn) => return,
        };
        // Saving the progress waits for writes, or for the cluster.
        tokio::task::block_in_place(|| self.end(turn, outcome, began.elapsed()));
    }

    async fn rest(&mut self) {
        if self.is_idle {
            sleep(self.run_interval).await;
        }
    }
}

/// The backfill of a query, if it is running.
fn running<'a>(schema: &'a Schema, id: &Id) -> Option<&'a Backfill> {
    let database = schema
        .databases
        .get(&id.database)
        .filter(|_| id.is_current(schema))?;
    let mut backfills = database.backfills.iter();
    backfills.find(|backfill| {
        backfill.query == id.query.name && backfill.progress.state == BackfillState::Running
    })
}
