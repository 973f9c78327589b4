//! The tombstones that a single node has purged, while its WAL still has flushed entries from before the purge.
//!
//! A start skips those entries, but a rebuild of the catalog replays them, to get back the points of a damaged file. Without
//! these records, it would also bring back what was deleted or corrected. They also tell whether the WAL covers that file
//! (`damage::removals`).

use super::kind::RecordKind;
use super::record::Tombstone;
use super::transaction::with_number;
use super::{Catalog, CatalogTransaction, decode};
use crate::error::Result;
use crate::kv::DEFAULT_FAMILY;

/// The keys sort by this prefix.
fn position_key(position: u64) -> Vec<u8> {
    with_number(RecordKind::PurgedTombstone.key(), position)
}

impl CatalogTransaction {
    /// Records a tombstone that is purged when the WAL is flushed up to `position`.
    pub fn put_purged_tombstone(&mut self, position: u64, database: &str, tombstone: &Tombstone) {
        // A restart may give the sequence number of a purged tombstone to another one.
        let key = with_number(position_key(position), tombstone.version.0);
        self.put(with_number(key, tombstone.seq), &(database, tombstone));
    }
}

impl Catalog {
    /// Each purged tombstone with the stored name of its database, in the order of their purges.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn purged_tombstones(&self) -> Result<Vec<(String, Tombstone)>> {
        let mut tombstones = Vec::new();
        self.scan_kind(RecordKind::PurgedTombstone, |_, value| {
            tombstones.push(decode("a purged delete", value)?);
            Ok(())
        })?;
        Ok(tombstones)
    }

    /// Removes the records of the tombstones that hide nothing in a WAL that begins with the entry `first_retained`.
    ///
    /// # Errors
    /// When the catalog cannot be read or written.
    pub fn forget_purged_tombstones(&self, first_retained: u64) -> Result<()> {
        let end = position_key(first_retained);
        let mut transaction = CatalogTransaction::default();
        self.kv.scan(DEFAULT_FAMILY, &position_key(0), |key, _| {
            let is_obsolete = key < end.as_slice();
            if is_obsolete {
                transaction.batch.delete(key);
            }
            Ok(is_obsolete)
        })?;

        if transaction.batch.is_empty() {
            return Ok(());
        }
        // If a crash loses this change, the next truncation repeats it.
        self.commit_without_sync(transaction)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use super::*;
    use crate::catalog::record::{MeasurementScope, SeriesPredicate};
    use crate::clock::Version;
    use crate::faults::NoFaults;

    #[test]
    fn record_stays_exactly_as_long_as_the_wal_has_an_entry_from_before_its_purge() {
        let directory = tempfile::tempdir().unwrap();
        let catalog = Catalog::open(directory.path(), Arc::new(NoFaults)).unwrap();
        let mut transaction = CatalogTransaction::default();
        for position in [255, 256] {
            let tombstone = Tombstone {
                version: Version(1),
                floor: Version::ZERO,
                policy: None,
                measurements: MeasurementScope::All,
                renamed: BTreeMap::new(),
                series: SeriesPredicate::All,
                min_time: 0,
                max_time: 0,
                part: None,
                seq: 1,
                wal_position: 0,
            };
            transaction.put_purged_tombstone(position, "d", &tombstone);
        }
        catalog.commit(transaction).unwrap();

        for (first_retained, count) in [(255, 2), (256, 1), (257, 0)] {
            catalog.forget_purged_tombstones(first_retained).unwrap();
            assert_eq!(catalog.purged_tombstones().unwrap().len(), count);
        }
    }
}
