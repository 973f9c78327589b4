//! Tests `fill(hold, …)`, `time_held()` and `increase()`. The process tests compare them with a model, on real files.

mod dropouts;
mod untidy;

use std::sync::Arc;

use super::memory::MemoryDatabase;
use super::{SECOND, context, rows, run, run_with};
use crate::context::QueryContext;
use crate::expression::value::Value;
use crate::scan_budget::{RepeatedTimes, ScanBudget};

const WEEK_SECS: i64 = 7 * 24 * 3600;

/// Writes values of a field to the series of `m` that has this `id`. The times are in seconds; `now()` is at 60.
fn write(db: &mut MemoryDatabase, id: &str, field: &str, points: &[(i64, Value)]) {
    let tags = vec![("id".to_owned(), id.to_owned())];
    for (seconds, value) in points {
        let fields = [(field.to_owned(), value.clone())];
        db.write("db", "autogen", "m", &tags, &fields, seconds * SECOND);
    }
}

fn floats(points: &[(i64, f64)]) -> Vec<(i64, Value)> {
    points
        .iter()
        .map(|(seconds, value)| (*seconds, Value::Float(*value)))
        .collect()
}

/// A database with the field `v` of the series `a`.
fn sensor(points: &[(i64, f64)]) -> MemoryDatabase {
    let mut db = MemoryDatabase::with_database("db");
    write(&mut db, "a", "v", &floats(points));
    db
}

/// A database with one reading of `v` in each second.
fn meter(readings: impl IntoIterator<Item = Value>) -> MemoryDatabase {
    let mut db = MemoryDatabase::with_database("db");
    write(&mut db, "a", "v", &Vec::from_iter((1..).zip(readings)));
    db
}

#[test]
fn value_from_before_the_range_holds_until_the_next_point() {
    let db = sensor(&[(5, 0.0), (22, 2000.0), (25, 0.0)]);
    let select = "SELECT mean(v), integral(v), min(v), max(v), last(v) FROM m";

    assert_eq!(
        rows(
            &db,
            &format!("{select} WHERE time >= 10s AND time < 30s GROUP BY time(10s) fill(hold, 1m)")
        ),
        "[[10,0,0,0,0,0],[20,600,6000,0,2000,0]]"
    );
    assert_eq!(
        rows(
            &db,
            &format!("{select} WHERE time >= 23s AND time < 25s fill(hold, 1m)")
        ),
        "[[23,2000,4000,2000,2000,2000]]"
    );
}

#[test]
fn value_holds_no_longer_than_the_limit_and_never_past_now() {
    let db = sensor(&[(5, 100.0), (55, 1.0), (65, 9.0)]);

    assert_eq!(
        rows(
            &db,
            "SELECT integral(v) FROM m WHERE time < 80s GROUP BY time(10s) fill(hold, 20s)"
        ),
        "[[0,500],[10,1000],[20,500],[30,null],[40,null],[50,5],[60,null],[70,null]]"
    );
    for (start, expected) in [("25s - 1ns", "[[24,100]]"), ("25s", "")] {
        let text =
            format!("SELECT last(v) FROM m WHERE time >= {start} AND time < 30s fill(hold, 20s)");
        assert_eq!(rows(&db, &text), expected, "{text}");
    }
}

#[test]
fn mean_of_a_value_that_never_changes_is_exactly_that_value() {
    for value in [0.1, 21.3, 19.7, 1e300] {
        let db = sensor(&[(1, value), (4, value), (11, value), (12, value)]);

        assert_eq!(
            rows(&db, "SELECT mean(v) FROM m fill(hold, 1m)"),
            rows(&db, "SELECT last(v) FROM m fill(hold, 1m)")
        );
    }
}

