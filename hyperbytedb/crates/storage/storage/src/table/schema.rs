//! The schema: databases with their tables and deletes, and users.
//!
//! Public methods take user-visible names. The tombstone methods, and those documented as such, take stored names (see
//! `catalog::names`).

mod buckets;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use self::buckets::BucketIndex;
use crate::catalog::database::Database;
use crate::catalog::migration::Migration;
use crate::catalog::organization::Organization;
use crate::catalog::pin::DatabasePin;
use crate::catalog::record::{
    MeasurementScope, PolicyName, SeriesPredicate, TableName, TombstoneKind, User,
};
use crate::error::{MigrationError, Result, StorageError};
use crate::series::memory::SeriesBytes;
use crate::table::Table;
use crate::table::tombstone::DatabaseTombstone;
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};

/// How long the time of a rename is remembered. It must be longer than any statement runs.
const RENAME_RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);

/// All databases and tables, behind the engine's lock.
#[derive(Default)]
pub struct Schema {
    pub databases: BTreeMap<String, Database>,
    /// In the order in which they were created.
    pub users: Vec<User>,
    /// The open migration, or the last one.
    pub migration: Option<Migration>,
    pub organization: Organization,
    bucket_index: BucketIndex,
    /// The last runs of continuous queries, in nanoseconds since 1970, by database and name.
    pub last_runs: BTreeMap<(String, String), i64>,
    /// Keyed by the stored names of the database, the measurement and the policy, in that order.
    tables: HashMap<String, BTreeMap<String, BTreeMap<String, Arc<Table>>>>,
    /// The memory of the series of all `tables`.
    pub(crate) series_bytes: SeriesBytes,
    /// Keyed by the stored name of the database.
    tombstones: HashMap<String, Vec<Arc<DatabaseTombstone>>>,
    /// The time of the last rename to or from each name.
    renamed_at: HashMap<Arc<TableName>, Instant>,
    /// The size of `renamed_at` when old entries were last removed.
    len_after_prune: usize,
    generation: u64,
}

/// The lock of the schema, which counts its changes.
#[derive(Default)]
pub(crate) struct SchemaLock(RwLock<Schema>);

impl SchemaLock {
    pub fn read(&self) -> RwLockReadGuard<'_, Schema> {
        self.0.read()
    }

    pub fn try_read_for(&self, timeout: Duration) -> Option<RwLockReadGuard<'_, Schema>> {
        self.0.try_read_for(timeout)
    }

    pub fn replace(&self, schema: Schema) {
        let mut current = self.write();
        *current = Schema {
            generation: current.generation,
            ..schema
        };
    }

    pub fn write(&self) -> RwLockWriteGuard<'_, Schema> {
        static GENERATIONS: AtomicU64 = AtomicU64::new(1);
        let mut schema = self.0.write();
        schema.generation = GENERATIONS.fetch_add(1, Ordering::Relaxed);
        schema
    }
}

impl Schema {
    /// A number that stays the same only while the schema does, so that what is derived from it can be kept. `None` for
    /// a schema outside an engine.
    #[must_use]
    pub fn generation(&self) -> Option<u64> {
        Some(self.generation).filter(|generation| *generation > 0)
    }

    /// # Errors
    /// When there is no such database.
    pub fn database(&self, name: &str) -> Result<&Database> {
        self.databases
            .get(name)
            .ok_or_else(|| StorageError::DatabaseNotFound(name.to_string()))
    }

    /// The database with a stored name.
    #[must_use]
    pub fn stored_database(&self, stored_name: &str) -> Option<&Database> {
        let mut databases = self
            .databases
            .get(stored_name)
            .into_iter()
            .chain(self.databases.values());
        databases.find(|database| database.stored_name() == stored_name)
    }

