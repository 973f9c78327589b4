//! Request heads (request line and headers) as hand-written clients send them, and requests that are rejected before
//! their body is read.

use std::io::Write;
use std::time::Duration;

use process_tests::raw::{RawConnection, RawReply};
use process_tests::{Node, Sandbox, wait};
use serde_json::{Value, json};

/// Sends bytes over a new connection and reads the first response.
fn exchange(node: &Node, bytes: &[u8]) -> RawReply {
    let mut connection = RawConnection::connect(node.address()).expect("a connection");
    connection.send(bytes).expect("a server that reads");
    connection.read_reply().expect("a response")
}

fn get_request(target: &[u8]) -> Vec<u8> {
    [b"GET ", target, b" HTTP/1.1\r\nHost: test\r\n\r\n"].concat()
}

/// Checks that a rejection is JSON with the usual headers.
fn assert_rejection(reply: &RawReply, status: u16, context: &str) {
    assert_eq!(reply.status, status, "{context}: {reply:?}");
    let body: Value = serde_json::from_str(&reply.body)
        .unwrap_or_else(|error| panic!("{context}: {error}: {reply:?}"));
    assert!(body["error"].is_string(), "{context}: {reply:?}");
    assert_eq!(
        reply.header("content-type"),
        "application/json",
        "{context}"
    );
    assert!(
        !reply.header("request-id").is_empty(),
        "{context}: {reply:?}"
    );
    assert!(
        reply.header("x-influxdb-version").starts_with("1."),
        "{context}: {reply:?}"
    );
}

/// InfluxDB 1.6.7 returns the same points for these requests, except for those with unencoded spaces.
#[test]
fn unencoded_urls_are_accepted() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    node.client()
        .write("db", "m,h=a v=1 1\nm#1 v=4 4\nt\u{e4},h=b v=5 5");
    let rows = |target: &[u8]| {
        let reply = exchange(&node, &get_request(target));
        let url = String::from_utf8_lossy(target);
        assert_eq!(reply.status, 200, "{url}: {reply:?}");
        let document: Value = serde_json::from_str(&reply.body).expect("JSON");
        document["results"][0]["series"][0]["values"].clone()
    };
    let cases: [(&[u8], Value); 8] = [
        (
            br#"/query?db=db&epoch=ns&q=SELECT+"v"+FROM+"m"+WHERE+v<5+AND+v>0"#,
            json!([[1, 1]]),
        ),
        (
            br#"/query?db=db&epoch=ns&q=SELECT "v" FROM "m" WHERE v < 5"#,
            json!([[1, 1]]),
        ),
        (
            br#"/query?db=db&epoch=ns&q=SELECT+v+FROM+"m#1""#,
            json!([[4, 4]]),
        ),
        (
            "/query?db=db&epoch=ns&q=SELECT+v+FROM+\"t\u{e4}\"".as_bytes(),
            json!([[5, 5]]),
        ),
        (
            br#"/query?db=db&epoch=ns&params={"h":"a"}&q=SELECT+v+FROM+m+WHERE+h=$h"#,
            json!([[1, 1]]),
        ),
        (
            br"/query?db=db&epoch=ns&q=SELECT+v+FROM+m+WHERE+h=~/^(a|b)$/",
            json!([[1, 1]]),
        ),
        (
            br"/query?db=db&epoch=ns&q=SELECT+v+FROM+m+WHERE+h='`{}[]|\\'",
            Value::Null,
        ),
        (
            b"/query?db=db&epoch=ns&q=SELECT+v+FROM+m+WHERE+h='\xff'",
            Value::Null,
        ),
    ];
    for (target, expected) in cases {
        assert_eq!(
            rows(target),
            expected,
            "{}",
            String::from_utf8_lossy(target)
        );
    }
    // Writes have parameters, too.
    let body = "m v=9 9";
    let head = "POST /write?db=db&precision=ns&note=<\"|^> HTTP/1.1\r\nHost: x";
    let write = format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    assert_eq!(exchange(&node, write.as_bytes()).status, 204);
    node.stop();
}

