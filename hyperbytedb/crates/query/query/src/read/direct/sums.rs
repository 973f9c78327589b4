//! Accumulators for `sum` and `mean`. They differ in how they add integers: a plain sum wraps, while a checked sum and
//! a mean add in 128 bits.

use std::marker::PhantomData;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{ArrayRef, ArrowNativeTypeOp, ArrowPrimitiveType, Float64Array, PrimitiveArray};
use points::FieldType;
use storage::BlockValues;

use super::accumulate::{Accumulator, slot_mut};
use super::entries::Entries;
use super::merging::Merge;
use crate::exact_sum::{self, Integer};

/// Creates the accumulator for the `sum` of a numeric field.
#[must_use]
pub fn new_sum(field_type: FieldType) -> Box<dyn Accumulator> {
    match field_type {
        FieldType::Float => Box::new(SumAccumulator::<Sum<Float64Type>>(Vec::new())),
        FieldType::Unsigned => Box::new(SumAccumulator::<Sum<UInt64Type>>(Vec::new())),
        _ => Box::new(SumAccumulator::<Sum<Int64Type>>(Vec::new())),
    }
}

/// Like [`new_sum`], but reports a sum of integers that does not fit their type.
#[must_use]
pub fn new_checked_sum(field_type: FieldType) -> Box<dyn Accumulator> {
    match field_type {
        FieldType::Float => new_sum(field_type),
        FieldType::Unsigned => Box::new(SumAccumulator::<CheckedSum<UInt64Type>>(Vec::new())),
        _ => Box::new(SumAccumulator::<CheckedSum<Int64Type>>(Vec::new())),
    }
}

/// Creates the accumulator for the `mean` of a numeric field.
#[must_use]
pub fn new_mean(field_type: FieldType) -> Box<dyn Accumulator> {
    match field_type {
        FieldType::Float => Box::new(SumAccumulator::<FloatMean>(Vec::new())),
        FieldType::Unsigned => Box::new(SumAccumulator::<IntegerMean<UInt64Type>>(Vec::new())),
        _ => Box::new(SumAccumulator::<IntegerMean<Int64Type>>(Vec::new())),
    }
}

type Native<F> = <<F as SumFunction>::Input as ArrowPrimitiveType>::Native;

/// A function whose result follows from the sum and the number of the values.
trait SumFunction: 'static {
    type Input: ArrowPrimitiveType;
    type Total: ArrowNativeTypeOp;

    fn widen(value: Native<Self>) -> Self::Total;

    fn total(values: &[Native<Self>]) -> Self::Total {
        let add = |sum: Self::Total, value: &Native<Self>| sum.add_wrapping(Self::widen(*value));
        values.iter().fold(Self::Total::ZERO, add)
    }

    /// Returns true if a total gives a result.
    fn fits(_total: Self::Total) -> bool {
        true
    }

    /// Builds the results from the total and the count of each slot that has values.
    fn results(slots: impl Iterator<Item = Option<(Self::Total, i64)>>) -> ArrayRef;
}

struct Sum<T>(PhantomData<T>);

impl<T: ArrowPrimitiveType> SumFunction for Sum<T> {
    type Input = T;
    type Total = T::Native;

    fn widen(value: T::Native) -> T::Native {
        value
    }

    fn results(slots: impl Iterator<Item = Option<(T::Native, i64)>>) -> ArrayRef {
        let sums = slots.map(|slot| slot.map(|(sum, _)| sum));
        Arc::new(PrimitiveArray::<T>::from_iter(sums))
    }
}

struct CheckedSum<T>(PhantomData<T>);

impl<T: ArrowPrimitiveType<Native: Integer>> SumFunction for CheckedSum<T> {
    type Input = T;
    type Total = i128;

    fn widen(value: T::Native) -> i128 {
        value.into()
    }

    fn total(values: &[T::Native]) -> i128 {
        Integer::exact_sum(values)
    }

