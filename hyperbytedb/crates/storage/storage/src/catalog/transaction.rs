//! Catalog changes that are applied together, and the keys of their records.
//!
//! The keys of tables, tombstones and renames contain stored names. All other keys contain current names.

use rocksdb::WriteBatch;
use serde::Serialize;

use super::applied::{AppliedResult, LastApplied, MAX_RETAINED_RESULTS};
use super::database::Database;
use super::file::FileEntry;
use super::kind::RecordKind;
use super::names::MeasurementNames;
use super::record::{LastRun, TableName, Tombstone, User};
use super::{CatalogIdentity, FlushPosition, GarbageRecord, TableRecord};
use crate::clock::trust::ClockRecord;
use crate::error::{Result, StorageError};
use crate::wal::Watermarks;

/// Changes that are applied atomically.
#[derive(Default)]
pub struct CatalogTransaction {
    pub(super) batch: WriteBatch,
    /// The identity that the transaction gives the catalog.
    pub(super) identity: Option<CatalogIdentity>,
    /// Why a record is missing from the batch.
    error: Option<StorageError>,
}

fn push_name(key: &mut Vec<u8>, name: &str) {
    key.extend_from_slice(&(name.len() as u32).to_be_bytes());
    key.extend_from_slice(name.as_bytes());
}

/// The key of a record with a single name: a database, a user, or a file to be removed.
pub(super) fn database_key(kind: RecordKind, database: &str) -> Vec<u8> {
    let mut key = kind.key().to_vec();
    push_name(&mut key, database);
    key
}

pub(super) fn query_key(kind: RecordKind, database: &str, query: &str) -> Vec<u8> {
    let mut key = database_key(kind, database);
    push_name(&mut key, query);
    key
}

pub(super) fn table_key(kind: RecordKind, table: &TableName) -> Vec<u8> {
    let mut key = database_key(kind, &table.database);
    push_name(&mut key, &table.policy);
    push_name(&mut key, &table.measurement);
    key
}

pub(super) fn with_number(prefix: impl Into<Vec<u8>>, number: u64) -> Vec<u8> {
    let mut key = prefix.into();
    key.extend_from_slice(&number.to_be_bytes());
    key
}

pub(super) fn encode(value: &impl Serialize) -> Result<Vec<u8>> {
    serde_json::to_vec(value).map_err(|error| StorageError::UnencodableRecord(error.to_string()))
}

impl CatalogTransaction {
    pub(super) fn put(&mut self, key: impl AsRef<[u8]>, value: &impl Serialize) {
        if let Some(bytes) = self.encode(value) {
            self.batch.put(key, bytes);
        }
    }

    /// Returns `None` if the value cannot be encoded, which makes the whole transaction fail.
    pub(super) fn encode(&mut self, value: &impl Serialize) -> Option<Vec<u8>> {
        match encode(value) {
            Ok(bytes) => Some(bytes),
            Err(error) => {
                self.error.get_or_insert(error);
                None
            }
        }
    }

    /// # Errors
    /// When one of the records could not be encoded.
    pub(super) fn into_batch(self) -> Result<WriteBatch> {
        self.error.map_or(Ok(self.batch), Err)
    }

