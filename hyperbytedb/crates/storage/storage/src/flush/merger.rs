//! The worker that merges the runs of memtables.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::Receiver;

use crate::flush::helper_thread::run_on_helper_thread;
use crate::memtable::merge_runs;
use crate::memtable::run::SortedRun;
use crate::state::EngineState;
use crate::table::Table;
use crate::worker::watch_queue;

/// How long the helper thread waits for another request before it ends.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Merges the runs of tables on request, until it receives `None`.
pub(crate) fn merge_loop(state: &EngineState, tables: &Receiver<Option<Arc<Table>>>) {
    loop {
        watch_queue(tables).ready();
        if run_on_helper_thread("memtable-merge", || merge_until_idle(state, tables)).is_break() {
            return;
        }
    }
}

/// Serves requests until there is a pause, or breaks if the worker must stop.
fn merge_until_idle(state: &EngineState, tables: &Receiver<Option<Arc<Table>>>) -> ControlFlow<()> {
    let mut requests = watch_queue(tables);
    while requests.ready_timeout(IDLE_TIMEOUT).is_ok() {
        let _job = state.worker_gate.begin_job();
        for request in tables.try_iter() {
            let Some(table) = request else {
                return ControlFlow::Break(());
            };
            merge_table(state, &table);
        }
    }
    ControlFlow::Continue(())
}

/// Merges the runs of a table until no tier is full.
pub(crate) fn merge_table(state: &EngineState, table: &Table) {
    loop {
        let mergeable = table
            .read()
            .memtable
            .mergeable_runs(state.config.merge_text_bytes_max);
        let Some(runs) = mergeable else {
            return;
        };
        if !replace_with_merged(state, table, &runs) {
            return;
        }
    }
}

/// The bytes that the tiny runs of all tables take beyond their data.
pub(crate) fn run_overhead_bytes(state: &EngineState) -> usize {
    let table_overhead = |table: &Arc<Table>| -> usize {
        let inner = table.read();
        let overhead = |run: &SortedRun| run.bytes.saturating_sub(run.rows.data_bytes());
        inner.memtable.tiny_runs().map(overhead).sum()
    };

    state.tables().iter().map(table_overhead).sum()
}

/// Merges the tiny runs of each table into one, whether their tiers are full or not.
pub(crate) fn merge_tiny_runs(state: &EngineState) {
    for table in state.tables() {
        let runs: Vec<SortedRun> = table.read().memtable.tiny_runs().cloned().collect();
        if runs.len() > 1 {
            replace_with_merged(state, &table, &runs);
        }
    }
}

/// Returns false if the merge fails. The runs then stay, which costs only speed.
fn replace_with_merged(state: &EngineState, table: &Table, runs: &[SortedRun]) -> bool {
    let merged = match merge_runs(runs) {
        Ok(merged) => merged,
        Err(error) => {
            tracing::error!(%error, "cannot merge the runs of a memtable");
            return false;
        }
    };

    let mut inner = table.write();
    let bytes_before = inner.memtable.bytes();
    inner.memtable.replace(runs, merged);
    state.adjust_unflushed_bytes(bytes_before, inner.memtable.bytes());
    true
}
