//! Executes the continuous queries of all databases.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use auth::Authenticator;
use daemon::worker::Worker;
use parking_lot::Mutex;
use replication::Cluster;
use services::monitor::Statistics;
use services::statements::QueryService;
use storage::{Engine, LastRun};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::late_points;
use super::plan::{PlannedRun, RunPlan, plan};
use super::queries::{CompletedRun, ContinuousQueryId, QueryRegistry, RunFailure, TrackedQuery};
use super::runner::{QueryRunner, classify_error};
use super::sources::SourceTables;
use crate::batches::{build_batches, statement_ranges};

/// The limits and intervals of continuous queries.
#[derive(Debug, Clone, Copy)]
pub struct ContinuousQuerySettings {
    /// The interval between two checks for queries that are due.
    pub run_interval: Duration,
    /// The number of concurrent runs.
    pub max_concurrent: usize,
    /// The longest duration of a run; `None` for no limit.
    pub timeout: Option<Duration>,
    /// How far back missed runs are caught up. Older ones are skipped.
    pub catch_up_max: Duration,
}

/// The worker that runs continuous queries when they are due.
pub struct ContinuousQueryWorker {
    engine: Arc<Engine>,
    /// In a cluster, only one node runs continuous queries.
    cluster: Option<Arc<Cluster>>,
    runner: QueryRunner,
    settings: ContinuousQuerySettings,
    statistics: Arc<Statistics>,
    queries: Arc<Mutex<QueryRegistry>>,
    /// The planned runs that wait for a free slot. Planning scans all queries, so it is not repeated for each run.
    planned: VecDeque<(ContinuousQueryId, PlannedRun)>,
    running: JoinSet<FinishedRun>,
    finished: Vec<FinishedRun>,
    next_poll: Instant,
    was_leader: bool,
}

/// A run that has finished, and its outcome.
struct FinishedRun {
    id: ContinuousQueryId,
    run: PlannedRun,
    outcome: Result<CompletedRun, RunFailure>,
}

impl ContinuousQueryWorker {
    #[must_use]
    pub fn new(
        engine: Arc<Engine>,
        cluster: Option<Arc<Cluster>>,
        (service, authenticator): (QueryService, Arc<Authenticator>),
        statistics: Arc<Statistics>,
        settings: ContinuousQuerySettings,
        queries: Arc<Mutex<QueryRegistry>>,
    ) -> Self {
        Self {
            engine,
            cluster,
            runner: QueryRunner {
                service,
                authenticator,
                timeout: settings.timeout,
            },
            settings,
            statistics,
            queries,
            planned: VecDeque::new(),
            running: JoinSet::new(),
            finished: Vec::new(),
            next_poll: Instant::now(),
            was_leader: false,
        }
    }

    /// Processes finished runs and starts those that are due.
    fn poll(&mut self) {
        let queries = self.queries.clone();
        let mut queries = queries.lock();
        for finished in std::mem::take(&mut self.finished) {
            self.finish_run(&mut queries, finished);
        }
        let is_leader = self
            .cluster
            .as_ref()
            .is_none_or(|cluster| cluster.is_leader());
        if self.planned.is_empty() || !is_leader {
            self.plan(&mut queries, is_leader);
        }
        while self.running.len() < self.settings.max_concurrent
            && let Some((id, run)) = self.planned.pop_front()
        {
            if let Some(tracked) = self.find_current(&mut queries, &id) {
                self.start_run(tracked, run);
            }
        }
    }

