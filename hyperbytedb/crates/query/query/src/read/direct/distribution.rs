//! The distribution of a slot's values. Integers in a narrow range use a histogram; other values are stored in a list.

use std::cmp::Ordering;

use storage::simd;

/// The maximum number of histogram counters, chosen so that they fit in the CPU cache.
const MAX_COUNTERS: usize = 1 << 16;
/// A histogram may always use this many counters, even if it holds very few values.
const MIN_COUNTERS: usize = 16;

pub trait NumericValue: Copy + Default + PartialOrd + Send + Sync + 'static {
    /// The distance from `low` to this value; `None` for floats and for very large distances.
    fn offset_from(self, low: Self) -> Option<usize>;
    /// This value plus an offset.
    fn add_offset(self, steps: usize) -> Self;
    fn to_f64(self) -> f64;
    /// The difference between this value and a smaller one.
    fn minus(self, smaller: Self) -> f64;
}

impl NumericValue for i64 {
    fn offset_from(self, low: i64) -> Option<usize> {
        usize::try_from(self.checked_sub(low)?).ok()
    }
    fn minus(self, smaller: i64) -> f64 {
        self.abs_diff(smaller) as f64
    }
    fn add_offset(self, steps: usize) -> i64 {
        self.wrapping_add_unsigned(steps as u64)
    }
    fn to_f64(self) -> f64 {
        self as f64
    }
}

impl NumericValue for u64 {
    fn offset_from(self, low: u64) -> Option<usize> {
        usize::try_from(self.checked_sub(low)?).ok()
    }
    fn minus(self, smaller: u64) -> f64 {
        self.abs_diff(smaller) as f64
    }
    fn add_offset(self, steps: usize) -> u64 {
        self.wrapping_add(steps as u64)
    }
    fn to_f64(self) -> f64 {
        self as f64
    }
}

impl NumericValue for f64 {
    fn offset_from(self, _low: f64) -> Option<usize> {
        None
    }
    fn minus(self, smaller: f64) -> f64 {
        self - smaller
    }
    fn add_offset(self, _steps: usize) -> f64 {
        self
    }
    fn to_f64(self) -> f64 {
        self
    }
}

/// An unordered collection of values.
#[derive(Debug, Clone, Default)]
pub struct ValueDistribution<V> {
    /// The value that `counts[0]` counts.
    low: V,
    counts: Vec<u64>,
    /// Holds all values in place of `counts` once their range is too wide for a histogram.
    list: Vec<V>,
    total: usize,
}

fn compare<V: NumericValue>(a: &V, b: &V) -> Ordering {
    a.partial_cmp(b).unwrap_or(Ordering::Equal)
}

