//! A cache of recently read pages. Dashboards request the same ones every few seconds, and decoding them is much
//! of the cost of such a query.

use std::sync::Arc;

use arrow_array::{Array, StringArray};
use foldhash::fast::RandomState;
use quick_cache::Weighter;
use quick_cache::sync::{Cache, DefaultLifecycle};

use super::PAGE_ROWS;
use super::decoded_page::DecodedPage;
use super::packed_numbers::PackedNumbers;

/// Identifies a cache entry. `file` comes from [`super::dictionary_cache::DictionaryCache::allocate_file_id`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum PageCacheKey {
    /// The page at an offset.
    Page { file: u64, offset: i64 },
    /// Individual rows of a column, identified by a 128-bit hash of their row numbers.
    Rows {
        file: u64,
        leaf: u32,
        digest: [u8; 16],
    },
}

/// The contents of an entry.
#[derive(Clone)]
pub enum CachedPage {
    /// Numbers without nulls.
    Numbers(Arc<PackedNumbers>),
    Decoded(Arc<DecodedPage>),
    /// A dictionary of texts.
    Texts(Arc<StringArray>),
}

/// The approximate memory of an entry in addition to its values, in bytes.
const ENTRY_BYTES: u64 = 120;

/// Keeps pages that are used repeatedly; a scan that exceeds the cache does not evict them.
pub struct PageCache {
    pages: Cache<PageCacheKey, CachedPage, ByteWeighter, RandomState>,
}

#[derive(Clone)]
struct ByteWeighter;

impl Weighter<PageCacheKey, CachedPage> for ByteWeighter {
    fn weight(&self, _key: &PageCacheKey, page: &CachedPage) -> u64 {
        let bytes = match page {
            CachedPage::Numbers(numbers) => numbers.bytes(),
            CachedPage::Decoded(page) => page.bytes(),
            CachedPage::Texts(texts) => texts.get_array_memory_size(),
        };
        bytes as u64 + ENTRY_BYTES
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
    pub fn new(max_bytes: usize) -> Self {
        let estimated_pages = max_bytes / PAGE_ROWS;
        let hasher = RandomState::default();
        let lifecycle = DefaultLifecycle::default();
        Self {
            pages: Cache::with(
                estimated_pages,
                max_bytes as u64,
                ByteWeighter,
                hasher,
                lifecycle,
            ),
        }
    }

    /// Returns true if decoding whole pages is worthwhile. Without a cache, readers only decode what they need.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.pages.capacity() > 0
    }

    #[must_use]
    pub fn get(&self, key: PageCacheKey) -> Option<CachedPage> {
        self.pages.get(&key)
    }

    #[must_use]
    pub fn contains(&self, key: PageCacheKey) -> bool {
        self.pages.contains_key(&key)
    }

    pub fn insert_numbers(&self, key: PageCacheKey, values: &[i64]) {
        if self.is_enabled() {
            let numbers = Arc::new(PackedNumbers::new(values));
            self.insert(key, CachedPage::Numbers(numbers));
        }
    }

    pub fn insert(&self, key: PageCacheKey, page: CachedPage) {
        if self.is_enabled() {
            self.pages.insert(key, page);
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

    fn page_at(file: u64, offset: i64) -> PageCacheKey {
        PageCacheKey::Page { file, offset }
    }

    #[test]
    fn reused_pages_survive_large_scan() {
        let cache = PageCache::new(1 << 20);
        let page = vec![7; PAGE_ROWS];
        for offset in 0..10 {
            cache.insert_numbers(page_at(1, offset), &page);
            assert!(cache.get(page_at(1, offset)).is_some());
        }
        for offset in 0..1_000 {
            cache.insert_numbers(page_at(2, offset), &page);
        }
        let status = cache.status();
        assert!(status.bytes <= 1 << 20, "{status:?}");
        assert_eq!(
            (0..10)
                .filter(|offset| cache.contains(page_at(1, *offset)))
                .count(),
            10
        );
    }

    #[test]
    fn zero_size_cache_stores_nothing() {
        let cache = PageCache::new(0);
        cache.insert_numbers(page_at(1, 1), &[1, 2, 3]);
        assert!(!cache.contains(page_at(1, 1)));
    }
}
