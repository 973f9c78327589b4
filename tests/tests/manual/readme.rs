//! Runs the quick start at the top of the README in a fresh clone.

use std::process::Command;

use process_tests::manual::{IsolatedShell, WAIT_UNTIL_READY, duckdb, page_blocks};
use process_tests::{binary, tools};

#[test]
fn quick_start_works_in_fresh_clone_in_namespace() {
    let directory = tempfile::tempdir().unwrap();
    let duckdb = duckdb(directory.path());
    let shell = IsolatedShell::create();
    shell.add_program("duckdb", &duckdb);
    let tree = shell.path().join("hyperbytedb");
    let repository = process_tests::tests_path("..");
    let mut clone = Command::new("git");
    clone.args(["clone", "--quiet", "--no-tags"]);
    tools::run(clone.arg(&repository).arg(&tree));
    // Provides the binaries that `make run` would compile.
    let release_dir = tree.join("target/release");
    std::fs::create_dir_all(&release_dir).unwrap();
    std::os::unix::fs::symlink(binary::hyperbytedb(), release_dir.join("hyperbytedb")).unwrap();
    std::os::unix::fs::symlink(binary::engine(), release_dir.join("hyperbytedb-engine")).unwrap();
    shell.run_blocks(&page_blocks("README.md"), |shell, commands| {
        shell.run(&format!(
            "cd hyperbytedb\n\
             make --old-file=setup run BUILD=true TARGET=target >../node.log 2>&1 &\n\
             {WAIT_UNTIL_READY}\n{commands}"
        ))
    });
}
