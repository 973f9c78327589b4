//! Writes the rows of one day as a Parquet file with Iceberg's types and field ids.

use std::collections::{BTreeSet, HashMap};
use std::fs::File;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{
    Decimal128Type, Float64Type, Int64Type, TimestampMicrosecondType, TimestampNanosecondType,
    UInt64Type,
};
use arrow_array::{Array, ArrayRef, RecordBatch, StringArray, new_null_array};
use arrow_schema::{ArrowError, DataType, Field, Schema, SchemaRef, TimeUnit};
use arrow_select::take::take;
use export_protocol::{ColumnType, writer_properties};
use parquet::arrow::arrow_writer::ArrowWriterOptions;
use parquet::arrow::{ArrowWriter, PARQUET_FIELD_ID_META_KEY};
use twox_hash::XxHash3_64;

use crate::Result;
use crate::columns::{Column, ColumnId, TIME_ID};
use crate::state::{ColumnSet, FileContent};

/// Iceberg has no unsigned integers. This many decimal digits hold all of them.
const UNSIGNED_DIGITS: u8 = 20;
/// A row group is held in memory until it is complete.
const MAX_ROW_GROUP_BYTES: usize = 64 << 20;

/// Rows in the columns of a [`DayWriter`], with the hash of each row's tags.
pub struct TableRows {
    pub batch: RecordBatch,
    series: Vec<u64>,
}

impl TableRows {
    /// The microsecond and the series of each row.
    pub fn keys(&self) -> impl Iterator<Item = (i64, u64)> {
        let times = self.batch.column(0);
        let times = times.as_primitive::<TimestampMicrosecondType>().values();
        times.iter().copied().zip(self.series.iter().copied())
    }
}

pub struct DayWriter {
    /// The first one is the time.
    columns: Vec<Column>,
    schema: SchemaRef,
    writer: ArrowWriter<File>,
    content: FileContent,
    used_columns: BTreeSet<ColumnId>,
}

impl DayWriter {
    pub fn new(file: File, mut columns: Vec<Column>) -> Result<Self> {
        columns.sort_by_key(|column| column.id != TIME_ID);
        let fields: Vec<Field> = columns.iter().map(arrow_field).collect();
        let schema = Arc::new(Schema::new(fields));
        let options = ArrowWriterOptions::new()
            .with_properties(writer_properties())
            .with_skip_arrow_metadata(true);
        Ok(Self {
            writer: ArrowWriter::try_new_with_options(file, schema.clone(), options)?,
            columns,
            schema,
            content: FileContent {
                rows: 0,
                min_time_us: i64::MAX,
                max_time_us: i64::MIN,
                digest: 0,
                used_columns: ColumnSet::default(),
            },
            used_columns: BTreeSet::new(),
        })
    }

    /// Converts a batch whose columns have the given ids. A missing tag becomes the empty string.
    pub fn convert(&self, batch: &RecordBatch, ids: &[ColumnId]) -> Result<TableRows> {
        let by_id: HashMap<_, _> = ids.iter().zip(batch.columns()).collect();
        let rows = batch.num_rows();
        let mut series = vec![0; rows];
        let mut arrays = Vec::new();
        for (column, field) in self.columns.iter().zip(self.schema.fields()) {
            let values = match by_id.get(&column.id) {
                Some(values) => to_iceberg_type(values)?,
                None if column.is_tag() => Arc::new(StringArray::from(vec![""; rows])),
                None => new_null_array(field.data_type(), rows),
            };
            if column.is_tag() {
                add_hashes(column, &values, &mut series);
            }
            arrays.push(values);
        }
        let batch = RecordBatch::try_new(self.schema.clone(), arrays)?;
        Ok(TableRows { batch, series })
    }

    /// The columns of the file.
    pub fn column_ids(&self) -> BTreeSet<ColumnId> {
        self.columns.iter().map(|column| column.id).collect()
    }

    /// The hash of each converted row.
    pub fn row_hashes(&self, batch: &RecordBatch) -> Vec<u64> {
        let mut hashes = vec![0; batch.num_rows()];
        for (column, values) in self.columns.iter().zip(batch.columns()) {
            add_hashes(column, values, &mut hashes);
        }
        // Without hashing again, a sum over rows would not notice values that move between them.
        for hash in &mut hashes {
            *hash = XxHash3_64::oneshot(&hash.to_le_bytes());
        }
        hashes
    }

