//! Writes a column of a row group in a compact encoding. The candidates depend on the column's type, and each is tried
//! on a sample, unless the effort would not pay.

use std::ops::Range;

use arrow_array::cast::AsArray;
use parquet::errors::ParquetError;
use parquet::schema::types::ColumnDescPtr;

use super::boolean_writer;
use super::delta::BitWidths;
use super::numeric_writer::{self, NumberEncoding, NumericColumn};
use super::page_writer::{ChunkLayout, EncodedChunk};
use super::text_writer::{self, TextColumn, TextEncoding};
use crate::rows::values::ColumnValues;

/// The number of pages in the sample, which are spread over the column.
const SAMPLE_PAGES: usize = 2;

/// The most values whose encoding [`Effort::Quick`] guesses. For more, the sample is only a small part of the work.
const MAX_GUESSED_VALUES: usize = 1 << 16;

const ALIGNED: NumberEncoding = NumberEncoding::Delta(BitWidths::Aligned);
const EXACT: NumberEncoding = NumberEncoding::Delta(BitWidths::Exact);
const CODES: NumberEncoding = NumberEncoding::Dictionary(BitWidths::Exact);
const ALIGNED_CODES: NumberEncoding = NumberEncoding::Dictionary(BitWidths::Aligned);

/// How much work goes into finding the smallest encoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effort {
    /// Small columns get the encoding that usually suits such values. For files that a compaction is likely to rewrite.
    Quick,
    /// Every candidate is tried.
    Thorough,
}

impl Effort {
    /// The effort for a column with so many values.
    #[must_use]
    pub fn for_values(self, value_count: usize) -> Effort {
        match value_count {
            0 => Effort::Quick,
            1..=MAX_GUESSED_VALUES => self,
            _ => Effort::Thorough,
        }
    }
}

/// Writes a column, one page for each range of rows. Returns `None` for one that is left to the Parquet library.
///
/// # Errors
/// When zstd fails, or a page is too large for the format.
pub fn write(
    column: &ColumnDescPtr,
    values: &ColumnValues,
    pages: &[Range<usize>],
    effort: Effort,
) -> Result<Option<EncodedChunk>, ParquetError> {
    if !text_writer::can_write(values) {
        return Ok(None);
    }

    let layout = ChunkLayout::new(
        column,
        values,
        pages,
        effort.for_values(values.value_count()),
    );
    let present = values.present_values();
    if let Some(numbers) = NumericColumn::from_array(&present) {
        let candidates = number_candidates(&numbers, layout.effort);
        let write = |layout: &ChunkLayout<'_>, it| numeric_writer::write(layout, &numbers, it);
        write_smallest(&layout, &candidates, write)
    } else if let Some(texts) = present.as_string_opt() {
        let texts = TextColumn::new(texts);
        let candidates = text_candidates(&texts, layout.effort);
        let write = |layout: &ChunkLayout<'_>, it| text_writer::write(layout, &texts, it);
        write_smallest(&layout, &candidates, write)
    } else if let Some(booleans) = present.as_boolean_opt() {
        boolean_writer::write(&layout, booleans.values()).map(Some)
    } else {
        Ok(None)
    }
}

/// The encodings that may be the smallest. Among those of the same size, the first is taken.
fn number_candidates(numbers: &NumericColumn, effort: Effort) -> Vec<NumberEncoding> {
    use NumberEncoding::{Digits, Plain, SplitBytes};

    let all: &[NumberEncoding] = match (numbers.is_time(), numbers.is_float(), effort) {
        (true, _, _) => &[EXACT],
        (_, false, Effort::Quick) => &[ALIGNED],
        (_, true, Effort::Quick) => &[CODES, SplitBytes],
        (_, false, Effort::Thorough) => &[ALIGNED, EXACT, CODES, ALIGNED_CODES, Digits],
        (_, true, Effort::Thorough) => &[CODES, ALIGNED_CODES, Digits, SplitBytes, Plain],
    };

    let suitable = all
        .iter()
        .copied()
        .filter(|encoding| numbers.suits(*encoding));
    match effort {
        Effort::Quick => suitable.take(1).collect(),
        Effort::Thorough => suitable.collect(),
    }
}

fn text_candidates(texts: &TextColumn<'_>, effort: Effort) -> Vec<TextEncoding> {
    match effort {
        Effort::Thorough => vec![TextEncoding::Dictionary, TextEncoding::Lengths],
        Effort::Quick if texts.are_mostly_distinct() => vec![TextEncoding::Lengths],
        Effort::Quick => vec![TextEncoding::Dictionary],
    }
}

/// The positions of the pages on which encodings are tried.
pub fn sample_pages(page_count: usize) -> impl Iterator<Item = usize> {
    (0..page_count).step_by(page_count.div_ceil(SAMPLE_PAGES).max(1))
}

