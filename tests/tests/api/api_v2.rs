//! The subset of the InfluxDB 2.x API that InfluxDB 1.8 and later support.

use process_tests::client::url_encode;
use process_tests::{Node, Reply, Sandbox};
use serde_json::{Value, json};

fn post(node: &Node, target: &str, body: &str) -> Reply {
    let headers = [("Authorization", "Token user:password")];
    let reply = node.client().send("POST", target, &headers, body);
    reply.unwrap_or_else(|error| panic!("{target}: {error}"))
}

fn assert_error(reply: &Reply, status: u16, message: &str) {
    assert_eq!(reply.status, status, "{}", reply.text());
    assert_eq!(reply.json(), json!({ "error": message }));
    assert_eq!(reply.header("X-Influxdb-Error"), message);
    assert_eq!(reply.header("Content-Type"), "application/json");
}

#[test]
fn write_honors_bucket_and_precision() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db; CREATE RETENTION POLICY long ON db DURATION INF REPLICATION 1");
    for (precision, time) in [
        ("", "1600000001000000000"),
        ("ns", "1600000002000000000"),
        ("us", "1600000003000000"),
        ("ms", "1600000004000"),
        ("s", "1600000005"),
    ] {
        let target = format!("/api/v2/write?org=o&bucket=db&precision={precision}");
        let reply = post(&node, &target, &format!("m v=1 {time}"));
        assert_eq!(reply.status, 204, "{}", reply.text());
    }
    let rows = client.rows("db", "SELECT v FROM autogen.m");
    let seconds: Vec<_> = rows
        .iter()
        .map(|row| row[0].as_i64().unwrap_or(0) / 1_000_000_000)
        .collect();
    assert_eq!(
        seconds,
        [
            1_600_000_001,
            1_600_000_002,
            1_600_000_003,
            1_600_000_004,
            1_600_000_005
        ]
    );
    assert_eq!(
        post(&node, "/api/v2/write?bucket=db/long", "m v=2 1").status,
        204
    );
    assert_eq!(client.rows("db", "SELECT v FROM long.m").len(), 1);
}

#[test]
fn write_errors_are_the_same_as_in_influxdb_1_8() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    for (target, body, status, text) in [
        (
            "/api/v2/write?bucket=db&precision=m",
            "m v=1",
            400,
            "invalid precision \"m\" (use ns, us, ms or s)",
        ),
        (
            "/api/v2/write?org=o",
            "m v=1",
            404,
            "bucket name \"\" is missing a slash; not in \"database/retention-policy\" format",
        ),
        (
            "/api/v2/write?bucket=/rp",
            "m v=1",
            404,
            "bucket name \"/rp\" is in db/rp form but has an empty database",
        ),
        (
            "/api/v2/write?bucket=nodb",
            "m v=1",
            404,
            "database not found: \"nodb\"",
        ),
        (
            "/api/v2/write?bucket=db/nope",
            "m v=1",
            500,
            "retention policy not found: nope",
        ),
        (
            "/api/v2/write?bucket=db&consistency=x",
            "m v=1",
            400,
            "invalid consistency level",
        ),
        (
            "/api/v2/write?bucket=db",
            "m v=",
            400,
            "unable to parse 'm v=': missing field value",
        ),
    ] {
        assert_error(&post(&node, target, body), status, text);
    }
}

#[test]
fn flux_query_is_answered_and_may_come_from_a_web_page() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let flux = json!({"query": "buckets()", "type": "flux"}).to_string();
    let reply = post(&node, "/api/v2/query?org=o", &flux);
    assert_eq!(reply.status, 200);
    assert!(reply.text().contains(",db/autogen,"), "{}", reply.text());
    let options = node
        .client()
        .send(
            "OPTIONS",
            "/api/v2/query",
            &[("Origin", "http://localhost")],
            (),
        )
        .unwrap();
    assert_eq!(options.status, 200);
    assert_eq!(
        options.header("Access-Control-Allow-Origin"),
        "http://localhost"
    );
}