#[test]
fn point_that_fails_the_condition_is_not_counted_but_ends_the_value_before_it() {
    let mut db = sensor(&[(1, 80.0), (2, 2.0), (22, 40.0), (25, 2.0)]);
    write(&mut db, "b", "v", &floats(&[(1, 3.0)]));
    let select =
        "SELECT time_held(v), integral(v), mean(v) FROM m WHERE time >= 10s AND time < 30s";

    assert_eq!(
        rows(
            &db,
            &format!("{select} AND v > 10 GROUP BY time(10s) fill(hold, 1m)")
        ),
        "[[10,0,0,null],[20,3,120,40]]"
    );
    assert_eq!(
        rows(
            &db,
            &format!("{select} AND (v > 10 OR id = 'b') GROUP BY id fill(hold, 1m)")
        ),
        "[[10,3,120,40]] [[10,20,60,3]]"
    );
}

#[test]
fn wildcard_gives_strings_and_booleans_only_to_the_functions_that_take_them() {
    let mut db = sensor(&[(50, 1.0), (51, 3.0)]);
    let text = |text: &str| Value::String(text.to_owned());
    write(
        &mut db,
        "a",
        "mode",
        &[(10, text("heat")), (25, text("idle"))],
    );
    write(&mut db, "a", "running", &[(30, Value::Boolean(true))]);

    assert_eq!(
        rows(
            &db,
            "SELECT time_held(*), last(*), increase(*) FROM m fill(hold, 1m)"
        ),
        r#"[[0,50,30,10,"idle",true,3,2]]"#
    );
    assert_eq!(
        rows(
            &db,
            "SELECT time_held(mode) FROM m WHERE mode = 'heat' AND time >= 20s fill(hold, 1m)"
        ),
        "[[20,5]]"
    );
}

#[test]
fn increase_takes_a_fall_to_under_90_percent_for_a_restart_and_subtracts_other_falls() {
    for (readings, expected) in [
        (vec![100.0, 104.0, 103.5, 110.0, 2.0, 5.0], "[[0,15]]"),
        (vec![100.0, 90.0], "[[0,-10]]"),
        (vec![100.0, 89.0], "[[0,89]]"),
        (vec![500.0, -1.0, 501.0], "[[0,1]]"),
        (vec![549.0, 0.0, 550.0], "[[0,550]]"),
        (vec![549.0], ""),
    ] {
        let db = meter(readings.iter().copied().map(Value::Float));

        assert_eq!(
            rows(&db, "SELECT increase(v) FROM m"),
            expected,
            "{readings:?}"
        );
    }
}

#[test]
fn increase_starts_from_the_last_reading_that_meets_the_condition_however_old() {
    let db = sensor(&[(-9 * WEEK_SECS, 549.0), (5, 0.0), (15, 550.0)]);

    assert_eq!(
        rows(&db, "SELECT increase(v) FROM m WHERE time >= 10s AND v > 0"),
        "[[10,1]]"
    );
}

#[test]
fn reading_at_the_end_of_a_bucket_closes_it_and_a_bucket_without_one_is_empty_or_zero() {
    let db = sensor(&[(10, 270.0), (20, 281.0), (30, 293.0)]);
    let select = "SELECT increase(v) FROM m WHERE time >= 10s AND time < 50s GROUP BY time(10s)";

    assert_eq!(rows(&db, select), "[[10,11],[20,12],[30,null],[40,null]]");
    assert_eq!(
        rows(&db, &format!("{select} fill(hold, 5s)")),
        "[[10,11],[20,12],[30,0],[40,null]]"
    );
    assert_eq!(
        rows(
            &db,
            "SELECT increase(v) FROM m WHERE time >= 20s AND time <= 29999ms"
        ),
        "[[20,12]]"
    );
}

#[test]
fn increase_of_integers_is_exact_and_signed_or_else_an_error_whose_advice_works() {
    let signed = meter([(1 << 62) + 1, (1 << 62) + 4].map(Value::Integer));
    let falling = meter([u64::MAX - 1, u64::MAX - 3].map(Value::Unsigned));
    let huge = meter([0, 1 << 63].map(Value::Unsigned));

    assert_eq!(rows(&signed, "SELECT increase(v) FROM m"), "[[0,3]]");
    assert_eq!(
        rows(&falling, "SELECT x FROM (SELECT increase(v) AS x FROM m)"),
        "[[0,-2]]"
    );
    assert!(rows(&huge, "SELECT increase(v) FROM m").contains("add ::float"));
    assert_eq!(
        rows(&huge, "SELECT log2(increase(v::float)) FROM m"),
        "[[0,63]]"
    );
}

