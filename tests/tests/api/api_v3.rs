//! `/api/v3/write_lp`, the write route of InfluxDB 3.

use std::collections::BTreeMap;
use std::future::poll_fn;

use process_tests::client::url_encode;
use process_tests::random::{SeededRng, seed_or};
use process_tests::{Client, Reply, Sandbox};
use serde_json::{Value, json};
use tonic::codegen::{Body, Service, http};
use tonic::transport::Endpoint;

const PARTIAL_WRITE: &str = "partial write of line protocol occurred";

fn write(client: &Client, parameters: &str, lines: &str) -> Reply {
    let target = format!("/api/v3/write_lp?{parameters}");
    client.send("POST", &target, &[], lines).unwrap()
}

fn assert_written(reply: &Reply) {
    assert_eq!(reply.status, 204, "{}", reply.text());
}

/// Maps the value of `v` to the time of its point.
fn times(client: &Client) -> BTreeMap<usize, i64> {
    let rows = client.rows("db", "SELECT v FROM m");
    let pair = |row: &Vec<Value>| (row[1].as_u64().unwrap() as usize, row[0].as_i64().unwrap());
    rows.iter().map(pair).collect()
}

#[test]
fn auto_precision_infers_the_unit_of_each_line() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let mut rng = SeededRng::new(seed_or(1));
    // Pairs of a timestamp and its unit in nanoseconds. First come both sides of InfluxDB 3's thresholds.
    let mut cases: Vec<(i64, i64)> = vec![
        (0, 1_000_000_000),
        (4_999_999_999, 1_000_000_000),
        (5_000_000_000, 1_000_000),
        (4_999_999_999_999, 1_000_000),
        (5_000_000_000_000, 1_000),
        (4_999_999_999_999_999, 1_000),
        (5_000_000_000_000_000, 1),
    ];
    for _ in 0..200 {
        let time_ns = rng.between(1_500_000_000 << 30, 1_510_000_000 << 30) as i64;
        let unit = 1000_i64.pow(rng.below(4) as u32);
        cases.push((time_ns / unit, unit));
    }
    cases.extend_from_within(..7);
    for (timestamp, _) in cases.iter_mut().rev().take(7) {
        *timestamp = -*timestamp;
    }
    let lines = cases.iter().enumerate();
    let lines = lines.map(|(number, (time, _))| format!("m,n={number} v={number}i {time}\n"));
    assert_written(&write(node.client(), "db=db", &lines.collect::<String>()));
    let expected = cases.iter().map(|(timestamp, unit)| timestamp * unit);
    assert_eq!(times(node.client()), expected.enumerate().collect());

    assert_written(&write(node.client(), "db=db&precision=auto", "current v=1"));
    let recent = "SELECT v FROM current WHERE time > now() - 1h AND time <= now()";
    assert_eq!(node.client().rows("db", recent).len(), 1);
}

#[test]
fn explicit_precision_overrides_the_magnitude() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let names = ["nanosecond", "microsecond", "millisecond", "second"];
    let names = names.into_iter().chain(["ns", "us", "ms", "s"]);
    for (number, name) in names.enumerate() {
        let parameters = format!("db=db&precision={name}&no_sync=true");
        let line = format!("m,n={number} v={number}i 7");
        assert_written(&write(node.client(), &parameters, &line));
        let unit = 1000_i64.pow(number as u32 % 4);
        assert_eq!(times(node.client())[&number], 7 * unit, "{name}");
    }
}

