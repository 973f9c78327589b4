//! Writes a column of 64-bit numbers: its pages, split by series and encoded to compress well, and their index.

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

use super::delta::{self, Widths};
use super::encoding::ZSTD_LEVEL;
use super::hybrid;
use super::pages::{Chunk, DataPage, Pages};
use crate::{long_work, simd};

/// The maximum number of different values in a dictionary.
pub const DICTIONARY_VALUES_MAX: usize = 1 << 16;
/// The levels of zstd that are tried on the first page of a column. If the packed numbers are noise, a thorough search
/// for repetitions finds none and costs bytes.
const ZSTD_LEVELS: [i32; 2] = [ZSTD_LEVEL, 1];

/// The encoding of the numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NumberEncoding {
    Delta(Widths),
    /// The different values once, sorted, and for each row the index of its value.
    Dictionary(Widths),
    /// A dictionary with gaps: each code consists of two digits of one byte each, in the smallest possible base. zstd
    /// compresses bytes, so this suits it better than bit-packed codes. For random values out of 10,000, such as
    /// measurements with two decimals, it needs 13.4 bits per code; codes packed into 14 bits look like random bytes to
    /// it.
    Digits,
}

/// The base of two digits of one byte each.
#[derive(Debug, Clone, Copy)]
struct Base(u32);

impl Base {
    /// The smallest base in which `numbers` codes have two digits.
    fn of(numbers: usize) -> Self {
        Self(numbers.saturating_sub(1).isqrt() as u32 + 1)
    }

    fn code(self, number: u32) -> u32 {
        ((number / self.0) << 8) | (number % self.0)
    }
}

/// The meaning of a number's bits, for the bounds of pages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Signed,
    Unsigned,
    Float,
}

/// A column of 64-bit numbers.
pub struct NumericColumn {
    kind: Kind,
    bits: ScalarBuffer<i64>,
    nulls: Option<NullBuffer>,
    /// Computed on first use.
    distinct: OnceCell<Option<Vec<i64>>>,
}

impl NumericColumn {
    /// Returns `None` if the column has another type.
    #[must_use]
    pub fn of(array: &ArrayRef) -> Option<Self> {
        let whole = |buffer: arrow_buffer::Buffer, length| ScalarBuffer::new(buffer, 0, length);
        let length = array.len();
        let (kind, bits) = match array.data_type() {
            DataType::Int64 => {
                let values = array.as_primitive::<Int64Type>().values();
                (Kind::Signed, values.clone())
            }
            DataType::Timestamp(TimeUnit::Nanosecond, _) => {
                let values = array.as_primitive::<TimestampNanosecondType>().values();
                (Kind::Signed, values.clone())
            }
            DataType::UInt64 => {
                let values = array.as_primitive::<UInt64Type>().values();
                (Kind::Unsigned, whole(values.inner().clone(), length))
            }
            DataType::Float64 => {
                let values = array.as_primitive::<Float64Type>().values();
                (Kind::Float, whole(values.inner().clone(), length))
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

    /// The numbers of some rows, without nulls.
    fn present(&self, rows: &Range<usize>) -> Vec<i64> {
        let bits = &self.bits[rows.clone()];
        match &self.nulls {
            None => bits.to_vec(),
            Some(nulls) => {
                let there = nulls.slice(rows.start, rows.len());
                there.valid_indices().map(|at| bits[at]).collect()
            }
        }
    }

    /// The different values, sorted by their bits; `None` if there are too many.
    #[must_use]
    pub fn distinct(&self) -> Option<&[i64]> {
        self.distinct
            .get_or_init(|| self.find_distinct())
            .as_deref()
    }

    /// Returns true if the column can be written in this encoding.
    #[must_use]
    pub fn allow(&self, encoding: NumberEncoding) -> bool {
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
            let there = self.nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row));
            if there && seen.insert(*bits) && seen.len() > DICTIONARY_VALUES_MAX {
                return None;
            }
        }
        let mut values: Vec<i64> = seen.into_iter().collect();
        values.sort_unstable();
        Some(values)
    }

