//! The WAL of a shard: the writes that are not in TSM files yet. It is held in memory, as in InfluxDB.

mod entry;

use std::collections::HashMap;
use std::path::Path;

use crate::block::FieldPoints;
use crate::codec::string;
use crate::{Corruption, FieldType, Values};

/// The limits of one batch of a key's values: the number of values, and the bytes of strings.
const MAX_BATCH_VALUES: usize = 1000;
const MAX_BATCH_STRING_BYTES: usize = 1 << 20;

/// The live values of a WAL: for each timestamp, the last write that was not deleted later. Each value takes 24 bytes,
/// and a string takes its length plus 8 bytes on top of that. Each key takes its length plus 24 bytes.
#[derive(Debug, Default)]
pub(crate) struct ShardWal {
    /// Sorted by key.
    keys: Vec<WalKey>,
    /// Sorted by key and time.
    values: Vec<WalValue>,
    strings: StringArena,
    /// The index of the current key, and of its first value.
    next_key: usize,
    next_value: usize,
}

type WalKey = (Box<[u8]>, FieldType);

#[derive(Debug)]
struct WalValue {
    /// The ID of the key.
    key_id: u32,
    /// How many values were written before this one.
    sequence: u32,
    time: i64,
    /// The bits of a number, or the index of a string.
    bits: u64,
}

/// Concatenated strings.
#[derive(Debug, Default)]
struct StringArena {
    bytes: Vec<u8>,
    ends: Vec<u64>,
}

impl StringArena {
    fn get(&self, index: u64) -> &[u8] {
        let index = index as usize;
        let start = index
            .checked_sub(1)
            .map_or(0, |previous| self.ends[previous]);
        &self.bytes[start as usize..self.ends[index] as usize]
    }
}

/// Values of one key that are still to be read.
#[derive(Debug)]
pub(crate) struct WalCursor {
    next: usize,
    end: usize,
}

impl ShardWal {
    /// The current key and the type of its values. `None` at the end. A key with two types appears twice.
    pub fn current(&self) -> Option<(&[u8], FieldType)> {
        let (key, field_type) = self.keys.get(self.next_key)?;
        Some((key, *field_type))
    }

    /// Returns a cursor over the values of the current key, and moves to the next key.
    pub fn take(&mut self) -> WalCursor {
        let key_id = self.next_key as u32;
        let remaining = &self.values[self.next_value..];
        let start = self.next_value;
        self.next_value += remaining.partition_point(|value| value.key_id == key_id);
        self.next_key += 1;
        WalCursor {
            next: start,
            end: self.next_value,
        }
    }
}

impl WalCursor {
    /// The time of the next value.
    pub fn next_time(&self, wal: &ShardWal) -> Option<i64> {
        let value = wal.values[..self.end].get(self.next)?;
        Some(value.time)
    }

    /// Replaces `points` with the next batch. Returns the number of invalid UTF-8 strings.
    pub fn read(&mut self, wal: &ShardWal, points: &mut FieldPoints) -> usize {
        points.clear();
        let mut invalid_count = 0;
        let end = self.end.min(self.next + MAX_BATCH_VALUES);
        for value in &wal.values[self.next..end] {
            points.times.push(value.time);
            match &mut points.values {
                Values::Float(values) => values.push(f64::from_bits(value.bits)),
                Values::Integer(values) => values.push(value.bits as i64),
                Values::Boolean(values) => values.push(value.bits != 0),
                Values::Unsigned(values) => values.push(value.bits),
                Values::String(values) => {
                    let is_utf8 = string::push(values, wal.strings.get(value.bits));
                    invalid_count += usize::from(!is_utf8);
                }
            }
            if points.values.string_bytes() > MAX_BATCH_STRING_BYTES {
                break;
            }
        }
        self.next += points.times.len();
        invalid_count
    }
}

