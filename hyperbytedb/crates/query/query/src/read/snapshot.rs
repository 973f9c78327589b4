//! Keeps each table that a statement reads as it was at one moment.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use storage::{Engine, TableName, TableSnapshot};

use crate::error::QueryError;
use crate::scan_budget::ScanBudget;

/// Has `None` for a table that did not exist.
type SnapshotsByName = BTreeMap<TableName, Option<Arc<TableSnapshot>>>;

/// The snapshots of some tables. Each is taken when it is first needed, and clones share them.
#[derive(Clone, Default)]
pub struct Snapshot {
    tables: Arc<Mutex<SnapshotsByName>>,
    /// Set if no other tables exist for its readers.
    is_closed: bool,
}

impl Snapshot {
    /// The snapshot of a table, which is taken now if there is none yet. `None` if the table does not exist.
    pub(super) fn keep(
        &self,
        engine: &Engine,
        table: &TableName,
        budget: &ScanBudget,
    ) -> Result<Option<Arc<TableSnapshot>>, QueryError> {
        let mut tables = self.tables.lock();
        if let Some(kept) = tables.get(table) {
            return Ok(kept.clone());
        }
        if self.is_closed {
            return Ok(None);
        }

        let taken = take(engine, table, budget)?.map(Arc::new);
        tables.insert(table.clone(), taken.clone());
        Ok(taken)
    }

    /// The snapshot of a table, if it has been taken.
    #[must_use]
    pub fn find(&self, table: &TableName) -> Option<Arc<TableSnapshot>> {
        self.tables.lock().get(table)?.clone()
    }

    /// The measurements whose snapshots have been taken.
    #[must_use]
    pub fn measurements(&self) -> Vec<String> {
        let tables = self.tables.lock();
        tables.keys().map(|name| name.measurement.clone()).collect()
    }

    /// A snapshot in which only these of its tables exist.
    #[must_use]
    pub fn closed(&self, names: impl IntoIterator<Item = TableName>) -> Self {
        let tables = names.into_iter().map(|name| {
            let kept = self.find(&name);
            (name, kept)
        });
        Self {
            tables: Arc::new(Mutex::new(tables.collect())),
            is_closed: true,
        }
    }
}

/// Takes the snapshot of a table, with the points that the statement may see.
pub(super) fn take(
    engine: &Engine,
    table: &TableName,
    budget: &ScanBudget,
) -> Result<Option<TableSnapshot>, QueryError> {
    Ok(if budget.reads_expired() {
        engine.table_snapshot_with_expired(table)?
    } else {
        engine.table_snapshot(table)?
    })
}
