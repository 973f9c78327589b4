//! JSON, byte for byte as Go's encoder writes it.

mod cells;

use arrow_array::Array;
use time_zones::Zone;

use self::cells::{ColumnCells, write_quoted, write_string, write_value};
use super::{Encode, EncodeOptions, Epoch, ResultMessage, number, time};
use crate::expression::column::Column;
use crate::expression::value::Value;
use crate::output::SeriesChunk;

/// Writes results as JSON: a single document or, with [`EncodeOptions::chunk_rows`], one for each chunk of a series.
#[derive(Debug)]
pub struct JsonEncoder {
    options: EncodeOptions,
    timezone: Option<Zone>,
    statement_id: usize,
    messages: Vec<ResultMessage>,
    /// The number of statements in the open document.
    statement_count: usize,
    /// The series whose rows are being written, stored as a chunk without rows.
    open_series: Option<SeriesChunk>,
    /// True if the open series has rows already.
    has_rows: bool,
    /// True if the open series is cut short.
    is_partial: bool,
    /// Chunked output only: the rows of the open document. It is closed once it is known whether more follow.
    document_rows: usize,
    /// The bytes of the open document that were written so far.
    document_bytes: usize,
    /// Where the open document begins in the caller's buffer, if it has begun during the current call.
    document_start: Option<usize>,
    /// True if all series of the statement are written to one document.
    single_document: bool,
    depth: usize,
}

impl JsonEncoder {
    #[must_use]
    pub fn new(options: EncodeOptions) -> JsonEncoder {
        JsonEncoder {
            options,
            timezone: None,
            statement_id: 0,
            messages: Vec::new(),
            statement_count: 0,
            open_series: None,
            has_rows: false,
            is_partial: false,
            document_rows: 0,
            document_bytes: 0,
            document_start: None,
            single_document: false,
            depth: 0,
        }
    }

    #[inline]
    fn newline_if_pretty(&self, out: &mut Vec<u8>) {
        if self.options.pretty {
            self.write_newline(out);
        }
    }

    #[cold]
    fn write_newline(&self, out: &mut Vec<u8>) {
        out.push(b'\n');
        out.resize(out.len() + 4 * self.depth, b' ');
    }

    #[inline]
    fn open_bracket(&mut self, bracket: u8, out: &mut Vec<u8>) {
        out.push(bracket);
        self.depth += 1;
        self.newline_if_pretty(out);
    }

    #[inline]
    fn close_bracket(&mut self, bracket: u8, out: &mut Vec<u8>) {
        self.depth = self.depth.saturating_sub(1);
        self.newline_if_pretty(out);
        out.push(bracket);
    }

    #[inline]
    fn write_comma(&self, out: &mut Vec<u8>) {
        out.push(b',');
        self.newline_if_pretty(out);
    }

    fn write_key(&self, name: &str, out: &mut Vec<u8>) {
        write_string(name, out);
        out.push(b':');
        if self.options.pretty {
            out.push(b' ');
        }
    }

    /// Ends a call that has written to the open document. `len_before` was the length of the buffer at its start.
    fn count_document_bytes(&mut self, len_before: usize, out: &[u8]) {
        let start = self.document_start.take().unwrap_or(len_before);
        self.document_bytes += out.len() - start;
    }

    fn begin_document(&mut self, out: &mut Vec<u8>) {
        self.document_start = Some(out.len());
        self.open_bracket(b'{', out);
        self.write_key("results", out);
        if self.statement_count == 0 {
            self.statement_count = 1;
            self.open_bracket(b'[', out);
        }
    }

    fn end_document(&mut self, out: &mut Vec<u8>) {
        self.close_bracket(b']', out);
        self.close_bracket(b'}', out);
        out.push(b'\n');
        self.statement_count = 0;
        self.document_rows = 0;
        self.document_bytes = 0;
    }

    fn begin_result(&mut self, out: &mut Vec<u8>) {
        self.open_bracket(b'{', out);
        self.write_key("statement_id", out);
        number::write_unsigned(self.statement_id as u64, out);
    }

