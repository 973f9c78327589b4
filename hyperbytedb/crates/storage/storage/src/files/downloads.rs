//! Keeps count of what readers have downloaded from the bucket, and chooses what goes first.

use std::collections::HashMap;
use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;

use super::remote::RemoteFile;

/// Each partial file takes a file descriptor.
const MAX_PARTIAL_FILES: NonZeroUsize = NonZeroUsize::new(64).expect("64 is not 0");

/// The partial and complete downloads, by their paths in the catalog.
pub struct Downloads {
    /// The size of each download, in the order of their use.
    sizes: LruCache<String, u64>,
    /// The sum of `sizes`.
    bytes: u64,
    /// A partial file leaves the disk when it has left this list and its last read has ended.
    partial: LruCache<String, Arc<RemoteFile>>,
    /// The number of pins on each file, downloaded or not.
    pins: HashMap<String, usize>,
}

impl Default for Downloads {
    fn default() -> Self {
        Self {
            sizes: LruCache::unbounded(),
            bytes: 0,
            partial: LruCache::new(MAX_PARTIAL_FILES),
            pins: HashMap::new(),
        }
    }
}

impl Downloads {
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns true if a file is a download, and counts that as a use.
    pub fn touch(&mut self, path: &str) -> bool {
        self.sizes.get(path).is_some()
    }

    pub fn contains(&self, path: &str) -> bool {
        self.sizes.contains(path)
    }

    pub fn partial(&mut self, path: &str) -> Option<Arc<RemoteFile>> {
        self.partial.get(path).cloned()
    }

    /// Adds a file that is not a download yet.
    pub fn add_partial(&mut self, path: &str, file: Arc<RemoteFile>) {
        if let Some((displaced, _)) = self.partial.push(path.to_owned(), file) {
            self.remove(&displaced);
        }
        self.set_size(path, 0);
    }

    pub fn set_size(&mut self, path: &str, bytes: u64) {
        let previous = self.sizes.put(path.to_owned(), bytes);
        self.bytes = self.bytes + bytes - previous.unwrap_or(0);
    }

    /// Records that a partial file now has its final path.
    pub fn mark_complete(&mut self, path: &str) {
        self.partial.pop(path);
    }

    /// Forgets a download. A complete one stays on the disk.
    pub fn remove(&mut self, path: &str) {
        self.partial.pop(path);
        self.bytes -= self.sizes.pop(path).unwrap_or(0);
    }

    /// The least recently used download that is not pinned.
    pub fn next_to_go(&self) -> Option<String> {
        let mut paths = self.sizes.iter().rev().map(|(path, _)| path);
        paths.find(|path| !self.is_pinned(path)).cloned()
    }

    pub fn is_pinned(&self, path: &str) -> bool {
        self.pins.contains_key(path)
    }

    pub fn pin(&mut self, path: &str) {
        *self.pins.entry(path.to_owned()).or_default() += 1;
    }

    pub fn unpin(&mut self, path: &str) {
        match self.pins.get_mut(path) {
            Some(count) if *count > 1 => *count -= 1,
            _ => _ = self.pins.remove(path),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn least_recently_used_download_goes_first_unless_it_is_pinned() {
        let mut downloads = Downloads::default();
        for (path, bytes) in [("a", 1), ("b", 2), ("c", 4), ("a", 8)] {
            downloads.set_size(path, bytes);
        }
        assert_eq!(downloads.bytes(), 14);
        assert!(downloads.touch("b"));
        assert_eq!(downloads.next_to_go().unwrap(), "c");

        downloads.pin("c");
        downloads.pin("c");
        downloads.unpin("c");
        assert_eq!(downloads.next_to_go().unwrap(), "a");
        downloads.unpin("c");
        assert_eq!(downloads.next_to_go().unwrap(), "c");

        downloads.remove("c");
        assert_eq!(downloads.bytes(), 10);
    }
}
