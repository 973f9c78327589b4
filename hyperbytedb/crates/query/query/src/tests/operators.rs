//! Tests that operators which keep only a part of their rows give the right results, and reserve what they keep.

use std::collections::{BTreeMap, HashSet};

use proptest::prelude::*;

use super::memory::MemoryDatabase;
use super::pushdown::{Point, database_with_points};
use super::{context, run, run_with};
use crate::memory_budget::available_bytes;

const REFUSAL: &str = "query.memory_max_mb";

/// Runs a query under a limit, and checks that it returns all memory.
fn run_within(db: &MemoryDatabase, query: &str, limit_bytes: usize) -> String {
    let mut context = context();
    context.max_memory_bytes = limit_bytes;
    let response = run_with(db, query, &context);
    assert_eq!(available_bytes(&context), limit_bytes, "{query}");
    response
}

/// Each host has a point every second, whose integer is its time.
fn counters(hosts: u8, seconds: i64) -> MemoryDatabase {
    let host_points = |host| (0..seconds).map(move |second| (host, second, None, Some(second)));
    database_with_points(&(0..hosts).flat_map(host_points).collect::<Vec<Point>>())
}

#[test]
fn selected_rows_count_toward_memory_limit() {
    let db = counters(1, 1_000);
    for (call, is_refused) in [
        ("top(i, 1000)", true),
        ("bottom(i, 1000)", true),
        ("sample(i, 1000)", true),
        ("top(i, 10)", false),
        ("sample(i, 10)", false),
    ] {
        let response = run_within(&db, &format!("SELECT {call} FROM m"), 16_000);
        assert_eq!(response.contains(REFUSAL), is_refused, "{call}: {response}");
    }
    // Each bucket keeps one row, but the result has all of them.
    let by_time = "SELECT top(i, 1) FROM m WHERE time >= 0 AND time < 1000s GROUP BY time(1s)";
    assert!(run_within(&db, by_time, 16_000).contains(REFUSAL));
}

#[test]
fn sum_by_time_over_finer_groups_needs_no_memory_for_their_rows() {
    let query = "SELECT sum(x) FROM (SELECT non_negative_difference(i) AS x FROM m GROUP BY *) \
                 WHERE time >= 0 AND time < 100s GROUP BY time(50s)";
    let response = run_within(&counters(20, 100), query, 8_000);
    assert!(response.contains("[[0,980],[50,1000]]"), "{response}");
}

#[test]
fn subquery_with_a_row_for_each_bucket_is_buffered_if_its_buckets_do_not_fit() {
    let mut db = counters(1, 1_000);
    db.batch_rows = 500;
    let query = "SELECT sum(i) FROM (SELECT i FROM m GROUP BY *) \
                 WHERE time >= 0 AND time < 1000s GROUP BY time(1s)";
    assert_eq!(run_within(&db, query, 50_000), run(&db, query));
}

/// Each of 60 hosts has one point, `step` seconds after the previous host. A fifth of the integers is negative.
fn integers_of_both_signs(step: i64) -> MemoryDatabase {
    let point = |host: u8| {
        let index = i64::from(host);
        (host, index * step, None, Some(index * 37 % 101 - 20))
    };
    database_with_points(&(0..60).map(point).collect::<Vec<Point>>())
}

const ALL_ROOTS: &str = "(SELECT sqrt(i) AS x, host FROM m)";
const REAL_ROOTS: &str = "(SELECT sqrt(i) AS x, host FROM m WHERE i >= 0)";

#[test]
fn functions_that_rank_values_skip_nan_among_numbers() {
    let db = integers_of_both_signs(1);
    for call in [
        "median(x)",
        "mode(x)",
        "percentile(x, 90)",
        "top(x, 1)",
        "top(x, 5)",
        "top(x, host, 5)",
        "bottom(x, 5)",
        "bottom(x, host, 5)",
    ] {
        for order in ["ASC", "DESC"] {
            let select = |source| {
                run(
                    &db,
                    &format!("SELECT {call} FROM {source} ORDER BY time {order}"),
                )
            };
            let expected = select(REAL_ROOTS);
            assert!(expected.contains("\"values\""), "{call}: {expected}");
            assert_eq!(select(ALL_ROOTS), expected, "{call} {order}");
        }
    }
}

