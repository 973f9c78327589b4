//! A node that has run before, and that requires credentials without having an admin.

use std::fs;

use process_tests::client::url_encode;
use process_tests::cluster::{STATE_DIRS, wipe};
use process_tests::{Client, Cluster, Reply, Sandbox, wait};
use serde_json::{Value, json};

const WARNING: &str = "no admin exists";
const ROOT: [&str; 2] = [
    "INFLUXDB_ADMIN_USER=root",
    "INFLUXDB_ADMIN_PASSWORD=hunter2",
];
const CREATE_ROGUE_ADMIN: &str = "CREATE USER x WITH PASSWORD 'x' WITH ALL PRIVILEGES";

fn require_credentials(sandbox: &mut Sandbox, variables: &[&str]) {
    sandbox.set("auth", "enabled", "true");
    let words = ["env"].iter().chain(variables);
    sandbox.launcher = words.map(ToString::to_string).collect();
}

/// The directories of a node that has run without authentication. It has a point in `d`, and the user `ann`.
fn used_sandbox() -> Sandbox {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client()
        .run("CREATE DATABASE d; CREATE USER ann WITH PASSWORD 'own'");
    node.client().write("d", "m v=1 1");
    node.stop();
    sandbox
}

fn run_as(client: &Client, login: &str, statement: &str) -> Reply {
    let target = format!("/query?db=d&epoch=ns&q={}", url_encode(statement));
    let authorization = format!("Token {login}");
    client
        .send("POST", &target, &[("Authorization", &authorization)], "")
        .unwrap()
}

fn rows_as(client: &Client, login: &str, statement: &str) -> Value {
    run_as(client, login, statement).json()["results"][0]["series"][0]["values"].take()
}

fn health_warns(client: &Client) -> bool {
    let health = client.get("/health");
    assert_eq!(health.status, 200, "{}", health.text());
    health.text().contains(WARNING)
}

#[test]
fn later_start_creates_only_the_admin_and_keeps_all_data() {
    let mut sandbox = used_sandbox();
    let scripts = sandbox.path().join("scripts");
    fs::create_dir(&scripts).unwrap();
    fs::write(scripts.join("a.iql"), "CREATE DATABASE scripted").unwrap();
    fs::write(sandbox.path().join("password"), "hunter2\n").unwrap();
    let variables = [
        "INFLUXDB_ADMIN_USER=root",
        "INFLUXDB_ADMIN_PASSWORD_FILE=password",
        "INFLUXDB_DB=other",
        "INFLUXDB_USER=bob",
        "HYPERBYTEDB_INIT_DIR=scripts",
    ];
    require_credentials(&mut sandbox, &variables);

    let node = sandbox.start();
    let rows = |statement| rows_as(node.client(), "root:hunter2", statement);
    assert_eq!(rows("SHOW USERS"), json!([["ann", false], ["root", true]]));
    assert_eq!(rows("SHOW DATABASES"), json!([["d"]]));
    assert_eq!(rows("SELECT v FROM m"), json!([[1, 1]]));
    assert!(!health_warns(node.client()));
    node.stop();

    // Once an admin exists, the variables mean nothing.
    require_credentials(
        &mut sandbox,
        &["INFLUXDB_ADMIN_USER=second", "INFLUXDB_ADMIN_PASSWORD=x"],
    );
    let node = sandbox.start();
    let users = rows_as(node.client(), "root:hunter2", "SHOW USERS");
    assert_eq!(users, json!([["ann", false], ["root", true]]));
    let log = sandbox.log();
    assert!(!log.contains(WARNING) && !log.contains("hunter2"), "{log}");
}

#[test]
fn node_that_cannot_create_its_admin_starts_and_warns_until_it_has_one() {
    let cases: [(&[&str], &str); 4] = [
        (&[], "INFLUXDB_ADMIN_USER is not set"),
        (&[ROOT[0]], "has no password"),
        (
            &[ROOT[0], "INFLUXDB_ADMIN_PASSWORD_FILE=missing"],
            "cannot be read",
        ),
        (
            &["INFLUXDB_ADMIN_USER=ann", ROOT[1]],
            "names an existing user",
        ),
    ];
    let mut sandbox = used_sandbox();
    for (variables, reason) in cases {
        require_credentials(&mut sandbox, variables);
        let node = sandbox.start();
        assert!(health_warns(node.client()), "{reason}");
        node.stop();

        let log = sandbox.log();
        let is_warning = |line: &str| line.contains(WARNING) && line.contains(reason);
        assert!(log.lines().any(is_warning), "{reason} is not in {log}");
    }

    let node = sandbox.start();
    node.client()
        .run("CREATE USER root WITH PASSWORD 'pw' WITH ALL PRIVILEGES");
    assert!(!health_warns(node.client()));
    let users = rows_as(node.client(), "root:pw", "SHOW USERS");
    assert_eq!(users, json!([["ann", false], ["root", true]]));
    assert_eq!(
        run_as(node.client(), "ann:own", "SHOW DATABASES").status,
        200
    );
}

#[test]
fn cluster_that_turns_authentication_on_gets_one_admin_before_any_stranger() {
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set("cluster", "secret", "\"what-all-three-share\"");
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    for node in &mut cluster.nodes {
        node.kill();
        require_credentials(&mut node.sandbox, &ROOT);
    }

    for node in &mut cluster.nodes {
        node.start();
    }
    for node in &cluster.nodes {
        wait::until("the stranger must log in", || {
            let reply = node.client().try_query("", CREATE_ROGUE_ADMIN).unwrap();
            assert!([401, 503].contains(&reply.status), "{}", reply.text());
            (reply.status == 401).then_some(())
        });
    }

    // A wiped node has no admin, but its cluster has.
    let wiped = &mut cluster.nodes[2];
    wiped.kill();
    wipe(wiped.sandbox.path(), &STATE_DIRS);
    require_credentials(&mut wiped.sandbox, &["INFLUXDB_ADMIN_USER=second", ROOT[1]]);
    wiped.start();

    for node in &cluster.nodes {
        wait::eventually(|| {
            let users = rows_as(node.client(), "root:hunter2", "SHOW USERS");
            assert_eq!(users, json!([["root", true]]));
        });
        let log = node.sandbox.log();
        assert!(!log.contains(WARNING), "{log}");
    }
}
