//! Aggregates that depend on the distribution of a slot's values.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{Array, ArrayRef, ArrowPrimitiveType, Float64Array, Int64Array, PrimitiveArray};
use points::FieldType;

use super::accumulate::{Accumulator, AccumulatorFactory, slot_mut};
use super::distribution::{NumericValue, ValueDistribution};
use super::entries::Entries;
use super::merging::Merge;
use crate::scan::{AggregateCall, AggregateFunction, Percent};

/// The statistic to compute.
#[derive(Debug, Clone, Copy)]
enum DistributionStatistic {
    Median,
    Percentile(Percent),
    CountDistinct,
    Mode,
}

/// Creates the accumulator for a call; `None` if the function does not depend on the distribution.
#[must_use]
pub fn new_accumulator(call: &AggregateCall) -> Option<Box<dyn Accumulator>> {
    Some(match call.field.field_type {
        FieldType::Float => typed_accumulator::<Float64Type>(call.function)?,
        FieldType::Unsigned => typed_accumulator::<UInt64Type>(call.function)?,
        _ => typed_accumulator::<Int64Type>(call.function)?,
    })
}

fn typed_accumulator<T: ArrowPrimitiveType<Native: NumericValue>>(
    function: AggregateFunction,
) -> Option<Box<dyn Accumulator>> {
    let statistic = match function {
        AggregateFunction::Stddev => return Some(Box::new(StddevAccumulator::<T>::default())),
        AggregateFunction::Median => DistributionStatistic::Median,
        AggregateFunction::Percentile(percent) => DistributionStatistic::Percentile(percent),
        AggregateFunction::CountDistinct => DistributionStatistic::CountDistinct,
        AggregateFunction::Mode => DistributionStatistic::Mode,
        _ => return None,
    };
    Some(Box::new(DistributionAccumulator::<T> {
        statistic,
        slots: Vec::new(),
    }))
}

/// Calls a function for each contiguous run of non-null values.
fn for_each_valid_slice<T: ArrowPrimitiveType>(
    values: &ArrayRef,
    range: Range<usize>,
    visit: &mut dyn FnMut(&[T::Native]),
) {
    let Some(array) = values.as_any().downcast_ref::<PrimitiveArray<T>>() else {
        return;
    };
    match array.nulls().filter(|nulls| nulls.null_count() > 0) {
        None => visit(&array.values()[range]),
        Some(nulls) => {
            let nulls = nulls.slice(range.start, range.len());
            for (from, to) in nulls.valid_slices() {
                visit(&array.values()[range.start + from..range.start + to]);
            }
        }
    }
}

/// Accumulates `median`, `percentile`, `count(distinct)` and `mode`.
struct DistributionAccumulator<T: ArrowPrimitiveType> {
    statistic: DistributionStatistic,
    slots: Vec<ValueDistribution<T::Native>>,
}

impl<T: ArrowPrimitiveType<Native: NumericValue>> DistributionAccumulator<T> {
    fn map_slots<R>(
        &mut self,
        order: &[usize],
        compute: impl Fn(&mut ValueDistribution<T::Native>) -> Option<R>,
    ) -> Vec<Option<R>> {
        let compute_slot = |slot: &usize| {
            let distribution = self.slots.get_mut(*slot)?;
            (distribution.len() > 0)
                .then(|| compute(distribution))
                .flatten()
        };
        order.iter().map(compute_slot).collect()
    }
}

fn median<V: NumericValue>(distribution: &mut ValueDistribution<V>) -> f64 {
    let middle = distribution.len() / 2;
    let (upper, _) = distribution.value_at_rank(middle);
    if distribution.len() % 2 == 1 {
        return upper.to_f64();
    }
    let (lower, _) = distribution.value_at_rank(middle - 1);
    lower.to_f64() + upper.minus(lower) / 2.0
}

impl<T: ArrowPrimitiveType<Native: NumericValue>> Accumulator for DistributionAccumulator<T> {
    fn update(&mut self, slot: usize, entries: &Entries<'_>, range: Range<usize>) {
        let distribution = slot_mut(&mut self.slots, slot);
        for_each_valid_slice::<T>(entries.values, range, &mut |values| {
            distribution.add(values)
        });
    }

