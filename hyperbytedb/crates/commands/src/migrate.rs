//! `hyperbytedb migrate`: brings the databases of an InfluxDB 1.x along, and proves that nothing is missing.
//!
//! It is a client of a running node, so limits, back-pressure and replication hold as for every write. `plan` shows what
//! is there, `run` brings it, `verify` compares both sides, `status` shows how far it is, and `finish` creates what must
//! not run on both servers.

mod chunks;
mod claim;
mod finish;
mod later;
mod plan;
mod proof;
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

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand, ValueEnum};
use url::Url;

use super::connection::Connection;
use super::output::{Failed, ended};
use selection::Selection;
pub use shadow::Shadow;
use source::{Old, Source};

/// The name of the subscriptions by which an old server copies new points to its successor.
const SUBSCRIPTION: &str = "hyperbytedb";

/// Bring the databases of an InfluxDB 1.x along, with a proof that nothing is missing
#[derive(Debug, Clone, Args)]
pub struct Migrate {
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Clone, Subcommand)]
enum What {
    /// Show what there is to bring, how much, and what cannot be brought
    Plan(plan::Plan),
    /// Create databases, retention policies and users, bring all points, and compare both sides.
    ///
    /// An interrupted run continues where it was. Databases, policies and users that exist stay as they are.
    Run(run::Run),
    /// Compare both sides again without writing anything
    Verify(run::Run),
    /// Show what was brought so far
    Status(finish::Status),
    /// Create the continuous queries and subscriptions, when the old server no longer runs them
    Finish(finish::Finish),
}

/// The source and the target of a migration.
#[derive(Debug, Clone, Args)]
pub struct Task {
    #[command(flatten)]
    old: Old,
    /// URL of the node that gets it (default: --url)
    #[arg(long)]
    to: Option<Url>,
    #[command(flatten)]
    selection: Selection,
    /// Parts of the schema to leave out
    #[arg(long, value_delimiter = ',')]
    skip: Vec<Part>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    Users,
    /// Continuous queries
    Cqs,
    Subscriptions,
}

/// The file that keeps the state of a migration.
#[derive(Debug, Clone, Args)]
pub struct StateFile {
    /// File that keeps the state of the migration, to continue it and to show it later
    #[arg(long, default_value = "migration.jsonl")]
    state: PathBuf,
}

impl Task {
    fn node(&self) -> Connection {
        match &self.to {
            Some(url) => self.connection.clone().at(url.clone()),
            None => self.connection.clone(),
        }
    }

    /// Opens the old server's files, or asks it.
    ///
    /// # Errors
    /// When nothing of an InfluxDB is there, or a selected database is missing.
    fn open(&self) -> Result<Source, Failed> {
        let source = self.old.open()?;
        let databases = source.schema().databases.iter();
        let names: Vec<&str> = databases.map(|own| own.name.as_str()).collect();
        if let Some(unknown) = self.selection.unknown(&names).first() {
            let names = names.join(", ");
            return Err(format!("there is no database {unknown}; there are {names}").into());
        }
        Ok(source)
    }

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
    ended(match &migrate.what {
        What::Plan(plan) => plan.show(),
        What::Run(run) => run.bring(),
        What::Verify(run) => run.verify(),
        What::Status(status) => status.show(),
        What::Finish(finish) => finish.run(),
    })
}
