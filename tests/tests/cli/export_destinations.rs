//! `export --out` where a rename fails, or where another account has left its temporary file.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::process::Command;

use process_tests::{Node, Sandbox, privileges, tools};

use crate::broken_export::cut_export_url;
use crate::influx::assert_failure;

const OTHER_ACCOUNT: u32 = 65534;

fn node_with_database() -> (Sandbox, Node) {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    (sandbox, node)
}

fn export(sandbox: &Sandbox, node: &Node) -> Command {
    sandbox.command(&["export", "--db=d", "--out=nightly", "--url", node.url()])
}

fn names_of_exports(sandbox: &Sandbox) -> Vec<String> {
    let mut names: Vec<String> = fs::read_dir(sandbox.path())
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name.starts_with("nightly"))
        .collect();
    names.sort();
    names
}

#[test]
fn every_whole_export_and_no_broken_one_arrives_in_a_directory_that_can_neither_rename_nor_remove()
{
    let (mut sandbox, node) = node_with_database();
    let calls = "/^(rename|unlink)";
    sandbox.launcher = vec![
        "strace".to_string(),
        "-fo/dev/null".to_string(),
        format!("--trace={calls}"),
        format!("--inject={calls}:error=EPERM"),
    ];

    for night in 1..=3 {
        let line = format!("m night={night} {night}");
        node.client().write("d", &line);

        tools::run(&mut export(&sandbox, &node));

        let text = fs::read_to_string(sandbox.path().join("nightly")).unwrap();
        assert!(text.contains(&line), "{text}");
    }

    assert_eq!(names_of_exports(&sandbox), ["nightly", "nightly.part"]);
    assert_eq!(fs::read(sandbox.path().join("nightly.part")).unwrap(), b"");

    let last_export = fs::read(sandbox.path().join("nightly")).unwrap();
    let url = cut_export_url("Content-Length: 1000\r\n", "m v=");
    let mut broken = sandbox.command(&["export", "--db=d", "--out=nightly", &url]);
    assert_failure(&mut broken, 4, "does not respond");
    assert_eq!(
        fs::read(sandbox.path().join("nightly")).unwrap(),
        last_export
    );
}

#[test]
fn temporary_file_of_another_account_stays_and_blocks_no_export_as_root() {
    privileges::require_root();
    let (sandbox, node) = node_with_database();
    node.client().write("d", "m v=1 1");
    let foreign = sandbox.path().join("nightly.part");
    fs::write(&foreign, "running").unwrap();
    chown(&foreign, Some(OTHER_ACCOUNT), None).unwrap();
    let running = fs::File::open(&foreign).unwrap();
    running.lock().unwrap();
    let own_leftover = sandbox.path().join("nightly.part-0");

    fs::write(&own_leftover, "killed").unwrap();
    tools::run(&mut export(&sandbox, &node));

    let text = fs::read_to_string(sandbox.path().join("nightly")).unwrap();
    assert!(text.contains("m v=1 1"), "{text}");
    assert_eq!(fs::read(&foreign).unwrap(), b"running");
    assert_eq!(foreign.metadata().unwrap().uid(), OTHER_ACCOUNT);
    assert_eq!(names_of_exports(&sandbox), ["nightly", "nightly.part"]);

    // The second name is also cleared once it is no longer needed.
    fs::remove_file(&foreign).unwrap();
    fs::write(&own_leftover, "killed").unwrap();
    tools::run(&mut export(&sandbox, &node));
    assert_eq!(names_of_exports(&sandbox), ["nightly"]);
}
