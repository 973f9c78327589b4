//! Commands whose output cannot be written.

use std::fs::{self, File};
use std::process::Stdio;

use process_tests::Sandbox;

fn full_disk() -> Stdio {
    let device = File::options().write(true).open("/dev/full").unwrap();
    device.into()
}

#[test]
fn command_does_its_work_and_then_fails_on_a_full_disk_but_not_on_a_closed_pipe() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    fs::write(sandbox.path().join("points"), "m v=1 1\n").unwrap();
    let run = |arguments: &[&str], stdout: Stdio| {
        let mut command = sandbox.command(arguments);
        let output = command
            .args(["--url", node.url()])
            .stdout(stdout)
            .output()
            .unwrap();
        (
            output.status.code(),
            String::from_utf8(output.stderr).unwrap(),
        )
    };

    let query = ["query", "--db", "d", "--output", "csv", "SELECT * FROM m"];
    for arguments in [
        &["import", "--db", "d", "points"][..],
        &query,
        &["query", "--flux", "buckets()"],
        &["query", "--help"],
        &["health"],
        &["backup", "--to", "saved"],
    ] {
        let (status, message) = run(arguments, full_disk());
        assert_eq!(status, Some(1), "{arguments:?}: {message}");
        assert!(
            message.contains("No space left"),
            "{arguments:?}: {message}"
        );
    }

    // A restore prints its first line before it begins.
    let second = Sandbox::new();
    let status = second
        .command(&["restore", "--from"])
        .arg(sandbox.path().join("saved"))
        .arg("--config")
        .arg(second.write_config())
        .stdout(full_disk())
        .status()
        .unwrap();
    assert_eq!(status.code(), Some(1));
    let restored = second.start();
    assert_eq!(restored.client().rows("d", "SELECT v FROM m"), [[1, 1]]);

    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    assert_eq!(run(&query, writer.into()), (Some(0), String::new()));
}

#[test]
fn spreadsheet_output_has_no_formula_after_a_semicolon_or_a_tab() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m,host=a;@b s=\"done;=1\t+2\" 1");

    for query in [
        ["--db=d", "SELECT s FROM m GROUP BY *"],
        ["--flux", r#"from(bucket: "d") |> range(start: 0)"#],
    ] {
        let mut command = sandbox.command(&["query", "--output=spreadsheet", "--url", node.url()]);
        let text = process_tests::tools::run(command.args(query));
        assert!(
            text.contains("done;'=1\t'+2") && text.contains("a;'@b"),
            "{text}"
        );
    }
}