#[test]
fn request_head_size_is_limited() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    node.client().write("db", "m v=1 1");
    let mut connection = RawConnection::connect(node.address()).unwrap();
    // The parameters after the long one must be read, too.
    for length in [60_000, 65_500, 66_000, 100_000, 130_000] {
        let filler = "x".repeat(length);
        let target = format!("/query?a={filler}&db=db&epoch=ns&q=SELECT+v+FROM+m+WHERE+v<2");
        let request = get_request(target.as_bytes());
        connection.send(&request).unwrap();
        let reply = connection.read_reply().unwrap();
        assert_eq!(reply.status, 200, "{length}: {reply:?}");
        assert!(reply.body.contains("[[1,1]]"), "{length}: {}", reply.body);
        // The next request on the connection must not be mistaken for part of the long one.
        let next = connection
            .request("GET", "/query?q=SHOW+DATABASES", "")
            .unwrap();
        assert!(next.body.contains("databases"), "{length}: {}", next.body);
    }
    let long_query = "x".repeat(140_000);
    let rejection = exchange(
        &node,
        &get_request(format!("/query?q={long_query}").as_bytes()),
    );
    assert_rejection(&rejection, 431, "a head of 140,000 bytes");
    let path = "x".repeat(70_000);
    let rejection = exchange(&node, &get_request(format!("/{path}").as_bytes()));
    assert_rejection(&rejection, 414, "a path of 70,000 bytes");
    let headers: String = (0..101).map(|n| format!("A{n}: b\r\n")).collect();
    let head = format!("GET /ping HTTP/1.1\r\n{headers}\r\n");
    assert_rejection(&exchange(&node, head.as_bytes()), 431, "101 headers");
    node.stop();
}

/// Credentials and queries are found in long URLs as well as in short ones.
#[test]
fn credentials_in_long_url_are_checked() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    node.client()
        .run("CREATE USER admin WITH PASSWORD 'secret' WITH ALL PRIVILEGES");
    let filler = "x".repeat(80_000);
    let target = format!("/query?a={filler}&u=admin&p=secret&q=SHOW+DATABASES");
    assert_eq!(exchange(&node, &get_request(target.as_bytes())).status, 200);
    let target = format!("/query?a={filler}&u=admin&p=wrong&q=SHOW+DATABASES");
    assert_eq!(exchange(&node, &get_request(target.as_bytes())).status, 401);
    node.stop();
}

/// The server rejects any request that two HTTP parsers could interpret differently, and reads nothing more from that
/// connection.
#[test]
fn ambiguous_request_closes_connection() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let smuggled =
        "POST /query?q=CREATE+DATABASE+smuggled HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n";
    for headers in [
        "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n",
        "Content-Length: 5\r\nContent-Length: 0\r\n",
        "Content-Length: 0\r\n Transfer-Encoding: chunked\r\n",
        "Content-Length : 0\r\n",
        "Transfer-Encoding: gzip, chunked\r\n",
        "Transfer-Encoding: x\r\n",
        "Content-Length: 0\nTransfer-Encoding: chunked\r\n",
        "Content-Length: 0\rTransfer-Encoding: chunked\r\n",
        "Content-Length: -1\r\n",
    ] {
        let request =
            format!("POST /write?db=db HTTP/1.1\r\nHost: x\r\n{headers}\r\n0\r\n\r\n{smuggled}");
        let mut connection = RawConnection::connect(node.address()).unwrap();
        connection.send(request.as_bytes()).unwrap();
        let reply = connection.read_reply().unwrap();
        assert_rejection(&reply, 400, headers);
        assert_eq!(reply.header("connection"), "close", "{headers}");
        assert_eq!(connection.read_to_end().unwrap(), "", "{headers}");
    }
    for line in [
        "GET /ping",
        "GET /a b HTTP/1.1",
        "GET /?a\u{1} HTTP/1.1",
        "nonsense",
        "GET /ping HTTP/1.1\rHost: x",
    ] {
        let reply = exchange(&node, format!("{line}\r\n\r\n").as_bytes());
        assert_rejection(&reply, 400, line);
    }
    assert_rejection(&exchange(&node, b"GET / HTTP/3.0\r\n\r\n"), 505, "HTTP/3.0");
    // A chunked body that becomes invalid is reported, too.
    let broken = "POST /write?db=db HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nabcdeX";
    let mut connection = RawConnection::connect(node.address()).unwrap();
    connection
        .send(format!("{broken}{smuggled}").as_bytes())
        .unwrap();
    assert_rejection(&connection.read_reply().unwrap(), 400, broken);
    assert_eq!(connection.read_to_end().unwrap(), "");
    let databases = node.client().rows("", "SHOW DATABASES");
    assert_eq!(databases, [[json!("db")]]);
    node.stop();
}

