//! Files that were evicted from the local disk and are read from a bucket.

mod downloads;
mod empty_directories;
mod obstacles;
mod unmounted_disk;

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use storage::{Engine, EngineConfig, Environment, PendingBytes, RemoteStore, TimeSpan};
use test_support::wait;

use crate::change_helpers::ApplyChanges;
use crate::common::{
    Value, batch, delete, float, host_predicate, list_files_recursively, manual_clock, table,
    visible_values, write,
};
use crate::digests_after_deletes::digested_values;
use crate::steps::{run_step, step_with};

/// Well below the minute after which the engine repeats a download that has failed.
const FIRST_DOWNLOAD_DEADLINE: std::time::Duration = std::time::Duration::from_secs(30);

const DAY: i64 = 86_400_000_000_000;

/// A directory that stands in for a bucket.
struct FakeBucket {
    directory: PathBuf,
    bytes_read: AtomicU64,
}

impl RemoteStore for FakeBucket {
    fn request_range(&self, path: &str, offset: u64, length: u64) -> PendingBytes {
        self.bytes_read.fetch_add(length, Ordering::Relaxed);
        let bytes = std::fs::read(self.directory.join(path.replace('/', "+")));
        Box::new(move || Ok(bytes?[offset as usize..][..length as usize].to_vec()))
    }
}

fn open(directory: &Path, remote: Option<Arc<dyn RemoteStore>>) -> storage::Result<Engine> {
    open_with_config(EngineConfig::in_directory(directory), remote)
}

fn open_with_config(
    mut config: EngineConfig,
    remote: Option<Arc<dyn RemoteStore>>,
) -> storage::Result<Engine> {
    config.compaction.enabled = false;
    // Without a cache, every read goes to the files.
    config.page_cache_bytes = 0;
    let environment = Environment {
        clock: manual_clock(1_700_000_000_000_000_000),
        remote,
        ..Environment::default()
    };
    Engine::open_with(config, environment)
}

#[test]
fn evicted_files_are_read_from_bucket() {
    let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let (node_dir, bucket_dir) = (directories[0].path(), directories[1].path());
    let remote = Arc::new(FakeBucket {
        directory: bucket_dir.to_path_buf(),
        bytes_read: AtomicU64::new(0),
    });
    let engine = open(node_dir, Some(remote.clone())).unwrap();
    engine.create_database("db", None).unwrap();
    for day in 0..4 {
        for host in ["a", "b"] {
            let fields = [("v", float(day as f64))];
            write(&engine, batch("m", &[(host, day * DAY, &fields)]));
        }
        engine.flush().unwrap();
    }
    let expected = visible_values(&engine, "m");
    let data = node_dir.join("data");
    for file in list_files_recursively(&data) {
        let name = file.strip_prefix(&data).unwrap().display().to_string();
        std::fs::copy(&file, bucket_dir.join(name.replace('/', "+"))).unwrap();
    }
    let local_file_count = || {
        let files = list_files_recursively(&data).into_iter();
        files
            .filter(|file| file.extension().unwrap() == "parquet")
            .count()
    };
    assert_eq!(local_file_count(), 4);
    let first_day = TimeSpan::new(i64::MIN, DAY - 1);
    let view = engine.read_view(&table("m"), first_day).unwrap();
    engine.evict_local_files(0, &|_| true, &|_| true).unwrap();
    assert_eq!(local_file_count(), 0, "a view keeps no file on the disk");
    drop(view);
    assert_eq!(
        engine.evict_local_files(0, &|_| true, &|_| true).unwrap(),
        0
    );
    assert_eq!(local_file_count(), 0);
    assert_eq!(visible_values(&engine, "m"), expected);
    assert!(remote.bytes_read.load(Ordering::Relaxed) > 0);
    engine.evict_local_files(0, &|_| true, &|_| true).unwrap();
    drop(engine);

    let message = open(node_dir, None).err().unwrap().to_string();
    assert!(message.contains("storage.backend"), "{message}");
    let engine = open(node_dir, Some(remote)).unwrap();
    assert_eq!(visible_values(&engine, "m"), expected);
    // Deletes and compactions fetch evicted files before they change them.
    delete(&engine, "m", &host_predicate("b"), TimeSpan::ALL).unwrap();
    engine.compact(None).unwrap();
    assert_eq!(visible_values(&engine, "m").len(), 4);
    let is_parquet = |file: &PathBuf| {
        file.extension()
            .is_some_and(|extension| extension == "parquet")
    };
    wait::until_true("nothing else is left", || {
        list_files_recursively(&data).iter().all(is_parquet)
    });
}