    fn finish(&mut self, order: &[usize], _with_time: bool) -> Vec<ArrayRef> {
        vec![match self.statistic {
            DistributionStatistic::Median => {
                let medians = self.map_slots(order, |distribution| Some(median(distribution)));
                Arc::new(Float64Array::from(medians)) as ArrayRef
            }
            DistributionStatistic::CountDistinct => {
                let counts = self.map_slots(order, |distribution| {
                    i64::try_from(distribution.distinct_count()).ok()
                });
                Arc::new(Int64Array::from(counts))
            }
            DistributionStatistic::Mode => Arc::new(PrimitiveArray::<T>::from_iter(
                self.map_slots(order, ValueDistribution::mode),
            )),
            DistributionStatistic::Percentile(percent) => {
                let value = |distribution: &mut ValueDistribution<T::Native>| {
                    let rank = percent.rank(distribution.len())?;
                    Some(distribution.value_at_rank(rank).0)
                };
                let values = self.map_slots(order, value);
                Arc::new(PrimitiveArray::<T>::from_iter(values))
            }
        }]
    }

    fn bytes(&self) -> usize {
        self.slots.iter().map(ValueDistribution::bytes).sum()
    }

    fn second_pass(&mut self, descending: bool) -> Option<AccumulatorFactory> {
        let DistributionStatistic::Percentile(percent) = self.statistic else {
            return None;
        };
        let slots: Vec<usize> = (0..self.slots.len()).collect();
        let targets = self.map_slots(&slots, |distribution| {
            let rank = percent.rank(distribution.len())?;
            let (value, smaller_count) = distribution.value_at_rank(rank);
            Some((value, rank - smaller_count))
        });
        let targets: Arc<[_]> = targets.into();
        Some(Box::new(move || {
            Box::new(TimeAccumulator::<T> {
                targets: targets.clone(),
                descending,
                slots: Vec::new(),
            })
        }))
    }
}

impl<T: ArrowPrimitiveType<Native: NumericValue>> Merge for DistributionAccumulator<T> {
    fn merge_same(&mut self, other: &Self, slots: &[usize]) {
        for (distribution, slot) in other.slots.iter().zip(slots) {
            slot_mut(&mut self.slots, *slot).merge_from(distribution);
        }
    }
}

/// The result value of a slot, and which occurrence of that value it is, counted from 0 in scan order.
type TargetValue<V> = Option<(V, usize)>;

/// Finds the times of results whose values are known already.
struct TimeAccumulator<T: ArrowPrimitiveType> {
    targets: Arc<[TargetValue<T::Native>]>,
    descending: bool,
    slots: Vec<Vec<i64>>,
}

impl<T: ArrowPrimitiveType<Native: NumericValue>> Accumulator for TimeAccumulator<T> {
    fn update(&mut self, slot: usize, entries: &Entries<'_>, range: Range<usize>) {
        let Some((target, _)) = self.targets.get(slot).copied().flatten() else {
            return;
        };
        let Some(array) = entries.values.as_any().downcast_ref::<PrimitiveArray<T>>() else {
            return;
        };

        let values: &[T::Native] = array.values();
        let slot_times = slot_mut(&mut self.slots, slot);
        entries.visit(range, |entry| {
            if values[entry] == target {
                slot_times.push(entries.time(entry));
            }
        });
    }

    fn finish(&mut self, order: &[usize], _with_time: bool) -> Vec<ArrayRef> {
        let mut time = |slot: &usize| {
            let (_, rank) = self.targets.get(*slot).copied().flatten()?;
            let times = self.slots.get_mut(*slot)?;
            let last = times.len().checked_sub(1)?;
            let rank = if self.descending {
                last.checked_sub(rank)?
            } else {
                rank.min(last)
            };
            Some(*times.select_nth_unstable(rank).1)
        };
        let times = order.iter().map(&mut time);
        vec![Arc::new(times.collect::<Int64Array>())]
    }

    fn bytes(&self) -> usize {
        self.slots.iter().map(|times| times.capacity() * 8).sum()
    }
}

impl<T: ArrowPrimitiveType<Native: NumericValue>> Merge for TimeAccumulator<T> {
    fn merge_same(&mut self, other: &Self, slots: &[usize]) {
        for (times, slot) in other.slots.iter().zip(slots) {
            slot_mut(&mut self.slots, *slot).extend_from_slice(times);
        }
    }
}

