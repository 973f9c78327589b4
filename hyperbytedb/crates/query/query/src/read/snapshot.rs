//! Keeps each table that a statement reads as it was at one moment.

use std::sync::Arc;

use foldhash::HashMap;
use parking_lot::Mutex;
use storage::{Engine, ReadView, StorageError, TableName, TableSnapshot, TimeSpan};

use crate::error::QueryError;
use crate::scan_budget::ScanBudget;

/// The snapshots of some tables. Each is taken when it is first needed, and clones share them.
#[derive(Clone)]
pub struct Snapshot {
    /// Has `None` for a table that did not exist.
    tables: Arc<Mutex<HashMap<Arc<TableName>, Option<KeptTable>>>>,
    /// The times that its readers are expected to read. The files and runs of other times are not kept, since a slow
    /// client would hold their space.
    reach: TimeSpan,
    /// Set if no other tables exist for its readers.
    is_closed: bool,
}

#[derive(Clone)]
struct KeptTable {
    snapshot: Arc<TableSnapshot>,
    time: TimeSpan,
}

impl Snapshot {
    #[must_use]
    pub fn new(reach: TimeSpan) -> Self {
        Self {
            tables: Arc::default(),
            reach,
            is_closed: false,
        }
    }

    /// The snapshot of a table, which is taken now, for a read of `time`, if there is none yet. `None` if the table does
    /// not exist.
    pub(super) fn keep(
        &self,
        engine: &Engine,
        table: &TableName,
        time: TimeSpan,
        budget: &ScanBudget,
    ) -> Result<Option<Arc<TableSnapshot>>, QueryError> {
        let kept = self.find_or_take(engine, table, time, budget)?;
        Ok(kept.map(|kept| kept.snapshot))
    }

    /// A view of the table's snapshot. `None` if the table does not exist.
    pub(super) fn view(
        &self,
        engine: &Engine,
        table: &TableName,
        time: TimeSpan,
        budget: &ScanBudget,
    ) -> Result<Option<ReadView>, QueryError> {
        let Some(kept) = self.find_or_take(engine, table, time, budget)? else {
            return Ok(None);
        };
        if time.is_empty() || kept.time.covers(time) {
            return Ok(Some(kept.snapshot.view(time)));
        }

        // Nothing has foreseen this read, as when Flux calls `findRecord` for each row. It may see later writes, but it must
        // not lack points that the other reads have.
        let present = present_view(engine, table, time, budget)?;
        if kept.snapshot.is_outdated() {
            return Err(StorageError::ChangedDuringRead(table.measurement.clone()).into());
        }
        Ok(present)
    }

    fn find_or_take(
        &self,
        engine: &Engine,
        table: &TableName,
        time: TimeSpan,
        budget: &ScanBudget,
    ) -> Result<Option<KeptTable>, QueryError> {
        let mut tables = self.tables.lock();
        if let Some(kept) = tables.get(table) {
            return Ok(kept.clone());
        }
        if self.is_closed {
            return Ok(None);
        }

        let time = if self.reach.covers(time) {
            self.reach
        } else {
            TimeSpan::ALL
        };
        let taken = take(engine, table, time, budget)?.map(|snapshot| KeptTable {
            snapshot: Arc::new(snapshot),
            time,
        });
        // A statement may keep thousands of tables, so it shares their names instead of copying them.
        let own_name = taken.as_ref().map(|kept| kept.snapshot.table().name());
        let name = own_name.filter(|name| **name == *table);
        tables.insert(
            name.unwrap_or_else(|| Arc::new(table.clone())),
            taken.clone(),
        );
        Ok(taken)
    }

    /// The snapshot of a table, if it has been taken.
    #[must_use]
    pub fn find(&self, table: &TableName) -> Option<Arc<TableSnapshot>> {
        let kept = self.tables.lock().get(table)?.clone()?;
        Some(kept.snapshot)
    }

    /// The measurements whose snapshots have been taken, sorted.
    #[must_use]
    pub fn measurements(&self) -> Vec<String> {
        let tables = self.tables.lock();
        let mut names: Vec<String> = tables.keys().map(|name| name.measurement.clone()).collect();
        names.sort_unstable();
        names
    }

    /// A snapshot in which only these of its tables exist.
    #[must_use]
    pub fn closed(&self, names: impl IntoIterator<Item = TableName>) -> Self {
        let all = self.tables.lock();
        let tables = names.into_iter().map(|name| {
            let kept = all.get(&name).cloned().flatten();
            (Arc::new(name), kept)
        });
        Self {
            tables: Arc::new(Mutex::new(tables.collect())),
            reach: self.reach,
            is_closed: true,
        }
    }
}

/// A view of a table as it is now. `None` if the table does not exist.
pub(super) fn present_view(
    engine: &Engine,
    table: &TableName,
    time: TimeSpan,
    budget: &ScanBudget,
) -> Result<Option<ReadView>, QueryError> {
    Ok(take(engine, table, time, budget)?.map(|taken| taken.view(time)))
}

/// Takes the snapshot of a table, with the points that the statement may see.
fn take(
    engine: &Engine,
    table: &TableName,
    time: TimeSpan,
    budget: &ScanBudget,
) -> Result<Option<TableSnapshot>, QueryError> {
    Ok(if budget.reads_expired() {
        engine.table_snapshot_with_expired(table, time)?
    } else {
        engine.table_snapshot(table, time)?
    })
}
