//! The file that stands for a node while a restore replaces it with its own backup.
//!
//! The old catalog leaves file by file, and the new one is whole only at the end. In between, this file has what the
//! repetition of an interrupted restore needs of the old catalog, and it keeps the half-restored node from starting.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use plumbing::files::is_visible;
use serde::{Deserialize, Serialize};

use super::credentials::StoredCredentials;
use crate::config::EngineConfig;
use crate::error::{Result, StorageError};
use crate::ids::CatalogId;
use crate::kv::UNFINISHED_RESTORE_FILE;

/// What outlasts the replaced catalog.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct UnfinishedRestore {
    pub lineage: CatalogId,
    /// `None` if the catalog was unreadable.
    pub credentials: Option<StoredCredentials>,
}

impl UnfinishedRestore {
    pub fn read(config: &EngineConfig) -> Result<Option<Self>> {
        let path = file_path(config);
        match fs::read(&path).and_then(|json| Ok(serde_json::from_slice(&json)?)) {
            Ok(unfinished) => Ok(Some(unfinished)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) if error.kind() == ErrorKind::PermissionDenied => Err(StorageError::io(
                "an interrupted restore has saved the users and tokens as another user; repeat it as that user, for \
                 example with sudo, who can read",
                path,
                error,
            )),
            Err(error) => Err(StorageError::io(
                "cannot read the users and tokens that an interrupted restore has saved; to take those of the backup, remove",
                path,
                error,
            )),
        }
    }

    /// Leaves the file of an earlier attempt as it is, since that attempt has seen the whole catalog.
    pub fn write(&self, config: &EngineConfig) -> Result<()> {
        let path = file_path(config);
        if is_visible(&path) {
            return Ok(());
        }

        let temporary = path.with_extension("tmp");
        self.write_to(&temporary)
            .and_then(|()| fs::rename(&temporary, &path))
            .and_then(|()| File::open(&config.meta_dir)?.sync_all())
            .map_err(|error| StorageError::io("cannot create file", path, error))
    }

    fn write_to(&self, path: &Path) -> io::Result<()> {
        // An interrupted restore by root may have left one, which the directory's owner can remove but not open.
        let _may_not_exist = fs::remove_file(path);
        let mut file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path)?;
        file.write_all(&serde_json::to_vec(self)?)?;
        file.sync_all()
    }

    pub fn remove(config: &EngineConfig) -> Result<()> {
        let path = file_path(config);
        match fs::remove_file(&path).and_then(|()| File::open(&config.meta_dir)?.sync_all()) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(StorageError::io("cannot remove file", path, error))
            }
            _ => Ok(()),
        }
    }
}

fn file_path(config: &EngineConfig) -> PathBuf {
    config.meta_dir.join(UNFINISHED_RESTORE_FILE)
}
