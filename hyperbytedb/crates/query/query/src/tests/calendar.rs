//! Functions over buckets whose lengths differ: months, and days with a daylight saving change.

use super::memory::MemoryDatabase;
use super::{SECOND, run};
use crate::expression::value::Value;

const DAY: i64 = 86_400;
/// 2026-01-01T00:00:00Z, in seconds.
const NEW_YEAR: i64 = 1_767_225_600;

fn database_with_points(points: impl IntoIterator<Item = (i64, f64)>) -> MemoryDatabase {
    let mut db = MemoryDatabase::with_database("db");
    for (seconds, value) in points {
        let fields = [("v".to_owned(), Value::Float(value))];
        let tags = std::iter::empty().collect();
        db.write("db", "autogen", "m", &tags, &fields, seconds * SECOND);
    }
    db
}

/// The second column of a result, joined by spaces.
fn values(db: &MemoryDatabase, query: &str) -> String {
    let result = run(db, query);
    let (_, rows) = result.split_once("\"values\":[[").expect(&result);
    let rows = rows.trim_end_matches([']', '}']).split("],[");
    let values = rows.filter_map(|row| Some(row.split_once(',')?.1));
    values.collect::<Vec<_>>().join(" ")
}

#[test]
fn monthly_derivative_is_the_change_per_bucket() {
    // One point on the last day of January, February, March and May, and one in the next year.
    let days = [
        (30, 100.0),
        (58, 162.0),
        (89, 246.0),
        (150, 2.0),
        (400, 9.0),
    ];
    let db = database_with_points(days.map(|(day, value)| (NEW_YEAR + day * DAY, value)));
    let months = "FROM m WHERE time >= '2026-02-01' AND time < '2026-06-01' GROUP BY time(1mo)";
    let years = "FROM m WHERE time >= '2027-01-01' AND time < '2028-01-01' GROUP BY time(1y)";
    for (query, expected) in [
        (format!("derivative(last(v)) {months}"), "62 84 -122"),
        (
            format!("non_negative_derivative(last(v)) {months}"),
            "62 84",
        ),
        (
            format!("derivative(last(v)) {months} tz('America/New_York')"),
            "62 84 -122",
        ),
        (
            format!("derivative(last(v)) {months} ORDER BY time DESC"),
            "122 -84",
        ),
        // With a unit, the actual time between the buckets is used.
        (format!("derivative(last(v), 1d) {months}"), "2 3 -4"),
        (format!("derivative(last(v)) {years}"), "7"),
    ] {
        assert_eq!(values(&db, &format!("SELECT {query}")), expected, "{query}");
    }
}

#[test]
fn derivative_in_monthly_subquery_uses_month_length() {
    // The points are a quarter of February apart.
    let db = database_with_points([(NEW_YEAR + 31 * DAY, 0.0), (NEW_YEAR + 38 * DAY, 5.0)]);
    let query = "SELECT max(d) FROM (SELECT derivative(v) AS d FROM m) \
        WHERE time >= '2026-02-01' AND time < '2026-03-01' GROUP BY time(1mo)";
    assert_eq!(values(&db, query), "20");
}

#[test]
fn difference_after_dst_change_reads_previous_day() {
    let db = database_with_points((0..365 * 24).map(|hour| (NEW_YEAR + hour * 3600, 1.0)));
    // March 29 has 23 hours, October 25 has 25.
    for (from, to, order, expected) in [
        ("2026-03-30", "2026-03-31", "ASC", "1"),
        ("2026-10-26", "2026-10-27", "ASC", "-1"),
        ("2026-03-28", "2026-03-29", "DESC", "1"),
        ("2026-10-24", "2026-10-25", "DESC", "-1"),
    ] {
        let query = format!(
            "SELECT difference(count(v)) FROM m WHERE time >= '{from}' AND time < '{to}' \
             GROUP BY time(1d) ORDER BY time {order} tz('Europe/Berlin')"
        );
        assert_eq!(values(&db, &query), expected, "{query}");
    }
}
