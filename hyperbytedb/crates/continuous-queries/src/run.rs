//! Executes the continuous queries of all databases.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use auth::Users;
use daemon::worker::Worker;
use parking_lot::Mutex;
use replication::Cluster;
use services::monitor::Statistics;
use services::statements::QueryService;
use storage::{Engine, LastRun};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::plan::{Plan, Run, plan};
use super::queries::{Done, Failure, Id, Known, Queries};
use super::runner::{Runner, failure};
use super::sources::SourceTables;

/// The limits and intervals of continuous queries.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// The interval between two checks for queries that are due.
    pub run_interval: Duration,
    /// The number of concurrent runs.
    pub concurrent_max: usize,
    /// The longest duration of a run; `None` for no limit.
    pub timeout: Option<Duration>,
    /// The maximum age of missed runs that are still executed.
    pub catch_up_max: Duration,
}

/// The worker that runs continuous queries when they are due.
pub struct ContinuousQueries {
    engine: Arc<Engine>,
    /// In a cluster, only one node runs continuous queries.
    cluster: Option<Arc<Cluster>>,
    runner: Runner,
    settings: Settings,
    statistics: Arc<Statistics>,
    queries: Arc<Mutex<Queries>>,
    /// The planned runs that wait for a free slot. Planning scans all queries, so it is not repeated for each run.
    planned: VecDeque<(Id, Run)>,
    running: JoinSet<Ended>,
    ended: Vec<Ended>,
    next_look: Instant,
}

/// A run that has ended.
struct Ended {
    id: Id,
    run: Run,
    outcome: Result<Done, Failure>,
}

impl ContinuousQueries {
    #[must_use]
    pub fn new(
        engine: Arc<Engine>,
        cluster: Option<Arc<Cluster>>,
        (service, users): (QueryService, Arc<Users>),
        statistics: Arc<Statistics>,
        settings: Settings,
        queries: Arc<Mutex<Queries>>,
    ) -> Self {
        Self {
            engine,
            cluster,
            runner: Runner {
                service,
                users,
                timeout: settings.timeout,
            },
            settings,
            statistics,
            queries,
            planned: VecDeque::new(),
            running: JoinSet::new(),
            ended: Vec::new(),
            next_look: Instant::now(),
        }
    }

    /// Processes ended runs and starts those that are due.
    fn look(&mut self) {
        let queries = self.queries.clone();
        let mut queries = queries.lock();
        for ended in std::mem::take(&mut self.ended) {
            self.end(&mut queries, ended);
        }
        let leads = self.cluster.as_ref().is_none_or(|cluster| cluster.leads());
        if self.planned.is_empty() || !leads {
            self.plan(&mut queries, leads);
        }
        while self.running.len() < self.settings.concurrent_max
            && let Some((id, run)) = self.planned.pop_front()
        {
            if let Some(known) = self.current(&mut queries, &id) {
                self.begin(known, run);
            }
        }
    }

