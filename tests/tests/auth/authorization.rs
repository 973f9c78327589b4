//! Authentication and authorization of the real binary, for each route and user.

use process_tests::https::{CertificateAuthority, FASTEST_KEY_KIND, HttpsClient};
use process_tests::node::quote_path;
use process_tests::{Client, Sandbox, wait};
use serde_json::Value;

/// The test users, with the statements that grant their privileges.
const USERS: [(&str, &str); 5] = [
    ("nobody", ""),
    ("reader", "GRANT READ ON db TO reader"),
    ("writer", "GRANT WRITE ON db TO writer"),
    ("both", "GRANT ALL ON db TO both"),
    ("admin", ""),
];
/// The first two indexes into the statuses of a [`ROUTE_CASES`] entry. The statuses for the test users follow.
const ANONYMOUS: usize = 0;
const WRONG_PASSWORD: usize = 1;

/// Method, target, body and expected statuses. The statuses are, in order, for no credentials, a wrong password, and
/// the users `nobody`, `reader`, `writer`, `both` and `admin`.
type RouteCase = (&'static str, &'static str, &'static str, [u16; 7]);

const ROUTE_CASES: &[RouteCase] = &[
    ("GET", "/ping", "", [204; 7]),
    ("GET", "/health", "", [200; 7]),
    ("GET", "/ready", "", [200; 7]),
    ("GET", "/status", "", [204; 7]),
    ("OPTIONS", "/query", "", [200; 7]),
    ("GET", "/nowhere", "", [401, 401, 404, 404, 404, 404, 404]),
    ("GET", "/query", "", [401, 401, 400, 400, 400, 400, 400]),
    (
        "GET",
        "/api/v1/session",
        "",
        [401, 401, 200, 200, 200, 200, 200],
    ),
    (
        "GET",
        "/api/v1/correct?db=db",
        "",
        [401, 401, 403, 403, 403, 403, 200],
    ),
    (
        "POST",
        "/api/v1/correct?db=db&rp=autogen",
        r#"{"series": [], "changes": []}"#,
        [401, 401, 403, 403, 403, 403, 200],
    ),
    (
        "POST",
        "/api/v1/merge?db=db&rp=autogen&apply=true",
        "",
        [401, 401, 403, 403, 403, 403, 200],
    ),
    (
        "GET",
        "/debug/vars",
        "",
        [401, 401, 403, 403, 403, 403, 200],
    ),
    (
        "POST",
        "/write?db=db",
        "m v=1 1",
        [401, 401, 403, 403, 204, 204, 204],
    ),
    (
        "POST",
        "/write?db=other",
        "m v=1 1",
        [401, 401, 403, 403, 403, 403, 204],
    ),
    (
        "POST",
        "/write?db=none",
        "m v=1 1",
        [401, 401, 403, 403, 403, 403, 404],
    ),
    (
        "POST",
        "/api/v2/write?bucket=db",
        "m v=1 1",
        [401, 401, 403, 403, 204, 204, 204],
    ),
    (
        "POST",
        "/api/v2/delete?bucket=db",
        DELETE_BODY,
        [401, 401, 403, 403, 403, 200, 200],
    ),
    (
        "POST",
        "/api/v2/query",
        r#"{"query": "from(bucket: \"db\") |> range(start: -1h)"}"#,
        [401, 401, 404, 200, 404, 200, 200],
    ),
    (
        "GET",
        "/api/v2/buckets",
        "",
        [401, 401, 200, 200, 200, 200, 200],
    ),
    (
        "POST",
        "/api/v2/buckets",
        "{\"name\": \"db/autogen\"}",
        [401, 401, 403, 403, 403, 403, 201],
    ),
    (
        "GET",
        "/api/v2/buckets/db%2Fautogen",
        "",
        [401, 401, 403, 200, 403, 200, 200],
    ),
    (
        "PATCH",
        "/api/v2/buckets/db%2Fautogen",
        "{}",
        [401, 401, 403, 403, 403, 403, 200],
    ),
    (
        "POST",
        "/api/v1/prom/write?db=db",
        "?",
        [401, 401, 403, 403, 415, 415, 415],
    ),
    (
        "POST",
        "/api/v3/write_lp?db=db",
        "m v=1 1",
        [401, 401, 403, 403, 204, 204, 204],
    ),
    (
        "POST",
        "/api/v1/prom/read?db=db",
        "?",
        [401, 401, 403, 400, 403, 400, 400],
    ),
    (
        "GET",
        "/prometheus/db/api/v1/query?query=1",
        "",
        [401, 401, 403, 200, 403, 200, 200],
    ),
    (
        "GET",
        "/prometheus/db/autogen/api/v1/labels",
        "",
        [401, 401, 403, 200, 403, 200, 200],
    ),
    (
        "POST",
        "/prometheus/db/api/v1/write",
        "?",
        [401, 401, 403, 403, 415, 415, 415],
    ),
    (
        "POST",
        "/api/v1/warnings?q=DROP+DATABASE+db",
        "",
        [401, 401, 403, 403, 403, 403, 200],
    ),
];
const DELETE_BODY: &str =
    r#"{"start":"1970-01-01T00:00:00Z","stop":"1970-01-01T00:00:01Z","predicate":""}"#;

/// Statements on the database `db`, and the initials of the users who may execute them.
const STATEMENTS: &[(&str, &str)] = &[
    ("SHOW DATABASES", "nrwba"),
    ("SELECT v FROM m", "rba"),
    ("SELECT v FROM other..m", "a"),
    (
        "SELECT v FROM (SELECT v FROM (SELECT v FROM other..m))",
        "a",
    ),
    ("SELECT v FROM m, (SELECT v FROM other..m)", "a"),
    ("SELECT v INTO n FROM m", "ba"),
    ("SELECT v INTO other..n FROM m", "a"),
    ("EXPLAIN SELECT v FROM m", "rba"),
    ("EXPLAIN ANALYZE SELECT v FROM other..m", "a"),
    ("SHOW MEASUREMENTS", "rba"),
    ("SHOW MEASUREMENTS ON other", "a"),
    ("SHOW SERIES", "rba"),
    ("SHOW TAG KEYS", "rba"),
    ("SHOW TAG VALUES WITH KEY = k", "rba"),
    ("SHOW FIELD KEYS", "rba"),
    ("SHOW SERIES EXACT CARDINALITY", "rba"),
    ("SHOW RETENTION POLICIES", "rba"),
    ("SHOW RETENTION POLICIES ON other", "a"),
    ("ALTER MEASUREMENT n DROP FIELD v", "ba"),
    ("ALTER MEASUREMENT n ON other DROP FIELD v", "a"),
    ("ALTER MEASUREMENT none ALTER FIELD v TYPE float", "ba"),
    ("ALTER MEASUREMENT none RENAME TO new", "ba"),
    ("ALTER DATABASE db RENAME TO db", "a"),
    ("SHOW CONTINUOUS QUERIES", "rba"),
    ("SHOW QUERIES", "rba"),
    ("DELETE FROM m WHERE time < 0", "ba"),
    ("DROP SERIES FROM nosuch", "wba"),
    ("DROP MEASUREMENT nosuch", "a"),
    ("SHOW USERS", "a"),
    ("SHOW GRANTS FOR reader", "a"),
    ("SHOW STATS", "a"),
    ("SHOW DIAGNOSTICS", "a"),
    ("SHOW SHARDS", "a"),
    ("SHOW SUBSCRIPTIONS", "a"),
    ("KILL QUERY 99999", "a"),
    ("CREATE DATABASE db", "a"),
    (
        "CREATE RETENTION POLICY rp ON db DURATION 2h REPLICATION 1",
        "a",
    ),
    ("ALTER RETENTION POLICY rp ON db DURATION 3h", "a"),
    ("DROP RETENTION POLICY rp ON db", "a"),
    ("CREATE USER x WITH PASSWORD 'sesame'", "a"),
    ("SET PASSWORD FOR x = 'sesame'", "a"),
    ("GRANT READ ON db TO x", "a"),
    ("REVOKE READ ON db FROM x", "a"),
    ("GRANT ALL PRIVILEGES TO x", "a"),
    ("REVOKE ALL PRIVILEGES FROM x", "a"),
    ("DROP USER x", "a"),
    ("SHOW DATABASES; DROP DATABASE other", "a"),
];

fn auth_sandbox() -> Sandbox {
    Sandbox::new()
        .with("auth", "enabled", "true")
        .with("auth", "jwt_secret", "\"sekrit\"")
}

fn token_for(user: &str) -> String {
    format!("Token {user}:pw-{user}")
}

/// A response, independent of the transport.
struct AuthResponse {
    status: u16,
    /// Whether the response has a `WWW-Authenticate` header.
    has_challenge: bool,
    body: String,
}

impl AuthResponse {
    fn text(&self) -> String {
        self.body.clone()
    }

    fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{}: {error}", self.body))
    }
}

