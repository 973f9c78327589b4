//! Durations as Go writes them, such as `1h30m`.
//!
//! The programs whose input we accept have each extended Go's syntax. So the parser returns the terms, and its caller
//! decides what a bare number means and how the sum is rounded.

use crate::calendar::{DAY_NS, HOUR_NS, WEEK_NS};

/// What a caller accepts in a duration.
#[derive(Debug, Clone, Copy)]
pub struct DurationSyntax {
    /// The spellings of a microsecond. The other units are always `ns`, `ms`, `s`, `m`, `h`, `d` and `w`.
    pub microsecond_units: &'static [&'static str],
    /// Whether each number may begin with `+` or `-`.
    pub has_signed_terms: bool,
}

/// One number of a duration, with its unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DurationTerm<'a> {
    /// Digits with at most one decimal point, and a sign if the syntax allows one.
    pub number: &'a str,
    pub unit_ns: i64,
}

impl DurationSyntax {
    fn unit_ns(self, unit: &str) -> Option<i64> {
        match unit {
            "ns" => Some(1),
            "ms" => Some(1_000_000),
            "s" => Some(1_000_000_000),
            "m" => Some(60_000_000_000),
            "h" => Some(HOUR_NS),
            "d" => Some(DAY_NS),
            "w" => Some(WEEK_NS),
            _ if self.microsecond_units.contains(&unit) => Some(1_000),
            _ => None,
        }
    }

    fn is_number(self, text: &str) -> bool {
        let unsigned = match text.strip_prefix(['+', '-']) {
            Some(unsigned) if self.has_signed_terms => unsigned,
            _ => text,
        };

        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let mut digits = whole.bytes().chain(fraction.bytes()).peekable();
        digits.peek().is_some() && digits.all(|byte| byte.is_ascii_digit())
    }
}

/// Parses a duration such as `1m2.5s` into its terms. Returns `None` unless the text is one or more numbers, each
/// with a unit.
#[must_use]
pub fn parse_go_duration(text: &str, syntax: DurationSyntax) -> Option<Vec<DurationTerm<'_>>> {
    let mut terms = Vec::new();
    let mut rest = text;
    loop {
        let (number, tail) = rest.split_at(rest.find(char::is_alphabetic)?);
        if !syntax.is_number(number) {
            return None;
        }

        rest = tail.trim_start_matches(char::is_alphabetic);
        let unit_ns = syntax.unit_ns(&tail[..tail.len() - rest.len()])?;
        terms.push(DurationTerm { number, unit_ns });

        if rest.is_empty() {
            return Some(terms);
        }
    }
}

/// Formats a duration of whole or fractional seconds like Go: `168h0m0s`.
#[must_use]
pub fn format_go_duration(nanos: i64) -> String {
    if nanos == 0 {
        return "0s".to_owned();
    }
    let total = nanos.unsigned_abs();
    let sign = if nanos < 0 { "-" } else { "" };
    if total < 1_000_000_000 {
        let (value, unit) = match total {
            0..1_000 => (total as f64, "ns"),
            1_000..1_000_000 => (total as f64 / 1e3, "µs"),
            _ => (total as f64 / 1e6, "ms"),
        };
        return format!("{sign}{value}{unit}");
    }
    let seconds = (total % 60_000_000_000) as f64 / 1e9;
    let minutes = total / 60_000_000_000;
    match (minutes / 60, minutes % 60) {
        (0, 0) => format!("{sign}{seconds}s"),
        (0, minutes) => format!("{sign}{minutes}m{seconds}s"),
        (hours, minutes) => format!("{sign}{hours}h{minutes}m{seconds}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNSIGNED: DurationSyntax = DurationSyntax {
        microsecond_units: &["µs"],
        has_signed_terms: false,
    };

    fn terms(text: &str, syntax: DurationSyntax) -> Option<Vec<(&str, i64)>> {
        let terms = parse_go_duration(text, syntax)?;
        Some(
            terms
                .iter()
                .map(|term| (term.number, term.unit_ns))
                .collect(),
        )
    }

    #[test]
    fn duration_is_split_into_numbers_with_their_units() {
        let expected = vec![
            ("1", 604_800_000_000_000),
            ("2", 86_400_000_000_000),
            ("3.", 3_600_000_000_000),
            (".4", 60_000_000_000),
            ("5.5", 1_000_000_000),
            ("06", 1_000_000),
            ("7", 1_000),
            ("8", 1),
        ];
        assert_eq!(terms("1w2d3.h.4m5.5s06ms7µs8ns", UNSIGNED), Some(expected));
    }

    #[test]
    fn duration_with_a_missing_or_malformed_part_is_refused() {
        for text in [
            "", "0", "s", ".s", "1h30", "1.2.3s", "1,5s", "1e3s", "1 s", "1s ", "1S", "1y", "1us",
        ] {
            assert_eq!(terms(text, UNSIGNED), None, "{text}");
        }
    }

    #[test]
    fn term_has_a_sign_only_if_the_syntax_allows_it() {
        let signed = DurationSyntax {
            has_signed_terms: true,
            ..UNSIGNED
        };

        assert_eq!(terms("+1ns-2ns", signed), Some(vec![("+1", 1), ("-2", 1)]));
        assert_eq!(terms("+-1ns", signed), None);
        assert_eq!(terms("+1ns", UNSIGNED), None);
        assert_eq!(terms("1ns-2ns", UNSIGNED), None);
    }

    #[test]
    fn durations_are_formatted_as_in_golang() {
        assert_eq!(format_go_duration(0), "0s");
        assert_eq!(format_go_duration(604_800_000_000_000), "168h0m0s");
        assert_eq!(format_go_duration(5_400_000_000_000), "1h30m0s");
        assert_eq!(format_go_duration(90_000_000_000), "1m30s");
        assert_eq!(format_go_duration(1_500_000_000), "1.5s");
        assert_eq!(format_go_duration(20_000_000), "20ms");
    }
}
