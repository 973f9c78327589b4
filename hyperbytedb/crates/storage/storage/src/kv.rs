//! The only module that uses RocksDB.
//!
//! A write that fails may still be on disk, and would then reappear at the next start, beside later writes that know
//! nothing of it. So a store refuses every write after its first failure, which leaves the disk as after a crash. It is
//! never reopened alone: only the engine's recovery can bring the memory in line with the disk again.

mod directory;
mod mixture;
mod salvage;
mod swap;
mod tuning;
mod unfinished_restore;

use std::io::Error;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use rocksdb::{
    BoundColumnFamily, ColumnFamilyDescriptor, DBRecoveryMode, DBWithThreadMode, Direction,
    FlushOptions, IteratorMode, MultiThreaded, ReadOptions, WriteBatch, WriteOptions,
};
use rocksdb_files::DirectoryCheck;

use self::directory::{check_files, exists};
use self::mixture::{ProgressMarker, remove_markers};
use self::tuning::{options, recovery_mode, save_space};
use crate::disk::free_bytes;
use crate::error::{RepairSource, Result, StorageError};
use crate::faults::{FaultInjector, NoFaults, SyncTarget};

pub use self::directory::{CURRENT_FILE, StoreIdentity};
pub use self::mixture::{check_stores_unmixed, is_mixed, use_newest_manifest};
pub use self::salvage::salvage_wal_records;
pub use self::swap::{SwapPhase, check_no_swap_interrupted};
pub use self::tuning::KvPurpose;
pub use self::unfinished_restore::{UNFINISHED_RESTORE_FILE, check_no_restore_interrupted};

type Database = DBWithThreadMode<MultiThreaded>;

/// The column family that every RocksDB database has.
pub const DEFAULT_FAMILY: &str = "default";

/// A RocksDB database in one directory.
pub struct KvStore {
    db: Database,
    purpose: KvPurpose,
    path: PathBuf,
    /// The column families at the time of opening.
    families: Vec<String>,
    faults: Arc<dyn FaultInjector>,
    /// The error of the first write that has failed.
    failure: OnceLock<StorageError>,
    progress: ProgressMarker,
}

/// An error of RocksDB.
fn storage_error(
    purpose: KvPurpose,
    action: &'static str,
    path: &Path,
    error: &rocksdb::Error,
) -> StorageError {
    if rocksdb_files::is_lock_error(error) {
        return StorageError::NodeRunning { path: path.into() };
    }
    let message = error.to_string();
    if rocksdb_files::is_corruption_error(error) {
        corruption_error(purpose, path, message)
    } else {
        StorageError::io(action, path, message)
    }
}

/// The error for a database that has lost records; its message explains how to recover.
fn corruption_error(purpose: KvPurpose, path: &Path, message: String) -> StorageError {
    match purpose {
        KvPurpose::Metadata => StorageError::CorruptCatalog {
            path: path.into(),
            message,
            repair: RepairSource::default(),
        },
        KvPurpose::Wal => StorageError::UnreadableWal {
            path: path.into(),
            message,
            repair: RepairSource::default(),
        },
    }
}

