//! The index of a TSM file, read key by key: it may be larger than the memory.

use std::fs::File;

use super::{MAGIC, TsmFile};
use crate::read_ahead::ReadAhead;
use crate::{Damage, FieldType, Reason};

/// The maximum number of entries of one key that are in memory at a time.
const ENTRIES: u16 = 256;

/// Where a block is, and what its first and last times are.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry {
    pub min: i64,
    pub max: i64,
    pub offset: u64,
    pub size: u32,
}

impl Entry {
    pub const SIZE: usize = 28;

    pub fn read_all(bytes: &[u8]) -> impl Iterator<Item = Self> {
        let word = |entry: &[u8; Self::SIZE], at: usize| {
            u64::from_be_bytes(std::array::from_fn(|index| entry[at + index]))
        };
        bytes.as_chunks().0.iter().map(move |entry| Self {
            min: word(entry, 0) as i64,
            max: word(entry, 8) as i64,
            offset: word(entry, 16),
            // Its last four bytes are the lower half of this word.
            size: word(entry, 20) as u32,
        })
    }
}

/// A cursor over the index.
#[derive(Debug)]
pub(crate) struct Index {
    window: ReadAhead,
    key: Vec<u8>,
    field_type: Option<FieldType>,
    entries: Vec<Entry>,
    /// Where entries that are not in `entries` start, and how many there are.
    others: (u64, u16),
    /// Where the current key starts, where the next one does, and where the last one ends.
    start: u64,
    next: u64,
    end: u64,
    /// The [`weight`] of the blocks that no entry has claimed yet.
    unclaimed: u64,
}

/// The index has no checksum, but blocks fill the file without gaps. The weights of adjacent ranges add up to that of
/// their union, in any order, so an entry that is lost or points at another block leaves a remainder.
fn weight(start: u64, length: u64) -> u64 {
    let end = start.wrapping_add(length);
    end.wrapping_mul(end)
        .wrapping_sub(start.wrapping_mul(start))
}

impl Index {
    pub fn new(start: u64, end: u64) -> Self {
        Self {
            window: ReadAhead::default(),
            key: Vec::new(),
            field_type: None,
            entries: Vec::new(),
            others: (end, 0),
            start,
            next: start,
            end,
            unclaimed: weight(MAGIC.len() as u64, start - MAGIC.len() as u64),
        }
    }

    /// The current key and the type of its values. `None` at the end.
    pub fn current(&self) -> Option<(&[u8], FieldType)> {
        Some((&self.key, self.field_type?))
    }

    /// Where the current key starts.
    pub fn start(&self) -> u64 {
        self.start
    }

    /// Moves to the next key. After an error there is none, since it is not known where it would start.
    pub fn advance(&mut self, file: &File) -> Result<(), Reason> {
        self.field_type = None;
        self.start = std::mem::replace(&mut self.next, self.end);
        // Taken, so that an index that ends with an error is not reported again.
        let unclaimed = std::mem::take(&mut self.unclaimed);
        if self.start == self.end {
            return if unclaimed == 0 {
                Ok(())
            } else {
                Err(Reason::Index)
            };
        }
        let length = self.window.get(file, self.start, 2, self.end)?;
        let length = length
            .iter()
            .fold(0, |sum, byte| sum << 8 | u64::from(*byte));
        let head = self
            .window
            .get(file, self.start + 2, length + 3, self.end)?;
        let (key, kind) = head.split_at(length as usize);
        let is_ordered = self.key.as_slice() < key;
        self.key.clear();
        self.key.extend_from_slice(key);
        let field_type = FieldType::ALL.get(usize::from(kind[0]));
        let field_type = *field_type.ok_or(Reason::Type)?;
        let count = u16::from_be_bytes([kind[1], kind[2]]);
        let size = |count: u16| u64::from(count) * Entry::SIZE as u64;
        let (entries, held) = (self.start + 5 + length, count.min(ENTRIES));
        self.others = (entries + size(held), count - held);
        let next = entries + size(count);
        if next > self.end {
            return Err(Reason::Short);
        }
        if !is_ordered {
            return Err(Reason::Order);
        }
        let entries = self.window.get(file, entries, size(count), self.end)?;
        self.entries.clear();
        self.entries
            .extend(Entry::read_all(entries).take(usize::from(held)));
        let weights = Entry::read_all(entries).map(|entry| weight(entry.offset, entry.size.into()));
        self.unclaimed = weights.fold(unclaimed, u64::wrapping_sub);
        (self.field_type, self.next) = (Some(field_type), next);
        Ok(())
    }

    /// The blocks of the current key in the file with this number.
    pub fn blocks(&self, file: usize) -> Blocks {
        Blocks {
            file,
            entries: self.entries.clone(),
            next: 0,
            others: self.others,
        }
    }
}

/// The blocks of one key in one file, in the order of time.
#[derive(Debug)]
pub(crate) struct Blocks {
    /// The index of the file.
    pub file: usize,
    entries: Vec<Entry>,
    next: usize,
    others: (u64, u16),
}

impl Blocks {
    pub fn peek(&self) -> Option<&Entry> {
        self.entries.get(self.next)
    }

    /// Skips the next block.
    pub fn skip(&mut self, file: &TsmFile) -> Result<(), Damage> {
        self.next += 1;
        let (start, count) = self.others;
        if self.next < self.entries.len() || count == 0 {
            return Ok(());
        }
        let held = count.min(ENTRIES);
        self.others = (start + u64::from(held) * Entry::SIZE as u64, count - held);
        self.next = 0;
        self.entries.clear();
        self.entries = file.entries(start, held).map_err(|reason| Damage {
            file: file.path.clone(),
            key: String::new(),
            offset: start,
            times: None,
            reason,
        })?;
        Ok(())
    }
}
