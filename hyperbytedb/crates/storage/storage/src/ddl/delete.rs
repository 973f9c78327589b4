//! DELETE and DROP SERIES, and the tombstones that other statements use, too.
//!
//! A delete adds a tombstone to the database, which hides the points immediately. Afterwards, series that have no
//! points left are removed from the index.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crossbeam_channel::Receiver;
use points::TimeSpan;

use crate::catalog::CatalogTransaction;
use crate::catalog::database::Database;
use crate::catalog::record::{MeasurementScope, SeriesPredicate, Tombstone};
use crate::clock::Version;
use crate::config::TINY_TABLES_ON_ONE_DISK;
use crate::ddl::field::{free_emptied_columns, free_field_types};
use crate::ddl::index_cleanup::{
    remove_empty_series, remove_table_if_unwritten, remove_unwritten_series,
};
use crate::ddl::resumed_cleanup::finish_cleanup;
use crate::ddl::{ChangeContext, save_database};
use crate::error::Result;
use crate::series::select::SeriesSource;
use crate::series::tag_index::SeriesSet;
use crate::state::{Cleanup, EngineState, PendingDelete, WatchedTable};
use crate::table::Table;
use crate::table::tombstone::{DatabaseTombstone, MatchedSeries};

/// The minimum interval between flushes requested by deletes.
const MIN_FLUSH_INTERVAL: Duration = Duration::from_secs(60);

/// A request to delete points.
#[derive(Debug, Clone)]
pub(crate) struct DeleteRequest<'a> {
    pub database: &'a str,
    /// `None`: all retention policies.
    pub policy: Option<&'a str>,
    pub measurements: &'a MeasurementScope,
    pub series: &'a SeriesPredicate,
    /// An inclusive range, in nanoseconds.
    pub time: TimeSpan,
    /// The version assigned by the node that ordered the delete. If `None`, this node's clock issues one.
    pub version: Option<Version>,
}

impl DeleteRequest<'_> {
    /// Returns true for the deletes of `DROP FIELD` and `DROP SHARD`. The latter empties a time range of a whole policy.
    /// So do `DELETE FROM policy./^/` and `/api/v2/delete` without a predicate, which therefore count as drops too.
    fn is_drop(&self) -> bool {
        let covers_policy = self.policy.is_some()
            && *self.measurements == MeasurementScope::All
            && *self.series == SeriesPredicate::All;
        covers_policy || self.measurements.fields().is_some()
    }
}

/// Deletes points. Series that have no points left are removed from the index.
pub(crate) fn delete(
    state: &EngineState,
    context: &ChangeContext<'_>,
    request: &DeleteRequest<'_>,
) -> Result<()> {
    let mut tombstone = draft_tombstone(request)?;
    let spares_tiny_tables = spares_tiny_tables(state, request);

    // Match the series before taking the lock that blocks writes, since this is slow for large tables.
    let (_, tables) = bind_tombstone(state, request.database, &mut tombstone)?;
    let mut matches: Vec<(Arc<Table>, MatchedSeries)> = tables
        .into_iter()
        .map(|table| {
            let matched = MatchedSeries::new(tombstone.filter(), table.as_ref());
            (table, matched)
        })
        .collect();

    let (tombstone, tables) = {
        let positions = state.positions.lock();
        // Bind again under the lock, since the names may refer to other tables by now.
        let (mut record, tables) = bind_tombstone(state, request.database, &mut tombstone)?;
        let database = &record.stored_name().to_string();
        matches.retain(|(table, _)| {
            table.stored_name.database == *database
                && tombstone.applies_to_table(&table.stored_name)
        });

        let record = match request.measurements {
            MeasurementScope::Fields(measurement, fields) => {
                record.remove_declared_types(measurement, |field| fields.contains(field));
                Some(record)
            }
            _ => None,
        };

        let mut has_matching_series = |table: &Arc<Table>| {
            let inner = table.read();
            let existing = matches
                .iter_mut()
                .find(|(other, _)| Arc::ptr_eq(other, table));
            let mut fresh = MatchedSeries::default();
            let matched = existing.map_or(&mut fresh, |(_, matched)| matched);
            matched.extend(tombstone.filter(), &inner.series);
            // A skipped file may have any series.
            matched.has_live_series(&inner.series)
                || state.data_files.check_all_indexed(&inner.files).is_err()
        };
        // If older writes may still arrive, the tombstone is needed even though it matches nothing now.
        if !state.expects_late_writes() && !tables.iter().any(&mut has_matching_series) {
            return record.map_or(Ok(()), |record| save_database(state, context, record));
        }

        stamp_tombstone(state, &mut tombstone, request.version, positions.visible);
        let tombstone = Arc::new(tombstone);

        let mut transaction = CatalogTransaction::default();
        let covered = add_tombstone(state, &mut transaction, database, &tombstone);
        if let Some(record) = &record {
            transaction.update_database(record);
        }
        context.commit(state, transaction)?;
        if !spares_tiny_tables {
            state.flush.forbid_postponing();
        }

        let mut schema = state.schema.write();
        for (table, matched) in matches {
            table
                .write()
                .push_tombstone(tombstone.clone(), Some(matched));
        }
        schema.push_tombstone(database, &tombstone);
        if let Some(record) = record {
            schema.set_database(record);
        }
        // Remove the covered tombstones last, so that a concurrent reader always sees the old or the new one.
        schema.forget_tombstones(database, &covered);

        let tables = watch_tables(&tombstone, tables);
        (tombstone, tables)
    };

    request_flush(state, request.database, spares_tiny_tables);
    state
        .deletes
        .schedule_cleanup(tombstone, tables, state.config.delete_timeout);
    Ok(())
}