    /// The state of a query, unless it was dropped or changed by a rename.
    fn current<'a>(&self, queries: &'a mut Queries, id: &Id) -> Option<&'a mut Known> {
        let is_current = self.engine.with_schema(|schema| id.is_current(schema));
        queries.get_mut(id).filter(|_| is_current)
    }

    fn plan(&mut self, queries: &mut Queries, leads: bool) {
        queries.update(&self.engine);
        let catch_up_max = i64::try_from(self.settings.catch_up_max.as_nanos()).unwrap_or(i64::MAX);
        let plan = if leads {
            let candidates = queries.candidates(&self.engine);
            plan(
                &candidates,
                &queries.order,
                self.engine.now_ns(),
                catch_up_max,
            )
        } else {
            Plan::default()
        };
        let lag = u64::try_from(plan.lag).unwrap_or(0);
        self.statistics.continuous_lag_ns.set(lag);
        self.planned.clear();
        let mut without_times = Vec::new();
        for (index, run) in plan.runs {
            let known = &mut queries.known[index];
            if run.times.is_none() {
                without_times.push(self.over(known, &run));
            } else {
                self.planned.push_back((known.id.clone(), run));
            }
        }
        self.note(&without_times);
    }

    fn begin(&mut self, known: &mut Known, run: Run) {
        known.is_running = true;
        let (id, runner) = (known.id.clone(), self.runner.clone());
        let times = run.times.clone().unwrap_or_default();
        let (definition, now) = (&known.definition, self.engine.now_ns());
        let sources = SourceTables::new(definition, &self.engine);
        let parts = sources.split_by_types(&definition.schedule, times.clone());
        let batches = parts
            .iter()
            .map(|part| Ok(vec![definition.select(part, now)?]));
        let batches: Result<Vec<_>, _> = batches.collect();
        self.statistics.continuous_running.add(1);
        self.running.spawn(async move {
            let began = Instant::now();
            let written = match batches {
                Ok(batches) => runner.run(&id, &batches).await,
                Err(error) => Err(failure(&error)),
            };
            let outcome = written.and_then(|written| {
                let (points, took) = (written.points, began.elapsed());
                written.missing.map_or(
                    Ok(Done {
                        times,
                        points,
                        took,
                    }),
                    Err,
                )
            });
            Ended { id, run, outcome }
        });
    }

    fn end(&self, queries: &mut Queries, ended: Ended) {
        let Ended { id, run, outcome } = ended;
        self.statistics.continuous_running.end();
        match &outcome {
            Ok(_) => self.statistics.continuous_succeeded.add(1),
            Err(failure) => {
                self.statistics.continuous_failed.add(1);
                let (database, query) = (&id.database, &id.query.name);
                let error = &failure.message;
                tracing::warn!(database, query, error, "continuous query failed");
            }
        }
        // A run that overlapped a rename may have missed its points. It belongs to no query then, and is repeated.
        let Some(known) = self.current(queries, &id) else {
            // A second rename may restore the query before the next update notices the first.
            if let Some(known) = queries.get_mut(&id) {
                known.is_running = false;
            }
            return;
        };
        if known.end(outcome, std::time::Instant::now()) {
            let last = self.over(known, &run);
            self.note(&[last]);
        }
        if let Some(cluster) = &self.cluster {
            let outcome = (known.failures, known.error.as_deref());
            let now = self.engine.now_ns();
            cluster
                .run_errors
                .record(&id.database, &id.query, outcome, now);
        }
    }

    /// Completes a run that is not retried, and reports the time range that it skipped.
    fn over(&self, known: &mut Known, run: &Run) -> LastRun {
        let (database, name) = (&known.id.database, &known.id.query.name);
        if let Some(skipped) = run.skipped.clone() {
            let intervals = known.definition.intervals(&skipped);
            self.statistics.continuous_skipped.add(intervals);
            tracing::warn!(
                database,
                query = name,
                intervals,
                "continuous query skipped intervals that are too old; GET /api/v1/continuous_queries lists the \
                 statement that computes them"
            );
            known.skipped = Some(skipped);
        }
        LastRun {
            database: database.clone(),
            name: name.clone(),
            at_ns: run.noted,
        }
    }

    fn note(&self, runs: &[LastRun]) {
        if let Err(error) = self.engine.note_last_runs(runs) {
            tracing::error!(%error, "cannot save the last runs of continuous queries");
        }
    }
}

impl Worker for ContinuousQueries {
    const NAME: &'static str = "continuous_queries";

    async fn work(&mut self) {
        // Recording runs waits for writes.
        tokio::task::block_in_place(|| self.look());
    }

    async fn rest(&mut self) {
        let first = tokio::select! {
            () = sleep_until(self.next_look) => {
                self.next_look = Instant::now() + self.settings.run_interval;
                self.planned.clear();
                None
            }
            // Other queries may be waiting for this one.
            Some(ended) = self.running.join_next() => Some(ended),
        };
        let further = std::iter::from_fn(|| self.running.try_join_next());
        for ended in first.into_iter().chain(further) {
            match ended {
                Ok(ended) => self.ended.push(ended),
                Err(error) => std::panic::resume_unwind(error.into_panic()),
            }
        }
    }
}
