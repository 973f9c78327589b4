//! Backups: a snapshot of an engine's data, as files and a manifest, and restoring an engine from one.

mod credentials;
mod encoding;
mod old_files;
mod recover;
mod restore;
mod restore_from_bucket;
mod unfinished;

pub use crate::damage::find_bad_sector;
pub use crate::files::{ChecksumWriter, EVICTED_SUFFIX};
pub use credentials::{Credentials, LostGrant};
pub use old_files::{OldFile, OldFileKind, cataloged_paths, is_set_aside, list_old_files};
pub use recover::{
    CatalogState, LiftedDuration, RecoveryReport, WalState, create_numbered_directory, recover,
    recover_without_files,
};
pub use restore::{ReplacedCatalog, has_more_than, is_empty_wal, restore};
pub use restore_from_bucket::{mark_evicted, restore_from_bucket};

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::path::{Component, Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};

use crate::catalog::database::Database;
use crate::catalog::file::FileEntry;
use crate::catalog::migration::Migration;
use crate::catalog::organization::Organization;
use crate::catalog::record::{ColumnDef, LastRun, TableName, Tombstone, User};
use crate::clock::Version;
use crate::damage::compare_with_entry;
use crate::engine::Engine;
use crate::error::{Result, StorageError};
use crate::files::{FileHandle, LocalStore};
use crate::ids::CatalogId;
use crate::parquet::access::DataFiles;
use crate::table::schema::Schema;

/// The format of the manifests that this build writes. It reads all earlier ones too.
pub const MANIFEST_FORMAT: u32 = 7;

/// The contents of a backup, with the files that hold them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub format: u32,
    /// The id of the catalog that assigned the file ids.
    #[serde(default, rename = "db_id")]
    pub catalog_id: CatalogId,
    /// See [`Manifest::lineage()`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lineage: Option<CatalogId>,
    /// Set if the backup holds this database alone.
    #[serde(default)]
    pub database: Option<String>,
    /// The time of the backup, in nanoseconds since 1970.
    pub taken_ns: i64,
    /// Higher than every version in the backup.
    pub version: Version,
    pub databases: Vec<Database>,
    pub users: Vec<User>,
    /// Each tombstone with the stored name of its database.
    pub tombstones: Vec<(String, Tombstone)>,
    #[serde(default)]
    pub last_runs: Vec<LastRun>,
    pub tables: Vec<ManifestTable>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migration: Option<Migration>,
    #[serde(default, skip_serializing_if = "Organization::is_unused")]
    pub organization: Organization,
    /// Set if the node was in its initial sync, or had yet to flush the end of it. Any table may then lack points.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_in_initial_sync: bool,
    /// Set if the node has ever required credentials. A node that is restored from the manifest then remembers that too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_secured: bool,
}

/// A measurement in a policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestTable {
    /// The stored name.
    #[serde(flatten)]
    pub name: TableName,
    pub columns: Vec<ColumnDef>,
    pub files: Vec<FileEntry>,
}

impl Manifest {
    /// Identifies the node. Unlike `catalog_id`, it stays the same if the node is restored in place or gets a new identity.
    #[must_use]
    pub fn lineage(&self) -> CatalogId {
        self.lineage.unwrap_or(self.catalog_id)
    }

    /// All files.
    pub fn files(&self) -> impl Iterator<Item = &FileEntry> {
        self.tables.iter().flat_map(|table| &table.files)
    }

    /// Fails if the manifest was written by a newer release, or if a path leads out of the data directory.
    ///
    /// # Errors
    /// The error names the actual and the supported format, or the path.
    pub fn validate(&self) -> Result<()> {
        let is_inside = |file: &&FileEntry| {
            let mut parts = Path::new(&file.path).components();
            parts.all(|part| matches!(part, Component::Normal(_)))
        };
        if let Some(file) = self.files().find(|file| !is_inside(file)) {
            return Err(StorageError::CorruptRecord {
                description: "a backup".into(),
                message: format!("{:?} is not a valid data file path", file.path),
            });
        }
        if self.format <= MANIFEST_FORMAT {
            Ok(())
        } else {
            Err(StorageError::NewerFormat {
                format: self.format.into(),
                supported: MANIFEST_FORMAT.into(),
            })
        }
    }
}

