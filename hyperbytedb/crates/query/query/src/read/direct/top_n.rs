//! Finds the rows of a series that may be in the top or bottom N of a bucket.

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{Array, ArrayRef, ArrowPrimitiveType};

use super::distribution::NumericValue;
use crate::scan::{BucketInterval, TopN};

/// A sample has one of this many rows.
const SAMPLE_STEP: usize = 16;

/// The indices of rows that may be in the top or bottom N; `None` if the column is not numeric. The rows must be
/// sorted by `series`, then by `times`.
#[must_use]
pub fn candidate_rows(
    series: &[u32],
    times: &[i64],
    column: &ArrayRef,
    top_n: TopN,
) -> Option<Vec<u32>> {
    let run_lengths = bucket_run_lengths(series, times, top_n.window);
    if let Some(array) = column.as_primitive_opt::<Int64Type>() {
        return Some(typed_candidate_rows::<Int64Type>(array, run_lengths, top_n));
    }
    if let Some(array) = column.as_primitive_opt::<UInt64Type>() {
        return Some(typed_candidate_rows::<UInt64Type>(
            array,
            run_lengths,
            top_n,
        ));
    }
    let array = column.as_primitive_opt::<Float64Type>()?;
    Some(typed_candidate_rows::<Float64Type>(
        array,
        run_lengths,
        top_n,
    ))
}

/// Splits rows into runs of one series and one bucket, and returns their lengths.
fn bucket_run_lengths(series: &[u32], times: &[i64], window: Option<BucketInterval>) -> Vec<usize> {
    let mut lengths = Vec::new();
    let mut remaining = times;
    for series_run in series.chunk_by(|a, b| a == b) {
        let (mut series_times, rest) = remaining.split_at(series_run.len());
        remaining = rest;
        while let (Some(window), [first, ..]) = (window, series_times) {
            let last = window.bucket(*first).1;
            let length = series_times.partition_point(|time| *time <= last);
            lengths.push(length);
            series_times = &series_times[length..];
        }
        if !series_times.is_empty() {
            lengths.push(series_times.len());
        }
    }
    lengths
}

fn typed_candidate_rows<T: ArrowPrimitiveType<Native: NumericValue>>(
    array: &arrow_array::PrimitiveArray<T>,
    run_lengths: Vec<usize>,
    top_n: TopN,
) -> Vec<u32> {
    let mut candidates = Vec::new();
    let mut bucket_rows = Vec::new();
    let mut start = 0;
    let values: &[T::Native] = array.values();
    let reaches = |value: T::Native, bound: T::Native| {
        if top_n.bottom {
            value <= bound
        } else {
            value >= bound
        }
    };

    for length in run_lengths {
        let rows = start..start + length;
        start += length;
        // NaN does not reach even itself, and so counts as null.
        let select = |row: usize, bound: Option<T::Native>| {
            let value = values[row];
            (reaches(value, bound.unwrap_or(value)) && array.is_valid(row))
                .then_some((value, row as u32))
        };

        // The Nth best of a sample rules out most rows with one comparison each.
        let mut bound = None;
        if length / SAMPLE_STEP > top_n.count {
            bucket_rows.clear();
            bucket_rows.extend(
                rows.clone()
                    .step_by(SAMPLE_STEP)
                    .filter_map(|row| select(row, None)),
            );
            bound = nth_best(&mut bucket_rows, top_n);
        }

        bucket_rows.clear();
        bucket_rows.extend(rows.filter_map(|row| select(row, bound)));
        if let Some(worst) = nth_best(&mut bucket_rows, top_n) {
            bucket_rows.retain(|(value, _)| reaches(*value, worst));
            bucket_rows.sort_unstable_by_key(|(_, row)| *row);
        }
        candidates.extend(bucket_rows.iter().map(|(_, row)| *row));
    }
    candidates
}

/// `None` if there are at most N rows.
fn nth_best<V: NumericValue>(rows: &mut [(V, u32)], top_n: TopN) -> Option<V> {
    if rows.len() <= top_n.count {
        return None;
    }
    let index = top_n.count.checked_sub(1)?;
    let compare = |(a, _): &(V, u32), (b, _): &(V, u32)| {
        let order = a.partial_cmp(b).unwrap_or(std::cmp::Ordering::Equal);
        if top_n.bottom { order } else { order.reverse() }
    };
    let (_, (value, _), _) = rows.select_nth_unstable_by(index, compare);
    Some(*value)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow_array::{Float64Array, Int64Array};
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn candidates_are_top_rows_per_bucket_including_ties() {
        let series = [1, 1, 1, 1, 1, 2, 2];
        let times = [0, 5, 9, 10, 11, 0, 1];
        let values = [Some(3), Some(7), Some(3), Some(9), None, None, Some(1)];
        let column: ArrayRef = Arc::new(Int64Array::from(values.to_vec()));
        let candidates = |count, bottom, every: Option<i64>| {
            let window = every.map(|every| BucketInterval { every, offset: 0 });
            let top_n = TopN {
                field: 0,
                count,
                bottom,
                window,
            };
            candidate_rows(&series, &times, &column, top_n).unwrap_or_default()
        };
        assert_eq!(candidates(1, false, None), [3, 6]);
        assert_eq!(candidates(1, true, None), [0, 2, 6]);
        assert_eq!(candidates(3, false, None), [0, 1, 2, 3, 6]);
        assert_eq!(candidates(1, false, Some(10)), [1, 3, 6]);
    }

    proptest! {
        #[test]
        fn candidates_are_the_numbers_with_fewer_than_n_better_ones(
            values in prop::collection::vec(
                prop_oneof![Just(None), Just(Some(f64::NAN)), (-40..40).prop_map(|value| Some(f64::from(value)))],
                0..400,
            ),
            count in 1..5_usize,
            bottom: bool,
        ) {
            let is_candidate = |row: &u32| values[*row as usize].is_some_and(|value| {
                let better = values.iter().flatten().filter(|other| if bottom { **other < value } else { **other > value });
                !value.is_nan() && better.count() < count
            });
            let expected: Vec<u32> = (0..values.len() as u32).filter(is_candidate).collect();
            let column: ArrayRef = Arc::new(Float64Array::from(values.clone()));
            let top_n = TopN { field: 0, count, bottom, window: None };
            let (series, times) = (vec![0; values.len()], vec![0; values.len()]);
            prop_assert_eq!(candidate_rows(&series, &times, &column, top_n), Some(expected));
        }
    }
}
