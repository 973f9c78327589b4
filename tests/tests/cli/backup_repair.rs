//! A file that backups share is corrupt.

use std::fs;
use std::path::Path;

use process_tests::node::find_files;
use process_tests::{Node, Sandbox, tools};

/// Flips a bit, and returns the new content.
fn corrupt(file: &Path) -> Vec<u8> {
    let mut content = fs::read(file).unwrap();
    content[20] ^= 1;
    fs::write(file, &content).unwrap();
    content
}

/// Returns whether the backup has succeeded, and what it has warned of.
fn try_backup(sandbox: &Sandbox, node: &Node, options: &[&str]) -> (bool, String) {
    let mut command = sandbox.command(&["backup", "--to", "backups", "--url", node.url()]);
    let output = command.args(options).output().unwrap();
    let warnings = String::from_utf8(output.stderr).unwrap();
    (output.status.success(), warnings)
}

#[test]
fn any_seven_backups_replace_all_rotted_files_that_they_share() {
    const FILES: usize = 10;
    let sandbox = Sandbox::new().with("compaction", "enabled", "false");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d; CREATE DATABASE e");
    for index in 0..FILES {
        node.client().write("d", &format!("m{index} v=1 1"));
    }
    node.client().write("e", "m v=1 1");
    let back_up = |options: &[&str]| {
        let (is_success, warnings) = try_backup(&sandbox, &node, options);
        assert!(is_success, "{warnings}");
        warnings.matches("warning: replaced").count()
    };
    assert_eq!(back_up(&[]), 0);

    for options in [&[][..], &["--keep", "1"]] {
        assert_eq!(back_up(options), 0);
        let mut files = find_files(&sandbox.path().join("backups"), ".parquet");
        files.retain(|file| file.to_string_lossy().contains("/d/autogen/"));
        for file in &files {
            corrupt(file);
        }

        let mut replaced = Vec::new();
        for day in 0..7 {
            replaced.push(back_up(options));
            if day == 3 {
                back_up(&["--database", "e"]);
            }
        }

        assert_eq!(replaced.iter().sum::<usize>(), FILES, "{replaced:?}");
        assert!(!replaced.contains(&FILES), "{replaced:?}");
        tools::run(&mut sandbox.command(&["backup", "verify", "backups"]));
    }
}

#[test]
fn backups_keep_failing_and_leave_a_rotted_file_while_the_node_has_no_intact_one() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    assert!(try_backup(&sandbox, &node, &[]).0);
    let file = find_files(&sandbox.path().join("backups"), ".parquet").remove(0);
    let content = corrupt(&file);
    fs::write(&sandbox.data_files(".parquet")[0], "").unwrap();

    assert!((0..7).any(|_| !try_backup(&sandbox, &node, &[]).0));

    assert!(!try_backup(&sandbox, &node, &[]).0);
    assert_eq!(fs::read(&file).unwrap(), content);
}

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
    let content = corrupt(&file);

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
