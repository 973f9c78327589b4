//! The first screen of the README, starting from a fresh clone.

use std::process::Command;

use process_tests::manual::{Bare, READY, duckdb, page};
use process_tests::{binary, tools};

#[test]
fn a_newcomer_gets_a_node_and_its_first_answers() {
    let place = tempfile::tempdir().unwrap();
    let duckdb = match duckdb(place.path()) {
        Ok(duckdb) => duckdb,
        Err(reason) => return tools::cannot_run("the README", &reason),
    };
    let Some(bare) = Bare::new("the README") else {
        return;
    };
    bare.add("duckdb", &duckdb);
    let tree = bare.path().join("hyperbytedb");
    let repository = process_tests::beside("..");
    let mut clone = Command::new("git");
    clone.args(["clone", "--quiet", "--no-tags"]);
    let cloned = clone.arg(&repository).arg(&tree).output();
    if !cloned.is_ok_and(|ended| ended.status.success()) {
        return tools::cannot_run("the README", "this tree is no clone");
    }
    // Provides the binaries that `make run` would compile.
    let built = tree.join("target/release");
    std::fs::create_dir_all(&built).unwrap();
    std::os::unix::fs::symlink(binary::hyperbytedb(), built.join("hyperbytedb")).unwrap();
    bare.follow(&page("README.md"), |bare, commands| {
        bare.run(&format!(
            "cd hyperbytedb\n\
             make --old-file=setup run BUILD=true TARGET=target >../node.log 2>&1 &\n\
             {READY}\n{commands}"
        ))
    });
}
