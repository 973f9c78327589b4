//! Flux at `/api/v2/query`. The crate `flux` tests the language; these tests cover what the node adds to it.

mod corpus;
mod latest;
mod limits;
mod overwrites;
mod pipelines;
mod rights;
mod sums;
mod winners;

use process_tests::{Node, Reply, Sandbox};
use serde_json::{Value, json};

const ROUTE: &str = "/api/v2/query";
const SCRIPT: (&str, &str) = ("Content-Type", "application/vnd.flux");

/// Sends a script as the body. `parameters` is the query string.
fn send(node: &Node, parameters: &str, script: &str) -> Reply {
    let target = format!("{ROUTE}?{parameters}");
    node.client()
        .send("POST", &target, &[SCRIPT], script)
        .unwrap()
}

fn send_json(node: &Node, body: &Value) -> Reply {
    let headers = [("Content-Type", "application/json")];
    node.client()
        .send("POST", ROUTE, &headers, body.to_string())
        .unwrap()
}

/// The cells of a column of a successful result, whose cells contain no comma.
#[track_caller]
fn column(reply: &Reply, name: &str) -> Vec<String> {
    let text = reply.text();
    assert_eq!(reply.status, 200, "{text}");
    let mut cells = Vec::new();
    for block in text
        .split("\r\n\r\n")
        .filter(|block| !block.trim().is_empty())
    {
        let mut lines = block.lines();
        let index = lines
            .next()
            .unwrap()
            .split(',')
            .position(|column| column == name);
        let index = index.unwrap_or_else(|| panic!("no column {name}: {block}"));
        cells.extend(lines.map(|line| line.split(',').nth(index).unwrap().to_owned()));
    }
    cells
}

#[track_caller]
fn assert_refused(reply: &Reply, status: u16, reason: &str) {
    assert_eq!(reply.status, status, "{}", reply.text());
    let body = reply.json();
    assert!(body["message"].as_str().unwrap().contains(reason), "{body}");
    assert_eq!(body["code"], reply.header("X-Platform-Error-Code"));
}

fn start_with_points(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db; CREATE DATABASE out");
    node.client().write(
        "db",
        "m,host=a v=1.5 1000000000\nm,host=a v=2 2000000000\nm,host=b v=3 1000000000",
    );
    node
}

#[test]
fn json_request_sets_now_dialect_and_parameters() {
    let sandbox = Sandbox::new();
    let node = start_with_points(&sandbox);
    let assignment = json!({
        "type": "VariableAssignment",
        "id": {"type": "Identifier", "name": "host"},
        "init": {"type": "StringLiteral", "value": "a"},
    });
    let reply = send_json(
        &node,
        &json!({
            "query": r#"from(bucket: "db/autogen") |> range(start: -1m) |> filter(fn: (r) => r.host == host)
                |> keep(columns: ["_stop", "_value"])"#,
            "type": "flux",
            "now": "1970-01-01T00:00:30Z",
            "dialect": {"annotations": ["datatype"], "delimiter": ";"},
            "extern": {"type": "File", "body": [{"type": "OptionStatement", "assignment": assignment}]},
        }),
    );
    assert_eq!(reply.header("Content-Type"), "text/csv; charset=utf-8");
    assert_eq!(
        reply.text(),
        "#datatype;string;long;dateTime:RFC3339;double\r\n;result;table;_stop;_value\r\n\
         ;_result;0;1970-01-01T00:00:30Z;1.5\r\n;_result;0;1970-01-01T00:00:30Z;2\r\n\r\n"
    );
}

#[test]
fn invalid_request_or_script_is_refused_with_its_cause() {
    let sandbox = Sandbox::new();
    let node = start_with_points(&sandbox);
    let read = r#"from(bucket: "db") |> range(start: 0)"#;
    for (body, status, reason) in [
        (json!([1, 2]), 400, "application/vnd.flux"),
        (json!({}), 400, "no script"),
        (json!({"query": read, "type": "influxql"}), 400, "/query"),
        (json!({"query": read, "now": "today"}), 400, "RFC 3339"),
        (json!({"query": read, "params": {"a": 1}}), 400, "extern"),
        (
            json!({"query": read, "dialect": {"delimiter": "ab"}}),
            400,
            "delimiter",
        ),
        (json!({"query": "x = 1\ny = )"}), 400, "line 2, column 5"),
        (
            json!({"query": format!("{read} |> forecast()")}),
            400,
            "forecast",
        ),
        (
            json!({"query": read.replace("db", "none")}),
            404,
            "\"none\"",
        ),
        (
            json!({"query": read.replace("db", "db/none")}),
            404,
            "\"db/none\"",
        ),
        (
            json!({"query": read.replace("bucket", "bucketID")}),
            404,
            "\"db\"",
        ),
    ] {
        assert_refused(&send_json(&node, &body), status, reason);
    }
}

