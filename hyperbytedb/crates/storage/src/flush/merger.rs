//! The worker that merges the runs of memtables.

use std::sync::Arc;

use crossbeam_channel::Receiver;

use crate::memtable::merge_runs;
use crate::state::EngineState;
use crate::table::Table;

/// Merges the runs of tables on request, until it receives `None`.
pub(crate) fn merge_loop(state: &EngineState, tables: &Receiver<Option<Arc<Table>>>) {
    while let Ok(Some(table)) = tables.recv() {
        merge_table(state, &table);
    }
}

/// Merges the runs of a table until no tier is full.
pub(crate) fn merge_table(state: &EngineState, table: &Table) {
    loop {
        let mergeable = table.read().memtable.mergeable_runs();
        let Some(runs) = mergeable else {
            return;
        };
        let merged = merge_runs(&runs);
        let mut inner = table.write();
        let bytes_before = inner.memtable.bytes();
        inner.memtable.replace(&runs, merged);
        state.adjust_unflushed_bytes(bytes_before, inner.memtable.bytes());
    }
}
