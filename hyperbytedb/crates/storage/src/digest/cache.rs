//! A cache of digests.

use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;
use parking_lot::Mutex;

use super::Digest;

/// The number of cached digests.
const KEPT_MAX: NonZeroUsize = NonZeroUsize::new(1 << 18).expect("it is not zero");
/// The digest of a span, and the digests of its hours if they are few and recent.
#[derive(Clone)]
pub struct Sums {
    pub total: Digest,
    pub hours: Option<Arc<Vec<(i64, Digest)>>>,
}

/// Digests of files that have not changed.
pub struct DigestCache {
    sums: Mutex<LruCache<u64, Sums>>,
    /// Files whose checkdigests were right when their digests were computed.
    verified: Mutex<LruCache<u64, ()>>,
}

impl Default for DigestCache {
    fn default() -> Self {
        Self {
            sums: Mutex::new(LruCache::new(KEPT_MAX)),
            verified: Mutex::new(LruCache::new(KEPT_MAX)),
        }
    }
}

impl DigestCache {
    /// The digests that are cached under the hash of everything that they depend on.
    pub fn get(&self, key: u64) -> Option<Sums> {
        self.sums.lock().get(&key).cloned()
    }

    pub fn put(&self, key: u64, sums: Sums) {
        self.sums.lock().put(key, sums);
    }

    pub fn is_verified(&self, file: u64) -> bool {
        self.verified.lock().get(&file).is_some()
    }

    pub fn note_verified(&self, file: u64) {
        self.verified.lock().put(file, ());
    }
}
