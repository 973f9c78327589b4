//! Writes a column of 64-bit numbers and its page index. Pages are split by series and encoded to compress well.

use std::cell::OnceCell;
use std::collections::HashMap;
use std::ops::Range;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, TimestampNanosecondType, UInt64Type};
use arrow_array::{Array, ArrayRef};
use arrow_buffer::{NullBuffer, ScalarBuffer};
use arrow_schema::{DataType, TimeUnit};
use parquet::basic::{Encoding, Type};
use parquet::errors::ParquetError;
use parquet::file::metadata::ColumnIndexBuilder;
use parquet::file::statistics::Statistics;
use parquet::schema::types::ColumnDescPtr;
use zstd::bulk::Compressor;

use super::delta::{self, BitWidths};
use super::encoding::ZSTD_LEVEL;
use super::page_writer::{ChunkPageWriter, DataPage, EncodedChunk};
use super::rle;
use crate::{long_work, simd};

/// The maximum number of distinct values in a dictionary.
pub const MAX_DICTIONARY_VALUES: usize = 1 << 16;
/// The zstd levels that are tried on the first page of a column. If the packed numbers are noise, a higher level finds
/// no repetitions and produces larger output.
const ZSTD_LEVELS: [i32; 2] = [ZSTD_LEVEL, 1];

/// The encoding of the numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NumberEncoding {
    Delta(BitWidths),
    /// A sorted dictionary of the distinct values, and for each row the index of its value.
    Dictionary(BitWidths),
    /// A sparse dictionary: each index is written as a two-digit number in the smallest possible base, with one byte
    /// per digit. zstd works on bytes, so it compresses these codes better than bit-packed ones. For values drawn at
    /// random from a set of 10,000, such as readings with two decimals, zstd needs 13.4 bits per code. The same codes
    /// packed into 14 bits would look like random bytes to it.
    Digits,
}

/// The base of the two-digit codes of [`NumberEncoding::Digits`].
#[derive(Debug, Clone, Copy)]
struct DigitBase(u32);

impl DigitBase {
    /// The smallest base in which two digits can represent `count` different codes.
    fn for_count(count: usize) -> Self {
        Self(count.saturating_sub(1).isqrt() as u32 + 1)
    }

    fn code(self, number: u32) -> u32 {
        ((number / self.0) << 8) | (number % self.0)
    }
}

/// How the bits of a number are interpreted when computing the bounds of pages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NumberKind {
    Signed,
    Unsigned,
    Float,
}

/// A column of 64-bit numbers.
pub struct NumericColumn {
    kind: NumberKind,
    bits: ScalarBuffer<i64>,
    nulls: Option<NullBuffer>,
    /// Computed on first use.
    distinct: OnceCell<Option<Vec<i64>>>,
}

impl NumericColumn {
    /// Returns `None` if the column has another type.
    #[must_use]
    pub fn from_array(array: &ArrayRef) -> Option<Self> {
        let as_bits = |buffer: arrow_buffer::Buffer, length| ScalarBuffer::new(buffer, 0, length);
        let length = array.len();
        let (kind, bits) = match array.data_type() {
            DataType::Int64 => {
                let values = array.as_primitive::<Int64Type>().values();
                (NumberKind::Signed, values.clone())
            }
            DataType::Timestamp(TimeUnit::Nanosecond, _) => {
                let values = array.as_primitive::<TimestampNanosecondType>().values();
                (NumberKind::Signed, values.clone())
            }
            DataType::UInt64 => {
                let values = array.as_primitive::<UInt64Type>().values();
                (
                    NumberKind::Unsigned,
                    as_bits(values.inner().clone(), length),
                )
            }
            DataType::Float64 => {
                let values = array.as_primitive::<Float64Type>().values();
                (NumberKind::Float, as_bits(values.inner().clone(), length))
            }
            _ => return None,
        };
        let nulls = array.nulls().filter(|nulls| nulls.null_count() > 0);
        Some(Self {
            kind,
            bits,
            nulls: nulls.cloned(),
            distinct: OnceCell::new(),
        })
    }

    /// The non-null values in the given range of rows.
    fn non_null_values(&self, rows: &Range<usize>) -> Vec<i64> {
        let bits = &self.bits[rows.clone()];
        match &self.nulls {
            None => bits.to_vec(),
            Some(nulls) => {
                let validity = nulls.slice(rows.start, rows.len());
                validity.valid_indices().map(|index| bits[index]).collect()
            }
        }
    }

    /// The distinct values, sorted by their bits; `None` if there are too many.
    #[must_use]
    pub fn distinct(&self) -> Option<&[i64]> {
        self.distinct
            .get_or_init(|| self.find_distinct())
            .as_deref()
    }

