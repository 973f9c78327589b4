//! Recognizes the format of a file from its first bytes.

use points::line_protocol::EXPORT_HEADER;
use points::{DecodeOptions, decode};

use crate::csv::{CsvDialect, is_time_name};

/// The number of lines to inspect.
const MAX_INSPECTED_LINES: usize = 20;
const DELIMITERS: [char; 4] = [',', ';', '\t', '|'];

/// The first bytes of a ZIP archive, such as a workbook.
pub const ZIP_MAGIC: &[u8] = b"PK\x03\x04";

/// The format of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileFormat {
    /// Line protocol, with or without the header of an export. Unknown kinds of text count as line protocol, so that their
    /// lines are rejected one by one.
    LineProtocol,
    Csv,
    /// An Excel workbook, `.xlsx`.
    Workbook,
    /// Parquet, or Arrow as a file or a stream.
    Columnar,
    /// Binary data or markup, for which there is no reader.
    Unsupported,
}

/// Recognizes a format from the first few KiB of a file. If the file is text, they must be UTF-8.
#[must_use]
pub fn recognize(head: &[u8]) -> FileFormat {
    if is_own_export(head) {
        return FileFormat::LineProtocol;
    }
    if head.starts_with(ZIP_MAGIC) {
        return recognize_archive(head);
    }
    if crate::columnar::has_magic(head) {
        return FileFormat::Columnar;
    }
    if is_binary(head) || wraps_text(head) {
        return FileFormat::Unsupported;
    }
    let text = String::from_utf8_lossy(head).replace('\0', "");
    let text = text.trim_start();
    if CsvDialect::detect(text) != CsvDialect::Plain {
        return FileFormat::Csv;
    }
    if is_markup(text) {
        return FileFormat::Unsupported;
    }
    // An export starts with comments and statements, so its first lines may not contain any points.
    if !has_export_comment(text) && has_csv_header(text, has_points(head)) {
        FileFormat::Csv
    } else {
        FileFormat::LineProtocol
    }
}

fn has_export_comment(text: &str) -> bool {
    let mut comments = text
        .lines()
        .filter_map(|line| Some(line.strip_prefix('#')?.trim()));
    comments.any(|comment| matches!(comment, "DDL" | "DML") || comment.starts_with("CONTEXT-"))
}

/// Returns true if the first lines include the header of a table. The rows below it say little: they may contain equals
/// signs, and `1;GET /?q=1` is even valid line protocol.
fn has_csv_header(text: &str, has_points: bool) -> bool {
    // The lines after the start of a string may be part of it.
    let mut lines = first_lines(text).take_while(|line| !line.contains("=\""));
    if has_points {
        return lines
            .next()
            .is_some_and(|line| !line.contains('=') && names_time(line));
    }
    let mut rows = lines.filter(|line| line.contains(DELIMITERS)).peekable();
    rows.peek().is_some_and(|row| !row.contains('=')) || rows.any(names_time)
}

fn names_time(line: &str) -> bool {
    let mut cells = line.split(DELIMITERS);
    line.contains(DELIMITERS) && cells.any(|cell| is_time_name(cell.trim_matches(['"', ' '])))
}

/// Returns true if the complete lines that have arrived so far show the format. A comment or a broken line does not: it
/// may be the title of a table, or the end of a line that a sensor began before anybody listened.
pub(crate) fn is_recognizable(head: &[u8]) -> bool {
    // A carriage return ends a line only once it is known that no line feed follows.
    let last_carriage_return = || head.split_last()?.1.iter().rposition(|byte| *byte == b'\r');
    let last_line_feed = head.iter().rposition(|byte| *byte == b'\n');
    let Some(end) = last_line_feed.or_else(last_carriage_return) else {
        return false;
    };

    let text = String::from_utf8_lossy(&head[..=end]).replace('\r', "\n");
    decode(text.as_bytes(), &DecodeOptions::default()).points > 0
        || CsvDialect::detect(&text) != CsvDialect::Plain
        || first_lines(&text).any(|line| !line.contains('=') && names_time(line))
        || first_lines(&text).count() == MAX_INSPECTED_LINES
}

/// Returns true if a file begins like an export of HyperbyteDB.
pub(crate) fn is_own_export(head: &[u8]) -> bool {
    let rest = head.strip_prefix(EXPORT_HEADER.as_bytes());
    matches!(rest, Some([b'\r' | b'\n', ..]))
}

/// Returns true if one of the first lines is valid line protocol.
pub(crate) fn has_points(head: &[u8]) -> bool {
    let text = String::from_utf8_lossy(head);
    first_lines(&text).any(|line| decode(line.as_bytes(), &DecodeOptions::default()).points > 0)
}

fn first_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines()
        .filter(|line| !line.trim().is_empty() && !line.starts_with('#'))
        .take(MAX_INSPECTED_LINES)
}

fn recognize_archive(head: &[u8]) -> FileFormat {
    let names = String::from_utf8_lossy(head);
    if names.contains("xl/") || names.contains("[Content_Types]") {
        FileFormat::Workbook
    } else {
        FileFormat::Unsupported
    }
}

