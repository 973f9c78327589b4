//! Reads the values of fields, and integers.

use super::reader::{Item, Reader};
use super::{ColumnarError, Result};
use crate::batch::{FieldType, Strings, Values};

/// Values, with a flag for each row that tells whether it has one; `None` if all have.
type Column = (Values, Option<Vec<bool>>);

/// Reads the column of a field.
///
/// # Errors
/// When the column is malformed, or its values have different types.
pub fn read_column(mut reader: Reader<'_>, unsigned: bool) -> Result<Column> {
    let begin = reader.clone();
    let column = match reader.item()? {
        Item::Array(length) => {
            let kind = kind_of(reader.clone(), length)?;
            read_values(reader, length, kind)?
        }
        Item::Map(keys) => read_typed(reader, keys)?,
        _ => return Err(begin.clone().item()?.unexpected("an array or a map")),
    };
    match column.0 {
        Values::Unsigned(_) if !unsigned => Err(ColumnarError::new(
            "unsigned integers are disabled (write.unsigned_integers)",
        )),
        _ => Ok(column),
    }
}

/// The common type of all values of an array; float if there are none.
fn kind_of(mut reader: Reader<'_>, length: usize) -> Result<FieldType> {
    let mut kind = None;
    for row in 0..length {
        let own = match reader.item()? {
            Item::Nil => continue,
            Item::Boolean(_) => FieldType::Boolean,
            Item::Integer(_) => FieldType::Integer,
            Item::Unsigned(_) => FieldType::Unsigned,
            Item::Float(_) => FieldType::Float,
            Item::Text(_) => FieldType::String,
            other => return Err(other.unexpected("a value")),
        };
        let is_number = |kind: FieldType| {
            let numbers = [FieldType::Float, FieldType::Integer, FieldType::Unsigned];
            numbers.contains(&kind)
        };
        kind = Some(match kind {
            None => own,
            Some(kind) if kind == own => own,
            // The first type in the order of types can hold both.
            Some(kind) if is_number(kind) && is_number(own) => match kind.min(own) {
                FieldType::Float => FieldType::Float,
                _ => FieldType::Unsigned,
            },
            Some(kind) => {
                let message =
                    format!("row {row} has type {own}, but earlier rows have type {kind}");
                return Err(ColumnarError::new(message));
            }
        });
    }
    Ok(kind.unwrap_or(FieldType::Float))
}

fn read_values(mut reader: Reader<'_>, length: usize, kind: FieldType) -> Result<Column> {
    let (mut values, mut present) = (Values::new(kind), Vec::with_capacity(length));
    for row in 0..length {
        let item = reader.item()?;
        present.push(item != Item::Nil);
        push(&mut values, item).map_err(|error| error.within(&format!("[{row}]")))?;
    }
    let is_whole = present.iter().all(|has| *has);
    Ok((values, (!is_whole).then_some(present)))
}

fn push(values: &mut Values, item: Item<'_>) -> Result<()> {
    match (values, item) {
        (values, Item::Nil) => values.pad(values.len() + 1),
        (Values::Float(values), Item::Float(value)) => values.push(finite(value)?),
        (Values::Float(values), Item::Integer(value)) => values.push(value as f64),
        (Values::Float(values), Item::Unsigned(value)) => values.push(value as f64),
        (Values::Integer(values), Item::Integer(value)) => values.push(value),
        (Values::Unsigned(values), Item::Unsigned(value)) => values.push(value),
        (Values::Unsigned(values), Item::Integer(value)) => {
            let unsigned = u64::try_from(value);
            values.push(
                unsigned.map_err(|_| ColumnarError::new("negative value in an unsigned column"))?,
            );
        }
        (Values::Boolean(values), Item::Boolean(value)) => values.push(value),
        (Values::String(values), Item::Text(value)) => push_text(values, value)?,
        (_, other) => return Err(other.unexpected("a value of the column's type")),
    }
    Ok(())
}

fn push_text(values: &mut Strings, value: &str) -> Result<()> {
    match values.data.len() + value.len() <= i32::MAX as usize {
        true => {
            values.push(value.as_bytes());
            Ok(())
        }
        false => Err(ColumnarError::new("the strings of the column exceed 2 GiB")),
    }
}

/// Rejects NaN and infinity, as line protocol does.
fn finite(value: f64) -> Result<f64> {
    match value.is_finite() {
        true => Ok(value),
        false => Err(ColumnarError::new(format!(
            "{value} is not a finite number"
        ))),
    }
}

