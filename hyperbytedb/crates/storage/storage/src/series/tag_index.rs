//! The inverted index of a measurement's tags: the values of each tag key in order, and the series of each value.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;

use compact_str::CompactString;
use roaring::RoaringBitmap;

use crate::series::memory::{POSTING_BYTES, POSTING_LIST_BYTES, tag_key_bytes, tag_value_bytes};
use crate::series::{SeriesId, tag_pairs};

/// A set of series ids of one measurement.
pub type SeriesSet = RoaringBitmap;

/// A tag value with up to this many series stores them in a plain list. With more, it uses a compressed bitmap.
const MAX_LIST_LEN: usize = 64;

/// Tag keys and values, with the series that have them. Values without series are removed.
#[derive(Debug, Clone, Default)]
pub struct TagIndex {
    keys: BTreeMap<Box<str>, TagValues>,
}

/// The values of one tag key.
#[derive(Debug, Clone, Default)]
pub struct TagValues {
    /// Short values are stored inline in the tree, so they need no allocation and no pointer chasing to compare.
    values: BTreeMap<CompactString, Postings>,
    /// All series with any of the values.
    series: SeriesSet,
}

/// The series with one tag value. Values of high-cardinality tags mostly have one series, which needs no allocation.
#[derive(Debug, Clone)]
pub enum Postings {
    One(SeriesId),
    Many(Box<PostingList>),
}

/// Several series.
#[derive(Debug, Clone)]
pub enum PostingList {
    /// Sorted.
    List(Vec<SeriesId>),
    Set(SeriesSet),
}

/// Borrowed series, in either of the forms in which the index stores them.
#[derive(Debug, Clone, Copy)]
pub enum SeriesRef<'a> {
    /// Sorted.
    List(&'a [SeriesId]),
    Set(&'a SeriesSet),
}

/// Builds a set from ids in any order.
pub fn collect_series(mut ids: Vec<SeriesId>) -> SeriesSet {
    // A set is built much faster from ascending ids. Many ids are sorted fastest by marking them in a bitmap.
    let word_count = ids.iter().max().map_or(0, |max| *max as usize / 64 + 1);
    if ids.len() <= word_count {
        ids.sort_unstable();
        return ids.into_iter().collect();
    }
    let mut words = vec![0_u64; word_count];
    for id in ids.drain(..) {
        words[id as usize / 64] |= 1 << (id % 64);
    }
    for (index, mut word) in (0..).zip(words) {
        while word != 0 {
            ids.push(index * 64 + word.trailing_zeros());
            word &= word - 1;
        }
    }
    ids.into_iter().collect()
}

impl TagIndex {
    /// Adds a series by its key, and returns the bytes that this takes.
    pub fn insert(&mut self, id: SeriesId, key: &[u8]) -> usize {
        let mut bytes = 0;
        for (tag, value) in tag_pairs(key) {
            match self.keys.get_mut(&*tag) {
                Some(values) => bytes += values.insert(&value, id),
                None => {
                    let mut values = TagValues::default();
                    bytes += tag_key_bytes(&tag) + values.insert(&value, id);
                    self.keys.insert(tag.into(), values);
                }
            }
        }
        bytes
    }

    /// Removes a series, and returns the bytes that this frees.
    pub fn remove(&mut self, id: SeriesId, key: &[u8]) -> usize {
        let mut bytes = 0;
        for (tag, value) in tag_pairs(key) {
            let Some(values) = self.keys.get_mut(&*tag) else {
                continue;
            };
            bytes += values.remove(&value, id);
            if values.values.is_empty() {
                bytes += tag_key_bytes(&tag);
                self.keys.remove(&*tag);
            }
        }
        bytes
    }

    /// The sum of what insertions and removals have returned. It visits every value.
    pub(super) fn count_bytes(&self) -> usize {
        let mut bytes = 0;
        for (tag, values) in self.keys() {
            bytes += tag_key_bytes(tag) + values.series.len() as usize * POSTING_BYTES;
            for (value, postings) in values.iter() {
                bytes += tag_value_bytes(value) + postings.list_bytes();
            }
        }
        bytes
    }

    /// Tag keys, sorted, with their values.
    pub fn keys(&self) -> impl Iterator<Item = (&str, &TagValues)> {
        self.keys.iter().map(|(key, values)| (&**key, values))
    }

    /// The tag keys after a given key, sorted, with their values.
    pub fn keys_after<'a>(
        &'a self,
        key: Option<&'a str>,
    ) -> impl Iterator<Item = (&'a str, &'a TagValues)> + Clone {
        let from = key.map_or(Bound::Unbounded, Bound::Excluded);
        self.keys
            .range::<str, _>((from, Bound::Unbounded))
            .map(|(key, values)| (&**key, values))
    }

    /// The values of a tag key.
    #[must_use]
    pub fn values(&self, key: &str) -> Option<&TagValues> {
        self.keys.get(key)
    }
}

