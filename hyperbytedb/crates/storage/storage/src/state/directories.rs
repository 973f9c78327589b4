//! Tells whether the paths of the directories still lead to the data that the engine has opened.
//!
//! After a disk is unmounted, they lead to the directories beneath it, which may be empty or hold an old copy. Device
//! numbers cannot tell that, since a disk may come back under another one, and that of the WAL may be replaced. So each
//! disk must still be mounted in its place, and have the content that the engine knows of.

use std::ffi::OsString;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use plumbing::files::is_visible;
use serde::{Deserialize, Serialize};

use super::EngineState;
use crate::catalog::Catalog;
use crate::config::EngineConfig;
use crate::error::{RepairSource, Result, StorageError};
use crate::kv::{KvPurpose, StoreIdentity};
use crate::lock::LOCK_FILE;
use crate::wal::CatalogCheckpoint;

/// How a directory differs from the one that the engine has opened.
#[derive(Debug, thiserror::Error)]
enum Mismatch {
    #[error("its disk is no longer mounted at {}", .0.display())]
    Unmounted(PathBuf),
    #[error("it has no catalog, another one, or an earlier copy of this node's")]
    OtherCatalog,
    #[error("it is no longer the directory of the catalog that is open")]
    DetachedCatalog,
    #[error("it has another WAL, or an earlier copy of this node's")]
    OtherWal,
    #[error("it no longer has the WAL with the latest points")]
    MissingWal,
    #[error("it lacks the newest data file, {0}")]
    MissingFile(String),
}

impl Mismatch {
    fn at(self, directory: &Path) -> StorageError {
        let message = format!("{self}: mount the right disk, or restart the node yourself");
        StorageError::io("cannot go on in", directory, message)
    }
}

/// The place where the disk of a directory was mounted. Unlike a `PathBuf`, it can be serialized even if it is not UTF-8.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct MountPoint(OsString);

impl MountPoint {
    fn find(directory: &Path) -> Result<Self> {
        let to_error = |error| StorageError::io("cannot read", directory, error);
        let mut path = directory.canonicalize().map_err(to_error)?;
        while !is_mount_point(&path).map_err(to_error)? {
            path.pop();
        }
        Ok(Self(path.into()))
    }

    fn check(&self, directory: &Path) -> Result<()> {
        let path = Path::new(&self.0);
        if is_mount_point(path).map_err(|error| StorageError::io("cannot read", path, error))? {
            return Ok(());
        }
        Err(Mismatch::Unmounted(path.into()).at(directory))
    }
}

