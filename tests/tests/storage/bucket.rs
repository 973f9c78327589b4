//! A node that mirrors its files to a bucket.

use std::collections::BTreeSet;
use std::fs;
use std::io::Read;
use std::path::Path;

use process_tests::disk::SmallDisk;
use process_tests::http_faults::HttpFaultProxy;
use process_tests::random::{SeededRng, seed};
use process_tests::{Node, S3Service, Sandbox, advice, tools, wait};
use serde_json::Value;

/// The names of the files that the bucket's manifest lists, from which a node could be restored.
pub fn manifest_files(service: &S3Service) -> BTreeSet<String> {
    let compressed = service.read("some/where/node-1/manifest.json.gz");
    let mut text = String::new();
    let result = flate2::read::GzDecoder::new(compressed.as_slice()).read_to_string(&mut text);
    if result.is_err() {
        return BTreeSet::new();
    }
    let manifest: Value = serde_json::from_str(&text).unwrap();
    let tables = manifest["tables"].as_array().unwrap().iter();
    let files = tables.flat_map(|table| table["files"].as_array().unwrap());
    files
        .map(|file| file_name(file["path"].as_str().unwrap()))
        .collect()
}

fn file_name(path: &str) -> String {
    path.rsplit('/').next().unwrap().to_string()
}

/// A sandbox whose node uses this bucket.
pub fn s3_sandbox(service: &S3Service) -> Sandbox {
    service
        .configure(Sandbox::new())
        .with("flush", "interval_secs", "1")
        .with("storage", "backend", "\"s3\"")
        .with("storage.s3", "bucket", "\"files\"")
        .with("storage.s3", "prefix", "\"some/where\"")
        // This also shortens the time for which a recovery watches a killed node.
        .with("storage.s3", "delete_after", "\"1s\"")
}

/// Waits until all points of the node are in files, and all files are in the bucket.
fn wait_for_upload(sandbox: &Sandbox, node: &Node, service: &S3Service) {
    wait::until("all files in the bucket", || {
        let metrics = node.client().get("/metrics").text();
        let local = sandbox.data_files(".parquet").into_iter();
        // The placeholders of files that are only in the bucket.
        let files = local.chain(sandbox.data_files(".parquet.away"));
        let names = files.map(|file| file_name(file.to_str().unwrap()));
        let files: BTreeSet<String> = names.map(|name| name.replace(".away", "")).collect();
        let is_flushed = metrics.contains("\nhyperbytedb_memtable_bytes 0\n");
        (is_flushed && !files.is_empty() && files == manifest_files(service)).then_some(())
    });
}

const QUERIES: [&str; 4] = [
    "SELECT count(v), sum(v) FROM m GROUP BY h",
    "SHOW SERIES",
    "SHOW RETENTION POLICIES",
    "SHOW USERS",
];

fn query_results(node: &Node) -> Vec<Value> {
    QUERIES
        .map(|query| node.client().query("d", query))
        .to_vec()
}

#[test]
fn wiped_node_recovers_from_bucket() {
    for service in S3Service::all() {
        check_recovery(&service);
    }
}

fn check_recovery(service: &S3Service) {
    let sandbox = s3_sandbox(service);
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.run("CREATE RETENTION POLICY long ON d DURATION 99999d REPLICATION 1");
    client.run("CREATE USER u WITH PASSWORD 'p'");
    for part in 0..3 {
        let lines: Vec<String> = (0..5_000)
            .map(|row| format!("m,h=h{} v={row} {part}{row:05}", row % 10))
            .collect();
        client.write("d", &lines.join("\n"));
        wait_for_upload(&sandbox, &node, service);
    }
    let _deleted = client.query("d", "DELETE FROM m WHERE h = 'h3'");
    client.write("d", "m,h=last v=1 1700000000000000000");
    wait_for_upload(&sandbox, &node, service);
    let expected = query_results(&node);
    assert!(!expected[1].to_string().contains("h3"));

    // A second, unrelated node must refuse to use this bucket.
    let rejection = s3_sandbox(service).run_until_exit();
    assert!(!rejection.status.success());
    assert!(
        rejection.output.contains("another database"),
        "{}",
        rejection.output
    );

    node.kill();
    wipe(&sandbox);
    let config = sandbox.write_config().display().to_string();
    let mut recover = sandbox.command(&["recover", "--from", "s3", "--config", &config]);
    let recovered = recover.output().unwrap();
    let stderr = String::from_utf8_lossy(&recovered.stderr).into_owned();
    assert!(recovered.status.success(), "{stderr}");
    let node = sandbox.start();
    assert_eq!(query_results(&node), expected);
    // The bucket now belongs to this node.
    node.client()
        .write("d", "m,h=later v=1 1700000000000000001");
    wait_for_upload(&sandbox, &node, service);
}

