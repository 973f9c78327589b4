//! The rules for the order of columns, in cases that the recorded answers lack. Each holds with and without optimization.

use flux::{Dialect, Options};

use crate::memory::{MemoryStorage, NOW_NS};

const PRELUDE: &str = r#"import "influxdata/influxdb/monitor"
    import "math"
    factor = 2.0
    from(bucket: "corpus") |> range(start: -1h)"#;

fn result_lines(steps: &str) -> Vec<String> {
    let points = format!(
        "m,room=7 v=1.5 {}\nm,room=7 v=2.5 {}\n",
        NOW_NS - 2,
        NOW_NS - 1
    );
    let storage = MemoryStorage::with_points(&points);

    let [optimized, plain] = [true, false].map(|optimize| {
        let options = Options {
            optimize,
            ..Options::new(NOW_NS)
        };
        let chunks = storage.chunks(
            &format!("{PRELUDE} |> {steps}"),
            &options,
            &Dialect::default(),
        );
        chunks.unwrap().concat()
    });
    assert_eq!(optimized, plain, "{steps}");

    optimized
        .lines()
        .filter_map(|line| Some(line.splitn(4, ',').nth(3)?.to_string()))
        .collect()
}

/// Each line of `cases` has the steps, `=>`, and the expected header.
#[track_caller]
fn assert_headers(cases: &str) {
    for case in cases.lines() {
        let (steps, header) = case.rsplit_once(" => ").unwrap();
        assert_eq!(result_lines(steps)[0], header, "{steps}");
    }
}

#[test]
fn aggregate_precedes_the_tags_only_if_the_storage_of_influxdb_computes_it() {
    assert_headers(
        r#"mean() => _start,_stop,_value,_field,_measurement,room
        window(every: 1h) |> sum() => _start,_stop,_value,_field,_measurement,room
        window(every: 1h, offset: -1m) |> sum() => _start,_stop,_field,_measurement,room,_value
        window(every: 1h, period: 2h) |> sum() => _start,_stop,_field,_measurement,room,_value
        filter(fn: (r) => contains(value: r.room, set: ["7"])) |> sum() => _start,_stop,_field,_measurement,room,_value
        stddev() => _start,_stop,_field,_measurement,room,_value
        group(columns: ["room"]) |> sum() => _start,_stop,_value,room
        group(columns: ["room"]) |> mean() => _start,_stop,room,_value
        group(columns: ["room"]) |> window(every: 1h) |> sum() => _start,_stop,room,_value"#,
    );
}

#[test]
fn aggregate_behind_a_grouped_scan_has_its_key_in_the_listed_order() {
    assert_headers(
        r#"group(columns: ["room", "absent", "_field"]) |> count() => _start,_stop,_value,room,absent,_field
        group(columns: ["room", "_stop", "_field"]) |> mean() => _start,_stop,room,_field,_value
        group(columns: ["room", "_field"]) |> integral() => _start,_stop,room,_field,_value
        group(columns: ["room", "_field"]) |> aggregateWindow(every: 1h, fn: mean) => _time,_start,_stop,room,_field,_value
        toFloat() |> group(columns: ["room", "_field"]) |> mean() => _field,room,_value"#,
    );
}

#[test]
fn window_sums_append_the_bounds_that_the_key_lacked_and_other_functions_do_not() {
    assert_headers(
        r#"toFloat() |> group(columns: ["room"]) |> aggregateWindow(every: 1h, fn: sum) => _time,room,_start,_stop,_value
        toFloat() |> group(columns: ["room"]) |> aggregateWindow(every: 1h, fn: median) => _start,_stop,room,_value,_time
        toFloat() |> group(columns: ["room"]) |> aggregateWindow(every: inf, fn: sum) => _start,_stop,room,_value,_time"#,
    );
}

#[test]
fn map_within_aggregate_window_leaves_the_time_of_an_aggregate_last() {
    let windows = |function: &str, value: &str| {
        format!(
            "aggregateWindow(every: 1h, fn: (tables=<-, column) =>
                tables |> {function}() |> map(fn: (r) => ({{r with _value: {value}}})))"
        )
    };

    for (function, value, header) in [
        (
            "mean",
            "r._value * 2.0",
            "_start,_stop,_value,_field,_measurement,room,_time",
        ),
        (
            "mean",
            "r._value * factor",
            "_field,_measurement,_start,_stop,_value,room,_time",
        ),
        (
            "max",
            "r._value * factor",
            "_field,_measurement,_start,_stop,_time,_value,room",
        ),
    ] {
        assert_eq!(
            result_lines(&windows(function, value))[0],
            header,
            "{value}"
        );
    }
}

#[test]
fn map_sorts_the_columns_unless_its_function_is_simple() {
    let header = |value: &str| {
        result_lines(&format!("map(fn: (r) => ({{b: {value}, a: 1}}))")).swap_remove(0)
    };

    for simple in [
        "-r._value * 2.0",
        r#"r["room"] + "x""#,
        "if exists r.room and true then float(v: r.room) else 0.0",
        "r._time > 2024-01-01T00:00:00Z",
    ] {
        assert_eq!(header(simple), "b,a", "{simple}");
    }
    for other in [
        "factor",
        "math.pi",
        "r.room =~ /7/",
        "exists 1h",
        r#""${r.room}""#,
        "int(v: r._value)",
        "{c: 1}.c",
    ] {
        assert_eq!(header(other), "a,b", "{other}");
    }
}

#[test]
fn state_changes_put_the_level_last() {
    assert_headers(
        r#"map(fn: (r) => ({r with _level: if r._value > 2.0 then "crit" else "ok"})) |> monitor.stateChangesOnly() => _field,_measurement,_start,_stop,_time,_value,room,_level"#,
    );
}

#[test]
fn null_and_true_is_null_only_in_a_simple_function() {
    let first_row = |right: &str| {
        let steps = format!(
            r#"aggregateWindow(every: 30m, fn: mean) |> map(fn: (r) => ({{a: "x", b: r._value > 0.0 and {right}}}))"#
        );
        result_lines(&steps).swap_remove(1)
    };

    assert_eq!(first_row("2.0 > 1.0"), "x,");
    assert_eq!(first_row("factor > 1.0"), "x,false");
}
