//! `recover --from files` is killed while it exchanges the catalog.

use std::fs;
use std::path::Path;

use process_tests::{DiskSnapshot, Sandbox, tests_path, tools};

const RECOVER: [&str; 3] = ["recover", "--from", "files"];

const OLD_FILE_LEAVES: &str = "*>*/rebuilding-3/*";
const NEW_FILE_ARRIVES: &str = "*/rebuilding-1/*>*/meta/[!r]*";
const OLD_FILE_RETURNS: &str = "*/rebuilding-3/*>*";

/// Kills the command before one of the renames that match a pattern; see `fatal_rename.c`.
fn kill_recover_at(sandbox: &mut Sandbox, library: &Path, (pattern, number): (&str, usize)) {
    let launcher = sandbox.launcher.clone();
    sandbox.launcher.extend([
        "env".to_string(),
        format!("LD_PRELOAD={}", library.display()),
        format!("FATAL_RENAME={pattern}"),
        format!("FATAL_NUMBER={number}"),
    ]);
    let (is_success, output) = sandbox.run_with_config(&RECOVER);
    assert!(!is_success, "{pattern}: {output}");
    sandbox.launcher = launcher;
}

#[test]
fn recover_that_is_killed_in_any_phase_of_its_swap_and_repeated_keeps_the_users_and_the_points() {
    let mut sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client()
        .run("CREATE DATABASE d; CREATE USER u WITH PASSWORD 'p'");
    node.client().write("d", "kept v=1 1\nlost v=1 1");
    node.stop();
    let mut files = sandbox.data_files(".parquet");
    files.retain(|file| file.to_string_lossy().contains("/lost/"));
    fs::remove_file(&files[0]).unwrap();
    let snapshot = DiskSnapshot::take(&sandbox);
    let source = tests_path("tests/cli/killed_recover/fatal_rename.c");
    let library = tools::compile_library(&source, sandbox.path());

    for rename in [
        (OLD_FILE_LEAVES, 1),
        (OLD_FILE_LEAVES, 4),
        ("*/rebuilding-3>*", 1),
        (NEW_FILE_ARRIVES, 1),
        ("*/rebuilding-1/CURRENT>*", 1),
        ("*/rebuilding-4>*", 1),
    ] {
        snapshot.apply_to(&sandbox);
        kill_recover_at(&mut sandbox, &library, rename);

        // A supervisor starts the node in between, which must not create a catalog in the emptied directory.
        if !sandbox.path().join("meta/CURRENT").exists() {
            let output = sandbox.run_until_exit().output;
            assert!(output.contains("recover --from files"), "{output}");
            // The undoing is interrupted too.
            kill_recover_at(&mut sandbox, &library, (OLD_FILE_RETURNS, 2));
        }

        let (_, output) = sandbox.run_with_config(&RECOVER);
        let node = sandbox.start();
        assert_eq!(node.client().rows("", "SHOW USERS").len(), 1, "{output}");
        assert_eq!(node.client().rows("d", "SELECT v FROM kept").len(), 1);
        assert_eq!(node.client().get("/health").status, 200, "{output}");
        node.kill();
    }
}
