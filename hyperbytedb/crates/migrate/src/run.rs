//! `migrate run` and `migrate verify`.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;

use chrono::Utc;
use clap::Args;
use client::output::CommandError;
use client::progress::ProgressDisplay;
use migration_protocol::{CompleteRequest, DatabaseStatus, MigrationStatus, SyncResponse};
use parking_lot::Mutex;
use storage::migration::{ValueOutcome, VerifyScope};
use storage::{TimeSpan, Version};

use super::node_api::NodeApi;
use super::plan::PlanCommand;
use super::selection::MigrationSelection;
use super::source::{MigrationSource, SourceShard};
use super::state::{Endpoints, MigrationReport, ReportEntry, StateWriter};
use super::worker::{JobResult, JobTarget, MigrationJob, MigrationWorker};
use super::{MigrationArgs, StateFileArgs, ranges, report, schema};

/// The options that `run` and `verify` share.
#[derive(Debug, Clone, Args)]
struct RunOptions {
    #[command(flatten)]
    migration: MigrationArgs,
    #[command(flatten)]
    file: StateFileArgs,
    /// Number of shards to read in parallel (default: the number of CPUs, or 1 for a running server)
    #[arg(long)]
    workers: Option<usize>,
    /// Only show what would be copied, like `migrate plan`
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Clone, Args)]
pub struct RunCommand {
    #[command(flatten)]
    options: RunOptions,
    /// Run even if the source appears to be older than in the last run, appears to be a different server, or the
    /// migration is already finished. The source is treated as InfluxDB's current state
    #[arg(long)]
    force: bool,
    /// Do not advise `migrate finish`, because the calling command ends the migration
    #[arg(long, hide = true)]
    no_finish_hint: bool,
}

#[derive(Debug, Clone, Args)]
pub struct VerifyCommand {
    #[command(flatten)]
    options: RunOptions,
    /// Exit with status 0 if the only differences are values that clients changed or deleted on this node
    #[arg(long)]
    allow_client_changes: bool,
}

impl RunCommand {
    /// # Errors
    /// When a part of the source is missing afterwards.
    pub fn run(&self) -> Result<(), CommandError> {
        let args = &self.options.migration;
        if self.options.dry_run {
            return PlanCommand {
                migration: args.clone(),
            }
            .show();
        }
        let (source, node) = (args.source.open()?, args.target.connection());
        let mut api = NodeApi::new(&node)?;
        let initial_status = api.status(None)?;
        let selection = args.selection.resolve(source.schema(), &initial_status)?;
        check_time_range(&source, &selection)?;
        let (start, end) = Some(selection.time_range())
            .filter(|_| selection.has_time_range())
            .map(|time| (time.first, time.last))
            .unzip();
        let endpoints = Endpoints {
            from: args.source.name(),
            to: node.redacted_url(),
            start,
            end,
        };
        let mut state = StateWriter::begin(&self.options.file.state, endpoints)?;

        let mut request = schema::sync_request(args, &selection, &source, &initial_status);
        request.is_forced = self.force;
        let response: SyncResponse = api.call("sync", &request)?;
        let run = response
            .run
            .ok_or("the node did not start the migration run")?;
        let queries = request
            .databases
            .iter()
            .flat_map(|database| database.queries.iter().flatten());
        state.add(ReportEntry::Postponed(queries.cloned().collect()))?;

        let (mut notes, mut problems) = source.notes_and_problems();
        notes.extend(response.notes);
        let mut jobs = plan_jobs(&source, &selection, &api.status(None)?, &mut problems);
        jobs.iter_mut().for_each(|job| job.scope.source = Some(run));
        notes.extend(skip_dropped_policies(&mut jobs));
        let results = self.options.process(&source, &jobs, Some(run))?;
        let is_complete = problems.is_empty();
        problems.extend(response.problems);
        let entries = report::build_entries(&jobs, &results, notes, problems.clone());
        entries.into_iter().try_for_each(|entry| state.add(entry))?;

        let failed = jobs.iter().zip(&results);
        let failed =
            failed.filter(|(_, result)| result.losses.is_serious() || result.findings.has_faults());
        let failed_databases: Vec<&String> = failed.map(|(job, _)| &job.scope.database).collect();
        let names = request
            .databases
            .into_iter()
            .map(|database| database.name)
            .chain(request.removed_databases);
        let databases = names
            .filter(|name| is_complete && !failed_databases.contains(&name))
            .collect();
        api.call::<()>("complete", &CompleteRequest { run, databases })?;
        if self.no_finish_hint {
            // Only a report with endpoints advises the next step. The state file keeps them.
            state.report.endpoints = None;
        }
        report::print_report(&state.report, false);
        report::check_outcome(&state.report, true)
    }
}

impl VerifyCommand {
    /// # Errors
    /// When a part of the source is missing or different.
    pub fn run(&self) -> Result<(), CommandError> {
        let args = &self.options.migration;
        if self.options.dry_run {
            return PlanCommand {
                migration: args.clone(),
            }
            .show();
        }
        let source = args.source.open()?;
        let status = NodeApi::new(&args.target.connection())?.status(source.as_of_ns())?;
        let selection = args.selection.resolve(source.schema(), &status)?;
        check_time_range(&source, &selection)?;
        let (mut notes, mut problems) = source.notes_and_problems();
        let jobs = plan_jobs(&source, &selection, &status, &mut problems);
        if jobs.is_empty() && problems.is_empty() {
            return Err("the source has no database to compare".into());
        }
        let results = self.options.process(&source, &jobs, None)?;
        let is_missing =
            |result: &JobResult| result.findings.totals.contains_key(&ValueOutcome::Missing);
        if status.closed_ns.is_some() && results.iter().any(is_missing) {
            notes.push(
                "the migration has ended, so values that clients have deleted may count as missing"
                    .to_string(),
            );
        }
        let mut report = MigrationReport::default();
        report::build_entries(&jobs, &results, notes, problems)
            .into_iter()
            .for_each(|entry| report.add(entry));
        report::print_report(&report, false);
        report::check_outcome(&report, self.allow_client_changes)
    }
}