fn wipe(sandbox: &Sandbox) {
    for directory in ["data", "wal", "meta"] {
        fs::remove_dir_all(sandbox.path().join(directory)).unwrap();
    }
}

fn assert_bucket_rejected(sandbox: &Sandbox) {
    let output = sandbox.run_until_exit().output;
    assert!(output.contains("another database"), "{output}");
}

#[test]
fn restore_replaces_only_its_own_bucket() {
    let service = S3Service::moto();
    let sandbox = s3_sandbox(&service);
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m,h=early v=1 1");
    let backups = sandbox.path().join("backups").display().to_string();
    tools::run(&mut sandbox.command(&["backup", "--to", &backups, "--url", node.url()]));
    let backed_up = query_results(&node);
    node.stop();
    let restore = ["restore", "--from", &backups, "--force"];

    // The restores in the first round replace the catalog. In the second round, the bucket is therefore owned by a
    // different catalog than the one in the backup.
    for _round in 0..2 {
        let node = sandbox.start();
        node.client().write("d", "m,h=late v=2 1700000000000000000");
        wait_for_upload(&sandbox, &node, &service);
        node.stop();
        for _attempt in 0..2 {
            let (is_restored, output) = sandbox.run_with_config(&restore);
            assert!(is_restored, "{output}");
        }
        assert_bucket_rejected(&s3_sandbox(&service));
        let node = sandbox.start();
        assert_eq!(query_results(&node), backed_up);
        wait_for_upload(&sandbox, &node, &service);
    }

    // Another machine may not take over the bucket: it has neither the catalog that owns it nor a backup of that
    // catalog.
    let other_node = s3_sandbox(&service);
    for (arguments, cause) in [
        (&restore[..], "another database"),
        (&restore[..3], "--force"),
    ] {
        let (is_restored, output) = other_node.run_with_config(arguments);
        assert!(!is_restored && output.contains(cause), "{output}");
    }

    wipe(&sandbox);
    let (is_recovered, output) = sandbox.run_with_config(&["recover", "--from", "s3"]);
    assert!(is_recovered, "{output}");
    assert_bucket_rejected(&other_node);
    let node = sandbox.start();
    assert_eq!(query_results(&node), backed_up);

    // After the disk is lost, the backup itself identifies the bucket's owner.
    tools::run(&mut sandbox.command(&["backup", "--to", "new", "--url", node.url()]));
    node.stop();
    wipe(&sandbox);
    let (is_restored, output) = sandbox.run_with_config(&["restore", "--from", "new", "--force"]);
    assert!(is_restored, "{output}");
    assert_eq!(query_results(&sandbox.start()), backed_up);
}

#[test]
fn inspect_tells_evicted_files_from_missing_ones() {
    let service = S3Service::s3s();
    let sandbox = s3_sandbox(&service).with("storage.s3", "cache_max_mb", "0");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1600000000000000000");
    let marker = wait::until("the file is evicted", || {
        let marker = sandbox.data_files(".parquet.away").pop();
        marker.filter(|_| sandbox.data_files(".parquet").is_empty())
    });
    node.kill();
    let (is_success, output) = sandbox.run_with_config(&["inspect", "orphans"]);
    assert!(is_success && output.contains("missing: 0"), "{output}");
    let (is_success, output) = sandbox.run_with_config(&["inspect", "verify"]);
    assert!(output.contains("0 corrupt or missing"), "{output}");
    assert!(
        !is_success && output.contains("not checked: 1 file"),
        "{output}"
    );

    fs::remove_file(marker).unwrap();
    for subcommand in ["orphans", "verify"] {
        let (is_success, output) = sandbox.run_with_config(&["inspect", subcommand]);
        let is_named = output
            .lines()
            .any(|line| line.contains("missing") && line.contains(".parquet"));
        assert!(!is_success && is_named, "{output}");
    }
}

