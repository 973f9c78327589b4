//! A type stops counting when its last value is deleted: at once in memory, and after a prompt rewrite in a small file.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use points::FieldType;
use storage::{
    Engine, EngineConfig, FieldSelection, SeriesPredicate, TimeSpan, WriteOrigin, WriteRequest,
};
use test_support::random::{SeededRng, seed};
use test_support::wait;

use crate::change_helpers::ApplyChanges;
use crate::common::{
    ManualClocks, Value, batch, block_on, delete, float, host_predicate, open, table, write,
};

const SECOND: i64 = 1_000_000_000;
const DAY: i64 = 86_400_000_000_000;
const FIRST_MONDAY: i64 = 4 * DAY;
const SECOND_MONDAY: i64 = 11 * DAY;

/// Keeps deletes from starting a flush, which would remove the deleted values anyway.
fn write_to_another_database(engine: &Engine) {
    engine.create_database("other", None).unwrap();
    let request = WriteRequest {
        database: "other".into(),
        policy: None,
        batch: batch("m", &[("a", 0, &[("v", float(1.0))])]),
        origin: WriteOrigin::Local,
        return_stored: false,
        options: Default::default(),
    };
    block_on(engine.write(request)).unwrap();
}

fn is_accepted(engine: &Engine, host: &str, time: i64, value: Value) -> bool {
    write(engine, batch("m", &[(host, time, &[("v", value)])])).rows == 1
}

fn read_type(engine: &Engine) -> Option<FieldType> {
    let table = engine.with_schema(|schema| schema.table(&table("m")).cloned())?;
    let fields = engine
        .fields_in(&table, TimeSpan::ALL, FieldSelection::All)
        .unwrap();
    fields.first().map(|(_, field_type)| *field_type)
}

#[test]
fn deleting_a_point_of_the_wrong_type_by_its_tag_shows_the_history_and_unblocks_the_sensor() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| ());
    let open_door = || Value::Text("open".into());
    assert!(is_accepted(&engine, "door", FIRST_MONDAY, open_door()));
    engine.flush().unwrap();
    let flushed = engine.positions().flushed;

    write_to_another_database(&engine);
    assert!(is_accepted(&engine, "door", SECOND_MONDAY, float(1.0)));
    assert!(!is_accepted(
        &engine,
        "door",
        SECOND_MONDAY + 1,
        open_door()
    ));
    assert_eq!(read_type(&engine), Some(FieldType::Float));

    let moment = TimeSpan::new(SECOND_MONDAY, SECOND_MONDAY);
    delete(&engine, "m", &host_predicate("door"), moment).unwrap();

    assert_eq!(read_type(&engine), Some(FieldType::String));
    assert!(is_accepted(&engine, "door", SECOND_MONDAY + 1, open_door()));
    assert_eq!(engine.positions().flushed, flushed);
}

/// An engine with a small file, in which each of 100 hosts has a point.
fn open_with_small_file(directory: &Path, is_compacting: bool) -> (Engine, ManualClocks) {
    let clocks = ManualClocks::new(1_700_000_000 * SECOND);
    let mut config = EngineConfig::in_directory(directory);
    config.compaction.enabled = is_compacting;
    let engine = Engine::open_with(config, clocks.environment()).unwrap();
    engine.create_database("db", None).unwrap();

    for host in 0..100 {
        let fields = [("other", float(1.0))];
        write(
            &engine,
            batch("m", &[(&host.to_string(), SECOND_MONDAY, &fields)]),
        );
    }
    assert!(is_accepted(
        &engine,
        "new",
        SECOND_MONDAY,
        Value::Text("unavailable".into())
    ));
    engine.flush().unwrap();
    (engine, clocks)
}

fn delete_host(engine: &Engine, host: &str) {
    delete(engine, "m", &host_predicate(host), TimeSpan::ALL).unwrap();
}

fn file_ids(engine: &Engine) -> Vec<u64> {
    let table = engine.with_schema(|schema| schema.table(&table("m")).cloned());
    table.unwrap().files().iter().map(|file| file.id).collect()
}

/// Deletes hosts with a pause after each, and returns how often the table's files have changed.
fn count_rewrites(
    engine: &Engine,
    clocks: &ManualClocks,
    hosts: Range<u32>,
    pause_s: i64,
) -> usize {
    let is_rewritten = |host: &u32| {
        let before = file_ids(engine);
        delete_host(engine, &host.to_string());
        clocks.advance(pause_s * SECOND);
        engine.run_due_compactions();
        file_ids(engine) != before
    };
    hosts.filter(is_rewritten).count()
}

