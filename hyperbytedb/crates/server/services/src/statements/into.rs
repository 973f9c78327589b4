//! `SELECT … INTO`: writes the rows of a result as points.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use arrow_array::{Array, Int64Array};
use arrow_buffer::ScalarBuffer;
use auth::{Identity, Permit};
use influxql::ast::{Measurement, MeasurementName, SelectStatement};
use points::{Batch, FieldColumn, Strings, Table, TagSet, Values};
use query::context::QueryContext;
use query::error::QueryError;
use query::execute::execute_into;
use query::expression::column::Column;
use query::output::{SeriesChunk, SeriesKey, StatementOutput};
use tokio::runtime::Handle;

use super::service::QueryService;
use crate::write::{WriteDestination, WriteError};

/// The number of points per write, as in InfluxDB. Larger batches help because each write waits for the disk.
const BATCH_POINTS: usize = 10_000;

/// Executes a `SELECT … INTO` and returns the number of points written. Columns become fields of the same type. The
/// tags of the result, and those named in `top()` and `bottom()`, become tags. Nulls are not written.
///
/// # Errors
/// When the select fails or the target cannot be written; points written before the error stay. When some points are
/// refused, the others are still written.
pub fn store(
    service: &QueryService,
    select: &SelectStatement,
    permit: &Permit,
    context: &QueryContext,
) -> Result<usize, QueryError> {
    let runtime = Handle::current();
    let mut writer = IntoWriter::new(service, &runtime, Some(permit));
    writer.add(select, context, &Arc::default())?;
    writer.finish()
}

/// Writes the results of statements with the same target in batches.
pub struct IntoWriter<'a> {
    service: &'a QueryService,
    runtime: &'a Handle,
    /// `None` for statements that the server runs itself.
    permit: Option<&'a Permit>,
    /// Set by the first statement and pinned to its database, so that all points go to the same one.
    destination: Option<WriteDestination>,
    pending: Batch,
    pending_rows: usize,
    written: usize,
    /// The first error that rejected points.
    rejection: Option<QueryError>,
}

impl<'a> IntoWriter<'a> {
    #[must_use]
    pub fn new(service: &'a QueryService, runtime: &'a Handle, permit: Option<&'a Permit>) -> Self {
        Self {
            service,
            runtime,
            permit,
            destination: None,
            pending: Batch::default(),
            pending_rows: 0,
            written: 0,
            rejection: None,
        }
    }

    /// Executes a statement and adds the number of its rows to `row_counter`. Points may stay pending until
    /// [`IntoWriter::finish`].
    ///
    /// # Errors
    /// Like [`store`], but rejected points are only reported by [`IntoWriter::finish`].
    pub fn add(
        &mut self,
        select: &SelectStatement,
        context: &QueryContext,
        row_counter: &Arc<AtomicU64>,
    ) -> Result<(), QueryError> {
        let service = self.service;
        let Some(target) = &select.target else {
            return Err(QueryError::Invalid("SELECT without INTO".to_string()));
        };
        let database = match &target.database {
            Some(database) => database,
            None if context.database.is_empty() => return Err(QueryError::DatabaseRequired),
            None => &context.database,
        };

        self.destination.get_or_insert_with(|| {
            let pin = service.engine.with_schema(|schema| schema.pin(database));
            WriteDestination::pinned(pin, target.retention_policy.clone())
        });

        let schema = self.permit.map_or_else(
            || service.schema.clone(),
            |permit| service.schema_for(permit),
        );
        execute_into(
            select,
            schema.as_ref(),
            service.reader.as_ref(),
            context,
            &mut |part| {
                if let Some(destination) = &mut self.destination {
                    destination.options.widen_integers |= part.widens_integers;
                }

                let output = part.output.with_row_counter(row_counter.clone());
                for chunk in output.chunks {
                    context.check()?;
                    if let Some(permit) = self.permit {
                        permit.verify(&service.engine)?;
                    }
                    let table = chunk_to_table(target, &chunk?, &output.written_tags);
                    if !table.fields.is_empty() {
                        self.push(table)?;
                    }
                }
                Ok(())
            },
        )
    }

    fn push(&mut self, table: Table) -> Result<(), QueryError> {
        self.pending_rows += table.rows();
        self.pending.tables.push(table);
        if self.pending_rows >= BATCH_POINTS {
            self.write()?;
        }
        Ok(())
    }

    fn write(&mut self) -> Result<(), QueryError> {
        let batch = std::mem::take(&mut self.pending);
        let rows = std::mem::take(&mut self.pending_rows);
        if rows == 0 {
            return Ok(());
        }
        let Some(destination) = self.destination.clone() else {
            return Ok(());
        };
        // The permit was already checked against the pinned database.
        let write = self
            .service
            .write
            .store(Identity::Server, destination, batch);
        match self.runtime.block_on(write).map_err(query_error) {
            Err(rejection @ QueryError::WriteRejected(_)) => {
                self.rejection.get_or_insert(rejection);
            }
            result => result?,
        }
        self.written += rows;
        Ok(())
    }

