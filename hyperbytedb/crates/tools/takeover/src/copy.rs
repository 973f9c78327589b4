//! Copies the data of a stopped InfluxDB into a new directory for a node, and compares it.
//!
//! The copy is `migrate finish` against a temporary node, in a staging directory that gets its final name last. A node
//! therefore never starts with a part of the data, and an attempt that was killed is continued by the next one.

mod accounts;
mod space;
mod staging;

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::atomic::AtomicBool;

use client::connection::{Connection, ConnectionError};
use client::output::{CommandError, EXIT_PARTIAL, PartialFailure};
use commands::restore::merge_earlier_copy;
use config::influxdb2::{FOLLOWS_FILE_MARKER, IGNORES_V1_MARKER};
use config::notifications::may_allow;
use config::volume::InfluxDbFiles;
use config::{Config, takeover_file};
use influxdb_files::{FindOptions, InfluxSource, Inventory};
use migrate::{RunOutput, SourceChoices, SourceSurvey, UnattendedRun};
use plumbing::files::may_exist;

pub(super) use self::space::LackOfSpace;
pub(super) use self::staging::{Staging, staging_directory};
use super::record::{self, CopyRecord, TakeoverReport};
use super::temporary_node::TemporaryNode;

/// The state file of `migrate finish`, which stays beside the node's directories.
pub(super) const STATE_FILE: &str = "migration.jsonl";

/// A worker takes up to 64 MiB, and the temporary node needs the rest.
const MEMORY_BYTES_PER_WORKER: u64 = 256 << 20;

const UNPROTECTED_NOTE: &str = "InfluxDB has users, but none of this node's settings turns authentication on, so anybody has \
    access. If InfluxDB asked for passwords, set HYPERBYTEDB__AUTH__ENABLED=true, or auth.enabled = true in the node's file";

#[derive(Debug, thiserror::Error)]
pub(super) enum CopyError {
    #[error("{} exists already: move it away, or give --into a new directory", .0.display())]
    TargetExists(PathBuf),
    #[error("{} is a link, but the copy needs a directory of that name: remove the link", .0.display())]
    LinkedStaging(PathBuf),
    #[error("{} has no copy of a takeover: give --into the directory that the node's message names", .0.display())]
    NoEarlierCopy(PathBuf),
    #[error(
        "the settings have a cluster or S3, which would not match a new copy: use --keep-copy instead of --again"
    )]
    SharedCopy,
    #[error("a node is running on {}: stop it, and repeat the command", .0.display())]
    NodeIsRunning(PathBuf),
    #[error("{}: {error}", path.display())]
    Io { path: PathBuf, error: io::Error },
    #[error("cannot run the temporary node: {0}")]
    Process(io::Error),
    #[error(transparent)]
    Source(#[from] influxdb_files::Error),
    #[error("{} has changed during the copy, so InfluxDB is still running: stop it", .0.display())]
    SourceChanged(PathBuf),
    #[error("the temporary node failed ({status}):\n{log}")]
    Node { status: ExitStatus, log: String },
    #[error(
        "the migration is incomplete; fix the cause above and repeat the command, which continues it"
    )]
    Incomplete {
        exit_status: u8,
        /// True if values differ or files are corrupt.
        is_lasting: bool,
    },
    #[error("cannot keep the report of the migration: {0}")]
    Report(CommandError),
    #[error("cannot add the points of the earlier copy, which is unchanged: {0}")]
    Merge(CommandError),
    #[error("cannot use the temporary node: {0}; repeat the command")]
    Connection(#[from] ConnectionError),
    #[error("the copy was interrupted")]
    Cancelled,
}

pub(super) fn io_error(path: &Path) -> impl FnOnce(io::Error) -> CopyError {
    let path = path.to_path_buf();
    |error| CopyError::Io { path, error }
}

/// The files of an InfluxDB, as they were before anything of them was copied.
pub(super) struct CopySource {
    pub files: InfluxDbFiles,
    pub location: InfluxSource,
    pub inventory: Inventory,
    pub survey: SourceSurvey,
}

