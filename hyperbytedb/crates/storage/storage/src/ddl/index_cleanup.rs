//! Removes series without points from the index, and the columns of measurements without series. The search for such
//! series reads memory and files without any lock, while writes continue.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use points::TimeSpan;

use crate::catalog::CatalogTransaction;
use crate::catalog::record::TableName;
use crate::clock::Version;
use crate::ddl::{mark_files_as_garbage, release_tables};
use crate::error::{Result, StorageError};
use crate::files::FileHandle;
use crate::read::series_with_points::PointSources;
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;
use crate::state::EngineState;
use crate::table::Table;
use crate::table::watch::WriteWatch;

/// The number of series removed per acquisition of the `positions` lock, which blocks writes.
const SERIES_BATCH_SIZE: usize = 1_000;

/// Removes the series without a visible point from the index, unless they were written since the watch began.
pub(crate) fn remove_empty_series(
    state: &EngineState,
    table: &Table,
    watch: &WriteWatch,
    series: SeriesSet,
) -> Result<()> {
    let empty = find_empty_series(state, table, series)?;
    remove_unwritten_series(state, table, watch, &empty)
}

/// Removes series that are known to have no points from the index, unless they were written since the watch began.
pub(crate) fn remove_unwritten_series(
    state: &EngineState,
    table: &Table,
    watch: &WriteWatch,
    empty: &SeriesSet,
) -> Result<()> {
    let empty: Vec<SeriesId> = empty.iter().collect();
    for batch in empty.chunks(SERIES_BATCH_SIZE) {
        if state.deletes.is_stopped() {
            return Err(StorageError::Stopped(
                "the series index cleanup resumes after a restart".into(),
            ));
        }
        let _positions = state.positions.lock();
        remove_series(state, table, &watch.unwritten(batch))?;
    }

    if !empty.is_empty() {
        table.write().forget_dropped_without_rows();
        state.flush.has_unused_keys.store(true, Ordering::Release);
    }
    remove_table_if_empty(state, &table.stored_name)
}

/// Removes fully deleted series that a crash left in the index.
pub(crate) fn remove_deleted_series(state: &EngineState, table: &Arc<Table>) -> Result<()> {
    let watch = table.write().watch(Version::ZERO);
    let matched = {
        let inner = table.read();
        let mut matched = SeriesSet::new();
        for resolved in inner.tombstones.iter() {
            matched |= resolved.matched_series();
        }
        matched & inner.series.live()
    };
    if matched.is_empty() {
        return Ok(());
    }
    remove_empty_series(state, table, &watch, matched)
}

/// Removes series from the index and the catalog.
fn remove_series(state: &EngineState, table: &Table, series: &[SeriesId]) -> Result<()> {
    let mut transaction = CatalogTransaction::default();
    let series: Vec<SeriesId> = {
        let inner = table.read();
        let series = series.iter().copied();
        series.filter(|id| inner.series.is_live(*id)).collect()
    };
    if series.is_empty() || table.is_dropped() {
        return Ok(());
    }
    {
        let mut inner = table.write();
        for id in &series {
            transaction.remove_series(&table.stored_name, inner.series.key(*id));
            inner.series.drop_series(*id);
        }
    }
    // No fsync is needed. If this change is lost, the next startup finds the tombstone or the records of removed files,
    // and searches for empty series again. It must follow the series that a flush is writing.
    state
        .catalog
        .reserve_next_write()
        .commit_without_sync(transaction)
}

/// The series that have no visible point any more.
fn find_empty_series(
    state: &EngineState,
    table: &Table,
    candidates: SeriesSet,
) -> Result<SeriesSet> {
    if candidates.is_empty() {
        return Ok(candidates);
    }
    let (moment, runs, mut files, tombstones) = {
        let inner = table.read();
        let runs: Vec<_> = inner.unflushed_runs().cloned().collect();
        (
            inner.series.moment(),
            runs,
            inner.files.clone(),
            inner.tombstones.clone(),
        )
    };
    // Most series are in the latest files.
    files.sort_by_key(|file: &Arc<FileHandle>| std::cmp::Reverse(file.max_time));
    let sources = PointSources {
        table,
        moment: &moment,
        runs: &runs,
        files: &files,
        tombstones: &tombstones,
        data_files: &state.data_files,
        time: TimeSpan::ALL,
    };
    let present = sources.series_with_points(&candidates)?;
    Ok(candidates - present)
}

/// Removes a table and its columns if it has no series left, as InfluxDB does. No tombstone is needed, since all its
/// points were already deleted.
fn remove_table_if_empty(state: &EngineState, name: &TableName) -> Result<()> {
    let is_empty = |table: &Arc<Table>| {
        let inner = table.read();
        // A skipped file has series that the index lacks.
        inner.series.is_empty() && state.data_files.check_all_indexed(&inner.files).is_ok()
    };
    remove_table_if(state, name, is_empty).map(|_was_empty| ())
}

/// Removes a table with all its series. Keeps it and returns false if it was written to since the watch began.
pub(crate) fn remove_table_if_unwritten(
    state: &EngineState,
    table: &Arc<Table>,
    watch: &WriteWatch,
) -> Result<bool> {
    let should_remove = |current: &Arc<Table>| Arc::ptr_eq(current, table) && watch.is_empty();
    remove_table_if(state, &table.stored_name, should_remove)
}

fn remove_table_if(
    state: &EngineState,
    name: &TableName,
    should_remove: impl FnOnce(&Arc<Table>) -> bool,
) -> Result<bool> {
    if state.config.layout.keep_versions {
        // Other nodes may still send points, with the types of the existing columns.
        return Ok(false);
    }
    let _positions = state.positions.lock();
    let table = state.schema.read().stored_table(name).cloned();
    let Some(table) = table.filter(should_remove) else {
        return Ok(false);
    };
    let tables = [table];
    let mut transaction = CatalogTransaction::default();
    transaction.remove_table(name);
    mark_files_as_garbage(&mut transaction, &tables);
    state.catalog.commit(transaction)?;
    tables[0].write().removals.mark_emptied();
    let removed = state.schema.write().remove_tables(|other| other == name);
    // If points are left in memory, the delete that hides them has already decided when they are flushed.
    release_tables(state, &removed);
    Ok(true)
}
