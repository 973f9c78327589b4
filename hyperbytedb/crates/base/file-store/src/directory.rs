//! Atomic and durable changes to a local directory.

use std::collections::BTreeMap;
use std::fs::{self, DirEntry, File, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tempfile::TempPath;
use walkdir::WalkDir;

use crate::Result;
use crate::error::WithPath;

/// The extension of partially written files, which are created in the same directory as the final file. Their names
/// begin with a dot, because Spark and Trino read every other file of a directory.
pub const PARTIAL_EXTENSION: &str = "part";
const READ_AND_WRITE_BITS: u32 = 0o666;

pub fn sync(path: &Path) -> Result<()> {
    File::open(path)
        .and_then(|file| file.sync_all())
        .with_path(path)
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

/// Creates the directory of a file, and returns the path at which to write the file.
pub fn prepare_partial_file(path: &Path) -> Result<PathBuf> {
    let directory = parent(path);
    fs::create_dir_all(directory).with_path(directory)?;
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    // Older releases named their partial files without the leading dot.
    remove_if_present(&directory.join(format!("{name}.{PARTIAL_EXTENSION}")))?;
    Ok(directory.join(format!(".{name}.{PARTIAL_EXTENSION}")))
}

/// See [`crate::FileStore::stage`].
pub fn create_staged_file(root: &Path, key: &str) -> Result<TempPath> {
    fs::create_dir_all(root).with_path(root)?;
    let permissions = root.metadata().with_path(root)?.permissions();
    let (directories, name) = key.rsplit_once('/').unwrap_or(("", key));
    let mut directory = root.to_path_buf();
    for component in directories.split_terminator('/') {
        directory.push(component);
        match fs::create_dir(&directory) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => continue,
            result => result.with_path(&directory)?,
        }
        set_permissions(&directory, permissions.mode());
        sync(parent(&directory))?;
    }
    let file = tempfile::Builder::new()
        .prefix(&format!(".{name}."))
        .suffix(&format!(".{PARTIAL_EXTENSION}"))
        .tempfile_in(&directory)
        .with_path(&directory)?;
    set_permissions(file.path(), permissions.mode() & READ_AND_WRITE_BITS);
    Ok(file.into_temp_path())
}

fn set_permissions(path: &Path, mode: u32) {
    // Network file systems may fix the permissions of a whole mount, and refuse to change them.
    let _result = fs::set_permissions(path, Permissions::from_mode(mode));
}

pub fn rename_durably(from: &Path, to: &Path) -> Result<()> {
    sync(from)?;
    fs::rename(from, to).with_path(to)?;
    sync(parent(to))
}

/// Returns false if `to` exists.
pub fn rename_if_absent(from: TempPath, to: &Path) -> Result<bool> {
    sync(&from)?;
    match from.persist_noclobber(to).map_err(|failure| failure.error) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => return Ok(false),
        result => result.with_path(to)?,
    }
    sync(parent(to)).map(|()| true)
}

pub fn remove_if_present(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result.with_path(path),
    }
}

/// The entries of a directory; none if it does not exist.
fn read_entries(directory: &Path) -> Result<Vec<DirEntry>> {
    match fs::read_dir(directory).and_then(Iterator::collect) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries.with_path(directory),
    }
}

pub fn list_names(directory: &Path) -> Result<Vec<String>> {
    let entries = read_entries(directory)?.into_iter();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    Ok(names.collect())
}

pub fn list_directories(directory: &Path) -> Result<Vec<String>> {
    let entries = read_entries(directory)?.into_iter();
    let directories = entries.filter(|entry| entry.path().is_dir());
    let names = directories.map(|entry| entry.file_name().to_string_lossy().into_owned());
    Ok(names.collect())
}

/// The sizes of the files below `directory`, by keys that begin with `prefix`.
pub fn list_recursively(directory: &Path, prefix: &str) -> Result<BTreeMap<String, u64>> {
    let mut files = BTreeMap::new();
    for entry in WalkDir::new(directory).min_depth(1) {
        let (metadata, entry) = match entry.and_then(|entry| Ok((entry.metadata()?, entry))) {
            Ok(found) => found,
            Err(error) => {
                let path = error.path().unwrap_or(directory).to_path_buf();
                match error.into_io_error() {
                    Some(error) if error.kind() != ErrorKind::NotFound => {
                        return Err(error).with_path(&path);
                    }
                    // The directory need not exist, and a partial file of another process may be gone by now.
                    _ => continue,
                }
            }
        };

        if !metadata.is_dir() {
            let key = format!("{prefix}/{}", entry.relative_path().display());
            files.insert(key, metadata.len());
        }
    }
    Ok(files)
}
