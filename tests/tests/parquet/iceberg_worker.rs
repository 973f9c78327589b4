//! A node with `iceberg.location` keeps its Iceberg tables current.

#![allow(clippy::unwrap_used)]

use std::fs;
use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::{Mutex, mpsc};
use std::thread;
use std::time::Duration;

use process_tests::client::Reply;
use process_tests::http_faults::HttpFaultProxy;
use process_tests::node::quote_path;
use process_tests::{Client, S3Service, Sandbox, wait};
use serde_json::{Value, json};

/// Well below the minute after which the worker refreshes its status anyway.
const STATUS_DEADLINE: Duration = Duration::from_secs(30);

fn location(sandbox: &Sandbox) -> PathBuf {
    sandbox.path().join("tables")
}

fn exporting_sandbox(interval: &str) -> Sandbox {
    let sandbox = Sandbox::new().with("iceberg", "interval", &format!("{interval:?}"));
    let location = quote_path(&location(&sandbox));
    sandbox.with("iceberg", "location", &location)
}

/// A node that exports on request, through a proxy.
fn sandbox_with_bucket(service: &S3Service, proxy: &HttpFaultProxy) -> Sandbox {
    service
        .configure(Sandbox::new())
        .with("storage.s3", "endpoint", &format!("{:?}", proxy.url()))
        .with("storage.s3", "region", "'us-east-1'")
        .with("iceberg", "location", "'s3://files/tables'")
        .with("iceberg", "interval", "0")
}

/// The number of rows in the current snapshot of a table, given as `database/policy/measurement`.
fn row_count(sandbox: &Sandbox, table: &str) -> Option<u64> {
    let directory = location(sandbox).join(table).join("metadata");
    let version = fs::read_to_string(directory.join("version-hint.text")).ok()?;
    let file = directory.join(format!("v{}.metadata.json", version.trim()));
    let metadata: Value = serde_json::from_slice(&fs::read(file).ok()?).unwrap();
    let mut snapshots = metadata["snapshots"].as_array()?.iter();
    let current = snapshots.find(|s| s["snapshot-id"] == metadata["current-snapshot-id"])?;
    current["summary"]["total-records"].as_str()?.parse().ok()
}

fn wait_for_rows(sandbox: &Sandbox, table: &str, rows: u64) {
    wait::until(&format!("{rows} rows in {table}"), || {
        (row_count(sandbox, table) == Some(rows)).then_some(())
    });
}

fn wait_for_status(client: &Client, description: &str, holds: impl Fn(&Value) -> bool) -> Value {
    wait::until_within(description, STATUS_DEADLINE, || {
        Some(client.get("/api/v1/iceberg").json()).filter(&holds)
    })
}

fn export_now(client: &Client) -> Reply {
    client.send("POST", "/api/v1/iceberg", &[], "").unwrap()
}

fn metric(client: &Client, name: &str) -> f64 {
    let (text, prefix) = (
        client.get("/metrics").text(),
        format!("hyperbytedb_iceberg_{name} "),
    );
    let value = text.lines().find_map(|line| line.strip_prefix(&prefix));
    value.unwrap().parse().unwrap()
}

#[test]
fn periodic_export_follows_writes_and_deletes() {
    let sandbox = exporting_sandbox("200ms");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", "m v=1 1000\nm v=2 2000");
    wait_for_rows(&sandbox, "d/autogen/m", 2);
    client.write("d", "m v=3");
    wait_for_rows(&sandbox, "d/autogen/m", 3);
    let _deleted = client.query("d", "DELETE FROM m WHERE time <= 2000");
    wait_for_rows(&sandbox, "d/autogen/m", 1);
    assert_eq!(metric(client, "exporter"), 1.0);
    assert_eq!(metric(client, "interval_seconds"), 0.2);
    assert_eq!(metric(client, "failed_runs_total"), 0.0);
    assert!(metric(client, "lag_seconds").is_finite());
    assert!(metric(client, "written_bytes_total") > 0.0);
}

