//! Requests whose privileges or databases change between their arrival and their execution.

use std::io::{Read, Write};
use std::net::TcpStream;

use process_tests::client::url_encode;
use process_tests::{Client, Cluster, Node, Reply, Sandbox, wait};

const SWAP_DATABASES: &str =
    "ALTER DATABASE mine RENAME TO spare; ALTER DATABASE secret RENAME TO mine";

pub fn post(node: &Node, user: &str, target: &str, body: &str) -> Reply {
    let target = format!("{target}&u={user}&p=p");
    node.client().send("POST", &target, &[], body).unwrap()
}

pub fn run(node: &Node, statements: &str) -> String {
    let response = post(
        node,
        "root",
        &format!("/query?q={}", url_encode(statements)),
        "",
    )
    .text();
    assert!(!response.contains("error"), "{response}");
    response
}

/// A node on which `guest` has all privileges on `mine`, and none on `secret`.
fn start(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    node.client()
        .run("CREATE USER root WITH PASSWORD 'p' WITH ALL PRIVILEGES");
    run(
        &node,
        "CREATE DATABASE mine; CREATE DATABASE secret; CREATE USER guest WITH PASSWORD 'p'",
    );
    run(&node, "GRANT ALL ON mine TO guest");
    assert_eq!(
        post(&node, "root", "/write?db=secret", "m v=\"classified\" 1").status,
        204
    );
    node
}

fn sandbox() -> Sandbox {
    Sandbox::new().with("auth", "enabled", "true")
}

/// A request whose headers the node has accepted, and whose body is held back.
pub struct PendingRequest {
    stream: TcpStream,
    body: String,
}

impl PendingRequest {
    pub fn begin(node: &Node, target: &str, body: &str) -> Self {
        Self::begin_with_headers(node, target, "", body)
    }

    /// Each line of `headers` ends with CRLF.
    pub fn begin_with_headers(node: &Node, target: &str, headers: &str, body: &str) -> Self {
        let mut stream = TcpStream::connect(node.address()).unwrap();
        write!(
            stream,
            "POST {target} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nExpect: 100-continue\r\n{headers}\
             Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {}\r\n\r\n",
            body.len()
        )
        .unwrap();
        let mut interim = [0; 25];
        stream.read_exact(&mut interim).unwrap();
        assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n", "{target}");
        let body = body.to_string();
        Self { stream, body }
    }

    pub fn send_body(&mut self) {
        let body = std::mem::take(&mut self.body);
        self.stream.write_all(body.as_bytes()).unwrap();
    }

    pub fn finish(mut self) -> String {
        self.send_body();
        std::io::read_to_string(self.stream).unwrap()
    }
}

#[test]
fn request_with_late_body_is_denied_after_databases_are_swapped() {
    let sandbox = sandbox();
    let node = start(&sandbox);
    let delete_all = r#"{"start":"1970-01-01T00:00:00Z","stop":"2000-01-01T00:00:00Z"}"#;
    let pending = [
        ("/query?db=mine", "q=SELECT+*+FROM+m"),
        ("/query?db=mine", "q=SHOW+SERIES"),
        ("/query?db=mine", "q=DELETE+FROM+m"),
        ("/write?db=mine", "m v=\"forged\" 1"),
        ("/api/v2/write?bucket=mine", "m v=\"forged\" 1"),
        ("/api/v1/import?db=mine", "m v=\"forged\" 1"),
        ("/api/v2/delete?bucket=mine", delete_all),
    ]
    .map(|(target, body)| PendingRequest::begin(&node, &format!("{target}&u=guest&p=p"), body));
    run(&node, SWAP_DATABASES);
    for response in pending.map(PendingRequest::finish) {
        assert!(response.starts_with("HTTP/1.1 403"), "{response}");
    }
    assert!(run(&node, "SELECT v FROM mine..m").contains("classified"));
}

#[test]
fn late_request_of_dropped_and_recreated_user_is_rejected() {
    let sandbox = sandbox();
    let node = start(&sandbox);
    let pending = PendingRequest::begin(&node, "/query?u=guest&p=p", "q=SELECT+*+FROM+secret..m");
    run(
        &node,
        "DROP USER guest; CREATE USER guest WITH PASSWORD 'other' WITH ALL PRIVILEGES",
    );
    assert!(pending.finish().starts_with("HTTP/1.1 403"));
}

#[test]
fn late_request_cannot_bootstrap_second_admin() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let create = |name| format!("CREATE USER {name} WITH PASSWORD 'p' WITH ALL PRIVILEGES");
    let pending = PendingRequest::begin(
        &node,
        "/query",
        &format!("q={}", url_encode(&create("stranger"))),
    );
    node.client().run(&create("root"));
    assert!(
        pending
            .finish()
            .contains("an admin user was created after this request")
    );
    assert!(!run(&node, "SHOW USERS").contains("stranger"));
}

