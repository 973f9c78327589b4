//! Tests bare subqueries, which merge series, and conditions on other fields than that of the functions.

use super::{WEEK_SECS, floats, rows, sensor, write};
use crate::expression::value::Value;
use crate::tests::run;

#[test]
fn bare_subquery_merges_the_series_that_differ_in_a_dropped_tag_and_the_largest_value_wins_a_tie() {
    let mut db = sensor(&[(1, 100.0), (12, 104.0), (14, 105.0), (16, 110.0)]);
    write(
        &mut db,
        "b",
        "v",
        &floats(&[(5, 101.0), (12, 50.0), (14, 107.0)]),
    );
    write(&mut db, "b", "dropped", &floats(&[(11, 1.0), (12, 2.0)]));
    let merged = "FROM (SELECT v FROM m) WHERE time >= 10s AND time < 20s";

    for batch_rows in [1, 2, 7] {
        db.batch_rows = batch_rows;

        assert_eq!(
            rows(&db, &format!("SELECT increase(*) {merged} GROUP BY *")),
            "[[10,9]]"
        );
        assert_eq!(
            rows(
                &db,
                &format!("SELECT integral(v), min(v), time_held(v) {merged} fill(hold, 1m)")
            ),
            "[[10,1064,101,10]]"
        );
    }
    assert_eq!(
        run(
            &db,
            "SELECT increase(v) FROM (SELECT v FROM m GROUP BY id) GROUP BY *"
        ),
        run(&db, "SELECT increase(v) FROM m GROUP BY id")
    );
}

#[test]
fn tag_that_a_bare_subquery_drops_cannot_be_used_from_further_out() {
    let db = sensor(&[(1, 1.0), (2, 3.0)]);
    let merged = "(SELECT increase(v) AS x FROM (SELECT v FROM m))";

    assert_eq!(
        rows(&db, &format!("SELECT sum(x) FROM {merged} GROUP BY *")),
        "[[0,2]]"
    );
    for text in [
        format!("SELECT sum(x) FROM {merged} GROUP BY id"),
        format!("SELECT sum(x) FROM (SELECT x FROM {merged}) GROUP BY id"),
        format!("SELECT top(x, id, 1) FROM {merged}"),
        "SELECT increase(v) FROM (SELECT v, id FROM m)".to_owned(),
    ] {
        let result = rows(&db, &text);

        assert!(result.contains("the tag \\\"id"), "{text}: {result}");
    }
}

fn texts(points: &[(i64, &str)]) -> Vec<(i64, Value)> {
    points
        .iter()
        .map(|(seconds, text)| (*seconds, Value::String((*text).to_owned())))
        .collect()
}

#[test]
fn condition_on_another_field_tests_the_value_that_holds_in_the_same_series() {
    let mut db = sensor(&[(9, 500.0), (15, 3000.0), (17, 2000.0)]);
    let modes = [
        (7, "water"),
        (12, "heat"),
        (16, "water"),
        (19, "heat"),
        (25, "water"),
    ];
    write(&mut db, "a", "mode", &texts(&modes));
    write(&mut db, "without a mode", "v", &floats(&[(11, 1.0)]));

    for batch_rows in [1, 7] {
        db.batch_rows = batch_rows;

        assert_eq!(
            rows(
                &db,
                "SELECT integral(v), last(v), time_held(mode) FROM m WHERE mode = 'water' AND time >= 10s AND time < 40s \
                 GROUP BY time(10s) fill(hold, 10s)"
            ),
            // The mode at 25 does not renew the value from 17.
            "[[10,8000,2000,5],[20,4000,2000,5],[30,null,null,5]]"
        );
    }
}

#[test]
fn nothing_holds_while_a_field_of_the_condition_has_no_value() {
    let mut db = sensor(&[(1, 1.0), (11, 1.0), (21, 1.0), (31, 1.0)]);
    write(&mut db, "a", "mode", &texts(&[(14, "heat")]));
    write(&mut db, "a", "old", &texts(&[(-9 * WEEK_SECS, "heat")]));

    for (condition, expected) in [
        ("mode != 'water'", "[[0,null],[10,6],[20,4],[30,null]]"),
        (
            "mode = 'water' OR v > 0",
            "[[0,null],[10,6],[20,4],[30,null]]",
        ),
        ("mode = 'water'", "[[0,null],[10,0],[20,0],[30,null]]"),
        ("old != 'water'", ""),
        ("old = 'water' OR v > 0", ""),
    ] {
        let text = format!(
            "SELECT time_held(v) FROM m WHERE ({condition}) AND time >= 0s AND time < 40s GROUP BY time(10s) fill(hold, 10s)"
        );

        assert_eq!(rows(&db, &text), expected, "{text}");
    }
}

#[test]
fn long_text_in_a_condition_holds_across_the_slices_of_a_block() {
    let mut db = sensor(&[(2, 1.0), (3, 2.0), (4, 3.0), (5, 4.0), (7, 5.0)]);
    let long = "x".repeat(400_000);
    write(&mut db, "a", "mode", &texts(&[(1, &long), (6, "off")]));

    assert_eq!(
        rows(
            &db,
            "SELECT integral(v) FROM m WHERE mode != 'off' fill(hold, 1m)"
        ),
        "[[0,10]]"
    );
}
