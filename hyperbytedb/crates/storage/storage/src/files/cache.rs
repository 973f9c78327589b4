//! Knows which data files are on this disk and which are only in the bucket, and moves files between the two states.
//!
//! Two limits of the same size bound the disk space. The mirror evicts whole files, in its passes. That is too late for
//! a wide query, so the end of each read also removes the least recently used downloads. A complete download stops
//! counting as one when the mirror finds it without readers, since the bucket must confirm an object that has not been
//! read for a while before its copy goes.
//!
//! A read view keeps no file on the disk: it reads from wherever the file is by then. Only a [`FilePin`] does.
//!
//! The lock of `downloads` is held for each change of state. Four locks are taken under it: `evicted`, `open_files`, a
//! remote file's `blocks`, and the read-ahead queue. A thread that holds one of those must neither pin a file nor make
//! room for a download. The module `state` has the whole order.

use std::collections::HashSet;
use std::fs::File;
use std::io;
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};

use super::downloads::Downloads;
use super::open_cache::OpenFileCache;
use super::remote::{RemoteEntry, RemoteFile, RemoteStore, SpaceCheck};
use super::{LocalStore, ReadAt};
use crate::catalog::file::FileEntry;
use crate::config::EngineConfig;
use crate::disk::free_bytes;
use crate::error::{Result, StorageError};

/// Until the mirror's next pass, downloads may take this much even with a lower limit. Otherwise a query would download
/// a small file again for each of its reads.
const MIN_DOWNLOAD_BYTES: u64 = 8 << 20;

/// The start of the error for a download that is refused for lack of disk space.
const NO_ROOM: &str = "it is only in S3, and its download would leave less than";

/// Returns true if a read has failed only because the disk has no room for the download.
#[must_use]
pub fn is_refused_download(error: &StorageError) -> bool {
    matches!(error, StorageError::Io { message, .. } if message.contains(NO_ROOM))
}

/// The limits of what is read from the bucket.
#[derive(Debug, Clone, Copy, Default)]
pub struct DownloadLimits {
    /// The size of all downloads, apart from those that are pinned.
    pub max_bytes: u64,
    /// A download fails if it would leave less space on the disk; 0 = no limit.
    pub min_free_bytes: u64,
}

impl DownloadLimits {
    /// Downloads stop above the limit for writes, by the size of a flush, but by no more than that limit.
    #[must_use]
    pub fn for_engine(config: &EngineConfig) -> Self {
        let margin = config.disk_free_bytes_min.min(config.flush_bytes as u64);
        Self {
            max_bytes: config.download_bytes_max,
            min_free_bytes: config.disk_free_bytes_min.saturating_add(margin),
        }
    }
}

/// The local copies of the data files.
pub struct FileCache {
    store: Arc<LocalStore>,
    /// The remote storage that holds evicted files.
    remote: Option<Arc<dyn RemoteStore>>,
    limits: DownloadLimits,
    /// Only files that are whole on this disk.
    open_files: OpenFileCache,
    /// The paths of the evicted files.
    evicted: RwLock<HashSet<String>>,
    downloads: Mutex<Downloads>,
}

/// Keeps whatever the disk has of a file there, until it is dropped.
pub struct FilePin {
    cache: Arc<FileCache>,
    path: String,
}

/// A file that is being read.
struct PinnedFile {
    file: Arc<dyn ReadAt>,
    _pin: FilePin,
}

impl FileCache {
    #[must_use]
    pub fn new(
        store: Arc<LocalStore>,
        remote: Option<Arc<dyn RemoteStore>>,
        limits: DownloadLimits,
    ) -> Arc<Self> {
        Arc::new(Self {
            store,
            remote,
            limits,
            open_files: OpenFileCache::default(),
            evicted: RwLock::default(),
            downloads: Mutex::default(),
        })
    }

    pub fn remote(&self) -> Option<&dyn RemoteStore> {
        self.remote.as_deref()
    }

    pub fn set_evicted(&self, evicted: HashSet<String>) {
        *self.evicted.write() = evicted;
    }

    pub fn is_evicted(&self, path: &str) -> bool {
        let evicted = self.evicted.read();
        !evicted.is_empty() && evicted.contains(path)
    }

    pub fn has_evicted_files(&self) -> bool {
        !self.evicted.read().is_empty()
    }

    /// Records that a file is whole on this disk, or has left the catalog. Returns true if it was evicted.
    pub fn forget_eviction(&self, path: &str) -> bool {
        let mut downloads = self.downloads.lock();
        downloads.remove(path);
        self.evicted.write().remove(path)
    }

