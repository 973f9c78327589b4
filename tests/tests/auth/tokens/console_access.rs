//! What the console's sessions and the tokens of its displays reach, on every route of the route table.

use process_tests::{Client, Node, Reply, Sandbox};
use serde_json::{Value, json};

use super::rights::protected_routes;
use super::{Caller, OPERATOR, PASSWORD, on_bucket, secured, set_up, succeeded, text};

const CONSOLE: (&str, &str) = ("X-Hyperbytedb-Console", "1");

fn strict_sandbox() -> Sandbox {
    secured().with("statement_summary", "require_auth", "true")
}

fn send(client: &Client, method: &str, target: &str, headers: &[(&str, &str)]) -> Reply {
    client.send(method, target, headers, ()).unwrap()
}

fn sign_in(node: &Node, credentials: &str) -> Reply {
    let authorization = format!("Token {credentials}");
    let headers = [("Authorization", authorization.as_str()), CONSOLE];
    send(node.client(), "POST", "/api/v2/signin", &headers)
}

/// Returns the session's key.
fn open_session(node: &Node, credentials: &str) -> String {
    let reply = sign_in(node, credentials);
    assert_eq!((reply.status, reply.header("Set-Cookie")), (200, ""));
    text(&reply.json()["session"])
}

fn status_with_session(node: &Node, keys: &str, method: &str, target: &str) -> u16 {
    let authorization = format!("Session {keys}");
    let headers = [("Authorization", authorization.as_str()), CONSOLE];
    send(node.client(), method, target, &headers).status
}

fn with_parameters(path: &str) -> String {
    format!("{path}?db=first&bucket=first&measurement=m")
}

#[test]
fn ended_session_and_a_browsers_cookie_open_no_route() {
    let sandbox = strict_sandbox();
    let (node, operator) = set_up(&sandbox);
    let before_restart = open_session(&node, PASSWORD);
    drop(node);
    let node = sandbox.start();
    let operator = Caller::new(node.client(), &operator.token);

    for name in ["ann", "bob", "cat"] {
        let statement = format!("CREATE USER {name} WITH PASSWORD 'pw' WITH ALL PRIVILEGES");
        operator.run("", &statement);
    }
    let ended = ["ann:pw", "bob:pw", "cat:pw"].map(|credentials| open_session(&node, credentials));
    assert_eq!(
        status_with_session(&node, &ended[0], "POST", "/api/v2/signout"),
        204
    );
    operator.run(
        "",
        "SET PASSWORD FOR bob = 'new'; DROP USER cat; CREATE USER cat WITH PASSWORD 'pw' WITH ALL PRIVILEGES",
    );
    let ended = format!("{before_restart},{}", ended.join(","));

    let living = open_session(&node, PASSWORD);
    let cookie = format!("influxdb-oss-session={living}");
    for (method, path, _) in protected_routes() {
        let target = with_parameters(&path);
        assert_eq!(
            status_with_session(&node, &ended, &method, &target),
            401,
            "{method} {path}"
        );

        for browser_header in [("Origin", node.url()), ("Sec-Fetch-Site", "same-origin")] {
            let headers = [("Cookie", cookie.as_str()), browser_header, CONSOLE];
            let reply = send(node.client(), &method, &target, &headers);
            assert_eq!(reply.status, 401, "{method} {path} {browser_header:?}");
        }
        if !path.starts_with("/api/v2/") {
            let reply = send(node.client(), &method, &target, &[("Cookie", &cookie)]);
            assert_eq!(reply.status, 401, "{method} {path}");
        }
    }

    let all_keys = format!("{ended},{living}");
    assert_eq!(
        status_with_session(&node, &all_keys, "GET", "/api/v1/storage"),
        200
    );
}

