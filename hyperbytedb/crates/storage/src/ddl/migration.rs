//! The steps of a migration. `catalog/migration.rs` has the design.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::catalog::CatalogTransaction;
use crate::catalog::change::Change;
use crate::catalog::migration::{Author, MigratedUser, Migration, MigrationStep, Ownership};
use crate::catalog::record::{MeasurementScope, SeriesPredicate, Tombstone};
use crate::clock::Version;
use crate::clock::migrated::MigrationVersions;
use crate::ddl::Order;
use crate::ddl::delete::{Delete, add_tombstone, bind, draft, stamp, watched};
use crate::error::{MigrationError, Result};
use crate::state::EngineState;
use crate::table::Table;
use crate::table::tombstone::DatabaseTombstone;

pub(crate) fn take_step(
    state: &EngineState,
    order: &Order<'_>,
    step: &MigrationStep,
) -> Result<()> {
    match step {
        MigrationStep::Open {
            source_marks,
            forgets_users,
        } => open(state, order, source_marks, *forgets_users),
        MigrationStep::BeginRun { as_of_ns } => update(state, order, |migration| {
            let versions = migration.versions();
            let last = migration.last_run.unwrap_or(versions.first);
            migration.last_run = Some(versions.for_snapshot(*as_of_ns).max(Version(last.0 + 1)));
        }),
        MigrationStep::Link { database, link } => update(state, order, |migration| {
            let database = migration.databases.entry(database.clone()).or_default();
            database.link = Some(link.clone());
        }),
        MigrationStep::SyncUsers { as_of_ns } => update(state, order, |migration| {
            migration.users_as_of_ns = migration.users_as_of_ns.max(*as_of_ns);
        }),
        MigrationStep::Replace {
            database,
            policy,
            time,
            run,
        } => replace(state, order, (database, policy), *time, *run),
        MigrationStep::Verified { run, databases } => update(state, order, |migration| {
            for name in databases {
                let database = migration.databases.get_mut(name);
                let record = database.and_then(|database| database.link.as_mut()?.run.as_mut());
                if let Some(record) = record.filter(|record| record.version == *run) {
                    record.is_verified = true;
                }
            }
        }),
        MigrationStep::Close { is_finished } => update(state, order, |migration| {
            close(migration, state.version_of(order.version), *is_finished);
        }),
        // `perform` has unwrapped the change, so this one was inside another.
        MigrationStep::Apply { .. } => Err(MigrationError::SchemaChanged.into()),
    }
}

/// Records a client's change that has changed nothing here, such as the drop of a database that was not copied yet. It
/// still applies on top of the other server's schema.
pub(crate) fn record_change_without_effect(state: &EngineState, order: &Order<'_>) -> Result<()> {
    let may_have_no_effect = matches!(
        order.change,
        Some((
            Change::CreateDatabase { .. } | Change::CreatePolicy { .. } | Change::DropPolicy { .. },
            Author::Client
        ))
    );
    if !may_have_no_effect {
        return Ok(());
    }
    let _positions = state.positions.lock();
    if order.migration_after(state)?.is_none() {
        return Ok(());
    }
    // The caller records the entry. After a crash in between it is applied again, which changes nothing.
    let order = Order {
        change: order.change,
        ..Order::default()
    };
    order.commit(state, CatalogTransaction::default())
}

fn update(state: &EngineState, order: &Order<'_>, edit: impl FnOnce(&mut Migration)) -> Result<()> {
    let _positions = state.positions.lock();
    let mut migration = state.schema.read().open_migration()?.clone();
    edit(&mut migration);
    let mut changes = CatalogTransaction::default();
    if !migration.is_open() {
        changes.remove_verified_ranges();
    }
    save(state, order, migration, changes)
}

fn save(
    state: &EngineState,
    order: &Order<'_>,
    migration: Migration,
    mut changes: CatalogTransaction,
) -> Result<()> {
    changes.migration(Some(&migration));
    order.commit(state, changes)?;
    state.schema.write().migration = Some(migration);
    Ok(())
}

fn open(
    state: &EngineState,
    order: &Order<'_>,
    source_marks: &BTreeSet<String>,
    forgets_users: bool,
) -> Result<()> {
    let _positions = state.positions.lock();
    let mut previous = state.schema.read().migration.clone();
    if let Some(mut migration) = previous.take_if(|migration| migration.is_open()) {
        migration.source_marks.extend(source_marks.iter().cloned());
        return save(state, order, migration, CatalogTransaction::default());
    }
    let mut previous = previous.unwrap_or_default();
    if previous.number >= MigrationVersions::COUNT_MAX {
        return Err(MigrationError::TooMany(previous.number).into());
    }
    if forgets_users {
        previous.users.clear();
    }
    // Only a clock that was never set is below it.
    state.clock.observe(Version::ABOVE_MIGRATED);
    let migration = Migration {
        number: previous.number + 1,
        opened: state.version_of(order.version),
        source_marks: source_marks.clone(),
        users: previous.users,
        finished_databases: previous.finished_databases,
        ..Migration::default()
    };
    let mut changes = CatalogTransaction::default();
    changes.remove_verified_ranges();
    let renewed = renew_tombstones(state, &migration, &mut changes)?;
    save(state, order, migration, changes)?;
    let mut schema = state.schema.write();
    for (database, old_seq, stone) in renewed {
        // In this order, readers always see one of the two.
        schema.push_tombstone(&database, &stone);
        schema.forget_tombstones(&database, &[old_seq]);
    }
    Ok(())
}

