//! SQL statements are listed, counted and cancelled like those of InfluxQL.

use std::thread;

use process_tests::raw::RawConnection;
use process_tests::{Node, Sandbox, wait};
use serde_json::json;

use crate::engines::{ENDLESS, Process, metric, only_engine};
use crate::request::{SqlClient, start_with_database};

/// Starts a node that has the measurement `m` and an idle engine.
fn start_with_engine(sandbox: &Sandbox) -> (Node, SqlClient, Process) {
    let (node, sql) = start_with_database(sandbox);
    sql.write("m v=1 1");
    assert_eq!(sql.value("SELECT v FROM m"), 1);
    let engine = only_engine(&node);
    (node, sql, engine)
}

/// The id under which `SHOW QUERIES` lists a statement.
fn query_id(node: &Node, statement: &str) -> Option<u64> {
    let rows = node.client().rows("", "SHOW QUERIES");
    rows.iter()
        .find(|row| row[1] == statement && row[2] == "db")?[0]
        .as_u64()
}

fn kill_query(node: &Node, statement: &str) {
    let id = wait::until("the statement is listed", || query_id(node, statement));
    node.client().run(&format!("KILL QUERY {id}"));
}

fn wait_until_unlisted(node: &Node, statement: &str) {
    wait::until("the statement ends", || {
        query_id(node, statement).is_none().then_some(())
    });
}

#[test]
fn kill_query_ends_a_waiting_and_a_running_statement() {
    let sandbox = Sandbox::new().with("sql", "processes_max", "1");
    let (node, sql, engine) = start_with_engine(&sandbox);
    thread::scope(|scope| {
        let running = scope.spawn(|| sql.error(ENDLESS, 503));
        engine.wait_until_busy();
        let killed = scope.spawn(|| sql.error("SELECT 'killed'", 503));
        let patient = scope.spawn(|| sql.value("SELECT 'patient'"));
        wait::until("two statements wait", || {
            (metric(&node, "hyperbytedb_sql_statements_waiting") == 2.0).then_some(())
        });
        kill_query(&node, "SELECT 'killed'");
        assert_eq!(killed.join().unwrap(), "query interrupted");
        assert!(engine.is_running() && !running.is_finished());

        kill_query(&node, ENDLESS);
        assert_eq!(running.join().unwrap(), "query interrupted");
        engine.assert_ends();
        assert_eq!(patient.join().unwrap(), "patient");
    });
    wait_until_unlisted(&node, ENDLESS);
    assert_eq!(metric(&node, "hyperbytedb_sql_statements_waiting"), 0.0);
}

#[test]
fn kill_query_ends_a_statement_whose_client_does_not_read() {
    // The node would otherwise end the query by itself, once its client has stalled for this long.
    let sandbox = Sandbox::new().with("server", "body_timeout_secs", "3600");
    let (node, sql, engine) = start_with_engine(&sandbox);
    let statement = "SELECT number FROM numbers(10000000000000)";
    let mut body = sql.open(statement);
    engine.wait_until_idle();
    kill_query(&node, statement);
    engine.assert_ends();
    wait_until_unlisted(&node, statement);
    assert!(std::io::copy(&mut body, &mut std::io::sink()).is_err());
}

#[test]
fn timeout_ends_the_statement_and_its_engine_measured() {
    // Even a short statement can take seconds on a busy machine.
    let sandbox = Sandbox::new().with("server", "query_timeout_secs", "10");
    let (_node, sql, engine) = start_with_engine(&sandbox);
    let error = sql.error(ENDLESS, 503);
    assert!(error.contains("server.query_timeout_secs"), "{error}");
    engine.assert_ends();
    assert_eq!(sql.value("SELECT v FROM m"), 1);
}

#[test]
fn client_that_disconnects_ends_the_statement_and_its_engine() {
    // The node would otherwise end the query by itself, once its client has stalled for this long.
    let sandbox = Sandbox::new().with("server", "body_timeout_secs", "3600");
    let (node, sql, engine) = start_with_engine(&sandbox);
    let mut connection = RawConnection::connect(node.address()).unwrap();
    connection
        .send_request("POST", "/api/v1/sql?db=db", ENDLESS)
        .unwrap();
    engine.wait_until_busy();
    drop(connection);
    engine.assert_ends();
    wait_until_unlisted(&node, ENDLESS);

    // This statement sends its first rows, and then computes without sending any more.
    let statement = "SELECT number FROM numbers(10000000000000) WHERE sipHash64(number) = 0 OR intDiv(number, 1000000) = 0";
    let body = sql.open(statement);
    let engine = only_engine(&node);
    drop(body);
    engine.assert_ends();
    wait_until_unlisted(&node, statement);
}

#[test]
fn node_that_is_killed_or_shut_down_leaves_no_engine() {
    for (is_busy, is_killed) in [(false, true), (true, true), (false, false), (true, false)] {
        let sandbox = Sandbox::new().with("server", "shutdown_grace_secs", "1");
        let (node, _, engine) = start_with_engine(&sandbox);
        let mut connection = RawConnection::connect(node.address()).unwrap();
        if is_busy {
            connection
                .send_request("POST", "/api/v1/sql?db=db", ENDLESS)
                .unwrap();
            engine.wait_until_busy();
        }
        if is_killed {
            node.kill();
        } else {
            node.stop();
        }
        engine.assert_ends();
    }
}

#[test]
fn summary_and_metrics_count_sql_but_keep_no_password() {
    let sandbox = Sandbox::new().with("logging", "slow_query_ms", "1");
    let (node, sql, _) = start_with_engine(&sandbox);
    for limit in 2..5 {
        assert_eq!(sql.value(&format!("SELECT v FROM m WHERE v < {limit}")), 1);
    }
    sql.error("SELECT missing FROM m", 400);
    for mistake in [
        "CREATE USER ann WITH PASSWORD 'hunter2'",
        "CREATE USER ann IDENTIFIED BY 'hunter2'",
        "SET PASSWORD FOR ann = 'hunter2'",
        "SELECT 1; CREATE USER ann WITH PASSWORD 'hunter2'",
    ] {
        sql.error(mistake, 400);
    }
    let summary = node.client().get("/api/v1/statements?stmt_type=sql").json();
    let entries = summary["statements"].as_array().unwrap();
    let counts = |text: &str| {
        let entry = entries
            .iter()
            .find(|entry| entry["normalized_query"] == text);
        let entry = entry.unwrap_or_else(|| panic!("{text}: {summary}"));
        json!([entry["exec_count"], entry["error_count"]])
    };
    assert_eq!(counts("SELECT v FROM m WHERE v < ?"), json!([3, 0]));
    assert_eq!(counts("SELECT missing FROM m"), json!([1, 1]));
    for text in [
        node.client().get("/api/v1/statements").text(),
        sandbox.log(),
    ] {
        assert!(!text.contains("hunter2"), "{text}");
    }
    for (name, expected) in [
        ("query_statements_total{statement=\"sql\"}", 5.0),
        ("query_errors_total{statement=\"sql\"}", 1.0),
        ("query_rows_returned_total", 4.0),
        ("sql_processes", 1.0),
        ("sql_engine_starts_total", 1.0),
        ("sql_engine_failures_total", 0.0),
    ] {
        assert_eq!(
            metric(&node, &format!("hyperbytedb_{name}")),
            expected,
            "{name}"
        );
    }
}
