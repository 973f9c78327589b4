//! The harness' own guarantees: it keeps programs from the caller's environment, refuses to race with a node, and explains
//! a failure.

use std::fs;
use std::net::TcpListener;
use std::process::Output;

use process_tests::cluster::wipe;
use process_tests::node::find_files;
use process_tests::{DiskSnapshot, Sandbox, binary, environment, tests_path, tools};

/// Runs one of this module's ignored tests, with further variables.
fn run_inner_test(name: &str, variables: &[(&str, &str)]) -> Output {
    // What a failed test keeps is removed with this directory.
    let temporary = tempfile::tempdir().unwrap();
    environment::command(std::env::current_exe().unwrap())
        .args(["--ignored", "--exact", &format!("harness::{name}")])
        .env("HYPERBYTEDB_BIN", binary::hyperbytedb())
        .env("TMPDIR", temporary.path())
        .envs(variables.iter().copied())
        .output()
        .unwrap()
}

#[test]
#[ignore = "run by another test"]
fn inner_test_that_starts_a_node_and_a_script() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    tools::run(&mut sandbox.command(&["query", "SHOW DATABASES", "--url", node.url()]));

    let variables = tools::run(&mut environment::command("env"));
    assert!(!variables.contains("of-the-caller"), "{variables}");
    assert!(variables.contains("TZ=UTC\n"), "{variables}");
}

#[test]
fn programs_see_neither_the_callers_server_nor_their_proxy_nor_their_log_level() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let url = format!("http://{}/of-the-caller", listener.local_addr().unwrap());

    let output = run_inner_test(
        "inner_test_that_starts_a_node_and_a_script",
        &[
            ("INFLUX_HOST", &url),
            ("HYPERBYTEDB_URL", &url),
            ("http_proxy", &url),
            ("INFLUX_TOKEN", "token-of-the-caller"),
            ("RUST_LOG", "warn"),
            ("TZ", "Pacific/Chatham"),
        ],
    );

    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("test result: ok. 1 passed"), "{report}");
    assert!(listener.accept().is_err(), "the listener got a connection");
}

#[test]
fn no_test_starts_a_program_without_choosing_its_environment() {
    let constructor = ["Command", "new("].join("::");
    let sources = find_files(&tests_path(""), ".rs");
    let offenders: Vec<_> = sources
        .iter()
        .filter(|path| fs::read_to_string(path).unwrap().contains(&constructor))
        .collect();

    assert_eq!(
        offenders,
        [&tests_path("support/src/environment.rs")],
        "call environment::command, or environment::build_command for a build or an installation"
    );
}

#[test]
#[ignore = "run by another test"]
fn inner_test_that_fails_beside_a_node() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    assert_eq!(node.client().get("/ping").status, 0);
}

#[test]
fn failed_test_prints_the_end_of_its_nodes_log() {
    let output = run_inner_test("inner_test_that_fails_beside_a_node", &[]);

    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("1 failed"), "{report}");
    let (_, log) = report.split_once("/node.log\n").expect(&report);
    assert!(log.contains("listening on http"), "{report}");
}

#[test]
fn directories_of_a_node_are_copied_or_wiped_only_while_it_is_frozen_or_stopped() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let is_refused = |action: &dyn Fn()| {
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(action));
        outcome.is_err_and(|failure| {
            let message = failure.downcast_ref::<String>().unwrap();
            message.contains("could still change")
        })
    };

    assert!(is_refused(&|| drop(DiskSnapshot::take(&sandbox))));
    assert!(is_refused(&|| wipe(sandbox.path(), &["data"])));

    let snapshot = node.frozen(|| DiskSnapshot::take(&sandbox));
    assert_eq!(node.client().get("/ping").status, 204);
    assert!(is_refused(&|| snapshot.apply_to(&sandbox)));

    node.stop();
    wipe(sandbox.path(), &["data"]);
    assert!(!sandbox.data_dir().exists());
}
