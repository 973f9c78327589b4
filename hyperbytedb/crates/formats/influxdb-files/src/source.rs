//! Finds the directories of an InfluxDB, or its backup, from the path that the user gave.

mod config;
mod later_versions;

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use influxdb_conf::InfluxDbDirectories;

use crate::{Error, backup};
use config::InfluxConfig;

const CONFIG_NAME: &str = "influxdb.conf";
const SYSTEM_CONFIG: &str = "/etc/influxdb/influxdb.conf";

/// Options for locating a source, in addition to its path.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FindOptions {
    /// The WAL directory, if it is neither the one in influxdb.conf nor the one next to `meta`.
    pub wal_dir: Option<PathBuf>,
    /// The directory of InfluxDB 2.x with `data` and `wal`, if it is not beside the Bolt file.
    pub engine_dir: Option<PathBuf>,
    /// The influxdb.conf of the server.
    pub config: Option<PathBuf>,
    /// Where shards of a backup are unpacked. The default is the system's temporary directory.
    pub scratch_dir: Option<PathBuf>,
}

/// Where an InfluxDB keeps its files, or where a backup is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InfluxSource {
    /// The directories that influxdb.conf names: `[meta] dir`, `[data] dir` and `[data] wal-dir`.
    Directories(InfluxDbDirectories),
    /// The output of `influxd backup`, with or without `-portable`. Shards are unpacked into `scratch_dir` while they
    /// are read.
    Backup { path: PathBuf, scratch_dir: PathBuf },
    /// The Bolt file of InfluxDB 2.x, and the two directories in its `engine`.
    V2Directories {
        bolt: PathBuf,
        data: PathBuf,
        wal: PathBuf,
    },
    /// The output of `influx backup` of InfluxDB 2.x.
    V2Backup { path: PathBuf, scratch_dir: PathBuf },
}

impl InfluxSource {
    /// The data directory or the backup, by which messages name the source.
    #[must_use]
    pub fn path(&self) -> &Path {
        match self {
            Self::Directories(InfluxDbDirectories { data, .. })
            | Self::V2Directories { data, .. } => data,
            Self::Backup { path, .. } | Self::V2Backup { path, .. } => path,
        }
    }

    /// Detects the source at a path: a backup, an influxdb.conf, the directory with `meta`, `data` and `wal` in it, or
    /// one of these three. For 2.x, it is a backup, the directory with `influxd.bolt` and `engine`, or one of these two.
    ///
    /// Unless the user names an influxdb.conf, we look for one in the directory, next to it, and in `/etc/influxdb`.
    /// Such a file is used only if it describes this directory, because the configuration in a copied directory still
    /// points to the original.
    ///
    /// # Errors
    /// When the path holds no files of InfluxDB 1.x or 2.x, cannot be read, or an option does not apply to it.
    pub fn find(path: &Path, options: &FindOptions) -> Result<Self, Error> {
        let path = fs::canonicalize(path).map_err(Error::read(path))?;
        let root = find_root(&path)?;
        if root.is_none()
            && let Some(source) = later_versions::find_v2(&path, options)?
        {
            return Ok(source);
        }
        if options.engine_dir.is_some() {
            return Err(Error::UnusedOption {
                option: "an engine directory",
                path,
                kind: "neither the Bolt file of InfluxDB 2.x nor its directory",
            });
        }
        if path.is_file() {
            return Self::from_config_file(path, options);
        }
        if root.is_none() {
            later_versions::reject_v3(&path)?;
        }
        if backup::is_backup(&path)? {
            return Self::from_backup(path, options);
        }
        let base = root.as_deref().unwrap_or(&path);
        let directories = [path.clone(), base.join("meta"), base.join("data")];
        let config = match &options.config {
            Some(file) => Some(InfluxConfig::read_for(file, &directories)?),
            None => discover_config(&path, &directories),
        };
        match (config, root) {
            (Some(config), root) => config.into_source(root.as_deref(), options),
            (None, Some(root)) => Ok(Self::Directories(InfluxDbDirectories {
                meta: root.join("meta"),
                data: root.join("data"),
                wal: options.wal_dir.clone().unwrap_or_else(|| root.join("wal")),
            })),
            (None, None) => Err(Error::NotInfluxDb { path }),
        }
    }

    fn from_config_file(path: PathBuf, options: &FindOptions) -> Result<Self, Error> {
        if let Some(other) = &options.config
            && fs::canonicalize(other).map_err(Error::read(other))? != path
        {
            return Err(Error::UnusedOption {
                option: "a second influxdb.conf",
                path,
                kind: "a configuration file itself",
            });
        }
        InfluxConfig::read(&path)?.into_source(None, options)
    }

    fn from_backup(path: PathBuf, options: &FindOptions) -> Result<Self, Error> {
        let unused_options = [
            options.wal_dir.as_ref().map(|_| "a WAL directory"),
            options.config.as_ref().map(|_| "an influxdb.conf"),
        ];
        if let Some(option) = unused_options.into_iter().flatten().next() {
            let kind = "a backup";
            return Err(Error::UnusedOption { option, path, kind });
        }
        let scratch_dir = options
            .scratch_dir
            .clone()
            .unwrap_or_else(std::env::temp_dir);
        if backup::v2::is_backup(&backup::file_names(&path)?) {
            return Ok(Self::V2Backup { path, scratch_dir });
        }
        Ok(Self::Backup { path, scratch_dir })
    }
}

/// The directory with `meta/meta.db` in it.
fn find_root(path: &Path) -> Result<Option<PathBuf>, Error> {
    let is_subdirectory = ["meta", "data", "wal"]
        .iter()
        .any(|name| path.ends_with(name));
    for root in path.ancestors().take(1 + usize::from(is_subdirectory)) {
        if metadata(&root.join("meta/meta.db"))?.is_some() {
            return Ok(Some(root.to_path_buf()));
        }
    }
    Ok(None)
}

/// Searches the usual locations for an influxdb.conf that describes one of `directories`. An unreadable file is
/// ignored. That is safe: if it would have named another WAL directory, each shard reports its WAL as missing.
fn discover_config(path: &Path, directories: &[PathBuf]) -> Option<InfluxConfig> {
    let nearby = path
        .ancestors()
        .take(2)
        .map(|parent| parent.join(CONFIG_NAME));
    let mut files = nearby.chain([PathBuf::from(SYSTEM_CONFIG)]);
    files.find_map(|file| InfluxConfig::read_for(&file, directories).ok())
}

/// `None` if nothing is at the path. A permission error does not count as absence.
pub(crate) fn metadata(path: &Path) -> Result<Option<fs::Metadata>, Error> {
    match fs::metadata(path) {
        Ok(metadata) => Ok(Some(metadata)),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(None)
        }
        Err(error) => Err(Error::read(path)(error)),
    }
}

#[cfg(test)]
mod tests;
