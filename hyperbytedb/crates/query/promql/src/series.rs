//! Arrays that have an item for each step of a query.

use std::ops::Range;

use indexmap::IndexMap;
use indexmap::map::Entry;

use crate::storage::{Reserved, Storage};
use crate::{Error, Labels, Result};

/// The NaN by which Prometheus marks the end of a series. In an array of steps, it means that there is no value.
pub const STALE: f64 = f64::from_bits(0x7ff0_0000_0000_0002);

pub(crate) fn is_present(value: f64) -> bool {
    value.to_bits() != STALE.to_bits()
}

/// The times at which an expression is evaluated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Steps {
    pub start: i64,
    /// 0 if all steps have the same time, as with `@`.
    pub interval: i64,
    pub count: usize,
}

impl Steps {
    #[must_use]
    pub fn time(self, step: usize) -> i64 {
        self.start + self.interval * step as i64
    }

    #[must_use]
    pub fn end(self) -> i64 {
        self.time(self.count.saturating_sub(1))
    }

    /// The number of steps that lie before `time`.
    pub(crate) fn count_before(self, time: i64) -> usize {
        if time <= self.start {
            return 0;
        }

        let count = match self.interval.unsigned_abs() {
            0 => u64::MAX,
            interval => time.abs_diff(self.start).div_ceil(interval),
        };
        self.count.min(count as usize)
    }

    /// The steps whose times lie in a range.
    pub(crate) fn within(self, times: Range<i64>) -> Range<usize> {
        self.count_before(times.start)..self.count_before(times.end)
    }
}

/// An item for each step from `first` on. Most series live only for a part of a long query.
#[derive(Debug, Clone, Default)]
pub(crate) struct StepArray<T> {
    pub first: usize,
    pub items: Vec<T>,
}

impl<T: Clone> StepArray<T> {
    pub fn range(&self) -> Range<usize> {
        self.first..self.first + self.items.len()
    }

    pub fn get(&self, step: usize) -> Option<&T> {
        self.items.get(step.checked_sub(self.first)?)
    }

    pub fn iter(&self) -> impl Iterator<Item = (usize, &T)> {
        self.range().zip(&self.items)
    }

    /// The items of some steps. Those that are new get the value `empty`.
    pub fn cover(
        &mut self,
        steps: Range<usize>,
        empty: T,
        memory: &mut Reserved<'_>,
    ) -> Result<&mut [T]> {
        if self.items.is_empty() {
            self.first = steps.start;
        }

        let before = self.first.saturating_sub(steps.start);
        let after = steps.end.saturating_sub(self.range().end);
        if before + after > 0 {
            memory.grow((before + after) * size_of::<T>())?;
            self.items.reserve_exact(before + after);
            self.items
                .splice(..0, std::iter::repeat_n(empty.clone(), before));
            self.items.extend(std::iter::repeat_n(empty, after));
            self.first -= before;
        }
        Ok(&mut self.items[steps.start - self.first..steps.end - self.first])
    }
}

/// The steps at which some series have a value.
pub(crate) type StepMask = StepArray<bool>;

impl StepMask {
    pub fn contains(&self, step: usize) -> bool {
        self.get(step) == Some(&true)
    }

    /// Adds the steps of `values`. Returns false if one of them was there already.
    pub fn add(&mut self, values: &Values, memory: &mut Reserved<'_>) -> Result<bool> {
        let mut are_new = true;
        let marks = self.cover(values.range(), false, memory)?;
        for (mark, &value) in marks.iter_mut().zip(&values.items) {
            are_new &= !(*mark && is_present(value));
            *mark |= is_present(value);
        }
        Ok(are_new)
    }
}

pub(crate) type Values = StepArray<f64>;

impl Values {
    pub fn at(&self, step: usize) -> Option<f64> {
        self.get(step).copied().filter(|value| is_present(*value))
    }

    /// The steps that have a value.
    pub fn present(&self) -> impl Iterator<Item = (usize, f64)> {
        self.iter()
            .map(|(step, value)| (step, *value))
            .filter(|(_, value)| is_present(*value))
    }

    pub fn from_fn(steps: Range<usize>, mut value: impl FnMut(usize) -> Option<f64>) -> Self {
        Self {
            first: steps.start,
            items: steps.map(|step| value(step).unwrap_or(STALE)).collect(),
        }
    }

    /// Replaces or removes each value.
    pub fn update(&mut self, mut change: impl FnMut(usize, f64) -> Option<f64>) {
        for (step, value) in self.range().zip(&mut self.items) {
            if is_present(*value) {
                *value = change(step, *value).unwrap_or(STALE);
            }
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Series {
    pub labels: Labels,
    pub values: Values,
}

impl Series {
    pub fn is_empty(&self) -> bool {
        self.values.present().next().is_none()
    }

    pub fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.labels.memory_bytes() + size_of_val(self.values.items.as_slice())
    }
}

/// Receives the series of a vector. Each has a value, and no two have the same labels.
pub(crate) type Sink<'a> = dyn FnMut(Series) -> Result<()> + 'a;

/// Passes a series on, unless it has no value.
pub(crate) fn emit(sink: &mut Sink<'_>, labels: Labels, values: Values) -> Result<()> {
    let series = Series { labels, values };
    if series.is_empty() {
        return Ok(());
    }
    sink(series)
}

/// Something for each set of labels, in the order of their arrival, so that a result does not depend on a hash.
pub(crate) struct Groups<'a, T> {
    pub entries: IndexMap<Labels, T, foldhash::fast::RandomState>,
    pub memory: Reserved<'a>,
}

impl<'a, T: Default> Groups<'a, T> {
    pub fn new(storage: &'a dyn Storage) -> Self {
        Self {
            entries: IndexMap::default(),
            memory: Reserved::new(storage),
        }
    }

    /// The group with these labels, and the reservation for what is added to it.
    pub fn entry(&mut self, key: Labels) -> Result<(&mut T, &mut Reserved<'a>)> {
        let group = match self.entries.entry(key) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                // The map doubles when it is full.
                let slot_bytes = 2 * size_of::<(Labels, T, [usize; 2])>();
                self.memory.grow(slot_bytes + entry.key().memory_bytes())?;
                entry.insert(T::default())
            }
        };
        Ok((group, &mut self.memory))
    }
}

impl Groups<'_, Values> {
    /// Joins series that have come to have the same labels. They must not have a value at the same step.
    pub fn merge(&mut self, series: Series) -> Result<()> {
        let (values, memory) = self.entry(series.labels.clone())?;
        if values.items.is_empty() {
            memory.grow(size_of_val(series.values.items.as_slice()))?;
            *values = series.values;
            return Ok(());
        }

        let merged = values.cover(series.values.range(), STALE, memory)?;
        for (known, &added) in merged.iter_mut().zip(&series.values.items) {
            if is_present(*known) && is_present(added) {
                return Err(Error::Execution(format!(
                    "vector cannot contain metrics with the same labelset: {:?}",
                    series.labels
                )));
            }
            if is_present(added) {
                *known = added;
            }
        }
        Ok(())
    }

    pub fn emit_all(self, sink: &mut Sink<'_>) -> Result<()> {
        let mut entries = self.entries.into_iter();
        entries.try_for_each(|(labels, values)| emit(sink, labels, values))
    }
}
