//! Copies the data of a stopped InfluxDB into a new directory for a node, and compares it.
//!
//! The copy is `migrate finish` against a temporary node, in a staging directory that gets its final name last. A node
//! therefore never starts with a part of the data, and an attempt that was killed is continued by the next one.

mod accounts;
mod space;
mod staging;

use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::AtomicBool;
use std::{fs, thread};

use client::connection::ConnectionError;
use client::output::{CommandError, EXIT_DATA_MISMATCH, EXIT_PARTIAL, print};
use config::influxdb2::FOLLOWS_FILE_MARKER;
use config::notifications::may_allow;
use config::volume::{Account, InfluxDbDirectories, InfluxDbFiles};
use config::{Config, takeover_file};
use influxdb_files::{FindOptions, InfluxSource, Inventory};
use migrate::{RunOutcome, SourceSurvey};

pub(super) use self::space::LackOfSpace;
pub(super) use self::staging::{Staging, staging_directory};
use super::record::{self, CopyRecord};
use super::temporary_node::{ChildProcess, SOCKET_URL, TemporaryNode, own_program, pause};
use crate::http::TakeoverReport;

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
    #[error("{}: {error}", path.display())]
    Io { path: PathBuf, error: io::Error },
    #[error("cannot run a process for the copy: {0}")]
    Process(io::Error),
    #[error(transparent)]
    Source(#[from] influxdb_files::Error),
    #[error("{} has changed during the copy, so InfluxDB is still running: stop it", .0.display())]
    SourceChanged(PathBuf),
    #[error("the temporary node failed ({status}):\n{log}")]
    Node { status: ExitStatus, log: String },
    #[error(
        "the migration is incomplete ({status}); fix the cause above and repeat the command, which continues it"
    )]
    Incomplete {
        status: ExitStatus,
        /// True if values differ or files are corrupt.
        is_lasting: bool,
    },
    #[error("cannot read the report of the migration: {0}")]
    Report(CommandError),
    #[error("cannot check the users on the temporary node: {0}; repeat the command")]
    Accounts(#[from] ConnectionError),
    #[error("the copy was interrupted")]
    Cancelled,
}

pub(super) fn io_error(path: &Path) -> impl FnOnce(io::Error) -> CopyError {
    let path = path.to_path_buf();
    |error| CopyError::Io { path, error }
}

/// Where the messages of a copy go.
#[derive(Clone, Copy)]
pub(super) enum CopyOutput<'a> {
    /// To this process's own output, with a progress bar on a terminal.
    Terminal,
    /// Line by line to a function.
    Lines(&'a (dyn Fn(&str) + Sync)),
}

impl CopyOutput<'_> {
    fn say(self, line: &str) {
        match self {
            Self::Terminal => print(&format!("{line}\n")),
            Self::Lines(on_line) => on_line(line),
        }
    }
}

/// The files of an InfluxDB, as they were before anything of them was copied.
pub(super) struct CopySource {
    pub files: InfluxDbFiles,
    pub inventory: Inventory,
    pub survey: SourceSurvey,
}

impl CopySource {
    /// The paths must be absolute.
    pub fn open(files: InfluxDbFiles) -> Result<Self, influxdb_files::Error> {
        let location = match files.clone() {
            InfluxDbFiles::V1(InfluxDbDirectories { meta, data, wal }) => {
                InfluxSource::Directories { meta, data, wal }
            }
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
        })
    }

    /// Makes these files the source of a `migrate` command, which may need a file in `scratch` for that.
    pub fn add_options(&self, command: &mut Command, scratch: &Path) -> io::Result<()> {
        match &self.files {
            InfluxDbFiles::V1(directories) => {
                command.arg("--from").arg(write_conf(directories, scratch)?);
            }
            InfluxDbFiles::V2 { bolt, engine } => {
                command.arg("--from").arg(bolt);
                if let Some(engine) = engine {
                    command.arg("--engine-path").arg(engine);
                }
            }
        }
        Ok(())
    }
}

