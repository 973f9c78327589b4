//! Counts the catalog's transactions. The count is also recorded in the WAL, so that lost transactions can be detected.
//! If RocksDB's own log is corrupt, RocksDB opens with the records before the corruption and does not report the loss.

use std::path::Path;
use std::sync::Arc;

use super::kind::RecordKind;
use super::{Catalog, CatalogIdentity, decode};
use crate::error::{RepairSource, Result, StorageError};
use crate::ids::CatalogId;
use crate::kv::{KvPurpose, KvStore};
use crate::wal::{CatalogCheckpoint, Wal};

/// The transaction count of a catalog.
#[derive(Default)]
pub(super) struct CommitCounter {
    /// `None` before the catalog has an id.
    catalog_id: Option<CatalogId>,
    count: u64,
    /// The count without the transactions that have failed.
    durable_count: u64,
    wal: Option<Arc<Wal>>,
    is_complete: bool,
}

impl CommitCounter {
    /// Reads the count from a catalog.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn load(kv: &KvStore) -> Result<Self> {
        let identity = kv.get(&RecordKind::Identity.key())?;
        let identity: Option<CatalogIdentity> = identity
            .map(|value| decode("the identity", &value))
            .transpose()?;
        let count = match kv.get(&RecordKind::Commits.key())? {
            Some(value) => decode("the count of transactions", &value)?,
            // Older catalogs have no count.
            None => 0,
        };
        Ok(Self {
            catalog_id: identity.map(|identity| identity.catalog_id),
            count,
            durable_count: count,
            ..Self::default()
        })
    }

    /// Returns true if the WAL confirms that no transaction is missing. Returns false if the WAL has no count for this
    /// catalog.
    ///
    /// # Errors
    /// When transactions are missing.
    pub fn check_against_wal(&self, wal: &Wal, path: &Path) -> Result<bool> {
        let recorded = wal.catalog_checkpoint()?;
        let Some(recorded) =
            recorded.filter(|recorded| self.catalog_id == Some(recorded.catalog_id))
        else {
            return Ok(false);
        };
        match recorded.commit_count.checked_sub(self.count) {
            None | Some(0) => Ok(true),
            Some(missing) => Err(StorageError::CorruptCatalog {
                path: path.into(),
                message: format!(
                    "its last {missing} of {} transactions are missing",
                    recorded.commit_count
                ),
                repair: RepairSource::default(),
            }),
        }
    }

    /// Records all further transactions in the WAL.
    pub fn attach_wal(&mut self, wal: Arc<Wal>, is_complete: bool) {
        self.wal = Some(wal);
        self.is_complete = is_complete;
    }

    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Returns the number of the next transaction. `identity` is set if that transaction changes the catalog's id. The
    /// count advances even if the transaction fails, since it may still have reached the disk.
    pub fn next_number(&mut self, identity: Option<CatalogIdentity>) -> u64 {
        self.catalog_id = identity
            .map(|identity| identity.catalog_id)
            .or(self.catalog_id);
        self.count += 1;
        self.count
    }

    /// Records that the last transaction is on disk.
    pub fn record_commit(&mut self) {
        self.durable_count = self.count;
        let Some((wal, checkpoint)) = self.wal.as_ref().zip(self.checkpoint()) else {
            return;
        };
        if let Err(error) = wal.set_catalog_checkpoint(checkpoint) {
            // The transaction itself has succeeded, and the count written by the next one will include it.
            tracing::warn!(%error, "cannot record a catalog transaction in the WAL");
        }
    }

    fn checkpoint(&self) -> Option<CatalogCheckpoint> {
        self.catalog_id.map(|catalog_id| CatalogCheckpoint {
            catalog_id,
            commit_count: self.durable_count,
        })
    }
}

impl Catalog {
    /// The id and the last transaction that has succeeded; `None` before the catalog has an id.
    pub fn checkpoint(&self) -> Option<CatalogCheckpoint> {
        self.commits.lock().checkpoint()
    }

    /// Like [`Catalog::checkpoint`], for whichever catalog is in a directory now. Nothing on disk changes.
    ///
    /// # Errors
    /// When that catalog cannot be read.
    pub fn read_checkpoint(path: &Path) -> Result<Option<CatalogCheckpoint>> {
        match KvStore::open_read_only(path, KvPurpose::Metadata)? {
            Some(kv) => Ok(CommitCounter::load(&kv)?.checkpoint()),
            None => Ok(None),
        }
    }
}
