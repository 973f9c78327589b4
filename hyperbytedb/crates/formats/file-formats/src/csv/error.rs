//! Errors that affect a whole file or a single row. Their messages use the command-line names of options.

use std::fmt;
use std::io;

use points::line_protocol::PrintError;
use thiserror::Error;

use super::RowConflicts;
use super::signed_numbers::SignedNumbers;

/// A cell that illustrates an error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExampleCell {
    pub line: u64,
    pub value: String,
}

impl ExampleCell {
    pub(crate) fn new(line: u64, value: &str) -> Self {
        Self {
            line,
            value: excerpt(value),
        }
    }
}

impl fmt::Display for ExampleCell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} (line {})", self.value, self.line)
    }
}

/// The start of a text, short enough for a message.
pub(crate) fn excerpt(text: &str) -> String {
    text[..text.floor_char_boundary(60)].to_string()
}

/// Quotes an item of a list option, so that the suggestion in an error message can be pasted into a shell.
#[must_use]
pub fn shell_quote_item(item: &str) -> String {
    shell_quote_list(&[item])
}

/// Like [`shell_quote_item`], for several items.
pub(super) fn shell_quote_list(items: &[impl AsRef<str>]) -> String {
    let escaped: Vec<String> = items
        .iter()
        .map(|item| item.as_ref().replace(',', "\\,"))
        .collect();
    shell_quote(&escaped.join(","))
}

/// Always uses single quotes, unlike `plumbing::shell`, because the console finds the values of options in a message by them.
pub(crate) fn shell_quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', "'\\''"))
}

/// The names of columns, each as an option takes it.
pub(crate) fn list_columns(names: &[String]) -> String {
    let escaped: Vec<String> = names.iter().map(|name| name.replace(',', "\\,")).collect();
    escaped.join(", ")
}

pub(crate) fn types_option(column: &str, field_type: &str) -> String {
    format!(
        "--types {}",
        shell_quote_item(&format!("{column}={field_type}"))
    )
}

