//! DELETE and DROP SERIES, and the tombstones that other statements use, too.
//!
//! A delete adds a tombstone to the database, which hides the points at once. Afterwards, series without any point
//! leave the index.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crossbeam_channel::Receiver;

use crate::catalog::CatalogTransaction;
use crate::catalog::database::Database;
use crate::catalog::record::{MeasurementScope, SeriesPredicate, Tombstone};
use crate::clock::Version;
use crate::ddl::field::{free_emptied_columns, free_fields};
use crate::ddl::forget::{forget_table, forget_unwritten, forget_without_points};
use crate::ddl::{Order, save};
use crate::error::Result;
use crate::state::{EngineState, Unsettled, Watched};
use crate::table::Table;
use crate::table::tombstone::{DatabaseTombstone, Met};

/// After a delete, reads must merge the points in memory until they are flushed. This is the minimum interval at which
/// deletes ask for a flush.
const FLUSH_EACH: Duration = Duration::from_secs(60);

/// A request to delete points.
#[derive(Debug, Clone)]
pub(crate) struct Delete<'a> {
    pub database: &'a str,
    /// `None`: all retention policies.
    pub policy: Option<&'a str>,
    pub measurements: &'a MeasurementScope,
    pub series: &'a SeriesPredicate,
    /// Nanoseconds, both included.
    pub time: (i64, i64),
    /// The version from another node that ordered the delete; if absent, the delete gets the next version.
    pub version: Option<Version>,
}

/// Deletes points. Series without any point left leave the index.
pub(crate) fn delete(state: &EngineState, order: &Order<'_>, delete: &Delete<'_>) -> Result<()> {
    let mut stone = draft(delete)?;
    // This runs before writes have to wait, since finding the series takes longer the more there are.
    let (_, tables) = bind(state, delete.database, &mut stone)?;
    let mut met: Vec<(Arc<Table>, Met)> = tables
        .into_iter()
        .map(|table| {
            let met = Met::new(stone.filter(), &table.read().series);
            (table, met)
        })
        .collect();
    let (stone, tables) = {
        let positions = state.positions.lock();
        // The names may belong to other tables by now.
        let (mut record, tables) = bind(state, delete.database, &mut stone)?;
        let database = &record.stored_name().to_string();
        met.retain(|(table, _)| {
            table.stored.database == *database && stone.concerns_table(&table.stored)
        });
        let record = match delete.measurements {
            MeasurementScope::Fields(measurement, fields) => {
                record.forget_types(measurement, |field| fields.contains(field));
                Some(record)
            }
            _ => None,
        };
        let mut meets = |table: &Arc<Table>| {
            let inner = table.read();
            let known = met.iter_mut().find(|(own, _)| Arc::ptr_eq(own, table));
            let mut new = Met::default();
            let met = known.map_or(&mut new, |(_, met)| met);
            met.extend(stone.filter(), &inner.series);
            met.meets(&inner.series)
        };
        // The tombstone must wait for late writes, even if it matches nothing now.
        if !state.expects_late_writes() && !tables.iter().any(&mut meets) {
            return record.map_or(Ok(()), |record| save(state, order, record));
        }
        stamp(state, &mut stone, delete.version, positions.visible);
        let stone = Arc::new(stone);
        let mut changes = CatalogTransaction::default();
        let covered = add_tombstone(state, &mut changes, database, &stone);
        if let Some(record) = &record {
            changes.update_database(record);
        }
        order.commit(state, changes)?;
        let mut schema = state.schema.write();
        for (table, met) in met {
            table.write().push_tombstone(stone.clone(), Some(met));
        }
        schema.push_tombstone(database, &stone);
        if let Some(record) = record {
            schema.set_database(record);
        }
        // They are removed last, so that a reader in between sees at least one of them.
        schema.forget_tombstones(database, &covered);
        let tables = watched(&stone, tables);
        (stone, tables)
    };
    ask_for_flush(state);
    state
        .deletes
        .settle(stone, tables, state.config.delete_wait)
}

/// Ties a tombstone to the current names of a database. Returns the database, and the tables that it applies to.
pub(crate) fn bind(
    state: &EngineState,
    database: &str,
    stone: &mut DatabaseTombstone,
) -> Result<(Database, Vec<Arc<Table>>)> {
    let schema = state.schema.read();
    let database = schema.database(database)?;
    stone.bind(&database.measurement_names);
    let tables = schema.concerned(database.stored_name(), stone);
    Ok((database.clone(), tables))
}

