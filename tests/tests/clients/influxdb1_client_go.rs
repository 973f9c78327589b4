//! The Go library `influxdb1-client`, on which many exporters are based.

use process_tests::{Sandbox, environment, tools};

use crate::script_path;

#[test]
fn library_smoke_test_passes() {
    let program = tools::build_go(&script_path("influxdb1_client.go"));
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let output = tools::run(environment::command(program).arg(node.url()));
    assert!(output.ends_with("all good\n"), "{output}");
}
