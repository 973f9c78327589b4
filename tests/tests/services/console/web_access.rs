//! Tests what requests from web pages, and read-only requests, are allowed to do. `console/tests/browser/origins.mjs`
//! tests the same in a real browser.

use process_tests::client::url_encode;
use process_tests::{Client, Reply, Sandbox};

const FOREIGN_ORIGIN: (&str, &str) = ("Origin", "https://foreign.example");
const CREATE_ADMIN: &str = "CREATE USER root WITH PASSWORD 'x' WITH ALL PRIVILEGES";

fn send(client: &Client, method: &str, target: &str, headers: &[(&str, &str)]) -> Reply {
    let reply = client.send(method, target, headers, "");
    reply.unwrap_or_else(|error| panic!("{method} {target}: {error}"))
}

#[test]
fn read_only_request_is_rejected_entirely_if_any_statement_makes_a_change() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", "m v=1 1");
    let query = |method, text: &str| {
        let target = format!("/query?db=d&read_only=true&q={}", url_encode(text));
        send(client, method, &target, &[])
    };
    for change in [
        "DROP DATABASE d",
        "DELETE FROM m",
        "DROP SERIES FROM m",
        "SELECT v INTO copy FROM m",
        "EXPLAIN ANALYZE SELECT v INTO copy FROM m",
        "KILL QUERY 1",
        "BACKFILL CONTINUOUS QUERY c ON d",
        "KILL BACKFILL c ON d",
        "ALTER MEASUREMENT m RENAME TO n",
        "CREATE USER u WITH PASSWORD 'hunter2'",
    ] {
        for method in ["GET", "POST"] {
            let reply = query(method, &format!("SELECT v::field / 2 FROM m; {change}"));
            let text = reply.text();
            assert_eq!(reply.status, 403, "{method} {change}: {text}");
            assert!(text.contains("read-only request: statement 2"), "{text}");
            assert!(!text.contains("hunter2"), "{text}");
        }
    }
    assert_eq!(client.rows("d", "SELECT v FROM m").len(), 1);
    assert_eq!(client.rows("d", "SHOW MEASUREMENTS"), [["m"]]);
    let reads = "SELECT v FROM m; SHOW USERS; EXPLAIN ANALYZE SELECT v FROM m";
    let reply = query("POST", reads);
    assert_eq!(reply.status, 200);
    assert!(!reply.text().contains("error"), "{}", reply.text());
}

#[test]
fn read_only_cannot_be_misspelt_or_overridden() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let form = [("Content-Type", "application/x-www-form-urlencoded")];
    for (in_url, in_form, status) in [
        ("read_only=1", "", 400),
        ("read_only=TRUE", "", 400),
        ("read_only", "", 400),
        ("", "read_only=yes", 400),
        ("", "read_only=true", 403),
        ("read_only=true", "read_only=false", 403),
        ("read_only=false&read_only=true&async=true", "", 403),
        ("read_only=false", "", 200),
    ] {
        assert!(node.client().rows("", "SHOW DATABASES").is_empty());
        let body = format!("q=CREATE+DATABASE+d&{in_form}");
        let target = format!("/query?{in_url}");
        let reply = node.client().send("POST", &target, &form, body);
        assert_eq!(reply.expect("a reply").status, status, "{in_url} {in_form}");
    }
}

#[test]
fn every_route_rejects_foreign_origin() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let manual = std::fs::read_to_string(process_tests::tests_path("../docs/reference/http.md"));
    let manual = manual.expect("the list of routes");
    let paths = manual.lines().filter_map(|line| line.strip_prefix("## "));
    let paths: Vec<String> = paths.map(|path| path.replace("{id}", "d")).collect();
    assert!(paths.len() > 30, "{paths:?}");
    for path in &paths {
        for method in ["GET", "POST", "OPTIONS"] {
            let reply = send(node.client(), method, path, &[FOREIGN_ORIGIN]);
            assert_eq!(reply.status, 403, "{method} {path}");
            assert!(reply.text().contains("server.allowed_origins"), "{path}");
            assert_eq!(reply.header("Access-Control-Allow-Origin"), "", "{path}");
        }
    }
}

