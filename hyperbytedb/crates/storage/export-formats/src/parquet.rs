//! Exports a measurement as a standard Parquet file with the column `time` and one column for each tag and field.

use std::sync::Arc;
use std::time::Instant;

use arrow_array::{
    ArrayRef, BooleanArray, Float64Array, Int64Array, RecordBatch, StringArray,
    TimestampMicrosecondArray, TimestampNanosecondArray, UInt32Array, UInt64Array, new_null_array,
};
use arrow_buffer::{Buffer, NullBuffer, OffsetBuffer, ScalarBuffer};
use arrow_schema::{ArrowError, SchemaRef};
use arrow_select::take::take;
use bytes::Bytes;
use export_protocol::{
    ExportColumn, FileContext, TimeUnit, arrow_schema, name_columns, name_other_types,
    writer_properties,
};
use parquet::arrow::ArrowWriter;
use points::{FieldColumn, FieldType, Strings, Table, Values};
use storage::{
    Engine, PointOrder, StorageError, TableName, TimeSpan, arrow_type, coalesce, convert,
};

use crate::{is_read_as_float, keep_large_integers};

/// Sent if there are no points, since an empty response would indicate a failure.
pub const NO_POINTS: &[u8] = b"no points";

/// A row group is in memory until it ends, and then twice. It may take this fraction of the memory limit.
const ROW_GROUP_DIVISOR: usize = 4;

/// The columns of a file, taken from the measurement at the start of the export.
struct FileColumns {
    schema: SchemaRef,
    tags: Vec<String>,
    /// The types that the columns of `fields` cannot hold.
    other_types: Vec<(String, FieldType)>,
    fields: Vec<(String, FieldType)>,
    unit: TimeUnit,
}

/// Writes the stored points of a time range (in nanoseconds, both ends inclusive) until `send` returns false. Sends
/// [`NO_POINTS`] if there are none. If a field was written with several types, its column has the type that queries
/// return, and numbers are converted to that type. Its other types get columns of their own.
///
/// # Errors
/// When a data file is missing or corrupt, or the points in memory cannot be flushed.
pub fn write_parquet(
    engine: &Engine,
    name: &TableName,
    time: TimeSpan,
    unit: TimeUnit,
    context: FileContext,
    memory_bytes_max: usize,
    send: &mut dyn FnMut(Bytes) -> bool,
) -> Result<(), StorageError> {
    let table = engine.with_schema(|schema| schema.table(name).cloned());
    let Some(table) = table else {
        send(Bytes::from_static(NO_POINTS));
        return Ok(());
    };
    // A partitioned export has flushed when it listed its days, and asks for thousands of files.
    if context == FileContext::Standalone && table.has_unflushed_points() {
        engine.flush()?;
    }

    let started = Instant::now();
    let mut snapshot = engine.snapshot_of(&table, time)?;
    if context == FileContext::Partitioned {
        // The fingerprint of a day covers only its files. It would not change if a point in memory were deleted again.
        snapshot.rewind_to_flush();
    }

    // The columns are listed after the snapshot, so that they have room for all its values.
    let columns = FileColumns::new(
        snapshot.tag_keys().into_iter().collect(),
        table.fields(),
        table.other_types(),
        unit,
        context,
    );
    if snapshot.is_altered_since(started) {
        return Err(StorageError::ChangedDuringRead(name.measurement.clone()));
    }

    let mut writer: Option<ArrowWriter<Vec<u8>>> = None;
    let mut outcome = Ok(());
    snapshot.visit_points(
        None,
        PointOrder::BySeries,
        memory_bytes_max,
        &mut |points| {
            outcome = write_points(
                &columns,
                &mut writer,
                &points,
                memory_bytes_max / ROW_GROUP_DIVISOR,
            );
            if outcome.is_err() {
                return false;
            }
            let Some(writer) = writer.as_mut() else {
                return false;
            };
            send(std::mem::take(writer.inner_mut()).into())
        },
    )?;
    let result =
        outcome.and_then(|()| writer.map_or(Ok(NO_POINTS.to_vec()), ArrowWriter::into_inner));
    match result {
        Ok(tail) => {
            send(tail.into());
            Ok(())
        }
        Err(error) => Err(StorageError::Stopped(format!(
            "cannot write the Parquet file: {error}"
        ))),
    }
}

fn write_points(
    columns: &FileColumns,
    writer: &mut Option<ArrowWriter<Vec<u8>>>,
    points: &Table,
    group_bytes_max: usize,
) -> parquet::errors::Result<()> {
    let writer = match writer {
        Some(writer) => writer,
        None => {
            let properties = writer_properties();
            let new_writer =
                ArrowWriter::try_new(Vec::new(), columns.schema.clone(), Some(properties))?;
            writer.insert(new_writer)
        }
    };
    writer.write(&columns.to_batch(points)?)?;

    if writer.in_progress_size() > group_bytes_max {
        writer.flush()?;
    }
    Ok(())
}

impl FileColumns {
    fn new(
        tags: Vec<String>,
        fields: Vec<(String, FieldType)>,
        other_types: Vec<(String, FieldType)>,
        unit: TimeUnit,
        context: FileContext,
    ) -> Self {
        let named = name_columns(&tags, &fields, context);
        let others = name_other_types(&named, other_types);

        // The export command takes the last column of a field for its main one.
        let mut columns = vec![ExportColumn::time(unit)];
        columns.extend_from_slice(&named[..tags.len()]);
        columns.extend(others.iter().map(|(column, _)| column.clone()));
        columns.extend_from_slice(&named[tags.len()..]);

        Self {
            schema: Arc::new(arrow_schema(&columns)),
            tags,
            other_types: others
                .iter()
                .map(|(column, field_type)| (column.source.key().to_string(), *field_type))
                .collect(),
            fields,
            unit,
        }
    }

