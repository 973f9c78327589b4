//! Each read of a table gets only the rows that it needs, and that the other parts of its statement can match.

use process_tests::{Node, Sandbox};

use super::PANEL_DAY;
use super::shortcuts::result;
use crate::random::{MINUTE, SECOND};
use crate::request::{SqlClient, compact, cost, start_with_database};

const HOST_COUNT: i64 = 20;
const POINTS_PER_HOST: i64 = 1000;

/// Starts a node on which 20 hosts report each minute. `h0` is retired early, and `v` is highest in one point of `h3`.
/// The points stay in memory, where the node counts exactly the rows that it selects.
fn start_with_hosts(sandbox: &Sandbox) -> (Node, SqlClient) {
    let (node, sql) = start_with_database(sandbox);
    let time = |minute: i64| PANEL_DAY * SECOND + minute * MINUTE;
    let mut lines = String::new();
    for host in 0..HOST_COUNT {
        for minute in 0..if host == 0 { 10 } else { POINTS_PER_HOST } {
            let v = if (host, minute) == (3, 77) {
                999
            } else {
                minute % 100
            };
            lines += &format!("cpu,host=h{host} v={v},n={minute}i {}\n", time(minute));
        }
    }
    lines += &format!(
        "alarm,host=h7 level=1i {}\nalarm,host=h9 level=2i {}",
        time(5),
        time(900)
    );
    sql.write(&lines);
    (node, sql)
}

fn sandbox_that_ignores_costs() -> Sandbox {
    Sandbox::new().with_variable("HYPERBYTEDB_TEST_SQL_IGNORES_COSTS", "1")
}

/// Fails unless the statement has the same result without pushdown. Returns the number of rows that it reads.
#[track_caller]
fn count_read_rows(sql: &SqlClient, statement: &str) -> u64 {
    let pushed = sql.send(statement);
    let plain = sql.with("pushdown", "false").send(statement);
    assert_eq!(pushed.status, 200, "{statement}: {}", pushed.text());
    assert_eq!(result(&pushed), result(&plain), "{statement}");
    cost(&pushed, "rows")
}

#[test]
fn reads_of_one_table_get_no_more_rows_together_than_each_alone() {
    let sandbox = sandbox_that_ignores_costs();
    let (_node, sql) = start_with_hosts(&sandbox);
    let first = "SELECT host, v FROM cpu WHERE host = 'h1'";
    let second = "SELECT host, v FROM db.cpu WHERE time < '2021-03-28 00:05:00'";
    let alone = count_read_rows(&sql, first) + count_read_rows(&sql, second);

    for statement in [
        format!("{first} UNION ALL {second}"),
        format!("SELECT * FROM ({first}) AS a FULL JOIN ({second}) AS b ON a.v = b.v"),
        format!("WITH cpu AS ({first}) SELECT * FROM cpu UNION ALL {second}"),
        format!("SELECT (SELECT sum(v + 1) FROM ({second})) AS total, v FROM ({first})"),
    ] {
        assert_eq!(count_read_rows(&sql, &statement), alone, "{statement}");
    }
}

#[test]
fn copies_of_a_table_show_in_no_name_list_or_error() {
    let sandbox = sandbox_that_ignores_costs();
    let (_node, sql) = start_with_hosts(&sandbox);
    let alarms = "SELECT level FROM alarm WHERE host = 'h7' UNION ALL SELECT level FROM alarm";

    for statement in [
        "SELECT (SELECT sum(level + 1) FROM alarm WHERE host = 'h7'), level FROM alarm",
        "SELECT host IN (SELECT host FROM alarm WHERE level = 1) FROM alarm",
        "SELECT db.alarm.level FROM db.alarm UNION ALL SELECT db.alarm.level FROM db.alarm WHERE host = 'h7'",
        "SELECT * FROM alarm, alarm AS other WHERE other.host = 'h7'",
        "SELECT _table, level FROM alarm WHERE host = 'h7' UNION ALL SELECT _table, level FROM alarm",
        "SELECT `_database`, level FROM alarm WHERE host = 'h7' UNION ALL SELECT `_database`, level FROM alarm",
        &format!("{alarms} UNION ALL SELECT toInt64(count()) FROM system.tables"),
    ] {
        count_read_rows(&sql, statement);
    }

    let error = sql.error(&format!("SELECT intDiv(1, level - 1) FROM ({alarms})"), 400);
    assert!(
        error.contains("Division by zero") && !error.contains("copy"),
        "{error}"
    );
    assert!(
        !sql.names("SHOW DATABASES")
            .contains(&"_hyperbytedb".to_owned())
    );
}

