//! Reads field columns and integer arrays.

use super::reader::{MsgpackItem, MsgpackReader};
use super::{ColumnarError, Result};
use crate::batch::{FieldType, Strings, Values};
use crate::excerpt::word_excerpt;

/// The values and a presence flag for each row; the flags are `None` if every row has a value.
type DecodedColumn = (Values, Option<Vec<bool>>);

/// Reads the column of a field.
///
/// # Errors
/// When the column is malformed, or its values have different types.
pub fn read_column(mut reader: MsgpackReader<'_>, allow_unsigned: bool) -> Result<DecodedColumn> {
    let start = reader.clone();
    let column = match reader.read_item()? {
        MsgpackItem::Array(length) => {
            let field_type = infer_field_type(reader.clone(), length)?;
            read_values(reader, length, field_type)?
        }
        MsgpackItem::Map(key_count) => read_typed_column(reader, key_count)?,
        _ => return Err(start.clone().read_item()?.unexpected("an array or a map")),
    };
    match column.0 {
        Values::Unsigned(_) if !allow_unsigned => Err(ColumnarError::new(
            "unsigned integers are disabled (write.unsigned_integers)",
        )),
        _ => Ok(column),
    }
}

/// The common type of all values of an array; float if there are none.
fn infer_field_type(mut reader: MsgpackReader<'_>, length: usize) -> Result<FieldType> {
    let mut field_type = None;
    for row in 0..length {
        let item_type = match reader.read_item()? {
            MsgpackItem::Nil => continue,
            MsgpackItem::Boolean(_) => FieldType::Boolean,
            MsgpackItem::Integer(_) => FieldType::Integer,
            MsgpackItem::Unsigned(_) => FieldType::Unsigned,
            MsgpackItem::Float(_) => FieldType::Float,
            MsgpackItem::Text(_) => FieldType::String,
            other => return Err(other.unexpected("a value")),
        };
        let is_number = |field_type: FieldType| {
            let numbers = [FieldType::Float, FieldType::Integer, FieldType::Unsigned];
            numbers.contains(&field_type)
        };
        field_type = Some(match field_type {
            None => item_type,
            Some(field_type) if field_type == item_type => item_type,
            // Mixed numbers become floats if any is a float, and unsigned otherwise.
            Some(field_type) if is_number(field_type) && is_number(item_type) => {
                match field_type.min(item_type) {
                    FieldType::Float => FieldType::Float,
                    _ => FieldType::Unsigned,
                }
            }
            Some(field_type) => {
                let message = format!(
                    "row {row} has type {item_type}, but earlier rows have type {field_type}"
                );
                return Err(ColumnarError::new(message));
            }
        });
    }
    Ok(field_type.unwrap_or(FieldType::Float))
}

fn read_values(
    mut reader: MsgpackReader<'_>,
    length: usize,
    field_type: FieldType,
) -> Result<DecodedColumn> {
    let mut values = Values::new(field_type);
    let mut present = Vec::with_capacity(length);
    for row in 0..length {
        let item = reader.read_item()?;
        present.push(item != MsgpackItem::Nil);
        push_value(&mut values, item).map_err(|error| error.with_context(&format!("[{row}]")))?;
    }
    let all_present = present.iter().all(|is_present| *is_present);
    Ok((values, (!all_present).then_some(present)))
}

fn push_value(values: &mut Values, item: MsgpackItem<'_>) -> Result<()> {
    match (values, item) {
        (values, MsgpackItem::Nil) => values.pad(values.len() + 1),
        (Values::Float(values), MsgpackItem::Float(value)) => values.push(check_finite(value)?),
        (Values::Float(values), MsgpackItem::Integer(value)) => values.push(value as f64),
        (Values::Float(values), MsgpackItem::Unsigned(value)) => values.push(value as f64),
        (Values::Integer(values), MsgpackItem::Integer(value)) => values.push(value),
        (Values::Unsigned(values), MsgpackItem::Unsigned(value)) => values.push(value),
        (Values::Unsigned(values), MsgpackItem::Integer(value)) => {
            let unsigned = u64::try_from(value);
            values.push(
                unsigned.map_err(|_| ColumnarError::new("negative value in an unsigned column"))?,
            );
        }
        (Values::Boolean(values), MsgpackItem::Boolean(value)) => values.push(value),
        (Values::String(values), MsgpackItem::Text(value)) => push_text(values, value)?,
        (_, other) => return Err(other.unexpected("a value of the column's type")),
    }
    Ok(())
}

fn push_text(values: &mut Strings, value: &str) -> Result<()> {
    if values.data.len() + value.len() <= i32::MAX as usize {
        values.push(value.as_bytes());
        Ok(())
    } else {
        Err(ColumnarError::new("the strings of the column exceed 2 GiB"))
    }
}

