//! Frame-of-reference packing: integers are stored as offsets from their minimum, in the narrowest type that fits.

use std::ops::Range;

use crate::simd::{bounds, vectorized};

/// 64-bit integers, or the bits of floats.
pub struct PackedNumbers {
    min: i64,
    offsets: PackedOffsets,
}

/// The differences from the smallest number.
enum PackedOffsets {
    U8(Box<[u8]>),
    U16(Box<[u16]>),
    U32(Box<[u32]>),
    U64(Box<[u64]>),
}

impl PackedNumbers {
    #[must_use]
    pub fn new(values: &[i64]) -> Self {
        let (min, max) = bounds(values).unwrap_or_default();
        let offsets = match 64 - max.wrapping_sub(min).leading_zeros() {
            0..=8 => PackedOffsets::U8(narrow(min, values, |offset| offset as u8)),
            9..=16 => PackedOffsets::U16(narrow(min, values, |offset| offset as u16)),
            17..=32 => PackedOffsets::U32(narrow(min, values, |offset| offset as u32)),
            _ => PackedOffsets::U64(narrow(min, values, |offset| offset as u64)),
        };
        Self { min, offsets }
    }

    #[must_use]
    pub fn len(&self) -> usize {
        match &self.offsets {
            PackedOffsets::U8(offsets) => offsets.len(),
            PackedOffsets::U16(offsets) => offsets.len(),
            PackedOffsets::U32(offsets) => offsets.len(),
            PackedOffsets::U64(offsets) => offsets.len(),
        }
    }

    /// The size in memory in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of::<Self>()
            + match &self.offsets {
                PackedOffsets::U8(offsets) => size_of_val(&**offsets),
                PackedOffsets::U16(offsets) => size_of_val(&**offsets),
                PackedOffsets::U32(offsets) => size_of_val(&**offsets),
                PackedOffsets::U64(offsets) => size_of_val(&**offsets),
            }
    }

    /// Unpacks the numbers in `range` and appends them to `out`. `range` must be within bounds.
    pub fn append(&self, range: Range<usize>, out: &mut Vec<i64>) {
        match &self.offsets {
            PackedOffsets::U8(offsets) => widen(self.min, &offsets[range], out),
            PackedOffsets::U16(offsets) => widen(self.min, &offsets[range], out),
            PackedOffsets::U32(offsets) => widen(self.min, &offsets[range], out),
            PackedOffsets::U64(offsets) => widen(self.min, &offsets[range], out),
        }
    }
}

fn narrow<T>(min: i64, values: &[i64], cast: impl Fn(i64) -> T) -> Box<[T]> {
    let offset = move |value: &i64| cast(value.wrapping_sub(min));
    let mut offsets = Vec::with_capacity(values.len());
    vectorized(
        #[inline(always)]
        || offsets.extend(values.iter().map(offset)),
    );
    offsets.into()
}

fn widen<T: Copy + Into<u64>>(min: i64, offsets: &[T], out: &mut Vec<i64>) {
    let value = move |offset: &T| min.wrapping_add((*offset).into() as i64);
    vectorized(
        #[inline(always)]
        || out.extend(offsets.iter().map(value)),
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn numbers_round_trip(
            min in any::<i64>(), bits in 0..64_u32, offsets in prop::collection::vec(any::<i64>(), 0..100),
            from in 0..100_usize, to in 0..100_usize,
        ) {
            let values: Vec<i64> = offsets.iter().map(|offset| min.wrapping_add(offset >> bits)).collect();
            let numbers = PackedNumbers::new(&values);
            prop_assert_eq!(numbers.len(), values.len());
            let to = to.min(values.len());
            let range = from.min(to)..to;
            let mut out = vec![7];
            numbers.append(range.clone(), &mut out);
            prop_assert_eq!(&out[1..], &values[range]);
        }
    }

    #[test]
    fn narrow_range_uses_one_byte_per_value() {
        let values: Vec<i64> = (0..1_000).map(|i| i64::MIN + i % 256).collect();
        let numbers = PackedNumbers::new(&values);
        assert_eq!(numbers.bytes(), size_of::<PackedNumbers>() + 1_000);
    }
}
