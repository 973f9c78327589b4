//! Converts the value of one key.

use std::time::Duration;

use points::duration::{DurationSyntax, parse_go_duration};
use toml::{Table, Value};

use super::rules::ValueConversion::{
    self, ByteSize, DurationText, HostAndPort, Limit, List, LogFormat, Mebibytes, Milliseconds,
    Negated, NonEmpty, Seconds, SocketAddress, TimeoutMs, Unchanged,
};
use super::set_key;
use crate::Config;

/// A cache limit below this many MiB also sets the flush threshold.
const SMALL_CACHE_MB: i64 = 128;
/// The body size limit that replaces InfluxDB's "no limit".
const UNLIMITED_BODY_BYTES: i64 = 256 << 20;
const DURATION_SYNTAX: DurationSyntax = DurationSyntax {
    microsecond_units: &["us", "µs", "u", "µ"],
    has_signed_terms: false,
};

/// Parses a boolean as Go does.
pub fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

/// Converts a value to the type of the target key, since environment variables are always strings.
fn coerce(key: &str, value: &Value) -> Value {
    // The first and the last part, without the number of a listener.
    let mut parts = key.split('.');
    let section = parts.next();
    let name = parts.next_back();
    let defaults = Table::try_from(Config::default()).unwrap_or_default();
    let default = section
        .zip(name)
        .and_then(|(section, name)| defaults.get(section)?.get(name));
    let text = value.as_str().unwrap_or_default();
    let coerced = match default {
        Some(Value::Boolean(_)) => parse_bool(text).map(Value::from),
        Some(Value::Integer(_)) => text.parse::<i64>().ok().map(Value::from),
        _ => None,
    };
    coerced.unwrap_or_else(|| value.clone())
}

/// Converts a value and sets the target key. Returns false if the value is invalid.
pub fn convert_key(
    settings: &mut Table,
    key: &str,
    conversion: ValueConversion,
    value: &Value,
) -> bool {
    let value = &match value {
        Value::String(_) if matches!(conversion, Unchanged | Limit | Negated) => coerce(key, value),
        _ => value.clone(),
    };

    let duration = || parse_duration(value);
    let in_units =
        |duration: Duration, unit: u128| i64::try_from(duration.as_nanos().div_ceil(unit)).ok();

    let converted: Option<Value> = match conversion {
        NonEmpty | SocketAddress if value.as_str() == Some("") => return true,
        Unchanged | NonEmpty => Some(value.clone()),
        Negated => value.as_bool().map(|flag| (!flag).into()),
        List => parse_list(value),
        Limit if value.as_integer() == Some(0) => return true,
        Limit => value.as_integer().map(Value::from),
        ByteSize => parse_size(value).map(|bytes| match bytes {
            0 => UNLIMITED_BODY_BYTES.into(),
            bytes => bytes.into(),
        }),
        DurationText if duration() == Some(Duration::ZERO) => return true,
        DurationText => duration().and_then(|duration| {
            let nanoseconds = i64::try_from(duration.as_nanos()).ok()?;
            Some(influxql::format_duration(nanoseconds).into())
        }),
        Mebibytes if parse_size(value) == Some(0) => return true,
        Mebibytes => parse_size(value).map(|bytes| {
            let mebibytes = (bytes >> 20).max(1);
            if mebibytes < SMALL_CACHE_MB {
                set_key(settings, "flush.wal_size_threshold_mb", mebibytes);
            }
            mebibytes.into()
        }),
        Seconds => duration()
            .and_then(|duration| in_units(duration, 1_000_000_000))
            .map(Value::from),
        TimeoutMs if duration() == Some(Duration::ZERO) => return true,
        Milliseconds | TimeoutMs => duration()
            .and_then(|duration| in_units(duration, 1_000_000))
            .map(Value::from),
        LogFormat => Some(
            if value.as_str() == Some("json") {
                "json"
            } else {
                "text"
            }
            .into(),
        ),
        SocketAddress => parse_address(value).map(|(host, port)| {
            if host.contains(':') {
                format!("[{host}]:{port}").into()
            } else {
                format!("{host}:{port}").into()
            }
        }),
        HostAndPort => parse_address(value).map(|(host, port)| {
            set_key(settings, "server.port", port);
            host.into()
        }),
    };

    let is_valid = converted.is_some();
    if let Some(converted) = converted {
        set_key(settings, key, converted);
    }
    is_valid
}

