//! The series of one measurement: tag sets by id, and ids by tag set.
//!
//! Only `SeriesIndex` changes the inverted tag index, which holds the live series and no others. Lookups by tag must go
//! through `SeriesSource::select` and never scan all series keys.

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use memchr::{memchr, memchr_iter};
use points::TagSet;
use std::borrow::Cow;
use std::hash::BuildHasher;

use crate::series::keys::SeriesKeys;
use crate::series::memory::{SeriesBytes, Share, TABLE_BYTES, series_bytes};
use crate::series::tag_index::{SeriesSet, TagIndex};

pub mod budget;
pub mod filter;
pub mod filter_index;
pub mod keys;
mod load;
pub mod memory;
pub mod moment;
pub mod order;
pub mod select;
pub mod tag_index;
#[cfg(test)]
mod tests;
pub mod witness;

/// Comparing a key with this many neighbouring ones takes about as long as one lookup in a large hash table.
const MAX_NEARBY_SERIES: usize = 16;

/// Identifies a series within its measurement. Valid until the process exits.
pub type SeriesId = u32;

/// All series of one measurement.
#[derive(Debug)]
pub struct SeriesIndex {
    keys: SeriesKeys,
    slots: HashTable<SeriesId>,
    hasher: FixedState,
    /// Series that were not dropped. Ids of dropped series are not reused.
    live: SeriesSet,
    tags: TagIndex,
    /// The number of dropped series.
    drop_count: u64,
    /// The latest dropped series in the order of their drops, for readers that began before those.
    drop_log: Vec<SeriesId>,
    /// Dropped series that may still have rows in memory.
    dropped: SeriesSet,
    /// Dropped series that have no rows in memory, and whose keys have not been freed yet.
    unused: SeriesSet,
    memory: Share,
    /// The first series that is not in the catalog yet.
    pub(crate) first_unpersisted: usize,
}

impl Default for SeriesIndex {
    fn default() -> Self {
        // Keyed per process, so that no client can choose keys that collide.
        let seed = std::collections::hash_map::RandomState::new().hash_one(0_u8);
        Self {
            keys: SeriesKeys::default(),
            slots: HashTable::new(),
            hasher: FixedState::with_seed(seed),
            live: SeriesSet::new(),
            tags: TagIndex::default(),
            drop_count: 0,
            drop_log: Vec::new(),
            dropped: SeriesSet::new(),
            unused: SeriesSet::new(),
            memory: Share::default(),
            first_unpersisted: 0,
        }
    }
}

/// Appends `text` terminated by 00 01, escaping any zero byte in it as 00 FF. With this encoding, series keys compare
/// bytewise in the same order as their tag lists.
fn push_text(out: &mut Vec<u8>, text: &str) {
    for byte in text.bytes() {
        out.push(byte);
        if byte == 0 {
            out.push(0xFF);
        }
    }
    out.extend_from_slice(&[0, 1]);
}

/// The key of a tag set. Keys sort bytewise like their (key, value) lists.
#[must_use]
pub fn encode_key(tags: &TagSet) -> Vec<u8> {
    let mut out = Vec::with_capacity(tags.0.iter().map(|(k, v)| k.len() + v.len() + 4).sum());
    push_key(&mut out, tags);
    out
}

/// Appends the key of a tag set.
pub fn push_key(out: &mut Vec<u8>, tags: &TagSet) {
    let texts = || tags.0.iter().flat_map(|(key, value)| [key, value]);

    // Hardly any text has a zero byte, and one search of the whole key is quicker than one of each text.
    let start = out.len();
    for text in texts() {
        out.extend_from_slice(text.as_bytes());
        out.extend_from_slice(&[0, 1]);
    }

    if memchr_iter(0, &out[start..]).count() > 2 * tags.0.len() {
        out.truncate(start);
        for text in texts() {
            push_text(out, text);
        }
    }
}

