//! The data of an InfluxDB instance: its schema, and its shards, which are read one at a time.

use std::collections::HashSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use thiserror::Error;

use crate::{Error, InfluxSource, Schema, Shard, backup, directory, v2};

/// The contents of an InfluxDB's directories, or of a backup.
#[derive(Debug, Clone)]
pub struct Dataset {
    pub schema: Schema,
    /// All live shards, including empty and unreadable ones, in the order of `meta.db`: by database, policy and time.
    /// If a backup does not cover a retention policy, none of its shards are listed.
    pub shards: Vec<Shard>,
    /// The files and directories that were found but are not part of `shards`.
    pub unread: Vec<UnreadPath>,
    /// When the backup was taken, in nanoseconds since 1970; `None` for data directories. With several backups, we take
    /// the newest archive of each shard and use the earliest of their times. For a backup made without `-portable`,
    /// this is a file modification time, so copying the files may have changed it.
    pub taken_at: Option<i64>,
    /// The process ID of an InfluxDB that was found to be using the directories.
    pub running_server: Option<u32>,
    /// True if the Bolt file is locked. That shows a running InfluxDB 2.x also in another container.
    pub is_locked: bool,
    /// Warnings for the user that do not indicate a known loss.
    pub warnings: Vec<String>,
    /// Set for InfluxDB 2.x. Its databases are named by bucket ids until [`Dataset::place_buckets`] is called.
    pub installation: Option<v2::Installation>,
    /// The retention policies whose shards may be incomplete, as database and policy name.
    pub(crate) incomplete_policies: HashSet<(String, String)>,
}

impl Dataset {
    /// Whether `shards` is known to contain all data of a retention policy. Every source has a complete `meta.db`, so
    /// this is also true for a policy that has no shards or does not exist.
    #[must_use]
    pub fn is_complete(&self, database: &str, policy: &str) -> bool {
        let is_meta_reliable = |unread: &UnreadPath| {
            !matches!(
                unread.reason,
                UnreadReason::NewerThanMeta | UnreadReason::UnknownFields
            )
        };
        self.unread.iter().all(is_meta_reliable)
            && !self
                .incomplete_policies
                .contains(&(database.to_string(), policy.to_string()))
    }
}

/// A file or a directory that is not read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnreadPath {
    pub path: PathBuf,
    pub reason: UnreadReason,
}

impl UnreadPath {
    /// Whether the path may hold points that InfluxDB would return. Dropped or expired points do not count as a loss.
    #[must_use]
    pub fn is_loss(&self) -> bool {
        !matches!(
            self.reason,
            UnreadReason::NotInMeta | UnreadReason::Expired | UnreadReason::Superseded
        )
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum UnreadReason {
    #[error("the shard is not listed in the metadata, so InfluxDB does not read it either")]
    NotInMeta,
    #[error("the shard has expired: InfluxDB no longer reads it and is about to remove it")]
    Expired,
    #[error(
        "the shard is newer than the metadata, or that is corrupt: make the copy or the backup again"
    )]
    NewerThanMeta,
    #[error("it contains unknown fields: it is corrupt, or from an InfluxDB later than 1.13")]
    UnknownFields,
    #[error(
        "no manifest lists it: the backup did not finish, or another backup in the same second overwrote its manifest; repeat the backup in a separate directory"
    )]
    NotInManifest,
    #[error("the backup did not finish: repeat it in a separate directory")]
    Unfinished,
    #[error("a later backup of the shard, which appears to be a full one, replaces it")]
    Superseded,
}

/// Reads the schema and finds the shards. Their points are read by [`Shard::read`].
///
/// # Errors
/// When a directory is missing, a file cannot be read, or `meta.db` or a manifest is corrupt.
pub fn open(source: &InfluxSource) -> Result<Dataset, Error> {
    match source {
        InfluxSource::Directories(directories) => directory::open(directories),
        InfluxSource::Backup { path, scratch_dir } => backup::open(path, scratch_dir, false),
        InfluxSource::V2Directories { bolt, data, wal } => v2::open_directory(bolt, data, wal),
        InfluxSource::V2Backup { path, scratch_dir } => backup::v2::open(path, scratch_dir),
    }
}

/// Like [`open`], but where a later backup may be full or incremental and appears to be full, reads only the newest
/// archive of a shard, as InfluxDB's restore does. The older ones are listed as [`UnreadReason::Superseded`]. An
/// archive that deletes may have emptied is accepted with a warning.
///
/// # Errors
/// As for [`open`].
pub fn open_for_restore(source: &InfluxSource) -> Result<Dataset, Error> {
    match source {
        InfluxSource::Backup { path, scratch_dir } => backup::open(path, scratch_dir, true),
        _ => open(source),
    }
}

/// The modification time, in nanoseconds since 1970.
pub(crate) fn modified_at(metadata: &fs::Metadata) -> i64 {
    let seconds = metadata.mtime().saturating_mul(1_000_000_000);
    seconds.saturating_add(metadata.mtime_nsec())
}

pub(crate) fn read(path: &Path) -> Result<Vec<u8>, Error> {
    fs::read(path).map_err(Error::read(path))
}

/// Maps an error to [`Error::MetadataCorrupt`] for `path`.
pub(crate) fn metadata_corrupt<E: ToString>(path: &Path) -> impl FnOnce(E) -> Error {
    let path = path.to_path_buf();
    move |error| Error::MetadataCorrupt {
        path,
        reason: error.to_string(),
    }
}
