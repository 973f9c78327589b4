//! Backup and restore, and export and import of line protocol.

use std::fs;
use std::path::Path;
use std::process::Output;
use std::time::Duration;

use process_tests::{Client, Node, S3Service, Sandbox, WriterPool, environment, tools, wait};
use serde_json::Value;

fn run(sandbox: &Sandbox, arguments: &[&str]) -> Output {
    sandbox.command(arguments).output().unwrap()
}

fn run_ok(sandbox: &Sandbox, arguments: &[&str]) -> String {
    let output = run(sandbox, arguments);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{arguments:?}: {stderr}");
    String::from_utf8(output.stdout).unwrap()
}

/// A node with points, a deleted series, a user and a continuous query.
fn start_with_data(sandbox: &Sandbox) -> Node {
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

fn query_results(client: &Client) -> Vec<Value> {
    QUERIES.map(|query| client.query("d", query)).to_vec()
}

/// Flips a byte in the largest file of a directory.
fn flip_byte(directory: &Path) {
    let files = process_tests::node::find_files(directory, ".parquet");
    let file = files
        .iter()
        .max_by_key(|file| fs::metadata(file).unwrap().len());
    let mut bytes = fs::read(file.unwrap()).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(file.unwrap(), bytes).unwrap();
}

#[test]
fn backup_under_load_restores_identical_node() {
    let sandbox = Sandbox::new();
    let node = start_with_data(&sandbox);
    let expected = query_results(node.client());
    node.client().run("CREATE DATABASE load");
    let urls = [node.url().to_string()];
    let writers = WriterPool::start(2, &urls, "load", |writer, number| {
        format!("m,w={writer} v={number} {number}")
    });
    writers.run_for(Duration::from_millis(200));
    let destination = sandbox.path().join("backups").display().to_string();
    let acknowledged = writers.acknowledged() as u64;
    let backup_args = [
        "backup",
        "--to",
        &destination,
        "--url",
        node.url(),
        "--json",
    ];
    let last_backup_time = || {
        let metrics = node.client().get("/metrics").text();
        let value = |line: &str| {
            let value = line.strip_prefix("hyperbytedb_backup_taken_timestamp_seconds ")?;
            value.parse::<f64>().ok()
        };
        metrics.lines().find_map(value)
    };
    let single_db_dir = sandbox.path().join("one").display().to_string();
    let single_db_args = [
        "backup",
        "--to",
        &single_db_dir,
        "--url",
        node.url(),
        "--database",
        "load",
    ];
    run_ok(&sandbox, &single_db_args);
    assert!(
        last_backup_time().is_none_or(|time| time < 1.6e9),
        "{:?}",
        last_backup_time()
    );
    let first: Value = serde_json::from_str(&run_ok(&sandbox, &backup_args)).unwrap();
    let second: Value = serde_json::from_str(&run_ok(&sandbox, &backup_args)).unwrap();
    let writes = writers.stop();
    assert!(writes.failures.is_empty(), "{:?}", writes.failures);
    assert!(last_backup_time() > Some(1.6e9));
    // Only new files are copied.
    assert!(second["files_copied"].as_u64() < first["files_copied"].as_u64());
    let name = first["manifest"].as_str().unwrap();
    assert!(run_ok(&sandbox, &["backup", "list", &destination]).contains(name));
    run_ok(&sandbox, &["backup", "verify", &destination]);

    let other = Sandbox::new();
    let config = other.write_config().display().to_string();
    let restore_args = [
        "restore",
        "--from",
        &destination,
        "--manifest",
        name,
        "--config",
        &config,
    ];
    run_ok(&other, &restore_args);
    let rejected = run(&other, &restore_args);
    assert!(String::from_utf8_lossy(&rejected.stderr).contains("--force"));
    let restored = other.start();
    assert_eq!(query_results(restored.client()), expected);
    let users = restored.client().query("", "SHOW USERS").to_string();
    assert!(users.contains("\"u\""), "{users}");
    let rows = restored.client().rows("load", "SELECT count(v) FROM m");
    assert!(
        rows[0][1].as_u64() >= Some(acknowledged),
        "{rows:?} of {acknowledged}"
    );

    flip_byte(&sandbox.path().join("backups"));
    let verification = run(&sandbox, &["backup", "verify", &destination]);
    assert!(!verification.status.success());
    assert!(String::from_utf8_lossy(&verification.stdout).contains(".parquet: "));
}

#[test]
fn export_is_importable_by_both_clis() {
    let sandbox = Sandbox::new();
    let node = start_with_data(&sandbox);
    let expected = query_results(node.client());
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
    run_ok(&sandbox, &export);
    node.client().run("DROP DATABASE d");
    let import = ["import", "--path", &out, "--compressed", "--url", &url];
    run_ok(&sandbox, &import);
    assert_eq!(query_results(node.client()), expected);
    // Importing the same points again is harmless.
    run_ok(&sandbox, &import);
    assert_eq!(query_results(node.client()), expected);
    // The `influx` CLI cannot import strings that contain newlines.
    let _deleted = node.client().query("d", "DROP MEASUREMENT \"odd name\"");
    let expected = node.client().query("d", QUERIES[0]);
    run_ok(&sandbox, &export);
    node.client().run("DROP DATABASE d");

    let influx = tools::influx();
    let mut command = environment::command(influx);
    command.args(["-host", "127.0.0.1", "-port", node.port()]);
    command.args(["-import", "-compressed", "-precision", "ns", "-path", &out]);
    tools::run(&mut command);
    assert_eq!(node.client().query("d", QUERIES[0]), expected);
}

#[test]
fn lost_catalog_is_rebuilt_from_data_files() {
    let sandbox = Sandbox::new();
    let node = start_with_data(&sandbox);
    let body = "{\"wait_secs\": 60}";
    let compaction = node.client().send("POST", "/api/v1/compact", &[], body);
    assert_eq!(compaction.unwrap().status, 200);
    node.stop();
    let node = sandbox.start();
    let expected = node.client().query("d", QUERIES[0]);
    node.stop();
    fs::remove_dir_all(sandbox.path().join("meta")).unwrap();
    let config = sandbox.write_config().display().to_string();
    run_ok(
        &sandbox,
        &["recover", "--from", "files", "--config", &config],
    );
    let node = sandbox.start();
    assert_eq!(node.client().query("d", QUERIES[0]), expected);
}

/// Runs the backup and restore commands against an S3 bucket.
#[test]
fn s3_backup_restores_identical_node() {
    for service in S3Service::all() {
        let sandbox = service.configure(Sandbox::new());
        let node = start_with_data(&sandbox);
        let expected = query_results(node.client());
        let config = sandbox.write_config().display().to_string();
        let destination = "s3://files/back/ups";
        let url = node.url().to_string();
        let backup_args = [
            "backup",
            "--to",
            destination,
            "--url",
            &url,
            "--json",
            "--config",
            &config,
        ];
        let first: Value = serde_json::from_str(&run_ok(&sandbox, &backup_args)).unwrap();
        let second: Value = serde_json::from_str(&run_ok(&sandbox, &backup_args)).unwrap();
        assert!(first["files_copied"].as_u64() > Some(0));
        assert_eq!(second["files_copied"], 0);
        let verified = run_ok(
            &sandbox,
            &["backup", "verify", destination, "--config", &config],
        );
        assert!(verified.contains("all checksums match"), "{verified}");
        // Only the newest backup is kept.
        let keep_args = [&backup_args[..], &["--keep", "1"]].concat();
        let last: Value = serde_json::from_str(&run_ok(&sandbox, &keep_args)).unwrap();
        let listed = run_ok(
            &sandbox,
            &["backup", "list", destination, "--config", &config],
        );
        assert_eq!(listed.lines().count(), 1);
        assert!(listed.contains(last["manifest"].as_str().unwrap()));

        let other = service.configure(Sandbox::new());
        let config = other.write_config().display().to_string();
        run_ok(
            &other,
            &["restore", "--from", destination, "--config", &config],
        );
        assert_eq!(query_results(other.start().client()), expected);
    }
}

#[test]
fn single_database_can_be_restored_into_a_running_node() {
    let sandbox = Sandbox::new();
    let node = start_with_data(&sandbox);
    let expected = query_results(node.client());
    let destination = sandbox.path().join("backups").display().to_string();
    let url = node.url().to_string();
    run_ok(&sandbox, &["backup", "--to", &destination, "--url", &url]);
    let restore = [
        "restore",
        "--from",
        &destination,
        "--url",
        &url,
        "--database",
        "d",
    ];
    let rejected = run(&sandbox, &restore);
    assert!(String::from_utf8_lossy(&rejected.stderr).contains("--as"));
    run_ok(&sandbox, &[&restore[..], &["--as", "e"]].concat());
    let actual = QUERIES
        .map(|query| node.client().query("e", query))
        .to_vec();
    assert_eq!(actual, expected);
    node.client().run("DROP DATABASE d");
    run_ok(&sandbox, &restore);
    assert_eq!(query_results(node.client()), expected);
    // The restore leaves no temporary files in the backup directory.
    let entry_count = fs::read_dir(&destination).unwrap().count();
    assert_eq!(entry_count, 2, "files and manifests");
}

#[test]
fn import_can_be_resumed_after_it_is_killed() {
    const LINES: usize = 100_000;
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let file = sandbox.path().join("lines");
    let lines: String = (0..LINES).map(|row| format!("m v={row} {row}\n")).collect();
    fs::write(&file, format!("# DML\n# CONTEXT-DATABASE: d\n{lines}")).unwrap();
    let path = file.display().to_string();
    let import = ["import", "--path", &path, "--url", node.url(), "--resume"];
    let mut slow_import = sandbox.command(&[&import[..], &["--pps", "50000"]].concat());
    let mut child = slow_import.spawn().unwrap();
    let progress = sandbox.path().join("lines.progress");
    wait::until("the first lines", || progress.exists().then_some(()));
    child.kill().unwrap();
    child.wait().unwrap();
    let output = run_ok(&sandbox, &import);
    let resumed_lines: usize = output.split(' ').next().unwrap().parse().unwrap();
    assert!(resumed_lines > 0 && resumed_lines < LINES, "{output}");
    assert!(!progress.exists());
    let rows = node.client().rows("d", "SELECT count(v), sum(v) FROM m");
    assert_eq!(
        rows[0][1..],
        [LINES, LINES * (LINES - 1) / 2].map(Value::from)
    );
}

/// A restore must not delete the points of a running node.
#[test]
fn restore_into_running_node_directories_is_rejected() {
    let sandbox = Sandbox::new();
    let node = start_with_data(&sandbox);
    let expected = query_results(node.client());
    let destination = sandbox.path().join("backups").display().to_string();
    run_ok(
        &sandbox,
        &["backup", "--to", &destination, "--url", node.url()],
    );
    let config = sandbox.write_config().display().to_string();
    let restore = [
        "restore",
        "--from",
        &destination,
        "--force",
        "--config",
        &config,
    ];
    let recover = ["recover", "--from", "files", "--config", &config];
    for command in [&restore[..], &recover] {
        let rejected = run(&sandbox, command);
        let stderr = String::from_utf8_lossy(&rejected.stderr);
        assert!(!rejected.status.success(), "{command:?}");
        assert!(stderr.contains("stop it first"), "{stderr}");
    }
    node.client().write("d", "m,h=late v=1 1");
    node.kill();
    let node = sandbox.start();
    let late_query = "SELECT v FROM m WHERE h = 'late'";
    assert_eq!(node.client().rows("d", late_query).len(), 1);
    node.kill();
    run_ok(&sandbox, &restore);
    let node = sandbox.start();
    assert_eq!(query_results(node.client()), expected);
}
