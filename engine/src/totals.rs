//! Puts the header of a result that has totals, but no rows, in its place.
//!
//! chDB writes the header before the first row, or else at the very end of the result. Without rows, the totals of
//! `WITH TOTALS` therefore come before the header, which is then neither JSON nor XML. Such a result has only that one row,
//! so it can be collected and put in order.

use std::ops::Range;

const XML_HEADER_END: &[u8] = b"</meta>\n\t<data>\n";

/// A family of formats that have a header, and something that comes before it by mistake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeaderLayout {
    Json,
    JsonColumns,
    JsonObject,
    Xml,
    Csv,
    TabSeparated,
}

impl HeaderLayout {
    /// `None` for a format whose results need no repair, or cannot be taken apart because it escapes nothing.
    #[must_use]
    pub fn of_format(format: &str) -> Option<Self> {
        Some(match format.to_ascii_lowercase().as_str() {
            "json" | "jsonstrings" | "jsoncompact" | "jsoncompactstrings" => Self::Json,
            "jsoncolumnswithmetadata" => Self::JsonColumns,
            "jsonobjecteachrow" => Self::JsonObject,
            "xml" => Self::Xml,
            "csvwithnames" | "csvwithnamesandtypes" => Self::Csv,
            "tsvwithnames"
            | "tsvwithnamesandtypes"
            | "tabseparatedwithnames"
            | "tabseparatedwithnamesandtypes" => Self::TabSeparated,
            _ => return None,
        })
    }

    /// Returns true if a result that begins with these bytes has its header in the wrong place. Its first byte tells.
    #[must_use]
    pub fn is_misplaced(self, start: &[u8]) -> bool {
        let wrong_byte = match self {
            Self::Json | Self::JsonObject | Self::Csv | Self::TabSeparated => b'\n',
            Self::JsonColumns => b',',
            Self::Xml => b'\t',
        };
        start.first() == Some(&wrong_byte)
    }

    /// Moves the misplaced header of a whole result to its beginning.
    pub fn move_header(self, result: &mut [u8]) {
        if let Some(header) = self.find_header(result) {
            result[..header.end].rotate_left(header.start);
        }
    }

    /// The texts that are sought cannot occur in names or values, in which these formats escape line feeds or `<`.
    fn find_header(self, result: &[u8]) -> Option<Range<usize>> {
        let find = |text: &[u8]| result.windows(text.len()).position(|part| part == text);

        Some(match self {
            Self::Json | Self::JsonColumns => find(b"{\n\t\"meta\":")?..find(b",\n\n\t\"rows\":")?,
            Self::JsonObject => find(b"{")?..result.len(),
            Self::Xml => find(b"<?xml")?..find(XML_HEADER_END)? + XML_HEADER_END.len(),
            Self::Csv => end_of_totals(result, true)?..result.len(),
            Self::TabSeparated => end_of_totals(result, false)?..result.len(),
        })
    }
}

/// The position after the empty line and the record with which a result begins.
fn end_of_totals(result: &[u8], has_quotes: bool) -> Option<usize> {
    let mut is_quoted = false;
    for (position, byte) in result.iter().enumerate().skip(1) {
        match byte {
            b'"' if has_quotes => is_quoted = !is_quoted,
            b'\n' if !is_quoted => return Some(position + 1),
            _ => {}
        }
    }
    None
}
