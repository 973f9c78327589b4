//! The whole schema, for exchange between nodes.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::catalog::CatalogTransaction;
use crate::catalog::record::{TableName, Tombstone};
use crate::catalog::snapshot::SchemaSnapshot;
use crate::clock::Version;
use crate::ddl::delete::watch_tables;
use crate::ddl::late_drops::{claim_recreated_values, record_newer_values};
use crate::ddl::migration::exempt_migrated_data;
use crate::ddl::{discard_tables, mark_files_as_garbage};
use crate::error::Result;
use crate::state::{EngineState, WatchedTable};
use crate::table::Table;
use crate::table::schema::Schema;
use crate::table::tombstone::DatabaseTombstone;

/// The schema at the last applied index of the Raft log.
pub(crate) fn export(state: &EngineState) -> SchemaSnapshot {
    let _positions = state.positions.lock();
    let schema = state.schema.read();
    let mut tombstones: Vec<(String, Tombstone)> = Vec::new();
    for database in schema.stored_names() {
        for tombstone in schema.tombstones(database) {
            let portable = Tombstone {
                seq: 0,
                wal_position: 0,
                ..tombstone.tombstone.clone()
            };
            tombstones.push((database.to_string(), portable));
        }
    }
    tombstones.sort_by_key(|(_, tombstone)| tombstone.version);
    SchemaSnapshot {
        applied: state.applied.last_applied(),
        databases: schema.databases.values().cloned().collect(),
        users: schema.users.clone(),
        tombstones,
        results: state.applied.results(),
        migration: schema.migration.clone(),
        organization: schema.organization.clone(),
        job_ledgers: state.source_changes.list_ledgers(),
    }
}

/// Replaces this node's schema by `snapshot` in one transaction. Points stay if their database and policy are the same
/// in both schemas. Everything that is missing in the snapshot or was recreated is removed.
pub(crate) fn install(state: &EngineState, snapshot: &SchemaSnapshot) -> Result<()> {
    // This comes first, so that the node never has the cluster's schema without it.
    if snapshot.applied.is_secured {
        state.secured.set()?;
    }

    let pending_deletes = {
        let positions = state.positions.lock();
        let plan = InstallPlan::new(state, snapshot, positions.visible)?;
        let mut transaction = CatalogTransaction::default();
        plan.write(state, snapshot, &mut transaction);
        state.install_ledgers(&mut transaction, &snapshot.job_ledgers);
        if has_untrusted_points(state, snapshot) {
            // No delete that this node has missed can have meant the writes that it has accepted since its start.
            let purged_below = snapshot.applied.purged_below;
            let first_write = state.catalog.first_write()?.unwrap_or(purged_below);
            let replication = &state.replication;
            replication.commit_loss(&state.catalog, transaction, |missing| {
                missing.anywhere = true;
                missing.untrusted_below = Some(purged_below.min(first_write));
                // These files could not be put back without the tombstones either.
                missing.lost.values_mut().for_each(|file| *file = None);
            })?;
        } else {
            state.catalog.commit(transaction)?;
        }
        state.clock.observe(snapshot.applied.version);
        state
            .applied
            .replace(snapshot.applied.clone(), snapshot.results.iter().cloned());
        // A snapshot does not tell which of its policies were shortened a moment ago.
        state.expiry_holds.begin_all(snapshot.databases.iter());
        plan.publish(state, snapshot)
    };
    super::apply::secure_if_due(state);
    state.retention.signal.notify();
    let claimed = claim_recreated_values(state);
    state.applied.notify_waiters();
    for (tombstone, tables) in pending_deletes {
        state
            .deletes
            .schedule_cleanup(tombstone, tables, state.config.delete_timeout);
    }
    claimed
}

/// Returns true if this node may have points whose delete it has missed, and which the snapshot no longer mentions.
fn has_untrusted_points(state: &EngineState, snapshot: &SchemaSnapshot) -> bool {
    let has_old_points = |table: &Arc<Table>| {
        let inner = table.read();
        let mut sources = inner.source_bounds();
        sources.any(|(_, (oldest, _))| oldest < snapshot.applied.purged_below)
    };
    let has_lost_files = !state.replication.missing.read().lost.is_empty();
    let applied = state.applied.last_applied();
    state.replication.source.is_some()
        && applied.has_missed_purged_delete(&snapshot.applied)
        && (has_lost_files || state.tables().iter().any(has_old_points))
}

