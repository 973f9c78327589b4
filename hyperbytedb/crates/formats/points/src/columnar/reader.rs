//! Reads MessagePack item by item.

use super::{ColumnarError, Result};

/// The maximum nesting of maps and arrays.
const MAX_DEPTH: usize = 8;

/// A scalar value, or the header of an array or map with its length.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum MsgpackItem<'a> {
    Nil,
    Boolean(bool),
    Integer(i64),
    /// Only for values above the largest signed integer.
    Unsigned(u64),
    Float(f64),
    Text(&'a str),
    Bytes(&'a [u8]),
    Array(usize),
    /// The number of pairs of keys and values.
    Map(usize),
}

impl MsgpackItem<'_> {
    /// An error that names the expected item.
    pub fn unexpected(self, expected: &str) -> ColumnarError {
        let actual = match self {
            MsgpackItem::Nil => "nil",
            MsgpackItem::Boolean(_) => "a boolean",
            MsgpackItem::Integer(_) | MsgpackItem::Unsigned(_) => "an integer",
            MsgpackItem::Float(_) => "a float",
            MsgpackItem::Text(_) => "a string",
            MsgpackItem::Bytes(_) => "bytes",
            MsgpackItem::Array(_) => "an array",
            MsgpackItem::Map(_) => "a map",
        };
        ColumnarError::new(format!("expected {expected}, got {actual}"))
    }
}

/// A cursor over a MessagePack body.
#[derive(Debug, Clone)]
pub struct MsgpackReader<'a> {
    bytes: &'a [u8],
}

fn truncated_error() -> ColumnarError {
    ColumnarError::new("unexpected end of input")
}

impl<'a> MsgpackReader<'a> {
    #[must_use]
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { bytes }
    }

    /// The number of remaining bytes.
    #[must_use]
    pub fn remaining(&self) -> usize {
        self.bytes.len()
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8]> {
        let (head, rest) = self
            .bytes
            .split_at_checked(length)
            .ok_or_else(truncated_error)?;
        self.bytes = rest;
        Ok(head)
    }

    fn take_array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (head, rest) = self
            .bytes
            .split_first_chunk::<N>()
            .ok_or_else(truncated_error)?;
        self.bytes = rest;
        Ok(*head)
    }

    /// Reads a big-endian length that is `width` bytes long.
    fn read_length(&mut self, width: usize) -> Result<usize> {
        let length_bytes = self.take(width)?.iter();
        Ok(length_bytes.fold(0, |length, byte| length << 8 | usize::from(*byte)))
    }

    /// Rejects an element count that cannot fit into the body, since each takes at least a byte.
    fn check_count(&self, count: usize, min_bytes_each: usize) -> Result<usize> {
        match count.checked_mul(min_bytes_each) {
            Some(bytes) if bytes <= self.bytes.len() => Ok(count),
            _ => Err(truncated_error()),
        }
    }

    fn read_text(&mut self, length: usize) -> Result<MsgpackItem<'a>> {
        let text = std::str::from_utf8(self.take(length)?);
        text.map(MsgpackItem::Text)
            .map_err(|_| ColumnarError::new("string is not valid UTF-8"))
    }

    /// Reads the next item.
    ///
    /// # Errors
    /// When the body ends within the item, or the item has an unsupported type.
    pub fn read_item(&mut self) -> Result<MsgpackItem<'a>> {
        let [marker] = self.take_array()?;
        Ok(match marker {
            0x00..=0x7f => MsgpackItem::Integer(i64::from(marker)),
            0x80..=0x8f => MsgpackItem::Map(self.check_count(usize::from(marker & 0x0f), 2)?),
            0x90..=0x9f => MsgpackItem::Array(self.check_count(usize::from(marker & 0x0f), 1)?),
            0xa0..=0xbf => self.read_text(usize::from(marker & 0x1f))?,
            0xc0 => MsgpackItem::Nil,
            0xc2 | 0xc3 => MsgpackItem::Boolean(marker == 0xc3),
            0xc4..=0xc6 => {
                let length = self.read_length(1 << (marker - 0xc4))?;
                MsgpackItem::Bytes(self.take(length)?)
            }
            0xca => MsgpackItem::Float(f64::from(f32::from_be_bytes(self.take_array()?))),
            0xcb => MsgpackItem::Float(f64::from_be_bytes(self.take_array()?)),
            0xcc => MsgpackItem::Integer(i64::from(u8::from_be_bytes(self.take_array()?))),
            0xcd => MsgpackItem::Integer(i64::from(u16::from_be_bytes(self.take_array()?))),
            0xce => MsgpackItem::Integer(i64::from(u32::from_be_bytes(self.take_array()?))),
            0xcf => {
                let number = u64::from_be_bytes(self.take_array()?);
                i64::try_from(number).map_or(MsgpackItem::Unsigned(number), MsgpackItem::Integer)
            }
            0xd0 => MsgpackItem::Integer(i64::from(i8::from_be_bytes(self.take_array()?))),
            0xd1 => MsgpackItem::Integer(i64::from(i16::from_be_bytes(self.take_array()?))),
            0xd2 => MsgpackItem::Integer(i64::from(i32::from_be_bytes(self.take_array()?))),
            0xd3 => MsgpackItem::Integer(i64::from_be_bytes(self.take_array()?)),
            0xd9..=0xdb => {
                let length = self.read_length(1 << (marker - 0xd9))?;
                self.read_text(length)?
            }
            0xdc | 0xdd => {
                let length = self.read_length(2 << (marker - 0xdc))?;
                MsgpackItem::Array(self.check_count(length, 1)?)
            }
            0xde | 0xdf => {
                let length = self.read_length(2 << (marker - 0xde))?;
                MsgpackItem::Map(self.check_count(length, 2)?)
            }
            0xe0..=0xff => MsgpackItem::Integer(i64::from(marker.cast_signed())),
            0xc1 | 0xc7..=0xc9 | 0xd4..=0xd8 => {
                let message = format!("unsupported MessagePack type {marker:#04x}");
                return Err(ColumnarError::new(message));
            }
        })
    }

    /// Reads a string.
    ///
    /// # Errors
    /// When the next item is not a string.
    pub fn read_string(&mut self) -> Result<&'a str> {
        match self.read_item()? {
            MsgpackItem::Text(text) => Ok(text),
            other => Err(other.unexpected("a string")),
        }
    }

    /// Reads a map header and returns the number of keys.
    ///
    /// # Errors
    /// When the next item is not a map.
    pub fn read_map_len(&mut self) -> Result<usize> {
        match self.read_item()? {
            MsgpackItem::Map(length) => Ok(length),
            other => Err(other.unexpected("a map")),
        }
    }

    /// Skips a value, including nested values, and returns a reader positioned at its start.
    ///
    /// # Errors
    /// When the value is malformed or nested too deeply.
    pub fn skip(&mut self) -> Result<MsgpackReader<'a>> {
        let start = self.clone();
        // The number of remaining elements at each depth.
        let mut remaining_per_level = vec![1_usize];
        while let Some(remaining) = remaining_per_level.last_mut() {
            let Some(decremented) = remaining.checked_sub(1) else {
                remaining_per_level.pop();
                continue;
            };
            *remaining = decremented;
            let child_count = match self.read_item()? {
                MsgpackItem::Array(length) => length,
                MsgpackItem::Map(length) => 2 * length,
                _ => continue,
            };
            if remaining_per_level.len() > MAX_DEPTH {
                return Err(ColumnarError::new("maps and arrays are nested too deeply"));
            }
            remaining_per_level.push(child_count);
        }
        Ok(start)
    }
}
