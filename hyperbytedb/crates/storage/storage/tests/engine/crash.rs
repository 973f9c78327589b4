//! Simulates a crash before the N-th durable effect of a scenario, for every N. An effect is one disk operation, such
//! as a file sync or a RocksDB write. After a restart, acknowledged writes must exist exactly once, and unacknowledged
//! ones either completely or not at all.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use crate::change_helpers::ApplyChanges;
use crate::common::{
    ManualClocks, Point, Value, batch, block_on, delete, list_files_recursively, manual_clock,
    table, visible_values, visible_values_in, write_from,
};
use points::{Batch, TagSet, Values};
use storage::faults::FaultInjector;
use storage::{
    Engine, EngineConfig, Environment, PolicyChange, Result, SeriesPredicate, TableName, TimeSpan,
    WriteOrigin, WriteRequest,
};
use test_support::wait;

/// Allows the given number of effects (disk operations), and fails all later ones.
pub struct FailAfterEffects(pub AtomicI64);

impl FaultInjector for FailAfterEffects {
    fn before(&self, effect: &'static str) -> io::Result<()> {
        if self.0.fetch_sub(1, Ordering::SeqCst) <= 0 {
            return Err(io::Error::other(format!("stopped before a {effect}")));
        }
        Ok(())
    }
}

fn open(directory: &Path, effects: i64) -> (Result<Engine>, Arc<FailAfterEffects>) {
    let mut config = EngineConfig::in_directory(directory);
    config.flush_age = Duration::from_secs(3600);
    let effects = Arc::new(FailAfterEffects(AtomicI64::new(effects)));
    let environment = Environment {
        clock: manual_clock(1_700_000_000_000_000_000),
        faults: effects.clone(),
        ..Environment::default()
    };
    (Engine::open_with(config, environment), effects)
}

/// Tracks which points of a measurement should exist, by timestamp. Every write has two points, so that a partially
/// applied write is detected.
pub struct ExpectedPoints {
    measurement: &'static str,
    acknowledged: BTreeSet<i64>,
    attempted: BTreeSet<i64>,
    /// Points that are certainly deleted, and points that may be.
    deleted: BTreeSet<i64>,
    maybe_deleted: BTreeSet<i64>,
}

/// Each write also has a series and a field of each of these names, which makes their columns sparse. It sets each value
/// twice.
const SPARSE_NAMES: [&str; 9] = ["s0", "s1", "s2", "s3", "s4", "s5", "s6", "s7", "s8"];

const HOUR: i64 = 3_600_000_000_000;
const DAY: i64 = 24 * HOUR;

impl ExpectedPoints {
    pub fn new(measurement: &'static str) -> Self {
        Self {
            measurement,
            acknowledged: BTreeSet::new(),
            attempted: BTreeSet::new(),
            deleted: BTreeSet::new(),
            maybe_deleted: BTreeSet::new(),
        }
    }

    fn drop_measurement(&mut self, engine: &Engine) {
        let deleted = match engine.drop_measurement("db", self.measurement) {
            Ok(_) => &mut self.deleted,
            Err(_) => &mut self.maybe_deleted,
        };
        deleted.extend(&self.attempted);
    }

    pub fn write(&mut self, engine: &Engine, time: i64) {
        let points = [time, time + DAY];
        self.attempted.extend(points);
        let fields = [("v", Value::Int(time))];
        let overwritten = SPARSE_NAMES.map(|name| [(name, Value::Int(-1))]);
        let sparse = SPARSE_NAMES.map(|name| [(name, Value::Int(time))]);
        let mut rows: Vec<Point<'_>> = vec![("a", points[0], &fields), ("a", points[1], &fields)];
        for fields in overwritten.iter().chain(&sparse) {
            rows.push((fields[0].0, time, fields));
        }

        let batch = batch(self.measurement, &rows);
        if write_from(engine, batch, WriteOrigin::Local).is_ok() {
            self.acknowledged.extend(points);
        }
    }

    fn delete(&mut self, engine: &Engine, time: i64) {
        match delete(
            engine,
            self.measurement,
            &SeriesPredicate::All,
            TimeSpan::new(time, time),
        ) {
            Ok(()) => self.deleted.insert(time),
            Err(_) => self.maybe_deleted.insert(time),
        };
    }

