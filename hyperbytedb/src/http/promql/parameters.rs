//! Reads the parameters of Prometheus' API. Unknown ones are ignored, as there.

use std::time::Duration;

use chrono::DateTime;
use promql::{Schedule, Steps, parse_duration_ms};
use services::statements::{ListKind, PromqlError, PromqlQuestion};

use crate::http::common::request::RequestParameters;

/// Prometheus' own limit.
const MAX_STEPS: u64 = 11_000;
const DEFAULT_LOOKBACK_MS: i64 = 300_000;

type Result<T> = std::result::Result<T, PromqlError>;

fn invalid(name: &str, reason: &str) -> PromqlError {
    PromqlError::Invalid(format!("invalid parameter {name:?}: {reason}"))
}

/// Returns `None` if the parameter is missing.
fn optional<T>(
    given: &RequestParameters,
    name: &str,
    expected: &str,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<Option<T>> {
    given
        .get(name)
        .map(|text| parse(text).ok_or_else(|| invalid(name, &format!("expected {expected}"))))
        .transpose()
}

fn required<T>(name: &str, value: Option<T>) -> Result<T> {
    value.ok_or_else(|| invalid(name, "it is missing"))
}

fn parse_time_ms(text: &str) -> Option<i64> {
    // Go's client sends these two for a list without bounds, and RFC 3339 has no such years.
    match text {
        "-292273086-05-16T16:47:06Z" => return Some(i64::MIN),
        "292277025-08-18T07:12:54.999999999Z" => return Some(i64::MAX),
        _ => {}
    }

    match text.parse::<f64>() {
        Ok(seconds) => seconds
            .is_finite()
            .then(|| (seconds * 1000.0).round() as i64),
        Err(_) => Some(DateTime::parse_from_rfc3339(text).ok()?.timestamp_millis()),
    }
}

fn time(given: &RequestParameters, name: &str) -> Result<Option<i64>> {
    let expected = "seconds since 1970, or a time such as 2026-01-31T14:30:00Z";
    optional(given, name, expected, parse_time_ms)
}

fn duration_ms(given: &RequestParameters, name: &str) -> Result<Option<i64>> {
    optional(
        given,
        name,
        "seconds, or a duration such as 1m30s",
        parse_duration_ms,
    )
}

fn query(
    given: &RequestParameters,
    steps: Steps,
    end: i64,
    is_instant: bool,
) -> Result<PromqlQuestion> {
    let lookback_ms = duration_ms(given, "lookback_delta")?.filter(|length| *length > 0);

    Ok(PromqlQuestion::Query {
        text: required("query", given.get("query"))?.to_string(),
        schedule: Schedule {
            steps,
            end,
            is_instant,
            lookback_ms: lookback_ms.unwrap_or(DEFAULT_LOOKBACK_MS),
        },
    })
}

pub fn instant_query(given: &RequestParameters, now_ns: i64) -> Result<PromqlQuestion> {
    let steps = Steps {
        start: time(given, "time")?.unwrap_or(now_ns.div_euclid(1_000_000)),
        interval: 0,
        count: 1,
    };
    query(given, steps, steps.start, true)
}

pub fn range_query(given: &RequestParameters) -> Result<PromqlQuestion> {
    let start = required("start", time(given, "start")?)?;
    let end = required("end", time(given, "end")?)?;
    let interval = required("step", duration_ms(given, "step")?)?;
    if end < start {
        return Err(invalid("end", "it must not be before start"));
    }

    let intervals = end
        .abs_diff(start)
        .checked_div(interval.unsigned_abs())
        .ok_or_else(|| invalid("step", "it must be at least a millisecond"))?;
    if intervals > MAX_STEPS {
        let reason =
            "exceeded maximum resolution of 11,000 points per timeseries; use a longer step";
        return Err(invalid("step", reason));
    }

    let steps = Steps {
        start,
        interval,
        count: intervals as usize + 1,
    };
    query(given, steps, end, false)
}

pub fn list(given: &RequestParameters, kind: ListKind) -> Result<PromqlQuestion> {
    let selectors: Vec<String> = given.get_all("match[]").map(str::to_string).collect();
    if matches!(kind, ListKind::Series) {
        required("match[]", selectors.first())?;
    }

    Ok(PromqlQuestion::List {
        kind,
        selectors,
        start_ms: time(given, "start")?.unwrap_or(i64::MIN),
        end_ms: time(given, "end")?.unwrap_or(i64::MAX),
    })
}

/// 0 means no limit.
pub fn limit(given: &RequestParameters) -> Result<Option<usize>> {
    let limit = optional(given, "limit", "a whole number", |text| text.parse().ok())?;
    Ok(limit.filter(|limit| *limit > 0))
}

pub fn timeout(given: &RequestParameters) -> Result<Option<Duration>> {
    let timeout_ms = duration_ms(given, "timeout")?.filter(|length| *length > 0);
    Ok(timeout_ms.map(|length| Duration::from_millis(length.unsigned_abs())))
}

/// A path has `U__a_2e_b` for the label `a.b`. A name that is not escaped in this way stays as it is.
pub fn unescape_label(name: &str) -> String {
    let unescaped = name.strip_prefix("U__").and_then(|mut rest| {
        let mut text = String::new();
        while let Some((plain, escaped)) = rest.split_once('_') {
            let (digits, after) = escaped.split_once('_')?;
            text.push_str(plain);
            text.push(match digits {
                "" => '_',
                _ => char::from_u32(u32::from_str_radix(digits, 16).ok()?)?,
            });
            rest = after;
        }
        Some(text + rest)
    });
    unescaped.unwrap_or_else(|| name.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaped_label_is_decoded_and_a_broken_escape_stays() {
        for (name, expected) in [
            ("U__a_2e_b__c", "a.b_c"),
            ("U___b0_C", "°C"),
            ("U__a_zz_b", "U__a_zz_b"),
            ("U__a_b", "U__a_b"),
            ("a_2e_b", "a_2e_b"),
        ] {
            assert_eq!(unescape_label(name), expected);
        }
    }
}
