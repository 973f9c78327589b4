//! `migrate run` and `migrate verify`.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;

use chrono::Utc;
use clap::Args;
use client::output::Failed;
use client::progress::Progress;
use migration_protocol::{CompleteRequest, DatabaseStatus, Status, SyncResponse};
use parking_lot::Mutex;
use storage::Version;
use storage::migration::{Outcome, Scope};

use super::node_api::NodeApi;
use super::plan::Plan;
use super::selection::Selection;
use super::source::{Shard, Source};
use super::state::{Endpoints, Report, State, Step};
use super::worker::{Job, JobResult, JobTarget, Worker};
use super::{StateFile, Task, ranges, report, schema};

/// The options that `run` and `verify` share.
#[derive(Debug, Clone, Args)]
struct Pass {
    #[command(flatten)]
    task: Task,
    #[command(flatten)]
    file: StateFile,
    /// Number of shards to read in parallel (default: the number of CPUs, or 1 for a running server)
    #[arg(long)]
    workers: Option<usize>,
    /// Only show what would be copied, like `migrate plan`
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Clone, Args)]
pub struct Run {
    #[command(flatten)]
    pass: Pass,
    /// Run even if the source appears to be older than in the last run, appears to be a different server, or the
    /// migration is already finished. The source is treated as InfluxDB's current state
    #[arg(long)]
    force: bool,
}

#[derive(Debug, Clone, Args)]
pub struct Verify {
    #[command(flatten)]
    pass: Pass,
    /// Exit with status 0 if the only differences are values that clients changed or deleted on this node
    #[arg(long)]
    allow_client_changes: bool,
}

impl Run {
    /// # Errors
    /// When a part of the source is missing afterwards.
    pub fn run(&self) -> Result<(), Failed> {
        let task = &self.pass.task;
        if self.pass.dry_run {
            return Plan { task: task.clone() }.show();
        }
        let (source, node) = (task.source.open()?, task.target.connection());
        let mut api = NodeApi::new(&node)?;
        let before = api.status(None)?;
        let selection = task.selection.resolve(source.schema(), &before)?;
        check_time_range(&source, &selection)?;
        let (start, end) = Some(selection.times())
            .filter(|_| selection.has_time_range())
            .unzip();
        let endpoints = Endpoints {
            from: task.source.name(),
            to: node.name(),
            start,
            end,
        };
        let mut state = State::begin(&self.pass.file.state, endpoints)?;

        let mut request = schema::sync_request(task, &selection, &source, &before);
        request.is_forced = self.force;
        let synced: SyncResponse = api.call("sync", &request)?;
        let run = synced
            .run
            .ok_or("the node did not start the migration run")?;
        let queries = request
            .databases
            .iter()
            .flat_map(|database| database.queries.iter().flatten());
        state.add(Step::Postponed(queries.cloned().collect()))?;

        let (mut notes, mut problems) = source.remarks();
        notes.extend(synced.notes);
        let mut jobs = plan_jobs(&source, &selection, &api.status(None)?, &mut problems);
        jobs.iter_mut().for_each(|job| job.scope.source = Some(run));
        notes.extend(skip_dropped_policies(&mut jobs));
        let results = self.pass.process(&source, &jobs, Some(run))?;
        let is_whole = problems.is_empty();
        problems.extend(synced.problems);
        let steps = report::steps(&jobs, &results, notes, problems.clone());
        steps.into_iter().try_for_each(|step| state.add(step))?;

        let failed = jobs.iter().zip(&results);
        let failed =
            failed.filter(|(_, result)| result.losses.is_serious() || result.findings.has_faults());
        let failed: Vec<&String> = failed.map(|(job, _)| &job.scope.database).collect();
        let names = request
            .databases
            .into_iter()
            .map(|database| database.name)
            .chain(request.removed_databases);
        let databases = names
            .filter(|name| is_whole && !failed.contains(&name))
            .collect();
        api.call::<()>("complete", &CompleteRequest { run, databases })?;
        report::show(&state.report, false);
        report::verdict(&state.report, true)
    }
}

impl Verify {
    /// # Errors
    /// When a part of the source is missing or different.
    pub fn run(&self) -> Result<(), Failed> {
        let task = &self.pass.task;
        if self.pass.dry_run {
            return Plan { task: task.clone() }.show();
        }
        let source = task.source.open()?;
        let status = NodeApi::new(&task.target.connection())?.status(source.as_of_ns())?;
        let selection = task.selection.resolve(source.schema(), &status)?;
        check_time_range(&source, &selection)?;
        let (mut notes, mut problems) = source.remarks();
        let jobs = plan_jobs(&source, &selection, &status, &mut problems);
        if jobs.is_empty() && problems.is_empty() {
            return Err("the source has no database to compare".into());
        }
        let results = self.pass.process(&source, &jobs, None)?;
        let is_missing =
            |result: &JobResult| result.findings.totals.contains_key(&Outcome::Missing);
        if status.closed_ns.is_some() && results.iter().any(is_missing) {
            notes.push(
                "the migration has ended, so values that clients have deleted may count as missing"
                    .to_string(),
            );
        }
        let mut report = Report::default();
        report::steps(&jobs, &results, notes, problems)
            .into_iter()
            .for_each(|step| report.add(step));
        report::show(&report, false);
        report::verdict(&report, self.allow_client_changes)
    }
}