/// Returns true for a format in which lines of text can lie unchanged. Such a file would pass as text, and be imported in part.
fn wraps_text(head: &[u8]) -> bool {
    const ZSTD: &[u8] = b"\x28\xb5\x2f\xfd";
    const LZ4: &[u8] = b"\x04\x22\x4d\x18";
    const AVRO: &[u8] = b"Obj\x01";

    let is_tar = matches!(head.get(257..265), Some(b"ustar\x0000" | b"ustar  \0"));
    let signatures = [ZSTD, LZ4, AVRO, b"SQLite format 3\0", b"%PDF-"];
    is_tar || signatures.iter().any(|start| head.starts_with(start))
}

/// Tells binary data from text in which power cuts have left runs of zero bytes. A tenth of random bytes are control
/// characters, and so is every other byte of UTF-16.
fn is_binary(head: &[u8]) -> bool {
    if !head.contains(&0) {
        return false;
    }
    let mut bytes = head.to_vec();
    bytes.dedup_by(|a, b| *a == 0 && *b == 0);
    let is_control = |byte: &&u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
    let controls = bytes.iter().filter(is_control).count();
    !bytes.contains(&b'\n') || (controls - 1) * 20 > bytes.len()
}

/// Markup must not be tried as line protocol, because a line of XML such as `<row id="1"` is a valid point.
fn is_markup(text: &str) -> bool {
    let prefix = text[..text.floor_char_boundary(200)].to_ascii_lowercase();
    let is_json = prefix
        .strip_prefix(['{', '['])
        .is_some_and(|rest| rest.trim_start().starts_with(['"', '{', '[']));

    is_json
        || ["<!doctype html", "<html", "<?xml"]
            .iter()
            .any(|start| prefix.starts_with(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tar_archive_of_text_is_unsupported() {
        let mut head = b"points.lp".to_vec();
        head.resize(257, 0);
        head.extend(b"ustar  \0");
        head.resize(512, 0);
        head.extend(b"m v=1 1\n".repeat(100));

        assert_eq!(recognize(&head), FileFormat::Unsupported);
    }

    #[test]
    fn binary_file_that_is_mostly_lines_of_text_is_unsupported() {
        for start in [
            &b"\x28\xb5\x2f\xfd\x04\x58"[..],
            b"\x04\x22\x4d\x18\x64\x40",
            b"Obj\x01\x04",
            b"SQLite format 3\0\x10\0",
            b"%PDF-1.4\n",
        ] {
            let head = [start, &b"m v=1 1\n".repeat(100)].concat();

            assert_eq!(recognize(&head), FileFormat::Unsupported, "{start:?}");
        }
    }

    #[test]
    fn format_is_recognized_from_first_bytes() {
        let format_name = |head: &[u8]| match recognize(head) {
            FileFormat::Unsupported => "unsupported",
            FileFormat::Csv => "csv",
            FileFormat::Workbook => "workbook",
            FileFormat::Columnar => "columnar",
            FileFormat::LineProtocol => "lines",
        };
        for (head, expected) in [
            (&b"cpu,host=a v=1 1\n"[..], "lines"),
            (b"", "lines"),
            (b"ORCHARD,row=1 v=1\n", "lines"),
            (b"BZh v=1\n", "lines"),
            (b"PAR1\x15\x04", "columnar"),
            (b"ARROW1\0\0", "columnar"),
            (b"# DDL\nCREATE DATABASE d\n", "lines"),
            (b"bad\ncpu v=1\n", "lines"),
            (b"# a comment\ntime,host=a v=1\n", "lines"),
            (b"time,temp\n2026-01-01,1\n", "csv"),
            (b"Report\n\nDatum;Wert\n01.02.2026;1,5\n", "csv"),
            (b"#datatype,string,long\n", "csv"),
            (b"timeStamp,URL\n1,https://a.example/?q=tea\n", "csv"),
            (b"when;request\n1;a=b\n", "csv"),
            (b"time;request\n1;GET /?q=1\n", "csv"),
            (b"rate=5, unit=C\ntime,v (k=2)\n1,2\n", "csv"),
            (b"# Weather\ntime,v\n1,2\n", "csv"),
            (b"m,h=a v=\nm,h=b v=\n", "lines"),
            (b"log text=\"a\ntime,b\nc\" 1\n", "lines"),
            (b"# DDL\nSELECT a,b INTO d..m FROM d..n\n", "lines"),
            (b"name,tags,time,v\n", "csv"),
            (b"name,time,v\n", "csv"),
            (b"# m,h=a\ntime,v\n", "csv"),
            (b"{\"results\":[]}", "unsupported"),
            (b"<!DOCTYPE html><html>", "unsupported"),
            (b"<?xml version=\"1.0\"?>", "unsupported"),
            (b"PK\x03\x04....xl/workbook.xml", "workbook"),
            (
                b"PK\x03\x04....mimetypeapplication/vnd.oasis.opendocument.spreadsheet",
                "unsupported",
            ),
            (b"PK\x03\x04....a.txt", "unsupported"),
            (b"ab\0\0\x01\x02", "unsupported"),
            (b"\0\0\0\0", "unsupported"),
            (b"\x22\x04t\0,\0v\0\n\0", "unsupported"),
            (b"time,v\n\0\0\0\0 2026-01-01,1\n", "csv"),
            (b"m v=1 1\n\0\0\0\0", "lines"),
        ] {
            assert_eq!(
                format_name(head),
                expected,
                "{}",
                String::from_utf8_lossy(head)
            );
        }
    }
}
