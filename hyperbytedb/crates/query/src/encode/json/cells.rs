//! Single values in JSON.

use arrow_array::{Array, StringArray};

use crate::encode::number;
use crate::expression::column::Column;

/// A column, examined once so that its cells need fewer checks.
pub enum Cells<'a> {
    /// No value is null.
    Integers(&'a [i64]),
    /// No value needs escaping.
    PlainTexts(&'a StringArray),
    Other,
}

impl<'a> Cells<'a> {
    pub fn of(column: &'a Column) -> Self {
        match column {
            Column::Integer(integers) if integers.null_count() == 0 => {
                Self::Integers(integers.values())
            }
            Column::String(texts) if is_plain_text(texts) => Self::PlainTexts(texts),
            _ => Self::Other,
        }
    }
}

#[inline]
pub fn value(column: &Column, row: usize, out: &mut Vec<u8>) {
    match column {
        Column::Float(a) if a.is_valid(row) && a.value(row).is_finite() => {
            number::float(a.value(row), true, out);
        }
        Column::Integer(a) if a.is_valid(row) => number::integer(a.value(row), out),
        Column::Unsigned(a) if a.is_valid(row) => number::unsigned(a.value(row), out),
        Column::String(a) if a.is_valid(row) => string(a.value(row), out),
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
fn are_plain(bytes: &[u8]) -> bool {
    bytes
        .iter()
        .fold(true, |plain, byte| plain & is_plain(*byte))
}

/// Returns true if no string of a column needs an escape. The strings are contiguous, so one pass checks them all.
fn is_plain_text(texts: &StringArray) -> bool {
    let offsets = texts.value_offsets();
    let (from, to) = (offsets[0] as usize, offsets[texts.len()] as usize);
    are_plain(&texts.value_data()[from..to])
}

#[inline]
pub fn quoted(plain: &[u8], out: &mut Vec<u8>) {
    out.reserve(plain.len() + 2);
    out.push(b'"');
    out.extend_from_slice(plain);
    out.push(b'"');
}

/// Appends a quoted and escaped string.
pub fn string(text: &str, out: &mut Vec<u8>) {
    let bytes = text.as_bytes();
    if are_plain(bytes) {
        return quoted(bytes, out);
    }
    out.push(b'"');
    escaped(bytes, out);
    out.push(b'"');
}

fn escaped(bytes: &[u8], out: &mut Vec<u8>) {
    let mut clean = 0;
    for (place, byte) in bytes.iter().enumerate() {
        if is_plain(*byte) {
            continue;
        }
        // U+2028 and U+2029 end lines in JavaScript.
        let separator = matches!(bytes.get(place..place + 3), Some([0xe2, 0x80, 0xa8 | 0xa9]));
        if *byte == 0xe2 && !separator {
            continue;
        }
        out.extend_from_slice(&bytes[clean..place]);
        clean = place + 1;
        match byte {
            b'"' | b'\\' => out.extend_from_slice(&[b'\\', *byte]),
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\r' => out.extend_from_slice(b"\\r"),
            b'\t' => out.extend_from_slice(b"\\t"),
            0xe2 => {
                let last = if bytes[place + 2] == 0xa8 { b'8' } else { b'9' };
                out.extend_from_slice(b"\\u202");
                out.push(last);
                clean = place + 3;
            }
            control => {
                const HEX: &[u8; 16] = b"0123456789abcdef";
                out.extend_from_slice(b"\\u00");
                out.push(HEX[usize::from(control >> 4)]);
                out.push(HEX[usize::from(control & 15)]);
            }
        }
    }
    out.extend_from_slice(&bytes[clean..]);
}
