//! Formats the chunks of one response as InfluxDB's client does.
//!
//! That client joins the cells of a row with tabs and splits them again, so a tab in a value starts a new cell, even in
//! CSV. It also omits all headers of a result whose first series has the same header as that of the result before.

use std::collections::BTreeMap;

use super::columns::ColumnAligner;
use super::json::JsonWriter;
use super::response::{QueryResponse, ResultSeries, StatementResult};
use super::settings::ShellFormat;

/// The name, the tags and the columns of a series.
type SeriesHeader = (String, BTreeMap<String, String>, Vec<String>);

#[derive(Debug)]
pub(super) struct ResultPrinter {
    format: ShellFormat,
    json: JsonWriter,
    aligner: ColumnAligner,
    previous_header: SeriesHeader,
    has_results: bool,
    /// The error of the whole request, or empty.
    request_error: String,
    first_statement_error: Option<String>,
}

impl ResultPrinter {
    pub(super) fn new(format: ShellFormat, is_pretty: bool) -> Self {
        Self {
            format,
            json: JsonWriter::new(is_pretty),
            aligner: ColumnAligner::default(),
            previous_header: SeriesHeader::default(),
            has_results: false,
            request_error: String::new(),
            first_statement_error: None,
        }
    }

    /// Returns the text that can be printed now.
    pub(super) fn push(&mut self, response: QueryResponse) -> String {
        let mut out = String::new();
        for result in response.results.into_iter().flatten() {
            match self.format {
                ShellFormat::Json => out.push_str(&self.json.push_result(&result)),
                ShellFormat::Csv => self.write_csv(&result, &mut out),
                ShellFormat::Column => self.write_columns(&result, &mut out),
            }
            self.has_results = true;
            if !result.error.is_empty() {
                self.first_statement_error.get_or_insert(result.error);
            }
        }
        if self.request_error.is_empty() {
            self.request_error = response.error;
        }
        out
    }

    /// Returns the remaining text and the first error. The JSON of an incomplete response is left open, so that no
    /// parser mistakes it for the whole result.
    pub(super) fn finish(mut self, is_complete: bool) -> (String, Option<String>) {
        let mut out = String::new();
        match self.format {
            ShellFormat::Json if is_complete => out = self.json.finish(&self.request_error),
            ShellFormat::Json if self.has_results => out.push('\n'),
            ShellFormat::Json | ShellFormat::Csv => {}
            ShellFormat::Column => self.aligner.flush(&mut out),
        }
        let request_error = Some(self.request_error).filter(|error| !error.is_empty());
        (out, request_error.or(self.first_statement_error))
    }

    fn needs_headers(&mut self, result: &StatementResult) -> bool {
        let Some(series) = result.series.first() else {
            return true;
        };
        let header = (
            series.name.clone(),
            series.tags.clone(),
            series.columns.clone(),
        );
        std::mem::replace(&mut self.previous_header, header) != self.previous_header
    }

    fn write_columns(&mut self, result: &StatementResult, out: &mut String) {
        for message in &result.messages {
            out.push_str(&format!("{}: {}.\n", message.level, message.text));
        }
        let needs_headers = self.needs_headers(result);
        let mut write = |line: &str| self.aligner.push_line(line, out);
        if needs_headers && self.has_results {
            write("");
        }
        for (index, series) in result.series.iter().enumerate() {
            if needs_headers {
                if index > 0 {
                    write("");
                }
                if !series.name.is_empty() {
                    write(&format!("name: {}", series.name));
                }
                if !series.tags.is_empty() {
                    write(&format!("tags: {}", join_tags(series, ", ")));
                }
                write(&series.columns.join("\t"));
                let rules = series.columns.iter().map(|name| "-".repeat(name.len()));
                write(&rules.collect::<Vec<_>>().join("\t"));
            }
            for row in &series.values {
                let cells = row.iter().map(ToString::to_string);
                write(&cells.collect::<Vec<_>>().join("\t"));
            }
        }
    }

    fn write_csv(&mut self, result: &StatementResult, out: &mut String) {
        let needs_headers = self.needs_headers(result);
        for series in &result.series {
            let leading = [
                ("name", series.name.clone()),
                ("tags", join_tags(series, ",")),
            ];
            let leading = leading.iter().filter(|(_, value)| !value.is_empty());
            if needs_headers {
                let names = leading.clone().map(|(name, _)| name.to_string());
                write_csv_record(names.chain(series.columns.iter().cloned()), out);
            }
            for row in &series.values {
                let values = leading.clone().map(|(_, value)| value.clone());
                write_csv_record(values.chain(row.iter().map(ToString::to_string)), out);
            }
        }
    }
}

/// The pairs are sorted as whole texts, which is not always the order of their keys.
fn join_tags(series: &ResultSeries, separator: &str) -> String {
    let pairs = series.tags.iter();
    let mut pairs: Vec<String> = pairs.map(|(key, value)| format!("{key}={value}")).collect();
    pairs.sort();
    pairs.join(separator)
}

/// Quotes fields by the rules of Go's `encoding/csv`.
fn write_csv_record(cells: impl Iterator<Item = String>, out: &mut String) {
    let line = cells.collect::<Vec<_>>().join("\t");
    for (index, field) in line.split('\t').enumerate() {
        if index > 0 {
            out.push(',');
        }
        out.push_str(&points::csv::quote(field, ','));
    }
    out.push('\n');
}
