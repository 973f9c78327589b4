//! Decides which files of a backup the location has already.
//!
//! A name and a length are not enough. A node that was reset to a snapshot, or a clone, can give a new file the name of
//! a stored one if its clock is wrong. Older files may share a name even if it was right.

use std::collections::HashMap;

use client::output::{CommandError, warn};
use file_store::CaseConflicts;
use storage::FileEntry;

use super::{StoredBackup, find_corruption_in_store, list_backup_names};
use crate::store::FileStore;

/// What the newest backup that lists a key says about the file.
enum Listed {
    Same,
    Different { backup: String },
}

/// Returns the files that must be copied.
///
/// # Errors
/// When one of them would replace a file that an earlier backup needs.
pub fn files_to_copy<'a>(
    backup: &'a StoredBackup,
    store: &FileStore,
) -> Result<Vec<&'a FileEntry>, CommandError> {
    let Some(directory) = backup.shared_dir() else {
        return Ok(backup.manifest.files().collect());
    };
    let lengths = store.list(&directory)?;
    let files = backup.manifest.files();
    let keyed = files.map(|file| (backup.file_key(file), file));
    let stored: HashMap<_, _> = keyed.filter(|(key, _)| lengths.contains_key(key)).collect();
    let listings = find_listings(store, &stored)?;

    let mut missing = Vec::new();
    for file in backup.manifest.files() {
        let key = backup.file_key(file);
        let listed = listings.get(&key);
        if lengths.get(&key) == Some(&file.bytes)
            && (matches!(listed, Some(Listed::Same)) || matches_checksums(store, &key, file)?)
        {
            continue;
        }
        if let Some(Listed::Different { backup }) = listed {
            return Err(format!(
                "{key} has other contents in the backup {backup}, because the node was reset to a snapshot or has a \
                 clone: back up to another location"
            )
            .into());
        }
        missing.push(file);
    }
    Ok(missing)
}

/// Looks up files by their keys. Usually the newest backup lists them all, so the others are not read.
fn find_listings(
    store: &FileStore,
    files: &HashMap<String, &FileEntry>,
) -> Result<HashMap<String, Listed>, CommandError> {
    let mut listings = HashMap::new();
    for name in list_backup_names(store)?.into_iter().rev() {
        if listings.len() == files.len() {
            break;
        }
        let earlier = match StoredBackup::read(store, &name) {
            Ok(earlier) => earlier,
            Err(error) if super::is_environment_failure(&error) => return Err(error),
            // A corrupt backup must not prevent a good one.
            Err(error) => {
                warn(&format!("warning: {error}"));
                continue;
            }
        };

        for listed in earlier.manifest.files() {
            let key = earlier.file_key(listed);
            let Some(file) = files.get(&key) else {
                continue;
            };
            listings.entry(key).or_insert_with(|| {
                if (listed.bytes, &listed.crc32c) == (file.bytes, &file.crc32c) {
                    return Listed::Same;
                }
                Listed::Different {
                    backup: name.clone(),
                }
            });
        }
    }
    Ok(listings)
}

fn matches_checksums(store: &FileStore, key: &str, file: &FileEntry) -> Result<bool, CommandError> {
    if file.crc32c.is_empty() {
        return Ok(false);
    }

    match find_corruption_in_store(store, key, file) {
        // A copy that cannot be read must not prevent a good one.
        Err(error) if error.is::<storage::StorageError>() => Ok(false),
        corruption => Ok(corruption?.is_none()),
    }
}

/// Checks that no `--keep` of another backup has removed a file while no manifest listed it.
pub fn check_all_stored(backup: &StoredBackup, store: &FileStore) -> Result<(), CommandError> {
    let Some(directory) = backup.shared_dir() else {
        return Ok(());
    };
    let lengths = store.list(&directory)?;
    let Some(key) = backup.file_keys().find(|key| !lengths.contains_key(key)) else {
        return Ok(());
    };

    // The file may be listed under another spelling of its directory.
    CaseConflicts::find(store, [&key])?.check(&key)?;
    Err(format!("{key} was removed during the backup: run it again").into())
}
