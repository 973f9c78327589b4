//! Requests as microcontrollers and shell scripts send them: without waiting for the response, with stray or bare line
//! ends, and in their own spelling.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};

use flate2::Compression;
use flate2::write::GzEncoder;
use process_tests::raw::RawConnection;
use process_tests::{Node, Sandbox, wait};
use serde_json::json;

use crate::remote_write::{sample, v1_body};

const ADMIN: &str = "u=admin&p=secret";
/// The number of different requests that [`write_request`] makes.
const WRITE_KINDS: u64 = 9;

fn post(target: &str, headers: &str, body: &[u8]) -> Vec<u8> {
    let length = body.len();
    let head =
        format!("POST {target} HTTP/1.1\r\nHost: x\r\n{headers}Content-Length: {length}\r\n\r\n");
    [head.as_bytes(), body].concat()
}

/// A write of one point of `up` at `time`, which also selects the route and the encoding.
fn write_request(time: u64, credentials: &str) -> Vec<u8> {
    let line = format!("up value=1 {}", time * 1_000_000);
    let v1 = format!("/write?db=db&{credentials}");
    let plain = |path: &str| post(&format!("{path}&{credentials}"), "", line.as_bytes());
    match time % WRITE_KINDS {
        0 => plain("/write?db=db"),
        1 => plain("/api/v2/write?bucket=db"),
        2 => plain("/api/v3/write_lp?db=db&precision=ns"),
        3 => plain("/api/v1/import?db=db&precision=ns"),
        4 => {
            let target = format!("/api/v1/prom/write?db=db&{credentials}");
            post(&target, "", &v1_body(&sample(1.0, time)))
        }
        5 => {
            let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
            gzip.write_all(line.as_bytes()).unwrap();
            post(&v1, "Content-Encoding: gzip\r\n", &gzip.finish().unwrap())
        }
        6 => {
            let head = format!("POST {v1} HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n");
            format!("{head}{:x}\r\n{line}\r\n0\r\n\r\n", line.len()).into_bytes()
        }
        7 => post(&v1, "Expect: 100-continue\r\n", line.as_bytes()),
        _ => [plain("/write?db=db"), b"\r\n".to_vec()].concat(),
    }
}

fn start(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    node
}

fn send_and_close(node: &Node, bytes: &[u8]) {
    let mut stream = TcpStream::connect(node.address()).unwrap();
    stream.write_all(bytes).unwrap();
}

/// Sends bytes as netcat does, and returns everything that the node sends before it closes the connection.
fn send_and_shut_half(node: &Node, bytes: &[u8]) -> String {
    let mut connection = RawConnection::connect(node.address()).unwrap();
    connection.send(bytes).unwrap();
    connection.sender().shutdown(Shutdown::Write).unwrap();
    connection.read_to_end().unwrap()
}

fn stored_points(node: &Node, credentials: &str) -> u64 {
    let target = format!("/query?db=db&q=SELECT+count(value)+FROM+up&{credentials}");
    let document = node.client().get(&target).json();
    let count = &document["results"][0]["series"][0]["values"][0][1];
    count.as_u64().unwrap_or(0)
}

fn wait_for_points(node: &Node, credentials: &str, count: u64) {
    wait::within(wait::DEADLINE, || {
        (stored_points(node, credentials) == count).then_some(())
    });
    assert_eq!(stored_points(node, credentials), count);
}

/// With few connections, senders have to wait for the writes of those that have left.
#[test]
fn write_is_stored_if_its_sender_closes_without_waiting() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let sandbox = sandbox.with("server", "max_connections", "8");
    let node = sandbox.start();
    node.client()
        .run("CREATE USER admin WITH PASSWORD 'secret' WITH ALL PRIVILEGES");
    let create = post(&format!("/query?q=CREATE+DATABASE+db&{ADMIN}"), "", b"");
    let mut connection = RawConnection::connect(node.address()).unwrap();
    connection.send(&create).unwrap();
    assert_eq!(connection.read_reply().unwrap().status, 200);
    for time in 0..10 * WRITE_KINDS {
        send_and_close(&node, &write_request(time, ADMIN));
    }
    // The queue of connections is in order, so this one is served after all others were accepted.
    assert!(send_and_shut_half(&node, &write_request(0, ADMIN)).starts_with("HTTP/1.1 204"));
    wait_for_points(&node, ADMIN, 10 * WRITE_KINDS);
    node.stop();
}

/// The first response makes the sender's system reset the connection, so that no later one can be sent.
#[test]
fn all_writes_of_a_closed_connection_are_stored() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let requests = (0..3 * WRITE_KINDS).flat_map(|time| write_request(time, ""));
    send_and_close(&node, &requests.collect::<Vec<u8>>());
    wait_for_points(&node, "", 3 * WRITE_KINDS);
    node.stop();
}

