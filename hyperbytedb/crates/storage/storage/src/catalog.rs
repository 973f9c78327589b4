//! The catalog on disk: the databases, tables, series, files and deletes that exist.
//!
//! Keys consist of a kind byte and length-prefixed names, so that no name can collide with another or be a prefix of
//! it; values are JSON.

use std::path::Path;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::catalog::applied::{AppliedResult, LastApplied};
use crate::catalog::commits::CommitCounter;
use crate::catalog::database::Database;
use crate::catalog::file::FileEntry;
use crate::catalog::kind::RecordKind;
use crate::catalog::marks::RecentMarks;
use crate::catalog::record::{ColumnDef, LastRun, TableName, Tombstone, User};
use crate::clock::Version;
use crate::clock::trust::ClockRecord;
use crate::error::{Result, StorageError};
use crate::faults::{FaultInjector, NoFaults};
use crate::ids::{CatalogId, WalId};
use crate::kv::{KvPurpose, KvStore};
use crate::series::keys::KeyBatch;
use crate::wal::{Wal, WalWatermark, Watermarks};

pub mod applied;
mod backfills;
pub mod bucket;
pub mod change;
mod commits;
pub mod corruption;
pub mod database;
pub mod digests;
pub mod file;
pub mod job_ledger;
mod kind;
mod marks;
pub mod membership;
pub mod migration;
pub mod missing;
pub mod names;
pub mod offline;
pub mod organization;
pub mod part;
pub mod past_deletes;
pub mod permission;
pub mod pin;
mod purged_tombstones;
pub mod record;
pub mod refused_spans;
mod restored;
pub mod run_gaps;
pub mod secret;
mod series;
pub mod snapshot;
pub mod stored_json;
pub mod stream;
pub mod task;
pub mod token_uses;
mod transaction;
mod upgrade;
mod wal_reached;
pub mod written_times;

pub use transaction::CatalogTransaction;
use transaction::{database_key, encode, table_key, with_number};

/// The oldest format that can be read without an upgrade. Format 1 kept tombstones below tables, and did not record its
/// number.
const FORMAT_OLDEST_READABLE: u64 = 2;
/// The format that [`Catalog::upgrade`] gives every catalog. `docs/reference/format.md` lists what each one adds.
pub(crate) const FORMAT_LATEST: u64 = 10;

/// The position up to which the WAL is flushed, and the state of the clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct FlushPosition {
    /// WAL entries up to this one are in files.
    pub flushed: u64,
    /// The highest version issued or observed when this record was written.
    pub version: Version,
    /// The next file gets a higher number.
    pub file_id: u64,
}

/// Identifies this node's data to other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct CatalogIdentity {
    #[serde(rename = "db_id")]
    pub catalog_id: CatalogId,
    /// The id of the WAL that belongs to the catalog.
    #[serde(rename = "log_id")]
    pub wal_id: WalId,
}

/// The record of a table.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TableRecord {
    pub columns: Vec<ColumnDef>,
}

/// The record of a file to be removed.
#[derive(Debug, Serialize, Deserialize)]
struct GarbageRecord {
    id: u64,
}

/// The RocksDB database of the catalog.
pub struct Catalog {
    kv: KvStore,
    commits: Mutex<CommitCounter>,
    marks: Mutex<RecentMarks>,
}

/// See [`Catalog::reserve_next_write`].
pub struct ReservedWrite<'a> {
    catalog: &'a Catalog,
    _commits: MutexGuard<'a, CommitCounter>,
}

impl ReservedWrite<'_> {
    /// See [`Catalog::commit_without_sync`].
    ///
    /// # Errors
    /// When the changes cannot be written.
    pub fn commit_without_sync(self, transaction: CatalogTransaction) -> Result<()> {
        self.catalog.commit_without_sync(transaction)
    }
}

/// Reads a name and returns the bytes after it.
fn split_name(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let (length, tail) = bytes.split_first_chunk::<4>()?;
    let (name, tail) = tail.split_at_checked(u32::from_be_bytes(*length) as usize)?;
    Some((std::str::from_utf8(name).ok()?, tail))
}

/// Reads the names of a table's key and returns the bytes after them.
fn split_table_key(key: &[u8]) -> Option<(TableName, &[u8])> {
    let mut rest = key.get(1..)?;
    let mut name = || {
        let (name, tail) = split_name(rest)?;
        rest = tail;
        Some(name.to_string())
    };
    let table = TableName {
        database: name()?,
        policy: name()?,
        measurement: name()?,
    };
    Some((table, rest))
}

