//! The names and media types of ClickHouse's output formats. The engine decides which formats exist.

use crate::error::RequestError;

/// The format of a request that names none.
pub const DEFAULT_FORMAT: &str = "TabSeparated";
const NAME_BYTES_MAX: usize = 64;

/// Ensures that a name is safe in a statement and in a header.
pub fn check_name(name: &str) -> Result<(), RequestError> {
    let is_word = name.bytes().all(|byte| byte.is_ascii_alphanumeric());
    if is_word && (1..=NAME_BYTES_MAX).contains(&name.len()) {
        Ok(())
    } else {
        Err(RequestError::InvalidFormatName)
    }
}

/// The media type of a format. It is never one that a browser would run scripts in, so `XML` is plain text.
#[must_use]
pub fn content_type(format: &str) -> &'static str {
    let name = format.to_ascii_lowercase();
    let starts_with_any = |prefixes: &[&str]| prefixes.iter().any(|start| name.starts_with(start));
    if starts_with_any(&["jsonl", "ndjson"]) {
        "application/x-ndjson; charset=UTF-8"
    } else if starts_with_any(&["json"]) {
        if name.contains("eachrow") && name != "jsonobjecteachrow" {
            "application/x-ndjson; charset=UTF-8"
        } else {
            "application/json; charset=UTF-8"
        }
    } else if starts_with_any(&["csv"]) {
        "text/csv; charset=UTF-8"
    } else if starts_with_any(&["tabseparated", "tsv"]) {
        "text/tab-separated-values; charset=UTF-8"
    } else if starts_with_any(&[
        "customseparated",
        "lineasstring",
        "markdown",
        "null",
        "pretty",
        "prometheus",
        "sqlinsert",
        "tskv",
        "values",
        "vertical",
        "xml",
    ]) {
        "text/plain; charset=UTF-8"
    } else {
        "application/octet-stream"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_type_follows_the_family_of_a_format() {
        for (format, expected) in [
            ("JSONCompact", "application/json"),
            ("jsoneachrow", "application/x-ndjson"),
            ("CSVWithNames", "text/csv"),
            ("TSV", "text/tab-separated-values"),
            ("XML", "text/plain"),
            ("RawBLOB", "application/octet-stream"),
        ] {
            assert!(content_type(format).starts_with(expected), "{format}");
        }
    }
}
