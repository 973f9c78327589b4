//! Booleans: a count, then one bit per value, most significant bit first.

use super::{strip_header, take_varint};
use crate::CorruptionKind;

/// Decodes `count` booleans.
pub(crate) fn decode(
    bytes: &[u8],
    count: usize,
    values: &mut Vec<bool>,
) -> Result<(), CorruptionKind> {
    values.clear();
    let mut rest = strip_header(bytes)?;
    if take_varint(&mut rest)? != count as u64 {
        return Err(CorruptionKind::CountMismatch);
    }
    if rest.len() < count.div_ceil(8) {
        return Err(CorruptionKind::Truncated);
    }
    values.resize(count, false);
    for (values, byte) in values.chunks_mut(8).zip(rest) {
        for (index, value) in values.iter_mut().enumerate() {
            *value = byte << index & 0x80 != 0;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::encode;

    fn decoded(bytes: &[u8], count: usize) -> Result<Vec<bool>, CorruptionKind> {
        let mut values = vec![true];
        decode(bytes, count, &mut values).map(|()| values)
    }

    #[test]
    fn booleans_are_decoded_starting_at_the_highest_bit() {
        let values = decoded(&[0x10, 9, 0b1010_0001, 0x80], 9);
        let expected = [true, false, true, false, false, false, false, true, true];
        assert_eq!(values, Ok(expected.to_vec()));
        assert_eq!(decoded(&[0x10, 9, 0], 9), Err(CorruptionKind::Truncated));
        assert_eq!(
            decoded(&[0x10, 9, 0, 0], 8),
            Err(CorruptionKind::CountMismatch)
        );
        assert_eq!(
            decoded(&[0x20, 9, 0, 0], 9),
            Err(CorruptionKind::InvalidEncoding)
        );
    }

    proptest! {
        #[test]
        fn booleans_round_trip(values in prop::collection::vec(any::<bool>(), 1..100)) {
            prop_assert_eq!(decoded(&encode::booleans(&values), values.len()), Ok(values));
        }
    }
}