/// The parts of this node's schema that are removed, and the new tombstones.
struct InstallPlan {
    /// The stored names of databases that are missing in the snapshot, or that were recreated.
    removed_databases: BTreeSet<String>,
    /// Tables of databases and policies that are removed.
    removed_tables: Vec<Arc<Table>>,
    /// Numbers of tombstones that are removed, by database.
    removed_tombstones: BTreeMap<String, Vec<u64>>,
    added_tombstones: Vec<(String, Arc<DatabaseTombstone>)>,
}

impl InstallPlan {
    fn new(state: &EngineState, snapshot: &SchemaSnapshot, wal_position: u64) -> Result<Self> {
        let schema = state.schema.read();
        let created_by_name: HashMap<&str, Version> = snapshot
            .databases
            .iter()
            .map(|database| (database.stored_name(), database.created))
            .collect();
        let is_removed = |name: &str, created| created_by_name.get(name) != Some(&created);
        let local = schema.databases.values();
        let removed_databases: BTreeSet<String> = local
            .filter(|database| is_removed(database.stored_name(), database.created))
            .map(|database| database.stored_name().to_string())
            .collect();

        let retained = retained_policies(&schema, snapshot);
        let mut removed_tables = schema.tables(None);
        removed_tables.retain(|table| {
            let policy = (
                table.stored_name.database.as_str(),
                table.stored_name.policy.as_str(),
            );
            removed_databases.contains(&table.stored_name.database) || !retained.contains(&policy)
        });

        // The snapshot lacks the tombstones that its sender has purged. This node may still have points that they hide,
        // so it keeps them and lets the next flush decide.
        let is_purged = |version| version < snapshot.applied.purged_below;
        let snapshot_tombstones = snapshot.tombstones.iter();
        let snapshot_keys: HashSet<_> = snapshot_tombstones
            .map(|(database, tombstone)| tombstone_key(database, tombstone))
            .collect();

        let mut renewed = Vec::new();
        let mut removed_tombstones: BTreeMap<String, Vec<u64>> = BTreeMap::new();
        let mut present = HashSet::new();
        for database in schema.stored_names() {
            for tombstone in schema.tombstones(database) {
                let tombstone = &tombstone.tombstone;
                let is_retained = snapshot_keys.contains(&tombstone_key(database, tombstone))
                    || is_purged(tombstone.version);
                let is_retained = is_retained && !removed_databases.contains(database);
                let successor = match &snapshot.migration {
                    Some(migration) if is_retained => exempt_migrated_data(tombstone, migration),
                    _ => None,
                };
                if is_retained && successor.is_none() {
                    present.insert(tombstone_key(database, tombstone));
                    continue;
                }
                renewed.extend(successor.map(|tombstone| (database.to_string(), tombstone)));
                removed_tombstones
                    .entry(database.to_string())
                    .or_default()
                    .push(tombstone.seq);
            }
        }

        let mut added_tombstones = Vec::new();
        for (database, source) in snapshot.tombstones.iter().chain(&renewed) {
            if !present.insert(tombstone_key(database, source)) {
                continue;
            }
            let tombstone = Tombstone {
                seq: state
                    .inventory
                    .last_tombstone
                    .fetch_add(1, Ordering::Relaxed)
                    + 1,
                wal_position,
                ..source.clone()
            };
            let tombstone = Arc::new(DatabaseTombstone::new(tombstone)?);
            added_tombstones.push((database.clone(), tombstone));
        }

        Ok(Self {
            removed_databases,
            removed_tables,
            removed_tombstones,
            added_tombstones,
        })
    }

