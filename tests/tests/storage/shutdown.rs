//! Tests shutdown on SIGTERM: running requests get a limited time to finish, and the memtables are flushed if so
//! configured. Also covers the notifications to systemd.

use std::os::unix::net::UnixDatagram;

use process_tests::client::url_encode;
use process_tests::raw::RawConnection;
use process_tests::{Sandbox, tests_path, tools, wait};
use serde_json::json;

#[test]
fn shutdown_finishes_running_request_and_rejects_new_ones() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let mut in_flight = RawConnection::connect(node.address()).unwrap();
    in_flight
        .send(b"POST /write?db=db HTTP/1.1\r\nHost: test\r\nContent-Length: 7\r\n\r\nm v")
        .unwrap();
    let mut idle = RawConnection::connect(node.address()).unwrap();
    assert_eq!(idle.request("GET", "/ping", "").unwrap().status, 204);
    node.signal("TERM");
    // The idle connection is closed, and the node no longer listens.
    assert_eq!(idle.read_to_end().unwrap(), "");
    wait::until("the port is closed", || {
        RawConnection::connect(node.address())
            .is_err()
            .then_some(())
    });
    in_flight.send(b"=1 1").unwrap();
    let reply = in_flight.read_reply().unwrap();
    assert_eq!(reply.status, 204);
    assert_eq!(reply.header("connection"), "close");
    node.wait_stopped();
    assert!(!sandbox.data_files(".parquet").is_empty());
    let node = sandbox.start();
    let rows = node.client().rows("db", "SELECT v FROM m");
    assert_eq!(rows, [[json!(1), json!(1)]]);
    node.stop();
}

#[test]
fn shutdown_is_clean_during_long_queries() {
    const ROWS: usize = 200_000;
    const QUERIES: usize = 4;
    let sandbox = Sandbox::new();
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
    let target = format!("/query?db=db&async=true&q={}", url_encode(&query));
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
fn shutdown_is_clean_if_an_abandoned_query_ends_during_the_exit() {
    let mut sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    node.client().write("db", "m v=1 1\nm v=2 2");
    node.stop();

    let source = tests_path("tests/storage/shutdown/stalled_query.c");
    let library = tools::compile_library(&source, sandbox.path());
    let stalled = sandbox.path().join("stalled");
    sandbox.launcher.extend([
        "env".to_string(),
        format!("LD_PRELOAD={}", library.display()),
        format!("STALLED_FILE={}", stalled.display()),
    ]);
    let node = sandbox.start();
    let query = url_encode("SELECT v INTO copy FROM m");
    let target = format!("/query?db=db&async=true&q={query}");
    let reply = node.client().send("POST", &target, &[], b"").unwrap();
    assert_eq!(reply.status, 204);
    wait::until("the query stalls", || stalled.exists().then_some(()));

    node.stop();
}

#[test]
fn request_exceeding_grace_period_is_logged_and_abandoned() {
    let sandbox = Sandbox::new().with("server", "shutdown_grace_secs", "1");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let mut in_flight = RawConnection::connect(node.address()).unwrap();
    let head = "POST /write?db=db&p=secret HTTP/1.1\r\nHost: test\r\nX-Request-Id: slow-1\r\nContent-Length: 7\r\n\r\nm";
    in_flight.send(head.as_bytes()).unwrap();
    // Two requests are in flight: the write, and the request for the metrics.
    wait::until("it runs", || {
        let metrics = node.client().get("/metrics").text();
        metrics
            .contains("\nhyperbytedb_http_requests_in_flight 2\n")
            .then_some(())
    });
    node.signal("TERM");
    node.wait_stopped();
    let log = sandbox.log();
    let line = log.lines().find(|line| line.contains("request abandoned"));
    let line = line.unwrap_or_else(|| panic!("the abandoned request is not logged:\n{log}"));
    for part in ["slow-1", "POST", "/write", "seconds="] {
        assert!(line.contains(part), "{part}: {line}");
    }
    assert!(!log.contains("secret"));
}

#[test]
fn sighup_without_certificates_is_harmless() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.signal("HUP");
    wait::until("the signal is logged", || {
        sandbox.log().contains("SIGHUP").then_some(())
    });
    assert_eq!(node.client().get("/ping").status, 204);
    node.stop();
}

#[test]
fn shutdown_without_flush_recovers_from_wal() {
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
fn supervisor_is_notified_when_ready() {
    let mut sandbox = Sandbox::new();
    let socket_path = sandbox.path().join("notify");
    let supervisor = UnixDatagram::bind(&socket_path).unwrap();
    supervisor.set_read_timeout(Some(wait::DEADLINE)).unwrap();
    let variable = format!("NOTIFY_SOCKET={}", socket_path.display());
    sandbox.launcher = vec!["env".into(), variable];
    let node = sandbox.start();
    let mut message = [0; 64];
    let length = supervisor.recv(&mut message).unwrap();
    assert_eq!(&message[..length], b"READY=1");
    assert_eq!(node.client().get("/ping").status, 204);
    node.stop();
}
