//! Commits the files of a flush in one transaction, then frees the memory.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use crate::catalog::file::FileEntry;
use crate::catalog::{CatalogTransaction, TableRecord};
use crate::clock::Version;
use crate::error::Result;
use crate::faults::Invariant;
use crate::flush::freeze::{FrozenTable, WalState};
use crate::flush::new_series;
use crate::state::EngineState;
use crate::table::Table;
use crate::table::schema::Schema;
use crate::table::tombstone::DatabaseTombstone;

/// If a flush adds at least this many series, the catalog's memory is released afterwards.
const RELEASE_MEMORY_SERIES_THRESHOLD: usize = 32_768;

/// Commits the files, their series and columns, and the position in one transaction.
pub(crate) fn commit(
    state: &EngineState,
    wal_state: &WalState,
    written: &[(FrozenTable, Vec<FileEntry>)],
) -> Result<()> {
    let tables: Vec<&FrozenTable> = written.iter().map(|(frozen, _)| frozen).collect();
    let new_series: usize = tables.iter().map(|frozen| new_series::count(frozen)).sum();
    new_series::write_ahead(state, &tables)?;

    // Under this lock no table can be dropped between the check and the commit.
    let position = wal_state.position;
    let mut positions = state.positions.lock();
    let mut changes = CatalogTransaction::default();
    for (frozen, files) in written {
        let table = &frozen.table;
        if table.is_dropped() {
            // Otherwise a crash before their removal would leave orphans that stay for good.
            for file in files {
                changes.mark_garbage(file);
            }
            continue;
        }
        new_series::add(&mut changes, frozen, usize::MAX);
        let columns = table.read().recorded_columns();
        changes.put_table(&table.stored_name, &TableRecord { columns });
        changes.replace_files(&table.stored_name, std::iter::empty(), files.iter());
    }
    changes.put_flush_position(&state.flush_position(position));
    changes.put_wal_reached(positions.visible);
    state.put_unsettled_writes(&mut changes, positions.visible);
    if !wal_state.watermarks.is_empty() {
        changes.put_watermarks(&wal_state.watermarks);
    }
    state.catalog.commit(changes)?;

    positions.flushed = position;
    state.flush.absent_entries.store(0, Ordering::Relaxed);
    debug_assert!(positions.are_ordered(), "{positions:?}");
    for (frozen, files) in written {
        if frozen.table.is_dropped() {
            for file in files {
                state.new_file_handle(file.clone()).mark_obsolete();
            }
            continue;
        }
        publish(state, &frozen.table, files, frozen.issued_ids);
    }
    remove_obsolete_tombstones(state, position, wal_state.purged_below)?;
    drop(positions);
    state.flush.has_unused_keys.store(true, Ordering::Release);
    if new_series >= RELEASE_MEMORY_SERIES_THRESHOLD {
        state.catalog.release_memory()?;
    }
    Ok(())
}

/// Replaces the frozen runs of a table with the new files.
fn publish(state: &EngineState, table: &Table, files: &[FileEntry], persisted_count: usize) {
    for file in files {
        crate::metrics::record_file_written(file.bytes, file.rows);
    }
    let now_ms = state.clock.now_ms();
    let handles = files.iter().map(|file| state.new_file_handle(file.clone()));
    let handles = handles.inspect(|file| file.set_flushed_ms(now_ms));
    let handles = handles.collect();
    let mut inner = table.write();
    let bytes_before = inner.unflushed_bytes();
    inner.forget_frozen();
    inner.replace_files(&[], handles);
    inner.series.first_unpersisted = persisted_count;
    inner.schema_changed = false;
    state.adjust_unflushed_bytes(bytes_before, inner.unflushed_bytes());
}

/// Removes tombstones that no longer hide anything, because all older points have left the WAL, memory and files. In a
/// cluster, tombstones stay until all nodes have agreed that none will send older points. They also stay for as long
/// as a migration may copy such points.
fn remove_obsolete_tombstones(
    state: &EngineState,
    position: u64,
    purged_below: Version,
) -> Result<()> {
    if state.wal.check_writable().is_err() {
        // The write that has failed may reappear at the next start.
        return Ok(());
    }

    let removes_early = Invariant::TombstonesOutliveWal.is_broken_by(&*state.faults);
    let mut obsolete: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    let mut changes = CatalogTransaction::default();
    {
        let schema = state.schema.read();
        let migration = schema.migration.as_ref();
        if migration.is_some_and(|migration| migration.needs_tombstones(purged_below)) {
            return Ok(());
        }
        for database in schema.stored_names() {
            let tombstones = schema.tombstones(database).iter();
            let tombstones = tombstones.filter(|tombstone| {
                tombstone.is_index_cleaned()
                    && tombstone.tombstone.version < purged_below
                    && (tombstone.tombstone.wal_position <= position || removes_early)
                    && !affects_any_file(&schema, database, tombstone)
                    && !affects_lost_file(state, database, tombstone)
            });
            let seqs: Vec<u64> = tombstones
                .inspect(|tombstone| {
                    remove_dropped_columns(&schema, database, tombstone, &mut changes);
                    // A member gets the points of a damaged file from its peers, and not from its WAL.
                    if state.replication.source.is_none() {
                        changes.put_purged_tombstone(position, database, &tombstone.tombstone);
                    }
                })
                .map(|tombstone| tombstone.tombstone.seq)
                .collect();
            if !seqs.is_empty() {
                obsolete.insert(database.to_string(), seqs);
            }
        }
    }
    if obsolete.is_empty() {
        return Ok(());
    }
    for (database, seqs) in &obsolete {
        for seq in seqs {
            changes.remove_tombstone(database, *seq);
        }
    }
    // No fsync is needed: if a crash loses this change, the leftover tombstones hide nothing.
    state.catalog.commit_without_sync(changes)?;
    let mut schema = state.schema.write();
    for (database, seqs) in &obsolete {
        schema.forget_tombstones(database, seqs);
    }
    Ok(())
}

/// Removes the columns of dropped fields from the catalog: without the tombstone, the next start could not tell that
/// they were dropped.
fn remove_dropped_columns(
    schema: &Schema,
    database: &str,
    tombstone: &DatabaseTombstone,
    changes: &mut CatalogTransaction,
) {
    if tombstone.dropped_fields().is_empty() && !tombstone.tombstone.is_replacement() {
        return;
    }
    for table in schema.affected_tables(database, tombstone) {
        let columns = table.read().recorded_columns();
        changes.put_table(&table.stored_name, &TableRecord { columns });
    }
}

/// Returns true if a file may contain points that the tombstone hides.
fn affects_any_file(schema: &Schema, database: &str, tombstone: &DatabaseTombstone) -> bool {
    let tables = schema.affected_tables(database, tombstone);
    tables.iter().any(|table| {
        let inner = table.read();
        inner
            .files
            .iter()
            .any(|file| tombstone.applies_to_file(file))
    })
}

/// Returns true if the tombstone is needed in case a lost file is put back.
fn affects_lost_file(state: &EngineState, database: &str, tombstone: &DatabaseTombstone) -> bool {
    let missing = state.replication.missing.read();
    missing.lost_files().any(|(lost, file)| {
        lost.table.database == database
            && tombstone.applies_to_table(&lost.table)
            && tombstone.applies_to_entry(file, file.clean_seq)
    })
}
