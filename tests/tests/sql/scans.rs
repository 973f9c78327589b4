//! Every scan of a table returns each of its points once, or fails the statement.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use process_tests::Sandbox;
use serde_json::json;

use crate::random::DAY;
use crate::request::{SqlClient, compact, start_with_database};

/// Statements that scan `m` more than once. Each gives the number of points and 0, if `n` numbers them.
const REPEATED_SCANS: [&str; 7] = [
    "SELECT count(), countIf(a.n IS NULL OR b.n IS NULL) FROM m AS a FULL JOIN m AS b ON a.n = b.n",
    "SELECT count(), countIf(a.n IS NULL OR b.n IS NULL) FROM m AS a FULL JOIN \"db/autogen\".m AS b ON a.time = b.time",
    "WITH c AS (SELECT count() AS k FROM m) SELECT a.k, a.k - b.k FROM c AS a, c AS b",
    "SELECT countIf(sign = 1), sum(sign) FROM (SELECT 1 AS sign FROM m UNION ALL SELECT -1 FROM m)",
    "SELECT count(), countIf(n NOT IN (SELECT n FROM m)) FROM m",
    "SELECT count(), count() - (SELECT count() FROM m) FROM m",
    "WITH RECURSIVE r AS (SELECT 1 AS step, count() AS k FROM m UNION ALL \
     SELECT any(step) + 1, count() FROM r, m WHERE step < 3 GROUP BY step) SELECT max(k), max(k) - min(k) FROM r",
];

fn numbered_points(numbers: impl Iterator<Item = i64>) -> String {
    numbers
        .map(|n| format!("m,host=h{} n={n}i {n}\n", n % 7))
        .collect()
}

#[test]
fn table_that_is_scanned_twice_has_all_points_both_times() {
    let sandbox = Sandbox::new();
    let (node, sql) = start_with_database(&sandbox);
    // More than one batch of rows, in a file and in memory.
    sql.write(&numbered_points(0..90_000));
    compact(&node);
    sql.write(&numbered_points(90_000..100_000));
    for statement in REPEATED_SCANS {
        for pushdown in ["true", "false"] {
            let rows = sql.with("pushdown", pushdown).rows(statement);
            assert_eq!(rows, json!([[100_000, 0]]), "{statement}");
        }
    }
    let abandoned = "SELECT count() FROM (SELECT n FROM m LIMIT 1) AS a, m AS b";
    assert_eq!(sql.value(abandoned), 100_000);
}

#[test]
fn scans_of_one_statement_see_the_same_points_while_writes_arrive() {
    const BATCH: i64 = 10;
    let sandbox = Sandbox::new().with("flush", "interval_secs", "1");
    let (_node, sql) = start_with_database(&sandbox);
    sql.write(&numbered_points(0..BATCH));
    let is_done = AtomicBool::new(false);
    let results = thread::scope(|scope| {
        scope.spawn(|| {
            for batch in (1..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                sql.write(&numbered_points(batch * BATCH..(batch + 1) * BATCH));
            }
        });
        let reader = scope.spawn(|| {
            let statements = REPEATED_SCANS.repeat(3).into_iter();
            statements
                .map(|statement| (statement, sql.rows(statement)))
                .collect::<Vec<_>>()
        });
        let results = reader.join();
        is_done.store(true, Ordering::Relaxed);
        results.unwrap()
    });
    let mut counts = Vec::new();
    for (statement, rows) in results {
        let count = rows[0][0].as_i64().unwrap();
        assert!(rows[0][1] == 0 && count % BATCH == 0, "{statement}: {rows}");
        counts.push(count);
    }
    assert!(
        counts.is_sorted() && counts.first() < counts.last(),
        "{counts:?}"
    );
}

