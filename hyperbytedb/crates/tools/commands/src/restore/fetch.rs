//! Fetches the files of a backup into a directory, and verifies them.

use std::fs;
use std::path::Path;

use client::output::{CommandError, format_bytes, warn};
use client::progress::ProgressDisplay;
use file_store::StoreError;
use storage::backup::verify_copy;

use crate::backup::StoredBackup;
use crate::store::FileStore;

/// Copies the files, so that damage to one of them does not also spoil the backup. Links them instead if the copies
/// would leave less than `min_free_bytes` on the disk.
pub(super) fn copy_files(
    store: &FileStore,
    stored: &StoredBackup,
    directory: &Path,
    min_free_bytes: u64,
) -> Result<(), CommandError> {
    let needed = total_bytes(stored).saturating_add(min_free_bytes);
    let has_room = rustix::fs::statvfs(directory).map_or(true, |disk| {
        disk.f_bavail.saturating_mul(disk.f_frsize) >= needed
    });
    if has_room || matches!(store, FileStore::Bucket(_)) {
        return fetch_files(stored, directory, |key, path| store.fetch(key, path));
    }

    warn(&format!(
        "warning: the disk has less than {} free, so the files are linked to the backup's where they share a file \
         system. Damage to such a file hits both: back up to another place soon",
        format_bytes(needed)
    ));
    link_files(store, stored, directory)
}

/// Makes hard links where that is possible, and copies otherwise.
pub(super) fn link_files(
    store: &FileStore,
    stored: &StoredBackup,
    directory: &Path,
) -> Result<(), CommandError> {
    fetch_files(stored, directory, |key, path| {
        store.link_or_fetch(key, path)
    })
}

fn total_bytes(stored: &StoredBackup) -> u64 {
    stored.manifest.files().map(|file| file.bytes).sum()
}

fn fetch_files(
    stored: &StoredBackup,
    directory: &Path,
    fetch: impl Fn(&str, &Path) -> Result<(), StoreError>,
) -> Result<(), CommandError> {
    let mut progress = ProgressDisplay::new(Some(total_bytes(stored)));
    for file in stored.manifest.files() {
        let destination = directory.join(&file.path);
        fs::create_dir_all(destination.parent().unwrap_or(directory))?;
        fetch(&stored.file_key(file), &destination)
            .map_err(|error| format!("{}: {error}", file.path))?;

        if let Some(corruption) = verify_copy(directory, file)? {
            return Err(format!("{}: {corruption}", file.path).into());
        }
        progress.add(file.bytes);
    }
    Ok(())
}
