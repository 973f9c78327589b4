//! `migrate finish` and `migrate cancel`.

use clap::Args;
use client::output::{
    CommandError, PartialFailure, format_count, format_time, print, shell_quote, warn,
};
use migration_protocol::{CloseRequest, MigrationStatus, SyncResponse};
use storage::migration::ValueOutcome;

use super::node_api::NodeApi;
use super::removal::{PointRemover, RemovalOptions};
use super::run::{MigrationRun, now_ns};
use super::selection::MigrationSelection;
use super::source::{MigrationSource, ReadOptions, SourceOptions, recorded_url};
use super::state::{MigrationReport, ReportEntry, StateWriter};
use super::v2::{V2Source, merge_secrets};
use super::worker::JobMode;
use super::{
    MigrationArgs, RunOutput, SchemaPart, StateFileArgs, TargetOptions, UnattendedRun, backfills,
    continuous_queries, report,
};

const STILL_RUNNING: &str =
    "InfluxDB must not accept further writes: stop it, and give its data directory with --from";
const STOP_IT: &str = "InfluxDB must not accept further writes: stop it";
const OPEN_NODE_NOTE: &str = "note: InfluxDB 2.x required credentials, but this node has auth.enabled = false, so \
    anybody has access and the tokens protect nothing; remove that setting and restart it\n";
const SECURED_NODE_NOTE: &str = "note: the node now requires credentials, as InfluxDB 2.x did. Its clients keep their \
    tokens. To use our commands, run `hyperbytedb login` with the name and the password of your user in InfluxDB\n";

#[derive(Debug, Clone, Args)]
pub struct FinishCommand {
    /// Source: the stopped InfluxDB's data directory, or its last backup (default: the source and the options of the
    /// last `migrate run`, which are read from the file of --state)
    #[arg(long)]
    from: Option<String>,
    #[command(flatten)]
    reading: ReadOptions,
    #[command(flatten)]
    target: TargetOptions,
    #[command(flatten)]
    selection: MigrationSelection,
    /// Parts of the schema to skip
    #[arg(long, value_delimiter = ',')]
    skip: Vec<SchemaPart>,
    #[command(flatten)]
    file: StateFileArgs,
    #[command(flatten)]
    removal: RemovalOptions,
    /// Number of shards to read in parallel (default: the number of CPUs)
    #[arg(long)]
    workers: Option<usize>,
    /// Finish although a check has failed. This can delete points from the node.
    ///
    /// The command then finishes even if InfluxDB is still running, if the source lacks points that InfluxDB has
    /// forwarded, or if a partly migrated database is not selected. It also finishes if you have dropped all selected
    /// databases on the node, or if points that a continuous query needs have expired.
    ///
    /// If values differ, the source cannot be read, or a continuous query or task cannot be started, the migration ends
    /// too, but with exit status 3 or 5.
    ///
    /// If InfluxDB has dropped a database and created it again, the node loses the points that were migrated from the
    /// dropped database.
    ///
    /// The command still refuses a source from another server, a source that would undo a newer run, and a database
    /// whose migration is already finished. For those, use `migrate run --force` first.
    #[arg(long)]
    force: bool,
    /// Set if no client has used the node, so that the source is right whatever earlier attempts did, and however long
    /// they took
    #[arg(skip)]
    unattended: Option<Unattended>,
}

#[derive(Debug, Clone)]
struct Unattended {
    is_takeover: bool,
    allowed_origins: Vec<String>,
}

#[derive(Debug, Clone, Args)]
pub struct CancelCommand {
    #[command(flatten)]
    pub target: TargetOptions,
}

