//! The series that an index had at an earlier moment, without a copy of them.
//!
//! Ids are issued in ascending order and never reused, and the index logs the ids that it drops. Two counts therefore
//! describe a moment. Its series are the live ones with a lower id, and its **lost** series, which have been dropped
//! since. Most moments end before any series is dropped, and then cost nothing more.

use std::hash::BuildHasher;
use std::sync::Arc;

use hashbrown::HashTable;
use parking_lot::Mutex;

use crate::series::tag_index::SeriesSet;
use crate::series::{SeriesId, SeriesIndex};

/// One moment of an index. It is valid until [`SeriesIndex::free_dropped`] is called.
#[derive(Debug)]
pub struct IndexMoment {
    /// The lowest id that no series had.
    pub first_unknown: SeriesId,
    pub drop_count: u64,
    pub series_count: u64,
    lost: Mutex<Option<Arc<LostSeries>>>,
}

#[derive(Debug, Clone, Default)]
struct LostSeries {
    ids: SeriesSet,
    slots: HashTable<SeriesId>,
    /// The number of drops after the moment that have been looked at.
    checked_drops: usize,
}

/// An index as it was at one moment.
pub struct SeriesAt<'a> {
    index: &'a SeriesIndex,
    first_unknown: SeriesId,
    drop_count: u64,
    /// `None` if the index has dropped no series since.
    lost: Option<Arc<LostSeries>>,
}

impl SeriesIndex {
    /// The present moment.
    #[must_use]
    pub fn moment(&self) -> IndexMoment {
        IndexMoment {
            first_unknown: self.issued_ids() as SeriesId,
            drop_count: self.drop_count,
            series_count: self.live.len(),
            lost: Mutex::new(None),
        }
    }

    /// The index as it was at one of its moments.
    #[must_use]
    pub fn at(&self, moment: &IndexMoment) -> SeriesAt<'_> {
        SeriesAt {
            index: self,
            first_unknown: moment.first_unknown,
            drop_count: moment.drop_count,
            lost: (moment.drop_count != self.drop_count).then(|| self.lost_since(moment)),
        }
    }

    fn lost_since(&self, moment: &IndexMoment) -> Arc<LostSeries> {
        let first_drop = self
            .drop_log
            .len()
            .checked_sub((self.drop_count - moment.drop_count) as usize)
            .expect("the log is kept for as long as a reader holds the table");
        let drops = &self.drop_log[first_drop..];

        let mut cached = moment.lost.lock();
        let shared = cached.get_or_insert_default();
        if shared.checked_drops < drops.len() {
            // This copies nothing: whoever had the series has let go of the index, or no series could have been dropped.
            let lost = Arc::make_mut(shared);
            let hash = |id: &SeriesId| self.hasher.hash_one(self.key(*id));
            for id in &drops[lost.checked_drops..] {
                if *id < moment.first_unknown {
                    lost.ids.insert(*id);
                    lost.slots.insert_unique(hash(id), *id, hash);
                }
            }
            lost.checked_drops = drops.len();
        }
        shared.clone()
    }
}

impl SeriesAt<'_> {
    /// The lowest id that no series had.
    #[must_use]
    pub fn first_unknown(&self) -> SeriesId {
        self.first_unknown
    }

    /// The number of series that had been dropped. Moments with the same number agree on all ids that both know.
    #[must_use]
    pub fn drop_count(&self) -> u64 {
        self.drop_count
    }

    /// Returns true if the index has dropped series since.
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        self.lost.is_some()
    }

    /// The series that have been dropped since. The tag index no longer has them.
    #[must_use]
    pub fn lost(&self) -> Option<&SeriesSet> {
        self.lost.as_ref().map(|lost| &lost.ids)
    }

    /// All series that were live.
    #[must_use]
    pub fn all(&self) -> SeriesSet {
        let mut series = self.index.live().clone();
        series.remove_range(self.first_unknown..);
        if let Some(lost) = self.lost() {
            series |= lost;
        }
        series
    }

    #[must_use]
    pub fn contains(&self, id: SeriesId) -> bool {
        id < self.first_unknown
            && (self.index.is_live(id) || self.lost().is_some_and(|lost| lost.contains(id)))
    }

    #[must_use]
    pub fn key(&self, id: SeriesId) -> &[u8] {
        self.index.key(id)
    }

    /// The id that a key had.
    #[must_use]
    pub fn find(&self, key: &[u8]) -> Option<SeriesId> {
        self.earlier_id(key, self.index.find(key))
    }

    /// As [`SeriesIndex::find_next`].
    pub fn find_next(&self, key: &[u8], next_id: &mut SeriesId) -> Option<SeriesId> {
        self.earlier_id(key, self.index.find_next(key, next_id))
    }

    #[inline]
    fn earlier_id(&self, key: &[u8], present_id: Option<SeriesId>) -> Option<SeriesId> {
        present_id
            .filter(|id| *id < self.first_unknown)
            .or_else(|| {
                let lost = self.lost.as_ref()?;
                let hash = self.index.hasher.hash_one(key);
                lost.slots.find(hash, |id| self.key(*id) == key).copied()
            })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use points::TagSet;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::series::encode_key;

    const HOSTS: u8 = 12;

    fn key(host: u8) -> Vec<u8> {
        encode_key(&TagSet(vec![("host".into(), host.to_string())]))
    }

    proptest! {
        #[test]
        fn each_moment_keeps_its_series_while_others_are_dropped_and_created(hosts in vec(0..HOSTS, 1..40)) {
            let mut index = SeriesIndex::default();
            let mut ids: BTreeMap<u8, SeriesId> = BTreeMap::new();
            let mut moments = Vec::new();
            for host in hosts {
                match ids.remove(&host) {
                    Some(id) => index.drop_series(id),
                    None => _ = ids.insert(host, index.insert(&key(host)).0),
                }
                moments.push((index.moment(), ids.clone()));

                for (moment, expected) in &moments {
                    let series = index.at(moment);
                    let expected_ids: SeriesSet = expected.values().copied().collect();
                    let issued = 0..index.issued_ids() as SeriesId;
                    let contained: SeriesSet = issued.filter(|id| series.contains(*id)).collect();
                    prop_assert_eq!(&series.all(), &expected_ids);
                    prop_assert_eq!(&contained, &expected_ids);

                    for host in 0..HOSTS {
                        prop_assert_eq!(series.find(&key(host)), expected.get(&host).copied());
                    }
                }
            }
        }
    }
}
