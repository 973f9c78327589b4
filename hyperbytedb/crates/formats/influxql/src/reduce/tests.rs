use super::{reduce, reduce_field};
use crate::{parse_expr, quote_string};

const NOW: i64 = 86_400_000_000_000;

fn reduce_text(text: &str) -> String {
    reduce(&parse_expr(text).expect(text), NOW).to_string()
}

#[test]
fn reduce_folds_literal_arithmetic() {
    for (text, expected) in [
        ("1 + 2 * 3", "7"),
        ("7 / 2", "3.500"),
        ("7 / 0", "0.000"),
        ("7 % 0", "0"),
        ("7 & 3 | 8", "11"),
        ("5 ^ 1", "4"),
        ("1.5 * 2", "3.000"),
        ("1 < 2", "true"),
        ("-1 < 18446744073709551615", "true"),
        ("18446744073709551615 + 1", "18446744073709551615 + 1"),
        ("-1 = 18446744073709551615", "false"),
        ("1 - 9223372036854775808", "-9223372036854775807"),
        ("100000d * 2", "100000d * 2"),
        ("9223372036854775807 + 1", "9223372036854775807 + 1"),
        ("1h * 1.9", "1h"),
        ("1h / 0.5", "0s"),
        ("1h - 90m", "-30m"),
        ("'a' + 'b'", "'ab'"),
        ("true AND v > 1 + 1", "v > 2"),
        ("false OR v = 1", "v = 1"),
        ("v = 1 OR true", "true"),
        ("v = 1 AND false", "false"),
        ("(1 + 1)", "2"),
        ("(v + 1) * (2 + 3)", "(v + 1) * 5"),
        ("((v))", "v"),
        ("true & false", "false"),
        ("true + 1", "true + 1"),
        ("f(1 + 1)", "f(2)"),
    ] {
        assert_eq!(reduce_text(text), expected, "{text}");
    }
}

#[test]
fn reduce_folds_time_expressions() {
    for (text, expected) in [
        ("now()", "'1970-01-02T00:00:00Z'"),
        ("now() - 1h", "'1970-01-01T23:00:00Z'"),
        ("1h + now()", "'1970-01-02T01:00:00Z'"),
        ("now() - '1970-01-01'", "1d"),
        ("'1970-01-01' + 1s", "'1970-01-01T00:00:01Z'"),
        ("'1970-01-01' = '1970-01-01T00:00:00Z'", "true"),
        ("'1970-01-01' != '1970-01-01x'", "true"),
        ("'1970-01-01' < '1970-01-02'", "true"),
        ("5 + 1u", "'1970-01-01T00:00:00.000001005Z'"),
        ("now() > 'x'", "'1970-01-02T00:00:00Z' > 'x'"),
    ] {
        assert_eq!(reduce_text(text), expected, "{text}");
    }
}

#[test]
fn reduce_field_folds_math_functions() {
    for (text, expected) in [
        ("v + abs(-2)", "v + 2"),
        ("v * pow(2, 3)", "v * 8.000"),
        ("v + floor(1.7)", "v + 1.000"),
        ("v + round(-0.5)", "v + -1.000"),
        ("v + floor('x')", "v + false"),
        ("abs(v)", "abs(v)"),
        ("abs(1, 2)", "abs(1, 2)"),
        ("now()", "now()"),
        ("mean(1)", "mean(1)"),
    ] {
        let expr = parse_expr(text).expect(text);
        assert_eq!(reduce_field(&expr).to_string(), expected, "{text}");
    }
}

#[test]
fn reduce_handles_long_chains() {
    let terms: Vec<String> = (0..5000)
        .map(|n| format!("host = {}", quote_string(&n.to_string())))
        .collect();
    let text = terms.join(" OR ");
    assert_eq!(reduce_text(&text), text);
}
