//! Starts with a corrupt WAL: all readable entries are kept, and the loss of others is reported.

use std::fs;
use std::path::{Path, PathBuf};

use storage::backup::{CatalogState, WalState, recover};
use storage::{Engine, EngineConfig, ReplicationConfig};
use test_support::random::{SeededRng, seeds_from_env};

use crate::catalog_corruption::rocksdb_files;
use crate::common::{batch, float, list_files_recursively, open, visible_values, write};
use crate::trees::{copy_running, copy_tree};

const POINTS: i64 = 1_000;

/// A node that was killed with points in its WAL, each from a separate write.
fn create_killed_node(directory: &Path) {
    let engine = open(directory, |_| {});
    for time in 0..POINTS {
        write(
            &engine,
            batch("m", &[("a", time, &[("v", float(time as f64))])]),
        );
    }
    let crash_image = tempfile::tempdir().unwrap();
    copy_running(&engine, directory, crash_image.path());
    drop(engine);
    fs::remove_dir_all(directory).unwrap();
    fs::rename(crash_image.path(), directory).unwrap();
}

fn largest_wal_file(directory: &Path, name_part: &str) -> PathBuf {
    list_files_recursively(&directory.join("wal"))
        .into_iter()
        .filter(|file| {
            file.file_name()
                .unwrap()
                .to_string_lossy()
                .contains(name_part)
        })
        .max_by_key(|file| fs::metadata(file).unwrap().len())
        .unwrap()
}

fn flip_middle_bit(file: &Path) {
    let mut bytes = fs::read(file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(file, bytes).unwrap();
}

/// Corrupts the middle of a file, like a bad sector.
fn corrupt_sector(directory: &Path) {
    let wal_file = largest_wal_file(directory, ".log");
    let mut bytes = fs::read(&wal_file).unwrap();
    let middle = bytes.len() / 2 / 4096 * 4096;
    bytes[middle..middle + 512].fill(0);
    fs::write(wal_file, bytes).unwrap();
}

#[test]
fn bad_wal_sector_loses_only_its_block_and_is_reported() {
    let directory = tempfile::tempdir().unwrap();
    let node_dir = directory.path().join("node");
    create_killed_node(&node_dir);
    corrupt_sector(&node_dir);
    let engine = open(&node_dir, |_| {});
    let point_count = visible_values(&engine, "m").len() as u64;
    let lost = engine.status().wal_entries_lost;
    assert!(lost > 0 && lost < 400, "{lost} entries are lost");
    assert_eq!(point_count + lost, POINTS as u64);
    let copy = engine.corrupt_wal_copy().unwrap();
    drop(engine);
    // The corruption is reported until an operator removes the copy.
    let engine = open(&node_dir, |_| {});
    assert_eq!(engine.corrupt_wal_copy(), Some(copy.clone()));
    fs::remove_file(copy).unwrap();
    assert_eq!(engine.corrupt_wal_copy(), None);
    assert_eq!(visible_values(&engine, "m").len() as u64, point_count);
}

/// Corrupts a WAL file in a random way, and returns a description. The last entries are left intact, because their loss
/// cannot be told apart from a power loss during unacknowledged writes.
fn corrupt_randomly(rng: &mut SeededRng, directory: &Path) -> String {
    const SECTOR: usize = 512;
    let files = rocksdb_files(&directory.join("wal"));
    let file = &files[rng.below(files.len())];
    let mut bytes = fs::read(file).unwrap();
    let offset = rng.below(bytes.len().saturating_sub(2 * SECTOR));
    let end = bytes.len().min(offset + SECTOR);
    let description = match rng.below(4) {
        0 | 1 => {
            bytes[offset] ^= 1 << rng.below(8);
            "a bit"
        }
        2 => {
            bytes[offset..end].fill(0);
            "zeros"
        }
        _ => {
            bytes[offset..end].fill_with(|| rng.below(256) as u8);
            "noise"
        }
    };
    fs::write(file, bytes).unwrap();
    format!("{description} at {offset} of {}", file.display())
}

#[test]
fn wal_corruption_never_loses_points_silently() {
    let directory = tempfile::tempdir().unwrap();
    let node_dir = directory.path().join("node");
    create_killed_node(&node_dir);
    for seed in seeds_from_env("DAMAGE_SEEDS", 40) {
        let sandbox = tempfile::tempdir().unwrap();
        copy_tree(&node_dir, sandbox.path());
        let description = corrupt_randomly(&mut SeededRng::new(seed), sandbox.path());
        let description = format!("TEST_SEED={seed}: {description}");
        match Engine::open(EngineConfig::in_directory(sandbox.path())) {
            Err(error) => {
                let message = error.to_string();
                assert!(
                    message.contains("recover --from files"),
                    "{description}: {message}"
                );
                let report = recover(&EngineConfig::in_directory(sandbox.path())).unwrap();
                assert_eq!(report.old_catalog, CatalogState::Intact, "{description}");
                let point_count = visible_values(&open(sandbox.path(), |_| {}), "m").len() as i64;
                assert_eq!(point_count, POINTS, "{description}");
            }
            Ok(engine) => {
                let is_reported = engine.corrupt_wal_copy().is_some();
                let point_count = visible_values(&engine, "m").len() as i64;
                assert!(
                    point_count == POINTS || is_reported,
                    "{description}: {point_count} points"
                );
            }
        }
    }
}

#[test]
fn corrupt_wal_triggers_initial_sync_in_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let node_dir = directory.path().join("node");
    create_killed_node(&node_dir);
    corrupt_sector(&node_dir);
    let config = EngineConfig {
        replication: Some(ReplicationConfig::default()),
        ..EngineConfig::in_directory(&node_dir)
    };
    // The corruption must be detected even if a command such as `recover` opens the WAL before the engine does.
    recover(&config).unwrap_err();
    let engine = Engine::open(config).unwrap();
    assert!(engine.is_syncing());
    assert_eq!(engine.corrupt_wal_copy(), None);
    let files = list_files_recursively(&node_dir.join("wal")).into_iter();
    let copies = files.filter(|file| file.to_string_lossy().ends_with(".damaged"));
    assert_eq!(copies.count(), 0);
}

