//! Converts local times to instants.

use chrono::{DateTime, Datelike, NaiveDateTime, NaiveTime, TimeDelta};
use time_zones::{ClockOffset, Zone};

use super::SECOND_NS;
use super::abbreviation::former_offset;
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
    Named(Zone),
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
        Zone::find(text).map(|zone| Self::Zone(TimeZoneSpec::Named(zone)))
    }
}

impl TimeZoneSpec {
    pub const UTC: Self = Self::Fixed(0);

    /// Parses a name such as `Europe/Berlin`, or an offset.
    pub fn from_name(name: &str) -> Option<Self> {
        let named = || Zone::find(name).map(Self::Named);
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
                return to_instant(local, i64::from(offset_seconds) * SECOND_NS)
                    .map(ParsedTime::Exact);
            }
        };

        let (earlier, later) = find_occurrences(zone, local)?;
        let matches_abbreviation =
            |time: i64| abbreviation.is_none_or(|name| zone.uses_abbreviation(name, time));
        if earlier != later && matches_abbreviation(earlier) && matches_abbreviation(later) {
            return Ok(ParsedTime::Repeated {
                earlier,
                later,
                day: local.num_days_from_ce(),
            });
        }
        if let Some(time) = [earlier, later]
            .into_iter()
            .find(|time| matches_abbreviation(*time))
        {
            return Ok(ParsedTime::Exact(time));
        }

        let offset = abbreviation
            .and_then(|name| former_offset(zone, name, earlier))
            .ok_or(TimeError::WrongAbbreviation)?;
        to_instant(local, offset).map(ParsedTime::Exact)
    }

    /// The local time at an instant.
    pub fn local(self, time: i64) -> NaiveDateTime {
        let offset = match self {
            Self::Named(zone) => zone.offsets().offset(time),
            Self::Fixed(offset_seconds) => i64::from(offset_seconds) * SECOND_NS,
        };
        DateTime::from_timestamp_nanos(time.saturating_add(offset)).naive_utc()
    }
}

/// The first and the last instant at which a zone's clocks show a local time.
fn find_occurrences(zone: Zone, local: NaiveDateTime) -> Result<(i64, i64), TimeError> {
    match zone.offsets().clock_offset(to_instant(local, 0)?) {
        ClockOffset::Single(offset) => to_instant(local, offset).map(|time| (time, time)),
        ClockOffset::Repeated(change) => Ok((
            to_instant(local, change.offset_before)?,
            to_instant(local, change.offset_after)?,
        )),
        // If clocks skip midnight, a date without a time refers to the first moment of that day.
        ClockOffset::Skipped(_) if local.time() == NaiveTime::MIN => {
            find_occurrences(zone, local + TimeDelta::hours(1))
        }
        ClockOffset::Skipped(_) => Err(TimeError::Nonexistent),
    }
}

fn to_instant(local: NaiveDateTime, offset_ns: i64) -> Result<i64, TimeError> {
    local
        .and_utc()
        .timestamp_nanos_opt()
        .and_then(|clock| clock.checked_sub(offset_ns))
        .ok_or(TimeError::Unreadable)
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
