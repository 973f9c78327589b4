//! A WAL entry: its kind, the length of its data, and the data, compressed by Snappy.

use super::{WalDelete, WalReader, WalValue};
use crate::codec::string::decompress;
use crate::{CorruptionKind, FieldType, series_key};

const WRITE: u8 = 1;
const DELETE: u8 = 2;
const DELETE_RANGE: u8 = 3;

/// Whether `bytes` start with the type byte of a write entry.
pub(super) fn is_write(bytes: &[u8]) -> bool {
    bytes.first() == Some(&WRITE)
}

impl WalReader {
    /// Reads the entry that `bytes` start with and returns its length. An invalid entry is discarded.
    pub(super) fn read_entry(&mut self, bytes: &[u8]) -> Result<usize, CorruptionKind> {
        let (header, rest) = bytes
            .split_first_chunk::<5>()
            .ok_or(CorruptionKind::Truncated)?;
        let [kind, length @ ..] = *header;
        let length = u32::from_be_bytes(length) as usize;
        let compressed = rest.get(..length).ok_or(CorruptionKind::Truncated)?;
        if !(WRITE..=DELETE_RANGE).contains(&kind) {
            return Err(CorruptionKind::InvalidEncoding);
        }
        let mut buffer = std::mem::take(&mut self.buffer);
        let result = decompress(compressed, &mut buffer).and_then(|data| match kind {
            WRITE => self.read_write_entry(data),
            DELETE => self.delete_keys(data),
            _ => self.delete_range(data),
        });
        self.buffer = buffer;
        result.map(|()| header.len() + length)
    }

    /// Reads a write entry. For each key, it holds the type, the key length, the key, the value count, and then pairs
    /// of timestamp and value.
    fn read_write_entry(&mut self, mut data: &[u8]) -> Result<(), CorruptionKind> {
        let original_len = self.values.len();
        while !data.is_empty() {
            if let Err(reason) = self.read_key_values(&mut data) {
                self.values.truncate(original_len);
                return Err(reason);
            }
        }
        Ok(())
    }

    fn read_key_values(&mut self, data: &mut &[u8]) -> Result<(), CorruptionKind> {
        let [type_code, length @ ..] = *take::<3>(data)?;
        let field_type = match type_code {
            1 => FieldType::Float,
            2 => FieldType::Integer,
            3 => FieldType::Boolean,
            4 => FieldType::String,
            5 => FieldType::Unsigned,
            _ => return Err(CorruptionKind::InvalidEncoding),
        };
        let key = take_slice(data, usize::from(u16::from_be_bytes(length)))?;
        series_key::split_field(key).ok_or(CorruptionKind::InvalidKey)?;
        let key_id = self.intern_key(key, field_type)?;
        for _ in 0..u32::from_be_bytes(*take(data)?) {
            let time = i64::from_be_bytes(*take(data)?);
            let bits = match field_type {
                FieldType::Boolean => u64::from(take::<1>(data)?[0]),
                FieldType::String => {
                    let length = u32::from_be_bytes(*take(data)?) as usize;
                    self.strings.bytes.extend(take_slice(data, length)?);
                    self.strings.ends.push(self.strings.bytes.len() as u64);
                    self.strings.ends.len() as u64 - 1
                }
                _ => u64::from_be_bytes(*take(data)?),
            };
            let sequence = self.next_sequence()?;
            self.values.push(WalValue {
                key_id,
                sequence,
                time,
                bits,
            });
        }
        Ok(())
    }

    /// Reads a delete entry. It lists one key per line, and each key is deleted for all time.
    fn delete_keys(&mut self, data: &[u8]) -> Result<(), CorruptionKind> {
        for key in data.split(|byte| *byte == b'\n') {
            self.delete_key(key, i64::MIN, i64::MAX)?;
        }
        Ok(())
    }

    /// Reads a range delete entry. It holds the first and last timestamp, then the length and bytes of each key.
    fn delete_range(&mut self, mut data: &[u8]) -> Result<(), CorruptionKind> {
        let min = i64::from_be_bytes(*take(&mut data)?);
        let max = i64::from_be_bytes(*take(&mut data)?);
        while !data.is_empty() {
            let length = u32::from_be_bytes(*take(&mut data)?) as usize;
            let key = take_slice(&mut data, length)?;
            self.delete_key(key, min, max)?;
        }
        Ok(())
    }

    fn delete_key(
        &mut self,
        key: &[u8],
        min_time: i64,
        max_time: i64,
    ) -> Result<(), CorruptionKind> {
        let sequence = self.next_sequence()?;
        for field_type in FieldType::ALL {
            self.key_buffer.clear();
            self.key_buffer.extend_from_slice(key);
            self.key_buffer.push(field_type as u8);
            if let Some(&key_id) = self.keys.get(self.key_buffer.as_slice()) {
                self.deletes.push(WalDelete {
                    key_id,
                    sequence,
                    min_time,
                    max_time,
                });
            }
        }
        Ok(())
    }

    /// The ID of a key with values of one type.
    fn intern_key(&mut self, key: &[u8], field_type: FieldType) -> Result<u32, CorruptionKind> {
        self.key_buffer.clear();
        self.key_buffer.extend_from_slice(key);
        self.key_buffer.push(field_type as u8);
        if let Some(id) = self.keys.get(self.key_buffer.as_slice()) {
            return Ok(*id);
        }
        let id = u32::try_from(self.keys.len()).map_err(|_| CorruptionKind::TooLarge)?;
        self.keys.insert(self.key_buffer.as_slice().into(), id);
        Ok(id)
    }

    /// The number of values written so far.
    fn next_sequence(&self) -> Result<u32, CorruptionKind> {
        u32::try_from(self.values.len()).map_err(|_| CorruptionKind::TooLarge)
    }
}

fn take<'a, const SIZE: usize>(data: &mut &'a [u8]) -> Result<&'a [u8; SIZE], CorruptionKind> {
    let (part, rest) = data.split_first_chunk().ok_or(CorruptionKind::Truncated)?;
    *data = rest;
    Ok(part)
}

fn take_slice<'a>(data: &mut &'a [u8], length: usize) -> Result<&'a [u8], CorruptionKind> {
    let (part, rest) = data
        .split_at_checked(length)
        .ok_or(CorruptionKind::Truncated)?;
    *data = rest;
    Ok(part)
}
