//! `restore --skip-missing`, for a backup with a corrupt and a missing file.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use process_tests::node::find_files;
use process_tests::{Node, Sandbox, tests_path, tools};

/// A node with a user and three measurements, and its backup.
struct BackedUpNode {
    node: Node,
    sandbox: Sandbox,
    place: String,
}

impl BackedUpNode {
    fn new() -> Self {
        let sandbox = Sandbox::new();
        let node = sandbox.start();
        node.client().run("CREATE DATABASE d");
        node.client().run("CREATE USER owner WITH PASSWORD 'p'");
        node.client().write(
            "d",
            "corrupt v=1 1000000000\ncorrupt v=2 2000000000\nmissing v=3 3000000000\nintact v=4 4000000000",
        );

        let place = sandbox.path().join("backups").display().to_string();
        let (is_saved, output) =
            sandbox.run_with_config(&["backup", "--to", &place, "--url", node.url()]);
        assert!(is_saved, "{output}");
        Self {
            node,
            sandbox,
            place,
        }
    }

    fn with_damaged_backup() -> Self {
        let old = Self::new();
        let path = old.backup_file("corrupt");
        let mut content = fs::read(&path).unwrap();
        content[20] ^= 1;
        fs::write(path, content).unwrap();
        fs::remove_file(old.backup_file("missing")).unwrap();
        old
    }

    fn backup_file(&self, measurement: &str) -> PathBuf {
        find_files(self.place.as_ref(), ".parquet")
            .into_iter()
            .find(|path| path.iter().any(|part| part == measurement))
            .unwrap()
    }

    fn restore(&self, target: &Sandbox, options: &[&str]) -> (bool, String) {
        target.run_with_config(&[&["restore", "--from", &self.place], options].concat())
    }

    /// Restores without the flag, and then as the error advises.
    fn restore_with_advised_flag(&self, target: &Sandbox, options: &[&str]) {
        let (is_restored, output) = self.restore(target, options);
        assert!(
            !is_restored && output.contains("--skip-missing"),
            "{output}"
        );

        let (is_restored, output) = self.restore(target, &[options, &["--skip-missing"]].concat());
        assert!(is_restored, "{output}");
        for text in [
            "skipped: d/autogen/corrupt/",
            "2 rows from 1970-01-01T00:00:01Z to 1970-01-01T00:00:02Z",
            "skipped: d/autogen/missing/",
            "1 row from 1970-01-01T00:00:03Z",
        ] {
            assert!(output.contains(text), "{text}: {output}");
        }
    }
}

#[track_caller]
fn assert_has_only_the_intact_file(node: &Node, database: &str) {
    let client = node.client();
    assert_eq!(client.rows(database, "SHOW MEASUREMENTS"), [["intact"]]);
    assert_eq!(client.rows(database, "SELECT v FROM intact")[0][1], 4);
    assert_eq!(client.get("/health").status, 200);
}

#[test]
fn new_machine_gets_the_users_and_the_intact_files_of_a_damaged_backup() {
    let old = BackedUpNode::with_damaged_backup();
    let new = Sandbox::new();

    old.restore_with_advised_flag(&new, &[]);

    let node = new.start();
    assert_has_only_the_intact_file(&node, "d");
    assert_eq!(node.client().rows("d", "SHOW USERS").len(), 1);
    assert!(new.data_files(".kept").is_empty());
}

#[test]
fn database_is_restored_from_the_intact_files_of_a_damaged_backup() {
    let old = BackedUpNode::with_damaged_backup();
    let options = ["--db", "d", "--as", "e", "--url", old.node.url()];

    old.restore_with_advised_flag(&old.sandbox, &options);

    assert_has_only_the_intact_file(&old.node, "e");
    assert!(old.backup_file("corrupt").exists());
}

#[test]
fn file_with_a_bad_sector_is_skipped_by_a_restore_but_not_called_corrupt_by_the_verification() {
    let old = BackedUpNode::new();
    fs::remove_file(old.backup_file("missing")).unwrap();
    let mut new = Sandbox::new();
    let source = tests_path("tests/storage/read_errors/bad_sector.c");
    let library = tools::compile_library(&source, new.path());
    new.launcher = vec![
        "env".to_string(),
        format!("LD_PRELOAD={}", library.display()),
        format!("BAD_FILE={}", old.backup_file("corrupt").display()),
        format!("PASSING_FAULT={}", new.path().join("never").display()),
    ];

    let (_, output) = new.run_with_config(&["backup", "verify", &old.place]);
    assert!(
        output.contains("not checked: ") && output.contains("1 of 3 files are corrupt"),
        "{output}"
    );
    old.restore_with_advised_flag(&new, &[]);

    assert_has_only_the_intact_file(&new.start(), "d");
}

#[test]
fn force_is_refused_and_the_node_keeps_its_intact_copies() {
    let BackedUpNode {
        node,
        sandbox,
        place,
    } = BackedUpNode::with_damaged_backup();
    node.stop();
    let files = sandbox.data_files(".parquet");

    let (is_restored, output) =
        sandbox.run_with_config(&["restore", "--from", &place, "--skip-missing", "--force"]);

    assert!(!is_restored && output.contains("intact copy"), "{output}");
    assert_eq!(sandbox.data_files(".parquet"), files);
}

#[test]
fn file_that_may_not_be_read_is_not_skipped() {
    let old = BackedUpNode::new();
    fs::set_permissions(old.backup_file("intact"), Permissions::from_mode(0o000)).unwrap();

    let (is_restored, output) = old.restore(&Sandbox::new(), &["--skip-missing"]);

    assert!(
        !is_restored && output.contains("Permission denied") && !output.contains("skipped"),
        "{output}"
    );
}

#[test]
fn backup_whose_folder_of_files_is_away_restores_nothing() {
    let old = BackedUpNode::new();
    let new = Sandbox::new();
    fs::remove_dir_all(PathBuf::from(&old.place).join("files")).unwrap();

    let (is_restored, output) = old.restore(&new, &["--skip-missing"]);

    assert!(!is_restored && output.contains("mounted"), "{output}");
}
