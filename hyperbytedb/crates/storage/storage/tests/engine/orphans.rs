//! What a start does with files that are not in the catalog.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use storage::backup::recover;
use storage::faults::FaultInjector;
use storage::{Engine, EngineConfig, Environment, StorageError};

use crate::change_helpers::ApplyChanges;
use crate::common::{ManualClocks, batch, float, list_files_recursively, visible_values, write};
use crate::trees::copy_tree;

const COPY: &str = ".parquet.copy.orphan";
const KEPT: &str = ".parquet.kept";
const DAY: i64 = 86_400_000_000_000;

/// Once it is armed, everything fails after the next data file is finished, as if the node had crashed there.
#[derive(Default)]
pub struct CrashAfterFile {
    is_armed: AtomicBool,
    has_crashed: AtomicBool,
}

impl CrashAfterFile {
    pub fn arm(&self) {
        self.is_armed.store(true, Ordering::SeqCst);
    }
}

impl FaultInjector for CrashAfterFile {
    fn before(&self, effect: &'static str) -> io::Result<()> {
        if self.has_crashed.load(Ordering::SeqCst) {
            return Err(io::Error::other(format!("stopped before a {effect}")));
        }
        if effect == "file rename" && self.is_armed.load(Ordering::SeqCst) {
            self.has_crashed.store(true, Ordering::SeqCst);
        }
        Ok(())
    }
}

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

    fn start_on_full_disk(&self) -> Engine {
        let mut config = self.config();
        config.disk_free_bytes_min = u64::MAX / 4;
        Engine::open_with(config, self.clocks.environment()).unwrap()
    }

    /// Starts the node, and has it crash after the first file of some work.
    fn crash_in(&self, work: impl Fn(&Engine) -> storage::Result<()>) {
        let faults = Arc::new(CrashAfterFile::default());
        let environment = Environment {
            faults: faults.clone(),
            ..self.clocks.environment()
        };
        let engine = Engine::open_with(self.config(), environment).unwrap();
        faults.arm();
        work(&engine).unwrap_err();
    }

    fn write_point(&self, time: i64) {
        write(
            &self.start(),
            batch("m", &[("a", time, &[("v", float(2.0))])]),
        );
    }

    fn count(&self, suffix: &str) -> usize {
        self.list()
            .iter()
            .filter(|path| path.to_string_lossy().ends_with(suffix))
            .count()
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
fn copy_from_a_crash_stays_for_three_days_and_unfinished_files_go_at_once() {
    let node = StoppedNode::new();
    node.write_point(1);
    node.crash_in(Engine::flush);
    node.start().flush().unwrap();
    node.crash_in(|engine| engine.compact(None));
    let orphan = node
        .list()
        .into_iter()
        .max_by_key(|path| path.file_name().unwrap().to_owned())
        .unwrap();
    for suffix in ["parquet.tmp", "parquet.3.part", "parquet.away"] {
        create_file(&orphan.with_extension(suffix));
    }

    for _ in 0..2 {
        node.start().compact(None).unwrap();
        assert_eq!(node.count(COPY), 2);
        assert_eq!(node.list().len(), node.count(".parquet") + 2);
        node.clocks.advance(2 * DAY);
    }
    assert_eq!(node.start().status().orphaned_files, 0);
    assert_eq!(node.list().len(), node.count(".parquet"));
}

#[test]
fn copy_goes_early_on_a_full_disk_but_never_while_a_file_is_missing_or_corrupt() {
    let node = StoppedNode::new();
    node.write_point(1);
    node.crash_in(Engine::flush);
    let file = &node.files[1];
    let bytes = fs::read(file).unwrap();

    fs::write(file, "truncated").unwrap();
    node.start_on_full_disk();
    fs::remove_file(file).unwrap();
    node.start_on_full_disk();
    fs::write(file, vec![0; bytes.len()]).unwrap();
    node.start_on_full_disk();
    assert_eq!(node.count(COPY), 1);

    fs::write(file, bytes).unwrap();
    node.start_on_full_disk();
    assert_eq!(node.list().len(), 2);
}

/// After a rebuild, the WAL lacks the first positions that a flush covers.
#[test]
fn loop_of_crashes_after_a_rebuild_leaves_only_copies() {
    let node = StoppedNode::new();
    node.write_point(1);
    fs::remove_dir_all(node.config().meta_dir).unwrap();
    recover(&node.config()).unwrap();

    for time in 2..5 {
        node.crash_in(Engine::flush);
        node.write_point(time);
    }
    assert_eq!(node.count(COPY), 3);
    assert_eq!(node.start_on_full_disk().status().orphaned_files, 0);
}

#[test]
fn copy_is_kept_once_the_wal_with_its_entries_is_lost() {
    let node = StoppedNode::new();
    node.write_point(1);
    node.crash_in(Engine::flush);
    assert_eq!(node.start().orphan_warning(), None);

    fs::remove_dir_all(node.config().wal_dir).unwrap();
    assert!(node.start_on_full_disk().orphan_warning().is_some());
    recover(&node.config()).unwrap();
    assert_eq!(visible_values(&node.start(), "m").len(), 3);
}

#[test]
fn file_of_a_clone_with_the_same_wal_positions_is_kept() {
    let node = StoppedNode::new();
    let clone = StoppedNode {
        directory: tempfile::tempdir().unwrap(),
        clocks: ManualClocks::new(node.clocks.now() + DAY),
        files: Vec::new(),
    };
    copy_tree(node.directory.path(), clone.directory.path());
    node.write_point(1);
    clone.write_point(2);
    clone.start().flush().unwrap();

    copy_tree(&clone.config().data_dir, &node.config().data_dir);
    node.start_on_full_disk();
    assert_eq!(node.count(KEPT), 1);
}

#[test]
fn orphans_without_proof_stay_for_good_and_replace_no_other() {
    let node = StoppedNode::new();
    fs::copy(&node.files[0], node.beside("000000000007.parquet")).unwrap();
    // An earlier release has renamed this one.
    fs::copy(&node.files[1], node.beside("000000000007.parquet.orphan")).unwrap();
    create_file(&node.beside("000000000008.parquet"));

    for _ in 0..2 {
        let engine = node.start_on_full_disk();
        assert_eq!(engine.corrupt_files(), None);
        assert!(engine.orphan_warning().unwrap().starts_with("3 orphan"));
        assert_eq!(node.count(KEPT), 3);
        node.clocks.advance(4 * DAY);
    }

    let engine = node.start();
    for file in node.list().iter().filter(|file| !node.files.contains(file)) {
        fs::remove_file(file).unwrap();
    }
    assert_eq!(engine.orphan_warning(), None);
}

#[test]
fn flush_that_fails_at_its_second_file_removes_the_first() {
    let node = StoppedNode::new();
    node.write_point(1);
    node.write_point(5 * DAY);
    create_file(&node.config().data_dir.join("db/autogen/m/1970-01-06"));

    node.start().flush().unwrap_err();
    assert_eq!(node.count(".parquet"), 2);
}
