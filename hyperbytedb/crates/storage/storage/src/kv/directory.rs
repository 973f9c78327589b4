//! What the files of a database show before RocksDB opens it.

use std::ffi::OsStr;
use std::path::Path;
use std::{fs, io};

use rocksdb_files::DirectoryCheck;
use serde::{Deserialize, Serialize};

use super::{KvPurpose, corruption_error};
use crate::error::{Result, StorageError};

/// The file that marks a complete database: RocksDB writes it last when it creates one. It names the MANIFEST.
pub const CURRENT_FILE: &str = "CURRENT";
/// The file with the random id that RocksDB gives a new database.
const IDENTITY_FILE: &str = "IDENTITY";

/// Tells a database from others, and from the copies that were made of it before it was last opened.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreIdentity {
    id: String,
    /// Each opening for writes creates a MANIFEST with a higher number.
    manifest: u64,
}

impl StoreIdentity {
    /// Returns `None` if there is no database in the directory.
    ///
    /// # Errors
    /// When the directory cannot be read, or has an incomplete database.
    pub fn read(path: &Path, purpose: KvPurpose) -> Result<Option<Self>> {
        if !exists(path, purpose)? {
            return Ok(None);
        }
        let read = |name| {
            let file = path.join(name);
            let bytes =
                fs::read(&file).map_err(|error| StorageError::io("cannot read", file, error));
            bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
        };

        let Some(manifest) = parse_manifest_number(read(CURRENT_FILE)?.trim()) else {
            let message = format!("its file {CURRENT_FILE} is corrupt");
            return Err(corruption_error(purpose, path, message));
        };
        Ok(Some(Self {
            id: read(IDENTITY_FILE)?,
            manifest,
        }))
    }

    /// Returns true if this is the database `earlier`, in that state or a later one.
    #[must_use]
    pub fn continues(&self, earlier: &Self) -> bool {
        self.id == earlier.id && self.manifest >= earlier.manifest
    }
}

/// The number in the name of a MANIFEST.
pub(super) fn parse_manifest_number(name: &str) -> Option<u64> {
    name.strip_prefix("MANIFEST-")?.parse().ok()
}

/// Returns true if there is a database in a directory.
///
/// # Errors
/// When the directory cannot be read. Or when the database has data but no `CURRENT_FILE` file: RocksDB would create a
/// new database and remove the old files.
pub(super) fn exists(path: &Path, purpose: KvPurpose) -> Result<bool> {
    let to_error = |error| StorageError::io("cannot read", path, error);
    if path.join(CURRENT_FILE).try_exists().map_err(to_error)? {
        return Ok(true);
    }

    let entries = match fs::read_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        entries => entries.map_err(to_error)?,
    };
    for entry in entries {
        let file = entry.map_err(to_error)?.path();
        if matches!(
            file.extension().and_then(OsStr::to_str),
            Some("sst" | "log")
        ) {
            let message = format!("its file {CURRENT_FILE} is missing");
            return Err(corruption_error(purpose, path, message));
        }
    }
    Ok(false)
}

/// Checks the files that RocksDB reads first. A corrupt WAL file is backed up, since RocksDB skips what it cannot read
/// and continues. A catalog, in contrast, must not lose any record.
pub(super) fn check_files(path: &Path, purpose: KvPurpose) -> Result<DirectoryCheck> {
    let check = rocksdb_files::check_directory(path);
    let check = check.map_err(|error| StorageError::io("cannot read", path, error))?;
    for (file, corruption) in &check.corrupt_files {
        match purpose {
            KvPurpose::Wal => rocksdb_files::back_up_and_repair(file, corruption)
                .map_err(|error| StorageError::io("cannot keep a copy of", file, error))?,
            // RocksDB will not hang on this file. If it skips records, the transaction count reveals the loss.
            KvPurpose::Metadata if corruption.looping_offsets.is_empty() => {}
            KvPurpose::Metadata => {
                let message = format!("{} is corrupt", file.display());
                return Err(corruption_error(purpose, path, message));
            }
        }
    }
    Ok(check)
}
