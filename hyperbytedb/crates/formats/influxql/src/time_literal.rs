//! Parses and formats times and time zones.

use std::sync::OnceLock;

use chrono::{DateTime, NaiveDate};
use time_zones::Zone;

const NANOS_PER_SECOND: i128 = 1_000_000_000;

/// The earliest timestamp that a point can have in InfluxDB, which reserves the two lowest `i64` values and the highest
/// one for internal use.
pub const TIME_MIN: i64 = i64::MIN + 2;
/// The latest time of a point, see [`TIME_MIN`].
pub const TIME_MAX: i64 = i64::MAX - 1;

/// The name that stands for the time zone of the server.
pub(crate) const LOCAL_ZONE_NAME: &str = "Local";

/// Set only in a server. The inner `None` means that its zone has no known name.
static LOCAL_ZONE: OnceLock<Option<Zone>> = OnceLock::new();

/// Sets the zone for which `tz('Local')` stands; `None` refuses such statements. A server calls this once, before it
/// parses a statement.
pub fn set_local_zone(zone: Option<Zone>) {
    LOCAL_ZONE.get_or_init(|| zone);
}

/// Finds a time zone by name. `''` is UTC. So is `Local` in a client, which does not know the server's zone.
pub fn find_zone(name: &str) -> Option<Zone> {
    match name {
        "" => Zone::find("UTC"),
        LOCAL_ZONE_NAME => LOCAL_ZONE
            .get()
            .copied()
            .unwrap_or_else(|| Zone::find("UTC")),
        _ => Zone::find(name),
    }
}

/// The name under which a statement keeps a zone. A server replaces `Local`, so that a continuous query has the same
/// intervals on every node. A client leaves that to the server.
pub(crate) fn canonical_zone_name(name: &str) -> Option<&'static str> {
    if name == LOCAL_ZONE_NAME && LOCAL_ZONE.get().is_none() {
        return Some(LOCAL_ZONE_NAME);
    }
    find_zone(name).map(Zone::name)
}

/// Returns true if a string compared with `time` starts like a date.
pub(crate) fn looks_like_time(text: &str) -> bool {
    text.is_char_boundary(10) && is_date(&text[..10]) && !text[10..].starts_with('\n')
}

fn is_date(text: &str) -> bool {
    text.bytes().enumerate().all(|(index, byte)| match index {
        4 | 7 => byte == b'-',
        _ => byte.is_ascii_digit(),
    })
}

/// Parses `YYYY-MM-DD`, `YYYY-MM-DD HH:MM:SS[.fraction]` (both in `zone`) or RFC 3339, and returns nanoseconds since
/// the Unix epoch. The result may not fit in an `i64`.
pub(crate) fn parse_time(text: &str, zone: Option<Zone>) -> Option<i128> {
    if !looks_like_time(text) {
        return None;
    }
    let (date, rest) = text.split_at(10);
    let midnight = NaiveDate::parse_from_str(date, "%Y-%m-%d")
        .ok()?
        .and_hms_opt(0, 0, 0)?
        .and_utc()
        .timestamp();
    let in_zone = |seconds: i64| seconds - zone.map_or(0, |zone| local_offset(zone, seconds));
    if rest.is_empty() {
        return Some(i128::from(in_zone(midnight)) * NANOS_PER_SECOND);
    }
    let (seconds, nanos) = if let Some(clock) = rest.strip_prefix('T') {
        let (clock, nanos, rest) = parse_clock(clock)?;
        (midnight + clock - parse_offset(rest)?, nanos)
    } else {
        let clock = rest.strip_prefix(' ')?.trim_start_matches(' ');
        let (clock, nanos, rest) = parse_clock(clock)?;
        if !rest.is_empty() {
            return None;
        }
        (in_zone(midnight + clock), nanos)
    };
    Some(i128::from(seconds) * NANOS_PER_SECOND + i128::from(nanos))
}

/// Parses `HH:MM:SS[.fraction]`. Returns the seconds, the nanoseconds and the remaining text.
fn parse_clock(text: &str) -> Option<(i64, i64, &str)> {
    // The hour may have a single digit, as in InfluxDB.
    let digits = text.bytes().take(2).take_while(u8::is_ascii_digit).count();
    let hour: i64 = text.get(..digits)?.parse().ok()?;
    let (minute, rest) = two_digits(text.get(digits..)?.strip_prefix(':')?)?;
    let (second, rest) = two_digits(rest.strip_prefix(':')?)?;
    if hour > 23 || minute > 59 || second > 59 {
        return None;
    }
    let (nanos, rest) = parse_fraction(rest);
    Some((hour * 3600 + minute * 60 + second, nanos, rest))
}

fn two_digits(text: &str) -> Option<(i64, &str)> {
    let digits = text.get(..2)?;
    if !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    Some((digits.parse().ok()?, &text[2..]))
}

