//! The formats of `${__from:date:…}`: `iso`, `ms`, `seconds`, and the patterns of Moment.js.

use chrono::{DateTime, FixedOffset, SecondsFormat};
use influxql::find_zone;

/// The tokens of Moment.js with their `strftime` equivalents.
const TOKENS: [(&str, &str); 28] = [
    ("YYYY", "%Y"),
    ("YY", "%y"),
    ("Q", "%q"),
    ("MMMM", "%B"),
    ("MMM", "%b"),
    ("MM", "%m"),
    ("M", "%-m"),
    ("DDDD", "%j"),
    ("DDD", "%-j"),
    ("DD", "%d"),
    ("D", "%-d"),
    ("dddd", "%A"),
    ("ddd", "%a"),
    ("d", "%w"),
    ("HH", "%H"),
    ("H", "%-H"),
    ("hh", "%I"),
    ("h", "%-I"),
    ("mm", "%M"),
    ("m", "%-M"),
    ("ss", "%S"),
    ("s", "%-S"),
    ("SSS", "%3f"),
    ("A", "%p"),
    ("a", "%P"),
    ("ZZ", "%z"),
    ("Z", "%:z"),
    ("X", "%s"),
];

/// Formats a time in milliseconds. `None` if the pattern has a token that is not supported, or the zone is unknown.
pub fn format_date(milliseconds: i64, pattern: &str, timezone: &str) -> Option<String> {
    let time = DateTime::from_timestamp_millis(milliseconds)?;
    match pattern {
        "iso" => return Some(time.to_rfc3339_opts(SecondsFormat::Millis, true)),
        "ms" | "x" => return Some(milliseconds.to_string()),
        "seconds" => return Some((milliseconds + 500).div_euclid(1000).to_string()),
        _ => {}
    }

    let offset = find_zone(timezone)?.offset_secs(time.timestamp());
    let time = time.with_timezone(&FixedOffset::east_opt(offset.try_into().ok()?)?);

    let mut output = String::new();
    let mut rest = pattern;
    while let Some(first) = rest.chars().next() {
        if let Some((literal, remainder)) =
            rest.strip_prefix('[').and_then(|rest| rest.split_once(']'))
        {
            output.push_str(literal);
            rest = remainder;
            continue;
        }
        let remainder = rest.trim_start_matches(first);
        let token = &rest[..rest.len() - remainder.len()];
        match TOKENS.iter().find(|(name, _)| *name == token) {
            Some((_, format)) => output.push_str(&time.format(format).to_string()),
            None if first.is_ascii_alphabetic() && first != 'T' => return None,
            None => output.push_str(token),
        }
        rest = remainder;
    }
    Some(output)
}
