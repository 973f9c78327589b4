//! Runs writes concurrently with deletes and drops of their measurements. No write may fail because of that, and every
//! stored point that is not deleted must be visible.
//!
//! `RACE_SECONDS` sets the duration. `TEST_SEED` reproduces the random choices, but not the thread interleaving.

use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::change_helpers::ApplyChanges;
use crate::common::{Value, batch, delete, host_predicate, open, table, write_from};
use storage::{Engine, SeriesPredicate, TimeSpan, WriteOrigin};
use test_support::random::seed_or;

const WRITERS: u64 = 5;
const DROPPERS: u64 = 3;
/// The time that writers and droppers run before all of them pause for a check.
const ROUND: Duration = Duration::from_millis(200);

fn race_seconds() -> u64 {
    let text = std::env::var("RACE_SECONDS").ok();
    text.and_then(|text| text.parse().ok()).unwrap_or(2)
}

/// Runs `write` in some threads and `drop` in others, and `check` whenever all of them pause.
fn race(
    write: impl Fn(u64, u64) + Sync,
    drop: impl Fn(u64, u64) + Sync,
    check: impl Fn() + Sync,
) -> u64 {
    let deadline = Instant::now() + Duration::from_secs(race_seconds());
    let (seed, done, next_number) = (seed_or(1), AtomicBool::new(false), AtomicU64::new(1));
    let barrier = Barrier::new((WRITERS + DROPPERS) as usize);
    std::thread::scope(|scope| {
        for thread in 0..WRITERS + DROPPERS {
            let (write, drop, check) = (&write, &drop, &check);
            let (done, next_number, barrier) = (&done, &next_number, &barrier);
            scope.spawn(move || {
                let mut rng_state = seed.wrapping_mul(1_000_003) + thread;
                while !done.load(Ordering::SeqCst) {
                    let round_end = Instant::now() + ROUND;
                    while Instant::now() < round_end {
                        rng_state = rng_state
                            .wrapping_mul(6_364_136_223_846_793_005)
                            .wrapping_add(1);
                        if thread < WRITERS {
                            write(thread, next_number.fetch_add(1, Ordering::SeqCst));
                        } else {
                            drop(thread, rng_state >> 33);
                        }
                    }
                    if barrier.wait().is_leader() {
                        check();
                        done.store(Instant::now() >= deadline, Ordering::SeqCst);
                    }
                    barrier.wait();
                }
            });
        }
    });
    next_number.load(Ordering::SeqCst) - 1
}

fn write_point(engine: &Engine, measurement: &str, host: &str, number: u64) {
    let fields = [("v", Value::Int(number as i64))];
    let points = [(host, number as i64, fields.as_slice())];
    let result = write_from(engine, batch(measurement, &points), WriteOrigin::Local);
    assert_eq!(result.expect("a write concurrent with drops").rows, 1);
}

/// Every row that is not deleted belongs to a series in the index.
fn check_rows_belong_to_live_series(engine: &Engine) {
    for measurement in ["m", "n"] {
        let Some(view) = engine
            .read_view(&table(measurement), TimeSpan::ALL)
            .unwrap()
        else {
            continue;
        };
        let columns: Vec<u32> = (0..view.columns.len() as u32).collect();
        let live = view.table.series();
        for rows in view.rows(&columns) {
            for series in rows.unwrap().series {
                assert!(live.contains(series), "points of {measurement} are hidden");
            }
        }
    }
}

#[test]
fn writes_never_fail_during_concurrent_measurement_drops() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| {
        config.sync = storage::SyncPolicy::Off;
    });
    let write_count = race(
        |writer, number| {
            let measurement = if number % 2 == 0 { "m" } else { "n" };
            write_point(&engine, measurement, &format!("w{writer}"), number);
        },
        |_, random| match random % 50 {
            0 => engine.flush().unwrap(),
            _ => {
                engine.drop_measurement("db", "m").unwrap();
            }
        },
        || check_rows_belong_to_live_series(&engine),
    );
    assert!(write_count > 100);
    let retained_count = crate::common::visible_values(&engine, "n").len() as u64;
    assert_eq!(
        retained_count,
        write_count.div_ceil(2),
        "points of another measurement are gone"
    );
}

#[test]
fn field_with_visible_values_is_listed_despite_concurrent_field_drops() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| {
        config.sync = storage::SyncPolicy::Off;
    });
    race(
        |writer, number| write_point(&engine, "m", &format!("w{writer}"), number),
        |_, random| match random % 50 {
            0 => engine.flush().unwrap(),
            _ => engine.drop_fields("db", "m", &["v"]).unwrap(),
        },
        || {
            check_rows_belong_to_live_series(&engine);
            let visible = crate::common::visible_values(&engine, "m");
            let tables = engine.with_schema(|schema| schema.measurement_tables("db", "m"));
            let is_listed = tables.iter().any(|table| !table.fields().is_empty());
            assert!(
                is_listed || visible.is_empty(),
                "{} values are visible but no field is listed",
                visible.len()
            );
        },
    );
}

#[test]
fn rows_belong_to_live_series_after_concurrent_writes_and_deletes() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| {
        config.sync = storage::SyncPolicy::Off;
    });
    race(
        |_, number| write_point(&engine, "m", &format!("h{}", number % 4), number),
        |_, random| {
            let host = host_predicate(&format!("h{}", random % 4));
            match random % 40 {
                0 => engine.flush().unwrap(),
                1 => delete(&engine, "m", &SeriesPredicate::All, TimeSpan::ALL).unwrap(),
                _ => delete(&engine, "m", &host, TimeSpan::ALL).unwrap(),
            }
        },
        || check_rows_belong_to_live_series(&engine),
    );
}
