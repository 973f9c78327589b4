//! Time formats and their parsers.

mod abbreviation;
mod date;
mod detection;
mod improbable;
mod pattern;
mod period;
mod qualifiers;
mod repeated_hours;
mod year_first;
mod zone;

use chrono::{DateTime, Datelike, Utc};
pub(super) use points::calendar::SECOND_NS;
use points::calendar::{DAY_NS, HOUR_NS};

use super::CsvError;
use super::number::is_digits;
use super::table::with_plain_spaces;
pub(crate) use date::DateOrder;
use date::{parse_compact, parse_date_time};
pub(super) use detection::{TimeDetector, TimeParser, Timeline};
pub(crate) use pattern::TimePattern;
pub(super) use period::period_start;
pub(crate) use qualifiers::zone_in_header;
pub(super) use qualifiers::{QualifierCheck, TimeQualifier, names_utc};
pub(crate) use repeated_hours::RepeatedHours;
pub use repeated_hours::TimeOccurrence;
pub(crate) use zone::{ParsedTime, TimeError, TimeZoneSpec};

/// The years 1990 to 2100. A given number falls into this range for at most one time unit.
const PLAUSIBLE_TIMES: std::ops::Range<i64> = 631_152_000 * SECOND_NS..4_102_444_800 * SECOND_NS;
/// The serial numbers of 1970-01-01 in the two systems of spreadsheets, and as a modified Julian date.
pub(crate) const EPOCH_FROM_1900: i64 = 25_569;
pub(crate) const EPOCH_FROM_1904: i64 = 24_107;
const JULIAN_EPOCH: i64 = 40_587;
const UNITS: [(&str, i64); 8] = [
    ("s", SECOND_NS),
    ("ms", 1_000_000),
    ("us", 1000),
    ("ns", 1),
    ("u", 1000),
    ("n", 1),
    ("m", 60 * SECOND_NS),
    ("h", HOUR_NS),
];

/// A time format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TimeFormat {
    /// A Unix timestamp in units of this many nanoseconds.
    Unix(i64),
    /// Seconds since 1904.
    LabView,
    /// A serial number in days, in which 1970-01-01 has this number.
    Days(i64),
    /// A date with an optional time of day, in any common notation.
    Date(DateOrder),
    /// Like `Date`, but a year of two digits is never later than the given one.
    PastDate(DateOrder, i32),
    /// `YYYYMMDDhh`, with optional minutes and seconds.
    Compact,
    /// `YYMMDDhhmm`, with optional seconds. Detection never selects this format, since the day could just as well come
    /// first. It is only a candidate so that such a number is not mistaken for a Unix time in seconds.
    CompactShortYear,
    /// The `dateTime` of annotated CSV: RFC 3339, or a number in this unit.
    DateOrUnix(i64),
    Pattern(TimePattern),
}

/// Parses the `precision` option and returns its unit in nanoseconds.
pub(super) fn parse_precision(name: &str) -> Result<i64, CsvError> {
    let unit = UNITS
        .iter()
        .find(|(unit, _)| unit.eq_ignore_ascii_case(name));
    let unknown = || CsvError::invalid_option("precision", name, "use ns, u, ms, s, m or h");
    unit.map(|(_, nanoseconds)| *nanoseconds)
        .ok_or_else(unknown)
}

impl TimeFormat {
    /// Parses the `time_format` option. `epoch` is that of a spreadsheet's dates.
    pub(super) fn from_option(text: &str, epoch: i64) -> Result<Self, CsvError> {
        if let Ok(unit) = parse_precision(text) {
            return Ok(Self::Unix(unit));
        }
        Ok(match text.to_ascii_lowercase().as_str() {
            "days" => Self::Days(epoch),
            "mjd" => Self::Days(JULIAN_EPOCH),
            "labview" => Self::LabView,
            "ymd-past" => Self::PastDate(DateOrder::Ymd, Utc::now().year()),
            "dmy-past" => Self::PastDate(DateOrder::Dmy, Utc::now().year()),
            "mdy-past" => Self::PastDate(DateOrder::Mdy, Utc::now().year()),
            "ymd" | "iso" | "rfc3339" => Self::Date(DateOrder::Ymd),
            "dmy" => Self::Date(DateOrder::Dmy),
            "mdy" => Self::Date(DateOrder::Mdy),
            _ => {
                let pattern = TimePattern::from_option(&with_plain_spaces(text));
                Self::Pattern(
                    pattern
                        .map_err(|reason| CsvError::invalid_option("time-format", text, reason))?,
                )
            }
        })
    }

    /// The formats that are detected without an option. `unit` is the unit of numbers, if known.
    pub(super) fn detectable(unit: Option<i64>, epoch: i64) -> Vec<Self> {
        let orders = [DateOrder::Ymd, DateOrder::Dmy, DateOrder::Mdy];
        let mut formats = orders.map(Self::Date).to_vec();
        match unit {
            Some(unit) => formats.push(Self::Unix(unit)),
            None => {
                formats.extend(UNITS[..4].iter().map(|(_, unit)| Self::Unix(*unit)));
                formats.extend([Self::Days(epoch), Self::Compact, Self::CompactShortYear]);
            }
        }
        formats
    }

