//! A shard: the points of one retention policy in a time range.

use std::ops::Range;
use std::path::{Path, PathBuf};

use crate::backup::ArchiveChain;
use crate::files::ShardFiles;
use crate::schema::ShardMeta;
use crate::series::SeriesReader;
use crate::{Corruption, CorruptionKind, Error, SeriesRows, SetAsideFile, directory};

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
    /// False if the shard has neither a data nor a WAL directory. For a backup, false if the shard has no archive, or
    /// if all its archives are empty and a backup option may be the reason. Reading such a shard fails with
    /// [`Error::ShardMissing`], unless it was never written to.
    pub has_files: bool,
    /// Empty unless the shard comes from [`open_as_served`](crate::open_as_served). Reading it does not report these files.
    pub set_aside_files: Vec<SetAsideFile>,
    pub(crate) location: ShardLocation,
    /// Its path in an archive, which does not follow a change of `database` and `policy`.
    directory: PathBuf,
}

/// Where the files of a shard are.
#[derive(Debug, Clone)]
pub(crate) enum ShardLocation {
    Directories {
        data: PathBuf,
        wal: PathBuf,
    },
    Archives(ArchiveChain),
    NeverWritten,
    /// Holds the path where the files were expected.
    Missing(PathBuf),
    /// It has no files, so InfluxDB serves no points from it, whether or not it ever had any.
    AssumedEmpty,
    /// Like `Missing`, in a policy of which so much is missing that its disk may be elsewhere.
    Unmounted(PathBuf),
}

impl Shard {
    pub(crate) fn new(meta: &ShardMeta, bytes: u64, location: ShardLocation) -> Self {
        Self {
            database: meta.database.clone(),
            policy: meta.policy.clone(),
            id: meta.id,
            start: meta.start,
            end: meta.end,
            bytes,
            has_files: !matches!(
                location,
                ShardLocation::NeverWritten | ShardLocation::Missing(_)
            ),
            set_aside_files: Vec::new(),
            location,
            directory: meta.directory(),
        }
    }

    /// Opens the files of the shard and reads all of its points: series by series in the order of their keys, each
    /// value once. For duplicate timestamps the last write wins. InfluxDB itself sometimes returns an older value while
    /// overlapping files are waiting for a compaction.
    ///
    /// The reader holds in memory one block per field of the current series from each file that has the field. It also
    /// holds the tombstones and the whole WAL, which takes 24 bytes per value plus its strings and keys. A shard of a
    /// backup is unpacked into anonymous files, which are removed when the iterator is dropped or the process exits.
    ///
    /// # Errors
    /// When files are missing or cannot be opened or unpacked, when a compressed archive is corrupt, or when a running
    /// InfluxDB changes files meanwhile. Corruption that leaves the rest readable is yielded by the iterator instead.
    pub fn read(&self) -> Result<ShardBatches, Error> {
        let (mut files, path) = match &self.location {
            ShardLocation::Directories { data, wal } => {
                (directory::open_shard(data, wal)?, data.as_path())
            }
            ShardLocation::Archives(chain) => (chain.unpack(&self.directory)?, chain.path()),
            _ => {
                self.check_is_not_missing()?;
                (ShardFiles::default(), Path::new(""))
            }
        };

        files
            .corruptions
            .retain(|corruption| self.reports(corruption));
        Ok(ShardBatches::new(files, path, Some(self.start..self.end)))
    }

    /// What [`Shard::read`] would report about missing directories. It opens no file, so InfluxDB may be running.
    ///
    /// # Errors
    /// When nothing of the shard can be read.
    pub fn find_missing_files(&self) -> Result<Vec<Corruption>, Error> {
        let ShardLocation::Directories { data, wal } = &self.location else {
            return self.check_is_not_missing().map(|()| Vec::new());
        };

        let mut gaps = directory::list_gaps(data, wal)?;
        gaps.retain(|gap| self.reports(gap));
        Ok(gaps)
    }

    /// Returns true if [`open_as_served`](crate::open_as_served) has taken the shard for empty, although its files may
    /// have been lost.
    #[must_use]
    pub fn is_assumed_empty(&self) -> bool {
        matches!(self.location, ShardLocation::AssumedEmpty)
    }

    fn check_is_not_missing(&self) -> Result<(), Error> {
        let id = self.id;
        match &self.location {
            ShardLocation::Missing(path) => Err(Error::ShardMissing {
                id,
                path: path.clone(),
            }),
            ShardLocation::Unmounted(path) => Err(Error::ShardUnmounted {
                id,
                path: path.clone(),
            }),
            _ => Ok(()),
        }
    }

    fn reports(&self, corruption: &Corruption) -> bool {
        self.set_aside_files
            .iter()
            .all(|file| file.path != corruption.file)
    }
}

/// The points of a shard in batches of bounded size. A long series comes in several batches, sorted by time. A series
/// may appear twice, because keys that differ only in redundant escapes or invalid UTF-8 decode to the same name.
#[derive(Debug)]
pub struct ShardBatches {
    files: ShardFiles,
    series: Option<SeriesReader>,
    /// The path to show in messages.
    path: PathBuf,
    /// The time range of the shard. `None` once a point outside it has been reported.
    time_range: Option<Range<i64>>,
}

impl ShardBatches {
    pub(crate) fn new(files: ShardFiles, path: &Path, time_range: Option<Range<i64>>) -> Self {
        Self {
            files,
            series: None,
            path: path.to_path_buf(),
            time_range,
        }
    }

    /// Reports points outside the shard's time range. The range could be corrupt, since `meta.db` has no checksum, and
    /// replacing a shard at the destination relies on it.
    fn check_times(&mut self, rows: &SeriesRows) {
        let Some(first) = rows.times.first() else {
            return;
        };
        let Some(last) = rows.times.last() else {
            return;
        };
        let is_outside = |range: &mut Range<i64>| !range.contains(first) || !range.contains(last);
        if self.time_range.take_if(is_outside).is_some() {
            self.files.corruptions.push_back(Corruption {
                times: Some((*first, *last)),
                ..Corruption::for_file(self.path.clone(), CorruptionKind::OutsideShard)
            });
        }
    }
}

impl Iterator for ShardBatches {
    type Item = Result<SeriesRows, Corruption>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(corruption) = self.files.corruptions.pop_front() {
                return Some(Err(corruption));
            }
            let Some(series) = &mut self.series else {
                self.series = SeriesReader::take(&mut self.files);
                if self.series.is_none() && self.files.corruptions.is_empty() {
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