fn populated_node() -> (Sandbox, Node) {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db; CREATE RETENTION POLICY long ON db DURATION INF REPLICATION 1");
    let lines: String = (0..10)
        .flat_map(|n| {
            ["a", "b"].map(|host| {
                format!("m,host={host} v={n} {n}000000000\nother,host={host} v={n} {n}000000000\n")
            })
        })
        .collect();
    client.write("db", &lines);
    assert_eq!(
        post(&node, "/api/v2/write?bucket=db/long", &lines).status,
        204
    );
    (sandbox, node)
}

fn count(node: &Node, source: &str) -> u64 {
    let rows = node
        .client()
        .rows("db", &format!("SELECT count(v) FROM {source}"));
    rows.first().and_then(|row| row[1].as_u64()).unwrap_or(0)
}

fn delete(node: &Node, bucket: &str, start: &str, stop: &str, predicate: &str) -> Reply {
    let body = json!({"start": start, "stop": stop, "predicate": predicate}).to_string();
    post(
        node,
        &format!("/api/v2/delete?org=o&bucket={}", url_encode(bucket)),
        &body,
    )
}

const MIN_TIME: &str = "1970-01-01T00:00:00Z";
const MAX_TIME: &str = "2100-01-01T00:00:00Z";

#[test]
fn delete_removes_only_matching_points() {
    let (_sandbox, node) = populated_node();
    // The end is exclusive, the start inclusive.
    let reply = delete(
        &node,
        "db/long",
        "1970-01-01T00:00:02Z",
        "1970-01-01T00:00:05Z",
        "_measurement=\"m\" AND host=\"a\"",
    );
    assert_eq!(reply.status, 200, "{}", reply.text());
    assert!(reply.body.is_empty());
    assert_eq!(count(&node, "long.m"), 17);
    assert_eq!(count(&node, "autogen.m"), 20);
    assert_eq!(count(&node, "long.other"), 20);
    assert_eq!(
        delete(&node, "db/long", MIN_TIME, MAX_TIME, "host='b'").status,
        200
    );
    assert_eq!(
        (count(&node, "long.m"), count(&node, "long.other")),
        (7, 10)
    );
    // If the bucket names no retention policy, the delete applies to the default one.
    assert_eq!(
        delete(&node, "db", MIN_TIME, MAX_TIME, "_measurement='m'").status,
        200
    );
    assert_eq!((count(&node, "long.m"), count(&node, "autogen.m")), (7, 0));
    assert_eq!(count(&node, "autogen.other"), 20);
    assert_eq!(
        delete(
            &node,
            "db/autogen",
            "0001-01-01T00:00:00Z",
            "9999-12-31T23:59:59Z",
            ""
        )
        .status,
        200
    );
    assert_eq!(
        (count(&node, "autogen.other"), count(&node, "long.other")),
        (0, 10)
    );
}

#[test]
fn delete_with_bad_bucket_or_range_removes_nothing() {
    let (_sandbox, node) = populated_node();
    for (bucket, start, stop, predicate, status, text) in [
        (
            "nodb",
            MIN_TIME,
            MAX_TIME,
            "",
            404,
            "delete - database not found: \"nodb\"",
        ),
        (
            "db/no",
            MIN_TIME,
            MAX_TIME,
            "",
            404,
            "delete - retention policy not found in \"db\": \"no\"",
        ),
        (
            "",
            MIN_TIME,
            MAX_TIME,
            "",
            404,
            "delete - bucket: bucket name \"\" is missing a slash; not in \"database/retention-policy\" format",
        ),
        (
            "db",
            "",
            MAX_TIME,
            "",
            400,
            "delete - start field in RFC3339Nano format required",
        ),
        (
            "db",
            MIN_TIME,
            "",
            "",
            400,
            "delete - stop field in RFC3339Nano format required",
        ),
    ] {
        assert_error(&delete(&node, bucket, start, stop, predicate), status, text);
    }
    assert_nothing_deleted(&node);
}

/// Checks that every policy still has its points.
fn assert_nothing_deleted(node: &Node) {
    for from in ["autogen.m", "long.m", "autogen.other", "long.other"] {
        assert_eq!(count(node, from), 20, "{from}");
    }
}

