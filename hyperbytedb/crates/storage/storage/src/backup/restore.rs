//! Writes a new catalog from a backup manifest.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::ScopedJoinHandle;

use plumbing::files::may_exist;

use super::credentials::StoredCredentials;
use super::unfinished::UnfinishedRestore;
use super::{Credentials, Manifest};
use crate::catalog::database::Database;
use crate::catalog::file::FileEntry;
use crate::catalog::record::{TableName, Tombstone};
use crate::catalog::stream::Streams;
use crate::catalog::{Catalog, CatalogTransaction, FlushPosition, TableRecord};
use crate::clock::{SystemClock, WallClock};
use crate::config::EngineConfig;
use crate::error::{Result, StorageError};
use crate::faults::NoFaults;
use crate::files::{LocalStore, encode_name, parse_file_id, table_directory_of};
use crate::ids::{CatalogId, WalId};
use crate::parquet::access::DataFiles;
use crate::parquet::footer::Footer;
use crate::secured::Secured;
use crate::wal::Wal;

/// The number of bytes that are written at once.
const BATCH_BYTES: usize = 1 << 20;

/// The number of footers that are read concurrently, to hide the latency of S3.
const CONCURRENT_FOOTER_READS: usize = 16;

/// Returns an upper bound for the file ids used so far, since ids must never be reused. The bound also covers files
/// written after the manifest, which may exist in other backups or in S3.
fn last_file_id(manifest: &Manifest) -> u64 {
    let files = manifest.files();
    let ids = files.flat_map(|file| [file.id, parse_file_id(&file.path).unwrap_or(0)]);
    let now = u64::try_from(SystemClock.now_ns() / 1_000_000).unwrap_or(0);
    ids.fold(now, u64::max)
}

/// What a restore needs of the catalog that it replaces.
#[derive(Debug, Clone, Default)]
pub struct ReplacedCatalog {
    /// `None` if there is no readable catalog, or the node has not started with it.
    pub catalog_id: Option<CatalogId>,
    lineage: Option<CatalogId>,
    /// The data files that it knows. If it is unreadable, it knows none, so that none is deleted.
    pub files: HashSet<PathBuf>,
    /// There may be entries in a WAL that it does not name.
    pub has_unknown_wal: bool,
    /// Set if it is readable, and the backup is that of this very node.
    pub own_credentials: Option<Credentials>,
    /// Set if it is readable, whichever node it belongs to.
    credentials: Option<StoredCredentials>,
}

impl ReplacedCatalog {
    /// Reads a catalog without changing it. `scratch` is an empty directory for temporary files.
    ///
    /// The lineage is kept only if `manifest` is the node's own. After a restore of another node's backup, `--keep` would
    /// otherwise remove the only copies of the replaced data.
    #[must_use]
    pub fn read(config: &EngineConfig, scratch: &Path, manifest: &Manifest) -> Self {
        // A missing or corrupt catalog is the usual reason for a restore. The files then show whose directory it is.
        let Ok(catalog) = Catalog::open_read_only(&config.meta_dir, scratch) else {
            let is_present = |file: &FileEntry| {
                let metadata = std::fs::metadata(config.data_dir.join(&file.path));
                metadata.is_ok_and(|metadata| metadata.len() == file.bytes)
            };
            let is_own =
                manifest.lineage() != CatalogId::UNKNOWN && manifest.files().any(is_present);
            return Self {
                catalog_id: None,
                lineage: is_own.then(|| manifest.lineage()),
                files: HashSet::new(),
                has_unknown_wal: is_unknown_wal(&config.wal_dir, scratch, None),
                own_credentials: None,
                credentials: None,
            };
        };

        let identity = catalog.identity().ok().flatten();
        let lineage = catalog.lineage().ok().flatten();
        let paths = catalog.file_paths().unwrap_or_default();
        let is_own = lineage == Some(manifest.lineage()) && lineage != Some(CatalogId::UNKNOWN);
        let credentials = StoredCredentials::read(&catalog).ok();
        Self {
            own_credentials: credentials
                .as_ref()
                .filter(|_| is_own)
                .map(|credentials| credentials.for_backup(manifest)),
            credentials,
            catalog_id: identity.map(|identity| identity.catalog_id),
            // The manifests of the earliest releases have no id.
            lineage: lineage
                .filter(|lineage| [*lineage, CatalogId::UNKNOWN].contains(&manifest.lineage())),
            files: paths
                .iter()
                .map(|path| config.data_dir.join(path))
                .collect(),
            has_unknown_wal: is_unknown_wal(
                &config.wal_dir,
                scratch,
                identity.map(|identity| identity.wal_id),
            ),
        }
    }

