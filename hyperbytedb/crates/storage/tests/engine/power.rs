//! Simulates a power loss before the N-th durable effect, for every N of a scenario. Any part of the unsynced data may
//! be lost, file by file and name by name. Acknowledged writes must survive.
//!
//! `TEST_SEED` repeats one random loss, and `POWER_LOSSES` sets the number of losses tried at each effect.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use storage::faults::{FaultInjector, Synced};
use storage::{Engine, EngineConfig, Environment, Result};
use test_support::random::{Random, seed_or};
use test_support::setting::number;

use crate::changes::Changes;
use crate::common::hand_clock;
use crate::crash::{both, check, scenario};

/// A disk that tracks its durable data and stops after a number of effects.
struct Disk(Mutex<Durable>);

#[derive(Default)]
struct Durable {
    effects_left: i64,
    /// The inodes with synced contents.
    files: BTreeSet<u64>,
    /// The names in directories at their last sync, with their inodes.
    names: BTreeMap<PathBuf, BTreeMap<PathBuf, u64>>,
    /// The lengths of RocksDB's own logs at the last sync of their database. RocksDB syncs its other files by itself.
    logs: BTreeMap<PathBuf, u64>,
}

impl FaultInjector for Disk {
    fn before(&self, effect: &'static str) -> io::Result<()> {
        let mut durable = self.0.lock();
        durable.effects_left -= 1;
        if durable.effects_left < 0 {
            return Err(io::Error::other(format!("stopped before a {effect}")));
        }
        Ok(())
    }

    fn synced(&self, what: Synced<'_>) {
        let mut durable = self.0.lock();
        match what {
            Synced::File(path) => {
                durable.files.insert(fs::metadata(path).unwrap().ino());
            }
            Synced::Directory(path) => {
                let names = entries(path).into_iter();
                let names = names.map(|path| (path.clone(), inode(&path))).collect();
                durable.names.insert(path.to_path_buf(), names);
            }
            Synced::Database(path) => {
                for log in logs(path) {
                    let length = fs::metadata(&log).map_or(0, |metadata| metadata.len());
                    durable.logs.insert(log, length);
                }
            }
        }
    }
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

fn inode(path: &Path) -> u64 {
    // An inode of a removed file matches no other.
    fs::symlink_metadata(path).map_or(0, |metadata| metadata.ino())
}

fn logs(database: &Path) -> Vec<PathBuf> {
    let mut logs = entries(database);
    logs.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    logs
}

/// A length between the two, often equal to one of them.
fn surviving_length(dice: &mut Random, durable: u64, written: u64) -> u64 {
    match dice.below(3) {
        0 => durable,
        1 => written,
        _ => dice.between(durable, written),
    }
}

impl Durable {
    /// Removes data that is not durable from the disk, completely or in part.
    fn lose(&self, config: &EngineConfig, dice: &mut Random) {
        self.lose_names(&config.data_dir, dice);
        for database in [&config.wal_dir, &config.meta_dir] {
            for log in logs(database) {
                let written = fs::metadata(&log).unwrap().len();
                let durable = self.logs.get(&log).copied().unwrap_or(0);
                cut(&log, surviving_length(dice, durable.min(written), written));
            }
        }
    }

    fn lose_names(&self, directory: &Path, dice: &mut Random) {
        let synced = self.names.get(directory);
        for path in entries(directory) {
            let is_durable = synced.is_some_and(|names| names.get(&path) == Some(&inode(&path)));
            if !is_durable && dice.below(2) == 0 {
                match path.is_dir() {
                    true => fs::remove_dir_all(&path).unwrap(),
                    false => fs::remove_file(&path).unwrap(),
                }
            } else if path.is_dir() {
                self.lose_names(&path, dice);
            } else if !self.files.contains(&inode(&path)) {
                let written = fs::metadata(&path).unwrap().len();
                cut(&path, surviving_length(dice, 0, written));
            }
        }
    }
}

fn cut(path: &Path, length: u64) {
    let file = OpenOptions::new().write(true).open(path).unwrap();
    file.set_len(length).unwrap();
}

fn config(directory: &Path) -> EngineConfig {
    // The engine reports paths without symbolic links.
    let directory = directory.canonicalize().unwrap();
    let mut config = EngineConfig::in_directory(&directory);
    config.flush_age = Duration::from_secs(3600);
    config
}

fn open(directory: &Path, effects: i64) -> (Result<Engine>, Arc<Disk>) {
    let disk = Arc::new(Disk(Mutex::new(Durable {
        effects_left: effects,
        ..Durable::default()
    })));
    let environment = Environment {
        clock: hand_clock(1_700_000_000_000_000_000),
        faults: disk.clone(),
        ..Environment::default()
    };
    (Engine::open_with(config(directory), environment), disk)
}

#[test]
fn a_power_loss_before_any_effect_loses_nothing_acknowledged() {
    let first = seed_or(1);
    for seed in first..first + number("POWER_LOSSES", 2) {
        let mut after = 0;
        while !survives(after, seed) {
            after += 1;
        }
        assert!(after > 40, "the scenario has only {after} effects");
    }
}

/// Runs the scenario up to a number of effects and cuts the power; returns true if the scenario was completed.
fn survives(after: i64, seed: u64) -> bool {
    eprintln!("TEST_SEED={seed}, {after} effects");
    let directory = tempfile::tempdir().unwrap();
    let mut expected = both();
    let (engine, disk) = open(directory.path(), after);
    if let Ok(engine) = engine {
        scenario(&engine, &mut expected);
        drop(engine);
    }
    let mut dice = Random::new(seed.wrapping_mul(1_000_003) + after as u64);
    let complete = disk.0.lock().effects_left > 0;
    disk.0.lock().lose(&config(directory.path()), &mut dice);
    for _ in 0..2 {
        let (engine, _) = open(directory.path(), i64::MAX);
        let engine = engine.unwrap();
        engine.create_database("db", None).unwrap();
        check(&expected, &engine, after);
        expected[0].write(&engine, 9);
        engine.flush().unwrap();
        check(&expected, &engine, after);
    }
    complete
}
