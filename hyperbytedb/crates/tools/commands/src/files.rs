//! `hyperbytedb files`: lists the data files of a measurement for programs that read them directly.

use std::collections::HashMap;
use std::process::ExitCode;
use std::time::Duration;

use chrono::{DateTime, Utc};
use clap::{Args, ValueEnum};
use client::connection::{Connection, encode_parameter};
use client::output::{fail, print, print_json, report_outcome, warn};
use hyper::Method;
use serde_json::Value;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
const NO_FILES: &str = "there are no files yet: run `hyperbytedb compact --wait`, which writes the points in memory to files";

/// List the data files of a measurement, as JSON or as a statement that reads them.
///
/// The list includes the time up to which the files are complete.
#[derive(Debug, Clone, Args)]
pub struct FilesCommand {
    /// Database of the measurement
    #[arg(long, short, visible_alias = "db")]
    database: String,
    /// Retention policy (default: the database's default policy)
    #[arg(long = "rp", visible_alias = "retention-policy", value_name = "POLICY")]
    retention: Option<String>,
    /// Measurement whose files are listed
    #[arg(long)]
    measurement: String,
    /// Start time, inclusive, in RFC 3339 format
    #[arg(long)]
    start: Option<String>,
    /// End time, inclusive, in RFC 3339 format
    #[arg(long)]
    end: Option<String>,
    /// Output format
    #[arg(long, default_value = "json")]
    format: FilesFormat,
    /// Prefix of the paths, such as `s3://bucket/prefix/data` (default: the node's data directory)
    #[arg(long)]
    root: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum FilesFormat {
    /// File list as JSON
    Json,
    /// Statement for DuckDB
    Duckdb,
    /// Statement for ClickHouse
    Clickhouse,
    /// Python expression
    Polars,
    /// Python expression, with times as integers in nanoseconds
    Spark,
}

pub fn run(command: &FilesCommand) -> ExitCode {
    let mut path = format!("/api/v1/files?db={}", encode_parameter(&command.database));
    for (name, value) in [
        ("rp", command.retention.as_ref()),
        ("measurement", Some(&command.measurement)),
        ("start", command.start.as_ref()),
        ("end", command.end.as_ref()),
    ] {
        if let Some(value) = value {
            path.push_str(&format!("&{name}={}", encode_parameter(value)));
        }
    }

    let listing = match command
        .connection
        .request_json(Method::GET, &path, None, REQUEST_TIMEOUT)
    {
        Ok(listing) => listing,
        Err(error) => return report_outcome(Err::<(), _>(error)),
    };

    let is_unknown = listing["measurement_exists"] == false;
    if command.format == FilesFormat::Json {
        print_json(&listing);
        if is_unknown {
            warn(&unknown_measurement_message(command));
        }
        return ExitCode::SUCCESS;
    }
    if is_unknown {
        return fail(&unknown_measurement_message(command));
    }

    let time_bounds = match covered_bounds(&listing, command) {
        Ok(time_bounds) => time_bounds,
        Err(error) => return fail(&error),
    };
    if command.format == FilesFormat::Duckdb
        && let Some((first, second)) = find_case_conflict(&listing)
    {
        return fail(&format!(
            "DuckDB would mix up the columns {first} and {second}, whose names differ only in case; choose another \
             --format, or read a copy made with `hyperbytedb export --parquet`"
        ));
    }

    match reader_code(
        &listing,
        command.format,
        command.root.as_deref(),
        time_bounds,
    ) {
        Some(text) => print(&text),
        None => return fail(&NO_FILES),
    }

    if let Some(until) = listing["exact_until"].as_str() {
        warn(&format!(
            "points from {until} on are omitted, because not all of them are in data files yet. Run \
             `hyperbytedb compact --wait` to write more of them to files, or query the node for the rest"
        ));
    }
    ExitCode::SUCCESS
}

fn unknown_measurement_message(command: &FilesCommand) -> String {
    let policy = match &command.retention {
        Some(name) => format!("the retention policy {name:?}"),
        None => "the default retention policy".to_string(),
    };
    format!(
        "there is no measurement {:?} in {policy} of {:?}; check the name with SHOW MEASUREMENTS, and --rp",
        command.measurement, command.database
    )
}

/// The times that a statement selects, in microseconds since 1970.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct TimeBounds {
    first: Option<i64>,
    /// Inclusive. Later nanoseconds within the same microsecond are excluded.
    last: Option<i64>,
    /// Exclusive.
    until: Option<i64>,
}

