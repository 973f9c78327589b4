//! A node that is open only because it listens on loopback, behind a proxy.

use process_tests::client::url_encode;
use process_tests::{Client, Cluster, Node, Reply, Sandbox, tools};

const FORWARDED: (&str, &str) = ("X-Forwarded-For", "192.0.2.7");
const GRAFANA: (&str, &str) = ("User-Agent", "Grafana/12.0.0");
const REFUSAL: &str = "a proxy has forwarded this request";
const WARNING: &str = "a proxy forwards requests";
const READ: &str = "SELECT v FROM m";

fn start_with_point(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    node
}

fn query(client: &Client, statement: &str, headers: &[(&str, &str)]) -> Reply {
    let target = format!("/query?db=d&q={}", url_encode(statement));
    client.send("POST", &target, headers, "").unwrap()
}

#[track_caller]
fn assert_refused(reply: &Reply, request: &str) {
    let text = reply.text();
    assert!(
        reply.status == 403 && text.contains(REFUSAL),
        "{request}: {} {text}",
        reply.status
    );
}

#[test]
fn client_of_a_proxy_only_writes_points_and_probes_and_the_owner_is_told() {
    let sandbox = Sandbox::new().with("sql", "clickhouse_bind_address", "\"127.0.0.1:0\"");
    let node = start_with_point(&sandbox);
    let client = node.client();
    let send =
        |method, target, body: &str| client.send(method, target, &[FORWARDED], body).unwrap();

    for target in ["/ping", "/health", "/ready", "/metrics", "/api/v2/setup"] {
        assert!(send("GET", target, "").status < 300, "{target}");
    }
    let local_proxy = [("X-Forwarded-For", "::1"), ("X-Forwarded-Proto", "https")];
    assert_eq!(query(client, READ, &local_proxy).status, 200);
    assert!(!client.get("/health").text().contains(WARNING));

    for (target, line) in [
        ("/write?db=d", "m v=2 2"),
        ("/api/v2/write?bucket=d", "m v=3 3"),
        ("/api/v3/write_lp?db=d&precision=ns", "m v=4 4"),
    ] {
        assert_eq!(send("POST", target, line).status, 204, "{target}");
    }
    let health = client.get("/health");
    assert_eq!(health.status, 200);
    let clients = tools::run(&mut sandbox.command(&["clients", "--url", node.url()]));
    for text in [health.text(), clients, sandbox.log()] {
        assert!(text.contains(WARNING), "{text}");
    }

    for (method, target) in [
        ("POST", "/query?q=DROP+DATABASE+d"),
        ("POST", "/query?db=d&q=SELECT+v+FROM+m"),
        ("POST", "/api/v2/query"),
        ("POST", "/api/v2/delete?bucket=d"),
        ("POST", "/api/v2/setup"),
        ("POST", "/api/v1/sql?db=d"),
        ("POST", "/api/v1/import?db=d&dry_run=true"),
        ("POST", "/api/v1/backup"),
        ("POST", "/api/v1/prom/read?db=d"),
        ("GET", "/prometheus/d/api/v1/labels"),
        ("GET", "/api/v1/export?db=d"),
        ("GET", "/api/v2/authorizations"),
        ("GET", "/debug/vars"),
    ] {
        assert_refused(&send(method, target, ""), target);
    }
    for header in [("X-Real-IP", "192.0.2.7"), ("Forwarded", "for=192.0.2.7")] {
        assert_refused(&query(client, READ, &[header]), header.0);
    }
    let import = [FORWARDED, ("X-Hyperbytedb-Import", "true")];
    let reply = client.send("POST", "/write?db=d", &import, "m v=5 5");
    assert_refused(&reply.unwrap(), "an import");

    let log = sandbox.log();
    let (_, rest) = log.split_once("interface listening on URL ").unwrap();
    let clickhouse = Client::new(rest.split_whitespace().next().unwrap());
    let reply = clickhouse.send("POST", "/", &[FORWARDED], "SELECT v FROM d.m");
    assert_refused(&reply.unwrap(), "ClickHouse's port");
    assert_eq!(client.rows("d", READ).len(), 4);
}

