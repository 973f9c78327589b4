//! Stores the digests of files in the catalog. Otherwise, years of values would have to be reread after a restart.
//!
//! Digests are computed when replicas compare, not when a file is written: most files are compacted before their
//! digests are needed.

use std::sync::Arc;

use super::FlushedTable;
use crate::catalog::CatalogTransaction;
use crate::catalog::digests::FileDigests;
use crate::digest::Digest;
use crate::error::Result;
use crate::files::FileHandle;

/// Without S3, a file's digests are stored only if it has at least this many rows per hour. With fewer rows, reading the
/// file takes no longer than reading its digests.
const MIN_ROWS_PER_HOUR: u64 = 16;

impl FlushedTable<'_> {
    /// The stored digests of a file, if the catalog has them and no delete has changed them since.
    pub fn load_digests(&self, file: &FileHandle) -> Result<Option<Vec<(i64, Digest)>>> {
        let stored = self
            .state
            .catalog
            .file_digests(&self.table.stored_name, file.id)?;
        let stored = stored.filter(|stored| stored.tombstone == self.newest_tombstone(file));
        Ok(stored.map(|stored| stored.hours))
    }

    /// Stores the digests of a file. A crash may lose them.
    pub fn store_digests(&self, file: &FileHandle, hours: &[(i64, Digest)]) -> Result<()> {
        let may_be_evicted = self.state.data_files.remote().is_some();
        if !may_be_evicted && file.rows < MIN_ROWS_PER_HOUR * hours.len() as u64 {
            return Ok(());
        }

        let digests = FileDigests {
            tombstone: self.newest_tombstone(file),
            hours: hours.to_vec(),
        };
        let mut transaction = CatalogTransaction::default();
        transaction.put_digests(&self.table.stored_name, file.id, &digests);
        // Files and their digests are removed from the catalog under this lock.
        let _positions = self.state.positions.lock();
        let is_same_file = |other: &Arc<FileHandle>| other.id == file.id;
        if self.table.is_dropped() || !self.table.read().files.iter().any(is_same_file) {
            return Ok(());
        }
        self.state.catalog.commit_without_sync(transaction)
    }

    /// The sequence number of the newest tombstone that may hide points of a file; 0 if there is none.
    fn newest_tombstone(&self, file: &FileHandle) -> u64 {
        self.tombstone_seqs(file).into_iter().max().unwrap_or(0)
    }
}
