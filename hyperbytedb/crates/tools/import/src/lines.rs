//! Splits line protocol into points, statements and comments.

use std::io::{self, BufRead, Cursor, Read};

use client::output::warn;
use export_protocol::INCOMPLETE_MARKER;
use file_formats::csv::{CsvCounts, CsvError};
use file_formats::pause::is_pause;
use points::DecodeOptions;
use points::line_protocol::{LineErrorKind, is_complete_line};

use super::joined::is_pipe_start;
use super::progress::FilePosition;

/// The next element of a file.
#[derive(Debug, PartialEq, Eq)]
pub enum Record {
    /// A point. Its line has been appended to the output buffer.
    Point,
    Statement(String),
    /// The text after `#`.
    Comment(String),
    /// An invalid line, with the reason. Its text may have been appended to the output buffer.
    Invalid(String),
    /// Nothing more has arrived from a pipe. It is repeated several times a second while that lasts.
    Pause,
    /// The next input is a pipe. No pauses are reported until its first lines have arrived.
    PipeStart,
}

/// Parses the line of a point as a node would. Returns [`Record::Point`] or [`Record::Invalid`].
pub fn parse_point(line: &[u8], options: &DecodeOptions) -> Record {
    match points::decode(line, options).errors.first() {
        Some(error) => Record::Invalid(error.reason.to_string()),
        None => Record::Point,
    }
}

/// A source of points.
pub trait RecordSource {
    /// Reads the next record and returns it with its line number, or `None` at the end. Appends the text of points to
    /// `points`.
    ///
    /// # Errors
    /// When the file cannot be read any further. The points read so far are valid.
    fn next(&mut self, points: &mut Vec<u8>) -> io::Result<Option<(u64, Record)>>;

    /// The position of the next record.
    fn position(&self) -> FilePosition;

    /// Continues at a position from an earlier run.
    ///
    /// # Errors
    /// When the file cannot be read.
    fn skip_to(&mut self, position: FilePosition) -> io::Result<()>;

    /// If the file is CSV, reads it to its end and returns its row counts.
    ///
    /// # Errors
    /// When the file cannot be read.
    fn finish_csv(&mut self) -> Result<Option<CsvCounts>, CsvError> {
        Ok(None)
    }
}

/// The maximum length of a point that spans several lines because one of its strings contains line breaks.
const MAX_POINT_BYTES: usize = 1 << 20;
/// The same limit for an export of HyperbyteDB. Its quotes are always closed, and one string alone may exceed 1 MiB.
const MAX_EXPORTED_POINT_BYTES: usize = 64 << 20;

/// The number of pauses within one string after which the user is told that the later lines are held back.
const PAUSES_BEFORE_WARNING: u32 = 20;

/// A point whose first line ends within a string. Offsets count from the start of the point.
#[derive(Clone, Copy)]
struct OpenString {
    first_line_end: usize,
    last_line_end: usize,
    extra_lines: u64,
    pause_count: u32,
}

/// Reads records from line protocol.
pub struct LineRecords<'a> {
    text: &'a mut dyn BufRead,
    /// Lines that were read ahead while looking for the end of a string, and must be read again.
    pushed_back: Cursor<Vec<u8>>,
    /// The beginning of a point whose reading was interrupted by a pause.
    unfinished: Vec<u8>,
    open_string: Option<OpenString>,
    position: FilePosition,
    /// True within a `# DDL` section, where each line is a statement.
    is_ddl: bool,
    /// True until `# DML`, if statements need no `# DDL` before them.
    may_have_statements: bool,
    /// An export of HyperbyteDB has only whole lines, so it is known when it is truncated.
    is_own_export: bool,
}

impl<'a> LineRecords<'a> {
    pub fn new(text: &'a mut dyn BufRead, is_own_export: bool) -> Self {
        Self {
            text,
            pushed_back: Cursor::default(),
            unfinished: Vec::new(),
            open_string: None,
            position: FilePosition::default(),
            is_ddl: false,
            may_have_statements: false,
            is_own_export,
        }
    }

    fn max_point_bytes(&self) -> usize {
        if self.is_own_export {
            MAX_EXPORTED_POINT_BYTES
        } else {
            MAX_POINT_BYTES
        }
    }

