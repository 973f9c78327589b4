//! The data files with their parsed footers. All higher layers read and write files through this module.

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::RwLock;

use super::damaged_files::DamagedFiles;
use super::footer::{Footer, FooterCache, damaged};
use super::page_cache::PageCacheStatus;
use super::read::{self, Reading, RowRange};
use super::series_ranges::SeriesReader;
use super::writer::{FileContents, FileSpec, FileWriter, write_file};
use crate::catalog::file::FileEntry;
use crate::error::{Result, StorageError};
use crate::files::{LocalStore, OpenFiles, ReadAt, Remote, RemoteEntry, RemoteFile, first_damaged};
use crate::rows::{ColumnId, Rows};

/// The data files of the engine.
pub struct DataFiles {
    store: LocalStore,
    footers: FooterCache,
    open: OpenFiles,
    /// The store of files that are no longer on this disk.
    remote: Option<Arc<dyn Remote>>,
    /// The paths of these files.
    away: Arc<RwLock<HashSet<String>>>,
    damaged: DamagedFiles,
}

impl DataFiles {
    #[must_use]
    pub fn new(store: LocalStore, footer_bytes_max: usize, page_bytes_max: usize) -> Self {
        Self {
            store,
            footers: FooterCache::new(footer_bytes_max, page_bytes_max),
            open: OpenFiles::default(),
            remote: None,
            away: Arc::default(),
            damaged: DamagedFiles::default(),
        }
    }

    /// Reads files that are no longer on this disk from `remote`.
    ///
    /// # Errors
    /// When there are such files but `remote` is `None`, or the directory cannot be read.
    pub fn with_remote(mut self, remote: Option<Arc<dyn Remote>>) -> Result<Self> {
        let away = self.store.away()?;
        if remote.is_none() && !away.is_empty() {
            return Err(StorageError::Elsewhere { files: away.len() });
        }
        self.remote = remote;
        *self.away.write() = away;
        Ok(self)
    }

    /// Returns true if a file has to be fetched before it is read.
    #[must_use]
    pub fn is_away(&self, file: &FileEntry) -> bool {
        let away = self.away.read();
        !away.is_empty() && away.contains(&file.path)
    }

    /// Removes the local copy of a file that is also in a bucket. Current readers are not affected.
    ///
    /// # Errors
    /// When the local copy cannot be removed.
    pub fn send_away(&self, file: &FileEntry) -> Result<()> {
        self.store.send_away(&file.path)?;
        self.away.write().insert(file.path.clone());
        self.open.forget(&file.path);
        Ok(())
    }

    /// Opens a file, either here or in a bucket.
    fn open_file(&self, file: &FileEntry) -> Result<Arc<dyn ReadAt>> {
        match self.store.open_file(&file.path) {
            Err(_) if self.is_away(file) => Ok(Arc::new(self.open_remote(file)?)),
            opened => opened,
        }
    }

    fn open_remote(&self, file: &FileEntry) -> Result<RemoteFile> {
        let remote = self.remote.clone();
        let remote = remote.ok_or(StorageError::Elsewhere { files: 1 })?;
        let entry = RemoteEntry {
            path: file.path.clone(),
            bytes: file.bytes,
            crc32c: file.crc32c.clone(),
        };
        let path = self.local_path(file);
        let (away, name) = (self.away.clone(), file.path.clone());
        let when_whole = Box::new(move || _ = away.write().remove(&name));
        let opened = RemoteFile::open(remote, entry, &path, when_whole);
        opened.map_err(|error| StorageError::io("cannot open file", path, error))
    }

    /// Returns a file, and opens it if necessary.
    fn opened(&self, file: &FileEntry) -> Result<Arc<dyn ReadAt>> {
        self.open.get(&file.path, || self.open_file(file))
    }

    #[must_use]
    pub fn store(&self) -> &LocalStore {
        &self.store
    }

    /// The parsed footer of a file.
    ///
    /// # Errors
    /// When the file is missing or corrupt; the message names it.
    pub fn footer(&self, file: &FileEntry) -> Result<Arc<Footer>> {
        let open = || self.opened(file);
        let footer = self.footers.get(&self.local_path(file), &file.path, &open);
        footer.inspect_err(|error| self.failed(file, error))
    }

    /// The footer of a file that is read only once. It is not cached; its series are read with
    /// [`DataFiles::series_reader`].
    ///
    /// # Errors
    /// When the file is missing or corrupt; the message names it.
    pub fn footer_once(&self, file: &FileEntry) -> Result<Arc<Footer>> {
        let open = || self.opened(file);
        let footer = self
            .footers
            .get_once(&self.local_path(file), &file.path, &open);
        footer.inspect_err(|error| self.failed(file, error))
    }

