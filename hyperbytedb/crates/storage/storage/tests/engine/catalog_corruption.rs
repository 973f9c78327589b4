//! Corrupts, truncates, swaps or rolls back a catalog. The engine must then either start with all points, or fail with
//! an error that names the command that restores them. Each case is generated from a seed.

use std::fs;
use std::path::{Path, PathBuf};

use storage::backup::recover;
use storage::{Engine, EngineConfig, StorageError, TimeSpan};
use test_support::random::{SeededRng, seeds_from_env};

use crate::common::{
    ManualClocks, VisibleValues, batch, delete, float, host_predicate, list_files_recursively,
    open, visible_values, write,
};
use crate::trees::{copy_running, copy_tree};

const DAY: i64 = 86_400_000_000_000;
const DAYS: i64 = 6;
/// The time at which `open` sets the clock.
const WRITE_TIME_SECS: u64 = 1_700_000_000;

/// What a node leaves behind after `kill -9`: its directory (one data file per day), an earlier copy of its catalog,
/// and the points that were visible.
struct KilledNode {
    directory: tempfile::TempDir,
    earlier_catalog: tempfile::TempDir,
    points: VisibleValues,
}

fn killed_node() -> KilledNode {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| {
        config.compaction.enabled = false;
    });
    let earlier_catalog = tempfile::tempdir().unwrap();
    for day in 0..DAYS {
        let fields = [("v", float(day as f64))];
        let hosts = ["a", "b", "gone"].map(|host| (host, day * DAY, &fields[..]));
        write(&engine, batch("m", &hosts));
        if day == DAYS / 2 {
            delete(&engine, "m", &host_predicate("gone"), TimeSpan::ALL).unwrap();
            copy_running(
                &engine,
                &directory.path().join("meta"),
                earlier_catalog.path(),
            );
        }
        engine.flush().unwrap();
    }
    let crash_image = tempfile::tempdir().unwrap();
    copy_running(&engine, directory.path(), crash_image.path());
    KilledNode {
        points: visible_values(&engine, "m"),
        directory: crash_image,
        earlier_catalog,
    }
}

/// The RocksDB files that hold the contents of a catalog or a WAL.
pub fn rocksdb_files(directory: &Path) -> Vec<PathBuf> {
    let is_essential = |path: &PathBuf| {
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        name.ends_with(".log")
            || name.ends_with(".sst")
            || name.starts_with("MANIFEST") && !name.contains(".old.")
            || name == "CURRENT"
    };
    list_files_recursively(directory)
        .into_iter()
        .filter(is_essential)
        .collect()
}

/// Corrupts the catalog in a random way, and returns a description.
fn corrupt_catalog(rng: &mut SeededRng, directory: &Path, earlier_catalog: &Path) -> String {
    let meta = directory.join("meta");
    let files = rocksdb_files(&meta);
    let file = &files[rng.below(files.len())];
    let mut bytes = fs::read(file).unwrap();
    let offset = rng.below(bytes.len());
    let description = match rng.below(8) {
        0..=2 if !bytes.is_empty() => {
            bytes[offset] ^= 1 << rng.below(8);
            fs::write(file, bytes).unwrap();
            format!("bit of byte {offset}")
        }
        3 => {
            bytes.truncate(offset);
            fs::write(file, bytes).unwrap();
            format!("truncated at {offset}")
        }
        4 => {
            let end = bytes.len().min(offset + 512);
            bytes[offset..end].fill(0);
            fs::write(file, bytes).unwrap();
            format!("zeros from {offset}")
        }
        5 => {
            fs::remove_file(file).unwrap();
            "removed".to_string()
        }
        6 => {
            let other = &files[rng.below(files.len())];
            let swapped = fs::read(other).unwrap();
            fs::write(other, bytes).unwrap();
            fs::write(file, swapped).unwrap();
            format!("swapped with {}", other.display())
        }
        _ => {
            fs::remove_dir_all(&meta).unwrap();
            copy_tree(earlier_catalog, &meta);
            "rolled back".to_string()
        }
    };
    format!("{}: {description}", file.display())
}

/// Starts a node in a directory. If that fails, follows the instructions of the error and starts it again.
fn start_or_recover(directory: &Path, description: &str) -> Engine {
    let config = || {
        let mut config = EngineConfig::in_directory(directory);
        config.compaction.enabled = false;
        config
    };
    let open_error = match Engine::open(config()) {
        Ok(engine) => return engine,
        Err(error) => error,
    };
    let message = open_error.to_string();
    assert!(
        message.contains("recover --from files"),
        "{description}: {message}"
    );
    let recovered = recover(&config());
    let recovered = recovered.unwrap_or_else(|error| panic!("{description}: {message}: {error}"));
    assert!(
        recovered.unreadable.is_empty(),
        "{description}: {recovered:?}"
    );
    Engine::open(config()).unwrap_or_else(|error| panic!("{description}: {message}, then {error}"))
}

