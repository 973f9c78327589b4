//! Encodes one statistic of a segment's blocks.
//!
//! The numbers are reduced by their minimum and their greatest common divisor, and optionally replaced by their
//! differences. The remaining bytes are split into planes, lowest byte first, and each plane is compressed on its own.
//! Floats with few decimals are scaled to integers before that.
//!
//! ```text
//! chunk = flags:u8                 low 4 bits: the number of planes; bit 4: differences
//!         zigzag(min) varint(divisor) plane*
//! plane = varint(length) bytes     one byte of each stored number;
//!                                  a zstd frame unless length equals the number of blocks
//! ```
//!
//! A value is `min + divisor × n`, where `n` is the stored number, or with differences the running total of the stored
//! zigzag numbers. Floats without decimals are stored as their bits.

use std::io;

use points::varint::{push_varint, take_varint, unzigzag, zigzag};
use zstd::bulk::{Compressor, Decompressor};

use crate::simd::bounds;

/// The scale for each number of decimals.
const POWERS_OF_TEN: [f64; 7] = [1.0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6];

/// Appends the encoded `values` to `out`.
pub fn encode(
    values: &[i64],
    compressor: &mut Compressor<'_>,
    out: &mut Vec<u8>,
) -> io::Result<()> {
    let (min, _) = bounds(values).unwrap_or_default();
    let offsets = values
        .iter()
        .map(|value| value.wrapping_sub(min).cast_unsigned());
    let mut offsets: Vec<u64> = offsets.collect();
    let divisor = common_divisor(&offsets);
    if divisor > 1 {
        offsets.iter_mut().for_each(|offset| *offset /= divisor);
    }
    let differences = differences(&offsets);
    let is_differenced = total_bits(&differences) < total_bits(&offsets);
    let numbers = if is_differenced { differences } else { offsets };
    let plane_count = bit_length(numbers.iter().fold(0, |all, number| all | number)).div_ceil(8);
    out.push(plane_count as u8 | u8::from(is_differenced) << 4);
    push_varint(out, zigzag(min));
    push_varint(out, divisor);
    for shift in (0..plane_count).map(|plane| 8 * plane) {
        let plane: Vec<u8> = numbers
            .iter()
            .map(|number| (number >> shift) as u8)
            .collect();
        let compressed = compressor.compress(&plane)?;
        // The decoder recognizes an uncompressed plane by its length.
        let stored = if compressed.len() < plane.len() {
            compressed
        } else {
            plane
        };
        push_varint(out, stored.len() as u64);
        out.extend_from_slice(&stored);
    }
    Ok(())
}

/// Decodes a chunk of `count` numbers; `None` if it is corrupt.
pub fn decode(bytes: &[u8], count: usize, decompressor: &mut Decompressor<'_>) -> Option<Vec<i64>> {
    let (flags, mut rest) = bytes.split_first()?;
    let plane_count = u32::from(flags & 15);
    let is_differenced = flags >> 4 != 0;
    let min = unzigzag(take_varint(&mut rest)?);
    let divisor = take_varint(&mut rest)?.cast_signed();
    if plane_count > 8 {
        return None;
    }
    let mut numbers = vec![0_i64; count];
    let mut buffer = vec![0; count];
    for shift in (0..plane_count).map(|plane| 8 * plane) {
        let length = usize::try_from(take_varint(&mut rest)?).ok()?;
        let (mut plane, tail) = rest.split_at_checked(length)?;
        rest = tail;
        if length != count {
            let decoded = decompressor.decompress_to_buffer(plane, buffer.as_mut_slice());
            decoded.ok().filter(|length| *length == count)?;
            plane = &buffer;
        }
        for (number, byte) in numbers.iter_mut().zip(plane) {
            *number |= i64::from(*byte) << shift;
        }
    }
    let mut previous = 0_i64;
    for number in &mut numbers {
        if is_differenced {
            previous = previous.wrapping_add(unzigzag(number.cast_unsigned()));
            *number = previous;
        }
        *number = number.wrapping_mul(divisor).wrapping_add(min);
    }
    rest.is_empty().then_some(numbers)
}