#[test]
fn deleting_the_only_value_of_a_field_from_a_file_frees_its_type_long_before_the_ordinary_purge() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, clocks) = open_with_small_file(directory.path(), true);
    let before = file_ids(&engine);

    delete_host(&engine, "new");
    clocks.advance(31 * SECOND);

    wait::until_true("the file is rewritten", || file_ids(&engine) != before);
    assert!(is_accepted(&engine, "new", SECOND_MONDAY + 1, float(48.5)));
}

#[test]
fn burst_of_deletes_rewrites_a_small_file_once_although_a_field_has_two_types() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, clocks) = open_with_small_file(directory.path(), false);
    assert!(is_accepted(&engine, "new", FIRST_MONDAY, float(1.0)));
    engine.flush().unwrap();
    engine.compact(None).unwrap();

    assert_eq!(count_rewrites(&engine, &clocks, 0..30, 1), 0);
    assert_eq!(count_rewrites(&engine, &clocks, 30..31, 31), 1);
}

#[test]
fn refused_sensor_waits_neither_for_deletes_that_never_pause_nor_for_a_clock_that_was_ahead() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, clocks) = open_with_small_file(directory.path(), false);
    clocks.jump(DAY);
    assert!(is_accepted(
        &engine,
        "new",
        SECOND_MONDAY + 2,
        Value::Text("on".into())
    ));
    clocks.jump(-DAY);

    delete_host(&engine, "new");
    assert!(!is_accepted(&engine, "new", SECOND_MONDAY + 1, float(48.5)));

    assert_eq!(count_rewrites(&engine, &clocks, 1..4, 15), 1);
    assert!(is_accepted(&engine, "new", SECOND_MONDAY + 1, float(48.5)));
}

#[test]
fn sensor_that_is_always_refused_lets_a_script_rewrite_a_small_file_twelve_times_in_an_hour() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, clocks) = open_with_small_file(directory.path(), false);

    let rewrites: usize = (0..50)
        .map(|host| {
            assert!(!is_accepted(&engine, "new", SECOND_MONDAY + 1, float(48.5)));
            count_rewrites(&engine, &clocks, host..host + 1, 60)
        })
        .sum();
    assert_eq!(rewrites, 12);
}

#[test]
fn delete_in_every_minute_rewrites_a_small_file_three_times_until_a_point_is_refused_for_its_type()
{
    let directory = tempfile::tempdir().unwrap();
    let (engine, clocks) = open_with_small_file(directory.path(), false);

    assert_eq!(count_rewrites(&engine, &clocks, 0..50, 60), 3);

    assert!(!is_accepted(&engine, "new", SECOND_MONDAY + 1, float(48.5)));
    delete_host(&engine, "new");
    clocks.advance(31 * SECOND);
    engine.run_due_compactions();
    assert!(is_accepted(&engine, "new", SECOND_MONDAY + 1, float(48.5)));
}

#[test]
fn field_has_the_type_of_its_remaining_values_after_random_writes_and_deletes() {
    const HOSTS: [&str; 3] = ["a", "b", "c"];
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| ());
    write_to_another_database(&engine);
    let mut rng = SeededRng::new(seed());
    let mut model: BTreeMap<(&str, i64), FieldType> = BTreeMap::new();
    let mut emptied = 0;

    for step in 0..300 {
        let host = HOSTS[rng.below(HOSTS.len())];
        let time = FIRST_MONDAY + rng.below(3) as i64;
        let stored_type = model.values().next().copied();

        if rng.below(5) < 2 {
            let (field_type, value) = match rng.below(2) {
                0 => (FieldType::Float, float(1.0)),
                _ => (FieldType::String, Value::Text("on".into())),
            };
            let fits = stored_type.is_none_or(|stored| stored == field_type);
            assert_eq!(is_accepted(&engine, host, time, value), fits, "step {step}");
            if fits {
                model.insert((host, time), field_type);
            }
        } else {
            let times = TimeSpan::new(time - 1, time + rng.below(2) as i64);
            let only_host = (rng.below(8) > 0).then_some(host);
            let series = only_host.map_or(SeriesPredicate::All, host_predicate);
            delete(&engine, "m", &series, times).unwrap();
            model.retain(|(other, time), _| {
                !times.contains(*time) || only_host.is_some_and(|host| host != *other)
            });
            emptied += usize::from(stored_type.is_some() && model.is_empty());
        }

        assert_eq!(
            read_type(&engine),
            model.values().next().copied(),
            "step {step}"
        );
    }

    assert!(emptied > 0, "no delete has removed the last value");
    assert_eq!(engine.positions().flushed, 0);
}
