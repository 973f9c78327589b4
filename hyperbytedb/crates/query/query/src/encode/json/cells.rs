//! Single values in JSON.

use arrow_array::{Array, StringArray};

use crate::encode::number;
use crate::expression::column::Column;

/// A column, classified once up front so that writing each cell needs fewer checks.
pub enum ColumnCells<'a> {
    /// No value is null.
    Integers(&'a [i64]),
    /// No value needs escaping.
    PlainStrings(&'a StringArray),
    Other,
}

impl<'a> ColumnCells<'a> {
    pub fn new(column: &'a Column) -> Self {
        match column {
            Column::Integer(integers) if integers.null_count() == 0 => {
                Self::Integers(integers.values())
            }
            Column::String(texts) if is_plain_text(texts) => Self::PlainStrings(texts),
            _ => Self::Other,
        }
    }
}

#[inline]
pub fn write_value(column: &Column, row: usize, out: &mut Vec<u8>) {
    match column {
        Column::Float(a) if a.is_valid(row) && a.value(row).is_finite() => {
            number::write_float(a.value(row), true, out);
        }
        Column::Integer(a) if a.is_valid(row) => number::write_integer(a.value(row), out),
        Column::Unsigned(a) if a.is_valid(row) => number::write_unsigned(a.value(row), out),
        Column::String(a) if a.is_valid(row) => write_string(a.value(row), out),
        Column::Boolean(a) if a.is_valid(row) => {
            out.extend_from_slice(if a.value(row) { b"true" } else { b"false" });
        }
        _ => out.extend_from_slice(b"null"),
    }
}

/// Returns true if a byte needs no escape in a string literal.
fn is_plain(byte: u8) -> bool {
    !matches!(byte, 0..0x20 | b'"' | b'\\' | b'<' | b'>' | b'&' | 0xe2)
}

/// Returns true if no byte needs an escape. The loop has no early exit, so that the compiler can vectorize it.
fn all_plain(bytes: &[u8]) -> bool {
    bytes
        .iter()
        .fold(true, |plain, byte| plain & is_plain(*byte))
}

/// Returns true if no string of a column needs an escape. The strings are contiguous, so one pass checks them all.
fn is_plain_text(texts: &StringArray) -> bool {
    let offsets = texts.value_offsets();
    let from = offsets[0] as usize;
    let to = offsets[texts.len()] as usize;
    all_plain(&texts.value_data()[from..to])
}

#[inline]
pub fn write_quoted(plain: &[u8], out: &mut Vec<u8>) {
    out.reserve(plain.len() + 2);
    out.push(b'"');
    out.extend_from_slice(plain);
    out.push(b'"');
}

/// Appends a quoted and escaped string.
pub fn write_string(text: &str, out: &mut Vec<u8>) {
    let bytes = text.as_bytes();
    if all_plain(bytes) {
        return write_quoted(bytes, out);
    }
    out.push(b'"');
    write_escaped(bytes, out);
    out.push(b'"');
}

fn write_escaped(bytes: &[u8], out: &mut Vec<u8>) {
    let mut unwritten_start = 0;
    for (index, byte) in bytes.iter().enumerate() {
        if is_plain(*byte) {
            continue;
        }
        // U+2028 and U+2029 end lines in JavaScript.
        let is_line_separator =
            matches!(bytes.get(index..index + 3), Some([0xe2, 0x80, 0xa8 | 0xa9]));
        if *byte == 0xe2 && !is_line_separator {
            continue;
        }
        out.extend_from_slice(&bytes[unwritten_start..index]);
        unwritten_start = index + 1;
        match byte {
            b'"' | b'\\' => out.extend_from_slice(&[b'\\', *byte]),
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\r' => out.extend_from_slice(b"\\r"),
            b'\t' => out.extend_from_slice(b"\\t"),
            0xe2 => {
                let last = if bytes[index + 2] == 0xa8 { b'8' } else { b'9' };
                out.extend_from_slice(b"\\u202");
                out.push(last);
                unwritten_start = index + 3;
            }
            control => {
                const HEX: &[u8; 16] = b"0123456789abcdef";
                out.extend_from_slice(b"\\u00");
                out.push(HEX[usize::from(control >> 4)]);
                out.push(HEX[usize::from(control & 15)]);
            }
        }
    }
    out.extend_from_slice(&bytes[unwritten_start..]);
}