    /// Returns `None` without a bucket, since nothing is evicted then.
    pub fn pin(self: &Arc<Self>, path: &str) -> Option<FilePin> {
        self.remote.is_some().then(|| {
            self.downloads.lock().pin(path);
            FilePin {
                cache: self.clone(),
                path: path.to_owned(),
            }
        })
    }

    /// Opens a file for a single pass, either here or in the bucket. It is pinned until the result is dropped.
    ///
    /// # Errors
    /// When the file is missing or cannot be opened; the message names it.
    pub fn open(self: &Arc<Self>, file: &FileEntry) -> Result<Arc<dyn ReadAt>> {
        let pin = self.pin(&file.path);
        Ok(with_pin(self.open_pinned(file)?, pin))
    }

    /// Like [`FileCache::open`], but passes the file through `wrap`, and keeps a local one open for later reads.
    ///
    /// # Errors
    /// As [`FileCache::open`].
    pub fn get_or_open(
        self: &Arc<Self>,
        file: &FileEntry,
        wrap: impl FnOnce(Arc<dyn ReadAt>) -> Arc<dyn ReadAt>,
    ) -> Result<Arc<dyn ReadAt>> {
        let pin = self.pin(&file.path);
        let open = || self.open_pinned(file).map(wrap);
        let opened = if self.is_evicted(&file.path) {
            open()?
        } else {
            self.open_files.get(&file.path, open)?
        };
        Ok(with_pin(opened, pin))
    }

    fn open_pinned(self: &Arc<Self>, file: &FileEntry) -> Result<Arc<dyn ReadAt>> {
        if !self.is_evicted(&file.path) {
            return self.store.open_file(&file.path);
        }

        let mut downloads = self.downloads.lock();
        // Another reader may just have completed the file, or an operator may have put a copy there.
        if let Ok(local) = self.store.open_file(&file.path) {
            return Ok(local);
        }
        if let Some(partial) = downloads.partial(&file.path) {
            return Ok(partial);
        }

        let partial = Arc::new(self.open_remote(file)?);
        downloads.add_partial(&file.path, partial.clone());
        Ok(partial)
    }

    fn open_remote(self: &Arc<Self>, file: &FileEntry) -> Result<RemoteFile> {
        let remote = self.remote.clone();
        let remote = remote.ok_or(StorageError::EvictedFiles { files: 1 })?;
        let entry = RemoteEntry {
            path: file.path.clone(),
            bytes: file.bytes,
            crc32c: file.crc32c.clone(),
        };
        // Weak, because the cache holds its partial files.
        let cache = Arc::downgrade(self);
        let check_space: SpaceCheck = Box::new(move |bytes| {
            let cache = cache.upgrade();
            cache.map_or(Ok(()), |cache| cache.make_room(bytes))
        });

        let path = self.store.path(&file.path);
        RemoteFile::open(remote, entry, &path, check_space)
            .map_err(|error| StorageError::io("cannot open file", path, error))
    }

    /// Downloads and verifies the object of a file, and puts it at the file's path. Only the mirror evicts it again.
    ///
    /// # Errors
    /// When there is no remote storage, or the object is missing, corrupt or cannot be read.
    pub fn download(self: &Arc<Self>, file: &FileEntry) -> Result<()> {
        let failed = |error| self.download_error(file, error);
        let remote = {
            let _directory = self.store.hold_directory(&file.path).map_err(failed)?;
            self.open_remote(file)?
        };
        // A compaction takes the directory of a local file to be durable.
        self.store
            .sync_directories(std::iter::once(file.path.as_str()))?;

        // A recovery skips an object whose end is corrupt, and the node then tries it again every minute.
        remote
            .prepare(file.bytes.saturating_sub(1), 1)
            .map_err(failed)?;
        remote.fetch_all().map_err(failed)?;

        let mut downloads = self.downloads.lock();
        remote.publish().map_err(failed)?;
        downloads.remove(&file.path);
        self.evicted.write().remove(&file.path);
        Ok(())
    }

    /// Like [`FileCache::download`], but the copy has no name, and is gone once it is closed.
    ///
    /// # Errors
    /// As [`FileCache::download`].
    pub fn download_unnamed(self: &Arc<Self>, file: &FileEntry) -> Result<File> {
        let remote = self.open_remote(file)?;
        let failed = |error| self.download_error(file, error);
        remote.fetch_all().map_err(failed)?;
        remote.into_unnamed().map_err(failed)
    }

    fn download_error(&self, file: &FileEntry, error: io::Error) -> StorageError {
        StorageError::io("cannot download file", self.store.path(&file.path), error)
    }

