//! Logs, log levels, and spans for an OpenTelemetry collector.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, channel};

use process_tests::{Sandbox, wait};
use serde_json::{Value, json};

/// Starts a collector. Returns its URL and the spans that it receives.
fn start_collector() -> (String, Receiver<Value>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("its address"));
    let (sender, received) = channel();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let Some(document) = handle_request(stream) else {
                continue;
            };
            let list = &document["resourceSpans"][0]["scopeSpans"][0]["spans"];
            for span in list.as_array().into_iter().flatten() {
                if sender.send(span.clone()).is_err() {
                    return;
                }
            }
        }
    });
    (url, received)
}

/// Reads a request, responds to it, and returns its JSON body.
fn handle_request(stream: TcpStream) -> Option<Value> {
    let mut reader = BufReader::new(stream.try_clone().ok()?);
    let mut line = String::new();
    reader.read_line(&mut line).ok()?;
    assert_eq!(line.trim(), "POST /v1/traces HTTP/1.1");
    let mut length = 0;
    loop {
        line.clear();
        reader.read_line(&mut line).ok()?;
        let header = line.trim().to_ascii_lowercase();
        if header.is_empty() {
            break;
        }
        if let Some(value) = header.strip_prefix("content-length:") {
            length = value.trim().parse().ok()?;
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    { stream }
        .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}")
        .ok()?;
    serde_json::from_slice(&body).ok()
}

fn attribute<'a>(span: &'a Value, key: &str) -> Option<&'a Value> {
    let attributes = span["attributes"].as_array()?;
    let entry = attributes
        .iter()
        .find(|attribute| attribute["key"] == key)?;
    entry["value"].as_object()?.values().next()
}

#[test]
fn request_spans_reach_collector() {
    let (url, received) = start_collector();
    let sandbox = Sandbox::new().with("logging", "otlp_endpoint", &format!("\"{url}\""));
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    let target = "/query?db=d&q=SELECT%20v%20FROM%20m%20WHERE%20v%20%3C%2012345";
    let headers = [("x-request-id", "the-query")];
    let reply = node.client().send("GET", target, &headers, ()).unwrap();
    assert_eq!(reply.json()["results"][0]["series"][0]["values"][0][1], 1);
    let mut spans: Vec<Value> = Vec::new();
    let expected = ["request", "statement", "scan", "write", "wal_commit"];
    wait::until("the spans", || {
        spans.extend(received.try_iter());
        let has_span = |name: &&str| spans.iter().any(|span| span["name"] == **name);
        let is_query_span = |span: &Value| attribute(span, "id") == Some(&json!("the-query"));
        (expected.iter().all(has_span) && spans.iter().any(is_query_span)).then_some(())
    });
    let request = spans
        .iter()
        .find(|span| attribute(span, "id") == Some(&json!("the-query")))
        .expect("the request");
    assert_eq!(attribute(request, "path"), Some(&json!("/query")));
    assert_eq!(attribute(request, "status"), Some(&json!("200")));
    let child = |parent: &Value, name: &str| {
        let matching = spans
            .iter()
            .find(|span| span["name"] == name && span["parentSpanId"] == parent["spanId"]);
        let matching = matching.unwrap_or_else(|| panic!("no {name} below {parent} in {spans:?}"));
        assert_eq!(matching["traceId"], parent["traceId"]);
        matching.clone()
    };
    // A short query runs inline, in a span of its own.
    let statement = child(&child(request, "short"), "statement");
    assert_eq!(attribute(&statement, "kind"), Some(&json!("select")));
    let digest = attribute(&statement, "digest").and_then(Value::as_str);
    assert_eq!(digest.map(str::len), Some(16));
    let _scan = child(&statement, "scan");
    for attribute in spans
        .iter()
        .filter_map(|span| span["attributes"].as_array())
        .flatten()
    {
        let is_number = ["bytes", "rows", "status"]
            .map(Value::from)
            .contains(&attribute["key"]);
        assert!(
            !is_number || attribute["value"]["intValue"].is_string(),
            "{attribute}"
        );
    }
    assert!(!json!(spans).to_string().contains("12345"));
}

#[test]
fn unreachable_collector_does_not_affect_requests() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("\"http://{}\"", listener.local_addr().unwrap());
    std::thread::spawn(move || listener.incoming().for_each(drop));
    let sandbox = Sandbox::new().with("logging", "otlp_endpoint", &url);
    let node = sandbox.start();
    for _ in 0..50 {
        node.client().run("SHOW DATABASES");
    }
    wait::until("the failure is logged", || {
        sandbox.log().contains("spans not sent").then_some(())
    });
    node.stop();
}

#[test]
fn log_level_can_be_changed_at_runtime() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    let put = |level: &str| {
        let target = format!("/debug/log-level?level={level}");
        client.send("PUT", &target, &[], ()).unwrap()
    };
    let log_before = sandbox.log();
    let _response = client.get("/ping");
    assert_eq!(
        client.get("/debug/log-level").json(),
        json!({ "level": "info" })
    );
    assert_eq!(sandbox.log(), log_before);
    assert_eq!(put("debug").json(), json!({ "level": "debug" }));
    let _response = client.get("/ping");
    wait::until("the ping is logged", || {
        sandbox.log().contains("path=\"/ping\"").then_some(())
    });
    for invalid in ["", "loud", "hyperbytedb%3Dloud"] {
        assert_eq!(put(invalid).status, 400, "{invalid}");
    }
    assert_eq!(put("warn").status, 200);
    let log_before = sandbox.log();
    let _response = client.get("/ping");
    node.stop();
    assert_eq!(sandbox.log(), log_before);
}

#[test]
fn json_log_lines_are_valid_json() {
    let sandbox =
        Sandbox::new()
            .with("logging", "format", "\"json\"")
            .with("logging", "slow_query_ms", "1");
    let node = sandbox.start();
    node.client().run("CREATE USER u WITH PASSWORD 'p'");
    node.stop();
    let log = sandbox.log();
    let lines: Vec<Value> = log
        .lines()
        .map(|line| serde_json::from_str(line).unwrap_or_else(|_| panic!("{line}")))
        .collect();
    let slow = lines
        .iter()
        .find(|line| line["fields"]["message"] == "slow statement")
        .expect("a slow statement");
    let text = "CREATE USER u WITH PASSWORD [REDACTED]";
    assert_eq!(slow["fields"]["statement"], text);
    assert!(slow["fields"]["id"].is_string(), "{slow}");
}