#[test]
fn series_of_a_group_are_followed_separately_and_a_dead_one_is_not_listed() {
    let mut db = sensor(&[(11, 5000.0), (13, 5003.0)]);
    write(&mut db, "b", "v", &floats(&[(2, 20.0), (13, 24.0)]));
    write(&mut db, "dead", "v", &floats(&[(1, 7.0), (2, 8.0)]));
    let range = "WHERE time >= 10s AND time < 20s";

    assert_eq!(
        rows(&db, &format!("SELECT increase(v) FROM m {range}")),
        "[[10,7]]"
    );
    assert_eq!(
        rows(
            &db,
            &format!("SELECT increase(v), count(v) FROM m {range} GROUP BY * fill(0)")
        ),
        "[[10,3,2]] [[10,4,1]]"
    );
    assert_eq!(
        rows(
            &db,
            &format!("SELECT time_held(v), min(v), last(v) FROM m {range} fill(hold, 1m)")
        ),
        "[[10,29,8,5003]]"
    );
}

#[test]
fn results_serve_transformations_limits_and_outer_queries() {
    let db = sensor(&[(5, 10.0), (15, 11.0), (25, 13.0), (35, 17.0)]);
    let buckets = "WHERE time >= 10s AND time < 40s GROUP BY time(10s)";

    for (text, expected) in [
        (
            format!("SELECT cumulative_sum(increase(v)) FROM m {buckets}"),
            "[[10,1],[20,3],[30,7]]",
        ),
        (
            format!("SELECT difference(last(v)) FROM m {buckets} fill(hold, 1m)"),
            "[[10,1],[20,2],[30,4]]",
        ),
        (
            "SELECT mean(v) FROM m WHERE time >= 14s GROUP BY time(1ns) fill(hold, 1m) LIMIT 1".to_owned(),
            "[[14,10]]",
        ),
        // The first bucket of the subquery begins before the outer range.
        (
            "SELECT sum(x) FROM (SELECT increase(v) AS x FROM m GROUP BY time(10s)) WHERE time >= 12s".to_owned(),
            "[[12,7]]",
        ),
    ] {
        assert_eq!(rows(&db, &text), expected, "{text}");
    }
}

#[test]
fn following_subquery_forms_its_buckets_in_the_zone_of_the_outer_buckets() {
    // The days of UTC have 1 and 6, and those of New York have 3 and 4.
    let hours = [(-90, 100.0), (-84, 101.0), (-70, 103.0), (-60, 107.0)];
    let db = sensor(&hours.map(|(hour, value)| (hour * 3600, value)));
    let days = "GROUP BY time(1d) fill(none)";
    let meter = "SELECT increase(v) AS x FROM m";
    let in_new_york = "[[-327600,3],[-241200,4]]";

    for (select, expected) in [
        (format!("sum(x) FROM ({meter}) {days}"), in_new_york),
        (format!("sum(x) FROM ({meter} {days}) {days}"), in_new_york),
        (
            format!("sum(x) FROM (SELECT max(x) AS x FROM ({meter})) {days}"),
            in_new_york,
        ),
        (
            format!("sum(x) FROM ({meter} tz('UTC')) {days}"),
            "[[-414000,1],[-327600,6]]",
        ),
        (
            format!("x FROM ({meter} {days})"),
            "[[-345600,1],[-259200,6]]",
        ),
        (
            format!("sum(x) FROM (SELECT count(v) AS x FROM m) {days}"),
            "[[-414000,2],[-327600,2]]",
        ),
    ] {
        let text = format!("SELECT {select} tz('America/New_York')");

        assert_eq!(rows(&db, &text), expected, "{text}");
    }
}

