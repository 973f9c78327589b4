//! Sums and differences of 64-bit integers that do not overflow.

use storage::simd::vectorized;

/// With at most this many values, the sums of their upper and of their lower 32 bits each fit in 64 bits.
const MAX_CHUNK_VALUES: usize = u32::MAX as usize;
/// Fewer values are added one by one, which takes less time than preparing a loop over vectors. Most buckets have only
/// a few rows or summarized blocks.
const MIN_VECTOR_VALUES: usize = 32;

/// A signed or unsigned integer of 64 bits.
pub trait Integer: Copy + Into<i128> + TryFrom<i128> {
    const MIN: Self;

    /// The distance from [`Integer::MIN`].
    fn distance_from_min(self) -> u64;

    #[inline]
    fn exact_sum(values: &[Self]) -> i128 {
        if values.len() < MIN_VECTOR_VALUES {
            return values.iter().copied().map(Into::<i128>::into).sum();
        }
        sum_halves(values)
    }
}

impl Integer for i64 {
    const MIN: i64 = i64::MIN;

    #[inline(always)]
    fn distance_from_min(self) -> u64 {
        // Flipping the sign bit adds 2^63.
        (self ^ i64::MIN).cast_unsigned()
    }
}

impl Integer for u64 {
    const MIN: u64 = 0;

    #[inline(always)]
    fn distance_from_min(self) -> u64 {
        self
    }
}

/// Rounds a sum to a float. Processors convert only 64 bits in one instruction, and most sums fit in them.
#[inline]
#[must_use]
pub fn to_float(sum: i128) -> f64 {
    #[cold]
    #[inline(never)]
    fn wide_to_float(sum: i128) -> f64 {
        sum as f64
    }
    i64::try_from(sum).map_or_else(|_| wide_to_float(sum), |sum| sum as f64)
}

/// `to - from`, rounded to a float.
#[inline]
#[must_use]
pub fn float_difference<T: Integer>(from: T, to: T) -> f64 {
    to_float(Into::<i128>::into(to) - Into::<i128>::into(from))
}

/// Adds the halves of the values separately, because the compiler has no SIMD instructions for 128 bits.
#[inline(never)]
fn sum_halves<T: Integer>(values: &[T]) -> i128 {
    let mut sum = Into::<i128>::into(T::MIN) * values.len() as i128;
    for chunk in values.chunks(MAX_CHUNK_VALUES) {
        let (wrapped, upper) = vectorized(
            #[inline(always)]
            || {
                let mut wrapped = 0_u64;
                let mut upper = 0_u64;
                for value in chunk {
                    let bits = value.distance_from_min();
                    wrapped = wrapped.wrapping_add(bits);
                    upper = upper.wrapping_add(bits >> 32);
                }
                (wrapped, upper)
            },
        );
        let lower = wrapped.wrapping_sub(upper << 32);
        sum += (i128::from(upper) << 32) + i128::from(lower);
    }
    sum
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn sums_equal_those_in_128_bits(
            values in vec(prop_oneof![any::<i64>(), Just(i64::MIN), Just(i64::MAX), -2..2_i64], 0..100),
        ) {
            prop_assert_eq!(i64::exact_sum(&values), values.iter().copied().map(i128::from).sum::<i128>());
            let values: Vec<u64> = values.into_iter().map(i64::cast_unsigned).collect();
            prop_assert_eq!(u64::exact_sum(&values), values.iter().copied().map(i128::from).sum::<i128>());
        }
    }
}
