//! ClickHouse's HTTP interface: its clients, and the protections of its port.

// Clippy allows `unwrap` in tests, but not in their helpers.
#![allow(clippy::unwrap_used)]

mod addresses;
mod endings;
mod libraries;
mod port;
mod statements;

use process_tests::client::url_encode;
use process_tests::{Client, Node, Reply, Sandbox};

const LISTEN_MESSAGE: &str = "ClickHouse HTTP interface listening on URL ";
const ADMIN: &str = "u=admin&p=admin-secret";
/// The credentials of a user who may read only the database `shop`.
const READER: [(&str, &str); 2] = [
    ("X-ClickHouse-User", "reader"),
    ("X-ClickHouse-Key", "reader-secret"),
];

/// Joined by time and host, these give `a 10.5 100`, `a 30.5 300` and `b 20.5 200`.
const POINTS: &str = "\
cpu,host=a usage=10.5 1700000040
cpu,host=b usage=20.5 1700000040
cpu,host=a usage=30.5 1700000100
cpu,host=c usage=40.5 1700000100
mem,host=a used=100i 1700000040
mem,host=b used=200i 1700000040
mem,host=a used=300i 1700000100
";

fn sandbox() -> Sandbox {
    Sandbox::new().with("sql", "clickhouse_bind_address", "\"127.0.0.1:0\"")
}

/// A running node with a client for its ClickHouse port.
struct ClickHouseNode {
    node: Node,
    clickhouse: Client,
    sandbox: Sandbox,
}

impl ClickHouseNode {
    fn start(sandbox: Sandbox) -> Self {
        let node = sandbox.start();
        let log = sandbox.log();
        let (_, rest) = log.split_once(LISTEN_MESSAGE).expect("the second listener");
        let clickhouse = Client::new(rest.split_whitespace().next().unwrap());
        Self {
            node,
            clickhouse,
            sandbox,
        }
    }

    /// Starts a node with authentication, [`READER`], [`POINTS`] in `shop`, and a database `private`.
    fn with_users(sandbox: Sandbox) -> Self {
        let this = Self::start(sandbox.with("auth", "enabled", "true"));
        for statement in [
            "CREATE USER admin WITH PASSWORD 'admin-secret' WITH ALL PRIVILEGES",
            "CREATE DATABASE shop; CREATE DATABASE private",
            "CREATE USER reader WITH PASSWORD 'reader-secret'; GRANT READ ON shop TO reader",
        ] {
            let target = format!("/query?{ADMIN}&q={}", url_encode(statement));
            let reply = this.node.client().send("POST", &target, &[], ()).unwrap();
            assert!(
                reply.status == 200 && !reply.text().contains("error"),
                "{}",
                reply.text()
            );
        }
        this.write(POINTS);
        this
    }

    /// Writes to `shop`, with times in seconds.
    fn write(&self, lines: &str) {
        let target = format!("/write?{ADMIN}&db=shop&precision=s");
        let reply = self
            .node
            .client()
            .send("POST", &target, &[], lines)
            .unwrap();
        assert_eq!(reply.status, 204, "{}", reply.text());
    }

    fn post(&self, target: &str, headers: &[(&str, &str)], body: &str) -> Reply {
        self.clickhouse.send("POST", target, headers, body).unwrap()
    }

    fn address(&self) -> &str {
        self.clickhouse.url().rsplit('/').next().unwrap()
    }
}

#[track_caller]
fn assert_result(reply: &Reply, expected: &str) {
    assert_eq!((reply.status, reply.text().as_str()), (200, expected));
}

#[track_caller]
fn assert_exception(reply: &Reply, status: u16, code: u32, message: &str) {
    let text = reply.text();
    assert_eq!(reply.status, status, "{text}");
    assert_eq!(
        reply.header("X-ClickHouse-Exception-Code"),
        code.to_string(),
        "{text}"
    );
    assert!(
        text.starts_with(&format!("Code: {code}. DB::Exception: ")),
        "{text}"
    );
    assert_eq!(text.matches("DB::Exception").count(), 1, "{text}");
    assert!(text.contains(message), "{text}");
    assert!(!reply.header("X-ClickHouse-Query-Id").is_empty());
    assert!(
        reply
            .headers
            .keys()
            .all(|name| !name.as_str().contains("influx"))
    );
}
