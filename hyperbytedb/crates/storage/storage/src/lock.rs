//! A directory lock that keeps a node and an offline command from writing to the same directories.

use std::fs::File;
use std::io::ErrorKind;
use std::path::Path;
use std::time::SystemTime;

use rustix::fs::{FlockOperation, fcntl_lock};

use crate::config::EngineConfig;
use crate::error::{Result, StorageError};

/// The file that RocksDB keeps locked while a database is open. It must not be replaced: a new file of the same name
/// would have a separate lock.
pub const LOCK_FILE: &str = "LOCK";

/// Locks the directories of a stopped engine as long as this value lives.
///
/// These are per-process locks, so opening and closing the catalog in the same process releases its lock. Commands
/// therefore open the catalog last.
#[derive(Debug)]
pub struct DirectoryLock {
    _files: [File; 2],
}

impl DirectoryLock {
    /// # Errors
    /// When a node runs in one of the directories, or one cannot be used.
    pub fn acquire(config: &EngineConfig) -> Result<Self> {
        Ok(Self {
            _files: [lock(&config.meta_dir)?, lock(&config.wal_dir)?],
        })
    }

    /// Returns true if another process has locked a directory. It writes nothing, so it works on a read-only disk.
    ///
    /// # Errors
    /// When the directory's lock file cannot be read.
    pub fn is_held(directory: &Path) -> Result<bool> {
        let path = directory.join(LOCK_FILE);
        let file = match File::open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
            Err(error) => return Err(StorageError::io("cannot open file", path, error)),
        };

        // No node runs on a file system that has no locks, so other errors mean that nobody holds this one.
        let outcome = fcntl_lock(&file, FlockOperation::NonBlockingLockShared);
        Ok(matches!(
            outcome,
            Err(rustix::io::Errno::AGAIN | rustix::io::Errno::ACCESS)
        ))
    }
}

fn lock(directory: &Path) -> Result<File> {
    let io_error = |error| StorageError::io("cannot lock directory", directory, error);
    std::fs::create_dir_all(directory).map_err(io_error)?;
    let mut options = File::options();
    options.create(true).truncate(false).read(true).write(true);
    let file = options.open(directory.join(LOCK_FILE)).map_err(io_error)?;
    match fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => {
            // A repair by root gives the service only the files that it has changed, and one that was killed may have
            // created this one. Only the file's owner may set the time, and only root needs to.
            #[allow(
                clippy::disallowed_methods,
                reason = "the time of a file, not of a point"
            )]
            let _ignored = file.set_modified(SystemTime::now());
            Ok(file)
        }
        Err(rustix::io::Errno::AGAIN | rustix::io::Errno::ACCESS) => {
            Err(StorageError::NodeRunning {
                path: directory.into(),
            })
        }
        Err(error) => Err(io_error(error.into())),
    }
}
