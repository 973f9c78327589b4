//! Converts CSV to points. Every cell is either stored or reported with the reason why it was not.
//!
//! A value alone often does not show how to read it: `01/02/2026`, `1.234`, or `02:30` on the night when clocks are set
//! back. So the whole file is read before anything is written:
//!
//! 1. The first pass, called the survey ([`CsvPlan::new`]), determines the time format, the decimal separator and the
//!    type of each field. If one of them is ambiguous, it fails with an error that names the column and the option that
//!    resolves the ambiguity.
//! 2. The conversion ([`CsvPlan::points`]) turns each row into a line of line protocol, and collects the
//!    [`OverwriteStats`].
//!
//! Memory does not grow with the number of rows.

mod annotations;
mod batch_overwrites;
mod dialect;
mod error;
mod external_sort;
mod fields;
mod header;
mod number;
mod overwrites;
mod plan;
mod points;
mod preview;
mod record;
mod row_buffer;
mod row_lengths;
mod row_reader;
mod series;
mod signed_numbers;
mod skipped_names;
mod split_time;
mod suggest;
mod survey;
mod table;
mod time;
mod time_columns;
mod units;
mod value;

#[cfg(test)]
mod tests;

use std::io::BufRead;

use ::points::FieldType;

pub use batch_overwrites::{BatchDuplicates, BatchOverwrites};
pub(crate) use dialect::CsvDialect;
pub use error::{CsvError, ExampleCell, RowError, shell_quote_item};
pub(crate) use error::{excerpt, list_columns, shell_quote, types_option};
pub(crate) use header::is_number_or_time;
pub use number::DecimalMark;
pub use overwrites::{OverwriteStats, RowConflicts};
pub use plan::CsvPlan;
pub use points::{ConvertedRow, CsvCounts, PointReader, RowCounts};
pub use preview::{ColumnPreview, TablePreview};
pub use series::format_series;
pub use suggest::SuggestedOptions;
pub use table::ColumnRole;
pub(crate) use table::{constant_tag, find_column, is_time_name};
pub(crate) use time::{
    DateOrder, EPOCH_FROM_1900, EPOCH_FROM_1904, ParsedTime, RepeatedHours, TimeError, TimeFormat,
    TimeZoneSpec, zone_in_header,
};
pub use time::{TimeOccurrence, plausible_coarse_unit};

/// A source of UTF-8 text. It is a trait object rather than a type parameter, because generic loops over its cells
/// would be compiled with the calling crate, which has a lower optimization level.
pub type CsvSource<'a> = Box<dyn BufRead + 'a>;

/// Stands for every error of a workbook's cell.
pub(crate) const ERROR_CELL: &str = "#N/A";

/// Says that a text is a [converted sheet](crate::workbook), which differs from other CSV in these ways:
///
/// - A cell without quotes is a number with a decimal point, or `#N/A`, whatever notation the cells with text have.
/// - Rows end after their last value.
/// - A line break in a cell is a carriage return, so that the number of a line is that of its row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SheetShape {
    pub(crate) columns: usize,
    /// The serial number of 1970-01-01 in its workbook.
    pub(crate) epoch: i64,
}

/// The options of an import. Unset options are inferred from the file if that is unambiguous.
#[derive(Debug, Clone, Default)]
pub struct CsvOptions {
    /// The measurement of all rows, which overrides the one in the file.
    pub measurement: Option<String>,
    /// The measurement to use if neither the options nor the file name one.
    pub default_measurement: Option<String>,
    /// The columns that are tags, or `key=value` for a tag of all rows; `None` if not specified.
    pub tags: Option<Vec<String>>,
    /// The columns that are fields, even if the file gives them another role.
    pub fields: Vec<String>,
    /// The columns that are not stored.
    pub ignore: Vec<String>,
    /// The column that holds the measurement of each row.
    pub measurement_column: Option<String>,
    /// The columns that together hold the timestamp, such as a date and a time of day.
    pub time: Vec<String>,
    /// `s`, `ms`, `us`, `ns`, `days`, `mjd`, `labview`, an order such as `dmy` or `dmy-past`, or a pattern such as
    /// `%d.%m.%Y %H:%M` or `dd.MM.yyyy HH:mm`.
    pub time_format: Option<String>,
    /// The unit of times that are numbers: `ns`, `u`, `ms`, `s`, `m` or `h`.
    pub precision: Option<String>,
    /// The time zone of times that do not specify one, such as `Europe/Berlin` or `+01:00`. Defaults to UTC.
    pub zone: Option<String>,
    /// Which occurrence to use for a local time that occurs twice, if the row order does not decide it.
    pub ambiguous_time: Option<TimeOccurrence>,
    /// True if times are periods such as `06:00-06:15`. Each point gets the start of its period.
    pub period_start: bool,
    /// The column names, in place of a header. A column with an empty name is skipped.
    pub columns: Vec<String>,
    /// The number of lines to skip at the start of the file.
    pub skip_rows: u64,
    pub delimiter: Option<u8>,
    pub decimal: Option<DecimalMark>,
    /// Reads `(3.5)` and `3.5-` as negative numbers.
    pub accounting: bool,
    /// Strings that mark a missing value.
    pub missing: Vec<String>,
    /// The types of fields.
    pub types: Vec<(String, FieldType)>,
    /// Reads `21.5 °C` and `$0.40` as numbers.
    pub strips_units: bool,
    pub sheet: Option<SheetShape>,
}

impl CsvOptions {
    /// Makes these the options for a converted sheet.
    pub fn set_sheet(&mut self, shape: SheetShape) {
        self.sheet = Some(shape);
        self.delimiter = Some(b',');
        self.missing.push(ERROR_CELL.to_string());
    }

    /// The zone that the options name.
    pub(crate) fn explicit_zone(&self) -> Result<Option<TimeZoneSpec>, CsvError> {
        let find_zone = |name: &str| {
            let advice = "use a name such as Europe/Berlin or UTC, or an offset such as -05:00";
            TimeZoneSpec::from_name(name)
                .ok_or_else(|| CsvError::invalid_option("timezone", name, advice))
        };
        self.zone.as_deref().map(find_zone).transpose()
    }

    /// The format that the option `time_format` names.
    pub(crate) fn explicit_format(&self) -> Result<Option<TimeFormat>, CsvError> {
        let parse = |text| TimeFormat::from_option(text, self.epoch());
        self.time_format.as_deref().map(parse).transpose()
    }

    /// The unit that the option `precision` names, in nanoseconds.
    pub(crate) fn explicit_unit(&self) -> Result<Option<i64>, CsvError> {
        self.precision
            .as_deref()
            .map(time::parse_precision)
            .transpose()
    }

    /// The serial number of 1970-01-01 among a spreadsheet's dates.
    pub(crate) fn epoch(&self) -> i64 {
        self.sheet.map_or(EPOCH_FROM_1900, |sheet| sheet.epoch)
    }

    /// The roles other than the time that the options assign, as `(option, column name, role)`.
    pub(crate) fn assigned_roles(&self) -> impl Iterator<Item = (&'static str, &str, ColumnRole)> {
        let tags = self.tags.as_deref().unwrap_or_default();
        let measurement = self.measurement_column.as_slice();
        [
            ("measurement-column", measurement, ColumnRole::Measurement),
            ("tags", tags, ColumnRole::Tag),
            ("fields", self.fields.as_slice(), ColumnRole::Field),
            ("ignore", self.ignore.as_slice(), ColumnRole::Skipped),
        ]
        .into_iter()
        .flat_map(|(option, names, role)| {
            names.iter().map(move |name| (option, name.as_str(), role))
        })
    }
}
