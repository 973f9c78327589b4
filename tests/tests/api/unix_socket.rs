//! HTTP over a unix socket, as used by Telegraf for `unix://`.

use std::fs::{self, Permissions};
use std::io::{Read, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};

use process_tests::{Sandbox, environment, node, privileges};
use serde_json::json;

/// The ids of `nobody` and `nogroup`.
const NOBODY: u32 = 65534;
/// A group id without a name.
const UNNAMED_GROUP: u32 = 54321;

/// The directories of the socket do not exist yet.
fn sandbox_with_socket() -> (Sandbox, PathBuf) {
    let mut sandbox = Sandbox::new();
    let path = sandbox.path().join("var/run/db.sock");
    sandbox.set("server", "unix_socket_enabled", "true");
    sandbox.set("server", "unix_socket_path", &node::quote_path(&path));
    (sandbox, path)
}

/// Returns true if `nobody` gets a response as a member of this group alone.
fn can_ping(socket: &Path, group_id: u32) -> bool {
    let mut curl = environment::command("curl");
    curl.args(["--disable", "--fail", "--unix-socket"]);
    curl.arg(socket).arg("http://localhost/ping");
    let output = curl.uid(NOBODY).gid(group_id).output();
    output.unwrap().status.success()
}

#[test]
fn mode_and_group_decide_which_other_users_can_connect_as_root() {
    privileges::require_root();
    for (mode, group, admitted) in [
        (None, "", [false, false]),
        (Some(0o777), "", [true, true]),
        (Some(0o660), "nogroup", [true, false]),
        (Some(0o770), "54321", [false, true]),
        (Some(0o600), "nogroup", [false, false]),
    ] {
        let (mut sandbox, path) = sandbox_with_socket();
        fs::set_permissions(sandbox.path(), Permissions::from_mode(0o755)).unwrap();
        sandbox.set("server", "unix_socket_group", &format!("{group:?}"));
        if let Some(mode) = mode {
            sandbox.set("server", "unix_socket_permissions", &format!("'{mode:o}'"));
        }
        let _node = sandbox.start();
        let actual_mode = fs::metadata(&path).unwrap().mode() & 0o7777;
        assert_eq!(actual_mode, mode.unwrap_or(0o700));
        let connected = [NOBODY, UNNAMED_GROUP].map(|group_id| can_ping(&path, group_id));
        assert_eq!(connected, admitted, "{actual_mode:o} {group}");
    }
}

#[test]
fn unknown_group_prevents_the_start() {
    let (mut sandbox, path) = sandbox_with_socket();
    sandbox.set("server", "unix_socket_group", "'no-such-group'");
    let exit = sandbox.run_until_exit();
    assert!(!exit.status.success());
    let message = "\"no-such-group\" (server.unix_socket_group) does not exist";
    assert!(exit.output.contains(message), "{}", exit.output);
    assert!(!path.exists());
}

#[test]
fn unix_socket_accepts_writes() {
    let (sandbox, path) = sandbox_with_socket();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let mut stream = UnixStream::connect(&path).unwrap();
    let request = "POST /write?db=db HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n7\r\nm v=1 1\r\n0\r\n\r\n";
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 204 "), "{response}");
    assert_eq!(
        node.client().rows("db", "SELECT v FROM m"),
        [[json!(1), json!(1)]]
    );
    // A killed node leaves its socket file behind. The node replaces the file when it restarts.
    node.kill();
    assert!(path.exists());
    let node = sandbox.start();
    assert!(UnixStream::connect(&path).is_ok());
    node.stop();
    assert!(!path.exists());
}
