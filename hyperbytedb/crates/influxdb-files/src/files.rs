//! The open files of one shard, read side by side in the order of their keys.

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;

use crate::block::Points;
use crate::fingerprint::Fingerprint;
use crate::log::{Log, LogValues};
use crate::text::text;
use crate::tsm::TsmFile;
use crate::tsm::index::{Blocks, Entry};
use crate::{Damage, FieldType, Reason};

#[derive(Debug, Default)]
pub(crate) struct Files {
    /// In the order in which they were written.
    tsm: Vec<TsmFile>,
    log: Log,
    /// The directory of the WAL.
    wal: PathBuf,
    /// Corruption that has not been reported yet.
    pub damages: VecDeque<Damage>,
    /// The fingerprint of the WAL and of the corruption that was found on opening.
    opened: Fingerprint,
    /// Reused for blocks that are decompressed.
    buffer: Vec<u8>,
}

/// The values of one key in one TSM file, or in the WAL.
#[derive(Debug)]
pub(crate) enum Origin {
    File {
        blocks: Blocks,
        /// Ranges of time, in the order of their starts.
        deleted: Vec<(i64, i64)>,
    },
    Log(LogValues),
}

impl Files {
    pub fn new(tsm: Vec<TsmFile>, log: Log, wal: PathBuf, damages: Vec<Damage>) -> Self {
        let mut opened = log.fingerprint;
        for damage in &damages {
            opened.add(damage.to_string().as_bytes());
        }
        let mut files = Self {
            opened,
            tsm,
            log,
            wal,
            damages: damages.into(),
            buffer: Vec::new(),
        };
        for number in 0..files.tsm.len() {
            files.next_key(number);
        }
        files
    }

    pub fn fingerprint(&self) -> io::Result<Fingerprint> {
        let mut fingerprint = self.opened;
        for file in &self.tsm {
            file.add_to(&mut fingerprint)?;
        }
        Ok(fingerprint)
    }

    /// The first key that was not taken.
    pub fn current(&self) -> Option<&[u8]> {
        let indexes = self.tsm.iter().filter_map(|file| file.index.current());
        let keys = indexes.chain(self.log.current()).map(|(key, _)| key);
        keys.min()
    }

    /// Takes the current key from all files that have it, in the order in which they were written. Reports `reason` for
    /// the key once.
    pub fn take(&mut self, key: &[u8], mut reason: Option<Reason>) -> Vec<(FieldType, Origin)> {
        let mut origins = Vec::new();
        for number in 0..self.tsm.len() {
            let file = &self.tsm[number];
            let Some((_, field_type)) = file.index.current().filter(|(own, _)| *own == key) else {
                continue;
            };
            let blocks = file.index.blocks(number);
            let deleted = file.tombstones.of(key);
            origins.push((field_type, Origin::File { blocks, deleted }));
            if let Some(reason) = reason.take() {
                let (path, offset) = (file.path.clone(), file.index.start());
                self.tell(path, offset, &text(key), reason);
            }
            self.next_key(number);
        }
        while let Some((_, field_type)) = self.log.current().filter(|(own, _)| *own == key) {
            origins.push((field_type, Origin::Log(self.log.take())));
            if let Some(reason) = reason.take() {
                self.tell(self.wal.clone(), 0, &text(key), reason);
            }
        }
        origins
    }

    fn next_key(&mut self, number: usize) {
        if let Err(damage) = self.tsm[number].next_key() {
            self.damages.push_back(damage);
        }
    }

    fn tell(&mut self, file: PathBuf, offset: u64, key: &str, reason: Reason) {
        self.damages.push_back(Damage {
            file,
            key: key.to_string(),
            offset,
            times: None,
            reason,
        });
    }

    /// The time of the next value, or an earlier one where it is not read yet.
    pub fn next_time(&self, origin: &Origin) -> Option<i64> {
        match origin {
            Origin::File { blocks, .. } => blocks.peek().map(|entry| entry.min),
            Origin::Log(values) => values.min(&self.log),
        }
    }

    /// Replaces `points` by the next ones that are not deleted. After corruption there are none.
    pub fn read(&mut self, origin: &mut Origin, key: &str, points: &mut Points) {
        let (blocks, deleted) = match origin {
            Origin::File { blocks, deleted } => (blocks, deleted),
            Origin::Log(values) => {
                let changed = values.read(&self.log, points);
                if changed > 0 {
                    self.tell(self.wal.clone(), 0, key, Reason::Text(changed));
                }
                return;
            }
        };
        self.read_block(blocks, deleted, key, points);
        // Blocks of one file overlap only where a fault of InfluxDB has made them.
        let mut last = points.times.last().copied();
        while blocks.peek().is_some_and(|entry| Some(entry.min) <= last) {
            if points.is_full() {
                self.skip_block(blocks, key, Some(Reason::TooMuch));
                continue;
            }
            let mut others = Points::new(points.values.field_type());
            self.read_block(blocks, deleted, key, &mut others);
            last = last.max(others.times.last().copied());
            points.append(&others, 0..others.times.len());
        }
        points.sort();
    }

    fn read_block(
        &mut self,
        blocks: &mut Blocks,
        deleted: &[(i64, i64)],
        key: &str,
        points: &mut Points,
    ) {
        points.clear();
        let Some(entry) = blocks.peek().copied() else {
            return;
        };
        let is_deleted = |(min, max): &(i64, i64)| *min <= entry.min && *max >= entry.max;
        // The times in the index have no checksum, so a block is decoded even if they say that all of it is deleted.
        let reason = match self.decode_block(blocks.file, &entry, points) {
            Ok(0) => None,
            Ok(changed) => Some(Reason::Text(changed)),
            Err(reason) => {
                points.clear();
                Some(reason)
            }
        };
        let reason =
            reason.filter(|reason| *reason == Reason::Times || !deleted.iter().any(is_deleted));
        points.delete(deleted);
        self.skip_block(blocks, key, reason);
    }

    /// Returns how many strings were not UTF-8.
    fn decode_block(
        &mut self,
        file: usize,
        entry: &Entry,
        points: &mut Points,
    ) -> Result<usize, Reason> {
        let block = self.tsm[file].block(entry)?;
        let changed = points.decode(block, &mut self.buffer)?;
        // Files are merged by what their indexes say.
        if points.times.first() < Some(&entry.min) {
            return Err(Reason::Times);
        }
        Ok(changed)
    }

    /// Skips a block and reports `reason` for it, if any.
    fn skip_block(&mut self, blocks: &mut Blocks, key: &str, reason: Option<Reason>) {
        let file = &self.tsm[blocks.file];
        if let (Some(entry), Some(reason)) = (blocks.peek(), reason) {
            self.damages.push_back(Damage {
                file: file.path.clone(),
                key: key.to_string(),
                offset: entry.offset,
                times: Some((entry.min, entry.max)),
                reason,
            });
        }
        if let Err(damage) = blocks.skip(file) {
            self.damages.push_back(damage);
        }
    }
}