#[test]
fn delete_with_malformed_input_removes_nothing() {
    let (_sandbox, node) = populated_node();
    for (start, predicate, text) in [
        (
            "yesterday",
            "",
            "delete - invalid format for start field \"yesterday\", please use RFC3339Nano: ",
        ),
        (
            MIN_TIME,
            "host=\"a\" OR host=\"b\"",
            "delete - predicate only supports equality operators and conjunctions.",
        ),
        (
            MIN_TIME,
            "host!=\"a\"",
            "delete - predicate only supports equality operators and conjunctions.",
        ),
        (
            MIN_TIME,
            "host=",
            "delete - cannot parse predicate \"host=\": ",
        ),
        (
            MIN_TIME,
            "host=\"a\"; DROP DATABASE db",
            "delete - cannot parse predicate ",
        ),
        (
            MIN_TIME,
            "v=1",
            "delete - database: \"db\", retention policy: \"autogen\", start: ",
        ),
    ] {
        let reply = delete(&node, "db", start, MAX_TIME, predicate);
        assert_eq!(reply.status, 400, "{}", reply.text());
        let error = reply.json()["error"]
            .as_str()
            .unwrap_or_default()
            .to_string();
        assert!(error.starts_with(text), "{error}");
    }
    let reply = post(&node, "/api/v2/delete?bucket=db", "no JSON");
    assert_eq!(reply.status, 400);
    assert!(
        reply
            .text()
            .contains("delete - cannot parse request body: "),
        "{}",
        reply.text()
    );
    assert_nothing_deleted(&node);
}

#[test]
fn retention_policies_are_listed_as_buckets() {
    let (_sandbox, node) = populated_node();
    node.client().run("CREATE DATABASE second WITH DURATION 7d");
    let names = |parameters: &str| -> Vec<String> {
        let reply = node.client().get(&format!("/api/v2/buckets{parameters}"));
        assert_eq!(reply.status, 200, "{}", reply.text());
        let buckets = reply.json()["buckets"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        buckets
            .iter()
            .map(|bucket| bucket["name"].as_str().unwrap_or_default().to_string())
            .collect()
    };
    assert_eq!(names(""), ["db/autogen", "db/long", "second/autogen"]);
    assert_eq!(names("?limit=1&offset=1"), ["db/long"]);
    assert_eq!(names("?name=second"), ["second/autogen"]);
    assert_eq!(names("?name=db/nope"), [""; 0]);
    let reply = node.client().get("/api/v2/buckets?name=second");
    assert_eq!(
        reply.json()["buckets"][0]["retentionRules"][0]["everySeconds"],
        json!(604_800)
    );
    assert_eq!(node.client().get("/api/v2/buckets?limit=x").status, 400);
    assert_eq!(names("?limit=2"), ["db/autogen", "db/long"]);
    assert_eq!(names("?limit=2&after=db/long"), ["second/autogen"]);
    assert_eq!(names("?limit=2&after=second/autogen"), [""; 0]);
    assert_eq!(names("?limit=-1&offset=2"), ["second/autogen"]);
    let missing = node.client().get("/api/v2/buckets?after=db/gone");
    assert_eq!(missing.status, 404);
}

#[test]
fn buckets_can_be_created_updated_and_dropped() {
    let (_sandbox, node) = populated_node();
    let send = |method: &str, path: &str, body: Value| {
        let reply = node.client().send(method, path, &[], body.to_string());
        let reply = reply.expect("a response");
        (reply.status, reply.text())
    };
    let rule = |seconds: u64| json!([{ "everySeconds": seconds }]);
    let buckets_path = "/api/v2/buckets";
    let year_path = "/api/v2/buckets/db%2Fyear";
    let bucket = json!({ "name": "db/year", "retentionRules": rule(31_536_000) });
    assert_eq!(send("POST", buckets_path, bucket.clone()).0, 201);
    assert_eq!(
        send("POST", buckets_path, bucket).0,
        201,
        "as a second CREATE"
    );
    let conflicting = json!({ "name": "db/year", "retentionRules": rule(86_400) });
    assert_eq!(send("POST", buckets_path, conflicting).0, 400, "a conflict");
    let (status, text) = send("POST", buckets_path, json!({ "name": "fresh/only" }));
    assert_eq!(status, 201, "{text}");
    let policies = node.client().rows("fresh", "SHOW RETENTION POLICIES");
    assert_eq!(policies.len(), 1);
    assert_eq!(policies[0][0], json!("only"));
    assert_eq!(send("POST", buckets_path, json!({ "name": "db" })).0, 400);

    let (status, text) = send(
        "PATCH",
        year_path,
        json!({ "retentionRules": rule(604_800) }),
    );
    assert!(status == 200 && text.contains("604800"), "{status} {text}");
    // Without a duration in the request, nothing changes.
    let (status, text) = send("PATCH", year_path, json!({ "description": "mine" }));
    assert!(status == 200 && text.contains("604800"), "{status} {text}");
    let unescaped = node.client().get("/api/v2/buckets/db/year");
    assert_eq!(unescaped.json()["name"], json!("db/year"));
    assert_eq!(send("DELETE", year_path, Value::Null).0, 200);
    assert_eq!(send("DELETE", year_path, Value::Null).0, 404);
    assert_eq!(send("PATCH", year_path, json!({})).0, 404);
    assert_nothing_deleted(&node);
}

#[test]
fn ready_endpoint_returns_start_time_and_uptime() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let reply = node.client().get("/ready");
    assert_eq!(reply.status, 200);
    let ready = reply.json();
    assert_eq!(ready["status"], json!("ready"));
    assert!(
        ready["started"]
            .as_str()
            .is_some_and(|time| time.ends_with('Z')),
        "{ready}"
    );
    assert!(
        ready["up"].as_str().is_some_and(|up| up.ends_with('s')),
        "{ready}"
    );
}

