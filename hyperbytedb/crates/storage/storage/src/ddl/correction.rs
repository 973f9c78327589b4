//! The schema changes of a correction: above all the removal of single values, whose tombstones have a part.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::catalog::CatalogTransaction;
use crate::catalog::part::{
    CorrectionChange, RemovalCause, SeriesRemoval, TableRemoval, ValueRemoval,
};
use crate::catalog::record::{MeasurementScope, PolicyName, SeriesPredicate, Tombstone};
use crate::catalog::written_times::WrittenTimes;
use crate::clock::Version;
use crate::ddl::ChangeContext;
use crate::ddl::delete::{request_flush, stamp_tombstone};
use crate::error::{CorrectionError, Result};
use crate::state::{EngineState, WatchedTable};
use crate::table::tombstone::DatabaseTombstone;

pub(crate) fn apply_change(
    state: &EngineState,
    context: &ChangeContext<'_>,
    change: &CorrectionChange,
) -> Result<()> {
    match change {
        // `Engine::apply` flushes, since that belongs to a higher layer.
        CorrectionChange::Announce | CorrectionChange::Flush => Ok(()),
        CorrectionChange::Remove(removal) => remove_values(state, context, removal),
    }
}

/// Commits all tombstones of a step together. It does not wait for the index cleanup, because a single node cannot
/// flush until the step has ended.
fn remove_values(
    state: &EngineState,
    context: &ChangeContext<'_>,
    removal: &ValueRemoval,
) -> Result<()> {
    let mut drafts = Vec::new();
    for table in &removal.tables {
        for series in &table.series {
            drafts.extend(draft_tombstones(&removal.policy, table, series)?);
        }
    }

    let positions = state.positions.lock();
    let database = check_removal(state, removal)?;
    let version = state.assign_version(context.version);
    let mut transaction = CatalogTransaction::default();
    let mut tombstones = Vec::with_capacity(drafts.len());
    for mut tombstone in drafts {
        stamp_tombstone(state, &mut tombstone, Some(version), positions.visible);
        transaction.put_tombstone(&database, &tombstone.tombstone);
        tombstones.push(Arc::new(tombstone));
    }
    match removal.cause {
        RemovalCause::Move => {
            let tombstones = tombstones.iter().map(Arc::as_ref);
            state.record_deletes(&mut transaction, &database, tombstones);
        }
        RemovalCause::WrongValues => {
            let values = removed_times(state, &database, removal);
            state.record_corrected(&mut transaction, &values);
            state.record_stale_sources(&mut transaction, &values, positions.visible);
        }
        RemovalCause::ReplacedResults => {}
    }
    context.commit(state, transaction)?;
    state.flush.forbid_postponing();

    let tables = publish(state, &database, removal, &tombstones);
    drop(positions);

    request_flush(state, &removal.database, false);
    state.deletes.schedule_after_removal(tombstones, tables);
    Ok(())
}

/// The times of a removal's values. `database` is a stored name.
fn removed_times(state: &EngineState, database: &str, removal: &ValueRemoval) -> WrittenTimes {
    let policy = PolicyName {
        database,
        policy: &removal.policy,
    };
    let schema = state.schema.read();
    let mut times = WrittenTimes::default();
    for removed in &removal.tables {
        if let Some(table) = schema.find_stored_table(policy, &removed.measurement) {
            let parts = removed.series.iter().flat_map(|series| &series.parts);
            times.add(
                &table.name(),
                parts.flat_map(|part| part.spans.as_slice()).copied(),
            );
        }
    }
    times
}

fn draft_tombstones(
    policy: &str,
    table: &TableRemoval,
    series: &SeriesRemoval,
) -> Result<Vec<DatabaseTombstone>> {
    let tags = series.tag_set();
    let has_value = |key: &String| {
        SeriesPredicate::Equal(key.clone(), tags.get(key).unwrap_or_default().to_string())
    };
    let absent_keys = table.tag_keys.iter().filter(|key| tags.get(key).is_none());
    let keys = tags.0.iter().map(|(key, _)| key).chain(absent_keys);
    let predicate = SeriesPredicate::And(keys.map(has_value).collect());

    let drafts = series.parts.iter().map(|part| {
        let time = part.spans.hull();
        DatabaseTombstone::new(Tombstone {
            version: Version::ZERO,
            floor: Version::ZERO,
            policy: Some(policy.to_string()),
            measurements: MeasurementScope::One(table.measurement.clone()),
            renamed: BTreeMap::new(),
            series: predicate.clone(),
            min_time: time.first,
            max_time: time.last,
            part: Some(part.clone()),
            seq: 0,
            wal_position: 0,
        })
    });
    drafts.collect()
}

/// Returns the stored name of the database. All members come to the same verdict.
fn check_removal(state: &EngineState, removal: &ValueRemoval) -> Result<String> {
    if state.applied.last_applied().last_removal > Some(removal.read_at_index) {
        return Err(CorrectionError::Overtaken.into());
    }

    let schema = state.schema.read();
    if schema.open_migration().is_ok() {
        return Err(CorrectionError::MigrationOpen.into());
    }

    let database = schema.database(&removal.database)?;
    database.policy(Some(&removal.policy))?;
    Ok(database.stored_name().to_string())
}

/// Shows the tombstones to readers, and starts to watch the writes to their tables.
fn publish(
    state: &EngineState,
    database: &str,
    removal: &ValueRemoval,
    tombstones: &[Arc<DatabaseTombstone>],
) -> Vec<WatchedTable> {
    let policy = PolicyName {
        database,
        policy: &removal.policy,
    };
    let mut by_measurement: HashMap<&str, Vec<&Arc<DatabaseTombstone>>> = HashMap::new();
    for tombstone in tombstones {
        if let MeasurementScope::One(measurement) = &tombstone.tombstone.measurements {
            by_measurement
                .entry(measurement)
                .or_default()
                .push(tombstone);
        }
    }

    let mut schema = state.schema.write();
    schema.list_tombstones(database, tombstones);

    let mut watched = Vec::new();
    for (measurement, tombstones) in by_measurement {
        if let Some(table) = schema.find_stored_table(policy, measurement) {
            // One hold of the lock, so that a query sees all removals from this table or none.
            let mut inner = table.write();
            for tombstone in tombstones {
                inner.push_tombstone(tombstone.clone(), None);
            }
            watched.push((table.clone(), inner.watch(Version::ZERO)));
        }
    }
    watched
}
