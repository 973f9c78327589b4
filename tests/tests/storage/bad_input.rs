//! Runs a node in a broken environment: corrupt or missing files, a full disk, unusable directories, or an invalid
//! configuration. Each must cause a clear error that names the problem, and must affect nothing else.

use std::fs::{self, OpenOptions};
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use process_tests::disk::SmallDisk;
use process_tests::node::quote_path;
use process_tests::{Client, Node, Sandbox, environment, wait};
use serde_json::json;

fn last_file(sandbox: &Sandbox, measurement: &str) -> Option<PathBuf> {
    let mut files = sandbox.data_files(".parquet");
    files.retain(|file| {
        file.components()
            .any(|part| part.as_os_str().to_string_lossy() == measurement)
    });
    files.pop()
}

/// The error of a statement, whether it is reported for the statement or for the whole request.
fn query_error(client: &Client, statement: &str) -> String {
    let reply = client
        .try_query("db", statement)
        .unwrap_or_else(|error| panic!("{statement}: {error}"));
    let document = reply.json();
    let error = document
        .get("error")
        .or(document["results"][0].get("error"));
    let Some(error) = error.and_then(|error| error.as_str()) else {
        panic!("{statement}: no error in {document}");
    };
    error.to_string()
}

/// Overwrites everything between the file's header and footer with zeros. The file's length stays the same.
fn zero_pages(path: &Path) {
    let mut file = OpenOptions::new()
        .read(true)
        .write(true)
        .open(path)
        .expect("the file");
    let length = file.metadata().expect("the file's length").len();
    file.seek(SeekFrom::End(-8)).expect("the end");
    let mut tail = [0; 4];
    file.read_exact(&mut tail).expect("the footer's length");
    let footer = u64::from(u32::from_le_bytes(tail)) + 8;
    file.seek(SeekFrom::Start(4)).expect("the pages");
    let zeros = vec![0; usize::try_from(length - footer - 4).expect("a small file")];
    file.write_all(&zeros).expect("zeros");
}

/// The points of one of four days, which take turns. Point `n` has the value `n`, and is `n` nanoseconds into its day.
fn points_on_day(measurement: &str, day: u64) -> String {
    let start = day * 86_400_000_000_000;
    (day..8000)
        .step_by(4)
        .map(|n| {
            let (host, root, time) = (n % 3, (n as f64).sqrt(), start + n);
            format!("{measurement},host=h{host} v={n},w={root} {time}\n")
        })
        .collect()
}

#[test]
fn corrupt_file_is_named_and_others_stay_readable() {
    let sandbox = Sandbox::new().with("flush", "interval_secs", "1");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let names = ["whole", "cut", "gone", "zeroed", "empty"];
    for day in 0..4 {
        for name in names {
            client.write("db", &points_on_day(name, day));
        }
        client.flush();
    }
    wait::until("the flush", || {
        (sandbox.data_files(".parquet").len() == 4 * names.len()).then_some(())
    });
    node.stop();
    // The file of the last day of each measurement.
    let file = |name: &str| last_file(&sandbox, name).unwrap();
    let corrupt: Vec<(&str, PathBuf)> = names[1..].iter().map(|name| (*name, file(name))).collect();
    let truncated = OpenOptions::new().write(true).open(file("cut")).unwrap();
    truncated
        .set_len(truncated.metadata().unwrap().len() / 2)
        .unwrap();
    fs::write(file("empty"), "").unwrap();
    zero_pages(&file("zeroed"));
    fs::remove_file(file("gone")).unwrap();

    let node = sandbox.start();
    let client = node.client();
    for (name, path) in &corrupt {
        let file_name = path.file_name().unwrap().to_string_lossy();
        // Read the corrupt file in every way: as raw points, in an aggregate over everything, for a single series, and
        // with a time range that covers only that file.
        for statement in [
            format!("SELECT v, w FROM {name}"),
            format!("SELECT mean(w) FROM {name}"),
            format!("SELECT max(v) FROM {name} WHERE time < 10d GROUP BY time(1h), host"),
            format!("SELECT v FROM {name} WHERE host = 'h1' LIMIT 10000"),
            format!("SELECT count(v) FROM {name} WHERE time >= 3d AND time < 4d"),
        ] {
            let error = query_error(client, &statement);
            assert!(error.contains(file_name.as_ref()), "{statement}: {error}");
        }
        // The earlier days are unaffected.
        let earlier_days_query = format!("SELECT count(v), max(v) FROM {name} WHERE time < 3d");
        assert_eq!(
            client.rows("db", &earlier_days_query)[0][1..],
            [json!(6000), json!(7998)]
        );
    }
    let rows = client.rows("db", "SELECT count(v), sum(v) FROM whole");
    assert_eq!(rows, [[json!(0), json!(8000), json!(31_996_000)]]);
    let health = client.get("/health");
    assert_eq!(health.status, 503);
    assert!(
        health.text().contains("4 data file(s) cannot be read"),
        "{}",
        health.text()
    );
    // New points of a measurement with corrupt files go to new files.
    client.write("db", "cut,host=h1 v=1 1700000000000000000");
    let new_points_query = "SELECT v FROM cut WHERE time > '2023-01-01'";
    assert_eq!(client.rows("db", new_points_query).len(), 1);
    let rows = client.rows("db", "SHOW MEASUREMENTS");
    let measurements: Vec<_> = rows.into_iter().flatten().collect();
    assert_eq!(measurements, ["cut", "empty", "gone", "whole", "zeroed"]);
}