    /// Takes over what an interrupted restore has saved of the catalog that it has replaced, if there is such a restore.
    ///
    /// # Errors
    /// When that record cannot be read.
    pub fn resume(&mut self, config: &EngineConfig, manifest: &Manifest) -> Result<()> {
        let Some(unfinished) = UnfinishedRestore::read(config)? else {
            return Ok(());
        };

        let is_own =
            unfinished.lineage == manifest.lineage() && unfinished.lineage != CatalogId::UNKNOWN;
        self.lineage = Some(unfinished.lineage)
            .filter(|lineage| [*lineage, CatalogId::UNKNOWN].contains(&manifest.lineage()));
        self.credentials = unfinished.credentials;
        self.own_credentials = self
            .credentials
            .as_ref()
            .filter(|_| is_own)
            .map(|credentials| credentials.for_backup(manifest));
        Ok(())
    }

    #[must_use]
    pub fn has_users(&self) -> bool {
        self.credentials
            .as_ref()
            .is_some_and(StoredCredentials::has_users)
    }

    /// Saves the lineage and the credentials for [`Self::resume`]. Call it before any file of the node is removed. The node
    /// then does not start until [`Self::replace`] has ended.
    ///
    /// # Errors
    /// When the catalog's directory cannot be written.
    pub fn save(&self, config: &EngineConfig) -> Result<()> {
        let Some(lineage) = self.lineage else {
            return Ok(());
        };

        let unfinished = UnfinishedRestore {
            lineage,
            credentials: self.credentials.clone(),
        };
        unfinished.write(config)
    }

    /// Like [`restore`], in the place of this catalog.
    ///
    /// # Errors
    /// As [`restore`].
    pub fn replace(&self, config: &EngineConfig, manifest: &Manifest) -> Result<()> {
        // The disk may have been too full for this before the old files were removed.
        self.save(config)?;
        let catalog = create_catalog(config, manifest)?;

        let mut transaction = CatalogTransaction::default();
        transaction.put_lineage(self.lineage);
        catalog.commit(transaction)?;

        record_restore(&catalog, manifest)?;
        fill_catalog(&catalog, config, manifest)?;
        UnfinishedRestore::remove(config)
    }

    /// Makes the backups of the restored node count as those of the replaced one, and lets the node start even if an
    /// earlier restore was interrupted.
    ///
    /// # Errors
    /// When the new catalog cannot be written.
    pub fn pass_on_lineage(&self, config: &EngineConfig) -> Result<()> {
        let mut transaction = CatalogTransaction::default();
        transaction.put_lineage(self.lineage);
        Catalog::open(&config.meta_dir, Arc::new(NoFaults))?.commit(transaction)?;
        UnfinishedRestore::remove(config)
    }
}

/// Returns true if a WAL is readable and has no entries. `scratch` is an empty directory for temporary files.
#[must_use]
pub fn is_empty_wal(wal_dir: &Path, scratch: &Path) -> bool {
    Wal::open_read_only(wal_dir, scratch).is_ok_and(|wal| wal.last().is_none())
}

