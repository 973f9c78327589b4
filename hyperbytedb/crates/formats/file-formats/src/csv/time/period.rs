//! Periods such as `06:00-06:15`, whose end is easily mistaken for a UTC offset.

use super::date::TimeScanner;
use crate::csv::error::ExampleCell;

/// The minimum value of `offset_votes` at which the part after the dash is read as a UTC offset. It is this high
/// because a few work shifts can end at the same time by chance.
const MIN_OFFSET_VOTES: i64 = 8;

/// Distinguishes a column of periods from a column of times with UTC offsets. From row to row, an offset stays the same
/// while the time changes, whereas the end of a period changes along with its start.
#[derive(Default)]
pub(super) struct PeriodDetector {
    first_example: Option<ExampleCell>,
    previous: Option<(u32, u32)>,
    /// The evidence for offsets. Each time the start changes, this rises by one if the end stays the same, and falls by
    /// one otherwise.
    offset_votes: i64,
}

impl PeriodDetector {
    pub(super) fn observe(&mut self, line: u64, text: &str) {
        let Some((start, end)) = parse_period_minutes(text) else {
            return;
        };
        self.first_example
            .get_or_insert_with(|| ExampleCell::new(line, text));
        if let Some(previous) = self
            .previous
            .replace((start, end))
            .filter(|previous| previous.0 != start)
        {
            self.offset_votes += if previous.1 == end { 1 } else { -1 };
        }
    }

    /// Returns an example cell if the times may be periods.
    pub(super) fn finish(self) -> Option<ExampleCell> {
        if self.offset_votes >= MIN_OFFSET_VOTES {
            return None;
        }
        self.first_example
    }
}

/// Parses the start and end of `… 06:00-06:15` as minutes of the day. Returns `None` if the text has seconds or a `T`,
/// because it is then a timestamp with an offset.
fn parse_period_minutes(text: &str) -> Option<(u32, u32)> {
    let tail = &text.as_bytes()[text.len().saturating_sub(8)..];
    // 0x93 is the last byte of an en dash in UTF-8.
    if !tail.iter().any(|byte| matches!(byte, b'-' | 0x93)) {
        return None;
    }
    let parse_minutes = |text: &str| {
        let (hour, minute) = text.trim().split_once(':')?;
        Some(u32::from(hour.parse::<u8>().ok()?) * 60 + u32::from(minute.parse::<u8>().ok()?))
    };
    let (rest, end) = text.rsplit_once(['-', '\u{2013}'])?;
    let end = parse_minutes(end)?;
    Some((parse_minutes(rest.trim_end().rsplit(' ').next()?)?, end))
}

/// One end of a period.
struct PeriodBound<'a> {
    /// The text up to the end of the time of day.
    time: &'a str,
    /// The minutes since 12:00 on a 12-hour clock.
    minutes_12h: u32,
    is_afternoon: Option<bool>,
    /// The text after the time of day and its AM or PM.
    rest: &'a str,
}

impl<'a> PeriodBound<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let prefix = text[..text.find(':')?].trim_end_matches(|ch: char| ch.is_ascii_digit());
        let mut scanner = TimeScanner(&text[prefix.len()..]);
        let hour = scanner.two_digits()?;
        scanner.0 = scanner.0.strip_prefix(':')?;
        let minute = scanner.two_digits()?;
        scanner.take_while(|byte| matches!(byte, b':' | b'.' | b'0'..=b'9'));
        let time = &text[..text.len() - scanner.0.len()];
        let is_afternoon = scanner.am_pm();
        Some(Self {
            time,
            minutes_12h: hour % 12 * 60 + minute,
            is_afternoon,
            rest: scanner.0,
        })
    }
}

/// Returns the start of a period such as `31.01.2026 06:00-06:15` or `2026-01-31 06:00 - 2026-01-31 06:15`. If the
/// start has no AM/PM marker or no time zone, the missing part is derived from the end of the period.
pub fn period_start(text: &str) -> Option<String> {
    let spaced_split = [" - ", "\u{2013}", " to "]
        .iter()
        .find_map(|separator| text.split_once(separator));
    let unspaced_split = || {
        let start = PeriodBound::parse(text)?;
        let is_timestamp = start.time.contains('T') && start.time.matches(':').count() > 1;
        if is_timestamp {
            return None;
        }
        let end = start.rest.strip_prefix('-')?;
        Some((&text[..text.len() - start.rest.len()], end))
    };
    let (start_text, end_text) = spaced_split.or_else(unspaced_split)?;
    let (Some(start), Some(end)) = (PeriodBound::parse(start_text), PeriodBound::parse(end_text))
    else {
        let are_dates = !text.contains(':') && end_text.ends_with(|ch: char| ch.is_ascii_digit());
        return are_dates.then(|| start_text.trim_end().to_string());
    };
    // `11:45-12:00 PM` starts in the morning.
    let is_afternoon = start.is_afternoon.or(end
        .is_afternoon
        .map(|end_is_afternoon| end_is_afternoon == (start.minutes_12h < end.minutes_12h)));
    let am_pm = is_afternoon.map_or("", |is_afternoon| if is_afternoon { " PM" } else { " AM" });
    let zone = if start.rest.is_empty() {
        end.rest
    } else {
        start.rest
    };
    let start = format!(
        "{}{am_pm} {}",
        start.time,
        zone.trim_matches([' ', '(', ')'])
    );
    Some(start.trim_end().to_string())
}
