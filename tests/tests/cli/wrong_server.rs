//! Commands whose address leads to something else than a node.

use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;

use process_tests::Sandbox;

use crate::influx::assert_failure;

/// Reads a whole request, because closing a socket with unread data would reset the connection.
pub fn read_request(stream: &TcpStream) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let mut length = 0;
    for line in reader.by_ref().lines() {
        let line = line?;
        match line.strip_prefix("content-length: ") {
            Some(value) => length = value.parse().unwrap(),
            None if line.is_empty() => break,
            None => {}
        }
    }
    reader.read_exact(&mut vec![0; length])
}

/// Answers every request with the same bytes, and returns its port.
pub fn serve(response: String) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            // The client may have left.
            let _ignored =
                read_request(&stream).and_then(|()| stream.write_all(response.as_bytes()));
        }
    });
    port
}

fn serve_page(content_type: &str, body: &str) -> u16 {
    serve(format!(
        "HTTP/1.1 200 OK\r\nContent-Type: {content_type}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    ))
}

/// Each command must fail with the message, and leave the earlier export alone.
fn assert_all_fail(port: u16, lines: &[&str], message: &str) {
    let sandbox = Sandbox::new();
    let nightly = sandbox.path().join("nightly");
    let export = "# DDL\nCREATE DATABASE d\n";
    fs::write(&nightly, export).unwrap();

    for line in lines {
        let mut command = sandbox.command(&line.split(' ').collect::<Vec<_>>());
        command.arg(format!("--url=127.0.0.1:{port}"));
        assert_failure(&mut command, 4, message);
    }

    assert_eq!(fs::read_to_string(nightly).unwrap(), export);
}

const COMMANDS_WITH_KNOWN_FORMATS: [&str; 7] = [
    "export --db d --out nightly",
    "token revoke 0000000000000001",
    "query SHOW",
    "import nightly",
    "demo --seconds 0",
    "compact --wait",
    "health",
];

#[test]
fn web_page_with_status_200_fails_every_command() {
    let port = serve_page("Text/HTML; charset=utf-8", "<p>We will be back soon.");
    let others = [
        "sql SELECT",
        "query --flux x",
        "backup --to b",
        "cluster status",
    ];
    assert_all_fail(port, &COMMANDS_WITH_KNOWN_FORMATS, "a web page");
    assert_all_fail(port, &others, "a web page");

    let sandbox = Sandbox::new();
    for arguments in [&["-execute", "INSERT m v=1"][..], &["ping"]] {
        let mut influx =
            sandbox.command(&["influx", "-host", "127.0.0.1", "-port", &port.to_string()]);
        assert_failure(influx.args(arguments), 1, "a web page");
    }
}

#[test]
fn text_or_foreign_json_with_status_200_is_no_answer() {
    let text = serve_page("text/plain", "We will be back soon.\n");
    assert_all_fail(text, &COMMANDS_WITH_KNOWN_FORMATS, "the response is not");

    let json = serve_page("application/json", r#"{"status":"maintenance"}"#);
    let commands = ["query SHOW", "import nightly", "compact --wait"];
    assert_all_fail(json, &commands, "the response is not");
}

#[test]
fn https_to_a_port_without_tls_is_refused_with_the_advice_to_use_http() {
    // The node would wait longer for the end of a request than the command does for a handshake.
    let sandbox = Sandbox::new().with("server", "header_timeout_secs", "600");
    let node = sandbox.start();
    let url = format!("https://{}", node.address());

    let mut query = sandbox.command(&["query", "--url", &url, "SHOW DATABASES"]);
    assert_failure(&mut query, 4, "use http://");
}
