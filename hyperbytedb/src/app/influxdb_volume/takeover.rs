//! The copy that a new node in our images makes by itself, before it serves. It never accepts a failed check.

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use config::Config;
use config::volume::{self, Account, InfluxDbFiles};
use influxdb_files::Inventory;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::VolumeError;
use super::advice::ManualMigration;
use super::copy::{
    CopyError, CopyOutput, CopySource, LackOfSpace, Staging, VolumeCopy, change_owner,
};
use super::failure::Circumstances;
use crate::app::{AppError, Recovery, root, start_servers};

/// What the answers to clients say until the first line of progress.
const ACTIVITY: &str = "copying and comparing InfluxDB's data";
/// The file in which the staging directory notes the source of its attempts.
const SOURCE_FILE: &str = "source.json";
/// The number of last lines of the migration's output that a failure repeats.
const MAX_REPORT_LINES: usize = 60;

const ACCESS_REMEDY: &str = "The image hyperbytedb-drop-in starts as root, as InfluxDB's does, and takes over whoever owns the \
    volume, unless that is read-only or the service has a `user:`. To keep this image and this user, run this command as root";
const SPACE_REMEDY: &str = "Free some space, and start this node again. The copy is often smaller than InfluxDB's files, so you \
    can also try this command, which does not estimate";
const LASTING_REMEDY: &str = "The node tries again once InfluxDB's files, the limits in the settings or this program have changed. \
    To accept that the node lacks the values named above, run this command. Without --force, it only tries again";
const OTHER_REMEDY: &str = "Remove that cause, and start this node again, which goes on with the copy. If the cause asks for an \
    option, add it to this command";

#[derive(Debug, thiserror::Error)]
enum TakeoverError {
    #[error(transparent)]
    Copy(#[from] CopyError),
    #[error(transparent)]
    NoSpace(LackOfSpace),
    /// The migration has failed. `report` is the end of its output.
    #[error("the migration has failed, and reported this:\n\n{report}")]
    Migration { report: String, is_lasting: bool },
}

/// A takeover that has not begun.
pub struct Takeover {
    files: InfluxDbFiles,
    target: PathBuf,
    config: Config,
}

/// Passes the output of the copy on to the log, and its progress to the clients.
struct CopyLog {
    progress: watch::Sender<String>,
    last_lines: Mutex<VecDeque<String>>,
}

impl CopyLog {
    fn add(&self, line: &str) {
        let line = line.strip_prefix("hyperbytedb: ").unwrap_or(line);
        if line.starts_with("note: ") || line.starts_with("created the administrator ") {
            tracing::warn!("takeover: {line}");
        } else {
            tracing::info!("takeover: {line}");
        }

        // Anybody can read the answers, so they get only a line that has nothing but amounts.
        if is_progress(line) {
            self.progress.send_replace(format!("{ACTIVITY}, {line}"));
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

fn is_progress(line: &str) -> bool {
    line.starts_with(|first: char| first.is_ascii_digit()) && line.ends_with(" million/s")
}

impl Takeover {
    pub(super) fn new(files: InfluxDbFiles, target: PathBuf, config: &Config) -> Self {
        let mut config = config.clone();
        // A client may choose its protocol while it waits.
        config.server.report_v2_version |= files.is_v2();
        Self {
            files,
            target,
            config,
        }
    }

    /// Creates the node's directories, and answers on its ports meanwhile. Returns the main port, which stays open.
    ///
    /// # Errors
    /// When the copy fails, or a signal arrives. The message says how to go on, and how to go back.
    pub async fn run(self, recovery: &Recovery) -> Result<Option<OwnedFd>, AppError> {
        let signal = daemon::shutdown::wait_for_signal();
        let (progress, current_progress) = watch::channel(ACTIVITY.to_string());
        let mut servers = start_servers(&self.config, recovery)?;
        servers.answer_for_takeover(current_progress);

        let is_cancelled = Arc::new(AtomicBool::new(false));
        let mut copy = tokio::task::spawn_blocking({
            let is_cancelled = is_cancelled.clone();
            let log = CopyLog {
                progress,
                last_lines: Mutex::default(),
            };
            move || {
                self.copy(&log, &is_cancelled)
                    .map_err(|error| self.explain(&error))
            }
        });
        let outcome = tokio::select! {
            outcome = &mut copy => outcome.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic())),
            () = signal => {
                is_cancelled.store(true, Ordering::Relaxed);
                let _ended = copy.await;
                Err(VolumeError::Interrupted)
            }
        };

        let main_port = servers.keep_main_port();
        servers.close().await;
        outcome?;
        Ok(main_port)
    }

    fn copy(&self, log: &CopyLog, is_cancelled: &AtomicBool) -> Result<(), TakeoverError> {
        tracing::info!(
            "taking over the data of the InfluxDB in {}: it is copied to {} and compared, and clients get 503 until then",
            self.by_hand().found(),
            self.target.display()
        );
        let on_line = |line: &str| log.add(line);
        let output = CopyOutput::Lines(&on_line);

        let source = CopySource::open(self.files.clone()).map_err(CopyError::from)?;
        source.inventory.check_readable().map_err(CopyError::from)?;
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
            arguments: Vec::new(),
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
            volume::account_after_root(&self.config).filter(|_| root::may_give_files_away())
            && let Err(error) = change_owner(staging.path(), account)
        {
            tracing::warn!(%error, "cannot give the copy to user {account}");
        }

        staging.publish()?;
        tracing::info!("takeover: all values are equal, and InfluxDB's files are unchanged");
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
        let mut cause = error.to_string();
        let (remedy, options) = match error {
            TakeoverError::NoSpace(_) => (SPACE_REMEDY, ""),
            TakeoverError::Migration {
                is_lasting: true, ..
            } => (LASTING_REMEDY, " --force"),
            TakeoverError::Copy(error) => match denied_path(error) {
                Some(path) => {
                    cause = format!(
                        "user {} may not use {}",
                        Account::current().user,
                        path.display()
                    );
                    (ACCESS_REMEDY, "")
                }
                None => (OTHER_REMEDY, ""),
            },
            TakeoverError::Migration { .. } => (OTHER_REMEDY, ""),
        };

        let remark = migration.metadata_remark();
        if !remark.is_empty() {
            cause = format!("{cause}.{remark}");
        }
        migration.instead_of_takeover(&cause, remedy, options)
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

/// The path of an error that another user would not have met.
fn denied_path(error: &CopyError) -> Option<&Path> {
    let (CopyError::Io { path, error }
    | CopyError::Source(influxdb_files::Error::Read {
        path,
        source: error,
    })) = error
    else {
        return None;
    };
    matches!(
        error.kind(),
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem
    )
    .then_some(path)
}
