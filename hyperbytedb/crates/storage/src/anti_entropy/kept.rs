//! Stores the digests of files in the catalog. Without them, a restart would have to read ten years of values again.
//!
//! Digests are computed when replicas compare, not when a file is written: most files are compacted before their
//! digests are needed.

use std::sync::Arc;

use super::Compared;
use crate::catalog::CatalogTransaction;
use crate::catalog::sums::FileSums;
use crate::digest::Digest;
use crate::error::Result;
use crate::files::FileHandle;

/// The minimum number of rows per hour of a file whose digests are stored. With fewer, reading the file takes no longer
/// than reading its digests.
const ROWS_PER_HOUR_MIN: u64 = 16;

impl Compared<'_> {
    /// The stored digests of a file, if the catalog has them and no delete has changed them since.
    pub fn kept_sums(&self, file: &FileHandle) -> Result<Option<Vec<(i64, Digest)>>> {
        let kept = self.state.catalog.sums(&self.table.stored, file.id)?;
        let kept = kept.filter(|kept| kept.tombstone == self.newest_tombstone(file));
        Ok(kept.map(|kept| kept.hours))
    }

    /// Stores the digests of a file. A crash may lose them.
    pub fn keep_sums(&self, file: &FileHandle, hours: &[(i64, Digest)]) -> Result<()> {
        if file.rows < ROWS_PER_HOUR_MIN * hours.len() as u64 {
            return Ok(());
        }
        let sums = FileSums {
            tombstone: self.newest_tombstone(file),
            hours: hours.to_vec(),
        };
        let mut changes = CatalogTransaction::default();
        changes.sums(&self.table.stored, file.id, &sums);
        // Under this lock files are removed from the catalog, and their digests with them.
        let _positions = self.state.positions.lock();
        let is_there = |other: &Arc<FileHandle>| other.id == file.id;
        if self.table.is_dropped() || !self.table.read().files.iter().any(is_there) {
            return Ok(());
        }
        self.state.catalog.prepare(changes)
    }

    /// The newest delete that may hide points of a file; 0 if there is none.
    fn newest_tombstone(&self, file: &FileHandle) -> u64 {
        let stones = self.tombstones.iter();
        let concerned = stones.filter(|stone| stone.concerns_file(file));
        concerned
            .map(|stone| stone.tombstone.seq)
            .max()
            .unwrap_or(0)
    }
}
