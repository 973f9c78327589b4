//! The Python library `influxdb`.

use process_tests::{Sandbox, environment, tools};

use crate::script_path;

#[test]
fn library_smoke_test_passes() {
    let python = tools::python("clients");
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let output = tools::run(
        environment::command(python)
            .args([script_path("influxdb_python.py").as_str(), node.port()]),
    );
    assert!(output.ends_with("all good\n"), "{output}");
}
