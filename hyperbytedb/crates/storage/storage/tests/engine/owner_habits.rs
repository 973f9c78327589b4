//! A model of an owner who copies the directories of a running node one after another, starts from such copies, unpacks
//! them over the node, and keeps other files in its data directory. Each case is generated from a seed.
//!
//! The value of a point is the number of the step that wrote it, so a later write has a higher value.

mod disk;

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use storage::backup::{recover, recover_without_files};
use storage::{Engine, EngineConfig, ReadView, SeriesPredicate, StorageError, TimeSpan};
use tempfile::TempDir;
use test_support::random::{SeededRng, seeds};

use self::disk::{Tree, add_owners_files, owners_files, points_in_files, read_tree, unpack};
use crate::change_helpers::ApplyChanges;
use crate::common::{Value, batch, delete, table, visible_values, write};

const HOUR: i64 = 3_600_000_000_000;
const MEASUREMENTS: [&str; 3] = ["a", "b", "c"];
const DIRECTORIES: [&str; 3] = ["data", "wal", "meta"];
const ALL_FILES: [&str; 2] = [".parquet", ".parquet.orphan"];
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

struct Archive {
    trees: Vec<(&'static str, Tree)>,
    /// The node's points before the first directory was copied.
    acknowledged: Points,
    /// The points that were not flushed when the WAL was copied.
    in_wal: Points,
    last_step: i64,
    history: usize,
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

    /// Starts the node twice, and checks in between what the first start has deleted.
    fn start(&mut self) -> Result<(), StorageError> {
        self.kill();
        let data_dir = self.path("data");
        let others = owners_files(&data_dir);
        let before = points_in_files(&data_dir, &ALL_FILES);

        let opened = Engine::open(self.config()).map(drop);
        assert!(
            others == owners_files(&data_dir),
            "a start has changed the owner's files"
        );
        let after = points_in_files(&data_dir, &ALL_FILES);
        self.assert_has(&after, &before, "a start has deleted the last copy");

        opened?;
        // If files are missing, the first start may have purged the only other one, and the second is then refused.
        self.engine = Some(Engine::open(self.config())?);
        Ok(())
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

    /// What a node does on any day. None of it may lead to a refusal or a failed health check.
    fn work(&mut self, max_steps: usize) {
        for _ in 0..self.rng.below(max_steps + 1) {
            self.step += 1;
            let measurement = MEASUREMENTS[self.rng.below(MEASUREMENTS.len())];
            match self.rng.below(20) {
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
                17 => add_owners_files(&self.path("data")),
                _ => {
                    self.start().unwrap();
                    assert_eq!(self.engine().corrupt_files(), None);
                    assert_eq!(self.read_all(), self.points);
                }
            }
        }
    }

    fn make_archive(&mut self) {
        let mut archive = Archive {
            trees: Vec::new(),
            acknowledged: self.points.clone(),
            in_wal: Points::new(),
            last_step: 0,
            history: self.history,
        };
        let mut names = DIRECTORIES.to_vec();
        while !names.is_empty() {
            let name = names.remove(self.rng.below(names.len()));
            archive.trees.push((name, read_tree(&self.path(name))));
            archive.last_step = self.step;
            if name == "wal" {
                let unflushed = self.logged.range(self.engine().positions().flushed + 1..);
                archive.in_wal = unflushed.flat_map(|(_, points)| points.clone()).collect();
            }
            self.work(4);
        }
        self.archives.push(archive);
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
                recover(&self.config()).unwrap();
                Outcome::RebuiltForMissingFiles
            }
            Err(error) => self.follow_error(&error),
        };

        self.start().unwrap();
        assert_eq!(self.engine().corrupt_files(), None);
        assert_eq!(self.engine().corrupt_wal_copy(), None);
        outcome
    }

    fn follow_error(&self, error: &StorageError) -> Outcome {
        assert!(
            error.to_string().contains("recover --from files"),
            "{error}"
        );
        if let Err(refusal) = recover(&self.config()) {
            assert!(
                refusal.to_string().contains("--force"),
                "{error}, then {refusal}"
            );
            recover_without_files(&self.config()).unwrap();
        }

        match error {
            StorageError::MixedStore { .. } => Outcome::RebuiltFromMixture,
            _ => Outcome::RebuiltAfterRefusal,
        }
    }

    fn go_back(&mut self) -> Outcome {
        self.kill();
        let archive = self.archives.remove(self.rng.below(self.archives.len()));
        let is_unpacked_over = self.rng.below(2) == 0;
        for (name, tree) in &archive.trees {
            if !is_unpacked_over {
                fs::remove_dir_all(self.path(name)).unwrap();
            }
            unpack(tree, &self.path(name));
        }
        self.has_mixed_histories |= is_unpacked_over && archive.history != self.history;

        let in_files = points_in_files(&self.path("data"), &ALL_FILES);
        let mut on_disk = archive.in_wal.clone();
        add_points(&mut on_disk, in_files.clone());
        let recoverable = those_in(&archive.acknowledged, &on_disk);

        let outcome = self.follow_advice(&recoverable);
        let points = self.read_all();
        self.assert_has(&points, &recoverable, "the advice loses a point");
        if outcome == Outcome::RebuiltFromMixture {
            self.assert_has(
                &points,
                &those_in(&self.points, &in_files),
                "a later point is lost",
            );
        }
        if outcome == Outcome::Started {
            self.assert_has(
                &points,
                &archive.acknowledged,
                "a healthy node lacks a point",
            );
            self.assert_no_hole(&points, archive.last_step);
        }

        self.points = points;
        self.logged.clear();
        self.history += 1;
        outcome
    }

    /// A node that has a point from after its archive must also have those in between.
    fn assert_no_hole(&self, points: &Points, archived_step: i64) {
        let newest = points.values().copied().max().unwrap_or(0);
        let mut in_between = self.points.clone();
        in_between.retain(|_, value| (archived_step + 1..=newest).contains(value));
        self.assert_has(points, &in_between, "a healthy node has a hole");
    }
}

#[test]
fn habits_of_an_owner_cost_no_file_and_no_point_that_a_copy_has() {
    let mut outcomes: BTreeMap<Outcome, usize> = BTreeMap::new();
    let all_seeds = seeds("HABIT_SEEDS", 6);
    for seed in all_seeds.clone() {
        eprintln!("TEST_SEED={seed}");
        let mut owner = Owner::new(seed);
        for _ in 0..ROUNDS {
            for _ in 0..2 {
                owner.work(10);
                owner.make_archive();
            }
            owner.work(10);
            *outcomes.entry(owner.go_back()).or_default() += 1;
        }
    }

    eprintln!("{outcomes:?}");
    assert!(
        outcomes.len() == 4 || all_seeds.count() == 1,
        "{outcomes:?}"
    );
}
