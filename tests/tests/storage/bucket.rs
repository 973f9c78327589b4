//! A node that mirrors its files to a bucket.

use std::collections::BTreeSet;
use std::fs;
use std::io::Read;
use std::time::Duration;

use process_tests::disk::SmallDisk;
use process_tests::http_faults::HttpFaults;
use process_tests::random::{Random, seed};
use process_tests::{BucketService, Node, Sandbox, tools, wait};
use serde_json::Value;

const LIMIT: Duration = Duration::from_secs(60);
/// The names of the files from which a node could be restored.
fn files_of(service: &BucketService) -> BTreeSet<String> {
    let packed = service.read("some/where/node-1/manifest.json.gz");
    let mut text = String::new();
    let unpacked = flate2::read::GzDecoder::new(packed.as_slice()).read_to_string(&mut text);
    if unpacked.is_err() {
        return BTreeSet::new();
    }
    let manifest: Value = serde_json::from_str(&text).unwrap();
    let tables = manifest["tables"].as_array().unwrap().iter();
    let files = tables.flat_map(|table| table["files"].as_array().unwrap());
    files
        .map(|file| name_of(file["path"].as_str().unwrap()))
        .collect()
}

fn name_of(path: &str) -> String {
    path.rsplit('/').next().unwrap().to_string()
}

/// A node that uses this bucket.
fn sandbox(service: &BucketService) -> Sandbox {
    service
        .configure(Sandbox::new())
        .with("flush", "interval_secs", "1")
        .with("storage", "backend", "\"s3\"")
        .with("storage.s3", "bucket", "\"files\"")
        .with("storage.s3", "prefix", "\"some/where\"")
}

/// Waits until all points of the node are in files, and all files are in the bucket.
fn settle(sandbox: &Sandbox, node: &Node, service: &BucketService) {
    wait::until("all files in the bucket", LIMIT, || {
        let metrics = node.client().get("/metrics").text();
        let here = sandbox.data_files(".parquet").into_iter();
        // The placeholders of files that are only in the bucket.
        let files = here.chain(sandbox.data_files(".parquet.away"));
        let names = files.map(|file| name_of(file.to_str().unwrap()));
        let files: BTreeSet<String> = names.map(|name| name.replace(".away", "")).collect();
        let is_flushed = metrics.contains("\nhyperbytedb_memtable_bytes 0\n");
        (is_flushed && !files.is_empty() && files == files_of(service)).then_some(())
    });
}

const QUERIES: [&str; 4] = [
    "SELECT count(v), sum(v) FROM m GROUP BY h",
    "SHOW SERIES",
    "SHOW RETENTION POLICIES",
    "SHOW USERS",
];

fn answers(node: &Node) -> Vec<Value> {
    QUERIES
        .map(|query| node.client().query("d", query))
        .to_vec()
}

#[test]
fn a_node_that_lost_its_disk_comes_back_from_the_bucket() {
    for service in BucketService::all() {
        lose_a_disk(&service);
    }
}

fn lose_a_disk(service: &BucketService) {
    let place = sandbox(service);
    let node = place.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.run("CREATE RETENTION POLICY long ON d DURATION 99999d REPLICATION 1");
    client.run("CREATE USER u WITH PASSWORD 'p'");
    for part in 0..3 {
        let lines: Vec<String> = (0..5_000)
            .map(|row| format!("m,h=h{} v={row} {part}{row:05}", row % 10))
            .collect();
        client.write("d", &lines.join("\n"));
        settle(&place, &node, service);
    }
    let _deleted = client.query("d", "DELETE FROM m WHERE h = 'h3'");
    client.write("d", "m,h=last v=1 1700000000000000000");
    settle(&place, &node, service);
    let expected = answers(&node);
    assert!(!expected[1].to_string().contains("h3"));

    // Another database refuses to use this bucket.
    let refused = sandbox(service).run_to_end();
    assert!(!refused.status.success());
    assert!(
        refused.output.contains("another database"),
        "{}",
        refused.output
    );

    node.kill();
    wipe(&place);
    let config = place.write_config().display().to_string();
    let mut recover = place.command(&["recover", "--from", "s3", "--config", &config]);
    let recovered = recover.output().unwrap();
    let told = String::from_utf8_lossy(&recovered.stderr).into_owned();
    assert!(recovered.status.success(), "{told}");
    let node = place.start();
    assert_eq!(answers(&node), expected);
    // The bucket now belongs to this node.
    node.client()
        .write("d", "m,h=later v=1 1700000000000000001");
    settle(&place, &node, service);
}