    pub fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        for (column, values) in self.columns.iter().zip(batch.columns()) {
            if has_value(column, values) {
                self.used_columns.insert(column.id);
            }
        }
        self.content.rows += batch.num_rows() as u64;
        let hashes = self.row_hashes(batch).into_iter();
        self.content.digest = hashes.fold(self.content.digest, u64::wrapping_add);
        let times = batch.column(0).as_primitive::<TimestampMicrosecondType>();
        for time in times.values() {
            self.content.min_time_us = self.content.min_time_us.min(*time);
            self.content.max_time_us = self.content.max_time_us.max(*time);
        }
        self.writer.write(batch)?;
        if self.writer.in_progress_size() > MAX_ROW_GROUP_BYTES {
            self.writer.flush()?;
        }
        Ok(())
    }

    pub fn finish(self) -> Result<FileContent> {
        self.writer.close()?;
        Ok(FileContent {
            used_columns: ColumnSet::new(&self.used_columns),
            ..self.content
        })
    }
}

fn arrow_field(column: &Column) -> Field {
    let data_type = match column.column_type {
        ColumnType::Nanoseconds => ColumnType::Microseconds.data_type(),
        ColumnType::Unsigned => DataType::Decimal128(UNSIGNED_DIGITS, 0),
        other => other.data_type(),
    };
    let id = (PARQUET_FIELD_ID_META_KEY.to_string(), column.id.to_string());
    Field::new(&column.name, data_type, column.id != TIME_ID).with_metadata(HashMap::from([id]))
}

fn to_iceberg_type(values: &ArrayRef) -> std::result::Result<ArrayRef, ArrowError> {
    Ok(match values.data_type() {
        DataType::Timestamp(TimeUnit::Nanosecond, _) => {
            let times = values.as_primitive::<TimestampNanosecondType>();
            let times = times.unary::<_, TimestampMicrosecondType>(|ns| ns.div_euclid(1000));
            Arc::new(times.with_timezone("UTC"))
        }
        DataType::UInt64 => {
            let numbers = values.as_primitive::<UInt64Type>();
            let decimals = numbers.unary::<_, Decimal128Type>(i128::from);
            Arc::new(decimals.with_precision_and_scale(UNSIGNED_DIGITS, 0)?)
        }
        DataType::Dictionary(..) => {
            let dictionary = values.as_any_dictionary();
            take(dictionary.values(), dictionary.keys(), None)?
        }
        _ => values.clone(),
    })
}

fn has_value(column: &Column, values: &ArrayRef) -> bool {
    match values.as_string_opt::<i32>() {
        Some(tags) if column.is_tag() => tags.iter().flatten().any(|tag| !tag.is_empty()),
        _ => values.null_count() < values.len(),
    }
}

/// Adds the hash of each value to the hash of its row. Nulls and missing tags add nothing, so that a row's hash does
/// not depend on the columns of its file.
fn add_hashes(column: &Column, values: &ArrayRef, hashes: &mut [u64]) {
    fn add<B: AsRef<[u8]>>(
        id: ColumnId,
        values: impl Iterator<Item = Option<B>>,
        hashes: &mut [u64],
    ) {
        let seed = u64::from(id.unsigned_abs());
        for (value, hash) in values.zip(hashes) {
            if let Some(value) = value {
                *hash = hash.wrapping_add(XxHash3_64::oneshot_with_seed(seed, value.as_ref()));
            }
        }
    }

    let id = column.id;
    match values.data_type() {
        DataType::Timestamp(TimeUnit::Microsecond, _) => {
            let times = values.as_primitive::<TimestampMicrosecondType>().iter();
            add(id, times.map(|time| time.map(i64::to_le_bytes)), hashes);
        }
        DataType::Float64 => {
            let floats = values.as_primitive::<Float64Type>().iter();
            add(id, floats.map(|value| value.map(f64::to_le_bytes)), hashes);
        }
        DataType::Int64 => {
            let numbers = values.as_primitive::<Int64Type>().iter();
            add(id, numbers.map(|value| value.map(i64::to_le_bytes)), hashes);
        }
        DataType::Decimal128(..) => {
            let numbers = values.as_primitive::<Decimal128Type>().iter();
            add(
                id,
                numbers.map(|value| value.map(i128::to_le_bytes)),
                hashes,
            );
        }
        DataType::Boolean => {
            let flags = values.as_boolean().iter();
            add(id, flags.map(|flag| Some([u8::from(flag?)])), hashes);
        }
        DataType::Utf8 => {
            let is_value = |text: &&str| !(column.is_tag() && text.is_empty());
            let texts = values.as_string::<i32>().iter();
            add(id, texts.map(|text| text.filter(is_value)), hashes);
        }
        // No column has another type, so building the batch fails.
        _ => {}
    }
}
