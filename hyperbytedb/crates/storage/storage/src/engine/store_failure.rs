//! What the owner of an engine needs after a write to the WAL or the catalog has failed.
//!
//! The engine then goes on serving reads and refuses writes. Only opening it again ends that, since nobody knows whether
//! the failed write has reached the disk. Opening fails, too, while the fault lasts, and would leave the owner without
//! reads. So the owner first waits until a test write succeeds.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use crate::disk::free_bytes;
use crate::engine::Engine;
use crate::error::{Result, StorageError};
use crate::faults::FaultInjector;

/// More files than RocksDB creates when it opens a database. They take inodes and file descriptors.
const TEST_FILES: usize = 16;
const TEST_BYTES: usize = 1 << 20;

impl Engine {
    /// The error since which the WAL or the catalog takes no writes, if any.
    #[must_use]
    pub fn store_failure(&self) -> Option<StorageError> {
        self.state.check_stores().err()
    }

    /// Checks that the directories of the WAL and the catalog take synced writes now. On a full disk, it first gives up
    /// the ballast. It leaves no file behind.
    ///
    /// # Errors
    /// When a file cannot be created, written or synced, or the catalog has no room to be opened.
    pub fn test_write(&self) -> Result<()> {
        let state = &self.state;
        state.ballast.release_on_full_disks();

        for directory in [&state.config.wal_dir, &state.config.meta_dir] {
            write_test_files(directory, &*state.faults)
                .map_err(|error| StorageError::io("cannot write to", directory, error))?;
        }

        // Opening the catalog rewrites its logs as a table file.
        let meta_dir = &state.config.meta_dir;
        let needed = log_bytes(meta_dir) + TEST_BYTES as u64;
        if free_bytes(meta_dir).is_ok_and(|free| free < needed) {
            let cause = format!("that needs {} MiB of free space", needed.div_ceil(1 << 20));
            return Err(StorageError::io("cannot reopen", meta_dir, cause));
        }
        Ok(())
    }
}

/// The length of RocksDB's logs in a directory.
fn log_bytes(directory: &Path) -> u64 {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let logs = entries.filter(|entry| entry.path().extension().is_some_and(|it| it == "log"));
    logs.flat_map(|log| log.metadata())
        .map(|log| log.len())
        .sum()
}

fn write_test_files(directory: &Path, faults: &dyn FaultInjector) -> io::Result<()> {
    faults.before("test write")?;
    let others = (1..TEST_FILES).map(|_| tempfile::tempfile_in(directory));
    let _others: Vec<File> = others.collect::<io::Result<_>>()?;

    let mut file = tempfile::tempfile_in(directory)?;
    file.write_all(&vec![0; TEST_BYTES])?;
    file.sync_all()?;
    File::open(directory)?.sync_all()
}
