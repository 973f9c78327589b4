//! Tests that statements fail when they exceed a limit.

use std::sync::atomic::Ordering;

use super::{SECOND, context, run_with, sample_database, statement};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::execute::execute_statement;
use crate::expression::value::Value;

#[test]
fn fill_without_a_time_range_is_stopped_by_the_memory_limit() {
    let db = sample_database();
    let mut context = context();
    context.now_ns = 1_700_000_000 * SECOND;
    let response = run_with(&db, "SELECT mean(v) FROM cpu GROUP BY time(1ms)", &context);
    assert!(
        response.contains("query stopped: it needs more than"),
        "{response}"
    );
}

/// There are more than 10^12 millisecond buckets since 1970, far too many to create them all.
#[test]
fn buckets_beyond_limit_are_not_created() {
    let db = sample_database();
    let mut context = context();
    context.now_ns = 1_700_000_000 * SECOND;
    context.max_memory_bytes = 1 << 16;
    let buckets = |select: &str, suffix: &str| {
        let query = format!("SELECT {select} FROM cpu WHERE time >= 0 GROUP BY time(1ms){suffix}");
        run_with(&db, &query, &context)
    };
    let values = |rows: &str, column: &str| {
        format!(r#""series":[{{"name":"cpu","columns":["time","{column}"],"values":[{rows}]}}]"#)
    };
    assert_eq!(
        buckets("mean(v)", " LIMIT 2"),
        values("[0,1],[0,null]", "mean")
    );
    assert_eq!(
        buckets("count(v)", " LIMIT 2 OFFSET 9999"),
        values("[9,0],[10,2]", "count")
    );
    assert_eq!(
        buckets("count(v)", " ORDER BY time DESC LIMIT 2"),
        values("[1700000000,0],[1699999999,0]", "count")
    );
    assert_eq!(
        buckets("max(v)", " fill(previous) LIMIT 1 OFFSET 500"),
        values("[0,1]", "max")
    );
    assert_eq!(
        buckets("cumulative_sum(count(v))", " fill(0) LIMIT 1 OFFSET 10000"),
        values("[10,3]", "cumulative_sum")
    );
    assert_eq!(
        buckets("difference(max(v))", " LIMIT 2"),
        values("[10,2],[30,2]", "difference")
    );
    let both = buckets("min(v), count(v)", ", host LIMIT 1");
    assert_eq!(both.matches("\"values\":[[0,").count(), 3, "{both}");
}

/// As in InfluxDB, nesting is limited only by the length of the statement.
#[test]
fn deeply_nested_expressions_do_not_overflow_stack() {
    const DEPTH: usize = 10_000;
    let nest = |open: &str, inner: &str, close: &str| {
        format!("{}{inner}{}", open.repeat(DEPTH), close.repeat(DEPTH))
    };
    let run = move || {
        let db = sample_database();
        let context = context();
        let run_query = |query: String| run_with(&db, &query, &context);
        let expected = |rows: &str| {
            format!(r#""series":[{{"name":"cpu","columns":["time","x"],"values":[{rows}]}}]"#)
        };
        let select =
            |item: String| run_query(format!("SELECT {item} AS x FROM cpu WHERE time = 0"));
        assert_eq!(select(nest("(", "v", ")")), expected("[0,1]"));
        assert_eq!(select(nest("abs(", "v", ")")), expected("[0,1]"));
        assert_eq!(select(nest("(1 + ", "v", ")")), expected("[0,10001]"));
        assert_eq!(select(vec!["v"; DEPTH].join(" + ")), expected("[0,10000]"));
        assert_eq!(
            select(vec!["max(v)"; DEPTH].join(" + ")),
            expected("[0,10000]")
        );
        assert_eq!(select(nest("(", "max(v)", ")")), expected("[0,1]"));
        let filtered =
            |condition: String| run_query(format!("SELECT v AS x FROM cpu WHERE {condition}"));
        assert_eq!(filtered(nest("(", "v > 6", ")")), expected("[40,7]"));
        assert_eq!(
            filtered(format!("{} = 70000", vec!["v"; DEPTH].join(" + "))),
            expected("[40,7]")
        );
        // Alternates `AND` and `OR`, so that the condition cannot be flattened.
        let alternating = format!(
            "{}host = 'c'{}",
            "(host = 'x' OR (v > 0 AND ".repeat(DEPTH / 2),
            "))".repeat(DEPTH / 2)
        );
        assert_eq!(filtered(alternating.clone()), expected("[40,7]"));
        let outer = format!("SELECT x FROM (SELECT v AS x, host FROM cpu) WHERE {alternating}");
        assert_eq!(
            run_query(outer.replace("v > 0", "x > 0")),
            expected("[40,7]")
        );
        let rejection = run_query(format!(
            "SHOW SERIES WHERE {}",
            alternating.replace("v > 0", "a = ''")
        ));
        assert!(rejection.contains("more than 500 levels"), "{rejection}");
        let tag_keys = run_query(format!(
            "SHOW TAG KEYS WHERE {}",
            nest("(", "host = 'c'", ")")
        ));
        assert!(tag_keys.contains("host"), "{tag_keys}");
    };
    // The stack is no larger than that of a runtime thread.
    let thread = std::thread::Builder::new().stack_size(1 << 20).spawn(run);
    thread.expect("a thread").join().expect("no panic");
}

#[test]
fn too_many_buckets_are_rejected() {
    let db = sample_database();
    let mut context = context();
    context.max_buckets = 3;
    let query = "SELECT mean(v) FROM cpu WHERE time >= 0 AND time < 50s GROUP BY time(10s)";
    assert_eq!(
        run_with(&db, query, &context),
        r#""error":"max-select-buckets limit exceeded: (5/3)""#
    );
}

#[test]
fn buffered_rows_count_toward_memory_limit() {
    let db = sample_database();
    let mut context = context();
    context.max_memory_bytes = 40;
    let response = run_with(&db, "SELECT mode(v) FROM cpu", &context);
    assert!(response.contains("query stopped"), "{response}");
}

#[test]
fn killed_queries_stop() {
    let db = sample_database();
    let context = context();
    context.cancelled.store(true, Ordering::Relaxed);
    let response = run_with(&db, "SELECT v FROM cpu", &context);
    assert_eq!(response, r#""error":"query interrupted""#);
}

/// Each of 20 columns has 10,000 buckets, and so 80 kB. All share their times.
#[test]
fn filled_columns_are_refused_together_beyond_twice_the_limit() {
    let db = sample_database();
    let calls: Vec<String> = (80..100)
        .map(|percent| format!("percentile(v, {percent})"))
        .collect();
    let query = format!(
        "SELECT {} FROM cpu WHERE time >= 0 AND time < 10000s GROUP BY time(1s) fill(0)",
        calls.join(", ")
    );
    let run_within = |max_memory_bytes| {
        run_with(
            &db,
            &query,
            &QueryContext {
                max_memory_bytes,
                ..context()
            },
        )
    };

    assert!(run_within(900_000) == run_within(1 << 26));
    assert!(run_within(900_000).ends_with(",0]]}]"));
    assert!(run_within(800_000).contains("query stopped"));
}

#[test]
fn late_page_and_absent_fields_of_a_filled_result_take_little_memory() {
    let mut db = sample_database();
    let fields: Vec<_> = (0..50)
        .map(|number| (format!("f{number}"), Value::Float(1.0)))
        .collect();
    db.write("db", "autogen", "wide", &Vec::new(), &fields, 0);
    let small = QueryContext {
        max_memory_bytes: 200_000,
        ..context()
    };
    let range = "time >= 0 AND time < 10000s GROUP BY time(1s) fill(7)";

    for query in [
        format!("SELECT max(*) FROM wide WHERE {range} LIMIT 2 OFFSET 9000"),
        format!("SELECT max(*) FROM wide, mem WHERE _name = 'mem' AND {range}"),
    ] {
        let response = run_with(&db, &query, &small);

        assert!(response.ends_with(",7,7]]}]"), "{query}");
    }
}

#[test]
fn text_that_few_buckets_repeat_counts_toward_the_memory_limit() {
    let mut db = sample_database();
    let fields = [
        ("s".to_owned(), Value::String("x".repeat(10_000))),
        ("v".to_owned(), Value::Float(1.0)),
    ];
    db.write("db", "autogen", "log", &Vec::new(), &fields, 0);
    let context = QueryContext {
        max_memory_bytes: 100_000,
        ..context()
    };

    for list in ["last(s)", "max(v), s"] {
        let fill_until = |end: &str| {
            let query = format!(
                "SELECT {list} FROM log WHERE time >= 0 AND time < {end} GROUP BY time(1s) fill(previous)"
            );
            run_with(&db, &query, &context)
        };

        assert_eq!(fill_until("15s").matches("x\"]").count(), 15, "{list}");
        assert!(fill_until("25s").contains("query stopped"), "{list}");
    }
}

#[test]
fn groups_of_every_cardinality_count_toward_the_memory_limit() {
    let db = sample_database();
    let small = QueryContext {
        max_memory_bytes: 100,
        ..context()
    };

    for counted in ["SERIES", "MEASUREMENT", "TAG KEY", "FIELD KEY"] {
        let query = format!("SHOW {counted} EXACT CARDINALITY GROUP BY *");

        assert!(
            run_with(&db, &query, &context()).contains("\"values\""),
            "{query}"
        );
        assert!(
            run_with(&db, &query, &small).contains("query stopped"),
            "{query}"
        );
    }
}

#[test]
fn results_of_many_slices_stop_when_they_are_killed() {
    let mut db = sample_database();
    for host in 0..20 {
        let tags = vec![("host".to_owned(), host.to_string().repeat(10_000))];
        db.write(
            "db",
            "autogen",
            "long",
            &tags,
            &[("v".to_owned(), Value::Float(1.0))],
            0,
        );
    }
    let computed = format!(
        "SELECT {} FROM mem WHERE time >= 0 AND time < 10000s GROUP BY time(1s)",
        vec!["abs(max(v))"; 100].join(", ")
    );

    for query in [
        "SHOW SERIES",
        "SHOW SERIES CARDINALITY GROUP BY *",
        &computed,
    ] {
        let context = context();
        let output = execute_statement(&statement(query), &db, &db, &context).unwrap();
        let mut chunks = output.into_chunks();
        assert!(chunks.next().unwrap().is_ok(), "{query}");

        context.cancelled.store(true, Ordering::Relaxed);

        assert_eq!(
            chunks.next().unwrap().err(),
            Some(QueryError::Killed),
            "{query}"
        );
    }
}