/// An error that prevents the import of a whole file, with advice on how to resolve it.
#[derive(Debug, Error)]
pub enum CsvError {
    #[error("{0}")]
    Read(#[from] io::Error),
    #[error(
        "cannot use a temporary file to detect duplicate rows: {0}; set TMPDIR to a directory with free space"
    )]
    TemporaryFile(io::Error),
    #[error("the file changed during the import; import it again")]
    FileChanged,
    #[error(
        "line {line} is not UTF-8; decoded as windows-1252 it is {preview:?}. If that is correct, use --encoding windows-1252; otherwise try another encoding such as windows-1251 or gbk"
    )]
    NotUtf8 { line: u64, preview: String },
    #[error("line {line}: a quotation mark is not closed")]
    UnclosedQuote { line: u64 },
    #[error("line {line}: the row is longer than 16 MiB; check for an unclosed quotation mark")]
    RowTooLong { line: u64 },
    #[error("line {line}: the values of #concat are longer than 16 MiB")]
    ConcatTooLong { line: u64 },
    #[error("the file has no rows with values")]
    NoRows,
    #[error("no row can be imported; line {line}: {error}")]
    NoValidRow { line: u64, error: RowError },
    #[error("--{option} {value}: {reason}")]
    InvalidOption {
        option: &'static str,
        value: String,
        reason: String,
    },
    #[error("line {line}: {reason}")]
    Annotation { line: u64, reason: String },
    #[error(
        "--{option}: there is no column {name:?}; the columns are: {columns}. If the file has no header, use --columns to name them"
    )]
    UnknownColumn {
        option: &'static str,
        name: String,
        columns: String,
    },
    #[error(
        "use --time to name the time column (or several columns to combine); the columns are: {columns}"
    )]
    NoTimeColumn { columns: String },
    #[error("several columns have times; choose the time of the points with {choices}")]
    SeveralTimeColumns { choices: String },
    #[error("{cause}. If another column is the time, use {choices}")]
    OtherTimeColumn { cause: Box<Self>, choices: String },
    #[error(
        "the header in line {line} has times, such as {example:?}, but each row must have one time; transpose the table, so that the times form a column"
    )]
    TimesInHeader { line: u64, example: String },
    #[error(
        "column {date:?} has only dates, and their times of day seem to be in another column; use {choices}{}",
        as_values.as_ref().map(|options| format!(". If those are values instead, use {options}")).unwrap_or_default()
    )]
    SplitTime {
        date: String,
        choices: String,
        /// The options that make the times of day a field, if there are any.
        as_values: Option<String>,
    },
    #[error(
        "column {column:?} has times, such as {cell}; use {} to store it as a field, or --ignore {}{}",
        types_option(column, "string"), shell_quote_item(column),
        time.as_ref().map(|time| format!(". If it is a part of the time, use --time {time}")).unwrap_or_default()
    )]
    TimeOrField {
        column: String,
        cell: ExampleCell,
        /// The option that adds the column to a date, if the time has no time of day yet.
        time: Option<String>,
    },
    #[error(
        "several columns are called {0:?}, and a row can only have one time; choose it with --time {name} or --time {second}, and leave out the columns that belong to the other with --ignore",
        name = shell_quote_item(.0), second = shell_quote_item(&format!("{}_2", .0))
    )]
    RepeatedTimeColumn(String),
    #[error(
        "column {column:?} holds AM and PM, which the times lack; use --time {time}. If the times are on a 24-hour clock, give --time-format a pattern with %H"
    )]
    SeparateAmPm { column: String, time: String },
    #[error(
        "column {column:?} holds UTC offsets or time zones, which the times lack; use --time {time} to apply them, or --timezone 'UTC' if the times are in UTC"
    )]
    SeparateOffset { column: String, time: String },
    #[error(
        "the header {header:?} names a time zone, which the times lack; use --timezone {}, or --timezone 'UTC' to read them as UTC",
        zone.as_ref().map_or("with the name of that zone, in the form Europe/Berlin".to_string(), |zone| format!("'{zone}' to apply it"))
    )]
    ZoneInHeader {
        header: String,
        zone: Option<String>,
    },
    #[error(
        "a tag or field cannot be called \"time\"; add that column to --time, leave it out with --ignore, or rename it with --columns"
    )]
    ReservedName,
    #[error(
        "line {line} looks like the header of another table, but has no column {time:?}; import each table from a separate file"
    )]
    UnknownHeader { line: u64, time: String },
    #[error("#concat refers to {name:?}, but the columns are: {columns}")]
    UnknownPlaceholder { name: String, columns: String },
    #[error("the table has a _field column but no _value column")]
    NoValueColumn,
    #[error(
        "the rows above the header in line {line} look like data; import them from a separate file, or skip them with --skip-rows {}",
        line - 1
    )]
    DataAboveHeader { line: u64 },
    #[error("use --measurement to name the measurement")]
    NoMeasurement,
    #[error(
        "the file has the measurements {0:?} and {1:?}, which --measurement would merge; omit --measurement, or use --tags to store the measurement column as a tag"
    )]
    SeveralMeasurements(String, String),
    #[error("column {column:?}: {cell} is an ambiguous time; choose its format with {choices}")]
    AmbiguousTime {
        column: String,
        cell: ExampleCell,
        choices: String,
    },
    #[error(
        "column {column:?}: {cell} does not have the same format as the other times; all rows are read in one format, so \
         split the file. If one format fits them all, name it with --time-format"
    )]
    MixedTimes { column: String, cell: ExampleCell },
    #[error("column {column:?}: {cell} would be a time in {year}; use {advice}")]
    TimeFarAhead {
        column: String,
        cell: ExampleCell,
        year: i32,
        advice: String,
    },
    #[error("column {column:?}: cannot read {cell} as a time; use --time-format to describe it")]
    UnreadableTime { column: String, cell: ExampleCell },
    #[error(
        "column {column:?}: {cell} looks like a period; use --period-start to store its start. If it ends with a UTC offset, give --time-format a pattern with %z"
    )]
    LooksLikePeriod { column: String, cell: ExampleCell },
    #[error(
        "column {column:?}: the zone abbreviation in {cell} does not match the time zone in use; set --timezone to a zone that uses this abbreviation at that time, such as Europe/Berlin for CET and CEST"
    )]
    ZoneAbbreviation { column: String, cell: ExampleCell },
    #[error(
        "line {line}: this local time occurs twice, because clocks are set back, and the order of rows does not resolve the ambiguity; use --ambiguous-time 'earlier' or --ambiguous-time 'later'"
    )]
    RepeatedHour { line: u64 },
    #[error(
        "column {column:?}: the separator in {cell} may mark decimals or thousands; use --decimal . or --decimal , to name the decimal separator"
    )]
    AmbiguousDecimal { column: String, cell: ExampleCell },
    #[error(
        "column {column:?} has both numbers and {cell}; use --missing {} if it marks a missing value, or {} to store the column as text",
        shell_quote_item(&cell.value), types_option(column, "string")
    )]
    PlaceholderAmongNumbers { column: String, cell: ExampleCell },
    #[error(
        "column {column:?}: {cell} may be a negative number; use --accounting to read it as one, or {} to store the column as text",
        types_option(column, "string")
    )]
    AccountingNumber { column: String, cell: ExampleCell },
    #[error(
        "column {column:?} has both numbers and {cell}; correct that value, or use {} to store the column as text",
        types_option(column, "string")
    )]
    TextAmongNumbers { column: String, cell: ExampleCell },
    #[error(
        "column {column:?}: {cell} may be a code or a list, which a float would not preserve; use {} or --tags {}",
        ["string", "integer", "float"].map(|kind| types_option(column, kind)).join(", "),
        shell_quote_item(column)
    )]
    CodeOrNumber { column: String, cell: ExampleCell },
    #[error(
        "column {column:?} has text, such as {cell}; use --tags {} if it identifies the series, or --tags '' to store it as a field",
        shell_quote_item(column)
    )]
    TagOrField { column: String, cell: ExampleCell },
    #[error(
        "column {column:?} has another text in nearly every row, such as {cell}; use {} to store it as a field, or --ignore {}",
        types_option(column, "string"),
        shell_quote_item(column)
    )]
    UniqueText { column: String, cell: ExampleCell },
    #[error("{0}")]
    UnitOrText(SignedNumbers),
    #[error(
        "column {column:?} has two units, in {first} and {second}, so its numbers alone would be wrong; convert them to one unit, or use {} to store the column as text",
        types_option(column, "string")
    )]
    TwoUnits {
        column: String,
        first: ExampleCell,
        second: ExampleCell,
    },
    #[error(
        "column {column:?} would become a field, and hide the tag of that name in the measurement {measurement:?}; use --tags {name} to store it as that tag, or --fields {name} to store it as a field",
        name = shell_quote_item(column)
    )]
    HiddenTag { column: String, measurement: String },
    #[error("{0}. To import the file as it is, use --tags ''")]
    Conflicts(RowConflicts),
}

