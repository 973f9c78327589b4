//! Reads the columns of an exported file, and rewrites a file so that it fits a [`ColumnLayout`].
//!
//! Only days that the node no longer has are rewritten this way. Such a file is the only copy of its points, so no value
//! may change: a column is converted only if every value can be converted back.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{TimestampMicrosecondType, TimestampNanosecondType};
use arrow_array::{Array, ArrayRef, RecordBatch, new_null_array};
use arrow_schema::ArrowError;
use export_formats::{
    COLUMNS_METADATA_KEY, ColumnType, ExportColumn, arrow_schema, writer_properties,
};
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use parquet::errors::ParquetError;

use super::layout::{ColumnLayout, infer_columns};

/// A file that cannot be read or rewritten.
#[derive(Debug, thiserror::Error)]
pub enum RewriteError {
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Parquet(#[from] ParquetError),
    #[error(transparent)]
    Arrow(#[from] ArrowError),
    #[error("column {0} was not written by an export; move the file out of the export location")]
    ForeignColumn(String),
    #[error(
        "the file has nanosecond timestamps, and the node no longer has its points; export with --timestamps ns, or to \
         another location"
    )]
    TimePrecision,
}

/// The outcome of [`rewrite`].
#[derive(Debug, Default)]
pub struct RewrittenFile {
    pub columns: Vec<ExportColumn>,
    /// The columns that were created for values which could not be converted.
    pub new_fallbacks: Vec<ExportColumn>,
}

/// A column of the new file, and the indices of the old file's columns that supply its values. After a merge, a field's
/// values may be split across two old columns, with each row using only one of them.
type ColumnMapping = (ExportColumn, Vec<usize>);

pub fn open_reader(path: &Path) -> Result<ParquetRecordBatchReaderBuilder<File>, RewriteError> {
    Ok(ParquetRecordBatchReaderBuilder::try_new(File::open(path)?)?)
}

/// Reads a file's columns from its footer. If the footer does not say which columns are tags and which are fields, this
/// is inferred with the help of `current`, the node's current columns.
pub fn read_columns(
    path: &Path,
    current: &[ExportColumn],
) -> Result<Vec<ExportColumn>, RewriteError> {
    let schema = open_reader(path)?.schema().clone();
    let mut stored = Vec::new();
    for field in schema.fields() {
        let column_type = ColumnType::from_data_type(field.data_type())
            .ok_or_else(|| RewriteError::ForeignColumn(field.name().clone()))?;
        stored.push((field.name().clone(), column_type));
    }
    let description = schema.metadata().get(COLUMNS_METADATA_KEY);
    let declared = description.and_then(|json| serde_json::from_str(json).ok());
    // Another program may have changed the columns and kept the metadata.
    let is_accurate = |columns: &Vec<ExportColumn>| {
        let declared = columns
            .iter()
            .map(|column| (column.name.clone(), column.column_type));
        declared.eq(stored.iter().cloned())
    };
    let declared = declared.filter(is_accurate);
    Ok(declared.unwrap_or_else(|| infer_columns(&stored, current)))
}

/// Copies the rows of the file `from` to the file `to`, converting them from `columns` to the columns of `layout`.
pub fn rewrite(
    from: &Path,
    columns: &[ExportColumn],
    layout: &ColumnLayout,
    to: &Path,
) -> Result<RewrittenFile, RewriteError> {
    let (mappings, new_fallbacks) = map_columns(from, columns, layout)?;
    let new_columns: Vec<_> = mappings.iter().map(|(column, _)| column.clone()).collect();
    let schema = Arc::new(arrow_schema(&new_columns));
    let file = File::create(to)?;
    let mut writer = ArrowWriter::try_new(file, schema.clone(), Some(writer_properties()))?;
    for batch in open_reader(from)?.build()? {
        let batch = batch?;
        let arrays = mappings.iter().map(|(column, indices)| {
            let mut values = new_null_array(&column.column_type.data_type(), batch.num_rows());
            for index in indices {
                let converted = convert_exactly(batch.column(*index), column.column_type)
                    .ok_or_else(|| ArrowError::CastError(format!("{} has changed", column.name)))?;
                values = storage::coalesce(&converted, &values)?;
            }
            Ok::<_, ArrowError>(values)
        });
        let arrays = arrays.collect::<Result<_, _>>()?;
        writer.write(&RecordBatch::try_new(schema.clone(), arrays)?)?;
    }
    writer.close()?;
    Ok(RewrittenFile {
        columns: new_columns,
        new_fallbacks,
    })
}

