//! Reads the value of a constant from its name, the only place where a plan shows it.
//!
//! A literal is named `VALUE_TYPE`, and a folded expression `_CAST(VALUE_TYPE, 'TYPE'_String)`.

use std::collections::BTreeMap;

use sql_syntax::{TokenKind, tokenize};

use super::time::{DAY, SECOND};
use crate::statement::is_name;

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Constant {
    String(String),
    Integer(i128),
    Float(f64),
    /// A `DateTime` or `DateTime64`, in nanoseconds.
    Instant(i128),
    /// A `Date` or `Date32`: its midnight in UTC, in nanoseconds.
    Day(i128),
    /// The greatest length of an interval, in nanoseconds.
    Interval(i128),
    /// The right side of `IN`. The name holds a hash of the values.
    Set(String),
}

impl Constant {
    pub fn parse(name: &str, data_type: &str) -> Option<Self> {
        if data_type == "Set" {
            return name
                .starts_with("__set_")
                .then(|| Self::Set(name.to_owned()));
        }
        let cast = name.strip_prefix("_CAST(");
        let cast = cast.and_then(|cast| cast.strip_suffix(&format!(", '{data_type}'_String)")));
        let literal = cast
            .unwrap_or(name)
            .strip_suffix(data_type)?
            .strip_suffix('_')?;
        let integer = || literal.parse::<i64>().ok().map(i128::from);
        match base_type(data_type) {
            "String" => parse_string(literal).map(Self::String),
            "Float64" => literal.parse().ok().map(Self::Float),
            "DateTime" => Some(Self::Instant(integer()? * SECOND)),
            "DateTime64" => parse_seconds(&parse_string(literal)?).map(Self::Instant),
            "Date" | "Date32" => Some(Self::Day(integer()? * DAY)),
            base => match base.strip_prefix("Interval") {
                Some(unit) => Some(Self::Interval(integer()? * unit_length(unit)?)),
                None if base.starts_with("Int") || base.starts_with("UInt") => {
                    integer().map(Self::Integer)
                }
                None => None,
            },
        }
    }
}

/// The name of a type, without `Nullable`, `LowCardinality` and its arguments.
pub(super) fn base_type(data_type: &str) -> &str {
    let inner = data_type
        .trim_start_matches("LowCardinality(")
        .trim_start_matches("Nullable(");
    inner.split(['(', ')']).next().unwrap_or(inner)
}

/// The greatest length of a unit of time in UTC. Units below a second count as a second.
pub(super) fn unit_length(unit: &str) -> Option<i128> {
    Some(match unit.to_ascii_lowercase().as_str() {
        "nanosecond" | "microsecond" | "millisecond" | "second" => SECOND,
        "minute" => 60 * SECOND,
        "hour" => 3600 * SECOND,
        "day" => DAY,
        "week" => 7 * DAY,
        "month" => 31 * DAY,
        "quarter" => 92 * DAY,
        "year" => 366 * DAY,
        _ => return None,
    })
}

/// Reads exactly one string literal. A replacement character may stand for bytes that were not UTF-8.
pub(super) fn parse_string(literal: &str) -> Option<String> {
    let token = tokenize(literal).next()?;
    let value = token.value();
    let is_whole = token.kind == TokenKind::String && token.text.len() == literal.len();
    (is_whole && !value.contains(char::REPLACEMENT_CHARACTER)).then(|| value.into_owned())
}

fn parse_seconds(text: &str) -> Option<i128> {
    let (sign, digits) = text
        .strip_prefix('-')
        .map_or((1, text), |digits| (-1, digits));
    let (seconds, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let seconds: u64 = seconds.parse().ok()?;
    let nanoseconds: u32 = format!("{fraction:0<9}").parse().ok()?;
    (fraction.len() <= 9).then(|| sign * (i128::from(seconds) * SECOND + i128::from(nanoseconds)))
}

/// Returns true if an alias could pass for the name of a constant. A constant with an alias can appear under it.
pub(super) fn has_name_like_constant(query: &str, parameters: &BTreeMap<String, String>) -> bool {
    let is_suspect = |name: &str| {
        let has_type = [
            "_String",
            "_Int",
            "_UInt",
            "_Float",
            "_Date",
            "_Nullable",
            "_LowCardinality",
        ]
        .iter()
        .any(|suffix| name.contains(suffix));
        let starts_like_value = !name.starts_with(char::is_alphabetic);
        name.contains("__set_") || (has_type && starts_like_value)
    };
    tokenize(query).any(|token| is_name(&token) && is_suspect(&token.value()))
        || parameters.values().any(|value| is_suspect(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literals_and_folded_expressions_give_their_values() {
        let name =
            "_CAST('-0.5'_DateTime64(3, 'Asia/Tokyo'), 'DateTime64(3, 'Asia/Tokyo')'_String)";
        assert_eq!(
            Constant::parse(name, "DateTime64(3, 'Asia/Tokyo')"),
            Some(Constant::Instant(-SECOND / 2))
        );
        assert_eq!(
            Constant::parse(r"'a\'_String'_String", "String"),
            Some(Constant::String("a'_String".into()))
        );
    }

    #[test]
    fn name_that_only_resembles_a_constant_gives_no_value() {
        for name in [
            "'a'_String, 'b'_String",
            "__table1.`'a'_String`",
            "concat('a'_String)",
            "'\u{fffd}'_String",
        ] {
            assert_eq!(Constant::parse(name, "String"), None, "{name}");
        }
        assert_eq!(
            Constant::parse("_CAST(5_UInt8, 'DateTime'_String)", "DateTime"),
            None
        );
    }
}
