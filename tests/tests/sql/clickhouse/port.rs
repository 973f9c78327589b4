//! The ClickHouse port has the protections of the main port, and none of its routes. No test here needs the engine.

use std::net::TcpListener;

use process_tests::raw::RawConnection;
use process_tests::{Reply, Sandbox, wait};

use super::{
    ADMIN, ClickHouseNode, LISTEN_MESSAGE, READER, assert_exception, assert_result, sandbox,
};

/// The one statement that the node answers by itself.
fn greet(node: &ClickHouseNode, parameters: &str, headers: &[(&str, &str)]) -> Reply {
    let target = format!("/?default_format=Native&client_protocol_version=54460&{parameters}");
    node.post(
        &target,
        headers,
        "SELECT displayName(), version(), revision(), timezone()",
    )
}

/// Sends bytes and expects an exception.
#[track_caller]
fn assert_raw_exception(node: &ClickHouseNode, request: &str, status: u16, code: u32) {
    let mut connection = RawConnection::connect(node.address()).unwrap();
    connection.send(request.as_bytes()).unwrap();
    let reply = connection.read_reply().unwrap();
    assert_eq!(reply.status, status, "{reply:?}");
    assert_eq!(
        reply.header("x-clickhouse-exception-code"),
        code.to_string()
    );
    assert!(
        reply
            .body
            .starts_with(&format!("Code: {code}. DB::Exception: ")),
        "{reply:?}"
    );
}

#[test]
fn port_is_closed_by_default_and_a_used_address_names_its_key() {
    let default = Sandbox::new();
    let _node = default.start();
    assert!(!default.log().contains(LISTEN_MESSAGE));

    let occupant = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("\"{}\"", occupant.local_addr().unwrap());
    let exit = Sandbox::new()
        .with("sql", "clickhouse_bind_address", &address)
        .run_until_exit();
    assert!(!exit.status.success());
    assert!(
        exit.output.contains("sql.clickhouse_bind_address"),
        "{}",
        exit.output
    );
}

#[test]
fn neither_port_serves_the_routes_of_the_other() {
    let node = ClickHouseNode::start(sandbox().with("server", "max_connections", "80"));
    for target in ["/", "/ping", "/ping?verbose=true", "/?database=d"] {
        assert_result(&node.clickhouse.get(target), "Ok.\n");
    }
    assert_eq!(
        node.clickhouse
            .send("HEAD", "/ping", &[], ())
            .unwrap()
            .status,
        200
    );
    for path in [
        "/query",
        "/write",
        "/api/v1/sql",
        "/api/v1/backup",
        "/metrics",
        "/health",
        "/console/",
    ] {
        let target = format!("{path}?q=CREATE+DATABASE+d&query=SELECT+1");
        assert_exception(&node.clickhouse.get(&target), 404, 48, "main port");
        assert_exception(&node.post(&target, &[], ""), 404, 48, "main port");
    }
    assert_exception(
        &node.clickhouse.send("PUT", "/", &[], "SELECT 1").unwrap(),
        405,
        48,
        "Not Allowed",
    );

    let main = node.node.client();
    assert_eq!(main.get("/ping").status, 204);
    assert_eq!(main.get("/?query=SELECT+1").status, 404);
    assert_eq!(main.send("POST", "/", &[], "SELECT 1").unwrap().status, 405);
    assert!(main.rows("", "SHOW DATABASES").is_empty());

    assert_eq!(
        greet(&node, "user=anyone&password=anything", &[]).status,
        200
    );
    let metrics = main.get("/metrics").text();
    let has_line = |line: &str| metrics.lines().any(|found| found == line);
    assert!(
        has_line(
            r#"hyperbytedb_http_requests_total{route="/api/v1/sql",method="POST",status="2xx"} 1"#
        ) && has_line("hyperbytedb_http_connections_limit 80"),
        "{metrics}"
    );
}

