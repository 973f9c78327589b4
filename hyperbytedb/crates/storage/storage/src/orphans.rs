//! Orphans: data files that are not in the catalog. A crash between writing and committing a file leaves one. So does a
//! start from directories that were copied at different times, and such an orphan may hold the only copy of its points.
//! No id, age or content tells the two apart, since the catalog and the WAL may be months older than the files.
//!
//! So a start reads the origin in an orphan's footer, and records in its name whether the node has all those sources.
//! It must do so before any new file is written, which would replace the sources. A copy stays for three days, or until
//! its disk runs short of space, so a loop of crashes cannot fill the disk. While a file of the catalog is missing or
//! corrupt, the copies stay too, since `recover` may need them. All other orphans are kept for good.
//!
//! A sweep may run after the start, while the engine already serves. It compares the directory with the catalog as it
//! was before any worker ran, and no file is created until it ends. It thus sees only files of earlier processes, even
//! if a new file gets the id of an orphan. Files that are removed meanwhile were in that catalog, and are skipped.
//!
//! The reason is speed. Almost every file has a directory of its own, so listing them costs as much as all the rest of a
//! start. The sweep is put off if there are at least 500 files, all are on the disk, and the catalog is complete.

mod evidence;
pub(crate) mod name;

use std::fs::File;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use crossbeam_channel::Sender;
use plumbing::files::may_exist;

pub(crate) use self::evidence::Evidence;
use self::name::{COPY_SUFFIX, KEPT_SUFFIX, is_finished_data_file, rename};
use crate::catalog::file::FileEntry;
use crate::error::{Result, StorageError, config_flag, recover_command, set_aside_command};
use crate::files::{DirectoryListing, EVICTED_SUFFIX, LocalStore};
use crate::flush_plan::is_short_of_space;
use crate::parquet::access::DataFiles;
use crate::parquet::origin::FileOrigin;
use crate::state::{EngineState, Orphans};

/// Unfinished files, cached blocks of evicted files, and markers.
const DISPOSABLE_SUFFIXES: [&str; 3] = [".parquet.tmp", ".part", ".parquet.away"];
/// How long a copy stays.
const COPY_RETENTION: Duration = Duration::from_secs(3 * 24 * 3600);

/// The paths of the files that the catalog lists at startup, as live files or as garbage.
pub(crate) type CatalogedPaths = foldhash::HashSet<String>;

/// A sweep that runs after the start. No data file is created until it has run or is dropped.
pub(crate) struct DeferredSweep {
    cataloged: CatalogedPaths,
    evidence: Evidence,
    _blocks_new_files: Sender<()>,
}

impl DeferredSweep {
    /// Call it before any worker runs, and only if no file is evicted: their readers create files without waiting.
    pub fn new(state: &EngineState, cataloged: CatalogedPaths, evidence: Evidence) -> Self {
        Self {
            cataloged,
            evidence,
            _blocks_new_files: state.data_files.store().begin_sweep(),
        }
    }

