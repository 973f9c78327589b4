//! Starts with a corrupt WAL: all readable entries are kept, and the loss of others is reported.

use std::fs;
use std::path::{Path, PathBuf};

use storage::{Engine, EngineConfig, FeedConfig};
use test_support::random::{Random, seeds};

use crate::catalog_damage::records;
use crate::common::{batch, copy, files_below, float, open, seen, write};

const POINTS: i64 = 1_000;

/// A node that was killed with points in its WAL, each from a separate write.
fn killed(directory: &Path) {
    let engine = open(directory, |_| {});
    for time in 0..POINTS {
        write(
            &engine,
            batch("m", &[("a", time, &[("v", float(time as f64))])]),
        );
    }
    let killed = tempfile::tempdir().unwrap();
    copy(directory, killed.path());
    drop(engine);
    fs::remove_dir_all(directory).unwrap();
    fs::rename(killed.path(), directory).unwrap();
}

fn log_file(directory: &Path) -> PathBuf {
    let files = files_below(&directory.join("wal")).into_iter();
    let logs = files.filter(|file| file.extension().is_some_and(|ending| ending == "log"));
    logs.max_by_key(|file| fs::metadata(file).unwrap().len())
        .unwrap()
}

/// Corrupts the middle of a file, like a bad sector.
fn damage(directory: &Path) {
    let log = log_file(directory);
    let mut bytes = fs::read(&log).unwrap();
    let middle = bytes.len() / 2 / 4096 * 4096;
    bytes[middle..middle + 512].fill(0);
    fs::write(log, bytes).unwrap();
}

#[test]
fn a_bad_sector_of_the_log_costs_what_was_in_its_block_and_is_told() {
    let directory = tempfile::tempdir().unwrap();
    let home = directory.path().join("node");
    killed(&home);
    damage(&home);
    let engine = open(&home, |_| {});
    let found = seen(&engine, "m").len() as u64;
    let lost = engine.status().log_entries_lost;
    assert!(lost > 0 && lost < 400, "{lost} entries are lost");
    assert_eq!(found + lost, POINTS as u64);
    let copy = engine.damaged_log().unwrap();
    drop(engine);
    // The report stays until somebody has handled it.
    let engine = open(&home, |_| {});
    assert_eq!(engine.damaged_log(), Some(copy.clone()));
    fs::remove_file(copy).unwrap();
    assert_eq!(engine.damaged_log(), None);
    assert_eq!(seen(&engine, "m").len() as u64, found);
}

/// Corrupts a file of the WAL in a random way, and returns a description. The last entries stay, since a WAL without
/// them looks the same as after a power loss before they were acknowledged.
fn damage_somewhere(dice: &mut Random, directory: &Path) -> String {
    const SECTOR: usize = 512;
    let files = records(&directory.join("wal"));
    let file = &files[dice.below(files.len())];
    let mut bytes = fs::read(file).unwrap();
    let at = dice.below(bytes.len().saturating_sub(2 * SECTOR));
    let end = bytes.len().min(at + SECTOR);
    let what = match dice.below(4) {
        0 | 1 => {
            bytes[at] ^= 1 << dice.below(8);
            "a bit"
        }
        2 => {
            bytes[at..end].fill(0);
            "zeros"
        }
        _ => {
            bytes[at..end].fill_with(|| dice.below(256) as u8);
            "noise"
        }
    };
    fs::write(file, bytes).unwrap();
    format!("{what} at {at} of {}", file.display())
}

#[test]
fn whatever_is_damaged_no_point_is_missing_unless_it_is_told() {
    let directory = tempfile::tempdir().unwrap();
    let home = directory.path().join("node");
    killed(&home);
    for seed in seeds("DAMAGE_SEEDS", 40) {
        let tried = tempfile::tempdir().unwrap();
        copy(&home, tried.path());
        let what = damage_somewhere(&mut Random::new(seed), tried.path());
        let what = format!("TEST_SEED={seed}: {what}");
        match Engine::open(EngineConfig::in_directory(tried.path())) {
            Err(refused) => {
                let text = refused.to_string();
                assert!(text.contains("Move that directory away"), "{what}: {text}");
                fs::rename(tried.path().join("wal"), tried.path().join("away")).unwrap();
                assert_eq!(seen(&open(tried.path(), |_| {}), "m").len(), 0);
            }
            Ok(engine) => {
                let is_told = engine.damaged_log().is_some();
                let found = seen(&engine, "m").len() as i64;
                assert!(found == POINTS || is_told, "{what}: {found} points");
            }
        }
    }
}

#[test]
fn a_node_of_a_cluster_has_itself_filled_by_others() {
    let directory = tempfile::tempdir().unwrap();
    let home = directory.path().join("node");
    killed(&home);
    damage(&home);
    let config = EngineConfig {
        feed: Some(FeedConfig::default()),
        ..EngineConfig::in_directory(&home)
    };
    // A command opens the WAL before the engine does.
    storage::backup::recover(&config).unwrap_err();
    let engine = Engine::open(config).unwrap();
    assert!(engine.is_syncing());
    assert_eq!(engine.damaged_log(), None);
    let files = files_below(&home.join("wal")).into_iter();
    let copies = files.filter(|file| file.to_string_lossy().ends_with(".damaged"));
    assert_eq!(copies.count(), 0);
}

#[test]
fn a_write_that_a_kill_broke_off_is_no_damage() {
    let directory = tempfile::tempdir().unwrap();
    let home = directory.path().join("node");
    killed(&home);
    let log = log_file(&home);
    let bytes = fs::metadata(&log).unwrap().len();
    fs::File::options()
        .write(true)
        .open(log)
        .unwrap()
        .set_len(bytes - 5)
        .unwrap();
    let engine = open(&home, |_| {});
    assert_eq!(engine.damaged_log(), None);
    assert_eq!(engine.status().log_entries_lost, 0);
    assert_eq!(seen(&engine, "m").len() as i64, POINTS - 1);
}