/// Scans a file to choose the new column for each column that has values. Also returns the new fallback columns.
fn map_columns(
    path: &Path,
    columns: &[ExportColumn],
    layout: &ColumnLayout,
) -> Result<(Vec<ColumnMapping>, Vec<ExportColumn>), RewriteError> {
    let mut has_values = vec![false; columns.len()];
    let mut targets: Vec<_> = columns
        .iter()
        .map(|column| layout.main_column(&column.source))
        .collect();
    for batch in open_reader(path)?.build()? {
        let batch = batch?;
        let states = has_values.iter_mut().zip(&mut targets);
        for (values, (has_values, target)) in batch.columns().iter().zip(states) {
            *has_values |= values.null_count() < values.len();
            *target = target.filter(|main| convert_exactly(values, main.column_type).is_some());
        }
    }

    let current = layout.current().iter();
    let mut mappings: Vec<ColumnMapping> =
        current.map(|column| (column.clone(), Vec::new())).collect();
    let mut new_fallbacks = Vec::new();

    for (index, column) in columns.iter().enumerate() {
        if !has_values[index] {
            continue;
        }
        let target = if let Some(main) = targets[index] {
            main.clone()
        } else {
            let fallback = layout.fallback_column(column);
            let fallback = fallback.ok_or(RewriteError::TimePrecision)?;
            new_fallbacks.extend((fallback != *column).then(|| fallback.clone()));
            fallback
        };
        match mappings.iter_mut().find(|(column, _)| *column == target) {
            Some((_, indices)) => indices.push(index),
            None => mappings.push((target, vec![index])),
        }
    }

    // Keep a main column even if it is empty, because it may be the only record of a dropped field's type. Without it,
    // the next export would compute a different layout.
    for column in columns {
        if let Some(main) = layout.main_column(&column.source)
            && main.column_type == column.column_type
            && mappings.iter().all(|(mapped, _)| mapped != main)
        {
            mappings.push((main.clone(), Vec::new()));
        }
    }

    // Sort main columns last, because the next export takes a dropped field's last column to be its main column.
    mappings[layout.current().len()..]
        .sort_by_key(|(column, _)| layout.main_column(&column.source) == Some(column));
    Ok((mappings, new_fallbacks))
}

/// Returns `None` if a value would change.
fn convert_exactly(values: &ArrayRef, to: ColumnType) -> Option<ArrayRef> {
    let from = ColumnType::from_data_type(values.data_type())?;
    if from == to {
        return Some(values.clone());
    }
    if values.null_count() == values.len() {
        return Some(new_null_array(&to.data_type(), values.len()));
    }
    let converted = convert(values, from, to)?;
    (*convert(&converted, to, from)? == **values).then_some(converted)
}

/// Converts between numbers, or between units of time. Values that are out of range become null.
fn convert(values: &ArrayRef, from: ColumnType, to: ColumnType) -> Option<ArrayRef> {
    match (from, to) {
        (ColumnType::Microseconds, ColumnType::Nanoseconds) => {
            let times = values.as_primitive_opt::<TimestampMicrosecondType>()?;
            let times = times.unary_opt::<_, TimestampNanosecondType>(|us| us.checked_mul(1000));
            Some(Arc::new(times.with_timezone("UTC")))
        }
        (ColumnType::Nanoseconds, ColumnType::Microseconds) => {
            let times = values.as_primitive_opt::<TimestampNanosecondType>()?;
            let times = times.unary::<_, TimestampMicrosecondType>(|ns| ns.div_euclid(1000));
            Some(Arc::new(times.with_timezone("UTC")))
        }
        _ => storage::convert(values, &to.data_type()).ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use arrow_array::{Float64Array, Int64Array};

    #[test]
    fn numbers_are_converted_only_without_loss() {
        let integers = |value| -> ArrayRef { Arc::new(Int64Array::from(vec![None, Some(value)])) };
        let floats = |value| -> ArrayRef { Arc::new(Float64Array::from(vec![None, Some(value)])) };
        for (values, to, expected) in [
            (integers(3), ColumnType::Float, Some(floats(3.0))),
            (floats(3.0), ColumnType::Integer, Some(integers(3))),
            (integers((1 << 53) + 1), ColumnType::Float, None),
            (integers(i64::MAX), ColumnType::Float, None),
            (integers(-1), ColumnType::Unsigned, None),
            (floats(2.5), ColumnType::Integer, None),
            (floats(1.0), ColumnType::String, None),
        ] {
            assert_eq!(convert_exactly(&values, to), expected, "{values:?}");
        }
    }
}
