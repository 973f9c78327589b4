//! Where backups and exports are stored: a directory, or a bucket (`s3://bucket/prefix`).

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use client::output::CommandError;
use config::Config;
use s3::Bucket;
use tempfile::{NamedTempFile, TempDir};
use tokio::runtime::Runtime;

/// The number of bytes to read from a bucket at a time.
const PART_BYTES: u64 = 8 << 20;
/// The extension of partially written files, which are created in the same directory as the final file.
const PARTIAL_EXTENSION: &str = "part";

/// A store of files, addressed by `/`-separated keys. A file is either complete or absent.
pub enum FileStore {
    Directory(PathBuf),
    Bucket(Box<RemoteBucket>),
}

/// A bucket, with a local directory for files that are written or inspected.
pub struct RemoteBucket {
    bucket: Bucket,
    runtime: Runtime,
    scratch: TempDir,
}

impl FileStore {
    /// Opens a directory, which need not exist, or a bucket. The endpoint and credentials of a bucket come from
    /// `storage.s3` in the configuration, or from the environment.
    ///
    /// # Errors
    /// When the configuration or its TLS settings are invalid.
    pub fn open(location: &str, config: Option<&Path>) -> Result<Self, CommandError> {
        match location.strip_prefix("s3://") {
            None => Ok(Self::Directory(location.into())),
            Some(_) => Self::open_with_config(location, &config::load(config)?),
        }
    }

    /// Like [`FileStore::open`], but takes a loaded configuration.
    ///
    /// # Errors
    /// When the TLS settings are invalid.
    pub fn open_with_config(location: &str, config: &Config) -> Result<Self, CommandError> {
        let Some(location) = location.strip_prefix("s3://") else {
            return Ok(Self::Directory(location.into()));
        };
        let (bucket, prefix) = location.split_once('/').unwrap_or((location, ""));
        if bucket.is_empty() {
            return Err("the bucket name is missing: expected s3://BUCKET/PREFIX".into());
        }
        let settings = config.bucket(bucket, prefix);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let bucket = runtime.block_on(Bucket::open(&settings))?;
        let scratch = TempDir::new()?;
        Ok(Self::Bucket(Box::new(RemoteBucket {
            bucket,
            runtime,
            scratch,
        })))
    }

    /// Lists the files below a prefix, with their lengths. The prefix must consist of whole key components.
    ///
    /// # Errors
    /// When the files cannot be listed.
    pub fn list(&self, prefix: &str) -> Result<BTreeMap<String, u64>, CommandError> {
        match self {
            Self::Directory(root) => {
                let mut files = BTreeMap::new();
                list_recursively(&root.join(prefix), prefix, &mut files)?;
                files.retain(|key, _| {
                    Path::new(key)
                        .extension()
                        .is_none_or(|extension| extension != PARTIAL_EXTENSION)
                });
                Ok(files)
            }
            Self::Bucket(remote) => {
                let prefix = format!("{prefix}/");
                let objects = remote.runtime.block_on(remote.bucket.list(&prefix))?;
                let objects = objects.into_iter();
                Ok(objects.map(|object| (object.key, object.bytes)).collect())
            }
        }
    }

    /// Removes the partially written files called `name` below `prefix` (see [`FileStore::list`]). They are left behind
    /// when a process is killed.
    ///
    /// # Errors
    /// When the files cannot be listed or removed.
    pub fn remove_partial_files(&self, prefix: &str, name: &str) -> Result<(), CommandError> {
        let Self::Directory(root) = self else {
            return Ok(());
        };
        let mut files = BTreeMap::new();
        list_recursively(&root.join(prefix), prefix, &mut files)?;
        let suffix = format!("{name}.{PARTIAL_EXTENSION}");
        let mut partial = files.keys().filter(|key| key.ends_with(&suffix));
        partial.try_for_each(|key| self.remove(key))
    }

    /// Reads a file; returns `None` if it does not exist.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn read(&self, key: &str) -> Result<Option<Vec<u8>>, CommandError> {
        match self {
            Self::Directory(root) => match fs::read(root.join(key)) {
                Ok(content) => Ok(Some(content)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                Err(error) => Err(format!("{}: {error}", root.join(key).display()).into()),
            },
            Self::Bucket(remote) => Ok(remote.runtime.block_on(remote.bucket.get(key))?),
        }
    }

