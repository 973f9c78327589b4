//! Reads what a rebuild can take from the old catalog: all that cannot be derived from data files.

use std::collections::{BTreeMap, HashSet};
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use super::old_wal::{OldWal, WalState};
use super::policies::OldestPoints;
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
use crate::damage::removals::Removals;
use crate::error::{Result, StorageError};
use crate::faults::NoFaults;
use crate::ids::{CatalogId, WalId};
use crate::kv::{is_mixed, use_newest_manifest};
use crate::series::keys::KeyBatch;
use crate::table::tombstone::DatabaseTombstone;
use crate::wal::WalSurvey;

/// The state in which a rebuild has found the catalog.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CatalogState {
    /// There was none, or one with which no node has started.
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
    /// It was read as a whole, and has all the transactions that the WAL has recorded of it.
    pub is_confirmed: bool,
    /// `None` if no node has started with it.
    pub wal_id: Option<WalId>,
    /// The WAL entries up to this one were in files.
    pub flushed: u64,
    /// A file with a later version is newer than the catalog.
    pub known_through: Version,
    lineage: Option<CatalogId>,
    pub tables: BTreeMap<TableName, Vec<ColumnDef>>,
    /// By their paths.
    pub files: BTreeMap<String, (TableName, FileEntry)>,
    /// The paths of the files that were replaced or dropped.
    pub garbage: HashSet<String>,
    /// The paths of the files that the node has found corrupt or missing.
    pub corrupt: HashSet<String>,
    databases: Vec<Database>,
    users: Vec<User>,
    organization: Organization,
    last_runs: Vec<LastRun>,
    migration: Option<Migration>,
    tombstones: Vec<(String, Tombstone)>,
    purged_tombstones: Vec<(String, Tombstone)>,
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
    pub fn read(meta_dir: &Path, wal: &OldWal) -> Result<Self> {
        if wal.state == WalState::Mixed || is_mixed(meta_dir) {
            return Self::salvage(meta_dir, &wal.survey);
        }

        match Self::read_intact(meta_dir, &wal.survey) {
            Ok(Some(old)) => Ok(old),
            Ok(None)
            | Err(StorageError::CorruptCatalog { .. } | StorageError::CorruptRecord { .. }) => {
                Self::salvage(meta_dir, &wal.survey)
            }
            Err(error) => Err(error),
        }
    }

    /// Returns `None` if the catalog lacks transactions.
    fn read_intact(meta_dir: &Path, wal: &WalSurvey) -> Result<Option<Self>> {
        // Opening it for writing would discard everything after a corrupt record.
        let missing = Catalog::read_checkpoint(meta_dir)?
            .and_then(|checkpoint| wal.missing_commits(checkpoint));
        if missing.is_some_and(|count| count > 0) {
            return Ok(None);
        }

        let mut old = Self::read_whole(meta_dir, wal)?;
        if old.lineage.is_some() || !old.databases.is_empty() {
            old.state = CatalogState::Intact;
        }
        Ok(Some(old))
    }

    fn read_whole(directory: &Path, wal: &WalSurvey) -> Result<Self> {
        let catalog = Catalog::open(directory, Arc::new(NoFaults))?;
        if let Err(error @ StorageError::NewerFormat { .. }) = catalog.check_format() {
            return Err(error);
        }

        let missing = catalog
            .checkpoint()
            .and_then(|checkpoint| wal.missing_commits(checkpoint));
        let mut old = Self {
            is_confirmed: missing == Some(0),
            ..Self::default()
        };
        old.load(&catalog)?;
        Ok(old)
    }

    fn salvage(meta_dir: &Path, wal: &WalSurvey) -> Result<Self> {
        let mut old = match Self::read_newest_state(meta_dir, wal)? {
            Some(old) => old,
            None => Self::repair(meta_dir)?,
        };
        old.state = CatalogState::Corrupt;
        Ok(old)
    }

    /// Reads the catalog by its newest MANIFEST. Returns `None` if a repair may find more.
    fn read_newest_state(meta_dir: &Path, wal: &WalSurvey) -> Result<Option<Self>> {
        if wal.knows_several_catalogs() {
            // A rebuilt catalog numbers its MANIFESTs anew.
            return Ok(None);
        }

        let copy = Scratch::copy_of(meta_dir)?;
        use_newest_manifest(copy.path())
            .map_err(|error| StorageError::io("cannot use", copy.path(), error))?;
        if is_mixed(copy.path()) {
            // The archive has overwritten that MANIFEST too.
            return Ok(None);
        }

        match Self::read_whole(copy.path(), wal) {
            Ok(old) => {
                let is_later_state = is_mixed(meta_dir) && !old.databases.is_empty();
                Ok((old.is_confirmed || is_later_state).then_some(old))
            }
            Err(error @ StorageError::NewerFormat { .. }) => Err(error),
            Err(error) => {
                tracing::debug!(%error, "the newest MANIFEST of the catalog is not usable");
                Ok(None)
            }
        }
    }

    /// Takes the records of all files. An outdated record may win, since RocksDB's compactions forget their order.
    fn repair(meta_dir: &Path) -> Result<Self> {
        let copy = Scratch::copy_of(meta_dir)?;
        let mut old = Self::default();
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
        self.wal_id = catalog.identity()?.map(|identity| identity.wal_id);

        let corruptions = catalog.corruptions()?;
        self.corrupt = corruptions.into_iter().map(|(path, _)| path).collect();
        self.purged_tombstones = catalog.purged_tombstones()?;
        Ok(())
    }

    /// Returns true if any record may be missing or outdated.
    pub fn is_doubtful(&self) -> bool {
        self.state == CatalogState::Corrupt && !self.is_confirmed
    }

    /// Returns true if no node has run with it since it was restored or rebuilt.
    pub fn is_unused(&self) -> bool {
        self.wal_id.is_none() && self.flushed == 0
    }

    pub fn names_another_wal(&self, wal: &WalSurvey) -> bool {
        self.wal_id.is_some_and(|id| !wal.has_id(id))
    }

    /// The positions whose entries are neither in the catalog's files nor in its WAL.
    pub fn holes(&self, wal: &WalSurvey) -> Vec<RangeInclusive<u64>> {
        if self.wal_id.is_none_or(|id| wal.has_another_id(id)) {
            return Vec::new();
        }

        // Until its first flush, a rebuilt catalog does not know which entries its files have.
        let is_just_rebuilt = self.flushed == 0 && !self.files.is_empty();
        let mut holes = wal.holes(self.flushed);
        holes.retain(|hole| !is_just_rebuilt || *hole.start() > 1);
        holes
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

    /// Returns true if a file that the catalog does not list seems to belong to something that was dropped. That
    /// only holds for a file from the history of this catalog.
    pub fn is_dropped(&self, table: &TableName, file: &FileEntry) -> bool {
        // The versions of migrated values, and those of the earliest files, are no times.
        let is_older_than =
            |policy: &Policy| (Version::ABOVE_MIGRATED..policy.created).contains(&file.max_version);
        if self.policy(table).is_some_and(is_older_than) {
            return true;
        }

        self.state == CatalogState::Intact
            && file.max_version <= self.known_through
            && !self.tables.contains_key(table)
    }

    /// Gives up the tombstones that would delete files from before their policy was created. Whoever deleted could not
    /// see those points.
    pub fn spare_earlier_history(
        &mut self,
        taken_in: &BTreeMap<TableName, OldestPoints>,
    ) -> Result<()> {
        let tables: Vec<&TableName> = taken_in
            .iter()
            .filter(|(table, oldest)| {
                self.policy(table)
                    .is_some_and(|policy| oldest.version < policy.created)
            })
            .map(|(table, _)| table)
            .collect();

        for (database, tombstone) in std::mem::take(&mut self.tombstones) {
            let scope = DatabaseTombstone::new(tombstone.clone())?;
            let is_affected =
                |table: &&TableName| table.database == database && scope.applies_to_table(table);
            if !tables.iter().any(is_affected) {
                self.tombstones.push((database, tombstone));
            }
        }
        Ok(())
    }

    pub fn removals(&self) -> Result<Removals> {
        Removals::new(self.tombstones.clone(), self.purged_tombstones.clone())
    }

    /// A sequence number that no tombstone has, and that no file counts as applied.
    fn next_seq(&self) -> u64 {
        let tombstones = self.tombstones.iter().map(|(_, tombstone)| tombstone.seq);
        let applied = self.files.values().map(|(_, file)| file.clean_seq);
        tombstones.chain(applied).max().unwrap_or(0) + 1
    }

    /// Puts the purged tombstones into force again, because the next start replays the entries that they hide.
    pub fn reinstate_purged_tombstones(&mut self) {
        let mut purged = std::mem::take(&mut self.purged_tombstones);
        purged.retain(|(database, tombstone)| self.may_reinstate(database, tombstone));

        // A tombstone keeps its number, by which the files show that they are clean, unless a later one has got that.
        let mut used_seqs: HashSet<u64> = self.tombstones.iter().map(|(_, it)| it.seq).collect();
        let after_purged = purged.iter().map(|(_, tombstone)| tombstone.seq + 1);
        let mut free_seq = after_purged.fold(self.next_seq(), u64::max);
        for (database, mut tombstone) in purged {
            if !used_seqs.insert(tombstone.seq) {
                tombstone.seq = free_seq;
                free_seq += 1;
            }
            self.tombstones.push((database, tombstone));
        }
    }

    fn may_reinstate(&self, stored_name: &str, tombstone: &Tombstone) -> bool {
        // A later migration has written with lower versions, and has exempted them only from the tombstones in force.
        let precedes_migration = self
            .migration
            .as_ref()
            .is_some_and(|migration| tombstone.version < migration.opened);
        let policy = tombstone.policy.as_deref();
        let has_its_policy = self.databases.iter().any(|database| {
            database.stored_name() == stored_name
                && policy.is_none_or(|name| database.policy(Some(name)).is_ok())
        });

        has_its_policy && !precedes_migration
    }

    /// Adds a tombstone for each table that hides its values up to a version.
    pub fn hide_tables(&mut self, tables: BTreeMap<TableName, Version>) {
        for (seq, (table, newest)) in (self.next_seq()..).zip(tables) {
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
                part: None,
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
