//! Maps each (group, bucket) pair to a slot for its state. Uses a dense table if that is small, and a hash table if
//! there are many buckets, most of them empty.

use foldhash::{HashMap, HashMapExt};
use storage::TimeSpan;

use crate::scan::{BucketInterval, ScanWindow};

/// A dense table of up to this many cells is always allowed, even if it stays mostly empty.
const MAX_MOSTLY_EMPTY_CELLS: usize = 1 << 22;
/// A dense table never has more cells than this, however many rows there are.
const MAX_DENSE_CELLS: usize = 1 << 26;
/// Reserved slots do not count towards the memory limit until they are used, so they must be few.
const MAX_RESERVED_SLOTS: usize = 1 << 18;

/// Assigns slot numbers to (group, bucket) pairs in the order in which they occur.
#[derive(Clone)]
pub struct SlotTable {
    window: Option<ScanWindow>,
    /// The start of the first bucket.
    origin: i64,
    bucket_count: usize,
    /// For each (group, bucket) pair, its slot number plus one, or 0 if it has no slot. Zeroed pages take no memory
    /// until they are touched.
    dense: Vec<u32>,
    sparse: HashMap<(u32, i64), u32>,
    /// The group and the bucket start of each slot.
    keys: Vec<(u32, i64)>,
}

/// The number of the time bucket that begins at `start`, where bucket 0 begins at `origin`.
///
/// The division rounds up because bucket 0 may be shorter than the others: a bucket that would begin before `i64::MIN`
/// begins there instead.
fn bucket_number(window: BucketInterval, origin: i64, start: i64) -> u64 {
    start
        .abs_diff(origin)
        .div_ceil(window.every.cast_unsigned())
}

impl SlotTable {
    /// Creates a table for `group_count` groups and about `rows` rows whose times are within `bounds`. Without a
    /// window, each group has a single bucket that starts at `min_time`.
    #[must_use]
    pub fn new(
        group_count: usize,
        window: Option<ScanWindow>,
        rows: u64,
        bounds: TimeSpan,
        min_time: i64,
    ) -> Self {
        let (origin, bucket_count) = match window {
            None => (min_time, 1),
            // Buckets of different lengths have no cheap number, so they are hashed.
            Some(ScanWindow::Calendar(_)) => (min_time, usize::MAX),
            Some(ScanWindow::Fixed(window)) => {
                let origin = window.bucket(bounds.first).0;
                let last = bucket_number(window, origin, window.bucket(bounds.last).0);
                let buckets = last.saturating_add(1);
                (origin, usize::try_from(buckets).unwrap_or(usize::MAX))
            }
        };
        let row_count = usize::try_from(rows).unwrap_or(usize::MAX);
        let cells = group_count
            .checked_mul(bucket_count)
            .filter(|cells| *cells <= row_count.clamp(MAX_MOSTLY_EMPTY_CELLS, MAX_DENSE_CELLS));
        Self {
            window,
            origin,
            bucket_count,
            dense: vec![0; cells.unwrap_or(0)],
            sparse: HashMap::new(),
            keys: Vec::new(),
        }
    }

    /// Makes room for all cells if `rows` rows are likely to fill most of them. Returns the number of slots reserved.
    pub fn reserve(&mut self, rows: u64) -> usize {
        let cells = self.dense.len();
        if rows < cells as u64 || cells > MAX_RESERVED_SLOTS {
            return 0;
        }
        self.keys.reserve(cells);
        cells
    }

    /// The first and last timestamp of the bucket that contains a time.
    #[must_use]
    pub fn bucket(&self, time: i64) -> (i64, i64) {
        match &self.window {
            None => (self.origin, i64::MAX),
            Some(window) => window.bucket(time),
        }
    }

    /// Like [`SlotTable::bucket`], but faster if `time` is in the bucket right after `last`, which is the usual case.
    /// `last` must be the last timestamp of an earlier bucket.
    #[must_use]
    pub fn bucket_after(&self, last: i64, time: i64) -> (i64, i64) {
        match &self.window {
            Some(ScanWindow::Fixed(window)) if time.saturating_sub(last) <= window.every => {
                (last + 1, last.saturating_add(window.every))
            }
            _ => self.bucket(time),
        }
    }