impl CancelCommand {
    pub fn run(&self) -> Result<(), CommandError> {
        self.target.connection().announce_node();
        let mut api = NodeApi::new(&self.target.connection())?;
        let status = api.status(None)?;
        api.close(&CloseRequest::default())?;

        print(
            "migration cancelled; copied data is kept and is now treated as written on this node\n",
        );
        print(report::AFTER_CANCELLATION);
        if status.is_subscribed {
            print(&format!(
                "The node now refuses the writes that InfluxDB forwards. Unless you have done so already, remove the \
                 subscriptions with `hyperbytedb shadow unsubscribe --from {}`.\n",
                shell_quote(recorded_url(&status.source_marks).unwrap_or("http://HOST:8086"))
            ));
        }
        Ok(())
    }
}

/// The run that `finish` has made.
struct FinalRun {
    state: StateWriter,
    source: MigrationSource,
    includes_tasks: bool,
}

impl FinishCommand {
    pub fn for_unattended(run: UnattendedRun<'_>) -> Self {
        let source = run.choices.source(run.source, run.is_takeover);
        Self {
            from: Some(source.from),
            reading: source.reading,
            target: TargetOptions::new(run.node, run.output),
            selection: run.choices.selection(),
            skip: Vec::new(),
            file: StateFileArgs {
                state: run.state_file,
            },
            removal: RemovalOptions {
                save_removed: Some(run.removed_directory),
            },
            workers: Some(run.workers),
            force: run.is_forced,
            unattended: Some(Unattended {
                is_takeover: run.is_takeover,
                allowed_origins: run.allowed_origins,
            }),
        }
    }

    fn output(&self) -> &RunOutput {
        &self.target.output
    }

    fn takeover(&self) -> Option<&Unattended> {
        self.unattended.as_ref().filter(|run| run.is_takeover)
    }

