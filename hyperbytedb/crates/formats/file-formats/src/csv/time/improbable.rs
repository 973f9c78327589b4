//! Notices times that can be read, but can hardly be meant.

use chrono::Datelike;
use points::calendar::DAY_NS;

use super::{DateOrder, SECOND_NS, TimeFormat, has_short_year, plausible_coarse_unit};
use crate::csv::error::{CsvError, ExampleCell};
use crate::csv::row_buffer::RowBuffer;

const YEAR_NS: i64 = 365 * DAY_NS;
/// Days since 1858, as astronomers count them, lie 41 years later when they are read as a spreadsheet's. Seconds since
/// 1904, as LabVIEW counts them, lie 66 years later when they are read as Unix times.
const MAX_AHEAD_NS: i64 = 20 * YEAR_NS;

/// A warning if a number falls into 1970, but is a plausible time in another unit. `unit_option` has set the unit.
pub(super) fn wrong_unit(
    format: &TimeFormat,
    row: &RowBuffer<'_>,
    time_ns: i64,
    unit_option: &str,
) -> Option<String> {
    let is_number = matches!(format, TimeFormat::Unix(_) | TimeFormat::DateOrUnix(_));
    if !is_number || !(0..YEAR_NS).contains(&time_ns) {
        return None;
    }

    let unit = plausible_coarse_unit(row.time())?;
    Some(format!(
        "column {:?}: {} is read as a time in 1970; if that is wrong, use {unit_option} '{unit}', and split the file if \
         its rows have different units",
        row.table.time_name(),
        ExampleCell::new(row.record.line, row.time())
    ))
}

/// A question if a guessed epoch or century puts a time decades ahead.
pub(super) fn far_ahead(
    format: &TimeFormat,
    row: &RowBuffer<'_>,
    time_ns: i64,
    now_ns: i64,
) -> Option<CsvError> {
    if time_ns <= now_ns.saturating_add(MAX_AHEAD_NS) {
        return None;
    }

    let text = row.time();
    let year = row.zone.local(time_ns).year();
    // Every order reads `31-Dec-69` alike, and the advice should name the one that it shows.
    let day_first = TimeFormat::Date(DateOrder::Dmy);
    let is_day_first =
        *format == TimeFormat::Date(DateOrder::Ymd) && day_first.parse(text, row.zone).is_ok();
    let name = if is_day_first { &day_first } else { format }.option_value(text);

    let other_reading = match format {
        TimeFormat::Unix(SECOND_NS) => {
            "--time-format 'labview' if it counts from 1904, or ".to_string()
        }
        TimeFormat::Unix(_) => String::new(),
        TimeFormat::Days(_) => {
            "--time-format 'mjd' if it is a modified Julian date, or ".to_string()
        }
        TimeFormat::Date(_) if has_short_year(text, year) => {
            format!(
                "--time-format '{name}-past' if it lies in {}, or ",
                year - 100
            )
        }
        _ => return None,
    };
    Some(CsvError::TimeFarAhead {
        column: row.table.time_name(),
        cell: ExampleCell::new(row.record.line, text),
        year,
        advice: format!("{other_reading}--time-format '{name}' if that year is meant"),
    })
}
