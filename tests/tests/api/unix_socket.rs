//! HTTP over a unix socket, as used by Telegraf for `unix://`.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;

use process_tests::{Sandbox, node};
use serde_json::json;

#[test]
fn unix_socket_accepts_writes() {
    let sandbox = Sandbox::new();
    let path = sandbox.path().join("run/db.sock");
    let sandbox = sandbox.with("server", "unix_socket_enabled", "true").with(
        "server",
        "unix_socket_path",
        &node::quote_path(&path),
    );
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
