//! Chooses the most compact encoding for a column. The candidates depend on the column's type, and each is tried on a
//! sample.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::{Array, ArrayRef, RecordBatch};
use arrow_schema::{DataType, Field, Schema};
use arrow_select::concat::concat;
use parquet::arrow::ArrowWriter;
use parquet::basic::{Compression, Encoding, ZstdLevel};
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
use parquet::schema::types::ColumnDescPtr;

use super::delta::BitWidths;
use super::numeric_writer::{self, NumberEncoding};

/// The layout of a column's values before compression.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ColumnEncoding {
    /// Pages written by this crate.
    Numbers(NumberEncoding),
    /// A dictionary, or plain values if it grows too large.
    Dictionary,
    Plain(Encoding),
}

/// The number of pages in the sample, which are spread over the column.
const SAMPLE_PAGES: usize = 2;

/// The level of zstd for all files.
pub const ZSTD_LEVEL: i32 = 3;

/// The compression of all files: zstd at [`ZSTD_LEVEL`].
#[must_use]
pub fn compression() -> Compression {
    Compression::ZSTD(ZstdLevel::try_new(ZSTD_LEVEL).unwrap_or_default())
}

fn candidates(data_type: &DataType) -> &'static [ColumnEncoding] {
    use ColumnEncoding::{Dictionary, Numbers, Plain};
    const ALIGNED: ColumnEncoding = Numbers(NumberEncoding::Delta(BitWidths::Aligned));
    const EXACT: ColumnEncoding = Numbers(NumberEncoding::Delta(BitWidths::Exact));
    const CODES: ColumnEncoding = Numbers(NumberEncoding::Dictionary(BitWidths::Exact));
    const DIGITS: ColumnEncoding = Numbers(NumberEncoding::Digits);
    const ALIGNED_CODES: ColumnEncoding = Numbers(NumberEncoding::Dictionary(BitWidths::Aligned));
    match data_type {
        DataType::Int64 | DataType::UInt64 => &[ALIGNED, EXACT, CODES, ALIGNED_CODES, DIGITS],
        DataType::Float64 => &[
            CODES,
            ALIGNED_CODES,
            DIGITS,
            Plain(Encoding::BYTE_STREAM_SPLIT),
            Plain(Encoding::PLAIN),
        ],
        DataType::Utf8 => &[Dictionary, Plain(Encoding::DELTA_LENGTH_BYTE_ARRAY)],
        DataType::Boolean => &[Plain(Encoding::RLE)],
        DataType::Timestamp(_, _) => &[EXACT],
        _ => &[Dictionary],
    }
}

/// The encoding that makes the column smallest, estimated from some of its pages.
///
/// # Errors
/// When Parquet fails to write them.
pub fn choose_encoding(
    column: &ColumnDescPtr,
    values: &ArrayRef,
    numbers: Option<&numeric_writer::NumericColumn>,
    pages: &[Range<usize>],
) -> Result<ColumnEncoding, ParquetError> {
    let candidates = candidates(values.data_type());
    let [first, rest @ ..] = candidates else {
        return Ok(ColumnEncoding::Dictionary);
    };
    if rest.is_empty() || values.is_empty() {
        return Ok(*first);
    }
    let step = pages.len().div_ceil(SAMPLE_PAGES).max(1);
    let sample: Vec<Range<usize>> = pages.iter().step_by(step).cloned().collect();
    let mut best = None;
    for candidate in candidates {
        let Some(bytes) = estimate_size(column, values, numbers, &sample, *candidate)? else {
            continue;
        };
        if best.is_none_or(|(min_bytes, _)| bytes < min_bytes) {
            best = Some((bytes, *candidate));
        }
    }
    Ok(best.map_or(*first, |(_, candidate)| candidate))
}

/// The approximate size of the whole column in bytes; `None` if it cannot be encoded in this way.
fn estimate_size(
    column: &ColumnDescPtr,
    values: &ArrayRef,
    numbers: Option<&numeric_writer::NumericColumn>,
    sample: &[Range<usize>],
    encoding: ColumnEncoding,
) -> Result<Option<u64>, ParquetError> {
    let rows: usize = sample.iter().map(Range::len).sum();
    let scaled = |bytes: u64| bytes * values.len() as u64 / rows.max(1) as u64;
    let ColumnEncoding::Numbers(encoding) = encoding else {
        return Ok(Some(scaled(arrow_encoded_size(values, sample, encoding)?)));
    };
    let Some(numbers) = numbers else {
        return Ok(None);
    };
    if !numbers.supports(encoding) {
        return Ok(None);
    }
    let chunk = numeric_writer::write(column, numbers, encoding, sample)?;
    // The dictionary is stored once, regardless of the number of rows.
    let dictionary_bytes = chunk.close_result.metadata.data_page_offset() as u64;
    Ok(Some(
        dictionary_bytes + scaled(chunk.bytes.len() as u64 - dictionary_bytes),
    ))
}

