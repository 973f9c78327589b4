//! Saves the points that a run removes from the node.
//!
//! A run cannot be certain that its source is the right one, and the node may have the only copy of what the source lacks.
//! So every request that removes points goes through [`PointRemover::save_and_remove`].

mod file;

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use clap::Args;
use client::connection::{ConnectionError, HttpResponse, HttpSession};
use client::output::{CommandError, escape_line, warn};
use migration_protocol::{Removal, RemovalCause, RemovedLine, SyncRequest, SyncResponse};
use parking_lot::Mutex;
use plumbing::files::is_visible;

pub use self::file::SavedFile;
use self::file::{FILE_SUFFIX, RemovalFile};
use super::PROBE_DATABASE;
use super::arguments::option;
use super::node_api::{NodeApi, TIMEOUT};

/// The directory beside the state file in which points are saved.
const DEFAULT_DIRECTORY: &str = "removed";
/// The value of the option with which nothing is saved.
const NO_DIRECTORY: &str = "none";
const SILENT_MEMBER: &str = "a member of the cluster has not delivered its writes, and may have points that this node \
    lacks; repeat the command when `hyperbytedb cluster status --wait-equal 60` succeeds";

#[derive(Debug, Clone, Default, Args)]
pub struct RemovalOptions {
    /// Directory in which points are saved before they are removed from the node, or `none` to keep no copy (default:
    /// `removed`, beside the file of --state)
    #[arg(long, value_name = "DIRECTORY")]
    pub save_removed: Option<PathBuf>,
}

#[derive(Debug, thiserror::Error)]
enum SaveError {
    #[error(
        "cannot save the points that the run would remove from {policy}, so they stay on the node: {}: {error}. Repeat \
         the command with --save-removed=DIRECTORY to save them elsewhere, or with --save-removed=none to remove them \
         without a copy",
        directory.display()
    )]
    Write {
        policy: String,
        directory: PathBuf,
        error: io::Error,
    },
    #[error(
        "cannot save the points that the run would remove from {policy}, so they stay on the node: {reason}. To remove \
         them without a copy, repeat the command with --save-removed=none"
    )]
    Read { policy: String, reason: String },
}

/// Why one download has failed, if the connection is not the cause.
enum DownloadError {
    Write(io::Error),
    Read(String),
}

/// Removes points for one run. Its workers share it.
pub struct PointRemover {
    pub options: RemovalOptions,
    /// `None` if the owner wants no copy.
    directory: Option<PathBuf>,
    state: Mutex<RemoverState>,
}

#[derive(Default)]
struct RemoverState {
    /// One for each policy and cause, so that the owner can bring back one without the others.
    files: Vec<RemovalFile>,
    /// Whether a member of the cluster may have points that this node lacks. `None` until the run has waited for them.
    has_silent_member: Option<bool>,
}

impl RemovalOptions {
    /// Saves in the current directory, for a command whose state file is temporary.
    pub fn in_current_directory() -> Self {
        Self {
            save_removed: Some(DEFAULT_DIRECTORY.into()),
        }
    }

    /// The same options for a command that may run in another directory.
    fn with_absolute_path(&self) -> Self {
        let save_removed = self.save_removed.clone().map(|directory| {
            if directory.as_os_str() == NO_DIRECTORY {
                return directory;
            }
            std::path::absolute(&directory).unwrap_or(directory)
        });
        Self { save_removed }
    }

    pub fn argument(&self) -> Option<String> {
        let directory = self.with_absolute_path().save_removed?;
        Some(option("save-removed", &directory.to_string_lossy()))
    }

    fn directory(&self, state_file: &Path) -> Option<PathBuf> {
        match &self.save_removed {
            Some(directory) if directory.as_os_str() == NO_DIRECTORY => None,
            Some(directory) => Some(directory.clone()),
            // Nothing lasts beside /dev/null.
            None if is_visible(state_file) && !state_file.is_file() => {
                Some(DEFAULT_DIRECTORY.into())
            }
            None => Some(state_file.with_file_name(DEFAULT_DIRECTORY)),
        }
    }
}

impl PointRemover {
    pub fn new(options: &RemovalOptions, state_file: &Path) -> Self {
        Self {
            options: options.with_absolute_path(),
            directory: options.directory(state_file),
            state: Mutex::default(),
        }
    }

    /// Syncs the node's schema. The node holds back each change that removes points until they are saved.
    ///
    /// # Errors
    /// When the node refuses the source, or the points cannot be saved.
    pub fn sync(
        &self,
        api: &mut NodeApi,
        request: &mut SyncRequest,
    ) -> Result<SyncResponse, CommandError> {
        if self.directory.is_some() {
            request.saved_removals = Some(Vec::new());
        }

        let mut response: SyncResponse = api.call("sync", request)?;
        while !response.pending_removals.is_empty() {
            let removals = std::mem::take(&mut response.pending_removals);
            let saved = request.saved_removals.get_or_insert_default();
            saved.extend(removals.iter().cloned());

            let rest: SyncResponse =
                self.save_and_remove(api, &removals, |api| api.call("continue-sync", request))?;
            response.notes.extend(rest.notes);
            response.problems = rest.problems;
            response.pending_removals = rest.pending_removals;
        }
        Ok(response)
    }

    /// Saves the points of `removals` durably, and only then calls `remove`.
    ///
    /// # Errors
    /// When the points cannot be saved, or `remove` fails.
    pub fn save_and_remove<T>(
        &self,
        api: &mut NodeApi,
        removals: &[Removal],
        remove: impl FnOnce(&mut NodeApi) -> Result<T, CommandError>,
    ) -> Result<T, CommandError> {
        if let Some(directory) = &self.directory {
            let mut state = self.state.lock();
            // The test point of `shadow subscribe` is nobody's data.
            for removal in removals
                .iter()
                .filter(|removal| removal.scope.database != PROBE_DATABASE)
            {
                state.wait_for_members(api, removal)?;
                save(api, removal, state.file_for(removal, directory))?;
            }
        }
        remove(api)
    }

