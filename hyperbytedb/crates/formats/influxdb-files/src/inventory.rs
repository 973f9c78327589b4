//! Lists the files of a server that decide what it has, so that a later listing can tell whether the server has run.
//!
//! InfluxDB 1.x takes no lock, and its process may be in another container, so only its files show that it is running.
//! They are known by name and size, and the metadata by its hash, because times and owners change with every `cp -r`.
//! Indexes are left out, since they follow from the other files. So are the files of a node, which may lie in InfluxDB's
//! data directory, but never have these suffixes.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use influxdb_conf::InfluxDbDirectories;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use walkdir::WalkDir;

use crate::{Error, InfluxSource};

/// Files are at `DATABASE/POLICY/SHARD/FILE`.
const FILE_DEPTH: usize = 4;
/// The suffixes of the files with points or deletes. InfluxDB adds the last one to a file that it cannot read.
const EXTENSIONS: [&str; 4] = ["tsm", "wal", "tombstone", "bad"];
const HASH_BUFFER_BYTES: usize = 64 << 10;

/// The files of a server at one moment. What could not be read is absent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    /// `meta.db`, or the Bolt file.
    metadata: PathBuf,
    /// The data directory and the WAL directory.
    directories: [PathBuf; 2],
    metadata_sha256: Option<String>,
    /// The size in bytes of each file that is not empty.
    files: BTreeMap<String, u64>,
}

impl Inventory {
    /// Returns `None` for a backup.
    #[must_use]
    pub fn take(source: &InfluxSource) -> Option<Self> {
        let (metadata, data, wal) = match source {
            InfluxSource::Directories(directories) => {
                (directories.meta_db(), &directories.data, &directories.wal)
            }
            InfluxSource::V2Directories { bolt, data, wal } => (bolt.clone(), data, wal),
            InfluxSource::Backup { .. } | InfluxSource::V2Backup { .. } => return None,
        };
        Some(Self::list(metadata, [data.clone(), wal.clone()]))
    }

    fn list(metadata: PathBuf, directories: [PathBuf; 2]) -> Self {
        let mut files = BTreeMap::new();
        for directory in &directories {
            visit_files(directory, &mut |path, size| {
                if let Ok(size @ 1..) = size {
                    files.insert(path.to_string_lossy().into_owned(), size);
                }
            });
        }

        Self {
            metadata_sha256: hash(&metadata).ok(),
            metadata,
            directories,
            files,
        }
    }

    /// The same server's files as they are now.
    #[must_use]
    pub fn take_again(&self) -> Self {
        Self::list(self.metadata.clone(), self.directories.clone())
    }

    /// Returns a file that is new, gone or different now.
    #[must_use]
    pub fn find_change(&self) -> Option<PathBuf> {
        let now = self.take_again();
        if now.metadata_sha256 != self.metadata_sha256 {
            return Some(now.metadata);
        }

        let mut names = self.files.keys().chain(now.files.keys());
        names
            .find(|name| self.files.get(*name) != now.files.get(*name))
            .map(PathBuf::from)
    }

    /// Returns a file which shows that InfluxDB has run since: a new or longer one, or other metadata. Files that are gone
    /// mean nothing, since the owner may remove them.
    #[must_use]
    pub fn find_growth(&self) -> Option<PathBuf> {
        self.find_grown_file(|_| true)
            .or_else(|| self.find_other_metadata())
    }

    /// Returns a new or longer file of a database whose directory has a name for which `counts` is true.
    pub fn find_grown_file(&self, counts: impl Fn(&str) -> bool) -> Option<PathBuf> {
        self.take_again()
            .files
            .into_iter()
            .filter(|(name, size)| self.files.get(name).is_none_or(|earlier| earlier < size))
            .map(|(name, _)| name)
            .find(|name| name.rsplit('/').nth(FILE_DEPTH - 1).is_some_and(&counts))
            .map(PathBuf::from)
    }

    /// Returns the file of the metadata if its content is different now.
    #[must_use]
    pub fn find_other_metadata(&self) -> Option<PathBuf> {
        let now = hash(&self.metadata).ok()?;
        (Some(now) != self.metadata_sha256).then(|| self.metadata.clone())
    }

    /// The server whose files these are.
    #[must_use]
    pub fn source(&self) -> InfluxSource {
        let [data, wal] = self.directories.clone();
        match self.metadata.parent() {
            Some(meta) if self.metadata.ends_with("meta.db") => {
                let meta = meta.into();
                InfluxSource::Directories(InfluxDbDirectories { meta, data, wal })
            }
            _ => {
                let bolt = self.metadata.clone();
                InfluxSource::V2Directories { bolt, data, wal }
            }
        }
    }

    /// The same files after their volume has been mounted elsewhere. `locate` gives the present path of the metadata and of
    /// each directory.
    #[must_use]
    pub fn relocated(self, locate: impl Fn(&Path) -> PathBuf) -> Self {
        let directories = self
            .directories
            .each_ref()
            .map(|directory| locate(directory));
        let relocate = |name: String| {
            let moved = self
                .directories
                .iter()
                .zip(&directories)
                .find_map(|(old, new)| Some(new.join(Path::new(&name).strip_prefix(old).ok()?)));
            moved.map_or(name, |path| path.to_string_lossy().into_owned())
        };

        let files = self
            .files
            .into_iter()
            .map(|(name, size)| (relocate(name), size))
            .collect();
        Self {
            metadata: locate(&self.metadata),
            directories,
            metadata_sha256: self.metadata_sha256,
            files,
        }
    }

