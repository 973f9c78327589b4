//! Bookkeeping for data files.

use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;

use crate::digest::cache::DigestCache;
use crate::files::PurgeQueue;

/// File ids, digests, and files that await removal.
pub(crate) struct FileInventory {
    /// The last file id that was assigned.
    pub last_id: AtomicU64,
    /// The last tombstone sequence number that was assigned.
    pub last_tombstone: AtomicU64,
    /// Files that are to be removed.
    pub purge: PurgeQueue,
    /// Orphaned files, which may still hold points.
    pub orphans: Mutex<Vec<String>>,
    /// The files that the start found missing, and whose points orphans or the WAL may hold.
    pub recoverable: Mutex<Vec<String>>,
    /// Digests of files, for comparison with other nodes.
    pub digests: DigestCache,
}

impl FileInventory {
    pub fn new(purge: PurgeQueue) -> Self {
        Self {
            last_id: AtomicU64::new(0),
            last_tombstone: AtomicU64::new(0),
            purge,
            orphans: Mutex::default(),
            recoverable: Mutex::default(),
            digests: DigestCache::default(),
        }
    }
}