/// Binds a tombstone to the current names of a database. Returns the database, and the tables that it applies to.
pub(crate) fn bind_tombstone(
    state: &EngineState,
    database: &str,
    tombstone: &mut DatabaseTombstone,
) -> Result<(Database, Vec<Arc<Table>>)> {
    let schema = state.schema.read();
    let database = schema.database(database)?;
    tombstone.bind(&database.measurement_names);
    let tables = schema.affected_tables(database.stored_name(), tombstone);
    Ok((database.clone(), tables))
}

/// The tombstone of a delete, without a version.
///
/// # Errors
/// When a regular expression is invalid.
pub(crate) fn draft_tombstone(request: &DeleteRequest<'_>) -> Result<DatabaseTombstone> {
    DatabaseTombstone::new(Tombstone {
        version: Version::ZERO,
        floor: Version::ZERO,
        policy: request.policy.map(str::to_string),
        measurements: request.measurements.clone(),
        renamed: BTreeMap::new(),
        series: request.series.clone(),
        min_time: request.time.first,
        max_time: request.time.last,
        part: None,
        seq: 0,
        wal_position: 0,
    })
}

/// Gives a tombstone its version, its sequence number and a position in the WAL.
pub(crate) fn stamp_tombstone(
    state: &EngineState,
    tombstone: &mut DatabaseTombstone,
    version: Option<Version>,
    wal_position: u64,
) {
    let record = &mut tombstone.tombstone;
    record.version = state.assign_version(version);
    record.seq = state
        .inventory
        .last_tombstone
        .fetch_add(1, Ordering::Relaxed)
        + 1;
    record.wal_position = wal_position;
}

/// Adds a tombstone to a catalog transaction and removes the tombstones that it makes redundant. Returns their sequence
/// numbers. A measurement that is dropped repeatedly therefore has only one tombstone.
///
/// The tombstone stays at least until the next flush, so most callers forbid postponing that flush.
pub(crate) fn add_tombstone(
    state: &EngineState,
    transaction: &mut CatalogTransaction,
    database: &str,
    tombstone: &DatabaseTombstone,
) -> Vec<u64> {
    let covered = state
        .schema
        .read()
        .tombstones_covered_by(database, tombstone);
    for seq in &covered {
        transaction.remove_tombstone(database, *seq);
    }
    transaction.put_tombstone(database, &tombstone.tombstone);
    state.record_deletes(transaction, database, [tombstone]);
    covered
}

/// Returns true if a delete must not cause a flush of many tiny tables. Some clients delete all the time: openHAB does
/// so whenever it replaces a forecast.
///
/// Such a delete never has to forbid postponing, because a flush of only a few tiny tables is not postponed anyway.
fn spares_tiny_tables(state: &EngineState, request: &DeleteRequest<'_>) -> bool {
    state.keeps_all_on_one_disk() && !request.is_drop() && !state.disks.is_low_on_space()
}

/// Asks for a flush, which frees the deleted points in memory and lets the tombstone go. A flush writes all databases,
/// since the WAL has a single flushed position. So if others have points in memory, the delete waits for their flush.
pub(super) fn request_flush(state: &EngineState, database: &str, spares_tiny_tables: bool) {
    let is_recent = |time| state.elapsed_since(time) < MIN_FLUSH_INTERVAL;
    let last_request = *state.flush.last_delete_request.lock();
    if last_request.is_some_and(is_recent) {
        return;
    }

    if spares_tiny_tables && state.count_tiny_tables() > TINY_TABLES_ON_ONE_DISK {
        return;
    }

    let is_unrelated_work =
        |table: &Arc<Table>| table.name().database != database && table.has_unflushed_points();
    if !state.tables().iter().any(is_unrelated_work) {
        *state.flush.last_delete_request.lock() = Some(state.monotonic.now());
        state.request_flush();
    }
}

