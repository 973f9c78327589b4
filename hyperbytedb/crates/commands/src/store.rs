//! The storage location of copies: a directory, or a bucket (`s3://bucket/prefix`).

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use client::output::Failed;
use config::Config;
use s3::Bucket;
use tempfile::{NamedTempFile, TempDir};
use tokio::runtime::Runtime;

/// The number of bytes to read from a bucket at a time.
const PART_BYTES: u64 = 8 << 20;
/// The extension of incomplete files, which are next to their final location.
const PARTIAL: &str = "part";

/// Files by key, with `/` as separator. A file is either complete or absent.
pub enum Store {
    Directory(PathBuf),
    Bucket(Remote),
}

/// A bucket, with a local directory for files that are written or inspected.
pub struct Remote {
    bucket: Bucket,
    runtime: Runtime,
    scratch: TempDir,
}

impl Store {
    /// Opens a directory, which need not exist, or a bucket. The endpoint and credentials of a bucket come from
    /// `storage.s3` in the configuration, or from the environment.
    ///
    /// # Errors
    /// When the configuration or its TLS settings are invalid.
    pub fn open(place: &str, config: Option<&Path>) -> Result<Self, Failed> {
        match place.strip_prefix("s3://") {
            None => Ok(Self::Directory(place.into())),
            Some(_) => Self::open_with(place, &config::load(config)?),
        }
    }

    /// Like [`Store::open`], but takes a loaded configuration.
    ///
    /// # Errors
    /// When the TLS settings are invalid.
    pub fn open_with(place: &str, config: &Config) -> Result<Self, Failed> {
        let Some(place) = place.strip_prefix("s3://") else {
            return Ok(Self::Directory(place.into()));
        };
        let (bucket, prefix) = place.split_once('/').unwrap_or((place, ""));
        if bucket.is_empty() {
            return Err("the bucket name is missing: expected s3://BUCKET/PREFIX".into());
        }
        let settings = config.bucket(bucket, prefix);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let bucket = runtime.block_on(Bucket::open(&settings))?;
        let scratch = TempDir::new()?;
        Ok(Self::Bucket(Remote {
            bucket,
            runtime,
            scratch,
        }))
    }

    /// Lists the files below a prefix, with their lengths. The prefix must consist of whole key components.
    ///
    /// # Errors
    /// When the files cannot be listed.
    pub fn list(&self, beginning: &str) -> Result<BTreeMap<String, u64>, Failed> {
        match self {
            Self::Directory(root) => {
                let mut found = BTreeMap::new();
                list_below(&root.join(beginning), beginning, &mut found)?;
                found.retain(|key, _| Path::new(key).extension().is_none_or(|end| end != PARTIAL));
                Ok(found)
            }
            Self::Bucket(remote) => {
                let beginning = format!("{beginning}/");
                let listed = remote.runtime.block_on(remote.bucket.list(&beginning))?;
                let listed = listed.into_iter();
                Ok(listed.map(|object| (object.key, object.bytes)).collect())
            }
        }
    }

    /// Removes the partial files with this name that killed processes left below a prefix as for [`Store::list`].
    ///
    /// # Errors
    /// When the files cannot be listed or removed.
    pub fn remove_partial_files(&self, beginning: &str, name: &str) -> Result<(), Failed> {
        let Self::Directory(root) = self else {
            return Ok(());
        };
        let mut found = BTreeMap::new();
        list_below(&root.join(beginning), beginning, &mut found)?;
        let suffix = format!("{name}.{PARTIAL}");
        let mut partial = found.keys().filter(|key| key.ends_with(&suffix));
        partial.try_for_each(|key| self.remove(key))
    }

    /// Reads a file; returns `None` if it does not exist.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn read(&self, key: &str) -> Result<Option<Vec<u8>>, Failed> {
        match self {
            Self::Directory(root) => match fs::read(root.join(key)) {
                Ok(content) => Ok(Some(content)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                Err(error) => Err(format!("{}: {error}", root.join(key).display()).into()),
            },
            Self::Bucket(remote) => Ok(remote.runtime.block_on(remote.bucket.get(key))?),
        }
    }

