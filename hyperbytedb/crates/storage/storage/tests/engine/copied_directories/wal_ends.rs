//! What the end of a WAL tells a start: in an old copy, and after a clean stop.

use std::fs;
use std::sync::Arc;

use storage::backup::recover;
use storage::{CatalogIdentity, Engine, Environment, StorageError};
use tempfile::TempDir;

use super::returning::replace_directory;
use super::{archive, assert_values, config, files_of, flush_value, new_node, start, write_value};
use crate::crash::FailAfterEffects;

/// A killed node with the values 1 and 2 in files, and 3 in its WAL.
struct MovedWal {
    node: TempDir,
    /// A copy from before the value 2.
    original: TempDir,
    identity: CatalogIdentity,
}

impl MovedWal {
    fn new(flush_before_copy: fn(&Engine) -> storage::Result<()>) -> Self {
        let (node, engine) = new_node();
        let identity = engine.identity();
        write_value(&engine, "m", 1, 1);
        flush_before_copy(&engine).unwrap();
        drop(engine);
        let original = archive(&node);

        let engine = start(&node);
        flush_value(&engine, "m", 2, 2);
        write_value(&engine, "m", 3, 3);
        Self {
            node,
            original,
            identity,
        }
    }

    fn without_its_disk(&self) -> TempDir {
        let directory = archive(&self.node);
        replace_directory("wal", &self.original, &directory);
        directory
    }
}

fn start_and_crash(directory: &TempDir, effects: i64) -> storage::Result<Engine> {
    let environment = Environment {
        faults: Arc::new(FailAfterEffects(effects.into())),
        ..Environment::default()
    };
    Engine::open_with(config(directory), environment)
}

#[test]
fn start_with_an_old_copy_of_the_wal_costs_no_point_wherever_it_crashes() {
    for flush in [Engine::flush, Engine::flush_before_stop] {
        let moved = MovedWal::new(flush);
        for effects in 0.. {
            let directory = moved.without_its_disk();
            let has_started = start_and_crash(&directory, effects).is_ok();

            let identity = start(&directory).identity();
            assert_eq!(identity.catalog_id, moved.identity.catalog_id);
            assert_ne!(identity.wal_id, moved.identity.wal_id);
            let engine = start(&directory);
            assert_eq!(engine.identity(), identity);
            flush_value(&engine, "m", 4, 4);
            drop(engine);

            replace_directory("wal", &moved.node, &directory);
            let error = Engine::open(config(&directory)).err().unwrap();
            assert!(matches!(error, StorageError::ForeignWal { .. }), "{error}");
            recover(&config(&directory)).unwrap();
            assert_values(&start(&directory), "m", &[1, 2, 3, 4]);

            if has_started {
                break;
            }
        }
    }
}

#[test]
fn start_that_is_refused_for_its_data_directory_does_not_disown_the_real_wal() {
    let moved = MovedWal::new(Engine::flush);
    let directory = moved.without_its_disk();
    fs::remove_dir_all(directory.path().join("data")).unwrap();
    assert!(Engine::open(config(&directory)).is_err());

    for name in ["data", "wal"] {
        replace_directory(name, &moved.node, &directory);
    }
    assert_values(&start(&directory), "m", &[1, 2, 3]);
}

#[test]
fn old_copy_of_the_wal_keeps_its_entries_across_clean_stops_while_a_file_is_missing() {
    let directory = MovedWal::new(Engine::flush).without_its_disk();
    fs::remove_file(&files_of(&directory, "m")[0]).unwrap();
    for _ in 0..2 {
        start(&directory).flush_before_stop().unwrap();
    }

    recover(&config(&directory)).unwrap();
    assert_values(&start(&directory), "m", &[1, 2]);
}

#[test]
fn crash_in_a_clean_stop_does_not_make_the_wal_an_old_copy() {
    let moved = MovedWal::new(Engine::flush);
    for effects in 0.. {
        let directory = archive(&moved.node);
        let stopped =
            start_and_crash(&directory, effects).and_then(|engine| engine.flush_before_stop());

        let engine = start(&directory);
        assert_eq!(engine.identity(), moved.identity);
        assert_values(&engine, "m", &[1, 2, 3]);
        if stopped.is_ok() {
            break;
        }
    }
}

#[test]
fn empty_wal_of_a_clean_stop_shows_that_the_other_directories_are_missing() {
    let (directory, engine) = new_node();
    write_value(&engine, "m", 1, 1);
    engine.flush_before_stop().unwrap();
    drop(engine);
    for name in ["data", "meta"] {
        fs::remove_dir_all(directory.path().join(name)).unwrap();
    }

    let error = Engine::open(config(&directory)).err().unwrap();
    assert!(matches!(error, StorageError::LostCatalog { .. }), "{error}");

    recover(&config(&directory)).unwrap();
    assert!(start(&directory).is_new().unwrap());
}
