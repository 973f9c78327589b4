//! Accumulators for aggregate functions. An accumulator holds the state of one aggregate for every slot, where a slot
//! is one time bucket of one group. Each update adds a slice of rows that belong to one slot.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{
    Array, ArrayRef, ArrowPrimitiveType, BooleanArray, Int64Array, PrimitiveArray, StringArray,
};
use points::FieldType;
use storage::simd::position_of_extreme;
use storage::{BlockValues, SeriesId};

use super::entries::Entries;
use super::merging::{Merge, MergeAny};
use super::{statistics, sums};
use crate::scan::{AggregateCall, AggregateFunction, SelectorRule};

/// Accumulates one aggregate.
pub trait Accumulator: MergeAny + Send {
    /// Announces the series to which the next rows belong.
    fn begin_series(&mut self, _series: SeriesId) {}
    /// Makes room for this many slots at once, which spares the copies of growing.
    fn reserve(&mut self, _slots: usize) {}
    /// Adds the entries in `range` to a slot. Their times must be ascending.
    fn update(&mut self, slot: usize, entries: &Entries<'_>, range: Range<usize>);
    /// Adds the summarized blocks in `range` to a slot. By default, each block counts as a row with its selected value.
    fn update_blocks(
        &mut self,
        slot: usize,
        blocks: &BlockValues,
        starts: &[i64],
        range: Range<usize>,
    ) {
        let times = blocks.times.as_deref().unwrap_or(starts);
        self.update(slot, &Entries::dense(&blocks.values, times), range);
    }
    /// Returns the results of the slots in the given order. With `with_time`, a column of times follows the values,
    /// unless [`Accumulator::second_pass`] finds the times in a second pass.
    fn finish(&mut self, order: &[usize], with_time: bool) -> Vec<ArrayRef>;
    /// Returns true if a result does not fit its type.
    fn has_overflow(&self) -> bool {
        false
    }
    /// The bytes used by buffered values. Zero for accumulators that keep only a few numbers per slot.
    fn bytes(&self) -> usize {
        0
    }
    /// Returns true if the result does not depend on the order of the rows.
    fn is_order_independent(&self) -> bool {
        true
    }
    /// Returns a factory for the accumulators of a second pass over all rows. That pass finds the times of the results.
    fn second_pass(&mut self, _descending: bool) -> Option<AccumulatorFactory> {
        None
    }
}

/// Creates accumulators with the same slot numbers as the original one.
pub type AccumulatorFactory = Box<dyn Fn() -> Box<dyn Accumulator> + Send + Sync>;

/// Creates the accumulator for a call.
#[must_use]
pub fn new_accumulator(call: &AggregateCall) -> Box<dyn Accumulator> {
    use AggregateFunction::{CheckedSum, Count, First, Max, Mean, Min, Sum};
    if let Some(accumulator) = statistics::new_accumulator(call) {
        return accumulator;
    }
    match (call.function, call.field.field_type) {
        (Count, _) => Box::new(CountAccumulator(Vec::new())),
        (Sum, field_type) => sums::new_sum(field_type),
        (CheckedSum, field_type) => sums::new_checked_sum(field_type),
        (Mean, field_type) => sums::new_mean(field_type),
        (function, field_type) => {
            let selector = match function {
                Min => SelectorRule::Min,
                Max => SelectorRule::Max,
                First => SelectorRule::First,
                _ => SelectorRule::Last,
            };
            match field_type {
                FieldType::Float => Box::new(
                    SelectorAccumulator::<PrimitiveSelector<Float64Type>>::new(selector),
                ),
                FieldType::Integer => Box::new(
                    SelectorAccumulator::<PrimitiveSelector<Int64Type>>::new(selector),
                ),
                FieldType::Unsigned => Box::new(
                    SelectorAccumulator::<PrimitiveSelector<UInt64Type>>::new(selector),
                ),
                FieldType::Boolean => {
                    Box::new(SelectorAccumulator::<BooleanSelector>::new(selector))
                }
                FieldType::String => Box::new(SelectorAccumulator::<StringSelector>::new(selector)),
            }
        }
    }
}

/// The state of a slot, created if necessary.
pub fn slot_mut<T: Default + Clone>(slots: &mut Vec<T>, slot: usize) -> &mut T {
    if slots.len() <= slot {
        slots.resize(slot + 1, T::default());
    }
    &mut slots[slot]
}

/// A `count` accumulator with the given counts.
#[must_use]
pub fn from_counts(slots: Vec<i64>) -> Box<dyn Accumulator> {
    Box::new(CountAccumulator(slots))
}

/// Accumulates `count`.
struct CountAccumulator(Vec<i64>);

impl Accumulator for CountAccumulator {
    fn reserve(&mut self, slots: usize) {
        self.0.reserve(slots);
    }

