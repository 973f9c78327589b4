//! The ordered map that stores the Raft log.

use std::collections::BTreeMap;
use std::io;

use parking_lot::Mutex;

/// A key and its value.
pub type KeyValue = (Vec<u8>, Vec<u8>);

/// Writes that are applied atomically.
#[derive(Debug, Default)]
pub struct DiskBatch {
    pub puts: Vec<KeyValue>,
    /// The range of keys to delete. Its end is excluded.
    pub delete_range: Option<KeyValue>,
}

/// An ordered map on disk.
pub trait RaftDisk: Send + Sync + 'static {
    /// Applies a batch durably: first the range delete, then the puts.
    ///
    /// # Errors
    /// When the changes may not be on disk.
    fn write(&self, batch: DiskBatch) -> io::Result<()>;

    /// # Errors
    /// When the disk cannot be read.
    fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>>;

    /// The records with keys in `from..to`.
    ///
    /// # Errors
    /// When the disk cannot be read.
    fn scan(&self, from: &[u8], to: &[u8]) -> io::Result<Vec<KeyValue>>;

    /// The last record with a key in `from..to`.
    ///
    /// # Errors
    /// When the disk cannot be read.
    fn last(&self, from: &[u8], to: &[u8]) -> io::Result<Option<KeyValue>>;
}

/// A map in memory, for tests and simulations.
#[derive(Debug, Default)]
pub struct MemoryDisk(Mutex<BTreeMap<Vec<u8>, Vec<u8>>>);

impl RaftDisk for MemoryDisk {
    fn write(&self, batch: DiskBatch) -> io::Result<()> {
        let mut map = self.0.lock();
        if let Some((from, to)) = batch.delete_range {
            map.retain(|key, _| *key < from || *key >= to);
        }
        map.extend(batch.puts);
        Ok(())
    }

    fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        Ok(self.0.lock().get(key).cloned())
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> io::Result<Vec<KeyValue>> {
        let map = self.0.lock();
        let records = map.range(from.to_vec()..to.to_vec());
        Ok(records
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect())
    }

    fn last(&self, from: &[u8], to: &[u8]) -> io::Result<Option<KeyValue>> {
        let map = self.0.lock();
        let last = map.range(from.to_vec()..to.to_vec()).next_back();
        Ok(last.map(|(key, value)| (key.clone(), value.clone())))
    }
}

pub use rocks::RocksDisk;

mod rocks {
    use std::io;
    use std::path::Path;

    use rocksdb::{DB, Direction, IteratorMode, ReadOptions, WriteBatch};

    use super::{DiskBatch, KeyValue, RaftDisk};
    use crate::raft::identity::RaftIdentity;
    use crate::rocks::RocksOpenError;

    /// A RocksDB database that syncs every write.
    pub struct RocksDisk(DB);

    impl RocksDisk {
        /// Opens or creates the database in the directory that contains the Raft identity. If the Raft log is corrupt,
        /// it may have lost votes, so the identity is discarded to keep this node from voting twice under the same id.
        ///
        /// # Errors
        /// When the directory cannot be used, or is in use.
        pub fn open(directory: &Path) -> Result<Self, RocksOpenError> {
            let discard_identity = || RaftIdentity::discard(directory);
            crate::rocks::open(&directory.join("log"), 4 << 20, discard_identity).map(Self)
        }
    }

    impl RaftDisk for RocksDisk {
        fn write(&self, batch: DiskBatch) -> io::Result<()> {
            let mut writes = WriteBatch::default();
            if let Some((from, to)) = batch.delete_range {
                writes.delete_range(from, to);
            }
            for (key, value) in batch.puts {
                writes.put(key, value);
            }
            self.0
                .write_opt(writes, &crate::rocks::sync_write_options())
                .map_err(io::Error::other)
        }

        fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
            self.0.get(key).map_err(io::Error::other)
        }

        fn scan(&self, from: &[u8], to: &[u8]) -> io::Result<Vec<KeyValue>> {
            let mut options = ReadOptions::default();
            options.set_iterate_upper_bound(to);
            let mode = IteratorMode::From(from, Direction::Forward);
            let items = self.0.iterator_opt(mode, options);
            let mut records = Vec::new();
            for item in items {
                let (key, value) = item.map_err(io::Error::other)?;
                records.push((key.into_vec(), value.into_vec()));
            }
            Ok(records)
        }

        fn last(&self, from: &[u8], to: &[u8]) -> io::Result<Option<KeyValue>> {
            let mut options = ReadOptions::default();
            options.set_iterate_upper_bound(to);
            options.set_iterate_lower_bound(from);
            let item = self.0.iterator_opt(IteratorMode::End, options).next();
            item.transpose()
                .map(|item| item.map(|(key, value)| (key.into_vec(), value.into_vec())))
                .map_err(io::Error::other)
        }
    }
}
