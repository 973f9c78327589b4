//! `hyperbytedb query`: executes statements from the command line.

use std::io::{self, IsTerminal, Read};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, ValueEnum};
use client::connection::{Connection, ConnectionError, encode_parameter};
use client::output::{
    CommandError, EXIT_MISCONFIGURED, escape_line, fail, format_table, format_value, print,
    print_raw, report_outcome, truncate_lines,
};
use client::retry::Repetition;
use console::Term;
use file_formats::csv::format_series;
use influxql::ast::Statement;
use influxql::parse_query;
use serde_json::Value;

use super::chart::{ChartLine, MAX_CHART_LINES, draw};
use super::delete_hint::delete_hint;
use super::flux::{FluxClient, FluxFormat};
use super::formulas::{protect_cell, protect_line};
use super::shell::{Shell, ShellFormat, ShellSettings, TimePrecision, run_prompt};
use super::wrong_language::language_hint;

/// The timeout is long because the node sends nothing until the query has produced its first result.
pub(crate) const QUERY_TIMEOUT: Duration = Duration::from_secs(3600);

/// Run InfluxQL statements or a Flux script, and print their results
#[derive(Debug, Clone, Args)]
pub struct QueryCommand {
    /// Statements to run (default: a prompt on a terminal, otherwise read from standard input)
    text: Option<String>,
    /// The text is a Flux script, which names its buckets itself
    #[arg(long, conflicts_with_all = ["database", "policy", "epoch"])]
    flux: bool,
    /// Database to query
    #[arg(long, short, visible_alias = "db")]
    database: Option<String>,
    /// Retention policy for unqualified measurements, in SELECT only (default: the database's default policy)
    #[arg(long = "rp", visible_alias = "retention-policy", value_name = "POLICY")]
    policy: Option<String>,
    /// Print times as numbers in this unit: ns, u, ms, s, m or h
    #[arg(long)]
    epoch: Option<String>,
    /// Output format (default: `table` on a terminal, `csv` otherwise)
    #[arg(long)]
    output: Option<OutputFormat>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum OutputFormat {
    /// Aligned columns
    Table,
    /// The node's response
    Json,
    /// Comma-separated values
    Csv,
    /// CSV with strings escaped so that spreadsheets do not run them as formulas
    Spreadsheet,
    /// Line chart over time, of the first eight series and fields
    Chart,
}

/// Runs the command. Fails if a statement fails.
pub fn run(command: &QueryCommand) -> ExitCode {
    if command.flux {
        return run_flux(command);
    }
    if command.text.is_none() && io::stdin().is_terminal() && io::stdout().is_terminal() {
        return match prompt_settings(command) {
            Ok(settings) => report_outcome(open_prompt(command, settings)),
            Err(reason) => refuse_options(reason),
        };
    }
    match execute(command) {
        Ok(None) => ExitCode::SUCCESS,
        Ok(Some(error)) => match delete_hint(&error) {
            Some(hint) => fail(&format!("{error}\n{hint}")),
            None => fail(&error),
        },
        Err(error) => report_outcome(Err::<(), _>(error)),
    }
}

fn refuse_options(reason: &str) -> ExitCode {
    let _failed = fail(&reason);
    ExitCode::from(EXIT_MISCONFIGURED)
}

fn run_flux(command: &QueryCommand) -> ExitCode {
    let format = match output_format(command) {
        OutputFormat::Table => FluxFormat::Table,
        OutputFormat::Csv => FluxFormat::Csv,
        OutputFormat::Spreadsheet => FluxFormat::Spreadsheet,
        OutputFormat::Chart => FluxFormat::Chart,
        OutputFormat::Json => {
            return refuse_options("Flux results have no JSON form; use --output csv");
        }
    };
    let connection = &command.connection;
    report_outcome(FluxClient { connection, format }.run(command.text.as_deref()))
}

fn output_format(command: &QueryCommand) -> OutputFormat {
    command.output.unwrap_or(if io::stdout().is_terminal() {
        OutputFormat::Table
    } else {
        OutputFormat::Csv
    })
}

/// Fails for options that cannot take effect at the prompt.
fn prompt_settings(command: &QueryCommand) -> Result<ShellSettings, &'static str> {
    let format = match command.output {
        None | Some(OutputFormat::Table) => ShellFormat::Column,
        Some(OutputFormat::Csv) => ShellFormat::Csv,
        Some(OutputFormat::Json) => ShellFormat::Json,
        Some(OutputFormat::Spreadsheet | OutputFormat::Chart) => {
            return Err("--output spreadsheet and --output chart need a statement");
        }
    };
    let precision = command.epoch.as_deref().map(str::parse).transpose();
    let precision = precision.map_err(|_| "--epoch must be ns, u, ms, s, m or h")?;
    Ok(ShellSettings {
        database: command.database.clone(),
        policy: command.policy.clone(),
        format,
        precision: precision.unwrap_or(TimePrecision::RFC3339),
        ..ShellSettings::default()
    })
}

