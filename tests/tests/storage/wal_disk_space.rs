//! Checks that the WAL frees its disk space and that no point is lost. The test flushes incompressible values many
//! times, and kills the node between flushes.
//!
//! `LOG_CYCLES` sets the number of flushes. `TEST_SEED` reproduces the values of an earlier run.

use process_tests::disk::disk_usage;
use process_tests::random::{SeededRng, seed};
use process_tests::{Node, Sandbox, setting, wait};
use serde_json::json;

/// The number of points in a request, and the length of each text.
const BATCH_POINTS: u64 = 2_000;
const TEXT_BYTES: usize = 1_000;
/// The disk space that the WAL may use beyond the size of its remaining entries.
const SLACK_BYTES: u64 = 128 << 20;

/// Consecutive points with random texts.
fn lines(first: u64, rng: &mut SeededRng) -> String {
    let mut lines = String::new();
    for number in first..first + BATCH_POINTS {
        let text = rng.text(TEXT_BYTES);
        lines.push_str(&format!("m s=\"{text}\",n={number}i {number}\n"));
    }
    lines
}

fn unflushed_bytes(node: &Node) -> u64 {
    let text = node.client().get("/metrics").text();
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix("hyperbytedb_memtable_bytes "));
    line.and_then(|value| value.parse::<f64>().ok())
        .expect("hyperbytedb_memtable_bytes") as u64
}

#[test]
fn wal_frees_disk_space_after_each_flush() {
    let sandbox = Sandbox::new();
    let mut rng = SeededRng::new(seed());
    let mut node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let mut written = 0;
    for cycle in 0..setting::env_number("LOG_CYCLES", 3) {
        let file_count = sandbox.data_files(".parquet").len();
        let mut peak_bytes = 0;
        while sandbox.data_files(".parquet").len() == file_count {
            node.client().write("d", &lines(written, &mut rng));
            written += BATCH_POINTS;
            peak_bytes = peak_bytes.max(disk_usage(&sandbox.wal_dir()));
        }
        let wait_for_truncation = |node: &Node| {
            wait::until("the WAL frees its disk space", || {
                let bytes = disk_usage(&sandbox.wal_dir());
                (bytes <= unflushed_bytes(node) + SLACK_BYTES).then_some(bytes)
            })
        };
        let bytes = wait_for_truncation(&node);
        node.kill();
        node = sandbox.start();
        let after_start = wait_for_truncation(&node);
        eprintln!(
            "cycle {cycle}: {peak_bytes} bytes of WAL at most, {bytes} after the flush, {after_start} after kill -9, {written} points"
        );
        let rows = node.client().rows("d", "SELECT count(n), sum(n) FROM m");
        let sum = written * (written - 1) / 2;
        assert_eq!(
            rows[0][1..],
            [json!(written), json!(sum)],
            "points are lost"
        );
    }
    // After a restart, only RocksDB's own overhead remains.
    node.stop();
    let _node = sandbox.start();
    let bytes = disk_usage(&sandbox.wal_dir());
    assert!(bytes < 32 << 20, "{bytes} bytes of WAL at rest");
}