/// Each with the most rows that it may read. `$N` gives the newest time of each host.
#[rustfmt::skip]
const DEPENDENT_READS: &[(&str, u64)] = &[
    ("SELECT c.* FROM cpu AS c JOIN ($N) AS l ON c.host = l.host AND c.time = l.newest", 1200),
    ("SELECT c.* FROM ($N) AS l LEFT JOIN cpu AS c ON c.host = l.host AND c.time = l.newest", 1200),
    ("SELECT * FROM cpu WHERE (host, time) IN ($N)", 1200),
    ("SELECT * FROM cpu AS c WHERE time = (SELECT max(i.time) FROM cpu AS i WHERE i.host = c.host)", 1200),
    ("SELECT stddev(v) FROM cpu WHERE host IN (SELECT DISTINCT host FROM alarm)", 2002),
    ("SELECT host, sum(v) FROM cpu WHERE host IN (SELECT host FROM alarm) GROUP BY host", 2002),
    ("SELECT sum(v) FROM cpu AS c WHERE EXISTS (SELECT 1 FROM alarm AS a WHERE a.host = c.host)", 2002),
    ("SELECT count(c.v) FROM alarm AS a LEFT JOIN cpu AS c ON a.host = c.host AND c.time BETWEEN a.time AND a.time + INTERVAL 5 MINUTE", 2002),
    ("SELECT c.v FROM alarm AS a ASOF JOIN cpu AS c ON a.host = c.host AND a.time >= c.time", 2002),
    ("SELECT v FROM alarm JOIN cpu USING (host, time)", 4),
    ("SELECT c.v FROM cpu AS c JOIN alarm AS a ON a.time = c.time JOIN alarm AS b ON b.host = c.host", 8),
    ("SELECT name, sum(v) FROM cpu JOIN (VALUES ('h1', 'one'), ('h2', 'two')) AS l(code, name) ON host = code GROUP BY name", 2000),
    ("SELECT sum(v + 1) AS total FROM cpu WHERE host = (SELECT max(host) FROM alarm)", 2002),
    ("SELECT v FROM cpu WHERE host IN (SELECT host FROM alarm WHERE host = 'nobody')", 0),
];

/// The rows of `cpu` that have no match can reach the result, or change it.
#[rustfmt::skip]
const INDEPENDENT_READS: &[&str] = &[
    "SELECT count(), sum(v) FROM cpu LEFT JOIN alarm USING (host)",
    "SELECT count(), sum(v) FROM alarm FULL JOIN cpu USING (host)",
    "SELECT count(), sum(v) FROM cpu ANTI JOIN alarm USING (host)",
    "SELECT sum(v + 1) AS total FROM cpu WHERE host NOT IN (SELECT host FROM alarm)",
    "SELECT sum(v + 1) AS total FROM cpu WHERE host IN (SELECT host FROM alarm) OR n = 5",
    "SELECT sum(v) FROM cpu JOIN alarm ON cpu.host = alarm.host OR cpu.time = alarm.time",
    "SELECT sum(r) FROM (SELECT host, rank() OVER (ORDER BY v) AS r FROM cpu) AS c JOIN alarm USING (host)",
    "SELECT sum(v) FROM (SELECT host, v, host IN (SELECT host FROM alarm) AS f FROM cpu ORDER BY v + n, host LIMIT 50) WHERE f",
    "WITH c AS (SELECT * FROM cpu) SELECT sum(v) FROM c JOIN alarm USING (host) UNION ALL SELECT sum(v) FROM c",
    "SELECT sum(v + 1) AS total FROM cpu WHERE n = EXISTS (SELECT level + 5 FROM alarm WHERE level = 2)",
    "SELECT sum(v + 1) AS total FROM cpu JOIN format(Values, '(''h1''),(''h2'')') AS l ON host = l.c1",
    "SELECT sum(v + 1) AS total FROM cpu JOIN format(CSV, 'h1') AS l ON host = l.c1, (VALUES ('x', 'y')) AS k(a, b)",
    // ClickHouse's answer to such a join can depend on the blocks in which it gets its rows.
    "SELECT b.time FROM alarm AS a ASOF JOIN (SELECT host, cpu.time AS time FROM cpu JOIN alarm USING (host)) AS b USING (host, time)",
    "SELECT sum(v) FROM cpu JOIN (SELECT time + INTERVAL 1 MINUTE AS time FROM alarm) AS a USING (time)",
];