/// Runs a command with the node's configuration, and returns its success and its output.
fn run_offline(sandbox: &Sandbox, arguments: &[&str]) -> (bool, String) {
    let mut command = sandbox.command(arguments);
    let output = command.arg("--config").arg(sandbox.write_config()).output();
    let output = output.unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.success(), text)
}

fn wipe(sandbox: &Sandbox) {
    for directory in ["data", "wal", "meta"] {
        fs::remove_dir_all(sandbox.path().join(directory)).unwrap();
    }
}

fn assert_bucket_is_refused(sandbox: &Sandbox) {
    let output = sandbox.run_to_end().output;
    assert!(output.contains("another database"), "{output}");
}

#[test]
fn a_restored_backup_replaces_the_bucket_of_its_node_and_no_other() {
    let Some(service) = BucketService::moto() else {
        return;
    };
    let place = sandbox(&service);
    let node = place.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m,h=early v=1 1");
    let backups = place.path().join("backups").display().to_string();
    tools::run(&mut place.command(&["backup", "--to", &backups, "--url", node.url()]));
    let backed_up = answers(&node);
    node.stop();
    let restore = ["restore", "--from", &backups, "--force"];

    // In the second round, the bucket's owner is not the catalog that the backup was taken from.
    for _round in 0..2 {
        let node = place.start();
        node.client().write("d", "m,h=late v=2 1700000000000000000");
        settle(&place, &node, &service);
        node.stop();
        for _attempt in 0..2 {
            let (is_restored, output) = run_offline(&place, &restore);
            assert!(is_restored, "{output}");
        }
        assert_bucket_is_refused(&sandbox(&service));
        let node = place.start();
        assert_eq!(answers(&node), backed_up);
        settle(&place, &node, &service);
    }

    // Another machine has neither the owner's catalog nor a backup of it.
    let stranger = sandbox(&service);
    for (arguments, cause) in [
        (&restore[..], "another database"),
        (&restore[..3], "--force"),
    ] {
        let (is_restored, output) = run_offline(&stranger, arguments);
        assert!(!is_restored && output.contains(cause), "{output}");
    }

    wipe(&place);
    let (is_recovered, output) = run_offline(&place, &["recover", "--from", "s3"]);
    assert!(is_recovered, "{output}");
    assert_bucket_is_refused(&stranger);
    let node = place.start();
    assert_eq!(answers(&node), backed_up);

    // After the loss of the disk, the backup itself shows whose bucket this is.
    tools::run(&mut place.command(&["backup", "--to", "new", "--url", node.url()]));
    node.stop();
    wipe(&place);
    let (is_restored, output) = run_offline(&place, &["restore", "--from", "new", "--force"]);
    assert!(is_restored, "{output}");
    assert_eq!(answers(&place.start()), backed_up);
}

/// With more data than the disk may hold, the oldest points are only in the bucket. Both executors must find them.
#[test]
fn old_files_are_read_from_the_bucket() {
    let Some(service) = BucketService::moto() else {
        return;
    };
    for executor in ["direct", "clickhouse"] {
        let place = sandbox(&service)
            .with("storage.s3", "prefix", &format!("{executor:?}"))
            .with("storage.s3", "cache_max_mb", "0")
            .with("query", "executor", &format!("{executor:?}"));
        let node = place.start();
        let client = node.client();
        client.run("CREATE DATABASE d");
        let day = |day: i64| 1_600_000_000 + day * 86_400;
        let lines: Vec<String> = (0..5_000)
            .map(|row| format!("m,h=h{} v={row} {}{row:09}", row % 10, day(row % 5)))
            .collect();
        client.write("d", &lines.join("\n"));
        wait::until("no file is here", LIMIT, || {
            let is_away = place.data_files(".parquet").is_empty();
            let away = place.data_files(".parquet.away").len();
            (is_away && away == 5).then_some(())
        });
        let answer = client.rows("d", "SELECT count(v), sum(v) FROM m");
        let expected: [Value; 2] = [5_000.into(), 12_497_500.into()];
        assert_eq!(answer[0][1..], expected, "{executor}");
        let read = client.get("/metrics").text();
        let read = read.lines().find_map(|line| {
            let read = line.strip_prefix("hyperbytedb_bucket_read_bytes_total ")?;
            read.parse::<f64>().ok()
        });
        assert!(read.unwrap() > 0.0);
        // Later writes are moved to the bucket as well, and deleted points stay deleted.
        client.write("d", "m,h=h1 v=1 1600000000000000001");
        let _deleted = client.query("d", "DELETE FROM m WHERE h = 'h1'");
        let rows = client.rows("d", "SELECT count(v) FROM m");
        assert_eq!(rows[0][1], 4_500);
    }
}

