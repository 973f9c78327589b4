//! Integers never wrap around.

use super::{cells, error};

const SIGNED: &str = "array.from(rows: [{_value: math.minint}, {_value: math.maxint}])";
const UNSIGNED: &str = "array.from(rows: [{_value: uint(v: 1000)}, {_value: math.maxuint}])";

#[test]
fn overflow_fails_and_its_advice_works() {
    let map = |value: &str| format!("map(fn: (r) => ({{_value: {value}}}))");
    for (source, step) in [
        (SIGNED, map("r._value + r._value")),
        (SIGNED, map("r._value * r._value")),
        (SIGNED, map("-r._value")),
        (
            SIGNED,
            "filter(fn: (r) => r._value + r._value > 0)".to_owned(),
        ),
        (SIGNED, "difference()".to_owned()),
        (SIGNED, "difference(nonNegative: true)".to_owned()),
        (SIGNED, "spread()".to_owned()),
        (UNSIGNED, map("r._value + r._value")),
        (UNSIGNED, map("r._value * r._value")),
        (UNSIGNED, map("r._value / r._value - r._value")),
        (UNSIGNED, "difference()".to_owned()),
    ] {
        let error = error(&format!("{source} |> {step}")).to_string();
        assert!(
            error.contains("convert the integers first, with toFloat()"),
            "{step}: {error}"
        );

        let advised = cells(&format!("{source} |> toFloat() |> {step}"), "_value");
        assert!(!advised.is_empty(), "{step}");
    }

    let quotient = error("x = math.minint / -1").to_string();
    assert!(
        quotient.contains("the result of / does not fit"),
        "{quotient}"
    );
}

#[test]
fn negative_difference_of_unsigned_values_advises_int_which_is_exact() {
    let script = |to: &str| {
        format!(
            "array.from(rows: [{{a: 2020-01-01T00:00:00.000000001Z, b: 2021-01-01T00:00:00Z}}])
            |> map(fn: (r) => ({{x: {to}(v: r.a) - {to}(v: r.b)}}))"
        )
    };

    let error = error(&script("uint")).to_string();
    assert!(error.contains("as in int(v: a) - int(v: b)"), "{error}");
    assert_eq!(cells(&script("int"), "x"), "-31622399999999999");
}

#[test]
fn null_and_branch_that_is_not_taken_never_overflow() {
    let rows = "array.from(rows: [{rx: uint(v: 1000), tx: uint(v: 1500)}, {rx: uint(v: 9), tx: uint(v: 2)}])";
    for (steps, expected) in [
        (
            "map(fn: (r) => ({x: if r.rx > r.tx then r.rx - r.tx else r.tx - r.rx}))",
            "500 7",
        ),
        (
            "filter(fn: (r) => r.rx > r.tx and r.rx - r.tx > 5) |> map(fn: (r) => ({x: r.rx}))",
            "9",
        ),
        (
            r#"map(fn: (r) => ({r with rx: if r.rx > r.tx then r.rx else debug.null(type: "uint")}))
            |> map(fn: (r) => ({x: r.rx - r.tx}))"#,
            " 7",
        ),
    ] {
        assert_eq!(
            cells(&format!("{rows} |> {steps}"), "x"),
            expected,
            "{steps}"
        );
    }
}
