//! Freezes the memtables for a flush.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::clock::Version;
use crate::memtable::run::SortedRun;
use crate::parquet::origin::{FileOrigin, FlushedEntries, Sources};
use crate::state::{EnginePositions, EngineState};
use crate::table::Table;
use crate::wal::Watermarks;

/// A table whose runs are being flushed.
pub(crate) struct FrozenTable {
    pub table: Arc<Table>,
    pub runs: Vec<SortedRun>,
    /// All series of the runs have lower ids.
    pub issued_ids: usize,
}

/// The state of the WAL at the moment of a freeze.
pub(crate) struct WalState {
    pub position: u64,
    /// The origin of all files of the flush.
    pub origin: FileOrigin,
    /// The positions up to which other nodes' WALs had been applied here then.
    pub watermarks: Watermarks,
    /// Tombstones below this version were purgeable at the time of the freeze. Entries admitted later were checked
    /// against this bound.
    pub purged_below: Version,
}

/// Freezes all memtables at one position of the WAL, including runs left from an earlier, failed flush.
pub(crate) fn freeze(state: &EngineState) -> (WalState, Vec<FrozenTable>) {
    let positions = state.positions.lock();
    state.flush.record_freeze();
    let tables = state.tables();
    let mut frozen = Vec::new();
    for table in tables {
        let mut inner = table.write();
        inner.freeze();
        let has_schema_changes =
            inner.schema_changed || inner.series.first_unpersisted < inner.series.issued_ids();
        if !inner.frozen.is_empty() || has_schema_changes {
            let runs = inner.frozen.clone();
            let issued_ids = inner.series.issued_ids();
            drop(inner);
            frozen.push(FrozenTable {
                table,
                runs,
                issued_ids,
            });
        }
    }
    let wal_state = WalState {
        position: positions.visible,
        origin: unflushed_entries(state, &positions),
        watermarks: state.replication.watermarks.lock().clone(),
        purged_below: if state.config.layout.keep_versions {
            state.applied.last_applied().purged_below
        } else {
            Version(u64::MAX)
        },
    };
    (wal_state, frozen)
}

fn unflushed_entries(state: &EngineState, positions: &EnginePositions) -> FileOrigin {
    let absent = state.flush.absent_entries.load(Ordering::Relaxed);
    FileOrigin {
        wal_id: state.identity.read().wal_id,
        sources: Sources::Flush(FlushedEntries {
            after: positions.flushed,
            through: positions.visible,
            count: positions.visible - positions.flushed - absent,
            version: Version(state.flush.last_version.load(Ordering::Relaxed)),
        }),
    }
}