    /// InfluxDB's client runs every line before `# DML` as a statement. Points there stay points.
    pub fn with_plain_statements(self, may_have_statements: bool) -> Self {
        Self {
            may_have_statements,
            ..self
        }
    }

    /// Appends a line, or the rest of one.
    fn read_line(&mut self, out: &mut Vec<u8>) -> io::Result<()> {
        if self.pushed_back.read_until(b'\n', out)? == 0 {
            self.text.read_until(b'\n', out)?;
        }
        Ok(())
    }

    fn is_statement(&self, line: &[u8]) -> bool {
        self.is_ddl || self.may_have_statements && looks_like_statement(line)
    }

    /// Appends the lines of a point, which can be several if a string contains line breaks. Returns whether the point
    /// is complete. Appends nothing if it fails, because a truncated line could be read as another point.
    fn read_point(&mut self, points: &mut Vec<u8>) -> io::Result<bool> {
        if self.unfinished.is_empty() {
            let start = points.len();
            let result = self.continue_point(points, start);
            if result.is_err() {
                self.unfinished = points.split_off(start);
            }
            return result;
        }

        // A long line stays where it is until it has ended, so that it is not copied for each pause.
        let mut text = std::mem::take(&mut self.unfinished);
        let result = self.continue_point(&mut text, 0);
        match result {
            Ok(_) => points.append(&mut text),
            Err(_) => self.unfinished = text,
        }
        result
    }

    /// Reads the rest of the point that begins at `start`.
    fn continue_point(&mut self, text: &mut Vec<u8>, start: usize) -> io::Result<bool> {
        if let Some(string) = self.open_string.take() {
            return self.continue_string(text, start, string);
        }

        self.read_line(text)?;
        if self.is_own_export && is_cut(&text[start..]) {
            return Err(cut_export_error());
        }

        let length = text.len() - start;
        self.position.offset += length as u64;
        self.position.line += u64::from(length > 0);
        if length == 0 || text[start..].starts_with(b"#") {
            return Ok(true);
        }
        if !text.ends_with(b"\n") {
            text.push(b'\n');
        }
        if self.is_statement(&text[start..]) || is_complete_line(&text[start..]) {
            return Ok(true);
        }

        let string = OpenString {
            first_line_end: text.len() - start,
            last_line_end: text.len() - start,
            extra_lines: 0,
            pause_count: 0,
        };
        self.continue_string(text, start, string)
    }

    fn continue_string(
        &mut self,
        text: &mut Vec<u8>,
        start: usize,
        mut string: OpenString,
    ) -> io::Result<bool> {
        while string.last_line_end < self.max_point_bytes() {
            if let Err(error) = self.read_line(text) {
                self.suspend_string(string);
                return Err(error);
            }
            let point = &text[start..];
            let line = &point[string.last_line_end..];
            if line.is_empty() && self.is_own_export {
                return Err(cut_export_error());
            }
            if line.is_empty() {
                break;
            }

            string.last_line_end = point.len();
            string.extra_lines += 1;
            // Only a quotation mark can end a string.
            if has_unescaped_quote(line) && is_complete_line(point) {
                self.position.offset += (point.len() - string.first_line_end) as u64;
                self.position.line += string.extra_lines;
                return Ok(true);
            }
        }

        // The quotation mark is never closed, so the following lines are parsed separately.
        let mut lookahead = text.split_off(start + string.first_line_end);
        self.pushed_back.read_to_end(&mut lookahead)?;
        self.pushed_back = Cursor::new(lookahead);
        Ok(false)
    }

    /// A string is not given up after some time, because its own lines would then be taken for points.
    fn suspend_string(&mut self, mut string: OpenString) {
        string.pause_count = string.pause_count.saturating_add(1);
        if string.pause_count == PAUSES_BEFORE_WARNING {
            warn(&format!(
                "line {}: a string is still open, and the later lines are held back until it ends",
                self.position.line
            ));
        }
        self.open_string = Some(string);
    }

    /// The number of the line in which the next record begins.
    fn next_line_number(&self) -> u64 {
        // The first line of an open string has been counted.
        self.position.line + u64::from(self.open_string.is_none())
    }
}

