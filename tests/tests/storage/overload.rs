//! Overloads a node. It must refuse early, stay alive, and keep everything that it accepted. `OVERLOAD_SECONDS` sets
//! the duration of the overload tests (3 by default).

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use process_tests::disk::SmallDisk;
use process_tests::node::quote_path;
use process_tests::raw::{RawConnection, RawReply};
use process_tests::{Client, Node, Sandbox, setting, wait};
use serde_json::{Value, json};

/// The number of points in a write.
const BATCH_POINTS: u64 = 500;
/// The number of connections that can write at full speed without being rejected.
const SUSTAINABLE_WRITERS: usize = 4;
/// The factor by which the load exceeds [`SUSTAINABLE_WRITERS`].
const OVERLOAD_FACTOR: usize = 20;
/// The memory that a node may use under load, for memtables, bodies and the engine.
const MAX_RESIDENT_BYTES: u64 = 2 << 30;
/// The number of slow senders, in addition to idle connections.
const SLOW_SENDERS: usize = 500;

/// The responses that the writers received.
#[derive(Debug, Default)]
struct WriteCounters {
    accepted: AtomicU64,
    rejected: AtomicU64,
    next_batch: AtomicU64,
}

fn is_overload_rejection(reply: &RawReply) -> bool {
    let body: Value = serde_json::from_str(&reply.body).unwrap_or_default();
    reply.status == 503 && !reply.header("retry-after").is_empty() && body["error"].is_string()
}