/// Reads the next tag key or value from a series key; `None` at the end of the key.
fn take_text<'k>(rest: &mut &'k [u8]) -> Option<Cow<'k, str>> {
    let mut zero = memchr(0, rest)?;
    if rest.get(zero + 1) != Some(&0xFF) {
        // Strict validation is several times faster than lossy decoding.
        let bytes = &rest[..zero];
        let text = str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::from);
        *rest = rest.get(zero + 2..).unwrap_or_default();
        return Some(text);
    }
    let mut text = Vec::new();
    while rest.get(zero + 1) == Some(&0xFF) {
        text.extend_from_slice(&rest[..=zero]);
        *rest = &rest[zero + 2..];
        zero = memchr(0, rest)?;
    }
    text.extend_from_slice(&rest[..zero]);
    *rest = rest.get(zero + 2..).unwrap_or_default();
    Some(Cow::Owned(String::from_utf8_lossy(&text).into_owned()))
}

/// Splits a series key after its first tag key or value, which stays encoded.
fn split_text(key: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut end = 0;
    loop {
        end += key.get(end..)?.iter().position(|byte| *byte == 0)? + 2;
        if key.get(end - 1) != Some(&0xFF) {
            return key.split_at_checked(end);
        }
    }
}

/// The encoded value of a tag in a series key. Encoded values sort like the values themselves.
fn encoded_value<'k>(mut key: &'k [u8], encoded_tag: &[u8]) -> Option<&'k [u8]> {
    loop {
        let (tag, rest) = split_text(key)?;
        let (value, rest) = split_text(rest)?;
        if tag == encoded_tag {
            return Some(value);
        }
        key = rest;
    }
}

/// The tags of a key, in order. For an invalid key, returns the tags that can be read.
pub fn tag_pairs(key: &[u8]) -> impl Iterator<Item = (Cow<'_, str>, Cow<'_, str>)> {
    let mut rest = key;
    std::iter::from_fn(move || Some((take_text(&mut rest)?, take_text(&mut rest)?)))
}

/// The tag set of a key. For an invalid key, returns the tags that can be read.
#[must_use]
pub fn decode_key(bytes: &[u8]) -> TagSet {
    let owned = tag_pairs(bytes).map(|(key, value)| (key.into_owned(), value.into_owned()));
    TagSet(owned.collect())
}

impl SeriesIndex {
    /// The id of a key, if it belongs to a live series.
    #[must_use]
    pub fn find(&self, key: &[u8]) -> Option<SeriesId> {
        let hash = self.hasher.hash_one(key);
        self.slots.find(hash, |id| self.key(*id) == key).copied()
    }

    /// As [`SeriesIndex::find`], for keys that are looked up in ascending order. `next_id` is kept between the calls.
    ///
    /// Series that were loaded at startup have their ids in the order of their keys. Comparing with the keys just after
    /// the previous one then reads memory in order, whereas the hash table of a large index misses the cache every time.
    pub fn find_next(&self, key: &[u8], next_id: &mut SeriesId) -> Option<SeriesId> {
        let mut nearby = (*next_id..self.issued_ids() as SeriesId).take(MAX_NEARBY_SERIES);
        let found = nearby
            .find(|id| self.key(*id) >= key)
            .filter(|id| self.key(*id) == key && (self.drop_count == 0 || self.is_live(*id)))
            .or_else(|| self.find(key))?;
        *next_id = found.saturating_add(1);
        Some(found)
    }

    /// Returns the id of a key, creating it if necessary, and whether it is new.
    pub fn insert(&mut self, key: &[u8]) -> (SeriesId, bool) {
        if let Some(id) = self.find(key) {
            return (id, false);
        }

        let id = SeriesId::try_from(self.issued_ids()).unwrap_or(SeriesId::MAX);
        let table_bytes = if self.is_empty() { TABLE_BYTES } else { 0 };
        self.keys.push(key);
        self.live.insert(id);
        let tag_bytes = self.tags.insert(id, key);
        self.memory.add(table_bytes + series_bytes(key) + tag_bytes);

        let rehash = |id: &SeriesId| self.hasher.hash_one(self.keys.get(*id));
        self.slots
            .insert_unique(self.hasher.hash_one(key), id, rehash);
        (id, true)
    }