/// The columns that are missing from some of the files.
fn optional_columns(listing: &Value) -> impl Iterator<Item = &Value> {
    let columns = listing["columns"].as_array().into_iter().flatten();
    columns.filter(|column| column["optional"] == true)
}

/// Finds two columns whose names differ only in case, where one is missing from some files. DuckDB would confuse them,
/// because it tells such names apart only by their order within a file.
fn find_case_conflict(listing: &Value) -> Option<(&str, &str)> {
    let mut by_lowercase: HashMap<String, Vec<&str>> = HashMap::new();
    let columns = listing["columns"].as_array().into_iter().flatten();
    for name in columns.filter_map(|column| column["column"].as_str()) {
        by_lowercase
            .entry(name.to_lowercase())
            .or_default()
            .push(name);
    }
    optional_columns(listing).find_map(|column| {
        match by_lowercase.get(&column["column"].as_str()?.to_lowercase())?[..] {
            [first, second, ..] => Some((first, second)),
            _ => None,
        }
    })
}

/// Generates code that fills a tag column with `''` in files that lack the column, to match how other files store an
/// absent tag. The code is appended to `SELECT *` or to the Python expression.
fn fill_missing_tags(listing: &Value, format: FilesFormat) -> String {
    let tags = optional_columns(listing).filter(|column| column["tag"].is_string());
    let names = tags.filter_map(|column| column["column"].as_str());
    let parts = names.map(|name| match format {
        FilesFormat::Duckdb => {
            let name = format!("\"{}\"", name.replace('"', "\"\""));
            format!("coalesce({name}, '') AS {name}")
        }
        FilesFormat::Clickhouse => {
            let name = format!("`{}`", name.replace('\\', "\\\\").replace('`', "\\`"));
            format!("ifNull({name}, '') AS {name}")
        }
        FilesFormat::Spark => Value::from(format!("`{}`", name.replace('`', "``"))).to_string(),
        FilesFormat::Polars | FilesFormat::Json => {
            format!(
                "pl.col({}).cast(pl.String).fill_null(\"\")",
                Value::from(name)
            )
        }
    });
    let parts = parts.collect::<Vec<_>>().join(", ");
    match format {
        _ if parts.is_empty() => parts,
        FilesFormat::Duckdb | FilesFormat::Clickhouse => format!(" REPLACE ({parts})"),
        FilesFormat::Spark => format!(".fillna(\"\", [{parts}])"),
        FilesFormat::Polars | FilesFormat::Json => format!(".with_columns({parts})"),
    }
}

fn parse_nanoseconds(text: &str) -> Option<i64> {
    let time: DateTime<Utc> = text.parse().ok()?;
    time.timestamp_nanos_opt()
}

/// The part of the requested time range that the files cover completely.
fn covered_bounds(listing: &Value, command: &FilesCommand) -> Result<TimeBounds, String> {
    let listed_time = |name: &str| listing[name].as_str().and_then(parse_nanoseconds);
    let parse_option = |name: &str, text: Option<&String>| {
        let Some(ns) = text.and_then(|text| parse_nanoseconds(text)) else {
            return Ok(None);
        };
        // Many programs do not support sub-microsecond times and would select the wrong points.
        match ns % 1000 {
            0 => Ok(Some(ns / 1000)),
            _ => Err(format!("--{name}: must be in whole microseconds")),
        }
    };
    let start = parse_option("start", command.start.as_ref())?;
    let last = parse_option("end", command.end.as_ref())?;
    if start.zip(last).is_some_and(|(start, last)| start > last) {
        return Err("--start is after --end".to_string());
    }
    let cutoff = listed_time("cutoff").map(|ns| ns.div_euclid(1000) + 1);
    let until = listed_time("exact_until").map(|ns| ns.div_euclid(1000));
    Ok(TimeBounds {
        first: start.into_iter().chain(cutoff).max(),
        last,
        until,
    })
}

