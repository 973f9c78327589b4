//! The state file: the options and the report of the last run in JSON Lines format. `migrate status` shows the report.
//! `migrate finish` takes its defaults from the options, and never relies on the results.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use client::output::{CommandError, format_time, print};
use migration_protocol::Digest;
use plumbing::files::is_visible;
use serde::{Deserialize, Serialize};
use storage::migration::ValueOutcome;

use super::losses::LossSummary;
use super::removal::SavedFile;
use super::{RunOutput, StateFileArgs, report};

#[derive(Debug, Clone, Args)]
pub struct StatusCommand {
    #[command(flatten)]
    file: StateFileArgs,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl StatusCommand {
    pub fn show(&self) -> Result<(), CommandError> {
        let last_run = MigrationReport::read(&self.file.state)?;
        if self.json {
            report::print_as_json(&last_run);
            return Ok(());
        }

        report::print_report(&last_run, &RunOutput::Own);
        match last_run.finished {
            Some(finished_ns) => print(&format!("finished at {}\n", format_time(finished_ns))),
            None if last_run.policies.is_empty() => print("the last run did not verify any data\n"),
            // The file does not show a cancellation.
            None => print(&format!(
                "after stopping InfluxDB, give its data directory to: hyperbytedb migrate finish --from\n{}",
                report::AFTER_CANCELLATION
            )),
        }
        Ok(())
    }
}

/// A line of the file.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReportEntry {
    #[serde(rename = "begun")]
    Started(Endpoints),
    #[serde(rename = "noted")]
    Note(String),
    /// Something that could not be migrated.
    Failed(String),
    /// The statements that `finish` executes.
    Postponed(Vec<String>),
    #[serde(rename = "brought")]
    Copied(CopiedShard),
    #[serde(rename = "proved")]
    Verified(PolicyReport),
    /// A file with points that the run has removed from the node.
    Saved(SavedFile),
    /// Nanoseconds since 1970.
    Finished(i64),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoints {
    pub from: String,
    pub to: String,
    /// The selected time range, in nanoseconds since 1970.
    pub start: Option<i64>,
    pub end: Option<i64>,
    /// The options for the source and the selection. Empty in older files.
    #[serde(default)]
    pub arguments: Vec<String>,
    /// The value of `--save-removed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub save_removed: Option<PathBuf>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CopiedShard {
    /// The name of the database in InfluxDB.
    pub database: String,
    pub policy: String,
    pub shard: u64,
    pub bytes: u64,
    /// In nanoseconds since 1970, like `first` and `last`.
    #[serde(rename = "at")]
    pub copied_at_ns: i64,
    pub seconds: f64,
    pub first: i64,
    pub last: i64,
    #[serde(flatten)]
    pub digest: Digest,
    #[serde(default)]
    #[serde(rename = "lost")]
    pub losses: LossSummary,
}

/// The result of verifying a retention policy.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PolicyReport {
    /// The name of the database in InfluxDB.
    pub database: String,
    pub policy: String,
    pub shards: usize,
    /// The number of shards that the node already had, and that were not copied again.
    pub unchanged_shards: usize,
    pub values: u64,
    pub bytes: u64,
    /// Whether a part of the source could not be read or stored.
    pub is_incomplete: bool,
    /// The number of differing values for each outcome.
    pub totals: BTreeMap<ValueOutcome, u64>,
    /// A sample of the differences.
    pub differences: Vec<ValueDifference>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ValueDifference {
    pub shard: u64,
    /// A measurement, or a field of a series.
    #[serde(rename = "what")]
    pub subject: String,
    /// `None` in older files.
    pub outcome: Option<ValueOutcome>,
    /// The number of differing values in InfluxDB and on the node.
    #[serde(rename = "values_there")]
    pub source_values: u64,
    #[serde(rename = "values_here")]
    pub node_values: u64,
}

#[derive(Debug, Default, Serialize)]
pub struct MigrationReport {
    #[serde(rename = "begun")]
    pub endpoints: Option<Endpoints>,
    pub notes: Vec<String>,
    pub problems: Vec<String>,
    pub postponed: Vec<String>,
    #[serde(rename = "brought")]
    pub shards: Vec<CopiedShard>,
    #[serde(rename = "proofs")]
    pub policies: Vec<PolicyReport>,
    pub saved: Vec<SavedFile>,
    pub finished: Option<i64>,
}

impl MigrationReport {
    /// Reads a state file. A killed run may have left a torn line in it.
    ///
    /// # Errors
    /// When the file cannot be read, or is not a state file.
    pub fn read(path: &Path) -> Result<Self, CommandError> {
        let text = fs::read(path).map_err(|error| format!("{}: {error}", path.display()))?;
        let start = br#"{"begun":"#;
        if !text.starts_with(start) && !start.starts_with(&text) {
            let path = path.display();
            return Err(format!(
                "{path} is not a migration state file: specify another file with --state"
            )
            .into());
        }
        let mut report = Self::default();
        let entries = text
            .split(|byte| *byte == b'\n')
            .filter_map(|line| serde_json::from_slice(line).ok());
        entries.for_each(|entry| report.add(entry));
        Ok(report)
    }

