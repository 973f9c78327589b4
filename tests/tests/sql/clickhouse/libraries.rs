//! Runs the client libraries that package registries have, and replays the requests of the others.

use std::process::Command;

use process_tests::https::{CertificateAuthority, FASTEST_KEY_KIND};
use process_tests::node::quote_path;
use process_tests::{environment, tests_path, tools};

use super::{ClickHouseNode, sandbox};

fn python() -> Command {
    let interpreter = tools::python("clickhouse");
    let mut command = environment::command(interpreter);
    // Do not write bytecode into the source tree.
    command.arg("-B");
    command
}

fn run_script(mut interpreter: Command, script: &str, arguments: &[&str]) {
    let script = tests_path(&format!("tests/sql/clickhouse/{script}"));
    let output = tools::run(interpreter.arg(script).args(arguments));
    assert!(output.contains("all good\n"), "{output}");
}

#[test]
fn clickhouse_connect_lists_tables_joins_and_reads_long_results() {
    let node = ClickHouseNode::with_users(sandbox());
    for start in [0, 105_000] {
        let line = |n| format!("long,host=h{} n={n}i {}\n", n % 7, 1_700_000_000 + n);
        node.write(&(start..start + 105_000).map(line).collect::<String>());
    }
    run_script(python(), "connect.py", &[node.clickhouse.url()]);
}

#[test]
fn sqlalchemy_dialect_reflects_tables_and_joins_over_tls() {
    let mut sandbox = sandbox();
    let authority = CertificateAuthority::new(sandbox.path(), "authority");
    let server = authority.issue(sandbox.path(), "server", FASTEST_KEY_KIND);
    sandbox.set("server", "tls_enabled", "true");
    sandbox.set("server", "tls_cert_path", &quote_path(&server.certificate));
    sandbox.set("server", "tls_key_path", &quote_path(&server.key));
    let node = ClickHouseNode::with_users(sandbox);
    assert!(node.clickhouse.url().starts_with("https://"));
    let authority = authority.certificate.to_str().unwrap();
    run_script(python(), "dialect.py", &[node.address(), authority]);
}

#[test]
fn javascript_client_lists_tables_and_joins() {
    let install_dir = tools::npm_packages();
    let node = ClickHouseNode::with_users(sandbox());
    let mut interpreter = tools::with_node_js("node");
    interpreter.env("NODE_PATH", install_dir.join("node_modules"));
    run_script(interpreter, "client.cjs", &[node.clickhouse.url()]);
}

#[test]
fn replayed_requests_of_grafana_and_clickhouse_go_are_answered() {
    let node = ClickHouseNode::with_users(sandbox());
    run_script(python(), "replay_grafana.py", &[node.address()]);
}

#[test]
fn replayed_requests_of_the_jdbc_driver_are_answered() {
    let node = ClickHouseNode::with_users(sandbox());
    run_script(python(), "replay_jdbc.py", &[node.address()]);
}