/// Parses up to nine digits after the decimal point. Further digits are left unparsed, which makes the text invalid.
fn parse_fraction(text: &str) -> (i64, &str) {
    let Some(tail) = text.strip_prefix('.') else {
        return (0, text);
    };
    let digits = tail.bytes().take(9).take_while(u8::is_ascii_digit).count();
    if digits == 0 {
        return (0, text);
    }
    let value: i64 = format!("{:0<9}", &tail[..digits]).parse().unwrap_or(0);
    (value, &tail[digits..])
}

/// Parses `Z` or `±HH:MM` and returns seconds east of UTC.
fn parse_offset(text: &str) -> Option<i64> {
    if text == "Z" {
        return Some(0);
    }
    let sign = match text.as_bytes().first()? {
        b'+' => 1,
        b'-' => -1,
        _ => return None,
    };
    let (hours, rest) = two_digits(&text[1..])?;
    let (minutes, rest) = two_digits(rest.strip_prefix(':')?)?;
    (rest.is_empty() && hours <= 24 && minutes < 60).then_some(sign * (hours * 3600 + minutes * 60))
}

/// The UTC offset of a local time; `seconds` is that time read as UTC. If a clock change repeats or skips the time, the
/// result is that of Go's `time.Date`.
fn local_offset(zone: Zone, seconds: i64) -> i64 {
    match zone.offset_secs(seconds) {
        0 => 0,
        offset => zone.offset_secs(seconds - offset),
    }
}

/// Formats a time in RFC 3339 with whole seconds, in `zone` or UTC.
pub(crate) fn format_seconds(nanoseconds: i128, zone: Option<Zone>) -> String {
    let seconds = i64::try_from(nanoseconds.div_euclid(NANOS_PER_SECOND)).unwrap_or(0);
    let offset = zone.map_or(0, |zone| zone.offset_secs(seconds));
    let Some(local) = DateTime::from_timestamp(seconds + offset, 0) else {
        return String::new();
    };
    let text = local.format("%Y-%m-%dT%H:%M:%S");
    if offset == 0 {
        return format!("{text}Z");
    }
    let sign = if offset < 0 { '-' } else { '+' };
    let minutes = offset.abs() / 60;
    format!("{text}{sign}{:02}:{:02}", minutes / 60, minutes % 60)
}

/// Formats a time in RFC 3339 in UTC, without trailing zeros in the fraction.
pub(crate) fn format_nanos(nanoseconds: i128) -> String {
    let text = format_seconds(nanoseconds, None);
    let nanos = nanoseconds.rem_euclid(NANOS_PER_SECOND);
    if nanos == 0 {
        return text;
    }
    let fraction = format!("{nanos:09}");
    let text = text.trim_end_matches('Z');
    format!("{text}.{}Z", fraction.trim_end_matches('0'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utc(text: &str) -> Option<i128> {
        parse_time(text, None)
    }

    #[test]
    fn parse_time_accepts_only_valid_formats() {
        assert_eq!(utc("1970-01-02"), Some(86_400_000_000_000));
        assert_eq!(utc("1970-01-01 00:00:01.5"), Some(1_500_000_000));
        assert_eq!(utc("1970-01-01T00:00:00.000000001Z"), Some(1));
        assert_eq!(utc("1970-01-01T01:00:00+01:00"), Some(0));
        assert_eq!(utc("1969-12-31 23:59:59.999999999"), Some(-1));
        assert_eq!(
            utc("9999-01-01").map(|t| t > i128::from(i64::MAX)),
            Some(true)
        );
        for text in [
            "2000-13-01",
            "2000-02-30",
            "2000-01-01 24:00:00",
            "2000-01-01 00:00",
            "2000-01-01x",
            "2000-01-01T00:00:00",
            "2000-01-01T00:00:00Zx",
            "",
            "é000-01-011",
        ] {
            assert_eq!(utc(text), None, "{text}");
        }
    }

    #[test]
    fn local_times_at_dst_changes_are_parsed_as_in_golang() {
        let zone = find_zone("America/New_York");
        let hour = 3600 * NANOS_PER_SECOND;
        assert_eq!(parse_time("1970-01-01", zone), Some(5 * hour));
        // The first time is skipped when daylight saving time begins; the second occurs twice when it ends.
        assert_eq!(
            parse_time("2019-03-10 02:30:00", zone),
            utc("2019-03-10 06:30:00")
        );
        assert_eq!(
            parse_time("2019-11-03 01:30:00", zone),
            utc("2019-11-03 05:30:00")
        );
        assert_eq!(find_zone("Mars/Olympus"), None);
    }

    #[test]
    fn times_are_formatted_as_rfc3339() {
        assert_eq!(format_nanos(1_500_000_000), "1970-01-01T00:00:01.5Z");
        assert_eq!(format_nanos(0), "1970-01-01T00:00:00Z");
        assert_eq!(
            format_seconds(0, find_zone("America/New_York")),
            "1969-12-31T19:00:00-05:00"
        );
    }
}
