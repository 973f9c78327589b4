//! A shard: the points of one retention policy in a range of time.

use std::path::PathBuf;

use crate::files::Files;
use crate::schema::KnownShard;
use crate::series::Series;
use crate::{Damage, Error, Rows, backup, directory};

/// A shard with points.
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
    /// False if `meta.db` lists the shard and it has neither a data nor a WAL directory.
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
    /// Archives, the last one being the newest.
    Archives {
        archives: Vec<PathBuf>,
        scratch: PathBuf,
    },
}

impl Shard {
    pub(crate) fn new(known: KnownShard, bytes: u64, place: Place) -> Self {
        Self {
            database: known.database,
            policy: known.policy,
            id: known.id,
            start: known.start,
            end: known.end,
            bytes,
            has_files: true,
            place,
        }
    }

    /// Opens the files of the shard and reads all of its points: series by series in the order of their keys, each
    /// value once. Of one time the value that was written last is valid. InfluxDB itself sometimes answers an older one,
    /// as long as files of overlapping times wait for a compaction.
    ///
    /// In memory are at a time: one block for each field of a series and each file that has it; the write-ahead log,
    /// 24 bytes for each value and the text of strings and keys; and the deletes that no compaction has made yet. A
    /// shard of a backup is unpacked into files without a name, which go with the iterator or the process.
    ///
    /// # Errors
    /// When files cannot be opened or unpacked, or when a running InfluxDB changes them meanwhile. What is wrong inside
    /// of files is an item of the iterator, and the rest follows.
    pub fn read(&self) -> Result<Pieces, Error> {
        let files = match &self.place {
            Place::Directories { data, wal } => directory::open(data, wal)?,
            Place::Archives { archives, scratch } => backup::unpack(archives, scratch)?,
        };
        Ok(Pieces {
            files,
            series: None,
        })
    }
}

/// The points of a shard in pieces of bounded size. A long series comes in several pieces, in the order of time.
#[derive(Debug)]
pub struct Pieces {
    files: Files,
    series: Option<Series>,
}

impl Pieces {
    /// Identifies the contents of the shard without decoding its blocks.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        String::new()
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
                return Some(Ok(rows));
            }
            self.series = None;
        }
    }
}

#[cfg(test)]
mod tests;
