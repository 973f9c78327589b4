//! Looks in the backups of a location for the damaged files, and for other files with their points.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};
use std::path::Path;

use client::connection::Connection;
use client::output::{CommandError, warn};
use client::progress::ProgressDisplay;
use config::Config;
use file_store::StoreError;
use storage::{CatalogId, DamageReport, DamagedFile, FileEntry, StorageError, TableName};

use crate::backup::{StoredBackup, find_corruption, find_corruption_in_store, list_backup_names};
use crate::restore::merge_table;
use crate::store::{FileStore, open_store_with_config};

/// The backups of a location.
pub(super) struct Backups {
    place: String,
    store: FileStore,
    /// The newest first, each with only the tables that have damaged files.
    stored: Vec<StoredBackup>,
    /// That of the node.
    lineage: Option<CatalogId>,
}

/// A backup that has intact files of a damaged file's times.
pub(super) struct MergeSource {
    pub backup: String,
    pub taken_ns: i64,
    /// Whether there is a newer backup, whose files of those times are damaged.
    pub is_outdated: bool,
    /// Whether there is a newer backup that has nothing to add. The points of this one may then have been removed on
    /// purpose, so only the owner can decide to merge them.
    pub is_superseded: bool,
    /// The name that the table has in the backup.
    pub table: TableName,
}

/// The copies that could not be read in the search for one damaged file, with the errors by their keys. Unlike corrupt
/// ones, they may be intact.
#[derive(Default)]
pub(super) struct UnreadCopies(BTreeMap<String, String>);

impl UnreadCopies {
    pub fn first_error(&self) -> Option<&str> {
        self.0.values().next().map(String::as_str)
    }

    /// Notes the error of one copy. Any other error, such as that of an unreachable S3 bucket, is returned.
    fn note(&mut self, key: &str, error: CommandError) -> Result<(), CommandError> {
        if !error.is::<StorageError>() {
            return Err(error);
        }

        if self.0.insert(key.to_string(), error.to_string()).is_none() {
            warn(&format!("warning: skipped the copy {key}: {error}"));
        }
        Ok(())
    }
}

impl Backups {
    /// Fails for a location without backups, such as the mount point of a share that is not mounted.
    pub fn open(place: &str, config: &Config) -> Result<Self, CommandError> {
        let store = open_store_with_config(place, config)?;
        if list_backup_names(&store)?.is_empty() {
            return Err(format!("{place} has no backups; check the location").into());
        }

        Ok(Self {
            place: place.to_string(),
            store,
            stored: Vec::new(),
            lineage: None,
        })
    }

    /// Reads what each backup says of the tables that have damaged files.
    pub fn read_manifests(&mut self, damage: &DamageReport) -> Result<(), CommandError> {
        let tables: HashSet<&TableName> =
            damage.files.iter().map(|file| &file.stored_name).collect();
        for name in list_backup_names(&self.store)?.iter().rev() {
            let mut backup = StoredBackup::read(&self.store, name)?;
            backup
                .manifest
                .tables
                .retain(|table| tables.contains(&table.name));
            self.stored.push(backup);
        }

        // Names begin with the time of the clock, which may have been wrong. Versions rise even then.
        self.stored
            .sort_by_key(|backup| Reverse(backup.manifest.version));
        self.lineage = damage.lineage;
        Ok(())
    }

    /// Passes the local path of an intact copy of a file to `action`. Returns the name of the backup that has it.
    ///
    /// The backup need not be this node's own, because a node that was restored on another machine has the same files.
    pub fn use_intact_copy(
        &self,
        file: &DamagedFile,
        unread: &mut UnreadCopies,
        mut action: impl FnMut(&Path) -> Result<(), CommandError>,
    ) -> Result<Option<&str>, CommandError> {
        if !file.is_replaceable {
            return Ok(None);
        }

        let mut seen_keys = HashSet::new();
        for backup in &self.stored {
            let Some(copy) = backup
                .manifest
                .files()
                .find(|copy| is_same_file(copy, &file.entry))
            else {
                continue;
            };
            let key = backup.file_key(copy);
            if !seen_keys.insert(key.clone()) {
                continue;
            }

            let was_used = self.store.with_local_file(&key, |directory, name| {
                if find_corruption(directory, name, copy)?.is_some() {
                    return Ok(false);
                }
                action(&directory.join(name)).map(|()| true)
            });
            match was_used {
                Ok(true) => return Ok(Some(&backup.name)),
                Ok(false) => {}
                Err(error)
                    if matches!(error.downcast_ref(), Some(StoreError::ObjectNotFound(_))) => {}
                Err(error) => {
                    unread.note(&key, error)?;
                    continue;
                }
            }
            warn(&format!(
                "warning: the backup {} lists {}, but its copy {key} is corrupt or missing. Check that {} is complete, \
                 and that its disks are mounted",
                backup.name, copy.path, self.place
            ));
        }
        Ok(None)
    }

