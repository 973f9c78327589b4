//! simple8b: packs as many small numbers as fit into a 64-bit word. The four high bits select their count and width;
//! the first number is in the lowest bits.

use super::{MAX_BLOCK_VALUES, words};
use crate::CorruptionKind;

/// The count of numbers in a word, indexed by its four high bits.
const COUNTS: [u8; 16] = [240, 120, 60, 30, 20, 15, 12, 10, 8, 7, 6, 5, 4, 3, 2, 1];

/// How many numbers `packed` holds.
pub(super) fn count(packed: &[u8]) -> Result<usize, CorruptionKind> {
    let count = words(packed)?
        .map(|word| usize::from(COUNTS[(word >> 60) as usize]))
        .sum();
    if count > MAX_BLOCK_VALUES {
        return Err(CorruptionKind::TooLarge);
    }
    Ok(count)
}

/// Unpacks `packed` into `numbers`, whose length must equal the count of packed numbers.
pub(super) fn unpack(packed: &[u8], numbers: &mut [i64]) -> Result<(), CorruptionKind> {
    let mut rest = numbers;
    for word in words(packed)? {
        let count = usize::from(COUNTS[(word >> 60) as usize]);
        let (numbers, tail) = rest
            .split_at_mut_checked(count)
            .ok_or(CorruptionKind::CountMismatch)?;
        rest = tail;
        match word >> 60 {
            // Runs of ones, which take no bits.
            0 | 1 => numbers.fill(1),
            2 => unpack_word::<60, 1>(word, numbers),
            3 => unpack_word::<30, 2>(word, numbers),
            4 => unpack_word::<20, 3>(word, numbers),
            5 => unpack_word::<15, 4>(word, numbers),
            6 => unpack_word::<12, 5>(word, numbers),
            7 => unpack_word::<10, 6>(word, numbers),
            8 => unpack_word::<8, 7>(word, numbers),
            9 => unpack_word::<7, 8>(word, numbers),
            10 => unpack_word::<6, 10>(word, numbers),
            11 => unpack_word::<5, 12>(word, numbers),
            12 => unpack_word::<4, 15>(word, numbers),
            13 => unpack_word::<3, 20>(word, numbers),
            14 => unpack_word::<2, 30>(word, numbers),
            _ => unpack_word::<1, 60>(word, numbers),
        }
    }
    if rest.is_empty() {
        Ok(())
    } else {
        Err(CorruptionKind::CountMismatch)
    }
}

/// Unpacks `COUNT` numbers of `BITS` bits. Both are constant, so that the compiler unrolls the loop.
#[inline(always)]
fn unpack_word<const COUNT: usize, const BITS: usize>(word: u64, numbers: &mut [i64]) {
    if let Some(numbers) = numbers.first_chunk_mut::<COUNT>() {
        for (index, number) in numbers.iter_mut().enumerate() {
            *number = (word >> (index * BITS) & ((1 << BITS) - 1)) as i64;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encode;

    #[test]
    fn all_bit_widths_round_trip() {
        for bits in 1..=60 {
            let number = |index: u64| (index.wrapping_mul(0x9e37_79b9_7f4a_7c15)) >> (64 - bits);
            let numbers: Vec<u64> = (0..500).map(number).collect();
            let packed = encode::simple8b(&numbers);
            assert_eq!(count(&packed), Ok(500));
            let mut unpacked = vec![0; 500];
            assert_eq!(unpack(&packed, &mut unpacked), Ok(()));
            assert!(unpacked.iter().zip(&numbers).all(|(a, b)| *a as u64 == *b));
            assert_eq!(
                unpack(&packed, &mut unpacked[1..]),
                Err(CorruptionKind::CountMismatch)
            );
        }
    }

    #[test]
    fn runs_of_ones_take_no_bits() {
        let packed = encode::simple8b(&[1; 361]);
        assert_eq!(packed.len(), 3 * 8);
        let mut unpacked = vec![0; 361];
        assert_eq!(unpack(&packed, &mut unpacked), Ok(()));
        assert_eq!(unpacked, [1; 361]);
    }

    #[test]
    fn count_rejects_more_than_max_block_values() {
        let packed = vec![0; 8 * (MAX_BLOCK_VALUES / 240 + 1)];
        assert_eq!(count(&packed), Err(CorruptionKind::TooLarge));
    }
}
