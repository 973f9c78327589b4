//! Single steps of corrections: what they spare and what they refuse. `model::corrections` mixes them with everything
//! else.

mod raft;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use correction_protocol::{StepReport, TombstoneCount};
use points::TimeSpan;
use points::line_protocol::{DecodeOptions, decode};
use storage::correction::StepTarget;
use storage::migration::MigrationStep;
use storage::{
    CorrectionError, Engine, EngineConfig, Environment, MeasurementRename, MonotonicClock,
    NameChange, PolicyChange, SchemaChange, StorageError,
};

use crate::change_helpers::ApplyChanges;
use crate::common::{Value, float, open, table, visible_values, write};
use crate::formats::copy_fixture;
use crate::steps::{ListedValue, commit, plan, run_step, step_with, target};

fn write_lines(engine: &Engine, text: &str) -> usize {
    write(
        engine,
        decode(text.as_bytes(), &DecodeOptions::default()).batch,
    )
    .rows
}

/// The visible values of `m`, each as its series, its time and its field.
fn listed(engine: &Engine) -> Vec<String> {
    visible_values(engine, "m")
        .into_keys()
        .map(|(series, time, field)| format!("{series} {time} {field}"))
        .collect()
}

fn run(engine: &Engine, values: &[ListedValue<'_>]) -> StepReport {
    run_step(engine, &step_with(values)).unwrap()
}

fn refusal(engine: &Engine, values: &[ListedValue<'_>]) -> CorrectionError {
    match run_step(engine, &step_with(values)) {
        Err(StorageError::Correction(error)) => error,
        other => panic!("{other:?}"),
    }
}

fn used_tombstones(engine: &Engine) -> (u64, u64) {
    let spare = engine.describe_for_correction("db").unwrap().spare;
    let limit = TombstoneCount::MAX_PER_NODE;
    (
        limit.tombstones - spare.tombstones,
        limit.spans - spare.spans,
    )
}

#[test]
fn removal_of_distant_points_changes_no_day_between_them_not_even_by_its_purge() {
    const YEAR_NS: i64 = 365 * 86_400 * 1_000_000_000;
    let directory = tempfile::tempdir().unwrap();
    // Otherwise all years would share one file.
    let engine = open(directory.path(), |config| {
        config.compaction.target_bytes = 1;
    });
    for time in [0, YEAR_NS, 2 * YEAR_NS] {
        write_lines(&engine, &format!("m v=85 {time}\nm v=20 {}", time + 1));
        engine.flush().unwrap();
    }
    engine.compact(None).unwrap();
    let middle_day = || {
        let days = engine.day_fingerprints(&table("m"), TimeSpan::new(YEAR_NS, YEAR_NS + 1));
        days[0].fingerprint.clone()
    };
    let before = middle_day();

    run(
        &engine,
        &[0, 2 * YEAR_NS].map(|time| ("", time, "v", "85", "")),
    );
    assert_eq!(middle_day(), before);
    engine.compact(None).unwrap();

    assert_eq!(middle_day(), before);
    assert_eq!(listed(&engine).len(), 4);
}

#[test]
fn removal_spares_series_with_further_tags_and_joins_only_neighbours_into_spans() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    for time in [10, 20, 30, 40] {
        write_lines(&engine, &format!("m v=1 {time}\nm,host=a v=1 {time}"));
    }
    engine.flush().unwrap();

    run(&engine, &[10, 20, 40].map(|time| ("", time, "v", "1", "")));

    assert_eq!(used_tombstones(&engine), (1, 2));
    let of_host = [10, 20, 30, 40].map(|time| format!("a {time} v:float"));
    assert_eq!(listed(&engine)[0], " 30 v:float");
    assert_eq!(listed(&engine)[1..], of_host);
}

#[test]
fn removal_of_all_planned_values_of_a_point_keeps_a_field_that_a_client_has_added() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    write_lines(&engine, "m v=85 1\nm v=85 2\nm added=true,w=1 3");
    write_lines(&engine, "m w=7 2");

    run(&engine, &[("", 1, "v", "85", ""), ("", 2, "v", "85", "")]);
    run(&engine, &[("", 3, "added", "true", "")]);
    engine.flush().unwrap();

    assert_eq!(listed(&engine), [" 2 w:float", " 3 w:float"]);
}