/// Each of three sources has one field. They are large enough for the node to merge them in several parts.
#[test]
fn rows_of_overlapping_files_do_not_depend_on_the_columns() {
    const POINTS: i64 = 150_000;
    let sandbox = Sandbox::new().with("compaction", "enabled", "false");
    let (mut node, _) = start_with_database(&sandbox);
    for (field, step) in [("a", 2), ("b", 3), ("c", 5)] {
        node.stop();
        node = sandbox.start();
        let line = |n: i64| format!("m,host=h{} {field}=1i {n}\n", n % 7);
        node.client().write(
            "db",
            &(0..POINTS).step_by(step).map(line).collect::<String>(),
        );
    }
    let sql = SqlClient::new(&node, "db");
    let check = |fields: &[(&str, i64)], first: i64| {
        let exists = |n: &i64| fields.iter().any(|(_, step)| n % step == 0);
        let points = (first..POINTS).filter(exists).count();
        assert_eq!(sql.value("SELECT count() FROM m"), points);
        let distinct = "SELECT count(), uniqExact(time), uniqExact(host) FROM m";
        assert_eq!(sql.rows(distinct), json!([[points, points, 7]]));
        for (field, step) in fields {
            let values = (first..POINTS).filter(|n| n % step == 0).count();
            let rows = sql.rows(&format!("SELECT count(), sum({field}) FROM m"));
            assert_eq!(rows, json!([[points, values]]), "{field}");
        }
    };
    check(&[("a", 2), ("b", 3), ("c", 5)], 0);
    sql.influxql("DELETE FROM m WHERE time < 1000");
    check(&[("a", 2), ("b", 3), ("c", 5)], 1000);
    sql.influxql("ALTER MEASUREMENT m DROP FIELD a");
    check(&[("b", 3), ("c", 5)], 1000);
    compact(&node);
    check(&[("b", 3), ("c", 5)], 1000);
}

#[test]
fn field_with_several_types_loses_no_value() {
    let sandbox = Sandbox::new().with("write", "unsigned_integers", "true");
    let (node, sql) = start_with_database(&sandbox);
    let fields = [
        "v=1.5,n=-1i",
        "v=2i,n=18446744073709551615u",
        "v=\"three\"",
        "v=true",
    ];
    for (month, fields) in (0..).zip(fields) {
        sql.write(&format!("m {fields} {}", month * 30 * DAY));
    }
    let expected = json!([
        {"n": -1, "v": 1.5, "n_unsigned": null, "v_string": null, "v_boolean": null},
        {"n": null, "v": 2, "n_unsigned": u64::MAX, "v_string": null, "v_boolean": null},
        {"n": null, "v": null, "n_unsigned": null, "v_string": "three", "v_boolean": null},
        {"n": null, "v": null, "n_unsigned": null, "v_string": null, "v_boolean": true},
    ]);
    for _storage in ["memory", "files"] {
        assert_eq!(
            json!(sql.objects("SELECT * EXCEPT time FROM m ORDER BY time")),
            expected
        );
        // A range in which a column has no values must not change what the column means.
        let later = "SELECT v, v_string FROM m WHERE time > '1970-02-15' ORDER BY time";
        assert_eq!(sql.rows(later), json!([[null, "three"], [null, null]]));
        assert_eq!(sql.value("SELECT v FROM m WHERE time = '1970-01-31'"), 2);
        compact(&node);
    }
    sql.influxql("ALTER MEASUREMENT m ALTER FIELD v TYPE string");
    assert_eq!(
        sql.names("SELECT v FROM m ORDER BY time"),
        ["1.5", "2", "three", "true"]
    );
    sql.error("SELECT v_string FROM m", 400);
}

#[test]
fn point_whose_values_are_all_hidden_by_a_type_change_has_no_row() {
    let sandbox = Sandbox::new();
    let (node, sql) = start_with_database(&sandbox);
    sql.write("m v=\"1\" 1\nm v=\"text\" 2\nm v=\"text\",w=3 3");
    for _storage in ["memory", "files"] {
        sql.influxql("ALTER MEASUREMENT m ALTER FIELD v TYPE float FORCE");
        assert_eq!(node.client().rows("db", "SELECT * FROM m").len(), 2);
        assert_eq!(sql.value("SELECT count() FROM m"), 2);
        assert_eq!(
            sql.rows("SELECT v FROM m ORDER BY time"),
            json!([[1], [null]])
        );
        sql.influxql("ALTER MEASUREMENT m ALTER FIELD v TYPE string");
        assert_eq!(sql.value("SELECT count() FROM m"), 3);
        compact(&node);
    }
}

