//! Limits that InfluxDB lacks must not lose data with default settings, and configured limits must count correctly.

use std::io::{Read, Write};
use std::time::{Duration, Instant};

use flate2::Compression;
use flate2::write::GzEncoder;
use process_tests::client::url_encode;
use process_tests::raw::RawConnection;
use process_tests::{Client, Sandbox, wait};
use serde_json::json;

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(text.as_bytes()).expect("in memory");
    encoder.finish().expect("in memory")
}

/// Sends a compressed body. Returns the status and the message.
fn write_gzip(client: &Client, text: &str) -> (u16, String) {
    let headers = [("Content-Encoding", "gzip")];
    let body = gzip(text);
    let reply = client
        .send("POST", "/write?db=db", &headers, &body)
        .expect("a response");
    (reply.status, reply.text())
}

#[test]
fn default_limits_accept_what_influxdb_accepts() {
    // Skips the final flush, which would write files for ten thousand measurements.
    let sandbox = Sandbox::new().with("server", "flush_on_shutdown", "false");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let measurements: String = (0..10_050).map(|n| format!("m{n} v=1 1\n")).collect();
    client.write("db", &measurements);
    let cardinality = client.rows("db", "SHOW MEASUREMENT EXACT CARDINALITY");
    assert_eq!(cardinality, [[json!(10_050)]]);
    let points: String = (0..600_000).map(|n| format!("p v={n} {n}\n")).collect();
    client.write("db", &points);
    let count = client.rows("db", "SELECT count(v) FROM p");
    assert_eq!(count[0][1], json!(600_000));
    // This body exceeds the size limit only after decompression. The limit applies to the compressed size.
    let line = format!("t s=\"{}\" ", "x".repeat(400));
    let points: String = (0..100_000).map(|n| format!("{line}{n}\n")).collect();
    assert!(points.len() > 40_000_000);
    let response = write_gzip(client, &points);
    assert_eq!(response, (204, String::new()));
    node.stop();
}

#[test]
fn decompressed_body_has_separate_size_limit() {
    let sandbox = Sandbox::new().with("server", "max_body_size_bytes", "10000");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let points = |count: usize| "m v=1 000000001\n".repeat(count);
    assert_eq!(points(1).len(), 16);
    let status_for = |count: usize| write_gzip(client, &points(count)).0;
    assert_eq!(status_for(6_000), 204);
    assert_eq!(status_for(6_260), 413);
    let plain = client.try_write("db", &points(700)).unwrap();
    assert_eq!(plain.status, 413);
    node.stop();
    let sandbox = Sandbox::new()
        .with("server", "max_body_size_bytes", "10000")
        .with("server", "max_decompressed_body_size_bytes", "20000");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    assert_eq!(write_gzip(client, &points(1_200)).0, 204);
    assert_eq!(write_gzip(client, &points(1_300)).0, 413);
    node.stop();
}

/// The number of rows in the export below, and the length of each text.
const ROWS: u32 = 200_000;
const TEXT_LENGTH: usize = 150;

/// Matches InfluxDB 1.13. The counterpart of its `skip-field-size-validation` setting is `write.max_string_bytes`.
#[test]
fn string_fields_have_maximum_length() {
    const MAX_BYTES: usize = 1 << 20;
    for (limit, is_accepted) in [(None, false), (Some("0"), true)] {
        let sandbox = Sandbox::new();
        let sandbox = match limit {
            Some(limit) => sandbox.with("write", "max_string_bytes", limit),
            None => sandbox,
        };
        let node = sandbox.start();
        let client = node.client();
        client.run("CREATE DATABASE db");
        client.write("db", &format!("m s=\"{}\" 1", "a".repeat(MAX_BYTES)));
        let oversized = format!("m s=\"{}\" 2\nm v=1 3", "a".repeat(MAX_BYTES + 1));
        let reply = client.try_write("db", &oversized).unwrap();
        if is_accepted {
            assert_eq!(reply.status, 204, "{}", reply.text());
        } else {
            let error = "partial write: input field \"s\" on measurement \"m\" is too long, 1048577 > 1048576 dropped=1";
            assert_eq!(reply.json()["error"], error);
        }
        let rows = client.rows("db", "SELECT count(s), count(v) FROM m");
        assert_eq!(rows[0][1], 1 + i64::from(is_accepted));
        assert_eq!(rows[0][2], 1);
    }
}

