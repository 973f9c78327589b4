//! Writes points and reads them back from memory, from files and after restarts.

use std::time::Duration;

use crate::change_helpers::ApplyChanges;
use crate::common::{
    ManualMonotonicClock, Value, batch, delete, float, host_predicate, open, table, visible_values,
    visible_values_between, write, write_from,
};
use storage::SeriesSource;
use storage::{Engine, EngineConfig, Environment, StorageError, TimeSpan, Version, WriteOrigin};

const HOUR: i64 = 3_600_000_000_000;
const DAY: i64 = 24 * HOUR;

#[test]
fn writes_are_visible_at_once_and_after_flush_and_restart() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| ());
    write(
        &engine,
        batch(
            "cpu",
            &[
                ("a", 1, &[("v", float(1.5))]),
                ("b", 2 * DAY, &[("n", Value::Int(7))]),
            ],
        ),
    );
    let before = visible_values(&engine, "cpu");
    assert_eq!(before.len(), 2);
    engine.flush().unwrap();
    assert_eq!(visible_values(&engine, "cpu"), before);
    assert_eq!(engine.positions().flushed, engine.positions().visible);
    assert_eq!(engine.unflushed_bytes(), 0);
    write(&engine, batch("cpu", &[("a", 3, &[("v", float(2.5))])]));
    let before = visible_values(&engine, "cpu");
    drop(engine);
    let engine = open(directory.path(), |_| ());
    assert_eq!(visible_values(&engine, "cpu"), before);
    assert_eq!(visible_values_between(&engine, "cpu", 2, 3).len(), 1);
}

#[test]
fn duplicate_points_merge_fields_and_last_write_wins() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| ());
    write(
        &engine,
        batch(
            "m",
            &[("a", 5, &[("x", Value::Int(1)), ("y", Value::Int(1))])],
        ),
    );
    engine.flush().unwrap();
    write(&engine, batch("m", &[("a", 5, &[("y", Value::Int(2))])]));
    write(
        &engine,
        batch(
            "m",
            &[
                ("a", 5, &[("z", Value::Int(3))]),
                ("a", 5, &[("z", Value::Int(4))]),
            ],
        ),
    );
    let values: Vec<Value> = visible_values(&engine, "m").into_values().collect();
    assert_eq!(values, [Value::Int(1), Value::Int(2), Value::Int(4)]);
    engine.flush().unwrap();
    let values: Vec<Value> = visible_values(&engine, "m").into_values().collect();
    assert_eq!(values, [Value::Int(1), Value::Int(2), Value::Int(4)]);
}

#[test]
fn type_conflict_rejects_only_conflicting_point() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| ());
    write(&engine, batch("cpu", &[("a", 1, &[("v", float(1.0))])]));
    let report = write(
        &engine,
        batch(
            "cpu",
            &[
                ("a", 2, &[("v", Value::Int(1))]),
                ("a", 3, &[("v", float(2.0))]),
            ],
        ),
    );
    assert_eq!((report.rows, report.rejected.points), (1, 1));
    assert_eq!(
        report.rejected.reason,
        "field type conflict: input field \"v\" on measurement \"cpu\" is type integer, already exists as type float"
    );
    // A replicated batch is never rejected: a field with another type gets a new column.
    let origin = WriteOrigin::Replicated {
        node: 2,
        version: Version(1_700_000_001_000 << 22),
    };
    let report = write_from(
        &engine,
        batch("cpu", &[("a", 4, &[("v", Value::Int(9))])]),
        origin,
    )
    .unwrap();
    assert_eq!((report.rows, report.rejected.points), (1, 0));
    let fields: Vec<String> = visible_values(&engine, "cpu")
        .into_keys()
        .map(|(_, _, field)| field)
        .collect();
    assert_eq!(fields, ["v:float", "v:float", "v:integer"]);
}

#[test]
fn write_to_unknown_database_fails() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| ());
    engine.drop_database("db").unwrap();
    let result = write_from(
        &engine,
        batch("cpu", &[("a", 1, &[("v", Value::Int(1))])]),
        WriteOrigin::Local,
    );
    assert!(matches!(result, Err(StorageError::DatabaseNotFound(name)) if name == "db"));
}

#[test]
fn recreated_database_starts_empty() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| ());
    write(&engine, batch("cpu", &[("a", 1, &[("v", Value::Int(1))])]));
    engine.flush().unwrap();
    write(&engine, batch("cpu", &[("a", 2, &[("v", Value::Int(1))])]));
    engine.create_database("db2", None).unwrap();
    engine.drop_database("db").unwrap();
    engine.create_database("db", None).unwrap();
    assert!(visible_values(&engine, "cpu").is_empty());
    drop(engine);
    let engine = open(directory.path(), |_| ());
    assert!(visible_values(&engine, "cpu").is_empty());
    assert_eq!(engine.with_schema(|schema| schema.databases.len()), 2);
}