    /// The lowest and highest of some values; `None` if none of them can be ordered.
    fn bounds(&self, bits: &[i64]) -> Option<(i64, i64)> {
        match self.kind {
            Kind::Signed => simd::bounds(bits),
            Kind::Unsigned => {
                let (low, high) = bits.iter().fold((u64::MAX, 0), |(low, high), at| {
                    (low.min(*at as u64), high.max(*at as u64))
                });
                (!bits.is_empty()).then_some((low as i64, high as i64))
            }
            Kind::Float => {
                let (mut low, mut high) = (f64::INFINITY, f64::NEG_INFINITY);
                let mut any = false;
                for value in bits.iter().map(|bits| f64::from_bits(*bits as u64)) {
                    any |= !value.is_nan();
                    low = low.min(value);
                    high = high.max(value);
                }
                // Zeros compare equal regardless of sign, so the bounds include both.
                let low = if low == 0.0 { -0.0 } else { low };
                let high = if high == 0.0 { 0.0 } else { high };
                any.then_some((low.to_bits() as i64, high.to_bits() as i64))
            }
        }
    }

    fn statistics(&self, low: i64, high: i64, nulls: u64) -> Statistics {
        match self.kind {
            Kind::Signed | Kind::Unsigned => {
                let (low, high) = (Some(low), Some(high));
                Statistics::int64(low, high, None, Some(nulls), false)
            }
            Kind::Float => {
                let value = |bits: i64| Some(f64::from_bits(bits as u64));
                Statistics::double(value(low), value(high), None, Some(nulls), false)
            }
        }
    }

    fn physical(&self) -> Type {
        match self.kind {
            Kind::Float => Type::DOUBLE,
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
) -> Result<Chunk, ParquetError> {
    let mut chunk = ChunkWriter {
        numbers,
        pages: Pages::default(),
        compressors: ZSTD_LEVELS
            .iter()
            .map(|level| Compressor::new(*level))
            .collect::<Result<_, _>>()?,
        nullable: column.max_def_level() > 0,
        index: ColumnIndexBuilder::new(numbers.physical()),
        bounds: None,
        nulls: 0,
    };
    let packing = match encoding {
        NumberEncoding::Delta(widths) => Packing::Delta(widths),
        _ => Packing::Codes(chunk.dictionary(encoding)?),
    };
    for rows in pages {
        long_work::yield_if_due();
        chunk.page(rows, &packing)?;
    }
    let statistics = chunk
        .bounds
        .map(|(low, high)| numbers.statistics(low, high, chunk.nulls));
    chunk.pages.close(column, chunk.index, statistics)
}

/// The next width at which codes do not cross the borders of bytes or half-bytes.
fn aligned(width: usize) -> usize {
    match width {
        3 => 4,
        5..=7 => 8,
        9..=15 => 16,
        _ => width,
    }
}

/// The code of each value, and the width of a code in bits.
struct Codes {
    of: HashMap<i64, u32, foldhash::fast::RandomState>,
    width: usize,
}

/// The packing of a page's values.
enum Packing {
    Delta(Widths),
    Codes(Codes),
}

struct ChunkWriter<'a> {
    numbers: &'a NumericColumn,
    pages: Pages,
    /// One for each level to choose from; only one remains after the choice.
    compressors: Vec<Compressor<'static>>,
    nullable: bool,
    index: ColumnIndexBuilder,
    bounds: Option<(i64, i64)>,
    nulls: u64,
}

impl ChunkWriter<'_> {
    fn dictionary(&mut self, encoding: NumberEncoding) -> Result<Codes, ParquetError> {
        let Some(values) = self.numbers.distinct() else {
            return Err(ParquetError::General(
                "too many values for a dictionary".into(),
            ));
        };
        let last = values.len().saturating_sub(1);
        let exact = (usize::BITS - last.leading_zeros()).max(1) as usize;
        let (base, width) = match encoding {
            NumberEncoding::Digits => (Some(Base::of(values.len())), 16),
            NumberEncoding::Dictionary(Widths::Aligned) => (None, aligned(exact)),
            _ => (None, exact),
        };
        let code = |number: u32| base.map_or(number, |base| base.code(number));
        let mut entries = vec![0; code(last as u32) as usize + 1];
        for (number, value) in (0..).zip(values) {
            entries[code(number) as usize] = *value;
        }
        let plain: Vec<u8> = entries.iter().flat_map(|bits| bits.to_le_bytes()).collect();
        self.pages.dictionary(&plain, entries.len())?;
        let codes = (0..).zip(values);
        Ok(Codes {
            of: codes
                .map(|(number, value)| (*value, code(number)))
                .collect(),
            width,
        })
    }

