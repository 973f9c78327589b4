//! Writes the value of a cell in the notation that [`crate::csv::SheetShape`] describes.

use calamine::{DataRef, ExcelDateTime};
use chrono::{DateTime, NaiveDateTime, NaiveTime, SubsecRound};

use crate::csv::{EPOCH_FROM_1900, ERROR_CELL};

pub(super) const DAY_MS: i64 = 86_400_000;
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
    fn first_name(&self) -> Option<String> {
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

/// `epoch` is the serial number of 1970-01-01.
pub(super) fn format_cell(value: &DataRef<'_>, epoch: i64) -> String {
    if is_error(value) {
        return ERROR_CELL.to_string();
    }

    match value {
        DataRef::Int(number) => number.to_string(),
        DataRef::Float(number) => number.to_string(),
        DataRef::Bool(value) => quote(&value.to_string()),
        DataRef::SharedString(text) => quote(text),
        DataRef::String(text) => quote(text),
        DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => {
            quote(format_iso(text).as_ref().unwrap_or(text))
        }
        DataRef::DateTime(time) => match format_time(time, epoch) {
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
pub(super) fn serial_ms(time: &ExcelDateTime) -> Option<i64> {
    let serial = time.as_f64();
    (serial.abs() < MAX_SERIAL).then(|| (serial * DAY_MS as f64).round() as i64)
}

fn format_time(time: &ExcelDateTime, epoch: i64) -> Option<String> {
    let serial_ms = serial_ms(time)?;
    // A whole day is 24:00, with which the last period of a day ends.
    if time.is_duration() || serial_ms <= DAY_MS {
        return Some(format_duration(serial_ms));
    }

    let epoch = epoch - i64::from(epoch == EPOCH_FROM_1900 && serial_ms < FALSE_LEAP_DAY * DAY_MS);
    let local = DateTime::from_timestamp_millis(serial_ms - epoch * DAY_MS)?;
    Some(format_local(local.naive_utc()))
}

/// Excel's strict format writes a time as a text, with all the noise of its float. `None` for a text that needs no
/// rounding, such as a date or a time with an offset.
fn format_iso(text: &str) -> Option<String> {
    if let Ok(local) = text.parse::<NaiveDateTime>() {
        return Some(format_local(local.round_subsecs(3)));
    }

    let length_us = match text.parse::<NaiveTime>() {
        Ok(clock) => (clock - NaiveTime::MIN).num_microseconds()?,
        Err(_) => {
            // The parser of durations takes only nine digits of a second.
            let (whole, fraction) = text
                .strip_suffix('S')?
                .split_once('.')
                .unwrap_or((&text[..text.len() - 1], "0"));
            let span: jiff::Span = format!("{whole}.{fraction:.9}S").parse().ok()?;
            let length = span
                .to_duration(jiff::SpanRelativeTo::days_are_24_hours())
                .ok()?;
            length.as_micros().try_into().ok()?
        }
    };
    Some(format_duration(
        length_us.checked_add(500)?.div_euclid(1000),
    ))
}

/// A date without a time can be combined with a column that has the time of day.
fn format_local(local: NaiveDateTime) -> String {
    match (local.time() - NaiveTime::MIN).num_milliseconds() {
        0 => local.date().to_string(),
        time_ms => format!("{} {}", local.date(), format_duration(time_ms)),
    }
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
