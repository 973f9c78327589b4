//! Where backups and exports are stored: a directory, or a bucket (`s3://bucket/prefix`).
//!
//! All calls block, so they must not be made on a thread of an async runtime.

// Tests may use `Path::exists`.
#![cfg_attr(test, allow(clippy::disallowed_methods))]

mod bucket;
mod directory;
mod error;
mod letter_case;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use s3::BucketSettings;
use tempfile::TempPath;

pub use self::bucket::RemoteBucket;
use self::directory::{PARTIAL_EXTENSION, list_recursively, remove_if_present};
pub use self::error::StoreError;
use self::error::WithPath;
pub use self::letter_case::CaseConflicts;

type Result<T> = std::result::Result<T, StoreError>;
/// The error of a caller's closure, or a [`StoreError`].
type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// A store of files, addressed by `/`-separated keys. A file is either complete or absent.
pub enum FileStore {
    Directory(PathBuf),
    Bucket(Box<RemoteBucket>),
}

/// A local file that [`FileStore::publish`] stores under its key. It is removed if it is dropped without being published.
pub struct StagedFile {
    key: String,
    path: TempPath,
}

impl StagedFile {
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// Checks the syntax of a location.
///
/// # Errors
/// When it is empty, lacks the bucket's name, or is a URL of another kind.
pub fn check_location(location: &str) -> Result<()> {
    split_bucket_url(location).map(drop)
}

/// The bucket and the prefix of a location; `None` for a directory.
fn split_bucket_url(location: &str) -> Result<Option<(&str, &str)>> {
    let Some(path) = location.strip_prefix("s3://") else {
        if location.is_empty() || location.contains("://") {
            return Err(StoreError::InvalidLocation(location.to_string()));
        }
        return Ok(None);
    };
    match path.split_once('/').unwrap_or((path, "")) {
        ("", _) => Err(StoreError::MissingBucketName),
        parts => Ok(Some(parts)),
    }
}

impl FileStore {
    /// Opens a directory, which need not exist, or a bucket. `bucket_settings` gets the bucket's name and the prefix.
    /// Files on their way to a bucket are kept below `scratch`, by default in the system's temporary directory.
    ///
    /// # Errors
    /// When the location or the TLS settings are invalid.
    pub fn open(
        location: &str,
        bucket_settings: impl FnOnce(&str, &str) -> BucketSettings,
        scratch: Option<&Path>,
    ) -> Result<Self> {
        let Some((bucket, prefix)) = split_bucket_url(location)? else {
            return Ok(Self::Directory(location.into()));
        };
        let remote = RemoteBucket::open(&bucket_settings(bucket, prefix), scratch)?;
        Ok(Self::Bucket(Box::new(remote)))
    }

    /// The absolute path or the URL by which other programs find a key.
    ///
    /// # Errors
    /// When the directory does not exist, or its path is not UTF-8.
    pub fn absolute_location(&self, key: &str) -> Result<String> {
        match self {
            Self::Directory(root) => {
                let path = root.canonicalize().with_path(root)?.join(key);
                let text = path.to_str().map(str::to_string);
                text.ok_or_else(|| StoreError::InvalidLocation(path.display().to_string()))
            }
            Self::Bucket(remote) => Ok(remote.bucket.location(key)),
        }
    }

    /// Lists the files below a prefix, with their lengths. The prefix must consist of whole key components.
    ///
    /// # Errors
    /// When the files cannot be listed.
    pub fn list(&self, prefix: &str) -> Result<BTreeMap<String, u64>> {
        let mut files = self.list_with_partial_files(prefix)?;
        if let Self::Directory(_) = self {
            files.retain(|key, _| {
                let extension = Path::new(key).extension();
                extension.is_none_or(|extension| extension != PARTIAL_EXTENSION)
            });
        }
        Ok(files)
    }

    /// Like [`FileStore::list`], but includes files that are being written or were left behind by a killed process.
    /// Their names consist of a dot, the final name, and a suffix that ends with `.part`.
    ///
    /// # Errors
    /// When the files cannot be listed.
    pub fn list_with_partial_files(&self, prefix: &str) -> Result<BTreeMap<String, u64>> {
        match self {
            Self::Directory(root) => list_recursively(&root.join(prefix), prefix),
            Self::Bucket(remote) => {
                let objects = remote.wait(remote.bucket.list(&format!("{prefix}/")))?;
                let objects = objects.into_iter();
                Ok(objects.map(|object| (object.key, object.bytes)).collect())
            }
        }
    }

