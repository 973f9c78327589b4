//! Keeps recently read files open: a small query would otherwise spend 5% of its time opening and closing them.

use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;
use parking_lot::Mutex;

use super::ReadAt;
use crate::error::Result;

/// The number of files that are kept open.
const MAX_OPEN_FILES: NonZeroUsize = NonZeroUsize::new(64).expect("64 is not 0");

/// Open files, keyed by their catalog paths. Paths are never reused.
pub struct OpenFileCache(Mutex<LruCache<String, Arc<dyn ReadAt>>>);

impl Default for OpenFileCache {
    fn default() -> Self {
        Self(Mutex::new(LruCache::new(MAX_OPEN_FILES)))
    }
}

impl OpenFileCache {
    /// Returns a file, and opens it with `open` if necessary.
    ///
    /// # Errors
    /// The errors of `open`.
    pub fn get(
        &self,
        path: &str,
        open: impl FnOnce() -> Result<Arc<dyn ReadAt>>,
    ) -> Result<Arc<dyn ReadAt>> {
        if let Some(file) = self.0.lock().get(path) {
            return Ok(file.clone());
        }
        let file = open()?;
        self.0.lock().put(path.to_owned(), file.clone());
        Ok(file)
    }

    /// Drops the cached handle of a file that is no longer read, so that its disk space can be freed.
    pub fn remove(&self, path: &str) {
        self.0.lock().pop(path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::NoFaults;
    use crate::files::LocalStore;

    #[test]
    fn files_stay_open_until_removed_or_displaced() {
        let directory = tempfile::tempdir().unwrap();
        let store = LocalStore::open(directory.path(), Arc::new(NoFaults)).unwrap();
        let path = |number: usize| format!("{number}.parquet");
        for number in 0..=MAX_OPEN_FILES.get() {
            std::fs::write(directory.path().join(path(number)), b"rows").unwrap();
        }
        let cache = OpenFileCache::default();
        let get = |number| {
            let path = path(number);
            cache.get(&path, || store.open_file(&path))
        };
        let first = get(0).unwrap();
        std::fs::remove_file(directory.path().join(path(0))).unwrap();
        assert!(Arc::ptr_eq(&first, &get(0).unwrap()));
        cache.remove(&path(0));
        assert!(get(0).is_err(), "it is gone");
        for number in 1..=MAX_OPEN_FILES.get() {
            get(number).unwrap();
        }
        assert_eq!(cache.0.lock().len(), MAX_OPEN_FILES.get());
    }
}
