//! The data files with their parsed footers. All higher layers read and write files through this module.

mod skipped;

use std::collections::{BTreeMap, HashSet};
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use points::TimeSpan;

use super::corrupt_files::{CorruptFiles, file_state, find_corruption};
use super::footer::{Footer, FooterCache, MANY_SERIES, corruption_error};
use super::page_cache::PageCache;
use super::read::{FileReader, ReadMode, RowRange};
use super::series_ranges::SeriesReader;
use super::writer::{FileContents, FileSpec, FileWriter, write_file};
use crate::catalog::Catalog;
use crate::catalog::file::FileEntry;
use crate::error::{Result, StorageError, damaged_file_advice};
use crate::files::{
    ChecksumCache, DownloadLimits, FileCache, FilePin, LocalStore, OBJECT_MISMATCH, ReadAt,
    RemoteStore, VerifiedFile, first_corrupt_offset, mismatch_message,
};
use crate::rows::{ColumnId, Rows};

/// The data files of the engine.
pub struct DataFiles {
    store: Arc<LocalStore>,
    cache: Arc<FileCache>,
    footers: FooterCache,
    checksums: Arc<ChecksumCache>,
    corrupt: CorruptFiles,
    /// The evicted files that could not be read, which may be due to an outage. Each with whether wrong bytes arrived.
    suspects: Mutex<BTreeMap<String, bool>>,
    /// The paths of the files whose local copies were put back, and must be uploaded in the place of their objects.
    replaced_objects: Mutex<HashSet<String>>,
}

impl DataFiles {
    #[must_use]
    pub fn new(store: LocalStore, max_footer_bytes: usize, max_page_bytes: usize) -> Self {
        let store = Arc::new(store);
        Self {
            cache: FileCache::new(store.clone(), None, DownloadLimits::default()),
            store,
            footers: FooterCache::new(max_footer_bytes, max_page_bytes),
            checksums: Arc::new(ChecksumCache::new(max_footer_bytes / 8)),
            corrupt: CorruptFiles::default(),
            suspects: Mutex::default(),
            replaced_objects: Mutex::default(),
        }
    }

    /// Sets the remote storage from which evicted files are read. [`DataFiles::set_evicted`] says which those are.
    #[must_use]
    pub fn with_remote(
        mut self,
        remote: Option<Arc<dyn RemoteStore>>,
        limits: DownloadLimits,
    ) -> Self {
        self.cache = FileCache::new(self.store.clone(), remote, limits);
        self
    }

    /// Sets the paths of the files that are only in the remote storage. Call it before any file is read.
    ///
    /// # Errors
    /// When there are evicted files but no remote storage.
    pub fn set_evicted(&self, evicted: HashSet<String>) -> Result<()> {
        if self.remote().is_none() && !evicted.is_empty() {
            return Err(StorageError::EvictedFiles {
                files: evicted.len(),
            });
        }
        self.cache.set_evicted(evicted);
        Ok(())
    }

    /// Returns true if the footer of a file and its list of series need not be read and parsed.
    #[must_use]
    pub fn has_cached_footer(&self, file: &FileEntry) -> bool {
        self.footers.contains(&file.path)
    }

    /// Returns true if a file has to be fetched before it is read.
    #[must_use]
    pub fn is_evicted(&self, file: &FileEntry) -> bool {
        self.cache.is_evicted(&file.path)
    }

    #[must_use]
    pub fn has_evicted_files(&self) -> bool {
        self.cache.has_evicted_files()
    }

    #[must_use]
    pub fn cache(&self) -> &FileCache {
        &self.cache
    }

    /// Keeps whatever the disk has of a file there, for work that reads the file many times or by its path.
    #[must_use]
    pub fn pin(&self, file: &FileEntry) -> Option<FilePin> {
        self.cache.pin(&file.path)
    }

    /// Returns a file whose reads are verified, and opens it if necessary.
    fn get_or_open(&self, file: &FileEntry) -> Result<Arc<dyn ReadAt>> {
        self.check_indexed(file)?;
        let verified = |opened| VerifiedFile::wrap(opened, file, &self.checksums);
        self.cache
            .get_or_open(file, verified)
            .map_err(|error| self.advise_if_missing(file, error))
    }

