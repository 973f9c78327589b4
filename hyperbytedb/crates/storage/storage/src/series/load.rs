//! Builds the index of a table from all its keys at once, at startup.
//!
//! Inserting series one by one searches a tree for every tag and rehashes all keys each time the hash table grows.
//! Stored keys are distinct, so here the hash table is filled once at its final size, and each tree is built from its
//! sorted values, which also leaves its nodes full.

use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::panic::resume_unwind;

use compact_str::CompactString;
use foldhash::fast::RandomState;
use hashbrown::HashTable;

use crate::series::keys::{KeyBatch, SeriesKeys};
use crate::series::memory::{TABLE_BYTES, series_bytes};
use crate::series::tag_index::{Postings, SeriesSet, TagIndex, TagValues};
use crate::series::{SeriesId, SeriesIndex, tag_pairs};

/// With fewer series, a second thread takes longer to start than it saves.
const MIN_PARALLEL_SERIES: SeriesId = if cfg!(test) { 100 } else { 10_000 };
/// The number of series that are sorted by value before they are added to the values' postings.
const MAX_PENDING_POSTINGS: usize = if cfg!(test) { 50 } else { 1 << 16 };

impl SeriesIndex {
    /// The index of series that are in the catalog. Their keys must be distinct, and get ids in the given order.
    ///
    /// # Errors
    /// When a thread cannot be started.
    pub fn load(batches: impl Iterator<Item = KeyBatch>) -> std::io::Result<Self> {
        let mut tags = TagIndexBuilder::default();
        let mut keys = SeriesKeys::default();
        for batch in batches {
            tags.push_batch(&batch);
            batch.iter().for_each(|key| keys.push(key));
        }

        if tags.series_count < MIN_PARALLEL_SERIES {
            return Ok(Self::without_tags(keys).with_tags(tags.finish()));
        }
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().spawn_scoped(scope, || tags.finish())?;
            let index = Self::without_tags(keys);
            let tags = thread.join().unwrap_or_else(|panic| resume_unwind(panic));
            Ok(index.with_tags(tags))
        })
    }

    fn without_tags(keys: SeriesKeys) -> Self {
        let count = keys.count();
        let mut index = Self {
            keys,
            slots: HashTable::with_capacity(count),
            first_unpersisted: count,
            ..Self::default()
        };

        let ids = 0..count as SeriesId;
        let hash = |id: &SeriesId| index.hasher.hash_one(index.keys.get(*id));
        for id in ids.clone() {
            index.slots.insert_unique(hash(&id), id, hash);
            index.memory.add(series_bytes(index.keys.get(id)));
        }
        index.live.extend(ids);
        index
    }

    fn with_tags(mut self, tags: TagIndex) -> Self {
        if !self.is_empty() {
            self.memory.add(TABLE_BYTES + tags.count_bytes());
        }
        self.tags = tags;
        self
    }
}

/// Collects the tags of series that arrive with ascending ids.
#[derive(Default)]
struct TagIndexBuilder {
    series_count: SeriesId,
    hasher: RandomState,
    /// In the order of their first appearance.
    tags: Vec<(Box<str>, TagValuesBuilder)>,
    positions: BTreeMap<Box<str>, usize>,
    /// The positions in `tags` of the previous series' tags. Most series have the same tag keys as their neighbour.
    recent: Vec<usize>,
}

impl TagIndexBuilder {
    fn push_batch(&mut self, batch: &KeyBatch) {
        for key in batch.iter() {
            self.push(self.series_count, key);
            self.series_count += 1;
        }
    }

    fn push(&mut self, id: SeriesId, key: &[u8]) {
        for (index, (tag, value)) in tag_pairs(key).enumerate() {
            if (self.recent.get(index)).is_none_or(|recent| *self.tags[*recent].0 != *tag) {
                let position = self.position(&tag);
                self.recent.truncate(index);
                self.recent.push(position);
            }
            let (_, values) = &mut self.tags[self.recent[index]];
            values.push(id, &value, &self.hasher);
        }
    }

    fn position(&mut self, tag: &str) -> usize {
        if let Some(position) = self.positions.get(tag) {
            return *position;
        }
        self.positions.insert(tag.into(), self.tags.len());
        self.tags.push((tag.into(), TagValuesBuilder::default()));
        self.tags.len() - 1
    }

    fn finish(self) -> TagIndex {
        let tags = self.tags.into_iter();
        tags.map(|(tag, values)| (tag, values.finish())).collect()
    }
}

/// Collects the values of one tag key.
#[derive(Default)]
struct TagValuesBuilder {
    /// In the order of their first appearance.
    values: Vec<(CompactString, Postings)>,
    /// Positions in `values`. Empty while the values arrive in ascending order, as those of a key's first tag do.
    positions: HashTable<u32>,
    series: SeriesSet,
    /// The latest series with the tag. A set takes consecutive ids much faster together than one by one.
    latest_series: std::ops::Range<SeriesId>,
    /// Series that are not in the postings of their values yet, each after the position of its value. Adding them in
    /// the order of arrival would miss the processor's cache for every one.
    pending: Vec<(u32, SeriesId)>,
}

impl TagValuesBuilder {
    fn push(&mut self, id: SeriesId, value: &str, hasher: &RandomState) {
        if id != self.latest_series.end {
            self.series
                .extend(std::mem::replace(&mut self.latest_series, id..id));
        }
        self.latest_series.end += 1;
        match self.find_or_reserve(value, hasher) {
            Some(position) => self.pending.push((position, id)),
            None => self.values.push((value.into(), Postings::One(id))),
        }
        if self.pending.len() == MAX_PENDING_POSTINGS {
            self.add_pending();
        }
    }

    fn add_pending(&mut self) {
        self.pending.sort_by_key(|(position, _)| *position);
        for group in self.pending.chunk_by(|a, b| a.0 == b.0) {
            let (_, postings) = &mut self.values[group[0].0 as usize];
            postings.extend(group.iter().map(|(_, id)| *id));
        }
        self.pending.clear();
    }

    /// The position of a known value. A new value must be appended to `values` next.
    fn find_or_reserve(&mut self, value: &str, hasher: &RandomState) -> Option<u32> {
        let values = &self.values;
        let count = values.len() as u32;
        let value_at = |position: &u32| values[*position as usize].0.as_str();
        let hash_at = |position: &u32| hasher.hash_one(value_at(position));
        if self.positions.is_empty() {
            match value.cmp(&values.last()?.0) {
                std::cmp::Ordering::Greater => return None,
                std::cmp::Ordering::Equal => return Some(count - 1),
                std::cmp::Ordering::Less => {}
            }
            self.positions.reserve(values.len(), hash_at);
            for position in 0..count {
                self.positions
                    .insert_unique(hash_at(&position), position, hash_at);
            }
        }
        let hash = hasher.hash_one(value);
        let found = self.positions.find(hash, |other| value_at(other) == value);
        if let Some(position) = found {
            return Some(*position);
        }
        self.positions.insert_unique(hash, count, hash_at);
        None
    }

    fn finish(mut self) -> TagValues {
        self.add_pending();
        drop(self.positions);
        self.series.extend(self.latest_series);
        TagValues::new(self.values.into_iter().collect(), self.series)
    }
}
