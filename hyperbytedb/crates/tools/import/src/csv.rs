//! CSV as a source of points: its command-line options and its rows.

use std::io;

use clap::Args;
use file_formats::csv::{CsvCounts, DecimalMark, TimeOccurrence};
use file_formats::{CsvError, CsvOptions, PointReader};
use points::FieldType;

use super::lines::{Record, RecordSource};
use super::progress::FilePosition;

/// Options for CSV, workbooks, Parquet and Arrow. Options that are not given are detected from the file where that is unambiguous.
#[derive(Debug, Clone, Default, PartialEq, Args)]
#[command(next_help_heading = "CSV")]
pub struct CsvArguments {
    /// Read the file as CSV even if it is not recognized as such
    #[arg(long)]
    pub(super) csv: bool,
    /// Sheet of a workbook to import (default: the only one with data)
    #[arg(long, value_name = "NAME", allow_hyphen_values = true)]
    pub(super) sheet: Option<String>,
    /// Columns of a workbook to store as they are read, although the command has asked about their cells
    #[arg(long, value_name = "COLUMNS")]
    pub(super) accept: Vec<String>,
    /// Measurement to write to (default: the one named in the file, otherwise the file name)
    #[arg(long)]
    measurement: Option<String>,
    /// Columns to store as tags, such as `city,sensor` (`''` for none); `room=hall` gives all rows that tag
    #[arg(long)]
    tags: Option<Vec<String>>,
    /// Columns to store as fields, even if the file declares them as tags
    #[arg(long)]
    fields: Vec<String>,
    /// Columns to leave out
    #[arg(long)]
    ignore: Vec<String>,
    /// Column that contains the measurement of each row
    #[arg(long, value_name = "COLUMN", conflicts_with = "measurement")]
    measurement_column: Option<String>,
    /// Column that contains the time, or several that form it: `date,time`
    #[arg(long)]
    time: Vec<String>,
    /// Format of times.
    ///
    /// `dmy`, `mdy` or `ymd` (order of day, month and year; with `-past`, no year of two digits lies in the future), `s`,
    /// `ms`, `us` or `ns` (since 1970), `labview` (seconds since 1904), `days` (spreadsheet serial dates), `mjd` (modified
    /// Julian dates), or a pattern such as `%d.%m.%Y %H:%M` or `dd.MM.yyyy HH:mm`.
    #[arg(long)]
    time_format: Option<String>,
    /// Time zone for timestamps that have none, such as `Europe/Berlin` or `-05:00` (default: UTC)
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
    timezone: Option<String>,
    /// How to resolve a local time that occurs twice (DST) if the row order does not decide: `earlier` or `later`
    #[arg(long, value_name = "WHICH", value_parser = parse_occurrence)]
    ambiguous_time: Option<TimeOccurrence>,
    /// Times are periods such as `06:00-06:15`; store their start
    #[arg(long)]
    period_start: bool,
    /// Names of all columns, in place of a header; a column with an empty name is skipped
    #[arg(long)]
    columns: Vec<String>,
    /// Number of lines to skip at the start of the file
    #[arg(long, default_value_t = 0)]
    skip_rows: u64,
    /// Column delimiter (`tab` for a tab)
    #[arg(long, value_parser = parse_delimiter)]
    pub(super) delimiter: Option<u8>,
    /// Decimal separator: `.` or `,`
    #[arg(long, value_parser = parse_decimal_mark)]
    decimal: Option<DecimalMark>,
    /// Read `(3.5)` and `3.5-` as negative numbers
    #[arg(long)]
    accounting: bool,
    /// Read `21.5 °C` and `$0.40` as numbers
    #[arg(long)]
    strip_units: bool,
    /// Strings to treat as missing values, such as `n/a,-`
    #[arg(long, allow_hyphen_values = true)]
    missing: Vec<String>,
    /// Types of fields, such as `code=string,count=integer`; also `float`, `unsigned` and `boolean`
    #[arg(long, value_parser = parse_types)]
    types: Vec<FieldTypes>,
}

/// The value of one `--types` option.
#[derive(Debug, Clone, PartialEq)]
struct FieldTypes(Vec<(String, FieldType)>);

/// Splits a list at its commas. `\,` is a comma within an item.
fn split_list(list: &str) -> Vec<String> {
    let mut items: Vec<String> = Vec::new();
    for part in list.split(',') {
        match items.last_mut().filter(|item| item.ends_with('\\')) {
            Some(item) => {
                item.pop();
                item.extend([",", part]);
            }
            None => items.push(part.to_string()),
        }
    }
    items
}

fn parse_delimiter(text: &str) -> Result<u8, &'static str> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [byte] if !b"\"\r\n".contains(byte) => Ok(*byte),
        _ => Err("use one ASCII character other than a quotation mark, or `tab`"),
    }
}