impl FromIterator<(Box<str>, TagValues)> for TagIndex {
    fn from_iter<I: IntoIterator<Item = (Box<str>, TagValues)>>(keys: I) -> Self {
        let keys = keys.into_iter().collect();
        Self { keys }
    }
}

impl TagValues {
    /// `series` must be the union of the values' series.
    pub(super) fn new(values: BTreeMap<CompactString, Postings>, series: SeriesSet) -> Self {
        Self { values, series }
    }

    /// Returns the bytes that the series takes here.
    fn insert(&mut self, value: &str, id: SeriesId) -> usize {
        let posting_bytes = usize::from(self.series.insert(id)) * POSTING_BYTES;
        let add_to = |postings: &mut Postings| {
            let before = postings.list_bytes();
            postings.insert(id);
            posting_bytes + postings.list_bytes() - before
        };

        if value.len() > size_of::<CompactString>()
            && let Some(postings) = self.values.get_mut(value)
        {
            return add_to(postings);
        }
        match self.values.entry(CompactString::new(value)) {
            Entry::Occupied(mut postings) => add_to(postings.get_mut()),
            Entry::Vacant(entry) => {
                entry.insert(Postings::One(id));
                posting_bytes + tag_value_bytes(value)
            }
        }
    }

    /// Returns the bytes that are freed.
    fn remove(&mut self, value: &str, id: SeriesId) -> usize {
        let mut bytes = usize::from(self.series.remove(id)) * POSTING_BYTES;
        if let Some(postings) = self.values.get_mut(value)
            && postings.remove(id)
        {
            bytes += tag_value_bytes(value) + postings.list_bytes();
            self.values.remove(value);
        }
        bytes
    }

    /// All series that have the tag.
    #[must_use]
    pub fn series(&self) -> &SeriesSet {
        &self.series
    }

    /// The number of different values.
    #[must_use]
    pub fn len(&self) -> usize {
        self.values.len()
    }

    /// The series of one value.
    #[must_use]
    pub fn get(&self, value: &str) -> Option<&Postings> {
        self.values.get(value)
    }

    /// All values, sorted, with their series.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Postings)> {
        self.values
            .iter()
            .map(|(value, series)| (value.as_str(), series))
    }

    /// The values from `first` on, sorted, with their series.
    pub fn starting_at<'a>(
        &'a self,
        first: &str,
    ) -> impl Iterator<Item = (&'a str, &'a Postings)> + use<'a> {
        self.values
            .range::<str, _>((Bound::Included(first), Bound::Unbounded))
            .map(|(value, series)| (value.as_str(), series))
    }
}

impl Postings {
    pub(crate) fn list_bytes(&self) -> usize {
        match self {
            Postings::One(_) => 0,
            Postings::Many(_) => POSTING_LIST_BYTES,
        }
    }

    /// Adds series, which is fastest if they are ascending.
    pub(super) fn extend(&mut self, mut ids: impl Iterator<Item = SeriesId>) {
        loop {
            if let Postings::Many(postings) = self
                && let PostingList::Set(set) = &mut **postings
            {
                return set.extend(ids);
            }
            match ids.next() {
                Some(id) => self.insert(id),
                None => return,
            }
        }
    }

