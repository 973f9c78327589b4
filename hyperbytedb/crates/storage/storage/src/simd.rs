//! Loops over numbers that use the widest SIMD vectors that the CPU supports.
//!
//! The binaries target baseline x86-64, which cannot compare vectors of 64-bit integers. With AVX2, selected at run
//! time, such loops run three to six times as fast as the baseline code.

use std::hint::select_unpredictable;

use fearless_simd::{Level, dispatch};

/// The number of values per loop iteration: enough for several independent vectors.
const LANES: usize = 16;

/// Compiles `run` once per instruction set, and calls the best variant that the CPU supports. Only inlined code is
/// specialized, so mark the closure `#[inline(always)]`.
#[inline(always)]
pub fn vectorized<R>(run: impl FnOnce() -> R) -> R {
    dispatch!(Level::new(), _ => run())
}

/// The smallest and the largest value.
#[must_use]
pub fn bounds<T: Copy + PartialOrd>(values: &[T]) -> Option<(T, T)> {
    extreme(values, |a, b| a < b).zip(extreme(values, |a, b| a > b))
}

/// The position of the first value that no other one `beats`.
pub fn position_of_extreme<T: Copy + PartialEq>(
    values: &[T],
    beats: impl Fn(T, T) -> bool,
) -> Option<usize> {
    if values.len() < LANES {
        let better = |best: (usize, T), candidate: (usize, T)| {
            select_unpredictable(beats(candidate.1, best.1), candidate, best)
        };
        return Some(values.iter().copied().enumerate().reduce(better)?.0);
    }
    let best = extreme(values, beats)?;
    let chunk_start = vectorized(
        #[inline(always)]
        || {
            let mut offset = 0;
            for chunk in values.as_chunks::<LANES>().0 {
                if chunk
                    .iter()
                    .fold(false, |matched, value| matched | (*value == best))
                {
                    break;
                }
                offset += LANES;
            }
            offset
        },
    );
    // A leading NaN is never beaten, and equals nothing.
    Some(
        (chunk_start..values.len())
            .find(|index| values[*index] == best)
            .unwrap_or(0),
    )
}

fn extreme<T: Copy>(values: &[T], beats: impl Fn(T, T) -> bool) -> Option<T> {
    let better = |best: T, value: &T| if beats(*value, best) { *value } else { best };
    let (chunks, rest) = values.as_chunks::<LANES>();
    let best = rest.iter().fold(*values.first()?, better);
    if chunks.is_empty() {
        return Some(best);
    }
    Some(vectorized(
        #[inline(always)]
        || {
            let mut lanes = [best; LANES];
            for chunk in chunks {
                for (lane, value) in lanes.iter_mut().zip(chunk) {
                    *lane = better(*lane, value);
                }
            }
            lanes.iter().fold(best, better)
        },
    ))
}

/// One bit for each value, set if it `matches`. The first value has the lowest bit of the first word.
pub fn mask<T: Copy>(values: &[T], matches: impl Fn(T) -> bool) -> Vec<u64> {
    let mut words = vec![0; values.len().div_ceil(64)];
    vectorized(
        #[inline(always)]
        || {
            for (word, chunk) in words.iter_mut().zip(values.chunks(64)) {
                let bits = chunk.iter().enumerate();
                *word = bits.fold(0, |word, (bit, value)| {
                    word | u64::from(matches(*value)) << bit
                });
            }
        },
    );
    words
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn float() -> impl Strategy<Value = f64> {
        let special = prop::sample::select(&[f64::NAN, -0.0, f64::NEG_INFINITY]);
        prop_oneof![9 => (-40..=0).prop_map(f64::from), 1 => special]
    }

    proptest! {
        #[test]
        fn bounds_are_minimum_and_maximum(values in vec(any::<i64>(), 0..100)) {
            let iter = values.iter().copied();
            prop_assert_eq!(bounds(&values), iter.clone().min().zip(iter.max()));
        }

        #[test]
        fn position_of_extreme_returns_first_of_ties(values in vec(float(), 0..100)) {
            let better = |best: usize, index: usize| if values[index] > values[best] { index } else { best };
            prop_assert_eq!(position_of_extreme(&values, |a, b| a > b), (0..values.len()).reduce(better));
        }

        #[test]
        fn mask_has_bits_set_only_for_matching_values(values in vec(any::<i64>(), 0..200)) {
            let words = mask(&values, |value| value > 0);
            let set = (0..words.len() * 64).filter(|index| words[index / 64] >> (index % 64) & 1 == 1);
            prop_assert!(set.eq((0..values.len()).filter(|index| values[*index] > 0)));
        }
    }
}
