//! Where the files of an InfluxDB are.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::{Error, backup};

/// Where an InfluxDB keeps its files, or where a backup is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// The directories that influxdb.conf names: `[meta] dir`, `[data] dir` and `[data] wal-dir`.
    Directories {
        meta: PathBuf,
        data: PathBuf,
        wal: PathBuf,
    },
    /// The output of `influxd backup`, with `-portable` or without. Shards are unpacked into `scratch` while they
    /// are read.
    Backup { path: PathBuf, scratch: PathBuf },
}

impl Source {
    /// Recognizes what is at a path: a backup, or the directory with `meta`, `data` and `wal` in it, or one of these
    /// three. The scratch directory is that of the system.
    ///
    /// # Errors
    /// When nothing of an InfluxDB 1.x is there, or it cannot be read.
    pub fn find(path: &Path) -> Result<Self, Error> {
        let path = fs::canonicalize(path).map_err(Error::read(path))?;
        if backup::is_backup(&path)? {
            let scratch = std::env::temp_dir();
            return Ok(Self::Backup { path, scratch });
        }
        for root in path.ancestors().take(2) {
            if exists(&root.join("meta/meta.db"))? {
                return Ok(Self::Directories {
                    meta: root.join("meta"),
                    data: root.join("data"),
                    wal: root.join("wal"),
                });
            }
        }
        Err(Error::NotInfluxDb { path })
    }
}

fn exists(path: &Path) -> Result<bool, Error> {
    match fs::metadata(path) {
        Ok(_) => Ok(true),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(false)
        }
        Err(error) => Err(Error::read(path)(error)),
    }
}
