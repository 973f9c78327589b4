//! Clients that are set up wrongly, and are mended by the advice in the list of clients.

use std::process::Command;

use process_tests::{Sandbox, tools};

use crate::script_path;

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
        Command::new(tools::python("clients"))
            .arg(script_path("misconfigured_clients.py"))
            .args([node.url(), &sandbox.udp_address()]),
    );

    assert!(output.ends_with("all good\n"), "{output}");
}
