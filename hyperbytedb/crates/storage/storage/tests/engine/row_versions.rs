//! Releases that read at most format 8 drop the row versions of a standalone node, so they must refuse its catalog.

use std::path::Path;

use points::calendar::DAY_NS;
use storage::backup::restore;
use storage::{Engine, EngineConfig};

use crate::common::{Value, batch, copy_tree, open, write};

const FORMAT_KEY: &[u8] = b"v";

fn open_catalog(directory: &Path) -> rocksdb::DB {
    rocksdb::DB::open_default(directory.join("meta")).unwrap()
}

fn format(directory: &Path) -> String {
    let value = open_catalog(directory).get(FORMAT_KEY).unwrap();
    String::from_utf8(value.unwrap()).unwrap()
}

/// Backlogs of 10 and of 20 days take turns and overwrite each other. Returns true if a file then has row versions.
fn write_backlogs(engine: &Engine, count: i64) -> bool {
    for flush in 0..count {
        let fields = [("v", Value::Int(flush))];
        let ages = 0..10 + flush % 2 * 10;
        let points = ages.map(|age| ("a", (100 - age) * DAY_NS, &fields[..]));
        write(engine, batch("m", &points.collect::<Vec<_>>()));
        engine.flush().unwrap();
        while engine.run_due_compactions() {}
    }
    let files = engine.with_schema(|schema| schema.tables(None))[0].files();
    files.iter().any(|file| file.has_versions)
}

fn open_node(directory: &Path, keep_versions: bool) -> Engine {
    open(directory, |config| {
        config.flush_rows = 1_000;
        config.layout.keep_versions = keep_versions;
    })
}

#[test]
fn row_versions_of_a_standalone_node_raise_the_format_in_a_compaction_a_start_and_a_restore() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_node(directory.path(), false);
    assert!(write_backlogs(&engine, 20));
    let restored = tempfile::tempdir().unwrap();
    let manifest = engine.backup(None).unwrap().manifest.clone();
    drop(engine);
    assert_eq!(format(directory.path()), "9");

    copy_tree(
        &directory.path().join("data"),
        &restored.path().join("data"),
    );
    restore(&EngineConfig::in_directory(restored.path()), &manifest).unwrap();
    assert_eq!(format(restored.path()), "9");

    // Earlier builds left such a catalog.
    open_catalog(directory.path()).put(FORMAT_KEY, "2").unwrap();
    drop(open_node(directory.path(), false));
    assert_eq!(format(directory.path()), "9");
}

#[test]
fn format_stays_without_row_versions_and_on_a_cluster_node() {
    for keep_versions in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let engine = open_node(directory.path(), keep_versions);
        assert_eq!(write_backlogs(&engine, 2), keep_versions);
        engine.compact(None).unwrap();
        drop(engine);

        drop(open_node(directory.path(), keep_versions));
        assert_eq!(format(directory.path()), "2");
    }
}
