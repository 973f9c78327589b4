//! Starts and rebuilds in directories that were copied at different times.

mod missing_wal;
mod returning;
mod wal_ends;

use std::fs;
use std::path::{Path, PathBuf};

use storage::backup::{CatalogState, recover, recover_without_files};
use storage::{Engine, EngineConfig, ReplicationConfig, SeriesPredicate, StorageError, TimeSpan};
use tempfile::TempDir;

use crate::change_helpers::ApplyChanges;
use crate::common::{Value, batch, delete, list_files_recursively, table, visible_values, write};
use crate::trees::{copy_running, copy_tree};

const DAY: i64 = 86_400_000_000_000;

fn config(directory: &TempDir) -> EngineConfig {
    let mut config = EngineConfig::in_directory(directory.path());
    config.compaction.enabled = false;
    config
}

fn start(directory: &TempDir) -> Engine {
    Engine::open(config(directory)).unwrap()
}

fn new_node() -> (TempDir, Engine) {
    let directory = tempfile::tempdir().unwrap();
    let engine = start(&directory);
    engine.create_database("db", None).unwrap();
    (directory, engine)
}

fn write_value(engine: &Engine, measurement: &str, time: i64, value: i64) {
    write(
        engine,
        batch(measurement, &[("a", time, &[("v", Value::Int(value))])]),
    );
}

fn flush_value(engine: &Engine, measurement: &str, time: i64, value: i64) {
    write_value(engine, measurement, time, value);
    engine.flush().unwrap();
}

fn assert_values(engine: &Engine, measurement: &str, expected: &[i64]) {
    let actual: Vec<Value> = visible_values(engine, measurement).into_values().collect();
    let expected: Vec<Value> = expected.iter().copied().map(Value::Int).collect();
    assert_eq!(actual, expected);
}

fn files_of(directory: &TempDir, measurement: &str) -> Vec<PathBuf> {
    let table_dir = directory.path().join("data/db/autogen").join(measurement);
    list_files_recursively(&table_dir).into_iter().collect()
}

/// A copy of a stopped node.
fn archive(directory: &TempDir) -> TempDir {
    let archive = tempfile::tempdir().unwrap();
    copy_tree(directory.path(), archive.path());
    archive
}

fn archive_running(engine: &Engine, directory: &TempDir) -> TempDir {
    let archive = tempfile::tempdir().unwrap();
    copy_running(engine, directory.path(), archive.path());
    archive
}

fn contents(directory: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let read = |path: PathBuf| (path.clone(), fs::read(path).unwrap());
    list_files_recursively(directory)
        .into_iter()
        .map(read)
        .collect()
}

#[test]
fn garbage_of_a_table_with_a_missing_file_is_kept_and_replaces_it_in_a_rebuild() {
    let (directory, engine) = new_node();
    engine.create_user("u", "hash".into(), true).unwrap();
    for time in 1..=2 {
        flush_value(&engine, "m", time, time);
        flush_value(&engine, "other", time, time);
    }
    let readers = ["m", "other"].map(|name| engine.read_view(&table(name), TimeSpan::ALL));
    engine.compact(None).unwrap();
    drop(engine);
    drop(readers);
    let compacted = files_of(&directory, "m").pop().unwrap();
    fs::remove_file(&compacted).unwrap();
    fs::remove_dir_all(directory.path().join("wal")).unwrap();

    let engine = start(&directory);
    assert!(engine.recovery_advice().is_some());
    assert_eq!(engine.status().orphaned_files, 2);
    drop(engine);
    assert_eq!(files_of(&directory, "other").len(), 1);

    let report = recover(&config(&directory)).unwrap();
    assert_eq!(report.old_catalog, CatalogState::Intact);
    assert!(compacted.ends_with(&report.given_up[0]), "{report:?}");
    let engine = start(&directory);
    assert_values(&engine, "m", &[1, 2]);
    assert_eq!(engine.with_schema(|schema| schema.users.len()), 1);
}

