//! Formats the pages of a Flux result.

use std::iter::once;

use chrono::{DateTime, SecondsFormat};
use client::output::{escape_line, format_table};

use super::reader::{Column, Page};
use crate::chart::{ChartLine, MAX_CHART_LINES};
use crate::formulas::protect_cell;
use crate::query::fit_to_terminal;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FluxFormat {
    /// The group key as a heading, and the other columns below it.
    Table,
    /// The layout of InfluxDB's client.
    Influx,
    /// Annotated CSV.
    Csv,
    /// The same, with strings that a spreadsheet does not run.
    Spreadsheet,
    /// Prints nothing, and collects lines.
    Chart,
}

pub(super) struct Printer {
    format: FluxFormat,
    /// That of the previous page.
    result_name: Option<String>,
    lines: Vec<ChartLine>,
    /// Where the lines of the current table begin.
    first_line: usize,
}

impl Printer {
    pub(super) fn new(format: FluxFormat) -> Self {
        Self {
            format,
            result_name: None,
            lines: Vec::new(),
            first_line: 0,
        }
    }

    pub(super) fn format(&mut self, page: &Page) -> String {
        let previous = self.result_name.replace(page.result_name().to_string());
        match self.format {
            FluxFormat::Table => fit_to_terminal(table(page)),
            FluxFormat::Influx if previous == self.result_name => influx_table(page),
            FluxFormat::Influx => format!("Result: {}\n{}", page.result_name(), influx_table(page)),
            FluxFormat::Csv | FluxFormat::Spreadsheet => {
                let separator = if page.begins_block && previous.is_some() {
                    "\n"
                } else {
                    ""
                };
                separator.to_string() + &csv(page, self.format == FluxFormat::Spreadsheet)
            }
            FluxFormat::Chart => {
                self.add_points(page);
                String::new()
            }
        }
    }

    /// The first numeric columns of the tables that have `_time`.
    pub(super) fn into_chart_lines(mut self) -> Vec<ChartLine> {
        self.lines.retain(|line| !line.points.is_empty());
        for line in &mut self.lines {
            line.points.sort_by(|a, b| a.0.total_cmp(&b.0));
        }
        self.lines
    }

    fn add_points(&mut self, page: &Page) {
        let columns = page.columns();
        let Some(time) = columns
            .iter()
            .find(|column| column.name == "_time" && !page.rows.is_empty())
        else {
            return;
        };

        let is_number = |column: &&Column<'_>| {
            !column.is_key && matches!(column.data_type, "double" | "long" | "unsignedLong")
        };
        let numbers = columns.iter().filter(is_number);

        if page.begins_table {
            self.first_line = self.lines.len();
            let key = columns
                .iter()
                .filter(|column| column.is_key && !matches!(column.name, "_start" | "_stop"));
            let key: Vec<&str> = key.map(|column| page.key_value(*column)).collect();
            self.lines
                .extend(
                    numbers
                        .clone()
                        .take(MAX_CHART_LINES - self.first_line)
                        .map(|column| ChartLine {
                            name: escape_line(&[&key[..], &[column.name]].concat().join(" "))
                                .into(),
                            points: Vec::new(),
                        }),
                );
        }

        for (line, column) in self.lines[self.first_line..].iter_mut().zip(numbers) {
            line.points.extend(page.rows.iter().filter_map(|row| {
                let time = DateTime::parse_from_rfc3339(time.value(row)).ok()?;
                let value = column
                    .value(row)
                    .parse()
                    .ok()
                    .filter(|value: &f64| value.is_finite())?;
                Some((time.timestamp_millis() as f64, value))
            }));
        }
    }
}

fn table(page: &Page) -> String {
    let (key, others): (Vec<_>, Vec<_>) =
        page.columns().into_iter().partition(|column| column.is_key);
    // The range is the same in most tables, and would push what tells them apart out of the terminal.
    let (range, tags): (Vec<&Column<'_>>, Vec<_>) = key
        .iter()
        .partition(|column| matches!(column.name, "_start" | "_stop"));
    let pairs = tags
        .iter()
        .chain(&range)
        .map(|column| format!("{}={}", column.name, page.key_value(**column)));
    let heading: Vec<String> = once(page.result_name().to_string()).chain(pairs).collect();
    let shown = if others.is_empty() { &key } else { &others };
    let header = shown.iter().map(|column| column.name.to_string()).collect();
    let rows = page.rows.iter().map(|row| {
        let values = shown.iter().map(|column| column.value(row));
        values
            .map(|value| if value.is_empty() { "-" } else { value }.to_string())
            .collect()
    });
    let rows: Vec<Vec<String>> = once(header).chain(rows).collect();
    format!(
        "{}\n{}\n",
        escape_line(&heading.join(" ")),
        format_table(&rows)
    )
}

/// The group key comes first, and cells are aligned to the right. Unlike InfluxDB's client, this cuts no long value.
fn influx_table(page: &Page) -> String {
    let mut columns = page.columns();
    columns.sort_by_key(|column| !column.is_key);
    let mut lines = vec![String::new(); page.rows.len() + 2];
    for column in &columns {
        let (type_name, min_width) = match column.data_type {
            "boolean" => ("bool", 12),
            "long" => ("int", 26),
            "unsignedLong" => ("uint", 27),
            "double" => ("float", 28),
            "string" => ("string", 22),
            _ => ("time", 30),
        };
        let values = page.rows.iter().map(|row| {
            let value = column.value(row);
            match (type_name == "time").then(|| DateTime::parse_from_rfc3339(value)) {
                Some(Ok(time)) => time.to_rfc3339_opts(SecondsFormat::Nanos, true),
                _ => value.to_string(),
            }
        });
        let mut cells: Vec<String> = once(format!("{}:{type_name}", column.name))
            .chain(values)
            .collect();
        let width = cells.iter().map(String::len).fold(min_width, usize::max);
        cells.insert(1, "-".repeat(width));
        for (line, cell) in lines.iter_mut().zip(&cells) {
            line.extend([" ".repeat(width - cell.len()).as_str(), cell.as_str(), "  "]);
        }
    }
    if !page.begins_table {
        return lines[2..].join("\n") + "\n";
    }
    let key: Vec<&str> = columns
        .iter()
        .filter(|column| column.is_key)
        .map(|column| column.name)
        .collect();
    format!("Table: keys: [{}]\n{}\n", key.join(", "), lines.join("\n"))
}

fn csv(page: &Page, escapes_formulas: bool) -> String {
    let head = if page.begins_block {
        &page.head[..]
    } else {
        &[]
    };
    let mut text = String::new();
    for record in head.iter().chain(&page.rows) {
        let cells = record.iter().map(|cell| {
            if escapes_formulas && cell.parse::<f64>().is_err() {
                points::csv::quote(&protect_cell(cell), ',')
                    .into_owned()
                    .into()
            } else {
                points::csv::quote(cell, ',')
            }
        });
        text.push_str(&cells.collect::<Vec<_>>().join(","));
        text.push('\n');
    }
    text
}
