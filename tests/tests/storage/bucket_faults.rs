//! Kills nodes while a proxy injects typical cloud service faults into their S3 requests, and then recovers their files
//! from the bucket.
//!
//! `BUCKET_SEEDS=100` sets the number of runs (`make bucket`), `TEST_SEED=7` repeats a single one.

use std::collections::BTreeMap;
use std::fs;

use process_tests::http_faults::HttpFaultProxy;
use process_tests::random::{SeededRng, seeds_from_env};
use process_tests::{Client, Node, S3Service, Sandbox, wait};
use serde_json::Value;

const STEPS: usize = 40;
const HOSTS: usize = 6;
const DAYS: u64 = 4;

/// Values by host and time.
type Points = BTreeMap<(usize, u64), u64>;

fn write(client: &Client, rng: &mut SeededRng, points: &mut Points) {
    let mut lines = Vec::new();
    for _ in 0..200 {
        let host = rng.below(HOSTS);
        let second = rng.between(0, DAYS * 86_400 - 1);
        let (time, value) = (1_600_000_000 + second, rng.between(0, 1000));
        lines.push(format!("m,h=h{host} v={value}i {time}000000000"));
        points.insert((host, time), value);
    }
    client.write("d", &lines.join("\n"));
}

/// The expected count and sum of each host, in the order of their names.
fn expected_totals(points: &Points) -> Vec<[u64; 2]> {
    let mut hosts = BTreeMap::<usize, [u64; 2]>::new();
    for ((host, _), value) in points {
        let [count, sum] = hosts.entry(*host).or_default();
        (*count, *sum) = (*count + 1, *sum + value);
    }
    hosts.into_values().collect()
}

/// The count and sum of each host as returned by a node; `None` if it reports an error.
fn query_totals(client: &Client) -> Option<Vec<[u64; 2]>> {
    let query = "SELECT count(v), sum(v) FROM m GROUP BY h";
    let response = client.try_query("d", query).ok()?.json();
    let result = &response["results"][0];
    if !result["error"].is_null() || !response["error"].is_null() {
        return None;
    }
    let series = result["series"].as_array().map_or(&[][..], Vec::as_slice);
    let numbers = |entry: &Value| {
        let row = &entry["values"][0];
        [row[1].as_u64().unwrap(), row[2].as_u64().unwrap()]
    };
    Some(series.iter().map(numbers).collect())
}

/// Waits until the bucket contains exactly the files of the node, without corruption.
fn wait_for_upload(sandbox: &Sandbox, node: &Node) {
    let config = sandbox.write_config().display().to_string();
    let arguments = ["inspect", "bucket", "--read", "--json", "--config", &config];
    let mut last_state = String::new();
    let synced = wait::within(wait::DEADLINE, || {
        let metrics = node.client().get("/metrics").text();
        let is_flushed = metrics.contains("\nhyperbytedb_memtable_bytes 0\n");
        let file_count =
            sandbox.data_files(".parquet").len() + sandbox.data_files(".parquet.away").len();
        let output = sandbox.command(&arguments).output().ok()?;
        last_state = format!("{is_flushed}, {file_count} files here, {output:?}");
        let report: Value = serde_json::from_slice(&output.stdout).ok()?;
        let is_complete = output.status.success() && report["others"] == 0;
        (is_flushed && is_complete && report["files"] == file_count).then_some(())
    });
    assert!(
        synced.is_some(),
        "the bucket has missing or extra files: {last_state}"
    );
}

fn run_seed(seed: u64) {
    let service = match seed % 2 {
        0 => S3Service::moto(),
        _ => S3Service::s3s(),
    };
    let mut rng = SeededRng::new(seed);
    let target = service.url().strip_prefix("http://").unwrap();
    let proxy = HttpFaultProxy::start(target, seed);
    let cache_max_mb = ["0", "1", "10240"][rng.below(3)];
    let upload_after = ["\"0s\"", "\"1h\""][rng.below(2)];
    let sandbox = service
        .configure(Sandbox::new())
        .with("flush", "interval_secs", "1")
        .with("storage", "backend", "\"s3\"")
        .with("storage.s3", "endpoint", &format!("{:?}", proxy.url()))
        .with("storage.s3", "bucket", "\"files\"")
        .with("storage.s3", "cache_max_mb", cache_max_mb)
        .with("storage.s3", "upload_after", upload_after)
        .with("storage.s3", "delete_after", "\"1s\"");
    let mut node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    proxy.enable_faults(true);
    let (mut points, mut checked_queries) = (Points::new(), 0);
    for _ in 0..STEPS {
        write(node.client(), &mut rng, &mut points);
        match rng.below(12) {
            0 => {
                let host = rng.below(HOSTS);
                let delete = format!("DELETE FROM m WHERE h = 'h{host}'");
                let _deleted = node.client().query("d", &delete);
                points.retain(|(point_host, _), _| *point_host != host);
            }
            1 => {
                node.kill();
                node = sandbox.start();
            }
            2..=4 => wait::until("it is flushed", || {
                let metrics = node.client().get("/metrics").text();
                let is_flushed = metrics.contains("\nhyperbytedb_memtable_bytes 0\n");
                is_flushed.then_some(())
            }),
            5..=7 => {
                if let Some(totals) = query_totals(node.client()) {
                    assert_eq!(totals, expected_totals(&points), "TEST_SEED={seed}");
                    checked_queries += 1;
                }
            }
            _ => {}
        }
    }
    proxy.enable_faults(false);
    wait_for_upload(&sandbox, &node);
    assert_eq!(query_totals(node.client()), Some(expected_totals(&points)));
    node.kill();
    for directory in ["data", "wal", "meta"] {
        fs::remove_dir_all(sandbox.path().join(directory)).unwrap();
    }
    let config = sandbox.write_config().display().to_string();
    let mut recover = sandbox.command(&["recover", "--from", "s3", "--config", &config]);
    let recovered = recover.output().unwrap();
    assert!(recovered.status.success(), "{recovered:?}");
    let node = sandbox.start();
    assert_eq!(query_totals(node.client()), Some(expected_totals(&points)));
    let (requests, failed) = proxy.counts();
    assert!(
        failed > 0 && checked_queries > 0,
        "TEST_SEED={seed} had no faults or checked no queries"
    );
    eprintln!(
        "TEST_SEED={seed}: {failed} of {requests} requests failed; {checked_queries} queries checked meanwhile, all correct"
    );
}

#[test]
fn s3_faults_cause_no_loss_or_wrong_results() {
    for seed in seeds_from_env("BUCKET_SEEDS", 2) {
        eprintln!("TEST_SEED={seed}");
        run_seed(seed);
    }
}