    /// Sweeps the data directory. Orphans cost only disk space, so a failure is logged.
    pub fn run(self, state: &EngineState) {
        let store = state.data_files.store();
        match store.listing() {
            Ok(mut listing) => {
                listing.adopt_spellings(self.cataloged.iter().map(String::as_str));
                sweep(state, &listing, &self.cataloged, &self.evidence);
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
pub(crate) fn sweep(
    state: &EngineState,
    listing: &DirectoryListing,
    cataloged: &CatalogedPaths,
    evidence: &Evidence,
) {
    let store = state.data_files.store();
    let mut orphans = Orphans::default();
    for path in listing.paths() {
        // An evicted file leaves a marker here, and possibly cached blocks of its data.
        let file = path.strip_suffix(EVICTED_SUFFIX).unwrap_or(path);
        if cataloged.contains(file) || store.path(path).is_symlink() {
            continue;
        }

        let outcome = if is_finished_data_file(path) {
            judge(state, path, evidence, &mut orphans)
                .inspect_err(|_| orphans.kept.push(path.to_string()))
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
            tracing::error!(
                %error,
                "cannot rename or remove a file that is not in the catalog; the next start will try again"
            );
        }
    }

    // The next flush or compaction ends the proof, so a power loss must not undo the new names.
    if let Err(error) = store.sync_directories(orphans.copies.iter().map(String::as_str)) {
        tracing::error!(%error, "after a power loss, copies of data files may be kept for good");
    }

    *state.inventory.orphans.lock() = orphans;
    expire(state);
    // The warning says how to discard the orphans, but they may have the points of a missing or corrupt file.
    if let Some(warning) = kept_warning(state)
        && are_all_files_intact(state)
    {
        tracing::warn!("{warning}");
    }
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
        .filter(|path| !is_in_store(path) && !path.ends_with(secured_marker::FILE_NAME))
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

/// Renames an orphan according to what it is, and adds it to `orphans`.
fn judge(
    state: &EngineState,
    path: &str,
    evidence: &Evidence,
    orphans: &mut Orphans,
) -> Result<()> {
    let store = state.data_files.store();
    if !is_copy(state, path, evidence) {
        orphans.kept.push(rename(store, path, KEPT_SUFFIX)?);
        return Ok(());
    }

    if !path.ends_with(COPY_SUFFIX) {
        tracing::info!(
            path,
            "a crash has left a copy of other data: keeping it for three days"
        );
        // Its modification time starts the three days.
        let file = store.path(path);
        File::open(&file)
            .and_then(|file| file.set_modified(system_time(state.clock.now_ns())))
            .map_err(|error| StorageError::io("cannot set the time of", file, error))?;
    }
    orphans.copies.push(rename(store, path, COPY_SUFFIX)?);
    Ok(())
}

fn is_copy(state: &EngineState, path: &str, evidence: &Evidence) -> bool {
    if path.ends_with(KEPT_SUFFIX) {
        return false;
    }

    match read_origin(state, path) {
        Ok(Some(origin)) => {
            evidence.proves_copy(&origin)
                || path.ends_with(COPY_SUFFIX) && evidence.upholds_copy(&origin)
        }
        Ok(None) => false,
        Err(error) => {
            tracing::warn!(%error, "cannot read the origin of an orphan, so it is kept");
            false
        }
    }
}

fn read_origin(state: &EngineState, path: &str) -> Result<Option<FileOrigin>> {
    // The engine's reader would count a failure as the corruption of one of its files.
    let data = DataFiles::new(LocalStore::open_read_only(&state.config.data_dir)?, 0, 0);
    let footer = data.footer_uncached(&FileEntry {
        path: path.to_string(),
        ..FileEntry::default()
    })?;
    Ok(FileOrigin::read(&footer))
}

/// Says how many orphans are kept for good, and what to do with them. It names none of them, since anybody may read it.
pub(crate) fn kept_warning(state: &EngineState) -> Option<String> {
    /// Probes come often, and there may be years of files. Those that this misses are noticed by [`expire`].
    const CHECKED_FILES: usize = 64;

    let orphans = &state.inventory.orphans;
    let sample: Vec<String> = orphans
        .lock()
        .kept
        .iter()
        .take(CHECKED_FILES)
        .cloned()
        .collect();
    if !sample
        .iter()
        .all(|path| may_exist(state.data_files.store().path(path)))
    {
        forget_removed(state);
    }

    let count = orphans.lock().kept.len();
    if count == 0 {
        return None;
    }

    let advice = if state.replication.source.is_some() || state.data_files.has_evicted_files() {
        format!(
            "To get those points, run {}",
            set_aside_command(&state.config.data_dir)
        )
    } else {
        format!(
            "To take them in, stop the node and run {}, after which deleted points may return",
            recover_command("--from files")
        )
    };
    Some(format!(
        "{count} orphan(s) in storage.data_dir may have points that queries do not see. {advice}. To discard them, \
         remove the files *.parquet{KEPT_SUFFIX}, which `hyperbytedb inspect orphans{}` lists",
        config_flag()
    ))
}

/// Removes the copies whose time is up, oldest first, unless a file is missing or corrupt.
pub(crate) fn expire(state: &EngineState) {
    let store = state.data_files.store();
    let mut orphans: Vec<(SystemTime, String)> = Vec::new();
    let copies = state.inventory.orphans.lock().copies.clone();
    for path in copies {
        let modified = std::fs::metadata(store.path(&path)).and_then(|file| file.modified());
        orphans.extend(modified.ok().map(|modified| (modified, path)));
    }
    orphans.sort();

    let is_due = |since: SystemTime| is_too_old(state, since) || is_short_of_space(state);
    if orphans.first().is_some_and(|(since, _)| is_due(*since)) && are_all_files_intact(state) {
        for (_, path) in orphans.iter().take_while(|(since, _)| is_due(*since)) {
            tracing::warn!(
                path,
                "removing a copy that is three days old, or whose space is needed"
            );
            if let Err(error) = store.remove(path) {
                tracing::error!(%error, "cannot remove an orphan; will retry");
            }
        }
    }

    forget_removed(state);
}

/// It holds no lock while it waits for the disk.
fn forget_removed(state: &EngineState) {
    let store = state.data_files.store();
    let listed = state.inventory.orphans.lock().clone();
    let removed: foldhash::HashSet<&str> = listed
        .paths()
        .filter(|path| !may_exist(store.path(path)))
        .collect();

    let mut orphans = state.inventory.orphans.lock();
    orphans
        .copies
        .retain(|path| !removed.contains(path.as_str()));
    orphans.kept.retain(|path| !removed.contains(path.as_str()));
}

/// Returns false while the clock is not trusted.
fn is_too_old(state: &EngineState, since: SystemTime) -> bool {
    let retention_ns = i64::try_from(COPY_RETENTION.as_nanos()).unwrap_or(i64::MAX);
    state
        .expiry_time_ns(retention_ns)
        .and_then(|now_ns| system_time(now_ns).duration_since(since).ok())
        .is_some_and(|age| age >= COPY_RETENTION)
}

/// Looks at the disk anew, since a file may have gone or returned since the start. A cluster node has moved the missing
/// files that it knows of to its record of losses.
fn are_all_files_intact(state: &EngineState) -> bool {
    let data = &state.data_files;
    let is_intact = |file: &FileEntry| {
        data.recheck(file);
        let is_present = match data.local_path(file).metadata() {
            Ok(metadata) => metadata.len() == file.bytes,
            Err(_) => data.store().has_eviction_marker(&file.path),
        };
        is_present && data.corruption(&file.path).is_none()
    };
    let has_lost_file = state
        .replication
        .missing
        .read()
        .lost_files()
        .next()
        .is_some();

    !has_lost_file
        && state
            .tables()
            .iter()
            .flat_map(|table| table.files())
            .all(|file| is_intact(&file))
}
