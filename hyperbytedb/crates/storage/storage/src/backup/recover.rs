//! Rebuilds the catalog of a stopped node from its data files, its WAL, and whatever its old catalog still says.
//!
//! It deletes nothing. A file that it does not take in gets a suffix, unless other files have its points, and a store
//! that it replaces stays in a subdirectory. The stores change only at the end, so a failed attempt can be repeated.

mod file_entry;
mod files;
mod old_catalog;
mod old_wal;
mod replacement;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use self::files::FoundFiles;
pub use self::old_catalog::CatalogState;
use self::old_catalog::OldCatalog;
use self::replacement::Replacement;
pub use self::replacement::create_numbered_directory;
use super::{MANIFEST_FORMAT, Manifest, restore};
use crate::catalog::database::{DEFAULT_POLICY, Database, Policy};
use crate::catalog::organization::Organization;
use crate::catalog::{Catalog, CatalogTransaction};
use crate::clock::Version;
use crate::config::EngineConfig;
use crate::error::{Result, StorageError};
use crate::faults::NoFaults;
use crate::files::{DirectoryListing, LocalStore};
use crate::kv::is_mixed;
use crate::parquet::access::DataFiles;
use crate::wal::Wal;

/// The result of rebuilding a catalog.
#[derive(Debug)]
pub struct RecoveryReport {
    /// The contents of the new catalog.
    pub manifest: Manifest,
    pub old_catalog: CatalogState,
    /// The directories that hold the stores which were replaced.
    pub replaced: Vec<PathBuf>,
    /// The missing files of the old catalog. Other files or the WAL may have their points.
    pub given_up: Vec<String>,
    /// The new paths of the files whose database, policy, measurement or field seems to have been dropped.
    pub left_out: Vec<String>,
    /// The new paths of unreadable files, with the reasons.
    pub unreadable: Vec<(PathBuf, String)>,
    /// The number of files whose checksums the old catalog did not have.
    pub new_checksums: usize,
    /// Each database that the old catalog did not have, with the policy that has become its default.
    pub guessed_defaults: Vec<(String, String)>,
}

/// Rebuilds a catalog that is lost or corrupt, or whose files are missing. Points that were deleted may return.
///
/// # Errors
/// When there is nothing to rebuild, peers or a bucket are the better source, or a directory cannot be used. Also when
/// the data directory is empty although the old catalog lists files.
pub fn recover(config: &EngineConfig) -> Result<RecoveryReport> {
    rebuild(config, LocalStore::check_mounted)
}

/// Like [`recover`], but takes an empty data directory to mean that all files are lost.
///
/// # Errors
/// See [`recover`].
pub fn recover_without_files(config: &EngineConfig) -> Result<RecoveryReport> {
    rebuild(config, |_| Ok(()))
}

fn rebuild(
    config: &EngineConfig,
    check_mounted: fn(&LocalStore) -> Result<()>,
) -> Result<RecoveryReport> {
    let new_wal = is_mixed(&config.wal_dir)
        .then(|| old_wal::unmix(&config.wal_dir))
        .transpose()?;
    let wal_dir = new_wal.as_ref().map_or(&*config.wal_dir, Replacement::path);
    let wal = Arc::new(Wal::open(wal_dir, Arc::new(NoFaults))?);
    let mut old = OldCatalog::read(&config.meta_dir, &wal, new_wal.is_some())?;

    let store = LocalStore::open(&config.data_dir, Arc::new(NoFaults))?;
    let data = DataFiles::new(store, 0, 0);
    let listing = data.store().listing()?;
    check_need(config, &old, &listing)?;
    data.set_evicted(listing.evicted_files())?;
    if !old.files.is_empty() {
        check_mounted(data.store())?;
    }

    let mut policies = BTreeSet::new();
    if old.state == CatalogState::Intact {
        old.known_through = old.known_through.max(old_wal::newest_version(&wal)?);
        old.hide_tables(old_wal::dropped_tables(&wal, &old)?);
    } else {
        policies = old_wal::policies(&wal)?;
    }

    let found = FoundFiles::collect(&data, &listing, &old)?;
    let tables = found.tables.iter().map(|table| &table.name);
    policies.extend(tables.map(|name| (name.database.clone(), name.policy.clone())));
    let mut report = describe(found, &policies, old);

    if report.old_catalog == CatalogState::Lost {
        restore(config, &report.manifest)?;
    } else {
        let old_catalog = replace_catalog(config, &report.manifest)?;
        report.replaced.push(old_catalog);
    }

    // Until here, its lock has kept a node from starting.
    drop(wal);
    if let Some(new_wal) = new_wal {
        report.replaced.push(new_wal.swap()?);
    }
    Ok(report)
}