/// Parses a duration as Go does, such as `1m2.5s`. A bare number means nanoseconds.
fn parse_duration(value: &Value) -> Option<Duration> {
    if let Some(nanoseconds) = value.as_integer().or_else(|| value.as_str()?.parse().ok()) {
        return Some(Duration::from_nanos(u64::try_from(nanoseconds).ok()?));
    }

    let mut total = Duration::ZERO;
    for term in parse_go_duration(value.as_str()?, DURATION_SYNTAX)? {
        let nanoseconds = term.number.parse::<f64>().ok()? * term.unit_ns as f64;
        total = total.checked_add(Duration::from_nanos(nanoseconds.round() as u64))?;
    }
    Some(total)
}

/// Accepts a list, or the comma-separated text of an environment variable.
fn parse_list(value: &Value) -> Option<Value> {
    let entries: Vec<String> = match value {
        Value::String(text) => text.split(',').map(str::to_string).collect(),
        list => list.as_array()?.iter().map(super::display_value).collect(),
    };
    Some(entries.into())
}

/// Parses a size from a number or a string. `50m` and `1GiB` use binary units, `50MB` a decimal one.
fn parse_size(value: &Value) -> Option<i64> {
    let Some(text) = value.as_str() else {
        return value.as_integer();
    };
    let text = text.trim().to_ascii_lowercase();
    let unit_start = text.find(|ch: char| ch.is_ascii_alphabetic());
    let (number, unit) = text.split_at(unit_start.unwrap_or(text.len()));
    let multiplier: f64 = match unit {
        "" | "b" => 1.0,
        "k" | "kib" => 1024.0,
        "m" | "mib" => 1_048_576.0,
        "g" | "gib" => 1_073_741_824.0,
        "t" | "tib" => 1_099_511_627_776.0,
        "kb" => 1e3,
        "mb" => 1e6,
        "gb" => 1e9,
        "tb" => 1e12,
        _ => return None,
    };
    let bytes = number.trim().parse::<f64>().ok()? * multiplier;
    (0.0..9e15).contains(&bytes).then_some(bytes as i64)
}

/// Parses `host:port`. In InfluxDB, both `:8086` and `0.0.0.0:8086` mean all addresses, including those of IPv6.
fn parse_address(value: &Value) -> Option<(String, i64)> {
    let (host, port) = value.as_str()?.rsplit_once(':')?;
    let host = match host.trim_matches(['[', ']']) {
        "" | "0.0.0.0" => "::",
        "localhost" => "127.0.0.1",
        host => host,
    };
    Some((host.to_string(), i64::from(port.parse::<u16>().ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_of_a_setting_is_unsigned_and_rounded_to_nanoseconds() {
        for (text, nanoseconds) in [
            ("15", Some(15)),
            ("+15", Some(15)),
            ("1m2.5s", Some(62_500_000_000)),
            (".5s", Some(500_000_000)),
            ("1.5ns1.5ns", Some(4)),
            ("1us1µs1u1µ", Some(4_000)),
            ("1w1d", Some(691_200_000_000_000)),
            ("", None),
            ("1.5", None),
            ("-15", None),
            ("-1s", None),
            ("+1s", None),
            ("1\u{3bc}s", None),
        ] {
            let expected = nanoseconds.map(Duration::from_nanos);
            assert_eq!(parse_duration(&text.into()), expected, "{text}");
        }
    }
}
