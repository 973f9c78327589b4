//! The whole schema, for exchange between nodes.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::catalog::CatalogTransaction;
use crate::catalog::record::{TableName, Tombstone};
use crate::catalog::snapshot::SchemaSnapshot;
use crate::clock::Version;
use crate::ddl::delete::watched;
use crate::ddl::migration::sparing;
use crate::ddl::{discard, remove_files};
use crate::error::Result;
use crate::state::{EngineState, Watched};
use crate::table::Table;
use crate::table::schema::Schema;
use crate::table::tombstone::DatabaseTombstone;

/// The schema at the last applied index of the Raft log.
pub(crate) fn export(state: &EngineState) -> SchemaSnapshot {
    let _positions = state.positions.lock();
    let schema = state.schema.read();
    let mut tombstones: Vec<(String, Tombstone)> = Vec::new();
    for database in schema.stored_names() {
        for stone in schema.tombstones(database) {
            let shared = Tombstone {
                seq: 0,
                log_position: 0,
                ..stone.tombstone.clone()
            };
            tombstones.push((database.to_string(), shared));
        }
    }
    tombstones.sort_by_key(|(_, stone)| stone.version);
    SchemaSnapshot {
        applied: state.applied.record(),
        databases: schema.databases.values().cloned().collect(),
        users: schema.users.clone(),
        tombstones,
        results: state.applied.results(),
        migration: schema.migration.clone(),
    }
}

/// Replaces this node's schema by `snapshot` in one transaction. Points stay if their database and policy are the same
/// in both schemas. Everything that is missing in the snapshot or was created anew is removed.
pub(crate) fn install(state: &EngineState, snapshot: &SchemaSnapshot) -> Result<()> {
    let later = {
        let positions = state.positions.lock();
        let plan = Plan::of(state, snapshot, positions.visible)?;
        let mut changes = CatalogTransaction::default();
        plan.write(state, snapshot, &mut changes);
        state.catalog.commit(changes)?;
        state.clock.observe(snapshot.applied.version);
        state
            .applied
            .replace(snapshot.applied.clone(), snapshot.results.iter().cloned());
        plan.publish(state, snapshot)
    };
    state.applied.announce();
    for (stone, tables) in later {
        state
            .deletes
            .settle(stone, tables, state.config.delete_wait)?;
    }
    Ok(())
}

/// The parts of this node's schema that are removed, and the new tombstones.
struct Plan {
    /// The stored names of databases that are missing in the snapshot, or that were created anew.
    databases: BTreeSet<String>,
    /// Tables of databases and policies that are removed.
    tables: Vec<Arc<Table>>,
    /// Numbers of tombstones that are removed, by database.
    forgotten: BTreeMap<String, Vec<u64>>,
    added: Vec<(String, Arc<DatabaseTombstone>)>,
}

impl Plan {
    fn of(state: &EngineState, snapshot: &SchemaSnapshot, visible: u64) -> Result<Self> {
        let schema = state.schema.read();
        let given: HashMap<&str, Version> = snapshot
            .databases
            .iter()
            .map(|database| (database.stored_name(), database.created))
            .collect();
        let goes = |name: &str, created| given.get(name) != Some(&created);
        let own = schema.databases.values();
        let databases: BTreeSet<String> = own
            .filter(|database| goes(database.stored_name(), database.created))
            .map(|database| database.stored_name().to_string())
            .collect();
        let kept = kept_policies(&schema, snapshot);
        let mut tables = schema.tables(None);
        tables.retain(|table| {
            let policy = (table.stored.database.as_str(), table.stored.policy.as_str());
            databases.contains(&table.stored.database) || !kept.contains(&policy)
        });
        // The other node forgot these tombstones when it had no more points that they hide. This node may still have
        // some; the next flush finds out.
        let is_purged = |version| version < snapshot.applied.purged_below;
        let given = snapshot.tombstones.iter();
        let wanted: HashSet<_> = given
            .map(|(database, stone)| identity(database, stone))
            .collect();
        let mut renewed = Vec::new();
        let mut forgotten: BTreeMap<String, Vec<u64>> = BTreeMap::new();
        let mut held = HashSet::new();
        for database in schema.stored_names() {
            for stone in schema.tombstones(database) {
                let stone = &stone.tombstone;
                let is_kept =
                    wanted.contains(&identity(database, stone)) || is_purged(stone.version);
                let is_kept = is_kept && !databases.contains(database);
                let migration = snapshot.migration.as_ref().filter(|_| is_kept);
                let successor = migration.and_then(|migration| sparing(stone, migration));
                if is_kept && successor.is_none() {
                    held.insert(identity(database, stone));
                    continue;
                }
                renewed.extend(successor.map(|stone| (database.to_string(), stone)));
                forgotten
                    .entry(database.to_string())
                    .or_default()
                    .push(stone.seq);
            }
        }
        let mut added = Vec::new();
        for (database, stone) in snapshot.tombstones.iter().chain(&renewed) {
            if !held.insert(identity(database, stone)) {
                continue;
            }
            let tombstone = Tombstone {
                seq: state
                    .inventory
                    .last_tombstone
                    .fetch_add(1, Ordering::Relaxed)
                    + 1,
                log_position: visible,
                ..stone.clone()
            };
            let stone = Arc::new(DatabaseTombstone::new(tombstone)?);
            added.push((database.clone(), stone));
        }
        Ok(Self {
            databases,
            tables,
            forgotten,
            added,
        })
    }