    /// Adds what to do to the error for a file that is not on the disk. It stays a read error, since the disk may only be
    /// unmounted.
    fn advise_if_missing(&self, file: &FileEntry, mut error: StorageError) -> StorageError {
        if let StorageError::Io { message, .. } = &mut error
            && !self.is_evicted(file)
            && self.store.lacks(&file.path)
        {
            *message = format!("{message}; {}", damaged_file_advice());
        }
        error
    }

    #[must_use]
    pub fn store(&self) -> &LocalStore {
        &self.store
    }

    /// The parsed footer of a file, with its list of series.
    ///
    /// # Errors
    /// When the file is missing or corrupt; the message names it.
    pub fn footer(&self, file: &FileEntry) -> Result<Arc<Footer>> {
        self.cached_footer(file, true)
    }

    /// The parsed footer of a file, for reading rows whose positions are known. It may lack a long list of series.
    ///
    /// # Errors
    /// When the file is missing or corrupt; the message names it.
    pub fn footer_for_rows(&self, file: &FileEntry) -> Result<Arc<Footer>> {
        self.cached_footer(file, file.series < MANY_SERIES)
    }

    fn cached_footer(&self, file: &FileEntry, with_series: bool) -> Result<Arc<Footer>> {
        let open = || self.get_or_open(file);
        let footer = self
            .footers
            .get(&self.local_path(file), &file.path, &open, with_series);
        footer.inspect_err(|error| self.record_failure(file, error))
    }

    /// Returns the footer of a file that will be read only once, without caching it. Use
    /// [`DataFiles::series_reader`] to read its series.
    ///
    /// # Errors
    /// When the file is missing or corrupt; the message names it.
    pub fn footer_uncached(&self, file: &FileEntry) -> Result<Arc<Footer>> {
        let open = || self.get_or_open(file);
        let footer = self
            .footers
            .get_uncached(&self.local_path(file), &file.path, &open);
        footer.inspect_err(|error| self.record_failure(file, error))
    }

    /// Reads the series of a file one by one.
    ///
    /// # Errors
    /// When the list of series is corrupt; the message names the file.
    pub fn series_reader(&self, file: &FileEntry, footer: &Footer) -> Result<SeriesReader> {
        let reader = footer.series_reader();
        reader.ok_or_else(|| self.corrupt_series_error(file))
    }

    /// Records that the list of series is unreadable, and returns the error.
    #[must_use]
    pub fn corrupt_series_error(&self, file: &FileEntry) -> StorageError {
        let message = "its series list is missing or unreadable";
        let error = corruption_error(&self.local_path(file), message);
        self.record_failure(file, &error);
        error
    }

    /// Reads the given rows whose times are in the range (both ends included).
    ///
    /// # Errors
    /// When the file is missing or corrupt.
    pub fn read(
        &self,
        file: &FileEntry,
        footer: &Footer,
        columns: &[(ColumnId, String)],
        ranges: &[RowRange],
        time: TimeSpan,
        mode: ReadMode,
    ) -> Result<Rows> {
        let path = self.local_path(file);
        let reader = self.get_or_open(file);
        let rows = reader.and_then(|reader| {
            FileReader::new(&path, reader, file, footer, mode).read(columns, ranges, time)
        });
        rows.inspect_err(|error| self.record_failure(file, error))
    }

    /// Verifies a whole file against its checksums. A file without checksums is accepted.
    ///
    /// # Errors
    /// When the file is missing, unreadable or corrupt; the message names it.
    pub fn verify(&self, file: &FileEntry) -> Result<()> {
        self.check_indexed(file)?;
        if file.crc32c.is_empty() {
            return Ok(());
        }
        let result = self.compare_checksums(file);
        result
            .inspect(|()| self.corrupt.forget_mismatch(&file.path))
            .inspect_err(|error| self.record_failure(file, error))
    }

