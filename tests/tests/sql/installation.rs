//! Where SQL cannot run, everything else works, and the refusal says what to do.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use process_tests::{Node, Sandbox, binary, environment, tools};

use crate::engines::engines;
use crate::request::{SqlClient, start_with_database};

/// Checks writes and InfluxQL, and that SQL gets 501 with a message that has all of these words.
fn assert_only_sql_is_refused(node: &Node, sql: &SqlClient, words: &[&str]) {
    sql.write("m v=1 1");
    let error = sql.error("SELECT v FROM m", 501);
    assert!(words.iter().all(|word| error.contains(word)), "{error}");
    assert_eq!(
        node.client().rows("db", "SELECT v FROM m WHERE v > 0")[0][1],
        1
    );
    assert_eq!(node.client().get("/health").status, 200);
    assert_eq!(engines(node), []);
}

/// A symbolic link would not do, because the node resolves it and then finds the files next to its target.
fn install(program: &Path, directory: &Path) {
    let target = directory.join(program.file_name().unwrap());
    if fs::hard_link(program, &target).is_err() {
        // Copying in this process would let the children of other tests inherit the file while it is open for writing,
        // which makes it impossible to execute.
        tools::run(environment::command("cp").arg(program).arg(target));
    }
}

/// Returns the directory of the program, which is the only place in which the node looks for an engine.
fn install_node_alone(sandbox: &mut Sandbox) -> PathBuf {
    let directory = sandbox.path().join("bin");
    fs::create_dir(&directory).unwrap();
    let server = binary::hyperbytedb().canonicalize().unwrap();
    install(&server, &directory);

    // The shell replaces the harness's program with the installed one, and empties the places that the node searches.
    let script = format!(
        "shift; PATH=/nonexistent HYPERBYTEDB_CACHE=\"$0\" exec \"$0/{}\" \"$@\"",
        server.file_name().unwrap().display()
    );
    sandbox.launcher = ["sh", "-c", &script, directory.to_str().unwrap()]
        .map(str::to_string)
        .into();
    directory
}

#[test]
fn engine_that_starts_for_longer_than_the_timeout_runs_the_statement() {
    const TIMEOUT_SECS: u32 = 5;
    let mut sandbox =
        Sandbox::new().with("server", "query_timeout_secs", &TIMEOUT_SECS.to_string());
    let directory = install_node_alone(&mut sandbox);
    symlink(tools::clickhouse_library(), directory.join("libchdb.so")).unwrap();

    // Another process writes the script, for the reason given in `install`.
    let script = format!(
        "#!/bin/sh\n/bin/sleep {TIMEOUT_SECS}\nexec '{}'\n",
        binary::engine().display()
    );
    let mut writer = environment::command("sh");
    writer.args(["-c", "printf %s \"$1\" > \"$0\" && chmod +x \"$0\""]);
    tools::run(writer.arg(directory.join("hyperbytedb-engine")).arg(script));

    let (_node, sql) = start_with_database(&sandbox);
    assert_eq!(sql.value("SELECT 1"), 1);
}

#[test]
fn node_says_what_is_missing_and_needs_no_restart_once_it_is_installed() {
    let mut sandbox = Sandbox::new();
    let directory = install_node_alone(&mut sandbox);
    let (node, sql) = start_with_database(&sandbox);
    assert_only_sql_is_refused(
        &node,
        &sql,
        &["hyperbytedb-engine", "docs/reference/install.md"],
    );
    install(&binary::engine(), &directory);
    assert_only_sql_is_refused(&node, &sql, &["libchdb.so", "docs/reference/install.md"]);

    let library = directory.join("libchdb.so");
    fs::write(&library, "an interrupted download").unwrap();
    let error = sql.error("SELECT v FROM m", 503);
    assert!(error.contains("libchdb.so"), "{error}");
    fs::remove_file(&library).unwrap();
    symlink(tools::clickhouse_library(), library).unwrap();
    assert_eq!(sql.value("SELECT v FROM m"), 1);
}

#[test]
fn node_with_sql_turned_off_names_the_key() {
    let sandbox = Sandbox::new().with("sql", "enabled", "false");
    let (node, sql) = start_with_database(&sandbox);
    assert_only_sql_is_refused(&node, &sql, &["sql.enabled"]);
}

#[test]
fn kernel_without_landlock_runs_sql_only_if_the_sandbox_is_turned_off() {
    let strace = tools::find_program("strace", "strace");
    let mut sandbox = Sandbox::new();
    let call = "landlock_create_ruleset";
    // With -D the node, not strace, is the process that the harness started.
    let options = format!("-D -f -qq -o trace -e trace={call} -e inject={call}:error=ENOSYS");
    sandbox.launcher = vec![strace.display().to_string()];
    sandbox
        .launcher
        .extend(options.split(' ').map(str::to_string));
    let (node, sql) = start_with_database(&sandbox);
    assert_only_sql_is_refused(&node, &sql, &["Landlock", "sql.sandbox"]);
    node.stop();

    sandbox.set("sql", "sandbox", "false");
    let (_node, sql) = start_with_database(&sandbox);
    assert_eq!(sql.value("SELECT v FROM m"), 1);
}
