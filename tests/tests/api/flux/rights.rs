//! Every bucket that a script names needs its right, however the script names it.

use process_tests::client::url_encode;
use process_tests::{Node, Reply, Sandbox};
use serde_json::{Value, json};

use super::{ROUTE, SCRIPT, assert_refused, column};

const ROOT: &str = "root:correct-horse";
const ANN: &str = "ann:battery-staple";

fn call(node: &Node, method: &str, target: &str, token: &str, body: &str) -> Reply {
    let authorization = format!("Token {token}");
    let headers = [SCRIPT, ("Authorization", authorization.as_str())];
    node.client().send(method, target, &headers, body).unwrap()
}

fn run(node: &Node, token: &str, script: &str) -> Reply {
    call(node, "POST", ROUTE, token, script)
}

fn influxql(node: &Node, statements: &str) {
    let target = format!("/query?q={}", url_encode(statements));
    let reply = call(node, "POST", &target, ROOT, "");
    assert!(
        reply.status == 200 && !reply.text().contains("error"),
        "{}",
        reply.text()
    );
}

/// Each of the buckets `db/autogen`, `db/week` and `secret/autogen` has one point whose value is its name. `ann` may
/// read `db`.
fn start(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    node.client()
        .run("CREATE USER root WITH PASSWORD 'correct-horse' WITH ALL PRIVILEGES");
    influxql(
        &node,
        "CREATE DATABASE db; CREATE DATABASE secret; CREATE RETENTION POLICY week ON db DURATION INF REPLICATION 1; \
         CREATE USER ann WITH PASSWORD 'battery-staple'; GRANT READ ON db TO ann",
    );
    for bucket in ["db/autogen", "db/week", "secret/autogen"] {
        let target = format!("/api/v2/write?bucket={bucket}");
        let reply = call(
            &node,
            "POST",
            &target,
            ROOT,
            &format!("m,k=x v=\"{bucket}\" 1"),
        );
        assert_eq!(reply.status, 204, "{}", reply.text());
    }
    node
}

