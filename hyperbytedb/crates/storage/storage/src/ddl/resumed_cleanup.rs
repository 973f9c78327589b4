//! Finishes the index cleanups that the previous process may have left undone.
//!
//! No record says how far a cleanup had come, so a start repeats it for every table that has a tombstone. A table with
//! evicted files needs the bucket for that, which may not answer. Such tables are left to the thread for cleanups.

use std::sync::Arc;
use std::time::Duration;

use crate::catalog::record::TableName;
use crate::ddl::field::free_all_field_types;
use crate::ddl::index_cleanup::remove_deleted_series;
use crate::rows::hidden::TombstoneFilter;
use crate::state::{EngineState, ResumedCleanup};
use crate::table::Table;

/// How long a start waits for the cleanup of all tables with evicted files.
pub(crate) const EVICTED_TABLES_WAIT: Duration = Duration::from_secs(5);

/// Removes fully deleted series that a crash left in the index. If a file cannot be read, the deletes of its table stay
/// pending until the file is gone.
pub(crate) fn clean_up_deletes(state: &EngineState) {
    let has_evicted_files = |table: &Arc<Table>| {
        let inner = table.read();
        inner
            .files
            .iter()
            .any(|file| state.data_files.is_evicted(file))
    };
    let (evicted_tables, local_tables): (Vec<_>, Vec<_>) = state
        .tables()
        .iter()
        .filter(|table| table.read().tombstones.may_hide())
        .cloned()
        .partition(has_evicted_files);

    let mut cleanup = ResumedCleanup {
        tables: evicted_tables,
        unfinished: Vec::new(),
        tombstones: Vec::new(),
    };
    for table in &local_tables {
        if !clean_up_table(state, table) {
            cleanup.unfinished.push(table.stored_name.clone());
        }
    }

    {
        let schema = state.schema.read();
        for database in schema.stored_names() {
            for tombstone in schema.tombstones(database) {
                let entry = (database.to_string(), tombstone.clone());
                cleanup.tombstones.push(entry);
            }
        }
    }

    if cleanup.tables.is_empty() {
        finish_cleanup(state, &cleanup);
    } else {
        state.deletes.schedule_resumed(cleanup);
    }
}

/// Cleans up the remaining tables, and records in each tombstone whether its cleanup is done or must be tried again.
pub(crate) fn finish_cleanup(state: &EngineState, cleanup: &ResumedCleanup) {
    let started = state.monotonic.now();
    let mut unfinished: Vec<&TableName> = cleanup.unfinished.iter().collect();
    // `SHOW` statements wait for this thread, so it must not wait for a silent bucket once for each table.
    let mut has_given_up = false;
    for table in &cleanup.tables {
        if has_given_up || state.deletes.is_stopped() || !clean_up_table(state, table) {
            unfinished.push(&table.stored_name);
            has_given_up = state.elapsed_since(started) > EVICTED_TABLES_WAIT;
        }
    }

    for (database, tombstone) in &cleanup.tombstones {
        let is_blocked = unfinished
            .iter()
            .any(|name| name.database == *database && tombstone.applies_to_table(name));
        if is_blocked {
            tombstone.mark_cleanup_blocked();
        } else {
            tombstone.mark_index_cleaned();
        }
    }
}

/// Logs an error and returns false if a file cannot be read.
fn clean_up_table(state: &EngineState, table: &Arc<Table>) -> bool {
    free_all_field_types(state, table)
        .and_then(|()| remove_deleted_series(state, table))
        .inspect_err(|error| {
            tracing::error!(%error, "cannot remove series without points after a delete; they are still listed");
        })
        .is_ok()
}