/// A manifest with its files, which stay on the disk or in the bucket as long as this value lives.
pub struct Backup {
    pub manifest: Manifest,
    data: Arc<DataFiles>,
    files: Vec<Arc<FileHandle>>,
    /// Indexes into `files`, by path. Most backups are those of the mirror, which never needs them.
    file_indexes: OnceLock<HashMap<String, usize>>,
}

impl Backup {
    /// The path of a file of the manifest.
    #[must_use]
    pub fn local_path(&self, file: &FileEntry) -> PathBuf {
        self.data.local_path(file)
    }

    /// Returns true if a file of the manifest is only in S3.
    #[must_use]
    pub fn is_evicted(&self, file: &FileEntry) -> bool {
        self.data.is_evicted(file)
    }

    /// Reports that the bucket seems to lack an evicted file. The node checks that, and then treats it as corrupt.
    pub fn report_missing_object(&self, file: &FileEntry) {
        self.data.suspect(&file.path, false);
    }

    /// The paths of the files that must be uploaded again, even if the bucket has an object of their length.
    #[must_use]
    pub fn untrusted_objects(&self) -> HashSet<String> {
        self.data.untrusted_objects()
    }

    /// Reports that the bucket has an intact object of a file.
    pub fn report_upload(&self, file: &FileEntry) {
        self.data.end_wait_for_upload(&file.path);
    }

    /// Verifies the local copy of a file of the manifest, so that damage is not copied. The node records a corrupt file
    /// and does not read it again until it changes.
    ///
    /// # Errors
    /// When the file is missing, unreadable or corrupt; the message names it.
    pub fn verify(&self, file: &FileEntry) -> Result<()> {
        if self.data.is_evicted(file) {
            return Ok(());
        }
        self.data.recheck(file);
        self.data.corruption(&file.path).map_or(Ok(()), Err)?;
        self.data.check_length(file)?;
        self.data.verify(file)
    }

    /// Verifies and opens `file`; `None` if it is not in the manifest. A file that exists only in S3 is downloaded, and
    /// takes disk space only until it is closed.
    ///
    /// # Errors
    /// When the file cannot be fetched or is corrupt.
    pub fn fetch_file(&self, file: &str) -> Result<Option<File>> {
        let indexes = self.file_indexes.get_or_init(|| {
            let paths = self.files.iter().map(|file| file.path.clone());
            paths.zip(0..).collect()
        });
        let Some(file) = indexes.get(file).map(|index| &self.files[*index]) else {
            return Ok(None);
        };

        let _pin = self.data.pin(file);
        self.data.recheck(file);
        if self.data.is_evicted(file) {
            return self.data.download_unnamed(file).map(Some);
        }

        self.verify(file)?;
        let path = self.data.local_path(file);
        File::open(&path)
            .map(Some)
            .map_err(|error| StorageError::io("cannot open file", path, error))
    }
}

impl Engine {
    /// Backs up everything, or only `database`; only a full backup includes users and tokens. The backup
    /// contains every write that was acknowledged before the call.
    ///
    /// # Errors
    /// When there is no such database, the memtables cannot be flushed, or the node knows that it lacks points.
    pub fn backup(&self, database: Option<&str>) -> Result<Backup> {
        self.flush()?;
        let backup = self.backup_without_flush(database)?;
        let tables = self.with_schema(|schema| schema.tables(database));
        for table in &tables {
            self.check_complete(table)?;
        }
        self.check_no_gap()?;
        Ok(backup)
    }