/// Responses to earlier pipelined requests are still sent when a later request head is rejected.
#[test]
fn earlier_pipelined_request_is_answered_before_bad_head_is_rejected() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let mut connection = RawConnection::connect(node.address()).unwrap();
    let requests =
        "GET /query?q=SHOW+DATABASES HTTP/1.1\r\n\r\nGET /ping HTTP/1.1\r\nA : b\r\n\r\n";
    connection.send(requests.as_bytes()).unwrap();
    assert_eq!(connection.read_reply().unwrap().status, 200);
    assert_rejection(&connection.read_reply().unwrap(), 400, "the second");
    assert_eq!(connection.read_to_end().unwrap(), "");
    node.stop();
}

#[test]
fn incomplete_head_times_out_with_408() {
    let sandbox = Sandbox::new().with("server", "header_timeout_secs", "1");
    let node = sandbox.start();
    let mut connection = RawConnection::connect(node.address()).unwrap();
    connection.send(b"POST /write HTTP/1.1\r\nHo").unwrap();
    assert_rejection(&connection.read_reply().unwrap(), 408, "half a head");
    assert_eq!(connection.read_to_end().unwrap(), "");
    node.stop();
}

/// Reads the gauge of the memory used by request bodies.
fn body_bytes(node: &Node) -> f64 {
    let metrics = node.client().get("/metrics").text();
    let line = metrics
        .lines()
        .find(|line| line.starts_with("hyperbytedb_http_body_bytes "));
    let value = line.and_then(|line| line.split(' ').nth(1)?.parse().ok());
    value.expect("the gauge")
}

#[test]
fn unauthorized_write_is_rejected_before_body() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    node.client()
        .run("CREATE USER admin WITH PASSWORD 'secret' WITH ALL PRIVILEGES");
    let admin = "u=admin&p=secret";
    let setup =
        "CREATE DATABASE db; CREATE USER reader WITH PASSWORD 'r'; GRANT READ ON db TO reader";
    let target = format!(
        "/query?{admin}&q={}",
        process_tests::client::url_encode(setup)
    );
    let mut connection = RawConnection::connect(node.address()).unwrap();
    assert_eq!(connection.request("POST", &target, "").unwrap().status, 200);
    for (target, status) in [
        ("/write?db=db".to_string(), 401),
        ("/write?db=db&u=admin&p=wrong".to_string(), 401),
        ("/write?db=db&u=reader&p=r".to_string(), 403),
        ("/api/v2/write?bucket=db&u=reader&p=r".to_string(), 403),
        ("/api/v1/prom/write?db=db&u=reader&p=r".to_string(), 403),
        ("/query".to_string(), 401),
        (format!("/write?db=nodb&{admin}"), 404),
        (format!("/write?{admin}"), 400),
        (format!("/write?db=db&consistency=x&{admin}"), 400),
        (format!("/api/v2/write?bucket=db&precision=x&{admin}"), 400),
        (format!("/nowhere?{admin}"), 404),
    ] {
        let mut connection = RawConnection::connect(node.address()).unwrap();
        let mut sender = connection.sender();
        // Send only half of the body now, and the rest after the response.
        let head = format!("POST {target} HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n");
        sender.write_all(head.as_bytes()).unwrap();
        sender.write_all(&[b'x'; 500_000]).unwrap();
        let reply = connection.read_reply().unwrap();
        assert_eq!(reply.status, status, "{target}: {reply:?}");
        assert_eq!(body_bytes(&node), 0.0, "{target}");
        // If the client sends the body anyway, the connection remains usable.
        sender.write_all(&[b'x'; 500_000]).unwrap();
        assert_eq!(
            connection.request("GET", "/ping", "").unwrap().status,
            204,
            "{target}"
        );
    }
    // Form parameters are in the body.
    let form = "POST /query?u=admin&p=secret HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: 16\r\n\r\nq=SHOW+DATABASES";
    let reply = exchange(&node, form.as_bytes());
    assert!(reply.body.contains("\"db\""), "{reply:?}");
    node.stop();
}