#[test]
fn functions_that_rank_values_return_null_if_all_are_nan() {
    let db = integers_of_both_signs(0);
    for call in ["median(x)", "mode(x)", "percentile(x, 90)", "top(x, 1)"] {
        let query = format!("SELECT {call} FROM (SELECT sqrt(i) AS x FROM m WHERE i < 0)");
        let response = run(&db, &query);
        assert!(response.contains("[[0,null]]"), "{call}: {response}");
    }
}

#[test]
fn distinct_values_of_one_time_are_sorted_with_nan_last() {
    let db = integers_of_both_signs(0);
    let select = |source| run(&db, &format!("SELECT distinct(x) FROM {source}"));
    let expected = select(REAL_ROOTS).replace("]]", "],[0,null]]");
    assert_eq!(select(ALL_ROOTS), expected);
}

fn points() -> impl Strategy<Value = Vec<Point>> {
    let (float, integer) = (prop::option::of(-100_i32..100), prop::option::of(-4_i64..4));
    prop::collection::vec((0_u8..8, 0_i64..30, float, integer), 0..120)
}

proptest! {
    #[test]
    fn top_and_bottom_equal_the_start_of_all_rows_sorted(
        points in points(),
        n in 1_usize..12,
        is_bottom: bool,
        is_by_host: bool,
        source in prop::sample::select(vec!["m", "(SELECT i, host FROM m)"]),
    ) {
        let values = points.iter().filter_map(|(host, time, _, value)| Some(((*host, *time), (*value)?)));
        let values: BTreeMap<(u8, i64), i64> = values.collect();
        let mut rows: Vec<_> = values.into_iter().map(|((host, time), value)| (host, time, value)).collect();
        rows.sort_by_key(|(host, time, value)| (if is_bottom { *value } else { -value }, *time, *host));
        let mut hosts = HashSet::new();
        rows.retain(|(host, ..)| hosts.insert(*host) || !is_by_host);
        rows.truncate(n);
        rows.sort_by_key(|(_, time, _)| *time);
        let rows: Vec<_> = rows.iter().map(|(host, time, value)| format!("[{time},{value},\"{host}\"]")).collect();

        let function = if is_bottom { "bottom" } else { "top" };
        let arguments = if is_by_host { format!("(i, host, {n})") } else { format!("(i, {n}), host") };
        let response = run(&database_with_points(&points), &format!("SELECT {function}{arguments} FROM {source}"));
        let values = response.split_once("\"values\":[").map_or(&*response, |(_, values)| values);
        prop_assert_eq!(values.strip_suffix("]}]").unwrap_or(values), rows.join(","));
    }

    /// The reader computes the aggregates over the measurement itself.
    #[test]
    fn aggregates_over_finer_groups_equal_those_over_the_measurement(
        points in points(),
        calls in prop::sample::select(vec![
            "count(f)", "sum(f)", "sum(i)", "mean(f)", "mean(i), count(f), sum(i)", "max(i), sum(f)",
        ]),
        interval in prop::sample::select(vec!["1s", "7s", "20s, 3s"]),
        fill in prop::sample::select(vec!["", "fill(none)", "fill(7)", "fill(previous)"]),
        order in prop::sample::select(vec!["", "ORDER BY time DESC"]),
    ) {
        let db = database_with_points(&points);
        let tail = format!("WHERE time >= 2s AND time < 28s GROUP BY time({interval}) {fill} {order}");
        prop_assert_eq!(
            run(&db, &format!("SELECT {calls} FROM (SELECT f, i FROM m GROUP BY *) {tail}")),
            run(&db, &format!("SELECT {calls} FROM m {tail}"))
        );
    }
}
