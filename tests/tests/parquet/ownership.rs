//! Exports from a node that was restored or cloned, and copies from earlier releases.

use std::fs;
use std::path::Path;

use process_tests::export_marks::strip_marks;
use process_tests::node::find_files;
use process_tests::{DiskSnapshot, Node, Sandbox, tools};

use crate::copy::{ExportedNode, FEBRUARY, JANUARY};

fn export(node: &Node, format: &str, location: &Path, options: &[&str]) -> (bool, String) {
    let location = location.to_string_lossy();
    let export = [
        "export",
        format,
        "--db",
        "db",
        "--to",
        &location,
        "--url",
        node.url(),
    ];
    Sandbox::new().run_with_config(&[&export, options].concat())
}

fn contents(location: &Path) -> Vec<Vec<u8>> {
    let files = find_files(location, "").into_iter();
    files.map(|file| fs::read(file).expect("a file")).collect()
}

#[test]
fn restored_node_removes_later_days_only_after_a_takeover_and_says_how_many() {
    let original = ExportedNode::start();
    original.write("m v=1", JANUARY);
    let backups = original
        .sandbox
        .path()
        .join("backups")
        .display()
        .to_string();
    tools::run(&mut original.sandbox.command(&[
        "backup",
        "--to",
        &backups,
        "--url",
        original.node.url(),
    ]));
    original.write("m v=2", FEBRUARY);
    let sandbox = Sandbox::new();
    assert!(sandbox.run_with_config(&["restore", "--from", &backups]).0);
    let restored = sandbox.start();
    restored
        .client()
        .run("ALTER DATABASE db RENAME TO other; ALTER DATABASE other RENAME TO db");

    for format in ["--parquet", "--iceberg"] {
        let location = sandbox.path().join(format);
        assert!(export(&original.node, format, &location, &[]).0);
        let before = contents(&location);
        let (is_exported, output) = export(&restored, format, &location, &[]);
        assert!(!is_exported && output.contains("--take-over"), "{output}");
        assert!(contents(&location) == before);

        let (is_exported, output) = export(&restored, format, &location, &["--take-over"]);
        assert!(
            is_exported && output.contains("; 1 file removed\n"),
            "{output}"
        );
        assert!(export(&restored, format, &location, &[]).0);
        assert!(!export(&original.node, format, &location, &[]).0);
    }
}

#[test]
fn idle_clone_does_not_lock_the_original_out() {
    let ExportedNode { node, sandbox } = ExportedNode::start();
    node.client().write("db", "m v=1 1");
    let copies = ["--parquet", "--iceberg"].map(|format| (format, sandbox.path().join(format)));
    let export_all = |node: &Node| {
        for (format, location) in &copies {
            let (is_exported, output) = export(node, format, location, &[]);
            assert!(is_exported, "{output}");
        }
    };
    export_all(&node);
    node.stop();

    let other = Sandbox::new();
    DiskSnapshot::take(&sandbox).apply_to(&other);
    let clone = other.start();
    clone.client().run("CREATE DATABASE unrelated");
    export_all(&clone);
    export_all(&sandbox.start());
}

#[test]
fn unchanged_copy_of_an_earlier_release_gets_a_mark_with_the_next_export() {
    for format in ["--parquet", "--iceberg"] {
        let ExportedNode { node, sandbox } = ExportedNode::start();
        node.client().write("db", "m v=1 1");
        node.stop();
        let snapshot = DiskSnapshot::take(&sandbox);
        let node = sandbox.start();
        node.client().write("db", "m v=2 2");
        let location = sandbox.path().join("copy");
        assert!(export(&node, format, &location, &[]).0);

        strip_marks(&location);
        let (is_exported, output) = export(&node, format, &location, &[]);
        assert!(is_exported && output.contains("0 files, 0 B"), "{output}");
        node.kill();
        snapshot.apply_to(&sandbox);
        let (is_exported, output) = export(&sandbox.start(), format, &location, &[]);
        assert!(!is_exported && output.contains("was reset"), "{output}");
    }
}