#[test]
fn console_session_gets_the_status_of_its_password_on_every_route() {
    let sandbox = strict_sandbox();
    let (node, operator) = set_up(&sandbox);
    operator.run(
        "",
        "CREATE USER ann WITH PASSWORD 'pw'; GRANT ALL ON first TO ann",
    );
    let key = open_session(&node, "ann:pw");

    for change in ["GRANT ALL ON first TO ann", "REVOKE ALL ON first FROM ann"] {
        operator.run("", change);
        for (method, path, _) in protected_routes() {
            if ["/api/v2/signin", "/api/v2/signout"].contains(&path.as_str())
                || path.contains("password")
            {
                continue;
            }

            let target = with_parameters(&path);
            let headers = [("Authorization", "Token ann:pw"), CONSOLE];
            let with_password = send(node.client(), &method, &target, &headers).status;
            let with_session = status_with_session(&node, &key, &method, &target);
            assert_eq!(
                with_session, with_password,
                "{method} {path} after {change}"
            );
        }
    }
}

#[test]
fn console_gets_no_session_for_a_token_or_for_another_session() {
    let sandbox = secured();
    let (node, _) = set_up(&sandbox);
    let key = open_session(&node, PASSWORD);

    for token in [OPERATOR, &format!("root:{OPERATOR}")] {
        let reply = sign_in(&node, token);
        assert_eq!(
            (reply.json(), reply.header("Set-Cookie")),
            (json!({ "session": null }), ""),
            "{token}"
        );
    }
    assert_eq!(sign_in(&node, "root:wrong").status, 401);
    assert_eq!(
        status_with_session(&node, &key, "POST", "/api/v2/signin"),
        401
    );
}

#[test]
fn token_of_a_display_reads_only_its_dashboard_and_its_buckets() {
    let sandbox = strict_sandbox();
    let (_node, operator) = set_up(&sandbox);
    let bucket = text(&operator.get("buckets?name=first")["buckets"][0]["id"]);
    operator.create_bucket("secret-bucket");
    operator.write("first", "m v=1");
    operator.write("secret-bucket", "m secret-field=1");
    let [shown, other] = ["shown", "secret-dashboard"].map(|name| {
        text(&operator.expect(201, "POST", "dashboards", &json!({ "name": name }))["id"])
    });
    let on_dashboard =
        json!({ "action": "read", "resource": { "type": "dashboards", "id": shown } });
    let (display, token_path) = operator.create_token(&[on_dashboard, on_bucket("read", &bucket)]);

    for (method, path, is_for_admins) in protected_routes() {
        for database in ["first", "secret-bucket", "_dashboards"] {
            let target = format!("{path}?db={database}&bucket={database}&measurement=m");
            let reply = display.send(&method, &target, b"m v=2");
            // A list's links repeat the request's parameters.
            let answer = reply.text().replace("=secret-bucket", "");
            let context = format!("{method} {target}: {} {}", reply.status, reply.text());

            assert!(!is_for_admins || reply.status == 403, "{context}");
            assert!(
                ["GET", "HEAD"].contains(&method.as_str()) || reply.status >= 400,
                "{context}"
            );
            assert!(
                reply.status >= 400 || !answer.contains("secret-"),
                "{context}"
            );
        }
    }

    assert_eq!(
        display.get(&format!("dashboards/{shown}"))["canWrite"],
        false
    );
    display.run("first", "SELECT v FROM m");
    for (method, id) in [("GET", &other), ("PUT", &shown), ("DELETE", &shown)] {
        display.expect(401, method, &format!("dashboards/{id}"), &json!({}));
    }
    for (database, statement) in [
        ("secret-bucket", "SELECT * FROM m"),
        ("_dashboards", "SELECT * FROM /./"),
        ("first", "SELECT v INTO n FROM m"),
        ("first", "DELETE FROM m"),
    ] {
        assert!(
            !succeeded(&display.query(database, statement)),
            "{statement}"
        );
    }

    operator.delete(&token_path);
    display.expect(401, "GET", &format!("dashboards/{shown}"), &Value::Null);
}
