//! DROP MEASUREMENT.

use std::sync::Arc;

use crate::catalog::CatalogTransaction;
use crate::catalog::record::{MeasurementScope, SeriesPredicate, TableName};
use crate::ddl::delete::{Delete, add_tombstone, bind, draft, stamp, watched};
use crate::ddl::{Order, discard, remove_files, save_with};
use crate::error::Result;
use crate::state::EngineState;
use crate::table::Table;

/// Drops a measurement in all policies of a database, if it exists. For the old name of a measurement, this ends the
/// forwarding.
pub(crate) fn drop_measurement(
    state: &EngineState,
    order: &Order<'_>,
    database: &str,
    measurement: &str,
) -> Result<()> {
    let delete = Delete {
        database,
        policy: None,
        measurements: &MeasurementScope::One(measurement.to_string()),
        series: &SeriesPredicate::All,
        time: (i64::MIN, i64::MAX),
        version: order.version,
    };
    let mut stone = draft(&delete)?;
    let (stone, later) = {
        let positions = state.positions.lock();
        let (mut record, tables) = bind(state, database, &mut stone)?;
        let mut changes = CatalogTransaction::default();
        if let Some(index) = record.measurement_names.release(measurement) {
            changes.rename(&record, index);
        }
        record.forget_types(measurement, |_| true);
        let database = &record.stored_name().to_string();
        stamp(state, &mut stone, order.version, positions.visible);
        let stone = Arc::new(stone);
        if tables.is_empty() && !state.expects_late_writes() {
            return save_with(state, order, record, changes);
        }
        // Tables with later writes from another node stay.
        let version = stone.tombstone.version;
        let (later, whole): (Vec<Arc<Table>>, Vec<Arc<Table>>) = tables
            .into_iter()
            .partition(|table| table.read().max_version() >= version);
        changes.update_database(&record);
        let covered = add_tombstone(state, &mut changes, database, &stone);
        for table in &whole {
            changes.remove_table(&table.stored);
        }
        remove_files(&mut changes, &whole);
        order.commit(state, changes)?;
        let removed = {
            let mut schema = state.schema.write();
            let is_whole = |name: &TableName| whole.iter().any(|table| table.stored == *name);
            let removed = schema.remove_tables(is_whole);
            schema.set_database(record);
            schema.push_tombstone(database, &stone);
            schema.forget_tombstones(database, &covered);
            removed
        };
        discard(state, &removed);
        let later = watched(&stone, later);
        (stone, later)
    };
    state
        .deletes
        .settle(stone, later, state.config.delete_wait)?;
    Ok(())
}