/// Returns true if a line begins with a keyword and cannot be a point, whose second word has a field and its value. A
/// misspelt statement counts too, so that the node reports its error.
fn looks_like_statement(line: &[u8]) -> bool {
    const KEYWORDS: [&str; 11] = [
        "ALTER", "CREATE", "DELETE", "DROP", "EXPLAIN", "GRANT", "KILL", "REVOKE", "SELECT", "SET",
        "SHOW",
    ];
    let words = line.split(u8::is_ascii_whitespace);
    let mut words = words.filter(|word| !word.is_empty());
    let is_keyword = |word: &[u8]| {
        let mut keywords = KEYWORDS.iter();
        keywords.any(|keyword| word.eq_ignore_ascii_case(keyword.as_bytes()))
    };
    words.next().is_some_and(is_keyword)
        && words
            .next()
            .is_some_and(|word| !word.contains(&b'=') && !word.ends_with(b"\\"))
}

/// Returns true if the first line that is no comment is valid InfluxQL. Its semicolons and commas would pass for CSV.
pub fn starts_with_statement(head: &[u8]) -> bool {
    let head = String::from_utf8_lossy(head);
    let mut lines = head.lines().map(str::trim);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with('#'));
    first.is_some_and(|line| influxql::parse_query(line).is_ok())
}

/// The error to report if this is the line with which a node ends an export that has failed.
fn incomplete_export_error(line: &[u8]) -> Option<io::Error> {
    let reason = line
        .strip_prefix(INCOMPLETE_MARKER.as_bytes())?
        .strip_prefix(b":")?;
    let message = format!(
        "the export was broken off ({}), and nothing after its line `{INCOMPLETE_MARKER}` is read; export again",
        String::from_utf8_lossy(reason).trim()
    );
    Some(io::Error::new(io::ErrorKind::UnexpectedEof, message))
}

fn is_cut(line: &[u8]) -> bool {
    !line.ends_with(b"\n") && !line.trim_ascii().is_empty()
}

fn cut_export_error() -> io::Error {
    let message = "the last line of the export is cut, and is left out; export again";
    io::Error::new(io::ErrorKind::UnexpectedEof, message)
}

fn has_unescaped_quote(line: &[u8]) -> bool {
    let mut is_escaped = false;
    line.iter().any(|&byte| {
        let is_quote = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_quote
    })
}

