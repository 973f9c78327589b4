//! Lists the data directory. Startup needs the listing to find evicted files, orphans, wrong lengths and empty
//! directories. Almost every file has a directory of its own, which makes the walk slow. It is therefore done once for
//! all these purposes, on several threads.
//!
//! Owners keep other things there too, such as backups. A file is the node's only if it has the depth, the day and the
//! name of a data file.

use std::collections::{HashMap, HashSet};
use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::num::NonZero;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use plumbing::files::is_visible;
use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags, openat, statat};
use rustix::io::Errno;

use super::{EVICTED_SUFFIX, SUMMARY_DIRECTORY};
use crate::error::{Result, StorageError};
use crate::files::{is_data_file_name, is_day_name};

/// The depth of the directories that contain data files: database, policy, measurement, day.
const DAY_DIRECTORY_DEPTH: usize = 4;
/// No database has these names, which would be encoded. Only root may read the second one.
const SKIPPED_DIRECTORIES: [&str; 2] = [SUMMARY_DIRECTORY, "lost+found"];
/// Reading fewer directories takes less time than starting a thread saves.
const MIN_DIRECTORIES_PER_THREAD: usize = 64;
/// The maximum number of threads that read directories.
const MAX_THREADS: usize = 8;

/// The contents of a data directory, without its summaries. Paths are relative, like those in the catalog.
#[derive(Debug, Default)]
pub struct DirectoryListing {
    /// The length of each of the node's files in bytes; `None` if it could not be read.
    files: foldhash::HashMap<String, Option<u64>>,
    /// The files that are not the node's, and the directories that cannot hold any of the node's.
    others: Vec<PathBuf>,
    /// The directories that the node may not read, and the links that it may not follow.
    forbidden: HashSet<PathBuf>,
    root: PathBuf,
    pub(super) empty_day_directories: Vec<PathBuf>,
}

/// The entries of some directories of the same depth.
#[derive(Default)]
struct DirectoryEntries {
    files: Vec<(String, Option<u64>)>,
    subdirectories: Vec<PathBuf>,
    empty_directories: Vec<PathBuf>,
    forbidden: Vec<PathBuf>,
}

impl DirectoryListing {
    /// Walks `root` level by level, down to the days. Follows symbolic links, and tolerates directories that disappear.
    pub(super) fn read(root: &Path) -> Result<Self> {
        let mut listing = Self {
            root: root.to_path_buf(),
            ..Self::default()
        };
        let mut directories = vec![PathBuf::new()];
        for depth in 0..DAY_DIRECTORY_DEPTH {
            for entries in read_in_parallel(root, &std::mem::take(&mut directories))? {
                let files = entries.files.into_iter().map(|(path, _)| path.into());
                listing.others.extend(files);
                listing.forbidden.extend(entries.forbidden);
                directories.extend(entries.subdirectories);
            }
            if depth == 0 {
                directories.retain(|path| {
                    !SKIPPED_DIRECTORIES
                        .iter()
                        .any(|name| path == Path::new(name))
                });
            }
        }

        let (days, others): (Vec<_>, Vec<_>) = directories
            .into_iter()
            .partition(|path| is_day_name(file_name(path)));
        listing.others.extend(others);
        for entries in read_in_parallel(root, &days)? {
            listing.add_days(entries);
        }
        listing.others.extend(listing.forbidden.iter().cloned());
        Ok(listing)
    }

    fn add_days(&mut self, entries: DirectoryEntries) {
        for (path, length) in entries.files {
            if is_data_file_name(file_name(Path::new(&path))) {
                self.files.insert(path, length);
            } else {
                self.others.push(path.into());
            }
        }
        self.others.extend(entries.subdirectories);
        self.forbidden.extend(entries.forbidden);
        self.empty_day_directories.extend(entries.empty_directories);
    }

