//! Parses numbers as people and spreadsheets write them.

use std::borrow::Cow;

/// The decimal separator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DecimalMark {
    Point,
    Comma,
}

impl DecimalMark {
    pub(super) fn symbol(self) -> char {
        match self {
            Self::Point => '.',
            Self::Comma => ',',
        }
    }

    /// The thousands separator that goes with this decimal separator.
    pub(super) fn opposite(self) -> Self {
        match self {
            Self::Point => Self::Comma,
            Self::Comma => Self::Point,
        }
    }
}

/// What the text of a number reveals about its notation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NumberShape {
    /// Has the same value with either decimal separator: `12`, `1 234`.
    Integer,
    /// Is only valid with this decimal separator: `21.5`, `1,234,567`.
    RequiresMark(DecimalMark),
    /// Contains this separator, which may mark either decimals or thousands: `1.234`.
    Ambiguous(DecimalMark),
    /// Three groups of digits, as in `118,118,118`. This is either a list, or a number that is only valid with this
    /// decimal separator.
    ThreeGroups(DecimalMark),
    /// Four or more groups of digits, as in a list or an IP address. If it is a number, it is only valid with this
    /// decimal separator.
    ManyGroups(Option<DecimalMark>),
}

impl NumberShape {
    /// Classifies a text; `None` if it is not a number.
    pub(super) fn detect(text: &str) -> Option<Self> {
        if let Some((integer_part, mark, fraction)) = split_simple(text) {
            return Some(match mark {
                None => Self::Integer,
                Some(mark) if is_first_group(integer_part) && fraction.len() == 3 => {
                    Self::Ambiguous(mark)
                }
                Some(mark) => Self::RequiresMark(mark),
            });
        }
        let with_point = parse_float(text, DecimalMark::Point);
        let with_comma = parse_float(text, DecimalMark::Comma);
        let mark = match (with_point, with_comma) {
            (None, None) => return None,
            (Some(_), None) => Some(DecimalMark::Point),
            (None, Some(_)) => Some(DecimalMark::Comma),
            _ if text.contains('.') => return Some(Self::Ambiguous(DecimalMark::Point)),
            _ if text.contains(',') => return Some(Self::Ambiguous(DecimalMark::Comma)),
            _ => None,
        };
        let has_fraction = mark.is_some_and(|mark| text.contains(mark.symbol()));
        let groups = text.split(|ch: char| !ch.is_ascii_digit());
        let groups: Vec<&str> = groups.filter(|group| !group.is_empty()).collect();
        Some(match (mark, groups.as_slice()) {
            (Some(mark), _) if has_fraction => Self::RequiresMark(mark),
            (_, [_, _, _, _, ..]) => Self::ManyGroups(mark),
            (Some(mark), [first, _, _]) if first.len() == 3 => Self::ThreeGroups(mark),
            (Some(mark), _) => Self::RequiresMark(mark),
            (None, _) => Self::Integer,
        })
    }

    /// Returns true if the number can be read with this decimal separator.
    pub(super) fn allows(self, mark: DecimalMark) -> bool {
        match self {
            Self::Integer | Self::Ambiguous(_) | Self::ManyGroups(None) => true,
            Self::RequiresMark(required_mark)
            | Self::ThreeGroups(required_mark)
            | Self::ManyGroups(Some(required_mark)) => required_mark == mark,
        }
    }
}

/// Splits the most common form, `-12.5`, into the digits before the separator, the separator, and the digits after it.
fn split_simple(text: &str) -> Option<(&str, Option<DecimalMark>, &str)> {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let digits = unsigned.bytes().take_while(u8::is_ascii_digit).count();
    let (integer_part, rest) = unsigned.split_at(digits);
    // A number with more digits may be out of range for a float.
    if !(1..300).contains(&digits) {
        return None;
    }
    let mark = match rest.bytes().next() {
        None => return Some((integer_part, None, "")),
        Some(b'.') => DecimalMark::Point,
        Some(b',') => DecimalMark::Comma,
        Some(_) => return None,
    };
    let fraction = &rest[1..];
    is_digits(fraction).then_some((integer_part, Some(mark), fraction))
}

pub(super) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns true if a thousands separator may follow these digits.
fn is_first_group(digits: &str) -> bool {
    digits.len() <= 3 && is_digits(digits) && !digits.starts_with('0')
}

/// Parses a finite number with the given decimal separator and optional thousands separators.
pub(super) fn parse_float(text: &str, mark: DecimalMark) -> Option<f64> {
    let value: f64 = normalize(text, mark)?.parse().ok()?;
    value.is_finite().then_some(value)
}

/// Parses an integer, which may have an all-zero fraction.
pub(super) fn parse_integer(text: &str, mark: DecimalMark) -> Option<i128> {
    let text = normalize(text, mark)?;
    let (integer_part, fraction) = text.split_once('.').unwrap_or((&text, ""));
    if fraction.bytes().any(|digit| digit != b'0') {
        return None;
    }
    integer_part.parse().ok()
}