    pub fn check(&self, engine: &Engine, effect_count: i64) {
        let values = visible_values(engine, self.measurement);
        let visible: BTreeSet<i64> = values.keys().map(|(_, time, _)| *time).collect();
        for time in visible.range(..DAY) {
            for name in SPARSE_NAMES {
                let value = values.get(&(name.to_string(), *time, format!("{name}:integer")));
                assert_eq!(value, Some(&Value::Int(*time)), "{name} at {time}");
            }
        }

        for time in &self.acknowledged {
            let may_be_deleted = self.deleted.contains(time) || self.maybe_deleted.contains(time);
            assert!(
                visible.contains(time) || may_be_deleted,
                "{time} is lost after {effect_count} effects"
            );
        }
        for time in &visible {
            assert!(self.attempted.contains(time), "{time} was never written");
            assert!(
                !self.deleted.contains(time),
                "{time} came back after {effect_count} effects"
            );
        }
        for time in self.attempted.iter().filter(|time| **time < DAY) {
            let paired_time = time + DAY;
            let may_be_deleted =
                |time| self.deleted.contains(time) || self.maybe_deleted.contains(time);
            if !may_be_deleted(time) && !may_be_deleted(&paired_time) {
                assert_eq!(
                    visible.contains(time),
                    visible.contains(&paired_time),
                    "a write is only partly visible"
                );
            }
        }
    }
}

/// Runs a fixed sequence of writes, deletes, flushes and compactions, ignoring injected failures. `expected` tracks two
/// measurements. The scenario drops the second one, which removes its files.
pub fn run_scenario(engine: &Engine, expected: &mut [ExpectedPoints; 2]) {
    if engine.create_database("db", None).is_err() {
        return;
    }
    let [retained, dropped] = expected;
    retained.write(engine, 1);
    retained.write(engine, 2);
    dropped.write(engine, 1);
    let _result = engine.flush();
    retained.write(engine, 3);
    retained.delete(engine, 2);
    dropped.write(engine, 2);
    dropped.drop_measurement(engine);
    dropped.write(engine, 3);
    let _result = engine.flush();
    retained.write(engine, 4);
    retained.delete(engine, 4);
    retained.write(engine, 5);
    let _result = engine.flush();
    let _result = engine.compact(None);
    retained.write(engine, 6);
    retained.delete(engine, 5);
    let _result = engine.flush();
    let _result = engine.compact(None);
}

pub fn empty_expectations() -> [ExpectedPoints; 2] {
    ["m", "d"].map(ExpectedPoints::new)
}

pub fn check_expectations(expected: &[ExpectedPoints; 2], engine: &Engine, effect_count: i64) {
    for points in expected {
        points.check(engine, effect_count);
    }
    assert_eq!(engine.corrupt_files(), None, "after {effect_count} effects");
    assert_eq!(
        engine.orphan_warning(),
        None,
        "after {effect_count} effects"
    );
}

#[test]
fn crash_at_any_step_loses_no_acknowledged_write() {
    let mut effect_count = 0;
    loop {
        let directory = tempfile::tempdir().unwrap();
        let mut expected = empty_expectations();
        let (engine, effects) = open(directory.path(), effect_count);
        if let Ok(engine) = engine {
            run_scenario(&engine, &mut expected);
            drop(engine);
        }
        let is_complete = effects.0.load(Ordering::SeqCst) > 0;
        let (engine, _) = open(directory.path(), i64::MAX);
        let engine = engine.unwrap();
        engine.create_database("db", None).unwrap();
        check_expectations(&expected, &engine, effect_count);
        // The engine accepts writes again.
        expected[0].write(&engine, 9);
        engine.flush().unwrap();
        check_expectations(&expected, &engine, effect_count);
        drop(engine);
        let (engine, _) = open(directory.path(), i64::MAX);
        let engine = engine.unwrap();
        check_expectations(&expected, &engine, effect_count);
        check_disk_matches_catalog(&engine, directory.path());
        if is_complete {
            break;
        }
        effect_count += 1;
    }
    assert!(
        effect_count > 20,
        "the scenario has only {effect_count} effects"
    );
}

/// Checks that the files on disk are exactly those in the catalog, and the orphans that the engine will remove.
pub fn check_disk_matches_catalog(engine: &Engine, directory: &Path) {
    let catalog_files = || -> BTreeSet<PathBuf> {
        let tables = engine.with_schema(|schema| schema.tables(None));
        let files = tables.iter().flat_map(|table| table.files());
        files
            .map(|file| directory.join("data").join(&file.path))
            .collect()
    };
    // Files whose points are all deleted may be removed meanwhile.
    wait::until_true("the disk has the files of the catalog", || {
        let (orphans, files): (BTreeSet<_>, BTreeSet<_>) =
            list_files_recursively(&directory.join("data"))
                .into_iter()
                .partition(|file| file.extension().is_some_and(|suffix| suffix == "orphan"));
        files == catalog_files() && orphans.len() == engine.status().orphaned_files
    });
}

