//! Error types: fatal errors that stop a read, and corruption that leaves the rest readable.

use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

/// A fatal error. Its message includes advice for the user.
#[derive(Debug, Error)]
pub enum Error {
    #[error(
        "{} contains no InfluxDB files: specify the directory that contains meta, data and wal (1.x) or influxd.bolt and engine (2.x), or one with a backup", path.display()
    )]
    NotInfluxDb { path: PathBuf },
    #[error(
        "{} contains InfluxDB {version} files, but only those of 1.x and 2.x can be read: export the points as line protocol and import that", path.display()
    )]
    UnsupportedVersion { path: PathBuf, version: u8 },
    #[error(
        "{} is missing, and InfluxDB 2.x needs both influxd.bolt and engine: if they are apart, link both into one directory and specify that", path.display()
    )]
    IncompleteV2 { path: PathBuf },
    #[error(
        "{} is not the manifest of a backup of InfluxDB 2.1 to 2.9: specify the directory of the stopped server", path.display()
    )]
    UnsupportedManifest { path: PathBuf },
    #[error("{} has more than 2 GiB: shrink a copy of it with `bbolt compact`", path.display())]
    BoltTooLarge { path: PathBuf },
    #[error(
        "cannot use {} as influxdb.conf: {reason}; specify the directory that contains meta and data, and the WAL directory if it is elsewhere", path.display()
    )]
    Config { path: PathBuf, reason: String },
    #[error("{option} was specified, but {} is {kind} and does not need one: remove the option", path.display())]
    UnusedOption {
        option: &'static str,
        path: PathBuf,
        kind: &'static str,
    },
    #[error("{} contains backups of different servers: use a separate directory for each server", path.display())]
    MixedServers { path: PathBuf },
    #[error("cannot read {}: {source}{}", path.display(), advice(source))]
    Read { path: PathBuf, source: io::Error },
    #[error(
        "{} is missing: specify influxdb.conf or the WAL directory if it is elsewhere, or restore it; without its WAL a shard lacks the latest points", path.display()
    )]
    Missing { path: PathBuf },
    #[error(
        "{} changed while it was being read: stop InfluxDB, or read a backup made with `influxd backup -portable`", path.display()
    )]
    ChangedWhileReading { path: PathBuf },
    /// The shard may be empty or lost, and the files do not tell which.
    #[error(
        "InfluxDB lists shard {id}, but it has no files at {}: either it is empty, or its files are lost or were left out of the backup (by -since, -start, -end, -shard or -skip-errors)", path.display()
    )]
    ShardMissing { id: u64, path: PathBuf },
    #[error(
        "InfluxDB lists shard {id}, but {} is missing, like all shards of that policy: if they are on a disk that is not mounted, mount it", path.display()
    )]
    ShardUnmounted { id: u64, path: PathBuf },
    #[error("{} is listed in the manifest but is missing: copy it again or make a new backup", path.display())]
    ArchiveMissing { path: PathBuf },
    #[error("{} is corrupt ({reason}): copy it again or make a new backup", path.display())]
    ArchiveCorrupt { path: PathBuf, reason: String },
    #[error("{} is a b1 or bz1 shard: InfluxDB 0.10 to 0.12 can convert it with influx_tsm", path.display())]
    OldFormat { path: PathBuf },
    #[error("{} is corrupt ({reason}): restore it from a backup", path.display())]
    MetadataCorrupt { path: PathBuf, reason: String },
    #[error(
        "cannot unpack {} into {}: {source}; the directory needs enough free space for the entire shard", archive.display(), scratch_dir.display()
    )]
    Unpack {
        archive: PathBuf,
        scratch_dir: PathBuf,
        source: io::Error,
    },
}

impl Error {
    /// Returns true for a shard that has no files, and so may also have no points.
    #[must_use]
    pub fn may_be_empty_shard(&self) -> bool {
        matches!(
            self,
            Self::ShardMissing { .. } | Self::ShardUnmounted { .. }
        )
    }

    pub(crate) fn read(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_path_buf();
        |source| Self::Read { path, source }
    }
}