    fn write(
        &self,
        state: &EngineState,
        snapshot: &SchemaSnapshot,
        changes: &mut CatalogTransaction,
    ) {
        let schema = state.schema.read();
        for own in schema.databases.values() {
            // The snapshot has the backfills in the records of its databases.
            changes.remove_backfills(&own.name);
            if self.databases.contains(own.stored_name()) {
                changes.remove_database(own);
            } else if !snapshot
                .databases
                .iter()
                .any(|given| given.name == own.name)
            {
                changes.remove_database_name(&own.name);
            }
        }
        for table in &self.tables {
            changes.remove_table(&table.stored);
        }
        remove_files(changes, &self.tables);
        for (database, seqs) in &self.forgotten {
            for seq in seqs {
                changes.remove_tombstone(database, *seq);
            }
        }
        for (database, query) in schema.last_runs.keys() {
            if !has_query(snapshot, database, query) {
                changes.remove_last_run(database, query);
            }
        }
        for user in &schema.users {
            changes.remove_user(&user.name);
        }
        for user in &snapshot.users {
            changes.user(user);
        }
        for database in &snapshot.databases {
            changes.database(database);
        }
        for (database, stone) in &self.added {
            changes.tombstone(database, &stone.tombstone);
        }
        changes.migration(snapshot.migration.as_ref());
        changes.remove_verified_ranges();
        changes.applied(&snapshot.applied);
        for result in &snapshot.results {
            changes.applied_result(result);
        }
    }

    /// Makes the new schema visible. Returns the new tombstones, with the tables in which they may have left series
    /// without points.
    fn publish(
        self,
        state: &EngineState,
        snapshot: &SchemaSnapshot,
    ) -> Vec<(Arc<DatabaseTombstone>, Vec<Watched>)> {
        let mut schema = state.schema.write();
        let gone: HashSet<&TableName> = self.tables.iter().map(|table| &table.stored).collect();
        let removed = schema.remove_tables(|name| gone.contains(name));
        for name in &self.databases {
            schema.drop_tombstones(name, None);
        }
        for (database, seqs) in &self.forgotten {
            schema.forget_tombstones(database, seqs);
        }
        schema.databases.clear();
        for database in &snapshot.databases {
            schema.set_database(database.clone());
            state.series_bounds.forget(&database.name);
        }
        schema.users.clone_from(&snapshot.users);
        schema.migration.clone_from(&snapshot.migration);
        schema.forget_last_runs();
        let mut later = Vec::with_capacity(self.added.len());
        for (database, stone) in &self.added {
            schema.push_tombstone(database, stone);
            let tables = schema.concerned(database, stone);
            later.push((stone.clone(), watched(stone, tables)));
        }
        drop(schema);
        discard(state, &removed);
        later
    }
}

fn has_query(snapshot: &SchemaSnapshot, database: &str, query: &str) -> bool {
    let mut databases = snapshot.databases.iter();
    let given = databases.find(|given| given.name == database);
    given.is_some_and(|given| given.continuous_queries.iter().any(|own| own.name == query))
}

/// The policies that are the same in both schemas, with their databases.
fn kept_policies<'a>(schema: &Schema, snapshot: &'a SchemaSnapshot) -> HashSet<(&'a str, &'a str)> {
    let mut kept = HashSet::new();
    for database in &snapshot.databases {
        let Some(own) = schema.stored_database(database.stored_name()) else {
            continue;
        };
        for policy in &database.policies {
            let is_own = |own: &&crate::catalog::database::Policy| {
                own.name == policy.name && own.created == policy.created
            };
            if own.policies.iter().any(|own| is_own(&own)) {
                kept.insert((database.stored_name(), policy.name.as_str()));
            }
        }
    }
    kept
}

/// A key that identifies a tombstone on all nodes. Those of a migration's run share their version.
fn identity<'a>(database: &'a str, stone: &'a Tombstone) -> impl Hash + Eq + use<'a> {
    let range = (stone.policy.as_deref(), stone.min_time, stone.max_time);
    (database, stone.version, stone.floor, range)
}