#[test]
fn credentials_are_checked_before_the_body_and_never_logged() {
    let without_admin = ClickHouseNode::start(sandbox().with("auth", "enabled", "true"));
    assert_exception(&greet(&without_admin, "", &[]), 403, 497, "admin");
    assert_exception(&without_admin.post("/", &[], "SELECT 1"), 403, 497, "admin");

    let node = ClickHouseNode::with_users(sandbox().with("logging", "level", "\"trace\""));
    let basic = [("Authorization", "Basic cmVhZGVyOnJlYWRlci1zZWNyZXQ=")];
    assert_eq!(greet(&node, "", &basic).status, 200);
    assert_eq!(greet(&node, "", &READER).status, 200);
    assert_eq!(
        greet(&node, "user=reader&password=reader-secret", &[]).status,
        200
    );
    assert_result(&node.clickhouse.get("/ping"), "Ok.\n");
    for parameters in [
        "",
        ADMIN,
        "user=reader",
        "user=reader&password=wrong-secret&compress=1",
    ] {
        assert_exception(&greet(&node, parameters, &[]), 401, 516, "");
    }
    let head_only =
        "POST / HTTP/1.1\r\nHost: test\r\nExpect: 100-continue\r\nContent-Length: 8\r\n\r\n";
    assert_raw_exception(&node, head_only, 401, 516);
    let log = node.sandbox.log();
    assert!(log.contains("request completed"));
    assert!(!log.contains("reader-secret") && !log.contains("wrong-secret"));
}

#[test]
fn foreign_and_rebound_pages_are_refused() {
    let node = ClickHouseNode::start(sandbox());
    let foreign = [("Origin", "http://foreign.test")];
    let reply = greet(&node, "", &foreign);
    assert_exception(&reply, 403, 497, "server.allowed_origins");
    assert_eq!(reply.header("Access-Control-Allow-Origin"), "");
    assert_eq!(
        node.clickhouse
            .send("OPTIONS", "/", &foreign, ())
            .unwrap()
            .status,
        403
    );
    let rebound = "GET /?query=SELECT+1 HTTP/1.1\r\nHost: rebound.test:8123\r\nUser-Agent: Mozilla/5.0\r\n\r\n";
    assert_raw_exception(&node, rebound, 403, 497);

    let local = [("Origin", "http://localhost:3000")];
    for reply in [
        greet(&node, "", &local),
        node.clickhouse.send("OPTIONS", "/", &local, ()).unwrap(),
    ] {
        assert_eq!(
            (reply.status, reply.header("Access-Control-Allow-Origin")),
            (200, local[0].1)
        );
    }
}

#[test]
fn limits_on_heads_and_bodies_apply() {
    let node = ClickHouseNode::start(sandbox().with("server", "max_body_size_bytes", "2000"));
    let body = format!("SELECT '{}'", "x".repeat(2000));
    for headers in [&[][..], &[("X-Hyperbytedb-Replicated", "true")]] {
        assert_exception(&node.post("/", headers, &body), 413, 290, "Too Large");
    }
    assert_raw_exception(&node, "POST / HTTP/1.1\r\nno colon\r\n\r\n", 400, 36);
}

#[test]
fn rate_limit_is_shared_with_the_main_port_and_spares_ping() {
    let sandbox = sandbox().with("rate_limit", "enabled", "true");
    let node = ClickHouseNode::start(sandbox.with("rate_limit", "max_requests_per_second", "1"));
    // The ClickHouse port gets at most one request per second, so a limit of its own would refuse none.
    let refused = wait::until("a refusal", || {
        let is_accepted = node.node.client().get("/query?q=SHOW+DATABASES").status == 200;
        is_accepted
            .then(|| greet(&node, "", &[]))
            .filter(|reply| reply.status != 200)
    });
    assert_exception(&refused, 503, 202, "rate_limit.max_requests_per_second");
    assert_eq!(refused.header("Retry-After"), "1");
    assert_result(&node.clickhouse.get("/ping"), "Ok.\n");
}
