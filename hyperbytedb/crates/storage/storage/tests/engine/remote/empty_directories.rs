//! The download of a lost file goes into a directory that may be empty, and the purger removes such directories.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::{fs, io};

use storage::faults::FaultInjector;
use storage::{Engine, EngineConfig, Environment};
use test_support::wait;

use super::{DAY, FakeBucket, open};
use crate::change_helpers::ApplyChanges;
use crate::common::{batch, float, list_files_recursively, manual_clock, write};

/// Does what the purger does after it has removed a file from the directory, at the moment of each directory sync.
struct RemoveIfEmpty(PathBuf);

impl FaultInjector for RemoveIfEmpty {
    fn before(&self, effect: &'static str) -> io::Result<()> {
        if effect == "directory sync" {
            let _fails_unless_empty = fs::remove_dir(&self.0);
        }
        Ok(())
    }
}

#[test]
fn lost_file_is_downloaded_although_empty_directories_are_removed_meanwhile() {
    let node = tempfile::tempdir().unwrap();
    let objects = tempfile::tempdir().unwrap();
    let engine = open(node.path(), None).unwrap();
    engine.create_database("db", None).unwrap();
    for time in [0, DAY] {
        write(&engine, batch("m", &[("a", time, &[("v", float(1.0))])]));
    }
    engine.flush().unwrap();
    drop(engine);

    let data = node.path().join("data");
    let file = list_files_recursively(&data).pop_first().unwrap();
    let content = fs::read(&file).unwrap();
    let name = file.strip_prefix(&data).unwrap().display().to_string();
    fs::rename(&file, objects.path().join(name.replace('/', "+"))).unwrap();

    let environment = Environment {
        clock: manual_clock(1_700_000_000_000_000_000),
        faults: Arc::new(RemoveIfEmpty(file.parent().unwrap().into())),
        remote: Some(Arc::new(FakeBucket {
            directory: objects.path().into(),
            bytes_read: AtomicU64::new(0),
        })),
        ..Environment::default()
    };
    let mut config = EngineConfig::in_directory(node.path());
    config.compaction.enabled = false;
    let _engine = Engine::open_with(config, environment).unwrap();

    wait::until_within(
        "the file is downloaded",
        super::FIRST_DOWNLOAD_DEADLINE,
        || file.exists().then_some(()),
    );
    assert_eq!(fs::read(&file).unwrap(), content);
}