    /// Stores a file atomically. `make` writes it to a temporary path, or returns false to store nothing. An
    /// existing file stays until it is replaced.
    ///
    /// # Errors
    /// When `make` fails, or the file cannot be stored.
    pub fn put(
        &self,
        key: &str,
        make: &mut dyn FnMut(&Path) -> Result<bool, Failed>,
    ) -> Result<(), Failed> {
        match self {
            Self::Directory(root) => {
                let place = root.join(key);
                let directory = place.parent().unwrap_or(root);
                fs::create_dir_all(directory)?;
                let name = place.file_name().unwrap_or_default().to_string_lossy();
                // Spark and Trino read every file of a directory, unless its name begins with a dot.
                let partial = directory.join(format!(".{name}.{PARTIAL}"));
                // Earlier versions left partial files without the dot.
                remove_if_present(&directory.join(format!("{name}.{PARTIAL}")))?;
                let made = make(&partial);
                if !matches!(made, Ok(true)) {
                    let removed = remove_if_present(&partial);
                    return made.and(removed);
                }
                File::open(&partial)?.sync_all()?;
                fs::rename(partial, &place)?;
                Ok(File::open(directory)?.sync_all()?)
            }
            Self::Bucket(remote) => {
                // A unique name, because several files may be written concurrently. The file is removed on drop.
                let made = NamedTempFile::new_in(remote.scratch.path())?.into_temp_path();
                if make(&made)? {
                    let bytes = fs::metadata(&made)?.len();
                    let sent = remote.bucket.put_file(key, &made, bytes);
                    remote.runtime.block_on(sent)?;
                }
                Ok(())
            }
        }
    }

    /// Makes a file available locally and calls `look` with its directory and name.
    ///
    /// # Errors
    /// When `look` fails, or the file cannot be read.
    pub fn look<T>(
        &self,
        key: &str,
        look: impl FnOnce(&Path, &str) -> Result<T, Failed>,
    ) -> Result<T, Failed> {
        match self {
            Self::Directory(root) => look(root, key),
            Self::Bucket(remote) => {
                let name = "looked-at";
                let path = remote.scratch.path().join(name);
                remote.fetch(key, &path)?;
                let looked = look(remote.scratch.path(), name);
                fs::remove_file(path)?;
                looked
            }
        }
    }

    /// Copies a file to a path and syncs it.
    ///
    /// # Errors
    /// When the file cannot be read or written.
    pub fn fetch(&self, key: &str, to: &Path) -> Result<(), Failed> {
        match self {
            Self::Directory(root) => {
                // Stored files never change, so a hard link can replace the copy on the same file system.
                if fs::hard_link(root.join(key), to).is_err() {
                    fs::copy(root.join(key), to)?;
                    File::open(to)?.sync_all()?;
                }
                Ok(())
            }
            Self::Bucket(remote) => remote.fetch(key, to),
        }
    }

    /// Removes a file. A missing file is not an error.
    ///
    /// # Errors
    /// When the file cannot be removed.
    pub fn remove(&self, key: &str) -> Result<(), Failed> {
        match self {
            Self::Directory(root) => remove_if_present(&root.join(key)),
            Self::Bucket(remote) => Ok(remote.runtime.block_on(remote.bucket.delete(key))?),
        }
    }
}

impl Remote {
    fn fetch(&self, key: &str, to: &Path) -> Result<(), Failed> {
        let listed = self.runtime.block_on(self.bucket.list(key))?;
        let object = listed.into_iter().find(|object| object.key == key);
        let length = object.ok_or_else(|| format!("{}: not found", self.bucket.place(key)))?;
        let mut out = File::create(to)?;
        for offset in (0..length.bytes).step_by(PART_BYTES as usize) {
            let wanted = PART_BYTES.min(length.bytes - offset);
            let part = self.bucket.get_range(key, offset, wanted);
            out.write_all(&self.runtime.block_on(part)?)?;
        }
        Ok(out.sync_all()?)
    }
}

fn remove_if_present(path: &Path) -> Result<(), Failed> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}

fn list_below(
    directory: &Path,
    key: &str,
    found: &mut BTreeMap<String, u64>,
) -> Result<(), Failed> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries.map_err(|error| format!("{}: {error}", directory.display()))?,
    };
    for entry in entries {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let key = format!("{key}/{name}");
        if entry.file_type()?.is_dir() {
            list_below(&entry.path(), &key, found)?;
        } else {
            match entry.metadata() {
                // A partial file of another process may be gone by now.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                metadata => drop(found.insert(key, metadata?.len())),
            }
        }
    }
    Ok(())
}
