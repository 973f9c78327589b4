//! The commands of a cluster, against a server that is no node.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};

use process_tests::Sandbox;

use crate::assert_mentions;

/// Answers one request with `{}`.
fn answer(mut stream: &TcpStream) -> std::io::Result<()> {
    let mut reader = BufReader::new(stream);
    let mut line = String::new();
    while reader.read_line(&mut line)? > "\r\n".len() {
        line.clear();
    }

    stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\n{}")?;
    // Closing with an unread body would reset the connection.
    std::io::copy(&mut reader, &mut std::io::sink()).map(drop)
}

#[test]
fn no_command_succeeds_against_a_server_that_answers_with_an_empty_object() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            std::thread::spawn(move || answer(&stream));
        }
    });

    let sandbox = Sandbox::new();
    for arguments in [
        "status",
        "status --digests",
        "status --wait-equal 1",
        "drain",
        "add-node 4 127.0.0.1:1",
        "remove-node 4",
        "accept-loss --db d --measurement m",
    ] {
        let mut command = sandbox.command(&["cluster", "--url", &url]);
        let output = command.args(arguments.split(' ')).output().unwrap();
        assert_eq!(output.status.code(), Some(1), "{arguments}: {output:?}");
        let message = String::from_utf8_lossy(&output.stderr);
        assert_mentions(&message, "is not that of a cluster's node");
    }
}
