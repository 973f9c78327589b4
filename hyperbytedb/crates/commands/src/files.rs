//! `hyperbytedb files`: lists the data files of a measurement for programs that read them directly.

use std::collections::HashMap;
use std::process::ExitCode;
use std::time::Duration;

use chrono::{DateTime, Utc};
use clap::{Args, ValueEnum};
use client::connection::{Connection, encode_parameter};
use client::output::{ended, fail, print, print_json, warn};
use hyper::Method;
use serde_json::Value;

const LIMIT: Duration = Duration::from_secs(60);

/// List the data files of a measurement, as JSON or as a statement that reads them.
///
/// The list includes the time up to which the files are complete.
#[derive(Debug, Clone, Args)]
pub struct Files {
    /// Database of the measurement
    #[arg(long, short, visible_alias = "db")]
    database: String,
    /// Retention policy (default: the database's default policy)
    #[arg(
        long = "rp",
        visible_alias = "retention-policy",
        alias = "retention",
        value_name = "POLICY"
    )]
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
    format: Format,
    /// Prefix of the paths, such as `s3://bucket/prefix/data` (default: the node's data directory)
    #[arg(long)]
    root: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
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

#[must_use]
pub fn run(files: &Files) -> ExitCode {
    let mut path = format!("/api/v1/files?db={}", encode_parameter(&files.database));
    for (name, value) in [
        ("rp", files.retention.as_ref()),
        ("measurement", Some(&files.measurement)),
        ("start", files.start.as_ref()),
        ("end", files.end.as_ref()),
    ] {
        if let Some(value) = value {
            path.push_str(&format!("&{name}={}", encode_parameter(value)));
        }
    }
    let listed = match files.connection.ask(Method::GET, &path, None, LIMIT) {
        Ok(listed) => listed,
        Err(error) => return ended(Err::<(), _>(error)),
    };
    if files.format == Format::Json {
        print_json(&listed);
        return ExitCode::SUCCESS;
    }
    let within = match bounds(&listed, files) {
        Ok(within) => within,
        Err(error) => return fail(&error),
    };
    if files.format == Format::Duckdb
        && let Some((one, other)) = confusable_columns(&listed)
    {
        return fail(&format!(
            "DuckDB would mix up the columns {one} and {other}, whose names differ only in case; choose another \
             --format, or read a copy made with `hyperbytedb export --parquet`"
        ));
    }
    match reading(&listed, files.format, files.root.as_deref(), within) {
        Some(text) => print(&text),
        None => return fail(&"there are no files yet"),
    }
    if let Some(until) = listed["exact_until"].as_str() {
        warn(&format!(
            "points from {until} on are omitted, because not all of them are in data files yet. Run \
             `hyperbytedb compact --wait` to write more of them to files, or query the node for the rest"
        ));
    }
    ExitCode::SUCCESS
}

/// The times that a statement selects, in microseconds since 1970.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Bounds {
    first: Option<i64>,
    /// Inclusive, but without the nanoseconds after it.
    last: Option<i64>,
    /// Exclusive.
    until: Option<i64>,
}

/// The columns that some of the files lack.
fn optional_columns(listed: &Value) -> impl Iterator<Item = &Value> {
    let columns = listed["columns"].as_array().into_iter().flatten();
    columns.filter(|column| column["optional"] == true)
}

/// Two columns that DuckDB would confuse: it tells such names apart only by their order within a file.
fn confusable_columns(listed: &Value) -> Option<(&str, &str)> {
    let mut by_lowercase: HashMap<String, Vec<&str>> = HashMap::new();
    let columns = listed["columns"].as_array().into_iter().flatten();
    for name in columns.filter_map(|column| column["column"].as_str()) {
        by_lowercase
            .entry(name.to_lowercase())
            .or_default()
            .push(name);
    }
    optional_columns(listed).find_map(|column| {
        match by_lowercase.get(&column["column"].as_str()?.to_lowercase())?[..] {
            [one, other, ..] => Some((one, other)),
            _ => None,
        }
    })
}