#[test]
fn large_read_is_narrowed_by_a_small_one_only_if_its_other_rows_cannot_matter() {
    let sandbox = sandbox_that_ignores_costs();
    let (_node, sql) = start_with_hosts(&sandbox);

    let mut unexpected = Vec::new();
    for (form, rows_max) in DEPENDENT_READS {
        let statement = form.replace(
            "$N",
            "SELECT host, max(time) AS newest FROM cpu GROUP BY host",
        );
        let rows = count_read_rows(&sql, &statement);
        if rows > *rows_max {
            unexpected.push((form, rows));
        }
    }
    for statement in INDEPENDENT_READS {
        let rows = count_read_rows(&sql, statement);
        if rows < ((HOST_COUNT - 1) * POINTS_PER_HOST) as u64 {
            unexpected.push((statement, rows));
        }
    }
    assert!(unexpected.is_empty(), "{unexpected:#?}");
}

#[test]
fn values_that_no_row_of_the_small_side_has_still_find_their_matches() {
    let sandbox = sandbox_that_ignores_costs();
    let (_node, sql) = start_with_database(&sandbox);
    sql.write("cpu v=1 0\ncpu,host=a n=2i 5\ncpu,host=b v=3 9\nalarm,host=a level=1i 9\nalarm,host=b v=7 5");

    for (source, key) in [
        (
            "SELECT max(host) AS host FROM alarm WHERE level > 5",
            "a.host = c.host",
        ),
        (
            "SELECT max(time) AS time FROM alarm WHERE level > 5",
            "a.time = c.time",
        ),
        (
            "SELECT host FROM alarm GROUP BY ROLLUP(host)",
            "a.host = c.host",
        ),
        (
            "SELECT host FROM alarm GROUP BY GROUPING SETS ((host), ())",
            "a.host = c.host",
        ),
        (
            "SELECT y.host AS host FROM alarm AS x LEFT JOIN alarm AS y ON x.level = y.level + 1",
            "a.host = c.host",
        ),
        (
            "SELECT min(host) AS host, min(time) AS time FROM alarm GROUP BY length(alarm.host)",
            "a.host = c.host AND a.time = c.time",
        ),
        (
            "SELECT time FROM alarm WHERE host = 'b' ORDER BY time WITH FILL FROM toDateTime64(0, 9, 'UTC')",
            "a.time = c.time AND c.v = 1",
        ),
        ("SELECT v FROM alarm", "a.v IS NOT DISTINCT FROM c.v"),
    ] {
        let statement = format!(
            "SELECT count() FROM cpu AS c JOIN ({source}) AS a ON {key} AND c.time != fromUnixTimestamp64Nano(9) \
             AND (c.host = '' OR c.n = 2) SETTINGS standard_sql = 0, join_use_nulls = 0"
        );
        assert_ne!(sql.value(&statement), 0, "{statement}");
        count_read_rows(&sql, &statement);
    }
}

#[test]
fn row_of_the_maximum_is_found_by_the_bounds_of_pages() {
    let sandbox = Sandbox::new();
    let (node, sql) = start_with_database(&sandbox);
    let lines: String = (0..100_000)
        .map(|index| format!("cpu v={index} {index}\n"))
        .collect();
    sql.write(&lines);
    compact(&node);

    let maximum = count_read_rows(&sql, "SELECT max(v) FROM cpu");
    let rows = count_read_rows(&sql, "SELECT * FROM cpu WHERE v = (SELECT max(v) FROM cpu)");
    assert!(
        rows < maximum + 20_000,
        "{rows} rows, of which {maximum} for the maximum"
    );
}

#[test]
fn source_that_turns_out_to_be_large_is_read_only_once() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_hosts(&sandbox);
    let lines: String = (0..1000)
        .map(|index| format!("alarm,host=h{} level=3i {index}\n", index % 2))
        .collect();
    sql.write(&lines);

    let all = count_read_rows(&sql, "SELECT sum(v + 1) AS total FROM cpu");
    let join = "SELECT sum(v) FROM cpu SEMI JOIN (SELECT host FROM alarm WHERE level > 2) AS a USING (host)";
    assert_eq!(count_read_rows(&sql, join), all + 1002);
    assert_eq!(
        count_read_rows(&sql, &join.replace("> 2", "= 2")),
        1000 + 1002
    );
}

#[test]
fn count_beside_the_last_time_takes_aggregates_only_if_each_series_has_many_points() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);

    for (table, series_count, way) in [("short", 25_000, "rows"), ("long", 100, "aggregates")] {
        let lines: String = (0..100_000)
            .map(|index| format!("{table},id={} v=1 {index}\n", index % series_count))
            .collect();
        sql.write(&lines);

        let reply = sql.send(&format!("SELECT count(), max(time) FROM {table}"));
        assert_eq!(
            reply.header("x-grafana-meta-add-hyperbytedb-pushdown"),
            way,
            "{table}"
        );
    }
}
