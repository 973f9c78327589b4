//! Checks the system calls of a node. A write must be acknowledged only after its WAL entry was synced, and a file must
//! enter the catalog only after its contents and its name were synced.
//!
//! The crash tests cannot detect a missing sync: it does no harm after kill -9, but it would after a power loss.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use process_tests::tools::{ChildGuard, cannot_run, find_program, start};
use process_tests::{Node, Sandbox, wait};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Traces the system calls of a node; `None` if this is not permitted.
fn trace(test: &str, sandbox: &Sandbox, node: &Node) -> Option<ChildGuard> {
    let strace = match find_program("strace", "strace") {
        Ok(strace) => strace,
        Err(reason) => {
            cannot_run(test, &reason);
            return None;
        }
    };
    let calls =
        "trace=fsync,fdatasync,read,recvfrom,write,writev,sendto,sendmsg,rename,renameat,renameat2";
    let mut command = Command::new(strace);
    command
        .args(["-f", "-y", "-s", "64", "-e", calls, "-o"])
        .arg(trace_path(sandbox))
        .args(["-p", &node.pid().to_string()])
        .stdin(Stdio::null());
    let log = sandbox.path().join("strace.log");
    let running = start(&mut command, &log);
    let attached = wait::within(TIMEOUT, || {
        let text = fs::read_to_string(&log).unwrap_or_default();
        text.contains("attached").then_some(())
    });
    if attached.is_none() {
        let text = fs::read_to_string(&log).unwrap_or_default();
        cannot_run(test, &format!("strace cannot attach: {text}"));
        return None;
    }
    Some(running)
}

fn trace_path(sandbox: &Sandbox) -> std::path::PathBuf {
    sandbox.path().join("trace")
}

/// The current lines of the trace.
fn trace_lines(sandbox: &Sandbox) -> Vec<String> {
    let text = fs::read(trace_path(sandbox)).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    text.lines().map(str::to_string).collect()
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
    let sandbox = Sandbox::new().with("flush", "interval_secs", "3600");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let wal = sandbox.wal_dir().canonicalize().expect("the WAL");
    let Some(_strace) = trace(
        "wal_is_synced_before_write_is_acknowledged",
        &sandbox,
        &node,
    ) else {
        return;
    };
    for round in 0..3 {
        let before = trace_lines(&sandbox).len();
        node.client().write("d", &format!("m v={round}i {round}"));
        let traced = wait::until("the response in the trace", TIMEOUT, || {
            let lines = trace_lines(&sandbox);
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
    let sandbox = Sandbox::new()
        .with("flush", "interval_secs", "3600")
        .with("wal", "sync", "\"interval\"")
        .with("wal", "sync_interval_ms", "1000");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let wal = sandbox.wal_dir().canonicalize().expect("the WAL");
    let Some(_strace) = trace("interval_mode_syncs_wal", &sandbox, &node) else {
        return;
    };
    wait::until("three syncs of the WAL", TIMEOUT, || {
        node.client().write("d", "m v=1");
        let lines = trace_lines(&sandbox);
        let syncs = lines.iter().filter(|line| is_sync(line, &wal, ".log"));
        (syncs.count() >= 3).then_some(())
    });
}

#[test]
fn files_and_directories_are_synced_before_catalog_commit() {
    let sandbox = Sandbox::new().with("flush", "interval_secs", "1");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let canonical = |name: &str| sandbox.path().join(name).canonicalize().expect(name);
    let (data, meta) = (canonical("data"), canonical("meta"));
    let test = "files_and_directories_are_synced_before_catalog_commit";
    let Some(_strace) = trace(test, &sandbox, &node) else {
        return;
    };
    node.client().write("d", "m v=1i 1\nn v=1i 86400000000000");
    let lines = wait::until("two files and the catalog", TIMEOUT, || {
        let lines = trace_lines(&sandbox);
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
