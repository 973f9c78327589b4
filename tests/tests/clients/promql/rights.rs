//! Who may use the routes below `/prometheus/`, and what they reach.

use std::fs;

use process_tests::client::url_encode;
use process_tests::protobuf::snappy;
use process_tests::{Node, Sandbox, tests_path};
use serde_json::{Value, json};

use super::{Api, READS, Series, assert_error, data, lines, start};

/// Each policy has one series, whose label `id` names the policy.
const POLICIES: [(&str, &str); 3] = [("db", "autogen"), ("db", "one week"), ("other", "autogen")];

fn post_as_root(node: &Node, target: &str, body: &str) -> Value {
    let headers = [("Authorization", "Token root:pw")];
    let reply = node.client().send("POST", target, &headers, body).unwrap();
    assert!(
        reply.status < 300 && !reply.text().contains("\"error\""),
        "{}",
        reply.text()
    );
    serde_json::from_slice(&reply.body).unwrap_or_default()
}

/// Starts a node with the admin `root`, and with a `reader` and a `writer` of `db`.
fn start_secured(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    for statements in [
        "CREATE USER root WITH PASSWORD 'pw' WITH ALL PRIVILEGES",
        "CREATE DATABASE db; CREATE DATABASE other; CREATE RETENTION POLICY \"one week\" ON db DURATION INF REPLICATION 1",
        "CREATE USER reader WITH PASSWORD 'pw'; GRANT READ ON db TO reader",
        "CREATE USER writer WITH PASSWORD 'pw'; GRANT WRITE ON db TO writer",
    ] {
        post_as_root(&node, &format!("/query?q={}", url_encode(statements)), "");
    }

    for (database, policy) in POLICIES {
        let base = format!("{database}/{}", url_encode(policy));
        api(&node, &base, "Token root:pw").write(&[sample(&format!("{database}/{policy}"))]);
    }
    node
}

fn secured() -> Sandbox {
    Sandbox::new().with("auth", "enabled", "true")
}

fn api(node: &Node, target: &str, authorization: &str) -> Api {
    Api::new(node.client(), &format!("/prometheus/{target}")).with_authorization(authorization)
}

fn sample(id: &str) -> Series {
    Series::new("m", &[("id", id)], vec![(1000, 1.0)])
}

/// The header for a new token that has only this right.
fn create_token(node: &Node, action: &str, resource: &Value) -> String {
    let body = json!({"permissions": [{"action": action, "resource": resource}]});
    let created = post_as_root(node, "/api/v2/authorizations", &body.to_string());
    format!("Bearer {}", created["token"].as_str().unwrap())
}

/// One policy, as the resource of a right. Only a client with a token learns its id.
fn find_bucket(node: &Node, name: &str) -> Value {
    let token = create_token(node, "read", &json!({"type": "buckets"}));
    let target = format!("/api/v2/buckets?name={}", url_encode(name));
    let reply = node
        .client()
        .send("GET", &target, &[("Authorization", &token)], ());
    json!({"type": "buckets", "id": reply.unwrap().json()["buckets"][0]["id"]})
}

#[track_caller]
fn assert_reads(api: &Api, status: u16) {
    for route in READS {
        let reply = api.send("GET", route, &[], &[]);
        match status {
            401 => assert_error(&reply, status, "unauthorized", ""),
            403 => assert_error(&reply, status, "forbidden", ""),
            _ => assert_eq!(reply.status, status, "{route}: {}", reply.text()),
        }
    }
}

#[test]
fn every_read_needs_the_right_to_read_even_if_it_touches_no_point() {
    let sandbox = secured();
    let node = start_secured(&sandbox);

    assert_reads(&Api::new(node.client(), "/prometheus/db"), 401);
    for (target, credentials, status) in [
        ("db", "reader:wrong", 401),
        ("db", "reader:pw", 200),
        ("db/one%20week", "reader:pw", 200),
        ("db", "writer:pw", 403),
        ("other", "reader:pw", 403),
        // A database that does not exist looks like any other.
        ("nowhere", "reader:pw", 403),
    ] {
        assert_reads(&api(&node, target, &format!("Token {credentials}")), status);
    }
    assert_eq!(
        api(&node, "db", "Token reader:pw")
            .try_write(&[sample("x")])
            .status,
        403
    );
    assert_eq!(
        api(&node, "db", "Token writer:pw")
            .try_write(&[sample("x")])
            .status,
        204
    );
}

