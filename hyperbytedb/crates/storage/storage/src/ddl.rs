//! Schema changes and deletes. Each takes effect under the `positions` lock, so that every write is ordered entirely
//! before or after it. No file is read or removed under that lock.

pub(crate) mod apply;
pub(crate) mod backfill;
pub(crate) mod continuous_query;
mod correction;
pub(crate) mod database;
pub(crate) mod delete;
pub(crate) mod field;
pub(crate) mod index_cleanup;
mod late_drops;
pub(crate) mod measurement;
pub(crate) mod migration;
pub(crate) mod organization;
pub(crate) mod policy;
pub(crate) mod rename;
pub(crate) mod resumed_cleanup;
pub(crate) mod roll_up;
pub(crate) mod shortening;
pub(crate) mod snapshot;
pub(crate) mod stream;
pub(crate) mod subscription;
pub(crate) mod user;

use std::sync::Arc;

use crate::catalog::CatalogTransaction;
use crate::catalog::applied::{AppliedResult, LastApplied};
use crate::catalog::change::SchemaChange;
use crate::catalog::database::Database;
use crate::catalog::migration::{ChangeAuthor, Migration};
use crate::catalog::pin::DatabasePin;
use crate::clock::Version;
use crate::error::Result;
use crate::state::EngineState;
use crate::table::Table;

/// The context in which a change is applied, on a single node or from the Raft log.
#[derive(Clone, Copy, Default)]
pub(crate) struct ChangeContext<'a> {
    /// The version of the change. If `None`, the node's clock issues one.
    pub version: Option<Version>,
    /// The Raft log entry, and its result.
    pub entry: Option<(&'a LastApplied, &'a AppliedResult)>,
    /// The change is rejected unless these names still denote the same databases.
    pub pins: &'a [DatabasePin],
    /// The change and its author, for the record of the migration.
    pub change: Option<(&'a SchemaChange, ChangeAuthor)>,
}

impl ChangeContext<'_> {
    /// Commits the changes together with the applied Raft entry. Runs under the `positions` lock, so no write
    /// gets the new schema index before the schema is in place.
    pub fn commit(&self, state: &EngineState, mut transaction: CatalogTransaction) -> Result<()> {
        for pin in self.pins {
            state.schema.read().check_pin(pin)?;
        }
        let migration = self.migration_after(state)?;
        if migration.is_some() {
            transaction.put_migration(migration.as_ref());
        }
        if let Some((applied, result)) = self.entry {
            transaction.put_last_applied(applied);
            transaction.put_applied_result(result);
        }
        state.catalog.commit(transaction)?;
        if migration.is_some() {
            state.schema.write().migration = migration;
        }
        if let Some((applied, result)) = self.entry {
            state.clock.observe(applied.version);
            state.applied.set(applied.clone(), [result.clone()]);
        }
        Ok(())
    }

    /// Returns the updated record of the migration, or `None` if the change does not affect it.
    fn migration_after(&self, state: &EngineState) -> Result<Option<Migration>> {
        let schema = state.schema.read();
        match (self.change, schema.open_migration()) {
            (Some((change, author)), Ok(migration)) => migration.after_change(change, author),
            (Some((_, ChangeAuthor::Migration { .. })), Err(error)) => Err(error),
            (Some((change, ChangeAuthor::Client)), Err(_)) => {
                let closed = schema.migration.as_ref();
                Ok(closed.and_then(|closed| closed.after_later_change(change)))
            }
            (None, _) => Ok(None),
        }
    }
}

pub(crate) fn save_database(
    state: &EngineState,
    context: &ChangeContext<'_>,
    database: Database,
) -> Result<()> {
    save_database_with(state, context, database, CatalogTransaction::default())
}

/// Saves a database together with other changes.
fn save_database_with(
    state: &EngineState,
    context: &ChangeContext<'_>,
    database: Database,
    mut transaction: CatalogTransaction,
) -> Result<()> {
    transaction.update_database(&database);
    context.commit(state, transaction)?;
    state.schema.write().set_database(database);
    Ok(())
}

/// Marks the files of dropped tables for removal.
fn mark_files_as_garbage(transaction: &mut CatalogTransaction, tables: &[Arc<Table>]) {
    for table in tables {
        for file in &table.read().files {
            transaction.mark_garbage(file);
        }
    }
}

/// Discards the points of dropped tables, which are no longer in the schema and the catalog.
fn discard_tables(state: &EngineState, tables: &[Arc<Table>]) {
    if tables.iter().any(|table| table.has_unflushed_points()) {
        // The WAL cannot let go of these points before the next flush.
        state.flush.forbid_postponing();
    }

    release_tables(state, tables);
}

/// Frees the memory and the files of tables that are no longer in the schema and the catalog.
fn release_tables(state: &EngineState, tables: &[Arc<Table>]) {
    for table in tables {
        let mut inner = table.write();
        state.adjust_unflushed_bytes(inner.unflushed_bytes(), 0);
        inner.memtable.take();
        inner.frozen.clear();
        let files = std::mem::take(&mut inner.files);
        drop(inner);
        for file in files {
            file.mark_obsolete();
        }
    }
}
