//! Client writes and deletes override migrated points, across flushes, compactions and restarts.

use std::collections::BTreeMap;

use storage::backup::recover;
use storage::migration::{MigrationStep, RunRecord, SourceLink, VerifyScope};
use storage::{
    Engine, EngineConfig, MeasurementScope, MigratedWrite, SchemaChange, SeriesPredicate, TimeSpan,
    Version, WriteOptions, WriteOrigin, WriteRequest,
};

use crate::common::{VisibleValues, batch, block_on, float, visible_values, write};
use crate::covered_files::{Home, flush_field};
use crate::formats::copy_fixture;

fn apply_step(engine: &Engine, step: MigrationStep) {
    engine.apply_change(&SchemaChange::Migration(step)).unwrap();
}

/// Opens a migration unless one is open, and begins a run.
fn begin_run(engine: &Engine) -> Version {
    apply_step(
        engine,
        MigrationStep::Open {
            source_fingerprints: Default::default(),
            reset_users: false,
            is_same_server: false,
        },
    );
    let as_of_ns = engine.next_version().time_ns();
    apply_step(engine, MigrationStep::BeginRun { as_of_ns });
    let version = engine.with_schema(|schema| schema.open_migration().unwrap().last_run.unwrap());
    let link = SourceLink {
        run: Some(RunRecord {
            version,
            as_of_ns,
            ..RunRecord::default()
        }),
        ..SourceLink::default()
    };
    apply_step(
        engine,
        MigrationStep::Link {
            database: "db".into(),
            link,
        },
    );
    version
}

fn write_migrated(engine: &Engine, points: &VisibleValues, kind: MigratedWrite) {
    for ((host, time, field), value) in points {
        let request = WriteRequest {
            database: "db".into(),
            policy: None,
            batch: batch("m", &[(host, *time, &[(field, value.clone())])]),
            origin: WriteOrigin::Imported,
            return_stored: false,
            options: WriteOptions {
                migrated: Some(kind),
                ..WriteOptions::default()
            },
        };
        block_on(engine.write(request)).unwrap();
    }
}

fn run_migration(engine: &Engine, source: &VisibleValues) -> Version {
    let run = begin_run(engine);
    write_migrated(engine, source, MigratedWrite::Run(run));
    for time in [(i64::MIN, 2), (3, i64::MAX)] {
        apply_step(
            engine,
            MigrationStep::Replace {
                database: "db".into(),
                policy: "autogen".into(),
                time: time.into(),
                run,
            },
        );
    }
    run
}

/// The values that a reader sees, keyed by field names without the type suffix.
fn stored_values(engine: &Engine) -> VisibleValues {
    let values = visible_values(engine, "m").into_iter();
    values
        .map(|((host, time, field), value)| ((host, time, field.replace(":float", "")), value))
        .collect()
}

fn delete(engine: &Engine, host: &str, time: TimeSpan) {
    let change = SchemaChange::Delete {
        database: "db".into(),
        policy: None,
        measurements: MeasurementScope::One("m".into()),
        series: SeriesPredicate::Equal("host".into(), host.into()),
        min_time: time.first,
        max_time: time.last,
    };
    engine.apply_change(&change).unwrap();
}

