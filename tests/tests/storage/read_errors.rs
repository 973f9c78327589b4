//! One read fails while a RocksDB database is opened. That may fail the start, but is not taken for corruption.

use std::fs;
use std::path::PathBuf;
use std::process::Child;

use process_tests::node::{find_files, kill_and_reap};
use process_tests::{Cluster, DiskSnapshot, Node, Sandbox, binary, tests_path, tools, wait};

/// Enough to fill several blocks of a log.
const BATCHES: u64 = 8;
const BATCH_POINTS: u64 = 1_000;

/// Lets one read fail in the programs of a sandbox.
struct FailingRead {
    library: PathBuf,
    token: PathBuf,
    launcher: Vec<String>,
}

impl FailingRead {
    fn new(sandbox: &Sandbox) -> Self {
        let source = tests_path("tests/storage/read_errors/failing_read.c");
        Self {
            library: tools::compile_library(&source, sandbox.path()),
            token: sandbox.path().join("failure-token"),
            launcher: sandbox.launcher.clone(),
        }
    }

    /// Selects a read of the files that match a pattern, for the programs that start from now on.
    fn select(&self, sandbox: &mut Sandbox, files: &str, number: usize) {
        let environment = [
            "env".to_string(),
            format!("LD_PRELOAD={}", self.library.display()),
            format!("FAILING_FILES={files}"),
            format!("FAILING_READ={number}"),
            format!("FAILURE_TOKEN={}", self.token.display()),
        ];
        sandbox.launcher = [&self.launcher[..], &environment[..]].concat();
    }

    fn arm(&self) {
        fs::write(&self.token, "").unwrap();
    }

    fn has_failed(&self) -> bool {
        !self.token.exists()
    }
}

fn write_points(node: &Node) {
    node.client().run("CREATE DATABASE d");
    for batch in 0..BATCHES {
        let times = batch * BATCH_POINTS..(batch + 1) * BATCH_POINTS;
        let lines: String = times.map(|time| format!("m v={time}.5 {time}\n")).collect();
        node.client().write("d", &lines);
    }
}

#[track_caller]
fn assert_has_all_points(node: &Node, case: &str) {
    let rows = node.client().rows("d", "SELECT count(v) FROM m");
    assert_eq!(rows[0][1], BATCHES * BATCH_POINTS, "{case}");
    assert_eq!(node.client().get("/health").status, 200, "{case}");
}

/// Ends a program once it has started. Returns false if it has exited by itself.
fn starts(mut child: Child, has_started: impl Fn() -> bool) -> bool {
    let is_started = wait::until("the start ends", || match child.try_wait().unwrap() {
        Some(_) => Some(false),
        None => has_started().then_some(true),
    });
    kill_and_reap(&mut child);
    is_started
}

/// Lets each read of some files fail in turn, each time in the directories that the stopped node has now.
fn assert_no_read_error_costs_a_point(sandbox: &mut Sandbox, files: &str) {
    let snapshot = DiskSnapshot::take(sandbox);
    let read = FailingRead::new(sandbox);
    for number in 1.. {
        let case = format!("read {number} of {files}");
        snapshot.apply_to(sandbox);
        read.select(sandbox, files, number);
        read.arm();

        let offset = sandbox.log().len();
        let log = || sandbox.log().split_off(offset);
        if !starts(sandbox.spawn(), || log().contains("listening on http")) {
            let log = log();
            assert!(log.contains("Input/output error"), "{case}: {log}");
            assert!(
                !log.contains("Nothing was removed"),
                "{case} is taken for corruption: {log}"
            );
        }

        if !read.has_failed() {
            assert!(number > 2, "{case} does not happen");
            return;
        }
        assert_has_all_points(&sandbox.start(), &case);
    }
}

fn killed_node() -> Sandbox {
    let sandbox = Sandbox::new().with("sql", "enabled", "false");
    write_points(&sandbox.start());
    sandbox
}

#[test]
fn read_error_in_any_file_of_the_wal_costs_no_point() {
    assert_no_read_error_costs_a_point(&mut killed_node(), "*/wal/*");
}

#[test]
fn read_error_in_any_file_of_the_catalog_costs_no_point() {
    assert_no_read_error_costs_a_point(&mut killed_node(), "*/meta/*");
}

#[test]
fn start_that_cannot_read_a_log_names_it() {
    let mut sandbox = killed_node();
    let read = FailingRead::new(&sandbox);
    for store in ["wal", "meta"] {
        let log = find_files(&sandbox.path().join(store), ".log")
            .pop()
            .unwrap();
        let name = log.file_name().unwrap().to_str().unwrap();
        read.select(&mut sandbox, &format!("*/{store}/{name}"), 1);
        read.arm();

        let output = sandbox.run_until_exit().output;
        assert!(output.lines().last().unwrap().contains(name), "{output}");
    }
}

