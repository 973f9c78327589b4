//! Splits text into records and cells.
//!
//! The `csv` crate is not used because it repairs broken quoting silently, so that an unclosed quotation mark swallows
//! the rows after it, and because it does not report which cells were quoted.

use std::io::{BufRead, Read};
use std::ops::Range;

use encoding_rs::WINDOWS_1252;

use super::{CsvDialect, CsvError, CsvSource, SheetShape};

/// The maximum size of a record. Without a limit, an unclosed quotation mark would load the rest of the file.
pub(super) const MAX_RECORD_BYTES: usize = 16 << 20;
const BYTE_ORDER_MARK: &str = "\u{feff}";

/// The position of a cell in the text of its record.
#[derive(Debug, Clone, Default)]
struct CellSpan {
    range: Range<usize>,
    is_quoted: bool,
}

/// A row of cells, which spans several lines if a quoted cell contains a line break.
#[derive(Debug, Default)]
pub(super) struct Record {
    text: String,
    spans: Vec<CellSpan>,
    /// The number of its first line.
    pub(super) line: u64,
    /// False if this is the last record of the file and no line break follows it.
    pub(super) is_terminated: bool,
    /// True if text follows the closing quotation mark of a cell, so that the cell's end is unknown.
    pub(super) has_stray_quote: bool,
    /// True if zero bytes came before the text. A power cut leaves them in place of what had not reached the disk.
    pub(super) follows_zero_bytes: bool,
    /// True if there are such bytes within the text. The record may then have no cells.
    pub(super) contains_zero_bytes: bool,
}

impl Record {
    pub(super) fn len(&self) -> usize {
        self.spans.len()
    }

    /// The cell at `index`; empty if the record is shorter.
    pub(super) fn cell(&self, index: usize) -> &str {
        let span = self.spans.get(index);
        span.map_or("", |span| &self.text[span.range.clone()])
    }

    pub(super) fn cells(&self) -> impl Iterator<Item = &str> + Clone {
        self.spans.iter().map(|span| &self.text[span.range.clone()])
    }

    pub(super) fn is_quoted(&self, index: usize) -> bool {
        self.spans.get(index).is_some_and(|span| span.is_quoted)
    }

    /// The number of cells up to the last one that is not blank.
    pub(super) fn width(&self) -> usize {
        let last = (0..self.len()).rfind(|index| !self.cell(*index).trim().is_empty());
        last.map_or(0, |index| index + 1)
    }

    /// Replaces a cell, and adds empty ones before it if the record is shorter.
    pub(super) fn set(&mut self, index: usize, value: &str) {
        if index >= self.spans.len() {
            self.spans.resize(index + 1, CellSpan::default());
        }
        let start = self.text.len();
        self.text.push_str(value);
        self.spans[index].range = start..self.text.len();
    }

    /// Gives a row of a workbook its line breaks back, and the empty cells at its end.
    fn restore_row(&mut self, sheet: SheetShape) {
        if self.content_end() == 0 {
            return;
        }

        for index in 0..self.len() {
            if self.cell(index).contains('\r') {
                let restored = self.cell(index).replace('\r', "\n");
                self.set(index, &restored);
            }
        }
        self.spans
            .resize(sheet.columns.max(self.len()), CellSpan::default());
    }

    /// The end of the text without its line break.
    fn content_end(&self) -> usize {
        self.text.trim_end_matches(['\r', '\n']).len()
    }
}

/// Reads the records of a UTF-8 text.
pub(super) struct RecordReader<'a> {
    source: CsvSource<'a>,
    delimiter: u8,
    dialect: CsvDialect,
    sheet: Option<SheetShape>,
    /// The number of lines read.
    line: u64,
    buffer: Vec<u8>,
}

impl<'a> RecordReader<'a> {
    pub(super) fn new(
        source: CsvSource<'a>,
        delimiter: u8,
        dialect: CsvDialect,
        sheet: Option<SheetShape>,
    ) -> Self {
        Self {
            source,
            delimiter,
            dialect,
            sheet,
            line: 0,
            buffer: Vec::new(),
        }
    }

    /// Skips lines without checking their quoting or encoding.
    pub(super) fn skip_lines(&mut self, count: u64) -> Result<(), CsvError> {
        while self.line < count && self.source.skip_until(b'\n')? > 0 {
            self.line += 1;
        }
        Ok(())
    }

    /// Reads the next record. Returns false at the end of the text.
    pub(super) fn read(&mut self, record: &mut Record) -> Result<bool, CsvError> {
        record.text.clear();
        record.spans.clear();
        record.line = self.line + 1;
        record.has_stray_quote = false;
        record.follows_zero_bytes = false;
        record.contains_zero_bytes = false;
        if !self.append_line(record)? {
            return Ok(false);
        }
        if record.contains_zero_bytes {
            // A quotation mark may have been lost, and must not swallow the following rows.
            return Ok(true);
        }
        // If several files were concatenated, a byte order mark can appear at the start of any record.
        if record.text.starts_with(BYTE_ORDER_MARK) {
            record.text.drain(..BYTE_ORDER_MARK.len());
        }
        let has_comments = matches!(
            self.dialect,
            CsvDialect::Annotated | CsvDialect::QueryOutput
        );
        if has_comments && record.text.starts_with("# ") {
            record.spans.push(CellSpan {
                range: 0..record.content_end(),
                is_quoted: false,
            });
        } else {
            self.split(record)?;
        }
        if let Some(sheet) = self.sheet {
            record.restore_row(sheet);
        }
        Ok(true)
    }

