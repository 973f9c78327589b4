//! Compares a node's real peak with what docs/reference/sizing.md allows, for each kind of statement on each shape of data.
//!
//! The usual size takes the cases that grow most, and a few that the seed picks. `FULL_SIZE=1` takes all.

mod cases;

use std::fs;

use process_tests::client::url_encode;
use process_tests::random::{self, SeededRng};
use process_tests::{Client, Node, Sandbox, setting};

use self::cases::{Case, Format, Outcome, SHAPES, Shape};
use super::load::DATABASE;
use super::queries::{QUERY_TIMEOUT, quiet_sandbox};

/// What docs/reference/sizing.md allows a query beyond twice its limit.
const ALLOWANCE_MIB: u64 = 16;
/// What it allows a flush or a compaction for the series of a row group.
const SERIES_MIB: u64 = 32;
/// What it allows a Parquet writer's buffers for each field.
const WRITER_KIB_PER_FIELD: u64 = 16;
/// `compaction.memory_max_mb` of the small node.
const COMPACTION_MIB: u64 = 16;
const LIMIT_KEY: &str = "query.memory_max_mb";
const BODY_BYTES: usize = 1 << 20;
/// Enough to hold the error with which a response ends.
const END_BYTES: usize = 300;

fn limit_mib() -> u64 {
    setting::size(4, 16)
}

fn memtable_mib() -> u64 {
    setting::size(8, 30)
}

fn status_mib(node: &Node, key: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
    let line = status.lines().find(|line| line.starts_with(key)).unwrap();
    line.split_whitespace()
        .nth(1)
        .unwrap()
        .parse::<u64>()
        .unwrap()
        >> 10
}

/// Returns the result of `work`, and by how many MiB it has raised the memory that no file backs.
fn measure<T>(node: &Node, work: impl FnOnce() -> T) -> (T, u64) {
    let before = status_mib(node, "RssAnon:");
    // This resets the kernel's record of the peak.
    fs::write(format!("/proc/{}/clear_refs", node.pid()), "5").unwrap();

    let result = work();

    let peak = status_mib(node, "VmHWM:") - status_mib(node, "RssFile:");
    (result, peak.saturating_sub(before))
}

fn write_shape(client: &Client, shape: Shape) {
    let mut body = String::new();
    for line in shape.lines() {
        body += &line;
        if body.len() > BODY_BYTES {
            client.write(DATABASE, &std::mem::take(&mut body));
        }
    }
    client.write(DATABASE, &body);
}

/// Writes a shape into one memtable, and returns what is wrong with its flush.
fn check_flush(sandbox: &Sandbox, shape: Shape) -> Option<String> {
    let node = sandbox.start();
    let client = Client::with_timeout(node.url(), QUERY_TIMEOUT);
    client.run(&format!("CREATE DATABASE {DATABASE}"));
    write_shape(&client, shape);

    let ((), growth_mib) = measure(&node, || client.flush());
    node.stop();

    let report = format!("{growth_mib} MiB: flush of {shape:?}");
    eprintln!("{report}");
    (growth_mib > 2 * shape.memtable_mib() + SERIES_MIB).then_some(report)
}

