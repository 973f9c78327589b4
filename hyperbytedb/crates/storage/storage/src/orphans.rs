//! Orphans: data files that are not in the catalog. A crash between writing and committing a file leaves one. So does a
//! start from directories that were copied at different times, and such an orphan may hold the only copy of its points.
//! Nothing tells the two apart: the WAL may confirm a catalog, and both still be older or newer than the files.
//!
//! So a start renames every orphan, and it stays for three days, or until its disk runs short of space. While a file of
//! the catalog is missing, no orphan is removed at all, since `recover` may need it.
//!
//! A sweep may run after the start, while the engine already serves. It compares the directory with the catalog as it
//! was before any worker ran, and no file is created until it ends. It thus sees only files of earlier processes, even
//! if a new file gets the id of an orphan. Files that are removed meanwhile were in that catalog, and are skipped.
//!
//! The reason is speed. Almost every file has a directory of its own, so listing them costs as much as all the rest of a
//! start. The sweep is put off if there are at least 500 files, all are on the disk, and the catalog is complete.

use std::fs::File;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use crossbeam_channel::Sender;

use crate::error::{Result, StorageError};
use crate::files::{DirectoryListing, EVICTED_SUFFIX};
use crate::state::EngineState;

/// The file name suffix of an orphaned file that is kept for a while.
pub const ORPHAN_SUFFIX: &str = ".orphan";
/// Unfinished files, cached blocks of evicted files, and markers.
const DISPOSABLE_SUFFIXES: [&str; 3] = [".parquet.tmp", ".part", ".parquet.away"];
/// How long a renamed orphan is kept.
const ORPHAN_RETENTION: Duration = Duration::from_secs(3 * 24 * 3600);

/// The least free space that counts as enough, for nodes that set no limit of their own.
const MIN_FREE_BYTES: u64 = 64 << 20;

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
        let store = state.data_files.store();
        match store.listing() {
            Ok(listing) => {
                sweep(state, &listing, &self.cataloged);
                store.remove_empty_directories(&listing);
            }
            Err(error) => {
                tracing::error!(%error, "cannot look for orphans; the next start tries again");
            }
        }
    }
}

/// Renames the orphans of a listing, and removes its unfinished files and stray markers. All of them cost only disk
/// space, so a failure is logged.
pub(crate) fn sweep(state: &EngineState, listing: &DirectoryListing, cataloged: &CatalogedPaths) {
    let store = state.data_files.store();
    let mut orphans = Vec::new();
    for path in listing.paths() {
        // An evicted file leaves a marker here, and possibly cached blocks of its data.
        let file = path.strip_suffix(EVICTED_SUFFIX).unwrap_or(path);
        if cataloged.contains(file) || store.path(path).is_symlink() {
            continue;
        }

        let outcome = if path.ends_with(ORPHAN_SUFFIX) {
            orphans.push(path.to_string());
            Ok(())
        } else if path.ends_with(".parquet") {
            rename_as_orphan(state, path).map(|orphan| orphans.extend(orphan))
        } else if DISPOSABLE_SUFFIXES
            .iter()
            .any(|suffix| path.ends_with(suffix))
        {
            tracing::info!(path, "removing a file left behind by a crash");
            store.remove(path)
        } else {
            Ok(())
        };
        if let Err(error) = outcome {
            tracing::error!(%error, "a file that is not in the catalog stays until the next start");
        }
    }

    *state.inventory.orphans.lock() = orphans;
    expire(state);
    warn_of_other_files(state, listing);
}

fn warn_of_other_files(state: &EngineState, listing: &DirectoryListing) {
    let config = &state.config;
    let is_in_store =
        |path: &PathBuf| path.starts_with(&config.wal_dir) || path.starts_with(&config.meta_dir);
    let first = listing
        .others()
        .iter()
        .map(|path| config.data_dir.join(path))
        .filter(|path| !is_in_store(path))
        .min();

    if let Some(first) = first {
        tracing::warn!(
            example = %first.display(),
            "storage.data_dir has files that are not the node's data files: it leaves them alone, but they are \
             safer elsewhere"
        );
    }
}

fn system_time(time_ns: i64) -> SystemTime {
    let since_epoch = Duration::from_nanos(u64::try_from(time_ns).unwrap_or(0));
    SystemTime::UNIX_EPOCH + since_epoch
}

/// Renames an orphan and sets its modification time, which starts its three days. Returns `None` if an earlier orphan
/// has the name; a start after that one has expired then renames this one.
fn rename_as_orphan(state: &EngineState, path: &str) -> Result<Option<String>> {
    let store = state.data_files.store();
    let file = store.path(path);
    File::open(&file)
        .and_then(|file| file.set_modified(system_time(state.clock.now_ns())))
        .map_err(|error| StorageError::io("cannot set the time of", file, error))?;

    tracing::warn!(
        path,
        "file is not in the catalog: keeping it as an orphan for three days"
    );
    let orphan = format!("{path}{ORPHAN_SUFFIX}");
    let is_renamed = store.rename_if_free(path, &orphan)?;
    Ok(is_renamed.then_some(orphan))
}

/// Removes the orphans whose time is up, oldest first, unless a file is missing.
pub(crate) fn expire(state: &EngineState) {
    let store = state.data_files.store();
    let mut orphans: Vec<(SystemTime, String)> = Vec::new();
    for path in state.inventory.orphans.lock().clone() {
        let modified = std::fs::metadata(store.path(&path)).and_then(|file| file.modified());
        orphans.extend(modified.ok().map(|modified| (modified, path)));
    }
    orphans.sort();

    let is_due = |since: SystemTime| is_too_old(state, since) || is_short_of_space(state);
    if orphans.first().is_some_and(|(since, _)| is_due(*since)) && !is_any_file_missing(state) {
        for (_, path) in orphans.iter().take_while(|(since, _)| is_due(*since)) {
            tracing::warn!(
                path,
                "removing an orphan that is three days old, or whose space is needed"
            );
            if let Err(error) = store.remove(path) {
                tracing::error!(%error, "cannot remove an orphan; will retry");
            }
        }
    }

    let mut listed = state.inventory.orphans.lock();
    listed.retain(|path| store.path(path).exists());
}

/// Returns false while the clock is not trusted.
fn is_too_old(state: &EngineState, since: SystemTime) -> bool {
    state
        .expiry_time_ns()
        .and_then(|now_ns| system_time(now_ns).duration_since(since).ok())
        .is_some_and(|age| age >= ORPHAN_RETENTION)
}

/// Returns true well before the node would refuse writes.
fn is_short_of_space(state: &EngineState) -> bool {
    let margin = state.config.disk_free_bytes_min.max(MIN_FREE_BYTES);
    !state.disks.has_space_for(&state.config.data_dir, margin)
}

/// Looks at the disk anew, since a file may have gone or returned since the start. A cluster node has moved the missing
/// files that it knows of to its record of losses.
fn is_any_file_missing(state: &EngineState) -> bool {
    let store = state.data_files.store();
    let is_present = |path: &str| store.path(path).exists() || store.has_eviction_marker(path);
    let has_lost_file = state
        .replication
        .missing
        .read()
        .lost_files()
        .next()
        .is_some();

    has_lost_file
        || state
            .tables()
            .iter()
            .flat_map(|table| table.files())
            .any(|file| !is_present(&file.path))
}