/// When data exceeds the local cache limit, the oldest files exist only in the bucket. Queries must read them.
#[test]
fn evicted_files_are_read_from_bucket() {
    let service = S3Service::moto();
    let sandbox = s3_sandbox(&service).with("storage.s3", "cache_max_mb", "0");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    for day in 0..5_i64 {
        let second = 1_600_000_000 + day * 86_400;
        let lines: Vec<String> = (day..5_000)
            .step_by(5)
            .map(|row| format!("m,h=h{} v={row} {second}{row:09}", row % 10))
            .collect();
        client.write("d", &lines.join("\n"));
        client.flush();
    }
    wait::until("all files are evicted", || {
        let is_evicted = sandbox.data_files(".parquet").is_empty();
        let evicted_count = sandbox.data_files(".parquet.away").len();
        (is_evicted && evicted_count == 5).then_some(())
    });
    let totals = client.rows("d", "SELECT count(v), sum(v) FROM m");
    let expected: [Value; 2] = [5_000.into(), 12_497_500.into()];
    assert_eq!(totals[0][1..], expected);
    let metrics = client.get("/metrics").text();
    let bytes_read = metrics.lines().find_map(|line| {
        let value = line.strip_prefix("hyperbytedb_bucket_read_bytes_total ")?;
        value.parse::<f64>().ok()
    });
    assert!(bytes_read.unwrap() > 0.0);
    // Later writes are moved to the bucket as well, and deleted points stay deleted.
    client.write("d", "m,h=h1 v=1 1600000000000000001");
    let _deleted = client.query("d", "DELETE FROM m WHERE h = 'h1'");
    let rows = client.rows("d", "SELECT count(v) FROM m");
    assert_eq!(rows[0][1], 4_500);
}

#[test]
fn s3_outage_blocks_neither_writes_nor_startup() {
    let service = S3Service::moto();
    let misconfigured = s3_sandbox(&service).with("storage.s3", "bucket", "\"others\"");
    let rejection = misconfigured.run_until_exit();
    assert!(
        rejection.output.contains("storage.s3.bucket"),
        "{}",
        rejection.output
    );
    let sandbox = s3_sandbox(&service);
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    drop(service);
    let health = || node.client().get("/health");
    for row in 0..10 {
        node.client().write("d", &format!("m v={row} {row}"));
    }
    wait::until("the S3 outage is reported", || {
        let text = health().text();
        text.contains("files are not being mirrored to S3")
            .then_some(())
    });
    assert_eq!(health().status, 200);
    let rows = node.client().rows("d", "SELECT count(v) FROM m");
    assert_eq!(rows[0][1], 10);
    drop(node);
    // The node also starts without the bucket.
    let node = sandbox.start();
    assert_eq!(node.client().rows("d", "SELECT count(v) FROM m"), rows);
}

/// Startup must not wait for the listing, because listing a million objects takes minutes.
#[test]
fn startup_does_not_wait_for_bucket_listing() {
    let service = S3Service::moto();
    let proxy = HttpFaultProxy::start(service.url().trim_start_matches("http://"), 0);
    proxy.block_lists(true);
    let sandbox =
        s3_sandbox(&service).with("storage.s3", "endpoint", &format!("{:?}", proxy.url()));
    let node = sandbox.start();
    let health = node.client().get("/health").text();
    assert!(!health.contains("slow"), "{health}");
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1700000000000000000");
    proxy.block_lists(false);
    wait_for_upload(&sandbox, &node, &service);
}

/// Once the files that filled the disk have been uploaded, the node must accept writes again.
#[test]
fn writes_are_accepted_again_after_an_s3_outage_that_filled_the_disk_as_root() {
    let service = S3Service::s3s();
    let proxy = HttpFaultProxy::start(service.url().trim_start_matches("http://"), 0);
    let mut sandbox = s3_sandbox(&service)
        .with("storage.s3", "endpoint", &format!("{:?}", proxy.url()))
        .with("storage.s3", "cache_max_mb", "0")
        .with("storage", "disk_min_free_mb", "16")
        // The disk must have space to flush the memtables for as long as writes are accepted.
        .with("storage", "cache_max_memory_mb", "16")
        .with("flush", "wal_size_threshold_mb", "8");
    let _disk = SmallDisk::mount(&sandbox.path().join("small"), 64);
    let data = sandbox.path().join("small/data");
    sandbox.set("storage", "data_dir", &format!("{data:?}"));
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    proxy.set_outage(true);
    let mut rng = SeededRng::new(seed());
    let mut written = 0;
    let mut write = || {
        let lines: Vec<String> = (written..written + 1_000)
            .map(|row| format!("m s=\"{}\" {row}", rng.text(1_000)))
            .collect();
        let reply = node.client().try_write("d", &lines.join("\n")).unwrap();
        assert!(matches!(reply.status, 204 | 503), "{}", reply.text());
        if reply.status == 204 {
            written += 1_000;
        }
        reply
    };
    // A slow flush can cause a 503 before the disk is full, so wait for one that names the disk.
    wait::until("a rejection that names the full disk", || {
        Some(write()).filter(|reply| reply.status == 503 && reply.text().contains("small/data"))
    });
    proxy.set_outage(false);
    wait::until("writes are accepted again", || {
        (write().status == 204).then_some(())
    });
    wait::until("good health", || {
        (node.client().get("/health").status == 200).then_some(())
    });
    // Downloads need more free space than writes, so the eviction may not have made room for them yet.
    let response = wait::until("room for the downloads of a query", || {
        let reply = node.client().try_query("d", "SELECT count(s) FROM m");
        let reply = reply.unwrap();
        (!reply.text().contains("keeps free for writes")).then(|| reply.json())
    });
    let count = &response["results"][0]["series"][0]["values"][0][1];
    assert_eq!(*count, written, "{response}");
}

