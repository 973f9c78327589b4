//! What a program that runs `migrate finish` without a person must know before the run, and after it.

use std::collections::BTreeSet;
use std::path::Path;

use client::output::CommandError;
use influxdb_files::{InfluxSource, Shard};

use super::report;
use super::selection::MigrationSelection;
use super::state::MigrationReport;
use super::v2::receivers;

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
        let everything = MigrationSelection::default();
        let is_migrated = |shard: &&Shard| match &dataset.installation {
            Some(installation) => {
                let mut buckets = installation.buckets.iter();
                buckets.any(|bucket| bucket.id.to_string() == shard.database)
            }
            None => everything.target_name(&shard.database).is_some(),
        };

        let mut origins = BTreeSet::new();
        if let Some(installation) = &dataset.installation {
            let active = installation.tasks.iter().filter(|task| task.is_active);
            origins.extend(active.flat_map(|task| receivers(installation, task)));
        }

        let shards = dataset.shards.iter().filter(is_migrated);
        Ok(Self {
            bytes: shards.map(|shard| shard.bytes).sum(),
            has_v1_users: dataset.installation.is_none() && !dataset.schema.users.is_empty(),
            receivers: origins,
        })
    }
}

/// The result of the last run in a state file.
#[derive(Debug, Default)]
pub struct RunOutcome {
    /// What has stayed behind or has changed.
    pub notes: Vec<String>,
    /// True if values differ or files are corrupt, so that another run from the same files would end in the same way.
    pub has_lasting_fault: bool,
}

impl RunOutcome {
    /// The outcome is empty if no run has got as far as writing the file.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn read(state_file: &Path) -> Result<Self, CommandError> {
        let Some(report) = MigrationReport::read_if_exists(state_file)? else {
            return Ok(Self::default());
        };

        let losses = report.total_losses();
        let has_lasting_fault =
            report::check_outcome(&report, true).is_err() && !losses.has_read_error();
        let mut notes = report.notes;
        notes.extend(report.problems);
        notes.extend(losses.report_lines());
        Ok(Self {
            notes,
            has_lasting_fault,
        })
    }
}
