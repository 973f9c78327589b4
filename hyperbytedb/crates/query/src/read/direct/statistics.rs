//! Aggregates that depend on the distribution of a slot's values.

use std::any::Any;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{Array, ArrayRef, ArrowPrimitiveType, Float64Array, Int64Array, PrimitiveArray};
use points::FieldType;

use super::accumulate::{Accumulate, Again, slot_of};
use super::tally::{Number, Tally};
use crate::scan::{Aggregate, AggregateFunction, Percent};

/// The statistic to compute.
#[derive(Debug, Clone, Copy)]
enum Statistic {
    Median,
    Percentile(Percent),
    CountDistinct,
    Mode,
}

/// Creates the accumulator of a call; `None` if the function is not one of these.
#[must_use]
pub fn accumulator(call: &Aggregate) -> Option<Box<dyn Accumulate>> {
    Some(match call.field.field_type {
        FieldType::Float => typed::<Float64Type>(call.function)?,
        FieldType::Unsigned => typed::<UInt64Type>(call.function)?,
        _ => typed::<Int64Type>(call.function)?,
    })
}

fn typed<T: ArrowPrimitiveType<Native: Number>>(
    function: AggregateFunction,
) -> Option<Box<dyn Accumulate>> {
    let statistic = match function {
        AggregateFunction::Stddev => return Some(Box::new(Deviations::<T>::default())),
        AggregateFunction::Median => Statistic::Median,
        AggregateFunction::Percentile(percent) => Statistic::Percentile(percent),
        AggregateFunction::CountDistinct => Statistic::CountDistinct,
        AggregateFunction::Mode => Statistic::Mode,
        _ => return None,
    };
    Some(Box::new(Tallies::<T> {
        statistic,
        slots: Vec::new(),
    }))
}

/// Calls a function for each contiguous run of non-null values.
fn each_piece<T: ArrowPrimitiveType>(
    values: &ArrayRef,
    range: Range<usize>,
    take: &mut dyn FnMut(&[T::Native]),
) {
    let Some(array) = values.as_any().downcast_ref::<PrimitiveArray<T>>() else {
        return;
    };
    match array.nulls().filter(|nulls| nulls.null_count() > 0) {
        None => take(&array.values()[range]),
        Some(nulls) => {
            let nulls = nulls.slice(range.start, range.len());
            for (from, to) in nulls.valid_slices() {
                take(&array.values()[range.start + from..range.start + to]);
            }
        }
    }
}

/// Accumulates `median`, `percentile`, `count(distinct)` and `mode`.
struct Tallies<T: ArrowPrimitiveType> {
    statistic: Statistic,
    slots: Vec<Tally<T::Native>>,
}

impl<T: ArrowPrimitiveType<Native: Number>> Tallies<T> {
    fn each<R>(
        &mut self,
        order: &[usize],
        of: impl Fn(&mut Tally<T::Native>) -> Option<R>,
    ) -> Vec<Option<R>> {
        let one = |slot: &usize| {
            let tally = self.slots.get_mut(*slot)?;
            (tally.len() > 0).then(|| of(tally)).flatten()
        };
        order.iter().map(one).collect()
    }
}

fn median<V: Number>(tally: &mut Tally<V>) -> f64 {
    let middle = tally.len() / 2;
    let (upper, _) = tally.at(middle);
    if tally.len() % 2 == 1 {
        return upper.float();
    }
    let (lower, _) = tally.at(middle - 1);
    lower.float() + upper.minus(lower) / 2.0
}

impl<T: ArrowPrimitiveType<Native: Number>> Accumulate for Tallies<T> {
    fn update(&mut self, slot: usize, values: &ArrayRef, _times: &[i64], range: Range<usize>) {
        let tally = slot_of(&mut self.slots, slot);
        each_piece::<T>(values, range, &mut |values| tally.add(values));
    }

