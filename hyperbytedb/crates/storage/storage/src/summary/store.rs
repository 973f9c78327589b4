//! The directory of summaries, and the cache of their indexes.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use zstd::bulk::Decompressor;

use super::chunk;
use super::format::{ChunkLocation, SummaryIndex, Trailer, fingerprint};
use super::writer::SummaryJob;
use crate::catalog::file::FileEntry;
use crate::error::{Result, StorageError};
use crate::files::{FileHandle, SUMMARY_DIRECTORY, SummaryStatus};
use crate::metrics::record_footer_cache_miss;
use crate::parquet::access::DataFiles;
use crate::parquet::packed_numbers::PackedNumbers;
use crate::parquet::page_cache::{CachedPage, PageCacheKey};
use crate::worker::WorkerSignal;

/// With fewer rows per series, a summary could not be much smaller than the file.
const MIN_ROWS_PER_SERIES: u64 = 16;
/// The unit in which file systems allocate space.
const DISK_BLOCK_BYTES: u64 = 4096;
/// The typical size of an index in memory, in bytes.
const TYPICAL_INDEX_BYTES: usize = 32 << 10;

/// The summaries of all data files.
pub struct SummaryStore {
    directory: PathBuf,
    max_percent: u32,
    data_files: Arc<DataFiles>,
    /// By the id of the data file.
    indexes: Cache<u64, Arc<SummaryIndex>, IndexWeighter>,
    /// Held while a summary is written, and while stray ones are removed.
    writing: Mutex<()>,
    /// Wakes and stops the worker.
    pub(crate) signal: WorkerSignal,
}

/// A data file. Its handle is weak, so that the file can be removed or evicted while it waits for its turn.
pub struct ListedFile {
    pub id: u64,
    /// The status of its summary when it was listed.
    pub status: SummaryStatus,
    pub handle: Weak<FileHandle>,
}

#[derive(Clone)]
struct IndexWeighter;

impl Weighter<u64, Arc<SummaryIndex>> for IndexWeighter {
    fn weight(&self, _id: &u64, index: &Arc<SummaryIndex>) -> u64 {
        index.bytes() as u64
    }
}

impl SummaryStore {
    /// A summary may take `max_percent` of the size of its data file; 0 turns summaries off.
    #[must_use]
    pub fn new(data_files: Arc<DataFiles>, max_percent: u32, cache_bytes: usize) -> Self {
        let index_count = cache_bytes / TYPICAL_INDEX_BYTES;
        Self {
            directory: data_files.store().path(SUMMARY_DIRECTORY),
            max_percent,
            data_files,
            indexes: Cache::with_weighter(index_count, cache_bytes as u64, IndexWeighter),
            writing: Mutex::default(),
            signal: WorkerSignal::default(),
        }
    }

    /// The approximate size of the cached indexes in bytes.
    #[must_use]
    pub fn cached_bytes(&self) -> u64 {
        self.indexes.weight()
    }

    fn path(&self, id: u64) -> PathBuf {
        self.directory.join(format!("{id}.summary"))
    }

    /// The disk space that a file's summary may take.
    #[must_use]
    pub fn max_bytes(&self, file: &FileEntry) -> u64 {
        let bytes = file.bytes.saturating_mul(self.max_percent.into()) / 100;
        bytes - bytes % DISK_BLOCK_BYTES
    }

    /// Returns true if a file is large and dense enough for a summary.
    #[must_use]
    pub fn is_eligible(&self, file: &FileEntry) -> bool {
        self.max_bytes(file) > 0
            && !file.columns.is_empty()
            && file.rows / MIN_ROWS_PER_SERIES >= file.series
    }

    /// The status of a file's summary. The first call for a file reads the trailer.
    #[must_use]
    pub fn status(&self, file: &FileHandle) -> SummaryStatus {
        if !self.is_eligible(file) {
            return SummaryStatus::NotWorthwhile;
        }
        if file.summary() == SummaryStatus::Unknown {
            file.update_summary(SummaryStatus::Unknown, self.probe(file));
        }
        file.summary()
    }

