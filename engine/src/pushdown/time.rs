//! Turns a comparison of a function of `time` with a constant into a set of rows.
//!
//! Every function known here stays close to its argument, so two distances describe it: how far below and how far above
//! the row's time its result can be. Time zones are not computed, since another copy of their rules could differ from
//! ClickHouse's; a zone other than UTC adds a day to both distances. Outside the range of `DateTime` the functions wrap
//! around or saturate, so rows from before 1970 and after 2105 are always included.
//!
//! A `time_bucket` with a time zone may be rewritten to arithmetic on `time`, which is not followed here. That happens if
//! its length is not whole hours and its buckets begin at other moments than in UTC, as with 20 minutes in Kolkata.

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime};

use super::constant::{Constant, base_type, unit_length};
use super::rows::RowSet;

pub(super) const SECOND: i128 = 1_000_000_000;
pub(super) const DAY: i128 = 86_400 * SECOND;
/// The start of 2106, shortly before `DateTime` wraps around.
pub(super) const DATE_TIME_END: i128 = 49_673 * DAY;
/// The start of 1900, before which `DateTime64` is not parsed exactly.
const DATE_TIME_64_START: i128 = -25_567 * DAY;
/// A function that rounds down further than this is not looked through.
pub(super) const EARLY_TIMES_END: i128 = 4000 * DAY;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Comparison {
    Less,
    LessOrEqual,
    Equal,
    GreaterOrEqual,
    Greater,
}

impl Comparison {
    pub fn from_function(name: &str) -> Option<Self> {
        Some(match name {
            "less" => Self::Less,
            "lessOrEquals" => Self::LessOrEqual,
            "equals" => Self::Equal,
            "greaterOrEquals" => Self::GreaterOrEqual,
            "greater" => Self::Greater,
            _ => return None,
        })
    }

