//! Compares the data directory with the catalog at a start.
//!
//! A file of the catalog may be missing because the directories were copied while the node ran. Its points are then
//! often in the files that it has replaced, in those that have replaced it, or in flushed entries of the WAL. A start
//! would otherwise discard all three, so it keeps them for `backup::recover`.

use std::collections::HashSet;
use std::sync::Arc;

use crate::catalog::file::FileEntry;
use crate::clock::Version;
use crate::engine::Engine;
use crate::error::{Result, recover_command};
use crate::files::{DirectoryListing, FileHandle, PurgeMessage, table_directory_of};
use crate::orphans::{self, CatalogedPaths, Evidence};
use crate::parquet::origin::InputFile;
use crate::quarantine;
use crate::state::EngineState;
use crate::wal::decode_header;

/// Deals with the differences between the listing and the catalog's `files` and `garbage`. `cataloged` has the paths
/// of the former. Call it after the replay, and before the WAL is truncated.
///
/// # Errors
/// See [`check_reachable`]. Also when the catalog or the WAL cannot be used.
pub(super) fn check_files(
    state: &EngineState,
    listing: &DirectoryListing,
    files: &[Arc<FileHandle>],
    garbage: Vec<FileEntry>,
    mut cataloged: CatalogedPaths,
    mut evidence: Evidence,
) -> Result<()> {
    let store = state.data_files.store();
    state.data_files.set_evicted(listing.evicted_files())?;
    check_reachable(state, listing, files)?;

    let missing: Vec<&FileEntry> = files
        .iter()
        .filter(|file| listing.is_missing(&file.path))
        .map(|file| &***file)
        .collect();
    for file in &missing {
        evidence.files.remove(&InputFile::new(file));
    }

    let incomplete_tables = tables_of(missing.iter().map(|file| file.path.as_str()));
    let (mut kept, garbage): (Vec<_>, Vec<_>) = garbage
        .into_iter()
        .partition(|file| incomplete_tables.contains(table_directory_of(&file.path)));

    cataloged.extend(garbage.iter().map(|file| file.path.clone()));
    orphans::sweep(state, listing, &cataloged, &evidence);
    // Of those that are orphans now, the purger finds only the records.
    kept.retain(|file| !store.path(&file.path).exists());
    purge_later(state, garbage.into_iter().chain(kept));

    if missing.is_empty() {
        // Otherwise an operator may want to copy a file into one.
        store.remove_empty_directories(listing);
    } else if state.replication.source.is_none() {
        state.wal.keep_existing_entries();
        record_recoverable(state, &missing)?;
    }
    quarantine::check_lengths(state, listing)
}

/// Fails if the catalog's `files` would only seem to be missing, because of an unmounted disk or a lack of rights.
pub(super) fn check_reachable(
    state: &EngineState,
    listing: &DirectoryListing,
    files: &[Arc<FileHandle>],
) -> Result<()> {
    if !files.is_empty() {
        state.check_data_not_empty()?;
    }
    listing.check_readable(files.iter().map(|file| file.path.as_str()))
}

fn tables_of<'a>(paths: impl Iterator<Item = &'a str>) -> HashSet<&'a str> {
    paths.map(table_directory_of).collect()
}

/// Has the purger remove files as soon as it starts.
pub(super) fn purge_later(state: &EngineState, files: impl IntoIterator<Item = FileEntry>) {
    for file in files {
        let _stopped = state
            .inventory
            .purge
            .send(PurgeMessage::File(Box::new(file)));
    }
}

/// Records the missing files whose points orphans or the WAL may hold.
fn record_recoverable(state: &EngineState, missing: &[&FileEntry]) -> Result<()> {
    let orphans = state.inventory.orphans.lock().clone();
    let tables_with_orphans = tables_of(orphans.paths());
    let oldest_entry = oldest_entry_version(state)?;
    // The version of a migrated value says nothing about that of its entry.
    let may_be_in_wal = |file: &FileEntry| {
        oldest_entry
            .is_some_and(|oldest| oldest <= file.max_version || file.min_version.is_migrated())
    };

    let recoverable: Vec<String> = missing
        .iter()
        .filter(|file| {
            tables_with_orphans.contains(table_directory_of(&file.path)) || may_be_in_wal(file)
        })
        .map(|file| file.path.clone())
        .collect();
    if !recoverable.is_empty() {
        tracing::error!(
            files = recoverable.len(),
            "data files are missing. {}",
            missing_files_advice()
        );
    }
    *state.inventory.recoverable.lock() = recoverable;
    Ok(())
}

fn oldest_entry_version(state: &EngineState) -> Result<Option<Version>> {
    let mut oldest = None;
    state.wal.scan(0, |_, entry| {
        oldest = decode_header(entry).map(|header| header.stamp.version);
        Ok(oldest.is_none())
    })?;
    Ok(oldest)
}

fn missing_files_advice() -> String {
    format!(
        "Orphans or the WAL may hold the points of the missing files, as in a copy of a running node: unless you have \
         those files elsewhere, stop the node and run {}, after which deleted points may return",
        recover_command("--from files")
    )
}

impl Engine {
    /// The number of orphans that may have the only copy of their points, and what to do with them.
    #[must_use]
    pub fn orphan_warning(&self) -> Option<String> {
        orphans::kept_warning(&self.state)
    }

    /// What to do if a file is still missing whose points a rebuild of the catalog may bring back.
    #[must_use]
    pub fn recovery_advice(&self) -> Option<String> {
        let recoverable = self.state.inventory.recoverable.lock().clone();
        let is_missing = |path: &String| self.state.data_files.corruption(path).is_some();
        recoverable
            .iter()
            .any(is_missing)
            .then(missing_files_advice)
    }
}
