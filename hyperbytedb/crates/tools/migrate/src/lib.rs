//! `hyperbytedb migrate` and `hyperbytedb shadow`: copy an InfluxDB server to a node, and verify the result.
//!
//! Both are clients of a running node, so limits, back-pressure and replication apply as usual. The node keeps the
//! state of the migration and gives the copied data a lower version than all client writes (`storage::migration`), so a
//! run can be repeated, or killed at any point.
//!
//! A run sends the source's schema to the node (`schema`) and divides each retention policy into time ranges
//! (`ranges`). It compares every range with the node, and copies those that differ (`worker`, `verification`). It saves
//! whatever it removes from the node (`removal`). No result of an earlier comparison is trusted, so `finish` is a run of
//! its own, followed by the close. The state file holds only the last run's report and options.

mod absent;
mod arguments;
mod backfills;
mod chunks;
mod continuous_queries;
mod finish;
mod losses;
mod node_api;
mod open_shard;
mod other_server;
mod output;
mod plan;
mod ranges;
mod reading;
mod recreated;
mod removal;
mod report;
mod restore;
mod run;
mod schema;
mod selection;
mod sending;
mod server;
mod shadow;
mod shard_marks;
mod source;
mod state;
mod unattended;
mod unserved;
mod v2;
mod verification;
mod worker;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand, ValueEnum};
use client::connection::Connection;
use client::output::{CommandError, report_outcome};
use client::server_url::parse_database_url;
use migration_protocol::MigrationStatus;
use url::Url;

use node_api::NodeApi;
pub use output::{LineKind, RunOutput};
pub use restore::{BackupRestore, RestoreSelection, close_restore};
use selection::MigrationSelection;
pub use shadow::ShadowCommand;
use source::SourceOptions;
pub use unattended::{
    RunFailure, RunOutcome, SourceChoices, SourceSurvey, UnattendedRun, show_plan, users_shards,
};

/// The name of the subscriptions through which InfluxDB forwards new points to the node.
const SUBSCRIPTION: &str = "hyperbytedb";
/// The temporary database that `shadow subscribe` writes its test point to.
const PROBE_DATABASE: &str = "_hyperbytedb_probe";

/// Copy databases and users from InfluxDB 1.x or 2.x to this node, and verify that nothing is missing
#[derive(Debug, Clone, Args)]
pub struct MigrateCommand {
    #[command(subcommand)]
    command: MigrateSubcommand,
}

#[derive(Debug, Clone, Subcommand)]
enum MigrateSubcommand {
    /// Show what would be copied or removed and list unreadable data, without writing to the node
    Plan(plan::PlanCommand),
    /// Copy the schema, the users and all points, and verify them.
    ///
    /// You can repeat a run. Each run applies the changes that were made in InfluxDB, including deletes, and never
    /// reverts changes that clients made on the node. If InfluxDB has dropped a whole database, the node keeps it,
    /// unless --db names that database. Points that a run removes from the node are saved in a file first.
    ///
    /// The exit status is 3 if something could not be read or created, and 5 if values are missing or different.
    Run(run::RunCommand),
    /// Compare every value in InfluxDB with this node, without writing anything.
    ///
    /// The exit status is 5 if a value is missing or differs, and 3 if the source cannot be read completely.
    Verify(run::VerifyCommand),
    /// Show the result of the last run
    Status(state::StatusCommand),
    /// Copy and verify everything from a stopped InfluxDB, start its continuous queries or tasks, and end the migration.
    ///
    /// This command alone is a complete migration. After `migrate run`, it copies only the shards that have changed. If
    /// an earlier `migrate run` or `shadow subscribe` selected a whole database, this command includes all of that
    /// database too, even if --db, --rp, --start or --end select less.
    ///
    /// If a check fails, the migration stays open, and you can repeat the command. The exit status is 3 if something
    /// could not be read or created, and 5 if values are missing or different.
    Finish(finish::FinishCommand),
    /// End the migration without creating continuous queries or tasks. The migrated databases stay on the node
    Cancel(finish::CancelCommand),
}

/// The target node of the migration.
#[derive(Debug, Clone, Args)]
pub struct TargetOptions {
    /// URL of the HyperbyteDB node (default: --url)
    #[arg(long, value_parser = parse_database_url)]
    to: Option<Url>,
    #[command(flatten)]
    connection: Connection,
    #[arg(skip)]
    output: RunOutput,
}

impl TargetOptions {
    fn new(connection: Connection, output: RunOutput) -> Self {
        Self {
            to: None,
            connection,
            output,
        }
    }

    fn connection(&self) -> Connection {
        match &self.to {
            Some(url) => self.connection.clone().with_url(url.clone()),
            None => self.connection.clone(),
        }
    }
}

/// The source and the target of a migration.
#[derive(Debug, Clone, Args)]
pub struct MigrationArgs {
    #[command(flatten)]
    source: SourceOptions,
    #[command(flatten)]
    target: TargetOptions,
    #[command(flatten)]
    selection: MigrationSelection,
    /// Parts of the schema to skip
    #[arg(long, value_delimiter = ',')]
    skip: Vec<SchemaPart>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum SchemaPart {
    /// Users, and the tokens of InfluxDB 2.x
    Users,
    /// Continuous queries
    Cqs,
    Subscriptions,
    /// Tasks and secrets of InfluxDB 2.x
    Tasks,
    /// Dashboards of InfluxDB 2.x
    Dashboards,
}

/// The file with the report of a migration.
#[derive(Debug, Clone, Args)]
pub struct StateFileArgs {
    /// File with the last run's report for `migrate status`, and its source and options for `migrate finish`
    #[arg(long, default_value = "migration.jsonl")]
    state: PathBuf,
}

impl MigrationArgs {
    fn includes(&self, part: SchemaPart) -> bool {
        !self.skip.contains(&part)
    }

    /// Refuses a source that is the node with this status, or a member of its cluster. That happens once the node has
    /// taken over InfluxDB's address. A node has many addresses, so it is recognized by its databases' creation times.
    fn check_source_is_not_target(&self, target: &MigrationStatus) -> Result<(), CommandError> {
        let Some(connection) = self.source.connection() else {
            return Ok(());
        };
        let identity = |status: &MigrationStatus| {
            let databases = status.databases.iter();
            let databases = databases.map(|(name, database)| (name.clone(), database.created_ns));
            (status.opened_ns, databases.collect::<Vec<_>>())
        };
        // An InfluxDB does not have this route.
        let source = NodeApi::new(&connection?)?.status(None);
        if source.is_ok_and(|source| identity(&source) == identity(target)) {
            return Err(format!(
                "{} is the node itself, not InfluxDB: give --from InfluxDB's data directory, a backup or its URL",
                self.source.name()
            )
            .into());
        }
        Ok(())
    }
}

/// Runs `hyperbytedb shadow`.
pub fn run_shadow(command: &ShadowCommand) -> ExitCode {
    report_outcome(command.run())
}

pub fn run(command: &MigrateCommand) -> ExitCode {
    report_outcome(match &command.command {
        MigrateSubcommand::Plan(plan) => plan.show(),
        MigrateSubcommand::Run(run) => run.run(),
        MigrateSubcommand::Verify(verify) => verify.run(),
        MigrateSubcommand::Status(status) => status.show(),
        MigrateSubcommand::Finish(finish) => finish.run(),
        MigrateSubcommand::Cancel(cancel) => cancel.run(),
    })
}