/// Simulates three hours of writes, flushes, compactions and expiry under a one-hour retention policy.
fn simulate_hours(
    engine: &Engine,
    clocks: &ManualClocks,
    written: &mut BTreeSet<i64>,
) -> Result<()> {
    engine.create_database("db", None)?;
    let short_policy = PolicyChange {
        duration_ns: Some(HOUR),
        ..PolicyChange::default()
    };
    engine.create_policy("db", "short", &short_policy)?;
    for _ in 0..3 {
        for _ in 0..2 {
            let now = clocks.now();
            let fields = [("v", Value::Int(now))];
            let points = batch("m", &[("a", now, &fields)]);
            block_on(engine.write(WriteRequest {
                database: "db".into(),
                policy: Some("short".into()),
                batch: points,
                origin: WriteOrigin::Local,
                return_stored: false,
                options: Default::default(),
            }))?;
            written.insert(now);
            engine.flush()?;
            clocks.advance(HOUR / 2);
        }
        engine.compact(None)?;
        engine.expire()?;
    }
    Ok(())
}

#[test]
fn crash_during_compaction_and_expiry_loses_no_live_points() {
    let short_table = TableName {
        policy: "short".into(),
        ..table("m")
    };
    for effect_count in 0.. {
        let directory = tempfile::tempdir().unwrap();
        let clocks = ManualClocks::new(19_700 * DAY);
        let open = |effects| {
            let mut config = EngineConfig::in_directory(directory.path());
            config.flush_age = Duration::from_secs(36_000_000);
            config.sync = storage::SyncPolicy::Off;
            let environment = Environment {
                faults: Arc::new(FailAfterEffects(AtomicI64::new(effects))),
                ..clocks.environment()
            };
            Engine::open_with(config, environment)
        };
        let mut written = BTreeSet::new();
        let result =
            open(effect_count).and_then(|engine| simulate_hours(&engine, &clocks, &mut written));
        let engine = open(i64::MAX).unwrap();
        // Without the policy, nothing was written.
        let has_policy = engine.with_schema(|schema| {
            let database = schema.databases.get("db");
            database.is_some_and(|database| database.policy(Some("short")).is_ok())
        });
        if has_policy {
            let visible = visible_values_in(&engine, &short_table, TimeSpan::ALL);
            let visible: BTreeSet<i64> = visible.into_keys().map(|(_, time, _)| time).collect();
            let retained = written.split_off(&(clocks.now() - HOUR));
            assert!(
                retained.is_subset(&visible),
                "{retained:?} after {effect_count} effects: {visible:?}"
            );
            engine.expire().unwrap();
        }
        check_disk_matches_catalog(&engine, directory.path());
        if result.is_ok() {
            assert!(
                effect_count > 40,
                "the scenario has only {effect_count} effects"
            );
            break;
        }
    }
}

