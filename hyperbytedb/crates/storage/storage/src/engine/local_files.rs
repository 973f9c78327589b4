//! Evicts local copies of files that are mirrored in S3.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use crate::catalog::file::FileEntry;
use crate::engine::Engine;
use crate::error::Result;
use crate::files::{FileHandle, SummaryStatus};
use crate::series::filter::SeriesFilter;
use crate::summarize::{report_failures, summarize};
use crate::table::Table;

/// How long one eviction writes summaries. Uploads and shutdown wait for it, so the remaining files wait for the next.
const SUMMARY_TIME: Duration = Duration::from_secs(3);

impl Engine {
    /// Removes local copies of files that are mirrored in S3, oldest points first, until the remaining copies take at
    /// most `max_bytes` bytes. Files that are pinned or known to be corrupt are kept, and so are those for whose summary
    /// there is no time. Downloads are cut to the same size. Returns the size of all that remains in bytes.
    ///
    /// `is_mirrored` may answer from memory. `is_in_bucket_now` is asked just before a copy goes, and must ask the
    /// bucket. If it returns false, the eviction ends.
    ///
    /// # Errors
    /// When a file cannot be removed.
    pub fn evict_local_files(
        &self,
        max_bytes: u64,
        is_mirrored: &dyn Fn(&FileEntry) -> bool,
        is_in_bucket_now: &dyn Fn(&FileEntry) -> bool,
    ) -> Result<u64> {
        let data = &self.state.data_files;
        // Waiting for it under a table's lock would stall writes.
        data.store().await_sweep();
        let started = self.state.monotonic.now();

        let local_files = self.evictable_files(is_mirrored);
        let download_bytes = data.cache().trim_downloads(max_bytes);
        let mut bytes: u64 = local_files.iter().map(|(_, file)| file.bytes).sum();

        let mut failures = Vec::new();
        for (table, file) in local_files {
            if bytes <= max_bytes {
                break;
            }
            if data.cache().is_pinned(&file.path) {
                continue;
            }

            // Summarizing the file later would mean downloading it.
            if self.state.summaries.status(&file).is_pending()
                && data.corruption(&file.path).is_none()
            {
                if self.state.elapsed_since(started) > SUMMARY_TIME {
                    continue;
                }
                if let Err(error) = summarize(&self.state, &file) {
                    failures.push(error);
                    // A retry would download the file, so it must wait until a query asks for it.
                    file.set_summary(SummaryStatus::Missing);
                }
            }

            // The copy in the bucket may be corrupt too, if an earlier version has uploaded it.
            if data.corruption(&file.path).is_some() || data.awaits_upload(&file.path) {
                continue;
            }

            if !is_in_bucket_now(&file) {
                break;
            }

            data.store().write_eviction_markers(&[&file.path])?;
            let inner = table.write();
            let is_listed = inner.files.iter().any(|other| other.id == file.id);
            if is_listed && data.cache().evict(&file.path)? {
                bytes -= file.bytes;
            }
        }

        let _logged = report_failures(&self.state, failures);
        Ok(bytes + download_bytes)
    }

    /// The mirrored files that are whole on this disk, the oldest points first. A download that a reader may still need
    /// is left out, since it has the oldest points and would be downloaded again at once.
    fn evictable_files(
        &self,
        is_mirrored: &dyn Fn(&FileEntry) -> bool,
    ) -> Vec<(Arc<Table>, Arc<FileHandle>)> {
        let data = &self.state.data_files;
        let mut evictable = Vec::new();
        for table in self.state.tables() {
            let files = table.files().into_iter();
            for file in files.filter(|file| !data.is_evicted(file)) {
                // One reference belongs to the table, and one is `file`.
                let has_readers = Arc::strong_count(&file) > 2;
                // The copy of a file that the bucket has lost must stay until it is uploaded.
                if !has_readers || !is_mirrored(&file) {
                    data.cache().keep_download(&file.path);
                }
                if is_mirrored(&file) && !data.cache().is_download(&file.path) {
                    evictable.push((table.clone(), file));
                }
            }
        }

        evictable.sort_by_key(|(_, file)| (file.max_time, file.id));
        evictable
    }

    /// Returns true if a table has a series, in its index or in a file that a recovery has skipped.
    #[must_use]
    pub fn has_series(&self, table: &Table) -> bool {
        // A file that returns is indexed before it stops counting as skipped, so this order misses none.
        !self.skipped_files(table).is_empty() || table.series_count() > 0
    }

    /// Returns false if a table certainly has no series that matches a filter. This is far quicker than taking a view. A
    /// table that lacks files may have any series, so that its read fails instead of returning nothing.
    #[must_use]
    pub fn may_have_series(&self, table: &Table, filter: &SeriesFilter) -> bool {
        !self.skipped_files(table).is_empty()
            || self.check_complete(table).is_err()
            || table.with_series(|index| filter.may_match(index))
    }

    /// Like [`Table::tag_keys`], but includes the keys in the files that a recovery has skipped.
    #[must_use]
    pub fn tag_keys(&self, table: &Table) -> Vec<String> {
        let skipped = self.skipped_files(table);
        let mut keys = table.tag_keys();
        keys.extend(
            skipped
                .iter()
                .flat_map(|file| file.tag_keys.iter().cloned()),
        );
        keys.sort();
        keys.dedup();
        keys
    }

    /// The files of a table that a recovery has skipped, and whose series the index therefore lacks.
    fn skipped_files(&self, table: &Table) -> Vec<Arc<FileHandle>> {
        self.state.data_files.skipped_among(&table.read().files)
    }

    /// Returns true if readers have downloaded files that [`Engine::evict_local_files`] has yet to take over.
    #[must_use]
    pub fn has_downloads(&self) -> bool {
        self.state.data_files.cache().has_downloads()
    }

    /// The paths of the files whose objects the mirror must not delete: those in the catalog, and those that have left
    /// it while a read view or a backup still holds them.
    ///
    /// # Errors
    /// When the catalog cannot be read.
    pub fn paths_in_use(&self) -> Result<HashSet<String>> {
        let mut paths = HashSet::new();
        for table in self.state.tables() {
            paths.extend(table.files().iter().map(|file| file.path.clone()));
        }

        // A file becomes garbage before it leaves its table, so this order misses none.
        paths.extend(self.state.catalog.garbage_paths()?);
        Ok(paths)
    }
}