fn open_prompt(command: &QueryCommand, settings: ShellSettings) -> Result<(), CommandError> {
    let shell = Shell::connect(command.connection.clone(), settings)?;
    Ok(run_prompt(shell)?)
}

/// Prints the response. Returns the error of a statement, if there is one.
fn execute(command: &QueryCommand) -> Result<Option<String>, ConnectionError> {
    let text = match &command.text {
        Some(text) => text.clone(),
        None => {
            let mut text = String::new();
            let read_result = io::stdin().read_to_string(&mut text);
            read_result.map_err(|error| ConnectionError::Rejected(error.to_string()))?;
            text
        }
    };

    if command.policy.is_some() {
        check_policy_applies(&text)
            .map_err(|message| with_language_hint(ConnectionError::Rejected(message), &text))?;
    }

    let mut form = format!("q={}", encode_parameter(&text));
    let epoch = match command.output {
        Some(OutputFormat::Chart) => &Some("ms".to_string()),
        _ => &command.epoch,
    };
    for (name, value) in [
        ("db", &command.database),
        ("rp", &command.policy),
        ("epoch", epoch),
    ] {
        if let Some(value) = value {
            form.push_str(&format!("&{name}={}", encode_parameter(value)));
        }
    }

    command.connection.announce_node_for(&text);
    let response = command
        .connection
        .session()?
        .query(form, QUERY_TIMEOUT, Repetition::Never);
    let response = response.map_err(|error| with_language_hint(error, &text))?;
    let document = &response.document;

    let output = output_format(command);
    match output {
        OutputFormat::Json => print(&String::from_utf8_lossy(&response.body)),
        OutputFormat::Chart => print_chart(&chart_lines(document)),
        OutputFormat::Table => print(&fit_to_terminal(format_results(document, output))),
        OutputFormat::Csv | OutputFormat::Spreadsheet => print(&format_results(document, output)),
    }

    let messages = response
        .results()
        .filter_map(|result| result["messages"].as_array());
    for text in messages
        .flatten()
        .filter_map(|message| message["text"].as_str())
    {
        client::output::warn(text);
    }

    Ok(response.error().map(str::to_string))
}

/// Adds the command that runs `text`, if it was rejected because it is not InfluxQL.
fn with_language_hint(error: ConnectionError, text: &str) -> ConnectionError {
    if let ConnectionError::Rejected(message) = &error
        && let Some(hint) = language_hint(text, message)
    {
        return ConnectionError::Rejected(format!("{message}\n{hint}"));
    }
    error
}

pub(crate) fn print_chart(lines: &[ChartLine]) {
    let terminal = Term::stdout();
    let (height, width) = terminal.size_checked().unwrap_or((24, 80));
    let size = (width, height.saturating_sub(2).clamp(8, 30));
    print_raw(&draw(lines, size, terminal.is_term()));
}

/// Truncates the lines of a table to the width of the terminal. A pipe gets the full text.
pub(crate) fn fit_to_terminal(table: String) -> String {
    match Term::stdout().size_checked() {
        Some((_, width)) => truncate_lines(&table, width.into()),
        None => table,
    }
}

/// Rejects `--rp` for statements that would ignore it. Like InfluxDB, the node applies `rp` only to `SELECT` and
/// `EXPLAIN`, so a `DELETE` could affect every policy.
fn check_policy_applies(text: &str) -> Result<(), String> {
    let parsed = parse_query(text).map_err(|error| format!("error parsing query: {error}"))?;
    let uses_policy = |statement: &Statement| {
        matches!(statement, Statement::Select(_) | Statement::Explain { .. })
    };
    let Some(index) = parsed
        .statements
        .iter()
        .position(|statement| !uses_policy(statement))
    else {
        return Ok(());
    };
    Err(format!(
        "--rp applies only to SELECT and EXPLAIN, and statement {} is neither, so nothing was run. Omit --rp, and \
         write POLICY.MEASUREMENT where the statement allows that; DELETE and DROP SERIES may affect all policies",
        index + 1
    ))
}