    /// Closes a file, and drops the blocks of a partial one. Running reads keep what they have opened.
    pub fn close(&self, path: &str) {
        self.downloads.lock().remove(path);
        self.open_files.remove(path);
    }

    /// Returns true if a file counts towards the limit of downloads.
    pub fn is_download(&self, path: &str) -> bool {
        self.downloads.lock().contains(path)
    }

    pub fn has_downloads(&self) -> bool {
        self.downloads.lock().bytes() > 0
    }

    /// Leaves a complete download to the mirror's eviction.
    pub fn keep_download(&self, path: &str) {
        let mut downloads = self.downloads.lock();
        if !self.is_evicted(path) {
            downloads.remove(path);
        }
    }

    pub fn is_pinned(&self, path: &str) -> bool {
        self.downloads.lock().is_pinned(path)
    }

    /// Removes the local copy of a file that has an eviction marker. Returns false if it is pinned or evicted.
    ///
    /// # Errors
    /// When the local copy cannot be removed.
    pub fn evict(&self, path: &str) -> Result<bool> {
        // Freeing a large file's blocks is slow. This puts that off until reads can have the lock again.
        let _open = self.store.open_file(path);
        let mut downloads = self.downloads.lock();
        if downloads.is_pinned(path) || self.is_evicted(path) {
            return Ok(false);
        }
        self.remove_copy(&mut downloads, path).map(|()| true)
    }

    /// Removes downloads until they take at most `max_bytes`, or all are pinned. Returns the size of the rest.
    pub fn trim_downloads(&self, max_bytes: u64) -> u64 {
        let mut downloads = self.downloads.lock();
        self.trim(&mut downloads, max_bytes);
        downloads.bytes()
    }

    fn trim(&self, downloads: &mut Downloads, max_bytes: u64) {
        while downloads.bytes() > max_bytes
            && let Some(path) = downloads.next_to_go()
        {
            if let Err(error) = self.remove_copy(downloads, &path) {
                tracing::warn!(%error, "cannot remove a downloaded file; it is left to the next eviction");
            }
        }
    }

    fn remove_copy(&self, downloads: &mut Downloads, path: &str) -> Result<()> {
        downloads.remove(path);
        if !self.is_evicted(path) {
            self.store.evict(path)?;
            self.evicted.write().insert(path.to_owned());
            self.open_files.remove(path);
        }
        Ok(())
    }

    /// Fails if a download would take the space that writes need, even without the earlier downloads.
    fn make_room(&self, bytes: u64) -> io::Result<()> {
        let min_free_bytes = self.limits.min_free_bytes;
        // If the free space is unknown, the write itself will tell.
        let has_room = || {
            free_bytes(&self.store.path(""))
                .map_or(true, |free| free >= min_free_bytes.saturating_add(bytes))
        };
        if min_free_bytes == 0 || has_room() {
            return Ok(());
        }

        self.trim_downloads(0);
        if has_room() {
            return Ok(());
        }
        let message = format!(
            "{NO_ROOM} the {} MiB that the disk keeps free for writes: free space, or lower storage.s3.cache_max_mb",
            min_free_bytes >> 20
        );
        Err(io::Error::new(io::ErrorKind::StorageFull, message))
    }

    /// Counts what was downloaded under a pin, and removes other downloads if that exceeds the limit.
    fn unpin(&self, path: &str) {
        let mut downloads = self.downloads.lock();
        if let Some(partial) = downloads.partial(path) {
            downloads.set_size(path, partial.present_bytes());
            // A file that cannot be renamed serves just as well under its temporary name.
            if partial.is_complete() && partial.publish().is_ok() {
                downloads.mark_complete(path);
                self.evicted.write().remove(path);
            }
        }

        // The file is still pinned here, because its reader is likely to go on with it.
        if downloads.touch(path) {
            let max_bytes = self.limits.max_bytes.max(MIN_DOWNLOAD_BYTES);
            self.trim(&mut downloads, max_bytes);
        }
        downloads.unpin(path);
    }
}

impl Drop for FilePin {
    fn drop(&mut self) {
        self.cache.unpin(&self.path);
    }
}

fn with_pin(file: Arc<dyn ReadAt>, pin: Option<FilePin>) -> Arc<dyn ReadAt> {
    match pin {
        Some(pin) => Arc::new(PinnedFile { file, _pin: pin }),
        None => file,
    }
}

impl ReadAt for PinnedFile {
    fn read_exact_at(&self, out: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(out, offset)
    }

    fn prepare(&self, offset: u64, length: u64) -> io::Result<()> {
        self.file.prepare(offset, length)
    }

    fn length(&self) -> io::Result<u64> {
        self.file.length()
    }
}
