//! Fetches the files of a backup into a directory, and verifies them.

use std::collections::HashSet;
use std::fs;
use std::path::Path;

use client::output::{CommandError, format_bytes, format_count, format_time, print, warn};
use client::progress::ProgressDisplay;
use file_store::StoreError;
use storage::FileEntry;
use storage::backup::{Manifest, find_bad_sector, verify_copy};

use crate::backup::{StoredBackup, find_corruption_in_store};
use crate::store::FileStore;

/// What to do about a file that is corrupt or missing in a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnDamage {
    Fail,
    Skip,
}

/// Copies or links the file with a key to a path.
type Fetch = fn(&FileStore, &str, &Path) -> Result<(), StoreError>;

/// The paths of the files that were skipped.
#[must_use]
pub(super) struct SkippedFiles(HashSet<String>);

impl SkippedFiles {
    /// The manifest of the files that were fetched.
    pub fn remove_from(&self, manifest: &Manifest) -> Manifest {
        let mut manifest = manifest.clone();
        for table in &mut manifest.tables {
            table.files.retain(|file| !self.0.contains(&file.path));
        }
        manifest.tables.retain(|table| !table.files.is_empty());
        manifest
    }
}

/// Copies the files, so that damage to one of them does not also spoil the backup. Links them instead if the copies
/// would leave less than `min_free_bytes` on the disk.
pub(super) fn copy_files(
    store: &FileStore,
    stored: &StoredBackup,
    directory: &Path,
    min_free_bytes: u64,
    on_damage: OnDamage,
) -> Result<SkippedFiles, CommandError> {
    let needed = total_bytes(stored).saturating_add(min_free_bytes);
    let has_room = rustix::fs::statvfs(directory).map_or(true, |disk| {
        disk.f_bavail.saturating_mul(disk.f_frsize) >= needed
    });
    if has_room || matches!(store, FileStore::Bucket(_)) {
        return fetch_files(store, stored, directory, on_damage, FileStore::fetch);
    }

    warn(&format!(
        "warning: the disk has less than {} free, so the files are linked to the backup's where they share a file \
         system. Damage to such a file hits both: back up to another place soon",
        format_bytes(needed)
    ));
    link_files(store, stored, directory, on_damage)
}

/// Makes hard links where that is possible, and copies otherwise.
pub(super) fn link_files(
    store: &FileStore,
    stored: &StoredBackup,
    directory: &Path,
    on_damage: OnDamage,
) -> Result<SkippedFiles, CommandError> {
    fetch_files(
        store,
        stored,
        directory,
        on_damage,
        FileStore::link_or_fetch,
    )
}

fn total_bytes(stored: &StoredBackup) -> u64 {
    stored.manifest.files().map(|file| file.bytes).sum()
}

fn fetch_files(
    store: &FileStore,
    stored: &StoredBackup,
    directory: &Path,
    on_damage: OnDamage,
    fetch: Fetch,
) -> Result<SkippedFiles, CommandError> {
    let mut progress = ProgressDisplay::new(Some(total_bytes(stored)));
    let mut skipped = Vec::new();
    for file in stored.manifest.files() {
        let key = stored.file_key(file);
        match fetch_file(store, &key, file, directory, fetch)? {
            None => {}
            Some(damage) if on_damage == OnDamage::Skip => skipped.push((file, damage)),
            Some(damage) => {
                return Err(format!(
                    "{}: {damage}. To restore everything but the backup's corrupt or missing files, use `hyperbytedb \
                     restore` with --skip-missing, and without --force",
                    file.path
                )
                .into());
            }
        }
        progress.add(file.bytes);
    }
    drop(progress);

    if let Some((_, damage)) = skipped.first()
        && skipped.len() == stored.manifest.files().count()
    {
        return Err(format!(
            "none of the backup's files is intact, so there is nothing to restore. Check that the backup is complete, \
             and that its disks are mounted. The first error is: {damage}"
        )
        .into());
    }

    for (file, damage) in &skipped {
        print(&format!(
            "skipped: {}, with {}: {damage}\n",
            file.path,
            describe_rows(file)
        ));
    }
    let paths = skipped.iter().map(|(file, _)| file.path.clone());
    Ok(SkippedFiles(paths.collect()))
}

/// Returns what is wrong with the backup's copy if that is damaged, and then leaves nothing in the directory.
fn fetch_file(
    store: &FileStore,
    key: &str,
    file: &FileEntry,
    directory: &Path,
    fetch: Fetch,
) -> Result<Option<String>, CommandError> {
    let destination = directory.join(&file.path);
    fs::create_dir_all(destination.parent().unwrap_or(directory))?;
    let failure = match fetch(store, key, &destination) {
        Ok(()) => match verify_copy(directory, file) {
            Ok(None) => return Ok(None),
            Err(error) => error.to_string(),
            Ok(Some(damage)) => format!(
                "its new copy {} is damaged: {damage}",
                destination.display()
            ),
        },
        Err(error) => error.to_string(),
    };
    if destination.try_exists()? {
        fs::remove_file(&destination)?;
    }

    // The fault may also lie with the disk that receives the file, or with the network.
    let damage = match (find_corruption_in_store(store, key, file), store) {
        (Ok(damage), _) => damage,
        (Err(_), FileStore::Directory(root)) => find_bad_sector(&root.join(key)),
        (Err(_), FileStore::Bucket(_)) => None,
    };
    damage
        .map(Some)
        .ok_or_else(|| format!("{}: {failure}", file.path).into())
}

/// The number of a file's rows, and the times of the first and the last one.
pub(crate) fn describe_rows(file: &FileEntry) -> String {
    format!(
        "{} from {} to {}",
        format_count(file.rows, "row"),
        format_time(file.min_time),
        format_time(file.max_time)
    )
}
