//! The three directories in an influxdb.conf.

use std::fs;
use std::path::{Path, PathBuf};

use influxdb_conf::{InfluxDbDirectories, NamedDirectories};

use crate::{Error, FindOptions, InfluxSource};

/// A larger file is assumed not to be a configuration file. It might be an archive, for example.
const MAX_CONFIG_BYTES: u64 = 1 << 20;

#[derive(Debug)]
pub(super) struct InfluxConfig {
    path: PathBuf,
    meta: Option<PathBuf>,
    data: Option<PathBuf>,
    wal: Option<PathBuf>,
}

impl InfluxConfig {
    /// Relative paths are resolved against the file's directory, since the server's working directory is unknown.
    pub fn read(path: &Path) -> Result<Self, Error> {
        if fs::metadata(path).map_err(Error::read(path))?.len() > MAX_CONFIG_BYTES {
            return Err(config_error(path, "it is too large".to_string()));
        }
        let text = influxdb_conf::read_text(path).map_err(Error::read(path))?;
        // Use only the message: the full error quotes the line, which may contain a secret.
        let table: toml::Table = toml::from_str(&text)
            .map_err(|error| config_error(path, error.message().trim().to_string()))?;

        let named = NamedDirectories::find(&table);
        let resolve = |directory: Option<&str>| Some(path.parent()?.join(directory?));
        Ok(Self {
            path: path.to_path_buf(),
            meta: resolve(named.meta),
            data: resolve(named.data),
            wal: resolve(named.wal),
        })
    }

    /// Reads a file whose `[meta] dir` or `[data] dir` must be one of `directories`.
    pub fn read_for(path: &Path, directories: &[PathBuf]) -> Result<Self, Error> {
        let config = Self::read(path)?;
        let resolve = |path: &PathBuf| fs::canonicalize(path).ok();
        let directories: Vec<PathBuf> = directories.iter().filter_map(resolve).collect();
        let mut configured = config.meta.iter().chain(&config.data).filter_map(resolve);
        if configured.any(|directory| directories.contains(&directory)) {
            return Ok(config);
        }
        let reason = "neither its [meta] dir nor its [data] dir is the directory to be read";
        Err(config_error(path, reason.to_string()))
    }

    /// Directories that the file does not name are looked for in `root`.
    pub fn into_source(
        self,
        root: Option<&Path>,
        options: &FindOptions,
    ) -> Result<InfluxSource, Error> {
        let choose = |configured: Option<PathBuf>, name: &str, key: &str| {
            let directory = configured.or_else(|| Some(root?.join(name)));
            directory.ok_or_else(|| config_error(&self.path, format!("it does not set {key}")))
        };
        let wal = options.wal_dir.clone().or(self.wal);
        Ok(InfluxSource::Directories(InfluxDbDirectories {
            meta: choose(self.meta, "meta", "[meta] dir")?,
            data: choose(self.data, "data", "[data] dir")?,
            wal: choose(wal, "wal", "[data] wal-dir")?,
        }))
    }
}

fn config_error(path: &Path, reason: String) -> Error {
    let path = path.to_path_buf();
    Error::Config { path, reason }
}
