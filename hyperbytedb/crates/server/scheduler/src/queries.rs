//! Continuous queries as jobs.
//!
//! - `schedule` decides when a query runs and over which time range, and `plan` which run comes next.
//! - `join` decides whether runs may share a statement, `batches` builds the statements, and `runner` executes them.
//! - `sources` inspects the tables that a query reads, and `missed` finds the points that other members deliver late.
//! - `late` keeps the stale ranges, `dependence` finds them, `repeats` plans their steps, and `outage` adds those that were
//!   left out.
//! - `list` reports the state of all queries.
//!
//! The stored progress of a query is the *checkpoint* of its last run, from which the next run follows.

pub mod batches;
pub mod definition;
mod dependence;
mod id;
pub mod join;
mod late;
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
use storage::{Engine, JobId, LastRun, Schema};

use self::batches::{build_batches, statement_ranges};
use self::definition::QueryDefinition;
pub use self::id::ContinuousQueryId;
pub use self::list::ContinuousQueryList;
use self::plan::{PlannedRun, RunCandidate};
use self::repeats::{RepeatStep, to_span};
use self::runner::{RunFailure, RunOutput, classify_error};
use self::sources::{SourceRetention, SourceTables, find_policy, result_times};
use crate::job::{Job, JobContext, PendingWork, PlanningRound, RunAttempts, RunVerdict};
use crate::late_points::Arrivals;
use crate::late_writes::{JobKey, LateWrites};
use crate::order::TableUsage;
use crate::stale::report::has_outdated_results;
use crate::stale::{Lane, StaleRanges};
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
    stale: StaleRanges,
    /// The number of intervals in the next step of a pass.
    step_size: i64,
    /// Steps alternate with the regular runs that are due, so that neither starves.
    was_last_run_step: bool,
    /// False until this node has planned a run of the query as the leader.
    has_reminded_readers: bool,
}

/// A run that may start.
pub enum QueryRun {
    Scheduled(PlannedRun),
    Repeat(RepeatStep),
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
        RunCandidate {
            schedule: self.definition.schedule,
            created: self.id.created_ns(),
            last_run: self.recorded_run(engine),
            failures,
            source_duration_ns: retention.duration_ns,
            retained_since: retention.retained_since,
            kept_since: retention.kept_since,
            expired_before: retention.expired_before,
        }
    }

    fn plan_repeat(&mut self, context: &JobContext) -> Option<QueryRun> {
        let step = self
            .plan_step(Lane::Recent, context)
            .or_else(|| self.plan_step(Lane::Old, context));
        step.map(QueryRun::Repeat)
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
        if let Some(times) = &run.times {
            let previous = self.recorded_run(engine).unwrap_or(times.start);
            let start = self.definition.schedule.interval_start(previous);
            let new_intervals = start.max(times.start)..times.end;
            let results = result_times(&self.definition, &[new_intervals], engine);
            let results = LateWrites::certain(Default::default(), engine.now_ns())
                .passed_on(JobKey::new(self.stale.job()), results);

            // A task may have run already. The queries that read these results wait for them, but only for half of
            // `catch_up_max`.
            let delay = Duration::from_nanos(
                u64::try_from(engine.now_ns().saturating_sub(run.due)).unwrap_or(0),
            );
            let have_waited = delay < context.settings.catch_up_max / 2;
            context
                .write_inboxes
                .report(&results, have_waited.then_some(Self::NAME));
        }

        let last_run = LastRun {
            database: database.clone(),
            name: name.clone(),
            at_ns: run.checkpoint,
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
            stale: StaleRanges::new(JobId::from(&id.query)),
            step_size: late::FIRST_STEP_SIZE,
            was_last_run_step: false,
            has_reminded_readers: false,
        })
    }

    fn usage(&self) -> TableUsage<'_> {
        self.definition.usage()
    }

    fn pending(&mut self, attempts: &RunAttempts, round: &PlanningRound<'_>) -> PendingWork {
        let candidate = self.candidate(attempts.failures, &round.context.engine);
        self.candidate
            .insert(candidate)
            .pending(round.now_ns, round.catch_up_ns)
    }

    fn stale_ranges(&mut self) -> Option<&mut StaleRanges> {
        Some(&mut self.stale)
    }

    fn plan(
        &mut self,
        attempts: &RunAttempts,
        wait_from_ns: Option<i64>,
        round: &PlanningRound<'_>,
    ) -> Option<QueryRun> {
        let candidate = self.candidate.take()?;
        if let Err(error) = self.fill_outage(round.context) {
            tracing::error!(%error, "cannot save the intervals that a continuous query has missed");
        }
        if !std::mem::replace(&mut self.has_reminded_readers, true) {
            self.remind_readers(round.context);
        }
        let period_ns = self.definition.schedule.run_period().mean_nanos();
        let finished_ns = self.finished(i64::MAX, &round.context.engine).end;
        self.stale.begin_passes(period_ns, finished_ns, round);
        if attempts.is_backing_off() {
            return None;
        }

        if !self.was_last_run_step
            && let Some(run) = self.plan_repeat(round.context)
        {
            return Some(run);
        }
        match candidate.plan(wait_from_ns, round.now_ns, round.catch_up_ns) {
            Some(run) if run.times.is_some() => return Some(QueryRun::Scheduled(run)),
            Some(run) => self.complete(&run, round.context),
            None => {}
        }
        self.plan_repeat(round.context)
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

        self.was_last_run_step = matches!(run, QueryRun::Repeat(_));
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
                QueryRun::Repeat(run) => run.batches(engine),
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
                self.end_step(run, result.as_ref().err(), duration, context);
                return RunVerdict::Inconclusive;
            }
        };
        self.started = None;

        if let (Ok(points), Some(times)) = (&result, run.times.clone()) {
            self.note_computed(to_span(&times), context);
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
        self.keep_late_part(writes, round);
    }

    fn add_late_writes(&self, all: &mut LateWrites) {
        self.stale.add_unsettled(all);
    }

    fn keep_sources(jobs: &mut JobTable<Self>, engine: &Engine) {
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
        engine.keep_for_first_runs(Self::NAME, &needs);
    }

    fn missed_since(&self, arrivals: &Arrivals, engine: &Engine) -> Option<i64> {
        missed::earliest_missed(&self.definition, arrivals, engine)
    }

    fn rewind(&mut self, written_ns: i64, arrivals: Option<&Arrivals>) {
        self.add_arrivals(written_ns, arrivals);
    }

    fn repeat_from_ns(&self) -> Option<i64> {
        self.stale.recent_since_ns()
    }

    fn step_down(&mut self) {
        self.started = None;
        self.stale.step_down();
        self.has_reminded_readers = false;
        // The next leader's runs may succeed before this node leads again.
        self.error = None;
    }

    fn report(jobs: &JobTable<Self>, lag_ns: Option<u64>, context: &JobContext) {
        let statistics = &context.statistics;
        let running = jobs.entries.iter().filter(|entry| entry.run.is_some());
        statistics.continuous_running.set(running.count() as u64);
        statistics.continuous_lag_ns.set(lag_ns.unwrap_or(0));

        let failing = jobs
            .entries
            .iter()
            .filter(|entry| entry.job.error.is_some());
        statistics.continuous_failing.set(failing.count() as u64);

        let outdated = jobs
            .entries
            .iter()
            .filter(|entry| has_outdated_results(entry.job.stale.job(), &context.engine));
        statistics.continuous_outdated.set(outdated.count() as u64);
    }
}
