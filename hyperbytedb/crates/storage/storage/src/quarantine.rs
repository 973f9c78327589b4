//! Quarantines corrupt files on a cluster node. Because other nodes hold the same points, a corrupt file can be removed
//! from the catalog, and anti-entropy then restores its points. Until then, reads of its table fail. The file itself is
//! renamed and stays on disk.
//!
//! The loss stays on record until a peer that is known to have the points has supplied them, the file is put back
//! (`scrub::returned_files`), an operator accepts the loss, or the points are deleted or expire.
//!
//! A single node takes a file out of its catalog in the same way, but only when its owner gives the file up.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use points::TimeSpan;

use crate::catalog::CatalogTransaction;
use crate::catalog::file::FileEntry;
use crate::catalog::missing::{LostPoints, MissingPoints};
use crate::catalog::record::TableName;
use crate::clock::Version;
use crate::error::{Result, StorageError};
use crate::files::{DirectoryListing, FileHandle};
use crate::state::EngineState;
use crate::table::Table;

/// The Linux error code for an unreadable sector (`EIO`).
const EIO: i32 = 5;
/// The file name suffix of a quarantined file.
pub(crate) const QUARANTINE_SUFFIX: &str = ".damaged";

/// At startup, finds files that are missing or have the wrong length. In a cluster they are quarantined; a standalone
/// node only records the corruption. Check first that the data directory is mounted.
///
/// # Errors
/// When the catalog cannot be written.
pub(crate) fn check_lengths(state: &EngineState, listing: &DirectoryListing) -> Result<()> {
    for table in state.tables() {
        let mut suspects = table.read().files.clone();
        suspects.retain(|file| listing.length(&file.path) != Some(file.bytes));
        for file in suspects {
            match state.data_files.check_length(&file) {
                Err(error) if state.replication.source.is_some() => {
                    quarantine_file(state, &table, &file, &error.to_string())?;
                }
                _ => {}
            }
        }
    }
    Ok(())
}

/// Verifies a file against its checksums, unless it was verified before and no reader has found it corrupt since. A
/// file without checksums is accepted.
///
/// # Errors
/// When the file is missing or corrupt; the message names it.
pub(crate) fn verify(state: &EngineState, file: &FileHandle) -> Result<()> {
    let is_suspect = state.data_files.corruption(&file.path).is_some();
    if is_suspect || !state.inventory.digests.is_verified(file.id) {
        state.data_files.verify(file)?;
        state.inventory.digests.mark_verified(file.id);
    }
    Ok(())
}

/// Returns true if a file is gone or the disk cannot read it. Other errors, for instance a lack of memory, are
/// temporary.
pub(crate) fn is_lost(path: &Path) -> bool {
    let result = File::open(path).and_then(|mut file| io::copy(&mut file, &mut io::sink()));
    let is_disk_error = |error: &io::Error| error.raw_os_error() == Some(EIO);
    result.is_err_and(|error| error.kind() == io::ErrorKind::NotFound || is_disk_error(&error))
}

/// Quarantines the file that an error names, if it belongs to the table and is corrupt or lost. Other read errors may
/// be temporary, and are ignored.
///
/// # Errors
/// When the catalog cannot be written, or the data directory is empty.
pub(crate) fn quarantine_failed_file(
    state: &EngineState,
    table: &Arc<Table>,
    error: &StorageError,
) -> Result<()> {
    let matches_error =
        |file: &&Arc<FileHandle>| error.path() == Some(&*state.data_files.local_path(file));
    let failed_file = table.read().files.iter().find(matches_error).cloned();
    let is_lost = |file: &Arc<FileHandle>| match error {
        StorageError::CorruptFile { .. } => true,
        // An evicted file is not lost just because the bucket is unreachable.
        StorageError::Io { path, .. } => !state.data_files.is_evicted(file) && is_lost(path),
        _ => false,
    };
    let failed_file = failed_file.filter(is_lost);
    if failed_file.is_some() {
        state.check_data_not_empty()?;
    }
    match failed_file {
        Some(file) => quarantine_file(state, table, &file, &error.to_string()),
        None => Ok(()),
    }
}

fn quarantine_file(
    state: &EngineState,
    table: &Table,
    file: &FileHandle,
    reason: &str,
) -> Result<()> {
    tracing::error!(
        file = file.path,
        reason,
        "file quarantined; its data will be fetched from other nodes"
    );

    let entry = FileEntry {
        clean_seq: file.clean_seq(),
        ..FileEntry::clone(file)
    };
    let was_listed = take_out(state, table, file, |missing, lost| {
        missing.lost.insert(Arc::new(lost), Some(Arc::new(entry)));
    })?;
    if was_listed {
        crate::metrics::record_quarantined_file();
    }
    Ok(())
}

/// Takes a damaged file of a single node out of the catalog. Returns false if it had left the catalog already.
///
/// The loss is recorded as a warning, which affects neither reads nor probes, but makes exports keep their points of
/// those times. The file does not become garbage, so if it was missing and turns up, it is kept as an orphan.
///
/// # Errors
/// When the file cannot be renamed, or the catalog cannot be written.
pub(crate) fn give_up_file(
    state: &EngineState,
    table: &Table,
    file: &FileHandle,
    reason: &str,
) -> Result<bool> {
    let was_listed = take_out(state, table, file, |missing, lost| {
        missing.warnings.insert(lost, Some(file.path.clone()));
    })?;
    if was_listed {
        tracing::warn!(
            file = file.path,
            rows = file.rows,
            reason,
            "the owner has given up a damaged file"
        );
    }
    Ok(was_listed)
}