impl CopySource {
    /// The paths must be absolute.
    pub fn open(files: InfluxDbFiles) -> Result<Self, influxdb_files::Error> {
        let location = match files.clone() {
            InfluxDbFiles::V1(directories) => InfluxSource::Directories(directories),
            InfluxDbFiles::V2 { bolt, engine } => {
                let options = FindOptions {
                    engine_dir: engine,
                    ..FindOptions::default()
                };
                InfluxSource::find(&bolt, &options)?
            }
        };

        let path = files.volume().to_path_buf();
        let inventory =
            Inventory::take(&location).ok_or(influxdb_files::Error::NotInfluxDb { path })?;
        Ok(Self {
            files,
            inventory,
            survey: SourceSurvey::read(&location)?,
            location,
        })
    }
}

/// One attempt at a copy.
pub(super) struct VolumeCopy<'a> {
    pub source: &'a CopySource,
    /// The configuration of the node that will use the result.
    pub config: &'a Config,
    pub choices: &'a SourceChoices,
    /// The directory of an earlier copy, whose points are added to InfluxDB's.
    pub earlier_copy: Option<&'a Path>,
    /// Accepts a result in which values differ, or which lacks what could not be read.
    pub is_forced: bool,
    /// The node takes InfluxDB's place for good, and without new settings. Tasks that send then stay active.
    pub is_takeover: bool,
    pub output: &'a RunOutput,
    pub is_cancelled: &'a AtomicBool,
}

