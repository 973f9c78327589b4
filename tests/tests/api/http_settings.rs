//! The settings that InfluxDB has in its `[http]` section: response headers, the row limit and the access log.

mod access_log;
mod row_limit;

use process_tests::raw::RawConnection;
use process_tests::{Client, Sandbox};

/// A client for the ClickHouse port of a running node.
fn clickhouse_client(sandbox: &Sandbox) -> Client {
    let log = sandbox.log();
    let (_, rest) = log.split_once("interface listening on URL ").unwrap();
    Client::new(rest.split_whitespace().next().unwrap())
}

#[test]
fn configured_headers_are_on_every_response_and_replace_none() {
    let sandbox = Sandbox::new()
        .with("server", "max_body_size_bytes", "100")
        .with("sql", "clickhouse_bind_address", "\"127.0.0.1:0\"")
        .with("server.response_headers", "X-Site", "\"north, 1\"")
        .with("server.response_headers", "Content-Type", "\"text/html\"");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let foreign_page = [("Origin", "http://elsewhere.example")];
    let replies = [
        client.get("/ping"),
        client.get("/query?q=SHOW+DATABASES"),
        client.get("/query?q=SHOW"),
        client.send("GET", "/query", &foreign_page, ()).unwrap(),
        client.get("/nowhere"),
        client.try_write("db", &"m v=1\n".repeat(50)).unwrap(),
        clickhouse_client(&sandbox).get("/ping"),
    ];
    let statuses = replies.each_ref().map(|reply| reply.status);
    assert_eq!(statuses, [204, 200, 400, 403, 404, 413, 200]);
    for reply in &replies {
        assert_eq!(reply.header("X-Site"), "north, 1", "{reply:?}");
        let content_types: Vec<_> = reply.headers.get_all("Content-Type").iter().collect();
        assert!(content_types.len() == 1 && content_types[0] != "text/html");
    }
    let mut connection = RawConnection::connect(node.address()).unwrap();
    connection.send(b"no request\r\n\r\n").unwrap();
    let reply = connection.read_reply().unwrap();
    assert_eq!((reply.status, reply.header("x-site")), (400, "north, 1"));
}
