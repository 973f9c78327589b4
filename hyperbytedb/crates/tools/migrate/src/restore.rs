//! The migration with which `influxd restore` and `influx restore` read a backup of InfluxDB.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use client::connection::Connection;
use client::output::{CommandError, EXIT_PARTIAL, report_outcome};
use migration_protocol::CloseRequest;

use super::finish::CancelCommand;
use super::node_api::NodeApi;
use super::run::RunCommand;
use super::selection::MigrationSelection;
use super::source::SourceOptions;
use super::{MigrationArgs, RunOutput, SchemaPart, StateFileArgs, TargetOptions};

/// What is restored.
#[derive(Debug, Default)]
pub struct RestoreSelection {
    /// Maps the name of each database, or the id of a bucket of InfluxDB 2.x, to the database that it becomes.
    pub databases: BTreeMap<String, String>,
    /// Restores only this retention policy.
    pub policy: Option<String>,
}

/// Copies points and retention policies to a node that has none of their databases.
#[derive(Debug)]
pub struct BackupRestore<'a> {
    pub node: Connection,
    pub directory: &'a Path,
    pub selection: RestoreSelection,
    pub missing_shards_are_empty: bool,
    /// Where the run stores its report.
    pub state_file: PathBuf,
}

impl BackupRestore<'_> {
    /// Prints the report or the error, and returns the status of `hyperbytedb migrate run`. After a full or partial
    /// success, the caller must close the migration. Otherwise it is cancelled.
    pub fn run(self) -> ExitCode {
        let target = TargetOptions::new(self.node, RunOutput::Own);
        let migration = MigrationArgs {
            source: SourceOptions::for_restore(self.directory, self.missing_shards_are_empty),
            target: target.clone(),
            selection: MigrationSelection::for_restore(
                self.selection.databases,
                self.selection.policy,
            ),
            skip: vec![
                SchemaPart::Users,
                SchemaPart::Cqs,
                SchemaPart::Subscriptions,
                SchemaPart::Dashboards,
            ],
        };
        let file = StateFileArgs {
            state: self.state_file,
        };

        let status = report_outcome(RunCommand::for_restore(migration, file).run());
        if status != ExitCode::SUCCESS && status != ExitCode::from(EXIT_PARTIAL) {
            // A failure of this is printed too, but the first one decides the status.
            let _second_status = report_outcome(CancelCommand { target }.run());
        }
        status
    }
}

/// Closes the migration of a [`BackupRestore`].
///
/// # Errors
/// When the node does not respond, or no migration is open.
pub fn close_restore(node: &Connection, is_finished: bool) -> Result<(), CommandError> {
    NodeApi::new(node)?.close(&CloseRequest {
        is_finished,
        is_from_v2: false,
    })
}