/// Reads a column with an explicit type, after the beginning of its map.
fn read_typed(mut reader: Reader<'_>, keys: usize) -> Result<Column> {
    let (mut kind, mut data, mut valid) = (None, None, None);
    for _ in 0..keys {
        match reader.text_item()? {
            "type" => kind = Some(kind_named(reader.text_item()?)?),
            "data" => data = Some(reader.skip()?),
            "valid" => match reader.item()? {
                Item::Bytes(bits) => valid = Some(bits),
                other => return Err(other.unexpected("bytes").within("valid")),
            },
            other => return Err(ColumnarError::new(format!("unknown key {other:?}"))),
        }
    }
    let (Some(kind), Some(mut data)) = (kind, data) else {
        return Err(ColumnarError::new("the keys type and data are required"));
    };
    let packed = data.clone();
    let (mut values, mut present) = match data.item()? {
        Item::Bytes(bytes) => (unpack(bytes, kind)?, None),
        Item::Array(length) => read_values(data, length, kind)?,
        _ => {
            return Err(packed
                .clone()
                .item()?
                .unexpected("bytes or an array")
                .within("data"));
        }
    };
    if let Some(bits) = valid {
        if bits.len() * 8 < values.len() {
            let message = format!("{} bits for {} rows", bits.len() * 8, values.len());
            return Err(ColumnarError::new(message).within("valid"));
        }
        let is_valid = |row: usize| bits[row / 8] >> (row % 8) & 1 == 1;
        let marks = (0..values.len()).map(|row| {
            let held = present.as_ref();
            is_valid(row) && held.is_none_or(|held: &Vec<bool>| held[row])
        });
        present = Some(marks.collect());
    }
    if let Values::Float(values) = &mut values {
        for (row, value) in values.iter_mut().enumerate() {
            match &present {
                // Absent values may contain anything.
                Some(present) if !present[row] => *value = 0.0,
                _ => {
                    finite(*value).map_err(|error| error.within(&format!("[{row}]")))?;
                }
            }
        }
    }
    Ok((values, present))
}

fn kind_named(name: &str) -> Result<FieldType> {
    Ok(match name {
        "f64" => FieldType::Float,
        "i64" => FieldType::Integer,
        "u64" => FieldType::Unsigned,
        "bool" => FieldType::Boolean,
        "str" => FieldType::String,
        other => {
            let message = format!("unknown type {other:?}: expected f64, i64, u64, bool or str");
            return Err(ColumnarError::new(message).within("type"));
        }
    })
}

/// Decodes adjacent little-endian values.
fn unpack(bytes: &[u8], kind: FieldType) -> Result<Values> {
    Ok(match kind {
        FieldType::Float => Values::Float(numbers(bytes)?.map(f64::from_le_bytes).collect()),
        FieldType::Integer => Values::Integer(numbers(bytes)?.map(i64::from_le_bytes).collect()),
        FieldType::Unsigned => Values::Unsigned(numbers(bytes)?.map(u64::from_le_bytes).collect()),
        FieldType::Boolean => Values::Boolean(bytes.iter().map(|byte| *byte != 0).collect()),
        FieldType::String => {
            let message = "strings must be sent as an array, not as bytes";
            return Err(ColumnarError::new(message).within("data"));
        }
    })
}

fn numbers(bytes: &[u8]) -> Result<impl Iterator<Item = [u8; 8]>> {
    let (numbers, rest) = bytes.as_chunks::<8>();
    match rest.is_empty() {
        true => Ok(numbers.iter().copied()),
        false => {
            let message = format!("length of {} bytes is not a multiple of 8", bytes.len());
            Err(ColumnarError::new(message))
        }
    }
}

/// Reads integers.
///
/// # Errors
/// When the integers are malformed.
pub fn integers(mut reader: Reader<'_>) -> Result<Vec<i64>> {
    match reader.item()? {
        Item::Bytes(bytes) => Ok(numbers(bytes)?.map(i64::from_le_bytes).collect()),
        Item::Array(length) => {
            let mut integers = Vec::with_capacity(length);
            for at in 0..length {
                match reader.item()? {
                    Item::Integer(value) => integers.push(value),
                    other => {
                        let error = other.unexpected("an integer");
                        return Err(error.within(&format!("[{at}]")));
                    }
                }
            }
            Ok(integers)
        }
        other => Err(other.unexpected("an array or bytes")),
    }
}