    /// The key of a series.
    #[must_use]
    pub fn key(&self, id: SeriesId) -> &[u8] {
        #[cfg(test)]
        KEYS_READ.set(KEYS_READ.get() + 1);
        self.keys.get(id)
    }

    /// The tags of a series.
    #[must_use]
    pub fn tags(&self, id: SeriesId) -> TagSet {
        decode_key(self.key(id))
    }

    /// The value of one tag of a series, empty if it has none.
    #[must_use]
    pub fn tag(&self, id: SeriesId, key: &str) -> Cow<'_, str> {
        let mut tags = tag_pairs(self.key(id));
        tags.find(|(tag_key, _)| tag_key == key)
            .map_or(Cow::Borrowed(""), |(_, value)| value)
    }

    /// Removes a series from the index.
    pub fn drop_series(&mut self, id: SeriesId) {
        if !self.live.remove(id) {
            return;
        }
        self.drop_count += 1;
        self.drop_log.push(id);
        self.dropped.insert(id);

        let key = self.keys.get(id);
        let tag_bytes = self.tags.remove(id, key);
        let table_bytes = if self.is_empty() { TABLE_BYTES } else { 0 };
        self.memory
            .subtract(table_bytes + series_bytes(key) + tag_bytes);

        let hash = self.hasher.hash_one(key);
        if let Ok(entry) = self.slots.find_entry(hash, |other| *other == id) {
            entry.remove();
        }
    }

    /// The live series in the order of their creation.
    pub fn ids(&self) -> impl Iterator<Item = SeriesId> + '_ {
        self.live.iter()
    }

    /// All live series.
    #[must_use]
    pub fn live(&self) -> &SeriesSet {
        &self.live
    }

    /// The tag values, with the series that have them.
    #[must_use]
    pub fn tag_index(&self) -> &TagIndex {
        &self.tags
    }

    /// Returns true if a series was not dropped.
    #[must_use]
    pub fn is_live(&self, id: SeriesId) -> bool {
        self.live.contains(id)
    }

    /// The number of series dropped so far.
    #[must_use]
    pub fn drop_count(&self) -> u64 {
        self.drop_count
    }

    /// Dropped series that may still have rows in memory.
    #[must_use]
    pub fn dropped(&self) -> &SeriesSet {
        &self.dropped
    }

    /// Records that some dropped series have no more rows in memory.
    pub fn forget_dropped(&mut self, series: &SeriesSet) {
        self.unused |= series & &self.dropped;
        self.dropped -= series;
    }

    /// Returns true if [`SeriesIndex::free_dropped`] has something to free.
    #[must_use]
    pub fn has_unused_keys(&self) -> bool {
        !self.unused.is_empty()
    }

    /// Frees the keys of the dropped series that have no rows in memory. Neither they nor an earlier moment may be read
    /// afterwards.
    pub fn free_dropped(&mut self) {
        self.keys.free(&std::mem::take(&mut self.unused));
        self.drop_log = Vec::new();

        // Shrinking hashes every key, and a table that was only half full would soon grow again.
        if self.slots.len() < self.slots.capacity() / 4 {
            let rehash = |id: &SeriesId| self.hasher.hash_one(self.keys.get(*id));
            self.slots.shrink_to_fit(rehash);
        }
    }

    /// The estimated memory of the live series, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.memory.bytes()
    }

    /// Makes the bytes of this index a part of `total`, and of no other.
    pub(crate) fn count_in(&mut self, total: Option<SeriesBytes>) {
        self.memory = Share::new(self.bytes(), total);
    }

    /// The number of ids issued so far, including those of dropped series.
    #[must_use]
    pub fn issued_ids(&self) -> usize {
        self.keys.count()
    }

    /// The number of live series.
    #[must_use]
    pub fn len(&self) -> usize {
        self.live.len() as usize
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.live.is_empty()
    }

    /// The rank in key order of each of the given series, indexed by id. The entries for other ids are meaningless.
    #[must_use]
    pub fn ranks(&self, series: &SeriesSet) -> Vec<u32> {
        let mut order: Vec<SeriesId> = series.iter().collect();
        order.sort_unstable_by(|a, b| self.key(*a).cmp(self.key(*b)));
        let mut ranks = vec![0; self.issued_ids()];
        for (rank, id) in order.into_iter().enumerate() {
            ranks[id as usize] = rank as u32;
        }
        ranks
    }
}

