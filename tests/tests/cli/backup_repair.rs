//! A file that backups share is corrupt.

use std::fs;

use process_tests::node::find_files;
use process_tests::{Sandbox, tools};

#[test]
fn verify_changes_nothing_and_its_remedy_repairs_the_earlier_backup_too() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    let back_up =
        || tools::run(&mut sandbox.command(&["backup", "--to", "backups", "--url", node.url()]));
    let verify = || sandbox.command(&["backup", "verify", "backups"]);
    back_up();

    let file = find_files(&sandbox.path().join("backups"), ".parquet").remove(0);
    let mut content = fs::read(&file).unwrap();
    content[20] ^= 1;
    fs::write(&file, &content).unwrap();

    let output = verify().output().unwrap();
    assert!(!output.status.success());
    assert_eq!(fs::read(&file).unwrap(), content);
    let remedy = String::from_utf8(output.stderr).unwrap();
    assert!(
        remedy.contains("to another directory") && remedy.contains("back up again"),
        "{remedy}"
    );

    let report = String::from_utf8(output.stdout).unwrap();
    let (_, place) = report.split_once("(stored as ").unwrap();
    let place = sandbox.path().join(place.trim_end().trim_end_matches(')'));
    fs::rename(place, sandbox.path().join("kept.parquet")).unwrap();
    back_up();
    tools::run(&mut verify());
}
