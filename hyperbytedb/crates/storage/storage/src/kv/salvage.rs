//! Reads the records of a WAL's store that RocksDB cannot open or read as a whole.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use rocksdb::{WriteBatch, WriteBatchIteratorCf};

use super::directory::check_files;
use super::{DEFAULT_FAMILY, KvPurpose, KvStore};
use crate::error::{Result, StorageError};
use crate::faults::NoFaults;

/// After this many failed reads in a row, the search for the end of a corrupt stretch doubles its step.
const READS_PER_STEP: u32 = 128;

/// Calls `visit` with each readable key and value, possibly several times and in no particular order. It changes the
/// files, so `path` must be a copy.
///
/// # Errors
/// When a file has a read error, or when `visit` fails.
pub fn salvage_wal_records(
    path: &Path,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<()>,
) -> Result<()> {
    // A repair would drop what the logs have of segments that are in no table file yet.
    visit_logged_records(path, &mut visit)?;

    // It would also drop a whole table file for one corrupt block.
    check_files(path, KvPurpose::Wal)?;
    match KvStore::open_secondary(path, &path.join("secondary"), KvPurpose::Wal) {
        Ok(store) => visit_readable_records(&store, &mut visit)?,
        Err(error) => tracing::debug!(%error, "only a repair can find the table files of the WAL"),
    }

    let repaired = KvStore::repair(path, KvPurpose::Wal)
        .and_then(|()| KvStore::open(path, KvPurpose::Wal, Arc::new(NoFaults)));
    match repaired {
        Ok(store) => visit_readable_records(&store, visit),
        Err(StorageError::UnreadableWal { message, .. }) => {
            tracing::warn!(
                cause = message,
                "the table files of the WAL cannot be repaired, so their entries may be lost"
            );
            Ok(())
        }
        Err(error) => Err(error),
    }
}

/// Gets past a corrupt block by trying the keys that follow it. These begin with consecutive numbers.
fn visit_readable_records(
    store: &KvStore,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<()>,
) -> Result<()> {
    let families = store.families().iter().map(String::as_str);
    for family in families.chain([DEFAULT_FAMILY]) {
        // The name of a segment ends with its first number.
        let mut number: u64 = family
            .rsplit_once('-')
            .and_then(|(_, first)| first.parse().ok())
            .unwrap_or(0);
        let mut failures = 0;
        while number < u64::MAX {
            let scanned = store.scan(family, &number.to_be_bytes(), |key, value| {
                number = key
                    .first_chunk()
                    .copied()
                    .map_or(number, u64::from_be_bytes);
                failures = 0;
                visit(key, value).map(|()| true)
            });
            match scanned {
                Ok(()) => break,
                Err(StorageError::UnreadableWal { .. }) => failures += 1,
                Err(error) => return Err(error),
            }
            number = number.saturating_add(2_u64.saturating_pow(failures / READS_PER_STEP));
        }
    }
    Ok(())
}

/// The keys and values that a batch puts into any column family.
#[derive(Default)]
struct Puts(Vec<(Vec<u8>, Vec<u8>)>);

impl WriteBatchIteratorCf for Puts {
    fn put_cf(&mut self, _family: u32, key: &[u8], value: &[u8]) {
        self.0.push((key.to_vec(), value.to_vec()));
    }

    fn delete_cf(&mut self, _family: u32, _key: &[u8]) {}

    fn merge_cf(&mut self, _family: u32, _key: &[u8], _value: &[u8]) {}
}

/// Calls `visit` with each key and value in the logs of a store, whether or not its MANIFEST knows their column family.
///
/// # Errors
/// When a log cannot be read, or when `visit` fails.
fn visit_logged_records(
    directory: &Path,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<()>,
) -> Result<()> {
    let list_error = |error| StorageError::io("cannot list directory", directory, error);
    for entry in fs::read_dir(directory).map_err(list_error)? {
        let path = entry.map_err(list_error)?.path();
        if path.extension().is_none_or(|extension| extension != "log") {
            continue;
        }

        let log = fs::read(&path).map_err(|error| StorageError::io("cannot read", &path, error))?;
        for batch in rocksdb_files::intact_records(&log) {
            let mut puts = Puts::default();
            WriteBatch::from_data(&batch).iterate_cf(&mut puts);
            for (key, value) in puts.0 {
                visit(&key, &value)?;
            }
        }
    }
    Ok(())
}
