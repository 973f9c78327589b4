//! Converts the text of a cell to the value of a field.

use points::FieldType;
use points::duration::{DurationSyntax, parse_go_duration};
use points::line_protocol::FieldValue;

use super::number::{DecimalMark, normalize_accounting, parse_float, parse_integer};
use super::time::parse_scaled;

const DURATION_SYNTAX: DurationSyntax = DurationSyntax {
    microsecond_units: &["us", "\u{b5}s", "\u{3bc}s"],
    has_signed_terms: false,
};

/// How the cells of a column are written.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum CellSyntax {
    /// The type is inferred from all values of the field.
    #[default]
    Inferred,
    /// Like `Inferred`, but a cell may state its type as in line protocol: `5i`, `5u`, `t`, `"text"`.
    LineProtocol,
    String,
    Number(FieldType, NumberFormat),
    /// The words for true and the words for false. If one list is empty, it matches any text that is not in the other.
    /// If both are empty, the default words apply.
    Boolean(Vec<String>, Vec<String>),
    /// A duration such as `1h30m`, which is stored in nanoseconds.
    Duration,
}

/// The format of an annotated number, such as the `,.` of `double:,.`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct NumberFormat {
    /// The decimal separator, followed by the characters to ignore.
    pub(super) separators: String,
    /// If true, an integer must not have a fraction, not even an all-zero one.
    pub(super) is_strict: bool,
}

/// The notation of the numbers in a file.
#[derive(Debug, Clone, Copy)]
pub(super) struct NumberNotation {
    pub(super) mark: DecimalMark,
    pub(super) accounting: bool,
}

/// A parsed cell; `None` for NaN, which cannot be stored. The error describes the expected value.
pub(super) type ParsedValue<'a> = Result<Option<FieldValue<'a>>, &'static str>;

impl CellSyntax {
    /// Returns true if this cell is parsed as the inferred type of its field.
    pub(super) fn is_inferred(&self, text: &str) -> bool {
        match self {
            Self::Inferred => true,
            Self::LineProtocol => parse_literal(text).is_none(),
            _ => false,
        }
    }

    /// Parses a cell. `field_type` is the type from the options, or the inferred one.
    pub(super) fn parse<'a>(
        &self,
        text: &'a str,
        field_type: Option<FieldType>,
        notation: NumberNotation,
    ) -> ParsedValue<'a> {
        let as_type = |default| parse_as(text, field_type.unwrap_or(default), notation);
        match self {
            // A field has no inferred type if all of its values are NaN.
            Self::Inferred => as_type(FieldType::Float),
            Self::String => as_type(FieldType::String),
            Self::LineProtocol => parse_literal(text)
                .map_or_else(|| as_type(FieldType::Float), |value| Ok(Some(value))),
            Self::Number(..) | Self::Boolean(..) | Self::Duration
                if field_type == Some(FieldType::String) =>
            {
                Ok(Some(FieldValue::String(text)))
            }
            Self::Number(declared_type, format) => {
                format.parse(text.trim(), field_type.unwrap_or(*declared_type), notation)
            }
            Self::Boolean(truthy, falsy)
                if field_type.is_none_or(|explicit_type| explicit_type == FieldType::Boolean) =>
            {
                let value = parse_declared_boolean(text.trim(), truthy, falsy);
                value
                    .map(|value| Some(FieldValue::Boolean(value)))
                    .ok_or("a boolean")
            }
            Self::Boolean(..) => as_type(FieldType::Boolean),
            Self::Duration => {
                let nanoseconds = parse_duration(text.trim()).ok_or("a duration")?.to_string();
                parse_number(
                    &nanoseconds,
                    field_type.unwrap_or(FieldType::Integer),
                    notation.mark,
                )
            }
        }
    }
}

impl NumberFormat {
    fn parse(
        &self,
        text: &str,
        field_type: FieldType,
        notation: NumberNotation,
    ) -> ParsedValue<'static> {
        let default = match notation.mark {
            DecimalMark::Point => ". _",
            DecimalMark::Comma => ", _",
        };
        let separators = if self.separators.is_empty() {
            default
        } else {
            &self.separators
        };
        let mut separators = separators.chars();
        let mark = separators.next().unwrap_or('.');
        let ignored = separators.as_str();

        // Require three digits after the last thousands separator. Otherwise, `double:,.` would read `21.5` as 215.
        let integer_part = text.split(mark).next().unwrap_or_default();
        let last_group =
            integer_part.rsplit_once(|ch| matches!(ch, '.' | ',') && ignored.contains(ch));
        if last_group
            .is_some_and(|(_, group)| group.bytes().take_while(u8::is_ascii_digit).count() != 3)
        {
            return Err("a number in the format of its column");
        }

        let mut normalized = String::with_capacity(text.len());
        for ch in text.chars().filter(|ch| !ignored.contains(*ch)) {
            match ch {
                _ if ch == mark && self.is_strict => return Err("an integer"),
                _ if ch == mark => normalized.push('.'),
                '.' | ',' => return Err("a number in the format of its column"),
                _ => normalized.push(ch),
            }
        }

        let negative_form = notation
            .accounting
            .then(|| normalize_accounting(&normalized))
            .flatten();
        parse_number(
            &negative_form.unwrap_or(normalized),
            field_type,
            DecimalMark::Point,
        )
    }
}

