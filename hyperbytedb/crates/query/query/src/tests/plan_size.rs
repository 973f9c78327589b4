//! Tests that short statements with huge plans obey the limits, and that large real ones fit them.

use std::time::Instant;

use influxql::ast::Statement;

use super::memory::MemoryDatabase;
use super::{context, run_with, sample_database, statement};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::expression::value::Value;
use crate::memory_budget::available_bytes;
use crate::plan::plan;

/// The measurement `m`, with one point.
fn wide_database(field_count: usize, tag_count: usize) -> MemoryDatabase {
    let tags = (0..tag_count)
        .map(|n| (format!("t{n}"), "a".to_owned()))
        .collect();
    let fields: Vec<_> = (0..field_count)
        .map(|n| (format!("f{n}"), Value::Float(1.0)))
        .collect();

    let mut db = MemoryDatabase::with_database("db");
    db.write("db", "autogen", "m", &tags, &fields, 0);
    db
}

fn context_with_mib(mebibytes: usize) -> QueryContext {
    QueryContext {
        max_memory_bytes: mebibytes << 20,
        ..context()
    }
}

fn planning_error(db: &MemoryDatabase, text: &str, context: &QueryContext) -> Option<QueryError> {
    let Statement::Select(select) = statement(text) else {
        panic!("{text}");
    };
    plan(&select, db, context).err()
}

fn list(item: &str, count: usize) -> String {
    vec![item; count].join(", ")
}

fn nest(open: &str, inner: &str, depth: usize) -> String {
    format!("{}{inner}{}", open.repeat(depth), ")".repeat(depth))
}

fn any_host(count: usize) -> String {
    let terms: Vec<_> = (0..count).map(|n| format!("host = 'h{n}'")).collect();
    terms.join(" OR ")
}

#[test]
fn plan_that_multiplies_its_parts_is_refused_by_the_memory_limit() {
    let db = wide_database(100, 100);
    let context = context_with_mib(1);
    for text in [
        nest("SELECT max(*), min(*) FROM (", "SELECT * FROM m", 6),
        format!("SELECT {} FROM m", list("*", 100)),
        format!("SELECT {} FROM m", list("/f/", 100)),
        format!("SELECT {} FROM m", nest("abs(", "*", 100)),
        format!("SELECT max(*) AS {} FROM m", "x".repeat(20_000)),
        format!("SELECT f0 FROM m GROUP BY {}", list("*", 100)),
        format!(
            "{} GROUP BY {}",
            nest("SELECT f0 FROM (", "SELECT f0 FROM m", 20),
            "x".repeat(60_000)
        ),
        format!("SELECT f0 FROM {}", list("/m/", 300)),
        format!("SELECT f0 FROM {} WHERE {}", list("m", 30), any_host(300)),
        format!(
            "SELECT f0 FROM {} WHERE {}",
            list("(SELECT f0 FROM m)", 30),
            any_host(300)
        ),
    ] {
        let error = planning_error(&db, &text, &context);

        assert!(
            matches!(error, Some(QueryError::MemoryLimit { .. })),
            "{text:.80}: {error:?}"
        );
        assert_eq!(available_bytes(&context), context.max_memory_bytes);
    }
}

#[test]
fn planning_stops_at_the_deadline_even_if_patterns_match_nothing() {
    let db = sample_database();
    let context = QueryContext {
        deadline: Some(Instant::now()),
        ..context()
    };
    for text in [
        "SELECT max(*) FROM cpu",
        "SELECT /none/ FROM cpu",
        "SELECT v FROM cpu GROUP BY /none/",
        "SELECT v FROM /none/, /none/",
    ] {
        assert_eq!(
            planning_error(&db, text, &context),
            Some(QueryError::Timeout),
            "{text}"
        );
    }
}

#[test]
fn many_fields_and_long_lists_are_answered_within_the_limit_of_a_small_machine() {
    let many_hosts = format!(
        "SELECT max(v), difference(max(v)) FROM cpu WHERE host = 'a' OR {} GROUP BY time(10s)",
        any_host(30_000)
    );
    for (db, text) in [
        (wide_database(10_000, 1), "SELECT mean(*) FROM m"),
        (sample_database(), &many_hosts),
    ] {
        let response = run_with(&db, text, &context_with_mib(16));

        assert!(
            response.contains("values") && !response.contains("error"),
            "{response:.200}"
        );
    }
}

#[test]
fn subqueries_that_run_twice_at_each_level_are_refused_by_the_memory_limit() {
    let db = sample_database();
    let context = context_with_mib(1);
    for (depth, is_refused) in [(3, false), (10, true)] {
        let nested = nest(
            "SELECT max(v) + difference(max(v)) AS v FROM (",
            "SELECT v FROM cpu",
            depth,
        );
        let text = format!("{nested} WHERE time >= 0 GROUP BY time(10s)");

        let response = run_with(&db, &text, &context);

        assert_eq!(
            response.contains("query.memory_max_mb"),
            is_refused,
            "{response}"
        );
        assert_eq!(available_bytes(&context), context.max_memory_bytes);
    }
}