    fn write_strings<'s>(&mut self, texts: impl Iterator<Item = &'s String>, out: &mut Vec<u8>) {
        self.open_bracket(b'[', out);
        for (index, text) in texts.enumerate() {
            if index > 0 {
                self.write_comma(out);
            }
            write_string(text, out);
        }
        self.close_bracket(b']', out);
    }

    fn begin_series(&mut self, series: &SeriesChunk, out: &mut Vec<u8>) {
        self.open_bracket(b'{', out);
        if !series.key.name.is_empty() {
            self.write_key("name", out);
            write_string(&series.key.name, out);
            self.write_comma(out);
        }
        if !series.key.tags.is_empty() {
            self.write_key("tags", out);
            self.open_bracket(b'{', out);
            for (index, (key, value)) in series.key.tags.iter().enumerate() {
                if index > 0 {
                    self.write_comma(out);
                }
                self.write_key(key, out);
                write_string(value, out);
            }
            self.close_bracket(b'}', out);
            self.write_comma(out);
        }
        self.write_key("columns", out);
        self.write_strings(series.columns.iter(), out);
        self.has_rows = false;
    }

    fn end_series(&mut self, partial: bool, out: &mut Vec<u8>) {
        if self.has_rows {
            self.close_bracket(b']', out);
        }
        if partial {
            self.write_comma(out);
            self.write_key("partial", out);
            out.extend_from_slice(b"true");
        }
        self.close_bracket(b'}', out);
    }

    fn write_rows(&mut self, chunk: &SeriesChunk, out: &mut Vec<u8>) {
        let cells: Vec<ColumnCells<'_>> = chunk.values.iter().map(ColumnCells::new).collect();
        let mut last_time_range = 0..0;
        for row in 0..chunk.rows() {
            if self.has_rows {
                self.write_comma(out);
            } else {
                self.write_comma(out);
                self.write_key("values", out);
                self.open_bracket(b'[', out);
                self.has_rows = true;
            }

            self.open_bracket(b'[', out);
            let mut first = true;
            if let Some(times) = &chunk.times {
                let start = out.len();
                // Points of many series often have the same time, so reuse the text of the previous row's time.
                if row > 0 && times[row] == times[row - 1] {
                    out.extend_from_within(last_time_range);
                } else {
                    self.write_time(times[row], out);
                }
                last_time_range = start..out.len();
                first = false;
            }

            for (column, cells) in chunk.values.iter().zip(&cells) {
                if !first {
                    self.write_comma(out);
                }
                first = false;
                match cells {
                    ColumnCells::Integers(integers) => number::write_integer(integers[row], out),
                    ColumnCells::PlainStrings(texts) if texts.is_valid(row) => {
                        write_quoted(texts.value(row).as_bytes(), out);
                    }
                    _ => self.write_cell(column, row, out),
                }
            }
            self.close_bracket(b']', out);
        }
    }

    fn write_cell(&mut self, column: &Column, row: usize, out: &mut Vec<u8>) {
        if let Column::Mixed(values) = column {
            match &values[row] {
                Value::StringList(texts) => self.write_strings(texts.iter(), out),
                other => write_value(&Column::repeated(other, 1), 0, out),
            }
        } else {
            write_value(column, row, out);
        }
    }

    fn write_time(&self, time_ns: i64, out: &mut Vec<u8>) {
        match self.options.epoch {
            Epoch::Rfc3339 | Epoch::Text => {
                out.push(b'"');
                time::write_rfc3339(time_ns, self.timezone, out);
                out.push(b'"');
            }
            unit => time::write_epoch(time_ns, unit.divisor(), out),
        }
    }

    fn end_result(&mut self, partial: bool, error: Option<&str>, out: &mut Vec<u8>) {
        let messages = std::mem::take(&mut self.messages);
        if !messages.is_empty() {
            self.write_comma(out);
            self.write_key("messages", out);
            self.open_bracket(b'[', out);
            for (index, message) in messages.iter().enumerate() {
                if index > 0 {
                    self.write_comma(out);
                }
                self.open_bracket(b'{', out);
                self.write_key("level", out);
                write_string(&message.level, out);
                self.write_comma(out);
                self.write_key("text", out);
                write_string(&message.text, out);
                self.close_bracket(b'}', out);
            }
            self.close_bracket(b']', out);
        }
        if partial {
            self.write_comma(out);
            self.write_key("partial", out);
            out.extend_from_slice(b"true");
        }
        if let Some(error) = error {
            self.write_comma(out);
            self.write_key("error", out);
            write_string(error, out);
        }
        self.close_bracket(b'}', out);
    }

    /// Appends rows to the open result.
    fn write_series(&mut self, chunk: &SeriesChunk, out: &mut Vec<u8>) {
        let same_series = self.open_series.as_ref().map(|open| chunk.continues(open));
        match same_series {
            Some(true) => {}
            Some(false) => {
                self.end_series(false, out);
                self.write_comma(out);
                self.begin_series(chunk, out);
            }
            None => {
                self.write_comma(out);
                self.write_key("series", out);
                self.open_bracket(b'[', out);
                self.begin_series(chunk, out);
            }
        }
        if same_series != Some(true) {
            self.open_series = Some(chunk.header());
        }
        self.write_rows(chunk, out);
    }

    fn end_series_list(&mut self, is_partial: bool, out: &mut Vec<u8>) {
        if self.open_series.take().is_some() {
            self.end_series(is_partial, out);
            self.close_bracket(b']', out);
        }
    }

    /// Appends rows so that each document has one series, and at most `max_rows` rows.
    fn write_in_documents(&mut self, chunk: &SeriesChunk, max_rows: usize, out: &mut Vec<u8>) {
        if self
            .open_series
            .as_ref()
            .is_some_and(|open| !chunk.continues(open))
        {
            self.begin_next_document(false, out);
        }

        let mut offset = 0;
        while offset < chunk.rows() {
            if self.document_rows >= max_rows {
                self.begin_next_document(true, out);
            }
            let rows = (chunk.rows() - offset).min(max_rows - self.document_rows);
            self.write_series(&chunk.slice(offset, rows), out);
            self.document_rows += rows;
            offset += rows;
        }
    }

    /// Ends the open document as partial, and continues its statement in a new one.
    fn begin_next_document(&mut self, series_continues: bool, out: &mut Vec<u8>) {
        self.end_series_list(series_continues, out);
        self.end_result(true, None, out);
        self.end_document(out);

        self.begin_document(out);
        self.begin_result(out);
    }
}

