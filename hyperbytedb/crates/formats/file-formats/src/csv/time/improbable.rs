//! Notices times that can be read, but can hardly be meant.

use chrono::{DateTime, Datelike};
use points::calendar::DAY_NS;

use super::{TimeFormat, plausible_coarse_unit};
use crate::csv::error::ExampleCell;

const YEAR_NS: i64 = 365 * DAY_NS;
/// Days since 1858, as astronomers count them, lie 41 years later when they are read as a spreadsheet's. Seconds since
/// 1904, as LabVIEW counts them, lie 66 years later when they are read as Unix times.
const MAX_AHEAD_NS: i64 = 20 * YEAR_NS;

/// Why a time is probably misread.
#[derive(Debug, Clone, Copy)]
pub(super) enum ImprobableTime {
    /// A number falls into 1970, but is a plausible time in this unit.
    WrongUnit(&'static str),
    /// A number that was detected as a spreadsheet's date falls into this year, decades ahead.
    SpreadsheetDateFarAhead(i32),
    /// The same for a number that was detected as a Unix time.
    UnixTimeFarAhead(i32),
}

impl ImprobableTime {
    /// Checks a `text` that `format` has read as `time_ns`. `is_detected` means that neither an option nor an
    /// annotation names the format.
    pub fn find(
        format: &TimeFormat,
        is_detected: bool,
        text: &str,
        time_ns: i64,
        now_ns: i64,
    ) -> Option<Self> {
        let is_far_ahead = is_detected && time_ns > now_ns.saturating_add(MAX_AHEAD_NS);
        let year = || DateTime::from_timestamp_nanos(time_ns).year();

        match format {
            TimeFormat::Unix(_) | TimeFormat::DateOrUnix(_) if (0..YEAR_NS).contains(&time_ns) => {
                plausible_coarse_unit(text).map(Self::WrongUnit)
            }
            TimeFormat::Unix(_) if is_far_ahead => Some(Self::UnixTimeFarAhead(year())),
            TimeFormat::SpreadsheetDays if is_far_ahead => {
                Some(Self::SpreadsheetDateFarAhead(year()))
            }
            _ => None,
        }
    }

    /// The warning. `unit_option` is the option that has set the unit of numbers.
    pub fn describe(self, column: &str, cell: &ExampleCell, unit_option: &str) -> String {
        match self {
            Self::WrongUnit(unit) => format!(
                "column {column:?}: {cell} is read as a time in 1970; if that is wrong, use {unit_option} '{unit}', and \
                 split the file if its rows have different units"
            ),
            Self::UnixTimeFarAhead(year) => format!(
                "column {column:?}: {cell} is read as a Unix time, which lies in {year}; if it counts from another \
                 year than 1970, as LabVIEW's times do, convert the column first"
            ),
            Self::SpreadsheetDateFarAhead(year) => format!(
                "column {column:?}: {cell} is read as a spreadsheet's date, which lies in {year}; if it is a modified \
                 Julian date, subtract 15018 from the column first"
            ),
        }
    }
}
