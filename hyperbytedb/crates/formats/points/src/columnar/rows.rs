//! Decodes the row-oriented MessagePack format, which older clients send.

use super::reader::{MsgpackItem, MsgpackReader};
use super::table::for_each_entry;
use super::{ColumnarError, ColumnarOptions, Result};
use crate::batch::{Batch, TagSet};
use crate::line_protocol::{
    Aliases, DecodeOptions, FieldValue, Precision, decode_with_aliases, write_line,
};

/// Decodes a body of `[{measurement, tags?: {key: str}, fields: {name: value}, timestamp?: int}…]`. A value may be
/// tagged with its type, as in `{"Float": 0.5}`.
///
/// # Errors
/// When the body is malformed or has too many rows; the whole body is then rejected.
pub fn decode_rows(body: &[u8], options: &ColumnarOptions, aliases: Aliases<'_>) -> Result<Batch> {
    let mut reader = MsgpackReader::new(body);
    let mut lines = Vec::new();
    match reader.read_item()? {
        MsgpackItem::Array(length) if length > options.max_points => {
            return Err(ColumnarError::TooManyPoints(options.max_points));
        }
        MsgpackItem::Array(length) => {
            for index in 0..length {
                let result = write_point(&mut reader, options, &mut lines);
                result.map_err(|error| error.with_context(&format!("[{index}]")))?;
                lines.push(b'\n');
            }
        }
        other => return Err(other.unexpected("an array of points")),
    }
    if reader.remaining() > 0 {
        return Err(ColumnarError::new("trailing bytes after the body"));
    }
    let decoded = decode_with_aliases(
        &lines,
        &DecodeOptions {
            precision: Precision::Nanosecond,
            default_time_ns: options.default_time_ns,
            max_points: options.max_points,
            allow_unsigned: options.allow_unsigned,
        },
        aliases,
    );
    match decoded.error_text() {
        Some(text) => Err(ColumnarError::new(text)),
        None => Ok(decoded.batch),
    }
}

/// Reads a point and appends it to `out` as line protocol.
fn write_point(
    reader: &mut MsgpackReader<'_>,
    options: &ColumnarOptions,
    out: &mut Vec<u8>,
) -> Result<()> {
    let mut measurement = "";
    let mut tags = TagSet::default();
    let mut fields = Vec::new();
    let mut time = None;

    for_each_entry(reader, |key, value| {
        match key {
            "measurement" => measurement = value.read_string()?,
            "tags" => for_each_entry(value, |key, value| {
                tags.0
                    .push((key.to_owned(), value.read_string()?.to_owned()));
                Ok(())
            })?,
            "fields" => for_each_entry(value, |name, value| {
                let value = read_scalar(value).map_err(|error| error.with_context(name))?;
                fields.extend(value.map(|value| (name, value)));
                Ok(())
            })?,
            "timestamp" => match value.read_item()? {
                MsgpackItem::Nil => {}
                MsgpackItem::Integer(units) => {
                    let nanoseconds = units.checked_mul(options.precision.nanoseconds());
                    let out_of_range =
                        || ColumnarError::new(format!("timestamp {units} is out of range"));
                    time = Some(nanoseconds.ok_or_else(out_of_range)?);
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
fn read_scalar<'a>(reader: &mut MsgpackReader<'a>) -> Result<Option<FieldValue<'a>>> {
    let item = match reader.read_item()? {
        MsgpackItem::Map(1) => {
            let _type = reader.read_string()?;
            reader.read_item()?
        }
        item => item,
    };
    Ok(Some(match item {
        MsgpackItem::Nil => return Ok(None),
        MsgpackItem::Boolean(value) => FieldValue::Boolean(value),
        MsgpackItem::Integer(value) => FieldValue::Integer(value),
        MsgpackItem::Unsigned(value) => FieldValue::Unsigned(value),
        MsgpackItem::Float(value) => FieldValue::Float(value),
        MsgpackItem::Text(value) => FieldValue::String(value),
        other => return Err(other.unexpected("a value")),
    }))
}