/// The code with which another program reads the files; `None` if there are none.
fn reader_code(
    listing: &Value,
    format: FilesFormat,
    root: Option<&str>,
    bounds: TimeBounds,
) -> Option<String> {
    let root = root.or(listing["data_dir"].as_str())?.trim_end_matches('/');
    let files = listing["files"].as_array()?.iter();
    let paths: Vec<&str> = files.filter_map(|file| file["path"].as_str()).collect();
    if paths.is_empty() {
        return None;
    }

    let path_list = |quote: &dyn Fn(String) -> String| {
        let quoted = paths.iter().map(|path| quote(format!("{root}/{path}")));
        quoted.collect::<Vec<_>>().join(",\n  ")
    };
    // A JSON string is also a Python string.
    let python_list = || path_list(&|path| Value::from(path).to_string());

    // Each program has its own syntax for times.
    let time_filter = |format_time: &dyn Fn(i64) -> String, column: &str, separator: &str| {
        let limits = [
            (">=", bounds.first),
            ("<=", bounds.last),
            ("<", bounds.until),
        ];
        let limits = limits.into_iter();
        let limits = limits
            .filter_map(|(operator, us)| Some(format!("{column} {operator} {}", format_time(us?))));
        limits.collect::<Vec<_>>().join(separator)
    };
    let where_clause = |text: String| {
        if text.is_empty() {
            text
        } else {
            format!("\nWHERE {text}")
        }
    };

    let fill = fill_missing_tags(listing, format);
    Some(match format {
        FilesFormat::Json => return None,
        FilesFormat::Spark => {
            let time = |us: i64| format!("{us}000");
            let filter = match time_filter(&time, "time", " AND ") {
                text if text.is_empty() => text,
                text => format!(".where(\"{text}\")"),
            };
            let files = python_list();
            // Spark's vectorized reader supports neither nanoseconds nor one of our encodings; the other reader
            // supports both.
            format!(
                "spark.conf.set(\"spark.sql.legacy.parquet.nanosAsLong\", \"true\") or \\\n\
                 spark.conf.set(\"spark.sql.parquet.enableVectorizedReader\", \"false\") or \\\n\
                 spark.read.option(\"mergeSchema\", \"true\").parquet(\n  {files}){filter}{fill}\n"
            )
        }
        FilesFormat::Duckdb => {
            // DuckDB 1 reads `time` in microseconds and DuckDB 2 in nanoseconds. Both compare it exactly with a
            // literal, whereas a cast of the column would round it.
            let time = |us: i64| {
                let time = DateTime::from_timestamp_nanos(us.saturating_mul(1000));
                format!("TIMESTAMPTZ '{}'", time.format("%F %T%.6f+00"))
            };
            let filter = where_clause(time_filter(&time, "time", " AND "));
            let files = path_list(&|path| format!("'{}'", path.replace('\'', "''")));
            format!(
                "SELECT *{fill} FROM read_parquet([\n  {files}], union_by_name = true){filter};\n"
            )
        }
        FilesFormat::Clickhouse => {
            let time = |us: i64| format!("fromUnixTimestamp64Micro({us})");
            let filter = where_clause(time_filter(&time, "time", " AND "));
            // The names contain percent signs, which would be decoded in a URL.
            let (table, files) = if root.contains("://") {
                ("s3", paths.join(",").replace('%', "%25"))
            } else {
                ("file", paths.join(","))
            };
            let root = root.replace('\\', "\\\\").replace('\'', "\\'");
            format!(
                "SELECT *{fill} FROM {table}('{root}/{{{files}}}', Parquet){filter}\n\
                 SETTINGS schema_inference_mode = 'union';\n"
            )
        }
        FilesFormat::Polars => {
            let time = |us: i64| format!("pl.lit({us}000).cast(pl.Datetime(\"ns\", \"UTC\"))");
            let filter = match time_filter(&time, "pl.col(\"time\")", ") & (") {
                text if text.is_empty() => text,
                text => format!(".filter(({text}))"),
            };
            let files = python_list();
            format!(
                "pl.concat([pl.scan_parquet(file) for file in [\n  {files}]], \
                 how=\"diagonal_relaxed\"){filter}{fill}\n"
            )
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn generated_reader_code_selects_only_the_complete_time_range() {
        let listing = json!({
            "data_dir": "/data", "cutoff": null, "exact_until": "1970-01-01T00:00:01.000000500Z",
            "files": [{ "path": "d/a%20.parquet" }, { "path": "d/b.parquet" }],
        });
        let time_bounds = TimeBounds {
            first: Some(5),
            last: None,
            until: Some(1_000_000),
        };
        let read = |format, root| reader_code(&listing, format, root, time_bounds).unwrap();
        assert_eq!(
            read(FilesFormat::Duckdb, None),
            "SELECT * FROM read_parquet([\n  '/data/d/a%20.parquet',\n  '/data/d/b.parquet'], \
             union_by_name = true)\nWHERE time >= TIMESTAMPTZ '1970-01-01 00:00:00.000005+00' \
             AND time < TIMESTAMPTZ '1970-01-01 00:00:01.000000+00';\n"
        );
        assert_eq!(
            read(FilesFormat::Clickhouse, Some("s3://b/data/")),
            "SELECT * FROM s3('s3://b/data/{d/a%2520.parquet,d/b.parquet}', Parquet)\n\
             WHERE time >= fromUnixTimestamp64Micro(5) AND time < fromUnixTimestamp64Micro(1000000)\n\
             SETTINGS schema_inference_mode = 'union';\n"
        );
        assert!(read(FilesFormat::Spark, None).ends_with(
            "parquet(\n  \"/data/d/a%20.parquet\",\n  \"/data/d/b.parquet\")\
             .where(\"time >= 5000 AND time < 1000000000\")\n"
        ));
        let empty_listing = json!({ "data_dir": "/", "files": [] });
        assert_eq!(
            reader_code(
                &empty_listing,
                FilesFormat::Duckdb,
                None,
                TimeBounds::default()
            ),
            None
        );
    }

    #[test]
    fn bounds_are_the_intersection_of_requested_and_complete_ranges() {
        #[derive(clap::Parser)]
        struct TestCli {
            #[command(flatten)]
            files: FilesCommand,
        }
        let parse_command = |start: &str, end: &str| {
            let arguments = [
                "files",
                "-d",
                "d",
                "--measurement",
                "m",
                "--start",
                start,
                "--end",
                end,
            ];
            <TestCli as clap::Parser>::parse_from(arguments).files
        };
        let listing =
            json!({ "cutoff": "1970-01-01T00:00:01Z", "exact_until": "1970-01-01T00:00:09Z" });
        let command = parse_command("1970-01-01T00:00:02Z", "1970-01-01T00:00:03Z");
        assert_eq!(
            covered_bounds(&listing, &command),
            Ok(TimeBounds {
                first: Some(2_000_000),
                last: Some(3_000_000),
                until: Some(9_000_000)
            })
        );
        let command = parse_command("1970-01-01T00:00:00Z", "1970-01-01T00:00:10Z");
        assert_eq!(
            covered_bounds(&listing, &command),
            Ok(TimeBounds {
                first: Some(1_000_001),
                last: Some(10_000_000),
                until: Some(9_000_000)
            })
        );
        let sub_microsecond =
            parse_command("1970-01-01T00:00:00.000000001Z", "1970-01-01T00:00:10Z");
        assert!(covered_bounds(&listing, &sub_microsecond).is_err());
    }
}
