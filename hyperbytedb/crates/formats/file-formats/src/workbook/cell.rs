//! Writes the value of a cell in the notation that [`crate::csv::SheetShape`] describes.

use calamine::{DataRef, ExcelDateTime};
use chrono::{DateTime, NaiveTime, Timelike};

use crate::csv::ERROR_CELL;

pub(super) const DAY_MS: i64 = 86_400_000;
/// The serial numbers of 1970-01-01 in the two systems of dates.
pub(super) const EPOCH_FROM_1900: i64 = 25_569;
pub(super) const EPOCH_FROM_1904: i64 = 24_107;
/// The serial number of 1900-02-29, which did not exist.
const FALSE_LEAP_DAY: i64 = 60;
/// That of the year 10000, which a spreadsheet cannot show.
const MAX_SERIAL: f64 = 2_958_466.0;

/// Counts the cells that a message is about.
#[derive(Default)]
pub(super) struct CellCount {
    count: u64,
    /// The row and the column, from 0.
    first: Option<(u32, u32)>,
}

impl CellCount {
    pub(super) fn add(&mut self, position: (u32, u32)) {
        self.count += 1;
        self.first.get_or_insert(position);
    }

    /// A name such as `B4`.
    pub(super) fn first_name(&self) -> Option<String> {
        let (row, column) = self.first?;
        let mut name = (u64::from(row) + 1).to_string();
        for rest in std::iter::successors(Some(column), |rest| (rest / 26).checked_sub(1)) {
            name.insert(0, char::from(b'A' + (rest % 26) as u8));
        }
        Some(name)
    }

    pub(super) fn describe(&self) -> Option<String> {
        let name = self.first_name()?;
        Some(match self.count {
            1 => format!("cell {name}"),
            count => format!("{count} cells, such as {name}"),
        })
    }
}

pub(super) fn is_error(value: &DataRef<'_>) -> bool {
    match value {
        DataRef::Error(_) => true,
        DataRef::Float(number) => !number.is_finite(),
        DataRef::DateTime(time) => !time.as_f64().is_finite(),
        _ => false,
    }
}

pub(super) fn format_cell(value: &DataRef<'_>, counts_from_1904: bool) -> String {
    if is_error(value) {
        return ERROR_CELL.to_string();
    }

    match value {
        DataRef::Int(number) => number.to_string(),
        DataRef::Float(number) => number.to_string(),
        DataRef::Bool(value) => quote(&value.to_string()),
        DataRef::SharedString(text) => quote(text),
        DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => {
            quote(text)
        }
        DataRef::DateTime(time) => match format_time(time, counts_from_1904) {
            Some(text) => quote(&text),
            None => time.as_f64().to_string(),
        },
        DataRef::Error(_) | DataRef::Empty => String::new(),
    }
}

/// Like a cell of CSV without quotes, a text loses the spaces around it.
pub(super) fn quote(text: &str) -> String {
    let escaped = text
        .trim()
        .replace('"', "\"\"")
        .replace("\r\n", "\r")
        .replace('\n', "\r");
    format!("\"{escaped}\"")
}

/// `None` for a number that is no date, although its cell has the format of one.
fn format_time(time: &ExcelDateTime, counts_from_1904: bool) -> Option<String> {
    let serial = time.as_f64();
    if serial.abs() >= MAX_SERIAL {
        return None;
    }

    let serial_ms = (serial * DAY_MS as f64).round() as i64;
    // A whole day is 24:00, with which the last period of a day ends.
    if time.is_duration() || serial_ms <= DAY_MS {
        return Some(format_duration(serial_ms));
    }

    let epoch = if counts_from_1904 {
        EPOCH_FROM_1904
    } else {
        EPOCH_FROM_1900 - i64::from(serial_ms < FALSE_LEAP_DAY * DAY_MS)
    };
    let local = DateTime::from_timestamp_millis(serial_ms - epoch * DAY_MS)?.naive_utc();

    // A date without a time can be combined with a column that has the time of day.
    if local.time() == NaiveTime::MIN {
        return Some(local.date().to_string());
    }
    let time_ms = i64::from(local.num_seconds_from_midnight()) * 1000 + serial_ms % 1000;
    Some(format!("{} {}", local.date(), format_duration(time_ms)))
}

pub(super) fn format_duration(length_ms: i64) -> String {
    let sign = if length_ms < 0 { "-" } else { "" };
    let seconds = length_ms.abs() / 1000;
    let whole = format!(
        "{sign}{:02}:{:02}:{:02}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60
    );

    match length_ms.abs() % 1000 {
        0 => whole,
        milliseconds => format!("{whole}.{milliseconds:03}"),
    }
}
