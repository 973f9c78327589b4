//! Shows the columns and first rows of a CSV file: as the `table` member of a dry run's response, or as text.

use std::collections::BTreeMap;

use client::output::warn;
use file_formats::csv::{ColumnRole, CsvSource, SuggestedOptions, TablePreview};
use file_formats::workbook::ConvertedSheet;
use file_formats::{CsvOptions, CsvPlan};
use serde::Serialize;
use serde_json::{Value, json};

/// A [`TablePreview`] with the names that the HTTP API uses.
#[derive(Debug, Serialize)]
pub struct TableResponse {
    delimiter: char,
    has_header: bool,
    has_other_tables: bool,
    measurement: String,
    timezone: String,
    lacks_zone: bool,
    /// The sheet of a workbook, followed by the other ones that have data.
    sheets: Vec<String>,
    /// The columns that may be tags or fields.
    undecided: Vec<String>,
    columns: Vec<ColumnResponse>,
    rows: Vec<Vec<String>>,
    /// Values for options that the request did not set.
    suggested: BTreeMap<&'static str, Value>,
}

#[derive(Debug, Serialize)]
struct ColumnResponse {
    name: String,
    role: &'static str,
    #[serde(rename = "type")]
    field_type: Option<String>,
}

impl TableResponse {
    pub fn new(table: TablePreview, sheet: Option<&ConvertedSheet>) -> Self {
        let sheets = sheet
            .into_iter()
            .flat_map(|sheet| [&sheet.name].into_iter().chain(&sheet.other_sheets));
        let columns = table.columns.into_iter().map(|column| ColumnResponse {
            name: column.name,
            role: role_name(column.role),
            field_type: column.field_type.map(|field_type| field_type.to_string()),
        });
        Self {
            delimiter: char::from(table.delimiter),
            has_header: table.has_header,
            has_other_tables: table.has_other_tables,
            measurement: table.measurement,
            timezone: table.time_zone,
            columns: columns.collect(),
            rows: table.rows,
            lacks_zone: table.lacks_zone,
            sheets: sheets.cloned().collect(),
            suggested: suggested_parameters(&table.suggested),
            undecided: table.suggested.undecided,
        }
    }
}

/// Prints the role and the type of each column to standard error. Without a plan, only the header decides them.
pub fn print_columns(source: CsvSource<'_>, options: &CsvOptions, plan: Option<&CsvPlan>) {
    // A text without columns fails the import too, which reports the reason.
    let Ok(Some(mut table)) = TablePreview::new(source, options) else {
        return;
    };
    if let Some(plan) = plan {
        table.apply_plan(plan);
    }

    for column in &table.columns {
        let description = format!("column {:?}: {}", column.name, role_name(column.role));
        match column.field_type {
            Some(field_type) => warn(&format!("{description}, {field_type}")),
            None => warn(&description),
        }
    }
}

fn role_name(role: ColumnRole) -> &'static str {
    match role {
        ColumnRole::Skipped => "ignored",
        ColumnRole::Measurement => "measurement",
        ColumnRole::Tag => "tag",
        ColumnRole::TagSet => "tag_set",
        ColumnRole::Time => "time",
        ColumnRole::Field => "field",
        ColumnRole::FieldName => "field_name",
        ColumnRole::FieldValue => "field_value",
    }
}

fn suggested_parameters(suggested: &SuggestedOptions) -> BTreeMap<&'static str, Value> {
    let mut parameters = BTreeMap::new();
    if !suggested.time.is_empty() {
        parameters.insert("time", json!(suggested.time));
    }
    if let Some(tags) = &suggested.tags {
        parameters.insert("tags", json!(tags));
    }
    if !suggested.columns.is_empty() {
        parameters.insert("columns", json!(suggested.columns));
    }
    if suggested.skip_rows > 0 {
        parameters.insert("skip_rows", json!(suggested.skip_rows));
    }
    parameters
}