#[test]
fn deletes_hide_only_older_points_and_survive_restart() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| ());
    let points = [("a", 1), ("a", 2), ("b", 1), ("b", 2)];
    for (host, time) in points {
        write(
            &engine,
            batch("cpu", &[(host, time, &[("v", Value::Int(time))])]),
        );
    }
    engine.flush().unwrap();
    write(&engine, batch("cpu", &[("a", 3, &[("v", Value::Int(3))])]));
    let delete_host = |host: &str, time| {
        delete(&engine, "cpu", &host_predicate(host), time).unwrap();
    };
    delete_host("a", TimeSpan::new(2, 3));
    delete_host("b", TimeSpan::ALL);
    write(&engine, batch("cpu", &[("a", 2, &[("v", Value::Int(20))])]));
    let times: Vec<(String, i64)> = visible_values(&engine, "cpu")
        .into_keys()
        .map(|(h, t, _)| (h, t))
        .collect();
    assert_eq!(times, [("a".to_string(), 1), ("a".to_string(), 2)]);
    let series = engine.with_schema(|schema| schema.table(&table("cpu")).unwrap().series_count());
    assert_eq!(series, 1);
    engine.flush().unwrap();
    let before = visible_values(&engine, "cpu");
    assert_eq!(before.len(), 2);
    drop(engine);
    let engine = open(directory.path(), |_| ());
    assert_eq!(visible_values(&engine, "cpu"), before);
    engine.drop_measurement("db", "cpu").unwrap();
    assert!(visible_values(&engine, "cpu").is_empty());
    drop(engine);
    let engine = open(directory.path(), |_| ());
    assert!(visible_values(&engine, "cpu").is_empty());
}

#[test]
fn wal_replay_does_not_revive_deleted_series() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| ());
    let points = batch(
        "cpu",
        &[
            ("a", 1, &[("v", Value::Int(1))]),
            ("b", 1, &[("v", Value::Int(1))]),
        ],
    );
    write(&engine, points);
    let name = table("cpu");
    delete(&engine, "cpu", &host_predicate("a"), TimeSpan::ALL).unwrap();
    // Without a flush, the WAL still contains the write.
    drop(engine);
    let engine = open(directory.path(), |_| ());
    let series_count = engine.with_schema(|schema| schema.table(&name).unwrap().series_count());
    assert_eq!(series_count, 1);
    assert_eq!(visible_values(&engine, "cpu").len(), 1);
}

#[test]
fn write_is_rejected_with_a_retryable_message_when_memory_is_full() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| {
        config.cache_bytes_max = 1;
        config.flush_bytes = usize::MAX;
        config.write_timeout = std::time::Duration::ZERO;
    });
    write(&engine, batch("cpu", &[("a", 1, &[("v", Value::Int(1))])]));
    let result = write_from(
        &engine,
        batch("cpu", &[("a", 2, &[("v", Value::Int(1))])]),
        WriteOrigin::Local,
    );
    let message = result.unwrap_err().to_string();
    assert!(
        message.contains("cache-max-memory-size exceeded"),
        "{message}"
    );
    engine.flush().unwrap();
    write(&engine, batch("cpu", &[("a", 2, &[("v", Value::Int(1))])]));
}

#[test]
fn write_reports_a_full_disk_when_both_memory_and_disk_are_full() {
    let directory = tempfile::tempdir().unwrap();
    let (target, link) = (directory.path().join("disk"), directory.path().join("link"));
    std::fs::create_dir(&target).unwrap();
    std::os::unix::fs::symlink(&target, &link).unwrap();
    let engine = open(directory.path(), |config| {
        config.data_dir = link.clone();
        config.disk_free_bytes_min = 1;
        config.cache_bytes_max = 1;
        config.flush_bytes = usize::MAX;
        config.write_timeout = std::time::Duration::ZERO;
    });
    write(&engine, batch("cpu", &[("a", 1, &[("v", Value::Int(1))])]));
    // Simulate a full disk by pointing the link at `/proc`, which has no free space. Only the disk check follows the
    // new link, because the engine resolved the path when it opened.
    std::fs::remove_file(&link).unwrap();
    std::os::unix::fs::symlink("/proc", &link).unwrap();
    let next = batch("cpu", &[("a", 2, &[("v", Value::Int(1))])]);
    let error = write_from(&engine, next, WriteOrigin::Local).unwrap_err();
    assert!(error.to_string().contains("disk_min_free_mb"), "{error}");
}