    fn update(&mut self, slot: usize, entries: &Entries<'_>, range: Range<usize>) {
        *slot_mut(&mut self.0, slot) += entries.count(range) as i64;
    }

    fn update_blocks(
        &mut self,
        slot: usize,
        blocks: &BlockValues,
        _starts: &[i64],
        range: Range<usize>,
    ) {
        *slot_mut(&mut self.0, slot) += blocks.counts[range].iter().sum::<i64>();
    }

    fn finish(&mut self, order: &[usize], _with_time: bool) -> Vec<ArrayRef> {
        let counts = order.iter().map(|slot| self.0.get(*slot).copied());
        let counts = counts.map(|count| count.filter(|count| *count > 0));
        vec![Arc::new(counts.collect::<Int64Array>())]
    }
}

impl Merge for CountAccumulator {
    fn merge_same(&mut self, other: &Self, slots: &[usize]) {
        for (count, slot) in other.0.iter().zip(slots) {
            *slot_mut(&mut self.0, *slot) += count;
        }
    }
}

/// Value types that selectors support.
trait SelectorType: Send + 'static {
    const IS_BOOLEAN: bool = false;

    type Array: Array + 'static;
    type Value: PartialOrd + Clone + Send + 'static;
    fn value(array: &Self::Array, row: usize) -> Self::Value;
    fn array(values: Vec<Option<Self::Value>>) -> ArrayRef;
    /// The length of a text.
    fn heap_bytes(_value: &Self::Value) -> usize {
        0
    }
    /// The first row with the smallest or the largest value, if it can be found faster than row by row.
    fn find_extreme(
        _array: &Self::Array,
        _range: Range<usize>,
        _selector: SelectorRule,
    ) -> Option<usize> {
        None
    }
}

struct PrimitiveSelector<T>(std::marker::PhantomData<fn() -> T>);

impl<T: ArrowPrimitiveType> SelectorType for PrimitiveSelector<T>
where
    T::Native: PartialOrd,
{
    type Array = PrimitiveArray<T>;
    type Value = T::Native;
    fn value(array: &PrimitiveArray<T>, row: usize) -> T::Native {
        array.value(row)
    }
    fn array(values: Vec<Option<T::Native>>) -> ArrayRef {
        Arc::new(PrimitiveArray::<T>::from_iter(values))
    }
    fn find_extreme(
        array: &PrimitiveArray<T>,
        range: Range<usize>,
        selector: SelectorRule,
    ) -> Option<usize> {
        if array.null_count() > 0 {
            return None;
        }
        let values = &array.values()[range.clone()];
        let offset = match selector {
            SelectorRule::Min => position_of_extreme(values, |a, b| a < b),
            _ => position_of_extreme(values, |a, b| a > b),
        };
        Some(range.start + offset?)
    }
}

struct BooleanSelector;

impl SelectorType for BooleanSelector {
    const IS_BOOLEAN: bool = true;

    type Array = BooleanArray;
    type Value = bool;
    fn value(array: &BooleanArray, row: usize) -> bool {
        array.value(row)
    }
    fn array(values: Vec<Option<bool>>) -> ArrayRef {
        Arc::new(BooleanArray::from(values))
    }
}

struct StringSelector;

