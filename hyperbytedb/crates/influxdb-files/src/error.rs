//! Problems with files: errors that end the reading, and damage that leaves the rest readable.

use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

/// An error after which nothing can be read, with advice.
#[derive(Debug, Error)]
pub enum Error {
    #[error(
        "{} holds no files of an InfluxDB 1.x: name the directory with meta, data and wal in it, or one that `influxd backup` has written", path.display()
    )]
    NotInfluxDb { path: PathBuf },
    #[error(
        "{} holds files of InfluxDB {version}, and only those of InfluxDB 1.x can be read: export the points as line protocol and import that", path.display()
    )]
    LaterVersion { path: PathBuf, version: u8 },
    #[error(
        "cannot use {} as influxdb.conf: {reason}; name the directory with meta and data in it, and the WAL directory if it is elsewhere", path.display()
    )]
    Config { path: PathBuf, reason: String },
    #[error("{option} was named, but {} is {kind} and needs none: leave the option out", path.display())]
    UnusedOption {
        option: &'static str,
        path: PathBuf,
        kind: &'static str,
    },
    #[error("{} holds backups of different servers: give each server a directory of its own", path.display())]
    MixedServers { path: PathBuf },
    #[error("cannot read {}: {source}{}", path.display(), advice(source))]
    Read { path: PathBuf, source: io::Error },
    #[error(
        "{} is missing: name the influxdb.conf or the WAL directory if it is elsewhere, or restore it; without its WAL a shard lacks the latest points", path.display()
    )]
    Missing { path: PathBuf },
    #[error(
        "{} has changed while it was read: stop InfluxDB, or read what `influxd backup -portable` writes", path.display()
    )]
    Changing { path: PathBuf },
    /// The shard may be empty or lost, and the files do not tell which.
    #[error(
        "InfluxDB lists shard {id}, but there are no files of it at {}: either it is empty, or its files are lost or were left out of the backup (by -since, -start, -end, -shard or -skip-errors)", path.display()
    )]
    ShardMissing { id: u64, path: PathBuf },
    #[error("{} is in the manifest, but missing: copy it again or make a new backup", path.display())]
    ArchiveMissing { path: PathBuf },
    #[error("{} is damaged ({reason}): copy it again or make a new backup", path.display())]
    ArchiveDamaged { path: PathBuf, reason: String },
    #[error("{} is a b1 or bz1 shard: InfluxDB 0.10 to 0.12 can convert it with influx_tsm", path.display())]
    OldFormat { path: PathBuf },
    #[error("{} is damaged ({reason}): put a copy from a backup in its place", path.display())]
    Schema { path: PathBuf, reason: String },
    #[error(
        "cannot unpack {} into {}: {source}; there must be room for all of the shard", archive.display(), scratch.display()
    )]
    Unpack {
        archive: PathBuf,
        scratch: PathBuf,
        source: io::Error,
    },
}

impl Error {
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

/// A part of a file that cannot be read, or not as it was written. The rest of the shard can.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{}", self.describe())]
pub struct Damage {
    pub file: PathBuf,
    /// The series and the field as InfluxDB's own tools print them, joined by `#!~#`. Empty when the damage is
    /// not about one of them.
    pub key: String,
    /// The first byte of the damaged part.
    pub offset: u64,
    /// The first and the last time of the values concerned, in nanoseconds since 1970, where the file says so.
    pub times: Option<(i64, i64)>,
    pub reason: Reason,
}

impl Damage {
    /// Damage of a file as a whole.
    pub(crate) fn of_file(file: PathBuf, reason: Reason) -> Self {
        Self {
            file,
            key: String::new(),
            offset: 0,
            times: None,
            reason,
        }
    }

    fn describe(&self) -> String {
        let (file, offset, reason) = (self.file.display(), self.offset, self.reason);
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
pub enum Reason {
    #[error("the checksum is wrong")]
    Checksum,
    #[error("it cannot be decompressed")]
    Compression,
    #[error("it ends too early")]
    Short,
    #[error("it is encoded as no InfluxDB 1.x does it")]
    Encoding,
    #[error("it has not as many values as times")]
    Count,
    #[error("it claims more than it can hold")]
    TooMuch,
    #[error("it holds values of another type than the index says")]
    Type,
    #[error("it holds times before those that the index says")]
    Times,
    #[error("it lies outside of the file")]
    Place,
    #[error("its keys are not in order, so the keys after this one are left out")]
    Order,
    #[error("its key lacks the series or the field")]
    Key,
    #[error("it is no TSM file")]
    NotTsm,
    #[error("its index does not match its blocks")]
    Index,
    #[error("it is not a valid tar file from here on")]
    Tar,
    #[error("InfluxDB puts no file with such a name into a backup")]
    UnknownFile,
    #[error("it has points outside of the times that meta.db gives the shard")]
    OutsideShard,
    #[error(
        "InfluxDB could not read it and has renamed it: restore it from a backup, or remove it to go on without its points"
    )]
    Quarantined,
    #[error("the data directory of the shard is missing, so only its WAL is read")]
    DataMissing,
    #[error(
        "the WAL directory of the shard is missing, and the latest points with it: name the influxdb.conf or the WAL directory"
    )]
    WalMissing,
    /// Like [`Error::ShardMissing`], this may be harmless, and the files do not tell.
    #[error(
        "earlier files of the shard are not in the backup: unless all their points were deleted, it was made with -since or -start and needs the earlier backups in the same directory"
    )]
    BaseMissing,
    #[error(
        "a later backup may have replaced this file, so points deleted in between may come back: use one full backup"
    )]
    MaybeCompacted,
    /// Each key is told once. Names that differ in such bytes alone become the same one.
    #[error("its name is not UTF-8: U+FFFD stands for each wrong byte, as in InfluxDB's JSON")]
    Name,
    /// How many strings. Those that were overwritten or deleted later are among them.
    #[error(
        "{0} of its strings are not UTF-8: U+FFFD stands for each wrong byte, as in InfluxDB's JSON"
    )]
    Text(usize),
    #[error("reading failed ({0})")]
    Read(io::ErrorKind),
}

impl From<io::Error> for Reason {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::Short,
            kind => Self::Read(kind),
        }
    }
}
