//! A WAL entry: its kind, the length of its data, and the data, compressed by Snappy.

use super::{Deleted, LogReader, Value};
use crate::codec::string::decompress;
use crate::{FieldType, Reason, series_key};

const WRITE: u8 = 1;
const DELETE: u8 = 2;
const DELETE_RANGE: u8 = 3;

/// Whether `bytes` may start with values.
pub(super) fn is_write(bytes: &[u8]) -> bool {
    bytes.first() == Some(&WRITE)
}

impl LogReader {
    /// Reads the entry that `bytes` start with and returns its length. An invalid entry is discarded.
    pub(super) fn entry(&mut self, bytes: &[u8]) -> Result<usize, Reason> {
        let (head, rest) = bytes.split_first_chunk::<5>().ok_or(Reason::Short)?;
        let [kind, length @ ..] = *head;
        let length = u32::from_be_bytes(length) as usize;
        let packed = rest.get(..length).ok_or(Reason::Short)?;
        if !(WRITE..=DELETE_RANGE).contains(&kind) {
            return Err(Reason::Encoding);
        }
        let mut buffer = std::mem::take(&mut self.buffer);
        let result = decompress(packed, &mut buffer).and_then(|data| match kind {
            WRITE => self.write(data),
            DELETE => self.delete_keys(data),
            _ => self.delete_range(data),
        });
        self.buffer = buffer;
        result.map(|()| head.len() + length)
    }

    /// Layout for each key: type, key length, key, value count, then pairs of timestamp and value.
    fn write(&mut self, mut data: &[u8]) -> Result<(), Reason> {
        let before = self.values.len();
        while !data.is_empty() {
            if let Err(reason) = self.write_key(&mut data) {
                self.values.truncate(before);
                return Err(reason);
            }
        }
        Ok(())
    }

    fn write_key(&mut self, data: &mut &[u8]) -> Result<(), Reason> {
        let [number, length @ ..] = *take::<3>(data)?;
        let field_type = match number {
            1 => FieldType::Float,
            2 => FieldType::Integer,
            3 => FieldType::Boolean,
            4 => FieldType::String,
            5 => FieldType::Unsigned,
            _ => return Err(Reason::Encoding),
        };
        let key = take_slice(data, usize::from(u16::from_be_bytes(length)))?;
        series_key::split_field(key).ok_or(Reason::Key)?;
        let key = self.number(key, field_type)?;
        for _ in 0..u32::from_be_bytes(*take(data)?) {
            let time = i64::from_be_bytes(*take(data)?);
            let bits = match field_type {
                FieldType::Boolean => u64::from(take::<1>(data)?[0]),
                FieldType::String => {
                    let length = u32::from_be_bytes(*take(data)?) as usize;
                    self.texts.bytes.extend(take_slice(data, length)?);
                    self.texts.ends.push(self.texts.bytes.len() as u64);
                    self.texts.ends.len() as u64 - 1
                }
                _ => u64::from_be_bytes(*take(data)?),
            };
            let order = self.order()?;
            self.values.push(Value {
                key,
                order,
                time,
                bits,
            });
        }
        Ok(())
    }

    /// One key per line, each deleted for all time.
    fn delete_keys(&mut self, data: &[u8]) -> Result<(), Reason> {
        for key in data.split(|byte| *byte == b'\n') {
            self.delete_key(key, i64::MIN, i64::MAX)?;
        }
        Ok(())
    }

    /// Layout: the first and last timestamp, then the length and bytes of each key.
    fn delete_range(&mut self, mut data: &[u8]) -> Result<(), Reason> {
        let min = i64::from_be_bytes(*take(&mut data)?);
        let max = i64::from_be_bytes(*take(&mut data)?);
        while !data.is_empty() {
            let length = u32::from_be_bytes(*take(&mut data)?) as usize;
            let key = take_slice(&mut data, length)?;
            self.delete_key(key, min, max)?;
        }
        Ok(())
    }

    fn delete_key(&mut self, key: &[u8], min: i64, max: i64) -> Result<(), Reason> {
        let order = self.order()?;
        for field_type in FieldType::ALL {
            self.key.clear();
            self.key.extend_from_slice(key);
            self.key.push(field_type as u8);
            if let Some(&key) = self.keys.get(self.key.as_slice()) {
                self.deleted.push(Deleted {
                    key,
                    order,
                    min,
                    max,
                });
            }
        }
        Ok(())
    }

    /// The ID of a key with values of one type.
    fn number(&mut self, key: &[u8], field_type: FieldType) -> Result<u32, Reason> {
        self.key.clear();
        self.key.extend_from_slice(key);
        self.key.push(field_type as u8);
        if let Some(number) = self.keys.get(self.key.as_slice()) {
            return Ok(*number);
        }
        let number = u32::try_from(self.keys.len()).map_err(|_| Reason::TooMuch)?;
        self.keys.insert(self.key.as_slice().into(), number);
        Ok(number)
    }

    /// How many values were written up to here.
    fn order(&self) -> Result<u32, Reason> {
        u32::try_from(self.values.len()).map_err(|_| Reason::TooMuch)
    }
}

fn take<'a, const SIZE: usize>(data: &mut &'a [u8]) -> Result<&'a [u8; SIZE], Reason> {
    let (part, rest) = data.split_first_chunk().ok_or(Reason::Short)?;
    *data = rest;
    Ok(part)
}

fn take_slice<'a>(data: &mut &'a [u8], length: usize) -> Result<&'a [u8], Reason> {
    let (part, rest) = data.split_at_checked(length).ok_or(Reason::Short)?;
    *data = rest;
    Ok(part)
}
