//! SIGTERM: running requests finish within a limit, and memory is flushed if configured. Also covers the notifications
//! to systemd.

use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use process_tests::client::encode;
use process_tests::raw::Raw;
use process_tests::{Sandbox, wait};
use serde_json::json;

/// The time limit for the node to react.
const NOTICE_LIMIT: Duration = Duration::from_secs(10);

#[test]
fn a_request_that_runs_is_finished_and_no_new_one_is_taken() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let mut running = Raw::connect(node.address()).unwrap();
    running
        .send(b"POST /write?db=db HTTP/1.1\r\nHost: test\r\nContent-Length: 7\r\n\r\nm v")
        .unwrap();
    let mut idle = Raw::connect(node.address()).unwrap();
    assert_eq!(idle.ask("GET", "/ping", "").unwrap().status, 204);
    node.signal("TERM");
    // The idle connection is closed, and the node no longer listens.
    assert_eq!(idle.rest().unwrap(), "");
    wait::until("the port is closed", NOTICE_LIMIT, || {
        Raw::connect(node.address()).is_err().then_some(())
    });
    running.send(b"=1 1").unwrap();
    let reply = running.reply().unwrap();
    assert_eq!(reply.status, 204);
    assert_eq!(reply.header("connection"), "close");
    node.stopped();
    assert!(!sandbox.data_files(".parquet").is_empty());
    let node = sandbox.start();
    let rows = node.client().rows("db", "SELECT v FROM m");
    assert_eq!(rows, [[json!(1), json!(1)]]);
    node.stop();
}

#[test]
fn a_node_ends_well_while_the_embedded_engine_works_on_queries() {
    const ROWS: usize = 200_000;
    const QUERIES: usize = 4;
    let sandbox = Sandbox::new().with("query", "executor", "\"clickhouse\"");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let lines: Vec<String> = (0..ROWS)
        .map(|row| format!("m,t={} v={row} {row}", row % 10))
        .collect();
    node.client().write("db", &lines.join("\n"));
    // Nobody waits for the responses, so only the shutdown can stop the queries.
    let query = format!(
        "SELECT mean(v), stddev(v), max(v) FROM m WHERE time >= 0 AND time < {ROWS} GROUP BY time(1ns), t"
    );
    let target = format!("/query?db=db&async=true&q={}", encode(&query));
    for _ in 0..QUERIES {
        assert_eq!(node.client().get(&target).status, 204);
    }
    assert!(
        node.client()
            .query("", "SHOW QUERIES")
            .to_string()
            .contains("stddev")
    );
    node.stop();
    let node = sandbox.start();
    assert_eq!(
        node.client().rows("db", "SELECT count(v) FROM m")[0][1],
        ROWS
    );
    node.stop();
}

#[test]
fn a_request_that_does_not_end_is_named_and_left() {
    let sandbox = Sandbox::new().with("server", "shutdown_grace_secs", "1");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let mut running = Raw::connect(node.address()).unwrap();
    let head = "POST /write?db=db&p=secret HTTP/1.1\r\nHost: test\r\nX-Request-Id: slow-1\r\nContent-Length: 7\r\n\r\nm";
    running.send(head.as_bytes()).unwrap();
    // The query itself and the one that lists it.
    wait::until("it runs", NOTICE_LIMIT, || {
        let metrics = node.client().get("/metrics").text();
        metrics
            .contains("\nhyperbytedb_http_requests_in_flight 2\n")
            .then_some(())
    });
    node.signal("TERM");
    node.stopped();
    let log = sandbox.log();
    let line = log.lines().find(|line| line.contains("request abandoned"));
    let line = line.unwrap_or_else(|| panic!("nobody is named:\n{log}"));
    for part in ["slow-1", "POST", "/write", "seconds="] {
        assert!(line.contains(part), "{part}: {line}");
    }
    assert!(!log.contains("secret"));
}

#[test]
fn a_hangup_without_certificates_ends_nothing() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.signal("HUP");
    wait::until("the log names it", NOTICE_LIMIT, || {
        sandbox.log().contains("SIGHUP").then_some(())
    });
    assert_eq!(node.client().get("/ping").status, 204);
    node.stop();
}

#[test]
fn without_a_flush_the_log_has_everything() {
    let sandbox = Sandbox::new().with("server", "flush_on_shutdown", "false");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    node.client().write("db", "m v=1 1");
    node.stop();
    assert!(sandbox.data_files(".parquet").is_empty());
    let node = sandbox.start();
    assert_eq!(node.client().rows("db", "SELECT v FROM m").len(), 1);
    node.stop();
}

#[test]
fn a_supervisor_is_told_when_the_node_answers() {
    let mut sandbox = Sandbox::new();
    let place = sandbox.path().join("notify");
    let supervisor = UnixDatagram::bind(&place).unwrap();
    supervisor.set_read_timeout(Some(NOTICE_LIMIT)).unwrap();
    let variable = format!("NOTIFY_SOCKET={}", place.display());
    sandbox.launcher = vec!["env".into(), variable];
    let node = sandbox.start();
    let mut told = [0; 64];
    let length = supervisor.recv(&mut told).unwrap();
    assert_eq!(&told[..length], b"READY=1");
    assert_eq!(node.client().get("/ping").status, 204);
    node.stop();
}
