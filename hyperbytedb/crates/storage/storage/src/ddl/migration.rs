//! The steps of a migration. `catalog/migration.rs` has the design.

use std::collections::BTreeSet;
use std::sync::Arc;

use points::TimeSpan;

use crate::catalog::CatalogTransaction;
use crate::catalog::change::SchemaChange;
use crate::catalog::migration::{ChangeAuthor, MigratedUser, Migration, MigrationStep, Ownership};
use crate::catalog::record::{MeasurementScope, PolicyName, SeriesPredicate, Tombstone};
use crate::clock::Version;
use crate::clock::migrated::MigrationVersions;
use crate::ddl::ChangeContext;
use crate::ddl::delete::{
    DeleteRequest, add_tombstone, bind_tombstone, draft_tombstone, stamp_tombstone, watch_tables,
};
use crate::error::{MigrationError, Result};
use crate::state::EngineState;
use crate::table::Table;
use crate::table::tombstone::DatabaseTombstone;

pub(crate) fn apply_step(
    state: &EngineState,
    context: &ChangeContext<'_>,
    step: &MigrationStep,
) -> Result<()> {
    match step {
        MigrationStep::Open {
            source_fingerprints,
            reset_users,
            is_same_server,
        } => open(state, context, source_fingerprints, |previous| {
            let users = &mut previous.users;
            users.retain(|_, user| inherit_user(user, *is_same_server, *reset_users));
            previous.resources.retain(|_, ownership| match ownership {
                Ownership::Dropped => !reset_users,
                _ => *is_same_server,
            });
        }),
        MigrationStep::BeginRun { as_of_ns } => update_migration(state, context, |migration| {
            let versions = migration.versions();
            let last = migration.last_run.unwrap_or(versions.first);
            migration.last_run = Some(versions.for_snapshot(*as_of_ns).max(Version(last.0 + 1)));
        }),
        MigrationStep::Link { database, link } => update_migration(state, context, |migration| {
            let database = migration.databases.entry(database.clone()).or_default();
            database.link = Some(link.clone());
        }),
        MigrationStep::SyncUsers { as_of_ns } => update_migration(state, context, |migration| {
            migration.users_as_of_ns = migration.users_as_of_ns.max(*as_of_ns);
        }),
        MigrationStep::Replace {
            database,
            policy,
            time,
            run,
        } => replace_range(state, context, PolicyName { database, policy }, *time, *run),
        MigrationStep::Verified { run, databases } => {
            update_migration(state, context, |migration| {
                for name in databases {
                    let database = migration.databases.get_mut(name);
                    let record = database.and_then(|database| database.link.as_mut()?.run.as_mut());
                    if let Some(record) = record.filter(|record| record.version == *run) {
                        record.is_verified = true;
                    }
                }
            })
        }
        MigrationStep::Close { is_finished } => update_migration(state, context, |migration| {
            close(
                migration,
                state.assign_version(context.version),
                *is_finished,
            );
        }),
        // `perform` has unwrapped the change, so this is an invalid nested `Apply`.
        MigrationStep::Apply { .. } => Err(MigrationError::SchemaChanged.into()),
    }
}

/// Records a client's change in the open migration even though it had no local effect, such as dropping a policy that
/// has not been copied yet. The change must still apply on top of the source server's schema.
pub(crate) fn record_change_without_effect(
    state: &EngineState,
    context: &ChangeContext<'_>,
) -> Result<()> {
    let may_have_no_effect = matches!(
        context.change,
        Some((
            SchemaChange::CreateDatabase { .. }
                | SchemaChange::CreatePolicy { .. }
                | SchemaChange::DropPolicy { .. },
            ChangeAuthor::Client
        ))
    );
    if !may_have_no_effect {
        return Ok(());
    }
    let _positions = state.positions.lock();
    if context.migration_after(state)?.is_none() {
        return Ok(());
    }
    // The caller records the Raft entry afterwards. After a crash in between, the entry is applied again harmlessly.
    let context = ChangeContext {
        change: context.change,
        ..ChangeContext::default()
    };
    context.commit(state, CatalogTransaction::default())
}