impl CsvError {
    pub(crate) fn invalid_option(
        option: &'static str,
        value: &str,
        reason: impl Into<String>,
    ) -> Self {
        Self::InvalidOption {
            option,
            value: value.to_string(),
            reason: reason.into(),
        }
    }
}

/// The reason why a row cannot be converted to a point.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RowError {
    #[error("the time, or a part of it, is missing")]
    NoTime,
    #[error("cannot read {0:?} as a time")]
    InvalidTime(String),
    #[error("the time lies outside the years 1678 to 2261")]
    TimeOutOfRange,
    #[error("{0:?} is not a period")]
    InvalidPeriod(String),
    #[error("{0:?} does not exist in the time zone, because clocks are set forward")]
    NonexistentTime(String),
    #[error("column {column:?}: {value:?} is not {expected}")]
    InvalidValue {
        column: String,
        value: String,
        expected: &'static str,
    },
    #[error("the measurement is missing")]
    NoMeasurement,
    #[error("the name of the field is missing")]
    NoFieldName,
    #[error(
        "the row has {cells} cells, but the header names {columns} columns; quote values that contain the delimiter, or use --columns to name all columns"
    )]
    TooManyCells { cells: usize, columns: usize },
    #[error("the row has zero bytes, as a power cut leaves them, so it may be incomplete")]
    ZeroBytes,
    #[error("the file ends in the middle of this row")]
    Truncated,
    #[error(
        "text follows a closing quotation mark; a quotation mark inside a quoted cell must be doubled"
    )]
    StrayQuote,
    #[error("{0}")]
    Print(#[from] PrintError),
}