/// A copy of a tombstone that spares a migration's data; `None` if it already does, or is newer than the migration.
pub(crate) fn sparing(tombstone: &Tombstone, migration: &Migration) -> Option<Tombstone> {
    let is_earlier = tombstone.version < migration.opened && tombstone.floor == Version::ZERO;
    is_earlier.then(|| Tombstone {
        floor: migration.versions().end,
        ..tombstone.clone()
    })
}

/// Limits the existing tombstones to the existing data. Whether an earlier delete still has a tombstone depends on
/// compactions, so it must not decide what is migrated. Returns the new ones, each with its database and the number of
/// its predecessor.
fn renew_tombstones(
    state: &EngineState,
    migration: &Migration,
    changes: &mut CatalogTransaction,
) -> Result<Vec<(String, u64, Arc<DatabaseTombstone>)>> {
    let schema = state.schema.read();
    let mut renewed = Vec::new();
    for database in schema.stored_names() {
        for old in schema.tombstones(database) {
            let Some(tombstone) = sparing(&old.tombstone, migration) else {
                continue;
            };
            let (version, log_position) = (tombstone.version, tombstone.log_position);
            let mut stone = DatabaseTombstone::new(tombstone)?;
            stamp(state, &mut stone, Some(version), log_position);
            // The index cleanup of its predecessor is done or pending.
            stone.settle();
            changes.remove_tombstone(database, old.tombstone.seq);
            changes.tombstone(database, &stone.tombstone);
            renewed.push((database.to_string(), old.tombstone.seq, Arc::new(stone)));
        }
    }
    Ok(renewed)
}

fn close(migration: &mut Migration, version: Version, is_finished: bool) {
    migration.closed = Some(version);
    if !is_finished {
        migration.users.clear();
        return;
    }
    let linked = migration
        .databases
        .iter()
        .filter(|(_, database)| database.link.is_some());
    migration
        .finished_databases
        .extend(linked.map(|(name, _)| name.clone()));
    // Clients may drop these users unrecorded from now on, so no later migration creates them.
    for user in migration.users.values_mut() {
        *user = MigratedUser {
            ownership: Ownership::Client,
            ..MigratedUser::default()
        };
    }
}

/// Hides what the migration had copied into a range of time before a run. The run has written its own points by now,
/// so readers never see the range empty.
fn replace(
    state: &EngineState,
    order: &Order<'_>,
    (database, policy): (&str, &str),
    time: (i64, i64),
    run: Version,
) -> Result<()> {
    let (stone, tables) = {
        let positions = state.positions.lock();
        let (floor, joined) = {
            let schema = state.schema.read();
            let migration = schema.open_migration()?;
            migration.source_link(database, policy)?;
            migration.check_run(database, run)?;
            let stones = schema.tombstones(schema.database(database)?.stored_name());
            (
                migration.versions().first,
                join_neighbours(stones, policy, time, run),
            )
        };
        let mut stone = draft(&Delete {
            database,
            policy: Some(policy),
            measurements: &MeasurementScope::All,
            series: &SeriesPredicate::All,
            time: joined,
            version: Some(run),
        })?;
        stone.tombstone.floor = floor;
        let (record, mut tables) = bind(state, database, &mut stone)?;
        stamp(state, &mut stone, Some(run), positions.visible);
        let stone = Arc::new(stone);
        let mut changes = CatalogTransaction::default();
        let covered = add_tombstone(state, &mut changes, record.stored_name(), &stone);
        order.commit(state, changes)?;
        let mut schema = state.schema.write();
        schema.push_tombstone(record.stored_name(), &stone);
        schema.forget_tombstones(record.stored_name(), &covered);
        tables.retain(|table| has_older_rows(table, time, run));
        if !tables.is_empty() {
            // The types of replaced values count until those have left memory and files.
            state.demand_flush();
        }
        let tables = watched(&stone, tables);
        (stone, tables)
    };
    state
        .deletes
        .settle(stone, tables, state.config.delete_wait)
}

/// Extends a range of time by the run's tombstones next to it, so that thousands of shards leave one tombstone.
fn join_neighbours(
    stones: &[Arc<DatabaseTombstone>],
    policy: &str,
    time: (i64, i64),
    run: Version,
) -> (i64, i64) {
    let neighbours = stones.iter().map(|stone| &stone.tombstone).filter(|stone| {
        stone.version == run
            && stone.policy.as_deref() == Some(policy)
            && stone.min_time <= time.1.saturating_add(1)
            && stone.max_time >= time.0.saturating_sub(1)
    });
    neighbours.fold(time, |(start, end), stone| {
        (start.min(stone.min_time), end.max(stone.max_time))
    })
}

/// Returns true if a table may have rows below a version in a range of time. Only then can it lose series.
fn has_older_rows(table: &Table, time: (i64, i64), version: Version) -> bool {
    let inner = table.read();
    let mut sources = inner.source_bounds();
    sources.any(|(times, (oldest, _))| oldest < version && times.0 <= time.1 && times.1 >= time.0)
}