fn arrow_encoded_size(
    values: &ArrayRef,
    sample: &[Range<usize>],
    encoding: ColumnEncoding,
) -> Result<u64, ParquetError> {
    let parts: Vec<ArrayRef> = sample
        .iter()
        .map(|rows| values.slice(rows.start, rows.len()))
        .collect();
    let parts: Vec<&dyn Array> = parts.iter().map(AsRef::as_ref).collect();
    let sample = concat(&parts)?;
    let data_type = sample.data_type().clone();
    let schema = Arc::new(Schema::new(vec![Field::new("v", data_type, true)]));
    let builder = WriterProperties::builder().set_compression(compression());
    let properties = match encoding {
        ColumnEncoding::Plain(encoding) => {
            builder.set_dictionary_enabled(false).set_encoding(encoding)
        }
        _ => builder.set_dictionary_enabled(true),
    };
    let batch = RecordBatch::try_new(schema.clone(), vec![sample])?;
    let mut out = Vec::new();
    let mut writer = ArrowWriter::try_new(&mut out, schema, Some(properties.build()))?;
    writer.write(&batch)?;
    let metadata = writer.close()?;
    let bytes = metadata
        .row_groups()
        .iter()
        .map(|group| group.compressed_size());
    Ok(bytes.sum::<i64>().unsigned_abs())
}

#[cfg(test)]
mod tests {
    use super::*;
    use arrow_array::{Float64Array, Int64Array};
    use parquet::basic::Type as PhysicalType;
    use parquet::schema::types::{ColumnDescriptor, ColumnPath, Type};

    fn chosen_encoding(values: impl Array + 'static, physical: PhysicalType) -> ColumnEncoding {
        let parquet_type = Type::primitive_type_builder("v", physical).build().unwrap();
        let path = ColumnPath::from("v");
        let column = Arc::new(ColumnDescriptor::new(Arc::new(parquet_type), 1, 0, path));
        let pages = [0..8_000, 8_000..16_000, 16_000..24_000];
        let values = Arc::new(values) as ArrayRef;
        let numbers = numeric_writer::NumericColumn::from_array(&values);
        choose_encoding(&column, &values, numbers.as_ref(), &pages).unwrap()
    }

    /// Numbers without a pattern that compression could find.
    fn pseudo_random(n: u32) -> u32 {
        n.wrapping_mul(2_654_435_761) >> 13
    }

    #[test]
    fn values_with_small_steps_are_encoded_as_aligned_deltas() {
        let mut value = 0;
        let walk = Int64Array::from_iter_values((0..24_000).map(|n| {
            value += i64::from((pseudo_random(n) % 4 + pseudo_random(n + 50_000) % 4) as i32 - 3);
            value
        }));
        let aligned = NumberEncoding::Delta(BitWidths::Aligned);
        assert_eq!(
            chosen_encoding(walk, PhysicalType::INT64),
            ColumnEncoding::Numbers(aligned)
        );
    }

    #[test]
    fn low_cardinality_uses_dictionary() {
        let is_dictionary = |encoding: ColumnEncoding| {
            matches!(
                encoding,
                ColumnEncoding::Numbers(NumberEncoding::Dictionary(_))
            )
        };
        let floats = (0..24_000).map(|n| f64::from(pseudo_random(n) % 37) / 3.0);
        let float_encoding =
            chosen_encoding(Float64Array::from_iter_values(floats), PhysicalType::DOUBLE);
        assert!(is_dictionary(float_encoding), "{float_encoding:?}");
        let integers = (0..24_000).map(|n| i64::from(pseudo_random(n) % 5) * 1_000_000_007);
        let integer_encoding =
            chosen_encoding(Int64Array::from_iter_values(integers), PhysicalType::INT64);
        assert!(is_dictionary(integer_encoding), "{integer_encoding:?}");
    }

    #[test]
    fn random_floats_with_two_decimals_are_encoded_as_digits() {
        let noise = (0..24_000).map(|n| f64::from(pseudo_random(n) % 10_001) / 100.0);
        assert_eq!(
            chosen_encoding(Float64Array::from_iter_values(noise), PhysicalType::DOUBLE),
            ColumnEncoding::Numbers(NumberEncoding::Digits)
        );
    }

    #[test]
    fn full_precision_floats_use_plain_encoding() {
        let floats = (0..24_000).map(|n| f64::from(pseudo_random(n)).sqrt());
        let encoding =
            chosen_encoding(Float64Array::from_iter_values(floats), PhysicalType::DOUBLE);
        assert!(matches!(encoding, ColumnEncoding::Plain(_)), "{encoding:?}");
    }
}
