//! What a new user learns from the program itself, without the manual.

use std::fs;

use process_tests::node::find_files;
use process_tests::{Node, Sandbox, advice, binary, tools};
use serde_json::{Value, json};

/// The exit status and the output of `hyperbytedb health` on a terminal.
fn health_on_terminal(sandbox: &Sandbox, node: &Node) -> (Option<i32>, String) {
    tools::find_program("script", "bsdutils");
    let command = format!(
        "'{}' health --url {}",
        binary::hyperbytedb().display(),
        node.url()
    );
    let output = sandbox
        .command_for("script".as_ref(), &[])
        .args(["--quiet", "--return", "--command", &command, "/dev/null"])
        .output()
        .unwrap();

    (
        output.status.code(),
        String::from_utf8_lossy(&output.stdout).into_owned(),
    )
}

#[test]
fn health_prints_sentences_on_a_terminal_and_json_to_a_pipe_with_the_same_status() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    node.client().flush();

    let (status, text) = health_on_terminal(&sandbox, &node);
    assert_eq!(status, Some(0), "{text}");
    assert!(text.starts_with("The node is well"), "{text}");

    node.stop();
    for file in find_files(&sandbox.data_dir(), ".parquet") {
        fs::remove_file(file).unwrap();
    }
    let node = sandbox.start();

    let (status, text) = health_on_terminal(&sandbox, &node);
    assert_eq!(status, Some(1), "{text}");
    assert!(
        text.starts_with("The node is not well: some of its data files"),
        "{text}"
    );
    assert!(
        text.contains("Next step: ") && text.contains("hyperbytedb re"),
        "{text}"
    );

    let piped = sandbox
        .command(&["health", "--url", node.url()])
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&piped.stderr);
    assert_eq!(piped.status.code(), Some(1));
    assert!(
        errors.starts_with(r#"hyperbytedb: {"checks":[],"#),
        "{errors}"
    );
}

#[test]
fn node_knows_of_a_backup_only_once_one_of_all_databases_is_complete() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    let precautions =
        || serde_json::from_str::<Value>(&client.get("/api/v1/precautions").text()).unwrap();
    let expected = |has_made_backup| json!({ "listens_locally": true, "has_s3_mirror": false, "has_made_backup": has_made_backup });

    let unfinished = client.send("POST", "/api/v1/backup", &[], "").unwrap();
    assert_eq!(unfinished.status, 200, "{}", unfinished.text());
    assert_eq!(precautions(), expected(false));

    let place = sandbox.path().join("backups");
    tools::run(
        sandbox
            .command(&["backup", "--db", "d", "--url", node.url(), "--to"])
            .arg(&place),
    );
    assert_eq!(precautions(), expected(false));

    tools::run(
        sandbox
            .command(&["backup", "--url", node.url(), "--to"])
            .arg(place),
    );
    assert_eq!(precautions(), expected(true));
}

#[test]
fn first_token_is_created_after_following_the_advice_of_its_refusal() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let create = || sandbox.command(&["token", "create", "--write", "d", "--url", node.url()]);

    let refusal = create().output().unwrap();
    advice::follow_against(
        &String::from_utf8_lossy(&refusal.stderr),
        "hyperbytedb query",
        node.url(),
    );

    tools::run(&mut create());
}
