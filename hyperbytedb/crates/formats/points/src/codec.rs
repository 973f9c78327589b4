//! The encoding of a batch in the write-ahead log and in replication.
//!
//! # Format, version 1
//!
//! All fixed-width numbers are little-endian. `varint` is LEB128: seven bits a
//! byte, lowest first, the high bit set on all but the last byte. `zigzag` is a
//! varint of `(n << 1) ^ (n >> 63)`. `text` is a varint length and that many
//! bytes of UTF-8. `bits(n)` are n bits in `ceil(n / 8)` bytes, lowest first,
//! the unused ones zero.
//!
//! ```text
//! batch   = 0x01 varint(tables) table*
//! table   = text(measurement) varint(rows)
//!           unit:u8 integers(rows)            times, divided by the unit:
//!                                             0 = 1, 1 = 10^3, 2 = 10^6, 3 = 10^9 ns
//!           varint(series) tagset*
//!           indexes                           the series of each row
//!           varint(columns) column*
//! tagset  = varint(tags) tag*
//! tag     = 0                                 equal to the tag at the same index
//!                                             of the previous tag set
//!         | 1 text(value)                     only its key is equal
//!         | 2 text(key) text(value)
//! indexes = 0                                 row number modulo number of series
//!         | 1 u8*rows | 2 u16*rows | 4 u32*rows
//! column  = text(name) type:u8 presence values
//! type    = 0 float | 1 integer | 2 unsigned | 3 string | 4 boolean
//! presence = 0                                every row has the field
//!         | 1 bits(rows)                      set: the row has it
//! values  = for the n rows that have the field, by type:
//!   float    0 f64*n | 1 integers(n)          all are whole numbers
//!   integer  integers(n)
//!   unsigned integers(n)                      the same 64 bits, taken as signed
//!   string   integers(n) bytes                the lengths, then all strings
//!   boolean  bits(n)
//! integers(n) =
//!     w zigzag(min) uW*n                      w = 1, 2, 4: offsets from the minimum,
//!                                             w bytes each
//!   | 8 i64*n
//!   | 9 zigzag*n                              wrapping deltas from the previous
//!                                             value, starting from 0
//! ```
//!
//! Every row takes at least one byte, and every absent value one bit. Markers 0 and 1 copy tags from the previous set;
//! at each such marker, the total bytes copied must not exceed [`REPEAT_LIMIT`] times the bytes encoded so far. A
//! decoder's memory use is therefore bounded by a multiple of the encoding's length, even for hostile input.

mod byte_reader;
mod integers;
mod read;
mod write;

#[cfg(test)]
mod tests;

use thiserror::Error;

use crate::batch::Batch;
use crate::varint::push_varint;
use byte_reader::ByteReader;
use integers::{put_integers, read_integers};
use read::read_table;
use write::put_table;

const VERSION: u8 = 1;

/// The possible units of times, in nanoseconds.
const TIME_UNITS: [i64; 4] = [1, 1_000, 1_000_000, 1_000_000_000];

/// The maximum number of tag bytes that may be copied from previous tag sets, per byte of the encoding.
pub const REPEAT_LIMIT: usize = 64;

/// The error for bytes that are not an encoded batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum CodecError {
    #[error("the batch is truncated")]
    Truncated,
    #[error("{0} trailing bytes after the batch")]
    TrailingBytes(usize),
    #[error("unsupported batch format version {0}")]
    UnsupportedVersion(u8),
    #[error("the batch has an unknown {kind} {code}")]
    UnknownCode { kind: &'static str, code: u8 },
    #[error("a number in the batch is out of range")]
    NumberOutOfRange,
    #[error("a string in the batch is not valid UTF-8")]
    InvalidUtf8,
    #[error("a row in the batch has an invalid series index")]
    InvalidSeriesIndex,
    #[error("the batch repeats more tags than its length allows")]
    TooManyRepeatedTags,
}

/// Encodes numbers with the most compact of the batch format's integer encodings.
pub fn encode_numbers(numbers: &[u64]) -> Vec<u8> {
    let signed: Vec<i64> = numbers.iter().map(|number| number.cast_signed()).collect();
    let mut out = Vec::new();
    put_integers(&mut out, &signed);
    out
}

/// Reads `count` numbers, and returns the bytes after them.
///
/// # Errors
/// When the bytes are not an encoding of `count` numbers.
pub fn decode_numbers(bytes: &[u8], count: usize) -> Result<(Vec<u64>, &[u8]), CodecError> {
    let mut reader = ByteReader::new(bytes);
    let signed = read_integers(&mut reader, count)?;
    let numbers = signed.into_iter().map(i64::cast_unsigned);
    Ok((
        numbers.collect(),
        &bytes[bytes.len() - reader.remaining()..],
    ))
}

impl Batch {
    /// Encodes the batch. Each column must have as many values as its table has rows; the values of absent rows are not
    /// kept.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.estimated_encoded_len());
        out.push(VERSION);
        push_varint(&mut out, self.tables.len() as u64);
        for table in &self.tables {
            put_table(&mut out, table);
        }
        out
    }

    /// Decodes a batch. Absent rows get the default value of their type.
    pub fn decode(bytes: &[u8]) -> Result<Batch, CodecError> {
        let mut reader = ByteReader::new(bytes);
        match reader.byte()? {
            VERSION => {}
            other => return Err(CodecError::UnsupportedVersion(other)),
        }
        let mut tables = Vec::new();
        for _ in 0..reader.varint()? {
            tables.push(read_table(&mut reader)?);
        }
        match reader.remaining() {
            0 => Ok(Batch { tables }),
            remaining => Err(CodecError::TrailingBytes(remaining)),
        }
    }

    /// An estimate of the encoding's length, which avoids most reallocations.
    fn estimated_encoded_len(&self) -> usize {
        let cells: usize = self
            .tables
            .iter()
            .map(|table| table.rows() * (table.fields.len() + 2) + 64 * table.series.len())
            .sum();
        64 + 4 * cells
    }
}
