//! `migrate run` and `migrate verify`.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;

use chrono::Utc;
use clap::Args;
use client::output::{CommandError, print, warn};
use migration_protocol::{CompleteRequest, DatabaseStatus, MigrationStatus, is_older};
use parking_lot::Mutex;
use storage::TimeSpan;
use storage::migration::{ValueOutcome, VerifyScope};

use super::absent::AbsentDatabases;
use super::node_api::NodeApi;
use super::plan::PlanCommand;
use super::recreated::RecreatedDatabases;
use super::removal::{PointRemover, RemovalOptions};
use super::selection::MigrationSelection;
use super::source::{MigrationSource, SourceShard};
use super::state::{Endpoints, MigrationReport, ReportEntry, StateWriter};
use super::worker::{JobMode, JobResult, JobTarget, MigrationJob, MigrationWorker};
use super::{
    MigrationArgs, SchemaPart, StateFileArgs, arguments, other_server, ranges, report, schema,
};

const REMOVAL_WARNING: &str = "if you drop a database in InfluxDB first, leave out its --db, or its copy is removed too; \
     without any --db, all databases are migrated\n";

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
    /// Only show what would be copied or removed, like `migrate plan`
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Clone, Args)]
pub struct RunCommand {
    #[command(flatten)]
    options: RunOptions,
    #[command(flatten)]
    removal: RemovalOptions,
    /// Treat the source as InfluxDB's current state. This can delete points from the node.
    ///
    /// The run then accepts a source that is older than that of an earlier run, or that seems to come from another
    /// server. It also copies a database whose migration is finished, which can bring back points that clients have
    /// deleted since.
    ///
    /// The run deletes the points that this migration has brought to the node and that the source lacks. Those include
    /// the writes that InfluxDB forwarded after the source was made, and all earlier points of a database that InfluxDB
    /// has dropped and created again. Points that clients wrote to the node stay.
    #[arg(long)]
    force: bool,
    /// Do not advise `migrate finish`, because the calling command ends the migration
    #[arg(skip)]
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
    pub fn for_restore(migration: MigrationArgs, file: StateFileArgs) -> Self {
        Self {
            options: RunOptions {
                migration,
                file,
                workers: None,
                dry_run: false,
            },
            removal: RemovalOptions::in_current_directory(),
            // The node has none of the databases, so this only allows restoring one that was restored and dropped before.
            force: true,
            no_finish_hint: true,
        }
    }

    /// # Errors
    /// When a part of the source is missing afterwards.
    pub fn run(&self) -> Result<(), CommandError> {
        let args = &self.options.migration;
        if self.options.dry_run {
            return PlanCommand {
                migration: args.clone(),
                save_extras: None,
            }
            .show();
        }

        args.target.connection().announce_node();
        let mut source = args.source.open()?;
        let mut api = NodeApi::new(&args.target.connection())?;
        let status = api.status(None)?;
        args.check_source_is_not_target(&status)?;
        let selection = source.select(&args.selection, &status)?;
        let run = MigrationRun {
            args,
            source: &source,
            workers: self.options.workers,
            remover: &PointRemover::new(&self.removal, &self.options.file.state),
            mode: JobMode::Copy,
            is_forced: self.force,
            replaces_copies: self.force,
        };
        let may_remove = selection.may_remove_any();
        let state = run.copy(&mut api, &[selection], &self.options.file, Vec::new())?;
        report::check_outcome(&state.report, true)?;
        if !self.no_finish_hint {
            arguments::print_finish_command(args, &self.removal, &source, &api.status(None)?);
            if may_remove {
                print(REMOVAL_WARNING);
            }
        }
        Ok(())
    }
}

/// One pass over a source.
#[derive(Clone, Copy)]
pub struct MigrationRun<'a> {
    pub args: &'a MigrationArgs,
    pub source: &'a MigrationSource,
    pub workers: Option<usize>,
    pub remover: &'a PointRemover,
    pub mode: JobMode,
    /// Treats the source as InfluxDB's current state.
    pub is_forced: bool,
    /// Replaces the copy of a database that InfluxDB has created again, even if no `--db` names it.
    pub replaces_copies: bool,
}