/// The chart lines for the first numeric columns.
fn chart_lines(document: &Value) -> Vec<ChartLine> {
    let results = document["results"].as_array().into_iter().flatten();
    let series = results.flat_map(|result| result["series"].as_array().into_iter().flatten());
    let lines = series.flat_map(|series| {
        let columns = series["columns"].as_array().into_iter().flatten();
        let tags = series["tags"].as_object().into_iter().flatten();
        let tags: Vec<String> = tags.map(|(_, value)| format_value(value)).collect();
        columns.enumerate().skip(1).map(move |(index, column)| {
            let rows = series["values"].as_array().into_iter().flatten();
            let points = rows.filter_map(|row| Some((row[0].as_f64()?, row[index].as_f64()?)));
            ChartLine {
                name: escape_line(&[&[format_value(column)], &tags[..]].concat().join(" ")).into(),
                points: points.collect(),
            }
        })
    });
    lines
        .filter(|line| !line.points.is_empty())
        .take(MAX_CHART_LINES)
        .collect()
}

/// Formats all series of all results.
fn format_results(document: &Value, output: OutputFormat) -> String {
    let mut text = String::new();
    let results = document["results"].as_array().into_iter().flatten();
    for series in results.flat_map(|result| result["series"].as_array().into_iter().flatten()) {
        let cell = |value: &Value| match (output, value) {
            (OutputFormat::Spreadsheet, Value::String(_) | Value::Array(_)) => {
                points::csv::quote(&protect_cell(&format_value(value)), ',').into_owned()
            }
            (OutputFormat::Csv | OutputFormat::Spreadsheet, Value::Null) => String::new(),
            // Quotes distinguish these strings from null. An import reads a bare `-` as null too, because earlier
            // versions wrote that.
            (OutputFormat::Csv, Value::String(text)) if text.is_empty() || text == "-" => {
                format!("\"{text}\"")
            }
            (OutputFormat::Csv | OutputFormat::Spreadsheet, _) => {
                points::csv::quote(&format_value(value), ',').into_owned()
            }
            _ => format_value(value),
        };
        let cells = |row: &Value| -> Vec<String> {
            row.as_array().into_iter().flatten().map(cell).collect()
        };

        let header = cells(&series["columns"]);
        let rows = series["values"].as_array().into_iter().flatten().map(cells);
        let rows: Vec<Vec<String>> = std::iter::once(header).chain(rows).collect();
        let tags = series["tags"].as_object().into_iter().flatten();
        let tags: Vec<(String, String)> = tags
            .map(|(key, value)| (key.clone(), format_value(value)))
            .collect();

        match output {
            OutputFormat::Table => {
                let tags: Vec<String> = tags
                    .iter()
                    .map(|(key, value)| format!("{key}={value}"))
                    .collect();
                let header = format!("{} {}", format_value(&series["name"]), tags.join(" "));
                text.push_str(&escape_line(&header));
                text.push('\n');
                text.push_str(&format_table(&rows));
                text.push('\n');
            }
            _ => {
                let mut title =
                    format!("# {}", format_series(&format_value(&series["name"]), &tags));
                if output == OutputFormat::Spreadsheet {
                    title = protect_line(&title);
                }
                text.push_str(&format!("{title}\n"));
                for row in rows {
                    text.push_str(&format!("{}\n", row.join(",")));
                }
            }
        }
    }

    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn results_are_formatted_as_table_or_csv() {
        let document = json!({ "results": [{ "series": [{ "name": "m", "tags": { "h": "a" },
            "columns": ["time", "v"], "values": [[1, 2.5], [22, null], [3, "a,b"]] }] }] });
        assert_eq!(
            format_results(&document, OutputFormat::Table),
            "m h=a\ntime  v\n1     2.5\n22    -\n3     a,b\n\n"
        );
        assert_eq!(
            format_results(&document, OutputFormat::Csv),
            "# m,h=a\ntime,v\n1,2.5\n22,\n3,\"a,b\"\n"
        );
        let formula = json!({ "results": [{ "series": [{ "name": "m", "columns": ["v", "w"],
            "values": [["=1+1", -1]] }] }] });
        let text = format_results(&formula, OutputFormat::Spreadsheet);
        assert_eq!(text, "# m,\nv,w\n'=1+1,-1\n");
        assert!(format_results(&formula, OutputFormat::Csv).ends_with("\n=1+1,-1\n"));
    }
}
