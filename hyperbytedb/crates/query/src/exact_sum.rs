//! Sums of 64-bit integers that do not overflow.

/// With at most this many values, the sums of their upper and of their lower 32 bits each fit in 64 bits.
const MAX_CHUNK_VALUES: usize = u32::MAX as usize;

/// A signed or unsigned integer of 64 bits.
pub trait Integer: Copy + Into<i128> {
    fn exact_sum(values: &[Self]) -> i128;
}

impl Integer for i64 {
    #[inline]
    fn exact_sum(values: &[i64]) -> i128 {
        // Flipping the sign bit adds 2^63.
        let biased = sum_halves(values, |value| (value ^ i64::MIN).cast_unsigned());
        biased + i128::from(i64::MIN) * values.len() as i128
    }
}

impl Integer for u64 {
    #[inline]
    fn exact_sum(values: &[u64]) -> i128 {
        sum_halves(values, |value| value)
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

/// Adds the halves of the values separately, because the compiler has no SIMD instructions for 128 bits.
#[inline]
fn sum_halves<T: Copy>(values: &[T], to_bits: impl Fn(T) -> u64) -> i128 {
    let mut sum = 0;
    for chunk in values.chunks(MAX_CHUNK_VALUES) {
        let (mut wrapped, mut upper) = (0_u64, 0_u64);
        for bits in chunk.iter().map(|value| to_bits(*value)) {
            wrapped = wrapped.wrapping_add(bits);
            upper = upper.wrapping_add(bits >> 32);
        }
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
            values in vec(prop_oneof![any::<i64>(), Just(i64::MIN), Just(i64::MAX), -2..2_i64], 0..40),
        ) {
            prop_assert_eq!(i64::exact_sum(&values), values.iter().copied().map(i128::from).sum::<i128>());
            let values: Vec<u64> = values.into_iter().map(i64::cast_unsigned).collect();
            prop_assert_eq!(u64::exact_sum(&values), values.iter().copied().map(i128::from).sum::<i128>());
        }
    }
}