#[test]
fn invalid_parameters_are_rejected_before_a_database_is_created() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    for (parameters, cause) in [
        ("", "database is required"),
        ("db=db&precision=h", "invalid precision"),
        ("db=db&accept_partial=no", "accept_partial must be"),
        ("db=db&no_sync=1", "no_sync must be"),
        ("db=db&consistency=most", "invalid consistency"),
        ("db=db&forward=no", "for forward"),
        ("db=db&migration_run=1", "migration_run"),
        ("db=db/a&rp=b", "different retention policies"),
        ("db=a%0Ab", "invalid name"),
    ] {
        let reply = write(node.client(), parameters, "m v=1");
        assert_eq!(reply.status, 400, "{parameters}");
        assert!(reply.text().contains(cause), "{}", reply.text());
    }
    for parameters in ["db=db/week", "db=db&rp=week"] {
        let text = write(node.client(), parameters, "m v=1").text();
        assert!(text.contains("retention policy not found: week"), "{text}");
    }
    let (target, import) = ("/api/v3/write_lp?db=db", [("X-Hyperbytedb-Import", "1")]);
    let reply = node
        .client()
        .send("POST", target, &import, "m v=1")
        .unwrap();
    assert_eq!(reply.status, 400);
    assert!(reply.text().contains("x-hyperbytedb-import"));
    assert!(node.client().rows("", "SHOW DATABASES").is_empty());
}

#[test]
fn errors_number_the_invalid_lines_and_accept_partial_decides_about_the_others() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    let mut rng = SeededRng::new(seed_or(1));
    for round in 0..60 {
        let (mut body, mut errors, mut valid) = (String::new(), Vec::new(), 0);
        for time in 0..rng.between(1, 8) {
            let line_number = body.matches('\n').count() + 1;
            let mut invalid = |line: &str, quoted: &str, message: &str| {
                errors.push(json!({
                    "error_message": message, "line_number": line_number, "original_line": quoted
                }));
                line.to_string()
            };
            body += &match rng.below(10) {
                0 => invalid("  m v=", "m v=", "missing field value"),
                1 => invalid("éééééééééxé", "éééééééééx", "missing fields"),
                2 => invalid("m s=\"a\nb\" x", "m s=\"a\nb\" x", "bad timestamp"),
                3 => "# m v=".to_string(),
                4 => String::new(),
                _ => {
                    valid += 1;
                    format!("m{round} v=1,s=\"two\nlines\" {time}")
                }
            };
            body += ["\n", "\r\n"][rng.below(2)];
        }
        let accept_partial = ["", "&accept_partial=true", "&accept_partial=false"][rng.below(3)];
        let reply = write(client, &format!("db=db{accept_partial}"), &body);
        if errors.is_empty() {
            assert_written(&reply);
        } else if accept_partial.ends_with("false") {
            let expected = json!({ "error": "line protocol parsing error", "data": errors[0] });
            assert_eq!((reply.status, reply.json()), (400, expected), "{body:?}");
            valid = 0;
        } else {
            let expected = json!({ "error": PARTIAL_WRITE, "data": errors });
            assert_eq!((reply.status, reply.json()), (400, expected), "{body:?}");
        }
        let stored = client.rows("db", &format!("SELECT v FROM m{round}"));
        assert_eq!(stored.len(), valid, "{body:?}");
    }
}

#[test]
fn type_conflict_is_reported_as_a_partial_write_even_without_accept_partial() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let (client, parameters) = (node.client(), "db=db&accept_partial=false");
    assert_written(&write(client, parameters, "m v=1i 1"));
    let reply = write(client, parameters, "m v=2i 2\nm,time=a v=3i 3");
    assert_eq!(reply.json()["error"], "line protocol parsing error");
    assert_eq!(times(client).len(), 1);
    let reply = write(client, parameters, "m v=2i 2\nm v=true 3");
    assert_eq!(reply.status, 400);
    assert_eq!(reply.header("X-Hyperbytedb-Refused"), "1");
    assert_eq!(reply.json()["error"], PARTIAL_WRITE);
    let cause = reply.json()["data"][0]["error_message"].to_string();
    assert!(cause.contains("field type conflict"), "{cause}");
    assert_eq!(times(client).len(), 2);
}