/// The code that gives a tag the value `''` in the rows of files without its column, as other files do for series
/// without the tag. It follows `SELECT *`, or the Python expression.
fn fill_missing_tags(listed: &Value, format: Format) -> String {
    let tags = optional_columns(listed).filter(|column| column["tag"].is_string());
    let names = tags.filter_map(|column| column["column"].as_str());
    let parts = names.map(|name| match format {
        Format::Duckdb => {
            let name = format!("\"{}\"", name.replace('"', "\"\""));
            format!("coalesce({name}, '') AS {name}")
        }
        Format::Clickhouse => {
            let name = format!("`{}`", name.replace('\\', "\\\\").replace('`', "\\`"));
            format!("ifNull({name}, '') AS {name}")
        }
        Format::Spark => Value::from(format!("`{}`", name.replace('`', "``"))).to_string(),
        Format::Polars | Format::Json => {
            format!(
                "pl.col({}).cast(pl.String).fill_null(\"\")",
                Value::from(name)
            )
        }
    });
    let parts = parts.collect::<Vec<_>>().join(", ");
    match format {
        _ if parts.is_empty() => parts,
        Format::Duckdb | Format::Clickhouse => format!(" REPLACE ({parts})"),
        Format::Spark => format!(".fillna(\"\", [{parts}])"),
        Format::Polars | Format::Json => format!(".with_columns({parts})"),
    }
}

fn nanoseconds(text: &str) -> Option<i64> {
    let time: DateTime<Utc> = text.parse().ok()?;
    time.timestamp_nanos_opt()
}

/// The part of the requested time range that the files cover completely.
fn bounds(listed: &Value, asked: &Files) -> Result<Bounds, String> {
    let told = |name: &str| listed[name].as_str().and_then(nanoseconds);
    let given = |name: &str, text: Option<&String>| {
        let Some(ns) = text.and_then(|text| nanoseconds(text)) else {
            return Ok(None);
        };
        // Many programs do not support finer times and would return other points.
        match ns % 1000 {
            0 => Ok(Some(ns / 1000)),
            _ => Err(format!("--{name}: must be in whole microseconds")),
        }
    };
    let start = given("start", asked.start.as_ref())?;
    let last = given("end", asked.end.as_ref())?;
    if start.zip(last).is_some_and(|(start, last)| start > last) {
        return Err("--start is after --end".to_string());
    }
    let cutoff = told("cutoff").map(|ns| ns.div_euclid(1000) + 1);
    let until = told("exact_until").map(|ns| ns.div_euclid(1000));
    Ok(Bounds {
        first: start.into_iter().chain(cutoff).max(),
        last,
        until,
    })
}

