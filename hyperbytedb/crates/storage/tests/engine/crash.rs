//! Simulates a crash before the N-th durable effect, for every N of a scenario. After a restart, acknowledged writes
//! exist exactly once, and unacknowledged ones completely or not at all.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use crate::changes::Changes;
use crate::common::{
    Clocks, Value, batch, block_on, delete, files_below, hand_clock, seen, seen_of, table, until,
    write_from,
};
use points::{Batch, TagSet, Values};
use storage::faults::FaultInjector;
use storage::{
    Engine, EngineConfig, Environment, Origin, PolicyChange, Result, SeriesPredicate, TableName,
    WriteRequest,
};

/// Allows a number of effects, and none after that.
pub struct StopAfter(pub AtomicI64);

impl FaultInjector for StopAfter {
    fn before(&self, effect: &'static str) -> io::Result<()> {
        if self.0.fetch_sub(1, Ordering::SeqCst) <= 0 {
            return Err(io::Error::other(format!("stopped before a {effect}")));
        }
        Ok(())
    }
}

fn open(directory: &Path, effects: i64) -> (Result<Engine>, Arc<StopAfter>) {
    let mut config = EngineConfig::in_directory(directory);
    config.flush_age = Duration::from_secs(3600);
    let effects = Arc::new(StopAfter(AtomicI64::new(effects)));
    let environment = Environment {
        clock: hand_clock(1_700_000_000_000_000_000),
        faults: effects.clone(),
        ..Environment::default()
    };
    (Engine::open_with(config, environment), effects)
}

/// The points of a measurement by time. Every write has two points, so that a partial write would show.
pub struct Expected {
    measurement: &'static str,
    acknowledged: BTreeSet<i64>,
    attempted: BTreeSet<i64>,
    /// Points that are certainly deleted, and points that may be.
    deleted: BTreeSet<i64>,
    maybe_deleted: BTreeSet<i64>,
}

const HOUR: i64 = 3_600_000_000_000;
const DAY: i64 = 24 * HOUR;

impl Expected {
    pub fn of(measurement: &'static str) -> Self {
        Self {
            measurement,
            acknowledged: BTreeSet::new(),
            attempted: BTreeSet::new(),
            deleted: BTreeSet::new(),
            maybe_deleted: BTreeSet::new(),
        }
    }

    fn drop_measurement(&mut self, engine: &Engine) {
        let gone = match engine.drop_measurement("db", self.measurement) {
            Ok(_) => &mut self.deleted,
            Err(_) => &mut self.maybe_deleted,
        };
        gone.extend(&self.attempted);
    }

    pub fn write(&mut self, engine: &Engine, at: i64) {
        let points = [at, at + DAY];
        self.attempted.extend(points);
        let fields = [("v", Value::Int(at))];
        let batch = batch(
            self.measurement,
            &[("a", points[0], &fields), ("a", points[1], &fields)],
        );
        if write_from(engine, batch, Origin::Local).is_ok() {
            self.acknowledged.extend(points);
        }
    }

    fn delete(&mut self, engine: &Engine, at: i64) {
        match delete(engine, self.measurement, &SeriesPredicate::All, (at, at)) {
            Ok(()) => self.deleted.insert(at),
            Err(_) => self.maybe_deleted.insert(at),
        };
    }

    pub fn check(&self, engine: &Engine, after: i64) {
        let there: BTreeSet<i64> = seen(engine, self.measurement)
            .into_keys()
            .map(|(_, time, _)| time)
            .collect();
        for time in &self.acknowledged {
            let gone = self.deleted.contains(time) || self.maybe_deleted.contains(time);
            assert!(
                there.contains(time) || gone,
                "{time} is lost after {after} effects"
            );
        }
        for time in &there {
            assert!(self.attempted.contains(time), "{time} came from nowhere");
            assert!(
                !self.deleted.contains(time),
                "{time} came back after {after} effects"
            );
        }
        for time in self.attempted.iter().filter(|time| **time < DAY) {
            let pair = time + DAY;
            let touched = |time| self.deleted.contains(time) || self.maybe_deleted.contains(time);
            if !touched(time) && !touched(&pair) {
                assert_eq!(
                    there.contains(time),
                    there.contains(&pair),
                    "half of a write"
                );
            }
        }
    }
}