#[test]
fn torn_final_write_is_not_corruption() {
    let directory = tempfile::tempdir().unwrap();
    let node_dir = directory.path().join("node");
    create_killed_node(&node_dir);
    let wal_file = largest_wal_file(&node_dir, ".log");
    let bytes = fs::metadata(&wal_file).unwrap().len();
    fs::File::options()
        .write(true)
        .open(wal_file)
        .unwrap()
        .set_len(bytes - 5)
        .unwrap();
    let engine = open(&node_dir, |_| {});
    assert_eq!(engine.corrupt_wal_copy(), None);
    assert_eq!(engine.status().wal_entries_lost, 0);
    assert_eq!(visible_values(&engine, "m").len() as i64, POINTS - 1);
}

#[test]
fn rebuild_loses_only_the_corrupt_block_of_a_table_file_and_reports_it() {
    let directory = tempfile::tempdir().unwrap();
    let node_dir = directory.path().join("node");
    create_killed_node(&node_dir);
    // A start moves the entries from the log into a table file.
    drop(open(&node_dir, |_| {}));
    flip_middle_bit(&largest_wal_file(&node_dir, ".sst"));
    let config = EngineConfig::in_directory(&node_dir);
    assert!(Engine::open(config.clone()).is_err());

    let report = recover(&config).unwrap();
    assert_eq!(report.old_wal, WalState::Unreadable);
    assert_eq!(report.old_catalog, CatalogState::Intact);
    let lost = report.holes.into_iter().flatten().count();
    assert!((1..100).contains(&lost), "{lost} entries are lost");
    let point_count = visible_values(&open(&node_dir, |_| {}), "m").len();
    assert_eq!(point_count + lost, POINTS as usize);
}

#[test]
fn failed_starts_keep_one_copy_of_a_corrupt_list_of_files() {
    let directory = tempfile::tempdir().unwrap();
    write(
        &open(directory.path(), |_| {}),
        batch("m", &[("a", 1, &[("v", float(1.0))])]),
    );
    flip_middle_bit(&largest_wal_file(directory.path(), "MANIFEST"));

    for _ in 0..3 {
        assert!(Engine::open(EngineConfig::in_directory(directory.path())).is_err());
    }
    let mut copies = list_files_recursively(&directory.path().join("wal"));
    copies.retain(|file| file.to_string_lossy().ends_with(".damaged"));
    assert_eq!(copies.len(), 1, "{copies:?}");
}