    /// Like [`MigrationReport::read`], but the file need not exist.
    pub fn read_if_exists(path: &Path) -> Result<Option<Self>, CommandError> {
        is_visible(path).then(|| Self::read(path)).transpose()
    }

    /// The losses of all shards.
    pub fn total_losses(&self) -> LossSummary {
        let mut losses = LossSummary::default();
        for shard in &self.shards {
            losses.extend(&shard.losses);
        }
        losses
    }

    pub fn add(&mut self, entry: ReportEntry) {
        match entry {
            ReportEntry::Started(endpoints) => self.endpoints = Some(endpoints),
            ReportEntry::Note(note) => self.notes.push(note),
            ReportEntry::Failed(problem) => self.problems.push(problem),
            ReportEntry::Postponed(statements) => self.postponed = statements,
            ReportEntry::Copied(shard) => self.shards.push(shard),
            ReportEntry::Verified(new) => {
                // Older files list the results of every run, of which the last counts.
                self.policies
                    .retain(|old| (&old.database, &old.policy) != (&new.database, &new.policy));
                self.policies.push(new);
            }
            ReportEntry::Saved(file) => self.saved.push(file),
            ReportEntry::Finished(finished_ns) => self.finished = Some(finished_ns),
        }
    }
}

pub struct StateWriter {
    file: File,
    pub report: MigrationReport,
}

impl StateWriter {
    /// Starts a new report, replacing that of the previous run.
    ///
    /// # Errors
    /// When the file cannot be written, or is not a state file.
    pub fn begin(path: &Path, endpoints: Endpoints) -> Result<Self, CommandError> {
        MigrationReport::read_if_exists(path)?;
        let file = File::create(path).map_err(|error| format!("{}: {error}", path.display()))?;
        let mut state = Self {
            file,
            report: MigrationReport::default(),
        };
        state.add(ReportEntry::Started(endpoints))?;
        Ok(state)
    }

    pub fn add(&mut self, entry: ReportEntry) -> io::Result<()> {
        let mut line = serde_json::to_vec(&entry)?;
        line.push(b'\n');
        self.file.write_all(&line)?;
        self.report.add(entry);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn torn_line_is_skipped_and_an_unrelated_file_is_not_overwritten() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("state");
        fs::write(
            &path,
            "{\"begun\":{\"from\":\"a\",\"to\":\"b\"}}\n{\"noted\":\"one\"}\n{\"noted\":\"tw",
        )
        .unwrap();
        let report = MigrationReport::read(&path).unwrap();
        assert_eq!(report.notes, ["one"]);

        fs::write(&path, "precious").unwrap();
        assert!(StateWriter::begin(&path, report.endpoints.unwrap()).is_err());
        assert_eq!(fs::read_to_string(&path).unwrap(), "precious");
    }
}