fn is_mount_point(path: &Path) -> io::Result<bool> {
    match path.parent() {
        Some(parent) => Ok(fs::metadata(path)?.dev() != fs::metadata(parent)?.dev()),
        None => Ok(true),
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct MountPoints {
    data: MountPoint,
    meta: MountPoint,
    wal: MountPoint,
}

impl MountPoints {
    fn check_without_wal(&self, config: &EngineConfig) -> Result<()> {
        self.data.check(&config.data_dir)?;
        self.meta.check(&config.meta_dir)
    }

    fn check(&self, config: &EngineConfig) -> Result<()> {
        self.check_without_wal(config)?;
        self.wal.check(&config.wal_dir)
    }
}

/// The directories as the engine has opened them.
pub(crate) struct Directories {
    mount_points: MountPoints,
    wal: Option<StoreIdentity>,
    /// No other file can get these numbers, since the catalog keeps its lock open.
    catalog_lock: (u64, u64),
    /// Likewise. `None` if it could not be read.
    wal_lock: Option<(u64, u64)>,
    /// Whether the WAL and the data files are on one device.
    pub(super) share_device: bool,
}

impl Directories {
    /// Call it once the WAL and the catalog are open.
    pub fn read(config: &EngineConfig) -> Result<Self> {
        Ok(Self {
            mount_points: MountPoints {
                data: MountPoint::find(&config.data_dir)?,
                meta: MountPoint::find(&config.meta_dir)?,
                wal: MountPoint::find(&config.wal_dir)?,
            },
            wal: StoreIdentity::read(&config.wal_dir, KvPurpose::Wal)?,
            catalog_lock: read_catalog_lock(config)?,
            wal_lock: read_lock(&config.wal_dir).ok(),
            share_device: read_device(&config.wal_dir)? == read_device(&config.data_dir)?,
        })
    }
}

fn read_device(directory: &Path) -> Result<u64> {
    fs::metadata(directory)
        .map(|metadata| metadata.dev())
        .map_err(|error| StorageError::io("cannot read", directory, error))
}

/// The device and the inode of a store's lock file.
fn read_lock(directory: &Path) -> io::Result<(u64, u64)> {
    let file = fs::metadata(directory.join(LOCK_FILE))?;
    Ok((file.dev(), file.ino()))
}

/// Returns true if a store's path no longer leads to the lock file that is open. A read error proves nothing.
fn is_detached(directory: &Path, open_lock: (u64, u64)) -> bool {
    match read_lock(directory) {
        Ok(found) => found != open_lock,
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

fn read_catalog_lock(config: &EngineConfig) -> Result<(u64, u64)> {
    let directory = &config.meta_dir;
    read_lock(directory).map_err(|error| StorageError::io("cannot read", directory, error))
}

/// What a restart must find in the directories. It stays valid if a start fails, and can be passed to a new program.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DataIdentity {
    mount_points: MountPoints,
    catalog: Option<CatalogCheckpoint>,
    /// `None` if the data files have all points, so that the WAL's disk may be replaced.
    wal: Option<StoreIdentity>,
}

impl DataIdentity {
    pub(crate) fn without_wal(self) -> Self {
        Self { wal: None, ..self }
    }

    /// Changes nothing on disk.
    ///
    /// # Errors
    /// When a directory holds other data, or cannot be read.
    pub fn check(&self, config: &EngineConfig) -> Result<()> {
        self.mount_points.check(config)?;

        if let Some(expected) = self.catalog {
            let continues = |found: CatalogCheckpoint| {
                found.catalog_id == expected.catalog_id
                    && found.commit_count >= expected.commit_count
            };
            if !Catalog::read_checkpoint(&config.meta_dir)?.is_some_and(continues) {
                return Err(Mismatch::OtherCatalog.at(&config.meta_dir));
            }
        }

        if self.wal.is_some() && !has_wal(config, self.wal.as_ref())? {
            return Err(Mismatch::MissingWal.at(&config.wal_dir));
        }
        Ok(())
    }
}

/// Returns false if the directory has no WAL at all, and fails if it has another than the `expected` one.
fn has_wal(config: &EngineConfig, expected: Option<&StoreIdentity>) -> Result<bool> {
    match StoreIdentity::read(&config.wal_dir, KvPurpose::Wal)? {
        None => Ok(false),
        Some(found) if expected.is_some_and(|expected| found.continues(expected)) => Ok(true),
        Some(_) => Err(Mismatch::OtherWal.at(&config.wal_dir)),
    }
}

impl EngineState {
    pub fn data_identity(&self) -> DataIdentity {
        DataIdentity {
            mount_points: self.directories.mount_points.clone(),
            catalog: self.catalog.checkpoint(),
            wal: self.directories.wal.clone(),
        }
    }

    pub fn check_disks_mounted(&self) -> Result<()> {
        self.directories.mount_points.check(&self.config)
    }

    pub fn check_data_disk_mounted(&self) -> Result<()> {
        self.directories
            .mount_points
            .data
            .check(&self.config.data_dir)?;
        self.check_data_not_empty()
    }

    /// Fails if the data directory is empty, as it is while its disk is not mounted.
    pub fn check_data_not_empty(&self) -> Result<()> {
        let repair = RepairSource::new(
            self.config.replication.is_some(),
            self.data_files.remote().is_some(),
        );
        self.data_files.store().check_mounted(repair)
    }

    /// The directory of the WAL or the catalog, if its path no longer leads to the files that are open.
    pub fn detached_store(&self) -> Option<&Path> {
        let stores = [
            (&self.config.wal_dir, self.directories.wal_lock),
            (&self.config.meta_dir, Some(self.directories.catalog_lock)),
        ];

        stores
            .into_iter()
            .find(|(directory, lock)| lock.is_some_and(|lock| is_detached(directory, lock)))
            .map(|(directory, _)| directory.as_path())
    }

    /// The catalog stays writable, so that the points in memory can be flushed if it is in its place, or comes back.
    pub fn fail_wal_if_detached(&self) {
        if let Some(directory) = self.detached_store() {
            let reason = format!(
                "the disk of {} was unmounted or replaced",
                directory.display()
            );
            self.wal.give_up(&reason);
        }
    }

    /// Returns false if the WAL's directory is empty, or has another WAL or an earlier copy.
    pub fn is_wal_in_place(&self) -> Result<bool> {
        let found = StoreIdentity::read(&self.config.wal_dir, KvPurpose::Wal)?;
        Ok(found
            .zip(self.directories.wal.as_ref())
            .is_some_and(|(found, opened)| found.continues(opened)))
    }

    /// Returns true if the WAL's directory is empty, as on a new disk.
    ///
    /// # Errors
    /// When it has another WAL, or cannot be read.
    pub fn is_wal_replaced(&self) -> Result<bool> {
        Ok(!has_wal(&self.config, self.directories.wal.as_ref())?)
    }

    /// Fails if the next start might find the transaction of a flush without its files, or the reverse.
    pub fn check_flush_target(&self) -> Result<()> {
        // A flush may come before the next poll, and must not truncate the WAL on a disk that was just mounted.
        self.fail_wal_if_detached();

        let config = &self.config;
        self.directories.mount_points.check_without_wal(config)?;
        if self.wal.check_writable().is_ok() {
            return Ok(());
        }

        // After a failure, an operator may be exchanging disks.
        if read_catalog_lock(config)? != self.directories.catalog_lock {
            return Err(Mismatch::DetachedCatalog.at(&config.meta_dir));
        }
        self.check_newest_file()
    }

    /// Fails for an empty data directory, and for a copy that was made before the last flush or compaction.
    pub fn check_newest_file(&self) -> Result<()> {
        let data = &self.data_files;
        let files = self.tables().into_iter().flat_map(|table| table.files());
        // A file that is known to be lost must not prevent every restart.
        let intact = files.filter(|file| data.corruption(&file.path).is_none());
        let Some(newest) = intact.max_by_key(|file| file.id) else {
            return Ok(());
        };

        if is_visible(data.local_path(&newest)) || data.store().has_eviction_marker(&newest.path) {
            return Ok(());
        }
        Err(Mismatch::MissingFile(newest.path.clone()).at(&self.config.data_dir))
    }
}
