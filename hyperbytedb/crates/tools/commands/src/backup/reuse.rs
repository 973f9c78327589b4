//! Decides which files of a backup the location has already.
//!
//! A name and a length are not enough. A node that was reset to a snapshot, or a clone, can give a new file the name of
//! a stored one if its clock is wrong. Older files may share a name even if it was right.
//!
//! A stored file may also have rotted, so each backup reads a [`Share`] of the files that it reuses.

use std::collections::HashMap;

use client::output::{CommandError, warn};
use file_store::CaseConflicts;
use storage::FileEntry;

use super::rotation::Share;
use super::{StoredBackup, find_corruption_in_store, list_backup_names};
use crate::store::FileStore;

/// What the newest backup that lists a key says about the file.
enum Listed {
    Same,
    Different { backup: String },
}

/// What a backup has to copy.
#[derive(Default)]
pub struct CopyPlan<'a> {
    pub files: Vec<&'a FileEntry>,
    /// The keys of those that replace a damaged copy, each with what is wrong with that copy.
    pub damaged: Vec<(String, String)>,
    /// The share that was verified; `None` if the location had none of the files.
    pub share: Option<Share>,
}

/// Finds the files that the location lacks, and the damaged ones in the share that is due.
///
/// # Errors
/// When one of them would replace a different file that an earlier backup needs.
pub fn plan_copy<'a>(
    backup: &'a StoredBackup,
    store: &FileStore,
    mut before_verifying: impl FnMut(&FileEntry),
) -> Result<CopyPlan<'a>, CommandError> {
    let mut plan = CopyPlan::default();
    let Some(directory) = backup.shared_dir() else {
        plan.files.extend(backup.manifest.files());
        return Ok(plan);
    };
    let lengths = store.list(&directory)?;
    let files = backup.manifest.files();
    let keyed = files.map(|file| (backup.file_key(file), file));
    let stored: HashMap<_, _> = keyed.filter(|(key, _)| lengths.contains_key(key)).collect();
    let listings = find_listings(store, &stored)?;
    let share = Share::due(store, backup, &directory)?;

    for file in backup.manifest.files() {
        let key = backup.file_key(file);
        let has_length = lengths.get(&key) == Some(&file.bytes);
        match listings.get(&key) {
            Some(Listed::Same) if has_length && !share.contains(file) => {}
            Some(Listed::Same) => {
                before_verifying(file);
                if let Some(damage) = find_damage(store, &key, file) {
                    plan.damaged.push((key, damage));
                    plan.files.push(file);
                }
            }
            _ if has_length && matches_checksums(store, &key, file)? => {}
            Some(Listed::Different { backup }) => {
                return Err(format!(
                    "{key} has other contents in the backup {backup}, because the node was reset to a snapshot or has \
                     a clone: back up to another location"
                )
                .into());
            }
            None => plan.files.push(file),
        }
    }

    plan.share = (!stored.is_empty()).then_some(share);
    Ok(plan)
}

/// A copy that cannot be read counts as damaged. It may be intact, but nothing is lost if the same bytes replace it, and
/// a bad sector or an archived object must not stop all further backups.
fn find_damage(store: &FileStore, key: &str, file: &FileEntry) -> Option<String> {
    find_corruption_in_store(store, key, file).unwrap_or_else(|error| Some(error.to_string()))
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
