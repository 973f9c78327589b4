//! Encodes results as MessagePack. An array starts with its length, so a document is buffered in pieces until it is
//! complete. Each length takes four bytes and is filled in at the end.

use arrow_array::Array;
use time_zones::Zone;

use super::pieces::PieceBuffer;
use super::{Encode, EncodeOptions, Epoch, ResultMessage, time};
use crate::expression::column::Column;
use crate::expression::value::Value;
use crate::output::SeriesChunk;

/// Writes results as MessagePack. Times use extension type 5 (seconds in eight bytes, nanoseconds in four) unless the
/// request sets an epoch.
#[derive(Debug)]
pub struct MsgpackEncoder {
    options: EncodeOptions,
    document: PieceBuffer,
    /// The pieces of complete documents that the caller has not taken yet.
    finished: Vec<Vec<u8>>,
    /// The offset of the length of the document's `results` array, and the number of results so far.
    results: Option<(usize, u32)>,
    statement: StatementState,
}

#[derive(Debug, Default)]
struct StatementState {
    id: usize,
    timezone: Option<Zone>,
    messages: Vec<ResultMessage>,
    series: PieceBuffer,
    series_count: u32,
    /// The position of the open series' map, and the number of its entries.
    map: (usize, u8),
    /// True if all series of the statement are written to one document.
    single_document: bool,
    /// The position of the open series' row count, and the count.
    rows: Option<(usize, u32)>,
    open_series: Option<SeriesChunk>,
}

impl MsgpackEncoder {
    #[must_use]
    pub fn new(options: EncodeOptions) -> MsgpackEncoder {
        MsgpackEncoder {
            options,
            document: PieceBuffer::default(),
            finished: Vec::new(),
            results: None,
            statement: StatementState::default(),
        }
    }

    fn close_series(&mut self, partial: bool) {
        let statement = &mut self.statement;
        if let Some((offset, rows)) = statement.rows.take() {
            statement.series.overwrite(offset, &rows.to_be_bytes());
            if partial {
                write_string("partial", &mut statement.series.tail);
                statement.series.tail.push(0xc3);
                // The `partial` entry was not counted when the map was begun.
                let (offset, entries) = statement.map;
                statement
                    .series
                    .overwrite(offset, &[map_header(entries + 1)]);
            }
        }
        statement.open_series = None;
    }

    fn open_series(&mut self, chunk: &SeriesChunk) {
        let statement = &mut self.statement;
        let has_name = !chunk.key.name.is_empty();
        let has_tags = !chunk.key.tags.is_empty();
        let entries = 2 + u8::from(has_name) + u8::from(has_tags);
        statement.map = (statement.series.len(), entries);

        let out = &mut statement.series.tail;
        begin_map(entries, out);
        if has_name {
            write_string("name", out);
            write_string(&chunk.key.name, out);
        }
        if has_tags {
            write_string("tags", out);
            out.push(0xdf);
            write_length(chunk.key.tags.len(), out);
            for (key, value) in &chunk.key.tags {
                write_string(key, out);
                write_string(value, out);
            }
        }
        write_string("columns", out);
        begin_array(chunk.columns.len(), out);
        for column in chunk.columns.iter() {
            write_string(column, out);
        }
        write_string("values", out);
        statement.rows = Some((begin_open_array(&mut statement.series), 0));
        statement.series_count += 1;
        statement.open_series = Some(chunk.header());
    }

    fn write_rows(&mut self, chunk: &SeriesChunk) {
        let width = chunk.values.len() + usize::from(chunk.times.is_some());
        for row in 0..chunk.rows() {
            let out = &mut self.statement.series.tail;
            begin_array(width, out);
            if let Some(times) = &chunk.times {
                write_timestamp(times[row], self.options.epoch, self.statement.timezone, out);
            }
            for column in &chunk.values {
                write_value(column, row, out);
            }
            self.statement.series.cut_tail();
        }
        if let Some((_, count)) = &mut self.statement.rows {
            *count += u32::try_from(chunk.rows()).unwrap_or(u32::MAX);
        }
    }