    /// Lists the files below a prefix that were written before a time, including partial ones.
    ///
    /// # Errors
    /// When the files cannot be listed.
    pub fn list_written_before(&self, prefix: &str, time: SystemTime) -> Result<Vec<String>> {
        let is_old =
            |modified: Option<SystemTime>| modified.is_some_and(|modified| modified < time);
        match self {
            Self::Directory(root) => {
                let modified = |key: &String| fs::metadata(root.join(key)).ok()?.modified().ok();
                let keys = self.list_with_partial_files(prefix)?.into_keys();
                Ok(keys.filter(|key| is_old(modified(key))).collect())
            }
            Self::Bucket(remote) => {
                let mut objects = remote.wait(remote.bucket.list(&format!("{prefix}/")))?;
                objects.retain(|object| is_old(object.modified));
                Ok(objects.into_iter().map(|object| object.key).collect())
            }
        }
    }

    /// The keys without a `/` that begin with `start`.
    ///
    /// # Errors
    /// When they cannot be listed.
    pub fn list_top(&self, start: &str) -> Result<Vec<String>> {
        let mut keys = match self {
            Self::Directory(root) => directory::list_names(root)?,
            Self::Bucket(remote) => {
                let objects = remote.wait(remote.bucket.list(start))?;
                objects.into_iter().map(|object| object.key).collect()
            }
        };
        keys.retain(|key| key.starts_with(start) && !key.contains('/'));
        Ok(keys)
    }

    /// The names of the directories directly below a prefix, which may be empty.
    ///
    /// # Errors
    /// When they cannot be listed.
    pub fn list_directories(&self, prefix: &str) -> Result<Vec<String>> {
        match self {
            Self::Directory(root) => directory::list_directories(&root.join(prefix)),
            Self::Bucket(remote) if prefix.is_empty() => {
                remote.wait(remote.bucket.list_directories(""))
            }
            Self::Bucket(remote) => {
                remote.wait(remote.bucket.list_directories(&format!("{prefix}/")))
            }
        }
    }

    /// Removes the partial files that [`FileStore::put`] has left behind for files called `name` below `prefix`.
    ///
    /// # Errors
    /// When the files cannot be listed or removed.
    pub fn remove_partial_files(&self, prefix: &str, name: &str) -> Result<()> {
        if let Self::Bucket(_) = self {
            return Ok(());
        }
        let files = self.list_with_partial_files(prefix)?;
        // Older releases named their partial files without the leading dot.
        let suffixes = ["/.", "/"].map(|start| format!("{start}{name}.{PARTIAL_EXTENSION}"));
        let is_partial = |key: &&String| suffixes.iter().any(|suffix| key.ends_with(suffix));
        let mut partial = files.keys().filter(is_partial);
        partial.try_for_each(|key| self.remove(key))
    }

    /// Reads a file; returns `None` if it does not exist.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn read(&self, key: &str) -> Result<Option<Vec<u8>>> {
        match self {
            Self::Directory(root) => match fs::read(root.join(key)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                result => result.map(Some).with_path(&root.join(key)),
            },
            Self::Bucket(remote) => remote.wait(remote.bucket.get(key)),
        }
    }

    /// Stores a file atomically, for a location that has one writer. `write_file` writes it to a temporary path, or
    /// returns false to store nothing. An existing file stays until it is replaced.
    ///
    /// # Errors
    /// When `write_file` fails, or the file cannot be stored.
    pub fn put(
        &self,
        key: &str,
        write_file: &mut dyn FnMut(&Path) -> std::result::Result<bool, BoxError>,
    ) -> std::result::Result<(), BoxError> {
        let Self::Directory(root) = self else {
            let staged = self.stage(key)?;
            if write_file(staged.path())? {
                self.publish(staged)?;
            }
            return Ok(());
        };
        let path = root.join(key);
        let partial = directory::prepare_partial_file(&path)?;
        let result = write_file(&partial);
        if !matches!(result, Ok(true)) {
            let remove_result = remove_if_present(&partial);
            result?;
            return Ok(remove_result?);
        }
        Ok(directory::rename_durably(&partial, &path)?)
    }

    /// Creates an empty local file with a unique name, so that several processes may write the same key.
    ///
    /// In a directory, the file and its new parents get the permissions of the store's root. The operator thus decides
    /// who may read them, although the node's umask is private.
    ///
    /// # Errors
    /// When the file cannot be created.
    pub fn stage(&self, key: &str) -> Result<StagedFile> {
        let path = match self {
            Self::Directory(root) => directory::create_staged_file(root, key)?,
            Self::Bucket(remote) => remote.create_scratch_file()?,
        };
        let key = key.to_string();
        Ok(StagedFile { key, path })
    }

    /// Stores a staged file atomically, replacing any file with its key. Returns its length.
    ///
    /// # Errors
    /// When the file cannot be stored.
    pub fn publish(&self, StagedFile { key, path }: StagedFile) -> Result<u64> {
        let bytes = fs::metadata(&path).with_path(&path)?.len();
        match self {
            Self::Directory(root) => directory::rename_durably(&path, &root.join(key))?,
            Self::Bucket(remote) => remote.wait(remote.bucket.replace_file(&key, &path, bytes))?,
        }
        Ok(bytes)
    }

