//! Decodes points one by one, in the format of older clients of columnar servers.

use super::reader::{Item, Reader};
use super::table::each_of;
use super::{ColumnarError, ColumnarOptions, Result};
use crate::batch::{Batch, TagSet};
use crate::line_protocol::{
    Aliases, DecodeOptions, FieldValue, Precision, decode_with_aliases, write_line,
};

/// Decodes a body of `[{measurement, tags?: {key: str}, fields: {name: value}, timestamp?: int}…]`. A value may contain
/// its type, as in `{"Float": 0.5}`.
///
/// # Errors
/// When the body is malformed or has too many rows; the whole body is then rejected.
pub fn decode_rows(body: &[u8], options: &ColumnarOptions, aliases: Aliases<'_>) -> Result<Batch> {
    let mut reader = Reader::new(body);
    let mut lines = Vec::new();
    match reader.item()? {
        Item::Array(length) if length > options.max_points => {
            return Err(ColumnarError::TooManyPoints(options.max_points));
        }
        Item::Array(length) => {
            for at in 0..length {
                let written = write_point(&mut reader, options, &mut lines);
                written.map_err(|error| error.within(&format!("[{at}]")))?;
                lines.push(b'\n');
            }
        }
        other => return Err(other.unexpected("an array of points")),
    }
    if reader.rest() > 0 {
        return Err(ColumnarError::new("trailing bytes after the body"));
    }
    let decoded = decode_with_aliases(
        &lines,
        &DecodeOptions {
            precision: Precision::Nanosecond,
            default_time_ns: options.default_time_ns,
            max_points: options.max_points,
            unsigned: options.unsigned,
        },
        aliases,
    );
    match decoded.error_text() {
        Some(text) => Err(ColumnarError::new(text)),
        None => Ok(decoded.batch),
    }
}

/// Writes a point as the equivalent line.
fn write_point(
    reader: &mut Reader<'_>,
    options: &ColumnarOptions,
    out: &mut Vec<u8>,
) -> Result<()> {
    let (mut measurement, mut tags, mut fields) = ("", TagSet::default(), Vec::new());
    let mut time = None;
    each_of(reader, |key, value| {
        match key {
            "measurement" => measurement = value.text_item()?,
            "tags" => each_of(value, |key, value| {
                tags.0.push((key.to_owned(), value.text_item()?.to_owned()));
                Ok(())
            })?,
            "fields" => each_of(value, |name, value| {
                let value = scalar(value).map_err(|error| error.within(name))?;
                fields.extend(value.map(|value| (name, value)));
                Ok(())
            })?,
            "timestamp" => match value.item()? {
                Item::Nil => {}
                Item::Integer(units) => {
                    let nanoseconds = units.checked_mul(options.precision.nanoseconds());
                    let outside =
                        || ColumnarError::new(format!("timestamp {units} is out of range"));
                    time = Some(nanoseconds.ok_or_else(outside)?);
                }
                other => return Err(other.unexpected("an integer")),
            },
            _ => {
                let _unknown = value.skip()?;
            }
        }
        Ok(())
    })?;
    tags.0.sort();
    write_line(out, measurement, &tags, fields, time)
        .map_err(|error| ColumnarError::new(error.to_string()))
}

/// Reads a value, either bare or with the name of its type; `None` if the field is absent.
fn scalar<'a>(reader: &mut Reader<'a>) -> Result<Option<FieldValue<'a>>> {
    let item = match reader.item()? {
        Item::Map(1) => {
            let _type = reader.text_item()?;
            reader.item()?
        }
        item => item,
    };
    Ok(Some(match item {
        Item::Nil => return Ok(None),
        Item::Boolean(value) => FieldValue::Boolean(value),
        Item::Integer(value) => FieldValue::Integer(value),
        Item::Unsigned(value) => FieldValue::Unsigned(value),
        Item::Float(value) => FieldValue::Float(value),
        Item::Text(value) => FieldValue::String(value),
        other => return Err(other.unexpected("a value")),
    }))
}
