//! Takes the values below a version out of a table, because the cluster may have deleted and forgotten them. Peers
//! supply those that still exist. The files stay on disk under another name, in case this node alone has some point.
//!
//! A tombstone in the catalog would not do: it would also hide the values that peers supply.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;

use crate::catalog::CatalogTransaction;
use crate::catalog::record::{MeasurementScope, SeriesPredicate, Tombstone};
use crate::clock::Version;
use crate::compaction::purge_deleted::rewrite_job;
use crate::compaction::rewrite::{self, CompactionError};
use crate::error::{Result, StorageError};
use crate::files::FileHandle;
use crate::state::EngineState;
use crate::table::Table;
use crate::table::tombstone::DatabaseTombstone;

/// The file name suffix of a file that was set aside.
pub(crate) const UNTRUSTED_SUFFIX: &str = ".untrusted";

/// Sets aside the files of a table that have values below a version, and writes their later values to new files.
/// Returns the number of those files. It can be repeated after an interruption.
///
/// # Errors
/// When a file or the catalog cannot be written, or a file with later values is corrupt.
pub(crate) fn set_aside(state: &EngineState, table: &Arc<Table>, below: Version) -> Result<usize> {
    let max_concurrent = state.config.compaction.threads_max;
    let _claim = (state.compaction).claim_blocking(&table.stored_name, max_concurrent);
    let mut files = table.files();
    files.retain(|file| file.min_version < below);
    for file in files.iter().filter(|it| !state.data_files.is_evicted(it)) {
        keep_copy(state, file)?;
    }
    let (old, mixed): (Vec<_>, Vec<_>) = files.iter().partition(|file| file.max_version < below);
    remove_files(state, table, &old)?;
    let hidden = Arc::new(hide_all_below(below)?);
    for file in mixed {
        let job = rewrite_job(state, table, file);
        match rewrite::run_without(state, table, &job, true, Some(hidden.clone())) {
            Ok(_) => {}
            Err(CompactionError::CorruptInput { error, .. } | CompactionError::Failed(error)) => {
                return Err(error);
            }
            Err(CompactionError::Cancelled | CompactionError::InputsChanged) => {
                let message = "setting untrusted files aside was interrupted, and will be repeated";
                return Err(StorageError::Stopped(message.into()));
            }
        }
    }
    Ok(files.len())
}

/// Gives a file a second name, which survives its removal.
fn keep_copy(state: &EngineState, file: &FileHandle) -> Result<()> {
    let store = state.data_files.store();
    let name = format!("{}{UNTRUSTED_SUFFIX}", file.path);
    let from = store.path(&file.path);
    let to = store.path(&name);
    let kept = match std::fs::hard_link(&from, &to) {
        Err(error) if matches!(error.kind(), ErrorKind::AlreadyExists | ErrorKind::NotFound) => {
            return Ok(());
        }
        // Not every file system has hard links.
        Err(_) => std::fs::copy(&from, &to).and_then(|_| std::fs::File::open(&to)?.sync_all()),
        Ok(()) => Ok(()),
    };
    kept.map_err(|error| StorageError::io("cannot keep a copy of", from, error))?;
    store.sync_directories(std::iter::once(name.as_str()))
}

fn remove_files(state: &EngineState, table: &Table, files: &[&Arc<FileHandle>]) -> Result<()> {
    let _positions = state.positions.lock();
    if files.is_empty() || table.is_dropped() {
        return Ok(());
    }
    let mut transaction = CatalogTransaction::default();
    let entries = files.iter().map(|file| &****file);
    transaction.replace_files(&table.stored_name, entries, std::iter::empty());
    state.catalog.commit(transaction)?;
    let ids: Vec<u64> = files.iter().map(|file| file.id).collect();
    table.write().replace_files(&ids, Vec::new());
    Ok(())
}

fn hide_all_below(version: Version) -> Result<DatabaseTombstone> {
    DatabaseTombstone::new(Tombstone {
        version,
        floor: Version::ZERO,
        policy: None,
        measurements: MeasurementScope::All,
        renamed: BTreeMap::new(),
        series: SeriesPredicate::All,
        min_time: i64::MIN,
        max_time: i64::MAX,
        part: None,
        // No file counts as clean of it.
        seq: u64::MAX,
        wal_position: 0,
    })
}
