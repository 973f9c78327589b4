//! Writes one row group of a Parquet file, column by column.

use std::collections::HashMap;
use std::io::Write;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::types::Int32Type;
use arrow_array::{ArrayRef, DictionaryArray, Int32Array, StringArray};
use arrow_schema::SchemaRef;
use parquet::arrow::{ArrowSchemaConverter, ArrowWriter};
use parquet::errors::ParquetError;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::SchemaDescriptor;

use super::encoding::{self, Effort};
use super::{library_writer, text_writer};
use crate::rows::values::ColumnValues;

/// Starts a file of row groups.
///
/// # Errors
/// When Parquet rejects the schema, or the file cannot be written.
pub fn begin<W: Write + Send>(
    out: W,
    schema: &SchemaRef,
) -> Result<SerializedFileWriter<W>, ParquetError> {
    let properties = library_writer::file_properties().build();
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
    effort: Effort,
    get_column: &dyn Fn(usize) -> Result<ColumnValues, ParquetError>,
) -> Result<(), ParquetError> {
    let mut group = writer.next_row_group()?;
    for index in 0..schemas.arrow.fields().len() {
        let descriptor = schemas.parquet.column(index);
        let values = get_column(index)?;
        let chunk = if schemas.tags.contains(&index) {
            text_writer::write_tags(&descriptor, &values)?
        } else {
            encoding::write(&descriptor, &values, pages, effort)?
        };

        if let Some(chunk) = chunk {
            group.append_column(&chunk.bytes, chunk.close_result)?;
        } else {
            let field = schemas.arrow.field(index);
            let effort = effort.for_values(values.value_count());
            library_writer::write(field, &values.to_array(), pages, effort)?
                .append_to_row_group(&mut group)?;
        }
    }

    group.close()?;
    Ok(())
}

/// A dictionary column with one value for each series, repeated over its rows.
pub fn tag_array<'a>(values: impl Iterator<Item = (&'a str, usize)>) -> ArrayRef {
    let mut codes: HashMap<&str, i32, foldhash::fast::RandomState> = HashMap::default();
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
    Arc::new(DictionaryArray::<Int32Type>::new(keys, values))
}
