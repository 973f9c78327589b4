//! Copies of a node as files, and its points as line protocol.

use std::fs;
use std::path::Path;
use std::process::Output;
use std::time::Duration;

use process_tests::{BucketService, Client, Node, Sandbox, Writers, tools, wait};
use serde_json::Value;

fn run(sandbox: &Sandbox, arguments: &[&str]) -> Output {
    sandbox.command(arguments).output().unwrap()
}

fn succeed(sandbox: &Sandbox, arguments: &[&str]) -> String {
    let output = run(sandbox, arguments);
    let told = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{arguments:?}: {told}");
    String::from_utf8(output.stdout).unwrap()
}

/// A node with points, a deleted series, a user and a continuous query.
fn filled(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.run("CREATE RETENTION POLICY long ON d DURATION 99999d REPLICATION 1");
    client.run("CREATE USER u WITH PASSWORD 'p' WITH ALL PRIVILEGES");
    let lines: Vec<String> = (0..10_000)
        .map(|row| format!("m,h=h{} v={row},s=\"a b\" {row}", row % 10))
        .collect();
    client.write("d", &lines.join("\n"));
    client.write(
        "d",
        "odd\\ name,t=a\\,b s=\"line\n# no note\",b=true,i=7i 1700000000000000001",
    );
    let _deleted = client.query("d", "DELETE FROM m WHERE h = 'h3'");
    node
}

const QUERIES: [&str; 4] = [
    "SELECT count(v), sum(v) FROM m GROUP BY h",
    "SELECT * FROM \"odd name\"",
    "SHOW SERIES",
    "SHOW RETENTION POLICIES",
];

fn answers(client: &Client) -> Vec<Value> {
    QUERIES.map(|query| client.query("d", query)).to_vec()
}

/// Flips a byte in the largest file of a directory.
fn flip_a_byte(directory: &Path) {
    let files = process_tests::node::files_below(directory, ".parquet");
    let file = files
        .iter()
        .max_by_key(|file| fs::metadata(file).unwrap().len());
    let mut bytes = fs::read(file.unwrap()).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(file.unwrap(), bytes).unwrap();
}

#[test]
fn a_backup_under_load_makes_a_node_that_answers_alike() {
    let sandbox = Sandbox::new();
    let node = filled(&sandbox);
    let expected = answers(node.client());
    node.client().run("CREATE DATABASE load");
    let urls = [node.url().to_string()];
    let writers = Writers::start(2, &urls, "load", |writer, number| {
        format!("m,w={writer} v={number} {number}")
    });
    writers.go_on_for(Duration::from_millis(200));
    let to = sandbox.path().join("backups").display().to_string();
    let before = writers.acknowledged() as u64;
    let take = ["backup", "--to", &to, "--url", node.url(), "--json"];
    let taken = || {
        let metrics = node.client().get("/metrics").text();
        let value = |line: &str| {
            let value = line.strip_prefix("hyperbytedb_backup_taken_timestamp_seconds ")?;
            value.parse::<f64>().ok()
        };
        metrics.lines().find_map(value)
    };
    let of_one = sandbox.path().join("one").display().to_string();
    let one = [
        "backup",
        "--to",
        &of_one,
        "--url",
        node.url(),
        "--database",
        "load",
    ];
    succeed(&sandbox, &one);
    assert!(taken().is_none_or(|taken| taken < 1.6e9), "{:?}", taken());
    let first: Value = serde_json::from_str(&succeed(&sandbox, &take)).unwrap();
    let second: Value = serde_json::from_str(&succeed(&sandbox, &take)).unwrap();
    let written = writers.stop();
    assert!(written.failed.is_empty(), "{:?}", written.failed);
    assert!(taken() > Some(1.6e9));
    // Only new files are copied.
    assert!(second["files_copied"].as_u64() < first["files_copied"].as_u64());
    let name = first["manifest"].as_str().unwrap();
    assert!(succeed(&sandbox, &["backup", "list", &to]).contains(name));
    succeed(&sandbox, &["backup", "verify", &to]);

    let other = Sandbox::new();
    let config = other.write_config().display().to_string();
    let restore = [
        "restore",
        "--from",
        &to,
        "--manifest",
        name,
        "--config",
        &config,
    ];
    succeed(&other, &restore);
    let refused = run(&other, &restore);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--force"));
    let restored = other.start();
    assert_eq!(answers(restored.client()), expected);
    let users = restored.client().query("", "SHOW USERS").to_string();
    assert!(users.contains("\"u\""), "{users}");
    let rows = restored.client().rows("load", "SELECT count(v) FROM m");
    assert!(rows[0][1].as_u64() >= Some(before), "{rows:?} of {before}");

    flip_a_byte(&sandbox.path().join("backups"));
    let damaged = run(&sandbox, &["backup", "verify", &to]);
    assert!(!damaged.status.success());
    assert!(String::from_utf8_lossy(&damaged.stdout).contains(".parquet: "));
}

