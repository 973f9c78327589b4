//! Integers: zigzag-encoded deltas, the first one relative to zero. Unsigned integers are stored as the signed
//! integers with the same bits.

use super::{
    PACKED, RAW, RUN_LENGTH, simple8b, split_header, take_varint, take_word, words, zigzag_decode,
};
use crate::CorruptionKind;

/// Decodes `count` integers.
pub(crate) fn decode(
    bytes: &[u8],
    count: usize,
    values: &mut Vec<i64>,
) -> Result<(), CorruptionKind> {
    values.clear();
    let (encoding, mut rest) = split_header(bytes)?;
    match encoding >> 4 {
        RAW => {
            let deltas = words(rest)?;
            if deltas.len() != count {
                return Err(CorruptionKind::CountMismatch);
            }

            let mut value = 0_i64;
            values.extend(deltas.map(|delta| {
                value = value.wrapping_add(zigzag_decode(delta));
                value
            }));
        }
        PACKED => {
            let first = zigzag_decode(take_word(&mut rest)?);
            if simple8b::count(rest)? + 1 != count {
                return Err(CorruptionKind::CountMismatch);
            }

            values.resize(count, first);
            simple8b::unpack(rest, &mut values[1..])?;
            let mut value = first;
            for slot in &mut values[1..] {
                value = value.wrapping_add(zigzag_decode(*slot as u64));
                *slot = value;
            }
        }
        RUN_LENGTH => {
            let first = zigzag_decode(take_word(&mut rest)?);
            let delta = zigzag_decode(take_varint(&mut rest)?);
            // The number of repetitions of the delta, which excludes the first value.
            if take_varint(&mut rest)?.checked_add(1) != Some(count as u64) {
                return Err(CorruptionKind::CountMismatch);
            }

            let value = |index| first.wrapping_add(delta.wrapping_mul(index));
            values.extend((0..count as i64).map(value));
        }
        _ => return Err(CorruptionKind::InvalidEncoding),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::encode;

    fn decoded(bytes: &[u8], count: usize) -> Result<Vec<i64>, CorruptionKind> {
        let mut values = vec![7];
        decode(bytes, count, &mut values).map(|()| values)
    }

    #[test]
    fn decodes_raw_run_length_and_packed_integers() {
        let raw = [&[0][..], &[0xff; 8], &[0; 7], &[1]].concat();
        assert_eq!(decoded(&raw, 2), Ok(vec![i64::MIN, i64::MAX]));
        // 5, followed by three deltas of -1.
        let repeated = [&[0x20][..], &[0; 7], &[10, 1, 3]].concat();
        assert_eq!(decoded(&repeated, 4), Ok(vec![5, 4, 3, 2]));
        assert_eq!(decoded(&repeated, 3), Err(CorruptionKind::CountMismatch));
        // Two numbers of 30 bits: -1 and 1.
        let word = (14_u64 << 60 | 2 << 30 | 1).to_be_bytes();
        let packed = [&[0x10][..], &[0; 7], &[4], &word].concat();
        assert_eq!(decoded(&packed, 3), Ok(vec![2, 1, 2]));
        assert_eq!(decoded(&packed, 2), Err(CorruptionKind::CountMismatch));
    }

    proptest! {
        #[test]
        fn integers_round_trip(
            values in prop_oneof![
                prop::collection::vec(any::<i64>(), 1..50),
                prop::collection::vec(-300..300_i64, 1..1000),
                (any::<i64>(), any::<i64>(), 1..1000_i64).prop_map(|(first, step, count)| {
                    (0..count).map(|index| first.wrapping_add(step.wrapping_mul(index))).collect()
                }),
            ]
        ) {
            prop_assert_eq!(decoded(&encode::integers(&values), values.len()), Ok(values));
        }
    }
}