fn common_divisor(numbers: &[u64]) -> u64 {
    let mut divisor = 0;
    for mut number in numbers.iter().copied() {
        while number != 0 {
            (divisor, number) = (number, divisor % number);
        }
        if divisor == 1 {
            break;
        }
    }
    divisor
}

fn differences(numbers: &[u64]) -> Vec<u64> {
    let previous = std::iter::once(&0).chain(numbers);
    let difference =
        |(number, previous): (&u64, &u64)| number.wrapping_sub(*previous).cast_signed();
    numbers
        .iter()
        .zip(previous)
        .map(difference)
        .map(zigzag)
        .collect()
}

fn bit_length(number: u64) -> u32 {
    u64::BITS - number.leading_zeros()
}

fn total_bits(numbers: &[u64]) -> u64 {
    numbers
        .iter()
        .map(|number| u64::from(bit_length(*number)))
        .sum()
}

/// The number of decimals with which floats are stored as integers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Decimals(u8);

impl Decimals {
    /// Returns `None` for an unsupported number.
    pub fn new(count: u8) -> Option<Self> {
        (usize::from(count) < POWERS_OF_TEN.len()).then_some(Self(count))
    }

    pub fn count(self) -> u8 {
        self.0
    }

    /// The fewest decimals that represent all `values` exactly, if there are any.
    pub fn find(values: impl Iterator<Item = f64> + Clone) -> Option<Self> {
        (0..).map_while(Self::new).find(|decimals| {
            let is_exact =
                |value: f64| decimals.unscale(decimals.scale(value)).to_bits() == value.to_bits();
            values.clone().all(is_exact)
        })
    }

    /// The nearest integer multiple of the last decimal place.
    pub fn scale(self, value: f64) -> i64 {
        (value * POWERS_OF_TEN[usize::from(self.0)]).round() as i64
    }

    pub fn unscale(self, number: i64) -> f64 {
        number as f64 / POWERS_OF_TEN[usize::from(self.0)]
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn numbers() -> impl Strategy<Value = Vec<i64>> {
        let multiples = (vec(-300..300_i64, 0..600), any::<i64>(), any::<i32>());
        let multiples = multiples.prop_map(|(steps, base, unit)| {
            let add = |total: &mut i64, step: i64| {
                *total = total.wrapping_add(step * i64::from(unit));
                Some(*total)
            };
            steps.into_iter().scan(base, add).collect()
        });
        let extremes = prop::sample::select(vec![i64::MIN, -1, 0, i64::MAX]);
        prop_oneof![
            vec(any::<i64>(), 0..100),
            vec(0..3_i64, 0..600),
            vec(extremes, 0..9),
            multiples
        ]
    }

    proptest! {
        #[test]
        fn any_numbers_survive_encoding(values in numbers()) {
            let mut bytes = Vec::new();
            encode(&values, &mut Compressor::new(1).unwrap(), &mut bytes).unwrap();
            prop_assert_eq!(decode(&bytes, values.len(), &mut Decompressor::new().unwrap()), Some(values));
        }

        #[test]
        fn random_bytes_decode_to_the_expected_count_or_fail(bytes in vec(0..20_u8, 0..30), count in 0..6_usize) {
            let decoded = decode(&bytes, count, &mut Decompressor::new().unwrap());
            prop_assert!(decoded.is_none_or(|values| values.len() == count));
        }
    }

    #[test]
    fn decimals_are_found_only_if_they_are_exact() {
        let find = |values: &[f64]| Decimals::find(values.iter().copied()).map(Decimals::count);
        assert_eq!(find(&[1.0, -70.0]), Some(0));
        assert_eq!(find(&[0.1, 99.99]), Some(2));
        for value in [-0.0, 0.1 + 0.2, 1e300, f64::INFINITY, f64::NAN] {
            assert_eq!(find(&[1.0, value]), None, "{value}");
        }
    }
}