/// Records the name of every disk operation.
#[derive(Default)]
struct EffectRecorder(parking_lot::Mutex<Vec<&'static str>>);

impl FaultInjector for EffectRecorder {
    fn before(&self, effect: &'static str) -> io::Result<()> {
        self.0.lock().push(effect);
        Ok(())
    }
}

#[test]
fn directories_are_synced_before_catalog_commit() {
    let directory = tempfile::tempdir().unwrap();
    let mut config = EngineConfig::in_directory(directory.path());
    config.flush_age = Duration::from_secs(3600);
    let recorder = Arc::new(EffectRecorder::default());
    let environment = Environment {
        clock: manual_clock(1_700_000_000_000_000_000),
        faults: recorder.clone(),
        ..Environment::default()
    };
    let engine = Engine::open_with(config, environment).unwrap();
    engine.create_database("db", None).unwrap();
    let fields = [("v", Value::Int(1))];
    for measurement in ["m", "n"] {
        let points = [("a", 1, &fields[..]), ("a", 1 + DAY, &fields[..])];
        write_from(&engine, batch(measurement, &points), WriteOrigin::Local).unwrap();
    }
    recorder.0.lock().clear();
    engine.flush().unwrap();
    let effects = recorder.0.lock().clone();
    let file_effects = ["file create", "file sync", "file rename"];
    let mut expected = file_effects.repeat(4);
    // Nine directories are synced: two days for each of two measurements, both measurements, the policy, the database
    // and the root.
    expected.extend(["directory sync"; 9]);
    expected.push("kv write");
    assert_eq!(effects[..expected.len()], expected);
}

#[test]
fn compaction_syncs_only_the_directory_that_it_shares_with_its_inputs() {
    let directory = tempfile::tempdir().unwrap();
    let recorder = Arc::new(EffectRecorder::default());
    let environment = Environment {
        faults: recorder.clone(),
        ..Environment::default()
    };
    let config = EngineConfig::in_directory(directory.path());
    let engine = Engine::open_with(config, environment).unwrap();
    engine.create_database("db", None).unwrap();
    for time in [1, 2] {
        let points = [("a", time, &[("v", Value::Int(1))][..])];
        write_from(&engine, batch("m", &points), WriteOrigin::Local).unwrap();
        engine.flush().unwrap();
    }

    recorder.0.lock().clear();
    engine.compact(None).unwrap();
    let effects = recorder.0.lock().clone();
    let expected = [
        "file create",
        "file sync",
        "file rename",
        "directory sync",
        "kv write",
    ];
    assert_eq!(effects[..expected.len()], expected);
}

#[test]
fn removal_of_a_file_is_synced_before_its_garbage_record_goes() {
    let directory = tempfile::tempdir().unwrap();
    let recorder = Arc::new(EffectRecorder::default());
    let environment = Environment {
        faults: recorder.clone(),
        ..Environment::default()
    };
    let engine =
        Engine::open_with(EngineConfig::in_directory(directory.path()), environment).unwrap();
    engine.create_database("db", None).unwrap();
    ExpectedPoints::new("m").write(&engine, 1);
    engine.flush().unwrap();
    engine.drop_database("db").unwrap();

    wait::until_true("the record goes after a sync", || {
        let mut effects = recorder.0.lock().clone();
        effects.dedup();
        effects
            .windows(3)
            .any(|steps| steps == ["file remove", "directory sync", "kv write"])
    });
}

#[test]
fn failed_write_leaves_no_series() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, effects) = open(directory.path(), i64::MAX);
    let engine = engine.unwrap();
    engine.create_database("db", None).unwrap();
    let write = |host| {
        let points = [(host, 1, &[("v", Value::Int(1))][..])];
        write_from(&engine, batch("m", &points), WriteOrigin::Local)
    };
    let hosts = || {
        let table = engine.with_schema(|schema| schema.tables(Some("db")).pop());
        let table = table.unwrap();
        table.with_series(|series| {
            let hosts = series.ids().map(|id| series.tags(id).0);
            hosts.flatten().map(|tag| tag.1).collect::<Vec<_>>()
        })
    };
    write("a").unwrap();
    effects.0.store(0, Ordering::SeqCst);
    write("b").unwrap_err();
    write("a").unwrap_err();
    assert_eq!(hosts(), ["a"]);

    engine.flush().unwrap_err();
    assert_eq!(visible_values(&engine, "m").len(), 1);
}

/// With this many series, the flush writes them to the catalog in several parts.
#[test]
fn crash_while_persisting_many_series_loses_none() {
    const SERIES: i64 = 3_000;
    // Writing a file takes three disk operations, and syncing its directories five. Another test covers crashes during
    // these.
    const FILE_EFFECTS: i64 = 3 + 5;
    let mut effect_count = FILE_EFFECTS;
    loop {
        let directory = tempfile::tempdir().unwrap();
        let (engine, effects) = open(directory.path(), i64::MAX);
        let engine = engine.unwrap();
        engine.create_database("db", None).unwrap();
        write_from(&engine, many_series(SERIES), WriteOrigin::Local).unwrap();
        effects.0.store(effect_count, Ordering::SeqCst);
        let flushed = engine.flush().is_ok();
        drop(engine);
        for _ in 0..2 {
            let (engine, _) = open(directory.path(), i64::MAX);
            let engine = engine.unwrap();
            assert_eq!(
                visible_values(&engine, "m").len() as i64,
                SERIES,
                "after {effect_count} effects"
            );
            engine.flush().unwrap();
        }
        if flushed {
            break;
        }
        effect_count += 1;
    }
    // If all series were written in one part, updating the catalog and the WAL would take only two disk operations.
    assert!(
        effect_count > FILE_EFFECTS + 2,
        "all in one part: {effect_count} effects"
    );
}

/// One point for each of `count` series with long names.
pub fn many_series(count: i64) -> Batch {
    let name = |n: i64| format!("{n:0400}");
    let mut result = batch("m", &[("a", 1, &[("v", Value::Int(1))])]);
    let table = &mut result.tables[0];
    let tags = |n| TagSet(vec![("host".into(), name(n))]);
    table.series = (0..count).map(tags).collect();
    table.series_indexes = (0..count as u32).collect();
    table.times = vec![1; count as usize];
    table.fields[0].values = Values::Integer((0..count).collect());
    result
}