#[test]
fn only_an_admin_creates_a_database_and_others_get_a_status_that_keeps_their_batch() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    let client = node.client();
    let status = |database: &str, token: &str| {
        let target = format!("/api/v3/write_lp?db={database}");
        let header = format!("Bearer {token}");
        let reply = client.send("POST", &target, &[("Authorization", &header)], "m v=1");
        reply.unwrap().status
    };
    let run = |statements: &str| {
        let target = format!("/query?u=admin&p=a:b&q={}", url_encode(statements));
        let text = client.send("POST", &target, &[], ()).unwrap().text();
        assert!(!text.contains("error"), "{text}");
        text
    };
    assert_eq!(status("early", "admin:a:b"), 403);
    run("CREATE USER admin WITH PASSWORD 'a:b' WITH ALL PRIVILEGES");
    run("CREATE USER agent WITH PASSWORD 'secret'");
    assert_eq!(status("db", "admin:wrong"), 401);
    assert_eq!(status("db", "apiv3_token"), 401);
    assert_eq!(status("db", "agent:secret"), 403);
    assert!(!run("SHOW DATABASES").contains("values"));
    assert_eq!(status("db", "admin:a:b"), 204);
    assert_eq!(status("db", "agent:secret"), 403);
    run("GRANT WRITE ON db TO agent; CREATE RETENTION POLICY week ON db DURATION 1w REPLICATION 1");
    assert_eq!(status("db%2Fweek", "agent:secret"), 204);
    assert!(run("SELECT v FROM db.week.m").contains("values"));
    run("DROP DATABASE db");
    assert_eq!(status("db", "agent:secret"), 403);
}

#[test]
fn rp_and_forward_take_effect() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    assert_written(&write(client, "db=old/autogen", "m v=1"));
    client.run("CREATE RETENTION POLICY week ON old DURATION 1w REPLICATION 1");
    client.run("ALTER DATABASE old RENAME TO db");
    assert_eq!(
        write(client, "db=old&rp=week&forward=false", "m v=2").status,
        409
    );
    assert_written(&write(client, "db=old&rp=week&consistency=all", "m v=3"));
    let rows = client.rows("db", "SELECT v FROM week.m");
    assert_eq!((rows.len(), &rows[0][1]), (1, &json!(3)));
}

#[test]
fn partial_write_accounts_for_every_rejected_line() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db WITH DURATION 1h");
    let lines = "c value=1i\nc value=1\nold v=1 5\nold v=1 6\n".to_string() + &"x\n".repeat(5000);
    let body = write(client, "db=db", &lines).json();
    let entries = body["data"].as_array().unwrap().iter();
    let messages: Vec<_> = entries
        .map(|entry| entry["error_message"].as_str().unwrap())
        .collect();
    assert!(messages.contains(&"points beyond retention policy dropped=2"));
    let counts = messages.iter().map(|message| {
        let count = message.rsplit_once("dropped=");
        count.map_or(1, |(_, count)| count.parse::<usize>().unwrap())
    });
    assert_eq!(counts.sum::<usize>(), 5003);
}

#[test]
fn flight_query_gets_a_grpc_error_that_names_the_query_routes() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    let target = format!("{}/arrow.flight.protocol.FlightService/DoGet", node.url());
    let request = http::Request::post(target).header("content-type", "application/grpc");

    let response = tokio::runtime::Runtime::new().unwrap().block_on(async {
        let endpoint = Endpoint::from_shared(node.url().to_string()).unwrap();
        let mut channel = endpoint.connect().await.unwrap();
        poll_fn(|context| channel.poll_ready(context))
            .await
            .unwrap();
        channel
            .call(request.body(tonic::body::Body::empty()).unwrap())
            .await
            .unwrap()
    });

    // gRPC takes a status from the headers only if they end the response.
    assert!(response.body().is_end_stream());
    let status = tonic::Status::from_header_map(response.headers()).unwrap();
    assert_eq!(status.code(), tonic::Code::Unimplemented);
    for part in ["InfluxDB 3", "/api/v1/sql", "/query"] {
        assert!(status.message().contains(part), "{status}");
    }
}

#[test]
fn query_routes_answer_501_and_name_the_routes_to_use() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();

    for path in ["/api/v3/query_sql", "/api/v3/query_influxql"] {
        let body = json!({"db": "db", "q": "SELECT 1"}).to_string();
        let posted = client.send("POST", path, &[], body).unwrap();
        for reply in [posted, client.get(&format!("{path}?db=db&q=SELECT+1"))] {
            assert_eq!(reply.status, 501, "{path}");
            assert!(reply.text().contains("/api/v1/sql"), "{}", reply.text());
        }
    }
    assert_eq!(client.get("/api/v3/other").status, 404);
}