#[test]
fn extreme_times_and_values_arrive_exactly() {
    let sandbox = Sandbox::new().with("write", "unsigned_integers", "true");
    let (node, sql) = start_with_database(&sandbox);
    let (first, last) = (i64::MIN + 2, i64::MAX - 1);
    let long = "é".repeat(400_000);
    sql.write(&format!(
        "m f=1.7976931348623157e308,i={}i,s=\"\" {first}\nm f=5e-324,i={}i,s=\"a\0b\nc\" -1\nm s=\"{long}\" {last}",
        i64::MIN,
        i64::MAX
    ));
    let expected = json!([
        [first, f64::MAX.to_bits(), i64::MIN, ""],
        [-1, 1, i64::MAX, "a\0b\nc"],
        [last, null, null, long]
    ]);
    for _storage in ["memory", "files"] {
        let all =
            "SELECT toUnixTimestamp64Nano(time), reinterpretAsUInt64(f), i, s FROM m ORDER BY time";
        assert!(
            sql.rows(all) == expected,
            "{:.500}",
            sql.rows(all).to_string()
        );
        let just_before_1970 =
            "SELECT time FROM m WHERE time > '1969-12-31' AND time < '1970-01-01'";
        assert_eq!(
            sql.value(just_before_1970),
            "1969-12-31T23:59:59.999999999Z"
        );
        compact(&node);
    }
}

#[test]
fn corrupt_file_fails_the_statement_and_never_shortens_its_result() {
    const POINTS_PER_DAY: i64 = 20_000;
    let sandbox = Sandbox::new().with("compaction", "enabled", "false");
    let (node, sql) = start_with_database(&sandbox);
    for day in 0..20 {
        // The engine reads a few batches ahead, so much output must come before the corrupt file.
        let line = |n: i64| {
            format!(
                "m v={},s=\"{day:0100}\" {}\n",
                (n as f64).sqrt(),
                day * DAY + n
            )
        };
        sql.write(&(0..POINTS_PER_DAY).map(line).collect::<String>());
    }
    // Checksums cover a MiB each, so the file must be larger than that for its footer to stay readable.
    let line = |n: i64| format!("m v={} {}\n", (n as f64).sqrt(), 18 * DAY + n);
    sql.write(
        &(POINTS_PER_DAY..15 * POINTS_PER_DAY)
            .map(line)
            .collect::<String>(),
    );
    node.stop();
    let files = sandbox.data_files(".parquet");
    assert_eq!(files.len(), 20);
    let mut bytes = fs::read(&files[18]).unwrap();
    // This keeps the footer, so the damage shows only when the pages are read.
    assert!(bytes.len() > 5 << 18, "{}", bytes.len());
    bytes[4..1 << 19].fill(0);
    fs::write(&files[18], bytes).unwrap();

    let node = sandbox.start();
    let sql = SqlClient::new(&node, "db");
    let file_name = files[18].file_name().unwrap().to_str().unwrap();
    for statement in [
        "SELECT sum(v) FROM m",
        "SELECT v FROM m ORDER BY v LIMIT 1",
        "SELECT count() FROM m WHERE v < 5",
        "SELECT (SELECT max(v) FROM m)",
        "SELECT 1 WHERE 2 IN (SELECT v FROM m)",
        "SELECT count() FROM (SELECT 2.0 AS v) AS a LEFT JOIN m AS b ON a.v = b.v",
    ] {
        let error = sql.error(statement, 500);
        assert!(error.contains(file_name), "{statement}: {error}");
    }
    let mut broken_responses = 0;
    for format in ["json", "jsonl", "csv", "arrow", "parquet"] {
        // The engine may read ahead, and so fail before the node has sent the status.
        match sql
            .with("format", format)
            .try_send("SELECT * FROM m SETTINGS max_threads = 1")
        {
            Ok(reply) => assert_eq!(reply.status, 500, "{format}"),
            Err(_) => broken_responses += 1,
        }
    }
    assert!(broken_responses > 0);
    let other_days = "SELECT count(v) FROM m WHERE time < '1970-01-19' OR time >= '1970-01-20'";
    assert_eq!(sql.value(other_days), 19 * POINTS_PER_DAY);
}
