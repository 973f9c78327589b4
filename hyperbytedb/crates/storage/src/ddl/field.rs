//! ALTER FIELD, which declares a type, and DROP FIELD: a delete of all values of some fields, after which their types
//! are free.

use std::sync::Arc;

use crate::catalog::change::FieldChange;
use crate::catalog::record::{MeasurementScope, SeriesPredicate};
use crate::ddl::delete::{Delete, delete};
use crate::ddl::{Order, save};
use crate::error::Result;
use crate::files::FileHandle;
use crate::read::series_walk::{SeriesWalk, Walk};
use crate::rows::ColumnId;
use crate::state::EngineState;
use crate::table::Table;
use crate::table::tombstone::DatabaseTombstone;

/// The number of rows that are read at once in the search for later values.
const PORTION_ROWS: u64 = 1 << 16;
/// The approximate memory for these rows in bytes.
const PORTION_BYTES: u64 = 16 << 20;

/// Declares the type of a field in all policies of a database.
pub(crate) fn alter_field(
    state: &EngineState,
    order: &Order<'_>,
    change: &FieldChange,
) -> Result<()> {
    let _positions = state.positions.lock();
    let mut record = state.schema.read().database(&change.database)?.clone();
    let stored = record.measurement_names.stored(&change.measurement);
    let types = record.declared_types.entry(stored.to_string()).or_default();
    types.insert(change.field.clone(), change.declared);
    save(state, order, record)
}

/// Drops fields of a measurement in all policies of a database.
pub(crate) fn drop_fields(
    state: &EngineState,
    order: &Order<'_>,
    database: &str,
    measurement: &str,
    fields: &[String],
) -> Result<()> {
    let request = Delete {
        database,
        policy: None,
        measurements: &MeasurementScope::Fields(measurement.to_string(), fields.to_vec()),
        series: &SeriesPredicate::All,
        time: (i64::MIN, i64::MAX),
        version: order.version,
    };
    delete(state, order, &request)
}

/// Frees the types of dropped fields that seemed to have later values, since writes of other nodes with later versions
/// are in the same files.
pub(crate) fn free_fields(
    state: &EngineState,
    table: &Table,
    stone: &Arc<DatabaseTombstone>,
) -> Result<()> {
    let unsure: Vec<(ColumnId, Vec<Arc<FileHandle>>)> = {
        let inner = table.read();
        let fields = stone.fields().unwrap_or_default().iter();
        let columns = fields.flat_map(|field| inner.columns_of(field));
        let unsure = columns.map(|id| (*id, inner.files_with_later(*id, stone).cloned().collect()));
        unsure.collect()
    };
    let mut older = Vec::new();
    for (column, files) in unsure {
        for file in files {
            if !has_later_values(state, table, column, &file, stone)? {
                older.push((column, file.id));
            }
        }
    }
    if !older.is_empty() {
        let _positions = state.positions.lock();
        table.write().drop_columns(stone, &older);
    }
    Ok(())
}

fn has_later_values(
    state: &EngineState,
    table: &Table,
    column: ColumnId,
    file: &Arc<FileHandle>,
    stone: &Arc<DatabaseTombstone>,
) -> Result<bool> {
    let columns = [table.read().columns[column as usize].clone()];
    let mut walk = SeriesWalk::new(Walk {
        data: &state.data,
        files: std::slice::from_ref(file),
        runs: &[],
        wants: None,
        columns: &columns,
        tombstones: std::slice::from_ref(stone),
        time: (i64::MIN, i64::MAX),
        rows_max: PORTION_ROWS,
        bytes_max: PORTION_BYTES,
    })?;
    Ok(walk.next_portion()?.is_some())
}

/// As [`free_fields`], for all dropped fields of a table at a start.
pub(crate) fn free_all_fields(state: &EngineState, table: &Table) -> Result<()> {
    let stones: Vec<Arc<DatabaseTombstone>> = {
        let inner = table.read();
        let stones = inner.tombstones.iter().map(|held| &held.stone);
        stones
            .filter(|own| own.fields().is_some())
            .cloned()
            .collect()
    };
    stones
        .iter()
        .try_for_each(|stone| free_fields(state, table, stone))
}