    fn merge(&mut self, other: &dyn Accumulate, slots: &[usize]) {
        if let Some(other) = other.as_any().downcast_ref::<Self>() {
            for (tally, slot) in other.slots.iter().zip(slots) {
                slot_of(&mut self.slots, *slot).add_all(tally);
            }
        }
    }

    fn finish(&mut self, order: &[usize], _with_time: bool) -> Vec<ArrayRef> {
        vec![match self.statistic {
            Statistic::Median => {
                let medians = self.each(order, |tally| Some(median(tally)));
                Arc::new(Float64Array::from(medians)) as ArrayRef
            }
            Statistic::CountDistinct => {
                let counts = self.each(order, |tally| i64::try_from(tally.distinct()).ok());
                Arc::new(Int64Array::from(counts))
            }
            Statistic::Mode => Arc::new(PrimitiveArray::<T>::from_iter(
                self.each(order, Tally::mode),
            )),
            Statistic::Percentile(percent) => {
                let value = |tally: &mut Tally<T::Native>| {
                    let place = percent.place(tally.len())?;
                    Some(tally.at(place).0)
                };
                let values = self.each(order, value);
                Arc::new(PrimitiveArray::<T>::from_iter(values))
            }
        }]
    }

    fn bytes(&self) -> usize {
        self.slots.iter().map(Tally::bytes).sum()
    }