    /// Resolves the database name of a write. If no database has that name, uses one that was recently renamed from it.
    ///
    /// # Errors
    /// When there is no such database.
    pub fn write_target(&self, name: &str, now_ns: i64) -> Result<&Database> {
        self.database(name).or_else(|not_found| {
            let had_name = |database: &&Database| {
                database
                    .old_names
                    .get(name)
                    .is_some_and(|until| now_ns < *until)
            };
            self.databases.values().find(had_name).ok_or(not_found)
        })
    }

    /// Checks that a name has referred to the same table since the given instant. A statement that looks up a name
    /// several times would otherwise mistake a rename for the end of the data.
    ///
    /// # Errors
    /// When a table has been renamed to or from the name since then.
    pub fn check_not_renamed(&self, name: &TableName, since: Instant) -> Result<()> {
        match self.renamed_at.get(name) {
            Some(renamed_at) if *renamed_at > since => {
                Err(StorageError::ConcurrentRename(name.measurement.clone()))
            }
            _ => Ok(()),
        }
    }

    /// Pins the database that a name denotes now.
    #[must_use]
    pub fn pin(&self, name: &str) -> DatabasePin {
        DatabasePin::new(name, self.databases.get(name))
    }

    /// # Errors
    /// When the name no longer denotes the pinned database.
    pub fn check_pin(&self, pin: &DatabasePin) -> Result<()> {
        if pin.matches(self.databases.get(&pin.name)) {
            Ok(())
        } else {
            Err(StorageError::DatabaseReplaced(pin.name.clone()))
        }
    }

    /// Adds or replaces the record of a database.
    pub(crate) fn set_database(&mut self, database: Database) {
        let now = Instant::now();
        for table in self.tables_affected_by(&database) {
            let old_name = table.name();
            table.sync_with_database(&database);
            if table.name() != old_name {
                self.renamed_at
                    .extend([(old_name, now), (table.name(), now)]);
            }
        }
        if self.renamed_at.len() > 2 * self.len_after_prune {
            self.renamed_at
                .retain(|_, renamed_at| now - *renamed_at < RENAME_RETENTION);
            self.len_after_prune = self.renamed_at.len();
        }
        self.index_buckets(&database);
        self.databases.insert(database.name.clone(), database);
    }

    /// The tables whose name or declared types may change when `database` replaces the current record.
    fn tables_affected_by(&self, database: &Database) -> Vec<Arc<Table>> {
        let stored_name = database.stored_name();
        let Some(previous) = self.databases.get(&database.name) else {
            return self.stored_tables(stored_name).cloned().collect();
        };
        let old_types = &previous.declared_types;
        let new_types = &database.declared_types;
        let retyped = old_types.keys().chain(new_types.keys());
        let retyped = retyped.filter(|name| old_types.get(*name) != new_types.get(*name));
        let names = &database.measurement_names;
        let renamed = names.affected_from(previous.measurement_names.len());
        let tables = renamed
            .chain(retyped.cloned())
            .filter_map(|measurement| self.tables.get(stored_name)?.get(&measurement));
        tables.flat_map(BTreeMap::values).cloned().collect()
    }

    #[must_use]
    pub fn table(&self, name: &TableName) -> Option<&Arc<Table>> {
        self.find_table(name.policy_name(), &name.measurement)
    }

    /// As [`Schema::table`], but takes the parts of the name separately.
    #[must_use]
    pub fn find_table(&self, name: PolicyName<'_>, measurement: &str) -> Option<&Arc<Table>> {
        self.tables_by_policy(name.database, measurement)?
            .get(name.policy)
    }

    /// A stand-in for a table that does not exist yet, with the types that are declared for its stored name.
    pub(crate) fn empty_table(&self, stored_name: TableName) -> Table {
        let database = self.stored_database(&stored_name.database);
        let table = Table::dropped(stored_name);
        if let Some(database) = database {
            table.sync_with_database(database);
        }
        table
    }

    /// The table with a stored name.
    pub(crate) fn stored_table(&self, stored_name: &TableName) -> Option<&Arc<Table>> {
        self.find_stored_table(stored_name.policy_name(), &stored_name.measurement)
    }