/// Renames a file, and removes it from the catalog in the transaction that records its points as missing. Returns false
/// if it had left the catalog already.
fn take_out(
    state: &EngineState,
    table: &Table,
    file: &FileHandle,
    record: impl FnOnce(&mut MissingPoints, LostPoints),
) -> Result<bool> {
    let path = state.data_files.local_path(file);
    let mut quarantine_path = path.clone().into_os_string();
    quarantine_path.push(QUARANTINE_SUFFIX);
    match std::fs::rename(&path, quarantine_path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            return Err(StorageError::io("cannot rename file", path, error));
        }
        // If the process crashes after the rename, the next startup finds the file missing and quarantines it then.
        _ => {}
    }

    let _positions = state.positions.lock();
    let is_listed = table.read().files.iter().any(|other| other.id == file.id);
    let created = creation_version(state, &table.stored_name);
    let Some(created) = created else {
        return Ok(false);
    };
    if !is_listed || table.is_dropped() {
        return Ok(false);
    }

    let mut changes = CatalogTransaction::default();
    changes.remove_file_entry(&table.stored_name, file);
    let lost = LostPoints {
        table: table.stored_name.clone(),
        created,
        times: file.time_ranges(),
        versions: file.versions(),
    };
    state
        .replication
        .commit_loss(&state.catalog, changes, |missing| record(missing, lost))?;

    table.write().files.retain(|other| other.id != file.id);
    state.data_files.release(file);
    state.data_files.forget_eviction(file);
    Ok(true)
}

/// Quarantines the files that readers have recorded as corrupt or missing. Recheck them first.
///
/// # Errors
/// When the catalog cannot be written, or the data directory is empty.
pub(crate) fn quarantine_corrupt_files(state: &EngineState) -> Result<()> {
    let data = &state.data_files;
    if state.replication.source.is_none() || data.corrupt_paths().is_empty() {
        return Ok(());
    }
    state.check_data_not_empty()?;
    for table in state.tables() {
        for file in table.files() {
            if let Some(error) = data.corruption(&file.path) {
                quarantine_file(state, &table, &file, &error.to_string())?;
            }
        }
    }
    Ok(())
}

/// When a table's policy was created; `None` if it has been dropped.
fn creation_version(state: &EngineState, table: &TableName) -> Option<Version> {
    state.policy_for(table).map(|policy| policy.created)
}

/// Loads the record of missing points, after the schema. Returns the paths of the lost files.
///
/// # Errors
/// When the record cannot be read.
pub(crate) fn load_missing_points(state: &EngineState) -> Result<Vec<String>> {
    let (mut missing, undescribed) = state.catalog.missing_points()?;
    for table in undescribed {
        let lost = LostPoints {
            created: creation_version(state, &table).unwrap_or_default(),
            table,
            times: vec![TimeSpan::ALL],
            versions: (Version::ZERO, state.clock.newest()),
        };
        missing.lost.insert(Arc::new(lost), None);
    }
    for table in missing.tables() {
        // A node that took over a peer's loss may have no other point of the table.
        state.get_or_create_table(table);
    }
    let mut paths = Vec::new();
    for (_, file) in missing.lost_files() {
        // A later delete must apply to the file if it returns.
        let last_tombstone = &state.inventory.last_tombstone;
        last_tombstone.fetch_max(file.clean_seq, Ordering::Relaxed);
        paths.push(file.path.clone());
    }
    *state.replication.missing.write() = missing;
    Ok(paths)
}

/// Returns true if no lost point could be visible any more, because all are deleted, dropped or expired.
pub(crate) fn is_obsolete(state: &EngineState, lost: &LostPoints) -> bool {
    let policy = state.policy_for(&lost.table);
    let Some(policy) = policy.filter(|policy| policy.created == lost.created) else {
        return true;
    };
    let schema = state.schema.read();
    let tombstones = schema.tombstones(&lost.table.database).iter();
    let covering = tombstones.filter(|tombstone| {
        tombstone.tombstone.whole_range().is_some()
            && tombstone.hidden_fields().is_none()
            && tombstone.applies_to_table(&lost.table)
            && tombstone.hides_versions(lost.versions)
    });
    let mut gone: Vec<TimeSpan> = covering
        .map(|tombstone| tombstone.tombstone.time_span())
        .collect();
    drop(schema);
    let cutoff = state.removal_cutoff(&lost.table, &policy);
    gone.extend(cutoff.map(|cutoff| TimeSpan::new(i64::MIN, cutoff.saturating_sub(1))));
    gone.retain(|hole| !hole.is_empty());
    let remainder = gone.iter().fold(lost.times.clone(), |spans, hole| {
        let parts = spans.iter().flat_map(|span| span.subtract(&[*hole]));
        parts.collect()
    });
    remainder.is_empty()
}

/// Removes the losses and warnings from the record that are [obsolete](is_obsolete).
///
/// # Errors
/// When the catalog cannot be written.
pub(crate) fn forget_obsolete_losses(state: &EngineState) -> Result<()> {
    let replication = &state.replication;
    let missing = replication.missing.read();
    let lost = missing.lost.keys().map(|lost| &**lost);
    let mut obsolete: Vec<LostPoints> = lost.chain(missing.warnings.keys()).cloned().collect();
    drop(missing);
    obsolete.retain(|lost| is_obsolete(state, lost));
    if obsolete.is_empty() {
        return Ok(());
    }
    let _positions = state.positions.lock();
    replication.commit_missing(&state.catalog, CatalogTransaction::default(), |missing| {
        for lost in &obsolete {
            missing.lost.remove(lost);
            missing.warnings.remove(lost);
        }
    })
}
