//! Checks the values of `{name:Type}` placeholders.
//!
//! ClickHouse reads a value without validating it: 300 becomes the `UInt8` 44, 31 February becomes 3 March, and an empty
//! time becomes 1970. It also rejects RFC 3339, the form in which results give times. This module covers integers, dates
//! and times that are not nested in an array, a map or a tuple.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use chrono::{DateTime, Datelike, NaiveDate};
use sql_protocol::EngineError;
use sql_syntax::{Token, tokenize};

use crate::error::{code, engine_error};

/// ClickHouse takes a number with fewer digits for a year.
const EPOCH_SECONDS_MIN: i64 = 100_000;

/// Returns the values as ClickHouse needs them.
///
/// # Errors
/// When ClickHouse would read a value as a different one.
pub fn prepare(
    text: &str,
    parameters: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, EngineError> {
    let mut prepared = parameters.clone();
    let tokens: Vec<_> = tokenize(text).collect();
    for (name, types) in placeholder_types(&tokens) {
        let Some(value) = prepared.get_mut(name) else {
            continue;
        };
        // The statement may also use the value as text, which must then stay as it is.
        if types
            .iter()
            .all(|data_type| matches!(*data_type, "DateTime" | "DateTime64"))
            && let Some(seconds) = rfc_3339_to_epoch(value)
        {
            *value = seconds;
        }
        if let Some(data_type) = types.iter().find(|data_type| is_misread(value, data_type)) {
            let message = format!("the value of parameter {name} is not a valid {data_type}");
            return Err(engine_error(code::BAD_QUERY_PARAMETER, message));
        }
    }
    Ok(prepared)
}

/// The types of each placeholder, without `Nullable` and without arguments.
fn placeholder_types<'a>(tokens: &[Token<'a>]) -> BTreeMap<&'a str, Vec<&'a str>> {
    let mut types: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for start in 0..tokens.len() {
        if let [open, name, colon, outer, rest @ ..] = &tokens[start..]
            && open.is_symbol('{')
            && colon.is_symbol(':')
        {
            let data_type = match rest.get(1) {
                Some(inner) if outer.text == "Nullable" => inner,
                _ => outer,
            };
            types.entry(name.text).or_default().push(data_type.text);
        }
    }
    types
}

fn rfc_3339_to_epoch(value: &str) -> Option<String> {
    let time = DateTime::parse_from_rfc3339(value).ok()?;
    let seconds = time.timestamp();
    let nanoseconds = time.timestamp_subsec_nanos();
    (seconds >= EPOCH_SECONDS_MIN).then(|| match nanoseconds {
        0 => seconds.to_string(),
        _ => format!("{seconds}.{nanoseconds:09}"),
    })
}

fn is_misread(value: &str, data_type: &str) -> bool {
    if let Some(range) = integer_range(data_type) {
        let digits = value.strip_prefix(['-', '+']).unwrap_or(value);
        let is_integer = digits.bytes().all(|byte| byte.is_ascii_digit());
        return is_integer && !value.parse().is_ok_and(|number| range.contains(&number));
    }
    let years = match data_type {
        "Date" => 1970..=2148,
        "DateTime" => 1970..=2105,
        "Date32" | "DateTime64" => 1900..=2261,
        _ => return false,
    };
    match value.get(..10).filter(|date| date.as_bytes()[4] == b'-') {
        Some(date) => !NaiveDate::parse_from_str(date, "%Y-%m-%d")
            .is_ok_and(|date| years.contains(&date.year())),
        None => value.is_empty() || data_type == "DateTime" && is_misread(value, "UInt32"),
    }
}

fn integer_range(data_type: &str) -> Option<RangeInclusive<i128>> {
    let (sign, bits) = data_type.split_once("Int")?;
    let bits = bits
        .parse::<u32>()
        .ok()
        .filter(|bits| (8..=64).contains(bits))?;
    match sign {
        "" => Some(-(1 << (bits - 1))..=(1 << (bits - 1)) - 1),
        "U" => Some(0..=(1 << bits) - 1),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prepared(text: &str, value: &str) -> Option<String> {
        let parameters = BTreeMap::from([("p".to_string(), value.to_string())]);
        prepare(text, &parameters).ok()?.remove("p")
    }

    #[test]
    fn values_that_would_wrap_or_roll_over_are_rejected() {
        for (data_type, valid, invalid) in [
            ("UInt8", "255", "300"),
            ("Int8", "-128", "-129"),
            ("Nullable(Int64)", "\\N", "99999999999999999999"),
            ("Date", "2028-02-29", "2026-02-31"),
            ("DateTime", "1767225660", "1767225660000"),
            (
                "DateTime('UTC')",
                "2026-01-01 00:00:00",
                "1969-12-31 00:00:00",
            ),
            ("DateTime64(9)", "1969-12-31 00:00:00", ""),
        ] {
            let text = format!("SELECT {{p:{data_type}}}");
            assert_eq!(prepared(&text, valid).as_deref(), Some(valid));
            assert_eq!(prepared(&text, invalid), None, "{data_type}");
        }
    }

    #[test]
    fn rfc_3339_is_converted_unless_it_is_also_used_as_text() {
        let time = "2026-01-01T01:01:00.5+01:00";
        assert_eq!(
            prepared("SELECT {p:DateTime64(9)}", time).as_deref(),
            Some("1767225660.500000000")
        );
        assert_eq!(
            prepared("SELECT {p:DateTime64(9)}, {p:String}", time).as_deref(),
            Some(time)
        );
    }
}
