//! `hyperbytedb migrate` and `hyperbytedb shadow`: copy an InfluxDB 1.x to a node, and verify the result.
//!
//! Both are clients of a running node, so limits, back-pressure and replication apply as to every write. The node keeps
//! the state of the migration and gives the copied data a lower version than all client writes
//! (`storage::migration`), so runs can be repeated and killed at any point. A run describes the source's schema
//! (`schema`), divides each policy's time into ranges (`ranges`), and replaces and verifies those that have changed
//! (`worker`, `verification`). The state file only serves `migrate status`.

mod chunks;
mod finish;
mod later;
mod losses;
mod node_api;
mod plan;
mod ranges;
mod reading;
mod report;
mod run;
mod schema;
mod selection;
mod sending;
mod server;
mod shadow;
mod source;
mod state;
mod verification;
mod worker;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand, ValueEnum};
use client::connection::Connection;
use client::output::ended;
use client::server_url::parse_database_url;
use url::Url;

use selection::Selection;
pub use shadow::Shadow;
use source::SourceOptions;

/// The name of the subscriptions by which InfluxDB copies new points to the node.
const SUBSCRIPTION: &str = "hyperbytedb";
/// The database that `shadow subscribe` writes its test point to, and drops again.
const PROBE_DATABASE: &str = "_hyperbytedb_probe";

/// Copy databases and users from InfluxDB 1.x to this node, and verify that nothing is missing
#[derive(Debug, Clone, Args)]
pub struct Migrate {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Clone, Subcommand)]
enum Command {
    /// Show what would be copied and list unreadable data, without writing anything
    Plan(plan::Plan),
    /// Copy the schema, the users and all points, and verify them.
    ///
    /// Safe to repeat: each run applies the changes made in InfluxDB, including deletes, and never reverts changes that
    /// clients made on this node. Exit status: 3 if something could not be read or created, 5 if values are missing.
    Run(run::Run),
    /// Compare every value in InfluxDB with this node, without writing anything.
    ///
    /// The exit status is 5 if a value is missing or differs, and 3 if the source cannot be read completely.
    Verify(run::Verify),
    /// Show the result of the last run
    Status(finish::Status),
    /// End the migration after the final run: create the continuous queries and backfill their results
    Finish(finish::Finish),
    /// Cancel the migration. Copied data is kept, and continuous queries are not created
    Cancel(finish::Cancel),
}

/// The node that is migrated to.
#[derive(Debug, Clone, Args)]
pub struct TargetOptions {
    /// URL of the HyperbyteDB node (default: --url)
    #[arg(long, alias = "target", value_parser = parse_database_url)]
    to: Option<Url>,
    #[command(flatten)]
    connection: Connection,
}

impl TargetOptions {
    fn connection(&self) -> Connection {
        match &self.to {
            Some(url) => self.connection.clone().at(url.clone()),
            None => self.connection.clone(),
        }
    }
}

/// The source and the target of a migration.
#[derive(Debug, Clone, Args)]
pub struct Task {
    #[command(flatten)]
    source: SourceOptions,
    #[command(flatten)]
    target: TargetOptions,
    #[command(flatten)]
    selection: Selection,
    /// Parts of the schema to skip
    #[arg(long, value_delimiter = ',')]
    skip: Vec<Part>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    Users,
    /// Continuous queries
    Cqs,
    Subscriptions,
}

/// The file with the report of a migration.
#[derive(Debug, Clone, Args)]
pub struct StateFile {
    /// Report file for `migrate status`; migration progress itself is stored on the node
    #[arg(long, default_value = "migration.jsonl")]
    state: PathBuf,
}

impl Task {
    fn wants(&self, part: Part) -> bool {
        !self.skip.contains(&part)
    }
}

/// Runs `hyperbytedb shadow`.
#[must_use]
pub fn run_shadow(shadow: &Shadow) -> ExitCode {
    ended(shadow.run())
}

#[must_use]
pub fn run(migrate: &Migrate) -> ExitCode {
    ended(match &migrate.command {
        Command::Plan(plan) => plan.show(),
        Command::Run(run) => run.run(),
        Command::Verify(verify) => verify.run(),
        Command::Status(status) => status.show(),
        Command::Finish(finish) => finish.run(),
        Command::Cancel(cancel) => cancel.run(),
    })
}