#[test]
fn flushed_entries_outlast_starts_and_flushes_and_do_not_revive_an_overwritten_value() {
    let (directory, engine) = new_node();
    write_value(&engine, "m", 1, 1);
    flush_value(&engine, "m", 2, 2);
    drop(engine);
    fs::remove_file(&files_of(&directory, "m")[0]).unwrap();

    let engine = start(&directory);
    assert!(engine.recovery_advice().is_some());
    // This is enough for its segment of the WAL to be removed, so that the WAL has a gap.
    let text = [("v", Value::Text("x".repeat(2 << 20)))];
    write(&engine, batch("large", &[("a", 1, &text)]));
    flush_value(&engine, "m", 1, 10);
    write_value(&engine, "m", 3, 3);
    drop(engine);
    drop(start(&directory));

    recover(&config(&directory)).unwrap();
    let engine = start(&directory);
    engine.flush().unwrap();
    assert_values(&engine, "m", &[10, 2, 3]);
    engine.compact(None).unwrap();
    assert_values(&engine, "m", &[10, 2, 3]);
}

#[test]
fn rebuild_with_an_intact_catalog_brings_back_nothing_that_was_dropped() {
    for dropped in ["measurement", "database"] {
        let (directory, engine) = new_node();
        flush_value(&engine, "gone", 1, 1);
        let file = files_of(&directory, "gone").remove(0);
        let bytes = fs::read(&file).unwrap();
        if dropped == "database" {
            engine.drop_database("db").unwrap();
            engine.create_database("db", None).unwrap();
        } else {
            engine.drop_measurement("db", "gone").unwrap();
        }
        flush_value(&engine, "m", 1, 1);
        flush_value(&engine, "m", DAY, 2);
        assert_eq!(engine.status().content_stats.unwrap().tombstones, 0);
        drop(engine);

        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, bytes).unwrap();
        fs::remove_file(&files_of(&directory, "m")[0]).unwrap();
        assert_eq!(recover(&config(&directory)).unwrap().left_out.len(), 1);
        let engine = start(&directory);
        assert_values(&engine, "gone", &[]);
        assert_values(&engine, "m", &[1, 2]);
    }
}

#[test]
fn rebuild_takes_in_a_measurement_that_is_newer_than_the_catalog_and_the_wal() {
    let (directory, engine) = new_node();
    flush_value(&engine, "m", 1, 1);
    let copy = archive_running(&engine, &directory);
    flush_value(&engine, "m", 2, 2);
    flush_value(&engine, "new", 1, 3);
    engine.compact(None).unwrap();
    drop(engine);
    fs::remove_dir_all(copy.path().join("data")).unwrap();
    copy_tree(&directory.path().join("data"), &copy.path().join("data"));

    drop(start(&copy));
    let error = recover(&config(&copy)).unwrap_err();
    assert!(
        matches!(error, StorageError::AllFilesMissing { files: 1, .. }),
        "{error}"
    );
    recover_without_files(&config(&copy)).unwrap();
    let engine = start(&copy);
    assert_values(&engine, "m", &[1, 2]);
    assert_values(&engine, "new", &[3]);
}

#[test]
fn rebuild_keeps_known_checksums_and_renames_no_orphan_onto_a_file() {
    let (directory, engine) = new_node();
    for day in 0..3 {
        flush_value(&engine, "m", day * DAY, day);
    }
    flush_value(&engine, "damaged", 1, 1);
    drop(engine);
    fs::remove_dir_all(directory.path().join("wal")).unwrap();

    let files = files_of(&directory, "m");
    fs::rename(&files[1], files[0].with_extension("parquet.orphan")).unwrap();
    let damaged = files_of(&directory, "damaged").remove(0);
    let mut bytes = fs::read(&damaged).unwrap();
    bytes[10] ^= 1;
    fs::write(&damaged, bytes).unwrap();

    let report = recover(&config(&directory)).unwrap();
    assert_eq!(report.new_checksums, 1);
    assert!(report.unreadable[0].1.contains("checksum"), "{report:?}");
    assert!(damaged.with_extension("parquet.unreadable").exists());
    assert_values(&start(&directory), "m", &[0, 1, 2]);
}

