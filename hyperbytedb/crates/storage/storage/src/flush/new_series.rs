//! Stores the keys of new series in the catalog.
//!
//! A few go into the transaction of the flush. Many would keep the `positions` lock, and thus all writes, for seconds. So
//! they are written ahead in batches. A crash after that is harmless, since WAL replay would create these series anyway.
//!
//! A drop or an index cleanup must not come between the moment at which a batch is read from the index and its write, or
//! the next start would find series that were removed. Both happen under the `positions` lock. A batch is therefore read
//! under that lock too, and reserves the next write to the catalog before it lets go. Renames change no stored name.

use parking_lot::MutexGuard;

use crate::catalog::CatalogTransaction;
use crate::error::Result;
use crate::flush::freeze::FrozenTable;
use crate::series::SeriesId;
use crate::state::EngineState;

/// With more new series than this, a flush writes them ahead of its transaction.
const MAX_SERIES_IN_TRANSACTION: usize = 1024;
/// The approximate size of a batch. RocksDB holds two copies of it in memory, and does not release that memory.
const BATCH_BYTES: usize = 256 << 10;

/// The number of a table's series from before the freeze that the catalog may lack.
pub(super) fn count(frozen: &FrozenTable) -> usize {
    let first_unpersisted = frozen.table.read().series.first_unpersisted;
    frozen.issued_ids.saturating_sub(first_unpersisted)
}

/// Adds such series to a transaction until it has `max_bytes`. Returns the first id that it has not reached.
pub(super) fn add(
    changes: &mut CatalogTransaction,
    frozen: &FrozenTable,
    max_bytes: usize,
) -> usize {
    let inner = frozen.table.read();
    let mut next = inner.series.first_unpersisted;
    while next < frozen.issued_ids && changes.bytes() < max_bytes {
        let id = next as SeriesId;
        if inner.series.is_live(id) {
            changes.put_series(&frozen.table.stored_name, inner.series.key(id));
        }
        next += 1;
    }
    next
}

/// Writes the new series of the tables if they are many. They become durable with the transaction of the flush.
pub(super) fn write_ahead(state: &EngineState, tables: &[&FrozenTable]) -> Result<()> {
    if tables.iter().map(|frozen| count(frozen)).sum::<usize>() <= MAX_SERIES_IN_TRANSACTION {
        return Ok(());
    }

    for frozen in tables {
        while count(frozen) > 0 {
            let positions = state.positions.lock();
            if frozen.table.is_dropped() {
                break;
            }
            let mut batch = CatalogTransaction::default();
            let next = add(&mut batch, frozen, BATCH_BYTES);
            // If the write fails, the catalog takes no other, so no flush can rely on it.
            frozen.table.write().series.first_unpersisted = next;

            let write = state.catalog.reserve_next_write();
            MutexGuard::unlock_fair(positions);
            write.commit_without_sync(batch)?;
        }
    }
    Ok(())
}
