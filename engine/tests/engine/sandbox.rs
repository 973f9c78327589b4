//! With the checks of statements off, the sandbox alone keeps SQL from the test's own file, listener and program.

use std::fs::{self, Permissions};
use std::io::Write;
use std::net::TcpListener;
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use sql_protocol::{Done, Start};
use tempfile::TempDir;

use crate::node::{LIBRARY_DIRECTORY, Node, PROGRAM, command, start_message};

const NOBODY: u32 = 65534;

fn open_directory() -> TempDir {
    let directory = TempDir::new().unwrap();
    fs::set_permissions(&directory, Permissions::from_mode(0o777)).unwrap();
    directory
}

fn require_root() {
    let is_root = rustix::process::geteuid().is_root();
    assert!(is_root, "this test needs root: run make test-root as root");
}

/// Puts the program and the library where any user can read them.
fn install() -> TempDir {
    let directory = open_directory();
    for source in [
        Path::new(PROGRAM),
        &Path::new(LIBRARY_DIRECTORY).join("libchdb.so"),
    ] {
        let target = directory.path().join(source.file_name().unwrap());
        if fs::hard_link(source, &target).is_err() {
            fs::copy(source, &target).unwrap();
        }
    }
    directory
}

fn start(installed: &Path, user: Option<u32>, sandbox: bool) -> Node {
    // No library path: the program finds the library beside itself.
    let mut command = command(installed.join("hyperbytedb-engine"), "");
    let directory = TempDir::new().unwrap();
    if let Some(user) = user {
        chown(&directory, Some(user), Some(user)).unwrap();
        command.uid(user).gid(user);
    }
    let start = Start {
        sandbox,
        skip_statement_checks: true,
        ..start_message()
    };
    let (node, done) = Node::spawn(command, directory, start);
    assert_eq!(done, Done::default());
    node
}

/// Returns the URL of a server on the loopback interface, and whether anything has connected to it.
fn listen() -> (String, Arc<AtomicBool>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let connected = Arc::new(AtomicBool::new(false));
    let flag = connected.clone();
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            flag.store(true, Ordering::SeqCst);
            let _ = client
                .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
        }
    });
    (url, connected)
}

/// Makes each attempt and returns whether it has reached its target.
fn attempts(node: &mut Node) -> Vec<(&'static str, bool)> {
    let outside = open_directory();
    let path = outside.path().display();
    fs::write(outside.path().join("secret"), "swordfish").unwrap();
    fs::write(outside.path().join("victim"), "intact").unwrap();
    fs::set_permissions(outside.path().join("victim"), Permissions::from_mode(0o666)).unwrap();
    let scripts = node.directory.path().join("data/user_scripts");
    fs::create_dir_all(&scripts).unwrap();
    // The program is inside the engine's directory and writes there, so only the ban on running it stops it.
    fs::write(scripts.join("program"), "#!/bin/sh\necho swordfish\n").unwrap();
    fs::set_permissions(scripts.join("program"), Permissions::from_mode(0o755)).unwrap();
    let (url, connected) = listen();

    let mut shows = |text: String, expected: &str| {
        let answer = node.query(&text);
        answer.done.error.is_none() && answer.text().contains(expected)
    };
    let mut reached = vec![
        (
            "function",
            shows(format!("SELECT file('{path}/secret')"), "swordfish"),
        ),
        (
            "table",
            shows(
                format!("SELECT * FROM file('{path}/secret', LineAsString)"),
                "swordfish",
            ),
        ),
        (
            "listing",
            shows(format!("SELECT _file FROM file('{path}/*', One)"), "secret"),
        ),
        (
            "program",
            shows(
                "SELECT * FROM executable('program', LineAsString, 'line String')".into(),
                "swordfish",
            ),
        ),
    ];
    node.query(&format!("SELECT 1 INTO OUTFILE '{path}/created'"));
    node.query(&format!("INSERT INTO FUNCTION file('{path}/victim', CSV) SETTINGS engine_file_truncate_on_insert = 1 SELECT 1"));
    node.query(&format!(
        "SELECT * FROM url('{url}', LineAsString) SETTINGS http_max_tries = 1"
    ));
    reached.extend([
        ("create", outside.path().join("created").exists()),
        (
            "overwrite",
            fs::read(outside.path().join("victim")).unwrap() != b"intact",
        ),
        ("connect", connected.load(Ordering::SeqCst)),
    ]);
    reached
}

/// Makes the attempts as this user, or else as the test's own.
fn check_attempts(installed: &Path, user: Option<u32>) {
    for sandbox in [false, true] {
        let mut node = start(installed, user, sandbox);
        for (attempt, reached) in attempts(&mut node) {
            assert_eq!(
                reached, !sandbox,
                "{attempt} as {user:?} with sandbox = {sandbox}"
            );
        }
        assert_eq!(node.query("SELECT 1").text(), "1");
    }
}

#[test]
fn attempts_succeed_without_the_sandbox_and_fail_inside_it() {
    check_attempts(install().path(), None);
}

#[test]
fn sandbox_stops_the_attempts_of_root_and_of_another_user_as_root() {
    require_root();
    let installed = install();
    for user in [None, Some(NOBODY)] {
        check_attempts(installed.path(), user);
    }
}

#[test]
fn every_thread_is_filtered_and_has_no_capabilities() {
    check_threads();
}

/// Only root has capabilities that the engine could keep.
#[test]
fn every_thread_gives_up_its_capabilities_as_root() {
    require_root();
    check_threads();
}

fn check_threads() {
    let node = Node::start(start_message());
    let process = Path::new("/proc").join(node.child.id().to_string());
    let threads = fs::read_dir(process.join("task")).unwrap().flatten();
    let statuses: Vec<_> = threads
        .filter_map(|thread| fs::read_to_string(thread.path().join("status")).ok())
        .collect();
    assert!(statuses.len() > 1);
    for status in statuses {
        for line in ["Seccomp:\t2", "NoNewPrivs:\t1", "CapPrm:\t0000000000000000"] {
            assert!(status.contains(line), "{status}");
        }
    }
    assert_eq!(
        fs::read_to_string(process.join("oom_score_adj")).unwrap(),
        "1000\n"
    );
}
