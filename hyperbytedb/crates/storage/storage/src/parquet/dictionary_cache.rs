//! A cache of recently used dictionaries. For a small read, decoding the dictionary costs more than reading the rows.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use lru::LruCache;
use parking_lot::Mutex;

/// The id of the file, from [`DictionaryCache::allocate_file_id`], and the offset in it.
type DictionaryKey = (u64, i64);

/// The dictionaries of several files.
pub struct DictionaryCache {
    state: Mutex<DictionaryLru>,
    /// The maximum size of all cached dictionaries.
    max_bytes: usize,
    next_file_id: AtomicU64,
}

struct DictionaryLru {
    values: LruCache<DictionaryKey, Arc<[i64]>>,
    bytes: usize,
}

impl DictionaryCache {
    pub fn new(max_bytes: usize) -> Self {
        // The number of entries is limited, too, since even empty ones take memory.
        let entries = NonZeroUsize::new(max_bytes / 64).unwrap_or(NonZeroUsize::MIN);
        let values = LruCache::new(entries);
        Self {
            state: Mutex::new(DictionaryLru { values, bytes: 0 }),
            max_bytes,
            next_file_id: AtomicU64::new(0),
        }
    }

    /// Returns a unique id for a file.
    pub fn allocate_file_id(&self) -> u64 {
        self.next_file_id.fetch_add(1, Ordering::Relaxed)
    }

    pub fn get(&self, key: DictionaryKey) -> Option<Arc<[i64]>> {
        self.state.lock().values.get(&key).cloned()
    }

    pub fn insert(&self, key: DictionaryKey, values: Arc<[i64]>) {
        let mut state = self.state.lock();
        state.bytes += size_of_val(&*values);
        if let Some((_, replaced)) = state.values.push(key, values) {
            state.bytes -= size_of_val(&*replaced);
        }
        while state.bytes > self.max_bytes
            && let Some((_, oldest)) = state.values.pop_lru()
        {
            state.bytes -= size_of_val(&*oldest);
        }
    }

    /// The size of all cached dictionaries, in bytes.
    pub fn bytes(&self) -> usize {
        self.state.lock().bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_evicts_least_recently_used_at_size_limit() {
        const MAX_BYTES: usize = 1 << 20;
        let dictionaries = DictionaryCache::new(MAX_BYTES);
        let values: Arc<[i64]> = vec![7; MAX_BYTES / 8 / 4].into();
        for offset in 0..4 {
            dictionaries.insert((1, offset), values.clone());
        }
        assert!(dictionaries.get((1, 0)).is_some());
        dictionaries.insert((2, 0), values.clone());
        dictionaries.insert((2, 0), values);
        assert_eq!(dictionaries.bytes(), MAX_BYTES);
        assert!(dictionaries.get((1, 0)).is_some());
        assert!(dictionaries.get((1, 1)).is_none());
    }
}
