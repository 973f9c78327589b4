//! Parses and formats durations such as `1h30m`.

const MICROSECOND: i64 = 1_000;
const MILLISECOND: i64 = 1_000_000;
pub(crate) const SECOND: i64 = 1_000_000_000;
pub(crate) const MINUTE: i64 = 60 * SECOND;
pub(crate) const HOUR: i64 = 60 * MINUTE;
pub(crate) const DAY: i64 = 24 * HOUR;
const WEEK: i64 = 7 * DAY;

/// The reason why a duration is invalid. Printed as in InfluxDB.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DurationError {
    #[error("invalid duration")]
    Invalid,
    /// The term that made the sum overflow.
    #[error("overflowed duration {0}: choose a smaller duration or INF")]
    Overflow(String),
}

/// Parses durations such as `90s`, `1h30m` or `-2w`, and returns nanoseconds.
///
/// Units are `ns`, `u`, `µ`, `ms`, `s`, `m`, `h`, `d` and `w`. Each number needs a unit.
///
/// # Errors
/// When the text is not a duration, or the duration exceeds 63 bits of nanoseconds.
pub fn parse_duration(text: &str) -> Result<i64, DurationError> {
    let (negative, mut rest) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text),
    };
    if rest.is_empty() {
        return Err(DurationError::Invalid);
    }
    let mut total: i64 = 0;
    while !rest.is_empty() {
        let digits = rest.len() - rest.trim_start_matches(|c: char| c.is_ascii_digit()).len();
        let (number, tail) = rest.split_at(digits);
        let count: i64 = number.parse().map_err(|_| DurationError::Invalid)?;
        let (unit, nanoseconds) = leading_unit(tail).ok_or(DurationError::Invalid)?;
        total = count
            .checked_mul(nanoseconds)
            .and_then(|term| total.checked_add(term))
            .ok_or_else(|| DurationError::Overflow(format!("{count}{unit}")))?;
        rest = &tail[unit.len()..];
    }
    Ok(if negative { -total } else { total })
}

/// Parses calendar months such as `3mo`, and years such as `1y`.
pub(crate) fn parse_months(text: &str) -> Option<u32> {
    /// The whole timestamp range spans less than 600 years.
    const MAX_MONTHS: u32 = 12_000;
    let (number, months_per_unit) = match (text.strip_suffix("mo"), text.strip_suffix('y')) {
        (Some(number), _) => (number, 1),
        (_, Some(number)) => (number, 12),
        _ => return None,
    };
    let months = number.parse::<u32>().ok()?.checked_mul(months_per_unit)?;
    (1..=MAX_MONTHS).contains(&months).then_some(months)
}

/// Formats months as [`parse_months`] reads them.
pub(crate) fn format_months(months: u32) -> String {
    if months.is_multiple_of(12) {
        format!("{}y", months / 12)
    } else {
        format!("{months}mo")
    }
}

fn leading_unit(text: &str) -> Option<(&'static str, i64)> {
    // "ms" precedes "m", because the longest unit must match.
    [
        ("ns", 1),
        ("u", MICROSECOND),
        ("µ", MICROSECOND),
        ("ms", MILLISECOND),
        ("m", MINUTE),
        ("s", SECOND),
        ("h", HOUR),
        ("d", DAY),
        ("w", WEEK),
    ]
    .into_iter()
    .find(|(unit, _)| text.starts_with(unit))
}

/// Formats a duration with the largest unit that divides it, as InfluxDB does: `90m`, `2h`, `1w`, `0s`.
pub fn format_duration(nanoseconds: i64) -> String {
    if nanoseconds == 0 {
        return "0s".to_string();
    }
    let units = [
        (WEEK, "w"),
        (DAY, "d"),
        (HOUR, "h"),
        (MINUTE, "m"),
        (SECOND, "s"),
        (MILLISECOND, "ms"),
        (MICROSECOND, "u"),
    ];
    for (size, unit) in units {
        if nanoseconds % size == 0 {
            return format!("{}{unit}", nanoseconds / size);
        }
    }
    format!("{nanoseconds}ns")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_duration_sums_terms() {
        assert_eq!(parse_duration("1h30m"), Ok(90 * MINUTE));
        assert_eq!(
            parse_duration("1w2d3h4m5s6ms7u8ns"),
            Ok(WEEK
                + 2 * DAY
                + 3 * HOUR
                + 4 * MINUTE
                + 5 * SECOND
                + 6 * MILLISECOND
                + 7 * MICROSECOND
                + 8)
        );
        assert_eq!(parse_duration("3µ"), Ok(3_000));
        assert_eq!(parse_duration("-10s"), Ok(-10 * SECOND));
    }

    #[test]
    fn parse_duration_rejects_invalid_text() {
        for text in [
            "",
            "-",
            "3",
            "s",
            "1x",
            "1n",
            "1h2",
            "1H",
            "99999999999999999999s",
        ] {
            assert_eq!(parse_duration(text), Err(DurationError::Invalid), "{text}");
        }
        assert_eq!(
            parse_duration("15251w").map_err(|e| e.to_string()),
            Err("overflowed duration 15251w: choose a smaller duration or INF".to_string())
        );
    }

    #[test]
    fn format_duration_uses_largest_exact_unit() {
        for (value, text) in [
            (0, "0s"),
            (90 * MINUTE, "90m"),
            (7 * DAY, "1w"),
            (-1500, "-1500ns"),
            (2000, "2u"),
            (-HOUR, "-1h"),
        ] {
            assert_eq!(format_duration(value), text);
        }
    }
}