/// Time spent waiting for the client to read does not count towards the query timeout. The test's response
/// is larger than the buffers between node and client.
#[test]
fn query_timeout_excludes_client_read_time() {
    let mut sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let text = "x".repeat(TEXT_LENGTH);
    for part in 0..10 {
        let rows = part * ROWS / 10..(part + 1) * ROWS / 10;
        let lines: String = rows.map(|n| format!("m s=\"{text}\" {n}\n")).collect();
        client.write("db", &lines);
    }
    let node = sandbox.restart_with(node, "server", "query_timeout_secs", "2");

    let mut export = std::net::TcpStream::connect(node.address()).unwrap();
    let target = format!("/query?db=db&q={}", url_encode("SELECT s FROM m"));
    let request = format!("GET {target} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    export.write_all(request.as_bytes()).unwrap();
    let start = Instant::now();
    let mut ping_connection = RawConnection::connect(node.address()).unwrap();
    let mut response = Vec::new();
    let mut buffer = vec![0; 1 << 20];
    loop {
        let bytes_read = export.read(&mut buffer).unwrap();
        if bytes_read == 0 {
            break;
        }
        response.extend_from_slice(&buffer[..bytes_read]);
        // Reads slowly for 5 s, more than twice the timeout. Meanwhile, other requests must be served.
        let due = Duration::from_secs(5).mul_f64(response.len() as f64 / 20e6);
        while start.elapsed() < due.min(Duration::from_secs(5)) {
            assert_eq!(
                ping_connection.request("GET", "/ping", "").unwrap().status,
                204
            );
            std::thread::sleep(Duration::from_millis(20));
        }
    }
    assert!(start.elapsed() > Duration::from_secs(4));
    let response = String::from_utf8_lossy(&response);
    assert_eq!(response.matches(&text).count(), ROWS as usize);
    assert!(!response.contains("interrupted"));
    node.stop();
}

/// Without a timeout, a client may read as slowly as it likes, but other queries do not wait for it.
#[test]
fn slow_reader_does_not_block_other_queries() {
    let sandbox = Sandbox::new()
        .with("server", "max_concurrent_queries", "1")
        .with("server", "body_timeout_secs", "3600");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let text = "x".repeat(TEXT_LENGTH);
    let lines = |part: u32| -> String {
        let rows = part * ROWS / 10..(part + 1) * ROWS / 10;
        rows.map(|n| format!("m s=\"{text}\" {n}\n")).collect()
    };
    (0..10).for_each(|part| client.write("db", &lines(part)));
    let mut export = RawConnection::connect(node.address()).unwrap();
    let target = format!("/query?db=db&q={}", url_encode("SELECT s FROM m"));
    export.send_request("GET", &target, "").unwrap();
    let is_running = || {
        let rows = client.rows("", "SHOW QUERIES");
        rows.iter().any(|row| row[1] == json!("SELECT s FROM m"))
    };
    wait::until("the export", || is_running().then_some(()));
    for _ in 0..10 {
        assert_eq!(
            client.rows("db", "SELECT count(s) FROM m")[0][1],
            json!(ROWS)
        );
    }
    assert!(
        is_running(),
        "the others were answered only after the slow one"
    );
    drop(export);
    node.stop();
}

#[test]
fn query_exceeding_timeout_is_stopped_measured() {
    let sandbox = Sandbox::new().with("server", "query_timeout_secs", "1");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let lines: String = (0..200_000)
        .map(|n| format!("m v={} {n}\n", n % 97))
        .collect();
    client.write("db", &lines);
    // The parameter search of this forecast takes about a minute.
    let statement = "SELECT holt_winters(first(v), 10, 50) FROM m WHERE time >= 0 AND time < 200u GROUP BY time(1ns)";
    let start = Instant::now();
    let reply = client.try_query("db", statement).unwrap();
    assert!(
        reply.text().contains("server.query_timeout_secs"),
        "{}",
        reply.text()
    );
    assert!(
        start.elapsed() < Duration::from_secs(10),
        "{:?}",
        start.elapsed()
    );
    node.stop();
}