    /// Returns the state of a query, or `None` if the query was dropped or a rename has changed it.
    fn find_current<'a>(
        &self,
        queries: &'a mut QueryRegistry,
        id: &ContinuousQueryId,
    ) -> Option<&'a mut TrackedQuery> {
        let is_current = self.engine.with_schema(|schema| id.is_current(schema));
        queries.get_mut(id).filter(|_| is_current)
    }

    fn plan(&mut self, queries: &mut QueryRegistry, is_leader: bool) {
        queries.update(&self.engine);
        let catch_up_max = i64::try_from(self.settings.catch_up_max.as_nanos()).unwrap_or(i64::MAX);
        let takes_over = !std::mem::replace(&mut self.was_leader, is_leader);
        let plan = if is_leader {
            if let Some(cluster) = &self.cluster {
                // Going back further would make the planner report runs as skipped that were never missed.
                let limit_ns = self.engine.now_ns().saturating_sub(catch_up_max / 2);
                late_points::track(cluster, queries, takes_over.then_some(limit_ns));
            }
            let candidates = queries.candidates(&self.engine);
            plan(
                &candidates,
                &queries.order,
                self.engine.now_ns(),
                catch_up_max,
            )
        } else {
            // The leader repeats the runs that need it.
            drop(self.engine.take_arrivals());
            for tracked in &mut queries.runnable {
                (tracked.missed_since, tracked.rewound_to) = (None, None);
            }
            RunPlan::default()
        };
        let lag = u64::try_from(plan.lag).unwrap_or(0);
        self.statistics.continuous_lag_ns.set(lag);
        self.planned.clear();
        let mut empty_runs = Vec::new();
        for (index, run) in plan.runs {
            let tracked = &mut queries.runnable[index];
            if run.times.is_none() {
                empty_runs.push(self.complete_run(tracked, &run));
            } else {
                self.planned.push_back((tracked.id.clone(), run));
            }
        }
        self.save_last_runs(&empty_runs);
    }

    fn start_run(&mut self, tracked: &mut TrackedQuery, mut run: PlannedRun) {
        tracked.is_running = true;
        let (id, runner) = (tracked.id.clone(), self.runner.clone());
        let ranges = statement_ranges(&tracked.definition, &mut run);
        let times = run.times.clone().unwrap_or_default();
        let (definition, now) = (&tracked.definition, self.engine.now_ns());
        let sources = SourceTables::new(definition, &self.engine);
        let parts = sources.split_by_types(&definition.schedule, times.clone());
        let batches = build_batches(definition, &ranges, &parts, now);
        self.statistics.continuous_running.add(1);
        self.running.spawn(async move {
            let start = Instant::now();
            let output = match batches {
                Ok(batches) => runner.run(&id, &batches).await,
                Err(error) => Err(classify_error(&error)),
            };
            let outcome = output.and_then(|output| {
                let (points, duration) = (output.points, start.elapsed());
                output.failure.map_or(
                    Ok(CompletedRun {
                        times,
                        points,
                        duration,
                    }),
                    Err,
                )
            });
            FinishedRun { id, run, outcome }
        });
    }

    fn finish_run(&self, queries: &mut QueryRegistry, finished: FinishedRun) {
        let FinishedRun { id, run, outcome } = finished;
        self.statistics.continuous_running.decrement();
        match &outcome {
            Ok(_) => self.statistics.continuous_succeeded.add(1),
            Err(failure) => {
                self.statistics.continuous_failed.add(1);
                let (database, query) = (&id.database, &id.query.name);
                let error = &failure.message;
                tracing::warn!(database, query, error, "continuous query failed");
            }
        }
        // A run that overlapped a rename may have missed points, so its result is discarded and the run is repeated.
        let Some(tracked) = self.find_current(queries, &id) else {
            // A second rename may undo the first before the registry is updated. The query must then be able to run.
            if let Some(tracked) = queries.get_mut(&id) {
                tracked.is_running = false;
            }
            return;
        };
        if tracked.finish_run(outcome, std::time::Instant::now()) {
            let last_run = self.complete_run(tracked, &run);
            self.save_last_runs(&[last_run]);
        }
        if let Some(cluster) = &self.cluster {
            let outcome = (tracked.failures, tracked.error.as_deref());
            let now = self.engine.now_ns();
            cluster
                .run_errors
                .record(&id.database, &id.query, outcome, now);
        }
    }

    /// Completes a run that will not be retried, and reports any time range that it skipped.
    fn complete_run(&self, tracked: &mut TrackedQuery, run: &PlannedRun) -> LastRun {
        let (database, name) = (&tracked.id.database, &tracked.id.query.name);
        if let Some(skipped) = run.skipped.clone() {
            let intervals = tracked.definition.interval_count(&skipped);
            self.statistics.continuous_skipped.add(intervals);
            tracing::warn!(
                database,
                query = name,
                intervals,
                "continuous query skipped intervals that are too old; GET /api/v1/continuous_queries lists the \
                 statement that computes them"
            );
            tracked.skipped = Some(skipped);
        }
        // A repeated run must not move the record back.
        let recorded = tracked.rewound_to.and(tracked.recorded_run(&self.engine));
        let ahead =
            recorded.filter(|time| (run.checkpoint + 1..=self.engine.now_ns()).contains(time));
        tracked.rewound_to = ahead.map(|_| run.checkpoint);
        LastRun {
            database: database.clone(),
            name: name.clone(),
            at_ns: ahead.unwrap_or(run.checkpoint),
        }
    }

    fn save_last_runs(&self, runs: &[LastRun]) {
        if let Err(error) = self.engine.record_last_runs(runs) {
            tracing::error!(%error, "cannot save the last runs of continuous queries");
        }
    }
}

impl Worker for ContinuousQueryWorker {
    const NAME: &'static str = "continuous_queries";

    async fn run_once(&mut self) {
        // Saving the last runs can block while concurrent writes are in progress.
        tokio::task::block_in_place(|| self.poll());
    }

    async fn wait_until_due(&mut self) {
        let first = tokio::select! {
            () = sleep_until(self.next_poll) => {
                self.next_poll = Instant::now() + self.settings.run_interval;
                self.planned.clear();
                None
            }
            // Other queries may be waiting for this one.
            Some(finished) = self.running.join_next() => Some(finished),
        };
        let others = std::iter::from_fn(|| self.running.try_join_next());
        for finished in first.into_iter().chain(others) {
            match finished {
                Ok(finished) => self.finished.push(finished),
                Err(error) => std::panic::resume_unwind(error.into_panic()),
            }
        }
    }
}
