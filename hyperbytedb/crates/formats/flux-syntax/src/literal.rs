//! Parses durations and times, and quotes strings. Other crates use the same functions for text outside a script, such
//! as the interval of a task.

use chrono::{DateTime, NaiveDate, NaiveTime};

use crate::Duration;

const SECOND: i64 = 1_000_000_000;

/// A unit of duration literals.
struct Unit {
    symbol: &'static str,
    length: Duration,
}

impl Unit {
    const fn months(symbol: &'static str, months: i64) -> Self {
        Self {
            symbol,
            length: Duration {
                months,
                nanoseconds: 0,
            },
        }
    }

    const fn nanoseconds(symbol: &'static str, nanoseconds: i64) -> Self {
        Self {
            symbol,
            length: Duration {
                months: 0,
                nanoseconds,
            },
        }
    }
}

/// Each unit precedes those that are a prefix of it, so that the first match is the longest.
const UNITS: [Unit; 11] = [
    Unit::months("y", 12),
    Unit::months("mo", 1),
    Unit::nanoseconds("w", 7 * 86_400 * SECOND),
    Unit::nanoseconds("d", 86_400 * SECOND),
    Unit::nanoseconds("h", 3_600 * SECOND),
    Unit::nanoseconds("ms", 1_000_000),
    Unit::nanoseconds("m", 60 * SECOND),
    Unit::nanoseconds("s", SECOND),
    Unit::nanoseconds("us", 1_000),
    Unit::nanoseconds("µs", 1_000),
    Unit::nanoseconds("ns", 1),
];

/// Splits `text` after its leading ASCII digits.
pub(crate) fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_digit).count())
}

/// The digits and the unit at the start of `text`, and the text after them.
pub(crate) fn duration_term(text: &str) -> Option<(&str, &'static str, &str)> {
    let (digits, rest) = split_digits(text);
    let unit = UNITS
        .iter()
        .find(|unit| rest.starts_with(unit.symbol))?
        .symbol;
    (!digits.is_empty()).then(|| (digits, unit, &rest[unit.len()..]))
}

impl Duration {
    /// Adds `count` times the unit; `None` for an unknown unit or an overflow.
    pub(crate) fn plus(self, count: i64, unit: &str) -> Option<Self> {
        let Self {
            months,
            nanoseconds,
        } = UNITS.iter().find(|entry| entry.symbol == unit)?.length;
        Some(Self {
            months: self.months.checked_add(count.checked_mul(months)?)?,
            nanoseconds: self
                .nanoseconds
                .checked_add(count.checked_mul(nanoseconds)?)?,
        })
    }
}

/// Reads a duration without a sign, such as `1h30m`. `None` if it is none, or too long for 64 bits.
pub fn parse_duration(mut text: &str) -> Option<Duration> {
    let mut duration = Duration::default();
    loop {
        let (digits, unit, rest) = duration_term(text)?;
        duration = duration.plus(digits.parse().ok()?, unit)?;
        if rest.is_empty() {
            return Some(duration);
        }
        text = rest;
    }
}

/// Reads an RFC 3339 time, or a date as its midnight in UTC, as nanoseconds since the epoch. `None` if it is neither,
/// or outside the years 1677 to 2262.
pub fn parse_time(text: &str) -> Option<i64> {
    if text.len() == DATE.len() && has_shape(text, DATE) {
        let date = NaiveDate::parse_from_str(text, "%Y-%m-%d").ok()?;
        return date
            .and_time(NaiveTime::MIN)
            .and_utc()
            .timestamp_nanos_opt();
    }
    DateTime::parse_from_rfc3339(text)
        .ok()?
        .timestamp_nanos_opt()
}

const DATE: &str = "0000-00-00";

/// Whether `text` begins with `shape`, in which `0` stands for any digit.
fn has_shape(text: &str, shape: &str) -> bool {
    let fits = |(byte, wanted): (u8, u8)| {
        if wanted == b'0' {
            byte.is_ascii_digit()
        } else {
            byte == wanted
        }
    };
    text.len() >= shape.len() && text.bytes().zip(shape.bytes()).all(fits)
}

/// The length of the time at the start of `text`, which may lack its zone or name a day that does not exist.
pub(crate) fn time_length(text: &str) -> Option<usize> {
    const CLOCK: &str = "T00:00:00";
    const OFFSET: &str = "00:00";
    let mut rest = has_shape(text, DATE).then(|| &text[DATE.len()..])?;
    if has_shape(rest, CLOCK) {
        rest = &rest[CLOCK.len()..];
        if let Some(fraction) = rest.strip_prefix('.') {
            rest = split_digits(fraction).1;
        }
        match rest.strip_prefix(['+', '-']) {
            Some(offset) if has_shape(offset, OFFSET) => rest = &offset[OFFSET.len()..],
            _ => rest = rest.strip_prefix('Z').unwrap_or(rest),
        }
    }
    Some(text.len() - rest.len())
}

/// Writes `text` as a string literal.
pub fn quote(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('"');
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            '\n' => quoted.push_str("\\n"),
            '\r' => quoted.push_str("\\r"),
            '\t' => quoted.push_str("\\t"),
            '$' if chars.peek() == Some(&'{') => quoted.push_str("\\$"),
            c => quoted.push(c),
        }
    }
    quoted.push('"');
    quoted
}