fn truncated_key_error(description: &str) -> StorageError {
    StorageError::CorruptRecord {
        description: description.to_string(),
        message: "its key is truncated".to_string(),
    }
}

fn decode<T: DeserializeOwned>(description: &str, value: &[u8]) -> Result<T> {
    stored_json::parse_stored_json(value).map_err(|error| StorageError::CorruptRecord {
        description: description.to_string(),
        message: error.to_string(),
    })
}

fn decode_garbage(key: &[u8], value: &[u8]) -> Result<FileEntry> {
    let description = "a file to be removed";
    let (path, _) = split_name(&key[1..]).ok_or_else(|| truncated_key_error(description))?;
    let garbage: GarbageRecord = decode(description, value)?;

    Ok(FileEntry {
        id: garbage.id,
        path: path.to_string(),
        ..FileEntry::default()
    })
}

/// Receives the contents of the catalog at startup.
pub trait CatalogVisitor {
    /// # Errors
    /// An error aborts the scan.
    fn visit_table(&mut self, table: TableName, record: TableRecord) -> Result<()>;
    /// Receives all series of a table, in the order of their keys.
    ///
    /// # Errors
    /// An error aborts the scan.
    fn visit_series(
        &mut self,
        table: TableName,
        keys: &mut dyn Iterator<Item = KeyBatch>,
    ) -> Result<()>;
    /// # Errors
    /// An error aborts the scan.
    fn visit_file(&mut self, table: TableName, file: FileEntry) -> Result<()>;
    /// # Errors
    /// An error aborts the scan.
    fn visit_tombstone(&mut self, database: &str, tombstone: Tombstone) -> Result<()>;
    /// # Errors
    /// An error aborts the scan.
    fn visit_garbage(&mut self, file: FileEntry) -> Result<()>;
}

impl Catalog {
    /// # Errors
    /// When the directory cannot be used.
    pub fn open(path: &Path, faults: Arc<dyn FaultInjector>) -> Result<Self> {
        Self::new(KvStore::open(path, KvPurpose::Metadata, faults)?)
    }

    fn new(kv: KvStore) -> Result<Self> {
        let commits = Mutex::new(CommitCounter::load(&kv)?);
        let marks = Mutex::new(RecentMarks::load(&kv)?);
        Ok(Self { kv, commits, marks })
    }

    /// Opens the catalog that belongs to a WAL. The WAL records each transaction of the catalog.
    ///
    /// # Errors
    /// When the directory cannot be used, or the catalog lacks transactions that the WAL has recorded. In that case
    /// nothing on disk is changed.
    pub fn open_with_wal(
        path: &Path,
        wal: &Arc<Wal>,
        faults: Arc<dyn FaultInjector>,
    ) -> Result<Self> {
        // Opening the catalog for writing would discard everything after the corruption.
        let is_complete = match KvStore::open_read_only(path, KvPurpose::Metadata)? {
            Some(kv) => CommitCounter::load(&kv)?.check_against_wal(wal, path)?,
            None => false,
        };
        let catalog = Self::open(path, faults)?;
        catalog.commits.lock().attach_wal(wal.clone(), is_complete);
        Ok(catalog)
    }

    /// Rebuilds a corrupt catalog in `path` from the records that can still be read.
    ///
    /// # Errors
    /// When no record can be read.
    pub fn repair(path: &Path) -> Result<Self> {
        KvStore::repair(path, KvPurpose::Metadata)?;
        Self::open(path, Arc::new(NoFaults))
    }

