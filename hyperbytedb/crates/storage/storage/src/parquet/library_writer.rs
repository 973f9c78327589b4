//! Writes the columns with much text through the Parquet library.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::{Array, ArrayRef};
use arrow_schema::{DataType, Field, Schema};
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_writer::{ArrowColumnChunk, compute_leaves};
use parquet::basic::Encoding;
use parquet::errors::ParquetError;
use parquet::file::properties::{
    EnabledStatistics, WriterProperties, WriterPropertiesBuilder, WriterVersion,
};

use super::compressors::compression;
use super::encoding::{Effort, sample_pages};
use super::text_writer::TextEncoding;
use super::{PAGE_ROWS, ROW_GROUP_ROWS, TAG_PAGE_ROWS};

/// The properties of all files.
#[must_use]
pub fn file_properties() -> WriterPropertiesBuilder {
    WriterProperties::builder()
        .set_writer_version(WriterVersion::PARQUET_2_0)
        .set_created_by(format!("HyperbyteDB {}", env!("CARGO_PKG_VERSION")))
        .set_compression(compression())
        .set_max_row_group_row_count(Some(ROW_GROUP_ROWS))
        .set_statistics_enabled(EnabledStatistics::Page)
}

/// Writes a column. Its encoding is tried on some of the `pages`, but the library decides where its own pages end.
///
/// # Errors
/// When Parquet rejects the column.
pub fn write(
    field: &Field,
    values: &ArrayRef,
    pages: &[Range<usize>],
    effort: Effort,
) -> Result<ArrowColumnChunk, ParquetError> {
    let is_tag = *values.data_type() != DataType::Utf8;
    let encoding = if is_tag || effort == Effort::Quick {
        TextEncoding::Dictionary
    } else {
        let sample: Vec<Range<usize>> = sample_pages(pages.len())
            .map(|page| pages[page].clone())
            .collect();
        smallest_encoding(field, values, &sample)?
    };

    // The library allocates memory for all the rows that it gets in one call.
    let batches: Vec<Range<usize>> = (0..values.len())
        .step_by(TAG_PAGE_ROWS)
        .map(|start| start..values.len().min(start + TAG_PAGE_ROWS))
        .collect();
    let page_rows = if is_tag { TAG_PAGE_ROWS } else { PAGE_ROWS };
    write_rows(field, values, &batches, encoding, page_rows)
}

fn smallest_encoding(
    field: &Field,
    values: &ArrayRef,
    sample: &[Range<usize>],
) -> Result<TextEncoding, ParquetError> {
    let bytes = |encoding| {
        let chunk = write_rows(field, values, sample, encoding, PAGE_ROWS)?;
        Ok::<_, ParquetError>(chunk.close().bytes_written)
    };

    if bytes(TextEncoding::Dictionary)? <= bytes(TextEncoding::Lengths)? {
        Ok(TextEncoding::Dictionary)
    } else {
        Ok(TextEncoding::Lengths)
    }
}

fn write_rows(
    field: &Field,
    values: &ArrayRef,
    batches: &[Range<usize>],
    encoding: TextEncoding,
    page_rows: usize,
) -> Result<ArrowColumnChunk, ParquetError> {
    let properties = file_properties()
        .set_data_page_row_count_limit(page_rows)
        .set_write_batch_size(page_rows);
    let properties = match encoding {
        // The library changes to plain values if the dictionary grows too large.
        TextEncoding::Dictionary => properties.set_dictionary_enabled(true),
        TextEncoding::Lengths => properties
            .set_dictionary_enabled(false)
            .set_encoding(Encoding::DELTA_LENGTH_BYTE_ARRAY),
    };

    let schema = Arc::new(Schema::new(vec![field.clone()]));
    let (_, factory) = ArrowWriter::try_new(std::io::sink(), schema, Some(properties.build()))?
        .into_serialized_writer()?;
    let Some(mut writer) = factory.create_column_writers(0)?.pop() else {
        let message = format!("no writer for column {}", field.name());
        return Err(ParquetError::General(message));
    };

    for rows in batches {
        for leaf in compute_leaves(field, &values.slice(rows.start, rows.len()))? {
            writer.write(&leaf)?;
        }
    }
    writer.close()
}