    /// Writes the pending points and returns the number of points written.
    ///
    /// # Errors
    /// When the target cannot be written, or some points were refused.
    pub fn finish(mut self) -> Result<usize, QueryError> {
        self.write()?;
        match self.rejection {
            Some(rejection) => Err(rejection),
            None => Ok(self.written),
        }
    }
}

/// Converts a write error to the error of a statement.
fn query_error(error: WriteError) -> QueryError {
    match error {
        WriteError::Storage(error) => error.into(),
        WriteError::Replication(error) => error.into(),
        WriteError::Interrupted => QueryError::Internal(error.to_string()),
        WriteError::Partial { .. } => QueryError::WriteRejected(error.to_string()),
        other => QueryError::Invalid(other.to_string()),
    }
}

/// InfluxDB's response: the number of points written.
pub fn written_count_output(written: usize) -> StatementOutput<'static> {
    let count = SeriesChunk {
        key: Arc::new(SeriesKey {
            name: "result".to_string(),
            tags: Vec::new(),
        }),
        columns: Arc::new(vec!["time".to_string(), "written".to_string()]),
        times: Some(ScalarBuffer::from(vec![0_i64])),
        values: vec![Column::Integer(Int64Array::from(vec![written as i64]))],
    };
    StatementOutput::Series(vec![count])
}

/// The rows of a chunk that have at least one value, as points of the target.
fn chunk_to_table(target: &Measurement, chunk: &SeriesChunk, written_tags: &[String]) -> Table {
    let measurement = match &target.name {
        MeasurementName::Name(name) => name.clone(),
        // The parser does not accept a regular expression here.
        MeasurementName::Regex(_) | MeasurementName::BackReference => chunk.key.name.clone(),
    };
    let field_count = chunk.values.len().saturating_sub(written_tags.len());
    let (values, tags) = chunk.values.split_at(field_count);
    let values: Vec<Column> = values.iter().map(Column::without_fill_numbers).collect();
    let row_indices: Vec<usize> = (0..chunk.rows())
        .filter(|row| values.iter().any(|column| is_storable(column, *row)))
        .collect();
    let names = chunk.columns.iter().skip(1);
    let fields = names
        .zip(&values)
        .filter_map(|(name, column)| build_field(name, column, &row_indices))
        .collect();
    let (series, series_indexes) = build_series(&chunk.key, written_tags, tags, &row_indices);
    Table {
        measurement,
        series,
        series_indexes,
        times: match &chunk.times {
            Some(times) => row_indices.iter().map(|row| times[*row]).collect(),
            None => vec![0; row_indices.len()],
        },
        fields,
    }
}

/// Returns the distinct tag sets of the rows, and for each row the index of its tag set. Tags come from the result's
/// key and from tag columns.
fn build_series(
    key: &SeriesKey,
    names: &[String],
    columns: &[Column],
    row_indices: &[usize],
) -> (Vec<TagSet>, Vec<u32>) {
    let columns: Vec<Column> = columns.iter().map(Column::without_fill_numbers).collect();
    let mut series = Vec::new();
    let mut series_ids: HashMap<Vec<(String, String)>, u32> = HashMap::new();
    let series_indexes = row_indices.iter().map(|row| {
        let row_tags = names.iter().zip(&columns).filter_map(|(name, column)| {
            let value = column.text(*row)?;
            Some((name.clone(), value.to_owned()))
        });
        let mut tags: Vec<(String, String)> = key.tags.iter().cloned().chain(row_tags).collect();
        tags.retain(|(_, value)| !value.is_empty());
        tags.sort();
        *series_ids.entry(tags).or_insert_with_key(|tags| {
            series.push(TagSet(tags.clone()));
            (series.len() - 1) as u32
        })
    });
    let series_indexes = series_indexes.collect();
    (series, series_indexes)
}

/// Returns true if a row has a value that a field can hold. Like InfluxDB, this leaves out infinity and NaN.
fn is_storable(column: &Column, row: usize) -> bool {
    match column {
        Column::Float(array) => !array.is_null(row) && array.value(row).is_finite(),
        other => !other.is_null(row),
    }
}

fn build_field(name: &str, column: &Column, row_indices: &[usize]) -> Option<FieldColumn> {
    let present: Vec<bool> = row_indices
        .iter()
        .map(|row| is_storable(column, *row))
        .collect();
    if !present.contains(&true) {
        return None;
    }
    let rows = row_indices.iter().copied();
    let values = match column {
        Column::Float(array) => Values::Float(rows.map(|row| array.value(row)).collect()),
        Column::Integer(array) => Values::Integer(rows.map(|row| array.value(row)).collect()),
        Column::Unsigned(array) => Values::Unsigned(rows.map(|row| array.value(row)).collect()),
        Column::Boolean(array) => Values::Boolean(rows.map(|row| array.value(row)).collect()),
        Column::String(array) => {
            let mut strings = Strings::default();
            for row in rows {
                strings.push(if array.is_null(row) {
                    b""
                } else {
                    array.value(row).as_bytes()
                });
            }
            Values::String(strings)
        }
        Column::Mixed(_) | Column::Null(_) => return None,
    };
    Some(FieldColumn {
        name: name.to_string(),
        values,
        present: present.contains(&false).then_some(present),
    })
}
