//! Continuous queries as jobs.
//!
//! - `schedule` decides when a query runs and over which time range, and `plan` which run comes next.
//! - `join` decides whether runs may share a statement, `batches` builds the statements, and `runner` executes them.
//! - `sources` inspects the tables that a query reads, and `missed` finds their late points.
//! - `list` reports the state of all queries.
//!
//! The only stored progress of a query is the *checkpoint* of its last run, from which the next run follows. To repeat
//! runs for late points, a job plans from an earlier checkpoint that it keeps in memory, until it has caught up with
//! the stored one.

pub mod batches;
pub mod definition;
mod id;
pub mod join;
mod list;
mod missed;
mod plan;
pub mod runner;
pub mod schedule;
pub mod sources;

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use query::scan_budget::RepeatedTimes;
use services::monitor::Statistics;
use storage::{Engine, LastRun, Schema, TimeSpan};

use self::batches::{build_batches, statement_ranges};
use self::definition::QueryDefinition;
pub use self::id::ContinuousQueryId;
pub use self::list::ContinuousQueryList;
use self::plan::{PlannedRun, RunCandidate};
use self::runner::{RunFailure, RunOutput, classify_error};
use self::sources::{SourceRetention, SourceTables};
use crate::job::{Job, JobContext, PendingWork, PlanningRound, RunAttempts, RunVerdict};
use crate::late_points::Arrivals;
use crate::order::TableUsage;
use crate::table::JobTable;

/// A query that can run.
pub struct QueryJob {
    id: ContinuousQueryId,
    definition: QueryDefinition,
    /// The state at the beginning of the round.
    candidate: Option<RunCandidate>,
    /// The last successful run on this node.
    last_success: Option<CompletedRun>,
    /// The error of the last run, if it failed.
    error: Option<String>,
    /// The time range that was skipped because it was too old.
    skipped: Option<Range<i64>>,
    /// The earliest write time of the late points that a run may have missed. It becomes `rewound_to` once no run is in
    /// progress.
    missed_since: Option<i64>,
    /// While runs are being repeated, this takes the place of the recorded last run.
    rewound_to: Option<i64>,
}

/// How a run has ended.
pub struct QueryOutcome {
    run: PlannedRun,
    output: Result<RunOutput, RunFailure>,
    duration: Duration,
}

/// A successful run.
struct CompletedRun {
    times: Range<i64>,
    /// The number of points written.
    points: usize,
    duration: Duration,
}

impl QueryJob {
    /// The checkpoint of the last run, as the catalog has it.
    fn recorded_run(&self, engine: &Engine) -> Option<i64> {
        let key = (self.id.database.clone(), self.id.query.name.clone());
        engine.with_schema(|schema| schema.last_runs.get(&key).copied())
    }

    /// Collects the state that planning needs.
    fn candidate(&self, failures: u32, engine: &Engine) -> RunCandidate {
        let retention = SourceRetention::new(&self.definition, engine);
        let recorded = self.recorded_run(engine);
        RunCandidate {
            schedule: self.definition.schedule,
            created: self.id.created_ns(),
            last_run: recorded.map(|time| time.min(self.rewound_to.unwrap_or(time))),
            recorded_run: recorded,
            failures,
            source_duration_ns: retention.duration_ns,
            retained_since: retention.retained_since,
            expired_before: retention.expired_before,
        }
    }

    /// Records a run that will not be retried, and reports any time range that it skipped.
    fn complete(&mut self, run: &PlannedRun, context: &JobContext) {
        let engine = &context.engine;
        let database = &self.id.database;
        let name = &self.id.query.name;
        if let Some(skipped) = run.skipped.clone() {
            let intervals = self.definition.interval_count(&skipped);
            context.statistics.continuous_skipped.add(intervals);
            tracing::warn!(
                database,
                query = name,
                intervals,
                "continuous query skipped intervals that are too old; GET /api/v1/continuous_queries lists the \
                 statement that computes them"
            );
            self.skipped = Some(skipped);
        }
        if let Some(times) = &run.times
            && self.rewound_to.is_some()
        {
            let tables =
                SourceTables::new(&self.definition, engine).target_tables(&self.definition);
            let times = TimeSpan::new(times.start, times.end - 1);
            let writes = tables.into_iter().map(|table| (table, times));
            context.late_points.report_writes::<Self>(writes, run.due);
        }
        // A repeated run must not move the record back.
        let recorded = self.rewound_to.and(self.recorded_run(engine));
        let ahead = recorded.filter(|time| (run.checkpoint + 1..=engine.now_ns()).contains(time));
        self.rewound_to = ahead.map(|_| run.checkpoint);
        let last_run = LastRun {
            database: database.clone(),
            name: name.clone(),
            at_ns: ahead.unwrap_or(run.checkpoint),
        };
        if let Err(error) = engine.record_last_runs(&[last_run]) {
            tracing::error!(%error, "cannot save the last run of a continuous query");
        }
    }
}

impl Job for QueryJob {
    type Id = ContinuousQueryId;
    type Run = PlannedRun;
    type Outcome = QueryOutcome;

    const NAME: &'static str = "continuous_queries";

    fn changed_ids(loaded: &[Self::Id], schema: &Schema) -> Option<Vec<Self::Id>> {
        let mut queries = Vec::new();
        for database in schema.databases.values() {
            queries.extend(
                database
                    .continuous_queries
                    .iter()
                    .map(|query| (&database.name, query)),
            );
        }
        queries.sort_by_key(|(_, query)| query.created);
        let loaded = loaded.iter().map(|id| (&id.database, &id.query));
        let ids = queries
            .iter()
            .map(|(database, query)| ContinuousQueryId::new(database, query));
        loaded.ne(queries.iter().copied()).then(|| ids.collect())
    }