    fn page(&mut self, rows: &Range<usize>, packing: &Packing) -> Result<(), ParquetError> {
        let values = self.numbers.present(rows);
        let mut levels = Vec::new();
        if self.nullable {
            self.levels(rows, &mut levels);
        }
        let mut plain = Vec::new();
        match packing {
            Packing::Codes(codes) => {
                let numbers: Option<Vec<u32>> = values
                    .iter()
                    .map(|value| codes.of.get(value).copied())
                    .collect();
                let numbers = numbers.ok_or_else(|| {
                    ParquetError::General("a value is not in the dictionary".into())
                })?;
                plain.push(codes.width as u8);
                hybrid::encode(&numbers, codes.width, &mut plain);
            }
            Packing::Delta(widths) => delta::encode(&values, *widths, &mut plain),
        }
        let packed = self.compress(&plain)?;
        let nulls = rows.len() - values.len();
        self.pages.data(&DataPage {
            rows: rows.len(),
            nulls,
            encoding: match packing {
                Packing::Codes(_) => Encoding::RLE_DICTIONARY,
                Packing::Delta(_) => Encoding::DELTA_BINARY_PACKED,
            },
            levels: &levels,
            plain: &plain,
            packed: &packed,
        })?;
        self.nulls += nulls as u64;
        self.bounds_of_page(&values, nulls);
        Ok(())
    }

    /// Compresses with the level that makes the first page smallest.
    fn compress(&mut self, plain: &[u8]) -> Result<Vec<u8>, ParquetError> {
        let mut best: Option<(usize, Vec<u8>)> = None;
        for (at, compressor) in self.compressors.iter_mut().enumerate() {
            let packed = compressor.compress(plain)?;
            if best
                .as_ref()
                .is_none_or(|(_, least)| packed.len() < least.len())
            {
                best = Some((at, packed));
            }
        }
        let (at, packed) = best.unwrap_or_default();
        if self.compressors.len() > 1 {
            self.compressors = vec![self.compressors.swap_remove(at)];
        }
        Ok(packed)
    }

    /// Appends one bit per row, which tells whether it has a value.
    fn levels(&self, rows: &Range<usize>, out: &mut Vec<u8>) {
        let levels: Vec<u32> = match &self.numbers.nulls {
            None => vec![1; rows.len()],
            Some(nulls) => {
                let there = nulls.slice(rows.start, rows.len());
                there.iter().map(u32::from).collect()
            }
        };
        hybrid::encode(&levels, 1, out);
    }

    fn bounds_of_page(&mut self, values: &[i64], nulls: usize) {
        match self.numbers.bounds(values) {
            Some((low, high)) => {
                let bytes = |bits: i64| bits.to_le_bytes().to_vec();
                self.index
                    .append(false, bytes(low), bytes(high), nulls as i64);
                let known = self
                    .bounds
                    .map_or(vec![low, high], |(a, b)| vec![a, b, low, high]);
                self.bounds = self.numbers.bounds(&known);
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