    fn write_result(&mut self, partial: bool, error: Option<&str>) {
        let (_, count) = self.results.get_or_insert_with(|| {
            begin_map(1, &mut self.document.tail);
            write_string("results", &mut self.document.tail);
            (begin_open_array(&mut self.document), 0)
        });
        *count += 1;

        let series = std::mem::take(&mut self.statement.series);
        let document = &mut self.document.tail;
        if let Some(error) = error {
            begin_map(1, document);
            write_string("error", document);
            write_string(error, document);
            return;
        }

        let messages = std::mem::take(&mut self.statement.messages);
        begin_map(
            2 + u8::from(!messages.is_empty()) + u8::from(partial),
            document,
        );
        write_string("statement_id", document);
        write_integer(i64::try_from(self.statement.id).unwrap_or(0), document);

        if !messages.is_empty() {
            write_string("messages", document);
            begin_array(messages.len(), document);
            for message in &messages {
                begin_map(2, document);
                write_string("level", document);
                write_string(&message.level, document);
                write_string("text", document);
                write_string(&message.text, document);
            }
        }

        write_string("series", document);
        begin_array(self.statement.series_count as usize, document);
        self.document.append(series);
        self.statement.series_count = 0;

        if partial {
            write_string("partial", &mut self.document.tail);
            self.document.tail.push(0xc3);
        }
    }

    fn flush(&mut self, out: &mut Vec<u8>) {
        if let Some((offset, count)) = self.results.take() {
            let mut document = std::mem::take(&mut self.document);
            document.overwrite(offset, &count.to_be_bytes());
            document.move_to(&mut self.finished, out);
        }
    }

    /// Writes a document with the rows so far.
    fn write_document(&mut self, series_continues: bool, out: &mut Vec<u8>) {
        self.close_series(series_continues);
        self.write_result(true, None);
        self.flush(out);
    }
}

impl Encode for MsgpackEncoder {
    fn content_type(&self) -> &'static str {
        "application/x-msgpack"
    }

    fn begin_statement(
        &mut self,
        id: usize,
        timezone: Option<Zone>,
        messages: &[ResultMessage],
        _out: &mut Vec<u8>,
    ) {
        self.statement = StatementState {
            id,
            timezone,
            messages: messages.to_vec(),
            ..StatementState::default()
        };
    }

    fn disable_chunking(&mut self) {
        self.statement.single_document = true;
    }

    fn write_chunk(&mut self, chunk: &SeriesChunk, out: &mut Vec<u8>) {
        let is_same_series =
            |open: &Option<SeriesChunk>| open.as_ref().is_some_and(|open| chunk.continues(open));
        if self.statement.open_series.is_some() && !is_same_series(&self.statement.open_series) {
            if self.options.chunk_rows.is_some() && !self.statement.single_document {
                self.write_document(false, out);
            } else {
                self.close_series(false);
            }
        }
        let max_rows = match self.options.chunk_rows {
            Some(rows) if !self.statement.single_document => rows.max(1),
            _ => usize::MAX,
        };
        if chunk.times.is_none() && chunk.values.is_empty() {
            self.open_series(chunk);
        }
        let mut offset = 0;
        while offset < chunk.rows() {
            let written = self.statement.rows.map_or(0, |(_, rows)| rows as usize);
            if written >= max_rows {
                self.write_document(true, out);
                continue;
            }
            if self.statement.open_series.is_none() {
                self.open_series(chunk);
            }
            let rows = (chunk.rows() - offset).min(max_rows - written);
            self.write_rows(&chunk.slice(offset, rows));
            offset += rows;
        }
    }

    fn mark_partial(&mut self) {
        self.close_series(true);
    }

    fn end_statement(&mut self, error: Option<&str>, out: &mut Vec<u8>) {
        self.close_series(false);
        self.write_result(false, error);
        if self.options.chunk_rows.is_some() {
            self.flush(out);
        }
    }

    fn finish(&mut self, out: &mut Vec<u8>) {
        self.flush(out);
    }

    fn take_pieces(&mut self) -> Vec<Vec<u8>> {
        std::mem::take(&mut self.finished)
    }

    fn held_bytes(&self) -> usize {
        self.document.len() + self.statement.series.len()
    }
}

