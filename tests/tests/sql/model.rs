//! A measurement goes through random writes, deletes, type changes and renames, while its points move from memory to
//! files and to a bucket. After each round, SQL must return the rows of a model, and the same aggregates as InfluxQL.
//!
//! `SQL_AGGREGATES` sets the number of aggregates, and with it the number of rounds.

mod aggregates;
mod points;

use process_tests::random::{SeededRng, seed_or};
use process_tests::{Node, S3Service, Sandbox, setting, wait};
use serde_json::Value;

use self::aggregates::Aggregate;
use self::points::{Change, Measurement, random_time};
use crate::random::{Choose, HOSTS};
use crate::request::{SqlClient, compact, literal, start_with_database};

const DEFAULT_ROUNDS: u64 = 15;

/// What happens to the stored points in a round.
#[derive(Debug, Clone, Copy)]
enum StorageStep {
    None,
    /// A clean restart, which adds files that overlap the existing ones.
    Flush,
    /// A restart that replays the WAL.
    Crash,
    Compact,
}

const STORAGE_STEPS: [StorageStep; 7] = [
    StorageStep::None,
    StorageStep::Flush,
    StorageStep::Flush,
    StorageStep::None,
    StorageStep::Compact,
    StorageStep::Crash,
    StorageStep::Flush,
];

fn aggregates_per_round() -> u64 {
    setting::size(8, 20)
}

fn aggregate_count() -> u64 {
    setting::env_number("SQL_AGGREGATES", DEFAULT_ROUNDS * aggregates_per_round())
}

#[test]
fn rows_and_aggregates_are_right_in_memory_and_in_files() {
    check_history(Sandbox::new(), seed_or(1), aggregate_count(), |_| {});
}

#[test]
fn rows_and_aggregates_are_right_in_a_bucket() {
    let service = S3Service::moto();
    let sandbox = service
        .configure(Sandbox::new())
        .with("storage", "backend", "\"s3\"")
        .with("storage.s3", "bucket", "\"files\"")
        .with("storage.s3", "cache_max_mb", "0");
    let wait_for_eviction = |sandbox: &Sandbox| {
        wait::until("all files are evicted", || {
            let has_evicted_files = !sandbox.data_files(".parquet.away").is_empty();
            (has_evicted_files && sandbox.data_files(".parquet").is_empty()).then_some(())
        });
    };
    // The complement gives this test a different history than the one above.
    check_history(
        sandbox,
        !seed_or(1),
        aggregate_count() / 3,
        wait_for_eviction,
    );
}

fn check_history(sandbox: Sandbox, seed: u64, aggregates: u64, after_flush: impl Fn(&Sandbox)) {
    let sandbox =
        sandbox
            .with("write", "unsigned_integers", "true")
            .with("compaction", "enabled", "false");
    let mut rng = SeededRng::new(seed);
    let (mut node, _) = start_with_database(&sandbox);
    let mut measurement = Measurement::new();
    let mut changes = Change::ALL
        .iter()
        .cycle()
        .skip(rng.below(Change::ALL.len()));
    let rounds = aggregates.div_ceil(aggregates_per_round()) as usize;
    let mut non_empty = 0;
    for step in STORAGE_STEPS.iter().cycle().take(rounds) {
        measurement.apply(Change::Write, &node, &mut rng);
        measurement.apply(*changes.next().unwrap(), &node, &mut rng);
        eprintln!("{step:?}");
        node = apply_storage_step(*step, &sandbox, node);
        if matches!(step, StorageStep::Flush | StorageStep::Compact) {
            after_flush(&sandbox);
        }
        check_rows(&node, &measurement, &mut rng);
        // The engine already knows the table, so it must notice these changes.
        for change in [rng.pick(&Change::ALL), *changes.next().unwrap()] {
            measurement.apply(change, &node, &mut rng);
        }
        check_rows(&node, &measurement, &mut rng);
        for _ in 0..aggregates_per_round() {
            let groups = Aggregate::random(&measurement, &mut rng).check(&node, &measurement);
            non_empty += u64::from(groups > 0);
        }
    }
    eprintln!("{aggregates} aggregates in {rounds} rounds, {non_empty} with rows");
    assert!(non_empty > aggregates * 2 / 3, "{non_empty} had rows");
}

fn apply_storage_step(step: StorageStep, sandbox: &Sandbox, node: Node) -> Node {
    match step {
        StorageStep::None => return node,
        StorageStep::Compact => {
            compact(&node);
            return node;
        }
        StorageStep::Flush => node.stop(),
        StorageStep::Crash => node.kill(),
    }
    sandbox.start()
}

/// Compares all columns, no column and random columns with the model, which has the same rows for each choice.
fn check_rows(node: &Node, measurement: &Measurement, rng: &mut SeededRng) {
    let sql = SqlClient::new(node, &measurement.database);
    let name = &measurement.name;
    let rows = measurement.rows();
    let count = format!("SELECT count() FROM {name}");
    assert_eq!(sql.value(&count), rows.len(), "{count}");

    let mut columns = vec!["ns", "host", "region"];
    columns.extend(measurement.fields().iter().map(|(field, _)| *field));
    let select = "toUnixTimestamp64Nano(time) AS ns";
    let all = format!("SELECT {select}, * FROM {name}");
    assert_same_rows(&all, &sql.objects(&all), &rows, &columns);

    for _ in 0..2 {
        let chosen = [rng.pick(&columns), rng.pick(&columns)];
        let chosen = &chosen[..if chosen[0] == chosen[1] { 1 } else { 2 }];
        let (start, host) = (random_time(rng), rng.pick(&HOSTS));
        let statement = format!(
            "WITH {select} SELECT {} FROM {name} WHERE time >= fromUnixTimestamp64Nano({start}) OR host = {}",
            chosen.join(", "),
            literal(host)
        );
        let is_selected = |row: &&Value| row["ns"].as_i64() >= Some(start) || row["host"] == host;
        let expected: Vec<Value> = rows.iter().filter(is_selected).cloned().collect();
        assert_same_rows(&statement, &sql.objects(&statement), &expected, chosen);
    }
}

fn assert_same_rows(statement: &str, actual: &[Value], expected: &[Value], columns: &[&str]) {
    let sorted = |rows: &[Value]| {
        // A whole float is written without a fraction in SQL's JSON.
        let cell = |value: &Value| match value.as_f64() {
            Some(number) if value.is_f64() => format!("{number} "),
            _ => format!("{value} "),
        };
        let line = |row: &Value| columns.iter().map(|column| cell(&row[column])).collect();
        let mut lines: Vec<String> = rows.iter().map(line).collect();
        lines.sort();
        lines
    };
    let (actual, expected) = (sorted(actual), sorted(expected));
    let difference = actual.iter().zip(&expected).find(|(a, b)| a != b);
    assert!(
        actual == expected,
        "{statement}: {} rows, expected {}; first difference in {columns:?}: {difference:?}",
        actual.len(),
        expected.len()
    );
}
