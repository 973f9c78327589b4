use super::VaryingColumns;

const SUMS: &str = "aggregateWindow(every: 1h, fn: sum)";
const AT_START: &str = r#"duplicate(column: "_start", as: "_time")"#;
const LEVEL: &str = r#"map(fn: (r) => ({r with level: if r._value > 1.0 then "high" else "low"}))"#;
const PIVOT: &str = r#"pivot(rowKey: ["_time"], columnKey: ["_field"], valueColumn: "_value")"#;

/// The points have the tags `host` and `level`.
fn moves_points(definitions: &str, steps: &str) -> bool {
    let script = format!(
        r#"{definitions}
        from(bucket: "raw") |> range(start: -1h) |> {steps} |> to(bucket: "archive")"#
    );
    assert!(flux_syntax::parse(&script).is_ok(), "{script}");
    VaryingColumns::find(&script).may_move_points(["host", "level"].into_iter())
}

#[test]
fn points_stay_in_place_if_their_times_come_from_points_windows_or_now_and_no_tag_from_a_value() {
    let peak = "peak = (tables=<-) => tables |> max()";
    let limit = r#"limit = from(bucket: "raw") |> range(start: -1h) |> last() |> findRecord(fn: (key) => true, idx: 0)"#;
    for (definitions, steps) in [
        ("", "filter(fn: (r) => r._value > 0)".to_string()),
        ("", LEVEL.to_string()),
        ("", SUMS.to_string()),
        (
            "",
            format!(
                "{SUMS} |> map(fn: (r) => if r._value < 0.0 then {{r with _value: 0.0}} else r)"
            ),
        ),
        (
            "",
            format!(
                r#"{SUMS} |> rename(fn: (column) => if column == "h" then "host" else column)"#
            ),
        ),
        (
            "",
            format!(
                r#"{SUMS} |> {PIVOT} |> map(fn: (r) => ({{r with _measurement: "power_" + r.host}}))"#
            ),
        ),
        ("", "aggregateWindow(every: 1h, fn: max)".to_string()),
        ("", format!("max() |> {AT_START}")),
        (
            "",
            "last() |> map(fn: (r) => ({r with _time: now(), _value: r._value * 2.0}))".to_string(),
        ),
        (
            "",
            format!(r#"{SUMS} |> map(fn: (r) => ({{r with host: "host " + r.host}}))"#),
        ),
        (
            "",
            format!(
                "{SUMS} |> {PIVOT} |> map(fn: (r) => ({{_time: r._time, host: r.host, watts: r.u * r.i}}))"
            ),
        ),
        (
            "",
            format!(r#"group(columns: ["host", "level"]) |> max() |> {AT_START}"#),
        ),
        (
            "",
            format!(
                "reduce(identity: {{_value: 0.0}}, fn: (r, accumulator) => ({{_value: r._value}})) |> {AT_START}"
            ),
        ),
        (peak, format!("peak() |> {AT_START}")),
        (
            limit,
            format!("filter(fn: (r) => r._value < limit._value) |> {SUMS}"),
        ),
    ] {
        assert!(!moves_points(definitions, &steps), "{steps}");
    }
}

#[test]
fn points_may_move_if_a_value_decides_their_time_or_a_tag() {
    let peak = "peak = (tables=<-) => tables |> max()";
    let rate = r#"rate = (r) => if r._value > 1.0 then "high" else "low""#;
    let newest = r#"newest = from(bucket: "raw") |> range(start: -1h) |> last() |> findRecord(fn: (key) => true, idx: 0)"#;
    for (definitions, steps) in [
        ("", "max()".to_string()),
        (
            "",
            format!(
                r#"{SUMS} |> map(fn: (r) => if r._value > 1.0 then {{r with level: "high"}} else r)"#
            ),
        ),
        ("", format!("{SUMS} |> top(n: 1)")),
        ("", format!("{SUMS} |> {LEVEL}")),
        (
            "",
            format!(r#"{SUMS} |> toString() |> rename(columns: {{_value: "level"}})"#),
        ),
        (
            "",
            format!(
                "{SUMS} |> {PIVOT} |> map(fn: (r) => ({{r with level: string(v: r.u > 1.0)}}))"
            ),
        ),
        (
            "",
            format!("{SUMS} |> map(fn: (r) => ({{r with _field: string(v: r._value)}}))"),
        ),
        ("", format!("group() |> max() |> {AT_START}")),
        (
            "",
            "group() |> aggregateWindow(every: 1h, fn: max)".to_string(),
        ),
        (
            "",
            "reduce(identity: {_time: now()}, fn: (r, accumulator) => ({_time: r._time}))"
                .to_string(),
        ),
        (peak, "peak()".to_string()),
        (
            rate,
            format!("{SUMS} |> map(fn: (r) => ({{r with level: rate(r: r)}}))"),
        ),
        (
            newest,
            "sum() |> map(fn: (r) => ({r with _time: newest._time}))".to_string(),
        ),
        (
            r#"import "system""#,
            "sum() |> map(fn: (r) => ({r with _time: system.time()}))".to_string(),
        ),
    ] {
        assert!(moves_points(definitions, &steps), "{steps}");
    }
}

#[test]
fn streams_are_followed_through_variables_and_unions() {
    for (second, moves) in [(SUMS, false), ("last()", true)] {
        let script = format!(
            r#"raw = from(bucket: "raw") |> range(start: -1h)
            union(tables: [raw |> {SUMS}, raw |> {second}]) |> to(bucket: "archive")"#
        );
        assert_eq!(
            VaryingColumns::find(&script).may_move_points([].into_iter()),
            moves
        );
    }
}

#[test]
fn functions_that_double_their_calls_are_given_up_on() {
    let functions: Vec<String> = (1..60)
        .map(|n| format!("f{n} = (tables=<-) => tables |> f{0}() |> f{0}()", n - 1))
        .collect();
    assert!(moves_points(
        &format!("f0 = (tables=<-) => tables\n{}", functions.join("\n")),
        "f59()"
    ));
}
