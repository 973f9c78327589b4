//! Tests what a subquery's transformation contributes from outside the range of the outer statement.

use super::memory::MemoryDatabase;
use super::{SECOND, run};
use crate::expression::value::Value;

const RANGE: &str = "WHERE time >= 20s AND time < 40s";

/// Checks the rows of a statement over a meter that reads 0, 1, 4, 9 and so on, every five seconds. Its changes at 20,
/// 25, 30 and 35 seconds are 7, 9, 11 and 13.
#[track_caller]
fn assert_rows(text: &str, expected: &str) {
    let mut db = MemoryDatabase::with_database("db");
    for step in 0..12 {
        let fields = [("v".to_owned(), Value::Integer(step * step))];
        db.write(
            "db",
            "autogen",
            "m",
            &Vec::new(),
            &fields,
            5 * step * SECOND,
        );
    }

    let result = run(&db, text);
    assert!(
        result.ends_with(&format!("\"values\":{expected}}}]")),
        "{text}: {result}"
    );
}

#[test]
fn transformation_of_raw_points_adds_no_bucket_before_the_outer_range() {
    for (call, expected) in [
        ("non_negative_difference(v)", "[[20,16],[30,24]]"),
        ("derivative(v, 5s)", "[[20,16],[30,24]]"),
        ("elapsed(v, 1s)", "[[20,10],[30,10]]"),
        ("moving_average(v, 2)", "[[20,33],[30,73]]"),
        ("difference(difference(v))", "[[20,4],[30,4]]"),
        ("cumulative_sum(difference(v))", "[[20,23],[30,67]]"),
    ] {
        let text =
            format!("SELECT sum(x) FROM (SELECT {call} AS x FROM m) {RANGE} GROUP BY time(10s)");
        assert_rows(&text, expected);
    }
}

#[test]
fn first_bucket_counts_only_the_changes_inside_the_outer_range() {
    let select = "SELECT sum(x) FROM (SELECT difference(v) AS x FROM m)";

    assert_rows(
        &format!("{select} WHERE time >= 25s AND time < 40s GROUP BY time(10s)"),
        "[[20,9],[30,24]]",
    );
}

#[test]
fn descending_statement_gets_no_bucket_after_the_outer_range() {
    let select = "SELECT count(x) FROM (SELECT difference(v) AS x FROM m)";

    assert_rows(
        &format!("{select} {RANGE} GROUP BY time(10s) ORDER BY time DESC"),
        "[[30,2],[20,2]]",
    );
}

#[test]
fn limit_of_the_subquery_counts_only_rows_inside_the_outer_range() {
    assert_rows(
        &format!(
            "SELECT sum(x) FROM (SELECT difference(v) AS x FROM m LIMIT 3) {RANGE} GROUP BY time(10s)"
        ),
        "[[20,16],[30,11]]",
    );
}

#[test]
fn outer_transformation_gets_the_whole_previous_bucket_if_the_range_begins_inside_one() {
    let select = "SELECT difference(sum(x)) FROM (SELECT difference(v) AS x FROM m)";

    assert_rows(
        &format!("{select} WHERE time >= 25s AND time < 40s GROUP BY time(10s)"),
        "[[20,8],[30,8]]",
    );
    assert_rows(
        &format!("{select} WHERE time >= 20s AND time < 35s GROUP BY time(10s) ORDER BY time DESC"),
        "[[30,8],[20,8]]",
    );
}

#[test]
fn subqueries_that_only_pass_rows_on_do_not_change_an_outer_transformation() {
    let changes = "(SELECT difference(v) AS x FROM m)";
    let filtered = format!("(SELECT x FROM {changes} WHERE x < 1000)");

    for source in [&filtered, &format!("(SELECT * FROM {filtered})")] {
        let select = format!("SELECT difference(sum(x)) FROM {source}");
        assert_rows(
            &format!("{select} WHERE time >= 25s AND time < 40s GROUP BY time(10s)"),
            "[[20,8],[30,8]]",
        );
        assert_rows(
            &format!(
                "{select} WHERE time >= 20s AND time < 35s GROUP BY time(10s) ORDER BY time DESC"
            ),
            "[[30,8],[20,8]]",
        );
        assert_rows(
            &format!(
                "SELECT sum(x) FROM {source} WHERE time >= 25s AND time < 40s GROUP BY time(10s)"
            ),
            "[[20,9],[30,24]]",
        );
    }
}

#[test]
fn range_of_a_filtering_subquery_still_limits_the_previous_bucket() {
    assert_rows(
        "SELECT difference(sum(x)) FROM (SELECT x FROM (SELECT difference(v) AS x FROM m) WHERE time >= 15s) \
         WHERE time >= 25s AND time < 40s GROUP BY time(10s)",
        "[[20,11],[30,8]]",
    );
}

#[test]
fn limit_of_a_subquery_that_passes_rows_on_is_not_spent_on_the_previous_bucket() {
    assert_rows(
        "SELECT difference(sum(x)) FROM (SELECT x FROM (SELECT difference(v) AS x FROM m) LIMIT 2) \
         WHERE time >= 25s AND time < 40s GROUP BY time(10s)",
        "[[20,2]]",
    );
}

#[test]
fn other_subqueries_still_look_before_the_range() {
    assert_rows(
        &format!(
            "SELECT difference(sum(x)) FROM (SELECT v AS x FROM m) {RANGE} GROUP BY time(10s)"
        ),
        "[[20,28],[30,44]]",
    );
    assert_rows(
        &format!(
            "SELECT difference(sum(x)) FROM (SELECT difference(v) AS x FROM m) {RANGE} GROUP BY time(10s)"
        ),
        "[[20,8],[30,8]]",
    );
    assert_rows(
        &format!(
            "SELECT sum(x) FROM (SELECT difference(v) AS x FROM m {RANGE}) GROUP BY time(10s) fill(none)"
        ),
        "[[10,5],[20,16],[30,24]]",
    );
    // The first of these buckets begins before the range.
    assert_rows(
        "SELECT sum(x) FROM (SELECT difference(last(v)) AS x FROM m GROUP BY time(10s)) \
         WHERE time >= 25s AND time < 40s GROUP BY time(10s)",
        "[[20,16],[30,24]]",
    );
}