    /// Like [`Engine::backup`], but without flushing: points in memory are left out.
    ///
    /// # Errors
    /// When there is no such database.
    pub fn backup_without_flush(&self, database: Option<&str>) -> Result<Backup> {
        let state = &self.state;
        let lineage = state.catalog.lineage()?;
        let positions = state.positions.lock();
        let is_in_initial_sync = state.replication.missing.read().anywhere
            || positions.flushed < state.replication.synced_position.load(Ordering::Relaxed);
        let schema = state.schema.read();
        if let Some(name) = database {
            schema.database(name)?;
        }

        let mut files = Vec::new();
        let tables = schema.tables(database).into_iter().map(|table| {
            let inner = table.read();
            files.extend(inner.files.iter().cloned());
            ManifestTable {
                name: table.stored_name.clone(),
                columns: inner.recorded_columns(),
                files: inner.files.iter().map(|file| current_entry(file)).collect(),
            }
        });
        let tables = tables.filter(|table| !table.files.is_empty()).collect();

        let is_selected = |name: &str| database.is_none_or(|selected| selected == name);
        let databases = selected_databases(&schema, is_selected);
        let organization = match database {
            None => schema.organization.clone(),
            Some(_) => Organization::default(),
        };

        let manifest = Manifest {
            format: MANIFEST_FORMAT,
            migration: migration(&schema, database),
            organization,
            catalog_id: state.identity.read().catalog_id,
            lineage,
            database: database.map(str::to_string),
            taken_ns: state.clock.now_ns(),
            version: state.clock.newest(),
            users: match database {
                None => schema.users.clone(),
                Some(_) => Vec::new(),
            },
            tombstones: tombstones(&schema, &databases),
            databases,
            last_runs: last_runs(&schema, is_selected),
            tables,
            is_in_initial_sync,
            is_secured: state.secured.is_set(),
        };

        Ok(Backup {
            manifest,
            data: state.data_files.clone(),
            files,
            file_indexes: OnceLock::new(),
        })
    }
}

/// The tombstones of some databases, each with the stored name of its database.
fn tombstones(schema: &Schema, databases: &[Database]) -> Vec<(String, Tombstone)> {
    let mut tombstones = Vec::new();
    for name in databases.iter().map(Database::stored_name) {
        for tombstone in schema.tombstones(name) {
            tombstones.push((name.to_string(), tombstone.tombstone.clone()));
        }
    }
    tombstones
}

/// Returns the catalog entry of a file, updated with its current `clean_seq`.
fn current_entry(file: &FileHandle) -> FileEntry {
    FileEntry {
        clean_seq: file.clean_seq(),
        ..FileEntry::clone(file)
    }
}

/// The record of the migration, or the part of it that concerns one database.
fn migration(schema: &Schema, database: Option<&str>) -> Option<Migration> {
    let mut migration = schema.migration.clone()?;
    if let Some(database) = database {
        migration.users.clear();
        migration.resources.clear();
        migration.databases.retain(|name, _| name == database);
    }
    Some(migration)
}

fn selected_databases(schema: &Schema, is_selected: impl Fn(&str) -> bool) -> Vec<Database> {
    let databases = schema.databases.values();
    let selected = databases.filter(|database| is_selected(&database.name));
    selected.cloned().collect()
}

fn last_runs(schema: &Schema, is_selected: impl Fn(&str) -> bool) -> Vec<LastRun> {
    let runs = schema.last_runs.iter();
    let runs = runs.filter(|((database, _), _)| is_selected(database));
    runs.map(|((database, name), time)| LastRun {
        database: database.clone(),
        name: name.clone(),
        at_ns: *time,
    })
    .collect()
}

/// Verifies a copied file. Returns a description of the corruption, or `None` if the file is intact. If the file has no
/// checksums, only its length is checked.
///
/// # Errors
/// When the file cannot be read, which says nothing about its contents.
pub fn verify_copy(directory: &Path, file: &FileEntry) -> Result<Option<String>> {
    compare_with_entry(&LocalStore::open_read_only(directory)?, file)
}