impl SelectorType for StringSelector {
    type Array = StringArray;
    type Value = String;
    fn value(array: &StringArray, row: usize) -> String {
        array.value(row).to_string()
    }
    fn array(values: Vec<Option<String>>) -> ArrayRef {
        Arc::new(StringArray::from(values))
    }
    fn heap_bytes(value: &String) -> usize {
        value.len()
    }
}

/// Accumulates `min`, `max`, `first` and `last`. Stores the selected point for each slot.
struct SelectorAccumulator<P: SelectorType> {
    selector: SelectorRule,
    points: Vec<Option<(i64, P::Value)>>,
    heap_bytes: usize,
}

impl<P: SelectorType> SelectorAccumulator<P> {
    fn new(selector: SelectorRule) -> Self {
        Self {
            selector,
            points: Vec::new(),
            heap_bytes: 0,
        }
    }

    fn offer(&mut self, slot: usize, time: i64, value: P::Value) {
        let is_better = match self.points.get(slot) {
            Some(Some((current_time, current))) => {
                // No field holds NaN.
                let by_value = value.partial_cmp(current).unwrap_or(Ordering::Equal);
                self.selector
                    .wins(time.cmp(current_time), by_value, P::IS_BOOLEAN)
            }
            _ => true,
        };
        if is_better {
            if self.points.len() <= slot {
                self.points.resize(slot + 1, None);
            }
            self.heap_bytes += P::heap_bytes(&value);
            if let Some((_, previous)) = self.points[slot].replace((time, value)) {
                self.heap_bytes -= P::heap_bytes(&previous);
            }
        }
    }

    /// Returns the entry that the selector picks from `range`. `array` has the values of `entries`.
    fn best_entry(
        &self,
        entries: &Entries<'_>,
        array: &P::Array,
        range: Range<usize>,
    ) -> Option<usize> {
        match self.selector {
            SelectorRule::First => entries.first(range),
            SelectorRule::Last => entries.last(range),
            _ if let Some(entry) = P::find_extreme(array, range.clone(), self.selector) => {
                Some(entry)
            }
            SelectorRule::Min | SelectorRule::Max => {
                let mut best = entries.first(range.clone())?;
                let mut value = P::value(array, best);
                entries.visit(best + 1..range.end, |entry| {
                    let other = P::value(array, entry);
                    let is_better = match self.selector {
                        SelectorRule::Min => other < value,
                        _ => other > value,
                    };
                    if is_better {
                        best = entry;
                        value = other;
                    }
                });
                Some(best)
            }
        }
    }
}

impl<P: SelectorType> Accumulator for SelectorAccumulator<P> {
    fn reserve(&mut self, slots: usize) {
        self.points.reserve(slots);
    }

    fn update(&mut self, slot: usize, entries: &Entries<'_>, range: Range<usize>) {
        let Some(array) = entries.values.as_any().downcast_ref::<P::Array>() else {
            return;
        };
        if let Some(entry) = self.best_entry(entries, array, range) {
            self.offer(slot, entries.time(entry), P::value(array, entry));
        }
    }

    fn finish(&mut self, order: &[usize], with_time: bool) -> Vec<ArrayRef> {
        let point = |slot: &usize| self.points.get(*slot).cloned().flatten();
        let values = P::array(
            order
                .iter()
                .map(|slot| point(slot).map(|(_, v)| v))
                .collect(),
        );
        let mut arrays = vec![values];
        if with_time {
            let times = order.iter().map(|slot| point(slot).map(|(time, _)| time));
            arrays.push(Arc::new(times.collect::<Int64Array>()));
        }
        arrays
    }

    fn bytes(&self) -> usize {
        // `finish` copies the texts.
        2 * self.heap_bytes
    }
}

impl<P: SelectorType> Merge for SelectorAccumulator<P> {
    fn merge_same(&mut self, other: &Self, slots: &[usize]) {
        for (point, slot) in other.points.iter().zip(slots) {
            if let Some((time, value)) = point {
                self.offer(*slot, *time, value.clone());
            }
        }
    }
}