#[test]
fn nothing_waits_for_a_bucket_that_is_away() {
    let Some(service) = BucketService::moto() else {
        return;
    };
    let wrong = sandbox(&service).with("storage.s3", "bucket", "\"others\"");
    let refused = wrong.run_to_end();
    assert!(
        refused.output.contains("storage.s3.bucket"),
        "{}",
        refused.output
    );
    let place = sandbox(&service);
    let node = place.start();
    node.client().run("CREATE DATABASE d");
    drop(service);
    let health = || node.client().get("/health");
    for row in 0..10 {
        node.client().write("d", &format!("m v={row} {row}"));
    }
    wait::until("the bucket's absence", LIMIT, || {
        let text = health().text();
        text.contains("files are not being mirrored to S3")
            .then_some(())
    });
    assert_eq!(health().status, 200);
    let rows = node.client().rows("d", "SELECT count(v) FROM m");
    assert_eq!(rows[0][1], 10);
    drop(node);
    // The node also starts without the bucket.
    let node = place.start();
    assert_eq!(node.client().rows("d", "SELECT count(v) FROM m"), rows);
}

/// Listing a million objects takes minutes.
#[test]
fn a_start_does_not_wait_until_the_bucket_is_listed() {
    let Some(service) = BucketService::moto() else {
        return;
    };
    let proxy = HttpFaults::start(service.url().trim_start_matches("http://"), 0);
    proxy.hold_lists(true);
    let place = sandbox(&service).with("storage.s3", "endpoint", &format!("{:?}", proxy.url()));
    let node = place.start();
    let health = node.client().get("/health").text();
    assert!(!health.contains("slow"), "{health}");
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1700000000000000000");
    proxy.hold_lists(false);
    settle(&place, &node, &service);
}

/// Once the bucket has accepted the files that filled the disk, the node must accept writes again.
#[test]
fn a_disk_that_fills_up_while_the_bucket_is_away_takes_writes_again_after_it() {
    let Some(service) = BucketService::s3s() else {
        return;
    };
    let proxy = HttpFaults::start(service.url().trim_start_matches("http://"), 0);
    let mut place = sandbox(&service)
        .with("storage.s3", "endpoint", &format!("{:?}", proxy.url()))
        .with("storage.s3", "cache_max_mb", "0")
        .with("storage", "disk_min_free_mb", "16")
        // Points in memory must have room as long as writes are accepted.
        .with("storage", "cache_max_memory_mb", "16")
        .with("flush", "wal_size_threshold_mb", "8");
    let _disk = match SmallDisk::mount(&place.path().join("small"), 64) {
        Ok(disk) => disk,
        Err(reason) => return tools::skip("a disk that fills up", &reason),
    };
    let data = place.path().join("small/data");
    place.set("storage", "data_dir", &format!("{data:?}"));
    let node = place.start();
    node.client().run("CREATE DATABASE d");
    proxy.be_away(true);
    let mut random = Random::new(seed());
    let mut written = 0;
    let mut write = || {
        let lines: Vec<String> = (written..written + 1_000)
            .map(|row| format!("m s=\"{}\" {row}", random.text(1_000)))
            .collect();
        let reply = node.client().try_write("d", &lines.join("\n")).unwrap();
        assert!(matches!(reply.status, 204 | 503), "{}", reply.text());
        if reply.status == 204 {
            written += 1_000;
        }
        reply
    };
    // A slow flush also causes 503, before the disk is full.
    wait::until("a rejection that names the full disk", LIMIT, || {
        Some(write()).filter(|reply| reply.status == 503 && reply.text().contains("small/data"))
    });
    proxy.be_away(false);
    wait::until("room again", LIMIT, || {
        (write().status == 204).then_some(())
    });
    wait::until("good health", LIMIT, || {
        (node.client().get("/health").status == 200).then_some(())
    });
    let rows = node.client().rows("d", "SELECT count(s) FROM m");
    assert_eq!(rows[0][1], written);
}

#[test]
fn node_recovered_from_files_starts_with_the_new_prefix_that_it_is_told_to_use() {
    let Some(service) = BucketService::moto() else {
        return;
    };
    let mut place = sandbox(&service);
    let node = place.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    node.kill();
    process_tests::cluster::wipe(place.path(), &["meta"]);
    let (is_recovered, output) = run_offline(&place, &["recover", "--from", "files"]);
    assert!(
        is_recovered && output.contains("set a new storage.s3.prefix"),
        "{output}"
    );
    place.set("storage.s3", "prefix", "\"recovered\"");
    assert_eq!(place.start().client().rows("d", "SELECT v FROM m").len(), 1);
}
