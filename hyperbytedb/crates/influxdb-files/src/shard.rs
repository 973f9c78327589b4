//! A shard: the points of one retention policy in a range of time.

use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::path::{Path, PathBuf};

use crate::backup::Chain;
use crate::files::Files;
use crate::schema::{KnownShard, shard_directory};
use crate::series::Series;
use crate::{Damage, Error, Reason, Rows, directory};

/// A shard that InfluxDB lists. It may be empty.
#[derive(Debug, Clone)]
pub struct Shard {
    pub database: String,
    pub policy: String,
    pub id: u64,
    /// Points are at `start` or later and before `end`, in nanoseconds since 1970.
    pub start: i64,
    pub end: i64,
    /// The size of the files, as they are in a data directory or in a backup.
    pub bytes: u64,
    /// False if the shard has neither a data nor a WAL directory; in a backup, if it has no archive, or only empty ones
    /// that an option of the backup may have caused. Unless it was never written to, reading it fails with
    /// [`Error::ShardMissing`].
    pub has_files: bool,
    pub(crate) place: Place,
}

/// Where the files of a shard are.
#[derive(Debug, Clone)]
pub(crate) enum Place {
    Directories {
        data: PathBuf,
        wal: PathBuf,
    },
    Archives(Chain),
    NeverWritten,
    /// With the path at which its files should be.
    Missing(PathBuf),
}

impl Shard {
    pub(crate) fn new(known: &KnownShard, bytes: u64, place: Place) -> Self {
        Self {
            database: known.database.clone(),
            policy: known.policy.clone(),
            id: known.id,
            start: known.start,
            end: known.end,
            bytes,
            has_files: !matches!(place, Place::NeverWritten | Place::Missing(_)),
            place,
        }
    }

    /// Opens the files of the shard and reads all of its points: series by series in the order of their keys, each
    /// value once. For duplicate timestamps the last write wins. InfluxDB itself sometimes returns an older value while
    /// overlapping files are waiting for a compaction.
    ///
    /// Memory use: one block per field of a series and per file that has it; the WAL, at 24 bytes per value plus its
    /// strings and keys; and the tombstones. A shard of a backup is unpacked into anonymous files, which are removed
    /// when the iterator is dropped or the process exits.
    ///
    /// # Errors
    /// When files are missing or cannot be opened or unpacked, when a compressed archive is corrupt, or when a running
    /// InfluxDB changes files meanwhile. Where the rest can be read, corruption is an item of the iterator instead.
    pub fn read(&self) -> Result<Pieces, Error> {
        let (files, path) = match &self.place {
            Place::Directories { data, wal } => (directory::open_shard(data, wal)?, data.as_path()),
            Place::Archives(chain) => {
                let directory = shard_directory(&self.database, &self.policy, self.id);
                (chain.unpack(&directory)?, chain.path())
            }
            Place::NeverWritten => (Files::default(), Path::new("")),
            Place::Missing(path) => {
                let (id, path) = (self.id, path.clone());
                return Err(Error::ShardMissing { id, path });
            }
        };
        Ok(Pieces {
            files,
            series: None,
            path: path.to_path_buf(),
            times: Some(self.start..self.end),
        })
    }
}

/// The points of a shard in batches of bounded size. A long series comes in several batches, sorted by time. Keys
/// that differ only in needless escapes or in invalid UTF-8 have the same name, so a series may come twice.
#[derive(Debug)]
pub struct Pieces {
    files: Files,
    series: Option<Series>,
    /// For messages.
    path: PathBuf,
    /// The times of the shard. `None` once a point outside of them has been reported.
    times: Option<Range<i64>>,
}

impl Pieces {
    /// Identifies the contents of the shard without decoding it. It is the same for a data directory and a backup of it,
    /// until the shard is written to or compacted. If a file cannot be read, it equals no other.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        match self.files.fingerprint() {
            Ok(fingerprint) => fingerprint.to_hex(),
            Err(_) => format!("unreadable-{:016x}", RandomState::new().hash_one(())),
        }
    }

    /// `meta.db` has no checksum, and whoever replaces a shard relies on its times.
    fn check_times(&mut self, rows: &Rows) {
        let (Some(first), Some(last)) = (rows.times.first(), rows.times.last()) else {
            return;
        };
        let is_outside = |times: &mut Range<i64>| !times.contains(first) || !times.contains(last);
        if self.times.take_if(is_outside).is_some() {
            self.files.damages.push_back(Damage {
                times: Some((*first, *last)),
                ..Damage::of_file(self.path.clone(), Reason::OutsideShard)
            });
        }
    }
}

impl Iterator for Pieces {
    type Item = Result<Rows, Damage>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(damage) = self.files.damages.pop_front() {
                return Some(Err(damage));
            }
            let Some(series) = &mut self.series else {
                self.series = Series::take(&mut self.files);
                if self.series.is_none() && self.files.damages.is_empty() {
                    return None;
                }
                continue;
            };
            if let Some(rows) = series.next(&mut self.files) {
                self.check_times(&rows);
                return Some(Ok(rows));
            }
            self.series = None;
        }
    }
}

#[cfg(test)]
mod tests;