/// Removes thousands separators and replaces the decimal separator by a point.
fn normalize(text: &str, mark: DecimalMark) -> Option<Cow<'_, str>> {
    let is_plain = |byte| matches!(byte, b'0'..=b'9' | b'.' | b'-' | b'+' | b'e' | b'E');
    if text
        .bytes()
        .all(|byte| is_plain(byte) && (byte != b'.' || mark == DecimalMark::Point))
    {
        return Some(text.into());
    }

    let (sign, digits) = match text.strip_prefix(['-', '\u{2212}']) {
        Some(digits) => ("-", digits),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    let end = digits
        .find(['e', 'E', mark.symbol()])
        .unwrap_or(digits.len());
    let (integer_part, rest) = digits.split_at(end);

    let separators = [
        mark.opposite().symbol(),
        ' ',
        '\'',
        '\u{a0}',
        '\u{202f}',
        '\u{2019}',
    ];
    let mut groups = integer_part.split(separators);
    let first = groups.next()?;
    let mut normalized = String::with_capacity(text.len());
    normalized.extend([sign, first]);
    for group in groups {
        if !is_first_group(first) || group.len() != 3 {
            return None;
        }
        normalized.push_str(group);
    }

    match rest.strip_prefix(mark.symbol()) {
        Some(fraction) => normalized.extend([".", fraction]),
        None => normalized.push_str(rest),
    }

    normalized
        .bytes()
        .all(is_plain)
        .then_some(normalized.into())
}

/// Rewrites `(3.5)` and `3.5-` as `-3.5`; `None` for any other form.
pub(super) fn normalize_accounting(text: &str) -> Option<String> {
    let enclosed = || text.strip_prefix('(')?.strip_suffix(')');
    let digits = text.strip_suffix('-').or_else(enclosed)?.trim();
    let negative = format!("-{digits}");
    NumberShape::detect(&negative).map(|_| negative)
}

/// Shortens `-999.0` to `-999`. A fraction of exactly three zeros is kept, because it may be a thousands group.
pub(super) fn without_zero_fraction(text: &str) -> &str {
    match split_simple(text) {
        Some((_, Some(_), fraction))
            if fraction.len() != 3 && fraction.bytes().all(|digit| digit == b'0') =>
        {
            &text[..text.len() - fraction.len() - 1]
        }
        _ => text,
    }
}

/// Returns true for an integer with a leading zero, as in a postal code.
pub(super) fn has_leading_zero(text: &str) -> bool {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    digits.len() > 1 && digits.starts_with('0') && is_digits(digits)
}

/// Returns true for an integer that a float cannot represent exactly.
pub(super) fn exceeds_float(text: &str) -> bool {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    let differs = |value: f64| {
        let digits = digits.trim_start_matches('0');
        value != 0.0 && value.to_string() != digits && format!("{value:.0}") != digits
    };
    digits.len() > 15 && is_digits(digits) && digits.parse().is_ok_and(differs)
}

#[cfg(test)]
mod tests {
    use super::DecimalMark::{Comma, Point};
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn decimal_separator_is_detected_from_the_shape_of_a_number() {
        use NumberShape::{Ambiguous, Integer, ManyGroups, RequiresMark, ThreeGroups};
        for (text, expected) in [
            ("1", Some(Integer)),
            ("-12e3", Some(Integer)),
            ("1 234", Some(Integer)),
            ("21.5", Some(RequiresMark(Point))),
            ("21,5", Some(RequiresMark(Comma))),
            ("0.123", Some(RequiresMark(Point))),
            ("1234.567", Some(RequiresMark(Point))),
            ("1.234", Some(Ambiguous(Point))),
            ("+1,234", Some(Ambiguous(Comma))),
            ("1.234.567", Some(RequiresMark(Comma))),
            ("1,234.5", Some(RequiresMark(Point))),
            ("1.234,5", Some(RequiresMark(Comma))),
            ("118,118,118", Some(ThreeGroups(Point))),
            ("192.168.100.200", Some(ManyGroups(Some(Comma)))),
            ("10.0.0.1", None),
            ("1.2.3", None),
            ("12%", None),
            ("inf", None),
            ("", None),
            ("-", None),
            ("1-2", None),
        ] {
            assert_eq!(NumberShape::detect(text), expected, "{text}");
        }
    }

    #[test]
    fn thousands_separators_require_groups_of_three() {
        for (text, mark, expected) in [
            ("1.234,5", Comma, Some(1234.5)),
            ("1.234", Comma, Some(1234.0)),
            ("1.234", Point, Some(1.234)),
            ("\u{2212}1\u{202f}234,5", Comma, Some(-1234.5)),
            ("1,5E-3", Comma, Some(0.0015)),
            ("1.25", Comma, None),
            ("0.123", Comma, None),
            ("1234.567", Comma, None),
            ("1e999", Point, None),
        ] {
            assert_eq!(parse_float(text, mark), expected, "{text}");
        }
        assert_eq!(parse_integer("1.234,00", Comma), Some(1234));
        assert_eq!(parse_integer("1,5", Comma), None);
    }

    proptest! {
        #[test]
        fn number_shape_agrees_with_parser(text in "[-+0-9.,eE ']{0,12}|[0-9]{1,4}([., ][0-9]{3}){0,4}") {
            for mark in [Point, Comma] {
                let is_allowed = NumberShape::detect(&text).is_some_and(|shape| shape.allows(mark));
                prop_assert_eq!(is_allowed, parse_float(&text, mark).is_some());
            }
        }
    }
}
