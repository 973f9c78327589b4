//! The copy that a new node in our images makes by itself, before it serves. It never accepts a failed check.

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use config::Config;
use config::volume::{self, Account, InfluxDbFiles};
use influxdb_conf::InfluxDbDirectories;
use influxdb_files::Inventory;
use migrate::{LineKind, RunOutput, SourceChoices};
use parking_lot::Mutex;

use super::advice::ManualMigration;
use super::copy::{CopyError, CopySource, LackOfSpace, Staging, VolumeCopy};
use super::failure::Circumstances;
use super::{VolumeError, leftovers};

/// What the answers to clients say until the first line of progress.
pub const ACTIVITY: &str = "copying and comparing InfluxDB's data";
/// The file in which the staging directory notes the source of its attempts.
const SOURCE_FILE: &str = "source.json";
/// The number of last lines of the migration's output that a failure repeats.
const MAX_REPORT_LINES: usize = 60;

const ACCESS_REMEDY: &str = "The image hyperbytedb-drop-in starts as root, as InfluxDB's does, and so can use any volume if the \
    service has no `user:`. It also serves a copy that exists already, which this user may be unable to see. To make a first copy \
    for this image and this user, run this command as root";
const READ_ONLY_REMEDY: &str = "Mount the volume without `:ro`. Or mount another volume, such as /copy, and set \
    HYPERBYTEDB__STORAGE__DATA_DIR, HYPERBYTEDB__STORAGE__WAL_DIR and HYPERBYTEDB__STORAGE__META_DIR to `files`, `wal` and `meta` in \
    a new directory on it, such as /copy/hyperbytedb";
const SPACE_REMEDY: &str = "Free some space, and start this node again. The copy is often smaller than InfluxDB's files, so you \
    can also try this command, which does not estimate";
const LASTING_REMEDY: &str = "The node tries again once InfluxDB's files, the limits in the settings or this program have changed. \
    To accept that the node lacks the values named above, run this command. Without --force, it only tries again";
const LEFTOVERS_REMEDY: &str = "To take over 1.x, remove DOCKER_INFLUXDB_INIT_* and the mounts of 2.x from the service, and start \
    this node again. If the volume of 2.x is an anonymous one, rename its influxd.bolt instead, with `docker run --rm --volumes-from \
    CONTAINER hyperbytedb-drop-in mv /var/lib/influxdb2/influxd.bolt /var/lib/influxdb2/abandoned`. To take over 2.x all the same, \
    run this command";
const OTHER_REMEDY: &str = "Remove that cause, and start this node again, which goes on with the copy. If the cause asks for an \
    option, add it to this command";