fn parse_decimal_mark(text: &str) -> Result<DecimalMark, &'static str> {
    match text {
        "." => Ok(DecimalMark::Point),
        "," => Ok(DecimalMark::Comma),
        _ => Err("use `.` or `,`"),
    }
}

fn parse_occurrence(text: &str) -> Result<TimeOccurrence, &'static str> {
    match text {
        "earlier" => Ok(TimeOccurrence::Earlier),
        "later" => Ok(TimeOccurrence::Later),
        _ => Err("use `earlier` or `later`"),
    }
}

fn parse_types(list: &str) -> Result<FieldTypes, &'static str> {
    let parse = |item: &String| {
        let (column, name) = item
            .rsplit_once('=')
            .ok_or("give a column and a type, such as code=string")?;
        let field_type = FieldType::from_name(name.trim())
            .ok_or("the types are float, integer, unsigned, boolean and string")?;
        Ok((column.to_string(), field_type))
    };
    split_list(list)
        .iter()
        .map(parse)
        .collect::<Result<_, _>>()
        .map(FieldTypes)
}

impl CsvArguments {
    /// Returns true if the options force the file to be read as CSV, whatever its content.
    pub fn forces_csv(&self) -> bool {
        self.csv || self.measurement.is_some()
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The options that only a text has, each with whether it is set.
    pub fn text_options(&self) -> [(&'static str, bool); 9] {
        [
            ("--csv", self.csv),
            ("--period-start", self.period_start),
            ("--columns", !self.columns.is_empty()),
            ("--skip-rows", self.skip_rows > 0),
            ("--delimiter", self.delimiter.is_some()),
            ("--decimal", self.decimal.is_some()),
            ("--accounting", self.accounting),
            ("--strip-units", self.strip_units),
            ("--missing", !self.missing.is_empty()),
        ]
    }

    pub fn accepted_columns(&self) -> Vec<String> {
        self.accept
            .iter()
            .flat_map(|list| split_list(list))
            .collect()
    }

    pub fn options(&self) -> CsvOptions {
        let items = |lists: &[String]| -> Vec<String> {
            lists.iter().flat_map(|list| split_list(list)).collect()
        };
        let names = |lists: &[String]| {
            let names = items(lists).into_iter().map(|name| name.trim().to_string());
            names.filter(|name| !name.is_empty()).collect()
        };
        CsvOptions {
            measurement: self.measurement.clone(),
            tags: self.tags.as_deref().map(names),
            fields: names(&self.fields),
            ignore: names(&self.ignore),
            measurement_column: self.measurement_column.clone(),
            time: names(&self.time),
            time_format: self.time_format.clone(),
            zone: self.timezone.clone(),
            ambiguous_time: self.ambiguous_time,
            period_start: self.period_start,
            columns: items(&self.columns),
            skip_rows: self.skip_rows,
            delimiter: self.delimiter,
            decimal: self.decimal,
            accounting: self.accounting,
            strips_units: self.strip_units,
            missing: names(&self.missing),
            types: self
                .types
                .iter()
                .flat_map(|types| types.0.clone())
                .collect(),
            ..CsvOptions::default()
        }
    }
}

/// The rows of a file.
pub struct CsvRecords<'a> {
    points: PointReader<'a>,
    line: u64,
    /// Why the text ends before its source does.
    interruption: Option<io::Error>,
    /// True if the text of a rejected row is appended to the points.
    appends_rejected_rows: bool,
}

impl<'a> CsvRecords<'a> {
    pub fn new(
        points: PointReader<'a>,
        interruption: Option<io::Error>,
        appends_rejected_rows: bool,
    ) -> Self {
        Self {
            points,
            line: 0,
            interruption,
            appends_rejected_rows,
        }
    }
}

impl RecordSource for CsvRecords<'_> {
    fn next(&mut self, points: &mut Vec<u8>) -> io::Result<Option<(u64, Record)>> {
        let next = self.points.next(points).map_err(|error| match error {
            CsvError::Read(error) => error,
            other => io::Error::other(other),
        })?;
        let Some((line, result)) = next else {
            return self.interruption.take().map_or(Ok(None), Err);
        };

        self.line = line;
        let Err(reason) = result else {
            return Ok(Some((line, Record::Point)));
        };
        if self.appends_rejected_rows {
            self.points.append_row(points);
        }
        Ok(Some((line, Record::Invalid(reason.to_string()))))
    }

    /// Returns only the line number, which is enough to find a row again. The offset is unused.
    fn position(&self) -> FilePosition {
        FilePosition {
            offset: 0,
            line: self.line,
        }
    }

    fn skip_to(&mut self, position: FilePosition) -> io::Result<()> {
        let mut skipped = Vec::new();
        while self.line < position.line && self.next(&mut skipped)?.is_some() {
            skipped.clear();
        }
        Ok(())
    }

    fn finish_csv(&mut self) -> Result<Option<CsvCounts>, CsvError> {
        self.points.finish().map(Some)
    }
}
