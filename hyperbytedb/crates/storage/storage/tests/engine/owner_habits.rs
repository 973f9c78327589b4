//! A model of an owner who copies the directories of a running node one after another, starts from such copies, unpacks
//! them over the node, starts without some of them, and keeps other files in its data directory. The node also crashes,
//! and days pass. Each case is generated from a seed.
//!
//! The value of a point is the number of the step that wrote it, so a later write has a higher value.

mod absences;
mod archives;
mod disk;
mod live_trees;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use storage::backup::{recover, recover_without_files};
use storage::{
    Engine, EngineConfig, Environment, ReadView, SeriesPredicate, StorageError, SystemClock,
    TimeSpan, WallClock,
};
use tempfile::TempDir;
use test_support::random::{SeededRng, seeds_from_env};

use self::absences::ABSENT_DIRECTORIES;
use self::archives::Archive;
use self::disk::{add_owners_files, owners_files, points_in_files};
use crate::change_helpers::ApplyChanges;
use crate::common::{ManualClocks, Value, batch, delete, table, visible_values, write};
use crate::orphans::CrashAfterFile;

const HOUR: i64 = 3_600_000_000_000;
const MEASUREMENTS: [&str; 3] = ["a", "b", "c"];
const DIRECTORIES: [&str; 3] = ["data", "wal", "meta"];
const ALL_FILES: [&str; 3] = [".parquet", ".orphan", ".kept"];
const ROUNDS: usize = 4;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    measurement: String,
    time: i64,
}

type Points = BTreeMap<Key, i64>;

/// Of two values of a point, the later one stays.
fn add_points(points: &mut Points, more: Points) {
    for (key, value) in more {
        let latest = points.entry(key).or_default();
        *latest = value.max(*latest);
    }
}

/// The points for which `others` has the same value or a later one.
fn those_in(points: &Points, others: &Points) -> Points {
    let mut points = points.clone();
    points.retain(|key, value| others.get(key) >= Some(value));
    points
}

/// What it took to get a node that passes its health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Started,
    RebuiltForMissingFiles,
    RebuiltAfterRefusal,
    RebuiltFromMixture,
}

struct Owner {
    rng: SeededRng,
    directory: TempDir,
    clocks: ManualClocks,
    faults: Arc<CrashAfterFile>,
    engine: Option<Engine>,
    /// Keeps replaced files on the disk.
    reader: Option<ReadView>,
    step: i64,
    points: Points,
    /// The writes of this run of the node, by their positions in the WAL.
    logged: BTreeMap<u64, Points>,
    /// The measurement, the times and the step of each delete, in any history.
    deletes: Vec<(String, TimeSpan, i64)>,
    archives: Vec<Archive>,
    /// Counts the returns to an earlier state.
    history: usize,
    /// If two histories have changed a point and are then mixed, either value may win.
    has_mixed_histories: bool,
}