#[test]
fn what_is_exported_is_imported_by_us_and_by_influx() {
    let sandbox = Sandbox::new();
    let node = filled(&sandbox);
    let expected = answers(node.client());
    let out = sandbox.path().join("out.gz").display().to_string();
    let url = node.url().to_string();
    let export = [
        "export",
        "--database",
        "d",
        "--out",
        &out,
        "--compress",
        "--url",
        &url,
    ];
    succeed(&sandbox, &export);
    node.client().run("DROP DATABASE d");
    let import = ["import", "--path", &out, "--compressed", "--url", &url];
    succeed(&sandbox, &import);
    assert_eq!(answers(node.client()), expected);
    // Importing the same points again is harmless.
    succeed(&sandbox, &import);
    assert_eq!(answers(node.client()), expected);
    // The other client splits lines within strings.
    let _deleted = node.client().query("d", "DROP MEASUREMENT \"odd name\"");
    let expected = node.client().query("d", QUERIES[0]);
    succeed(&sandbox, &export);
    node.client().run("DROP DATABASE d");
    match tools::influx() {
        Err(reason) => tools::cannot_run("influx -import", &reason),
        Ok(influx) => {
            let mut command = std::process::Command::new(influx);
            command.args(["-host", "127.0.0.1", "-port", node.port()]);
            command.args(["-import", "-compressed", "-precision", "ns", "-path", &out]);
            tools::run(&mut command);
            assert_eq!(node.client().query("d", QUERIES[0]), expected);
        }
    }
}

#[test]
fn a_lost_catalog_is_made_anew_out_of_files() {
    let sandbox = Sandbox::new();
    let node = filled(&sandbox);
    let body = "{\"wait_secs\": 60}";
    let merged = node.client().send("POST", "/api/v1/compact", &[], body);
    assert_eq!(merged.unwrap().status, 200);
    node.stop();
    let node = sandbox.start();
    let expected = node.client().query("d", QUERIES[0]);
    node.stop();
    fs::remove_dir_all(sandbox.path().join("meta")).unwrap();
    let config = sandbox.write_config().display().to_string();
    succeed(
        &sandbox,
        &["recover", "--from", "files", "--config", &config],
    );
    let node = sandbox.start();
    assert_eq!(node.client().query("d", QUERIES[0]), expected);
}

/// The same commands with a bucket as the location.
#[test]
fn a_backup_in_a_bucket_makes_a_node_that_answers_alike() {
    for service in BucketService::all() {
        let sandbox = service.configure(Sandbox::new());
        let node = filled(&sandbox);
        let expected = answers(node.client());
        let config = sandbox.write_config().display().to_string();
        let to = "s3://files/back/ups";
        let url = node.url().to_string();
        let take = [
            "backup", "--to", to, "--url", &url, "--json", "--config", &config,
        ];
        let first: Value = serde_json::from_str(&succeed(&sandbox, &take)).unwrap();
        let second: Value = serde_json::from_str(&succeed(&sandbox, &take)).unwrap();
        assert!(first["files_copied"].as_u64() > Some(0));
        assert_eq!(second["files_copied"], 0);
        let verified = succeed(&sandbox, &["backup", "verify", to, "--config", &config]);
        assert!(verified.contains("all checksums match"), "{verified}");
        // Only the newest backup is kept.
        let keep = [&take[..], &["--keep", "1"]].concat();
        let last: Value = serde_json::from_str(&succeed(&sandbox, &keep)).unwrap();
        let listed = succeed(&sandbox, &["backup", "list", to, "--config", &config]);
        assert_eq!(listed.lines().count(), 1);
        assert!(listed.contains(last["manifest"].as_str().unwrap()));

        let other = service.configure(Sandbox::new());
        let config = other.write_config().display().to_string();
        succeed(&other, &["restore", "--from", to, "--config", &config]);
        assert_eq!(answers(other.start().client()), expected);
    }
}