/// Returns true if a WAL may have entries, and is not known to be the one with `named_id`.
fn is_unknown_wal(wal_dir: &Path, scratch: &Path, named_id: Option<WalId>) -> bool {
    let Ok(wal) = Wal::open_read_only(wal_dir, scratch) else {
        // A rebuild may still read parts of it.
        return may_exist(wal_dir.join("CURRENT"));
    };

    let is_named = named_id.is_some() && wal.id().is_ok_and(|id| id == named_id);
    wal.last().is_some() && !is_named
}

/// Returns true if a node, which may be running, has users or databases that a manifest lacks. If its catalog is lost
/// or corrupt, its files tell. `scratch` is an empty directory for temporary files.
///
/// # Errors
/// When the data directory cannot be read either.
pub fn has_more_than(config: &EngineConfig, scratch: &Path, manifest: &Manifest) -> Result<bool> {
    let records = Catalog::open_read_only(&config.meta_dir, scratch)
        .and_then(|catalog| Ok((catalog.users()?, catalog.databases()?)));
    let (users, databases) = records.unwrap_or_default();
    if users.len() > manifest.users.len() {
        return Ok(true);
    }
    // A start that has found no catalog leaves an empty one.
    if databases.is_empty() {
        return has_files_of_other_databases(&config.data_dir, manifest);
    }

    let is_other = |database: &Database| {
        let mut own = manifest.databases.iter();
        database.name != system_databases::INTERNAL && !own.any(|own| own.name == database.name)
    };
    Ok(databases.iter().any(is_other))
}

fn has_files_of_other_databases(data_dir: &Path, manifest: &Manifest) -> Result<bool> {
    if !may_exist(data_dir) {
        return Ok(false);
    }

    let own: Vec<String> = manifest
        .databases
        .iter()
        .map(Database::stored_name)
        .chain([system_databases::INTERNAL])
        .map(|name| format!("{}/", encode_name(name)))
        .collect();
    let is_own = |path: &String| {
        let table = table_directory_of(path);
        own.iter().any(|directory| table.starts_with(directory))
    };
    Ok(!LocalStore::open_read_only(data_dir)?
        .list()?
        .iter()
        .all(is_own))
}

/// Writes the catalog of an engine whose data directory already contains the files of a manifest. The series are read
/// from the files. If the engine's own WAL still exists, the next start replays it.
///
/// # Errors
/// When there is a catalog with databases, or a file is missing or corrupt.
pub fn restore(config: &EngineConfig, manifest: &Manifest) -> Result<()> {
    ReplacedCatalog::default().replace(config, manifest)
}

/// Like [`restore`], for a node that has all its points. It therefore does not count as restored.
pub(super) fn write_rebuilt_catalog(config: &EngineConfig, manifest: &Manifest) -> Result<()> {
    fill_catalog(&create_catalog(config, manifest)?, config, manifest)
}

pub(super) fn record_restore(catalog: &Catalog, manifest: &Manifest) -> Result<()> {
    let mut transaction = CatalogTransaction::default();
    transaction.put_restored_ns(manifest.taken_ns);
    catalog.commit_without_sync(transaction)
}

fn fill_catalog(catalog: &Catalog, config: &EngineConfig, manifest: &Manifest) -> Result<()> {
    let store = LocalStore::open_read_only(&config.data_dir)?;
    // The files were just copied or renamed, and a power loss must not leave the catalog without them.
    store.sync_directories(manifest.files().map(|file| file.path.as_str()))?;
    let data = DataFiles::new(store, 0, 0);
    data.set_evicted(data.store().evicted_files()?)?;

    write_series(catalog, &data, &table_files(manifest), |_, error| {
        Err(error)
    })?;
    write_records(catalog, manifest)
}

pub(super) fn create_catalog(config: &EngineConfig, manifest: &Manifest) -> Result<Catalog> {
    manifest.validate()?;

    let catalog = Catalog::open(&config.meta_dir, Arc::new(NoFaults))?;
    if !catalog.databases()?.is_empty() {
        return Err(StorageError::DirectoryNotEmpty {
            path: config.meta_dir.clone(),
        });
    }
    catalog.upgrade(0)?;
    if manifest.is_secured {
        Secured::load(config)?.set()?;
    }
    Ok(catalog)
}

