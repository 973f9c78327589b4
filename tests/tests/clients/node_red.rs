//! Node-RED's node-red-contrib-influxdb package. It uses the `influx` library (see `node_influx.rs`), except in its
//! "1.8-flux" and "2.0" modes, where it uses the InfluxDB 2.x client library.

use process_tests::Sandbox;
use serde_json::json;

use crate::replay::{assert_written, rows, send};

#[test]
fn node_red_can_write_in_v1_and_v2_modes_and_query_the_points() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE home");
    let target = "/write?db=home&precision=n&rp=&u=&p=";
    assert_written(&send(client, "POST", target, &[], "room,x=y temp=21"));
    let target = "/api/v2/write?org=&bucket=home&precision=ms";
    let headers = [
        ("Authorization", "Token "),
        ("Content-Type", "text/plain; charset=utf-8"),
    ];
    assert_written(&send(
        client,
        "POST",
        target,
        &headers,
        "room,x=y temp=22 1700000000000",
    ));
    let query = "/query?db=home&epoch=&q=select%20temp%20from%20room%20order%20by%20time%20limit%201&rp=&params=%7B%7D";
    let response = send(client, "GET", query, &[("Accept", "application/json")], ());
    assert_eq!(rows(&response), [json!(["2023-11-14T22:13:20Z", 22])]);
}
