//! A node that keeps everything on one disk flushes its tiny tables more rarely than other nodes do.

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use storage::{
    EngineConfig, PendingBytes, RemoteStore, ReplicationConfig, SeriesPredicate, TimeSpan,
};
use tempfile::TempDir;
use test_support::wait;

use super::{MIDNIGHT, MINUTE, Node, write_into_policy};
use crate::change_helpers::ApplyChanges;
use crate::common::{delete, host_predicate, visible_values};

/// The S3 bucket of a node that has evicted no file.
struct EmptyBucket;

impl RemoteStore for EmptyBucket {
    fn request_range(&self, _path: &str, _offset: u64, _length: u64) -> PendingBytes {
        Box::new(|| Err(std::io::Error::from(ErrorKind::NotFound)))
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Setup {
    OneDisk,
    SeparateWal,
    S3,
    Cluster,
}

const OTHER_SETUPS: [Setup; 3] = [Setup::SeparateWal, Setup::S3, Setup::Cluster];

/// A node with the default schedule of flushes, and its directories.
struct Installation {
    node: Node,
    _directory: TempDir,
    _wal_directory: Option<TempDir>,
}

impl Installation {
    fn new(setup: Setup, configure: impl FnOnce(&mut EngineConfig)) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let wal_directory =
            (setup == Setup::SeparateWal).then(|| directory_on_another_device(directory.path()));
        let remote = (setup == Setup::S3).then(|| Arc::new(EmptyBucket) as Arc<dyn RemoteStore>);

        let defaults = EngineConfig::in_directory(directory.path());
        let node = Node::open_with_remote(directory.path(), remote, |config| {
            config.tiny_tables_per_flush_age = defaults.tiny_tables_per_flush_age;
            if let Some(wal_directory) = &wal_directory {
                config.wal_dir = wal_directory.path().join("wal");
            }
            if setup == Setup::Cluster {
                config.replication = Some(ReplicationConfig::default());
                config.layout.keep_versions = true;
            }
            configure(config);
        });

        Self {
            node,
            _directory: directory,
            _wal_directory: wal_directory,
        }
    }
}

fn directory_on_another_device(directory: &Path) -> TempDir {
    let device = |path: &Path| path.metadata().unwrap().dev();
    let parent = ["/dev/shm", env!("CARGO_TARGET_TMPDIR")]
        .into_iter()
        .find(|parent| device(Path::new(parent)) != device(directory))
        .expect(
            "/dev/shm or the target directory is on another device than the temporary directory",
        );
    tempfile::tempdir_in(parent).unwrap()
}

#[test]
fn flush_on_one_disk_waits_an_interval_for_every_ten_tiny_tables() {
    let home = Installation::new(Setup::OneDisk, |_| ());

    for (items, minutes) in [(10, 10), (11, 20), (35, 40)] {
        home.node.write_items(items);
        assert_eq!(home.node.minutes_until_flush(), minutes, "{items} items");
    }
}

#[test]
fn flush_of_a_few_dozen_tiny_tables_is_not_postponed_with_a_separate_wal_s3_or_a_cluster() {
    for setup in OTHER_SETUPS {
        let other = Installation::new(setup, |_| ());

        other.node.write_items(35);
        assert_eq!(other.node.minutes_until_flush(), 10, "{setup:?}");
    }
}

fn delete_item(node: &Node, measurement: &str) {
    delete(
        &node.engine,
        measurement,
        &SeriesPredicate::All,
        TimeSpan::ALL,
    )
    .unwrap();
}

fn wait_for_flush(node: &Node) {
    wait::until_true("the delete has caused a flush", || {
        node.engine.status().unflushed_bytes == 0
    });
}

#[test]
fn deletes_on_one_disk_do_not_hasten_the_flush_of_many_tiny_tables() {
    let home = Installation::new(Setup::OneDisk, |_| ());
    let node = &home.node;
    node.write_items(35);
    node.write_rows("forecast", 0..24);

    // The first delete leaves some points, and the others empty their tables.
    let half = TimeSpan::new(MIDNIGHT, MIDNIGHT + 11);
    delete(&node.engine, "forecast", &SeriesPredicate::All, half).unwrap();
    delete(&node.engine, "item0", &host_predicate("a"), TimeSpan::ALL).unwrap();
    delete_item(node, "item1");

    assert_eq!(node.minutes_until_flush(), 40);
    assert_eq!(visible_values(&node.engine, "forecast").len(), 12);
    assert!(visible_values(&node.engine, "item0").is_empty());
}

#[test]
fn delete_on_one_disk_requests_a_flush_of_ten_tiny_tables_but_not_of_eleven() {
    // Without postponement, as when `flush.interval_secs` is set.
    let home = Installation::new(Setup::OneDisk, |config| {
        config.flush_age_max = config.flush_age;
    });
    let node = &home.node;

    node.write_items(11);
    delete_item(node, "item0");
    assert!(!node.flushes_after(0));

    // If the first delete had requested a flush, no other one could do so within the same minute.
    node.engine.flush().unwrap();
    node.write_items(10);
    delete_item(node, "item0");
    wait_for_flush(node);
}

#[test]
fn delete_among_few_tiny_tables_does_not_hasten_the_flush_once_they_have_become_many() {
    let home = Installation::new(Setup::OneDisk, |_| ());
    let node = &home.node;

    // These points keep the delete from requesting the flush at once.
    node.engine.create_database("unrelated", None).unwrap();
    write_into_policy(&node.engine, "unrelated", "autogen");
    node.write_items(2);
    delete_item(node, "item0");

    node.write_items(35);
    assert_eq!(node.minutes_until_flush(), 40);
}

#[test]
fn delete_requests_or_hastens_the_flush_with_a_separate_wal_s3_or_a_cluster() {
    for setup in OTHER_SETUPS {
        let other = Installation::new(setup, |config| config.tiny_tables_per_flush_age = 5);
        let node = &other.node;

        node.write_items(12);
        delete_item(node, "item0");
        wait_for_flush(node);

        // A delete requests a flush at most once a minute, so the second one has to wait.
        node.write_items(12);
        delete_item(node, "item0");
        assert_eq!(node.minutes_until_flush(), 10, "{setup:?}");
    }
}

#[test]
fn delete_on_one_disk_that_is_low_on_space_requests_the_flush() {
    let disk = rustix::fs::statvfs(std::env::temp_dir()).unwrap();
    let home = Installation::new(Setup::OneDisk, |config| {
        config.disk_free_bytes_min = disk.f_bavail * disk.f_frsize / 10 * 7;
    });

    home.node.write_items(12);
    delete_item(&home.node, "item0");
    wait_for_flush(&home.node);
}

#[test]
fn points_that_were_deleted_without_a_flush_stay_deleted_after_a_crash() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), |_| ());
    node.write_items(12);
    node.write_rows("forecast", 0..24);

    // As openHAB does, which replaces a forecast by a newer one.
    node.clocks.advance(MINUTE);
    delete_item(&node, "forecast");
    node.write_rows("forecast", 0..6);
    let expected = visible_values(&node.engine, "forecast");
    assert_eq!(expected.len(), 6);
    assert_eq!(node.engine.positions().flushed, 0);
    drop(node);

    let node = Node::open(directory.path(), |_| ());
    assert_eq!(visible_values(&node.engine, "forecast"), expected);
}
