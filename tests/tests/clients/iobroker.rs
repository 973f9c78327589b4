//! ioBroker: its InfluxDB adapter in 1.x mode.

use process_tests::client::url_encode;
use process_tests::{Client, Sandbox};
use serde_json::json;

use crate::replay::{assert_written, results, rows, send};

fn query(client: &Client, statement: &str) -> process_tests::Reply {
    let target = format!(
        "/query?db=iobroker&epoch=&q={}&rp=&params=%7B%7D",
        url_encode(statement)
    );
    send(client, "GET", &target, &[], ())
}

#[test]
fn adapter_sets_retention_and_stores_states() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    let create = format!("/query?q={}", url_encode("create database \"iobroker\""));
    assert_eq!(results(&send(client, "POST", &create, &[], "")).len(), 1);
    // The adapter parses durations with a pattern for hours, minutes and seconds.
    let policies = rows(&query(client, "show retention policies on \"iobroker\""));
    assert_eq!(
        policies,
        [json!(["autogen", "0s", "168h0m0s", 1, true, "0s", "0s"])]
    );
    let alter = "ALTER RETENTION POLICY autogen ON iobroker DURATION 31536000s REPLICATION 1 SHARD DURATION 604800s DEFAULT";
    assert_eq!(
        results(&send(
            client,
            "POST",
            &format!("/query?q={}", url_encode(alter)),
            &[],
            ""
        ))
        .len(),
        1
    );
    let policies = rows(&query(client, "show retention policies on \"iobroker\""));
    assert_eq!(
        policies,
        [json!([
            "autogen",
            "8760h0m0s",
            "168h0m0s",
            1,
            true,
            "0s",
            "0s"
        ])]
    );
    let lines =
        "system.adapter.admin.0.memRss value=71.5,from=\"system.adapter.admin.0\",q=0,ack=true";
    assert_written(&send(
        client,
        "POST",
        "/write?db=iobroker&precision=ms&rp=",
        &[],
        lines,
    ));
    let select = "SELECT value FROM \"system.adapter.admin.0.memRss\" WHERE time > '2020-01-01T00:00:00.000Z' ORDER BY time DESC LIMIT 1";
    assert_eq!(rows(&query(client, select))[0][1], json!(71.5));
    let field_keys = rows(&query(
        client,
        "SHOW FIELD KEYS FROM \"system.adapter.admin.0.memRss\"",
    ));
    assert_eq!(field_keys.len(), 4);
}