#[test]
fn single_node_replaces_a_corrupt_or_missing_file_only_with_an_intact_object() {
    let node_dir = tempfile::tempdir().unwrap();
    let bucket_dir = tempfile::tempdir().unwrap();
    let remote = Arc::new(FakeBucket {
        directory: bucket_dir.path().to_path_buf(),
        bytes_read: AtomicU64::new(0),
    });
    let engine = open(node_dir.path(), Some(remote.clone())).unwrap();
    engine.create_database("db", None).unwrap();
    for day in 0..3 {
        write(
            &engine,
            batch("m", &[("a", day * DAY, &[("v", float(1.0))])]),
        );
        engine.flush().unwrap();
    }
    drop(engine);

    let data = node_dir.path().join("data");
    let files = Vec::from_iter(list_files_recursively(&data));
    let contents = files
        .iter()
        .map(|file| std::fs::read(file).unwrap())
        .collect::<Vec<_>>();
    for (index, file) in files.iter().enumerate() {
        let name = file.strip_prefix(&data).unwrap().display().to_string();
        let mut object = contents[index].clone();
        object[10] ^= u8::from(index == 0);
        std::fs::write(bucket_dir.path().join(name.replace('/', "+")), object).unwrap();
        std::fs::write(file, "corrupt").unwrap();
    }
    std::fs::remove_file(&files[2]).unwrap();

    let engine = open(node_dir.path(), Some(remote)).unwrap();
    wait::until_within("two files are fetched", FIRST_DOWNLOAD_DEADLINE, || {
        engine.corrupt_files().filter(|(count, _)| *count == 1)
    });
    let expected = [&b"corrupt"[..], &contents[1], &contents[2]];
    for (file, expected) in files.iter().zip(expected) {
        assert_eq!(std::fs::read(file).unwrap(), expected);
    }
}

/// An engine with a file for each of 64 days, all of them evicted. Each has 16 points of the host `day0`, `day1` and so on.
fn open_with_evicted_history(directory: &Path) -> (Engine, Arc<FakeBucket>) {
    open_with_evicted_files(directory, |engine| {
        let fields = [("v", float(1.0))];
        for day in 0..64 {
            let host = format!("day{day}");
            let points: Vec<_> = (0..16)
                .map(|row| (host.as_str(), day * DAY + row, &fields[..]))
                .collect();
            write(engine, batch("m", &points));
            engine.flush().unwrap();
        }
    })
}

fn open_with_evicted_files(
    directory: &Path,
    write_files: impl FnOnce(&Engine),
) -> (Engine, Arc<FakeBucket>) {
    let bucket = Arc::new(FakeBucket {
        directory: directory.to_path_buf(),
        bytes_read: AtomicU64::new(0),
    });
    let engine = open(&directory.join("node"), Some(bucket.clone())).unwrap();
    engine.create_database("db", None).unwrap();

    write_files(&engine);

    let data = directory.join("node/data");
    for file in list_files_recursively(&data) {
        let name = file.strip_prefix(&data).unwrap().display().to_string();
        std::fs::copy(&file, directory.join(name.replace('/', "+"))).unwrap();
    }
    engine.evict_local_files(0, &|_| true, &|_| true).unwrap();
    (engine, bucket)
}

