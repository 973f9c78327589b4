//! A node with the variables, the volume and the health check of a Compose file for InfluxDB 2.x.

use std::fs;

use process_tests::{Node, tools};
use serde_json::{Value, json};

use super::influxdb_files::{quoted_lines, refusal, run_quoted_command};
use super::sandbox_with_env;
use crate::influx::assert_failure;
use crate::migrate::v2::{RENAME, V2Files};

const SETUP: [&str; 5] = [
    "DOCKER_INFLUXDB_INIT_MODE=setup",
    "DOCKER_INFLUXDB_INIT_USERNAME=root",
    "DOCKER_INFLUXDB_INIT_PASSWORD=hunter2-hunter2",
    "DOCKER_INFLUXDB_INIT_ORG=home",
    "DOCKER_INFLUXDB_INIT_BUCKET=first",
];

fn write_status(node: &Node, bucket: &str, token: &str) -> u16 {
    let (path, login) = (
        format!("/api/v2/write?org=home&bucket={bucket}"),
        format!("Token {token}"),
    );
    let reply = node
        .client()
        .send("POST", &path, &[("authorization", &login)], "m v=1");
    reply.unwrap().status
}

fn rows(node: &Node, statement: &str) -> Value {
    let reply = node
        .client()
        .get(&format!("/query?u=root&p=hunter2-hunter2&q={statement}"));
    reply.json()["results"][0]["series"][0]["values"].take()
}

#[test]
fn init_variables_set_up_once_require_credentials_and_reach_scripts() {
    let further = [
        "DOCKER_INFLUXDB_INIT_RETENTION=1w",
        "DOCKER_INFLUXDB_INIT_ADMIN_TOKEN_FILE=token",
        "HYPERBYTEDB_INIT_DIR=scripts",
        "HYPERBYTEDB_INIT_PORT=0",
        // InfluxDB 2.x ignores these.
        "INFLUXDB_HTTP_AUTH_ENABLED=false",
        "INFLUXDB_ADMIN_USER=left-over",
    ];
    let sandbox = sandbox_with_env(&[&SETUP[..], &further].concat());
    fs::write(sandbox.path().join("token"), "my-token\n").unwrap();
    fs::create_dir(sandbox.path().join("scripts")).unwrap();
    let script = r#"curl --fail --header "Authorization: Token $INFLUX_TOKEN" --data 's v=1' \
        "$INFLUX_HOST/api/v2/write?bucket=$DOCKER_INFLUXDB_INIT_BUCKET_ID""#;
    fs::write(sandbox.path().join("scripts/a.sh"), script).unwrap();
    sandbox.start().stop();
    let node = sandbox.start();
    assert_eq!(write_status(&node, "first", "my-token"), 204);
    assert_eq!(write_status(&node, "first", "other"), 401);
    assert_eq!(rows(&node, "SHOW+USERS").as_array().unwrap().len(), 1);
    assert_eq!(
        rows(&node, "SHOW+RETENTION+POLICIES+ON+first")[0][1],
        "168h0m0s"
    );
    assert_eq!(rows(&node, "SELECT+count(v)+FROM+first..s")[0][1], 1);
    let log = sandbox.log();
    assert!(
        !log.contains("hunter2") && !log.contains("my-token"),
        "{log}"
    );

    let ping = ["influx", "ping", "--host", node.url()];
    assert_eq!(tools::run(&mut sandbox.command(&ping)).trim(), "OK");
    let mut by_variable = sandbox.command(&["influx", "ping"]);
    tools::run(by_variable.env("INFLUX_HOST", node.url()));
    let mut other = sandbox.command(&["influx", "bucket", "list", "--org", "home"]);
    assert_failure(
        &mut other,
        2,
        "`influx bucket` is a command of InfluxDB 2.x",
    );
    by_variable.env("INFLUX_HOST", format!("{}/elsewhere", node.url()));
    assert_eq!(by_variable.output().unwrap().status.code(), Some(1));
}

#[test]
fn generated_token_is_logged_and_invalid_variables_are_named() {
    let sandbox = sandbox_with_env(&SETUP);
    let node = sandbox.start();
    let log = sandbox.log();
    let (_, rest) = log.split_once("DOCKER_INFLUXDB_INIT_ADMIN_TOKEN:").unwrap();
    assert_eq!(write_status(&node, "first", &rest[..88]), 204);
    for variable in [
        "MODE=upgrade",
        "ORG=",
        "RETENTION=soon",
        "BUCKET=_tasks",
        "PASSWORD_FILE=absent",
    ] {
        let variable = format!("DOCKER_INFLUXDB_INIT_{variable}");
        let exit = sandbox_with_env(&[&SETUP[..], &[&variable]].concat()).run_until_exit();
        let (name, _) = variable.split_once('=').unwrap();
        assert!(
            !exit.status.success() && exit.output.contains(name),
            "{}",
            exit.output
        );
    }
}

#[test]
fn command_in_the_refusal_migrates_a_volume_of_influxdb_2() {
    let files = V2Files::new();
    let bolt = format!("INFLUXD_BOLT_PATH={}/influxd.bolt", files.path().display());
    let mut sandbox = sandbox_with_env(&[&bolt]);
    let message = refusal(&sandbox);
    assert_failure(&mut run_quoted_command(&sandbox, &message), 1, ":NEW");
    let renaming = message.replace("migrate-volume", &format!("migrate-volume {RENAME}"));
    tools::run(&mut run_quoted_command(&sandbox, &renaming));
    let variables = quoted_lines(&message, "HYPERBYTEDB__").into_iter();
    sandbox.launcher.extend(variables.map(str::to_string));
    let node = sandbox.start();
    assert_eq!(write_status(&node, "theirs", "next-door"), 204);
    assert_eq!(write_status(&node, "theirs", "home"), 403);
}

#[test]
fn volume_without_a_server_owner_gets_a_new_admin_and_promotes_nobody() {
    let mut files = V2Files::new();
    files.retire_server_owner();
    let bolt = format!("INFLUXD_BOLT_PATH={}/influxd.bolt", files.path().display());
    let mut sandbox = sandbox_with_env(&[&bolt]);
    let message = refusal(&sandbox).replace("migrate-volume", &format!("migrate-volume {RENAME}"));
    let output = tools::run(&mut run_quoted_command(&sandbox, &message));
    let (_, rest) = output
        .split_once("operator with the password ")
        .expect(&output);
    let password = rest.lines().next().unwrap();
    let variables = quoted_lines(&message, "HYPERBYTEDB__").into_iter();
    sandbox.launcher.extend(variables.map(str::to_string));
    let node = sandbox.start();
    let query = format!("/query?u=operator&p={password}&q=SHOW+USERS");
    assert_eq!(
        node.client().get(&query).json()["results"][0]["series"][0]["values"],
        json!([["bert", false], ["operator", true]])
    );
    assert_eq!(node.client().get("/api/v2/setup").json()["allowed"], false);
    assert_eq!(write_status(&node, "sensors", "berts"), 204);
}