impl<V: NumericValue> ValueDistribution<V> {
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
        if self.ensure_counters(low, high, values.len()) {
            let low = self.low;
            let counts = self.counts.as_mut_slice();
            for value in values {
                // `ensure_counters` has created the counter.
                if let Some(count) = value.offset_from(low).and_then(|step| counts.get_mut(step)) {
                    *count += 1;
                }
            }
        } else {
            self.list.extend_from_slice(values);
        }
        self.total += values.len();
    }

    pub fn merge_from(&mut self, other: &Self) {
        if other.counts.is_empty() {
            return self.add(&other.list);
        }
        let high = other.low.add_offset(other.counts.len() - 1);
        if self.ensure_counters(other.low, high, other.total) {
            let from = other.low.offset_from(self.low).unwrap_or_default();
            for (count, other_count) in self.counts[from..].iter_mut().zip(&other.counts) {
                *count += other_count;
            }
        } else {
            self.list.extend(other.counted_values());
        }
        self.total += other.total;
    }

    /// Extends the histogram to cover `low` to `high`. Returns false if the values must be stored in the list instead.
    fn ensure_counters(&mut self, low: V, high: V, new_values: usize) -> bool {
        if !self.list.is_empty() {
            return false;
        }
        let mut from = low;
        let mut to = high;
        if let Some(last) = self.counts.len().checked_sub(1) {
            let end = self.low.add_offset(last);
            from = if self.low < low { self.low } else { low };
            to = if end > high { end } else { high };
        }
        let max_counters = (2 * (self.total + new_values)).clamp(MIN_COUNTERS, MAX_COUNTERS);
        match to.offset_from(from).filter(|steps| *steps < max_counters) {
            Some(steps) => {
                if !self.counts.is_empty() {
                    let prepended = self.low.offset_from(from).unwrap_or_default();
                    self.counts.splice(0..0, std::iter::repeat_n(0, prepended));
                }
                self.low = from;
                self.counts.resize(steps + 1, 0);
                true
            }
            None => {
                self.list = self.counted_values().collect();
                self.counts = Vec::new();
                false
            }
        }
    }

    /// Expands the counters back into values.
    fn counted_values(&self) -> impl Iterator<Item = V> + '_ {
        let counts = self.counts.iter().enumerate();
        counts.flat_map(|(step, count)| {
            std::iter::repeat_n(
                self.low.add_offset(step),
                usize::try_from(*count).unwrap_or(0),
            )
        })
    }

    /// Returns the value at index `rank` in ascending order, and the number of smaller values. `rank` must be in range.
    pub fn value_at_rank(&mut self, rank: usize) -> (V, usize) {
        if self.list.is_empty() {
            let mut smaller_count = 0;
            for (step, count) in self.counts.iter().enumerate() {
                let cumulative = smaller_count + usize::try_from(*count).unwrap_or(usize::MAX);
                if rank < cumulative {
                    return (self.low.add_offset(step), smaller_count);
                }
                smaller_count = cumulative;
            }
            return (self.low, 0);
        }
        let rank = rank.min(self.list.len() - 1);
        let (before, value, _) = self.list.select_nth_unstable_by(rank, compare);
        let value = *value;
        (value, before.iter().filter(|other| **other < value).count())
    }

    /// The most frequent value; `None` if several are equally frequent.
    pub fn mode(&mut self) -> Option<V> {
        if self.list.is_empty() {
            let max_count = self.counts.iter().max()?;
            let mut steps = self.counts.iter().enumerate();
            let (step, _) = steps.find(|(_, count)| *count == max_count)?;
            let is_unique = steps.all(|(_, count)| count != max_count);
            return is_unique.then(|| self.low.add_offset(step));
        }
        self.list.sort_unstable_by(compare);
        let runs = || self.list.chunk_by(|a, b| a == b);
        let max_count = runs().map(<[V]>::len).max()?;
        let mut runs = runs().filter(|run| run.len() == max_count);
        let value = runs.next()?.first().copied();
        if runs.next().is_some() {
            return None;
        }
        value
    }

    pub fn distinct_count(&mut self) -> usize {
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
        fn distribution_agrees_with_a_sorted_list(parts in prop::collection::vec(
            (prop::collection::vec(value(), 0..40), any::<bool>()), 0..6)) {
            let (mut distribution, mut sorted) = (ValueDistribution::default(), Vec::new());
            for (values, via_merge) in parts {
                if via_merge {
                    let mut other = ValueDistribution::default();
                    other.add(&values);
                    distribution.merge_from(&other);
                } else {
                    distribution.add(&values);
                }
                sorted.extend(values);
            }
            sorted.sort_unstable();
            prop_assert_eq!(distribution.len(), sorted.len());
            for (rank, value) in sorted.iter().enumerate() {
                let smaller = sorted.partition_point(|other| other < value);
                prop_assert_eq!(distribution.value_at_rank(rank), (*value, smaller));
            }
            let runs = || sorted.chunk_by(|a, b| a == b);
            let max_count = runs().map(<[i64]>::len).max();
            let modes: Vec<i64> = runs().filter(|run| Some(run.len()) == max_count).map(|run| run[0]).collect();
            prop_assert_eq!(distribution.mode(), modes.first().copied().filter(|_| modes.len() == 1));
            sorted.dedup();
            prop_assert_eq!(distribution.distinct_count(), sorted.len());
        }
    }
}
