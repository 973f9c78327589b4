//! The Go library `influxdb1-client`, on which many exporters are based.

use std::process::Command;

use process_tests::{Sandbox, tools};

use crate::script;

#[test]
fn library_smoke_test_passes() {
    let program = match tools::go(&script("influxdb1_client.go")) {
        Ok(program) => program,
        Err(reason) => return tools::cannot_run("the Go library", &reason),
    };
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let printed = tools::run(Command::new(program).arg(node.url()));
    assert!(printed.ends_with("all good\n"), "{printed}");
}