    fn probe(&self, file: &FileEntry) -> SummaryStatus {
        match self.open(file) {
            Ok((_, trailer, bytes)) => match trailer.block_ns {
                Some(block_ns) if bytes <= self.max_bytes(file) => {
                    SummaryStatus::Ready { block_ns, bytes }
                }
                None if trailer.max_percent >= self.max_percent => SummaryStatus::NotWorthwhile,
                // The limit has changed since the summary was written.
                _ => SummaryStatus::Missing,
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => SummaryStatus::Missing,
            Err(error) => {
                self.log_unreadable(file, &error);
                self.signal.notify();
                SummaryStatus::Wanted
            }
        }
    }

    /// Opens a summary, and returns it with its trailer and its length.
    fn open(&self, file: &FileEntry) -> io::Result<(File, Trailer, u64)> {
        let summary = File::open(self.path(file.id))?;
        let length = summary.metadata()?.len();
        let mut bytes = [0; Trailer::BYTES];
        let offset = length.saturating_sub(Trailer::BYTES as u64);
        summary.read_exact_at(&mut bytes, offset)?;
        let trailer = Trailer::decode(&bytes).filter(|trailer| trailer.index_offset <= offset);
        let trailer = trailer.ok_or_else(|| corrupt("its trailer is corrupt"))?;
        if trailer.fingerprint != fingerprint(file)? {
            return Err(corrupt("it belongs to another data file"));
        }
        Ok((summary, trailer, length))
    }

    /// The index of a summary that is ready. If it is unreadable, returns `None` and schedules a rebuild.
    #[must_use]
    pub fn index(&self, file: &FileHandle) -> Option<Arc<SummaryIndex>> {
        if let Some(index) = self.indexes.get(&file.id) {
            return Some(index);
        }

        record_footer_cache_miss();
        let index = self
            .read_index(file)
            .inspect_err(|error| self.discard(file, error));
        let index = Arc::new(index.ok()?);
        self.indexes.insert(file.id, index.clone());
        Some(index)
    }

    fn read_index(&self, file: &FileEntry) -> io::Result<SummaryIndex> {
        let (summary, trailer, length) = self.open(file)?;
        let mut bytes = vec![0; (length - trailer.index_offset) as usize - Trailer::BYTES];
        summary.read_exact_at(&mut bytes, trailer.index_offset)?;
        let cache_id = self.data_files.allocate_cache_id();
        SummaryIndex::decode(&bytes, &trailer, file.columns.len(), cache_id)
            .ok_or_else(|| corrupt("its index is corrupt"))
    }

    /// Stops using a summary that could not be read, and schedules a rebuild.
    pub fn discard(&self, file: &FileHandle, error: &io::Error) {
        if self.rebuild(file) {
            self.log_unreadable(file, error);
        }
    }

    /// Stops using a summary and schedules a new one. Returns false if the summary was not in use.
    pub fn rebuild(&self, file: &FileHandle) -> bool {
        self.indexes.remove(&file.id);
        let status = file.summary();
        // A query may still hold a replaced file, whose summary is already gone.
        let is_scheduled = matches!(status, SummaryStatus::Ready { .. })
            && !file.is_obsolete()
            && file.update_summary(status, SummaryStatus::Wanted);
        if is_scheduled {
            self.signal.notify();
        }
        is_scheduled
    }

    fn log_unreadable(&self, file: &FileEntry, error: &io::Error) {
        let path = self.path(file.id);
        tracing::warn!(%error, path = %path.display(), "cannot read summary; queries read rows until it is rebuilt");
    }

    /// Schedules a missing summary without the usual delay, even if its data file must be downloaded.
    pub fn request(&self, file: &FileHandle) {
        if file.update_summary(SummaryStatus::Missing, SummaryStatus::Wanted) {
            self.signal.notify();
        }
    }

    /// Writes a file's summary unless it has one.
    ///
    /// # Errors
    /// When the data file is corrupt, the summary cannot be written, or the engine stops.
    pub fn write(&self, file: &FileHandle) -> Result<()> {
        let _writing = self.writing.lock();
        let status = self.status(file);
        if !status.is_pending() {
            return Ok(());
        }

        // A summary of corrupt rows would look valid, and would outlast the repair of the file. Reads from a bucket
        // are verified anyway.
        if !self.data_files.is_evicted(file) {
            self.data_files.verify(file)?;
        }

        let path = self.path(file.id);
        let temp_path = path.with_extension("summary.tmp");
        let io_error = |error| StorageError::io("cannot write summary", &path, error);
        match fs::create_dir(&self.directory) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                return Err(io_error(error));
            }
            _ => {}
        }