#[test]
fn rebuild_is_refused_for_a_cluster_node_and_for_a_disk_that_may_be_unmounted() {
    let (directory, engine) = new_node();
    flush_value(&engine, "m", 1, 1);
    drop(engine);
    fs::remove_dir_all(directory.path().join("data/db")).unwrap();

    let in_cluster = EngineConfig {
        replication: Some(ReplicationConfig::default()),
        ..config(&directory)
    };
    let error = recover(&in_cluster).unwrap_err();
    assert!(
        matches!(error, StorageError::PeersRecover { files: 1 }),
        "{error}"
    );
    let error = recover(&config(&directory)).unwrap_err();
    assert!(
        matches!(error, StorageError::EmptyDataDirectory { .. }),
        "{error}"
    );

    // The refused start must leave the flushed entry in the WAL.
    assert!(Engine::open(config(&directory)).is_err());
    recover_without_files(&config(&directory)).unwrap();
    assert_values(&start(&directory), "m", &[1]);
}

#[test]
fn archive_over_a_later_state_is_refused_unchanged_and_a_rebuild_keeps_both_times() {
    for is_restarted in [false, true] {
        let (directory, mut engine) = new_node();
        write_value(&engine, "m", 1, 1);
        let archive = archive_running(&engine, &directory);
        if is_restarted {
            drop(engine);
            engine = start(&directory);
        }
        // The WAL goes on in a new segment, which the archive does not know.
        let text = [("v", Value::Text("x".repeat(2 << 20)))];
        write(&engine, batch("large", &[("a", 1, &text)]));
        flush_value(&engine, "m", 2, 2);
        write_value(&engine, "m", 3, 3);
        drop(engine);

        copy_tree(archive.path(), directory.path());
        let before = contents(directory.path());
        let error = Engine::open(config(&directory)).err().unwrap();
        assert!(matches!(error, StorageError::MixedStore { .. }), "{error}");
        assert!(contents(directory.path()) == before);

        recover(&config(&directory)).unwrap();
        assert_values(&start(&directory), "m", &[1, 2, 3]);
        assert_values(&start(&archive), "m", &[1]);
    }
}

/// `rsync` without `--delete` gives the first, and an earlier release the second.
#[test]
fn later_state_over_an_archive_or_with_outdated_markers_is_no_mixture() {
    let (directory, engine) = new_node();
    flush_value(&engine, "m", 1, 1);
    drop(engine);
    let archive = archive(&directory);
    write_value(&start(&directory), "m", 2, 2);

    for has_new_markers in [true, false] {
        let mixture = self::archive(&archive);
        let later = self::archive(&directory);
        for file in list_files_recursively(later.path()) {
            if !has_new_markers && file.to_string_lossy().contains(".old.") {
                fs::remove_file(file).unwrap();
            }
        }
        copy_tree(later.path(), mixture.path());
        assert_values(&start(&mixture), "m", &[1, 2]);
    }
}

#[test]
fn delete_of_the_points_of_a_corrupt_or_missing_file_succeeds() {
    for is_missing in [false, true] {
        let (directory, engine) = new_node();
        write(&engine, batch("m", &[("old", 1, &[("v", Value::Int(1))])]));
        engine.flush().unwrap();
        flush_value(&engine, "m", DAY, 2);
        drop(engine);
        let file = files_of(&directory, "m").remove(0);
        fs::write(&file, "corrupt").unwrap();
        if is_missing {
            fs::remove_file(&file).unwrap();
        }

        let engine = start(&directory);
        delete(
            &engine,
            "m",
            &SeriesPredicate::All,
            TimeSpan::new(0, DAY - 1),
        )
        .unwrap();
        engine.expire().unwrap();
        assert_values(&engine, "m", &[2]);
        assert_eq!(engine.corrupt_files(), None);
    }
}