#[test]
fn partly_failed_export_is_no_success_and_is_retried_before_the_interval() {
    let sandbox = exporting_sandbox("1h");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    let before = export_now(client).json();
    let obstacle = location(&sandbox).join("d/autogen/blocked");
    fs::create_dir_all(obstacle.parent().unwrap()).unwrap();
    fs::write(&obstacle, "a file in place of the table's directory").unwrap();
    client.write("d", "blocked v=1\nother v=1");

    let reply = export_now(client);
    assert_eq!(reply.status, 500);
    assert!(
        reply.text().contains("d/autogen/blocked"),
        "{}",
        reply.text()
    );
    assert_eq!(row_count(&sandbox, "d/autogen/other"), Some(1));
    let status = client.get("/api/v1/iceberg").json();
    assert_eq!(status["last_run"]["failed_tables"], 1, "{status}");
    assert!(before["last_success"].is_object(), "{before}");
    assert_eq!(status["last_success"], before["last_success"]);
    assert_eq!(metric(client, "last_run_failed"), 1.0);
    assert!(metric(client, "failed_runs_total") >= 1.0);

    fs::remove_file(obstacle).unwrap();
    let status = wait_for_status(client, "a retry succeeds", |status| {
        status["last_success"] != before["last_success"]
    });
    assert_eq!(status["last_run"]["failures"], json!([]));
    assert_eq!(row_count(&sandbox, "d/autogen/blocked"), Some(1));
    assert_eq!(metric(client, "last_run_failed"), 0.0);
}

#[test]
fn restart_keeps_the_lag_and_the_schedule_unless_the_settings_changed() {
    let mut sandbox = exporting_sandbox("1h");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1000");
    let before = export_now(node.client()).json();
    node.client().write("d", "m v=2 2000");
    node.kill();
    let leftover = sandbox.path().join("meta/iceberg/leftover");
    fs::write(&leftover, "").unwrap();

    let node = sandbox.start();
    assert!(!leftover.exists());
    let status = wait_for_status(node.client(), "the lag is known", |status| {
        status["lag_seconds"].is_number()
    });
    assert_eq!(status["last_success"], before["last_success"]);
    assert!(status["lag_seconds"].as_f64() > before["lag_seconds"].as_f64());
    assert_eq!(metric(node.client(), "runs_total"), 0.0);
    assert_eq!(row_count(&sandbox, "d/autogen/m"), Some(1));
    node.kill();

    sandbox.set("iceberg", "databases", "['d']");
    let _node = sandbox.start();
    wait_for_rows(&sandbox, "d/autogen/m", 2);
}

#[test]
fn wiped_node_does_not_take_the_last_success_for_its_own() {
    let sandbox = exporting_sandbox("1h");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1");
    assert_eq!(export_now(node.client()).status, 200);
    node.kill();

    let wiped = Sandbox::new().with("iceberg", "location", &quote_path(&location(&sandbox)));
    let node = wiped.start();
    let status = wait_for_status(node.client(), "an export ends", |status| {
        status["last_run"].is_object()
    });
    assert_eq!(status["last_run"]["failed_tables"], 1, "{status}");
    assert_eq!(metric(node.client(), "lag_seconds"), f64::INFINITY);
    assert_eq!(row_count(&sandbox, "d/autogen/m"), Some(1));
}

#[test]
fn silent_bucket_delays_neither_start_nor_shutdown() {
    let bucket = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("'http://{}'", bucket.local_addr().unwrap());
    let sandbox = Sandbox::new()
        .with("iceberg", "location", "'s3://tables/all'")
        .with("storage.s3", "endpoint", &endpoint)
        .with("storage.s3", "region", "'us-east-1'")
        .with("storage.s3", "access_key_id", "'key'")
        .with("storage.s3", "secret_access_key", "'secret'");
    let node = sandbox.start();
    let status = wait_for_status(node.client(), "an export starts", |status| {
        status["running_since"].is_string()
    });
    assert_eq!(status["lag_seconds"], Value::Null);
    assert_eq!(metric(node.client(), "lag_seconds"), f64::INFINITY);
    assert_eq!(node.client().get("/health").status, 200);
    node.stop();
}

