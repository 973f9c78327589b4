//! The keys of a measurement's series, by id.
//!
//! They are stored in pages of consecutive ids. A single buffer would exist twice whenever it grows, is loaded or is
//! compacted, and a node whose series fill its memory has no room for that.

use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;

/// The number of ids in a page.
const PAGE_LEN: usize = 1024;

/// Some series keys in one buffer.
#[derive(Debug, Clone, Default)]
pub struct KeyBatch {
    keys: Vec<u8>,
    /// `ends[i]` is where the key with the index `i` ends.
    ends: Vec<usize>,
}

impl KeyBatch {
    pub fn push(&mut self, key: &[u8]) {
        self.keys.extend_from_slice(key);
        self.ends.push(self.keys.len());
    }

    #[must_use]
    pub fn count(&self) -> usize {
        self.ends.len()
    }

    /// The length of all keys together.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.count()).map(|index| self.key(index))
    }

    #[inline]
    fn key(&self, index: usize) -> &[u8] {
        let start = if index == 0 { 0 } else { self.ends[index - 1] };
        &self.keys[start..self.ends[index]]
    }

    /// A copy without spare capacity, in which the keys with some indexes are empty.
    fn without(&self, is_freed: impl Fn(usize) -> bool) -> Self {
        let kept = |(index, key)| if is_freed(index) { &[][..] } else { key };
        let keys = || self.iter().enumerate().map(kept);

        let mut copy = Self {
            keys: Vec::with_capacity(keys().map(<[u8]>::len).sum()),
            ends: Vec::with_capacity(self.count()),
        };
        keys().for_each(|key| copy.push(key));
        copy
    }
}

/// The key of each id that an index has issued. A key that was freed is empty.
#[derive(Debug, Default)]
pub(super) struct SeriesKeys {
    /// A page that has only empty keys is replaced by one without any.
    full_pages: Vec<KeyBatch>,
    /// The page that takes new keys. It is inline, so that a small measurement has no further pointer to follow.
    open_page: KeyBatch,
}

impl SeriesKeys {
    /// The number of ids.
    pub fn count(&self) -> usize {
        self.full_pages.len() * PAGE_LEN + self.open_page.count()
    }

    /// Adds the key of the next id.
    pub fn push(&mut self, key: &[u8]) {
        // Many measurements never fill a page, so doubling would waste a third of their memory.
        let buffer = &mut self.open_page.keys;
        if buffer.capacity() - buffer.len() < key.len() {
            buffer.reserve_exact(key.len().max(buffer.len() / 4));
        }
        self.open_page.push(key);

        if self.open_page.count() == PAGE_LEN {
            // The clone has no spare capacity.
            self.full_pages.push(self.open_page.clone());
            self.open_page = KeyBatch::default();
        }
    }

    #[inline]
    pub fn get(&self, id: SeriesId) -> &[u8] {
        let index = id as usize % PAGE_LEN;
        match self.full_pages.get(id as usize / PAGE_LEN) {
            Some(page) if page.ends.is_empty() => &[],
            Some(page) => page.key(index),
            None => self
                .open_page
                .key(id as usize - self.full_pages.len() * PAGE_LEN),
        }
    }

    /// Frees the keys of some ids. The work is proportional to the number of pages that have any of them.
    pub fn free(&mut self, ids: &SeriesSet) {
        let mut pages: Vec<usize> = Vec::new();
        for number in ids.iter().map(|id| id as usize / PAGE_LEN) {
            if pages.last() != Some(&number) {
                pages.push(number);
            }
        }

        for number in pages {
            let is_freed = |index| ids.contains((number * PAGE_LEN + index) as SeriesId);
            match self.full_pages.get_mut(number) {
                Some(page) => {
                    *page = page.without(is_freed);
                    if page.bytes() == 0 {
                        *page = KeyBatch::default();
                    }
                }
                None => self.open_page = self.open_page.without(is_freed),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COUNT: SeriesId = 3 * PAGE_LEN as SeriesId + 10;

    fn key(id: SeriesId) -> Vec<u8> {
        id.to_string().into_bytes()
    }

    #[test]
    fn freed_keys_are_empty_and_all_others_stay() {
        let mut keys = SeriesKeys::default();
        (0..COUNT).for_each(|id| keys.push(&key(id)));
        let mut freed = SeriesSet::new();

        for ids in [5..6, 1000..2500, COUNT - 3..COUNT, 0..COUNT] {
            keys.free(&(ids.clone().collect::<SeriesSet>() - &freed));
            freed.extend(ids);

            for id in 0..COUNT {
                let expected = if freed.contains(id) {
                    Vec::new()
                } else {
                    key(id)
                };
                assert_eq!(keys.get(id), expected, "{id}");
            }
        }

        keys.push(b"next");
        assert_eq!(keys.get(COUNT), b"next");
    }

    #[test]
    fn page_of_freed_keys_takes_no_memory_for_its_ids() {
        let mut keys = SeriesKeys::default();
        (0..COUNT).for_each(|id| keys.push(&key(id)));

        keys.free(&(1..COUNT).collect());

        let capacities = keys.full_pages.iter().map(|page| page.ends.capacity());
        assert!(capacities.eq([PAGE_LEN, 0, 0]));
    }
}
