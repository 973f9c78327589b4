//! Removes series without points from the index, and the columns of measurements without series. The search for such
//! series reads memory and files without any lock, while writes continue.

use std::sync::Arc;

use crate::catalog::CatalogTransaction;
use crate::catalog::record::TableName;
use crate::ddl::{discard, remove_files};
use crate::error::{Result, StorageError};
use crate::files::FileHandle;
use crate::read::series_with_points::Sources;
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;
use crate::state::EngineState;
use crate::table::Table;
use crate::table::watch::Watch;

/// The number of series that are removed under one hold of the lock of the positions. Writes wait meanwhile.
const SERIES_AT_ONCE: usize = 1_000;

/// Removes the series without a visible point from the index, unless they were written since the watch began.
pub(crate) fn forget_without_points(
    state: &EngineState,
    table: &Table,
    watch: &Watch,
    series: SeriesSet,
) -> Result<()> {
    let empty = without_points(state, table, series)?;
    forget_unwritten(state, table, watch, &empty)
}

/// Removes series that are known to have no points from the index, unless they were written since the watch began.
pub(crate) fn forget_unwritten(
    state: &EngineState,
    table: &Table,
    watch: &Watch,
    empty: &SeriesSet,
) -> Result<()> {
    let empty: Vec<SeriesId> = empty.iter().collect();
    for some in empty.chunks(SERIES_AT_ONCE) {
        if state.deletes.is_stopped() {
            return Err(StorageError::Stopped(
                "the series index cleanup resumes after a restart".into(),
            ));
        }
        let _positions = state.positions.lock();
        forget_series(state, table, &watch.unwritten(some))?;
    }
    forget_empty(state, &table.stored)
}

/// Removes series from the index whose points are all deleted, but which a crash left there.
pub(crate) fn forget_deleted_series(state: &EngineState, table: &Arc<Table>) -> Result<()> {
    let met = {
        let inner = table.read();
        let mut met = SeriesSet::new();
        for held in inner.tombstones.iter() {
            met |= held.met();
        }
        met & inner.series.live()
    };
    if met.is_empty() {
        return Ok(());
    }
    let empty: Vec<SeriesId> = without_points(state, table, met)?.iter().collect();
    forget_series(state, table, &empty)?;
    forget_empty(state, &table.stored)
}

/// Removes series from the index and the catalog.
fn forget_series(state: &EngineState, table: &Table, series: &[SeriesId]) -> Result<()> {
    let mut changes = CatalogTransaction::default();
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
            changes.remove_series(&table.stored, inner.series.key(*id));
            inner.series.drop_series(*id);
        }
    }
    // If this change is lost, the next start finds the tombstone, or the records of removed files, and searches for
    // series without points again.
    state.catalog.prepare(changes)
}

/// The series that have no visible point any more.
fn without_points(state: &EngineState, table: &Table, candidates: SeriesSet) -> Result<SeriesSet> {
    if candidates.is_empty() {
        return Ok(candidates);
    }
    let (runs, mut files, tombstones) = {
        let inner = table.read();
        let runs: Vec<_> = inner
            .memtable
            .runs()
            .iter()
            .chain(&inner.frozen)
            .cloned()
            .collect();
        (runs, inner.files.clone(), inner.tombstones.clone())
    };
    // Most series are in the latest files.
    files.sort_by_key(|file: &Arc<FileHandle>| std::cmp::Reverse(file.max_time));
    let sources = Sources {
        table,
        runs: &runs,
        files: &files,
        tombstones: &tombstones,
        data: &state.data,
        time: (i64::MIN, i64::MAX),
    };
    let present = sources.present(&candidates)?;
    Ok(candidates - present)
}

/// Forgets the columns of a measurement that has no series left in a policy, as InfluxDB does. No tombstone is needed,
/// since everything hidden was already deleted.
fn forget_empty(state: &EngineState, name: &TableName) -> Result<()> {
    forget_if(state, name, |table| table.read().series.is_empty()).map(|_was_empty| ())
}

/// Forgets a measurement with all its series, unless one was written since the watch began; returns false then.
pub(crate) fn forget_table(state: &EngineState, table: &Arc<Table>, watch: &Watch) -> Result<bool> {
    let is_meant = |own: &Arc<Table>| Arc::ptr_eq(own, table) && watch.is_quiet();
    forget_if(state, &table.stored, is_meant)
}

fn forget_if(
    state: &EngineState,
    name: &TableName,
    is_meant: impl FnOnce(&Arc<Table>) -> bool,
) -> Result<bool> {
    if state.config.layout.keep_versions {
        // Other nodes may still send points, with the types of the existing columns.
        return Ok(false);
    }
    let _positions = state.positions.lock();
    let table = state.schema.read().stored_table(name).cloned();
    let Some(table) = table.filter(is_meant) else {
        return Ok(false);
    };
    let tables = [table];
    let mut changes = CatalogTransaction::default();
    changes.remove_table(name);
    remove_files(&mut changes, &tables);
    state.catalog.commit(changes)?;
    let removed = state.schema.write().remove_tables(|other| other == name);
    discard(state, &removed);
    Ok(true)
}
