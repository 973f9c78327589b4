//! Writes a column of booleans and its page index.

use arrow_buffer::BooleanBuffer;
use parquet::basic::{Encoding, Type};
use parquet::errors::ParquetError;
use parquet::file::metadata::ColumnIndexBuilder;
use parquet::file::statistics::Statistics;

use super::levels;
use super::page_writer::{ChunkLayout, ChunkPageWriter, EncodedChunk};

/// Writes the column. `values` has no bit for a row without a value.
///
/// # Errors
/// When zstd fails, or a page is too large for the format.
pub fn write(
    layout: &ChunkLayout<'_>,
    values: &BooleanBuffer,
) -> Result<EncodedChunk, ParquetError> {
    let mut pages = ChunkPageWriter::new(layout);
    let mut index = ColumnIndexBuilder::new(Type::BOOLEAN);
    for page in &layout.pages {
        let values = values.slice(page.values.start, page.values.len());
        let mut runs = Vec::new();
        levels::encode_bits(&values, &mut runs);
        let plain = [&(runs.len() as u32).to_le_bytes()[..], &runs].concat();
        pages.write_data_page(page, Encoding::RLE, &plain)?;

        let nulls = page.null_count() as i64;
        match bounds(&values) {
            Some((low, high)) => index.append(false, vec![low.into()], vec![high.into()], nulls),
            None => index.append(true, Vec::new(), Vec::new(), nulls),
        }
    }

    let (low, high) = bounds(values).unzip();
    let statistics = Statistics::boolean(low, high, None, Some(layout.null_count()), false);
    pages.close(index, Some(statistics))
}

/// The lowest and the highest value; `None` if there are none.
fn bounds(values: &BooleanBuffer) -> Option<(bool, bool)> {
    let true_count = values.count_set_bits();
    (!values.is_empty()).then_some((true_count == values.len(), true_count > 0))
}