/// The server rejects the request without asking for its body. It then closes the connection, because the client may
/// send the body anyway.
#[test]
fn rejected_request_gets_no_100_continue() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    for (target, length, status) in [
        ("/write?db=nodb", 10, 404),
        ("/write", 10, 400),
        ("/api/v2/write?bucket=db&precision=x", 10, 400),
        ("/api/v2/write?bucket=nodb", 10, 404),
        ("/api/v2/delete?bucket=nodb", 10, 404),
        ("/api/v1/prom/write?db=nodb", 10, 404),
        ("/nowhere", 10, 404),
        ("/ping", 10, 405),
        ("/write?db=db", 100_000_000, 413),
    ] {
        let request = format!(
            "POST {target} HTTP/1.1\r\nHost: x\r\nContent-Length: {length}\r\nExpect: 100-continue\r\n\r\n"
        );
        let mut connection = RawConnection::connect(node.address()).unwrap();
        connection.send(request.as_bytes()).unwrap();
        let reply = connection.read_reply().unwrap();
        assert_eq!(reply.status, status, "{target}: {reply:?}");
        assert_eq!(reply.header("connection"), "close", "{target}");
        assert_eq!(connection.read_to_end().unwrap(), "", "{target}");
    }
    // A valid request gets 100 Continue.
    let mut connection = RawConnection::connect(node.address()).unwrap();
    let head = "POST /write?db=db HTTP/1.1\r\nHost: x\r\nContent-Length: 7\r\nExpect: 100-continue\r\n\r\n";
    connection.send(head.as_bytes()).unwrap();
    assert_eq!(connection.read_reply().unwrap().status, 100);
    connection.send(b"m v=1 1").unwrap();
    assert_eq!(connection.read_reply().unwrap().status, 204);
    assert_eq!(connection.request("GET", "/ping", "").unwrap().status, 204);
    node.stop();
}

/// The body of a rejected request is drained, subject to the body timeout rather than the idle timeout.
#[test]
fn stalled_body_of_rejected_request_closes_connection() {
    let sandbox = Sandbox::new().with("server", "body_timeout_secs", "1");
    let node = sandbox.start();
    let mut connection = RawConnection::connect(node.address()).unwrap();
    let head = "POST /write?db=nodb HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\n\r\nm v";
    connection.send(head.as_bytes()).unwrap();
    assert_eq!(connection.read_reply().unwrap().status, 404);
    wait::until_within("the end of the connection", Duration::from_secs(30), || {
        connection.read_to_end().ok()
    });
    node.stop();
}

#[test]
fn ping_reports_a_version_of_2x_only_to_a_token_or_a_session() {
    const TOKEN: (&str, &str) = ("Authorization", "Token any");
    const COOKIE: (&str, &str) = ("Cookie", "influxdb-oss-session=any");
    const BASIC: (&str, &str) = ("Authorization", "Basic YTpi");
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    node.client()
        .run("CREATE USER a WITH PASSWORD 'b' WITH ALL PRIVILEGES");

    for (target, headers, prefix) in [
        ("/ping", &[TOKEN][..], "v2."),
        ("/ping", &[COOKIE], "v2."),
        ("/ping", &[], "1."),
        ("/ping", &[("Authorization", "Token a:b")], "1."),
        ("/ping", &[("Authorization", "Bearer any")], "1."),
        ("/ping", &[BASIC, COOKIE], "1."),
        ("/ping?u=a&p=b", &[TOKEN], "1."),
        ("/health", &[TOKEN], "1."),
        ("/api/v2/buckets", &[TOKEN], "1."),
    ] {
        let reply = node.client().send("GET", target, headers, ()).unwrap();
        let version = reply.header("x-influxdb-version");
        assert!(
            version.starts_with(prefix),
            "{target} {headers:?}: {version}"
        );
    }

    let verbose = node
        .client()
        .send("GET", "/ping?verbose=true", &[TOKEN], ())
        .unwrap();
    assert_eq!(
        verbose.json()["version"],
        verbose.header("x-influxdb-version")
    );
}

#[test]
fn node_with_report_v2_version_reports_1x_only_to_a_password() {
    let sandbox = Sandbox::new().with("server", "report_v2_version", "true");
    let node = sandbox.start();

    for (parameters, authorization, prefix) in [
        ("", None, "v2."),
        ("u=&p=", None, "v2."),
        ("", Some("Token any"), "v2."),
        ("", Some("Bearer any"), "v2."),
        ("", Some("Token a:b"), "1."),
        ("", Some("Basic YTpi"), "1."),
        ("u=a&p=b", None, "1."),
    ] {
        let headers = Vec::from_iter(authorization.map(|value| ("Authorization", value)));
        for path in ["/", "/ping", "/health", "/query", "/unknown"] {
            let target = format!("{path}?verbose=true&{parameters}");
            let reply = node.client().send("GET", &target, &headers, ()).unwrap();

            let version = reply.header("x-influxdb-version");
            assert!(
                version.starts_with(prefix),
                "{target} {headers:?}: {version}"
            );
            if matches!(path, "/ping" | "/health") {
                assert_eq!(reply.json()["version"], version, "{target} {headers:?}");
            }
        }
    }
}