    /// The node's newest backup that has other files of a damaged file's times than the node, and has all of them intact.
    pub fn find_merge_source(
        &self,
        file: &DamagedFile,
        unread: &mut UnreadCopies,
    ) -> Result<Option<MergeSource>, CommandError> {
        let mut corrupt_keys = HashSet::new();
        let mut is_outdated = false;
        let mut is_superseded = false;
        for backup in self.own_backups() {
            let manifest = &backup.manifest;
            let database = manifest
                .databases
                .iter()
                .find(|database| database.stored_name() == file.stored_name.database);
            let Some(database) = database else {
                // The backup of another database says nothing about this one.
                is_superseded |= manifest.database.is_none();
                continue;
            };

            let files: Vec<&FileEntry> = manifest
                .tables
                .iter()
                .filter(|table| table.name == file.stored_name)
                .flat_map(|table| &table.files)
                .filter(|other| other.has_rows(file.entry.time_span()))
                .collect();
            // Files that the node still has can bring back nothing but deleted points.
            if files
                .iter()
                .all(|other| file.overlapping_paths.contains(&other.path))
            {
                is_superseded = true;
                continue;
            }

            // Such a copy passes its checksums, but is as damaged as the node's.
            let has_same_damage =
                !file.is_replaceable && files.iter().any(|other| is_same_file(other, &file.entry));
            if !has_same_damage && self.are_intact(backup, &files, &mut corrupt_keys, unread)? {
                return Ok(Some(MergeSource {
                    backup: backup.name.clone(),
                    taken_ns: manifest.taken_ns,
                    is_outdated,
                    is_superseded,
                    table: database.current_table_name(&file.stored_name),
                }));
            }
            is_outdated = true;
        }
        Ok(None)
    }

    /// Backups share their files, so `corrupt_keys` remembers those that need not be read again.
    fn are_intact(
        &self,
        backup: &StoredBackup,
        files: &[&FileEntry],
        corrupt_keys: &mut HashSet<String>,
        unread: &mut UnreadCopies,
    ) -> Result<bool, CommandError> {
        if files
            .iter()
            .map(|file| backup.file_key(file))
            .any(|key| corrupt_keys.contains(&key) || unread.0.contains_key(&key))
        {
            return Ok(false);
        }

        let mut progress = ProgressDisplay::new(Some(files.iter().map(|file| file.bytes).sum()));
        for file in files {
            let key = backup.file_key(file);
            match find_corruption_in_store(&self.store, &key, file) {
                Ok(None) => progress.add(file.bytes),
                Ok(Some(_)) => {
                    corrupt_keys.insert(key);
                    return Ok(false);
                }
                Err(error) => return unread.note(&key, error).map(|()| false),
            }
        }
        Ok(true)
    }

    /// Fails if all backups are those of other nodes, which suggests a wrong location.
    pub fn check_has_own_backup(&self) -> Result<(), CommandError> {
        if self.own_backups().next().is_some() {
            return Ok(());
        }
        Err(format!(
            "nothing was given up, because {} has no backups of this node; check the location. If the node has no \
             backups of its own, leave out --from",
            self.place
        )
        .into())
    }

    fn own_backups(&self) -> impl Iterator<Item = &StoredBackup> {
        self.stored
            .iter()
            .filter(|backup| Some(backup.manifest.lineage()) == self.lineage)
    }

    /// Adds the values of a file's times that the node lacks, and returns their number.
    pub fn merge(
        &self,
        source: &MergeSource,
        file: &DamagedFile,
        connection: &Connection,
    ) -> Result<u64, CommandError> {
        merge_table(
            &self.store,
            StoredBackup::read(&self.store, &source.backup)?,
            &file.stored_name,
            &file.present_name,
            file.entry.time_span(),
            connection,
        )
    }
}

/// Paths are no proof, since nodes number their files independently. The versions tell files without checksums apart.
fn is_same_file(one: &FileEntry, other: &FileEntry) -> bool {
    one.path == other.path
        && one.bytes == other.bytes
        && one.crc32c == other.crc32c
        && one.max_version == other.max_version
}