#[test]
fn node_recovered_from_files_starts_with_new_prefix() {
    let service = S3Service::moto();
    let mut sandbox = s3_sandbox(&service);
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    node.kill();
    process_tests::cluster::wipe(sandbox.path(), &["meta"]);
    let (is_recovered, output) = sandbox.run_with_config(&["recover", "--from", "files"]);
    assert!(output.contains("warning: the checksums"), "{output}");
    assert!(
        is_recovered && output.contains("--from s3 --force"),
        "{output}"
    );
    sandbox.set("storage.s3", "prefix", "\"recovered\"");
    assert_eq!(
        sandbox.start().client().rows("d", "SELECT v FROM m").len(),
        1
    );
}

#[test]
fn recovery_from_the_bucket_keeps_local_points_and_its_commands_bring_them_back() {
    let service = S3Service::s3s();
    let mut sandbox = s3_sandbox(&service);
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    wait_for_upload(&sandbox, &node, &service);
    node.stop();

    sandbox.set("flush", "interval_secs", "3600");
    sandbox.set("storage.s3", "upload_after", "\"7d\"");
    let node = sandbox.start();
    node.client().write("d", "m v=2");
    node.stop();
    let node = sandbox.start();
    node.client().write("d", "m v=3");
    node.kill();
    fs::remove_file(sandbox.path().join("meta/CURRENT")).unwrap();

    let (is_recovered, output) = sandbox.run_with_config(&["recover", "--from", "s3", "--force"]);
    assert!(is_recovered && output.contains("kept: 1 file"), "{output}");
    let node = sandbox.start();
    assert_eq!(node.client().rows("d", "SELECT v FROM m").len(), 1);

    let merge = advice::find(&output, "hyperbytedb restore --merge");
    advice::follow(&format!("`{merge} --url {} --apply`", node.url()), merge);
    assert_eq!(node.client().rows("d", "SELECT sum(v) FROM m")[0][1], 6);

    // Scripts may use this configuration of a second node.
    let config = sandbox.data_dir().join(".replaced-1/node.toml");
    let mut rebuild = sandbox.command(&["recover", "--from", "files", "--config"]);
    assert!(tools::run(rebuild.arg(config)).contains("1 file of 1 database"));
}

fn flip_bit(path: &Path) {
    let mut bytes = fs::read(path).unwrap();
    bytes[20] ^= 1;
    fs::write(path, bytes).unwrap();
}

/// The corrupt file replaces two that are in the bucket, which are then the only intact copy of its points.
#[test]
fn corrupt_file_stays_out_of_the_bucket_and_stops_no_other_upload() {
    let service = S3Service::s3s();
    let mut sandbox = s3_sandbox(&service).with("compaction", "enabled", "false");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    for time in [1, 2] {
        node.client().write("d", &format!("m v={time} {time}"));
        wait_for_upload(&sandbox, &node, &service);
    }
    let inputs = manifest_files(&service);
    node.stop();

    sandbox.set("storage", "backend", "\"local\"");
    let node = sandbox.start();
    let compacted = node
        .client()
        .send("POST", "/api/v1/compact", &[], r#"{"wait_secs": 50}"#);
    assert_eq!(compacted.unwrap().status, 200);
    let output = wait::until("one file", || {
        <[_; 1]>::try_from(sandbox.data_files(".parquet")).ok()
    });
    let [output] = output;
    node.client().write("d", "m v=4 1700000000000000000");
    node.stop();
    flip_bit(&output);

    sandbox.set("storage", "backend", "\"s3\"");
    sandbox.set("storage.s3", "cache_max_mb", "0");
    let node = sandbox.start();
    wait::until("the intact file is evicted", || {
        (sandbox.data_files(".parquet") == [output.clone()]).then_some(())
    });
    let (name, listed) = (
        file_name(output.to_str().unwrap()),
        manifest_files(&service),
    );
    assert!(
        listed.len() == 3 && listed.is_superset(&inputs) && !listed.contains(&name),
        "{listed:?}"
    );
    let health = node.client().get("/health");
    assert!(
        health.status == 503 && health.text().contains(&name),
        "{}",
        health.text()
    );

    flip_bit(&output);
    wait_for_upload(&sandbox, &node, &service);
    wait::until("the repaired file is evicted", || {
        (!output.exists()).then_some(())
    });
    assert_eq!(node.client().rows("d", "SELECT sum(v) FROM m")[0][1], 7);
    assert_eq!(node.client().get("/health").status, 200);
}
