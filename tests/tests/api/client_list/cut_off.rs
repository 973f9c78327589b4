//! A change that cuts a token off names it beforehand, and the list then names that change.

use process_tests::client::url_encode;
use process_tests::{Client, Node, Sandbox, advice};
use serde_json::{Value, json};

use super::{as_admin, entry, report, set_up_users, write};

const BUCKET_WRITE: &str = "/api/v2/write?bucket=d";

/// Starts a node on which the admin `bob` has a token that may write to the default policy of `d`.
fn start_with_sensor(sandbox: &Sandbox) -> (Node, Value) {
    let node = sandbox.start();
    let client = node.client();
    set_up_users(client);
    run(
        client,
        "CREATE USER bob WITH PASSWORD 'pw' WITH ALL PRIVILEGES",
    );

    let resource = json!({ "type": "buckets", "name": "d/autogen" });
    let permissions = json!([{ "action": "write", "resource": resource }]);
    let body = json!({ "description": "the porch", "user": "bob", "permissions": permissions });
    let token = as_admin(client, "POST", "/api/v2/authorizations", &body.to_string());
    assert_eq!(send_point(client, &token, BUCKET_WRITE), 204);
    (node, token)
}

fn secured() -> Sandbox {
    Sandbox::new().with("auth", "enabled", "true")
}

fn send_point(client: &Client, token: &Value, target: &str) -> u16 {
    let text = token["token"].as_str().unwrap();
    write(client, "sensor", text, target, "m v=1")
}

fn preview(client: &Client, statements: &str) -> String {
    let target = format!("/api/v1/warnings?q={}", url_encode(statements));
    as_admin(client, "POST", &target, "")["warnings"].to_string()
}

/// Returns the warnings of the statement.
fn run(client: &Client, statement: &str) -> String {
    let target = format!("/query?q={}", url_encode(statement));
    let result = &as_admin(client, "POST", &target, "")["results"][0];
    assert_eq!(result["error"], Value::Null, "{statement}");
    result["messages"].to_string()
}

fn follow_command(node: &Node, problem: &Value) {
    let command = problem["command"].as_str().unwrap();
    let message = format!("`{command} --user root --password pw`");
    advice::follow_against(&message, "hyperbytedb query", node.url());
}

#[test]
fn each_change_that_cuts_a_token_off_names_it_in_the_preview_and_in_the_result() {
    for statement in [
        "DROP USER bob",
        "REVOKE ALL PRIVILEGES FROM bob",
        "ALTER RETENTION POLICY week ON d DEFAULT",
        "CREATE RETENTION POLICY year ON d DURATION 52w REPLICATION 1 DEFAULT",
        "DROP RETENTION POLICY autogen ON d",
        "DROP DATABASE d",
    ] {
        let sandbox = secured();
        let (node, token) = start_with_sensor(&sandbox);
        let client = node.client();

        let warnings = preview(client, statement);
        assert!(warnings.contains("the porch"), "{statement}: {warnings}");
        assert_eq!(send_point(client, &token, BUCKET_WRITE), 204);

        let warnings = run(client, statement);
        assert!(warnings.contains("the porch"), "{statement}: {warnings}");
        assert_ne!(send_point(client, &token, BUCKET_WRITE), 204);
    }
}

#[test]
fn change_that_leaves_a_token_working_names_nothing_and_only_admins_get_a_preview() {
    let sandbox = secured();
    let (node, _) = start_with_sensor(&sandbox);
    let client = node.client();

    for statements in [
        "GRANT WRITE ON d TO bob; REVOKE ALL PRIVILEGES FROM bob",
        "ALTER RETENTION POLICY autogen ON d DEFAULT",
        "DROP RETENTION POLICY week ON d",
        "DROP USER ann",
    ] {
        assert_eq!(preview(client, statements), "[]", "{statements}");
    }

    let target = "/api/v1/warnings?q=DROP+USER+bob";
    assert_eq!(write(client, "curious", "ann:pw", target, ""), 403);

    run(client, "GRANT ALL ON d TO ann");
    let target = "/query?u=ann&p=pw&q=DROP+RETENTION+POLICY+autogen+ON+d";
    let reply = client.send("POST", target, &[], "").unwrap().text();
    assert!(!reply.contains("porch"), "{reply}");
}

#[test]
fn token_of_a_demoted_admin_is_held_back_and_the_advised_grant_lets_it_write() {
    let sandbox = secured();
    let (node, token) = start_with_sensor(&sandbox);
    let client = node.client();

    run(client, "REVOKE ALL PRIVILEGES FROM bob");
    assert_eq!(send_point(client, &token, BUCKET_WRITE), 403);
    assert_eq!(report(client)["held_back_tokens"], json!([token["id"]]));

    let problem = &entry(client, "sensor")["problem"];
    assert!(problem["cause"].to_string().contains("bob"), "{problem}");
    follow_command(&node, problem);
    assert_eq!(send_point(client, &token, BUCKET_WRITE), 204);
    assert_eq!(report(client)["held_back_tokens"], json!([]));
}

#[test]
fn token_for_the_former_default_policy_writes_again_after_either_advice() {
    let sandbox = secured();
    let (node, token) = start_with_sensor(&sandbox);
    let client = node.client();

    run(client, "ALTER RETENTION POLICY week ON d DEFAULT");
    assert_eq!(send_point(client, &token, BUCKET_WRITE), 403);

    let problem = &entry(client, "sensor")["problem"];
    let advice = problem["advice"].as_str().unwrap();
    assert!(advice.contains("bucket \"d/autogen\""), "{problem}");
    let named = "/api/v2/write?bucket=d/autogen";
    assert_eq!(send_point(client, &token, named), 204);

    follow_command(&node, problem);
    assert_eq!(send_point(client, &token, BUCKET_WRITE), 204);
}

#[test]
fn preview_of_a_shorter_policy_has_the_grace_period_of_this_node() {
    let sandbox = Sandbox::new().with("retention", "interval", "\"5m\"");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", "m v=1 1");

    let warnings = preview(client, "ALTER RETENTION POLICY autogen ON d DURATION 7d");

    assert!(warnings.contains("INF again within 5m0s"), "{warnings}");
    assert_eq!(client.rows("d", "SELECT v FROM m").len(), 1);
}
