//! Parses dates and times as people and spreadsheets write them.

use chrono::{NaiveDate, NaiveDateTime};

use super::zone::{LocalTime, ZoneSuffix};
use crate::csv::number::is_digits;

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

/// The order of the numbers in a date.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DateOrder {
    Ymd,
    Dmy,
    Mdy,
}

/// A time of day, in which the hour may be 24.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct TimeOfDay {
    pub(super) hour: u32,
    pub(super) minute: u32,
    pub(super) second: u32,
    pub(super) nanosecond: u32,
}

impl TimeOfDay {
    /// Combines the time with a date. `24:00` is the midnight that ends the day.
    pub(super) fn on_date(self, date: NaiveDate) -> Option<NaiveDateTime> {
        if (self.hour, self.minute, self.second, self.nanosecond) == (24, 0, 0, 0) {
            return date.succ_opt()?.and_hms_opt(0, 0, 0);
        }
        date.and_hms_nano_opt(self.hour, self.minute, self.second, self.nanosecond)
    }
}

/// Parses `2026-01-31T14:05:00Z`, `31.01.2026 14:05`, `1/31/26 2:05 PM`, `31-Jan-2026` and similar.
pub(super) fn parse_date_time(text: &str, order: DateOrder) -> Option<LocalTime<'_>> {
    let mut scanner = TimeScanner(text);
    let date = scanner.date(order)?;
    if matches!(scanner.0.trim_start(), "" | "Z" | "UTC" | "GMT") {
        let zone = ZoneSuffix::parse(scanner.0.trim_start());
        return Some((TimeOfDay::default().on_date(date)?, zone));
    }
    let local = scanner.time()?.on_date(date)?;
    match scanner.0.trim_start() {
        "" => Some((local, None)),
        suffix => Some((local, Some(ZoneSuffix::parse(suffix)?))),
    }
}

/// Parses `YYYYMMDDhh`, with optional minutes and seconds.
pub(super) fn parse_compact(text: &str) -> Option<NaiveDateTime> {
    if !matches!(text.len(), 10 | 12 | 14) || !is_digits(text) {
        return None;
    }
    // A number that starts with 17 or 18 is a recent Unix time in seconds, so require a year of 1900 or later.
    if text < "19" {
        return None;
    }
    let date = TimeScanner(&text[..8]).date(DateOrder::Ymd)?;
    let two_digits_at = |start: usize| {
        text.get(start..start + 2)
            .and_then(|digits| digits.parse().ok())
    };
    let time = TimeOfDay {
        hour: two_digits_at(8)?,
        minute: two_digits_at(10).unwrap_or(0),
        second: two_digits_at(12).unwrap_or(0),
        nanosecond: 0,
    };
    time.on_date(date)
}

/// A component of a date.
#[derive(Clone, Copy)]
enum DatePart {
    Number { value: u32, digits: usize },
    MonthName(u32),
}

impl DatePart {
    /// Two-digit years are between 1970 and 2069.
    fn year(self) -> Option<i32> {
        let year = match self {
            Self::Number { value, digits: 4 } => value,
            Self::Number { value, digits: 2 } => value + if value < 70 { 2000 } else { 1900 },
            _ => return None,
        };
        year.try_into().ok()
    }

    fn month(self) -> Option<u32> {
        match self {
            Self::MonthName(month) => Some(month),
            number => number.day(),
        }
    }

    fn day(self) -> Option<u32> {
        match self {
            Self::Number {
                value,
                digits: 1 | 2,
            } => Some(value),
            _ => None,
        }
    }
}

/// The text that remains to be parsed.
pub(super) struct TimeScanner<'a>(pub(super) &'a str);