#[test]
fn in_a_repeat_the_bucket_of_a_first_reading_has_no_increase_even_if_a_value_holds() {
    let mut db = sensor(&[(1, 1.0), (11, 2.0), (21, 3.0), (31, 4.0), (41, 5.0)]);
    write(
        &mut db,
        "b",
        "v",
        &floats(&[(15, 0.0), (30, 70.0), (35, 72.0)]),
    );
    write(&mut db, "c", "v", &floats(&[(42, 10.0), (43, 15.0)]));
    let repeated_times = RepeatedTimes::new([0..10 * SECOND, 10 * SECOND..40 * SECOND]);
    let repeat = QueryContext {
        scan_budget: Arc::new(ScanBudget::for_continuous_query(repeated_times)),
        ..context()
    };

    let result = run_with(
        &db,
        "SELECT increase(v), max(v) FROM m WHERE v > 0 AND time >= 10s AND time < 50s GROUP BY time(10s) fill(hold, 1m)",
        &repeat,
    );

    assert!(
        result.contains("[[10,1,2],[20,null,3],[30,3,72],[40,6,72]]"),
        "{result}"
    );
}

#[test]
fn refusals_that_need_the_schema_name_the_obstacle_even_if_the_range_lacks_the_field() {
    let mut db = sensor(&[(1, 1.0)]);
    let phase = [(-9 * WEEK_SECS, Value::String("heat".to_owned()))];
    write(&mut db, "a", "phase", &phase);

    for (text, part) in [
        (
            "SELECT increase(v) FROM m WHERE phase = 'heat'",
            "condition on the field \\\"phase",
        ),
        (
            "SELECT increase(v) FROM m WHERE phase != 'heat' AND time >= 0s fill(hold, 1s)",
            "condition on the field \\\"phase",
        ),
        (
            "SELECT increase(v), last(phase) FROM m WHERE v > 0",
            "condition on the field \\\"v",
        ),
        (
            "SELECT increase(phase) FROM m WHERE time >= 0s",
            "increase() needs numbers",
        ),
        (
            "SELECT max(phase) FROM m fill(hold, 1s)",
            "max() needs numbers",
        ),
        ("SELECT increase(v) FROM m, /m/", "twice"),
    ] {
        let result = rows(&db, text);

        assert!(result.contains(part), "{text}: {result}");
    }
}

#[test]
fn buckets_count_towards_the_memory_limit_but_points_do_not() {
    let points: Vec<(i64, f64)> = (-3000..0).map(|seconds| (seconds, 1.0)).collect();
    let db = sensor(&points);
    let small = || QueryContext {
        max_memory_bytes: 16 << 10,
        ..context()
    };

    let one_bucket = run_with(&db, "SELECT integral(v) FROM m fill(hold, 1s)", &small());
    let endless = run_with(
        &db,
        "SELECT integral(v) FROM m GROUP BY time(1ns) fill(hold, 1s)",
        &small(),
    );

    assert!(one_bucket.contains("[[0,3000]]"), "{one_bucket}");
    assert!(endless.contains("query.memory_max_mb"), "{endless}");
}

#[test]
fn explain_shows_that_all_functions_share_one_scan_of_rows_and_one_of_earlier_points() {
    let db = sensor(&[(1, 1.0)]);

    let plan = run(
        &db,
        "EXPLAIN SELECT mean(v), max(v), time_held(v) FROM m WHERE id = 'a' AND v > 0 AND time >= 30s fill(hold, 10s)",
    );

    let expected = [
        ("SCAN db.autogen.m", 2),
        ("filter: id::tag = 'a'\"", 2),
        ("group by: id", 2),
        ("output: last(v)", 1),
        ("output: raw points (v)", 1),
        (
            "1970-01-01T00:00:20.000000001Z to 1970-01-01T00:00:29.999999999Z",
            1,
        ),
    ];
    for (part, count) in expected {
        assert_eq!(plan.matches(part).count(), count, "{part} in {plan}");
    }
}
