//! Writes answers in the JSON of Prometheus' HTTP API.

use crate::{Answer, Labels, Result, SampledSeries, Value};

/// Go writes the numbers in this range without an exponent.
const PLAIN_MAGNITUDES: std::ops::Range<f64> = 1e-6..1e21;
/// Every integer below this has a float of its own.
const EXACT_INTEGERS_END: f64 = (1_u64 << 53) as f64;

/// A number as Go writes it without an exponent.
pub(crate) fn decimal_text(value: f64) -> String {
    match value {
        f64::INFINITY => "+Inf".to_string(),
        f64::NEG_INFINITY => "-Inf".to_string(),
        _ => value.to_string(),
    }
}

fn write_value(out: &mut Vec<u8>, value: f64) {
    let magnitude = value.abs();
    let integer = value as i64;

    if integer != 0 && integer as f64 == value && magnitude < EXACT_INTEGERS_END {
        out.extend(itoa::Buffer::new().format(integer).as_bytes());
    } else if (1e-5..EXACT_INTEGERS_END).contains(&magnitude) {
        // In this range, the quick library uses no exponent either.
        out.extend(ryu::Buffer::new().format_finite(value).as_bytes());
    } else if magnitude == 0.0 || !value.is_finite() || PLAIN_MAGNITUDES.contains(&magnitude) {
        out.extend(decimal_text(value).as_bytes());
    } else {
        out.extend(exponent_text(value).as_bytes());
    }
}

/// Go's exponent has a sign and at least two digits.
fn exponent_text(value: f64) -> String {
    let text = format!("{value:e}");
    let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    match exponent.strip_prefix('-') {
        Some(exponent) => format!("{digits}e-{exponent:0>2}"),
        None => format!("{digits}e+{exponent:0>2}"),
    }
}

/// Seconds, with three decimals unless they are whole.
fn write_time(out: &mut Vec<u8>, time_ms: i64) {
    if time_ms < 0 {
        out.push(b'-');
    }

    let magnitude = time_ms.unsigned_abs();
    out.extend(itoa::Buffer::new().format(magnitude / 1000).as_bytes());
    if !magnitude.is_multiple_of(1000) {
        let digit = |place: u64| b'0' + (magnitude / place % 10) as u8;
        out.extend([b'.', digit(100), digit(10), digit(1)]);
    }
}

fn write_point(out: &mut Vec<u8>, &(time_ms, value): &(i64, f64)) {
    out.push(b'[');
    write_time(out, time_ms);
    out.extend(b",\"");
    write_value(out, value);
    out.extend(b"\"]");
}

pub fn write_text(out: &mut Vec<u8>, text: &str) {
    serde_json::to_writer(out, text).expect("a vector takes any bytes");
}

fn write_list<T>(
    out: &mut Vec<u8>,
    items: impl IntoIterator<Item = T>,
    mut write_item: impl FnMut(&mut Vec<u8>, T),
) {
    for (index, item) in items.into_iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        write_item(out, item);
    }
}

pub fn write_labels(out: &mut Vec<u8>, labels: &Labels) {
    out.push(b'{');
    write_list(out, labels.iter(), |out, (name, value)| {
        write_text(out, name);
        out.push(b':');
        write_text(out, value);
    });
    out.push(b'}');
}

fn write_series(out: &mut Vec<u8>, series: &SampledSeries, is_matrix: bool) {
    out.extend(br#"{"metric":"#);
    write_labels(out, &series.labels);

    let (before, after): (&[u8], &[u8]) = if is_matrix {
        (br#","values":["#, b"]}")
    } else {
        (br#","value":"#, b"}")
    };
    out.extend(before);
    write_list(out, &series.points, write_point);
    out.extend(after);
}

/// Is called after each item of a long list with the bytes so far, which it may take away.
pub type Flush<'a> = dyn FnMut(&mut Vec<u8>) -> Result<()> + 'a;

fn write_array<T>(
    out: &mut Vec<u8>,
    items: impl IntoIterator<Item = T>,
    write_item: impl Fn(&mut Vec<u8>, T),
    flush: &mut Flush<'_>,
) -> Result<()> {
    out.push(b'[');
    for (index, item) in items.into_iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        write_item(out, item);
        flush(out)?;
    }
    out.push(b']');
    Ok(())
}

fn write_notices(out: &mut Vec<u8>, member: &str, notices: &[String]) {
    if !notices.is_empty() {
        out.extend(format!(",\"{member}\":[").as_bytes());
        write_list(out, notices, |out, notice| write_text(out, notice));
        out.push(b']');
    }
}

/// Writes the response to a request for series, labels or their values.
///
/// # Errors
/// When `flush` fails.
pub fn write_listing<T>(
    out: &mut Vec<u8>,
    items: impl IntoIterator<Item = T>,
    write_item: impl Fn(&mut Vec<u8>, T),
    warnings: &[String],
    flush: &mut Flush<'_>,
) -> Result<()> {
    out.extend(br#"{"status":"success","data":"#);
    write_array(out, items, write_item, flush)?;
    write_notices(out, "warnings", warnings);
    out.push(b'}');
    Ok(())
}

/// Writes the response to a query. Older versions of Grafana need the type before the result.
///
/// # Errors
/// When `flush` fails.
pub fn write_answer(out: &mut Vec<u8>, answer: &Answer, flush: &mut Flush<'_>) -> Result<()> {
    out.extend(br#"{"status":"success","data":{"resultType":"#);

    match &answer.value {
        Value::Text(time_ms, text) => {
            out.extend(br#""string","result":["#);
            write_time(out, *time_ms);
            out.push(b',');
            write_text(out, text);
            out.push(b']');
        }
        Value::Scalar(time_ms, value) => {
            out.extend(br#""scalar","result":"#);
            write_point(out, &(*time_ms, *value));
        }
        Value::Vector(all) => {
            out.extend(br#""vector","result":"#);
            write_array(
                out,
                all,
                |out, series| write_series(out, series, false),
                flush,
            )?;
        }
        Value::Matrix(all) => {
            out.extend(br#""matrix","result":"#);
            write_array(
                out,
                all,
                |out, series| write_series(out, series, true),
                flush,
            )?;
        }
    }

    out.push(b'}');
    write_notices(out, "warnings", &answer.warnings);
    write_notices(out, "infos", &answer.infos);
    out.push(b'}');
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn text(value: f64) -> String {
        let mut out = Vec::new();
        write_value(&mut out, value);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn numbers_are_written_as_go_writes_them() {
        for expected in [
            "0",
            "-0",
            "1",
            "-2.5",
            "0.000001",
            "0.00001",
            "1e-07",
            "100000000000000000000",
            "1e+21",
            "1.5e+300",
            "NaN",
            "+Inf",
            "-Inf",
        ] {
            assert_eq!(text(expected.parse().unwrap()), expected);
        }
    }

    proptest! {
        #[test]
        fn any_number_is_read_back_exactly(value in any::<f64>(), shift in -12..22) {
            for value in [value, value.fract() * 10_f64.powi(shift)] {
                prop_assert_eq!(text(value).parse::<f64>().unwrap().to_bits(), value.to_bits());
            }
        }
    }
}
