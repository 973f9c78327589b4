//! Inspects a directory while its engine runs, and finds corruption.

use std::fs;
use std::path::Path;
use std::time::Duration;

use storage::inspect::{FileVerdict, FileVerification, Inspector};
use storage::{Engine, EngineConfig, SeriesPredicate, StorageError, TimeSpan};

use crate::common::{batch, delete, float, open, write};
use crate::formats::copy_fixture;

const BASE_TIME: i64 = 1_700_000_000_000_000_000;

fn open_inspector(directory: &Path) -> (Inspector, tempfile::TempDir) {
    let scratch = tempfile::tempdir().unwrap();
    let config = EngineConfig::in_directory(directory);
    (Inspector::open(&config, scratch.path()).unwrap(), scratch)
}

fn verify_files(inspector: &Inspector) -> Vec<FileVerification> {
    let mut results = Vec::new();
    let collect_result = &mut |verification| {
        results.push(verification);
        true
    };
    inspector.verify(collect_result).unwrap();
    results
}

fn write_rows(engine: &Engine, measurement: &str, hosts: &[&str]) {
    let fields = [("v", float(1.5))];
    let points: Vec<_> = hosts
        .iter()
        .map(|host| (*host, BASE_TIME, &fields[..]))
        .collect();
    write(engine, batch(measurement, &points));
}

#[test]
fn inspection_does_not_disturb_running_engine() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    write_rows(&engine, "m", &["a", "b"]);
    engine.flush().unwrap();
    let (inspector, _scratch) = open_inspector(directory.path());
    let files = |inspector: &Inspector| {
        let catalog = inspector.catalog().unwrap();
        let policy = &catalog.databases[0].policies[0];
        (policy.usage.files, policy.measurements.len())
    };
    assert_eq!(files(&inspector), (1, 1));
    write_rows(&engine, "m", &["a"]);
    write_rows(&engine, "n", &["a"]);
    let wal = inspector.wal().unwrap();
    assert_eq!(wal.unflushed_entries, 2);
    assert_eq!(wal.by_policy[0].database, "db");
    assert!(wal.corrupt_entries.is_empty());
    engine.flush().unwrap();
    let host = SeriesPredicate::Equal("host".into(), "a".into());
    delete(&engine, "m", &host, TimeSpan::ALL).unwrap();
    assert_eq!(files(&inspector), (3, 2));
    let catalog = inspector.catalog().unwrap();
    let tombstone = &catalog.databases[0].tombstones[0];
    assert_eq!(tombstone.files, 2, "only files of m");
    assert_eq!(engine.usage(|_| true)[0].policies[0].usage.files, 3);
    assert!(
        verify_files(&inspector)
            .iter()
            .all(|file| file.verdict == FileVerdict::Good)
    );
}

#[test]
fn verification_identifies_a_file_when_any_of_its_bytes_is_changed() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    write_rows(&engine, "m", &["a", "b"]);
    write_rows(&engine, "n", &["a"]);
    engine.flush().unwrap();
    drop(engine);
    let (inspector, _scratch) = open_inspector(directory.path());
    let baseline = verify_files(&inspector);
    assert_eq!(baseline.len(), 2);
    let path = directory.path().join("data").join(&baseline[0].path);
    let intact = fs::read(&path).unwrap();
    for offset in 0..intact.len() {
        let mut changed = intact.clone();
        changed[offset] ^= 1 << (offset % 8);
        fs::write(&path, &changed).unwrap();
        let results = verify_files(&inspector);
        let is_detected = matches!(results[0].verdict, FileVerdict::Corrupt { .. });
        assert!(
            is_detected && results[0].path == baseline[0].path,
            "byte {offset}"
        );
        assert_eq!(results[1], baseline[1], "byte {offset}");
    }
    fs::write(&path, &intact[..intact.len() - 1]).unwrap();
    assert!(matches!(
        verify_files(&inspector)[0].verdict,
        FileVerdict::Corrupt { .. }
    ));
    fs::remove_file(&path).unwrap();
    assert_eq!(verify_files(&inspector)[0].verdict, FileVerdict::Missing);
    assert_eq!(
        inspector.orphans().unwrap().missing,
        [baseline[0].path.clone()]
    );
}

#[test]
fn file_not_in_the_catalog_is_reported_as_an_orphan_unless_it_is_recent() {
    let directory = tempfile::tempdir().unwrap();
    drop(open(directory.path(), |_| {}));
    let data = directory.path().join("data");
    let day = "db/autogen/m/1970-01-01";
    let [old_path, new_path] = [1, 2].map(|id| format!("{day}/{id:012}.parquet"));
    fs::create_dir_all(data.join(day)).unwrap();
    fs::File::create(data.join(&new_path)).unwrap();
    let old = fs::File::create(data.join(&old_path)).unwrap();
    let now = old.metadata().unwrap().modified().unwrap();
    old.set_modified(now - Duration::from_secs(3600)).unwrap();
    let (inspector, _scratch) = open_inspector(directory.path());
    let report = inspector.orphans().unwrap();
    assert_eq!(
        (report.orphans, report.recent),
        (vec![old_path], vec![new_path])
    );
}

#[test]
fn read_error_in_a_file_without_checksums_is_no_corruption() {
    let directory = copy_fixture("format-1");
    drop(Engine::open(EngineConfig::in_directory(directory.path())).unwrap());
    let (inspector, _scratch) = open_inspector(directory.path());
    let file = verify_files(&inspector).remove(0);
    assert_eq!(file.verdict, FileVerdict::Readable);

    // A directory can be opened, and then fails every read. Its entry gives it a length on any file system.
    let path = directory.path().join("data").join(&file.path);
    fs::remove_file(&path).unwrap();
    fs::create_dir_all(path.join("longer than a footer")).unwrap();

    let verdict = verify_files(&inspector).remove(0).verdict;
    assert!(
        matches!(verdict, FileVerdict::Unreadable { .. }),
        "{verdict:?}"
    );
}

#[test]
fn files_without_checksums_are_verified_by_reading() {
    let directory = copy_fixture("format-1");
    let config = EngineConfig::in_directory(directory.path());
    let scratch = tempfile::tempdir().unwrap();
    let error = Inspector::open(&config, scratch.path()).err().unwrap();
    assert!(matches!(error, StorageError::OlderFormat { format: 1 }));
    drop(Engine::open(config).unwrap());
    let (inspector, _scratch) = open_inspector(directory.path());
    let results = verify_files(&inspector);
    assert!(!results.is_empty());
    assert!(
        results
            .iter()
            .all(|file| file.verdict == FileVerdict::Readable),
        "{results:?}"
    );
    let path = directory.path().join("data").join(&results[0].path);
    fs::write(&path, b"PAR1").unwrap();
    assert!(matches!(
        verify_files(&inspector)[0].verdict,
        FileVerdict::Corrupt { .. }
    ));
}
