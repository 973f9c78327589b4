//! Rebuilds a lost or corrupt catalog from data files.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{Manifest, restore};
use crate::ballast::BALLAST_FILE;
use crate::catalog::database::{Database, Policy};
use crate::catalog::file::FileEntry;
use crate::catalog::migration::Migration;
use crate::catalog::names::unused_name;
use crate::catalog::organization::Organization;
use crate::catalog::record::{LastRun, TableName, Tombstone, User};
use crate::catalog::{Catalog, CatalogVisitor, TableRecord};
use crate::config::EngineConfig;
use crate::error::{Result, StorageError};
use crate::faults::NoFaults;
use crate::files::LocalStore;
use crate::lock::LOCK_FILE;
use crate::orphans::ORPHAN_SUFFIX;
use crate::series::load::KeyBatch;
use crate::wal::Wal;

/// The subdirectory of the catalog directory to which a corrupt catalog is moved.
const CORRUPT_CATALOG_DIR: &str = "damaged";

/// The result of rebuilding a catalog.
#[derive(Debug)]
pub struct RecoveryReport {
    pub databases: usize,
    pub files: usize,
    /// The new paths of unreadable files, with the reasons.
    pub unreadable: Vec<(PathBuf, String)>,
    /// The location of the corrupt catalog, if there was one. Databases, policies, users, deletes and continuous
    /// queries are restored from its readable records.
    pub corrupt_catalog: Option<PathBuf>,
}

/// Rebuilds the catalog of a stopped engine from its data files and its WAL. A corrupt catalog is kept next to the new
/// one and supplies the information that the files lack. If there is no old catalog, policies keep points forever,
/// there are no users, and deleted points that were not yet removed from files become visible again.
///
/// # Errors
/// When the existing catalog is intact, or a directory cannot be used.
pub fn recover(config: &EngineConfig) -> Result<RecoveryReport> {
    let corrupt_catalog = match check_catalog(config) {
        Ok(false) => None,
        Ok(true) => {
            return Err(StorageError::DirectoryNotEmpty {
                path: config.meta_dir.clone(),
            });
        }
        Err(StorageError::CorruptCatalog { .. } | StorageError::CorruptRecord { .. }) => {
            Some(move_catalog(&config.meta_dir)?)
        }
        Err(error) => return Err(error),
    };
    restore_orphans(&config.data_dir)?;
    let salvaged = corrupt_catalog.as_deref().map(SalvagedCatalog::read);
    let salvaged = salvaged.unwrap_or_default();
    let (mut manifest, unreadable) = Manifest::from_data_files(config, &salvaged.garbage)?;
    let unreadable = unreadable.into_iter().map(|(file, reason)| {
        // Rename the file, because startup examines every file with the data file extension.
        let from = config.data_dir.join(file);
        let mut to = from.clone().into_os_string();
        to.push(".unreadable");
        std::fs::rename(&from, &to)
            .map_err(|error| StorageError::io("cannot rename file", from, error))?;
        Ok((to.into(), reason))
    });
    let unreadable = unreadable.collect::<Result<_>>()?;
    salvaged.add_to(&mut manifest);
    restore(config, &manifest)?;
    Ok(RecoveryReport {
        databases: manifest.databases.len(),
        files: manifest.files().count(),
        unreadable,
        corrupt_catalog,
    })
}

/// Checks that all records of the catalog are readable. Returns false if the catalog has no databases.
fn check_catalog(config: &EngineConfig) -> Result<bool> {
    let wal = Arc::new(Wal::open(&config.wal_dir, Arc::new(NoFaults))?);
    let catalog = Catalog::open_with_wal(&config.meta_dir, &wal, Arc::new(NoFaults))?;
    catalog.visit(&mut SalvagedCatalog::default())?;
    catalog.users()?;
    catalog.organization()?;
    Ok(!catalog.databases()?.is_empty())
}

/// Gives orphans their original names back. If the catalog lost records, startup has renamed valid files as orphans.
fn restore_orphans(data_dir: &Path) -> Result<()> {
    let store = LocalStore::open_read_only(data_dir)?;
    for path in store.list()? {
        let Some(name) = path.strip_suffix(ORPHAN_SUFFIX) else {
            continue;
        };
        std::fs::rename(store.path(&path), store.path(name))
            .map_err(|error| StorageError::io("cannot rename file", store.path(&path), error))?;
    }
    Ok(())
}

