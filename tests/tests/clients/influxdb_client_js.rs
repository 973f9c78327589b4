//! The Node.js library `@influxdata/influxdb-client` of InfluxDB 2.x, with tokens and in its compatibility mode for 1.8.

use process_tests::{Sandbox, tools};

use crate::{run_against_empty_node, script_path};

#[test]
fn library_can_write_and_query_with_parameters() {
    let install_dir = tools::npm_packages();
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE v2");
    let mut command = tools::with_node_js("node");
    command
        .env("NODE_PATH", install_dir.join("node_modules"))
        .args([script_path("influxdb_client.js").as_str(), node.url()]);
    let output = tools::run(&mut command);
    assert!(output.ends_with("all good\n"), "{output}");
    let rows = node
        .client()
        .rows("v2", "SELECT count(v) FROM m GROUP BY host");
    assert_eq!(rows[0][1], serde_json::json!(500));
}

#[test]
fn library_sets_up_creates_buckets_and_tokens_writes_and_deletes() {
    let directory = tools::npm_packages();
    run_against_empty_node(
        tools::with_node_js("node").env("NODE_PATH", directory.join("node_modules")),
        "influxdb_client_tokens.cjs",
    );
}
