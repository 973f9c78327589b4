//! ALTER FIELD, which declares a field's type, and DROP FIELD, which deletes all values of some fields so that they can
//! be written with a new type.

use std::sync::Arc;

use points::TimeSpan;

use crate::catalog::change::FieldChange;
use crate::catalog::record::{MeasurementScope, SeriesPredicate};
use crate::ddl::delete::{DeleteRequest, delete};
use crate::ddl::{ChangeContext, save_database};
use crate::error::Result;
use crate::files::FileHandle;
use crate::memtable::run::SortedRun;
use crate::read::series_merge::{SeriesKeyFn, SeriesMergeSpec, SeriesMerger};
use crate::rows::ColumnId;
use crate::state::EngineState;
use crate::table::Table;
use crate::table::tombstone::DatabaseTombstone;

/// The number of rows that are read at once when checking whether a column still has values.
const CHUNK_ROWS: u64 = 1 << 16;
/// The approximate memory for these rows in bytes.
const CHUNK_BYTES: u64 = 16 << 20;

/// Declares the type of a field in all policies of a database.
pub(crate) fn alter_field(
    state: &EngineState,
    context: &ChangeContext<'_>,
    change: &FieldChange,
) -> Result<()> {
    let _positions = state.positions.lock();
    let mut record = state.schema.read().database(&change.database)?.clone();
    let stored = record.measurement_names.stored(&change.measurement);
    let types = record.declared_types.entry(stored.to_string()).or_default();
    types.insert(change.field.clone(), change.declared);
    save_database(state, context, record)
}

/// Drops fields of a measurement in all policies of a database.
pub(crate) fn drop_fields(
    state: &EngineState,
    context: &ChangeContext<'_>,
    database: &str,
    measurement: &str,
    fields: &[String],
) -> Result<()> {
    let request = DeleteRequest {
        database,
        policy: None,
        measurements: &MeasurementScope::Fields(measurement.to_string(), fields.to_vec()),
        series: &SeriesPredicate::All,
        time: TimeSpan::ALL,
        version: context.version,
    };
    delete(state, context, &request)
}

/// Frees the types of dropped fields that appear in files newer than the drop. Such a file may be newer only because
/// other nodes wrote to other fields, so it must be read to see whether the dropped field has later values.
pub(crate) fn free_field_types(
    state: &EngineState,
    table: &Table,
    tombstone: &Arc<DatabaseTombstone>,
) -> Result<()> {
    let candidates: Vec<(ColumnId, Vec<Arc<FileHandle>>)> = {
        let inner = table.read();
        let fields = tombstone.dropped_fields().iter();
        let columns = fields.flat_map(|field| inner.field_columns(field));
        let candidates = columns.map(|id| {
            (
                *id,
                inner
                    .files_with_later_values(*id, tombstone)
                    .cloned()
                    .collect(),
            )
        });
        candidates.collect()
    };
    let mut without_later_values = Vec::new();
    for (column, files) in candidates {
        for file in files {
            if !has_later_values(state, table, column, &file, tombstone)? {
                without_later_values.push((column, file.id));
            }
        }
    }
    if !without_later_values.is_empty() {
        let _positions = state.positions.lock();
        table.write().drop_columns(tombstone, &without_later_values);
    }
    Ok(())
}

fn has_later_values(
    state: &EngineState,
    table: &Table,
    column: ColumnId,
    file: &Arc<FileHandle>,
    tombstone: &Arc<DatabaseTombstone>,
) -> Result<bool> {
    let columns = [table.read().columns[column as usize].clone()];
    let mut merger = SeriesMerger::new(SeriesMergeSpec {
        data_files: &state.data_files,
        files: std::slice::from_ref(file),
        runs: &[],
        filter: None,
        columns: &columns,
        tombstones: std::slice::from_ref(tombstone),
        time: TimeSpan::ALL,
        max_rows: CHUNK_ROWS,
        max_bytes: CHUNK_BYTES,
    })?;
    Ok(merger.next_batch()?.is_some())
}

/// Runs [`free_field_types`] for all dropped fields of a table at startup.
pub(crate) fn free_all_field_types(state: &EngineState, table: &Table) -> Result<()> {
    let has_replacement = table
        .read()
        .tombstones
        .iter()
        .any(|resolved| resolved.definition.tombstone.is_replacement());
    if has_replacement {
        free_emptied_columns(state, table)?;
    }
    let tombstones: Vec<Arc<DatabaseTombstone>> = {
        let inner = table.read();
        let tombstones = inner.tombstones.iter().map(|resolved| &resolved.definition);
        tombstones
            .filter(|tombstone| !tombstone.dropped_fields().is_empty())
            .cloned()
            .collect()
    };
    tombstones
        .iter()
        .try_for_each(|tombstone| free_field_types(state, table, tombstone))
}

/// How often a column is checked for values before giving up, if flushes or compactions keep changing its sources.
const MAX_SEARCH_ATTEMPTS: usize = 5;

/// Drops the columns that a migration has left without a value. InfluxDB frees the fields of a dropped measurement,
/// and its clients rely on that to change a type.
pub(crate) fn free_emptied_columns(state: &EngineState, table: &Table) -> Result<()> {
    let column_count = table.read().columns.len() as ColumnId;
    for column in 0..column_count {
        for _ in 0..MAX_SEARCH_ATTEMPTS {
            let Some(sources) = ColumnSources::if_possibly_empty(table, column) else {
                break;
            };
            if sources.has_values(state, table, column)? {
                break;
            }
            let _positions = state.positions.lock();
            let current = ColumnSources::if_possibly_empty(table, column);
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
    /// Returns `None` if the column is already dropped, or if it occurs in a file or run that no tombstone applies to.
    fn if_possibly_empty(table: &Table, column: ColumnId) -> Option<Self> {
        let inner = table.read();
        let physical = &inner.columns[column as usize].physical;
        let files = inner.files.iter();
        let files = files.filter(|file| {
            file.columns
                .iter()
                .any(|stored| stored.physical == *physical)
        });
        let runs = inner
            .unflushed_runs()
            .filter(|run| run.rows.column(column).is_some());
        let may_be_empty = !inner.dropped_columns.contains(&column)
            && files.clone().all(|file| inner.has_deletes_in(file))
            && runs.clone().all(|run| {
                inner
                    .tombstones
                    .iter()
                    .any(|tombstone| tombstone.applies_to_run(run))
            });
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

    fn has_values(&self, state: &EngineState, table: &Table, column: ColumnId) -> Result<bool> {
        let (columns, tombstones) = {
            let inner = table.read();
            let tombstones = inner
                .tombstones
                .iter()
                .map(|resolved| resolved.definition.clone());
            (inner.columns.clone(), tombstones.collect::<Vec<_>>())
        };
        let key = |id| table.read().series.key(id).to_vec();
        let runs: Vec<_> = self
            .runs
            .iter()
            .map(|run| (run.rows.as_ref(), &key as SeriesKeyFn<'_>))
            .collect();
        let mut merger = SeriesMerger::new(SeriesMergeSpec {
            data_files: &state.data_files,
            files: &self.files,
            runs: &runs,
            filter: None,
            columns: &columns,
            tombstones: &tombstones,
            time: TimeSpan::ALL,
            max_rows: CHUNK_ROWS,
            max_bytes: CHUNK_BYTES,
        })?;
        while let Some(chunk) = merger.next_batch()? {
            let values = chunk.rows.column(column).map(|column| &column.values);
            if values.is_some_and(|values| values.value_count() > 0) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