fn parse_as(text: &str, field_type: FieldType, notation: NumberNotation) -> ParsedValue<'_> {
    if field_type == FieldType::String {
        return Ok(Some(FieldValue::String(text)));
    }
    notation.parse(text.trim(), field_type)
}

impl NumberNotation {
    /// Parses a value of any type except string.
    pub(super) fn parse(self, text: &str, field_type: FieldType) -> ParsedValue<'static> {
        let negative_form = self
            .accounting
            .then(|| normalize_accounting(text))
            .flatten();
        parse_number(
            negative_form.as_deref().unwrap_or(text),
            field_type,
            self.mark,
        )
    }
}

/// Parses a value of any type except string.
fn parse_number(text: &str, field_type: FieldType, mark: DecimalMark) -> ParsedValue<'static> {
    if is_nan(text) {
        return Ok(None);
    }
    let integer = || parse_integer(text, mark);
    let value = match field_type {
        FieldType::Float | FieldType::String => parse_float(text, mark)
            .map(FieldValue::Float)
            .ok_or("a finite number"),
        FieldType::Integer => integer()
            .and_then(|value| value.try_into().ok())
            .map(FieldValue::Integer)
            .ok_or("a 64-bit integer"),
        FieldType::Unsigned => integer()
            .and_then(|value| value.try_into().ok())
            .map(FieldValue::Unsigned)
            .ok_or("an unsigned 64-bit integer"),
        FieldType::Boolean => parse_declared_boolean(text, &[], &[])
            .map(FieldValue::Boolean)
            .ok_or("a boolean"),
    };
    value.map(Some)
}

/// Returns true for the texts that programs write for NaN. In a string field, they are ordinary strings.
pub(super) fn is_nan(text: &str) -> bool {
    text.eq_ignore_ascii_case("nan")
}

/// Returns true for a text that is a boolean even if its column is not declared as one.
pub(super) fn is_boolean(text: &str) -> bool {
    matches!(text, "true" | "True" | "TRUE" | "false" | "False" | "FALSE")
}

fn parse_declared_boolean(text: &str, truthy: &[String], falsy: &[String]) -> Option<bool> {
    let is_listed = |words: &[String]| words.iter().any(|word| word == text);
    let matches_any = |words: [&str; 5]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    match (truthy.is_empty(), falsy.is_empty()) {
        (true, true) if matches_any(["true", "t", "yes", "y", "1"]) => Some(true),
        (true, true) => matches_any(["false", "f", "no", "n", "0"]).then_some(false),
        _ if is_listed(falsy) => Some(false),
        _ if is_listed(truthy) => Some(true),
        (true, false) => Some(true),
        (false, true) => Some(false),
        (false, false) => None,
    }
}

/// Parses line protocol literals such as `5i` or `t`, which type inference would mistake for text.
fn parse_literal(text: &str) -> Option<FieldValue<'_>> {
    match text {
        "t" | "T" => return Some(FieldValue::Boolean(true)),
        "f" | "F" => return Some(FieldValue::Boolean(false)),
        _ => {}
    }
    if let Some(digits) = text.strip_suffix('i') {
        return digits.parse().ok().map(FieldValue::Integer);
    }
    if let Some(digits) = text.strip_suffix('u') {
        return digits.parse().ok().map(FieldValue::Unsigned);
    }
    text.strip_prefix('"')?
        .strip_suffix('"')
        .map(FieldValue::String)
}

/// Removes the escapes from a string literal of line protocol; `None` if it is not a literal or has no escapes.
pub(super) fn unescape_literal(text: &str) -> Option<String> {
    let content = text.strip_prefix('"')?.strip_suffix('"')?;
    let parts = content.split("\\\\").map(|part| part.replace("\\\"", "\""));
    content
        .contains('\\')
        .then(|| format!("\"{}\"", parts.collect::<Vec<_>>().join("\\")))
}

/// Parses a duration as Go and Flux write it, or a number of nanoseconds.
fn parse_duration(text: &str) -> Option<i64> {
    if let Ok(nanoseconds) = text.parse() {
        return Some(nanoseconds);
    }

    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let mut total = 0_i64;
    for term in parse_go_duration(unsigned, DURATION_SYNTAX)? {
        total = total.checked_add(parse_scaled(term.number, term.unit_ns)?)?;
    }

    Some(if text.starts_with('-') { -total } else { total })
}

#[cfg(test)]
mod tests {
    use super::parse_duration;

    #[test]
    fn duration_in_a_cell_has_one_sign_and_is_truncated_to_nanoseconds() {
        for (text, nanoseconds) in [
            ("-15", Some(-15)),
            ("-1m2.5s", Some(-62_500_000_000)),
            ("+1w1d", Some(691_200_000_000_000)),
            ("1.9ns1.9ns", Some(2)),
            ("1us1\u{b5}s1\u{3bc}s", Some(3_000)),
            ("9223372036.854775807s", Some(i64::MAX)),
            ("9223372036.854775807s1ns", None),
            ("", None),
            (".5s", None),
            ("1,5s", None),
            ("--1s", None),
            ("1m-1s", None),
            ("1u", None),
        ] {
            assert_eq!(parse_duration(text), nanoseconds, "{text}");
        }
    }
}
