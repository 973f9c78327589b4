//! How a node counts the writes of clients that send their credentials only after a 401.

use std::net::{Ipv4Addr, TcpStream};

use process_tests::raw::RawConnection;
use process_tests::{Node, wait};
use tokio::net::TcpSocket;

use super::{Caller, OPERATOR, secured, set_up};

const TARGET: &str = "/write?db=first";

/// The metric of the writes that have failed with a 4xx.
fn failed_writes(operator: &Caller) -> u64 {
    let metrics = operator.send("GET", "/metrics", &[]).text();
    let prefix = r#"hyperbytedb_http_writes_failed_total{cause="client"} "#;
    let count = metrics.lines().find_map(|line| line.strip_prefix(prefix));
    count.unwrap().parse().unwrap()
}

/// A connection to the node from another address than that of all other requests.
fn connect_from_elsewhere(node: &Node) -> RawConnection<TcpStream> {
    let socket = TcpSocket::new_v4().unwrap();
    socket
        .bind((Ipv4Addr::new(127, 0, 0, 2), 0).into())
        .unwrap();

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let stream = runtime.block_on(socket.connect(node.address().parse().unwrap()));
    let stream = stream.unwrap().into_std().unwrap();
    stream.set_nonblocking(false).unwrap();
    RawConnection::new(stream)
}

#[test]
fn write_without_credentials_counts_as_failed_only_if_it_does_not_return_with_them() {
    let sandbox = secured();
    let (node, operator) = set_up(&sandbox);
    let write_without_header = |target: &str, lines: &str| {
        let reply = node.client().send("POST", target, &[], lines);
        assert_eq!(reply.unwrap().status, 401);
    };

    for target in [TARGET, "/api/v2/write?bucket=first"] {
        write_without_header(target, "m v=1");
        assert_eq!(operator.send("POST", target, b"m v=1").status, 204);
    }
    assert_eq!(failed_writes(&operator), 0);

    // Wrong credentials count at once, and their challenge never does.
    write_without_header("/write?db=first&u=root&p=wrong", "m v=1");
    write_without_header(TARGET, "m v=1");
    operator.with("wrong").send("POST", TARGET, b"m v=1");
    assert_eq!(failed_writes(&operator), 2);

    // Each of these differs from the healthy agent below in one respect.
    write_without_header(TARGET, "m v=10");
    write_without_header("/write?db=first&rp=autogen", "m v=1");
    let reply = connect_from_elsewhere(&node).request("POST", TARGET, "m v=1");
    assert_eq!(reply.unwrap().status, 401);
    let failures = wait::until("the three challenges expire", || {
        assert_eq!(operator.send("POST", TARGET, b"m v=1").status, 204);
        Some(failed_writes(&operator)).filter(|failures| *failures >= 5)
    });
    assert_eq!(failures, 5);
}

#[test]
fn streamed_write_without_credentials_counts_as_failed_beside_a_healthy_agent_at_its_address() {
    let sandbox = secured();
    let (node, operator) = set_up(&sandbox);
    let stream_write = |headers: &str| {
        let head = format!("POST {TARGET} HTTP/1.1\r\nHost: test\r\n{headers}");
        let request = format!("{head}Transfer-Encoding: chunked\r\n\r\n5\r\nm v=1\r\n0\r\n\r\n");
        let mut connection = RawConnection::connect(node.address()).unwrap();
        connection.send(request.as_bytes()).unwrap();
        connection.read_reply().unwrap().status
    };

    assert_eq!(stream_write(""), 401);
    let authorization = format!("Authorization: Token {OPERATOR}\r\n");
    assert_eq!(stream_write(&authorization), 204);

    assert_eq!(failed_writes(&operator), 1);
}
