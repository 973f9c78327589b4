//! SQL has neither a column nor rows for Prometheus' stale markers, NaN and infinity.

use process_tests::Sandbox;
use serde_json::{Value, json};

use crate::request::{SqlClient, compact, start_with_database};

/// One for each way in which the node reads rows, counts them, or finds the first and the last.
const STATEMENTS: [&str; 14] = [
    "SELECT * FROM m ORDER BY time, pod",
    "SELECT time FROM m ORDER BY time",
    "SELECT count(*) FROM m",
    "SELECT count(*), min(time), max(time), sum(value) FROM m",
    "SELECT pod, count(*), max(time) FROM m GROUP BY pod ORDER BY pod",
    "SELECT toStartOfHour(time) AS hour, count(*) FROM m GROUP BY hour ORDER BY hour",
    "SELECT DISTINCT pod FROM m ORDER BY pod",
    "SELECT count(*) FROM m WHERE value IS NULL",
    "SELECT time FROM m ORDER BY time DESC LIMIT 1",
    "SELECT time FROM m ORDER BY time LIMIT 1",
    "SELECT pod, time, value FROM m ORDER BY pod, time DESC LIMIT 1 BY pod",
    "SELECT pod, argMax(value, time) FROM m GROUP BY pod ORDER BY pod",
    "SELECT value FROM m ORDER BY value DESC LIMIT 1000",
    "SELECT name FROM system.columns WHERE table = 'm' ORDER BY name",
];
const HOUR_NS: u64 = 3_600_000_000_000;

fn lines(pod: &str, fields: &str, hours: impl IntoIterator<Item = u64>) -> String {
    let line = |hour| format!("m,pod={pod} {fields} {}\n", hour * HOUR_NS);
    hours.into_iter().map(line).collect()
}

fn results(sql: &SqlClient) -> Vec<(&'static str, Value)> {
    STATEMENTS
        .map(|statement| (statement, sql.rows(statement)))
        .into()
}

#[test]
fn special_samples_change_no_result_in_memory_in_overlapping_files_or_in_merged_files() {
    let sandbox = Sandbox::new();
    let (node, _) = start_with_database(&sandbox);
    // Partial aggregates take another way if `value` is the only field.
    let tables = [("one", "value=2"), ("two", "other=2")].map(|(database, fields)| {
        node.client().run(&format!("CREATE DATABASE {database}"));
        let sql = SqlClient::new(&node, database);
        sql.write(&lines("a", "value=1", (24..72).step_by(2)));
        sql.write(&lines("b", fields, 30..40));
        sql
    });
    let expected = tables.each_ref().map(results);
    node.client().flush();

    // The first and the last day have only markers, and so has the pod `c`. One marker has the time of a value.
    for sql in &tables {
        sql.write(&lines(
            "a",
            "__special__=0i",
            (0..10).chain([24, 25, 71]).chain(100..110),
        ));
        sql.write(&lines("c", "__special__=1i", 30..40));
    }
    assert_eq!(tables.each_ref().map(results), expected, "in memory");

    node.client().flush();
    assert_eq!(
        tables.each_ref().map(results),
        expected,
        "in overlapping files"
    );

    compact(&node);
    assert_eq!(tables.each_ref().map(results), expected, "in merged files");
}

#[test]
fn table_with_only_special_samples_has_no_rows() {
    let sandbox = Sandbox::new();
    let (node, sql) = start_with_database(&sandbox);
    sql.write(&lines("a", "__special__=1i", 0..10));

    for _ in ["in memory", "in a file"] {
        assert_eq!(sql.rows("SELECT * FROM m"), json!([]));
        assert_eq!(sql.value("SELECT count(*) FROM m"), 0);
        node.client().flush();
    }
}
