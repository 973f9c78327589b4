//! One field of one series: its values from all TSM files and the WAL, sorted by time and deduplicated.
//!
//! For duplicate timestamps the last write wins. TSM files are ordered by generation and then by sequence number, and
//! the write-ahead log is newer than all of them.

use crate::FieldType;
use crate::block::FieldPoints;
use crate::files::{ShardFiles, ValueOrigin};

/// The buffer is filled up to these limits. Without it, values that alternate between files would be returned one at a
/// time.
const BUFFER_VALUES: usize = 500;
const BUFFER_STRING_BYTES: usize = 1 << 20;

#[derive(Debug)]
pub(crate) struct FieldCursor {
    pub name: String,
    /// The series and field name, for messages.
    key: String,
    /// Sorted oldest first; a later source overwrites an earlier one.
    sources: Vec<SourceCursor>,
    /// The timestamp of the last point read.
    last_time: Option<i64>,
    /// The buffered points, and the index of the first unconsumed one.
    pub points: FieldPoints,
    pub position: usize,
}

/// The values of one file, or of the WAL.
#[derive(Debug)]
struct SourceCursor {
    origin: ValueOrigin,
    /// The decoded points, and the index of the first unconsumed one.
    points: FieldPoints,
    position: usize,
}

impl FieldCursor {
    pub fn new(name: String, key: String, field_type: FieldType) -> Self {
        Self {
            name,
            key,
            sources: Vec::new(),
            last_time: None,
            points: FieldPoints::new(field_type),
            position: 0,
        }
    }

    pub fn field_type(&self) -> FieldType {
        self.points.values.field_type()
    }

    /// Adds a source that was written after the others.
    pub fn add(&mut self, origin: ValueOrigin) {
        self.sources.push(SourceCursor {
            origin,
            points: FieldPoints::new(self.field_type()),
            position: 0,
        });
    }

    /// The timestamps of the buffered points that have not been consumed.
    pub fn times(&self) -> &[i64] {
        &self.points.times[self.position..]
    }

    /// Refills the buffer once all its points are consumed. It stays empty at the end of the field.
    pub fn refill(&mut self, files: &mut ShardFiles) {
        if self.position < self.points.times.len() {
            return;
        }
        self.points.clear();
        self.position = 0;
        while self.points.times.len() < BUFFER_VALUES
            && self.points.values.string_bytes() < BUFFER_STRING_BYTES
        {
            let Some(earliest) = self.earliest_source(files) else {
                return;
            };
            if !self.sources[earliest].has_buffered_points() {
                if self.points.times.is_empty() {
                    // Hand our empty buffer to the source. If nothing needs merging, the field then uses only one
                    // buffer, which matters when there are thousands of fields.
                    std::mem::swap(&mut self.points, &mut self.sources[earliest].points);
                    self.points.clear();
                }
                let source = &mut self.sources[earliest];
                source.position = 0;
                files.read(&mut source.origin, &self.key, &mut source.points);
                source.skip_through(self.last_time);
                continue;
            }
            let others = self.sources.iter().enumerate();
            let limit = others
                .filter(|(index, _)| *index != earliest)
                .filter_map(|(_, source)| source.next_time(files))
                .min();
            self.sources[earliest].take(limit, &mut self.points);
            self.last_time = self.points.times.last().copied();
            for source in &mut self.sources {
                source.skip_through(self.last_time);
            }
        }
    }

    /// The source with the earliest time. On a tie, the one that was written last.
    fn earliest_source(&self, files: &ShardFiles) -> Option<usize> {
        let sources = self.sources.iter().enumerate();
        let times = sources.filter_map(|(index, source)| Some((source.next_time(files)?, index)));
        let earliest = times.min_by_key(|(time, index)| (*time, usize::MAX - index));
        earliest.map(|(_, index)| index)
    }
}

impl SourceCursor {
    fn has_buffered_points(&self) -> bool {
        self.position < self.points.times.len()
    }

    /// The time of the next point, or a lower bound if its block has not been read yet.
    fn next_time(&self, files: &ShardFiles) -> Option<i64> {
        let buffered_time = self.points.times.get(self.position).copied();
        buffered_time.or_else(|| files.next_time(&self.origin))
    }

    /// Skips the points up to and including `last_time`, which a later source has overwritten.
    fn skip_through(&mut self, last_time: Option<i64>) {
        let times = &self.points.times[self.position..];
        if times.first().copied() <= last_time {
            self.position += times.partition_point(|time| Some(*time) <= last_time);
        }
    }

    /// Moves the points before `limit` to `points`. At least one point is always moved.
    fn take(&mut self, limit: Option<i64>, points: &mut FieldPoints) {
        let times = &self.points.times[self.position..];
        let count = limit.map_or(times.len(), |limit| {
            times.partition_point(|time| *time < limit).max(1)
        });
        if points.times.is_empty() && count == self.points.times.len() {
            std::mem::swap(points, &mut self.points);
            return;
        }
        points.append(&self.points, self.position..self.position + count);
        self.position += count;
    }
}