    /// As [`Schema::stored_table`], but takes the parts of the name separately.
    pub(crate) fn find_stored_table(
        &self,
        name: PolicyName<'_>,
        measurement: &str,
    ) -> Option<&Arc<Table>> {
        self.tables
            .get(name.database)?
            .get(measurement)?
            .get(name.policy)
    }

    fn tables_by_policy(
        &self,
        database: &str,
        measurement: &str,
    ) -> Option<&BTreeMap<String, Arc<Table>>> {
        let database = self.databases.get(database)?;
        let measurement = database.measurement_names.stored(measurement);
        self.tables.get(database.stored_name())?.get(measurement)
    }

    /// # Errors
    /// When there is no such user.
    pub fn user(&self, name: &str) -> Result<&User> {
        self.users
            .iter()
            .find(|user| user.name == name)
            .ok_or(StorageError::UserNotFound)
    }

    #[must_use]
    pub fn user_by_id(&self, id: crate::ResourceId) -> Option<&User> {
        self.users.iter().find(|user| user.id() == id)
    }

    /// The user that stands for the login for 1.x clients with this name.
    #[must_use]
    pub fn user_by_login_name(&self, name: &str) -> Option<&User> {
        let mut users = self.users.iter();
        users.find(|user| user.login.as_ref().is_some_and(|login| login.name == name))
    }

    /// Returns false for a login for 1.x clients that is inactive or has lost its owner.
    #[must_use]
    pub fn may_log_in(&self, user: &User) -> bool {
        let login = user.login.as_ref();
        login.is_none_or(|login| login.is_active && self.user_by_id(login.owner).is_some())
    }

    /// # Errors
    /// When no migration is open.
    pub fn open_migration(&self) -> Result<&Migration> {
        let migration = self.migration.as_ref();
        let open = migration.filter(|migration| migration.is_open());
        open.ok_or(StorageError::Migration(MigrationError::NotOpen))
    }

    /// The names of all databases but those that the node fills by itself.
    pub(crate) fn user_databases(&self) -> impl Iterator<Item = &str> {
        self.databases
            .keys()
            .map(String::as_str)
            .filter(|name| !system_databases::ALL.contains(name))
    }

    /// The tables in which users have stored points.
    pub fn tables_with_points(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.user_databases()
            .flat_map(|name| self.database_tables(name))
            .filter(|table| table.series_count() > 0)
    }

    /// Returns true if a policy may have points that were written by clients, not copied by the last migration.
    #[must_use]
    pub fn has_client_points(&self, database: &str, policy: &str) -> bool {
        let range = self.migration.as_ref().map(Migration::versions);
        let mut tables = self
            .database_tables(database)
            .filter(|table| table.policy() == policy);
        tables.any(|table| {
            let inner = table.read();
            let mut sources = inner.source_bounds();
            sources.any(|(_, (oldest, newest))| {
                range.is_none_or(|range| !range.contains(oldest) || !range.contains(newest))
            })
        })
    }

    /// Returns true if any user is an admin.
    #[must_use]
    pub fn has_admin(&self) -> bool {
        self.users.iter().any(|user| user.admin)
    }

    /// # Errors
    /// When the user is the only admin.
    pub fn check_not_last_admin(&self, name: &str) -> Result<()> {
        let mut admins = self.users.iter().filter(|user| user.admin);
        match (admins.next(), admins.next()) {
            (Some(admin), None) if admin.name == name => Err(StorageError::LastAdmin(name.into())),
            _ => Ok(()),
        }
    }

    /// Returns true if there is a continuous query with that name.
    #[must_use]
    pub fn has_continuous_query(&self, database: &str, name: &str) -> bool {
        let database = self.databases.get(database);
        database.is_some_and(|database| {
            let mut queries = database.continuous_queries.iter();
            queries.any(|query| query.name == name)
        })
    }

    /// Forgets the last runs of queries that no longer exist.
    pub fn prune_last_runs(&mut self) {
        let mut runs = std::mem::take(&mut self.last_runs);
        runs.retain(|(database, name), _| self.has_continuous_query(database, name));
        self.last_runs = runs;
    }