/// Removes the jobs of policies that the node did not create, and returns a note for each. The node skips a policy if
/// `shadow subscribe` ran after the source snapshot was taken and found that InfluxDB had dropped the policy.
fn skip_dropped_policies(jobs: &mut Vec<MigrationJob>) -> BTreeSet<String> {
    let skipped = jobs.extract_if(.., |job| {
        matches!(job.target, JobTarget::Absent(ValueOutcome::Missing))
    });
    let describe = |job: MigrationJob| {
        format!(
            "InfluxDB dropped {}.{} after the source snapshot was taken",
            job.source_database, job.scope.policy
        )
    };
    skipped.map(describe).collect()
}

/// Nanoseconds since 1970.
pub fn now_ns() -> i64 {
    Utc::now().timestamp_nanos_opt().unwrap_or(i64::MAX)
}

fn check_time_range(
    source: &MigrationSource,
    selection: &MigrationSelection,
) -> Result<(), CommandError> {
    let TimeSpan { first, last } = selection.time_range();
    let is_selected = |shard: &SourceShard| {
        selection.target_name(&shard.database).is_some()
            && selection.includes_policy(&shard.policy)
            && (shard.start <= last && shard.end > first)
    };
    if selection.has_time_range() && !source.shards().iter().any(is_selected) {
        return Err("no selected shard has points between --start and --end".into());
    }
    Ok(())
}

/// Plans one job for each time range of the selected policies, newest first. A policy that InfluxDB has dropped gets
/// one range without shards.
fn plan_jobs(
    source: &MigrationSource,
    selection: &MigrationSelection,
    status: &MigrationStatus,
    problems: &mut Vec<String>,
) -> Vec<MigrationJob> {
    // Maps InfluxDB's database and policy names to the policy's duration in InfluxDB.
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
    let mut shards: BTreeMap<(String, String), Vec<SourceShard>> = BTreeMap::new();
    for shard in source.shards() {
        shards
            .entry((shard.database.clone(), shard.policy.clone()))
            .or_default()
            .push(shard);
    }
    let (mut jobs, default_status) = (Vec::new(), DatabaseStatus::default());
    for ((source_database, policy), duration_ns) in policies {
        let Some(name) = selection
            .target_name(source_database)
            .filter(|_| selection.includes_policy(policy))
        else {
            continue;
        };
        let database = status.databases.get(name).unwrap_or(&default_status);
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
            ranges::split_into_ranges(shards, is_complete, selection.time_range())
                .into_iter()
                .map(|range| MigrationJob {
                    source_database: source_database.to_string(),
                    scope: VerifyScope {
                        database: name.to_string(),
                        policy: policy.to_string(),
                        time: range.time,
                        source: database.source_version,
                    },
                    range,
                    is_complete,
                    source_duration_ns: duration_ns.unwrap_or(0),
                    target: match database.policies.get(policy) {
                        _ if is_dropped => JobTarget::Absent(ValueOutcome::DeletedByClient),
                        Some(policy) => JobTarget::Policy(*policy),
                        None => JobTarget::Absent(ValueOutcome::Missing),
                    },
                }),
        );
    }
    jobs.sort_by_key(|job| std::cmp::Reverse(job.range.time.last));
    jobs
}

impl RunOptions {
    /// Processes jobs in parallel, and returns their results in the same order.
    fn process(
        &self,
        source: &MigrationSource,
        jobs: &[MigrationJob],
        run: Option<Version>,
    ) -> Result<Vec<JobResult>, CommandError> {
        let workers = self.workers.unwrap_or_else(|| match source {
            MigrationSource::Server(_) => 1,
            MigrationSource::Files(_) => thread::available_parallelism().map_or(1, usize::from),
        });
        let bytes: u64 = jobs.iter().map(MigrationJob::bytes).sum();
        let progress = Mutex::new(ProgressDisplay::new(Some(bytes).filter(|bytes| *bytes > 0)));
        let (queue, failure) = (Mutex::new(jobs.iter().enumerate()), Mutex::new(None));
        let results = Mutex::new(vec![JobResult::default(); jobs.len()]);
        let run_worker = || {
            let mut worker =
                MigrationWorker::new(source, &self.migration.target.connection(), &progress, run)?;
            while failure.lock().is_none() {
                let Some((index, job)) = queue.lock().next() else {
                    break;
                };
                let result = worker.process(job)?;
                results.lock()[index] = result;
            }
            Ok::<_, CommandError>(())
        };
        thread::scope(|scope| {
            for _ in 0..workers.max(1) {
                scope.spawn(|| {
                    if let Err(error) = run_worker() {
                        failure.lock().get_or_insert(error);
                    }
                });
            }
        });
        failure.into_inner().map_or(Ok(results.into_inner()), Err)
    }
}
