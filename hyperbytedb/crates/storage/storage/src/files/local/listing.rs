//! Lists the data directory. Startup needs the listing to find evicted files, orphans, wrong lengths and empty
//! directories. Almost every file has a directory of its own, which makes the walk slow. It is therefore done once for
//! all these purposes, on several threads.

use std::collections::HashSet;
use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::num::NonZero;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags, openat, statat};
use rustix::io::Errno;

use super::{EVICTED_SUFFIX, SUMMARY_DIRECTORY};
use crate::error::{Result, StorageError};

/// The depth of the directories that contain data files: database, policy, measurement, day.
const DAY_DIRECTORY_DEPTH: usize = 4;
/// Reading fewer directories takes less time than starting a thread saves.
const MIN_DIRECTORIES_PER_THREAD: usize = 64;
/// The maximum number of threads that read directories.
const MAX_THREADS: usize = 8;

/// The contents of a data directory, without its summaries. Paths are relative, like those in the catalog.
#[derive(Debug, Default)]
pub struct DirectoryListing {
    /// The length of each file in bytes; `None` if it could not be read.
    files: foldhash::HashMap<String, Option<u64>>,
    pub(super) empty_day_directories: Vec<PathBuf>,
}

/// The entries of some directories of the same depth.
#[derive(Default)]
struct DirectoryEntries {
    files: Vec<(String, Option<u64>)>,
    subdirectories: Vec<PathBuf>,
    empty_directories: Vec<PathBuf>,
}

impl DirectoryListing {
    /// Walks `root` level by level. Follows symbolic links, and tolerates directories that disappear.
    pub(super) fn read(root: &Path) -> Result<Self> {
        let mut listing = Self::default();
        let mut directories = vec![PathBuf::new()];
        let mut depth = 0;
        while !directories.is_empty() {
            for entries in read_in_parallel(root, &std::mem::take(&mut directories))? {
                listing.files.extend(entries.files);
                directories.extend(entries.subdirectories);
                if depth == DAY_DIRECTORY_DEPTH {
                    let empty = entries.empty_directories;
                    listing.empty_day_directories.extend(empty);
                }
            }
            directories.retain(|directory| directory.as_os_str() != SUMMARY_DIRECTORY);
            depth += 1;
        }
        Ok(listing)
    }

    /// The paths of all files, in no particular order.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        self.files.keys().map(String::as_str)
    }

    /// The length of a file in bytes; `None` if it is missing or its length could not be read.
    #[must_use]
    pub fn length(&self, path: &str) -> Option<u64> {
        *self.files.get(path)?
    }

    /// The files that are in a bucket and not on this disk.
    #[must_use]
    pub fn evicted_files(&self) -> HashSet<String> {
        self.paths()
            .filter_map(|path| path.strip_suffix(EVICTED_SUFFIX))
            .filter(|path| self.length(path).is_none())
            .map(str::to_string)
            .collect()
    }
}

