//! The index of a TSM file, read key by key, because it may not fit into memory.

use std::fs::File;

use super::{MAGIC, TsmFile};
use crate::read_ahead::ReadAhead;
use crate::{Corruption, CorruptionKind, FieldType};

/// The maximum number of entries of one key that are in memory at a time.
const MAX_BUFFERED_ENTRIES: u16 = 256;

/// The location and time range of a block.
#[derive(Debug, Clone, Copy)]
pub(crate) struct IndexEntry {
    pub min_time: i64,
    pub max_time: i64,
    pub offset: u64,
    pub size: u32,
}

impl IndexEntry {
    pub const SIZE: usize = 28;

    pub fn read_all(bytes: &[u8]) -> impl Iterator<Item = Self> {
        let word = |entry: &[u8; Self::SIZE], offset: usize| {
            u64::from_be_bytes(std::array::from_fn(|index| entry[offset + index]))
        };
        bytes.as_chunks().0.iter().map(move |entry| Self {
            min_time: word(entry, 0) as i64,
            max_time: word(entry, 8) as i64,
            offset: word(entry, 16),
            // The last four bytes of the entry are the lower half of this word.
            size: word(entry, 20) as u32,
        })
    }
}

/// A cursor over the index.
#[derive(Debug)]
pub(crate) struct IndexCursor {
    buffer: ReadAhead,
    key: Vec<u8>,
    field_type: Option<FieldType>,
    entries: Vec<IndexEntry>,
    /// The offset and count of the entries that are not in `entries`.
    unbuffered: (u64, u16),
    /// The offsets of the current key, the next key, and the end of the index.
    start: u64,
    next: u64,
    end: u64,
    /// A checksum of the byte ranges that no index entry has referenced yet (see [`weight`]). It must end at zero.
    unindexed_weight: u64,
}

/// Returns an additive checksum of a byte range, `end² - start²`, which is used to validate the index.
///
/// The index has no checksum of its own, but its entries must cover the block area without gaps. The values for
/// adjacent ranges add up to the value for their union, in any order. So if an entry is lost or points at the wrong
/// block, the sum over all entries differs from the value for the whole area.
fn weight(start: u64, length: u64) -> u64 {
    let end = start.wrapping_add(length);
    end.wrapping_mul(end)
        .wrapping_sub(start.wrapping_mul(start))
}

impl IndexCursor {
    pub fn new(start: u64, end: u64) -> Self {
        Self {
            buffer: ReadAhead::default(),
            key: Vec::new(),
            field_type: None,
            entries: Vec::new(),
            unbuffered: (end, 0),
            start,
            next: start,
            end,
            unindexed_weight: weight(MAGIC.len() as u64, start - MAGIC.len() as u64),
        }
    }

    /// The current key and the type of its values. `None` at the end.
    pub fn current(&self) -> Option<(&[u8], FieldType)> {
        Some((&self.key, self.field_type?))
    }

    /// The offset of the current key.
    pub fn start(&self) -> u64 {
        self.start
    }

    /// Moves to the next key. An error ends the iteration, since the next key's offset is then unknown.
    pub fn advance(&mut self, file: &File) -> Result<(), CorruptionKind> {
        self.field_type = None;
        self.start = std::mem::replace(&mut self.next, self.end);
        // Reset the checksum, so that an error below is not followed by an `IndexMismatch` on the next call.
        let unindexed_weight = std::mem::take(&mut self.unindexed_weight);
        if self.start == self.end {
            return if unindexed_weight == 0 {
                Ok(())
            } else {
                Err(CorruptionKind::IndexMismatch)
            };
        }

        let length = self.buffer.get(file, self.start, 2, self.end)?;
        let length = length
            .iter()
            .fold(0, |sum, byte| sum << 8 | u64::from(*byte));
        let header = self
            .buffer
            .get(file, self.start + 2, length + 3, self.end)?;
        let (key, type_and_count) = header.split_at(length as usize);
        let is_ordered = self.key.as_slice() < key;
        self.key.clear();
        self.key.extend_from_slice(key);

        let field_type = FieldType::ALL.get(usize::from(type_and_count[0]));
        let field_type = *field_type.ok_or(CorruptionKind::TypeMismatch)?;
        let count = u16::from_be_bytes([type_and_count[1], type_and_count[2]]);
        let size = |count: u16| u64::from(count) * IndexEntry::SIZE as u64;
        let entries_offset = self.start + 5 + length;
        let buffered_count = count.min(MAX_BUFFERED_ENTRIES);
        self.unbuffered = (
            entries_offset + size(buffered_count),
            count - buffered_count,
        );

        let next = entries_offset + size(count);
        if next > self.end {
            return Err(CorruptionKind::Truncated);
        }
        if !is_ordered {
            return Err(CorruptionKind::KeysOutOfOrder);
        }

        let entries = self
            .buffer
            .get(file, entries_offset, size(count), self.end)?;
        self.entries.clear();
        self.entries
            .extend(IndexEntry::read_all(entries).take(usize::from(buffered_count)));
        let weights =
            IndexEntry::read_all(entries).map(|entry| weight(entry.offset, entry.size.into()));
        self.unindexed_weight = weights.fold(unindexed_weight, u64::wrapping_sub);

        self.field_type = Some(field_type);
        self.next = next;
        Ok(())
    }

    /// A cursor over the blocks of the current key. `file_index` identifies this file within its shard.
    pub fn blocks(&self, file_index: usize) -> BlockCursor {
        BlockCursor {
            file_index,
            entries: self.entries.clone(),
            next: 0,
            unbuffered: self.unbuffered,
        }
    }
}

/// The blocks of one key in one file, sorted by time.
#[derive(Debug)]
pub(crate) struct BlockCursor {
    /// The index of the file.
    pub file_index: usize,
    entries: Vec<IndexEntry>,
    next: usize,
    unbuffered: (u64, u16),
}

impl BlockCursor {
    pub fn peek(&self) -> Option<&IndexEntry> {
        self.entries.get(self.next)
    }

    /// Skips the next block.
    pub fn skip(&mut self, file: &TsmFile) -> Result<(), Corruption> {
        self.next += 1;
        let (start, count) = self.unbuffered;
        if self.next < self.entries.len() || count == 0 {
            return Ok(());
        }
        let buffered_count = count.min(MAX_BUFFERED_ENTRIES);
        self.unbuffered = (
            start + u64::from(buffered_count) * IndexEntry::SIZE as u64,
            count - buffered_count,
        );
        self.next = 0;
        self.entries.clear();
        self.entries = file
            .read_entries(start, buffered_count)
            .map_err(|reason| Corruption {
                file: file.path.clone(),
                key: String::new(),
                offset: start,
                times: None,
                reason,
            })?;
        Ok(())
    }
}