#[test]
fn grafana_reads_for_its_visitor_but_changes_nothing_and_is_not_believed_behind_a_proxy() {
    let sandbox = Sandbox::new();
    let node = start_with_point(&sandbox);
    let client = node.client();
    let grafana = [FORWARDED, GRAFANA];
    let flux = |steps: &str| {
        let headers = [FORWARDED, GRAFANA, ("Content-Type", "application/vnd.flux")];
        let script = format!("from(bucket: \"d\") |> range(start: 0) {steps}");
        client
            .send("POST", "/api/v2/query", &headers, &*script)
            .unwrap()
    };

    for sign in [GRAFANA, ("X-Grafana-Org-Id", "1")] {
        assert!(
            query(client, READ, &[FORWARDED, sign])
                .text()
                .contains("values")
        );
    }
    assert_eq!(flux("").status, 200);
    assert!(!client.get("/health").text().contains(WARNING));

    for statement in ["DROP DATABASE d", "SELECT v FROM m; SELECT v INTO n FROM m"] {
        assert_refused(&query(client, statement, &grafana), statement);
    }
    assert_refused(&flux("|> to(bucket: \"d\")"), "to()");
    let export = client.send("GET", "/api/v1/export?db=d", &grafana, ());
    assert_refused(&export.unwrap(), "an export");
    for sign in [("X-Forwarded-Proto", "https"), ("X-Forwarded-Host", "db")] {
        assert_refused(&query(client, READ, &[FORWARDED, GRAFANA, sign]), sign.0);
    }
}

#[test]
fn proxy_is_served_with_either_advised_value_and_in_the_place_of_influxdb() {
    let mut sandbox = Sandbox::new();
    let node = start_with_point(&sandbox);
    let refusal = query(node.client(), READ, &[FORWARDED]).text();
    node.client()
        .run("CREATE USER root WITH PASSWORD 'pw' WITH ALL PRIVILEGES");
    node.stop();

    for (value, anonymous_status) in [("false", 200), ("true", 401)] {
        assert!(
            refusal.contains(&format!("`enabled = {value}`")),
            "{refusal}"
        );
        sandbox.set("auth", "enabled", value);
        let node = sandbox.start();

        let login = ("Authorization", "Token root:pw");
        assert_eq!(query(node.client(), READ, &[FORWARDED, login]).status, 200);
        assert_eq!(
            query(node.client(), READ, &[FORWARDED]).status,
            anonymous_status
        );
    }

    let drop_in = Sandbox::new().with_variable("HYPERBYTEDB_REPLACES_INFLUXDB", "true");
    let node = start_with_point(&drop_in);
    assert_eq!(query(node.client(), READ, &[FORWARDED]).status, 200);
}

#[test]
fn health_names_no_damaged_file_to_the_client_of_a_proxy() {
    let sandbox = Sandbox::new();
    let node = start_with_point(&sandbox);
    node.client().write("d", "diagnoses v=1 1");
    node.client().flush();
    node.stop();
    let files = sandbox.data_files(".parquet");
    let file = files
        .iter()
        .find(|file| file.to_string_lossy().contains("diagnoses"));
    std::fs::remove_file(file.unwrap()).unwrap();
    let node = sandbox.start();

    let names_file = |headers: &[(&str, &str)]| {
        let reply = node.client().send("GET", "/health", headers, ()).unwrap();
        reply.text().contains("diagnoses")
    };

    assert!(names_file(&[]));
    assert!(!names_file(&[FORWARDED]));
}

#[test]
fn client_of_a_proxy_does_not_pass_for_a_peer_by_the_proxys_address() {
    let cluster = Cluster::new(1).start_all();
    let client = cluster.client(0);
    client.run("CREATE DATABASE d");

    let headers = [FORWARDED, ("X-Hyperbytedb-Replicated", "true")];
    let reply = client.send("POST", "/write?db=d", &headers, "m v=1 1");

    assert_refused(&reply.unwrap(), "a replicated write");
}
