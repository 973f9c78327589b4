//! What agents and libraries send to InfluxDB 2.x, and what the log says of their writes.

use serde_json::{Value, json};

use super::users::create_login;
use super::{Caller, PASSWORD, on_bucket, secured, set_up};

fn values(caller: &Caller, database: &str, statement: &str) -> Value {
    caller.query(database, statement).json()["results"][0]["series"][0]["values"].clone()
}

#[test]
fn line_that_influxdb_stores_never_costs_the_rest_of_its_batch() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let many_names = b"k\xfcche v=1\n".repeat(1500);
    let many_names_and_a_broken_line = [&many_names[..], b"room name="].concat();

    for target in ["/api/v2/write?bucket=first", "/write?db=first"] {
        for (odd_lines, status, is_rest_stored) in [
            (&b"room name=\"K\xfcche\" 1"[..], 204, true),
            (b"room,name=K\xfcche v=1", 400, true),
            (b"room,k\xfcche=a v=1", 400, true),
            (b"room k\xfcche=1", 400, true),
            (b"room \t=1", 400, true),
            ("room name=\"a\"é".as_bytes(), 400, true),
            (&many_names, 400, true),
            (b"k\xfcche name=", 400, false),
            (&many_names_and_a_broken_line, 400, false),
        ] {
            let body = [b"cpu v=1 1\n", odd_lines, b"\ncpu v=1 2"].concat();
            let reply = operator.send("POST", target, &body);
            assert_eq!(reply.status, status, "{}", reply.text());
            let is_partial = reply.text().contains("partial write");
            assert_eq!(
                is_partial,
                status == 400 && is_rest_stored,
                "{}",
                reply.text()
            );

            let count = values(&operator, "first", "SELECT count(v) FROM cpu")[0][1].as_u64();
            assert_eq!(count, is_rest_stored.then_some(2), "{}", reply.text());
            operator.run("first", "DELETE FROM cpu");
        }
    }

    let rooms = values(&operator, "first", "SELECT * FROM room");
    assert_eq!(
        rooms,
        json!([["1970-01-01T00:00:00.000000001Z", "K\u{fffd}che"]])
    );
    let metrics = operator.send("GET", "/metrics", &[]).text();
    assert!(metrics.contains("hyperbytedb_ingestion_lines_repaired_total 2\n"));
}

#[test]
fn log_names_each_kind_of_refused_or_repaired_write_once_and_quotes_nothing() {
    let sandbox = secured();
    let (node, operator) = set_up(&sandbox);
    let by_id = format!("/api/v2/write?bucket={}", operator.create_bucket("second"));
    let stranger = operator.with("hush:hush");
    assert_eq!(operator.write("second", "hush v=1").status, 204);

    let cases = [
        (
            &stranger,
            "/write?db=first&u=hush",
            &b"hush v=1"[..],
            r#"status=401 kind="credentials" route="/write" database="first""#,
        ),
        (
            &operator,
            "/write?db=hush",
            b"hush v=1",
            r#"status=404 kind="unknown_database" route="/write""#,
        ),
        (
            &operator,
            "/write?db=first&precision=hush",
            b"hush v=1",
            r#"status=400 kind="parameters" route="/write" database="first""#,
        ),
        (
            &operator,
            &by_id,
            b"hush",
            r#"status=400 kind="malformed_lines" route="/api/v2/write" database="second""#,
        ),
        (
            &operator,
            &by_id,
            b"hush v=true",
            r#"status=422 kind="rejected_points" route="/api/v2/write" database="second""#,
        ),
        (
            &operator,
            "/api/v3/write_lp?db=first",
            b"hush",
            r#"status=400 kind="malformed_lines" route="/api/v3/write_lp" database="first""#,
        ),
        (
            &operator,
            "/api/v1/prom/write?db=first",
            b"hush",
            r#"status=400 kind="body_format" route="/api/v1/prom/write" database="first""#,
        ),
        (
            &operator,
            "/prometheus/second/api/v1/write?db=hush",
            b"hush",
            r#"status=400 kind="body_format" route="/prometheus/{db}/api/v1/write" database="second""#,
        ),
        (
            &operator,
            &by_id,
            b"hush s=\"hush\xfc\"",
            r#"send UTF-8 database="second" lines=1"#,
        ),
    ];
    for (caller, target, body, _) in cases {
        for _ in 0..3 {
            caller.send("POST", target, body);
        }
    }
    let probe = node.client().send("POST", "/write?db=second", &[], "");
    assert_eq!(probe.unwrap().status, 401);
    node.stop();

    let log = sandbox.log();
    assert!(!log.contains("hush"), "{log}");
    assert!(!log.contains(r#""/write" database="second""#), "{log}");
    for (.., wanted) in cases {
        let warnings = log
            .lines()
            .filter(|line| line.contains("WARN"))
            .filter(|line| {
                line.ends_with(wanted) || line.contains(&format!("{wanted} address=127.0.0.1"))
            });
        assert_eq!(warnings.count(), 1, "{wanted}: {log}");
    }
}

#[test]
fn precision_us_on_the_old_route_is_for_tokens_and_logins() {
    let (_node, operator) = set_up(&secured());
    let bucket = operator.create_bucket("second");
    let login = json!({ "token": "agent", "permissions": [on_bucket("write", &bucket)] });
    create_login(&operator, &login, "agent-password");

    let write = |caller: &Caller, line: &str| {
        caller
            .send("POST", "/write?db=second&precision=us", line.as_bytes())
            .status
    };
    assert_eq!(write(&operator, "m v=1 1"), 204);
    assert_eq!(
        write(&operator.with("agent:agent-password"), "m v=2 2"),
        204
    );
    assert_eq!(write(&operator.with(PASSWORD), "m v=3 3"), 400);
    assert_eq!(
        values(&operator, "second", "SELECT v FROM m"),
        json!([
            ["1970-01-01T00:00:00.000001Z", 1],
            ["1970-01-01T00:00:00.000002Z", 2]
        ])
    );
}

#[test]
fn boolean_parameters_have_the_spellings_of_go() {
    let (_node, operator) = set_up(&secured());
    operator.create_bucket("second");
    let list =
        |value: &str| operator.get(&format!("buckets?descending={value}"))["buckets"].clone();

    assert_ne!(list("true"), list("false"));
    for (yes, no) in [("1", "0"), ("t", "f"), ("T", "F"), ("True", "FALSE")] {
        assert_eq!([list(yes), list(no)], [list("true"), list("false")]);
    }
    operator.expect(400, "GET", "buckets?descending=yes", &Value::Null);
}
