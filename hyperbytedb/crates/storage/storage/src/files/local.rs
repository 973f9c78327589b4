//! Data files below a local directory: atomic writes, reads and removal.
//!
//! A data file appears under its name either complete or not at all: it is written under a temporary name, synced and
//! renamed. The name is durable after [`LocalStore::sync_directories`], which a flush calls once for all its files.

mod letter_case;
mod listing;

use std::collections::{BTreeSet, HashSet};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use crossbeam_channel::{Receiver, Sender};
use parking_lot::{Mutex, MutexGuard};
use rustix::fs::{AtFlags, statat};

use self::letter_case::Spellings;
use crate::catalog::record::TableName;
use crate::error::{RepairSource, Result, StorageError};
use crate::faults::{FaultInjector, NoFaults, SyncTarget};
use crate::files::{ReadAt, table_directory};

pub use listing::DirectoryListing;

/// Data files below one local directory.
pub struct LocalStore {
    root: PathBuf,
    faults: Arc<dyn FaultInjector>,
    /// Held while a file is created in its directory, and while empty directories are removed.
    directory_lock: Mutex<()>,
    /// Disconnects when the sweep of [`LocalStore::begin_sweep`] ends.
    sweep_end: OnceLock<Receiver<()>>,
    /// `None` if the disk is known to tell upper from lower case, or is only read.
    spellings: Option<Mutex<Spellings>>,
}

/// A file that exists for a moment, to test the disk.
const PROBE_FILE: &str = ".writable";

/// The suffix of the marker file that stays on disk when a data file is evicted to the bucket.
pub const EVICTED_SUFFIX: &str = ".away";

/// The directory of summaries, below the root. Its worker alone manages it, so listings leave it out. No database has
/// this directory name, since a leading dot is percent-encoded.
pub const SUMMARY_DIRECTORY: &str = ".summaries";

/// A file being written; nothing is visible before [`PendingFile::publish`].
pub struct PendingFile {
    temp_path: PathBuf,
    target: PathBuf,
    faults: Arc<dyn FaultInjector>,
}

/// Returns true if there is known to be no file at a path.
pub fn is_absent(path: &Path) -> bool {
    fs::metadata(path).is_err_and(|error| {
        matches!(
            error.kind(),
            io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
        )
    })
}

impl LocalStore {
    /// Opens the directory, creating it if necessary, and checks that it can be written.
    ///
    /// # Errors
    /// When the directory cannot be created or written.
    pub fn open(root: &Path, faults: Arc<dyn FaultInjector>) -> Result<Self> {
        let io_error =
            |error: io::Error| StorageError::io("cannot use data directory", root, error);
        fs::create_dir_all(root).map_err(io_error)?;
        let probe = root.join(PROBE_FILE);
        let may_ignore_case = match File::create(&probe).map(drop) {
            Ok(()) => {
                let is_found = !is_absent(&root.join(PROBE_FILE.to_ascii_uppercase()));
                fs::remove_file(&probe).map_err(io_error)?;
                is_found
            }
            // A node must start on a full disk, so that its data can be dropped.
            Err(error) if error.kind() == io::ErrorKind::StorageFull => true,
            Err(error) => return Err(io_error(error)),
        };

        let root = root.canonicalize().map_err(io_error)?;
        let spellings = may_ignore_case.then(|| Spellings::read(&root).map(Mutex::new));
        Ok(Self {
            spellings: spellings.transpose().map_err(io_error)?,
            root,
            faults,
            directory_lock: Mutex::default(),
            sweep_end: OnceLock::new(),
        })
    }

    /// Opens a directory for reading only.
    ///
    /// # Errors
    /// When the directory does not exist.
    pub fn open_read_only(root: &Path) -> Result<Self> {
        let io_error = |error| StorageError::io("cannot use data directory", root, error);
        Ok(Self {
            root: root.canonicalize().map_err(io_error)?,
            faults: Arc::new(NoFaults),
            directory_lock: Mutex::default(),
            sweep_end: OnceLock::new(),
            spellings: None,
        })
    }

    /// The directory for the new files of a table. No other table gets it, even if the disk ignores case.
    #[must_use]
    pub fn claim_directory(&self, table: &TableName) -> String {
        match &self.spellings {
            Some(spellings) => spellings.lock().claim(table),
            None => table_directory(table),
        }
    }