    fn compare_checksums(&self, file: &FileEntry) -> Result<()> {
        let path = self.local_path(file);
        let opened = self
            .cache
            .open(file)
            .map_err(|error| self.advise_if_missing(file, error))?;
        match first_corrupt_offset(opened.as_ref(), &file.crc32c) {
            Ok(None) => Ok(()),
            Ok(Some(offset)) => Err(corruption_error(&path, mismatch_message(offset))),
            Err(error) => Err(StorageError::io("cannot read file", path, error)),
        }
    }

    /// Writes and publishes a file; its name is durable after
    /// [`LocalStore::sync_directories`].
    ///
    /// # Errors
    /// When the file cannot be written; nothing is visible then.
    pub fn write(&self, contents: &FileContents<'_>) -> Result<FileEntry> {
        write_file(&self.store, contents)
    }

    /// Starts a file that is written series by series.
    ///
    /// # Errors
    /// When the file cannot be created.
    pub fn writer(&self, spec: FileSpec) -> Result<FileWriter> {
        FileWriter::new(&self.store, spec)
    }

    /// Removes a file that is not in the catalog.
    ///
    /// # Errors
    /// When the file cannot be removed.
    pub fn remove(&self, file: &FileEntry) -> Result<()> {
        self.release(file);
        self.end_wait_for_upload(&file.path);
        self.store.remove(&file.path)
    }