impl Owner {
    fn new(seed: u64) -> Self {
        let mut owner = Self {
            rng: SeededRng::new(seed),
            directory: tempfile::tempdir().unwrap(),
            // A rebuild takes its file ids from the real clock.
            clocks: ManualClocks::new(SystemClock.now_ns()),
            faults: Arc::default(),
            engine: None,
            reader: None,
            step: 0,
            points: Points::new(),
            logged: BTreeMap::new(),
            deletes: Vec::new(),
            archives: Vec::new(),
            history: 0,
            has_mixed_histories: false,
        };
        owner.start().unwrap();
        owner.engine().create_database("db", None).unwrap();
        owner
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn config(&self) -> EngineConfig {
        let mut config = EngineConfig::in_directory(self.directory.path());
        config.compaction.enabled = false;
        config
    }

    fn engine(&self) -> &Engine {
        self.engine.as_ref().unwrap()
    }

    fn kill(&mut self) {
        self.engine = None;
        self.reader = None;
    }

    fn open(&mut self) -> Result<(), StorageError> {
        self.kill();
        self.clocks.advance(HOUR);
        self.faults = Arc::default();
        let environment = Environment {
            faults: self.faults.clone(),
            ..self.clocks.environment()
        };

        let engine = Engine::open_with(self.config(), environment)?;
        // Beside an old catalog the clock would be suspect, and no orphan would go.
        engine.confirm_clock();
        self.engine = Some(engine);
        Ok(())
    }

    fn let_four_days_pass(&mut self) {
        self.kill();
        self.clocks.advance(4 * 24 * HOUR);
        self.start().unwrap();
    }

    /// Starts the node, and checks what that has deleted.
    fn start(&mut self) -> Result<(), StorageError> {
        self.kill();
        let data_dir = self.path("data");
        let others = owners_files(&data_dir);
        let before = points_in_files(&data_dir, &ALL_FILES);

        // Only the second start trusts the clock from the beginning.
        let opened = self.open().and_then(|()| self.open());
        let mut after = Points::new();
        if opened.is_ok() && self.can_read() {
            after = self.read_all();
        }
        self.kill();

        assert!(
            others == owners_files(&data_dir),
            "a start has changed the owner's files"
        );
        add_points(&mut after, points_in_files(&data_dir, &ALL_FILES));
        self.assert_has(&after, &before, "a start has deleted the last copy");

        opened?;
        self.open()
    }

    fn can_read(&self) -> bool {
        let engine = self.engine();
        engine.corrupt_files().is_none()
            && engine.with_schema(|schema| schema.database("db").is_ok())
    }

    /// Also fails if a row appears twice.
    fn read_all(&self) -> Points {
        let mut points = Points::new();
        for measurement in MEASUREMENTS {
            for ((_, time, _), value) in visible_values(self.engine(), measurement) {
                let Value::Int(value) = value else {
                    panic!("{value:?} was never written");
                };
                let measurement = measurement.to_string();
                points.insert(Key { measurement, time }, value);
            }
        }
        points
    }

    fn is_deleted(&self, key: &Key, value: i64) -> bool {
        self.deletes.iter().any(|(measurement, time, step)| {
            *measurement == key.measurement
                && (time.first..=time.last).contains(&key.time)
                && *step > value
        })
    }

    #[track_caller]
    fn assert_has(&self, actual: &Points, wanted: &Points, problem: &str) {
        for (key, value) in wanted
            .iter()
            .filter(|(key, value)| !self.is_deleted(key, **value))
        {
            let found = actual.get(key);
            let is_there = found.is_some_and(|found| found >= value || self.has_mixed_histories);
            assert!(
                is_there,
                "{problem}: {key:?} is {found:?} instead of {value}"
            );
        }
    }

    fn random_time(&mut self) -> i64 {
        self.rng.below(12) as i64 * 6 * HOUR
    }

    fn write(&mut self, measurement: &str) {
        self.step += 1;
        let times = [self.random_time(), self.random_time()];
        let fields = [("v", Value::Int(self.step))];
        write(
            self.engine(),
            batch(measurement, &times.map(|time| ("h", time, &fields[..]))),
        );

        let measurement = || measurement.to_string();
        let points = Points::from(times.map(|time| {
            (
                Key {
                    measurement: measurement(),
                    time,
                },
                self.step,
            )
        }));
        self.points.extend(points.clone());
        self.logged
            .insert(self.engine().positions().visible, points);
    }

    fn delete(&mut self, measurement: &str) {
        self.step += 1;
        let mut time = TimeSpan::ALL;
        if self.rng.below(4) == 0 {
            self.engine().drop_measurement("db", measurement).unwrap();
        } else {
            let first = self.random_time();
            time = TimeSpan::new(first, first + 6 * HOUR);
            delete(self.engine(), measurement, &SeriesPredicate::All, time).unwrap();
        }

        self.points.retain(|key, _| {
            key.measurement != measurement || !(time.first..=time.last).contains(&key.time)
        });
        self.deletes
            .push((measurement.to_string(), time, self.step));
    }

    /// What a node does on any day. None of it may lead to a refusal, a failed health check or an orphan that stays.
    fn work(&mut self, max_steps: usize) {
        for _ in 0..self.rng.below(max_steps + 1) {
            match self.rng.below(20) {
                0 => self.start().unwrap(),
                1 => self.let_four_days_pass(),
                2 => {
                    self.faults.arm();
                    let engine = self.engine();
                    let _fails_if_it_writes = engine.compact(None).and_then(|()| engine.flush());
                    self.start().unwrap();
                }
                _ => {
                    self.work_without_restart();
                    continue;
                }
            }

            assert_eq!(self.engine().corrupt_files(), None);
            assert_eq!(self.engine().orphan_warning(), None);
            assert_eq!(self.read_all(), self.points);
        }
    }

    fn work_without_restart(&mut self) {
        let measurement = MEASUREMENTS[self.rng.below(MEASUREMENTS.len())];
        match self.rng.below(18) {
            0..=8 => self.write(measurement),
            9 => self.delete(measurement),
            10..=12 => self.engine().flush().unwrap(),
            13..=15 => {
                self.engine().flush().unwrap();
                self.engine().compact(None).unwrap();
            }
            16 => {
                self.reader = self
                    .engine()
                    .read_view(&table(measurement), TimeSpan::ALL)
                    .unwrap()
            }
            _ => add_owners_files(&self.path("data")),
        }
    }

    /// Does what the errors and the health check say. `recoverable` are the points that this must not lose.
    fn follow_advice(&mut self, recoverable: &Points) -> Outcome {
        let outcome = match self.start() {
            Ok(()) if self.engine().corrupt_files().is_none() => return Outcome::Started,
            Ok(()) => {
                // The node may run for a while before its owner looks.
                self.engine().flush().unwrap();
                let has_advice = self.engine().recovery_advice().is_some();
                self.kill();
                if !has_advice {
                    let served = points_in_files(&self.path("data"), &[".parquet"]);
                    self.assert_has(&served, recoverable, "no rebuild is advised");
                }
                self.rebuild();
                Outcome::RebuiltForMissingFiles
            }
            Err(error) => self.follow_error(&error),
        };

        self.start().unwrap();
        assert_eq!(self.engine().corrupt_files(), None);
        assert_eq!(self.engine().corrupt_wal_copy(), None);
        outcome
    }

    fn rebuild(&self) {
        if let Err(refusal) = recover(&self.config()) {
            assert!(refusal.to_string().contains("--force"), "{refusal}");
            recover_without_files(&self.config()).unwrap();
        }
    }

    /// Follows the warning of a healthy node, days later. What the node serves then is the model's new state.
    fn take_in_orphans(&mut self) {
        if self.engine().orphan_warning().is_some() {
            let mut wanted = self.read_all();
            self.let_four_days_pass();
            self.kill();
            add_points(&mut wanted, points_in_files(&self.path("data"), &[".kept"]));

            self.rebuild();
            self.start().unwrap();
            assert_eq!(self.engine().orphan_warning(), None);
            self.assert_has(&self.read_all(), &wanted, "an orphan was not taken in");
        }

        self.points = self.read_all();
        self.logged.clear();
    }

    fn follow_error(&self, error: &StorageError) -> Outcome {
        assert!(
            error.to_string().contains("recover --from files"),
            "{error}"
        );
        self.rebuild();

        match error {
            StorageError::MixedStore { .. } => Outcome::RebuiltFromMixture,
            _ => Outcome::RebuiltAfterRefusal,
        }
    }
}

#[test]
fn habits_of_an_owner_cost_no_file_and_no_point_that_a_copy_has() {
    let mut outcomes: BTreeMap<Outcome, usize> = BTreeMap::new();
    let all_seeds = seeds_from_env("HABIT_SEEDS", 3);
    for seed in all_seeds.clone() {
        eprintln!("TEST_SEED={seed}");
        let mut owner = Owner::new(seed);
        for round in 0..ROUNDS {
            for _ in 0..2 {
                owner.work(10);
                owner.make_archive();
            }
            owner.work(10);
            *outcomes.entry(owner.go_back()).or_default() += 1;

            owner.work(6);
            let absent = ABSENT_DIRECTORIES[(seed as usize + round) % ABSENT_DIRECTORIES.len()];
            *outcomes.entry(owner.start_without(absent)).or_default() += 1;
        }
    }

    eprintln!("{outcomes:?}");
    assert!(
        outcomes.len() == 4 || all_seeds.count() == 1,
        "{outcomes:?}"
    );
}