#[test]
fn hanging_upload_blocks_no_change_and_its_request_is_answered_at_shutdown() {
    let service = S3Service::s3s();
    let (upload_started, uploads) = mpsc::channel();
    let (_release, released) = mpsc::channel::<()>();
    let released = Mutex::new(released);
    let hold_uploads = move |head: &str, _: &[u8]| {
        if head.starts_with("PUT ") && head.contains(".parquet") {
            let _ignored = upload_started.send(());
            let _test_ended = released.lock().unwrap().recv();
        }
        None
    };
    let target = service.url().trim_start_matches("http://");
    let proxy = HttpFaultProxy::with_interceptor(target, 0, Box::new(hold_uploads));
    let sandbox = sandbox_with_bucket(&service, &proxy);
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", "m v=1 1000");
    let requester = Client::new(node.url());
    let request = thread::spawn(move || export_now(&requester));
    uploads.recv_timeout(wait::DEADLINE).unwrap();

    client.write("d", "m v=2 2000\nm,new=tag w=3 3000");
    let _deleted = client.query("d", "DELETE FROM m WHERE time = 1000");
    let compaction = client.send("POST", "/api/v1/compact", &[], r#"{"wait_secs": 20}"#);
    assert_eq!(compaction.unwrap().status, 200);
    assert_eq!(client.rows("d", "SELECT * FROM m").len(), 2);
    client.run("DROP DATABASE d");

    node.stop();
    let reply = request.join().unwrap();
    assert_eq!(reply.status, 503);
    assert!(reply.text().contains("stopping"), "{}", reply.text());
}

#[test]
fn bucket_without_conditional_writes_is_refused_before_the_first_upload() {
    let service = S3Service::s3s();
    let (sender, changes) = mpsc::channel();
    let refuse_conditions = move |head: &str, _: &[u8]| {
        if head.to_lowercase().contains("\r\nif-none-match:") {
            let error = "<Error><Code>NotImplemented</Code></Error>";
            return Some(("501 Not Implemented", error));
        }
        let words: Vec<_> = head.split([' ', '?']).take(2).map(String::from).collect();
        if words[1].contains("/tables/") && words[0] != "GET" {
            sender.send(words).unwrap();
        }
        None
    };
    let target = service.url().trim_start_matches("http://");
    let proxy = HttpFaultProxy::with_interceptor(target, 0, Box::new(refuse_conditions));
    let sandbox = sandbox_with_bucket(&service, &proxy);
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1000\nn v=2 1000");
    let refusal = export_now(node.client()).text();
    assert!(refusal.contains("refuses conditional writes"), "{refusal}");
    let changes: Vec<_> = changes.try_iter().collect();
    let probe = changes[0][1].as_str();
    assert!(probe.contains("-probe-"), "{probe}");
    assert_eq!(changes, [["PUT", probe], ["DELETE", probe]]);
}

#[test]
fn export_request_is_refused_without_a_location_or_with_a_selection() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    assert_eq!(
        client.get("/api/v1/iceberg").json(),
        json!({"enabled": false})
    );
    for (target, cause) in [
        ("/api/v1/iceberg", "iceberg.location"),
        ("/api/v1/iceberg?db=d", "iceberg.databases"),
    ] {
        let reply = client.send("POST", target, &[], "").unwrap();
        assert_eq!(reply.status, 400);
        assert!(reply.text().contains(cause), "{}", reply.text());
    }
}

#[test]
fn invalid_settings_prevent_the_start_and_name_their_key() {
    for (key, value) in [
        ("location", "'s3://'"),
        ("location", "'gs://bucket/tables'"),
        ("location", "'wal/tables'"),
        ("interval", "'hourly'"),
    ] {
        let exit = Sandbox::new().with("iceberg", key, value).run_until_exit();
        assert!(!exit.status.success());
        let expected = format!("iceberg.{key}: ");
        assert!(exit.output.contains(&expected), "{value}: {}", exit.output);
    }
}
