//! A position that the WAL is known to have reached. It lies beyond the flushed position while the WAL has unflushed
//! entries, so that a start without that WAL knows that points are missing.
//!
//! Each flush writes the record, and so does the first append after it. The later appends need not, because one lost
//! entry is reason enough to tell the owner.

use super::kind::RecordKind;
use super::{Catalog, CatalogTransaction, decode};
use crate::error::Result;

impl Catalog {
    /// Returns 0 if the catalog is from an earlier release.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn wal_reached(&self) -> Result<u64> {
        let record = self.kv.get(&RecordKind::WalReached.key())?;
        record.map_or(Ok(0), |value| decode("the WAL's position", &value))
    }

    /// Writes the record on its own. That is not counted as a transaction, so the catalog keeps its mark.
    ///
    /// # Errors
    /// When the record cannot be written.
    pub fn set_wal_reached(&self, position: u64, sync: bool) -> Result<()> {
        let mut transaction = CatalogTransaction::default();
        transaction.put_wal_reached(position);
        self.kv.write(transaction.into_batch()?, sync)
    }
}

impl CatalogTransaction {
    pub fn put_wal_reached(&mut self, position: u64) {
        self.put(RecordKind::WalReached.key(), &position);
    }
}
