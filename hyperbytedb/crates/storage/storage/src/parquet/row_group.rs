//! Writes one row group of a Parquet file, column by column.

use std::collections::HashMap;
use std::io::Write;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::types::Int32Type;
use arrow_array::{ArrayRef, DictionaryArray, Int32Array, StringArray};
use arrow_schema::{Field, Schema, SchemaRef};
use parquet::arrow::arrow_writer::{ArrowColumnWriter, compute_leaves};
use parquet::arrow::{ArrowSchemaConverter, ArrowWriter};
use parquet::errors::ParquetError;
use parquet::file::properties::{EnabledStatistics, WriterProperties, WriterVersion};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::{ColumnPath, SchemaDescriptor};

use super::encoding::{ColumnEncoding, choose_encoding, compression};
use super::numeric_writer::{self, NumericColumn};
use super::{PAGE_ROWS, ROW_GROUP_ROWS, TAG_PAGE_ROWS, tags};

/// Starts a file of row groups.
///
/// # Errors
/// When Parquet rejects the schema, or the file cannot be written.
pub fn begin<W: Write + Send>(
    out: W,
    schema: &SchemaRef,
) -> Result<SerializedFileWriter<W>, ParquetError> {
    let properties = writer_properties(schema, None, PAGE_ROWS);
    let writer = ArrowWriter::try_new(out, schema.clone(), Some(properties))?;
    Ok(writer.into_serialized_writer()?.0)
}

/// The schema of a file in both its Arrow and its Parquet form.
pub struct FileSchemas {
    pub arrow: SchemaRef,
    parquet: SchemaDescriptor,
    /// The range of tag columns.
    tags: Range<usize>,
}

impl FileSchemas {
    /// # Errors
    /// When Parquet has no type for a column.
    pub fn new(arrow: SchemaRef, tags: Range<usize>) -> Result<Self, ParquetError> {
        Ok(Self {
            parquet: ArrowSchemaConverter::new().convert(&arrow)?,
            arrow,
            tags,
        })
    }
}

/// Writes a row group with the given pages. Requests its columns one by one, and frees each after writing it.
///
/// # Errors
/// When Parquet rejects a column, or the file cannot be written.
pub fn write<W: Write + Send>(
    writer: &mut SerializedFileWriter<W>,
    schemas: &FileSchemas,
    pages: &[Range<usize>],
    get_column: &dyn Fn(usize) -> Result<ArrayRef, ParquetError>,
) -> Result<(), ParquetError> {
    let mut group = writer.next_row_group()?;
    for index in 0..schemas.arrow.fields().len() {
        let descriptor = schemas.parquet.column(index);
        let values = get_column(index)?;
        let numbers = NumericColumn::from_array(&values);
        let encoding = choose_encoding(&descriptor, &values, numbers.as_ref(), pages)?;

        if let ColumnEncoding::Numbers(encoding) = encoding
            && let Some(numbers) = &numbers
        {
            let chunk = numeric_writer::write(&descriptor, numbers, encoding, pages)?;
            group.append_column(&chunk.bytes, chunk.close_result)?;
            continue;
        }

        let page_rows = if schemas.tags.contains(&index) {
            TAG_PAGE_ROWS
        } else {
            PAGE_ROWS
        };
        if let Some(chunk) = tags::write(&descriptor, &values, page_rows)? {
            group.append_column(&chunk.bytes, chunk.close_result)?;
            continue;
        }

        // The Parquet library writes the columns that our own encoders do not handle.
        let field = schemas.arrow.field(index);
        let mut writer = column_writer(field, encoding, page_rows)?;
        // Write in batches, because the library allocates memory for all the rows passed in one call.
        for start in (0..values.len()).step_by(TAG_PAGE_ROWS) {
            let batch = values.slice(start, TAG_PAGE_ROWS.min(values.len() - start));
            for leaf in compute_leaves(field, &batch)? {
                writer.write(&leaf)?;
            }
        }
        writer.close()?.append_to_row_group(&mut group)?;
    }

    group.close()?;
    Ok(())
}

/// The library's writer for a column.
fn column_writer(
    field: &Field,
    encoding: ColumnEncoding,
    page_rows: usize,
) -> Result<ArrowColumnWriter, ParquetError> {
    let schema = Arc::new(Schema::new(vec![field.clone()]));
    let properties = writer_properties(&schema, Some(encoding), page_rows);
    let writers = ArrowWriter::try_new(std::io::sink(), schema, Some(properties))?
        .into_serialized_writer()?
        .1
        .create_column_writers(0)?;
    let mut writers = writers.into_iter();
    let no_writer = || ParquetError::General(format!("no writer for column {}", field.name()));
    writers.next().ok_or_else(no_writer)
}

fn writer_properties(
    schema: &Schema,
    encoding: Option<ColumnEncoding>,
    page_rows: usize,
) -> WriterProperties {
    let mut builder = WriterProperties::builder()
        .set_writer_version(WriterVersion::PARQUET_2_0)
        .set_created_by(format!("HyperbyteDB {}", env!("CARGO_PKG_VERSION")))
        .set_compression(compression())
        .set_max_row_group_row_count(Some(ROW_GROUP_ROWS))
        .set_data_page_row_count_limit(page_rows)
        .set_write_batch_size(page_rows)
        .set_statistics_enabled(EnabledStatistics::Page);
    for (field, encoding) in schema.fields().iter().zip(encoding) {
        let path = ColumnPath::new(vec![field.name().clone()]);
        builder = match encoding {
            ColumnEncoding::Numbers(_) => builder,
            ColumnEncoding::Dictionary => builder.set_column_dictionary_enabled(path, true),
            ColumnEncoding::Plain(encoding) => builder
                .set_column_dictionary_enabled(path.clone(), false)
                .set_column_encoding(path, encoding),
        };
    }
    builder.build()
}

/// A dictionary column with one value for each series, repeated over its rows.
pub fn tag_array<'a>(values: impl Iterator<Item = (&'a str, usize)>) -> ArrayRef {
    let mut codes: HashMap<&str, i32> = HashMap::new();
    let mut distinct: Vec<&str> = Vec::new();
    let mut keys: Vec<i32> = Vec::new();
    for (value, rows) in values {
        let next = distinct.len() as i32;
        let code = *codes.entry(value).or_insert(next);
        if code == next {
            distinct.push(value);
        }
        keys.extend(std::iter::repeat_n(code, rows));
    }
    let values: ArrayRef = Arc::new(StringArray::from(distinct));
    let keys = Int32Array::from(keys);
    // Every key is an index into `distinct`.
    match DictionaryArray::<Int32Type>::try_new(keys, values.clone()) {
        Ok(array) => Arc::new(array),
        Err(_) => values,
    }
}
