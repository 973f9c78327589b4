//! `backup --keep`: removes old backups, and the files that no backup needs.

use std::collections::{BTreeSet, HashSet};
use std::time::{Duration, SystemTime};

use client::output::CommandError;
use storage::CatalogId;
use storage::backup::Manifest;

use super::{StoredBackup, list_backup_names};
use crate::store::FileStore;

/// A younger file that no manifest lists may belong to a backup that is still running.
const LEFTOVER_AGE: Duration = Duration::from_secs(24 * 3600);

/// Keeps `keep` backups of the same node and databases: `just_made` and the newest others. Removes the older ones.
/// Also removes the node's files that no remaining backup refers to.
pub fn prune_backups(
    store: &FileStore,
    just_made: &StoredBackup,
    keep: usize,
) -> Result<(), CommandError> {
    let newest = &just_made.manifest;
    // Older manifests have no catalog id, and match any node.
    let has_same_scope = |other: &Manifest| {
        [newest.lineage(), CatalogId::UNKNOWN].contains(&other.lineage())
            && other.database == newest.database
    };

    // It is the newest even if a wrong clock has given others a later name.
    let mut names = list_backup_names(store)?;
    names.retain(|name| *name != just_made.name);
    names.push(just_made.name.clone());

    let mut expired = Vec::new();
    let mut referenced = HashSet::new();
    let mut directories = BTreeSet::new();
    let mut kept_count = 0;
    for name in names.into_iter().rev() {
        let backup = StoredBackup::read(store, &name)?;
        // The directory of an unknown catalog contains those of all other nodes.
        if backup.manifest.catalog_id != CatalogId::UNKNOWN
            && backup.manifest.lineage() == newest.lineage()
        {
            directories.extend(backup.shared_dir());
        }

        let is_in_scope = has_same_scope(&backup.manifest);
        if is_in_scope && kept_count >= keep {
            expired.push(backup);
        } else {
            kept_count += usize::from(is_in_scope);
            referenced.extend(backup.file_keys());
        }
    }

    let remove_unreferenced = |key: String| {
        if referenced.contains(&key) {
            return Ok(());
        }
        store.remove(&key)
    };
    for backup in expired {
        store.remove(&backup.manifest_key())?;
        backup.file_keys().try_for_each(remove_unreferenced)?;
    }
    for directory in directories {
        let mut keys = store.list_written_before(&directory, SystemTime::now() - LEFTOVER_AGE)?;
        keys.retain(|key| key.ends_with(".parquet") || key.ends_with(".parquet.part"));
        keys.into_iter().try_for_each(remove_unreferenced)?;
    }
    Ok(())
}
