//! Counts the memory that series take, for [`EngineConfig::series_bytes_max`](crate::EngineConfig::series_bytes_max).
//!
//! The count is an estimate from the live series alone. A drop therefore lowers it at once, although the keys are freed
//! only when no reader needs them. Otherwise a slow reader would make the node reject points.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use compact_str::CompactString;

/// A table that has series: its names, its columns, and the first allocation of each of its collections.
pub(crate) const TABLE_BYTES: usize = 3072;
/// A series' id in the postings of one of its tags.
pub(crate) const POSTING_BYTES: usize = 6;
/// The two allocations for the postings of a tag value that has more than one series.
pub(crate) const POSTING_LIST_BYTES: usize = 48;

/// A series without its tags: its key, the key's offset, and a slot of the hash table.
pub(crate) fn series_bytes(key: &[u8]) -> usize {
    key.len() + 16
}

/// A tag key without its values. Most of this is the first node of the tree of values.
pub(crate) fn tag_key_bytes(tag: &str) -> usize {
    tag.len() + 704
}

/// A tag value. Its entry has 40 bytes, in a tree whose nodes may be half empty.
pub(crate) fn tag_value_bytes(value: &str) -> usize {
    let is_inline = value.len() <= size_of::<CompactString>();
    80 + if is_inline { 0 } else { value.len() }
}

/// The bytes of the series of all tables in a schema.
#[derive(Debug, Clone, Default)]
pub(crate) struct SeriesBytes(Arc<AtomicUsize>);

impl SeriesBytes {
    pub fn get(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

/// The part of a [`SeriesBytes`] that belongs to one index. It leaves the total when it is dropped.
#[derive(Debug, Default)]
pub(super) struct Share {
    bytes: usize,
    total: Option<SeriesBytes>,
}

impl Share {
    pub fn new(bytes: usize, total: Option<SeriesBytes>) -> Self {
        let mut share = Self { bytes: 0, total };
        share.add(bytes);
        share
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn add(&mut self, bytes: usize) {
        self.bytes += bytes;
        if let Some(total) = &self.total {
            total.0.fetch_add(bytes, Ordering::Relaxed);
        }
    }

    pub fn subtract(&mut self, bytes: usize) {
        self.bytes -= bytes;
        if let Some(total) = &self.total {
            total.0.fetch_sub(bytes, Ordering::Relaxed);
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.subtract(self.bytes);
    }
}
