//! Tests the programs and libraries that people use with InfluxDB. If a client is available from a package
//! registry, the tests run the published version. Otherwise they replay the requests found in the client's source code,
//! and check the responses the way that code does.

mod chronograf;
mod collectd;
mod curl;
mod grafana;
mod heapster;
mod home_assistant;
mod influx_cli;
mod influxdb1_client_go;
mod influxdb_client_js;
mod influxdb_client_python;
mod influxdb_java;
mod influxdb_python;
mod iobroker;
mod k6;
mod kapacitor;
mod node_influx;
mod node_red;
mod prometheus;
mod promql;
mod proxmox;
mod replay;
mod telegraf;
mod vmctl;

use std::process::Command;

use process_tests::{Sandbox, tools};

/// The path of a script next to these tests.
fn script_path(name: &str) -> String {
    process_tests::tests_path(&format!("tests/clients/programs/{name}"))
        .to_string_lossy()
        .into_owned()
}

/// Runs a program that sets up an empty node as for InfluxDB 2.x, and leaves one of three points in the bucket `readings`.
fn run_against_empty_node(command: &mut Command, script: &str) {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    let output = tools::run(command.args([script_path(script).as_str(), node.url()]));
    assert!(output.ends_with("all good\n"), "{output}");
    let target = "/query?u=keeper&p=keeper-password&db=readings&epoch=s&q=SELECT+v+FROM+m";
    let rows = &node.client().get(target).json()["results"][0]["series"][0]["values"];
    assert_eq!(*rows, serde_json::json!([[1_700_000_002, 2]]));
}
