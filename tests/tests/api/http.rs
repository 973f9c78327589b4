//! Behaviour on which every HTTP client relies.

use std::collections::HashSet;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{SystemTime, UNIX_EPOCH};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use process_tests::client::url_encode;
use process_tests::{Client, Reply, Sandbox};
use serde_json::json;
use ureq::SendBody;

fn request(client: &Client, method: &str, target: &str, body: &str) -> Reply {
    client
        .send(method, target, &[], body)
        .unwrap_or_else(|error| panic!("{method} {target}: {error}"))
}

#[test]
fn every_response_has_standard_headers() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let mut ids = HashSet::new();
    for (method, target, body, status) in [
        ("GET", "/ping", "", 204),
        ("HEAD", "/ping", "", 204),
        ("GET", "/ping?wait_for_leader=2s", "", 204),
        ("GET", "/ping?verbose=true", "", 200),
        ("GET", "/health", "", 200),
        ("POST", "/write?db=db", "m v=1 1", 204),
        ("POST", "/write?db=db", "m v=", 400),
        ("POST", "/write?db=db", "", 204),
        ("POST", "/write", "m v=1 1", 400),
        ("POST", "/write?db=nowhere", "m v=1 1", 404),
        ("GET", "/query?db=db&q=SELECT%20v%20FROM%20m", "", 200),
        ("GET", "/query?db=db&q=SELEKT", "", 400),
        ("GET", "/query", "", 400),
        ("GET", "/nothing/here", "", 404),
        ("PUT", "/write?db=db", "m v=1 1", 405),
    ] {
        let reply = request(client, method, target, body);
        let context = format!(
            "{method} {target}: {} {:?} {}",
            reply.status,
            reply.headers,
            reply.text()
        );
        assert_eq!(reply.status, status, "{context}");
        let version = reply.header("X-Influxdb-Version");
        assert!(version.starts_with("1.12.4-hyperbytedb."), "{context}");
        assert_eq!(reply.header("X-Influxdb-Build"), "OSS", "{context}");
        let id = reply.header("Request-Id").to_string();
        assert_eq!(id, reply.header("X-Request-Id"), "{context}");
        assert!(!id.is_empty() && ids.insert(id), "{context}");
    }
}

#[test]
fn ping_and_health_responses_include_the_version() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let verbose = node.client().get("/ping?verbose=true").json();
    let health = node.client().get("/health").json();
    assert_eq!(health["status"], "pass");
    for version in [&verbose["version"], &health["version"]] {
        let version = version.as_str().unwrap_or_default();
        assert!(version.starts_with("1.12.4-hyperbytedb."), "{version}");
    }
}

#[test]
fn errors_are_json_with_influxdb_text() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    client.write("db", "m v=1 1");
    for (method, target, body, status, text) in [
        ("POST", "/write", "m v=1", 400, "database is required"),
        (
            "POST",
            "/write?db=nodb",
            "m v=1",
            404,
            "database not found: \"nodb\"",
        ),
        (
            "POST",
            "/write?db=db&rp=nope",
            "m v=1",
            500,
            "retention policy not found: nope",
        ),
        (
            "POST",
            "/write?db=db",
            "m v=",
            400,
            "unable to parse 'm v=': missing field value",
        ),
        (
            "POST",
            "/write?db=db",
            "m v=5 5\nbad line\nm v=6 6",
            400,
            "partial write: unable to parse 'bad line': invalid field format dropped=0",
        ),
        (
            "POST",
            "/write?db=db",
            "m v=1i 7\nm w=8 8",
            400,
            "partial write: field type conflict: input field \"v\" on measurement \"m\" is type integer, already exists as type float dropped=1",
        ),
        ("GET", "/query", "", 400, "missing required parameter \"q\""),
    ] {
        let reply = request(client, method, target, body);
        assert_eq!(reply.status, status, "{target}: {}", reply.text());
        assert_eq!(reply.json(), json!({ "error": text }), "{target}");
        assert!(reply.text().ends_with('\n'), "{target}");
        assert_eq!(reply.header("X-InfluxDB-Error"), text, "{target}");
        assert_eq!(reply.header("Content-Type"), "application/json", "{target}");
    }
    // The valid part of an invalid request is stored.
    let rows = client.rows("db", "SELECT v, w FROM m");
    let times: Vec<_> = rows
        .iter()
        .map(|row| row[0].as_i64().unwrap_or(0))
        .collect();
    assert_eq!(times, [1, 5, 6, 8]);
    // Errors of statements have status 200.
    let reply = client.try_query("nodb", "SELECT v FROM m").unwrap();
    assert_eq!(reply.status, 200);
    assert_eq!(
        reply.json(),
        json!({"results": [{"statement_id": 0, "error": "database not found: nodb"}]})
    );
    let reply = client.try_query("db", "SELECT v FROM").unwrap();
    assert_eq!(reply.status, 400);
    let error = reply.json()["error"]
        .as_str()
        .unwrap_or_default()
        .to_string();
    assert!(
        error.starts_with("error parsing query: found EOF"),
        "{error}"
    );
}

