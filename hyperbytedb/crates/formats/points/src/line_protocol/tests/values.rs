//! Field values.

use super::*;

fn decode_field_value(text: &str) -> Value {
    let fast = point(&format!("m v={text} 1")).fields[0].1.clone();
    // Parse the same value after an escaped field key, which forces the two-pass parser.
    let slow = point(&format!("m a\\ b=1,v={text} 1")).fields[1].1.clone();
    assert_eq!(fast, slow, "{text}");
    fast
}

#[test]
fn float_values_are_parsed() {
    for (text, value) in [
        ("1", 1.0),
        ("1.", 1.0),
        (".5", 0.5),
        ("-.5", -0.5),
        ("1e3", 1e3),
        ("1.e3", 1e3),
        ("1E-3", 1e-3),
        ("6.632243e+06", 6_632_243.0),
        ("9223372036854775807", 9_223_372_036_854_775_807.0),
        ("0009223372036854775807", 9_223_372_036_854_775_807.0),
        ("1e-400", 0.0),
        ("1.7976931348623157e308", f64::MAX),
        ("5e-324", 5e-324),
        ("0.30000000000000004", 0.300_000_000_000_000_04),
    ] {
        assert_eq!(decode_field_value(text), Value::Float(value), "{text}");
    }
    let Value::Float(zero) = decode_field_value("-0") else {
        panic!("not a float");
    };
    assert!(zero.is_sign_negative());
}

#[test]
fn integer_values_are_parsed() {
    for (text, value) in [
        ("0i", 0),
        ("-0i", 0),
        ("007i", 7),
        ("-1i", -1),
        ("999999999999999999i", 999_999_999_999_999_999),
        ("9223372036854775807i", i64::MAX),
        ("-9223372036854775808i", i64::MIN),
        ("-0009223372036854775808i", i64::MIN),
    ] {
        assert_eq!(decode_field_value(text), Value::Integer(value), "{text}");
    }
    for (text, value) in [("0u", 0), ("00018446744073709551615u", u64::MAX)] {
        assert_eq!(decode_field_value(text), Value::Unsigned(value), "{text}");
    }
}

#[test]
fn boolean_values_are_parsed() {
    for text in ["t", "T", "true", "True", "TRUE"] {
        assert_eq!(decode_field_value(text), Value::Boolean(true), "{text}");
    }
    for text in ["f", "F", "false", "False", "FALSE"] {
        assert_eq!(decode_field_value(text), Value::Boolean(false), "{text}");
    }
}

#[test]
fn string_values_are_unescaped() {
    for (escaped, text) in [
        (r#""""#, ""),
        (r#""a b""#, "a b"),
        (r#""a,b=c d""#, "a,b=c d"),
        (r#""a\"b""#, "a\"b"),
        (r#""a\\b""#, r"a\b"),
        (r#""a\\""#, r"a\"),
        (r#""a\b""#, r"a\b"),
        (r#""a\nb""#, r"a\nb"),
        (r#""a\,b""#, r"a\,b"),
        (r#""test\\\"""#, "test\\\""),
        ("\"日本語 ☃\"", "日本語 ☃"),
        // InfluxDB removes the last byte as if it were the quote.
        (r#""a"b"#, "a\""),
    ] {
        assert_eq!(
            decode_field_value(escaped),
            Value::String(text.to_owned()),
            "{escaped}"
        );
    }
}

#[test]
fn last_duplicate_field_wins() {
    for (fields, value) in [
        ("v=1,v=2", Value::Float(2.0)),
        ("v=\"abc\",v=\"d\"", Value::String("d".to_owned())),
        ("v=t,v=f", Value::Boolean(false)),
        ("v=1i,v=2i", Value::Integer(2)),
        ("v=1u,v=2u", Value::Unsigned(2)),
    ] {
        let body = format!("m w=1 1\nm {fields} 2\nm {fields} 3\n");
        let points = accepted_points(&body);
        assert_eq!(points[1].fields, [("v".to_owned(), value.clone())]);
        assert_eq!(points[2].fields, [("v".to_owned(), value)]);
    }
}
