//! Bookkeeping for data files.

use std::fs::File;
use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;

use crate::digest::cache::DigestCache;
use crate::files::{PendingFile, PurgeQueue};

/// The paths of the orphans that the start has renamed.
#[derive(Clone, Default)]
pub(crate) struct Orphans {
    /// Those whose points the node has elsewhere.
    pub copies: Vec<String>,
    /// Those that may have the only copy of their points.
    pub kept: Vec<String>,
}

impl Orphans {
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        self.copies.iter().chain(&self.kept).map(String::as_str)
    }
}

/// The unfinished copy of a damaged file that a repair uploads. Dropping it removes the copy.
pub(crate) struct Upload {
    /// The path of the damaged file.
    pub path: String,
    pub received_bytes: u64,
    pub out: File,
    pub pending: PendingFile,
}

/// File ids, digests, and files that await removal.
pub(crate) struct FileInventory {
    /// The last file id that was assigned.
    pub last_id: AtomicU64,
    /// The last tombstone sequence number that was assigned.
    pub last_tombstone: AtomicU64,
    /// Files that are to be removed.
    pub purge: PurgeQueue,
    pub orphans: Mutex<Orphans>,
    /// The files that the start found missing or corrupt, and whose points orphans or the WAL may hold.
    pub recoverable: Mutex<Vec<String>>,
    /// Held while a repair stores a piece of a copy, or gives files up.
    pub upload: Mutex<Option<Upload>>,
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
            upload: Mutex::default(),
            digests: DigestCache::default(),
        }
    }
}
