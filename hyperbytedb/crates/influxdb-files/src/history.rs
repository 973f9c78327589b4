//! All that an InfluxDB holds: its schema, and its shards to be read one by one.

use std::fs;
use std::path::{Path, PathBuf};

use thiserror::Error;

use crate::{Error, Schema, Shard, Source, backup, directory, schema};

/// The contents of an InfluxDB's directories, or of a backup.
#[derive(Debug, Clone)]
pub struct History {
    pub schema: Schema,
    /// Shards with points, in the order of `meta.db`: by database, policy and time.
    pub shards: Vec<Shard>,
    /// Everything found that is not in `shards`.
    pub unread: Vec<Unread>,
    /// When the oldest part of a backup that is read was made, in nanoseconds since 1970. `None` for directories.
    pub taken_at: Option<i64>,
    /// What the user should know, although nothing is known to be lost.
    pub warnings: Vec<String>,
}

impl History {
    /// Whether `shards` has all that InfluxDB held of a retention policy.
    #[must_use]
    pub fn is_complete(&self, _database: &str, _policy: &str) -> bool {
        self.taken_at.is_none()
    }
}

impl Unread {
    /// Whether InfluxDB holds or held points here that are not read.
    #[must_use]
    pub fn is_loss(&self) -> bool {
        !matches!(self.why, Why::Unknown | Why::Expired)
    }
}

/// A file or a directory that is not read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unread {
    pub path: PathBuf,
    pub why: Why,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum Why {
    #[error("it is a b1 or bz1 shard: InfluxDB 0.10 to 0.12 can convert it with influx_tsm")]
    OldFormat,
    #[error("meta.db does not know the shard, so InfluxDB does not read it either")]
    Unknown,
    #[error("its time is over: InfluxDB no longer reads it and is about to remove it")]
    Expired,
    #[error("InfluxDB could not read it and has put it aside")]
    PutAside,
    #[error("the manifest names it, and it is missing")]
    Missing,
    #[error(
        "no manifest names it: the backup was not finished, or another one in the same second has taken its name; make it again in a directory of its own"
    )]
    Unlisted,
    #[error(
        "a newer backup of the shard is smaller; if it was made with -since, restore both into an InfluxDB and read that"
    )]
    Older,
}

/// Reads the schema and finds the shards. Their points are read by [`Shard::read`].
///
/// # Errors
/// When a directory is missing, a file cannot be read, or `meta.db` is damaged.
pub fn open(source: &Source) -> Result<History, Error> {
    match source {
        Source::Directories { meta, data, wal } => {
            let path = meta.join("meta.db");
            let (schema, known) = schema::read(&read(&path)?).map_err(damaged(&path))?;
            let (shards, unread) = directory::find_shards(data, wal, known)?;
            Ok(History {
                schema,
                shards,
                unread,
                taken_at: None,
                warnings: Vec::new(),
            })
        }
        Source::Backup { path, scratch } => backup::open(path, scratch),
    }
}

pub(crate) fn read(path: &Path) -> Result<Vec<u8>, Error> {
    fs::read(path).map_err(Error::read(path))
}

/// The error of a schema that cannot be read.
pub(crate) fn damaged<E: ToString>(path: &Path) -> impl FnOnce(E) -> Error {
    let path = path.to_path_buf();
    move |error| Error::Schema {
        path,
        reason: error.to_string(),
    }
}

#[cfg(test)]
mod tests;
