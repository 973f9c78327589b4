//! The takeover of an InfluxDB 2.x, whose authentication, version and alerts follow without a variable.

use std::fs;

use process_tests::{Node, Sandbox, tools};
use serde_json::{Value, json};

use super::{failure, in_image};
use crate::first_start::influxdb_files::run_quoted_command;
use crate::first_start::sandbox_with_env;
use crate::migrate::v2::{RENAME, V2Files};

fn container(files: &V2Files, variables: &[&str]) -> Sandbox {
    let bolt = format!("INFLUXD_BOLT_PATH={}/influxd.bolt", files.path().display());
    in_image(
        sandbox_with_env(&[&[bolt.as_str()], variables].concat()),
        "hyperbytedb",
    )
}

fn get(node: &Node, path: &str) -> Value {
    let login = [("authorization", "Token operator")];
    node.client().send("GET", path, &login, ()).unwrap().json()
}

fn setting(sandbox: &Sandbox, section: &str, key: &str) -> toml::Value {
    let settings: toml::Table = tools::run(&mut sandbox.command(&["config", "show"]))
        .parse()
        .unwrap();
    settings[section][key].clone()
}

#[test]
fn node_from_2x_requires_credentials_despite_leftovers_of_1x_unless_our_own_key_opens_it() {
    let mut files = V2Files::new();
    files.remove_bucket_with_shared_name();
    let leftovers = [
        "INFLUXDB_HTTP_AUTH_ENABLED=false",
        "INFLUXDB_HTTP_SHARED_SECRET=left-over",
        "INFLUXDB_UDP_1_ENABLED=true",
        "INFLUXDB_UDP_1_BIND_ADDRESS=127.0.0.1:0",
        "INFLUXDB_GRAPHITE_ENABLED=true",
        "INFLUXDB_GRAPHITE_BIND_ADDRESS=127.0.0.1:0",
    ];
    let mut sandbox = container(&files, &leftovers);

    let node = sandbox.start();
    assert_eq!(node.client().get("/query?q=SHOW+DATABASES").status, 401);
    assert_eq!(node.client().get("/api/v1/takeover").status, 401);
    assert!(
        node.client()
            .get("/ping")
            .header("x-influxdb-version")
            .trim_start_matches('v')
            .starts_with("2.")
    );
    let points = get(&node, "/query?db=sensors&q=SELECT+v+FROM+m");
    assert_eq!(points["results"][0]["series"][0]["values"][0][1], 0xb1);

    let report = get(&node, "/api/v1/takeover")["report"].take();
    let tokens = get(&node, "/api/v2/authorizations")["authorizations"]
        .as_array()
        .unwrap()
        .len();
    let summary =
        format!("InfluxDB's data has arrived with 3 users, {tokens} tokens and 0 dashboards.");
    assert_eq!(report["summary"], summary);
    assert!(report["notes"].to_string().contains("former"), "{report}");
    for protocol in ["UDP", "Graphite"] {
        assert_eq!(node.listener_addresses(protocol), []);
    }
    let settings = tools::run(&mut sandbox.command(&["config", "show"]));
    assert!(settings.contains("jwt_secret = \"\""), "{settings}");
    node.stop();

    sandbox.set("auth", "enabled", "false");
    assert_eq!(
        sandbox
            .start()
            .client()
            .get("/query?q=SHOW+DATABASES")
            .status,
        200
    );
}

#[test]
fn active_tasks_that_send_stay_active_and_their_receivers_add_to_the_owners() {
    let mut files = V2Files::new();
    files.remove_bucket_with_shared_name();
    let port = tools::free_address()
        .rsplit(':')
        .next()
        .unwrap()
        .to_string();
    // The secret is `http://127.0.0.1:2/key`.
    files.add_secret("hook", "aHR0cDovLzEyNy4wLjAuMToyL2tleQ==");
    files.add_sender(0xf1, "written", "\"http://127.0.0.1:1/key\"", true);
    files.add_sender(0xf2, "secret", "secrets.get(key: \"hook\")", true);
    files.add_sender(0xf3, "paused", "\"http://127.0.0.1:3/key\"", false);
    files.add_sender(
        0xf4,
        "own",
        &format!("\"http://localhost:{port}/write\""),
        true,
    );
    files.add_sender(0xf5, "unknown", "secrets.get(key: \"absent\")", true);
    let with_link =
        format!("\"http://127.0.0.1:1/key\", data: bytes(v: \"http://localhost:{port}/orgs\")");
    files.add_sender(0xf6, "linked", &with_link, true);
    let owners = "HYPERBYTEDB__NOTIFICATIONS__ALLOWED_ORIGINS=http://127.0.0.1:4";
    let sandbox = container(&files, &[owners]).with("server", "port", &port);

    let node = sandbox.start();
    let tasks = get(&node, "/api/v2/tasks?status=active")["tasks"].take();
    let active: Value = tasks
        .as_array()
        .unwrap()
        .iter()
        .map(|task| task["name"].clone())
        .collect();
    assert_eq!(active, json!(["written", "secret", "linked"]));

    let notes = get(&node, "/api/v1/takeover")["report"]["notes"].to_string();
    for (name, has_note) in [
        ("written", false),
        ("secret", false),
        ("paused", true),
        ("own", true),
        ("unknown", true),
        ("linked", true),
    ] {
        assert_eq!(
            notes.contains(&format!("task \\\"{name}\\\"")),
            has_note,
            "{name}: {notes}"
        );
    }

    let allowed = [
        "http://127.0.0.1:4",
        "http://127.0.0.1:1",
        "http://127.0.0.1:2",
    ];
    assert_eq!(
        setting(&sandbox, "notifications", "allowed_origins"),
        allowed.to_vec().into()
    );
}