/// As in InfluxDB 1.6.7, errors that the client can fix take precedence over "points beyond retention policy". Only the
/// points with such errors then count as dropped.
#[test]
fn points_beyond_retention_do_not_hide_other_errors() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db WITH DURATION 1h");
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let now = now.as_secs() * 1_000_000_000;
    let expired_time = now - 36_000_000_000_000;
    client.write("db", &format!("m v=1 {now}"));
    let conflict = "field type conflict: input field \"v\" on measurement \"m\" is type integer, already exists as type float";
    let time_tag_error = "invalid tag key: input tag \"time\" on measurement \"m\" is invalid";
    for (lines, reason, dropped) in [
        (
            format!("m v=2 {expired_time}"),
            "points beyond retention policy",
            1,
        ),
        (
            format!("m v=1i {now}\nm v=2 {expired_time}\nm v=2 {expired_time}"),
            conflict,
            1,
        ),
        (
            format!("m v=2 {expired_time}\nm v=1i {now}\nm v=2i {now}"),
            conflict,
            2,
        ),
        (
            format!("m v=2 {expired_time}\nm v=1i {now}\nbad line"),
            conflict,
            1,
        ),
        (
            format!("m v=2 {expired_time}\nm,time=a v=1 {now}"),
            time_tag_error,
            1,
        ),
        (
            format!("m v=2 {expired_time}\nm,time=a v=1 {now}\nm v=3i {now}"),
            time_tag_error,
            2,
        ),
    ] {
        let reply = client.try_write("db", &lines).unwrap();
        assert_eq!(reply.status, 400, "{lines}");
        let text = format!("partial write: {reason} dropped={dropped}");
        assert_eq!(reply.json()["error"], json!(text), "{lines}");
    }
}

#[test]
fn request_bodies_may_be_compressed_and_chunked() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let lines = |from: u32| -> String {
        (from..from + 20_000)
            .map(|n| format!("m,host=h{} v={n} {n}\n", n % 10))
            .collect()
    };
    let compress = |text: &str| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(text.as_bytes()).unwrap();
        encoder.finish().unwrap()
    };
    let gzip = [("Content-Encoding", "gzip")];
    let compressed = compress(&lines(0));
    let reply = client
        .send("POST", "/write?db=db", &gzip, &compressed)
        .unwrap();
    assert_eq!(reply.status, 204, "{}", reply.text());
    // A body of unknown length is sent with chunked encoding, which is what Telegraf uses.
    let plain = std::io::Cursor::new(lines(20_000));
    let body = SendBody::from_owned_reader(plain);
    let reply = client.send("POST", "/write?db=db", &[], body).unwrap();
    assert_eq!(reply.status, 204, "{}", reply.text());
    let compressed_stream = std::io::Cursor::new(compress(&lines(40_000)));
    let body = SendBody::from_owned_reader(compressed_stream);
    let reply = client.send("POST", "/write?db=db", &gzip, body).unwrap();
    assert_eq!(reply.status, 204, "{}", reply.text());
    let rows = client.rows("db", "SELECT count(v), sum(v) FROM m");
    assert_eq!(rows, [[json!(0), json!(60_000), json!(1_799_970_000_i64)]]);

    let truncated = &compressed[..compressed.len() / 2];
    let reply = client
        .send("POST", "/write?db=db", &gzip, truncated)
        .unwrap();
    assert_eq!(reply.status, 400, "{}", reply.text());
    let reply = client
        .send("POST", "/write?db=db", &gzip, "this is no gzip")
        .unwrap();
    assert_eq!(reply.status, 400, "{}", reply.text());
}

/// A client that sends the whole body before reading the response must still receive the reason for the rejection, and
/// must be able to reuse the connection.
#[test]
fn connection_can_be_reused_after_a_large_write_is_rejected() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let address = node.url().trim_start_matches("http://");
    let mut stream = TcpStream::connect(address).unwrap();
    let body = "m v=1\n".repeat(1_000_000);
    for _ in 0..2 {
        let head = format!(
            "POST /write?db=nodb HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n",
            body.len()
        );
        stream.write_all(head.as_bytes()).unwrap();
        stream.write_all(body.as_bytes()).unwrap();
        let mut response = vec![0; 4096];
        let length = stream.read(&mut response).unwrap();
        let response = String::from_utf8_lossy(&response[..length]).into_owned();
        assert!(response.starts_with("HTTP/1.1 404 "), "{response}");
        assert!(response.ends_with("\n"), "{response}");
    }
}