    /// The same comparison with its sides exchanged.
    pub fn flipped(self) -> Self {
        match self {
            Self::Less => Self::Greater,
            Self::LessOrEqual => Self::GreaterOrEqual,
            Self::Equal => Self::Equal,
            Self::GreaterOrEqual => Self::LessOrEqual,
            Self::Greater => Self::Less,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TimeKind {
    /// The column itself.
    Column,
    Instant,
    /// A date, which stands for its midnight in UTC.
    Day,
    /// A count of units since 1970, with the unit's length in nanoseconds.
    Count(i128),
}

/// A function of a row's time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TimeExpression {
    kind: TimeKind,
    /// The value is at least the row's time minus this.
    below: i128,
    /// The value is at most the row's time plus this.
    above: i128,
    /// Whether dates and strings are known to be read in UTC.
    is_utc: bool,
}

impl TimeExpression {
    pub fn column(has_session_zone: bool) -> Self {
        Self {
            kind: TimeKind::Column,
            below: 0,
            above: 0,
            is_utc: !has_session_zone,
        }
    }

    pub fn is_column(self) -> bool {
        self.kind == TimeKind::Column
    }

    /// The time that `constant` stands for in a comparison with this expression, if that is known exactly.
    pub fn exact_time(self, constant: &Constant) -> Option<i64> {
        let (low, high) = self.constant_bounds(constant)?;
        if low != high {
            return None;
        }
        i64::try_from(low).ok()
    }

    /// The result of a function whose other arguments are `constants`.
    pub fn apply(self, function: &str, constants: &[&Constant], result_type: &str) -> Option<Self> {
        if matches!(self.kind, TimeKind::Count(_)) {
            return None;
        }
        let base = base_type(result_type);
        let is_cast = matches!(function, "CAST" | "_CAST");
        let (kind, step) = match (count_unit(function), base) {
            (Some(unit), _) if self.kind != TimeKind::Day => (TimeKind::Count(unit), 0),
            (None, "DateTime" | "DateTime64") => {
                (TimeKind::Instant, rounding_step(function, constants)?)
            }
            (None, "Date" | "Date32") => {
                (TimeKind::Day, rounding_step(function, constants)?.max(DAY))
            }
            _ => return None,
        };
        // The zone of a function that gives a date shows only in its arguments.
        let names_zone = constants.iter().any(|constant| {
            matches!(constant, Constant::String(text) if text != "UTC" && unit_length(text).is_none())
        });
        let is_utc = self.is_utc
            && (is_cast || !names_zone)
            && (!result_type.contains('\'') || result_type.contains("'UTC'"));
        let depends_on_zone = step > 0 || self.kind == TimeKind::Day;
        let zone_slack = if depends_on_zone && !is_utc { DAY } else { 0 };
        // Every function may drop the fraction of a second, and those for shorter intervals may round it up, as
        // does a float.
        let rounds_up = if step > 0 || function == "toFloat64" {
            SECOND
        } else {
            0
        };
        let result = Self {
            kind,
            below: self.below + step + SECOND + zone_slack,
            above: self.above + rounds_up + zone_slack,
            is_utc,
        };
        (result.below < EARLY_TIMES_END).then_some(result)
    }

    /// The rows for which `self COMPARISON constant` can hold.
    pub fn compare(self, comparison: Comparison, constant: &Constant) -> Option<RowSet> {
        let (low, high) = self.constant_bounds(constant)?;
        // ClickHouse's own arithmetic overflows beyond these.
        i64::try_from(low).and(i64::try_from(high)).ok()?;
        let min = low - self.above;
        let max = high + self.below;
        let rows = match comparison {
            Comparison::Less => RowSet::between(i128::MIN, max - 1),
            Comparison::LessOrEqual => RowSet::between(i128::MIN, max),
            Comparison::Equal => RowSet::between(min, max),
            Comparison::GreaterOrEqual => RowSet::between(min, i128::MAX),
            Comparison::Greater => RowSet::between(min + 1, i128::MAX),
        };
        if self.kind == TimeKind::Column {
            return Some(rows.widened_if(low != high));
        }
        let early = RowSet::between(i128::MIN, self.below).widened_if(true);
        Some(
            rows.union(&early)
                .union(&RowSet::between(DATE_TIME_END, i128::MAX)),
        )
    }

    /// The earliest and the latest time that `constant` can stand for in a comparison with this expression.
    fn constant_bounds(self, constant: &Constant) -> Option<(i128, i128)> {
        let zone_slack = if self.is_utc { 0 } else { DAY };
        let around = |time: i128, slack: i128| Some((time - slack, time + slack));
        let fits_date_time = |time: i128| (2 * DAY..DATE_TIME_END).contains(&time);
        let unit = match self.kind {
            TimeKind::Column | TimeKind::Instant => Some(SECOND),
            TimeKind::Count(unit) => Some(unit),
            TimeKind::Day => None,
        };
        match (constant, self.kind) {
            (Constant::Integer(count), _) if *count >= 0 || self.kind == TimeKind::Column => {
                around(count * unit?, 0)
            }
            (Constant::Float(count), _) if (0.0..1e19).contains(count) => {
                around(*count as i128 * unit?, 2 * SECOND)
            }
            (_, TimeKind::Count(_)) => None,
            // The date is converted in the constant's zone.
            (Constant::Instant(time), TimeKind::Day) if fits_date_time(*time) => around(*time, DAY),
            (Constant::Instant(time), TimeKind::Column | TimeKind::Instant) => around(*time, 0),
            (Constant::Day(time), _) if fits_date_time(*time) => around(*time, zone_slack),
            (Constant::String(text), kind) => {
                let time = parse_time(text)?;
                // The string is cut to the precision of the expression's type.
                match kind {
                    TimeKind::Column if time > DATE_TIME_64_START => around(time, zone_slack),
                    TimeKind::Instant if fits_date_time(time) => around(time, zone_slack + SECOND),
                    TimeKind::Day if fits_date_time(time) => around(time, zone_slack + DAY),
                    _ => None,
                }
            }
            _ => None,
        }
    }
}

fn count_unit(function: &str) -> Option<i128> {
    Some(match function {
        "toUnixTimestamp"
        | "toUnixTimestamp64Second"
        | "toUInt32"
        | "toInt64"
        | "toUInt64"
        | "toFloat64" => SECOND,
        "toUnixTimestamp64Milli" => 1_000_000,
        "toUnixTimestamp64Micro" => 1_000,
        "toUnixTimestamp64Nano" => 1,
        _ => return None,
    })
}

/// How far a function rounds down, apart from fractions of a second.
pub(super) fn rounding_step(function: &str, constants: &[&Constant]) -> Option<i128> {
    let minutes = |count: i128| Some(count * 60 * SECOND);
    match (function, constants) {
        (
            "toDateTime" | "toDateTime64" | "toDate" | "toDate32" | "toTimezone" | "toTimeZone"
            | "CAST" | "_CAST",
            _,
        ) => Some(0),
        (
            "toStartOfInterval",
            [Constant::Interval(length)] | [Constant::Interval(length), Constant::String(_)],
        ) => Some(*length).filter(|length| *length > 0),
        ("dateTrunc", [Constant::String(unit), ..]) => unit_length(unit),
        ("toStartOfFiveMinutes", _) => minutes(5),
        ("toStartOfTenMinutes", _) => minutes(10),
        ("toStartOfFifteenMinutes", _) => minutes(15),
        ("toMonday", _) => unit_length("week"),
        _ => unit_length(function.strip_prefix("toStartOf")?),
    }
}

/// Reads a date or a time. One without an offset is read as UTC.
fn parse_time(text: &str) -> Option<i128> {
    // chrono also accepts short fields and signs, which ClickHouse may read in another way.
    let has_shape = (text.bytes().zip(*b"0000-00-00 00:00:00"))
        .all(|(byte, shape)| byte.is_ascii_digit() == (shape == b'0'));
    if !has_shape || !matches!(text.len(), 10 | 19..) {
        return None;
    }
    let time = DateTime::parse_from_rfc3339(text)
        .map(|time| time.naive_utc())
        .or_else(|_| NaiveDateTime::parse_from_str(text, "%Y-%m-%d %H:%M:%S%.f"))
        .or_else(|_| NaiveDateTime::parse_from_str(text, "%Y-%m-%dT%H:%M:%S%.f"))
        .or_else(|_| {
            NaiveDate::parse_from_str(text, "%Y-%m-%d").map(|day| day.and_time(NaiveTime::MIN))
        });
    time.ok()?.and_utc().timestamp_nanos_opt().map(i128::from)
}