/// Merges the file of a shape with a newer one, and returns what is wrong with that.
fn check_compaction(sandbox: &Sandbox, shape: Shape) -> Option<String> {
    let node = sandbox.start();
    let client = Client::with_timeout(node.url(), QUERY_TIMEOUT);
    client.write(DATABASE, &shape.lines().take(1).collect::<String>());
    client.run("DROP DATABASE copy");
    client.flush();

    let compact = || client.send("POST", "/api/v1/compact", &[], r#"{"wait_secs": 50}"#);
    let (reply, growth_mib) = measure(&node, compact);
    assert_eq!(reply.unwrap().status, 200);
    assert_eq!(sandbox.data_files(".parquet").len(), 1);
    node.kill();

    let report = format!("{growth_mib} MiB: compaction of {shape:?}");
    eprintln!("{report}");
    (growth_mib > COMPACTION_MIB + SERIES_MIB).then_some(report)
}

fn send(client: &Client, case: &Case) -> Vec<u8> {
    let target = format!("/query?db={DATABASE}&epoch=s{}", case.format.parameters());
    let headers = [
        ("Accept", case.format.media_type()),
        ("Content-Type", "application/x-www-form-urlencoded"),
    ];
    let body = format!("q={}", url_encode(&case.statement));
    let reply = client.send("POST", &target, &headers, body.as_str());
    reply.unwrap_or_else(|error| panic!("{case}: {error}")).body
}

/// Returns what is wrong with one statement, if anything.
fn check_case(sandbox: &Sandbox, case: &Case) -> Option<String> {
    // Memory that an earlier statement has freed would hide a part of the growth.
    let node = sandbox.start();
    let client = Client::with_timeout(node.url(), QUERY_TIMEOUT);
    client.run("DROP DATABASE copy; CREATE DATABASE copy");

    let (response, growth_mib) = measure(&node, || send(&client, case));

    let end = String::from_utf8_lossy(&response[response.len().saturating_sub(END_BYTES)..]);
    let is_answered = |cells: u64| !end.contains("error") && response.len() as u64 >= cells;
    let mut allowed_mib = 2 * limit_mib() + ALLOWANCE_MIB;
    if case.format == Format::MessagePack {
        allowed_mib += (response.len() >> 20) as u64;
    }
    let is_right = match case.outcome {
        Outcome::Answer { cells } => is_answered(cells),
        Outcome::AnswerOrRefusal { cells } => is_answered(cells) || end.contains(LIMIT_KEY),
        Outcome::Copy { points } => {
            // The memtables, and their flush.
            allowed_mib += 3 * memtable_mib();
            allowed_mib += (WRITER_KIB_PER_FIELD * case.shape.fields()) >> 10;
            let counts = client.rows("copy", "SELECT count(f0) FROM /.*/");
            is_answered(1) && counts[0][1] == points
        }
    };
    node.kill();

    let report = format!(
        "{growth_mib} of {allowed_mib} MiB, {} bytes: {case}",
        response.len()
    );
    eprintln!("{report}");
    (!is_right || growth_mib > allowed_mib).then(|| format!("{report}: …{end}"))
}

fn check_shape(shape: Shape, seed: u64) -> Vec<String> {
    let mut sandbox = quiet_sandbox()
        .with("server", "memory_mb", "1024")
        .with("cardinality", "max_tag_values_per_measurement", "0")
        .with("cardinality", "series_memory_max_mb", "0")
        .with("flush", "wal_size_threshold_mb", "140");
    let mut failures = Vec::from_iter(check_flush(&sandbox, shape));

    sandbox.set("server", "memory_mb", "256");
    sandbox.set("query", "memory_max_mb", &limit_mib().to_string());
    sandbox.set(
        "storage",
        "cache_max_memory_mb",
        &memtable_mib().to_string(),
    );
    sandbox.set(
        "flush",
        "wal_size_threshold_mb",
        &(memtable_mib() / 3).to_string(),
    );

    let cases = shape.cases(&mut SeededRng::new(seed));
    failures.extend(cases.iter().filter_map(|case| check_case(&sandbox, case)));
    if shape == Shape::ManySeries {
        failures.extend(check_compaction(&sandbox, shape));
    }
    failures
}

#[test]
fn every_statement_and_flush_of_every_shape_stays_within_its_allowance_measured() {
    let seed = random::seed();

    let failures: Vec<String> = std::thread::scope(|scope| {
        SHAPES
            .map(|shape| scope.spawn(move || check_shape(shape, seed)))
            .into_iter()
            .flat_map(|thread| thread.join().unwrap())
            .collect()
    });

    assert!(failures.is_empty(), "{failures:#?}");
}

/// As with cAdvisor, each key has 1.2 kB and differs from the previous one near its start.
#[test]
fn compaction_of_long_series_keys_stays_within_its_allowance_measured() {
    const FILES: usize = 4;
    const SERIES_PER_FILE: usize = 14_000;
    let labels: Vec<String> = (0..19)
        .map(|n| format!("label_org_example_build_{n:02}=registry.example.org/team/service-{n}"))
        .collect();
    let labels = labels.join(",");

    let sandbox = quiet_sandbox().with("server", "memory_mb", "256");
    let node = sandbox.start();
    let client = Client::with_timeout(node.url(), QUERY_TIMEOUT);
    client.run(&format!("CREATE DATABASE {DATABASE}"));
    for file in 0..FILES {
        let lines: Vec<String> = (file * SERIES_PER_FILE..(file + 1) * SERIES_PER_FILE)
            .map(|series| format!("m,container=job-{series:06},{labels} v=1 1"))
            .collect();
        for body in lines.chunks(1_000) {
            client.write(DATABASE, &body.join("\n"));
        }
        client.flush();
    }
    node.stop();

    let node = sandbox.start();
    let client = Client::with_timeout(node.url(), QUERY_TIMEOUT);
    let compact = || client.send("POST", "/api/v1/compact", &[], r#"{"wait_secs": 50}"#);
    let (reply, growth_mib) = measure(&node, compact);

    assert_eq!(reply.unwrap().status, 200);
    assert_eq!(sandbox.data_files(".parquet").len(), 1);
    let counts = client.rows(DATABASE, "SELECT count(v) FROM m");
    assert_eq!(counts[0][1], FILES * SERIES_PER_FILE);
    eprintln!("{growth_mib} MiB: compaction of long series keys");
    assert!(
        growth_mib <= COMPACTION_MIB + SERIES_MIB,
        "{growth_mib} MiB"
    );
}