fn batch(number: u32) -> String {
    let noise = |n: u32| u64::from(n).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    (number * 1000..number * 1000 + 1000)
        .map(|n| {
            format!(
                "m,host=h{} v={n}i,s=\"{:x}{:x}\" {n}\n",
                n % 100,
                noise(n),
                noise(n + 7)
            )
        })
        .collect()
}

fn count_points(node: &Node) -> u64 {
    let rows = node.client().rows("db", "SELECT count(v) FROM m");
    rows.first().and_then(|row| row[1].as_u64()).unwrap_or(0)
}

/// Writes until a batch is rejected. Returns the number of accepted batches, the status and the error.
fn write_until_rejected(client: &Client, from: u32) -> (u32, u16, String) {
    for number in from..from + 5_000 {
        let reply = client
            .try_write("db", &batch(number))
            .unwrap_or_else(|error| panic!("write: {error}"));
        if reply.status != 204 {
            let error = reply.json()["error"]
                .as_str()
                .unwrap_or_default()
                .to_string();
            return (number, reply.status, error);
        }
    }
    panic!("the disk is full, and all writes were accepted");
}

#[test]
fn writes_are_rejected_when_wal_disk_is_full_and_earlier_ones_are_kept_as_root() {
    let mut sandbox = Sandbox::new();
    let disk = SmallDisk::mount(&sandbox.path().join("small"), 100);
    let wal = sandbox.path().join("small/wal");
    sandbox.set("storage", "wal_dir", &quote_path(&wal));
    sandbox.set("storage", "disk_min_free_mb", "0");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    node.client().write("db", &batch(0));
    disk.fill();
    let (accepted, status, error) = write_until_rejected(node.client(), 1);
    assert!(status >= 500, "{status} {error}");
    assert!(error.contains("small/wal"), "{error}");
    // A refused batch may still be stored, but no accepted one may be missing or incomplete.
    let stored = count_points(&node);
    assert!(
        stored >= u64::from(accepted) * 1000,
        "{stored} of {accepted} batches"
    );
    node.kill();
    disk.free_space();
    let node = sandbox.start();
    let stored = count_points(&node);
    let expected = u64::from(accepted) * 1000;
    assert!(
        stored == expected || stored == expected + 1000,
        "{stored}, not {expected}"
    );
    node.client().write("db", &batch(accepted + 1));
    assert_eq!(count_points(&node), stored + 1000);
    drop(node);
}

#[test]
fn no_accepted_write_is_lost_when_the_data_disk_is_full_as_root() {
    let mut sandbox = Sandbox::new()
        .with("flush", "interval_secs", "1")
        .with("flush", "wal_size_threshold_mb", "1")
        .with("flush", "wal_enqueue_timeout_ms", "50")
        .with("storage", "cache_max_memory_mb", "4");
    let disk = SmallDisk::mount(&sandbox.path().join("small"), 64);
    let data = sandbox.path().join("small/data");
    sandbox.set("storage", "data_dir", &quote_path(&data));
    sandbox.set("storage", "disk_min_free_mb", "0");
    let mut node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    disk.fill();
    let (accepted, status, error) = write_until_rejected(node.client(), 0);
    assert_eq!(status, 503, "{error}");
    let logged = wait::within(wait::DEADLINE, || {
        let log = sandbox.log();
        (log.contains("No space left") && log.contains("small/data")).then_some(())
    });
    assert!(
        logged.is_some(),
        "the full disk is not logged:\n{}",
        sandbox.log()
    );
    assert!(node.is_running());
    assert_eq!(count_points(&node), u64::from(accepted) * 1000);
    disk.free_space();
    wait::until("writes are accepted again", || {
        let reply = node.client().try_write("db", &batch(accepted)).ok()?;
        (reply.status == 204).then_some(())
    });
    // Writes can resume before the flush that made room for them has finished, so health may recover a little later.
    wait::until("the node is healthy again", || {
        (node.client().get("/health").status == 200).then_some(())
    });
    assert_eq!(count_points(&node), u64::from(accepted + 1) * 1000);
    node.stop();
    let node = sandbox.start();
    assert_eq!(count_points(&node), u64::from(accepted + 1) * 1000);
    drop(node);
}