/// Appends the document of a failed request.
pub fn write_error(message: &str, out: &mut Vec<u8>) {
    begin_map(1, out);
    write_string("error", out);
    write_string(message, out);
}

fn write_length(len: usize, out: &mut Vec<u8>) {
    out.extend_from_slice(&u32::try_from(len).unwrap_or(u32::MAX).to_be_bytes());
}

fn begin_array(len: usize, out: &mut Vec<u8>) {
    out.push(0xdd);
    write_length(len, out);
}

/// Begins an array whose length is not known yet, and returns the position of that length.
fn begin_open_array(buffer: &mut PieceBuffer) -> usize {
    begin_array(0, &mut buffer.tail);
    buffer.len() - size_of::<u32>()
}

fn map_header(len: u8) -> u8 {
    0x80 | (len & 0x0f)
}

fn begin_map(len: u8, out: &mut Vec<u8>) {
    out.push(map_header(len));
}

fn write_string(text: &str, out: &mut Vec<u8>) {
    match u8::try_from(text.len()) {
        Ok(len) if len < 32 => out.push(0xa0 | len),
        Ok(len) => out.extend_from_slice(&[0xd9, len]),
        Err(_) => {
            out.push(0xdb);
            write_length(text.len(), out);
        }
    }
    out.extend_from_slice(text.as_bytes());
}

/// Writes the shortest signed form, as InfluxDB does. The form decides whether Java gets an `Integer` or a `Long`.
fn write_integer(value: i64, out: &mut Vec<u8>) {
    if let Ok(value) = i8::try_from(value) {
        if value < -32 {
            out.push(0xd0);
        }
        out.push(value.cast_unsigned());
    } else if let Ok(value) = i16::try_from(value) {
        out.push(0xd1);
        out.extend_from_slice(&value.to_be_bytes());
    } else if let Ok(value) = i32::try_from(value) {
        out.push(0xd2);
        out.extend_from_slice(&value.to_be_bytes());
    } else {
        out.push(0xd3);
        out.extend_from_slice(&value.to_be_bytes());
    }
}

fn write_timestamp(time_ns: i64, epoch: Epoch, timezone: Option<Zone>, out: &mut Vec<u8>) {
    match epoch {
        Epoch::Rfc3339 => {}
        Epoch::Text => {
            let mut text = Vec::with_capacity(35);
            time::write_rfc3339(time_ns, timezone, &mut text);
            return write_string(&String::from_utf8_lossy(&text), out);
        }
        unit => return write_integer(time_ns / unit.divisor(), out),
    }
    out.extend_from_slice(&[0xc7, 12, 5]);
    out.extend_from_slice(&time_ns.div_euclid(1_000_000_000).to_be_bytes());
    let nanos = u32::try_from(time_ns.rem_euclid(1_000_000_000)).unwrap_or(0);
    out.extend_from_slice(&nanos.to_be_bytes());
}

fn write_value(column: &Column, row: usize, out: &mut Vec<u8>) {
    match column {
        Column::Float(a) if a.is_valid(row) && a.value(row).is_finite() => {
            out.push(0xcb);
            out.extend_from_slice(&a.value(row).to_be_bytes());
        }
        Column::Integer(a) if a.is_valid(row) => write_integer(a.value(row), out),
        Column::Unsigned(a) if a.is_valid(row) => {
            out.push(0xcf);
            out.extend_from_slice(&a.value(row).to_be_bytes());
        }
        Column::String(a) if a.is_valid(row) => write_string(a.value(row), out),
        Column::Boolean(a) if a.is_valid(row) => out.push(if a.value(row) { 0xc3 } else { 0xc2 }),
        Column::Mixed(values) => match &values[row] {
            Value::StringList(texts) => {
                begin_array(texts.len(), out);
                for text in texts {
                    write_string(text, out);
                }
            }
            other => write_value(&Column::repeated(other, 1), 0, out),
        },
        _ => out.push(0xc0),
    }
}