#[test]
fn allowed_origins_accepts_list_or_string() {
    for (value, other_status) in [
        (r#"["https://foreign.example"]"#, 403),
        (r#""http://a.example, https://foreign.example""#, 403),
        (r#"["*"]"#, 204),
    ] {
        let sandbox = Sandbox::new().with("server", "allowed_origins", value);
        let node = sandbox.start();
        let reply = send(node.client(), "GET", "/ping", &[FOREIGN_ORIGIN]);
        assert_eq!(reply.status, 204, "{value}");
        assert_eq!(
            reply.header("Access-Control-Allow-Origin"),
            FOREIGN_ORIGIN.1
        );
        let other = [("Origin", "https://other.example")];
        let reply = send(node.client(), "GET", "/ping", &other);
        assert_eq!(reply.status, other_status, "{value}");
    }
    let invalid = Sandbox::new().with("server", "allowed_origins", r#"["foreign.example"]"#);
    assert!(invalid.run_until_exit().output.contains("is not an origin"));
}

#[test]
fn foreign_origin_needs_credentials_and_cannot_create_admin() {
    let mut sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    let status =
        |client: &Client, target: &str| send(client, "POST", target, &[FOREIGN_ORIGIN]).status;
    let create = format!("/query?q={}", url_encode(CREATE_ADMIN));
    assert_eq!(status(node.client(), &create), 403);
    node.client().run(CREATE_ADMIN);
    let as_admin = "/query?q=SHOW+DATABASES&u=root&p=x";
    assert_eq!(status(node.client(), "/query?q=SHOW+DATABASES"), 401);
    assert_eq!(status(node.client(), as_admin), 200);
    node.stop();

    sandbox.set("server", "allowed_origins", r#"["https://other.example"]"#);
    assert_eq!(status(sandbox.start().client(), as_admin), 403);
}

#[test]
fn browser_gets_no_challenge_and_its_remembered_password_changes_nothing() {
    /// `root:x`
    const PASSWORD: (&str, &str) = ("Authorization", "Basic cm9vdDp4");
    const BROWSER: (&str, &str) = ("User-Agent", "Mozilla/5.0 Gecko/20100101 Firefox/128.0");
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    let client = node.client();
    client.run(CREATE_ADMIN);
    let created = send(client, "POST", "/query?q=CREATE+DATABASE+d", &[PASSWORD]);
    assert_eq!(created.status, 200);

    let show = "/query?q=SHOW+DATABASES";
    for (header, has_challenge) in [(BROWSER, false), (("Sec-Fetch-Mode", "cors"), true)] {
        let reply = send(client, "GET", show, &[header]);
        assert_eq!(reply.status, 401);
        assert_eq!(
            reply.headers.contains_key("www-authenticate"),
            has_challenge
        );
    }

    let drop = "/query?q=DROP+DATABASE+d";
    assert_eq!(send(client, "GET", drop, &[PASSWORD, BROWSER]).status, 403);
    for target in [
        drop,
        "/write?db=d",
        "/api/v2/delete?bucket=d",
        "/api/v1/compact",
    ] {
        let reply = send(client, "POST", target, &[PASSWORD, FOREIGN_ORIGIN]);
        assert_eq!(reply.status, 403, "{target}");
        assert!(reply.text().contains(FOREIGN_ORIGIN.1), "{}", reply.text());
    }

    // As Grafana's "Browser" access does.
    for method in ["GET", "POST"] {
        let reply = send(client, method, show, &[PASSWORD, FOREIGN_ORIGIN]);
        assert!(reply.text().contains(r#"["d"]"#), "{}", reply.text());
    }
}

#[test]
fn open_node_on_loopback_refuses_a_page_of_the_local_network() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    for (origin, status) in [("http://10.0.0.9", 403), ("http://localhost:3000", 200)] {
        let target = "/query?q=CREATE+DATABASE+d";
        let reply = send(node.client(), "POST", target, &[("Origin", origin)]);
        assert_eq!(reply.status, status, "{origin}");
    }
}

#[test]
fn cookie_of_a_session_does_not_sign_the_console_in() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    let client = node.client();
    client.run(CREATE_ADMIN);
    let password = ("Authorization", "Basic cm9vdDp4");
    let signed_in = send(client, "POST", "/api/v2/signin", &[password]);
    let set_cookie = signed_in.headers["set-cookie"].to_str().unwrap();
    let cookie = ("Cookie", set_cookie.split(';').next().unwrap());

    let console = ("X-Hyperbytedb-Console", "1");
    let statuses = [&[cookie][..], &[cookie, console]]
        .map(|headers| send(client, "GET", "/api/v2/authorizations", headers).status);

    assert_eq!(statuses, [200, 401]);
}