impl<'a> TimeScanner<'a> {
    /// Consumes ASCII characters while they match.
    pub(super) fn take_while(&mut self, matches: impl Fn(u8) -> bool) -> &'a str {
        let length = self
            .0
            .bytes()
            .take_while(|byte| byte.is_ascii() && matches(*byte))
            .count();
        let (consumed, rest) = self.0.split_at(length);
        self.0 = rest;
        consumed
    }

    /// Consumes one of the characters if it comes next.
    fn skip(&mut self, characters: &[u8]) -> bool {
        let is_next = self
            .0
            .bytes()
            .next()
            .is_some_and(|byte| characters.contains(&byte));
        if is_next {
            self.0 = &self.0[1..];
        }
        is_next
    }

    /// Parses one or two digits.
    pub(super) fn two_digits(&mut self) -> Option<u32> {
        let length = self
            .0
            .bytes()
            .take(2)
            .take_while(u8::is_ascii_digit)
            .count();
        let (digits, rest) = self.0.split_at(length);
        self.0 = rest;
        digits.parse().ok()
    }

    /// Parses fractional seconds and returns nanoseconds.
    pub(super) fn fraction(&mut self) -> Option<u32> {
        let digits = self.take_while(|byte| byte.is_ascii_digit());
        let length = digits.len().min(9);
        Some(digits[..length].parse::<u32>().ok()? * 10_u32.pow(9 - u32::try_from(length).ok()?))
    }

    fn date_part(&mut self) -> Option<DatePart> {
        let digits = self.take_while(|byte| byte.is_ascii_digit());
        if !digits.is_empty() {
            return Some(DatePart::Number {
                value: digits.parse().ok()?,
                digits: digits.len(),
            });
        }
        let word = self.take_while(|byte| byte.is_ascii_alphabetic());
        let abbreviates = |month: &str| {
            month
                .get(..word.len())
                .is_some_and(|start| start.eq_ignore_ascii_case(word))
        };
        let (number, _) = (1..)
            .zip(MONTHS)
            .find(|(_, month)| word.len() >= 3 && abbreviates(month))?;
        Some(DatePart::MonthName(number))
    }

    fn next_date_part(&mut self) -> Option<DatePart> {
        self.take_while(|byte| matches!(byte, b'-' | b'/' | b'.' | b' ' | b','));
        self.date_part()
    }

    fn date(&mut self, order: DateOrder) -> Option<NaiveDate> {
        use DatePart::{MonthName, Number};
        let first = self.date_part()?;
        if let Number { value, digits: 8 } = first {
            let year = i32::try_from(value / 10_000).ok()?;
            let is_date = order == DateOrder::Ymd && (1700..2200).contains(&year);
            if !is_date {
                return None;
            }
            return NaiveDate::from_ymd_opt(year, value / 100 % 100, value % 100);
        }
        let second = self.next_date_part()?;
        let third = self.next_date_part()?;
        // The name of a month determines the order.
        let (year, month, day) = match (first, second, order) {
            (MonthName(_), ..) => (third, first, second),
            (Number { digits: 4, .. }, MonthName(_), _) => (first, second, third),
            (_, MonthName(_), _) | (.., DateOrder::Dmy) => (third, second, first),
            (.., DateOrder::Ymd) => (first, second, third),
            (.., DateOrder::Mdy) => (third, first, second),
        };
        // A two-digit year followed by a one-digit day, as in `26/1/2`, is too unusual to accept.
        let is_short_year_first =
            matches!(first, Number { digits: 2, .. }) && order == DateOrder::Ymd;
        if is_short_year_first
            && matches!((second, third), (Number { .. }, Number { digits: 1, .. }))
        {
            return None;
        }
        NaiveDate::from_ymd_opt(year.year()?, month.month()?, day.day()?)
    }

    fn time(&mut self) -> Option<TimeOfDay> {
        if self
            .take_while(|byte| matches!(byte, b' ' | b',' | b'T' | b't'))
            .is_empty()
        {
            return None;
        }
        let mut time = TimeOfDay {
            hour: self.two_digits()?,
            ..TimeOfDay::default()
        };
        let has_minutes = self.skip(b":");
        if has_minutes {
            time.minute = self.two_digits()?;
            if self.skip(b":") {
                time.second = self.two_digits()?;
                if self.skip(b".,") {
                    time.nanosecond = self.fraction()?;
                }
            }
        }
        let Some(is_afternoon) = self.am_pm() else {
            return has_minutes.then_some(time);
        };
        let hour = time.hour % 12 + if is_afternoon { 12 } else { 0 };
        (1..=12)
            .contains(&time.hour)
            .then_some(TimeOfDay { hour, ..time })
    }

    /// Consumes spaces, and AM or PM if it follows. Returns true for PM.
    pub(super) fn am_pm(&mut self) -> Option<bool> {
        // Recent versions of Windows and Java put a narrow space before AM and PM.
        self.0 = self.0.trim_start();
        let (marker, rest) = self.0.split_at_checked(2)?;
        let is_afternoon = marker.eq_ignore_ascii_case("pm");
        let is_am_pm = is_afternoon || marker.eq_ignore_ascii_case("am");
        if !is_am_pm || rest.starts_with(|ch: char| ch.is_ascii_alphabetic()) {
            return None;
        }
        self.0 = rest.trim_start();
        Some(is_afternoon)
    }
}
