//! Converts local times to instants.

use chrono::{DateTime, Datelike, LocalResult, NaiveDateTime, NaiveTime, TimeDelta, TimeZone};
use chrono_tz::{OffsetName, Tz};

use super::SECOND;
use crate::csv::number::is_digits;

/// A time in nanoseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ParsedTime {
    Exact(i64),
    /// A local time that occurs twice, because clocks are set back on this local day.
    Repeated {
        earlier: i64,
        later: i64,
        day: i32,
    },
}

impl ParsedTime {
    pub fn earliest(self) -> i64 {
        match self {
            Self::Exact(time) | Self::Repeated { earlier: time, .. } => time,
        }
    }
}

/// Why a text cannot be converted to a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum TimeError {
    Unreadable,
    /// Clocks skip this local time.
    Nonexistent,
    /// The text has a zone abbreviation that the time zone does not use at that time.
    WrongAbbreviation,
}

/// A time zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeZoneSpec {
    Named(Tz),
    /// Seconds east of UTC.
    Fixed(i32),
}

/// The time zone suffix of a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ZoneSuffix<'a> {
    Zone(TimeZoneSpec),
    /// An abbreviation such as `CEST`. It does not identify an offset: `CST` and `IST` have three meanings each.
    Abbreviation(&'a str),
}

/// A local time, and the zone suffix of its text, if any.
pub type LocalTime<'a> = (NaiveDateTime, Option<ZoneSuffix<'a>>);

impl<'a> ZoneSuffix<'a> {
    pub fn parse(text: &'a str) -> Option<Self> {
        // Go prints the abbreviation after the offset: `+0100 CET`.
        let named_offset = || {
            let (offset, name) = text.split_once(' ')?;
            let is_abbreviation =
                name.bytes().all(|byte| byte.is_ascii_uppercase()) && name.len() > 2;
            if !text.starts_with(['+', '-']) || !is_abbreviation {
                return None;
            }
            parse_offset(offset)
        };
        if let Some(offset) = parse_offset(text).or_else(named_offset) {
            return Some(Self::Zone(TimeZoneSpec::Fixed(offset)));
        }
        if (3..=5).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_uppercase()) {
            return Some(Self::Abbreviation(text));
        }
        text.parse()
            .ok()
            .map(|zone| Self::Zone(TimeZoneSpec::Named(zone)))
    }
}

impl TimeZoneSpec {
    pub const UTC: Self = Self::Fixed(0);

    /// Parses a name such as `Europe/Berlin`, or an offset.
    pub fn from_name(name: &str) -> Option<Self> {
        let named = || name.parse().ok().map(Self::Named);
        // The time zone database has `GMT+0`, but no other name that looks like an offset.
        parse_offset(name).map(Self::Fixed).or_else(named)
    }

    /// Converts a local time. A zone suffix in the time itself takes precedence.
    pub fn resolve(
        self,
        local: NaiveDateTime,
        suffix: Option<ZoneSuffix<'_>>,
    ) -> Result<ParsedTime, TimeError> {
        let (zone, abbreviation) = match suffix {
            None => (self, None),
            Some(ZoneSuffix::Zone(zone)) => (zone, None),
            Some(ZoneSuffix::Abbreviation(name)) => (self, Some(name)),
        };
        let zone = match zone {
            Self::Named(zone) => zone,
            Self::Fixed(_) if abbreviation.is_some() => return Err(TimeError::WrongAbbreviation),
            Self::Fixed(offset_seconds) => {
                let time = local.and_utc().timestamp_nanos_opt();
                let time =
                    time.and_then(|time| time.checked_sub(i64::from(offset_seconds) * SECOND));
                return time.map(ParsedTime::Exact).ok_or(TimeError::Unreadable);
            }
        };

        let nanoseconds =
            |time: DateTime<Tz>| time.timestamp_nanos_opt().ok_or(TimeError::Unreadable);
        let (earlier, later) = match zone.from_local_datetime(&local) {
            LocalResult::Single(time) => (time, time),
            LocalResult::Ambiguous(earlier, later) => (earlier, later),
            // If clocks skip midnight, a date without a time refers to the first moment of that day.
            LocalResult::None if local.time() == NaiveTime::MIN => {
                let first = zone
                    .from_local_datetime(&(local + TimeDelta::hours(1)))
                    .single();
                first
                    .map(|time| (time, time))
                    .ok_or(TimeError::Nonexistent)?
            }
            LocalResult::None => return Err(TimeError::Nonexistent),
        };

        let matches_abbreviation = |time: DateTime<Tz>| {
            abbreviation.is_none_or(|name| time.offset().abbreviation() == Some(name))
        };
        match (matches_abbreviation(earlier), matches_abbreviation(later)) {
            (true, true) if earlier != later => Ok(ParsedTime::Repeated {
                earlier: nanoseconds(earlier)?,
                later: nanoseconds(later)?,
                day: local.num_days_from_ce(),
            }),
            (true, _) => nanoseconds(earlier).map(ParsedTime::Exact),
            (_, true) => nanoseconds(later).map(ParsedTime::Exact),
            _ => Err(TimeError::WrongAbbreviation),
        }
    }

    /// The local time at an instant.
    pub fn local(self, time: i64) -> NaiveDateTime {
        match self {
            Self::Named(zone) => zone.timestamp_nanos(time).naive_local(),
            Self::Fixed(offset_seconds) => DateTime::from_timestamp_nanos(
                time.saturating_add(i64::from(offset_seconds) * SECOND),
            )
            .naive_utc(),
        }
    }
}

/// Parses `Z`, `UTC`, `+01:00`, `-0330` or `GMT+1`, and returns seconds east of UTC.
fn parse_offset(text: &str) -> Option<i32> {
    let strip = |name: &str| {
        let (start, rest) = text.split_at_checked(name.len())?;
        start.eq_ignore_ascii_case(name).then_some(rest)
    };
    let rest = match ["Z", "UTC", "GMT"].into_iter().find_map(strip) {
        Some("") => return Some(0),
        rest => rest.unwrap_or(text),
    };
    let (sign, digits) = match rest.strip_prefix('+') {
        Some(digits) => (1, digits),
        None => (-1, rest.strip_prefix(['-', '\u{2212}'])?),
    };
    let (hours, minutes) = match digits.split_once(':') {
        Some(parts) => parts,
        None if digits.len() == 4 => digits.split_at_checked(2)?,
        None => (digits, "00"),
    };
    if !(is_digits(hours) && is_digits(minutes) && hours.len() <= 2 && minutes.len() == 2) {
        return None;
    }
    let hours: i32 = hours.parse().ok()?;
    let minutes: i32 = minutes.parse().ok()?;
    (hours <= 14 && minutes < 60).then_some(sign * (hours * 3600 + minutes * 60))
}