fn bucket_id(node: &Node, name: &str) -> String {
    let script = format!(r#"buckets() |> filter(fn: (r) => r.name == "{name}")"#);
    column(&run(node, ROOT, &script), "id").remove(0)
}

/// Returns the new authorization.
fn create_token(node: &Node, permissions: &[(&str, &str)]) -> Value {
    let organization = column(&run(node, ROOT, "buckets()"), "organizationID").remove(0);
    let permissions = permissions.iter().map(|(action, bucket)| {
        json!({"action": action, "resource": {"type": "buckets", "id": bucket_id(node, bucket)}})
    });
    let body = json!({"orgID": organization, "permissions": permissions.collect::<Vec<_>>()});
    let reply = call(
        node,
        "POST",
        "/api/v2/authorizations",
        ROOT,
        &body.to_string(),
    );
    assert_eq!(reply.status, 201, "{}", reply.text());
    reply.json()
}

fn read(bucket: &str) -> String {
    format!(r#"from(bucket: "{bucket}") |> range(start: 0)"#)
}

/// The ways to learn something about a bucket. `allowed` is one that the client may read.
fn ways_to_read(node: &Node, bucket: &str, allowed: &str) -> Vec<String> {
    let schema = |call: &str| format!("import \"influxdata/influxdb/schema\"\nschema.{call}");
    let (points, allowed) = (read(bucket), read(allowed));
    let record = format!("{points} |> findRecord(fn: (key) => true, idx: 0)");
    let first_tag = format!("({allowed} |> findRecord(fn: (key) => true, idx: 0)).k");
    vec![
        format!(
            r#"from(bucketID: "{}") |> range(start: 0)"#,
            bucket_id(node, bucket)
        ),
        format!("{points} |> count()"),
        format!("union(tables: [{allowed}, {points}])"),
        format!("found = {record}\n{allowed} |> set(key: \"leak\", value: found._value)"),
        format!(
            r#"from(bucket: if {first_tag} == "x" then "{bucket}" else "") |> range(start: 0)"#
        ),
        schema(&format!(r#"measurements(bucket: "{bucket}")"#)),
        schema(&format!(
            r#"tagKeys(bucket: "{bucket}", start: 1970-01-01)"#
        )),
        points,
    ]
}

#[test]
fn unreadable_bucket_looks_missing_to_users_and_tokens() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = start(&sandbox);
    let token = create_token(&node, &[("read", "db/week"), ("write", "db/autogen")]);
    let token = token["token"].as_str().unwrap();
    for (client, readable, hidden) in [
        (ANN, &["db/autogen", "db/week"][..], "secret/autogen"),
        (token, &["db/week"][..], "db/autogen"),
    ] {
        assert_eq!(column(&run(&node, client, "buckets()"), "name"), readable);
        for bucket in readable {
            assert_eq!(
                column(&run(&node, client, &read(bucket)), "_value"),
                [*bucket]
            );
        }
        for script in ways_to_read(&node, "db/week", "db/week") {
            assert!(
                !column(&run(&node, client, &script), "_value").is_empty(),
                "{script}"
            );
        }
        for script in ways_to_read(&node, hidden, "db/week") {
            assert_refused(&run(&node, client, &script), 404, "could not find bucket");
        }
    }
    assert_refused(&run(&node, "ann:wrong", "buckets()"), 401, "");
}

#[test]
fn to_needs_the_right_to_write_and_rights_follow_a_renamed_bucket() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = start(&sandbox);
    let authorization = create_token(&node, &[("read", "db/week"), ("write", "db/autogen")]);
    let token = authorization["token"].as_str().unwrap();
    let copy = |client: &str, target: &str| {
        run(
            &node,
            client,
            &format!("{} |> to({target})", read("db/week")),
        )
    };
    let secret_id = format!(r#"bucketID: "{}""#, bucket_id(&node, "secret/autogen"));
    for target in [
        r#"bucket: "db/week""#,
        r#"bucket: "secret""#,
        r#"bucket: "none""#,
        &secret_id,
    ] {
        for client in [ANN, token] {
            assert_refused(&copy(client, target), 403, "not authorized to write");
        }
    }
    assert_refused(
        &copy(ROOT, r#"bucket: "none""#),
        404,
        "could not find bucket",
    );
    assert_eq!(
        column(&run(&node, ROOT, &read("secret")), "_value"),
        ["secret/autogen"]
    );
    assert_eq!(copy(token, r#"bucket: "db""#).status, 200);
    assert_eq!(
        column(&run(&node, ROOT, &read("db")), "_value"),
        ["db/week"]
    );

    influxql(&node, "ALTER DATABASE db RENAME TO renamed");
    assert_eq!(
        column(&run(&node, token, &read("renamed/week")), "_value"),
        ["db/week"]
    );
    let target = format!(
        "/api/v2/authorizations/{}",
        authorization["id"].as_str().unwrap()
    );
    assert_eq!(call(&node, "DELETE", &target, ROOT, "").status, 204);
    assert_eq!(run(&node, token, &read("renamed/week")).status, 401);
}

#[test]
fn monitor_writes_its_statuses_with_the_rights_of_the_script() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = start(&sandbox);
    influxql(&node, "CREATE DATABASE _monitoring");
    let import = r#"import "influxdata/influxdb/monitor" import "influxdata/influxdb/schema""#;
    let check = format!(
        r#"{import} from(bucket: "db") |> range(start: 0) |> schema.fieldsAsCols()
        |> monitor.check(data: {{_check_id: "1", _check_name: "c", _type: "t", tags: {{}}}}, messageFn: (r) => r.v, warn: (r) => true)"#
    );
    let statuses = format!("{import} monitor.from(start: -1h)");
    assert_ne!(run(&node, ANN, &check).status, 200);
    assert_eq!(column(&run(&node, ROOT, &statuses), "_level"), [""; 0]);
    assert_eq!(column(&run(&node, ROOT, &check), "_level"), ["warn"]);
    assert_eq!(
        column(&run(&node, ROOT, &statuses), "_message"),
        ["db/autogen"]
    );
    assert_refused(&run(&node, ANN, &statuses), 404, "_monitoring");
    let logs = format!("{import} monitor.logs(start: -1h, fn: (r) => true)");
    assert_eq!(column(&run(&node, ROOT, &logs), "_level"), [""; 0]);
}
