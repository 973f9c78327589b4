//! Where the files of an InfluxDB are.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::{Error, backup};

/// What the user says about a source besides its path.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Options {
    /// The WAL directory, where it is not the one that influxdb.conf names or the one beside `meta`.
    pub wal_dir: Option<PathBuf>,
    /// The influxdb.conf of the server.
    pub config: Option<PathBuf>,
    /// Where shards of a backup are unpacked. The default is the system's temporary directory.
    pub scratch: Option<PathBuf>,
}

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
    /// three.
    ///
    /// # Errors
    /// When nothing of an InfluxDB 1.x is there, or it cannot be read.
    pub fn find(path: &Path, options: &Options) -> Result<Self, Error> {
        let path = fs::canonicalize(path).map_err(Error::read(path))?;
        if backup::is_backup(&path)? {
            let scratch = options.scratch.clone().unwrap_or_else(std::env::temp_dir);
            return Ok(Self::Backup { path, scratch });
        }
        for root in path.ancestors().take(2) {
            if exists(&root.join("meta/meta.db"))? {
                return Ok(Self::Directories {
                    meta: root.join("meta"),
                    data: root.join("data"),
                    wal: options.wal_dir.clone().unwrap_or_else(|| root.join("wal")),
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
