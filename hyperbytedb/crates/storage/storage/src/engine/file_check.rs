//! Compares the data directory with the catalog at a start.
//!
//! A file of the catalog may be missing because the directories were copied while the node ran. Its points are then
//! often in the files that it has replaced, in those that have replaced it, or in flushed entries of the WAL. A start
//! would otherwise discard all three, so it keeps them for `backup::recover`.
//!
//! A single node does the same for a file that has the wrong length, as after a power cut, or is known to be corrupt.
//! A rebuild would drop the intact parts of such a file, so it is advised only if it brings back all points.

use std::collections::HashSet;
use std::sync::Arc;

use plumbing::files::may_exist;

use crate::catalog::file::FileEntry;
use crate::catalog::record::TableName;
use crate::clock::Version;
use crate::damage::coverage::covered_files;
use crate::damage::removals::Removals;
use crate::engine::Engine;
use crate::error::{Result, recover_command, repair_command};
use crate::files::{DirectoryListing, FileHandle, LocalStore, PurgeMessage, table_directory_of};
use crate::orphans::{self, CatalogedPaths, Evidence};
use crate::parquet::access::DataFiles;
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
    let corrupt = corrupt_files(state, listing);
    let damaged: Vec<&FileEntry> = missing
        .iter()
        .copied()
        .chain(corrupt.iter().map(|(_, file)| file))
        .collect();
    for file in &damaged {
        evidence.files.remove(&InputFile::new(file));
    }

    let incomplete_tables = tables_of(damaged.iter().map(|file| file.path.as_str()));
    let (mut kept, garbage): (Vec<_>, Vec<_>) = garbage
        .into_iter()
        .partition(|file| incomplete_tables.contains(&table_directory_of(&file.path)));

    cataloged.extend(garbage.iter().map(|file| file.path.clone()));
    orphans::sweep(state, listing, &cataloged, &evidence);
    // Of those that are orphans now, the purger finds only the records.
    kept.retain(|file| !may_exist(store.path(&file.path)));
    purge_later(state, garbage.into_iter().chain(kept));

    if damaged.is_empty() {
        // Otherwise an operator may want to copy a file into one.
        store.remove_empty_directories(listing);
    } else if state.replication.source.is_none() {
        state.wal.keep_existing_entries();
        record_recoverable(state, &missing, &corrupt)?;
    }
    quarantine::check_lengths(state, listing)
}

/// The local files of a single node that have the wrong length or are recorded as corrupt, with their tables.
fn corrupt_files(state: &EngineState, listing: &DirectoryListing) -> Vec<(TableName, FileEntry)> {
    if state.replication.source.is_some() {
        return Vec::new();
    }

    let recorded: HashSet<String> = state.data_files.corrupt_paths().into_iter().collect();
    let is_corrupt = |file: &Arc<FileHandle>| {
        listing
            .length(&file.path)
            .is_some_and(|length| length != file.bytes || recorded.contains(&file.path))
    };

    let mut corrupt = Vec::new();
    for table in state.tables() {
        for file in table.files().into_iter().filter(is_corrupt) {
            corrupt.push((table.stored_name.clone(), FileEntry::clone(&file)));
        }
    }
    corrupt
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

fn tables_of<'a>(paths: impl Iterator<Item = &'a str>) -> HashSet<String> {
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

/// Records the missing files whose points orphans or the WAL may hold, and the corrupt files that they cover.
fn record_recoverable(
    state: &EngineState,
    missing: &[&FileEntry],
    corrupt: &[(TableName, FileEntry)],
) -> Result<()> {
    let orphans = state.inventory.orphans.lock().clone();
    let tables_with_orphans = tables_of(orphans.paths());
    let oldest_entry = oldest_entry_version(state)?;
    // The version of a migrated value says nothing about that of its entry.
    let may_be_in_wal = |file: &FileEntry| {
        oldest_entry
            .is_some_and(|oldest| oldest <= file.max_version || file.min_version.is_migrated())
    };

    let mut recoverable: Vec<String> = missing
        .iter()
        .filter(|file| {
            tables_with_orphans.contains(&table_directory_of(&file.path)) || may_be_in_wal(file)
        })
        .map(|file| file.path.clone())
        .collect();

    // A node with evicted files cannot rebuild its catalog.
    if !state.data_files.has_evicted_files() {
        // The engine's reader would count an unreadable orphan as the corruption of one of its files.
        let data = DataFiles::new(LocalStore::open_read_only(&state.config.data_dir)?, 0, 0);
        let files: Vec<_> = corrupt.iter().map(|(table, file)| (table, file)).collect();
        let unlisted: Vec<&str> = orphans.paths().collect();
        let removals = Removals::read(&state.catalog)?;
        let covered = covered_files(&state.wal, &removals, &data, &files, &unlisted)?;
        recoverable.extend(covered.iter().map(|file| file.path.clone()));
    }

    if !recoverable.is_empty() {
        tracing::error!(
            files = recoverable.len(),
            "data files are missing or corrupt. {}",
            rebuild_advice(state)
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

fn rebuild_advice(state: &EngineState) -> String {
    let first_step = if state.data_files.remote().is_some() {
        "First wait a minute, in which the node fetches the files that its S3 bucket has. "
    } else {
        ""
    };

    format!(
        "{first_step}Orphans or the WAL may hold the points of those files, as after a power cut or in a copy of a \
         running node. If a backup has the files, {} puts them back. Otherwise stop the node and run {}, after which \
         deleted points may return",
        repair_command(" --from PLACE"),
        recover_command("--from files")
    )
}

impl Engine {
    /// The number of orphans that may have the only copy of their points, and what to do with them.
    #[must_use]
    pub fn orphan_warning(&self) -> Option<String> {
        orphans::kept_warning(&self.state)
    }

    /// What to do if a file is still missing or corrupt whose points a rebuild of the catalog may bring back.
    #[must_use]
    pub fn recovery_advice(&self) -> Option<String> {
        let recoverable = self.state.inventory.recoverable.lock().clone();
        let is_damaged = |path: &String| self.state.data_files.corruption(path).is_some();
        recoverable
            .iter()
            .any(is_damaged)
            .then(|| rebuild_advice(&self.state))
    }
}