    /// The table with a stored name, created if necessary. A new table gets the tombstones of its database.
    pub(crate) fn get_or_create_table(&mut self, stored_name: &TableName) -> Arc<Table> {
        if let Some(table) = self.stored_table(stored_name) {
            return table.clone();
        }
        let table = Arc::new(Table::new(stored_name.clone()));
        table
            .write()
            .series
            .count_in(Some(self.series_bytes.clone()));
        if let Some(database) = self.stored_database(&stored_name.database) {
            table.sync_with_database(database);
        }
        let tombstones = self.tombstones(&stored_name.database).iter();
        for tombstone in tombstones.filter(|tombstone| tombstone.applies_to_table(stored_name)) {
            table.write().push_tombstone(tombstone.clone(), None);
        }
        let measurements = self.tables.entry(stored_name.database.clone()).or_default();
        let by_policy = measurements
            .entry(stored_name.measurement.clone())
            .or_default();
        by_policy.insert(stored_name.policy.clone(), table.clone());
        table
    }

    /// The stored names of all databases.
    pub(crate) fn stored_names(&self) -> impl Iterator<Item = &str> {
        self.databases.values().map(Database::stored_name)
    }

    /// The tombstones of a database.
    #[must_use]
    pub fn tombstones(&self, database: &str) -> &[Arc<DatabaseTombstone>] {
        self.tombstones.get(database).map_or(&[], Vec::as_slice)
    }

    /// The tables of a database that a tombstone applies to.
    #[must_use]
    pub fn affected_tables(
        &self,
        database: &str,
        tombstone: &DatabaseTombstone,
    ) -> Vec<Arc<Table>> {
        let tables = self.stored_tables(database);
        tables
            .filter(|table| tombstone.applies_to_table(&table.stored_name))
            .cloned()
            .collect()
    }

    /// Returns true if there is a continuous query or a task.
    #[must_use]
    pub fn has_jobs(&self) -> bool {
        let mut databases = self.databases.values();
        !self.organization.tasks.is_empty()
            || databases.any(|database| !database.continuous_queries.is_empty())
    }

    /// Adds a tombstone to a database and to the tables that it applies to.
    pub fn push_tombstone(&mut self, database: &str, tombstone: &Arc<DatabaseTombstone>) {
        for table in self.affected_tables(database, tombstone) {
            table.write().push_tombstone(tombstone.clone(), None);
        }
        self.list_tombstones(database, std::slice::from_ref(tombstone));
    }

    /// Adds tombstones to a database. The caller adds them to its tables before it releases the schema.
    pub(crate) fn list_tombstones(
        &mut self,
        database: &str,
        tombstones: &[Arc<DatabaseTombstone>],
    ) {
        let listed = self.tombstones.entry(database.to_string()).or_default();
        listed.extend_from_slice(tombstones);
    }

    /// The sequence numbers of the database's tombstones that `later` makes redundant. Removing them keeps a recurring
    /// delete, such as an hourly delete of all older points, from piling up tombstones.
    #[must_use]
    pub fn tombstones_covered_by(&self, database: &str, later: &DatabaseTombstone) -> Vec<u64> {
        let later = &later.tombstone;
        match later.kind() {
            TombstoneKind::Delete | TombstoneKind::DropFields(_) => {}
            TombstoneKind::Part(_) => return Vec::new(),
        }

        let is_covered = |tombstone: &&Arc<DatabaseTombstone>| {
            let tombstone = &tombstone.tombstone;
            let is_same_run = later.is_replacement() && tombstone.version == later.version;
            (later.hides_version(tombstone.version) || is_same_run)
                && later.measurements.covers(&tombstone.measurements)
                && (later.measurements == MeasurementScope::All
                    || later.renamed == tombstone.renamed)
                && (later.policy.is_none() || later.policy == tombstone.policy)
                && (later.series == SeriesPredicate::All || later.series == tombstone.series)
                && later.min_time <= tombstone.min_time
                && later.max_time >= tombstone.max_time
        };
        let covered = self.tombstones(database).iter().filter(is_covered);
        covered.map(|tombstone| tombstone.tombstone.seq).collect()
    }

