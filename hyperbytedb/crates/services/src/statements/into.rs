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
use crate::write::{Destination, WriteError};

/// The number of points per write, as in InfluxDB. Larger batches help because each write waits for the disk.
const POINTS_AT_ONCE: usize = 10_000;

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
    let mut writer = Writer::new(service, &runtime, Some(permit));
    writer.add(select, context, &Arc::default())?;
    writer.finish()
}

/// Writes the results of statements with the same target in batches.
pub struct Writer<'a> {
    service: &'a QueryService,
    runtime: &'a Handle,
    /// `None` for statements of the server.
    permit: Option<&'a Permit>,
    /// Pinned by the first statement, so that all points reach the same database.
    destination: Option<Destination>,
    pending: Batch,
    pending_rows: usize,
    written: usize,
    /// The first reason for which points were refused.
    refused: Option<QueryError>,
}

impl<'a> Writer<'a> {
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
            refused: None,
        }
    }

    /// Executes a statement and adds the number of its rows to `rows`. Points may stay pending until
    /// [`Writer::finish`].
    ///
    /// # Errors
    /// As [`store`], except for refused points.
    pub fn add(
        &mut self,
        select: &SelectStatement,
        context: &QueryContext,
        rows: &Arc<AtomicU64>,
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
            Destination::pinned(pin, target.retention_policy.clone())
        });
        let (schema, reader) = (service.schema.as_ref(), service.reader.as_ref());
        execute_into(select, schema, reader, context, &mut |part| {
            if let Some(destination) = &mut self.destination {
                destination.options.widens_integers |= part.widens_integers;
            }
            let selected = part.output.counted(rows.clone());
            for chunk in selected.chunks {
                context.check()?;
                if let Some(permit) = self.permit {
                    permit.verify(&service.engine)?;
                }
                let table = table_of(target, &chunk?, &selected.written_tags);
                if !table.fields.is_empty() {
                    self.push(table)?;
                }
            }
            Ok(())
        })
    }

    fn push(&mut self, table: Table) -> Result<(), QueryError> {
        self.pending_rows += table.rows();
        self.pending.tables.push(table);
        if self.pending_rows >= POINTS_AT_ONCE {
            self.write()?;
        }
        Ok(())
    }

    fn write(&mut self) -> Result<(), QueryError> {
        let batch = std::mem::take(&mut self.pending);
        let rows = std::mem::take(&mut self.pending_rows);
        let Some(destination) = self.destination.clone().filter(|_| rows > 0) else {
            return Ok(());
        };
        // The permit has covered the pinned database.
        let stored = self
            .service
            .write
            .store(Identity::Server, destination, batch);
        match self.runtime.block_on(stored).map_err(query_error) {
            Err(refused @ QueryError::Refused(_)) => {
                self.refused.get_or_insert(refused);
            }
            stored => stored?,
        }
        self.written += rows;
        Ok(())
    }

    /// Writes what is pending and returns the number of points written.
    ///
    /// # Errors
    /// When the target cannot be written, or some points were refused.
    pub fn finish(mut self) -> Result<usize, QueryError> {
        self.write()?;
        match self.refused {
            Some(refused) => Err(refused),
            None => Ok(self.written),
        }
    }
}

/// Converts a write error to the error of a statement.
fn query_error(error: WriteError) -> QueryError {
    match error {
        WriteError::Storage(error) => error.into(),
        WriteError::Feed(error) => error.into(),
        WriteError::Interrupted => QueryError::Internal(error.to_string()),
        WriteError::Partial { .. } => QueryError::Refused(error.to_string()),
        other => QueryError::Invalid(other.to_string()),
    }
}

/// InfluxDB's response: the number of points written.
pub fn answer(written: usize) -> StatementOutput<'static> {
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
fn table_of(target: &Measurement, chunk: &SeriesChunk, written_tags: &[String]) -> Table {
    let measurement = match &target.name {
        MeasurementName::Name(name) => name.clone(),
        // The parser does not accept a regular expression here.
        MeasurementName::Regex(_) | MeasurementName::BackReference => chunk.key.name.clone(),
    };
    let fields = chunk.values.len().saturating_sub(written_tags.len());
    let (values, tags) = chunk.values.split_at(fields);
    let values: Vec<Column> = values.iter().map(Column::unmixed).collect();
    let kept: Vec<usize> = (0..chunk.rows())
        .filter(|row| values.iter().any(|column| is_storable(column, *row)))
        .collect();
    let names = chunk.columns.iter().skip(1);
    let fields = names
        .zip(&values)
        .filter_map(|(name, column)| field_of(name, column, &kept))
        .collect();
    let (series, series_of_row) = series_of(&chunk.key, written_tags, tags, &kept);
    Table {
        measurement,
        series,
        series_of_row,
        times: match &chunk.times {
            Some(times) => kept.iter().map(|row| times[*row]).collect(),
            None => vec![0; kept.len()],
        },
        fields,
    }
}

/// The distinct tag sets of the rows, and the tag set of each row. Tags come from the result's key and from tag
/// columns.
fn series_of(
    key: &SeriesKey,
    names: &[String],
    columns: &[Column],
    kept: &[usize],
) -> (Vec<TagSet>, Vec<u32>) {
    let columns: Vec<Column> = columns.iter().map(Column::unmixed).collect();
    let mut series = Vec::new();
    let mut known: HashMap<Vec<(String, String)>, u32> = HashMap::new();
    let of_row = kept.iter().map(|row| {
        let own = names.iter().zip(&columns).filter_map(|(name, column)| {
            let value = column.text(*row)?;
            Some((name.clone(), value.to_owned()))
        });
        let mut tags: Vec<(String, String)> = key.tags.iter().cloned().chain(own).collect();
        tags.retain(|(_, value)| !value.is_empty());
        tags.sort();
        *known.entry(tags).or_insert_with_key(|tags| {
            series.push(TagSet(tags.clone()));
            (series.len() - 1) as u32
        })
    });
    let of_row = of_row.collect();
    (series, of_row)
}

/// Returns true if a row has a value that a field can hold. Like InfluxDB, this leaves out infinity and NaN.
fn is_storable(column: &Column, row: usize) -> bool {
    match column {
        Column::Float(array) => !array.is_null(row) && array.value(row).is_finite(),
        other => !other.is_null(row),
    }
}

fn field_of(name: &str, column: &Column, kept: &[usize]) -> Option<FieldColumn> {
    let present: Vec<bool> = kept.iter().map(|row| is_storable(column, *row)).collect();
    if !present.contains(&true) {
        return None;
    }
    let rows = kept.iter().copied();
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
