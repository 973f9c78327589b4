//! Tests that files written by people, programs and spreadsheets become the expected points.

mod broken_rows;
mod dialects;
mod overwrites;
mod preview;
mod round_trip;
mod split_times;
mod surprises;
mod tables;
mod time_columns;
mod times;
mod units;

use std::io::BufReader;

use super::*;
use crate::TextReader;

/// 2026-01-31T12:00:00Z.
const NOON: i64 = 1_769_860_800 * SECOND;
const SECOND: i64 = 1_000_000_000;
const HOUR: i64 = 3600 * SECOND;

/// The result of importing a file that was not rejected.
#[derive(Debug)]
struct ImportResult {
    lines: String,
    /// The rejected rows, as `line: reason`.
    rejected: Vec<String>,
    notes: Vec<String>,
    counts: RowCounts,
    overwrites: OverwriteStats,
}

fn import_bytes(
    file: &[u8],
    encoding: Option<&'static encoding_rs::Encoding>,
    options: &CsvOptions,
) -> Result<ImportResult, CsvError> {
    let open = || Ok(Box::new(BufReader::new(TextReader::new(file, encoding)?)) as CsvSource<'_>);
    let mut plan = CsvPlan::new(&open, options)?;
    if let Some(doubt) = plan.take_doubts().into_iter().next() {
        return Err(doubt);
    }
    let mut points = plan.points(open()?)?;
    let (mut lines, mut rejected) = (Vec::new(), Vec::new());
    while let Some((line, result)) = points
        .next(&mut lines)
        .expect("the survey has read the whole file")
    {
        rejected.extend(result.err().map(|reason| format!("{line}: {reason}")));
    }
    let CsvCounts { rows, overwrites } = points.finish()?;
    Ok(ImportResult {
        lines: String::from_utf8(lines).unwrap(),
        rejected,
        notes: plan.notes(),
        counts: rows,
        overwrites,
    })
}

#[track_caller]
fn import(text: &str, options: &CsvOptions) -> ImportResult {
    match import_bytes(text.as_bytes(), None, options) {
        Ok(import) => import,
        Err(error) => panic!("{text}\n{error}"),
    }
}

/// Imports a file and returns its line protocol. Asserts that no row is rejected or replaced.
#[track_caller]
fn import_lines(text: &str, options: &CsvOptions) -> String {
    let import = import(text, options);
    assert!(
        import.rejected.is_empty() && import.overwrites.replacing_rows == 0,
        "{text}\n{import:?}"
    );
    import.lines
}

/// Asserts that a file is rejected with a message that contains `advice`, and returns the message.
#[track_caller]
fn assert_rejected(text: &str, options: &CsvOptions, advice: &str) -> String {
    let message = match import_bytes(text.as_bytes(), None, options) {
        Ok(import) => panic!("{text}\n{import:?}"),
        Err(error) => error.to_string(),
    };
    assert!(message.contains(advice), "{text}\n{message}");
    message
}

/// Parses options for a file whose default measurement is `m`. The options have their command-line names and are
/// separated by `;`. List items are separated by `+`.
fn options(text: &str) -> CsvOptions {
    let mut options = CsvOptions {
        default_measurement: Some("m".into()),
        ..CsvOptions::default()
    };
    for option in text
        .split(';')
        .map(str::trim)
        .filter(|option| !option.is_empty())
    {
        let (name, value) = option.split_once(' ').unwrap_or((option, ""));
        let list = || {
            value
                .split('+')
                .map(str::to_string)
                .collect::<Vec<String>>()
        };
        let parse_type = |item: &String| {
            item.split_once('=')
                .map(|(name, type_name)| (name.into(), FieldType::from_name(type_name).unwrap()))
        };
        match name {
            "measurement" => options.measurement = Some(value.into()),
            "measurement-column" => options.measurement_column = Some(value.into()),
            "tags" => {
                options.tags = Some(list().into_iter().filter(|name| !name.is_empty()).collect());
            }
            "time" => options.time = list(),
            "time-format" => options.time_format = Some(value.into()),
            "precision" => options.precision = Some(value.into()),
            "timezone" => options.zone = Some(value.into()),
            "later" => options.ambiguous_time = Some(TimeOccurrence::Later),
            "period-start" => options.period_start = true,
            "columns" => options.columns = list(),
            "skip-rows" => options.skip_rows = value.parse().unwrap(),
            "decimal" => {
                options.decimal = Some(if value == "," {
                    DecimalMark::Comma
                } else {
                    DecimalMark::Point
                });
            }
            "accounting" => options.accounting = true,
            "strip-units" => options.strips_units = true,
            "fields" => options.fields = list(),
            "ignore" => options.ignore = list(),
            "missing" => options.missing = list(),
            "types" => {
                options.types = list()
                    .iter()
                    .map(|item| parse_type(item).unwrap())
                    .collect();
            }
            _ => panic!("unknown option {name}"),
        }
    }
    options
}
