//! Orphaned files: data files that are not in the catalog. A crash between writing and committing a file leaves some; a
//! catalog that has lost records leaves others, which hold the only copy of their points. A missing record alone is
//! therefore no reason to remove a file at once.
//!
//! Startup removes an orphan only if the WAL confirms that the catalog has lost no transaction. Otherwise it renames
//! the file and keeps it for three days.

use std::collections::HashSet;
use std::fs::File;
use std::time::{Duration, SystemTime};

use crate::error::{Result, StorageError};
use crate::files::{AWAY, LocalStore};
use crate::state::EngineState;

/// The ending of an orphaned file that is kept for a while.
pub const ASIDE: &str = ".orphan";
/// The time for which it is kept.
const KEPT: Duration = Duration::from_secs(3 * 24 * 3600);

/// Scans the data directory at startup. Removes unfinished files, and also all other orphaned files if the catalog is
/// known to be complete; otherwise renames those. Files in `garbage` are removed separately.
///
/// # Errors
/// When the directory cannot be read or changed.
pub(crate) fn sweep(state: &EngineState, garbage: &HashSet<String>) -> Result<()> {
    let mut named = HashSet::new();
    for table in state.tables() {
        named.extend(table.read().files.iter().map(|file| file.path.clone()));
    }
    let store = state.data.store();
    let is_whole = state.catalog.is_whole();
    let mut aside = Vec::new();
    for path in store.list()? {
        if path.ends_with(ASIDE) {
            aside.push(path);
            continue;
        }
        // A file that is only in a bucket leaves a small file here, and cached blocks of its data.
        let file = path.strip_suffix(AWAY).unwrap_or(&path);
        let is_unfinished = file.ends_with(".parquet.tmp") || file.ends_with(".part");
        if named.contains(file)
            || garbage.contains(file)
            || !is_unfinished && !file.ends_with(".parquet")
        {
            continue;
        }
        // A catalog with all its records proves that it never named the file, or has dropped it.
        if is_unfinished || is_whole {
            tracing::info!(path, "removed a file left behind by a crash");
            store.remove(&path)?;
            continue;
        }
        tracing::error!(
            path,
            "file is not in the catalog: keeping it as *{ASIDE} for three days"
        );
        aside.push(put_aside(state, store, &path)?);
    }
    *state.inventory.orphans.lock() = aside;
    expire(state)?;
    store.remove_empty_directories();
    Ok(())
}

fn system_time(time_ns: i64) -> SystemTime {
    let since = Duration::from_nanos(u64::try_from(time_ns).unwrap_or(0));
    SystemTime::UNIX_EPOCH + since
}

/// Renames an orphaned file and sets its modification time, from which the time it is kept is counted.
fn put_aside(state: &EngineState, store: &LocalStore, path: &str) -> Result<String> {
    let aside = format!("{path}{ASIDE}");
    let (from, to) = (store.path(path), store.path(&aside));
    File::options()
        .write(true)
        .open(&from)
        .and_then(|file| file.set_modified(system_time(state.clock.now_ns())))
        .and_then(|()| std::fs::rename(&from, to))
        .map_err(|error| StorageError::io("cannot rename orphaned file", from, error))?;
    Ok(aside)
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
    let store = state.data.store();
    let is_over = |path: &String| {
        let written = std::fs::metadata(store.path(path)).and_then(|found| found.modified());
        written.is_ok_and(|written| now.duration_since(written).is_ok_and(|age| age >= KEPT))
    };
    for path in orphans.iter().filter(|path| is_over(path)) {
        tracing::warn!(
            path,
            "removed a file that has not been in the catalog for three days"
        );
        store.remove(path)?;
    }
    orphans.retain(|path| store.path(path).exists());
    Ok(())
}
