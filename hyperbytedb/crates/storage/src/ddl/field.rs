//! ALTER FIELD, which declares a type, and DROP FIELD: a delete of all values of some fields, after which their types
//! are free.

use std::sync::Arc;

use crate::catalog::change::FieldChange;
use crate::catalog::record::{MeasurementScope, SeriesPredicate};
use crate::ddl::delete::{Delete, delete};
use crate::ddl::{Order, save};
use crate::error::Result;
use crate::files::FileHandle;
use crate::memtable::run::SortedRun;
use crate::read::series_walk::{KeyOf, SeriesWalk, Walk};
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
    let is_replaced = table
        .read()
        .tombstones
        .iter()
        .any(|resolved| resolved.stone.tombstone.is_replacement());
    if is_replaced {
        free_emptied_columns(state, table)?;
    }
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

/// How often the search for emptied columns is repeated when a flush or compaction gets in between.
const SEARCH_ATTEMPTS: usize = 5;

/// Drops the columns that a migration has left without a value. InfluxDB frees the fields of a dropped measurement,
/// and its clients rely on that to change a type.
pub(crate) fn free_emptied_columns(state: &EngineState, table: &Table) -> Result<()> {
    let columns = table.read().columns.len() as ColumnId;
    for column in 0..columns {
        for _ in 0..SEARCH_ATTEMPTS {
            let Some(sources) = ColumnSources::if_all_have_deletes(table, column) else {
                break;
            };
            if sources.have_values(state, table, column)? {
                break;
            }
            let _positions = state.positions.lock();
            let current = ColumnSources::if_all_have_deletes(table, column);
            if current.is_some_and(|current| current.ids() == sources.ids()) {
                table.write().drop_column(column);
                break;
            }
        }
    }
    Ok(())
}

/// The files and runs that contain a column.
struct ColumnSources {
    files: Vec<Arc<FileHandle>>,
    runs: Vec<SortedRun>,
}

impl ColumnSources {
    /// `None` if the column is dropped already, or is in a source that no delete concerns.
    fn if_all_have_deletes(table: &Table, column: ColumnId) -> Option<Self> {
        let inner = table.read();
        let physical = &inner.columns[column as usize].physical;
        let files = inner.files.iter();
        let files = files.filter(|file| {
            file.columns
                .iter()
                .any(|stored| stored.physical == *physical)
        });
        let runs = inner.memtable.runs().iter().chain(&inner.frozen);
        let runs = runs.filter(|run| run.rows.column(column).is_some());
        let may_be_empty = !inner.dropped_columns.contains(&column)
            && files.clone().all(|file| inner.has_deletes_in(file))
            && runs
                .clone()
                .all(|run| inner.tombstones.iter().any(|stone| stone.concerns_run(run)));
        may_be_empty.then(|| Self {
            files: files.cloned().collect(),
            runs: runs.cloned().collect(),
        })
    }

    fn ids(&self) -> (Vec<u64>, Vec<u64>) {
        let files = self.files.iter().map(|file| file.id);
        (
            files.collect(),
            self.runs.iter().map(|run| run.id).collect(),
        )
    }

    fn have_values(&self, state: &EngineState, table: &Table, column: ColumnId) -> Result<bool> {
        let (columns, tombstones) = {
            let inner = table.read();
            let stones = inner
                .tombstones
                .iter()
                .map(|resolved| resolved.stone.clone());
            (inner.columns.clone(), stones.collect::<Vec<_>>())
        };
        let key = |id| table.read().series.key(id).to_vec();
        let runs: Vec<_> = self
            .runs
            .iter()
            .map(|run| (run.rows.as_ref(), &key as KeyOf<'_>))
            .collect();
        let mut walk = SeriesWalk::new(Walk {
            data: &state.data,
            files: &self.files,
            runs: &runs,
            wants: None,
            columns: &columns,
            tombstones: &tombstones,
            time: (i64::MIN, i64::MAX),
            rows_max: PORTION_ROWS,
            bytes_max: PORTION_BYTES,
        })?;
        while let Some(portion) = walk.next_portion()? {
            let values = portion.rows.column(column).map(|column| &column.values);
            if values.is_some_and(|values| values.null_count() < values.len()) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