    fn fits(total: i128) -> bool {
        T::Native::try_from(total).is_ok()
    }

    fn results(slots: impl Iterator<Item = Option<(i128, i64)>>) -> ArrayRef {
        let sums = slots.map(|slot| T::Native::try_from(slot?.0).ok());
        Arc::new(PrimitiveArray::<T>::from_iter(sums))
    }
}

struct FloatMean;

impl SumFunction for FloatMean {
    type Input = Float64Type;
    type Total = f64;

    fn widen(value: f64) -> f64 {
        value
    }

    fn results(slots: impl Iterator<Item = Option<(f64, i64)>>) -> ArrayRef {
        let means = slots.map(|slot| slot.map(|(sum, count)| sum / count as f64));
        Arc::new(means.collect::<Float64Array>())
    }
}

struct IntegerMean<T>(PhantomData<T>);

impl<T: ArrowPrimitiveType<Native: Integer>> SumFunction for IntegerMean<T> {
    type Input = T;
    type Total = i128;

    fn widen(value: T::Native) -> i128 {
        value.into()
    }

    fn total(values: &[T::Native]) -> i128 {
        Integer::exact_sum(values)
    }

    fn results(slots: impl Iterator<Item = Option<(i128, i64)>>) -> ArrayRef {
        FloatMean::results(
            slots.map(|slot| slot.map(|(sum, count)| (exact_sum::to_float(sum), count))),
        )
    }
}

/// The total and the number of the values of each slot.
struct SumAccumulator<F: SumFunction>(Vec<(F::Total, i64)>);

impl<F: SumFunction> SumAccumulator<F> {
    fn add(&mut self, slot: usize, total: F::Total, count: i64) {
        let state = slot_mut(&mut self.0, slot);
        *state = (state.0.add_wrapping(total), state.1 + count);
    }

    /// The total and the number of the values in `range`; `None` if all are null.
    fn total(entries: &Entries<'_>, range: Range<usize>) -> Option<(F::Total, i64)> {
        let values: &[Native<F>] = entries.values.as_primitive_opt::<F::Input>()?.values();
        let mut total = F::Total::ZERO;
        let mut count = 0;
        if entries.has_nulls() {
            entries.visit(range, |entry| {
                total = total.add_wrapping(F::widen(values[entry]));
                count += 1;
            });
        } else {
            count = range.len() as i64;
            total = F::total(&values[range]);
        }
        (count > 0).then_some((total, count))
    }
}

impl<F: SumFunction> Accumulator for SumAccumulator<F> {
    fn reserve(&mut self, slots: usize) {
        self.0.reserve(slots);
    }

    fn update(&mut self, slot: usize, entries: &Entries<'_>, range: Range<usize>) {
        if let Some((total, count)) = Self::total(entries, range) {
            self.add(slot, total, count);
        }
    }

    fn update_blocks(
        &mut self,
        slot: usize,
        blocks: &BlockValues,
        starts: &[i64],
        range: Range<usize>,
    ) {
        let sums = Entries::dense(&blocks.values, starts);
        if let Some((total, _)) = Self::total(&sums, range.clone()) {
            self.add(slot, total, blocks.counts[range].iter().sum());
        }
    }

    fn finish(&mut self, order: &[usize], _with_time: bool) -> Vec<ArrayRef> {
        let state = |slot: &usize| self.0.get(*slot).copied().filter(|(_, count)| *count > 0);
        vec![F::results(order.iter().map(state))]
    }

    fn has_overflow(&self) -> bool {
        !self.0.iter().all(|(total, _)| F::fits(*total))
    }

    fn is_order_independent(&self) -> bool {
        F::Input::DATA_TYPE.is_integer()
    }
}

impl<F: SumFunction> Merge for SumAccumulator<F> {
    fn merge_same(&mut self, other: &Self, slots: &[usize]) {
        for ((total, count), slot) in other.0.iter().zip(slots) {
            if *count > 0 {
                self.add(*slot, *total, *count);
            }
        }
    }
}