    /// When the last of these files was changed or replaced, in seconds and nanoseconds since 1970. A file that is put back
    /// from a backup may have the name, the size and the time of modification of its corrupt twin.
    #[must_use]
    pub fn last_change(&self) -> Option<(i64, i64)> {
        self.files
            .keys()
            .filter_map(|name| fs::metadata(name).ok())
            .map(|file| (file.ctime(), file.ctime_nsec()))
            .max()
    }

    /// Checks that this process can open the metadata and every file with points.
    ///
    /// # Errors
    /// For the first file or directory that it cannot open.
    pub fn check_readable(&self) -> Result<(), Error> {
        File::open(&self.metadata).map_err(Error::read(&self.metadata))?;

        let mut failure = None;
        for directory in &self.directories {
            visit_files(directory, &mut |path, size| {
                if let Err(error) = size.and_then(|_| File::open(path)) {
                    failure.get_or_insert(Error::read(path)(error));
                }
            });
        }
        failure.map_or(Ok(()), Err)
    }
}

/// Calls `visit` with the size of each file of InfluxDB's below a directory, and with each error.
fn visit_files(directory: &Path, visit: &mut dyn FnMut(&Path, io::Result<u64>)) {
    let entries = WalkDir::new(directory)
        .follow_links(true)
        .max_depth(FILE_DEPTH)
        .into_iter()
        .filter_entry(|entry| entry.file_name() != "lost+found");

    for entry in entries {
        let (path, result) = match entry {
            Ok(entry) if entry.depth() < FILE_DEPTH => continue,
            Ok(entry) => (entry.path().to_path_buf(), visit_file(entry.path(), visit)),
            Err(error) => {
                let path = error.path().unwrap_or(directory).to_path_buf();
                let result = if error.depth() == FILE_DEPTH {
                    // A broken link matters only if its name is that of a file with points.
                    visit_file(&path, visit)
                } else {
                    // A link that forms a circle is no I/O error, and hides no file.
                    error.into_io_error().map_or(Ok(()), Err)
                };
                (path, result)
            }
        };

        if let Err(error) = result
            && !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
        {
            visit(&path, Err(error));
        }
    }
}

fn visit_file(path: &Path, visit: &mut dyn FnMut(&Path, io::Result<u64>)) -> io::Result<()> {
    let extension = path.extension().unwrap_or_default();
    if !EXTENSIONS.iter().any(|known| extension == *known) {
        return Ok(());
    }

    let metadata = fs::metadata(path)?;
    if metadata.is_file() {
        visit(path, Ok(metadata.len()));
    }
    Ok(())
}

fn hash(path: &Path) -> io::Result<String> {
    let mut file = File::open(path)?;
    let mut hasher = Sha256::new();
    let mut buffer = vec![0; HASH_BUFFER_BYTES];
    while let length @ 1.. = file.read(&mut buffer)? {
        hasher.update(&buffer[..length]);
    }

    Ok(hex::encode(hasher.finalize()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_points_deletes_and_metadata_count_as_changes_and_a_removal_is_no_growth() {
        // The file that is written, or removed if its content is `None`, and whether that is a change and a growth.
        let cases = [
            ("wal/d/p/1/_00001.wal", Some("points, more"), true, true),
            ("wal/d/p/2/_00001.wal", Some("p"), true, true),
            ("data/d/p/1/01-01.tombstone", Some("t"), true, true),
            ("meta/meta.db", Some("SCHEMA"), true, true),
            ("wal/d/p/1/_00001.wal", Some("p"), true, false),
            ("data/d/p/1/01-01.tsm", None, true, false),
            ("meta/meta.db", None, true, false),
            ("meta/meta.db", Some("schema"), false, false),
            ("wal/d/p/1/_00002.wal", Some(""), false, false),
            ("data/d/p/1/fields.idx", Some("index"), false, false),
            (
                "data/hyperbytedb/wal/000004.log",
                Some("ours"),
                false,
                false,
            ),
            (
                "data/hyperbytedb/files/d/p.wal/m",
                Some("ours"),
                false,
                false,
            ),
        ];

        for (name, content, is_change, is_growth) in cases {
            let root = tempfile::tempdir().unwrap();
            let write = |name: &str, content: &str| {
                let path = root.path().join(name);
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, content).unwrap();
            };
            write("meta/meta.db", "schema");
            write("data/d/p/1/01-01.tsm", "points");
            write("wal/d/p/1/_00001.wal", "points");
            let [meta, data, wal] = ["meta", "data", "wal"].map(|name| root.path().join(name));
            let directories = InfluxDbDirectories { meta, data, wal };
            let inventory = Inventory::take(&InfluxSource::Directories(directories)).unwrap();

            match content {
                Some(content) => write(name, content),
                None => fs::remove_file(root.path().join(name)).unwrap(),
            }

            let path = root.path().join(name);
            assert_eq!(
                inventory.find_change(),
                is_change.then(|| path.clone()),
                "{name}"
            );
            assert_eq!(inventory.find_growth(), is_growth.then_some(path), "{name}");
        }
    }
}