fn check_history(seed: u64) {
    let mut state = seed;
    let mut random = |limit: u64| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % limit
    };
    let directory = tempfile::tempdir().unwrap();
    let open = || Engine::open(EngineConfig::in_directory(directory.path())).unwrap();
    let mut engine = open();
    engine
        .apply_change(&SchemaChange::CreateDatabase {
            name: "db".into(),
            policy: None,
        })
        .unwrap();
    let mut source = VisibleValues::new();
    // The last client change to each value: `None` for a delete.
    let mut client_edits = BTreeMap::new();
    run_migration(&engine, &source);
    for number in 0..60 {
        let (host, field) = (
            ["a", "b"][random(2) as usize],
            ["f", "g"][random(2) as usize],
        );
        let (time, value) = (random(6).cast_signed(), float(f64::from(number)));
        let key = (host.to_string(), time, field.to_string());
        match random(12) {
            0..=2 => {
                source.insert(key.clone(), value.clone());
                write_migrated(
                    &engine,
                    &VisibleValues::from([(key, value)]),
                    MigratedWrite::Forwarded,
                );
            }
            3 => drop(source.insert(key, value)),
            4 => drop(source.remove(&key)),
            5 | 6 => {
                write(
                    &engine,
                    batch("m", &[(host, time, &[(field, value.clone())])]),
                );
                client_edits.insert(key, Some(value));
            }
            7 => {
                delete(&engine, host, TimeSpan::new(time, time));
                client_edits.extend(
                    ["f", "g"].map(|field| ((host.to_string(), time, field.to_string()), None)),
                );
            }
            8 => drop(run_migration(&engine, &source)),
            9 => engine.flush().unwrap(),
            10 => engine.compact(None).unwrap(),
            _ => {
                drop(engine);
                engine = open();
            }
        }
    }
    let last_run = run_migration(&engine, &source);
    let scope = VerifyScope {
        database: "db".into(),
        policy: "autogen".into(),
        time: TimeSpan::ALL,
        source: Some(last_run),
    };
    for digests in engine.migration_digests(&scope).unwrap().values() {
        assert_eq!(digests.later_copies.values, 0, "seed {seed}");
    }
    let mut expected = source;
    expected.retain(|key, _| !client_edits.contains_key(key));
    expected.extend(
        client_edits
            .into_iter()
            .filter_map(|(key, value)| Some((key, value?))),
    );
    assert_eq!(stored_values(&engine), expected, "seed {seed}");

    apply_step(&engine, MigrationStep::Close { is_finished: true });
    engine.flush().unwrap();
    engine.compact(None).unwrap();
    drop(engine);
    assert_eq!(
        stored_values(&open()),
        expected,
        "seed {seed}, after closing the migration"
    );
}

#[test]
fn migrated_data_equals_the_source_with_client_changes_applied() {
    (1..=12).for_each(check_history);
}

/// The fixture was left by killing the last build that had no migrations. A file holds the values 1 and 2 of a
/// measurement that was renamed to `m`, and a tombstone hides the first value. The value 3 is only in the WAL.
#[test]
fn format_5_tombstone_does_not_hide_migrated_points() {
    let directory = copy_fixture("format-5");
    let open = || Engine::open(EngineConfig::in_directory(directory.path())).unwrap();
    let values = |engine: &Engine| Vec::from_iter(visible_values(engine, "m").into_values());
    let engine = open();
    assert_eq!(values(&engine), [2.0, 3.0].map(float));
    run_migration(
        &engine,
        &[1, 2]
            .map(|time| (("h".to_string(), time, "v".to_string()), float(9.0)))
            .into(),
    );
    assert_eq!(values(&engine), [9.0, 2.0, 3.0].map(float));
    drop(engine);
    assert_eq!(values(&open()), [9.0, 2.0, 3.0].map(float));
}

fn migrate_one_value(engine: &Engine) -> VisibleValues {
    let source = VisibleValues::from([(("a".into(), 1, "v".into()), float(1.0))]);
    run_migration(engine, &source);
    apply_step(engine, MigrationStep::Close { is_finished: true });
    engine.flush().unwrap();
    source
}

#[test]
fn rebuild_does_not_apply_a_purged_delete_to_the_values_of_a_later_migration() {
    let (home, engine) = Home::new();
    write(&engine, batch("m", &[("a", 2, &[("v", float(9.0))])]));
    delete(&engine, "a", TimeSpan::ALL);
    engine.await_deletes();
    flush_field(&engine, "other", "v", 0..1);
    let source = migrate_one_value(&engine);
    drop(engine);
    std::fs::write(&home.files("other")[0], "").unwrap();

    recover(&home.config()).unwrap();

    let stored = stored_values(&home.start());
    assert!(
        source
            .iter()
            .all(|(key, value)| stored.get(key) == Some(value)),
        "{stored:?}"
    );
}