    /// Reads the series of a file one by one.
    ///
    /// # Errors
    /// When the list of series is corrupt; the message names the file.
    pub fn series_reader(&self, file: &FileEntry, footer: &Footer) -> Result<SeriesReader> {
        let reader = footer.series_reader();
        reader.ok_or_else(|| self.damaged_series(file))
    }

    /// The error for an unreadable list of series.
    #[must_use]
    pub fn damaged_series(&self, file: &FileEntry) -> StorageError {
        let message = "its series list is missing or unreadable";
        damaged(&self.local_path(file), message)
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
        rows: (&[RowRange], (i64, i64)),
        reading: Reading,
    ) -> Result<Rows> {
        let path = self.local_path(file);
        let open = self.opened(file)?;
        let rows = read::read_rows((&path, open), file, footer, columns, rows, reading);
        rows.inspect_err(|error| self.failed(file, error))
    }

    /// Reads a whole file against its checksums. A file without checksums is accepted.
    ///
    /// # Errors
    /// When the file is missing, unreadable or corrupt; the message names it.
    pub fn verify(&self, file: &FileEntry) -> Result<()> {
        if file.crc32c.is_empty() {
            return Ok(());
        }
        let path = self.local_path(file);
        let compared = self.open_file(file).and_then(|open| {
            match first_damaged(open.as_ref(), &file.crc32c) {
                Ok(None) => Ok(()),
                Ok(Some(at)) => {
                    let message = format!("checksum mismatch at byte {at}");
                    Err(StorageError::Damaged { path, message })
                }
                Err(error) => Err(StorageError::io("cannot read file", path, error)),
            }
        });
        compared.inspect_err(|error| self.failed(file, error))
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

    /// Removes a file that is not in the catalog, or no longer.
    ///
    /// # Errors
    /// When the file cannot be removed.
    pub fn remove(&self, file: &FileEntry) -> Result<()> {
        self.forget(file);
        self.store.remove(&file.path)
    }

    /// Releases the cached data of a file that nobody reads any more.
    pub fn forget(&self, file: &FileEntry) {
        self.close(file);
        self.damaged.forget(&file.path);
    }

    /// A new file may take this path, while earlier readers keep the old one.
    fn close(&self, file: &FileEntry) {
        self.footers.forget(&file.path);
        self.open.forget(&file.path);
    }

    /// Records that a file could not be read.
    fn failed(&self, file: &FileEntry, error: &StorageError) {
        self.close(file);
        if !self.is_away(file) {
            self.damaged.note(&file.path, &self.local_path(file), error);
        }
    }

    /// Fails when a file is missing or has the wrong length.
    ///
    /// # Errors
    /// Names the file.
    pub fn check_length(&self, file: &FileEntry) -> Result<()> {
        if self.is_away(file) {
            return Ok(());
        }
        let path = self.local_path(file);
        let checked = match std::fs::metadata(&path) {
            Ok(found) if found.len() == file.bytes => Ok(()),
            Ok(found) => {
                let message = format!("it has {} bytes instead of {}", found.len(), file.bytes);
                Err(StorageError::Damaged { path, message })
            }
            Err(error) => Err(StorageError::io("cannot open file", path, error)),
        };
        checked.inspect_err(|error| self.failed(file, error))
    }

    /// The number of files that were found corrupt or missing, with the error of the first.
    #[must_use]
    pub fn first_damaged(&self) -> Option<(usize, String)> {
        self.damaged.first(|path| self.store.path(path))
    }

    /// The local path of a file.
    #[must_use]
    pub fn local_path(&self, file: &FileEntry) -> PathBuf {
        self.store.path(&file.path)
    }

    /// Makes sure that a file is complete on this disk, for readers that open it directly.
    ///
    /// # Errors
    /// When the file does not exist or cannot be fetched; the message names it.
    pub fn bring(&self, file: &FileEntry) -> Result<()> {
        let path = self.local_path(file);
        let brought = match std::fs::metadata(&path) {
            Err(_) if self.is_away(file) => self.open_remote(file)?.complete(),
            found => found.map(|_| ()),
        };
        brought.map_err(|error| StorageError::io("cannot open file", path, error))
    }

    /// The number of cached footers, and their size in bytes.
    #[must_use]
    pub fn footers_kept(&self) -> (usize, usize) {
        self.footers.size()
    }

    #[must_use]
    pub fn page_cache(&self) -> PageCacheStatus {
        self.footers.page_cache().status()
    }
}
