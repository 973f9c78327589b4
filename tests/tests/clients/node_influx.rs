//! The Node.js library `influx`, on which Node-RED and ioBroker are based.

use process_tests::{Sandbox, tools};

use crate::script_path;

#[test]
fn library_smoke_test_passes() {
    let install_dir = tools::npm_packages();
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let mut command = tools::with_node_js("node");
    command
        .env("NODE_PATH", install_dir.join("node_modules"))
        .args([script_path("node_influx.js").as_str(), node.port()]);
    let output = tools::run(&mut command);
    assert!(output.ends_with("all good\n"), "{output}");
}