    /// Returns true if the column can be written in this encoding.
    #[must_use]
    pub fn supports(&self, encoding: NumberEncoding) -> bool {
        match encoding {
            NumberEncoding::Delta(_) => true,
            NumberEncoding::Dictionary(_) => self.distinct().is_some(),
            // With fewer values, one byte is enough.
            NumberEncoding::Digits => self.distinct().is_some_and(|values| values.len() > 256),
        }
    }

    fn find_distinct(&self) -> Option<Vec<i64>> {
        let mut seen = hashbrown::HashSet::with_hasher(foldhash::fast::RandomState::default());
        for (row, bits) in self.bits.iter().enumerate() {
            let is_valid = self.nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row));
            if is_valid && seen.insert(*bits) && seen.len() > MAX_DICTIONARY_VALUES {
                return None;
            }
        }
        let mut values: Vec<i64> = seen.into_iter().collect();
        values.sort_unstable();
        Some(values)
    }

    /// The lowest and highest of the given values; `None` if none of them can be ordered.
    fn bounds(&self, bits: &[i64]) -> Option<(i64, i64)> {
        match self.kind {
            NumberKind::Signed => simd::bounds(bits),
            NumberKind::Unsigned => {
                let (low, high) = bits.iter().fold((u64::MAX, 0), |(low, high), value| {
                    (low.min(*value as u64), high.max(*value as u64))
                });
                (!bits.is_empty()).then_some((low as i64, high as i64))
            }
            NumberKind::Float => {
                let mut low = f64::INFINITY;
                let mut high = f64::NEG_INFINITY;
                let mut has_number = false;
                for value in bits.iter().map(|bits| f64::from_bits(*bits as u64)) {
                    has_number |= !value.is_nan();
                    low = low.min(value);
                    high = high.max(value);
                }
                // Zeros compare equal regardless of sign, so the bounds include both.
                let low = if low == 0.0 { -0.0 } else { low };
                let high = if high == 0.0 { 0.0 } else { high };
                has_number.then_some((low.to_bits() as i64, high.to_bits() as i64))
            }
        }
    }

    fn statistics(&self, low: i64, high: i64, nulls: u64) -> Statistics {
        match self.kind {
            NumberKind::Signed | NumberKind::Unsigned => {
                let low = Some(low);
                let high = Some(high);
                Statistics::int64(low, high, None, Some(nulls), false)
            }
            NumberKind::Float => {
                let value = |bits: i64| Some(f64::from_bits(bits as u64));
                Statistics::double(value(low), value(high), None, Some(nulls), false)
            }
        }
    }

    fn physical_type(&self) -> Type {
        match self.kind {
            NumberKind::Float => Type::DOUBLE,
            _ => Type::INT64,
        }
    }
}

/// Writes the column, one page for each range of rows.
///
/// # Errors
/// When zstd fails, or a page is too large for the format.
pub fn write(
    column: &ColumnDescPtr,
    numbers: &NumericColumn,
    encoding: NumberEncoding,
    pages: &[Range<usize>],
) -> Result<EncodedChunk, ParquetError> {
    let mut writer = ChunkWriter {
        numbers,
        pages: ChunkPageWriter::default(),
        compressors: ZSTD_LEVELS
            .iter()
            .map(|level| Compressor::new(*level))
            .collect::<Result<_, _>>()?,
        nullable: column.max_def_level() > 0,
        index: ColumnIndexBuilder::new(numbers.physical_type()),
        bounds: None,
        nulls: 0,
    };
    let encoder = match encoding {
        NumberEncoding::Delta(widths) => PageEncoder::Delta(widths),
        _ => PageEncoder::Dictionary(writer.write_dictionary(encoding)?),
    };
    for rows in pages {
        long_work::yield_if_due();
        writer.write_page(rows, &encoder)?;
    }
    let statistics = writer
        .bounds
        .map(|(low, high)| numbers.statistics(low, high, writer.nulls));
    writer.pages.close(column, writer.index, statistics)
}

/// Rounds a bit width up so that codes are aligned to nibbles or bytes.
fn aligned_width(width: usize) -> usize {
    match width {
        3 => 4,
        5..=7 => 8,
        9..=15 => 16,
        _ => width,
    }
}

/// The code of each value, and the width of a code in bits.
struct DictionaryCodes {
    by_value: HashMap<i64, u32, foldhash::fast::RandomState>,
    width: usize,
}

/// The encoder for a page's values.
enum PageEncoder {
    Delta(BitWidths),
    Dictionary(DictionaryCodes),
}

struct ChunkWriter<'a> {
    numbers: &'a NumericColumn,
    pages: ChunkPageWriter,
    /// One compressor for each candidate level; after the first page, only the best one remains.
    compressors: Vec<Compressor<'static>>,
    nullable: bool,
    index: ColumnIndexBuilder,
    bounds: Option<(i64, i64)>,
    nulls: u64,
}