#[test]
fn queued_statement_is_denied_after_databases_are_swapped() {
    let sandbox = sandbox();
    let node = start(&sandbox);
    run(&node, "CREATE DATABASE large; GRANT READ ON large TO guest");
    // The result exceeds the socket buffers, so that the second statement waits for the client.
    let text = "x".repeat(20_000);
    for part in 0..4 {
        let lines = (part * 750..(part + 1) * 750).map(|time| format!("a v=\"{text}\" {time}\n"));
        assert_eq!(
            post(&node, "root", "/write?db=large", &String::from_iter(lines)).status,
            204
        );
    }
    let pending = ["SELECT v FROM m", "DELETE FROM m"].map(|second_statement| {
        let mut stream = TcpStream::connect(node.address()).unwrap();
        let statements = url_encode(&format!("SELECT v FROM large..a; {second_statement}"));
        write!(
            stream,
            "GET /query?db=mine&u=guest&p=p&q={statements} HTTP/1.0\r\n\r\n"
        )
        .unwrap();
        stream.read_exact(&mut [0; 1_000]).unwrap();
        stream
    });
    run(&node, SWAP_DATABASES);
    for stream in pending {
        let response = std::io::read_to_string(stream).unwrap();
        let end = &response[response.len() - 300..];
        assert!(end.contains("not authorized"), "{end}");
    }
    assert!(run(&node, "SELECT v FROM mine..m").contains("classified"));
}

#[test]
fn admin_may_drop_and_create_itself_in_one_request() {
    let sandbox = sandbox();
    let node = start(&sandbox);
    run(
        &node,
        "DROP USER root; CREATE USER root WITH PASSWORD 'p' WITH ALL PRIVILEGES",
    );
    assert!(run(&node, "SHOW USERS").contains("root"));
}

#[test]
fn drop_user_warns_about_stopped_continuous_queries() {
    let sandbox = sandbox();
    let node = start(&sandbox);
    let create = url_encode(
        "CREATE CONTINUOUS QUERY hourly ON mine BEGIN SELECT max(v) INTO o FROM m GROUP BY time(1h) END",
    );
    assert!(
        !post(&node, "guest", &format!("/query?q={create}"), "")
            .text()
            .contains("error")
    );
    assert!(!run(&node, "CREATE USER idle WITH PASSWORD 'p'; DROP USER idle").contains("warning"));
    let url = node.url().replace("//", "//root:p@");
    let output = sandbox
        .command(&["query", "--url", &url, "DROP USER guest"])
        .output()
        .unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(
        output.status.success() && stderr.contains("hourly ON mine"),
        "{stderr}"
    );
}

#[test]
fn continuous_query_of_dropped_user_must_be_dropped_before_it_is_recreated() {
    let sandbox = sandbox();
    let node = start(&sandbox);
    let create =
        "CREATE CONTINUOUS QUERY q ON mine BEGIN SELECT max(v) INTO o FROM m GROUP BY time(1h) END";
    let send = |user| post(&node, user, &format!("/query?q={}", url_encode(create)), "").text();
    assert!(!send("guest").contains("error"));
    run(&node, "DROP USER guest");
    assert!(send("root").contains("drop it first"));
    run(&node, &format!("DROP CONTINUOUS QUERY q ON mine; {create}"));
}

#[test]
fn dropped_admin_is_rejected_by_node_that_was_down() {
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set("auth", "enabled", "true");
    cluster.set("cluster", "secret", "\"what-all-three-share\"");
    for node in &mut cluster.nodes {
        node.start();
    }
    let send = |client: &Client, user: &str, statement: &str| {
        let target = format!("/query?u={user}&p=p&q={}", url_encode(statement));
        client.send("POST", &target, &[], "").unwrap()
    };
    let retry_until_ok = |client: &Client, user: &str, statement: &str| {
        wait::until(statement, || {
            (send(client, user, statement).status == 200).then_some(())
        });
    };
    retry_until_ok(
        cluster.client(0),
        "root",
        "CREATE USER root WITH PASSWORD 'p' WITH ALL PRIVILEGES",
    );
    retry_until_ok(
        cluster.client(0),
        "root",
        "CREATE USER former WITH PASSWORD 'p' WITH ALL PRIVILEGES",
    );
    retry_until_ok(cluster.client(2), "former", "SHOW USERS");
    cluster.nodes[2].kill();
    retry_until_ok(cluster.client(0), "root", "DROP USER former");
    cluster.nodes[2].start();
    let rejection = send(cluster.client(2), "former", "CREATE DATABASE back");
    assert_eq!(rejection.status, 401, "{}", rejection.text());
}
