//! Starts with a corrupt WAL: all readable entries are kept, and the loss of others is reported.

use std::fs;
use std::path::{Path, PathBuf};

use storage::{Engine, EngineConfig, ReplicationConfig};
use test_support::random::{SeededRng, seeds};

use crate::catalog_corruption::rocksdb_files;
use crate::common::{batch, copy_tree, float, list_files_recursively, open, visible_values, write};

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
    copy_tree(directory, crash_image.path());
    drop(engine);
    fs::remove_dir_all(directory).unwrap();
    fs::rename(crash_image.path(), directory).unwrap();
}

fn largest_wal_file(directory: &Path) -> PathBuf {
    let files = list_files_recursively(&directory.join("wal")).into_iter();
    let logs = files.filter(|file| file.extension().is_some_and(|extension| extension == "log"));
    logs.max_by_key(|file| fs::metadata(file).unwrap().len())
        .unwrap()
}

/// Corrupts the middle of a file, like a bad sector.
fn corrupt_sector(directory: &Path) {
    let wal_file = largest_wal_file(directory);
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
    for seed in seeds("DAMAGE_SEEDS", 40) {
        let sandbox = tempfile::tempdir().unwrap();
        copy_tree(&node_dir, sandbox.path());
        let description = corrupt_randomly(&mut SeededRng::new(seed), sandbox.path());
        let description = format!("TEST_SEED={seed}: {description}");
        match Engine::open(EngineConfig::in_directory(sandbox.path())) {
            Err(error) => {
                let message = error.to_string();
                assert!(
                    message.contains("Move that directory away"),
                    "{description}: {message}"
                );
                fs::rename(sandbox.path().join("wal"), sandbox.path().join("away")).unwrap();
                assert_eq!(visible_values(&open(sandbox.path(), |_| {}), "m").len(), 0);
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
    storage::backup::recover(&config).unwrap_err();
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
    let wal_file = largest_wal_file(&node_dir);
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