/// Moves the files of a catalog into a subdirectory, and returns its path.
fn move_catalog(meta_dir: &Path) -> Result<PathBuf> {
    let io_error =
        |error: std::io::Error| StorageError::io("cannot move files of", meta_dir, error);
    let candidates = (1..).map(|number| meta_dir.join(format!("{CORRUPT_CATALOG_DIR}-{number}")));
    let target = candidates.into_iter().find(|path| !path.exists());
    let target = target.unwrap_or_else(|| meta_dir.join(CORRUPT_CATALOG_DIR));
    std::fs::create_dir_all(&target).map_err(io_error)?;
    for entry in std::fs::read_dir(meta_dir).map_err(io_error)? {
        let path = entry.map_err(io_error)?.path();
        let name = path.file_name().unwrap_or_default();
        if path.is_file() && name != LOCK_FILE && name != BALLAST_FILE {
            std::fs::rename(&path, target.join(name)).map_err(io_error)?;
        }
    }
    Ok(target)
}

/// The records salvaged from a corrupt catalog. They hold what cannot be derived from data files.
#[derive(Default)]
struct SalvagedCatalog {
    databases: Vec<Database>,
    users: Vec<User>,
    organization: Organization,
    last_runs: Vec<LastRun>,
    migration: Option<Migration>,
    tombstones: Vec<(String, Tombstone)>,
    /// Files whose points are also in other files.
    garbage: HashSet<String>,
}

impl CatalogVisitor for SalvagedCatalog {
    fn visit_table(&mut self, _: TableName, _: TableRecord) -> Result<()> {
        Ok(())
    }

    fn visit_series(&mut self, _: TableName, _: &mut dyn Iterator<Item = KeyBatch>) -> Result<()> {
        Ok(())
    }

    fn visit_file(&mut self, _: TableName, _: FileEntry) -> Result<()> {
        Ok(())
    }

    fn visit_tombstone(&mut self, database: &str, tombstone: Tombstone) -> Result<()> {
        self.tombstones.push((database.to_string(), tombstone));
        Ok(())
    }

    fn visit_garbage(&mut self, file: FileEntry) -> Result<()> {
        self.garbage.insert(file.path);
        Ok(())
    }
}

impl SalvagedCatalog {
    /// Reads as much as possible from a corrupt catalog.
    fn read(path: &Path) -> Self {
        let mut salvaged = Self::default();
        let result = Catalog::repair(path).and_then(|catalog| {
            salvaged.databases = catalog.databases()?;
            salvaged.users = catalog.users()?;
            salvaged.last_runs = catalog.last_runs()?;
            salvaged.migration = catalog.migration()?;
            catalog.visit(&mut salvaged)?;
            salvaged.organization = catalog.organization()?;
            Ok(())
        });
        if let Err(error) = result {
            tracing::warn!(%error, "the corrupt catalog is only partly readable");
        }
        salvaged
    }

    /// Replaces the defaults inferred from data files with the salvaged records.
    fn add_to(self, manifest: &mut Manifest) {
        for database in self.databases {
            // A database inferred from files is named after their directory, but the salvaged database may have taken
            // that name since. Give the inferred one an unused name.
            let others = manifest.databases.iter_mut();
            for other in others.filter(|other| other.name == database.name) {
                other.set_name(&unused_name(&database.name, database.created));
            }
            let inferred = manifest.databases.iter_mut();
            let mut inferred =
                inferred.filter(|inferred| inferred.stored_name() == database.stored_name());
            match inferred.next() {
                None => manifest.databases.push(database),
                Some(inferred) => {
                    let policies = std::mem::replace(inferred, database.clone()).policies;
                    let is_new = |policy: &Policy| database.policy(Some(&policy.name)).is_err();
                    inferred
                        .policies
                        .extend(policies.into_iter().filter(is_new));
                }
            }
        }
        manifest.organization = self.organization;
        // Otherwise a later user with the name of a lost one would get its tokens.
        let tokens = &mut manifest.organization.tokens;
        tokens.retain(|_, token| self.users.iter().any(|user| user.name == token.user));
        manifest.users = self.users;
        manifest.migration = self.migration;
        manifest.last_runs = self.last_runs;
        manifest.tombstones = self.tombstones;
    }
}
