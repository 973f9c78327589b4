//! Builds a new WAL or catalog beside the old one, and then exchanges the two.
//!
//! The next rebuild undoes an exchange that was interrupted, and begins again with the old store. If it completed the
//! exchange instead, the owner would never see the report, which names the files and the durations that were given up.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use crate::error::{Result, StorageError};
use crate::kv::{CURRENT_FILE, SwapPhase};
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
        let store = &self.store;
        let leaving = SwapPhase::RemovingOld.old_files(store);
        fs::create_dir(&leaving)
            .map_err(|error| StorageError::io("cannot create directory", &leaving, error))?;
        let mut old_files = store_files(store)?;
        old_files.sort_by_key(|file| !file.ends_with(CURRENT_FILE));
        move_files(&old_files, &leaving)?;

        let replaced = SwapPhase::AddingNew.old_files(store);
        rename_directory(store, &leaving, &replaced)?;
        move_into_place(self.path(), store)?;
        keep_old_files(store, &replaced)
    }
}

/// Puts the old store back if a rebuild was killed while neither it nor the new one was whole.
pub(super) fn undo_interrupted_swap(store: &Path) -> Result<()> {
    let Some(phase) = SwapPhase::find(store) else {
        return Ok(());
    };
    let old_files = phase.old_files(store);

    // The node may have run with a whole store since, so it must stay.
    let current = store.join(CURRENT_FILE);
    let is_whole = current
        .try_exists()
        .map_err(|error| StorageError::io("cannot read", current, error))?;
    if is_whole {
        return keep_old_files(store, &old_files).map(drop);
    }

    let leaving = SwapPhase::RemovingOld.old_files(store);
    if phase == SwapPhase::AddingNew {
        // The rebuild derives these files from the old ones again.
        for file in store_files(store)? {
            fs::remove_file(&file)
                .map_err(|error| StorageError::io("cannot remove", file, error))?;
        }
        rename_directory(store, &old_files, &leaving)?;
    }
    move_into_place(&leaving, store)?;
    fs::remove_dir(&leaving).map_err(|error| StorageError::io("cannot remove", leaving, error))
}

/// Moves `CURRENT` last, so that a store which is partly moved does not count as whole.
fn move_into_place(source: &Path, store: &Path) -> Result<()> {
    let (current, others): (Vec<_>, Vec<_>) = store_files(source)?
        .into_iter()
        .partition(|file| file.ends_with(CURRENT_FILE));
    move_files(&others, store)?;
    move_files(&current, store)
}

/// Gives the directory of the old files the name that it keeps, and returns that.
fn keep_old_files(store: &Path, old_files: &Path) -> Result<PathBuf> {
    let mut number = 1_u64;
    loop {
        let path = store.join(format!("{OLD_DIRECTORY}-{number}"));
        if path.symlink_metadata().is_err() {
            return rename_directory(store, old_files, &path).map(|()| path);
        }
        number += 1;
    }
}

/// The name of a directory tells the phase, so it must not reach the disk before or after the files of another phase.
fn rename_directory(store: &Path, from: &Path, to: &Path) -> Result<()> {
    sync_directory(store)?;
    fs::rename(from, to).map_err(|error| StorageError::io("cannot move", from, error))?;
    sync_directory(store)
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
    sync_directory(target)
}

fn sync_directory(path: &Path) -> Result<()> {
    File::open(path)
        .and_then(|directory| directory.sync_all())
        .map_err(|error| StorageError::io("cannot sync directory", path, error))
}
