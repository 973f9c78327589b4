//! Writes a column of 64-bit numbers and its page index. Pages are split by series and encoded to compress well.

use std::cell::OnceCell;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, TimestampNanosecondType, UInt64Type};
use arrow_array::{Array, ArrayRef};
use arrow_buffer::{Buffer, ScalarBuffer};
use arrow_schema::{DataType, TimeUnit};
use hashbrown::HashMap;
use parquet::basic::{Encoding, Type};
use parquet::errors::ParquetError;
use parquet::file::metadata::ColumnIndexBuilder;
use parquet::file::statistics::Statistics;

use super::delta::{self, BitWidths};
use super::page_writer::{ChunkLayout, ChunkPageWriter, EncodedChunk};
use super::rle;
use crate::{long_work, simd};

/// The maximum number of distinct values in a dictionary.
pub const MAX_DICTIONARY_VALUES: usize = 1 << 16;
/// A dictionary is not tried if it would hold a larger share of the values, since it would only repeat them.
const MAX_DISTINCT_PERCENT: usize = 95;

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
    /// The first bytes of all values, then their second bytes, and so on.
    SplitBytes,
    Plain,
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

/// How the bits of a number are interpreted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NumberKind {
    Time,
    Signed,
    Unsigned,
    Float,
}

/// The values of a column of 64-bit numbers, without its nulls.
pub struct NumericColumn {
    kind: NumberKind,
    bits: ScalarBuffer<i64>,
    /// Computed on first use; `None` if there are too many distinct values.
    dictionary: OnceCell<Option<Dictionary>>,
}

/// The distinct values of a column.
struct Dictionary {
    /// Sorted by their bits.
    values: Vec<i64>,
    /// The position of each value.
    numbers: HashMap<i64, u32, foldhash::fast::RandomState>,
}

impl Dictionary {
    fn new(bits: &[i64]) -> Option<Self> {
        let max_values = (bits.len() * MAX_DISTINCT_PERCENT / 100).min(MAX_DICTIONARY_VALUES);
        let mut numbers: HashMap<i64, u32, _> = HashMap::default();
        for run in bits.chunk_by(|a, b| a == b) {
            if numbers.insert(run[0], 0).is_none() && numbers.len() > max_values {
                return None;
            }
        }

        let mut values: Vec<i64> = numbers.keys().copied().collect();
        values.sort_unstable();
        for (number, value) in (0..).zip(&values) {
            numbers.insert(*value, number);
        }
        Some(Self { values, numbers })
    }
}

impl NumericColumn {
    /// Takes an array without nulls. Returns `None` if it has another type.
    #[must_use]
    pub fn from_array(array: &ArrayRef) -> Option<Self> {
        debug_assert_eq!(array.null_count(), 0);
        let (kind, bytes): (NumberKind, &Buffer) = match array.data_type() {
            DataType::Int64 => {
                let values = array.as_primitive::<Int64Type>().values();
                (NumberKind::Signed, values.inner())
            }
            DataType::Timestamp(TimeUnit::Nanosecond, _) => {
                let values = array.as_primitive::<TimestampNanosecondType>().values();
                (NumberKind::Time, values.inner())
            }
            DataType::UInt64 => {
                let values = array.as_primitive::<UInt64Type>().values();
                (NumberKind::Unsigned, values.inner())
            }
            DataType::Float64 => {
                let values = array.as_primitive::<Float64Type>().values();
                (NumberKind::Float, values.inner())
            }
            _ => return None,
        };

        Some(Self {
            kind,
            bits: ScalarBuffer::new(bytes.clone(), 0, array.len()),
            dictionary: OnceCell::new(),
        })
    }

    #[must_use]
    pub fn is_time(&self) -> bool {
        self.kind == NumberKind::Time
    }

    #[must_use]
    pub fn is_float(&self) -> bool {
        self.kind == NumberKind::Float
    }

    fn dictionary(&self) -> Option<&Dictionary> {
        self.dictionary
            .get_or_init(|| Dictionary::new(&self.bits))
            .as_ref()
    }

    /// Returns false if the column cannot be written in this encoding, or if a simpler one is as good.
    #[must_use]
    pub fn suits(&self, encoding: NumberEncoding) -> bool {
        let distinct_count = || self.dictionary().map(|it| it.values.len());
        match encoding {
            NumberEncoding::Delta(_) | NumberEncoding::SplitBytes | NumberEncoding::Plain => true,
            NumberEncoding::Dictionary(BitWidths::Exact) => {
                distinct_count().is_some_and(|count| count > 0)
            }
            NumberEncoding::Dictionary(BitWidths::Aligned) => distinct_count()
                .map(rle::code_width)
                .is_some_and(|width| aligned_width(width) > width),
            // With fewer values, one byte is enough.
            NumberEncoding::Digits => distinct_count().is_some_and(|count| count > 256),
        }
    }

