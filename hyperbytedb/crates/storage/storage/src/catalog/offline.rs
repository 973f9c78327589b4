//! Examines or changes the catalog of a stopped node. No data file is opened and no WAL entry is replayed, so this needs neither the
//! node's bucket nor its cluster.

use std::path::Path;
use std::sync::Arc;

use plumbing::files::may_exist;

use super::applied::LastApplied;
use super::kind::RecordKind;
use super::{Catalog, CatalogTransaction};
use crate::config::EngineConfig;
use crate::error::{Result, StorageError};
use crate::faults::NoFaults;
use crate::kv::{KvPurpose, KvStore, check_stores_unmixed};
use crate::lock::DirectoryLock;
use crate::wal::Wal;

/// Replaces the password hash of a user. Returns the catalog's position in the Raft log, which shows whether there are
/// peers that still have the old hash.
///
/// # Errors
/// When the node is running, the catalog is corrupt or has another format, or the user does not exist.
pub fn set_password_offline(config: &EngineConfig, name: &str, hash: &str) -> Result<LastApplied> {
    let _lock = DirectoryLock::acquire(config)?;
    check_stores_unmixed(config)?;
    // A node that was restored and has not started yet may have no WAL.
    let catalog = if may_exist(config.wal_dir.join("CURRENT")) {
        let wal = Arc::new(Wal::open(&config.wal_dir, Arc::new(NoFaults))?);
        Catalog::open_with_wal(&config.meta_dir, &wal, Arc::new(NoFaults))?
    } else {
        Catalog::open(&config.meta_dir, Arc::new(NoFaults))?
    };
    catalog.check_format()?;
    let user = catalog.users()?.into_iter().find(|user| user.name == name);
    let mut user = user.ok_or(StorageError::UserNotFound)?;
    user.hash = hash.to_string();
    let mut transaction = CatalogTransaction::default();
    transaction.put_user(&user);
    catalog.commit(transaction)?;
    Ok(catalog.applied()?.0)
}

/// Returns true if a directory holds a catalog, of any format, with which a node has started or which a restore has
/// filled. A RocksDB database that cannot be read counts too, because a wrong guess would hide a node's data.
pub(crate) fn may_hold_used_catalog(directory: &Path) -> bool {
    // A database of this name has a directory for each policy, whatever those are called.
    if !directory.join("CURRENT").is_file() {
        return false;
    }

    let is_used = |store: KvStore| -> Result<bool> {
        let mut has_record = false;
        for kind in [RecordKind::Identity, RecordKind::Database, RecordKind::User] {
            store.scan_prefix(&kind.key(), |_, value| {
                has_record |= value.starts_with(b"{");
                Ok(())
            })?;
        }
        Ok(has_record)
    };
    KvStore::open_read_only(directory, KvPurpose::Metadata)
        .and_then(|store| store.map_or(Ok(false), is_used))
        .unwrap_or(true)
}