#[cfg(test)]
thread_local! {
    /// Counts the keys read, so that tests can check how much work an operation does.
    pub static KEYS_READ: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

#[cfg(test)]
mod key_tests {
    use super::*;
    use proptest::prelude::*;

    fn tags(list: &[(&str, &str)]) -> TagSet {
        TagSet(
            list.iter()
                .map(|(k, v)| ((*k).into(), (*v).into()))
                .collect(),
        )
    }

    #[test]
    fn series_id_is_stable_until_dropped() {
        let mut index = SeriesIndex::default();
        let a = encode_key(&tags(&[("host", "a")]));
        let b = encode_key(&tags(&[("host", "b")]));
        assert_eq!(index.insert(&a), (0, true));
        assert_eq!(index.insert(&b), (1, true));
        assert_eq!(index.insert(&a), (0, false));
        index.drop_series(0);
        assert_eq!(index.find(&a), None);
        assert_eq!(index.insert(&a), (2, true));
        assert_eq!(index.ids().collect::<Vec<_>>(), [1, 2]);
        assert_eq!(index.len(), 2);
        assert_eq!(index.ranks(&(0..3).collect()), [0, 2, 1]);
    }

    #[test]
    fn keys_that_are_live_or_in_memory_survive_freeing_of_dropped_series() {
        let mut index = SeriesIndex::default();
        let key = |i: usize| encode_key(&tags(&[("host", &format!("{i:0100}"))]));
        for i in 0..30_000 {
            index.insert(&key(i));
        }
        for id in (0..30_000).filter(|id| id % 3 > 0) {
            index.drop_series(id);
        }
        let in_memory: SeriesSet = [1, 4].into_iter().collect();
        let others = index.dropped() - &in_memory;
        index.forget_dropped(&others);
        index.free_dropped();
        let kept = (0..30_000).filter(|id| !index.key(*id).is_empty());
        assert_eq!((kept.count(), index.has_unused_keys()), (10_002, false));
        for i in (0..30_000).step_by(3).chain([1, 4]) {
            assert_eq!(index.key(i as SeriesId), key(i));
        }
        assert_eq!((index.find(&key(3)), index.find(&key(4))), (Some(3), None));
        assert_eq!(index.insert(&key(4)), (30_000, true));
        assert_eq!(index.key(30_000), key(4));
    }

    proptest! {
        #[test]
        fn keys_survive_encoding_and_have_the_same_order_as_their_tags(
            a in prop::collection::btree_map("[a-c\u{0}\u{1}é]{0,3}", "[a-c\u{0}\u{ff}]{0,3}", 0..4),
            b in prop::collection::btree_map("[a-c\u{0}\u{1}é]{0,3}", "[a-c\u{0}\u{ff}]{0,3}", 0..4),
        ) {
            let a = TagSet(a.into_iter().collect());
            let b = TagSet(b.into_iter().collect());
            prop_assert_eq!(&decode_key(&encode_key(&a)), &a);
            prop_assert_eq!(encode_key(&a).cmp(&encode_key(&b)), a.cmp(&b));
        }
    }
}
