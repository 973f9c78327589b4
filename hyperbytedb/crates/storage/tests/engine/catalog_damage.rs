//! Corrupts, truncates, swaps or rolls back a catalog. The engine then starts with all points, or fails to start and
//! names the command that restores them. A seed decides each case.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use storage::backup::recover;
use storage::{Engine, EngineConfig, StorageError};
use test_support::random::{Random, seeds};

use crate::common::{
    Clocks, Seen, batch, copy, delete, files_below, float, of_host, open, seen, write,
};

const DAY: i64 = 86_400_000_000_000;
const DAYS: i64 = 6;
/// The time at which `open` sets the clock.
const WRITTEN_SECS: u64 = 1_700_000_000;

/// A node with one file per day, as `kill -9` leaves it, with an earlier copy of its catalog, and its points.
struct Killed {
    now: tempfile::TempDir,
    before: tempfile::TempDir,
    points: Seen,
}

fn killed() -> Killed {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| {
        config.compaction.enabled = false;
    });
    let before = tempfile::tempdir().unwrap();
    for day in 0..DAYS {
        let fields = [("v", float(day as f64))];
        let hosts = ["a", "b", "gone"].map(|host| (host, day * DAY, &fields[..]));
        write(&engine, batch("m", &hosts));
        if day == DAYS / 2 {
            delete(&engine, "m", &of_host("gone"), (i64::MIN, i64::MAX)).unwrap();
            copy(&directory.path().join("meta"), before.path());
        }
        engine.flush().unwrap();
    }
    let now = tempfile::tempdir().unwrap();
    copy(directory.path(), now.path());
    Killed {
        points: seen(&engine, "m"),
        now,
        before,
    }
}

/// The files that a catalog or a WAL needs. Other files have none of its contents.
pub fn records(meta: &Path) -> Vec<PathBuf> {
    let is_record = |path: &PathBuf| {
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        name.ends_with(".log")
            || name.ends_with(".sst")
            || name.starts_with("MANIFEST")
            || name == "CURRENT"
    };
    files_below(meta).into_iter().filter(is_record).collect()
}

/// Corrupts the catalog in a random way, and returns a description.
fn damage(dice: &mut Random, directory: &Path, before: &Path) -> String {
    let meta = directory.join("meta");
    let files = records(&meta);
    let file = &files[dice.below(files.len())];
    let mut bytes = fs::read(file).unwrap();
    let at = dice.below(bytes.len());
    let what = match dice.below(8) {
        0..=2 if !bytes.is_empty() => {
            bytes[at] ^= 1 << dice.below(8);
            fs::write(file, bytes).unwrap();
            format!("bit of byte {at}")
        }
        3 => {
            bytes.truncate(at);
            fs::write(file, bytes).unwrap();
            format!("truncated at {at}")
        }
        4 => {
            let end = bytes.len().min(at + 512);
            bytes[at..end].fill(0);
            fs::write(file, bytes).unwrap();
            format!("zeros from {at}")
        }
        5 => {
            fs::remove_file(file).unwrap();
            "removed".to_string()
        }
        6 => {
            let other = &files[dice.below(files.len())];
            let swapped = fs::read(other).unwrap();
            fs::write(other, bytes).unwrap();
            fs::write(file, swapped).unwrap();
            format!("swapped with {}", other.display())
        }
        _ => {
            fs::remove_dir_all(&meta).unwrap();
            copy(before, &meta);
            "rolled back".to_string()
        }
    };
    format!("{}: {what}", file.display())
}

/// Starts a node in a directory. If that fails, follows the instructions of the error and starts it again.
fn start(directory: &Path, what: &str) -> Engine {
    let config = || {
        let mut config = EngineConfig::in_directory(directory);
        config.compaction.enabled = false;
        config
    };
    let refused = match Engine::open(config()) {
        Ok(engine) => return engine,
        Err(refused) => refused,
    };
    let text = refused.to_string();
    assert!(text.contains("recover --from files"), "{what}: {text}");
    let recovered = recover(&config());
    let recovered = recovered.unwrap_or_else(|error| panic!("{what}: {text}: {error}"));
    assert!(recovered.unreadable.is_empty(), "{what}: {recovered:?}");
    Engine::open(config()).unwrap_or_else(|error| panic!("{what}: {text}, then {error}"))
}

#[test]
fn a_damaged_catalog_costs_no_point() {
    let killed = killed();
    assert_eq!(
        killed.points.len(),
        2 * DAYS as usize + (DAYS - DAYS / 2 - 1) as usize
    );
    for seed in seeds("DAMAGE_SEEDS", 40) {
        let directory = tempfile::tempdir().unwrap();
        copy(killed.now.path(), directory.path());
        let what = damage(
            &mut Random::new(seed),
            directory.path(),
            killed.before.path(),
        );
        let what = format!("TEST_SEED={seed}: {what}");
        let engine = start(directory.path(), &what);
        let found = seen(&engine, "m");
        let missing = killed.points.keys().filter(|key| !found.contains_key(*key));
        assert_eq!(missing.count(), 0, "{what}");
    }
}

