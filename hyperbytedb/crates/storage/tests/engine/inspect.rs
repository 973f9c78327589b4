//! Inspects a directory while its engine runs, and finds corruption.

use std::fs;
use std::path::Path;
use std::time::Duration;

use storage::inspect::{Inspector, Verdict, Verified};
use storage::{Engine, EngineConfig, SeriesPredicate, StorageError};

use crate::common::{batch, delete, float, open, write};
use crate::formats::copy_of;

const AT: i64 = 1_700_000_000_000_000_000;

fn inspector(directory: &Path) -> (Inspector, tempfile::TempDir) {
    let scratch = tempfile::tempdir().unwrap();
    let config = EngineConfig::in_directory(directory);
    (Inspector::open(&config, scratch.path()).unwrap(), scratch)
}

fn verified(inspector: &Inspector) -> Vec<Verified> {
    let mut all = Vec::new();
    let keep = &mut |verified| {
        all.push(verified);
        true
    };
    inspector.verify(keep).unwrap();
    all
}

fn write_rows(engine: &Engine, measurement: &str, hosts: &[&str]) {
    let fields = [("v", float(1.5))];
    let points: Vec<_> = hosts.iter().map(|host| (*host, AT, &fields[..])).collect();
    write(engine, batch(measurement, &points));
}

#[test]
fn a_running_engine_is_looked_into_and_goes_on() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    write_rows(&engine, "m", &["a", "b"]);
    engine.flush().unwrap();
    let (inspector, _scratch) = inspector(directory.path());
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
    assert_eq!(wal.written_to[0].database, "db");
    assert!(wal.damaged.is_empty());
    engine.flush().unwrap();
    let host = SeriesPredicate::Equal("host".into(), "a".into());
    delete(&engine, "m", &host, (i64::MIN, i64::MAX)).unwrap();
    assert_eq!(files(&inspector), (3, 2));
    let catalog = inspector.catalog().unwrap();
    let tombstone = &catalog.databases[0].tombstones[0];
    assert_eq!(tombstone.files, 2, "of m alone");
    assert_eq!(engine.usage(|_| true)[0].policies[0].usage.files, 3);
    assert!(
        verified(&inspector)
            .iter()
            .all(|file| file.verdict == Verdict::Good)
    );
}

#[test]
fn a_changed_byte_anywhere_in_a_file_is_found_and_the_file_is_named() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    write_rows(&engine, "m", &["a", "b"]);
    write_rows(&engine, "n", &["a"]);
    engine.flush().unwrap();
    drop(engine);
    let (inspector, _scratch) = inspector(directory.path());
    let all = verified(&inspector);
    assert_eq!(all.len(), 2);
    let place = directory.path().join("data").join(&all[0].path);
    let good = fs::read(&place).unwrap();
    for at in 0..good.len() {
        let mut changed = good.clone();
        changed[at] ^= 1 << (at % 8);
        fs::write(&place, &changed).unwrap();
        let now = verified(&inspector);
        let is_found = matches!(now[0].verdict, Verdict::Damaged { .. });
        assert!(is_found && now[0].path == all[0].path, "byte {at}");
        assert_eq!(now[1], all[1], "byte {at}");
    }
    fs::write(&place, &good[..good.len() - 1]).unwrap();
    assert!(matches!(
        verified(&inspector)[0].verdict,
        Verdict::Damaged { .. }
    ));
    fs::remove_file(&place).unwrap();
    assert_eq!(verified(&inspector)[0].verdict, Verdict::Missing);
    assert_eq!(inspector.orphans().unwrap().missing, [all[0].path.clone()]);
}

#[test]
fn a_file_that_no_record_names_is_an_orphan_when_it_is_old() {
    let directory = tempfile::tempdir().unwrap();
    drop(open(directory.path(), |_| {}));
    let data = directory.path().join("data");
    fs::File::create(data.join("new.parquet")).unwrap();
    let old = fs::File::create(data.join("old.parquet")).unwrap();
    let now = old.metadata().unwrap().modified().unwrap();
    old.set_modified(now - Duration::from_secs(3600)).unwrap();
    let (inspector, _scratch) = inspector(directory.path());
    let found = inspector.orphans().unwrap();
    assert_eq!(
        (found.orphans, found.young),
        (vec!["old.parquet".into()], vec!["new.parquet".into()])
    );
}

#[test]
fn files_of_before_checksums_are_read_whole() {
    let directory = copy_of("format-1");
    let config = EngineConfig::in_directory(directory.path());
    let scratch = tempfile::tempdir().unwrap();
    let refused = Inspector::open(&config, scratch.path()).err().unwrap();
    assert!(matches!(refused, StorageError::EarlierFormat { format: 1 }));
    drop(Engine::open(config).unwrap());
    let (inspector, _scratch) = inspector(directory.path());
    let all = verified(&inspector);
    assert!(!all.is_empty());
    assert!(
        all.iter().all(|file| file.verdict == Verdict::Readable),
        "{all:?}"
    );
    let place = directory.path().join("data").join(&all[0].path);
    fs::write(&place, b"PAR1").unwrap();
    assert!(matches!(
        verified(&inspector)[0].verdict,
        Verdict::Damaged { .. }
    ));
}