#[test]
fn one_database_of_a_backup_comes_back_into_a_running_node() {
    let sandbox = Sandbox::new();
    let node = filled(&sandbox);
    let expected = answers(node.client());
    let to = sandbox.path().join("backups").display().to_string();
    let url = node.url().to_string();
    succeed(&sandbox, &["backup", "--to", &to, "--url", &url]);
    let restore = ["restore", "--from", &to, "--url", &url, "--database", "d"];
    let refused = run(&sandbox, &restore);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--as"));
    succeed(&sandbox, &[&restore[..], &["--as", "e"]].concat());
    let other = QUERIES
        .map(|query| node.client().query("e", query))
        .to_vec();
    assert_eq!(other, expected);
    node.client().run("DROP DATABASE d");
    succeed(&sandbox, &restore);
    assert_eq!(answers(node.client()), expected);
    // Nothing remains next to the backup.
    let left = fs::read_dir(&to).unwrap().count();
    assert_eq!(left, 2, "files and manifests");
}

#[test]
fn an_import_that_was_killed_goes_on_where_it_was() {
    const LINES: usize = 100_000;
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let file = sandbox.path().join("lines");
    let lines: String = (0..LINES).map(|row| format!("m v={row} {row}\n")).collect();
    fs::write(&file, format!("# DML\n# CONTEXT-DATABASE: d\n{lines}")).unwrap();
    let path = file.display().to_string();
    let import = ["import", "--path", &path, "--url", node.url(), "--resume"];
    let mut slow = sandbox.command(&[&import[..], &["--pps", "50000"]].concat());
    let mut child = slow.spawn().unwrap();
    let progress = sandbox.path().join("lines.progress");
    wait::until("the first lines", Duration::from_secs(30), || {
        progress.exists().then_some(())
    });
    child.kill().unwrap();
    child.wait().unwrap();
    let told = succeed(&sandbox, &import);
    let again: usize = told.split(' ').next().unwrap().parse().unwrap();
    assert!(again > 0 && again < LINES, "{told}");
    assert!(!progress.exists());
    let rows = node.client().rows("d", "SELECT count(v), sum(v) FROM m");
    assert_eq!(
        rows[0][1..],
        [LINES, LINES * (LINES - 1) / 2].map(Value::from)
    );
}

/// A restore must not delete the points of a running node.
#[test]
fn nothing_is_restored_into_the_directories_of_a_running_node() {
    let sandbox = Sandbox::new();
    let node = filled(&sandbox);
    let expected = answers(node.client());
    let to = sandbox.path().join("backups").display().to_string();
    succeed(&sandbox, &["backup", "--to", &to, "--url", node.url()]);
    let config = sandbox.write_config().display().to_string();
    let restore = ["restore", "--from", &to, "--force", "--config", &config];
    let recover = ["recover", "--from", "files", "--config", &config];
    for command in [&restore[..], &recover] {
        let refused = run(&sandbox, command);
        let told = String::from_utf8_lossy(&refused.stderr);
        assert!(!refused.status.success(), "{command:?}");
        assert!(told.contains("stop it first"), "{told}");
    }
    node.client().write("d", "m,h=late v=1 1");
    node.kill();
    let node = sandbox.start();
    let late = "SELECT v FROM m WHERE h = 'late'";
    assert_eq!(node.client().rows("d", late).len(), 1);
    node.kill();
    succeed(&sandbox, &restore);
    let node = sandbox.start();
    assert_eq!(answers(node.client()), expected);
}