#[test]
fn summary_lists_a_script_without_literals_and_an_invalid_one_without_text() {
    let sandbox = Sandbox::new();
    let node = start_with_points(&sandbox);
    for start in [0, 1] {
        let script = format!(r#"from(bucket: "db") |> range(start: {start})"#);
        assert_eq!(column(&send(&node, "", &script), "_value").len(), 3);
    }
    for invalid in [
        r#"from(bucket: "db", token: "hunter2")"#,
        r#"token = "hunter2"#,
    ] {
        assert_eq!(send(&node, "", invalid).status, 400);
    }
    let summary = node.client().get("/api/v1/statements?limit=100");
    assert!(!summary.text().contains("hunter2"), "{}", summary.text());
    let summary = summary.json();
    let mut entries = summary["statements"].as_array().unwrap().iter();
    let entry = entries.find(|entry| entry["stmt_type"] == "flux").unwrap();
    assert_eq!(
        entry["normalized_query"],
        "from(bucket: ?) |> range(start: ?)"
    );
    assert_eq!(
        (&entry["exec_count"], &entry["rows_returned"]),
        (&json!(2), &json!(6))
    );
}

#[test]
fn failure_after_the_first_chunk_ends_the_result_with_an_error_table() {
    let sandbox = Sandbox::new();
    let node = start_with_points(&sandbox);
    let lines: String = (0..30_000).map(|time| format!("a v=1 {time}\n")).collect();
    node.client().write("db", &format!("{lines}z v=\"text\" 1"));
    let script =
        r#"from(bucket: "db") |> range(start: 0) |> filter(fn: (r) => r._value + 1.0 > 0.0)"#;
    let reply = send(&node, "", script);
    let text = reply.text();
    let (rows, error) = text.split_once("\r\n\r\n,error,reference\r\n").unwrap();
    assert_eq!(reply.status, 200);
    assert!(
        rows.lines().count() > 20_000 && error.contains("line 1, column"),
        "{error}"
    );
}

#[test]
fn to_stores_points_unless_the_request_is_read_only() {
    let sandbox = Sandbox::new();
    let node = start_with_points(&sandbox);
    let script =
        r#"from(bucket: "db") |> range(start: 0) |> max() |> to(bucket: "out", org: "any")"#;
    let stored = || node.client().rows("out", "SELECT host, v FROM m");
    assert_refused(
        &send(&node, "read_only=true", script),
        403,
        "read-only request",
    );
    assert!(stored().is_empty());
    assert_eq!(column(&send(&node, "", script), "_value"), ["2", "3"]);
    let expected = json!([[1_000_000_000, "b", 3], [2_000_000_000, "a", 2]]);
    assert_eq!(json!(stored()), expected);
}

#[test]
fn users_of_a_stream_get_the_same_points_although_the_script_overwrites_them() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    for (database, parameters) in [("pushed", ""), ("plain", "pushdown=false")] {
        node.client().run(&format!("CREATE DATABASE {database}"));
        let lines: String = (0..800).map(|time| format!("a v=1 {time}\n")).collect();
        node.client().write(database, &format!("{lines}b v=2 800"));
        let script = format!(
            r#"data = from(bucket: "{database}") |> range(start: 0)
            data |> map(fn: (r) => ({{r with _value: r._value * 10.0}})) |> to(bucket: "{database}") |> count() |> yield(name: "n")
            data |> set(key: "_measurement", value: "new") |> to(bucket: "{database}") |> max() |> yield(name: "max")
            data |> sum() |> yield(name: "sum")"#
        );
        let values = column(&send(&node, parameters, &script), "_value");
        assert_eq!(values, ["800", "1", "2", "800", "2"]);
    }
}

#[test]
fn to_refuses_what_line_protocol_could_not_store() {
    let sandbox = Sandbox::new();
    let node = start_with_points(&sandbox);
    node.client().write("out", "typed v=1i 1");
    for (change, reason) in [
        (r#"time: "x""#, "rename the column"),
        (r#"_field: "time""#, "rename the column"),
        (r#"_measurement: "a\nb""#, "line protocol"),
        (r#"_measurement: "typed""#, "field type conflict"),
    ] {
        let script = format!(
            r#"from(bucket: "db") |> range(start: 0) |> map(fn: (r) => ({{r with {change}}})) |> to(bucket: "out")"#
        );
        assert_refused(&send(&node, "", &script), 400, reason);
    }
    assert_eq!(node.client().rows("out", "SHOW SERIES"), [[json!("typed")]]);
}

#[test]
fn field_has_the_type_of_the_shard_groups_in_the_range() {
    let sandbox = Sandbox::new();
    let node = start_with_points(&sandbox);
    node.client()
        .write("db", "m,host=a v=\"text\" 1000000000000000000");
    let values = |start: &str| {
        let script = format!(r#"from(bucket: "db") |> range(start: {start}) |> last()"#);
        column(&send(&node, "", &script), "_value")
    };
    assert_eq!(values("2000-01-01"), ["text"]);
    assert_eq!(values("0"), ["2", "3"]);
}
