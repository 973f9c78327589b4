//! A node that keeps everything on one disk flushes its tiny tables more rarely than other nodes do.

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use storage::{EngineConfig, PendingBytes, RemoteStore, ReplicationConfig};
use tempfile::TempDir;

use super::Node;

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