impl KvStore {
    /// Opens or creates the database in `path`.
    ///
    /// # Errors
    /// When the directory cannot be used or read, or is corrupt. No log is removed then.
    pub fn open(path: &Path, purpose: KvPurpose, faults: Arc<dyn FaultInjector>) -> Result<Self> {
        std::fs::create_dir_all(path)
            .map_err(|error| StorageError::io("cannot create directory", path, error))?;
        let to_error =
            |error: rocksdb::Error| storage_error(purpose, "cannot open database", path, &error);
        let mut families = vec![DEFAULT_FAMILY.to_string()];
        let mut check = DirectoryCheck::default();
        if exists(path, purpose)? {
            check = check_files(path, purpose)?;
            families = Database::list_cf(&options(purpose), path).map_err(to_error)?;
        } else {
            remove_markers(path)?;
        }

        let is_tight = free_bytes(path).is_ok_and(|free| free < purpose.tight_disk_bytes());
        let descriptor = |name: &String| {
            let mut options = options(purpose);
            if is_tight && name != DEFAULT_FAMILY {
                // A full buffer would be flushed. This one does not grow, since old segments get no more entries.
                options.set_write_buffer_size(usize::MAX);
            }
            ColumnFamilyDescriptor::new(name, options)
        };

        let mut options = options(purpose);
        if is_tight {
            options = save_space(options, purpose).map_err(to_error)?;
        }
        options.set_info_logger(rocksdb_files::logger(path));
        let mut open_in_mode = |mode| {
            options.set_wal_recovery_mode(mode);
            Database::open_cf_descriptors(&options, path, families.iter().map(descriptor))
        };
        let opened = match open_in_mode(recovery_mode(purpose, &check)) {
            // An older log may end with a corrupt record, which only this mode gets past.
            Err(error)
                if purpose == KvPurpose::Wal && rocksdb_files::is_corruption_error(&error) =>
            {
                open_in_mode(DBRecoveryMode::SkipAnyCorruptedRecord)
            }
            opened => opened,
        };
        let db = opened.map_err(to_error)?;

        families.retain(|name| name != DEFAULT_FAMILY);
        let store = Self {
            db,
            purpose,
            families,
            path: path.to_path_buf(),
            faults,
            failure: OnceLock::new(),
            progress: ProgressMarker::default(),
        };
        store.record_progress();
        Ok(store)
    }