/// A way to send requests to a node.
trait Transport {
    fn request(
        &self,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> AuthResponse;
}

impl Transport for Client {
    fn request(
        &self,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> AuthResponse {
        let reply = self.send(method, target, headers, body);
        let reply = reply.unwrap_or_else(|error| panic!("{method} {target}: {error}"));
        AuthResponse {
            status: reply.status,
            has_challenge: reply.headers.contains_key("www-authenticate"),
            body: reply.text(),
        }
    }
}

impl Transport for HttpsClient {
    fn request(
        &self,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> AuthResponse {
        let reply = self.send(method, target, headers, body);
        let reply = reply.unwrap_or_else(|error| panic!("{method} {target}: {error}"));
        let is_challenge = |(name, _): &(String, String)| name == "www-authenticate";
        AuthResponse {
            status: reply.status,
            has_challenge: reply.headers.iter().any(is_challenge),
            body: reply.body,
        }
    }
}

fn run_as(
    transport: &dyn Transport,
    authorization: &str,
    database: &str,
    statement: &str,
) -> AuthResponse {
    let target = format!(
        "/query?db={}&q={}",
        process_tests::client::url_encode(database),
        process_tests::client::url_encode(statement)
    );
    let headers = [("Authorization", authorization)];
    let headers = if authorization.is_empty() {
        &headers[..0]
    } else {
        &headers[..]
    };
    transport.request("POST", &target, headers, "")
}

/// Executes statements as admin; panics if one fails.
fn run_as_admin(transport: &dyn Transport, statement: &str) -> Value {
    let reply = run_as(transport, &token_for("admin"), "db", statement);
    assert_eq!(reply.status, 200, "{statement}: {}", reply.text());
    let results = reply.json();
    assert!(
        !reply.text().contains("\"error\""),
        "{statement}: {}",
        reply.text()
    );
    results
}

fn create_users_and_databases(client: &dyn Transport) {
    let create_admin = "CREATE USER admin WITH PASSWORD 'pw-admin' WITH ALL PRIVILEGES";
    assert_eq!(run_as(client, "", "", create_admin).status, 200);
    run_as_admin(client, "CREATE DATABASE db; CREATE DATABASE other");
    for (user, grant) in USERS {
        if user != "admin" {
            run_as_admin(
                client,
                &format!("CREATE USER {user} WITH PASSWORD 'pw-{user}'"),
            );
        }
        if !grant.is_empty() {
            run_as_admin(client, grant);
        }
    }
}

#[test]
fn only_admin_creation_is_allowed_before_first_admin() {
    let sandbox = auth_sandbox();
    let node = sandbox.start();
    for statement in [
        "SHOW DATABASES",
        "CREATE DATABASE db",
        "CREATE USER a WITH PASSWORD 'b'",
    ] {
        let reply = run_as(node.client(), "", "", statement);
        assert_eq!(reply.status, 403, "{statement}");
        assert!(
            reply.text().contains("create admin user first"),
            "{statement}: {}",
            reply.text()
        );
    }
    create_users_and_databases(node.client());
    let second_admin = "CREATE USER other WITH PASSWORD 'x' WITH ALL PRIVILEGES";
    assert_eq!(run_as(node.client(), "", "", second_admin).status, 401);
}

#[test]
fn privileges_hold_over_https_and_after_crash() {
    let mut sandbox = auth_sandbox();
    let authority = CertificateAuthority::new(sandbox.path(), "root");
    let pair = authority.issue(sandbox.path(), "node", FASTEST_KEY_KIND);
    sandbox.set("server", "tls_enabled", "true");
    sandbox.set("server", "tls_cert_path", &quote_path(&pair.certificate));
    sandbox.set("server", "tls_key_path", &quote_path(&pair.key));
    let mut node = sandbox.start();
    let connect =
        |url: &str| HttpsClient::new(url.trim_start_matches("https://"), &authority, None);
    create_users_and_databases(&connect(node.url()));
    for round in ["before", "after"] {
        let transport = connect(node.url());
        check_routes(&transport, round);
        check_statements(&transport, round);
        node.kill();
        node = sandbox.start();
    }
    let log = sandbox.log();
    for secret in ["pw-admin", "pw-reader", "sesame"] {
        assert!(!log.contains(secret), "{secret} is in the log");
    }
}

fn check_routes(transport: &dyn Transport, round: &str) {
    for (method, target, body, statuses) in ROUTE_CASES {
        for (column, expected) in statuses.iter().enumerate() {
            let authorization = match column {
                ANONYMOUS => String::new(),
                WRONG_PASSWORD => "Token admin:guess".to_string(),
                user => token_for(USERS[user - 2].0),
            };
            let mut headers = vec![("Content-Type", "text/plain")];
            if !authorization.is_empty() {
                headers.push(("Authorization", authorization.as_str()));
            }
            let reply = transport.request(method, target, &headers, body);
            assert_eq!(
                reply.status,
                *expected,
                "{round} the crash: {method} {target} with {authorization:?}: {}",
                reply.text()
            );
            assert_eq!(reply.has_challenge, *expected == 401, "{method} {target}");
            if *expected == 401 || *expected == 403 {
                let text = reply.json()["error"].as_str().map(str::to_string);
                assert!(
                    text.is_some_and(|text| !text.is_empty()),
                    "{method} {target}"
                );
            }
        }
    }
}

fn check_statements(transport: &dyn Transport, round: &str) {
    for (statement, allowed_users) in STATEMENTS {
        for (user, _) in USERS {
            let letter = &user[..1];
            // As admin, this statement would drop a database that later checks need.
            if user == "admin" && statement.contains("DROP DATABASE") {
                continue;
            }
            let reply = run_as(transport, &token_for(user), "db", statement);
            let expected = if allowed_users.contains(letter) {
                200
            } else {
                403
            };
            assert_eq!(
                reply.status,
                expected,
                "{round} the crash: {user}: {statement}: {}",
                reply.text()
            );
            assert!(
                !reply.text().contains("sesame"),
                "{statement}: {}",
                reply.text()
            );
        }
    }
}

#[test]
fn password_and_privilege_changes_apply_immediately() {
    let sandbox = auth_sandbox();
    let node = sandbox.start();
    create_users_and_databases(node.client());
    let client = node.client();
    let status =
        |authorization: &str| run_as(client, authorization, "db", "SELECT v FROM m").status;
    assert_eq!(status(&token_for("reader")), 200);
    run_as_admin(client, "SET PASSWORD FOR reader = 'new'");
    assert_eq!(status(&token_for("reader")), 401);
    assert_eq!(status("Token reader:new"), 200);
    run_as_admin(client, "REVOKE READ ON db FROM reader");
    assert_eq!(status("Token reader:new"), 403);
    run_as_admin(client, "GRANT ALL ON db TO reader");
    // A new password does not change the privileges.
    run_as_admin(client, "SET PASSWORD FOR reader = 'newer'");
    assert_eq!(status("Token reader:newer"), 200);
    run_as_admin(client, "DROP USER reader");
    assert_eq!(status("Token reader:newer"), 401);
}

#[test]
fn listings_are_filtered_by_privileges() {
    let sandbox = auth_sandbox();
    let node = sandbox.start();
    create_users_and_databases(node.client());
    let client = node.client();
    let body =
        |user: &str, statement: &str| run_as(client, &token_for(user), "db", statement).text();
    for (user, is_visible) in [("nobody", false), ("reader", true), ("writer", true)] {
        let databases = body(user, "SHOW DATABASES");
        assert_eq!(
            databases.contains("\"db\""),
            is_visible,
            "{user}: {databases}"
        );
        assert!(!databases.contains("other"), "{user}: {databases}");
    }
    let query = "BEGIN SELECT mean(v) INTO n FROM m GROUP BY time(1h) END";
    run_as_admin(
        client,
        &format!("CREATE CONTINUOUS QUERY seen ON db {query}"),
    );
    run_as_admin(
        client,
        &format!("CREATE CONTINUOUS QUERY hidden ON other {query}"),
    );
    let queries = body("reader", "SHOW CONTINUOUS QUERIES");
    assert!(
        queries.contains("seen") && !queries.contains("hidden"),
        "{queries}"
    );
    let headers = [("Authorization", token_for("reader"))];
    let headers: Vec<(&str, &str)> = headers.iter().map(|(k, v)| (*k, v.as_str())).collect();
    let buckets = client
        .send("GET", "/api/v2/buckets", &headers, ())
        .expect("a response");
    let buckets = buckets.text();
    assert!(
        buckets.contains("db/autogen") && !buckets.contains("other"),
        "{buckets}"
    );
}

#[test]
fn continuous_query_runs_with_owner_privileges() {
    let sandbox = auth_sandbox();
    let node = sandbox.start();
    create_users_and_databases(node.client());
    let client = node.client();
    let create = |user: &str, into: &str| {
        let statement = format!(
            "CREATE CONTINUOUS QUERY of_{user} ON db BEGIN SELECT count(v) INTO {into} FROM m GROUP BY time(1s) END"
        );
        assert_eq!(
            run_as(client, &token_for(user), "db", &statement).status,
            200
        );
    };
    run_as_admin(client, "GRANT ALL ON db TO reader");
    create("reader", "forbidden");
    run_as_admin(client, "GRANT READ ON db TO reader");
    create("both", "allowed");
    // Keep writing points at the current time until the query has processed a one-second interval that contains some.
    wait::until("the authorized query has run", || {
        let headers = [("Authorization", token_for("both"))];
        let headers: Vec<(&str, &str)> = headers.iter().map(|(k, v)| (*k, v.as_str())).collect();
        let reply = client.send("POST", "/write?db=db", &headers, "m v=1");
        assert_eq!(reply.expect("a response").status, 204);
        let measurements = run_as(client, &token_for("both"), "db", "SHOW MEASUREMENTS").text();
        measurements.contains("allowed").then_some(())
    });
    wait::until("the failure is logged", || {
        let log = sandbox.log();
        let failure = log
            .lines()
            .find(|line| line.contains("continuous query failed"))?;
        (failure.contains("of_reader") && failure.contains("requires WRITE on db")).then_some(())
    });
    let measurements = run_as(client, &token_for("both"), "db", "SHOW MEASUREMENTS").text();
    assert!(!measurements.contains("forbidden"), "{measurements}");
}

#[test]
fn forged_replication_header_is_rejected() {
    let replicated_header = ("X-Hyperbytedb-Replicated", "true");
    let writer = token_for("writer");
    let sandbox = auth_sandbox().with("cluster", "secret", "\"between us\"");
    let node = sandbox.start();
    create_users_and_databases(node.client());
    let write = |headers: &[(&str, &str)]| {
        let reply = node
            .client()
            .send("POST", "/write?db=db", headers, "m v=1 1");
        reply.expect("a response").status
    };
    let authorized = ("Authorization", writer.as_str());
    let secret = |text| ("X-Hyperbytedb-Cluster-Secret", text);
    assert_eq!(write(&[authorized]), 204);
    assert_eq!(write(&[authorized, replicated_header]), 403);
    assert_eq!(
        write(&[authorized, replicated_header, secret("guess")]),
        403
    );
    assert_eq!(
        write(&[authorized, replicated_header, secret("between us")]),
        204
    );
    // With neither a secret nor authentication, any client is accepted as a peer.
    let unsecured = Sandbox::new();
    let node = unsecured.start();
    let _response = node.client().query("", "CREATE DATABASE db");
    let reply = node
        .client()
        .send("POST", "/write?db=db", &[replicated_header], "m v=1 1");
    assert_eq!(reply.expect("a response").status, 204);
    assert_eq!(node.client().rows("db", "SELECT v FROM m").len(), 1);
}