/// One attempt at a copy.
pub(super) struct VolumeCopy<'a> {
    pub source: &'a CopySource,
    /// The configuration of the node that will use the result.
    pub config: &'a Config,
    /// Further arguments for `migrate finish`.
    pub arguments: Vec<String>,
    /// Accepts a result in which values differ, or which lacks what could not be read.
    pub is_forced: bool,
    /// The node takes InfluxDB's place for good, and without new settings. Tasks that send then stay active.
    pub is_takeover: bool,
    pub output: CopyOutput<'a>,
    pub is_cancelled: &'a AtomicBool,
}

impl VolumeCopy<'_> {
    /// Fills the staging directory, which the caller then publishes. Returns the failure that was accepted by force, or
    /// success.
    pub fn fill(&self, staging: &Staging) -> Result<ExitStatus, CopyError> {
        let root = staging.path();
        let scratch = staging.create_scratch()?;
        let is_v2 = self.source.files.is_v2();
        let receivers = self.allowed_receivers();

        let mut node = TemporaryNode::start(
            &self.node_config(),
            root,
            &scratch,
            is_v2,
            self.is_cancelled,
        )?;
        let command = self
            .finish_command(&node, root, &scratch, &receivers)
            .map_err(io_error(&scratch))?;
        let (status, outcome) = self.migrate(command, &mut node, root)?;
        let mut report = self.complete_accounts(&node, outcome.notes)?;
        if self.is_takeover
            && let Some(note) = self.note_on_place(root)
        {
            self.output.say(&format!("note: {note}"));
            report.notes.push(note);
        }
        node.stop(self.is_cancelled)?;

        if !self.is_forced
            && let Some(path) = self.source.inventory.find_change()
        {
            return Err(CopyError::SourceChanged(path));
        }

        if is_v2 {
            staging.write(&format!("meta/{FOLLOWS_FILE_MARKER}"), "")?;
        }
        if self.is_takeover {
            staging.write_readable(
                takeover_file::FILE_NAME,
                &takeover_file::text(is_v2, &receivers, self.config),
            )?;
            // After another copy, InfluxDB may go on with the databases that were not selected.
            let record = CopyRecord::new(self.source.inventory.clone(), report);
            staging.write_json(record::FILE_NAME, &record)?;
        }
        Ok(status)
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

    fn finish_command(
        &self,
        node: &TemporaryNode,
        root: &Path,
        scratch: &Path,
        receivers: &[String],
    ) -> io::Result<Command> {
        let mut command = own_program()?;
        command
            .current_dir(root)
            .args([
                "migrate",
                "finish",
                "--no-clients",
                "--state",
                STATE_FILE,
                "--to",
                SOCKET_URL,
            ])
            .arg("--unix-socket")
            .arg(node.socket())
            // The staging directory gets another name, and the report must name the files where they stay.
            .arg("--save-removed")
            .arg(root.with_extension("removed"))
            .args(
                receivers
                    .iter()
                    .map(|origin| format!("--allowed-origin={origin}")),
            )
            .args(self.is_takeover.then_some("--in-takeover"))
            .args(self.is_forced.then_some("--force"))
            .arg(format!("--workers={}", worker_count(self.config)))
            .args(&self.arguments);

        self.source.add_options(&mut command, scratch)?;
        Ok(command)
    }

    fn migrate(
        &self,
        command: Command,
        node: &mut TemporaryNode,
        root: &Path,
    ) -> Result<(ExitStatus, RunOutcome), CopyError> {
        // The report of an earlier attempt must not be taken for that of this one.
        let state_file = root.join(STATE_FILE);
        fs::write(&state_file, "").map_err(io_error(&state_file))?;

        let status = self.run_command(command, node)?;
        let outcome = RunOutcome::read(&state_file).map_err(CopyError::Report)?;

        let has_failed_check = [EXIT_PARTIAL, EXIT_DATA_MISMATCH]
            .into_iter()
            .any(|code| status.code() == Some(code.into()));
        if status.success() || self.is_forced && has_failed_check {
            return Ok((status, outcome));
        }

        let is_lasting = has_failed_check
            && outcome.has_lasting_fault
            && self.source.inventory.find_change().is_none();
        Err(CopyError::Incomplete { status, is_lasting })
    }

    fn run_command(
        &self,
        mut command: Command,
        node: &mut TemporaryNode,
    ) -> Result<ExitStatus, CopyError> {
        let CopyOutput::Lines(on_line) = self.output else {
            return self.supervise(command, node);
        };

        let (reader, writer) = io::pipe().map_err(CopyError::Process)?;
        let second_writer = writer.try_clone().map_err(CopyError::Process)?;
        command
            .stdout(Stdio::from(writer))
            .stderr(Stdio::from(second_writer));
        thread::scope(|scope| {
            scope.spawn(|| {
                for line in BufReader::new(reader).split(b'\n').map_while(Result::ok) {
                    on_line(&String::from_utf8_lossy(&line));
                }
            });
            self.supervise(command, node)
        })
    }

    /// Runs a command to its end. It would wait long for a node that has died, so that is noticed here.
    fn supervise(
        &self,
        mut command: Command,
        node: &mut TemporaryNode,
    ) -> Result<ExitStatus, CopyError> {
        let mut process = ChildProcess(command.spawn().map_err(CopyError::Process)?);
        loop {
            if let Some(status) = process.poll()? {
                return Ok(status);
            }
            node.check_running()?;
            pause(self.is_cancelled)?;
        }
    }

    /// Gives the node an administrator if it needs one, and counts what has arrived.
    fn complete_accounts(
        &self,
        node: &TemporaryNode,
        mut notes: Vec<String>,
    ) -> Result<TakeoverReport, CopyError> {
        let connection = node.connection()?;
        let is_v2 = self.source.files.is_v2();
        let summary = accounts::describe_arrivals(&connection, is_v2)?;
        self.output.say(&summary);

        if is_v2 && let Some((name, password)) = accounts::ensure_admin(&connection)? {
            self.output.say(&format!(
                "created the administrator {name} with the password {password}"
            ));
            notes.push(format!(
                "no user of InfluxDB has become an administrator, so the node has created {name}"
            ));
        }
        if self.is_takeover && self.source.survey.has_v1_users && !self.config.auth.enabled {
            self.output.say(&format!("note: {UNPROTECTED_NOTE}"));
            notes.push(UNPROTECTED_NOTE.to_string());
        }
        Ok(TakeoverReport { summary, notes })
    }
}

/// One for each core, as far as the memory that the node has been given allows.
fn worker_count(config: &Config) -> u64 {
    let within_memory = config.memory().bytes / MEMORY_BYTES_PER_WORKER;
    within_memory.clamp(1, config::core_count() as u64)
}

/// Gives all that lies in a directory, and the directory itself, to an account.
pub(super) fn change_owner(path: &Path, owner: Account) -> io::Result<()> {
    if path.symlink_metadata()?.is_dir() {
        for entry in fs::read_dir(path)? {
            change_owner(&entry?.path(), owner)?;
        }
    }
    std::os::unix::fs::lchown(path, Some(owner.user), Some(owner.group))
}

/// Writes an `influxdb.conf`, which is how `migrate finish` takes three unrelated directories.
fn write_conf(directories: &InfluxDbDirectories, scratch: &Path) -> io::Result<PathBuf> {
    let [meta, data, wal] = [&directories.meta, &directories.data, &directories.wal]
        .map(|directory| toml::Value::from(directory.to_string_lossy().as_ref()));

    let path = scratch.join("influxdb.conf");
    fs::write(
        &path,
        format!("[meta]\ndir = {meta}\n[data]\ndir = {data}\nwal-dir = {wal}\n"),
    )?;
    Ok(path)
}