/// Writes, deletes, drops and flushes until effects fail. `expected` holds two measurements; the second is
/// dropped, which removes its files.
pub fn scenario(engine: &Engine, expected: &mut [Expected; 2]) {
    if engine.create_database("db", None).is_err() {
        return;
    }
    let [kept, dropped] = expected;
    kept.write(engine, 1);
    kept.write(engine, 2);
    dropped.write(engine, 1);
    let _stopped = engine.flush();
    kept.write(engine, 3);
    kept.delete(engine, 2);
    dropped.write(engine, 2);
    dropped.drop_measurement(engine);
    dropped.write(engine, 3);
    let _stopped = engine.flush();
    kept.write(engine, 4);
    kept.delete(engine, 4);
    kept.write(engine, 5);
    let _stopped = engine.flush();
    let _stopped = engine.compact(None);
    kept.write(engine, 6);
    kept.delete(engine, 5);
    let _stopped = engine.flush();
    let _stopped = engine.compact(None);
}

pub fn both() -> [Expected; 2] {
    ["m", "d"].map(Expected::of)
}

pub fn check(expected: &[Expected; 2], engine: &Engine, after: i64) {
    for one in expected {
        one.check(engine, after);
    }
}

#[test]
fn a_crash_before_any_effect_loses_nothing_acknowledged() {
    let mut after = 0;
    loop {
        let directory = tempfile::tempdir().unwrap();
        let mut expected = both();
        let (engine, effects) = open(directory.path(), after);
        if let Ok(engine) = engine {
            scenario(&engine, &mut expected);
            drop(engine);
        }
        let complete = effects.0.load(Ordering::SeqCst) > 0;
        let (engine, _) = open(directory.path(), i64::MAX);
        let engine = engine.unwrap();
        engine.create_database("db", None).unwrap();
        check(&expected, &engine, after);
        // The engine accepts writes again.
        expected[0].write(&engine, 9);
        engine.flush().unwrap();
        check(&expected, &engine, after);
        drop(engine);
        let (engine, _) = open(directory.path(), i64::MAX);
        let engine = engine.unwrap();
        check(&expected, &engine, after);
        files_are_those_of_the_catalog(&engine, directory.path());
        if complete {
            break;
        }
        after += 1;
    }
    assert!(after > 20, "the scenario has only {after} effects");
}

/// Checks that the disk has only files that belong to a measurement.
fn files_are_those_of_the_catalog(engine: &Engine, directory: &Path) {
    let known = || -> BTreeSet<PathBuf> {
        let tables = engine.with_schema(|schema| schema.tables(None));
        let files = tables.iter().flat_map(|table| table.files());
        files
            .map(|file| directory.join("data").join(&file.path))
            .collect()
    };
    // Files whose points are all deleted may be removed meanwhile.
    until("the disk has the files of the catalog", || {
        files_below(&directory.join("data")) == known()
    });
}

/// Simulates hours in which points of a short policy are written, flushed, compacted and expire.
fn hours_go_by(engine: &Engine, clocks: &Clocks, written: &mut BTreeSet<i64>) -> Result<()> {
    engine.create_database("db", None)?;
    let short = PolicyChange {
        duration_ns: Some(HOUR),
        ..PolicyChange::default()
    };
    engine.create_policy("db", "short", &short)?;
    for _ in 0..3 {
        for _ in 0..2 {
            let now = clocks.now();
            let fields = [("v", Value::Int(now))];
            let points = batch("m", &[("a", now, &fields)]);
            block_on(engine.write(WriteRequest {
                database: "db".into(),
                policy: Some("short".into()),
                batch: points,
                origin: Origin::Local,
                returns_stored: false,
                options: Default::default(),
            }))?;
            written.insert(now);
            engine.flush()?;
            clocks.pass(HOUR / 2);
        }
        engine.compact(None)?;
        engine.expire()?;
    }
    Ok(())
}

#[test]
fn a_crash_while_files_are_merged_and_expire_loses_nothing_that_is_kept() {
    let short = TableName {
        policy: "short".into(),
        ..table("m")
    };
    for after in 0.. {
        let directory = tempfile::tempdir().unwrap();
        let clocks = Clocks::new(19_700 * DAY);
        let open = |effects| {
            let mut config = EngineConfig::in_directory(directory.path());
            config.flush_age = Duration::from_secs(36_000_000);
            config.sync = storage::Sync::Off;
            let environment = Environment {
                faults: Arc::new(StopAfter(AtomicI64::new(effects))),
                ..clocks.environment()
            };
            Engine::open_with(config, environment)
        };
        let mut written = BTreeSet::new();
        let lived = open(after).and_then(|engine| hours_go_by(&engine, &clocks, &mut written));
        let engine = open(i64::MAX).unwrap();
        // Without the policy, nothing was written.
        let has_policy = engine.with_schema(|schema| {
            let database = schema.databases.get("db");
            database.is_some_and(|own| own.policy(Some("short")).is_ok())
        });
        if has_policy {
            let seen = seen_of(&engine, &short, (i64::MIN, i64::MAX));
            let seen: BTreeSet<i64> = seen.into_keys().map(|(_, time, _)| time).collect();
            let kept = written.split_off(&(clocks.now() - HOUR));
            assert!(
                kept.is_subset(&seen),
                "{kept:?} after {after} effects: {seen:?}"
            );
            engine.expire().unwrap();
        }
        files_are_those_of_the_catalog(&engine, directory.path());
        if lived.is_ok() {
            assert!(after > 40, "the scenario has only {after} effects");
            break;
        }
    }
}

