//! Caches whether sources that overlap in time have a point in common. Sources never change, so a result holds as
//! long as they exist.

use std::collections::VecDeque;

use parking_lot::Mutex;
use points::TimeSpan;

/// The number of results cached per table: enough for a few read views.
const MAX_ENTRIES: usize = 64;

/// Identifies a file or a run. Ids are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SourceId {
    File(u64),
    Run(u64),
}

/// A time range (both ends included) with all sources that have rows in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overlap {
    pub time: TimeSpan,
    /// Sorted.
    pub sources: Vec<SourceId>,
}

impl Overlap {
    fn contains(&self, other: &Overlap) -> bool {
        let mut sources = other.sources.iter();
        self.time.covers(other.time) && sources.all(|id| self.sources.binary_search(id).is_ok())
    }
}

/// The overlaps that were examined, the most recently used one last. The flag is true if a point occurs twice.
#[derive(Debug, Default)]
pub struct OverlapCache(Mutex<VecDeque<(Overlap, bool)>>);

impl OverlapCache {
    /// Whether a point may occur twice in an overlap; `None` if it was not examined.
    #[must_use]
    pub fn has_duplicates(&self, overlap: &Overlap) -> Option<bool> {
        let mut entries = self.0.lock();
        let index = entries
            .iter()
            .rposition(|(cached, _)| cached.contains(overlap))?;
        let (cached, has_duplicates) = entries.remove(index)?;
        entries.push_back((cached, has_duplicates));
        Some(has_duplicates)
    }

    pub fn insert(&self, overlap: Overlap, has_duplicates: bool) {
        let mut entries = self.0.lock();
        if entries.len() >= MAX_ENTRIES {
            entries.pop_front();
        }
        entries.push_back((overlap, has_duplicates));
    }
}