/// A write that fills the disk leaves such a log, and a start on a full disk keeps it.
#[test]
fn read_error_in_an_older_log_with_an_incomplete_record_costs_no_point() {
    let mut sandbox = killed_node();
    let log = find_files(&sandbox.wal_dir(), ".log").pop().unwrap();
    let bytes = fs::read(&log).unwrap();
    fs::write(&log, [&bytes[..], &bytes[..10]].concat()).unwrap();
    fs::write(log.with_file_name("000099.log"), "").unwrap();

    assert_no_read_error_costs_a_point(&mut sandbox, "*/wal/*.log");
}

#[test]
fn node_that_restarts_itself_tries_again_after_a_read_error() {
    let mut sandbox = Sandbox::new();
    sandbox.ignore_file_size_signal();
    let read = FailingRead::new(&sandbox);
    read.select(&mut sandbox, "*/wal/*.log", 3);
    let node = sandbox.start();
    write_points(&node);

    // Without this, the restart would flush, and need nothing of the WAL.
    fs::write(sandbox.data_dir().join("d"), "not a directory").unwrap();
    read.arm();
    node.set_limit("fsize", "0");
    assert_eq!(node.client().try_write("d", "m v=1 1").unwrap().status, 503);
    node.set_limit("fsize", "unlimited");

    wait::until("the node takes writes", || {
        let reply = node.client().try_write("d", "probe v=1 1").ok()?;
        (reply.status == 204).then_some(())
    });
    assert!(read.has_failed());
    assert_has_all_points(&node, "after the restart");
}

#[test]
fn read_error_in_the_stores_of_a_replicator_does_not_empty_them() {
    let mut cluster = Cluster::new(2).with_elections().start_all();
    cluster.create_database("d");
    cluster.nodes[1].kill();
    let node = &mut cluster.nodes[0];
    node.client().write("d", "m v=1 1");
    node.kill_replicator();

    let read = FailingRead::new(&node.sandbox);
    let files = format!("{}/replicat*/*", node.sandbox.path().display());
    for number in 1.. {
        read.select(&mut node.sandbox, &files, number);
        read.arm();
        let log_path = node.sandbox.path().join("attempt.log");
        let log = fs::File::create(&log_path).unwrap();
        let mut command = node
            .sandbox
            .command_for(&binary::replicator(), &["--config"]);
        command.arg(node.sandbox.write_config());
        command.stdout(log.try_clone().unwrap()).stderr(log);
        starts(command.spawn().unwrap(), || {
            node.replicator_metric("hint_bytes").is_some()
        });

        let log = fs::read_to_string(log_path).unwrap();
        assert!(
            !log.contains("starting with an empty one"),
            "read {number}: {log}"
        );
        if !read.has_failed() {
            assert!(number > 2, "read {number} does not happen: {log}");
            break;
        }
    }

    // A node that had lost its Raft log could not rejoin a cluster of two.
    node.sandbox.launcher.clear();
    node.start_replicator();
    cluster.nodes[1].start();
    cluster.create_database("e");
    cluster.wait_for_count("SELECT count(v) FROM m", 1);
}

/// A single failure may be due to a cable, so only a file that fails when it is read again counts as damaged.
#[test]
fn repair_takes_a_read_error_for_damage_only_if_it_lasts() {
    let mut sandbox = Sandbox::new().with("compaction", "enabled", "false");
    let node = sandbox.start();
    write_points(&node);
    let (is_saved, output) =
        sandbox.run_with_config(&["backup", "--to", "backups", "--url", node.url()]);
    assert!(is_saved, "{output}");
    node.stop();

    let source = tests_path("tests/storage/read_errors/bad_sector.c");
    let library = tools::compile_library(&source, sandbox.path());
    let bad_file = sandbox.path().join("bad-file");
    let passing_fault = sandbox.path().join("passing-fault");
    sandbox.launcher = vec![
        "env".to_string(),
        format!("LD_PRELOAD={}", library.display()),
        format!("BAD_FILE={}", bad_file.display()),
        format!("PASSING_FAULT={}", passing_fault.display()),
    ];
    let node = sandbox.start();
    let file = sandbox.data_files(".parquet").remove(0);
    let repair = |options: &[&str]| {
        sandbox.run_with_config(&[&["repair", "--url", node.url()], options].concat())
    };

    fs::write(&passing_fault, "").unwrap();
    fs::hard_link(&file, &bad_file).unwrap();
    let (is_repaired, output) = repair(&["--accept-loss"]);
    assert!(
        !is_repaired && output.contains("Input/output error"),
        "{output}"
    );
    assert_has_all_points(&node, "a passing fault");

    fs::remove_file(&passing_fault).unwrap();
    fs::hard_link(&file, &bad_file).unwrap();
    let (is_repaired, output) = repair(&["--from", "backups"]);
    assert!(is_repaired && output.contains("put back: "), "{output}");
    assert_has_all_points(&node, "a bad sector");
}
