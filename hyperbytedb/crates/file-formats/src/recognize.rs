//! Recognizes the format of a file from its first bytes.

use points::{DecodeOptions, decode};

use crate::csv::Dialect;

/// The number of lines to inspect.
const LINES: usize = 20;

/// The format of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Line protocol, with or without the header of an export. Unknown formats count as line protocol, so that their
    /// lines are rejected one by one.
    LineProtocol,
    Csv,
    Other(Other),
}

/// A file format that cannot be imported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Other {
    /// The name of the format, with an article.
    pub name: &'static str,
    /// Advice on how to import the data.
    pub advice: &'static str,
}

const UNPACK: &str = "unpack it and import its contents";
const AS_CSV: &str = "save the sheet as CSV, and import that";
const TO_CSV: &str = "convert it to CSV or line protocol first";

/// The magic numbers of binary formats.
const BEGINNINGS: &[(&[u8], &str, &str)] = &[
    (
        b"PAR1",
        "a Parquet file",
        "convert it to CSV with DuckDB: COPY 'x.parquet' TO 'x.csv'",
    ),
    (b"\xd0\xcf\x11\xe0", "an old Excel file", AS_CSV),
    (
        b"\x16\xd1\x16\xd1",
        "an InfluxDB data file",
        "export the database as line protocol with `influx_inspect export`",
    ),
    (b"\x28\xb5\x2f\xfd", "compressed with zstd", UNPACK),
    (b"\xfd7zXZ\0", "compressed with xz", UNPACK),
    (b"BZh", "compressed with bzip2", UNPACK),
    (b"\x04\x22\x4d\x18", "compressed with lz4", UNPACK),
    (b"7z\xbc\xaf", "a 7-Zip archive", UNPACK),
    (b"Rar!", "a RAR archive", UNPACK),
    (b"SQLite format 3\0", "an SQLite database", TO_CSV),
    (b"%PDF", "a PDF file", TO_CSV),
    (b"ARROW1", "an Arrow file", TO_CSV),
    (b"Obj\x01", "an Avro file", TO_CSV),
    (b"ORC", "an ORC file", TO_CSV),
];

/// Recognizes a format from the first few KiB of a file. If the file is text, they must be UTF-8.
#[must_use]
pub fn recognize(head: &[u8]) -> Format {
    if let Some(other) = binary(head) {
        return Format::Other(other);
    }
    let text = String::from_utf8_lossy(head);
    let text = text.trim_start();
    if Dialect::detect(text) != Dialect::Plain {
        return Format::Csv;
    }
    if let Some(other) = markup(text) {
        return Format::Other(other);
    }
    // In an export, points follow comments and statements, which do not identify the format.
    if text.starts_with('#') || has_points(head) {
        return Format::LineProtocol;
    }
    let has = |signs: &[char]| first_lines(text).any(|line| line.contains(signs));
    if has(&[',', ';', '\t', '|']) && !has(&['=']) {
        Format::Csv
    } else {
        Format::LineProtocol
    }
}

/// Returns true if one of the first lines is valid line protocol.
pub(crate) fn has_points(head: &[u8]) -> bool {
    let text = String::from_utf8_lossy(head);
    first_lines(&text).any(|line| decode(line.as_bytes(), &DecodeOptions::default()).points > 0)
}

fn first_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines()
        .filter(|line| !line.trim().is_empty() && !line.starts_with('#'))
        .take(LINES)
}

fn binary(head: &[u8]) -> Option<Other> {
    if head.starts_with(b"PK\x03\x04") {
        let names = String::from_utf8_lossy(head);
        let is_sheet = ["xl/", "[Content_Types]", "opendocument.spreadsheet"]
            .iter()
            .any(|name| names.contains(name));
        return Some(match is_sheet {
            true => Other {
                name: "a spreadsheet",
                advice: AS_CSV,
            },
            false => Other {
                name: "a ZIP archive",
                advice: UNPACK,
            },
        });
    }
    if head.get(257..262) == Some(b"ustar") {
        return Some(Other {
            name: "a tar archive",
            advice: UNPACK,
        });
    }
    let known = BEGINNINGS
        .iter()
        .find(|(begin, ..)| head.starts_with(begin));
    if let Some((_, name, advice)) = known {
        return Some(Other { name, advice });
    }
    head.contains(&0).then_some(Other {
        name: "not a text file",
        advice: TO_CSV,
    })
}

/// Recognizes markup and similar formats, with which no measurement begins.
fn markup(text: &str) -> Option<Other> {
    let begin = text
        .get(..text.floor_char_boundary(200))
        .unwrap_or_default();
    let begin = begin.to_ascii_lowercase();
    let is_json = begin
        .strip_prefix(['{', '['])
        .is_some_and(|rest| rest.trim_start().starts_with(['"', '{', '[']));
    let name = match begin.as_str() {
        _ if is_json => "JSON",
        text if text.starts_with("<!doctype html") || text.starts_with("<html") => {
            "a web page (HTML)"
        }
        text if text.starts_with("<?xml") => "XML",
        _ => return None,
    };
    Some(Other {
        name,
        advice: TO_CSV,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_known_by_how_they_begin() {
        let name = |head: &[u8]| match recognize(head) {
            Format::Other(other) => other.name,
            Format::Csv => "csv",
            Format::LineProtocol => "lines",
        };
        for (head, wanted) in [
            (&b"cpu,host=a v=1 1\n"[..], "lines"),
            (b"", "lines"),
            (b"# DDL\nCREATE DATABASE d\n", "lines"),
            (b"bad\ncpu v=1\n", "lines"),
            (b"# a comment\ntime,host=a v=1\n", "lines"),
            (b"time,temp\n2026-01-01,1\n", "csv"),
            (b"Report\n\nDatum;Wert\n01.02.2026;1,5\n", "csv"),
            (b"#datatype,string,long\n", "csv"),
            (b"name,tags,time,v\n", "csv"),
            (b"name,time,v\n", "csv"),
            (b"# m,h=a\ntime,v\n", "csv"),
            (b"{\"results\":[]}", "JSON"),
            (b"<!DOCTYPE html><html>", "a web page (HTML)"),
            (b"<?xml version=\"1.0\"?>", "XML"),
            (b"PAR1\x15\x04", "a Parquet file"),
            (b"PK\x03\x04....xl/workbook.xml", "a spreadsheet"),
            (b"PK\x03\x04....a.txt", "a ZIP archive"),
            (b"ab\0\0\x01\x02", "not a text file"),
        ] {
            assert_eq!(name(head), wanted, "{}", String::from_utf8_lossy(head));
        }
    }
}