/// Rejects NaN and infinity, as line protocol does.
fn check_finite(value: f64) -> Result<f64> {
    if value.is_finite() {
        Ok(value)
    } else {
        Err(ColumnarError::new(format!(
            "{value} is not a finite number"
        )))
    }
}

/// Reads a column with an explicit type. The map header has already been read.
fn read_typed_column(mut reader: MsgpackReader<'_>, key_count: usize) -> Result<DecodedColumn> {
    let mut field_type = None;
    let mut data = None;
    let mut valid = None;
    for _ in 0..key_count {
        match reader.read_string()? {
            "type" => field_type = Some(parse_type_name(reader.read_string()?)?),
            "data" => data = Some(reader.skip()?),
            "valid" => match reader.read_item()? {
                MsgpackItem::Bytes(bits) => valid = Some(bits),
                other => return Err(other.unexpected("bytes").with_context("valid")),
            },
            other => {
                return Err(ColumnarError::new(format!(
                    "unknown key {:?}",
                    word_excerpt(other)
                )));
            }
        }
    }

    let (Some(field_type), Some(mut data)) = (field_type, data) else {
        return Err(ColumnarError::new("the keys type and data are required"));
    };

    let data_start = data.clone();
    let (mut values, mut present) = match data.read_item()? {
        MsgpackItem::Bytes(bytes) => (unpack(bytes, field_type)?, None),
        MsgpackItem::Array(length) => read_values(data, length, field_type)?,
        _ => {
            return Err(data_start
                .clone()
                .read_item()?
                .unexpected("bytes or an array")
                .with_context("data"));
        }
    };

    if let Some(bits) = valid {
        if bits.len() * 8 < values.len() {
            let message = format!("{} bits for {} rows", bits.len() * 8, values.len());
            return Err(ColumnarError::new(message).with_context("valid"));
        }
        let is_valid = |row: usize| bits[row / 8] >> (row % 8) & 1 == 1;
        let flags = (0..values.len()).map(|row| {
            let non_null = present.as_ref();
            is_valid(row) && non_null.is_none_or(|non_null: &Vec<bool>| non_null[row])
        });
        present = Some(flags.collect());
    }

    if let Values::Float(values) = &mut values {
        for (row, value) in values.iter_mut().enumerate() {
            match &present {
                // Absent values may contain anything.
                Some(present) if !present[row] => *value = 0.0,
                _ => {
                    check_finite(*value)
                        .map_err(|error| error.with_context(&format!("[{row}]")))?;
                }
            }
        }
    }

    Ok((values, present))
}

fn parse_type_name(name: &str) -> Result<FieldType> {
    Ok(match name {
        "f64" => FieldType::Float,
        "i64" => FieldType::Integer,
        "u64" => FieldType::Unsigned,
        "bool" => FieldType::Boolean,
        "str" => FieldType::String,
        other => {
            let message = format!(
                "unknown type {:?}: expected f64, i64, u64, bool or str",
                word_excerpt(other)
            );
            return Err(ColumnarError::new(message).with_context("type"));
        }
    })
}

/// Decodes adjacent little-endian values.
fn unpack(bytes: &[u8], field_type: FieldType) -> Result<Values> {
    Ok(match field_type {
        FieldType::Float => Values::Float(split_words(bytes)?.map(f64::from_le_bytes).collect()),
        FieldType::Integer => {
            Values::Integer(split_words(bytes)?.map(i64::from_le_bytes).collect())
        }
        FieldType::Unsigned => {
            Values::Unsigned(split_words(bytes)?.map(u64::from_le_bytes).collect())
        }
        FieldType::Boolean => Values::Boolean(bytes.iter().map(|byte| *byte != 0).collect()),
        FieldType::String => {
            let message = "strings must be sent as an array, not as bytes";
            return Err(ColumnarError::new(message).with_context("data"));
        }
    })
}

fn split_words(bytes: &[u8]) -> Result<impl Iterator<Item = [u8; 8]>> {
    let (numbers, rest) = bytes.as_chunks::<8>();
    if rest.is_empty() {
        Ok(numbers.iter().copied())
    } else {
        let message = format!("length of {} bytes is not a multiple of 8", bytes.len());
        Err(ColumnarError::new(message))
    }
}

/// Reads integers.
///
/// # Errors
/// When the integers are malformed.
pub fn read_integers(mut reader: MsgpackReader<'_>) -> Result<Vec<i64>> {
    match reader.read_item()? {
        MsgpackItem::Bytes(bytes) => Ok(split_words(bytes)?.map(i64::from_le_bytes).collect()),
        MsgpackItem::Array(length) => {
            let mut integers = Vec::with_capacity(length);
            for index in 0..length {
                match reader.read_item()? {
                    MsgpackItem::Integer(value) => integers.push(value),
                    other => {
                        let error = other.unexpected("an integer");
                        return Err(error.with_context(&format!("[{index}]")));
                    }
                }
            }
            Ok(integers)
        }
        other => Err(other.unexpected("an array or bytes")),
    }
}
