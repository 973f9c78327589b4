//! Rebuilds the catalog of a stopped node from its data files, its WAL, and whatever its old catalog still says.
//!
//! It deletes nothing. A file that it does not take in gets a suffix, unless other files have its points, and a store
//! that it replaces stays in a subdirectory. The stores change only at the end, so a failed attempt can be repeated.

mod columns;
mod corrupt_files;
mod file_entry;
mod files;
mod old_catalog;
mod old_wal;
mod policies;
mod replacement;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;

use self::corrupt_files::CorruptFiles;
use self::files::FoundFiles;
pub(super) use self::files::UNREADABLE_SUFFIX;
pub use self::old_catalog::CatalogState;
use self::old_catalog::OldCatalog;
use self::old_wal::OldWal;
pub use self::old_wal::WalState;
pub use self::policies::LiftedDuration;
use self::policies::OldestByPolicy;
pub use self::replacement::create_numbered_directory;
use self::replacement::{Replacement, undo_interrupted_swap};
use super::restore::write_rebuilt_catalog;
use super::{MANIFEST_FORMAT, Manifest, ManifestTable};
use crate::catalog::database::{DEFAULT_POLICY, Database, Policy};
use crate::catalog::file::FileEntry;
use crate::catalog::organization::Organization;
use crate::catalog::record::TableName;
use crate::catalog::{Catalog, CatalogTransaction};
use crate::clock::{SystemClock, Version, WallClock};
use crate::config::EngineConfig;
use crate::error::{RepairSource, Result, StorageError};
use crate::faults::NoFaults;
use crate::files::{DirectoryListing, LocalStore};
use crate::ids::CatalogId;
use crate::parquet::access::DataFiles;

/// The result of rebuilding a catalog.
#[derive(Debug)]
pub struct RecoveryReport {
    /// The contents of the new catalog.
    pub manifest: Manifest,
    pub old_catalog: CatalogState,
    /// The records of the old catalog may be outdated, since the WAL has not confirmed them.
    pub is_doubtful: bool,
    pub old_wal: WalState,
    /// The WAL has entries, and is not the one that the old catalog named.
    pub is_wal_foreign: bool,
    /// The positions whose entries are neither in the WAL nor in a file of the old catalog.
    pub holes: Vec<RangeInclusive<u64>>,
    /// The stored names of the tables with files that the old catalog did not list.
    pub taken_in: Vec<TableName>,
    pub lifted_durations: Vec<LiftedDuration>,
    /// The directories that hold the stores which were replaced.
    pub replaced: Vec<PathBuf>,
    /// The missing files of the old catalog. Other files or the WAL may have their points.
    pub given_up: Vec<String>,
    /// The new paths of the files whose database, policy, measurement or field seems to have been dropped, or whose
    /// columns do not fit their table.
    pub left_out: Vec<String>,
    /// The new paths of unreadable files, with the reasons.
    pub unreadable: Vec<(PathBuf, String)>,
    /// The number of files whose checksums the old catalog did not have.
    pub new_checksums: usize,
    /// Each database that the old catalog did not have, with the policy that has become its default.
    pub guessed_defaults: Vec<(String, String)>,
}

/// Rebuilds a catalog that is lost or corrupt, whose files are missing, or that does not fit the WAL. It also takes
/// in orphans, and drops the corrupt files whose points the WAL or other files have. Points that were deleted may return.
///
/// # Errors
/// When there is nothing to rebuild, peers or a bucket are the better source, or a directory cannot be used. Also when
/// the data directory has none of the old catalog's files.
pub fn recover(config: &EngineConfig) -> Result<RecoveryReport> {
    rebuild(config, false)
}

/// Like [`recover`], but may give up all files of the old catalog.
///
/// # Errors
/// See [`recover`].
pub fn recover_without_files(config: &EngineConfig) -> Result<RecoveryReport> {
    rebuild(config, true)
}

