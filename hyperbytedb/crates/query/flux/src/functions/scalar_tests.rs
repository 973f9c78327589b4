//! Calls the scalar packages through whole scripts. InfluxDB implements them with Go's packages `strings`, `regexp` and
//! `math`, so `scalars.tsv` has random calls with the results that Go gave.

use crate::{
    Access, Aggregate, Bucket, BucketRef, Budget, Dialect, ErrorKind, Options, Points, Read,
    Result, SeriesStream, Storage, compile,
};

const PRELUDE: &str = r#"import "array" import "date" import "dict" import "math" import "regexp" import "strings"
    parts = (a) => "${length(arr: a)}:${strings.joinStr(arr: a, v: "|")}""#;

/// The scripts use no bucket.
struct NoNode;

#[rustfmt::skip]
impl Storage for NoNode {
    fn authorize(&self, _: &BucketRef, _: Access) -> Result<()> { unreachable!() }
    fn buckets(&self) -> Result<Vec<Bucket>> { unreachable!() }
    fn snapshot(&self, _: &Read) -> Result<crate::Snapshot> { unreachable!() }
    fn read(&self, _: &Read) -> Result<SeriesStream<'_>> { unreachable!() }
    fn aggregate(&self, _: &Read, _: &Aggregate) -> Result<Option<SeriesStream<'_>>> { unreachable!() }
    fn tag_keys(&self, _: &Read) -> Result<Vec<String>> { unreachable!() }
    fn tag_values(&self, _: &Read, _: &str) -> Result<Vec<String>> { unreachable!() }
    fn write(&self, _: &BucketRef, _: &[Points]) -> Result<()> { unreachable!() }
}

#[rustfmt::skip]
impl Budget for NoNode {
    fn check(&self) -> Result<()> { Ok(()) }
    fn memory(&self) -> std::sync::Arc<dyn crate::MemoryLimit> { std::sync::Arc::new(NoNode) }
}

#[rustfmt::skip]
impl crate::MemoryLimit for NoNode {
    fn reserve(&self, _: usize) -> Result<()> { Ok(()) }
    fn release(&self, _: usize) {}
}

/// The CSV cell of an expression's value.
fn evaluate(expression: &str) -> Result<String> {
    let plan = compile(
        &format!("{PRELUDE} array.from(rows: [{{v: {expression}}}])"),
        &Options::new(0),
    )?;
    let mut csv = Vec::new();
    plan.write_csv(&NoNode, &NoNode, &Dialect::default(), &mut |chunk| {
        csv.extend(chunk);
        Ok(())
    })?;
    let csv = String::from_utf8(csv).unwrap();
    Ok(csv
        .split_once(",_result,0,")
        .unwrap()
        .1
        .trim_end_matches(['\r', '\n'])
        .to_string())
}

#[test]
fn scalar_functions_give_the_results_of_go() {
    for line in include_str!("scalars.tsv").lines() {
        let (call, expected) = line.split_once('\t').unwrap();
        let found = evaluate(call).unwrap_or_else(|error| panic!("{call}: {error}"));
        if let Ok(expected) = expected.parse::<f64>() {
            let found: f64 = found.parse().unwrap();
            let is_same =
                found.to_bits() == expected.to_bits() || (found.is_nan() && expected.is_nan());
            assert!(
                is_same || (found / expected - 1.0).abs() < 1e-9,
                "{line}: {found}"
            );
        } else {
            assert_eq!(found, evaluate(expected).unwrap(), "{line}");
        }
    }
}

#[test]
fn scalar_functions_that_no_recording_covers_give_their_values() {
    for (call, expected) in [
        ("string(v: date.scale(d: 1mo2h, n: -3))", "-3mo6h"),
        (
            "date.microsecond(t: 2020-01-01T00:00:00.123456789Z)",
            "123456",
        ),
        (
            "date.weekDay(t: 2024-10-26) == date.Saturday and date.month(t: 2024-10-26) == date.October",
            "true",
        ),
        (
            "dict.get(dict: dict.fromList(pairs: [{key: 1, value: 2}, {key: 1, value: 3}]), key: 1, default: 0)",
            "3",
        ),
        (
            "dict.get(dict: dict.remove(dict: [1: 5, 2: 5], key: 1), key: 1, default: 0)",
            "0",
        ),
        (
            "dict.get(dict: dict.remove(dict: [1: 5, 2: 5], key: 1), key: 2, default: 0)",
            "5",
        ),
        ("math.float64frombits(b: math.float64bits(f: -2.5))", "-2.5"),
        ("regexp.findStringIndex(r: /b+/, v: \"ébbc\")[1]", "4"),
        ("regexp.getString(r: /a\\/\\d/)", "a/\\d"),
    ] {
        assert_eq!(evaluate(call).unwrap(), expected, "{call}");
    }
}

#[test]
fn scalar_functions_refuse_to_build_a_huge_value() {
    let long = "strings.repeat(v: \"a\", i: 1000000)";
    for call in [
        "strings.repeat(v: \"ab\", i: math.maxint)".to_string(),
        format!("strings.replaceAll(v: {long}, t: \"\", u: {long})"),
        format!("strings.joinStr(arr: strings.splitN(v: {long}, t: \"\", i: 1000), v: {long})"),
        format!("regexp.replaceAllString(r: /a/, v: \"aaaaaaaaaaaaaaaaaaaa\", t: {long})"),
    ] {
        assert_eq!(
            evaluate(&call).unwrap_err().kind(),
            ErrorKind::Limit,
            "{call}"
        );
    }
}
