//! Caches which series have a point in several of the sources that overlap in time. Sources never change, so a result
//! holds as long as they exist.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use points::TimeSpan;

use crate::series::tag_index::SeriesSet;

/// The number of results cached per table: enough for a few read views.
const MAX_ENTRIES: usize = 64;

/// Identifies a file or a run. Ids are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SourceId {
    File(u64),
    Run(u64),
}

/// A search for duplicate points.
#[derive(Debug, Clone)]
pub struct DuplicateSearch {
    pub time: TimeSpan,
    /// All sources that may have rows in that time, sorted.
    pub sources: Vec<SourceId>,
    /// `None` is all series.
    pub series: Option<Arc<SeriesSet>>,
    /// The number of series that the table had dropped when the view was taken. A series that returns after a drop has another id.
    pub drop_count: u64,
    /// False if only the first and the last time of each series in each source are compared.
    pub compares_points: bool,
}

/// The series that may have a point in several sources, and a time range that holds all these points.
#[derive(Debug, Clone)]
pub struct Duplicates {
    pub series: Arc<SeriesSet>,
    pub time: TimeSpan,
}

impl DuplicateSearch {
    /// Returns true if this search finds at least what `other` would find, and is as thorough.
    fn answers(&self, other: &Self) -> bool {
        let has_source = |id| self.sources.binary_search(id).is_ok();
        let has_series = || match (&self.series, &other.series) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(searched), Some(wanted)) => wanted.is_subset(searched),
        };
        self.time.covers(other.time)
            && self.drop_count == other.drop_count
            && (self.compares_points || !other.compares_points)
            && other.sources.iter().all(has_source)
            && has_series()
    }

    fn differs_only_in_series(&self, other: &Self) -> bool {
        self.time == other.time
            && self.sources == other.sources
            && self.drop_count == other.drop_count
            && self.compares_points == other.compares_points
    }
}

/// The results of recent searches, the most recently used one last.
#[derive(Debug, Default)]
pub struct OverlapCache(Mutex<VecDeque<(DuplicateSearch, Duplicates)>>);

impl OverlapCache {
    /// What an earlier search has found. It may include other series and times than those asked for.
    #[must_use]
    pub fn find(&self, search: &DuplicateSearch) -> Option<Duplicates> {
        let mut entries = self.0.lock();
        let index = entries
            .iter()
            .rposition(|(cached, _)| cached.answers(search))?;
        let (cached, duplicates) = entries.remove(index)?;
        entries.push_back((cached, duplicates.clone()));
        Some(duplicates)
    }

    /// Results for other series of the same sources share an entry, so that a panel for each host evicts nothing.
    pub fn insert(&self, mut search: DuplicateSearch, mut duplicates: Duplicates) {
        let mut entries = self.0.lock();
        let similar = entries
            .iter()
            .position(|(cached, _)| cached.differs_only_in_series(&search));
        if let Some((cached, found)) = similar.and_then(|index| entries.remove(index)) {
            let both = search.series.zip(cached.series);
            search.series = both.map(|(new, old)| Arc::new(&*new | &*old));
            duplicates = duplicates.union(found);
        }

        if entries.len() >= MAX_ENTRIES {
            entries.pop_front();
        }
        entries.push_back((search, duplicates));
    }
}

impl Duplicates {
    fn union(self, other: Self) -> Self {
        if self.series.is_empty() {
            return other;
        }
        if other.series.is_empty() {
            return self;
        }
        Self {
            series: Arc::new(&*self.series | &*other.series),
            time: self.time.hull(other.time),
        }
    }
}
