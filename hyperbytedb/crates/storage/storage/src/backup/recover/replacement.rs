//! Builds a new WAL or catalog beside the old one, and then exchanges the two.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use crate::error::{Result, StorageError};
use crate::permanent_files::is_permanent_file;

/// The subdirectories for the new store, and for a copy of the old one.
const NEW_DIRECTORY: &str = "rebuilding-1";
const COPY_DIRECTORY: &str = "rebuilding-2";
/// The old store moves to this subdirectory, with a number.
const OLD_DIRECTORY: &str = "damaged";

/// A temporary subdirectory of a store. Its name is fixed, so that the next attempt removes what a killed one has left.
pub(super) struct Scratch(PathBuf);

impl Scratch {
    fn create(store: &Path, name: &str) -> Result<Self> {
        let path = store.join(name);
        let _may_not_exist = fs::remove_dir_all(&path);
        fs::create_dir(&path)
            .map_err(|error| StorageError::io("cannot create directory", &path, error))?;
        Ok(Self(path))
    }

    /// Copies a store, since repairing one changes its files.
    pub fn copy_of(store: &Path) -> Result<Self> {
        let copy = Self::create(store, COPY_DIRECTORY)?;
        for file in store_files(store)? {
            fs::copy(&file, copy.0.join(file.file_name().unwrap_or_default()))
                .map_err(|error| StorageError::io("cannot copy", file, error))?;
        }
        Ok(copy)
    }

    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _left_to_the_next_attempt = fs::remove_dir_all(&self.0);
    }
}

/// A new store that is not in place yet.
pub(super) struct Replacement {
    store: PathBuf,
    new: Scratch,
}

impl Replacement {
    pub fn begin(store: &Path) -> Result<Self> {
        Ok(Self {
            store: store.to_path_buf(),
            new: Scratch::create(store, NEW_DIRECTORY)?,
        })
    }

    pub fn path(&self) -> &Path {
        self.new.path()
    }

    /// Puts the new store in place of the old one, and returns the directory that holds the old one. Both must be closed.
    pub fn swap(self) -> Result<PathBuf> {
        let old = create_numbered_directory(&self.store, OLD_DIRECTORY).map_err(|error| {
            StorageError::io("cannot create a directory in", &self.store, error)
        })?;

        // A store without this file is refused, so one that is partly moved does not count as whole.
        let is_current = |file: &PathBuf| file.ends_with("CURRENT");
        let mut old_files = store_files(&self.store)?;
        old_files.sort_by_key(|file| !is_current(file));
        move_files(&old_files, &old)?;

        let mut new_files = store_files(self.path())?;
        new_files.sort_by_key(is_current);
        move_files(&new_files, &self.store)?;
        Ok(old)
    }
}

/// Creates `NAME-1` in a directory, or `NAME-2` if that exists, and so on.
///
/// # Errors
/// When it cannot be created.
pub fn create_numbered_directory(parent: &Path, name: &str) -> io::Result<PathBuf> {
    let mut number = 1_u64;
    loop {
        let path = parent.join(format!("{name}-{number}"));
        match fs::create_dir(&path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
            result => return result.map(|()| path),
        }
    }
}

fn store_files(store: &Path) -> Result<Vec<PathBuf>> {
    let list_error = |error| StorageError::io("cannot list directory", store, error);
    let mut files = Vec::new();
    for entry in fs::read_dir(store).map_err(list_error)? {
        let path = entry.map_err(list_error)?.path();
        if path.is_file() && !is_permanent_file(&path) {
            files.push(path);
        }
    }
    Ok(files)
}

fn move_files(files: &[PathBuf], target: &Path) -> Result<()> {
    for file in files {
        fs::rename(file, target.join(file.file_name().unwrap_or_default()))
            .map_err(|error| StorageError::io("cannot move", file, error))?;
    }

    File::open(target)
        .and_then(|directory| directory.sync_all())
        .map_err(|error| StorageError::io("cannot sync directory", target, error))
}
