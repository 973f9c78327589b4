//! Follows the README's quick start, and the guide's first pages, after `make run` in a fresh clone.
//! `deployment/packaging.rs` follows the same pages with the packages.

use process_tests::first_pages::Installation;
use process_tests::manual::{IsolatedShell, duckdb, page_blocks};
use process_tests::{binary, environment, tools};

/// `make run` gets a process group, as on a terminal.
const FROM_SOURCE: Installation<'static> = Installation {
    tag: "clone",
    config_path: "node.toml",
    config: "",
    password_path: "~/password",
    start: r#"
        set -m
        make --old-file=setup run BUILD=true TARGET=target >~/node.log 2>&1 &
        node=$!
        set +m
        until hyperbytedb health --ready $(test -f node.toml && echo --config node.toml) >/dev/null 2>&1; do
            kill -0 "$node" || { cat ~/node.log; exit 1; }
            sleep 0.05
        done"#,
    stop: r#"kill -INT -- "-$node"; wait "$node" || true"#,
};

/// Gives the reader a home directory for the login and the backups, and no variable that names a node.
const ENTER_CLONE: &str = "export HOME=$PWD; unset HYPERBYTEDB_URL XDG_CONFIG_HOME; cd hyperbytedb";

/// A shell whose directory has a clone, with the programs that `make run` would compile.
fn shell_with_clone() -> IsolatedShell {
    let shell = IsolatedShell::create();
    let tree = shell.path().join("hyperbytedb");
    let repository = process_tests::tests_path("..");
    let mut clone = environment::build_command("git");
    clone.args(["clone", "--quiet", "--no-tags"]);
    tools::run(clone.arg(&repository).arg(&tree));

    let release_dir = tree.join("target/release");
    std::fs::create_dir_all(&release_dir).unwrap();
    std::os::unix::fs::symlink(binary::hyperbytedb(), release_dir.join("hyperbytedb")).unwrap();
    std::os::unix::fs::symlink(binary::engine(), release_dir.join("hyperbytedb-engine")).unwrap();
    shell
}

fn follow_in_clone(pages: &[&str]) {
    let shell = shell_with_clone();
    FROM_SOURCE.follow(pages, |steps| shell.run(&format!("{ENTER_CLONE}\n{steps}")));
}

#[test]
fn quick_start_works_in_fresh_clone_in_namespace() {
    let directory = tempfile::tempdir().unwrap();
    let shell = shell_with_clone();
    shell.add_program("duckdb", &duckdb(directory.path()));

    shell.run_blocks(&page_blocks("README.md"), |shell, commands| {
        shell.run(&format!("{ENTER_CLONE}{}\n{commands}", FROM_SOURCE.start))
    });
}

#[test]
fn first_pages_of_the_guide_and_their_other_cases_work_in_order_after_make_run_in_namespace() {
    follow_in_clone(&[
        "guide/install",
        "guide/first-steps",
        "guide/secure",
        "guide/connect-a-client",
        "guide/keep-and-roll-up",
        "guide/backup",
        "guide/watch",
        "reference/security",
        "reference/backup",
    ]);
}

#[test]
fn backups_and_watching_work_for_a_reader_who_skips_security_in_namespace() {
    follow_in_clone(&[
        "guide/first-steps",
        "guide/backup",
        "guide/watch",
        "reference/backup",
    ]);
}
