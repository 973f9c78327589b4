//! Tests that aggregates computed by a reader equal those computed from its rows.

use proptest::prelude::*;

use super::memory::MemoryDatabase;
use super::{SECOND, run};
use crate::expression::value::Value;

/// A test point: host, time in seconds, float field and integer field. The float is given in units of 0.25, so that
/// sums are exact in any order.
pub(super) type Point = (u8, i64, Option<i32>, Option<i64>);

pub(super) fn database_with_points(points: &[Point]) -> MemoryDatabase {
    let mut db = MemoryDatabase::with_database("db");
    for (host, second, float, integer) in points {
        let mut fields = Vec::new();
        if let Some(v) = float {
            fields.push(("f".to_owned(), Value::Float(f64::from(*v) / 4.0)));
        }
        if let Some(v) = integer {
            fields.push(("i".to_owned(), Value::Integer(*v)));
        }
        let tags = vec![("host".to_owned(), host.to_string())];
        db.write("db", "autogen", "m", &tags, &fields, second * SECOND);
    }
    db
}

/// Without a lower bound, buckets begin at the first point, which may be long before the buckets shown.
#[test]
fn buckets_are_filled_back_to_the_first_point_with_limit_and_no_lower_bound() {
    let db = database_with_points(&[(0, 1, Some(1), None), (0, 49, Some(1), None)]);
    let tail = "WHERE time < 50s GROUP BY time(2s) fill(0) ORDER BY time DESC LIMIT 5";
    let pushed_down = run(&db, &format!("SELECT sum(f) FROM m {tail}"));
    let from_rows = run(&db, &format!("SELECT sum(f) FROM (SELECT f FROM m) {tail}"));
    assert_eq!(pushed_down, from_rows);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    /// The reader cannot compute aggregates over a subquery, so the outer function runs on its rows.
    #[test]
    fn pushed_down_aggregates_match_row_aggregates(
        points in prop::collection::vec(
            (0_u8..3, 0_i64..50, prop::option::of(-100_i32..100), prop::option::of(any::<i64>())),
            0..40,
        ),
        function in prop::sample::select(vec![
            "count(_)", "sum(_)", "mean(_)", "min(_)", "max(_)", "first(_)", "last(_)", "spread(_)",
            "median(_)", "percentile(_, 50)", "percentile(_, 99.9)", "count(distinct(_))",
        ]),
        field in prop::sample::select(vec!["f", "i"]),
        group in prop::sample::select(vec![
            "", "GROUP BY host", "GROUP BY time(7s)", "GROUP BY time(2s)", "GROUP BY host, time(20s, 3s)",
        ]),
        fill in prop::sample::select(vec!["", "fill(none)", "fill(7)", "fill(previous)"]),
        order in prop::sample::select(vec!["", "ORDER BY time DESC"]),
        limit in prop::sample::select(vec!["", "LIMIT 1", "LIMIT 2 OFFSET 1"]),
        from in prop::sample::select(vec!["time >= 0 AND", ""]),
    ) {
        let memory = database_with_points(&points);
        let tail = format!("WHERE {from} time < 50s {group} {fill} {order} {limit}");
        let function = function.replace('_', field);
        let pushed = run(&memory, &format!("SELECT {function} FROM m {tail}"));
        let computed = run(
            &memory,
            &format!("SELECT {function} FROM (SELECT f, i FROM m) {tail}"),
        );
        let can_overflow = function == "sum(i)" || function == "spread(i)";
        // A failing statement may have sent some series already, and only one of the two may compute buckets beyond LIMIT.
        match [&pushed, &computed].map(|result| result.contains("does not fit 64 bits")) {
            [false, false] => prop_assert_eq!(pushed, computed),
            [true, true] => prop_assert!(can_overflow, "{pushed}"),
            _ => prop_assert!(can_overflow && !limit.is_empty(), "{pushed} and {computed}"),
        }
    }
}