impl VolumeCopy<'_> {
    /// Fills the staging directory, which the caller then publishes. Returns the exit status of a failure that was accepted,
    /// or 0.
    pub fn fill(&self, staging: &Staging) -> Result<u8, CopyError> {
        let root = staging.path();
        let scratch = staging.create_scratch()?;
        let is_v2 = self.source.files.is_v2();

        let mut node = TemporaryNode::start(
            &self.node_config(),
            root,
            &scratch,
            is_v2,
            self.is_cancelled,
        )?;
        let (exit_status, report) =
            node.supervise(self.is_cancelled, |node| self.fill_node(&node, root))??;
        node.stop(self.is_cancelled)?;

        if !self.is_forced
            && let Some(path) = self.source.inventory.find_change()
        {
            return Err(CopyError::SourceChanged(path));
        }

        self.write_markers(staging)?;
        if self.is_takeover {
            staging.write_readable(
                takeover_file::FILE_NAME,
                &takeover_file::text(is_v2, &self.allowed_receivers(), self.config),
            )?;
            // After another copy, InfluxDB may go on with the databases that were not selected.
            let record = CopyRecord::new(self.source.inventory.clone(), self.choices, report);
            staging.write_json(record::FILE_NAME, &record)?;
        }
        Ok(exit_status)
    }

    fn fill_node(&self, node: &Connection, root: &Path) -> Result<(u8, TakeoverReport), CopyError> {
        let (mut exit_status, notes) = self.migrate(node, root)?;

        if let Some(earlier_copy) = self.earlier_copy {
            match merge_earlier_copy(earlier_copy, node.clone()) {
                Ok(()) => {}
                // The earlier copy stays, so what cannot be added is not lost.
                Err(error) if error.is::<PartialFailure>() => {
                    self.output.warn(&error.to_string());
                    exit_status = exit_status.max(EXIT_PARTIAL);
                }
                Err(error) => return Err(CopyError::Merge(error)),
            }
        }

        let mut report = self.complete_accounts(node, notes)?;
        if self.is_takeover
            && let Some(note) = self.note_on_place(root)
        {
            self.output.note(&note);
            report.notes.push(note);
        }
        Ok((exit_status, report))
    }

    /// Writes the files by which the node remembers how its clients reach it.
    fn write_markers(&self, staging: &Staging) -> Result<(), CopyError> {
        let markers = [
            (FOLLOWS_FILE_MARKER, self.source.files.is_v2()),
            (IGNORES_V1_MARKER, self.config.influxdb2.ignores_v1_server),
            (secured_marker::FILE_NAME, self.was_secured()),
        ];

        markers
            .into_iter()
            .filter(|(_, is_due)| *is_due)
            .try_for_each(|(name, _)| staging.write(&format!("meta/{name}"), ""))
    }

    /// Returns true if the node has required credentials while it served the earlier copy.
    fn was_secured(&self) -> bool {
        self.earlier_copy
            .is_some_and(|root| may_exist(root.join("meta").join(secured_marker::FILE_NAME)))
    }

    /// Warns an owner who would remove InfluxDB's data directory with the node's in it.
    fn note_on_place(&self, root: &Path) -> Option<String> {
        let InfluxDbFiles::V1(directories) = &self.source.files else {
            return None;
        };

        root.starts_with(&directories.data).then(|| {
            format!(
                "the node's data is in {}, inside InfluxDB's data directory, so keep that when you remove InfluxDB's files",
                root.with_extension("").display()
            )
        })
    }

    /// InfluxDB 2.x has no limit on the values of a tag, and after a takeover the node has none either.
    fn node_config(&self) -> Config {
        let mut config = self.config.clone();
        if self.is_takeover && self.source.files.is_v2() && !config.influxdb2.is_replaced {
            config.cardinality.max_tag_values_per_measurement = 0;
        }
        config
    }

    /// InfluxDB allowed every receiver, and after a takeover it no longer sends.
    fn allowed_receivers(&self) -> Vec<String> {
        self.source
            .survey
            .receivers
            .iter()
            .filter(|origin| self.is_takeover && may_allow(origin, self.config))
            .cloned()
            .collect()
    }

    /// Returns the exit status of a failure that force has overridden, or 0, and the notes.
    fn migrate(&self, node: &Connection, root: &Path) -> Result<(u8, Vec<String>), CopyError> {
        let run = UnattendedRun {
            node: node.clone(),
            source: &self.source.location,
            choices: self.choices,
            state_file: root.join(STATE_FILE),
            // The staging directory gets another name, and the report must name the files where they stay.
            removed_directory: root.with_extension("removed"),
            workers: worker_count(self.config),
            is_forced: self.is_forced,
            is_takeover: self.is_takeover,
            allowed_origins: self.allowed_receivers(),
            output: self.output.clone(),
        };
        let outcome = run.finish().map_err(CopyError::Report)?;
        let Some(failure) = outcome.failure else {
            return Ok((0, outcome.notes));
        };

        self.output.warn(&failure.error.to_string());
        if self.is_forced && failure.is_failed_check() {
            return Ok((failure.exit_status, outcome.notes));
        }
        Err(CopyError::Incomplete {
            exit_status: failure.exit_status,
            is_lasting: failure.is_failed_check()
                && failure.is_lasting
                && self.source.inventory.find_change().is_none(),
        })
    }

    /// Gives the node an administrator if it needs one, and counts what has arrived.
    fn complete_accounts(
        &self,
        node: &Connection,
        mut notes: Vec<String>,
    ) -> Result<TakeoverReport, CopyError> {
        let is_v2 = self.source.files.is_v2();
        let summary = accounts::describe_arrivals(node, is_v2)?;
        self.output.print(&format!("{summary}\n"));

        // The administrator of an earlier copy stays behind, and anybody could take their place.
        let needs_admin =
            is_v2 || self.was_secured() || self.earlier_copy.is_some() && self.config.auth.enabled;
        if needs_admin && let Some((name, password)) = accounts::ensure_admin(node)? {
            self.output.note(&format!(
                "created the administrator {name} with the password {password}"
            ));
            notes.push(format!(
                "no user of InfluxDB has become an administrator, so the node has created {name}"
            ));
        }
        if self.is_takeover && self.source.survey.has_v1_users && !self.config.auth.enabled {
            self.output.note(UNPROTECTED_NOTE);
            notes.push(UNPROTECTED_NOTE.to_string());
        }
        Ok(TakeoverReport { summary, notes })
    }
}

/// One for each core, as far as the memory that the node has been given allows.
fn worker_count(config: &Config) -> usize {
    let within_memory = config.memory().bytes / MEMORY_BYTES_PER_WORKER;
    (within_memory as usize).clamp(1, config::core_count())
}
