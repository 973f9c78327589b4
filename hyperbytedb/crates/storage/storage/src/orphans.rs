//! Orphaned files: data files that are not in the catalog. A crash between writing and committing a file leaves an
//! orphan. So does a catalog that has lost records, and such an orphan holds the only copy of its points. A missing
//! record alone is therefore no reason to remove a file at once.
//!
//! Startup removes an orphan only if the WAL confirms that the catalog has lost no transaction. Otherwise it renames
//! the file and keeps it for three days.
//!
//! A sweep may run after the start, while the engine already serves. It compares the directory with the catalog as it
//! was before any worker ran, and no file is created until it ends. It thus sees only files of earlier processes, even
//! if a new file gets the id of an orphan. Files that are removed meanwhile were in that catalog, and are skipped.
//!
//! The reason is speed. Almost every file has a directory of its own, so listing them costs as much as all the rest of a
//! start. The sweep is put off if there are at least 500 files, all are on the disk, and the catalog is complete.

use std::fs::File;
use std::time::{Duration, SystemTime};

use crossbeam_channel::Sender;

use crate::error::{Result, StorageError};
use crate::files::{DirectoryListing, EVICTED_SUFFIX, LocalStore};
use crate::state::EngineState;

/// The file name suffix of an orphaned file that is kept for a while.
pub const ORPHAN_SUFFIX: &str = ".orphan";
/// How long a renamed orphan is kept.
const ORPHAN_RETENTION: Duration = Duration::from_secs(3 * 24 * 3600);

/// The paths of the files that the catalog lists at startup, as live files or as garbage.
pub(crate) type CatalogedPaths = foldhash::HashSet<String>;

/// A sweep that runs after the start. No data file is created until it has run or is dropped.
pub(crate) struct DeferredSweep {
    cataloged: CatalogedPaths,
    _blocks_new_files: Sender<()>,
}

impl DeferredSweep {
    /// Call it before any worker runs, and only if no file is evicted: their readers create files without waiting.
    pub fn new(state: &EngineState, cataloged: CatalogedPaths) -> Self {
        Self {
            cataloged,
            _blocks_new_files: state.data_files.store().begin_sweep(),
        }
    }

    /// Sweeps the data directory. Orphans cost only disk space, so a failure is logged.
    pub fn run(self, state: &EngineState) {
        let listing = state.data_files.store().listing();
        if let Err(error) = listing.and_then(|listing| sweep(state, &listing, &self.cataloged)) {
            tracing::error!(%error, "cannot remove all files that are not in the catalog; the next start tries again");
        }
    }
}

/// Removes the unfinished files of a listing. Other orphans are removed if the catalog is known to be complete, and
/// renamed otherwise.
///
/// # Errors
/// When the directory cannot be changed.
pub(crate) fn sweep(
    state: &EngineState,
    listing: &DirectoryListing,
    cataloged: &CatalogedPaths,
) -> Result<()> {
    let store = state.data_files.store();
    let is_complete = state.catalog.is_complete();
    let mut orphans = Vec::new();
    for path in listing.paths() {
        if path.ends_with(ORPHAN_SUFFIX) {
            orphans.push(path.to_string());
            continue;
        }
        // An evicted file leaves a marker here, and possibly cached blocks of its data.
        let file = path.strip_suffix(EVICTED_SUFFIX).unwrap_or(path);
        let is_unfinished = file.ends_with(".parquet.tmp") || file.ends_with(".part");
        if cataloged.contains(file) || !is_unfinished && !file.ends_with(".parquet") {
            continue;
        }
        // A complete catalog proves that the file was never committed, or has been dropped.
        if is_unfinished || is_complete {
            tracing::info!(path, "removed a file left behind by a crash");
            store.remove(path)?;
            continue;
        }
        tracing::error!(
            path,
            "file is not in the catalog: keeping it as *{ORPHAN_SUFFIX} for three days"
        );
        orphans.push(rename_as_orphan(state, store, path)?);
    }
    *state.inventory.orphans.lock() = orphans;
    expire(state)?;
    store.remove_empty_directories(listing);
    Ok(())
}

fn system_time(time_ns: i64) -> SystemTime {
    let since_epoch = Duration::from_nanos(u64::try_from(time_ns).unwrap_or(0));
    SystemTime::UNIX_EPOCH + since_epoch
}

/// Renames an orphaned file and sets its modification time, which starts its retention period.
fn rename_as_orphan(state: &EngineState, store: &LocalStore, path: &str) -> Result<String> {
    let orphan_path = format!("{path}{ORPHAN_SUFFIX}");
    let from = store.path(path);
    let to = store.path(&orphan_path);
    File::options()
        .write(true)
        .open(&from)
        .and_then(|file| file.set_modified(system_time(state.clock.now_ns())))
        .and_then(|()| std::fs::rename(&from, to))
        .map_err(|error| StorageError::io("cannot rename orphaned file", from, error))?;
    Ok(orphan_path)
}

/// Removes orphaned files that were kept for long enough, if the clock is trusted.
///
/// # Errors
/// When a file cannot be removed.
pub(crate) fn expire(state: &EngineState) -> Result<()> {
    let mut orphans = state.inventory.orphans.lock();
    if orphans.is_empty() {
        return Ok(());
    }
    let Some(now) = state.expiry_time_ns().map(system_time) else {
        return Ok(());
    };
    let store = state.data_files.store();
    let is_expired = |path: &String| {
        let modified = std::fs::metadata(store.path(path)).and_then(|metadata| metadata.modified());
        modified.is_ok_and(|modified| {
            now.duration_since(modified)
                .is_ok_and(|age| age >= ORPHAN_RETENTION)
        })
    };
    for path in orphans.iter().filter(|path| is_expired(path)) {
        tracing::warn!(
            path,
            "removed a file that has not been in the catalog for three days"
        );
        store.remove(path)?;
    }
    orphans.retain(|path| store.path(path).exists());
    Ok(())
}
