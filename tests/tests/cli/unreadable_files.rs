//! A file that a user may not read is intact. No message calls it corrupt or missing, or advises giving it up.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use process_tests::cluster::wipe;
use process_tests::node::find_files;
use process_tests::{Cluster, Sandbox, binary};

const RECOVER: [&str; 3] = ["recover", "--from", "files"];

/// A stopped node with one point, and a backup of it.
fn node_with_backup() -> Sandbox {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    let (is_saved, output) =
        sandbox.run_with_config(&["backup", "--to", "backups", "--url", node.url()]);
    assert!(is_saved, "{output}");
    node.stop();
    sandbox
}

/// Checks the output of `attempt` while a path has a mode that denies it.
#[track_caller]
fn assert_denied(path: &Path, mode: u32, attempt: impl FnOnce() -> (bool, String)) {
    let before = fs::metadata(path).unwrap().permissions();
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    let (is_success, output) = attempt();
    fs::set_permissions(path, before).unwrap();

    assert!(
        !is_success && output.contains("Permission denied"),
        "{output}"
    );
    let output = output.replace(" 0 corrupt or missing", "");
    for word in ["corrupt", "missing", "move"] {
        assert!(!output.contains(word), "{}: {output}", path.display());
    }
}

fn try_start(sandbox: &Sandbox) -> (bool, String) {
    let exit = sandbox.run_until_exit();
    let last_line = exit.output.lines().last().unwrap_or_default();
    (exit.status.success(), last_line.to_string())
}

#[test]
fn verification_of_a_node_or_a_backup_tells_a_forbidden_file_from_a_bad_one() {
    let sandbox = node_with_backup();

    assert_denied(&sandbox.data_files(".parquet")[0], 0o000, || {
        sandbox.run_with_config(&["inspect", "verify"])
    });
    assert_denied(
        &find_files(&sandbox.path().join("backups"), ".parquet")[0],
        0o000,
        || sandbox.run_with_config(&["backup", "verify", "backups"]),
    );
}

#[test]
fn start_with_a_forbidden_file_fails_and_advises_no_repair() {
    let sandbox = node_with_backup();
    sandbox.start().stop();

    let meta_dir = sandbox.path().join("meta");
    for (directory, suffix) in [
        (&meta_dir, ".sst"),
        (&meta_dir, "CURRENT"),
        (&sandbox.wal_dir(), "CURRENT"),
    ] {
        assert_denied(&find_files(directory, suffix)[0], 0o000, || {
            try_start(&sandbox)
        });
    }

    // As after `chmod 644`, the files can be listed, but not reached.
    let file = sandbox.data_files(".parquet").remove(0);
    assert_denied(file.parent().unwrap(), 0o600, || try_start(&sandbox));

    assert_eq!(
        sandbox.start().client().rows("d", "SELECT v FROM m").len(),
        1
    );
}

#[test]
fn rebuild_that_may_not_read_a_file_fails_and_can_be_repeated() {
    let sandbox = node_with_backup();
    let file = sandbox.data_files(".parquet").remove(0);

    for lost in [&["meta"][..], &["meta", "wal"]] {
        wipe(sandbox.path(), lost);
        assert_denied(&file, 0o000, || sandbox.run_with_config(&RECOVER));
    }

    let (is_rebuilt, output) = sandbox.run_with_config(&RECOVER);
    assert!(is_rebuilt, "{output}");
    assert_eq!(
        sandbox.start().client().rows("d", "SELECT v FROM m").len(),
        1
    );
}

#[test]
fn replicator_that_may_not_read_its_identity_advises_no_removal() {
    let mut cluster = Cluster::new(1).with_elections().start_all();
    let node = &mut cluster.nodes[0];
    node.kill_replicator();
    let sandbox = &node.sandbox;

    assert_denied(&find_files(sandbox.path(), "/identity")[0], 0o000, || {
        let mut replicator = sandbox.command_for(&binary::replicator(), &["--config"]);
        let output = replicator.arg(sandbox.write_config()).output().unwrap();
        (
            output.status.success(),
            String::from_utf8(output.stderr).unwrap(),
        )
    });
}
