//! Reads MessagePack item by item.

use super::{ColumnarError, Result};

/// The maximum nesting of maps and arrays.
const DEPTH_MAX: usize = 8;

/// A value, or the beginning of a container with its number of parts.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Item<'a> {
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

impl Item<'_> {
    /// An error that names the expected item.
    pub fn unexpected(self, wanted: &str) -> ColumnarError {
        let found = match self {
            Item::Nil => "nil",
            Item::Boolean(_) => "a boolean",
            Item::Integer(_) | Item::Unsigned(_) => "an integer",
            Item::Float(_) => "a float",
            Item::Text(_) => "a string",
            Item::Bytes(_) => "bytes",
            Item::Array(_) => "an array",
            Item::Map(_) => "a map",
        };
        ColumnarError::new(format!("expected {wanted}, got {found}"))
    }
}

/// A position in a body.
#[derive(Debug, Clone)]
pub struct Reader<'a> {
    bytes: &'a [u8],
}

fn ends_early() -> ColumnarError {
    ColumnarError::new("unexpected end of input")
}

impl<'a> Reader<'a> {
    #[must_use]
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { bytes }
    }

    /// The number of remaining bytes.
    #[must_use]
    pub fn rest(&self) -> usize {
        self.bytes.len()
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8]> {
        let (taken, rest) = self.bytes.split_at_checked(length).ok_or_else(ends_early)?;
        self.bytes = rest;
        Ok(taken)
    }

    fn fixed<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (taken, rest) = self.bytes.split_first_chunk::<N>().ok_or_else(ends_early)?;
        self.bytes = rest;
        Ok(*taken)
    }

    /// Reads a length of `bytes` bytes.
    fn length(&mut self, bytes: usize) -> Result<usize> {
        let taken = self.take(bytes)?.iter();
        Ok(taken.fold(0, |length, byte| length << 8 | usize::from(*byte)))
    }

    /// Rejects an element count that cannot fit into the body, since each takes at least a byte.
    fn parts(&self, count: usize, of_each: usize) -> Result<usize> {
        match count.checked_mul(of_each) {
            Some(bytes) if bytes <= self.bytes.len() => Ok(count),
            _ => Err(ends_early()),
        }
    }

    fn text(&mut self, length: usize) -> Result<Item<'a>> {
        let text = std::str::from_utf8(self.take(length)?);
        text.map(Item::Text)
            .map_err(|_| ColumnarError::new("string is not valid UTF-8"))
    }

    /// The next item.
    ///
    /// # Errors
    /// When the body ends within the item, or the item has an unsupported type.
    pub fn item(&mut self) -> Result<Item<'a>> {
        let [marker] = self.fixed()?;
        Ok(match marker {
            0x00..=0x7f => Item::Integer(i64::from(marker)),
            0x80..=0x8f => Item::Map(self.parts(usize::from(marker & 0x0f), 2)?),
            0x90..=0x9f => Item::Array(self.parts(usize::from(marker & 0x0f), 1)?),
            0xa0..=0xbf => self.text(usize::from(marker & 0x1f))?,
            0xc0 => Item::Nil,
            0xc2 | 0xc3 => Item::Boolean(marker == 0xc3),
            0xc4..=0xc6 => {
                let length = self.length(1 << (marker - 0xc4))?;
                Item::Bytes(self.take(length)?)
            }
            0xca => Item::Float(f64::from(f32::from_be_bytes(self.fixed()?))),
            0xcb => Item::Float(f64::from_be_bytes(self.fixed()?)),
            0xcc => Item::Integer(i64::from(u8::from_be_bytes(self.fixed()?))),
            0xcd => Item::Integer(i64::from(u16::from_be_bytes(self.fixed()?))),
            0xce => Item::Integer(i64::from(u32::from_be_bytes(self.fixed()?))),
            0xcf => {
                let number = u64::from_be_bytes(self.fixed()?);
                i64::try_from(number).map_or(Item::Unsigned(number), Item::Integer)
            }
            0xd0 => Item::Integer(i64::from(i8::from_be_bytes(self.fixed()?))),
            0xd1 => Item::Integer(i64::from(i16::from_be_bytes(self.fixed()?))),
            0xd2 => Item::Integer(i64::from(i32::from_be_bytes(self.fixed()?))),
            0xd3 => Item::Integer(i64::from_be_bytes(self.fixed()?)),
            0xd9..=0xdb => {
                let length = self.length(1 << (marker - 0xd9))?;
                self.text(length)?
            }
            0xdc | 0xdd => {
                let length = self.length(2 << (marker - 0xdc))?;
                Item::Array(self.parts(length, 1)?)
            }
            0xde | 0xdf => {
                let length = self.length(2 << (marker - 0xde))?;
                Item::Map(self.parts(length, 2)?)
            }
            0xe0..=0xff => Item::Integer(i64::from(marker.cast_signed())),
            0xc1 | 0xc7..=0xc9 | 0xd4..=0xd8 => {
                let message = format!("unsupported MessagePack type {marker:#04x}");
                return Err(ColumnarError::new(message));
            }
        })
    }

    /// Reads a text.
    ///
    /// # Errors
    /// When the next item is not a string.
    pub fn text_item(&mut self) -> Result<&'a str> {
        match self.item()? {
            Item::Text(text) => Ok(text),
            other => Err(other.unexpected("a string")),
        }
    }

    /// Reads the beginning of a map, and returns its number of keys.
    ///
    /// # Errors
    /// When the next item is not a map.
    pub fn map(&mut self) -> Result<usize> {
        match self.item()? {
            Item::Map(length) => Ok(length),
            other => Err(other.unexpected("a map")),
        }
    }

    /// Skips a value with all its parts, and returns a reader at its beginning.
    ///
    /// # Errors
    /// When the value is malformed or nested too deeply.
    pub fn skip(&mut self) -> Result<Reader<'a>> {
        let begin = self.clone();
        // The number of remaining parts at each depth.
        let mut open = vec![1_usize];
        while let Some(left) = open.last_mut() {
            let Some(rest) = left.checked_sub(1) else {
                open.pop();
                continue;
            };
            *left = rest;
            let parts = match self.item()? {
                Item::Array(length) => length,
                Item::Map(length) => 2 * length,
                _ => continue,
            };
            if open.len() > DEPTH_MAX {
                return Err(ColumnarError::new("maps and arrays are nested too deeply"));
            }
            open.push(parts);
        }
        Ok(begin)
    }
}