    /// The size of all changes so far in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.batch.size_in_bytes()
    }

    pub fn put_flush_position(&mut self, position: &FlushPosition) {
        self.put(RecordKind::Position.key(), position);
    }

    pub fn put_identity(&mut self, identity: &CatalogIdentity) {
        self.put(RecordKind::Identity.key(), identity);
        self.identity = Some(*identity);
    }

    pub fn put_watermarks(&mut self, watermarks: &Watermarks) {
        self.put(RecordKind::Watermarks.key(), &watermarks.list());
    }

    /// Records whether anything was ever created here.
    pub fn set_new(&mut self, is_new: bool) {
        if is_new {
            self.batch.put(RecordKind::New.key(), []);
        } else {
            self.batch.delete(RecordKind::New.key());
        }
    }

    pub fn put_last_applied(&mut self, applied: &LastApplied) {
        self.put(RecordKind::Applied.key(), applied);
    }

    /// Adds a result, which replaces the oldest one.
    pub fn put_applied_result(&mut self, result: &AppliedResult) {
        let key = with_number(
            RecordKind::Result.key(),
            result.index % MAX_RETAINED_RESULTS,
        );
        self.put(key, result);
    }

    pub fn put_clock(&mut self, record: &ClockRecord) {
        self.put(RecordKind::Clock.key(), record);
    }

    /// Writes a database with all renames of its measurements.
    pub fn put_database(&mut self, database: &Database) {
        self.update_database(database);
        self.remove_prefix(&database_key(RecordKind::Rename, database.stored_name()));
        for index in 0..database.measurement_names.len() {
            self.put_rename(database, index);
        }
    }

    /// Writes a database without the renames of its measurements, which have records of their own.
    pub fn update_database(&mut self, database: &Database) {
        let record = Database {
            measurement_names: MeasurementNames::default(),
            ..database.clone()
        };
        self.put(database_key(RecordKind::Database, &database.name), &record);
    }

    /// Writes the record of the database's measurement rename at `index`.
    pub fn put_rename(&mut self, database: &Database, index: usize) {
        if let Some(rename) = database.measurement_names.renames_from(index).next() {
            let key = with_number(
                database_key(RecordKind::Rename, database.stored_name()),
                index as u64,
            );
            self.put(key, rename);
        }
    }

    pub fn put_user(&mut self, user: &User) {
        self.put(database_key(RecordKind::User, &user.name), user);
    }

    pub fn remove_user(&mut self, name: &str) {
        self.batch.delete(database_key(RecordKind::User, name));
    }

    /// Removes a database with all its records. Its files become garbage.
    pub fn remove_database(&mut self, database: &Database) {
        self.remove_database_name(&database.name);
        for kind in [
            RecordKind::Table,
            RecordKind::Series,
            RecordKind::File,
            RecordKind::Digests,
            RecordKind::Tombstone,
            RecordKind::Rename,
        ] {
            self.remove_prefix(&database_key(kind, database.stored_name()));
        }
    }

    /// Removes the records that are keyed by the database's current name.
    pub fn remove_database_name(&mut self, name: &str) {
        self.batch.delete(database_key(RecordKind::Database, name));
        self.remove_prefix(&database_key(RecordKind::LastRun, name));
        self.remove_prefix(&database_key(RecordKind::RunGaps, name));
        self.remove_backfills(name);
    }

    pub fn put_table(&mut self, table: &TableName, record: &TableRecord) {
        self.put(table_key(RecordKind::Table, table), record);
    }

    /// Removes a table with its series and files. The files become garbage.
    pub fn remove_table(&mut self, table: &TableName) {
        self.batch.delete(table_key(RecordKind::Table, table));
        for kind in [RecordKind::Series, RecordKind::File, RecordKind::Digests] {
            self.remove_prefix(&table_key(kind, table));
        }
    }

    pub fn put_series(&mut self, table: &TableName, key: &[u8]) {
        let mut series_key = table_key(RecordKind::Series, table);
        series_key.extend_from_slice(key);
        self.batch.put(series_key, []);
    }

    pub fn remove_series(&mut self, table: &TableName, key: &[u8]) {
        let mut series_key = table_key(RecordKind::Series, table);
        series_key.extend_from_slice(key);
        self.batch.delete(series_key);
    }

    /// Replaces the files `removed` by the files `added`. The removed ones become garbage.
    pub fn replace_files<'a>(
        &mut self,
        table: &TableName,
        removed: impl Iterator<Item = &'a FileEntry>,
        added: impl Iterator<Item = &'a FileEntry>,
    ) {
        for file in removed {
            self.remove_file_entry(table, file);
            self.mark_garbage(file);
        }
        for file in added {
            self.put(
                with_number(table_key(RecordKind::File, table), file.id),
                file,
            );
        }
    }

    /// Removes a file from the catalog but leaves it on disk.
    pub fn remove_file_entry(&mut self, table: &TableName, file: &FileEntry) {
        for kind in [RecordKind::File, RecordKind::Digests] {
            self.batch
                .delete(with_number(table_key(kind, table), file.id));
        }
    }

    /// Marks a file for removal from disk.
    pub fn mark_garbage(&mut self, file: &FileEntry) {
        let garbage = GarbageRecord { id: file.id };
        self.put(database_key(RecordKind::Garbage, &file.path), &garbage);
    }

    /// Removes the record of a file that was removed from disk.
    pub fn remove_garbage(&mut self, file: &FileEntry) {
        self.batch
            .delete(database_key(RecordKind::Garbage, &file.path));
    }

    pub fn put_last_run(&mut self, run: &LastRun) {
        self.put(
            query_key(RecordKind::LastRun, &run.database, &run.name),
            &run.at_ns,
        );
    }

    pub fn remove_last_run(&mut self, database: &str, query: &str) {
        for kind in [RecordKind::LastRun, RecordKind::RunGaps] {
            self.batch.delete(query_key(kind, database, query));
        }
    }

    pub fn put_tombstone(&mut self, database: &str, tombstone: &Tombstone) {
        let key = with_number(database_key(RecordKind::Tombstone, database), tombstone.seq);
        self.put(key, tombstone);
    }

    pub fn remove_tombstone(&mut self, database: &str, seq: u64) {
        self.batch.delete(with_number(
            database_key(RecordKind::Tombstone, database),
            seq,
        ));
    }

    pub(super) fn remove_prefix(&mut self, prefix: &[u8]) {
        let mut end = prefix.to_vec();
        // Find the first key after all keys with this prefix. There always is one, because kind bytes are below 0xFF.
        while let Some(last) = end.pop() {
            if last < 0xFF {
                end.push(last + 1);
                break;
            }
        }
        self.batch.delete_range(prefix, end.as_slice());
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use super::*;
    use crate::catalog::Catalog;
    use crate::faults::NoFaults;

    #[test]
    fn transaction_with_a_record_that_cannot_be_encoded_fails_and_writes_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let catalog = Catalog::open(directory.path(), Arc::new(NoFaults)).unwrap();
        for write in [Catalog::commit, Catalog::commit_without_sync] {
            let mut transaction = CatalogTransaction::default();
            transaction.set_new(true);
            // The keys of a JSON object cannot be lists.
            transaction.put(RecordKind::Clock.key(), &BTreeMap::from([([1, 2], 3)]));

            let error = write(&catalog, transaction).unwrap_err();
            assert!(
                matches!(error, StorageError::UnencodableRecord(_)),
                "{error}"
            );
            assert!(!catalog.is_new().unwrap());
            assert!(catalog.clock().unwrap().is_none());
        }
        catalog.commit(CatalogTransaction::default()).unwrap();
    }
}