    fn split(&mut self, record: &mut Record) -> Result<(), CsvError> {
        let mut start = 0;
        let mut end = record.content_end();
        let mut has_quotes = false;
        while start <= end {
            let content_start = self.skip_spaces(record, start);
            if record.text.as_bytes().get(content_start) == Some(&b'"')
                && let Some(cell_end) = self.read_quoted(record, content_start + 1)?
            {
                start = cell_end + 1;
                end = record.content_end();
                has_quotes = true;
                continue;
            }
            let rest = &record.text.as_bytes()[start..end];
            let length = rest.iter().position(|byte| *byte == self.delimiter);
            let cell_end = length.map_or(end, |length| start + length);
            record.spans.push(CellSpan {
                range: self.trim(&record.text, start..cell_end),
                is_quoted: false,
            });
            start = cell_end + 1;
        }
        if !has_quotes {
            return Ok(());
        }
        for index in 0..record.len() {
            if record.is_quoted(index) && record.cell(index).contains('"') {
                let unescaped = record.cell(index).replace("\"\"", "\"");
                record.set(index, &unescaped);
            }
            // Flux writes a line feed in a string as CR LF, and `influx write` reads that as a line feed again.
            if self.dialect == CsvDialect::Annotated && record.cell(index).contains("\r\n") {
                let converted = record.cell(index).replace("\r\n", "\n");
                record.set(index, &converted);
            }
        }
        Ok(())
    }

    /// Reads a quoted cell whose content begins at `start`. Returns the position of the delimiter or line break after
    /// it, or `None` if other text follows the closing quotation mark.
    fn read_quoted(
        &mut self,
        record: &mut Record,
        start: usize,
    ) -> Result<Option<usize>, CsvError> {
        let line = self.line;
        let mut position = start;
        loop {
            let rest = &record.text.as_bytes()[position..];
            let Some(offset) = rest.iter().position(|byte| *byte == b'"') else {
                position = record.text.len();
                if !self.append_line(record)? {
                    return Err(CsvError::UnclosedQuote { line });
                }
                continue;
            };
            let quote = position + offset;
            if record.text.as_bytes().get(quote + 1) == Some(&b'"') {
                position = quote + 2;
                continue;
            }
            let cell_end = self.skip_spaces(record, quote + 1);
            if record.text.as_bytes().get(cell_end) == Some(&self.delimiter)
                || cell_end >= record.content_end()
            {
                record.spans.push(CellSpan {
                    range: start..quote,
                    is_quoted: true,
                });
                return Ok(Some(cell_end));
            }
            if self.line > line {
                return Err(CsvError::UnclosedQuote { line });
            }
            record.has_stray_quote = true;
            return Ok(None);
        }
    }

    fn skip_spaces(&self, record: &Record, start: usize) -> usize {
        let rest = record.text.as_bytes()[start..].iter();
        start
            + rest
                .take_while(|byte| **byte == b' ' && self.delimiter != b' ')
                .count()
    }

    /// Removes the padding of an unquoted cell. InfluxDB quotes values with a leading space, but not values with a
    /// trailing space. In its dialects, trailing spaces are therefore part of the value.
    fn trim(&self, text: &str, range: Range<usize>) -> Range<usize> {
        let cell = &text[range.clone()];
        let is_visible = |byte: Option<&u8>| byte.is_none_or(u8::is_ascii_graphic);
        if is_visible(cell.as_bytes().first()) && is_visible(cell.as_bytes().last()) {
            return range;
        }
        let start = range.end - cell.trim_start().len();
        match self.dialect {
            CsvDialect::Plain => start..start + cell.trim().len(),
            CsvDialect::Annotated | CsvDialect::InfluxV1 => start..range.end,
            CsvDialect::QueryOutput => range,
        }
    }

    /// Marks a record whose current line has zero bytes, and removes those at its start.
    fn handle_zero_bytes(&mut self, record: &mut Record) {
        if record.text.is_empty() {
            let count = self.buffer.iter().take_while(|byte| **byte == 0).count();
            self.buffer.drain(..count);
            record.follows_zero_bytes = count > 0;
        }
        // A string that a database has exported may contain a single zero byte.
        let run = if self.dialect == CsvDialect::Plain {
            1
        } else {
            2
        };
        if self
            .buffer
            .windows(run)
            .any(|bytes| bytes.iter().all(|byte| *byte == 0))
        {
            record.contains_zero_bytes = true;
            // The cut may have split a character.
            self.buffer.retain(u8::is_ascii);
        }
    }

    fn append_line(&mut self, record: &mut Record) -> Result<bool, CsvError> {
        self.buffer.clear();
        let remaining_bytes = MAX_RECORD_BYTES.saturating_sub(record.text.len());
        let mut source = self.source.by_ref().take(remaining_bytes as u64 + 1);
        if source.read_until(b'\n', &mut self.buffer)? > remaining_bytes {
            return Err(CsvError::RowTooLong { line: record.line });
        }
        if self.buffer.is_empty() {
            return Ok(false);
        }
        self.line += 1;
        if self.buffer.contains(&0) {
            self.handle_zero_bytes(record);
        }
        let text = str::from_utf8(&self.buffer).map_err(|error| {
            let start = error.valid_up_to().saturating_sub(20);
            let (preview, ..) = WINDOWS_1252.decode(&self.buffer[start..]);
            CsvError::NotUtf8 {
                line: self.line,
                preview: preview.trim_end().chars().take(60).collect(),
            }
        })?;
        record.text.push_str(text);
        record.is_terminated = text.ends_with('\n');
        Ok(true)
    }
}
