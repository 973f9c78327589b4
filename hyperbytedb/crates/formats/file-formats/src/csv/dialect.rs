//! Recognizes the program that wrote a CSV file.

use super::annotations::{is_annotation, is_typed_name};

/// The kind of CSV file, which determines where to find the measurement, the tags and the time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CsvDialect {
    /// From a spreadsheet, a logger or a script. The options assign the column roles.
    Plain,
    /// The result of a Flux query, or annotated input for `influx write`.
    Annotated,
    /// From InfluxDB 1.x: `influx -format csv`, or a response to `Accept: application/csv`.
    InfluxV1,
    /// From `hyperbytedb query --output csv`.
    QueryOutput,
}

impl CsvDialect {
    /// Detects the dialect from the start of a text.
    pub fn detect(text: &str) -> Self {
        let Some(first_line) = header_line(text) else {
            return Self::Plain;
        };
        let follows_comment = content_lines(text).next() != Some(first_line);
        let cells = || header_cells(first_line);
        let has_cell = |name: &str| cells().any(|cell| cell == name);
        // Line protocol may also follow a comment and contain any of these words, but it always contains a `=`.
        let is_header = !first_line.contains('=');
        let is_flux = has_cell("_time")
            && (has_cell("_measurement") || has_cell("result") && has_cell("table"));
        if cells().next().is_some_and(is_annotation)
            || is_header && (is_flux || cells().any(is_typed_name))
        {
            Self::Annotated
        } else if starts_with_names(first_line, &["name", "time"])
            || starts_with_names(first_line, &["name", "tags", "time"])
        {
            Self::InfluxV1
        } else if is_header
            && follows_comment
            && first_line.starts_with("time,")
            && starts_with_series_comment(text)
        {
            Self::QueryOutput
        } else {
            Self::Plain
        }
    }
}

fn content_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines()
        .map(|line| line.trim_start_matches('\0').trim_end())
        .filter(|line| !line.is_empty() && !line.starts_with("sep="))
}

fn header_line(text: &str) -> Option<&str> {
    content_lines(text).find(|line| !line.starts_with("# "))
}

/// Returns true if the header has the delimiter of InfluxDB 1.x and, like its headers, no quotes around the first names.
pub(super) fn has_verbatim_v1_header(text: &str) -> bool {
    header_line(text)
        .is_some_and(|line| line.starts_with("name,time,") || line.starts_with("name,tags,time,"))
}

fn header_cells(line: &str) -> impl Iterator<Item = &str> {
    line.split([',', ';', '\t'])
        .map(|cell| cell.trim_matches('"'))
}

/// Returns true if a header begins with these columns and has more, however it is delimited and quoted.
pub(super) fn starts_with_names(header: &str, names: &[&str]) -> bool {
    let mut cells = header_cells(header);
    names.iter().all(|name| cells.next() == Some(*name)) && cells.next().is_some()
}

/// Returns true if the text starts with a single comment of the form `# measurement,` or `# measurement,tag=value`.
/// Any other comment is treated as the title of a plain table.
fn starts_with_series_comment(text: &str) -> bool {
    let mut lines = text.trim_start().lines();
    let is_series_key =
        |line: &str| line.ends_with(',') || line.contains(',') && line.contains('=');
    lines.next().is_some_and(is_series_key)
        && lines.next().is_some_and(|line| line.starts_with("time,"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_dialect_from_first_lines() {
        for (text, dialect) in [
            ("time,temp\n2026-01-01,1\n", CsvDialect::Plain),
            ("# Weather in Oslo\ntime,temp\n", CsvDialect::Plain),
            ("time|tag|value\n", CsvDialect::Plain),
            ("# a comment\ntime,host=a v=1\n", CsvDialect::Plain),
            ("#datatype,string,long\n", CsvDialect::Annotated),
            (
                "# a comment\n#constant measurement,m\n",
                CsvDialect::Annotated,
            ),
            (
                "sep=;\nm|measurement;t|dateTime:number\n",
                CsvDialect::Annotated,
            ),
            (",result,table,_time,temp\n", CsvDialect::Annotated),
            ("name,tags,time,v\n", CsvDialect::InfluxV1),
            ("name,time,v\n", CsvDialect::InfluxV1),
            ("# m,h=a\ntime,v\n", CsvDialect::QueryOutput),
            ("# m,\ntime,v\n", CsvDialect::QueryOutput),
        ] {
            assert_eq!(CsvDialect::detect(text), dialect, "{text}");
        }
    }
}