#[test]
fn corrupt_or_missing_file_is_named_and_others_stay_readable() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| ());
    write(&engine, batch("cpu", &[("a", 1, &[("v", Value::Int(1))])]));
    write(&engine, batch("mem", &[("a", 1, &[("v", Value::Int(1))])]));
    engine.flush().unwrap();
    let view = engine
        .read_view(&table("cpu"), TimeSpan::ALL)
        .unwrap()
        .unwrap();
    let path = view.local_path(&view.files[0]);
    std::fs::write(&path, b"PAR1 no parquet PAR1").unwrap();
    let error = view.read_file(&view.files[0], &[0]).unwrap_err();
    assert!(
        error.to_string().contains(path.to_str().unwrap()),
        "{error}"
    );
    std::fs::remove_file(&path).unwrap();
    let error = view.read_file(&view.files[0], &[0]).unwrap_err();
    assert!(
        error.to_string().contains(path.to_str().unwrap()),
        "{error}"
    );
    assert_eq!(visible_values(&engine, "mem").len(), 1);
    drop(view);
    drop(engine);
    let engine = open(directory.path(), |_| ());
    assert_eq!(visible_values(&engine, "mem").len(), 1);
}

#[test]
fn many_small_writes_keep_latest_values() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| {
        config.sync = storage::SyncPolicy::Off;
    });
    for time in 0..500 {
        write(
            &engine,
            batch("cpu", &[("a", time % 400, &[("v", Value::Int(time))])]),
        );
    }
    let values = visible_values(&engine, "cpu");
    assert_eq!(values.len(), 400);
    assert_eq!(
        values[&("a".to_string(), 99, "v:integer".to_string())],
        Value::Int(499)
    );
}

#[test]
fn replaying_many_small_writes_creates_few_sorted_runs() {
    const WRITES: i64 = 3_000;
    let directory = tempfile::tempdir().unwrap();
    {
        let engine = open(directory.path(), |config| {
            config.sync = storage::SyncPolicy::Off;
        });
        for time in 0..WRITES {
            write(
                &engine,
                batch("cpu", &[("a", time, &[("v", Value::Int(time))])]),
            );
        }
    }
    let engine = open(directory.path(), |_| ());
    let view = engine.read_view(&table("cpu"), TimeSpan::ALL);
    let runs = view.unwrap().unwrap().runs.len();
    assert!(runs < 64, "{runs} runs");
    assert_eq!(visible_values(&engine, "cpu").len(), WRITES as usize);
}

#[test]
fn tag_with_the_name_of_an_earlier_field_gets_a_separate_column() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| ());
    write(&engine, batch("m", &[("", 1, &[("host", Value::Int(7))])]));
    engine.flush().unwrap();
    write(&engine, batch("m", &[("a", 2, &[("host", Value::Int(8))])]));
    write(
        &engine,
        batch("m", &[("a", 3, &[("other", Value::Int(9))])]),
    );
    engine.flush().unwrap();
    let expected: Vec<(String, i64, Value)> = vec![
        (String::new(), 1, Value::Int(7)),
        ("a".into(), 2, Value::Int(8)),
        ("a".into(), 3, Value::Int(9)),
    ];
    let actual = visible_values(&engine, "m").into_iter();
    let actual: Vec<(String, i64, Value)> =
        actual.map(|((host, time, _), v)| (host, time, v)).collect();
    assert_eq!(actual, expected);
    let files = engine.with_schema(|schema| schema.table(&table("m")).unwrap().files());
    for file in &files {
        let mut names: Vec<String> = file
            .columns
            .iter()
            .map(|column| column.physical.clone())
            .collect();
        names.extend(file.tag_keys.iter().map(|key| file.tag_column(key)));
        names.sort();
        let column_count = names.len();
        names.dedup();
        assert_eq!(
            names.len(),
            column_count,
            "two columns of one name: {names:?}"
        );
    }
}

/// A view keeps working while its points are deleted and dropped.
#[test]
fn dropped_file_is_removed_after_last_view_closes() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| ());
    write(&engine, batch("m", &[("a", 1, &[("v", Value::Int(1))])]));
    engine.flush().unwrap();
    let view = engine
        .read_view(&table("m"), TimeSpan::new(0, 9))
        .unwrap()
        .unwrap();
    let path = view.local_path(&view.files[0]);
    engine.drop_measurement("db", "m").unwrap();
    assert!(visible_values(&engine, "m").is_empty());
    assert!(path.exists(), "a reader still has it");
    let rows = view.read_file(&view.files[0], &[0]).unwrap();
    assert_eq!(rows.len(), 1);
    drop(view);
    // Dropping the engine waits for the purger.
    drop(engine);
    assert!(!path.exists(), "the file was never removed");
}

