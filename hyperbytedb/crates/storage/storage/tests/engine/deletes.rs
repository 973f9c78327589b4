//! Deleted points are removed from disk: at once if a whole file is deleted, otherwise later, even if more deletes
//! follow.

use std::fs;
use std::time::Duration;

use storage::{Engine, EngineConfig, SeriesPredicate, TimeSpan};

use crate::change_helpers::ApplyChanges;
use crate::common::{
    ManualClocks, batch, delete, float, list_files_recursively, open, wait_until, write,
};

const MINUTE: i64 = 60_000_000_000;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;

fn write_hours(engine: &Engine, hours: i64) {
    let fields = [("v", float(1.0))];
    let points: Vec<_> = (0..hours)
        .map(|hour| ("a", hour * HOUR, &fields[..]))
        .collect();
    write(engine, batch("m", &points));
    engine.flush().unwrap();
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
    wait_until("a day is gone", || list_files_recursively(&data).len() == 2);
    // Neither delete covers the whole next day.
    delete(&engine, "m", all, TimeSpan::new(DAY, DAY + HOUR)).unwrap();
    delete(&engine, "m", all, TimeSpan::new(DAY + HOUR + 1, 3 * DAY)).unwrap();
    wait_until("all files and their directories are gone", || {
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
