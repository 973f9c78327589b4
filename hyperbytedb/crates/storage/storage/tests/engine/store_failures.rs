//! An error that passes: the engine keeps what is on disk as it is, and is whole again once it has been reopened.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use storage::faults::FaultInjector;
use storage::{BALLAST_FILE, Engine, EngineConfig, Environment, StorageError, WriteOrigin};
use test_support::random::{SeededRng, seeds};
use test_support::wait;

use crate::change_helpers::ApplyChanges;
use crate::common::{
    Value, batch, list_files_recursively, manual_clock, visible_values, write_from,
};
use crate::crash::{
    check_disk_matches_catalog, check_expectations, empty_expectations, run_scenario,
};

/// Fails one disk operation after a countdown, and allows all others.
struct PassingFault {
    countdown: AtomicI64,
    /// Only writes to RocksDB count, and the one that fails has taken effect.
    reaches_disk: AtomicBool,
}

impl PassingFault {
    fn arm(&self, countdown: i64, reaches_disk: bool) {
        self.reaches_disk.store(reaches_disk, Ordering::SeqCst);
        self.countdown.store(countdown, Ordering::SeqCst);
    }

    fn count(&self, has_reached_disk: bool) -> io::Result<()> {
        let is_counted = self.reaches_disk.load(Ordering::SeqCst) == has_reached_disk;
        if is_counted && self.countdown.fetch_sub(1, Ordering::SeqCst) == 0 {
            return Err(io::Error::other("a passing fault"));
        }
        Ok(())
    }
}

impl FaultInjector for PassingFault {
    fn before(&self, _effect: &'static str) -> io::Result<()> {
        self.count(false)
    }

    fn after(&self, _effect: &'static str) -> io::Result<()> {
        self.count(true)
    }
}

fn open(directory: &Path) -> (Engine, Arc<PassingFault>) {
    let mut config = EngineConfig::in_directory(directory);
    config.flush_age = Duration::from_secs(3600);
    let fault = Arc::new(PassingFault {
        countdown: AtomicI64::new(-1),
        reaches_disk: AtomicBool::new(false),
    });
    let environment = Environment {
        clock: manual_clock(1_700_000_000_000_000_000),
        faults: fault.clone(),
        ..Environment::default()
    };

    let engine = Engine::open_with(config, environment).unwrap();
    engine.create_database("db", None).unwrap();
    (engine, fault)
}

fn write_point(engine: &Engine, time: i64) -> storage::Result<()> {
    let points = batch("m", &[("a", time, &[("v", Value::Int(time))])]);
    write_from(engine, points, WriteOrigin::Local).map(drop)
}

fn file_count(directory: &Path) -> usize {
    list_files_recursively(&directory.join("data")).len()
}

#[test]
fn passing_fault_at_a_random_step_loses_nothing_and_leaves_no_file() {
    let mut store_failures = 0;
    let all_seeds = seeds(16);
    for seed in all_seeds.clone() {
        let directory = tempfile::tempdir().unwrap();
        let (engine, fault) = open(directory.path());
        let reaches_disk = seed % 2 == 0;
        let steps = if reaches_disk { 35 } else { 110 };
        fault.arm(SeededRng::new(seed).below(steps) as i64, reaches_disk);

        let mut expected = empty_expectations();
        run_scenario(&engine, &mut expected);
        fault.arm(-1, false);
        check_expectations(&expected, &engine, seed as i64);
        store_failures += u64::from(engine.store_failure().is_some());
        engine.test_write().unwrap();
        drop(engine);

        let (engine, _) = open(directory.path());
        expected[0].write(&engine, 9);
        engine.flush().unwrap();
        engine.compact(None).unwrap();
        check_expectations(&expected, &engine, seed as i64);
        check_disk_matches_catalog(&engine, directory.path());
    }
    assert!(store_failures >= all_seeds.count() as u64 / 4);
}

#[test]
fn write_after_a_failed_one_is_refused_until_the_engine_is_reopened() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, fault) = open(directory.path());
    write_point(&engine, 1).unwrap();
    assert!(engine.store_failure().is_none());

    fault.arm(0, true);
    write_point(&engine, 2).unwrap_err();
    let refusal = write_point(&engine, 3).unwrap_err();
    assert!(matches!(refusal, StorageError::StoreFailed { .. }));
    assert!(engine.status().store_failed);
    assert_eq!(visible_values(&engine, "m").len(), 1);
    drop(engine);

    // The second write was on disk after all.
    let (engine, _) = open(directory.path());
    write_point(&engine, 3).unwrap();
    assert_eq!(visible_values(&engine, "m").len(), 3);
}

#[test]
fn flush_whose_failed_commit_is_on_disk_keeps_its_file_and_writes_no_other() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, fault) = open(directory.path());
    write_point(&engine, 1).unwrap();

    fault.arm(0, true);
    for _ in 0..3 {
        engine.flush().unwrap_err();
        assert_eq!(file_count(directory.path()), 1);
    }
    drop(engine);

    let (engine, _) = open(directory.path());
    assert_eq!(engine.unflushed_bytes(), 0);
    assert_eq!(visible_values(&engine, "m").len(), 1);
}

#[test]
fn compaction_whose_failed_commit_is_on_disk_removes_no_file_until_the_next_start() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, fault) = open(directory.path());
    for time in 1..=3 {
        write_point(&engine, time).unwrap();
        engine.flush().unwrap();
    }

    fault.arm(0, true);
    engine.compact(None).unwrap_err();
    engine.compact(None).unwrap_err();
    engine.expire().unwrap_err();
    assert_eq!(file_count(directory.path()), 4);
    drop(engine);

    let (engine, _) = open(directory.path());
    wait::until_true("the inputs are gone", || file_count(directory.path()) == 1);
    assert_eq!(visible_values(&engine, "m").len(), 3);
}

#[test]
fn flush_that_cannot_write_a_file_is_repeated_soon_and_stops_no_write() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, fault) = open(directory.path());
    write_point(&engine, 1).unwrap();

    fault.arm(0, false);
    engine.flush().unwrap_err();
    write_point(&engine, 2).unwrap();

    wait::until_true("the flush is repeated", || engine.flush_error().is_none());
    assert!(engine.store_failure().is_none());
    assert_eq!(visible_values(&engine, "m").len(), 2);
}

#[test]
fn test_write_on_a_disk_with_room_keeps_the_ballast_and_leaves_no_file() {
    let directory = tempfile::tempdir().unwrap();
    let engine = crate::common::open(directory.path(), |config| config.ballast_bytes = 4096);
    let ballast = directory.path().join("meta").join(BALLAST_FILE);
    wait::until_true("the ballast exists", || ballast.exists());

    let before = list_files_recursively(directory.path());
    engine.test_write().unwrap();
    assert_eq!(list_files_recursively(directory.path()), before);
    assert!(!directory.path().join("wal").join(BALLAST_FILE).exists());
}
