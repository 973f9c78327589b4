//! Counts the transactions of the catalog. The WAL records the count, too: if the log of a RocksDB database is corrupt,
//! RocksDB opens the database with the records before the corruption, and does not report the missing ones.

use std::path::Path;
use std::sync::Arc;

use super::{COMMITS, IDENTITY, Identity, decode};
use crate::error::{Result, StorageError};
use crate::kv::Kv;
use crate::wal::{CatalogNote, Wal};

/// The transaction count of a catalog.
#[derive(Default)]
pub(super) struct Commits {
    /// `None` before the catalog has an id.
    db_id: Option<u64>,
    count: u64,
    log: Option<Arc<Wal>>,
    is_whole: bool,
}

impl Commits {
    /// Reads the count from a catalog.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn of(kv: &Kv) -> Result<Self> {
        let identity = kv.get(&[IDENTITY])?;
        let identity: Option<Identity> = identity
            .map(|value| decode("the identity", &value))
            .transpose()?;
        let count = match kv.get(&[COMMITS])? {
            Some(value) => decode("the count of transactions", &value)?,
            // Earlier versions did not count.
            None => 0,
        };
        Ok(Self {
            db_id: identity.map(|identity| identity.db_id),
            count,
            ..Self::default()
        })
    }

    /// Returns true if the WAL confirms that no transaction is missing. It cannot do so if it recorded another catalog
    /// or none.
    ///
    /// # Errors
    /// When transactions are missing.
    pub fn compare(&self, log: &Wal, path: &Path) -> Result<bool> {
        let noted = log.catalog()?;
        let Some(noted) = noted.filter(|noted| self.db_id == Some(noted.db_id)) else {
            return Ok(false);
        };
        match noted.commits.checked_sub(self.count) {
            None | Some(0) => Ok(true),
            Some(missing) => Err(StorageError::DamagedCatalog {
                path: path.into(),
                message: format!(
                    "its last {missing} of {} transactions are missing",
                    noted.commits
                ),
            }),
        }
    }

    /// Records all further transactions in the WAL.
    pub fn tell(&mut self, log: Arc<Wal>, is_whole: bool) {
        self.log = Some(log);
        self.is_whole = is_whole;
    }

    pub fn is_whole(&self) -> bool {
        self.is_whole
    }

    /// The number of the next transaction, which may give the catalog another id. It counts even if the transaction
    /// fails, since it may be on disk nevertheless.
    pub fn next(&mut self, identity: Option<Identity>) -> u64 {
        self.db_id = identity.map(|identity| identity.db_id).or(self.db_id);
        self.count += 1;
        self.count
    }

    /// Records that the last transaction is on disk.
    pub fn done(&self) {
        let (Some(log), Some(db_id)) = (&self.log, self.db_id) else {
            return;
        };
        let note = CatalogNote {
            db_id,
            commits: self.count,
        };
        if let Err(error) = log.note_catalog(note) {
            // The transaction itself has succeeded; the next one records both.
            tracing::warn!(%error, "cannot record a catalog transaction in the WAL");
        }
    }
}