impl RecordSource for LineRecords<'_> {
    fn next(&mut self, points: &mut Vec<u8>) -> io::Result<Option<(u64, Record)>> {
        loop {
            let start = points.len();
            let line_number = self.next_line_number();
            let is_complete = match self.read_point(points) {
                Err(error) if is_pipe_start(&error) => {
                    return Ok(Some((line_number, Record::PipeStart)));
                }
                Err(error) if is_pause(&error) => return Ok(Some((line_number, Record::Pause))),
                result => result?,
            };
            let line = &points[start..];
            if line.is_empty() {
                return Ok(None);
            }
            if let Some(error) = incomplete_export_error(line) {
                points.truncate(start);
                return Err(error);
            }

            let text = || String::from_utf8_lossy(line).trim().to_string();
            // The node skips only these blanks, so a measurement can begin with any other white space.
            let mut content = line.trim_ascii_end().iter();
            let record = match content.find(|byte| !b" \t\0".contains(byte)) {
                Some(b'#') => {
                    let text = text().trim_start_matches('#').trim().to_string();
                    self.is_ddl = text == "DDL" || (self.is_ddl && text != "DML");
                    self.may_have_statements &= text != "DML";
                    Some(Record::Comment(text))
                }
                Some(_) if self.is_statement(line) => Some(Record::Statement(text())),
                // The node would replace such bytes in a string, but the file can be read again in its right encoding.
                Some(_) if str::from_utf8(line).is_err() => {
                    let reason = LineErrorKind::InvalidUtf8.to_string();
                    return Ok(Some((line_number, Record::Invalid(reason))));
                }
                Some(_) if is_complete => return Ok(Some((line_number, Record::Point))),
                Some(_) => {
                    let reason = "unbalanced quotes".to_string();
                    return Ok(Some((line_number, Record::Invalid(reason))));
                }
                None => None,
            };
            points.truncate(start);
            if let Some(record) = record {
                return Ok(Some((line_number, record)));
            }
        }
    }

    fn position(&self) -> FilePosition {
        self.position
    }

    fn skip_to(&mut self, position: FilePosition) -> io::Result<()> {
        io::copy(&mut self.text.take(position.offset), &mut io::sink())?;
        self.position = position;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pauses before each byte.
    struct SlowReader<'a> {
        rest: &'a [u8],
        has_paused: bool,
    }

    impl Read for SlowReader<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.has_paused = !self.has_paused;
            if self.has_paused {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            Read::take(&mut self.rest, 1).read(buffer)
        }
    }

    #[test]
    fn pauses_at_every_byte_do_not_change_the_records() {
        let text = b"# a\r\na v=\"x\n\ny\" 1\r\n\nb v=2\nc v=\"open\nd v=4\ne v=5";
        let source = SlowReader {
            rest: text,
            has_paused: false,
        };
        let mut records = parse_from(io::BufReader::new(source));
        assert!(records.contains(&(2, Record::Pause, String::new())));

        records.retain(|(_, record, _)| *record != Record::Pause);
        assert_eq!(records.len(), 6);
        assert_eq!(records, parse_records(text));
    }

    fn parse_records(text: &[u8]) -> Vec<(u64, Record, String)> {
        parse_from(text)
    }

    fn parse_from(mut text: impl BufRead) -> Vec<(u64, Record, String)> {
        let mut lines = LineRecords::new(&mut text, false);
        let (mut records, mut points) = (Vec::new(), Vec::new());
        while let Some((number, record)) = lines.next(&mut points).unwrap() {
            records.push((
                number,
                record,
                String::from_utf8(std::mem::take(&mut points)).unwrap(),
            ));
        }
        records
    }

    #[test]
    fn export_file_is_split_into_points_statements_and_comments() {
        let text = "# DDL\r\nCREATE DATABASE d\r\n\r\n# DML\n# CONTEXT-DATABASE: d\na v=\"x\ny\" 1\r\nb,t=\"q v=\"\\\"\" 2\n \nc v=1";
        let comment = |text: &str| Record::Comment(text.to_string());
        let empty = String::new;
        assert_eq!(
            parse_records(text.as_bytes()),
            [
                (1, comment("DDL"), empty()),
                (2, Record::Statement("CREATE DATABASE d".into()), empty()),
                (4, comment("DML"), empty()),
                (5, comment("CONTEXT-DATABASE: d"), empty()),
                (6, Record::Point, "a v=\"x\ny\" 1\r\n".into()),
                (8, Record::Point, "b,t=\"q v=\"\\\"\" 2\n".into()),
                (10, Record::Point, "c v=1\n".into()),
            ]
        );
    }

    #[test]
    fn unclosed_quote_rejects_only_its_own_line() {
        let text = format!("a v=\"x 1\n{}c v=", "b v=1 2\n".repeat(200_000));
        let records = parse_records(text.as_bytes());
        let invalid = Record::Invalid("unbalanced quotes".into());
        assert_eq!(records[0], (1, invalid, "a v=\"x 1\n".into()));
        assert_eq!(records[1], (2, Record::Point, "b v=1 2\n".into()));
        assert_eq!(records.len(), 200_002);
        assert_eq!(records[200_001], (200_002, Record::Point, "c v=\n".into()));
    }

    #[test]
    fn reading_resumes_at_saved_position() {
        let text = b"a v=1\n\nb v=\"\n\" 2\nc v=3\n";
        let mut source = &text[..];
        let mut lines = LineRecords::new(&mut source, false);
        let mut points = Vec::new();
        lines.next(&mut points).unwrap();
        lines.next(&mut points).unwrap();
        let position = lines.position();
        let mut source = &text[..];
        let mut resumed = LineRecords::new(&mut source, false);
        resumed.skip_to(position).unwrap();
        points.clear();
        assert_eq!(resumed.next(&mut points).unwrap(), Some((5, Record::Point)));
        assert_eq!(points, b"c v=3\n");
    }
}