fn advice(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::PermissionDenied => "; run this as the user influxdb or as root",
        _ => "",
    }
}

/// A part of a file that is unreadable or was altered. The rest of the shard can still be read.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{}", self.describe())]
pub struct Corruption {
    pub file: PathBuf,
    /// The series and the field, joined by `#!~#` as InfluxDB's own tools print them. Empty if the corruption does not
    /// concern a single key.
    pub key: String,
    /// The first byte of the corrupt part.
    pub offset: u64,
    /// The first and last timestamp of the affected values, in nanoseconds since 1970, if known.
    pub times: Option<(i64, i64)>,
    pub reason: CorruptionKind,
}

impl Corruption {
    /// Corruption of an entire file.
    pub(crate) fn for_file(file: PathBuf, reason: CorruptionKind) -> Self {
        Self {
            file,
            key: String::new(),
            offset: 0,
            times: None,
            reason,
        }
    }

    fn describe(&self) -> String {
        let file = self.file.display();
        let offset = self.offset;
        let reason = self.reason;
        let key = match self.key.as_str() {
            "" => String::new(),
            key => format!(", {key}"),
        };
        let times = match self.times {
            Some((first, last)) => format!(", times {first} to {last}"),
            None => String::new(),
        };
        format!("{file} at byte {offset}{key}{times}: {reason}")
    }
}

/// A defect in a part of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum CorruptionKind {
    #[error("checksum mismatch")]
    ChecksumMismatch,
    #[error("decompression failed")]
    DecompressionFailed,
    #[error("the data is truncated")]
    Truncated,
    #[error("the encoding is not valid for InfluxDB 1.x")]
    InvalidEncoding,
    #[error("the number of values does not match the number of timestamps")]
    CountMismatch,
    #[error("the declared size is too large")]
    TooLarge,
    #[error("the value type does not match the index")]
    TypeMismatch,
    #[error("the block has timestamps before its time range in the index")]
    TimeRangeMismatch,
    #[error("the block is outside the bounds of the file")]
    OutOfBounds,
    #[error("the index keys are out of order, so the remaining keys are skipped")]
    KeysOutOfOrder,
    #[error("the key has no series or no field name")]
    InvalidKey,
    #[error("not a TSM file")]
    NotTsm,
    #[error("the index does not match the blocks")]
    IndexMismatch,
    #[error("the tar file is invalid from this offset on")]
    InvalidTar,
    #[error("unexpected file name in an InfluxDB backup")]
    UnknownFile,
    #[error("some points are outside the shard's time range in InfluxDB's metadata")]
    OutsideShard,
    #[error(
        "InfluxDB has set this file aside, which it also does to intact ones: to include its points, rename it to end in .tsm; to continue without them, move it to a safe place"
    )]
    Quarantined,
    #[error("the data directory of the shard is missing, so only its WAL is read")]
    DataMissing,
    #[error(
        "the shard's WAL directory, which holds its latest points, is missing: specify influxdb.conf or the WAL directory"
    )]
    WalMissing,
    /// Like [`Error::ShardMissing`], this may be harmless, but the files do not show whether it is.
    #[error(
        "earlier files of the shard are not in the backup: unless all their points were deleted, the backup was made with -since or -start and needs the earlier backups in the same directory"
    )]
    BaseMissing,
    #[error(
        "a later backup may have replaced this file, so points deleted in between may reappear: use one full backup"
    )]
    MaybeCompacted,
    /// Reported once per key. Names that differ only in their invalid bytes become equal after the replacement.
    #[error(
        "the name is not valid UTF-8: each invalid byte is replaced with U+FFFD, as in InfluxDB's JSON"
    )]
    InvalidUtf8Name,
    /// Holds the number of invalid strings, including those that were later overwritten or deleted.
    #[error(
        "{0} strings are not valid UTF-8: each invalid byte is replaced with U+FFFD, as in InfluxDB's JSON"
    )]
    InvalidUtf8Strings(usize),
    #[error("reading failed ({0})")]
    ReadFailed(io::ErrorKind),
}

impl From<io::Error> for CorruptionKind {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::Truncated,
            kind => Self::ReadFailed(kind),
        }
    }
}
