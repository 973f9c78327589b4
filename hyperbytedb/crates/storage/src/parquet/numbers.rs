//! Integers as differences from the smallest one, with as few bytes each as the largest difference needs.

use std::ops::Range;

use crate::simd::{bounds, vectorized};

/// 64-bit integers, or the bits of floats.
pub struct Numbers {
    least: i64,
    above: Above,
}

/// The differences from the smallest number.
enum Above {
    One(Box<[u8]>),
    Two(Box<[u16]>),
    Four(Box<[u32]>),
    Eight(Box<[u64]>),
}

impl Numbers {
    #[must_use]
    pub fn new(values: &[i64]) -> Self {
        let (least, most) = bounds(values).unwrap_or_default();
        let above = match 64 - most.wrapping_sub(least).leading_zeros() {
            0..=8 => Above::One(narrow(least, values, |above| above as u8)),
            9..=16 => Above::Two(narrow(least, values, |above| above as u16)),
            17..=32 => Above::Four(narrow(least, values, |above| above as u32)),
            _ => Above::Eight(narrow(least, values, |above| above as u64)),
        };
        Self { least, above }
    }

    #[must_use]
    pub fn len(&self) -> usize {
        match &self.above {
            Above::One(above) => above.len(),
            Above::Two(above) => above.len(),
            Above::Four(above) => above.len(),
            Above::Eight(above) => above.len(),
        }
    }

    /// The size in memory in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of::<Self>()
            + match &self.above {
                Above::One(above) => size_of_val(&**above),
                Above::Two(above) => size_of_val(&**above),
                Above::Four(above) => size_of_val(&**above),
                Above::Eight(above) => size_of_val(&**above),
            }
    }

    /// Appends some of the original numbers; `places` must be within bounds.
    pub fn append(&self, places: Range<usize>, out: &mut Vec<i64>) {
        match &self.above {
            Above::One(above) => widen(self.least, &above[places], out),
            Above::Two(above) => widen(self.least, &above[places], out),
            Above::Four(above) => widen(self.least, &above[places], out),
            Above::Eight(above) => widen(self.least, &above[places], out),
        }
    }
}

fn narrow<T: Copy + Default>(least: i64, values: &[i64], cast: impl Fn(i64) -> T) -> Box<[T]> {
    let mut above = vec![T::default(); values.len()];
    let pairs = above.iter_mut().zip(values);
    vectorized(
        #[inline(always)]
        move || {
            for (above, value) in pairs {
                *above = cast(value.wrapping_sub(least));
            }
        },
    );
    above.into()
}

fn widen<T: Copy + Into<u64>>(least: i64, above: &[T], out: &mut Vec<i64>) {
    let value = move |above: &T| least.wrapping_add((*above).into() as i64);
    vectorized(
        #[inline(always)]
        || out.extend(above.iter().map(value)),
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn numbers_round_trip(
            least in any::<i64>(), bits in 0..64_u32, above in prop::collection::vec(any::<i64>(), 0..100),
            from in 0..100_usize, to in 0..100_usize,
        ) {
            let values: Vec<i64> = above.iter().map(|above| least.wrapping_add(above >> bits)).collect();
            let numbers = Numbers::new(&values);
            prop_assert_eq!(numbers.len(), values.len());
            let to = to.min(values.len());
            let places = from.min(to)..to;
            let mut out = vec![7];
            numbers.append(places.clone(), &mut out);
            prop_assert_eq!(&out[1..], &values[places]);
        }
    }

    #[test]
    fn small_ones_take_a_byte_each() {
        let far: Vec<i64> = (0..1_000).map(|at| i64::MIN + at % 256).collect();
        let numbers = Numbers::new(&far);
        assert_eq!(numbers.bytes(), size_of::<Numbers>() + 1_000);
    }
}
