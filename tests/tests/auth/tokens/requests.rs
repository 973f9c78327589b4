//! The forms of requests that InfluxDB 2.x accepts, and the limits of their bodies.

use serde_json::{Value, json};

use super::{OPERATOR, on_bucket, secured, set_up, text};

#[test]
fn members_in_any_case_and_a_final_slash_mean_the_same() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let body = json!({"Name": "week", "RETENTIONRULES": [{"everyseconds": 604_800}]});
    let id = text(&operator.expect(201, "POST", "buckets/", &body)["id"]);
    let bucket = operator.get(&format!("buckets/{id}/"));
    assert_eq!(bucket["retentionRules"][0]["everySeconds"], 604_800);
    let permission = json!({"Action": "read", "Resource": {"Type": "buckets", "ID": id}});
    let body = json!({"Permissions": [permission], "Status": "inactive"});
    let token = operator.expect(201, "POST", "authorizations/", &body);
    assert_eq!(token["permissions"][0]["resource"]["name"], "week");
    assert_eq!(token["status"], "inactive");
    let written = operator.send("POST", "/api/v2/write/?bucket=week", b"m v=1");
    assert_eq!(written.status, 204);
    let body = json!({"Query": "buckets()", "Dialect": {"Delimiter": ";"}});
    assert!(
        operator
            .api("POST", "query/", &body)
            .text()
            .contains(";week;")
    );
}

#[test]
fn preflight_succeeds_on_every_route_but_only_for_allowed_origins() {
    let sandbox = secured().with("server", "allowed_origins", r#"["https://panel.example"]"#);
    let (node, _operator) = set_up(&sandbox);
    for path in [
        "buckets",
        "buckets/1",
        "delete",
        "orgs",
        "me",
        "authorizations/1",
        "dbrps",
        "tasks/1/runs",
        "setup",
        "signin",
    ] {
        let preflight = |origin| {
            let target = format!("/api/v2/{path}");
            node.client()
                .send("OPTIONS", &target, &[("Origin", origin)], ())
                .unwrap()
        };
        let reply = preflight("https://panel.example");
        assert_eq!(reply.status, 200, "{path}");
        assert!(
            reply
                .header("Access-Control-Allow-Methods")
                .contains("PATCH")
        );
        assert_eq!(preflight("https://other.example").status, 403, "{path}");
    }
}

#[test]
fn influxql_can_be_the_body_unless_there_is_a_parameter() {
    let sandbox = secured();
    let (node, operator) = set_up(&sandbox);
    operator.write("first", "m v=7 1");
    let token = format!("Token {OPERATOR}");
    let headers = [
        ("Authorization", &*token),
        ("Content-Type", "application/vnd.influxql"),
    ];
    for (target, expected) in [("/query?db=first", ",8]"), ("/query?q=SHOW+USERS", "root")] {
        let reply = node
            .client()
            .send("POST", target, &headers, "SELECT v + 1 FROM m");
        assert!(reply.unwrap().text().contains(expected), "{target}");
    }
}

#[test]
fn bodies_are_limited_by_their_purpose() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let id = operator.create_bucket("second");
    operator.create_token(&vec![on_bucket("read", &id); 2000]);
    let hosts: Vec<Value> = (0..30_000)
        .map(|host| json!({"type": "StringLiteral", "value": format!("host-{host}")}))
        .collect();
    let assignment =
        json!({"id": {"name": "hosts"}, "init": {"type": "ArrayExpression", "elements": hosts}});
    let externs = json!({"body": [{"type": "OptionStatement", "assignment": assignment}]});
    let script = format!(
        "//{}\nbuckets() |> limit(n: length(arr: hosts))",
        "x".repeat(1_048_000)
    );
    operator.expect(
        200,
        "POST",
        "query",
        &json!({"query": script, "extern": externs}),
    );

    let parts = format!("[{}0]", r#"{"a":0},"#.repeat(650_000));
    for (path, member, status, reason) in [
        ("query", "unknown", 200, "second"),
        ("query", "extern", 400, "KiB of memory"),
        ("query", "params", 400, "KiB of memory"),
        ("authorizations", "unknown", 413, "at most"),
        ("buckets", "unknown", 413, "at most"),
        ("tasks", "unknown", 413, "at most"),
        ("delete?bucket=first", "unknown", 413, "at most"),
    ] {
        let body = format!(r#"{{"query": "buckets()", "{member}": {parts}}}"#);
        let reply = operator.send("POST", &format!("/api/v2/{path}"), body.as_bytes());
        assert_eq!(reply.status, status, "{path} {member}: {}", reply.text());
        assert!(
            reply.text().contains(reason),
            "{path} {member}: {}",
            reply.text()
        );
    }
}

#[test]
fn answers_have_both_times_and_are_indented_where_influxdb_indents_them() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let description = "  two spaces\n  and a line";
    let body = json!({ "name": "second", "description": description });
    assert_eq!(
        operator.expect(201, "POST", "buckets", &body)["description"],
        description
    );

    for list in ["buckets", "orgs", "authorizations"] {
        let reply = operator.api("GET", list, &Value::Null);
        let item = &reply.json()[list][0];
        let line = format!("\n\t\t\t\"id\": {},\n", item["id"]);
        assert!(reply.text().contains(&line), "{}", reply.text());
        for member in ["createdAt", "updatedAt"] {
            assert!(text(&item[member]).starts_with("20"), "{list}: {item}");
        }
    }
    for list in ["tasks", "resources"] {
        let reply = operator.api("GET", list, &Value::Null);
        assert_eq!(reply.text().lines().count(), 1, "{list}");
    }
    assert_eq!(operator.get("labels")["labels"], json!([]));
}

#[test]
fn patch_of_the_organization_succeeds_only_if_it_changes_nothing() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let organization = operator.get("orgs")["orgs"][0].take();
    let path = format!("orgs/{}", text(&organization["id"]));
    for body in [&organization, &json!({})] {
        assert_eq!(operator.expect(200, "PATCH", &path, body), organization);
    }
    for body in [json!({ "name": "other" }), json!({ "description": "ours" })] {
        operator.expect(422, "PATCH", &path, &body);
    }
}
