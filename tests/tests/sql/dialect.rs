//! Where SQL differs from ClickHouse's, it gives the answers of standard SQL and of InfluxQL.

use std::time::{SystemTime, UNIX_EPOCH};

use process_tests::manual::page_blocks;
use process_tests::random::{SeededRng, seed_or};
use process_tests::{Node, Sandbox};
use serde_json::{Value, json};

use crate::random::{Choose, HOUR, SECOND};
use crate::request::{SqlClient, cost, start_with_database};

/// 2026-01-01T00:00:00Z, a Thursday.
const NEW_YEAR: i64 = 1_767_225_600 * SECOND;
/// Six points on each side of a midnight.
const NIGHT: &str = "time >= '2026-01-01 18:00:00' AND time < '2026-01-02 06:00:00'";

/// `m` has a point each hour for ten days, whose `v` counts the hours. `p` has three points, one of them without a tag.
pub fn start_with_points(sandbox: &Sandbox) -> (Node, SqlClient) {
    let (node, sql) = start_with_database(sandbox);
    let hourly = (0..240).map(|hour| format!("m,host=a v={hour}i {}\n", NEW_YEAR + hour * HOUR));
    sql.write(&hourly.collect::<String>());
    sql.write(&format!(
        "p,host=a v=1i {NEW_YEAR}\np,host=a v=2i {}\np v=4i,note=\"2026-01-01T00:00:00Z\" {}",
        NEW_YEAR + SECOND / 2,
        NEW_YEAR + HOUR
    ));
    (node, sql)
}