    /// A program that runs the command unattended has its own options, and its own advice.
    fn force_advice(&self, advice: &'static str) -> &'static str {
        if self.unattended.is_some() {
            ""
        } else {
            advice
        }
    }

    /// Every step is idempotent. A failed attempt leaves the migration open, so that it can be retried.
    pub fn run(&self) -> Result<(), CommandError> {
        let last_run = MigrationReport::read_if_exists(&self.file.state)?;
        let last_run = if self.from.is_none() {
            last_run.unwrap_or_default()
        } else {
            MigrationReport::default()
        };

        let mut target = self.target.clone();
        if let (None, Some(endpoints)) = (&target.to, &last_run.endpoints) {
            target.to = Some(endpoints.to.parse()?);
        }

        target.connection().announce_node();
        let mut api = NodeApi::new(&target.connection())?;
        let status = api.status(None)?;
        if self.from.is_none() && !status.is_open() {
            let url = target.connection().redacted_url();
            let is_repetition = self.selection == MigrationSelection::default()
                && (last_run.endpoints.as_ref()).is_some_and(|endpoints| endpoints.to == url);
            match (status.closed_ns, last_run.finished) {
                (Some(_), Some(finished_ns)) if is_repetition => {
                    print(&format!(
                        "migration finished at {}; nothing was compared now\n",
                        format_time(finished_ns)
                    ));
                    return Ok(());
                }
                // Only the state file has these runs, because older catalogs have no record of a migration.
                (None, None) if last_run.endpoints.is_some() => {}
                _ => {
                    return Err(format!(
                        "no migration is open on {url}: give InfluxDB's data directory with --from"
                    )
                    .into());
                }
            }
        }

        let args = self.final_args(&last_run, target, &status);
        let mut removal = self.removal.clone();
        if let (None, Some(endpoints)) = (&removal.save_removed, &last_run.endpoints) {
            removal.save_removed.clone_from(&endpoints.save_removed);
        }

        // The last run's source may be gone for good.
        let may_close_unchecked = self.force
            && self.from.is_none()
            && status.is_open()
            && !args.as_ref().is_ok_and(|args| args.source.open().is_ok());
        match args.and_then(|args| self.run_final(&mut api, &args, &removal, &status)) {
            Ok(run) => self.check_and_close(&mut api, run),
            Err(error) if may_close_unchecked => {
                warn(&error.to_string());
                self.close(&mut api, None)?;
                Err(
                    PartialFailure("finished without comparing the node with InfluxDB".to_string())
                        .into(),
                )
            }
            Err(error) => Err(error),
        }
    }

    /// Without `--from`, the last run provides the source, and the options that are not given.
    fn final_args(
        &self,
        last_run: &MigrationReport,
        target: TargetOptions,
        status: &MigrationStatus,
    ) -> Result<MigrationArgs, CommandError> {
        if let Some(from) = self.from.clone() {
            let reading = self.reading.clone();
            return Ok(MigrationArgs {
                source: SourceOptions { from, reading },
                target,
                selection: self.selection.clone(),
                skip: self.skip.clone(),
            });
        }
        // A finished report belongs to an earlier migration.
        let endpoints = if last_run.finished.is_none() {
            last_run.endpoints.as_ref()
        } else {
            None
        };
        let Some(endpoints) = endpoints else {
            let path = self.file.state.display();
            return Err(format!(
                "{path} has no run of this migration: give the stopped InfluxDB's data directory with --from"
            )
            .into());
        };
        let mut args = MigrationArgs::of_last_run(last_run, endpoints, status)?;
        args.source.reading = self.reading.with_defaults(args.source.reading);
        args.target = target;
        args.skip.extend(&self.skip);
        if self.selection != MigrationSelection::default() {
            args.selection = self.selection.clone();
        }
        Ok(args)
    }

    fn run_final(
        &self,
        api: &mut NodeApi,
        args: &MigrationArgs,
        removal: &RemovalOptions,
        status: &MigrationStatus,
    ) -> Result<FinalRun, CommandError> {
        let name = args.source.name();
        // Refuse a URL before asking it: a server that has been stopped would only be reported as unreachable.
        if args.source.connection().is_some() {
            self.refuse_run_unless_forced(
                status,
                &format!("{name} is not a directory, and {STILL_RUNNING}"),
            )?;
        }

        let mut source = args.source.open()?;
        if let Some(refusal) = source.v2().and(status.securing_refusal.as_deref()) {
            return Err(refusal.into());
        }
        args.check_source_is_not_target(status)?;
        if source.is_in_use() {
            self.refuse_run_unless_forced(
                status,
                &format!("{name} belongs to a running server, and {STOP_IT}"),
            )?;
        }
        let is_backup = args.source.connection().is_none() && !source.is_directory();
        if is_backup && status.is_subscribed && self.from.is_none() {
            self.refuse_run_unless_forced(status, &format!(
                "the last run read the backup {name} while InfluxDB was in use, and {STILL_RUNNING}"
            ))?;
        }

        let selection = source.select(&args.selection, status)?;
        let mut selection = selection.widen(source.schema(), status);
        if !selection.left_out.is_empty() {
            self.refuse_run_unless_forced(status, &format!(
                "earlier runs copied parts of {:?}, which are not selected now: select them with --db, and with the \
                 --rp, --start and --end of those runs",
                selection.left_out
            ))?;
        }

        let databases = source.schema().databases.iter();
        let targets = databases.flat_map(|database| {
            let parts = selection.parts.iter();
            parts.filter_map(|part| part.target_name(&database.name))
        });
        if are_all_dropped(targets, status) {
            self.refuse_run_unless_forced(status, &format!(
                "every selected database was dropped on the node, so no point would be copied; {}",
                report::START_OVER
            ))?;
        }

        selection.notes.extend(self.skip_notes(status));
        if !source.is_directory()
            && let Some(source_ns) = source.as_of_ns()
        {
            selection.notes.push(format!(
                "the backup is from {}; later changes in InfluxDB are not migrated",
                format_time(source_ns)
            ));
        }

        let run = MigrationRun {
            args,
            source: &source,
            workers: self.workers,
            remover: &PointRemover::new(removal, &self.file.state),
            mode: JobMode::Final,
            is_forced: self.unattended.is_some(),
            replaces_copies: self.force || self.unattended.is_some(),
        };
        let state = run.copy(api, &selection.parts, &self.file, selection.notes)?;
        Ok(FinalRun {
            state,
            source,
            includes_tasks: args.includes(SchemaPart::Tasks),
        })
    }

    /// Names what earlier runs have covered and `--skip` leaves out.
    fn skip_notes(&self, status: &MigrationStatus) -> Vec<String> {
        let mut databases = status.linked_databases();
        let has_queries = databases.any(|(_, _, database)| !database.queries.is_empty());
        let parts = [
            (
                SchemaPart::Users,
                status.includes_users,
                "--skip users: users and privileges stay as an earlier run copied them",
            ),
            (
                SchemaPart::Cqs,
                has_queries,
                "--skip cqs: the continuous queries that earlier runs found are never created",
            ),
        ];
        let skipped = parts
            .into_iter()
            .filter(|(part, was_covered, _)| *was_covered && self.skip.contains(part));
        skipped.map(|(.., note)| note.to_string()).collect()
    }

    fn check_and_close(&self, api: &mut NodeApi, mut run: FinalRun) -> Result<(), CommandError> {
        let outcome = report::check_outcome(&run.state.report, true);
        if outcome.is_err() && !self.force {
            if self.unattended.is_none() {
                warn(
                    "the migration stays open: fix the cause and repeat the command, or add --force",
                );
            }
            return outcome;
        }
        let forwarded = report::total(&run.state.report, ValueOutcome::LaterCopy);
        if forwarded > 0 {
            self.refuse_unless_forced(&format!(
                "InfluxDB has forwarded {} that the source lacks: give its current data directory with --from. If this \
                 is that directory, InfluxDB has deleted them, and `hyperbytedb migrate run --force` does the same here",
                format_count(forwarded, "value")
            ))?;
        }
        self.close(api, Some(&mut run))?;
        run.state.add(ReportEntry::Finished(now_ns()))?;
        self.output().print(if outcome.is_ok() {
            "migration finished\n"
        } else {
            "migration ended in spite of the errors\n"
        });
        outcome
    }

    /// Starts the continuous queries or the tasks, and closes the migration.
    fn close(&self, api: &mut NodeApi, mut run: Option<&mut FinalRun>) -> Result<(), CommandError> {
        let is_from_v2 = match &run {
            Some(run) => run.source.v2().is_some(),
            None => api.status(None)?.has_v2_resources,
        };

        let mut failures = Vec::new();
        if let Some(run) = &mut run
            && let Some(v2) = run.source.v2()
        {
            if run.includes_tasks {
                let allowed_origins = self
                    .takeover()
                    .map(|takeover| &takeover.allowed_origins[..]);
                let result = start_tasks(api, v2, allowed_origins, &mut run.state, self.output());
                failures.extend(result.err().map(|error| error.to_string()));
            }
        } else if !self.skip.contains(&SchemaPart::Cqs) {
            failures = self.start_queries(api, run.as_deref_mut())?;
        }

        // The backfills may have taken long.
        if !self.force {
            failures.extend(run.and_then(|run| run.source.describe_change()));
        }
        failures
            .iter()
            .for_each(|failure| self.output().warn(failure));
        if failures.is_empty() || self.force {
            self.close_finished(api, is_from_v2)?;
        }
        if failures.is_empty() {
            return Ok(());
        }
        let advice = if self.force {
            "; finished without them"
        } else {
            self.force_advice("; fix the errors and retry, or add --force")
        };
        let steps = format_count(failures.len() as u64, "step");
        Err(PartialFailure(format!("{steps} failed{advice}")).into())
    }

    /// Creates and backfills the continuous queries, and returns the failures.
    fn start_queries(
        &self,
        api: &mut NodeApi,
        run: Option<&mut FinalRun>,
    ) -> Result<Vec<String>, CommandError> {
        let status = api.status(None)?;
        let source = run.as_ref().map(|run| &run.source);
        if self.unattended.is_none() {
            self.check_for_holes(&status, source)?;
        }
        let failures = continuous_queries::start(api, &status, source, self.output())?;

        // InfluxDB only logs a query that fails, and nobody is there to mend it while the database is down.
        let Some(run) = run.filter(|_| self.takeover().is_some()) else {
            return Ok([failures.of_queries, failures.others].concat());
        };
        for failure in failures.of_queries {
            let note =
                format!("the takeover goes on although a continuous query has failed: {failure}");
            self.output().note(&note);
            run.state.add(ReportEntry::Note(note))?;
        }
        Ok(failures.others)
    }

    fn check_for_holes(
        &self,
        status: &MigrationStatus,
        source: Option<&MigrationSource>,
    ) -> Result<(), CommandError> {
        let holes = backfills::find_holes(status);
        holes.iter().for_each(|hole| warn(&hole.message));

        // A database that InfluxDB has dropped does not keep the others from finishing.
        let remaining = backfills::remaining_databases(status, source);
        if holes
            .iter()
            .any(|hole| remaining.contains_key(hole.database.as_str()))
        {
            self.refuse_unless_forced(
                "the migration has outlasted a retention policy, so those results lack what clients wrote to the \
                 node in that time. If no client had moved yet, nothing is lost. Otherwise, lengthen the policy, \
                 write those points again, and backfill the queries once the migration is finished",
            )?;
        }
        Ok(())
    }

    /// Closes the migration, and says who may use the node from now on.
    fn close_finished(&self, api: &mut NodeApi, is_from_v2: bool) -> Result<(), CommandError> {
        // `migrate-volume` uses a temporary node, and prints its own advice.
        let was_open = is_from_v2 && self.unattended.is_none() && api.is_open_to_anybody();
        api.close(&CloseRequest {
            is_finished: true,
            is_from_v2,
        })?;

        if was_open && api.is_open_to_anybody() {
            print(OPEN_NODE_NOTE);
        } else if was_open {
            print(SECURED_NODE_NOTE);
        }
        Ok(())
    }

    fn refuse_unless_forced(&self, reason: &str) -> Result<(), CommandError> {
        if !self.force {
            let advice = self.force_advice(". To finish anyway, add --force");
            return Err(format!("{reason}{advice}").into());
        }
        self.output()
            .warn(&format!("overridden by --force: {reason}"));
        Ok(())
    }

    /// For a refusal that comes before the run, which would also have protected an earlier run's copies.
    fn refuse_run_unless_forced(
        &self,
        status: &MigrationStatus,
        reason: &str,
    ) -> Result<(), CommandError> {
        self.refuse_unless_forced(reason).map_err(|refusal| {
            if !status.is_open() || self.unattended.is_some() {
                return refusal;
            }
            format!("{refusal}, which also replaces the copy of any database that InfluxDB has dropped and created again").into()
        })
    }
}

/// Returns true if there are databases, and clients have dropped each of them during the open migration.
fn are_all_dropped<'a>(names: impl Iterator<Item = &'a str>, status: &MigrationStatus) -> bool {
    let mut names = names.peekable();
    let is_dropped = |name| {
        let mut linked = status.linked_databases();
        linked.any(|(_, target, database)| target == name && database.is_dropped_by_client)
    };
    names.peek().is_some() && names.all(is_dropped)
}

fn start_tasks(
    api: &mut NodeApi,
    source: V2Source<'_>,
    allowed_origins: Option<&[String]>,
    state: &mut StateWriter,
    output: &RunOutput,
) -> Result<(), CommandError> {
    let (tasks, mut notes) = source.tasks(&api.status(None)?, now_ns(), allowed_origins);
    // One at a time, since all together may exceed the limit of a request.
    for secret in merge_secrets(source.installation, &mut notes) {
        let response: SyncResponse = api.call("secrets", &storage::Secrets::from([secret]))?;
        notes.extend(response.notes);
    }

    let response: SyncResponse = api.call("tasks", &tasks)?;
    for note in notes.into_iter().chain(response.notes) {
        output.note(&note);
        state.add(ReportEntry::Note(note))?;
    }
    output.print(&format!("tasks: {} migrated\n", tasks.len()));
    Ok(())
}
