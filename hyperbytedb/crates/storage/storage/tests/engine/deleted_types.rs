//! A type stops counting when its last value is deleted: at once in memory, and after a prompt rewrite in a small file.

use std::collections::BTreeMap;

use points::FieldType;
use storage::{Engine, FieldSelection, SeriesPredicate, TimeSpan, WriteOrigin, WriteRequest};
use test_support::random::{SeededRng, seed};

use crate::change_helpers::ApplyChanges;
use crate::common::{
    Value, batch, block_on, delete, float, host_predicate, open, table, wait_until, write,
};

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

#[test]
fn deleting_a_flushed_point_of_the_wrong_type_unblocks_the_sensor_while_the_clock_stands_still() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| config.compaction.enabled = true);
    let open_door = || Value::Text("open".into());
    assert!(is_accepted(&engine, "door", FIRST_MONDAY, open_door()));
    assert!(is_accepted(&engine, "door", SECOND_MONDAY, float(1.0)));
    engine.flush().unwrap();

    let moment = TimeSpan::new(SECOND_MONDAY, SECOND_MONDAY);
    delete(&engine, "m", &host_predicate("door"), moment).unwrap();

    wait_until("the history is visible", || {
        read_type(&engine) == Some(FieldType::String)
    });
    assert!(is_accepted(&engine, "door", SECOND_MONDAY + 1, open_door()));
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
