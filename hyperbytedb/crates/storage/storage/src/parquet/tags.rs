//! Writes a dictionary-encoded tag column. The rows of a series are adjacent, so each series takes one index and a run
//! length. The Parquet library would look up the value of every row instead.

use std::ops::Range;

use arrow_array::cast::AsArray;
use arrow_array::types::Int32Type;
use arrow_array::{Array, ArrayRef};
use parquet::basic::{Encoding, Type};
use parquet::data_type::ByteArray;
use parquet::errors::ParquetError;
use parquet::file::metadata::ColumnIndexBuilder;
use parquet::file::statistics::Statistics;
use parquet::schema::types::ColumnDescPtr;
use zstd::bulk::Compressor;

use super::encoding::ZSTD_LEVEL;
use super::page_writer::{ChunkPageWriter, DataPage, EncodedChunk};
use super::rle;

/// The maximum size of a dictionary. If most values are unique, a dictionary saves nothing.
const MAX_DICTIONARY_BYTES: usize = 1 << 20;
/// Longer values are not stored as bounds, since they would make footers large.
const MAX_BOUND_BYTES: usize = 64;

/// Writes the column in pages of `page_rows` rows; `None` if it is not a tag column, or has too many values.
///
/// # Errors
/// When zstd fails, or a page is too large for the format.
pub fn write(
    column: &ColumnDescPtr,
    values: &ArrayRef,
    page_rows: usize,
) -> Result<Option<EncodedChunk>, ParquetError> {
    let Some(tags) = values.as_dictionary_opt::<Int32Type>() else {
        return Ok(None);
    };
    let dictionary = tags.values().as_string::<i32>();
    let bytes = dictionary.value_data().len() + 4 * dictionary.len();
    if bytes > MAX_DICTIONARY_BYTES || column.max_def_level() > 0 || tags.null_count() > 0 {
        return Ok(None);
    }

    let mut plain = Vec::with_capacity(bytes);
    for value in dictionary.iter().flatten() {
        plain.extend_from_slice(&(value.len() as u32).to_le_bytes());
        plain.extend_from_slice(value.as_bytes());
    }
    let mut pages = ChunkPageWriter::default();
    pages.write_dictionary(&plain, dictionary.len())?;

    let last = dictionary.len().saturating_sub(1);
    let width = (usize::BITS - last.leading_zeros()).max(1) as usize;
    let mut compressor = Compressor::new(ZSTD_LEVEL)?;
    let mut index = ColumnIndexBuilder::new(Type::BYTE_ARRAY);
    let keys = tags.keys().values();
    let mut chunk_bounds: Option<Range<&str>> = None;

    for keys in keys.chunks(page_rows) {
        let codes: Vec<u32> = keys.iter().map(|key| key.cast_unsigned()).collect();
        let mut plain = vec![width as u8];
        rle::encode(&codes, width, &mut plain);
        pages.write_data_page(&DataPage {
            rows: codes.len(),
            nulls: 0,
            encoding: Encoding::RLE_DICTIONARY,
            levels: &[],
            plain: &plain,
            compressed: &compressor.compress(&plain)?,
        })?;

        let runs = codes.chunk_by(|a, b| a == b);
        let mut page_values = runs.map(|run| dictionary.value(run[0] as usize));
        let first = page_values.next().unwrap_or_default();
        let bounds = page_values.fold(first..first, |bounds, value| {
            bounds.start.min(value)..bounds.end.max(value)
        });
        if bounds.start.len().max(bounds.end.len()) <= MAX_BOUND_BYTES {
            index.append(false, bounds.start.into(), bounds.end.into(), 0);
        } else {
            index.to_invalid();
        }
        chunk_bounds = Some(match chunk_bounds {
            Some(previous) => previous.start.min(bounds.start)..previous.end.max(bounds.end),
            None => bounds,
        });
    }

    let short_bounds =
        chunk_bounds.filter(|bounds| bounds.start.len().max(bounds.end.len()) <= MAX_BOUND_BYTES);
    let statistics = short_bounds.map(|bounds| {
        let bound = |value: &str| Some(ByteArray::from(value));
        Statistics::byte_array(bound(bounds.start), bound(bounds.end), None, Some(0), false)
    });
    pages.close(column, index, statistics).map(Some)
}