impl Encode for JsonEncoder {
    fn content_type(&self) -> &'static str {
        "application/json"
    }

    fn begin_statement(
        &mut self,
        id: usize,
        timezone: Option<Zone>,
        messages: &[ResultMessage],
        out: &mut Vec<u8>,
    ) {
        self.statement_id = id;
        self.timezone = timezone;
        self.messages = messages.to_vec();
        self.single_document = false;

        let len_before = out.len();
        if self.statement_count == 0 {
            self.begin_document(out);
        } else {
            self.statement_count += 1;
            self.write_comma(out);
        }
        self.begin_result(out);
        self.count_document_bytes(len_before, out);
    }

    fn disable_chunking(&mut self) {
        self.single_document = true;
    }

    fn write_chunk(&mut self, chunk: &SeriesChunk, out: &mut Vec<u8>) {
        let len_before = out.len();
        match self.options.chunk_rows {
            Some(max_rows) if !self.single_document => {
                self.write_in_documents(chunk, max_rows.max(1), out);
            }
            _ if chunk.rows() == 0 && !is_empty_table(chunk) => {}
            _ => self.write_series(chunk, out),
        }
        self.count_document_bytes(len_before, out);
    }

    fn open_document_bytes(&self) -> usize {
        self.document_bytes
    }

    fn mark_partial(&mut self) {
        self.is_partial = true;
    }

    fn end_statement(&mut self, error: Option<&str>, out: &mut Vec<u8>) {
        let is_partial = std::mem::take(&mut self.is_partial);
        self.end_series_list(is_partial, out);
        self.end_result(false, error, out);
        if self.options.chunk_rows.is_some() {
            self.end_document(out);
        }
    }

    fn finish(&mut self, out: &mut Vec<u8>) {
        if self.options.chunk_rows.is_some() {
            return;
        }
        if self.statement_count == 0 {
            out.extend_from_slice(b"{\"results\":[]}\n");
            return;
        }
        self.end_document(out);
    }
}

/// Returns true for a table without rows, which is still written with its columns.
fn is_empty_table(chunk: &SeriesChunk) -> bool {
    chunk.times.is_none() && chunk.values.is_empty()
}