    /// Stores a file atomically. `write_file` writes it to a temporary path, or returns false to store nothing. An
    /// existing file stays until it is replaced.
    ///
    /// # Errors
    /// When `write_file` fails, or the file cannot be stored.
    pub fn put(
        &self,
        key: &str,
        write_file: &mut dyn FnMut(&Path) -> Result<bool, CommandError>,
    ) -> Result<(), CommandError> {
        match self {
            Self::Directory(root) => {
                let path = root.join(key);
                let directory = path.parent().unwrap_or(root);
                fs::create_dir_all(directory)?;
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                // Spark and Trino read every file of a directory, unless its name begins with a dot.
                let partial = directory.join(format!(".{name}.{PARTIAL_EXTENSION}"));
                // Older releases named their partial files without the leading dot.
                remove_if_present(&directory.join(format!("{name}.{PARTIAL_EXTENSION}")))?;
                let result = write_file(&partial);
                if !matches!(result, Ok(true)) {
                    let remove_result = remove_if_present(&partial);
                    return result.and(remove_result);
                }
                File::open(&partial)?.sync_all()?;
                fs::rename(partial, &path)?;
                Ok(File::open(directory)?.sync_all()?)
            }
            Self::Bucket(remote) => {
                // A unique name, because several files may be written concurrently. The file is removed on drop.
                let temp_path = NamedTempFile::new_in(remote.scratch.path())?.into_temp_path();
                if write_file(&temp_path)? {
                    let bytes = fs::metadata(&temp_path)?.len();
                    let upload = remote.bucket.replace_file(key, &temp_path, bytes);
                    remote.runtime.block_on(upload)?;
                }
                Ok(())
            }
        }
    }

    /// Makes a file available locally and calls `action` with its directory and name.
    ///
    /// # Errors
    /// When `action` fails, or the file cannot be read.
    pub fn with_local_file<T>(
        &self,
        key: &str,
        action: impl FnOnce(&Path, &str) -> Result<T, CommandError>,
    ) -> Result<T, CommandError> {
        match self {
            Self::Directory(root) => action(root, key),
            Self::Bucket(remote) => {
                let name = "looked-at";
                let path = remote.scratch.path().join(name);
                remote.fetch(key, &path)?;
                let result = action(remote.scratch.path(), name);
                fs::remove_file(path)?;
                result
            }
        }
    }

    /// Copies a file to a path and syncs it.
    ///
    /// # Errors
    /// When the file cannot be read or written.
    pub fn fetch(&self, key: &str, destination: &Path) -> Result<(), CommandError> {
        match self {
            Self::Directory(root) => {
                // Stored files never change, so a hard link can replace the copy on the same file system.
                if fs::hard_link(root.join(key), destination).is_err() {
                    fs::copy(root.join(key), destination)?;
                    File::open(destination)?.sync_all()?;
                }
                Ok(())
            }
            Self::Bucket(remote) => remote.fetch(key, destination),
        }
    }

    /// Removes a file. A missing file is not an error.
    ///
    /// # Errors
    /// When the file cannot be removed.
    pub fn remove(&self, key: &str) -> Result<(), CommandError> {
        match self {
            Self::Directory(root) => remove_if_present(&root.join(key)),
            Self::Bucket(remote) => Ok(remote.runtime.block_on(remote.bucket.delete(key))?),
        }
    }
}

impl RemoteBucket {
    fn fetch(&self, key: &str, destination: &Path) -> Result<(), CommandError> {
        let objects = self.runtime.block_on(self.bucket.list(key))?;
        let object = objects.into_iter().find(|object| object.key == key);
        let object = object.ok_or_else(|| format!("{}: not found", self.bucket.location(key)))?;
        let mut out = File::create(destination)?;
        for offset in (0..object.bytes).step_by(PART_BYTES as usize) {
            let length = PART_BYTES.min(object.bytes - offset);
            let part = self.bucket.get_range(key, offset, length);
            out.write_all(&self.runtime.block_on(part)?)?;
        }
        Ok(out.sync_all()?)
    }
}

fn remove_if_present(path: &Path) -> Result<(), CommandError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}

fn list_recursively(
    directory: &Path,
    key: &str,
    files: &mut BTreeMap<String, u64>,
) -> Result<(), CommandError> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries.map_err(|error| format!("{}: {error}", directory.display()))?,
    };
    for entry in entries {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let key = format!("{key}/{name}");
        if entry.file_type()?.is_dir() {
            list_recursively(&entry.path(), &key, files)?;
        } else {
            match entry.metadata() {
                // A partial file of another process may be gone by now.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                metadata => drop(files.insert(key, metadata?.len())),
            }
        }
    }
    Ok(())
}
