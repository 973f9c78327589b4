//! Quotes cells of CSV as Go's `encoding/csv` does, for all results and commands.

use std::borrow::Cow;

/// Returns true if a cell must be in quotes. Readers would trim a leading space, and `\.` ends PostgreSQL's input.
fn needs_quotes(cell: &str, delimiter: char) -> bool {
    let is_special = |byte| matches!(byte, b'"' | b'\r' | b'\n');
    cell.bytes().any(is_special)
        || cell.contains(delimiter)
        || cell.starts_with(char::is_whitespace)
        || cell == r"\."
}

/// Returns a cell, in quotes if it needs them.
#[must_use]
pub fn quote(cell: &str, delimiter: char) -> Cow<'_, str> {
    if needs_quotes(cell, delimiter) {
        format!("\"{}\"", cell.replace('"', "\"\"")).into()
    } else {
        cell.into()
    }
}