#[test]
fn token_for_one_policy_sees_only_that_policy_and_a_write_only_token_none() {
    let sandbox = secured();
    let node = start_secured(&sandbox);
    let bucket = find_bucket(&node, "db/one week");
    let reading = create_token(&node, "read", &bucket);
    let writing = create_token(&node, "write", &bucket);

    let allowed = api(&node, "db/one%20week", &reading);
    assert_reads(&allowed, 200);
    assert_eq!(
        lines(&allowed.query("{id=~'.+'}", "1")),
        ["m{id=db/one week} 1"]
    );
    assert_eq!(
        data(&allowed.get("label/id/values", &[])),
        json!(["db/one week"])
    );
    assert_eq!(
        data(&allowed.get("series", &[("match[]", "m")]))
            .as_array()
            .unwrap()
            .len(),
        1
    );
    for target in ["db", "db/autogen", "other"] {
        assert_reads(&api(&node, target, &reading), 403);
        assert_eq!(
            api(&node, target, &writing)
                .try_write(&[sample("x")])
                .status,
            403
        );
    }

    let writer = api(&node, "db/one%20week", &writing);
    assert_reads(&writer, 403);
    writer.write(&[sample("x")]);
}

#[test]
fn db_and_rp_in_the_url_or_a_form_do_not_change_the_target() {
    let sandbox = secured();
    let node = start_secured(&sandbox);
    let root = api(&node, "db", "Token root:pw");

    for other in [("db", "other"), ("rp", "one week")] {
        let parameters = [other, ("query", "m"), ("time", "1")];
        for reply in [
            root.get("query", &parameters),
            root.post("query", &parameters),
        ] {
            assert_eq!(lines(&reply), ["m{id=db/autogen} 1"], "{other:?}");
        }
        assert_eq!(
            data(&root.post("label/id/values", &parameters)),
            json!(["db/autogen"])
        );
    }
    let foreign = api(&node, "other", "Token reader:pw");
    assert_error(
        &foreign.post("query?db=db", &[("db", "db"), ("query", "m")]),
        403,
        "forbidden",
        "",
    );

    let body = snappy(&sample("new").encode());
    assert_eq!(
        root.send("POST", "write?db=other&rp=one+week", &[], &body)
            .status,
        204
    );
    assert_eq!(lines(&root.query("m{id='new'}", "1")), ["m{id=new} 1"]);
}

#[test]
fn no_other_route_of_the_node_answers_below_the_prefix() {
    let sandbox = Sandbox::new();
    let (node, _api) = start(&sandbox);
    let manual = fs::read_to_string(tests_path("../docs/reference/http.md")).unwrap();
    let paths: Vec<String> = manual
        .lines()
        .filter_map(|line| line.strip_prefix("## /"))
        .filter(|path| !path.starts_with("prometheus/"))
        .map(|path| path.replace(['{', '}', ' '], ""))
        .collect();
    assert!(paths.len() > 50, "{paths:?}");

    for base in [
        "/prometheus",
        "/prometheus/db",
        "/prometheus/db/autogen",
        "/prometheus/db/api/v1/../../../..",
    ] {
        for path in &paths {
            for method in ["GET", "POST"] {
                let target = format!("{base}/{path}?db=db&q=SHOW+DATABASES");
                let reply = node.client().send(method, &target, &[], ()).unwrap();
                assert_eq!(reply.status, 404, "{method} {target}: {}", reply.text());
            }
        }
    }
}

#[test]
fn foreign_web_page_is_refused_unless_its_origin_is_listed() {
    let listed = "https://grafana.example.com";
    let sandbox = Sandbox::new().with("server", "allowed_origins", &format!("[\"{listed}\"]"));
    let (_node, api) = start(&sandbox);
    let foreign = [("Origin", "https://foreign.example.com")];

    for route in READS {
        assert_error(&api.send("GET", route, &foreign, &[]), 403, "forbidden", "");
        let reply = api.send("GET", route, &[("Origin", listed)], &[]);
        assert_eq!(
            (reply.status, reply.header("Access-Control-Allow-Origin")),
            (200, listed)
        );
    }
    assert_error(
        &api.send("POST", "write", &foreign, b"\0"),
        403,
        "forbidden",
        "",
    );
    let preflight = api.send("OPTIONS", "query", &[("Origin", listed)], &[]);
    assert!(preflight.status < 300, "{}", preflight.text());
    assert_eq!(preflight.header("Access-Control-Allow-Origin"), listed);
}