#[test]
fn sender_that_shuts_its_half_gets_the_response() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    for time in 0..WRITE_KINDS {
        let response = send_and_shut_half(&node, &write_request(time, ""));
        assert!(response.contains("HTTP/1.1 20"), "{time}: {response}");
        assert_eq!(stored_points(&node, ""), time + 1);
    }
    let response = send_and_shut_half(&node, b"GET /ping HTTP/1.1\r\n\r\n");
    assert!(response.starts_with("HTTP/1.1 204"), "{response}");
    node.stop();
}

#[test]
fn body_that_is_cut_short_stores_nothing() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    for time in 0..WRITE_KINDS {
        let request = write_request(time, "");
        let response = send_and_shut_half(&node, &request[..request.len() - 3]);
        assert!(!response.contains("HTTP/1.1 20"), "{time}: {response}");
    }
    assert_eq!(stored_points(&node, ""), 0);
    node.stop();
}

#[test]
fn stray_line_end_does_not_cost_the_next_write() {
    let sandbox = Sandbox::new().with("server", "header_timeout_secs", "1");
    let node = start(&sandbox);
    let write = post("/write?db=db", "", b"up value=1");
    let mut connections = ["\n", "\r\n", "\r", "\n\r\n\n"].map(|stray| {
        let mut connection = RawConnection::connect(node.address()).unwrap();
        // The line end comes once with the body, and once after the response.
        for early in [stray, ""] {
            connection
                .send(&[&write, early.as_bytes()].concat())
                .unwrap();
            assert_eq!(connection.read_reply().unwrap().status, 204, "{stray:?}");
        }
        connection.send(stray.as_bytes()).unwrap();
        connection
    });
    // Once this head has timed out, a timeout that the line ends had started would have expired too.
    let mut slow = RawConnection::connect(node.address()).unwrap();
    slow.send(b"POST /wr").unwrap();
    assert_eq!(slow.read_reply().unwrap().status, 408);
    for connection in &mut connections {
        connection.send(&write).unwrap();
        assert_eq!(connection.read_reply().unwrap().status, 204);
    }
    node.stop();
}

#[test]
fn header_names_have_their_usual_capitals() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let mut stream = TcpStream::connect(node.address()).unwrap();
    let request = b"GET /query?q=SHOW+DATABASES HTTP/1.1\r\nConnection: close\r\n\r\n";
    stream.write_all(request).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    for name in [
        "X-Influxdb-Version",
        "Content-Length",
        "Content-Type",
        "Date",
    ] {
        assert!(response.contains(&format!("\r\n{name}: ")), "{response}");
    }
    node.stop();
}

#[test]
fn form_is_accepted_if_its_content_type_has_capitals() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let multipart =
        "--Xy\r\nContent-Disposition: form-data; Name=\"q\"\r\n\r\nSHOW DATABASES\r\n--Xy--\r\n";
    for (content_type, body) in [
        (
            "Application/X-WWW-Form-URLEncoded; charset=UTF-8",
            "q=SHOW+DATABASES",
        ),
        ("Multipart/Form-Data; Boundary=Xy", multipart),
    ] {
        let headers = [("Content-Type", content_type)];
        let reply = node.client().send("POST", "/query", &headers, body);
        let document = reply.unwrap().json();
        let databases = &document["results"][0]["series"][0]["values"];
        assert_eq!(*databases, json!([["db"]]), "{content_type}");
    }
    node.stop();
}

#[test]
fn request_with_bare_line_feeds_is_the_last_of_its_connection() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let smuggled = post("/write?db=db", "", b"up value=1 99");
    // Each bit of the number selects one line end. The number 0 would have no bare LF.
    for number in 1..16 {
        let [a, b, c, d] = [0, 1, 2, 3].map(|bit| ["\r\n", "\n"][number >> bit & 1]);
        let request = format!(
            "POST /write?db=db HTTP/1.1{a}Connection: keep-alive{b}Content-Length: 13{c}{d}up value=1 {number:02}"
        );
        let mut connection = RawConnection::connect(node.address()).unwrap();
        connection
            .send(&[request.as_bytes(), &smuggled].concat())
            .unwrap();
        let reply = connection.read_reply().unwrap();
        assert_eq!(reply.status, 204, "{request:?}");
        assert_eq!(reply.header("connection"), "close", "{request:?}");
        assert_eq!(connection.read_to_end().unwrap(), "", "{request:?}");
    }
    assert_eq!(stored_points(&node, ""), 15);
    node.stop();
}
