//! Evicts local copies of files that are mirrored in S3.

use std::sync::Arc;
use std::time::Duration;

use crate::catalog::file::FileEntry;
use crate::engine::Engine;
use crate::error::Result;
use crate::files::{FileHandle, SummaryStatus};
use crate::summarize::{report_failures, summarize};
use crate::table::Table;

/// How long one eviction writes summaries. Uploads and shutdown wait for it, so the remaining files wait for the next.
const SUMMARY_TIME: Duration = Duration::from_secs(3);

impl Engine {
    /// Removes local copies of files that are mirrored in S3, oldest points first, until the remaining copies take at
    /// most `max_bytes` bytes. Files that are being read or are known to be corrupt are kept, and so are those for
    /// whose summary there is no time. Returns the size of the remaining copies in bytes.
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

        let mut local_files: Vec<(Arc<Table>, Arc<FileHandle>)> = Vec::new();
        for table in self.state.tables() {
            let files = table.read().files.clone().into_iter();
            let evictable = files.filter(|file| !data.is_evicted(file) && is_mirrored(file));
            local_files.extend(evictable.map(|file| (table.clone(), file)));
        }
        local_files.sort_by_key(|(_, file)| (file.max_time, file.id));
        let mut bytes: u64 = local_files.iter().map(|(_, file)| file.bytes).sum();

        let mut failures = Vec::new();
        for (table, file) in local_files {
            if bytes <= max_bytes {
                break;
            }
            // One reference belongs to the table and one is `file`; any other holder may still open it by its name.
            let is_unused = || Arc::strong_count(&file) == 2;
            if !is_unused() {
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
            if data.corruption(&file.path).is_some() {
                continue;
            }

            if !is_in_bucket_now(&file) {
                break;
            }

            data.store().write_eviction_markers(&[&file.path])?;
            let inner = table.write();
            if is_unused() && inner.files.iter().any(|other| other.id == file.id) {
                data.evict(&file)?;
                bytes -= file.bytes;
            }
        }

        let _logged = report_failures(&self.state, failures);
        Ok(bytes)
    }
}