    /// Durably removes files that are not in the catalog, and returns those that are certainly gone. Failures are
    /// logged. A file that a power loss brought back later could no longer be shown to be a copy.
    pub fn discard<'a>(&self, files: impl Iterator<Item = &'a FileEntry>) -> Vec<&'a FileEntry> {
        let mut removed = Vec::new();
        for file in files {
            match self.remove(file) {
                Ok(()) => removed.push(file),
                Err(error) => {
                    tracing::warn!(%error, "cannot remove file; it is left to the next start")
                }
            }
        }

        let paths = removed.iter().map(|file| file.path.as_str());
        if let Err(error) = self.store.sync_removals(paths) {
            tracing::warn!(%error, "removed files may return after a power loss");
            removed.clear();
        }
        removed
    }

    /// Releases the cached data of a file that nobody reads any more.
    pub fn release(&self, file: &FileEntry) {
        self.close(file);
        self.corrupt.forget(&file.path);
    }

    /// Drops the cached footer and handle, so that a replacement can take this path. Current readers keep the old file.
    fn close(&self, file: &FileEntry) {
        self.footers.forget(&file.path);
        self.cache.close(&file.path);
    }

    /// Records that a file could not be read.
    pub fn record_failure(&self, file: &FileEntry, error: &StorageError) {
        self.close(file);
        if self.is_evicted(file) {
            self.suspect(&file.path, error.to_string().contains(OBJECT_MISMATCH));
        } else {
            self.record_corruption(file, error);
        }
    }

    pub fn record_corruption(&self, file: &FileEntry, error: &StorageError) {
        self.corrupt
            .record(&file.path, &self.local_path(file), error);
    }

    /// Has the scrubber look at the object of an evicted file and, with `reads_content`, at all its bytes.
    pub fn suspect(&self, path: &str, reads_content: bool) {
        *self.suspects.lock().entry(path.to_string()).or_default() |= reads_content;
    }

    pub fn take_suspects(&self) -> BTreeMap<String, bool> {
        std::mem::take(&mut self.suspects.lock())
    }

    #[must_use]
    pub fn remote(&self) -> Option<&dyn RemoteStore> {
        self.cache.remote()
    }

    /// Downloads the object of a file to the file's path, and verifies it meanwhile.
    ///
    /// # Errors
    /// When there is no remote storage, or the object is missing, corrupt or cannot be read.
    pub fn download(&self, file: &FileEntry) -> Result<()> {
        self.cache.download(file)
    }

    /// Forgets that a file which has left the catalog was evicted.
    pub fn forget_eviction(&self, file: &FileEntry) {
        if self.cache.forget_eviction(&file.path) {
            // Otherwise the next start removes the marker.
            let _ignored = self.store.remove(&file.path);
        }
    }

    /// Checks that a file exists and has the recorded length.
    ///
    /// # Errors
    /// When the file is missing or has another length; the message names it.
    pub fn check_length(&self, file: &FileEntry) -> Result<()> {
        if self.is_evicted(file) {
            return Ok(());
        }
        let result = self.compare_length(file);
        result.inspect_err(|error| self.record_failure(file, error))
    }

    fn compare_length(&self, file: &FileEntry) -> Result<()> {
        let path = self.local_path(file);
        match std::fs::metadata(&path) {
            Ok(metadata) if metadata.len() == file.bytes => Ok(()),
            Ok(metadata) => {
                let message = format!("it has {} bytes instead of {}", metadata.len(), file.bytes);
                Err(StorageError::CorruptFile { path, message })
            }
            Err(error) => {
                Err(self.advise_if_missing(file, StorageError::io("cannot open file", path, error)))
            }
        }
    }

    /// Loads the catalog's records of corrupt files, and records further ones there.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn load_corrupt_files(&self, catalog: &Arc<Catalog>) -> Result<()> {
        self.corrupt.load(catalog)
    }

    /// The paths of the files that were found corrupt or missing, sorted.
    #[must_use]
    pub fn corrupt_paths(&self) -> Vec<String> {
        self.corrupt.paths()
    }

    /// The error of a file that was found corrupt or missing.
    #[must_use]
    pub fn corruption(&self, path: &str) -> Option<StorageError> {
        let corruption = self.corrupt.get(path)?;
        Some(corruption_error(&self.store.path(path), corruption.reason))
    }

    /// What is wrong with a file that was found corrupt or missing.
    #[must_use]
    pub fn corruption_reason(&self, path: &str) -> Option<String> {
        Some(self.corrupt.get(path)?.reason)
    }

    /// Forgets the corruption of a file that has left the catalog.
    pub fn forget_corruption(&self, path: &str) {
        self.corrupt.forget(path);
    }

    /// Returns true if a file was found corrupt or missing, but may be intact now.
    #[must_use]
    pub fn needs_recheck(&self, file: &FileEntry) -> bool {
        let state = file_state(&self.local_path(file));
        self.corrupt.needs_check(&file.path, state) && !self.is_skipped(&file.path)
    }

    /// Verifies a file that [needs it](Self::needs_recheck), and forgets its corruption if it is intact.
    pub fn recheck(&self, file: &FileEntry) {
        if !self.needs_recheck(file) {
            return;
        }
        // Taken first, so that a repair during the check leads to another one.
        let state = file_state(&self.local_path(file));
        if self.is_evicted(file) && state.is_none() {
            // Only the bucket can tell, which the scrubber asks.
            return;
        }
        let result = match self.compare_length(file) {
            Ok(()) if !file.crc32c.is_empty() => self.compare_checksums(file),
            result => result,
        };
        match result.map_err(|error| find_corruption(&error, &self.local_path(file), state)) {
            Ok(()) => {
                tracing::info!(
                    file = file.path,
                    "a data file that was corrupt is intact again"
                );
                self.accept_copy(file);
            }
            Err(Some(corruption)) => self.corrupt.confirm(&file.path, corruption),
            Err(None) => {}
        }
    }

    /// The local path of a file.
    #[must_use]
    pub fn local_path(&self, file: &FileEntry) -> PathBuf {
        self.store.path(&file.path)
    }

    /// Downloads and verifies an evicted file, which stays evicted.
    ///
    /// # Errors
    /// When the object is missing, corrupt or cannot be read; the message names the file.
    pub fn download_unnamed(&self, file: &FileEntry) -> Result<File> {
        self.check_indexed(file)?;
        let result = self.cache.download_unnamed(file);
        result.inspect_err(|error| self.record_failure(file, error))
    }

    /// The number of cached footers, and their size in bytes.
    #[must_use]
    pub fn footer_cache_size(&self) -> (usize, usize) {
        self.footers.size()
    }

    #[must_use]
    pub fn page_cache(&self) -> &PageCache {
        self.footers.page_cache()
    }

    /// A new id for entries in the page cache.
    #[must_use]
    pub fn allocate_cache_id(&self) -> u64 {
        self.footers.allocate_cache_id()
    }
}
