//! CSV: a header for each statement, repeated where the columns change, and a line for each row.

use std::sync::Arc;

use arrow_array::Array;
use time_zones::Zone;

use super::{Encode, EncodeOptions, Epoch, ResultMessage, number, time};
use crate::expression::column::Column;
use crate::expression::value::Value;
use crate::output::SeriesChunk;

/// Writes results as CSV. As in InfluxDB, nothing is written for a statement without rows or for a statement's error.
#[derive(Debug)]
pub struct CsvEncoder {
    options: EncodeOptions,
    timezone: Option<Zone>,
    has_output: bool,
    /// The columns of the current header.
    header: Option<Arc<Vec<String>>>,
}

impl CsvEncoder {
    #[must_use]
    pub fn new(options: EncodeOptions) -> CsvEncoder {
        CsvEncoder {
            options,
            timezone: None,
            has_output: false,
            header: None,
        }
    }
}

impl Encode for CsvEncoder {
    fn content_type(&self) -> &'static str {
        "text/csv"
    }

    fn begin_statement(
        &mut self,
        _id: usize,
        timezone: Option<Zone>,
        _messages: &[ResultMessage],
        _out: &mut Vec<u8>,
    ) {
        self.header = None;
        self.timezone = timezone;
    }

    fn write_chunk(&mut self, chunk: &SeriesChunk, out: &mut Vec<u8>) {
        if chunk.rows() == 0 {
            return;
        }
        if self.header.as_ref() != Some(&chunk.columns) {
            if self.has_output {
                out.push(b'\n');
            }
            self.has_output = true;
            self.header = Some(Arc::clone(&chunk.columns));
            out.extend_from_slice(b"name,tags");
            for column in chunk.columns.iter() {
                out.push(b',');
                write_field(column, out);
            }
            out.push(b'\n');
        }
        let mut prefix = Vec::new();
        write_field(&chunk.key.name, &mut prefix);
        prefix.push(b',');
        write_field(&format_tags(&chunk.key.tags), &mut prefix);
        for row in 0..chunk.rows() {
            out.extend_from_slice(&prefix);
            if let Some(times) = &chunk.times {
                out.push(b',');
                match self.options.epoch {
                    Epoch::Text => time::write_rfc3339(times[row], self.timezone, out),
                    unit => time::write_epoch(times[row], unit.divisor(), out),
                }
            }
            for column in &chunk.values {
                out.push(b',');
                write_value(column, row, out);
            }
            out.push(b'\n');
        }
    }

    fn end_statement(&mut self, _error: Option<&str>, _out: &mut Vec<u8>) {}

    fn shows_errors(&self) -> bool {
        false
    }

    fn finish(&mut self, _out: &mut Vec<u8>) {}
}

/// Appends an error as InfluxDB writes that of a whole request.
pub fn write_error(message: &str, out: &mut Vec<u8>) {
    out.extend_from_slice(b"error\n");
    write_field(message, out);
    out.push(b'\n');
}

/// Formats tags as `key=value,…` with the escapes of line protocol. Empty tags are left out.
fn format_tags(tags: &[(String, String)]) -> String {
    let mut text = String::new();
    for (key, value) in tags.iter().filter(|(_, value)| !value.is_empty()) {
        if !text.is_empty() {
            text.push(',');
        }
        push_escaped(key, &mut text);
        text.push('=');
        push_escaped(value, &mut text);
    }
    text
}

fn push_escaped(part: &str, text: &mut String) {
    for c in part.chars() {
        if matches!(c, ',' | '=' | ' ') {
            text.push('\\');
        }
        text.push(c);
    }
}

fn write_value(column: &Column, row: usize, out: &mut Vec<u8>) {
    match column {
        Column::Float(a) if a.is_valid(row) && a.value(row).is_finite() => {
            number::write_float(a.value(row), false, out);
        }
        Column::Integer(a) if a.is_valid(row) => number::write_integer(a.value(row), out),
        Column::Unsigned(a) if a.is_valid(row) => number::write_unsigned(a.value(row), out),
        Column::String(a) if a.is_valid(row) => write_field(a.value(row), out),
        Column::Boolean(a) if a.is_valid(row) => {
            out.extend_from_slice(if a.value(row) { b"true" } else { b"false" });
        }
        Column::Mixed(values) => match &values[row] {
            // InfluxDB does not write this kind of cell and repeats the previous value instead.
            Value::StringList(texts) => write_field(&texts.join(","), out),
            other => write_value(&Column::repeated(other, 1), 0, out),
        },
        _ => {}
    }
}

/// Appends a field, quoted if necessary.
fn write_field(text: &str, out: &mut Vec<u8>) {
    out.extend_from_slice(points::csv::quote(text, ',').as_bytes());
}