#[test]
fn unusable_directory_is_named_at_startup() {
    for key in ["data_dir", "wal_dir", "meta_dir"] {
        let mut sandbox = Sandbox::new();
        let file = sandbox.path().join("a-file");
        fs::write(&file, "not a directory").unwrap();
        let unusable = file.join("below");
        sandbox.set("storage", key, &quote_path(&unusable));
        let exit = sandbox.run_until_exit();
        assert!(!exit.status.success(), "{key}: {}", exit.output);
        assert!(
            exit.output.contains(&*unusable.to_string_lossy()),
            "{key}: {}",
            exit.output
        );
        assert!(!exit.output.contains("panicked"), "{key}: {}", exit.output);
    }
}

#[test]
fn second_node_on_same_directories_is_rejected() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let exit = sandbox.run_until_exit();
    assert!(!exit.status.success(), "{}", exit.output);
    assert!(
        exit.output.contains(&*sandbox.path().to_string_lossy()),
        "{}",
        exit.output
    );
    // The first node has lost nothing.
    node.client().write("db", "m v=1 1");
    assert_eq!(node.client().rows("db", "SELECT v FROM m").len(), 1);
}

#[test]
fn port_in_use_is_named_at_startup() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port().to_string();
    let exit = Sandbox::new()
        .with("server", "port", &port)
        .run_until_exit();
    assert!(!exit.status.success(), "{}", exit.output);
    assert!(exit.output.contains(&port), "{}", exit.output);
}

#[test]
fn all_config_errors_are_reported_at_once() {
    let sandbox = Sandbox::new()
        .with("server", "prt", "1")
        .with("flush", "interval_secs", "\"soon\"")
        .with("nonsense", "key", "1")
        .with("wal", "sync", "true");
    let exit = sandbox.run_until_exit();
    assert!(!exit.status.success());
    let config = sandbox.write_config();
    let mut check = sandbox.command(&["config", "check", "--config", &config.to_string_lossy()]);
    let checked = check.output().unwrap();
    assert!(!checked.status.success());
    let checked = [checked.stdout, checked.stderr].concat();
    for output in [exit.output, String::from_utf8_lossy(&checked).into_owned()] {
        for key in ["server.prt", "flush.interval_secs", "nonsense"] {
            assert!(output.contains(key), "{key} is not in {output}");
        }
        assert!(output.contains("did you mean server.port"), "{output}");
    }
}

#[test]
fn environment_overrides_config_file_and_is_validated() {
    let sandbox = Sandbox::new();
    let config = sandbox.write_config();
    let config = config.to_string_lossy();
    let mut show = sandbox.command(&["config", "show", "--config", &config]);
    let output = show
        .env("HYPERBYTEDB__FLUSH__INTERVAL_SECS", "17")
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && text.contains("interval_secs = 17"),
        "{text}"
    );
    let mut check = sandbox.command(&["config", "check", "--config", &config]);
    let checked = check
        .env("HYPERBYTEDB__FLUSH__INTERVAL", "17")
        .output()
        .unwrap();
    assert!(!checked.status.success());
    let text = [checked.stdout, checked.stderr].concat();
    let text = String::from_utf8_lossy(&text);
    assert!(text.contains("flush.interval"), "{text}");
}

#[test]
fn files_without_checksums_are_read_and_counted_in_a_warning() {
    let sandbox = Sandbox::new();
    let fixture = process_tests::tests_path(
        "../hyperbytedb/crates/storage/storage/tests/fixtures/format-1/.",
    );
    let mut copy = environment::command("cp");
    process_tests::tools::run(copy.arg("-r").arg(fixture).arg(sandbox.path()));
    let node = sandbox.start();
    assert!(!node.client().rows("db", "SELECT * FROM m").is_empty());
    let log = sandbox.log();
    assert!(log.contains("have no checksums"), "{log}");
}