/// Starts to watch writes to tables after a delete. Call it under the `positions` lock.
pub(crate) fn watch_tables(
    tombstone: &DatabaseTombstone,
    tables: Vec<Arc<Table>>,
) -> Vec<WatchedTable> {
    // An older row that arrives now can be ignored only if the delete covers all times and all fields.
    let after = if tombstone.tombstone.hides_all_older() {
        tombstone.tombstone.version
    } else {
        Version::ZERO
    };
    let watched = tables.into_iter().map(|table| {
        let watch = table.write().watch(after);
        (table, watch)
    });
    watched.collect()
}

/// Updates the series index after deletes, until the engine stops. The next startup finishes any pending cleanups.
pub(crate) fn delete_cleanup_loop(state: &EngineState, deletes: &Receiver<Option<PendingDelete>>) {
    while let Ok(Some(pending)) = deletes.recv() {
        let _job = state.worker_gate.begin_job();
        if state.deletes.is_stopped() {
            return;
        }
        match &pending.cleanup {
            Cleanup::New { tombstone, tables } => run_new_cleanup(state, tombstone, tables),
            Cleanup::Removal { tombstones, tables } => {
                clean_up_after_removal(state, tombstones, tables)
            }
            Cleanup::Resumed(cleanup) => finish_cleanup(state, cleanup),
        }
        state.deletes.complete(pending);
    }
}

fn run_new_cleanup(
    state: &EngineState,
    tombstone: &Arc<DatabaseTombstone>,
    tables: &[WatchedTable],
) {
    if let Err(error) = clean_up_after_delete(state, tombstone, tables) {
        tracing::error!(%error, "cannot remove series without points after a delete; they are still listed");
        tombstone.mark_cleanup_blocked();
    }

    if has_fully_deleted_file(tables) {
        state.retention.signal.notify();
    }
    announce_purge(state, tables);
}

/// The tombstones of a correction's step may be thousands, so each table is searched once for all of them.
fn clean_up_after_removal(
    state: &EngineState,
    tombstones: &[Arc<DatabaseTombstone>],
    tables: &[WatchedTable],
) {
    let outcome = tables.iter().try_for_each(|(table, watch)| {
        let mut matched = SeriesSet::new();
        for tombstone in tombstones {
            if tombstone.applies_to_table(&table.stored_name) {
                matched |= table.select(tombstone.filter());
            }
        }
        remove_empty_series(state, table, watch, matched)
    });

    match outcome {
        Ok(()) => tombstones.iter().for_each(|it| it.mark_index_cleaned()),
        Err(error) => {
            tracing::error!(%error, "cannot remove series without points after a correction; they are still listed");
            tombstones.iter().for_each(|it| it.mark_cleanup_blocked());
        }
    }

    announce_purge(state, tables);
}

/// Records the time of a delete, and wakes the compaction worker if it would otherwise sleep past the early purge.
fn announce_purge(state: &EngineState, tables: &[WatchedTable]) {
    let now = state.monotonic.now();
    for (table, _) in tables {
        table.read().early_purges.record_delete(now);
    }

    if !state.compaction.polls_for_purges.load(Ordering::SeqCst)
        && tables
            .iter()
            .any(|(table, _)| table.read().has_deletes_in_small_file())
    {
        state.compaction.signal.notify();
    }
}

/// Returns true if any of the tables has a file whose points are all deleted.
fn has_fully_deleted_file(tables: &[WatchedTable]) -> bool {
    tables.iter().any(|(table, _)| {
        let inner = table.read();
        let mut files = inner.files.iter();
        files.any(|file| inner.tombstones.hides_whole_file(file))
    })
}

/// Removes the series that a delete has emptied from the index of each matched table, and frees the types of dropped
/// fields.
fn clean_up_after_delete(
    state: &EngineState,
    tombstone: &Arc<DatabaseTombstone>,
    tables: &[WatchedTable],
) -> Result<()> {
    for (table, watch) in tables {
        let hides_all = tombstone.tombstone.hides_all_older() && watch.all_older;
        if hides_all
            && tombstone.tombstone.deletes_entire_tables()
            && remove_table_if_unwritten(state, table, watch)?
        {
            continue;
        }
        free_field_types(state, table, tombstone)?;
        if tombstone.tombstone.is_replacement() {
            free_emptied_columns(state, table)?;
        }
        let matched = table.select(tombstone.filter());
        if hides_all {
            remove_unwritten_series(state, table, watch, &matched)?;
        } else {
            remove_empty_series(state, table, watch, matched)?;
        }
    }
    tombstone.mark_index_cleaned();
    Ok(())
}
