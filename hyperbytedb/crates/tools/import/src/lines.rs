//! Splits line protocol into points, statements and comments.

use std::io::{self, BufRead, Cursor, Read};

use file_formats::csv::{CsvCounts, CsvError};
use points::line_protocol::is_complete_line;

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

/// Reads records from line protocol.
pub struct LineRecords<'a> {
    text: &'a mut dyn BufRead,
    /// Lines that were read ahead while looking for the end of a string, and must be read again.
    pushed_back: Cursor<Vec<u8>>,
    position: FilePosition,
    /// True within a `# DDL` section, where each line is a statement.
    is_ddl: bool,
    /// True until `# DML`, if statements need no `# DDL` before them.
    may_have_statements: bool,
    max_point_bytes: usize,
}

impl<'a> LineRecords<'a> {
    pub fn new(text: &'a mut dyn BufRead, is_own_export: bool) -> Self {
        Self {
            text,
            pushed_back: Cursor::default(),
            position: FilePosition::default(),
            is_ddl: false,
            may_have_statements: false,
            max_point_bytes: if is_own_export {
                MAX_EXPORTED_POINT_BYTES
            } else {
                MAX_POINT_BYTES
            },
        }
    }

    /// InfluxDB's client runs every line before `# DML` as a statement. Points there stay points.
    pub fn with_plain_statements(self, may_have_statements: bool) -> Self {
        Self {
            may_have_statements,
            ..self
        }
    }

    /// Appends a line. Returns its length in the file.
    fn read_line(&mut self, out: &mut Vec<u8>) -> io::Result<usize> {
        match self.pushed_back.read_until(b'\n', out)? {
            0 => self.text.read_until(b'\n', out),
            length => Ok(length),
        }
    }

    fn is_statement(&self, line: &[u8]) -> bool {
        self.is_ddl || self.may_have_statements && looks_like_statement(line)
    }

    /// Appends the lines of a point, which can be several if a string contains line breaks. Returns whether the point
    /// is complete.
    fn read_point(&mut self, points: &mut Vec<u8>) -> io::Result<bool> {
        let start = points.len();
        let length = self.read_line(points)?;
        self.position.offset += length as u64;
        self.position.line += u64::from(length > 0);
        if length == 0 || points[start..].starts_with(b"#") {
            return Ok(true);
        }
        if !points.ends_with(b"\n") {
            points.push(b'\n');
        }
        if self.is_statement(&points[start..]) || is_complete_line(&points[start..]) {
            return Ok(true);
        }
        let (first_line_end, mut extra_lines) = (points.len(), 0);
        while points.len() - start < self.max_point_bytes {
            let line_start = points.len();
            if self.read_line(points)? == 0 {
                break;
            }
            extra_lines += 1;
            // Only a quotation mark can end a string.
            if has_unescaped_quote(&points[line_start..]) && is_complete_line(&points[start..]) {
                self.position.offset += (points.len() - first_line_end) as u64;
                self.position.line += extra_lines;
                return Ok(true);
            }
        }
        // The quotation mark is never closed, so the following lines are parsed separately.
        let mut lookahead = points.split_off(first_line_end);
        self.pushed_back.read_to_end(&mut lookahead)?;
        self.pushed_back = Cursor::new(lookahead);
        Ok(false)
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
            let (start, line_number) = (points.len(), self.position.line + 1);
            let is_complete = self.read_point(points).inspect_err(|_| {
                // Drop a truncated last line, because it could be read as another point.
                points.truncate(start);
            })?;
            let line = &points[start..];
            if line.is_empty() {
                return Ok(None);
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

    fn parse_records(mut text: &[u8]) -> Vec<(u64, Record, String)> {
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
