//! `hyperbytedb query`: executes statements from the command line.

use std::io::{self, IsTerminal, Read};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, ValueEnum};
use client::connection::{Connection, ConnectionError, encode_parameter};
use client::output::{aligned, cut, ended, fail, on_a_line, print, print_drawn, word};
use console::Term;
use file_formats::csv::format_series;
use influxql::ast::Statement;
use influxql::parse_query;
use serde_json::Value;

use super::chart::{LINES_MAX, Line, draw};

/// A query may run for a long time, and its response starts with the first result.
const LIMIT: Duration = Duration::from_secs(3600);

/// The characters that make a spreadsheet treat a text as a formula.
const FORMULA: [char; 6] = ['=', '+', '-', '@', '\t', '\r'];

/// Run InfluxQL statements and print their results
#[derive(Debug, Clone, Args)]
pub struct Query {
    /// Statements to run (default: read from standard input)
    text: Option<String>,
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
    output: Option<Output>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Output {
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
#[must_use]
pub fn run(query: &Query) -> ExitCode {
    match ask(query) {
        Ok(None) => ExitCode::SUCCESS,
        Ok(Some(error)) => fail(&error),
        Err(error) => ended(Err::<(), _>(error)),
    }
}

/// Prints the response. Returns the error of a statement, if there is one.
fn ask(query: &Query) -> Result<Option<String>, ConnectionError> {
    let text = match &query.text {
        Some(text) => text.clone(),
        None => {
            let mut text = String::new();
            let read = io::stdin().read_to_string(&mut text);
            read.map_err(|error| ConnectionError::Refused(error.to_string()))?;
            text
        }
    };
    if query.policy.is_some() {
        check_policy_applies(&text).map_err(ConnectionError::Refused)?;
    }
    let mut form = format!("q={}", encode_parameter(&text));
    let epoch = match query.output {
        Some(Output::Chart) => &Some("ms".to_string()),
        _ => &query.epoch,
    };
    for (name, value) in [
        ("db", &query.database),
        ("rp", &query.policy),
        ("epoch", epoch),
    ] {
        if let Some(value) = value {
            form.push_str(&format!("&{name}={}", encode_parameter(value)));
        }
    }
    let answer = query.connection.session()?.query(form, LIMIT)?;
    let document: Value = serde_json::from_slice(&answer).unwrap_or_default();
    let output = query.output.unwrap_or(match io::stdout().is_terminal() {
        true => Output::Table,
        false => Output::Csv,
    });
    match output {
        Output::Json => print(&String::from_utf8_lossy(&answer)),
        Output::Chart => {
            let terminal = Term::stdout();
            let (height, width) = terminal.size_checked().unwrap_or((24, 80));
            let size = (width, height.saturating_sub(2).clamp(8, 30));
            print_drawn(&draw(&lines_of(&document), size, terminal.is_term()));
        }
        _ => {
            let text = text_of(&document, output);
            // A pipe gets the full text.
            print(&match Term::stdout().size_checked() {
                Some((_, width)) if output == Output::Table => cut(&text, width.into()),
                _ => text,
            });
        }
    }
    let results = document["results"].as_array().into_iter().flatten();
    let messages = results
        .clone()
        .filter_map(|result| result["messages"].as_array());
    for text in messages
        .flatten()
        .filter_map(|message| message["text"].as_str())
    {
        client::output::warn(text);
    }
    let error = results.filter_map(|result| result["error"].as_str()).next();
    Ok(error.map(str::to_string))
}

/// Rejects statements for which the node ignores `rp`, as InfluxDB does: a `DELETE` would affect every policy.
fn check_policy_applies(text: &str) -> Result<(), String> {
    let parsed = parse_query(text).map_err(|error| format!("error parsing query: {error}"))?;
    let reads_policy = |statement: &Statement| {
        matches!(statement, Statement::Select(_) | Statement::Explain { .. })
    };
    let Some(index) = parsed
        .statements
        .iter()
        .position(|statement| !reads_policy(statement))
    else {
        return Ok(());
    };
    Err(format!(
        "--rp applies only to SELECT and EXPLAIN, and statement {} is neither, so nothing was run. Omit --rp, and \
         write POLICY.MEASUREMENT where the statement allows that; DELETE and DROP SERIES affect all policies",
        index + 1
    ))
}

/// The chart lines for the first numeric columns.
fn lines_of(document: &Value) -> Vec<Line> {
    let results = document["results"].as_array().into_iter().flatten();
    let series = results.flat_map(|result| result["series"].as_array().into_iter().flatten());
    let lines = series.flat_map(|series| {
        let columns = series["columns"].as_array().into_iter().flatten();
        let tags = series["tags"].as_object().into_iter().flatten();
        let tags: Vec<String> = tags.map(|(_, value)| word(value)).collect();
        columns.enumerate().skip(1).map(move |(at, column)| {
            let rows = series["values"].as_array().into_iter().flatten();
            let points = rows.filter_map(|row| Some((row[0].as_f64()?, row[at].as_f64()?)));
            Line {
                name: on_a_line(&[&[word(column)], &tags[..]].concat().join(" ")).into(),
                points: points.collect(),
            }
        })
    });
    lines
        .filter(|line| !line.points.is_empty())
        .take(LINES_MAX)
        .collect()
}

/// Formats all series of all results.
fn text_of(document: &Value, output: Output) -> String {
    let mut text = String::new();
    let results = document["results"].as_array().into_iter().flatten();
    for series in results.flat_map(|result| result["series"].as_array().into_iter().flatten()) {
        let cell = |value: &Value| match (output, value) {
            (Output::Spreadsheet, Value::String(text)) if text.starts_with(FORMULA) => {
                csv(&format!("'{text}"))
            }
            // Quotes tell these strings from null.
            (Output::Csv, Value::String(text)) if text.is_empty() || text == "-" => {
                format!("\"{text}\"")
            }
            (Output::Csv | Output::Spreadsheet, _) => csv(&word(value)),
            _ => word(value),
        };
        let cells = |row: &Value| -> Vec<String> {
            row.as_array().into_iter().flatten().map(cell).collect()
        };
        let head = cells(&series["columns"]);
        let rows = series["values"].as_array().into_iter().flatten().map(cells);
        let rows: Vec<Vec<String>> = std::iter::once(head).chain(rows).collect();
        let tags = series["tags"].as_object().into_iter().flatten();
        let tags: Vec<(String, String)> = tags
            .map(|(key, value)| (key.clone(), word(value)))
            .collect();
        match output {
            Output::Table => {
                let tags: Vec<String> = tags
                    .iter()
                    .map(|(key, value)| format!("{key}={value}"))
                    .collect();
                let head = format!("{} {}", word(&series["name"]), tags.join(" "));
                text.push_str(&on_a_line(&head));
                text.push('\n');
                text.push_str(&aligned(&rows));
                text.push('\n');
            }
            _ => {
                text.push_str(&format!(
                    "# {}\n",
                    format_series(&word(&series["name"]), &tags)
                ));
                for row in rows {
                    text.push_str(&format!("{}\n", row.join(",")));
                }
            }
        }
    }
    text
}

fn csv(cell: &str) -> String {
    match cell.contains(['"', ',', '\n', '\r']) {
        true => format!("\"{}\"", cell.replace('"', "\"\"")),
        false => cell.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn results_are_tables_or_csv() {
        let document = json!({ "results": [{ "series": [{ "name": "m", "tags": { "h": "a" },
            "columns": ["time", "v"], "values": [[1, 2.5], [22, null], [3, "a,b"]] }] }] });
        assert_eq!(
            text_of(&document, Output::Table),
            "m h=a\ntime  v\n1     2.5\n22    -\n3     a,b\n\n"
        );
        assert_eq!(
            text_of(&document, Output::Csv),
            "# m,h=a\ntime,v\n1,2.5\n22,-\n3,\"a,b\"\n"
        );
        let formula = json!({ "results": [{ "series": [{ "name": "m", "columns": ["v", "w"],
            "values": [["=1+1", -1]] }] }] });
        let text = text_of(&formula, Output::Spreadsheet);
        assert_eq!(text, "# m,\nv,w\n'=1+1,-1\n");
        assert!(text_of(&formula, Output::Csv).ends_with("\n=1+1,-1\n"));
    }
}
