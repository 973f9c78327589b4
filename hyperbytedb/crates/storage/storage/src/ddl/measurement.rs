//! DROP MEASUREMENT.

use std::sync::Arc;

use points::TimeSpan;

use crate::catalog::CatalogTransaction;
use crate::catalog::record::{MeasurementScope, SeriesPredicate, TableName};
use crate::ddl::delete::{
    DeleteRequest, add_tombstone, bind_tombstone, draft_tombstone, stamp_tombstone, watch_tables,
};
use crate::ddl::{ChangeContext, discard_tables, mark_files_as_garbage, save_database_with};
use crate::error::Result;
use crate::state::EngineState;
use crate::table::Table;

/// Drops a measurement in all policies of a database, if it exists. If `measurement` is the old name of a renamed
/// measurement, writes to it are no longer forwarded.
pub(crate) fn drop_measurement(
    state: &EngineState,
    context: &ChangeContext<'_>,
    database: &str,
    measurement: &str,
) -> Result<()> {
    let request = DeleteRequest {
        database,
        policy: None,
        measurements: &MeasurementScope::One(measurement.to_string()),
        series: &SeriesPredicate::All,
        time: TimeSpan::ALL,
        version: context.version,
    };
    let mut tombstone = draft_tombstone(&request)?;

    let (tombstone, surviving) = {
        let positions = state.positions.lock();
        let (mut record, tables) = bind_tombstone(state, database, &mut tombstone)?;

        let mut transaction = CatalogTransaction::default();
        if let Some(index) = record.measurement_names.stop_forwarding(measurement) {
            transaction.put_rename(&record, index);
        }
        record.remove_declared_types(measurement, |_| true);

        let database = &record.stored_name().to_string();
        stamp_tombstone(state, &mut tombstone, context.version, positions.visible);
        let tombstone = Arc::new(tombstone);
        if tables.is_empty() && !state.expects_late_writes() {
            return save_database_with(state, context, record, transaction);
        }

        // Keep the tables that already have newer writes from another node.
        let version = tombstone.tombstone.version;
        let (surviving, dropped): (Vec<Arc<Table>>, Vec<Arc<Table>>) = tables
            .into_iter()
            .partition(|table| table.read().max_version() >= version);

        transaction.update_database(&record);
        let covered = add_tombstone(state, &mut transaction, database, &tombstone);
        for table in &dropped {
            transaction.remove_table(&table.stored_name);
        }
        mark_files_as_garbage(&mut transaction, &dropped);
        context.commit(state, transaction)?;
        state.flush.forbid_postponing();

        let removed = {
            let mut schema = state.schema.write();
            let is_dropped =
                |name: &TableName| dropped.iter().any(|table| table.stored_name == *name);
            let removed = schema.remove_tables(is_dropped);
            schema.set_database(record);
            schema.push_tombstone(database, &tombstone);
            schema.forget_tombstones(database, &covered);
            removed
        };

        discard_tables(state, &removed);
        let surviving = watch_tables(&tombstone, surviving);
        (tombstone, surviving)
    };

    state
        .deletes
        .schedule_cleanup(tombstone, surviving, state.config.delete_timeout);
    Ok(())
}