/// Reads directories, on several threads if there are many.
fn read_in_parallel(root: &Path, directories: &[PathBuf]) -> Result<Vec<DirectoryEntries>> {
    let useful_threads = (directories.len() / MIN_DIRECTORIES_PER_THREAD).min(MAX_THREADS);
    if useful_threads < 2 {
        return Ok(vec![read_directories(root, directories)?]);
    }
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    let chunks = directories.chunks(directories.len().div_ceil(useful_threads.min(cores)));
    std::thread::scope(|scope| {
        let spawn = |chunk| {
            std::thread::Builder::new().spawn_scoped(scope, move || read_directories(root, chunk))
        };
        let threads = chunks.map(spawn).collect::<io::Result<Vec<_>>>();
        let threads = threads.map_err(|error| list_error(root, error))?;
        let results = threads.into_iter().map(|thread| thread.join());
        results
            .map(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}

fn read_directories(root: &Path, directories: &[PathBuf]) -> Result<DirectoryEntries> {
    let root_file = File::open(root).map_err(|error| list_error(root, error))?;
    let mut entries = DirectoryEntries::default();
    for directory in directories {
        match entries.read(&root_file, directory) {
            Ok(()) | Err(Errno::NOENT) => {}
            Err(error) => return Err(list_error(&root.join(directory), error.into())),
        }
    }
    Ok(entries)
}

fn list_error(directory: &Path, error: io::Error) -> StorageError {
    StorageError::io("cannot list directory", directory, error)
}

impl DirectoryEntries {
    /// Adds the entries of a directory below `root`. Nearly all the time goes to the kernel, so this resolves shorter
    /// paths and makes fewer system calls than `std::fs::read_dir`.
    fn read(&mut self, root: &File, directory: &Path) -> rustix::io::Result<()> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let is_root = directory.as_os_str().is_empty();
        let path = if is_root { Path::new(".") } else { directory };
        let mut reader = Dir::new(openat(root, path, flags, Mode::empty())?)?;
        let mut is_empty = true;
        while let Some(entry) = reader.read().transpose()? {
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            if name == "." || name == ".." {
                continue;
            }
            is_empty = false;
            let path = directory.join(name);
            if entry.file_type().is_dir() {
                self.subdirectories.push(path);
                continue;
            }
            // This also resolves symbolic links, and the entries of file systems that report no types.
            match statat(reader.fd()?, entry.file_name(), AtFlags::empty()) {
                Ok(stat) if FileType::from_raw_mode(stat.st_mode).is_dir() => {
                    self.subdirectories.push(path);
                }
                stat => {
                    let length = stat.ok().and_then(|stat| u64::try_from(stat.st_size).ok());
                    self.files
                        .push((path.to_string_lossy().into_owned(), length));
                }
            }
        }
        if is_empty {
            self.empty_directories.push(directory.to_path_buf());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    fn write_file(root: &Path, path: &str, length: u64) {
        let path = root.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        File::create(path).unwrap().set_len(length).unwrap();
    }

    fn lengths(root: &Path) -> BTreeMap<String, Option<u64>> {
        let listing = DirectoryListing::read(root).unwrap();
        let length = |path: &str| (path.to_string(), listing.length(path));
        listing.paths().map(length).collect()
    }

    #[test]
    fn listing_of_many_directories_has_every_file_with_its_length() {
        let root = tempfile::tempdir().unwrap();
        let mut expected = BTreeMap::new();
        for id in 0..3 * MIN_DIRECTORIES_PER_THREAD as u64 + 1 {
            let path = format!("db/rp/m{}/day{id}/{id}.parquet", id % 7);
            write_file(root.path(), &path, id);
            expected.insert(path, Some(id));
        }
        write_file(root.path(), &format!("{SUMMARY_DIRECTORY}/1.summary"), 1);
        assert_eq!(lengths(root.path()), expected);
    }

    #[test]
    fn listing_follows_symbolic_links() {
        let (root, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        write_file(other.path(), "rp/1.parquet", 5);
        for (target, link) in [("", "db"), ("rp/1.parquet", "file"), ("gone", "dangling")] {
            symlink(other.path().join(target), root.path().join(link)).unwrap();
        }
        let expected = [
            ("dangling", None),
            ("db/rp/1.parquet", Some(5)),
            ("file", Some(5)),
        ];
        let expected = expected.map(|(path, length)| (path.to_string(), length));
        assert_eq!(lengths(root.path()), BTreeMap::from(expected));
    }

    #[test]
    fn marked_file_is_evicted_only_without_local_copy() {
        let root = tempfile::tempdir().unwrap();
        for path in ["1.parquet", "1.parquet.away", "2.parquet.away", "3.parquet"] {
            write_file(root.path(), path, 0);
        }
        let evicted = DirectoryListing::read(root.path()).unwrap().evicted_files();
        assert_eq!(evicted, HashSet::from(["2.parquet".to_string()]));
    }

    #[test]
    fn only_the_root_must_exist() {
        let root = tempfile::tempdir().unwrap();
        assert!(DirectoryListing::read(&root.path().join("gone")).is_err());
        let entries = read_directories(root.path(), &["gone".into()]).unwrap();
        assert!(entries.files.is_empty() && entries.empty_directories.is_empty());
    }
}
