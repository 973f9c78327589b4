//! One field of one series: its values from all TSM files and the WAL, sorted by time and deduplicated.
//!
//! For duplicate timestamps the last write wins. TSM files are ordered by generation and then by sequence number, and
//! the write-ahead log is newer than all of them.

use crate::FieldType;
use crate::block::Points;
use crate::files::{Files, Origin};

/// Values are buffered up to these sizes, so that values that alternate between files are not returned one by one.
const FEW: usize = 500;
const FEW_TEXT: usize = 1 << 20;

#[derive(Debug)]
pub(crate) struct Field {
    pub name: String,
    /// The series and the name, for messages.
    key: String,
    /// A later one overwrites an earlier one.
    sources: Vec<Source>,
    /// The points up to this time were read.
    last: Option<i64>,
    /// The next points, and the first of them that was not taken.
    pub points: Points,
    pub next: usize,
}

/// The values of one file, or of the WAL.
#[derive(Debug)]
struct Source {
    origin: Origin,
    /// A decoded part, and the first point of it that was not taken.
    points: Points,
    next: usize,
}

impl Field {
    pub fn new(name: String, key: String, field_type: FieldType) -> Self {
        Self {
            name,
            key,
            sources: Vec::new(),
            last: None,
            points: Points::new(field_type),
            next: 0,
        }
    }

    pub fn field_type(&self) -> FieldType {
        self.points.values.field_type()
    }

    /// Adds a source that was written after the others.
    pub fn add(&mut self, origin: Origin) {
        self.sources.push(Source {
            origin,
            points: Points::new(self.field_type()),
            next: 0,
        });
    }

    /// The times of the points that were not taken yet.
    pub fn times(&self) -> &[i64] {
        &self.points.times[self.next..]
    }

    /// Reads the next points when all were taken. There are none at the end.
    pub fn refill(&mut self, files: &mut Files) {
        if self.next < self.points.times.len() {
            return;
        }
        self.points.clear();
        self.next = 0;
        while self.points.times.len() < FEW && self.points.values.text_size() < FEW_TEXT {
            let Some(first) = self.first_source(files) else {
                return;
            };
            if !self.sources[first].is_read() {
                if self.points.times.is_empty() {
                    // Without merging one buffer is enough, which matters for series with thousands of fields.
                    std::mem::swap(&mut self.points, &mut self.sources[first].points);
                    self.points.clear();
                }
                let source = &mut self.sources[first];
                source.next = 0;
                files.read(&mut source.origin, &self.key, &mut source.points);
                source.skip(self.last);
                continue;
            }
            let others = self.sources.iter().enumerate();
            let limit = others
                .filter(|(index, _)| *index != first)
                .filter_map(|(_, source)| source.next_time(files))
                .min();
            self.sources[first].take(limit, &mut self.points);
            self.last = self.points.times.last().copied();
            for source in &mut self.sources {
                source.skip(self.last);
            }
        }
    }

    /// The source with the earliest time. On a tie, the one that was written last.
    fn first_source(&self, files: &Files) -> Option<usize> {
        let sources = self.sources.iter().enumerate();
        let times = sources.filter_map(|(index, source)| Some((source.next_time(files)?, index)));
        let first = times.min_by_key(|(time, index)| (*time, usize::MAX - index));
        first.map(|(_, index)| index)
    }
}

impl Source {
    fn is_read(&self) -> bool {
        self.next < self.points.times.len()
    }

    /// The time of the next point. Where it is not read yet, it may be a later one.
    fn next_time(&self, files: &Files) -> Option<i64> {
        let read = self.points.times.get(self.next).copied();
        read.or_else(|| files.next_time(&self.origin))
    }

    /// Skips the points up to `last`, which a later source has overwritten.
    fn skip(&mut self, last: Option<i64>) {
        let times = &self.points.times[self.next..];
        if times.first().copied() <= last {
            self.next += times.partition_point(|time| Some(*time) <= last);
        }
    }

    /// Moves the points before `limit` to `points`, and always at least one.
    fn take(&mut self, limit: Option<i64>, points: &mut Points) {
        let times = &self.points.times[self.next..];
        let count = limit.map_or(times.len(), |limit| {
            times.partition_point(|time| *time < limit).max(1)
        });
        if points.times.is_empty() && count == self.points.times.len() {
            std::mem::swap(points, &mut self.points);
            return;
        }
        points.append(&self.points, self.next..self.next + count);
        self.next += count;
    }
}