    fn insert(&mut self, id: SeriesId) {
        match self {
            Postings::One(existing) if *existing == id => {}
            Postings::One(existing) => {
                let list = vec![id.min(*existing), id.max(*existing)];
                *self = Postings::Many(Box::new(PostingList::List(list)));
            }
            Postings::Many(ids) => match &mut **ids {
                PostingList::List(list) => {
                    if let Err(index) = list.binary_search(&id) {
                        list.insert(index, id);
                    }
                    if list.len() > MAX_LIST_LEN {
                        **ids = PostingList::Set(list.iter().copied().collect());
                    }
                }
                PostingList::Set(set) => {
                    set.insert(id);
                }
            },
        }
    }

    /// Removes a series; returns true if none is left.
    fn remove(&mut self, id: SeriesId) -> bool {
        match self {
            Postings::One(existing) => *existing == id,
            Postings::Many(ids) => match &mut **ids {
                PostingList::List(list) => {
                    if let Ok(index) = list.binary_search(&id) {
                        list.remove(index);
                    }
                    list.is_empty()
                }
                PostingList::Set(set) => {
                    set.remove(id);
                    set.is_empty()
                }
            },
        }
    }

    /// The series with the value.
    #[inline]
    #[must_use]
    pub fn series(&self) -> SeriesRef<'_> {
        match self {
            Postings::One(id) => SeriesRef::List(std::slice::from_ref(id)),
            Postings::Many(ids) => match &**ids {
                PostingList::List(list) => SeriesRef::List(list),
                PostingList::Set(set) => SeriesRef::Set(set),
            },
        }
    }

    /// The number of series with the value.
    #[must_use]
    pub fn len(&self) -> u64 {
        match self.series() {
            SeriesRef::List(list) => list.len() as u64,
            SeriesRef::Set(set) => set.len(),
        }
    }

    /// Adds the series to a set.
    pub fn add_to(&self, series: &mut SeriesSet) {
        match self.series() {
            SeriesRef::List(list) => series.extend(list),
            SeriesRef::Set(set) => *series |= set,
        }
    }

    /// The series that are also in a set.
    #[must_use]
    pub fn intersection(&self, series: &SeriesSet) -> SeriesSet {
        match self.series() {
            SeriesRef::List(list) => list.iter().filter(|id| series.contains(**id)).collect(),
            SeriesRef::Set(set) => set & series,
        }
    }
}

impl<'a> SeriesRef<'a> {
    /// Returns true if one of the series is in a set.
    #[inline]
    #[must_use]
    pub fn intersects(self, series: &SeriesSet) -> bool {
        match self {
            SeriesRef::List(list) => list.iter().any(|id| series.contains(*id)),
            SeriesRef::Set(set) => !set.is_disjoint(series),
        }
    }

    /// The series in the reverse order of their creation.
    pub fn newest_first(self) -> impl Iterator<Item = SeriesId> + 'a {
        let (list, set) = match self {
            SeriesRef::List(list) => (list, None),
            SeriesRef::Set(set) => (&[][..], Some(set)),
        };
        let from_set = set.into_iter().flat_map(|set| set.iter().rev());
        list.iter().rev().copied().chain(from_set)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_tag_value_with_one_series_needs_no_allocation() {
        assert_eq!(size_of::<CompactString>(), 24);
        // `insert` relies on this size.
        let value = "a".repeat(size_of::<CompactString>());
        assert!(!CompactString::new(value).is_heap_allocated());
        assert_eq!(size_of::<Postings>(), 16);
    }

    #[test]
    fn inline_and_heap_values_sort_as_text() {
        let long = "é".repeat(12);
        let mut values = TagValues::default();
        for (id, value) in ["b", &long, "", "a", &"a".repeat(24), &"a".repeat(25)]
            .into_iter()
            .enumerate()
        {
            values.insert(value, id as SeriesId);
            values.insert(value, id as SeriesId + 10);
        }
        let actual: Vec<&str> = values.iter().map(|(value, _)| value).collect();
        assert!(actual.is_sorted() && actual.len() == 6, "{actual:?}");
        assert_eq!(values.get(&long).map(Postings::len), Some(2));
        assert_eq!(
            values
                .starting_at("aa")
                .filter(|(value, _)| value.starts_with("aa"))
                .count(),
            2
        );
    }
}