    /// Opens the database in `path` for reading while nobody writes to it, or returns `None` if there is none. Nothing
    /// on disk changes, even if the database is corrupt.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn open_read_only(path: &Path, purpose: KvPurpose) -> Result<Option<Self>> {
        if !exists(path, purpose)? {
            return Ok(None);
        }
        check_files(path, purpose)?;
        let to_error =
            |error: rocksdb::Error| storage_error(purpose, "cannot open database", path, &error);
        let mut options = options(purpose);
        options.create_if_missing(false);
        options.set_info_logger(rocksdb_files::logger(path));
        Ok(Some(Self {
            db: Database::open_for_read_only(&options, path, false).map_err(to_error)?,
            purpose,
            families: Vec::new(),
            path: path.to_path_buf(),
            faults: Arc::new(NoFaults),
            failure: OnceLock::new(),
            progress: ProgressMarker::default(),
        }))
    }

    /// Rebuilds a corrupt database in `path` from the records that can still be read.
    ///
    /// # Errors
    /// When no record can be read.
    pub fn repair(path: &Path, purpose: KvPurpose) -> Result<()> {
        let to_error = |error| StorageError::io("cannot repair", path, error);
        let check = rocksdb_files::check_directory(path).map_err(to_error)?;
        for (file, corruption) in check.corrupt_files {
            rocksdb_files::back_up_and_repair(&file, &corruption).map_err(to_error)?;
        }
        let mut options = options(purpose);
        options.set_info_logger(rocksdb_files::logger(path));
        let repaired = Database::repair(&options, path);
        repaired.map_err(|error| storage_error(purpose, "cannot repair database", path, &error))
    }

    /// Opens the database in `path` for reading in its current state, while another process may write to it. Temporary
    /// files go into the directory `scratch_dir`.
    ///
    /// # Errors
    /// When there is no database, or it cannot be read.
    pub fn open_secondary(path: &Path, scratch_dir: &Path, purpose: KvPurpose) -> Result<Self> {
        /// A column family or file may disappear between listing and opening.
        const MAX_ATTEMPTS: usize = 5;
        let to_error =
            |error: rocksdb::Error| StorageError::io("cannot open database", path, error);
        let mut options = options(purpose);
        options.create_if_missing(false);
        // A removed file stays readable as long as it is open.
        options.set_max_open_files(-1);
        if purpose == KvPurpose::Wal {
            // A reader removes no log, and shows whatever it can read.
            options.set_wal_recovery_mode(DBRecoveryMode::SkipAnyCorruptedRecord);
        }
        options.set_info_logger(rocksdb_files::logger(path));
        let mut attempts = 0;
        loop {
            let mut families = Database::list_cf(&options, path).map_err(to_error)?;
            let descriptor = |name| ColumnFamilyDescriptor::new(name, self::options(purpose));
            let descriptors = families.iter().map(descriptor);
            let opened = Database::open_cf_descriptors_as_secondary(
                &options,
                path,
                scratch_dir,
                descriptors,
            );
            attempts += 1;
            match opened {
                Err(_) if attempts < MAX_ATTEMPTS => {}
                opened => {
                    families.retain(|name| name != DEFAULT_FAMILY);
                    return Ok(Self {
                        db: opened.map_err(to_error)?,
                        purpose,
                        families,
                        path: path.to_path_buf(),
                        faults: Arc::new(NoFaults),
                        failure: OnceLock::new(),
                        progress: ProgressMarker::default(),
                    });
                }
            }
        }
    }

    /// # Errors
    /// When a write has failed since the database was opened.
    pub fn check_writable(&self) -> Result<()> {
        self.failure.get().cloned().map_or(Ok(()), Err)
    }

    /// Makes a later start notice if an archive of an earlier state is unpacked over this one. It costs little unless
    /// the set of files has changed.
    pub fn record_progress(&self) {
        if let Err(error) = self.progress.advance(&self.path) {
            tracing::debug!(%error, path = %self.path.display(), "cannot record the progress of a store");
        }
    }

    /// Refuses all further writes, as after one that has failed.
    pub fn give_up(&self, reason: &str) {
        let _recorded = self.modify(|| Err(Error::other(reason)));
    }

    /// Runs an operation that changes the disk, unless an earlier one has failed.
    fn modify(&self, operation: impl FnOnce() -> std::io::Result<()>) -> Result<()> {
        self.check_writable()?;
        operation().map_err(|error| {
            let failure = self.failure.get_or_init(|| StorageError::StoreFailed {
                path: self.path.clone(),
                message: error.to_string(),
            });
            failure.clone()
        })
    }

    fn read_error(&self, error: &rocksdb::Error) -> StorageError {
        storage_error(self.purpose, "cannot read from", &self.path, error)
    }

    fn family(&self, name: &str) -> Result<Arc<BoundColumnFamily<'_>>> {
        self.db.cf_handle(name).ok_or_else(|| {
            let missing = format!("it has no column family {name}");
            StorageError::io("cannot use database", &self.path, missing)
        })
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The names of the column families at the time of opening, without the default one.
    #[must_use]
    pub fn families(&self) -> &[String] {
        &self.families
    }

    /// Creates a column family whose write buffers have `buffer_bytes` each.
    ///
    /// # Errors
    /// When RocksDB cannot write.
    pub fn create_family(&self, name: &str, buffer_bytes: usize) -> Result<()> {
        self.modify(|| {
            self.faults.before("kv family create")?;
            let mut options = options(self.purpose);
            options.set_write_buffer_size(buffer_bytes);
            self.db.create_cf(name, &options).map_err(Error::other)
        })?;
        self.record_progress();
        Ok(())
    }

    /// Removes a column family with all its files. It is not an error if the family does not exist.
    ///
    /// # Errors
    /// When RocksDB cannot write.
    pub fn drop_family(&self, name: &str) -> Result<()> {
        if self.db.cf_handle(name).is_none() {
            return Ok(());
        }
        self.modify(|| {
            self.faults.before("kv family drop")?;
            self.db.drop_cf(name).map_err(Error::other)
        })
    }

    /// The approximate size of a column family on disk and in memory, in bytes.
    ///
    /// # Errors
    /// When there is no such column family.
    pub fn family_bytes(&self, name: &str) -> Result<u64> {
        let family = self.family(name)?;
        let mut bytes = 0;
        for property in [
            "rocksdb.total-sst-files-size",
            "rocksdb.cur-size-all-mem-tables",
        ] {
            let size = self.db.property_int_value_cf(&family, property);
            let size =
                size.map_err(|error| StorageError::io("cannot read from", &self.path, error))?;
            bytes += size.unwrap_or(0);
        }
        Ok(bytes)
    }

    /// Writes records into a column family, all or none; with `sync` they are durable afterwards.
    ///
    /// # Errors
    /// As [`KvStore::write`].
    pub fn write_into<'a, K: AsRef<[u8]>>(
        &self,
        family: &str,
        records: impl Iterator<Item = (K, &'a [u8])>,
        sync: bool,
    ) -> Result<()> {
        let family = self.family(family)?;
        let mut batch = WriteBatch::default();
        for (key, value) in records {
            batch.put_cf(&family, key, value);
        }
        self.write(batch, sync)
    }

    /// Starts to flush the memory of a column family.
    ///
    /// # Errors
    /// When RocksDB cannot start it.
    pub fn flush_family(&self, name: &str) -> Result<()> {
        let mut options = FlushOptions::default();
        options.set_wait(false);
        let family = self.family(name)?;
        self.modify(|| {
            self.db
                .flush_cf_opt(&family, &options)
                .map_err(Error::other)
        })
    }

    /// Applies all of `batch` or nothing; with `sync` it is durable afterwards.
    ///
    /// # Errors
    /// When RocksDB cannot write (disk full, for instance).
    pub fn write(&self, batch: WriteBatch, sync: bool) -> Result<()> {
        self.modify(|| {
            self.faults.before("kv write")?;
            let mut options = WriteOptions::default();
            options.set_sync(sync);
            self.db.write_opt(batch, &options).map_err(Error::other)?;

            if sync {
                self.faults.synced(SyncTarget::Database(&self.path));
            }
            self.faults.after("kv write")
        })
    }

    /// Flushes RocksDB's write buffer. Otherwise a large batch stays in memory until later writes fill the buffer.
    ///
    /// # Errors
    /// When RocksDB cannot write.
    pub fn release_memory(&self) -> Result<()> {
        self.modify(|| self.db.flush().map_err(Error::other))
    }

    /// Makes everything written so far durable.
    ///
    /// # Errors
    /// When the sync fails.
    pub fn sync(&self) -> Result<()> {
        self.modify(|| {
            self.faults.before("kv sync")?;
            self.db.flush_wal(true).map_err(Error::other)?;
            self.faults.synced(SyncTarget::Database(&self.path));
            Ok(())
        })
    }

    /// # Errors
    /// When RocksDB cannot read.
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        self.db.get(key).map_err(|error| self.read_error(&error))
    }

    /// Calls `visit` with each key and value of a column family from `start` on, in key
    /// order, until it returns false.
    ///
    /// # Errors
    /// When RocksDB cannot read, or the error of `visit`.
    pub fn scan(
        &self,
        family: &str,
        start: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<bool>,
    ) -> Result<()> {
        // Scans mostly load records that then stay in memory, so caching their blocks would only take more of it.
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        let family = self.family(family)?;
        let mut records = self.db.raw_iterator_cf_opt(&family, options);
        records.seek(start);
        while let Some((key, value)) = records.item() {
            if !visit(key, value)? {
                return Ok(());
            }
            records.next();
        }
        records.status().map_err(|error| self.read_error(&error))
    }

    /// Calls `visit` for all keys of the default column family that begin with `prefix`.
    ///
    /// # Errors
    /// As [`KvStore::scan`].
    pub fn scan_prefix(
        &self,
        prefix: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<()>,
    ) -> Result<()> {
        self.scan(DEFAULT_FAMILY, prefix, |key, value| {
            if !key.starts_with(prefix) {
                return Ok(false);
            }
            visit(key, value)?;
            Ok(true)
        })
    }

    /// The last key of a column family up to and including `bound`.
    ///
    /// # Errors
    /// When RocksDB cannot read.
    pub fn last_key(&self, family: &str, bound: &[u8]) -> Result<Option<Vec<u8>>> {
        let from = IteratorMode::From(bound, Direction::Reverse);
        match self.db.iterator_cf(&self.family(family)?, from).next() {
            None => Ok(None),
            Some(Ok((key, _))) => Ok(Some(key.to_vec())),
            Some(Err(error)) => Err(self.read_error(&error)),
        }
    }

    /// Sets a record and removes a half-open range of keys, both in the default column family. Then flushes and
    /// compacts the family to free the disk space.
    ///
    /// # Errors
    /// When RocksDB cannot write.
    pub fn replace<K: AsRef<[u8]>>(
        &self,
        key: &[u8],
        value: &[u8],
        removed: Option<(K, K)>,
    ) -> Result<()> {
        let mut batch = WriteBatch::default();
        if let Some((from, to)) = removed {
            batch.delete_range(from, to);
        }
        batch.put(key, value);
        self.write(batch, false)?;
        self.release_memory()?;
        self.db.compact_range(None::<&[u8]>, None::<&[u8]>);
        self.record_progress();
        Ok(())
    }
}