/// Runs each statement, and reports all whose lines of CSV, joined by spaces and without quotes, are other ones.
#[track_caller]
pub fn assert_answers(sql: &SqlClient, cases: &[(&str, &str)]) {
    let csv = sql.with("format", "csv");
    let mut wrong = Vec::new();
    for (statement, expected) in cases {
        let reply = csv.send(&statement.replace("$NIGHT", NIGHT));
        let text = reply.text().replace('"', "");
        let rows: Vec<_> = text.lines().skip(1).collect();
        if reply.status != 200 || rows.join(" ") != *expected {
            wrong.push(format!("{statement}\nexpected {expected}, got {text:.500}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[rustfmt::skip]
const TIME_ALIASES: &[(&str, &str)] = &[
    ("SELECT toDate(time) AS time, count(), argMax(v, time) FROM m WHERE $NIGHT GROUP BY time ORDER BY time", "2026-01-01,6,23 2026-01-02,6,29"),
    // As Superset writes it.
    ("SELECT toMonday(toDateTime(`time`)) AS `time`, count(*) FROM `db`.`m` WHERE $NIGHT GROUP BY toMonday(toDateTime(`time`))", "2025-12-29,12"),
    ("SELECT toDate(time) time, argMinIf(v, -toInt64(time), v < 20) FROM m PREWHERE $NIGHT GROUP BY 1 HAVING time = '2026-01-01'", "2026-01-01,19"),
    ("SELECT toDate(time) AS time, count() FROM (SELECT * FROM m) WHERE $NIGHT GROUP BY ALL HAVING toHour(max(time)) = 5", "2026-01-02,6"),
    ("SELECT toDate(time) AS time, count() FILTER (WHERE toHour(time) = 19) FROM m WHERE $NIGHT GROUP BY ROLLUP(time) ORDER BY time", "2026-01-01,1 2026-01-02,0 ,1"),
    ("SELECT toDate(time) AS time, toHour(time) AS h FROM m WHERE $NIGHT GROUP BY time, h ORDER BY time, h LIMIT 2", "2026-01-01,18 2026-01-01,19"),
    ("SELECT toDate(time) AS time, toHour(time), time AS raw FROM m WHERE v = 5", "2026-01-01,5,2026-01-01T05:00:00.000000000Z"),
    ("SELECT toDate(time) AS time, v FROM m WHERE $NIGHT QUALIFY row_number() OVER (ORDER BY time DESC) = 1", "2026-01-02,29"),
    ("SELECT toDate(time) AS time, toDayOfMonth(time), lag(max(v)) OVER (ORDER BY time) FROM m WHERE $NIGHT GROUP BY time ORDER BY time", "2026-01-01,1, 2026-01-02,2,23"),
    ("SELECT max(time) AS time, argMax(v, time) FROM m WHERE $NIGHT", "2026-01-02T05:00:00.000000000Z,29"),
    ("SELECT 7 AS time, count() FROM m WHERE $NIGHT", "7,12"),
    ("WITH toDate(time) AS time SELECT time, count() FROM m WHERE $NIGHT GROUP BY time ORDER BY time", "2026-01-01,6 2026-01-02,6"),
    ("SELECT toDate(time) AS time, count() FROM m JOIN p USING (time) WHERE time > '2026-01-01' GROUP BY time", "2026-01-01,1"),
    ("SELECT toDate(b.time) AS time, a.v FROM m a JOIN p b ON a.v = b.v WHERE time = '2026-01-01 01:00:00'", "2026-01-01,4"),
    ("SELECT toDate(time) AS time, v FROM m JOIN (SELECT max(time) AS t FROM p) l ON time = t", "2026-01-01,1"),
    ("SELECT (toDate(time) AS time), count() FROM m WHERE $NIGHT GROUP BY time ORDER BY time", "2026-01-01,6 2026-01-02,6"),
    ("SELECT toDayOfMonth(toDate(time) AS time) x, count() FROM m WHERE $NIGHT GROUP BY x ORDER BY x", "1,6 2,6"),
    ("SELECT count() FROM (SELECT * REPLACE (toDate(time) AS time) FROM m WHERE $NIGHT)", "12"),
    // These mean the alias.
    ("SELECT DISTINCT toDate(time) AS time, max(v) OVER (PARTITION BY host, time) FROM m WHERE $NIGHT ORDER BY time", "2026-01-01,23 2026-01-02,29"),
    ("SELECT toDate(time) AS time, v FROM m WHERE $NIGHT QUALIFY row_number() OVER (PARTITION BY time ORDER BY time DESC) = 1 ORDER BY v", "2026-01-01,23 2026-01-02,29"),
    ("SELECT count() FROM (SELECT toDate(time) AS time FROM m) WHERE time = '2026-01-02'", "24"),
    ("SELECT number + 1 AS time FROM numbers(3) WHERE time > 2", "3"),
    ("WITH 238 AS time SELECT v FROM m WHERE v > time", "239"),
    ("SELECT toDate(time) AS time FROM m WHERE arrayExists(time -> time = v, [30])", "2026-01-02"),
    ("SELECT toDate(time) AS time, count() FROM m WHERE time = '2026-01-02' GROUP BY time SETTINGS prefer_column_name_to_alias = 0", "2026-01-02,24"),
];

#[test]
fn alias_called_time_hides_the_column_only_after_grouping() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_points(&sandbox);
    assert_answers(&sql, TIME_ALIASES);
}

#[rustfmt::skip]
const STANDARD_FORMS: &[(&str, &str)] = &[
    ("SELECT max(time), min(host), argMax(time, time), count() FROM m WHERE v < 0", ",,,0"),
    ("SELECT host, maxIf(time, v < 0) FROM m GROUP BY host", "a,"),
    ("SELECT count(a), count(b), count(c), count(d) FROM (SELECT lag(time) OVER w a, LEAD(host, 2) OVER w b, nth_value(time, 4) OVER w c, lag(time, 1, time) OVER w d FROM m WINDOW w AS (ORDER BY time))", "239,238,237,240"),
    ("SELECT lag([1]) OVER (ORDER BY time) FROM p ORDER BY time", "[] [1] [1]"),
    ("SELECT host IS NULL, count() FROM p GROUP BY host WITH ROLLUP ORDER BY 2", "0,1 0,2 1,3"),
    ("SELECT count() FROM (SELECT host FROM m EXCEPT SELECT 'b')", "1"),
    ("SELECT count() FROM (SELECT host FROM m INTERSECT SELECT host FROM p)", "1"),
    ("SELECT count() FROM (SELECT host FROM m UNION SELECT host FROM p)", "2"),
    ("WITH totals AS (SELECT sum(v) AS s FROM p) SELECT s FROM totals", "7"),
    ("SELECT sum(v) FROM p PREWHERE v = 1 OR v = 2 WHERE v = 2 OR v = 4", "2"),
    ("SELECT sum(v) FROM p WHERE time IN ('2026-01-01T00:00:00.500000000Z', '2026-01-01T02:00:00+01:00')", "6"),
    ("SELECT sum(v) FROM p WHERE (p.time, host) NOT IN (('2026-01-01T00:00:00Z', 'a'), ('2026-01-01T01:00:00Z', 'a'))", "6"),
    ("SELECT sum(v) FROM m WHERE time = '2026-01-01T01:00:00Z' OR time = '2026-01-01T02:00:00Z' OR '2026-01-01T04:00:00Z' = time", "7"),
    ("SELECT count() FROM (SELECT toDateTime(toStartOfDay(time)) AS t FROM m) WHERE t IN ('2026-01-02T00:00:00Z')", "24"),
    ("SELECT sum(v) FROM p WHERE CAST(time AS DateTime) IN ('2026-01-01T00:00:00Z') OR time::DateTime64(3) IN ('2026-01-01T01:00:00Z')", "7"),
    ("SELECT toYear(maxSimpleState(time)) FROM p", "2026"),
    ("SELECT sum(v) FROM p WHERE note IN ('2026-01-01T00:00:00Z')", "4"),
    ("SELECT count() FROM (SELECT toStartOfHour(time) AS t FROM p GROUP BY t ORDER BY t WITH FILL FROM toStartOfHour(now()) - INTERVAL 5 HOUR TO now() - INTERVAL 1 HOUR STEP INTERVAL 1 DAY)", "3"),
    ("SELECT toDate(time) FROM p GROUP BY 1 ORDER BY 1 WITH FILL TO toDateTime('2026-01-02 10:00:00') STEP INTERVAL 1 DAY", "2026-01-01 2026-01-02"),
    ("SELECT toDate(time) AS t, host, max(v) AS top FROM m WHERE v IN (0, 48) GROUP BY t, host ORDER BY host, t WITH FILL INTERPOLATE (top)", "2026-01-01,a,0 2026-01-02,a,0 2026-01-03,a,48"),
    ("SELECT toHour(date_bin('6 hours', time, '2030-01-01 01:00:00')), toHour(time_bucket(INTERVAL 6 HOUR, time, INTERVAL 2 HOUR)) FROM m WHERE v = 12", "7,8"),
    ("SELECT toDayOfWeek(time_bucket('1 week', time)), toDayOfWeek(time_bucket('1 week', time, INTERVAL 1 DAY)) FROM m WHERE v = 12", "1,2"),
    ("SELECT toDate(time) AS t, toHour(max(time)), count() FROM m WHERE v IN (1, 50) GROUP BY t ORDER BY t WITH FILL", "2026-01-01,1,1 2026-01-02,,0 2026-01-03,2,1"),
    ("SELECT toUnixTimestamp(time_bucket('1d', time, 'Asia/Tokyo')), date_bin(INTERVAL 1 MONTH, time) FROM m WHERE v = 15", "1767279600,2026-01-01"),
];

/// The answers with `standard_sql = 0`.
#[rustfmt::skip]
const CLICKHOUSE_FORMS: &[(&str, &str)] = &[
    ("SELECT toYear(max(time)) FROM m WHERE v < 0 SETTINGS standard_sql = 0", "1970"),
    ("SELECT toYear(max(time)) FROM m WHERE v < 0 SETTINGS aggregate_functions_null_for_empty = 0", "1970"),
    ("SELECT count() FROM (SELECT host FROM m EXCEPT SELECT 'b') SETTINGS standard_sql = false", "240"),
    ("SELECT toDate(time) AS time, count() FROM m WHERE time = '2026-01-02' GROUP BY time SETTINGS standard_sql = 0", "2026-01-02,24"),
];

#[test]
fn ordinary_statements_give_standard_answers_unless_a_setting_says_otherwise() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_points(&sandbox);
    assert_answers(&sql, &[STANDARD_FORMS, CLICKHOUSE_FORMS].concat());
    for (statement, advice) in [
        (
            "SELECT host, time, v FROM p ORDER BY host, time WITH FILL FROM 1767225600 STEP 60 INTERPOLATE (v)",
            "last_value",
        ),
        ("SELECT date_bin('1 fortnight', time) FROM m", "one unit"),
        ("SELECT date_bin('1h', time, time) FROM m", "constant"),
        ("SELECT 1 SETTINGS standard_sql = 2", "0 or 1"),
    ] {
        let error = sql.error(statement, 400);
        assert!(error.contains(advice), "{statement}: {error}");
    }
}

#[test]
fn rewritten_statement_keeps_its_column_names_and_errors() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_points(&sandbox);
    let names = |statement: &str| -> Vec<String> {
        let rows = sql.objects(statement);
        rows[0].as_object().unwrap().keys().cloned().collect()
    };
    for statement in [
        "SELECT *, lag(time) over (order by time), time<=now(), lead(v) OVER () next FROM p",
        "SELECT toDate(time) AS time, argMax(v,time) FROM m GROUP BY time",
        "SELECT * FROM (SELECT toStartOfInterval(time, INTERVAL 48 HOUR), count() FROM m GROUP BY 1)",
    ] {
        let original = format!("{statement} SETTINGS standard_sql = 0");
        assert_eq!(names(statement), names(&original));
    }
    let bucket = "date_bin(INTERVAL 1 HOUR, time)";
    assert_eq!(names(&format!("SELECT {bucket} FROM p")), [bucket]);

    let statement = "SELECT toDate(time) AS time, absent FROM m WHERE time <= now()";
    let error = sql.error(statement, 400);
    assert!(error.contains(statement), "{error}");
    let error = sql.error(&format!("{statement} 1"), 400);
    assert!(error.contains("line 1, column 64"), "{error}");
}

#[test]
fn range_up_to_now_has_the_newest_point_and_is_pushed_down_at_both_ends() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let now = now.as_nanos() as i64;
    sql.write(&format!("m v=1 {}\nm v=1 {}", now - 2 * HOUR, now + HOUR));
    let conditions = [
        "time > now() - INTERVAL 1 HOUR AND time <= now()",
        "m.time BETWEEN now() - 3600 AND NOW()",
        "CURRENT_TIMESTAMP >= time AND (now('UTC') - toIntervalHour(1)) < time",
    ];
    for (count, condition) in (1..).zip(conditions.repeat(2)) {
        sql.write("m v=1");
        let reply = sql.send(&format!("SELECT count() AS n FROM m WHERE {condition}"));
        assert_eq!(reply.json()["data"], json!([{ "n": count }]), "{condition}");
        assert_eq!(cost(&reply, "rows"), count, "{condition}");
    }
}

/// The rows of all series of an InfluxQL statement, with times in nanoseconds.
fn influxql_rows(node: &Node, statement: &str) -> Vec<Value> {
    let document = node.client().query("db", statement);
    let series = document["results"][0]["series"].as_array().unwrap();
    let rows = series
        .iter()
        .flat_map(|series| series["values"].as_array().unwrap());
    rows.cloned().collect()
}

#[test]
fn buckets_of_any_number_of_hours_equal_influxql() {
    let sandbox = Sandbox::new();
    let (node, sql) = start_with_points(&sandbox);
    for hours in [5, 6, 25, 36, 48, 168] {
        let influxql = format!(
            "SELECT sum(v) FROM m WHERE time < '2027-01-01' GROUP BY time({hours}h) fill(none)"
        );
        let expected = Value::from(influxql_rows(&node, &influxql));
        for bucket in [
            format!("toStartOfInterval(time, INTERVAL {hours} HOUR)"),
            format!("toStartOfInterval(time, toIntervalHour({hours}))"),
            "toStartOfInterval(time, INTERVAL {hours:UInt8} hour)".to_string(),
            "toStartOfInterval(time, width)".to_string(),
            format!("date_bin(INTERVAL '{hours} hours', time, TIMESTAMP '1970-01-01 00:00:00')"),
            format!("time_bucket('{hours}h', time)"),
            format!("time_bucket(time, INTERVAL {hours} HOUR)"),
        ] {
            let statement = format!(
                "WITH INTERVAL {hours} HOUR AS width SELECT toInt64({bucket}) * {SECOND} AS t, sum(v) FROM m GROUP BY t ORDER BY t"
            );
            let rows = sql.with("param_hours", &hours.to_string()).rows(&statement);
            assert_eq!(rows, expected, "{statement}");
        }
    }
}

#[test]
fn recipes_for_fill_in_the_manual_equal_influxql() {
    let mut rng = SeededRng::new(seed_or(1));
    let sandbox = Sandbox::new();
    let (node, sql) = start_with_database(&sandbox);
    let mut lines = String::new();
    for pump in 0..8 {
        // Some points lie outside the hour, and some lack the field.
        for _ in 0..1 + rng.below(40) {
            let time = NEW_YEAR + (rng.below(4800) as i64 - 600) * SECOND;
            let field = rng.pick(&["watts", "watts", "total"]);
            lines += &format!("power,pump=p{pump} {field}={} {time}\n", rng.below(100));
        }
    }
    sql.write(&lines);

    let blocks = page_blocks("docs/reference/sql.md");
    let recipe = blocks.iter().find(|block| block.text.contains("WITH FILL"));
    let recipe = recipe.unwrap().text.split('"').nth(1).unwrap();
    let recipe = recipe.replace("00:03:00", "01:00:00");
    for (column, fill) in [("mean", "null"), ("zero", "0"), ("previous", "previous")] {
        let end = NEW_YEAR + HOUR;
        let expected = influxql_rows(
            &node,
            &format!(
                "SELECT mean(watts) FROM power WHERE time >= {NEW_YEAR} AND time < {end} GROUP BY time(1m), pump fill({fill})"
            ),
        );
        let actual = sql.rows(&format!(
            "SELECT toInt64(t) * {SECOND} AS start, {column} FROM ({recipe}) ORDER BY pump, t"
        ));
        let actual = actual.as_array().unwrap();
        assert!(
            expected.len() > 60 && expected.len() == actual.len(),
            "fill({fill})"
        );
        for (expected, actual) in expected.iter().zip(actual) {
            let rounded = |row: &Value| {
                (
                    row[0].as_i64(),
                    row[1].as_f64().map(|mean| (mean * 1e6).round()),
                )
            };
            assert_eq!(rounded(actual), rounded(expected), "fill({fill})");
        }
    }
}