#[test]
fn value_that_a_client_writes_again_during_a_step_is_skipped_although_its_content_is_the_same() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    write_lines(&engine, "m v=85 1");

    let reservation = engine.reserve_version(&target(&engine)).unwrap();
    write_lines(&engine, "m v=85 1");
    let planned = plan(&reservation, &step_with(&[("", 1, "v", "85", "")])).unwrap();

    assert_eq!(planned.report.skipped, [0]);
    assert!(planned.effect.is_none());
}

#[test]
fn reservation_holds_back_the_write_position_and_the_flush_of_a_single_node() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    write_lines(&engine, "m v=85 1");

    std::thread::scope(|scope| {
        let reservation = engine.reserve_version(&target(&engine)).unwrap();
        let planned = plan(&reservation, &step_with(&[("", 1, "v", "85", "")])).unwrap();
        write_lines(&engine, "m v=20 2");
        assert_eq!(engine.write_position().1, reservation.version());
        assert!(engine.status().flushing);

        scope.spawn(|| engine.flush().unwrap());
        commit(&engine, &reservation, planned).unwrap();
    });

    assert_eq!(listed(&engine), [" 2 v:float"]);
    assert!(engine.write_position().1 > engine.newest_version("db", None));
}

#[test]
fn removing_the_only_value_of_a_wrong_type_lets_its_sensor_write_again() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    write_lines(&engine, "m v=\"unknown\",w=1 1");
    assert_eq!(write_lines(&engine, "m v=20 2"), 0);

    run(&engine, &[("", 1, "v", "\"unknown\"", "")]);

    assert_eq!(write_lines(&engine, "m v=20 2"), 1);
}

#[test]
fn undo_reports_the_values_that_have_expired_and_restores_the_others() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let one_day = PolicyChange {
        duration_ns: Some(points::calendar::DAY_NS),
        shard_duration_ns: Some(storage::HOUR_NS),
        ..PolicyChange::default()
    };
    engine.alter_policy("db", "autogen", &one_day).unwrap();

    let now = engine.now_ns();
    let report = run(&engine, &[("", 1, "v", "", "1i"), ("", now, "v", "", "2i")]);

    assert_eq!((report.expired, report.skipped), (vec![0], vec![]));
    assert!(
        visible_values(&engine, "m")
            .into_values()
            .eq([Value::Int(2)])
    );
}

fn rename(engine: &Engine, from: &str, to: &str, renames_seen: u64) {
    let name = NameChange {
        from: from.into(),
        to: to.into(),
        forward_ns: storage::HOUR_NS,
        ..NameChange::default()
    };
    let rename = MeasurementRename {
        database: "db".into(),
        name,
        renames_seen,
    };
    engine
        .apply_change(&SchemaChange::RenameMeasurement(rename))
        .unwrap();
}

#[test]
fn rename_during_a_step_does_not_turn_it_to_the_points_of_another_measurement() {
    for new in ["", "1"] {
        let directory = tempfile::tempdir().unwrap();
        let engine = open(directory.path(), |_| {});
        write_lines(&engine, "m v=85 1\nother v=20 1");

        let reservation = engine.reserve_version(&target(&engine)).unwrap();
        let planned = plan(&reservation, &step_with(&[("", 1, "v", "85", new)])).unwrap();
        rename(&engine, "m", "old", 0);
        rename(&engine, "other", "m", 1);
        let outcome = commit(&engine, &reservation, planned);

        assert!(visible_values(&engine, "m").into_values().eq([float(20.0)]));
        assert_eq!(outcome.is_ok(), visible_values(&engine, "old").is_empty());
    }
}

