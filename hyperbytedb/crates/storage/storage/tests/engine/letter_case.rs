//! Names that differ only in case, on a disk that ignores it.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use storage::backup::recover;
use storage::{Engine, EngineConfig, TableName, TimeSpan, WriteOrigin, WriteRequest};

use crate::change_helpers::ApplyChanges;
use crate::common::{Value, batch, block_on, list_files_recursively, visible_values_in};

const TABLES: [(&str, &str); 4] = [("d", "kWh"), ("d", "kwh"), ("d", "KWH"), ("D", "kWh")];

/// Few kernels can mount a disk that ignores case. As on such a disk, the probe's name in capitals leads to the probe.
fn config_that_ignores_case(directory: &Path) -> EngineConfig {
    let config = EngineConfig::in_directory(directory);
    fs::create_dir(&config.data_dir).unwrap();
    symlink(".writable", config.data_dir.join(".WRITABLE")).unwrap();
    config
}

fn write_index(engine: &Engine, index: usize, time: i64) {
    let (database, measurement) = TABLES[index];
    engine.create_database(database, None).unwrap();
    let fields = [("v", Value::Int(index as i64))];
    let write = engine.write(WriteRequest {
        database: database.into(),
        policy: None,
        batch: batch(measurement, &[("a", time, &fields)]),
        origin: WriteOrigin::Local,
        return_stored: false,
        options: Default::default(),
    });
    block_on(write).unwrap();
}

#[test]
fn names_that_differ_in_case_get_directories_that_the_disk_tells_apart_and_a_rebuild_reads() {
    let directory = tempfile::tempdir().unwrap();
    let config = config_that_ignores_case(directory.path());
    // Two spellings meet in one flush, and the others meet those on the disk, in the opposite order.
    for (time, indexes) in [(1, &[0, 1][..]), (2, &[3, 2, 1, 0])] {
        let engine = Engine::open(config.clone()).unwrap();
        for index in indexes {
            write_index(&engine, *index, time);
        }
        engine.flush().unwrap();
        engine.compact(None).unwrap();
        engine.flush_before_stop().unwrap();
    }

    let directories: BTreeSet<String> = list_files_recursively(&config.data_dir)
        .iter()
        .filter(|file| file.extension().is_some_and(|name| name == "parquet"))
        .map(|file| file.parent().unwrap().to_string_lossy().to_lowercase())
        .collect();
    assert_eq!(directories.len(), TABLES.len(), "{directories:?}");

    fs::remove_dir_all(&config.meta_dir).unwrap();
    recover(&config).unwrap();
    let engine = Engine::open(config).unwrap();
    for (index, (database, measurement)) in TABLES.into_iter().enumerate() {
        let name = TableName {
            database: database.into(),
            policy: "autogen".into(),
            measurement: measurement.into(),
        };
        let values = visible_values_in(&engine, &name, TimeSpan::ALL).into_values();
        let expected = vec![Value::Int(index as i64); if index < 2 { 2 } else { 1 }];
        assert_eq!(values.collect::<Vec<_>>(), expected);
    }
}