impl ChunkWriter<'_> {
    fn write_dictionary(
        &mut self,
        encoding: NumberEncoding,
    ) -> Result<DictionaryCodes, ParquetError> {
        let Some(values) = self.numbers.distinct() else {
            return Err(ParquetError::General(
                "too many values for a dictionary".into(),
            ));
        };
        let last = values.len().saturating_sub(1);
        let exact_width = (usize::BITS - last.leading_zeros()).max(1) as usize;
        let (base, width) = match encoding {
            NumberEncoding::Digits => (Some(DigitBase::for_count(values.len())), 16),
            NumberEncoding::Dictionary(BitWidths::Aligned) => (None, aligned_width(exact_width)),
            _ => (None, exact_width),
        };
        let code = |number: u32| base.map_or(number, |base| base.code(number));
        let mut entries = vec![0; code(last as u32) as usize + 1];
        for (number, value) in (0..).zip(values) {
            entries[code(number) as usize] = *value;
        }
        let plain: Vec<u8> = entries.iter().flat_map(|bits| bits.to_le_bytes()).collect();
        self.pages.write_dictionary(&plain, entries.len())?;
        let codes = (0..).zip(values);
        Ok(DictionaryCodes {
            by_value: codes
                .map(|(number, value)| (*value, code(number)))
                .collect(),
            width,
        })
    }

    fn write_page(
        &mut self,
        rows: &Range<usize>,
        encoder: &PageEncoder,
    ) -> Result<(), ParquetError> {
        let values = self.numbers.non_null_values(rows);
        let mut levels = Vec::new();
        if self.nullable {
            self.encode_levels(rows, &mut levels);
        }

        let mut plain = Vec::new();
        match encoder {
            PageEncoder::Dictionary(codes) => {
                let numbers: Option<Vec<u32>> = values
                    .iter()
                    .map(|value| codes.by_value.get(value).copied())
                    .collect();
                let numbers = numbers.ok_or_else(|| {
                    ParquetError::General("a value is not in the dictionary".into())
                })?;
                plain.push(codes.width as u8);
                rle::encode(&numbers, codes.width, &mut plain);
            }
            PageEncoder::Delta(widths) => delta::encode(&values, *widths, &mut plain),
        }

        let compressed = self.compress(&plain)?;
        let nulls = rows.len() - values.len();
        self.pages.write_data_page(&DataPage {
            rows: rows.len(),
            nulls,
            encoding: match encoder {
                PageEncoder::Dictionary(_) => Encoding::RLE_DICTIONARY,
                PageEncoder::Delta(_) => Encoding::DELTA_BINARY_PACKED,
            },
            levels: &levels,
            plain: &plain,
            compressed: &compressed,
        })?;

        self.nulls += nulls as u64;
        self.record_page_bounds(&values, nulls);
        Ok(())
    }

    /// Compresses with the level that makes the first page smallest.
    fn compress(&mut self, plain: &[u8]) -> Result<Vec<u8>, ParquetError> {
        let mut best: Option<(usize, Vec<u8>)> = None;
        for (index, compressor) in self.compressors.iter_mut().enumerate() {
            let compressed = compressor.compress(plain)?;
            if best
                .as_ref()
                .is_none_or(|(_, smallest)| compressed.len() < smallest.len())
            {
                best = Some((index, compressed));
            }
        }
        let (index, compressed) = best.unwrap_or_default();
        if self.compressors.len() > 1 {
            self.compressors = vec![self.compressors.swap_remove(index)];
        }
        Ok(compressed)
    }

    /// Appends the definition levels: one bit per row, set if the row has a value.
    fn encode_levels(&self, rows: &Range<usize>, out: &mut Vec<u8>) {
        let levels: Vec<u32> = match &self.numbers.nulls {
            None => vec![1; rows.len()],
            Some(nulls) => {
                let validity = nulls.slice(rows.start, rows.len());
                validity.iter().map(u32::from).collect()
            }
        };
        rle::encode(&levels, 1, out);
    }

    fn record_page_bounds(&mut self, values: &[i64], nulls: usize) {
        match self.numbers.bounds(values) {
            Some((low, high)) => {
                let bytes = |bits: i64| bits.to_le_bytes().to_vec();
                self.index
                    .append(false, bytes(low), bytes(high), nulls as i64);
                let extremes = self
                    .bounds
                    .map_or(vec![low, high], |(a, b)| vec![a, b, low, high]);
                self.bounds = self.numbers.bounds(&extremes);
            }
            None if values.is_empty() => {
                self.index
                    .append(true, Vec::new(), Vec::new(), nulls as i64);
            }
            // A page with only NaN has no bounds.
            None => self.index.to_invalid(),
        }
    }
}
