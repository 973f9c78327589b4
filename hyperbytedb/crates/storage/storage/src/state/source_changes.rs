//! What the scheduler must know to repeat runs for late points: the times that clients have written, and the deletes.
//!
//! A write is *unsettled* until the scheduler has found that no run missed it, or has repeated those runs. The catalog
//! records a position of the WAL, and the times of the unsettled writes up to it. A start finds the later ones in the
//! WAL, so a write adds nothing to the disk. A flush records those that it takes out of the WAL.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use points::TimeSpan;

use super::EngineState;
use crate::catalog::CatalogTransaction;
use crate::catalog::past_deletes::{PastDelete, PastDeletes};
use crate::catalog::record::MeasurementScope;
use crate::catalog::written_times::{UnsettledWrites, WrittenTimes};
use crate::error::Result;
use crate::table::Table;
use crate::table::schema::Schema;
use crate::table::tombstone::DatabaseTombstone;

/// While the scheduler settles nothing, the oldest of more than this many sets of taken writes are merged.
const MAX_TAKEN: usize = 32;

#[derive(Default)]
pub(crate) struct SourceChanges {
    /// The tables whose [`Table::written`] is not empty.
    written_tables: Mutex<Vec<Weak<Table>>>,
    /// Taken before `written_tables` and [`Table::written`].
    ledger: Mutex<WriteLedger>,
    pub deletes: Mutex<PastDeletes>,
    /// While it is set, a write is recorded only by its bounds, which costs nothing for each row.
    pub has_no_jobs: AtomicBool,
}

/// The unsettled writes that have left their tables.
#[derive(Default)]
struct WriteLedger {
    /// Those that the scheduler has not taken yet.
    untaken: WrittenTimes,
    /// Those that it has taken but not examined, oldest first.
    taken: VecDeque<UnsettledWrites>,
    /// Those for which it has runs to repeat.
    late: WrittenTimes,
}

impl SourceChanges {
    /// Adds the rows of a client, which must be visible already, so that a run that learns of them also reads them.
    pub fn record_write(&self, table: &Arc<Table>, times: &[i64], bounds: TimeSpan) {
        let mut written = table.written.lock();
        let is_first = written.spans().is_empty();
        if self.has_no_jobs.load(Ordering::Relaxed) {
            written.add(bounds);
        } else {
            written.add_batch(times, bounds);
        }
        drop(written);

        if is_first {
            self.written_tables.lock().push(Arc::downgrade(table));
        }
    }

    /// Continues with the stored writes after a start.
    pub fn resume(&self, times: WrittenTimes) {
        self.ledger.lock().untaken = times;
    }

    /// Returns the writes since the last call, among them all up to `position`.
    pub fn take(&self, position: u64) -> WrittenTimes {
        let mut ledger = self.ledger.lock();
        self.collect(&mut ledger);
        let times = std::mem::take(&mut ledger.untaken);
        if !times.is_empty() {
            let times = times.clone();
            ledger.taken.push_back(UnsettledWrites { position, times });
        }

        if ledger.taken.len() > MAX_TAKEN
            && let Some(oldest) = ledger.taken.pop_front()
        {
            ledger.taken[0].times.merge(&oldest.times);
        }
        times
    }

    /// Of the writes that were taken up to `position`, only `late` remain unsettled. Returns true if those have changed.
    pub fn settle(&self, position: u64, late: &WrittenTimes) -> bool {
        let mut ledger = self.ledger.lock();
        ledger.taken.retain(|taken| taken.position > position);
        std::mem::replace(&mut ledger.late, late.clone()) != *late
    }

    /// All unsettled writes. The caller must hold the `positions` lock, and pass the visible position.
    pub fn unsettled(&self, position: u64) -> UnsettledWrites {
        let mut ledger = self.ledger.lock();
        self.collect(&mut ledger);

        let mut times = ledger.late.clone();
        times.merge(&ledger.untaken);
        for taken in &ledger.taken {
            times.merge(&taken.times);
        }
        UnsettledWrites { position, times }
    }

    fn collect(&self, ledger: &mut WriteLedger) {
        let tables = std::mem::take(&mut *self.written_tables.lock());
        for table in tables.iter().filter_map(Weak::upgrade) {
            let written = std::mem::take(&mut *table.written.lock());
            let spans = written.spans().iter().copied();
            ledger.untaken.add(&table.name(), spans);
        }
    }
}

impl EngineState {
    /// Loads the records. Returns the position of the WAL after which the replay must record the writes.
    pub fn resume_source_changes(&self) -> Result<u64> {
        *self.source_changes.deletes.lock() = self.catalog.past_deletes()?;
        let Some(stored) = self.catalog.unsettled_writes()? else {
            return Ok(u64::MAX);
        };

        self.source_changes.resume(stored.times);
        Ok(stored.position)
    }

    /// Adds the unsettled writes to the transaction of a flush. Call it under the `positions` lock.
    pub fn put_unsettled_writes(&self, transaction: &mut CatalogTransaction, visible: u64) {
        if self.schema.read().has_jobs() {
            transaction.put_unsettled_writes(self.source_changes.unsettled(visible));
        } else {
            // A later job repeats no run for them, and a node without a scheduler would collect them for ever.
            self.source_changes.take(visible);
            self.source_changes
                .settle(visible, &WrittenTimes::default());
        }
    }

    /// Records the tombstones of one change in its transaction. `database` is a stored name. Call it under the
    /// `positions` lock. If the transaction fails, the only harm is that some runs are not repeated.
    pub fn record_deletes<'a>(
        &self,
        transaction: &mut CatalogTransaction,
        database: &str,
        tombstones: impl IntoIterator<Item = &'a DatabaseTombstone>,
    ) {
        let schema = self.schema.read();
        if !schema.has_jobs() {
            return;
        }

        let now_ns = self.clock.now_ns();
        let new_deletes: Vec<PastDelete> = tombstones
            .into_iter()
            .filter_map(|tombstone| describe_delete(&schema, database, tombstone, now_ns))
            .collect();
        drop(schema);

        if !new_deletes.is_empty() {
            let mut deletes = self.source_changes.deletes.lock();
            new_deletes.into_iter().for_each(|new| deletes.add(new));
            transaction.put_past_deletes(&deletes);
        }
    }
}

/// Returns `None` if the tombstone hides nothing that a finished run can have read.
fn describe_delete(
    schema: &Schema,
    database: &str,
    tombstone: &DatabaseTombstone,
    now_ns: i64,
) -> Option<PastDelete> {
    let record = &tombstone.tombstone;
    // Clients that replace their forecasts delete the future all the time.
    if record.min_time >= now_ns {
        return None;
    }

    let measurement = match (&record.part, &record.measurements) {
        // A step of a correction has too many tombstones to search the tables for each.
        (Some(_), MeasurementScope::One(name)) => Some(name.clone()),
        _ => {
            let tables = schema.affected_tables(database, tombstone);
            let mut names = tables.iter().map(|table| &table.stored_name.measurement);
            let name = names.next()?;
            names.all(|other| other == name).then(|| name.clone())
        }
    };
    Some(PastDelete {
        database: database.to_string(),
        policy: record.policy.clone(),
        measurement,
        times: TimeSpan::new(record.min_time, record.max_time),
        at_ns: now_ns,
    })
}