fn update_migration(
    state: &EngineState,
    context: &ChangeContext<'_>,
    edit: impl FnOnce(&mut Migration),
) -> Result<()> {
    let _positions = state.positions.lock();
    let mut migration = state.schema.read().open_migration()?.clone();
    edit(&mut migration);
    let mut transaction = CatalogTransaction::default();
    if !migration.is_open() {
        transaction.remove_verified_ranges();
    }
    save_migration(state, context, migration, transaction)
}

fn save_migration(
    state: &EngineState,
    context: &ChangeContext<'_>,
    migration: Migration,
    mut transaction: CatalogTransaction,
) -> Result<()> {
    transaction.put_migration(Some(&migration));
    context.commit(state, transaction)?;
    state.schema.write().migration = Some(migration);
    Ok(())
}

fn open(
    state: &EngineState,
    context: &ChangeContext<'_>,
    source_fingerprints: &BTreeSet<String>,
    prepare_inherited: impl FnOnce(&mut Migration),
) -> Result<()> {
    let _positions = state.positions.lock();
    let mut previous = state.schema.read().migration.clone();
    if let Some(mut migration) = previous.take_if(|migration| migration.is_open()) {
        migration
            .source_fingerprints
            .extend(source_fingerprints.iter().cloned());
        return save_migration(state, context, migration, CatalogTransaction::default());
    }

    let mut previous = previous.unwrap_or_default();
    if previous.number >= MigrationVersions::MAX_MIGRATIONS {
        return Err(MigrationError::TooManyMigrations(previous.number).into());
    }
    prepare_inherited(&mut previous);

    // Keep client versions above the migrated ones. This only matters if the wall clock was never set.
    state.clock.observe(Version::ABOVE_MIGRATED);
    let migration = Migration {
        number: previous.number + 1,
        opened: state.assign_version(context.version),
        source_fingerprints: source_fingerprints.clone(),
        users: previous.users,
        resources: previous.resources,
        finished_databases: previous.finished_databases,
        ..Migration::default()
    };

    let mut transaction = CatalogTransaction::default();
    transaction.remove_verified_ranges();
    let renewed = renew_tombstones(state, &migration, &mut transaction)?;
    save_migration(state, context, migration, transaction)?;

    let mut schema = state.schema.write();
    for (database, old_seq, tombstone) in renewed {
        // Add the new tombstone before removing the old one, so that readers always see one of them.
        schema.push_tombstone(&database, &tombstone);
        schema.forget_tombstones(&database, &[old_seq]);
    }
    Ok(())
}

/// Adapts the record of an earlier migration's user to a new migration. Returns false if it is to be forgotten.
fn inherit_user(user: &mut MigratedUser, is_same_server: bool, reset_users: bool) -> bool {
    if user.ownership == Ownership::Migration {
        if is_same_server {
            return true;
        }
        // Another server's user of this name is another person.
        user.reset(Ownership::Client);
        return !reset_users && user.finished_as_of_ns.is_some();
    }
    !reset_users
}

/// Returns a copy of the tombstone that does not hide the migration's data. Returns `None` if the tombstone already has
/// such an exemption or is newer than the migration.
pub(crate) fn exempt_migrated_data(
    tombstone: &Tombstone,
    migration: &Migration,
) -> Option<Tombstone> {
    let is_earlier = tombstone.version < migration.opened && tombstone.floor == Version::ZERO;
    is_earlier.then(|| Tombstone {
        floor: migration.versions().end,
        ..tombstone.clone()
    })
}

/// Replaces the existing tombstones with copies that do not hide the new migration's data.
///
/// Deletes from before the migration must not affect what it copies. Otherwise the result would depend on compaction,
/// which determines whether such a delete still has a tombstone.
///
/// Returns each new tombstone with its database and the sequence number of the tombstone it replaces.
fn renew_tombstones(
    state: &EngineState,
    migration: &Migration,
    transaction: &mut CatalogTransaction,
) -> Result<Vec<(String, u64, Arc<DatabaseTombstone>)>> {
    let schema = state.schema.read();
    let mut renewed = Vec::new();
    for database in schema.stored_names() {
        for old in schema.tombstones(database) {
            let Some(tombstone) = exempt_migrated_data(&old.tombstone, migration) else {
                continue;
            };
            let version = tombstone.version;
            let wal_position = tombstone.wal_position;
            let mut replacement = DatabaseTombstone::new(tombstone)?;
            stamp_tombstone(state, &mut replacement, Some(version), wal_position);
            // The original tombstone's index cleanup is already done or scheduled.
            replacement.mark_index_cleaned();
            transaction.remove_tombstone(database, old.tombstone.seq);
            transaction.put_tombstone(database, &replacement.tombstone);
            renewed.push((
                database.to_string(),
                old.tombstone.seq,
                Arc::new(replacement),
            ));
        }
    }
    Ok(renewed)
}