pub(super) fn table_files(manifest: &Manifest) -> Vec<(&TableName, &FileEntry)> {
    manifest
        .tables
        .iter()
        .flat_map(|table| table.files.iter().map(|file| (&table.name, file)))
        .collect()
}

/// Writes the series that the footers of some files list. `on_unreadable` decides whether to go on without a footer.
pub(super) fn write_series(
    catalog: &Catalog,
    data: &DataFiles,
    files: &[(&TableName, &FileEntry)],
    mut on_unreadable: impl FnMut(&FileEntry, StorageError) -> Result<()>,
) -> Result<()> {
    let mut transaction = CatalogTransaction::default();
    for files in files.chunks(CONCURRENT_FOOTER_READS) {
        let footers = read_footers(data, files);
        // Nothing reads these files again.
        data.cache().trim_downloads(0);

        for ((table, file), footer) in files.iter().zip(footers) {
            let mut series = match footer.and_then(|footer| data.series_reader(file, &footer)) {
                Ok(series) => series,
                Err(error) => {
                    on_unreadable(file, error)?;
                    continue;
                }
            };
            while let Some((key, _)) = series.current() {
                transaction.put_series(table, key);
                write_if_full(catalog, &mut transaction)?;
                let advanced = series.advance();
                advanced.ok_or_else(|| data.corrupt_series_error(file))?;
            }
        }
    }
    catalog.commit_without_sync(transaction)
}

/// Writes all that a manifest holds, and makes the catalog durable.
pub(super) fn write_records(catalog: &Catalog, manifest: &Manifest) -> Result<()> {
    let mut transaction = CatalogTransaction::default();
    for table in &manifest.tables {
        transaction.put_table(
            &table.name,
            &TableRecord {
                columns: table.columns.clone(),
            },
        );
        transaction.replace_files(&table.name, std::iter::empty(), table.files.iter());
        write_if_full(catalog, &mut transaction)?;
    }

    for (database, tombstone) in &manifest.tombstones {
        // The position referred to the previous WAL.
        let tombstone = Tombstone {
            wal_position: 0,
            ..tombstone.clone()
        };
        transaction.put_tombstone(database, &tombstone);
    }

    transaction.put_migration(manifest.migration.as_ref());
    put_users_and_organization(&mut transaction, manifest);
    for run in &manifest.last_runs {
        transaction.put_last_run(run);
    }

    transaction.put_flush_position(&FlushPosition {
        flushed: 0,
        version: manifest.version,
        file_id: last_file_id(manifest),
    });

    // Databases are written last, so that a failed attempt can be retried.
    for database in &manifest.databases {
        transaction.put_database(database);
    }
    catalog.commit(transaction)
}

fn put_users_and_organization(transaction: &mut CatalogTransaction, manifest: &Manifest) {
    let mut organization = manifest.organization.clone();
    organization.streams.iter_mut().for_each(Streams::pause);
    transaction.put_organization(&organization);
    for user in &manifest.users {
        transaction.put_user(user);
    }
}

fn write_if_full(catalog: &Catalog, transaction: &mut CatalogTransaction) -> Result<()> {
    if transaction.bytes() >= BATCH_BYTES {
        catalog.commit_without_sync(std::mem::take(transaction))
    } else {
        Ok(())
    }
}

fn read_footers(data: &DataFiles, files: &[(&TableName, &FileEntry)]) -> Vec<Result<Arc<Footer>>> {
    std::thread::scope(|scope| {
        let mut handles = Vec::with_capacity(files.len());
        for (_, file) in files {
            handles.push(scope.spawn(move || data.footer_uncached(file)));
        }
        let results = handles.into_iter().map(ScopedJoinHandle::join);
        results
            .map(|footer| footer.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}
