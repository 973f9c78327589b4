//! `/api/v1/session` must describe exactly what the node allows.

use process_tests::client::url_encode;
use process_tests::{Client, Reply, Sandbox};
use serde_json::{Value, json};

const SESSION: &str = "/api/v1/session";
const CREATE_ADMIN: &str = "CREATE USER root WITH PASSWORD 'pw' WITH ALL PRIVILEGES";
/// Every name that a database has at some point, in the order of the response.
const DATABASES: [&str; 3] = ["a", "b c", "d"];

fn send_as(client: &Client, user: &str, method: &str, target: &str, body: &str) -> Reply {
    let token = format!("Token {user}:pw");
    let headers = [("Authorization", token.as_str())];
    client.send(method, target, &headers, body).unwrap()
}

fn run_as(client: &Client, user: &str, statement: &str) -> Reply {
    let target = format!("/query?q={}", url_encode(statement));
    send_as(client, user, "POST", &target, "")
}

fn succeeded(reply: &Reply) -> bool {
    reply.status < 300 && !reply.text().contains("\"error\"")
}

fn both_rights(is_allowed: bool) -> Value {
    json!({ "read": is_allowed, "write": is_allowed })
}

/// Finds out what a user may do by trying it.
fn observed_session(client: &Client, user: &str) -> Value {
    // Writes to the former name of a renamed database succeed too, but that name is not a database.
    let existing = run_as(client, "root", "SHOW DATABASES").text();
    let databases: Vec<Value> = DATABASES
        .iter()
        .filter(|name| existing.contains(&format!("[\"{name}\"]")))
        .filter_map(|name| {
            let show = format!("SHOW RETENTION POLICIES ON \"{name}\"");
            let read = succeeded(&run_as(client, user, &show));
            let target = format!("/write?db={}", url_encode(name));
            let write = succeeded(&send_as(client, user, "POST", &target, "m v=1 1"));
            (read || write).then(|| json!({ "name": name, "read": read, "write": write }))
        })
        .collect();
    let admin = succeeded(&run_as(client, user, "SHOW USERS"));
    let uses_tasks = succeeded(&send_as(client, user, "GET", "/api/v2/tasks/origins", ""));
    json!({
        "authentication": true,
        "user": user,
        "admin": admin,
        "databases": databases,
        "tasks": both_rights(uses_tasks),
        "secrets": both_rights(admin),
        "tokens": both_rights(admin),
        "dashboards": both_rights(admin),
    })
}

#[test]
fn session_matches_real_access_after_grants_renames_and_drops() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    let client = node.client();
    assert_eq!(
        client.get(SESSION).json(),
        json!({
            "authentication": true,
            "user": null,
            "admin": false,
            "databases": [],
            "tasks": both_rights(false),
            "secrets": both_rights(false),
            "tokens": both_rights(false),
            "dashboards": both_rights(false),
        })
    );
    client.run(CREATE_ADMIN);
    for change in [
        "CREATE USER ann WITH PASSWORD 'pw'; CREATE DATABASE a; CREATE DATABASE \"b c\"",
        "GRANT READ ON a TO ann",
        "GRANT ALL ON \"b c\" TO ann",
        "REVOKE READ ON \"b c\" FROM ann",
        "ALTER DATABASE a RENAME TO d",
        "CREATE DATABASE a",
        "DROP DATABASE \"b c\"",
        "CREATE DATABASE \"b c\"",
        "GRANT ALL PRIVILEGES TO ann",
        "REVOKE ALL PRIVILEGES FROM ann",
        "REVOKE READ ON d FROM ann",
    ] {
        let reply = run_as(client, "root", change);
        assert!(succeeded(&reply), "{change}: {}", reply.text());
        for user in ["ann", "root"] {
            let session = send_as(client, user, "GET", SESSION, "").json();
            assert_eq!(session, observed_session(client, user), "after {change}");
        }
    }
}

#[test]
fn session_without_authentication_allows_everything() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client()
        .run("CREATE DATABASE a; CREATE USER ann WITH PASSWORD 'pw'");
    let expected = json!({
        "authentication": false,
        "user": null,
        "admin": true,
        "databases": [{ "name": "a", "read": true, "write": true }],
        "tasks": both_rights(true),
        "secrets": both_rights(true),
        "tokens": both_rights(true),
        "dashboards": both_rights(true),
    });
    assert_eq!(node.client().get(SESSION).json(), expected);
    let with_credentials = send_as(node.client(), "ann", "GET", SESSION, "");
    assert_eq!(with_credentials.json(), expected);
}

#[test]
fn session_of_a_token_tells_its_rights_on_tasks_and_secrets_apart() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    let client = node.client();
    client.run(CREATE_ADMIN);

    let request = json!({ "permissions": [
        { "action": "read", "resource": { "type": "tasks" } },
        { "action": "write", "resource": { "type": "secrets" } },
    ]});
    let path = "/api/v2/authorizations";
    let created = send_as(client, "root", "POST", path, &request.to_string()).json();
    let token = format!("Token {}", created["token"].as_str().unwrap());

    let headers = [("Authorization", token.as_str())];
    let session = client.send("GET", SESSION, &headers, "").unwrap().json();
    assert_eq!(session["tasks"], json!({ "read": true, "write": false }));
    assert_eq!(session["secrets"], json!({ "read": false, "write": true }));
}
