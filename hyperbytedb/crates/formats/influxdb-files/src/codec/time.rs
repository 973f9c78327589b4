//! Timestamps: nanoseconds since 1970, stored as deltas that may be divided by a power of ten.

use super::{
    MAX_BLOCK_VALUES, PACKED, RAW, RUN_LENGTH, simple8b, split_header, take_varint, take_word,
    words,
};
use crate::CorruptionKind;

/// Decodes the timestamps of a block. Their count determines the number of values.
pub(crate) fn decode(bytes: &[u8], times: &mut Vec<i64>) -> Result<(), CorruptionKind> {
    times.clear();
    let (encoding, mut rest) = split_header(bytes)?;
    // The exponent has four bits, so the scale is at most 10^15.
    let scale = 10_u64.pow(u32::from(encoding & 15));

    match encoding >> 4 {
        RAW => {
            let deltas = words(rest)?;
            if deltas.len() > MAX_BLOCK_VALUES {
                return Err(CorruptionKind::TooLarge);
            }

            let mut time = 0_u64;
            times.extend(deltas.map(|delta| {
                time = time.wrapping_add(delta);
                time as i64
            }));
        }
        PACKED => {
            let first = take_word(&mut rest)?;
            times.resize(simple8b::count(rest)? + 1, first as i64);
            simple8b::unpack(rest, &mut times[1..])?;
            let mut time = first;
            for slot in &mut times[1..] {
                time = time.wrapping_add((*slot as u64).wrapping_mul(scale));
                *slot = time as i64;
            }
        }
        RUN_LENGTH => {
            let first = take_word(&mut rest)?;
            let delta = take_varint(&mut rest)?.wrapping_mul(scale);
            let count = take_varint(&mut rest)?;
            if count > MAX_BLOCK_VALUES as u64 {
                return Err(CorruptionKind::TooLarge);
            }

            let time = |index| first.wrapping_add(delta.wrapping_mul(index)) as i64;
            times.extend((0..count).map(time));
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

    fn decoded(bytes: &[u8]) -> Result<Vec<i64>, CorruptionKind> {
        let mut times = vec![7];
        decode(bytes, &mut times).map(|()| times)
    }

    #[test]
    fn decodes_raw_run_length_and_packed_times() {
        let raw = [&[0][..], &[0; 7], &[5], &[0x80, 0, 0, 0, 0, 0, 0, 0]].concat();
        assert_eq!(decoded(&raw), Ok(vec![5, i64::MIN + 5]));
        // 300 timestamps, one second apart.
        let repeated = [&[0x29][..], &[0; 7], &[9], &[1, 0xac, 2]].concat();
        let times = decoded(&repeated).expect("times");
        assert_eq!(times.len(), 300);
        assert_eq!(times[299], 9 + 299 * 1_000_000_000);
        // Two numbers of 30 bits, times 100.
        let word = (14_u64 << 60 | 3 << 30 | 2).to_be_bytes();
        let packed = [&[0x12][..], &[0xff; 8], &word].concat();
        assert_eq!(decoded(&packed), Ok(vec![-1, 199, 499]));
    }

    #[test]
    fn decode_rejects_huge_count_and_bad_header() {
        let oversized = [&[0x20][..], &[0; 8], &[1], &[0xff; 9], &[1]].concat();
        assert_eq!(decoded(&oversized), Err(CorruptionKind::TooLarge));
        assert_eq!(decoded(&[]), Err(CorruptionKind::Truncated));
        assert_eq!(decoded(&[0x30]), Err(CorruptionKind::InvalidEncoding));
    }

    proptest! {
        #[test]
        fn times_round_trip(
            first in any::<i64>(),
            steps in prop::collection::vec(prop_oneof![Just(10_000_000_000), 1..5_000_i64, any::<i64>()], 0..600),
            scale in prop::sample::select(vec![1, 1_000, 1_000_000_000]),
        ) {
            let mut times = vec![first];
            times.extend(steps.iter().scan(first, |time, step| {
                *time = time.wrapping_add(step.wrapping_mul(scale));
                Some(*time)
            }));
            prop_assert_eq!(decoded(&encode::times(&times)), Ok(times));
        }
    }
}