#[test]
fn two_buckets_of_one_name_refuse_the_takeover_and_the_advised_command_completes_it() {
    let files = V2Files::new();
    let sandbox = container(&files, &[]);
    let message = failure(&sandbox);
    assert!(message.contains("--db 00000000000000b4:NEW"), "{message}");

    let renaming = message.replace("migrate-volume", &format!("migrate-volume {RENAME}"));
    tools::run(&mut run_quoted_command(&sandbox, &renaming));

    let node = sandbox.start();
    assert_eq!(node.client().get("/query?q=SHOW+DATABASES").status, 401);
    let points = get(&node, "/query?db=theirs&q=SELECT+v+FROM+m");
    assert_eq!(points["results"][0]["series"][0]["values"][0][1], 0xb4);
}

#[test]
fn volume_that_is_the_engines_path_is_taken_over_and_its_copy_does_not_count_as_a_change() {
    let mut files = V2Files::new();
    files.remove_bucket_with_shared_name();
    let engine = format!("INFLUXD_ENGINE_PATH={}", files.move_engine(".").display());
    let sandbox = container(&files, &[&engine]);
    sandbox.start().stop();

    assert_eq!(
        get(&sandbox.start(), "/api/v1/takeover")["warning"],
        Value::Null
    );
}

#[test]
fn certificate_and_key_of_2x_turn_tls_on_unless_the_owner_has_chosen_otherwise() {
    let mut sandbox = sandbox_with_env(&[
        "INFLUXD_CONFIG_PATH=influxd.toml",
        "INFLUXD_TLS_KEY=theirs.key",
    ]);
    fs::write(
        sandbox.path().join("influxd.toml"),
        "tls-cert = 'theirs.pem'",
    )
    .unwrap();
    assert_eq!(setting(&sandbox, "server", "tls_enabled"), true.into());
    assert_eq!(
        setting(&sandbox, "server", "tls_cert_path"),
        "theirs.pem".into()
    );
    assert_eq!(
        setting(&sandbox, "server", "tls_key_path"),
        "theirs.key".into()
    );

    sandbox
        .launcher
        .push("HYPERBYTEDB__SERVER__TLS_CERT_PATH=ours.pem".to_string());
    assert_eq!(
        setting(&sandbox, "server", "tls_cert_path"),
        "ours.pem".into()
    );

    for (variable, expected) in [
        (
            "HYPERBYTEDB__SERVER__TLS_ENABLED",
            "server.tls_enabled = false overrides it",
        ),
        (
            "HYPERBYTEDB__CLUSTER__ENABLED",
            "the replicator does not read it",
        ),
    ] {
        let value = variable.contains("CLUSTER").to_string();
        crate::influx::assert_failure(
            sandbox.command(&["config", "show"]).env(variable, value),
            2,
            expected,
        );
    }
}

#[test]
fn node_from_2x_ignores_the_port_and_the_tls_of_1x_unless_it_has_followed_them_before() {
    let mut files = V2Files::new();
    files.remove_bucket_with_shared_name();
    let mut sandbox = container(
        &files,
        &[
            "INFLUXDB_HTTP_HTTPS_ENABLED=true",
            "INFLUXD_TLS_CERT=/etc/ssl/influxdb.pem",
        ],
    );
    sandbox.start().stop();
    assert!(
        sandbox.log().contains("serves plain HTTP"),
        "{}",
        sandbox.log()
    );

    sandbox.launcher.extend(
        [
            "INFLUXDB_HTTP_HTTPS_ENABLED=false",
            "INFLUXDB_HTTP_BIND_ADDRESS=:8087",
        ]
        .map(String::from),
    );
    assert_eq!(setting(&sandbox, "server", "port"), 8086.into());

    fs::remove_file(
        files
            .path()
            .join("hyperbytedb/meta/ignores-influxdb1-address"),
    )
    .unwrap();
    assert_eq!(setting(&sandbox, "server", "port"), 8087.into());
}
