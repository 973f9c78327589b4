//! Grafana's InfluxQL data source. `tests/compat` covers the results of its queries.

mod flux_panels;

use process_tests::client::url_encode;
use process_tests::{Client, Node, Sandbox};
use serde_json::json;

use crate::replay::{FORM_CONTENT_TYPE, assert_error, results, rows, send};

const PANEL_QUERY: &str = "SELECT mean(\"usage\") FROM \"cpu\" WHERE (\"host\"::tag =~ /^a$/) AND time >= 1700000000000ms and time <= 1700000060000ms GROUP BY time(30s), \"host\"::tag fill(null)";

fn start_with_data(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE graf");
    node.client().write(
        "graf",
        "cpu,host=a usage=1 1700000000000000000\ncpu,host=a usage=2 1700000040000000000\n\
         cpu,host=b usage=3 1700000000000000000\nnotes,host=a text=\"deploy\",tags=\"x,y\" 1700000001000000000\n",
    );
    node
}

fn get(client: &Client, parameters: &str, query: &str) -> process_tests::Reply {
    let target = format!("/query?{parameters}&q={}", url_encode(query));
    send(
        client,
        "GET",
        &target,
        &[("User-Agent", "Grafana/11.1.0")],
        (),
    )
}

#[test]
fn health_check_lists_measurements() {
    let sandbox = Sandbox::new();
    let node = start_with_data(&sandbox);
    let client = node.client();
    let reply = get(client, "db=graf&epoch=ms", "SHOW measurements");
    assert_eq!(rows(&reply), [json!(["cpu"]), json!(["notes"])]);
    client.run("CREATE DATABASE empty");
    let reply = get(client, "db=empty&epoch=ms", "SHOW measurements");
    assert_eq!(results(&reply), [json!({"statement_id": 0})]);
    // The error for a wrong database has InfluxDB's message.
    let reply = get(client, "db=nodb&epoch=ms", "SHOW FIELD KEYS");
    assert_eq!(reply.status, 200);
    assert_eq!(
        reply.json()["results"][0]["error"],
        json!("database not found: nodb")
    );
}

#[test]
fn query_editor_lists_policies() {
    let sandbox = Sandbox::new();
    let node = start_with_data(&sandbox);
    let reply = get(
        node.client(),
        "db=graf&epoch=ms",
        "SHOW RETENTION POLICIES on \"graf\"",
    );
    assert_eq!(
        reply.text(),
        "{\"results\":[{\"statement_id\":0,\"series\":[{\"columns\":[\"name\",\"duration\",\"shardGroupDuration\",\"replicaN\",\"default\",\"futureWriteLimit\",\"pastWriteLimit\"],\"values\":[[\"autogen\",\"0s\",\"168h0m0s\",1,true,\"0s\",\"0s\"]]}]}]}\n"
    );
}

/// Grafana's streaming parser depends on the order of the keys in JSON objects.
#[test]
fn columns_precede_values_in_the_response_to_a_panel_query() {
    let sandbox = Sandbox::new();
    let node = start_with_data(&sandbox);
    let client = node.client();
    let response = get(client, "db=graf&epoch=ms", PANEL_QUERY);
    assert_eq!(
        response.text(),
        "{\"results\":[{\"statement_id\":0,\"series\":[{\"name\":\"cpu\",\"tags\":{\"host\":\"a\"},\"columns\":[\"time\",\"mean\"],\"values\":[[1699999980000,1],[1700000010000,null],[1700000040000,2]]}]}]}\n"
    );
    // POST requests have the statement in a form and other parameters in the URL.
    let form = format!("q={}", url_encode(PANEL_QUERY));
    let posted = send(
        client,
        "POST",
        "/query?db=graf&epoch=ms",
        &[FORM_CONTENT_TYPE],
        form.as_str(),
    );
    assert_eq!(posted.body, response.body);
    let chunked = send(
        client,
        "POST",
        "/query?chunked=true&db=graf&epoch=ms",
        &[FORM_CONTENT_TYPE],
        form.as_str(),
    );
    assert_eq!(chunked.body, response.body);
    // In browser access mode, old versions send credentials as parameters and several statements at once.
    let two_statements = format!("{PANEL_QUERY};{PANEL_QUERY}");
    let reply = get(client, "u=root&p=root&db=graf&epoch=ms", &two_statements);
    assert_eq!(results(&reply).len(), 2);
    // In old versions, alerts request times in seconds.
    let reply = get(client, "db=graf&epoch=s", "SELECT last(\"usage\") FROM cpu");
    assert_eq!(rows(&reply), [json!([1_700_000_040, 2])]);
}

#[test]
fn annotation_query_returns_text_rows() {
    let sandbox = Sandbox::new();
    let node = start_with_data(&sandbox);
    let query = "select text, tags from notes where time >= 1700000000000ms and time <= 1700000060000ms order by time desc limit 100";
    let reply = get(node.client(), "db=graf&epoch=ms", query);
    assert_eq!(
        rows(&reply),
        [json!([1_700_000_001_000_i64, "deploy", "x,y"])]
    );
}

/// The panel shows the `error` of unsuccessful responses.
#[test]
fn invalid_query_returns_error_message() {
    let sandbox = Sandbox::new();
    let node = start_with_data(&sandbox);
    let reply = get(node.client(), "db=graf&epoch=ms", "SELECT mean( FROM cpu");
    let text = reply.json()["error"]
        .as_str()
        .unwrap_or_default()
        .to_string();
    assert!(text.starts_with("error parsing query: "), "{text}");
    assert_error(&reply, 400, &text);
    let reply = get(
        node.client(),
        "db=graf&epoch=ms&rp=default",
        "SELECT last(usage) FROM cpu",
    );
    assert_eq!(
        reply.json()["results"][0]["error"],
        json!("retention policy not found: default")
    );
}