    /// Stores a small file atomically, like [`FileStore::stage`] and [`FileStore::publish`].
    ///
    /// # Errors
    /// When the file cannot be stored.
    pub fn write(&self, key: &str, content: &[u8]) -> Result<()> {
        let staged = self.stage(key)?;
        fs::write(staged.path(), content).with_path(staged.path())?;
        self.publish(staged).map(drop)
    }

    /// Like [`FileStore::write`], but returns false and changes nothing if the key exists.
    ///
    /// # Errors
    /// When the file cannot be stored. The file may exist despite the error.
    pub fn write_if_absent(&self, key: &str, content: &[u8]) -> Result<bool> {
        match self {
            Self::Directory(root) => {
                let staged = self.stage(key)?;
                fs::write(staged.path(), content).with_path(staged.path())?;
                directory::rename_if_absent(staged.path, &root.join(key))
            }
            Self::Bucket(remote) => remote.wait(remote.bucket.put_if_absent(key, content)),
        }
    }

    /// Opens a file for reading. An object is first downloaded to a temporary file.
    ///
    /// # Errors
    /// When the file does not exist or cannot be read.
    pub fn open_file(&self, key: &str) -> Result<File> {
        match self {
            Self::Directory(root) => File::open(root.join(key)).with_path(&root.join(key)),
            Self::Bucket(remote) => {
                let path = remote.create_scratch_file()?;
                remote.fetch(key, &path)?;
                File::open(&path).with_path(&path)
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
        action: impl FnOnce(&Path, &str) -> std::result::Result<T, BoxError>,
    ) -> std::result::Result<T, BoxError> {
        match self {
            Self::Directory(root) => action(root, key),
            Self::Bucket(remote) => {
                let path = remote.create_scratch_file()?;
                remote.fetch(key, &path)?;
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                action(remote.scratch.path(), &name)
            }
        }
    }

    /// Copies a file to a path and syncs it.
    ///
    /// # Errors
    /// When the file cannot be read or written.
    pub fn fetch(&self, key: &str, destination: &Path) -> Result<()> {
        match self {
            Self::Directory(root) => {
                let source = root.join(key);
                fs::copy(&source, destination).with_path(&source)?;
                directory::sync(destination)
            }
            Self::Bucket(remote) => remote.fetch(key, destination),
        }
    }

    /// Like [`FileStore::fetch`], but makes a hard link on the same file system. Damage then hits both files.
    ///
    /// # Errors
    /// When the file cannot be read or written.
    pub fn link_or_fetch(&self, key: &str, destination: &Path) -> Result<()> {
        match self {
            Self::Directory(root) if fs::hard_link(root.join(key), destination).is_ok() => Ok(()),
            _ => self.fetch(key, destination),
        }
    }

    /// Removes a file. A missing file is not an error.
    ///
    /// # Errors
    /// When the file cannot be removed.
    pub fn remove(&self, key: &str) -> Result<()> {
        match self {
            Self::Directory(root) => remove_if_present(&root.join(key)),
            Self::Bucket(remote) => remote.wait(remote.bucket.delete(key)),
        }
    }

    /// Removes a directory and then its parents below the root, as far as they are empty. A bucket has none.
    pub fn remove_empty_directories(&self, prefix: &str) {
        let Self::Directory(root) = self else {
            return;
        };
        for directory in Path::new(prefix).ancestors() {
            if directory.as_os_str().is_empty() {
                break;
            }
            // This fails for a directory that is in use or already gone, which is as intended.
            let _result = fs::remove_dir(root.join(directory));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn url_of_another_kind_is_not_taken_for_a_directory() {
        for location in ["", "s3://", "s3:///prefix", "gs://bucket", "s3a://bucket"] {
            assert!(check_location(location).is_err(), "{location}");
        }
        assert!(check_location("s3://bucket").is_ok() && check_location("a/b").is_ok());
    }

    #[test]
    fn conditional_write_keeps_the_first_content_and_leaves_no_partial_file() {
        let root = tempfile::tempdir().unwrap();
        let store = FileStore::Directory(root.path().into());
        assert!(store.write_if_absent("a/b", b"first").unwrap());
        assert!(!store.write_if_absent("a/b", b"second").unwrap());
        assert_eq!(store.read("a/b").unwrap().unwrap(), b"first");
        assert_eq!(store.list_with_partial_files("a").unwrap().len(), 1);
    }

    #[test]
    fn written_files_get_the_permissions_of_the_root() {
        let root = tempfile::tempdir().unwrap();
        fs::set_permissions(&root, Permissions::from_mode(0o750)).unwrap();
        let store = FileStore::Directory(root.path().into());
        store.write("a/b/c", b"").unwrap();
        let mode = |key| {
            let metadata = root.path().join(key).metadata().unwrap();
            metadata.permissions().mode() & 0o777
        };
        assert_eq!(["a", "a/b", "a/b/c"].map(mode), [0o750, 0o750, 0o640]);
    }
}
