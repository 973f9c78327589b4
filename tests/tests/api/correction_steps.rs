//! `/api/v1/correct` and the points for its planning, as other clients than the command use them.

use process_tests::client::url_encode;
use process_tests::{Client, Reply, Sandbox};
use serde_json::{Value, json};

const ROUTE: &str = "/api/v1/correct?db=d&rp=autogen";

fn post(client: &Client, target: &str, changes: &Value) -> Reply {
    let step = json!({"series": [{"measurement": "m", "tags": {"h": "a"}}], "changes": changes});
    client.send("POST", target, &[], step.to_string()).unwrap()
}

fn value(time: u64, old: &Value, new: &Value) -> Value {
    json!({"series": 0, "time": time.to_string(), "field": "v", "old": old, "new": new})
}

#[test]
fn step_that_is_invalid_misdirected_or_too_large_is_refused_with_its_cause_and_changes_nothing() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", "m,h=a v=85 1");

    let removal = value(1, &json!("85"), &Value::Null);
    let write = |time, new: &str| value(time, &Value::Null, &json!(new));
    let many: Vec<Value> = (0..20_001).map(|time| json!([write(time, "1")])).collect();
    let valid = json!([[removal]]);
    for (parameters, changes, status, cause) in [
        (
            "",
            &json!([[removal], [write(2, "1")]]),
            400,
            "both writes and removes",
        ),
        ("", &json!([[removal], [removal]]), 400, "listed before"),
        ("", &json!([[write(2, "inf")]]), 400, "not finite"),
        ("", &json!([[write(2, "on")]]), 400, "spelt like"),
        (
            "",
            &json!([[{"series": 1, "time": "1", "field": "v"}]]),
            400,
            "does not list",
        ),
        (
            "",
            &json!([[{"series": 0, "time": "1", "field": "time", "new": "1"}]]),
            400,
            "named time",
        ),
        ("", &json!(many), 400, "20000 values"),
        (
            "",
            &json!([[write(2, &format!("\"{}\"", "x".repeat(2 << 20)))]]),
            413,
            "at most",
        ),
        ("&lokup=true", &valid, 400, "unknown parameter"),
        ("&id=1", &valid, 409, "not the one"),
    ] {
        let reply = post(client, &format!("{ROUTE}{parameters}"), changes);
        assert_eq!(reply.status, status, "{}", reply.text());
        assert!(reply.text().contains(cause), "{}", reply.text());
    }
    for target in [
        "/api/v1/correct?db=e&rp=autogen",
        "/api/v1/correct?db=d&rp=other",
    ] {
        assert_eq!(post(client, target, &valid).status, 404);
    }

    let lookup = post(client, &format!("{ROUTE}&lookup=true"), &valid);
    assert_eq!(lookup.json(), json!({"contents": ["85.0"]}));
    assert_eq!(client.rows("d", "SELECT v FROM m"), [[1, 85]]);
}

#[test]
fn points_for_planning_keep_their_types_follow_the_tag_filter_and_cause_no_flush() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", "m,h=a v=9007199254740993i 1\nm,h=b v=2i 1");
    client.flush();
    client.write("d", "m,h=a v=0.5,s=\"a\\\"b\" 1600000000000000001");
    let files = sandbox.data_files(".parquet");

    let tags = url_encode(r#"{"Equal":["h","a"]}"#);
    let target = format!("/api/v1/export?format=points&db=d&rp=autogen&measurement=m&tags={tags}");
    let text = client.get(&target).text();

    let lines: Vec<Value> = text.lines().map(|line| line.parse().unwrap()).collect();
    let points = json!({
        "tags": {"h": "a"},
        "times": ["1", "1600000000000000001"],
        "fields": {"s": [null, "\"a\"b\""], "v": ["9007199254740993i", "0.5"]},
    });
    assert_eq!(lines, [json!({"points": points}), json!({"end": {}})]);
    assert_eq!(sandbox.data_files(".parquet"), files);
}