/// Records the durable effects.
#[derive(Default)]
struct Recorded(parking_lot::Mutex<Vec<&'static str>>);

impl FaultInjector for Recorded {
    fn before(&self, effect: &'static str) -> io::Result<()> {
        self.0.lock().push(effect);
        Ok(())
    }
}

#[test]
fn the_catalog_names_no_file_before_its_directories_are_synced() {
    let directory = tempfile::tempdir().unwrap();
    let mut config = EngineConfig::in_directory(directory.path());
    config.flush_age = Duration::from_secs(3600);
    let recorded = Arc::new(Recorded::default());
    let environment = Environment {
        clock: hand_clock(1_700_000_000_000_000_000),
        faults: recorded.clone(),
        ..Environment::default()
    };
    let engine = Engine::open_with(config, environment).unwrap();
    engine.create_database("db", None).unwrap();
    let fields = [("v", Value::Int(1))];
    for measurement in ["m", "n"] {
        let points = [("a", 1, &fields[..]), ("a", 1 + DAY, &fields[..])];
        write_from(&engine, batch(measurement, &points), Origin::Local).unwrap();
    }
    recorded.0.lock().clear();
    engine.flush().unwrap();
    let effects = recorded.0.lock().clone();
    let of_file = ["file create", "file sync", "file rename"];
    let mut wanted = of_file.repeat(4);
    // Two days of two measurements, the two measurements, the policy, the database and the root.
    wanted.extend(["directory sync"; 9]);
    wanted.push("kv write");
    assert_eq!(effects[..wanted.len()], wanted);
}

#[test]
fn a_write_that_fails_leaves_no_series_behind() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, effects) = open(directory.path(), i64::MAX);
    let engine = engine.unwrap();
    engine.create_database("db", None).unwrap();
    let write = |host| {
        let points = [(host, 1, &[("v", Value::Int(1))][..])];
        write_from(&engine, batch("m", &points), Origin::Local)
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
    effects.0.store(i64::MAX, Ordering::SeqCst);
    write("b").unwrap();
    engine.flush().unwrap();
    assert_eq!(hosts(), ["a", "b"]);
    assert_eq!(seen(&engine, "m").len(), 2);
}

/// The catalog receives the series in several parts.
#[test]
fn a_crash_while_many_series_become_durable_loses_none() {
    const SERIES: i64 = 3_000;
    // A file has three effects and its directories five; the other test covers crashes before these.
    const OF_FILE: i64 = 3 + 5;
    let mut after = OF_FILE;
    loop {
        let directory = tempfile::tempdir().unwrap();
        let (engine, effects) = open(directory.path(), i64::MAX);
        let engine = engine.unwrap();
        engine.create_database("db", None).unwrap();
        write_from(&engine, many_series(SERIES), Origin::Local).unwrap();
        effects.0.store(after, Ordering::SeqCst);
        let flushed = engine.flush().is_ok();
        drop(engine);
        for _ in 0..2 {
            let (engine, _) = open(directory.path(), i64::MAX);
            let engine = engine.unwrap();
            assert_eq!(
                seen(&engine, "m").len() as i64,
                SERIES,
                "after {after} effects"
            );
            engine.flush().unwrap();
        }
        if flushed {
            break;
        }
        after += 1;
    }
    // A single part and the WAL would have two effects.
    assert!(after > OF_FILE + 2, "all in one part: {after} effects");
}

/// One point for each of `count` series with long names.
fn many_series(count: i64) -> Batch {
    let name = |n: i64| format!("{n:0400}");
    let mut one = batch("m", &[("a", 1, &[("v", Value::Int(1))])]);
    let table = &mut one.tables[0];
    let tags = |n| TagSet(vec![("host".into(), name(n))]);
    table.series = (0..count).map(tags).collect();
    table.series_of_row = (0..count as u32).collect();
    table.times = vec![1; count as usize];
    table.fields[0].values = Values::Integer((0..count).collect());
    one
}
