//! Converts merged rows to the batches in which points are written.

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{Array, ArrayRef};
use arrow_schema::DataType;
use points::{Batch, FieldColumn, Strings, Table as PointTable, Values};

use crate::catalog::record::{ColumnDef, TableName};
use crate::read::series_merge::MergedBatch;
use crate::rows::Column;
use crate::series::decode_key;
use crate::wal::RowVersions;

/// The limits of one read: the approximate number of rows, and their memory in bytes.
pub(crate) const CHUNK_LIMITS: (u64, u64) = (1 << 16, 16 << 20);

pub(crate) fn chunk_to_batch(
    name: &TableName,
    chunk: MergedBatch,
    columns: &[ColumnDef],
) -> (Batch, RowVersions) {
    let MergedBatch { keys, mut rows } = chunk;
    rows.columns = rows.columns.into_iter().map(Column::into_dense).collect();

    let versions = (0..rows.len()).map(|row| rows.version(row)).collect();
    let row_columns = rows.columns.iter();
    let versions = RowVersions {
        rows: versions,
        values: row_columns
            .map(|column| column.value_versions.clone())
            .collect(),
    };
    let fields = rows.columns.iter().map(|column| FieldColumn {
        name: columns[column.id as usize].name.clone(),
        values: column_values(column.values.entries()),
        present: presence_mask(column.values.entries()),
    });
    let table = PointTable {
        measurement: name.measurement.clone(),
        series: keys.iter().map(|key| decode_key(key)).collect(),
        fields: fields.collect(),
        series_indexes: rows.series,
        times: rows.times,
    };
    let batch = Batch {
        tables: vec![table],
    };
    (batch, versions)
}

fn presence_mask(values: &ArrayRef) -> Option<Vec<bool>> {
    let nulls = values.nulls().filter(|nulls| nulls.null_count() > 0)?;
    Some(nulls.iter().collect())
}

fn column_values(values: &ArrayRef) -> Values {
    match values.data_type() {
        DataType::Float64 => Values::Float(values.as_primitive::<Float64Type>().values().to_vec()),
        DataType::Int64 => Values::Integer(values.as_primitive::<Int64Type>().values().to_vec()),
        DataType::UInt64 => Values::Unsigned(values.as_primitive::<UInt64Type>().values().to_vec()),
        DataType::Boolean => Values::Boolean(values.as_boolean().values().iter().collect()),
        _ => {
            let texts = values.as_string::<i32>();
            let mut strings = Strings::default();
            for row in 0..texts.len() {
                strings.push(if texts.is_null(row) {
                    &[]
                } else {
                    texts.value(row).as_bytes()
                });
            }
            Values::String(strings)
        }
    }
}