    /// What the report must say apart from the files of this run.
    pub fn notes(&self, is_final: bool) -> Vec<String> {
        let mut notes = Vec::new();
        if self.state.lock().has_silent_member == Some(true) {
            notes.push(
                "a member of the cluster had not delivered its writes, so the run could not save removed points that \
                 InfluxDB had forwarded only to that member"
                    .to_string(),
            );
        }

        // The owner is told to import after the last run, which would otherwise name only its own files.
        if let Some(directory) = self.directory.as_ref().filter(|_| is_final)
            && count_files(directory) > self.saved_files().len()
        {
            notes.push(format!(
                "earlier runs have saved the points that they removed in {}; `hyperbytedb import` reads each of its files",
                directory.display()
            ));
        }
        notes
    }

    /// The files that have points.
    pub fn saved_files(&self) -> Vec<SavedFile> {
        let state = self.state.lock();
        state
            .files
            .iter()
            .filter_map(RemovalFile::summary)
            .collect()
    }
}

impl RemoverState {
    /// A removal takes effect on all members of a cluster, but only this node's points are saved. A change of the schema
    /// also takes the points of clients, so it must not go on without a member. A majority has each point that a run has
    /// copied, so a deleted series does not stop the migration.
    fn wait_for_members(
        &mut self,
        api: &mut NodeApi,
        removal: &Removal,
    ) -> Result<(), CommandError> {
        if self.has_silent_member.is_none() {
            self.has_silent_member = Some(api.wait_for_points()?.is_some());
        }

        if self.has_silent_member == Some(true) && removal.cause != RemovalCause::Deleted {
            let policy = policy_name(removal);
            let reason = SILENT_MEMBER.to_string();
            return Err(SaveError::Read { policy, reason }.into());
        }
        Ok(())
    }

    fn file_for(&mut self, removal: &Removal, directory: &Path) -> &mut RemovalFile {
        let existing = self.files.iter().position(|file| file.takes(removal));
        let index = existing.unwrap_or_else(|| {
            self.files.push(RemovalFile::new(directory, removal));
            self.files.len() - 1
        });
        &mut self.files[index]
    }
}

fn count_files(directory: &Path) -> usize {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_name().to_string_lossy().ends_with(FILE_SUFFIX))
        .count()
}

fn policy_name(removal: &Removal) -> String {
    format!("{:?}.{:?}", removal.scope.database, removal.scope.policy)
}

fn save(api: &mut NodeApi, removal: &Removal, file: &mut RemovalFile) -> Result<(), CommandError> {
    let was_empty = file.summary().is_none();
    let outcome = api.stream("removed", &removal.scope, |session, response| {
        let outcome = download(session, response, file);
        if !matches!(outcome, Ok(Ok(()))) {
            file.discard_unsynced();
        }
        outcome
    });

    let policy = policy_name(removal);
    match outcome {
        Ok(Ok(())) => {}
        Ok(Err(DownloadError::Write(error))) => {
            let directory = file.directory().to_path_buf();
            return Err(SaveError::Write {
                policy,
                directory,
                error,
            }
            .into());
        }
        Ok(Err(DownloadError::Read(reason))) | Err(ConnectionError::Rejected(reason)) => {
            return Err(SaveError::Read { policy, reason }.into());
        }
        Err(error) => return Err(error.into()),
    }

    // The report names the file too, but a run that fails or is killed prints none.
    if was_empty && let Some(saved) = file.summary() {
        warn(&escape_line(&format!(
            "the points that this run removes from {policy} are saved in {}",
            saved.path
        )));
    }
    Ok(())
}

/// Appends the points of a response to the file, and syncs it.
fn download(
    session: &mut HttpSession,
    response: HttpResponse,
    file: &mut RemovalFile,
) -> Result<Result<(), DownloadError>, ConnectionError> {
    session.refuse_foreign_not_found(response.status, &response.headers)?;
    let body = session.check_status(response)?;

    let mut line = Vec::new();
    let mut end = None;
    let outcome = session.read_body_within(body, TIMEOUT, &mut |bytes| {
        for piece in bytes.split_inclusive(|&byte| byte == b'\n') {
            line.extend_from_slice(piece);
            if piece.ends_with(b"\n") {
                end = take_line(&std::mem::take(&mut line), file);
            }
            if matches!(end, Some(Err(_))) {
                return Err(ErrorKind::Other.into());
            }
        }
        Ok(())
    });

    match end {
        Some(result) => Ok(result),
        None => {
            outcome?;
            let connection = session.connection();
            Err(connection.unreachable_error("its list of points has broken off"))
        }
    }
}

/// Returns the outcome of the download if this line ends it.
fn take_line(line: &[u8], file: &mut RemovalFile) -> Option<Result<(), DownloadError>> {
    match serde_json::from_slice(line) {
        Ok(RemovedLine::Points { text, count }) => {
            let error = file.append(&text, count).err()?;
            Some(Err(DownloadError::Write(error)))
        }
        Ok(RemovedLine::End {}) => Some(file.sync().map_err(DownloadError::Write)),
        Ok(RemovedLine::Error(reason)) => Some(Err(DownloadError::Read(reason))),
        Err(_) => Some(Err(DownloadError::Read(
            "the response is not a list of points, so check any proxy in front of the node"
                .to_string(),
        ))),
    }
}
