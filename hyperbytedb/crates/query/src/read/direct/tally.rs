//! The values of a slot. Integers that are close together are counted; other values are stored one by one.

use std::cmp::Ordering;

use storage::simd;

/// The maximum number of counters, so that they stay in the cache.
const WIDTH_MAX: usize = 1 << 16;
/// The number of counters that is allowed even for very few values.
const WIDTH_MIN: usize = 16;

pub trait Number: Copy + Default + PartialOrd + Send + Sync + 'static {
    /// The number of steps by which the value exceeds another; `None` for floats and for very large distances.
    fn steps_above(self, low: Self) -> Option<usize>;
    /// The value this many steps higher.
    fn up(self, steps: usize) -> Self;
    fn float(self) -> f64;
    /// The difference to a smaller value.
    fn minus(self, smaller: Self) -> f64;
}

impl Number for i64 {
    fn steps_above(self, low: i64) -> Option<usize> {
        usize::try_from(self.checked_sub(low)?).ok()
    }
    fn minus(self, smaller: i64) -> f64 {
        self.wrapping_sub(smaller) as f64
    }
    fn up(self, steps: usize) -> i64 {
        self.wrapping_add_unsigned(steps as u64)
    }
    fn float(self) -> f64 {
        self as f64
    }
}

impl Number for u64 {
    fn steps_above(self, low: u64) -> Option<usize> {
        usize::try_from(self.checked_sub(low)?).ok()
    }
    fn minus(self, smaller: u64) -> f64 {
        self.wrapping_sub(smaller) as f64
    }
    fn up(self, steps: usize) -> u64 {
        self.wrapping_add(steps as u64)
    }
    fn float(self) -> f64 {
        self as f64
    }
}

impl Number for f64 {
    fn steps_above(self, _low: f64) -> Option<usize> {
        None
    }
    fn minus(self, smaller: f64) -> f64 {
        self - smaller
    }
    fn up(self, _steps: usize) -> f64 {
        self
    }
    fn float(self) -> f64 {
        self
    }
}

/// An unordered collection of values.
#[derive(Debug, Clone, Default)]
pub struct Tally<V> {
    /// The value of the first counter.
    low: V,
    counts: Vec<u64>,
    /// All values, once they cannot be counted any more.
    list: Vec<V>,
    total: usize,
}

fn compare<V: Number>(a: &V, b: &V) -> Ordering {
    a.partial_cmp(b).unwrap_or(Ordering::Equal)
}

impl<V: Number> Tally<V> {
    pub fn len(&self) -> usize {
        self.total
    }

    /// The memory that the values occupy, in bytes.
    pub fn bytes(&self) -> usize {
        self.counts.capacity() * 8 + self.list.capacity() * size_of::<V>()
    }

    pub fn add(&mut self, values: &[V]) {
        let Some((low, high)) = simd::bounds(values) else {
            return;
        };
        if self.make_room(low, high, values.len()) {
            let (low, counts) = (self.low, self.counts.as_mut_slice());
            for value in values {
                // `make_room` has created the counter.
                if let Some(count) = value.steps_above(low).and_then(|step| counts.get_mut(step)) {
                    *count += 1;
                }
            }
        } else {
            self.list.extend_from_slice(values);
        }
        self.total += values.len();
    }

    pub fn add_all(&mut self, other: &Self) {
        if other.counts.is_empty() {
            return self.add(&other.list);
        }
        let high = other.low.up(other.counts.len() - 1);
        if self.make_room(other.low, high, other.total) {
            let from = other.low.steps_above(self.low).unwrap_or_default();
            for (count, more) in self.counts[from..].iter_mut().zip(&other.counts) {
                *count += more;
            }
        } else {
            self.list.extend(other.each());
        }
        self.total += other.total;
    }

