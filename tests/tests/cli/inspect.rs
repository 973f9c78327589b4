//! Commands and routes that inspect and compact the files on disk.

use std::fs;
use std::process::Output;
use std::time::UNIX_EPOCH;

use process_tests::https::{CertificateAuthority, FASTEST_KEY_KIND};
use process_tests::node::quote_path;
use process_tests::random::SeededRng;
use process_tests::{Client, Node, Sandbox, tools, wait};
use serde_json::{Value, json};

const DAY_NS: i64 = 86_400_000_000_000;

/// Runs the binary in the sandbox with its configuration. Returns the exit status and the output.
fn run(sandbox: &Sandbox, arguments: &[&str]) -> (Option<i32>, String) {
    let config = sandbox.write_config();
    let mut command = sandbox.command(arguments);
    command.arg("--config").arg(config);
    let Output {
        status,
        stdout,
        stderr,
    } = command.output().expect("the command runs");
    let text = [stdout, stderr].concat();
    (status.code(), String::from_utf8_lossy(&text).into_owned())
}

fn inspect_json(sandbox: &Sandbox, subcommand: &str) -> Value {
    let (status, text) = run(sandbox, &["inspect", subcommand, "--json"]);
    assert_eq!(status, Some(0), "{subcommand}: {text}");
    serde_json::from_str(&text).unwrap_or_else(|error| panic!("{subcommand}: {error}: {text}"))
}

/// Creates `db` with a policy that is too short for files of several days. Returns the start of a day ten days ago.
fn create_database_with_daily_files(client: &Client) -> i64 {
    client.run("CREATE DATABASE db WITH DURATION 30d SHARD DURATION 1d");
    let now_ns = UNIX_EPOCH.elapsed().expect("a time after 1970").as_nanos() as i64;
    (now_ns / DAY_NS - 10) * DAY_NS
}

/// Starts a node with three days of data for ten hosts. Four restarts flush it into twelve files.
fn start_with_data(sandbox: &Sandbox) -> Node {
    let mut node = sandbox.start();
    let start_ns = create_database_with_daily_files(node.client());
    for part in 0..4 {
        let mut lines = String::new();
        for index in 0..3000 {
            let (day, host) = (index % 3, index % 10);
            let time = start_ns + day * DAY_NS + (index * 4 + part) * 1_000_000;
            lines.push_str(&format!("m,host=h{host} v={index} {time}\n"));
        }
        node.client().write("db", &lines);
        node.stop();
        node = sandbox.start();
    }
    node
}

fn compaction_debt(client: &Client) -> u64 {
    let usage = client.get("/api/v1/storage").json();
    let policy = &usage["databases"][0]["policies"][0];
    policy["debt_files"].as_u64().expect("a number of files")
}

#[test]
fn storage_usage_counts_rows_before_and_after_a_flush() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    node.client().write("db", "m v=1 1\nm v=2 2\nn v=3 3");
    let counts = |client: &Client| {
        let usage = client.get("/api/v1/storage").json();
        let policy = &usage["databases"][0]["policies"][0];
        ["rows", "unflushed_rows", "unflushed_bytes"]
            .map(|member| policy[member].as_u64().expect("a count"))
    };
    let [rows, unflushed_rows, unflushed_bytes] = counts(node.client());
    assert_eq!((rows, unflushed_rows), (0, 3));
    assert!(unflushed_bytes > 0);
    node.stop();
    let node = sandbox.start();
    assert_eq!(counts(node.client())[..2], [3, 0]);
}

#[test]
fn manual_compaction_is_visible_to_inspect() {
    let sandbox = Sandbox::new().with("compaction", "enabled", "false");
    let node = start_with_data(&sandbox);
    let client = node.client();
    let expected = client.rows("db", "SELECT sum(v), count(v) FROM m");
    assert_eq!(compaction_debt(client), 9);
    let usage = client.get("/api/v1/storage").json();
    let largest = &usage["databases"][0]["policies"][0]["largest"][0];
    assert_eq!(
        (&largest["measurement"], &largest["files"], &largest["rows"]),
        (&json!("m"), &json!(12), &json!(12_000))
    );
    let catalog = inspect_json(&sandbox, "catalog");
    let files_per_slot = |catalog: &Value| -> Vec<Value> {
        let measurement = &catalog["databases"][0]["policies"][0]["measurements"][0];
        let slots = measurement["slots"].as_array().cloned().unwrap_or_default();
        slots.iter().map(|slot| slot["files"].clone()).collect()
    };
    assert_eq!(files_per_slot(&catalog), [4, 4, 4]);
    let request = json!({ "db": "db", "to": "1999-01-01T00:00:00Z", "wait_secs": 60 }).to_string();
    let compact = |body: &str| {
        let reply = client.send("POST", "/api/v1/compact", &[], body);
        let reply = reply.expect("a reply");
        (reply.status, reply.json())
    };
    assert_eq!(compact(&request).0, 200);
    assert_eq!(
        compaction_debt(client),
        9,
        "no points are in that time range"
    );
    let arguments = ["compact", "--db", "db", "--wait", "--url", node.url()];
    let (status, text) = run(&sandbox, &arguments);
    assert_eq!(
        (status, text.as_str()),
        (Some(0), "compaction complete: 3 files\n")
    );
    assert_eq!(compaction_debt(client), 0);
    assert_eq!(
        files_per_slot(&inspect_json(&sandbox, "catalog")),
        [1, 1, 1]
    );
    assert_eq!(
        client.rows("db", "SELECT sum(v), count(v) FROM m"),
        expected
    );
    assert_eq!(compact("{\"db\": \"none\"}").0, 404);
    let (status, error) = compact("{\"database\": \"db\"}");
    assert_eq!(status, 400, "{error}");
    client.write("db", "n v=1");
    let wal = inspect_json(&sandbox, "wal");
    assert_eq!(wal["unflushed_entries"], 1, "{wal}");
    assert_eq!(inspect_json(&sandbox, "verify")["files"], 3);
    assert_eq!(inspect_json(&sandbox, "orphans")["missing"], json!([]));
    assert_eq!(
        client.rows("db", "SELECT v FROM n").len(),
        1,
        "the node still serves queries"
    );
}