#[test]
fn correction_of_distant_points_downloads_no_file_between_them() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, bucket) = open_with_evicted_files(directory.path(), |engine| {
        for day in 0..8 {
            write(
                engine,
                batch("m", &[("a", day * DAY, &[("v", float(85.0))])]),
            );
            engine.flush().unwrap();
        }
    });
    let corrected_days = [0, 3, 7];
    let step = step_with(&corrected_days.map(|day| ("a", day * DAY, "v", "85", "20")));

    let objects: Vec<PathBuf> = list_files_recursively(&bucket.directory)
        .into_iter()
        .filter(|path| path.parent() == Some(&bucket.directory))
        .collect();
    assert_eq!(objects.len(), 8);
    let needed_bytes: u64 = corrected_days
        .iter()
        .map(|day| objects[*day as usize].metadata().unwrap().len())
        .sum();
    bucket.bytes_read.store(0, Ordering::Relaxed);

    run_step(&engine, &step).unwrap();

    assert_eq!(bucket.bytes_read.load(Ordering::Relaxed), needed_bytes);
    let values: Vec<Value> = visible_values(&engine, "m").into_values().collect();
    assert_eq!(
        values,
        [20.0, 85.0, 85.0, 20.0, 85.0, 85.0, 85.0, 20.0].map(float)
    );
}

#[test]
fn long_range_of_evicted_files_sends_rows_between_its_downloads() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, bucket) = open_with_evicted_history(directory.path());

    let mut downloads = Vec::new();
    let mut record_download = |_| {
        downloads.push(bucket.bytes_read.swap(0, Ordering::Relaxed));
        true
    };
    engine
        .visit_rows(
            &table("m"),
            (0, i64::MAX),
            &HashSet::new(),
            &mut record_download,
        )
        .unwrap();

    let total: u64 = downloads.iter().sum();
    assert!(
        *downloads.iter().max().unwrap() < total / 4,
        "{downloads:?}"
    );
}

#[test]
fn evicted_files_are_checked_once_for_a_delete_and_an_unreadable_one_loses_its_digests() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, bucket) = open_with_evicted_history(directory.path());
    assert_eq!(digested_values(&engine).unwrap(), 64 * 16);
    delete(&engine, "m", &host_predicate("day7"), TimeSpan::ALL).unwrap();
    assert_eq!(digested_values(&engine).unwrap(), 63 * 16);

    wait::until_true("all files are evicted", || {
        engine.evict_local_files(0, &|_| true, &|_| true).unwrap() == 0
    });
    bucket.bytes_read.store(0, Ordering::Relaxed);
    assert_eq!(digested_values(&engine).unwrap(), 63 * 16);
    assert_eq!(bucket.bytes_read.load(Ordering::Relaxed), 0);

    for path in list_files_recursively(directory.path()) {
        if path.parent() == Some(&bucket.directory) {
            std::fs::remove_file(path).unwrap();
        }
    }
    delete(&engine, "m", &host_predicate("day8"), TimeSpan::ALL).unwrap();
    assert!(digested_values(&engine).is_err());
}

#[test]
fn digests_of_an_evicted_file_with_few_rows_need_no_download_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, bucket) = open_with_evicted_files(directory.path(), |engine| {
        write(engine, batch("m", &[("a", 0, &[("v", float(1.0))])]));
        engine.flush().unwrap();
        assert_eq!(digested_values(engine).unwrap(), 1);
    });
    drop(engine);

    let engine = open(&directory.path().join("node"), Some(bucket.clone())).unwrap();

    assert_eq!(digested_values(&engine).unwrap(), 1);
    assert_eq!(bucket.bytes_read.load(Ordering::Relaxed), 0);
}

#[test]
fn delete_that_matches_no_series_of_a_large_evicted_file_downloads_only_its_end() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, bucket) = open_with_evicted_files(directory.path(), |engine| {
        let mut rng = test_support::random::SeededRng::new(1);
        for time in 0..160 {
            let fields = [("s", Value::Text(rng.text(50_000)))];
            write(engine, batch("m", &[("kept", time, &fields)]));
        }
        write(
            engine,
            batch("m", &[("retired", DAY, &[("v", float(1.0))])]),
        );
        engine.flush().unwrap();
    });
    assert_eq!(digested_values(&engine).unwrap(), 161);
    wait::until_true("all files are evicted", || {
        engine.evict_local_files(0, &|_| true, &|_| true).unwrap() == 0
    });
    let all_bytes = bucket.bytes_read.swap(0, Ordering::Relaxed);

    delete(&engine, "m", &host_predicate("retired"), TimeSpan::ALL).unwrap();

    assert_eq!(digested_values(&engine).unwrap(), 160);
    let bytes = bucket.bytes_read.load(Ordering::Relaxed);
    assert!(bytes < all_bytes / 2, "{bytes} of {all_bytes} bytes");
}
