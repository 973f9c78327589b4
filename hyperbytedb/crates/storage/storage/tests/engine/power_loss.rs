//! Simulates a power loss before the N-th durable effect (disk operation) of a scenario, for every N. Unsynced file
//! contents and directory entries may each be lost independently. Acknowledged writes must survive.
//!
//! `TEST_SEED` reproduces one random loss, and `POWER_LOSSES` sets the number of losses tried at each effect.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use storage::faults::{FaultInjector, SyncTarget};
use storage::{Engine, EngineConfig, Environment, Result};
use test_support::random::{SeededRng, seed_or};
use test_support::setting::env_number;

use crate::change_helpers::ApplyChanges;
use crate::common::manual_clock;
use crate::crash::{check_expectations, empty_expectations, run_scenario};

/// A disk that tracks which data is durable, and fails after a given number of operations.
struct SimulatedDisk(Mutex<DurableState>);

#[derive(Default)]
struct DurableState {
    effects_left: i64,
    /// The inodes with synced contents.
    files: BTreeSet<u64>,
    /// The entries of each directory at its last sync, with their inodes.
    names: BTreeMap<PathBuf, BTreeMap<PathBuf, u64>>,
    /// The lengths of RocksDB's own logs at the last sync of their database. RocksDB syncs its other files by itself.
    logs: BTreeMap<PathBuf, u64>,
}

impl FaultInjector for SimulatedDisk {
    fn before(&self, effect: &'static str) -> io::Result<()> {
        let mut durable = self.0.lock();
        durable.effects_left -= 1;
        if durable.effects_left < 0 {
            return Err(io::Error::other(format!("stopped before a {effect}")));
        }
        Ok(())
    }

    fn synced(&self, target: SyncTarget<'_>) {
        let mut durable = self.0.lock();
        match target {
            SyncTarget::File(path) => {
                durable.files.insert(fs::metadata(path).unwrap().ino());
            }
            SyncTarget::Directory(path) => {
                let names = entries(path).into_iter();
                let names = names.map(|path| (path.clone(), inode(&path))).collect();
                durable.names.insert(path.to_path_buf(), names);
            }
            SyncTarget::Database(path) => {
                for log in rocksdb_logs(path) {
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
    // A removed file gets inode 0, which matches no other.
    fs::symlink_metadata(path).map_or(0, |metadata| metadata.ino())
}

fn rocksdb_logs(database: &Path) -> Vec<PathBuf> {
    let mut logs = entries(database);
    logs.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    logs
}

/// A random length between `durable` and `written`, often equal to one of them.
fn surviving_length(rng: &mut SeededRng, durable: u64, written: u64) -> u64 {
    match rng.below(3) {
        0 => durable,
        1 => written,
        _ => rng.between(durable, written),
    }
}

impl DurableState {
    /// Removes data that is not durable from the disk, completely or in part.
    fn lose_unsynced(&self, config: &EngineConfig, rng: &mut SeededRng) {
        self.lose_unsynced_entries(&config.data_dir, rng);
        for database in [&config.wal_dir, &config.meta_dir] {
            for log in rocksdb_logs(database) {
                let written = fs::metadata(&log).unwrap().len();
                let durable = self.logs.get(&log).copied().unwrap_or(0);
                truncate(&log, surviving_length(rng, durable.min(written), written));
            }
        }
    }

    fn lose_unsynced_entries(&self, directory: &Path, rng: &mut SeededRng) {
        let synced = self.names.get(directory);
        for path in entries(directory) {
            let is_durable = synced.is_some_and(|names| names.get(&path) == Some(&inode(&path)));
            if !is_durable && rng.below(2) == 0 {
                if path.is_dir() {
                    fs::remove_dir_all(&path).unwrap();
                } else {
                    fs::remove_file(&path).unwrap();
                }
            } else if path.is_dir() {
                self.lose_unsynced_entries(&path, rng);
            } else if !self.files.contains(&inode(&path)) {
                let written = fs::metadata(&path).unwrap().len();
                truncate(&path, surviving_length(rng, 0, written));
            }
        }
    }
}

fn truncate(path: &Path, length: u64) {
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

fn open(directory: &Path, effects: i64) -> (Result<Engine>, Arc<SimulatedDisk>) {
    let disk = Arc::new(SimulatedDisk(Mutex::new(DurableState {
        effects_left: effects,
        ..DurableState::default()
    })));
    let environment = Environment {
        clock: manual_clock(1_700_000_000_000_000_000),
        faults: disk.clone(),
        ..Environment::default()
    };
    (Engine::open_with(config(directory), environment), disk)
}

#[test]
fn power_loss_at_any_step_loses_no_acknowledged_write() {
    let first = seed_or(1);
    for seed in first..first + env_number("POWER_LOSSES", 1) {
        let mut effect_count = 0;
        while !run_with_power_loss(effect_count, seed) {
            effect_count += 1;
        }
        assert!(
            effect_count > 40,
            "the scenario has only {effect_count} effects"
        );
    }
}

/// Runs the scenario and cuts the power after `effect_count` disk operations. Returns true if the scenario finished.
fn run_with_power_loss(effect_count: i64, seed: u64) -> bool {
    eprintln!("TEST_SEED={seed}, {effect_count} effects");
    let directory = tempfile::tempdir().unwrap();
    let mut expected = empty_expectations();
    let (engine, disk) = open(directory.path(), effect_count);
    if let Ok(engine) = engine {
        run_scenario(&engine, &mut expected);
        drop(engine);
    }
    let mut rng = SeededRng::new(seed.wrapping_mul(1_000_003) + effect_count as u64);
    let is_complete = disk.0.lock().effects_left > 0;
    disk.0
        .lock()
        .lose_unsynced(&config(directory.path()), &mut rng);
    for _ in 0..2 {
        let (engine, _) = open(directory.path(), i64::MAX);
        let engine = engine.unwrap();
        engine.create_database("db", None).unwrap();
        check_expectations(&expected, &engine, effect_count);
        expected[0].write(&engine, 9);
        engine.flush().unwrap();
        check_expectations(&expected, &engine, effect_count);
    }
    is_complete
}