#[test]
fn response_is_gzipped_on_request() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let lines: String = (0..25_000).map(|n| format!("m v={n} {n}\n")).collect();
    client.write("db", &lines);
    let target = format!("/query?db=db&epoch=ns&q={}", url_encode("SELECT v FROM m"));
    let plain = client.get(&target);
    let reply = client
        .send("GET", &target, &[("Accept-Encoding", "gzip")], ())
        .unwrap();
    assert_eq!(reply.header("Content-Encoding"), "gzip");
    let mut decompressed = Vec::new();
    GzDecoder::new(reply.body.as_slice())
        .read_to_end(&mut decompressed)
        .unwrap();
    assert!(decompressed == plain.body, "the compressed reply differs");
    assert!(reply.body.len() < plain.body.len() / 2);
}

#[test]
fn client_that_accepts_none_of_our_encodings_gets_its_status_and_a_plain_response() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let lines: String = (0..1_000).map(|n| format!("m v={n} {n}\n")).collect();
    let target = format!("/query?db=db&q={}", url_encode("SELECT v FROM m"));

    for (accepted, is_plain) in [
        ("br, *;q=0", true),
        ("br, Identity ; q=0.0", true),
        ("gzip;q=0, zstd;q=0, *;q=0", true),
        ("gzip;q=0.5, *;q=0", false),
        ("*;q=0.5", false),
    ] {
        let headers = [("Accept-Encoding", accepted)];
        let write = client.send("POST", "/write?db=db", &headers, &*lines);
        assert_eq!(write.unwrap().status, 204, "{accepted}");

        let read = client.send("GET", &target, &headers, ()).unwrap();
        assert_eq!(read.status, 200, "{accepted}");
        assert_eq!(read.body.starts_with(b"{"), is_plain, "{accepted}");
    }
}

#[test]
fn response_is_chunked_on_request() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let lines: String = (0..25_000).map(|n| format!("m v={n} {n}\n")).collect();
    client.write("db", &lines);
    let target = format!("/query?db=db&epoch=ns&q={}", url_encode("SELECT v FROM m"));
    let chunked = client.get(&format!("{target}&chunked=true"));
    let mut rows = 0;
    let documents: Vec<_> = serde_json::Deserializer::from_slice(&chunked.body)
        .into_iter::<serde_json::Value>()
        .map(|document| document.unwrap())
        .collect();
    let sizes: Vec<_> = documents
        .iter()
        .map(|document| {
            let series = &document["results"][0]["series"][0];
            let values = series["values"].as_array().map_or(0, Vec::len);
            rows += values;
            (values, document["results"][0]["partial"] == true)
        })
        .collect();
    assert_eq!(sizes, [(10_000, true), (10_000, true), (5_000, false)]);
    assert_eq!(rows, 25_000);
    // Unchunked responses are never partial, as in later InfluxDB versions; 1.6 marks a series this long as partial.
    assert!(!client.get(&target).text().contains("partial"));
}

#[test]
fn query_sees_preceding_write() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    for n in 1..=50 {
        client.write("db", &format!("m,host=h{} v={n}i {n}", n % 5));
        let rows = client.rows("db", "SELECT count(v), last(v) FROM m");
        assert_eq!(rows[0][1..], [json!(n), json!(n)]);
    }
}

/// While data files cannot be written, the memtable fills up. Writes are then rejected with `Retry-After`, and no
/// accepted point is lost.
#[test]
fn full_memtable_applies_backpressure_without_loss() {
    let sandbox = Sandbox::new()
        .with("storage", "cache_max_memory_mb", "1")
        .with("flush", "wal_size_threshold_mb", "1")
        .with("flush", "wal_enqueue_timeout_ms", "50");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    // Make flushes fail by putting a file where the database's directory belongs.
    let obstacle = sandbox.data_dir().join("db");
    fs::write(&obstacle, "in the way").unwrap();
    let batch = |number: u32| -> String {
        (0..1000)
            .map(|n| format!("m,host=h{n} v={number} {}\n", number * 1000 + n))
            .collect()
    };
    let mut accepted = 0;
    let rejection = loop {
        assert!(accepted < 500, "memory never became full");
        let reply = client.try_write("db", &batch(accepted)).unwrap();
        if reply.status != 204 {
            break reply;
        }
        accepted += 1;
    };
    assert!(accepted > 0);
    assert_eq!(rejection.status, 503, "{}", rejection.text());
    let error = rejection.json()["error"]
        .as_str()
        .unwrap_or_default()
        .to_string();
    assert!(error.contains("cache-max-memory-size exceeded"), "{error}");
    let retry_after: u32 = rejection.header("Retry-After").parse().unwrap_or(0);
    assert!(
        retry_after > 0,
        "Retry-After: {:?}",
        rejection.header("Retry-After")
    );
    let count = || client.rows("db", "SELECT count(v) FROM m")[0][1].clone();
    assert_eq!(count(), json!(accepted * 1000));

    fs::remove_file(&obstacle).unwrap();
    process_tests::wait::until("writes resume", || {
        let reply = client.try_write("db", &batch(accepted)).unwrap();
        (reply.status == 204).then_some(())
    });
    assert_eq!(count(), json!((accepted + 1) * 1000));
    assert!(!sandbox.data_files(".parquet").is_empty());
}