    /// The location of a file, from its path in the catalog.
    #[must_use]
    pub fn path(&self, relative_path: &str) -> PathBuf {
        self.root.join(relative_path)
    }

    /// Makes the creation and eviction of files wait until the result is dropped, so that a sweep cannot mistake a new
    /// file for an orphan. Call it at most once, before other threads use the store.
    #[must_use]
    pub fn begin_sweep(&self) -> Sender<()> {
        let (sender, receiver) = crossbeam_channel::bounded(0);
        self.sweep_end.get_or_init(|| receiver);
        sender
    }

    /// Waits until a deferred sweep for orphans has ended.
    pub fn await_sweep(&self) {
        if let Some(sweep_end) = self.sweep_end.get() {
            let _disconnected = sweep_end.recv();
        }
    }

    /// Returns true if all the files are on this disk and have the given lengths in bytes.
    pub fn has_files<'a>(&self, mut files: impl Iterator<Item = (&'a str, u64)>) -> bool {
        File::open(&self.root).is_ok_and(|root| {
            files.all(|(path, bytes)| {
                let stat = statat(&root, path, AtFlags::empty());
                stat.is_ok_and(|stat| u64::try_from(stat.st_size) == Ok(bytes))
            })
        })
    }

    /// Creates the directory of a file. Until the result is dropped, no directory is removed for being empty.
    pub(super) fn hold_directory(&self, relative_path: &str) -> io::Result<MutexGuard<'_, ()>> {
        let guard = self.directory_lock.lock();
        if let Some(directory) = self.path(relative_path).parent() {
            fs::create_dir_all(directory)?;
        }
        Ok(guard)
    }

    /// Starts to write a file.
    ///
    /// # Errors
    /// When its directory or the temporary file cannot be created.
    pub fn create(&self, relative_path: &str) -> Result<(PendingFile, File)> {
        self.await_sweep();
        let target = self.path(relative_path);
        let temp_path = target.with_extension("parquet.tmp");
        self.faults
            .before("file create")
            .and_then(|()| {
                let _directory = self.hold_directory(relative_path)?;
                File::create(&temp_path)
            })
            .map(|file| {
                let pending = PendingFile {
                    temp_path: temp_path.clone(),
                    target,
                    faults: self.faults.clone(),
                };
                (pending, file)
            })
            .map_err(|error| StorageError::io("cannot create file", temp_path, error))
    }

    /// Returns true if a file is known not to exist. One that cannot be reached may be intact.
    #[must_use]
    pub fn lacks(&self, relative_path: &str) -> bool {
        is_absent(&self.path(relative_path))
    }

    /// Opens a file for reading.
    ///
    /// # Errors
    /// When the file is missing or cannot be read; the message names it.
    pub fn open_file(&self, relative_path: &str) -> Result<Arc<dyn ReadAt>> {
        let path = self.path(relative_path);
        match File::open(&path) {
            Ok(file) => Ok(Arc::new(file)),
            Err(error) => Err(StorageError::io("cannot open file", path, error)),
        }
    }

    /// Makes the names of published files durable by syncing their directories and all parents, each once. The parents
    /// may be newly created too, and losing a directory in a power failure loses everything in it.
    ///
    /// # Errors
    /// When a directory cannot be synced; in that case any of the names may not be durable.
    pub fn sync_directories<'a>(&self, files: impl Iterator<Item = &'a str>) -> Result<()> {
        self.sync_directories_beside(files, std::iter::empty())
    }

    /// Like [`LocalStore::sync_directories`], but skips the parents of a directory that holds one of `durable_files`.
    /// These must be on this disk.
    ///
    /// # Errors
    /// As [`LocalStore::sync_directories`].
    pub fn sync_directories_beside<'a>(
        &self,
        files: impl Iterator<Item = &'a str>,
        durable_files: impl Iterator<Item = &'a str>,
    ) -> Result<()> {
        let durable: HashSet<&Path> = durable_files
            .filter_map(|file| Path::new(file).parent())
            .collect();
        let mut directories = BTreeSet::new();
        for file in files {
            let mut directory = Path::new(file).parent();
            // If a directory is in the set, so are the parents that need a sync.
            while let Some(unseen) = directory.filter(|path| !directories.contains(path)) {
                directories.insert(unseen);
                directory = unseen.parent().filter(|_| !durable.contains(unseen));
            }
        }

        for directory in directories {
            let path = self.root.join(directory);
            self.sync_directory(&path)
                .map_err(|error| StorageError::io("cannot sync directory", path, error))?;
        }
        Ok(())
    }

    /// Makes the removal of files durable. If a directory has gone with its last file, its parent is synced instead.
    ///
    /// # Errors
    /// When a directory cannot be synced.
    pub fn sync_removals<'a>(&self, files: impl Iterator<Item = &'a str>) -> Result<()> {
        let mut directories: BTreeSet<&Path> =
            files.filter_map(|file| Path::new(file).parent()).collect();

        // A parent sorts before its subdirectories, so it is synced only once.
        while let Some(directory) = directories.pop_last() {
            let path = self.root.join(directory);
            match self.sync_directory(&path) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    directories.extend(directory.parent());
                }
                Err(error) => return Err(StorageError::io("cannot sync directory", path, error)),
            }
        }
        Ok(())
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        self.faults.before("directory sync")?;
        File::open(path)?.sync_all()?;
        self.faults.synced(SyncTarget::Directory(path));
        Ok(())
    }

    /// Removes a file, and the directories that are empty afterwards. It is not an error if the file is already gone.
    ///
    /// # Errors
    /// When the file cannot be removed.
    pub fn remove(&self, relative_path: &str) -> Result<()> {
        let path = self.path(relative_path);
        let removed = self
            .faults
            .before("file remove")
            .and_then(|()| fs::remove_file(&path));
        match removed {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(StorageError::io("cannot remove file", path, error))
            }
            _ => {
                // Only files that are in a bucket have a marker.
                let _ignored = fs::remove_file(self.marker_path(relative_path));
                if let Some(directory) = Path::new(relative_path).parent() {
                    self.remove_if_empty(directory);
                }
                Ok(())
            }
        }
    }

    /// Gives a file another name. Returns false, and changes nothing, if that name is taken.
    ///
    /// # Errors
    /// When the file cannot be renamed.
    pub fn rename_if_free(&self, from: &str, to: &str) -> Result<bool> {
        let from = self.path(from);
        let to = self.path(to);
        // Not every file system can refuse to replace a file, and nobody else creates one meanwhile.
        if to.symlink_metadata().is_ok() {
            return Ok(false);
        }

        fs::rename(&from, to)
            .map(|()| true)
            .map_err(|error| StorageError::io("cannot rename file", from, error))
    }

    /// Checks that the directory is not empty: an unmounted disk must not cause all its files to be given up.
    /// Summaries and the marker of a secured node do not count, since they may have been created in the mount point.
    ///
    /// # Errors
    /// When the directory is empty or cannot be read.
    pub fn check_mounted(&self, repair: RepairSource) -> Result<()> {
        let path = self.root.clone();
        let mut entries = fs::read_dir(&path)
            .map_err(|error| StorageError::io("cannot list directory", &path, error))?;
        let proves_nothing = |entry: fs::DirEntry| {
            let name = entry.file_name();
            name == SUMMARY_DIRECTORY || name == secured_marker::FILE_NAME
        };
        if entries.all(|entry| entry.is_ok_and(proves_nothing)) {
            return Err(StorageError::EmptyDataDirectory { path, repair });
        }
        Ok(())
    }

    /// Removes a directory below the root if it is empty, and then its empty parents. Failures are ignored, since the
    /// next start cleans up.
    fn remove_if_empty(&self, directory: &Path) {
        let _guard = self.directory_lock.lock();
        let ancestors = directory.ancestors();
        for directory in ancestors.take_while(|path| !path.as_os_str().is_empty()) {
            if fs::remove_dir(self.root.join(directory)).is_err() {
                return;
            }
        }
    }

    /// Removes the empty day directories of a listing and their empty parents, which a crash may leave behind.
    pub fn remove_empty_directories(&self, listing: &DirectoryListing) {
        for directory in &listing.empty_day_directories {
            self.remove_if_empty(directory);
        }
    }

    /// The path of a file's eviction marker.
    fn marker_path(&self, relative_path: &str) -> PathBuf {
        self.path(&format!("{relative_path}{EVICTED_SUFFIX}"))
    }

    /// Returns true if a file is recorded as being in the S3 bucket.
    #[must_use]
    pub fn has_eviction_marker(&self, relative_path: &str) -> bool {
        self.marker_path(relative_path).is_file()
    }

    /// Durably records that files exist in the S3 bucket, whether or not they are also on this disk.
    ///
    /// # Errors
    /// When a marker cannot be written.
    pub fn write_eviction_markers(&self, files: &[&str]) -> Result<()> {
        for relative_path in files {
            let marker = self.marker_path(relative_path);
            let directory = self.hold_directory(relative_path);
            let created = directory.and_then(|_directory| File::create(&marker));
            created.map_err(|error| StorageError::io("cannot create file", marker, error))?;
        }
        self.sync_directories(files.iter().copied())
    }

    /// Removes the local copy of a file that [`LocalStore::write_eviction_markers`] has recorded as being in a bucket.
    ///
    /// # Errors
    /// When the file cannot be removed.
    pub fn evict(&self, relative_path: &str) -> Result<()> {
        // Reading an evicted file creates a partial copy, which a sweep would remove.
        self.await_sweep();
        let path = self.path(relative_path);
        fs::remove_file(&path).map_err(|error| StorageError::io("cannot remove file", path, error))
    }

    /// The files that are in a bucket and not on this disk.
    ///
    /// # Errors
    /// As [`LocalStore::list`].
    pub fn evicted_files(&self) -> Result<HashSet<String>> {
        Ok(self.listing()?.evicted_files())
    }

    /// The paths of the node's files in the [`LocalStore::listing`], sorted.
    ///
    /// # Errors
    /// When a directory cannot be read.
    pub fn list(&self) -> Result<Vec<String>> {
        let mut paths: Vec<String> = self.listing()?.paths().map(str::to_string).collect();
        paths.sort_unstable();
        Ok(paths)
    }

    /// Lists everything below the root, except the summaries. Tolerates directories that disappear, and those that
    /// the node may not read: see [`DirectoryListing::check_readable`].
    ///
    /// # Errors
    /// When a directory cannot be read.
    pub fn listing(&self) -> Result<DirectoryListing> {
        DirectoryListing::read(&self.root)
    }
}

