//! Continuous queries as jobs.
//!
//! - `schedule` decides when a query runs and over which time range, and `plan` which run comes next.
//! - `join` decides whether runs may share a statement, `batches` builds the statements, and `runner` executes them.
//! - `sources` inspects the tables that a query reads, and `missed` finds the points that other members deliver late.
//! - `repeats` finds the intervals behind which a client has written, and `outage` fills those that were left out.
//! - `list` reports the state of all queries.
//!
//! The stored progress of a query is the *checkpoint* of its last run, from which the next run follows. To repeat
//! runs for late points, a job plans from an earlier checkpoint that it keeps in memory, until it has caught up with
//! the stored one.

pub mod batches;
pub mod definition;
mod id;
pub mod join;
mod list;
mod missed;
mod outage;
mod plan;
mod repeats;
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
use self::repeats::{Repeat, RepeatRun};
use self::runner::{RunFailure, RunOutput, classify_error};
use self::sources::{SourceRetention, SourceTables, find_policy, result_times};
use crate::job::{Job, JobContext, PendingWork, PlanningRound, RunAttempts, RunVerdict};
use crate::late_points::Arrivals;
use crate::late_writes::{Gathering, JobKey, LateWrites};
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
    /// The time range that was skipped because its points have expired.
    skipped: Option<Range<i64>>,
    /// The checkpoint of the scheduled run in progress.
    started: Option<i64>,
    gathering: Gathering,
    repeat: Option<Repeat>,
    /// The earliest write time of the late points that a run may have missed. It becomes `rewound_to` once no run is in
    /// progress.
    missed_since: Option<i64>,
    /// While runs are being repeated, this takes the place of the recorded last run.
    rewound_to: Option<i64>,
}

/// A run that may start.
pub enum QueryRun {
    Scheduled(PlannedRun),
    Repeat(RepeatRun),
}

/// How a run has ended.
pub struct QueryOutcome {
    run: QueryRun,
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
            kept_since: retention.kept_since,
            expired_before: retention.expired_before,
        }
    }

    /// The intervals whose final run has started, and was due within `catch_up_ns` before `now_ns`.
    fn repeatable(&self, now_ns: i64, catch_up_ns: i64, engine: &Engine) -> Range<i64> {
        let schedule = &self.definition.schedule;
        let oldest = self.id.created_ns().max(now_ns.saturating_sub(catch_up_ns));
        // The checkpoint lies in the future if the clock was set back.
        let checkpoint = self.recorded_run(engine).max(self.started);
        let newest = checkpoint.map_or(oldest, |time| time.min(engine.now_ns()));
        schedule.interval_start(oldest)..schedule.interval_start(newest)
    }

    /// The next run for late writes, if one is due.
    fn plan_repeat(&mut self, round: &PlanningRound<'_>) -> Option<RepeatRun> {
        let engine = &round.context.engine;
        let period_ns = self.definition.schedule.run_period().mean_nanos();
        if self.repeat.is_none() {
            let (writes, first_ns) = self.gathering.begin_repeat(period_ns, round.now_ns)?;
            let from = self.repeatable(first_ns, round.catch_up_ns, engine).start;
            self.repeat = Some(Repeat { writes, from });
        }

        let finished = self.repeatable(round.now_ns, round.catch_up_ns, engine);
        let run = (self.repeat.as_ref()?).next_run(&self.definition, finished.end, engine);
        if run.is_none() {
            self.repeat = None;
            self.gathering.end_repeat();
        }
        run
    }

    /// Records the end of a run for late writes. Its retry is gathered again, so that it holds up no regular run.
    fn complete_repeat(&mut self, run: &RepeatRun, is_retried: bool, context: &JobContext) {
        let Some(mut repeat) = self.repeat.take() else {
            return;
        };
        if is_retried {
            self.gathering.end_repeat();
            return self.gathering.add(&repeat.writes, context.engine.now_ns());
        }

        let results = result_times(&self.definition, &run.ranges, &context.engine);
        let results = repeat.writes.passed_on(JobKey::new(&self.id), results);
        context.write_inboxes.report(&results, None);
        repeat.from = run.end();
        self.repeat = Some(repeat);
    }

    /// Records a scheduled run that will not be retried.
    fn complete(&mut self, run: &PlannedRun, context: &JobContext) {
        if let Err(error) = self.record_run(run, context) {
            tracing::error!(%error, "cannot save the last run of a continuous query");
        }
    }

    fn record_run(&mut self, run: &PlannedRun, context: &JobContext) -> storage::Result<()> {
        if let Some(skipped) = run.skipped.clone() {
            self.handle_skipped(skipped, context)?;
        }

        let engine = &context.engine;
        let database = &self.id.database;
        let name = &self.id.query.name;
        if let Some(times) = &run.times
            && self.rewound_to.is_none()
        {
            // The queries that read these results wait for them, but a task may have run already.
            let previous = self.recorded_run(engine).unwrap_or(times.start);
            let start = self.definition.schedule.interval_start(previous);
            let new_intervals = start.max(times.start)..times.end;
            let results = result_times(&self.definition, &[new_intervals], engine);
            let results = LateWrites::default().passed_on(JobKey::new(&self.id), results);
            context.write_inboxes.report(&results, Some(Self::NAME));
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
        self.note_replaced_run(last_run.at_ns, engine)?;
        engine.record_last_runs(&[last_run])
    }
}

