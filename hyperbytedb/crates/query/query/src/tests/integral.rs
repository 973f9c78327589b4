//! Tests that the plain `integral()` keeps only its results in memory.

use super::memory::MemoryDatabase;
use super::{SECOND, context, run, run_with};
use crate::context::QueryContext;
use crate::expression::value::Value;

/// Two series with points at the same seconds before 1970. Every third point lacks the integer.
fn database(seconds: i64) -> MemoryDatabase {
    let mut db = MemoryDatabase::with_database("db");
    for (id, factor) in [("a", 7), ("b", 11)] {
        let tags = vec![("id".to_owned(), id.to_owned())];
        for second in 1..=seconds {
            let number = second * factor % 13;
            let mut fields = vec![("v".to_owned(), Value::Float(number as f64))];
            if second % 3 != 0 {
                fields.push(("i".to_owned(), Value::Integer(number)));
            }
            db.write("db", "autogen", "m", &tags, &fields, -second * SECOND);
        }
    }
    db
}

#[test]
fn results_of_an_integral_count_towards_the_memory_limit_but_its_points_do_not() {
    let db = database(3000);
    let run_small = |text: &str| {
        let small = QueryContext {
            max_memory_bytes: 32 << 10,
            ..context()
        };
        run_with(&db, text, &small)
    };

    for text in [
        "SELECT integral(v), integral(i, 1m) FROM m GROUP BY time(10m), id",
        "SELECT integral(x) FROM (SELECT v * 2 AS x FROM m)",
    ] {
        let result = run_small(text);

        assert!(result.contains("\"values\""), "{text}: {result}");
        assert_eq!(result, run(&db, text), "{text}");
    }
    let by_second = run_small("SELECT integral(v) FROM m GROUP BY time(1s)");
    assert!(by_second.contains("query.memory_max_mb"), "{by_second}");
}

/// The rows of a subquery with a function are buffered and sorted first.
#[test]
fn integral_of_streamed_rows_equals_that_of_buffered_rows() {
    let db = database(50);
    let buffered = "(SELECT last(v) AS v, last(i) AS i FROM m GROUP BY time(1s), id fill(none))";

    for clauses in [
        "GROUP BY id",
        "GROUP BY time(7s), id",
        "GROUP BY time(7s), id fill(0) LIMIT 3 OFFSET 1",
        "GROUP BY time(7s), id ORDER BY time DESC",
        "GROUP BY time(500ms), id",
    ] {
        let run_on = |source: &str| {
            let select = "SELECT integral(v), integral(i, 1m)";
            let range = "WHERE time >= -45s AND time < 0s";
            run(&db, &format!("{select} FROM {source} {range} {clauses}"))
        };

        assert!(run_on("m").contains("\"values\""), "{clauses}");
        assert_eq!(run_on("m"), run_on(buffered), "{clauses}");
    }
}