    /// Returns the slot for `group` and the bucket that starts at `start`. Assigns a new slot if there is none.
    pub fn slot(&mut self, group: u32, start: i64) -> usize {
        let next_slot = self.keys.len() as u32;
        let slot = if self.dense.is_empty() {
            *self.sparse.entry((group, start)).or_insert(next_slot)
        } else {
            let bucket = match &self.window {
                None | Some(ScanWindow::Calendar(_)) => 0,
                Some(ScanWindow::Fixed(window)) => {
                    bucket_number(*window, self.origin, start) as usize
                }
            };
            let cell = &mut self.dense[group as usize * self.bucket_count + bucket];
            if *cell == 0 {
                *cell = next_slot + 1;
            }
            *cell - 1
        };
        if slot == next_slot {
            self.keys.push((group, start));
        }
        slot as usize
    }

    /// Frees the lookup tables. [`SlotTable::slot`] must not be called after this.
    pub fn close(&mut self) {
        self.dense = Vec::new();
        self.sparse = HashMap::new();
    }

    /// The group and the bucket start of each slot.
    #[must_use]
    pub fn keys(&self) -> &[(u32, i64)] {
        &self.keys
    }

    /// The slots ordered by group and then by bucket.
    #[must_use]
    pub fn sorted_slots(&self, descending: bool) -> Vec<usize> {
        if self.dense.is_empty() {
            let mut order: Vec<usize> = (0..self.keys.len()).collect();
            order.sort_unstable_by_key(|slot| self.keys[*slot]);
            if descending {
                for group in order.chunk_by_mut(|a, b| self.keys[*a].0 == self.keys[*b].0) {
                    group.reverse();
                }
            }
            return order;
        }
        let mut order = Vec::with_capacity(self.keys.len());
        for group in self.dense.chunks(self.bucket_count) {
            let start = order.len();
            let occupied = group.iter().filter(|slot| **slot != 0);
            order.extend(occupied.map(|slot| *slot as usize - 1));
            if descending {
                order[start..].reverse();
            }
        }
        order
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_start_rounds_down_before_epoch() {
        let window = BucketInterval {
            every: 10,
            offset: 3,
        };
        assert_eq!(window.bucket(13).0, 13);
        assert_eq!(window.bucket(12).0, 3);
        assert_eq!(window.bucket(-8).0, -17);
        assert_eq!(window.bucket(-7).0, -7);
    }

    #[test]
    fn slots_cover_full_i64_time_range() {
        let every = 1 << 60;
        let window = Some(ScanWindow::Fixed(BucketInterval { every, offset: 0 }));
        let mut slots = SlotTable::new(2, window, 100, TimeSpan::ALL, 0);
        let times = [i64::MIN, 0, i64::MAX];
        let mut assigned = Vec::new();
        for group in [0, 1] {
            for time in times {
                let start = slots.bucket(time).0;
                assigned.push(slots.slot(group, start));
            }
        }
        assert_eq!(assigned, [0, 1, 2, 3, 4, 5]);
    }

    #[test]
    fn earliest_bucket_ends_where_the_next_one_starts() {
        let window = ScanWindow::Fixed(BucketInterval {
            every: 10,
            offset: 0,
        });
        let bounds = TimeSpan::new(i64::MIN, i64::MIN + 20);
        let mut slots = SlotTable::new(1, Some(window), 100, bounds, 0);
        assert_eq!(slots.bucket(i64::MIN + 2), (i64::MIN, i64::MIN + 7));
        let assigned =
            [2, 7, 8, 17, 18].map(|offset| slots.slot(0, window.bucket(i64::MIN + offset).0));
        assert_eq!(assigned, [0, 0, 1, 1, 2]);
    }

    #[test]
    fn dense_and_sparse_tables_assign_same_slots() {
        let window = Some(ScanWindow::Fixed(BucketInterval {
            every: 10,
            offset: 0,
        }));
        let mut dense = SlotTable::new(2, window, 0, TimeSpan::new(0, 99), 0);
        let mut sparse = SlotTable::new(2, window, 5, TimeSpan::new(0, i64::MAX), 0);
        for (group, time) in [(0, 5), (1, 5), (0, 17), (1, 9), (0, 3)] {
            let (a, b) = (dense.bucket(time).0, sparse.bucket(time).0);
            assert_eq!(dense.slot(group, a), sparse.slot(group, b));
        }
        for time in 10..40 {
            assert_eq!(dense.bucket_after(9, time), dense.bucket(time));
        }
        assert_eq!(dense.keys(), [(0, 0), (1, 0), (0, 10)]);
        for slots in [dense, sparse] {
            assert_eq!(slots.sorted_slots(false), [0, 2, 1]);
            assert_eq!(slots.sorted_slots(true), [2, 0, 1]);
        }
    }
}