    /// Lists the catalog's files as the catalog spells them. On a disk that ignores case, a restore or an earlier release
    /// may have put the files of `kwh` into the directory `kWh`, where they would count as both missing and orphans.
    pub fn adopt_spellings<'a>(&mut self, cataloged: impl Iterator<Item = &'a str>) {
        let unlisted: HashMap<String, String> = cataloged
            .filter(|path| self.is_missing(path))
            .flat_map(|path| [path.to_string(), format!("{path}{EVICTED_SUFFIX}")])
            .filter(|path| is_visible(self.root.join(path)))
            .map(|path| (path.to_ascii_lowercase(), path))
            .collect();
        if unlisted.is_empty() {
            return;
        }

        let respell = |(path, length): (String, Option<u64>)| {
            let spelling = unlisted.get(&path.to_ascii_lowercase()).cloned();
            (spelling.unwrap_or(path), length)
        };
        self.files = self.files.drain().map(respell).collect();
    }

    /// The paths of the node's files, in no particular order.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        self.files.keys().map(String::as_str)
    }

    /// The files and directories that are not the node's.
    #[must_use]
    pub fn others(&self) -> &[PathBuf] {
        &self.others
    }

    /// The directories that the node may not read, such as a backup that root has made.
    pub fn forbidden_directories(&self) -> impl Iterator<Item = PathBuf> {
        self.forbidden.iter().map(|path| self.root.join(path))
    }

    /// Call it with the files of the catalog before any of them is taken for missing.
    ///
    /// # Errors
    /// When one of the files is below a directory that the node may not read.
    pub fn check_readable<'a>(&self, files: impl Iterator<Item = &'a str>) -> Result<()> {
        let forbidden = files
            .flat_map(|file| Path::new(file).ancestors())
            .find(|directory| self.forbidden.contains(*directory));
        match forbidden {
            Some(directory) => Err(list_error(&self.root.join(directory), Errno::ACCESS.into())),
            None => Ok(()),
        }
    }

    /// Returns true if a data file is neither on this disk nor evicted.
    #[must_use]
    pub fn is_missing(&self, path: &str) -> bool {
        self.length(path).is_none() && !self.files.contains_key(&format!("{path}{EVICTED_SUFFIX}"))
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

fn file_name(path: &Path) -> &str {
    path.file_name().and_then(OsStr::to_str).unwrap_or_default()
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
            Err(Errno::ACCESS) if !directory.as_os_str().is_empty() => {
                entries.forbidden.push(directory.clone());
            }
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
                Err(Errno::ACCESS) if entry.file_type().is_symlink() => self.forbidden.push(path),
                // The directory may be listed, but not entered.
                Err(Errno::ACCESS) => return Err(Errno::ACCESS),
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
            let path = format!("db/rp/m{}/{id:04}-01-01/{id:012}.parquet", id % 7);
            write_file(root.path(), &path, id);
            expected.insert(path, Some(id));
        }
        write_file(root.path(), &format!("{SUMMARY_DIRECTORY}/1.summary"), 1);
        assert_eq!(lengths(root.path()), expected);
    }

    #[test]
    fn listing_follows_symbolic_links() {
        let root = tempfile::tempdir().unwrap();
        let other = tempfile::tempdir().unwrap();
        let in_day = |id: u64| format!("rp/m/2026-01-01/{id:012}.parquet");
        write_file(other.path(), &in_day(1), 5);
        symlink(other.path(), root.path().join("db")).unwrap();
        symlink(other.path().join(in_day(1)), other.path().join(in_day(2))).unwrap();
        symlink("gone", other.path().join(in_day(3))).unwrap();

        let expected = [(1, Some(5)), (2, Some(5)), (3, None)];
        let expected = expected.map(|(id, length)| (format!("db/{}", in_day(id)), length));
        assert_eq!(lengths(root.path()), BTreeMap::from(expected));
    }

    #[test]
    fn marked_file_is_evicted_only_without_local_copy_and_at_the_place_of_a_data_file() {
        let root = tempfile::tempdir().unwrap();
        let path = |id: u64| format!("db/rp/m/2026-01-01/{id:012}.parquet");
        let marker = |id: u64| format!("{}{EVICTED_SUFFIX}", path(id));
        let copied_marker = format!("copy/{}", marker(4));
        for path in [path(1), marker(1), marker(2), path(3), copied_marker] {
            write_file(root.path(), &path, 0);
        }

        let listing = DirectoryListing::read(root.path()).unwrap();
        assert_eq!(listing.evicted_files(), HashSet::from([path(2)]));
        let missing = [1, 2, 3, 4].map(|id| listing.is_missing(&path(id)));
        assert_eq!(missing, [false, false, false, true]);
    }

    #[test]
    fn file_is_listed_as_the_catalog_spells_it_only_if_that_spelling_leads_to_it() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str, id: u64| format!("db/rp/{name}/2026-01-01/{id:012}.parquet");
        let marker = format!("{}{EVICTED_SUFFIX}", path("kWh", 3));
        for path in [path("kWh", 1), path("kWh", 2), marker] {
            write_file(root.path(), &path, 5);
        }
        let cataloged = [path("kWh", 1), path("kwh", 2), path("kwh", 3)];
        let mut listing = DirectoryListing::read(root.path()).unwrap();

        listing.adopt_spellings(cataloged.iter().map(String::as_str));
        assert!(listing.is_missing(&path("kwh", 2)));

        // As on a disk that ignores case, the second spelling leads to the directory without being listed.
        symlink("kWh", root.path().join("db/rp/kwh")).unwrap();
        listing.adopt_spellings(cataloged.iter().map(String::as_str));
        assert!(!cataloged.iter().any(|path| listing.is_missing(path)));
        assert_eq!(listing.paths().count(), 3);
        assert_eq!(listing.evicted_files(), HashSet::from([path("kwh", 3)]));
    }

    #[test]
    fn only_the_root_must_exist() {
        let root = tempfile::tempdir().unwrap();
        assert!(DirectoryListing::read(&root.path().join("gone")).is_err());
        let entries = read_directories(root.path(), &["gone".into()]).unwrap();
        assert!(entries.files.is_empty() && entries.empty_directories.is_empty());
    }
}