        let job = SummaryJob {
            data_files: &self.data_files,
            file,
            path: &temp_path,
            max_bytes: self.max_bytes(file),
            max_percent: self.max_percent,
            is_cancelled: &|| self.signal.is_stopped() || file.is_obsolete(),
        };
        let written = job
            .run()
            .and_then(|()| fs::rename(&temp_path, &path).map_err(io_error));
        // If the removal fails too, the next sweep tries again.
        written.inspect_err(|_| _ = fs::remove_file(&temp_path))?;

        self.indexes.remove(&file.id);
        match self.probe(file) {
            status if status.is_pending() => Err(io_error(corrupt("it cannot be read back"))),
            status => {
                file.set_summary(status);
                Ok(())
            }
        }
    }

    /// Removes the summary of a data file that is gone.
    ///
    /// # Errors
    /// When it exists and cannot be removed.
    pub fn remove(&self, file: &FileEntry) -> Result<()> {
        self.indexes.remove(&file.id);
        remove_file(self.path(file.id))
    }

    /// Removes all summaries but the usable ones of the listed files, and notices those that someone else has removed.
    ///
    /// # Errors
    /// When the directory cannot be read or changed.
    pub fn sweep(&self, list_files: impl FnOnce() -> Vec<ListedFile>) -> Result<()> {
        let _writing = self.writing.lock();
        let paths = fs::read_dir(&self.directory)
            .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
        let mut strays: HashSet<PathBuf> = match paths {
            Ok(paths) => paths,
            Err(error) if error.kind() == io::ErrorKind::NotFound => HashSet::new(),
            Err(error) => {
                return Err(StorageError::io(
                    "cannot list directory",
                    &self.directory,
                    error,
                ));
            }
        };
        for listed in list_files() {
            let is_ready = matches!(listed.status, SummaryStatus::Ready { .. });
            let is_kept = listed.status == SummaryStatus::Unknown || !listed.status.is_pending();
            let exists = is_kept && strays.remove(&self.path(listed.id));
            if is_ready
                && !exists
                && let Some(file) = listed.handle.upgrade()
            {
                self.discard(&file, &io::ErrorKind::NotFound.into());
            }
        }
        let is_summary = |path: &PathBuf| {
            path.extension()
                .is_some_and(|end| end == "summary" || end == "tmp")
        };
        strays
            .into_iter()
            .filter(is_summary)
            .try_for_each(remove_file)
    }
}

fn remove_file(path: PathBuf) -> Result<()> {
    match fs::remove_file(&path) {
        Err(error)
            if !matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
            ) =>
        {
            Err(StorageError::io("cannot remove summary", path, error))
        }
        _ => Ok(()),
    }
}

fn corrupt(message: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// Reads chunks of one summary through the page cache.
pub struct ChunkReader<'a> {
    store: &'a SummaryStore,
    file_id: u64,
    index: &'a SummaryIndex,
    /// Created at the first cache miss.
    source: Option<(File, Decompressor<'static>)>,
}

impl<'a> ChunkReader<'a> {
    #[must_use]
    pub fn new(store: &'a SummaryStore, file: &FileEntry, index: &'a SummaryIndex) -> Self {
        Self {
            store,
            file_id: file.id,
            index,
            source: None,
        }
    }

    /// The `count` numbers of a chunk.
    ///
    /// # Errors
    /// When the summary is missing or corrupt.
    pub fn read(
        &mut self,
        location: ChunkLocation,
        count: usize,
    ) -> io::Result<Arc<PackedNumbers>> {
        let cache = self.store.data_files.page_cache();
        let key = PageCacheKey::Page {
            file: self.index.cache_id,
            offset: location.offset.cast_signed(),
        };
        if let Some(CachedPage::Numbers(numbers)) = cache.get(key) {
            return Ok(numbers);
        }
        let (summary, decompressor) = match &mut self.source {
            Some(source) => source,
            empty => empty.insert((
                File::open(self.store.path(self.file_id))?,
                Decompressor::new()?,
            )),
        };
        let mut bytes = vec![0; location.length as usize];
        summary.read_exact_at(&mut bytes, location.offset)?;
        if crc32c::crc32c(&bytes) != location.checksum {
            return Err(corrupt("a chunk has the wrong checksum"));
        }
        let numbers = chunk::decode(&bytes, count, decompressor)
            .ok_or_else(|| corrupt("a chunk is corrupt"))?;
        let numbers = Arc::new(PackedNumbers::new(&numbers));
        cache.insert(key, CachedPage::Numbers(numbers.clone()));
        Ok(numbers)
    }
}
