//! Floats: each is XORed with its predecessor, as in Facebook's Gorilla (Pelkonen et al., 2015).
//! A NaN marks the end, so NaN cannot be stored as a value.

use super::{strip_header, take_word};
use crate::CorruptionKind;

/// The result of Go's `math.NaN()`.
const END_MARKER: u64 = 0x7ff8_0000_0000_0001;

/// Decodes `count` floats.
pub(crate) fn decode(
    bytes: &[u8],
    count: usize,
    values: &mut Vec<f64>,
) -> Result<(), CorruptionKind> {
    values.clear();
    let mut rest = strip_header(bytes)?;
    let first = take_word(&mut rest)?;
    // Every value takes at least one bit, and the end marker takes more.
    if count > rest.len() * 8 {
        return Err(CorruptionKind::CountMismatch);
    }
    let mut decoder = GorillaDecoder {
        bytes: rest,
        position: 0,
        value: first,
        trailing_zeros: 0,
        significant_bits: 64,
    };
    values.resize(count, 0.0);
    for slot in values.iter_mut() {
        if decoder.value == END_MARKER {
            return Err(CorruptionKind::CountMismatch);
        }
        *slot = f64::from_bits(decoder.value);
        decoder.advance()?;
    }
    if decoder.position > rest.len() * 8 {
        Err(CorruptionKind::Truncated)
    } else if decoder.value != END_MARKER {
        Err(CorruptionKind::CountMismatch)
    } else {
        Ok(())
    }
}

struct GorillaDecoder<'a> {
    bytes: &'a [u8],
    /// The offset of the next bit.
    position: usize,
    value: u64,
    /// The number of unchanged low bits, and the number of stored bits above them.
    trailing_zeros: u32,
    significant_bits: u32,
}

impl GorillaDecoder<'_> {
    /// Moves to the next value. Bits past the end of the input read as zeros, which repeat the value.
    #[inline(always)]
    fn advance(&mut self) -> Result<(), CorruptionKind> {
        let bits = self.peek();
        if bits >> 63 == 0 {
            self.position += 1;
            return Ok(());
        }
        let mut header_bits = 2;
        if bits >> 62 == 0b11 {
            header_bits = 13;
            let leading = (bits >> 57) as u32 & 31;
            self.significant_bits = match (bits >> 51) as u32 & 63 {
                0 => 64,
                size => size,
            };
            self.trailing_zeros = (64 - leading)
                .checked_sub(self.significant_bits)
                .ok_or(CorruptionKind::InvalidEncoding)?;
        }
        self.position += header_bits as usize;
        let xor = if header_bits + self.significant_bits <= 57 {
            (bits << header_bits) >> (64 - self.significant_bits)
        } else {
            self.peek_wide()
        };
        self.position += self.significant_bits as usize;
        self.value ^= xor << self.trailing_zeros;
        Ok(())
    }

    /// Returns at least the next 57 bits, aligned to the high end of the word.
    #[inline(always)]
    fn peek(&self) -> u64 {
        let start = self.position / 8;
        let word = match self.bytes.get(start..start + 8) {
            Some(word) => word.try_into().map_or(0, u64::from_be_bytes),
            None => self.read_tail_word(start),
        };
        word << (self.position % 8)
    }

    /// Returns the next `significant_bits` bits, which may be more than 57.
    fn peek_wide(&self) -> u64 {
        let start = self.position / 8;
        let next = self.bytes.get(start + 8).copied().unwrap_or(0);
        let shift = self.position % 8;
        (self.peek() | u64::from(next) << shift >> 8) >> (64 - self.significant_bits)
    }

    #[cold]
    fn read_tail_word(&self, start: usize) -> u64 {
        let mut word = [0; 8];
        let rest = self.bytes.get(start..).unwrap_or_default();
        word[..rest.len()].copy_from_slice(rest);
        u64::from_be_bytes(word)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::encode;

    fn decoded(bytes: &[u8], count: usize) -> Result<Vec<u64>, CorruptionKind> {
        let mut values = vec![7.0];
        decode(bytes, count, &mut values)?;
        Ok(values.into_iter().map(f64::to_bits).collect())
    }

    #[test]
    fn decodes_known_bit_stream() {
        // 1.0 twice; then 2.0, which changes bits 52 to 62; then the end marker, which changes bits 0 to 62.
        let first = 1.0_f64.to_bits();
        let next = 2.0_f64.to_bits() ^ first;
        let end = END_MARKER ^ 2.0_f64.to_bits();
        let mut bits = format!("0{:02b}{:05b}{:06b}{:011b}", 3, 1, 11, next >> 52);
        bits += &format!("{:02b}{:05b}{:06b}{end:063b}", 3, 1, 63);
        let mut bytes = [&[0x10][..], &first.to_be_bytes()].concat();
        for byte in bits.as_bytes().chunks(8) {
            let bit = |(index, bit): (usize, &u8)| (bit - b'0') << (7 - index);
            bytes.push(byte.iter().enumerate().map(bit).sum());
        }
        let values = [1.0, 1.0, 2.0_f64].map(f64::to_bits).to_vec();
        assert_eq!(decoded(&bytes, 3), Ok(values));
        assert_eq!(decoded(&bytes, 2), Err(CorruptionKind::CountMismatch));
        assert_eq!(decoded(&bytes, 4), Err(CorruptionKind::CountMismatch));
        assert_eq!(
            decoded(&bytes[..bytes.len() - 1], 3),
            Err(CorruptionKind::Truncated)
        );
    }

    proptest! {
        #[test]
        fn floats_round_trip(
            values in prop_oneof![
                prop::collection::vec(any::<f64>(), 1..200),
                prop::collection::vec(prop::num::f64::ANY, 1..200),
                prop::collection::vec((0..1000).prop_map(|value| f64::from(value) / 10.0), 1..1000),
            ]
        ) {
            let bits: Vec<u64> = values.iter().map(|value| value.to_bits()).collect();
            prop_assume!(!bits.contains(&END_MARKER));
            prop_assert_eq!(decoded(&encode::floats(&values), values.len()), Ok(bits));
        }
    }
}