/// Simulates an operator who imports history in random order, compacts it and deletes a host.
#[test]
fn compaction_yields_daily_files_and_purges_deleted_host() {
    let sandbox =
        Sandbox::new()
            .with("flush", "interval_secs", "1")
            .with("compaction", "enabled", "false");
    let node = sandbox.start();
    let client = node.client();
    let start_ns = create_database_with_daily_files(client);
    let mut lines: Vec<String> = (0..3 * 24 * 50)
        .map(|index| {
            let (hour, host) = (index / 50, index % 50);
            let time = start_ns + hour * (DAY_NS / 24);
            format!("m,host=h{host} v={index} {time}")
        })
        .collect();
    let mut rng = SeededRng::new(7);
    for index in (1..lines.len()).rev() {
        lines.swap(index, rng.below(index + 1));
    }
    let compact = || {
        let body = "{\"db\": \"db\", \"wait_secs\": 40}";
        let reply = client.send("POST", "/api/v1/compact", &[], body);
        assert_eq!(reply.expect("a reply").status, 200);
    };
    let file_count = || sandbox.data_files(".parquet").len();
    for batch in lines.chunks(900) {
        let before = file_count();
        client.write("db", &batch.join("\n"));
        wait::until("a flush", || (file_count() > before).then_some(()));
    }
    // These points are in memory when the compaction is requested.
    client.write("db", &lines[..10].join("\n"));
    let query = "SELECT sum(v), count(v) FROM m GROUP BY host";
    let expected = client.query("db", query);
    compact();
    assert_eq!(file_count(), 3);
    assert_eq!(client.query("db", query), expected);

    let _deleted = client.query("db", "DELETE FROM m WHERE host = 'h7'");
    compact();
    assert_eq!(file_count(), 3);
    for file in sandbox.data_files(".parquet") {
        let (_, text) = run(
            &sandbox,
            &["inspect", "parquet", &file.to_string_lossy(), "--json"],
        );
        assert!(!text.contains("\"h7\""), "{text}");
    }
}

#[test]
fn compact_with_wait_returns_once_a_slow_purger_has_removed_the_replaced_files() {
    let sandbox = Sandbox::new().with_variable("HYPERBYTEDB_TEST_WORKER_DELAY_MS", "500");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    node.client().write("db", "m v=1 1");
    node.client().flush();
    node.client().write("db", "m v=2 2");

    tools::run(&mut sandbox.command(&["compact", "--wait", "--url", node.url()]));

    assert_eq!(sandbox.data_files(".parquet").len(), 1);
    assert_eq!(node.client().rows("db", "SELECT v FROM m").len(), 2);
}

#[test]
fn corrupt_file_is_reported_by_inspect_verify() {
    // A file replaced by compaction stays on disk for a moment, but verify no longer checks it.
    let sandbox = Sandbox::new().with("compaction", "enabled", "false");
    let node = start_with_data(&sandbox);
    node.stop();
    let file = &sandbox.data_files(".parquet")[0];
    let path = file.to_string_lossy().into_owned();
    let (status, text) = run(&sandbox, &["inspect", "parquet", &path]);
    assert_eq!(status, Some(0), "{text}");
    assert!(
        text.contains("10 series") && text.contains("{host=h0}"),
        "{text}"
    );
    let mut bytes = fs::read(file).expect("the file");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 4;
    fs::write(file, bytes).expect("the file");
    let (status, text) = run(&sandbox, &["inspect", "verify"]);
    assert_eq!(status, Some(1));
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    assert!(text.contains(name.as_ref()), "{text}");
    let (status, text) = run(&sandbox, &["compact", "--url", "http://127.0.0.1:1"]);
    assert_eq!(status, Some(4), "{text}");
}

#[test]
fn command_connects_with_tls_and_admin_credentials() {
    let mut sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client()
        .run("CREATE USER root WITH PASSWORD 'secret' WITH ALL PRIVILEGES");
    node.stop();
    let authority = CertificateAuthority::new(sandbox.path(), "root");
    let pair = authority.issue(sandbox.path(), "node", FASTEST_KEY_KIND);
    sandbox.set("auth", "enabled", "true");
    sandbox.set("server", "tls_enabled", "true");
    sandbox.set("server", "tls_cert_path", &quote_path(&pair.certificate));
    sandbox.set("server", "tls_key_path", &quote_path(&pair.key));
    let node = sandbox.start();
    let ca_path = authority.certificate.to_string_lossy();
    let compact = |user_args: &[&str], password: &str| {
        let mut command = sandbox.command(&["compact", "--url", node.url()]);
        command.args(["--ca", &ca_path]).args(user_args);
        command.env("HYPERBYTEDB_PASSWORD", password);
        let output = command.output().expect("the command runs");
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        (output.status.code(), text)
    };
    assert_eq!(
        compact(&["--user", "root"], "secret"),
        (Some(0), String::new())
    );
    for (status, text) in [compact(&["--user", "root"], "wrong"), compact(&[], "")] {
        assert!(status == Some(1) && text.contains("401"), "{text}");
    }
}