    /// The lowest and highest of the given values; `None` if none of them can be ordered.
    fn bounds(&self, bits: &[i64]) -> Option<(i64, i64)> {
        match self.kind {
            NumberKind::Time | NumberKind::Signed => simd::bounds(bits),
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

    fn statistics(&self, bounds: Option<(i64, i64)>, nulls: u64) -> Statistics {
        let (low, high) = bounds.unzip();
        if self.is_float() {
            let float = |bits: i64| f64::from_bits(bits as u64);
            Statistics::double(low.map(float), high.map(float), None, Some(nulls), false)
        } else {
            Statistics::int64(low, high, None, Some(nulls), false)
        }
    }

    fn physical_type(&self) -> Type {
        if self.is_float() {
            Type::DOUBLE
        } else {
            Type::INT64
        }
    }
}

/// Writes the column.
///
/// # Errors
/// When zstd fails, a page is too large for the format, or there are too many values for a dictionary.
pub fn write(
    layout: &ChunkLayout<'_>,
    numbers: &NumericColumn,
    encoding: NumberEncoding,
) -> Result<EncodedChunk, ParquetError> {
    let mut pages = ChunkPageWriter::new(layout);
    let encoder = match encoding {
        NumberEncoding::Delta(widths) => PageEncoder::Delta(widths),
        NumberEncoding::SplitBytes => PageEncoder::SplitBytes,
        NumberEncoding::Plain => PageEncoder::Plain,
        NumberEncoding::Dictionary(_) | NumberEncoding::Digits => {
            PageEncoder::Codes(write_dictionary(&mut pages, numbers, encoding)?)
        }
    };

    let mut index = ColumnIndexBuilder::new(numbers.physical_type());
    let mut extremes = Vec::new();
    for page in &layout.pages {
        long_work::yield_if_due();
        let values = &numbers.bits[page.values.clone()];
        let (encoding, plain) = encoder.encode(values);
        pages.write_data_page(page, encoding, &plain)?;

        let nulls = page.null_count() as i64;
        match numbers.bounds(values) {
            Some((low, high)) => {
                index.append(false, plain_bytes(&[low]), plain_bytes(&[high]), nulls);
                extremes.extend([low, high]);
            }
            None if values.is_empty() => index.append(true, Vec::new(), Vec::new(), nulls),
            // A page with only NaN has no bounds.
            None => index.to_invalid(),
        }
    }

    let statistics = numbers.statistics(numbers.bounds(&extremes), layout.null_count());
    pages.close(index, Some(statistics))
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
struct DictionaryCodes<'a> {
    dictionary: &'a Dictionary,
    /// By the position of the value in the dictionary.
    codes: Vec<u32>,
    width: usize,
}

fn write_dictionary<'a>(
    pages: &mut ChunkPageWriter<'_>,
    numbers: &'a NumericColumn,
    encoding: NumberEncoding,
) -> Result<DictionaryCodes<'a>, ParquetError> {
    let Some(dictionary) = numbers.dictionary() else {
        let message = "too many values for a dictionary";
        return Err(ParquetError::General(message.into()));
    };
    let count = dictionary.values.len();
    let (base, width) = match encoding {
        NumberEncoding::Digits => (Some(DigitBase::for_count(count)), 16),
        NumberEncoding::Dictionary(BitWidths::Aligned) => {
            (None, aligned_width(rle::code_width(count)))
        }
        _ => (None, rle::code_width(count)),
    };
    let codes: Vec<u32> = (0..count as u32)
        .map(|number| base.map_or(number, |base| base.code(number)))
        .collect();

    let mut entries = vec![0; codes.last().map_or(0, |code| *code as usize) + 1];
    for (code, value) in codes.iter().zip(&dictionary.values) {
        entries[*code as usize] = *value;
    }
    pages.write_dictionary(&plain_bytes(&entries), entries.len())?;

    Ok(DictionaryCodes {
        dictionary,
        codes,
        width,
    })
}

/// The encoder for a page's values.
enum PageEncoder<'a> {
    Delta(BitWidths),
    Codes(DictionaryCodes<'a>),
    SplitBytes,
    Plain,
}

impl PageEncoder<'_> {
    fn encode(&self, values: &[i64]) -> (Encoding, Vec<u8>) {
        match self {
            PageEncoder::Delta(widths) => {
                let mut plain = Vec::new();
                delta::encode(values, *widths, &mut plain);
                (Encoding::DELTA_BINARY_PACKED, plain)
            }
            PageEncoder::Codes(codes) => (Encoding::RLE_DICTIONARY, codes.encode(values)),
            PageEncoder::SplitBytes => (Encoding::BYTE_STREAM_SPLIT, split_bytes(values)),
            PageEncoder::Plain => (Encoding::PLAIN, plain_bytes(values)),
        }
    }
}

impl DictionaryCodes<'_> {
    fn encode(&self, values: &[i64]) -> Vec<u8> {
        let mut codes = Vec::with_capacity(values.len());
        for run in values.chunk_by(|a, b| a == b) {
            // The dictionary was made from these values.
            let code = self.codes[self.dictionary.numbers[&run[0]] as usize];
            codes.extend(std::iter::repeat_n(code, run.len()));
        }

        let mut plain = vec![self.width as u8];
        rle::encode(&codes, self.width, &mut plain);
        plain
    }
}

fn plain_bytes(values: &[i64]) -> Vec<u8> {
    let bytes: Vec<[u8; 8]> = values.iter().map(|bits| bits.to_le_bytes()).collect();
    bytes.into_flattened()
}

fn split_bytes(values: &[i64]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(values.len() * 8);
    for shift in (0..64).step_by(8) {
        bytes.extend(values.iter().map(|bits| (bits >> shift) as u8));
    }
    bytes
}