    /// The value of the `time_format` option that selects this format for the given example.
    pub(super) fn option_value(&self, example: &str) -> &'static str {
        match self {
            Self::Unix(unit) | Self::DateOrUnix(unit) => UNITS
                .iter()
                .find(|(_, candidate)| candidate == unit)
                .map_or("ns", |(name, _)| name),
            Self::Days(_) => "days",
            Self::Date(DateOrder::Ymd) => "ymd",
            Self::Date(DateOrder::Dmy) => "dmy",
            Self::Date(DateOrder::Mdy) => "mdy",
            Self::Compact => &"%Y%m%d%H%M%S"[..example.len().clamp(10, 14) - 2],
            Self::CompactShortYear => &"%y%m%d%H%M%S"[..example.len().clamp(10, 12)],
            // These are never detected, so no message proposes them by this name.
            Self::LabView | Self::PastDate(..) | Self::Pattern(_) => "PATTERN",
        }
    }

    /// Parses a time. `zone` applies if the text does not name one.
    pub(crate) fn parse(&self, text: &str, zone: TimeZoneSpec) -> Result<ParsedTime, TimeError> {
        let parsed = match self {
            Self::Unix(unit) => {
                return parse_scaled(text, *unit)
                    .map(ParsedTime::Exact)
                    .ok_or(TimeError::Unreadable);
            }
            Self::DateOrUnix(unit) => match parse_scaled(text, *unit) {
                Some(time) => return Ok(ParsedTime::Exact(time)),
                None => parse_date_time(text, DateOrder::Ymd),
            },
            Self::LabView => {
                return parse_scaled(text, SECOND_NS)
                    .and_then(|time| time.checked_sub(EPOCH_FROM_1904 * DAY_NS))
                    .map(ParsedTime::Exact)
                    .ok_or(TimeError::Unreadable);
            }
            Self::Days(epoch) => serial_time(text, *epoch).map(|local| (local, None)),
            Self::PastDate(order, last_year) => {
                parse_date_time(text, *order).and_then(|(local, suffix)| {
                    let is_last_century =
                        local.year() > *last_year && has_short_year(text, local.year());
                    let years_back = if is_last_century { 100 } else { 0 };
                    Some((local.with_year(local.year() - years_back)?, suffix))
                })
            }
            Self::Date(order) => parse_date_time(text, *order),
            Self::Compact => parse_compact(text).map(|local| (local, None)),
            Self::CompactShortYear if text.len() >= 10 => {
                parse_compact(&format!("20{text}")).map(|local| (local, None))
            }
            Self::CompactShortYear => None,
            Self::Pattern(pattern) => pattern.parse(text),
        };
        let (local, suffix) = parsed.ok_or(TimeError::Unreadable)?;
        zone.resolve(local, suffix)
    }

    /// Returns true if `parsed`, the result of parsing `text` in this format, is evidence that the file uses the
    /// format. Any number can be parsed as a time in some unit, so a number only counts if the time is plausible.
    pub(super) fn is_supported_by(
        &self,
        text: &str,
        parsed: &Result<ParsedTime, TimeError>,
    ) -> bool {
        match (self, parsed) {
            (_, Err(TimeError::Unreadable)) => false,
            (Self::Unix(_) | Self::Days(_), Ok(time)) => PLAUSIBLE_TIMES.contains(&time.earliest()),
            // By convention, dates with dots start with the day or with a four-digit year.
            (Self::Date(order), _) if *order != DateOrder::Dmy => {
                let digits = text.bytes().take_while(u8::is_ascii_digit).count();
                digits == 0 || digits > 2 || !text[digits..].starts_with('.')
            }
            _ => true,
        }
    }
}

/// Returns the unit (`s`, `ms` or `us`) in which the number is a plausible time, if there is one.
#[must_use]
pub fn plausible_coarse_unit(text: &str) -> Option<&'static str> {
    let is_plausible =
        |unit: i64| parse_scaled(text, unit).is_some_and(|time| PLAUSIBLE_TIMES.contains(&time));
    UNITS[..3]
        .iter()
        .find(|(_, unit)| is_plausible(*unit))
        .map(|(name, _)| *name)
}

/// Returns true if a date that was read as one of `year` does not spell out that year.
fn has_short_year(text: &str, year: i32) -> bool {
    !text.contains(&year.to_string())
}

fn serial_time(text: &str, epoch: i64) -> Option<chrono::NaiveDateTime> {
    let time = parse_scaled(text, DAY_NS)?.checked_sub(epoch * DAY_NS)?;
    // The fraction of a serial number is accurate to milliseconds only.
    DateTime::from_timestamp_millis((time + 500_000).div_euclid(1_000_000))
        .map(|time| time.naive_utc())
}

/// Parses a decimal number and multiplies it by `unit`.
pub(super) fn parse_scaled(text: &str, unit: i64) -> Option<i64> {
    let (integer_part, fraction) =
        match text.bytes().skip(1).position(|byte| !byte.is_ascii_digit()) {
            None => (text, ""),
            Some(position) => {
                let (integer_part, rest) = text.split_at_checked(position + 1)?;
                (integer_part, rest.strip_prefix(['.', ','])?)
            }
        };
    let integer_part = integer_part.parse::<i64>().ok()?.checked_mul(unit)?;
    if fraction.is_empty() {
        return Some(integer_part);
    }
    let fraction = is_digits(fraction).then(|| &fraction[..fraction.len().min(15)])?;
    let divisor = 10_i128.pow(u32::try_from(fraction.len()).ok()?);
    let scaled_fraction =
        i64::try_from(i128::from(unit) * fraction.parse::<i128>().ok()? / divisor).ok()?;
    integer_part.checked_add(if text.starts_with('-') {
        -scaled_fraction
    } else {
        scaled_fraction
    })
}