    /// Returns true if the WAL has confirmed that no transaction is missing.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.commits.lock().is_complete()
    }

    /// Opens the catalog of an engine that may be running, for reading. `scratch` is a directory for temporary files.
    ///
    /// # Errors
    /// When there is no catalog, it cannot be read, or it has another format.
    pub fn open_read_only(path: &Path, scratch: &Path) -> Result<Self> {
        let catalog = Self::new(KvStore::open_secondary(path, scratch, KvPurpose::Metadata)?)?;
        catalog.check_format()?;
        Ok(catalog)
    }

    /// Fails unless the catalog can be used without an upgrade.
    pub(crate) fn check_format(&self) -> Result<()> {
        match self.format()? {
            FORMAT_OLDEST_READABLE..=FORMAT_LATEST => Ok(()),
            format if format < FORMAT_OLDEST_READABLE => Err(StorageError::OlderFormat { format }),
            format => Err(StorageError::NewerFormat {
                format,
                supported: FORMAT_LATEST,
            }),
        }
    }

    /// Visits the key and the value of each record of a kind, in the order of the keys.
    fn scan_kind(
        &self,
        kind: RecordKind,
        visit: impl FnMut(&[u8], &[u8]) -> Result<()>,
    ) -> Result<()> {
        self.kv.scan_prefix(&kind.key(), visit)
    }

    fn format(&self) -> Result<u64> {
        match self.kv.get(&RecordKind::Format.key())? {
            Some(value) => decode("the catalog's format", &value),
            None => Ok(1),
        }
    }

    /// # Errors
    /// When a write has failed since the catalog was opened. The catalog may or may not contain that change, so no file
    /// may be added or removed until the next start has read it.
    pub fn check_writable(&self) -> Result<()> {
        self.kv.check_writable()
    }

    /// Applies changes atomically, without an fsync. They become durable with the next commit at the latest.
    ///
    /// # Errors
    /// When they cannot be written.
    pub fn commit_without_sync(&self, transaction: CatalogTransaction) -> Result<()> {
        self.kv.write(transaction.into_batch()?, false)
    }

    /// Puts a write before all later commits and reserved writes, which wait for it.
    pub fn reserve_next_write(&self) -> ReservedWrite<'_> {
        ReservedWrite {
            catalog: self,
            _commits: self.commits.lock(),
        }
    }

    /// Applies changes atomically and durably.
    ///
    /// # Errors
    /// When they cannot be written.
    pub fn commit(&self, transaction: CatalogTransaction) -> Result<()> {
        let mut commits = self.commits.lock();
        let identity = transaction.identity;
        let mut batch = transaction.into_batch()?;

        batch.put(
            RecordKind::Commits.key(),
            encode(&commits.next_number(identity))?,
        );
        let mut marks = self.marks.lock();
        let next_marks = marks.add_to(&mut batch)?;
        self.kv.write(batch, true)?;
        *marks = next_marks;
        commits.record_commit();
        self.kv.record_progress();
        Ok(())
    }

    /// Flushes the catalog to free the memory held by recent commits.
    ///
    /// # Errors
    /// When RocksDB cannot write the files.
    pub fn release_memory(&self) -> Result<()> {
        self.kv.release_memory()
    }

    /// # Errors
    /// When the record cannot be read.
    pub fn flush_position(&self) -> Result<FlushPosition> {
        match self.kv.get(&RecordKind::Position.key())? {
            None => Ok(FlushPosition::default()),
            Some(value) => decode("the flushed position", &value),
        }
    }

    /// Returns `None` if the catalog never had an identity.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn identity(&self) -> Result<Option<CatalogIdentity>> {
        let record = self.kv.get(&RecordKind::Identity.key())?;
        record
            .map(|value| decode("the identity", &value))
            .transpose()
    }

    /// The positions of other nodes' WALs at the last flush.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn watermarks(&self) -> Result<Watermarks> {
        let Some(value) = self.kv.get(&RecordKind::Watermarks.key())? else {
            return Ok(Watermarks::default());
        };
        let list: Vec<WalWatermark> = decode("the watermarks", &value)?;
        Ok(list.into_iter().collect())
    }

    /// Returns true if nothing was ever created here.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn is_new(&self) -> Result<bool> {
        Ok(self.kv.get(&RecordKind::New.key())?.is_some())
    }

    /// The last applied change of the Raft log, and the results of the most recent changes.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn applied(&self) -> Result<(LastApplied, Vec<AppliedResult>)> {
        let applied = match self.kv.get(&RecordKind::Applied.key())? {
            Some(value) => decode("the applied change", &value)?,
            None => LastApplied::default(),
        };
        let mut results = Vec::new();
        self.scan_kind(RecordKind::Result, |_, value| {
            results.push(decode("a result", value)?);
            Ok(())
        })?;
        Ok((applied, results))
    }

    /// # Errors
    /// When a record cannot be read.
    pub fn databases(&self) -> Result<Vec<Database>> {
        let mut databases = Vec::new();
        self.scan_kind(RecordKind::Database, |_, value| {
            databases.push(decode::<Database>("a database", value)?);
            Ok(())
        })?;
        for database in &mut databases {
            let prefix = database_key(RecordKind::Rename, database.stored_name());
            self.kv.scan_prefix(&prefix, |_, value| {
                database.measurement_names.push(decode("a rename", value)?);
                Ok(())
            })?;
            self.load_backfills(database)?;
        }
        Ok(databases)
    }

    /// Returns the stored state of the wall clock, or `None` for an older catalog, which lacks it.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn clock(&self) -> Result<Option<ClockRecord>> {
        let record = self.kv.get(&RecordKind::Clock.key())?;
        record.map(|value| decode("the clock", &value)).transpose()
    }

    /// The users in the order in which they were created.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn users(&self) -> Result<Vec<User>> {
        let mut users: Vec<User> = Vec::new();
        self.scan_kind(RecordKind::User, |_, value| {
            users.push(decode("a user", value)?);
            Ok(())
        })?;
        users.sort_by_key(|user| user.created);
        Ok(users)
    }

    /// The last runs of the continuous queries.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn last_runs(&self) -> Result<Vec<LastRun>> {
        let description = "a continuous query's last run";
        let mut runs = Vec::new();
        self.scan_kind(RecordKind::LastRun, |key, value| {
            let names = split_name(&key[1..]);
            let names = names.and_then(|(database, rest)| Some((database, split_name(rest)?.0)));
            let (database, name) = names.ok_or_else(|| truncated_key_error(description))?;
            runs.push(LastRun {
                database: database.to_string(),
                name: name.to_string(),
                at_ns: decode(description, value)?,
            });
            Ok(())
        })?;
        Ok(runs)
    }

    /// The paths of all data files, including the garbage.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn file_paths(&self) -> Result<Vec<String>> {
        let mut paths = Vec::new();
        self.scan_kind(RecordKind::File, |_, value| {
            paths.push(decode::<FileEntry>("a data file", value)?.path);
            Ok(())
        })?;
        paths.extend(self.garbage_paths()?);
        Ok(paths)
    }

    /// The paths of the files that have left the catalog, until their last reader is done and they are removed.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn garbage_paths(&self) -> Result<Vec<String>> {
        let mut paths = Vec::new();
        self.scan_kind(RecordKind::Garbage, |key, value| {
            paths.push(decode_garbage(key, value)?.path);
            Ok(())
        })?;
        Ok(paths)
    }

    /// Each tombstone with the stored name of its database.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn tombstones(&self) -> Result<Vec<(String, Tombstone)>> {
        let mut tombstones = Vec::new();
        self.scan_tombstones(|database, tombstone| {
            tombstones.push((database.to_string(), tombstone));
            Ok(())
        })?;
        Ok(tombstones)
    }

    fn scan_tombstones(&self, mut visit: impl FnMut(&str, Tombstone) -> Result<()>) -> Result<()> {
        self.scan_kind(RecordKind::Tombstone, |key, value| {
            let (database, _) =
                split_name(&key[1..]).ok_or_else(|| truncated_key_error("a delete"))?;
            visit(database, decode("a delete", value)?)
        })
    }

    /// Visits all records that belong to databases: first tables, then series, files, tombstones and garbage.
    ///
    /// # Errors
    /// When a record cannot be read, or when the visitor fails.
    pub fn visit(&self, visitor: &mut dyn CatalogVisitor) -> Result<()> {
        let table_name = |key: &[u8]| {
            let (table, _) = split_table_key(key).ok_or_else(|| truncated_key_error("a table"))?;
            Ok::<TableName, StorageError>(table)
        };
        self.scan_kind(RecordKind::Table, |key, value| {
            let table = table_name(key)?;
            let record = decode(&table.measurement, value)?;
            visitor.visit_table(table, record)
        })?;
        self.visit_series(visitor)?;
        self.scan_kind(RecordKind::File, |key, value| {
            let table = table_name(key)?;
            let file = decode(&table.measurement, value)?;
            visitor.visit_file(table, file)
        })?;
        self.scan_tombstones(|database, tombstone| visitor.visit_tombstone(database, tombstone))?;
        self.scan_kind(RecordKind::Garbage, |key, value| {
            visitor.visit_garbage(decode_garbage(key, value)?)
        })
    }
}
