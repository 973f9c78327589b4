//! The binary form of values, which the undo file and the temporary file share.

use correction_protocol::Content;
use points::varint::{push_varint, take_varint, unzigzag, zigzag};

/// The fastest level, since planning waits for it.
pub const ZSTD_LEVEL: i32 = 1;

const ABSENT: u8 = 0;
const FLOAT: u8 = 1;
const INTEGER: u8 = 2;
const UNSIGNED: u8 = 3;
const FALSE: u8 = 4;
const TRUE: u8 = 5;
const STRING: u8 = 6;
/// The last content that was not absent, once more. A move has each content twice.
const REPEATED: u8 = 7;

#[derive(Debug, Default)]
pub struct Encoder {
    pub bytes: Vec<u8>,
    last_time: i64,
    last_content: Option<Content>,
}

impl Encoder {
    pub fn number(&mut self, number: u64) {
        push_varint(&mut self.bytes, number);
    }

    pub fn count(&mut self, count: usize) {
        self.number(count as u64);
    }

    pub fn text(&mut self, text: &str) {
        self.count(text.len());
        self.bytes.extend_from_slice(text.as_bytes());
    }

    pub fn time(&mut self, time: i64) {
        self.number(zigzag(time.wrapping_sub(self.last_time)));
        self.last_time = time;
    }

    pub fn content(&mut self, content: Option<&Content>) {
        let Some(content) = content else {
            return self.bytes.push(ABSENT);
        };
        if self.last_content.as_ref() == Some(content) {
            return self.bytes.push(REPEATED);
        }

        match content {
            Content::Float(value) => {
                self.bytes.push(FLOAT);
                self.bytes.extend_from_slice(&value.to_le_bytes());
            }
            Content::Integer(value) => {
                self.bytes.push(INTEGER);
                self.number(zigzag(*value));
            }
            Content::Unsigned(value) => {
                self.bytes.push(UNSIGNED);
                self.number(*value);
            }
            Content::Boolean(false) => self.bytes.push(FALSE),
            Content::Boolean(true) => self.bytes.push(TRUE),
            Content::String(text) => {
                self.bytes.push(STRING);
                self.text(text);
            }
        }
        self.last_content = Some(content.clone());
    }
}

/// Reads what an [`Encoder`] has written. Each method returns `None` for bytes that no encoder writes.
#[derive(Debug, Default)]
pub struct Decoder {
    bytes: Vec<u8>,
    offset: usize,
    last_time: i64,
    last_content: Option<Content>,
}

impl Decoder {
    pub fn new(bytes: Vec<u8>) -> Self {
        Self {
            bytes,
            ..Self::default()
        }
    }

    pub fn is_at_end(&self) -> bool {
        self.offset == self.bytes.len()
    }

    fn take(&mut self, length: usize) -> Option<&[u8]> {
        let taken = self.bytes[self.offset..].get(..length)?;
        self.offset += length;
        Some(taken)
    }

    pub fn number(&mut self) -> Option<u64> {
        let mut rest = &self.bytes[self.offset..];
        let number = take_varint(&mut rest)?;
        self.offset = self.bytes.len() - rest.len();
        Some(number)
    }

    pub fn count(&mut self) -> Option<usize> {
        self.number()?.try_into().ok()
    }

    pub fn text(&mut self) -> Option<String> {
        let length = self.count()?;
        String::from_utf8(self.take(length)?.to_vec()).ok()
    }

    pub fn time(&mut self) -> Option<i64> {
        let step = unzigzag(self.number()?);
        self.last_time = self.last_time.wrapping_add(step);
        Some(self.last_time)
    }

    /// `Some(None)` is an absent value.
    pub fn content(&mut self) -> Option<Option<Content>> {
        let kind = self.take(1)?[0];
        let content = match kind {
            ABSENT => return Some(None),
            REPEATED => return self.last_content.clone().map(Some),
            FLOAT => Content::Float(f64::from_le_bytes(self.take(8)?.try_into().ok()?)),
            INTEGER => Content::Integer(unzigzag(self.number()?)),
            UNSIGNED => Content::Unsigned(self.number()?),
            FALSE => Content::Boolean(false),
            TRUE => Content::Boolean(true),
            STRING => Content::String(self.text()?),
            _ => return None,
        };
        self.last_content = Some(content.clone());
        Some(Some(content))
    }

    /// Reads a count, and then so many items.
    pub fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        (0..self.count()?).map(|_| item(self)).collect()
    }
}

/// Numbers things in the order of their first appearance.
#[derive(Debug)]
pub struct Numbering<T> {
    pub items: Vec<T>,
    indexes: foldhash::HashMap<T, usize>,
}

impl<T> Default for Numbering<T> {
    fn default() -> Self {
        Self {
            items: Vec::new(),
            indexes: foldhash::HashMap::default(),
        }
    }
}

impl<T: Clone + Eq + std::hash::Hash> Numbering<T> {
    pub fn index(&mut self, item: &T) -> usize {
        if let Some(&index) = self.indexes.get(item) {
            return index;
        }

        self.indexes.insert(item.clone(), self.items.len());
        self.items.push(item.clone());
        self.items.len() - 1
    }

    pub fn find(&self, item: &T) -> Option<usize> {
        self.indexes.get(item).copied()
    }
}