impl MigrationRun<'_> {
    /// Syncs the schema and the points of the selections. Prints the report, with `notes`, and stores it in `file`.
    ///
    /// # Errors
    /// When the node refuses the source, or a request fails. Differences are only reported.
    pub fn copy(
        &self,
        api: &mut NodeApi,
        selections: &[MigrationSelection],
        file: &StateFileArgs,
        mut notes: Vec<String>,
    ) -> Result<StateWriter, CommandError> {
        // Fail before anything changes. The file is replaced only when the node has accepted the source.
        MigrationReport::read_if_exists(&file.state)?;
        let (source_notes, mut read_problems) = self.source.notes_and_problems();
        notes.extend(source_notes);
        notes.extend(self.v2_notes(api, selections)?);
        let mut jobs = Vec::new();
        let mut runs = Vec::new();
        let mut problems = Vec::new();
        let mut queries = Vec::new();
        for selection in selections {
            check_time_range(self.source, selection)?;
            let status = api.status(None)?;
            let mut request = schema::sync_request(self.args, selection, self.source, &status);
            request.is_forced = self.is_forced;
            request.is_final = self.mode == JobMode::Final;
            request.as_of_ns = self
                .confirmed_time(api, selection, &status)?
                .or(request.as_of_ns);
            request.has_other_values =
                !self.is_forced && other_server::has_other_values(api, self.source, &status)?;
            let recreated = RecreatedDatabases::find(self.source, &status);
            notes.extend(recreated.guard(
                &mut request,
                selection,
                selections,
                self.replaces_copies,
            ));
            let response = self.remover.sync(api, &mut request)?;
            let run = response
                .run
                .ok_or("the node did not start the migration run")?;
            notes.extend(response.notes);
            problems.extend(response.problems);
            let mut new_jobs = plan_jobs(
                self.source,
                selection,
                &api.status(None)?,
                &mut read_problems,
            );
            let absent = AbsentDatabases::for_run(self.source, selection, &status);
            absent.skip_kept(self.source, &mut new_jobs);
            notes.extend(absent.notes());
            new_jobs
                .iter_mut()
                .for_each(|job| job.scope.source = Some(run));
            jobs.extend(new_jobs);
            let mut databases = request.removed_databases;
            for database in request.databases {
                databases.push(database.name);
                queries.extend(database.queries.into_iter().flatten());
            }
            runs.push(CompleteRequest { run, databases });
        }
        let mut state = StateWriter::begin(&file.state, self.endpoints())?;
        state.add(ReportEntry::Postponed(queries))?;
        notes.extend(self.copy_dashboards(api, selections)?);
        notes.extend(skip_dropped_policies(&mut jobs));
        let results = self.process(&jobs)?;
        read_problems.extend(self.check_source_stood_still(&mut jobs));
        notes.extend(report::explain_overlaps(&jobs, &results));
        notes.extend(report::explain_dropped_targets(&jobs));
        notes.extend(self.remover.notes(self.mode == JobMode::Final));

        let failed = jobs.iter().zip(&results);
        let failed =
            failed.filter(|(_, result)| result.losses.is_serious() || result.findings.has_faults());
        let failed_databases: BTreeSet<&String> =
            failed.map(|(job, _)| &job.scope.database).collect();
        for mut request in runs {
            let databases = &mut request.databases;
            databases.retain(|name| read_problems.is_empty() && !failed_databases.contains(name));
            api.call::<()>("complete", &request)?;
        }
        read_problems.extend(problems);
        let mut entries = report::build_entries(&jobs, &results, notes, read_problems);
        entries.extend(
            self.remover
                .saved_files()
                .into_iter()
                .map(ReportEntry::Saved),
        );
        entries.into_iter().try_for_each(|entry| state.add(entry))?;
        report::print_report(&state.report, &self.args.target.output);
        Ok(state)
    }

    /// Returns a problem if the source has changed during the final run, whose jobs then cannot count as equal.
    fn check_source_stood_still(&self, jobs: &mut [MigrationJob]) -> Option<String> {
        if self.mode != JobMode::Final {
            return None;
        }

        let problem = self.source.describe_change()?;
        for job in jobs {
            job.is_complete = false;
        }
        Some(problem)
    }

    /// What changes or stays behind if the source is an InfluxDB 2.x.
    fn v2_notes(
        &self,
        api: &mut NodeApi,
        selections: &[MigrationSelection],
    ) -> Result<Vec<String>, CommandError> {
        let Some((v2, selection)) = self.source.v2().zip(selections.first()) else {
            return Ok(Vec::new());
        };
        let status = api.status(None)?;
        Ok(v2.describe(selection, &status).notes)
    }

    /// Copies the dashboards if the source is an InfluxDB 2.x, and returns notes on them.
    fn copy_dashboards(
        &self,
        api: &mut NodeApi,
        selections: &[MigrationSelection],
    ) -> Result<Vec<String>, CommandError> {
        match self.source.v2().zip(selections.first()) {
            Some((v2, selection)) if self.args.includes(SchemaPart::Dashboards) => {
                v2.copy_dashboards(api, selection)
            }
            _ => Ok(Vec::new()),
        }
    }

    fn endpoints(&self) -> Endpoints {
        let selection = &self.args.selection;
        let (start, end) = if selection.has_time_range() {
            let time = selection.time_range();
            (Some(time.first), Some(time.last))
        } else {
            (None, None)
        };
        Endpoints {
            from: self.args.source.name(),
            to: self.args.target.connection().redacted_url(),
            start,
            end,
            arguments: self.args.arguments(),
            save_removed: self.remover.options.save_removed.clone(),
        }
    }

    /// A directory that was last changed before an earlier run's source is either an outdated copy, or InfluxDB has been
    /// idle since. Only the points can tell. If they agree with that run, returns the time of its source.
    fn confirmed_time(
        &self,
        api: &mut NodeApi,
        selection: &MigrationSelection,
        status: &MigrationStatus,
    ) -> Result<Option<i64>, CommandError> {
        if !self.source.is_directory() || self.is_forced {
            return Ok(None);
        }
        let Some(changed_ns) = self.source.as_of_ns() else {
            return Ok(None);
        };

        let newer_runs: BTreeMap<_, _> = status
            .linked_databases()
            .filter(|(source_name, name, _)| selection.target_name(source_name) == Some(*name))
            .filter_map(|(_, name, database)| Some((name, database.run?)))
            .filter(|(_, run)| is_older(changed_ns, run.as_of_ns))
            .collect();
        if newer_runs.is_empty() {
            return Ok(None);
        }

        // A node that lags behind that run would disagree with a current directory, and agree with an outdated one.
        if let Some(warning) = api.wait_for_points()? {
            warn(&warning);
        }

        let runs = || {
            status
                .linked_databases()
                .filter_map(|(_, _, database)| database.run)
        };
        let latest_version = runs().map(|run| run.version).max();
        let mut jobs = plan_jobs(self.source, selection, status, &mut Vec::new());
        jobs.retain(|job| newer_runs.contains_key(job.scope.database.as_str()));
        jobs.iter_mut()
            .for_each(|job| job.scope.source = latest_version);
        let results = Self {
            mode: JobMode::Verify,
            ..*self
        }
        .process(&jobs)?;

        let has_changed = jobs.iter().zip(&results).any(|(job, result)| {
            let run = newer_runs.get(job.scope.database.as_str());
            // A missing value shows a later delete only if that run had copied everything.
            let has_copied_all = run.is_some_and(|run| run.is_verified && !run.is_partial);
            result.findings.totals.keys().any(|outcome| match outcome {
                ValueOutcome::Missing => has_copied_all,
                _ => matches!(outcome, ValueOutcome::Different | ValueOutcome::Surplus),
            })
        });

        if has_changed {
            return Ok(None);
        }
        Ok(runs().map(|run| run.as_of_ns).max())
    }

    /// Processes jobs in parallel, and returns their results in the same order.
    fn process(&self, jobs: &[MigrationJob]) -> Result<Vec<JobResult>, CommandError> {
        let workers = self.workers.unwrap_or_else(|| match self.source {
            MigrationSource::Server(_) => 1,
            MigrationSource::Files(_) => thread::available_parallelism().map_or(1, usize::from),
        });
        let bytes: u64 = jobs.iter().map(MigrationJob::bytes).sum();
        let total_bytes = Some(bytes).filter(|bytes| *bytes > 0);
        let progress = Mutex::new(self.args.target.output.progress_display(total_bytes));
        let queue = Mutex::new(jobs.iter().enumerate());
        let failure = Mutex::new(None);
        let results = Mutex::new(vec![JobResult::default(); jobs.len()]);
        let run_worker = || {
            let mut worker = MigrationWorker::new(
                self.source,
                &self.args.target.connection(),
                self.remover,
                &progress,
                self.mode,
            )?;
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

impl VerifyCommand {
    /// # Errors
    /// When a part of the source is missing or different.
    pub fn run(&self) -> Result<(), CommandError> {
        let args = &self.options.migration;
        if self.options.dry_run {
            return PlanCommand {
                migration: args.clone(),
                save_extras: None,
            }
            .show();
        }

        let mut source = args.source.open()?;
        let status = NodeApi::new(&args.target.connection())?.status(source.as_of_ns())?;
        args.check_source_is_not_target(&status)?;
        let selection = source.select(&args.selection, &status)?;
        check_time_range(&source, &selection)?;

        let (mut notes, mut problems) = source.notes_and_problems();
        let mut jobs = plan_jobs(&source, &selection, &status, &mut problems);
        let absent = AbsentDatabases::find(&source, &selection, &status);
        absent.skip_kept(&source, &mut jobs);
        notes.extend(absent.kept_notes);
        if jobs.is_empty() && problems.is_empty() {
            return Err("the source has no database to compare".into());
        }

        let run = MigrationRun {
            args,
            source: &source,
            workers: self.options.workers,
            remover: &PointRemover::new(&RemovalOptions::default(), &self.options.file.state),
            mode: JobMode::Verify,
            is_forced: false,
            replaces_copies: false,
        };
        let results = run.process(&jobs)?;

        notes.extend(report::explain_overlaps(&jobs, &results));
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
        report::print_report(&report, &args.target.output);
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

    let mut jobs = Vec::new();
    let default_status = DatabaseStatus::default();
    for ((source_database, policy), duration_ns) in policies {
        let Some(name) = selection.target_name(source_database) else {
            continue;
        };
        if !selection.includes_policy(policy) {
            continue;
        }
        let database = status.databases.get(name).unwrap_or(&default_status);
        let is_dropped =
            database.is_dropped_by_client || database.policies_dropped_by_clients.contains(policy);
        if duration_ns.is_none()
            && (is_dropped || database.source_name.as_deref() != Some(source_database))
        {
            continue;
        }

        let is_complete = duration_ns.is_none() || source.is_complete(source_database, policy);
        // For a directory, the unread paths that have caused this are problems already.
        if !is_complete && !source.is_directory() {
            problems.push(format!(
                "the backup may not contain all of {source_database}.{policy}: use a full backup, or select its contents with \
                 the --db and --rp of `hyperbytedb migrate`"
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