#[derive(Debug, thiserror::Error)]
enum TakeoverError {
    #[error(transparent)]
    Copy(#[from] CopyError),
    #[error(transparent)]
    NoSpace(LackOfSpace),
    #[error(transparent)]
    LaterLeftovers(#[from] leftovers::LaterPoints),
    /// The migration has failed. `report` is the end of its output.
    #[error("the migration has failed, and reported this:\n\n{report}")]
    Migration { report: String, is_lasting: bool },
}

/// A takeover that has not begun.
pub struct Takeover {
    files: InfluxDbFiles,
    target: PathBuf,
    /// The files of a 1.x that lie beside those of a 2.x.
    passed_over: Option<InfluxDbDirectories>,
    config: Config,
}

/// Passes the output of the copy on to the log, and its progress to the clients.
struct CopyLog {
    on_progress: Box<dyn Fn(String) + Send + Sync>,
    last_lines: Mutex<VecDeque<String>>,
}

impl CopyLog {
    fn add(&self, kind: LineKind, line: &str) {
        if kind == LineKind::Note {
            tracing::warn!("takeover: {line}");
        } else {
            tracing::info!("takeover: {line}");
        }

        // Anybody can read the answers, so they get only a line that has nothing but amounts.
        if kind == LineKind::Progress {
            (self.on_progress)(format!("{ACTIVITY}, {line}"));
            return;
        }

        let mut last_lines = self.last_lines.lock();
        last_lines.push_back(format!("  {line}\n"));
        if last_lines.len() > MAX_REPORT_LINES {
            last_lines.pop_front();
        }
    }

    fn report(&self) -> String {
        self.last_lines.lock().iter().map(String::as_str).collect()
    }
}

impl Takeover {
    pub(super) fn new(
        files: InfluxDbFiles,
        target: PathBuf,
        passed_over: Option<InfluxDbDirectories>,
        config: &Config,
    ) -> Self {
        let mut config = config.clone();
        // A client may choose its protocol while it waits.
        config.server.report_v2_version |= files.is_v2();
        Self {
            files,
            target,
            passed_over,
            config,
        }
    }

    /// The settings with which the node answers during the copy.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Creates the node's directories. `on_progress` gets what clients may be told meanwhile.
    ///
    /// # Errors
    /// When the copy fails or is cancelled. The message says how to go on, and how to go back.
    pub fn run(
        &self,
        on_progress: impl Fn(String) + Send + Sync + 'static,
        is_cancelled: &AtomicBool,
    ) -> Result<(), VolumeError> {
        let log = Arc::new(CopyLog {
            on_progress: Box::new(on_progress),
            last_lines: Mutex::default(),
        });
        self.copy(&log, is_cancelled)
            .map_err(|error| self.explain(&error))
    }

    fn copy(&self, log: &Arc<CopyLog>, is_cancelled: &AtomicBool) -> Result<(), TakeoverError> {
        tracing::info!(
            "taking over the data of the InfluxDB in {}: it is copied to {} and compared, and clients get 503 until then",
            self.by_hand().found(),
            self.target.display()
        );
        let output = &RunOutput::Lines(Arc::new({
            let log = log.clone();
            move |kind, line| log.add(kind, line)
        }));

        let source = CopySource::open(self.files.clone()).map_err(CopyError::from)?;
        source.inventory.check_readable().map_err(CopyError::from)?;
        if let Some(directories) = &self.passed_over {
            output.note(&leftovers::check(directories, &source.location)?);
        }

        let staging = match Staging::lock(&self.target, output, is_cancelled) {
            // Another process has completed the copy.
            Err(CopyError::TargetExists(_)) if self.config.storage.has_catalog() => return Ok(()),
            staging => staging?,
        };

        let circumstances = Circumstances::new(&source.inventory, &self.config);
        if let Some(report) = circumstances.recall(&staging) {
            return Err(TakeoverError::Migration {
                report,
                is_lasting: true,
            });
        }
        discard_outdated_attempts(&staging)?;
        self.check_space(&staging, source.survey.bytes)?;
        staging.write_scratch(SOURCE_FILE, &source.inventory)?;

        let copy = VolumeCopy {
            source: &source,
            config: &self.config,
            choices: &SourceChoices::default(),
            earlier_copy: None,
            is_forced: false,
            is_takeover: true,
            output,
            is_cancelled,
        };
        match copy.fill(&staging) {
            Ok(_) => Ok(self.publish(staging)?),
            Err(CopyError::Incomplete { is_lasting, .. }) => {
                let report = log.report();
                if is_lasting && let Err(error) = circumstances.remember(&staging, report.clone()) {
                    tracing::warn!(%error, "cannot remember the failure, so the next start repeats the attempt");
                }
                Err(TakeoverError::Migration { report, is_lasting })
            }
            Err(error) => Err(error.into()),
        }
    }

    fn check_space(&self, staging: &Staging, source_bytes: u64) -> Result<(), TakeoverError> {
        let remaining = source_bytes.saturating_sub(staging.size());
        match LackOfSpace::find(staging.path(), remaining, &self.config)? {
            Some(lack) => Err(TakeoverError::NoSpace(lack)),
            None => Ok(()),
        }
    }

    fn publish(&self, staging: Staging) -> Result<(), CopyError> {
        if let Some(account) =
            volume::account_after_root(&self.config).filter(|_| volume::may_give_files_away())
            && let Err(error) = staging.hand_over(account)
        {
            tracing::warn!(%error, "cannot give the copy to user {account}");
        }

        staging.publish()?;
        tracing::info!("takeover: all copied values are equal, and InfluxDB's files are unchanged");
        Ok(())
    }

    fn by_hand(&self) -> ManualMigration<'_> {
        ManualMigration {
            config: &self.config,
            source: &self.files,
            target: &self.target,
        }
    }

    fn explain(&self, error: &TakeoverError) -> VolumeError {
        let migration = self.by_hand();
        let (remedy, options) = match error {
            TakeoverError::LaterLeftovers(_) => (LEFTOVERS_REMEDY, ""),
            TakeoverError::NoSpace(_) => (SPACE_REMEDY, ""),
            TakeoverError::Migration {
                is_lasting: true, ..
            } => (LASTING_REMEDY, " --force"),
            TakeoverError::Migration { .. } => (OTHER_REMEDY, ""),
            TakeoverError::Copy(error) => match io_cause(error) {
                Some((_, ErrorKind::ReadOnlyFilesystem)) => {
                    return migration.without_command(&error.to_string(), READ_ONLY_REMEDY);
                }
                Some((path, ErrorKind::PermissionDenied)) => return self.explain_denial(path),
                _ => (OTHER_REMEDY, ""),
            },
        };
        migration.instead_of_takeover(
            &migration.with_metadata_remark(error.to_string()),
            remedy,
            options,
        )
    }

    fn explain_denial(&self, path: &Path) -> VolumeError {
        let migration = self.by_hand();
        let account = Account::current();
        let cause = format!("user {} may not use {}", account.user, path.display());

        // Root is denied only if the container has dropped its capabilities, or a network share maps it to another user.
        let owner = self
            .files
            .volume()
            .metadata()
            .ok()
            .filter(|volume| account.is_root() && volume.uid() != account.user);
        match owner {
            Some(volume) => {
                let remedy = format!(
                    "Add `user: \"{}:{}\"` to the service, which is the owner of the volume",
                    volume.uid(),
                    volume.gid()
                );
                migration.without_command(&cause, &remedy)
            }
            None => migration.instead_of_takeover(
                &migration.with_metadata_remark(cause),
                ACCESS_REMEDY,
                "",
            ),
        }
    }
}

/// Starts from nothing if InfluxDB has run since the last attempt. That attempt may have ended its migration before it was
/// killed, and the users and the points that InfluxDB has removed since would then count as the node's own.
fn discard_outdated_attempts(staging: &Staging) -> Result<(), CopyError> {
    let earlier: Option<Inventory> = staging.read_scratch(SOURCE_FILE);
    if earlier.is_some_and(|earlier| earlier.find_growth().is_some()) {
        tracing::info!(
            "takeover: InfluxDB has run since the last attempt, so the copy begins again"
        );
        staging.clear()?;
    }
    Ok(())
}

fn io_cause(error: &CopyError) -> Option<(&Path, ErrorKind)> {
    match error {
        CopyError::Io { path, error }
        | CopyError::Source(influxdb_files::Error::Read {
            path,
            source: error,
        }) => Some((path, error.kind())),
        _ => None,
    }
}