fn close(migration: &mut Migration, version: Version, is_finished: bool) {
    migration.closed = Some(version);
    if !is_finished {
        let users = &mut migration.users;
        return users.retain(|_, user| !user.is_forgotten_on_cancel());
    }
    let linked = migration
        .databases
        .iter()
        .filter(|(_, database)| database.link.is_some());
    migration
        .finished_databases
        .extend(linked.map(|(name, _)| name.clone()));
    for user in migration.users.values_mut() {
        user.finished_as_of_ns = user.finished_as_of_ns.max(Some(migration.users_as_of_ns));
        // From now on, dropping such a user is not recorded, so later migrations must never create it.
        if user.ownership != Ownership::Migration {
            user.reset(Ownership::Client);
        }
    }
}

/// Hides the points that earlier runs copied into a time range. The current run has written its own points by now, so
/// readers never see the range empty.
fn replace_range(
    state: &EngineState,
    context: &ChangeContext<'_>,
    name: PolicyName<'_>,
    time_range: TimeSpan,
    run: Version,
) -> Result<()> {
    let PolicyName { database, policy } = name;
    let (tombstone, tables) = {
        let positions = state.positions.lock();
        let (floor, extended_range) = {
            let schema = state.schema.read();
            let migration = schema.open_migration()?;
            migration.source_link(database, policy)?;
            migration.check_run(database, run)?;
            let tombstones = schema.tombstones(schema.database(database)?.stored_name());
            (
                migration.versions().first,
                extend_over_adjacent(tombstones, policy, time_range, run),
            )
        };

        let mut tombstone = draft_tombstone(&DeleteRequest {
            database,
            policy: Some(policy),
            measurements: &MeasurementScope::All,
            series: &SeriesPredicate::All,
            time: extended_range,
            version: Some(run),
        })?;
        tombstone.tombstone.floor = floor;
        let (record, mut tables) = bind_tombstone(state, database, &mut tombstone)?;
        stamp_tombstone(state, &mut tombstone, Some(run), positions.visible);
        let tombstone = Arc::new(tombstone);

        let mut transaction = CatalogTransaction::default();
        let covered = add_tombstone(state, &mut transaction, record.stored_name(), &tombstone);
        context.commit(state, transaction)?;
        state.flush.forbid_postponing();

        let mut schema = state.schema.write();
        schema.push_tombstone(record.stored_name(), &tombstone);
        schema.forget_tombstones(record.stored_name(), &covered);

        tables.retain(|table| has_older_rows(table, time_range, run));
        if !tables.is_empty() {
            // Replaced values still determine field types until they are gone from memory and files.
            state.request_flush();
        }
        let tables = watch_tables(&tombstone, tables);
        (tombstone, tables)
    };

    state
        .deletes
        .schedule_cleanup(tombstone, tables, state.config.delete_timeout);
    Ok(())
}

/// Extends a time range to include adjacent tombstones of the same run, so that thousands of replaced shards leave only
/// one tombstone.
fn extend_over_adjacent(
    tombstones: &[Arc<DatabaseTombstone>],
    policy: &str,
    time_range: TimeSpan,
    run: Version,
) -> TimeSpan {
    let neighbours = tombstones
        .iter()
        .map(|tombstone| &tombstone.tombstone)
        .filter(|tombstone| {
            tombstone.version == run
                && tombstone.policy.as_deref() == Some(policy)
                && tombstone.min_time <= time_range.last.saturating_add(1)
                && tombstone.max_time >= time_range.first.saturating_sub(1)
        });
    neighbours.fold(time_range, |joined, tombstone| {
        joined.hull(tombstone.time_span())
    })
}

/// Returns true if a table may have rows older than `version` in a time range. Only then can a replacement empty any of
/// its series.
fn has_older_rows(table: &Table, time_range: TimeSpan, version: Version) -> bool {
    let inner = table.read();
    let mut sources = inner.source_bounds();
    sources.any(|(times, (oldest, _))| oldest < version && times.overlaps(time_range))
}
