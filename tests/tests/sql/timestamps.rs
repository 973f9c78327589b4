//! Times and dates reach the readers of binary formats as such.

use std::fs;

use process_tests::{Sandbox, environment, tools};
use serde_json::{Value, json};

use crate::dialect::start_with_points;

/// The name, the type and the values of each column.
pub fn read_columns(sandbox: &Sandbox, format: &str, result: &[u8]) -> Value {
    let path = sandbox.path().join("result");
    fs::write(&path, result).unwrap();
    let mut reader = environment::command(tools::python("duckdb-oldest"));
    reader.arg(process_tests::tests_path("tests/sql/column_types.py"));
    serde_json::from_str(&tools::run(reader.arg(format).arg(path))).unwrap()
}

#[test]
fn time_in_whole_seconds_is_a_timestamp_in_arrow_and_parquet() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_points(&sandbox);
    let statement = r#"
        SELECT toDateTime(time), toLowCardinality(toDateTime(time, 'Asia/Tokyo')) AS "a\tb", toDate(time) AS day,
            if(v = 1, NULL, toDateTime(time)) AS sparse, toUInt32(v) AS DateTime,
            CAST(([toDateTime(time)], 'DateTime'), 'Tuple(DateTime Array(DateTime), b String)') AS nested
        FROM m WHERE v < 2 ORDER BY time DESC -- The end."#;
    let times = ["2026-01-01 01:00:00+00:00", "2026-01-01 00:00:00+00:00"];
    for (format, unit) in [("arrow", "s"), ("parquet", "ms")] {
        let reply = sql.with("format", format).send(statement);
        let columns = read_columns(&sandbox, format, &reply.body);

        let timestamp = format!("timestamp[{unit}, tz=UTC]");
        assert_eq!(columns[0], json!(["toDateTime(time)", timestamp, times]));
        assert_eq!(columns[1][0], "a\tb");
        assert!(columns[1][1].as_str().unwrap().starts_with("timestamp"));
        assert_eq!(
            columns[2],
            json!(["day", "date32[day]", ["2026-01-01", "2026-01-01"]])
        );
        assert_eq!(columns[3], json!(["sparse", timestamp, [null, times[1]]]));
        assert_eq!(columns[4], json!(["DateTime", "uint32", [1, 0]]));
        assert_eq!(
            columns[5][2][0],
            json!({"DateTime": [times[0]], "b": "DateTime"})
        );
    }
}

#[test]
fn timestamps_in_arrow_change_neither_pushdown_nor_errors() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_points(&sandbox);
    let arrow = sql.with("format", "arrow");

    let reply = arrow.send(
        "SELECT toDateTime(time) AS t, v / (SELECT max(v) FROM m), v IN (SELECT 1) FROM m LIMIT 1",
    );
    assert_eq!(
        read_columns(&sandbox, "arrow", &reply.body)[0][1],
        "timestamp[s, tz=UTC]"
    );

    let reply = arrow.send("SELECT toStartOfDay(toDateTime(time)) AS t, t, sum(v) FROM m GROUP BY t ORDER BY t DESC SETTINGS limit = 1");
    let day = json!(["t", "timestamp[s, tz=UTC]", ["2026-01-10 00:00:00+00:00"]]);
    assert_eq!(
        read_columns(&sandbox, "arrow", &reply.body),
        json!([day, day, ["sum(v)", "int64", [5460]]])
    );
    assert!(reply.header("Server-Timing").contains("aggregates"));

    let invalid = "SELECT now(), absent FROM m";
    assert!(arrow.error(invalid, 400).contains(invalid));
    assert_eq!(arrow.send("EXPLAIN SELECT now()").status, 200);
}