/// The number of values, their mean, and the sum of squared distances from the mean.
#[derive(Debug, Clone, Copy, Default)]
struct Moments {
    count: f64,
    mean: f64,
    sum_of_squares: f64,
}

/// The number of floats to add in parallel, so that the compiler can use SIMD instructions.
const LANES: usize = 8;

fn sum_by<V: Copy>(values: &[V], to_term: impl Fn(V) -> f64) -> f64 {
    let (chunks, rest) = values.as_chunks::<LANES>();
    let mut lanes = [0.0; LANES];
    for chunk in chunks {
        for (lane, value) in lanes.iter_mut().zip(chunk) {
            *lane += to_term(*value);
        }
    }
    lanes.iter().sum::<f64>() + rest.iter().map(|value| to_term(*value)).sum::<f64>()
}

impl Moments {
    fn from_values<V: NumericValue>(values: &[V]) -> Self {
        let count = values.len() as f64;
        // Sums the differences from the first value, so that the mean of equal values is exactly that value.
        let first = values.first().map_or(0.0, |value| value.to_f64());
        let mean = first + sum_by(values, |value| value.to_f64() - first) / count;
        let square = |value: V| (value.to_f64() - mean) * (value.to_f64() - mean);
        Self {
            count,
            mean,
            sum_of_squares: sum_by(values, square),
        }
    }

    /// Merges the moments of two sets of values. The formula is from Chan, Golub and LeVeque, "Updating Formulae and a
    /// Pairwise Algorithm for Computing Sample Variances", 1979.
    fn add(&mut self, other: Self) {
        if self.count == 0.0 {
            *self = other;
            return;
        }
        let count = self.count + other.count;
        let distance = other.mean - self.mean;
        self.mean += distance * other.count / count;
        self.sum_of_squares +=
            other.sum_of_squares + distance * distance * self.count * other.count / count;
        self.count = count;
    }
}

/// Accumulates `stddev`.
struct StddevAccumulator<T> {
    slots: Vec<Moments>,
    marker: std::marker::PhantomData<fn() -> T>,
}

impl<T> Default for StddevAccumulator<T> {
    fn default() -> Self {
        Self {
            slots: Vec::new(),
            marker: std::marker::PhantomData,
        }
    }
}

impl<T: ArrowPrimitiveType<Native: NumericValue>> Accumulator for StddevAccumulator<T> {
    fn update(&mut self, slot: usize, entries: &Entries<'_>, range: Range<usize>) {
        let moments = slot_mut(&mut self.slots, slot);
        for_each_valid_slice::<T>(entries.values, range, &mut |values| {
            if !values.is_empty() {
                moments.add(Moments::from_values(values));
            }
        });
    }

    fn finish(&mut self, order: &[usize], _with_time: bool) -> Vec<ArrayRef> {
        let deviation = |slot: &usize| {
            let moments = self
                .slots
                .get(*slot)
                .filter(|moments| moments.count > 0.0)?;
            // A single value yields 0 / 0, which is NaN.
            Some((moments.sum_of_squares / (moments.count - 1.0)).sqrt())
        };
        vec![Arc::new(
            order.iter().map(deviation).collect::<Float64Array>(),
        )]
    }

    fn is_order_independent(&self) -> bool {
        false
    }
}

impl<T: ArrowPrimitiveType<Native: NumericValue>> Merge for StddevAccumulator<T> {
    fn merge_same(&mut self, other: &Self, slots: &[usize]) {
        for (moments, slot) in other.slots.iter().zip(slots) {
            if moments.count > 0.0 {
                slot_mut(&mut self.slots, *slot).add(*moments);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_values_have_zero_deviation() {
        let mut moments = Moments::default();
        for count in [6, 1, 360, 9] {
            moments.add(Moments::from_values(&vec![21.3; count]));
        }
        assert_eq!((moments.count, moments.sum_of_squares), (376.0, 0.0));
        let mut parts = Moments::from_values(&[1_i64, 2]);
        parts.add(Moments::from_values(&[3_i64, 6]));
        assert_eq!((parts.mean, parts.sum_of_squares), (3.0, 14.0));
    }
}
