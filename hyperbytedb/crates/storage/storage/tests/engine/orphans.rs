//! What a start does with files that are not in the catalog.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use storage::backup::recover;
use storage::{Engine, EngineConfig, StorageError};

use crate::change_helpers::ApplyChanges;
use crate::common::{ManualClocks, batch, float, list_files_recursively, visible_values, write};

const DAY: i64 = 86_400_000_000_000;

/// A stopped node with a file for each of two days, whose catalog the WAL confirms.
struct StoppedNode {
    directory: tempfile::TempDir,
    clocks: ManualClocks,
    files: Vec<PathBuf>,
}

impl StoppedNode {
    fn new() -> Self {
        let mut node = Self {
            directory: tempfile::tempdir().unwrap(),
            clocks: ManualClocks::new(19_700 * DAY),
            files: Vec::new(),
        };
        let engine = node.start();
        engine.create_database("db", None).unwrap();
        for day in 0..2 {
            write(
                &engine,
                batch("m", &[("a", day * DAY, &[("v", float(1.0))])]),
            );
            engine.flush().unwrap();
        }
        drop(engine);

        node.files = node.list().into_iter().collect();
        node
    }

    fn config(&self) -> EngineConfig {
        let mut config = EngineConfig::in_directory(self.directory.path());
        config.compaction.enabled = false;
        config
    }

    fn start(&self) -> Engine {
        Engine::open_with(self.config(), self.clocks.environment()).unwrap()
    }

    fn list(&self) -> BTreeSet<PathBuf> {
        list_files_recursively(&self.config().data_dir)
    }

    /// A path beside the first data file.
    fn beside(&self, name: &str) -> PathBuf {
        self.files[0].with_file_name(name)
    }

    /// Leaves a copy of the first data file as a crash would, and returns its path as an orphan.
    fn add_orphan(&self) -> PathBuf {
        fs::copy(&self.files[0], self.beside("000000000007.parquet")).unwrap();
        self.beside("000000000007.parquet.orphan")
    }
}

fn create_file(path: &Path) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, "text").unwrap();
}

#[test]
fn start_and_rebuild_leave_the_files_of_others_and_links_alone() {
    let node = StoppedNode::new();
    let data_dir = node.config().data_dir;
    for suffix in [
        "parquet",
        "parquet.tmp",
        "part",
        "parquet.away",
        "parquet.orphan",
    ] {
        for stem in [
            "report",
            "backups/files/ID/db/autogen/m/1970-01-01/000000000001",
            "db/autogen/m/1970-01-01/report",
            "db/autogen/m/old/000000000001",
        ] {
            create_file(&data_dir.join(format!("{stem}.{suffix}")));
        }
    }
    for suffix in ["damaged", "untrusted", "unreadable", "bak"] {
        create_file(&node.beside(&format!("000000000001.parquet.{suffix}")));
    }
    symlink(&node.files[0], node.beside("000000000002.parquet")).unwrap();
    let before = node.list();

    for _ in 0..2 {
        assert_eq!(node.start().status().orphaned_files, 0);
        node.clocks.advance(4 * DAY);
    }
    fs::remove_dir_all(node.config().meta_dir).unwrap();
    assert_eq!(recover(&node.config()).unwrap().unreadable, []);
    assert_eq!(visible_values(&node.start(), "m").len(), 2);
    assert_eq!(node.list(), before);
}

#[test]
fn new_node_starts_beside_the_files_of_others_but_not_beside_its_own() {
    let directory = tempfile::tempdir().unwrap();
    let config = EngineConfig::in_directory(directory.path());
    create_file(&config.data_dir.join("reports/september.parquet"));
    drop(Engine::open(config.clone()).unwrap());

    fs::remove_dir_all(&config.meta_dir).unwrap();
    create_file(
        &config
            .data_dir
            .join("d/p/m/2026-01-01/000000000001.parquet"),
    );
    let error = Engine::open(config).err().unwrap();
    assert!(matches!(error, StorageError::LostCatalog { .. }), "{error}");
}

#[test]
fn orphan_of_a_crash_stays_for_three_days_and_unfinished_files_go_at_once() {
    let node = StoppedNode::new();
    let orphan = node.add_orphan();
    for suffix in ["parquet.tmp", "parquet.3.part", "parquet.away"] {
        create_file(&node.beside(&format!("000000000007.{suffix}")));
    }

    for _ in 0..2 {
        assert_eq!(node.start().corrupt_files(), None);
        assert_eq!(
            node.list(),
            node.files.iter().chain([&orphan]).cloned().collect()
        );
        node.clocks.advance(2 * DAY);
    }
    assert_eq!(node.start().status().orphaned_files, 0);
    assert!(!orphan.exists());
}

#[test]
fn orphan_goes_early_on_a_full_disk_but_never_while_a_file_is_missing() {
    let node = StoppedNode::new();
    let orphan = node.add_orphan();
    let start_on_full_disk = || {
        let mut config = node.config();
        config.disk_free_bytes_min = u64::MAX / 4;
        Engine::open_with(config, node.clocks.environment()).unwrap();
    };

    let elsewhere = node.directory.path().join("elsewhere");
    fs::rename(&node.files[1], &elsewhere).unwrap();
    start_on_full_disk();
    node.clocks.advance(4 * DAY);
    start_on_full_disk();
    assert!(orphan.exists());

    // The start has left the directory of the missing file.
    fs::rename(elsewhere, &node.files[1]).unwrap();
    drop(node.start());
    assert!(!orphan.exists());

    node.add_orphan();
    start_on_full_disk();
    assert_eq!(node.list().len(), 2);
}

#[test]
fn orphan_that_cannot_be_renamed_stays_and_does_not_stop_the_start() {
    let node = StoppedNode::new();
    let orphan = node.add_orphan();
    create_file(&orphan);

    assert_eq!(visible_values(&node.start(), "m").len(), 2);
    assert_eq!(fs::read(&orphan).unwrap(), b"text");
    assert!(orphan.with_extension("").exists());
}
