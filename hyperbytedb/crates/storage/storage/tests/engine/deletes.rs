//! Deleted points are removed from disk: at once if a whole file is deleted, otherwise later, even if more deletes
//! follow.

use std::fs;
use std::time::Duration;

use storage::{Engine, EngineConfig, SeriesPredicate, TimeSpan, WriteOrigin, WriteRequest};
use test_support::random::{SeededRng, seeds};
use test_support::wait;

use crate::change_helpers::ApplyChanges;
use crate::common::{
    ManualClocks, Value, VisibleValues, batch, block_on, delete, float, host_predicate,
    list_files_recursively, open, visible_values, write,
};

const MINUTE: i64 = 60_000_000_000;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;

/// Writes a file for each day.
fn write_hours(engine: &Engine, hours: i64) {
    let fields = [("v", float(1.0))];
    let points: Vec<_> = (0..hours)
        .map(|hour| ("a", hour * HOUR, &fields[..]))
        .collect();
    for day in points.chunks(24) {
        write(engine, batch("m", day));
        engine.flush().unwrap();
    }
}

#[test]
fn deleted_days_are_removed_even_on_full_disk() {
    let directory = tempfile::tempdir().unwrap();
    write_hours(&open(directory.path(), |_| {}), 72);
    let engine = open(directory.path(), |config| {
        config.disk_free_bytes_min = u64::MAX;
    });
    let data = directory.path().join("data");
    assert_eq!(list_files_recursively(&data).len(), 3);
    let all = &SeriesPredicate::All;
    delete(&engine, "m", all, TimeSpan::new(0, DAY - 1)).unwrap();
    wait::until_true("a day is gone", || list_files_recursively(&data).len() == 2);
    // Neither delete covers the whole next day.
    delete(&engine, "m", all, TimeSpan::new(DAY, DAY + HOUR)).unwrap();
    delete(&engine, "m", all, TimeSpan::new(DAY + HOUR + 1, 3 * DAY)).unwrap();
    wait::until_true("all files and their directories are gone", || {
        fs::read_dir(&data).unwrap().count() == 0
    });
}

#[test]
fn deleted_points_are_purged_within_an_hour_despite_repeated_deletes() {
    let directory = tempfile::tempdir().unwrap();
    let clocks = ManualClocks::new(19_700 * DAY);
    let mut config = EngineConfig::in_directory(directory.path());
    config.flush_age = Duration::from_secs(36_000_000);
    let engine = Engine::open_with(config, clocks.environment()).unwrap();
    engine.create_database("db", None).unwrap();
    write_hours(&engine, 24);
    let earliest = || {
        let tables = engine.with_schema(|schema| schema.tables(Some("db")));
        tables[0].files().iter().map(|file| file.min_time).min()
    };
    for minute in (0..=60).step_by(5) {
        assert_eq!(earliest(), Some(0), "after {minute} minutes");
        let max_time = 12 * HOUR + minute * MINUTE;
        delete(
            &engine,
            "m",
            &SeriesPredicate::All,
            TimeSpan::new(i64::MIN, max_time),
        )
        .unwrap();
        while engine.run_due_compactions() {}
        clocks.advance(5 * MINUTE);
    }
    assert_eq!(earliest(), Some(14 * HOUR));
}

/// The series are long and the deletes short, so that merges copy the rows between them in one piece.
#[test]
fn many_random_deletes_hide_exactly_their_points() {
    for seed in seeds(2) {
        let mut rng = SeededRng::new(seed);
        let directory = tempfile::tempdir().unwrap();
        let engine = open(directory.path(), |config| {
            config.flush_rows = 5_000;
            config.layout.keep_versions = seed % 2 == 1;
        });
        let hosts: Vec<String> = (0..20)
            .map(|index| format!("h{}", (index * 7) % 20))
            .collect();
        let mut expected = VisibleValues::new();

        for round in 0..3 {
            // The last round writes another field into the points of the first.
            let field = if round == 2 { "w" } else { "v" };
            let fields = [(field, Value::Int(round))];
            let times = (0..400).map(|step| round % 2 * DAY + step * MINUTE);
            let points = hosts
                .iter()
                .flat_map(|host| times.clone().map(|time| (host.as_str(), time, &fields[..])));
            let points: Vec<_> = points.collect();
            write(&engine, batch("m", &points));
            for (host, time, _) in points {
                expected.insert(
                    (host.into(), time, format!("{field}:integer")),
                    Value::Int(round),
                );
            }
            if round < 2 {
                engine.flush().unwrap();
            }

            for _ in 0..15 {
                let first = rng.below(2) as i64 * DAY + rng.below(400) as i64 * MINUTE;
                let time = TimeSpan::new(first, first + rng.below(3).pow(4) as i64 * MINUTE);
                let host = hosts.get(rng.below(hosts.len() + 1));
                let series = host.map_or(SeriesPredicate::All, |host| host_predicate(host));
                delete(&engine, "m", &series, time).unwrap();
                expected.retain(|key, _| {
                    !time.contains(key.1) || host.is_some_and(|host| *host != key.0)
                });
            }
            assert!(
                visible_values(&engine, "m") == expected,
                "seed {seed}, round {round}"
            );
        }

        engine.flush().unwrap();
        engine.compact(None).unwrap();
        assert!(visible_values(&engine, "m") == expected, "seed {seed}");
    }
}

#[test]
fn delete_does_not_flush_the_points_of_another_database() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    write_hours(&engine, 3);
    engine.create_database("other", None).unwrap();
    let request = WriteRequest {
        database: "other".into(),
        policy: None,
        batch: batch("m", &[("a", 1, &[("v", float(1.0))])]),
        origin: WriteOrigin::Local,
        return_stored: false,
        options: Default::default(),
    };
    block_on(engine.write(request)).unwrap();

    delete(&engine, "m", &SeriesPredicate::All, TimeSpan::new(0, 0)).unwrap();
    engine.await_deletes();
    assert_eq!(visible_values(&engine, "m").len(), 2);
    // This waits for a flush that has begun.
    drop(engine);
    assert!(!directory.path().join("data/other").exists());
}