    fn load(id: &Self::Id) -> Result<Self, String> {
        Ok(Self {
            id: id.clone(),
            definition: id.definition()?,
            candidate: None,
            last_success: None,
            error: None,
            skipped: None,
            missed_since: None,
            rewound_to: None,
        })
    }

    fn usage(&self) -> TableUsage<'_> {
        self.definition.usage()
    }

    fn pending(&mut self, attempts: &RunAttempts, round: &PlanningRound<'_>) -> PendingWork {
        // A run in progress would undo this when it ends.
        if let Some(written_ns) = self
            .missed_since
            .take_if(|_| attempts.running_since_ns.is_none())
        {
            let checkpoint = self.definition.schedule.checkpoint_for(written_ns);
            self.rewound_to = self.rewound_to.into_iter().chain([checkpoint]).min();
        }
        let candidate = self.candidate(attempts.failures, &round.context.engine);
        self.candidate
            .insert(candidate)
            .pending(round.now_ns, round.catch_up_ns)
    }

    fn plan(
        &mut self,
        attempts: &RunAttempts,
        wait_from_ns: Option<i64>,
        round: &PlanningRound<'_>,
    ) -> Option<PlannedRun> {
        let candidate = self.candidate.take()?;
        if attempts.is_backing_off() {
            return None;
        }
        let run = candidate.plan(wait_from_ns, round.now_ns, round.catch_up_ns)?;
        if run.times.is_none() {
            self.complete(&run, round.context);
            return None;
        }
        Some(run)
    }

    fn start(
        &mut self,
        mut run: PlannedRun,
        context: &Arc<JobContext>,
    ) -> Option<impl Future<Output = Self::Outcome> + Send + 'static> {
        let id = self.id.clone();
        let context = context.clone();
        let definition = &self.definition;
        if !context.engine.with_schema(|schema| id.is_current(schema)) {
            return None;
        }
        let ranges = statement_ranges(definition, &mut run);
        let times = run.times.clone()?;
        let repeated_times = RepeatedTimes::new(run.repeated.clone());
        let definition = definition.clone();
        let now_ns = context.engine.now_ns();
        Some(async move {
            let start = Instant::now();
            // This may read files, for which the other queries must not wait.
            let batches = SourceTables::new(&definition, &context.engine)
                .split_by_types(&definition.schedule, times, &context.engine)
                .and_then(|parts| build_batches(&definition, &ranges, &parts, now_ns));
            let output = match batches {
                Ok(batches) => runner::run(&id, batches, &repeated_times, &context).await,
                Err(error) => Err(classify_error(&error)),
            };
            QueryOutcome {
                run,
                output,
                duration: start.elapsed(),
            }
        })
    }

    fn finish(
        &mut self,
        QueryOutcome {
            run,
            output,
            duration,
        }: QueryOutcome,
        attempts: &RunAttempts,
        context: &JobContext,
    ) -> RunVerdict {
        let result = output.and_then(|output| output.failure.map_or(Ok(output.points), Err));
        if let Err(failure) = &result {
            context.statistics.continuous_failed.add(1);
            let database = &self.id.database;
            let query = &self.id.query.name;
            let error = &failure.message;
            tracing::warn!(database, query, error, "continuous query failed");
        } else {
            context.statistics.continuous_succeeded.add(1);
        }

        // A run that overlapped a rename may have missed points, so its result is discarded and the run is repeated.
        if !context
            .engine
            .with_schema(|schema| self.id.is_current(schema))
        {
            return RunVerdict::Inconclusive;
        }

        if let (Ok(points), Some(times)) = (&result, run.times.clone()) {
            self.last_success = Some(CompletedRun {
                times,
                points: *points,
                duration,
            });
        }

        let is_retried = result
            .as_ref()
            .is_err_and(|failure| !failure.is_permanent());
        self.error = result.err().map(|failure| failure.message);
        let (verdict, failures) = if is_retried {
            (RunVerdict::Retry, attempts.failures + 1)
        } else {
            self.complete(&run, context);
            (RunVerdict::Advance, 0)
        };

        if let Some(cluster) = &context.cluster {
            let now = context.engine.now_ns();
            cluster.run_errors.record(
                &self.id.database,
                &self.id.query,
                failures,
                self.error.as_deref(),
                now,
            );
        }
        verdict
    }

    fn missed_since(&self, arrivals: &Arrivals, engine: &Engine) -> Option<i64> {
        missed::earliest_missed(&self.definition, arrivals, engine)
    }

    fn rewind(&mut self, written_ns: i64, _arrivals: Option<&Arrivals>) {
        self.missed_since = self.missed_since.into_iter().chain([written_ns]).min();
    }

    fn repeat_from_ns(&self) -> Option<i64> {
        self.missed_since.into_iter().chain(self.rewound_to).min()
    }

    fn step_down(&mut self) {
        self.missed_since = None;
        self.rewound_to = None;
        // The next leader's runs may succeed before this node leads again.
        self.error = None;
    }

    fn report(jobs: &JobTable<Self>, lag_ns: Option<u64>, statistics: &Statistics) {
        let running = jobs.entries.iter().filter(|entry| entry.run.is_some());
        statistics.continuous_running.set(running.count() as u64);
        statistics.continuous_lag_ns.set(lag_ns.unwrap_or(0));

        let failing = jobs
            .entries
            .iter()
            .filter(|entry| entry.job.error.is_some());
        statistics.continuous_failing.set(failing.count() as u64);
    }
}
