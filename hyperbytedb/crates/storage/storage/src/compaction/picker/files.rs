//! What the picker knows about a table's files.

use points::TimeSpan;

use crate::clock::Version;
use crate::config::TINY_BYTES;
use crate::files::{FileHandle, TimeSlot};

/// The properties of a file that the picker needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FileInfo {
    pub id: u64,
    pub rows: u64,
    pub bytes: u64,
    pub series: u64,
    pub min_time: i64,
    pub max_time: i64,
    pub min_version: Version,
    pub max_version: Version,
    pub has_versions: bool,
    /// When its latest row arrived, in milliseconds since 1970.
    pub arrived_ms: u64,
    /// The file cannot be read, so it stays as it is.
    pub is_corrupt: bool,
}

impl FileInfo {
    pub fn new(file: &FileHandle, is_corrupt: bool) -> Self {
        Self {
            id: file.id,
            rows: file.rows,
            bytes: file.bytes,
            series: file.series,
            min_time: file.min_time,
            max_time: file.max_time,
            min_version: file.min_version,
            max_version: file.max_version,
            has_versions: file.has_versions,
            arrived_ms: file.arrived_ms(),
            is_corrupt,
        }
    }

    pub(super) fn sort_key(&self) -> (Version, u64) {
        (self.max_version, self.id)
    }

    /// Files of one class differ in their rows by less than a factor of four.
    pub(super) fn size_class(&self) -> u32 {
        self.rows.max(1).ilog(4)
    }

    pub(super) fn is_tiny(&self) -> bool {
        self.bytes < TINY_BYTES as u64
    }

    pub(super) fn time_span(&self) -> TimeSpan {
        TimeSpan::new(self.min_time, self.max_time)
    }

    pub(super) fn overlaps(&self, span: TimeSpan) -> bool {
        self.time_span().overlaps(span)
    }
}

/// A slot with its files sorted by version. A corrupt file forms a group of its own, which separates the files
/// before and after it.
pub(super) struct SlotFiles {
    pub slot: TimeSlot,
    pub files: Vec<FileInfo>,
}

pub(super) fn total_bytes(files: &[FileInfo]) -> u64 {
    files.iter().map(|file| file.bytes).sum()
}

pub(super) fn total_rows(files: &[FileInfo]) -> u64 {
    files.iter().map(|file| file.rows).sum()
}

/// Returns the time range that covers all of `files`.
pub(super) fn time_span(files: &[FileInfo]) -> TimeSpan {
    let from = files.iter().map(|file| file.min_time).min();
    let to = files.iter().map(|file| file.max_time).max();
    TimeSpan::new(from.unwrap_or(i64::MAX), to.unwrap_or(i64::MIN))
}

impl SlotFiles {
    pub(super) fn bytes(&self) -> u64 {
        total_bytes(&self.files)
    }

    pub(super) fn rows(&self) -> u64 {
        total_rows(&self.files)
    }

    /// The files in time order, grouped by overlap.
    pub(super) fn overlap_groups(&self) -> Vec<Vec<FileInfo>> {
        let mut by_time = self.files.clone();
        by_time.sort_unstable_by_key(|file| (file.time_span(), file.id));
        let mut overlap_groups: Vec<Vec<FileInfo>> = Vec::new();
        let mut max_time = i64::MIN;
        for file in by_time {
            match overlap_groups.last_mut() {
                Some(last) if file.min_time <= max_time => last.push(file),
                _ => overlap_groups.push(vec![file]),
            }
            max_time = max_time.max(file.max_time);
        }
        overlap_groups
    }
}
