//! A node with the variables, the volume and the health check of a Compose file for InfluxDB 2.x.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;

use process_tests::{Node, Sandbox, environment, tools};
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
    let mut other = sandbox.command(&["influx", "scripts", "list", "--org", "home"]);
    assert_failure(
        &mut other,
        2,
        "`influx scripts list` is not among the commands of InfluxDB 2.x",
    );
    by_variable.env("INFLUX_HOST", format!("{}/elsewhere", node.url()));
    assert_eq!(by_variable.output().unwrap().status.code(), Some(1));
}

#[test]
fn influx_in_the_container_needs_no_flags_with_or_without_its_configs_file() {
    let sandbox = sandbox_with_env(&[&SETUP[..], &["INFLUX_CONFIGS_PATH=etc/configs"]].concat());
    let node = sandbox.start();
    let address = node.url().trim_start_matches("http://");
    let list_buckets = |has_variables: bool| {
        let mut command = sandbox.command(&["influx", "bucket", "list"]);
        command.env(
            "HYPERBYTEDB__SERVER__PORT",
            address.rsplit(':').next().unwrap(),
        );
        if !has_variables {
            command.env_remove("DOCKER_INFLUXDB_INIT_PASSWORD");
        }
        assert!(tools::run(&mut command).contains("\tfirst\t"));
    };
    list_buckets(false);
    fs::remove_file(sandbox.path().join("etc/configs")).unwrap();
    list_buckets(true);
    let mut remote = sandbox.command(&["influx", "bucket", "list", "--host", node.url()]);
    assert_failure(&mut remote, 1, "401");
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

#[test]
fn paths_in_the_configuration_file_lead_to_the_files_of_influxdb_2() {
    let files = V2Files::new();
    let (bolt, engine) = (
        files.path().join("influxd.bolt"),
        files.move_engine("some where"),
    );
    let mut sandbox = sandbox_with_env(&["INFLUXD_CONFIG_PATH=."]);
    let text = format!(
        "bolt-path: {}\nengine-path: {}\n",
        bolt.display(),
        engine.display()
    );
    fs::write(sandbox.path().join("config.yml"), text).unwrap();
    let message = refusal(&sandbox).replace("migrate-volume", &format!("migrate-volume {RENAME}"));
    tools::run(&mut run_quoted_command(&sandbox, &message));
    let variables = quoted_lines(&message, "HYPERBYTEDB__").into_iter();
    sandbox.launcher.extend(variables.map(str::to_string));
    let node = sandbox.start();
    let reply = node
        .client()
        .get("/query?db=theirs&u=any&p=operator&q=SELECT+v+FROM+m");
    assert_eq!(
        reply.json()["results"][0]["series"][0]["values"][0][1],
        0xb4
    );
}

#[test]
fn address_in_the_configuration_file_is_followed_unless_the_node_had_data_before() {
    for had_data in [false, true] {
        let mut sandbox = Sandbox::new();
        if had_data {
            sandbox.start().stop();
        }
        sandbox.launcher = ["env", "INFLUXD_CONFIG_PATH=influxd.json"]
            .map(String::from)
            .into();
        fs::write(
            sandbox.path().join("influxd.json"),
            r#"{"http-bind-address": ":9999"}"#,
        )
        .unwrap();
        // The sandbox's own port overrides the address, and `config show` does not read that.
        sandbox.start().stop();
        let mut show = sandbox.command(&["config", "show", "--changed"]);
        show.env(
            "HYPERBYTEDB__STORAGE__META_DIR",
            sandbox.path().join("meta"),
        );
        assert_eq!(tools::run(&mut show).contains("port = 9999"), !had_data);
        assert_eq!(sandbox.log().contains("keeps its port"), had_data);
    }
}

#[test]
fn flags_take_effect_or_repeat_a_default_and_half_of_tls_is_named() {
    let files = V2Files::new();
    let bolt = format!("--bolt-path={}/influxd.bolt", files.path().display());
    // The machine that runs the tests may have an influxdb.conf.
    let sandbox = sandbox_with_env(&[
        "HYPERBYTEDB__SERVER__PORT=0",
        "INFLUXDB_CONFIG_PATH=/dev/null",
    ]);
    let defaults = [
        "--log-level",
        "info",
        "--http-idle-timeout=3m0s",
        "--no-tasks=false",
        &bolt,
    ];
    for first in ["run", "--reporting-disabled", "influxd"] {
        let mut command = sandbox.command(&[&[first], &defaults[..]].concat());
        assert_failure(&mut command, 1, "will not start empty beside them");
    }
    assert_failure(
        &mut sandbox.command(&["run", &bolt, "--store=memory"]),
        2,
        "-store is not supported",
    );
    assert_failure(
        &mut sandbox.command(&["run", &bolt, "--tls-key", "k"]),
        1,
        "serves plain HTTP",
    );
    fs::write(sandbox.path().join("config.toml"), "TLS-Cert = 'c'").unwrap();
    let mut command = sandbox.command(&["run", &bolt]);
    assert_failure(
        command.env("INFLUXD_CONFIG_PATH", "."),
        1,
        "TLS-Cert in ./config.toml: the node serves plain HTTP",
    );
}

#[test]
fn node_in_place_of_influxdb_2_passes_its_health_checks_and_has_its_limits() {
    let token = ["DOCKER_INFLUXDB_INIT_ADMIN_TOKEN=t"];
    let sandbox = sandbox_with_env(&[&SETUP[..], &token].concat()).with(
        "server",
        "max_body_size_bytes",
        "3000000",
    );
    let node = sandbox.start();
    assert_eq!(node.client().get("/").status, 200);
    assert_eq!(Sandbox::new().start().client().get("/").status, 404);
    let (_, port) = node.url().rsplit_once(':').unwrap();
    let mut ping = sandbox.command(&["influx", "ping"]);
    assert_eq!(
        tools::run(ping.env("INFLUXD_HTTP_BIND_ADDRESS", format!(":{port}"))).trim(),
        "OK"
    );

    let write = |lines: String| {
        node.client()
            .send("POST", "/write?db=first&u=any&p=t", &[], lines)
            .unwrap()
    };
    assert_eq!(
        write(
            (0..100_001)
                .map(|id| format!("m,id={id} v=1 1\n"))
                .collect()
        )
        .status,
        204
    );
    let refusal = write("#".repeat(3_000_001));
    assert!(
        refusal.status == 413 && refusal.text().contains("server.max_body_size_bytes"),
        "{}",
        refusal.text()
    );
    let mut show = sandbox.command(&["config", "show"]);
    let limit = tools::run(show.env("INFLUXDB_DATA_MAX_VALUES_PER_TAG", "7"));
    assert!(
        limit.contains("max_tag_values_per_measurement = 7"),
        "{limit}"
    );
}

#[test]
fn executable_init_script_runs_as_a_program_of_its_own() {
    let further = ["HYPERBYTEDB_INIT_DIR=scripts", "HYPERBYTEDB_INIT_PORT=0"];
    let sandbox = sandbox_with_env(&[&SETUP[..], &further].concat());
    let path = |name: &str| sandbox.path().join("scripts").join(name);
    fs::create_dir(path("")).unwrap();
    let add = |name: &str, text: &str| {
        fs::write(path(name), text).unwrap();
        fs::set_permissions(path(name), Permissions::from_mode(0o755)).unwrap();
    };
    add("a.sh", "export SOURCED=yes");
    add(
        "b.bash",
        "#!/bin/sh\nfalse\necho $SOURCED >\"$(dirname \"$0\")/../mark\"",
    );
    add("c.sh", "#!/bin/sh\nexit 3");
    let exit = sandbox.run_until_exit();
    assert!(
        !exit.status.success() && exit.output.contains("c.sh failed"),
        "{}",
        exit.output
    );
    assert_eq!(
        fs::read_to_string(sandbox.path().join("mark")).unwrap(),
        "yes\n"
    );
}

#[test]
fn only_the_nodes_user_gains_access_to_the_volume_as_root() {
    process_tests::privileges::require_root();
    let (files, sandbox) = (V2Files::new(), Sandbox::new());
    let path = |name: &str| files.path().join(name).display().to_string();
    fs::write(path("influxd.sqlite"), "token").unwrap();
    for (name, mode) in [("influxd.sqlite", 0o644), ("", 0o700)] {
        fs::set_permissions(path(name), Permissions::from_mode(mode)).unwrap();
    }
    let (bolt, into) = (path("influxd.bolt"), path("migrated"));
    tools::run(&mut sandbox.command(&[
        "migrate-volume",
        "--bolt-path",
        &bolt,
        "--into",
        &into,
        "--owner=1500:0",
        RENAME,
    ]));
    let can_read = |user, group, name| {
        let status = environment::command("test")
            .args(["-r", &path(name)])
            .uid(user)
            .gid(group)
            .status();
        status.unwrap().success()
    };
    assert!(can_read(1500, 0, "migrated/meta/CURRENT"));
    assert!(!can_read(4242, 0, "influxd.sqlite") && !can_read(4242, 4242, "influxd.sqlite"));
}
