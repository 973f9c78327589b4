//! A cache of recently read pages of numbers. Dashboards request the same ones every few seconds, and decoding them is
//! much of the cost of such a query.

use std::sync::Arc;

use foldhash::fast::RandomState;
use quick_cache::Weighter;
use quick_cache::sync::{Cache, DefaultLifecycle};

use super::PAGE_ROWS;
use super::numbers::Numbers;

/// Identifies a cache entry. `file` comes from [`super::dictionaries::Dictionaries::number`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Key {
    /// The page at an offset.
    Page { file: u64, offset: i64 },
    /// Single rows of a column, by a 128-bit digest of their numbers.
    Rows {
        file: u64,
        leaf: u32,
        digest: [u8; 16],
    },
}

/// The approximate memory of an entry in addition to its numbers, in bytes.
const ENTRY_BYTES: u64 = 112;

/// Keeps pages that are used repeatedly; a scan that exceeds the cache does not evict them.
pub struct PageCache {
    pages: Cache<Key, Arc<Numbers>, Bytes, RandomState>,
}

#[derive(Clone)]
struct Bytes;

impl Weighter<Key, Arc<Numbers>> for Bytes {
    fn weight(&self, _key: &Key, page: &Arc<Numbers>) -> u64 {
        page.bytes() as u64 + ENTRY_BYTES
    }
}

/// The contents and the hit counts of the cache.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PageCacheStatus {
    pub bytes: u64,
    pub bytes_max: u64,
    pub hits: u64,
    pub misses: u64,
}

impl PageCache {
    /// Creates a cache of the given size in bytes; 0 disables it.
    #[must_use]
    pub fn new(bytes_max: usize) -> Self {
        let (pages, hasher) = (bytes_max / PAGE_ROWS, RandomState::default());
        let lifecycle = DefaultLifecycle::default();
        Self {
            pages: Cache::with(pages, bytes_max as u64, Bytes, hasher, lifecycle),
        }
    }

    /// Returns true if decoding whole pages is worthwhile. Without a cache, readers only decode what they need.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.pages.capacity() > 0
    }

    #[must_use]
    pub fn get(&self, key: Key) -> Option<Arc<Numbers>> {
        self.pages.get(&key)
    }

    #[must_use]
    pub fn has(&self, key: Key) -> bool {
        self.pages.contains_key(&key)
    }

    pub fn keep(&self, key: Key, values: &[i64]) {
        if self.has_room() {
            self.pages.insert(key, Arc::new(Numbers::new(values)));
        }
    }

    #[must_use]
    pub fn status(&self) -> PageCacheStatus {
        PageCacheStatus {
            bytes: self.pages.weight(),
            bytes_max: self.pages.capacity(),
            hits: self.pages.hits(),
            misses: self.pages.misses(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page_at(file: u64, offset: i64) -> Key {
        Key::Page { file, offset }
    }

    #[test]
    fn pages_used_again_outlast_a_scan_of_many() {
        let cache = PageCache::new(1 << 20);
        let page = vec![7; PAGE_ROWS];
        for at in 0..10 {
            cache.keep(page_at(1, at), &page);
            assert!(cache.get(page_at(1, at)).is_some());
        }
        for at in 0..1_000 {
            cache.keep(page_at(2, at), &page);
        }
        let status = cache.status();
        assert!(status.bytes <= 1 << 20, "{status:?}");
        assert_eq!((0..10).filter(|at| cache.has(page_at(1, *at))).count(), 10);
    }

    #[test]
    fn without_room_nothing_is_kept() {
        let cache = PageCache::new(0);
        cache.keep(page_at(1, 1), &[1, 2, 3]);
        assert!(!cache.has(page_at(1, 1)));
    }
}
