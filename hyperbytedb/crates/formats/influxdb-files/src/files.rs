//! The open files of one shard, merged in key order.

use std::collections::VecDeque;
use std::path::PathBuf;

use points::utf8::lossy_utf8;

use crate::block::FieldPoints;
use crate::tsm::TsmFile;
use crate::tsm::index::{BlockCursor, IndexEntry};
use crate::wal::{ShardWal, WalCursor};
use crate::{Corruption, CorruptionKind, FieldType};

#[derive(Debug, Default)]
pub(crate) struct ShardFiles {
    /// In the order in which they were written.
    tsm: Vec<TsmFile>,
    wal: ShardWal,
    /// The directory of the WAL.
    wal_dir: PathBuf,
    /// Corruption that has not been reported yet.
    pub corruptions: VecDeque<Corruption>,
    /// Reused for blocks that are decompressed.
    buffer: Vec<u8>,
}

/// The values of one key in one TSM file, or in the WAL.
#[derive(Debug)]
pub(crate) enum ValueOrigin {
    File {
        blocks: BlockCursor,
        /// Deleted time ranges, sorted by start.
        deleted: Vec<(i64, i64)>,
    },
    Wal(WalCursor),
}

impl ShardFiles {
    pub fn new(
        tsm: Vec<TsmFile>,
        wal: ShardWal,
        wal_dir: PathBuf,
        corruptions: Vec<Corruption>,
    ) -> Self {
        let mut files = Self {
            tsm,
            wal,
            wal_dir,
            corruptions: corruptions.into(),
            buffer: Vec::new(),
        };
        for file_index in 0..files.tsm.len() {
            files.next_key(file_index);
        }
        files
    }

    /// The smallest key that has not been consumed.
    pub fn current_key(&self) -> Option<&[u8]> {
        let indexes = self.tsm.iter().filter_map(|file| file.index.current());
        let keys = indexes.chain(self.wal.current()).map(|(key, _)| key);
        keys.min()
    }

    /// Consumes `key` in all files that have it, and returns the origins of its values, oldest first. If `reason` is
    /// set, it is reported once as corruption of this key.
    pub fn take(
        &mut self,
        key: &[u8],
        mut reason: Option<CorruptionKind>,
    ) -> Vec<(FieldType, ValueOrigin)> {
        let mut origins = Vec::new();
        for file_index in 0..self.tsm.len() {
            let file = &self.tsm[file_index];
            let Some((_, field_type)) = file
                .index
                .current()
                .filter(|(current_key, _)| *current_key == key)
            else {
                continue;
            };
            let blocks = file.index.blocks(file_index);
            let deleted = file.tombstones.ranges_for(key);
            origins.push((field_type, ValueOrigin::File { blocks, deleted }));
            if let Some(reason) = reason.take() {
                let path = file.path.clone();
                let offset = file.index.start();
                self.report_corruption(path, offset, &lossy_utf8(key), reason);
            }
            self.next_key(file_index);
        }
        while let Some((_, field_type)) = self
            .wal
            .current()
            .filter(|(current_key, _)| *current_key == key)
        {
            origins.push((field_type, ValueOrigin::Wal(self.wal.take())));
            if let Some(reason) = reason.take() {
                self.report_corruption(self.wal_dir.clone(), 0, &lossy_utf8(key), reason);
            }
        }
        origins
    }

    fn next_key(&mut self, file_index: usize) {
        if let Err(corruption) = self.tsm[file_index].next_key() {
            self.corruptions.push_back(corruption);
        }
    }

    fn report_corruption(&mut self, file: PathBuf, offset: u64, key: &str, reason: CorruptionKind) {
        self.corruptions.push_back(Corruption {
            file,
            key: key.to_string(),
            offset,
            times: None,
            reason,
        });
    }

    /// The time of the next value, or a lower bound if its block has not been read yet.
    pub fn next_time(&self, origin: &ValueOrigin) -> Option<i64> {
        match origin {
            ValueOrigin::File { blocks, .. } => blocks.peek().map(|entry| entry.min_time),
            ValueOrigin::Wal(cursor) => cursor.next_time(&self.wal),
        }
    }

    /// Replaces `points` with the next points that are not deleted. A corrupt block yields none.
    pub fn read(&mut self, origin: &mut ValueOrigin, key: &str, points: &mut FieldPoints) {
        let (blocks, deleted) = match origin {
            ValueOrigin::File { blocks, deleted } => (blocks, deleted),
            ValueOrigin::Wal(cursor) => {
                let invalid_count = cursor.read(&self.wal, points);
                if invalid_count > 0 {
                    self.report_corruption(
                        self.wal_dir.clone(),
                        0,
                        key,
                        CorruptionKind::InvalidUtf8Strings(invalid_count),
                    );
                }
                return;
            }
        };
        self.read_block(blocks, deleted, key, points);
        // Blocks within one file overlap only as a result of an InfluxDB bug.
        let mut last_time = points.times.last().copied();
        while blocks
            .peek()
            .is_some_and(|entry| Some(entry.min_time) <= last_time)
        {
            if points.is_full() {
                self.skip_block(blocks, key, Some(CorruptionKind::TooLarge));
                continue;
            }
            let mut overlapping = FieldPoints::new(points.values.field_type());
            self.read_block(blocks, deleted, key, &mut overlapping);
            last_time = last_time.max(overlapping.times.last().copied());
            points.append(&overlapping, 0..overlapping.times.len());
        }
        points.sort();
    }

    fn read_block(
        &mut self,
        blocks: &mut BlockCursor,
        deleted: &[(i64, i64)],
        key: &str,
        points: &mut FieldPoints,
    ) {
        points.clear();
        let Some(entry) = blocks.peek().copied() else {
            return;
        };
        let is_deleted = |(min, max): &(i64, i64)| *min <= entry.min_time && *max >= entry.max_time;
        // The times in the index have no checksum, so a block is decoded even if it appears to be fully deleted.
        let reason = match self.decode_block(blocks.file_index, &entry, points) {
            Ok(0) => None,
            Ok(invalid_count) => Some(CorruptionKind::InvalidUtf8Strings(invalid_count)),
            Err(reason) => {
                points.clear();
                Some(reason)
            }
        };
        let reason = reason.filter(|reason| {
            *reason == CorruptionKind::TimeRangeMismatch || !deleted.iter().any(is_deleted)
        });
        points.delete(deleted);
        self.skip_block(blocks, key, reason);
    }

    /// Returns the number of invalid UTF-8 strings.
    fn decode_block(
        &mut self,
        file_index: usize,
        entry: &IndexEntry,
        points: &mut FieldPoints,
    ) -> Result<usize, CorruptionKind> {
        let block = self.tsm[file_index].read_block(entry)?;
        let invalid_count = points.decode(block, &mut self.buffer)?;
        // The merge relies on the times in the index, so they must be correct.
        if points.times.first() < Some(&entry.min_time) {
            return Err(CorruptionKind::TimeRangeMismatch);
        }
        Ok(invalid_count)
    }

    /// Skips a block and reports `reason` for it, if any.
    fn skip_block(&mut self, blocks: &mut BlockCursor, key: &str, reason: Option<CorruptionKind>) {
        let file = &self.tsm[blocks.file_index];
        if let (Some(entry), Some(reason)) = (blocks.peek(), reason) {
            self.corruptions.push_back(Corruption {
                file: file.path.clone(),
                key: key.to_string(),
                offset: entry.offset,
                times: Some((entry.min_time, entry.max_time)),
                reason,
            });
        }
        if let Err(corruption) = blocks.skip(file) {
            self.corruptions.push_back(corruption);
        }
    }
}
