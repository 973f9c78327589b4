//! Each read of a table gets only the rows that it needs.

use process_tests::{Node, Sandbox};

use super::PANEL_DAY;
use super::shortcuts::result;
use crate::random::{MINUTE, SECOND};
use crate::request::{SqlClient, cost, start_with_database};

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
