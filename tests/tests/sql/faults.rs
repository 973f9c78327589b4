//! An engine that is killed, stopped or exhausted fails one statement with a reason, and nothing else.

use std::thread;

use process_tests::random::{SeededRng, seed_or};
use process_tests::{Sandbox, setting};
use serde_json::json;

use crate::engines::{ENDLESS, metric, only_engine};
use crate::random::Choose;
use crate::request::start_with_database;

const MEMORY_MAX_MB: u64 = 192;

/// Each needs gigabytes of memory that cannot be spilled.
const GREEDY_STATEMENTS: [&str; 3] = [
    "SELECT length(groupArray(number + v)) FROM numbers(1000000000) AS n, m",
    "SELECT uniqExact(sipHash128(number)) FROM numbers(1000000000)",
    "SELECT count() FROM m WHERE toUInt64(v) IN (SELECT number * 3 FROM numbers(1000000000))",
];

/// Sorts 380 MB of shuffled keys with padding, and counts the keys that end up in their place.
const LARGE_SORT: &str = "SELECT countIf(key = place), sum(length(padding)) > 0, uniq(padding) > 0 FROM (\
    SELECT key, padding, rowNumberInAllBlocks() AS place FROM (\
    SELECT number * 7919 % 1400000 AS key, repeat(hex(sipHash128(number)), 8) AS padding FROM numbers(1400000) ORDER BY key, padding))";

fn small_sandbox() -> Sandbox {
    Sandbox::new().with("sql", "memory_max_mb", &MEMORY_MAX_MB.to_string())
}

/// `SQL_FAULTS` sets the number of faults.
#[test]
fn failing_engine_affects_only_its_statement() {
    let mut rng = SeededRng::new(seed_or(1));
    let sandbox = small_sandbox();
    let (node, sql) = start_with_database(&sandbox);
    let mut points = 0;
    let mut write_and_count = || {
        points += 1;
        sql.write(&format!("m v={points} {points}"));
        assert_eq!(
            node.client().rows("db", "SELECT count(v) FROM m")[0][1],
            points
        );
        points
    };
    let mut expected = write_and_count();
    let mut signals = 0;
    for round in 0..setting::env_number("SQL_FAULTS", setting::size(9, 12)) {
        assert_eq!(sql.value("SELECT count() FROM m"), expected);
        let engine = only_engine(&node);
        let (signal, reason) = match round % 3 {
            0 => rng.pick(&[
                ("KILL", "was killed"),
                ("KILL", "was killed"),
                ("ABRT", "signal 6"),
            ]),
            1 => ("STOP", "was stopped"),
            _ => {
                let turn = round as usize / 3 % GREEDY_STATEMENTS.len();
                let error = sql.error(GREEDY_STATEMENTS[turn], 400);
                assert!(error.contains("sql.memory_max_mb"), "{error}");
                expected = write_and_count();
                continue;
            }
        };
        let error = thread::scope(|scope| {
            let statement = scope.spawn(|| sql.error(ENDLESS, 503));
            engine.wait_until_busy();
            write_and_count();
            engine.signal(signal);
            expected = write_and_count();
            statement.join().unwrap()
        });
        assert!(error.contains(reason), "{signal}: {error}");
        engine.assert_ends();
        signals += 1;
    }
    assert_eq!(sql.value("SELECT count() FROM m"), expected);
    assert_eq!(
        metric(&node, "hyperbytedb_sql_engine_failures_total"),
        f64::from(signals)
    );
    let directories = sandbox.path().join("meta/sql").read_dir().unwrap();
    assert_eq!(directories.count(), 1);
}

#[test]
fn idle_engine_that_is_killed_or_stopped_is_replaced() {
    let sandbox = Sandbox::new();
    let (node, sql) = start_with_database(&sandbox);
    sql.write("m v=1 1");
    assert_eq!(sql.value("SELECT v FROM m"), 1);
    for signal in ["KILL", "STOP"] {
        let engine = only_engine(&node);
        engine.signal(signal);
        engine.assert_ends();
        assert_eq!(sql.value("SELECT v FROM m"), 1);
    }
}

#[test]
fn engine_that_dies_after_the_status_was_sent_breaks_the_connection() {
    let sandbox = Sandbox::new();
    let (node, sql) = start_with_database(&sandbox);
    let sql = sql.with("format", "csv");
    let mut body = sql.open("SELECT number FROM numbers(10000000000000)");
    only_engine(&node).signal("KILL");
    assert!(std::io::copy(&mut body, &mut std::io::sink()).is_err());

    let mut body = sql.open("SELECT number, throwIf(number = 3000000) FROM numbers(4000000)");
    assert!(std::io::copy(&mut body, &mut std::io::sink()).is_err());
    assert_eq!(sql.send("SELECT 1 AS n").text(), "\"n\"\n1\n");
}

#[test]
fn sort_that_exceeds_the_memory_limit_spills_up_to_the_spill_limit_measured() {
    let mut sandbox = small_sandbox();
    let (node, sql) = start_with_database(&sandbox);
    sql.value("SELECT 1");
    let engine = only_engine(&node);
    let idle_mb = engine.peak_memory_mb();
    assert_eq!(sql.rows(LARGE_SORT), json!([[1_400_000, 1, 1]]));
    let growth_mb = engine.peak_memory_mb() - idle_mb;
    assert!(growth_mb < MEMORY_MAX_MB * 5 / 4, "{growth_mb} MiB");
    node.stop();

    sandbox.set("sql", "spill_max_mb", "1");
    let (_node, sql) = start_with_database(&sandbox);
    let error = sql.error(LARGE_SORT, 400);
    assert!(error.contains("sql.spill_max_mb"), "{error}");
    for limit in [
        "max_memory_usage",
        "max_temporary_data_on_disk_size_for_query",
    ] {
        for value in [0, 10_u64 << 30] {
            sql.error(&format!("{LARGE_SORT} SETTINGS {limit} = {value}"), 400);
        }
    }
    assert_eq!(sql.value("SELECT 1"), 1);
}