    /// Ensures that all values from `low` to `high` have counters. Returns false if values are stored one by one from
    /// now on.
    fn make_room(&mut self, low: V, high: V, more: usize) -> bool {
        if !self.list.is_empty() {
            return false;
        }
        let (mut from, mut to) = (low, high);
        if let Some(last) = self.counts.len().checked_sub(1) {
            let end = self.low.up(last);
            from = if self.low < low { self.low } else { low };
            to = if end > high { end } else { high };
        }
        let width_max = (2 * (self.total + more)).clamp(WIDTH_MIN, WIDTH_MAX);
        match to.steps_above(from).filter(|steps| *steps < width_max) {
            Some(steps) => {
                if !self.counts.is_empty() {
                    let lower = self.low.steps_above(from).unwrap_or_default();
                    self.counts.splice(0..0, std::iter::repeat_n(0, lower));
                }
                self.low = from;
                self.counts.resize(steps + 1, 0);
                true
            }
            None => {
                self.list = self.each().collect();
                self.counts = Vec::new();
                false
            }
        }
    }

    /// The counted values.
    fn each(&self) -> impl Iterator<Item = V> + '_ {
        let counts = self.counts.iter().enumerate();
        counts.flat_map(|(step, count)| {
            std::iter::repeat_n(self.low.up(step), usize::try_from(*count).unwrap_or(0))
        })
    }

    /// The value at an index in ascending order, and the number of smaller values. The index must exist.
    pub fn at(&mut self, place: usize) -> (V, usize) {
        if self.list.is_empty() {
            let mut smaller = 0;
            for (step, count) in self.counts.iter().enumerate() {
                let until = smaller + usize::try_from(*count).unwrap_or(usize::MAX);
                if place < until {
                    return (self.low.up(step), smaller);
                }
                smaller = until;
            }
            return (self.low, 0);
        }
        let place = place.min(self.list.len() - 1);
        let (before, value, _) = self.list.select_nth_unstable_by(place, compare);
        let value = *value;
        (value, before.iter().filter(|other| **other < value).count())
    }

    /// The most frequent value; `None` if several are equally frequent.
    pub fn mode(&mut self) -> Option<V> {
        if self.list.is_empty() {
            let most = self.counts.iter().max()?;
            let mut steps = self.counts.iter().enumerate();
            let (step, _) = steps.find(|(_, count)| *count == most)?;
            let is_alone = steps.all(|(_, count)| count != most);
            return is_alone.then(|| self.low.up(step));
        }
        self.list.sort_unstable_by(compare);
        let runs = || self.list.chunk_by(|a, b| a == b);
        let most = runs().map(<[V]>::len).max()?;
        let mut runs = runs().filter(|run| run.len() == most);
        let value = runs.next()?.first().copied();
        value.filter(|_| runs.next().is_none())
    }

    pub fn distinct(&mut self) -> usize {
        if self.list.is_empty() {
            return self.counts.iter().filter(|count| **count > 0).count();
        }
        self.list.sort_unstable_by(compare);
        self.list.chunk_by(|a, b| a == b).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn value() -> impl Strategy<Value = i64> {
        prop_oneof![0..50_i64, -1000..1000_i64, any::<i64>()]
    }

    proptest! {
        #[test]
        fn it_knows_what_a_sorted_list_knows(parts in prop::collection::vec(
            (prop::collection::vec(value(), 0..40), any::<bool>()), 0..6)) {
            let (mut tally, mut sorted) = (Tally::default(), Vec::new());
            for (values, apart) in parts {
                if apart {
                    let mut other = Tally::default();
                    other.add(&values);
                    tally.add_all(&other);
                } else {
                    tally.add(&values);
                }
                sorted.extend(values);
            }
            sorted.sort_unstable();
            prop_assert_eq!(tally.len(), sorted.len());
            for (place, value) in sorted.iter().enumerate() {
                let smaller = sorted.partition_point(|other| other < value);
                prop_assert_eq!(tally.at(place), (*value, smaller));
            }
            let runs = || sorted.chunk_by(|a, b| a == b);
            let most = runs().map(<[i64]>::len).max();
            let modes: Vec<i64> = runs().filter(|run| Some(run.len()) == most).map(|run| run[0]).collect();
            prop_assert_eq!(tally.mode(), modes.first().copied().filter(|_| modes.len() == 1));
            sorted.dedup();
            prop_assert_eq!(tally.distinct(), sorted.len());
        }
    }
}