    fn again(&mut self, descending: bool) -> Option<Again> {
        let Statistic::Percentile(percent) = self.statistic else {
            return None;
        };
        let slots: Vec<usize> = (0..self.slots.len()).collect();
        let wanted = self.each(&slots, |tally| {
            let place = percent.place(tally.len())?;
            let (value, smaller) = tally.at(place);
            Some((value, place - smaller))
        });
        let wanted: Arc<[_]> = wanted.into();
        Some(Box::new(move || {
            Box::new(Times::<T> {
                wanted: wanted.clone(),
                descending,
                slots: Vec::new(),
            })
        }))
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

/// The result of a slot, and its index among the equal values in scan order.
type Wanted<V> = Option<(V, usize)>;

/// Finds the times of results whose values are known already.
struct Times<T: ArrowPrimitiveType> {
    wanted: Arc<[Wanted<T::Native>]>,
    descending: bool,
    slots: Vec<Vec<i64>>,
}

impl<T: ArrowPrimitiveType<Native: Number>> Accumulate for Times<T> {
    fn update(&mut self, slot: usize, values: &ArrayRef, times: &[i64], range: Range<usize>) {
        let Some((wanted, _)) = self.wanted.get(slot).copied().flatten() else {
            return;
        };
        let Some(array) = values.as_any().downcast_ref::<PrimitiveArray<T>>() else {
            return;
        };
        let held = slot_of(&mut self.slots, slot);
        let rows = range.clone().zip(&array.values()[range]);
        let equal = rows.filter(|(row, value)| **value == wanted && array.is_valid(*row));
        held.extend(equal.map(|(row, _)| times[row]));
    }

    fn merge(&mut self, other: &dyn Accumulate, slots: &[usize]) {
        if let Some(other) = other.as_any().downcast_ref::<Self>() {
            for (times, slot) in other.slots.iter().zip(slots) {
                slot_of(&mut self.slots, *slot).extend_from_slice(times);
            }
        }
    }

    fn finish(&mut self, order: &[usize], _with_time: bool) -> Vec<ArrayRef> {
        let mut time = |slot: &usize| {
            let (_, place) = self.wanted.get(*slot).copied().flatten()?;
            let times = self.slots.get_mut(*slot)?;
            let last = times.len().checked_sub(1)?;
            let place = match self.descending {
                true => last.checked_sub(place)?,
                false => place.min(last),
            };
            Some(*times.select_nth_unstable(place).1)
        };
        let times = order.iter().map(&mut time);
        vec![Arc::new(times.collect::<Int64Array>())]
    }

    fn bytes(&self) -> usize {
        self.slots.iter().map(|times| times.capacity() * 8).sum()
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

/// The number of values, their mean, and the sum of squared distances from the mean.
#[derive(Debug, Clone, Copy, Default)]
struct Moments {
    count: f64,
    mean: f64,
    squares: f64,
}

/// The number of floats to add in parallel, so that the compiler can use SIMD instructions.
const LANES: usize = 8;

fn add_up<V: Copy>(values: &[V], of: impl Fn(V) -> f64) -> f64 {
    let (chunks, rest) = values.as_chunks::<LANES>();
    let mut lanes = [0.0; LANES];
    for chunk in chunks {
        for (lane, value) in lanes.iter_mut().zip(chunk) {
            *lane += of(*value);
        }
    }
    lanes.iter().sum::<f64>() + rest.iter().map(|value| of(*value)).sum::<f64>()
}

impl Moments {
    fn of<V: Number>(values: &[V]) -> Self {
        let count = values.len() as f64;
        // Sums the differences from the first value, so that the mean of equal values is exactly that value.
        let first = values.first().map_or(0.0, |value| value.float());
        let mean = first + add_up(values, |value| value.float() - first) / count;
        let square = |value: V| (value.float() - mean) * (value.float() - mean);
        Self {
            count,
            mean,
            squares: add_up(values, square),
        }
    }

    /// Chan, Golub, LeVeque: Updating Formulae and a Pairwise Algorithm for Computing Sample Variances, 1979.
    fn add(&mut self, other: Self) {
        if self.count == 0.0 {
            *self = other;
            return;
        }
        let count = self.count + other.count;
        let distance = other.mean - self.mean;
        self.mean += distance * other.count / count;
        self.squares += other.squares + distance * distance * self.count * other.count / count;
        self.count = count;
    }
}

/// Accumulates `stddev`.
struct Deviations<T> {
    slots: Vec<Moments>,
    kind: std::marker::PhantomData<fn() -> T>,
}

impl<T> Default for Deviations<T> {
    fn default() -> Self {
        Self {
            slots: Vec::new(),
            kind: std::marker::PhantomData,
        }
    }
}

impl<T: ArrowPrimitiveType<Native: Number>> Accumulate for Deviations<T> {
    fn update(&mut self, slot: usize, values: &ArrayRef, _times: &[i64], range: Range<usize>) {
        let moments = slot_of(&mut self.slots, slot);
        each_piece::<T>(values, range, &mut |values| {
            if !values.is_empty() {
                moments.add(Moments::of(values));
            }
        });
    }

    fn merge(&mut self, other: &dyn Accumulate, slots: &[usize]) {
        if let Some(other) = other.as_any().downcast_ref::<Self>() {
            for (moments, slot) in other.slots.iter().zip(slots) {
                if moments.count > 0.0 {
                    slot_of(&mut self.slots, *slot).add(*moments);
                }
            }
        }
    }

    fn finish(&mut self, order: &[usize], _with_time: bool) -> Vec<ArrayRef> {
        let deviation = |slot: &usize| {
            let moments = self.slots.get(*slot).filter(|own| own.count > 0.0)?;
            // A single value yields 0 / 0, which is NaN.
            Some((moments.squares / (moments.count - 1.0)).sqrt())
        };
        vec![Arc::new(
            order.iter().map(deviation).collect::<Float64Array>(),
        )]
    }

    fn is_exact(&self) -> bool {
        false
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_values_do_not_deviate() {
        let mut moments = Moments::default();
        for count in [6, 1, 360, 9] {
            moments.add(Moments::of(&vec![21.3; count]));
        }
        assert_eq!((moments.count, moments.squares), (376.0, 0.0));
        let mut parts = Moments::of(&[1_i64, 2]);
        parts.add(Moments::of(&[3_i64, 6]));
        assert_eq!((parts.mean, parts.squares), (3.0, 14.0));
    }
}
