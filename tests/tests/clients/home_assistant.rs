//! Home Assistant, whose integration is based on the Python libraries.

use process_tests::{Sandbox, environment, tools};

use crate::replay::{assert_written, send};
use crate::script_path;

/// The integration tests its connection with an empty write, and then writes one measurement per unit.
#[test]
fn integration_can_connect_write_and_read() {
    let python = tools::python("clients");
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE home_assistant");
    let mut command = environment::command(python);
    let output = tools::run(command.args([script_path("home_assistant.py").as_str(), node.port()]));
    assert!(output.ends_with("all good\n"), "{output}");
    // Restart to flush the points, because measurement names such as `°C` become part of file names.
    node.stop();
    let node = sandbox.start();
    let rows = node.client().rows(
        "home_assistant",
        "select count(value) as value from \"°C\" where entity_id = 'büro'",
    );
    assert_eq!(rows[0][1], serde_json::json!(2));
}

/// In v2 mode, the integration tests the connection with an empty write.
#[test]
fn v2_mode_connection_test_succeeds() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE home_assistant");
    let target = "/api/v2/write?org=home&bucket=home_assistant&precision=ns";
    let headers = [("Authorization", "Token user:password")];
    assert_written(&send(node.client(), "POST", target, &headers, ""));
}
