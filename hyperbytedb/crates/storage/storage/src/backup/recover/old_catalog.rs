//! Reads what a rebuild can take from the old catalog: all that cannot be derived from data files.

use std::collections::{BTreeMap, HashSet};
use std::path::Path;
use std::sync::Arc;

use super::replacement::Scratch;
use crate::backup::Manifest;
use crate::catalog::database::{Database, Policy};
use crate::catalog::file::FileEntry;
use crate::catalog::migration::Migration;
use crate::catalog::names::unused_name;
use crate::catalog::organization::Organization;
use crate::catalog::record::{
    ColumnDef, LastRun, MeasurementScope, SeriesPredicate, TableName, Tombstone, User,
};
use crate::catalog::{Catalog, CatalogVisitor, TableRecord};
use crate::clock::Version;
use crate::error::{Result, StorageError};
use crate::faults::NoFaults;
use crate::kv::is_mixed;
use crate::series::load::KeyBatch;
use crate::wal::Wal;

/// The state in which a rebuild has found the catalog.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CatalogState {
    /// There was none, or one without databases.
    #[default]
    Lost,
    /// It may lack any record, or have outdated ones.
    Corrupt,
    /// What it lacks was dropped, or is newer than the WAL too.
    Intact,
}

#[derive(Default)]
pub(super) struct OldCatalog {
    pub state: CatalogState,
    /// The WAL entries up to this one were in files.
    pub flushed: u64,
    /// A file with a later version is newer than the catalog.
    pub known_through: Version,
    lineage: Option<u64>,
    pub tables: BTreeMap<TableName, Vec<ColumnDef>>,
    /// By their paths.
    pub files: BTreeMap<String, (TableName, FileEntry)>,
    /// The paths of the files that were replaced or dropped.
    pub garbage: HashSet<String>,
    databases: Vec<Database>,
    users: Vec<User>,
    organization: Organization,
    last_runs: Vec<LastRun>,
    migration: Option<Migration>,
    tombstones: Vec<(String, Tombstone)>,
}

impl CatalogVisitor for OldCatalog {
    fn visit_table(&mut self, table: TableName, record: TableRecord) -> Result<()> {
        self.tables.insert(table, record.columns);
        Ok(())
    }

    fn visit_series(&mut self, _: TableName, _: &mut dyn Iterator<Item = KeyBatch>) -> Result<()> {
        Ok(())
    }

    fn visit_file(&mut self, table: TableName, file: FileEntry) -> Result<()> {
        self.files.insert(file.path.clone(), (table, file));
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

impl OldCatalog {
    /// Reads as much as possible. A catalog beside a WAL that was mixed is from the same archive, and so is not trusted.
    ///
    /// # Errors
    /// When the catalog cannot be read for another reason than corruption.
    pub fn read(meta_dir: &Path, wal: &Arc<Wal>, was_wal_mixed: bool) -> Result<Self> {
        if was_wal_mixed || is_mixed(meta_dir) {
            return Self::salvage(meta_dir);
        }

        match Self::read_intact(meta_dir, wal) {
            Err(StorageError::CorruptCatalog { .. } | StorageError::CorruptRecord { .. }) => {
                Self::salvage(meta_dir)
            }
            result => result,
        }
    }

    fn read_intact(meta_dir: &Path, wal: &Arc<Wal>) -> Result<Self> {
        let catalog = Catalog::open_with_wal(meta_dir, wal, Arc::new(NoFaults))?;
        if let Err(error @ StorageError::NewerFormat { .. }) = catalog.check_format() {
            return Err(error);
        }

        let mut old = Self::default();
        old.load(&catalog)?;
        if !old.databases.is_empty() {
            old.state = CatalogState::Intact;
        }
        Ok(old)
    }

    fn salvage(meta_dir: &Path) -> Result<Self> {
        let copy = Scratch::copy_of(meta_dir)?;
        let mut old = Self {
            state: CatalogState::Corrupt,
            ..Self::default()
        };
        if let Err(error) = Catalog::repair(copy.path()).and_then(|catalog| old.load(&catalog)) {
            tracing::warn!(%error, "the corrupt catalog is only partly readable");
        }
        Ok(old)
    }

    fn load(&mut self, catalog: &Catalog) -> Result<()> {
        self.databases = catalog.databases()?;
        self.users = catalog.users()?;
        self.last_runs = catalog.last_runs()?;
        self.migration = catalog.migration()?;
        catalog.visit(self)?;
        self.organization = catalog.organization()?;
        self.lineage = catalog.lineage()?;

        let position = catalog.flush_position()?;
        self.flushed = position.flushed;
        self.known_through = position.version;
        Ok(())
    }

    pub fn stored_names(&self) -> HashSet<String> {
        let names = self.databases.iter().map(Database::stored_name);
        names.map(str::to_string).collect()
    }

    fn policy(&self, table: &TableName) -> Option<&Policy> {
        self.databases
            .iter()
            .find(|database| database.stored_name() == table.database)?
            .policy(Some(&table.policy))
            .ok()
    }

    /// Returns true if a file that the catalog does not list seems to belong to something that was dropped.
    pub fn is_dropped(&self, table: &TableName, file: &FileEntry) -> bool {
        // The versions of migrated values, and those of the earliest files, are no times.
        let is_older_than =
            |policy: &Policy| (Version::ABOVE_MIGRATED..policy.created).contains(&file.max_version);
        if self.policy(table).is_some_and(is_older_than) {
            return true;
        }
        if self.state != CatalogState::Intact || file.max_version > self.known_through {
            return false;
        }

        let Some(columns) = self.tables.get(table) else {
            return true;
        };
        // Only a field that was dropped gives up the name of its column.
        file.columns.iter().any(|stored| {
            let is_successor =
                |column: &ColumnDef| column.physical == stored.physical && column != stored;
            columns.iter().any(is_successor)
        })
    }

    /// Adds a tombstone for each table that hides its values up to a version.
    pub fn hide_tables(&mut self, tables: BTreeMap<TableName, Version>) {
        let tombstones = self.tombstones.iter().map(|(_, tombstone)| tombstone.seq);
        let applied = self.files.values().map(|(_, file)| file.clean_seq);
        let last_seq = tombstones.chain(applied).max().unwrap_or(0);

        for (seq, (table, newest)) in (last_seq + 1..).zip(tables) {
            // The replay skips the entries of a dropped policy by itself.
            if self.policy(&table).is_none() {
                continue;
            }
            let tombstone = Tombstone {
                version: Version(newest.0.saturating_add(1)),
                floor: Version::ZERO,
                policy: Some(table.policy),
                measurements: MeasurementScope::One(table.measurement),
                renamed: BTreeMap::new(),
                series: SeriesPredicate::All,
                min_time: i64::MIN,
                max_time: i64::MAX,
                seq,
                wal_position: 0,
            };
            self.tombstones.push((table.database, tombstone));
        }
    }

    /// Replaces the defaults inferred from data files with the salvaged records.
    pub fn add_to(self, manifest: &mut Manifest) {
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

        manifest.version = manifest.version.max(self.known_through);
        manifest.lineage = self.lineage;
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
