//! Aggregates with so many results that they are computed in ranges of groups.

use arrow_array::RecordBatch;
use points::TimeSpan;
use test_support::random::{SeededRng, seeds_from_env};

use super::live_table::{LiveTable, Shape};
use super::model::{DAY, END, Host, MINUTE};
use super::questions::{Filter, Output, Question};
use crate::scan::AggregateFunction::{Count, First, Last, Max, Sum};
use crate::scan::ScanReader;

const SECOND: i64 = MINUTE / 60;
const FIRST_TIME: i64 = END + DAY;
const SECONDS: i64 = 5_000;

/// Each host has a point every `step` seconds.
fn table_with_points(hosts: Host, step: usize, rng: &mut SeededRng) -> LiveTable {
    let mut table = LiveTable::new(Shape::Meters, rng);
    let points = (0..hosts).flat_map(|host| {
        (0..SECONDS)
            .step_by(step)
            .map(move |second| (host, FIRST_TIME + second * SECOND))
    });
    table.write(points, rng);
    table
}

fn sums_by(dimension: &'static str) -> Question {
    Question {
        time: TimeSpan::new(FIRST_TIME, FIRST_TIME + DAY),
        filter: Filter::None,
        dimension: Some(dimension),
        output: Output::Aggregates(vec![Sum], Some(SECOND)),
    }
}

/// Returns true if some rows are read only after the first batch has been returned.
fn is_read_in_ranges(table: &LiveTable, question: &Question) -> bool {
    let context = table.context();
    let mut batches = table.reader.scan(&question.scan(table), &context).unwrap();
    batches.next().unwrap().unwrap();
    let first_rows = context.scan_budget.rows();

    batches.for_each(drop);
    context.scan_budget.rows() > first_rows
}

/// Overwrites or deletes some points, or moves them to files.
fn change_points(table: &mut LiveTable, rng: &mut SeededRng) {
    let host = rng.below_u64(4);
    let first = FIRST_TIME + rng.below_u64(SECONDS as u64).cast_signed() * SECOND;
    let time = TimeSpan::new(first, first + MINUTE);
    match rng.below(5) {
        0 | 1 => {
            let times = (time.first..time.last).step_by(SECOND as usize / 2);
            table.write(times.map(|time| (host, time)), rng);
        }
        2 => table.delete(Some(host), time),
        3 => table.engine.flush().unwrap(),
        _ => table.compact(),
    }
}

#[test]
fn aggregates_in_ranges_match_a_model_after_overwrites_and_deletes() {
    let mut split_count = 0;
    for seed in seeds_from_env("READ_SEEDS", 1) {
        let rng = &mut SeededRng::new(seed);
        let mut table = table_with_points(4, 1, rng);
        for round in 0..6 {
            let functions = [vec![Count, Sum], vec![Max, First, Last]];
            let question = Question {
                filter: [Filter::None, Filter::LargeV, Filter::OtherSites(1)][round % 3],
                output: Output::Aggregates(functions[rng.below(2)].clone(), Some(SECOND)),
                ..sums_by(["host", "site"][rng.below(2)])
            };
            question.check(&table, &format!("TEST_SEED={seed}: {question:?}"));
            split_count += usize::from(is_read_in_ranges(&table, &question));

            change_points(&mut table, rng);
            change_points(&mut table, rng);
        }
    }
    assert!(split_count > 0);
}

#[test]
fn later_ranges_of_an_aggregate_do_not_see_what_has_changed_since_the_first() {
    let rng = &mut SeededRng::new(1);
    let mut table = table_with_points(4, 1, rng);
    table.compact();
    let question = sums_by("host");
    assert!(is_read_in_ranges(&table, &question));

    let scan = question.scan(&table);
    let start = || table.reader.scan(&scan, &table.context()).unwrap();
    let expected: Vec<RecordBatch> = start().map(Result::unwrap).collect();
    let mut batches = start();
    let first = batches.next();

    table.write([(3, FIRST_TIME), (3, FIRST_TIME + 1)], rng);
    table.delete(Some(2), TimeSpan::new(FIRST_TIME, FIRST_TIME + MINUTE));
    table.compact();

    let actual: Vec<RecordBatch> = first
        .into_iter()
        .chain(batches)
        .map(Result::unwrap)
        .collect();
    assert!(actual == expected);
}

#[test]
fn later_ranges_keep_the_series_that_a_delete_empties_and_a_write_creates_again() {
    for (dimension, filter) in [
        ("host", Filter::None),
        ("host", Filter::LargeV),
        ("site", Filter::OtherSites(7)),
    ] {
        let rng = &mut SeededRng::new(1);
        let mut table = table_with_points(4, 1, rng);
        table.compact();
        let scan = Question {
            filter,
            ..sums_by(dimension)
        }
        .scan(&table);

        let start = || table.reader.scan(&scan, &table.context()).unwrap();
        let expected: Vec<RecordBatch> = start().map(Result::unwrap).collect();
        let mut batches = start();
        let first = batches.next();

        table.delete(Some(2), TimeSpan::ALL);
        table.delete(Some(3), TimeSpan::ALL);
        table.engine.await_deletes();
        table.write((0..10).map(|second| (2, FIRST_TIME + second * SECOND)), rng);
        table.compact();

        let actual: Vec<RecordBatch> = first
            .into_iter()
            .chain(batches)
            .map(Result::unwrap)
            .collect();
        assert!(actual == expected, "{dimension}, {filter:?}");
    }
}

#[test]
fn aggregate_by_a_later_tag_is_not_split_if_its_ranges_would_share_their_pages() {
    let table = table_with_points(30, 7, &mut SeededRng::new(1));
    assert!(is_read_in_ranges(&table, &sums_by("site")));

    table.compact();
    assert!(!is_read_in_ranges(&table, &sums_by("site")));
    assert!(is_read_in_ranges(&table, &sums_by("host")));
}
