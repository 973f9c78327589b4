//! Brings a catalog of an earlier format to the newest one.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::kind::RecordKind;
use super::record::{MeasurementScope, SeriesPredicate, Tombstone};
use super::{
    Catalog, CatalogTransaction, FORMAT_LATEST, decode, split_table_key, truncated_key_error,
};
use crate::clock::Version;
use crate::error::Result;

/// In this format, each tombstone belongs to a table. A new catalog has this number too.
const FORMAT_TABLE_TOMBSTONES: u64 = 1;
/// In this format, the record of a database contains the renames of its measurements.
const FORMAT_EMBEDDED_RENAMES: u64 = 4;

/// A tombstone in format 1.
#[derive(Debug, Deserialize)]
struct TombstoneV1 {
    version: Version,
    series: SeriesPredicate,
    min_time: i64,
    max_time: i64,
}

impl Catalog {
    /// Converts the records to the newest format, and stores its number with them. Nothing else may store that number,
    /// because the conversions depend on it. `wal_position` is the position of the last WAL entry.
    ///
    /// # Errors
    /// When the records come from a later version, are corrupt or cannot be written.
    pub fn upgrade(&self, wal_position: u64) -> Result<()> {
        let mut transaction = CatalogTransaction::default();
        match self.format()? {
            FORMAT_LATEST => return Ok(()),
            FORMAT_TABLE_TOMBSTONES => self.convert_tombstones(&mut transaction, wal_position)?,
            FORMAT_EMBEDDED_RENAMES => self.extract_renames(&mut transaction)?,
            _ => self.check_format()?,
        }
        transaction.put(RecordKind::Format.key(), &FORMAT_LATEST);

        // A commit would make the WAL confirm this catalog before the start has checked that they belong together.
        // This write need not be counted, because the next start repeats it if it is lost.
        self.kv.write(transaction.into_batch()?, true)
    }

    /// Moves the tombstones from their tables to their databases.
    fn convert_tombstones(
        &self,
        transaction: &mut CatalogTransaction,
        wal_position: u64,
    ) -> Result<()> {
        let mut tombstones = Vec::new();
        self.scan_kind(RecordKind::Tombstone, |key, value| {
            let (table, _) = split_table_key(key).ok_or_else(|| truncated_key_error("a delete"))?;
            let old: TombstoneV1 = decode(&table.measurement, value)?;
            tombstones.push((table, old));
            transaction.batch.delete(key);
            Ok(())
        })?;

        tombstones.sort_by_key(|(_, old)| old.version);
        for (seq, (table, old)) in (1..).zip(tombstones) {
            let tombstone = Tombstone {
                version: old.version,
                floor: Version::ZERO,
                policy: Some(table.policy),
                measurements: MeasurementScope::One(table.measurement),
                renamed: BTreeMap::new(),
                series: old.series,
                min_time: old.min_time,
                max_time: old.max_time,
                part: None,
                seq,
                wal_position,
            };
            transaction.put_tombstone(&table.database, &tombstone);
        }
        Ok(())
    }

    /// Moves the renames of measurements from the records of their databases into records of their own.
    fn extract_renames(&self, transaction: &mut CatalogTransaction) -> Result<()> {
        for database in self.databases()? {
            transaction.put_database(&database);
        }
        Ok(())
    }
}