    /// Forgets tombstones of a database by their sequence numbers.
    pub fn forget_tombstones(&mut self, database: &str, seqs: &[u64]) {
        if seqs.is_empty() {
            return;
        }
        let is_selected = |tombstone: &DatabaseTombstone| seqs.contains(&tombstone.tombstone.seq);
        if let Some(tombstones) = self.tombstones.get_mut(database) {
            tombstones.retain(|tombstone| !is_selected(tombstone));
        }
        for table in self.stored_tables(database) {
            table.write().tombstones.forget(is_selected);
        }
    }

    /// Forgets all tombstones of a database or of one of its policies, after the points that they hide are gone.
    pub fn drop_tombstones(&mut self, database: &str, policy: Option<&str>) {
        if let Some(tombstones) = self.tombstones.get_mut(database) {
            let is_other_policy = |tombstone: &Arc<DatabaseTombstone>| {
                policy.is_some() && tombstone.tombstone.policy.as_deref() != policy
            };
            tombstones.retain(is_other_policy);
        }
    }

    /// The number of tombstones.
    #[must_use]
    pub fn tombstone_count(&self) -> usize {
        self.tombstones.values().map(Vec::len).sum()
    }

    /// Removes tables by their stored names and marks them as dropped, so that holders of old references notice.
    pub fn remove_tables(&mut self, predicate: impl Fn(&TableName) -> bool) -> Vec<Arc<Table>> {
        let mut removed = Vec::new();
        let mut should_retain = |table: &Arc<Table>| {
            let is_removed = predicate(&table.stored_name);
            if is_removed {
                table.mark_dropped();
                removed.push(table.clone());
            }
            !is_removed
        };
        // Removes empty entries, too.
        self.tables.retain(|_, measurements| {
            measurements.retain(|_, tables| {
                tables.retain(|_, table| should_retain(table));
                !tables.is_empty()
            });
            !measurements.is_empty()
        });
        removed
    }

    /// The tables of one measurement, sorted by policy.
    #[must_use]
    pub fn measurement_tables(&self, database: &str, measurement: &str) -> Vec<Arc<Table>> {
        let tables = self.tables_by_policy(database, measurement);
        tables.map_or_else(Vec::new, |tables| tables.values().cloned().collect())
    }

    /// The number of series in a database, over all its policies.
    #[must_use]
    pub fn series_count(&self, database: &str) -> usize {
        let tables = self.database_tables(database);
        tables.map(|table| table.read().series.len()).sum()
    }

    /// The number of tables in a database.
    #[must_use]
    pub fn table_count(&self, database: &str) -> usize {
        self.database_tables(database).count()
    }

    /// All tables, or those of one database, sorted by measurement and policy.
    pub fn tables(&self, database: Option<&str>) -> Vec<Arc<Table>> {
        match database {
            Some(name) => {
                let mut tables: Vec<_> = self.database_tables(name).cloned().collect();
                if self.databases.get(name).is_some_and(Database::is_altered) {
                    tables.sort_by_cached_key(|table| table.name().measurement.clone());
                }
                tables
            }
            None => {
                let databases = self.tables.keys();
                let tables = databases.flat_map(|name| self.stored_tables(name));
                tables.cloned().collect()
            }
        }
    }

    fn database_tables(&self, name: &str) -> impl Iterator<Item = &Arc<Table>> {
        let database = self.databases.get(name).into_iter();
        database.flat_map(|database| self.stored_tables(database.stored_name()))
    }

    pub(crate) fn stored_tables(&self, database: &str) -> impl Iterator<Item = &Arc<Table>> {
        let measurements = self.tables.get(database).into_iter();
        measurements
            .flat_map(BTreeMap::values)
            .flat_map(BTreeMap::values)
    }
}
