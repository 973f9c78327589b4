//! Writes points as line protocol.

use std::io::Write;

use thiserror::Error;

use super::line::line_end;
use crate::batch::{FieldColumn, Table, TagSet, Values};
use crate::special::SPECIAL_FIELD;

/// A value to print.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum FieldValue<'a> {
    Float(f64),
    Integer(i64),
    Unsigned(u64),
    Boolean(bool),
    String(&'a str),
}

impl<'a> FieldValue<'a> {
    /// The value in `row`. `None` for a string that is not UTF-8.
    pub fn from_column(values: &'a Values, row: usize) -> Option<FieldValue<'a>> {
        Some(match values {
            Values::Float(values) => FieldValue::Float(values[row]),
            Values::Integer(values) => FieldValue::Integer(values[row]),
            Values::Unsigned(values) => FieldValue::Unsigned(values[row]),
            Values::Boolean(values) => FieldValue::Boolean(values[row]),
            Values::String(values) => FieldValue::String(str::from_utf8(values.get(row)).ok()?),
        })
    }
}

/// The error for a point that line protocol cannot express.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum PrintError {
    #[error("the {role} {name:?} cannot be written as line protocol")]
    InvalidName { role: &'static str, name: String },
    #[error("the value of the field {0:?} is not a finite number")]
    NotFinite(String),
    #[error("a point without fields cannot be written as line protocol")]
    NoFields,
    #[error(
        "a point cannot be written as line protocol: backslashes or quotes in its names hide the line end"
    )]
    AmbiguousLineEnd,
    #[error("a string that is not UTF-8 cannot be written as line protocol")]
    InvalidUtf8,
}

/// Appends a point as one line without a newline at its end. Names and tags are escaped like InfluxDB's clients do,
/// tags are in the order of the set, and the time is in nanoseconds. Decoding the line returns the same point.
///
/// On an error, `out` is unchanged. A name cannot be written if it is empty, ends in a backslash, contains a newline,
/// or starts like a comment or with a blank. Some names with a backslash before an escaped character fail too.
pub fn write_line<'a>(
    out: &mut Vec<u8>,
    measurement: &str,
    tags: &TagSet,
    fields: impl IntoIterator<Item = (&'a str, FieldValue<'a>)>,
    time: Option<i64>,
) -> Result<(), PrintError> {
    let start = out.len();
    let result =
        push_line(out, measurement, tags, fields, time).and_then(|()| check_line_end(out, start));
    if result.is_err() {
        out.truncate(start);
    }
    result
}

/// Checks that the decoder would find the end of the line just written. Its search for line ends follows different
/// rules than its parser, and backslashes or quotes in names can mislead it.
fn check_line_end(out: &mut Vec<u8>, start: usize) -> Result<(), PrintError> {
    out.push(b'\n');
    let ends_correctly = line_end(out, start) == out.len() - 1;
    out.pop();
    if ends_correctly {
        Ok(())
    } else {
        Err(PrintError::AmbiguousLineEnd)
    }
}

impl Table {
    /// Appends `row` as one line, as [`write_line`] does.
    pub fn write_row(&self, row: usize, out: &mut Vec<u8>) -> Result<(), PrintError> {
        self.write_fields(row, self.fields.iter(), out)
    }

    /// As [`Table::write_row`], but without [`SPECIAL_FIELD`], which another product would show. A row that has no other
    /// field gives [`PrintError::NoFields`].
    pub fn write_row_without_special(
        &self,
        row: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), PrintError> {
        let columns = self
            .fields
            .iter()
            .filter(|column| column.name != SPECIAL_FIELD);
        self.write_fields(row, columns, out)
    }

    fn write_fields<'a>(
        &self,
        row: usize,
        columns: impl Iterator<Item = &'a FieldColumn>,
        out: &mut Vec<u8>,
    ) -> Result<(), PrintError> {
        let tags = &self.series[self.series_indexes[row] as usize];
        let mut fields = Vec::with_capacity(self.fields.len());
        for column in columns.filter(|column| column.is_present(row)) {
            let value =
                FieldValue::from_column(&column.values, row).ok_or(PrintError::InvalidUtf8)?;
            fields.push((column.name.as_str(), value));
        }
        write_line(out, &self.measurement, tags, fields, Some(self.times[row]))
    }
}

