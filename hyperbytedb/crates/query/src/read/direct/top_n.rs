//! Finds the rows of a series that may be in the top or bottom N of a bucket.

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{Array, ArrayRef, ArrowPrimitiveType};

use super::distribution::NumericValue;
use crate::scan::{BucketInterval, TopN};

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
    let (mut candidates, mut bucket_rows, mut start) = (Vec::new(), Vec::new(), 0);
    for length in run_lengths {
        let rows = start..start + length;
        start += length;
        let valid = rows.filter(|row| array.is_valid(*row));
        bucket_rows.clear();
        bucket_rows.extend(valid.map(|row| (array.value(row), row as u32)));
        if bucket_rows.len() > top_n.count && top_n.count > 0 {
            let (worst, _) = nth_best(&mut bucket_rows, top_n);
            bucket_rows.retain(|(value, _)| {
                if top_n.bottom {
                    *value <= worst
                } else {
                    *value >= worst
                }
            });
            bucket_rows.sort_unstable_by_key(|(_, row)| *row);
        }
        candidates.extend(bucket_rows.iter().map(|(_, row)| *row));
    }
    candidates
}

fn nth_best<V: NumericValue>(rows: &mut [(V, u32)], top_n: TopN) -> (V, u32) {
    let compare = |(a, _): &(V, u32), (b, _): &(V, u32)| {
        let order = a.partial_cmp(b).unwrap_or(std::cmp::Ordering::Equal);
        if top_n.bottom { order } else { order.reverse() }
    };
    *rows.select_nth_unstable_by(top_n.count - 1, compare).1
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow_array::Int64Array;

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
}