#[test]
fn step_is_refused_for_a_renamed_measurement_a_recreated_policy_or_an_open_migration() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let spike = [("", 1, "v", "85", "")];
    write_lines(&engine, "m v=85 1");
    rename(&engine, "m", "n", 0);
    assert!(matches!(
        refusal(&engine, &spike),
        CorrectionError::Renamed { .. }
    ));

    let id = engine.describe_for_correction("db").unwrap().policies[0]
        .id
        .clone();
    engine.drop_database("db").unwrap();
    engine.create_database("db", None).unwrap();
    let planned_for = StepTarget {
        policy_id: Some(id),
        ..target(&engine)
    };
    assert!(matches!(
        engine.reserve_version(&planned_for).err(),
        Some(StorageError::Correction(CorrectionError::OtherPolicy(_)))
    ));

    let migration = MigrationStep::Open {
        source_fingerprints: Default::default(),
        reset_users: false,
        is_same_server: false,
    };
    engine
        .apply_change(&SchemaChange::Migration(migration))
        .unwrap();
    assert_eq!(refusal(&engine, &spike), CorrectionError::MigrationOpen);
    assert!(
        engine
            .describe_for_correction("db")
            .unwrap()
            .obstacle
            .is_some()
    );
}

#[test]
fn removal_that_needs_more_tombstones_than_a_node_keeps_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let hosts: Vec<String> = (0..=TombstoneCount::MAX_PER_NODE.tombstones)
        .map(|host| host.to_string())
        .collect();
    let lines: String = hosts
        .iter()
        .map(|host| format!("m,host={host} v=1 1\n"))
        .collect();
    write_lines(&engine, &lines);

    let values: Vec<_> = hosts
        .iter()
        .map(|host| (&**host, 1, "v", "1", ""))
        .collect();

    assert_eq!(
        refusal(&engine, &values),
        CorrectionError::TooManyTombstones
    );
    assert_eq!(used_tombstones(&engine), (0, 0));
}

/// A minute passes between two looks at this clock.
struct HastyClock(Instant, AtomicU32);

impl MonotonicClock for HastyClock {
    fn now(&self) -> Instant {
        self.0 + Duration::from_secs(60) * self.1.fetch_add(1, Ordering::Relaxed)
    }
}

#[test]
fn step_that_reads_too_long_is_refused_unless_it_cannot_be_halved() {
    let directory = tempfile::tempdir().unwrap();
    let environment = Environment {
        monotonic: Arc::new(HastyClock(Instant::now(), AtomicU32::new(0))),
        ..Environment::default()
    };
    let engine =
        Engine::open_with(EngineConfig::in_directory(directory.path()), environment).unwrap();
    engine.create_database("db", None).unwrap();
    write_lines(&engine, "m v=85 1\nm v=85 2");
    let spikes = [("", 1, "v", "85", ""), ("", 2, "v", "85", "")];

    assert_eq!(refusal(&engine, &spikes), CorrectionError::TooSlow);
    run(&engine, &spikes[..1]);

    assert_eq!(listed(&engine), [" 2 v:float"]);
}

/// The fixture was left by killing the last build without corrections. It has a secret. Its file has the values 1 to 4
/// at those times, of which a tombstone hides the first. The value 5 is only in the WAL.
#[test]
fn format_9_keeps_its_values_and_takes_corrections() {
    let directory = copy_fixture("format-9");
    let open = || Engine::open(EngineConfig::in_directory(directory.path())).unwrap();
    let values = || Vec::from_iter(visible_values(&open(), "m").into_values());
    assert_eq!(values(), [2.0, 3.0, 4.0, 5.0].map(float));

    run(&open(), &[("", 2, "v", "2", "20")]);

    // The purge of the fixture's tombstone is due. It is done first, so that it cannot take the new tombstone with it.
    let engine = open();
    engine.compact(None).unwrap();
    run(&engine, &[("", 3, "v", "3", "")]);
    drop(engine);
    assert_eq!(values(), [20.0, 4.0, 5.0].map(float));

    open().compact(None).unwrap();
    assert_eq!(values(), [20.0, 4.0, 5.0].map(float));
}
