//! Upgrades catalogs written by earlier versions.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::file::FileEntry;
use super::kind::RecordKind;
use super::record::{MeasurementScope, SeriesPredicate, Tombstone};
use super::{
    Catalog, CatalogTransaction, FORMAT_ALTERED, FORMAT_BASE, FORMAT_LATEST, FORMAT_ROW_VERSIONS,
    decode, split_table_key, truncated_key_error,
};
use crate::clock::Version;
use crate::config::FileLayout;
use crate::error::{Result, StorageError};

/// A tombstone in format 1, where it belonged to a table.
#[derive(Debug, Deserialize)]
struct TombstoneV1 {
    version: Version,
    series: SeriesPredicate,
    min_time: i64,
    max_time: i64,
}

impl Catalog {
    /// Converts records from an older release to the current format. That release cannot read them afterwards.
    /// `wal_position` is the position of the last WAL entry.
    ///
    /// # Errors
    /// When the records come from a later version, are corrupt or cannot be written.
    pub fn upgrade(&self, wal_position: u64) -> Result<()> {
        match self.format()? {
            FORMAT_ALTERED => return self.extract_renames(),
            FORMAT_BASE..=FORMAT_LATEST => return Ok(()),
            1 => {}
            format => {
                return Err(StorageError::NewerFormat {
                    format,
                    supported: FORMAT_LATEST,
                });
            }
        }
        let mut tombstones = Vec::new();
        let mut transaction = CatalogTransaction::default();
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
        transaction.put(RecordKind::Format.key(), &FORMAT_BASE);
        self.commit(transaction)
    }

    /// Raises the format if an older release would drop the row versions of one of these files. Call it before a new
    /// file is committed.
    ///
    /// # Errors
    /// When the catalog cannot be read or written.
    pub fn protect_row_versions<'a>(
        &self,
        layout: FileLayout,
        mut files: impl Iterator<Item = &'a FileEntry>,
    ) -> Result<()> {
        // All releases keep the versions of a cluster node, and those of migrated values.
        let is_at_risk = |file: &FileEntry| {
            file.has_versions && !layout.keep_versions && !file.min_version.is_migrated()
        };
        if !files.any(is_at_risk) || self.format()? >= FORMAT_ROW_VERSIONS {
            return Ok(());
        }

        let mut transaction = CatalogTransaction::default();
        transaction.put(RecordKind::Format.key(), &FORMAT_ROW_VERSIONS);
        self.commit(transaction)
    }

    /// Moves the renames of measurements from the records of their databases into records of their own.
    fn extract_renames(&self) -> Result<()> {
        let mut databases = self.databases()?;
        databases.retain(|database| !database.measurement_names.is_empty());
        if databases.is_empty() {
            return Ok(());
        }
        let mut transaction = CatalogTransaction::default();
        for database in &databases {
            transaction.put_database(database);
        }
        self.commit(transaction)
    }
}