/// Removes the jobs of policies that the node has not created, and returns a note for each. That happens when a later
/// `shadow subscribe` has seen that InfluxDB no longer has them.
fn skip_dropped_policies(jobs: &mut Vec<Job>) -> BTreeSet<String> {
    let skipped = jobs.extract_if(.., |job| {
        matches!(job.target, JobTarget::Absent(Outcome::Missing))
    });
    let note = |job: Job| {
        format!(
            "InfluxDB dropped {}.{} after the source snapshot was taken",
            job.source_database, job.scope.policy
        )
    };
    skipped.map(note).collect()
}

/// Nanoseconds since 1970.
pub fn now() -> i64 {
    Utc::now().timestamp_nanos_opt().unwrap_or(i64::MAX)
}

fn check_time_range(source: &Source, selection: &Selection) -> Result<(), Failed> {
    let (first, last) = selection.times();
    let is_selected = |shard: &Shard| {
        selection.target(&shard.database).is_some()
            && selection.wants_policy(&shard.policy)
            && (shard.start <= last && shard.end > first)
    };
    if selection.has_time_range() && !source.shards().iter().any(is_selected) {
        return Err("no selected shard has points between --start and --end".into());
    }
    Ok(())
}

/// The ranges of all selected policies, the newest first. Policies that InfluxDB no longer has get an empty one.
fn plan_jobs(
    source: &Source,
    selection: &Selection,
    status: &Status,
    problems: &mut Vec<String>,
) -> Vec<Job> {
    // By the names in InfluxDB, each with its duration there.
    let mut policies: BTreeMap<(&str, &str), Option<i64>> = BTreeMap::new();
    for database in status.databases.values() {
        let Some(source_name) = database.source_name.as_deref() else {
            continue;
        };
        policies.extend(
            database
                .policies
                .keys()
                .map(|policy| ((source_name, policy.as_str()), None)),
        );
    }
    for database in &source.schema().databases {
        let durations = database.policies.iter();
        policies.extend(
            durations.map(|policy| ((&*database.name, &*policy.name), Some(policy.duration))),
        );
    }
    let mut shards: BTreeMap<(String, String), Vec<Shard>> = BTreeMap::new();
    for shard in source.shards() {
        shards
            .entry((shard.database.clone(), shard.policy.clone()))
            .or_default()
            .push(shard);
    }
    let (mut jobs, unknown) = (Vec::new(), DatabaseStatus::default());
    for ((source_database, policy), duration_ns) in policies {
        let Some(name) = selection
            .target(source_database)
            .filter(|_| selection.wants_policy(policy))
        else {
            continue;
        };
        let database = status.databases.get(name).unwrap_or(&unknown);
        let is_dropped =
            database.is_dropped_by_client || database.policies_dropped_by_clients.contains(policy);
        if duration_ns.is_none()
            && (is_dropped || database.source_name.as_deref() != Some(source_database))
        {
            continue;
        }
        let is_complete = duration_ns.is_none() || source.is_complete(source_database, policy);
        if !is_complete {
            problems.push(format!(
                "the backup may not contain all of {source_database}.{policy}: use a full backup, or select its contents with \
                 --db and --rp"
            ));
        }
        let shards = shards
            .remove(&(source_database.to_string(), policy.to_string()))
            .unwrap_or_default();
        jobs.extend(
            ranges::divide(shards, is_complete, selection.times())
                .into_iter()
                .map(|range| Job {
                    source_database: source_database.to_string(),
                    scope: Scope {
                        database: name.to_string(),
                        policy: policy.to_string(),
                        time: range.time,
                        source: database.source_version,
                    },
                    range,
                    is_complete,
                    source_duration_ns: duration_ns.unwrap_or(0),
                    target: match database.policies.get(policy) {
                        _ if is_dropped => JobTarget::Absent(Outcome::DeletedByClient),
                        Some(policy) => JobTarget::Policy(*policy),
                        None => JobTarget::Absent(Outcome::Missing),
                    },
                }),
        );
    }
    jobs.sort_by_key(|job| std::cmp::Reverse(job.range.time.1));
    jobs
}

impl Pass {
    /// Processes jobs in parallel, and returns their results in the same order.
    fn process(
        &self,
        source: &Source,
        jobs: &[Job],
        run: Option<Version>,
    ) -> Result<Vec<JobResult>, Failed> {
        let workers = self.workers.unwrap_or_else(|| match source {
            Source::Server(_) => 1,
            Source::Files(_) => thread::available_parallelism().map_or(1, usize::from),
        });
        let bytes: u64 = jobs.iter().map(Job::bytes).sum();
        let progress = Mutex::new(Progress::new(Some(bytes).filter(|bytes| *bytes > 0)));
        let (queue, failure) = (Mutex::new(jobs.iter().enumerate()), Mutex::new(None));
        let results = Mutex::new(vec![JobResult::default(); jobs.len()]);
        let work = || {
            let mut worker = Worker::new(source, &self.task.target.connection(), &progress, run)?;
            while failure.lock().is_none() {
                let Some((index, job)) = queue.lock().next() else {
                    break;
                };
                let result = worker.process(job)?;
                results.lock()[index] = result;
            }
            Ok::<_, Failed>(())
        };
        thread::scope(|scope| {
            for _ in 0..workers.max(1) {
                scope.spawn(|| {
                    if let Err(error) = work() {
                        failure.lock().get_or_insert(error);
                    }
                });
            }
        });
        failure.into_inner().map_or(Ok(results.into_inner()), Err)
    }
}
