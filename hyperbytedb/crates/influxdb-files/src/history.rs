//! All that an InfluxDB holds: its schema, and its shards to be read one by one.

use std::collections::HashSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use thiserror::Error;

use crate::{Error, Schema, Shard, Source, backup, directory};

/// The contents of an InfluxDB's directories, or of a backup.
#[derive(Debug, Clone)]
pub struct History {
    pub schema: Schema,
    /// All live shards, empty and unreadable ones too, in the order of `meta.db`: by database, policy and time. Of a
    /// backup, retention policies that it does not reach have none.
    pub shards: Vec<Shard>,
    /// Everything found that is not in `shards`.
    pub unread: Vec<Unread>,
    /// The time whose state a backup shows, in nanoseconds since 1970: of several backups, the oldest one that is the
    /// newest of some shard. Without `-portable` it is a modification time, which copying may have changed. `None` for
    /// directories.
    pub taken_at: Option<i64>,
    /// What the user should know, although nothing is known to be lost.
    pub warnings: Vec<String>,
    /// Databases and retention policies.
    pub(crate) incomplete: HashSet<(String, String)>,
}

impl History {
    /// Whether `shards` is known to have all that InfluxDB held of a retention policy. Since every source has all of
    /// `meta.db`, this is so for a policy that has no shards there or does not exist.
    #[must_use]
    pub fn is_complete(&self, database: &str, policy: &str) -> bool {
        let is_meta_reliable =
            |unread: &Unread| !matches!(unread.why, Why::NewerThanMeta | Why::UnknownParts);
        self.unread.iter().all(is_meta_reliable)
            && !self
                .incomplete
                .contains(&(database.to_string(), policy.to_string()))
    }
}

/// A file or a directory that is not read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unread {
    pub path: PathBuf,
    pub why: Why,
}

impl Unread {
    /// Whether points that InfluxDB would show may be here. Those that it has dropped or expired are no loss.
    #[must_use]
    pub fn is_loss(&self) -> bool {
        !matches!(self.why, Why::Unknown | Why::Expired)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum Why {
    #[error("meta.db does not know the shard, so InfluxDB does not read it either")]
    Unknown,
    #[error("its time is over: InfluxDB no longer reads it and is about to remove it")]
    Expired,
    #[error(
        "the shard is newer than meta.db, or meta.db is damaged: make the copy or the backup again"
    )]
    NewerThanMeta,
    #[error("parts of it are unknown: it is damaged, or from an InfluxDB later than 1.13")]
    UnknownParts,
    #[error(
        "no manifest names it: the backup was not finished, or another one in the same second has taken its name; make it again in a directory of its own"
    )]
    Unlisted,
    #[error("the backup was not finished: make it again in a directory of its own")]
    Unfinished,
}

/// Reads the schema and finds the shards. Their points are read by [`Shard::read`].
///
/// # Errors
/// When a directory is missing, a file cannot be read, or `meta.db` or a manifest is damaged.
pub fn open(source: &Source) -> Result<History, Error> {
    match source {
        Source::Directories { meta, data, wal } => directory::open(meta, data, wal),
        Source::Backup { path, scratch } => backup::open(path, scratch),
    }
}

/// In nanoseconds since 1970.
pub(crate) fn modified_at(metadata: &fs::Metadata) -> i64 {
    let seconds = metadata.mtime().saturating_mul(1_000_000_000);
    seconds.saturating_add(metadata.mtime_nsec())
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