fn rebuild(config: &EngineConfig, may_give_up_all: bool) -> Result<RecoveryReport> {
    undo_interrupted_swap(&config.meta_dir)?;
    undo_interrupted_swap(&config.wal_dir)?;

    let wal = OldWal::open(config)?;
    let mut old = OldCatalog::read(&config.meta_dir, &wal)?;

    let store = LocalStore::open(&config.data_dir, Arc::new(NoFaults))?;
    let data = DataFiles::new(store, 0, 0);
    let mut listing = data.store().listing()?;
    listing.adopt_spellings(old.files.keys().chain(&old.garbage).map(String::as_str));
    listing.check_readable(old.files.keys().map(String::as_str))?;

    let entries = unknown_entries(&wal, &old)?;
    let corrupt = match config.replication {
        None => CorruptFiles::find(&data, &listing, &old, &wal.wal)?,
        // A member fetches the points of a corrupt file from its peers.
        Some(_) => CorruptFiles::default(),
    };
    check_need(config, &old, &wal, &entries, &listing, &corrupt)?;
    data.set_evicted(listing.evicted_files())?;

    let files = old.files.len();
    if files > 0 && !may_give_up_all && files::missing_files(&listing, &old).len() == files {
        let repair = RepairSource::new(config.replication.is_some(), false);
        data.store().check_mounted(repair)?;
        let path = config.data_dir.clone();
        return Err(StorageError::AllFilesMissing {
            path,
            files,
            repair,
        });
    }

    let wal_version = wal.survey.newest_version;
    let mut dropped = BTreeMap::new();
    let shares_positions = wal.state == WalState::Intact && !old.names_another_wal(&wal.survey);
    if old.state == CatalogState::Intact && shares_positions {
        old.known_through = old.known_through.max(wal_version);
        dropped = old_wal::dropped_tables(&wal.wal, &old)?;
    }

    let mut found = FoundFiles::collect(&data, &listing, &old, &corrupt.covered)?;
    // A tombstone would also delete the files that were just taken in.
    dropped.retain(|table, _| !found.taken_in.contains_key(table));
    old.reinstate_purged_tombstones();
    old.hide_tables(dropped);
    old.spare_earlier_history(&found.taken_in)?;

    let garbage = std::mem::take(&mut found.garbage);
    let mut report = describe(found, entries, &wal, old);
    // Otherwise a second rebuild would take the entries of a dropped policy for those of a new one.
    report.manifest.version = report.manifest.version.max(wal_version);

    if report.old_catalog == CatalogState::Lost {
        write_rebuilt_catalog(config, &report.manifest)?;
    } else {
        let old_catalog = replace_catalog(config, &report.manifest, garbage)?;
        report.replaced.push(old_catalog);
    }

    report.replaced.extend(wal.close()?);
    Ok(report)
}

/// Fails if the node does better with the catalog that it has.
fn check_need(
    config: &EngineConfig,
    old: &OldCatalog,
    wal: &OldWal,
    entries: &OldestByPolicy,
    listing: &DirectoryListing,
    corrupt: &CorruptFiles,
) -> Result<()> {
    let has_peers = config.replication.is_some();
    let is_wal_refused = wal.state != WalState::Intact || !has_peers && is_foreign(wal, old);
    if old.state != CatalogState::Intact || is_wal_refused {
        return Ok(());
    }

    let missing = old
        .files
        .keys()
        .filter(|path| listing.is_missing(path))
        .count();
    match (missing, files::count_orphans(listing, old)) {
        (0, 0) if old.is_unused() && !entries.is_empty() => Ok(()),
        (0, 0) if !corrupt.covered.is_empty() => Ok(()),
        (0, 0) if corrupt.uncovered_count > 0 => Err(StorageError::CorruptFilesNeedRepair {
            files: corrupt.uncovered_count,
        }),
        (0, 0) => Err(StorageError::IntactCatalog {
            path: config.meta_dir.clone(),
        }),
        (0, files) if has_peers || !listing.evicted_files().is_empty() => {
            Err(StorageError::OrphansNeedMerge {
                files,
                data_dir: config.data_dir.clone(),
            })
        }
        (files, _) if has_peers => Err(StorageError::PeersRecover { files }),
        _ => Ok(()),
    }
}

fn is_foreign(wal: &OldWal, old: &OldCatalog) -> bool {
    wal.survey.has_entries() && old.names_another_wal(&wal.survey)
}

/// A WAL that has only been away for a while still confirms its catalog, which knows what was dropped since.
fn is_from_another_catalog(wal: &OldWal, old: &OldCatalog) -> bool {
    !old.is_confirmed && old.wal_id.is_some_and(|id| wal.survey.has_another_id(id))
}

