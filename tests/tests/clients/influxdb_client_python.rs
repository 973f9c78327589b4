//! The Python library `influxdb-client` of InfluxDB 2.x, with tokens and in its compatibility mode for 1.8.

use process_tests::{Sandbox, environment, tools};

use crate::{run_against_empty_node, script_path};

#[test]
fn library_can_write_delete_and_query_with_parameters() {
    let python = tools::python("clients");
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client()
        .run("CREATE DATABASE v2; CREATE RETENTION POLICY week ON v2 DURATION 5200w REPLICATION 1");
    let mut command = environment::command(python);
    let output = tools::run(command.args([
        script_path("influxdb_client_python.py").as_str(),
        node.url(),
    ]));
    assert!(output.ends_with("all good\n"), "{output}");
    let count = |from: &str| {
        node.client()
            .rows("v2", &format!("SELECT count(v) FROM {from}"))
    };
    assert_eq!(count("m")[0][1], serde_json::json!(500));
    assert_eq!(count("week.m")[0][1], serde_json::json!(10));
}

#[test]
fn library_sets_up_creates_buckets_and_tokens_writes_and_deletes() {
    let python = tools::python("clients");
    run_against_empty_node(
        &mut environment::command(python),
        "influxdb_client_tokens.py",
    );
}

#[test]
fn advice_mends_three_mistakes_of_each_python_client_and_of_a_udp_sender() {
    let sandbox = Sandbox::new()
        .with("auth", "enabled", "true")
        .with("udp", "enabled", "true")
        .with("udp", "database", "\"home\"")
        .with("udp", "bind_address", "\"127.0.0.1:0\"")
        .with("udp", "batch_timeout", "\"20ms\"");
    let node = sandbox.start();

    let output = tools::run(
        environment::command(tools::python("clients"))
            .arg(script_path("misconfigured_clients.py"))
            .args([node.url(), &sandbox.udp_address()]),
    );

    assert!(output.ends_with("all good\n"), "{output}");
}