/// Fails if the node does better with the catalog that it has.
fn check_need(config: &EngineConfig, old: &OldCatalog, listing: &DirectoryListing) -> Result<()> {
    if old.state != CatalogState::Intact {
        return Ok(());
    }

    let files = old
        .files
        .keys()
        .filter(|path| listing.is_missing(path))
        .count();
    if files == 0 {
        let path = config.meta_dir.clone();
        return Err(StorageError::IntactCatalog { path });
    }
    if config.replication.is_some() {
        return Err(StorageError::PeersRecover { files });
    }
    Ok(())
}

/// Builds the new catalog's contents. `policies` has the database and the policy of all points.
fn describe(
    found: FoundFiles,
    policies: &BTreeSet<(String, String)>,
    old: OldCatalog,
) -> RecoveryReport {
    let files = found.tables.iter().flat_map(|table| &table.files);
    let newest_file = files.map(|file| file.max_version).max();
    let mut manifest = Manifest {
        format: MANIFEST_FORMAT,
        organization: Organization::default(),
        db_id: 0,
        lineage: None,
        database: None,
        taken_ns: 0,
        version: newest_file.unwrap_or_default(),
        databases: databases_from_policies(policies),
        users: Vec::new(),
        tombstones: Vec::new(),
        last_runs: Vec::new(),
        migration: None,
        tables: found.tables,
    };

    let old_catalog = old.state;
    let known = old.stored_names();
    old.add_to(&mut manifest);
    let guessed_defaults = manifest
        .databases
        .iter()
        .filter(|database| !known.contains(database.stored_name()))
        .map(|database| (database.name.clone(), database.default_policy.clone()))
        .collect();

    RecoveryReport {
        manifest,
        old_catalog,
        replaced: Vec::new(),
        given_up: found.given_up,
        left_out: found.left_out,
        unreadable: found.unreadable,
        new_checksums: found.new_checksums,
        guessed_defaults,
    }
}

/// Creates the databases that contain these (database, policy) pairs.
fn databases_from_policies(policies: &BTreeSet<(String, String)>) -> Vec<Database> {
    let mut databases: BTreeMap<&str, Database> = BTreeMap::new();
    for (database, policy) in policies {
        let database = databases.entry(database).or_insert_with(|| Database {
            name: database.clone(),
            default_policy: policy.clone(),
            ..Database::default()
        });
        database.policies.push(Policy {
            name: policy.clone(),
            ..Policy::autogen(Version::ZERO)
        });
        if policy == DEFAULT_POLICY {
            database.default_policy.clone_from(policy);
        }
    }
    databases.into_values().collect()
}

/// Returns the directory of the old catalog.
fn replace_catalog(config: &EngineConfig, manifest: &Manifest) -> Result<PathBuf> {
    let replacement = Replacement::begin(&config.meta_dir)?;
    let staging = EngineConfig {
        meta_dir: replacement.path().to_path_buf(),
        ..config.clone()
    };
    restore(&staging, manifest)?;

    // The node's earlier backups stay its own.
    let mut transaction = CatalogTransaction::default();
    transaction.put_lineage(manifest.lineage);
    Catalog::open(&staging.meta_dir, Arc::new(NoFaults))?.commit(transaction)?;
    replacement.swap()
}
