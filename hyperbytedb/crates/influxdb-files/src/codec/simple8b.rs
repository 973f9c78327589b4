//! simple8b: a word of 64 bits holds as many small numbers as fit. Its four high bits say how many and how wide;
//! the first number is in the lowest bits.

use super::{MOST_VALUES, words};
use crate::Reason;

/// How many numbers a word holds, by its four high bits.
const COUNTS: [u8; 16] = [240, 120, 60, 30, 20, 15, 12, 10, 8, 7, 6, 5, 4, 3, 2, 1];

/// How many numbers `packed` holds.
pub(super) fn count(packed: &[u8]) -> Result<usize, Reason> {
    let count = words(packed)?
        .map(|word| usize::from(COUNTS[(word >> 60) as usize]))
        .sum();
    if count > MOST_VALUES {
        return Err(Reason::TooMuch);
    }
    Ok(count)
}

/// Unpacks the numbers of `packed`, of which there must be as many as `numbers` has room for.
pub(super) fn unpack(packed: &[u8], numbers: &mut [i64]) -> Result<(), Reason> {
    let mut rest = numbers;
    for word in words(packed)? {
        let count = usize::from(COUNTS[(word >> 60) as usize]);
        let (numbers, others) = rest.split_at_mut_checked(count).ok_or(Reason::Count)?;
        rest = others;
        match word >> 60 {
            // Runs of ones, which take no bits.
            0 | 1 => numbers.fill(1),
            2 => spread::<60, 1>(word, numbers),
            3 => spread::<30, 2>(word, numbers),
            4 => spread::<20, 3>(word, numbers),
            5 => spread::<15, 4>(word, numbers),
            6 => spread::<12, 5>(word, numbers),
            7 => spread::<10, 6>(word, numbers),
            8 => spread::<8, 7>(word, numbers),
            9 => spread::<7, 8>(word, numbers),
            10 => spread::<6, 10>(word, numbers),
            11 => spread::<5, 12>(word, numbers),
            12 => spread::<4, 15>(word, numbers),
            13 => spread::<3, 20>(word, numbers),
            14 => spread::<2, 30>(word, numbers),
            _ => spread::<1, 60>(word, numbers),
        }
    }
    if rest.is_empty() {
        Ok(())
    } else {
        Err(Reason::Count)
    }
}

/// Unpacks `COUNT` numbers of `BITS` bits. Both are constant, so that the compiler unrolls the loop.
#[inline(always)]
fn spread<const COUNT: usize, const BITS: usize>(word: u64, numbers: &mut [i64]) {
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
    fn every_width_comes_back() {
        for bits in 1..=60 {
            let number = |index: u64| (index.wrapping_mul(0x9e37_79b9_7f4a_7c15)) >> (64 - bits);
            let numbers: Vec<u64> = (0..500).map(number).collect();
            let packed = encode::simple8b(&numbers);
            assert_eq!(count(&packed), Ok(500));
            let mut unpacked = vec![0; 500];
            assert_eq!(unpack(&packed, &mut unpacked), Ok(()));
            assert!(unpacked.iter().zip(&numbers).all(|(a, b)| *a as u64 == *b));
            assert_eq!(unpack(&packed, &mut unpacked[1..]), Err(Reason::Count));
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
    fn no_more_is_unpacked_than_a_block_can_hold() {
        let packed = vec![0; 8 * (MOST_VALUES / 240 + 1)];
        assert_eq!(count(&packed), Err(Reason::TooMuch));
    }
}
