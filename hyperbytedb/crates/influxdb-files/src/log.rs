//! The write-ahead log of a shard: what is not in TSM files yet. It is held in memory, as InfluxDB holds it.

mod entry;

use std::collections::HashMap;
use std::path::Path;

use crate::block::Points;
use crate::codec::string;
use crate::fingerprint::Fingerprint;
use crate::{Damage, FieldType, Values};

/// The limits of one batch of a key's values: the number of values, and the bytes of strings.
const PART: usize = 1000;
const PART_TEXT: usize = 1 << 20;

/// The live values of a WAL: for each timestamp, the last write that was not deleted later. Each takes 24 bytes, a
/// string also its text and 8 more bytes, and each key its text and 24 bytes.
#[derive(Debug, Default)]
pub(crate) struct Log {
    /// In the order of keys.
    keys: Vec<LogKey>,
    /// In the order of keys and times.
    values: Vec<Value>,
    texts: Texts,
    /// The current key, and where its values start.
    next: usize,
    next_value: usize,
    /// Of the segments that are not empty.
    pub fingerprint: Fingerprint,
}

type LogKey = (Box<[u8]>, FieldType);

#[derive(Debug)]
struct Value {
    /// The ID of the key.
    key: u32,
    /// How many values were written before this one.
    order: u32,
    time: i64,
    /// The bits of a number, or the index of a string.
    bits: u64,
}

/// Concatenated strings.
#[derive(Debug, Default)]
struct Texts {
    bytes: Vec<u8>,
    ends: Vec<u64>,
}

impl Texts {
    fn get(&self, index: u64) -> &[u8] {
        let index = index as usize;
        let start = index.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.bytes[start as usize..self.ends[index] as usize]
    }
}

/// Values of one key that are still to be read.
#[derive(Debug)]
pub(crate) struct LogValues {
    next: usize,
    end: usize,
}

impl Log {
    /// The current key and the type of its values. `None` at the end. A key with two types comes twice.
    pub fn current(&self) -> Option<(&[u8], FieldType)> {
        let (key, field_type) = self.keys.get(self.next)?;
        Some((key, *field_type))
    }

    /// Gives the values of the current key and moves to the next one.
    pub fn take(&mut self) -> LogValues {
        let key = self.next as u32;
        let others = &self.values[self.next_value..];
        let next = self.next_value;
        self.next_value += others.partition_point(|value| value.key == key);
        self.next += 1;
        LogValues {
            next,
            end: self.next_value,
        }
    }
}

impl LogValues {
    /// The time of the first value.
    pub fn min(&self, log: &Log) -> Option<i64> {
        let value = log.values[..self.end].get(self.next)?;
        Some(value.time)
    }

    /// Replaces the points by the next ones. Returns how many strings were not UTF-8.
    pub fn read(&mut self, log: &Log, points: &mut Points) -> usize {
        points.clear();
        let mut changed = 0;
        let end = self.end.min(self.next + PART);
        for value in &log.values[self.next..end] {
            points.times.push(value.time);
            match &mut points.values {
                Values::Float(values) => values.push(f64::from_bits(value.bits)),
                Values::Integer(values) => values.push(value.bits as i64),
                Values::Boolean(values) => values.push(value.bits != 0),
                Values::Unsigned(values) => values.push(value.bits),
                Values::String(values) => {
                    let is_text = string::push(values, log.texts.get(value.bits));
                    changed += usize::from(!is_text);
                }
            }
            if points.values.text_size() > PART_TEXT {
                break;
            }
        }
        self.next += points.times.len();
        changed
    }
}

/// Builds a [`Log`] from its segments.
#[derive(Debug, Default)]
pub(crate) struct LogReader {
    /// The ID of each key. The last byte of a key is its field type.
    keys: HashMap<Box<[u8]>, u32, foldhash::fast::RandomState>,
    values: Vec<Value>,
    texts: Texts,
    deleted: Vec<Deleted>,
    /// Reused for the data of entries, and for keys that are looked up.
    buffer: Vec<u8>,
    key: Vec<u8>,
    fingerprint: Fingerprint,
}

/// A range of times deleted from a key.
#[derive(Debug)]
struct Deleted {
    key: u32,
    /// How many values were written before.
    order: u32,
    min: i64,
    max: i64,
}

impl LogReader {
    /// Reads a segment; segments come in the order of their names. A torn write at the end of the last segment is not
    /// corruption.
    pub fn segment(&mut self, path: &Path, bytes: &[u8], is_last: bool, damages: &mut Vec<Damage>) {
        if !bytes.is_empty() {
            self.fingerprint.add(bytes);
        }
        let mut start = 0;
        while start < bytes.len() {
            let reason = match self.entry(&bytes[start..]) {
                Ok(length) => {
                    start += length;
                    continue;
                }
                Err(reason) => reason,
            };
            let next = (start + 1..bytes.len()).find(|next| self.resumes(&bytes[*next..]));
            if next.is_some() || !is_last {
                damages.push(Damage {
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

    /// Whether a valid write entry starts here, after corruption. Its values are discarded.
    fn resumes(&mut self, bytes: &[u8]) -> bool {
        let before = self.values.len();
        let resumes = entry::is_write(bytes) && self.entry(bytes).is_ok();
        let resumes = resumes && self.values.len() > before;
        self.values.truncate(before);
        resumes
    }

    /// Puts the values in order and leaves out what was overwritten or deleted.
    pub fn finish(mut self) -> Log {
        self.delete();
        let Self {
            keys,
            mut values,
            texts,
            fingerprint,
            ..
        } = self;
        let mut keys: Vec<(LogKey, u32)> = keys
            .into_iter()
            .filter_map(|(key, number)| Some((split(&key)?, number)))
            .collect();
        keys.sort_unstable();
        let mut places = vec![0; keys.len()];
        for (place, (_, number)) in keys.iter().enumerate() {
            places[*number as usize] = place as u32;
        }
        for value in &mut values {
            value.key = places[value.key as usize];
        }
        values.sort_unstable_by_key(|value| (value.key, value.time, u32::MAX - value.order));
        values.dedup_by_key(|value| (value.key, value.time));
        Log {
            keys: keys.into_iter().map(|(key, _)| key).collect(),
            values,
            texts,
            next: 0,
            next_value: 0,
            fingerprint,
        }
    }

    /// Removes the values that were deleted after they were written.
    fn delete(&mut self) {
        let mut deleted: HashMap<u32, Vec<&Deleted>> = HashMap::new();
        for range in &self.deleted {
            deleted.entry(range.key).or_default().push(range);
        }
        if deleted.is_empty() {
            return;
        }
        self.values.retain(|value| {
            let is_deleted = |range: &&Deleted| {
                range.order > value.order && (range.min..=range.max).contains(&value.time)
            };
            let ranges = deleted.get(&value.key);
            !ranges.is_some_and(|ranges| ranges.iter().any(is_deleted))
        });
    }
}

/// Splits a key of the ID map into the WAL key and its field type.
fn split(key: &[u8]) -> Option<LogKey> {
    let (field_type, key) = key.split_last()?;
    let field_type = FieldType::ALL.get(usize::from(*field_type))?;
    Some((key.into(), *field_type))
}

#[cfg(test)]
mod tests;