/// Writes the column in the encoding that makes it smallest, as estimated from some of its pages.
fn write_smallest<E: Copy>(
    layout: &ChunkLayout<'_>,
    candidates: &[E],
    write: impl Fn(&ChunkLayout<'_>, E) -> Result<EncodedChunk, ParquetError>,
) -> Result<Option<EncodedChunk>, ParquetError> {
    if let [only] = candidates {
        return write(layout, *only).map(Some);
    }

    let sample = layout.with_pages(sample_pages(layout.pages.len()));
    let mut best: Option<(usize, E, EncodedChunk)> = None;
    for candidate in candidates {
        let chunk = write(&sample, *candidate)?;
        // The dictionary is stored once, regardless of the number of rows.
        let dictionary_bytes = chunk.close_result.metadata.data_page_offset() as usize;
        let page_bytes = chunk.bytes.len() - dictionary_bytes;
        let bytes = dictionary_bytes + page_bytes * layout.rows() / sample.rows().max(1);
        if best.as_ref().is_none_or(|(least, ..)| bytes < *least) {
            best = Some((bytes, *candidate, chunk));
        }
    }

    match best {
        Some((_, _, chunk)) if sample.pages.len() == layout.pages.len() => Ok(Some(chunk)),
        Some((_, encoding, _)) => write(layout, encoding).map(Some),
        None => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow_array::{Array, ArrayRef, Float64Array, Int64Array};
    use arrow_schema::DataType;
    use parquet::basic::{Encoding, Type as PhysicalType};
    use parquet::schema::types::{ColumnDescriptor, ColumnPath, Type};
    use test_support::random::SeededRng;

    use super::*;

    const PAGES: [Range<usize>; 3] = [0..8_000, 8_000..16_000, 16_000..24_000];

    fn descriptor(values: &ArrayRef) -> ColumnDescPtr {
        let physical = match values.data_type() {
            DataType::Float64 => PhysicalType::DOUBLE,
            _ => PhysicalType::INT64,
        };
        let parquet_type = Type::primitive_type_builder("v", physical).build().unwrap();
        let path = ColumnPath::from("v");
        Arc::new(ColumnDescriptor::new(Arc::new(parquet_type), 1, 0, path))
    }

    fn chosen_chunk(values: &ArrayRef, effort: Effort) -> EncodedChunk {
        let chunk = write(&descriptor(values), &values.clone().into(), &PAGES, effort);
        chunk.unwrap().unwrap()
    }

    /// Returns true if trying all encodings gives the bytes of one of the given ones.
    fn is_encoded_as(values: impl Array + 'static, encodings: &[NumberEncoding]) -> bool {
        let values = Arc::new(values) as ArrayRef;
        let column = descriptor(&values);
        let layout = ChunkLayout::new(&column, &values.clone().into(), &PAGES, Effort::Thorough);
        let numbers = NumericColumn::from_array(&values).unwrap();

        let chosen = chosen_chunk(&values, Effort::Thorough);
        encodings.iter().any(|encoding| {
            let chunk = numeric_writer::write(&layout, &numbers, *encoding).unwrap();
            chunk.bytes == chosen.bytes
        })
    }

    /// Numbers without a pattern that compression could find.
    fn pseudo_random(n: u32) -> u32 {
        n.wrapping_mul(2_654_435_761) >> 13
    }

    #[test]
    fn values_with_small_steps_are_encoded_as_aligned_deltas() {
        // The lowest bits of `pseudo_random` repeat in a way that compression finds.
        let mut rng = SeededRng::new(1);
        let mut value = 0;
        let walk = Int64Array::from_iter_values((0..24_000).map(|_| {
            value += (rng.below_u64(4) + rng.below_u64(4)).cast_signed() - 3;
            value
        }));

        assert!(is_encoded_as(walk, &[ALIGNED]));
    }

    #[test]
    fn low_cardinality_uses_dictionary() {
        let floats = (0..24_000).map(|n| f64::from(pseudo_random(n) % 37) / 3.0);
        let integers = (0..24_000).map(|n| i64::from(pseudo_random(n) % 5) * 1_000_000_007);

        let dictionaries = [CODES, ALIGNED_CODES];
        assert!(is_encoded_as(
            Float64Array::from_iter_values(floats),
            &dictionaries
        ));
        assert!(is_encoded_as(
            Int64Array::from_iter_values(integers),
            &dictionaries
        ));
    }

    #[test]
    fn random_floats_with_two_decimals_are_encoded_as_digits() {
        let noise = (0..24_000).map(|n| f64::from(pseudo_random(n) % 10_001) / 100.0);

        assert!(is_encoded_as(
            Float64Array::from_iter_values(noise),
            &[NumberEncoding::Digits]
        ));
    }

    #[test]
    fn full_precision_floats_use_plain_encoding() {
        let floats = (0..24_000).map(|n| f64::from(pseudo_random(n)).sqrt());

        let plain = [NumberEncoding::Plain, NumberEncoding::SplitBytes];
        assert!(is_encoded_as(
            Float64Array::from_iter_values(floats),
            &plain
        ));
    }

    #[test]
    fn quick_effort_guesses_a_dictionary_only_for_floats_that_repeat() {
        let has_dictionary = |values: ArrayRef| {
            let metadata = chosen_chunk(&values, Effort::Quick).close_result.metadata;
            metadata
                .encodings()
                .any(|it| it == Encoding::RLE_DICTIONARY)
        };
        let floats = |value: fn(u32) -> f64| {
            Arc::new(Float64Array::from_iter_values((0..24_000).map(value))) as ArrayRef
        };
        let integers = Int64Array::from_iter_values((0..24_000).map(|n| n % 5 * 1_000_000_007));

        assert!(has_dictionary(floats(|n| f64::from(n % 37))));
        assert!(!has_dictionary(floats(|n| f64::from(n).sqrt())));
        assert!(!has_dictionary(Arc::new(integers)));
    }

    #[test]
    fn column_with_many_values_gets_thorough_effort_in_any_file() {
        assert_eq!(Effort::Quick.for_values(65_536), Effort::Quick);
        assert_eq!(Effort::Quick.for_values(65_537), Effort::Thorough);
        assert_eq!(Effort::Thorough.for_values(1), Effort::Thorough);
    }
}