#[test]
fn pending_file_removal_completes_at_next_start() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| ());
    write(&engine, batch("m", &[("a", 1, &[("v", Value::Int(1))])]));
    engine.flush().unwrap();
    let view = engine
        .read_view(&table("m"), TimeSpan::new(0, 9))
        .unwrap()
        .unwrap();
    let path = view.local_path(&view.files[0]);
    engine.drop_measurement("db", "m").unwrap();
    // The view outlives the engine, so nobody removes the file.
    drop(engine);
    drop(view);
    assert!(path.exists());
    let engine = open(directory.path(), |_| ());
    drop(engine);
    assert!(!path.exists());
}

#[test]
fn tombstones_are_dropped_once_they_hide_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| ());
    let tombstone_count =
        |engine: &storage::Engine| engine.with_schema(|schema| schema.tombstone_count());
    for round in 0..20 {
        write(
            &engine,
            batch("m", &[("a", round, &[("v", Value::Int(1))])]),
        );
        write(
            &engine,
            batch("n", &[("a", round, &[("v", Value::Int(1))])]),
        );
        engine.drop_measurement("db", "m").unwrap();
    }
    assert_eq!(
        tombstone_count(&engine),
        1,
        "the last drop covers those before it"
    );
    engine.flush().unwrap();
    assert_eq!(
        tombstone_count(&engine),
        0,
        "nothing that they hide is left in the WAL or in memory"
    );
    delete(&engine, "n", &host_predicate("a"), TimeSpan::new(0, 3)).unwrap();
    engine.flush().unwrap();
    assert_eq!(
        tombstone_count(&engine),
        1,
        "a file still has points that it hides"
    );
    assert_eq!(visible_values(&engine, "n").len(), 16);
    drop(engine);
    let engine = open(directory.path(), |_| ());
    assert_eq!(
        (tombstone_count(&engine), visible_values(&engine, "n").len()),
        (1, 16)
    );
    assert!(visible_values(&engine, "m").is_empty());
}

#[test]
fn deleting_from_one_series_adds_no_merge_window_for_other_series() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| ());
    for host in ["a", "b"] {
        for time in 0..9 {
            write(
                &engine,
                batch("m", &[(host, time, &[("v", Value::Int(1))])]),
            );
        }
    }
    engine.flush().unwrap();
    delete(&engine, "m", &host_predicate("a"), TimeSpan::new(0, 4)).unwrap();
    let view = engine
        .read_view(&table("m"), TimeSpan::new(0, 9))
        .unwrap()
        .unwrap();
    let windows = |host: &str| {
        let filter = host_predicate(host).filter().unwrap();
        let series = view.table.select(&filter);
        let mut view = view.clone();
        view.select(series);
        view.windows
    };
    assert_eq!(windows("b"), []);
    assert_eq!(windows("a"), [TimeSpan::new(0, 4)]);
    assert_eq!(view.windows, [TimeSpan::new(0, 4)]);
}

#[test]
fn points_are_flushed_after_flush_age() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualMonotonicClock::new();
    let environment = Environment {
        monotonic: clock.clone(),
        ..Environment::default()
    };
    let mut config = EngineConfig::in_directory(directory.path());
    config.flush_age = Duration::from_secs(3600);
    let engine = Engine::open_with(config, environment).unwrap();
    engine.create_database("db", None).unwrap();
    write(&engine, batch("m", &[("a", 1, &[("v", float(1.5))])]));
    let flushed = || engine.positions().flushed;
    assert_eq!(flushed(), 0);
    clock.advance(Duration::from_secs(3600));
    engine.wait_until_idle();
    assert_ne!(flushed(), 0, "an hour has passed and nothing was flushed");
}

#[test]
fn reversed_time_range_finds_no_series_in_files() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| ());
    for time in [0, 10, 20, 30, 40] {
        write(
            &engine,
            batch("cpu", &[("a", time, &[("v", Value::Int(1))])]),
        );
    }
    engine.flush().unwrap();
    let view = engine
        .read_view(&table("cpu"), TimeSpan::new(31, 9))
        .unwrap()
        .unwrap();
    assert!(
        view.series_with_points(&view.table.series())
            .unwrap()
            .is_empty()
    );
}
