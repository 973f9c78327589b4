//! Checks the system calls of a node. A write must be acknowledged only after its WAL entry was synced, and a file must
//! enter the catalog only after its contents and its name were synced.
//!
//! The crash tests cannot detect a missing sync: it does no harm after kill -9, but it would after a power loss.

use std::fs;
use std::path::{Path, PathBuf};

use process_tests::tools::{self, find_program};
use process_tests::{Node, Sandbox, wait};

const CALLS: &str =
    "trace=fsync,fdatasync,read,recvfrom,write,writev,sendto,sendmsg,rename,renameat,renameat2";

/// The system calls of a node since it has created its database.
struct Trace {
    path: PathBuf,
    startup_lines: usize,
}

impl Trace {
    fn lines(&self) -> Vec<String> {
        let text = fs::read(&self.path).expect("the trace");
        let text = String::from_utf8_lossy(&text);
        let lines = text.lines().skip(self.startup_lines);
        lines.map(str::to_string).collect()
    }
}

/// Starts a node under strace and creates the database `d`. Many systems let only root attach to a running process.
fn start_traced(sandbox: &mut Sandbox) -> (Node, Trace) {
    let strace = find_program("strace", "strace");
    sandbox.launcher = vec![strace.display().to_string()];
    // With -D the node, not strace, is the process that the harness started.
    let options = ["-D", "-f", "-y", "-s", "64", "-e", CALLS, "-o", "trace"];
    sandbox.launcher.extend(options.map(str::to_string));
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let mut trace = Trace {
        path: sandbox.path().join("trace"),
        startup_lines: 0,
    };
    trace.startup_lines = trace.lines().len();
    (node, trace)
}

/// The first line at or after `from` that matches the predicate.
fn find_line(lines: &[String], from: usize, predicate: impl Fn(&str) -> bool) -> Option<usize> {
    let offset = lines[from..].iter().position(|line| predicate(line))?;
    Some(from + offset)
}

/// Returns true if a trace line starts an fsync or fdatasync of a path that is under `directory` and ends in `suffix`.
fn is_sync(line: &str, directory: &Path, suffix: &str) -> bool {
    let synced = line.contains(" fsync(") || line.contains(" fdatasync(");
    let path = line
        .split_once('<')
        .and_then(|(_, rest)| rest.split_once('>'));
    synced
        && path.is_some_and(|(path, _)| {
            path.starts_with(&*directory.to_string_lossy()) && path.ends_with(suffix)
        })
}

#[test]
fn wal_is_synced_before_write_is_acknowledged() {
    let mut sandbox = Sandbox::new().with("flush", "interval_secs", "3600");
    let (node, trace) = start_traced(&mut sandbox);
    let wal = sandbox.wal_dir().canonicalize().expect("the WAL");
    for round in 0..3 {
        let before = trace.lines().len();
        node.client().write("d", &format!("m v={round}i {round}"));
        let traced = wait::until("the response in the trace", || {
            let lines = trace.lines();
            find_line(&lines, before, |line| line.contains("HTTP/1.1 204"))
                .map(|index| (lines, index))
        });
        let (lines, response) = traced;
        let request = find_line(&lines, before, |line| line.contains("POST /write"));
        let request = request.expect("the request in the trace");
        let sync = find_line(&lines, request, |line| is_sync(line, &wal, ".log"));
        let sync = sync.unwrap_or_else(|| panic!("no sync of the WAL:\n{}", lines.join("\n")));
        assert!(
            request < sync && sync < response,
            "responded before the sync:\n{}",
            lines[before..].join("\n")
        );
    }
}

#[test]
fn interval_mode_syncs_wal_under_continuous_writes() {
    let mut sandbox = Sandbox::new()
        .with("flush", "interval_secs", "3600")
        .with("wal", "sync", "\"interval\"")
        .with("wal", "sync_interval_ms", "1000");
    let (node, trace) = start_traced(&mut sandbox);
    let wal = sandbox.wal_dir().canonicalize().expect("the WAL");
    wait::until("three syncs of the WAL", || {
        node.client().write("d", "m v=1");
        let lines = trace.lines();
        let syncs = lines.iter().filter(|line| is_sync(line, &wal, ".log"));
        (syncs.count() >= 3).then_some(())
    });
}

#[test]
fn files_and_directories_are_synced_before_catalog_commit() {
    let mut sandbox = Sandbox::new().with("flush", "interval_secs", "1");
    let (node, trace) = start_traced(&mut sandbox);
    let canonical = |name: &str| sandbox.path().join(name).canonicalize().expect(name);
    let (data, meta) = (canonical("data"), canonical("meta"));
    node.client().write("d", "m v=1i 1\nn v=1i 86400000000000");
    let lines = wait::until("two files and the catalog", || {
        let lines = trace.lines();
        let rename_count = lines.iter().filter(|line| is_rename(line)).count();
        let last_rename = lines.iter().rposition(|line| is_rename(line))?;
        let committed = find_line(&lines, last_rename, |line| is_sync(line, &meta, ".log"));
        (rename_count == 2 && committed.is_some()).then_some(lines)
    });
    let renames: Vec<usize> = (0..lines.len())
        .filter(|index| is_rename(&lines[*index]))
        .collect();
    let last_rename = renames[renames.len() - 1];
    let committed =
        find_line(&lines, last_rename, |line| is_sync(line, &meta, ".log")).expect("a commit");
    for rename in renames {
        let file = rename_source(&lines[rename]);
        let before = lines[..rename].iter();
        let synced = before
            .filter(|line| is_sync(line, Path::new(&file), ""))
            .count();
        assert!(synced > 0, "{file} is renamed before its content is synced");
        let mut directory = Path::new(&file).parent().expect("a directory");
        loop {
            let is_directory_sync = |line: &str| {
                let path = line
                    .split_once('<')
                    .and_then(|(_, rest)| rest.split_once('>'));
                let is_directory = path.is_some_and(|(path, _)| Path::new(path) == directory);
                is_sync(line, directory, "") && is_directory
            };
            let synced = find_line(&lines, rename, is_directory_sync);
            assert!(
                synced.is_some_and(|index| index < committed),
                "{} is not synced before the catalog is",
                directory.display()
            );
            if directory == data {
                break;
            }
            directory = directory.parent().expect("the data directory above");
        }
    }
}

fn is_rename(line: &str) -> bool {
    line.contains("rename") && line.contains(".parquet.tmp\"")
}

/// The source path of a rename.
fn rename_source(line: &str) -> String {
    let (_, rest) = line.split_once('"').expect("a path");
    let (path, _) = rest.split_once('"').expect("its end");
    path.to_string()
}

#[test]
fn restore_syncs_the_directories_of_its_files_before_it_commits() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    tools::run(&mut sandbox.command(&["backup", "--to", "backups", "--url", node.url()]));
    node.stop();

    let config = sandbox.write_config().display().to_string();
    let restore = sandbox.command(&[
        "restore", "--from", "backups", "--force", "--config", &config,
    ]);
    let strace = find_program("strace", "strace");
    let mut traced = sandbox.command_for(
        &strace,
        &["-f", "-y", "-e", "trace=fsync,fdatasync", "-o", "trace"],
    );
    tools::run(traced.arg(restore.get_program()).args(restore.get_args()));

    let trace = fs::read_to_string(sandbox.path().join("trace")).unwrap();
    for directory in ["data", "data/d", "data/d/autogen/m/1970-01-01"] {
        let (_, later_syncs) = trace
            .split_once(&format!("/{directory}>"))
            .expect(directory);
        assert!(later_syncs.contains(".log>"), "{directory}: {trace}");
    }
}
