//! `migrate plan` and `migrate finish` for a program that copies a server's directories into a new node, without a person.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use client::connection::Connection;
use client::output::{CommandError, EXIT_DATA_MISMATCH, EXIT_PARTIAL, exit_status};
use influxdb_files::{Dataset, InfluxSource, Shard};

use super::finish::FinishCommand;
use super::output::RunOutput;
use super::selection::MigrationSelection;
use super::source::SourceOptions;
use super::state::MigrationReport;
use super::v2::receivers;
use super::{plan, report};

/// What the owner has decided about a source.
#[derive(Debug, Clone, Default)]
pub struct SourceChoices {
    /// The values of `--db`.
    pub databases: Vec<String>,
    pub missing_shards_are_empty: bool,
}

impl SourceChoices {
    /// Returns true if a database of InfluxDB 1.x is copied.
    #[must_use]
    pub fn selects(&self, database: &str) -> bool {
        self.selection().target_name(database).is_some()
    }

    pub(crate) fn source(&self, location: &InfluxSource, is_takeover: bool) -> SourceOptions {
        SourceOptions::for_new_node(location, self.missing_shards_are_empty, is_takeover)
    }

    pub(crate) fn selection(&self) -> MigrationSelection {
        let databases: Vec<&str> = self.databases.iter().map(String::as_str).collect();
        MigrationSelection::from_databases(&databases)
    }
}

/// Prints what a takeover would copy, and what it would leave behind. InfluxDB may still be running.
///
/// # Errors
/// When it would fail for a reason that shows without a copy.
pub fn show_plan(source: &InfluxSource, choices: &SourceChoices) -> Result<(), CommandError> {
    plan::show_for_takeover(&choices.source(source, true), &choices.selection())
}

/// A whole migration into a node that no client has used.
pub struct UnattendedRun<'a> {
    pub node: Connection,
    pub source: &'a InfluxSource,
    pub choices: &'a SourceChoices,
    pub state_file: PathBuf,
    /// Where the points of an earlier attempt are saved if the source lacks them now.
    pub removed_directory: PathBuf,
    pub workers: usize,
    /// Finishes although a check has failed.
    pub is_forced: bool,
    /// The node takes InfluxDB's place for good. What InfluxDB does not serve either is then a note, and no failure.
    pub is_takeover: bool,
    /// In a takeover, a task that sends stays active if it names one of these origins.
    pub allowed_origins: Vec<String>,
    pub output: RunOutput,
}

/// What a whole source would bring to a node.
#[derive(Debug)]
pub struct SourceSurvey {
    /// The size of the shards that are migrated.
    pub bytes: u64,
    /// Whether it is an InfluxDB 1.x with users, which may have required their passwords.
    pub has_v1_users: bool,
    /// The origins to which the active tasks send.
    pub receivers: BTreeSet<String>,
}

impl SourceSurvey {
    /// # Errors
    /// When the metadata cannot be read, or a directory is missing.
    pub fn read(source: &InfluxSource) -> Result<Self, influxdb_files::Error> {
        let dataset = influxdb_files::open(source)?;

        let mut origins = BTreeSet::new();
        if let Some(installation) = &dataset.installation {
            let active = installation.tasks.iter().filter(|task| task.is_active);
            origins.extend(active.flat_map(|task| receivers(installation, task)));
        }

        Ok(Self {
            bytes: users_shards(&dataset).map(|shard| shard.bytes).sum(),
            has_v1_users: dataset.installation.is_none() && !dataset.schema.users.is_empty(),
            receivers: origins,
        })
    }
}

/// The shards that are migrated by default, which leaves out those that InfluxDB fills by itself.
pub fn users_shards(dataset: &Dataset) -> impl Iterator<Item = &Shard> {
    let everything = MigrationSelection::default();
    dataset
        .shards
        .iter()
        .filter(move |shard| match &dataset.installation {
            Some(installation) => installation
                .buckets
                .iter()
                .any(|bucket| bucket.id.to_string() == shard.database),
            None => everything.target_name(&shard.database).is_some(),
        })
}

/// The result of an [`UnattendedRun`].
#[derive(Debug)]
pub struct RunOutcome {
    /// What has stayed behind or has changed.
    pub notes: Vec<String>,
    pub failure: Option<RunFailure>,
}

#[derive(Debug)]
pub struct RunFailure {
    pub error: CommandError,
    /// The status with which `migrate finish` would exit.
    pub exit_status: u8,
    /// True if values differ or files are corrupt, so that another run from the same files would end in the same way.
    pub is_lasting: bool,
}

impl RunFailure {
    /// Returns true if the run has got to its end, so that force has finished the migration all the same.
    #[must_use]
    pub fn is_failed_check(&self) -> bool {
        matches!(self.exit_status, EXIT_PARTIAL | EXIT_DATA_MISMATCH)
    }
}

impl UnattendedRun<'_> {
    /// # Errors
    /// When the state file cannot be used. A failure of the migration is a part of the outcome.
    pub fn finish(self) -> Result<RunOutcome, CommandError> {
        // The report of an earlier attempt must not be taken for that of this one.
        let state_file = self.state_file.clone();
        clear(&state_file)?;

        let result = FinishCommand::for_unattended(self).run();
        let report = MigrationReport::read(&state_file)?;
        let losses = report.total_losses();
        let failure = result.err().map(|error| RunFailure {
            exit_status: exit_status(&error),
            error,
            is_lasting: report::check_outcome(&report, true).is_err() && !losses.has_read_error(),
        });

        let mut notes = report.notes;
        notes.extend(report.problems);
        notes.extend(losses.report_lines());
        Ok(RunOutcome { notes, failure })
    }
}

fn clear(file: &Path) -> Result<(), String> {
    std::fs::write(file, "").map_err(|error| format!("{}: {error}", file.display()))
}