/// Writes batches with distinct times until told to stop.
fn write_until_stopped(address: &str, counters: &WriteCounters, stop: &AtomicBool) {
    let mut connection = RawConnection::connect(address).expect("a connection");
    while !stop.load(Ordering::Relaxed) {
        let batch = counters.next_batch.fetch_add(1, Ordering::Relaxed);
        let mut body = String::new();
        for point in batch * BATCH_POINTS..(batch + 1) * BATCH_POINTS {
            body.push_str(&format!("load,host=h{} v={point} {point}\n", point % 100));
        }
        let reply = connection
            .request("POST", "/write?db=db", &body)
            .expect("an answer");
        if reply.status == 204 {
            counters.accepted.fetch_add(1, Ordering::Relaxed);
        } else {
            assert!(is_overload_rejection(&reply), "{reply:?}");
            counters.rejected.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// Runs writers for a while and checks the health of the node at the same time. Returns the sorted latencies of the
/// health checks.
fn apply_load(
    node: &Node,
    counters: &WriteCounters,
    writers: usize,
    duration: Duration,
) -> Vec<Duration> {
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for _ in 0..writers {
            scope.spawn(|| write_until_stopped(node.address(), counters, &stop));
        }
        let mut latencies = Vec::new();
        let mut connection = RawConnection::connect(node.address()).expect("a connection");
        let start = Instant::now();
        while start.elapsed() < duration {
            let request_start = Instant::now();
            let reply = connection.request("GET", "/health", "").expect("an answer");
            latencies.push(request_start.elapsed());
            assert_eq!(reply.status, 200, "{}", reply.body);
            std::thread::park_timeout(Duration::from_millis(5));
        }
        stop.store(true, Ordering::Relaxed);
        latencies.sort();
        latencies
    })
}

#[test]
fn overloaded_node_rejects_some_writes_and_loses_no_accepted_ones() {
    // Allow fewer concurrent requests than there are writers, so that some are rejected on any machine.
    let sandbox = Sandbox::new()
        .with("server", "max_concurrent_requests", "8")
        .with("server", "request_queue_timeout_ms", "20");
    // A health check that had to queue with the writes would be rejected like them.
    let outcome = run_overload(&sandbox, SUSTAINABLE_WRITERS * OVERLOAD_FACTOR);
    assert!(outcome.rejected_batches > 0);
}

/// Whether any requests are rejected depends on the machine.
#[test]
#[ignore = "uses the whole machine: OVERLOAD_SECONDS=60, -- --ignored --nocapture"]
fn overload_with_default_limits_loses_nothing_measured() {
    let outcome = run_overload(&Sandbox::new(), SUSTAINABLE_WRITERS * OVERLOAD_FACTOR);
    assert!(
        outcome.health_p99 < Duration::from_millis(100),
        "{outcome:?}"
    );
    assert!(outcome.resident_bytes < MAX_RESIDENT_BYTES, "{outcome:?}");
}

#[derive(Debug)]
struct OverloadOutcome {
    rejected_batches: u64,
    health_p99: Duration,
    resident_bytes: u64,
}

/// Runs `writers` writers against a node, and checks that it stays healthy and keeps what it accepts.
fn run_overload(sandbox: &Sandbox, writers: usize) -> OverloadOutcome {
    let seconds = setting::env_number("OVERLOAD_SECONDS", 3);
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let counters = WriteCounters::default();
    apply_load(
        &node,
        &counters,
        SUSTAINABLE_WRITERS,
        Duration::from_secs(1),
    );
    let sustainable = counters.accepted.load(Ordering::Relaxed);
    let latencies = apply_load(&node, &counters, writers, Duration::from_secs(seconds));
    let p99 = latencies[latencies.len() * 99 / 100];
    let accepted = counters.accepted.load(Ordering::Relaxed);
    let rejected = counters.rejected.load(Ordering::Relaxed);
    let resident = node.resident_bytes();
    eprintln!(
        "{SUSTAINABLE_WRITERS} writers: {sustainable} batches/s; {writers} writers for {seconds} s: {} accepted, {rejected} refused; /health p99 {p99:?}, longest {:?}, {} times; {} MiB resident",
        accepted - sustainable,
        latencies[latencies.len() - 1],
        latencies.len(),
        resident >> 20
    );
    assert!(accepted > sustainable);
    let stored = node.client().rows("db", "SELECT count(v) FROM load");
    // Refused batches were never started, so none of their points are stored.
    assert_eq!(stored[0][1], json!(accepted * BATCH_POINTS));
    node.stop();

    OverloadOutcome {
        rejected_batches: rejected,
        health_p99: p99,
        resident_bytes: resident,
    }
}

/// The number of files that this process may open.
fn max_open_files() -> usize {
    let limits = std::fs::read_to_string("/proc/self/limits").expect("the limits");
    let line = limits
        .lines()
        .find(|line| line.starts_with("Max open files"));
    let soft_limit = line.and_then(|line| line.split_whitespace().nth(3));
    soft_limit
        .and_then(|word| word.parse().ok())
        .unwrap_or(1024)
}

#[test]
fn idle_connections_and_slow_senders_do_not_stop_service() {
    let idle_count = 10_000.min(max_open_files().saturating_sub(SLOW_SENDERS + 200));
    // No timeout may free the node of these clients.
    let sandbox = Sandbox::new()
        .with("server", "header_timeout_secs", "3600")
        .with("server", "body_timeout_secs", "3600")
        .with("server", "idle_timeout_secs", "3600");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let mut idle = Vec::new();
    for _ in 0..idle_count {
        idle.push(RawConnection::connect(node.address()).unwrap());
    }
    let mut slow = Vec::new();
    for index in 0..SLOW_SENDERS {
        let mut sender = RawConnection::connect(node.address()).unwrap();
        // Half of the clients stop in the middle of the headers, the others in the middle of the body.
        let part = match index % 2 {
            0 => "POST /write?db=db HTTP/1.1\r\nHost: te",
            _ => "POST /write?db=db HTTP/1.1\r\nHost: test\r\nContent-Length: 1000000\r\n\r\nm v=",
        };
        sender.send(part.as_bytes()).unwrap();
        slow.push(sender);
    }
    // Use a new client. The node's own client has been idle the longest, so its connection is closed to make room.
    let client = Client::new(node.url());
    for index in 0..100 {
        client.write("db", &format!("m v=1 {index}"));
    }
    assert_eq!(
        client.rows("db", "SELECT count(v) FROM m")[0][1],
        json!(100)
    );
    // New connections are accepted, too.
    let mut fresh = RawConnection::connect(node.address()).unwrap();
    assert_eq!(fresh.request("GET", "/ping", "").unwrap().status, 204);

    // All that was answered while the slow requests were still open, since they can be completed now.
    let rest_of_headers = "st\r\nContent-Length: 7\r\n\r\nm v=1 0".to_string();
    let rest_of_body = format!("1 0{}", "\n".repeat(1_000_000 - "m v=1 0".len()));
    for (sender, rest) in slow.iter_mut().zip([rest_of_headers, rest_of_body]) {
        sender.send(rest.as_bytes()).unwrap();
        assert_eq!(sender.read_reply().unwrap().status, 204);
    }
    drop((idle, slow));
    node.stop();
}

#[test]
fn slow_headers_slow_bodies_and_idle_connections_time_out() {
    let sandbox = Sandbox::new()
        .with("server", "header_timeout_secs", "1")
        .with("server", "body_timeout_secs", "1")
        .with("server", "idle_timeout_secs", "2");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let mut slow_headers = RawConnection::connect(node.address()).unwrap();
    slow_headers.send(b"POST /write HTTP/1.1\r\nHo").unwrap();
    let idle = RawConnection::connect(node.address()).unwrap();
    let mut keep_alive = RawConnection::connect(node.address()).unwrap();
    assert_eq!(keep_alive.request("GET", "/ping", "").unwrap().status, 204);
    let mut slow_body = RawConnection::connect(node.address()).unwrap();
    slow_body
        .send(b"POST /write?db=db HTTP/1.1\r\nHost: test\r\nContent-Length: 9\r\n\r\nm v")
        .unwrap();
    let reply = slow_body.read_reply().unwrap();
    assert!(is_overload_rejection(&reply), "{reply:?}");
    assert!(reply.body.contains("timed out reading"), "{}", reply.body);
    assert_eq!(reply.header("connection"), "close");
    assert_eq!(slow_headers.read_reply().unwrap().status, 408);
    for mut closed in [slow_headers, idle, keep_alive, slow_body] {
        assert_eq!(closed.read_to_end().unwrap(), "");
    }
    node.stop();
}

#[test]
fn oversized_headers_are_rejected() {
    let sandbox = Sandbox::new().with("server", "max_header_bytes", "8192");
    let node = sandbox.start();
    let mut large = RawConnection::connect(node.address()).unwrap();
    let target = format!("/ping?{}", "x".repeat(10_000));
    // The response may arrive before the request is fully sent.
    let _sent = large.send_request("GET", &target, "");
    let status = large.read_reply().unwrap().status;
    assert!(status == 431 || status == 414, "{status}");
    node.stop();
}

#[test]
fn connection_limit_closes_longest_idle_connection() {
    let sandbox = Sandbox::new().with("server", "max_connections", "8");
    let node = sandbox.start();
    let mut first: Vec<_> = (0..8)
        .map(|_| {
            let mut connection = RawConnection::connect(node.address()).unwrap();
            connection
                .send(b"GET /ping HTTP/1.1\r\nHost: test\r\n\r\n")
                .unwrap();
            assert_eq!(connection.read_reply().unwrap().status, 204);
            connection
        })
        .collect();
    let mut extra: Vec<_> = (0..4)
        .map(|_| RawConnection::connect(node.address()).unwrap())
        .collect();
    for connection in &mut extra {
        assert_eq!(connection.request("GET", "/ping", "").unwrap().status, 204);
    }
    assert_eq!(first[0].read_to_end().unwrap(), "");
    node.stop();
}

#[test]
fn rate_limiter_returns_json_errors_and_exempts_health_checks() {
    let sandbox = Sandbox::new().with("rate_limit", "enabled", "true").with(
        "rate_limit",
        "max_requests_per_second",
        "1",
    );
    let node = sandbox.start();
    let mut connection = RawConnection::connect(node.address()).unwrap();
    let mut rejected = 0;
    for _ in 0..20 {
        let reply = connection
            .request("POST", "/write?db=nodb", "m v=1")
            .unwrap();
        if reply.status != 404 {
            assert!(is_overload_rejection(&reply), "{reply:?}");
            rejected += 1;
        }
        assert_eq!(
            connection.request("GET", "/health", "").unwrap().status,
            200
        );
    }
    assert!(rejected >= 10, "{rejected}");
    node.stop();
}

#[test]
fn timed_out_write_returns_503_and_is_still_stored_as_root() {
    let mut sandbox = Sandbox::new()
        .with("flush", "interval_secs", "1")
        .with("flush", "wal_size_threshold_mb", "1")
        .with("flush", "wal_enqueue_timeout_ms", "60000")
        .with("storage", "cache_max_memory_mb", "1")
        .with("storage", "disk_min_free_mb", "0");
    let disk = SmallDisk::mount(&sandbox.path().join("small"), 64);
    let data = sandbox.path().join("small/data");
    sandbox.set("storage", "data_dir", &quote_path(&data));
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let node = sandbox.restart_with(node, "server", "request_timeout_secs", "1");
    disk.fill();
    // Memory fills up, because files cannot be written.
    let timed_out_batch = (0..1000_u64).find(|batch| {
        let times = batch * 10_000..(batch + 1) * 10_000;
        let lines: Vec<String> = times.map(|time| format!("m v={time} {time}")).collect();
        let reply = node.client().try_write("db", &lines.join("\n")).unwrap();
        assert!(matches!(reply.status, 204 | 503), "{}", reply.text());
        if reply.status == 503 {
            assert!(
                reply.text().contains("outcome is unknown"),
                "{}",
                reply.text()
            );
        }
        reply.status == 503
    });
    let timed_out_batch = timed_out_batch.expect("a write that waits");
    disk.free_space();
    let expected = json!((timed_out_batch + 1) * 10_000);
    wait::until("the late write", || {
        let rows = node.client().rows("db", "SELECT count(v) FROM m");
        (rows[0][1] == expected).then_some(())
    });
    node.stop();
}

#[test]
fn nearly_full_disk_rejects_writes_until_space_is_freed_as_root() {
    let mut sandbox = Sandbox::new().with("storage", "disk_min_free_mb", "16");
    let disk = SmallDisk::mount(&sandbox.path().join("small"), 64);
    let data = sandbox.path().join("small/data");
    sandbox.set("storage", "data_dir", &quote_path(&data));
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    node.client().write("db", "m v=1 1");
    disk.fill();
    let mut connection = RawConnection::connect(node.address()).unwrap();
    let mut write = |time| {
        let line = format!("m v=1 {time}");
        connection.request("POST", "/write?db=db", &line).unwrap()
    };
    let rejected = wait::until("a refusal", || {
        Some(write(1)).filter(|reply| reply.status != 204)
    });
    assert!(is_overload_rejection(&rejected), "{rejected:?}");
    assert!(rejected.body.contains("small/data"), "{}", rejected.body);
    assert_eq!(
        node.client().rows("db", "SELECT count(v) FROM m")[0][1],
        json!(1)
    );
    let health = node.client().get("/health");
    assert_eq!(health.status, 503);
    assert!(health.text().contains("read-only"), "{}", health.text());
    disk.free_space();
    wait::until("writes are accepted again", || {
        (write(2).status == 204).then_some(())
    });
    assert_eq!(node.client().get("/health").status, 200);
    node.stop();
}

#[test]
fn exceeding_a_cardinality_limit_causes_a_partial_write() {
    let sandbox = Sandbox::new()
        .with("cardinality", "max_tag_values_per_measurement", "3")
        .with("cardinality", "max_series_per_database", "5");
    let node = sandbox.start();
    node.client()
        .run("CREATE DATABASE db; CREATE DATABASE other");
    node.client()
        .write("db", "cpu,host=a v=1 1\ncpu,host=b v=1 1\ncpu,host=c v=1 1");
    let write = |database: &str, lines: &str| {
        let reply = node.client().try_write(database, lines).unwrap();
        (
            reply.status,
            reply.json()["error"]
                .as_str()
                .unwrap_or_default()
                .to_string(),
        )
    };
    let tag_limit_error = "partial write: max-values-per-tag limit exceeded (3/3): measurement=\"cpu\" tag=\"host\" value=\"d\" dropped=2";
    let lines = "cpu,host=d v=2 2\ncpu,host=a v=2 2\ncpu,host=d v=2 3";
    assert_eq!(write("db", lines), (400, tag_limit_error.to_string()));
    node.client()
        .write("db", "mem,host=a v=1 1\nmem,host=b v=1 1");
    let series_limit_error = "partial write: max-series-per-database limit exceeded: (5) dropped=1";
    let lines = "mem,host=c v=1 1\nmem,host=a v=2 2";
    assert_eq!(write("db", lines), (400, series_limit_error.to_string()));
    // Existing series and other databases still accept writes, also after a restart.
    node.kill();
    let node = sandbox.start();
    node.client()
        .write("db", "cpu,host=a v=3 3\nmem,host=b v=3 3");
    node.client().write("other", "mem,host=z v=1 1");
    let reply = node.client().try_write("db", "mem,host=c v=1 1").unwrap();
    assert_eq!(reply.json()["error"], json!(series_limit_error));
    assert_eq!(node.client().rows("db", "SHOW SERIES").len(), 5);
    assert_eq!(node.client().rows("db", "SELECT v FROM cpu").len(), 5);
    node.stop();
}