/// Each request is sent for a database that exists and for one that does not.
#[test]
fn routes_hide_database_existence_from_unauthorized_user() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    node.client()
        .run("CREATE USER root WITH PASSWORD 'x' WITH ALL PRIVILEGES");
    let setup = "q=CREATE+DATABASE+withheld;CREATE+DATABASE+mine;CREATE+USER+guest+WITH+PASSWORD+'x';\
                 GRANT+ALL+ON+mine+TO+guest";
    let response = post(&node, &format!("/query?u=root&p=x&{setup}"), "").text();
    assert!(!response.contains("error"), "{response}");
    let manual = std::fs::read_to_string(process_tests::tests_path("../docs/reference/http.md"))
        .expect("routes");
    let mut requests = Vec::new();
    for path in manual.lines().filter_map(|line| line.strip_prefix("## ")) {
        // The responses of these routes change over time.
        if !["/metrics", "/ready"].contains(&path) {
            let path = path.replace("{id}", "NAME%2Fautogen");
            let target = format!("{path}?db=NAME&database=NAME&bucket=NAME&name=NAME");
            requests.extend(["GET", "POST", "PATCH", "DELETE"].map(|verb| (verb, target.clone())));
        }
    }
    assert!(requests.len() > 100);
    requests.push(("GET", "/api/v2/buckets?after=NAME/autogen".to_string()));
    for statement in [
        "SHOW DATABASES",
        "SELECT v FROM mine..m",
        "SELECT v FROM NAME..m",
        "SELECT v INTO NAME..m FROM mine..m",
        "SHOW MEASUREMENTS ON NAME",
        "SHOW MEASUREMENTS ON *.*",
        "SHOW TAG KEYS ON mine FROM NAME..m",
        "SHOW RETENTION POLICIES ON NAME",
        "DELETE FROM m",
        "DROP CONTINUOUS QUERY c ON NAME",
    ] {
        let text = process_tests::client::url_encode(statement);
        requests.extend(["mine", "NAME"].map(|db| ("POST", format!("/query?db={db}&q={text}"))));
    }
    for (method, target) in requests {
        let [existing, missing] = ["withheld", "absent"].map(|name| {
            let target = format!("{}&u=guest&p=x", target.replace("NAME", name));
            let body = format!(r#"{{"name": "{name}/autogen"}}"#);
            let reply = node.client().send(method, &target, &[], body);
            let reply = reply.expect("a response");
            (reply.status, reply.text().replace(name, "NAME"))
        });
        assert_eq!(existing, missing, "{method} {target}");
    }
}