/// The tombstone of a delete, without a version.
///
/// # Errors
/// When a regular expression is invalid.
pub(crate) fn draft(delete: &Delete<'_>) -> Result<DatabaseTombstone> {
    DatabaseTombstone::new(Tombstone {
        version: Version::ZERO,
        floor: Version::ZERO,
        policy: delete.policy.map(str::to_string),
        measurements: delete.measurements.clone(),
        renamed: BTreeMap::new(),
        series: delete.series.clone(),
        min_time: delete.time.0,
        max_time: delete.time.1,
        seq: 0,
        log_position: 0,
    })
}

/// Gives a tombstone its version, its number and a position in the WAL.
pub(crate) fn stamp(
    state: &EngineState,
    stone: &mut DatabaseTombstone,
    version: Option<Version>,
    log_position: u64,
) {
    let tombstone = &mut stone.tombstone;
    tombstone.version = state.version_of(version);
    tombstone.seq = state
        .inventory
        .last_tombstone
        .fetch_add(1, Ordering::Relaxed)
        + 1;
    tombstone.log_position = log_position;
}

/// Adds a tombstone to the changes of the catalog and removes the ones that it covers; returns their numbers. A
/// measurement that is dropped again and again therefore has a single tombstone.
pub(crate) fn add_tombstone(
    state: &EngineState,
    changes: &mut CatalogTransaction,
    database: &str,
    stone: &DatabaseTombstone,
) -> Vec<u64> {
    let covered = state.schema.read().covered_by(database, stone);
    for seq in &covered {
        changes.remove_tombstone(database, *seq);
    }
    changes.tombstone(database, &stone.tombstone);
    covered
}

fn ask_for_flush(state: &EngineState) {
    let mut asked = state.flush.last_for_delete.lock();
    if asked.is_none_or(|at| state.since(at) >= FLUSH_EACH) {
        *asked = Some(state.monotonic.now());
        state.demand_flush();
    }
}

/// Starts to watch writes to tables after a delete. Call it under the lock of the positions.
pub(crate) fn watched(stone: &DatabaseTombstone, tables: Vec<Arc<Table>>) -> Vec<Watched> {
    // An older row that arrives now may lie outside of the deleted times, or have other fields.
    let after = match stone.tombstone.hides_all_older() {
        true => stone.tombstone.version,
        false => Version::ZERO,
    };
    let watched = tables.into_iter().map(|table| {
        let watch = table.write().watch(after);
        (table, watch)
    });
    watched.collect()
}

/// Updates the series index after deletes, until the engine stops. The next start handles the remaining ones.
pub(crate) fn settle_loop(state: &EngineState, deletes: &Receiver<Option<Unsettled>>) {
    while let Ok(Some(unsettled)) = deletes.recv() {
        if state.deletes.is_stopped() {
            return;
        }
        let outcome = settle(state, &unsettled.stone, &unsettled.tables);
        if let Err(error) = &outcome {
            tracing::error!(%error, "cannot remove series without points after a delete; they are still listed");
            unsettled.stone.hold_up();
        }
        if leaves_nothing_of_a_file(&unsettled.tables) {
            state.retention.signal.call();
        }
        state.deletes.note(unsettled, outcome);
    }
}

/// Returns true if deletes hide all points of a file of one of the tables.
fn leaves_nothing_of_a_file(tables: &[Watched]) -> bool {
    tables.iter().any(|(table, _)| {
        let inner = table.read();
        let mut files = inner.files.iter();
        files.any(|file| inner.tombstones.hide_all_of(file))
    })
}

/// Removes series without any point left from the index of the tables that a delete matched, and frees the types of
/// dropped fields.
fn settle(state: &EngineState, stone: &Arc<DatabaseTombstone>, tables: &[Watched]) -> Result<()> {
    for (table, watch) in tables {
        let is_whole = stone.tombstone.hides_all_older() && watch.all_older;
        if is_whole && stone.tombstone.is_unlimited() && forget_table(state, table, watch)? {
            continue;
        }
        free_fields(state, table, stone)?;
        if stone.tombstone.is_replacement() {
            free_emptied_columns(state, table)?;
        }
        let met = table.read().series.select(stone.filter());
        match is_whole {
            true => forget_unwritten(state, table, watch, &met)?,
            false => forget_without_points(state, table, watch, met)?,
        }
    }
    stone.settle();
    Ok(())
}
