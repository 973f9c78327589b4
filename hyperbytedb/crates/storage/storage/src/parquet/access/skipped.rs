//! Files that a recovery from the bucket has skipped, and copies that an operator has put in the place of evicted files.
//!
//! The index lacks the series of a skipped file. If the file came back and were read before they are added, queries
//! would silently leave out its points, and a compaction would make that last. So it cannot be opened until then.

use std::collections::HashSet;
use std::sync::Arc;

use super::DataFiles;
use crate::catalog::file::FileEntry;
use crate::error::Result;
use crate::files::FileHandle;

impl DataFiles {
    #[must_use]
    pub fn is_skipped(&self, path: &str) -> bool {
        self.corrupt.first_skipped([path]).is_some()
    }

    #[must_use]
    pub fn skipped_among(&self, files: &[Arc<FileHandle>]) -> Vec<Arc<FileHandle>> {
        if self.check_all_indexed(files).is_ok() {
            return Vec::new();
        }
        files
            .iter()
            .filter(|file| self.is_skipped(&file.path))
            .cloned()
            .collect()
    }

    /// Fails for a skipped file.
    pub(super) fn check_indexed(&self, file: &FileEntry) -> Result<()> {
        self.check_paths_indexed([file.path.as_str()])
    }

    /// Checks that the index has the series of all these files.
    ///
    /// # Errors
    /// Names a skipped file.
    pub fn check_all_indexed<'a>(
        &self,
        files: impl IntoIterator<Item = &'a Arc<FileHandle>>,
    ) -> Result<()> {
        self.check_paths_indexed(files.into_iter().map(|file| file.path.as_str()))
    }

    fn check_paths_indexed<'a>(&self, paths: impl IntoIterator<Item = &'a str>) -> Result<()> {
        let skipped = self.corrupt.first_skipped(paths);
        skipped
            .and_then(|path| self.corruption(path))
            .map_or(Ok(()), Err)
    }

    /// Takes a verified local copy into use. If the file was ever evicted, its object may be the cause of the trouble.
    /// The catalog then keeps its record until the copy is uploaded, so that a restart does not trust the object.
    pub fn accept_copy(&self, file: &FileEntry) {
        if self.remote().is_none() || !self.store.has_eviction_marker(&file.path) {
            return self.release(file);
        }

        self.replaced_objects.lock().insert(file.path.clone());
        self.cache.forget_eviction(&file.path);
        self.close(file);
        self.corrupt.forget_until_restart(&file.path);
    }

    /// The paths of the files whose objects may be corrupt, even if they have the right length.
    #[must_use]
    pub fn untrusted_objects(&self) -> HashSet<String> {
        let mut paths: HashSet<String> = self.corrupt_paths().into_iter().collect();
        paths.retain(|path| self.is_skipped(path));
        paths.extend(self.replaced_objects.lock().iter().cloned());
        paths
    }

    /// Returns true if a file's copy was [accepted](Self::accept_copy), and has not been uploaded since.
    #[must_use]
    pub fn awaits_upload(&self, path: &str) -> bool {
        self.replaced_objects.lock().contains(path)
    }

    #[must_use]
    pub fn awaits_any_upload(&self) -> bool {
        !self.replaced_objects.lock().is_empty()
    }

    /// Records that a file was uploaded, or is no longer needed.
    pub fn end_wait_for_upload(&self, path: &str) {
        if self.replaced_objects.lock().remove(path) {
            self.corrupt.remove_stale_record(path);
        }
    }
}
