//! Recognizes the program that wrote a CSV file.

use super::annotations::{is_annotation, is_typed_name};

/// The kind of CSV file, which determines where to find the measurement, the tags and the time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// From a spreadsheet, a logger or a script. The options assign the column roles.
    Plain,
    /// The result of a Flux query, or annotated input for `influx write`.
    Annotated,
    /// From InfluxDB 1.x: `influx -format csv`, or a response to `Accept: application/csv`.
    InfluxV1,
    /// From `hyperbytedb query --output csv`.
    Query,
}

impl Dialect {
    /// Detects the dialect from the start of a text.
    pub fn detect(text: &str) -> Self {
        let lines = text.lines().map(str::trim_end);
        let mut lines = lines.filter(|line| !line.is_empty() && !line.starts_with("sep="));
        let Some(first) = lines.clone().find(|line| !line.starts_with("# ")) else {
            return Self::Plain;
        };
        let follows_comment = lines.next() != Some(first);
        let cells = || {
            first
                .split([',', ';', '\t'])
                .map(|cell| cell.trim_matches('"'))
        };
        let has_cell = |name: &str| cells().any(|cell| cell == name);
        // Line protocol may also follow a comment and contain any of these words, but it always contains a `=`.
        let is_header = !first.contains('=');
        let is_flux = has_cell("_time")
            && (has_cell("_measurement") || has_cell("result") && has_cell("table"));
        if cells().next().is_some_and(is_annotation)
            || is_header && (is_flux || cells().any(is_typed_name))
        {
            Self::Annotated
        } else if first.starts_with("name,time,") || first.starts_with("name,tags,time,") {
            Self::InfluxV1
        } else if is_header
            && follows_comment
            && first.starts_with("time,")
            && starts_with_series_comment(text)
        {
            Self::Query
        } else {
            Self::Plain
        }
    }
}

/// Returns true if the text starts with a single comment of the form `# measurement,` or `# measurement,tag=value`.
/// Any other comment is the title of a plain table.
fn starts_with_series_comment(text: &str) -> bool {
    let mut lines = text.trim_start().lines();
    let is_key = |line: &str| line.ends_with(',') || line.contains(',') && line.contains('=');
    lines.next().is_some_and(is_key) && lines.next().is_some_and(|line| line.starts_with("time,"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dialect_is_detected_from_the_first_lines() {
        for (text, dialect) in [
            ("time,temp\n2026-01-01,1\n", Dialect::Plain),
            ("# Weather in Oslo\ntime,temp\n", Dialect::Plain),
            ("time|tag|value\n", Dialect::Plain),
            ("# a comment\ntime,host=a v=1\n", Dialect::Plain),
            ("#datatype,string,long\n", Dialect::Annotated),
            ("# a comment\n#constant measurement,m\n", Dialect::Annotated),
            (
                "sep=;\nm|measurement;t|dateTime:number\n",
                Dialect::Annotated,
            ),
            (",result,table,_time,temp\n", Dialect::Annotated),
            ("name,tags,time,v\n", Dialect::InfluxV1),
            ("name,time,v\n", Dialect::InfluxV1),
            ("# m,h=a\ntime,v\n", Dialect::Query),
            ("# m,\ntime,v\n", Dialect::Query),
        ] {
            assert_eq!(Dialect::detect(text), dialect, "{text}");
        }
    }
}
