//! What a start and offline commands may change in the directories that a configuration names.

use std::fs;
use std::path::{Path, PathBuf};

use process_tests::node::{find_files, quote_path};
use process_tests::{Sandbox, tools};

use crate::influx::assert_failure;

const RESTORE: [&str; 4] = ["restore", "--from", "backups", "--force"];
const RECOVER: [&str; 3] = ["recover", "--from", "files"];

/// A stopped node with two points, of which its backup has one.
fn node_with_backup() -> Sandbox {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    tools::run(&mut sandbox.command(&["backup", "--to", "backups", "--url", node.url()]));
    node.client().write("d", "m v=2 1700000000000000000");
    node.stop();
    sandbox
}

fn create_file(path: &Path) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, "not a node's").unwrap();
}

#[test]
fn commands_in_another_directory_name_it_and_spare_its_files() {
    let sandbox = node_with_backup();
    let elsewhere = sandbox.path().canonicalize().unwrap().join("elsewhere");
    fs::create_dir(&elsewhere).unwrap();
    fs::rename(sandbox.path().join("backups"), elsewhere.join("backups")).unwrap();
    let run = |arguments: &[&str]| {
        let mut command = sandbox.command(arguments);
        let output = command.current_dir(&elsewhere).output().unwrap();
        let stdout = String::from_utf8(output.stdout).unwrap();
        for name in ["data/files", "data/wal", "data/meta"] {
            assert!(
                stdout.contains(elsewhere.join(name).to_str().unwrap()),
                "{arguments:?}: {stdout}"
            );
        }
        (
            output.status.code(),
            String::from_utf8(output.stderr).unwrap(),
        )
    };
    let data = elsewhere.join("data");
    for name in [
        "files/report.txt",
        "files/a/b/c/2026-01-01/sales.parquet",
        "files/site/cam/raw/2026-01-01/1.parquet",
        "files/site/cam/raw/2026-01-01/000000000001.parquet",
        "meta/CURRENT",
        "meta/1.sst",
        "wal/0001.log",
        "meta/sql/schema.sql",
    ] {
        let file = data.join(name);
        create_file(&file);
        for arguments in [&RESTORE[..], &RESTORE[..3], &RECOVER] {
            let (status, stderr) = run(arguments);
            assert!(
                status == Some(1) && stderr.contains(name),
                "{arguments:?}: {stderr}"
            );
            assert_eq!(find_files(&data, ""), std::slice::from_ref(&file));
        }
        fs::remove_dir_all(&data).unwrap();
    }
    assert_eq!(run(&RECOVER).0, Some(1));
    assert!(!data.exists());
    let (status, stderr) = run(&RESTORE);
    assert!(
        status == Some(0) && stderr.contains("no node here"),
        "{stderr}"
    );
    assert_eq!(run(&["inspect", "verify"]).0, Some(0));
}

#[test]
fn forced_restore_removes_only_the_files_of_the_node_even_if_parts_are_lost() {
    let sandbox = node_with_backup();
    assert!(sandbox.log().contains(sandbox.wal_dir().to_str().unwrap()));
    let others = ["data/d/notes.txt", "meta/notes.txt", "wal/old/notes.txt"]
        .map(|name| sandbox.path().join(name));
    let look_alikes = ["data/a/b/c/2026-01-01/1.parquet.txt", "meta/sql/schema.sql"]
        .map(|name| sandbox.path().join(name));
    for lost in [&[][..], &["meta"], &["meta", "wal"], &["meta", "data"]] {
        for name in lost {
            fs::remove_dir_all(sandbox.path().join(name)).unwrap();
        }
        for path in others.iter().chain(&look_alikes) {
            create_file(path);
        }
        let mut restore = sandbox.command(&RESTORE);
        tools::run(restore.arg("--config").arg(sandbox.write_config()));
        assert_eq!(find_files(sandbox.path(), "notes.txt"), others, "{lost:?}");
        for path in &look_alikes {
            fs::remove_file(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        }

        let kept = sandbox.data_dir().join(".replaced-1");
        assert_eq!(kept.exists(), !lost.contains(&"data"));
        if kept.exists() {
            assert_eq!(find_files(&kept, ".parquet").len(), 1);
            fs::remove_dir_all(kept).unwrap();
            fs::remove_dir_all(sandbox.wal_dir().join(".replaced-1")).unwrap();
        }

        let wal_files: Vec<PathBuf> = find_files(&sandbox.wal_dir(), "");
        assert_eq!(
            wal_files,
            [sandbox.wal_dir().join("LOCK"), others[2].clone()]
        );
        assert_eq!(sandbox.data_files(".parquet").len(), 1, "{lost:?}");
        let node = sandbox.start();
        assert_eq!(node.client().rows("d", "SELECT v FROM m").len(), 1);
        node.client().write("d", "m v=2 1700000000000000000");
        node.stop();
    }
}

#[test]
fn forced_restore_can_be_repeated_if_names_are_that_of_the_lock_file() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE LOCK WITH NAME LOCK");
    node.client().write("LOCK", "LOCK v=1 1");
    tools::run(&mut sandbox.command(&["backup", "--to", "backups", "--url", node.url()]));
    node.client().write("LOCK", "LOCK v=2 1700000000000000000");
    node.stop();
    for _ in 0..2 {
        let mut restore = sandbox.command(&RESTORE);
        tools::run(restore.arg("--config").arg(sandbox.write_config()));
        assert_eq!(sandbox.data_files(".parquet").len(), 1);
    }
    let node = sandbox.start();
    assert_eq!(node.client().rows("LOCK", "SELECT v FROM LOCK").len(), 1);
}

#[test]
fn forced_restore_deletes_nothing_if_another_file_would_be_taken_for_the_catalog_or_the_wal() {
    let sandbox = node_with_backup();
    for name in ["meta/2026.log", "wal/notes.log"] {
        let file = sandbox.path().join(name);
        create_file(&file);
        let mut restore = sandbox.command(&RESTORE);
        assert_failure(restore.arg("--config").arg(sandbox.write_config()), 1, name);
        fs::remove_file(file).unwrap();
    }
    let node = sandbox.start();
    assert_eq!(node.client().rows("d", "SELECT v FROM m").len(), 2);
}

#[test]
fn start_with_the_catalog_in_the_data_directory_spares_databases_named_like_scratch_directories() {
    const DATABASES: [&str; 3] = ["sql", "iceberg", "chdb"];
    let mut sandbox = Sandbox::new();
    sandbox.set("storage", "meta_dir", &quote_path(&sandbox.data_dir()));
    let node = sandbox.start();
    for name in DATABASES {
        node.client().run(&format!("CREATE DATABASE {name}"));
        node.client().write(name, "m v=1 1");
    }
    node.client().flush();
    node.stop();

    let node = sandbox.start();
    assert_eq!(sandbox.data_files(".parquet").len(), DATABASES.len());
    for name in DATABASES {
        assert_eq!(node.client().rows(name, "SELECT v FROM m"), [[1, 1]]);
    }
}