/// The points in the WAL whose policies the old catalog may lack, although they were not dropped.
fn unknown_entries(wal: &OldWal, old: &OldCatalog) -> Result<OldestByPolicy> {
    if old.state != CatalogState::Intact || is_from_another_catalog(wal, old) {
        old_wal::policies(&wal.wal, None)
    } else if old.is_unused() {
        // A WAL that has outlived its catalog was copied beside a restored one.
        old_wal::policies(&wal.wal, Some(old.known_through))
    } else {
        Ok(BTreeMap::new())
    }
}

/// Adds the files that the old catalog did not list to the points of the WAL.
fn with_new_files(mut points: OldestByPolicy, found: &FoundFiles) -> OldestByPolicy {
    for (table, oldest) in &found.taken_in {
        oldest.add_to(&mut points, (table.database.clone(), table.policy.clone()));
    }
    points
}

/// Builds the new catalog's contents.
fn describe(
    found: FoundFiles,
    entries: OldestByPolicy,
    wal: &OldWal,
    old: OldCatalog,
) -> RecoveryReport {
    let is_wal_foreign = is_foreign(wal, &old);
    let new_points = with_new_files(entries, &found);
    // In its own WAL, the entries from before a policy was created are those of a dropped one.
    let foreign_points = if is_from_another_catalog(wal, &old) {
        new_points.clone()
    } else {
        with_new_files(BTreeMap::new(), &found)
    };
    let mut manifest = infer_manifest(found.tables, new_points.keys().cloned().collect());

    let old_catalog = old.state;
    let is_doubtful = old.is_doubtful();
    let holes = old.holes(&wal.survey);
    let known = old.stored_names();
    old.add_to(&mut manifest);

    let databases = &mut manifest.databases;
    for database in databases.iter_mut() {
        policies::date_back(database, &foreign_points);
    }
    let lifted_durations =
        policies::lift_durations(databases, is_doubtful, &new_points, SystemClock.now_ns());
    let guessed_defaults = databases
        .iter()
        .filter(|database| !known.contains(database.stored_name()))
        .map(|database| (database.name.clone(), database.default_policy.clone()))
        .collect();

    RecoveryReport {
        manifest,
        old_catalog,
        is_doubtful,
        old_wal: wal.state,
        is_wal_foreign,
        holes,
        taken_in: found.taken_in.into_keys().collect(),
        lifted_durations,
        replaced: Vec::new(),
        given_up: found.given_up,
        left_out: found.left_out,
        unreadable: found.unreadable,
        new_checksums: found.new_checksums,
        guessed_defaults,
    }
}

/// What follows from the files, and from the (database, policy) pairs of the WAL.
fn infer_manifest(
    tables: Vec<ManifestTable>,
    mut policies: BTreeSet<(String, String)>,
) -> Manifest {
    let names = tables.iter().map(|table| &table.name);
    policies.extend(names.map(|name| (name.database.clone(), name.policy.clone())));

    let files = tables.iter().flat_map(|table| &table.files);
    let newest_file = files.map(|file| file.max_version).max();
    Manifest {
        format: MANIFEST_FORMAT,
        organization: Organization::default(),
        catalog_id: CatalogId::UNKNOWN,
        lineage: None,
        database: None,
        taken_ns: 0,
        version: newest_file.unwrap_or_default(),
        databases: databases_from_policies(&policies),
        users: Vec::new(),
        tombstones: Vec::new(),
        last_runs: Vec::new(),
        migration: None,
        tables,
        is_in_initial_sync: false,
        is_secured: false,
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
fn replace_catalog(
    config: &EngineConfig,
    manifest: &Manifest,
    garbage: Vec<String>,
) -> Result<PathBuf> {
    let replacement = Replacement::begin(&config.meta_dir)?;
    let staging = EngineConfig {
        meta_dir: replacement.path().to_path_buf(),
        ..config.clone()
    };
    write_rebuilt_catalog(&staging, manifest)?;

    // The node's earlier backups stay its own.
    let mut transaction = CatalogTransaction::default();
    transaction.put_lineage(manifest.lineage);
    // Without their records, these would be orphans that stay for good.
    for path in garbage {
        transaction.mark_garbage(&FileEntry {
            path,
            ..FileEntry::default()
        });
    }
    Catalog::open(&staging.meta_dir, Arc::new(NoFaults))?.commit(transaction)?;
    replacement.swap()
}