impl ReadAt for File {
    fn read_exact_at(&self, out: &mut [u8], offset: u64) -> io::Result<()> {
        FileExt::read_exact_at(self, out, offset)
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }
}

impl PendingFile {
    /// The final path of the file.
    #[must_use]
    pub fn target(&self) -> &Path {
        &self.target
    }

    /// Creates an anonymous file for spilling data that does not fit into memory while this file is written. It
    /// disappears when it is closed.
    ///
    /// # Errors
    /// When the file cannot be created.
    pub fn scratch_file(&self) -> Result<File> {
        // A crash between creating and unlinking the file leaves an unfinished file, which the next start removes.
        let path = self.target.with_extension("scratch.parquet.tmp");
        let mut options = File::options();
        options.read(true).write(true).create(true).truncate(true);
        let file = options.open(&path);
        file.and_then(|file| fs::remove_file(&path).map(|()| file))
            .map_err(|error| StorageError::io("cannot create file", path, error))
    }

    /// Syncs the file and gives it its final name, which is durable after [`LocalStore::sync_directories`].
    ///
    /// # Errors
    /// When one of the steps fails; in that case the file does not appear under its final name.
    pub fn publish(self, file: &File) -> Result<()> {
        let result = self
            .faults
            .before("file sync")
            .and_then(|()| file.sync_all())
            .inspect(|()| self.faults.synced(SyncTarget::File(&self.temp_path)))
            .and_then(|()| self.faults.before("file rename"))
            .and_then(|()| fs::rename(&self.temp_path, &self.target));
        result.map_err(|error| StorageError::io("cannot publish file", &self.target, error))
    }
}

impl Drop for PendingFile {
    fn drop(&mut self) {
        // After a publish the temporary file is gone and this does nothing. If the removal fails, the next start
        // removes it.
        let _ignored = fs::remove_file(&self.temp_path);
    }
}

#[cfg(test)]
mod tests;
