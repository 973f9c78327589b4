//! A cache of digests.

use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;
use parking_lot::Mutex;

use super::Digest;

/// The number of cached digests.
const MAX_CACHE_ENTRIES: NonZeroUsize = NonZeroUsize::new(1 << 18).expect("it is not zero");
/// The total digest of a span of hours. The hourly digests are cached only for recent spans.
#[derive(Clone)]
pub struct SpanDigests {
    pub total: Digest,
    pub hours: Option<Arc<Vec<(i64, Digest)>>>,
}

/// Digests of files that have not changed.
pub struct DigestCache {
    digests: Mutex<LruCache<u64, SpanDigests>>,
    /// Files whose checksums were valid when their digests were computed.
    verified: Mutex<LruCache<u64, ()>>,
}

impl Default for DigestCache {
    fn default() -> Self {
        Self {
            digests: Mutex::new(LruCache::new(MAX_CACHE_ENTRIES)),
            verified: Mutex::new(LruCache::new(MAX_CACHE_ENTRIES)),
        }
    }
}

impl DigestCache {
    /// Looks up cached digests. `key` is a hash of everything that they depend on.
    pub fn get(&self, key: u64) -> Option<SpanDigests> {
        self.digests.lock().get(&key).cloned()
    }

    pub fn put(&self, key: u64, digests: SpanDigests) {
        self.digests.lock().put(key, digests);
    }

    pub fn is_verified(&self, file_id: u64) -> bool {
        self.verified.lock().get(&file_id).is_some()
    }

    pub fn mark_verified(&self, file_id: u64) {
        self.verified.lock().put(file_id, ());
    }
}