/// Builds a [`ShardWal`] from its segments.
#[derive(Debug, Default)]
pub(crate) struct WalReader {
    /// The ID of each key. The last byte of a key is its field type.
    keys: HashMap<Box<[u8]>, u32, foldhash::fast::RandomState>,
    values: Vec<WalValue>,
    strings: StringArena,
    deletes: Vec<WalDelete>,
    /// Reusable buffers for decompressed entries and for key lookups.
    buffer: Vec<u8>,
    key_buffer: Vec<u8>,
}

/// A time range deleted from a key.
#[derive(Debug)]
struct WalDelete {
    key_id: u32,
    /// How many values were written before this delete.
    sequence: u32,
    min_time: i64,
    max_time: i64,
}

impl WalReader {
    /// Reads a segment; segments come in the order of their names. A torn write at the end of the last segment is not
    /// corruption.
    pub fn read_segment(
        &mut self,
        path: &Path,
        bytes: &[u8],
        is_last: bool,
        corruptions: &mut Vec<Corruption>,
    ) {
        let mut start = 0;
        while start < bytes.len() {
            let reason = match self.read_entry(&bytes[start..]) {
                Ok(length) => {
                    start += length;
                    continue;
                }
                Err(reason) => reason,
            };
            let next = (start + 1..bytes.len()).find(|next| self.can_resume_at(&bytes[*next..]));
            if next.is_some() || !is_last {
                corruptions.push(Corruption {
                    file: path.to_path_buf(),
                    key: String::new(),
                    offset: start as u64,
                    times: None,
                    reason,
                });
            }
            start = next.unwrap_or(bytes.len());
        }
    }

    /// Returns true if a valid write entry starts at `bytes`, so that reading can resume there after corruption. The
    /// entry's values are not kept.
    fn can_resume_at(&mut self, bytes: &[u8]) -> bool {
        let original_len = self.values.len();
        let is_valid = entry::is_write(bytes) && self.read_entry(bytes).is_ok();
        let is_valid = is_valid && self.values.len() > original_len;
        self.values.truncate(original_len);
        is_valid
    }

    /// Sorts the values and drops those that were overwritten or deleted.
    pub fn finish(mut self) -> ShardWal {
        self.apply_deletes();
        let Self {
            keys,
            mut values,
            strings,
            ..
        } = self;
        let mut keys: Vec<(WalKey, u32)> = keys
            .into_iter()
            .filter_map(|(key, id)| Some((split_typed_key(&key)?, id)))
            .collect();
        keys.sort_unstable();
        let mut sorted_indexes = vec![0; keys.len()];
        for (index, (_, id)) in keys.iter().enumerate() {
            sorted_indexes[*id as usize] = index as u32;
        }
        for value in &mut values {
            value.key_id = sorted_indexes[value.key_id as usize];
        }
        values.sort_unstable_by_key(|value| (value.key_id, value.time, u32::MAX - value.sequence));
        values.dedup_by_key(|value| (value.key_id, value.time));
        ShardWal {
            keys: keys.into_iter().map(|(key, _)| key).collect(),
            values,
            strings,
            next_key: 0,
            next_value: 0,
        }
    }

    /// Removes the values that were deleted after they were written.
    fn apply_deletes(&mut self) {
        let mut deleted: HashMap<u32, Vec<&WalDelete>> = HashMap::new();
        for range in &self.deletes {
            deleted.entry(range.key_id).or_default().push(range);
        }
        if deleted.is_empty() {
            return;
        }
        self.values.retain(|value| {
            let is_deleted = |range: &&WalDelete| {
                range.sequence > value.sequence
                    && (range.min_time..=range.max_time).contains(&value.time)
            };
            let ranges = deleted.get(&value.key_id);
            !ranges.is_some_and(|ranges| ranges.iter().any(is_deleted))
        });
    }
}

/// Splits a key of the ID map into the WAL key and its field type.
fn split_typed_key(key: &[u8]) -> Option<WalKey> {
    let (field_type, key) = key.split_last()?;
    let field_type = FieldType::ALL.get(usize::from(*field_type))?;
    Some((key.into(), *field_type))
}

#[cfg(test)]
mod tests;