#[test]
fn corrupt_catalog_loses_no_points() {
    let node = killed_node();
    assert_eq!(
        node.points.len(),
        2 * DAYS as usize + (DAYS - DAYS / 2 - 1) as usize
    );
    for seed in seeds_from_env("DAMAGE_SEEDS", 40) {
        let directory = tempfile::tempdir().unwrap();
        copy_tree(node.directory.path(), directory.path());
        let description = corrupt_catalog(
            &mut SeededRng::new(seed),
            directory.path(),
            node.earlier_catalog.path(),
        );
        let description = format!("TEST_SEED={seed}: {description}");
        let engine = start_or_recover(directory.path(), &description);
        let actual = visible_values(&engine, "m");
        let missing = node.points.keys().filter(|key| !actual.contains_key(*key));
        assert_eq!(missing.count(), 0, "{description}");
    }
}

/// The end offsets of all records in a RocksDB log. Each has a 7-byte header that includes its 2-byte length.
fn record_ends(log: &[u8]) -> Vec<usize> {
    let (mut ends, mut offset) = (vec![0], 0);
    while let Some(header) = log.get(offset..offset + 7) {
        let length = usize::from(u16::from_le_bytes([header[4], header[5]]));
        if length == 0 {
            break;
        }
        offset += 7 + length;
        // The rest of the block is too short for another header.
        if 32_768 - offset % 32_768 < 7 {
            offset = offset.next_multiple_of(32_768);
        }
        ends.push(offset.min(log.len()));
    }
    ends
}

#[test]
fn catalog_log_truncated_at_any_record_loses_no_points() {
    let node = killed_node();
    let meta = node.directory.path().join("meta");
    let logs = rocksdb_files(&meta).into_iter();
    let logs = logs.filter(|file| file.extension().is_some_and(|extension| extension == "log"));
    let log = logs.max_by_key(|file| fs::metadata(file).unwrap().len());
    let log = log.unwrap();
    let bytes = fs::read(&log).unwrap();
    let ends = record_ends(&bytes);
    assert!(ends.len() > 2 * DAYS as usize, "{ends:?}");
    for end in ends {
        let directory = tempfile::tempdir().unwrap();
        copy_tree(node.directory.path(), directory.path());
        let truncated_log = directory.path().join("meta").join(log.file_name().unwrap());
        fs::write(truncated_log, &bytes[..end]).unwrap();
        let description = format!("truncated at {end} of {}", bytes.len());
        let actual = visible_values(&start_or_recover(directory.path(), &description), "m");
        let missing = node.points.keys().filter(|key| !actual.contains_key(*key));
        assert_eq!(missing.count(), 0, "{description}");
    }
}

#[test]
fn trailing_zeros_are_not_corruption() {
    let node = killed_node();
    for log in rocksdb_files(&node.directory.path().join("meta")) {
        if log.extension().is_some_and(|extension| extension == "log") {
            let mut bytes = fs::read(&log).unwrap();
            bytes.extend([0; 5000]);
            fs::write(&log, bytes).unwrap();
        }
    }
    let engine = Engine::open(EngineConfig::in_directory(node.directory.path())).unwrap();
    assert_eq!(visible_values(&engine, "m"), node.points);
}

#[test]
fn orphan_files_are_retained_and_recovered() {
    let node = killed_node();
    let directory = node.directory.path();
    let meta = directory.join("meta");
    // Simulate a catalog that has lost records without the WAL noticing. This could happen in earlier releases, whose
    // WAL did not store the catalog's transaction count.
    fs::remove_dir_all(&meta).unwrap();
    copy_tree(node.earlier_catalog.path(), &meta);
    fs::remove_dir_all(directory.join("wal")).unwrap();
    // The real clock is years ahead of the data and would be suspect, which suspends expiry.
    let clocks = ManualClocks::new(WRITE_TIME_SECS as i64 * 1_000_000_000);
    let config = EngineConfig::in_directory(directory);
    let engine = Engine::open_with(config, clocks.environment()).unwrap();
    let files = list_files_recursively(&directory.join("data"));
    let orphans = files
        .iter()
        .filter(|path| path.to_string_lossy().ends_with(".kept"));
    assert_eq!(orphans.count(), engine.status().orphaned_files);
    assert!(engine.status().orphaned_files > 0);
    drop(engine);
    recover(&EngineConfig::in_directory(directory)).unwrap();
    let engine = Engine::open(EngineConfig::in_directory(directory)).unwrap();
    let actual = visible_values(&engine, "m");
    assert!(node.points.keys().all(|key| actual.contains_key(key)));
}

#[test]
fn recover_rejects_healthy_catalog() {
    let node = killed_node();
    let error = recover(&EngineConfig::in_directory(node.directory.path())).unwrap_err();
    assert!(
        matches!(error, StorageError::IntactCatalog { .. }),
        "{error}"
    );
}
