//! Rules of InfluxDB that the recorded cases do not cover, from the source and the tests of its Flux library.

use flux::{Dialect, Options};

use crate::memory::{MemoryStorage, NOW_NS};

const READ: &str = r#"from(bucket: "corpus") |> range(start: -1h)
    |> filter(fn: (r) => r._measurement == "mem" and r._field == "used_percent" and r.host == "beta")"#;

/// The rows of a result, without `result` and `table`.
fn rows(script: &str) -> Vec<String> {
    let chunks =
        MemoryStorage::with_corpus().chunks(script, &Options::new(NOW_NS), &Dialect::default());
    let text = chunks.unwrap().concat();
    text.lines()
        .skip(1)
        .filter_map(|line| line.splitn(4, ',').nth(3).map(str::to_string))
        .collect()
}

#[test]
fn fill_with_the_previous_value_passes_on_a_table_without_the_column() {
    assert_eq!(
        rows(&format!(
            r#"{READ} |> fill(column: "absent", usePrevious: true)"#
        )),
        rows(READ)
    );
}

#[test]
fn range_outside_the_range_of_a_table_gives_it_its_own_bounds() {
    assert_eq!(
        rows(&format!(
            r#"{READ} |> range(start: -3h, stop: -2h) |> count() |> keep(columns: ["_start", "_stop", "_value"])"#
        )),
        ["2024-10-28T09:00:00Z,2024-10-28T10:00:00Z,0"]
    );
}

#[test]
fn location_is_utc_unless_the_option_is_set() {
    let zone = |option: &str| {
        rows(&format!(
            "import \"array\"\nimport \"timezone\"\n{option}\narray.from(rows: [{{zone: location.zone}}])"
        ))
    };
    assert_eq!(zone(""), ["UTC"]);
    assert_eq!(
        zone(r#"option location = timezone.location(name: "Asia/Tokyo")"#),
        ["Asia/Tokyo"]
    );
}

#[test]
fn function_is_found_under_its_other_path() {
    assert_eq!(
        rows(&format!("import \"influxdata/influxdb\"\ninfluxdb.{READ}")),
        rows(READ)
    );
    assert_eq!(
        rows("import \"experimental/array\"\narray.from(rows: [{a: 1}])"),
        ["1"]
    );
    let write = format!("import \"influxdata/influxdb\"\n{READ} |> influxdb.to(bucket: \"b\")");
    assert!(flux::may_write(&flux_syntax::parse(&write).unwrap()));
}

#[test]
fn join_takes_its_tables_from_a_pipe() {
    let streams = format!("a = {READ}\nb = {READ}\n");
    assert_eq!(
        rows(&format!(r#"{streams}{{a, b}} |> join(on: ["_time"])"#)),
        rows(&format!(
            r#"{streams}join(tables: {{a, b}}, on: ["_time"])"#
        ))
    );
}

#[test]
fn math_fails_for_a_computed_null_unless_it_is_guarded() {
    let script = |value: &str| {
        format!(
            "import \"math\"\n{READ} |> aggregateWindow(every: 10m, fn: mean) |> map(fn: (r) => ({{x: {value}}}))"
        )
    };
    for value in ["math.round(x: r._value * 10.0)", "math.abs(x: r.absent)"] {
        let error = MemoryStorage::with_corpus()
            .error(&script(value))
            .to_string();
        assert!(error.contains("test the row with exists"), "{error}");
    }
    assert_eq!(
        rows(&script("math.round(x: r._value)")),
        ["69", "40", "", "", "38", "31"]
    );
    assert_eq!(
        rows(&script(
            "if exists r._value then math.round(x: r._value * 10.0) else 0.0"
        )),
        ["690", "403", "0", "0", "376", "310"]
    );
}

#[test]
fn name_from_a_dashboard_or_another_language_gets_advice() {
    for (tail, wanted) in [
        (
            "aggregateWindow(every: v.windowPeriod, fn: mean)",
            "option v",
        ),
        ("filter(fn: (r) => r._value != null)", "exists"),
    ] {
        let error = MemoryStorage::with_corpus().error(&format!("{READ} |> {tail}"));
        assert!(error.to_string().contains(wanted), "{error}");
    }
}

#[test]
fn join_orders_rows_by_its_columns_in_the_order_of_their_names() {
    let script = r#"import "array"
        side = () => array.from(rows: [{a: 2, b: 1}, {a: 1, b: 2}])
        join(tables: {x: side(), y: side()}, on: ["b", "a"])"#;
    assert_eq!(rows(script), ["1,2", "2,1"]);
}

#[test]
fn function_of_a_row_may_use_the_plus_sign() {
    let script = r#"import "array"
        array.from(rows: [{a: 2}, {a: -2}]) |> map(fn: (r) => ({a: if r.a > 0 then +1 else -1}))"#;
    assert_eq!(rows(script), ["1", "-1"]);
}

#[test]
fn only_the_first_comma_of_an_array_or_of_parameters_is_needed() {
    let script = r#"import "array"
import "dict"
f = (a, b c=4 d=5) => a + b + c + d
array.from(rows: [{n: 1}, {n: f(a: 1, b: 2)} {n: dict.get(dict: ["a": 1, "b": 2 "c": 3], key: "c", default: 0)}])"#;
    assert_eq!(rows(script), ["1", "12", "3"]);
    for wrong in [
        "[1 2]",
        "(a b) => a",
        "{a: 1, b: 2 c: 3}",
        "f(a: 1, b: 2 c: 3)",
    ] {
        assert!(flux_syntax::parse(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn integral_continues_from_one_series_of_a_group_into_the_next() {
    let line = |(series, second, value): (&str, i64, i64)| {
        format!("m,s={series} v={value} {}\n", second * 1_000_000_000)
    };
    let points = [("a", 0, 1), ("a", 40, 1), ("b", 30, 3), ("b", 60, 3)];
    let storage = MemoryStorage::with_points(&points.map(line).concat());
    let run = |steps: &str| {
        let script = format!(
            r#"from(bucket: "corpus") |> range(start: 0, stop: 100) |> {steps} |> integral() |> keep(columns: ["_value"])"#
        );
        storage
            .answer(&script, &Options::new(NOW_NS))
            .map(|tables| tables[0].rows.concat())
    };
    for steps in [
        "group()",
        "group() |> map(fn: (r) => ({r with _value: r._value * 1.0})) |> filter(fn: (r) => r._value > 0)",
        r#"drop(columns: ["s"])"#,
        "group() |> window(every: 1h)",
    ] {
        // 40 forwards at 1, 10 back at 2, and 30 forwards at 3.
        assert_eq!(run(steps).unwrap(), ["110"], "{steps}");
    }
    assert!(
        run("group() |> sort(desc: true)")
            .unwrap_err()
            .contains("out of order")
    );
}