/// The positions of all records in a RocksDB log: each has a header of seven bytes, two of which are its length.
fn record_ends(log: &[u8]) -> Vec<usize> {
    let (mut ends, mut at) = (vec![0], 0);
    while let Some(head) = log.get(at..at + 7) {
        let length = usize::from(u16::from_le_bytes([head[4], head[5]]));
        if length == 0 {
            break;
        }
        at += 7 + length;
        // The rest of the block is too short for another header.
        if 32_768 - at % 32_768 < 7 {
            at = at.next_multiple_of(32_768);
        }
        ends.push(at.min(log.len()));
    }
    ends
}

#[test]
fn a_catalog_whose_log_is_cut_at_any_record_costs_no_point() {
    let killed = killed();
    let meta = killed.now.path().join("meta");
    let logs = records(&meta).into_iter();
    let logs = logs.filter(|file| file.extension().is_some_and(|ending| ending == "log"));
    let log = logs.max_by_key(|file| fs::metadata(file).unwrap().len());
    let log = log.unwrap();
    let bytes = fs::read(&log).unwrap();
    let ends = record_ends(&bytes);
    assert!(ends.len() > 2 * DAYS as usize, "{ends:?}");
    for end in ends {
        let directory = tempfile::tempdir().unwrap();
        copy(killed.now.path(), directory.path());
        let cut = directory.path().join("meta").join(log.file_name().unwrap());
        fs::write(cut, &bytes[..end]).unwrap();
        let what = format!("cut at {end} of {}", bytes.len());
        let found = seen(&start(directory.path(), &what), "m");
        let missing = killed.points.keys().filter(|key| !found.contains_key(*key));
        assert_eq!(missing.count(), 0, "{what}");
    }
}

#[test]
fn a_tail_of_zeros_is_no_damage() {
    let killed = killed();
    for log in records(&killed.now.path().join("meta")) {
        if log.extension().is_some_and(|ending| ending == "log") {
            let mut bytes = fs::read(&log).unwrap();
            bytes.extend([0; 5000]);
            fs::write(&log, bytes).unwrap();
        }
    }
    let engine = Engine::open(EngineConfig::in_directory(killed.now.path())).unwrap();
    assert_eq!(seen(&engine, "m"), killed.points);
}

#[test]
fn a_file_that_no_record_names_is_kept_and_found_again() {
    let killed = killed();
    let directory = killed.now.path();
    let meta = directory.join("meta");
    // Without a transaction count: an earlier version wrote the catalog, and it has lost records since.
    fs::remove_dir_all(&meta).unwrap();
    copy(killed.before.path(), &meta);
    fs::remove_dir_all(directory.join("wal")).unwrap();
    // The real clock is years ahead of the data and would be suspect, which suspends expiry.
    let clocks = Clocks::new(WRITTEN_SECS as i64 * 1_000_000_000);
    let config = EngineConfig::in_directory(directory);
    let engine = Engine::open_with(config, clocks.environment()).unwrap();
    let kept = files_below(&directory.join("data"));
    let kept = kept
        .iter()
        .filter(|path| path.to_string_lossy().ends_with(".orphan"));
    assert_eq!(kept.count(), engine.status().files_orphaned);
    assert!(engine.status().files_orphaned > 0);
    drop(engine);
    they_go_after_three_days(directory);
    fs::remove_dir_all(&meta).unwrap();
    recover(&EngineConfig::in_directory(directory)).unwrap();
    let engine = Engine::open(EngineConfig::in_directory(directory)).unwrap();
    let found = seen(&engine, "m");
    assert!(killed.points.keys().all(|key| found.contains_key(key)));
}

/// Runs in a copy of the directory.
fn they_go_after_three_days(directory: &Path) {
    let place = tempfile::tempdir().unwrap();
    copy(directory, place.path());
    for file in files_below(&place.path().join("data")) {
        let file = fs::File::options().write(true).open(file).unwrap();
        let written = SystemTime::UNIX_EPOCH + Duration::from_secs(WRITTEN_SECS);
        file.set_modified(written).unwrap();
    }
    for (days, are_kept) in [(2, true), (4, false)] {
        let now = Duration::from_secs(WRITTEN_SECS + days * 86_400);
        let clocks = Clocks::new(now.as_nanos() as i64);
        let config = EngineConfig::in_directory(place.path());
        let engine = Engine::open_with(config, clocks.environment()).unwrap();
        assert_eq!(engine.status().files_orphaned > 0, are_kept, "{days} days");
    }
}

#[test]
fn a_catalog_that_is_well_is_not_made_anew() {
    let killed = killed();
    let refused = recover(&EngineConfig::in_directory(killed.now.path())).unwrap_err();
    assert!(
        matches!(refused, StorageError::Occupied { .. }),
        "{refused}"
    );
}