impl Job for QueryJob {
    type Id = ContinuousQueryId;
    type Run = QueryRun;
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
            started: None,
            gathering: Gathering::default(),
            repeat: None,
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
    ) -> Option<QueryRun> {
        let candidate = self.candidate.take()?;
        if let Err(error) = self.fill_outage(round.context) {
            tracing::error!(%error, "cannot begin the backfill of a continuous query's outage");
        }
        if attempts.is_backing_off() {
            return None;
        }

        // A repeat begins first, or a query that is always due would have none. Its further runs give way.
        if self.repeat.is_none()
            && let Some(run) = self.plan_repeat(round)
        {
            return Some(QueryRun::Repeat(run));
        }
        match candidate.plan(wait_from_ns, round.now_ns, round.catch_up_ns) {
            Some(run) if run.times.is_some() => return Some(QueryRun::Scheduled(run)),
            Some(run) => self.complete(&run, round.context),
            None => {}
        }
        self.plan_repeat(round).map(QueryRun::Repeat)
    }

    fn start(
        &mut self,
        mut run: QueryRun,
        context: &Arc<JobContext>,
    ) -> Option<impl Future<Output = Self::Outcome> + Send + 'static> {
        let id = self.id.clone();
        let context = context.clone();
        let definition = self.definition.clone();
        if !context.engine.with_schema(|schema| id.is_current(schema)) {
            return None;
        }

        let mut ranges = Vec::new();
        let earlier = match &mut run {
            QueryRun::Scheduled(run) => {
                ranges = statement_ranges(&definition, run);
                self.started = Some(run.checkpoint);
                RepeatedTimes::new(run.repeated.clone()).into()
            }
            QueryRun::Repeat(run) => run.earlier_results(&definition, &context.engine),
        };
        let now_ns = context.engine.now_ns();
        Some(async move {
            let start = Instant::now();
            let engine = &context.engine;
            // This may read files, for which the other queries must not wait.
            let batches = match &run {
                QueryRun::Scheduled(run) => SourceTables::new(&definition, engine)
                    .split_by_types(
                        &definition.schedule,
                        run.times.clone().unwrap_or_default(),
                        engine,
                    )
                    .and_then(|parts| build_batches(&definition, &ranges, &parts, now_ns)),
                QueryRun::Repeat(run) => run.batches(&definition, engine),
            };
            let output = match batches {
                Ok(batches) => runner::run(&id, batches, &earlier, &context).await,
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

        let is_retried = result
            .as_ref()
            .is_err_and(|failure| !failure.is_permanent());
        let run = match run {
            QueryRun::Scheduled(run) => run,
            QueryRun::Repeat(run) => {
                self.complete_repeat(&run, is_retried, context);
                return RunVerdict::Inconclusive;
            }
        };
        self.started = None;

        if let (Ok(points), Some(times)) = (&result, run.times.clone()) {
            self.last_success = Some(CompletedRun {
                times,
                points: *points,
                duration,
            });
        }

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

    fn receive(&mut self, writes: &LateWrites, round: &PlanningRound<'_>) {
        if writes.via.contains(&JobKey::new(&self.id)) {
            return;
        }

        let engine = &round.context.engine;
        let finished = self.repeatable(round.now_ns, round.catch_up_ns, engine);
        let late = repeats::late_part(&self.definition, &writes.times, &finished, engine);
        self.gathering.add(&writes.with_times(late), round.now_ns);
    }

    fn add_late_writes(&self, all: &mut LateWrites) {
        let repeated = self.repeat.as_ref().map(|repeat| &repeat.writes);
        for writes in self.gathering.writes().into_iter().chain(repeated) {
            all.merge(writes);
        }
    }

    fn keep_sources(jobs: &JobTable<Self>, engine: &Engine) {
        let mut needs = Vec::new();
        for job in jobs.entries.iter().map(|entry| &entry.job) {
            let checkpoint = job.recorded_run(engine).unwrap_or(i64::MIN);
            let schedule = &job.definition.schedule;
            let start = schedule.first_unread(checkpoint.max(job.id.created_ns()));
            engine.with_schema(|schema| {
                let sources = job.definition.sources().into_iter();
                let policies = sources.filter_map(|source| find_policy(source, schema));
                let expiring = policies.filter(|policy| policy.duration_ns > 0);
                needs.extend(expiring.map(|policy| (policy.clone(), start)));
            });
        }
        engine.keep_for_first_runs(&needs);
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
        (self.started, self.gathering, self.repeat) = Default::default();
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