/// The code with which another program reads the files; `None` if there are none.
fn reading(listed: &Value, format: Format, root: Option<&str>, bounds: Bounds) -> Option<String> {
    let root = root.or(listed["data_dir"].as_str())?.trim_end_matches('/');
    let files = listed["files"].as_array()?.iter();
    let paths: Vec<&str> = files.filter_map(|file| file["path"].as_str()).collect();
    if paths.is_empty() {
        return None;
    }
    let list = |quote: &dyn Fn(String) -> String| {
        let quoted = paths.iter().map(|path| quote(format!("{root}/{path}")));
        quoted.collect::<Vec<_>>().join(",\n  ")
    };
    // A JSON string is also a Python string.
    let python_list = || list(&|path| Value::from(path).to_string());
    // Each program has its own syntax for times.
    let within = |time: &dyn Fn(i64) -> String, column: &str, and: &str| {
        let limits = [
            (">=", bounds.first),
            ("<=", bounds.last),
            ("<", bounds.until),
        ];
        let limits = limits.into_iter();
        let limits = limits.filter_map(|(sign, us)| Some(format!("{column} {sign} {}", time(us?))));
        limits.collect::<Vec<_>>().join(and)
    };
    let condition = |text: String| match text.is_empty() {
        true => text,
        false => format!("\nWHERE {text}"),
    };
    let fill = fill_missing_tags(listed, format);
    Some(match format {
        Format::Json => return None,
        Format::Spark => {
            let time = |us: i64| format!("{us}000");
            let within = match within(&time, "time", " AND ") {
                text if text.is_empty() => text,
                text => format!(".where(\"{text}\")"),
            };
            let files = python_list();
            // Spark's vectorized reader supports neither nanoseconds nor one of our encodings; the other reader
            // supports both.
            format!(
                "spark.conf.set(\"spark.sql.legacy.parquet.nanosAsLong\", \"true\") or \\\n\
                 spark.conf.set(\"spark.sql.parquet.enableVectorizedReader\", \"false\") or \\\n\
                 spark.read.option(\"mergeSchema\", \"true\").parquet(\n  {files}){within}{fill}\n"
            )
        }
        Format::Duckdb => {
            // DuckDB 1 reads `time` in microseconds and DuckDB 2 in nanoseconds. Both compare it exactly with a
            // literal, whereas a cast of the column would round it.
            let time = |us: i64| {
                let time = DateTime::from_timestamp_nanos(us.saturating_mul(1000));
                format!("TIMESTAMPTZ '{}'", time.format("%F %T%.6f+00"))
            };
            let within = condition(within(&time, "time", " AND "));
            let files = list(&|path| format!("'{}'", path.replace('\'', "''")));
            format!(
                "SELECT *{fill} FROM read_parquet([\n  {files}], union_by_name = true){within};\n"
            )
        }
        Format::Clickhouse => {
            let time = |us: i64| format!("fromUnixTimestamp64Micro({us})");
            let within = condition(within(&time, "time", " AND "));
            // The names contain percent signs, which would be decoded in a URL.
            let (table, files) = match root.contains("://") {
                true => ("s3", paths.join(",").replace('%', "%25")),
                false => ("file", paths.join(",")),
            };
            let root = root.replace('\\', "\\\\").replace('\'', "\\'");
            format!(
                "SELECT *{fill} FROM {table}('{root}/{{{files}}}', Parquet){within}\n\
                 SETTINGS schema_inference_mode = 'union';\n"
            )
        }
        Format::Polars => {
            let time = |us: i64| format!("pl.lit({us}000).cast(pl.Datetime(\"ns\", \"UTC\"))");
            let within = match within(&time, "pl.col(\"time\")", ") & (") {
                text if text.is_empty() => text,
                text => format!(".filter(({text}))"),
            };
            let files = python_list();
            format!(
                "pl.concat([pl.scan_parquet(file) for file in [\n  {files}]], \
                 how=\"diagonal_relaxed\"){within}{fill}\n"
            )
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_statement_reads_what_files_tell_all_of() {
        let listed = json!({
            "data_dir": "/data", "cutoff": null, "exact_until": "1970-01-01T00:00:01.000000500Z",
            "files": [{ "path": "d/a%20.parquet" }, { "path": "d/b.parquet" }],
        });
        let within = Bounds {
            first: Some(5),
            last: None,
            until: Some(1_000_000),
        };
        let read = |format, root| reading(&listed, format, root, within).unwrap();
        assert_eq!(
            read(Format::Duckdb, None),
            "SELECT * FROM read_parquet([\n  '/data/d/a%20.parquet',\n  '/data/d/b.parquet'], \
             union_by_name = true)\nWHERE time >= TIMESTAMPTZ '1970-01-01 00:00:00.000005+00' \
             AND time < TIMESTAMPTZ '1970-01-01 00:00:01.000000+00';\n"
        );
        assert_eq!(
            read(Format::Clickhouse, Some("s3://b/data/")),
            "SELECT * FROM s3('s3://b/data/{d/a%2520.parquet,d/b.parquet}', Parquet)\n\
             WHERE time >= fromUnixTimestamp64Micro(5) AND time < fromUnixTimestamp64Micro(1000000)\n\
             SETTINGS schema_inference_mode = 'union';\n"
        );
        assert!(read(Format::Spark, None).ends_with(
            "parquet(\n  \"/data/d/a%20.parquet\",\n  \"/data/d/b.parquet\")\
             .where(\"time >= 5000 AND time < 1000000000\")\n"
        ));
        let none = json!({ "data_dir": "/", "files": [] });
        assert_eq!(
            reading(&none, Format::Duckdb, None, Bounds::default()),
            None
        );
    }

    #[test]
    fn only_what_was_asked_for_is_read() {
        #[derive(clap::Parser)]
        struct Command {
            #[command(flatten)]
            files: Files,
        }
        let of = |start: &str, end: &str| {
            let asked = [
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
            <Command as clap::Parser>::parse_from(asked).files
        };
        let listed =
            json!({ "cutoff": "1970-01-01T00:00:01Z", "exact_until": "1970-01-01T00:00:09Z" });
        let asked = of("1970-01-01T00:00:02Z", "1970-01-01T00:00:03Z");
        assert_eq!(
            bounds(&listed, &asked),
            Ok(Bounds {
                first: Some(2_000_000),
                last: Some(3_000_000),
                until: Some(9_000_000)
            })
        );
        let asked = of("1970-01-01T00:00:00Z", "1970-01-01T00:00:10Z");
        assert_eq!(
            bounds(&listed, &asked),
            Ok(Bounds {
                first: Some(1_000_001),
                last: Some(10_000_000),
                until: Some(9_000_000)
            })
        );
        let finer = of("1970-01-01T00:00:00.000000001Z", "1970-01-01T00:00:10Z");
        assert!(bounds(&listed, &finer).is_err());
    }
}