    fn to_batch(&self, points: &Table) -> Result<RecordBatch, ArrowError> {
        let times = points.times.iter();
        let time: ArrayRef = match self.unit {
            TimeUnit::Nanosecond => {
                Arc::new(TimestampNanosecondArray::from(points.times.clone()).with_timezone("UTC"))
            }
            _ => {
                let times = times.map(|time| time.div_euclid(1000));
                Arc::new(TimestampMicrosecondArray::from_iter_values(times).with_timezone("UTC"))
            }
        };
        let mut arrays = vec![time];
        let series_indexes = UInt32Array::from(points.series_indexes.clone());
        for tag in &self.tags {
            let values: StringArray = points.series.iter().map(|tags| tags.get(tag)).collect();
            arrays.push(take(&values, &series_indexes, None)?);
        }
        for field @ (name, field_type) in &self.other_types {
            let columns = points
                .fields
                .iter()
                .filter(|column| column.name == *name && column.field_type() == *field_type);
            let values = merge_field_columns(columns, *field_type, points.rows())?;
            arrays.push(if is_read_as_float(field, &self.fields) {
                keep_large_integers(&values)
            } else {
                values
            });
        }
        for (name, field_type) in &self.fields {
            let columns = points.fields.iter().filter(|column| column.name == *name);
            arrays.push(merge_field_columns(columns, *field_type, points.rows())?);
        }
        RecordBatch::try_new(self.schema.clone(), arrays)
    }
}

/// Merges the columns of a field into values of a single type.
fn merge_field_columns<'a>(
    columns: impl Iterator<Item = &'a FieldColumn>,
    target_type: FieldType,
    rows: usize,
) -> Result<ArrayRef, ArrowError> {
    let is_number = |field_type| {
        matches!(
            field_type,
            FieldType::Float | FieldType::Integer | FieldType::Unsigned
        )
    };
    let mut values: Option<ArrayRef> = None;
    for column in columns {
        let column_type = column.field_type();
        if column_type != target_type && !(is_number(column_type) && is_number(target_type)) {
            continue;
        }
        let converted = convert(&to_array(column), &arrow_type(target_type))?;
        values = Some(match values {
            None => converted,
            Some(merged) => coalesce(&merged, &converted)?,
        });
    }
    Ok(values.unwrap_or_else(|| new_null_array(&arrow_type(target_type), rows)))
}

fn to_array(column: &FieldColumn) -> ArrayRef {
    let nulls = column.present.clone().map(NullBuffer::from);
    match &column.values {
        Values::Float(values) => Arc::new(Float64Array::new(values.clone().into(), nulls)),
        Values::Integer(values) => Arc::new(Int64Array::new(values.clone().into(), nulls)),
        Values::Unsigned(values) => Arc::new(UInt64Array::new(values.clone().into(), nulls)),
        Values::Boolean(values) => Arc::new(BooleanArray::new(values.clone().into(), nulls)),
        Values::String(Strings { offsets, data }) => {
            let offsets = OffsetBuffer::new(ScalarBuffer::from(offsets.clone()));
            Arc::new(StringArray::new(
                offsets,
                Buffer::from_vec(data.clone()),
                nulls,
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use arrow_array::cast::AsArray;
    use arrow_array::types::{Float64Type, TimestampMicrosecondType};
    use points::TagSet;

    fn column(name: &str, values: Values, present: &[bool]) -> FieldColumn {
        FieldColumn {
            name: name.into(),
            values,
            present: Some(present.to_vec()),
        }
    }

    #[test]
    fn numbers_are_merged_after_the_other_types_and_a_tag_named_like_a_field_is_prefixed() {
        let tag = |value: &str| TagSet(vec![("v".into(), value.into())]);
        let points = Table {
            measurement: "m".into(),
            series: vec![tag("a"), TagSet::default()],
            series_indexes: vec![0, 1, 0],
            times: vec![1_000, -1, 2_999],
            fields: vec![
                column("v", Values::Integer(vec![1, 0, 0]), &[true, false, false]),
                column(
                    "v",
                    Values::Float(vec![0.0, 2.5, 0.0]),
                    &[false, true, false],
                ),
                column(
                    "v",
                    Values::Boolean(vec![false, false, true]),
                    &[false, false, true],
                ),
            ],
        };
        let fields = vec![("v".to_string(), FieldType::Float)];
        let columns = FileColumns::new(
            vec!["v".into()],
            fields,
            vec![
                ("v".into(), FieldType::Integer),
                ("v".into(), FieldType::Boolean),
            ],
            TimeUnit::Microsecond,
            FileContext::Standalone,
        );
        let batch = columns.to_batch(&points).unwrap();
        let names: Vec<_> = columns
            .schema
            .fields()
            .iter()
            .map(|field| field.name())
            .collect();
        assert_eq!(names, ["time", "tag_v", "v_integer", "v_boolean", "v"]);
        let times = batch.column(0).as_primitive::<TimestampMicrosecondType>();
        assert_eq!(times.values().as_ref(), [1, -1, 2]);
        let tags: Vec<_> = batch.column(1).as_string::<i32>().iter().collect();
        assert_eq!(tags, [Some("a"), None, Some("a")]);
        let booleans: Vec<_> = batch.column(3).as_boolean().iter().collect();
        assert_eq!(booleans, [None, None, Some(true)]);
        let values: Vec<_> = batch
            .column(4)
            .as_primitive::<Float64Type>()
            .iter()
            .collect();
        assert_eq!(values, [Some(1.0), Some(2.5), None]);
    }
}