fn push_line<'a>(
    out: &mut Vec<u8>,
    measurement: &str,
    tags: &TagSet,
    fields: impl IntoIterator<Item = (&'a str, FieldValue<'a>)>,
    time: Option<i64>,
) -> Result<(), PrintError> {
    check_name("measurement", measurement)?;
    for (key, value) in &tags.0 {
        check_name("tag key", key)?;
        check_name("tag value", value)?;
    }
    if measurement.starts_with(['#', '\t', '\0']) {
        return Err(invalid_name_error("measurement", measurement));
    }
    push_series(out, measurement, &tags.0);
    let mut separator = b' ';
    for (key, value) in fields {
        check_field_key(key, separator == b' ')?;
        out.push(separator);
        separator = b',';
        push_escaped(out, key, b",= ", b"\"");
        out.push(b'=');
        push_value(out, key, value)?;
    }
    if separator == b' ' {
        return Err(PrintError::NoFields);
    }
    if let Some(time) = time {
        push_display(out, format_args!(" {time}"));
    }
    Ok(())
}

fn invalid_name_error(role: &'static str, name: &str) -> PrintError {
    PrintError::InvalidName {
        role,
        name: name.to_owned(),
    }
}

fn check_name(role: &'static str, name: &str) -> Result<(), PrintError> {
    if name.is_empty() || name.ends_with('\\') || name.contains('\n') {
        return Err(invalid_name_error(role, name));
    }
    Ok(())
}

/// Checks that a field key can be written. InfluxDB's first pass consumes each backslash together with the next byte,
/// so a literal backslash before a character that needs escaping would cancel the escape.
fn check_field_key(key: &str, is_first: bool) -> Result<(), PrintError> {
    check_name("field key", key)?;
    let starts_with_blank = is_first && key.starts_with(['\t', '\0']);
    let has_ambiguous_escape = ["\\,", "\\=", "\\ "].iter().any(|pair| key.contains(pair));
    if starts_with_blank || has_ambiguous_escape || key == "time" {
        return Err(invalid_name_error("field key", key));
    }
    Ok(())
}

/// Appends the measurement and tags. Distinct series yield distinct text, provided line protocol can express them.
pub(super) fn push_series(out: &mut Vec<u8>, measurement: &str, tags: &[(String, String)]) {
    push_escaped(out, measurement, b", ", b"=\"");
    for (key, value) in tags {
        out.push(b',');
        push_escaped(out, key, b",= ", b"");
        out.push(b'=');
        push_escaped(out, value, b",= ", b"");
    }
}

/// Appends `text`, escaping every byte that is in `always`. A byte in `after_backslash` is escaped only if it follows a
/// literal backslash, which would otherwise be read as an escape.
fn push_escaped(out: &mut Vec<u8>, text: &str, always: &[u8], after_backslash: &[u8]) {
    let mut previous = 0;
    for &byte in text.as_bytes() {
        if always.contains(&byte) || (previous == b'\\' && after_backslash.contains(&byte)) {
            out.push(b'\\');
        }
        out.push(byte);
        previous = byte;
    }
}

fn push_value(out: &mut Vec<u8>, key: &str, value: FieldValue<'_>) -> Result<(), PrintError> {
    match value {
        FieldValue::Float(value) if !value.is_finite() => {
            return Err(PrintError::NotFinite(key.to_owned()));
        }
        // Rust prints the shortest decimal that parses back to the same number, and never uses an exponent.
        FieldValue::Float(value) => push_display(out, format_args!("{value}")),
        FieldValue::Integer(value) => push_display(out, format_args!("{value}i")),
        FieldValue::Unsigned(value) => push_display(out, format_args!("{value}u")),
        FieldValue::Boolean(value) => push_display(out, format_args!("{value}")),
        FieldValue::String(value) => {
            out.push(b'"');
            for &byte in value.as_bytes() {
                if matches!(byte, b'"' | b'\\') {
                    out.push(b'\\');
                }
                out.push(byte);
            }
            out.push(b'"');
        }
    }
    Ok(())
}

fn push_display(out: &mut Vec<u8>, text: std::fmt::Arguments<'_>) {
    // Writing to a vector cannot fail.
    let _ = out.write_fmt(text);
}
