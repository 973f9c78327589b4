//! What the owner of an engine needs after a write to the WAL or the catalog has failed.
//!
//! The engine then goes on serving reads and refuses writes. Only opening it again ends that, since nobody knows whether
//! the failed write has reached the disk. Opening fails, too, while the fault lasts, and would leave the owner without
//! reads. So the owner first waits until a test write succeeds.
//!
//! Meanwhile, an operator may unmount or replace disks, and memory may then have the only copy of the latest points. So
//! the owner's last step is [`Engine::prepare_restart`].

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use crate::disk::free_bytes;
use crate::engine::Engine;
use crate::error::{Result, StorageError};
use crate::faults::FaultInjector;
use crate::state::DataIdentity;
use crate::wal::Wal;

/// More files than RocksDB creates when it opens a database. They take inodes and file descriptors.
const TEST_FILES: usize = 16;
const TEST_BYTES: usize = 1 << 20;

impl Engine {
    /// The error since which the WAL or the catalog takes no writes, if any.
    #[must_use]
    pub fn store_failure(&self) -> Option<StorageError> {
        self.state.check_stores().err()
    }

    /// Returns true if the disk of the WAL or the catalog was unmounted or replaced. The engine must not be dropped then:
    /// closing RocksDB deletes the files that it does not know from whichever directory its path leads to.
    #[must_use]
    pub fn has_detached_store(&self) -> bool {
        self.state.detached_store().is_some()
    }

    /// Makes the WAL fail if a store is detached. Writes would still succeed on the old disk, where the next start does
    /// not look. It may block on a disk that hangs.
    pub fn fail_wal_if_detached(&self) {
        self.state.fail_wal_if_detached();
    }

    /// Checks that the directories of the WAL and the catalog take synced writes now. On a full disk, it first gives up
    /// the ballast. It leaves no file behind.
    ///
    /// # Errors
    /// When a disk is no longer mounted, a file cannot be created, written or synced, or the catalog has no room to be
    /// opened.
    pub fn test_write(&self) -> Result<()> {
        let state = &self.state;
        state.check_disks_mounted()?;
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

    /// Checks that the directories still hold this engine's data, and then flushes. A failed flush is no error while the
    /// WAL has the points. Returns what the next start must find.
    ///
    /// # Errors
    /// When opening the directories anew would lose points.
    pub fn prepare_restart(&self) -> Result<DataIdentity> {
        let state = &self.state;
        let identity = state.data_identity();
        identity.clone().without_wal().check(&state.config)?;
        state.check_newest_file()?;
        let is_wal_replaced = state.is_wal_replaced()?;

        let Err(error) = self.flush() else {
            return Ok(state.data_identity().without_wal());
        };

        let positions = self.positions();
        if positions.flushed == positions.visible {
            return Ok(identity.without_wal());
        }
        // A copy that was made while clients wrote has the right identity, but not the latest entries.
        if is_wal_replaced || last_entry_on_disk(&state.config.wal_dir)? < positions.visible {
            let cause = format!(
                "only memory has the latest points, and they cannot be flushed ({error}). If that lasts, query them, \
                 and restart the node yourself"
            );
            let operation = if is_wal_replaced {
                "there is no WAL in"
            } else {
                "there is only an earlier copy of the WAL in"
            };
            return Err(StorageError::io(operation, &state.config.wal_dir, cause));
        }
        tracing::warn!(%error, "cannot flush before the restart; the WAL still has all points");
        Ok(identity)
    }
}

/// The position of the last entry that the next start would find.
fn last_entry_on_disk(wal_dir: &Path) -> Result<u64> {
    // A reader that logs to this process creates no temporary file.
    let wal = Wal::open_read_only(wal_dir, wal_dir)?;
    Ok(wal.last().unwrap_or(0))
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