    fn write(
        &self,
        state: &EngineState,
        snapshot: &SchemaSnapshot,
        transaction: &mut CatalogTransaction,
    ) {
        let schema = state.schema.read();
        for local in schema.databases.values() {
            // The snapshot stores backfills inside its database records, so remove the separate ones.
            transaction.remove_backfills(&local.name);
            if self.removed_databases.contains(local.stored_name()) {
                transaction.remove_database(local);
            } else if !snapshot
                .databases
                .iter()
                .any(|incoming| incoming.name == local.name)
            {
                transaction.remove_database_name(&local.name);
            }
        }

        for table in &self.removed_tables {
            transaction.remove_table(&table.stored_name);
        }
        mark_files_as_garbage(transaction, &self.removed_tables);
        for (database, seqs) in &self.removed_tombstones {
            for seq in seqs {
                transaction.remove_tombstone(database, *seq);
            }
        }

        for (database, query) in schema.last_runs.keys() {
            if !has_query(snapshot, database, query) {
                transaction.remove_last_run(database, query);
            }
        }

        for user in &schema.users {
            transaction.remove_user(&user.name);
        }
        for user in &snapshot.users {
            transaction.put_user(user);
        }

        for database in &snapshot.databases {
            transaction.put_database(database);
        }
        for (database, tombstone) in &self.added_tombstones {
            transaction.put_tombstone(database, &tombstone.tombstone);
        }

        transaction.put_migration(snapshot.migration.as_ref());
        transaction.put_organization(&snapshot.organization);
        transaction.remove_verified_ranges();
        transaction.put_last_applied(&snapshot.applied);
        for result in &snapshot.results {
            transaction.put_applied_result(result);
        }
    }

    /// Makes the new schema visible. Returns each new tombstone with the tables in which it may have emptied series.
    fn publish(
        self,
        state: &EngineState,
        snapshot: &SchemaSnapshot,
    ) -> Vec<(Arc<DatabaseTombstone>, Vec<WatchedTable>)> {
        let mut schema = state.schema.write();
        let dropped: HashSet<&TableName> = self
            .removed_tables
            .iter()
            .map(|table| &table.stored_name)
            .collect();
        let removed = schema.remove_tables(|name| dropped.contains(name));
        for name in &self.removed_databases {
            schema.drop_tombstones(name, None);
        }
        for (database, seqs) in &self.removed_tombstones {
            schema.forget_tombstones(database, seqs);
        }
        schema.databases.clear();
        for database in &snapshot.databases {
            schema.set_database(database.clone());
            state.series_bounds.forget(&database.name);
        }
        schema.users.clone_from(&snapshot.users);
        schema.migration.clone_from(&snapshot.migration);
        schema.organization.clone_from(&snapshot.organization);
        schema.prune_last_runs();
        let mut pending_deletes = Vec::with_capacity(self.added_tombstones.len());
        for (database, tombstone) in &self.added_tombstones {
            schema.push_tombstone(database, tombstone);
            let tables = schema.affected_tables(database, tombstone);
            pending_deletes.push((tombstone.clone(), watch_tables(tombstone, tables)));
        }
        drop(schema);

        // The snapshot does not say when a policy was dropped, only that it was before these versions.
        record_newer_values(state, &removed, |table| {
            match state.policy_for(&table.stored_name) {
                Some(successor) => successor.created,
                None => snapshot.applied.version,
            }
        });
        discard_tables(state, &removed);
        pending_deletes
    }
}

fn has_query(snapshot: &SchemaSnapshot, database: &str, query: &str) -> bool {
    let mut databases = snapshot.databases.iter();
    let incoming = databases.find(|incoming| incoming.name == database);
    incoming.is_some_and(|incoming| {
        incoming
            .continuous_queries
            .iter()
            .any(|candidate| candidate.name == query)
    })
}

/// Returns the (database, policy) pairs that are the same in the local schema and in the snapshot.
fn retained_policies<'a>(
    schema: &Schema,
    snapshot: &'a SchemaSnapshot,
) -> HashSet<(&'a str, &'a str)> {
    let mut retained = HashSet::new();
    for database in &snapshot.databases {
        let Some(local) = schema.stored_database(database.stored_name()) else {
            continue;
        };
        for policy in &database.policies {
            let is_same = |local: &&crate::catalog::database::Policy| {
                local.name == policy.name && local.created == policy.created
            };
            if local.policies.iter().any(|local| is_same(&local)) {
                retained.insert((database.stored_name(), policy.name.as_str()));
            }
        }
    }
    retained
}

/// Returns a key that identifies a tombstone on all nodes. The version alone is not enough, because all tombstones of a
/// migration run share one, and so do those of a correction's step.
fn tombstone_key<'a>(database: &'a str, tombstone: &'a Tombstone) -> impl Hash + Eq + use<'a> {
    let range = (
        tombstone.policy.as_deref(),
        tombstone.min_time,
        tombstone.max_time,
    );
    let part = tombstone
        .part
        .as_ref()
        .map(|part| (&tombstone.measurements, &tombstone.series, &part.fields));
    (database, tombstone.version, tombstone.floor, range, part)
}
